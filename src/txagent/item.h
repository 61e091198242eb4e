/* SPDX-License-Identifier: Apache-2.0 */
/*
 * item.h - a work item on its way to a worker and back.
 *
 * The pool creates an item, a worker fills in `done`, and the pool's caller
 * destroys it.
 */
#ifndef TXAGENT_ITEM_H
#define TXAGENT_ITEM_H

#include <txcoord/txc_rm.h>

#include "base/buffer.h"
#include "base/list.h"
#include "core/protocol/work.h"

/* The receiver of the item's result. */
typedef enum item_purpose {
    ITEM_CORE,     /* the agent's core */
    ITEM_FENCE,    /* the pool: the item only ends the session of `dead` */
    ITEM_CLOSE,    /* the pool: the worker closes its connection */
    ITEM_DESCRIBE, /* the pool: LOCK_WAITS with texts for operators */
    ITEM_SCOUT,    /* the pools of a server: LOCK_WAITS that only tells whether anybody waits there */
    ITEM_EXAMINE,  /* the pool: the item only examines the database */
    ITEM_PROBE,    /* the pool: the item examines TXC_RM_RIGHTS, and fails if that is not possible */
    ITEM_MARKERS,  /* an operator: lists the markers of one transaction */
    ITEM_FOREIGN   /* an operator: COMMIT or ROLLBACK of a branch of another cluster or name */
} item_purpose_t;

/* A prepared branch that txcoord has made, in any cluster and under any name of a resource manager. */
typedef struct listed {
    found_t found;
    char rm[RM_NAME_MAX + 1];
} listed_t;

/* A prepared transaction that has the XID of a branch.  At first the list has all of them.  A scan then moves
 * out those whose marker proves that they are branches. */
typedef struct suspect {
    found_t found;
    char remedy[2 * TEXT_MAX]; /* see txc_rm_found_t */
} suspect_t;

/* A session of an application that has an enlisted branch. */
typedef struct enlisted_session {
    uint64_t session; /* the server's number for it */
    branch_id_t id;
    bool prepared;
} enlisted_session_t;

/* One side of a wait for a lock. */
typedef struct party {
    uint64_t session; /* the server's number; 0: a prepared branch without a session */
    branch_id_t id;   /* its gtrid is none if the session has no branch of this agent */
} party_t;

typedef struct seen_wait {
    party_t waiter, blocker;
} seen_wait_t;

/* The description of a wait for operators. */
typedef struct party_text {
    char text[TEXT_MAX + 1], without_values[TEXT_MAX + 1]; /* as in txc_rm_party_t */
} party_text_t;

typedef struct wait_text {
    uint64_t waits_ms;
    const char *guess; /* as in txc_rm_wait_t */
    party_text_t waiter_is, blocker_is;
} wait_text_t;

/* A copy of a txc_rm_finding_t.  A text that is missing is "". */
typedef struct finding {
    txc_rm_result_t result;
    char check[RM_NAME_MAX + 1];
    char text[2 * TEXT_MAX], consequence[TEXT_MAX + 1], remedy[TEXT_MAX + 1], failover[TEXT_MAX + 1];
} finding_t;

enum { SCOPES = TXC_RM_HOSTS + 1 };

typedef struct item {
    list_t node;  /* in a queue of the pool */
    list_t owned; /* in the list of all items of the pool */
    list_t back;  /* in the list of finished items */
    item_purpose_t purpose;
    work_t work;      /* the item owns work.body */
    work_done_t done; /* the item owns done.body until the core takes it */

    /* A connection that the agent has lost, but whose session may still prepare or commit the branch.  The
     * worker first "fences" it: it ends that session from another connection, and clears this field.  If the
     * field is set after the run, the pool must fence that connection. */
    txc_rm_conn_t *dead;

    /* The identity that the recovery worker has read last, for the position of a snapshot. */
    uint64_t database;

    uint64_t began_ms;
    uint64_t lock_wait_ms;    /* when the server last listed its session as waiting for a lock, or 0 */
    uint64_t deadline_ms;     /* when its time-out passes; UINT64_MAX: never */
    uint64_t canceled_ms;     /* when the core, the time-out or cancel_soon first cancelled it, or 0 */
    uint64_t due_ms;          /* when the pool looks after it next; UINT64_MAX: never */
    bool unconnected;         /* its worker could not connect, so the item has not run */
    bool has_large_statement; /* the client library's buffers grow for it, as they do for a large row */
    bool is_postponed;        /* its worker has first ended an earlier statement, and has yet to run it */

    /* Answers this item although its statement goes on, and waits for the worker's next item.  NULL: the
     * agent stops, and the item is not answered.  Call it from where the plugin runs. */
    struct item *(*answer_and_await) (struct item *self);
    /* Lets the pool cancel this item unless it ends very soon.  Call it from where the plugin runs. */
    void (*cancel_soon) (struct item *self);
    struct reader *reader; /* of its worker */
    struct worker *worker; /* NULL: the item waits, or the pool has answered it */

    char foreign_rm[RM_NAME_MAX + 1]; /* ITEM_FOREIGN: the name in the branch's XID */
    uint64_t route;                   /* of the operator's request */

    /* The lists that the item has read from the resource manager.  done.scan points into the first three. */
    buffer_t prepared;  /* found_t */
    buffer_t open;      /* marker_t */
    buffer_t markers;   /* marker_t */
    buffer_t foreign;   /* listed_t: the branches of other clusters */
    buffer_t others;    /* listed_t: the branches of this cluster under other names of resource managers */
    buffer_t elsewhere; /* rm_name_t: see scan_t */
    buffer_t suspects;  /* suspect_t; a scan keeps only the first few */
    buffer_t standbys;  /* standby_t; done.standbys points here */
    buffer_t sessions;  /* enlisted_session_t */
    buffer_t waits;     /* seen_wait_t */
    buffer_t texts;     /* ITEM_DESCRIBE: a wait_text_t for each wait */

    buffer_t findings[SCOPES]; /* finding_t; empty: the scope was not examined */
} item_t;

/* Returns a new item for the core.  It takes work->body. */
item_t *item_new (work_t *work);

/* The caller must have taken the dead connection out of the item. */
void item_destroy (item_t **self_p);

/* True for the operations that only the recovery worker runs. */
bool item_is_for_recovery_worker (const item_t *self);

/* True for ITEM_EXAMINE and ITEM_PROBE, which open further connections. */
bool item_is_examination (const item_t *self);

/* Clears the result of an item that has not run, so that another worker can run it. */
void item_rewind (item_t *self);

/* Removes this branch from the item's suspects, if it is one.  The order of the others can change. */
void item_remove_suspect (item_t *self, const branch_id_t *id);

/* Frees *to, and moves the content of *from there. */
void array_move (buffer_t *to, buffer_t *from);

#endif
