/* SPDX-License-Identifier: Apache-2.0 */
/* propagation.c - one transaction across services.  core/client/handlers/join.h describes the protocol. */
#include "config.h"

#include <ctype.h>
#include <sodium.h>
#include <string.h>
#include <strings.h>

#include "base/cut.h"
#include "base/mem.h"
#include "core/client/tables/http_status.h"
#include "core/client/tables/ticket.h"
#include "libtxcoord/client.h"
#include "libtxcoord/options.h"
#include "libtxcoord/retryable.h"
#include "libtxcoord/savepoints.h"
#include "libtxcoord/transaction.h"

/* Runs an operation that gives a ticket or a receipt. */
static int s_get_text (txc_tx_t *self, client_event_t event, char **text)
{
    if (!text)
        return tx_fail (self, TXC_EINVAL, "the argument for the ticket or the receipt is missing");
    blob_t *body = NULL;
    int rc = tx_run (self, &event, &body);
    if (rc == TXC_OK) {
        *text = strdup ((const char *) blob_data (body));
        if (!*text)
            rc = error_no_memory (&self->error);
    }
    blob_destroy (&body);
    return rc;
}

static bool s_is_lookup (const char *method)
{
    return strcasecmp (method, "GET") == 0 || strcasecmp (method, "HEAD") == 0;
}

/* --- the caller ------------------------------------------------------------------------ */

static int s_export (txc_tx_t *self, const call_request_t *request, char **ticket)
{
    if (ticket)
        *ticket = NULL;
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (self->role == TX_ALONE)
        self->role = TX_ROOT;
    savepoints_note_call (self);
    client_event_t event = {.op = OP_EXPORT, .request = request};
    return s_get_text (self, event, ticket) == TXC_OK ? TXC_OK : tx_set_rollback_only (self);
}

int txc_tx_export (txc_tx_t *self, char **ticket)
{
    return s_export (self, NULL, ticket);
}

/* The digest is cryptographic, because a user who could make two bodies collide could undo a call. */
static void s_identify (call_request_t *request, const char *method, const char *url, const char *key,
                        const void *body, size_t size)
{
    crypto_generichash_state state;
    crypto_generichash_init (&state, NULL, 0, sizeof request->identity);
    do {
        uint8_t letter = (uint8_t) toupper ((unsigned char) *method);
        crypto_generichash_update (&state, &letter, 1);
    } while (*method++);
    crypto_generichash_update (&state, (const uint8_t *) url, strlen (url) + 1);
    crypto_generichash_update (&state, (const uint8_t *) key, strlen (key) + 1);
    crypto_generichash_update (&state, body, size);
    crypto_generichash_final (&state, request->identity, sizeof request->identity);
}

int txc_tx_begin_request (txc_tx_t *self, const char *method, const char *url, const void *body,
                          size_t body_size, const char *name, const char *optional,
                          const char *idempotency_key, char **ticket)
{
    if (!method || !url) {
        int rc = tx_enter (self);
        if (rc != TXC_OK)
            return rc;
        tx_fail (self, TXC_EINVAL, "the method or the URL of the request is missing");
        return tx_set_rollback_only (self);
    }

    call_request_t request = {.is_named = name && *name,
                              .is_optional = optional && strcasecmp (optional, "true") == 0,
                              .is_lookup = s_is_lookup (method)};
    if (request.is_named)
        s_identify (&request, "", "", "", name, strlen (name));
    else if (body)
        s_identify (&request, method, url, idempotency_key ? idempotency_key : "", body, body_size);
    return s_export (self, &request, ticket);
}

int txc_tx_take_response (txc_tx_t *self, const char *ticket, int status, const char *receipt)
{
    int rc = tx_enter (self);
    if (rc == TXC_EPROTO && http_verdict (false, status) != HTTP_SUCCESS)
        return TXC_OK;

    call_response_t response = {status, receipt};
    client_event_t event = {.op = OP_RESPONSE, .text = ticket, .response = &response};
    return rc == TXC_OK ? tx_run (self, &event, NULL) : rc;
}

int txc_tx_reattach (txc_tx_t *self, const char *receipt)
{
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_run (self, &(client_event_t){.op = OP_REATTACH, .text = receipt}, NULL) : rc;
}

int txc_tx_drop (txc_tx_t *self, const char *ticket)
{
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_run (self, &(client_event_t){.op = OP_DROP, .text = ticket}, NULL) : rc;
}

/* --- the callee ------------------------------------------------------------------------ */

static int s_check_options (const txc_tx_options_t *options, errinfo_t *error)
{
    if (options->mode || options->recorded || options->commit_return || options->independent_calls)
        return error_set (
            error, TXC_EPROTO,
            "only the root can choose the options mode, recorded, commit_return and independent_calls");
    if (options->batch || options->parallel || options->nonblocking)
        return error_set (error, TXC_EPROTO,
                          "a called service cannot have the options batch, parallel and nonblocking");
    return TXC_OK;
}

