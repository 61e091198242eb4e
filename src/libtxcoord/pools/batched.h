/* SPDX-License-Identifier: Apache-2.0 */
/*
 * batched.h - one try of txc_run with the option batch, whose function takes connections from pools.
 *
 * The function gets a handle of its own, which is no transaction (core/client/batches.h).  The call arrives
 * at the batcher when the function first asks for a connection, and gets those of its batch's transaction. So
 * what the function does with its handle concerns only this call.  The handle refuses all other work, and the
 * function then runs again alone.
 */
#ifndef LIBTXCOORD_POOLS_BATCHED_H
#define LIBTXCOORD_POOLS_BATCHED_H

#include <txcoord/txc_pool.h>

#include "base/error.h"
#include "base/id.h"
#include "libtxcoord/pools/turns.h"

typedef enum batched_state : uint8_t {
    BATCHED_UNUSED, /* the function has asked for no connection, so it may be a one-shot transaction */
    BATCHED_IN_TURN,
    BATCHED_OVER
} batched_state_t;

/* How a batch's transaction has ended. */
typedef struct batch_end {
    int outcome;
    errinfo_t reason;
    char gtrid[GTRID_MAX + 1];
    rm_names_t unapplied;
} batch_end_t;

typedef struct batched {
    sleeper_t sleeper;
    txc_client_t *client;
    txc_tx_t *handle;
    batched_state_t state;
    bool is_guarded;
    bool has_read_id;
    struct shared_tx *shared; /* from its turn on */
    batch_end_t end;          /* after TXC_ORDER_OUTCOME */
} batched_t;

/* Attaches a call to the handle, until that is destroyed. */
void batched_init (batched_t *self, txc_client_t *client, txc_tx_t *handle);

/* Does the work of txc_tx_borrow. */
void *batched_borrow (batched_t *self, txc_pool_t *pool);

/* Ends the call after its function has returned this code.  Waits for the batch, and leaves the call's own
 * outcome in its handle.  Returns true if the function must run again alone. */
bool batched_end (batched_t *self, int code);

#endif
