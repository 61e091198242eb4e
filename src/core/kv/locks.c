/* SPDX-License-Identifier: Apache-2.0 */
/*
 * locks.c - the locks of the store.
 *
 * A lock is a queue of acquisitions.  The first one holds the lock.  If it is shared, so do the shared ones
 * directly behind it.
 *
 * A transaction can commit under a lock.  It then leaves a fence on the acquisition until it has ended in all
 * its databases.  A released acquisition stays in the queue while it has fences, because otherwise the next
 * holder would read rows that are about to change.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/private.h"

static kv_lock_t *s_find (const kv_t *self, const char *name)
{
    for (hash_node_t *at = hash_first (&self->locks, kv_hash (name)); at; at = hash_next (at)) {
        kv_lock_t *lock = CONTAINER (at, kv_lock_t, node);
        if (strcmp (lock->name, name) == 0)
            return lock;
    }
    return NULL;
}

bool kv_lock_is_free (const kv_t *self, const char *name, bool shared)
{
    const kv_lock_t *lock = s_find (self, name);
    const acquisition_t *last = lock ? CONTAINER (lock->queue.prev, acquisition_t, link) : NULL;

    /* An acquisition gets its sequencer when it is granted.  A shared request passes only a queue that ends
     * with a shared holder, so that it never overtakes an exclusive one. */
    return !last || (shared && last->shared && last->sequencer);
}

acquisition_t *kv_acquisition_add (kv_t *self, const char *name, kv_user_t *user, const acquisition_t *model)
{
    ASSERT ((user == NULL) == model->released);
    kv_lock_t *lock = s_find (self, name);
    if (!lock) {
        lock = mem_calloc (1, sizeof *lock + strlen (name) + 1);
        memcpy (lock->name, name, strlen (name));
        list_init (&lock->queue);
        hash_add (&self->locks, &lock->node, kv_hash (name));
    }

    acquisition_t *acquisition = mem_alloc (sizeof *acquisition);
    *acquisition = *model;
    acquisition->lock = lock;
    list_init (&acquisition->fences);
    list_init (&acquisition->user_link);
    list_append (&lock->queue, &acquisition->link);
    if (user) {
        /* Keep the list sorted by request number.  Its order decides the order of grants, which must be the
         * same after a replay and after loading a checkpoint. */
        list_t *next = &user->acquisitions;
        while (next->prev != &user->acquisitions &&
               CONTAINER (next->prev, acquisition_t, user_link)->number > model->number)
            next = next->prev;
        list_append (next, &acquisition->user_link);
        user->n_acquisitions++;
    }

    kv_use (self, acquisition->principal, 1);
    return acquisition;
}

acquisition_t *kv_acquisition_of (const kv_user_t *user, uint64_t number)
{
    for (list_t *link = user->acquisitions.prev; link != &user->acquisitions; link = link->prev)
        if (CONTAINER (link, acquisition_t, user_link)->number == number)
            return CONTAINER (link, acquisition_t, user_link);
    return NULL;
}

const char *kv_lock_of (const kv_t *self, uint64_t session)
{
    const kv_user_t *user = kv_user (self, session);
    for (const list_t *link = user ? user->acquisitions.next : NULL; link && link != &user->acquisitions;
         link = link->next)
        if (CONTAINER (link, const acquisition_t, user_link)->sequencer)
            return CONTAINER (link, const acquisition_t, user_link)->lock->name;
    return NULL;
}

acquisition_t *kv_holder (const kv_t *self, const char *name, uint64_t sequencer)
{
    kv_lock_t *lock = s_find (self, name);
    if (!lock)
        return NULL;

    LIST_EACH (&lock->queue, link) {
        acquisition_t *acquisition = CONTAINER (link, acquisition_t, link);
        if (!acquisition->sequencer)
            break; /* all behind it wait, too */
        if (acquisition->sequencer == sequencer)
            return acquisition->released ? NULL : acquisition;
    }
    return NULL;
}

/* Removes a released acquisition, and grants the lock to the next ones in the queue. */
static void s_pass_on (kv_t *self, uint64_t position, kv_lock_t *lock, acquisition_t *over)
{
    ASSERT (over->released && list_is_empty (&over->fences));
    list_remove (&over->link);
    kv_use (self, over->principal, -1);
    free (over);

    LIST_EACH (&lock->queue, link) {
        acquisition_t *acquisition = CONTAINER (link, acquisition_t, link);
        if (!acquisition->shared && link != lock->queue.next)
            break;
        if (!acquisition->sequencer) {
            acquisition->sequencer = kv_next (self, position);
            if (self->listener.granted)
                self->listener.granted (self->listener.arg, acquisition);
        }
        if (!acquisition->shared)
            break;
    }

    if (!list_is_empty (&lock->queue))
        return;
    hash_remove (&self->locks, &lock->node);
    free (lock);
}

