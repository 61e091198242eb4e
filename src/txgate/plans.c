/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plans.c - the steps that a program gets in advance, with the answer to its begin.
 *
 * A plan is an offer of the library (txc_steps.h).  With plans, the usual transaction waits only for its
 * begin and for its decision.  The program's next request tells in `ran` which steps it has run, and ends all
 * plans.
 */
#include "config.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "base/mem.h"
#include "txgate/transaction.h"

/* --- handing plans out --------------------------------------------------------------------------- */

void plans_add_kind (transaction_t *self, const char *rm, answer_t answer)
{
    uint64_t kind = txc_tx_connection_kind (self->tx, rm);
    if (kind)
        json_object_set_new (answer.body, "kind", json_sprintf ("%" PRIx64, kind));
}

typedef struct wish {
    const char *kind;
    int read_only;
} wish_t;

static answer_t s_read_wish (json_t *json, wish_t *wish)
{
    json_error_t error;
    *wish = (wish_t){};
    if (json_unpack_ex (json, &error, JSON_STRICT, "{ss s?b}", "kind", &wish->kind, "read_only",
                        &wish->read_only))
        return api_invalid (&error);
    return (answer_t){};
}

answer_t plans_check_wishes (json_t *wishes)
{
    if (wishes && (!json_is_object (wishes) || json_object_size (wishes) > BRANCHES_MAX))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "plans must be an object with at most %d resource managers", BRANCHES_MAX);

    answer_t problem = {};
    for (void *at = json_object_iter (wishes); at && !problem.status; at = json_object_iter_next (wishes, at))
        problem = s_read_wish (json_object_iter_value (at), &(wish_t){});
    return problem;
}

/* Returns NULL if there is no plan.  The program then asks for the connection, and hears the reason. */
static json_t *s_plan (transaction_t *self, const caller_t *caller, const char *rm, wish_t wish)
{
    if (!principal_has_rm (&caller->principal, rm))
        return NULL;
    const txc_step_t *begin = txc_tx_offer (self->tx, rm, strtoull (wish.kind, NULL, 16), wish.read_only);
    if (!begin)
        return NULL;

    if (!self->plans)
        self->plans = json_object();
    json_object_set_new (self->plans, rm, json_boolean (wish.read_only));
    return json_pack ("{so so*}", "begin", binding_statements (begin), "prepare",
                      begin->next ? binding_statements (begin->next) : NULL);
}

void plans_offer (transaction_t *self, const caller_t *caller, json_t *wishes, bool is_recorded, json_t *body)
{
    json_t *plans = json_object();
    for (void *at = json_object_iter (wishes); at; at = json_object_iter_next (wishes, at)) {
        wish_t wish;
        s_read_wish (json_object_iter_value (at), &wish); /* plans_check_wishes has accepted it. */
        json_t *plan = s_plan (self, caller, json_object_iter_key (at), wish);
        if (plan)
            json_object_set_new (plans, json_object_iter_key (at), plan);
    }

    /* A single branch is cheaper with a commit in one phase, which no plan has. */
    json_object_set_new (body, "plans", plans);
    json_object_set_new (body, "prepare_from", json_integer (is_recorded ? 1 : 2));
}

/* --- what the program has run -------------------------------------------------------------------- */

typedef struct replies {
    txc_sql_reply_t begin, prepare;
    bool has_prepare;
} replies_t;

static answer_t s_read_replies (json_t *json, replies_t *replies)
{
    json_t *begin, *prepare = NULL;
    json_error_t error;
    if (json_unpack_ex (json, &error, JSON_STRICT, "{so s?o}", "begin", &begin, "prepare", &prepare))
        return api_invalid (&error);

    replies->has_prepare = prepare != NULL;
    answer_t problem = binding_read_reply (begin, &replies->begin);
    return problem.status || !prepare ? problem : binding_read_reply (prepare, &replies->prepare);
}

answer_t plans_check_ran (json_t *ran)
{
    if (!json_is_object (ran))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "ran must be an object, by resource manager");

    answer_t problem = {};
    replies_t replies;
    for (void *at = json_object_iter (ran); at && !problem.status; at = json_object_iter_next (ran, at))
        problem = s_read_replies (json_object_iter_value (at), &replies);
    return problem;
}

static bool s_has_failed (json_t *ran)
{
    return json_object_get (json_object_get (ran, "begin"), "error") != NULL;
}

/* A beginning that has failed stays the binding's task, so that a request for this connection continues it.
 */
static void s_end_plan (transaction_t *self, const char *rm, json_t *ran)
{
    if (self->binding.task == BINDING_ENLIST)
        binding_finish (&self->binding, self->tx);
    if (!ran) {
        txc_tx_offer_end (self->tx, rm, NULL, NULL);
        return;
    }

    replies_t replies;
    s_read_replies (ran, &replies); /* plans_check_ran has accepted it. */
    self->binding.rounds++;
    if (json_is_true (json_object_get (self->plans, rm)))
        self->binding.has_read_only = true;

    int rc = txc_tx_offer_end (self->tx, rm, &replies.begin, replies.has_prepare ? &replies.prepare : NULL);
    if (rc == TXC_OK)
        json_object_set_new (self->rms, rm, json_string ("connection"));
    else if (rc == TXC_PENDING) {
        self->binding.task = BINDING_ENLIST;
        copy_text (self->binding.rm, sizeof self->binding.rm, rm);
    }
}

static bool s_has_only_planned (const transaction_t *self, json_t *ran)
{
    for (void *at = json_object_iter (ran); at; at = json_object_iter_next (ran, at))
        if (!json_object_get (self->plans, json_object_iter_key (at)))
            return false;
    return true;
}

void plans_end (transaction_t *self, json_t *ran)
{
    if (!self->plans)
        return;

    if (!ran || !s_has_only_planned (self, ran))
        txc_tx_set_rollback_only (self->tx,
                                  "after an answer with plans, each PUT and POST needs the member ran, "
                                  "which lists the plans that were used, and no others");
    for (int failed = 0; ran && failed <= 1; failed++)
        for (void *at = json_object_iter (self->plans); at; at = json_object_iter_next (self->plans, at)) {
            json_t *replies = json_object_get (ran, json_object_iter_key (at));
            if (s_has_failed (replies) == failed)
                s_end_plan (self, json_object_iter_key (at), replies);
        }

    json_decref (self->plans);
    self->plans = NULL;
}
