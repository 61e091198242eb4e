// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.util.List;
import javax.transaction.xa.Xid;

/**
 * The part of a transaction in one resource manager. It runs the steps of the library, and passes the codes of its
 * driver on. Only the library decides what they mean (txc_steps.h).
 */
interface Branch {
    /** The values of txc_dialect_t. */
    int POSTGRESQL = 1, MARIADB = 2, JTA = 4;

    /** As in txc_connection_t. */
    record Facts(int dialect, boolean readOnly, boolean pipelines, long session) {}

    /** As txc_xa_call_t, whose value 0 stands for statements. */
    enum Call { SQL, START, END, PREPARE, COMMIT, ROLLBACK, FORGET }

    /** As in txc_step_t. The XID is null for statements. */
    record Step(Call call, List<String> sqls, boolean needsAutoCommit, boolean isPipeline, Xid xid, int flags) {}

    /** As in txc_sql_reply_t. Strings and the elements of {@code values} can be null. */
    record Reply(int number, String sqlstate, String text, boolean warned, List<String> values) {
        Reply(int number, String sqlstate, String text) {
            this(number, sqlstate, text, false, List.of());
        }
    }

    default Facts facts() {
        return new Facts(JTA, false, false, 0);
    }

    /** Runs a step. An exception counts as a lost connection. Statements can come on any thread. */
    Reply run(Step step) throws Exception;

    /**
     * Frees the connection when the library no longer needs the branch, also after a failed enlist. The call comes
     * once, on any thread. Unless it is reusable, the connection is lost, or may still have the branch.
     */
    default void release(boolean reusable) {}
}
