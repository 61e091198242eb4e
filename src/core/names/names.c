/* Applies records to the names: checks conditions and quotas, and keeps each result for a repeated
 * request. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/names/private.h"

enum { ACQUISITIONS_MAX = 4096 /* of one session */ };

typedef struct usage {
    hash_node_t node;
    uint64_t count;
} usage_t;

names_t *names_new (uint32_t ages)
{
    ASSERT (ages > 0 && ages <= NAMES_AGES_MAX);
    names_t *self = mem_calloc (1, sizeof *self);
    self->max_ages = ages;
    self->position = 1; /* no position is 0 */
    hash_init (&self->users);
    hash_init (&self->nodes);
    hash_init (&self->locks);
    hash_init (&self->fences);
    hash_init (&self->usages);
    list_init (&self->changes);
    list_init (&self->deleted);
    list_init (&self->orphans);
    return self;
}

void names_destroy (names_t **self_p)
{
    names_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    names_locks_fini (self);
    names_nodes_fini (self);
    hash_cursor_t cursor;
    for (hash_node_t *at = hash_begin (&self->users, &cursor); at; at = hash_step (&self->users, &cursor)) {
        names_user_t *user = CONTAINER (at, names_user_t, node);
        user->forgotten = true;
        names_user_tidy (self, user);
    }
    ASSERT (self->users.count == 0 && self->usages.count == 0 && self->n_results == 0);
    hash_fini (&self->users);
    hash_fini (&self->usages);
    free (self);
}

uint64_t names_next (names_t *self, uint64_t position)
{
    return self->position = position > self->position ? position : self->position + 1;
}

names_counts_t names_counts (const names_t *self)
{
    return (names_counts_t){.nodes = self->nodes.count - self->n_deleted, .locks = self->locks.count};
}

/* --- quotas ------------------------------------------------------------------------ */

static usage_t *s_usage (const names_t *self, uint64_t owner)
{
    hash_node_t *at = hash_first (&self->usages, mix64 (owner)); /* mix64 is a bijection */
    return at ? CONTAINER (at, usage_t, node) : NULL;
}

void names_use (names_t *self, uint64_t owner, int change)
{
    usage_t *usage = s_usage (self, owner);
    ASSERT (change == 1 || (change == -1 && usage));
    if (!usage) {
        usage = mem_calloc (1, sizeof *usage);
        hash_add (&self->usages, &usage->node, mix64 (owner));
    }
    usage->count += (uint64_t) change;
    self->usage += (uint64_t) change;
    if (usage->count > 0)
        return;
    hash_remove (&self->usages, &usage->node);
    free (usage);
}

/* The limits are in the record, so that every replica judges alike. */
static bool s_has_room (const names_t *self, uint64_t owner, const rec_t *record, uint64_t own, uint64_t all)
{
    const usage_t *usage = s_usage (self, owner);
    return (!own || !record->quota || (usage ? usage->count : 0) + own <= record->quota) &&
           (!all || self->usage + all <= record->max_names);
}

/* --- sessions ---------------------------------------------------------------------- */

names_user_t *names_user (const names_t *self, uint64_t session)
{
    hash_node_t *at = hash_first (&self->users, mix64 (session));
    return at ? CONTAINER (at, names_user_t, node) : NULL;
}

names_user_t *names_user_get (names_t *self, uint64_t session)
{
    names_user_t *user = names_user (self, session);
    if (user)
        return user;
    user = mem_calloc (1, sizeof *user);
    user->session = session;
    list_init (&user->orphan_link);
    list_init (&user->results);
    list_init (&user->acquisitions);
    list_init (&user->ephemerals);
    hash_add (&self->users, &user->node, mix64 (session));
    return user;
}

static void s_forget_results (names_t *self, names_user_t *user, uint64_t below)
{
    LIST_EACH (&user->results, link) {
        names_result_t *result = CONTAINER (link, names_result_t, link);
        if (result->number >= below)
            continue;
        list_remove (link);
        free (result);
        user->n_results--;
        self->n_results--;
    }
}

void names_user_tidy (names_t *self, names_user_t *user)
{
    if (!list_is_empty (&user->ephemerals))
        return;
    list_remove (&user->orphan_link);
    if (!user->forgotten)
        return;
    ASSERT (list_is_empty (&user->acquisitions));
    s_forget_results (self, user, UINT64_MAX);
    hash_remove (&self->users, &user->node);
    free (user);
}

const names_result_t *names_result (const names_user_t *user, uint64_t number)
{
    for (list_t *link = user->results.prev; number <= user->highest && link != &user->results;
         link = link->prev)
        if (CONTAINER (link, names_result_t, link)->number == number)
            return CONTAINER (link, names_result_t, link);
    return NULL;
}

