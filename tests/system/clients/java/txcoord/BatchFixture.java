// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.Synchronization;
import java.sql.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.function.Executable;

/** Forms batches of a known shape. The policy has timers, so a stalled machine needs several attempts for that. */
abstract class BatchFixture extends JdbcFixture {
    /** A batch whose turns take less than this time has met none of the policy's timers. */
    private static final long PROMPT_NANOS = TimeUnit.MILLISECONDS.toNanos(90);
    private static final AtomicInteger NAMES = new AtomicInteger();

    /** The completions and other events of the present attempt, in their order. */
    final List<String> events = new CopyOnWriteArrayList<>();
    /** The name of the batch in the present attempt. Each attempt has a new one, and so a queue with one lane. */
    volatile String batchName;
    Thread.Builder threads = Thread.ofPlatform();
    /** The growth of the counts in the last attempt, which includes the batch that has held the lane. */
    BatchCounts counted;

    /** A call in a thread of its own. */
    final class Call {
        final Executable work;
        final TransactionOptions options;
        final int seconds;
        final String suffix;
        /** The transaction of each try. */
        final List<TxcTransaction> tries = new CopyOnWriteArrayList<>();
        volatile Thread thread;
        volatile Throwable failure;
        volatile boolean isInterrupted;
        /** When the first try has begun and ended its work. */
        volatile long began, worked;

        Call(Executable work) {
            this(work, "", TransactionOptions.DEFAULT, 0);
        }

        Call(Executable work, String suffix, TransactionOptions options, int seconds) {
            this.work = work;
            this.suffix = suffix;
            this.options = options;
            this.seconds = seconds;
        }

        /** Returns when the call waits for its turn, or has got it. */
        Call start() {
            tries.clear();
            failure = null;
            thread = threads.unstarted(this::run);
            thread.start();
            while (thread.isAlive() && tries.isEmpty() && !(LockSupport.getBlocker(thread) instanceof Batcher.Seat)) {
                LockSupport.parkNanos(100_000);
            }
            return this;
        }

        private void run() {
            try {
                tm.setTransactionTimeout(seconds);
                assertSame(this, tm.batches().run(batchName + suffix, options, this::runOnce));
            } catch (Throwable e) {
                failure = e;
            }
            isInterrupted = Thread.interrupted();
            if (tm.current() != null) failure = new AssertionError("the thread still has a transaction");
        }

        private Call runOnce() throws Exception {
            assertSame(thread, Thread.currentThread());
            if (tries.isEmpty()) began = System.nanoTime();
            tries.add(tm.current());
            try {
                work.execute();
                return this;
            } catch (Throwable e) {
                throw e instanceof Exception own ? own : new ExecutionException(e);
            } finally {
                if (tries.size() == 1) worked = System.nanoTime();
            }
        }

        void join() throws InterruptedException {
            thread.join();
            thread = null;
        }

        TxcTransaction batch() {
            return tries.isEmpty() ? null : tries.getFirst().holder();
        }
    }

    static final class Rejected extends Exception {
        private static final long serialVersionUID = 1;
    }

    @BeforeEach
    void enlargeThePools() throws SQLException {
        for (Db db : Db.values()) {
            db.open(pool -> {
                pool.setMaximumPoolSize(8);
                pool.setMinimumIdle(1);
            });
            db.run(db.session);
        }
        beginAttempt();
    }

    void beginAttempt() throws SQLException {
        for (Db db : Db.values()) db.run("DELETE FROM ledger");
        events.clear();
        batchName = "batch " + NAMES.incrementAndGet();
    }

    static void book(Db db, String name) throws SQLException {
        db.run(booking(name));
    }

    static String booking(String name) {
        return "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('" + name + "', 1, 1, 1)";
    }

    static void book(String name) throws SQLException {
        for (Db db : Db.values()) book(db, name);
    }

    /** Returns a call that books its name in both databases, and then does more. */
    Call booking(String name, Executable more) {
        return new Call(() -> {
            book(name);
            watch(name);
            more.execute();
        });
    }

    Call good(String name) {
        return booking(name, () -> {});
    }

    Call rejected(String name) {
        return booking(name, () -> {
            throw new Rejected();
        });
    }

    /** Adds the completion of the thread's transaction to the events. */
    void watch(String name) {
        Thread own = Thread.currentThread();
        tm.registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {}

            @Override
            public void afterCompletion(int status) {
                events.add(name + (own == Thread.currentThread() ? " " : " in another thread ") + status);
            }
        });
    }

    static List<String> booked(Db db) throws SQLException {
        List<String> names = new ArrayList<>();
        try (Connection connection = DriverManager.getConnection(db.admin);
                ResultSet rows = connection.createStatement().executeQuery("SELECT gtrid FROM ledger ORDER BY 1")) {
            while (rows.next()) names.add(rows.getString(1));
        }
        return names;
    }

    static void assertBooked(String... names) throws SQLException {
        for (Db db : Db.values()) assertEquals(List.of(names), booked(db), db.rm);
    }

    static void assertTries(String expected, Call... calls) {
        assertEquals(expected, String.join(" ", Stream.of(calls).map(call -> "" + call.tries.size()).toList()));
    }

    static void assertSucceeded(Call... calls) {
        for (Call call : calls) {
            if (call.failure != null) fail(call.failure);
        }
    }

    /** Makes one attempt. */
    void runQueued(Call... calls) throws Exception {
        beginAttempt();
        runBehindAnother(calls);
    }

    /** Lets the calls wait behind one that holds the lane, and runs them. */
    void runBehindAnother(Call... calls) throws Exception {
        BatchCounts before = tm.batches().counts();
        var gate = new CountDownLatch(1);
        Call first = calls[0], holder = new Call(gate::await, first.suffix, first.options, first.seconds).start();
        for (Call call : calls) call.start();
        gate.countDown();
        holder.join();
        for (Call call : calls) call.join();

        BatchCounts now = tm.batches().counts();
        counted = new BatchCounts(now.batches() - before.batches(), now.calls() - before.calls(), now.largest(),
                now.repeated() - before.repeated());
    }

    /** Repeats that until the calls have had the shape. */
    void runUntil(Callable<Boolean> hasShape, Call... calls) throws Exception {
        for (int attempt = 0; attempt < 100; attempt++) {
            runQueued(calls);
            if (hasShape.call()) return;
        }
        fail("the calls never had the shape", calls[calls.length - 1].failure);
    }

    static boolean share(Call... calls) {
        return calls[0].batch() != null && Stream.of(calls).allMatch(call -> call.batch() == calls[0].batch());
    }

    static boolean sharePromptly(Call... calls) {
        return share(calls) && calls[calls.length - 1].worked - calls[0].began < PROMPT_NANOS;
    }

    /** Runs the calls as one batch, in this order. */
    void runTogether(Call... calls) throws Exception {
        runUntil(() -> sharePromptly(calls), calls);
    }
}
