/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/gtx_table.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

/* The terminations of one session's three-phase commits may fill an eighth of the table. */
enum { TERMINATING_PART = 8 };

/* The transactions of one session.  A share exists while the session has a transaction. */
typedef struct share {
    hash_node_t node;
    uint64_t principal; /* of the session */
    list_t transactions;
    uint32_t count;
    uint32_t terminating; /* how many of them the group terminates */
} share_t;

struct gtx_table {
    const replica_context_t *context;
    const state_t *state;
    snapshots_t *snapshots;

    hash_t transactions; /* by gtrid */
    hash_t shares;       /* by the number of the session */
    heap_t timers;
    list_t held; /* the commits that wait for the end of a pause, oldest first */
    latency_t latencies[PHASES];
};

gtx_table_t *gtx_table_new (const replica_context_t *context, snapshots_t *snapshots)
{
    gtx_table_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    self->snapshots = snapshots;
    hash_init (&self->transactions);
    hash_init (&self->shares);
    heap_init (&self->timers);
    list_init (&self->held);
    return self;
}

void gtx_table_destroy (gtx_table_t **self_p)
{
    gtx_table_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    HASH_EACH (&self->transactions, gtx_t, gtx)
        gtx_table_forget (self, gtx);

    ASSERT (self->shares.count == 0 && self->timers.count == 0);
    hash_fini (&self->transactions);
    hash_fini (&self->shares);
    heap_fini (&self->timers);
    free (self);
}

/* mix64 is a bijection, so equal hashes mean equal numbers. */
static share_t *s_share (const gtx_table_t *self, uint64_t session)
{
    hash_node_t *node = hash_first (&self->shares, mix64 (session));
    return node ? CONTAINER (node, share_t, node) : NULL;
}

static uint64_t s_principal (const gtx_table_t *self, uint64_t number)
{
    const state_session_t *session = state_session (self->state, number);
    return session ? session->principal : 0;
}

gtx_t *gtx_table_find (const gtx_table_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->transactions, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        gtx_t *gtx = CONTAINER (node, gtx_t, node);
        if (gtrid_equal (&gtx->gtrid, gtrid))
            return gtx;
    }
    return NULL;
}

void gtx_table_add (gtx_table_t *self, gtx_t *gtx)
{
    INVARIANT (state_session (self->state, gtx->gtrid.session) != NULL);
    INVARIANT (!gtx_table_find (self, &gtx->gtrid)); /* or it could be decided twice */

    share_t *share = s_share (self, gtx->gtrid.session);
    if (!share) {
        share = mem_calloc (1, sizeof *share);
        share->principal = s_principal (self, gtx->gtrid.session);
        list_init (&share->transactions);
        hash_add (&self->shares, &share->node, mix64 (gtx->gtrid.session));
    }

    hash_add (&self->transactions, &gtx->node, gtrid_hash (&gtx->gtrid));
    list_append (&share->transactions, &gtx->link);
    share->count++;
}

static void s_leave_share (gtx_table_t *self, gtx_t *gtx)
{
    share_t *share = s_share (self, gtx->gtrid.session);
    ASSERT (share && share->terminating >= gtx->terminates);
    list_remove (&gtx->link);
    share->terminating -= gtx->terminates;

    if (--share->count > 0)
        return;
    hash_remove (&self->shares, &share->node);
    free (share);
}

void gtx_table_forget (gtx_table_t *self, gtx_t *gtx)
{
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    if (gtx_stop_running (gtx)) /* a branch may still commit, and only its agent can tell when */
        snapshots_new_era (self->snapshots);
    list_remove (&gtx->held_link);
    hash_remove (&self->transactions, &gtx->node);
    s_leave_share (self, gtx);
    gtx_destroy (&gtx);
}

void gtx_table_remove (gtx_table_t *self, gtx_t *gtx)
{
    gtx_move (gtx, GTX_GONE);
    gtx_table_forget (self, gtx);
}

const hash_t *gtx_table_all (const gtx_table_t *self)
{
    return &self->transactions;
}

gtx_t *gtx_table_first_of (const gtx_table_t *self, uint64_t session)
{
    const share_t *share = s_share (self, session);
    return share ? CONTAINER (share->transactions.next, gtx_t, link) : NULL;
}

gtx_t *gtx_table_after (const gtx_table_t *self, const gtx_t *gtx)
{
    if (!gtx || gtx->link.next == &s_share (self, gtx->gtrid.session)->transactions)
        return NULL;
    return CONTAINER (gtx->link.next, gtx_t, link);
}

