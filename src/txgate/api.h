/* SPDX-License-Identifier: Apache-2.0 */
/*
 * api.h - the internal interface of the files that serve transactions over HTTP (/v1).
 *
 *   api.c           routes each request to an operation
 *   problem.c       the answers for requests that have failed
 *   clients.c       keys, and the sessions that txgate opens with them
 *   transactions.c  the table of transactions; transaction.c has the answers of one
 *   begin.c         the request that begins a transaction; work.c and end.c serve the later ones
 *   plans.c         the steps that a program gets in advance
 *   programs.c      the requests with which a program shows that it lives
 *   oneshot.c       a whole transaction in one request
 *   snapshot.c      the begin of a transaction that reads a snapshot
 *   statement.c     the statements of a request, and their answer
 *   values.c        parameters and results
 *   budget.c        limits the memory of large results
 *   enlist.c        the steps on the program's own connections
 *   strays.c        finds the connections that have left their branches, when no steps can ask them
 *   calls.c         the tickets and receipts of a transaction that calls other services
 *   response.c      the response with which a called service is about to answer its caller
 *
 * doc/guide/http.md and openapi.json describe the interface.  Every function may be
 * called by any thread.
 */
#ifndef TXGATE_API_H
#define TXGATE_API_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include <txcoord/txc_enlist.h>

#include "base/bounds.h"
#include "base/drain.h"
#include "base/list.h"
#include "net/keyring.h"

/* The most values in one request or result.  In memory, a JSON value takes up to a hundred times its text. */
enum { API_VALUES_MAX = 100000 };

/* An HTTP answer.  Functions that only check something return status 0 for "no objection". */
typedef struct answer {
    unsigned status;
    json_t *body; /* the receiver owns it; NULL: no body.  From status 400 on, a problem of RFC 9457 */
} answer_t;

/* After an error, the caller may repeat nothing, the request, or the whole transaction. */
typedef enum retry { RETRY_NO, RETRY_REQUEST, RETRY_TRANSACTION } retry_t;

enum { API_LARGE_RESULT = 256 << 10 }; /* bytes, as values_size counts them */

/* The share of one request in the memory for results.  It begins with zeros. */
typedef struct claim {
    list_t link;
    const txc_client_t *client; /* is only compared */
    size_t size;                /* 0: the request has no share */
} claim_t;

/* The sender of a request. */
typedef struct caller {
    key_pair_t key;
    principal_t principal; /* without endpoints */
    int socket;            /* the request's socket, which stays open until the answer */
    claim_t *claim;        /* of the request */
} caller_t;

/* --- api.c */

typedef struct api_config {
    const char *endpoints, *keyring; /* must stay valid */
    bool asks_with_keyring;          /* txgate's own requests to the daemons use this keyring, too */
    unsigned max_connections;        /* of the server */
} api_config_t;

/* Says which try of a transaction the request belongs to, from 1. */
#define API_TRY_HEADER "Txcoord-Try"

typedef struct api_request {
    const caller_t *caller;
    const char *method, *path; /* path: after /v1 */
    const char *base;          /* "http://HOST" */
    const char *content_type;  /* NULL: none */
    const char *traceparent;   /* the header; NULL: none */
    const char *tries;         /* the header API_TRY_HEADER; NULL: none */
    bool has_idempotency_key;  /* the header Idempotency-Key */
    const char *body;
    size_t size;
    answer_t refusal; /* the server's answer, if it has refused the headers or the body; otherwise status 0 */
} api_request_t;

void api_start (const api_config_t *config);

/* Rolls back what is open.  No request may be running. */
void api_stop (void);

/* Notes the work that a request asks for, as soon as its headers have come.  The transaction cannot commit
 * without this work, even if the body never arrives.  Writes the id of the request's transaction, or "".  For
 * an id, transaction_request_ends must follow. */
void api_expect (const api_request_t *request, char gtrid[GTRID_MAX + 1]);

