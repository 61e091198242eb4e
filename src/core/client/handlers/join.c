/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/handlers/join.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/lease.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

enum { TICKET_MAX = 8192, TICKET_ROLLBACK_ONLY = 1 };

static const char s_magic[] = "txc-ticket-2";

/* Returns the owner's ticket with this number, or the answer of a process that has joined. */
static blob_t *s_write (const client_parts_t *self, const client_tx_t *tx, uint32_t number)
{
    char text[TICKET_MAX], gtrid[GTRID_MAX + 1];
    uint64_t left = tx->deadline_ms > self->context->now_ms ? tx->deadline_ms - self->context->now_ms : 0;
    uint64_t origin = tx->joined ? tx->origin | 1 : 0;
    int at = snprintf (text, sizeof text, "%s %s %u %" PRIx64 " %" PRIu64 " %d %u", s_magic,
                       gtrid_format (&tx->gtrid, gtrid), number, origin, left,
                       tx->rollback_only ? TICKET_ROLLBACK_ONLY : 0, tx->n_branches);
    for (uint32_t i = 0; i < tx->n_branches && at > 0 && at < TICKET_MAX; i++) {
        const client_branch_t *branch = &tx->branches[i];
        const char *endpoint = client_directory_endpoint (self->directory, branch->route);
        at += snprintf (text + at, (size_t) (TICKET_MAX - at), " %s %" PRIx64 " %" PRIx64 " %u %d %s",
                        branch->ref.rm, branch->incarnation, branch->ref.token,
                        tx->joined ? branch->ref.count : 0, branch->last, endpoint ? endpoint : "-");
    }
    return at > 0 && at < TICKET_MAX ? blob_new (text, (size_t) at) : NULL;
}

typedef struct ticket {
    gtrid_t gtrid;
    uint64_t number, origin, left_ms, flags;
    uint32_t n_branches;
    struct {
        char rm[RM_NAME_MAX + 1];
        uint64_t incarnation, token, count, last;
        char endpoint[ENDPOINT_MAX + 1];
    } branches[BRANCHES_MAX];
} ticket_t;

/* Reads the next word, of at most size - 1 bytes.  False if there is none, or if it is longer. */
static bool s_word (const char **at, char *word, size_t size)
{
    size_t length = strcspn (*at, " ");
    if (length == 0 || length >= size)
        return false;
    memcpy (word, *at, length);
    word[length] = '\0';
    *at += length + ((*at)[length] == ' ');
    return true;
}

static bool s_number (const char **at, int base, uint64_t max, uint64_t *value)
{
    char word[32], *end;
    if (!s_word (at, word, sizeof word) || word[0] == '-' || word[0] == '+' || strlen (word) > 16)
        return false;
    *value = strtoull (word, &end, base);
    return *end == '\0' && *value <= max;
}

static bool s_parse (const char *at, ticket_t *ticket)
{
    char word[ENDPOINT_MAX + 1];
    uint64_t n;
    if (!s_word (&at, word, sizeof word) || strcmp (word, s_magic) != 0)
        return false;
    if (!s_word (&at, word, sizeof word) || !gtrid_parse (word, strlen (word), &ticket->gtrid))
        return false;
    if (!s_number (&at, 10, UINT32_MAX, &ticket->number) || !s_number (&at, 16, UINT64_MAX, &ticket->origin))
        return false;
    if (!s_number (&at, 10, UINT32_MAX, &ticket->left_ms) || !s_number (&at, 10, 1, &ticket->flags) ||
        !s_number (&at, 10, BRANCHES_MAX, &n))
        return false;
    ticket->n_branches = (uint32_t) n;
    for (uint32_t i = 0; i < n; i++)
        if (!s_word (&at, ticket->branches[i].rm, sizeof ticket->branches[i].rm) ||
            !name_is_valid (ticket->branches[i].rm) ||
            !s_number (&at, 16, UINT64_MAX, &ticket->branches[i].incarnation) ||
            !s_number (&at, 16, UINT64_MAX, &ticket->branches[i].token) ||
            !s_number (&at, 10, UINT32_MAX, &ticket->branches[i].count) ||
            !s_number (&at, 10, 1, &ticket->branches[i].last) ||
            !s_word (&at, ticket->branches[i].endpoint, sizeof ticket->branches[i].endpoint))
            return false;
    return *at == '\0';
}

