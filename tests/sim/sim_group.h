/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_group.h - what the disks of all replicas say together.
 *
 * The harness's own acceptors: fed with every entry at the moment when it is
 * durable on one replica's disk, it knows which value is chosen in which slot
 * without asking any replica, and compares whatever they say, apply and answer
 * with that.  Chosen values go on to the reader of the log (sim_reflog.h).
 */
#ifndef SIM_SIM_GROUP_H
#define SIM_SIM_GROUP_H

#include "sim_coordinator.h"

typedef struct sim_group sim_group_t;

sim_group_t *sim_group_new (uint32_t founders);
void sim_group_destroy (sim_group_t **self_p);

/* An entry is on this replica's disk (again, if it is replayed). */
void sim_group_durable (sim_t *sim, const sim_coordinator_t *replica, const entry_t *entry);

/* Checks that a replica which has just started has kept its promises and accepted values. Values that it has
 * restored from a snapshot count as durable from now on. */
void sim_group_opened (sim_t *sim, const sim_coordinator_t *replica);

/* A message leaves a replica. */
void sim_group_sent (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message);

/* Checks a replica after each step: it has applied only chosen values, and no other replica has a lease at
 * the same time. */
void sim_group_stepped (sim_t *sim, sim_coordinator_t *replica);

/* These return the present members according to the chosen log, and all replicas that ever were members. Each
 * replica is one bit. */
uint32_t sim_group_members (const sim_t *sim);
uint32_t sim_group_ever_members (const sim_t *sim);
uint64_t sim_group_members_slot (const sim_t *sim);

/* Returns the virtual time at which this slot was chosen. */
uint64_t sim_group_chosen_at (const sim_t *sim, uint64_t slot);

/* The replica's disk is an older image now. */
void sim_group_disk_went_back (sim_t *sim, const sim_coordinator_t *replica);

/* The replica has concluded that its disk is an older image.  Checks that this is true. */
void sim_group_disk_given_up (sim_t *sim, sim_coordinator_t *replica);

/* The replica's disk is empty now. */
void sim_group_disk_lost (sim_t *sim, const sim_coordinator_t *replica);

#endif
