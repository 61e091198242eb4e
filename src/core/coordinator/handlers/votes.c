/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/votes.h"

#include <string.h>

#include "base/check.h"
#include "core/coordinator/context.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/last.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/barriers.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"

/* The deadline is extended this often while a database that must accept the log is unreachable. */
enum { EXTENSIONS = 6 };

void votes_go_on (leadership_t *self, gtx_t *gtx)
{
    /* Without a branch there are no participants and no votes, so the record alone decides in every mode. */
    const protocol_t *protocol = gtx->n_branches > 0 ? protocol_of (self, &gtx->gtrid) : self->two_phase;
    if (gtx_is_agreed (gtx))
        protocol->agreed (self, gtx);
    else if (!last_resource_try (self, gtx))
        orders_send_due (self, gtx);
}

/* True if a yes must not decide the transaction yet.  A Commit with conditions on the key-value store becomes
 * an Abort if one of them fails.  That could contradict an earlier Commit which a restored log lacks, so the
 * vote counts only when its database has accepted the log. */
static bool s_is_held_back (const leadership_t *self, const gtx_t *gtx, const char *rm)
{
    return gtx->items && databases_rm_state (self->databases, rm) != RM_STATE_ACCEPTED &&
           log_trust (self->trust, &gtx->gtrid) < TRUST_CERTAIN;
}

/* True if a vote that the library has passed on counts.  An enlisted branch has run no statement at the
 * agent. */
static bool s_passed_vote_counts (const leadership_t *self, const branch_ref_t *ref)
{
    if (ref->voucher) /* A receipt is no vote: the agent must find the branch. */
        return false;

    /* `count` is the number of statements that the agent has run. */
    bool is_enlisted = ref->count == 0;
    bool is_current = epoch_compare (ref->vote_epoch, self->context->epoch) == 0;
    if (ref->vote == VOTE_READ_ONLY)
        return is_enlisted || (is_current && databases_server_of (self->databases, ref->rm));
    return ref->vote == VOTE_YES && is_current &&
           databases_accepts_lock (self->databases, ref->rm, ref->lock);
}

void votes_take_from_request (leadership_t *self, gtx_t *gtx, const msg_t *message)
{
    ASSERT (message->type == MSG_COMMIT && gtx->state == GTX_PREPARING);
    if (!protocol_of (self, &gtx->gtrid)->votes_travel)
        return;

    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        const branch_ref_t *ref = &message->commit.branches[i];
        int index = gtx_find (gtx, ref->rm, ref->token);
        if (index < 0 || gtx->branches[index].vote != VOTE_NONE)
            continue;

        /* `ref.vote` is only the client's claim that the branch is prepared, which makes a rollback wait for
         * it; `vote` is what decides.  The claim is dropped for a resource manager that was never up, where
         * no branch can be. */
        if (!state_rm (self->state, ref->rm))
            gtx->branches[index].ref.vote = VOTE_NONE;
        if (ref->token == 0)
            continue; /* no library sends this token, and no agent would acknowledge its commit */
        if (!s_passed_vote_counts (self, ref) || s_is_held_back (self, gtx, ref->rm))
            continue;

        gtx->branches[index].vote = ref->vote;
        gtx->branches[index].ref.marked = ref->marked;
        if (ref->vote == VOTE_YES)
            barriers_add (self->barriers, &gtx->branches[index]);
    }
}

/* True if an agent's vote counts.  A yes, or VOTE_NO_NOT_FINAL ("the branch is not here"), is true only of
 * the server on which the agent holds this lock.  An open branch votes read-only or a final no without asking
 * the database, so the lock does not matter for these votes.  The exception is a last resource. */
static bool s_vote_counts (const leadership_t *self, const gtx_t *gtx, const msg_t *message)
{
    bool is_from_memory = message->vote.vote == VOTE_READ_ONLY || message->vote.vote == VOTE_NO;
    if (is_from_memory && gtx->state != GTX_LAST_ASKED)
        return databases_server_of (self->databases, message->rm) != NULL;
    return databases_accepts_lock (self->databases, message->rm, message->vote.lock) &&
           !s_is_held_back (self, gtx, message->rm);
}

