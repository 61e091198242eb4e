// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.SystemException;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import txcoord.Batcher.Event;
import txcoord.Batcher.Order;

/**
 * The tries of one call of {@link Batches}. The first try joins a batch, and all further ones run alone. They have one
 * deadline. The {@link Turn} of a try plans the next one before its synchronizations run.
 */
final class BatchedCall {
    /** As in txc_run(3). */
    private static final int MOST_TRIES = 10;
    private static final int NO_REPETITION = -1;

    /** See {@link Batches#keptAcrossTries}. */
    final Map<Object, Object> kept = new IdentityHashMap<>(0);

    private final TxcTransactionManager manager;
    private final Batcher batcher;
    private final String name;
    /** The actions of {@link Batches#beforeRepeat}, for the present try. */
    private final List<Runnable> undos = new ArrayList<>(0);
    private int tries;
    private long deadline;
    /** Null until the present try has begun its transaction. */
    private Turn turn;
    /** The pause before the next try. A time-out can end a turn in another thread. */
    private volatile int pauseMs = NO_REPETITION;
    /** Why the call gets no further try, or null. */
    private volatile Throwable cancellation;

    BatchedCall(TxcTransactionManager manager, Batcher batcher, String name) {
        this.manager = manager;
        this.batcher = batcher;
        this.name = name;
    }

    Turn turn() {
        return turn;
    }

    /** Waits for the call's turn, and returns its transaction. */
    Turn begin(int timeoutMs, TransactionOptions options) throws SystemException {
        Batcher.Seat seat = batcher.new Seat();
        Order order = Order.ALONE;
        if (++tries == 1) {
            deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(timeoutMs);
            if (!options.recorded()) order = seat.awaitTurn(kind(timeoutMs, options), deadline);
        }
        if ((order == Order.NONE || tries > 1) && mustGiveUp()) throw givenUp();

        try {
            int leftMs = Math.max(1, leftMs());
            if (seat.shared == null) seat.shared = manager.newShared(leftMs, options);
            turn = new Turn(this, seat, order == Order.RUN_GUARDED, leftMs, options);
            return turn;
        } finally {
            if (turn == null) giveTurnBack(seat);
        }
    }

    /** The other calls of the batch must go on although this one has no transaction. */
    private static void giveTurnBack(Batcher.Seat seat) {
        seat.report(Event.SPOILED);
        try {
            if (seat.shared != null) seat.shared.conclude(false);
        } finally {
            seat.report(Event.ROLLED_BACK);
        }
    }

    /** The result is a string of C, which would end at a null character. */
    private String kind(int timeoutMs, TransactionOptions options) {
        String text = timeoutMs + " " + options.isolation() + " " + options.readOnly() + " "
                + options.independentCalls() + " " + options.name() + "\n" + name;
        return text.replace("\\", "\\\\").replace("\0", "\\0");
    }

    private int leftMs() {
        return (int) Math.max(0, Math.ceilDiv(deadline - System.nanoTime(), 1_000_000));
    }

    /** Once the answer is true, it stays so. */
    private boolean mustGiveUp() {
        if (cancellation != null) return true;
        if (leftMs() == 0) {
            cancel(new TimeoutException("the time-out has passed"));
        } else if (Thread.currentThread().isInterrupted()) {
            cancel(new InterruptedException("the thread was interrupted"));
        }
        return cancellation != null;
    }

    private SystemException givenUp() {
        var failure = new SystemException("nothing of this batched call is committed, and it cannot run now: "
                + cancellation.getMessage());
        failure.initCause(cancellation);
        return failure;
    }

    // --- the next try

    void cancel(Throwable cause) {
        cancellation = cause;
    }

    /** The try does not count, so its result and its exception must not reach the caller, even if no time is left. */
    void planRunAlone() {
        pauseMs = 0;
    }

    void planRetry() {
        if (tries < MOST_TRIES && !mustGiveUp()) pauseMs = Libtxcoord.retryPauseMs(tries, leftMs());
    }

    void addUndo(Runnable undo) {
        undos.add(undo);
    }

    void undoIfRepeated() {
        if (pauseMs >= 0 && !mustGiveUp()) undos.reversed().forEach(turn::catchAndLog);
        undos.clear();
    }

    /** Rolls back a transaction that the work has left open, because other calls wait for it. True if there was one. */
    boolean endOpenTurn() {
        if (turn == null || turn.isCompleted()) return false;
        var cause = new IllegalStateException("the work has left its transaction open");
        cancel(cause);
        turn.setRollbackOnly(cause);
        try {
            turn.rollback();
        } catch (SystemException e) {
            throw new IllegalStateException(e.getMessage(), e);
        }
        return true;
    }

    /** Returns true if the work must run again, after the pause for that. */
    boolean awaitNextTry() {
        int pause = pauseMs;
        if (pause < 0) return false;
        pauseMs = NO_REPETITION;
        turn = null;
        try {
            if (pause > 0) Thread.sleep(pause);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt(); // The next begin reports it.
        }
        return true;
    }
}
