/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/handlers/answers.h"

#include "base/check.h"
#include "core/client/protocols/commit.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/queries.h"
#include "core/client/protocols/mixed.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

/* Keeps the first reason why the transaction did not commit. */
static void s_keep_reason (client_tx_t *tx, int code, const errinfo_t *error)
{
    if (!error || code == TXC_OK || tx->error.code != TXC_OK)
        return;

    tx->error = *error;
    if (tx->error.code == TXC_OK)
        tx->error.code = code;
}

static bool s_is_decision (int code)
{
    return code == TXC_OK || code == TXC_ROLLED_BACK;
}

static void s_note_times (client_tx_t *tx, const msg_outcome_t *outcome)
{
    if (outcome->has_times)
        stopwatch_report (&tx->stopwatch, outcome->prepare_ms, outcome->last_voter, outcome->commit_ms);
}

void answers_decision (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DECISION);
    client_tx_t *tx = tx_table_by_gtrid (self->table, &message->gtrid);
    int code = message->outcome.code;
    if (!tx || !client_commit_asks_leader (tx) || tx->outcome != TXC_PENDING)
        return;
    if (!s_is_decision (code) || (code == TXC_OK && tx->state == CLIENT_TX_ROLLING_BACK))
        return;

    s_note_times (tx, &message->outcome);
    stopwatch_decide (&tx->stopwatch, self->context->now_ms);

    if (tx->decision == TXC_PENDING)
        tx->decision = code;
    if (message->error)
        tx->waits = *message->error;

    if (message->outcome.hurry)
        tx->hurry = true;

    enlisted_report_all (self, tx);
    client_commit_limit_wait (self, tx);
    client_commit_advance (self, tx);
}

/* Returns what the leader's answer to ROLLBACK means for the application; TXC_PENDING: nothing yet. */
static int s_rollback_outcome (const client_tx_t *tx, int code)
{
    switch (code) {
    /* The group does not know the session.  The library has never sent COMMIT, so no group can have
     * committed. */
    case TXC_EFOREIGN:
        return TXC_ROLLED_BACK;
    case TXC_OK: /* somebody else has asked for the commit */
        return TXC_UNKNOWN;
    case TXC_FORGOTTEN: /* This tells nothing, so the rollback goes on waiting, unless a decision was heard.
                         */
        return tx->decision == TXC_PENDING ? TXC_PENDING : TXC_UNKNOWN;
    default:
        return code;
    }
}

/* Returns what the leader's answer to COMMIT means for the application. */
static int s_commit_outcome (const client_tx_t *tx, int code)
{
    /* A restored log may have lost the session, together with this outcome. */
    if (code == TXC_EFOREIGN)
        return TXC_UNKNOWN;
    if (code != TXC_FORGOTTEN || tx->decision == TXC_PENDING)
        return code;

    /* The low-water mark has passed the transaction.  All its branches have ended, but the leader has
     * forgotten how.  That is a success only for a caller that waits for nothing but the decision
     * (`decision_logged`). */
    return tx->decision == TXC_OK && tx->decision_logged ? TXC_OK : TXC_UNKNOWN;
}

static bool s_is_final (int code)
{
    return s_is_decision (code) || code == TXC_MIXED || code == TXC_HAZARD || code == TXC_FORGOTTEN;
}

/* Passes an OUTCOME to the parts of this transaction: the handles with which this process has joined it as a
 * called service.  A part waits for an OUTCOME only after it has reported a mixed outcome. */
static void s_answer_parts (client_parts_t *self, const msg_t *message)
{
    client_tx_t *next = tx_table_next_part (self->table, &message->gtrid, NULL);
    for (client_tx_t *part; (part = next) != NULL;) {
        next = tx_table_next_part (self->table, &message->gtrid, part);
        if (mixed_is_unreported (part)) {
            mixed_answered (part, message->outcome.code);
            client_commit_advance (self, part);
        }
    }
}

void answers_outcome (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OUTCOME);
    s_answer_parts (self, message);

    client_tx_t *tx = tx_table_by_gtrid (self->table, &message->gtrid);
    if (!tx || client_tx_is_over (tx)) {
        queries_receive (self->queries, message);
        if (tx && mixed_is_unreported (tx)) {
            mixed_answered (tx, message->outcome.code);
            client_commit_advance (self, tx);
        }
        return;
    }

    if (!client_commit_asks_leader (tx) || tx->outcome != TXC_PENDING)
        return;

    int code = tx->state == CLIENT_TX_COMMITTING ? s_commit_outcome (tx, message->outcome.code)
                                                 : s_rollback_outcome (tx, message->outcome.code);
    if (code == TXC_PENDING) {
        if (message->error)
            tx->waits = *message->error;
        return;
    }

    if (!s_is_final (code) && code != TXC_EINVAL && code != TXC_UNKNOWN) {
        /* The request is refused for now, and is repeated.  The caller hears this reason if it gives up. */
        if (message->error)
            tx->error = *message->error;
        return;
    }

    s_note_times (tx, &message->outcome);
    if (enlisted_holds (tx))
        stopwatch_decide (&tx->stopwatch, self->context->now_ms);

    tx->outcome = code;
    tx->presumed_set = message->outcome.presumed_set;
    s_keep_reason (tx, code, message->error);
    if (tx->decision == TXC_PENDING && s_is_decision (code))
        tx->decision = code;

    if (tx->decision == TXC_PENDING && tx->state == CLIENT_TX_COMMITTING)
        enlisted_leave_prepared (self, tx);
    client_commit_advance (self, tx);
}

