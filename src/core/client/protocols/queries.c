/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/queries.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/tables/ticket.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

enum { OUTCOME_WAIT_MS = 10000 };

/* A caller waits for an outcome that this process does not know. */
typedef struct query {
    list_t link;
    gtrid_t gtrid;
    uint64_t operation, wait_ms;
    uint64_t query; /* the number of the query */
    retry_t retry;
    int code;          /* the latest answer */
    bool is_two_phase; /* the caller has said so */
    bool settles;
    char rm[RM_NAME_MAX + 1]; /* of the deciding branch, or "" */
    uint64_t token;

    bool is_of_call; /* a called service asks for its own part */
    uint32_t n_branches;
    branch_ref_t branches[];
} query_t;

/* So many outcomes are kept for txc_client_outcome after their handles were released. */
enum { REMEMBERED = 1024 };

struct queries {
    client_context_t *context;
    const tx_table_t *table;

    list_t queries;
    uint64_t asked; /* the number of the latest query */
    struct {
        gtrid_t gtrid;
        int code;
    } remembered[REMEMBERED];
    uint32_t n_remembered;
};

queries_t *queries_new (client_context_t *context, const tx_table_t *table)
{
    queries_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->context = context;
    self->table = table;
    list_init (&self->queries);
    return self;
}

void queries_destroy (queries_t **self_p)
{
    queries_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    LIST_EACH (&self->queries, link)
        free (CONTAINER (link, query_t, link));
    free (self);
}

void queries_remember (queries_t *self, const client_tx_t *tx)
{
    if (tx->code == TXC_UNKNOWN || tx->joined)
        return; /* the leader may know more */

    uint32_t index = self->n_remembered++ % REMEMBERED;
    self->remembered[index].gtrid = tx->gtrid;
    self->remembered[index].code = tx->code;
}

static void s_complete (queries_t *self, query_t *query, int code, const errinfo_t *error)
{
    context_complete (self->context, query->operation, code, error);
    list_remove (&query->link);
    free (query);
}

void queries_answer_all (queries_t *self, const client_tx_t *tx)
{
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (gtrid_equal (&query->gtrid, &tx->gtrid))
            s_complete (self, query, tx->code, NULL);
    }
}

/* A leader of 0.7 answers only for the whole transaction. */
static void s_receive_call (queries_t *self, query_t *query, const msg_outcome_t *answer)
{
    if (answer->query != query->query)
        return;
    if (answer->has_call_code)
        s_complete (self, query, answer->call_code, NULL);
    else if (answer->code >= TXC_OK)
        s_complete (self, query, answer->code == TXC_OK ? TXC_UNKNOWN : answer->code, NULL);
}

void queries_receive (queries_t *self, const msg_t *message)
{
    const client_tx_t *tx = tx_table_by_gtrid (self->table, &message->gtrid);
    int code = message->outcome.code;

    errinfo_t unused = {0};

    /* The leader may not have heard of a heuristic end yet. */
    if (tx)
        code = enlisted_outcome (tx, code, &unused);

    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (!gtrid_equal (&query->gtrid, &message->gtrid))
            continue;
        if (query->is_of_call) {
            s_receive_call (self, query, &message->outcome);
            continue;
        }

        /* An answer to an earlier query, or to one that only asks, has not looked for a commit in one phase.
         */
        if (code == TXC_UNKNOWN && query->settles && message->outcome.query &&
            message->outcome.query != query->query)
            continue;

        /* "Pending" was true when it was sent.  A caller who has asked since then needs a newer answer. */
        if (code != TXC_PENDING || message->outcome.query >= query->query)
            query->code = code;

        if (code == TXC_PENDING || code == TXC_ENOTREADY || code == TXC_EOVERLOAD || code == TXC_ENOSPACE)
            continue; /* repeated until the caller has waited long enough */
        s_complete (self, query, code, message->error);
    }
}

void queries_hurry (queries_t *self, uint64_t after_ms)
{
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (query->retry.due_ms > self->context->now_ms + after_ms)
            query->retry.due_ms = self->context->now_ms + after_ms;
    }
}

static void s_ask (queries_t *self, query_t *query)
{
    uint32_t tries = context_try_leader (self->context, &query->retry);
    query->retry.due_ms = self->context->now_ms + context_leader_backoff (self->context, tries);

    const client_tx_t *tx = tx_table_by_gtrid (self->table, &query->gtrid);
    if (tx && !client_tx_is_over (tx))
        return; /* this process is already asking */

    msg_t *message = update_message (self->context->update, MSG_OUTCOME_QUERY, 0);
    message->gtrid = query->gtrid;
    message->outcome_query.query = query->query;
    if (query->is_of_call) {
        size_t size = query->n_branches * sizeof *query->branches;
        message->outcome_query.of_call = true;
        message->outcome_query.n_branches = query->n_branches;
        message->outcome_query.branches =
            memcpy (update_alloc (self->context->update, size), query->branches, size);
        return;
    }

    /* If no branch can have committed in one phase, a missing record proves a rollback. */
    bool has_two_phases = tx && tx->n_branches >= 2 && !client_tx_writer (tx);
    message->outcome_query.multi_branch = has_two_phases || query->is_two_phase;
    if (!query->settles)
        return;

    message->outcome_query.settles = true;
    message->outcome_query.key = self->context->config.key;
    message->outcome_query.principal = self->context->config.principal;
    message->token = query->token;
    memcpy (message->rm, query->rm, sizeof message->rm);
}

