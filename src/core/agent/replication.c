/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/replication.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"

enum {
    STALLED_MS = 5000,    /* a standby that is behind for this time is stalled, and a query fails */
    CAUGHT_UP_MS = 3000,  /* a standby that reaches a position in this time is in step; scans take 2 s */
    LEFT_OUT_MS = 60000,  /* by then, a manager of failovers has promoted it, or will not do so */
    VANISHED_MS = 1000,   /* for this time, a standby counts after it has left the list */
    ABSENT_MS = 60000,    /* for this time, the agent expects it back */
    LOST_MS = 60 * 60000, /* the same if it was stalled; operators are told meanwhile */
    QUICK_POLLS = 2,      /* so many polls of a query follow each other without a pause */
    POLL_MOST_MS = 50     /* the longest pause between later ones */
};

typedef enum state { CATCHING_UP, IN_STEP, STALLED, LEFT_OUT } state_t;

/* A standby that could be promoted. */
typedef struct candidate {
    standby_t standby;  /* as it was last listed */
    uint8_t state;      /* state_t */
    uint64_t goal;      /* a position that the server has had */
    uint64_t goal_ms;   /* since when the standby has lacked that position */
    uint64_t behind_ms; /* since when a standby that is not in step has been behind */
    uint64_t missed_ms; /* since when the server's list has lacked the standby, or NEVER_MS */
    bool is_absent;     /* the server has answered without it for VANISHED_MS */
} candidate_t;

/* The leader's query, until it is answered. */
typedef struct query {
    uint64_t number; /* 0: there is none */
    epoch_t epoch;
    uint64_t since_ms, deadline_ms;
    uint64_t position; /* that the standbys must reach; 0: it is not known yet */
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
    bool has_synchronous_backup; /* a backup's report can end the server's own waits */
    bool awaits_each;            /* the synchronous standbys are not enough */
    bool uses_names;             /* a named standby has connected, so the names are not all misspelt */
    buffer_t candidates;
    uint64_t synchronous_until_ms; /* the server is expected to become synchronous again until then */

    query_t query;
    uint64_t poll_began_ms; /* NEVER_MS: no poll is running */
};

#define EACH_CANDIDATE(self, one)                                                                            \
    for (candidate_t *one = (void *) (self)->candidates.bytes;                                               \
         one && (uint8_t *) one < (self)->candidates.bytes + (self)->candidates.size; one++)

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
    free ((*self_p)->candidates.bytes);
    free (*self_p);
    *self_p = NULL;
}

/* --- the states of the standbys ------------------------------------------------------------------ */

/* Backups and logical subscribers get the log, too, but cannot replace the server. */
static bool s_is_candidate (const replication_t *self, const standby_t *standby)
{
    return standby->is_server && (standby->is_named || !self->uses_names);
}

static bool s_is_awaited (const replication_t *self, const candidate_t *candidate)
{
    bool counts = candidate->state == IN_STEP || candidate->state == STALLED;
    return self->awaits_each && counts && !candidate->is_absent;
}

static bool s_lists (const standbys_t *standbys, uint64_t id)
{
    for (uint32_t i = 0; i < standbys->count; i++)
        if (standbys->list[i].id == id)
            return true;
    return false;
}

/* A standby that connects again has a new id, and is known by its name.  Several can have the same name. */
static candidate_t *s_find_or_add (replication_t *self, const standbys_t *standbys, const standby_t *standby)
{
    EACH_CANDIDATE (self, known)
        if (known->standby.id == standby->id)
            return known;

    EACH_CANDIDATE (self, known)
        if (!s_lists (standbys, known->standby.id) && strcmp (known->standby.name, standby->name) == 0) {
            if ((known->is_absent || !standby->is_streaming) && known->state != LEFT_OUT)
                known->state = CATCHING_UP;
            known->standby = *standby;
            return known;
        }

    candidate_t *added = (void *) buffer_extend (&self->candidates, sizeof *added);
    *added = (candidate_t){.standby = *standby, .state = CATCHING_UP, .behind_ms = self->context->now_ms};
    return added;
}

static void s_set_goal (const replication_t *self, candidate_t *candidate, uint64_t position)
{
    candidate->goal = position;
    candidate->goal_ms = self->context->now_ms;
}

