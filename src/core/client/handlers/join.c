/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/handlers/join.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/protocols/callee.h"
#include "core/client/protocols/commit.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/exec.h"
#include "core/client/protocols/mixed.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/tx_table.h"

/* The work of the call is missing, so the transaction can only be rolled back.  tx can be NULL. */
static void s_refuse (client_parts_t *self, client_tx_t *tx, const client_event_t *event,
                      const errinfo_t *error)
{
    if (tx && tx->state == CLIENT_TX_ACTIVE)
        client_tx_set_reason (tx, error->code, error, NULL);
    context_complete (self->context, event->operation, error->code, error);
}

/* Completes the operation with a ticket or a receipt.  text NULL: there was no memory for it. */
static void s_give (client_parts_t *self, client_tx_t *tx, const client_event_t *event, blob_t *text)
{
    if (text) {
        update_complete (self->context->update, event->operation, TXC_OK)->body = text;
        return;
    }

    errinfo_t error;
    error_no_memory (&error);
    s_refuse (self, tx, event, &error);
}

/* --- the caller's ticket -------------------------------------------------------------------- */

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

void join_export (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_EXPORT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;

    if (s_check_export (self, tx, &error) != TXC_OK) {
        s_refuse (self, tx, event, &error);
        return;
    }

    ticket_t ticket = {.gtrid = tx->gtrid, .has_independent_calls = tx->has_independent_calls};
    if (tx->joined)
        ticket = *tx->joined;
    else
        ticket.seal = session_seal (client_sessions_find (self->sessions, tx->gtrid.session), &tx->gtrid);

    ticket.is_serializable = tx->isolation == ISOLATION_SERIALIZABLE;
    ticket.has_repeatable_read = tx->isolation == ISOLATION_REPEATABLE_READ;
    ticket.call = context_secret_number (self->context);
    ticket.left_ms = client_tx_left_ms (tx, self->context->now_ms);

    ASSERT (ticket.n_rms + tx->n_branches <= BRANCHES_MAX);
    for (uint32_t i = 0; i < tx->n_branches; i++)
        memcpy (ticket.rms[ticket.n_rms++], tx->branches[i].ref.rm, sizeof *ticket.rms);

    tx->exported = true;
    buffer_add (&tx->calls, &(client_call_out_t){.number = ticket.call}, sizeof (client_call_out_t));
    s_give (self, tx, event, ticket_format (&ticket));
    client_commit_advance (self, tx);
}

/* --- the callee ------------------------------------------------------------------------------ */

static int s_read_ticket (const client_parts_t *self, const char *text, ticket_t *ticket, errinfo_t *error)
{
    if (!ticket)
        return error_no_memory (error);
    if (!text)
        return error_set (error, TXC_EINVAL,
                          "the call has no ticket: make it inside of a global transaction");
    if (!ticket_parse (text, ticket))
        return error_set (error, TXC_EINVAL, "this is not a ticket: pass the exported text on unchanged");
    if (tx_table_is_full (self->table))
        return error_set (error, TXC_ELIMIT, "%u transactions are open: more than max_transactions",
                          self->context->config.max_transactions);
    return TXC_OK;
}