/* A branch is gone that an earlier leader may have had prepared.  Then somebody may have ended the others by
 * hand, too, so the answer to a rollback waits for their reports (gtx_is_awaited). */
static void s_await_unvoted (const leadership_t *self, gtx_t *gtx)
{
    const state_session_t *session = state_session (self->state, gtx->gtrid.session);
    if (!session || session->slot > self->context->lead_slot)
        return;

    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        if (branch->vote == VOTE_NONE && branch->ref.vote == VOTE_NONE &&
            state_rm (self->state, branch->ref.rm))
            branch->ref.vote = VOTE_YES;
    }
}

void votes_receive (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_VOTE);
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    int index = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    bool is_this_epoch = epoch_compare (message->epoch, self->context->epoch) == 0;
    if (index >= 0 && !s_vote_counts (self, gtx, message)) {
        context_reject (self->context, message,
                        "the vote is not from the database's accepted agent: it is requested again");
        return;
    }

    if (index >= 0 && is_this_epoch && gtx->state == GTX_LAST_ASKED && index == gtx->last) {
        last_vote (self, gtx, message);
        return;
    }
    if (index >= 0 && message->vote.vote == VOTE_YES && message->vote.marked && !gtx_is_committed (gtx))
        gtx->branches[index].ref.vote = VOTE_YES; /* Also a late yes makes a rollback wait for its branch. */
    if (index < 0 || !is_this_epoch || gtx->state != GTX_PREPARING) {
        context_reject (self->context, message, "nobody waits for this vote");
        return;
    }

    gtx_branch_t *branch = &gtx->branches[index];
    const protocol_t *protocol = protocol_of (self, &gtx->gtrid);
    if (protocol->participants_decide && message->vote.vote == VOTE_YES &&
        epoch_compare (message->vote.cast, self->context->epoch) != 0) {
        /* The branch is prepared, but it has voted for an earlier leader, which may have sent PreCommit. */
        branch->ref.vote = VOTE_YES;

        /* While a marker of this transaction questions the log, the group abstains.  It goes on asking for
         * votes, which may show that the transaction is torn. */
        if (!heuristic_unrecorded_commit (self, gtx) ||
            log_trust (self->trust, &gtx->gtrid) >= TRUST_UNCHECKED)
            protocol->terminate (self, gtx);
        return;
    }

    if (branch->vote == VOTE_YES && message->vote.vote == VOTE_YES)
        return; /* A repeated yes must not wait at the barrier again. */

    gtx_time_vote (gtx, branch, self->context->now_ms);
    branch->vote = message->vote.vote;
    list_remove (&branch->barrier.link);
    switch (message->vote.vote) {
    case VOTE_YES:
    case VOTE_READ_ONLY:
        branch->ref.marked = message->vote.marked;
        branch->ref.read_only = message->vote.read_only;
        branch->has_committed = message->vote.has_committed;
        if (branch->vote == VOTE_YES)
            barriers_add (self->barriers, branch);

        if (gtx_is_agreed (gtx))
            protocol->agreed (self, gtx);
        else
            last_resource_try (self, gtx);
        break;
    case VOTE_NO: /* a final no: the branch can never be prepared */
        gtx_set_reason (gtx, message->error);
        protocol->refused (self, gtx);
        break;
    case VOTE_NO_NOT_FINAL: /* the branch may still be prepared, so an Abort must be recorded first */
        if (!log_trust_may_abort (self->trust, gtx)) {
            /* An abort is not safe yet: the branch may have committed, and a sweep may have deleted the
             * marker. */
            branch->vote = VOTE_NONE;
            if (message->vote.is_absent)
                heuristic_tell_if_torn (self, gtx, branch);
            break;
        }
        if (message->vote.is_absent)
            s_await_unvoted (self, gtx);
        gtx_set_reason (gtx, message->error);
        protocol->give_up (self, gtx);
        break;
    default:
        branch->vote = VOTE_NONE;
        context_reject (self->context, message, "no vote");
    }
}

static void s_wake (leadership_t *self, gtx_t *gtx, const char *rm)
{
    if (last_resource_try (self, gtx))
        return;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];

        /* A branch without any try is not due yet: its library has some time left. */
        if (strcmp (branch->ref.rm, rm) != 0 || branch->retry.tries == 0 ||
            orders_needed_by (self, gtx, branch) == MSG_NONE)
            continue;

        branch->retry.due_ms = 0;
        branch->retry.tries = 0;
        orders_send_due (self, gtx);
    }
}

