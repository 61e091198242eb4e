// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import java.sql.*;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.*;

/** The library's steps for a branch that runs SQL, on a real MariaDB and beside an XA resource. */
class SqlStepsTest {
    private static TxcTransactionManager tm;
    private final Purse purse = new Purse("a");

    private static class MariaDb implements Branch {
        final Connection connection = connect();
        final List<Boolean> releases = new ArrayList<>();

        @Override
        public Facts facts() {
            return new Facts(MARIADB, false, false, 0);
        }

        @Override
        public Reply run(Step step) {
            return run(step.sqls().toArray(String[]::new));
        }

        Reply run(String... sqls) {
            try (Statement statement = connection.createStatement()) {
                List<String> values = List.of();
                for (String sql : sqls) values = JdbcBranch.lastRow(statement, sql);
                return new Reply(0, null, null, false, values);
            } catch (SQLException e) {
                return new Reply(e.getErrorCode(), e.getSQLState(), e.getMessage());
            }
        }

        @Override
        public void release(boolean reusable) {
            releases.add(reusable);
            assertDoesNotThrow(connection::close);
        }
    }

    private static Connection connect() {
        return assertDoesNotThrow(() -> DriverManager.getConnection(System.getProperty("test.mariadb")));
    }

    private static long balance() throws SQLException {
        try (Connection connection = connect()) {
            ResultSet rows = connection.createStatement().executeQuery("SELECT bal FROM acct WHERE id = 1");
            rows.next();
            return rows.getLong(1);
        }
    }

    @BeforeAll
    static void open() throws Exception {
        tm = new TxcTransactionManager(System.getProperty("test.coordinator"));
        tm.registry.add("a", new Purse("a"));
    }

    @AfterAll
    static void close() {
        tm.close();
    }

    @AfterEach
    void leaveNothing() throws Exception {
        if (tm.current() != null) tm.rollback();
    }

    private void transfer(MariaDb branch) throws Exception {
        tm.begin();
        tm.current().enlistResource(purse);
        tm.current().enlist("bank_my", branch);
        assertEquals(0, branch.run("UPDATE acct SET bal = bal - 1 WHERE id = 1").number());
        tm.commit();
    }

    private void assertRollsBack(MariaDb branch) throws Exception {
        long before = balance();
        assertThrows(RollbackException.class, () -> transfer(branch));
        assertEquals(before, balance());
        assertFalse(purse.isCommitted());
    }

    @Test
    void aRowAndAnXaResourceCommitTogether() throws Exception {
        long before = balance();
        MariaDb branch = new MariaDb();
        transfer(branch);
        assertEquals(before - 1, balance());
        assertTrue(purse.isCommitted());
        assertEquals(List.of(true), branch.releases);
    }

    @Test
    void anErrorInPlaceOfAPrepareIsNoVote() throws Exception {
        assertRollsBack(new MariaDb() {
            @Override
            public Reply run(Step step) {
                if (!step.sqls().toString().contains("XA PREPARE")) return super.run(step);
                assertDoesNotThrow(connection::close);
                throw new OutOfMemoryError();
            }
        });
    }

    @Test
    void aRefusedBranchIsReleasedAndNeverUsedAgain() throws Exception {
        MariaDb busy = new MariaDb(), next = new MariaDb();
        busy.run("XA START 'own'");
        tm.begin();
        assertThrows(SQLException.class, () -> tm.current().enlist("bank_my", busy));
        assertThrows(SQLException.class, () -> tm.current().enlist("bank_my", next));
        assertThrows(RollbackException.class, tm::commit);
        assertEquals(List.of(false), busy.releases);
        assertEquals(List.of(false), next.releases);
    }
}
