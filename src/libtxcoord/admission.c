/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/admission.h"

#include <stdlib.h>
#include <string.h>

#include "base/bounds.h"
#include "base/error.h"
#include "base/mem.h"

enum { LENGTH_FACTOR = 4 }; /* A queue can be so many times as long as the room that all queues leave. */

typedef struct rm {
    list_t link;
    char name[RM_NAME_MAX + 1];
    uint32_t n_queues, n_granted;
} rm_t;

typedef struct admission_queue {
    list_t link;
    list_t waiting; /* in the order of arrival */
    uint32_t n_arrived, n_granted;
    int n_rms;
    rm_t *rms[BRANCHES_MAX];
} queue_t;

void admission_init (admission_t *self, uint32_t places, uint32_t capacity)
{
    *self = (admission_t){.places = places, .capacity = capacity};
    list_init (&self->queues);
    list_init (&self->rms);
}

/* Finds or adds a resource manager.  NULL: there is no memory. */
static rm_t *s_rm (admission_t *self, const char *name)
{
    LIST_EACH (&self->rms, link)
        if (strcmp (CONTAINER (link, rm_t, link)->name, name) == 0)
            return CONTAINER (link, rm_t, link);
    rm_t *rm = calloc (1, sizeof *rm);
    if (!rm)
        return NULL;
    copy_text (rm->name, sizeof rm->name, name);
    list_append (&self->rms, &rm->link);
    return rm;
}

static void s_queue_free (queue_t *queue)
{
    for (int i = 0; i < queue->n_rms; i++) {
        if (--queue->rms[i]->n_queues > 0)
            continue;
        list_remove (&queue->rms[i]->link);
        free (queue->rms[i]);
    }
    list_remove (&queue->link);
    free (queue);
}

static bool s_is_for (const queue_t *queue, int n_rms, const char *const *rms)
{
    if (queue->n_rms != n_rms)
        return false;
    for (int i = 0; i < n_rms; i++)
        if (strcmp (queue->rms[i]->name, rms[i]) != 0)
            return false;
    return true;
}

/* Finds or adds a queue.  NULL: there is no memory. */
static queue_t *s_queue (admission_t *self, int n_rms, const char *const *rms)
{
    LIST_EACH (&self->queues, link)
        if (s_is_for (CONTAINER (link, queue_t, link), n_rms, rms))
            return CONTAINER (link, queue_t, link);
    queue_t *queue = calloc (1, sizeof *queue);
    if (!queue)
        return NULL;
    list_init (&queue->waiting);
    list_append (&self->queues, &queue->link);
    for (int i = 0; i < n_rms; i++) {
        rm_t *rm = s_rm (self, rms[i]);
        if (!rm) {
            s_queue_free (queue);
            return NULL;
        }
        rm->n_queues++;
        queue->rms[queue->n_rms++] = rm;
    }
    return queue;
}

/* Grants the first waiting place of a queue, if the rule allows it.  Returns that place, or NULL. */
static place_t *s_serve (admission_t *self, queue_t *queue)
{
    if (list_is_empty (&queue->waiting))
        return NULL;
    for (int i = 0; i < queue->n_rms; i++)
        if (queue->n_granted >= self->places - queue->rms[i]->n_granted)
            return NULL;
    for (int i = 0; i < queue->n_rms; i++)
        queue->rms[i]->n_granted++;
    queue->n_granted++;
    list_remove (&queue->link);
    list_append (&self->queues, &queue->link);
    place_t *place = CONTAINER (list_take_first (&queue->waiting), place_t, link);
    place->is_granted = true;
    return place;
}

int admission_arrive (admission_t *self, place_t *place, int n_rms, const char *const *rms)
{
    *place = (place_t){0};
    if (self->n_arrived == self->capacity)
        return TXC_EOVERLOAD;
    queue_t *queue = s_queue (self, n_rms, rms);
    if (!queue)
        return TXC_ENOMEM;
    if (queue->n_arrived >= (uint64_t) LENGTH_FACTOR * (self->capacity - self->n_arrived))
        return TXC_EOVERLOAD;
    place->queue = queue;
    queue->n_arrived++;
    self->n_arrived++;
    list_append (&queue->waiting, &place->link);
    s_serve (self, queue); /* if earlier places wait, this grants none */
    return TXC_OK;
}

void admission_leave (admission_t *self, place_t *place)
{
    queue_t *queue = place->queue;
    if (place->is_granted) {
        queue->n_granted--;
        for (int i = 0; i < queue->n_rms; i++)
            queue->rms[i]->n_granted--;
    } else
        list_remove (&place->link);
    *place = (place_t){0};
    self->n_arrived--;
    if (--queue->n_arrived == 0)
        s_queue_free (queue);
}

place_t *admission_grant (admission_t *self)
{
    LIST_EACH (&self->queues, link) {
        place_t *place = s_serve (self, CONTAINER (link, queue_t, link));
        if (place)
            return place;
    }
    return NULL;
}
