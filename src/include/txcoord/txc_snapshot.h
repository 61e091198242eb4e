/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_snapshot.h - read several databases at one moment.  The rules of txcoord.h
 * apply.
 */
#ifndef TXC_SNAPSHOT_H
#define TXC_SNAPSHOT_H

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

typedef struct txc_snapshot_options {
    uint32_t wait_ms; /* how long to try, within the transaction's time-out, in ms [30,000] */
    /* the longest pause of commits, in ms [snapshot/pause]; only an operator's key may ask for more, up to
     * 2,000
     */
    uint32_t pause_ms;
    int during;    /* 1: the caller also takes snapshots of its own, see txc_tx_snapshot */
    int positions; /* 1: also read the positions of the databases' logs */
} txc_snapshot_options_t;

typedef enum txc_server { TXC_POSTGRESQL = 1, TXC_MARIADB = 2, TXC_MYSQL = 3 } txc_server_t;

/* Makes a new transaction read-only, and lets it see each global transaction in all of these databases or in
 * none, with all commits that were answered before the call.  rms: names, separated by commas; NULL: all
 * databases.  options can be NULL.  Returns TXC_OK, or an error, after which the transaction can only be
 * rolled back.  txc_tx_cancel interrupts the call.
 *
 * With the option `during` it also returns TXC_PENDING, while commits pause: end your snapshots of the
 * previous attempt, begin new ones at once, and call it again with the same arguments.  Your snapshots are
 * valid only after TXC_OK. */
static inline int txc_tx_snapshot (txc_tx_t *tx, const char *rms, const txc_snapshot_options_t *options);

/* Returns the name of the snapshot's i-th resource manager, or NULL after the last one.  Call it after
 * TXC_PENDING or TXC_OK.  The string is valid as long as tx. */
const char *txc_tx_snapshot_rm (txc_tx_t *tx, int i);

/* Returns the statements that begin a snapshot on the caller's own connection to rm; the last element is
 * NULL.  The last statement returns one value: unless it is 1, the connection leads to another server or a
 * standby, and must not be used.  Call it after TXC_PENDING or TXC_OK.  The list is valid until the next call
 * on tx.  NULL: txc_tx_error says why. */
const char *const *txc_tx_snapshot_sql (txc_tx_t *tx, const char *rm, txc_server_t server);

/* Returns the position of rm after TXC_OK with the option `positions`: one row with kind, database, identity,
 * log and position.  The result belongs to tx.  NULL: there is none. */
const txc_result_t *txc_tx_snapshot_position (txc_tx_t *tx, const char *rm);

/* --- the binary interface: these functions pass the size of a struct, which can grow (libtxcoord(3)) --- */

/* Implements txc_tx_snapshot.  size: of the caller's *options, in bytes. */
int txc_tx_snapshot_sized (txc_tx_t *tx, const char *rms, const txc_snapshot_options_t *options, size_t size);

static inline int txc_tx_snapshot (txc_tx_t *tx, const char *rms, const txc_snapshot_options_t *options)
{
    return txc_tx_snapshot_sized (tx, rms, options, sizeof *options);
}

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
