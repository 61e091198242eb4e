// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import java.sql.*;
import java.util.concurrent.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.*;
import txcoord.TransactionOptions.Isolation;

/** Calls without Spring and without HTTP. Another thread of this program plays the called service. */
class CallsTest extends JdbcFixture {
    private static final String READ = "SELECT bal FROM acct WHERE id = 1";
    private static final TransactionOptions READ_ONLY = new TransactionOptions(Isolation.DEFAULT, true, false);

    @BeforeAll
    static void declare() throws SQLException {
        tm.expectCalls();
        tm.aloneContext().enter();
        Db.PG.asAdmin("CREATE PROCEDURE add_one() LANGUAGE sql AS $$ " + ADD + " $$; "
                + "CREATE FUNCTION added() RETURNS int LANGUAGE sql AS $$ " + ADD + " RETURNING 1 $$");
        Db.MY.asAdmin("CREATE PROCEDURE add_one() BEGIN " + ADD + "; SELECT 1; END");
        Db.MY.asAdmin("CREATE FUNCTION added() RETURNS int BEGIN " + ADD + "; RETURN 1; END");
        Db.MY.asAdmin("GRANT EXECUTE ON PROCEDURE add_one TO app@localhost");
        Db.MY.asAdmin("GRANT EXECUTE ON FUNCTION added TO app@localhost");
    }

    /** Statements that write, although they do not look so, or give no count. */
    static Object[][] hiddenWrites() {
        return new Object[][] {{Db.PG, "WITH changed AS (" + ADD + " RETURNING 1) TABLE changed"},
            {Db.PG, "MERGE INTO acct USING (SELECT 1) one ON id = 1 WHEN MATCHED THEN UPDATE SET bal = bal + 1"},
            {Db.PG, "-- a comment\n" + ADD + " RETURNING id"}, {Db.PG, "CALL add_one()"}, {Db.PG, "SELECT added()"},
            {Db.MY, "# a comment\nREPLACE INTO acct (id, bal) VALUES (1, 1) RETURNING id"}, {Db.MY, "CALL add_one()"},
            {Db.MY, "SELECT added()"}};
    }

    /** Runs work in a new thread, and returns its exception, or null. */
    private static Throwable elsewhere(Executable work) throws Exception {
        return start(() -> {
            try {
                work.execute();
                return null;
            } catch (Throwable e) {
                return e;
            }
        }).get();
    }

    private static JoinedCall.Result serve(String ticket, Executable service) throws Exception {
        return start(() -> {
            JoinedCall joined = tm.join(ticket, TransactionOptions.DEFAULT);
            try {
                service.execute();
            } catch (Throwable e) {
                if (tm.current() != null) tm.rollback();
                return joined.respond("POST", 500, e);
            }
            return joined.respond("POST", 200, null);
        }).get();
    }

    private static OutgoingCall beginCall() throws SQLException {
        return tm.context().beginCall("POST", "http://service/", new byte[0], _ -> null);
    }

    @ParameterizedTest
    @ValueSource(ints = {Status.STATUS_COMMITTED, Status.STATUS_ROLLEDBACK})
    void aSynchronizationOfAServiceHearsTheOutcomeOfTheCall(int outcome) throws Exception {
        var heard = new CompletableFuture<Integer>();
        tm.begin();
        call(() -> {
            tm.begin();
            Db.PG.run(ADD);
            tm.getTransaction().registerSynchronization(new Synchronization() {
                @Override
                public void beforeCompletion() {}

                @Override
                public void afterCompletion(int status) {
                    heard.complete(status);
                }
            });
            tm.commit();
        });
        assertFalse(heard.isDone());
        if (outcome == Status.STATUS_COMMITTED) tm.commit();
        else tm.rollback();
        assertEquals(outcome, heard.get(30, TimeUnit.SECONDS));
    }

    private static int call(Executable service) throws Exception {
        try (OutgoingCall call = beginCall()) {
            JoinedCall.Result result = serve(call.ticket(), service);
            call.answered(result.status(), result.receipt());
            return result.status();
        }
    }

    private static void assertFails(String reason, Executable service) throws Exception {
        tm.begin();
        assertNotEquals(200, call(service));
        assertSays(reason, assertThrows(RollbackException.class, tm::commit));
        assertBalances(0, 0);
    }

