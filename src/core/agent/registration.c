/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/registration.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "base/version.h"
#include "core/protocol/leader.h"
#include "core/protocol/numbers.h"

enum { SILENT_HELLOS = 5 }; /* a leader that answers none of so many heartbeats is considered gone */

struct registration {
    context_t *context;
    leader_t leader;
    uint64_t hello_due_ms;
    uint64_t answered_ms; /* when a leader has last welcomed or refused the agent */
    uint64_t
        trusted_ms; /* until then, the members that a follower has named outrank those of other replicas */
    uint64_t last_named; /* the highest session of the last heartbeat, if that had no room for all */
    errinfo_t refusal;   /* why the agent refuses the leader that answers; TXC_OK: it does not */
    uint64_t relay_ms;   /* when a follower was last chosen as the relay */
};

static void s_learn_replicas (registration_t *self, const member_t *members, uint32_t n)
{
    leader_learn (&self->leader, members, n);
}

registration_t *registration_new (context_t *context)
{
    registration_t *self = mem_calloc (1, sizeof *self);
    const agent_config_t *config = &context->config;
    self->context = context;
    leader_init (&self->leader, config->coordinators, config->n_coordinators);
    return self;
}

void registration_destroy (registration_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

static bool s_leader_is_silent (const registration_t *self)
{
    const context_t *context = self->context;
    return context->now_ms >= context->welcomed_ms + (uint64_t) SILENT_HELLOS * context->config.hello_ms;
}

/* --- heartbeats ---------------------------------------------------------------------------------- */

uint64_t registration_next_ms (const registration_t *self)
{
    return self->hello_due_ms;
}

void registration_hurry (registration_t *self)
{
    self->hello_due_ms = self->context->now_ms;
}

bool registration_has_leader (const registration_t *self)
{
    return self->context->registered && !s_leader_is_silent (self);
}

/* If the sessions do not fit into one heartbeat, each heartbeat continues where the last one has stopped. */
static blob_t *s_pack_sessions (registration_t *self, buffer_t *sessions)
{
    uint64_t *numbers = (uint64_t *) (void *) sessions->bytes;
    size_t count = session_numbers_sort (numbers, sessions->size / sizeof *numbers);
    if (count <= SESSIONS_NAMED)
        return numbers_pack (numbers, count);

    if (self->last_named >= numbers[count - 1])
        self->last_named = 0;
    size_t first = 0;
    while (first < count - SESSIONS_NAMED && numbers[first] <= self->last_named)
        first++;
    self->last_named = numbers[first + SESSIONS_NAMED - 1];
    return numbers_pack (numbers + first, SESSIONS_NAMED);
}

void registration_hello (registration_t *self, rm_entry_t *entries, buffer_t *sessions)
{
    context_t *context = self->context;
    const agent_config_t *config = &context->config;
    self->hello_due_ms = context->now_ms + config->hello_ms;
    for (uint32_t i = 0; i < config->n_rms; i++) {
        memcpy (entries[i].agent, config->name, sizeof entries[i].agent);
        memcpy (entries[i].endpoint, config->endpoint, sizeof entries[i].endpoint);
        entries[i].incarnation = config->incarnation;
        if (self->refusal.code != TXC_OK) {
            entries[i].up = false;
            entries[i].code = self->refusal.code;
            copy_text (entries[i].last_error, sizeof entries[i].last_error, self->refusal.text);
        }
    }

    /* Every replica gets the heartbeat, so that a new leader knows its agents at once. */
    msg_t *hello =
        update_message (context->update, MSG_AGENT_HELLO, self->leader.n > 1 ? ROUTE_ALL : ROUTE_LEADER);
    hello->epoch = context->epoch;
    memcpy (hello->agent_hello.agent, config->name, sizeof hello->agent_hello.agent);
    hello->agent_hello.incarnation = config->incarnation;
    hello->agent_hello.cluster = context->cluster;
    hello->agent_hello.version = CLUSTER_VERSION;

    hello->agent_hello.entries = entries;
    hello->agent_hello.n_entries = config->n_rms;
    hello->body = s_pack_sessions (self, sessions);

    /* The leader answers on the way by which it has last heard the agent.  So only the relayed copy may
     * count. */
    if (self->leader.asks_for_relay) {
        hello->relay.step = RELAY_PROBE;
        msg_t probe = *hello;
        update_pass_on (context->update, &probe, ROUTE_LEADER);
    }
}

/* --- answers ------------------------------------------------------------------------------------- */

/* Returns why the agent does not follow the sender of this welcome, or NULL if it does. */
static const char *s_objection (const registration_t *self, const msg_t *message)
{
    const context_t *context = self->context;
    uint64_t cluster = message->agent_welcome.cluster;
    if (message->agent_welcome.code != TXC_OK || cluster == 0)
        return "the leader refuses this agent";
    if (context->cluster == 0)
        return NULL;
    if (cluster == context->cluster)
        return epoch_compare (message->epoch, context->epoch) < 0 ? "the leader's epoch is stale" : NULL;

    /* A configuration that names the replicas of two clusters must not make the agent change between them. */
    return s_leader_is_silent (self) ? NULL : "the agent's own cluster still has a leader";
}

static welcome_t s_classify (const registration_t *self, const msg_t *message)
{
    const context_t *context = self->context;
    if (message->agent_welcome.cluster != context->cluster)
        return WELCOME_NEW_CLUSTER;
    if (!context->registered || epoch_compare (message->epoch, context->epoch) != 0)
        return WELCOME_NEW_LEADER;
    return s_leader_is_silent (self) ? WELCOME_NEW_LEADER : WELCOME_AGAIN;
}

welcome_t registration_welcome (registration_t *self, const msg_t *message, const char *from)
{
    ASSERT (message->type == MSG_AGENT_WELCOME);
    context_t *context = self->context;
    self->answered_ms = context->now_ms;

    const char *objection = s_objection (self, message);
    if (objection) {
        context_drop (context, message, objection);
        return WELCOME_IGNORED;
    }

    uint64_t configured = context->config.cluster;
    if (configured && message->agent_welcome.cluster != configured) {
        error_set (&self->refusal, TXC_ECONFIG,
                   "the coordinator is cluster %016" PRIx64 ", but agent/cluster is %016" PRIx64
                   ": bring the old logs back, or change this key",
                   message->agent_welcome.cluster, configured);
        context->registered = false;
        context_drop (context, message, "the leader is not of the configured cluster");
        return WELCOME_IGNORED;
    }

    welcome_t welcome = s_classify (self, message);
    self->refusal = (errinfo_t){.code = TXC_OK};
    context->cluster = message->agent_welcome.cluster;
    context->epoch = message->epoch;
    context->registered = true;
    context->welcomed_ms = context->now_ms;

    s_learn_replicas (self, message->agent_welcome.members, message->agent_welcome.n_members);
    if (self->leader.n_members > 0 && !self->leader.asks_for_relay)
        leader_switch_to (&self->leader, message->epoch.replica);
    else if (self->leader.n_members == 0 && from)
        leader_is_at (&self->leader, from);
    if (welcome != WELCOME_AGAIN)
        registration_hurry (self);
    return welcome;
}

/* Begins or ends the use of a relay.  Returns true if this message has done so, or if the relay stays. */
static bool s_review_relay (registration_t *self, const msg_t *message)
{
    const context_t *context = self->context;
    const msg_not_leader_t *answer = &message->not_leader;
    if (message->relay.step == RELAY_PROBE) {
        if (self->leader.asks_for_relay && leader_switch_to (&self->leader, answer->replica))
            registration_hurry (self);
        return true;
    }

    /* The leader has not answered the heartbeat before this one, although a follower hears that leader. */
    uint64_t since_ms = later_ms (later_ms (self->answered_ms, context->started_ms), self->relay_ms);
    bool is_cut_off = context->now_ms >= since_ms + context->config.hello_ms * 3 / 2;
    if (is_cut_off && answer->relays) {
        self->relay_ms = context->now_ms;
        leader_relay_through (&self->leader, answer->answerer);
        registration_hurry (self);
        return true;
    }

    if (!self->leader.asks_for_relay)
        return false;
    bool is_from_relay =
        leader_endpoint_of (&self->leader, answer->answerer) == leader_endpoint (&self->leader);
    if (is_from_relay && !answer->relays)
        self->leader.asks_for_relay = false;
    return self->leader.asks_for_relay;
}

void registration_not_leader (registration_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_NOT_LEADER);
    const context_t *context = self->context;

    /* A replica that names a leader is a member, so its list of members is believed.  One that knows no
     * leader may have been removed, and then names former members.  Its list is taken only if no follower has
     * answered lately, and if the agent knows no newer member. */
    bool is_follower = message->not_leader.replica != 0;
    if (is_follower)
        self->trusted_ms = context->now_ms + 2 * (uint64_t) context->config.hello_ms;
    bool is_old =
        leader_knows_newer (&self->leader, message->not_leader.members, message->not_leader.n_members);
    if (is_follower || (context->now_ms >= self->trusted_ms && !is_old))
        s_learn_replicas (self, message->not_leader.members, message->not_leader.n_members);

    if (s_review_relay (self, message))
        return;

    if (context->registered) { /* A registered agent already knows the leader, and ignores this hint. */
        leader_switch_to (&self->leader, context->epoch.replica);
        return;
    }
    leader_switch_to (&self->leader, message->not_leader.replica);

    /* Each follower answers each heartbeat in this way, so an immediate heartbeat would start a storm. */
    self->hello_due_ms = earlier_ms (self->hello_due_ms, context->now_ms + context->config.hello_ms / 4 + 1);
}