/* Moves a standby on that the server has listed, in a query that began at began_ms. */
static void s_judge_listed (const replication_t *self, candidate_t *candidate, uint64_t position,
                            uint64_t began_ms)
{
    const standby_t *standby = &candidate->standby;
    uint64_t now_ms = self->context->now_ms;

    /* The server's own measure of the lag spares a new agent the minute that its predecessor has waited. */
    if (candidate->state == CATCHING_UP) {
        if (standby->is_streaming) {
            bool is_far_behind = standby->lag_ms >= LEFT_OUT_MS && standby->flushed < position;
            candidate->state = is_far_behind ? LEFT_OUT : IN_STEP;
            candidate->behind_ms = now_ms - earlier_ms (now_ms, standby->lag_ms);
            s_set_goal (self, candidate, position);
        }
        return;
    }

    if (standby->flushed >= candidate->goal) {
        if (standby->flushed >= position || now_ms < candidate->goal_ms + CAUGHT_UP_MS)
            candidate->state = IN_STEP;
        s_set_goal (self, candidate, position);
    } else if (candidate->state == IN_STEP && began_ms >= candidate->goal_ms + STALLED_MS) {
        candidate->state = STALLED;
        candidate->behind_ms = candidate->goal_ms;
    }

    if (candidate->state == STALLED && began_ms >= candidate->behind_ms + LEFT_OUT_MS)
        candidate->state = LEFT_OUT;
}

/* Moves a standby on that the server has not listed.  Returns false if it can be forgotten. */
static bool s_judge_missed (const replication_t *self, candidate_t *candidate, uint64_t began_ms)
{
    if (candidate->missed_ms == NEVER_MS)
        candidate->missed_ms = self->context->now_ms;
    if (began_ms < candidate->missed_ms + VANISHED_MS)
        return true;

    candidate->is_absent = true;
    if (candidate->state == STALLED) /* The server has given up a dead link. */
        candidate->state = LEFT_OUT;
    return began_ms < candidate->missed_ms + (candidate->state == LEFT_OUT ? LOST_MS : ABSENT_MS);
}

static void s_take_standbys (replication_t *self, const standbys_t *standbys, uint64_t began_ms)
{
    self->is_synchronous = standbys->n_synchronous > 0;
    self->has_synchronous_backup = false;
    self->uses_names &= standbys->has_names;
    for (uint32_t i = 0; i < standbys->count; i++)
        self->uses_names |= standbys->list[i].is_server && standbys->list[i].is_named;

    for (const standby_t *standby = standbys->list; standby < standbys->list + standbys->count; standby++) {
        self->has_synchronous_backup |= standby->is_synchronous && !standby->is_server;
        if (!s_is_candidate (self, standby))
            continue;

        /* A scan can return after a poll that began later. */
        candidate_t *candidate = s_find_or_add (self, standbys, standby);
        uint64_t flushed = candidate->standby.flushed;
        candidate->standby = *standby;
        if (flushed > standby->flushed)
            candidate->standby.flushed = flushed;
        candidate->missed_ms = NEVER_MS;
        candidate->is_absent = false;
        s_judge_listed (self, candidate, standbys->flushed, began_ms);
    }

    self->awaits_each = !self->is_synchronous || standbys->has_names || self->has_synchronous_backup;

    candidate_t *kept = (void *) self->candidates.bytes;
    size_t n_kept = 0;
    EACH_CANDIDATE (self, candidate) {
        if (!s_is_candidate (self, &candidate->standby))
            continue;
        if (s_lists (standbys, candidate->standby.id) || s_judge_missed (self, candidate, began_ms))
            kept[n_kept++] = *candidate;
    }
    self->candidates.size = n_kept * sizeof *kept;
}

/* --- what follows from these states -------------------------------------------------------------- */

static const candidate_t *s_find_in_state (const replication_t *self, state_t state)
{
    EACH_CANDIDATE (self, candidate)
        if (candidate->state == state && self->awaits_each && !self->may_split)
            return candidate;
    return NULL;
}

static bool s_is_replicated (const replication_t *self)
{
    return !self->may_split && (self->has_replicas || self->is_synchronous || self->candidates.size > 0);
}

static bool s_has_asynchronous_standby (const replication_t *self)
{
    EACH_CANDIDATE (self, candidate)
        if ((!candidate->standby.is_synchronous || self->has_synchronous_backup) && !candidate->is_absent)
            return self->awaits_each && !self->may_split;
    return false;
}

/* True if commits go on although a standby may lack them. */
static bool s_is_partial (const replication_t *self)
{
    EACH_CANDIDATE (self, candidate)
        if (self->awaits_each && !s_is_awaited (self, candidate))
            return true;
    return false;
}