static ticket_t *s_read (const blob_t *body)
{
    size_t size = blob_size (body);
    if (size == 0 || size >= TICKET_MAX)
        return NULL;
    char text[TICKET_MAX];
    memcpy (text, blob_data (body), size);
    text[size] = '\0';
    ticket_t *ticket = mem_calloc (1, sizeof *ticket);
    if (strlen (text) == size && s_parse (text, ticket))
        return ticket;
    free (ticket);
    return NULL;
}

static void s_refuse (client_parts_t *self, const session_event_t *event, int code, const char *text)
{
    errinfo_t error;
    error_set (&error, code, "%s", text);
    context_complete (self->context, event->operation, code, &error);
}

static void s_give (client_parts_t *self, const session_event_t *event, blob_t *ticket)
{
    completion_t *completion = update_complete (self->context->update, event->operation, TXC_OK);
    completion->body = ticket;
}

static uint32_t s_count_tickets (const client_tx_t *tx)
{
    return (uint32_t) (tx->answered.size / sizeof (uint64_t));
}

void join_export (client_parts_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_EXPORT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (!tx || tx->state != CLIENT_TX_ACTIVE || tx->rollback_only || tx->joined) {
        s_refuse (self, event, TXC_EPROTO, "only the owner of an open transaction exports it");
        return;
    }
    if (tx->snapshot) {
        s_refuse (self, event, TXC_EPROTO, "a snapshot cannot be exported: read it in this process");
        return;
    }
    if (client_tx_is_busy (tx)) {
        s_refuse (self, event, TXC_EPROTO, "a statement is still running: wait for it first");
        return;
    }
    const uint64_t no_answer = 0;
    bool has_room = buffer_reserve (&tx->answered, sizeof no_answer);
    blob_t *ticket = has_room ? s_write (self, tx, s_count_tickets (tx)) : NULL;
    if (!ticket) {
        s_refuse (self, event, TXC_ELIMIT, "the ticket would be too long, or there is no memory for it");
        return;
    }
    tx->exported = true;
    tx->attached++;
    buffer_add (&tx->answered, &no_answer, sizeof no_answer);
    s_give (self, event, ticket);
}

/* Adds a branch of the ticket.  False: there is no memory, and the transaction can only be rolled back. */
static bool s_join_branch (client_parts_t *self, client_tx_t *tx, const ticket_t *ticket, uint32_t i)
{
    client_branch_t *branch = client_tx_branch_add (tx, ticket->branches[i].rm);
    if (!branch) {
        client_tx_set_reason (tx, TXC_ENOMEM, NULL, NULL);
        return false;
    }
    branch->ref.token = ticket->branches[i].token;
    branch->incarnation = ticket->branches[i].incarnation;
    branch->last = ticket->branches[i].last != 0;
    if (strcmp (ticket->branches[i].endpoint, "-") != 0)
        branch->route = client_directory_route (self->directory, ticket->branches[i].endpoint);
    return true;
}

static bool s_has_twins (const ticket_t *ticket)
{
    for (uint32_t i = 0; i < ticket->n_branches; i++)
        for (uint32_t k = 0; k < i; k++)
            if (strcmp (ticket->branches[i].rm, ticket->branches[k].rm) == 0)
                return true;
    return false;
}

uint64_t join_attach (client_parts_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_JOIN);
    ticket_t *ticket = s_read (event->body);
    uint64_t handle = 0;
    client_tx_t *tx;
    if (!lease_has_session (self->first_lease))
        s_refuse (self, event, TXC_ESESSION, "no session is open");
    else if (!ticket || s_has_twins (ticket))
        s_refuse (self, event, TXC_EINVAL, "this is not a ticket");
    else if (ticket->origin != 0)
        s_refuse (self, event, TXC_EINVAL, "this is an answer from detach: join needs a ticket from export");
    else if (ticket->gtrid.cluster != lease_cluster (self->first_lease))
        s_refuse (self, event, TXC_EFOREIGN, "the ticket belongs to another cluster");
    else if (tx_table_by_gtrid (self->table, &ticket->gtrid))
        s_refuse (self, event, TXC_EPROTO, "this process takes part in the transaction already");
    else if (!(tx = tx_table_add (self->table, &ticket->gtrid)))
        s_refuse (self, event, TXC_ENOMEM, txc_strerror (TXC_ENOMEM));
    else {
        tx->joined = true;
        tx->ticket = (uint32_t) ticket->number;
        tx->deadline_ms = self->context->now_ms + ticket->left_ms;
        for (uint32_t i = 0; i < ticket->n_branches; i++)
            s_join_branch (self, tx, ticket, i);
        handle = tx->handle;
        context_complete (self->context, event->operation, TXC_OK, NULL);
    }
    free (ticket);
    return handle;
}

