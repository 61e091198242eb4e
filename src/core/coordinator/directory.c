/*
 * directory.c - the list of resource managers, with the agent and the lock of
 * each.
 *
 * A library takes the lock of its enlisted branches from the directory, and
 * waits while a resource manager is not up.  So the leader sends each change to
 * all sessions, without being asked.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "core/coordinator/private.h"

/* Returns the agent's own entry, completed with what the replica knows about the agent. */
static rm_entry_t s_offer (const replica_t *self, const replica_agent_t *agent, const rm_entry_t *offer)
{
    rm_entry_t entry = *offer;
    entry.incarnation = agent->incarnation;
    entry.silent_ms = replica_agent_silent_ms (self, agent);
    copy_text (entry.agent, sizeof entry.agent, agent->name);
    return entry;
}

/* Sets `up` and `code` by the standing.  Only the leader knows it, so a follower repeats what the agent said.
 */
static void s_set_standing (const replica_t *self, rm_entry_t *entry)
{
    rm_view_t view;
    replica_rm (self, entry->rm, &view);
    if (self->leading && view.standing != STANDING_CHECKING && view.standing != STANDING_ACCEPTED)
        entry->up = false;
    if (view.standing == STANDING_REJECTED) {
        entry->code = TXC_ELOGLOSS;
        copy_text (entry->trouble, sizeof entry->trouble, view.why);
    } else if (entry->up)
        entry->code = TXC_OK;
    else if (entry->code != TXC_ECONFIG)
        entry->code = TXC_ENOTREADY;
}

uint32_t replica_directory (const replica_t *self, rm_entry_t *entries, uint32_t max)
{
    uint32_t count = 0;
    LIST_EACH ((list_t *) &self->agents, link) {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        for (uint32_t i = 0; i < agent->n_rms && count < max; i++) {
            if (replica_agent_of (self, agent->rms[i].rm) != agent)
                continue;
            entries[count] = s_offer (self, agent, &agent->rms[i]);
            s_set_standing (self, &entries[count++]);
        }
    }
    for (uint32_t i = 0; i < self->registry.n_rms && count < max; i++) {
        const reg_rm_t *rm = &self->registry.rms[i];
        if (!rm->agent[0] || replica_agent_of (self, rm->rm))
            continue;
        rm_entry_t *entry = &entries[count++];
        *entry = (rm_entry_t){.database = rm->database, .code = TXC_ENOTREADY};
        memcpy (entry->rm, rm->rm, sizeof entry->rm);
        memcpy (entry->agent, rm->agent, sizeof entry->agent);
        snprintf (entry->trouble, sizeof entry->trouble, "agent %s has not registered this resource manager",
                  rm->agent);
    }
    return count;
}

uint32_t replica_standbys (const replica_t *self, const char *rm, rm_entry_t *entries, uint32_t max)
{
    const replica_agent_t *chosen = replica_agent_of (self, rm);
    uint32_t count = 0;
    LIST_EACH ((list_t *) &self->agents, link) {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        const rm_entry_t *offer = replica_agent_offer (agent, rm);
        errinfo_t error;
        if (!offer || agent == chosen || count == max)
            continue;
        rm_entry_t *entry = &entries[count++];
        *entry = s_offer (self, agent, offer);
        if (replica_is_namesake (self, agent, offer, &error)) {
            entry->code = error.code;
            copy_text (entry->trouble, sizeof entry->trouble, error.text);
        }
    }
    return count;
}

/* Returns the entries for the messages of this step. */
static const rm_entry_t *s_entries (replica_t *self, uint32_t *count)
{
    uint32_t max = self->registry.n_rms;
    LIST_EACH (&self->agents, link)
        max += CONTAINER (link, replica_agent_t, link)->n_rms;
    if (max > AGENTS_MAX * RMS_MAX)
        max = AGENTS_MAX * RMS_MAX;
    rm_entry_t *entries = update_alloc (self->update, (max + 1) * sizeof *entries);
    *count = replica_directory (self, entries, max);
    for (uint32_t i = 0; i < *count; i++) {
        /* A library keeps the directory for long, so it gets only the trouble that lasts until an operator
         * acts. */
        if (entries[i].code != TXC_ECONFIG && entries[i].code != TXC_ELOGLOSS)
            entries[i].trouble[0] = '\0';
        entries[i].trouble_ms = 0;
    }
    return entries;
}

static void s_send (replica_t *self, uint64_t route, const rm_entry_t *entries, uint32_t count)
{
    msg_t *message = update_message (self->update, MSG_DIRECTORY_REPLY, route);
    message->epoch = self->epoch;
    message->directory_reply.version = self->directory;
    message->directory_reply.n_entries = count;
    message->directory_reply.entries = entries;
}

void replica_send_directory (replica_t *self, uint64_t route)
{
    uint32_t count;
    const rm_entry_t *entries = s_entries (self, &count);
    s_send (self, route, entries, count);
}

void replica_directory_changed (replica_t *self)
{
    uint32_t count;
    const rm_entry_t *entries = s_entries (self, &count);
    self->directory = ++self->update->clock;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        const reg_session_t *session = CONTAINER (node, reg_session_t, node);
        if (!session->closed && session->route)
            s_send (self, session->route, entries, count);
    }
}
