/*
 * api.h - the internal interface of the files that serve transactions over HTTP (/v1).
 *
 *   api.c           routes each request to an operation
 *   clients.c       keys, and the sessions that txgate opens with them
 *   transactions.c  the table of transactions, and the operations
 *   values.c        parameters and results
 *   own.c           SQL for the program's own connections
 *
 * doc/http.md and openapi.json describe the interface.  Every function may be
 * called by any thread.
 */
#ifndef TXGATE_API_H
#define TXGATE_API_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include <txcoord/txc_enlist.h>

#include "net/keyring.h"

/* Of one request or result.  In memory, a JSON value takes up to a hundred times its text. */
enum { API_VALUES_MAX = 100000 };

typedef struct answer {
    unsigned status;
    json_t *body; /* the receiver owns it; NULL: no body.  From status 400 on, a problem of RFC 9457 */
} answer_t;

/* After an error, the caller may repeat nothing, the request, or the whole transaction. */
typedef enum retry { RETRY_NO, RETRY_REQUEST, RETRY_TRANSACTION } retry_t;

/* The sender of a request. */
typedef struct caller {
    key_pair_t key;
    principal_t principal; /* without endpoints */
} caller_t;

/* --- api.c */

typedef struct api_config {
    const char *endpoints, *keyring; /* must stay valid */
    unsigned max_transactions;
} api_config_t;

typedef struct api_request {
    const caller_t *caller;
    const char *method, *path; /* path: after /v1 */
    const char *base;          /* "http://HOST" */
    const char *content_type;  /* NULL: none */
    const char *traceparent;   /* the header; NULL: none */
    const char *body;
    size_t size;
    answer_t refusal; /* the server's answer, if it has refused the headers or the body; otherwise status 0 */
} api_request_t;

void api_start (const api_config_t *config);
/* Rolls back what is open.  No request may be running. */
void api_stop (void);
/* Notes the work that a request asks for, as soon as its headers have come.  The transaction cannot commit
 * without this work, even if the body never arrives. */
void api_expect (const api_request_t *request);
/* Can wait for as long as a statement takes. */
answer_t api_serve (const api_request_t *request);
/* Counts an answer. */
void api_count (unsigned status);
/* Prints txgate's own metrics. */
void api_print_metrics (FILE *out);

/* True if it is valid UTF-8. */
bool api_is_text (const char *text);
/* code: a TXC_ code. */
answer_t api_problem (unsigned status, int code, retry_t retry, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));
/* The same for an error of the library, with what the resource manager has said. */
answer_t api_error (unsigned status, const txc_error_info_t *error, retry_t retry);

/* --- clients.c */

typedef struct gate_client gate_client_t;

void clients_start (const api_config_t *config);
void clients_stop (void);
/* Reads the keyring again.  If it is valid, new transactions get new sessions, and open ones keep theirs. */
void clients_reload (void);
/* True if the keyring exists, or has existed since the start. */
bool keys_are_used (void);
/* Returns the token in a header Authorization, which may be NULL; "" if it has no bearer token. */
const char *key_of_bearer (const char *authorization);
/* True if the keyring, as it is now, has a monitor or an operator with this secret key. */
bool key_may_monitor (const char *secret);
/* Finds the owner of a bearer key in the keyring, as it is now.  Status 0: found.  caller_clear must follow.
 */
answer_t caller_find (const char *authorization, caller_t *caller);
void caller_clear (caller_t *caller);

/* A client that asks for outcomes has no transactions: the library answers for its own ones from memory, and
 * would not tell how the slowest branch has ended. */
typedef enum client_use { FOR_TRANSACTIONS, FOR_OUTCOMES } client_use_t;
/* Returns a client with the caller's key, which must be given back; NULL: *problem says why. */
gate_client_t *client_take (const caller_t *caller, client_use_t use, answer_t *problem);
txc_client_t *client_library (const gate_client_t *self);
/* The answer if the library has failed to open a session or to begin a transaction. */
answer_t client_problem (const txc_error_info_t *error);
void client_give_back (gate_client_t **self_p);
/* Closes the sessions that nobody needs any more. */
void clients_sweep (void);

/* --- transactions.c */

void transactions_start (const api_config_t *config);
/* Cancels all whose commit was not requested, with their statements. */
void transactions_interrupt (void);
void transactions_stop (void);
unsigned transactions_open (void);

/* The arguments of an operation on a transaction, as the request has given them. */
typedef struct operation {
    const caller_t *caller;
    const char *gtrid;
    const char *name; /* the last part of the path: a statement's number, or a resource manager */
    json_t *body;
} operation_t;

answer_t transaction_begin (const api_request_t *request, json_t *body);
answer_t transaction_execute (const operation_t *operation);
answer_t transaction_enlist (const operation_t *operation);
answer_t transaction_commit (const operation_t *operation);
answer_t transaction_roll_back (const operation_t *operation);
answer_t transaction_state (const operation_t *operation);

/* The next three functions do nothing unless the caller has begun the transaction, and it is active. */

/* From now on the transaction commits only if this statement has run. */
void transaction_expect_statement (const operation_t *operation);
/* From now on the transaction commits only if this connection has got its SQL. */
void transaction_expect_connection (const operation_t *operation);
/* Rolls the transaction back, because a request was refused.  Adds the state to the refusal. */
void transaction_refuse (const operation_t *operation, answer_t *refusal);

/* --- values.c */

/* True if there is a number with a fraction or an exponent anywhere in it. */
bool values_have_fraction (const json_t *json);
/* Converts an element of "params".  The parameter points into json, or to *owned, which the caller frees.
 * False: it is not valid. */
bool values_param (const json_t *json, txc_param_t *param, char **owned);
/* Returns {"columns", "rows", "affected"}; NULL: a text is not UTF-8. */
json_t *values_result (const txc_result_t *result);

/* --- own.c */

typedef enum own_dialect { OWN_POSTGRESQL, OWN_MARIADB, OWN_MYSQL } own_dialect_t;

typedef struct own {
    own_dialect_t dialect;
    txc_isolation_t isolation;
    unsigned timeout_s;
    const char *rm;
} own_t;

/* Makes a connection of the program a branch of tx.  Returns what txc_tx_enlist_cb does.  On success, *sql is
 * {"begin", "prepare", "rollback"}, and *run the statements that follow the decision to commit, or NULL. */
int own_enlist (txc_tx_t *tx, const own_t *own, json_t **sql, json_t **run);

#endif