/* The library may still have to end the branches that have only read.  This can free tx. */
static void s_end_one_phase (client_parts_t *self, client_tx_t *tx, int code)
{
    tx->outcome = code;
    tx->probe = 0;
    client_commit_advance (self, tx);
}

static void s_end_unknowable (client_parts_t *self, client_tx_t *tx)
{
    error_set (&tx->error, TXC_UNKNOWN,
               "the commit at %s was interrupted, and nobody can tell any more whether it was done: look at "
               "the data (a transaction that begins as \"recorded\" can always tell)",
               client_tx_writer (tx)->ref.rm);
    s_end_one_phase (self, tx, TXC_UNKNOWN);
}

/*
 * The agent has found no marker of a one-phase commit.
 *
 * That proves a rollback only if the marker cannot have been swept.  The sweep
 * deletes it when the session is closed, or when its low-water mark passes the transaction.
 * So the library now asks the leader, and believes the agent if neither has
 * happened by then.  Until that answer arrives, the agent is asked again.
 */
static void s_unmarked (client_parts_t *self, client_tx_t *tx, const msg_t *message)
{
    session_t *session = client_sessions_find (self->sessions, tx->gtrid.session);
    if (!session) {
        s_end_unknowable (self, tx);
        return;
    }

    s_keep_reason (tx, TXC_ROLLED_BACK, message->error);
    tx->probe_epoch = message->epoch;
    tx->probe = session_probe (session);
}

void answers_probed (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_ALIVE && message->session_alive.code == TXC_OK);
    TX_TABLE_EACH (self->table, tx) {
        if (tx->state != CLIENT_TX_ONE_PHASE || tx->gtrid.session != message->session_alive.session)
            continue;

        /* An answer that is older than the agent's proves nothing. */
        if (!tx->probe || message->session_alive.probe < tx->probe)
            continue;

        /* Another leader may have a restored log, in which a closed session is open again. */
        if (epoch_compare (message->epoch, tx->probe_epoch) != 0)
            continue;

        if (message->session_alive.low > tx->gtrid.n)
            s_end_unknowable (self, tx);
        else
            s_end_one_phase (self, tx, TXC_ROLLED_BACK);
    }
}

static void s_one_phase_ended (client_parts_t *self, client_tx_t *tx, const msg_t *message)
{
    int code = message->branch_ended.code;

    /* That the agent does not know the branch proves a rollback only if the commit was requested once.
     * Otherwise another copy of the request may have committed the branch. */
    if (code == TXC_ENOTA && client_tx_writer (tx)->asked_once)
        code = TXC_ROLLED_BACK;

    if (code == TXC_ROLLED_BACK && message->branch_ended.unmarked)
        s_unmarked (self, tx, message);
    else if (s_is_final (code)) {
        s_keep_reason (tx, code, message->error);
        s_end_one_phase (self, tx, code);
    } else if (code == TXC_UNKNOWN || code == TXC_EPROTO)
        s_end_unknowable (self, tx);
}

static void s_canceled (client_tx_t *tx, client_branch_t *branch, const msg_t *message)
{
    if (message->branch_ended.code != TXC_PENDING) {
        client_tx_note_lasting_write (tx, message->error);
        branch->phase = BRANCH_ENDED; /* also if the agent does not know the branch */
        return;
    }

    /* The branch may be prepared.  It is reported as a yes vote, so that the leader rolls it back, and delays
     * its answer until the branch has ended. */
    branch->phase = BRANCH_LEFT;
    branch->ref.token = message->token;
    branch->ref.vote = VOTE_YES;
    tx->by_leader = true;
}

void answers_branch_ended (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_BRANCH_ENDED);
    client_tx_t *tx = tx_table_by_gtrid (self->table, &message->gtrid);
    if (!tx || client_tx_is_over (tx))
        return;

    /* A branch whose first statement has got no answer does not know its token yet. */
    client_branch_t *branch = client_tx_branch_with_token (tx, message->rm, message->token);
    if (!branch)
        branch = client_tx_branch_with_token (tx, message->rm, 0);
    if (!branch)
        return;

    if (tx->state == CLIENT_TX_ONE_PHASE && branch->phase == BRANCH_COMMITTING) {
        if (tx->outcome == TXC_PENDING)
            s_one_phase_ended (self, tx, message);
        return;
    }

    bool is_with_agent =
        branch->enlisted.state == ENLISTED_NONE || branch->enlisted.state == ENLISTED_IN_DOUBT;
    if (!is_with_agent && branch->enlisted.state != ENLISTED_DETACHED)
        return;

    const msg_branch_ended_t *ended = &message->branch_ended;
    if (ended->has_times)
        stopwatch_report (&tx->stopwatch, ended->prepare_ms, ended->last_voter, ended->commit_ms);
    tx->stopwatch.last_to_end = branch->ref.token;

    if (tx->state == CLIENT_TX_COMMITTING && message->branch_ended.code == TXC_OK)
        branch->phase = BRANCH_ENDED;
    else if (branch->phase == BRANCH_CANCELING)
        s_canceled (tx, branch, message);
    client_commit_advance (self, tx);
}
