/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agentd_update.c - runs one step of the agent's core, and carries out its update.
 *
 * An update has messages to send, and work for the databases.
 */
#include "config.h"

#include "txagent/agentd.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"

/* A connection to another agent, for three-phase commit.  It is made for the first message to its endpoint,
 * and closed when the core has forgotten this endpoint. */
typedef struct peer {
    uint64_t route;
    char endpoint[ENDPOINT_MAX + 1];
} peer_t;

/* --- crash points ------------------------------------------------------------------ */

static const char *const s_work[] = {
    "EXEC",    "PREPARE", "COMMIT", "COMMIT_ONE_PHASE", "ROLLBACK",  "END",        "SETTLE",
    "RECOVER", "SCAN",    "SWEEP",  "END_SESSION",      "READ_ROWS", "WRITE_ROWS", NULL};
static const char *const s_sent[] = {MESSAGES_OF_AGENT, NULL};

const crash_set_t agent_crash_points[] = {{"work.before", s_work},
                                          {"work.after", s_work},
                                          {"send.before", s_sent},
                                          {"send.after", s_sent},
                                          {NULL, NULL}};

/* --- activity ------------------------------------------------------------------------ */

/* After these refusals, the library can send the statement again, to this agent or to another one. */
static bool s_may_be_repeated (int code)
{
    return code == TXC_ENOTREADY || code == TXC_ENOTA || code == TXC_ENORM || code == TXC_EFOREIGN;
}

/* True if the message tells its receiver that the branch is rolled back. */
static bool s_reports_rollback (const msg_t *message)
{
    switch (message->type) {
    case MSG_EXEC_REPLY: /* TXC_PENDING tells a client that its statement is still running. */
        return message->exec_reply.code != TXC_OK && message->exec_reply.code != TXC_PENDING &&
               !s_may_be_repeated (message->exec_reply.code);
    case MSG_BRANCH_ENDED:
        return message->branch_ended.code == TXC_ROLLED_BACK;
    case MSG_VOTE:
        return message->vote.vote == VOTE_NO;
    default:
        return false;
    }
}

/* Notes what the coordinator may never hear of: commits in one phase, and rollbacks with their reasons. */
static void s_note_activity (agentd_t *self, const agent_event_t *event)
{
    if (event->type == AGENT_WORK_DONE && event->done->op == WORK_COMMIT_ONE_PHASE &&
        event->done->status == WORK_OK)
        activity_commit (self->activity, clock_wall_ms(), false);

    for (uint32_t i = 0; i < self->update.n_messages; i++) {
        const msg_t *message = &self->update.messages[i];
        if (s_reports_rollback (message) && !agent_is_uncounted (self->agent, &message->gtrid))
            activity_rollback (self->activity, clock_wall_ms(), &message->gtrid,
                               agent_label (self->agent, &message->gtrid), message->error);
    }
}

/* --- updates ------------------------------------------------------------------------- */

static void s_send_to (agentd_t *self, uint64_t route, const msg_t *message)
{
    crash_send (msg_name ((msg_type_t) message->type));
    int rc = net_send (self->net, route, message);
    static report_limit_t limit;
    if (rc != TXC_OK && rc != TXC_ECONN) /* a peer that went away asks again when it is back */
        report_limited (&limit, REPORT_WARNING, &message->gtrid, "cannot send %s: %s",
                        msg_name ((msg_type_t) message->type), txc_strerror (rc));
}

/* Returns 0 if no connection can be made.  Then the message is lost, and the core repeats it. */
static uint64_t s_peer_route (agentd_t *self, const char *endpoint)
{
    const peer_t *peers = ARRAY_OF (peer_t, self->peers);
    for (uint32_t i = 0; i < ARRAY_COUNT (peer_t, self->peers); i++)
        if (strcmp (peers[i].endpoint, endpoint) == 0)
            return peers[i].route;

    peer_t peer = {.route = net_connect_fresh (self->net, endpoint, NULL)};
    copy_text (peer.endpoint, sizeof peer.endpoint, endpoint);
    if (peer.route)
        buffer_add (&self->peers, &peer, sizeof peer);
    return peer.route;
}

bool agentd_is_peer (const agentd_t *self, uint64_t route)
{
    for (uint32_t i = 0; i < ARRAY_COUNT (peer_t, self->peers); i++)
        if (ARRAY_OF (peer_t, self->peers)[i].route == route)
            return true;
    return false;
}

static void s_send_to_agent (agentd_t *self, const char *endpoint, const msg_t *message)
{
    static report_limit_t limit;
    uint64_t route = s_peer_route (self, endpoint);

    /* Agents turn to each other only if nobody leads, which an operator should know. */
    if (message->type == MSG_TERMINATE)
        report_limited (&limit, REPORT_WARNING, &message->gtrid,
                        "the coordinator is silent: ending the transaction together with the agents of its "
                        "other branches");
    else if (message->type == MSG_DECIDED)
        report_line (REPORT_WARNING, &message->gtrid,
                     "the agents of the branches decided without the coordinator: %s",
                     message->participant.vote == VOTE_YES ? "COMMIT" : "ABORT");

    if (route)
        s_send_to (self, route, message);
}

static void s_send_to_replica (agentd_t *self, const char *endpoint, const msg_t *message)
{
    s_send_to (self, replica_links_route (&self->coordinators, self->net, endpoint), message);
}

static void s_send (agentd_t *self, const msg_t *message)
{
    const char *endpoint = agent_peer (self->agent, message->route);
    if (endpoint)
        s_send_to_agent (self, endpoint, message);
    else if (message->route == ROUTE_LEADER)
        s_send_to_replica (self, agent_leader (self->agent), message);
    else if (message->route == ROUTE_ALL)
        for (uint32_t i = 0; (endpoint = agent_coordinator_nth (self->agent, i)) != NULL; i++)
            s_send_to_replica (self, endpoint, message);
    else
        s_send_to (self, message->route, message);
}

static void s_carry_out (agentd_t *self)
{
    update_t *update = &self->update;
    for (uint32_t i = 0; i < update->n_work; i++)
        pool_submit (self->served.items[update->work[i].id.rm].pool, &update->work[i]);
    for (uint32_t i = 0; i < update->n_messages; i++)
        s_send (self, &update->messages[i]);
    ASSERT (update->n_entries == 0 && update->n_completions == 0);
    update_clear (update);
}

int agentd_step (agentd_t *self, agent_event_t *event)
{
    event->now_ms = self->now_ms;
    int rc = agent_step (self->agent, event, &self->update);
    s_note_activity (self, event);
    s_carry_out (self);
    return rc;
}

/* --- connections ------------------------------------------------------------------------- */

static const char *s_nth (const void *agent, uint32_t i)
{
    return agent_coordinator_nth (agent, i);
}

static bool s_core_knows_peer (const agentd_t *self, const char *endpoint)
{
    const char *peer;
    for (uint32_t i = 0; (peer = agent_peer (self->agent, ROUTE_PEER (i))) != NULL; i++)
        if (strcmp (peer, endpoint) == 0)
            return true;
    return false;
}

void agentd_close_forgotten (agentd_t *self)
{
    peer_t *peers = ARRAY_OF (peer_t, self->peers);
    replica_links_close_others (&self->coordinators, self->net, s_nth, self->agent);
    for (uint32_t i = ARRAY_COUNT (peer_t, self->peers); i-- > 0;) {
        if (s_core_knows_peer (self, peers[i].endpoint))
            continue;
        net_disconnect (self->net, peers[i].route);
        self->peers.size -= sizeof *peers;
        peers[i] = peers[ARRAY_COUNT (peer_t, self->peers)];
    }
}
