/*
 * Enlisted branches: the application's own connection has the branch, and its
 * library is asked to end it there.
 *
 * The owner is to its branch what a worker thread is to any other: an item is
 * out until the owner's word comes.  No word in time is what a lost connection
 * is: the session is fenced, the RM is looked through, and only then is there
 * a vote, or an end.  The owner prepares without being asked, so its word may
 * come before the question.
 *
 * A branch that its owner has prepared has voted yes, whoever knows of it: a
 * later incarnation of this agent finds it prepared, and counts it so.  It is
 * ended by an outcome only.  So as soon as it is known to be prepared the
 * branch is in doubt, whatever the agent was about to do with it; and an owner
 * that is asked to roll back is told whether that rests on an outcome.  Without
 * one it obeys only while the branch is not prepared and no commit was asked
 * for, and says "prepared" otherwise.
 *
 * The agent alone votes.  What it rolls back by itself it never calls a final
 * no: the owner may have prepared the branch meanwhile.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

enum { ASK_MS = 200, ASK_MAX_MS = 2000, ORPHAN_MS = 500 };

static bool s_is_asked (work_op_t op)
{
    return op == WORK_PREPARE || op == WORK_COMMIT || op == WORK_COMMIT_ONE_PHASE || op == WORK_ROLLBACK;
}

bool agent_owner_does (const branch_t *branch, work_op_t op)
{
    return branch->enlisted && branch->connection == CONNECTION_HELD && s_is_asked (op);
}

void agent_enlist (branch_t *branch, const char *evidence)
{
    ASSERT (branch->state == BRANCH_ACTIVE && branch->count == 0 && !branch->busy);
    branch->enlisted = true;
    branch->connection = CONNECTION_HELD;
    branch->count++;
    branch->copy = branch->home;
    copy_text (branch->evidence, sizeof branch->evidence, evidence);
}

/* --- asking --------------------------------------------------------------------- */

static void s_ask (agent_t *self, branch_t *branch)
{
    uint64_t wait = (uint64_t) ASK_MS << (branch->owner_asks < 4 ? branch->owner_asks : 4);
    branch->owner_ask_ms = self->now_ms + (wait < ASK_MAX_MS ? wait : ASK_MAX_MS);
    branch->owner_asks++;
    msg_t *message = agent_branch_message (self, branch, MSG_OWNER_WORK, branch->owner_route);
    message->owner_work.work = branch->owner_op;
    bool commit = branch->owner_op == WORK_COMMIT;
    if (commit ? !branch->by_operator : branch_is_decided (branch))
        message->owner_work.outcome = true;
}

/* Hands the owner's result to whoever waits for the item. */
static void s_done (agent_t *self, branch_t *branch, uint8_t status, const msg_t *word)
{
    ASSERT (branch->busy && branch->owner_op != WORK_NONE);
    work_done_t done = {.op = branch->owner_op, .rm = branch->rm, .status = status, .branch = branch->number};
    if (status == WORK_UNKNOWN && branch->vote == VOTE_READ_ONLY)
        done.status = WORK_OK; /* it is done with the branch, of which there is nothing to look for */
    else if (status == WORK_UNKNOWN && branch->owner_op != WORK_COMMIT_ONE_PHASE) {
        /* It is done with the branch, and its session may serve others by now: look, but end no session. */
        done.status = WORK_LOST;
        if (branch->owner_op != WORK_COMMIT || self->config.rms[branch->rm].journal_committing)
            branch->evidence[0] = '\0';
    }
    bool refused =
        done.status == WORK_ERROR && (branch->owner_op == WORK_COMMIT || branch->owner_op == WORK_ROLLBACK);
    done.connection_lost = done.status == WORK_LOST || refused;
    if (word) {
        memcpy (done.evidence, word->owner_word.evidence, sizeof done.evidence);
        done.heur = word->owner_word.heur;
    }
    if (word && word->error)
        done.error = *word->error;
    else if (status == WORK_LOST)
        error_set (&done.error, TXC_ERMFAIL,
                   "the application that owns the branch's connection did not answer in time");
    branch->owner_op = WORK_NONE;
    agent_branch_done (self, branch, &done);
}

/* How long an owner may be silent.  One whose session is closed has been silent for a whole lease. */
static uint64_t s_patience_ms (const agent_t *self, const branch_t *branch)
{
    return branch->orphaned && self->config.owner_ms > ORPHAN_MS ? ORPHAN_MS : self->config.owner_ms;
}

