// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.SystemException;
import java.sql.*;
import java.util.List;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.*;

/** A slow, late or interrupted call does not fail the others. */
class BatchTimesTest extends BatchFixture {
    /** True in the first try of a call that has joined the batch of this one. */
    private static boolean isBehind(Call earlier) {
        return tm.current().holder() == earlier.batch();
    }

    /** The first call needs its own row again, so it can end only if the batch's locks are gone. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aCallThatWaitsForAnEarlierCallerIsLeftBehind(boolean isVirtual) throws Exception {
        if (isVirtual) threads = Thread.ofVirtual();
        Call a = good("a"), slow = new Call(() -> {
            book("slow");
            if (!isBehind(a)) return;
            Connection kept = Db.MY.source.getConnection();
            await(() -> events.contains("a 3"));
            for (Db db : Db.values()) assertThrows(SQLException.class, () -> book(db, "by itself"));
            assertThrows(SQLException.class, () -> query(kept, booking("by itself")));
            events.add("refused");
        });
        runUntil(() -> share(a, slow), a, slow);
        assertSucceeded(a, slow);
        assertTrue(events.contains("refused"));
        assertTries("2 2", a, slow);
        assertBooked("a", "slow");
    }

    @ParameterizedTest
    @EnumSource
    void aSlowStatementIsCancelled(Db db) throws Exception {
        Call a = good("a"), slow = booking("slow", () -> {
            if (isBehind(a)) db.run(db == Db.PG ? "SELECT pg_sleep(3600)" : "SELECT SLEEP(3600)");
        }), c = good("c");
        runUntil(() -> share(a, slow), a, slow, c);
        assertSucceeded(a, slow, c);
        assertTrue(slow.worked - a.began < TimeUnit.SECONDS.toNanos(30), "the time-out has ended the statement");
        assertBooked("a", "c", "slow");
    }

    /** The first rows are large, so that MariaDB sends them before it reaches the slow one. */
    @ParameterizedTest
    @EnumSource
    void aSlowFetchIsCancelled(Db db) throws Exception {
        String sleep = db == Db.PG ? "pg_sleep(3600)::text" : "SLEEP(3600)";
        Call a = good("a"), slow = booking("slow", () -> {
            if (!isBehind(a)) return;
            Statement statement = db.source.getConnection().createStatement();
            statement.setFetchSize(1);
            ResultSet rows = statement.executeQuery(
                    "SELECT CASE WHEN id < 2 THEN repeat('x', 100000) ELSE " + sleep + " END FROM acct");
            while (rows.next()) events.add("row");
        });
        runUntil(() -> share(a, slow) && events.contains("row"), a, slow);
        assertSucceeded(a, slow);
        assertTrue(slow.worked - a.began < TimeUnit.SECONDS.toNanos(30), "the time-out has ended the statement");
        assertBooked("a", "slow");
    }

    @Test
    void aSlowFirstCallKeepsItsTransaction() throws Exception {
        Call slow = booking("slow", () -> await(() -> events.contains("b 3"))), b = good("b");
        runQueued(slow, b);
        assertSucceeded(slow, b);
        assertTries("1 1", slow, b);
        assertBooked("b", "slow");
    }

    @Test
    void anInterruptedCallLeavesTheQueue() throws Exception {
        Call waiter = good("waiter"), c = good("c"), a = booking("a", () -> {
            waiter.thread.interrupt();
            while (waiter.thread.isAlive() && waiter.tries.isEmpty()) Thread.sleep(1);
        });
        runUntil(() -> waiter.tries.isEmpty(), a, waiter, c);
        var failure = assertInstanceOf(SystemException.class, waiter.failure);
        assertInstanceOf(InterruptedException.class, failure.getCause());
        assertTrue(waiter.isInterrupted);
        assertSucceeded(a, c);
        assertBooked("a", "c");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void afterItsTurnAnInterruptedCallGetsTheOutcome(boolean isVirtual) throws Exception {
        if (isVirtual) threads = Thread.ofVirtual();
        Call a = good("a"), b = booking("b", () -> {
            if (isBehind(a)) a.thread.interrupt();
        });
        runTogether(a, b);
        assertSucceeded(a, b);
        assertTrue(a.isInterrupted);
        assertBooked("a", "b");
    }

    /** The policy lets no call wait for a whole second, so this test gives the batcher a shorter time. */
    @Test
    void aWaitingCallKeepsItsDeadline() {
        var batcher = new Batcher();
        long far = System.nanoTime() + TimeUnit.MINUTES.toNanos(1);
        for (int attempt = 0; attempt < 100; attempt++) {
            assertEquals(Batcher.Order.BEGIN, batcher.new Seat().awaitTurn("kind " + attempt, far));
            long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(5);
            if (batcher.new Seat().awaitTurn("kind " + attempt, deadline) != Batcher.Order.NONE) continue;
            assertTrue(System.nanoTime() >= deadline);
            return;
        }
        fail("the call has always waited until it got a lane");
    }

    @Test
    void allTriesHaveOneTimeOut() throws Exception {
        Call a = new Call(() -> book("a"), "", TransactionOptions.DEFAULT, 1), late = new Call(() -> {
            book("late");
            if (!isBehind(a)) return;
            await(tm.current()::hasTimedOut);
            throw new Rejected();
        }, "", TransactionOptions.DEFAULT, 1);
        runUntil(() -> share(a, late) && a.failure == null, a, late);
        assertInstanceOf(TimeoutException.class, assertInstanceOf(SystemException.class, late.failure).getCause());
        assertTries("2 1", a, late);
        assertBooked("a");
    }

    @Test
    void aCallThatAnotherThreadRollsBackDoesNotRunAgain() throws Exception {
        Call a = good("a"), cancelled = booking("cancelled", () -> {
            TxcTransaction own = tm.current();
            start(() -> {
                own.rollback();
                return null;
            }).get();
            assertThrows(SQLException.class, () -> book("later"));
        });
        runUntil(() -> share(a, cancelled), a, cancelled);
        assertSucceeded(a);
        assertSays("another thread", assertInstanceOf(SystemException.class, cancelled.failure));
        assertTries("2 1", a, cancelled);
        assertBooked("a");
    }

    @Test
    void manyVirtualThreadsGetTrueAnswers() throws Exception {
        var committed = new AtomicInteger();
        try (var executor = Executors.newVirtualThreadPerTaskExecutor()) {
            List<Callable<Void>> callers = IntStream.range(0, 200).<Callable<Void>>mapToObj(number -> () -> {
                try {
                    tm.batches().run(batchName, () -> {
                        for (Db db : Db.values()) db.run(ADD);
                        if (number % 10 == 3) throw new Rejected();
                        return null;
                    });
                    committed.incrementAndGet();
                } catch (Rejected e) {
                    assertEquals(3, number % 10);
                }
                return null;
            }).toList();
            for (Future<Void> caller : executor.invokeAll(callers)) caller.get();
        }
        assertEquals(180, committed.get());
        assertBalances(180, 180);
    }
}
