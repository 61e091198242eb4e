/* Agents: their registration, the directory, and whether they accept this log. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/common/numbers.h"
#include "core/common/quorum.h"
#include "core/coordinator/private.h"

enum {
    AGENT_SILENT_MS = 5000, /* then an agent is unreachable, and another one may take its place */
    SLOT_MS = 20            /* so long decisions wait for others, to be told in one message */
};

static replica_agent_t *s_find (const replica_t *self, const char *name)
{
    LIST_EACH ((list_t *) &self->agents, link)
    {
        replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (strcmp (agent->name, name) == 0)
            return agent;
    }
    return NULL;
}

static bool s_serves (const replica_agent_t *agent, const char *rm)
{
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (strcmp (agent->rms[i].rm, rm) == 0)
            return true;
    return false;
}

uint64_t replica_agent_silent_ms (const replica_t *self, const replica_agent_t *agent)
{
    uint64_t silent_ms = self->now_ms - agent->heard_ms;
    return silent_ms < AGENT_SILENT_MS ? 0 : silent_ms;
}

/* The agent is alive and reaches the resource manager, so no other agent may serve it. */
static bool s_has (const replica_t *self, const replica_agent_t *agent, const char *rm)
{
    if (replica_agent_silent_ms (self, agent))
        return false;
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (strcmp (agent->rms[i].rm, rm) == 0)
            return agent->rms[i].up;
    return false;
}

const replica_agent_t *replica_agent_of (const replica_t *self, const char *rm)
{
    const replica_agent_t *best = NULL;
    LIST_EACH ((list_t *) &self->agents, link)
    {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (!s_serves (agent, rm) || agent->refuses)
            continue;
        int rank = !best ? 1 : s_has (self, agent, rm) - s_has (self, best, rm);
        if (rank > 0 || (rank == 0 && agent->heard_ms > best->heard_ms))
            best = agent;
    }
    return best;
}

/* Another agent has served this resource manager, and another database, or it is not known yet which one this
 * agent serves.  Even if the other agent is dead, nobody takes its place then: what is meant for one database
 * would go to the other. */
