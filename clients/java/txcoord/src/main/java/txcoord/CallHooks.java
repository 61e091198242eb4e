// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.Status;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.IntConsumer;

/** The hooks of one call that a service serves. A virtual thread waits for the call's outcome, and runs them. */
final class CallHooks {
    private static final System.Logger LOG = System.getLogger("txcoord");
    private static final long FIRST_PAUSE_MS = 10, LONGEST_PAUSE_MS = 1000;
    /** Each question takes a platform thread, for a second if no leader answers. */
    private static final Semaphore QUESTIONS = new Semaphore(16, true);

    private final List<IntConsumer> hooks = new CopyOnWriteArrayList<>();

    void add(IntConsumer hook) {
        hooks.add(hook);
    }

    /** The code and the receipt are the results of the detach. */
    void start(TxcTransactionManager manager, int code, String receipt) {
        if (hooks.isEmpty()) return;
        Thread.ofVirtual().name("txcoord hooks").start(() -> {
            int outcome = code == Libtxcoord.OK ? await(manager, receipt) : code;
            if (outcome == Libtxcoord.OK) run(manager, Status.STATUS_COMMITTED);
            if (outcome == Libtxcoord.ROLLED_BACK) run(manager, Status.STATUS_ROLLEDBACK);
        });
    }

    private static int await(TxcTransactionManager manager, String receipt) {
        int code = Libtxcoord.PENDING;
        for (long ms = FIRST_PAUSE_MS; code == Libtxcoord.PENDING; ms = Math.min(2 * ms, LONGEST_PAUSE_MS)) {
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(ms));
            QUESTIONS.acquireUninterruptibly();
            try {
                code = CompletableFuture.supplyAsync(() -> manager.callOutcome(receipt), Libtxcoord.WORKERS).join();
            } finally {
                QUESTIONS.release();
            }
        }
        return code;
    }

    private void run(TxcTransactionManager manager, int status) {
        for (IntConsumer hook : hooks) {
            try {
                manager.alone(() -> {
                    hook.accept(status);
                    return null;
                });
            } catch (Throwable e) {
                LOG.log(System.Logger.Level.ERROR, "a hook of a call has failed", e);
            }
        }
    }
}
