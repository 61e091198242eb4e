/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list.h - an intrusive doubly linked list.
 *
 * A node lies inside its object; a node that is on no list points to itself.
 */
#ifndef BASE_LIST_H
#define BASE_LIST_H

#include <stddef.h>

typedef struct list {
    struct list *next, *prev;
} list_t;

#define CONTAINER(node, type, member) ((type *) (void *) ((char *) (node) -offsetof (type, member)))

static inline void list_init (list_t *self)
{
    self->next = self->prev = self;
}

static inline bool list_is_empty (const list_t *self)
{
    return self->next == self;
}

static inline void list_append (list_t *self, list_t *node)
{
    node->prev = self->prev;
    node->next = self;
    self->prev->next = node;
    self->prev = node;
}

static inline void list_remove (list_t *node)
{
    node->prev->next = node->next;
    node->next->prev = node->prev;
    list_init (node);
}

/* Removes the first node and returns it, or NULL if the list is empty. */
static inline list_t *list_take_first (list_t *self)
{
    list_t *node = self->next;
    if (node == self)
        return NULL;
    list_remove (node);
    return node;
}

/* Takes over all nodes of another list, which is empty then. */
static inline void list_take (list_t *self, list_t *from)
{
    list_append (from, self);
    list_remove (from);
}

/* Visits every node; the visited one may be removed in the loop. */
#define LIST_EACH(list, node)                                                                                \
    for (list_t *node = (list)->next, *node##_next = node->next; node != (list);                             \
         node = node##_next, node##_next = node->next)

#endif
