/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/unfinished.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* Returns the link that points to the statement at this resource manager, or the one at the list's end. */
static unfinished_t **s_link (unfinished_t **list_p, const char *rm)
{
    while (*list_p && strcmp ((*list_p)->rm, rm) != 0)
        list_p = &(*list_p)->next;
    return list_p;
}

unfinished_t *unfinished_find (unfinished_t *list, const char *rm)
{
    return rm ? *s_link (&list, rm) : NULL;
}

const unfinished_t *unfinished_find_query (const unfinished_t *list, uint64_t query)
{
    while (list && list->query != query)
        list = list->next;
    return list;
}

unfinished_t *unfinished_set (unfinished_t **list_p, const char *rm, unfinished_state_t state)
{
    unfinished_t **link = s_link (list_p, rm);
    if (!*link)
        *link = calloc (1, sizeof **link);
    if (!*link)
        return NULL;

    copy_text ((*link)->rm, sizeof (*link)->rm, rm);
    (*link)->state = state;
    (*link)->query = 0;
    return *link;
}

static void s_unlink (unfinished_t **link)
{
    unfinished_t *self = *link;
    *link = self->next;
    free (self->data.bytes);
    free (self);
}

void unfinished_remove (unfinished_t **list_p, const char *rm)
{
    unfinished_t **link = s_link (list_p, rm);
    if (*link)
        s_unlink (link);
}

const unfinished_t *unfinished_first (const unfinished_t *list, unfinished_state_t state)
{
    while (list && list->state != state)
        list = list->next;
    return list;
}

void unfinished_destroy (unfinished_t **list_p)
{
    while (*list_p)
        s_unlink (list_p);
}
