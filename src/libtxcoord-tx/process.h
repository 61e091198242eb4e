/* SPDX-License-Identifier: Apache-2.0 */
/* process.h - the one client that all threads of a process share, from the first tx_open to the last
 * tx_close.
 *
 * Any thread may call these functions.  A forked child starts without a client.  The parent's sessions and
 * transactions stay with the parent. */
#ifndef LIBTXCOORD_TX_PROCESS_H
#define LIBTXCOORD_TX_PROCESS_H

#include "libtxcoord-tx/settings.h"

/* Counts a thread's tx_open.  The first call reads the configuration and connects.  Returns TXC_OK, or an
 * error with its text. */
int xo_process_open (errinfo_t *error);

/* Counts a thread's tx_close.  The last call closes the session. */
void xo_process_close (void);

/* These two results are valid between xo_process_open and xo_process_close. */
txc_client_t *xo_process_client (void);
const xo_config_t *xo_process_config (void);

#endif
