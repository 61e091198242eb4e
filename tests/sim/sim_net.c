/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_net.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim_agent.h"
#include "sim_client.h"
#include "sim_coordinator.h"
#include "sim_forger.h"
#include "sim_kv.h"
#include "sim_plots.h"
#include "sim_trace.h"
#include "wire/frame.h"

static void s_free_message (sim_event_t *event)
{
    msg_t *message = event->data;
    msg_destroy (&message);
}

/* --- routes -------------------------------------------------------------------- */

enum { ROUTE_SHIFT = 8 };

uint64_t sim_net_route (const sim_t *sim, const sim_proc_t *proc)
{
    uint64_t life = sim->stable_routes && proc->kind == SIM_AGENT ? 0 : proc->life;
    return life << ROUTE_SHIFT | (uint64_t) (proc->number + 1);
}

static sim_proc_t *s_at_route (const sim_t *sim, uint64_t route)
{
    uint64_t number = route & ((1u << ROUTE_SHIFT) - 1);
    return number >= 1 && number <= sim->n_procs ? sim->procs[number - 1] : NULL;
}

/* --- the links of clients ----------------------------------------------------------- */

static const sim_proc_t *s_agent_at (const sim_t *sim, const char *endpoint)
{
    unsigned agent;
    bool is_known = sscanf (endpoint, "sim://%u", &agent) == 1 && agent < sim->n_agents;
    return is_known ? &sim->agents[agent]->proc : NULL;
}

/* Returns the number of the connection between a client and an agent, or 0 if they have none. */
static uint64_t s_connection (const sim_t *sim, const sim_proc_t *client, const sim_proc_t *agent)
{
    if (!agent || !agent->up || sim->cut[client->number][agent->number] ||
        sim->cut[agent->number][client->number])
        return 0;
    return (agent->life + 1) << 32 | sim->breaks[client->number][agent->number].count;
}

/* Replaces the connection of two processes.  A socket waits for RECONNECT_MS before it connects again
 * (src/net/socket.c), so there is no further connection that could break in this time. */
static void s_break (sim_t *sim, const sim_proc_t *one, const sim_proc_t *other)
{
    enum { RECONNECT_MS = 20 };
    sim_breaks_t *breaks = &sim->breaks[one->number][other->number];
    if (sim->now < breaks->next_at)
        return;

    breaks->count++;
    breaks->next_at = sim->now + RECONNECT_MS * SIM_MS;
    sim->breaks[other->number][one->number] = *breaks;
}

bool sim_net_link_news (sim_t *sim, const sim_client_t *client, client_event_t *news)
{
    for (uint64_t route = ROUTE_LEADER; client->config.link_window > 0; route++) {
        const char *endpoint = client_endpoint (client->core, route);
        if (route != ROUTE_LEADER && !endpoint)
            break;

        client_link_t known = client_link (client->core, route);
        uint64_t connection = endpoint ? s_connection (sim, &client->proc, s_agent_at (sim, endpoint)) : 0;
        *news = (client_event_t){
            .op = OP_LINK, .route = route, .connection = connection, .is_drained = known.is_full};
        if (known.is_full || connection != known.connection)
            return true;
    }
    return false;
}

/* --- delivery --------------------------------------------------------------------- */

static void s_receive (sim_t *sim, sim_proc_t *to, const msg_t *message)
{
    if (sim->trace) {
        char text[SIM_TEXT_MAX];
        sim_trace (sim, to->name, "<- %s", sim_show_message (message, text));
    }
    sim->stats->messages++;
    switch (to->kind) {
    case SIM_COORDINATOR:
        sim_coordinator_receive (sim, sim->coordinators[to->index], message);
        break;
    case SIM_AGENT:
        sim_agent_receive (sim, sim->agents[to->index], message);
        break;
    case SIM_CLIENT:
        sim_client_receive (sim, sim->clients[to->index], message);
        break;
    case SIM_RM:
        break;
    }
}

/* --- hostile peers ------------------------------------------------------------------ */

