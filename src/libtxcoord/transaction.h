/*
 * transaction.h - a transaction's handle, as the library's files share it.
 *
 *   transaction.c        life and errors
 *   steps.c  the course of enlist, commit and rollback
 *   exec.c   statements and savepoints
 *   commit.c commit, at once and asynchronous
 *   oneshot.c, batched.c  all statements and the commit in one call (oneshot.h)
 *   snapshot.c  transactions that read a cut
 *   share.c  one transaction in several processes
 */
#ifndef LIBTXCOORD_TRANSACTION_H
#define LIBTXCOORD_TRANSACTION_H

#include <txcoord/txcoord.h>

#include "libtxcoord/engine.h"
#include "libtxcoord/enlist/enlist.h"

enum { TX_NAME_MAX = 32 };

typedef enum tx_state {
    TX_STATE_OPEN,
    /* One of these three operations was started, and the application does not have its result yet. */
    TX_STATE_ENLISTING,
    TX_STATE_COMMITTING,
    TX_STATE_ROLLING_BACK,
    TX_STATE_OVER /* committed, rolled back, or detached */
} tx_state_t;

/* The handle of a transaction with the option batch has no transaction in the session.  It only receives the
 * outcome of one that batched.c begins. */
typedef struct tx_batched {
    txc_client_t *client;
    txc_tx_options_t options; /* its strings are the two below */
    char name[TX_NAME_MAX + 1], traceparent[TRACEPARENT_SIZE + 1];
    uint64_t deadline_ms;
} tx_batched_t;

typedef struct tx_snapshot tx_snapshot_t;

struct txc_tx {
    unsigned magic;
    tx_state_t state;
    engine_t *engine;
    txc_commit_return_t commit_return;
    uint8_t isolation;       /* txc_isolation_t */
    uint64_t handle;         /* the session's */
    list_t statements;       /* calls of txc_tx_exec_async, in order */
    call_t *call;            /* of the started operation, if no thread waits for it */
    uint32_t commit_wait_ms; /* of the started commit; 0: the default */
    int commit_code;         /* the result of the commit; TXC_PENDING until the application has fetched it */
    int fd;                  /* of txc_tx_fd, -1: not asked for */
    errinfo_t error;         /* of the last call */
    enlisted_t *enlisted;    /* the application's connections in it */
    tx_batched_t *batched;   /* NULL: without the option batch */
    tx_snapshot_t *snapshot; /* NULL until txc_tx_snapshot has returned TXC_PENDING or TXC_OK */
    bool is_ordered;
    bool is_shared;       /* the transaction was exported or joined */
    bool has_statements;  /* a function that runs statements was called */
    int failed_statement; /* of txc_tx_oneshot; -1: none */
    char gtrid[GTRID_MAX + 1];
    char label[LABEL_MAX + 1];
};

/* A handle for what BEGIN or JOIN gave; takes the reference to engine. */
txc_tx_t *tx_new (engine_t *engine, uint64_t handle);

/* Begins a transaction in the session, with options that are valid.  NULL: see *error. */
txc_tx_t *tx_start (txc_client_t *client, const txc_tx_options_t *options, errinfo_t *error);

/* Begins a function on the transaction: clears the last error.  TXC_OK; TXC_EINVAL, TXC_EFORKED, or
 * TXC_EPROTO if it is not open, or has the option batch. */
int tx_enter (txc_tx_t *self);

/* Does the same, but accepts the option batch. */
int tx_enter_oneshot (txc_tx_t *self);

/* Does the same as tx_enter, for a function that runs statements through an agent. */
int tx_enter_statement (txc_tx_t *self);

/* Sets the last error and returns its code. */
int tx_fail (txc_tx_t *self, int code, const char *text);

/* Makes the last error the reason why the transaction can only be rolled back, and returns its code.  A
 * program that overlooks a refused call must not commit the rest of its work. */
int tx_refuse (txc_tx_t *self);

/* Stores the result of a call as the transaction's last error, and returns the code. */
int tx_take (txc_tx_t *self, const call_t *call);

/* Runs an operation of this transaction; returns its code.  *body, if not NULL, becomes the caller's. */
int tx_run (txc_tx_t *self, session_event_t *event, blob_t **body);

/* True if the handle is this process's, and in this state.  self can be NULL. */
bool tx_is_in (const txc_tx_t *self, tx_state_t state);

session_event_t tx_commit_event (const txc_tx_t *self);

/* Makes the started operation's call of the session, without waiting. */
void tx_begin_call (txc_tx_t *self);

/* Continues the started operation as txc_tx_step does.  The steps for a host count as lost. */
int tx_step_without_host (txc_tx_t *self, bool blocks);

/* Runs n operations of this transaction at the same time, and waits for all.  commits: if all succeed, the
 * commit follows at once, and txc_tx_commit must be called for its outcome. */
void tx_run_all (txc_tx_t *self, int n, session_event_t *events, call_t *calls, bool commits);

/* Tells the console that the transaction has been rolled back, with the last error as the reason.  Does
 * nothing without enlisted branches, because the agents report their own.  Call it before enlist_release. */
void tx_report_rollback (txc_tx_t *self);

/* Waits for the statements under way; returns the first error. */
int tx_settle (txc_tx_t *self);

/* Checks and encodes a statement; *body becomes the caller's.  Sets the last error if it fails. */
int tx_pack (txc_tx_t *self, const txc_statement_t *statement, blob_t **body);

void tx_snapshot_destroy (tx_snapshot_t **self_p);

/* Makes handles for the n results in the body of a reply.  All are NULL after an error. */
int results_new (const blob_t *body, int n, txc_result_t **results);

#endif