uint64_t join_attach (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_JOIN);

    ticket_t *ticket = malloc (sizeof *ticket);
    client_tx_t *tx = NULL;
    errinfo_t error;
    if (s_read_ticket (self, event->text, ticket, &error) == TXC_OK) {
        tx = tx_table_add (self->table, &ticket->gtrid);
        if (!tx)
            error_no_memory (&error);
    }

    if (!tx) {
        free (ticket);
        s_refuse (self, NULL, event, &error);
        return 0;
    }

    uint64_t now_ms = self->context->now_ms;
    uint64_t most_ms = event->timeout_ms ? event->timeout_ms : self->context->config.timeout_ms;
    tx->joined = ticket;
    tx->isolation = ticket->is_serializable ? ISOLATION_SERIALIZABLE : event->isolation;
    if (ticket->has_repeatable_read && tx->isolation < ISOLATION_REPEATABLE_READ)
        tx->isolation = ISOLATION_REPEATABLE_READ;
    tx->read_only = event->read_only;
    tx->has_independent_calls = ticket->has_independent_calls;
    tx->part = context_secret_number (self->context);
    tx->deadline_ms = now_ms + (ticket->left_ms < most_ms ? ticket->left_ms : most_ms);

    /* A callee does not hear of its caller's rollback, after which agents end the sessions of the branches.
     * So it assumes a rollback now.  The only effect is that its connections are not used again if the work
     * ends late. */
    tx->overdue_ms = now_ms + ENLISTED_GRACE_MS / 2;
    tx->operation = event->operation;

    client_tx_move (tx, CLIENT_TX_JOINING);
    client_commit_advance (self, tx);
    return tx->handle;
}

/* Returns the part or the root that waits for this reply, or NULL. */
static client_tx_t *s_asker (const client_parts_t *self, const msg_t *message)
{
    client_tx_t *tx = tx_table_next_part (self->table, &message->gtrid, NULL);
    while (tx && tx->part != message->join_reply.part)
        tx = tx_table_next_part (self->table, &message->gtrid, tx);

    if (message->join_reply.part == 0) /* The root has no such number. */
        tx = tx_table_by_gtrid (self->table, &message->gtrid);
    if (!tx)
        return NULL;

    const char *rm = callee_query (tx);
    return rm && strcmp (rm, message->rm) == 0 ? tx : NULL;
}

void join_reply (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_JOIN_REPLY);
    client_tx_t *tx = s_asker (self, message);

    int code = message->join_reply.code;
    bool grants_branch = code == TXC_OK && message->rm[0] != '\0';

    /* A success without a token or a voucher (base/proof.h) is malformed, and counts as a lost reply. */
    bool lacks_branch = grants_branch && (!message->token || !message->join_reply.voucher);
    if (!tx || code == TXC_ENOTREADY || lacks_branch)
        return;

    if (tx->question != QUESTION_NONE) {
        callee_take_answer (tx, message);
        client_commit_advance (self, tx);
        return;
    }

    tx->retry = (retry_t){0};
    if (code != TXC_OK) {
        client_tx_set_reason (tx, code, message->error, NULL);
        exec_fail_all (self, tx, code, &tx->error);
    } else if (tx->state == CLIENT_TX_JOINING) {
        client_tx_move (tx, CLIENT_TX_ACTIVE);
        tx->joined_ms = self->context->now_ms;
        update_complete (self->context->update, tx->operation, TXC_OK)->number =
            client_tx_left_ms (tx, self->context->now_ms);
        tx->operation = 0;
    } else
        enlisted_granted (self, tx, client_tx_branch (tx, message->rm), message);

    client_commit_advance (self, tx);
}

void join_receipt (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_RECEIPT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (!tx || !tx->joined || !client_tx_is_over (tx)) {
        context_complete (self->context, event->operation, TXC_EPROTO, NULL);
        return;
    }

    receipt_t receipt = {
        .gtrid = tx->gtrid, .call = tx->joined->call, .outcome = tx->code, .error = tx->error};
    receipt.has_only_readers = tx->joined->is_serializable && !enlisted_has_prepared_writer (tx);
    if (!receipt.error.text[0])
        error_set (&receipt.error, TXC_ECALL, "it has rolled its work back");

    /* After a failure, the receipt lists the branches that still need a rollback. */
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        bool is_prepared = branch->enlisted.state == ENLISTED_DETACHED;
        bool is_listed = tx->code == TXC_OK ? is_prepared : enlisted_is_left (branch);
        if (!is_listed)
            continue;
        receipt_branch_t *listed = &receipt.branches[receipt.n_branches++];
        memcpy (listed->rm, branch->ref.rm, sizeof listed->rm);
        listed->token = branch->ref.token;

        /* The caller must not be able to commit a part of a failed call. */
        listed->voucher =
            tx->code == TXC_OK ? branch->ref.voucher : proof_rollback_voucher (branch->ref.voucher);
    }
    s_give (self, tx, event, receipt_format (&receipt));
}

