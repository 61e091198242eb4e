// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;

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
    /** The headers with which a caller names a request, or marks it as optional. */
    public static final String CALL_HEADER = "Txcoord-Call", OPTIONAL_HEADER = "Txcoord-Optional";

    final String ticket;
    final CallHooks hooks = new CallHooks();
    volatile String receipt;
    /** The transaction that has the branches. It is the thread's transaction only while it ends. */
    TxcTransaction part;
    /** The service's own transactions that have not ended, the outermost first. All but the last are suspended. */
    private final List<TxcTransaction> open = new CopyOnWriteArrayList<>();
    /** Why the first of them was rolled back. The time-out can end one in another thread. */
    private final AtomicReference<Throwable> failure = new AtomicReference<>();

    JoinedCall(String ticket) {
        this.ticket = ticket;
    }

    /**
     * The result of a call.
     *
     * @param status for the response. If it differs from the service's own, send the failure's message as the body.
     * @param receipt for the header Txcoord-Receipt, also after a failure
     * @param failure null if the work is prepared, and so commits if the caller does; otherwise an exception as of
     *     {@link TxcTransactionManager#commit}
     * @param gtrid of the caller's transaction
     * @param timings where the time of the call's work has gone
     */
    public record Result(int status, String receipt, Exception failure, String gtrid, Timings timings) {}

    /**
     * Prepares the work or rolls it back, by the rules of txc_tx_respond(3). The thread no longer serves the call.
     *
     * @param method of the request
     * @param status with which the service wants to answer
     * @param thrown the exception that has ended the service's code, or null
     * @return how to answer
     */
    public Result respond(String method, int status, Throwable thrown) {
        // The first error of a database says most about the reason.
        Throwable cause = thrown == null || failure.get() instanceof SQLException ? failure.get() : thrown;
        if (!open.isEmpty()) part.setRollbackOnly(new IllegalStateException("the service has left a transaction open"));
        part.closeHandles();
        part.manager.endServing(part);

        Exception error = null;
        try {
            if (!part.isOver()) {
                Throwable first = part.rollbackCause() != null ? part.rollbackCause() : cause;
                part.withLibrary(library -> library.respond(method, status, first));
            }
        } catch (SQLException e) {
            part.setRollbackOnly(e);
        }
        try {
            part.commit();
        } catch (RollbackException | HeuristicMixedException | SystemException e) {
            error = e;
        }
        hooks.start(part.manager, part.code(), receipt);
        int answer = Libtxcoord.responseStatus(status, part.code());
        return new Result(answer, receipt, error, part.toString(), part.timings());
    }

    // --- the service's own transactions

    void begun(TxcTransaction own) throws SQLException {
        part.checkSavepoint("service", "SAVEPOINT", own);
        open.add(own);
    }

    /** Returns why the transaction cannot commit, or null. */
    SQLException ended(TxcTransaction own, boolean isCommit, Throwable cause) {
        open.remove(own);
        boolean isReadOnly = own.options.readOnly();
        if (!isCommit && !isReadOnly) {
            noteFailure(cause != null ? cause : new IllegalStateException("it has rolled back a transaction"));
        }
        try {
            if (!isReadOnly) return null;
            if (!isCommit) part.checkSavepoint("service", "ROLLBACK TO", own);
            if (part.hasWritten(own)) throw refuse("a read-only transaction has changed a row");
            return null;
        } catch (SQLException e) {
            part.setRollbackOnly(e);
            return e;
        }
    }

    void noteFailure(Throwable cause) {
        failure.compareAndSet(null, cause);
    }

    /** Returns the outermost of the service's open transactions, or null. Only that one may write. */
    TxcTransaction outermost() {
        return open.stream().findFirst().orElse(null);
    }

    /** Without a ticket, an inner transaction would have its own connection, and not see the outer one's changes. */
    void checkInner(WriteWatch watch) throws SQLException {
        TxcTransaction outer = outermost();
        if (outer == null || outer == part.manager.current() || !watch.hasWritten(outer)) return;
        throw refuse("a called service has one connection, so an inner REQUIRES_NEW or NOT_SUPPORTED cannot write, "
                + "nor read after the outer transaction has written: use alone() for work that must commit by itself");
    }

    SQLException refuse(String reason) {
        SQLException e = Libtxcoord.refusal(reason, null);
        part.setRollbackOnly(e);
        return e;
    }

    /** The service cannot join, for example because the ticket is not valid, or its transaction is no longer open. */
    public static final class TicketException extends SQLNonTransientException {
        private static final long serialVersionUID = 2;

        /** The status for the response. */
        public final int status;

        TicketException(String message, int status) {
            super(message, "25000");
            this.status = status;
        }
    }
}
