/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/commit.h"

#include <string.h>

#include "base/check.h"
#include "core/coordinator/handlers/callees.h"
#include "base/mem.h"
#include "core/coordinator/context.h"
#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/protocols/explain.h"
#include "core/coordinator/protocols/kv_records.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/coordinator/tables/sessions.h"

/* Handles a commit request for a transaction that is already rolled back.  This leader does not know how the
 * branches have ended, so it asks them.  Returns false if the client does not need to know. */
static bool s_roll_back_again (leadership_t *self, const msg_t *message, const errinfo_t *reason)
{
    if ((message->commit.decision_logged || message->commit.n_branches == 0) && !message->body)
        return false;

    vouched_t vouched;
    callees_check (self, message, &vouched);
    if (vouched.code == TXC_ENOTREADY && !message->commit.decision_logged) {
        context_reject (self->context, message,
                        "a callee's database has no agent yet: the application asks again");
        return true;
    }
    gtx_t *gtx = phase2_begin_again (self, message, vouched.branches, vouched.n);
    if (!gtx)
        return state_session (self->state, message->gtrid.session) != NULL;

    gtx->decision_logged = message->commit.decision_logged;
    if (message->body && !message->denied) /* The reason could name entries that the client may not read. */
        kv_records_set_reason (self, gtx, message->body, false);

    gtx_set_reason (gtx, reason);
    phase2_rolled_back (self, gtx);
    return true;
}

/* Tells a waiting client what its commit waits for, so that the client can report this if it gives up.  Such
 * a message must not follow a final answer of another leader.  That is possible if this leader has no lease,
 * or if it has found an Abort record from before its own rollback (`recovered`). */
static void s_send_reason_of_delay (leadership_t *self, const gtx_t *gtx)
{
    errinfo_t error;
    bool commits = gtx->state == GTX_COMMITTING;
    bool is_awaited = gtx->answer == TXC_PENDING && gtx->route;
    bool knows_best = !gtx->recovered && paxos_has_lease_at (self->context->paxos, self->context->now_ms);
    if (!is_awaited || !knows_best || !explain_delay (self, gtx, &error))
        return;

    msg_t *message = replies_answer (self, gtx->route, &gtx->gtrid, commits ? TXC_OK : TXC_PENDING, &error);
    if (commits)
        message->type = MSG_DECISION;
}

/* Answers a repeated request from the recorded or kept outcome.  True if it was answered. */
static bool s_answer_repeated (leadership_t *self, const msg_t *message)
{
    if (gtx_table_find (self->table, &message->gtrid)) {
        vouched_t vouched;
        callees_check (self, message, &vouched);
        if (!phase2_admit_request (self, &message->gtrid, vouched.branches, vouched.n)) {
            context_reject (self->context, message,
                            "a rollback runs without its branches: the application asks again");
            return true;
        }
    }

    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    if (gtx) {
        if (message->commit.decision_logged)
            gtx->decision_logged = true;
        if (gtx->state ==
            GTX_COMMITTING) /* The client may have missed BRANCH_ENDED, so the leader answers. */
            gtx->tell_client = false;

        if (gtx->answer != TXC_PENDING)
            replies_answer (self, message->route, &gtx->gtrid, gtx->answer, gtx->error);
        else if (gtx->state == GTX_COMMITTING && gtx->decision_logged)
            replies_answer (self, message->route, &gtx->gtrid, TXC_OK, gtx->error);
        else {
            gtx->route = message->route;
            s_send_reason_of_delay (self, gtx);
        }

        phase2_take_enlisted (gtx, message->commit.branches, message->commit.n_branches);
        if (gtx_is_with_library (gtx))
            replies_tell_decision (self, gtx);
        for (uint32_t i = 0; i < gtx->n_branches; i++)
            replies_tell_branch_ended (self, gtx, &gtx->branches[i]);

        if (gtx->state == GTX_PREPARING) {
            votes_take_from_request (self, gtx, message);
            votes_go_on (self, gtx);
        } else if (gtx->state == GTX_COMMITTING || gtx->state == GTX_ABORTING)
            phase2_go_on (self, gtx);
        return true;
    }

    decision_t decision;
    bool decided = state_recall (self->state, &message->gtrid, &decision);
    if (!decided)
        return false;

    /* The Abort record has no reason.  Without one, the program could not know that another try is safe. */
    errinfo_t reason;
    error_set (
        &reason, TXC_EBRANCH,
        "the transaction was rolled back before this request: by a former leader, by an operator, after "
        "a lost connection, or because its time-out, or the limit of its key (timeout= in the keyring), "
        "has passed");
    if (decision.commit || !s_roll_back_again (self, message, &reason))
        replies_answer (self, message->route, &message->gtrid, decision.code, NULL);
    return true;
}

