/* SPDX-License-Identifier: Apache-2.0 */
/*
 * branch.h - what the files of the open branches share.  open.h describes the states.
 *
 * Each file calls only those above it:
 *
 *   table.c       finds the branches, and forgets those that have ended
 *   states.c      moves a branch from state to state
 *   replies.c     answers statements
 *   reserved.c    keeps a connection for the branches of one client
 *   ending.c      ends a branch
 *   checks.c      decides whether a statement may run
 *   exec.c        queues the statements of applications for the database
 *   results.c     takes the results of the database's work
 *   application.c handles an application's requests to end its branch
 *   leader.c      handles the leader's requests to prepare or to end a branch
 *   aborts.c      rolls back the branches that cannot go on
 *   timers.c      reviews the branches whose time or session is over
 *   queries.c     tells the other parts of the agent about the branches
 */
#ifndef CORE_AGENT_OPEN_BRANCH_H
#define CORE_AGENT_OPEN_BRANCH_H

#include "base/hash.h"
#include "base/heap.h"
#include "core/agent/open/open.h"
#include "core/agent/open/statements.h"

#define BRANCH_MAGIC 0x7c0b4a9cu

typedef enum state {
    WAITING,
    ACTIVE,
    EXECUTING,
    PREPARING,
    READ_ONLY,
    COMMITTING,
    ENDING,
    COMMITTED, /* the first of the states in which a branch has ended */
    ROLLED_BACK,
    HANDED_OVER,
    STATES
} state_t;

typedef struct branch {
    uint32_t magic;
    uint8_t state;    /* state_t */
    uint8_t vote;     /* vote_t: READ_ONLY, or YES for a last resource that has committed; otherwise NONE */
    bool pinned;      /* a connection is reserved for the branch; false before that, and after its loss */
    bool is_reader;   /* the database has begun it as read-only */
    bool is_question; /* see Exec in txcoord.proto */
    bool is_reserved; /* it has got the connection of its reservation */
    bool keeps_settings; /* see BranchRollback in txcoord.proto */
    uint8_t snapshot;    /* snapshot_step_t: the last step that was admitted; NONE: an ordinary branch */
    branch_id_t id;
    uint64_t number; /* work_t.branch */
    uint64_t key;    /* with which its first statement came (key_grant_t.key) */
    hash_node_t node;
    list_t link;         /* in the list of the open branches, or of the ended ones */
    list_t session_link; /* in its session's list, once the branch has ended */
    permit_t *permit;    /* NULL once the branch has ended */
    uint32_t waited_ms;  /* for its permit */
    heap_node_t timer;
    epoch_t epoch; /* under which the branch began */
    uint64_t began_ms, deadline_ms;
    uint64_t since_ms; /* when the branch entered the present state, or when the running statement began */
    /* WAITING: when the branch is refused.  Later: when the leader is next asked whether the transaction is
     * over. */
    uint64_t review_ms;
    uint64_t reply_ms; /* the answers of a deadlock's victim are withheld until then; 0: they are not */
    uint64_t route;    /* to the application */
    uint32_t count;    /* statements that have succeeded */
    uint64_t sender;   /* of the first statement (msg_t.sender) */
    statements_t statements;
    char *label;
    errinfo_t *error;                       /* why the branch must not commit; NULL: it may */
    msg_t *leader_request, *client_request; /* the requests that wait for the database */
} branch_t;

/* True if a crash of the database could undo the branch's commit in one phase.  A commit alone relies on
 * presumed abort, which three-phase commit lacks. */
static inline bool branch_needs_prepare (const context_t *context, const branch_t *branch)
{
    const rm_facts_t *facts = &context->rms[branch->id.rm];
    bool commits_alone = facts->commits_alone && branch->id.gtrid.mode == MODE_2PC;
    return facts->needs_prepare && !commits_alone && !branch->is_reader;
}

/* A session of an application, as far as its branches at this agent are concerned. */
typedef struct session {
    hash_node_t node;
    uint64_t floor; /* branches below this n have been forgotten, so they must not begin again */
    /* The latest low-water mark, and who has sent it.  The low-water mark shuts out only this sender's late
     * statements, because a process that has joined a transaction can send a wrong one. */
    uint64_t low, low_route;
    list_t ended; /* branches */
} session_t;

struct open {
    context_t *context;
    hash_t branches;    /* by gtrid */
    hash_t sessions;    /* by the number of the session */
    list_t open, ended; /* oldest first */
    uint32_t n_ended;
    list_t reservations;  /* see reserved.c */
    uint64_t idle_due_ms; /* not later than the first of their idle limits */
    heap_t timers;
};

/* --- table.c */

void branch_forget_idle_sessions (open_t *self);

/* Returns the transaction's first branch if `after` is NULL, and otherwise its next one. */
branch_t *branch_next_of (const open_t *self, const gtrid_t *gtrid, const branch_t *after);

/* A transaction has at most one branch at each resource manager here, so token 0 can stand for that one. */
branch_t *branch_find (const open_t *self, const branch_id_t *id);

session_t *branch_session (open_t *self, uint64_t number);

bool branch_has_ended (const branch_t *branch);

/* The floor follows the branches that are really forgotten, and not the low-water mark that a client claims.
 * So a wrong low-water mark cannot shut out the later transactions of its session. */
