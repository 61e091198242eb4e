// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static jakarta.transaction.Status.*;
import static org.junit.jupiter.api.Assertions.*;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import java.lang.reflect.*;
import java.sql.*;
import java.util.*;
import java.util.concurrent.atomic.*;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.*;
import txcoord.TransactionOptions.Isolation;

/** Each call of a batch gets a true answer for its own work. */
class BatchAnswersTest extends BatchFixture {
    private static final String COMMITTED = " " + STATUS_COMMITTED, ROLLED_BACK = " " + STATUS_ROLLEDBACK;

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void callsShareOneCommit(boolean isVirtual) throws Exception {
        if (isVirtual) threads = Thread.ofVirtual();
        Call a = good("a"), b = good("b"), c = good("c");
        runTogether(a, b, c);
        assertSucceeded(a, b, c);
        assertBooked("a", "b", "c");
        assertEquals(Set.of("a" + COMMITTED, "b" + COMMITTED, "c" + COMMITTED), Set.copyOf(events));
        assertEquals(List.of(2L, 4L, 0L), List.of(counted.batches(), counted.calls(), counted.repeated()));
        assertTrue(counted.largest() >= 3);
        assertEquals(STATUS_COMMITTED, tm.getOutcome(b.tries.getFirst().toString()));
    }

    @Test
    void aRejectedCallLeavesNothingAndGetsNoId() throws Exception {
        Call a = good("a"), b = rejected("b"), c = good("c"), d = rejected("d");
        runTogether(a, b, c, d);
        assertSucceeded(a, c);
        assertBooked("a", "c");
        assertTries("1 1 1 1", a, b, c, d);
        assertEquals(Set.of("a" + COMMITTED, "b" + ROLLED_BACK, "c" + COMMITTED, "d" + ROLLED_BACK),
                Set.copyOf(events));
        for (Call call : List.of(b, d)) {
            assertInstanceOf(Rejected.class, call.failure);
            assertFalse(call.tries.getFirst().toString().contains(a.batch().toString()));
            assertNull(TxcTransactionManager.timings(call.tries.getFirst()));
        }
    }

    @Test
    void aCallThatEnlistsADatabaseIsUndoneThere() throws Exception {
        Call a = new Call(() -> book(Db.PG, "a")), b = rejected("b"), c = new Call(() -> book(Db.MY, "a"));
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertBooked("a");
    }

    @Test
    void theFirstCallFailsAsAnOrdinaryTransaction() throws Exception {
        Call a = rejected("a"), b = good("b"), c = good("c");
        runUntil(() -> sharePromptly(b, c), a, b, c);
        assertInstanceOf(Rejected.class, a.failure);
        assertBooked("b", "c");
        assertTries("1 1 1", a, b, c);
    }

    @Test
    void theMarkForRollbackBelongsToOneCall() throws Exception {
        Call a = good("a"), b = booking("b", () -> tm.setRollbackOnly()), c = good("c");
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertBooked("a", "c");
        assertFalse(assertInstanceOf(RollbackException.class, b.failure).getMessage().contains(a.batch().toString()));
    }

    @ParameterizedTest
    @EnumSource
    void anIgnoredErrorHasTheSameEffectAsAlone(Db db) throws Exception {
        Call a = good("a"), b = booking("b", () -> assertThrows(SQLException.class, () -> db.run(DUPLICATE)));
        Call c = good("c");
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertTries("1 1 1", a, b, c);
        if (db == Db.MY) {
            assertBooked("a", "b", "c");
        } else {
            assertSays("do not ignore", assertInstanceOf(RollbackException.class, b.failure));
            assertBooked("a", "c");
        }
    }

    @Test
    void withoutSavepointsAFailureRepeatsTheEarlierCalls() throws Exception {
        Call a = good("a"), b = rejected("b"), c = good("c");
        do {
            beginAttempt();
            for (int i = 0; i < 300; i++) tm.batches().run(batchName, () -> null);
            runBehindAnother(a, b, c);
        } while (!sharePromptly(a, b));
        assertSucceeded(a, c);
        assertInstanceOf(Rejected.class, b.failure);
        assertBooked("a", "c");
        assertTries("2 2 1", a, b, c);
        assertEquals(2, counted.repeated());
    }

