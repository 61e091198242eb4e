// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.util.Locale;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import txcoord.TransactionOptions.Isolation;

/**
 * Decides whether the session of a transaction's connection may return to its pool.
 *
 * <p>A setting stays with its session, as on the plain pool. But if the program's reset may have been refused, the next
 * user of the pool must not get that setting, which can choose a tenant.
 */
final class SessionWatch {
    private static final Pattern SETS = Pattern.compile(
            "(?is)\\s*+(?:/\\*.*?\\*/\\s*+)?+(?:USE|SET(?!\\s+(?:LOCAL|TRANSACTION|CONSTRAINTS|STATEMENT)\\b))\\b");
    private static final Pattern LEVEL = Pattern.compile("(?i)\\b(?:ISOLATION\\s+LEVEL|(?:default_)?(?:tx|transaction)"
            + "_isolation\\s*(?::?=|TO))\\W+(READ[ -](?:UN)?COMMITTED|REPEATABLE[ -]READ|SERIALIZABLE)");
    private static final Pattern ACCESS = Pattern.compile("(?i)\\b(?:TRANSACTION\\s[\\w\\s,]{0,50}?READ\\s+(ONLY|WRITE)"
            + "|(?:default_)?(?:tx|transaction)_read_only\\s*(?::?=|TO)\\W*(\\w+))");

    private volatile boolean isChanged, isDiscarded, isRetired;

    /** True if this call of JDBC may change a setting beyond the transaction. The text is null if the call has none. */
    static boolean mayChange(String method, String sql) {
        if (sql == null) return method.equals("setSchema") || method.equals("setCatalog");
        return SETS.matcher(sql).lookingAt() || sql.contains("set_config") && !sql.contains("true)");
    }

    /** Returns the level that such a text gives to the session, or DEFAULT. */
    static Isolation levelOf(String sql) {
        Matcher level = LEVEL.matcher(sql);
        if (!level.find()) return Isolation.DEFAULT;
        return Isolation.valueOf(level.group(1).toUpperCase(Locale.ROOT).replaceAll("\\W", "_"));
    }

    /** Returns the access mode that such a text gives to the session. */
    static Optional<Boolean> readOnlyOf(String sql) {
        return ACCESS.matcher(sql).results().findFirst()
                .map(mode -> mode.group(mode.group(1) != null ? 1 : 2).matches("(?i)only|on|true|1"));
    }

    void noteChange() {
        isChanged = true;
    }

    /** The connection has stopped taking the program's statements, perhaps before a reset. */
    void noteRefusal() {
        if (isChanged) retire();
    }

    /** The program wants the session to end. */
    void noteDiscard() {
        isDiscarded = true;
        retire();
    }

    /** Lets the session end with its transaction. */
    void retire() {
        isRetired = true;
    }

    boolean isRetired() {
        return isRetired;
    }

    /** True if a further statement would meet settings that the program believes to be gone. */
    boolean hasDiscardedSettings() {
        return isDiscarded && isChanged;
    }
}
