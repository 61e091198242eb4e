/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/commit.h"

#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/redaction.h"
#include "base/duration.h"
#include "core/client/context.h"
#include "core/client/protocols/callee.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/exec.h"
#include "core/client/protocols/lists.h"
#include "core/client/protocols/naming.h"
#include "core/client/protocols/queries.h"
#include "core/client/protocols/report.h"
#include "core/client/protocols/scripts.h"
#include "core/client/protocols/sharing.h"
#include "core/client/protocols/snapshot.h"
#include "core/client/protocols/mixed.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/links.h"
#include "core/client/tables/reservations.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

enum {
    SILENT_MS = 5000, /* after this time and half a lease without an answer, no leader is reachable */
    GATHER_MS = 500   /* how long a ROLLBACK is delayed for the facts that it should list */
};

bool client_commit_asks_leader (const client_tx_t *tx)
{
    if (tx->joined) /* The root asks for the end of the branches in the receipt. */
        return false;
    return tx->state == CLIENT_TX_COMMITTING || (tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader);
}

static bool s_has_branch_in (const client_tx_t *tx, client_phase_t phase)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].phase == phase)
            return true;
    return false;
}

/* Only the state of the branch that wrote gives the outcome of a commit in one phase.  A branch that has only
 * read can still fail after that commit. */
static bool s_writer_is (const client_tx_t *tx, enlisted_state_t state)
{
    return tx->state == CLIENT_TX_ONE_PHASE && client_tx_writer (tx)->enlisted.state == state;
}

static client_tx_state_t s_state_of (const client_tx_t *tx)
{
    switch (tx->code) {
    case TXC_OK:
        return tx->joined ? CLIENT_TX_DETACHED : CLIENT_TX_COMMITTED;
    case TXC_ROLLED_BACK:
        return CLIENT_TX_ROLLED_BACK;
    case TXC_MIXED:
    case TXC_HAZARD:
        return CLIENT_TX_HEURISTIC;
    default:
        return CLIENT_TX_LOST;
    }
}

/* Advances a transaction that is over: cleans its connections up, reports a mixed outcome, answers the
 * caller, and frees the transaction if its handle is released. */
static void s_advance_ended (client_parts_t *self, client_tx_t *tx)
{
    while (scripts_advance (self, tx))
        continue;

    bool is_reporting = mixed_is_unreported (tx);
    uint64_t next = is_reporting ? mixed_send_due (self, tx) : NEVER_MS;

    if (is_reporting && tx->operation && self->context->now_ms < tx->wait_ms) {
        tx_table_set_timer (self->table, tx, earlier_ms (next, tx->wait_ms));
        return;
    }

    tx_table_set_timer (self->table, tx, next);
    report_end (self, tx, tx->operation, tx->request);
    tx->operation = 0;

    if (is_reporting || !tx->released)
        return;

    queries_remember (self->queries, tx);
    client_tx_move (tx, CLIENT_TX_GONE);
    client_snapshot_destroy (&tx->snapshot);
    tx_table_remove (self->table, tx);
}

/* A service that has sent no receipt may have ignored the ticket, and committed its work by itself.  An
 * earlier error, such as a deadlock, could make the application run all again, so TXC_ECALL replaces it. */
static void s_forbid_retry (client_tx_t *tx)
{
    const errinfo_t first = tx->error;
    if (first.code == TXC_OK || first.code == TXC_ECALL || first.code == TXC_ETIMEDOUT)
        return;

    char described[TEXT_MAX + 1]; /* The receipt of a called service has this text. */
    error_set (&tx->error, TXC_ECALL, "a call has brought no receipt, and: %s",
               CUT (tx->joined ? error_without_values (&first, described) : first.text, 210));
}

