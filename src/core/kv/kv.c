/* SPDX-License-Identifier: Apache-2.0 */
/* Applies records to the store: checks conditions and quotas, and keeps each result for a repeated
 * request. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/private.h"

enum { ACQUISITIONS_MAX = 4096 /* of one session */ };

typedef struct usage {
    hash_node_t node;
    uint64_t count;
} usage_t;

kv_t *kv_new (uint32_t ages)
{
    ASSERT (ages > 0 && ages <= KV_AGES_MAX);
    kv_t *self = mem_calloc (1, sizeof *self);
    self->max_ages = ages;
    self->position = 1; /* no position is 0 */
    hash_init (&self->users);
    hash_init (&self->entries);
    hash_init (&self->locks);
    hash_init (&self->fences);
    hash_init (&self->usages);
    list_init (&self->changes);
    list_init (&self->deleted);
    list_init (&self->orphans);
    return self;
}

void kv_destroy (kv_t **self_p)
{
    kv_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    kv_locks_fini (self);
    kv_entries_fini (self);
    HASH_EACH (&self->users, kv_user_t, user) {
        user->forgotten = true;
        kv_user_tidy (self, user);
    }

    ASSERT (self->users.count == 0 && self->usages.count == 0 && self->n_results == 0);
    hash_fini (&self->users);
    hash_fini (&self->usages);
    free (self);
}

uint64_t kv_next (kv_t *self, uint64_t position)
{
    self->position = position > self->position ? position : self->position + 1;
    return self->position;
}

kv_counts_t kv_counts (const kv_t *self)
{
    return (kv_counts_t){.entries = self->entries.count - self->n_deleted, .locks = self->locks.count};
}

/* --- quotas ------------------------------------------------------------------------ */

static usage_t *s_usage (const kv_t *self, uint64_t principal)
{
    hash_node_t *at = hash_first (&self->usages, mix64 (principal)); /* mix64 is a bijection */
    return at ? CONTAINER (at, usage_t, node) : NULL;
}

void kv_use (kv_t *self, uint64_t principal, int change)
{
    usage_t *usage = s_usage (self, principal);
    ASSERT (change == 1 || (change == -1 && usage));
    if (!usage) {
        usage = mem_calloc (1, sizeof *usage);
        hash_add (&self->usages, &usage->node, mix64 (principal));
    }

    usage->count += (uint64_t) change;
    self->usage += (uint64_t) change;

    if (usage->count > 0)
        return;
    hash_remove (&self->usages, &usage->node);
    free (usage);
}

/* True if the quotas allow `own` more items for this principal, and `all` more in the store.  The limits are
 * in the record, so that every replica judges alike. */
static bool s_has_room (const kv_t *self, uint64_t principal, const rec_t *record, uint64_t own, uint64_t all)
{
    const usage_t *usage = s_usage (self, principal);
    uint64_t used = usage ? usage->count : 0;
    bool fits_quota = !own || !record->quota || used + own <= record->quota;
    bool fits_store = !all || self->usage + all <= record->max_kv;
    return fits_quota && fits_store;
}

/* --- sessions ---------------------------------------------------------------------- */

kv_user_t *kv_user (const kv_t *self, uint64_t session)
{
    hash_node_t *at = hash_first (&self->users, mix64 (session));
    return at ? CONTAINER (at, kv_user_t, node) : NULL;
}

kv_user_t *kv_user_get (kv_t *self, uint64_t session)
{
    kv_user_t *user = kv_user (self, session);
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

static void s_forget_results (kv_t *self, kv_user_t *user, uint64_t below)
{
    LIST_EACH (&user->results, link) {
        kv_result_t *result = CONTAINER (link, kv_result_t, link);
        if (result->number >= below)
            continue;
        list_remove (link);
        free (result);
        user->n_results--;
        self->n_results--;
    }
}

void kv_user_tidy (kv_t *self, kv_user_t *user)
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

const kv_result_t *kv_result (const kv_user_t *user, uint64_t number)
{
    for (list_t *link = user->results.prev; number <= user->highest && link != &user->results;
         link = link->prev)
        if (CONTAINER (link, kv_result_t, link)->number == number)
            return CONTAINER (link, kv_result_t, link);
    return NULL;
}

void kv_result_add (kv_t *self, kv_user_t *user, uint64_t number, int code, uint64_t version)
{
    ASSERT (number < UINT64_MAX);
    kv_result_t *result = mem_alloc (sizeof *result);
    *result = (kv_result_t){.number = number, .code = code, .version = version};
    list_append (&user->results, &result->link);
    user->n_results++;
    self->n_results++;
    if (user->highest < number)
        user->highest = number;
}

int kv_request_code (const kv_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_KV);
    const kv_user_t *user = kv_user (self, record->session);
    const kv_result_t *result = user ? kv_result (user, record->kv.number) : NULL;
    return result ? result->code : TXC_OK; /* the leader's own records have no result */
}

