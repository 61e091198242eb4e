/* SPDX-License-Identifier: Apache-2.0 */
/* oneshot.c - txc_tx_oneshot.  shots.c does the work. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "libtxcoord/transaction.h"

/* Returns why the transaction cannot run in one shot, or NULL. */
static const char *s_obstacle (const txc_tx_t *self)
{
    if (self->snapshot)
        return "txc_tx_oneshot cannot run in a snapshot: use txc_tx_exec";
    if (self->has_statements)
        return "txc_tx_oneshot needs a transaction that has not run a statement yet";
    if (self->role == TX_CALLEE)
        return "a called service cannot commit: enlist a connection, and detach";
    if (enlist_needs_binding (self))
        return "txc_tx_oneshot cannot run the steps of enlisted connections: use txc_tx_exec";
    return NULL;
}

static bool s_fits_batch (int n, const txc_statement_t *statements, size_t size)
{
    for (int i = 0; i < n; i++) {
        const txc_statement_t *one = (const void *) ((const char *) statements + (size_t) i * size);
        if (!batch_admits (one->sql))
            return false;
    }
    return true;
}

static int s_group (shot_t *shot, errinfo_t *error)
{
    for (int rm = 0; rm < shot->set.n_rms; rm++) {
        shot->groups[rm] = statement_set_group (&shot->set, rm, 0, shot->set.n);
        if (!shot->groups[rm].body)
            return error_no_memory (error);
    }
    return TXC_OK;
}

/* Makes self->shot, or sets the last error. */
static int s_make_shot (txc_tx_t *self, int n, const txc_statement_t *statements, size_t size)
{
    shot_t *shot = calloc (1, sizeof *shot);
    if (!shot)
        return error_no_memory (&self->error);

    int rc = statement_set_init (&shot->set, n, statements, size, &self->error);
    if (rc == TXC_OK)
        rc = s_group (shot, &self->error);
    if (rc == TXC_OK && self->results) {
        shot->results = calloc ((size_t) n, sizeof *shot->results);
        if (!shot->results)
            rc = error_no_memory (&self->error);
    }
    if (rc != TXC_OK) {
        self->failed_statement = shot->set.failed;
        shot_destroy (&shot);
        return rc;
    }

    shot->may_share = self->options.batch && s_fits_batch (n, statements, size);
    shot->options = self->options;
    shot->options.name = memcpy (shot->label, self->label, sizeof shot->label);
    shot->deadline_ms = self->deadline_ms;
    shot->caller = &self->cancel;
    self->shot = shot;
    return TXC_OK;
}

int txc_tx_oneshot_sized (txc_tx_t *self, int n, const txc_statement_t *statements, txc_result_t **results,
                          size_t size)
{
    for (int i = 0; i < n && results; i++)
        results[i] = NULL;

    int rc = tx_enter_oneshot (self);
    if (rc != TXC_OK)
        return rc;

    const char *obstacle = s_obstacle (self);
    if (obstacle) {
        tx_fail (self, TXC_EPROTO, obstacle);
        return tx_set_rollback_only (self);
    }

    self->has_statements = true;
    self->results = results;
    if (s_make_shot (self, n, statements, size) != TXC_OK)
        return tx_set_rollback_only (self);

    tx_set_limit (self, TXC_DEFAULT_WAIT);
    return tx_operate (self, TX_STATE_ONESHOT);
}

int txc_tx_failed_statement (const txc_tx_t *self)
{
    return self ? self->failed_statement : -1;
}
