/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_net.h - the network: loses, repeats, delays, cuts off.
 */
#ifndef SIM_SIM_NET_H
#define SIM_SIM_NET_H

#include "core/client/client.h"
#include "sim.h"

/* Sends a copy of message.  to_route: only to the life that this route names; otherwise to whoever holds the
 * endpoint when it arrives. */
void sim_net_send (sim_t *sim, sim_proc_t *from, sim_proc_t *to, const msg_t *message);
void sim_net_answer (sim_t *sim, sim_proc_t *from, uint64_t to_route, const msg_t *message);

/* Delivers a copy of a message that no simulated process has sent.  It keeps its route and its sender. */
void sim_net_inject (sim_t *sim, sim_proc_t *to, const msg_t *message);

/* The route under which a process in its present life is answered. */
uint64_t sim_net_route (const sim_t *sim, const sim_proc_t *proc);

/* Stands for link_visit_changes.  True if the client has a link whose state it does not know: news then tells
 * it. */
bool sim_net_link_news (sim_t *sim, const sim_client_t *client, client_event_t *news);

#endif
