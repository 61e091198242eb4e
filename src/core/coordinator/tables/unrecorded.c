/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/unrecorded.h"

#include <stdlib.h>

#include "base/mem.h"

enum { UNRECORDED_MAX = 100000 };

struct unrecorded {
    hash_t by_gtrid;
    list_t by_age;
};

unrecorded_t *unrecorded_new (void)
{
    unrecorded_t *self = mem_calloc (1, sizeof *self);
    hash_init (&self->by_gtrid);
    list_init (&self->by_age);
    return self;
}

static void s_free_oldest (unrecorded_t *self)
{
    unrecorded_tx_t *oldest = CONTAINER (list_take_first (&self->by_age), unrecorded_tx_t, link);
    hash_remove (&self->by_gtrid, &oldest->node);
    free (oldest);
}

void unrecorded_destroy (unrecorded_t **self_p)
{
    unrecorded_t *self = *self_p;
    *self_p = NULL;
    while (!list_is_empty (&self->by_age))
        s_free_oldest (self);
    hash_fini (&self->by_gtrid);
    free (self);
}

unrecorded_tx_t *unrecorded_find (const unrecorded_t *self, const gtrid_t *gtrid)
{
    for (hash_node_t *node = hash_first (&self->by_gtrid, gtrid_hash (gtrid)); node; node = hash_next (node))
        if (gtrid_equal (&CONTAINER (node, unrecorded_tx_t, node)->gtrid, gtrid))
            return CONTAINER (node, unrecorded_tx_t, node);
    return NULL;
}

unrecorded_tx_t *unrecorded_get (unrecorded_t *self, const gtrid_t *gtrid)
{
    unrecorded_tx_t *tx = unrecorded_find (self, gtrid);
    if (tx)
        return tx;

    if (self->by_gtrid.count == UNRECORDED_MAX)
        s_free_oldest (self);
    tx = mem_alloc (sizeof *tx);
    *tx = (unrecorded_tx_t){.gtrid = *gtrid, .code = TXC_PENDING};
    hash_add (&self->by_gtrid, &tx->node, gtrid_hash (gtrid));
    list_append (&self->by_age, &tx->link);
    return tx;
}
