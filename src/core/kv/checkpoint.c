/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The key-value store as a part of a checkpoint: a list of rows, each with five
 * numbers and then an item.  Sessions come first, entries in the order of their
 * versions, acquisitions in the order of their queues, each followed by its
 * fences.
 */
#include <stdlib.h>

#include "base/check.h"
#include "core/kv/private.h"

/* The kinds of rows.  Each comment lists the row's numbers, and after a semicolon the item that follows the
 * row. */
enum {
    ROW_POSITION = 1, /* position, forgotten */
    ROW_AGE,          /* position */
    ROW_USER,         /* session, low, lease, flags */
    ROW_RESULT,       /* session, number, code, version */
    ROW_ENTRY,        /* session if it is ephemeral, principal; the entry */
    ROW_ACQUISITION,  /* session, number, principal, released; the lock, with the sequencer */
    ROW_FENCE         /* of the last acquisition: cluster, session, n, recorded */
};
enum { CACHES = 1, LAPSED = 2, FORGOTTEN = 4 };

typedef struct row {
    uint64_t what, n[4];
} row_t;

static void s_row (buffer_t *to, row_t row)
{
    buffer_add (to, &row, sizeof row);
}

static void s_save_user (const kv_user_t *user, buffer_t *to)
{
    uint64_t flags =
        (user->caches ? CACHES : 0u) | (user->lapsed ? LAPSED : 0u) | (user->forgotten ? FORGOTTEN : 0u);
    s_row (to, (row_t){ROW_USER, {user->session, user->low, user->lease_ms, flags}});
    LIST_EACH ((list_t *) &user->results, link) {
        const kv_result_t *result = CONTAINER (link, kv_result_t, link);
        s_row (to, (row_t){ROW_RESULT,
                           {user->session, result->number, (uint64_t) result->code, result->version}});
    }
}

static void s_save_lock (const kv_lock_t *lock, buffer_t *to)
{
    LIST_EACH ((list_t *) &lock->queue, link) {
        acquisition_t *one = CONTAINER (link, acquisition_t, link);
        s_row (to, (row_t){ROW_ACQUISITION, {one->session, one->number, one->principal, one->released}});
        kv_items_add (to, one->shared ? KV_ITEM_LOCK_SHARED : KV_ITEM_LOCK, lock->name, one->sequencer, NULL,
                      0);
        LIST_EACH (&one->fences, fence) {
            const gtrid_t *gtrid = &CONTAINER (fence, kv_fence_t, link)->gtrid;
            s_row (to, (row_t){ROW_FENCE, {gtrid->cluster, gtrid->session, gtrid->n, gtrid->recorded}});
        }
    }
}

void kv_save (const kv_t *self, buffer_t *to)
{
    if (self->position > 1)
        s_row (to, (row_t){ROW_POSITION, {self->position, self->forgotten}});
    for (uint32_t i = 0; i < self->n_ages; i++)
        s_row (to, (row_t){ROW_AGE, {self->ages[i]}});

    HASH_EACH (&self->users, kv_user_t, user)
        s_save_user (user, to);
    LIST_EACH ((list_t *) &self->changes, link) {
        const kv_entry_t *entry = CONTAINER (link, kv_entry_t, change_link);
        s_row (to, (row_t){ROW_ENTRY, {entry->user ? entry->user->session : 0, entry->principal}});
        kv_entry_add_item (entry, to);
    }
    HASH_EACH (&self->locks, kv_lock_t, lock)
        s_save_lock (lock, to);
}

/* --- loading ----------------------------------------------------------------------- */

static bool s_load_user (kv_t *self, const row_t *row)
{
    if (kv_user (self, row->n[0]))
        return false;

    kv_user_t *user = kv_user_get (self, row->n[0]);
    user->low = row->n[1];
    user->lease_ms = (uint32_t) row->n[2];
    user->caches = row->n[3] & CACHES;
    user->lapsed = row->n[3] & LAPSED;
    user->forgotten = row->n[3] & FORGOTTEN;

    return user->lapsed || !user->forgotten;
}

static bool s_load_entry (kv_t *self, const row_t *row, kv_items_t *rest)
{
    kv_user_t *user = kv_user (self, row->n[0]);
    uint64_t last =
        list_is_empty (&self->changes) ? 0 : CONTAINER (self->changes.prev, kv_entry_t, change_link)->version;
    kv_item_t item;
    if (!kv_items_next (rest, &item) || !kv_item_changes_entry (&item) || kv_entry (self, item.name))
        return false;

    bool has_right_owner = (user != NULL) == (item.kind == KV_ITEM_EPHEMERAL);
    bool is_in_order = item.number >= last && item.number <= self->position;
    if (!has_right_owner || !is_in_order)
        return false;

    kv_entry_set (self, &item, item.number, row->n[1], user);
    if (user && user->lapsed && list_is_empty (&user->orphan_link))
        list_append (&self->orphans, &user->orphan_link);
    return true;
}

static acquisition_t *s_load_acquisition (kv_t *self, const row_t *row, kv_items_t *rest)
{
    acquisition_t model = {
        .session = row->n[0], .number = row->n[1], .principal = row->n[2], .released = row->n[3]};
    kv_user_t *user = model.released ? NULL : kv_user (self, model.session);
    kv_item_t item;
    if (!kv_items_next (rest, &item) || (!model.released && (!user || user->lapsed)))
        return NULL;

    model.sequencer = item.number;
    model.shared = item.kind == KV_ITEM_LOCK_SHARED;
    return kv_acquisition_add (self, item.name, user, &model);
}

static bool s_load_row (kv_t *self, const row_t *row, kv_items_t *rest, acquisition_t **last)
{
    kv_user_t *user = kv_user (self, row->n[0]);
    switch (row->what) {
    case ROW_POSITION:
        self->position = row->n[0];
        self->forgotten = row->n[1];
        return list_is_empty (&self->changes);
    case ROW_AGE:
        if (self->n_ages == self->max_ages)
            return false;
        self->ages[self->n_ages++] = row->n[0];
        return true;
    case ROW_USER:
        return s_load_user (self, row);
    case ROW_RESULT:
        if (!user || row->n[1] == UINT64_MAX)
            return false;
        kv_result_add (self, user, row->n[1], (int) row->n[2], row->n[3]);
        return true;
    case ROW_ENTRY:
        return s_load_entry (self, row, rest);
    case ROW_ACQUISITION:
        return (*last = s_load_acquisition (self, row, rest)) != NULL;
    case ROW_FENCE:
        if (!*last || !(*last)->sequencer)
            return false;
        kv_fence_add (self, *last, &(gtrid_t){row->n[0], row->n[1], row->n[2], MODE_2PC, row->n[3]});
        return true;
    default:
        return false;
    }
}

/* A released acquisition stays in its queue only for the sake of its fences, so it must have one. */
static bool s_lacks_fence (const acquisition_t *acquisition)
{
    return acquisition && acquisition->released && list_is_empty (&acquisition->fences);
}

bool kv_load (kv_t *self, const void *bytes, size_t size)
{
    ASSERT (self->users.count == 0 && self->entries.count == 0 && !self->listener.changed);
    kv_items_t rest = {bytes, size};
    acquisition_t *last = NULL;

    for (row_t row; rest.left >= sizeof row;) {
        memcpy (&row, rest.at, sizeof row);
        rest.at += sizeof row;
        rest.left -= sizeof row;
        if (row.what != ROW_FENCE && s_lacks_fence (last))
            return false;
        if (!s_load_row (self, &row, &rest, &last))
            return false;
    }

    return rest.left == 0 && !s_lacks_fence (last);
}