static void s_publish (replication_t *self)
{
    uint64_t now_ms = self->context->now_ms;
    if (self->is_synchronous && !self->awaits_each)
        self->synchronous_until_ms = now_ms + ABSENT_MS;

    /* Patroni makes a standby synchronous only some seconds after it has connected. */
    if (!s_has_asynchronous_standby (self))
        self->facts->standby_mode = STANDBYS_SYNCHRONOUS;
    else
        self->facts->standby_mode =
            now_ms < self->synchronous_until_ms ? STANDBYS_RECOVERING : STANDBYS_ASYNCHRONOUS;
}

static void s_blame (const candidate_t *candidate, errinfo_t *error)
{
    error_set (
        error, TXC_ERMFAIL,
        "the standby \"%s\" does not keep up, so a failover could lose the transaction. Repair it; or if it "
        "is gone, end its sender at the primary (process %" PRIu64 ")",
        candidate->standby.name, candidate->standby.id);
}

/* --- queries ------------------------------------------------------------------------------------- */

/* Returns a standby that must have the query's position, and lacks it; or NULL. */
static const candidate_t *s_find_behind (const replication_t *self)
{
    uint64_t position = self->query.position;
    EACH_CANDIDATE (self, candidate)
        if (s_is_awaited (self, candidate) && (position == 0 || candidate->standby.flushed < position))
            return candidate;
    return NULL;
}

/* The server's own wait ends early if its session is cancelled or ended, so the reports are counted here.  A
 * synchronous backup cannot stand in for a standby, and has set awaits_each. */
static bool s_has_synchronous_quorum (const replication_t *self, const standbys_t *standbys)
{
    uint32_t count = 0;
    for (const standby_t *standby = standbys->list; standby < standbys->list + standbys->count; standby++)
        if (standby->is_synchronous && (!standby->is_server || standby->flushed >= self->query.position))
            count++;
    return count >= standbys->n_synchronous;
}

/* error: NULL if the standbys have the position. */
static void s_reply (replication_t *self, const errinfo_t *error)
{
    context_t *context = self->context;
    msg_t *reply =
        context_message (context, MSG_REPLICATION_REPLY, ROUTE_LEADER, &(branch_id_t){.rm = self->rm});
    reply->epoch = self->query.epoch;
    reply->error = context_error (context, error);
    reply->replication_reply = (msg_replication_reply_t){.code = error ? error->code : TXC_OK,
                                                         .lock = self->lock,
                                                         .number = self->query.number,
                                                         .is_partial = s_is_partial (self)};
    self->query.number = 0;
}

static void s_give_up (replication_t *self)
{
    errinfo_t error;
    const candidate_t *behind = s_find_in_state (self, STALLED);
    if (!behind && self->query.position != 0)
        behind = s_find_behind (self);

    if (self->query.failure.code != TXC_OK)
        error_set (&error, TXC_ERMFAIL, "a failover could lose the transaction: %s",
                   self->query.failure.text);
    else if (behind)
        s_blame (behind, &error);
    else
        error_set (
            &error, TXC_ERMFAIL,
            "no synchronous standby has confirmed the transaction in time, so a failover could lose it");

    memcpy (error.rm, self->context->config.rms[self->rm].name, sizeof error.rm);
    s_reply (self, &error);
}

static bool s_holds_lock (const replication_t *self)
{
    return self->facts->attached && self->facts->lock == self->lock;
}

void replication_tick (replication_t *self)
{
    context_t *context = self->context;
    query_t *query = &self->query;
    if (!s_holds_lock (self)) /* The leader asks for the votes again, under the next lock. */
        query->number = 0;
    if (query->number == 0)
        return;

    /* All commits of the server wait for a synchronous standby, so a rollback would gain nothing. */
    bool lacks_only_quorum = self->is_synchronous && query->failure.code == TXC_OK && !s_find_behind (self);
    if (context->now_ms >= query->deadline_ms && lacks_only_quorum)
        query->deadline_ms = context->now_ms + STALLED_MS;

    if (context->now_ms >= query->deadline_ms)
        s_give_up (self);
    else if (self->poll_began_ms == NEVER_MS && context->now_ms >= query->poll_ms) {
        branch_id_t id = context_rm_id (context, self->rm);
        context_work (context, WORK_REPLICATION, &id, 0)->for_vote = true;
        self->poll_began_ms = context->now_ms;
        query->n_polls++;
    }
}

uint64_t replication_next_ms (const replication_t *self)
{
    if (self->query.number == 0)
        return NEVER_MS;
    uint64_t deadline_ms = self->query.deadline_ms;
    return self->poll_began_ms == NEVER_MS ? earlier_ms (self->query.poll_ms, deadline_ms) : deadline_ms;
}

