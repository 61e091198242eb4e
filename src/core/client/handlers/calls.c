/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/handlers/calls.h"

#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "core/client/context.h"
#include "core/client/protocols/commit.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/exec.h"
#include "core/client/protocols/mixed.h"
#include "core/client/tables/savepoints.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/tx_table.h"

void calls_refuse (client_parts_t *self, client_tx_t *tx, const client_event_t *event, const errinfo_t *error)
{
    if (tx && tx->state == CLIENT_TX_ACTIVE)
        client_tx_set_reason (tx, error->code, error, NULL);
    context_complete (self->context, event->operation, error->code, error);
}

void calls_give_text (client_parts_t *self, client_tx_t *tx, const client_event_t *event, blob_t *text)
{
    if (text) {
        update_complete (self->context->update, event->operation, TXC_OK)->body = text;
        return;
    }

    errinfo_t error;
    error_no_memory (&error);
    calls_refuse (self, tx, event, &error);
}

/* Returns the call with this number if it stands in the way of a commit, and otherwise NULL. */
static client_call_out_t *s_find_call (const client_tx_t *tx, const gtrid_t *gtrid, uint64_t number)
{
    client_call_out_t *calls = ARRAY_OF (client_call_out_t, tx->calls);
    for (uint32_t i = 0; i < ARRAY_COUNT (client_call_out_t, tx->calls); i++)
        if (calls[i].number == number && gtrid_equal (gtrid, &tx->gtrid))
            return &calls[i];
    return NULL;
}

/* Returns the call that still waits for this receipt, or NULL. */
static client_call_out_t *s_call_of (const client_tx_t *tx, const receipt_t *receipt)
{
    client_call_out_t *call = s_find_call (tx, &receipt->gtrid, receipt->call);
    return call && call->state != CALL_FAILED ? call : NULL;
}

/* The calls keep their order, because the first failure is the reason of a rollback. */
static void s_close_call (client_tx_t *tx, client_call_out_t *call)
{
    tx->calls.size -= sizeof *call;
    memmove (call, call + 1, (size_t) (tx->calls.bytes + tx->calls.size - (uint8_t *) call));
}

/* Returns the call of a ticket in the same way. */
static client_call_out_t *s_call_with_ticket (const client_tx_t *tx, const char *text)
{
    ticket_t ticket;
    return tx && ticket_parse (text, &ticket) ? s_find_call (tx, &ticket.gtrid, ticket.call) : NULL;
}

static void s_drop_call (client_tx_t *tx, client_call_out_t *call)
{
    client_tx_remove_call (tx, call->number);
    s_close_call (tx, call);
}

/* --- the ticket ----------------------------------------------------------------------------- */

static int s_check_export (const client_parts_t *self, client_tx_t *tx, errinfo_t *error)
{
    int code = exec_check_open (self, tx, error);
    if (code != TXC_OK) {
        error->code = code;
        return code;
    }

    if (tx->snapshot)
        return error_set (error, TXC_EPROTO, "a snapshot cannot be exported: read it in this process");
    if (tx->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE,
                          "only a two-phase commit can call services: begin the transaction as 2pc");
    if (!tx->joined && !client_sessions_find (self->sessions, tx->gtrid.session))
        return error_set (error, TXC_ESESSION, "the transaction's session is closed");

    if (!buffer_reserve (&tx->calls, sizeof (client_call_out_t)))
        return error_no_memory (error);
    return TXC_OK;
}

static bool s_is_same (const call_request_t *one, const call_request_t *other)
{
    static const call_request_t unknown;
    return memcmp (one->identity, other->identity, sizeof one->identity) == 0 &&
           memcmp (one->identity, unknown.identity, sizeof one->identity) != 0;
}

/* Equal requests without a name may be meant to happen twice. */
static int s_check_name (const client_tx_t *tx, const call_request_t *request, errinfo_t *error)
{
    if (!request || !request->is_named)
        return TXC_OK;

    bool is_taken = false;
    const client_call_out_t *calls = ARRAY_OF (client_call_out_t, tx->calls);
    for (uint32_t i = 0; i < ARRAY_COUNT (client_call_out_t, tx->calls); i++)
        is_taken |= calls[i].state == CALL_RUNNING && s_is_same (&calls[i].request, request);
    for (uint32_t i = 0; i < ARRAY_COUNT (call_request_t, tx->done_calls); i++)
        is_taken |= s_is_same (&ARRAY_OF (call_request_t, tx->done_calls)[i], request);

    if (!is_taken)
        return TXC_OK;
    return error_set (
        error, TXC_EPROTO,
        "a call with this header Txcoord-Call is still running, or has succeeded, so both tries would "
        "commit: cancel a try before the next one, and give other calls other names");
}

