/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/admission.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

enum {
    SHARE_FACTOR = 3,                /* A group of newcomers may have so many times the free permits, */
    DATABASE_FACTOR = 7,             /* and one of several databases so many times, */
    DATABASE_FACTOR_OF_NEWCOMERS = 5 /* or so many times for its newcomers. */
};

/* The holders of one key at one resource manager, or its newcomers there with the same databases. */
typedef struct group {
    list_t link;
    uint64_t sender;
    uint8_t rm;
    bool is_of_holders;
    permit_use_t use;
    uint8_t depth;
    uint8_t databases;
    list_t waiting; /* oldest first */
    size_t bytes;   /* of the waiting permits */
    uint32_t n_granted;
} group_t;

struct admission {
    uint32_t capacity;
    bool is_shared;           /* by several databases */
    uint32_t limits[RMS_MAX]; /* of single databases; UINT32_MAX: none */
    list_t groups;            /* those that have a waiting or a granted permit */
    list_t granted;           /* in the order of their grants */
    list_t parked;
};

/* The use of all permits, or of those that one key may have. */
typedef struct usage {
    uint32_t capacity;
    uint32_t extra; /* for each level of nesting */
    uint32_t n_granted;
    uint32_t n_newcomers; /* of the granted permits */
    uint32_t n_reserved;  /* of the granted permits */
    bool has_waiting_holder;
} usage_t;

admission_t *admission_new (uint32_t capacity)
{
    admission_t *self = mem_calloc (1, sizeof *self);
    self->capacity = capacity;
    for (int rm = 0; rm < RMS_MAX; rm++)
        self->limits[rm] = UINT32_MAX;
    list_init (&self->groups);
    list_init (&self->granted);
    list_init (&self->parked);
    return self;
}

admission_t *admission_share (admission_t *self)
{
    self->is_shared = true;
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
    return group->sender == permit->sender && group->rm == permit->id.rm &&
           group->is_of_holders == permit->is_holder;
}