void names_result_add (names_t *self, names_user_t *user, uint64_t number, int code, uint64_t version)
{
    ASSERT (number < UINT64_MAX);
    names_result_t *result = mem_alloc (sizeof *result);
    *result = (names_result_t){.number = number, .code = code, .version = version};
    list_append (&user->results, &result->link);
    user->n_results++;
    self->n_results++;
    if (user->highest < number)
        user->highest = number;
}

int names_request_code (const names_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_NAMES);
    const names_user_t *user = names_user (self, record->session);
    const names_result_t *result = user ? names_result (user, record->names.number) : NULL;
    return result ? result->code : TXC_OK; /* the leader's own records have no result */
}

names_standing_t names_standing (const names_t *self, uint64_t session)
{
    const names_user_t *user = names_user (self, session);
    return user ? (names_standing_t){user->lease_ms, user->lapsed} : (names_standing_t){0};
}

void names_lapse (names_t *self, uint64_t position, uint64_t session)
{
    names_user_t *user = names_user (self, session);
    if (!user || user->lapsed)
        return;
    user->lapsed = true;
    while (!list_is_empty (&user->acquisitions))
        names_release (self, position, user, CONTAINER (user->acquisitions.prev, acquisition_t, user_link));
    if (!list_is_empty (&user->ephemerals))
        list_append (&self->orphans, &user->orphan_link);
}

void names_forget (names_t *self, uint64_t session)
{
    names_user_t *user = names_user (self, session);
    if (!user)
        return;
    user->forgotten = true;
    names_user_tidy (self, user);
}

/* --- nodes ------------------------------------------------------------------------- */

int names_check (const names_t *self, name_items_t items, errinfo_t *error)
{
    name_item_t item;
    /* A lost lock comes first: the transaction must not simply be run again. */
    for (name_items_t guards = items; name_items_next (&guards, &item);)
        if (item.kind == NAME_GUARD && !names_holder (self, item.name, item.number))
            return error_set (error, TXC_ELOST, "the lock %s is not held under this sequencer any more",
                              item.name);
    while (name_items_next (&items, &item))
        if (item.kind != NAME_GUARD && item.number != VERSION_ANY &&
            item.number != names_version (self, item.name))
            return error_set (error, TXC_ECONFLICT, "the node %s does not have the expected version",
                              item.name);
    return TXC_OK;
}

/* All items are judged by the state before the first one. */
static int s_change_nodes (names_t *self, const names_origin_t *origin, const rec_t *record,
                           uint64_t *version)
{
    const name_items_t all = {record->items, record->n_items};
    name_items_t items = all;
    name_item_t item;
    uint64_t own = 0, created = 0;
    bool any = false, ephemeral = false;
    int code = names_check (self, all, NULL);
    if (code != TXC_OK)
        return code;
    while (name_items_next (&items, &item)) {
        const names_node_t *node = names_node (self, item.name);
        bool exists = node && !node->deleted, puts = item.kind == NAME_NODE || item.kind == NAME_EPHEMERAL;
        created += puts && !exists;
        own += puts && (!exists || node->owner != origin->owner);
        any |= puts || (item.kind == NAME_DELETE && exists);
        ephemeral |= item.kind == NAME_EPHEMERAL;
    }
    if (!s_has_room (self, origin->owner, record, own, created))
        return TXC_ELIMIT;
    names_user_t *user = ephemeral ? names_user_get (self, origin->session) : NULL;
    if (user && user->lapsed)
        return TXC_ESESSION;
    *version = any ? names_next (self, origin->position) : 0;
    for (items = all; name_items_next (&items, &item);)
        if (name_item_changes_node (&item) && (item.kind != NAME_DELETE || names_version (self, item.name)))
            names_node_set (self, &item, *version, origin->owner, item.kind == NAME_EPHEMERAL ? user : NULL);
    return TXC_OK;
}

int names_commit (names_t *self, const names_origin_t *origin, const rec_t *record)
{
    ASSERT (record->type == REC_COMMIT && origin->session != 0);
    name_items_t items = {record->items, record->n_items};
    uint64_t version;
    int code = name_items_fit_commit (items) ? s_change_nodes (self, origin, record, &version) : TXC_EINVAL;
    for (name_item_t item; code == TXC_OK && name_items_next (&items, &item);)
        if (item.kind == NAME_GUARD)
            names_fence_add (self, names_holder (self, item.name, item.number), &record->gtrid);
    return code;
}

void names_age (names_t *self)
{
    if (self->position == 1)
        return;
    if (self->n_ages == self->max_ages) {
        names_forget_deletions (self, self->ages[0]);
        memmove (self->ages, self->ages + 1, --self->n_ages * sizeof *self->ages);
    }
    self->ages[self->n_ages++] = self->position;
}

