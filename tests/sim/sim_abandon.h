/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_abandon.h - leaders notice closed connections, and other processes give transactions up.
 */
#ifndef SIM_SIM_ABANDON_H
#define SIM_SIM_ABANDON_H

#include "sim_client.h"

/* The replicas soon find the application's connections closed, whether it lives or not. */
void sim_abandon_disconnect (sim_t *sim, const sim_client_t *client);

/* Sometimes another process soon gives the slot's transaction up, as a second txgate does.  Its owner goes
 * on. */
void sim_abandon_give_up (sim_t *sim, sim_client_t *client, uint32_t slot);

#endif
