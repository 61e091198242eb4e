// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.SQLNonTransientException;

/** A request of another service, in whose transaction this one works. See {@link TxcTransactionManager#join}. */
public final class JoinedCall {
    /** The headers of HTTP that carry the two texts. */
    public static final String TICKET_HEADER = "Txcoord-Ticket", RECEIPT_HEADER = "Txcoord-Receipt";

    final String ticket;
    volatile String receipt;

    JoinedCall(String ticket) {
        this.ticket = ticket;
    }

    /** {@return the text for the caller after the commit or the rollback, also after a failed one; null before} */
    public String receipt() {
        return receipt;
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