static const reg_rm_t *s_namesake (const replica_t *self, const char *agent, const rm_entry_t *entry)
{
    const reg_rm_t *known = registry_rm (&self->registry, entry->rm);
    return known && strcmp (known->agent, agent) != 0 && known->database != entry->database ? known : NULL;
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

/* The database was another one before this leader was elected.  It has yet to hear of the agent that served
 * that: this may be the clone. */
static bool s_is_early (const replica_t *self, const char *agent, const rm_entry_t *entry)
{
    const reg_rm_t *known = registry_rm (&self->registry, entry->rm);
    return known && entry->database && known->database != entry->database && !s_find (self, agent) &&
           self->now_ms < self->lead_ms + AGENT_SILENT_MS;
}

/* The agent cannot serve one of its resource managers, or has no place in the log: *error says why. */
static bool s_is_refused (const replica_t *self, const msg_t *message, errinfo_t *error)
{
    const char *agent = message->agent_hello.agent;
    if (self->registry.n_agents == AGENTS_MAX && !registry_has_agent (&self->registry, agent)) {
        error_set (
            error, TXC_EOVERLOAD,
            "%u agents are on record, and there can be no more: forget those that are gone (txctl agent "
            "forget NAME)",
            (unsigned) AGENTS_MAX);
        return true;
    }
    const replica_agent_t *twin = s_twin (self, message);
    if (twin) {
        error_set (error, TXC_ELOCKED,
                   "another agent is named %s, too, and runs at %s: give each agent its own agent/name",
                   agent, twin->rms[0].endpoint);
        return true;
    }
    for (uint32_t i = 0; i < message->agent_hello.n_entries; i++) {
        const rm_entry_t *entry = &message->agent_hello.entries[i];
        const reg_rm_t *namesake = s_namesake (self, agent, entry);
        const replica_agent_t *other = replica_agent_of (self, entry->rm);
        if (namesake && entry->database)
            error_set (
                error, TXC_ELOCKED,
                "%s is the name of another database, which agent %s serves: choose another name below rm. "
                "If this database replaces that one, stop that agent, then: txctl agent forget %s",
                entry->rm, namesake->agent, namesake->agent);
        else if (other && strcmp (other->name, agent) != 0 && s_has (self, other, entry->rm))
            error_set (error, TXC_ELOCKED,
                       "%s is already served by agent %s at %s, which is alive: stop one of the two agents",
                       entry->rm, other->name, other->rms[0].endpoint);
        else if (s_is_early (self, agent, entry))
            error_set (
                error, TXC_ELOCKED,
                "%s has been replaced by another database: the new leader first waits five seconds for "
                "an agent that serves the one before",
                entry->rm);
        else if (namesake)
            error_set (error, TXC_ELOCKED,
                       "%s was served by agent %s: this agent must reach the database first", entry->rm,
                       namesake->agent);
        else
            continue;
        return true;
    }
    return false;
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

/* error: why it is refused; NULL: it is not. */
static void s_welcome (replica_t *self, const char *name, uint64_t route, epoch_t prior,
                       const errinfo_t *error)
{
    INVARIANT (self->leading); /* its agent obeys this epoch from here on */
    msg_t *reply = update_message (self->update, MSG_AGENT_WELCOME, route);
    reply->epoch = self->epoch;
    reply->agent_welcome.cluster = self->registry.cluster;
    reply->agent_welcome.high_slot = self->registry.applied_slot;
    if (error) {
        errinfo_t *copy = update_alloc (self->update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
        reply->agent_welcome.code = error->code;
    }
    copy_text (reply->agent_welcome.agent, sizeof reply->agent_welcome.agent, name);
    reply->agent_welcome.prior = prior;
    const replica_agent_t *agent = s_find (self, name);
    reply->agent_welcome.incarnation = agent ? agent->incarnation : 0;
    reply->agent_welcome.journal = replica_heard (self, name);
    reply->agent_welcome.next = registry_followed (&self->registry, prior);
    reply->agent_welcome.n_members = replica_members (self, &reply->agent_welcome.members);
}

/* Adds to the answer which of these sessions are closed, or will be closed as soon as open votes are decided.
 * Sessions that the log does not know are left out. */
static void s_tell_closed (replica_t *self, const blob_t *sessions)
{
    size_t count = numbers_count (sessions), n = 0;
    uint64_t *closed = update_alloc (self->update, count * sizeof *closed);
    for (size_t i = 0; i < count; i++) {
        uint64_t number = numbers_at (sessions, i);
        const reg_session_t *session = registry_session (&self->registry, number);
        if (registry_session_state (&self->registry, number) == SESSION_CLOSED ||
            (session && session->close_waits))
            closed[n++] = number;
    }
    ASSERT (self->update->messages[self->update->n_messages - 1].type == MSG_AGENT_WELCOME);
    self->update->messages[self->update->n_messages - 1].body = numbers_pack (closed, n);
}

/* Sends at once what waits for this agent. */
static void s_wake (replica_t *self, const replica_agent_t *agent)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor))
        replica_transaction_wake (self, CONTAINER (node, gtx_t, node), agent);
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
    agent->epoch = message->epoch;
    s_said (agent, message->agent_hello.journal);
    agent->refuses = message->agent_hello.code == TXC_ELOGLOSS;
}

/* The agent serves a database that the log does not know, or knows under another agent: its hello to a leader
 * decides. */
static bool s_is_strange (const replica_t *self, const char *agent, const rm_entry_t *entries, uint32_t n)
{
    bool is = false;
    for (uint32_t i = 0; i < n && !is; i++) {
        const reg_rm_t *known = registry_rm (&self->registry, entries[i].rm);
        bool is_new = known && entries[i].database && known->database != entries[i].database;
        is = is_new || s_namesake (self, agent, &entries[i]);
    }
    return is;
}

void replica_agent_noted (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_AGENT_HELLO);
    const char *name = message->agent_hello.agent;
    uint32_t n = message->agent_hello.n_entries;
    replica_agent_t *agent = s_find (self, name);
    if (name[0] && n <= RMS_MAX && (agent || s_count (self) < AGENTS_MAX) &&
        !s_is_strange (self, name, message->agent_hello.entries, n))
        s_take (self, s_register (self, agent, message), message);
}

void replica_agents_welcome (replica_t *self)
{
    LIST_EACH (&self->agents, link)
    {
        replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (!s_is_strange (self, agent->name, agent->rms, agent->n_rms)) {
            s_welcome (self, agent->name, agent->route, agent->epoch, NULL);
            continue;
        }
        list_remove (&agent->link); /* it was noted before the log told of the other one: its next hello is
                                       refused */
        free (agent);
    }
}

void replica_agent_bypassed (replica_t *self, const gtrid_t *gtrid, const char *rm)
{
    const replica_agent_t *agent = replica_agent_of (self, rm);
    if (!agent || !agent->route)
        return;
    s_find (self, agent->name)->bypassed = *gtrid;
    if (self->slot_due_ms == NEVER_MS)
        self->slot_due_ms = self->now_ms + SLOT_MS;
}

