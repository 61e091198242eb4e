/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/agents.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"
#include "base/version.h"

enum { REFUSALS = 8 }; /* how many refused agents are remembered for operators */

struct agents {
    const replica_context_t *context;
    const state_t *state;

    list_t registrations;
    refusal_t refusals[REFUSALS];
};

static void s_remove (known_agent_t *agent)
{
    list_remove (&agent->link);
    free (agent);
}

agents_t *agents_new (const replica_context_t *context)
{
    agents_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    list_init (&self->registrations);
    return self;
}

void agents_destroy (agents_t **self_p)
{
    agents_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    LIST_EACH (&self->registrations, link)
        s_remove (CONTAINER (link, known_agent_t, link));
    free (self);
}

const known_agent_t *agents_next (const agents_t *self, const known_agent_t *agent)
{
    list_t *link = agent ? agent->link.next : self->registrations.next;
    return link == &self->registrations ? NULL : CONTAINER (link, known_agent_t, link);
}

uint32_t agents_count (const agents_t *self)
{
    uint32_t count = 0;
    AGENTS_EACH (self, agent)
        count++;
    return count;
}

static known_agent_t *s_find (const agents_t *self, const char *name)
{
    LIST_EACH ((list_t *) &self->registrations, link) {
        known_agent_t *agent = CONTAINER (link, known_agent_t, link);
        if (strcmp (agent->name, name) == 0)
            return agent;
    }
    return NULL;
}

const known_agent_t *agents_find (const agents_t *self, const char *name)
{
    return s_find (self, name);
}

const rm_entry_t *agents_offer (const known_agent_t *agent, const char *rm)
{
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (strcmp (agent->rms[i].rm, rm) == 0)
            return &agent->rms[i];
    return NULL;
}

bool agents_is_ours (const agents_t *self, const known_agent_t *agent)
{
    return agent->cluster == 0 || agent->cluster == self->state->cluster;
}

uint64_t agents_silent_ms (const agents_t *self, const known_agent_t *agent)
{
    uint64_t silent_ms = self->context->now_ms - agent->heard_ms;
    return silent_ms < AGENT_SILENT_MS ? 0 : silent_ms;
}

const known_agent_t *agents_of_rm (const agents_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    if (rm && rm->agent[0]) {
        const known_agent_t *chosen = agents_find (self, rm->agent);
        return chosen && agents_offer (chosen, name) ? chosen : NULL;
    }

    const known_agent_t *first = NULL;
    AGENTS_EACH (self, agent) {
        if (agents_offer (agent, name) && (!first || strcmp (agent->name, first->name) < 0))
            first = agent;
    }
    return first;
}

/* True if the agent has reached another writable copy than the one that a Copy record has chosen.  A database
 * without markers has no cursor, so only the agent's name identifies the other copy. */
static bool s_is_other_copy (const state_rm_t *rm, const known_agent_t *agent, const rm_entry_t *offer)
{
    if (rm->floor == 0 || offer->lock == 0 || offer->lock == rm->lock)
        return false;
    if (!offer->markers)
        return strcmp (agent->name, rm->rival) == 0;
    return state_position (offer->cursor.epoch, offer->cursor.slot) <= rm->floor;
}

bool agents_needs_consent (const agents_t *self, const known_agent_t *agent, const rm_entry_t *offer,
                           errinfo_t *error)
{
    const state_rm_t *rm = state_rm (self->state, offer->rm);
    if (!rm || !offer->database)
        return false;

    bool is_other_database = offer->database != rm->database;
    if (!is_other_database && !s_is_other_copy (rm, agent, offer))
        return false;

    if (error)
        error_set (error, TXC_ECONFIG,
                   "the agent has reached another %s than the one that is on record as %s. If it is the "
                   "right one: txctl accept-database %s %s",
                   is_other_database ? "database" : "copy of the database", offer->rm, offer->rm,
                   agent->name);
    return true;
}

const known_agent_t *agents_holder (const agents_t *self, const char *rm, uint64_t lock)
{
    LIST_EACH ((list_t *) &self->registrations, link) {
        known_agent_t *agent = CONTAINER (link, known_agent_t, link);
        const rm_entry_t *offer = agents_offer (agent, rm);
        if (offer && offer->lock == lock && agents_is_ours (self, agent))
            return agent;
    }
    return NULL;
}

/* Returns another living agent with the same name, or NULL.  That happens when a machine was cloned, or a
 * configuration copied.  An agent that has merely moved is heard at only one endpoint. */
