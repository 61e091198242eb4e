/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/admission.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

enum { SHARE_FACTOR = 3 }; /* A group of newcomers may have so many times the free permits. */

/* The holders of one key, or its newcomers with the same databases. */
typedef struct group {
    list_t link;
    uint64_t sender;
    bool is_of_holders;
    uint8_t databases;
    list_t waiting; /* oldest first */
    size_t bytes;   /* of the waiting permits */
    uint32_t n_granted;
} group_t;

struct admission {
    uint32_t capacity;
    list_t groups;  /* those that have a waiting or a granted permit */
    list_t granted; /* in the order of their grants */
};

/* The use of all permits, or of those that one key may have. */
typedef struct usage {
    uint32_t capacity;
    uint32_t n_granted;
    uint32_t n_newcomers; /* of the granted permits */
    bool has_waiting_holder;
} usage_t;

admission_t *admission_new (uint32_t capacity)
{
    admission_t *self = mem_calloc (1, sizeof *self);
    self->capacity = capacity;
    list_init (&self->groups);
    list_init (&self->granted);
    return self;
}

void admission_destroy (admission_t **self_p)
{
    ASSERT (list_is_empty (&(*self_p)->groups));
    free (*self_p);
    *self_p = NULL;
}

/* --- the queue ----------------------------------------------------------------------------------- */

static bool s_is_kind_of (const group_t *group, const permit_t *permit)
{
    return group->sender == permit->sender && group->is_of_holders == permit->is_holder;
}

/* Finds or adds the group of a permit. */
static group_t *s_group (admission_t *self, const permit_t *permit)
{
    uint8_t databases = permit->is_holder ? 0 : permit->databases;
    LIST_EACH (&self->groups, link) {
        group_t *group = CONTAINER (link, group_t, link);
        if (s_is_kind_of (group, permit) && group->databases == databases)
            return group;
    }

    group_t *group = mem_alloc (sizeof *group);
    *group = (group_t){.sender = permit->sender, .is_of_holders = permit->is_holder, .databases = databases};
    list_init (&group->waiting);
    list_append (&self->groups, &group->link);
    return group;
}

static void s_enqueue (admission_t *self, permit_t *permit)
{
    group_t *group = s_group (self, permit);
    list_t *older = group->waiting.prev;
    while (older != &group->waiting && CONTAINER (older, permit_t, link)->since_ms > permit->since_ms)
        older = older->prev;

    list_append (older->next, &permit->link);
    group->bytes += permit->size;
    permit->group = group;
    permit->granted_ms = NEVER_MS;
}

static void s_remove (permit_t *permit)
{
    group_t *group = permit->group;
    list_remove (&permit->link);
    if (permit->granted_ms == NEVER_MS)
        group->bytes -= permit->size;
    else
        group->n_granted--;

    if (group->n_granted > 0 || !list_is_empty (&group->waiting))
        return;
    list_remove (&group->link);
    free (group);
}

bool admission_has_room (const admission_t *self, const permit_t *request)
{
    size_t bytes = request->size;
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (s_is_kind_of (group, request))
            bytes += group->bytes;
    }
    return bytes <= ADMISSION_QUEUE_BYTES;
}

permit_t *admission_request (admission_t *self, const permit_t *request)
{
    permit_t *permit = mem_alloc (sizeof *permit);
    *permit = *request;
    s_enqueue (self, permit);
    return permit;
}

void admission_promote (admission_t *self, permit_t *permit, uint64_t since_ms)
{
    ASSERT (permit->granted_ms == NEVER_MS && !permit->is_holder);
    s_remove (permit);
    permit->is_holder = true;
    permit->since_ms = since_ms;
    s_enqueue (self, permit);
}

void admission_leave (permit_t **permit_p)
{
    if (!*permit_p)
        return;
    s_remove (*permit_p);
    free (*permit_p);
    *permit_p = NULL;
}

