/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/directory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"
#include "core/protocol/numbers.h"

struct directory {
    const replica_context_t *context;
    const state_t *state;
    const agents_t *agents;
    const databases_t *databases;

    uint64_t version;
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

/* Sets `up` and `code` by the rm_state.  Only the leader knows it, so a follower repeats what the agent said.
 */
static void s_set_rm_state (const databases_t *databases, rm_entry_t *entry)
{
    rm_view_t view = {.rm_state = RM_STATE_STANDBY};
    if (databases)
        databases_view (databases, entry->rm, &view);
    if (databases && !rm_state_serves (view.rm_state))
        entry->up = false;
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

const rm_entry_t *directory_entries (directory_t *self, uint32_t *count)
{
    uint32_t max = self->state->n_rms;
    AGENTS_EACH (self->agents, agent)
        max += agent->n_rms;
    if (max > AGENTS_MAX * RMS_MAX)
        max = AGENTS_MAX * RMS_MAX;
    rm_entry_t *entries = update_alloc (self->context->update, (max + 1) * sizeof *entries);
    *count = directory_list (self->state, self->agents, self->databases, entries, max);
    for (uint32_t i = 0; i < *count; i++) {
        /* A library keeps the directory for long, so it gets only an error that lasts until an operator
         * acts. */
        if (entries[i].code != TXC_ECONFIG && entries[i].code != TXC_ELOGLOSS)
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