static const known_agent_t *s_twin (const agents_t *self, const msg_t *message)
{
    const msg_agent_hello_t *hello = &message->agent_hello;
    const known_agent_t *twin = s_find (self, hello->agent);
    if (!twin || twin->n_rms == 0 || hello->n_entries == 0)
        return NULL;

    bool is_other_process = twin->incarnation != hello->incarnation;
    bool is_elsewhere = strcmp (twin->rms[0].endpoint, hello->entries[0].endpoint) != 0;

    /* An agent that has handed its databases over sets `left` to its own incarnation.  It is stopping, and is
     * no clone. */
    bool is_running = !agents_silent_ms (self, twin) && twin->rms[0].left != twin->incarnation;
    return is_other_process && is_elsewhere && is_running ? twin : NULL;
}

/* Notes for operators why the agent is refused.  An empty text withdraws the refusal.  If the table is full,
 * the oldest refusal is replaced. */
static void s_note_refusal (agents_t *self, const char *agent, const char *text)
{
    refusal_t *target = &self->refusals[0];
    for (uint32_t i = 0; i < REFUSALS; i++) {
        refusal_t *refusal = &self->refusals[i];
        if (refusal->heard_ms < target->heard_ms)
            target = refusal;
        if (strcmp (refusal->agent, agent) == 0) {
            target = refusal;
            break;
        }
    }

    if (!*text && strcmp (target->agent, agent) != 0)
        return;
    copy_text (target->agent, sizeof target->agent, agent);
    cut_copy (target->text, sizeof target->text, text);
    target->heard_ms = *text ? self->context->now_ms : 0;
}

const refusal_t *agents_refusal (const agents_t *self, uint32_t *i)
{
    while (*i < REFUSALS) {
        const refusal_t *refusal = &self->refusals[(*i)++];
        if (refusal->text[0] && self->context->now_ms - refusal->heard_ms < AGENT_SILENT_MS)
            return refusal;
    }
    return NULL;
}

/* Keeps the field `left` equal in all offers of a resource manager.  It names the incarnation that has last
 * handed the resource manager over.  So a client learns of a handover from any later directory, even if it
 * has missed the one that announced it. */
static void s_share_left (agents_t *self, rm_entry_t *offer)
{
    LIST_EACH (&self->registrations, link) {
        known_agent_t *agent = CONTAINER (link, known_agent_t, link);
        const rm_entry_t *other = agents_offer (agent, offer->rm);
        if (other && offer->left == 0)
            offer->left = other->left;
        else if (other)
            agent->rms[other - agent->rms].left = offer->left;
    }
}

static known_agent_t *s_register (agents_t *self, known_agent_t *old, const msg_t *message)
{
    known_agent_t *agent =
        mem_calloc (1, sizeof *agent + message->agent_hello.n_entries * sizeof agent->rms[0]);
    copy_text (agent->name, sizeof agent->name, message->agent_hello.agent);
    agent->n_rms = message->agent_hello.n_entries;
    if (agent->n_rms > 0)
        memcpy (agent->rms, message->agent_hello.entries, agent->n_rms * sizeof agent->rms[0]);

    for (uint32_t i = 0; i < agent->n_rms; i++)
        s_share_left (self, &agent->rms[i]);

    if (old)
        s_remove (old);
    list_append (&self->registrations, &agent->link);
    return agent;
}

static void s_update_from_hello (agents_t *self, known_agent_t *agent, const msg_t *message)
{
    agent->incarnation = message->agent_hello.incarnation;
    agent->route = message->route;
    agent->key = message->grant.key;
    agent->heard_ms = self->context->now_ms;
    agent->cluster = message->agent_hello.cluster;
    agent->version = message->agent_hello.version;
}

bool agents_admit (agents_t *self, const msg_t *hello, errinfo_t *error)
{
    const known_agent_t *twin = s_twin (self, hello);
    bool is_outdated = hello->agent_hello.version < CLUSTER_OLDEST;
    if (is_outdated)
        error_set (error, TXC_EVERSION, "this agent is older than txcoord 0.7: upgrade it");
    else if (twin)
        error_set (error, TXC_ELOCKED,
                   "another agent is named %s, too, and runs at %s: give each agent its own agent/name",
                   twin->name, twin->rms[0].endpoint);

    bool is_refused = is_outdated || twin;
    s_note_refusal (self, hello->agent_hello.agent, is_refused ? error->text : "");
    return !is_refused;
}

const known_agent_t *agents_register (agents_t *self, const msg_t *hello)
{
    known_agent_t *agent = s_register (self, s_find (self, hello->agent_hello.agent), hello);
    s_update_from_hello (self, agent, hello);
    return agent;
}

void agents_heard (agents_t *self, const char *name, const char *rm, const cursor_t *cursor)
{
    known_agent_t *agent = s_find (self, name);
    agent->heard_ms = self->context->now_ms;
    rm_entry_t *offer = &agent->rms[agents_offer (agent, rm) - agent->rms];
    offer->cursor = *cursor;
    offer->has_cursor = offer->markers;
}

