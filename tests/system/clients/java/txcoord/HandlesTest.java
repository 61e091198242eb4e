// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.concurrent.FutureTask;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;
import org.postgresql.copy.CopyIn;
import org.postgresql.copy.CopyManager;
import org.postgresql.copy.CopyOut;
import txcoord.TransactionOptions.Isolation;

/** A call on one of a transaction's connections has its usual effect, or rolls everything back. */
class HandlesTest extends JdbcFixture {
    private static final String INTO_ACCOUNTS = "COPY acct (id, bal) FROM STDIN";

    private static void assertRollsBack(String reason) throws SQLException {
        Exception failure = assertSays(reason, assertThrows(RollbackException.class, tm::commit));
        assertFalse(TxcTransactionManager.isRetryable(failure));
        assertBalances(0, 0);
    }

    private static CopyManager copies() throws SQLException {
        return Db.PG.source.getConnection().unwrap(PGConnection.class).getCopyAPI();
    }

    @ParameterizedTest
    @ValueSource(strings = {"ROLLBACK", "COMMIT", "START TRANSACTION"})
    void anIgnoredRefusalOfMariaDbRollsBack(String sql) throws Exception {
        beginAndAdd();
        assertRefused("2D000", () -> Db.MY.run(sql));
        assertRollsBack("remove that statement");
    }

    @Test
    void anIgnoredFailureOfARollbackToASavepointRollsBack() throws Exception {
        beginAndAdd();
        Connection connection = Db.MY.source.getConnection();
        Savepoint older = connection.setSavepoint(), younger = connection.setSavepoint();
        connection.releaseSavepoint(older);
        assertThrows(SQLException.class, () -> connection.rollback(younger));
        assertRollsBack("does not exist");
    }

    @ParameterizedTest
    @EnumSource
    void aSavepointOfJdbcsOwnTransactionDoesNotUndoAHelpersWrite(Db db) throws Exception {
        tm.begin();
        Connection connection = db.source.getConnection();
        connection.setAutoCommit(false);
        Savepoint savepoint = connection.setSavepoint();
        db.run("SELECT bal FROM acct");
        connection.rollback(savepoint);
        db.run(ADD);
        assertThrows(SQLException.class, () -> connection.rollback(savepoint));
        assertRollsBack("another connection");
    }

    @ParameterizedTest
    @CsvSource({"MY, DEFAULT, READ_COMMITTED, false", "PG, REPEATABLE_READ, READ_COMMITTED, false",
        "PG, SERIALIZABLE, READ_COMMITTED, false", "MY, SERIALIZABLE, READ_COMMITTED, true",
        "PG, SERIALIZABLE, REPEATABLE_READ, true", "MY, READ_COMMITTED, READ_UNCOMMITTED, true",
        "PG, DEFAULT, SERIALIZABLE, false"})
    void aLevelOfAConnectionHoldsOrRollsBack(Db db, Isolation begun, Isolation asked, boolean holds) throws Exception {
        for (boolean isSql : new boolean[] {false, true}) {
            tm.begin(new TransactionOptions(begun, false, false));
            Connection connection = db.source.getConnection();
            try {
                if (!isSql) connection.setTransactionIsolation(asked.inJdbc);
                else query(connection, "SET SESSION " + (db == Db.PG ? "CHARACTERISTICS AS " : "")
                        + "TRANSACTION ISOLATION LEVEL " + asked.name().replace('_', ' '));
            } catch (SQLException e) {
                assertEquals("25001", e.getSQLState());
            }
            assertEquals(holds ? Status.STATUS_ACTIVE : Status.STATUS_MARKED_ROLLBACK, tm.getStatus());
            tm.rollback();
        }
    }

    @ParameterizedTest
    @EnumSource
    void aReadOnlyConnectionReadsBesideWritersButCommitsNoWrite(Db db) throws Exception {
        beginAndAdd();
        Connection reader = db.source.getConnection();
        reader.setReadOnly(true);
        assertEquals(1, query(reader, "SELECT bal FROM acct WHERE id = 1"));
        assertEquals(1, db.run(ADD));
        assertEquals(Status.STATUS_ACTIVE, tm.getStatus());
        assertThrows(SQLException.class, () -> query(reader, ADD));
        assertRollsBack("read-only");
    }