bool names_has_deletions (const names_t *self)
{
    return self->n_deleted > 0;
}

static int s_compare (const void *one, const void *other)
{
    return (*(const uint64_t *) one > *(const uint64_t *) other) -
           (*(const uint64_t *) one < *(const uint64_t *) other);
}

/* In the order of their numbers, not of a table: every replica must give the same sequencers. */
void names_lost (names_t *self, uint64_t position, uint64_t sessions)
{
    uint64_t *numbers = mem_calloc (self->users.count + 1, sizeof *numbers);
    size_t n = 0;
    hash_cursor_t cursor;
    for (hash_node_t *at = hash_begin (&self->users, &cursor); at; at = hash_step (&self->users, &cursor))
        numbers[n++] = CONTAINER (at, names_user_t, node)->session;
    qsort (numbers, n, sizeof *numbers, s_compare);
    for (size_t i = 0; i < n && numbers[i] < sessions; i++)
        names_lapse (self, position, numbers[i]);
    free (numbers);
    self->forgotten = names_next (self, position);
}

/* --- requests ------------------------------------------------------------------------ */

static int s_lock (names_t *self, const names_origin_t *origin, const rec_t *record, const name_item_t *item,
                   names_user_t *user)
{
    bool shared = item->kind == NAME_LOCK_SHARED, is_free = names_lock_is_free (self, item->name, shared);
    if (!is_free && !item->number)
        return TXC_ELOCKED;
    if (user->n_acquisitions == ACQUISITIONS_MAX || !s_has_room (self, origin->owner, record, 1, 1))
        return TXC_ELIMIT;
    acquisition_t model = {.session = user->session,
                           .number = record->names.number,
                           .owner = origin->owner,
                           .sequencer = is_free ? names_next (self, origin->position) : 0,
                           .shared = shared};
    names_acquisition_add (self, item->name, user, &model);
    return TXC_PENDING;
}

static int s_unlock (names_t *self, uint64_t position, names_user_t *user, uint64_t number, uint64_t own)
{
    acquisition_t *acquisition = names_acquisition_of (user, number);
    if (acquisition)
        names_release (self, position, user, acquisition);
    else if (number >= user->low && number < own && !names_result (user, number))
        /* The unlock has overtaken the request for the lock.  A result makes this request void. */
        names_result_add (self, user, number, TXC_ECANCELED, 0);
    return TXC_OK;
}

static bool s_apply_request (names_t *self, const names_origin_t *origin, const rec_t *record)
{
    name_item_t item;
    if (!name_items_fit_request ((name_items_t){record->items, record->n_items}, &item) ||
        record->names.number == UINT64_MAX || record->names.low > record->names.number)
        return false;
    names_user_t *user = names_user_get (self, origin->session);
    if (user->lapsed || record->names.number < user->low || names_result (user, record->names.number))
        return false;
    if (user->lease_ms < record->names.lease_ms)
        user->lease_ms = record->names.lease_ms;
    if (user->low < record->names.low) {
        user->low = record->names.low;
        s_forget_results (self, user, user->low);
    }
    uint64_t version = 0;
    int code = TXC_OK;
    if (item.kind == NAME_CACHE)
        user->caches = true;
    else if (item.kind == NAME_UNLOCK)
        code = s_unlock (self, origin->position, user, item.number, record->names.number);
    else if (name_kind_is_lock (item.kind))
        code = s_lock (self, origin, record, &item, user);
    else if (item.kind == NAME_DELETE && !names_version (self, item.name))
        code = TXC_ENONODE;
    else
        code = s_change_nodes (self, origin, record, &version);
    names_result_add (self, user, record->names.number, code, version);
    return true;
}

/* The leader deletes the ephemeral nodes of a session, each unless it has been replaced; or it breaks a
 * lock. */
static bool s_apply_own (names_t *self, uint64_t position, const rec_t *record)
{
    name_items_t items = {record->items, record->n_items};
    uint64_t version = 0;
    bool any = false;
    for (name_item_t item; name_items_next (&items, &item);)
        if (item.kind == NAME_BREAK) {
            any |= names_break (self, position, item.name);
        } else if (item.kind == NAME_DELETE && item.number &&
                   item.number == names_version (self, item.name)) {
            version = version ? version : names_next (self, position);
            names_node_set (self, &item, version, 0, NULL);
        }
    return any || version;
}

bool names_apply (names_t *self, const names_origin_t *origin, const rec_t *record)
{
    ASSERT (record->type == REC_NAMES);
    return origin->session ? s_apply_request (self, origin, record)
                           : s_apply_own (self, origin->position, record);
}