void client_commit_end (client_parts_t *self, client_tx_t *tx, int code)
{
    ASSERT (!enlisted_holds (tx));

    tx_table_end_carrying (self->table, tx);
    tx->stopwatch.ended_ms = self->context->now_ms;
    tx->code = enlisted_outcome (tx, code, &tx->error);
    mixed_take_lasting_write (tx);
    mixed_take_from_callees (tx);

    if (tx->code == TXC_ROLLED_BACK && client_tx_lacks_receipt (tx))
        s_forbid_retry (tx);
    if (tx->code == TXC_OK)
        memset (&tx->error, 0, sizeof tx->error);

    sharing_end (self, tx);
    reservations_end_turns (self->reservations, tx);
    client_tx_move (tx, s_state_of (tx));
    tx->wait_ms = earlier_ms (tx->wait_ms, self->context->now_ms + ROLLBACK_WAIT_MS);

    if (!tx->joined)
        queries_answer_all (self->queries, tx);
    s_advance_ended (self, tx);
}

/* True if each branch is known to be committed: the library did it, or the agent has reported it. */
static bool s_is_all_committed (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state != ENLISTED_COMMITTED && tx->branches[i].phase != BRANCH_ENDED)
            return false;

    /* Without a branch, only the leader knows the outcome of the guards and entries. */
    return tx->n_branches > 0;
}

/* True if a rollback needs no confirmation: no branch can be prepared, so nobody can commit one by hand. */
static bool s_is_rollback_certain (const client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ROLLING_BACK || client_tx_has_enlisted (tx, ENLISTED_DETACHED))
        return false;
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].last && tx->branches[i].phase != BRANCH_ENDED)
            return false;

    return !enlisted_holds (tx) && !client_tx_has_enlisted (tx, ENLISTED_IN_DOUBT) &&
           !client_tx_has_enlisted (tx, ENLISTED_MISSING);
}

/* Returns the outcome if the application can be told now, or else TXC_PENDING. */
static int s_conclusion (const client_tx_t *tx)
{
    if (enlisted_holds (tx) || tx->question == QUESTION_WHY_ENDED)
        return TXC_PENDING;
    if (tx->outcome != TXC_PENDING)
        return tx->outcome;

    switch (tx->state) {
    case CLIENT_TX_ONE_PHASE:
        if (s_writer_is (tx, ENLISTED_COMMITTED))
            return TXC_OK;
        return s_writer_is (tx, ENLISTED_ROLLED_BACK) ? TXC_ROLLED_BACK : TXC_PENDING;
    case CLIENT_TX_COMMITTING:
        if (s_is_all_committed (tx))
            return TXC_OK;

        /* A missing branch may have been rolled back by hand, which the caller must hear. */
        if (tx->decision_logged && tx->decision == TXC_OK && !client_tx_has_enlisted (tx, ENLISTED_MISSING))
            return TXC_OK;
        return TXC_PENDING;
    case CLIENT_TX_DETACHING:
        return TXC_OK;
    case CLIENT_TX_ROLLING_BACK:
        if (s_has_branch_in (tx, BRANCH_CANCELING))
            return TXC_PENDING;
        if (!client_commit_asks_leader (tx))
            return TXC_ROLLED_BACK;
        return tx->decision != TXC_PENDING && s_is_rollback_certain (tx) ? TXC_ROLLED_BACK : TXC_PENDING;
    default:
        return TXC_PENDING;
    }
}

/* Says why the outcome is unknown.  NULL: that is not known, either. */
static const errinfo_t *s_why_unknown (const client_parts_t *self, const client_tx_t *tx, errinfo_t *error)
{
    char since[DURATION_SIZE];
    uint64_t silent_ms = self->context->now_ms - self->context->leader_heard_ms;
    const char *endpoint = leader_endpoint (&self->context->leader);

    if (silent_ms >= SILENT_MS + session_lease_ms (self->first_session) / 2) {
        error_set (error, TXC_UNKNOWN,
                   "no coordinator has answered for %s; the last one that was asked is %s",
                   duration_format (silent_ms, since), endpoint ? endpoint : "the only one");
        return error;
    }

    if (tx->error.code != TXC_OK)
        return &tx->error;
    return tx->waits.code != TXC_OK ? &tx->waits : NULL;
}

