/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.c - the public functions for a transaction that reads several databases at one moment.
 *
 * The client's core runs the protocol (doc/internals/isolation.md).  This file keeps its results
 * for the application, and has the SQL with which a program's own connection takes part.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/transaction.h"
#include "dialect/my_sql.h"
#include "dialect/pg_sql.h"
#include "wire/rows.h"

_Static_assert((int) MY_STEPS_MAX <= (int) PG_SQL_STATEMENTS, "one list has room for both dialects");

typedef struct snapshot_rm {
    char name[RM_NAME_MAX + 1];
    uint64_t lock;
    txc_result_t *position;
} snapshot_rm_t;

/* The handle keeps copies of the core's facts, because the application holds pointers to them. */
struct tx_snapshot {
    int n_rms;
    snapshot_rm_t rms[SNAPSHOT_RMS_MAX];
    /* The answer of txc_tx_snapshot_sql, and the texts that it points to */
    const char *statements[PG_SQL_STATEMENTS + 1];
    union {
        pg_sql_t pg;
        my_steps_t my;
    };
};

void tx_snapshot_destroy (tx_snapshot_t **self_p)
{
    tx_snapshot_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    for (int i = 0; i < self->n_rms; i++)
        txc_result_destroy (&self->rms[i].position);
    free (self);
}

/* Copies the core's facts.  A snapshot can need several attempts.  With the option `during`, each of them
 * returns TXC_PENDING, so that the program can act while commits pause.  Positions exist only after the
 * attempt that succeeds. */
static int s_describe (txc_tx_t *tx)
{
    if (!tx->snapshot)
        tx->snapshot = calloc (1, sizeof *tx->snapshot);
    if (!tx->snapshot)
        return TXC_ENOMEM;

    tx_snapshot_t *self = tx->snapshot;
    int rc = TXC_OK;
    const client_t *core = loop_lock (&tx->engine->loop);
    const char *name;
    for (uint32_t i = 0; rc == TXC_OK && (name = client_tx_snapshot_rm (core, tx->handle, i)); i++) {
        snapshot_rm_t *rm = &self->rms[i];
        self->n_rms = (int) i + 1;
        copy_text (rm->name, sizeof rm->name, name);
        rm->lock = client_tx_snapshot_lock (core, tx->handle, name);
        const blob_t *position = client_tx_snapshot_position (core, tx->handle, name);
        if (position)
            rc = rows_list_read (blob_data (position), blob_size (position), 1, &rm->position);
    }
    loop_unlock (&tx->engine->loop);
    return rc;
}

int tx_advance_snapshot (txc_tx_t *self)
{
    int rc = tx_end_call (self);
    if (rc != TXC_OK && rc != CLIENT_COMMITS_PAUSE)
        return rc;

    memset (&self->error, 0, sizeof self->error);
    int code = s_describe (self);
    if (code != TXC_OK) {
        error_set (&self->error, code, "the description of the snapshot cannot be read: %s",
                   txc_strerror (code));
        return tx_set_rollback_only (self);
    }
    return rc == TXC_OK ? TXC_OK : TXC_PENDING;
}

const char *txc_tx_snapshot_rm (txc_tx_t *self, int i)
{
    const tx_snapshot_t *snapshot = self ? self->snapshot : NULL;
    return snapshot && i >= 0 && i < snapshot->n_rms ? snapshot->rms[i].name : NULL;
}

static const snapshot_rm_t *s_find (const txc_tx_t *tx, const char *name)
{
    const tx_snapshot_t *self = tx && name ? tx->snapshot : NULL;
    for (int i = 0; self && i < self->n_rms; i++)
        if (strcmp (self->rms[i].name, name) == 0)
            return &self->rms[i];
    return NULL;
}

const txc_result_t *txc_tx_snapshot_position (txc_tx_t *self, const char *name)
{
    const snapshot_rm_t *rm = s_find (self, name);
    return rm ? rm->position : NULL;
}

static const char *const *s_statements (tx_snapshot_t *self, uint64_t lock, txc_server_t server)
{
    memset (self->statements, 0, sizeof self->statements);
    if (server == TXC_POSTGRESQL) {
        self->pg.n = 0;
        pg_sql_snapshot (&self->pg, lock);
        for (int i = 0; i < self->pg.n; i++)
            self->statements[i] = self->pg.statements[i];
    } else {
        self->my.n = 0;
        my_sql_snapshot (&self->my, lock);
        for (int i = 0; i < self->my.n; i++)
            self->statements[i] = self->my.sqls[i];
    }
    return self->statements;
}

const char *const *txc_tx_snapshot_sql (txc_tx_t *self, const char *name, txc_server_t server)
{
    if (tx_enter (self) != TXC_OK)
        return NULL;

    const snapshot_rm_t *rm = s_find (self, name);
    if (!self->snapshot)
        tx_fail (self, TXC_EPROTO, "the transaction has no snapshot: call txc_tx_snapshot first");
    else if (!rm)
        tx_fail (self, TXC_ENORM, "this database is not in the snapshot: name it when the snapshot begins");
    else if (server != TXC_POSTGRESQL && server != TXC_MARIADB && server != TXC_MYSQL)
        tx_fail (self, TXC_EINVAL, "server is not one of txc_server_t");
    else
        return s_statements (self->snapshot, rm->lock, server);
    return NULL;
}