enum { LIES = 5 /* percent */, SPOILT_MAX = 6 };

typedef struct s_delivery {
    sim_t *sim;
    sim_proc_t *to;
    const msg_t *original;
} s_delivery_t;

static void s_tell (void *arg, const msg_t *message)
{
    const s_delivery_t *delivery = arg;
    msg_t copy = *message;
    copy.route = delivery->original->route;
    copy.sender = delivery->original->sender;
    if (copy.type == MSG_EXEC) /* A changed statement would be one that nobody has issued. */
        copy.body = delivery->original->body;
    s_receive (delivery->sim, delivery->to, &copy);
}

/* With --hostile, sometimes delivers an extra copy of a message from an application or an agent, with some
 * bits flipped. */
static void s_lie (sim_t *sim, sim_proc_t *to, const msg_t *message)
{
    const sim_proc_t *from = s_at_route (sim, message->route);
    if (!from || (from->kind != SIM_CLIENT && from->kind != SIM_AGENT) || !sim_percent (sim, LIES))
        return;
    frame_t *frame = frame_new();
    size_t size;
    if (frame_add (frame, message) == TXC_OK) {
        uint8_t *bytes = (uint8_t *) (uintptr_t) frame_data (frame, &size);
        s_delivery_t lie = {sim, to, message};
        for (uint32_t n = sim_below (sim, SPOILT_MAX) + 1; n > 0; n--)
            bytes[sim_below (sim, (uint32_t) size)] ^= (uint8_t) (1u << sim_below (sim, 8));
        frame_read (bytes, size, s_tell, &lie);
    }
    frame_destroy (&frame);
}

/* Messages travel as structures here, which is faster.  In some seeds the receiver gets what the codec makes
 * of them, so that a field which the codec drops is noticed. */
static void s_receive_decoded (sim_t *sim, sim_proc_t *to, const msg_t *message)
{
    frame_t *frame = frame_new();
    size_t size;
    int rc = frame_add (frame, message);
    if (rc == TXC_OK) {
        const void *bytes = frame_data (frame, &size);
        rc = frame_read (bytes, size, s_tell, &(s_delivery_t){sim, to, message});
    }
    if (rc)
        sim_violation (sim, "malformed", "%s: %s", msg_name ((msg_type_t) message->type), txc_strerror (rc));
    frame_destroy (&frame);
}

/* Connections between replicas do not survive a restore of the group. */
static bool s_is_from_lost_replica (const sim_t *sim, const sim_proc_t *to, const msg_t *message)
{
    const sim_proc_t *from = s_at_route (sim, message->route);
    if (to->kind != SIM_COORDINATOR || !from || from->kind != SIM_COORDINATOR)
        return false;
    return message->route >> ROUTE_SHIFT <= sim->coordinators[from->index]->restored_life;
}

static void s_deliver (sim_t *sim, sim_event_t *event)
{
    const msg_t *message = event->data;
    sim_proc_t *to = sim->procs[event->a];
    if (!to->up || (event->b && event->b != sim_net_route (sim, to)))
        return; /* The receiver is down, or the route belongs to one of its earlier lives. */
    if (s_is_from_lost_replica (sim, to, message))
        return;
    if (sim_hostile)
        s_lie (sim, to, message);
    /* Simulated statements and results are not in the wire format, so these messages skip the codec. */
    bool has_sql = message->type == MSG_EXEC || message->type == MSG_EXEC_REPLY;
    if (!sim_hostile && sim->seed % 8 == 0 && !has_sql)
        s_receive_decoded (sim, to, message);
    else if (to->up)
        s_receive (sim, to, message);
}

/* Delivers a message. If the receiver is paused, the delivery is put off until the receiver resumes. */
static void s_arrive (sim_t *sim, sim_event_t *event)
{
    sim_proc_t *to = sim->procs[event->a];
    if (sim_proc_stopped (sim, to)) {
        uint64_t delay = sim_proc_stopped (sim, to) + sim_below (sim, 100); /* in any order */
        sim_event_t *again = sim_after (sim, delay, NULL, 0, s_arrive);
        again->data = event->data;
        again->drop = s_free_message;
        again->a = event->a;
        again->b = event->b;
        event->drop = NULL;
        return;
    }
    s_deliver (sim, event);
}

