// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.HashSet;
import java.util.Set;

/**
 * Tells which of a called service's own transactions have written on the branch that they share.
 *
 * <p>An update count answers that for free. A statement that returns rows has no count, but can write, too. So the
 * watch reads the server's counters before the first such statement, and again only if somebody needs the answer.
 */
final class WriteWatch {
    private static final long NO_MARK = -1;

    private final JdbcBranch branch;
    private final Set<Object> writers = new HashSet<>();
    /** The transaction of the latest statement, or null. */
    private Object present;
    /** The counter from before those of its statements that may have written. */
    private long mark = NO_MARK;
    private boolean isUsed;

    WriteWatch(JdbcBranch branch) {
        this.branch = branch;
    }

    /** True if the result of a call that runs a statement counts changed rows. */
    static boolean showsWrite(Object statement, Object result) throws SQLException {
        return switch (result) {
            case Number count -> count.longValue() > 0;
            case Boolean hasRows -> !hasRows && ((Statement) statement).getUpdateCount() > 0;
            case int[] counts -> Arrays.stream(counts).anyMatch(count -> count != 0);
            case long[] counts -> Arrays.stream(counts).anyMatch(count -> count != 0);
            case null, default -> false;
        };
    }

    /** The transaction is null for a statement in autocommit. */
    void beforeStatement(Object transaction, boolean givesCount) throws SQLException {
        if (transaction != present) settle();
        present = transaction;
        boolean isFree = !isUsed && branch.facts().dialect() == Branch.POSTGRESQL;
        if (present != null && (isFree || !givesCount) && mark == NO_MARK && !writers.contains(present)) {
            mark = branch.countWrites(isUsed);
        }
        isUsed = true;
    }

    /** The latest statement has counted changed rows. */
    void noteWrite() {
        if (present != null) writers.add(present);
        mark = NO_MARK;
    }

    boolean hasWritten(Object transaction) throws SQLException {
        if (transaction == present) settle();
        return writers.contains(transaction);
    }

    void forget(Object transaction) {
        writers.remove(transaction);
        if (transaction == present) mark = NO_MARK;
    }

    private void settle() throws SQLException {
        long before = mark;
        mark = NO_MARK;
        if (before != NO_MARK && branch.countWrites(true) > before) writers.add(present);
    }
}
