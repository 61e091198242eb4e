/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.h - an intrusive hash table with chains; keys are 64-bit hashes.
 *
 * The node lies inside its object.  The table grows by doubling; it never
 * shrinks and owns no object.  Order of iteration depends on the history of
 * the table only, so that equal inputs give equal outputs.
 */
#ifndef BASE_HASH_H
#define BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

typedef struct hash_node {
    struct hash_node *next;
    uint64_t hash;
} hash_node_t;

enum { HASH_FIRST_BUCKETS = 16 };

/* No function fails: without memory to grow, the chains only become longer. */
typedef struct hash {
    hash_node_t *first[HASH_FIRST_BUCKETS];
    hash_node_t **grown; /* NULL: the buckets are in `first` */
    size_t mask;         /* buckets - 1 */
    size_t count;
} hash_t;

void hash_init (hash_t *self);

/* Frees the table's own memory; the objects stay. */
void hash_fini (hash_t *self);

/* Adds a node; the caller has made sure that its key is new. */
void hash_add (hash_t *self, hash_node_t *node, uint64_t hash);

void hash_remove (hash_t *self, hash_node_t *node);

/* These return the first node with this hash, and the next such node.  NULL: there is none. */
hash_node_t *hash_first (const hash_t *self, uint64_t hash);
hash_node_t *hash_next (const hash_node_t *node);

/* A cursor visits all nodes, in the order of the table.  Between two steps, the caller may remove and free
 * the node that was returned last, but may add none. */
typedef struct hash_cursor {
    size_t bucket; /* the next one to visit */
    hash_node_t *next;
} hash_cursor_t;
hash_node_t *hash_begin (const hash_t *self, hash_cursor_t *cursor);
hash_node_t *hash_step (const hash_t *self, hash_cursor_t *cursor);

/* Runs a statement for each object of the table, by the rules of a cursor.  The objects have this type, and
 * their member `node` is in the table.  The outer loop runs once, and only declares the cursor. */
#define HASH_EACH(table, type, object)                                                                       \
    for (hash_cursor_t object##_cursor = {0}, *object##_once = &object##_cursor; object##_once;              \
         object##_once = NULL)                                                                               \
        for (type * object; (object = hash_object (hash_step (table, object##_once), offsetof (type, node)));)

static inline void *hash_object (hash_node_t *node, size_t offset)
{
    return node ? (char *) node - offset : NULL;
}

#endif
