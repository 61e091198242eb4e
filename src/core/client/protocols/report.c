/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.c - chooses the answer to a commit or a rollback.
 *
 * - "Committed" waits until every branch has ended, or with TXC_DECISION_LOGGED only for the decision.  If
 *   the second phase takes long, the low-water mark passes the transaction meanwhile, so that one silent
 *   database does not use up the session.
 * - "Rolled back" waits until the branches that had voted yes are rolled back.  If one of them stays
 *   silent, the answer is TXC_UNKNOWN, because somebody may have committed it by hand.
 * - "Mixed" means that a branch has ended against the decision.  An answer can come before txcoord has
 *   noticed that: with TXC_DECISION_LOGGED, to a query for the outcome, or in a rollback before that
 *   branch's vote has arrived.
 *
 * After a lost reply, a transaction that has only read can be answered "rolled back" after "committed".
 * Both answers are true, because it has changed nothing.
 */
#include "core/client/protocols/report.h"

static void s_complete (client_parts_t *self, uint64_t operation, int code, const errinfo_t *error,
                        client_stage_t stage)
{
    bool has_error = code != TXC_OK && error && error->code != TXC_OK;
    completion_t *completion = context_complete (self->context, operation, code, has_error ? error : NULL);
    if (completion)
        completion->number = stage;
}

static bool s_is_commit (client_request_t request)
{
    return request == REQUEST_COMMIT || request == REQUEST_COMMIT_OR_DECISION;
}

/* Returns why the transaction is rolled back.  After a failed statement, the first reason may be only a
 * consequence of it.  But a cancellation, a final reason, or the reason of a transaction that has called
 * services, can forbid another try, and so stays. */
static errinfo_t s_reason (const client_tx_t *tx)
{
    const errinfo_t *failure = client_tx_failure (tx);
    bool must_stay = tx->exported || tx->error.code == TXC_ECANCELED || tx->is_reason_final;
    errinfo_t reason = failure && !must_stay ? *failure : tx->error;
    client_tx_classify (tx, &reason);
    return reason;
}

static void s_tell_outcome (client_parts_t *self, const client_tx_t *tx, uint64_t operation,
                            client_request_t request, client_stage_t stage)
{
    int code = tx->code;
    errinfo_t error = code == TXC_ROLLED_BACK ? s_reason (tx) : tx->error;

    /* Every snapshot ends with a rollback.  Its commit succeeds if no error has caused that. */
    if (tx->snapshot && s_is_commit (request) && code == TXC_ROLLED_BACK && error.code == TXC_OK)
        code = TXC_OK;

    /* A later loss of knowledge does not take a decision back. */
    if (code == TXC_UNKNOWN && tx->was_told_committed)
        code = TXC_OK;
    s_complete (self, operation, code, &error, stage);
}

void report_end (client_parts_t *self, const client_tx_t *tx, uint64_t operation, client_request_t request)
{
    s_tell_outcome (self, tx, operation, request, STAGE_ENDED);
}

bool report_settles (const client_tx_t *tx)
{
    return tx->operation && tx->request == REQUEST_COMMIT_OR_DECISION && client_tx_unapplied (tx).n > 0;
}

/* Nobody has requested a commit, so the transaction will never be committed. */
static void s_tell_last_word (client_parts_t *self, const client_tx_t *tx)
{
    /* A call without a receipt may have committed by itself.  So the error must not be retryable. */
    errinfo_t reason = s_reason (tx);
    if (tx->exported)
        reason.code = TXC_ECALL;
    s_complete (self, tx->operation, TXC_ROLLED_BACK, &reason, STAGE_ENDED);
}

void report_unfinished (client_parts_t *self, client_tx_t *tx, const errinfo_t *why)
{
    if (tx->request == REQUEST_LAST_WORD)
        s_tell_last_word (self, tx);
    else if (tx->request == REQUEST_ROLLBACK)
        s_complete (self, tx->operation, TXC_UNKNOWN, why, STAGE_OPEN);
    else
        s_complete (self, tx->operation, tx->was_told_committed ? TXC_OK : TXC_UNKNOWN, why, STAGE_SUSPENDED);
    tx->operation = 0;
}

/* Another commit can wait for the connection.  Otherwise the program must discard it. */
void report_silent_connection (client_parts_t *self, client_tx_t *tx, const char *rm)
{
    if (client_tx_is_over (tx) && tx->request == REQUEST_COMMIT_OR_DECISION) {
        s_tell_outcome (self, tx, tx->operation, tx->request, STAGE_SUSPENDED);
        tx->operation = 0;
        return;
    }

    if (report_settles (tx))
        tx->was_told_committed = true;
    errinfo_t why;
    error_set (&why, TXC_UNKNOWN, "the enlisted connection of \"%s\" has not answered yet", rm);
    report_unfinished (self, tx, &why);
}

client_report_t report_facts (const client_tx_t *tx)
{
    if (!tx)
        return (client_report_t){.failed_statement = -1};

    const errinfo_t *failure = client_tx_failure (tx);
    bool rolls_back = tx->state == CLIENT_TX_ROLLING_BACK || tx->state == CLIENT_TX_ROLLED_BACK;
    return (client_report_t){.gtrid = tx->gtrid,
                             .is_rollback_only = tx->rollback_only || rolls_back,
                             .failed_statement = tx->failed_statement,
                             .failure = failure ? *failure : (errinfo_t){0},
                             .reason = tx->error,
                             .unapplied = client_tx_unapplied (tx)};
}