    /** The second call fails only because of the first one's row, which is never committed. */
    @Test
    void noCallerHearsOfAFailureThatRestsOnALostRow() throws Exception {
        var hasRun = new AtomicReference<String>();
        Call a = new Call(() -> {
            if (batchName.equals(hasRun.getAndSet(batchName))) throw new Rejected();
            book("seat");
            Db.PG.run("INSERT INTO item VALUES (1), (1)");
        }), b = good("seat");
        runTogether(a, b);
        assertSucceeded(b);
        assertTries("2 2", a, b);
        assertBooked("seat");
    }

    @Test
    void aRejectedCallWaitsForTheEndOfItsBatch() throws Exception {
        Call a = good("a"), b = rejected("b"), c = booking("c", () -> {
            Thread.sleep(10);
            events.add("c has worked");
        });
        runTogether(a, b, c);
        assertEquals("c has worked", events.getFirst());
    }

    @Test
    void aFailureAtTheCommitReachesOnlyItsOwnCall() throws Exception {
        Call a = good("a"), b = booking("b", () -> Db.PG.run("INSERT INTO item VALUES (1), (1)")), c = good("c");
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertInstanceOf(RollbackException.class, b.failure);
        assertBooked("a", "c");
        assertTries("2 2 2", a, b, c);
        assertEquals(3, counted.repeated());
        assertEquals(1, Collections.frequency(events, "a" + COMMITTED));
    }

    @ParameterizedTest
    @EnumSource
    void aLostConnectionFailsNoCall(Db db) throws Exception {
        var killedIn = new AtomicReference<String>();
        Call a = good("a"), b = booking("b", () -> {
            if (batchName.equals(killedIn.getAndSet(batchName))) return;
            db.asAdmin(db.kill.formatted(db.run(db.session)));
            db.run(db.session);
        });
        runUntil(() -> share(a, b), a, b);
        assertSucceeded(a, b);
        assertBooked("a", "b");
    }

    @Test
    void aRetryableErrorGetsTenTries() throws Exception {
        String conflict = "DO $$ BEGIN RAISE serialization_failure; END $$";
        List<Integer> undone = new ArrayList<>();
        var tries = new AtomicInteger();
        var failure = assertThrows(SQLException.class, () -> tm.batches().run(batchName, () -> {
            int number = tries.incrementAndGet();
            tm.batches().beforeRepeat(() -> undone.add(number));
            return Db.PG.run(conflict);
        }));
        assertEquals("40001", failure.getSQLState());
        assertEquals(List.of(1, 2, 3, 4, 5, 6, 7, 8, 9), undone);
        assertThrows(IllegalStateException.class, () -> tm.batches().beforeRepeat(() -> {}));
    }

    @Test
    void afterAMixedOutcomeNoSuccessfulCallRunsAgain() throws Exception {
        DataSource disobeying = tm.dataSource(Db.MY.rm, disobeying(DataSource.class, Db.MY.pool));
        Call[] calls = new Call[3];
        for (int i = 0; i < calls.length; i++) {
            String name = "call " + i;
            calls[i] = new Call(() -> {
                book(Db.PG, name);
                query(disobeying.getConnection(), booking(name));
                if (name.equals("call 1")) throw new Rejected();
            });
        }
        runTogether(calls);

        assertTries("1 2 1", calls);
        assertEquals(List.of("call 0", "call 2"), booked(Db.PG));
        assertInstanceOf(Rejected.class, calls[1].failure);
        assertNotSame(calls[0].failure, calls[2].failure);
        for (Call call : List.of(calls[0], calls[2])) {
            assertSays(call.batch().toString(), assertInstanceOf(HeuristicMixedException.class, call.failure));
        }
    }

