// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

/**
 * The savepoints of a handle on which the program runs JDBC's own transaction, without autocommit.
 *
 * <p>On a plain pool, each handle would have its own connection. In a branch they share one, where a rollback to a
 * savepoint would also undo the later writes and savepoints of the others. Such a savepoint is <em>overtaken</em>.
 */
final class OwnSavepoints {
    private static final Pattern SETS = Pattern.compile("(?i)(?:^|;|\\*/|\\n)\\s*+SAVEPOINT\\b"),
            ROLLS_BACK = Pattern.compile("(?i)\\bROLLBACK\\b[^;']{0,40}?\\bTO\\b"),
            RELEASES = Pattern.compile("(?i)(?:^|;|\\*/|\\n)\\s*+RELEASE\\b");

    private static final List<String> PLAIN_VERBS = List.of("SELECT", "INSERT", "UPDATE", "DELETE", "WITH");

    enum Use { NONE, SET, ROLLBACK, RELEASE }

    /** JDBC's objects, or the texts of statements. */
    private final Set<Object> intact = new HashSet<>(0);
    private boolean hasOvertaken;

    /** Tells what a call does with savepoints. The text is null unless the call runs SQL. */
    static Use useOf(String method, String sql) {
        return switch (method) {
            case "setSavepoint" -> Use.SET;
            case "rollback" -> Use.ROLLBACK;
            case "releaseSavepoint" -> Use.RELEASE;
            case String _ when sql == null || isPlain(sql) -> Use.NONE;
            case String _ when ROLLS_BACK.matcher(sql).find() -> Use.ROLLBACK;
            case String _ when SETS.matcher(sql).find() -> Use.SET;
            default -> RELEASES.matcher(sql).find() ? Use.RELEASE : Use.NONE;
        };
    }

    /** Most texts are one statement whose first word shows that it has no savepoint. The patterns are slow. */
    private static boolean isPlain(String sql) {
        for (String verb : PLAIN_VERBS) {
            if (sql.regionMatches(true, 0, verb, 0, verb.length())) return sql.indexOf(';') < 0;
        }
        return false;
    }

    void add(Object savepoint) {
        intact.add(savepoint);
    }

    /** True if the work of others must be watched. */
    boolean canBeOvertaken() {
        return !intact.isEmpty();
    }

    void overtake() {
        hasOvertaken |= canBeOvertaken();
        intact.clear();
    }

    /** The argument is JDBC's object, or else the text of the rollback, which may name any savepoint. */
    boolean mayBeOvertaken(Object savepoint) {
        return hasOvertaken && !intact.contains(savepoint);
    }

    /** The transaction has ended. */
    void clear() {
        intact.clear();
        hasOvertaken = false;
    }
}
