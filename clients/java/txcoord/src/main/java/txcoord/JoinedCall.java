// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.util.ArrayList;
import java.util.List;

/**
 * A request of another service, in whose transaction this one works. See {@link TxcTransactionManager#join}.
 *
 * <p>The request keeps one branch in each database. All statements of its thread run there, in the service's own
 * transactions and outside of them. The commit of such a transaction only flushes, and its rollback fails the whole
 * call. So the call leaves the same rows as it would without a ticket, or none.
 *
 * <p>Only the request's thread may use this object.
 */
public final class JoinedCall {
    /** The headers of HTTP that carry the two texts. */
    public static final String TICKET_HEADER = "Txcoord-Ticket", RECEIPT_HEADER = "Txcoord-Receipt";
    /** If a request has this header with the value "true", and fails, the transaction commits without it. */
    public static final String OPTIONAL_HEADER = "Txcoord-Optional";

    final String ticket;
    volatile String receipt;
    /** The transaction that has the branches. It is the thread's transaction only while it ends. */
    TxcTransaction part;
    /** The service's own transactions that have not ended, the outermost first. All but the last are suspended. */
    private final List<Own> open = new ArrayList<>();
    /** Why one of them was rolled back, or null. */
    private Throwable failure;
    private boolean isPrepared;

    private static final class Own {
        final TxcTransaction tx;
        final List<HeldConnection> changed = new ArrayList<>(2);

        Own(TxcTransaction tx) {
            this.tx = tx;
        }
    }

    JoinedCall(String ticket) {
        this.ticket = ticket;
    }

    /** {@return the text for the caller after the end, also after a failure; null before} */
    public String receipt() {
        return receipt;
    }

    /** {@return the gtrid of the caller's transaction} */
    public String gtrid() {
        return part.toString();
    }

    /** {@return true if the work is prepared, and so commits if the caller does} */
    public boolean isPrepared() {
        return isPrepared;
    }

    /** {@return where the time of the call's work has gone; null before the end} */
    public Timings timings() {
        return part.timings();
    }

    /** {@return true if one of the service's own transactions was rolled back} */
    public boolean hasFailed() {
        synchronized (open) {
            return failure != null;
        }
    }

    /**
     * Prepares the work, which then commits if the caller does. The thread no longer serves the call.
     *
     * @throws RollbackException if the call has failed, for example because one of its transactions was rolled back
     * @throws HeuristicMixedException if the service's own SQL may have committed a part
     * @throws SystemException if it is not known whether the work is prepared
     */
    public void prepare() throws RollbackException, HeuristicMixedException, SystemException {
        if (failure != null) part.setRollbackOnly(failure);
        leave();
        part.commit();
        isPrepared = true;
    }

    /**
     * Ends a call that has found nothing. It succeeds unless the service has written, even if one of its transactions
     * was rolled back. The exceptions are those of {@link #prepare}.
     */
    public void prepareUnlessWritten() throws RollbackException, HeuristicMixedException, SystemException {
        part.forbidWrites("it has written, and then answered with the status 404");
        failure = null;
        prepare();
    }

    /**
     * Rolls the work back. The thread no longer serves the call. Does nothing after the end.
     *
     * @param cause the caller hears of it, unless another failure came first
     * @throws SystemException if the service's own SQL may have committed a part
     */
    public void fail(Throwable cause) throws SystemException {
        if (part.isCompleted()) return;
        part.setRollbackOnly(failure instanceof SQLException ? failure : cause);
        leave();
        part.rollback();
    }

    private void leave() {
        if (!open.isEmpty()) part.setRollbackOnly(new IllegalStateException("the service has left a transaction open"));
        part.manager.endServing(part);
    }

    // --- the service's own transactions

    void begun(TxcTransaction own) {
        synchronized (open) {
            open.add(new Own(own));
        }
    }

    /** The time-out can end a transaction in another thread. */
    void ended(TxcTransaction own, boolean isCommit, Throwable cause) {
        synchronized (open) {
            open.removeIf(one -> one.tx == own);
            if (isCommit || own.options.readOnly()) return;
            noteFailure(cause != null ? cause : new IllegalStateException("it has rolled back a transaction"));
        }
    }

    /** The first error of a database says most about the reason. */
    void noteFailure(Throwable cause) {
        synchronized (open) {
            if (failure == null) failure = cause;
        }
    }

    /** Returns the transactions that the thread has suspended, when its present one is this one, or null. */
    private List<Own> suspended(TxcTransaction present) {
        synchronized (open) {
            return open.stream().filter(one -> one.tx != present).toList();
        }
    }

    /** Without a ticket, an inner transaction would have its own connection, and not see the outer one's changes. */
    void beforeStatement(HeldConnection held, TxcTransaction present) throws SQLException {
        if (present != null && present.isOver()) throw present.over();
        for (Own outer : suspended(present)) {
            if (outer.changed.contains(held)) throw refuseInner();
        }
    }

    /** The statement has run in the branch, so a refusal undoes it together with the call. */
    void afterChange(HeldConnection held, TxcTransaction present) throws SQLException {
        if (!suspended(present).isEmpty()) throw refuseInner();
        if (present == null) return;
        if (present.options.readOnly()) throw refuse("a read-only transaction has changed a row");
        synchronized (open) {
            for (Own own : open) {
                if (!own.changed.contains(held)) own.changed.add(held);
            }
        }
    }

    private SQLException refuseInner() {
        return refuse("a called service has one connection, so an inner REQUIRES_NEW or NOT_SUPPORTED cannot write, "
                + "nor read after the outer transaction has written: use alone() for work that must commit by itself");
    }

    SQLException refuse(String reason) {
        SQLException e = new SQLNonTransientException(reason, "25000");
        part.setRollbackOnly(e);
        return e;
    }

    /** The ticket is missing or not valid, or its transaction is no longer open. */
    public static final class TicketException extends SQLNonTransientException {
        private static final long serialVersionUID = 1;

        /** The ticket is valid, but its transaction is no longer open. */
        public final boolean isTooLate;

        TicketException(String message, boolean isTooLate) {
            super(message, "25000");
            this.isTooLate = isTooLate;
        }
    }
}
