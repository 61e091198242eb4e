/*
 * worker.h - a thread with one connection to a resource manager.
 *
 * The loop gives a worker one item at a time, and gets it back through the
 * queue.  "The loop" is the thread that has the agent's mutex (agentd.h).  A
 * worker connects when it first needs a connection.
 */
#ifndef TXAGENT_WORKER_H
#define TXAGENT_WORKER_H

#include <pthread.h>
#include <semaphore.h>

#include "txagent/perform.h"

enum {
    WORKER_LOOK_MS = 10000,   /* after this time, the server is asked whether the item still runs */
    WORKER_OBEY_MS = 5000,    /* a connection is cut off if the item ignores a cancel for this long */
    WORKER_EXAMINE_MS = 10000 /* how often the keeper examines the server's settings */
};

typedef enum worker_kind {
    /* The keeper has the recovery account.  Its connection holds the agent's lock, and runs RECOVER, SCAN and
     * SWEEP. */
    WORKER_KEEPER,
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
    uint32_t failures;       /* to connect, in a row */
    uint64_t retry_ms;       /* until this time (clock_ms), no connection is made for a new branch */
    char text[TEXT_MAX + 1]; /* "": there is no outage */
} outage_t;

/* The state that the workers of one resource manager share. */
typedef struct worker_group {
    const target_t *target;
    done_queue_t *queue;
    _Atomic uint32_t connections; /* that are open now */
    _Atomic uint32_t losses; /* of connections; after a loss, the others are pinged before they are used */
    _Atomic uint64_t missed_lock; /* a new connection has reached a server on which this lock is not held */
    pthread_mutex_t mutex;        /* protects outages */
    /* One for each kind of worker, and then one for each login, so that a broken account stops only its key.
     */
    outage_t *outages;
} worker_group_t;

typedef struct worker {
    uint32_t magic;
    worker_kind_t kind;
    worker_group_t *group;
    pthread_t thread;
    sem_t wake; /* posted for every item, and to stop the thread */

    /* Only the loop uses these fields. */
    list_t node;          /* in the pool's list of idle workers */
    uint64_t look_ms;     /* when to call worker_cut_off for the current item; UINT64_MAX: there is no item */
    uint64_t look_branch; /* the branch of that item */
    uint64_t last_sender; /* the client for which a branch worker was last chosen */
    bool stop, joined;

    /* The mutex protects these fields. */
    pthread_mutex_t mutex;
    item_t *item;             /* the running item */
    txc_rm_conn_t *conn;      /* only the worker changes it */
    _Atomic uint64_t session; /* the server's number for conn; 0: none.  Any thread may read it */
    uint64_t canceled_ms;     /* when the item was first canceled, or 0 */
    uint64_t posted_ms;       /* when the item came */

    /* Only the worker's thread uses these fields. */
    uint64_t lock;        /* the lock that conn holds (keeper), or has seen on its server; 0: none */
    uint64_t sender;      /* the client for which a branch worker has opened conn */
    uint32_t seen_losses; /* the group's losses when conn was last known to work */
    uint64_t used_ms;     /* when conn was last used */
    struct {
        txc_rm_conn_t *lost;     /* its last connection, whose session may still hold the lock */
        bool work_account_works; /* the server has once accepted the work account */
        uint64_t examine_ms;     /* when it examines the server next */
    } keeper;
} worker_t;

void worker_group_init (worker_group_t *self, const target_t *target, done_queue_t *queue);
void worker_group_fini (worker_group_t *self);

/* Copies the reason why workers have no connection, or "".  Any thread. */
void worker_group_error (worker_group_t *self, char text[TEXT_MAX + 1]);

/* True if the keeper still holds its lock after a RECOVER, SCAN or SWEEP with this result. */
bool worker_keeps_lock (const work_done_t *done);

/* Returns NULL if the system gives no thread. */
worker_t *worker_new (worker_group_t *group, worker_kind_t kind);

/* Gives an item to a worker that has none.  Only the loop may call this. */
void worker_post (worker_t *self, item_t *item);

/* Cancels the worker's item, if it belongs to this branch.  SQL can catch a cancel, so after WORKER_OBEY_MS
 * the item ends as LOST instead, and the pool then ends its session.  This blocks as long as the plugin's
 * cancel does, so the loop must not call it. */
void worker_cancel (worker_t *self, uint64_t branch);

/* If the worker's item belongs to this branch and has run for WORKER_LOOK_MS, asks the server whether it
 * still works on it.  If not, the answer was lost on the way, and the item ends as LOST.  This can block,
 * too. */
void worker_cut_off (worker_t *self, uint64_t branch);

/* Tells the worker to end after its item.  Only the loop may call this. */
void worker_stop (worker_t *self);

/* Waits up to timeout_ms until the thread has closed its connection and ended.  Returns false after a
 * time-out. worker_cancel remains safe afterwards.  Only the loop may call this. */
bool worker_join (worker_t *self, uint32_t timeout_ms);

/* Frees a worker whose thread was joined. */
void worker_destroy (worker_t **self_p);

#endif