    private static void inTransaction(TransactionOptions options, Executable work) throws Throwable {
        var outer = tm.suspend();
        tm.begin(options);
        try {
            work.execute();
            tm.commit();
        } finally {
            if (tm.current() != null) tm.rollback();
            tm.resume(outer);
        }
    }

    @ParameterizedTest
    @MethodSource("hiddenWrites")
    void theServerTellsWhichOfAServicesTransactionsHasWritten(Db db, String write) throws Exception {
        assertFails("read-only", () -> inTransaction(READ_ONLY, () -> db.run(write)));
        assertFails("REQUIRES_NEW", () -> inTransaction(TransactionOptions.DEFAULT,
                () -> inTransaction(TransactionOptions.DEFAULT, () -> db.run(write))));
        assertFails("REQUIRES_NEW", () -> inTransaction(TransactionOptions.DEFAULT, () -> {
            db.run(write);
            inTransaction(READ_ONLY, () -> db.run(READ));
        }));
        assertFails("without a commit", () -> {
            db.run(ADD);
            Connection neverClosed = db.source.getConnection();
            neverClosed.setAutoCommit(false);
            query(neverClosed, write);
        });
    }

    @ParameterizedTest
    @EnumSource
    void readsAfterAWriteAreNoWrites(Db db) throws Exception {
        String sorted = "SELECT count(*) FROM (SELECT bal % 7 FROM acct GROUP BY 1) rests";
        tm.begin();
        assertEquals(200, call(() -> {
            try (Connection connection = db.source.getConnection()) {
                connection.setAutoCommit(false);
                query(connection, READ);
                inTransaction(TransactionOptions.DEFAULT, () -> db.run("SELECT added()"));
            }
            inTransaction(READ_ONLY, () -> db.run(sorted));
            inTransaction(TransactionOptions.DEFAULT, () -> {
                db.run(sorted);
                inTransaction(READ_ONLY, () -> assertEquals(1, db.run(READ)));
            });
        }));
        tm.commit();
        assertEquals(1, db.balance());
    }

    @ParameterizedTest
    @MethodSource("hiddenWrites")
    void aThreadWithoutAContextReadsButCannotWrite(Db db, String write) throws Exception {
        Executable[] ways = {() -> db.run(write), () -> inTransaction(TransactionOptions.DEFAULT, () -> db.run(write)),
            () -> {
                try (Connection connection = db.source.getConnection()) {
                    query(connection, READ);
                    connection.setReadOnly(false);
                    connection.setAutoCommit(false);
                    query(connection, write);
                    connection.commit();
                }
            }};
        for (Executable way : ways) {
            assertFalse(TxcTransactionManager.isRetryable(assertSays("alone()", elsewhere(way))));
        }
        try (Connection kept = db.source.getConnection()) {
            assertSays("alone()", elsewhere(() -> query(kept, write)));
        }
        assertNull(elsewhere(() -> inTransaction(TransactionOptions.DEFAULT, () -> Db.PG.run(READ + "; " + READ))));
        assertNull(elsewhere(() -> assertEquals(0, db.run(READ))));
        assertBalances(0, 0);

        assertNull(elsewhere(() -> tm.alone(() -> db.run(write))));
        assertEquals(1, db.balance());
    }

    /** The row matches but stays as it is, so the server's own counters would show a reader. */
    @ParameterizedTest
    @CsvSource({"1, true", "-1, false"})
    void anUpdateCountMakesAWriterWithoutAQuestion(int id, boolean isPrepared) throws Exception {
        await(() -> Db.MY.asAdmin("XA RECOVER") == 0);
        tm.begin();
        assertEquals(200, call(() -> Db.MY.source.getConnection().createStatement()
                .executeUpdate("UPDATE acct SET bal = bal WHERE id = " + id)));
        assertEquals(isPrepared, Db.MY.asAdmin("XA RECOVER") != 0);
        tm.commit();
    }

    @Test
    void theGuardLeavesNothingInAPoolersSessions() throws Exception {
        Db.PG.open(pool -> pool.setJdbcUrl(POOLED));
        for (int i = 0; i < 4; i++) {
            assertSays("alone()", elsewhere(() -> Db.PG.run(ADD)));
            Db.PG.run(ADD);
        }
        assertBalances(4, 0);
    }

