// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.time.Instant;
import txcoord.Timings;

/** The span of a global transaction, or of a call's part in it. This interface names no class of a tracer. */
interface TransactionSpan {
    /** Stands in for the span in an application without tracing. */
    TransactionSpan NONE = new TransactionSpan() {};

    /** Returns the span's ids as W3C Trace Context writes them, or null. */
    default String traceparent() {
        return null;
    }

    /** Adds the span of a COMMIT, a PREPARE or a ROLLBACK that has just ended. timings and failure can be null. */
    default void addEnding(String operation, Instant start, Timings timings, Throwable failure) {}

    /** Ends the span, which is then no longer the thread's current one. failure can be null. */
    default void end(String gtrid, String outcome, Throwable failure) {}
}
