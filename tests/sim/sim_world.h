/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_world.h - the event loop, for the runner only.
 */
#ifndef SIM_SIM_WORLD_H
#define SIM_SIM_WORLD_H

#include "sim.h"

/* Runs the next event.  False: there is none. */
bool sim_world_step (sim_t *sim);

/* Runs the events of this time, or until a violation. */
void sim_world_run_for (sim_t *sim, uint64_t us);

/* Drops every event that is left. */
void sim_world_fini (sim_t *sim);

#endif
