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

static int s_enter (txc_tx_t *self)
{
    int rc = tx_enter (self);

    /* A list is left if a rollback has interrupted it, and is not confirmed yet. */
    if (rc == TXC_OK && self->list)
        return tx_fail (self, TXC_EPROTO, "the transaction is being rolled back");
    return rc;
}

static int s_run (txc_tx_t *self, int n, const txc_statement_t *statements, txc_result_t **results,
                  size_t size, bool gives_pieces)
{
    for (int i = 0; i < n && results; i++)
        results[i] = NULL;

    int rc = s_enter (self);
    if (rc != TXC_OK || n == 0)
        return rc;
    if (self->shot) {
        tx_fail (
            self, TXC_EPROTO,
            "no statement can follow those of txc_tx_exec_at_commit: run it before them, or add it to them");
        return tx_set_rollback_only (self);
    }

    self->has_statements = true;
    self->results = results;
    if (list_run_start (self, n, statements, size, gives_pieces) != TXC_OK)
        return tx_set_rollback_only (self);
    return tx_operate (self, TX_STATE_EXECUTING);
}

int txc_tx_exec_list_sized (txc_tx_t *self, int n, const txc_statement_t *statements, txc_result_t **results,
                            size_t size)
{
    return s_run (self, n, statements, results, size, false);
}

int txc_tx_exec (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return txc_tx_exec_list (self, 1, &statement, result);
}

/* --- rows and data in pieces -------------------------------------------------------- */

static int s_refuse (txc_tx_t *self, int code, const char *why)
{
    tx_fail (self, code, why);
    return tx_set_rollback_only (self);
}

/* Sends the next request of the unfinished statement at rm. */
static int s_continue (txc_tx_t *self, const char *rm, piece_t piece, txc_result_t **result)
{
    self->results = result;
    if (list_run_continue (self, rm, piece) != TXC_OK)
        return tx_set_rollback_only (self);
    return tx_operate (self, TX_STATE_EXECUTING);
}

int txc_tx_query (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                  txc_result_t **rows)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return s_run (self, 1, &statement, rows, sizeof statement, true);
}

int txc_tx_fetch (txc_tx_t *self, txc_result_t **rows)
{
    uint64_t number = rows && *rows ? result_query (*rows) : 0;
    txc_result_destroy (rows);

    int rc = s_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (number == 0)
        return s_refuse (self, TXC_EINVAL,
                         "txc_tx_fetch needs the rows that it or txc_tx_query has given last");

    const unfinished_t *query = unfinished_find_query (self->unfinished, number);
    if (!query)
        return s_refuse (
            self, TXC_EPROTO,
            "the query is no longer open: another statement at its resource manager has dropped its "
            "further rows");
    if (query->state == UNFINISHED_HAS_ROWS)
        return s_continue (self, query->rm, (piece_t){.kind = PIECE_FETCH}, rows);

    unfinished_remove (&self->unfinished, query->rm);
    return TXC_OK;
}

/* Begins a function on a COPY, which it returns.  NULL: the call is refused with *rc. */
static unfinished_t *s_enter_copy (txc_tx_t *self, const char *rm, int *rc)
{
    *rc = s_enter (self);
    if (*rc != TXC_OK)
        return NULL;

    unfinished_t *copy = unfinished_find (self->unfinished, rm);
    if (copy && copy->state == UNFINISHED_TAKES_DATA)
        return copy;

    /* If the COPY itself has failed, a savepoint must still be able to undo that. */
    if (copy && copy->state == UNFINISHED_FAILED) {
        self->error = copy->error;
        *rc = self->error.code;
        return NULL;
    }

    *rc = s_refuse (
        self, TXC_EPROTO,
        "no COPY takes data at this resource manager: COPY ... FROM STDIN has not run, or has failed");
    return NULL;
}

/* Sends the data that the COPY has collected. */
static int s_send_data (txc_tx_t *self, unfinished_t *copy, piece_kind_t kind, txc_result_t **result)
{
    piece_t piece = {.kind = kind, .data = copy->data.bytes, .size = copy->data.size};
    copy->data.size = 0;
    return s_continue (self, copy->rm, piece, result);
}

int txc_tx_copy_data (txc_tx_t *self, const char *rm, const void *data, size_t size)
{
    int rc;
    unfinished_t *copy = s_enter_copy (self, rm, &rc);
    if (!copy || size == 0)
        return rc;
    if (!data)
        return s_refuse (self, TXC_EINVAL, "the data is missing");

    /* Programs often pass one line at a time, so the lines are collected until they fill a message. */
    size_t missing = STATEMENT_LIST_BYTES - copy->data.size;
    if (!buffer_reserve (&copy->data, size > missing ? size : missing))
        return s_refuse (self, TXC_ENOMEM, txc_strerror (TXC_ENOMEM));
    buffer_add (&copy->data, data, size);
    return size < missing ? TXC_OK : s_send_data (self, copy, PIECE_DATA, NULL);
}

int txc_tx_copy_end (txc_tx_t *self, const char *rm, txc_result_t **result)
{
    int rc;
    if (result)
        *result = NULL;
    unfinished_t *copy = s_enter_copy (self, rm, &rc);
    return copy ? s_send_data (self, copy, PIECE_LAST_DATA, result) : rc;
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
