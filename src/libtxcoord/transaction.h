/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transaction.h - a transaction's handle, as the library's files share it.
 *
 * Each file calls only those above it:
 *
 *   transaction.c     keeps the errors, and calls the client's core
 *   statement_list.c  runs a list of statements
 *   snapshot.c        keeps the facts of a transaction that reads a snapshot
 *   steps.c           drives each operation, and waits for it
 *   exec.c            has the functions for statements and savepoints
 *   at_commit.c       keeps the statements that travel with the commit
 *   report.c          describes how the transaction has ended
 *   commit.c          has the functions that commit and roll back
 *   begin.c           begins and destroys a transaction
 *   propagation.c     carries a transaction across services
 *   run.c             has txc_run
 *
 * Each function that can wait starts an operation, and calls tx_operate.  The code of an operation never
 * waits: it returns TX_WAITS, and is called again later.
 */
#ifndef LIBTXCOORD_TRANSACTION_H
#define LIBTXCOORD_TRANSACTION_H

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>
#include <txcoord/txc_snapshot.h>

#include "libtxcoord/engine.h"
#include "libtxcoord/enlist/enlist.h"
#include "libtxcoord/report.h"
#include "libtxcoord/unfinished.h"

enum { TX_MAGIC = 0x7c07a5ac, TX_WAITS = 200 };

typedef enum tx_state {
    TX_STATE_OPEN,
    /* In the next seven states, an operation is running, or the application has not taken its result yet. */
    TX_STATE_EXECUTING,
    TX_STATE_SNAPSHOT,
    TX_STATE_ENLISTING,
    TX_STATE_ONESHOT, /* a commit runs its statements; it goes on as COMMITTING, unless it has the option
                         batch */
    TX_STATE_COMMITTING,
    TX_STATE_DETACHING,
    TX_STATE_ROLLING_BACK,

    TX_STATE_SUSPENDED, /* a commit has returned at its limit; only another commit can follow */
    TX_STATE_OVER       /* committed, rolled back, or detached */
} tx_state_t;

typedef struct tx_snapshot tx_snapshot_t;
typedef struct list_run list_run_t;

struct txc_tx {
    unsigned magic;
    tx_state_t state;
    engine_t *engine;

    /* The core's handle.  It is 0 with the option `batch`, with which the one shots of several threads share
     * a transaction that shots.c begins. */
    uint64_t handle;
    txc_tx_options_t options; /* its name is `label`, which includes the traceparent */
    char label[LABEL_MAX + 1];
    char gtrid[GTRID_MAX + 1];
    char parent[GTRID_MAX + 1]; /* the text of options.parent */
    uint64_t deadline_ms;
    void *data; /* of txc_tx_set_data */

    /* The work */
    list_run_t *list;         /* while txc_tx_exec_list runs, or after a rollback has interrupted it */
    unfinished_t *unfinished; /* queries, COPYs and failed statements */
    enlisted_t *enlisted;     /* the application's connections in it */
    shot_t *shot;             /* of txc_tx_exec_at_commit; it stays for its results */
    txc_result_t **results;   /* the argument of the running list */
    tx_snapshot_t *snapshot;  /* NULL until txc_tx_snapshot has returned TXC_PENDING or TXC_OK */
    enum { TX_ALONE, TX_ROOT, TX_CALLEE } role; /* in calls between services */
    bool is_in_work;                            /* txc_run has called its work, which must not commit */
    bool has_statements;                        /* a function that runs statements was called */

    /* The started operation */
    client_call_t call; /* call.waiter is NULL unless the call has begun, and its result was not taken */
    uint32_t wait_ms;   /* the argument of tx_set_limit */
    uint64_t limit_ms;  /* when an enlist, a commit or a rollback stops waiting */
    waiter_t waiter;
    bool is_armed; /* loop_disarm is due */
    cancel_t cancel;

    /* The results */
    int outcome;           /* as txc_tx_commit has returned it, or would have; TXC_PENDING: there is none */
    errinfo_t error;       /* of the last call */
    errinfo_t reason;      /* the error with which the transaction has ended */
    int failed_statement;  /* as in txc_report_t */
    int work_result;       /* the same */
    report_t report;       /* for txc_tx_report */
    txc_timings_t timings; /* for txc_tx_timings, with the text of its name */
    char slowest_rm[RM_NAME_MAX + 1];
};

