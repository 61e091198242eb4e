// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.SystemException;

/**
 * A commit got no answer, and the transaction may be committed. Do not run it again before you know the outcome.
 * The agents finish the transaction without this program, and {@link TxcTransactionManager#getOutcome} says how.
 * txcoord knows nothing of a local transaction: look for its rows instead.
 */
public final class OutcomeUnknownException extends SystemException {
    private static final long serialVersionUID = 1;

    /** The identifier of the transaction. */
    private final String gtrid;

    OutcomeUnknownException(String gtrid, Throwable cause) {
        super(gtrid + " may be committed, so do not run it again before you know its outcome: " + cause.getMessage());
        this.gtrid = gtrid;
        initCause(cause);
    }

    /** {@return the identifier of the transaction, as txctl and the console show it} */
    public String getGtrid() {
        return gtrid;
    }
}
