/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/item.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

item_t *item_new (work_t *work)
{
    item_t *self = mem_calloc (1, sizeof *self);
    list_init (&self->node);
    self->work = *work;
    work->body = NULL;
    self->deadline_ms = UINT64_MAX;
    item_rewind (self);
    return self;
}

void item_destroy (item_t **self_p)
{
    item_t *self = *self_p;
    *self_p = NULL;
    ASSERT (self->dead == NULL);
    blob_destroy (&self->work.body);
    blob_destroy (&self->done.body);
    free (self->prepared.bytes);
    free (self->open.bytes);
    free (self->markers.bytes);
    free (self->foreign.bytes);
    free (self->others.bytes);
    free (self->elsewhere.bytes);
    free (self->suspects.bytes);
    free (self->standbys.bytes);
    free (self->sessions.bytes);
    free (self->waits.bytes);
    free (self->texts.bytes);
    for (int scope = 0; scope < SCOPES; scope++)
        free (self->findings[scope].bytes);
    free (self);
}

bool item_is_for_recovery_worker (const item_t *self)
{
    return work_has_lock (self->work.op);
}

void item_rewind (item_t *self)
{
    const work_t *work = &self->work;
    self->done = (work_done_t){.op = work->op, .id = work->id, .branch = work->branch, .lock = work->lock};
    self->due_ms = UINT64_MAX;
    self->unconnected = false;
    self->worker = NULL;
    self->reader = NULL;
}

void item_remove_suspect (item_t *self, const branch_id_t *id)
{
    suspect_t *suspects = ARRAY_OF (suspect_t, self->suspects);
    uint32_t n = ARRAY_COUNT (suspect_t, self->suspects);
    for (uint32_t i = 0; i < n; i++)
        if (suspects[i].found.token == id->token && gtrid_equal (&suspects[i].found.gtrid, &id->gtrid)) {
            suspects[i] = suspects[n - 1];
            self->suspects.size -= sizeof *suspects;
            return;
        }
}

void array_move (buffer_t *to, buffer_t *from)
{
    free (to->bytes);
    *to = *from;
    *from = (buffer_t){0};
}

bool item_is_examination (const item_t *self)
{
    return self->purpose == ITEM_EXAMINE || self->purpose == ITEM_PROBE;
}
