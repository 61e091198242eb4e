/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/hello.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/protocol/numbers.h"
#include "core/coordinator/context.h"
#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/cluster_version.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/sessions.h"

/* Answers a hello.  error is the reason why the agent is refused, or NULL. */
static void s_welcome (leadership_t *self, const char *name, uint64_t route, const errinfo_t *error)
{
    msg_t *reply = update_message (self->context->update, MSG_AGENT_WELCOME, route);
    reply->epoch = self->context->epoch;
    reply->agent_welcome.cluster = self->state->cluster;

    if (error) {
        errinfo_t *copy = update_alloc (self->context->update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
        reply->agent_welcome.code = error->code;
    }

    copy_text (reply->agent_welcome.agent, sizeof reply->agent_welcome.agent, name);
    const known_agent_t *agent = agents_find (self->agents, name);
    reply->agent_welcome.incarnation = agent ? agent->incarnation : 0;
    reply->agent_welcome.n_members = context_members (self->context, &reply->agent_welcome.members);
}

/* Adds to the answer which of these sessions are closed, or will be closed as soon as a last resource has
 * answered. A session of an earlier leadership that the log does not know was lost with a restored log, so it
 * counts as closed.  So does a disconnected one, because the agent then ends only branches that have not
 * voted. */
static void s_tell_closed (leadership_t *self, const blob_t *sessions)
{
    size_t count = numbers_count (sessions), n = 0;
    uint64_t *closed = update_alloc (self->context->update, count * sizeof *closed);
    for (size_t i = 0; i < count; i++) {
        uint64_t number = numbers_at (sessions, i);
        const state_session_t *session = state_session (self->state, number);
        session_state_t state = state_of_session (self->state, number);
        bool is_lost = state == SESSION_NEVER && number < state_first_session_of_leadership (self->state);
        bool is_closing = session && sessions_lease_state (self->sessions, session) == LEASE_AWAITS_LAST;
        if (state == SESSION_CLOSED || is_lost || is_closing ||
            abandoned_is_disconnected (self->abandoned, number))
            closed[n++] = number;
    }

    update_t *update = self->context->update;
    msg_t *welcome = &update->messages[update->n_messages - 1];
    ASSERT (welcome->type == MSG_AGENT_WELCOME);
    welcome->body = numbers_pack (closed, n);
}

/* Tells an agent which of the databases that it does not hold have no other agent either.  A standby of many
 * databases would need long to find that out by itself. */
static void s_tell_vacancies (leadership_t *self, const known_agent_t *agent)
{
    for (uint32_t i = 0; i < agent->n_rms; i++) {
        const rm_entry_t *offer = &agent->rms[i];
        bool has_tried = offer->code != TXC_OK || offer->last_error[0];
        if (offer->lock != 0 || !has_tried || !databases_is_vacant (self->databases, offer->rm))
            continue;

        msg_t *notice = update_message (self->context->update, MSG_SWEEP, agent->route);
        notice->epoch = self->context->epoch;
        memcpy (notice->rm, offer->rm, sizeof notice->rm);
        notice->sweep.is_vacant = true;

        /* With take_over, the standby also ends the session that holds the agent's lock, in the database that
         * has this identity. */
        if (databases_grant_takeover (self->databases, offer))
            notice->sweep.take_over = state_rm (self->state, offer->rm)->database;
    }
}

/* True if the agent has held a lock that its hello no longer names.  An agent keeps the order of its entries.
 */
static bool s_has_released (const known_agent_t *agent, const msg_agent_hello_t *hello)
{
    for (uint32_t i = 0; i < agent->n_rms && i < hello->n_entries; i++)
        if (agent->rms[i].lock != 0 && hello->entries[i].lock == 0)
            return true;
    return false;
}

void hello_welcome_all (leadership_t *self)
{
    AGENTS_EACH (self->agents, agent)
        s_welcome (self, agent->name, agent->route, NULL);
}

void hello_receive (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_AGENT_HELLO);
    const known_agent_t *agent = agents_find (self->agents, message->agent_hello.agent);
    bool has_room = agent || agents_count (self->agents) < AGENTS_MAX;
    if (!message->agent_hello.agent[0] || message->agent_hello.n_entries > RMS_MAX || !has_room) {
        context_reject (self->context, message, "no name, or too many agents");
        return;
    }

    errinfo_t error;
    if (!agents_admit (self->agents, message, &error)) {
        self->context->refused++;
        s_welcome (self, message->agent_hello.agent, message->route, &error);
        return;
    }

    if (epoch_compare (message->epoch, self->context->epoch) > 0) {
        context_campaign_above (self->context, message, message->epoch);
        return;
    }

    bool is_news = agents_is_news (self->agents, agent, message);
    bool has_moved = agent && agent->route != message->route;
    bool has_released = agent && s_has_released (agent, &message->agent_hello);
    agent = agents_register (self->agents, message);
    s_welcome (self, agent->name, agent->route, NULL);
    s_tell_closed (self, message->body);

    if (is_news)
        sessions_announce_directory (self->sessions);
    databases_consider (self->databases, agent);
    cluster_version_review (self->context, self->agents);
    AGENTS_EACH (self->agents, other)
        if (other == agent || (has_released && !agents_silent_ms (self->agents, other)))
            s_tell_vacancies (self, other);

    for (uint32_t i = 0; has_moved && i < agent->n_rms; i++)
        if (databases_server_of (self->databases, agent->rms[i].rm) == agent)
            votes_wake (self, agent->rms[i].rm);
}