void agents_remove (agents_t *self, const char *name)
{
    s_remove (s_find (self, name));
}

void agents_restrict (agents_t *self, key_grants_fn *grants, const void *keyring)
{
    LIST_EACH (&self->registrations, link) {
        known_agent_t *agent = CONTAINER (link, known_agent_t, link);
        uint32_t n_kept = 0;
        for (uint32_t i = 0; i < agent->n_rms; i++)
            if (!agent->key || grants (keyring, agent->key, agent->rms[i].rm))
                agent->rms[n_kept++] = agent->rms[i];

        if (n_kept == 0 && agent->n_rms > 0)
            s_remove (agent);
        else
            agent->n_rms = n_kept;
    }
}

void agents_note (agents_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_AGENT_HELLO);
    const char *name = message->agent_hello.agent;
    uint32_t n = message->agent_hello.n_entries;
    known_agent_t *agent = s_find (self, name);
    if (name[0] && n <= RMS_MAX && (agent || agents_count (self) < AGENTS_MAX))
        agents_register (self, message);
}

/* True if a library can tell the two entries apart. */
static bool s_differ (const rm_entry_t *a, const rm_entry_t *b)
{
    if (strcmp (a->rm, b->rm) != 0 || strcmp (a->endpoint, b->endpoint) != 0)
        return true;
    if (a->up != b->up || a->code != b->code || a->database != b->database ||
        a->no_snapshots != b->no_snapshots || a->schema_version != b->schema_version)
        return true;
    if (a->statement_size != b->statement_size)
        return true;
    if (a->secret.high != b->secret.high || a->secret.low != b->secret.low)
        return true;
    return a->up && (a->lock != b->lock || a->ends_sessions != b->ends_sessions);
}

bool agents_is_news (const agents_t *self, const known_agent_t *agent, const msg_t *hello)
{
    if (!agent || agent->incarnation != hello->agent_hello.incarnation ||
        agent->n_rms != hello->agent_hello.n_entries)
        return true;

    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (s_differ (&agent->rms[i], &hello->agent_hello.entries[i]) &&
            agents_of_rm (self, agent->rms[i].rm) == agent)
            return true;
    return false;
}

static bool s_is_listed (const rm_entry_t *entries, uint32_t count, const char *name)
{
    for (uint32_t i = 0; i < count; i++)
        if (strcmp (entries[i].agent, name) == 0)
            return true;
    return false;
}

uint32_t agents_list (const agents_t *self, rm_entry_t *entries, uint32_t max)
{
    uint32_t count = 0;
    memset (entries, 0, max * sizeof *entries);
    AGENTS_EACH (self, agent) {
        if (count == max)
            break;
        if (agent->n_rms > 0)
            memcpy (entries[count].endpoint, agent->rms[0].endpoint, sizeof entries[count].endpoint);
        entries[count].silent_ms = agents_silent_ms (self, agent);
        copy_text (entries[count++].agent, sizeof entries->agent, agent->name);
    }

    for (uint32_t i = 0; i < self->state->n_rms && count < max; i++) {
        const char *name = self->state->rms[i].agent;
        if (name[0] && !s_is_listed (entries, count, name))
            copy_text (entries[count++].agent, sizeof entries->agent, name);
    }
    return count;
}

rm_entry_t agents_entry (const agents_t *self, const known_agent_t *agent, const rm_entry_t *offer)
{
    rm_entry_t entry = *offer;
    entry.secret = (proof_key_t){0};
    entry.incarnation = agent->incarnation;
    entry.age_ms = self->context->now_ms - agent->heard_ms;
    entry.silent_ms = agents_silent_ms (self, agent);
    copy_text (entry.agent, sizeof entry.agent, agent->name);

    errinfo_t error;
    entry.needs_consent = entry.is_held;
    if (agents_needs_consent (self, agent, offer, &error)) {
        entry.up = false;
        entry.needs_consent = true;
        entry.is_held = false;
        entry.code = error.code;
        copy_text (entry.last_error, sizeof entry.last_error, error.text);
    }
    return entry;
}

uint32_t agents_standbys (const agents_t *self, const char *rm, rm_entry_t *entries, uint32_t max)
{
    const known_agent_t *chosen = agents_of_rm (self, rm);
    uint32_t count = 0;
    AGENTS_EACH (self, agent) {
        const rm_entry_t *offer = agents_offer (agent, rm);
        if (offer && agent != chosen && count < max)
            entries[count++] = agents_entry (self, agent, offer);
    }
    return count;
}
