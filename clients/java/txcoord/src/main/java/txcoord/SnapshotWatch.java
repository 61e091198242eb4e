// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.regex.Pattern;

/**
 * Finds the call of a batch that would read from a snapshot which is too old for it.
 *
 * <p>At REPEATABLE READ, the first read of a transaction fixes its snapshot. A call may lock a row and then read, in
 * order to see all that was committed before it got the lock. The snapshot of an earlier call can lack that. A call
 * that reads before it locks has no such promise when it runs alone, either.
 *
 * <p>InnoDB also writes on the latest version of a row, which the branch then sees beside its snapshot. After such a
 * write, the snapshot is <em>torn</em>: a later call could read one half of another transaction.
 *
 * <p>The branch's lock guards this object.
 */
final class SnapshotWatch {
    private static final String START = "(?is)(?:\\s++|\\(|/\\*.*?\\*/)*+";
    private static final Pattern QUERY = Pattern.compile(START + "(?:SELECT|WITH)\\b"),
            CHANGE = Pattern.compile(START + "(?:INSERT|UPDATE|DELETE|REPLACE|SAVEPOINT)\\b"),
            SELECT = Pattern.compile("(?i)\\bSELECT\\b"),
            LOCKS_ROWS = Pattern.compile("(?i)\\b(?:FOR\\s+(?:UPDATE|SHARE)|LOCK\\s+IN\\s+SHARE\\s+MODE)\\b"),
            // The last two stand for functions such as GET_LOCK and pg_advisory_xact_lock.
            MAY_LOCK = Pattern.compile("(?i)\\b(?:INSERT|UPDATE|DELETE|MERGE|SHARE)\\b|_lock\\s*\\(|advisory"),
            FURTHER_STATEMENT = Pattern.compile(";\\s*+\\S");

    private final JdbcBranch branch;
    private boolean hasPresentCallRead, hasOldSnapshot, hasPresentCallTorn, isTorn;

    SnapshotWatch(JdbcBranch branch) {
        this.branch = branch;
    }

    /** False only for a plain query. */
    static boolean mayLock(String sql) {
        return !QUERY.matcher(sql).lookingAt() || MAY_LOCK.matcher(sql).find() || mayHaveSteps(sql);
    }

    /** A routine, or a text with several statements, can lock and then read. */
    private static boolean mayHaveSteps(String sql) {
        boolean isPlain = CHANGE.matcher(sql).lookingAt() || QUERY.matcher(sql).lookingAt();
        return !isPlain || sql.indexOf(';') >= 0 && FURTHER_STATEMENT.matcher(sql).find();
    }

    /** Comes before each statement. hasLocked: the call may have written or locked something, in any database. */
    boolean isTooOldFor(String sql, boolean hasLocked) throws SQLException {
        boolean isFirstRead = !hasPresentCallRead && mayUseSnapshot(sql);
        hasPresentCallRead |= isFirstRead;
        if ((hasPresentCallRead || hasOldSnapshot) && !isPostgres()) {
            hasPresentCallTorn |= !QUERY.matcher(sql).lookingAt() || mayHaveSteps(sql);
        }
        return isFirstRead && hasOldSnapshot && (hasLocked || isTorn || mayHaveSteps(sql)) && keepsSnapshot();
    }

    /** In PostgreSQL, the statements that have begun the branch fix the snapshot, too. */
    void endTurn() {
        hasOldSnapshot |= hasPresentCallRead || isPostgres();
        isTorn |= hasPresentCallTorn;
        hasPresentCallRead = hasPresentCallTorn = false;
    }

    /** InnoDB uses no snapshot for the rows that a statement changes or locks, but may use one for a subquery. */
    private boolean mayUseSnapshot(String sql) {
        if (isPostgres() || mayHaveSteps(sql)) return true;
        var selects = SELECT.matcher(sql);
        if (!selects.find()) return false;
        return selects.find() || !LOCKS_ROWS.matcher(sql).find();
    }

    /** At SERIALIZABLE, InnoDB reads with locks, and a global transaction fails in place of a wrong result. */
    private boolean keepsSnapshot() throws SQLException {
        if (branch.tx.isSerializable()) return false;
        int level = branch.level();
        return level == Connection.TRANSACTION_REPEATABLE_READ
                || level == Connection.TRANSACTION_SERIALIZABLE && isPostgres();
    }

    private boolean isPostgres() {
        return branch.facts().dialect() == Branch.POSTGRESQL;
    }
}