static void s_launch (sim_t *sim, sim_proc_t *from, sim_proc_t *to, uint64_t route, const msg_t *message,
                      bool again)
{
    uint64_t delay = sim->latency_us + sim_between (sim, sim->delay_us / 4 + 1, sim->delay_us);
    bool late = sim_strikes (sim, SIM_FAULT_MESSAGE_DELAYED);
    if (late)
        delay += sim_percent (sim, 80) ? sim_between (sim, SIM_MS, 200 * SIM_MS)
                                       : sim_between (sim, SIM_S, 20 * SIM_S);
    if (sim->names)
        delay += sim_kv_mishap (sim, from, to, message);
    uint64_t clogged = sim->clogged[from->number][to->number];
    /* Messages that a clogged link has held back arrive together, in order. */
    if (clogged > sim->now + delay)
        delay = clogged - sim->now;
    if (sim->calm) /* ZeroMQ keeps the order, except where a connection breaks */
        sim->clogged[from->number][to->number] = sim->now + delay;
    sim_event_t *event = sim_after (sim, delay, NULL, 0, s_arrive);
    event->data = msg_copy (message);
    event->drop = s_free_message;
    event->a = to->number;
    event->b = route;
    msg_t *copy = event->data;
    copy->route = sim_net_route (sim, from);
    if (copy->relay.step != RELAY_FORWARDED) /* As in the daemon, a relayed request keeps its first sender. */
        copy->sender = sim_forger && from->kind == SIM_CLIENT ? SIM_APPLICATIONS_KEY : 0;
    /* On the way from an application to an agent, one socket, ZeroMQ itself neither repeats nor reorders. */
    if (copy->type == MSG_BRANCH_COMMIT && (again || late) && !MUTANT (ALWAYS_FIRST))
        copy->branch_commit.first = false;
}

static void s_send (sim_t *sim, sim_proc_t *from, sim_proc_t *to, uint64_t route, const msg_t *message)
{
    if (sim->trace) {
        char text[SIM_TEXT_MAX];
        sim_trace (sim, from->name, "-> %s: %s", to->name, sim_show_message (message, text));
    }
    if (sim_forger && from->kind == SIM_CLIENT)
        sim_forger_read (sim, to, message);
    if (sim_readers && sim_plots_intercept (sim, from, to, message))
        return;
    if (sim->cut[from->number][to->number] || sim_strikes (sim, SIM_FAULT_MESSAGE_LOST)) {
        sim_trace (sim, "network", "loses it");

        /* A message is lost with its connection, or else by a process that lacks memory. */
        if (sim_percent (sim, 70))
            s_break (sim, from, to);
        return;
    }
    s_launch (sim, from, to, route, message, false);
    if (sim_strikes (sim, SIM_FAULT_MESSAGE_DUPLICATED))
        s_launch (sim, from, to, route, message, true);
}

void sim_net_send (sim_t *sim, sim_proc_t *from, sim_proc_t *to, const msg_t *message)
{
    s_send (sim, from, to, 0, message);
}

void sim_net_answer (sim_t *sim, sim_proc_t *from, uint64_t to_route, const msg_t *message)
{
    sim_proc_t *to = s_at_route (sim, to_route);
    if (to)
        s_send (sim, from, to, to_route, message);
    else if (to_route == SIM_FORGERS_ROUTE)
        sim_forger_receive (sim, message);
}

void sim_net_inject (sim_t *sim, sim_proc_t *to, const msg_t *message)
{
    sim_event_t *event = sim_after (sim, sim_between (sim, 1, 2 * sim->delay_us), NULL, 0, s_arrive);
    event->data = msg_copy (message);
    event->drop = s_free_message;
    event->a = to->number;
}