/* Returns the branches as a request to the leader lists them.  The list belongs to the update. */
static const branch_ref_t *s_refs (client_parts_t *self, const client_tx_t *tx)
{
    branch_ref_t *refs = update_alloc (self->context->update, (tx->n_branches + 1) * sizeof *refs);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        refs[i] = tx->branches[i].ref;
        if (tx->branches[i].enlisted.state != ENLISTED_NONE)
            enlisted_describe (&tx->branches[i], &refs[i]);
    }
    return refs;
}

static void s_fill_commit (client_parts_t *self, const client_tx_t *tx, msg_t *message)
{
    /* The library takes an OUTCOME as final.  So it asks for an early one only if no enlisted branch can
     * still turn out to be missing. */
    message->commit.decision_logged = tx->decision_logged &&
                                      !client_tx_has_enlisted (tx, ENLISTED_PREPARED) &&
                                      !client_tx_has_enlisted (tx, ENLISTED_MISSING);

    message->commit.tell_client = !tx->exported; /* a callee's agent does not know the root */
    const session_t *session = client_sessions_find (self->sessions, tx->gtrid.session);
    message->commit.low = session ? session_low_water (session) : 0;
    message->commit.timeout_ms = client_tx_left_ms (tx, self->context->now_ms);
    memcpy (message->commit.label, tx->label, sizeof message->commit.label);
    message->commit.branches = s_refs (self, tx);
    message->commit.n_branches = tx->n_branches;
}

static void s_ask_leader (client_parts_t *self, client_tx_t *tx)
{
    bool commit = tx->state == CLIENT_TX_COMMITTING;
    if (commit && tx->items.size > 0 && !client_links_admit_entries (self->links, tx->items.size)) {
        tx->retry.due_ms = self->context->now_ms + context_backoff (self->context, tx->retry.tries);
        return;
    }

    uint32_t tries = context_try_leader (self->context, &tx->retry);
    tx->retry.due_ms = self->context->now_ms + context_leader_backoff (self->context, tries);

    /* The transaction must not commit without its guards.  So without memory, the request counts as lost. */
    blob_t *items = NULL;
    if (commit && tx->items.size > 0) {
        items = blob_new (tx->items.bytes, tx->items.size);
        if (!items)
            return;
    }

    msg_t *message = update_message (self->context->update, commit ? MSG_COMMIT : MSG_ROLLBACK, ROUTE_LEADER);
    message->body = items;
    message->gtrid = tx->gtrid;

    if (commit) {
        s_fill_commit (self, tx, message);
        return;
    }

    message->rollback.branches = s_refs (self, tx);
    message->rollback.n_branches = tx->n_branches;
}

/* True if a ROLLBACK could list more a moment later: the end of a branch that the library is rolling back,
 * the token of a branch, or that a last statement has prepared its branch.  Without its token, a prepared
 * branch would stay until its agent asks. */
static bool s_is_gathering (const client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ROLLING_BACK || tx->retry.tries > 0)
        return false;

    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->phase == BRANCH_CANCELING && (branch->last || !branch->ref.token))
            return true;
    }
    return enlisted_holds (tx);
}

/* Sends the request to the leader if it is due.  Returns the next due time. */
static uint64_t s_send_to_leader (client_parts_t *self, client_tx_t *tx)
{
    if (!client_commit_asks_leader (tx) || tx->outcome != TXC_PENDING)
        return NEVER_MS;

    bool is_first = tx->retry.tries == 0 && !s_is_gathering (tx);

    /* Before the first try, retry.due_ms is the end of GATHER_MS. The first request goes out earlier if
     * nothing is left to gather. */
    if (is_first || tx->retry.due_ms <= self->context->now_ms)
        s_ask_leader (self, tx);
    return tx->retry.due_ms;
}

/* Returns the request that the branch's agent must answer, or MSG_NONE.  No agent is asked to end a branch
 * whose commit the leader may have been asked for. */
