// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.time.Duration;
import java.time.Instant;
import java.util.List;

/**
 * Where the time of a global transaction has gone. See {@link TxcTransactionManager#timings}. The three phases count in
 * whole milliseconds, and are zero if no commit was requested.
 *
 * @param enlistments one for each database, in the order of their first use
 * @param prepare from the request to commit until the last branch had voted
 * @param decision until the decision was logged and known, with all waits for a coordinator
 * @param commit until the branches had committed, or rolled back
 * @param end when the last phase ended
 * @param slowestRm the last resource manager in the longer of prepare and commit, or ""
 */
public record Timings(List<Enlistment> enlistments, Duration prepare, Duration decision, Duration commit, Instant end,
        String slowestRm) {
    /**
     * The time in which a transaction has waited for a connection of its pool, and begun the branch on it.
     *
     * @param rm the name of the resource manager
     * @param start when the program asked for the connection
     * @param end when it got the connection, or an exception
     */
    public record Enlistment(String rm, Instant start, Instant end) {}
}
