/* SPDX-License-Identifier: Apache-2.0 */
/* begin.c - the request that begins a transaction. */
#include "config.h"

#include <inttypes.h>
#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "base/id.h"
#include "base/mem.h"
#include "os/system.h"
#include "txgate/transaction.h"

enum { TIMEOUT_MAX_S = 3600 };

/* Returns the index of a word in a list that ends with NULL, or -1 if it is not there.  No word (NULL) gives
 * 0. */
static int s_choose (const char *word, const char *const *words)
{
    for (int i = 0; words[i]; i++)
        if (!word || strcmp (word, words[i]) == 0)
            return i;
    return -1;
}

answer_t transaction_options (const api_request_t *request, json_t *body, txc_tx_options_t *options)
{
    static const char *const levels[] = {"default", "read committed", "repeatable read", "serializable",
                                         NULL};
    static const char *const modes[] = {"2pc", "3pc", NULL};
    const char *level = NULL, *mode = NULL;
    json_int_t timeout = 60;
    json_error_t error;

    /* W3C Trace Context says to ignore a header that is not valid.  The body can name another trace.  A batch
     * ignores the header, too, because requests with different traces could never share a transaction. */
    if (request->traceparent && traceparent_is_valid (request->traceparent) && !options->batch)
        options->traceparent = request->traceparent;
    options->parent =
        ""; /* The thread of a connection serves transactions that know nothing of each other. */
    if (json_unpack_ex (body, &error, JSON_STRICT, "{s?I s?s s?s s?s s?s s?s s?b s?b}", "timeout", &timeout,
                        "isolation", &level, "mode", &mode, "name", &options->name, "traceparent",
                        &options->traceparent, "parent", &options->parent, "parallel", &options->parallel,
                        "independent_calls", &options->independent_calls))
        return api_invalid (&error);
    if (timeout < 1 || timeout > TIMEOUT_MAX_S)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "timeout must be 1 to %d seconds", TIMEOUT_MAX_S);
    if (s_choose (level, levels) < 0)
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "isolation must be \"read committed\", \"repeatable read\" or \"serializable\"");
    if (s_choose (mode, modes) < 0)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "mode must be \"2pc\" or \"3pc\"");

    options->timeout_ms = (uint32_t) timeout * 1000;
    options->isolation = (txc_isolation_t) s_choose (level, levels);
    options->mode = (txc_mode_t) s_choose (mode, modes);
    options->recorded = !options->batch; /* a batch has no id in advance, and cannot be recorded */
    return (answer_t){0};
}

typedef struct extras {
    const json_t *snapshot; /* the databases of a snapshot, or NULL */
    const char *ticket;     /* makes the transaction a part, unless it is NULL */
    json_t *plans;          /* that the program asks for, or NULL */
    uint64_t program;       /* as in transaction_t */
    bool is_recorded;
} extras_t;

static answer_t s_add (transaction_t *self, entry_t *entry, const api_request_t *request,
                       const extras_t *extras)
{
    json_t *body = json_pack ("{ss so}", "id", self->gtrid, "url",
                              json_sprintf ("%s/v1/transactions/%s", request->base, self->gtrid));
    if (self->is_part)
        json_object_set_new (body, "gtrid", json_string (txc_tx_gtrid (self->tx)));
    if (self->is_part && txc_tx_isolation (self->tx) == TXC_ISOLATION_SERIALIZABLE)
        json_object_set_new (body, "isolation", json_string ("serializable"));
    if (extras->plans)
        plans_offer (self, request->caller, extras->plans, extras->is_recorded, body);

    transactions_add (self, entry);
    return (answer_t){201, body};
}

static answer_t s_begin (const api_request_t *request, json_t *body, const extras_t *extras)
{
    const json_t *snapshot = extras->snapshot;
    const char *ticket = extras->ticket;
    const caller_t *caller = request->caller;
    txc_tx_options_t options = {0};
    answer_t answer = transaction_options (request, body, &options);
    if (answer.status)
        return answer;

    entry_t entry = {.is_part = ticket != NULL};
    copy_text (entry.parent, sizeof entry.parent, options.parent);
    if (transaction_id_is_part (options.parent))
        options.parent = ""; /* Only this txgate knows that id. */
    options.recorded = extras->is_recorded && !snapshot && !ticket;

    gateway_client_t *client = NULL;
    txc_tx_t *tx = entry.tx = client_begin (caller, ticket, &options, &client, &answer);
    if (!tx)
        return answer;
    if (!extras->is_recorded)
        txc_tx_share_outcome (tx);

    transaction_t *self = mem_alloc (sizeof *self);
    *self = (transaction_t){.principal = caller->principal.id,
                            .program = extras->program,
                            .begun_ms = clock_ms(),
                            .outcome = TXC_PENDING,
                            .client = client,
                            .tx = tx,
                            .is_snapshot = snapshot != NULL,
                            .timeout_ms = options.timeout_ms,
                            .expected_connections = json_object(),
                            .is_part = entry.is_part,
                            .rms = json_object(),
                            .calls = {.by_name = json_object()}};
    if (self->is_part)
        snprintf (self->gtrid, sizeof self->gtrid, PART_PREFIX "%016" PRIx64 "%016" PRIx64, random64(),
                  random64());
    else
        copy_text (self->gtrid, sizeof self->gtrid, txc_tx_gtrid (tx));
    pthread_cond_init (&self->released, NULL);
    list_init (&self->link);
    list_init (&self->nested_link);

    answer = transactions_enter (caller, &entry);
    self->entry = (entry_t){.tx = tx, .is_part = self->is_part, .is_repeatable = true};
    memcpy (self->entry.parent, entry.parent, sizeof entry.parent);

    if (!answer.status && snapshot) {
        answer = snapshot_take (caller, tx, snapshot);
        if (answer.status)
            transactions_leave (&entry);
    }
    if (!answer.status)
        return s_add (self, &entry, request, extras);
    transaction_destroy (self);
    return answer;
}

/* Reads the members that a one-shot transaction does not have, and removes them from `options`, a copy of the
 * body. */
static answer_t s_read_extras (const json_t *body, json_t *options, extras_t *extras)
{
    const json_t *recorded = json_object_get (body, "recorded"), *ticket = json_object_get (body, "ticket");
    *extras = (extras_t){.snapshot = json_object_get (body, "snapshot"),
                         .ticket = json_string_value (ticket),
                         .plans = json_object_get (body, "plans"),
                         .is_recorded = !json_is_false (recorded)};
    static const char *const names[] = {"recorded", "ticket", "snapshot", "plans", "reports", "program"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        json_object_del (options, names[i]);

    if (recorded && !json_is_boolean (recorded))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "recorded must be true or false");
    if (ticket && !extras->ticket)
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "ticket must be the text of the header " TXC_TICKET_HEADER);
    if (ticket && extras->snapshot)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "a called service cannot take a snapshot in its part");

    const json_t *program = json_object_get (body, "program");
    answer_t problem = {};
    if (program)
        problem =
            program_read_name (json_is_string (program) ? json_string_value (program) : "", &extras->program);
    return problem.status ? problem : plans_check_wishes (extras->plans);
}

answer_t transaction_begin (const api_request_t *request, json_t *body)
{
    extras_t extras;
    json_t *options = json_copy (body);
    answer_t answer = s_read_extras (body, options, &extras);
    if (!answer.status)
        answer = end_take_reports (request->caller, json_object_get (body, "reports"));
    if (!answer.status)
        answer = s_begin (request, options, &extras);
    json_decref (options);
    return answer;
}