void branch_forget (open_t *self, branch_t *branch);

/* Takes the session's low-water mark from a statement, and forgets the ended branches below it. */
void branch_take_low_water (open_t *self, const msg_t *exec);

/* --- states.c */

/* True if no request to prepare or to commit has been sent to the database, and nothing has failed. */
bool branch_is_intact (const branch_t *branch);

/* True if the branch waits for a permit or for its application, or runs a statement, which may be its last
 * one. */
bool branch_is_taking_work (const branch_t *branch);

void branch_set_timer (open_t *self, branch_t *branch);

void branch_move (open_t *self, branch_t *branch, state_t to);

/* Notes why the branch must not commit.  The first reason counts, except that a lasting write replaces it. */
void branch_set_reason (open_t *self, branch_t *branch, const errinfo_t *error);

/* Keeps a request until the database has answered.  A later request of the same sender replaces it. */
void branch_defer (msg_t **deferred, const msg_t *request);

void branch_resume_requests (open_t *self, branch_t *branch);

work_t *branch_work (open_t *self, const branch_t *branch, work_op_t op);

/* Returns what is left of the transaction's time, and at least 1, because 0 would mean no limit. */
uint32_t branch_left_ms (const open_t *self, const branch_t *branch);

/* --- replies.c */

void branch_reply (open_t *self, const branch_t *branch, branch_statement_t *statement);

void branch_fail_queued_statements (open_t *self, branch_t *branch);

/* --- reserved.c */

/* TXC_OK unless this first statement names a reservation in which it cannot have a turn. */
int reserved_check (const open_t *self, const branch_id_t *id, const msg_t *exec, errinfo_t *error);

/* Notes the turn of a new branch, and completes its request for a permit.  Returns the branch of the turn
 * before, which has the token 0 if there is none. */
branch_id_t reserved_begin_turn (open_t *self, const branch_t *branch, const msg_t *exec, permit_t *request);

/* TXC_OK if the session is as the client of this granted permit believes.  Otherwise the reservation ends. */
int reserved_admit (open_t *self, const permit_t *permit, errinfo_t *error);

/* Fills in the work of a first statement. */
void reserved_describe (const open_t *self, const permit_t *permit, work_t *work);

/* Notes that the database has the connection of this permit's reservation. */
void reserved_confirm (open_t *self, const permit_t *permit);

/* Takes the permit of a branch that has ended, which may be an ordinary one, a waiting one, or NULL. */
void reserved_return (open_t *self, permit_t **permit_p, turn_end_t end);

/* Closes the connections that have been idle for too long. */
void reserved_tick (open_t *self);

/* Ends the reservations at this resource manager. */
void reserved_abandon (open_t *self, uint8_t rm);

void reserved_destroy_all (open_t *self);

/* --- ending.c */

void branch_end (open_t *self, branch_t *branch, state_t to);

/* Passes the branch on to resolve.c.  lock is the number of the agent's lock in the database under which the
 * branch was prepared, or 0 if the database's answer was lost. */
void branch_hand_over (open_t *self, branch_t *branch, uint64_t lock);

/* Rolls back a branch at which no work is running. */
void branch_roll_back (open_t *self, branch_t *branch);

void branch_count_wait (open_t *self, branch_t *branch);

/* Ends a waiting branch with its error.  The ended branch remembers the answer, or a late copy of its
 * statement would run. */
void branch_leave_queue (open_t *self, branch_t *branch);

/* Rolls the branch back as soon as possible.  If it turns out to be prepared by then, it is handed over with
 * its error, and votes no. */
void branch_give_up (open_t *self, branch_t *branch, const errinfo_t *error);

void branch_give_up_because (open_t *self, branch_t *branch, int code, const char *why);

/* A commit names how many statements the application has seen succeed.  If the branch has run another number,
 * a statement was lost or repeated. */
bool branch_count_differs (const branch_t *branch, uint32_t expected, errinfo_t *error);

/* True if an active branch must be rolled back instead of being prepared or committed. */
bool branch_refuses_commit (const branch_t *branch, uint32_t expected, errinfo_t *error);

/* --- checks.c */

/* TXC_OK if this is the first statement of a new branch, and not a late or repeated one. */
int branch_check_is_first (open_t *self, const msg_t *exec, errinfo_t *error);

/* TXC_OK unless the request only reminds the agent of a statement, which has not arrived. */
int branch_check_has_body (const msg_t *exec, errinfo_t *error);

/* TXC_OK if the resource manager can take part in the transaction's commit protocol. */
int branch_check_mode (const open_t *self, const branch_id_t *id, const msg_t *exec, errinfo_t *error);

/* TXC_OK if the agent can begin a branch at this resource manager now. */
int branch_check_is_ready (const open_t *self, const branch_id_t *id, errinfo_t *error);

/* TXC_OK if the statement keeps the order of a snapshot's steps.  branch is NULL for a first statement. */
int branch_check_step (const open_t *self, const branch_id_t *id, const branch_t *branch, const msg_t *exec,
                       errinfo_t *error);

/* --- exec.c */

/* Lets a branch wait for a permit for at most half of its time-out.  Under lasting overload, each branch
 * would otherwise begin just before its time-out, and none would commit. */
void branch_limit_wait (open_t *self, branch_t *branch);

void branch_run_next_statement (open_t *self, branch_t *branch);

#endif