/* True if the branches of this commit request can decide without the group. */
static bool s_has_participants (const leadership_t *self, const msg_t *message)
{
    return protocol_of (self, &message->gtrid)->participants_decide && message->commit.n_branches > 0;
}

/* True if there is no reason to send this commit request: it has no branch, no item, and needs no record. */
static bool s_is_pointless (const msg_t *message)
{
    return message->commit.n_branches == 0 && !message->body && !message->gtrid.recorded;
}

/* True if a three-phase commit counts as committed here, but with none of the branches of this request.  The
 * group may learn such a commit from any agent before the request arrives.  A real participant knows the
 * token of a branch that the request lists, and an agent that lies cannot guess one. */
static bool s_is_invented (const leadership_t *self, const msg_t *message)
{
    if (!s_has_participants (self, message))
        return false;

    const gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    decision_t decision;
    bool commits;
    if (gtx)
        commits = gtx->state == GTX_COMMIT_LOGGING || gtx_is_committed (gtx);
    else
        commits = state_recall (self->state, &message->gtrid, &decision) && decision.code == TXC_OK;
    if (!commits)
        return false;

    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        const branch_ref_t *ref = &message->commit.branches[i];
        bool is_known = gtx ? gtx_find (gtx, ref->rm, ref->token) >= 0
                            : decision_commits (&decision, ref->rm, ref->token);
        if (is_known)
            return false;
    }
    return true;
}

static void s_refuse (leadership_t *self, const msg_t *message, int code, const char *why)
{
    errinfo_t error;
    self->context->refused++;
    error_set (&error, code, "%s", why);
    replies_answer (self, message->route, &message->gtrid, code, &error);
}

/* Answers a request for a transaction that can no longer get a Commit. */
static void s_refuse_late (leadership_t *self, const msg_t *message, absence_t meaning)
{
    /* In an open session, only an old copy of a request is below the low-water mark.  Its transaction may
     * have committed without a record, because it has only read. */
    if (state_of_session (self->state, message->gtrid.session) == SESSION_OPEN) {
        s_refuse (self, message, TXC_FORGOTTEN, "the outcome of this transaction is no longer kept");
        return;
    }

    if (meaning == ABSENCE_UNCHECKED) {
        context_reject (self->context, message,
                        "not every database has accepted the log yet: the application asks again");
        return;
    }

    bool needs_record = message->commit.n_branches >= 2 || message->gtrid.recorded || message->body;
    errinfo_t reason;
    error_set (&reason, needs_record ? TXC_ROLLED_BACK : TXC_UNKNOWN,
               "the session was closed before the transaction was decided");
    msg_t without_items = *message; /* They are not the reason. */
    without_items.body = NULL;
    if (!needs_record || !s_roll_back_again (self, &without_items, &reason))
        s_refuse (self, message, reason.code, reason.text);
}

/* Checks that a transaction without an outcome can still get one.  If not, refuses the request. */
static bool s_admit_missing (leadership_t *self, const msg_t *message)
{
    evidence_t evidence = {.has_no_participants = message->commit.n_branches == 0};
    absence_t meaning = presumed_abort_meaning (self, &message->gtrid, evidence);
    switch (meaning) {
    case ABSENCE_OPEN:
    case ABSENCE_PARTICIPANTS_DECIDE:
        return true;
    case ABSENCE_FOREIGN:
        s_refuse (self, message, TXC_EFOREIGN, "this group never opened that session");
        break;
    case ABSENCE_LOST:
        s_refuse (self, message, TXC_UNKNOWN, "the coordinator's log was restored from an older copy");
        break;
    case ABSENCE_FORGOTTEN:
    case ABSENCE_UNREPORTED:
        s_refuse (self, message, TXC_FORGOTTEN, "the outcome of this transaction is no longer kept");
        break;
    case ABSENCE_UNCHECKED:
    case ABSENCE_ABORTED:
        s_refuse_late (self, message, meaning);
        break;
    }
    return false;
}