static msg_type_t s_agent_request (const client_tx_t *tx, const client_branch_t *branch)
{
    if (tx->state == CLIENT_TX_ROLLING_BACK)
        return branch->phase == BRANCH_CANCELING ? MSG_BRANCH_ROLLBACK : MSG_NONE;

    if (tx->state != CLIENT_TX_ONE_PHASE || tx->outcome != TXC_PENDING)
        return MSG_NONE;

    bool is_with_agent =
        branch->enlisted.state == ENLISTED_NONE || branch->enlisted.state == ENLISTED_IN_DOUBT;
    return is_with_agent ? MSG_BRANCH_COMMIT : MSG_NONE;
}

static void s_ask_agent (client_parts_t *self, const client_tx_t *tx, client_branch_t *branch,
                         msg_type_t type)
{
    if (branch->retry.tries > 0)
        client_directory_suspect_agent (self->directory);
    branch->retry.due_ms = self->context->now_ms + context_backoff (self->context, branch->retry.tries);
    if (branch->route && !client_links_admit (self->links, branch, 0, false))
        return;

    branch->retry.tries++;
    if (!branch->route)
        return;

    msg_t *message = update_message (self->context->update, type, branch->route);
    message->gtrid = tx->gtrid;
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);

    if (type == MSG_BRANCH_ROLLBACK) {
        message->branch_rollback.keeps_settings = tx->keeps_settings;
        return;
    }

    message->branch_commit.count = branch->ref.count;
    branch->asked_once = branch->phase == BRANCH_ACTIVE && branch->enlisted.state == ENLISTED_NONE;
    message->branch_commit.first = branch->asked_once;
    branch->phase = BRANCH_COMMITTING;
}

/* Sends the requests to agents that are due.  Returns the next due time. */
static uint64_t s_send_to_agents (client_parts_t *self, client_tx_t *tx)
{
    uint64_t next = NEVER_MS;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        msg_type_t type = s_agent_request (tx, branch);
        if (type == MSG_NONE)
            continue;
        if (branch->retry.due_ms <= self->context->now_ms)
            s_ask_agent (self, tx, branch, type);
        next = earlier_ms (next, branch->retry.due_ms);
    }
    return next;
}

void client_commit_hurry (client_parts_t *self, uint64_t after_ms)
{
    TX_TABLE_EACH (self->table, tx) {
        bool asks = client_commit_asks_leader (tx) || client_snapshot_asks_leader (tx) ||
                    mixed_is_unreported (tx) || callee_query (tx);
        if (!asks || tx->retry.due_ms <= self->context->now_ms + after_ms)
            continue;

        tx->retry.due_ms = self->context->now_ms + after_ms;
        tx_table_set_timer (self->table, tx, tx->retry.due_ms);
    }
}

/* Returns the phase in which a branch enters the rollback of its transaction. */
static client_phase_t s_rollback_phase (const client_branch_t *branch)
{
    if (branch->enlisted.state != ENLISTED_NONE)
        return BRANCH_ACTIVE;
    if (branch->ref.vote != VOTE_NONE)
        return BRANCH_LEFT;
    return branch->route ? BRANCH_CANCELING : BRANCH_ENDED; /* without a route no statement has run */
}

/* Moves to a state that follows the votes of the library's own branches. */
static void s_move_after_votes (client_parts_t *self, client_tx_t *tx, client_tx_state_t to)
{
    stopwatch_t *stopwatch = &tx->stopwatch;
    if (!stopwatch->voted_ms)
        stopwatch->voted_ms = self->context->now_ms;

    if (to == CLIENT_TX_COMMITTING)
        stopwatch->needs_report = client_tx_has_enlisted (tx, ENLISTED_NONE);
    else
        stopwatch_decide (stopwatch, self->context->now_ms);
    if (to == CLIENT_TX_ONE_PHASE)
        stopwatch->last_to_end = client_tx_writer (tx)->ref.token;

    client_tx_move (tx, to);
}

