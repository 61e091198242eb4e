// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A savepoint in all databases of a transaction, also in those that it first uses later. Only the transaction's thread
 * may use it. See {@link TxcTransactionManager#setSavepoint}.
 */
public final class TransactionSavepoint {
    private static final AtomicLong NUMBERS = new AtomicLong();

    /** They differ in a called service, whose connections belong to its part. */
    private final TxcTransaction tx, owner;
    private final Map<HeldConnection, Savepoint> parts = new HashMap<>();
    private final long number = NUMBERS.incrementAndGet();

    TransactionSavepoint(TxcTransaction tx, TxcTransaction owner) {
        this.tx = tx;
        this.owner = owner;
    }

    void add(HeldConnection held) throws SQLException {
        try (Connection connection = held.newHandle(tx)) {
            parts.put(held, connection.setSavepoint());
        }
    }

    /**
     * Undoes the work since this savepoint, and the program's own calls of {@code setRollbackOnly()} since then.
     *
     * @throws SQLException if a database cannot do that; the transaction can then only be rolled back
     */
    public void rollback() throws SQLException {
        try {
            tx.forgetSavepointsAfter(this, false);
            for (var part : parts.entrySet()) {
                try (Connection connection = part.getKey().newHandle(tx)) {
                    connection.rollback(part.getValue());
                }
            }
        } catch (SQLException | RuntimeException e) {
            tx.setRollbackOnly(e);
            throw e;
        }
        owner.undoSetRollbackOnly();
    }

    /**
     * Keeps the work, and ends this savepoint and all later ones.
     *
     * @throws SQLException if a database refuses, as PostgreSQL does after a failed statement
     */
    public void release() throws SQLException {
        tx.forgetSavepointsAfter(this, true);
        for (var part : parts.entrySet()) {
            try (Connection connection = part.getKey().newHandle(tx)) {
                connection.releaseSavepoint(part.getValue());
            }
        }
    }

    @Override
    public String toString() {
        return "savepoint " + number;
    }
}