/* Checks whether the transaction can start to commit.  If not, answers the client and returns NULL. */
static const state_session_t *s_admit (leadership_t *self, const msg_t *message)
{
    if (!s_admit_missing (self, message))
        return NULL;

    const gtrid_t *gtrid = &message->gtrid;
    const state_session_t *session = state_session (self->state, gtrid->session);
    if (gtrid->n < sessions_low_water (self->sessions, session))
        s_refuse (self, message, TXC_FORGOTTEN, "the client's low-water mark has passed this transaction");
    else if (state_is_beyond (session, gtrid->n))
        s_refuse (self, message, TXC_EOVERLOAD, "too many transactions beyond the low-water mark");
    else if (s_is_pointless (message) || message->commit.n_branches > BRANCHES_MAX)
        s_refuse (self, message, TXC_EINVAL, "a commit names 1 to 32 branches");
    else if (message->body && (gtrid->mode != MODE_2PC || blob_size (message->body) > KV_ITEMS_MAX ||
                               !kv_items_fit_commit (kv_items_of (message->body))))
        s_refuse (self, message, TXC_EINVAL,
                  "only a two-phase commit carries items, and only guards and entries");
    else if (self->context->space_low)
        s_refuse (self, message, TXC_ENOSPACE, "the coordinator's log is full: free space on its disk");
    else if (self->context->draining)
        s_refuse (self, message, TXC_ENOTREADY, "the coordinator is stopping");
    else if (!gtx_table_has_room_for (self->table, gtrid->session) ||
             self->state->outcomes.count >= self->context->config.max_outcomes)
        s_refuse (self, message, TXC_EOVERLOAD, "the coordinator holds as many transactions as it may");
    else
        return session;
    return NULL;
}

/* True if the commit has two branches in one resource manager, and neither of them is from a called service.
 */
static bool s_names_rm_twice (const msg_t *message)
{
    const branch_ref_t *all = message->commit.branches;
    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        for (uint32_t k = 0; k < i; k++) {
            bool has_callee = message->gtrid.mode == MODE_2PC && (all[i].voucher || all[k].voucher);
            bool are_siblings = has_callee && all[i].token != all[k].token;
            if (strcmp (all[i].rm, all[k].rm) == 0 && !are_siblings)
                return true;
        }
    }
    return false;
}

/* Refuses the commit if one of its databases has not swept its markers for too long.  Every further commit
 * there would add an entry that the history cannot forget. */
static bool s_refuse_overdue (leadership_t *self, const msg_t *message)
{
    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        const char *rm = message->commit.branches[i].rm;
        if (!databases_is_overdue (self->databases, rm))
            continue;

        errinfo_t error;
        error_set (
            &error, TXC_EOVERLOAD,
            "the markers of %s have not been swept for too long: see txctl status for its agent's error", rm);
        copy_text (error.rm, sizeof error.rm, rm);
        self->context->refused++;
        replies_answer (self, message->route, &message->gtrid, error.code, &error);
        return true;
    }
    return false;
}

/* Takes the items of a commit request.  If the sender may not use them, aborts the transaction and returns
 * false. */
static bool s_admit_items (leadership_t *self, gtx_t *gtx, const msg_t *message)
{
    ASSERT (gtx->state == GTX_PREPARING && gtx->gtrid.mode == MODE_2PC);
    errinfo_t error;
    gtx->items = blob_ref (message->body);
    gtx->quota = message->grant.quota;
    gtx->tell_client = false; /* the transaction may have no branch, so the leader answers */

    if (!message->denied)
        return true;

    error_set (&error, TXC_EPERM, "the keyring does not grant one of its entries or locks (names=, read=)");
    gtx_set_reason (gtx, &error);
    phase2_propose_abort (self, gtx);
    return false;
}

/* Refuses, for now, a request with a voucher that is wrong or cannot be checked.  If this returns false, the
 * caller aborts such a transaction.  That must wait until the log is trusted: the voucher may have been right
 * before the database's secret was replaced, so an older copy of the log may lack a Commit. */
