// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.Transaction;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.*;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.FutureTask;
import javax.sql.DataSource;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.PGConnection;

/** The wrapper of a pool, with HikariCP on real databases. */
class DataSourceTest extends JdbcFixture {
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void bothCommitOrBothRollBackOnTheSameSessions(boolean autoCommit) throws Exception {
        for (Db db : Db.values()) db.open(pool -> pool.setAutoCommit(autoCommit));
        List<Long> sessions = new ArrayList<>();
        beginAndAdd();
        for (Db db : Db.values()) sessions.add(db.run(db.session));
        assertBalances(0, 0);
        tm.commit();
        assertBalances(1, 1);
        beginAndAdd();
        tm.rollback();
        assertBalances(1, 1);
        for (Db db : Db.values()) {
            try (Connection connection = db.source.getConnection()) {
                assertEquals(autoCommit, connection.getAutoCommit());
                assertEquals(sessions.get(db.ordinal()), query(connection, db.session));
            }
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"preferQueryMode=simple", "preferQueryMode=extendedCacheEverything", "prepareThreshold=-1",
            "autosave=always", "autosave=always&cleanupSavepoints=true", "autosave=conservative",
            "readOnlyMode=ignore", "defaultRowFetchSize=1"})
    void optionsOfPgjdbcChangeNothing(String option) throws Exception {
        Db.PG.open(pool -> {
            pool.setJdbcUrl(Db.PG.url + "&" + option);
            pool.setReadOnly(option.startsWith("readOnly"));
        });
        beginAndAdd();
        long session = Db.PG.run(Db.PG.session);
        tm.commit();
        beginAndAdd();
        tm.rollback();
        tm.begin();
        Db.PG.run(ADD);
        tm.commit();
        assertBalances(2, 1);
        assertEquals(session, Db.PG.run(Db.PG.session));
    }

    @ParameterizedTest
    @EnumSource
    void oneDatabaseCommitsAlone(Db db) throws Exception {
        tm.begin();
        db.run(ADD);
        assertEquals(1, db.run("SELECT bal FROM acct WHERE id = 1"), "a second getConnection sees the first one's work");
        tm.commit();
        assertEquals(1, db.balance());
    }

    @ParameterizedTest
    @EnumSource
    void noWayLeadsToTheConnectionsOwnCommit(Db db) throws Exception {
        beginAndAdd();
        Connection connection = db.source.getConnection();
        PreparedStatement statement = connection.prepareStatement("SELECT 1");
        DatabaseMetaData metaData = connection.getMetaData();
        connection.setAutoCommit(false);
        assertFalse(connection.getAutoCommit());
        connection.setTransactionIsolation(connection.getTransactionIsolation());
        for (Connection way : List.of(connection, statement.getConnection(), connection.unwrap(Connection.class),
                statement.executeQuery().getStatement().getConnection(), metaData.getConnection())) {
            assertRefused("2D000", way::commit);
            assertRefused("2D000", () -> way.setAutoCommit(true));
        }
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(0, 0);
    }

    @Test
    void aCursorDoesNotLeadToTheConnectionsOwnCommit() throws Exception {
        beginAndAdd();
        Db.PG.run("DECLARE c CURSOR FOR SELECT 7");
        ResultSet rows = Db.PG.source.getConnection().createStatement().executeQuery("SELECT 'c'::refcursor");
        assertTrue(rows.next());
        ResultSet cursor = (ResultSet) rows.getObject(1);
        assertTrue(cursor.next());
        assertEquals(7, cursor.getInt(1));
        assertRefused("2D000", cursor.getStatement().getConnection()::commit);
    }

