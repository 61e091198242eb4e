/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calls.c - the tickets and receipts of a transaction that calls other services (txc_propagation.h).
 *
 * The program names each call.  Under that name txgate keeps an object with these members, so that a
 * repeated request has no further effect:
 *
 *   ticket    from the first request on
 *   response  once the program has sent it: the body of that request
 *   receipt   once the program has sent it; null: the response had none
 *   problem   the answer to that response or receipt, if the call has failed
 *   dropped   once the program has given the call up
 *
 * A request that gets lost needs no note, because the library commits only if each ticket has a good receipt
 * or was dropped.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "base/id.h"
#include "txgate/api.h"

enum { CALLS_MAX = 1000 }; /* of one transaction; a ticket and a receipt take up to 6 kB */

static const char *s_text_of (const json_t *object, const char *member)
{
    return json_string_value (json_object_get (object, member));
}

static const char *s_ticket_of (const json_t *call)
{
    return s_text_of (call, "ticket");
}

static answer_t s_no_such_call (void)
{
    return api_problem (422, TXC_EPROTO, RETRY_NO, "no call has this name: get its ticket first");
}

static answer_t s_invalid_receipt (void)
{
    return api_problem (400, TXC_EINVAL, RETRY_NO, "receipt must be a string, or null if there was none");
}

static answer_t s_check_empty (json_t *body)
{
    json_error_t error;
    return json_unpack_ex (body, &error, JSON_STRICT, "{}") ? api_invalid (&error) : (answer_t){0};
}

/* --- savepoints --- */

/* The list can be NULL.  Status 0: it is valid. */
static answer_t s_read_savepoints (const json_t *list)
{
    const char *rm, *sql;
    json_error_t error;
    if (list && !json_is_array (list))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "savepoints must be a list of statements");
    for (size_t i = 0; i < json_array_size (list); i++)
        if (json_unpack_ex (json_array_get (list, i), &error, JSON_STRICT, "{ss ss}", "rm", &rm, "sql", &sql))
            return api_invalid (&error);
    return (answer_t){0};
}

/* Returns false if the transaction can only be rolled back. */
static bool s_check_savepoints (txc_tx_t *tx, const json_t *list)
{
    for (size_t i = 0; i < json_array_size (list); i++) {
        const json_t *statement = json_array_get (list, i);
        if (txc_tx_check_savepoints (tx, s_text_of (statement, "rm"), s_text_of (statement, "sql")) != TXC_OK)
            return false;
    }
    return true;
}

answer_t calls_check_savepoints (calls_t *calls, txc_tx_t *tx, const operation_t *operation)
{
    json_t *list;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{so}", "savepoints", &list))
        return api_invalid (&error);
    answer_t problem = s_read_savepoints (list);
    if (problem.status)
        return problem;

    char *end;
    json_int_t number = strtoll (operation->name, &end, 10);
    bool is_repeated = number > 0 && number == calls->n_checks;
    if (*end || (!is_repeated && number != calls->n_checks + 1))
        return api_problem (422, TXC_EPROTO, RETRY_NO, "the next check of savepoints has the number %lld",
                            (long long) calls->n_checks + 1);
    if (!is_repeated && !s_check_savepoints (tx, list))
        return (answer_t){0};

    calls->n_checks = number;
    return (answer_t){200, json_object()};
}

/* --- tickets --- */

/* The members of "request".  All are NULL for a call that does not go over HTTP. */
typedef struct request {
    const char *method, *url, *body, *name, *optional, *idempotency_key;
} request_t;

static answer_t s_read_call (json_t *body, request_t *request, json_t **savepoints)
{
    json_t *json = NULL;
    json_error_t error;
    if (json_unpack_ex (body, &error, JSON_STRICT, "{s?o s?o}", "request", &json, "savepoints", savepoints))
        return api_invalid (&error);
    if (json &&
        json_unpack_ex (json, &error, JSON_STRICT, "{ss ss s?s s?s s?s s?s}", "method", &request->method,
                        "url", &request->url, "body", &request->body, "call", &request->name, "optional",
                        &request->optional, "idempotency_key", &request->idempotency_key))
        return api_invalid (&error);
    return s_read_savepoints (*savepoints);
}

static int s_begin_call (txc_tx_t *tx, const request_t *request, char **ticket)
{
    if (!request->method)
        return txc_tx_export (tx, ticket);
    return txc_tx_begin_request (tx, request->method, request->url, request->body,
                                 request->body ? strlen (request->body) : 0, request->name, request->optional,
                                 request->idempotency_key, ticket);
}