void client_commit_enter_rollback (client_parts_t *self, client_tx_t *tx)
{
    client_tx_blame_failed_call (tx);
    tx->question = QUESTION_NONE;

    errinfo_t error;
    error_set (&error, TXC_EBRANCH, "the transaction is being rolled back");
    exec_fail_all (self, tx, TXC_EBRANCH, &error);

    /* If a commit has failed, the caller repeats it to hear the end.  That is no mistake of the caller. */
    if (tx->state != CLIENT_TX_ACTIVE)
        tx->rollback_only = true;

    /* The rollback goes through the log if a branch may be prepared, also by a callee. */
    tx->by_leader = tx->exported || tx->state == CLIENT_TX_PREPARING || enlisted_may_vote_early (tx);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        branch->phase = (uint8_t) s_rollback_phase (branch);
        if (branch->last && branch->phase != BRANCH_ENDED)
            tx->by_leader = true;
    }

    s_move_after_votes (self, tx, CLIENT_TX_ROLLING_BACK);

    /* The agents grant an enlisted branch ENLISTED_GRACE_MS after the decision.  Only half of that time is
     * counted here, because the leader may have decided earlier. */
    if (tx->overdue_ms == NEVER_MS)
        tx->overdue_ms = self->context->now_ms + ENLISTED_GRACE_MS / 2;
    tx->retry.due_ms = self->context->now_ms + GATHER_MS;
}

static bool s_needs_record (const client_tx_t *tx)
{
    return tx->exported || tx->gtrid.recorded || tx->items.size > 0;
}

static bool s_fits_one_phase (const client_tx_t *tx)
{
    if (s_needs_record (tx) || tx->n_branches != 1)
        return false;
    if (enlisted_may_vote_early (tx))
        return false;
    return !tx->branches[0].last && !tx->branches[0].needs_prepare;
}

void client_commit_enter (client_parts_t *self, client_tx_t *tx)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE);
    tx->waits.code = TXC_OK;
    tx->stopwatch.requested_ms = self->context->now_ms;

    client_tx_blame_failed_call (tx);
    if (tx->calls.size > 0)
        client_tx_blame_missing_receipt (tx);

    if (tx->rollback_only)
        client_commit_enter_rollback (self, tx);
    else if (tx->joined) {
        client_tx_move (tx, CLIENT_TX_PREPARING);
        callee_doubt_if_slow (self, tx);
    } else if (s_fits_one_phase (tx))
        s_move_after_votes (self, tx, CLIENT_TX_ONE_PHASE);
    else if (!enlisted_holds (tx))
        s_move_after_votes (self, tx, CLIENT_TX_COMMITTING);
    else {
        /* The votes get the epoch that is known before they are cast.  If the leader changes during the
         * prepare, the new one may have had the branch rolled back.  With its own epoch on the vote, it would
         * believe that vote, and commit without the branch. */
        for (uint32_t i = 0; i < tx->n_branches; i++)
            if (tx->branches[i].enlisted.state == ENLISTED_OPEN && !tx->branches[i].enlisted.may_vote_early)
                tx->branches[i].ref.vote_epoch = client_directory_epoch (self->directory);
        if (!s_needs_record (tx))
            enlisted_defer_vote (tx);
        client_tx_move (tx, CLIENT_TX_PREPARING);
    }
}

/* True if the time-out must end branches that the library or a callee holds.  The thread that owns their
 * connections may hang, while the library's own thread keeps the session alive.  Only the agent can then free
 * their locks, and it needs an Abort record for that. */
static bool s_watches_deadline (const client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_ONE_PHASE || client_commit_asks_leader (tx))
        return false;
    if (tx->joined)
        return tx->state == CLIENT_TX_ACTIVE || tx->state == CLIENT_TX_PREPARING;
    return enlisted_holds (tx) || tx->exported;
}

/* Returns when the library stops waiting for the caller's commit in one phase.  The leader cannot abort such
 * a commit.  So it then counts as lost: the agent ends the session, and reads the marker. */
