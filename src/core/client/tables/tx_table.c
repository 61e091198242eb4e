/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/tx_table.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/tables/transaction.h"

struct tx_table {
    client_context_t *context;

    uint64_t handles; /* the latest one */
    hash_t by_handle, by_gtrid;
    list_t transactions; /* oldest first */
    heap_t timers;
    uint32_t n_carrying,
        n_carrying_to[UINT8_MAX + 1]; /* commits with statements: all, and by their databases */
};

tx_table_t *tx_table_new (client_context_t *context)
{
    tx_table_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->context = context;
    hash_init (&self->by_handle);
    hash_init (&self->by_gtrid);
    list_init (&self->transactions);
    heap_init (&self->timers);
    return self;
}

void tx_table_destroy (tx_table_t **self_p)
{
    tx_table_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    TX_TABLE_EACH (self, tx)
        tx_table_remove (self, tx);
    ASSERT (self->by_handle.count == 0 && self->by_gtrid.count == 0 && self->timers.count == 0);

    hash_fini (&self->by_handle);
    hash_fini (&self->by_gtrid);
    heap_fini (&self->timers);
    free (self);
}

client_tx_t *tx_table_add (tx_table_t *self, const gtrid_t *gtrid)
{
    if (!heap_reserve (&self->timers, self->by_handle.count + 1))
        return NULL;
    client_tx_t *tx = calloc (1, sizeof *tx);
    if (!tx)
        return NULL;

    tx->handle = ++self->handles;
    tx->gtrid = *gtrid;
    tx->holder_ms = tx->overdue_ms = NEVER_MS;
    list_init (&tx->session_link);
    tx->code = tx->outcome = tx->decision = TXC_PENDING;
    tx->failed_statement = -1;

    hash_add (&self->by_handle, &tx->node, mix64 (tx->handle));
    hash_add (&self->by_gtrid, &tx->gtrid_node, gtrid_hash (gtrid));
    list_append (&self->transactions, &tx->link);
    return tx;
}

client_tx_t *tx_table_by_handle (const tx_table_t *self, uint64_t handle)
{
    hash_node_t *node = hash_first (&self->by_handle, mix64 (handle));
    return node ? CONTAINER (node, client_tx_t, node) : NULL;
}

static client_tx_t *s_find_from (hash_node_t *node, const gtrid_t *gtrid, bool is_part)
{
    for (; node; node = hash_next (node)) {
        client_tx_t *tx = CONTAINER (node, client_tx_t, gtrid_node);
        if (gtrid_equal (&tx->gtrid, gtrid) && (tx->joined != NULL) == is_part)
            return tx;
    }
    return NULL;
}

client_tx_t *tx_table_by_gtrid (const tx_table_t *self, const gtrid_t *gtrid)
{
    return s_find_from (hash_first (&self->by_gtrid, gtrid_hash (gtrid)), gtrid, false);
}

client_tx_t *tx_table_next_part (const tx_table_t *self, const gtrid_t *gtrid, client_tx_t *after)
{
    hash_node_t *node =
        after ? hash_next (&after->gtrid_node) : hash_first (&self->by_gtrid, gtrid_hash (gtrid));
    return s_find_from (node, gtrid, true);
}

void tx_table_remove (tx_table_t *self, client_tx_t *tx)
{
    ASSERT (!tx->snapshot);
    for (uint32_t i = 0; i < tx->n_branches; i++)
        blob_destroy (&tx->branches[i].statement.body);

    heap_set (&self->timers, &tx->timer, NEVER_MS);
    hash_remove (&self->by_handle, &tx->node);
    hash_remove (&self->by_gtrid, &tx->gtrid_node);
    list_remove (&tx->link);
    free (tx->items.bytes);
    free (tx->calls.bytes);
    free (tx->done_calls.bytes);
    free (tx->savepoints.bytes);
    free (tx->joined);
    free (tx->branches);
    free (tx);
}

bool tx_table_is_full (const tx_table_t *self)
{
    return self->by_handle.count >= self->context->config.max_transactions;
}

int tx_table_begin_carrying (tx_table_t *self, client_tx_t *tx, uint8_t databases, errinfo_t *error)
{
    /* Transactions with the same databases count a quarter more.  So they take at most four fifths of the
     * limit, and leave room for others. */
    if (self->n_carrying + self->n_carrying_to[databases] / 4 >= self->context->config.max_transactions)
        return error_set (error, TXC_ELIMIT,
                          "%u commits with statements already wait for these databases: raise "
                          "max_transactions, or begin fewer",
                          self->n_carrying_to[databases]);

    tx_table_end_carrying (self, tx);
    tx->carries_statements = true;
    tx->databases = databases;
    self->n_carrying++;
    self->n_carrying_to[databases]++;
    return TXC_OK;
}

void tx_table_end_carrying (tx_table_t *self, client_tx_t *tx)
{
    if (!tx->carries_statements)
        return;
    tx->carries_statements = false;
    self->n_carrying--;
    self->n_carrying_to[tx->databases]--;
}

client_tx_t *tx_table_first (const tx_table_t *self)
{
    if (list_is_empty (&self->transactions))
        return NULL;
    return CONTAINER (self->transactions.next, client_tx_t, link);
}

client_tx_t *tx_table_after (const tx_table_t *self, const client_tx_t *tx)
{
    if (!tx || tx->link.next == &self->transactions)
        return NULL;
    return CONTAINER (tx->link.next, client_tx_t, link);
}

void tx_table_set_timer (tx_table_t *self, client_tx_t *tx, uint64_t due_ms)
{
    heap_set (&self->timers, &tx->timer, due_ms);
}

client_tx_t *tx_table_take_due (tx_table_t *self)
{
    heap_node_t *node = heap_pop (&self->timers, self->context->now_ms);
    return node ? CONTAINER (node, client_tx_t, timer) : NULL;
}

uint64_t tx_table_next_ms (const tx_table_t *self)
{
    return heap_next_ms (&self->timers);
}