void votes_wake (leadership_t *self, const char *rm)
{
    HASH_EACH (gtx_table_all (self->table), gtx_t, gtx)
        s_wake (self, gtx, rm);
}

void votes_void (leadership_t *self, gtx_t *gtx, gtx_branch_t *branch)
{
    list_remove (&branch->barrier.link);
    branch->ref.vote = VOTE_YES;
    branch->vote = VOTE_NONE;
    branch->has_committed = false;
    branch->retry = (retry_t){0};
    orders_send_due (self, gtx);
}

void votes_void_all (leadership_t *self, const char *rm)
{
    HASH_EACH (gtx_table_all (self->table), gtx_t, gtx) {
        for (uint32_t i = 0; gtx->state == GTX_PREPARING && i < gtx->n_branches; i++)
            if (gtx->branches[i].vote == VOTE_YES && strcmp (gtx->branches[i].ref.rm, rm) == 0)
                votes_void (self, gtx, &gtx->branches[i]);
    }
}

static void s_time_out (leadership_t *self, gtx_t *gtx)
{
    errinfo_t error;
    error_set (&error, TXC_ETIMEDOUT, "the time-out passed before every branch had voted");
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx_branch_awaits_standbys (&gtx->branches[i]))
            error_set (&error, TXC_ETIMEDOUT,
                       "the time-out passed before the standbys of %s had the transaction",
                       gtx->branches[i].ref.rm);

    gtx_set_reason (gtx, &error);
    protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
}

void votes_timer (leadership_t *self, gtx_t *gtx)
{
    if (gtx->state != GTX_PREPARING && gtx_is_open (gtx)) {
        protocol_of (self, &gtx->gtrid)->timer (self, gtx);
        return;
    }

    bool waits = gtx->state == GTX_PREPARING;
    if (waits && gtx->deadline_ms <= self->context->now_ms && !log_trust_may_abort (self->trust, gtx)) {
        gtx->deadline_ms = self->context->now_ms + self->context->config.retry_max_ms;

        /* The client is told "unknown", so that its low-water mark can pass the transaction.  The branches
         * ask later, and wait until the missing database has accepted the log. */
        if (gtx->extended++ == EXTENSIONS && protocol_of (self, &gtx->gtrid)->may_be_unknown) {
            phase2_unknown (self, gtx);
            return;
        }
    }

    if (waits && gtx->deadline_ms <= self->context->now_ms) {
        s_time_out (self, gtx);
        return;
    }

    /* Repeat what is unanswered: the decision, if there is one, and each branch's order, which may be
     * Prepare. */
    replies_tell_decision (self, gtx);
    phase2_go_on (self, gtx);
}

void votes_session_closed (leadership_t *self, const state_session_t *session)
{
    INVARIANT (session->closed);
    GTX_EACH_OF_SESSION (self->table, session->number, gtx) {
        if (protocol_of (self, &gtx->gtrid)->participants_decide) {
            if (gtx->state == GTX_PREPARING)
                protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
        } else if (gtx->state == GTX_PREPARING && !log_trust_may_abort (self->trust, gtx)) {
            phase2_unknown (self, gtx);
        } else if (gtx->state == GTX_PREPARING) {
            errinfo_t error;
            error_set (&error, TXC_ESESSION, "the session was closed before the transaction was decided");
            gtx_set_reason (gtx, &error);
            phase2_rolled_back (self, gtx);
        } else if (gtx->state == GTX_TOLD) {
            gtx_table_remove (self->table, gtx);
        }
    }
}

void votes_session_lost (leadership_t *self, const state_session_t *session)
{
    GTX_EACH_OF_SESSION (self->table, session->number, gtx) {
        if (gtx->state != GTX_PREPARING)
            continue;

        /* Participants end the transaction by themselves, and its client's next request is told "unknown". */
        if (protocol_of (self, &gtx->gtrid)->participants_decide)
            gtx_table_forget (self->table, gtx);
        else
            phase2_unknown (self, gtx);
    }
}
