/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answers.h - the answers of replicas and agents to the commands of operators.
 *
 * status.h has the answers in which a daemon describes itself, and the rules for changing a table.  The
 * requests are listed in txcoord/coord_admin.c and txagent/agentd_admin.c.
 */
#ifndef STATUS_ANSWERS_H
#define STATUS_ANSWERS_H

#include "core/agent/view.h"
#include "status/status.h"

/* What the application of a transaction is told. */
typedef enum answer_outcome {
    ANSWER_PENDING,
    ANSWER_COMMITTED,
    ANSWER_ROLLED_BACK,
    ANSWER_MIXED,
    ANSWER_HAZARD,
    ANSWER_UNKNOWN,
    ANSWER_FORGOTTEN
} answer_outcome_t;

/* The state of one request for a named lock. */
typedef enum answer_lock_state {
    ACQUISITION_HOLDS,
    ACQUISITION_WAITS,
    ACQUISITION_RELEASED /* The lock passes on when the transactions that it has guarded have ended. */
} answer_lock_state_t;

/* The names of the values in JSON. */
extern const char *const answer_outcome_names[];
extern const char *const answer_lock_state_names[];
extern const char *const gtx_decision_names[];
extern const char *const branch_phase_names[];

/* --- any command --------------------------------------------------------------------------------- */

/* Every answer has this field.  It is false in a refusal, and true in all other answers. */
#define ANSWER_SUCCESS(X) X (FLAG, ok, )
FIELDS_DECLARE (answer_success, ANSWER_SUCCESS);

/* The answer to a command that has changed something. */
#define ANSWER_CHANGE(X)                                                                                     \
    X (FLAG, ok, )                                                                                           \
    X (TEXT, text, ) /* describes the change */
FIELDS_DECLARE (answer_change, ANSWER_CHANGE);

#define ANSWER_REFUSAL(X)                                                                                    \
    X (FLAG, ok, )                                                                                           \
    X (TEXT, error, )                                                                                        \
    X (CODE, code, ) /* TXC_ENOTREADY means: ask again later */
FIELDS_DECLARE (answer_refusal, ANSWER_REFUSAL);

/* The refusal of a replica that does not lead.  Its code is TXC_ENOTLEADER. */
#define ANSWER_REDIRECTION(X)                                                                                \
    X (BASE, refusal, answer_refusal)                                                                        \
    X (PART_OR_NULL, leader, status_leader)
FIELDS_DECLARE (answer_redirection, ANSWER_REDIRECTION);

/* --- transactions, as the leader sees them ------------------------------------------------------- */

/* gtx_branch_view_t explains the fields. */
#define ANSWER_TX_BRANCH(X)                                                                                  \
    X (TEXT, rm, )                                                                                           \
    X (HEX, token, )                                                                                         \
    X (TEXT, state, )                                                                                        \
    X (TEXT, waits, )                                                                                        \
    X (FLAG, reachable, )                                                                                    \
    X (TEXT, heur, )                                                                                         \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, )                                                                                     \
    X (COUNT, silent_ms, )                                                                                   \
    X (TEXT, error, )                                                                                        \
    X (COUNT, error_ms, )
FIELDS_DECLARE (answer_tx_branch, ANSWER_TX_BRANCH);

/* gtx_view_t explains the fields. */
#define ANSWER_TRANSACTION(X)                                                                                \
    X (TEXT, gtrid, )                                                                                        \
    X (TEXT, mode, )                                                                                         \
    X (COUNT, majority, )                                                                                    \
    X (TEXT, state, )                                                                                        \
    X (CHOICE, decision, gtx_decision)                                                                       \
    X (CHOICE, outcome, answer_outcome)                                                                      \
    X (COUNT, age_ms, )                                                                                      \
    X (TEXT, label, )                                                                                        \
    X (TEXT, client, ) /* the application's process */                                                       \
    X (LIST, branches, answer_tx_branch)
FIELDS_DECLARE (answer_transaction, ANSWER_TRANSACTION);

