/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_reader.h - with --snapshots, one more thread of each application.
 *
 * The thread asks for a snapshot of some databases, reads each of them once, and rolls back.  The auditor's
 * thread asks once, after all faults have stopped, and must get its snapshot.
 */
#ifndef SIM_SIM_READER_H
#define SIM_SIM_READER_H

#include "core/protocol/update.h"
#include "sim.h"
#include "sim_plots.h"

enum { SIM_SLOT_READER = 100 /* sim_pending_t.slot of the thread's operations */ };

struct sim_pending;

typedef struct sim_reader {
    uint32_t left;   /* transactions that are still to begin */
    uint64_t tx;     /* the handle of the present one; 0: there is none */
    sim_tx_t *truth; /* of the present one */
    uint32_t flags;  /* of OP_SNAPSHOT */
    uint32_t own;    /* one bit for each database with a second snapshot, on an own connection */
    uint32_t unread; /* one bit for each database that it still has to read */
    bool may_fail;   /* the thread may cancel, fall silent or give up soon, so a failure needs no fault */
    bool has_failed;
    bool was_rollback_only; /* when the thread ended the transaction */
    sim_plot_t plot;
} sim_reader_t;

/* The application's session is open. */
void sim_reader_start (sim_t *sim, sim_client_t *client);

/* A writer begins or ends a transaction.  Some reader may begin now, so that they meet. */
void sim_reader_wake (sim_t *sim);

/* Some application asks for more snapshots, the first one within this time. */
void sim_reader_add (sim_t *sim, uint64_t within_us);

void sim_reader_completed (sim_t *sim, sim_client_t *client, const struct sim_pending *pending,
                           const completion_t *completion);

/* The application's session is gone. */
void sim_reader_forget (sim_client_t *client);
bool sim_reader_is_over (const sim_client_t *client);

#endif
