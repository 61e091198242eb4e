/*
 * sim_votes.h - the votes of Paxos Commit, as all disks of replicas together hold them.
 *
 * The harness's own count: which replica's disk holds which vote under which
 * ballot, fed with entries at the moment when they are durable.  A transaction
 * is decided by its votes when a majority holds every participant's under one
 * ballot; until a record says so, that is what stands behind "committed".
 */
#ifndef SIM_SIM_VOTES_H
#define SIM_SIM_VOTES_H

#include "sim_coordinator.h"
#include "sim_truth.h"

/* A vote is on this replica's disk. */
void sim_votes_durable (sim_t *sim, const sim_coordinator_t *replica, const entry_t *entry, epoch_t promised);

/* A replica still knows what its disk holds: asked when it begins a life, and when it promises. */
void sim_votes_check_remembered (sim_t *sim, const sim_coordinator_t *replica);

/* It says that it holds this vote. */
void sim_votes_check_told (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message);

/* A record closes what its votes have decided, and somebody was told: it must not say otherwise. */
void sim_votes_check_kept (sim_t *sim, sim_tx_t *tx, const char *why);

#endif
