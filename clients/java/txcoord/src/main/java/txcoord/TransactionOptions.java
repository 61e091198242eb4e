// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.util.Objects;

/**
 * What JTA cannot say about a transaction. See {@link TxcTransactionManager#begin(TransactionOptions)}.
 *
 * @param isolation the level in the databases of {@link TxcTransactionManager#dataSource}. In a global transaction,
 *     SERIALIZABLE holds across them, and XA resources are refused
 * @param readOnly these databases refuse writes, and the commit costs no marker, no prepare and no fsync
 * @param recorded the coordinator logs the outcome also if at most one database has written
 * @param independentCalls called services may work in the same database, where no call sees the changes of another one
 * @param name says what the transaction is for, in logs and in the console: at most 32 characters of ASCII, or null
 * @param traceparent the caller's span, as W3C Trace Context writes it, or null; the daemons' logs show it
 */
public record TransactionOptions(Isolation isolation, boolean readOnly, boolean recorded, boolean independentCalls,
        String name, String traceparent) {
    /** The options of a plain {@code begin()}. */
    public static final TransactionOptions DEFAULT = new TransactionOptions(Isolation.DEFAULT, false, false);

    /** With DEFAULT, each connection keeps the level of its pool. */
    public enum Isolation {
        DEFAULT(0, Connection.TRANSACTION_NONE),
        /** A global transaction takes READ_COMMITTED instead, as SQL allows. */
        READ_UNCOMMITTED(1, Connection.TRANSACTION_READ_UNCOMMITTED),
        READ_COMMITTED(1, Connection.TRANSACTION_READ_COMMITTED),
        REPEATABLE_READ(2, Connection.TRANSACTION_REPEATABLE_READ),
        SERIALIZABLE(3, Connection.TRANSACTION_SERIALIZABLE);

        /** The values of txc_isolation_t and of JDBC. */
        final int inLibrary, inJdbc;

        Isolation(int inLibrary, int inJdbc) {
            this.inLibrary = inLibrary;
            this.inJdbc = inJdbc;
        }
    }

    public TransactionOptions {
        Objects.requireNonNull(isolation);
    }

    /** Makes options without a name and a trace. */
    public TransactionOptions(Isolation isolation, boolean readOnly, boolean recorded, boolean independentCalls) {
        this(isolation, readOnly, recorded, independentCalls, null, null);
    }

    /** Makes options without independent calls. */
    public TransactionOptions(Isolation isolation, boolean readOnly, boolean recorded) {
        this(isolation, readOnly, recorded, false);
    }
}
