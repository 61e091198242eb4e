/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/replication.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "core/agent/replication/candidates.h"

enum {
    FAILING_MS = 5000,   /* operators are told of polls that have failed for this time */
    ABANDONED_MS = 5000, /* the leader repeats a query each second while it needs the answer */
    QUICK_POLLS = 2,     /* so many polls of a query follow each other without a pause */
    POLL_MOST_MS = 50    /* the longest pause between later ones */
};

/* The leader's query, until it is answered. */
typedef struct query {
    uint64_t number; /* 0: there is none */
    epoch_t epoch;
    uint64_t arrived_ms, repeated_ms;
    demand_t demand;   /* Its position is 0 until a poll has read it. */
    uint32_t n_polls;  /* that have begun after the query had arrived */
    uint64_t poll_ms;  /* when the next one is due */
    errinfo_t failure; /* of the latest poll */
} query_t;

struct replication {
    context_t *context;
    rm_facts_t *facts;
    uint8_t rm;

    uint64_t lock;     /* under which the following facts were read */
    bool may_split;    /* see scan_t */
    bool has_replicas; /* the server waits for replicas in each poll */
    bool is_synchronous;
    candidates_t candidates;
    uint64_t synchronous_until_ms; /* the server is expected to become synchronous again until then */

    query_t query;
    uint64_t poll_began_ms; /* NEVER_MS: no poll is running */
};

replication_t *replication_new (context_t *context, uint8_t rm)
{
    replication_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->facts = &context->rms[rm];
    self->rm = rm;
    self->poll_began_ms = NEVER_MS;
    return self;
}

void replication_destroy (replication_t **self_p)
{
    candidates_clear (&(*self_p)->candidates);
    free (*self_p);
    *self_p = NULL;
}

static void s_publish (replication_t *self)
{
    uint64_t now_ms = self->context->now_ms;
    if (self->is_synchronous && !self->candidates.are_awaited)
        self->synchronous_until_ms = now_ms + CANDIDATE_ABSENT_MS;

    /* Patroni makes a standby synchronous only some seconds after it has connected. */
    if (self->may_split || !candidates_are_asynchronous (&self->candidates))
        self->facts->standby_mode = STANDBYS_SYNCHRONOUS;
    else
        self->facts->standby_mode =
            now_ms < self->synchronous_until_ms ? STANDBYS_RECOVERING : STANDBYS_ASYNCHRONOUS;
}

static listing_t s_take_standbys (replication_t *self, const standbys_t *standbys, uint64_t began_ms)
{
    listing_t listing = {.standbys = standbys, .began_ms = began_ms, .now_ms = self->context->now_ms};
    if (self->query.number != 0)
        listing.demand = self->query.demand;

    self->is_synchronous = standbys->n_synchronous > 0;
    candidates_take (&self->candidates, &listing);
    s_publish (self);
    return listing;
}

/* --- queries ------------------------------------------------------------------------------------- */

/* The server's own wait ends early if its session is cancelled or ended, so the reports are counted here.  A
 * synchronous backup cannot stand in for a standby, so the candidates are awaited, too. */
static bool s_has_synchronous_quorum (const replication_t *self, const standbys_t *standbys)
{
    uint32_t count = 0;
    for (const standby_t *standby = standbys->list; standby < standbys->list + standbys->count; standby++)
        if (standby->is_synchronous &&
            (!standby->is_server || standby->flushed >= self->query.demand.position))
            count++;
    return count >= standbys->n_synchronous;
}

static void s_reply (replication_t *self)
{
    msg_t *reply =
        context_message (self->context, MSG_REPLICATION_REPLY, ROUTE_LEADER, &(branch_id_t){.rm = self->rm});
    reply->epoch = self->query.epoch;
    reply->replication_reply = (msg_replication_reply_t){.lock = self->lock, .number = self->query.number};
    self->query.number = 0;
}

static bool s_holds_lock (const replication_t *self)
{
    return self->facts->attached && self->facts->lock == self->lock;
}

void replication_tick (replication_t *self)
{
    context_t *context = self->context;
    query_t *query = &self->query;

    /* Under the next lock, the leader asks for the votes again. */
    if (!s_holds_lock (self) || context->now_ms >= query->repeated_ms + ABANDONED_MS)
        query->number = 0;

    if (query->number != 0 && self->poll_began_ms == NEVER_MS && context->now_ms >= query->poll_ms) {
        branch_id_t id = context_rm_id (context, self->rm);
        context_work (context, WORK_REPLICATION, &id, 0)->for_vote = true;
        self->poll_began_ms = context->now_ms;
        query->n_polls++;
    }
}

uint64_t replication_next_ms (const replication_t *self)
{
    return self->query.number != 0 && self->poll_began_ms == NEVER_MS ? self->query.poll_ms : NEVER_MS;
}

