// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.SQLException;

/**
 * A request to another service, with any client of HTTP (doc/guide/services.md). Any thread can use this object.
 *
 * <pre>{@code
 * try (OutgoingCall call = manager.context().beginCall("POST", url, body, name -> null)) {
 *     var response = http.send(request.header(JoinedCall.TICKET_HEADER, call.ticket()).build(), ofString());
 *     call.answered(response.statusCode(), response.headers().firstValue(JoinedCall.RECEIPT_HEADER).orElse(null));
 * }
 * }</pre>
 */
public final class OutgoingCall implements AutoCloseable {
    private final TxcTransaction tx;
    private final String ticket;
    private boolean hasEnded;

    OutgoingCall(TxcTransaction tx, String ticket) {
        this.tx = tx;
        this.ticket = ticket;
    }

    /** {@return the text for the header Txcoord-Ticket} The client must not follow a redirect with it. */
    public String ticket() {
        return ticket;
    }

    /**
     * Ends the call with its response, whose body the program has read.
     *
     * @param status of the response
     * @param receipt its header Txcoord-Receipt, or null
     * @throws SQLException if the call has failed although the status tells of success, or if the program has given the
     *     call up. Give the program this exception in place of the response.
     */
    public synchronized void answered(int status, String receipt) throws SQLException {
        // A time limiter gives a call up by an interrupt, which not every client of HTTP notices.
        if (Thread.currentThread().isInterrupted()) close();
        if (hasEnded) throw new SQLException("the call was cancelled before its response arrived", "HY008");
        hasEnded = true;
        tx.withLibrary(library -> library.takeResponse(ticket, status, receipt));
    }

    /** Ends the call. Without a response, it has failed. */
    @Override
    public synchronized void close() {
        if (hasEnded) return;
        hasEnded = true;
        try {
            tx.withLibrary(library -> library.takeResponse(ticket, 0, null));
        } catch (SQLException e) {
            // The transaction has ended, and its commit tells why.
        }
    }
}
