// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.sql.*;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;
import org.postgresql.core.BaseConnection;
import org.postgresql.jdbc.PgConnection;

/** Statements that end a connection's transaction: the program's own ones, and the victims of a deadlock. */
class GuardTest extends JdbcFixture {
    private static void assertCleanRollback(String words) throws SQLException {
        RollbackException failure = assertSays(words, assertThrows(RollbackException.class, tm::commit));
        assertFalse(TxcTransactionManager.isRetryable(failure));
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '`', value = {
        "COMMIT | BEGIN; SELECT 1; COMMIT", "COMMIT | close all;commit work;", "END | END; BEGIN",
        "ROLLBACK | `/* /* ; */ */ ROLLBACK -- TO a\n AND CHAIN`", "ABORT | SELECT 'a\\', E'\\''; ABORT; " + ADD,
        "PREPARE TRANSACTION | SELECT $a$ $$ $a$ AS a$b$; PREPARE TRANSACTION 'own'",
        "END | CREATE PROCEDURE pg_temp.p() LANGUAGE sql BEGIN ATOMIC SELECT 1; END; END TRANSACTION"})
    void aStrayEndIsRefusedAndNothingCommitsAfterIt(String name, String text) throws Exception {
        for (String url : List.of(Db.PG.url, POOLED)) {
            Db.PG.open(pool -> pool.setJdbcUrl(url));
            beginAndAdd();
            Connection connection = Db.PG.source.getConnection();
            PreparedStatement prepared = connection.prepareStatement(ADD), batch = connection.prepareStatement(ADD);
            batch.addBatch();
            for (Executable call : List.<Executable>of(() -> query(connection, text), prepared::executeUpdate,
                    batch::executeBatch, () -> Db.PG.run(ADD), connection::setSavepoint)) {
                assertSays("own " + name, assertThrows(SQLException.class, call));
            }
            assertCleanRollback("own " + name);
        }
    }

    @Test
    void eachWayOfACommitIsRefused() throws Exception {
        interface Way {
            void commit(Connection connection) throws SQLException;
        }
        for (Way way : List.<Way>of(c -> c.prepareStatement("COMMIT").execute(), c -> c.prepareCall("COMMIT").execute(),
                c -> c.createStatement().addBatch("COMMIT"), c -> c.createStatement().executeLargeUpdate("COMMIT"),
                c -> query((Connection) c.unwrap(PGConnection.class), "COMMIT"),
                c -> c.unwrap(BaseConnection.class).execSQLUpdate("COMMIT"))) {
            beginAndAdd();
            assertRefused("2D000", () -> way.commit(Db.PG.source.getConnection()));
            assertCleanRollback("own COMMIT");
        }
    }

    @Test
    void theDriversInterfaceCopiesOnlyInItsTransaction() throws Exception {
        beginAndAdd();
        BaseConnection driver;
        try (Connection connection = Db.PG.source.getConnection()) {
            driver = connection.unwrap(BaseConnection.class);
        }
        var copied = new java.io.StringWriter();
        var copies = new org.postgresql.copy.CopyManager(driver);
        copies.copyOut("COPY (SELECT 7) TO STDOUT", copied);
        assertEquals("7\n", copied.toString());
        tm.commit();
        assertBalances(1, 1);
        assertRefused("25000", driver::createStatement);
        assertRefused("25000", () -> copies.copyIn("COPY acct FROM STDIN", new java.io.StringReader("5000\t0\n")));
    }

    @ParameterizedTest
    @ValueSource(strings = {
        "SELECT '; COMMIT;', 'it''s; END;', E'\\'; END;', $$; END;$$, $a$ $$; END; $a$ AS \"; END;\" -- ; END",
        "SAVEPOINT chain; ROLLBACK TO chain; ROLLBACK WORK TO SAVEPOINT chain /* ; END; /* */ ; END; */",
        "DO $$BEGIN NULL; END$$; SELECT CASE WHEN true THEN 1 END;", "BEGIN", "CLOSE ALL",
        "PREPARE transaction AS SELECT 1; DEALLOCATE transaction",
        "CREATE FUNCTION pg_temp.f() RETURNS int BEGIN ATOMIC SELECT 1; END"})
    void aTextThatOnlyLooksLikeAnEndCommits(String text) throws Exception {
        tm.begin();
        Db.PG.run(ADD);
        Db.PG.run(text);
        tm.commit();
        assertBalances(1, 0);
    }

    @Test
    void aLossAfterAStrayCommitIsNotRetryable() throws Exception {
        beginAndAdd();
        long session = Db.PG.run(Db.PG.session);
        assertRefused("2D000", () -> Db.PG.run("COMMIT"));
        Db.PG.asAdmin(Db.PG.kill.formatted(session));
        assertCleanRollback("own COMMIT");
    }

