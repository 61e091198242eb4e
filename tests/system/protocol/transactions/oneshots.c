/* SPDX-License-Identifier: Apache-2.0 */
/*
 * oneshots ENDPOINT JSON - runs one-shot transactions, each in a thread of its own, for test_oneshot.py.
 *
 * JSON is a list of {"options": {...}, "statements": [[RM, SQL] or [RM, SQL, ROWS], ...]}.  The program
 * prints a list of their answers.
 *
 * With the option batch, the test blocks the first transaction in a database, and then closes the program's
 * input.  The program lets the others wait for the first one in their order and without a limit, and then
 * prints the line "waiting".  So they form one batch on a machine of any speed.
 */
#include "config.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <jansson.h>
#include <txcoord/txcoord.h>

#include "base/check.h"
#include "core/client/batching/list_queues.h"
#include "../../../lib/last.h"

enum { CALLERS = 64, STATEMENTS = 1000, TIMEOUT_MS = 300000 };

typedef struct caller {
    txc_tx_t *tx;
    int n, outcome;
    bool wants_results;
    txc_statement_t statements[STATEMENTS];
    txc_result_t *results[STATEMENTS];
    pthread_t thread;
} caller_t;

static int s_option (const json_t *request, const char *name)
{
    return (int) json_integer_value (json_object_get (json_object_get (request, "options"), name));
}

static void s_read (caller_t *self, txc_client_t *client, const json_t *request)
{
    txc_tx_options_t options = {.timeout_ms = TIMEOUT_MS,
                                .isolation = (txc_isolation_t) s_option (request, "isolation"),
                                .mode = (txc_mode_t) s_option (request, "mode"),
                                .parallel = s_option (request, "parallel"),
                                .batch = s_option (request, "batch")};
    self->tx = txc_tx_begin (client, &options);
    self->wants_results = !s_option (request, "no_results");
    const json_t *list = json_object_get (request, "statements");
    self->n = (int) json_array_size (list);
    ASSERT (self->tx && self->n <= STATEMENTS);
    for (size_t i = 0; i < json_array_size (list); i++) {
        const json_t *statement = json_array_get (list, i);
        self->statements[i] = (txc_statement_t){.rm = json_string_value (json_array_get (statement, 0)),
                                                .sql = json_string_value (json_array_get (statement, 1))};
        if (json_array_size (statement) > 2)
            self->statements[i].rows = TXC_ROWS (json_integer_value (json_array_get (statement, 2)));
    }
}

static void *s_call (void *arg)
{
    caller_t *self = arg;
    self->outcome =
        commit_with (self->tx, self->n, self->statements, self->wants_results ? self->results : NULL);
    return NULL;
}

/* The linker puts these two functions between the core and its lanes. */
bool __real_list_queues_add (list_queues_t *self, batch_call_t *call, uint64_t now_ms);
bool __wrap_list_queues_add (list_queues_t *self, batch_call_t *call, uint64_t now_ms);
int __real_list_queues_gather (batch_call_t *first, lane_t *lane, uint64_t now_ms, batch_call_t **batch);
int __wrap_list_queues_gather (batch_call_t *first, lane_t *lane, uint64_t now_ms, batch_call_t **batch);

static atomic_uint s_n_arrived;

bool __wrap_list_queues_add (list_queues_t *self, batch_call_t *call, uint64_t now_ms)
{
    s_n_arrived++;
    return __real_list_queues_add (self, call, now_ms);
}

/* A batch that begins in the future does not lose its turn. */
int __wrap_list_queues_gather (batch_call_t *first, lane_t *lane, uint64_t now_ms, batch_call_t **batch)
{
    return __real_list_queues_gather (first, lane, now_ms + TIMEOUT_MS / 2, batch);
}

/* "values" has the first value of each result. */
static json_t *s_answer (caller_t *self)
{
    json_t *values = json_array();
    for (int i = 0; i < self->n; i++) {
        if (self->results[i])
            json_array_append_new (values, json_pack ("s?", txc_result_value (self->results[i], 0, 0, NULL)));
        txc_result_destroy (&self->results[i]);
    }
    txc_error_info_t error = txc_tx_error (self->tx);
    return json_pack ("{ss ss ss si ss ss si so}", "outcome", txc_code_name (self->outcome), "code",
                      txc_code_name (error.code), "sqlstate", error.sqlstate, "native", error.native, "text",
                      error.text, "gtrid", txc_tx_gtrid (self->tx), "statement",
                      txc_tx_report (self->tx)->failed_statement, "values", values);
}

int main (int argc, char **argv)
{
    static caller_t callers[CALLERS];
    ASSERT (argc == 3);
    json_t *requests = json_loads (argv[2], 0, NULL), *answers = json_array();
    txc_client_t *client = txc_client_new (argv[1], &(txc_client_options_t){.connect_timeout_ms = 60000});
    uint32_t n = (uint32_t) json_array_size (requests);
    ASSERT (client && n > 0 && n <= CALLERS);
    bool forms_batch = n > 1 && s_option (json_array_get (requests, 0), "batch");
    for (uint32_t i = 0; i < n; i++) {
        s_read (&callers[i], client, json_array_get (requests, i));
        int rc = pthread_create (&callers[i].thread, NULL, s_call, &callers[i]);
        ASSERT (rc == 0);
        if (forms_batch && i == 0)
            getchar(); /* until it runs, the first one would take the next one into its own batch */
        while (forms_batch && s_n_arrived <= i)
            usleep (1000);
    }
    puts ("waiting");
    fflush (stdout);
    for (uint32_t i = 0; i < n; i++) {
        pthread_join (callers[i].thread, NULL);
        json_array_append_new (answers, s_answer (&callers[i]));
        txc_tx_destroy (&callers[i].tx);
    }
    json_dumpf (answers, stdout, 0);
    json_decref (answers);
    json_decref (requests);
    txc_client_destroy (&client);
    return 0;
}
