/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_batches.h - the threads of an application that commit with the option `batch`.
 *
 * A caller does not know its transaction.  The harness learns it from the statements that the library sends.
 */
#ifndef SIM_SIM_BATCHES_H
#define SIM_SIM_BATCHES_H

#include "core/client/client.h"
#include "sim_truth.h"

enum {
    SIM_SLOT_CALLER = 200,
    SIM_CALLERS = 5
}; /* sim_pending_t.slot of the first caller, and their number */

struct sim_pending;

typedef struct sim_caller {
    uint32_t left;   /* commits that are still to begin */
    uint64_t handle; /* 0: none is under way */
    uint8_t isolation;
    statement_set_t *set;
    sim_statement_t statements[3];
    bool is_refused; /* the library has refused other work of it */
    bool is_repeated;
    sim_tx_t *tx; /* the latest one with its statements, or NULL */
} sim_caller_t;

/* The application's session is open. */
void sim_batches_start (sim_t *sim, sim_client_t *client);

/* Notes the callers whose statements are in this EXEC. */
void sim_batches_sent (sim_t *sim, sim_client_t *client, const msg_t *message);

void sim_batches_completed (sim_t *sim, sim_client_t *client, const struct sim_pending *pending,
                            const completion_t *completion);

/* The application's session is gone. */
void sim_batches_forget (sim_client_t *client);

#endif