static txc_tx_t *s_join (txc_client_t *client, const char *ticket, txc_tx_options_t *options,
                         errinfo_t *error)
{
    client_event_t event = {.op = OP_JOIN,
                            .text = ticket,
                            .timeout_ms = options->timeout_ms,
                            .read_only = options->read_only != 0,
                            .isolation = (uint8_t) options->isolation};
    engine_t *engine;
    engine_answer_t answer;
    if (s_check_options (options, error) != TXC_OK ||
        client_run (client, &event, &answer, &engine, error) != TXC_OK)
        return NULL;

    /* A transaction is serializable only if all its parts are. */
    ticket_t parsed;
    bool is_parsed = ticket_parse (ticket, &parsed);
    if (is_parsed && parsed.is_serializable)
        options->isolation = TXC_ISOLATION_SERIALIZABLE;

    options->timeout_ms = (uint32_t) answer.number;
    options->traceparent = NULL; /* The root has begun the transaction, so its trace is not set here. */
    txc_tx_t *self = tx_new (engine, answer.tx, options, error);
    if (!self)
        return NULL;

    self->role = TX_CALLEE;
    if (is_parsed && parsed.has_repeatable_read)
        self->least_isolation = TXC_ISOLATION_REPEATABLE_READ;
    return self;
}

txc_tx_t *txc_tx_join_sized (txc_client_t *client, const char *ticket, const txc_tx_options_t *given,
                             size_t size)
{
    errinfo_t error;
    txc_tx_options_t options;
    txc_tx_t *self = NULL;
    if (!client)
        error_set (&error, TXC_EINVAL, "the client is missing");
    else if (options_read (&options, given, size, &error) == TXC_OK)
        self = s_join (client, ticket, &options, &error);

    if (!self)
        client_set_last_error (&error);
    return self;
}

int txc_client_call_outcome (txc_client_t *client, const char *receipt)
{
    enum { ANSWER_MS = 1000 };
    if (!client || !receipt)
        return TXC_EINVAL;

    errinfo_t error;
    client_event_t event = {.op = OP_OUTCOME, .text = receipt, .timeout_ms = ANSWER_MS};
    int rc = client_run (client, &event, NULL, NULL, &error);
    return rc >= TXC_OK || rc == TXC_EINVAL || rc == TXC_EFOREIGN ? rc : TXC_PENDING;
}

int txc_tx_forbid_writes (txc_tx_t *self, const char *reason)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (self->role != TX_CALLEE)
        return tx_fail (self, TXC_EPROTO,
                        "only a called service can do this: begin the transaction as read-only");

    errinfo_t error;
    error_set (&error, TXC_ECALL, "%s", reason ? reason : "the call has written, which it must not do");
    return tx_run (self, &(client_event_t){.op = OP_FORBID_WRITES, .error = &error}, NULL);
}

int txc_tx_respond (txc_tx_t *self, const char *method, int status, const txc_error_info_t *failure)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (self->role != TX_CALLEE)
        return tx_fail (self, TXC_EPROTO, "only a called service responds: commit this transaction");

    /* A look-up may well end one of its transactions with an exception that means "not found". */
    http_verdict_t verdict = http_verdict (method && s_is_lookup (method), status);
    if (verdict == HTTP_FOUND_NOTHING)
        return txc_tx_forbid_writes (self, "it has written, and then answered with the status 404");
    if (verdict == HTTP_SUCCESS && !failure)
        return TXC_OK;

    /* The error of a database tells the caller whether another try can help. */
    tx_adopt_errors (self, false);
    error_set (&self->error, TXC_EPROTO, "it has answered with the status %d", status);
    self->has_programs_reason |= !txc_tx_is_rollback_only (self);
    bool has_text = failure && failure->text && *failure->text;
    bool is_for_caller = has_text && failure->code == TXC_ECALL;
    if (!self->for_caller && (is_for_caller || verdict != HTTP_SUCCESS))
        self->for_caller = strdup (is_for_caller ? failure->text : self->error.text);
    if (has_text)
        cut_copy (self->error.text, sizeof self->error.text, failure->text);
    if (failure && (failure->native || (failure->sqlstate && *failure->sqlstate))) {
        self->error.code = TXC_ERM;
        self->error.native = failure->native;
        copy_text (self->error.sqlstate, sizeof self->error.sqlstate, failure->sqlstate);
    }
    tx_set_rollback_only (self);
    return self->error.code = TXC_ECALL;
}

int txc_response_status (int status, int code)
{
    return http_status_after (status, code);
}

int txc_tx_detach_start (txc_tx_t *self)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (self->role != TX_CALLEE)
        return tx_fail (self, TXC_EPROTO, "only a called service detaches: commit this transaction");

    bool is_commit = true; /* Detaching prepares the branches, as a commit does. */
    tx_adopt_errors (self, is_commit);
    savepoints_check_own (self);
    tx_set_limit (self, TXC_DEFAULT_WAIT);
    self->pending = OP_DETACH;
    return TXC_OK;
}

static bool s_has_receipt (const txc_tx_t *self)
{
    return tx_is_at (self, STAGE_ENDED) && self->role == TX_CALLEE;
}

/* What a receipt tells of its failure beside the codes.  The caller decides about another try from that. */
static const char *s_detail (const txc_tx_t *self)
{
    txc_error_info_t reason = client_error_info (&self->reason, self->gtrid);
    if (reason.code != TXC_EPROTO)
        return retryable_words (&reason);
    return self->has_programs_reason ? self->for_caller : reason.text;
}

int txc_tx_detach (txc_tx_t *self, char **receipt)
{
    if (receipt)
        *receipt = NULL;

    /* A callee that has ended already gets its receipt again.  One that has failed gets a receipt, too, which
     * tells the root to roll back. */
    if (!s_has_receipt (self)) {
        int code = txc_tx_detach_start (self);
        if (code == TXC_OK)
            code = tx_operate (self, OP_DETACH);
        if (!s_has_receipt (self))
            return code;
    }

    int rc = s_get_text (self, (client_event_t){.op = OP_RECEIPT, .text = s_detail (self)}, receipt);
    if (rc != TXC_OK)
        return rc;
    self->error = self->reason;
    return self->outcome;
}