static uint64_t s_one_phase_deadline (const client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ONE_PHASE || !enlisted_holds (tx))
        return NEVER_MS;
    return client_tx_writer (tx)->enlisted.markers ? tx->deadline_ms + ONE_PHASE_LATE_MS : NEVER_MS;
}

static void s_time_out (client_parts_t *self, client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ROLLING_BACK) {
        client_tx_set_reason (tx, TXC_ETIMEDOUT, NULL,
                              "the transaction's time-out passed before it was committed: the agents end the "
                              "sessions of its enlisted connections");
        client_commit_enter_rollback (self, tx);
    }

    tx->by_leader = true;
    tx->retry.due_ms = self->context->now_ms;
}

static void s_follow_votes (client_parts_t *self, client_tx_t *tx)
{
    const client_branch_t *writer = client_tx_writer (tx);
    bool is_deferred = writer && writer->enlisted.votes_last;
    bool is_refused =
        client_tx_has_enlisted (tx, ENLISTED_ROLLED_BACK) || client_tx_has_enlisted (tx, ENLISTED_HEURISTIC);

    if (tx->no_writes.code != TXC_OK && enlisted_has_prepared_writer (tx))
        client_tx_set_reason (tx, tx->no_writes.code, &tx->no_writes, NULL);
    if (enlisted_may_lack_validation (tx))
        client_tx_set_reason (tx, TXC_EBRANCH, NULL, "a serializable branch has lost its connection");

    if (is_refused || tx->rollback_only || (tx->joined && client_tx_has_enlisted (tx, ENLISTED_IN_DOUBT)))
        client_commit_enter_rollback (self, tx);
    else if (is_deferred && client_tx_others_have_read (tx, writer))
        s_move_after_votes (self, tx, CLIENT_TX_ONE_PHASE);
    else if (!client_tx_has_enlisted (tx, ENLISTED_OPEN))
        s_move_after_votes (self, tx, tx->joined ? CLIENT_TX_DETACHING : CLIENT_TX_COMMITTING);

    if (tx->state == CLIENT_TX_DETACHING)
        enlisted_detach (tx);
}

void client_commit_follow_enlisted (client_parts_t *self, client_tx_t *tx)
{
    if (s_watches_deadline (tx) && tx->deadline_ms <= self->context->now_ms)
        s_time_out (self, tx);

    if (s_one_phase_deadline (tx) <= self->context->now_ms) {
        if (tx->error.code == TXC_OK)
            error_set (&tx->error, TXC_ETIMEDOUT,
                       "the transaction's time-out passed during its commit: the agent ends the session");
        enlisted_leave_all (self, tx);
    }

    if (tx->state == CLIENT_TX_PREPARING)
        s_follow_votes (self, tx);
    if (s_writer_is (tx, ENLISTED_DISCONNECTED) || s_writer_is (tx, ENLISTED_HEURISTIC))
        client_commit_enter_rollback (self, tx);
    if (tx->state == CLIENT_TX_ROLLING_BACK && enlisted_needs_leader (tx))
        tx->by_leader = true;
}

/* Gives up what waits for a link that is cut.  A commit that was sent may have been carried out, so it waits
 * on, and the link only explains an unknown outcome. */
static void s_follow_links (client_parts_t *self, client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_ACTIVE)
        exec_fail_if_cut (self, tx);

    for (uint32_t i = 0; tx->state == CLIENT_TX_ONE_PHASE && i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (!client_links_is_cut (self->links, branch, &tx->waits))
            continue;
        if (branch->phase != BRANCH_ACTIVE || branch->enlisted.state != ENLISTED_NONE)
            continue;
        client_tx_set_reason (tx, TXC_ECONN, &tx->waits, NULL);
        client_commit_enter_rollback (self, tx);
        client_commit_limit_wait (self, tx);
    }
}

void client_commit_limit_wait (const client_parts_t *self, client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_ROLLING_BACK || tx->decision == TXC_ROLLED_BACK || client_tx_is_over (tx))
        tx->wait_ms = earlier_ms (tx->wait_ms, self->context->now_ms + ROLLBACK_WAIT_MS);
}

