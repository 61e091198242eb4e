/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/handlers/join.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/redaction.h"
#include "core/client/context.h"
#include "core/client/handlers/calls.h"
#include "core/client/protocols/callee.h"
#include "core/client/protocols/commit.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/exec.h"
#include "core/client/tables/tx_table.h"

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
        calls_refuse (self, NULL, event, &error);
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

/* The caller belongs to another service, so it gets the error's codes and none of its values.  `detail` is
 * NULL, or a text without values.  Only the library writes the texts of TXC_ECALL. */
static void s_hide_values (errinfo_t *error, const char *detail)
{
    char buffer[TEXT_MAX + 1];
    const errinfo_t whole = *error;
    const char *text = whole.code == TXC_ECALL ? whole.text : error_without_values (&whole, buffer);
    if (detail && whole.code != TXC_EPROTO)
        snprintf (error->text, sizeof error->text, "%.150s: %.100s", text, detail);
    else
        copy_text (error->text, sizeof error->text, detail ? detail : text);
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
    s_hide_values (&receipt.error, event->text);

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
    calls_give_text (self, tx, event, receipt_format (&receipt));
}

void join_forbid_writes (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_FORBID_WRITES && event->error->code != TXC_OK);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (tx)
        tx->no_writes = *event->error;
    context_complete (self->context, event->operation, tx ? TXC_OK : TXC_EPROTO, NULL);
}