/* The answer to "show".  The list has one element. */
#define ANSWER_SHOW(X)                                                                                       \
    X (FLAG, ok, )                                                                                           \
    X (LIST, transactions, answer_transaction)
FIELDS_DECLARE (answer_show, ANSWER_SHOW);

/* The answer to "list". */
#define ANSWER_RUNNING(X)                                                                                    \
    X (FLAG, ok, )                                                                                           \
    X (LIST, transactions, answer_transaction)                                                               \
    X (FLAG, truncated, )
FIELDS_DECLARE (answer_running, ANSWER_RUNNING);

/* The answer to "in-doubt".  The last two fields are as in the status. */
#define ANSWER_IN_DOUBT(X)                                                                                   \
    X (BASE, waiting, answer_running) /* only the transactions with a branch that waits */                   \
    X (TEXT, awaited_rms, )                                                                                  \
    X (LIST, rms, status_rm)
FIELDS_DECLARE (answer_in_doubt, ANSWER_IN_DOUBT);

/* The answer to "outcome". */
#define ANSWER_DECISION(X)                                                                                   \
    X (FLAG, ok, )                                                                                           \
    X (PART_OR_NULL, transaction, answer_transaction)                                                        \
    X (FLAG, is_running, ) /* the leader still works on the transaction */                                   \
    X (CODE, unrecorded, ) /* the result of replica_unrecorded */
FIELDS_DECLARE (answer_decision, ANSWER_DECISION);

/* The answer to "clients". */
#define ANSWER_CLIENTS(X)                                                                                    \
    X (FLAG, ok, )                                                                                           \
    X (PAIRS, clients, ) /* the name of each session (in hexadecimal) and each gtrid in the request */
FIELDS_DECLARE (answer_clients, ANSWER_CLIENTS);

/* --- the group, and named locks ------------------------------------------------------------------ */

/* The answer to "member-list". */
#define ANSWER_MEMBERS(X)                                                                                    \
    X (FLAG, ok, )                                                                                           \
    X (COUNT, replica, ) /* the one that answers */                                                          \
    X (PART_OR_NULL, leader, status_leader)                                                                  \
    X (LIST, members, status_member)                                                                         \
    X (LIST, joining, status_member) /* replicas that ask to become members */
FIELDS_DECLARE (answer_members, ANSWER_MEMBERS);

#define ANSWER_ACQUISITION(X)                                                                                \
    X (TEXT, lock, )                                                                                         \
    X (CHOICE, state, answer_lock_state)                                                                     \
    X (TEXT, mode, ) /* "shared" or "exclusive" */                                                           \
    X (COUNT_OR_NULL, sequencer, )                                                                           \
    X (TEXT, session, )                                                                                      \
    X (TEXT, client, )                                                                                       \
    X (COUNT, transactions, )                   /* that the lock guards, and that have not ended */          \
    X (PART_IF_ANY, oldest, answer_transaction) /* of these transactions, if the lock is released */
FIELDS_DECLARE (answer_acquisition, ANSWER_ACQUISITION);

/* A change of an entry that waits until a session's cached copy has expired. */
#define ANSWER_CACHE_WAIT(X)                                                                                 \
    X (TEXT, entry, )                                                                                        \
    X (TEXT_OR_NULL, gtrid, )                                                                                \
    X (TEXT, session, )                                                                                      \
    X (TEXT, client, )                                                                                       \
    X (COUNT, left_ms, )
FIELDS_DECLARE (answer_cache_wait, ANSWER_CACHE_WAIT);

/* The answer to "lock-list".  The acquisitions of one lock are adjacent, in the order of its queue. */
#define ANSWER_LOCKS(X)                                                                                      \
    X (FLAG, ok, )                                                                                           \
    X (LIST, acquisitions, answer_acquisition)                                                               \
    X (LIST, changes, answer_cache_wait)                                                                     \
    X (FLAG, truncated, )
FIELDS_DECLARE (answer_locks, ANSWER_LOCKS);

/* --- branches, as an agent sees them ------------------------------------------------------------- */