void agent_owner_ask (agent_t *self, branch_t *branch, work_op_t op)
{
    ASSERT (branch->busy && branch->owner_op == WORK_NONE && branch->connection == CONNECTION_HELD);
    branch->owner_op = (uint8_t) op;
    branch->owner_asks = 0;
    branch->owner_due_ms = self->now_ms + s_patience_ms (self, branch);
    /* It prepares by itself as soon as it asks for the commit; a slow database is not a dead application. */
    if (op == WORK_PREPARE && branch->deadline_ms != NEVER_MS && branch->deadline_ms > branch->owner_due_ms)
        branch->owner_due_ms = branch->deadline_ms;
    s_ask (self, branch);
    agent_branch_timer (self, branch);
}

/* Whatever it was asked for, it is waited for no longer than anybody else from now on. */
static void s_hurry (agent_t *self, branch_t *branch)
{
    uint64_t due_ms = self->now_ms + s_patience_ms (self, branch);
    if (branch->owner_due_ms > due_ms)
        branch->owner_due_ms = due_ms;
    agent_branch_timer (self, branch);
}

void agent_owner_orphaned (agent_t *self, branch_t *branch)
{
    branch->orphaned = true;
    if (branch->owner_op != WORK_NONE)
        s_hurry (self, branch);
}

void agent_owner_outcome (agent_t *self, branch_t *branch)
{
    if (branch->owner_op == WORK_NONE)
        return;
    if (branch->owner_op == WORK_ROLLBACK)
        s_ask (self, branch);
    s_hurry (self, branch);
}

void agent_owner_due (agent_t *self, branch_t *branch)
{
    if (branch->owner_due_ms > self->now_ms) {
        s_ask (self, branch);
        agent_branch_timer (self, branch);
        return;
    }
    s_done (self, branch, WORK_LOST, NULL);
}

/* A scan lists the branch as prepared, and its owner has not said so.  If the application is gone, and with
 * it the leader that it had asked for the commit, nobody will ask for this vote for as long as a slow
 * database would be waited for: so the leader is asked, which knows whether the session is closed.  Anything
 * else but an outcome changes nothing. */
void agent_owner_found (agent_t *self, branch_t *branch)
{
    bool unheard = branch->state == BRANCH_ACTIVE || branch->state == BRANCH_PREPARING;
    if (branch->enlisted && branch->connection == CONNECTION_HELD && unheard && branch->vote == VOTE_NONE &&
        !branch_is_decided (branch))
        agent_ask_leader (self, branch);
}

/* --- its word ---------------------------------------------------------------------- */

/* Before the leader asked: what it came to is what the leader will be told. */
static void s_prepared_unasked (agent_t *self, branch_t *branch, const msg_t *message)
{
    agent_branch_move (self, branch, BRANCH_PREPARING);
    branch->busy = true;
    branch->owner_op = WORK_PREPARE;
    s_done (self, branch, message->owner_word.status, message);
}

bool agent_owner_voted (agent_t *self, branch_t *branch)
{
    ASSERT (branch->state == BRANCH_ACTIVE);
    if (!branch->enlisted || branch->connection != CONNECTION_HELD || branch->busy)
        return false;
    agent_branch_move (self, branch, BRANCH_PREPARING);
    agent_prepared (self, branch);
    return true;
}

/* The leader has told its library that the transaction is committed, and that has committed it: this is the
 * first that its agent hears of either. */
static void s_committed (agent_t *self, branch_t *branch, const msg_t *message)
{
    /* Refused, or not there: if it is absent later, that is not why. */
    if (message->owner_word.status == WORK_ERROR || message->owner_word.status == WORK_ABSENT)
        branch->unlisted = true;
    if (branch_is_decided (branch))
        return;
    if (message->owner_word.evidence[0])
        memcpy (branch->evidence, message->owner_word.evidence, sizeof branch->evidence);
    if (branch->state == BRANCH_ACTIVE && !agent_owner_voted (self, branch))
        return;
    if (branch->state != BRANCH_PREPARED || branch->busy)
        return;
    if (message->owner_word.status ==
        WORK_LOST) { /* it gives the branch up, or has lost the commit's answer */
        branch->connection = CONNECTION_STRAY;
        branch->fate = FATE_COMMIT_SENT;
    }
    if (message->owner_word.status != WORK_OK) {
        agent_ask_leader (self, branch); /* which would leave it to its library for a while */
        return;
    }
    if (message->owner_word.by_hand && branch->told != VOTE_YES)
        branch->by_operator = true; /* whom an earlier incarnation had obeyed */
    else
        branch->told = VOTE_YES;
    branch->client_told = message->owner_word.unhurried;
    agent_branch_move (self, branch, BRANCH_COMMITTING);
    branch->busy = true;
    branch->owner_op = WORK_COMMIT;
    s_done (self, branch, WORK_OK, message);
}