void replication_query (replication_t *self, const msg_t *query)
{
    ASSERT (query->type == MSG_REPLICATION_QUERY);
    if (!s_holds_lock (self) || query->replication_query.lock != self->lock) {
        context_drop (self->context, query, "the agent no longer holds the lock of this query");
        return;
    }

    uint64_t now_ms = self->context->now_ms;
    bool is_same_leader = epoch_compare (query->epoch, self->query.epoch) == 0;
    if (is_same_leader && query->replication_query.number <= self->query.number) {
        self->query.repeated_ms = now_ms;
        return;
    }

    self->query = (query_t){.number = query->replication_query.number,
                            .epoch = query->epoch,
                            .arrived_ms = now_ms,
                            .repeated_ms = now_ms};
    if (self->may_split)
        s_reply (self);
    else
        replication_tick (self);
}

/* Takes a poll that has begun after the query had arrived.  The position of an earlier one could lie before a
 * prepare for which the leader waits. */
static void s_polled (replication_t *self, const work_done_t *done, uint64_t began_ms)
{
    query_t *query = &self->query;
    uint64_t now_ms = self->context->now_ms;
    if (done->status != WORK_OK) {
        query->failure = done->error;
        query->poll_ms = now_ms + POLL_MOST_MS;
        return;
    }

    query->failure = (errinfo_t){.code = TXC_OK};
    if (query->demand.position == 0) /* The standbys are not to blame for the time until now. */
        query->demand = (demand_t){.position = done->standbys.flushed, .since_ms = now_ms};
    listing_t listing = s_take_standbys (self, &done->standbys, began_ms);

    /* A server without senders has no position, and a standby that has just left may lack anything. */
    if (query->demand.position == 0)
        listing.demand.position = UINT64_MAX;
    if (s_has_synchronous_quorum (self, &done->standbys) &&
        candidates_confirm (&self->candidates, &listing)) {
        s_reply (self);
        return;
    }

    /* A healthy standby needs about as long as a poll.  Later pauses add a quarter to the time. */
    uint64_t pause_ms = earlier_ms (1 + (now_ms - query->arrived_ms) / 4, POLL_MOST_MS);
    query->poll_ms = now_ms + (query->n_polls < QUICK_POLLS ? 0 : pause_ms);
}

void replication_work_done (replication_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_REPLICATION && self->poll_began_ms != NEVER_MS);
    uint64_t began_ms = self->poll_began_ms;
    self->poll_began_ms = NEVER_MS;

    if (done->lock == self->lock && s_holds_lock (self)) {
        if (self->query.number != 0 && self->query.n_polls > 0)
            s_polled (self, done, began_ms);
        else if (done->status == WORK_OK)
            s_take_standbys (self, &done->standbys, began_ms);
    }
    replication_tick (self);
}

void replication_scanned (replication_t *self, const work_done_t *done, uint64_t began_ms)
{
    if (done->lock != self->lock) { /* This can be another server. */
        self->lock = done->lock;
        candidates_clear (&self->candidates);
        self->query.number = 0;
    }

    self->may_split = done->scan.may_split;
    self->has_replicas = done->scan.is_replicated;
    self->facts->awaits_replicas = self->has_replicas && !self->may_split;
    s_take_standbys (self, &done->standbys, began_ms);
}

/* --- heartbeats ---------------------------------------------------------------------------------- */

static bool s_is_replicated (const replication_t *self)
{
    bool has_standbys = self->has_replicas || self->is_synchronous || candidates_exist (&self->candidates);
    return has_standbys && !self->may_split;
}

static bool s_is_failing (const replication_t *self)
{
    const query_t *query = &self->query;
    return query->number != 0 && query->failure.code != TXC_OK &&
           self->context->now_ms >= query->arrived_ms + FAILING_MS;
}

unsigned replication_summary (const replication_t *self)
{
    database_view_t view;
    replication_view (self, &view);
    unsigned is_replicated = s_is_replicated (self), is_failing = s_is_failing (self);
    unsigned has_lagging = *view.lagging_standby != '\0', has_left_out = *view.left_out_standby != '\0';
    return is_replicated | has_lagging << 1 | has_left_out << 2 | is_failing << 3;
}

void replication_view (const replication_t *self, database_view_t *view)
{
    bool waits = s_holds_lock (self) && !self->may_split;
    view->lagging_standby = waits ? candidates_lagging (&self->candidates) : "";
    view->left_out_standby = waits ? candidates_left_out (&self->candidates) : "";
}

void replication_describe (const replication_t *self, rm_entry_t *entry)
{
    database_view_t view;
    replication_view (self, &view);
    entry->is_replicated = s_holds_lock (self) && s_is_replicated (self);
    copy_text (entry->lagging, sizeof entry->lagging, view.lagging_standby);
    copy_text (entry->left_out, sizeof entry->left_out, view.left_out_standby);
    if (!s_is_failing (self) || entry->code != TXC_OK)
        return;

    errinfo_t error;
    error_set (&error, TXC_ERMFAIL, "commits wait, because a failover could lose them: %s",
               self->query.failure.text);
    copy_text (entry->last_error, sizeof entry->last_error, error.text);
    entry->last_error_ms = self->context->now_ms - self->query.arrived_ms;
}