/* Finds or adds the group of a permit. */
static group_t *s_group (admission_t *self, const permit_t *permit)
{
    uint8_t databases = permit->is_holder ? 0 : permit->databases;
    LIST_EACH (&self->groups, link) {
        group_t *group = CONTAINER (link, group_t, link);
        if (s_is_kind_of (group, permit) && group->databases == databases && group->depth == permit->depth &&
            group->use == permit->use)
            return group;
    }

    group_t *group = mem_alloc (sizeof *group);
    *group = (group_t){.sender = permit->sender,
                       .rm = permit->id.rm,
                       .is_of_holders = permit->is_holder,
                       .use = permit->use,
                       .depth = permit->depth,
                       .databases = databases};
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
    permit->granted_ms = permit->voted_ms = NEVER_MS;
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
    ASSERT (permit->granted_ms == NEVER_MS);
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

/* --- reservations -------------------------------------------------------------------------------- */

static permit_t *s_find_reserved (const list_t *permits, uint64_t reservation)
{
    LIST_EACH (permits, link) {
        if (CONTAINER (link, permit_t, link)->reservation == reservation)
            return CONTAINER (link, permit_t, link);
    }
    return nullptr;
}

void admission_park (admission_t *self, permit_t *permit)
{
    ASSERT (permit->reservation != 0 && permit->granted_ms != NEVER_MS);
    s_remove (permit);
    permit->use = PERMIT_PARKED;
    permit->group = s_group (self, permit);
    permit->group->n_granted++;
    list_append (&self->parked, &permit->link);
}

void admission_unpark (admission_t *self, uint64_t reservation)
{
    permit_t *permit = s_find_reserved (&self->parked, reservation);
    ASSERT (permit != nullptr);
    admission_leave (&permit);
}

/* Returns the oldest permit of the group whose reserved connection is free, or NULL. */
static permit_t *s_follower (const admission_t *self, const group_t *group, uint64_t paused_ms)
{
    LIST_EACH (&group->waiting, link) {
        permit_t *permit = CONTAINER (link, permit_t, link);
        if (s_find_reserved (&self->parked, permit->reservation) && !admission_is_paused (permit, paused_ms))
            return permit;
    }
    return nullptr;
}

static bool s_may_reserve (const usage_t *usage)
{
    uint64_t n = usage->n_reserved;
    return n == 0 || (n < usage->capacity && n < SHARE_FACTOR * (usage->capacity - n));
}

/* --- the rule ------------------------------------------------------------------------------------ */

/* Counts all permits if of_key is NULL, and otherwise those with the same key and resource manager. */
static usage_t s_usage (const admission_t *self, const permit_t *of_key)
{
    usage_t usage = {.capacity = self->capacity, .extra = self->is_shared ? ADMISSION_SHARED_EXTRA : 1};
    if (of_key)
        usage = (usage_t){.capacity = of_key->key_limit, .extra = 1};

    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (of_key && (group->sender != of_key->sender || group->rm != of_key->id.rm))
            continue;
        usage.n_granted += group->n_granted;
        if (group->use != PERMIT_ORDINARY)
            usage.n_reserved += group->n_granted;

        if (group->use == PERMIT_FOLLOWS || group->use == PERMIT_PARKED)
            continue; /* Their connections are taken for good, and they wait for no other one. */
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
    if (group->use == PERMIT_RESERVES && !s_may_reserve (usage))
        return false;
    if (group->depth > 0 && usage->capacity > 0)
        return usage->n_granted <= usage->capacity + (group->depth - 1u) * usage->extra;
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

static uint32_t s_count_granted (const admission_t *self, uint8_t rm)
{
    uint32_t count = 0;
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (group->rm == rm)
            count += group->n_granted;
    }
    return count;
}

static bool s_database_allows (const admission_t *self, const usage_t *usage, const permit_t *permit)
{
    uint8_t rm = permit->id.rm;
    if (!self->is_shared && self->limits[rm] == UINT32_MAX)
        return true;

    uint32_t n_granted = s_count_granted (self, rm);
    if (n_granted >= self->limits[rm])
        return false;

    bool has_free_permit = usage->n_granted < usage->capacity;
    if (!self->is_shared || permit->depth > 0 || !has_free_permit)
        return true; /* The capacity decides. */

    uint64_t factor = permit->is_holder ? DATABASE_FACTOR : DATABASE_FACTOR_OF_NEWCOMERS;
    return n_granted < factor * (usage->capacity - usage->n_granted);
}

static bool s_has_permit (const admission_t *self, const gtrid_t *gtrid)
{
    LIST_EACH (&self->granted, link) {
        if (gtrid_equal (&CONTAINER (link, permit_t, link)->id.gtrid, gtrid))
            return true;
    }
    return false;
}

/* Returns the permit of a group that is next, or NULL if the capacity allows none. */
static permit_t *s_candidate (const admission_t *self, const usage_t *usage, const group_t *group)
{
    if (s_allows (usage, group))
        return CONTAINER (group->waiting.next, permit_t, link);
    if (usage->capacity == 0 || usage->n_granted >= usage->capacity + group->depth * usage->extra ||
        group->depth == 0 || group->use == PERMIT_RESERVES)
        return NULL;

    LIST_EACH (&group->waiting, link) {
        permit_t *permit = CONTAINER (link, permit_t, link);
        if (s_has_permit (self, &permit->id.gtrid))
            return permit;
    }
    return NULL;
}

bool admission_is_paused (const permit_t *permit, uint64_t paused_ms)
{
    if (permit->is_holder)
        return permit->since_ms > paused_ms;
    return paused_ms != NEVER_MS;
}

const permit_t *admission_grant (admission_t *self, const bool *serves, uint64_t paused_ms, uint64_t now_ms)
{
    usage_t usage = s_usage (self, NULL);
    permit_t *oldest = NULL;
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (list_is_empty (&group->waiting) || !serves[group->rm])
            continue;
        bool follows = group->use == PERMIT_FOLLOWS;
        permit_t *first = follows ? s_follower (self, group, paused_ms) : s_candidate (self, &usage, group);
        if (!first || (oldest && oldest->since_ms <= first->since_ms))
            continue;
        if (follows || (!admission_is_paused (first, paused_ms) && s_key_allows (self, first) &&
                        s_database_allows (self, &usage, first)))
            oldest = first;
    }
    if (!oldest)
        return NULL;

    if (oldest->use == PERMIT_FOLLOWS)
        admission_unpark (self, oldest->reservation);
    list_remove (&oldest->link);
    list_append (&self->granted, &oldest->link);
    oldest->group->bytes -= oldest->size;
    oldest->group->n_granted++;
    oldest->granted_ms = now_ms;
    return oldest;
}