kv_session_info_t kv_session_info (const kv_t *self, uint64_t session)
{
    const kv_user_t *user = kv_user (self, session);
    return user ? (kv_session_info_t){user->lease_ms, user->lapsed} : (kv_session_info_t){0};
}

void kv_lapse (kv_t *self, uint64_t position, uint64_t session)
{
    kv_user_t *user = kv_user (self, session);
    if (!user || user->lapsed)
        return;

    user->lapsed = true;
    while (!list_is_empty (&user->acquisitions))
        kv_release (self, position, user, CONTAINER (user->acquisitions.prev, acquisition_t, user_link));
    if (!list_is_empty (&user->ephemerals))
        list_append (&self->orphans, &user->orphan_link);
}

void kv_forget (kv_t *self, uint64_t session)
{
    kv_user_t *user = kv_user (self, session);
    if (!user)
        return;
    user->forgotten = true;
    kv_user_tidy (self, user);
}

/* --- entries ------------------------------------------------------------------------- */

int kv_check (const kv_t *self, kv_items_t items, errinfo_t *error)
{
    kv_item_t item;

    /* A lost lock comes first: the transaction must not simply be run again. */
    for (kv_items_t guards = items; kv_items_next (&guards, &item);)
        if (item.kind == KV_ITEM_GUARD && !kv_holder (self, item.name, item.number))
            return error_set (error, TXC_ELOST, "the lock %s is not held under this sequencer any more",
                              item.name);

    while (kv_items_next (&items, &item))
        if (item.kind != KV_ITEM_GUARD && item.number != VERSION_ANY &&
            item.number != kv_version (self, item.name))
            return error_set (error, TXC_ECONFLICT, "the entry %s does not have the expected version",
                              item.name);
    return TXC_OK;
}

/* Applies the items, all or none.  Their conditions and the quotas are checked against the state before the
 * first item. */
static int s_change_entries (kv_t *self, const kv_origin_t *origin, const rec_t *record, uint64_t *version)
{
    const kv_items_t all = {record->items, record->n_items};
    kv_items_t items = all;
    kv_item_t item;
    uint64_t own = 0, created = 0;
    bool any = false, ephemeral = false;
    int code = kv_check (self, all, NULL);
    if (code != TXC_OK)
        return code;

    while (kv_items_next (&items, &item)) {
        const kv_entry_t *entry = kv_entry (self, item.name);
        bool exists = entry && !entry->deleted;
        bool puts = item.kind == KV_ITEM_ENTRY || item.kind == KV_ITEM_EPHEMERAL;
        if (puts && !exists)
            created++;
        if (puts && (!exists || entry->principal != origin->principal))
            own++;
        if (puts || (item.kind == KV_ITEM_DELETE && exists))
            any = true;
        if (item.kind == KV_ITEM_EPHEMERAL)
            ephemeral = true;
    }

    if (!s_has_room (self, origin->principal, record, own, created))
        return TXC_ELIMIT;
    kv_user_t *user = ephemeral ? kv_user_get (self, origin->session) : NULL;
    if (user && user->lapsed)
        return TXC_ESESSION;

    *version = any ? kv_next (self, origin->position) : 0;
    for (items = all; kv_items_next (&items, &item);)
        if (kv_item_changes_entry (&item) && (item.kind != KV_ITEM_DELETE || kv_version (self, item.name)))
            kv_entry_set (self, &item, *version, origin->principal,
                          item.kind == KV_ITEM_EPHEMERAL ? user : NULL);
    return TXC_OK;
}

int kv_commit (kv_t *self, const kv_origin_t *origin, const rec_t *record)
{
    ASSERT (record->type == REC_COMMIT && origin->session != 0);
    kv_items_t items = {record->items, record->n_items};
    uint64_t version;
    int code = kv_items_fit_commit (items) ? s_change_entries (self, origin, record, &version) : TXC_EINVAL;
    for (kv_item_t item; code == TXC_OK && kv_items_next (&items, &item);)
        if (item.kind == KV_ITEM_GUARD)
            kv_fence_add (self, kv_holder (self, item.name, item.number), &record->gtrid);
    return code;
}

void kv_age (kv_t *self)
{
    /* The position is still 1 if the store was never used. */
    if (self->position == 1)
        return;

    if (self->n_ages == self->max_ages) {
        kv_forget_deletions (self, self->ages[0]);
        memmove (self->ages, self->ages + 1, --self->n_ages * sizeof *self->ages);
    }
    self->ages[self->n_ages++] = self->position;
}

bool kv_has_deletions (const kv_t *self)
{
    return self->n_deleted > 0;
}