bool registration_obeys (registration_t *self, const msg_t *message)
{
    context_t *context = self->context;
    int order = epoch_compare (message->epoch, context->epoch);
    if (order > 0 && context->registered) {
        context->registered = false;
        registration_hurry (self);
    }

    if (order == 0 && context->registered)
        return true;
    context_drop (context, message, "the agent is not registered with the leader of this epoch");
    return false;
}

/* --- views --------------------------------------------------------------------------------------- */

void registration_mark_messages (const registration_t *self)
{
    leader_mark_messages (&self->leader, self->context->update);
}

const char *registration_leader (const registration_t *self)
{
    return leader_endpoint (&self->leader);
}

/* While a leader answers, the agent calls only the members of the group.  The other configured endpoints may
 * be further names of the same replicas, and a leader repeats all its orders whenever it hears an agent on
 * another route. */
const char *registration_coordinator_nth (const registration_t *self, uint32_t i)
{
    bool is_member = self->leader.n_members == 0 || i < self->leader.n_members;
    if (registration_has_leader (self) && !is_member)
        return NULL;
    return leader_nth (&self->leader, i);
}

uint64_t registration_silent_ms (const registration_t *self)
{
    return self->context->now_ms - later_ms (self->answered_ms, self->context->started_ms);
}

const char *registration_refusal (const registration_t *self)
{
    return self->refusal.text;
}