/* branch_view_t explains the fields. */
#define ANSWER_BRANCH(X)                                                                                     \
    X (TEXT, gtrid, )                                                                                        \
    X (COUNT, session, ) /* the server's number for the session that has the branch, or 0 */                 \
    X (TEXT, label, )                                                                                        \
    X (TEXT, rm, )                                                                                           \
    X (HEX, token, )                                                                                         \
    X (TEXT, state, )                                                                                        \
    X (CHOICE, phase, branch_phase)                                                                          \
    X (TEXT, waits, )                                                                                        \
    X (TEXT, error, ) /* why the end of the branch has failed until now */                                   \
    X (COUNT, error_ms, )                                                                                    \
    X (COUNT, age_ms, )                                                                                      \
    X (COUNT, waits_ms, )                                                                                    \
    X (COUNT, statements, )                                                                                  \
    X (TEXT, vote, )                                                                                         \
    X (FLAG, quarantined, )                                                                                  \
    X (FLAG, enlisted, )
FIELDS_DECLARE (answer_branch, ANSWER_BRANCH);

/* A prepared branch that the agent has found, and is not responsible for. */
#define ANSWER_STRAY(X)                                                                                      \
    X (TEXT, gtrid, )                                                                                        \
    X (TEXT, rm, ) /* the name under which the branch was prepared */                                        \
    X (HEX, token, )                                                                                         \
    X (TEXT, database, ) /* the resource manager in which the agent has found it */                          \
    X (COUNT, age_ms, )
FIELDS_DECLARE (answer_stray, ANSWER_STRAY);

/* A resource manager that may have prepared branches which the agent does not know. */
#define ANSWER_UNSERVED(X)                                                                                   \
    X (TEXT, rm, )                                                                                           \
    X (TEXT, error, )                                                                                        \
    X (FLAG, looking, ) /* the agent is searching the database: ask again */                                 \
    X (FLAG, standby, )
FIELDS_DECLARE (answer_unserved, ANSWER_UNSERVED);

/* The answer to "branches". */
#define ANSWER_BRANCHES(X)                                                                                   \
    X (FLAG, ok, )                                                                                           \
    X (LIST, branches, answer_branch)                                                                        \
    X (FLAG, complete, )                                                                                     \
    X (LIST, unserved, answer_unserved)                                                                      \
    X (LIST, foreign, answer_stray)     /* the branches of other clusters */                                 \
    X (LIST, other_names, answer_stray) /* those of this cluster's other resource managers */
FIELDS_DECLARE (answer_branches, ANSWER_BRANCHES);

/* The answer to "committed". */
#define ANSWER_COMMITTED(X)                                                                                  \
    X (FLAG, ok, )                                                                                           \
    X (HEXES, tokens, )  /* of the transaction's branches that have a marker in the database */              \
    X (FLAG, complete, ) /* the agent has read all markers */
FIELDS_DECLARE (answer_committed, ANSWER_COMMITTED);

/* The answer to "repaired". */
#define ANSWER_REPAIRED(X)                                                                                   \
    X (BASE, losses, status_losses)                                                                          \
    X (COUNT, deleted, )
FIELDS_DECLARE (answer_repaired, ANSWER_REPAIRED);

/* --- an agent's databases ------------------------------------------------------------------------ */

/* One database session waits for a lock of another one. */
#define ANSWER_LOCK_WAIT(X)                                                                                  \
    X (TEXT, rm, )                                                                                           \
    X (TEXT, plugin, )                                                                                       \
    X (COUNT, waits_ms, )                                                                                    \
    X (TEXT, waiter, )    /* a gtrid, or "" for a session outside of txcoord */                              \
    X (TEXT, waiter_is, ) /* the plugin's description of the session */                                      \
    X (TEXT, blocker, )                                                                                      \
    X (TEXT, blocker_is, )                                                                                   \
    X (TEXT_IF_ANY, guess, ) /* why the blocker is not known for certain */
FIELDS_DECLARE (answer_lock_wait, ANSWER_LOCK_WAIT);

