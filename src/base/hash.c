/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash.h"

#include <stdlib.h>

#include "base/check.h"

static hash_node_t **s_buckets (hash_t *self)
{
    return self->grown ? self->grown : self->first;
}

static hash_node_t *s_chain (const hash_t *self, size_t bucket)
{
    return self->grown ? self->grown[bucket] : self->first[bucket];
}

void hash_init (hash_t *self)
{
    *self = (hash_t){.mask = HASH_FIRST_BUCKETS - 1};
}

void hash_fini (hash_t *self)
{
    free (self->grown);
    hash_init (self);
}

static void s_grow (hash_t *self)
{
    size_t buckets = (self->mask + 1) * 2;
    hash_node_t **grown = calloc (buckets, sizeof *grown);
    if (!grown)
        return;

    for (size_t i = 0; i <= self->mask; i++) {
        hash_node_t *node = s_chain (self, i);
        while (node) {
            hash_node_t *next = node->next;
            hash_node_t **head = &grown[node->hash & (buckets - 1)];
            node->next = *head;
            *head = node;
            node = next;
        }
    }

    free (self->grown);
    self->grown = grown;
    self->mask = buckets - 1;
}

void hash_add (hash_t *self, hash_node_t *node, uint64_t hash)
{
    if (self->count > self->mask)
        s_grow (self);

    hash_node_t **head = &s_buckets (self)[hash & self->mask];
    node->hash = hash;
    node->next = *head;
    *head = node;
    self->count++;
}

void hash_remove (hash_t *self, hash_node_t *node)
{
    hash_node_t **at = &s_buckets (self)[node->hash & self->mask];
    while (*at != node) {
        ASSERT (*at != NULL);
        at = &(*at)->next;
    }

    *at = node->next;
    node->next = NULL;
    self->count--;
}

static hash_node_t *s_match (hash_node_t *node, uint64_t hash)
{
    while (node && node->hash != hash)
        node = node->next;
    return node;
}

hash_node_t *hash_first (const hash_t *self, uint64_t hash)
{
    return s_match (s_chain (self, hash & self->mask), hash);
}

hash_node_t *hash_next (const hash_node_t *node)
{
    return s_match (node->next, node->hash);
}

hash_node_t *hash_begin (const hash_t *self, hash_cursor_t *cursor)
{
    *cursor = (hash_cursor_t){0};
    return hash_step (self, cursor);
}

hash_node_t *hash_step (const hash_t *self, hash_cursor_t *cursor)
{
    while (!cursor->next) {
        if (cursor->bucket > self->mask)
            return NULL;
        cursor->next = s_chain (self, cursor->bucket++);
    }

    hash_node_t *node = cursor->next;
    cursor->next = node->next;
    return node;
}
