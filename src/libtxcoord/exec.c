/* SPDX-License-Identifier: Apache-2.0 */
/* exec.c - the public functions that run statements through an agent.  The core runs them as sets. */
#include "config.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "libtxcoord/statements.h"
#include "wire/rows.h"

enum { SAVEPOINT_NAME_MAX = 63 };

/* --- statements -------------------------------------------------------------------- */

static int s_refuse (txc_tx_t *self, int code, const char *why)
{
    tx_fail (self, code, why);
    return tx_set_rollback_only (self);
}

/* Takes a set, and runs it.  set NULL: it could not be made, as the last error says. */
static int s_run_set (txc_tx_t *self, statement_set_t *set, txc_result_t **results)
{
    if (!set)
        return tx_set_rollback_only (self);

    self->list = set;
    self->results = results;
    self->list_call = (client_call_t){.waiter = &self->waiter};
    client_event_t event = {.op = OP_EXEC, .tx = self->handle, .set = set};
    loop_begin (&self->engine->loop, &event, &self->list_call);
    return tx_operate (self, OP_EXEC);
}

static int s_run (txc_tx_t *self, set_kind_t kind, int n, const txc_statement_t *statements,
                  txc_result_t **results, size_t size)
{
    for (int i = 0; i < n && results; i++)
        results[i] = NULL;

    int rc = tx_enter (self);
    if (rc != TXC_OK || n == 0)
        return rc;
    if (self->at_commit)
        return s_refuse (
            self, TXC_EPROTO,
            "no statement can follow those of txc_tx_exec_at_commit: run it before them, or add it to them");

    if (kind == SET_LIST && self->engine->wants_whole_results)
        kind = SET_WHOLE;
    set_form_t form = statements_form (self, kind, results != NULL);
    return s_run_set (self, statements_copy (self, form, n, statements, size), results);
}

int txc_tx_exec_list_sized (txc_tx_t *self, int n, const txc_statement_t *statements, txc_result_t **results,
                            size_t size)
{
    return s_run (self, SET_LIST, n, statements, results, size);
}

int txc_tx_exec (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return txc_tx_exec_list (self, 1, &statement, result);
}

/* --- statements that travel with the commit ------------------------------------------ */

int txc_tx_exec_at_commit_sized (txc_tx_t *self, int n, const txc_statement_t *statements, size_t size)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK || n == 0)
        return rc;
    if (self->snapshot)
        return s_refuse (self, TXC_EPROTO,
                         "a snapshot has no commit that could carry statements: use txc_tx_exec");
    if (self->at_commit)
        return s_refuse (self, TXC_EPROTO,
                         "the commit has its statements already: pass all of them in one call");
    if (self->role == TX_CALLEE)
        return s_refuse (self, TXC_EPROTO, "a called service cannot commit: enlist a connection, and detach");

    self->at_commit =
        statements_copy (self, statements_form (self, SET_AT_COMMIT, true), n, statements, size);
    return self->at_commit ? TXC_OK : tx_set_rollback_only (self);
}

txc_result_t *txc_tx_take_result (txc_tx_t *self, int index)
{
    if (!self || !self->at_commit || self->outcome != TXC_OK || index < 0 || index >= self->at_commit->n)
        return NULL;

    txc_result_t *result = self->at_commit->results[index];
    self->at_commit->results[index] = NULL;
    return result;
}

/* --- rows and data in pieces -------------------------------------------------------- */

static statement_set_t *s_new_piece (txc_tx_t *self, set_kind_t kind, const char *rm, piece_t piece,
                                     bool wants_result)
{
    statement_set_t *set = statement_set_new_piece (statements_form (self, kind, wants_result), rm, piece);
    if (!set)
        error_no_memory (&self->error);
    return set;
}

int txc_tx_query (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                  txc_result_t **rows)
{
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    return s_run (self, SET_QUERY, 1, &statement, rows, sizeof statement);
}

int txc_tx_fetch (txc_tx_t *self, txc_result_t **rows)
{
    uint64_t number = rows && *rows ? rows_number (*rows) : 0;
    txc_result_destroy (rows);

    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (number == 0)
        return s_refuse (self, TXC_EINVAL,
                         "txc_tx_fetch needs the rows that it or txc_tx_query has given last");

    statement_set_t *set = s_new_piece (self, SET_FETCH, "", (piece_t){.kind = PIECE_FETCH}, true);
    if (set)
        set->follows = number;
    return s_run_set (self, set, rows);
}

/* Begins a function on a COPY, and returns its unsent data.  NULL: the call is refused with *rc. */
static tx_copy_t *s_enter_copy (txc_tx_t *self, const char *rm, int *rc)
{
    *rc = tx_enter (self);
    if (*rc != TXC_OK)
        return NULL;
    if (!rm || !name_is_valid (rm))
        rm = ""; /* The core finds no COPY there. */

    tx_copy_t **link = &self->copies;
    while (*link && strcmp ((*link)->rm, rm) != 0)
        link = &(*link)->next;
    if (!*link && (*link = calloc (1, sizeof **link)) != NULL)
        copy_text ((*link)->rm, sizeof (*link)->rm, rm);
    if (!*link)
        *rc = s_refuse (self, TXC_ENOMEM, txc_strerror (TXC_ENOMEM));
    return *link;
}

/* Sends the data that the COPY has collected. */
static int s_send_data (txc_tx_t *self, tx_copy_t *copy, piece_kind_t kind, txc_result_t **result)
{
    piece_t piece = {.kind = kind, .data = copy->data.bytes, .size = copy->data.size};
    copy->data.size = 0;
    return s_run_set (self, s_new_piece (self, SET_DATA, copy->rm, piece, result != NULL), result);
}

int txc_tx_copy_data (txc_tx_t *self, const char *rm, const void *data, size_t size)
{
    int rc;
    tx_copy_t *copy = s_enter_copy (self, rm, &rc);

    /* For the first bytes of each message, the core says at once whether the COPY takes data. */
    if (copy && copy->data.size == 0)
        rc = s_send_data (self, copy, PIECE_DATA, NULL);
    if (!copy || rc != TXC_OK || size == 0)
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
    tx_copy_t *copy = s_enter_copy (self, rm, &rc);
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
