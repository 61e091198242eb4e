/* The registration of agents.  A registration is not in the log, so each agent repeats it as its heartbeat.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/common/numbers.h"
#include "core/common/quorum.h"
#include "core/coordinator/private.h"

enum { AGENT_SILENT_MS = 5000 /* an agent that is silent for this long is unreachable */ };

static replica_agent_t *s_find (const replica_t *self, const char *name)
{
    LIST_EACH ((list_t *) &self->agents, link) {
        replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (strcmp (agent->name, name) == 0)
            return agent;
    }
    return NULL;
}

const replica_agent_t *replica_agent (const replica_t *self, const char *name)
{
    return s_find (self, name);
}

const rm_entry_t *replica_agent_offer (const replica_agent_t *agent, const char *rm)
{
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (strcmp (agent->rms[i].rm, rm) == 0)
            return &agent->rms[i];
    return NULL;
}

bool replica_agent_is_ours (const replica_t *self, const replica_agent_t *agent)
{
    return agent->cluster == 0 || agent->cluster == self->registry.cluster;
}

uint64_t replica_agent_silent_ms (const replica_t *self, const replica_agent_t *agent)
{
    uint64_t silent_ms = self->now_ms - agent->heard_ms;
    return silent_ms < AGENT_SILENT_MS ? 0 : silent_ms;
}

/* Another agent of this name is alive: a machine was cloned, or a configuration copied.  One that has moved
 * is heard at one place only. */
static const replica_agent_t *s_twin (const replica_t *self, const msg_t *message)
{
    const replica_agent_t *twin = s_find (self, message->agent_hello.agent);
    bool is_twin = twin && twin->n_rms > 0 && message->agent_hello.n_entries > 0 &&
                   twin->incarnation != message->agent_hello.incarnation &&
                   !replica_agent_silent_ms (self, twin) &&
                   strcmp (twin->rms[0].endpoint, message->agent_hello.entries[0].endpoint) != 0;
    return is_twin ? twin : NULL;
}

/* Returns a resource manager for which an agent of this name is chosen, but with another database; or NULL.
 */
static const char *s_replaced (const replica_t *self, const char *agent, const rm_entry_t *offers, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const reg_rm_t *rm = registry_rm (&self->registry, offers[i].rm);
        if (rm && strcmp (rm->agent, agent) == 0 && offers[i].database && offers[i].database != rm->database)
            return rm->rm;
    }
    return NULL;
}

/* True if the agent may be a clone of another one with the same name.  *error says why. */
static bool s_is_refused (const replica_t *self, const msg_t *message, errinfo_t *error)
{
    const char *name = message->agent_hello.agent;
    const replica_agent_t *twin = s_twin (self, message);
    if (twin) {
        error_set (error, TXC_ELOCKED,
                   "another agent is named %s, too, and runs at %s: give each agent its own agent/name", name,
                   twin->rms[0].endpoint);
        return true;
    }
    /* A new leader may hear the clone first. */
    bool is_early = !s_find (self, name) && self->now_ms < self->lead_ms + AGENT_SILENT_MS;
    const char *rm = s_replaced (self, name, message->agent_hello.entries, message->agent_hello.n_entries);
    if (!rm || !is_early)
        return false;
    error_set (error, TXC_ELOCKED,
               "%s has been replaced by another database: the new leader first waits five seconds for "
               "an agent that serves the one before",
               rm);
    return true;
}

/* For operators: why the agent is refused; text "": it no longer is.  The oldest refusal makes room for
 * another. */
static void s_note_refusal (replica_t *self, const char *agent, const char *text)
{
    refusal_t *place = &self->refusals[0];
    for (uint32_t i = 0; i < REFUSALS; i++) {
        refusal_t *refusal = &self->refusals[i];
        if (refusal->heard_ms < place->heard_ms)
            place = refusal;
        if (strcmp (refusal->agent, agent) == 0) {
            place = refusal;
            break;
        }
    }
    if (!*text && strcmp (place->agent, agent) != 0)
        return;
    copy_text (place->agent, sizeof place->agent, agent);
    copy_text (place->text, sizeof place->text, text);
    place->heard_ms = *text ? self->now_ms : 0;
}

const refusal_t *replica_refusal (const replica_t *self, uint32_t *i)
{
    while (*i < REFUSALS) {
        const refusal_t *refusal = &self->refusals[(*i)++];
        if (refusal->text[0] && self->now_ms - refusal->heard_ms < AGENT_SILENT_MS)
            return refusal;
    }
    return NULL;
}

static uint32_t s_count (const replica_t *self)
{
    uint32_t count = 0;
    LIST_EACH ((list_t *) &self->agents, link)
        count++;
    return count;
}