/* Makes the handle for a transaction of BEGIN or JOIN.  Takes that transaction and the reference to engine,
 * also if it returns NULL and sets *error.  options: from options_read. */
txc_tx_t *tx_new (engine_t *engine, uint64_t handle, const txc_tx_options_t *options, errinfo_t *error);

/* Ends or abandons the branches on the program's connections, so that the transaction never touches these
 * again. */
void tx_give_connections_back (txc_tx_t *self);

/* Begins a function on the transaction: clears the last error.  TXC_OK; TXC_EINVAL, TXC_EFORKED, or
 * TXC_EPROTO if it is not open, or has the option batch. */
int tx_enter (txc_tx_t *self);

/* Does the same, but accepts the option batch. */
int tx_enter_with_batch (txc_tx_t *self);

/* Notes the index of a statement that has failed, or -1.  The first failure counts, as it does for the
 * reason. */
void tx_blame (txc_tx_t *self, int index);

/* Sets the last error and returns its code. */
int tx_fail (txc_tx_t *self, int code, const char *text);

/* Makes the last error the reason why the transaction can only be rolled back, and returns its code.  A
 * program that overlooks a refused call must not commit the rest of its work. */
int tx_set_rollback_only (txc_tx_t *self);

/* The program gives the transaction up, or commits it.  Tells the core of the errors that it has not seen: a
 * failed statement that was not undone, a COPY without an end, and a deadlock or a lost session on one of the
 * program's own connections.  The first one becomes the reason, by which txc_run decides whether to try
 * again. */
void tx_adopt_errors (txc_tx_t *self, bool is_commit);

/* Stores the result of a call as the transaction's last error, and returns the code. */
int tx_take_result (txc_tx_t *self, const client_call_t *call);

/* A refused write is retryable, as a sign of a failover.  But in a read-only transaction each try fails, so
 * this function makes the last error TXC_EREFUSED there.  True if it has done so. */
bool tx_note_refused_write (txc_tx_t *self);

/* Runs an operation that the core completes at once; returns its code.  *body, if not NULL, becomes the
 * caller's. */
int tx_run (txc_tx_t *self, client_event_t *event, blob_t **body);

/* True if the handle is this process's, and in this state.  self can be NULL. */
bool tx_is_in (const txc_tx_t *self, tx_state_t state);

/* Starts or continues the operation of this state.  Returns its result, or TXC_PENDING if the transaction
 * must not block.  Only txc_tx_step can hand steps to a language binding, as its result.  Here
 * such a step counts as a lost connection. */
int tx_operate (txc_tx_t *self, tx_state_t state);

/* Sets the limit of an operation.  wait_ms: as for txc_tx_commit_within. */
void tx_set_limit (txc_tx_t *self, uint32_t wait_ms);

/* Begins the operation's call of the core. */
void tx_begin_call (txc_tx_t *self, client_event_t event);

/* Returns the code of that call as tx_take_result does, or TX_WAITS. */
int tx_end_call (txc_tx_t *self);

/* Lets txc_client_ready return the transaction when it can go on, at the latest at until_ms. */
void tx_arm (txc_tx_t *self, uint64_t until_ms);
void tx_disarm (txc_tx_t *self);

/* Tells the console that the transaction has been rolled back, with the last error as the reason.  The agents
 * report their own branches, so this is done only for enlisted ones, and for outages, which the leader
 * counts.  Call it before enlist_release. */
void tx_report_rollback (txc_tx_t *self);

/* Copies the program's statements into tx->list, or sets the last error.  size: of one statement.  With
 * gives_pieces, the list ends with the first piece of its result. */
int list_run_start (txc_tx_t *tx, int n, const txc_statement_t *statements, size_t size, bool gives_pieces);

/* Does the same for the next request of the unfinished statement at rm. */
int list_run_continue (txc_tx_t *tx, const char *rm, piece_t piece);

/* Each continues an operation, and returns its result or TX_WAITS. */
int list_run_advance (txc_tx_t *tx);
int tx_advance_snapshot (txc_tx_t *self);

/* Frees a list with its results.  The core must have completed its calls.  *self_p can be NULL. */
void list_run_destroy (list_run_t **self_p);

void tx_snapshot_destroy (tx_snapshot_t **self_p);

#endif
