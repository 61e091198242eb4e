// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.SQLException;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;

/** What the caller of a service may know of its failure. The message of an exception can have values. */
final class CallFailure {
    private static final String REFUSED = "25000";

    private CallFailure() {}

    /** Returns the codes of a database, a refusal by this library, or else the class of the exception. */
    static NativeError describe(Throwable failure) {
        boolean isRetryable = TxcTransactionManager.isRetryable(failure);
        String text = "it has thrown " + failure.getClass().getName();

        Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        for (Throwable one = failure; one != null && seen.add(one); one = one.getCause()) {
            if (isRefusal(one)) {
                text = one.getMessage();
                if (!isRetryable) break;
            } else if (one instanceof SQLException e && hasCodes(e)) {
                var error = new NativeError(Libtxcoord.ERM, e.getErrorCode(), e.getSQLState(), null,
                        Libtxcoord.shorten(e.getMessage()));
                if (Libtxcoord.isRetryable(error) == isRetryable) return error;
            }
        }
        text = Libtxcoord.shorten(text);
        return isRetryable ? new NativeError(Libtxcoord.ERM, 0, "40001", null, text)
                : new NativeError(Libtxcoord.ECALL, 0, null, null, text);
    }

    private static boolean hasCodes(SQLException e) {
        return e.getErrorCode() != 0 || e.getSQLState() != null && !e.getSQLState().equals(REFUSED);
    }

    /** True for an exception that this library or its starter has made, and whose message quotes no other error. */
    private static boolean isRefusal(Throwable e) {
        StackTraceElement[] frames = e.getStackTrace();
        if (frames.length == 0 || !frames[0].getClassName().startsWith("txcoord.")) return false;
        if (e instanceof SQLException sql && hasCodes(sql)) return false;
        return e.getCause() == null || e instanceof Libtxcoord.LastingException;
    }
}
