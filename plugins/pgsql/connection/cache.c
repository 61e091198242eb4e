/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.c - the cache of one connection, which finds the verdict of sql_filter.c and the prepared statement
 * for a text.
 *
 * The number of entries is limited, and the least recently used one is dropped first.  A long text is not
 * kept, but judged each time, so that the memory is limited, too.
 */
#include "pgsql/connection/connection.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"

#define S_MAGIC 0x74786333u

enum { S_TEXT_MAX = 8192 }; /* bytes of a text that is kept */

typedef struct s_node {
    hash_node_t hash; /* in cache->texts */
    list_t list;      /* in cache->used */
    pg_entry_t entry;
    size_t size;
    char text[];
} s_node_t;

struct pg_cache {
    uint32_t magic;
    uint32_t limit;
    uint32_t next_number;
    hash_t texts;
    list_t used;      /* longest ago first */
    pg_entry_t loose; /* of a text that is not kept */
};

pg_cache_t *pg_cache_new (uint32_t limit)
{
    pg_cache_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, S_MAGIC);
    self->limit = limit;
    hash_init (&self->texts);
    list_init (&self->used);
    return self;
}

static void s_drop (pg_cache_t *self, s_node_t *node)
{
    hash_remove (&self->texts, &node->hash);
    list_remove (&node->list);
    free (node);
}

void pg_cache_destroy (pg_cache_t **self_p)
{
    pg_cache_t *self = *self_p;
    if (self == NULL)
        return;

    MAGIC_CHECK (self, S_MAGIC);
    LIST_EACH (&self->used, node)
        s_drop (self, CONTAINER (node, s_node_t, list));
    hash_fini (&self->texts);
    MAGIC_CLEAR (self, S_MAGIC);
    free (self);
    *self_p = NULL;
}

static s_node_t *s_find (const pg_cache_t *self, uint64_t hash, const char *sql, size_t size)
{
    for (hash_node_t *at = hash_first (&self->texts, hash); at; at = hash_next (at)) {
        s_node_t *node = CONTAINER (at, s_node_t, hash);
        if (node->size == size && memcmp (node->text, sql, size) == 0)
            return node;
    }
    return NULL;
}

static s_node_t *s_add (pg_cache_t *self, uint64_t hash, const char *sql, size_t size, uint32_t *dropped)
{
    if (self->texts.count >= self->limit) {
        s_node_t *oldest = CONTAINER (self->used.next, s_node_t, list);
        if (oldest->entry.prepared)
            *dropped = oldest->entry.number;
        s_drop (self, oldest);
    }

    s_node_t *node = mem_calloc (1, sizeof *node + size);
    memcpy (node->text, sql, size);
    node->size = size;
    node->entry = (pg_entry_t){.verdict = pg_judge (sql, size), .hash = hash, .number = ++self->next_number};

    list_init (&node->list);
    hash_add (&self->texts, &node->hash, hash);
    return node;
}

pg_entry_t *pg_cache_find (pg_cache_t *self, const char *sql, size_t size, uint32_t *dropped)
{
    MAGIC_CHECK (self, S_MAGIC);
    *dropped = 0;
    if (size > S_TEXT_MAX || self->limit == 0) {
        self->loose = (pg_entry_t){.verdict = pg_judge (sql, size)};
        return &self->loose;
    }

    uint64_t hash = digest64 (0, sql, size);
    s_node_t *node = s_find (self, hash, sql, size);
    if (node == NULL)
        node = s_add (self, hash, sql, size, dropped);

    list_remove (&node->list);
    list_append (&self->used, &node->list);
    if (node->entry.uses < UINT32_MAX)
        node->entry.uses++;
    return &node->entry;
}

void pg_cache_trust (pg_cache_t *self, uint32_t branch)
{
    MAGIC_CHECK (self, S_MAGIC);
    LIST_EACH (&self->used, node) {
        pg_entry_t *entry = &CONTAINER (node, s_node_t, list)->entry;
        if (entry->branch == branch)
            entry->harmless = true;
    }
}

void pg_cache_unprepare (pg_cache_t *self)
{
    MAGIC_CHECK (self, S_MAGIC);
    LIST_EACH (&self->used, node)
        CONTAINER (node, s_node_t, list)->entry.prepared = false;
}