    @ParameterizedTest
    @EnumSource
    void aRefusedRollbackStillPreventsTheCommit(Db db) throws Exception {
        beginAndAdd();
        assertRefused("2D000", db.source.getConnection()::rollback);
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @EnumSource
    void statementsEndWithTheirTransaction(Db db) throws Exception {
        tm.begin();
        Connection connection = db.source.getConnection();
        PreparedStatement statement = connection.prepareStatement(ADD);
        Statement streaming = connection.createStatement();
        streaming.setFetchSize(1);
        ResultSet rows = streaming.executeQuery("SELECT id FROM acct");
        assertTrue(rows.next());
        statement.executeUpdate();
        tm.commit();
        assertTrue(connection.isClosed() && statement.isClosed() && rows.isClosed());
        assertRefused("25000", () -> rows.getInt(1));
        assertRefused("25000", statement::executeUpdate);
        assertRefused("25000", connection::createStatement);
        connection.close();
        assertEquals(1, db.balance());
    }

    @ParameterizedTest
    @EnumSource
    void aConnectionWorksOnlyInTheTransactionThatItWasTakenIn(Db db) throws Exception {
        db.open(pool -> pool.setMaximumPoolSize(2));
        try (Connection early = db.source.getConnection()) {
            tm.begin();
            assertRefused("25000", () -> query(early, ADD));
            Connection enlisted = db.source.getConnection();
            Transaction suspended = tm.suspend();
            assertRefused("25000", () -> query(enlisted, ADD));
            query(early, ADD);
            tm.resume(suspended);
            query(enlisted, ADD);
            tm.rollback();
        }
        assertEquals(1, db.balance());
    }

    @ParameterizedTest
    @EnumSource
    void aSavepointUndoesAFailedStatement(Db db) throws Exception {
        beginAndAdd();
        Connection connection = db.source.getConnection();
        Savepoint savepoint = connection.setSavepoint();
        query(connection, ADD);
        assertThrows(SQLException.class, () -> query(connection, DUPLICATE));
        connection.rollback(savepoint);
        tm.commit();
        assertBalances(1, 1);
    }

    /** PostgreSQL answers PREPARE TRANSACTION and COMMIT in a failed transaction without an error. */
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aFailedTransactionOfPostgresIsNoCommit(boolean alone) throws Exception {
        tm.begin();
        Db.PG.run(ADD);
        if (!alone) Db.MY.run(ADD);
        assertThrows(SQLException.class, () -> Db.PG.run(DUPLICATE));
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(0, 0);
    }

    /** JDBC hides the command tag. So an error must stop the rest of a joined text, in each protocol of the driver. */
    @ParameterizedTest
    @ValueSource(strings = {"extendedCacheEverything", "extendedForPrepared", "simple"})
    void aFailedTransactionIsNoCommitInAnyQueryMode(String mode) throws Exception {
        Db.PG.open(pool -> pool.setJdbcUrl(Db.PG.url + "&preferQueryMode=" + mode));
        leaveThePoolsUsable(); // The first commit on a connection can send its marker apart.
        for (Db db : Db.values()) db.asAdmin("UPDATE acct SET bal = 0 WHERE id = 1");
        aFailedTransactionOfPostgresIsNoCommit(true);
        aFailedTransactionOfPostgresIsNoCommit(false);
    }

    @Test
    void aPrepareThatNoStandbyHasConfirmedIsRolledBack() throws Exception {
        String cancel = "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
        beginAndAdd();
        Transaction tx = tm.suspend();
        Db.PG.asAdmin("ALTER SYSTEM SET synchronous_standby_names = 'absent'");
        try {
            Db.PG.asAdmin("SELECT pg_reload_conf()");
            // The checkpointer turns the waiting on when it reads the settings, before its next checkpoint.
            Db.PG.asAdmin("CHECKPOINT");
            FutureTask<?> commit = start(() -> assertThrows(RollbackException.class, tx::commit));
            await(() -> Db.PG.asAdmin(cancel) >= 0 && commit.isDone());
            assertTrue(((Exception) commit.get()).getMessage().contains("synchronous standby"));
        } finally {
            Db.PG.asAdmin("ALTER SYSTEM RESET synchronous_standby_names");
            Db.PG.asAdmin("SELECT pg_reload_conf()");
        }
        assertBalances(0, 0);
    }

    @Test
    void mariaDbCommitsTheRestAfterADuplicateKey() throws Exception {
        beginAndAdd();
        assertThrows(SQLIntegrityConstraintViolationException.class, () -> Db.MY.run(DUPLICATE));
        Db.MY.run(ADD);
        tm.commit();
        assertBalances(1, 2);
    }

    @Test
    void mariaDbCommitsTheRestAfterALockTimeOut() throws Exception {
        try (Connection other = DriverManager.getConnection(Db.MY.admin)) {
            other.setAutoCommit(false);
            query(other, "SELECT bal FROM acct WHERE id = 2 FOR UPDATE");
            beginAndAdd();
            Db.MY.run("SET innodb_lock_wait_timeout = 1");
            assertEquals(1205, assertThrows(SQLException.class,
                    () -> Db.MY.run("SELECT bal FROM acct WHERE id = 2 FOR UPDATE")).getErrorCode());
        }
        Db.MY.run(ADD);
        tm.commit();
        assertBalances(1, 2);
    }

    @Test
    void mariaDbCommitsNothingAfterADeadlock() throws Exception {
        try (Connection other = DriverManager.getConnection(Db.MY.admin)) {
            other.setAutoCommit(false);
            query(other, "UPDATE acct SET bal = bal + 1 WHERE id > 1"); // The server keeps the larger transaction.
            beginAndAdd();
            FutureTask<Long> waiting = start(() -> query(other, ADD));
            assertEquals(1213, assertThrows(SQLException.class,
                    () -> Db.MY.run("UPDATE acct SET bal = 0 WHERE id = 2")).getErrorCode());
            waiting.get();
            other.rollback();
        }
        assertThrows(SQLException.class, () -> Db.MY.run(ADD));
        assertInstanceOf(SQLTransientException.class, assertThrows(RollbackException.class, tm::commit).getCause());
        assertBalances(0, 0);
    }

    /** Returns the failure of the second update, or null after the commit. */
    private static SQLException addInOrder(Db first, Db second, CyclicBarrier bothHoldALock) throws Exception {
        tm.begin();
        first.run(ADD);
        bothHoldALock.await();
        try {
            second.run(ADD);
        } catch (SQLException e) {
            tm.rollback();
            return e;
        }
        tm.commit();
        return null;
    }

    @Test
    void theVictimOfADeadlockAcrossDatabasesIsRetryable() throws Exception {
        for (Db db : Db.values()) db.open(pool -> pool.setMaximumPoolSize(2));
        CyclicBarrier barrier = new CyclicBarrier(2);
        FutureTask<SQLException> other = start(() -> addInOrder(Db.PG, Db.MY, barrier));
        SQLException mine = addInOrder(Db.MY, Db.PG, barrier), others = other.get();
        SQLException victim = mine == null ? others : mine;
        assertEquals("40001", assertInstanceOf(SQLTransactionRollbackException.class, victim).getSQLState());
        assertTrue(TxcTransactionManager.isRetryable(victim));
        assertBalances(1, 1);
    }

    @ParameterizedTest
    @EnumSource
    void aDuplicateKeyIsNotRetryable(Db db) throws Exception {
        tm.begin();
        assertFalse(TxcTransactionManager.isRetryable(assertThrows(SQLException.class, () -> db.run(DUPLICATE))));
    }

    @ParameterizedTest
    @EnumSource
    void aLostSessionRollsEverythingBack(Db db) throws Exception {
        beginAndAdd();
        db.asAdmin(db.kill.formatted(db.run(db.session)));
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(0, 0);
    }

    @Test
    void aDriverThatFailsOverIsRefused() throws Exception {
        String mode = Db.MY.url.startsWith("jdbc:mysql:") ? ":loadbalance://" : ":sequential://";
        DataSource source = tm.dataSource(Db.MY.rm, pool(() -> DriverManager.getConnection(Db.MY.url.replace("://", mode))));
        tm.begin();
        assertThrows(SQLFeatureNotSupportedException.class, source::getConnection);
    }

    /** After a KILL, version 2 of MariaDB's driver would silently repeat the next statement in autocommit. */
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void autoReconnectCommitsNothing(boolean inUrl) throws Exception {
        Properties options = new Properties();
        if (!inUrl) options.put("autoReconnect", "true");
        String url = Db.MY.url + (inUrl ? "&autoReconnect=true" : "");
        DataSource source = tm.dataSource(Db.MY.rm, pool(() -> DriverManager.getConnection(url, options)));
        tm.begin();
        try (Connection connection = source.getConnection()) {
            // A driver without this option comes here.
            Db.MY.asAdmin(Db.MY.kill.formatted(query(connection, Db.MY.session)));
            for (int i = 0; i < 3; i++) assertThrows(SQLException.class, () -> query(connection, ADD));
        } catch (SQLFeatureNotSupportedException refusal) {
            assertTrue(refusal.getMessage().contains("remove autoReconnect"));
        }
        tm.rollback();
        assertBalances(0, 0);
    }

    private static DataSource pool(Callable<Connection> connect) {
        return (DataSource) Proxy.newProxyInstance(DataSourceTest.class.getClassLoader(),
                new Class<?>[] {DataSource.class}, (self, method, args) -> connect.call());
    }

    /** Some pools restore autocommit without a rollback. */
    @Test
    void aConnectionInAnUnknownStateIsAbortedBeforeItReturns() throws Exception {
        try (Connection real = DriverManager.getConnection(Db.PG.url)) {
            Connection pooled = (Connection) Proxy.newProxyInstance(getClass().getClassLoader(),
                    new Class<?>[] {Connection.class}, (self, method, args) -> {
                        try {
                            if (!method.getName().equals("close")) return method.invoke(real, args);
                            real.setAutoCommit(true);
                            return null;
                        } catch (InvocationTargetException e) {
                            throw e.getCause();
                        }
                    });
            tm.begin();
            query(tm.dataSource(Db.PG.rm, pool(() -> pooled)).getConnection(), ADD);
            tm.current().branch(Db.PG.rm).release(false);
            assertTrue(real.isClosed());
            assertBalances(0, 0);
        }
    }

    @ParameterizedTest
    @EnumSource
    void afterATimeOutNoStatementRunsInAutocommit(Db db) throws Exception {
        db.run(db.session); // The pool has started before the time-out begins to run.
        tm.setTransactionTimeout(2);
        tm.begin();
        Connection connection = db.source.getConnection();
        PreparedStatement statement = connection.prepareStatement(ADD);
        statement.executeUpdate();
        Transaction tx = tm.getTransaction();
        await(() -> tx.getStatus() == Status.STATUS_ROLLEDBACK);
        assertEquals(0, db.pool.getHikariPoolMXBean().getActiveConnections());
        assertRefused("25000", statement::executeUpdate);
        for (Db any : Db.values()) assertRefused("25000", any.source::getConnection);
        assertFalse(TxcTransactionManager.isRetryable(assertThrows(RollbackException.class, tm::commit)));
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @EnumSource
    void aRollbackFromAnotherThreadLetsNoStatementSlipOut(Db db) throws Exception {
        for (int round = 0; round < 10; round++) {
            tm.begin();
            PreparedStatement statement = db.source.getConnection().prepareStatement(ADD);
            Transaction tx = tm.getTransaction();
            FutureTask<?> rollback = start(() -> {
                tx.rollback();
                return null;
            });
            assertRefused("25000", () -> {
                while (true) statement.executeUpdate();
            });
            rollback.get();
            tm.rollback();
        }
        assertBalances(0, 0);
    }

    /** The time-out takes the same way. Here it is so far off that no agent ends the wait instead. */
    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '"', value = {
        "PG | SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
        "MY | SELECT count(*) FROM information_schema.processlist WHERE info LIKE '%FOR UPDATE' AND time > 0"})
    void aRollbackFromAnotherThreadEndsAWaitForALock(Db db, String waits) throws Exception {
        String lock = "SELECT bal FROM acct WHERE id = 2 FOR UPDATE";
        try (Connection other = DriverManager.getConnection(db.admin)) {
            other.setAutoCommit(false);
            query(other, lock);
            tm.setTransactionTimeout(600);
            beginAndAdd();
            if (db == Db.MY) db.run("SET innodb_lock_wait_timeout = 600");
            Transaction tx = tm.getTransaction();
            FutureTask<?> rollback = start(() -> {
                try (other) { // After a failure of the test, this ends the wait.
                    await(() -> db.asAdmin(waits) > 0);
                    assertTimeoutPreemptively(Duration.ofSeconds(30), tx::rollback);
                }
                return null;
            });
            assertThrows(SQLException.class, () -> db.run(lock));
            rollback.get();
        }
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(0, 0);
    }

    @Test
    void anotherThreadCanCancelAStatement() throws Exception {
        tm.begin();
        Statement statement = Db.PG.source.getConnection().createStatement();
        FutureTask<?> cancel = start(() -> {
            await(() -> Db.PG.asAdmin("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") > 0);
            statement.cancel();
            return null;
        });
        assertRefused("57014", () -> statement.execute("SELECT pg_sleep(100)"));
        cancel.get();
    }

    /** HikariCP does not commit its own statements (its issue 1369). A rollback would undo their settings. */
    @Test
    void aTransactionThatThePoolHasLeftOpenKeepsItsSettings() throws Exception {
        Db.PG.open(pool -> {
            pool.setAutoCommit(false);
            pool.setConnectionInitSql("SET extra_float_digits = 1");
        });
        beginAndAdd();
        tm.rollback();
        beginAndAdd();
        assertEquals(1, Db.PG.run("SELECT current_setting('extra_float_digits')::int"));
        tm.commit();
        assertBalances(1, 1);
    }

    @Test
    void aWriteThatThePoolHasLeftOpenIsNotCommitted() throws Exception {
        try (Connection used = DriverManager.getConnection(Db.PG.url)) {
            used.setAutoCommit(false);
            query(used, ADD);
            tm.begin();
            assertThrows(SQLException.class, tm.dataSource(Db.PG.rm, pool(() -> used))::getConnection);
        }
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @CsvSource({"PG, MY", "MY, PG"})
    void aReadOnlyPoolRefusesWrites(Db reader, Db writer) throws Exception {
        reader.open(pool -> pool.setReadOnly(true));
        tm.begin();
        reader.run("SELECT bal FROM acct");
        writer.run(ADD);
        tm.commit();
        tm.begin();
        assertRefused("25006", () -> reader.run(ADD));
        tm.rollback();
        assertEquals(List.of(0L, 1L), List.of(reader.balance(), writer.balance()));
        reader.open(pool -> {});
    }

    /** The server counts fsyncs only for all sessions together, so this test counts the session's changes of rows. */
    @Test
    void readsThroughAReadOnlyPoolWriteNothingInMariaDb() throws Exception {
        Db.MY.open(pool -> pool.setReadOnly(true));
        long session = Db.MY.run(Db.MY.session);
        for (int i = 0; i < 100; i++) {
            tm.begin();
            Db.MY.run("SELECT bal FROM acct WHERE id = 1");
            if (i % 10 == 0) Db.PG.run(ADD);
            tm.commit();
        }
        try (Connection connection = Db.MY.pool.getConnection()) {
            assertEquals(session, query(connection, Db.MY.session));
            ResultSet rows = connection.createStatement().executeQuery("SHOW SESSION STATUS WHERE variable_name IN "
                    + "('Com_xa_prepare', 'Handler_write', 'Handler_update', 'Handler_delete')");
            for (int i = 0; i < 4; i++) {
                assertTrue(rows.next());
                assertEquals(0, rows.getLong(2), rows.getString(1));
            }
        } finally {
            Db.MY.open(pool -> {});
        }
    }

    /** In pgjdbc, each statement waits without a limit for the end of a COPY, also a rollback. */
    @ParameterizedTest
    @CsvSource({"commit, true", "commit, false", "rollback, false"})
    void aCopyThatWasLeftOpenIsRolledBack(String end, boolean alone) throws Exception {
        tm.begin();
        Db.PG.run(ADD);
        if (!alone) Db.MY.run(ADD);
        try (Connection connection = Db.PG.source.getConnection()) {
            connection.unwrap(PGConnection.class).getCopyAPI().copyIn("COPY acct FROM STDIN").flushCopy();
        }
        Transaction tx = tm.suspend();
        assertTimeoutPreemptively(Duration.ofSeconds(20), () -> {
            tm.resume(tx);
            if (end.equals("rollback")) {
                tm.rollback();
            } else {
                assertThrows(RollbackException.class, tm::commit);
            }
        });
        assertBalances(0, 0);
    }

    /** A JPA provider closes the connection after each statement, but the program keeps the Blob. */
    @Test
    void afterARollbackFromOutsideABlobCannotWriteInTheNextTransaction() throws Exception {
        long oid = Db.PG.run("SELECT lo_from_bytea(0, 'a')::bigint");
        tm.begin();
        Blob blob;
        try (Connection connection = Db.PG.source.getConnection()) {
            ResultSet rows = connection.createStatement().executeQuery("SELECT " + oid + "::oid");
            rows.next();
            blob = rows.getBlob(1);
        }
        Transaction tx = tm.getTransaction();
        start(() -> {
            tx.rollback();
            return null;
        }).get();
        start(() -> {
            beginAndAdd();
            assertThrows(SQLException.class, () -> blob.setBytes(1, new byte[] {'b'}));
            tm.commit();
            return null;
        }).get();
        assertEquals('a', Db.PG.asAdmin("SELECT get_byte(lo_get(" + oid + "), 0)"));
    }

    @Test
    void aWrongNameIsRefused() throws Exception {
        tm.begin();
        assertThrows(SQLException.class, tm.dataSource("nobody", Db.PG.pool)::getConnection);
        tm.rollback();
        tm.begin();
        assertThrows(SQLException.class, tm.dataSource(Db.MY.rm, Db.PG.pool)::getConnection);
        tm.rollback();
    }

    @ParameterizedTest
    @EnumSource
    void twoPoolsShareABranchOnlyIfTheyAreAlike(Db db) throws Exception {
        beginAndAdd();
        query(tm.dataSource(db.rm, pool(() -> DriverManager.getConnection(db.url))).getConnection(), ADD);
        assertRefused("25000", tm.dataSource(db.rm, pool(() -> DriverManager.getConnection(db.admin)))::getConnection);
        try (var tenant = new com.zaxxer.hikari.HikariDataSource()) {
            tenant.setJdbcUrl(db.url);
            tenant.setConnectionInitSql(db == Db.PG ? "SET app.tenant = 2" : "SET @tenant = 2");
            assertRefused("25000", tm.dataSource(db.rm, tenant)::getConnection);
        }
        assertEquals(0, db.balance());
        tm.commit();
        assertEquals(2, db.balance());
    }

    @ParameterizedTest
    @EnumSource
    void aReadOnlyTransactionRefusesWrites(Db db) throws Exception {
        tm.begin(new TransactionOptions(TransactionOptions.Isolation.DEFAULT, true, false));
        db.run("SELECT bal FROM acct");
        assertRefused("25006", () -> db.run(ADD));
    }

    @ParameterizedTest
    @CsvSource({"PG, REPEATABLE_READ, 0", "MY, READ_COMMITTED, 1", "PG, DEFAULT, 1", "MY, DEFAULT, 0"})
    void aTransactionHasItsIsolationLevel(Db db, TransactionOptions.Isolation level, long seen) throws Exception {
        tm.begin(new TransactionOptions(level, false, false));
        db.run("SELECT bal FROM acct WHERE id = 1");
        db.asAdmin(ADD);
        assertEquals(seen, db.run("SELECT bal FROM acct WHERE id = 1"));
    }
}
