/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes.  A deleted one stays as a marker for some time, so that watches can tell of it. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/private.h"

enum { DELETED_MAX = 100000 };

kv_node_t *kv_node (const kv_t *self, const char *name)
{
    for (hash_node_t *at = hash_first (&self->nodes, kv_hash (name)); at; at = hash_next (at)) {
        kv_node_t *node = CONTAINER (at, kv_node_t, node);
        if (strcmp (node->name, name) == 0)
            return node;
    }
    return NULL;
}

uint64_t kv_version (const kv_t *self, const char *name)
{
    const kv_node_t *node = kv_node (self, name);
    return node && !node->deleted ? node->version : 0;
}

void kv_node_add_item (const kv_node_t *node, buffer_t *to)
{
    kv_item_kind_t kind = node->deleted ? NAME_DELETE : node->user ? NAME_EPHEMERAL : NAME_NODE;
    kv_items_add (to, kind, node->name, node->version, node->data, node->size);
}

static void s_remove (kv_t *self, kv_node_t *node)
{
    kv_user_t *user = node->user;
    if (node->deleted)
        self->n_deleted--;
    else
        kv_use (self, node->owner, -1);
    hash_remove (&self->nodes, &node->node);
    list_remove (&node->change_link);
    list_remove (&node->link);
    free (node);
    if (user)
        kv_user_tidy (self, user);
}

void kv_node_set (kv_t *self, const kv_item_t *item, uint64_t version, uint64_t owner, kv_user_t *user)
{
    ASSERT (kv_item_changes_node (item) && (user != NULL) == (item->kind == NAME_EPHEMERAL));
    ASSERT (list_is_empty (&self->changes) ||
            CONTAINER (self->changes.prev, kv_node_t, change_link)->version <= version);
    bool deleted = item->kind == NAME_DELETE;
    size_t name_size = strlen (item->name) + 1, size = deleted ? 0 : item->size;
    kv_node_t *before = kv_node (self, item->name), *node = mem_alloc (sizeof *node + name_size + size);
    *node = (kv_node_t){.version = version, .owner = owner, .user = user, .deleted = deleted, .size = size};
    memcpy (node->name, item->name, name_size);
    node->data = memcpy ((uint8_t *) node->name + name_size, item->data, size);
    list_init (&node->link);
    if (deleted || user)
        list_append (deleted ? &self->deleted : &user->ephemerals, &node->link);
    if (before)
        s_remove (self, before);
    hash_add (&self->nodes, &node->node, kv_hash (node->name));
    list_append (&self->changes, &node->change_link);
    if (deleted)
        self->n_deleted++;
    else
        kv_use (self, owner, 1);
    if (self->listener.changed)
        self->listener.changed (self->listener.arg, node);
    if (self->n_deleted > DELETED_MAX)
        kv_forget_deletions (self, CONTAINER (self->deleted.next, kv_node_t, link)->version);
}

void kv_forget_deletions (kv_t *self, uint64_t position)
{
    LIST_EACH (&self->deleted, link) {
        kv_node_t *node = CONTAINER (link, kv_node_t, link);
        if (node->version > position)
            return;
        if (self->forgotten < node->version)
            self->forgotten = node->version;
        s_remove (self, node);
    }
}

void kv_nodes_fini (kv_t *self)
{
    LIST_EACH (&self->changes, link)
        s_remove (self, CONTAINER (link, kv_node_t, change_link));
    ASSERT (self->nodes.count == 0 && self->n_deleted == 0);
    hash_fini (&self->nodes);
}