/* It was asked to roll back, for want of time, and had prepared before, or has committed by now. */
static bool s_contradicts (const branch_t *branch, const msg_t *message)
{
    return branch->owner_op == WORK_ROLLBACK && branch->vote == VOTE_NONE && !branch_is_decided (branch) &&
           (message->owner_word.work == WORK_PREPARE || message->owner_word.work == WORK_COMMIT) &&
           message->owner_word.status == WORK_OK;
}

/* An operator's rollback came too late: the owner had the decision, and has committed. */
static void s_committed_before_operator (agent_t *self, branch_t *branch, const msg_t *message)
{
    if (branch->owner_op != WORK_ROLLBACK || !branch->by_operator ||
        message->owner_word.work != WORK_COMMIT || message->owner_word.status != WORK_OK ||
        message->owner_word.by_hand)
        return;
    branch->owner_op = WORK_NONE;
    branch->busy = branch->by_operator = false;
    agent_branch_move (self, branch, BRANCH_PREPARED);
}

static void s_is_prepared (agent_t *self, branch_t *branch, const msg_t *message)
{
    branch->owner_op = WORK_NONE;
    branch->busy = false;
    if (message->owner_word.evidence[0])
        memcpy (branch->evidence, message->owner_word.evidence, sizeof branch->evidence);
    agent_owner_in_doubt (self, branch);
}

void agent_owner_in_doubt (agent_t *self, branch_t *branch)
{
    ASSERT (branch->enlisted && !branch_is_decided (branch) && branch->vote == VOTE_NONE);
    branch->undo = UNDO_NO;
    free (branch->error); /* it may commit yet */
    branch->error = NULL;
    agent_prepared (self, branch);
}

/* The owner ended the branch before anybody asked it to prepare. */
static void s_ended_by_owner (agent_t *self, branch_t *branch, const msg_t *message)
{
    bool one_phase = message->owner_word.work == WORK_COMMIT_ONE_PHASE;
    if (message->owner_word.status != WORK_OK && message->owner_word.status != WORK_ROLLED_BACK &&
        message->owner_word.status != WORK_HEURISTIC) {
        if (one_phase)
            return; /* it asks for the evidence */
        branch->connection = CONNECTION_STRAY;
        agent_roll_back (self, branch);
        return;
    }
    /* No final no: what it says rolled back it may have prepared before, when an outcome asked for the
     * rollback.
     */
    agent_branch_move (self, branch, one_phase ? BRANCH_ONE_PHASE : BRANCH_ROLLING_BACK);
    branch->busy = true;
    branch->owner_op = message->owner_word.work;
    s_done (self, branch, message->owner_word.status, message);
}

/* Whether by a commit or a rollback is all the same.  Its session serves others now, and is never ended for
 * it. */
static void s_read_only_ended (agent_t *self, branch_t *branch, const msg_t *message)
{
    branch->evidence[0] = '\0';
    if (branch->owner_op != WORK_NONE)
        s_done (self, branch, WORK_OK, message);
}

/* This incarnation does not know whose a branch is that its scan has found. */
static void s_adopt (agent_t *self, branch_t *branch, const msg_t *message)
{
    branch->enlisted = true;
    branch->connection = CONNECTION_HELD;
    branch->copy = self->rms[branch->rm].copy;
    if (message->owner_word.evidence[0])
        memcpy (branch->evidence, message->owner_word.evidence, sizeof branch->evidence);
    agent_proof_owner (self, branch);
}

/* It waits to be asked to end the branch, which was ended without it: it is to see for itself. */
static void s_tell_end (agent_t *self, const branch_t *branch, const msg_t *message)
{
    bool committed = branch->state == BRANCH_COMMITTED || branch->told == VOTE_YES;
    if (message->owner_word.work != WORK_PREPARE || (!committed && !branch_is_decided (branch)))
        return;
    msg_t *reply = agent_branch_message (self, branch, MSG_OWNER_WORK, message->route);
    reply->owner_work.work = committed ? WORK_COMMIT : WORK_ROLLBACK;
    reply->owner_work.outcome = true;
}

