/*
 * sim_votes.h - the votes of Paxos Commit, as all disks of replicas together hold them.
 *
 * The harness sees each entry when it becomes durable, and keeps its own count of the votes on each replica's
 * disk. A transaction is decided when a majority holds the votes of all participants under one ballot. Until
 * a record of the outcome is logged, only these votes justify the answer "committed".
 */
#ifndef SIM_SIM_VOTES_H
#define SIM_SIM_VOTES_H

#include "sim_coordinator.h"
#include "sim_truth.h"

/* A vote is on this replica's disk. */
void sim_votes_durable (sim_t *sim, const sim_coordinator_t *replica, const entry_t *entry, epoch_t promised);

/* Checks that a replica still knows the votes on its disk. Called when the replica starts or promises. */
void sim_votes_check_remembered (sim_t *sim, const sim_coordinator_t *replica);

/* Checks a message in which a replica claims to hold a vote. */
void sim_votes_check_told (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message);

/* Called for a record that would end the transaction without a commit; `why` describes the record. This is a
 * violation if the votes have decided to commit and that outcome was already reported. */
void sim_votes_check_kept (sim_t *sim, sim_tx_t *tx, const char *why);

#endif
