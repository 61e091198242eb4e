/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_lists.h - how a slot runs statements through agents: alone, in lists, and with its commit.
 *
 * Between two statements of its plan, a slot can play a script with a savepoint, a query in pieces, or a
 * COPY.  Some scripts have a program's mistake, after which the transaction must not commit.
 */
#ifndef SIM_SIM_LISTS_H
#define SIM_SIM_LISTS_H

#include "sim_client.h"

/* Runs the next statement of the plan, which belongs to an agent, and perhaps some that follow it.  Or begins
 * a script. */
void sim_lists_exec (sim_t *sim, sim_client_t *client, uint32_t slot);

/* Makes the next move of the slot's script.  False: it has none. */
bool sim_lists_play (sim_t *sim, sim_client_t *client, uint32_t slot);

/* Checks the answer to an EXEC. */
void sim_lists_completed (sim_t *sim, sim_client_t *client, const sim_pending_t *pending,
                          const completion_t *completion);

#endif