/* Adds a query that is not sent yet.  NULL: the operation has failed. */
static query_t *s_add (queries_t *self, const client_event_t *event, const gtrid_t *gtrid,
                       uint32_t n_branches)
{
    query_t *query = calloc (1, sizeof *query + n_branches * sizeof *query->branches);
    if (!query) {
        context_complete (self->context, event->operation, TXC_ENOMEM, NULL);
        return NULL;
    }

    query->gtrid = *gtrid;
    query->operation = event->operation;
    query->query = ++self->asked;
    query->wait_ms = self->context->now_ms + (event->timeout_ms ? event->timeout_ms : OUTCOME_WAIT_MS);
    query->n_branches = n_branches;
    list_append (&self->queries, &query->link);
    return query;
}

static void s_begin_call (queries_t *self, const client_event_t *event)
{
    receipt_t receipt;
    int code = receipt_parse (event->text, &receipt) ? receipt.outcome : TXC_EINVAL;
    const client_tx_t *root = code == TXC_OK ? tx_table_by_gtrid (self->table, &receipt.gtrid) : NULL;
    if (root && !client_tx_is_over (root))
        code = TXC_PENDING;
    if (code != TXC_OK) {
        context_complete (self->context, event->operation, code, NULL);
        return;
    }

    query_t *query =
        s_add (self, event, &receipt.gtrid, receipt.has_only_readers ? 0 : (uint32_t) receipt.n_branches);
    if (!query)
        return;
    query->is_of_call = true;
    query->code = TXC_PENDING;
    for (uint32_t i = 0; i < query->n_branches; i++) {
        memcpy (query->branches[i].rm, receipt.branches[i].rm, sizeof query->branches[i].rm);
        query->branches[i].token = receipt.branches[i].token;
    }
    s_ask (self, query);
}

void queries_begin (queries_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_OUTCOME);
    if (event->text) {
        s_begin_call (self, event);
        return;
    }

    client_tx_t *tx = tx_table_by_gtrid (self->table, &event->gtrid);

    /* If the outcome was unknown, it may be known by now. */
    if (tx && client_tx_is_over (tx) && tx->code != TXC_UNKNOWN) {
        context_complete (self->context, event->operation, tx->code, NULL);
        return;
    }
    if (tx && tx->state == CLIENT_TX_ACTIVE) {
        context_complete (self->context, event->operation, TXC_PENDING, NULL);
        return;
    }
    if (tx && tx->decision == TXC_OK && !client_tx_has_enlisted (tx, ENLISTED_MISSING)) {
        errinfo_t unused = {0};
        context_complete (self->context, event->operation, enlisted_outcome (tx, TXC_OK, &unused), NULL);
        return;
    }

    for (uint32_t i = 0; i < self->n_remembered && i < REMEMBERED; i++)
        if (!tx && gtrid_equal (&self->remembered[i].gtrid, &event->gtrid)) {
            context_complete (self->context, event->operation, self->remembered[i].code, NULL);
            return;
        }

    query_t *query = s_add (self, event, &event->gtrid, 0);
    if (!query)
        return;

    query->code = TXC_UNKNOWN;
    query->is_two_phase = (event->flags & FLAG_TWO_PHASE) != 0;
    query->settles = (event->flags & FLAG_GIVES_UP) != 0;
    query->token = event->token;
    if (event->token)
        copy_text (query->rm, sizeof query->rm, event->rm);
    s_ask (self, query);
}

void queries_tick (queries_t *self)
{
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (query->wait_ms <= self->context->now_ms)
            s_complete (self, query, query->code == TXC_PENDING ? TXC_PENDING : TXC_UNKNOWN, NULL);
        else if (query->retry.due_ms <= self->context->now_ms)
            s_ask (self, query);
    }
}

uint64_t queries_next_ms (const queries_t *self)
{
    uint64_t next = NEVER_MS;
    for (const list_t *link = self->queries.next; link != &self->queries; link = link->next) {
        const query_t *query = CONTAINER (link, const query_t, link);
        next = earlier_ms (next, earlier_ms (query->retry.due_ms, query->wait_ms));
    }
    return next;
}