answer_t calls_export (calls_t *calls, txc_tx_t *tx, const operation_t *operation)
{
    json_t *call = json_object_get (calls->by_name, operation->name);
    if (!name_is_valid (operation->name))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "name the call by a number, or by a short word");
    if (!call && json_object_size (calls->by_name) == CALLS_MAX)
        return api_problem (413, TXC_ELIMIT, RETRY_NO, "a transaction can make %d calls", CALLS_MAX);
    if (json_object_size (call) > 1)
        return api_problem (422, TXC_EPROTO, RETRY_NO, "this call has ended: give the next one a new name");

    request_t request = {0};
    json_t *savepoints = NULL;
    answer_t problem = s_read_call (operation->body, &request, &savepoints);
    if (problem.status)
        return problem;

    if (!call) {
        char *ticket;
        if (!s_check_savepoints (tx, savepoints) || s_begin_call (tx, &request, &ticket) != TXC_OK)
            return (answer_t){0};
        call = json_pack ("{ss}", "ticket", ticket);
        json_object_set_new (calls->by_name, operation->name, call);
        free (ticket);
    }
    return (answer_t){200, json_pack ("{ss}", "ticket", s_ticket_of (call))};
}

/* --- the end of a call --- */

/* The transaction stays active, because the program can drop or repeat the call. */
static void s_keep_problem (json_t *call, txc_tx_t *tx)
{
    txc_error_info_t error = txc_tx_error (tx);
    answer_t problem = answer_not_committed (TXC_ROLLED_BACK, &error);
    json_object_set_new (problem.body, "state", json_string ("active"));
    json_object_set_new (call, "problem", problem.body);
}

static answer_t s_verdict (const json_t *call)
{
    const json_t *problem = json_object_get (call, "problem");
    return problem ? (answer_t){409, json_deep_copy (problem)} : (answer_t){200, json_object()};
}

answer_t calls_take_response (calls_t *calls, txc_tx_t *tx, const operation_t *operation)
{
    json_t *call = json_object_get (calls->by_name, operation->name), *receipt = json_null();
    int status;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{si s?o}", "status", &status, "receipt",
                        &receipt))
        return api_invalid (&error);
    if (status != 0 && (status < HTTP_STATUS_MIN || status > HTTP_STATUS_MAX))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "status must be that of the response, or 0 if none has arrived");
    if (!json_is_string (receipt) && !json_is_null (receipt))
        return s_invalid_receipt();
    if (!call)
        return s_no_such_call();

    const json_t *earlier = json_object_get (call, "response");
    if (earlier ? !json_equal (earlier, operation->body) : json_object_size (call) > 1)
        return api_problem (422, TXC_EPROTO, RETRY_NO, "this call has another response, or was dropped");
    if (!earlier &&
        txc_tx_take_response (tx, s_ticket_of (call), status, json_string_value (receipt)) != TXC_OK)
        s_keep_problem (call, tx);

    json_object_set (call, "response", operation->body);
    return s_verdict (call);
}

/* Returns false if the transaction can only be rolled back. */
static bool s_take_receipt (json_t *call, txc_tx_t *tx, json_t *receipt)
{
    int rc = txc_tx_reattach (tx, json_string_value (receipt));
    if (rc != TXC_OK && txc_tx_is_rollback_only (tx))
        return false;

    json_object_set (call, "receipt", receipt);
    if (rc != TXC_OK)
        s_keep_problem (call, tx);
    return true;
}

answer_t calls_reattach (calls_t *calls, txc_tx_t *tx, const operation_t *operation)
{
    json_t *call = json_object_get (calls->by_name, operation->name), *receipt;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{so}", "receipt", &receipt))
        return api_invalid (&error);
    if (!json_is_string (receipt) && !json_is_null (receipt))
        return s_invalid_receipt();
    if (!call)
        return s_no_such_call();

    const json_t *earlier = json_object_get (call, "receipt");
    if (earlier ? !json_equal (earlier, receipt) : json_object_size (call) > 1)
        return api_problem (422, TXC_EPROTO, RETRY_NO, "this call has another receipt, or was dropped");
    if (!earlier && !s_take_receipt (call, tx, receipt))
        return (answer_t){0};
    return s_verdict (call);
}

answer_t calls_drop (calls_t *calls, txc_tx_t *tx, const operation_t *operation)
{
    json_t *call = json_object_get (calls->by_name, operation->name);
    answer_t problem = call ? s_check_empty (operation->body) : s_no_such_call();
    if (problem.status)
        return problem;

    if (!json_object_get (call, "dropped") && txc_tx_drop (tx, s_ticket_of (call)) != TXC_OK)
        return (answer_t){0};
    json_object_set_new (call, "dropped", json_true());
    return (answer_t){200, json_object()};
}
