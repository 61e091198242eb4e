/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_revocation.h - with --revocations, an operator changes the agents' keys again and again.
 *
 * A keyring is only its revision.  The operator brings each one to the replicas, one at a time, and waits as
 * txctl verify does.  From then on, no client may send a statement while it has an earlier revision.
 * Without the option, these functions do nothing.
 */
#ifndef SIM_SIM_REVOCATION_H
#define SIM_SIM_REVOCATION_H

#include "sim.h"

/* Starts the operator. */
void sim_revocation_begin (sim_t *sim);

/* The replica reads its keyring. */
void sim_revocation_reload (sim_t *sim, sim_coordinator_t *replica);

/* Sends the replica's keys ahead of this message, if that is a directory for a client. */
void sim_revocation_precede (sim_t *sim, sim_coordinator_t *replica, const msg_t *message);

/* Puts the keys in force, if the message has some. */
void sim_revocation_receive (sim_client_t *client, const msg_t *message);

/* Checks a message that the client sends. */
void sim_revocation_check (sim_t *sim, const sim_client_t *client, const msg_t *message);

#endif