void replica_agents_tell_slot (replica_t *self)
{
    INVARIANT (self->leading);
    LIST_EACH (&self->agents, link)
    {
        replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (gtrid_is_none (&agent->bypassed))
            continue;
        msg_t *message = update_message (self->update, MSG_INQUIRY_PENDING, agent->route);
        message->gtrid = agent->bypassed; /* without a token, so that it is about no branch */
        agent->bypassed = (gtrid_t){0};
        memcpy (message->rm, agent->rms[0].rm, sizeof message->rm);
        message->epoch = self->epoch;
        message->inquiry_pending.high_slot = self->registry.applied_slot;
    }
    self->slot_due_ms = NEVER_MS;
}

/* The agent has noted this leader's epoch in its journal, so it has checked the log. */
static bool s_accepts (const replica_t *self, const replica_agent_t *agent)
{
    return agent && !agent->refuses && epoch_compare (agent->epoch, self->epoch) == 0;
}

void replica_agent_said (replica_t *self, const msg_t *message, uint64_t journal)
{
    const replica_agent_t *agent = replica_agent_of (self, message->rm);
    if (agent && agent->route == message->route)
        s_said (s_find (self, agent->name), journal);
}

const char *replica_awaited (const replica_t *self, uint32_t *i)
{
    while (*i < self->registry.n_agents) {
        const char *name = self->registry.agents[(*i)++].name;
        if (!s_accepts (self, s_find (self, name)))
            return name;
    }
    return NULL;
}

bool replica_is_accepted (const replica_t *self)
{
    uint32_t i = 0;
    /* A log without any agent may be a copy from before the first registration. */
    return self->registry.n_agents > 0 && !replica_awaited (self, &i);
}

/* The transaction began under this leader, or its session's mark has passed it. */
static bool s_is_known (const replica_t *self, const gtrid_t *gtrid)
{
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    return session && (session->slot > self->lead_slot || registry_is_passed (session, gtrid->n));
}

bool replica_may_presume (const replica_t *self, const gtrid_t *gtrid)
{
    return !registry_is_lost (&self->registry, gtrid) &&
           (s_is_known (self, gtrid) || replica_is_accepted (self));
}

bool replica_may_abort (const replica_t *self, const gtx_t *gtx)
{
    bool all = true;
    for (uint32_t i = 0; i < gtx->n_branches && all; i++)
        all = s_accepts (self, replica_agent_of (self, gtx->branches[i].ref.rm));
    return replica_may_presume (self, &gtx->gtrid) ||
           (all && !registry_is_lost (&self->registry, &gtx->gtrid));
}

/* Notes in the log which databases the agent has reached. */
static void s_note_databases (replica_t *self, const msg_t *message)
{
    for (uint32_t i = 0; i < message->agent_hello.n_entries; i++) {
        const rm_entry_t *entry = &message->agent_hello.entries[i];
        const reg_rm_t *known = registry_rm (&self->registry, entry->rm);
        if (!entry->database || (known && known->database == entry->database &&
                                 strcmp (known->agent, message->agent_hello.agent) == 0))
            continue;
        rec_t *record = replica_record (self, REC_AGENT);
        memcpy (record->agent, message->agent_hello.agent, sizeof record->agent);
        memcpy (record->rm, entry->rm, sizeof record->rm);
        record->number = entry->database;
        replica_propose (self, record, true);
    }
}

static void s_put_on_record (replica_t *self, const char *name, uint32_t count)
{
    ASSERT (registry_has_agent (&self->registry, name) == (count == 0));
    rec_t *record = replica_record (self, REC_AGENT);
    copy_text (record->agent, sizeof record->agent, name);
    record->count = count;
    replica_propose (self, record, true);
}

int replica_agent_forget (replica_t *self, const char *name)
{
    replica_agent_t *agent = s_find (self, name);
    if (!self->leading)
        return TXC_ENOTLEADER;
    if (!registry_has_agent (&self->registry, name))
        return TXC_EINVAL;
    if ((agent ? agent->heard_ms : self->lead_ms) + AGENT_SILENT_MS > self->now_ms)
        return TXC_ELOCKED;
    if (agent) {
        list_remove (&agent->link);
        free (agent);
    }
    s_put_on_record (self, name, 0);
    return TXC_OK;
}

/* Records a loss if the agent has seen values that this log lacks: the log was restored from an older
 * copy. */