/* A branch that began under an earlier incarnation, and that no scan has found: its owner had committed it
 * before.  In a database that remembers no commit, its word is the only proof. */
static branch_t *s_add_committed (agent_t *self, const msg_t *message, uint8_t rm)
{
    if (message->owner_word.work != WORK_COMMIT || message->owner_word.status != WORK_OK ||
        !self->registered || !self->rms[rm].ready || message->gtrid.cluster != self->cluster ||
        message->gtrid.n < agent_session_of (self, message->gtrid.session)->floor)
        return NULL;
    branch_t *branch = agent_branch_add (self, &message->gtrid, rm, message->token);
    branch->origin = ORIGIN_ASKED;
    branch->vote = VOTE_YES;
    agent_branch_move (self, branch, BRANCH_PREPARED);
    s_adopt (self, branch, message);
    /* The database may have failed over since, or gone back unnoticed: it is asked whether it has the commit.
     */
    branch->copy = message->owner_word.copy;
    self->rms[rm].heard_late = true;
    agent_scan_soon (self, rm);
    return branch;
}

/* The owner's commit was refused, or found no branch.  branch: NULL if an earlier incarnation knew it. */
static void s_not_committed (agent_t *self, const branch_t *branch, const msg_t *message, uint8_t rm)
{
    const proof_t *proof = agent_proof (self, &message->gtrid, rm, message->token);
    bool is_news = branch ? !branch_is_ended (branch) &&
                                (branch->connection == CONNECTION_HELD || branch->fate != FATE_COMMIT_SENT)
                   : proof ? proof->kind == JOURNAL_OWNER
                           : agent_registration_is_replayed (self, &message->gtrid, rm, message->token);
    if (is_news)
        agent_proof_veto (self, &message->gtrid, rm, message->token, "");
}

void agent_owner_word (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OWNER_WORD);
    int rm = agent_rm_index (self, message->rm);
    branch_t *branch = rm < 0 || !message->token
                           ? NULL
                           : agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    if (rm >= 0 && message->token && message->owner_word.work == WORK_COMMIT &&
        (message->owner_word.status == WORK_ABSENT || message->owner_word.status == WORK_ERROR))
        s_not_committed (self, branch, message, (uint8_t) rm);
    if (!branch && rm >= 0 && message->token)
        branch = s_add_committed (self, message, (uint8_t) rm);
    if (!branch && rm >= 0 && message->owner_word.work == WORK_PREPARE)
        agent_scan_soon (self, (uint8_t) rm); /* it began under an earlier incarnation */
    if (!branch)
        return;
    if (message->owner_word.status == WORK_HEURISTIC && message->owner_word.heur == HEUR_NONE) {
        agent_drop (self, message, "a heuristic end without its kind");
        return;
    }
    if (branch_is_ended (branch)) {
        s_tell_end (self, branch, message);
        return;
    }
    bool holds = message->owner_word.work == WORK_PREPARE || message->owner_word.work == WORK_COMMIT;
    if (!branch->enlisted && branch->origin != ORIGIN_BEGUN && branch->state == BRANCH_PREPARED &&
        !branch->busy && holds && message->owner_word.status == WORK_OK)
        s_adopt (self, branch, message);
    if (!branch->enlisted || branch->connection != CONNECTION_HELD)
        return; /* it was given up: the session is being fenced, or was */
    branch->owner_route = message->route;
    if (branch->vote == VOTE_READ_ONLY && message->owner_word.work != WORK_PREPARE &&
        message->owner_word.status == WORK_OK) {
        s_read_only_ended (self, branch, message);
        return;
    }
    s_committed_before_operator (self, branch, message);
    if (s_contradicts (branch, message))
        s_is_prepared (self, branch, message);
    /* It was still asked to prepare, while its library had voted to the leader, and has the decision. */
    if (branch->owner_op == WORK_PREPARE && message->owner_word.work == WORK_COMMIT)
        s_done (self, branch, WORK_OK, message);
    if (branch->owner_op != WORK_NONE) {
        if (branch->owner_op == message->owner_word.work)
            s_done (self, branch, message->owner_word.status, message);
        return;
    }
    if (message->owner_word.work == WORK_COMMIT)
        s_committed (self, branch, message);
    else if (branch->state != BRANCH_ACTIVE)
        return;
    else if (message->owner_word.work == WORK_PREPARE)
        s_prepared_unasked (self, branch, message);
    else
        s_ended_by_owner (self, branch, message);
}