uint64_t replica_heard (const replica_t *self, const char *name)
{
    const replica_agent_t *agent = s_find (self, name);
    return agent ? agent->said : 0;
}

/* error: why the agent is refused, or NULL. */
static void s_welcome (replica_t *self, const char *name, uint64_t route, const errinfo_t *error)
{
    INVARIANT (self->leading); /* its agent obeys this epoch from here on */
    msg_t *reply = update_message (self->update, MSG_AGENT_WELCOME, route);
    reply->epoch = self->epoch;
    reply->agent_welcome.cluster = self->registry.cluster;
    if (error) {
        errinfo_t *copy = update_alloc (self->update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
        reply->agent_welcome.code = error->code;
    }
    copy_text (reply->agent_welcome.agent, sizeof reply->agent_welcome.agent, name);
    const replica_agent_t *agent = s_find (self, name);
    reply->agent_welcome.incarnation = agent ? agent->incarnation : 0;
    reply->agent_welcome.journal = replica_heard (self, name);
    reply->agent_welcome.n_members = replica_members (self, &reply->agent_welcome.members);
}

/* Adds to the answer which of these sessions are closed, or will be closed as soon as a last resource has
 * answered. A session of an earlier leadership that the log does not know was lost with a restored log, so it
 * counts as closed. */
static void s_tell_closed (replica_t *self, const blob_t *sessions)
{
    size_t count = numbers_count (sessions), n = 0;
    uint64_t *closed = update_alloc (self->update, count * sizeof *closed);
    for (size_t i = 0; i < count; i++) {
        uint64_t number = numbers_at (sessions, i);
        const reg_session_t *session = registry_session (&self->registry, number);
        session_state_t state = registry_session_state (&self->registry, number);
        bool is_lost = state == SESSION_NEVER && number < registry_first_number (&self->registry);
        if (state == SESSION_CLOSED || is_lost || (session && session->close_waits))
            closed[n++] = number;
    }
    ASSERT (self->update->messages[self->update->n_messages - 1].type == MSG_AGENT_WELCOME);
    self->update->messages[self->update->n_messages - 1].body = numbers_pack (closed, n);
}

static replica_agent_t *s_register (replica_t *self, replica_agent_t *old, const msg_t *message)
{
    replica_agent_t *agent =
        mem_calloc (1, sizeof *agent + message->agent_hello.n_entries * sizeof agent->rms[0]);
    if (old) {
        agent->said = old->said;
        list_remove (&old->link);
        free (old);
    }
    copy_text (agent->name, sizeof agent->name, message->agent_hello.agent);
    agent->n_rms = message->agent_hello.n_entries;
    if (agent->n_rms > 0)
        memcpy (agent->rms, message->agent_hello.entries, agent->n_rms * sizeof agent->rms[0]);
    list_append (&self->agents, &agent->link);
    return agent;
}

/* Notes how many entries the agent's journal has had.  A number near the maximum cannot be genuine. */
static void s_said (replica_agent_t *agent, uint64_t journal)
{
    if (journal > agent->said && journal < NUMBER_MAX)
        agent->said = journal;
}

static void s_take (replica_t *self, replica_agent_t *agent, const msg_t *message)
{
    agent->incarnation = message->agent_hello.incarnation;
    agent->route = message->route;
    agent->heard_ms = self->now_ms;
    agent->cluster = message->agent_hello.cluster;
    s_said (agent, message->agent_hello.journal);
}

void replica_agent_noted (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_AGENT_HELLO);
    const char *name = message->agent_hello.agent;
    uint32_t n = message->agent_hello.n_entries;
    replica_agent_t *agent = s_find (self, name);
    if (name[0] && n <= RMS_MAX && (agent || s_count (self) < AGENTS_MAX) &&
        !s_replaced (self, name, message->agent_hello.entries, n))
        s_take (self, s_register (self, agent, message), message);
}

void replica_agents_welcome (replica_t *self)
{
    LIST_EACH (&self->agents, link) {
        replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (!s_replaced (self, agent->name, agent->rms, agent->n_rms)) {
            s_welcome (self, agent->name, agent->route, NULL);
            continue;
        }
        /* The agent was noted before the log named another database.  Its next hello is judged as a new one.
         */
        list_remove (&agent->link);
        free (agent);
    }
}

void replica_agent_said (replica_t *self, const msg_t *message, uint64_t journal)
{
    LIST_EACH (&self->agents, link) {
        replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (agent->route == message->route && replica_agent_offer (agent, message->rm))
            s_said (agent, journal);
    }
}

static bool s_is_chosen (const replica_t *self, const char *name)
{
    for (uint32_t i = 0; i < self->registry.n_rms; i++)
        if (strcmp (self->registry.rms[i].agent, name) == 0)
            return true;
    return false;
}