void kv_release (kv_t *self, uint64_t position, kv_user_t *user, acquisition_t *acquisition)
{
    ASSERT (!acquisition->released && user->n_acquisitions > 0);
    acquisition->released = true;
    list_remove (&acquisition->user_link);
    user->n_acquisitions--;
    if (list_is_empty (&acquisition->fences))
        s_pass_on (self, position, acquisition->lock, acquisition);
}

/* --- fences ---------------------------------------------------------------------- */

void kv_fence_add (kv_t *self, acquisition_t *acquisition, const gtrid_t *gtrid)
{
    ASSERT (acquisition->sequencer != 0);
    if (!list_is_empty (&acquisition->fences) &&
        gtrid_equal (&CONTAINER (acquisition->fences.prev, kv_fence_t, link)->gtrid, gtrid))
        return; /* the same guard once more */

    kv_fence_t *fence = mem_alloc (sizeof *fence);
    fence->gtrid = *gtrid;
    fence->acquisition = acquisition;
    list_append (&acquisition->fences, &fence->link);
    hash_add (&self->fences, &fence->node, gtrid_hash (gtrid));
}

/* Returns the transaction's fence with the lowest sequencer.  The order of removal decides which waiter gets
 * which sequencer, so it must not depend on the hash table, whose order differs between replicas. */
static kv_fence_t *s_fence_of (const kv_t *self, const gtrid_t *gtrid)
{
    kv_fence_t *first = NULL;
    for (hash_node_t *at = hash_first (&self->fences, gtrid_hash (gtrid)); at; at = hash_next (at)) {
        kv_fence_t *fence = CONTAINER (at, kv_fence_t, node);
        if (gtrid_equal (&fence->gtrid, gtrid) &&
            (!first || fence->acquisition->sequencer < first->acquisition->sequencer))
            first = fence;
    }
    return first;
}

static void s_fence_remove (kv_t *self, uint64_t position, kv_fence_t *fence)
{
    acquisition_t *acquisition = fence->acquisition;
    hash_remove (&self->fences, &fence->node);
    list_remove (&fence->link);
    free (fence);

    if (acquisition->released && list_is_empty (&acquisition->fences))
        s_pass_on (self, position, acquisition->lock, acquisition);
}

bool kv_is_fenced (const kv_t *self, const gtrid_t *gtrid)
{
    return self->fences.count > 0 && s_fence_of (self, gtrid);
}

void kv_ended (kv_t *self, uint64_t position, const gtrid_t *gtrid)
{
    for (kv_fence_t *fence; self->fences.count > 0 && (fence = s_fence_of (self, gtrid)) != NULL;)
        s_fence_remove (self, position, fence);
}

static kv_fence_t *s_obstacle (const kv_t *self, const char *name)
{
    kv_lock_t *lock = s_find (self, name);
    if (!lock)
        return NULL;

    LIST_EACH (&lock->queue, link) {
        const acquisition_t *acquisition = CONTAINER (link, acquisition_t, link);
        if (acquisition->released)
            return CONTAINER (acquisition->fences.next, kv_fence_t, link);
    }
    return NULL;
}

bool kv_is_obstructed (const kv_t *self, const char *lock)
{
    return s_obstacle (self, lock) != NULL;
}

bool kv_break (kv_t *self, uint64_t position, const char *name)
{
    bool any = false;
    for (kv_fence_t *fence; (fence = s_obstacle (self, name)) != NULL; any = true)
        s_fence_remove (self, position, fence);
    return any;
}

/* --- all locks ---------------------------------------------------------------------- */

void kv_each_acquisition (const kv_t *self, acquisition_visit_fn *visit, void *arg)
{
    HASH_EACH (&self->locks, kv_lock_t, lock) {
        LIST_EACH (&lock->queue, link) {
            acquisition_t *one = CONTAINER (link, acquisition_t, link);
            acquisition_view_t view = {.lock = lock->name,
                                       .session = one->session,
                                       .sequencer = one->sequencer,
                                       .shared = one->shared,
                                       .released = one->released};

            LIST_EACH (&one->fences, fence)
                if (view.n_fences++ == 0)
                    view.fence = CONTAINER (fence, kv_fence_t, link)->gtrid;
            if (!visit (arg, &view))
                return;
        }
    }
}

void kv_locks_fini (kv_t *self)
{
    HASH_EACH (&self->fences, kv_fence_t, fence)
        free (fence);
    HASH_EACH (&self->locks, kv_lock_t, lock) {
        LIST_EACH (&lock->queue, link) {
            acquisition_t *acquisition = CONTAINER (link, acquisition_t, link);
            kv_use (self, acquisition->principal, -1);
            list_remove (&acquisition->user_link);
            free (acquisition);
        }
        free (lock);
    }

    hash_fini (&self->fences);
    hash_fini (&self->locks);
}
