/* SPDX-License-Identifier: Apache-2.0 */
/* pool_pg.c - pools of connections of libpq. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_pg.h>

typedef struct source {
    txc_pg_connect_fn *connect;
    void *arg;
} source_t;

static int s_open (void *arg, txc_pooled_t *pooled, char *why, size_t size)
{
    const source_t *source = arg;
    PGconn *conn = source->connect (source->arg);
    PGcancel *cancel = PQstatus (conn) == CONNECTION_OK ? PQgetCancel (conn) : nullptr;
    if (cancel) {
        *pooled = (txc_pooled_t){conn, cancel, PQsocket (conn)};
        return 1;
    }

    const char *text = conn ? PQerrorMessage (conn) : "its function has returned NULL";
    snprintf (why, size, "%.*s", (int) strcspn (text, "\n"), text);
    PQfinish (conn);
    return 0;
}

static void s_close (txc_pooled_t *pooled)
{
    PQfreeCancel (pooled->data);
    PQfinish (pooled->connection);
}

static int s_enlist (txc_tx_t *tx, const char *rm, void *conn)
{
    return txc_tx_enlist_pg (tx, rm, conn);
}

static int s_is_ready (void *conn)
{
    return PQtransactionStatus (conn) == PQTRANS_INTRANS && PQpipelineStatus (conn) == PQ_PIPELINE_OFF;
}

static void s_interrupt (void *, const txc_pooled_t *pooled)
{
    char unused[256];
    PQcancel (pooled->data, unused, sizeof unused);
}

static const txc_pool_driver_t s_driver = {s_open, s_close, s_enlist, s_is_ready, s_interrupt, free};

txc_pool_t *txc_pg_pool_new (const char *rm, uint32_t size, txc_pg_connect_fn *connect, void *arg)
{
    source_t *source = connect ? malloc (sizeof *source) : nullptr;
    if (source)
        *source = (source_t){connect, arg};
    return txc_pool_new (rm, size, source ? &s_driver : nullptr, source);
}

PGconn *txc_tx_pg (txc_tx_t *tx, txc_pool_t *pool)
{
    return txc_tx_borrow (tx, pool, &s_driver);
}
