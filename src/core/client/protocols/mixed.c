/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/mixed.h"

#include <string.h>

#include "base/check.h"
#include "core/client/protocols/enlisted.h"

static bool s_is_mixed (int code)
{
    return code == TXC_MIXED || code == TXC_HAZARD;
}

bool mixed_is_unreported (const client_tx_t *tx)
{
    return s_is_mixed (tx->code) && !s_is_mixed (tx->outcome);
}

int mixed_of_lasting_write (const errinfo_t *error)
{
    if (strcmp (error->sqlstate, SQLSTATE_LASTING_WRITE) == 0)
        return TXC_MIXED;
    return strcmp (error->sqlstate, SQLSTATE_POSSIBLE_LASTING_WRITE) == 0 ? TXC_HAZARD : TXC_OK;
}

/* Returns the branch whose lasting write is the reason of the rollback, or NULL. */
static const client_branch_t *s_lasting_writer (client_tx_t *tx)
{
    return mixed_of_lasting_write (&tx->error) != TXC_OK ? client_tx_branch (tx, tx->error.rm) : NULL;
}

void mixed_take_lasting_write (client_tx_t *tx)
{
    const client_branch_t *branch = s_lasting_writer (tx);
    if (tx->code != TXC_ROLLED_BACK || !branch)
        return;

    tx->code = mixed_of_lasting_write (&tx->error);
    bool can_report = tx->gtrid.mode == MODE_2PC && branch->ref.token && (!tx->joined || branch->ref.voucher);
    if (!can_report) /* The leader would refuse the report. */
        tx->outcome = tx->code;
}

void mixed_take_from_callees (client_tx_t *tx)
{
    if (tx->callee_outcome == TXC_OK)
        return;

    /* The callee reports its own mixed outcome to the leader.  Setting `outcome` keeps this process from
     * reporting it, too, unless it has a mixed outcome of its own. */
    if (!s_is_mixed (tx->code))
        tx->outcome = tx->callee_outcome;
    if (tx->code != TXC_MIXED)
        tx->code = tx->callee_outcome;
}

uint64_t mixed_send_due (client_parts_t *self, client_tx_t *tx)
{
    ASSERT (mixed_is_unreported (tx));
    if (tx->retry.due_ms > self->context->now_ms)
        return tx->retry.due_ms;

    uint32_t tries = context_try_leader (self->context, &tx->retry);
    tx->retry.due_ms = self->context->now_ms + context_backoff (self->context, tries);

    const client_branch_t *branch = s_lasting_writer (tx);
    if (!branch)
        branch = enlisted_mixed_branch (tx);
    errinfo_t *why = update_alloc (self->context->update, sizeof *why);
    *why = tx->error;
    msg_t *message = update_message (self->context->update, MSG_MIXED_REPORT, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);
    message->error = why;
    message->mixed_report.is_hazard = tx->code == TXC_HAZARD;
    message->mixed_report.voucher = branch->ref.voucher;
    return tx->retry.due_ms;
}

void mixed_answered (client_tx_t *tx, int code)
{
    ASSERT (mixed_is_unreported (tx));

    /* A log that lacks the session can never accept the report. */
    if (s_is_mixed (code) || code == TXC_EFOREIGN)
        tx->outcome = tx->code;
}
