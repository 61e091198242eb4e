/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transaction.h - a transaction that a program runs over HTTP, for the files that serve its requests.
 *
 * Every request can be repeated: a transaction keeps its last answer.  By default a
 * transaction is `recorded`, so if this process dies, the coordinator
 * rolls back what was not committed, and tells any txgate which of the two happened.
 *
 * A refused request rolls its transaction back: s_is_fatal in api.c has the rule.
 *
 * Only the request that holds a transaction may call the functions for it.
 */
#ifndef TXGATE_TRANSACTION_H
#define TXGATE_TRANSACTION_H

#include <pthread.h>

#include "base/hash.h"
#include "txgate/api.h"

enum { OUTCOME_MS = 200 }; /* how long the coordinator is asked for a state */

#define BY_PROGRAM "the program has rolled the transaction back"

typedef struct transaction {
    hash_node_t node;
    list_t link;        /* in the table, in the order of used_ms */
    list_t nested_link; /* in the table's list of those with a parent */
    uint64_t principal; /* principal_t.id of the key that has begun the transaction */
    uint64_t program;   /* the digest of its name, or 0 */
    _Atomic enum { PROGRAM_LIVES, PROGRAM_IS_LOST, PROGRAM_IS_CLEARED } fate; /* LOST: the sweeper has work */
    uint64_t begun_ms;
    uint32_t timeout_ms;
    char gtrid[GTRID_MAX + 1]; /* for a part, its own id */
    bool is_part;              /* of a caller's transaction; its "commit" only prepares */
    uint64_t used_ms;
    uint64_t child_ms; /* when a transaction that is nested in this one was last seen open */

    unsigned n_requests; /* that are arriving, running or being answered */
    entry_t entry;       /* while the first statement runs */

    bool held, awaited; /* by a request; at most one more waits for it */
    pthread_cond_t released;

    /* The work that requests have asked for, whether it was done or not.  The table's lock protects it. */
    json_int_t expected_statements;
    json_t *expected_connections; /* an object with the names of the resource managers */

    gateway_client_t *client;
    txc_tx_t *tx; /* NULL: it has ended */

    /* The remaining fields belong to the request that holds the transaction. */
    binding_t binding;
    json_t *plans; /* by name, whether they are read-only; NULL: the program has none, or has ended them */
    bool is_snapshot, committing;
    json_int_t statements; /* the number of the last statement */
    json_t *statement;     /* its request */
    json_t *result;        /* its answer; NULL: that was too large to keep */
    unsigned result_status;
    size_t result_size;
    json_t *rms;   /* by name: "connection" (the program's own), "database" or "service" */
    calls_t calls; /* of other services */
    int outcome;   /* TXC_PENDING until it has one */
    answer_t end;  /* once it has an outcome: the answer to its commit */
} transaction_t;

/* --- transactions.c */

/* Moves a transaction from the entries into the table, so that a stop cannot overlook it. */
void transactions_add (transaction_t *transaction, entry_t *entry);

/* Holds the transaction for this request, and returns it.  With `cancel`, first interrupts the statement of
 * the request that holds it now.  NULL: *problem says why, or has status 0 if this txgate does not know the
 * transaction. */
transaction_t *transactions_hold (const operation_t *operation, bool cancel, answer_t *problem);

/* Lets the next request hold the transaction, and returns the answer. */
answer_t transactions_release (transaction_t *self, answer_t answer);

/* Counts as a request of the transaction, but never waits for another one.  False: the caller has no such
 * transaction here, or it has ended without a commit. */
bool transactions_keep_alive (const operation_t *operation);

/* Ends the open transactions of this program, without waiting.  Those with a decision keep it. */
void transactions_lose_program (uint64_t principal, uint64_t program);

/* True if txgate is stopping, and has no open transaction any more. */
bool transactions_have_ended (void);

/* Returns the problem if a request has asked for work that was not done, or else status 0. */
answer_t transactions_check_expected (const transaction_t *self);

/* --- transaction.c */

/* The table's lock.  It also protects each transaction's `tx`, which other threads cancel. */
extern pthread_mutex_t transactions_lock;

