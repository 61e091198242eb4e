/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exec.c - the public functions that run statements through an agent, and wait for their results.
 *
 * statement_list.c does the work: it sends the statements, and collects the answers.
 */
#include "config.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "libtxcoord/transaction.h"

enum { SAVEPOINT_NAME_MAX = 63 };

/* --- statements -------------------------------------------------------------------- */

int txc_tx_exec_list_sized (txc_tx_t *self, int n, const txc_statement_t *statements, txc_result_t **results,
                            size_t size)
{
    for (int i = 0; i < n && results; i++)
        results[i] = NULL;
    if (self)
        self->failed_statement = -1;

    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;

    /* A list is left if a rollback has interrupted it, and is not confirmed yet. */
    if (self->list)
        return tx_fail (self, TXC_EPROTO, "the transaction is being rolled back");
    if (n == 0)
        return TXC_OK;

    self->has_statements = true;
    self->results = results;
    if (list_run_start (self, n, statements, size) != TXC_OK)
        return tx_set_rollback_only (self);
    return tx_operate (self, TX_STATE_EXECUTING);
}

int txc_tx_exec (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return txc_tx_exec_list (self, 1, &statement, result);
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
        return tx_set_rollback_only (self);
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