/* A request replaces one earlier try, so that two equal calls which have failed need two repetitions. */
static void s_drop_earlier_try (client_tx_t *tx, call_request_t *request)
{
    client_call_out_t *calls = ARRAY_OF (client_call_out_t, tx->calls);
    for (uint32_t i = 0; i < ARRAY_COUNT (client_call_out_t, tx->calls); i++)
        if (calls[i].state != CALL_RUNNING && s_is_same (&calls[i].request, request)) {
            request->is_optional = false; /* An optional try would be gone already. */
            s_drop_call (tx, &calls[i]);
            return;
        }
}

void calls_export (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_EXPORT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;

    if (s_check_export (self, tx, &error) != TXC_OK || s_check_name (tx, event->request, &error) != TXC_OK) {
        calls_refuse (self, tx, event, &error);
        return;
    }

    client_call_out_t call = {.order = ++tx->n_calls, .has_request = event->request != NULL};
    if (event->request) {
        call.request = *event->request;
        s_drop_earlier_try (tx, &call.request);
    }

    ticket_t ticket = {.gtrid = tx->gtrid, .has_independent_calls = tx->has_independent_calls};
    if (tx->joined)
        ticket = *tx->joined;
    else
        ticket.seal = session_seal (client_sessions_find (self->sessions, tx->gtrid.session), &tx->gtrid);

    ticket.is_serializable = tx->isolation == ISOLATION_SERIALIZABLE;
    ticket.has_repeatable_read = tx->isolation == ISOLATION_REPEATABLE_READ;
    ticket.call = call.number = context_secret_number (self->context);
    ticket.left_ms = client_tx_left_ms (tx, self->context->now_ms);

    ASSERT (ticket.n_rms + tx->n_branches <= BRANCHES_MAX);
    for (uint32_t i = 0; i < tx->n_branches; i++)
        memcpy (ticket.rms[ticket.n_rms++], tx->branches[i].ref.rm, sizeof *ticket.rms);

    tx->exported = true;
    buffer_add (&tx->calls, &call, sizeof call);
    calls_give_text (self, tx, event, ticket_format (&ticket));
    client_commit_advance (self, tx);
}

/* --- the receipt ---------------- ------------------------------------------------------------- */

/* A branch that is refused here stays prepared until its agent asks the leader. */
static void s_add_branch (client_tx_t *tx, const receipt_t *receipt, const receipt_branch_t *listed,
                          errinfo_t *error)
{
    if (client_tx_branch_with_token (tx, listed->rm, listed->token)) {
        error_set (error, TXC_EINVAL, "the receipt lists a branch that the transaction already has");
        return;
    }
    if (client_tx_check_new_branch (tx, listed->rm, error) != TXC_OK)
        return;

    client_branch_t *branch = client_tx_branch_add (tx, listed->rm);
    if (!branch) {
        error_no_memory (error);
        return;
    }
    branch->call = receipt->call;
    enlisted_adopt (branch, listed, receipt->has_only_readers);
}

/* The errors of a database keep their codes, so that the caller can tell whether another try helps. */
static void s_explain_failure (const receipt_t *receipt, errinfo_t *error)
{
    const errinfo_t *cause = &receipt->error;
    bool is_of_database = cause->code == TXC_ERM || cause->code == TXC_ERMFAIL || cause->code == TXC_EBRANCH;
    int code = is_of_database && receipt->outcome == TXC_ROLLED_BACK ? cause->code : TXC_ECALL;
    error_set (error, code, "a called service has failed: %s", CUT (cause->text, 220));

    error->native = cause->native;
    memcpy (error->sqlstate, cause->sqlstate, sizeof error->sqlstate);
    memcpy (error->rm, cause->rm, sizeof error->rm);
}

static void s_note_mixed (client_tx_t *tx, const receipt_t *receipt)
{
    bool is_mixed = receipt->outcome == TXC_MIXED || receipt->outcome == TXC_HAZARD;
    if (!is_mixed || tx->callee_outcome == TXC_MIXED)
        return;

    tx->callee_outcome = receipt->outcome;
    s_explain_failure (receipt, &tx->error);
}

