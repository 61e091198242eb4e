/* SPDX-License-Identifier: Apache-2.0 */
/*
 * oneshot.c - a whole transaction in one request.
 *
 * This request is the only one that a program must not simply repeat, because the
 * program learns the transaction's id only from the answer.  So an answer says
 * "retry": "request" only if no statement has been sent.
 *
 * The library forms batches within one of its clients, and clients.c has a client
 * for each key.  So requests on different connections share a batch, and requests
 * with different keys never do.
 */
#include "config.h"

#include "base/check.h"
#include "base/mem.h"
#include "txgate/api.h"

typedef struct oneshot {
    txc_tx_options_t options;
    statements_t statements;
} oneshot_t;

/* --- the request ---------------------------------------------------------------------------- */

static answer_t s_read_options (oneshot_t *self, const api_request_t *request, json_t *body)
{
    static const char *const own_members[] = {"statements", "batch", "wait"};
    int waits = true;
    json_error_t error;
    if (json_unpack_ex (body, &error, 0, "{s?b s?b}", "batch", &self->options.batch, "wait", &waits))
        return api_invalid (&error);

    self->options.commit_return = waits ? TXC_COMPLETED : TXC_DECISION_LOGGED;
    json_t *others = json_copy (body); /* shares its values with the body */
    for (size_t i = 0; i < sizeof own_members / sizeof *own_members; i++)
        json_object_del (others, own_members[i]);

    answer_t problem = transaction_options (request, others, &self->options);
    json_decref (others);
    return problem;
}

/* --- the answer ----------------------------------------------------------------------------- */

/* The transaction is committed by now, so a result that JSON cannot hold must not become an error. */
static json_t *s_result (const statements_t *statements, int index, int64_t *room)
{
    answer_t answer = statements_result (statements, index, room);
    if (answer.status == 200)
        return answer.body;
    json_t *omitted = json_pack ("{sO}", "omitted", json_object_get (answer.body, "detail"));
    json_decref (answer.body);
    return omitted;
}

static answer_t s_committed (txc_tx_t *tx, const statements_t *statements)
{
    json_t *list = json_array();
    int64_t room = API_VALUES_MAX;
    for (int i = 0; i < statements->n; i++)
        json_array_append_new (list, s_result (statements, i, &room));
    return (answer_t){200, json_pack ("{ss so so so}", "state", "committed", "results", list, "pending",
                                      answer_pending (tx), "timings", answer_timings (tx))};
}

static answer_t s_not_committed (const txc_tx_t *tx, int rc)
{
    txc_error_info_t error = txc_tx_error (tx);
    if (rc == TXC_MIXED || rc == TXC_HAZARD)
        return answer_not_committed (rc, &error);
    if (rc == TXC_EINVAL || rc == TXC_ELIMIT)
        return api_error (rc == TXC_EINVAL ? 400 : 413, &error, RETRY_NO);
    if (rc == TXC_ROLLED_BACK || rc < 0) /* after an error, no commit was requested */
        return answer_not_committed (TXC_ROLLED_BACK, &error);

    /* The status is not 504, because proxies and HTTP libraries may repeat a request after 502 to 504. */
    answer_t answer = api_problem (500, TXC_UNKNOWN, RETRY_NO,
                                   "the transaction may be committed, so do not send it again: ask GET "
                                   "/v1/transactions/%s (%s)",
                                   txc_tx_gtrid (tx), error.text);
    json_object_set_new (answer.body, "state", json_string ("unknown"));
    return answer;
}

/* --- the transaction ------------------------------------------------------------------------ */

static answer_t s_execute (const oneshot_t *self, txc_client_t *client, txc_tx_t *tx, claim_t *claim)
{
    const statements_t *list = &self->statements;
    int rc = txc_tx_exec_at_commit (tx, list->n, list->all);
    if (rc == TXC_OK)
        rc = txc_tx_commit (tx);
    for (int i = 0; i < list->n; i++)
        list->results[i] = txc_tx_take_result (tx, i);

    budget_claim (claim, client, statements_result_size (list));
    answer_t answer = rc == TXC_OK ? s_committed (tx, list) : s_not_committed (tx, rc);
    statements_blame (list, txc_tx_report (tx)->failed_statement, answer);
    if (txc_tx_gtrid (tx)[0]) /* a request with "batch" has no id until it runs */
        json_object_set_new (answer.body, "id", json_string (txc_tx_gtrid (tx)));
    return answer;
}

static answer_t s_run (const oneshot_t *self, const caller_t *caller)
{
    answer_t answer = {0};
    gateway_client_t *client;
    entry_t entry = {.tx = client_begin (caller, NULL, &self->options, &client, &answer)};
    if (!entry.tx)
        return answer;

    copy_text (entry.parent, sizeof entry.parent, self->options.parent);
    entry.rm = self->statements.n > 0 ? self->statements.all[0].rm : NULL;
    answer = transactions_enter (caller, &entry);
    if (!answer.status) {
        answer = s_execute (self, client_library (client), entry.tx, caller->claim);
        transactions_leave (&entry);
    }

    txc_tx_destroy (&entry.tx);
    client_give_back (&client);
    return answer;
}

answer_t oneshot_run (const api_request_t *request, json_t *body)
{
    oneshot_t self = {0};
    answer_t answer = s_read_options (&self, request, body);
    if (!answer.status)
        answer =
            statements_read_list (&self.statements, request->caller, json_object_get (body, "statements"));
    if (!answer.status)
        answer = s_run (&self, request->caller);
    statements_clear (&self.statements);
    ASSERT (answer.status != 0);
    return answer;
}