/* --- the caller takes the receipt ------------------------------------------------------------- */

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
    return call && call->failure.code == TXC_OK ? call : NULL;
}

/* The calls keep their order, because the first failure is the reason of a rollback. */
static void s_close_call (client_tx_t *tx, client_call_out_t *call)
{
    tx->calls.size -= sizeof *call;
    memmove (call, call + 1, (size_t) (tx->calls.bytes + tx->calls.size - (uint8_t *) call));
}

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
    error_set (error, code, "a called service has failed: %.220s", cause->text);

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

/* Returns the receipt's verdict.  Sets *can_be_dropped if the call has failed, but the transaction may still
 * commit without it. */
static int s_take_receipt (client_tx_t *tx, const char *text, errinfo_t *error, bool *can_be_dropped)
{
    receipt_t receipt;
    if (!text)
        return error_set (error, TXC_ECALL, "%s", CLIENT_TX_NOT_JOINED);
    if (!receipt_parse (text, &receipt))
        return error_set (error, TXC_EINVAL,
                          "this is not a receipt: pass the text of the service's detach on unchanged");

    client_call_out_t *call = s_call_of (tx, &receipt);
    if (!call)
        return error_set (
            error, TXC_EINVAL,
            "the receipt answers no open call of this transaction: export a new ticket for each call");

    *error = (errinfo_t){.code = TXC_OK};
    for (uint64_t i = 0; i < receipt.n_branches; i++)
        s_add_branch (tx, &receipt, &receipt.branches[i], error);

    if (receipt.outcome != TXC_OK)
        s_explain_failure (&receipt, error);
    s_note_mixed (tx, &receipt);

    *can_be_dropped = receipt.outcome == TXC_ROLLED_BACK;
    if (*can_be_dropped)
        call->failure = *error;
    else
        s_close_call (tx, call);
    return error->code;
}

void join_reattach (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_REATTACH);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;
    bool can_be_dropped = false;

    int code;
    if (tx && tx->state == CLIENT_TX_ACTIVE)
        code = s_take_receipt (tx, event->text, &error, &can_be_dropped);
    else {
        if (tx)
            s_take_late_receipt (tx, event->text);
        code = exec_check_open (self, tx, &error);
    }

    if (code == TXC_OK)
        context_complete (self->context, event->operation, TXC_OK, NULL);
    else if (can_be_dropped)
        context_complete (self->context, event->operation, code, &error);
    else
        s_refuse (self, tx, event, &error);
}

static int s_drop (const client_parts_t *self, client_tx_t *tx, const char *text, errinfo_t *error)
{
    int code = exec_check_open (self, tx, error);
    if (code != TXC_OK) {
        error->code = code;
        return code;
    }

    ticket_t ticket;
    client_call_out_t *call =
        ticket_parse (text, &ticket) ? s_find_call (tx, &ticket.gtrid, ticket.call) : NULL;
    if (!call)
        return error_set (error, TXC_EINVAL,
                          "only a call of this transaction can be dropped, and only if it has failed or has "
                          "brought no receipt");

    s_close_call (tx, call);
    client_tx_remove_call (tx, ticket.call);
    return TXC_OK;
}

void join_drop (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_DROP);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;
    if (s_drop (self, tx, event->text, &error) == TXC_OK)
        context_complete (self->context, event->operation, TXC_OK, NULL);
    else
        s_refuse (self, tx, event, &error);
}

void join_forbid_writes (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_FORBID_WRITES && event->error->code != TXC_OK);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (tx)
        tx->no_writes = *event->error;
    context_complete (self->context, event->operation, tx ? TXC_OK : TXC_EPROTO, NULL);
}