static int s_compare (const void *one, const void *other)
{
    return (*(const uint64_t *) one > *(const uint64_t *) other) -
           (*(const uint64_t *) one < *(const uint64_t *) other);
}

/* The sessions lapse in the order of their numbers, because every replica must hand out the same sequencers,
 * and the order of a hash table differs between replicas. */
void kv_lost (kv_t *self, uint64_t position, uint64_t sessions)
{
    uint64_t *numbers = mem_calloc (self->users.count + 1, sizeof *numbers);
    size_t n = 0;
    HASH_EACH (&self->users, kv_user_t, user)
        numbers[n++] = user->session;

    qsort (numbers, n, sizeof *numbers, s_compare);
    for (size_t i = 0; i < n && numbers[i] < sessions; i++)
        kv_lapse (self, position, numbers[i]);
    free (numbers);

    self->forgotten = kv_next (self, position);
}

/* --- requests ------------------------------------------------------------------------ */

static int s_lock (kv_t *self, const kv_origin_t *origin, const rec_t *record, const kv_item_t *item,
                   kv_user_t *user)
{
    bool shared = item->kind == KV_ITEM_LOCK_SHARED, is_free = kv_lock_is_free (self, item->name, shared);

    /* The number of a lock's item says whether the request waits, or only tries. */
    if (!is_free && !item->number)
        return TXC_ELOCKED;
    if (user->n_acquisitions == ACQUISITIONS_MAX || !s_has_room (self, origin->principal, record, 1, 1))
        return TXC_ELIMIT;

    acquisition_t model = {.session = user->session,
                           .number = record->kv.number,
                           .principal = origin->principal,
                           .sequencer = is_free ? kv_next (self, origin->position) : 0,
                           .shared = shared};
    kv_acquisition_add (self, item->name, user, &model);
    return TXC_PENDING;
}

/* `number` is the request that has asked for the lock, and `own` the request for this unlock. */
static int s_unlock (kv_t *self, uint64_t position, kv_user_t *user, uint64_t number, uint64_t own)
{
    acquisition_t *acquisition = kv_acquisition_of (user, number);
    if (acquisition)
        kv_release (self, position, user, acquisition);
    else if (number >= user->low && number < own && !kv_result (user, number))
        /* The unlock has overtaken the request for the lock.  A result makes this request void. */
        kv_result_add (self, user, number, TXC_ECANCELED, 0);
    return TXC_OK;
}

static bool s_apply_request (kv_t *self, const kv_origin_t *origin, const rec_t *record)
{
    kv_item_t item;
    if (!kv_items_fit_request ((kv_items_t){record->items, record->n_items}, &item) ||
        record->kv.number == UINT64_MAX || record->kv.low > record->kv.number)
        return false;

    kv_user_t *user = kv_user_get (self, origin->session);
    if (user->lapsed || record->kv.number < user->low || kv_result (user, record->kv.number))
        return false;

    if (user->lease_ms < record->kv.lease_ms)
        user->lease_ms = record->kv.lease_ms;
    if (user->low < record->kv.low) {
        user->low = record->kv.low;
        s_forget_results (self, user, user->low);
    }

    uint64_t version = 0;
    int code = TXC_OK;
    if (item.kind == KV_ITEM_CACHE)
        user->caches = true;
    else if (item.kind == KV_ITEM_UNLOCK)
        code = s_unlock (self, origin->position, user, item.number, record->kv.number);
    else if (kv_item_kind_is_lock (item.kind))
        code = s_lock (self, origin, record, &item, user);
    else if (item.kind == KV_ITEM_DELETE && !kv_version (self, item.name))
        code = TXC_ENOENTRY;
    else
        code = s_change_entries (self, origin, record, &version);

    kv_result_add (self, user, record->kv.number, code, version);
    return true;
}

/* Applies a record of the leader itself.  Such a record breaks a lock, or deletes the ephemeral entries of a
 * lapsed session.  An entry that has been replaced meanwhile has another version, and stays. */
static bool s_apply_own (kv_t *self, uint64_t position, const rec_t *record)
{
    kv_items_t items = {record->items, record->n_items};
    uint64_t version = 0;
    bool any = false;
    for (kv_item_t item; kv_items_next (&items, &item);)
        if (item.kind == KV_ITEM_BREAK) {
            if (kv_break (self, position, item.name))
                any = true;
        } else if (item.kind == KV_ITEM_DELETE && item.number &&
                   item.number == kv_version (self, item.name)) {
            if (!version)
                version = kv_next (self, position);
            kv_entry_set (self, &item, version, 0, NULL);
        }
    return any || version;
}

bool kv_apply (kv_t *self, const kv_origin_t *origin, const rec_t *record)
{
    ASSERT (record->type == REC_KV);
    return origin->session ? s_apply_request (self, origin, record)
                           : s_apply_own (self, origin->position, record);
}
