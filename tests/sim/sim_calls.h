/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_calls.h - calls between services: a slot lets any process run a part of its plan.
 *
 * Requests and responses are lost, doubled and late, as behind a proxy.  Each delivery of a request runs
 * statements with new numbers.  These count as known only when their receipt has reached the root.
 */
#ifndef SIM_SIM_CALLS_H
#define SIM_SIM_CALLS_H

#include "sim_client.h"

/* Perhaps starts a call for the slot's next statements.  False: the slot must run the next one itself. */
bool sim_calls_start (sim_t *sim, sim_client_t *self, uint32_t slot);

/* Takes the completion of EXPORT, JOIN, RECEIPT or REATTACH. */
void sim_calls_completed (sim_t *sim, sim_client_t *self, const sim_pending_t *pending,
                          const completion_t *completion);

#endif