void replication_query (replication_t *self, const msg_t *query)
{
    ASSERT (query->type == MSG_REPLICATION_QUERY);
    if (!s_holds_lock (self) || query->replication_query.lock != self->lock) {
        context_drop (self->context, query, "the agent no longer holds the lock of this query");
        return;
    }

    bool is_same_leader = epoch_compare (query->epoch, self->query.epoch) == 0;
    if (is_same_leader && query->replication_query.number <= self->query.number)
        return;

    self->query = (query_t){.number = query->replication_query.number,
                            .epoch = query->epoch,
                            .since_ms = self->context->now_ms,
                            .deadline_ms = self->context->now_ms + STALLED_MS};
    if (self->may_split)
        s_reply (self, NULL);
    else
        replication_tick (self);
}

/* Takes a poll that has begun after the query had arrived.  The position of an earlier one could lie before a
 * prepare for which the leader waits. */
static void s_polled (replication_t *self, const work_done_t *done)
{
    query_t *query = &self->query;
    uint64_t now_ms = self->context->now_ms;
    query->failure = done->error;

    if (done->status == WORK_OK) {
        query->failure = (errinfo_t){.code = TXC_OK};
        if (query->position == 0)
            query->position = done->standbys.flushed;
        if (!s_find_behind (self) && s_has_synchronous_quorum (self, &done->standbys)) {
            s_reply (self, NULL);
            return;
        }
        if (s_find_in_state (self, STALLED)) {
            s_give_up (self);
            return;
        }
    }

    /* A healthy standby needs about as long as a poll.  Later pauses add a quarter to the time. */
    uint64_t pause_ms = earlier_ms (1 + (now_ms - query->since_ms) / 4, POLL_MOST_MS);
    if (done->status != WORK_OK)
        pause_ms = POLL_MOST_MS;
    else if (query->n_polls < QUICK_POLLS)
        pause_ms = 0;
    query->poll_ms = now_ms + pause_ms;
}

void replication_work_done (replication_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_REPLICATION && self->poll_began_ms != NEVER_MS);
    uint64_t began_ms = self->poll_began_ms;
    self->poll_began_ms = NEVER_MS;

    if (done->lock == self->lock && s_holds_lock (self)) {
        if (done->status == WORK_OK)
            s_take_standbys (self, &done->standbys, began_ms);
        s_publish (self);
        if (self->query.number != 0 && self->query.n_polls > 0)
            s_polled (self, done);
    }
    replication_tick (self);
}

void replication_scanned (replication_t *self, const work_done_t *done, uint64_t began_ms)
{
    if (done->lock != self->lock) { /* This can be another server. */
        self->lock = done->lock;
        self->candidates.size = 0;
        self->uses_names = false;
        self->query.number = 0;
    }

    self->may_split = done->scan.may_split;
    self->has_replicas = done->scan.is_replicated;
    self->facts->awaits_replicas = self->has_replicas && !self->may_split;
    s_take_standbys (self, &done->standbys, began_ms);
    s_publish (self);
}

/* --- heartbeats ---------------------------------------------------------------------------------- */

unsigned replication_summary (const replication_t *self)
{
    unsigned is_replicated = s_is_replicated (self);
    unsigned has_stalled = s_find_in_state (self, STALLED) != NULL;
    unsigned has_left_out = s_find_in_state (self, LEFT_OUT) != NULL;
    return is_replicated | has_stalled << 1 | has_left_out << 2;
}

void replication_view (const replication_t *self, database_view_t *view)
{
    const candidate_t *stalled = s_find_in_state (self, STALLED),
                      *left_out = s_find_in_state (self, LEFT_OUT);
    view->stalled_standby = stalled && s_holds_lock (self) ? stalled->standby.name : "";
    view->left_out_standby = left_out && s_holds_lock (self) ? left_out->standby.name : "";
}

void replication_describe (const replication_t *self, rm_entry_t *entry)
{
    if (!s_holds_lock (self))
        return;

    entry->is_replicated = s_is_replicated (self);
    const candidate_t *left_out = s_find_in_state (self, LEFT_OUT);
    if (left_out)
        memcpy (entry->left_out, left_out->standby.name, sizeof entry->left_out);

    const candidate_t *stalled = s_find_in_state (self, STALLED);
    if (!stalled || entry->code != TXC_OK)
        return;

    errinfo_t error;
    s_blame (stalled, &error);
    entry->code = TXC_ENOTREADY;
    copy_text (entry->last_error, sizeof entry->last_error, error.text);
    entry->last_error_ms = self->context->now_ms - stalled->behind_ms;
}
