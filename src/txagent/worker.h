/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h - a fiber with one connection to a resource manager.
 *
 * The pool gives a worker one item at a time, and finds it in the group's list
 * of finished items.  A worker connects when it first needs a connection.
 *
 * "The lock" is the agent's lock in the database, which keeps a second agent from
 * serving it.  Each time that the agent takes it, it gets a new random number, and
 * an item carries the number under which the core has asked for it (work_t.lock).
 *
 * A statement can last for several items, if its text, its data or its rows travel
 * in pieces (execute.h).  Between these items the worker is "suspended": it has no
 * item, but the plugin has not returned.
 *
 * All of this runs on the loop's thread.  Only calls of the plugin go to other
 * threads: all calls of the worker, or, for a branch worker whose plugin has
 * use_loop, only connect, disconnect, cancel and cut_off.
 */
#ifndef TXAGENT_WORKER_H
#define TXAGENT_WORKER_H

#include "base/hash.h"
#include "txagent/budget.h"
#include "txagent/fiber.h"
#include "txagent/perform.h"
#include "txagent/lookout.h"
#include "txagent/server.h"

enum {
    WORKER_LOOK_MS = 10000, /* after this time, the server is asked whether the item still runs */
    WORKER_OBEY_MS = 5000   /* a connection is cut off if the item ignores a cancel for this long */
};

#define RESERVATION_BROKEN "the session is lost, because its connection to the database has broken"

typedef enum worker_kind {
    /* The recovery worker has the recovery account.  Its connection holds the agent's lock, and runs RECOVER,
     * SCAN and SWEEP.  On a full server it also runs the items of service workers.  A standby keeps this
     * connection while it waits for the lock. */
    WORKER_RECOVERY,
    /* A service worker (not to be confused with a resource manager that is a service) has the recovery
     * account, and never runs a statement of an application.  So its items never wait behind statements that
     * wait for locks. */
    WORKER_SERVICE,
    /* A branch worker runs branches, and finishes those that this agent prepared.  Its connection serves one
     * key name, with the account of that key or the work account.  SQL can leave things in a session that no
     * reset removes, so the worker opens a new connection for another key name. */
    WORKER_BRANCH,
    WORKER_KINDS
} worker_kind_t;

/* Why the workers of one kind, or the account of one key, get no connection. */
typedef struct outage {
    uint32_t failures; /* to connect, in a row */

    /* The lock of the last attempt.  A failure under an earlier lock says nothing about the present one. */
    uint64_t lock;

    uint64_t retry_ms;       /* until this time (clock_ms), no connection is made for a new branch */
    char text[TEXT_MAX + 1]; /* "": there is no outage */
} outage_t;

/* Interrupts workers one after the other, so that many time-outs do not flood the server with connections. */
typedef struct canceler {
    list_t orders;  /* workers */
    fiber_t *fiber; /* ends when there are no more orders; NULL before the first one */
} canceler_t;

/* The state that the workers of one resource manager share. */
typedef struct worker_group {
    const target_t *target;
    scheduler_t *scheduler;
    budget_t *budget;
    server_t *server;
    list_t neighbours; /* in server->groups */
    list_t workers;    /* by their node `owned` */
    bool stop;
    list_t finished;      /* items, by their node `back` */
    uint32_t connections; /* that are open now */
    uint32_t losses;      /* of connections; after a loss, the others are pinged before they are used */
    uint64_t latest_lock; /* that the recovery worker has taken */
    uint64_t missed_lock; /* a new connection has reached a server on which this lock is not held */

    /* There is one outage for each kind of worker, and then one for each login, so that a broken account
     * stops only its key. */
    outage_t *outages;

    /* The recovery worker has a canceler of its own, because its orders take long while the database is away.
     */
    canceler_t canceler;
    canceler_t recovery_worker_canceler;
} worker_group_t;

typedef struct worker {
    uint32_t magic;
    worker_kind_t kind;
    worker_group_t *group;
    fiber_t *fiber; /* NULL while the worker needs none; worker_post makes it */
    list_t owned;

    /* The pool sets these fields. */
    list_t node;     /* in the list of idle workers */
    uint64_t branch; /* the branch that is pinned to this worker; 0: none, and the next three mean nothing */
    hash_node_t pin;
    branch_id_t id;
    bool holds_prepared; /* the branch is prepared, and still belongs to conn */

    /* The worker serves only this reservation, and is on no list of idle workers.  0: it serves any branch.
     */
    uint64_t reservation;

    item_t *item;        /* the running item */
    list_t order;        /* in the canceler's list */
    bool is_interrupted; /* the canceler uses conn, so conn must stay open and the item must not end */

    bool is_suspended;           /* in the middle of a statement; it may have got its next item already */
    uint64_t suspended_until_ms; /* the time-out of that statement */

    txc_rm_conn_t *conn;
    bool has_sent_large; /* conn has had a large statement */
    reader_t *reader;
    uint64_t session;     /* the server's number for conn; 0: none */
    uint64_t lock;        /* the lock that conn holds (recovery worker), or has seen on its server; 0: none */
    uint64_t sender;      /* the client for which a branch worker has opened conn */
    uint32_t seen_losses; /* the group's losses when conn was last known to work */
    uint64_t used_ms;     /* when conn was last used */
    struct {
        txc_rm_conn_t *lost;     /* its last connection, whose session may still hold the lock */
        bool work_account_works; /* the server has once accepted the work account */
        lookout_t lookout;
    } recovery_worker;
} worker_t;

void worker_group_init (worker_group_t *self, const target_t *target, server_t *server,
                        scheduler_t *scheduler, budget_t *budget);

/* Tells the workers to finish their items, close their connections and end.  Returns true if all have ended.
 * Only then can worker_group_fini follow, which frees them. */
bool worker_group_stop (worker_group_t *self);
void worker_group_fini (worker_group_t *self);

/* Returns the reason why workers have no connection, or "". */
const char *worker_group_error (const worker_group_t *self);

worker_t *worker_new (worker_group_t *group, worker_kind_t kind);

/* Returns the worker whose connection counts for the server's budget and has been idle longest, or NULL. */
worker_t *worker_longest_idle (const server_t *server);

/* True if this worker's connection counts for the budget of its server. */
bool worker_uses_budget (const worker_t *self);

/* Gives an item to a worker that has none. */
void worker_post (worker_t *self, item_t *item);

/* Frees the worker's fiber if it has ended.  The fiber of a branch worker or a service worker ends when an
 * item leaves this worker without a connection. */
void worker_reap (worker_t *self);

/* Lets the canceler look after the worker's item, if there is one.  The caller repeats this until the item
 * ends.  An item with canceled_ms is cancelled.  SQL can catch a cancel, so after WORKER_OBEY_MS the item
 * ends as LOST instead, and the pool then ends its session.  Otherwise the server is asked whether it still
 * works on the item.  If not, the answer was lost on the way, and the item ends as LOST. */
void worker_interrupt (worker_t *self);

#endif