bool transaction_is_active (const transaction_t *self);

/* The library's table also decides whether a rollback for a reason of txgate's own is worth another try. */
retry_t retry_of (int code);

/* Keeps a statement's request and its answer, in case that request is repeated. */
void transaction_keep_result (transaction_t *self, json_t *request, answer_t answer, size_t size);

/* Releases the library's transaction and the session.  A commit that is still running continues without
 * txgate. */
void transaction_drop_tx (transaction_t *self);

void transaction_destroy (transaction_t *self);

answer_t answer_commit_was_requested (void);

/* Returns a copy of the answer with which the transaction has ended. */
answer_t transaction_kept_answer (const transaction_t *self);

/* True if `rms` has this kind for the resource manager. */
bool transaction_uses_as (const transaction_t *self, const char *rm, const char *kind);

/* True if one of the program's connections has an open branch, or is lost. */
bool transaction_has_open_or_lost_connection (const transaction_t *self);

/* Hands out the present steps.  The success of the last ones would not tell the program that the databases of
 * its calls have committed, too, and would not give a part its receipt. */
answer_t transaction_steps (const transaction_t *self);

/* Ends the transaction with this outcome and answer.  Returns a copy of the answer. */
answer_t transaction_keep_answer (transaction_t *self, int outcome, answer_t answer);

/* Ends the transaction after the library's rollback, which has returned rc.  No commit was requested, and
 * none will be.  So the transaction is rolled back, even if that is not confirmed in time. */
answer_t transaction_keep_rollback (transaction_t *self, int rc, answer_t problem);

/* Rolls back without the program.  The agents end the sessions of the program's connections. */
answer_t transaction_abort (transaction_t *self, answer_t problem);

/* Does the same with a problem that has this code and text. */
void transaction_give_up (transaction_t *self, int code, const char *why);

/* True if the time-out has passed, and txgate must call transaction_time_out.  With connections of the
 * program, the library watches the time-out.  Only the steps of a rollback can then show whether the program
 * has committed a part by itself. */
bool transaction_is_overdue (const transaction_t *self);
void transaction_time_out (transaction_t *self);

/* Ends the transaction of a program that has died.  The agents end its branches. */
void transaction_leave_to_agents (transaction_t *self);

/* Returns the library's last error.  The loss of the program is retryable, although it has canceled the work.
 */
txc_error_info_t transaction_error (const transaction_t *self);

/* Asks the coordinator.  TXC_UNKNOWN if it does not answer, or has no proof. */
int operation_ask_outcome (const operation_t *operation, uint32_t wait_ms);

/* Does the same, but first has the transaction rolled back unless it is decided.  branch: from the answer to
 * a statement, or NULL. */
int operation_settle (const operation_t *operation, const char *branch, uint32_t wait_ms);

/* --- plans.c */

/* Tells the program the kind of its connection, with which it can ask for plans in later transactions. */
void plans_add_kind (transaction_t *self, const char *rm, answer_t answer);

/* Checks the member "plans" of a begin, which may be NULL.  Status 0: it is valid. */
answer_t plans_check_wishes (json_t *wishes);

/* Adds the plans that are possible now to the body of the begin's answer. */
void plans_offer (transaction_t *self, const caller_t *caller, json_t *wishes, bool is_recorded,
                  json_t *body);

/* Takes the member "ran" of the first request after the plans.  Does nothing for later ones. */
void plans_end (transaction_t *self, json_t *ran);

/* --- programs.c */

/* Sets the number of the program with this name, which is never 0.  Status 0: the name is valid. */
answer_t program_read_name (const char *name, uint64_t *program);

/* --- end.c */

/* Takes the member "reports" of a begin, which may be NULL: the replies to the last steps of earlier commits.
 * Status 0: it is valid. */
answer_t end_take_reports (const caller_t *caller, json_t *reports);

/* --- work.c */

/* The replies to the last steps of an enlist can come with the program's next request.  If they are missing,
 * that enlist fails, and the library allows only a rollback. */
void transaction_take_replies (transaction_t *self, const operation_t *operation);

#endif
