/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statement_list.c - runs a list of statements, and collects its results.
 *
 * The list runs in rounds.  In a round, each resource manager gets one message with its statements.  The next
 * round begins when all of them have answered.
 *
 * A round ends where the list changes the resource manager.  So the list takes its locks in the same order as
 * single statements would.  With the option parallel, the whole list is one round.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "libtxcoord/transaction.h"

/* The agent limits the results of one message.  This limit, in bytes, keeps a list of many rounds from
 * multiplying that. */
enum { EARLIER_RESULTS_MAX = 16 << 20 };

/* The message of one resource manager in a round. */
typedef struct request {
    client_call_t call;
    int rm; /* an index in the set */
    int n;  /* statements */
} request_t;

struct list_run {
    statement_set_t set;
    txc_result_t **results; /* of the rounds that have ended; NULL: the program wants none */
    size_t results_size;    /* in bytes */
    int first, end;         /* the present round has the statements first to end - 1 */
    int n_requests;
    request_t *requests; /* has room for each resource manager */
};

static void s_drop_requests (list_run_t *self)
{
    while (self->n_requests > 0) {
        client_call_t *call = &self->requests[--self->n_requests].call;
        ASSERT (call->done);
        blob_destroy (&call->body);
    }
}

void list_run_destroy (list_run_t **self_p)
{
    list_run_t *self = *self_p;
    if (!self)
        return;

    *self_p = NULL;
    s_drop_requests (self);
    for (int i = 0; self->results && i < self->set.n; i++)
        txc_result_destroy (&self->results[i]);

    statement_set_fini (&self->set);
    free (self->requests);
    free (self->results);
    free (self);
}

static bool s_allocate (list_run_t *self, bool wants_results)
{
    self->requests = malloc ((size_t) self->set.n_rms * sizeof *self->requests);
    if (!self->requests || !wants_results)
        return self->requests != NULL;
    self->results = calloc ((size_t) self->set.n, sizeof *self->results);
    return self->results != NULL;
}

int list_run_start (txc_tx_t *tx, int n, const txc_statement_t *statements, size_t size)
{
    ASSERT (!tx->list);
    list_run_t *self = calloc (1, sizeof *self);
    if (!self)
        return error_no_memory (&tx->error);

    int rc = statement_set_init (&self->set, n, statements, size, &tx->error);
    if (rc == TXC_OK && !s_allocate (self, tx->results != NULL))
        rc = error_no_memory (&tx->error);
    tx->failed_statement = self->set.failed;
    if (rc != TXC_OK)
        list_run_destroy (&self);
    tx->list = self;
    return rc;
}

/* --- the beginning of a round ---------------------------------------------------------- */

/* Sends the statements that the round has for this resource manager, if there are any. */
static void s_send (txc_tx_t *tx, int rm)
{
    list_run_t *self = tx->list;
    request_t *request = &self->requests[self->n_requests];
    statement_group_t group = statement_set_group (&self->set, rm, self->first, self->end);
    if (group.n == 0)
        return;

    *request = (request_t){.call.waiter = &tx->waiter, .rm = rm, .n = group.n};
    self->n_requests++;
    if (!group.body) {
        request->call.code = error_no_memory (&request->call.error);
        request->call.done = true;
        return;
    }

    client_event_t event = {.op = OP_EXEC,
                            .tx = tx->handle,
                            .rm = self->set.rms[rm],
                            .flags = group.has_last ? FLAG_LAST : 0,
                            .body = group.body};
    loop_begin (&tx->engine->loop, &event, &request->call);
    blob_destroy (&group.body);
}

static void s_begin_round (txc_tx_t *tx)
{
    list_run_t *self = tx->list;
    const statement_set_t *set = &self->set;
    self->first = self->end;
    if (tx->options.parallel)
        self->end = set->n;
    while (self->end < set->n && set->all[self->end].rm == set->all[self->first].rm)
        self->end++;
    for (int rm = 0; rm < set->n_rms; rm++)
        s_send (tx, rm);
}

/* --- the end of a round ---------------------------------------------------------------- */

static bool s_is_answered (const list_run_t *self)
{
    for (int i = 0; i < self->n_requests; i++)
        if (!self->requests[i].call.done)
            return false;
    return true;
}

/* Returns the request that has failed, or NULL.  The failure of one request gives TXC_EBRANCH to the others,
 * so any other error is the cause. */
static const request_t *s_find_failure (const list_run_t *self)
{
    const request_t *failed = NULL;
    for (int i = 0; i < self->n_requests; i++) {
        const request_t *request = &self->requests[i];
        if (request->call.code == TXC_EBRANCH)
            failed = request;
        else if (request->call.code != TXC_OK)
            return request;
    }
    return failed;
}

/* Returns the index of the statement that the error of a request names, or -1. */
static int s_failed_statement (const list_run_t *self, const request_t *request)
{
    if (request->call.code == TXC_EBRANCH) /* This error can describe a statement of an earlier list. */
        return -1;
    uint32_t number = 0;
    for (int i = self->first; i < self->end; i++)
        if (self->set.all[i].rm == request->rm && ++number == request->call.error.statement)
            return i;
    return -1;
}

static int s_read_results (list_run_t *self, const request_t *request)
{
    txc_result_t **results = malloc ((size_t) request->n * sizeof *results);
    txc_result_t **next = results;
    int rc = results ? results_new (request->call.body, request->n, results) : TXC_ENOMEM;
    for (int i = self->first; rc == TXC_OK && i < self->end; i++)
        if (self->set.all[i].rm == request->rm)
            self->results[i] = *next++;

    free (results);
    self->results_size += blob_size (request->call.body);
    return rc;
}

static int s_end_round (txc_tx_t *tx)
{
    list_run_t *self = tx->list;
    const request_t *failed = s_find_failure (self);
    if (failed) {
        tx->failed_statement = s_failed_statement (self, failed);
        return tx_take_result (tx, &failed->call);
    }

    for (int i = 0; self->results && i < self->n_requests; i++) {
        int rc = s_read_results (self, &self->requests[i]);
        if (rc != TXC_OK)
            return error_set (&tx->error, rc, "the statement ran, but its result cannot be read: %s",
                              txc_strerror (rc));
    }

    s_drop_requests (self);
    if (self->end < self->set.n && self->results_size > EARLIER_RESULTS_MAX)
        return error_set (&tx->error, TXC_ELIMIT,
                          "the first %d results of the list are larger than %d MiB: divide the list",
                          self->end, EARLIER_RESULTS_MAX >> 20);
    return TXC_OK;
}

static int s_finish (txc_tx_t *tx, int rc)
{
    list_run_t *self = tx->list;
    if (rc == TXC_OK)
        memset (&tx->error, 0, sizeof tx->error);
    else
        tx_set_rollback_only (tx);

    for (int i = 0; rc == TXC_OK && self->results && i < self->set.n; i++) {
        tx->results[i] = self->results[i];
        self->results[i] = NULL;
    }
    list_run_destroy (&tx->list);
    return rc;
}

int list_run_advance (txc_tx_t *tx)
{
    const list_run_t *self = tx->list;

    /* A new list counts as having answered an empty round, so this loop also begins the first one. */
    while (s_is_answered (self)) {
        int rc = s_end_round (tx);
        if (rc != TXC_OK || self->end == self->set.n)
            return s_finish (tx, rc);
        s_begin_round (tx);
    }
    return TX_WAITS;
}