/* --- the rule ------------------------------------------------------------------------------------ */

/* Counts all permits if of_key is NULL, and otherwise those with the same key. */
static usage_t s_usage (const admission_t *self, const permit_t *of_key)
{
    usage_t usage = {.capacity = of_key ? of_key->key_limit : self->capacity};
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (of_key && group->sender != of_key->sender)
            continue;
        usage.n_granted += group->n_granted;
        if (!group->is_of_holders)
            usage.n_newcomers += group->n_granted;
        else if (!list_is_empty (&group->waiting))
            usage.has_waiting_holder = true;
    }
    return usage;
}

/* True if the group may have another permit, by the rules in admission.h. */
static bool s_allows (const usage_t *usage, const group_t *group)
{
    if (usage->n_granted >= usage->capacity)
        return false;
    if (group->is_of_holders || usage->n_newcomers == 0)
        return true;
    if (usage->n_newcomers + 1 == usage->capacity)
        return false; /* The last permit is kept for holders. */

    /* Many groups together would leave the holders next to nothing, so they count as one while a holder
     * waits. */
    uint32_t n_held = usage->has_waiting_holder ? usage->n_newcomers : group->n_granted;
    return n_held < (uint64_t) SHARE_FACTOR * (usage->capacity - usage->n_granted);
}

static bool s_key_allows (const admission_t *self, const permit_t *permit)
{
    if (permit->key_limit == 0)
        return true;
    usage_t usage = s_usage (self, permit);
    return s_allows (&usage, permit->group);
}

static bool s_is_paused (const permit_t *permit, uint64_t paused_ms)
{
    if (permit->is_holder)
        return permit->since_ms > paused_ms;
    return paused_ms != NEVER_MS;
}

const permit_t *admission_grant (admission_t *self, uint64_t paused_ms, uint64_t now_ms)
{
    usage_t usage = s_usage (self, NULL);
    permit_t *oldest = NULL;
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (list_is_empty (&group->waiting) || !s_allows (&usage, group))
            continue;
        permit_t *first = CONTAINER (group->waiting.next, permit_t, link);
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

void admission_requeue (admission_t *self, permit_t *permit)
{
    ASSERT (permit->granted_ms != NEVER_MS);
    s_remove (permit);
    s_enqueue (self, permit);

    uint32_t n_granted = s_usage (self, NULL).n_granted;
    if (n_granted < self->capacity)
        self->capacity = n_granted;
}

void admission_resize (admission_t *self, uint32_t most)
{
    uint32_t grown = self->capacity + self->capacity / 4 + 1;
    self->capacity = grown < most ? grown : most;
}

/* --- queries ----------------------------------------------------------------------------------- */

/* The holder with the latest permit is chosen.  A holder already has a branch elsewhere, so it is less likely
 * to wait for another permit, and to form a false cycle. */
const permit_t *admission_blocker (const admission_t *self, const permit_t *waiter)
{
    ASSERT (waiter->is_holder && waiter->granted_ms == NEVER_MS);
    bool waits_for_own_key = !s_key_allows (self, waiter);
    const permit_t *newcomer = NULL;
    for (list_t *link = self->granted.prev; link != &self->granted; link = link->prev) {
        const permit_t *permit = CONTAINER (link, permit_t, link);
        if (waits_for_own_key && permit->sender != waiter->sender)
            continue;
        if (permit->is_holder)
            return permit;
        if (!newcomer)
            newcomer = permit;
    }
    return newcomer;
}

uint64_t admission_oldest_ms (const admission_t *self)
{
    return list_is_empty (&self->granted) ? NEVER_MS
                                          : CONTAINER (self->granted.next, permit_t, link)->granted_ms;
}

bool admission_has_waiting_holder (const admission_t *self)
{
    return s_usage (self, NULL).has_waiting_holder;
}

uint32_t admission_capacity (const admission_t *self)
{
    return self->capacity;
}
