/* Nodes.  A deleted one stays as a marker for some time, so that watches can tell of it. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/names/private.h"

enum { DELETED_MAX = 100000 };

names_node_t *names_node (const names_t *self, const char *name)
{
    for (hash_node_t *at = hash_first (&self->nodes, names_hash (name)); at; at = hash_next (at)) {
        names_node_t *node = CONTAINER (at, names_node_t, node);
        if (strcmp (node->name, name) == 0)
            return node;
    }
    return NULL;
}

uint64_t names_version (const names_t *self, const char *name)
{
    const names_node_t *node = names_node (self, name);
    return node && !node->deleted ? node->version : 0;
}

void names_node_add_item (const names_node_t *node, buffer_t *to)
{
    name_item_kind_t kind = node->deleted ? NAME_DELETE : node->user ? NAME_EPHEMERAL : NAME_NODE;
    name_items_add (to, kind, node->name, node->version, node->data, node->size);
}

static void s_remove (names_t *self, names_node_t *node)
{
    names_user_t *user = node->user;
    if (node->deleted)
        self->n_deleted--;
    else
        names_use (self, node->owner, -1);
    hash_remove (&self->nodes, &node->node);
    list_remove (&node->change_link);
    list_remove (&node->link);
    free (node);
    if (user)
        names_user_tidy (self, user);
}

void names_node_set (names_t *self, const name_item_t *item, uint64_t version, uint64_t owner,
                     names_user_t *user)
{
    ASSERT (name_item_changes_node (item) && (user != NULL) == (item->kind == NAME_EPHEMERAL));
    ASSERT (list_is_empty (&self->changes) ||
            CONTAINER (self->changes.prev, names_node_t, change_link)->version <= version);
    bool deleted = item->kind == NAME_DELETE;
    size_t name_size = strlen (item->name) + 1, size = deleted ? 0 : item->size;
    names_node_t *before = names_node (self, item->name), *node = mem_alloc (sizeof *node + name_size + size);
    *node =
        (names_node_t){.version = version, .owner = owner, .user = user, .deleted = deleted, .size = size};
    memcpy (node->name, item->name, name_size);
    node->data = memcpy ((uint8_t *) node->name + name_size, item->data, size);
    list_init (&node->link);
    if (deleted || user)
        list_append (deleted ? &self->deleted : &user->ephemerals, &node->link);
    if (before)
        s_remove (self, before);
    hash_add (&self->nodes, &node->node, names_hash (node->name));
    list_append (&self->changes, &node->change_link);
    if (deleted)
        self->n_deleted++;
    else
        names_use (self, owner, 1);
    if (self->listener.changed)
        self->listener.changed (self->listener.arg, node);
    if (self->n_deleted > DELETED_MAX)
        names_forget_deletions (self, CONTAINER (self->deleted.next, names_node_t, link)->version);
}

void names_forget_deletions (names_t *self, uint64_t position)
{
    LIST_EACH (&self->deleted, link) {
        names_node_t *node = CONTAINER (link, names_node_t, link);
        if (node->version > position)
            return;
        if (self->forgotten < node->version)
            self->forgotten = node->version;
        s_remove (self, node);
    }
}

void names_nodes_fini (names_t *self)
{
    LIST_EACH (&self->changes, link)
        s_remove (self, CONTAINER (link, names_node_t, change_link));
    ASSERT (self->nodes.count == 0 && self->n_deleted == 0);
    hash_fini (&self->nodes);
}