void admission_requeue (admission_t *self, permit_t *permit, bool is_database_full)
{
    ASSERT (permit->granted_ms != NEVER_MS);
    s_remove (permit);
    s_enqueue (self, permit);
    if (is_database_full) {
        self->limits[permit->id.rm] = s_count_granted (self, permit->id.rm);
        return;
    }

    /* A nested transaction must not get an extra permit again at once, so the capacity shrinks further. */
    usage_t usage = s_usage (self, NULL);
    uint32_t extra = permit->depth * usage.extra,
             room = usage.n_granted > extra ? usage.n_granted - extra : 0;
    if (room < self->capacity)
        self->capacity = room;
}

static uint32_t s_grow (uint32_t limit)
{
    return limit + limit / 4 + 1;
}

void admission_raise_limit (admission_t *self, uint8_t rm)
{
    self->limits[rm] = self->limits[rm] > self->capacity ? UINT32_MAX : s_grow (self->limits[rm]);
}

void admission_resize (admission_t *self, uint32_t most)
{
    uint32_t grown = s_grow (self->capacity);
    self->capacity = grown < most ? grown : most;
}

/* --- queries ----------------------------------------------------------------------------------- */

/* The holder with the latest permit is chosen.  A holder already has a branch elsewhere, so it is less likely
 * to wait for another permit, and to form a false cycle. */
const permit_t *admission_blocker (const admission_t *self, const permit_t *waiter)
{
    ASSERT (waiter->is_holder && waiter->granted_ms == NEVER_MS);
    if (waiter->use == PERMIT_FOLLOWS)
        return s_find_reserved (&self->granted, waiter->reservation);

    bool waits_for_own_key = !s_key_allows (self, waiter);
    usage_t usage = s_usage (self, NULL);
    bool waits_for_own_database = waits_for_own_key || !s_database_allows (self, &usage, waiter);
    const permit_t *newcomer = NULL, *own = NULL;
    for (list_t *link = self->granted.prev; link != &self->granted; link = link->prev) {
        const permit_t *permit = CONTAINER (link, permit_t, link);
        if (waits_for_own_key && permit->sender != waiter->sender)
            continue;
        if (waits_for_own_database && permit->id.rm != waiter->id.rm)
            continue;
        if (waiter->use == PERMIT_RESERVES && !s_may_reserve (&usage) && !permit->reservation)
            continue;

        /* The waiter's own branch in a neighbour is the obstacle only if there is no other one. */
        if (gtrid_equal (&permit->id.gtrid, &waiter->id.gtrid)) {
            own = permit;
            continue;
        }
        if (permit->is_holder)
            return permit;
        if (!newcomer)
            newcomer = permit;
    }
    return newcomer ? newcomer : own;
}

void admission_note_vote (permit_t *permit, uint64_t now_ms)
{
    permit->voted_ms = now_ms;
}

bool admission_awaits_decisions (const admission_t *self, uint64_t now_ms)
{
    constexpr uint64_t LONG_MS = 1000;
    uint32_t n_granted = 0, n_waiting = 0;
    LIST_EACH (&self->granted, link) {
        const permit_t *permit = CONTAINER (link, permit_t, link);
        n_granted++;
        n_waiting += permit->voted_ms != NEVER_MS && now_ms >= permit->voted_ms + LONG_MS;
    }
    return n_waiting > 0 && 2 * n_waiting >= n_granted;
}

const permit_t *admission_oldest (const admission_t *self, uint8_t rm)
{
    LIST_EACH (&self->granted, link) {
        const permit_t *permit = CONTAINER (link, permit_t, link);
        if (permit->id.rm == rm)
            return permit;
    }
    return NULL;
}

bool admission_has_waiting_holder (const admission_t *self, uint8_t rm)
{
    LIST_EACH (&self->groups, link) {
        const group_t *group = CONTAINER (link, group_t, link);
        if (group->rm == rm && group->is_of_holders && !list_is_empty (&group->waiting))
            return true;
    }
    return false;
}

bool admission_has_parked (const admission_t *self)
{
    return !list_is_empty (&self->parked);
}

uint32_t admission_capacity (const admission_t *self)
{
    return self->capacity;
}