/* Can wait for as long as a statement takes. */
answer_t api_serve (const api_request_t *request);

/* Counts an answer. */
void api_count (unsigned status);

/* Prints txgate's own metrics. */
void api_print_metrics (FILE *out);

/* --- budget.c */

/* Waits until there is memory to convert and send a result of this size (values_size). */
void budget_claim (claim_t *self, txc_client_t *client, size_t size);
void budget_release (claim_t *self);

/* --- problem.c */

/* True if the text is valid UTF-8. */
bool api_is_text (const char *text);

/* Makes the answer for a failure.  code is one of the TXC_ codes. */
answer_t api_problem (unsigned status, int code, retry_t retry, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

/* The same for an error of the library, with what the resource manager has said. */
answer_t api_error (unsigned status, const txc_error_info_t *error, retry_t retry);

/* Returns the word for an outcome, such as "committed".  The second function adds it to an answer, as
 * "state". */
const char *api_state_name (int outcome);
answer_t answer_with_state (answer_t answer, int outcome);

/* The answer to a commit whose transaction has not ended as committed.  error: why; NULL: nobody knows. */
answer_t answer_not_committed (int outcome, const txc_error_info_t *error);

/* The problem for a body that jansson could not unpack. */
answer_t api_invalid (const json_error_t *error);

/* --- clients.c */

typedef struct gateway_client gateway_client_t;

void clients_start (const api_config_t *config);
void clients_stop (void);

/* Reads the keyring again.  If it is valid, new transactions get new sessions, and open ones keep theirs. */
void clients_reload (void);

/* True if the keyring exists, or has existed since the start. */
bool keys_are_used (void);

/* Returns the digest of the keyring in use, or 0.  *refusal says why a newer file was refused, or is
 * empty. */
uint64_t keys_digest (errinfo_t *refusal);

/* Returns the token in a header Authorization, which may be NULL; "" if it has no bearer token. */
const char *key_of_bearer (const char *authorization);

/* Returns the rm= of the monitor or operator with this secret key, which the caller frees, and which can be
 * "". NULL: the keyring, as it is now, has no such monitor or operator. */
char *key_console_rms (const char *secret);

/* The paths of a secret key and of the keyring, for code that reads both from files. */
typedef struct key_files {
    int fd; /* of the key, in memory; -1: there is none */
    char key[32], keyring[32];
} key_files_t;

/* False: txgate has too many open files.  key_files_close must follow in both cases. */
bool key_files_open (key_files_t *self, const char *secret);
void key_files_close (key_files_t *self);

/* Finds the principal of a bearer key in the keyring, as it is now.  Status 0: found.  caller_clear must
 * follow. */
answer_t caller_find (const char *authorization, caller_t *caller);

/* Status 0: the caller may use this resource manager. */
answer_t caller_check_rm (const caller_t *caller, const char *rm);
void caller_clear (caller_t *caller);

/* A client that asks for outcomes has no transactions: the library answers for its own ones from memory, and
 * would not tell how the slowest branch has ended. */
typedef enum client_use { FOR_TRANSACTIONS, FOR_OUTCOMES } client_use_t;

/* Returns a client with the caller's key, which must be given back; NULL: *problem says why. */
gateway_client_t *client_take (const caller_t *caller, client_use_t use, answer_t *problem);
txc_client_t *client_library (const gateway_client_t *self);

/* Begins a transaction with the caller's key, or joins the one of the ticket if that is not NULL.  *client_p
 * must be given back after the transaction is destroyed.  NULL: *problem says why. */
txc_tx_t *client_begin (const caller_t *caller, const char *ticket, const txc_tx_options_t *options,
                        gateway_client_t **client_p, answer_t *problem);
void client_give_back (gateway_client_t **self_p);

/* Closes the sessions that nobody needs any more. */
void clients_sweep (void);

/* --- transactions.c, begin.c, work.c and end.c */

/* A called service works in a "part" of its caller's transaction.  One txgate can have the caller and several
 * parts, so each part gets an id of its own: this prefix and random digits.  No other txgate knows that id.
 */
#define PART_PREFIX "part-"
bool transaction_id_is_part (const char *id);

void transactions_start (const api_config_t *config);

/* Takes one step of the planned stop, and is repeated until it returns true: no transaction is open any more,
 * and none will begin. */
bool transactions_drain (const drain_t *drain);

/* Cancels all transactions whose commit was not requested, with their statements. */
void transactions_interrupt (void);
void transactions_stop (void);
unsigned transactions_open (void);

/* The first work of a transaction, while it runs or waits at an agent: a begin with its snapshot, a first
 * statement, or a one-shot transaction.  txgate cancels this work if its caller leaves. */
typedef struct entry {
    txc_tx_t *tx;
    char parent[GTRID_MAX + 1]; /* the transaction in which this one is nested, or "" */
    bool is_part;               /* tx has joined the transaction of a caller */
    const char *rm;             /* the database of the first statement, or NULL */
    bool is_repeatable;         /* the caller can repeat its request on another connection */

    /* transactions.c sets the remaining fields. */
    list_t link;
    uint64_t principal; /* principal_t.id */
    uint64_t since_ms;
    int socket;       /* of the caller; -1: it is no longer watched */
    uint64_t left_ms; /* when the caller was found to have left; 0: it has not */
} entry_t;

/* Admits the first work of a transaction, without waiting.  Status 0: transactions_leave must follow. */
answer_t transactions_enter (const caller_t *caller, entry_t *entry);
void transactions_leave (entry_t *entry);

/* Adds the options of a request to *options, which then points into the request and the body.  Status 0: they
 * are valid. */
answer_t transaction_options (const api_request_t *request, json_t *body, txc_tx_options_t *options);

/* Returns the member "pending" of a committed transaction's answer: who has yet to apply the commit. */
json_t *answer_pending (txc_tx_t *tx);

/* Returns the member `timings` of an answer to a commit. */
json_t *answer_timings (txc_tx_t *tx);

/* The arguments of an operation on a transaction, as the request has given them. */
typedef struct operation {
    const caller_t *caller;
    const char *gtrid;
    const char
        *name; /* the last part of the path: a statement's number, a resource manager, or a call's name */
    json_t *body;
    json_t *done; /* the member "done" of the body, with the replies to steps; NULL: none */
    json_t *ran;  /* the member "ran", with the replies to plans; NULL: none */
} operation_t;

answer_t transaction_begin (const api_request_t *request, json_t *body);
answer_t transaction_execute (const operation_t *operation);
answer_t transaction_enlist (const operation_t *operation);
answer_t transaction_export (const operation_t *operation);
answer_t transaction_reattach (const operation_t *operation);
answer_t transaction_take_response (const operation_t *operation);
answer_t transaction_check_savepoints (const operation_t *operation);
answer_t transaction_drop (const operation_t *operation);
answer_t transaction_commit (const operation_t *operation);
answer_t transaction_roll_back (const operation_t *operation);

/* Unlike transaction_roll_back, this lets the program end the branches on its own connections. */
answer_t transaction_roll_back_in_steps (const operation_t *operation);
answer_t transaction_state (const operation_t *operation);

/* A transaction is not silent while one of its requests arrives, runs or is answered.  If the first function
 * returns true, the second one must follow. */
bool transaction_request_begins (const operation_t *operation);
void transaction_request_ends (const char *gtrid);

/* The next three functions do nothing unless the caller has begun the transaction, and it is active. */

/* From now on the transaction commits only if this statement has run. */
void transaction_expect_statement (const operation_t *operation);

/* From now on the transaction commits only if this connection has begun its branch. */
void transaction_expect_connection (const operation_t *operation);

/* Rolls the transaction back, because a request was refused.  Adds the state to the refusal. */
void transaction_refuse (const operation_t *operation, answer_t *refusal);

/* --- plans.c */

/* Checks the member "ran" of a request.  Status 0: it is valid. */
answer_t plans_check_ran (json_t *ran);

/* --- programs.c */

/* Serves the request that a program keeps waiting.  Rolls its transactions back if the connection closes. */
answer_t program_wait (const api_request_t *request, const char *name);

/* Serves the request that keeps a list of transactions alive. */
answer_t program_keep_alive (const api_request_t *request, json_t *body);

/* --- receipts.c */

/* Serves the request by which called services learn how their work has ended. */
answer_t receipts_tell_outcomes (const api_request_t *request, json_t *body);

/* --- oneshot.c */

answer_t oneshot_run (const api_request_t *request, json_t *body);

/* --- snapshot.c */

/* Takes a snapshot in a new transaction.  rms: the request's member "snapshot".  Status 0: the snapshot is
 * whole.  Otherwise the transaction must be destroyed. */
answer_t snapshot_take (const caller_t *caller, txc_tx_t *tx, const json_t *rms);

/* --- statement.c */

/* The statements of a request.  They point into its JSON. */
typedef struct statements {
    int n;
    bool is_list;           /* the request has the member "statements", and not a single statement */
    txc_statement_t *all;   /* for the library */
    txc_result_t **results; /* the library stores them here */
    struct statement_data *data;
} statements_t;

/* Each reads the statements of a request: an array, or the body of a numbered statement.  Status 0: they are
 * valid, and the caller may use their resource managers.  statements_clear must follow in any case. */
answer_t statements_read_list (statements_t *self, const caller_t *caller, const json_t *list);
answer_t statements_read_body (statements_t *self, const caller_t *caller, json_t *body);
void statements_clear (statements_t *self);

/* True if this statement calls a service. */
bool statements_is_call (const statements_t *self, int index);

/* Adds the index of the failed statement to the problem of a list.  -1: no single statement is the cause. */
answer_t statements_blame (const statements_t *self, int index, answer_t problem);

/* Returns the sum of values_size for all results. */
size_t statements_result_size (const statements_t *self);

/* Returns one result with status 200, or the problem that JSON cannot hold it.  *room: how many values the
 * answer may still have; it is reduced by those of this result. */
answer_t statements_result (const statements_t *self, int index, int64_t *room);

/* Does the same for all results, in the form of the request. */
answer_t statements_answer (const statements_t *self);

/* --- values.c */

/* True if there is a number with a fraction or an exponent anywhere in it. */
bool values_have_fraction (const json_t *json);

/* Converts an element of "params".  The parameter points into json, or to *owned, which the caller frees.
 * False: it is not valid. */
bool values_param (const json_t *json, txc_param_t *param, char **owned);

/* Returns about how many bytes values_result needs for this result. */
size_t values_size (const txc_result_t *result);

/* Returns {"columns", "rows", "affected"}; NULL: a text is not UTF-8. */
json_t *values_result (const txc_result_t *result);

/* --- calls.c */

enum { HTTP_STATUS_MIN = 100, HTTP_STATUS_MAX = 999 };

/* What txgate knows of the calls of one transaction. */
typedef struct calls {
    json_t *by_name;
    json_int_t n_checks; /* the number of the last check of savepoints that has passed */
} calls_t;

/* Each of these serves a request for the call or the check operation->name, and repeats its answer to a
 * repeated request.  Status 0: the library has failed, and the transaction can only be rolled back. */
answer_t calls_export (calls_t *calls, txc_tx_t *tx, const operation_t *operation);
answer_t calls_take_response (calls_t *calls, txc_tx_t *tx, const operation_t *operation);
answer_t calls_reattach (calls_t *calls, txc_tx_t *tx, const operation_t *operation);
answer_t calls_drop (calls_t *calls, txc_tx_t *tx, const operation_t *operation);
answer_t calls_check_savepoints (calls_t *calls, txc_tx_t *tx, const operation_t *operation);

/* --- response.c */

typedef struct response {
    const char *method; /* of the caller's request; NULL: the service has described no response */
    int status;
    bool has_failure;
    txc_sql_reply_t failure;
    const char *reason; /* the failure in words for the caller, or NULL */
} response_t;

/* Reads the member "response" of a commit or a rollback, which can be NULL.  *self then points into it.
 * Status 0: it is valid. */
answer_t response_read (json_t *json, bool is_part, response_t *self);

/* Lets the library decide whether the part is prepared or rolled back. */
void response_announce (const response_t *self, txc_tx_t *tx);

/* Adds "response_status" to an answer that tells how the part has ended. */
answer_t response_add_status (const response_t *self, answer_t answer);

/* --- strays.c */

/* The sessions of PostgreSQL that could write after a ROLLBACK of the program. */
typedef struct strays {
    json_t *processes; /* their ids, by resource manager; NULL: there is none */
} strays_t;

/* Takes the reply to the step that has begun the branch of a connection without a pid. */
void strays_note (strays_t *self, const txc_step_t *step);

/* Rolls back as txc_tx_rollback does.  The result is TXC_HAZARD if one of the sessions has left its branch.
 * No step that ends a branch may have been handed out. */
int strays_roll_back (const strays_t *self, txc_client_t *client, txc_tx_t *tx);

/* --- enlist.c */

typedef enum binding_task { BINDING_IDLE, BINDING_ENLIST, BINDING_COMMIT, BINDING_ROLLBACK } binding_task_t;

/* txgate's side of a program that runs SQL on its own connections: the operation of the library that is
 * running for a transaction, and its steps (txc_steps.h). */
typedef struct binding {
    binding_task_t task;
    char rm[RM_NAME_MAX + 1]; /* of BINDING_ENLIST */
    bool lacks_pid;           /* that connection leads to PostgreSQL, and has no pid */
    strays_t strays;
    txc_step_t *steps;                   /* the program has not replied to these; NULL: none */
    char round[24 + BQUAL_MAX];          /* the name under which they were handed out */
    char deciding_branch[BQUAL_MAX + 1]; /* of a commit in one phase that was handed out, in capitals */
    unsigned rounds;
    bool has_read_only; /* the program has declared a connection read-only */
    bool has_one_phase; /* a commit in one phase was handed out */
    bool is_abandoned;  /* the program runs no more steps, so all count as lost */
} binding_t;

/* These three read a part of a request.  Status 0: it is valid. */
answer_t binding_read_connection (json_t *body, txc_connection_t *connection);
answer_t binding_read_reply (json_t *json, txc_sql_reply_t *reply);
answer_t binding_check_done (json_t *done);

/* Returns the deciding branch that the round of `done` names, in `text`, or NULL.  done can be NULL. */
const char *binding_deciding_branch (const json_t *done, char text[BQUAL_MAX + 1]);

/* True if the program has run steps, but no commit in one phase.  Each was checked, or is NULL. */
bool binding_is_two_phase (const json_t *done, const json_t *ran);

/* Takes the replies, if they are for the present steps.  done was checked, or is NULL. */
void binding_take_replies (binding_t *self, const json_t *done);

/* Continues the task.  Returns its result, or TXC_PENDING: the program must get binding_answer. */
int binding_advance (binding_t *self, txc_tx_t *tx);

/* Ends the task without the program, and returns its result. */
int binding_finish (binding_t *self, txc_tx_t *tx);

/* Returns the statements of a step as an array. */
json_t *binding_statements (const txc_step_t *step);

/* Hands out the present steps.  must_report: the program must send the replies even to the last ones. */
answer_t binding_answer (const binding_t *self, bool must_report);

#endif
