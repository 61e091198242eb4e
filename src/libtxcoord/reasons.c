/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reasons.c - tells operators why a transaction was rolled back.
 *
 * Each daemon sees only a part of a transaction.  An agent whose branch is idle at the time-out cannot know
 * that another database was slow, and no daemon sees the errors on the program's own connections.  So the
 * library sends the coordinator the reason that the program has got, and the console prefers it to all
 * others.
 */
#include "config.h"

#include <string.h>

#include "base/activity_limits.h"
#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/transaction.h"

/* The first error is the reason.  Later ones are usually its consequences. */
static bool s_has_reason (const txc_tx_t *self)
{
    client_report_t facts = tx_facts (self);
    return self->explanation.code != TXC_OK || facts.is_rollback_only || facts.failure.code != TXC_OK;
}

void txc_tx_explain (txc_tx_t *self, const txc_error_info_t *error)
{
    if (!self || !error)
        return;
    MAGIC_CHECK (self, TX_MAGIC);
    if (self->stage != STAGE_OPEN || s_has_reason (self))
        return;

    errinfo_t *explanation = &self->explanation;
    error_set (explanation, error->code, "%s", error->text ? error->text : txc_strerror (error->code));
    explanation->native = error->native;
    copy_text (explanation->sqlstate, sizeof explanation->sqlstate, error->sqlstate);
    copy_text (explanation->rm, sizeof explanation->rm, error->rm);
}

void tx_explain_by_connections (txc_tx_t *self)
{
    for (const enlisted_t *one = self->enlisted; one; one = one->next) {
        const txc_sql_reply_t *last = &one->script.last_error;
        if (tx_is_with_program (self, one) && one->driver.last_error && (last->native || last->sqlstate[0]))
            txc_tx_explain (self, &(txc_error_info_t){.code = TXC_ERM,
                                                      .native = last->native,
                                                      .sqlstate = last->sqlstate,
                                                      .rm = one->script.rm,
                                                      .text = last->text});
    }
}

void tx_report_rollback (txc_tx_t *self, const errinfo_t *error)
{
    errinfo_t reason = self->explanation.code != TXC_OK ? self->explanation : *error;

    /* The agents count a rollback without an error themselves, and every snapshot ends with a rollback. */
    bool is_news = reason.text[0] && !self->snapshot;
    if (!is_news && !self->enlisted && !error_is_outage (&reason))
        return;
    if (!reason.text[0])
        error_set (&reason, TXC_EBRANCH, ACTIVITY_BY_APPLICATION);

    /* The application's driver can give any SQLSTATE, and the leader refuses a frame with an invalid one. */
    if (reason.sqlstate[strspn (reason.sqlstate, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ")])
        reason.sqlstate[0] = '\0';
    if (!name_is_valid (reason.rm))
        reason.rm[0] = '\0';
    msg_t notice = {.type = MSG_ROLLBACK_NOTICE, .route = ROUTE_LEADER, .error = &reason};
    copy_text (notice.rollback_notice.label, sizeof notice.rollback_notice.label, self->label);
    if (gtrid_parse (self->gtrid, strlen (self->gtrid), &notice.gtrid))
        loop_send_notice (&self->engine->loop, &notice);
}

void tx_report_abandonment (txc_tx_t *self)
{
    if (self->stage != STAGE_OPEN || self->role == TX_CALLEE || self->pending == OP_COMMIT)
        return;

    client_report_t facts = tx_facts (self);
    if (facts.failure.code != TXC_OK)
        tx_report_rollback (self, &facts.failure);
    else if (facts.is_rollback_only)
        tx_report_rollback (self, &facts.reason);
}
