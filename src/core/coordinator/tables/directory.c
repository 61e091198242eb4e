/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/directory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"
#include "core/protocol/numbers.h"

enum { REVIEW_MS = 500 };

/* The result of the last review for one resource manager. */
typedef struct outage {
    uint64_t since_ms; /* NEVER_MS: it is served */
    bool is_down;
} outage_t;

struct directory {
    const replica_context_t *context;
    const state_t *state;
    const agents_t *agents;
    const databases_t *databases;

    uint64_t version;
    outage_t *outages; /* by the number of the resource manager, from 1 */
    uint32_t n_outages;
    uint64_t review_ms; /* when the next review is due */
};

directory_t *directory_new (const replica_context_t *context, const agents_t *agents,
                            const databases_t *databases)
{
    directory_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    self->agents = agents;
    self->databases = databases;
    directory_new_version (self);
    return self;
}

void directory_destroy (directory_t **self_p)
{
    directory_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    free (self->outages);
    free (self);
}

uint64_t directory_version (const directory_t *self)
{
    return self->version;
}

void directory_new_version (directory_t *self)
{
    self->version = ++self->context->update->clock;
}

/* Sets `up` and `code` by the rm_state.  Only the leader knows it, so a follower repeats what the agent
 * said. */
static void s_set_rm_state (const databases_t *databases, rm_entry_t *entry)
{
    rm_view_t view = {.rm_state = RM_STATE_STANDBY};
    if (databases)
        databases_view (databases, entry->rm, &view);
    if (entry->code != TXC_OK || (databases && !rm_state_serves (view.rm_state)))
        entry->up = false;

    /* The hold is about to be released, so calls wait for that. */
    if (entry->is_held && databases && databases_has_consent (databases, entry->rm, entry->lock)) {
        entry->is_held = entry->needs_consent = false;
        entry->code = TXC_ENOTREADY;
        entry->last_error[0] = '\0';
    }

    if (view.rm_state == RM_STATE_REJECTED) {
        entry->code = TXC_ELOGLOSS;
        copy_text (entry->last_error, sizeof entry->last_error, view.why);
    } else if (entry->up)
        entry->code = TXC_OK;
    else if (entry->code != TXC_ECONFIG)
        entry->code = TXC_ENOTREADY;
}

uint32_t directory_list (const state_t *state, const agents_t *agents, const databases_t *databases,
                         rm_entry_t *entries, uint32_t max)
{
    uint32_t count = 0;
    AGENTS_EACH (agents, agent) {
        for (uint32_t i = 0; i < agent->n_rms && count < max; i++) {
            if (agents_of_rm (agents, agent->rms[i].rm) != agent)
                continue;
            entries[count] = agents_entry (agents, agent, &agent->rms[i]);
            s_set_rm_state (databases, &entries[count++]);
        }
    }

    for (uint32_t i = 0; i < state->n_rms && count < max; i++) {
        const state_rm_t *rm = &state->rms[i];
        if (!rm->agent[0] || agents_of_rm (agents, rm->rm))
            continue;
        rm_entry_t *entry = &entries[count++];
        *entry = (rm_entry_t){.database = rm->database, .code = TXC_ENOTREADY};
        memcpy (entry->rm, rm->rm, sizeof entry->rm);
        memcpy (entry->agent, rm->agent, sizeof entry->agent);
        snprintf (entry->last_error, sizeof entry->last_error,
                  "agent %s has not registered this resource manager", rm->agent);
    }
    return count;
}

/* Returns when the outage of the resource manager began, as far as this leader knows.  NEVER_MS: it is
 * served. */
static uint64_t s_unserved_from_ms (const directory_t *self, const char *rm)
{
    const replica_context_t *context = self->context;
    const known_agent_t *agent = agents_of_rm (self->agents, rm);
    if (agent && agents_silent_ms (self->agents, agent))
        return agent->heard_ms > context->lead_ms ? agent->heard_ms : context->lead_ms;

    const rm_entry_t *offer = agent ? agents_offer (agent, rm) : NULL;
    return offer && offer->up && offer->code == TXC_OK ? NEVER_MS : context->now_ms;
}

