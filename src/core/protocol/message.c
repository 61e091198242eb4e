/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/message.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define TYPE(name, value, senders, receivers, rule) [value] = {#name, senders, receivers},

static const struct {
    const char *name;
    uint8_t senders, receivers;
} s_types[MSG_TYPES] = {MESSAGE_MAP (TYPE)};

const char *msg_name (msg_type_t type)
{
    return msg_senders (type) ? s_types[type].name : "?";
}

unsigned msg_senders (msg_type_t type)
{
    return (unsigned) type < MSG_TYPES ? s_types[type].senders : 0;
}

unsigned msg_receivers (msg_type_t type)
{
    return (unsigned) type < MSG_TYPES ? s_types[type].receivers : 0;
}

void branch_ref_learn_read_only (branch_ref_t *branch, const branch_ref_t *known, uint32_t n_known)
{
    for (uint32_t i = 0; i < n_known; i++) {
        const branch_ref_t *listed = &known[i];
        bool is_same = listed->token == branch->token && strcmp (listed->rm, branch->rm) == 0;
        if (is_same && listed->read_only && !branch->marked)
            branch->read_only = true;
    }
}

const char *vote_name (vote_t vote)
{
    static const char *const names[] = {"none", "yes", "read-only", "no", "no (not final)"};
    return (unsigned) vote < sizeof names / sizeof *names ? names[vote] : "?";
}

const char *heur_name (heur_t heur)
{
    static const char *const names[] = {"none", "XA_HEURCOM", "XA_HEURRB", "XA_HEURMIX", "XA_HEURHAZ"};
    return (unsigned) heur < sizeof names / sizeof *names ? names[heur] : "?";
}

uint64_t msg_kv_session (const msg_t *self)
{
    if (self->type == MSG_KV_CHANGE)
        return self->kv_change.session;
    if (self->type == MSG_KV_READ)
        return self->kv_read.session;
    return self->kv_renew.session;
}

uint64_t msg_kv_cluster (const msg_t *self)
{
    if (self->type == MSG_KV_CHANGE)
        return self->kv_change.cluster;
    if (self->type == MSG_KV_READ)
        return self->kv_read.cluster;
    return self->kv_renew.cluster;
}

/* --- copies ------------------------------------------------------------------ */

/* The list that a message borrows.  No message has two. */
typedef struct s_list {
    const void **items;
    uint32_t *count;
    size_t item_size;
} s_list_t;

#define LIST_CASE(type, part, name)                                                                          \
    case MSG_##type:                                                                                         \
        return (s_list_t){(const void **) &self->part.name, &self->part.n_##name, sizeof *self->part.name};

static s_list_t s_list (msg_t *self)
{
    switch (self->type) {
        MESSAGE_LISTS (LIST_CASE)
    default:
        return (s_list_t){.items = NULL};
    }
}

size_t msg_list (msg_t *self, const void ***items_p)
{
    s_list_t list = s_list (self);
    *items_p = list.items;
    return list.items ? *list.count * list.item_size : 0;
}

msg_t *msg_copy (const msg_t *self)
{
    msg_t *copy = mem_alloc (sizeof *copy);
    *copy = *self;
    copy->body = blob_ref (self->body);
    if (self->error) {
        errinfo_t *error = mem_alloc (sizeof *error);
        *error = *self->error;
        copy->error = error;
    }

    s_list_t list = s_list (copy);
    if (list.items) {
        size_t size = *list.count * list.item_size;
        *list.items = size > 0 ? memcpy (mem_alloc (size), *list.items, size) : NULL;
    }
    return copy;
}

void msg_destroy (msg_t **self_p)
{
    msg_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    s_list_t list = s_list (self);
    if (list.items)
        free ((void *) (uintptr_t) *list.items);
    free ((void *) (uintptr_t) self->error);
    blob_destroy (&self->body);
    free (self);
}

void msg_strip (msg_t *self)
{
    s_list_t list = s_list (self);
    if (list.items) {
        *list.items = NULL;
        *list.count = 0;
    }
    self->error = NULL;
    self->body = NULL;
}
