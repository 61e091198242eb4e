/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/admission.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

enum { SHARE_FACTOR = 3 }; /* A group of newcomers may have so many times the free places. */

/* The holders of one key, or its newcomers with the same databases. */
typedef struct group {
    list_t link;
    uint64_t sender;
    bool has_holders;
    uint8_t databases;
    list_t waiting; /* oldest first */
    size_t bytes;   /* of the waiting places */
    uint32_t n_granted;
} group_t;

struct places {
    uint32_t capacity;
    list_t groups;  /* those that have a waiting or a granted place */
    list_t granted; /* in the order of their grants */
};

/* The use of all places, or of those that one key may have. */
typedef struct usage {
    uint32_t capacity;
    uint32_t n_granted;
    uint32_t n_newcomers; /* of the granted places */
    bool has_waiting_holder;
} usage_t;

places_t *places_new (uint32_t capacity)
{
    places_t *self = mem_calloc (1, sizeof *self);
    self->capacity = capacity;
    list_init (&self->groups);
    list_init (&self->granted);
    return self;
}

void places_destroy (places_t **self_p)
{
    ASSERT (list_is_empty (&(*self_p)->groups));
    free (*self_p);
    *self_p = NULL;
}

/* --- the queue ----------------------------------------------------------------------------------- */

static bool s_is_kind_of (const group_t *group, const place_t *place)
{
    return group->sender == place->sender && group->has_holders == place->is_holder;
}

/* Finds or adds the group of a place. */
static group_t *s_group (places_t *self, const place_t *place)
{
    uint8_t databases = place->is_holder ? 0 : place->databases;
    LIST_EACH (&self->groups, link) {
        group_t *group = CONTAINER (link, group_t, link);
        if (s_is_kind_of (group, place) && group->databases == databases)
            return group;
    }
    group_t *group = mem_alloc (sizeof *group);
    *group = (group_t){.sender = place->sender, .has_holders = place->is_holder, .databases = databases};
    list_init (&group->waiting);
    list_append (&self->groups, &group->link);
    return group;
}

static void s_enqueue (places_t *self, place_t *place)
{
    group_t *group = s_group (self, place);
    list_t *older = group->waiting.prev;
    while (older != &group->waiting && CONTAINER (older, place_t, link)->since_ms > place->since_ms)
        older = older->prev;
    list_append (older->next, &place->link);
    group->bytes += place->size;
    place->group = group;
    place->granted_ms = NEVER_MS;
}

static void s_remove (place_t *place)
{
    group_t *group = place->group;
    list_remove (&place->link);
    if (place->granted_ms == NEVER_MS)
        group->bytes -= place->size;
    else
        group->n_granted--;
    if (group->n_granted > 0 || !list_is_empty (&group->waiting))
        return;
    list_remove (&group->link);
    free (group);
}

bool places_has_room (const places_t *self, const place_t *request)
{
    size_t bytes = request->size;
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (s_is_kind_of (group, request))
            bytes += group->bytes;
    }
    return bytes <= PLACES_QUEUE_BYTES;
}

place_t *places_request (places_t *self, const place_t *request)
{
    place_t *place = mem_alloc (sizeof *place);
    *place = *request;
    s_enqueue (self, place);
    return place;
}

void places_promote (places_t *self, place_t *place, uint64_t since_ms)
{
    ASSERT (place->granted_ms == NEVER_MS && !place->is_holder);
    s_remove (place);
    place->is_holder = true;
    place->since_ms = since_ms;
    s_enqueue (self, place);
}

void places_leave (place_t **place_p)
{
    if (!*place_p)
        return;
    s_remove (*place_p);
    free (*place_p);
    *place_p = NULL;
}

/* --- the rule ------------------------------------------------------------------------------------ */

/* Counts all places if of_key is NULL, and otherwise those with the same key. */
static usage_t s_usage (const places_t *self, const place_t *of_key)
{
    usage_t usage = {.capacity = of_key ? of_key->key_limit : self->capacity};
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (of_key && group->sender != of_key->sender)
            continue;
        usage.n_granted += group->n_granted;
        if (!group->has_holders)
            usage.n_newcomers += group->n_granted;
        else if (!list_is_empty (&group->waiting))
            usage.has_waiting_holder = true;
    }
    return usage;
}

static bool s_allows (const usage_t *usage, const group_t *group)
{
    if (usage->n_granted >= usage->capacity)
        return false;
    if (group->has_holders || usage->n_newcomers == 0)
        return true;
    if (usage->n_newcomers + 1 == usage->capacity)
        return false;

    /* Many groups together would leave the holders next to nothing, so they count as one while a holder
     * waits. */
    uint32_t n_held = usage->has_waiting_holder ? usage->n_newcomers : group->n_granted;
    return n_held < (uint64_t) SHARE_FACTOR * (usage->capacity - usage->n_granted);
}

static bool s_key_allows (const places_t *self, const place_t *place)
{
    if (place->key_limit == 0)
        return true;
    usage_t usage = s_usage (self, place);
    return s_allows (&usage, place->group);
}

static bool s_is_paused (const place_t *place, uint64_t paused_ms)
{
    return place->is_holder ? place->since_ms > paused_ms : paused_ms != NEVER_MS;
}

const place_t *places_grant (places_t *self, uint64_t paused_ms, uint64_t now_ms)
{
    usage_t usage = s_usage (self, NULL);
    place_t *oldest = NULL;
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (list_is_empty (&group->waiting) || !s_allows (&usage, group))
            continue;
        place_t *first = CONTAINER (group->waiting.next, place_t, link);
        if (oldest && oldest->since_ms <= first->since_ms)
            continue;
        if (!s_is_paused (first, paused_ms) && s_key_allows (self, first))
            oldest = first;
    }
    if (!oldest)
        return NULL;
    list_remove (&oldest->link);
    list_append (&self->granted, &oldest->link);
    oldest->group->bytes -= oldest->size;
    oldest->group->n_granted++;
    oldest->granted_ms = now_ms;
    return oldest;
}

void places_requeue (places_t *self, place_t *place)
{
    ASSERT (place->granted_ms != NEVER_MS);
    s_remove (place);
    s_enqueue (self, place);
    uint32_t n_granted = s_usage (self, NULL).n_granted;
    if (n_granted < self->capacity)
        self->capacity = n_granted;
}

void places_resize (places_t *self, uint32_t most)
{
    uint32_t grown = self->capacity + self->capacity / 4 + 1;
    self->capacity = grown < most ? grown : most;
}

/* --- questions ----------------------------------------------------------------------------------- */

/* The youngest holder is chosen, because holders usually have all the places that they need. */
const place_t *places_blocker (const places_t *self, const place_t *waiter)
{
    ASSERT (waiter->is_holder && waiter->granted_ms == NEVER_MS);
    bool waits_for_own_key = !s_key_allows (self, waiter);
    const place_t *newcomer = NULL;
    for (list_t *link = self->granted.prev; link != &self->granted; link = link->prev) {
        const place_t *place = CONTAINER (link, place_t, link);
        if (waits_for_own_key && place->sender != waiter->sender)
            continue;
        if (place->is_holder)
            return place;
        if (!newcomer)
            newcomer = place;
    }
    return newcomer;
}

uint64_t places_oldest_ms (const places_t *self)
{
    return list_is_empty (&self->granted) ? NEVER_MS
                                          : CONTAINER (self->granted.next, place_t, link)->granted_ms;
}

bool places_has_waiting_holder (const places_t *self)
{
    return s_usage (self, NULL).has_waiting_holder;
}

uint32_t places_capacity (const places_t *self)
{
    return self->capacity;
}
