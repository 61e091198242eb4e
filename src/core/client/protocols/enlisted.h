/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlisted.h - enlisted branches: branches on the application's own connections.
 *
 * The library runs such a branch.  It draws the token, begins the
 * branch, prepares it, votes for it, and ends it.  The agent knows nothing of
 * the branch until the leader asks it to end one that the library could not end.
 *
 * The states of the branch and of its transaction decide which script is due (enlisted_work).
 * scripts.c runs it, and its result changes the branch's state.
 *
 *   WAITING       The directory does not offer the resource manager yet, or
 *                 only with a lock that was not held.  Nothing has begun.
 *
 * The library holds the branch, and the transaction cannot end:
 *
 *   OPEN          A script begins the branch, and the caller runs its statements.
 *   READ_ONLY     The branch has voted read-only, and is still open.
 *   PREPARED      The branch has voted yes.
 *
 * The branch has ended on the library's connection:
 *
 *   COMMITTED     The library has committed it.
 *   ROLLED_BACK   The library or the database has rolled it back, or it never began.
 *   HEURISTIC     The application's own SQL or the resource manager has ended it,
 *                 and may have committed it.
 *
 * The branch is left to the agent:
 *
 *   DISCONNECTED  Its connection was lost while it was open.  It can never
 *                 commit, but its database session may still hold locks.
 *   IN_DOUBT      An answer was lost: it may be prepared, or may have ended.
 *   MISSING       It was prepared, and somebody else has ended it.  Only its
 *                 marker tells how, so the outcome must come from the leader.
 *   DETACHED      A callee has prepared it, and has listed it in a receipt.
 *
 * If probably only one branch has written, the others vote first.  If all of them vote
 * read-only, that branch commits in one phase, and the readers end after it.
 *
 * The library ends a prepared branch as the leader's first decision says.  Before
 * a commit request was sent, the library may roll the branch back by itself.
 */
#ifndef CORE_CLIENT_PROTOCOLS_ENLISTED_H
#define CORE_CLIENT_PROTOCOLS_ENLISTED_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* True if the library holds a branch of the transaction. */
bool enlisted_holds (const client_tx_t *tx);

/* True if the caller may have prepared an offered branch. */
bool enlisted_may_vote_early (const client_tx_t *tx);

/* True if this branch is left to its agent. */
bool enlisted_is_left (const client_branch_t *branch);

/* True if a branch was left to its agent, or has ended heuristically: the leader must hear of it. */
bool enlisted_needs_leader (const client_tx_t *tx);

/* True if this process or a callee has prepared a branch that may have written. */
bool enlisted_has_prepared_writer (const client_tx_t *tx);

/* True if a serializable branch has lost its connection during its prepare.  Its agent would vote yes for it,
 * although nobody has validated it.  So the library must not ask for a commit. */
bool enlisted_may_lack_validation (const client_tx_t *tx);

/* Sets `vote` and `with_library` of an enlisted branch, for a request to the leader. */
void enlisted_describe (const client_branch_t *branch, branch_ref_t *ref);

/* Returns the outcome for the application.  It differs from `code` if the library has seen a branch end
 * otherwise; then *error says why, unless it has a reason already. */
int enlisted_outcome (const client_tx_t *tx, int code, errinfo_t *error);

/* Returns the branch because of which enlisted_outcome has answered TXC_MIXED or TXC_HAZARD. */
const client_branch_t *enlisted_mixed_branch (const client_tx_t *tx);

/* Makes a new branch an enlisted one with this connection's script.  The branch is OPEN as soon as it can
 * begin. */
void enlisted_begin (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, struct script *script);

/* Lets a branch wait until the directory has a lock that the branch has not tried yet. */
void enlisted_await_lock (client_parts_t *self, client_tx_t *tx, client_branch_t *branch);

/* Drops an offered branch that has never begun.  This can move the other branches in memory. */
void enlisted_drop_unused (client_parts_t *self, client_tx_t *tx, client_branch_t *branch);

/* Takes the leader's JOIN_REPLY for a callee's waiting branch, which may begin now. */
void enlisted_granted (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, const msg_t *reply);

/* Makes a new branch stand for one that a receipt lists. */
void enlisted_adopt (client_branch_t *branch, const receipt_branch_t *listed, bool has_only_read);

/* A callee gives up its prepared branches. */
void enlisted_detach (client_tx_t *tx);

/* Asks for the directory if that is due for a waiting branch.  Returns the next due time.
 * The leader sends a changed directory unasked, but that message can be lost. */
uint64_t enlisted_send_due (client_parts_t *self, const client_tx_t *tx, client_branch_t *branch);

/* A new directory has arrived for a waiting branch, which may begin now.  Returns TXC_OK, or the reason why
 * it never can, with *error. */
int enlisted_directory (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, errinfo_t *error);

/* Completes the call that waits for the branch's beginning. */
void enlisted_answer (client_parts_t *self, client_branch_t *branch, int code, const errinfo_t *error);

/* Completes that call with this error, and gives the connection back. */
void enlisted_fail (client_parts_t *self, client_branch_t *branch, const errinfo_t *error);

/* Lets the only probable writer vote after the others, if it could commit in one phase. */
void enlisted_defer_vote (client_tx_t *tx);

/* Tells the leader of each branch that the library no longer holds. */
void enlisted_report_all (client_parts_t *self, const client_tx_t *tx);

/* Leaves the prepared branches to their agents, because the leader has no decision for them. */
void enlisted_leave_prepared (client_parts_t *self, client_tx_t *tx);

/* Leaves all branches to their agents, because the application has released the transaction, or stalls. */
void enlisted_leave_all (client_parts_t *self, client_tx_t *tx);

/* Returns the script that is due on the branch's connection, or WORK_NONE. */
work_op_t enlisted_work (const client_tx_t *tx, const client_branch_t *branch);

/* Takes the result of a script, unless that has begun the branch successfully. */
void enlisted_take_result (client_parts_t *self, client_tx_t *tx, client_branch_t *branch,
                           const work_done_t *done);

/* True if the commit must wait, because a branch's agent has handed its database over, and the next one has
 * no lock there yet.  The commit tests that lock, and would roll back without it. */
bool enlisted_awaits_agent (const client_parts_t *self, const client_tx_t *tx);

#endif