    /** No proxy can stand in for a class. */
    @ParameterizedTest
    @CsvSource({"true, true", "true, false", "false, true", "false, false"})
    void anEndBehindTheGuardIsNeverCalledARollback(boolean commits, boolean losesSession) throws Exception {
        beginAndAdd();
        long session = Db.PG.run(Db.PG.session);
        query(Db.PG.source.getConnection().unwrap(PgConnection.class), "CLOSE ALL; COMMIT");
        if (losesSession) Db.PG.asAdmin(Db.PG.kill.formatted(session));
        if (commits) {
            assertThrows(HeuristicMixedException.class, tm::commit);
        } else {
            assertSays("may be committed", assertThrows(SQLException.class, () -> Db.PG.run(ADD)));
            Throwable cause = assertThrows(SystemException.class, tm::rollback).getCause();
            assertInstanceOf(HeuristicMixedException.class, cause);
        }
        assertBalances(1, 0);
    }

    private static void loseDeadlock() throws Exception {
        try (Connection other = DriverManager.getConnection(Db.MY.admin)) {
            other.setAutoCommit(false);
            query(other, "UPDATE acct SET bal = bal + 1 WHERE id > 1"); // The server keeps the larger transaction.
            FutureTask<Long> waiting = start(() -> query(other, ADD));
            assertDeadlock(() -> Db.MY.run("UPDATE acct SET bal = 0 WHERE id = 2"));
            waiting.get();
            other.rollback();
        }
    }

    private static void assertDeadlock(Executable call) {
        SQLException failure = assertThrows(SQLTransactionRollbackException.class, call);
        assertEquals(1213, failure.getErrorCode());
        assertTrue(TxcTransactionManager.isRetryable(failure));
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aDeadlockInASavepointStaysTheReason(boolean isGlobal) throws Exception {
        if (isGlobal) tm.begin();
        else tm.beginLocal(TransactionOptions.DEFAULT);
        Db.MY.run(ADD);
        TransactionSavepoint ofManager = tm.setSavepoint();
        Connection connection = Db.MY.source.getConnection();
        Savepoint ofJdbc = connection.setSavepoint("own");
        loseDeadlock();
        assertDeadlock(() -> connection.rollback(ofJdbc));
        assertDeadlock(() -> connection.releaseSavepoint(ofJdbc));
        assertDeadlock(() -> Db.MY.run("ROLLBACK TO own"));
        assertDeadlock(ofManager::rollback);
        assertDeadlock(() -> Db.MY.run(ADD)); // A local transaction would commit this half.
        RollbackException failure = assertSays("Deadlock", assertThrows(RollbackException.class, tm::commit));
        assertTrue(TxcTransactionManager.isRetryable(failure));
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @EnumSource
    void aLossInASavepointStaysRetryable(Db db) throws Exception {
        beginAndAdd();
        TransactionSavepoint savepoint = tm.setSavepoint();
        db.asAdmin(db.kill.formatted(db.run(db.session)));
        assertThrows(SQLException.class, () -> db.run(ADD));
        assertTrue(TxcTransactionManager.isRetryable(assertThrows(SQLException.class, savepoint::rollback)));
    }

    @Test
    void aLocalTransactionThatHasFailedIsNotCalledCommitted() throws Exception {
        tm.beginLocal(TransactionOptions.DEFAULT);
        Db.PG.run(ADD);
        assertThrows(SQLException.class, () -> Db.PG.run(DUPLICATE));
        assertCleanRollback("has failed");
    }

    @ParameterizedTest
    @EnumSource
    void mistakesOfTheProgramAreNotRetryable(Db db) throws Exception {
        tm.begin(new TransactionOptions(TransactionOptions.Isolation.DEFAULT, true, false));
        Connection closed = db.source.getConnection();
        closed.close();
        assertFalse(TxcTransactionManager.isRetryable(assertThrows(SQLException.class, () -> query(closed, ADD))));
        assertFalse(TxcTransactionManager.isRetryable(assertThrows(SQLException.class, () -> db.run(ADD))));
    }

    @ParameterizedTest
    @CsvSource({"PG, true", "PG, false", "MY, true", "MY, false"})
    void aHalfReadResultDoesNotStopTheCommit(Db db, boolean alone) throws Exception {
        tm.begin();
        for (Db any : alone ? new Db[] {db} : Db.values()) any.run(ADD);
        Statement streaming = db.source.getConnection().createStatement();
        streaming.setFetchSize(db.url.startsWith("jdbc:mysql") ? Integer.MIN_VALUE : 10);
        assertTrue(streaming.executeQuery("SELECT repeat('x', 1000) FROM acct a, acct b").next());
        tm.commit();
        assertEquals(1, db.balance());
    }
}