    @Test
    void aCarriedContextServesCallsButNoWrites() throws Exception {
        tm.begin();
        TransactionContext context = tm.context();
        assertSays("no transaction context", elsewhere(CallsTest::beginCall));
        start(() -> context.wrap(() -> assertDoesNotThrow(() -> call(() -> Db.PG.run(ADD)))).get()).get();
        tm.commit();
        for (Executable late : new Executable[] {CallsTest::beginCall, () -> Db.MY.run(ADD)}) {
            assertSays("has ended", elsewhere(() -> {
                context.enter();
                late.execute();
            }));
        }

        tm.begin();
        Db.PG.run(ADD);
        TransactionContext second = tm.context();
        assertSays("another thread", elsewhere(() -> {
            second.enter();
            Db.MY.run(ADD);
        }));
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(1, 0);
    }

    @Test
    void halfOfATaskDoesNotCommit() throws Exception {
        tm.begin();
        CompletableFuture<Integer> called = new CompletableFuture<>(), released = new CompletableFuture<>();
        Thread.startVirtualThread(tm.context().decorate(() -> {
            called.complete(assertDoesNotThrow(() -> call(() -> Db.PG.run(ADD))));
            released.join();
        }));
        assertEquals(200, called.get());
        assertSays("still running", assertThrows(RollbackException.class, tm::commit));
        released.complete(0);
        assertBalances(0, 0);
    }

    @Test
    void aCallThatWasGivenUpDoesNotCommit() throws Exception {
        tm.begin();
        try (OutgoingCall call = beginCall()) {
            JoinedCall.Result result = serve(call.ticket(), () -> Db.PG.run(READ));
            Thread.currentThread().interrupt();
            assertSays("cancelled", assertThrows(SQLException.class, () -> call.answered(200, result.receipt())));
            assertTrue(Thread.interrupted());
        }
        assertThrows(RollbackException.class, tm::commit);
    }

    @ParameterizedTest
    @CsvSource({"PG, unnamed", "PG, prepared", "MY, named", "MY, batch"})
    void aServicesSavepointUndoesOnlyItsOwnWork(Db db, String way) throws Exception {
        interface Service {
            Executable with(String helper);
        }
        Service service = helper -> () -> {
            try (Connection connection = db.source.getConnection()) {
                connection.setAutoCommit(false);
                Executable rollback = setSavepoint(way, connection);
                query(connection, ADD);
                db.run(helper);
                rollback.execute();
                query(connection, ADD);
                connection.commit();
            }
        };
        assertFails("another connection", service.with("SELECT added()"));
        tm.begin();
        assertEquals(200, call(service.with(READ)));
        tm.commit();
        assertEquals(1, db.balance());
    }

    @Test
    void aServiceDoesNotGetASnapshotInPlaceOfFreshRows() throws Exception {
        TransactionOptions fresh = new TransactionOptions(Isolation.READ_COMMITTED, false, false);
        assertFails("set this level in the pool", () -> inTransaction(fresh, () -> Db.MY.run(ADD)));
        tm.begin();
        assertEquals(200, call(() -> inTransaction(fresh, () -> Db.PG.run(ADD))));
        tm.commit();
    }

    private static Executable setSavepoint(String way, Connection connection) throws SQLException {
        if (way.equals("manager")) return tm.setSavepoint()::rollback;
        if (way.equals("named") || way.equals("unnamed")) {
            Savepoint savepoint = way.equals("named") ? connection.setSavepoint("here") : connection.setSavepoint();
            return () -> connection.rollback(savepoint);
        }
        query(connection, "SAVEPOINT here");
        if (way.equals("prepared")) return connection.prepareStatement("ROLLBACK TO here")::execute;
        Statement statement = connection.createStatement();
        statement.addBatch("/* undo */ rollback to savepoint here");
        return statement::executeBatch;
    }

    @ParameterizedTest
    @ValueSource(strings = {"manager", "named", "unnamed", "prepared", "batch"})
    void aRollbackToASavepointCannotPassACall(String way) throws Throwable {
        for (Db own : Db.values()) {
            Db other = own == Db.PG ? Db.MY : Db.PG;
            tm.begin();
            Executable before = setSavepoint(way, own.source.getConnection());
            call(() -> other.run(ADD));
            assertSays("cannot undo the call", assertThrows(SQLException.class, before));
            assertThrows(RollbackException.class, tm::commit);

            tm.begin();
            call(() -> other.run(ADD));
            Executable after = setSavepoint(way, own.source.getConnection());
            own.run(ADD);
            after.execute();
            tm.commit();
        }
        assertBalances(1, 1);
    }
}
