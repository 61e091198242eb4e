/* SPDX-License-Identifier: Apache-2.0 */
/* at_commit.c - keeps the statements that travel with the commit.  shots.c runs them. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "libtxcoord/transaction.h"

/* Returns why the commit cannot carry statements, or NULL. */
static const char *s_obstacle (const txc_tx_t *self)
{
    if (self->snapshot)
        return "a snapshot has no commit that could carry statements: use txc_tx_exec";
    if (self->shot)
        return "the commit has its statements already: pass all of them in one call";
    if (self->role == TX_CALLEE)
        return "a called service cannot commit: enlist a connection, and detach";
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

/* Makes self->shot, or sets the last error. */
static int s_make_shot (txc_tx_t *self, int n, const txc_statement_t *statements, size_t size)
{
    shot_t *shot = calloc (1, sizeof *shot);
    if (!shot)
        return error_no_memory (&self->error);

    statement_form_t form = {.may_group = self->options.parallel || self->options.batch};
    int rc = statement_set_init (&shot->set, n, statements, size, form, &self->error);
    if (rc == TXC_OK) {
        shot->results = calloc ((size_t) n, sizeof *shot->results);
        if (!shot->results)
            rc = error_no_memory (&self->error);
    }
    if (rc != TXC_OK) {
        tx_blame (self, shot->set.failed);
        shot_destroy (&shot);
        return rc;
    }

    shot->may_share = self->options.batch && shot->set.is_grouped && s_fits_batch (n, statements, size);
    shot->deadline_ms = self->deadline_ms;
    shot->caller = &self->cancel;
    self->shot = shot;
    return TXC_OK;
}

int txc_tx_exec_at_commit_sized (txc_tx_t *self, int n, const txc_statement_t *statements, size_t size)
{
    int rc = tx_enter_with_batch (self);
    if (rc != TXC_OK || n == 0)
        return rc;

    const char *obstacle = s_obstacle (self);
    if (obstacle) {
        tx_fail (self, TXC_EPROTO, obstacle);
        return tx_set_rollback_only (self);
    }

    self->has_statements = true;
    return s_make_shot (self, n, statements, size) == TXC_OK ? TXC_OK : tx_set_rollback_only (self);
}

txc_result_t *txc_tx_take_result (txc_tx_t *self, int index)
{
    if (!self || !self->shot || self->outcome != TXC_OK || index < 0 || index >= self->shot->set.n)
        return NULL;

    txc_result_t *result = self->shot->results[index];
    self->shot->results[index] = NULL;
    return result;
}