static bool s_refuse_unvouched (leadership_t *self, const msg_t *message, const vouched_t *vouched)
{
    if (vouched->code == TXC_OK)
        return false;

    /* A client whose time-out has passed sends 1 ms. */
    bool awaits_agent = vouched->code == TXC_ENOTREADY && message->commit.timeout_ms > 1;
    if (!awaits_agent && log_trust (self->trust, &message->gtrid) >= TRUST_ACCEPTED)
        return false;
    s_refuse (self, message, TXC_ENOTREADY,
              "the branch of a called service waits for an agent: see txctl status");
    return true;
}

static void s_abort_unvouched (leadership_t *self, gtx_t *gtx, const vouched_t *vouched)
{
    errinfo_t error;
    if (vouched->code == TXC_ENOTREADY)
        error_set (&error, TXC_ETIMEDOUT,
                   "the time-out passed before an agent served the database of a called service");
    else
        error_set (
            &error, TXC_ECALL,
            "a receipt names a branch that the coordinator has not granted: pass receipts on unchanged");
    gtx_set_reason (gtx, &error);
    phase2_propose_abort (self, gtx);
}

/* Aborts the transaction if it has written in a database whose settings can lose the branch.  An agent
 * refuses new branches there, but this one may be older, or on a connection of the application. */
static bool s_abort_unsafe (leadership_t *self, gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const branch_ref_t *ref = &gtx->branches[i].ref;
        const known_agent_t *agent = databases_server_of (self->databases, ref->rm);
        const rm_entry_t *offer = agent ? agents_offer (agent, ref->rm) : NULL;
        if (!offer || offer->code != TXC_ECONFIG || ref->vote == VOTE_READ_ONLY)
            continue;
        if (!log_trust_may_abort (self->trust, gtx))
            return false;

        errinfo_t error;
        error_set (&error, TXC_ECONFIG, "%s", offer->last_error);
        memcpy (error.rm, ref->rm, sizeof error.rm);
        gtx_set_reason (gtx, &error);
        protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
        return true;
    }
    return false;
}

void commit_request (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_COMMIT);
    if (s_is_invented (self, message)) {
        s_refuse (self, message, TXC_UNKNOWN,
                  "an agent has reported a commit of this transaction with other branches: tell an operator");
        return;
    }
    if (s_answer_repeated (self, message))
        return;

    /* A branch of a three-phase commit votes for one leader only, so a change of leader would roll it back.
     */
    if (s_has_participants (self, message) && paxos_is_handing_over (self->context->paxos)) {
        context_reject (self->context, message,
                        "the leadership is moving: the application asks the next leader");
        return;
    }

    const state_session_t *session = s_admit (self, message);
    if (!session)
        return;
    if (s_names_rm_twice (message)) {
        s_refuse (self, message, TXC_EINVAL, "a commit names each resource manager once");
        return;
    }

    vouched_t vouched;
    callees_check (self, message, &vouched);
    if (s_refuse_unvouched (self, message, &vouched) || s_refuse_overdue (self, message))
        return;

    sessions_extend (self->sessions, session);

    /* The low-water mark must not pass the transaction that is committed now. */
    uint64_t low = message->commit.low, n = message->gtrid.n;
    sessions_take_low_water (self->sessions, session, low < n ? low : n, false);

    gtx_t *gtx = gtx_new (&message->gtrid, vouched.n, vouched.branches, self->context->now_ms);
    if (message->commit.label[0])
        gtx->label = mem_strdup (message->commit.label);
    gtx_table_add (self->table, gtx);

    /* Even a single branch can no longer commit in one phase, so an Abort record proves its rollback. */
    gtx->multi_branch = true;
    gtx->route = message->route;
    gtx->decision_logged = message->commit.decision_logged;
    gtx->tell_client = message->commit.tell_client;
    uint32_t timeout_ms =
        message->commit.timeout_ms ? message->commit.timeout_ms : self->context->config.timeout_ms;
    gtx->deadline_ms = self->context->now_ms + timeout_ms;

    if (session->closed) { /* 3pc: an earlier leader may have sent PreCommit */
        protocol_of (self, &gtx->gtrid)->terminate (self, gtx);
        return;
    }
    gtx_move (gtx, GTX_PREPARING);
    gtx->times.is_known = true;

    if (vouched.code != TXC_OK) {
        s_abort_unvouched (self, gtx, &vouched);
        return;
    }
    if (message->body && !s_admit_items (self, gtx, message))
        return;

    votes_take_from_request (self, gtx, message);
    if (!s_abort_unsafe (self, gtx))
        votes_go_on (self, gtx);
}
