// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds the statements of PostgreSQL that end a transaction, before they are sent.
 *
 * <p>The driver's status shows such an end only afterwards, when the rest of the text may have committed. It does not
 * show ROLLBACK AND CHAIN at all. Inside a transaction, no function or procedure can end it, so the text tells all.
 */
final class PostgresText {
    /** Matches the outline of a statement: its words in capitals, and the first character of each other token. */
    private static final Pattern ENDING = Pattern.compile(
            "(COMMIT|END|ROLLBACK|ABORT) (?:WORK |TRANSACTION )?(?:AND (?:NO )?CHAIN )?"
            + "|(PREPARE TRANSACTION) (?:U & )?['$] .*");

    private PostgresText() {}

    /** Returns the name of the first statement in the text that ends a transaction, or null. */
    static String findEnd(String sql) {
        boolean isInBody = false; // of a function with BEGIN ATOMIC, whose END ends no transaction
        for (int at = 0; at < sql.length(); at++) {
            if (!mayEnd(sql, at)) return null;
            StringBuilder words = new StringBuilder();
            at = readStatement(sql, at, words);
            String outline = words.toString();
            Matcher ending = ENDING.matcher(outline);
            if (isInBody) {
                isInBody = !outline.equals("END ");
            } else if (ending.matches()) {
                return ending.group(ending.group(1) != null ? 1 : 2);
            } else if (outline.startsWith("CREATE ")) {
                isInBody = outline.contains(" BEGIN ATOMIC ") && !outline.endsWith(" ATOMIC END ");
            }
        }
        return null;
    }

    /** Most texts have one statement, whose first letter settles the question. */
    private static boolean mayEnd(String sql, int at) {
        return "SIUDWsiudw".indexOf(sql.charAt(at)) < 0 || sql.indexOf(';', at) >= 0;
    }

    /** Writes the outline of a statement, and returns the place of its semicolon, or the end of the text. */
    private static int readStatement(String sql, int at, StringBuilder outline) {
        for (int end; at < sql.length() && sql.charAt(at) != ';'; at = end) {
            char first = sql.charAt(at);
            if (first <= ' ') {
                end = at + 1;
            } else if (sql.startsWith("--", at)) {
                end = at;
                while (end < sql.length() && sql.charAt(end) != '\n' && sql.charAt(end) != '\r') end++;
            } else if (sql.startsWith("/*", at)) {
                end = endOfComment(sql, at);
            } else if ((first == 'E' || first == 'e') && sql.startsWith("'", at + 1)) {
                end = endOfEscapeString(sql, at + 2);
                outline.append("' ");
            } else if (isLetter(first)) {
                end = endOfWord(sql, at, true);
                outline.append(sql.substring(at, end).toUpperCase(Locale.ROOT)).append(' ');
            } else {
                end = endOfOther(sql, at);
                outline.append(first).append(' ');
            }
        }
        return at;
    }

    private static boolean isLetter(char c) {
        return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c > 127;
    }

    private static int endOfWord(String sql, int at, boolean takesDollar) {
        for (; at < sql.length(); at++) {
            char c = sql.charAt(at);
            if (!isLetter(c) && (c < '0' || c > '9') && (c != '$' || !takesDollar)) break;
        }
        return at;
    }

    private static int endOfComment(String sql, int at) {
        int depth = 0;
        do {
            int change = sql.startsWith("/*", at) ? 1 : sql.startsWith("*/", at) ? -1 : 0;
            depth += change;
            at += change == 0 ? 1 : 2;
        } while (depth > 0 && at < sql.length());
        return at;
    }

    private static int endOfEscapeString(String sql, int at) {
        while (at < sql.length()) {
            if (sql.charAt(at) == '\\' || sql.startsWith("''", at)) {
                at += 2;
            } else if (sql.charAt(at++) == '\'') {
                break;
            }
        }
        return at;
    }

    /** A doubled quote counts as the end of one token, and the start of the next. */
    private static int endOfOther(String sql, int at) {
        char first = sql.charAt(at);
        int opened = first == '$' ? endOfWord(sql, at + 1, false) + 1 : at + 1;
        boolean isQuote = first == '$' ? sql.startsWith("$", opened - 1) : first == '\'' || first == '"';
        if (!isQuote) return at + 1;
        int closing = sql.indexOf(sql.substring(at, opened), opened);
        return closing < 0 ? sql.length() : closing + opened - at;
    }
}