static void s_look_for_loss (replica_t *self, const msg_t *message)
{
    const registry_t *log = &self->registry;
    if (epoch_compare (message->epoch, self->epoch) == 0)
        return; /* this leader has all that it has said itself */
    if (message->agent_hello.cluster != log->cluster || !message->agent_hello.high_slot ||
        registry_followed (log, message->epoch) > message->agent_hello.high_slot ||
        epoch_compare (message->epoch, log->lost_epoch) <= 0)
        return;
    /* It closes sessions at once, and would void the Commit record that follows votes which have decided. The
     * agent's next hello says it again. */
    self->votes_held_ms = self->now_ms + AGENT_SILENT_MS;
    if (!replica_votes_settle (self))
        return;
    rec_t *record = replica_record (self, REC_LOSS);
    record->number = message->epoch.round;
    record->count = message->epoch.replica;
    replica_propose (self, record, true);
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
        s_welcome (self, message->agent_hello.agent, message->route, message->epoch, &error);
        return;
    }
    s_note_refusal (self, message->agent_hello.agent, "");
    /* The agent knows a higher epoch than this leader, so there was a leadership that this log does not have.
     * The replica must lead with a still higher epoch.  (The agent decides whether it accepts this log.) */
    if (epoch_compare (message->epoch, self->epoch) > 0) {
        if (message->epoch.round >= ROUND_MAX / 2) { /* no higher epoch would be left for later leaders */
            replica_drop (self, message, "its epoch leaves none above it");
            return;
        }
        paxos_campaign (self->paxos, message->epoch.round);
        return;
    }
    s_look_for_loss (self, message);
    if (!registry_has_agent (&self->registry, message->agent_hello.agent))
        s_put_on_record (self, message->agent_hello.agent, 1);
    s_note_databases (self, message);
    bool anew =
        !agent || agent->incarnation != message->agent_hello.incarnation || agent->route != message->route;
    bool back = agent && agent->refuses && message->agent_hello.code == TXC_OK;
    agent = s_register (self, agent, message);
    s_take (self, agent, message);
    s_welcome (self, agent->name, agent->route, agent->epoch, NULL);
    s_tell_closed (self, message->body);
    if (!anew && !back)
        return;
    self->directory = ++self->update->clock;
    s_wake (self, agent);
}

uint32_t replica_directory (const replica_t *self, rm_entry_t *entries, uint32_t max)
{
    uint32_t count = 0;
    LIST_EACH ((list_t *) &self->agents, link)
    {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        for (uint32_t i = 0; i < agent->n_rms && count < max; i++) {
            if (replica_agent_of (self, agent->rms[i].rm) != agent)
                continue;
            entries[count] = agent->rms[i];
            entries[count].incarnation = agent->incarnation;
            entries[count].silent_ms = replica_agent_silent_ms (self, agent);
            copy_text (entries[count].agent, sizeof entries[count].agent, agent->name);
            count++;
        }
    }
    return count;
}

uint32_t replica_agents (const replica_t *self, rm_entry_t *entries, uint32_t max)
{
    uint32_t count = 0;
    memset (entries, 0, max * sizeof *entries);
    LIST_EACH ((list_t *) &self->agents, link)
    {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (count == max)
            break;
        if (agent->n_rms > 0)
            memcpy (entries[count].endpoint, agent->rms[0].endpoint, sizeof entries[count].endpoint);
        entries[count].silent_ms = replica_agent_silent_ms (self, agent);
        copy_text (entries[count++].agent, sizeof entries->agent, agent->name);
    }
    for (uint32_t i = 0; i < self->registry.n_agents && count < max; i++)
        if (!s_find (self, self->registry.agents[i].name))
            copy_text (entries[count++].agent, sizeof entries->agent, self->registry.agents[i].name);
    return count;
}

void replica_send_directory (replica_t *self, uint64_t route)
{
    uint32_t max = 0;
    LIST_EACH (&self->agents, link)
    max += CONTAINER (link, replica_agent_t, link)->n_rms;
    rm_entry_t *entries = update_alloc (self->update, (max + 1) * sizeof *entries);
    msg_t *reply = update_message (self->update, MSG_DIRECTORY_REPLY, route);
    reply->directory_reply.n_entries = replica_directory (self, entries, max);
    for (uint32_t i = 0; i < reply->directory_reply.n_entries; i++) {
        entries[i].trouble[0] = '\0'; /* of the moment, for operators */
        entries[i].trouble_ms = 0;
    }
    reply->directory_reply.entries = entries;
    reply->directory_reply.version = self->directory;
}