/* Answers a caller who has waited long enough.  Returns the outcome if that ends the
 * transaction, or else TXC_PENDING: the requests continue. */
static int s_expire (client_parts_t *self, client_tx_t *tx)
{
    /* A released transaction would otherwise hold the low-water mark for as long as its agent is silent. */
    bool has_deadline = tx->operation || tx->released;
    if (!has_deadline || tx->wait_ms > self->context->now_ms)
        return TXC_PENDING;

    if (s_is_rollback_certain (tx))
        return TXC_ROLLED_BACK;

    /* Callers take an unconfirmed rollback for a whole one, so they must hear of a known mixed outcome
     * instead. client_commit_end makes this outcome "mixed" or "hazard". */
    bool is_mixed = client_tx_has_enlisted (tx, ENLISTED_HEURISTIC) || tx->callee_outcome != TXC_OK ||
                    mixed_of_lasting_write (&tx->error) != TXC_OK;
    if (is_mixed && !enlisted_holds (tx))
        return TXC_ROLLED_BACK;

    if (report_settles (tx) && !enlisted_holds (tx)) {
        tx->decision_logged = true;
        return TXC_OK;
    }

    errinfo_t error;
    report_unfinished (self, tx, s_why_unknown (self, tx, &error));
    return TXC_PENDING;
}

/* The program never gets the handle of a refused join, so this function frees that part. */
static void s_advance_joining (client_parts_t *self, client_tx_t *tx)
{
    if (tx->deadline_ms <= self->context->now_ms)
        client_tx_set_reason (tx, TXC_ETIMEDOUT, NULL,
                              "the time-out passed before a coordinator checked the ticket");

    if (!tx->rollback_only) {
        tx_table_set_timer (self->table, tx, earlier_ms (callee_send_due (self, tx), tx->deadline_ms));
        return;
    }

    context_complete (self->context, tx->operation, tx->error.code, &tx->error);
    tx->operation = 0;
    tx->released = true;
    client_commit_end (self, tx, TXC_ROLLED_BACK);
}

void client_commit_advance (client_parts_t *self, client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_JOINING) {
        s_advance_joining (self, tx);
        return;
    }
    if (client_tx_is_over (tx)) {
        s_advance_ended (self, tx);
        return;
    }

    s_follow_links (self, tx);
    client_commit_follow_enlisted (self, tx);
    while (scripts_advance (self, tx)) {
        client_commit_follow_enlisted (self, tx);
        client_commit_limit_wait (self, tx);
    }
    lists_advance (self, tx);
    callee_review_loss (self, tx);
    sharing_advance (self, tx);

    int code = s_conclusion (tx);
    if (code == TXC_PENDING)
        code = s_expire (self, tx);
    if (code != TXC_PENDING) {
        client_commit_end (self, tx, code);
        return;
    }

    uint64_t next = tx->state == CLIENT_TX_ACTIVE ? exec_send_due (self, tx) : NEVER_MS;
    next = earlier_ms (next, s_send_to_agents (self, tx));
    next = earlier_ms (next, s_send_to_leader (self, tx));
    next = earlier_ms (next, callee_send_due (self, tx));
    next = earlier_ms (next, naming_send_due (self, tx));
    next = earlier_ms (next, s_one_phase_deadline (tx));
    if (s_watches_deadline (tx) || enlisted_awaits_agent (self, tx))
        next = earlier_ms (next, tx->deadline_ms);
    if (tx->operation || (tx->released && tx->wait_ms > self->context->now_ms))
        next = earlier_ms (next, tx->wait_ms);

    tx_table_set_timer (self->table, tx, next);
}

void client_commit_begin_rollback (client_parts_t *self, client_tx_t *tx)
{
    INVARIANT (tx->state == CLIENT_TX_ACTIVE);
    client_commit_enter_rollback (self, tx);
    client_commit_advance (self, tx);
}
