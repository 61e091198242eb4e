/* SPDX-License-Identifier: Apache-2.0 */
/*
 * xa.h - resource managers of kind xa: a thread opens the switch in tx_open, and closes it in
 * tx_close.
 */
#ifndef LIBTXCOORD_TX_XA_H
#define LIBTXCOORD_TX_XA_H

#include <txcoord/txc_xopen_driver.h>

/* Loads the switch and calls xa_open in the calling thread.  rmid distinguishes the switches of one process.
 * Returns TX_OK; TX_ERROR for a temporary failure; TX_FAIL if the symbol is not a switch or open_info is
 * refused.  `why` is explained in rm.h. */
int xo_xa_open (const txc_xopen_rm_t *rm, int rmid, void **conn_p, char *why);

/* Calls xa_close.  After TX_OK, conn is freed.  After TX_ERROR or TX_FAIL, the switch is still open. */
int xo_xa_close (void *conn, char *why);

/* The driver for a switch that xo_xa_open has opened.  The two functions above replace `open` and `close`. */
extern const txc_xopen_driver_t xo_xa_driver;

#endif
