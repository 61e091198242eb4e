/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_members.h - the operator who changes the members of the group.
 */
#ifndef SIM_SIM_MEMBERS_H
#define SIM_SIM_MEMBERS_H

#include "sim.h"

typedef enum sim_change { SIM_CHANGE_NONE, SIM_CHANGE_ADD, SIM_CHANGE_REMOVE } sim_change_t;

/* Begins a change, unless one is under way: a member without its disk goes first, then others come and go.
 * The operator insists until it is done. */
void sim_members_change (sim_t *sim);

/* Sends the operator's pending change to this replica at once, even if the replica no longer leads. */
void sim_members_press (sim_t *sim, sim_coordinator_t *leader);

/* Names a replica that does not exist. */
void sim_members_mistype (sim_t *sim);

/* True if no change of the members is pending. */
bool sim_members_is_over (const sim_t *sim);

/* True if this replica may lose its disk: a majority of the members remains, and knows the membership. */
bool sim_members_can_spare (const sim_t *sim, uint32_t index);

#endif
