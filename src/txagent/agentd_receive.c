/* SPDX-License-Identifier: Apache-2.0 */
/* agentd_receive.c - checks where each message has come from, and passes it to the core or to the
 * commands. */
#include "config.h"

#include "txagent/agentd.h"

#include "base/check.h"
#include "daemon/report.h"

/* True for the messages that only a coordinator may send, on a connection that this agent has made. */
static bool s_is_of_coordinator (msg_type_t type)
{
    return (msg_receivers (type) & PROCESS_AGENT) && msg_senders (type) == PROCESS_REPLICA;
}

/* True for the messages between the participants of a three-phase commit: the leader and the agents. */
static bool s_is_of_participant (msg_type_t type)
{
    return (msg_receivers (type) & PROCESS_AGENT) && (msg_senders (type) & PROCESS_AGENT);
}

/* True if this connection may bring this message.  The leader and other agents send the same messages of
 * three-phase commit, and only the leader's have an epoch.  So a message with an epoch must come from a
 * coordinator, and one without must not. */
static bool s_is_allowed (const agentd_t *self, const msg_t *message, bool is_from_coordinator)
{
    msg_type_t type = (msg_type_t) message->type;
    if (s_is_of_participant (type))
        return is_from_coordinator == (message->epoch.round != 0);

    /* Another agent may send nothing else.  Each other message belongs either to coordinators or to clients.
     */
    if (agentd_is_peer (self, message->route))
        return false;
    return is_from_coordinator == s_is_of_coordinator (type);
}

static void s_refuse (agentd_t *self, const msg_t *message)
{
    static report_limit_t limit;
    self->n_forbidden++;
    report_limited (&limit, REPORT_WARNING, &message->gtrid,
                    "refused %s: its sender may not send this message",
                    msg_name ((msg_type_t) message->type));
}

void agentd_received (void *arg, const msg_t *message)
{
    static report_limit_t limit;
    agentd_t *self = arg;
    const char *coordinator = replica_links_endpoint (&self->coordinators, message->route);
    if (!s_is_allowed (self, message, coordinator != NULL)) {
        s_refuse (self, message);
        return;
    }

    if (message->type == MSG_ADMIN) {
        agentd_admin (self, message);
        return;
    }

    if (message->type == MSG_AGENT_WELCOME && message->agent_welcome.code != TXC_OK)
        report_limited (&limit, REPORT_ERROR, NULL, "the coordinator refuses this agent: %s",
                        message->error ? message->error->text : txc_strerror (message->agent_welcome.code));

    /* Each Exec says whether its client wants large results held back for now, or sent again. */
    if (message->type == MSG_EXEC)
        budget_hold_back (self->budget, message->route, message->exec.pauses_results);
    if (message->type == MSG_EXEC && self->clients_ms == 0)
        self->clients_ms = self->now_ms + CLIENTS_MS;

    msg_t copy;
    if (coordinator) { /* any replica: the core recognises the leader by its epoch */
        copy = *message;
        copy.route = ROUTE_LEADER;
        message = &copy;
    }

    agent_event_t event = {.type = AGENT_MESSAGE, .message = message, .from = coordinator};
    if (agentd_step (self, &event) != TXC_OK)
        s_refuse (self, message);
}