void join_detach (client_parts_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_DETACH);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (!tx || !tx->joined || tx->state != CLIENT_TX_ACTIVE) {
        s_refuse (self, event, TXC_EPROTO, "only a joined transaction is detached");
        return;
    }
    if (client_tx_is_busy (tx)) {
        s_refuse (self, event, TXC_EPROTO, "a statement is still running: wait for it first");
        return;
    }
    blob_t *ticket = s_write (self, tx, tx->ticket);
    if (!ticket) {
        s_refuse (self, event, TXC_ELIMIT, "the ticket would be too long, or there is no memory for it");
        return;
    }
    client_tx_move (tx, CLIENT_TX_DETACHED);
    tx_table_set_timer (self->table, tx, NEVER_MS);
    s_give (self, event, ticket);
}

/* Adds what the other process did in a branch to the owner's list. */
static void s_merge (client_parts_t *self, client_tx_t *tx, const ticket_t *ticket, uint32_t i)
{
    client_branch_t *branch = client_tx_branch (tx, ticket->branches[i].rm);
    if (!branch) {
        if (tx->n_branches == BRANCHES_MAX) {
            client_tx_set_reason (tx, TXC_ELIMIT, NULL, "too many branches came back with the ticket");
            return;
        }
        if (!s_join_branch (self, tx, ticket, i))
            return;
        branch = &tx->branches[tx->n_branches - 1];
    } else if (branch->ref.token == 0) {
        branch->ref.token = ticket->branches[i].token;
        branch->incarnation = ticket->branches[i].incarnation;
    }
    if (branch->ref.token != ticket->branches[i].token)
        client_tx_set_reason (tx, TXC_EBRANCH, NULL,
                              "two processes worked in different branches of one resource manager");
    branch->ref.count += (uint32_t) ticket->branches[i].count;
    branch->last = branch->last || ticket->branches[i].last;
}

/* Adds the work of an answer to the transaction.  Returns NULL, or the reason why the answer is refused. */
static const char *s_take_answer (client_parts_t *self, client_tx_t *tx, const ticket_t *answer)
{
    if (!answer || !gtrid_equal (&answer->gtrid, &tx->gtrid) || answer->number >= s_count_tickets (tx))
        return "this is not a ticket of this transaction";
    if (answer->origin == 0)
        return "this is the exported ticket: reattach needs the answer that the other process gets from "
               "detach";
    uint64_t *answered_by = (uint64_t *) (void *) tx->answered.bytes + answer->number;
    if (*answered_by == answer->origin)
        return "this answer is already reattached";
    if (*answered_by != 0) { /* A commit would lack the work of this second answer. */
        const char *why = "one ticket was used for two joins: export a new ticket for each request";
        client_tx_set_reason (tx, TXC_EINVAL, NULL, why);
        return why;
    }
    *answered_by = answer->origin;
    tx->attached--;
    if (answer->flags & TICKET_ROLLBACK_ONLY)
        client_tx_set_reason (tx, TXC_EBRANCH, NULL, "a statement failed in another process");
    for (uint32_t i = 0; i < answer->n_branches; i++)
        s_merge (self, tx, answer, i);
    return NULL;
}

void join_reattach (client_parts_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_REATTACH);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (!tx || !tx->exported || tx->state != CLIENT_TX_ACTIVE) {
        s_refuse (self, event, TXC_EPROTO, "no ticket of this transaction is out");
        return;
    }
    ticket_t *answer = s_read (event->body);
    const char *why = s_take_answer (self, tx, answer);
    free (answer);
    if (why)
        s_refuse (self, event, TXC_EINVAL, why);
    else
        context_complete (self->context, event->operation, TXC_OK, NULL);
}
