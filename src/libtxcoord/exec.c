/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "libtxcoord/transaction.h"

enum { SAVEPOINT_NAME_MAX = 63 };

/* --- statements -------------------------------------------------------------------- */

static int s_enter (txc_tx_t *self)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    self->has_statements = true;
    if (self->options.parallel) {
        tx_fail (self, TXC_EPROTO,
                 "a transaction with the option parallel runs its statements only with txc_tx_oneshot");
        return tx_refuse (self);
    }
    return TXC_OK;
}

static int s_start (txc_tx_t *self, const txc_statement_t *statement, unsigned flags, txc_result_t **result)
{
    if (result)
        *result = NULL;
    int rc = s_enter (self);
    if (rc != TXC_OK)
        return rc;
    blob_t *body = NULL;
    if (flags & ~TXC_LAST_STATEMENT)
        rc = tx_fail (self, TXC_EINVAL, "flags must be 0 or TXC_LAST_STATEMENT");
    else
        rc = statement_encode (statement, &body, &self->error);
    if (rc == TXC_OK)
        rc = tx_send_statement (self, statement->rm, body, flags ? FLAG_LAST : 0,
                                &(tx_statement_t){.result = result});
    blob_destroy (&body);
    return rc == TXC_OK ? TXC_OK : tx_refuse (self);
}

static int s_exec (txc_tx_t *self, const txc_statement_t *statement, unsigned flags, txc_result_t **result)
{
    int rc = s_start (self, statement, flags, result);
    return rc == TXC_OK ? tx_operate (self, TX_STATE_EXECUTING) : rc;
}

int txc_tx_exec (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return s_exec (self, &statement, 0, result);
}

int txc_tx_exec_last (txc_tx_t *self, const char *rm, const char *sql, int n_params,
                      const txc_param_t *params, txc_result_t **result)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return s_exec (self, &statement, TXC_LAST_STATEMENT, result);
}

int txc_tx_exec_async (txc_tx_t *self, const char *rm, const char *sql, int n_params,
                       const txc_param_t *params, unsigned flags, txc_result_t **result)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    int rc = s_start (self, &statement, flags, result);
    if (rc == TXC_OK && self->options.nonblocking && !self->is_armed)
        tx_arm (self, NEVER_MS);
    return rc;
}

int txc_tx_wait (txc_tx_t *self)
{
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_operate (self, TX_STATE_COLLECTING) : rc;
}

int txc_tx_exec_many_sized (txc_tx_t *self, int n, const txc_statement_t *statements, int64_t *affected,
                            size_t size)
{
    if (affected)
        *affected = 0;
    int rc = s_enter (self);
    if (rc != TXC_OK)
        return rc;
    statement_set_t set;
    rc = statement_set_init (&set, n, statements, size, &self->error);
    if (rc == TXC_OK && set.n_rms > 1)
        rc = tx_fail (self, TXC_EINVAL, "txc_tx_exec_many takes the statements of one resource manager");
    if (rc == TXC_OK)
        rc = tx_send_statement (self, set.rms[0], set.bodies[0], 0,
                                &(tx_statement_t){.affected = affected, .n = n});
    statement_set_fini (&set);
    return rc == TXC_OK ? tx_operate (self, TX_STATE_EXECUTING) : tx_refuse (self);
}

/* --- savepoints: plain SQL, the same in every database that has them --------------------- */

static bool s_is_savepoint_name (const char *name)
{
    size_t size = name ? strlen (name) : 0;
    if (size == 0 || size > SAVEPOINT_NAME_MAX || isdigit ((unsigned char) name[0]))
        return false;
    return strspn (name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_") == size;
}

static int s_savepoint (txc_tx_t *self, const char *rm, const char *verb, const char *name)
{
    if (!s_is_savepoint_name (name)) {
        int rc = tx_enter (self);
        if (rc != TXC_OK)
            return rc;
        tx_fail (self, TXC_EINVAL,
                 "the name of a savepoint must have the form [A-Za-z_][A-Za-z0-9_]*, with at most 63 bytes");
        return tx_refuse (self);
    }
    char sql[sizeof "ROLLBACK TO SAVEPOINT " + SAVEPOINT_NAME_MAX];
    snprintf (sql, sizeof sql, "%s %s", verb, name);
    return txc_tx_exec (self, rm, sql, 0, NULL, NULL);
}

int txc_tx_savepoint (txc_tx_t *self, const char *rm, const char *name)
{
    return s_savepoint (self, rm, "SAVEPOINT", name);
}

int txc_tx_rollback_to_savepoint (txc_tx_t *self, const char *rm, const char *name)
{
    return s_savepoint (self, rm, "ROLLBACK TO SAVEPOINT", name);
}

int txc_tx_release_savepoint (txc_tx_t *self, const char *rm, const char *name)
{
    return s_savepoint (self, rm, "RELEASE SAVEPOINT", name);
}