/* True if nobody has served the resource manager for so long that calls should no longer wait. */
static bool s_is_down (const directory_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    bool was_down = rm && rm->number <= self->n_outages && self->outages[rm->number - 1].is_down;
    return was_down && s_unserved_from_ms (self, name) != NEVER_MS;
}

uint64_t directory_next_ms (const directory_t *self)
{
    return self->state->n_rms > 0 ? self->review_ms : NEVER_MS;
}

bool directory_review (directory_t *self)
{
    const replica_context_t *context = self->context;
    self->outages = mem_realloc (self->outages, self->state->n_rms * sizeof *self->outages);
    while (self->n_outages < self->state->n_rms)
        self->outages[self->n_outages++] = (outage_t){.since_ms = NEVER_MS};

    bool has_changed = false;
    for (uint32_t i = 0; i < self->n_outages; i++) {
        outage_t *outage = &self->outages[i];
        uint64_t from_ms = s_unserved_from_ms (self, self->state->rms[i].rm);
        if (from_ms == NEVER_MS || outage->since_ms == NEVER_MS)
            outage->since_ms = from_ms;
        bool is_down = from_ms != NEVER_MS && context->now_ms >= outage->since_ms + context->config.outage_ms;
        if (is_down != outage->is_down)
            has_changed = true;
        outage->is_down = is_down;
    }

    self->review_ms = context->now_ms + REVIEW_MS;
    return has_changed;
}

const rm_entry_t *directory_entries (directory_t *self, uint32_t *count)
{
    uint32_t max = self->state->n_rms;
    AGENTS_EACH (self->agents, agent)
        max += agent->n_rms;
    if (max > DIRECTORY_MAX)
        max = DIRECTORY_MAX;

    rm_entry_t *entries = update_alloc (self->context->update, (max + 1) * sizeof *entries);
    *count = directory_list (self->state, self->agents, self->databases, entries, max);

    for (uint32_t i = 0; i < *count; i++) {
        bool needs_operator = entries[i].code == TXC_ECONFIG || entries[i].code == TXC_ELOGLOSS;
        if (!needs_operator && s_is_down (self, entries[i].rm)) {
            entries[i].up = false;
            entries[i].code = TXC_EDOWN;
        }

        /* A library keeps the directory for long while all is up, so an error would be stale. */
        if (entries[i].up)
            entries[i].last_error[0] = '\0';
        entries[i].last_error_ms = 0;
        entries[i].cursor = (cursor_t){.slot = 0};
    }
    return entries;
}

static blob_t *s_session_keys (const directory_t *self, uint64_t session, const rm_entry_t *entries,
                               uint32_t count)
{
    uint64_t *halves = mem_calloc (2 * count + 1, sizeof *halves);
    for (uint32_t i = 0; i < count; i++) {
        const char *rm = entries[i].rm;
        const known_agent_t *agent = agents_find (self->agents, entries[i].agent);
        const rm_entry_t *offer = agent ? agents_offer (agent, rm) : NULL;
        if (!offer)
            continue;
        proof_key_t key = proof_session_key (offer->secret, rm_key (self->state->cluster, rm), session);
        halves[2 * i] = key.high;
        halves[2 * i + 1] = key.low;
    }

    blob_t *keys = numbers_pack (halves, 2 * count);
    free (halves);
    return keys;
}

void directory_send (directory_t *self, uint64_t route, uint64_t session, const rm_entry_t *entries,
                     uint32_t count)
{
    msg_t *message = update_message (self->context->update, MSG_DIRECTORY_REPLY, route);
    message->epoch = self->context->epoch;
    message->directory_reply.version = self->version;
    message->directory_reply.n_entries = count;
    message->directory_reply.entries = entries;
    message->directory_reply.session = session;
    if (session)
        message->body = s_session_keys (self, session, entries, count);
}