#define ANSWER_QUEUED(X)                                                                                     \
    X (TEXT, gtrid, )                                                                                        \
    X (TEXT, label, )                                                                                        \
    X (COUNT, waits_ms, )
FIELDS_DECLARE (answer_queued, ANSWER_QUEUED);

/* The branches that wait for a connection to one resource manager. */
#define ANSWER_QUEUE(X)                                                                                      \
    X (TEXT, rm, )                                                                                           \
    X (COUNT, permits, , "places")                                                                           \
    X (COUNT, waiting, )                                                                                     \
    X (LIST, oldest, answer_queued)
FIELDS_DECLARE (answer_queue, ANSWER_QUEUE);

#define ANSWER_RM_ERROR(X)                                                                                   \
    X (TEXT, rm, )                                                                                           \
    X (TEXT, error, )
FIELDS_DECLARE (answer_rm_error, ANSWER_RM_ERROR);

/* The answer to "waits". */
#define ANSWER_WAITS(X)                                                                                      \
    X (FLAG, ok, )                                                                                           \
    X (FLAG, looking, ) /* the agent is asking a database: ask again */                                      \
    X (LIST, waits, answer_lock_wait)                                                                        \
    X (LIST, unable, answer_rm_error) /* the databases that cannot list their waits */                       \
    X (LIST, queues, answer_queue)
FIELDS_DECLARE (answer_waits, ANSWER_WAITS);

#define ANSWER_EXAMINED(X)                                                                                   \
    X (TEXT, rm, )                                                                                           \
    X (FLAG, looking, ) /* the examination is running: ask again */                                          \
    X (TEXT, error, )                                                                                        \
    X (LIST, findings, status_finding)                                                                       \
    X (TEXT, failover, ) /* says what a failover can lose */
FIELDS_DECLARE (answer_examined, ANSWER_EXAMINED);

/* The answer to "examine". */
#define ANSWER_EXAMINE(X)                                                                                    \
    X (FLAG, ok, )                                                                                           \
    X (LIST, rms, answer_examined)
FIELDS_DECLARE (answer_examine, ANSWER_EXAMINE);

/* --- recent activity (daemon/activity.h) --------------------------------------------------------- */

/* The events of ACTIVITY_STEP_MS, beginning at time_ms. */
#define ANSWER_STEP(X)                                                                                       \
    X (COUNT, time_ms, )                                                                                     \
    X (COUNT, logged, ) /* commits that are records of the log */                                            \
    X (COUNT, unlogged, )                                                                                    \
    X (COUNT, rollbacks, )                                                                                   \
    X (COUNT, latency_sum_ms, )                                                                              \
    X (COUNTS, latencies, ) /* as in latency_t */
FIELDS_DECLARE (answer_step, ANSWER_STEP);

/* How much the reason of a rollback tells.  Of two reports, the one with the greater weight is shown. */
enum { REASON_ABSENT, REASON_WITHOUT_CAUSE, REASON_WITH_CAUSE, REASON_OF_PROGRAM };

#define ANSWER_ROLLBACK(X)                                                                                   \
    X (TEXT, gtrid, )                                                                                        \
    X (COUNT, time_ms, )                                                                                     \
    X (TEXT, label, )                                                                                        \
    X (TEXT, reason, )                                                                                       \
    X (TEXT, rm, )                                                                                           \
    X (TEXT, sqlstate, )                                                                                     \
    X (COUNT, weight, )
FIELDS_DECLARE (answer_rollback, ANSWER_ROLLBACK);

/* The answer to "activity".  All times are times of day. */
#define ANSWER_ACTIVITY(X)                                                                                   \
    X (FLAG, ok, )                                                                                           \
    X (COUNT, since_ms, )        /* nothing is known about earlier times */                                  \
    X (COUNT, dropped_ms, )      /* the time of the newest rollback that is no longer kept, or 0 */          \
    X (LIST, steps, answer_step) /* only those in which something has happened */                            \
    X (LIST, rollbacks, answer_rollback)
FIELDS_DECLARE (answer_activity, ANSWER_ACTIVITY);

#endif