/* --- limits ------------------------------------------------------------------------------ */

bool gtx_table_is_full (const gtx_table_t *self)
{
    return self->transactions.count >= self->context->config.max_transactions;
}

static uint32_t s_count_of (const gtx_table_t *self, uint64_t principal)
{
    uint32_t count = 0;
    HASH_EACH (&self->shares, const share_t, share)
        if (share->principal == principal)
            count += share->count;
    return count;
}

bool gtx_table_has_room_for (const gtx_table_t *self, uint64_t session)
{
    uint32_t max = self->context->config.max_transactions;
    uint32_t max_of_principal = max - max / 4;
    if (self->transactions.count >= max_of_principal) {
        uint64_t principal = s_principal (self, session);
        if (principal != 0 && s_count_of (self, principal) >= max_of_principal)
            return false;
    }

    const share_t *share = s_share (self, session);
    return self->transactions.count + (share ? share->count : 0) < max;
}

bool gtx_table_admit_termination (gtx_table_t *self, gtx_t *gtx)
{
    ASSERT (!gtx->terminates);
    share_t *share = s_share (self, gtx->gtrid.session);
    if (share->terminating > self->context->config.max_transactions / TERMINATING_PART)
        return false;

    gtx->terminates = true;
    share->terminating++;
    return true;
}

/* --- timers ------------------------------------------------------------------------------ */

void gtx_table_set_timer (gtx_table_t *self, gtx_t *gtx, uint64_t due_ms)
{
    heap_set (&self->timers, &gtx->timer, due_ms);
}

gtx_t *gtx_table_take_due (gtx_table_t *self)
{
    heap_node_t *node = heap_pop (&self->timers, self->context->now_ms);
    return node ? CONTAINER (node, gtx_t, timer) : NULL;
}

uint64_t gtx_table_next_ms (const gtx_table_t *self)
{
    return heap_next_ms (&self->timers);
}

/* --- snapshots -------------------------------------------------------------------------------- */

/* A read-only branch counts, too, because gtx_table_pass_snapshots lets it void a snapshot. */
static bool s_must_wait (const gtx_table_t *self, const gtx_t *gtx)
{
    if (!snapshots_is_paused (self->snapshots) || gtx_is_read_only (gtx))
        return false;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const state_rm_t *rm = state_rm (self->state, gtx->branches[i].ref.rm);
        if (rm && snapshots_holds (self->snapshots, rm->number))
            return true;
    }
    return false;
}

bool gtx_table_hold_for_snapshot (gtx_table_t *self, gtx_t *gtx)
{
    ASSERT (gtx->state == GTX_PREPARING && !gtx->passed);
    if (!s_must_wait (self, gtx))
        return false;

    heap_set (&self->timers, &gtx->timer, NEVER_MS); /* the votes came in time, so no time-out applies */
    if (list_is_empty (&gtx->held_link)) {
        list_append (&self->held, &gtx->held_link);
        snapshots_count_held (self->snapshots);
    }
    return true;
}

void gtx_table_pass_snapshots (gtx_table_t *self, gtx_t *gtx)
{
    if (gtx->passed)
        return;
    gtx->passed = true;
    list_remove (&gtx->held_link);

    if (gtx_is_read_only (gtx))
        return;

    uint64_t number = snapshots_next_number (self->snapshots);
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        const state_rm_t *rm = state_rm (self->state, branch->ref.rm);
        bool will_report = branch->vote != VOTE_READ_ONLY && !branch->done;
        if (rm)
            snapshots_pass (self->snapshots, rm->number, number, will_report ? &branch->running : NULL);
    }
}

void gtx_table_release (gtx_table_t *self, list_t *released)
{
    LIST_EACH (&self->held, link) {
        if (s_must_wait (self, CONTAINER (link, gtx_t, held_link)))
            continue;
        list_remove (link);
        list_append (released, link);
    }
}

/* --- durations --------------------------------------------------------------------------- */

void gtx_table_measure (gtx_table_t *self, const gtx_t *gtx, phase_t phase)
{
    uint64_t took_ms = self->context->now_ms - gtx->began_ms;
    uint32_t i = 0;
    while (i < LATENCIES && took_ms > latency_bounds_ms[i])
        i++;
    self->latencies[phase].counts[i]++;
    self->latencies[phase].sum_ms += took_ms;
}

const latency_t *gtx_table_latency (const gtx_table_t *self, phase_t phase)
{
    return &self->latencies[phase];
}