/* The time-out has begun the rollback.  The agents find the receipt's branches, but its mixed outcome still
 * counts. */
static void s_take_late_receipt (client_tx_t *tx, const char *text)
{
    receipt_t receipt;
    client_call_out_t *call = receipt_parse (text, &receipt) ? s_call_of (tx, &receipt) : NULL;
    if (!call)
        return;

    s_close_call (tx, call);
    s_note_mixed (tx, &receipt);
    if (client_tx_is_over (tx))
        mixed_take_from_callees (tx);
}

static bool s_status_fails (const client_call_out_t *call, bool has_written)
{
    http_verdict_t verdict = http_verdict (call->request.is_lookup, call->status);
    return call->status != HTTP_NO_RESPONSE && verdict != HTTP_SUCCESS &&
           (verdict == HTTP_FAILURE || has_written);
}

/* A service that reports success without a receipt has done its work outside of the transaction.  A look-up
 * or a redirect is taken to have changed nothing. */
static int s_miss_receipt (client_tx_t *tx, const client_call_out_t *answered, errinfo_t *error)
{
    error_set (error, TXC_ECALL,
               "a call was answered, but has brought no receipt: the service has not joined the "
               "transaction, and may have committed by itself, or a proxy has removed the header");
    bool is_harmless = answered && (answered->request.is_lookup || http_is_redirect (answered->status));
    if (!is_harmless && tx->callee_outcome == TXC_OK) {
        tx->callee_outcome = TXC_HAZARD;
        tx->error = *error;
    }
    return TXC_ECALL;
}

/* Returns the receipt's verdict.  answered: the call whose response has brought it, or NULL if the program
 * does not tell.  Sets *can_be_dropped if the call has failed, but the transaction may still commit without
 * it. */
static int s_take_receipt (client_tx_t *tx, const client_call_out_t *answered, const char *text,
                           errinfo_t *error, bool *can_be_dropped)
{
    receipt_t receipt;
    if (!text)
        return s_miss_receipt (tx, answered, error);
    if (!receipt_parse (text, &receipt))
        return error_set (error, TXC_EINVAL,
                          "this is not a receipt: pass the text of the service's detach on unchanged");

    client_call_out_t *call = s_call_of (tx, &receipt);
    if (!call || (answered && call != answered))
        return error_set (
            error, TXC_EINVAL,
            "the receipt answers no open call of this transaction: export a new ticket for each call");

    *error = (errinfo_t){.code = TXC_OK};
    for (uint64_t i = 0; i < receipt.n_branches; i++)
        s_add_branch (tx, &receipt, &receipt.branches[i], error);

    if (receipt.outcome != TXC_OK)
        s_explain_failure (&receipt, error);
    s_note_mixed (tx, &receipt);

    /* A service that answers with a failure can still have prepared its work, and a proxy can replace a
     * status. */
    bool has_written = receipt.n_branches > 0 && !receipt.has_only_readers;
    bool is_contradicted = error->code == TXC_OK && s_status_fails (call, has_written);
    if (is_contradicted)
        error_set (error, TXC_ECALL, "a called service has %sanswered with the status %d",
                   s_status_fails (call, false) ? "" : "written, and then ", call->status);
    if (error->code == TXC_OK && has_written && call->order > tx->last_writer)
        tx->last_writer = call->order;
    if (error->code == TXC_OK && call->request.is_named) {
        if (buffer_reserve (&tx->done_calls, sizeof call->request))
            buffer_add (&tx->done_calls, &call->request, sizeof call->request);
        else
            error_no_memory (error);
    }

    *can_be_dropped = receipt.outcome == TXC_ROLLED_BACK || is_contradicted;
    if (*can_be_dropped) {
        call->state = CALL_FAILED;
        call->failure = *error;
    } else
        s_close_call (tx, call);
    return error->code;
}

/* Returns the same verdict, also if the transaction has ended.  Only a call that can be dropped leaves it
 * open. */
static int s_reattach (const client_parts_t *self, client_tx_t *tx, const client_call_out_t *answered,
                       const char *receipt, errinfo_t *error)
{
    if (!tx || tx->state != CLIENT_TX_ACTIVE) {
        if (tx)
            s_take_late_receipt (tx, receipt);
        exec_check_open (self, tx, error);
        return error->code;
    }

    bool can_be_dropped = false;
    int code = s_take_receipt (tx, answered, receipt, error, &can_be_dropped);
    if (code != TXC_OK && !can_be_dropped)
        client_tx_set_reason (tx, code, error, NULL);
    return code;
}

