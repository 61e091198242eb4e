/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/report.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/pools/batched.h"
#include "libtxcoord/transaction.h"

static const char *const *s_list (const rm_names_t *names, const char *list[BRANCHES_MAX + 1])
{
    for (uint32_t i = 0; i < names->n; i++)
        list[i] = names->all[i];
    list[names->n] = NULL;
    return list;
}

/* Derives the public struct from the other members. */
static void s_publish (report_t *self, int outcome)
{
    txc_error_info_t error = client_error_info (&self->error, self->gtrid);
    self->public = (txc_report_t){.outcome = outcome,
                                  .may_be_committed = outcome != TXC_ROLLED_BACK && outcome != TXC_PENDING,
                                  .may_retry = outcome == TXC_ROLLED_BACK && txc_error_is_retryable (&error),
                                  .failed_statement = -1,
                                  .error = error,
                                  .discard = s_list (&self->discard, self->discard_list),
                                  .unapplied = s_list (&self->unapplied, self->unapplied_list)};
}

void report_refusal (report_t *self, const errinfo_t *error)
{
    self->error = *error;
    self->gtrid[0] = '\0';
    self->discard.n = self->unapplied.n = 0;
    s_publish (self, TXC_ROLLED_BACK);
}

/* A refused call after the end must not hide the reason of the end. */
static void s_copy_error (report_t *self, const txc_tx_t *tx, const errinfo_t *failure)
{
    self->error = tx->outcome == TXC_PENDING ? tx->error : tx->reason;
    if (failure->code != TXC_OK && tx->outcome == TXC_PENDING)
        self->error = *failure;

    if (tx->outcome == TXC_OK)
        memset (&self->error, 0, sizeof self->error);
    else if (tx->outcome != TXC_PENDING && self->error.code == TXC_OK)
        self->error.code = tx->outcome;
}

void report_describe (report_t *self, const txc_tx_t *tx)
{
    client_report_t facts = tx_facts (tx);
    s_copy_error (self, tx, &facts.failure);
    copy_text (self->gtrid, sizeof self->gtrid, tx->gtrid);
    bool has_shared = tx->batched && tx->batched->state == BATCHED_OVER;
    self->unapplied = has_shared ? tx->batched->end.unapplied : facts.unapplied;

    self->discard.n = 0;
    for (const enlisted_t *one = tx->enlisted; one && self->discard.n < BRANCHES_MAX; one = one->next)
        if (!one->is_reusable)
            copy_text (self->discard.all[self->discard.n++], sizeof *self->discard.all, one->script.rm);

    s_publish (self, tx->outcome);
    self->public.failed_statement = facts.failed_statement;
    self->public.work_result = tx->work_result;
    if (tx->cancel.state == CANCEL_REQUESTED)
        self->public.may_retry = 0;

    /* A commit that is still running can succeed, and so can the parent's commit after a fork. */
    if (tx->pending == OP_COMMIT || (tx->outcome == TXC_PENDING && engine_is_inherited (tx->engine)))
        self->public.may_be_committed = 1;
}

const txc_report_t *txc_tx_report (txc_tx_t *self)
{
    static _Thread_local report_t of_nothing;
    if (!self) { /* txc_tx_begin has failed, and the program has gone on. */
        errinfo_t error = client_last_error();
        report_refusal (&of_nothing, &error);
        return &of_nothing.public;
    }

    MAGIC_CHECK (self, TX_MAGIC);
    report_describe (&self->report, self);
    return &self->report.public;
}

const txc_timings_t *txc_tx_timings (txc_tx_t *self)
{
    static const txc_timings_t none = {.slowest_rm = ""};
    if (!self)
        return &none;
    MAGIC_CHECK (self, TX_MAGIC);
    if (engine_is_inherited (self->engine))
        return &none;

    const client_t *core = loop_lock (&self->engine->loop);
    timings_t timings = client_timings (core, self->handle, shell_now_ms());
    loop_unlock (&self->engine->loop);

    copy_text (self->slowest_rm, sizeof self->slowest_rm, timings.slowest_rm);
    self->timings = (txc_timings_t){.waiting_ms = timings.waiting_ms,
                                    .has_phases = timings.has_phases,
                                    .prepare_ms = timings.prepare_ms,
                                    .decision_ms = timings.decision_ms,
                                    .commit_ms = timings.commit_ms,
                                    .slowest_rm = self->slowest_rm};
    return &self->timings;
}
