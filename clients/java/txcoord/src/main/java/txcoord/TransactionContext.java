// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.SQLException;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/**
 * Tells for which transaction some work is done. Take it with {@link TxcTransactionManager#context} at the moment when
 * you hand the work to another thread. Any thread can use this object.
 *
 * <p>A thread that has entered the context of a global transaction calls services for that transaction. It can read,
 * but does not see the transaction's changes. Its writes are refused, because they would commit by themselves.
 */
public final class TransactionContext {
    private final TxcTransactionManager manager;
    /** The transaction, or null. */
    private final TxcTransaction tx;
    /** The work is known to belong to no global transaction. */
    private final boolean isAlone;
    /** The context that the thread had entered when this one was taken, or null. */
    private final TransactionContext entered;

    TransactionContext(TxcTransactionManager manager, TxcTransaction tx, boolean isAlone, TransactionContext entered) {
        this.manager = manager;
        this.tx = tx;
        this.isAlone = isAlone;
        this.entered = entered;
    }

    /** Returns the same context, as taken by a thread that has entered it. */
    TransactionContext again() {
        return new TransactionContext(manager, tx, isAlone, this);
    }

    /** Tasks that start each other would otherwise make an endless chain of contexts. */
    private TransactionContext bare() {
        return new TransactionContext(manager, tx, isAlone, null);
    }

    /**
     * Gives the calling thread this context. A transaction of the thread's own takes precedence.
     *
     * @return an object whose {@link #restore} undoes that
     */
    public TransactionContext enter() {
        return new TransactionContext(manager, tx, isAlone, manager.enter(bare()));
    }

    /** Undoes each {@link #enter} since the calling thread has taken this context. */
    public void restore() {
        manager.enter(entered);
    }

    /**
     * {@return work that runs in this context}
     *
     * @param <T> the type of the result
     * @param work for any thread
     */
    public <T> Supplier<T> wrap(Supplier<T> work) {
        return () -> {
            TransactionContext former = manager.enter(bare());
            try {
                return work.get();
            } finally {
                manager.enter(former);
            }
        };
    }

    /** {@return a task that runs in this context} An executor can use this method to decorate its tasks. */
    public Runnable decorate(Runnable task) {
        return wrap(() -> {
            task.run();
            return null;
        })::get;
    }

    /**
     * Begins a call of a service, by the rules of txc_tx_begin_request(3).
     *
     * @param method of the request
     * @param url of the request
     * @param body its bytes, or null if they are not known
     * @param header gives the value of one of its headers, or null. Do not send Txcoord-Call and Txcoord-Optional on.
     * @return the call, which the caller must close; null if the request needs no ticket, as in
     *     {@link TxcTransactionManager#alone}
     * @throws SQLException if the transaction is unknown or local, has ended, or can only be rolled back
     */
    public OutgoingCall beginCall(String method, String url, byte[] body, UnaryOperator<String> header)
            throws SQLException {
        if (tx == null && !isAlone) throw unknown("a call of a service", null);
        if (tx == null || tx.isLocal() && (method.equals("GET") || method.equals("HEAD"))) return null;
        return tx.beginCall(library -> library.beginRequest(method, url, body, header));
    }

    /** Returns the global transaction, or null. */
    TxcTransaction global() {
        return isAlone ? null : tx;
    }

    /** True if work in this context must not commit anything. */
    boolean forbidsWrites() {
        return !isAlone && (tx != null || manager.expectsCalls());
    }

    /** Returns the error for such a write. The transaction then lacks that write, and so must not commit. */
    SQLException refuseWrite(SQLException cause) {
        if (tx == null) return unknown("a write", cause);
        SQLException e = Libtxcoord.refusal("this thread works for " + tx + ", which "
                + (tx.isOver() ? "has ended" : "belongs to another thread") + ", so a write here would commit by "
                + "itself: write in the transaction's own thread, or inside of alone() if that is meant", cause);
        tx.setRollbackOnly(e);
        return e;
    }

    private static SQLException unknown(String work, SQLException cause) {
        return Libtxcoord.refusal("this thread has no transaction context, so " + work + " could commit by itself: do "
                + "it in the transaction's own thread, or inside of alone() if that is meant. For calls, another "
                + "thread can get the context by inThisTransaction() or by the manager's context()", cause);
    }
}
