// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.util.Objects;

/**
 * What JTA cannot say about a transaction. See {@link TxcTransactionManager#begin(TransactionOptions)}.
 *
 * @param isolation the level within each database of {@link TxcTransactionManager#dataSource}
 * @param readOnly these databases refuse writes, and the commit costs no marker, no prepare and no fsync
 * @param recorded the coordinator logs the outcome also if at most one database has written
 */
public record TransactionOptions(Isolation isolation, boolean readOnly, boolean recorded) {
    /** The options of a plain {@code begin()}. */
    public static final TransactionOptions DEFAULT = new TransactionOptions(Isolation.DEFAULT, false, false);

    /** The levels, in the order of txc_isolation_t. With DEFAULT, each connection keeps the level of its pool. */
    public enum Isolation { DEFAULT, READ_COMMITTED, REPEATABLE_READ, SERIALIZABLE }

    public TransactionOptions {
        Objects.requireNonNull(isolation);
    }
}