int replica_agent_forget (replica_t *self, const char *name)
{
    replica_agent_t *agent = s_find (self, name);
    if (!self->leading)
        return TXC_ENOTLEADER;
    if (!name[0] || (!agent && !s_is_chosen (self, name)))
        return TXC_EINVAL;
    bool may_be_alive = self->now_ms < (agent ? agent->heard_ms : self->lead_ms) + AGENT_SILENT_MS;
    if (may_be_alive)
        return agent && replica_release (self, name, agent) > 0 ? TXC_OK : TXC_ELOCKED;
    if (agent) {
        list_remove (&agent->link);
        free (agent);
        replica_directory_changed (self);
    }
    replica_release (self, name, NULL);
    return TXC_OK;
}

void replica_campaign_above (replica_t *self, const msg_t *message, epoch_t epoch)
{
    if (epoch.round >= ROUND_MAX / 2) /* no higher epoch would be left for later leaders */
        replica_drop (self, message, "its epoch leaves none above it");
    else
        paxos_campaign (self->paxos, epoch.round);
}

/* True if a library can tell the two entries apart. */
static bool s_differ (const rm_entry_t *a, const rm_entry_t *b)
{
    if (strcmp (a->rm, b->rm) != 0 || strcmp (a->endpoint, b->endpoint) != 0)
        return true;
    if (a->up != b->up || a->code != b->code || a->database != b->database ||
        a->no_snapshots != b->no_snapshots)
        return true;
    return a->up && (a->lock != b->lock || a->ends_sessions != b->ends_sessions);
}

/* True if the hello changes an entry of the directory.  agent: its previous registration, or NULL. */
static bool s_is_news (const replica_t *self, const replica_agent_t *agent, const msg_t *hello)
{
    if (!agent || agent->incarnation != hello->agent_hello.incarnation ||
        agent->n_rms != hello->agent_hello.n_entries)
        return true;
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (s_differ (&agent->rms[i], &hello->agent_hello.entries[i]) &&
            replica_agent_of (self, agent->rms[i].rm) == agent)
            return true;
    return false;
}

void replica_agent_hello (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_AGENT_HELLO);
    replica_agent_t *agent = s_find (self, message->agent_hello.agent);
    if (!message->agent_hello.agent[0] || message->agent_hello.n_entries > RMS_MAX ||
        (!agent && s_count (self) >= AGENTS_MAX)) {
        replica_drop (self, message, "no name, or too many agents");
        return;
    }
    errinfo_t error;
    if (s_is_refused (self, message, &error)) {
        self->refused++;
        s_note_refusal (self, message->agent_hello.agent, error.text);
        s_welcome (self, message->agent_hello.agent, message->route, &error);
        return;
    }
    s_note_refusal (self, message->agent_hello.agent, "");
    if (epoch_compare (message->epoch, self->epoch) > 0) {
        replica_campaign_above (self, message, message->epoch);
        return;
    }
    bool is_news = s_is_news (self, agent, message);
    bool has_moved = agent && agent->route != message->route;
    agent = s_register (self, agent, message);
    s_take (self, agent, message);
    s_welcome (self, agent->name, agent->route, NULL);
    s_tell_closed (self, message->body);
    if (is_news)
        replica_directory_changed (self);
    replica_consider (self, agent);
    for (uint32_t i = 0; has_moved && i < agent->n_rms; i++)
        if (replica_server_of (self, agent->rms[i].rm) == agent)
            replica_transactions_wake (self, agent->rms[i].rm);
}

static bool s_is_listed (const rm_entry_t *entries, uint32_t count, const char *name)
{
    for (uint32_t i = 0; i < count; i++)
        if (strcmp (entries[i].agent, name) == 0)
            return true;
    return false;
}

uint32_t replica_agents (const replica_t *self, rm_entry_t *entries, uint32_t max)
{
    uint32_t count = 0;
    memset (entries, 0, max * sizeof *entries);
    LIST_EACH ((list_t *) &self->agents, link) {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (count == max)
            break;
        if (agent->n_rms > 0)
            memcpy (entries[count].endpoint, agent->rms[0].endpoint, sizeof entries[count].endpoint);
        entries[count].silent_ms = replica_agent_silent_ms (self, agent);
        copy_text (entries[count++].agent, sizeof entries->agent, agent->name);
    }
    for (uint32_t i = 0; i < self->registry.n_rms && count < max; i++) {
        const char *name = self->registry.rms[i].agent;
        if (name[0] && !s_is_listed (entries, count, name))
            copy_text (entries[count++].agent, sizeof entries->agent, name);
    }
    return count;
}
