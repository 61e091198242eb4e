/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_async.h - transactions in an event loop.
 *
 * Begin a transaction with the option `nonblocking`, and use the ordinary functions.
 * A call that would wait returns TXC_PENDING.  When txc_client_fd is readable, run:
 *
 *     while ((tx = txc_client_ready (client)) != NULL)
 *         if ((rc = txc_tx_poll (tx)) != TXC_PENDING)
 *             go_on (txc_tx_data (tx), rc);
 *
 * rc is what the call would have returned.  The library copies statements and
 * parameters at once.  But it writes results only when the call ends, so the variables
 * for them must stay valid until then, or until txc_tx_destroy.
 *
 * doc/examples/order_server.c is a whole program.  txc_tx_poll(3) lists the calls
 * that can still block.
 */
#ifndef TXC_ASYNC_H
#define TXC_ASYNC_H

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Returns a descriptor that is readable while a transaction of the client can go on, or an error.  It belongs
 * to the client: do not read or close it.  A forked child must ask for its own.  Any thread. */
int txc_client_fd (txc_client_t *client);

/* Returns the next transaction that can go on, or NULL.  Call txc_tx_poll for it: otherwise it is not
 * returned again.  Any thread. */
txc_tx_t *txc_client_ready (txc_client_t *client);

/* Asks the agents to hold back this client's large results (pauses = 1), or to go on (0).  So
 * a program that passes results on can limit its memory.  Results that are on their way still arrive.  A
 * statement that is held back keeps its locks, and its time-out runs.  Any thread. */
void txc_client_pause_results (txc_client_t *client, int pauses);

/* Continues the call that has returned TXC_PENDING, and never waits.
 * Returns TXC_PENDING, or once the result of that call.  TXC_EPROTO: nothing is pending. */
int txc_tx_poll (txc_tx_t *tx);

/* Keeps a pointer of the program with the transaction.  The library does not use it. */
void txc_tx_set_data (txc_tx_t *tx, void *data);
/* Returns the pointer of txc_tx_set_data, or NULL. */
void *txc_tx_data (const txc_tx_t *tx);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