static void s_complete (client_parts_t *self, const client_event_t *event, int code, const errinfo_t *error)
{
    context_complete (self->context, event->operation, code, code == TXC_OK ? NULL : error);
}

void calls_reattach (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_REATTACH);
    errinfo_t error;
    int code = s_reattach (self, tx_table_by_handle (self->table, event->tx), NULL, event->text, &error);
    s_complete (self, event, code, &error);
}

static int s_drop (const client_parts_t *self, client_tx_t *tx, const char *text, errinfo_t *error)
{
    int code = exec_check_open (self, tx, error);
    if (code != TXC_OK) {
        error->code = code;
        return code;
    }

    client_call_out_t *call = s_call_with_ticket (tx, text);
    if (!call)
        return error_set (error, TXC_EINVAL,
                          "only a call of this transaction can be dropped, and only if it has failed or has "
                          "brought no receipt");
    s_drop_call (tx, call);
    return TXC_OK;
}

void calls_drop (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_DROP);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;
    if (s_drop (self, tx, event->text, &error) == TXC_OK)
        context_complete (self->context, event->operation, TXC_OK, NULL);
    else
        calls_refuse (self, tx, event, &error);
}

/* --- responses over HTTP -------------------------------------------------------------------- */

void calls_take_response (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_RESPONSE);
    const call_response_t *response = event->response;
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    client_call_out_t *call = s_call_with_ticket (tx, event->text);
    errinfo_t error;
    if (!call || call->state != CALL_RUNNING) {
        error_set (&error, TXC_EINVAL, "the ticket belongs to no running call of this transaction");
        calls_refuse (self, tx, event, &error);
        return;
    }

    call->state = CALL_UNANSWERED;
    call->status = response->status;
    bool tells_success = http_verdict (call->request.is_lookup, response->status) == HTTP_SUCCESS;
    int code =
        response->receipt || tells_success ? s_reattach (self, tx, call, response->receipt, &error) : TXC_OK;

    /* After a receipt that cannot be dropped, the call stays as the reason against another try. */
    call = s_call_with_ticket (tx, event->text);
    bool may_go_on = call && (call->state == CALL_FAILED || code == TXC_OK);
    if (may_go_on && call->request.is_optional && tx->state == CLIENT_TX_ACTIVE)
        s_drop_call (tx, call);
    s_complete (self, event, tells_success ? code : TXC_OK, &error);
}

/* --- savepoints ----------------------------------------------------------------------------- */

/* Undoing such calls would be wrong for one that another thread has made meanwhile, for its own reasons. */
static bool s_has_call_since (const client_tx_t *tx, uint32_t n_calls)
{
    const client_call_out_t *calls = ARRAY_OF (client_call_out_t, tx->calls);
    for (uint32_t i = 0; i < ARRAY_COUNT (client_call_out_t, tx->calls); i++)
        if (calls[i].state == CALL_RUNNING && calls[i].order > n_calls)
            return true;
    return tx->last_writer > n_calls;
}

void calls_check_savepoint (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_SAVEPOINT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    uint32_t n_calls = tx ? tx->n_calls : 0;
    errinfo_t error = {.code = TXC_OK};

    /* After a failed statement, the agent refuses a new savepoint. */
    const client_branch_t *branch = tx ? client_tx_branch (tx, event->rm) : NULL;
    if (branch && branch->unfinished == UNFINISHED_FAILED && event->savepoint->verb == SAVEPOINT_SET)
        tx = NULL;

    if (tx && !savepoints_apply (&tx->savepoints, event->savepoint, &n_calls))
        error_no_memory (&error);
    else if (tx && event->savepoint->verb == SAVEPOINT_ROLL_BACK && s_has_call_since (tx, n_calls))
        error_set (&error, TXC_EPROTO,
                   "a rollback to a savepoint cannot undo the call of a service that was made since: call "
                   "the service outside of the savepoint, or roll the whole transaction back");

    if (error.code == TXC_OK)
        context_complete (self->context, event->operation, TXC_OK, NULL);
    else
        calls_refuse (self, tx, event, &error);
}
