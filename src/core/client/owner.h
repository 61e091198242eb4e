/*
 * owner.h - enlisted branches: branches on the application's own connections.
 *
 * The library is the owner of such a branch.  It draws the token, begins the
 * branch, prepares it, votes for it, and ends it.  The agent knows nothing of
 * the branch until the leader asks it to end one that the owner could not end.
 *
 * The session never touches a connection.  It derives the next operation from
 * the states of the branch and of its transaction (session_work).  The caller
 * runs this operation, and its result (OP_OWNED) changes the branch's state.
 *
 *   WAITING       The directory does not offer the resource manager yet, or
 *                 only with a lock that was not held.  Nothing has begun.
 *
 * The owner holds the branch, and the transaction cannot end:
 *
 *   OPEN          The caller begins the branch, and runs its statements.
 *   READ_ONLY     The branch has voted read-only, and is still open.
 *   PREPARED      The branch has voted yes.
 *
 * The branch has ended on the owner's connection:
 *
 *   COMMITTED     The owner has committed it.
 *   ROLLED_BACK   The owner or the database has rolled it back, or it never began.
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
 *
 * The owner ends a prepared branch as the leader's first decision says.  Before
 * a commit request was sent, the owner may roll the branch back by itself.
 */
#ifndef CORE_CLIENT_OWNER_H
#define CORE_CLIENT_OWNER_H

#include "core/client/session.h"

/* clang-format off */
#define OWNER_MAP(X)                                                                                         \
    X (NONE, "not enlisted") X (WAITING, "waiting") X (OPEN, "open") X (READ_ONLY, "read-only")              \
    X (PREPARED, "prepared") X (COMMITTED, "committed") X (ROLLED_BACK, "rolled back")                       \
    X (HEURISTIC, "heuristic") X (DISCONNECTED, "disconnected") X (IN_DOUBT, "in doubt")                     \
    X (MISSING, "missing")
/* clang-format on */

#define OWNER_ENUM(name, text) OWNER_##name,
typedef enum owner_state { OWNER_MAP (OWNER_ENUM) OWNER_STATES } owner_state_t;
#undef OWNER_ENUM

/* The owner's part of a branch.  Only owner.c changes it.  The vote is in the branch's branch_ref_t. */
typedef struct owner {
    uint8_t state;      /* owner_state_t */
    uint8_t heur;       /* heur_t: how the branch has ended without the owner's order, if that is known */
    uint64_t operation; /* WAITING: the caller's ENLIST */
    uint64_t since_ms;  /* WAITING: since when */

    /* These are from the directory that has opened the branch, because a later one may list no agent.  In
     * WAITING, `lock` is the one that the last try did not find in the database, or 0 before the first try.
     */
    uint64_t lock, database;
    bool markers;
} owner_t;

struct client_tx;
struct client_branch;

/* --- enlisting */

/* OP_ENLIST of a new branch, or of an open one whose lock was not held. */
void owner_enlist (session_t *self, struct client_tx *tx, struct client_branch *branch,
                   const session_event_t *event);

/* Asks for the directory if that is due for a waiting branch.  Returns the next due time. */
uint64_t owner_pump (session_t *self, struct client_branch *branch);

/* A directory has arrived: a waiting branch becomes open, fails, or continues to wait. */
void owner_directory (session_t *self, struct client_tx *tx, struct client_branch *branch);

/* Completes the ENLIST of a waiting branch with this error. */
void owner_fail (session_t *self, struct client_branch *branch, int code, const errinfo_t *error);

/* --- work */

/* Completes the caller's COMMIT or ROLLBACK with SESSION_WORK, if there is work on its connections. */
void owner_wake (session_t *self, struct client_tx *tx);

/* OP_OWNED: takes the result of the caller's work.  False: this work was not requested. */
bool owner_take_result (session_t *self, struct client_tx *tx, struct client_branch *branch,
                        const work_done_t *done);

/* Leaves the prepared branches to their agents, because the leader has no decision for them. */
void owner_leave_prepared (session_t *self, struct client_tx *tx);

/* Leaves all branches to their agents, because the application has released the transaction. */
void owner_leave_all (session_t *self, struct client_tx *tx);

/* Tells the leader of each branch that the owner no longer holds. */
void owner_report_all (session_t *self, const struct client_tx *tx);

/* --- questions */

/* True if a branch of the transaction is in this state. */
bool owner_has (const struct client_tx *tx, owner_state_t state);

/* True if the owner holds a branch of the transaction. */
bool owner_holds (const struct client_tx *tx);

/* True if a branch was left to its agent, or has ended heuristically: the leader must hear of it. */
bool owner_needs_leader (const struct client_tx *tx);

/* Sets vote and owned of an enlisted branch, for a request to the leader. */
void owner_describe (const struct client_branch *branch, branch_ref_t *ref);

/* Returns the outcome for the application.  It differs from `code` if the owner has seen a branch end
 * otherwise; then *error says why, unless it has a reason already. */
int owner_outcome (const struct client_tx *tx, int code, errinfo_t *error);

#endif
