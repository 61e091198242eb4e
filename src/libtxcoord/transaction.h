/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transaction.h - a transaction's handle, as the library's files share it.
 *
 * Each file calls only those above it:
 *
 *   transaction.c     keeps the errors, and calls the client's core
 *   savepoints.c      follows the savepoints of a transaction that calls services
 *   statements.c      copies the program's statements
 *   snapshot.c        keeps the facts of a transaction that reads a snapshot
 *   steps.c           drives each operation, and waits for it
 *   exec.c            has the functions for statements and savepoints
 *   report.c          describes how the transaction has ended
 *   commit.c          has the functions that commit and roll back
 *   begin.c           begins and destroys a transaction
 *   propagation.c     carries a transaction across services
 *   pools/            lends connections, and lets the functions of several threads share a transaction
 *   run.c             has txc_run
 *
 * Each function that can wait starts an operation, and calls tx_operate.  The code of an operation never
 * waits: it returns TX_WAITS, and is called again later.  The core decides each result, and the handle keeps
 * a copy of its last word.
 */
#ifndef LIBTXCOORD_TRANSACTION_H
#define LIBTXCOORD_TRANSACTION_H

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>
#include <txcoord/txc_snapshot.h>

#include "libtxcoord/engine.h"
#include "libtxcoord/enlist/enlist.h"
#include "libtxcoord/report.h"

enum { TX_MAGIC = 0x7c07a5ac, TX_WAITS = 200 };

typedef struct tx_snapshot tx_snapshot_t;

/* The data for a COPY that is not sent yet. */
typedef struct tx_copy {
    struct tx_copy *next;
    char rm[RM_NAME_MAX + 1];
    buffer_t data;
} tx_copy_t;

struct txc_tx {
    unsigned magic;
    engine_t *engine;
    uint64_t handle;          /* the core's */
    txc_tx_options_t options; /* its name is `label`, which includes the traceparent */
    char label[LABEL_MAX + 1];
    char gtrid[GTRID_MAX + 1];
    txc_isolation_t
        least_isolation;        /* the caller's level, which raises a lower one of a callee's connection */
    char parent[GTRID_MAX + 1]; /* the text of options.parent */
    uint64_t deadline_ms;
    void *data; /* of txc_tx_set_data */

    /* The work */
    statement_set_t *list;      /* the statements that run */
    txc_result_t **results;     /* where the program wants their results */
    statement_set_t *at_commit; /* of txc_tx_exec_at_commit; it stays for its results */
    tx_copy_t *copies;
    enlisted_t *enlisted;    /* the application's connections in it */
    struct loan *loans;      /* those of them that pools have lent */
    bool reads_with_locks;   /* further branches of MariaDB and MySQL take no snapshot */
    tx_snapshot_t *snapshot; /* NULL until txc_tx_snapshot has returned TXC_PENDING or TXC_OK */
    enum { TX_ALONE, TX_ROOT, TX_CALLEE } role; /* in calls between services */
    bool is_in_work;                            /* txc_run has called its work, which must not commit */
    bool has_called;                            /* it has made a ticket */

    /* The receipt of a called service has no text of its program, except one that is meant for the caller. */
    bool has_programs_reason; /* for its rollback */
    char *for_caller;         /* stands for that reason; NULL: none */

    /* The handle of a try of txc_run with the option batch (pools/batched.h) */
    struct batched *batched;
    const txc_tx_t *shared; /* the transaction that has its connections, during its turn */
    bool must_run_alone;

    /* The started operation */
    op_t pending;            /* OP_NONE, or the operation whose result the program has not taken yet */
    uint32_t rollback_flags; /* of OP_ROLLBACK */
    enlisted_t *enlisting;   /* of OP_ENLIST */
    client_call_t list_call; /* runs `list` or `at_commit` */
    client_event_t commit;   /* follows `at_commit`, within commit_limit_ms; OP_NONE: that has not begun */
    uint64_t commit_limit_ms;
    client_call_t call; /* call.waiter is NULL unless the call has begun, and its result was not taken */
    uint32_t wait_ms;   /* the argument of tx_set_limit */
    uint64_t limit_ms;  /* when an enlist, a commit or a rollback stops waiting */
    waiter_t waiter;
    bool is_armed; /* loop_disarm is due */
    cancel_t cancel;

    /* The results */
    client_stage_t stage;
    int outcome;           /* as txc_tx_commit has returned it, or would have; TXC_PENDING: there is none */
    errinfo_t error;       /* of the last call */
    errinfo_t reason;      /* the error with which the transaction has ended */
    errinfo_t explanation; /* of txc_tx_explain, for operators alone */
    int work_result;       /* as in txc_report_t */
    report_t report;       /* for txc_tx_report */
    txc_timings_t timings; /* for txc_tx_timings, with the text of its name */
    char slowest_rm[RM_NAME_MAX + 1];
    char deciding_branch[BQUAL_MAX + 1]; /* for txc_tx_deciding_branch */
};