    /** Wraps a pool of MariaDB whose connections hide their driver, roll back in place of a commit, and are lost. */
    private static <T> T disobeying(Class<T> type, T target) {
        InvocationHandler handler = (_, method, arguments) -> {
            String name = method.getName();
            if (name.equals("isWrapperFor")) return false;
            if (name.equals("execute") && arguments[0] instanceof String sql && sql.contains("XA COMMIT")) {
                ((Statement) target).execute(sql.replace("XA COMMIT", "XA ROLLBACK"));
                throw new SQLNonTransientConnectionException("the connection is lost", "08000");
            }
            try {
                Object result = method.invoke(target, arguments);
                if (name.equals("getConnection")) return disobeying(Connection.class, (Connection) result);
                return name.equals("createStatement") ? disobeying(Statement.class, (Statement) result) : result;
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        };
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    @Test
    void aLateCallSeesWhatItsCallerHasCommitted() throws Exception {
        String read = "SELECT count(*) FROM ledger";
        var seen = new AtomicLong();
        Call late = new Call(() -> seen.set(Db.MY.run(read)));
        Call a = new Call(() -> Db.MY.run(read)), b = new Call(() -> {
            if (late.thread != null) return;
            start(() -> Db.MY.run(booking("before the late call"))).get();
            late.start();
        });
        runUntil(() -> {
            late.join();
            return sharePromptly(a, b);
        }, a, b);
        assertEquals(1, seen.get());
    }

    @ParameterizedTest
    @EnumSource
    void theHandlesOfACallEndWithItsTurn(Db db) throws Exception {
        var connection = new AtomicReference<Connection>();
        var statement = new AtomicReference<PreparedStatement>();
        var savepoint = new AtomicReference<TransactionSavepoint>();
        var context = new AtomicReference<TransactionContext>();
        Call a = booking("a", () -> {
            connection.set(db.source.getConnection());
            statement.set(connection.get().prepareStatement(booking("left over")));
            savepoint.set(tm.setSavepoint());
            context.set(tm.context());
        });
        Call b = booking("b", () -> {
            assertThrows(SQLException.class, statement.get()::execute);
            assertThrows(SQLException.class, connection.get()::createStatement);
            assertThrows(SQLException.class, connection.get()::rollback);
            assertThrows(SQLException.class, savepoint.get()::rollback);
            connection.get().abort(Runnable::run);
            TxcTransactionManager.discard(connection.get());
            start(() -> context.get().wrap(() -> assertThrows(SQLException.class, () -> book(db, "late"))).get()).get();
        });
        runUntil(() -> sharePromptly(a, b), a, b);
        assertSucceeded(a, b);
        assertTries("1 1", a, b);
        assertBooked("a", "b");
    }

    @Test
    void eachCallHasItsOwnSavepointsAndResources() throws Exception {
        Call a = booking("a", () -> {
            tm.setSavepoint();
            tm.putResource("key", "a");
        });
        Call b = new Call(() -> {
            assertNull(tm.getResource("key"));
            book(Db.PG, "b");
            TransactionSavepoint savepoint = tm.setSavepoint();
            book("undone");
            tm.setRollbackOnly();
            savepoint.rollback();
            savepoint.release();
            book(Db.MY, "b");
        });
        Call c = booking("c", () -> {
            tm.setSavepoint().release();
            throw new Rejected();
        });
        runTogether(a, b, c);
        assertSucceeded(a, b);
        assertTries("1 1 1", a, b, c);
        assertBooked("a", "b");
    }

    @Test
    void aCallReturnsTheConnectionOfAReplicaAfterItsTurn() throws Exception {
        try (var pool = new HikariDataSource()) {
            pool.setJdbcUrl(Db.PG.url);
            pool.setMaximumPoolSize(1);
            DataSource replica = tm.replica(Db.PG.rm, pool, true);
            Call a = booking("a", replica::getConnection), b = booking("b", replica::getConnection);
            runTogether(a, b);
            assertSucceeded(a, b);
            assertBooked("a", "b");
        }
    }

    @Test
    void otherNamesAndOptionsHaveOtherBatches() throws Exception {
        var plain = TransactionOptions.DEFAULT;
        Call a = new Call(() -> {}, "\0a", plain, 0), b = new Call(() -> {}, "\0a", plain, 0);
        Call[] others = {new Call(() -> {}, "\0b", plain, 0), new Call(() -> {}, "\0a", plain, 30),
            new Call(() -> {}, "\0a", new TransactionOptions(Isolation.SERIALIZABLE, false, false), 0),
            new Call(() -> {}, "\0a", new TransactionOptions(Isolation.DEFAULT, true, false), 0),
            new Call(() -> {}, "\0a", new TransactionOptions(Isolation.DEFAULT, false, true), 0)};
        runUntil(() -> share(a, b), a, others[0], others[1], others[2], others[3], others[4], b);
        assertSucceeded(others);
        for (Call other : others) assertFalse(share(a, other));
    }

    @Test
    void workThatLeavesItsTransactionOpenIsRolledBack() throws Exception {
        assertSays("must end", assertThrows(IllegalStateException.class, () -> tm.batches().around(batchName, () -> {
            tm.begin();
            book("open");
            return null;
        })));
        assertNull(tm.getTransaction());
        assertBooked();
    }
}