    @ParameterizedTest
    @CsvSource({"PG, commit", "MY, commit", "MY, refusal"})
    void aSettingWhoseResetIsRefusedDoesNotReachTheNextUser(Db db, String event) throws Exception {
        beginAndAdd();
        Connection connection = db.source.getConnection();
        if (db == Db.PG) connection.setSchema("information_schema");
        else query(connection, "/* tenant */ USE information_schema");
        if (event.equals("commit")) tm.commit();
        else assertRefused("2D000", connection::commit);
        assertThrows(SQLException.class, () -> query(connection, db == Db.PG ? "RESET search_path" : "USE bank"));
        connection.close();
        if (tm.current() != null) tm.rollback();
        assertEquals(1, db.run(ADD));
    }

    @Test
    void aSettingThatTheProgramLeavesKeepsItsSession() throws Exception {
        beginAndAdd();
        Db.MY.run("SET @tenant = 7");
        tm.rollback();
        assertEquals(7, Db.MY.run("SELECT @tenant"));
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void oneCopyIsPipedIntoAnother(boolean isSinkFirst) throws Exception {
        beginAndAdd();
        CopyIn sink = isSinkFirst ? copies().copyIn(INTO_ACCOUNTS) : null;
        CopyOut source = copies().copyOut("COPY (SELECT generate_series(1001, 21000), 0) TO STDOUT");
        if (sink == null) sink = copies().copyIn(INTO_ACCOUNTS);
        for (byte[] row; (row = source.readFromCopy()) != null; ) sink.writeToCopy(row, 0, row.length);
        assertEquals(20000, sink.endCopy());
        assertFalse(source.isActive() || sink.isActive());
        tm.commit();
        assertEquals(20000, Db.PG.asAdmin("DELETE FROM acct WHERE id > 1000"));
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void workBesideAnOpenCopyFromIsRefusedAndDoesNotHang(boolean isCursor) throws Exception {
        beginAndAdd();
        Statement statement = Db.PG.source.getConnection().createStatement();
        statement.setFetchSize(2);
        ResultSet rows = statement.executeQuery("SELECT generate_series(1, 9)");
        copies().copyIn(INTO_ACCOUNTS).flushCopy();
        assertTrue(rows.next() && rows.next());
        assertThrows(SQLException.class, isCursor ? rows::next : () -> Db.PG.run(ADD));
        assertRollsBack("call endCopy first");
    }

    @Test
    void anErrorInOurOwnStepIsNoLostConnection() throws Exception {
        ClassLoader loader = getClass().getClassLoader();
        var broken = (DataSource) Proxy.newProxyInstance(loader, new Class<?>[] {DataSource.class}, (_, _, _) -> {
            Connection real = Db.PG.pool.getConnection();
            return Proxy.newProxyInstance(loader, new Class<?>[] {Connection.class}, (_, method, args) -> {
                if (method.getName().equals("setAutoCommit")) throw new NoSuchMethodError("of an old pool");
                try {
                    return method.invoke(real, args);
                } catch (InvocationTargetException e) {
                    throw e.getCause();
                }
            });
        });
        tm.begin();
        SQLException failure = assertThrows(SQLException.class, tm.dataSource(Db.PG.rm, broken)::getConnection);
        assertInstanceOf(NoSuchMethodError.class, failure.getCause());
        assertFalse(TxcTransactionManager.isRetryable(failure));
    }

    @Test
    void aWaiterThatHasTimedOutLeavesThePoolsConnectionAlone() throws Exception {
        long session;
        FutureTask<SQLException> late;
        try (Connection taken = Db.PG.pool.getConnection()) {
            session = query(taken, Db.PG.session);
            tm.setTransactionTimeout(1);
            tm.begin();
            var tx = tm.suspend();
            late = start(() -> {
                tm.resume(tx);
                return assertThrows(SQLException.class, Db.PG.source::getConnection);
            });
            await(() -> tx.getStatus() == Status.STATUS_ROLLEDBACK);
        }
        assertSays("timed out", late.get());
        assertEquals(session, Db.PG.run(Db.PG.session));
    }
}
