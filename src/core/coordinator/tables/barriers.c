/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/barriers.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum { RETRY_MOST_MS = 1000 }; /* Votes wait with their locks, so a lost query is repeated soon. */

/* The barrier of one database. */
typedef struct barrier {
    list_t waits;    /* gtx_barrier_t, oldest first */
    uint64_t number; /* of the latest query */
    uint64_t lock;   /* of the open query; 0: no query is open */
    uint64_t slot;   /* of the cursor that the database had before that query */
    retry_t retry;
} barrier_t;

struct barriers {
    replica_context_t *context;
    const state_t *state;
    const agents_t *agents;
    databases_t *databases;

    barrier_t **barriers; /* by the number of the resource manager, from 1 */
    uint32_t count;
    uint64_t next_ms; /* not later than the earliest query that is due */
};

barriers_t *barriers_new (replica_context_t *context, const agents_t *agents, databases_t *databases)
{
    barriers_t *self = mem_alloc (sizeof *self);
    *self = (barriers_t){.context = context,
                         .state = context->state,
                         .agents = agents,
                         .databases = databases,
                         .next_ms = NEVER_MS};
    return self;
}

void barriers_destroy (barriers_t **self_p)
{
    barriers_t *self = *self_p;
    *self_p = NULL;
    for (uint32_t i = 0; i < self->count; i++) {
        ASSERT (list_is_empty (&self->barriers[i]->waits));
        free (self->barriers[i]);
    }
    free (self->barriers);
    free (self);
}

static barrier_t *s_barrier (barriers_t *self, const state_rm_t *rm)
{
    if (rm->number > self->count)
        self->barriers = mem_realloc (self->barriers, rm->number * sizeof (barrier_t *));
    while (self->count < rm->number) {
        barrier_t *barrier = self->barriers[self->count++] = mem_calloc (1, sizeof *barrier);
        list_init (&barrier->waits);
    }
    return self->barriers[rm->number - 1];
}

static void s_schedule (barriers_t *self, const barrier_t *barrier)
{
    self->next_ms = earlier_ms (self->next_ms, barrier->retry.due_ms);
}

void barriers_add (barriers_t *self, gtx_branch_t *branch)
{
    ASSERT (branch->vote == VOTE_YES);
    list_remove (&branch->barrier.link);
    const state_rm_t *rm = state_rm (self->state, branch->ref.rm);
    if (!databases_is_replicated (self->databases, rm))
        return;

    barrier_t *barrier = s_barrier (self, rm);
    branch->barrier.number = barrier->number + 1;
    branch->barrier.lock = databases_known (self->databases, rm)->lock;
    list_append (&barrier->waits, &branch->barrier.link);
    s_schedule (self, barrier);
}

void barriers_review (barriers_t *self, const state_rm_t *rm)
{
    if (rm->number > self->count && !databases_is_replicated (self->databases, rm))
        return;

    barrier_t *barrier = s_barrier (self, rm);
    if (barrier->lock != databases_known (self->databases, rm)->lock)
        barrier->retry = (retry_t){0};
    s_schedule (self, barrier);
}

static void s_move (list_t *link, list_t *to)
{
    list_remove (link);
    list_append (to, link);
}

static void s_query (barriers_t *self, const state_rm_t *rm, barrier_t *barrier, list_t *stale)
{
    const known_agent_t *agent = databases_server_of (self->databases, rm->rm);
    if (!agent || !agent->route)
        return; /* The database's next sweep request leads here again. */

    const database_check_t *database = databases_known (self->databases, rm);
    LIST_EACH (&barrier->waits, link)
        if (CONTAINER (link, gtx_barrier_t, link)->lock != database->lock)
            s_move (link, stale);

    if (list_is_empty (&barrier->waits) && !databases_has_unreplicated_sweep (self->databases, rm)) {
        barrier->lock = 0;
        return;
    }

    if (barrier->lock != database->lock) {
        barrier->number++;
        barrier->lock = database->lock;
        barrier->slot = database->swept_slot;
    }

    replica_context_t *context = self->context;
    msg_t *query = update_message (context->update, MSG_REPLICATION_QUERY, agent->route);
    query->epoch = context->epoch;
    memcpy (query->rm, rm->rm, sizeof query->rm);
    query->replication_query = (msg_replication_query_t){.lock = barrier->lock, .number = barrier->number};

    barrier->retry.due_ms =
        context->now_ms + retry_backoff_ms (barrier->retry.tries++, context->config.retry_ms, RETRY_MOST_MS);
}

uint64_t barriers_next_ms (const barriers_t *self)
{
    return self->next_ms;
}

void barriers_tick (barriers_t *self, list_t *stale)
{
    uint64_t now_ms = self->context->now_ms;
    if (self->next_ms > now_ms)
        return;

    self->next_ms = NEVER_MS;
    for (uint32_t i = 0; i < self->count; i++) {
        barrier_t *barrier = self->barriers[i];
        if (barrier->retry.due_ms <= now_ms)
            s_query (self, &self->state->rms[i], barrier, stale);
        if (barrier->retry.due_ms > now_ms)
            s_schedule (self, barrier);
    }
}

void barriers_reply (barriers_t *self, const msg_t *reply, list_t *answered)
{
    ASSERT (reply->type == MSG_REPLICATION_REPLY);
    const msg_replication_reply_t *fields = &reply->replication_reply;
    const state_rm_t *rm = state_rm (self->state, reply->rm);
    barrier_t *barrier = rm && rm->number <= self->count ? self->barriers[rm->number - 1] : NULL;

    bool is_open = barrier && barrier->lock != 0 && fields->lock == barrier->lock &&
                   fields->number == barrier->number &&
                   epoch_compare (reply->epoch, self->context->epoch) == 0;
    if (!is_open || !databases_accepts_lock (self->databases, rm->rm, fields->lock)) {
        context_reject (self->context, reply, "nobody waits for this reply");
        return;
    }

    if (fields->code != TXC_OK)
        return; /* The query is repeated. */

    LIST_EACH (&barrier->waits, link) {
        const gtx_barrier_t *wait = CONTAINER (link, gtx_barrier_t, link);
        if (wait->lock == barrier->lock && wait->number <= barrier->number)
            s_move (link, answered);
    }

    databases_sweep_replicated (self->databases, rm, barrier->slot);
    barrier->retry = (retry_t){0};
    barrier->lock = 0;
    s_schedule (self, barrier);
}
