// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.SystemException;
import java.sql.SQLException;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;

/**
 * Lets the transactions of several threads share one commit (doc/guide/batches.md). Get this object from
 * {@link TxcTransactionManager#batches}. All threads can share it.
 *
 * <p>The calls of a batch run one after the other in one global transaction, each in its own thread. A call returns or
 * throws only when its batch has ended, and its answer is true for its own work. <b>The work can run several times</b>,
 * of which at most one commits: again alone if its batch fails, and up to ten times after retryable errors. All tries
 * have one time-out. Calls of one batch do not wait for each other's locks, and share the settings of the sessions.
 */
public final class Batches {
    /**
     * Work that can throw the exceptions of a framework.
     *
     * @param <T> the type of the result
     * @param <E> the type of the checked exceptions
     */
    @FunctionalInterface
    public interface Work<T, E extends Throwable> {
        T call() throws E;
    }

    private final TxcTransactionManager manager;
    private final ThreadLocal<BatchedCall> calls = new ThreadLocal<>();
    /** Null until the first use, because a manager that connects in the background also loads the library there. */
    private volatile Batcher batcher;

    Batches(TxcTransactionManager manager) {
        this.manager = manager;
    }

    /**
     * Runs work with the default options, as {@link #run(String, TransactionOptions, Callable)} does.
     *
     * @param <T> the type of the result
     * @param name of the batch
     * @param work must be repeatable
     * @return the result of the try that has committed
     * @throws Exception the work's own, or one of begin or commit
     */
    public <T> T run(String name, Callable<T> work) throws Exception {
        return run(name, TransactionOptions.DEFAULT, work);
    }

    /**
     * Runs work in a global transaction that it may share with other threads. Any exception rolls this work back. If
     * the thread already has a transaction, the work joins it, and runs once.
     *
     * @param <T> the type of the result
     * @param name of the batch. Only calls with the same name, options and time-out share one, so give each tenant its
     *     own name
     * @param options as for {@link TxcTransactionManager#begin(TransactionOptions)}; a recorded call runs alone
     * @param work must be repeatable, and must not end the transaction
     * @return the result of the try that has committed
     * @throws SystemException if the time-out or an interrupt comes while the call waits to run; nothing is committed
     * @throws Exception the work's own, or one of {@link TxcTransactionManager#commit}
     */
    public <T> T run(String name, TransactionOptions options, Callable<T> work) throws Exception {
        if (manager.isInTransaction()) return join(options, work);
        return around(name, () -> {
            manager.begin(options);
            T result;
            try {
                result = work.call();
            } catch (Throwable e) {
                rollBack(e);
                throw e;
            }
            manager.commit();
            return result;
        });
    }

    private <T> T join(TransactionOptions options, Callable<T> work) throws Exception {
        TxcTransaction outer = manager.current();
        try {
            outer.requireLevel(options.isolation());
            return work.call();
        } catch (Throwable e) {
            outer.setRollbackOnly(null);
            throw e;
        }
    }

    private void rollBack(Throwable cause) throws SystemException {
        try {
            if (manager.isInTransaction()) manager.rollback();
        } catch (SystemException e) {
            e.addSuppressed(cause);
            throw e;
        }
    }

    /**
     * Does the same for work that begins and ends its transaction itself, such as a template of a framework. The first
     * global transaction of the work joins a batch. If the work must run again, its transaction looks rolled back, and
     * this method drops its result or exception. Inside of a transaction or a called service, the work just runs once.
     *
     * @param <T> the type of the result
     * @param <E> the type of the work's checked exceptions
     * @param name of the batch
     * @param work must be repeatable as a whole, and must end its transaction
     * @return the result of the last try
     * @throws E the exception of the last try
     */
    public <T, E extends Throwable> T around(String name, Work<T, E> work) throws E {
        Objects.requireNonNull(name);
        if (manager.isInTransaction() || manager.isServing() || openTurn() != null) return work.call();

        BatchedCall outer = calls.get(), call = new BatchedCall(manager, batcher(), name);
        calls.set(call);
        try {
            while (true) {
                try {
                    T result = work.call();
                    if (call.endOpenTurn()) throw new IllegalStateException("the work must end its transaction");
                    if (!call.awaitNextTry()) return result;
                } catch (Throwable e) {
                    if (call.endOpenTurn() || !call.awaitNextTry()) throw e;
                }
            }
        } finally {
            calls.set(outer);
        }
    }

    /** {@return true if the thread's transaction belongs to a call of this class, whose work can run again} */
    public boolean isRepeatable() {
        Turn turn = openTurn();
        return turn != null && turn == manager.current();
    }

    /**
     * Registers an action that runs only if the present try is to be repeated, for example to undo a change in memory.
     * The actions run at the end of the transaction, after its synchronizations, and the latest one first.
     *
     * @param undo an exception of it is only logged
     * @throws IllegalStateException unless {@link #isRepeatable} is true
     */
    public void beforeRepeat(Runnable undo) {
        if (!isRepeatable()) throw new IllegalStateException("this thread runs no batched call: test isRepeatable");
        calls.get().addUndo(Objects.requireNonNull(undo));
    }

    /**
     * {@return a map in which a try can leave facts for the later tries of its call} It compares keys by identity. Only
     * the call's thread may use it.
     *
     * @throws IllegalStateException unless {@link #isRepeatable} is true
     */
    public Map<Object, Object> keptAcrossTries() {
        if (!isRepeatable()) throw new IllegalStateException("this thread runs no batched call: test isRepeatable");
        return calls.get().kept;
    }

    /** {@return the counts since the start of the manager} */
    public BatchCounts counts() {
        return batcher == null ? new BatchCounts(0, 0, 0, 0) : batcher.counts();
    }

    private Batcher batcher() {
        if (batcher != null) return batcher;
        synchronized (calls) {
            if (batcher == null) batcher = new Batcher();
            return batcher;
        }
    }

    /** Returns the thread's call if that still waits for the begin of its try, and otherwise null. */
    BatchedCall callToBegin() {
        BatchedCall call = calls.get();
        return call != null && call.turn() == null ? call : null;
    }

    /** Returns the turn of the thread's call, which may be suspended. Null: there is none, or it has completed. */
    private Turn openTurn() {
        BatchedCall call = calls.get();
        return call == null || call.turn() == null || call.turn().isCompleted() ? null : call.turn();
    }

    /** Work that commits by itself could wait for the locks of the batch, and would be applied twice. */
    void claimForSeparateWork() throws SQLException {
        TxcTransaction owner = openTurn() != null ? openTurn() : manager.enteredTransaction();
        if (owner != null) owner.claim("does work that commits by itself");
    }
}
