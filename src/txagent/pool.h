/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pool.h - the workers of one resource manager, and which of them runs an item.
 *
 *   RECOVER, SCAN, SWEEP, RELEASE    the recovery worker
 *   the first EXEC of a branch       a branch worker.  The branch is pinned to it
 *                                    until UNPIN, or until the connection is lost
 *   EXEC, PREPARE, END and           the pinned worker
 *   COMMIT_ONE_PHASE
 *   COMMIT, ROLLBACK                 the pinned worker; else with `own` an idle
 *                                    branch worker of the same key, or a new one;
 *                                    else a service worker
 *   all others                       a service worker
 *
 * So the ordinary commit is not limited by the number of service workers, and it
 * still goes on when all branch workers wait for locks.  For the commits of
 * enlisted branches, there can be more service workers while the server's budget
 * has room.
 *
 * If the server has no room for a service worker, the recovery worker runs its
 * item.  All other connections may wait for a branch that only the agent can end.
 *
 * A connection of a branch worker serves one key name (see WORKER_BRANCH).  A new
 * branch gets an idle worker of its key, else a new worker, else the worker that
 * has been idle longest, which then opens a new connection.  A branch worker
 * closes a connection that it has not used for a minute.  server.h explains how
 * the pools of one server share its connections.
 *
 * The worker of a reservation leaves the pool with its first branch.  It runs only the branches of that
 * reservation, and comes back without its connection.
 *
 * The workers run only when the caller runs their loop (fiber.h).
 */
#ifndef TXAGENT_POOL_H
#define TXAGENT_POOL_H

#include "txagent/progress.h"
#include "txagent/worker.h"

typedef struct pool pool_t;

/* The arguments belong to the caller, and must outlive the pool. */
pool_t *pool_new (const target_t *target, server_t *server, scheduler_t *scheduler, budget_t *budget);

/* Cancels the running items, and runs the loop for up to timeout_ms, until the workers end.  If one does not
 * end, returns false and frees nothing; then the process must exit at once. */
bool pool_destroy (pool_t **self_p, uint32_t timeout_ms);

/* Tells the pool how many permits the core has for this database and those that share its budget. */
void pool_set_permits (pool_t *self, uint32_t permits);

/* Starts an item of the core.  Takes work->body. */
void pool_submit (pool_t *self, work_t *work);

/* Commits or rolls back a branch of another cluster.  Its item comes back with ITEM_FOREIGN and this
 * route. */
void pool_finish_foreign (pool_t *self, const listed_t *branch, bool commit, uint64_t route);

/* Reads the markers of the transaction's cluster for an operator.  The item comes back as ITEM_MARKERS. */
void pool_list_markers (pool_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t route);

/* Returns the next finished item of the core or of an operator, or NULL.  The caller destroys it. */
item_t *pool_take_finished (pool_t *self);

/* Returns the time at which pool_tick is due; UINT64_MAX: never. */
uint64_t pool_next_ms (const pool_t *self);

/* Cancels statements whose time is up, ends the sessions of lost connections, closes unused connections,
 * and checks items that take long. */
void pool_tick (pool_t *self, uint64_t now_ms);

/* The waits for locks, as operators see them. */
typedef struct described {
    uint64_t seen_ms;         /* when the answer came; 0: there is none yet */
    char error[TEXT_MAX + 1]; /* why the waits are not known, or "" */
    buffer_t waits;           /* seen_wait_t */
    buffer_t texts;           /* a wait_text_t for each wait */
} described_t;

/* Asks the resource manager for the current waits for locks, unless such a query is already running. */
void pool_describe_waits (pool_t *self);

/* Returns the last answer, which is valid until the next pool_take_finished. */
const described_t *pool_waits (const pool_t *self);

/* Examines the server and the accounts, unless such an examination is running.  A service worker does it,
 * because the recovery worker would lose its lock if it were silent for long. */
void pool_examine (pool_t *self);

/* Starts the probe of progress.h, unless it has only just ended.  Returns true while the probe runs. */
bool pool_probe (pool_t *self);

/* See progress_judge. */
progress_verdict_t pool_progress (const pool_t *self, uint64_t queued_ms);

/* The latest findings about the database. */
typedef struct examined {
    uint64_t began_ms;         /* when the last pool_examine that has ended was called; 0: there is none */
    char error[TEXT_MAX + 1];  /* why that one has failed, or "" */
    buffer_t findings[SCOPES]; /* finding_t */
    /* The findings that can stop new branches, as the recovery worker has made them last.  The doctor's
     * examination does not count here: it can end long after it has read the settings. */
    buffer_t unsafe;
} examined_t;

/* The result is valid until the next pool_take_finished. */
const examined_t *pool_findings (const pool_t *self);

/* Returns the server's number for the session to which this branch (work_t.branch) is pinned, or 0. */
uint64_t pool_session_of (const pool_t *self, uint64_t branch);

/* True if an item has not come back yet. */
bool pool_is_busy (const pool_t *self);

typedef struct pool_status {
    uint32_t connections; /* that are open */
    uint32_t pinned;
    uint32_t lost;                 /* connections, since the start */
    char last_error[TEXT_MAX + 1]; /* why workers have no connection, or "" */
} pool_status_t;
void pool_status (pool_t *self, pool_status_t *status);

#endif
