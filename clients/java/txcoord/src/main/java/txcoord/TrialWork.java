// SPDX-License-Identifier: Apache-2.0
package txcoord;

/** The harmless write in the trial branch of {@link TxcTransactionManager#register}. */
@FunctionalInterface
public interface TrialWork {
    /**
     * Writes through the session of the registered resource, for example a message to a temporary queue.
     *
     * @throws Exception if the write fails
     */
    void run() throws Exception;
}
