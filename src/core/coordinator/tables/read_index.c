/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/read_index.h"

#include <stdlib.h>

#include "base/mem.h"
#include "core/coordinator/context.h"

enum { WAITING_MAX = 4096 };

typedef struct waiting {
    list_t link;
    uint64_t heartbeat; /* that a majority must confirm */
    msg_t *message;
} waiting_t;

struct read_index {
    replica_context_t *context;

    list_t waiting; /* oldest first */
    uint32_t count;
};

static msg_t *s_take_first (read_index_t *self)
{
    waiting_t *first = CONTAINER (list_take_first (&self->waiting), waiting_t, link);
    msg_t *message = first->message;
    free (first);
    self->count--;
    return message;
}

read_index_t *read_index_new (replica_context_t *context)
{
    read_index_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    list_init (&self->waiting);
    return self;
}

void read_index_destroy (read_index_t **self_p)
{
    read_index_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    while (self->count > 0) {
        msg_t *message = s_take_first (self);
        msg_destroy (&message);
    }
    free (self);
}

int read_index_add (read_index_t *self, const msg_t *message)
{
    if (self->count == WAITING_MAX) {
        context_reject (self->context, message, "too many requests wait for a majority");
        return TXC_ENOTREADY;
    }

    waiting_t *waiting = mem_alloc (sizeof *waiting);
    waiting->message = msg_copy (message);
    waiting->heartbeat = paxos_confirm (self->context->paxos);
    list_append (&self->waiting, &waiting->link);
    self->count++;
    return TXC_OK;
}

msg_t *read_index_take (read_index_t *self)
{
    if (self->count == 0)
        return NULL;

    const paxos_t *paxos = self->context->paxos;
    const waiting_t *first = CONTAINER (self->waiting.next, waiting_t, link);
    bool is_confirmed = paxos_has_lease (paxos) || first->heartbeat <= paxos_confirmed (paxos);
    return is_confirmed ? s_take_first (self) : NULL;
}

uint32_t read_index_count (const read_index_t *self)
{
    return self->count;
}
