/* Questions about the outcome of any transaction (OP_OUTCOME). */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/private.h"

enum { OUTCOME_WAIT_MS = 10000 };

void query_remember (session_t *self, const client_tx_t *tx)
{
    if (tx->code == TXC_UNKNOWN || tx->code == TXC_PENDING)
        return; /* the leader may know more, for example about a transaction that was only joined */
    uint32_t place = self->n_remembered++ % REMEMBERED;
    self->remembered[place].gtrid = tx->gtrid;
    self->remembered[place].code = tx->code;
}

static void s_complete (session_t *self, query_t *query, int code, const errinfo_t *error)
{
    session_complete (self, query->operation, code, error);
    list_remove (&query->link);
    free (query);
}

void query_answer_all (session_t *self, const client_tx_t *tx)
{
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (gtrid_equal (&query->gtrid, &tx->gtrid))
            s_complete (self, query, tx->code, NULL);
    }
}

void query_outcome (session_t *self, const msg_t *message)
{
    const client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    int code = message->outcome.code;
    errinfo_t unused = {0};
    if (tx) /* the leader may not have heard of a heuristic end yet */
        code = owner_outcome (tx, code, &unused);
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (!gtrid_equal (&query->gtrid, &message->gtrid))
            continue;
        /* "Pending" was true when it was sent.  A caller who has asked since then needs a newer answer. */
        if (code != TXC_PENDING || message->outcome.question >= query->question)
            query->code = code;
        if (code == TXC_PENDING || code == TXC_EOVERLOAD || code == TXC_ENOSPACE)
            continue; /* repeated until the caller has waited long enough */
        s_complete (self, query, code, message->error);
    }
}

void query_hurry (session_t *self, uint64_t after_ms)
{
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (query->due_ms > self->now_ms + after_ms)
            query->due_ms = self->now_ms + after_ms;
    }
}

static void s_ask (session_t *self, query_t *query)
{
    if (query->tries > 0)
        session_doubt (self);
    query->due_ms = self->now_ms + session_backoff (self, query->tries++);
    const client_tx_t *tx = client_tx_by_gtrid (self, &query->gtrid);
    if (tx && !client_tx_is_over (tx))
        return; /* this process is already asking */
    msg_t *message = update_message (self->update, MSG_OUTCOME_QUERY, 0);
    message->gtrid = query->gtrid;
    message->outcome_query.question = query->question;
    /* With several branches, a missing record proves a rollback. */
    message->outcome_query.several = tx && tx->n_branches >= 2;
}

void query_begin (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_OUTCOME);
    client_tx_t *tx = client_tx_by_gtrid (self, &event->gtrid);
    /* If the outcome was unknown, it may be known by now. */
    if (tx && client_tx_is_over (tx) && tx->code != TXC_UNKNOWN) {
        session_complete (self, event->operation, tx->code, NULL);
        return;
    }
    if (tx && tx->state == CLIENT_TX_ACTIVE) {
        session_complete (self, event->operation, TXC_PENDING, NULL);
        return;
    }
    if (tx && tx->decision == TXC_OK && !owner_has (tx, OWNER_MISSING)) {
        session_complete (self, event->operation, TXC_OK, NULL);
        return;
    }
    for (uint32_t i = 0; i < self->n_remembered && i < REMEMBERED; i++)
        if (!tx && gtrid_equal (&self->remembered[i].gtrid, &event->gtrid)) {
            session_complete (self, event->operation, self->remembered[i].code, NULL);
            return;
        }
    query_t *query = mem_calloc (1, sizeof *query);
    query->gtrid = event->gtrid;
    query->operation = event->operation;
    query->question = ++self->asked;
    query->wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : OUTCOME_WAIT_MS);
    query->code = TXC_UNKNOWN;
    list_append (&self->queries, &query->link);
    s_ask (self, query);
}

void query_tick (session_t *self)
{
    LIST_EACH (&self->queries, link) {
        query_t *query = CONTAINER (link, query_t, link);
        if (query->wait_ms <= self->now_ms)
            s_complete (self, query, query->code == TXC_PENDING ? TXC_PENDING : TXC_UNKNOWN, NULL);
        else if (query->due_ms <= self->now_ms)
            s_ask (self, query);
    }
}

uint64_t query_next (const session_t *self)
{
    uint64_t next = NEVER_MS;
    for (const list_t *link = self->queries.next; link != &self->queries; link = link->next) {
        const query_t *query = CONTAINER (link, const query_t, link);
        uint64_t due = query->due_ms < query->wait_ms ? query->due_ms : query->wait_ms;
        if (due < next)
            next = due;
    }
    return next;
}
