/* SPDX-License-Identifier: Apache-2.0 */
/* pending.c - the statements that were sent, until the program has their results. */
#include "config.h"

#include <stdlib.h>

#include "base/check.h"
#include "libtxcoord/transaction.h"

int tx_send_statement (txc_tx_t *self, const char *rm, blob_t *body, uint32_t flags,
                       const tx_statement_t *wanted)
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