/* Makes the handle for a transaction of BEGIN or JOIN.  Takes that transaction and the reference to engine,
 * also if it returns NULL and sets *error.  options: from options_read. */
txc_tx_t *tx_new (engine_t *engine, uint64_t handle, const txc_tx_options_t *options, errinfo_t *error);

/* Ends or abandons the branches on the program's connections, so that the transaction never touches these
 * again. */
void tx_give_connections_back (txc_tx_t *self);

/* Ends the transaction after the work of txc_run has returned this code, and leaves the outcome in it. */
void tx_end_work (txc_tx_t *self, int code);

/* Begins a function on the transaction: clears the last error.  TXC_OK; TXC_EINVAL, TXC_EFORKED, or
 * TXC_EPROTO if it is not open. */
int tx_enter (txc_tx_t *self);

/* Sets the last error and returns its code. */
int tx_fail (txc_tx_t *self, int code, const char *text);

/* Makes the last error the reason why the transaction can only be rolled back, and returns its code.  A
 * program that overlooks a refused call must not commit the rest of its work. */
int tx_set_rollback_only (txc_tx_t *self);

/* Makes the function of this handle fail, so that txc_run calls it again without a batch. */
void tx_withdraw (txc_tx_t *self, const char *why);

/* Says that the function of this handle has the turn of a batch in this thread, or with NULL that none has.
 * It can begin no transaction meanwhile. */
void tx_note_turn (txc_tx_t *handle);

/* The program gives the transaction up, or commits it.  Tells the core of a deadlock or a lost session on
 * one of the program's own connections.  It can become the reason, by which txc_run decides whether to try
 * again. */
void tx_adopt_errors (txc_tx_t *self, bool is_commit);

/* True if only the program's own statements have run on the connection since its branch began. */
bool tx_is_with_program (const txc_tx_t *self, const enlisted_t *one);

/* Returns the facts about the transaction that the core has.  A forked child gets none. */
client_report_t tx_facts (const txc_tx_t *self);

/* Runs an operation that the core completes at once; returns its code.  *body, if not NULL, becomes the
 * caller's. */
int tx_run (txc_tx_t *self, client_event_t *event, blob_t **body);

/* True if the handle is this process's, and this operation is pending.  self can be NULL. */
bool tx_is_pending (const txc_tx_t *self, op_t op);

/* True if the handle is this process's and in this stage, and no operation is pending.  self can be NULL. */
bool tx_is_at (const txc_tx_t *self, client_stage_t stage);

/* Starts or continues this operation.  OP_NONE repeats the outcome.  Returns the result, or TXC_PENDING if
 * the transaction must not block.  Only txc_tx_step can hand steps to a language binding, as its result. Here
 * such a step counts as a lost connection. */
int tx_operate (txc_tx_t *self, op_t op);

/* Sets the limit of an operation.  wait_ms: as for txc_tx_commit_within. */
void tx_set_limit (txc_tx_t *self, uint32_t wait_ms);

/* Begins the operation's call of the core. */
void tx_begin_call (txc_tx_t *self, client_event_t event);

/* Does the same for a commit that carries statements.  The thread that receives their last reply also
 * requests the commit.  This saves a wake-up, and commits whose replies arrive together share one fsync. */
void tx_begin_commit_with_statements (txc_tx_t *self, uint32_t flags);

/* Returns the code of that call, whose error becomes the last one; or TX_WAITS. */
int tx_end_call (txc_tx_t *self);

/* Lets txc_client_ready return the transaction when it can go on, at the latest at until_ms. */
void tx_arm (txc_tx_t *self, uint64_t until_ms);
void tx_disarm (txc_tx_t *self);

/* Takes the error of the last statement on an enlisted connection for the reason that operators see, unless
 * there is one.  Call it after tx_adopt_errors, which reads these errors. */
void tx_explain_by_connections (txc_tx_t *self);

/* Tells the console that the transaction has been rolled back with this error, which may be empty.  Call it
 * before enlist_release. */
void tx_report_rollback (txc_tx_t *self, const errinfo_t *error);

/* Does the same for a handle that is destroyed after an error, without a rollback. */
void tx_report_abandonment (txc_tx_t *self);

/* Continues a snapshot, and returns its result or TX_WAITS. */
int tx_advance_snapshot (txc_tx_t *self);

void tx_snapshot_destroy (tx_snapshot_t **self_p);

#endif
