// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.*;
import java.sql.*;
import java.util.*;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.*;
import txcoord.TransactionOptions.Isolation;

/** A call that cannot share its transaction runs alone, with the same result as without a batch. */
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class BatchAloneTest extends BatchFixture {
    private static final String COUNT = "SELECT count(*) FROM ledger";

    /** The work that needs a transaction of its own. */
    enum Need {
        ID(() -> assertTrue(tm.getTransactionKey().toString().startsWith("txc-"))),
        DRIVER(() -> Db.PG.source.getConnection().unwrap(org.postgresql.PGConnection.class)),
        LARGE_OBJECT(() -> {
            ResultSet rows = Db.PG.source.getConnection().createStatement().executeQuery("SELECT lo_create(0)");
            rows.next();
            rows.getBlob(1);
        }),
        NAMED_SAVEPOINT(() -> {
            Db.MY.run("SAVEPOINT named");
            Db.MY.run("ROLLBACK TO named");
        }),
        ALONE(() -> tm.alone(() -> Db.PG.run(ADD))),
        AUTOCOMMIT(() -> whileSuspended(() -> Db.PG.run(ADD))),
        LOCAL_TRANSACTION(() -> whileSuspended(() -> {
            tm.beginLocal(TransactionOptions.DEFAULT);
            Db.PG.run(ADD);
            tm.commit();
        })),
        GLOBAL_TRANSACTION(() -> whileSuspended(() -> {
            tm.begin();
            Db.PG.run(ADD);
            tm.commit();
        })),
        INNER_BATCH(() -> whileSuspended(() -> tm.batches().run("inner", () -> Db.PG.run(ADD))));

        final Executable work;

        Need(Executable work) {
            this.work = work;
        }

        boolean commitsByItself() {
            return compareTo(ALONE) >= 0;
        }
    }

    private static void whileSuspended(Executable work) throws Throwable {
        Transaction suspended = tm.suspend();
        try {
            work.execute();
        } finally {
            tm.resume(suspended);
        }
    }

    @Override
    void beginAttempt() throws SQLException {
        super.beginAttempt();
        Db.PG.run("UPDATE acct SET bal = 0 WHERE id = 1");
    }

    /** The call even ignores its refusal, and must still run again. */
    @ParameterizedTest
    @EnumSource
    void aLaterCallIsTakenOutBeforeAnyEffect(Need need) throws Exception {
        Call a = good("a"), c = good("c"), b = booking("b", () -> {
            try {
                need.work.execute();
                events.add("done");
            } catch (SQLException | SystemException | IllegalStateException e) {
                events.add(assertSays("run again alone", e).getClass().getName());
            }
        });
        runTogether(a, b, c);
        assertSucceeded(a, b, c);
        assertTries("1 2 1", a, b, c);
        assertBooked("a", "b", "c");
        assertEquals(1, Collections.frequency(events, "done"));
        assertEquals(need.commitsByItself() ? 1 : 0, Db.PG.balance());
    }

    @ParameterizedTest
    @EnumSource
    void theFirstCallKeepsTheTransactionForItself(Need need) throws Exception {
        Call a = booking("a", need.work), b = good("b");
        runQueued(a, b);
        assertSucceeded(a, b);
        assertFalse(share(a, b));
        assertBooked("a", "b");
        assertEquals(need.commitsByItself() ? 1 : 0, Db.PG.balance());
    }

    @Test
    void theIdOfARejectedCallNeverSaysCommitted() throws Exception {
        Call a = good("a"), b = booking("b", () -> {
            events.add("id " + tm.getTransactionKey());
            throw new Rejected();
        });
        runTogether(a, b);
        List<String> ids = events.stream().filter(event -> event.startsWith("id ")).toList();
        assertEquals(List.of("id " + b.tries.getLast()), ids);
        assertNotEquals(Status.STATUS_COMMITTED, tm.getOutcome(b.tries.getLast().toString()));
    }

    @Test
    void numbersFromATableDoNotEndTheBatch() throws Exception {
        Call a = good("a"), b = booking("b", () -> whileSuspended(() -> {
            tm.beginAlone();
            Db.PG.run(ADD);
            tm.commit();
        }));
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTries("1 1", a, b);
    }

    @Test
    void noCallGetsAnErrorOfSharing() throws Exception {
        Executable declare = () -> Db.PG.run("DECLARE mine CURSOR FOR SELECT 1");
        Call a = booking("a", declare), b = booking("b", declare);
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTries("1 2", a, b);
        assertBooked("a", "b");
    }

    /** Commits a row in another thread, once in each attempt. */
    private void commitElsewhere(Db db) throws Exception {
        if (events.contains("committed elsewhere")) return;
        start(() -> db.run(booking("elsewhere"))).get();
        events.add("committed elsewhere");
    }

    /** The second call takes a lock in one database, and must then see all rows that were committed before that. */
    @ParameterizedTest
    @CsvSource({"MY, MY", "PG, MY", "MY, PG"})
    void aReadAfterALockGetsNoOldSnapshot(Db locked, Db read) throws Exception {
        Isolation level = read == Db.PG ? Isolation.REPEATABLE_READ : Isolation.DEFAULT;
        var options = new TransactionOptions(level, false, false);
        Call a = new Call(() -> read.run(COUNT), "", options, 0), b = new Call(() -> {
            commitElsewhere(read);
            locked.run("SELECT bal FROM acct WHERE id = 1 FOR UPDATE");
            assertEquals(1, read.run(COUNT));
        }, "", options, 0);
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTries("1 2", a, b);
    }

    @Test
    void aReadDoesNotSeeHalfOfATransactionThroughTheWriteOfAnEarlierCall() throws Exception {
        String total = "SELECT sum(bal) FROM acct";
        String move = "UPDATE acct SET bal = bal + IF(id = 1, 1, -1) WHERE id IN (1, %d)";
        long before = Db.MY.run(total);
        Call a = new Call(() -> {
            Db.MY.run(total);
            start(() -> Db.MY.run(move.formatted(2))).get();
            Db.MY.run(move.formatted(0));
        }), b = new Call(() -> assertEquals(before, Db.MY.run(total)));
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTries("1 2", a, b);
    }

    @Test
    void aCallWhoseSnapshotIsGoodEnoughStaysInItsBatch() throws Exception {
        Call writes = good("a"), takesTheSnapshot = new Call(() -> {
            commitElsewhere(Db.MY);
            book("b");
            assertEquals(3, Db.MY.run(COUNT));
        }), readsFirst = new Call(() -> {
            Db.MY.run(COUNT);
            book("c");
            Db.MY.run(COUNT);
        }), readsFreshRows = booking("d", () -> {
            Db.PG.run(COUNT);
            Db.MY.run("SELECT bal FROM acct WHERE id = 1 FOR UPDATE");
        });
        runTogether(writes, takesTheSnapshot, readsFirst, readsFreshRows);
        assertSucceeded(writes, takesTheSnapshot, readsFirst, readsFreshRows);
        assertTries("1 1 1 1", writes, takesTheSnapshot, readsFirst, readsFreshRows);
    }

    @Test
    void onlyAPlainQueryLocksNothing() {
        for (String sql : List.of("select last_update", " /* a */ (SELECT 1); ", "WITH a AS (SELECT 1) TABLE a")) {
            assertFalse(SnapshotWatch.mayLock(sql), sql);
        }
        for (String sql : List.of("WITH a AS (DELETE FROM t) SELECT 1", "CALL p()", "SELECT 1 FOR NO KEY UPDATE",
                "SELECT 1 LOCK IN SHARE MODE", "SELECT GET_LOCK(1, 1)", "SELECT pg_advisory_xact_lock_shared(1)",
                "SELECT 1; CALL p()", "INSERT INTO t VALUES (1)")) {
            assertTrue(SnapshotWatch.mayLock(sql), sql);
        }
    }

    @Test
    void aCallCannotRollBackToTheSavepointOfAnother() throws Exception {
        var savepoint = new AtomicReference<Savepoint>();
        Call a = new Call(() -> {
            savepoint.set(Db.MY.source.getConnection().setSavepoint());
            book("a");
        }), b = new Call(() -> Db.MY.source.getConnection().rollback(savepoint.get()));
        runTogether(a, b);
        assertInstanceOf(SQLException.class, b.failure);
        assertBooked("a");
    }

    @Test
    void aRefusedCommitFailsOnlyItsOwnCall() throws Exception {
        Call a = good("a"), b = booking("b", () -> Db.PG.run("COMMIT"));
        runTogether(a, b);
        assertSucceeded(a);
        assertEquals("2D000", assertInstanceOf(SQLException.class, b.failure).getSQLState());
        assertBooked("a");
    }

    @Test
    void anXaResourceJoinsOnlyTheCallsOwnTransaction() throws Exception {
        Purse purse = new Purse("a");
        tm.register("a", purse, () -> {});
        Call a = good("a"), b = booking("b", () -> {
            tm.getTransaction().enlistResource(purse);
            events.add("enlisted");
        });
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTries("1 2", a, b);
        assertEquals(1, Collections.frequency(events, "enlisted"));
        assertBooked("a", "b");
    }

    @Test
    void aNestedCallJoinsItsTransaction() throws Exception {
        BatchCounts before = tm.batches().counts();
        tm.begin();
        tm.batches().run(batchName, () -> Db.PG.run(booking("inner")));
        assertThrows(Rejected.class, () -> tm.batches().run(batchName, () -> {
            throw new Rejected();
        }));
        assertThrows(RollbackException.class, tm::commit);
        assertBooked();
        assertEquals(before, tm.batches().counts());
    }

    /** This test comes last, because the manager then expects calls for good. The service also asks for a batch. */
    @Test
    @Order(Integer.MAX_VALUE)
    void aCallOfAServiceLeavesOnlyFromATransactionOfItsOwn() throws Exception {
        tm.expectCalls();
        tm.recognizeJobs(() -> true);
        Call a = good("a"), b = new Call(() -> {
            book(Db.PG, "b");
            try (OutgoingCall call = tm.context().beginCall("POST", "http://service/", new byte[0], _ -> null)) {
                events.add("sent");
                JoinedCall.Result result = start(() -> {
                    JoinedCall joined = tm.join(call.ticket(), TransactionOptions.DEFAULT);
                    tm.batches().run(batchName, () -> Db.MY.run(booking("b")));
                    return joined.respond("POST", 200, null);
                }).get();
                call.answered(result.status(), result.receipt());
            }
        });
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTries("1 2", a, b);
        assertEquals(1, Collections.frequency(events, "sent"));
        assertBooked("a", "b");
    }
}
