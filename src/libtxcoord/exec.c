/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "libtxcoord/transaction.h"

enum { SAVEPOINT_NAME_MAX = 63 };

/* --- statements -------------------------------------------------------------------- */

/* A statement that was sent, or a list of them, whose result the program does not have yet. */
typedef struct tx_statement {
    list_t link;
    call_t call;
    txc_result_t **result; /* the program's variable, or NULL */
    int64_t *affected;     /* for a list: the program's variable, or NULL */
    int n;                 /* the length of that list */
} tx_statement_t;

static int s_enter (txc_tx_t *self)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    self->has_statements = true;
    if (self->options.ordered) {
        tx_fail (self, TXC_EPROTO,
                 "a transaction with the option ordered runs its statements only with txc_tx_oneshot");
        return tx_refuse (self);
    }
    return TXC_OK;
}

/* Sends a body, and appends a copy of `wanted` to the transaction's statements. */
static int s_send (txc_tx_t *self, const char *rm, blob_t *body, uint32_t flags, const tx_statement_t *wanted)
{
    tx_statement_t *statement = malloc (sizeof *statement);
    if (!statement)
        return error_no_memory (&self->error);
    *statement = *wanted;
    statement->call.waiter = &self->waiter;
    list_append (&self->statements, &statement->link);
    session_event_t event = {.op = OP_EXEC, .tx = self->handle, .rm = rm, .flags = flags, .body = body};
    loop_begin (&self->engine->loop, &event, &statement->call);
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
        rc = s_send (self, statement->rm, body, flags ? FLAG_LAST : 0, &(tx_statement_t){.result = result});
    blob_destroy (&body);
    return rc == TXC_OK ? TXC_OK : tx_refuse (self);
}

static int s_add_affected (const tx_statement_t *statement)
{
    txc_result_t **results = malloc ((size_t) statement->n * sizeof *results);
    int rc = results ? results_new (statement->call.body, statement->n, results) : TXC_ENOMEM;
    for (int i = 0; rc == TXC_OK && i < statement->n; i++) {
        int64_t rows = txc_result_affected (results[i]);
        *statement->affected += rows > 0 ? rows : 0;
        txc_result_destroy (&results[i]);
    }
    free (results);
    return rc;
}

static void s_drop (tx_statement_t *statement)
{
    list_remove (&statement->link);
    blob_destroy (&statement->call.body);
    free (statement);
}

/* Gives the program the result of a statement that is done, and frees the statement. */
static int s_deliver (txc_tx_t *self, tx_statement_t *statement)
{
    int rc = tx_take (self, &statement->call), read = TXC_OK;
    if (rc == TXC_OK && statement->result)
        read = results_new (statement->call.body, 1, statement->result);
    else if (rc == TXC_OK && statement->affected)
        read = s_add_affected (statement);
    if (read != TXC_OK)
        rc = error_set (&self->error, read, "the statement ran, but its result cannot be read: %s",
                        txc_strerror (read));
    s_drop (statement);
    if (rc != TXC_OK)
        tx_refuse (self);
    return rc;
}

int tx_collect_statements (txc_tx_t *self)
{
    /* The newest statement usually ends last. */
    for (list_t *link = self->statements.prev; link != &self->statements; link = link->prev)
        if (!CONTAINER (link, tx_statement_t, link)->call.done)
            return TX_WAITS;
    int first = TXC_OK;
    errinfo_t error = {0};
    LIST_EACH (&self->statements, link) {
        int rc = s_deliver (self, CONTAINER (link, tx_statement_t, link));
        if (first == TXC_OK && rc != TXC_OK) {
            first = rc;
            error = self->error;
        }
    }
    self->error = error;
    return first;
}

void tx_forget_results (txc_tx_t *self)
{
    LIST_EACH (&self->statements, link) {
        tx_statement_t *statement = CONTAINER (link, tx_statement_t, link);
        statement->result = NULL;
        statement->affected = NULL;
    }
}

void tx_drop_ended_statements (txc_tx_t *self)
{
    LIST_EACH (&self->statements, link) {
        tx_statement_t *statement = CONTAINER (link, tx_statement_t, link);
        if (statement->call.done)
            s_drop (statement);
    }
}

void tx_drop_statements (txc_tx_t *self)
{
    LIST_EACH (&self->statements, link)
        s_drop (CONTAINER (link, tx_statement_t, link));
}

int tx_advance_exec (txc_tx_t *self)
{
    tx_statement_t *newest = CONTAINER (self->statements.prev, tx_statement_t, link);
    return newest->call.done ? s_deliver (self, newest) : TX_WAITS;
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
        rc = s_send (self, set.rms[0], set.bodies[0], 0, &(tx_statement_t){.affected = affected, .n = n});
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
