/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_enlisted.h - an application's own connections, on which it runs its statements and the core's steps.
 */
#ifndef SIM_SIM_ENLISTED_H
#define SIM_SIM_ENLISTED_H

#include "sim_client.h"

/* Runs an issued statement.  The first one enlists a connection, or begins an offered branch. */
void sim_enlisted_exec (sim_t *sim, sim_client_t *self, uint32_t slot, sim_rm_t *rm, uint32_t issued);

/* Takes the completion of an enlist. */
void sim_enlisted_completed (sim_t *sim, sim_client_t *self, uint32_t slot, int code);

/* Asks for offers for the branches that the transaction wants to enlist, and for some that it will not use.
 */
void sim_enlisted_offer (sim_t *sim, sim_client_t *self, uint32_t slot);

/* Reports the offers, or prepares their branches early.  True: the slot goes on when they are prepared. */
bool sim_enlisted_end_offers (sim_t *sim, sim_client_t *self, uint32_t slot);

/* Sometimes lets the program send a COMMIT of its own, before it ends the transaction. */
void sim_enlisted_stray_commit (sim_t *sim, sim_slot_t *slot);

/* Runs about this share of the steps that the core has returned.  The rest is not answered. */
void sim_enlisted_run_steps (sim_t *sim, sim_client_t *self, uint32_t slot, uint32_t percent);

/* True if a step has no reply yet. */
bool sim_enlisted_has_steps (const sim_slot_t *slot);

/* Checks a completion of an enlist or of an end against the promise of is_last.  If the answer is final, also
 * checks the state in which the scripts have left the connections. */
void sim_enlisted_check (sim_t *sim, sim_slot_t *slot, const completion_t *completion);

/* Closes the connections of a slot's transaction, or with NULL all connections. */
void sim_enlisted_lose (sim_t *sim, const sim_client_t *self, const sim_slot_t *slot);

/* Frees the connections of a slot, which the core no longer has. */
void sim_enlisted_free (sim_slot_t *slot);

#endif
