/*
 * Enlisted branches, on the application's side.  The session says what must be
 * done with them.  The caller does it on its own connections, and reports the
 * result.
 *
 * In two-phase commit they are prepared first, and the request to commit takes
 * their votes to the leader.  They are committed as soon as the leader says so,
 * and their agents hear of it afterwards.  In Paxos Commit their agents vote,
 * and ask for the commit.
 *
 * A prepared branch is rolled back only when its agent asks: only the agent
 * notices if the leader's log was restored from an old copy, whose "rolled back"
 * means nothing.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/private.h"

enum {
    OWNER_WAIT_MS = 5000, /* how long a decided transaction waits for the agents of its branches */
    /* after this time, an agent that asks again is told that the caller is still working */
    SLOW_MS = 1000,
    HUNG_MS = 20000 /* after this time it is no longer told so, and ends the branch itself */
};

bool client_tx_has_enlisted (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted)
            return true;
    return false;
}

static bool s_is_open (const client_branch_t *branch)
{
    return branch->enlisted && !branch->ended && !branch->lost;
}

static bool s_is_prepared (const client_branch_t *branch)
{
    return branch->prepare_told && branch->prepared == WORK_OK;
}

/* Only what is open is worked on, one thing after the other. */
static void s_check (const client_branch_t *branch)
{
    ASSERT (branch->want == WORK_NONE || s_is_open (branch));
    ASSERT (branch->next == WORK_NONE || branch->want != WORK_NONE);
    ASSERT (branch->enlisted || !branch->prepare_told);
}

static void s_want (client_branch_t *branch, work_op_t op)
{
    if (!s_is_open (branch) || branch->want == op)
        return;
    if (branch->want != WORK_NONE)
        branch->next = (uint8_t) op; /* the caller may be working on the last operation */
    else
        branch->want = (uint8_t) op;
    s_check (branch);
}

void client_tx_owner_want (client_tx_t *tx, work_op_t op)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        s_want (&tx->branches[i], op);
}

static bool s_is_awaited (const client_branch_t *branch)
{
    return s_is_open (branch) && !branch->prepare_told;
}

bool client_tx_owner_votes (const client_tx_t *tx)
{
    bool any = false;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (!branch->enlisted && branch->ref.vote == VOTE_NONE)
            return false; /* its agent can prepare it meanwhile */
        any = any || s_is_awaited (branch);
    }
    return any && tx->gtrid.mode == MODE_2PC;
}

bool client_branch_is_owned (const client_branch_t *branch)
{
    return s_is_awaited (branch) || (s_is_open (branch) && branch->prepared == WORK_OK);
}

void client_tx_owner_commit (session_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->prepare_told && (branch->prepared == WORK_OK || branch->prepared == WORK_READ_ONLY))
            s_want (branch, WORK_COMMIT);
    }
    client_tx_owner_wake (self, tx);
}

void client_tx_owner_wake (session_t *self, client_tx_t *tx)
{
    bool any = false;
    for (uint32_t i = 0; tx->operation && i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->want == WORK_NONE)
            continue;
        if (!branch->taken)
            branch->taken_ms = self->now_ms;
        branch->taken = any = true;
    }
    if (any) {
        session_complete (self, tx->operation, SESSION_WORK, NULL);
        tx->operation = 0;
    }
}

/* the answer to the agent */

static msg_t *s_tell (session_t *self, uint64_t route, const gtrid_t *gtrid, const char *rm, uint64_t token,
                      uint8_t op, uint8_t status, const client_branch_t *branch)
{
    if (!route)
        return NULL;
    msg_t *message = update_message (self->update, MSG_OWNER_WORD, route);
    message->gtrid = *gtrid;
    message->token = token;
    message->owner_word.work = op;
    message->owner_word.status = status;
    copy_text (message->rm, sizeof message->rm, rm);
    if (!branch)
        return message;
    memcpy (message->owner_word.evidence, branch->ref.evidence, sizeof message->owner_word.evidence);
    message->owner_word.heur = branch->heur;
    message->owner_word.by_hand = branch->by_hand;
    message->owner_word.copy = branch->ref.copy;
    if (branch->why && status != WORK_OK) {
        errinfo_t *copy = update_alloc (self->update, sizeof *copy);
        *copy = *branch->why;
        message->error = copy;
    }
    return message;
}

static msg_t *s_say (session_t *self, const client_tx_t *tx, const client_branch_t *branch, work_op_t op,
                     uint8_t status)
{
    return s_tell (self, branch->route, &tx->gtrid, branch->ref.rm, client_branch_token (branch),
                   (uint8_t) op, status, branch);
}

static void s_say_prepared (session_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    uint8_t status = branch->prepared;
    INVARIANT (branch->prepare_told);
    s_say (self, tx, branch, WORK_PREPARE, status);
}

/* An agent that was restarted learns in this way who owns a branch that it has found prepared. */
uint64_t client_tx_owner_pump (session_t *self, client_tx_t *tx)
{
    uint64_t next = NEVER_MS;
    for (uint32_t i = 0; tx->state == CLIENT_TX_COMMITTING && i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (!s_is_open (branch) || !branch->prepare_told || branch->want != WORK_NONE)
            continue;
        if (branch->due_ms <= self->now_ms) {
            session_doubt_agent (self);
            branch->due_ms = self->now_ms + session_backoff (self, branch->tries++);
            s_say_prepared (self, tx, branch);
        }
        if (branch->due_ms < next)
            next = branch->due_ms;
    }
    return next;
}

/* the end of the transaction */

/* Each branch was committed on the caller's connection, or its agent has said that it is committed.  Then
 * there is nothing left to wait for. */
static bool s_is_all_committed (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        bool here = branch->ended && !branch->by_hand && branch->end_op == WORK_COMMIT &&
                    branch->end_status == WORK_OK;
        if (!here && !branch->done)
            return false;
    }
    return tx->n_branches > 0; /* of one that has only guards and nodes, the leader alone can tell */
}

static bool s_is_any_open (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (s_is_open (&tx->branches[i]))
            return true;
    return false;
}

/* If the transaction was canceled, the leader may roll it back before the caller does so on its
 * connections. */
static bool s_is_for_leader (const client_tx_t *tx)
{
    return tx->state == CLIENT_TX_COMMITTING || (tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader);
}

bool client_tx_check_end (session_t *self, client_tx_t *tx)
{
    if (!s_is_for_leader (tx) || s_is_any_open (tx))
        return false;
    if (tx->decided != TXC_PENDING)
        client_tx_end (self, tx, tx->decided, tx->error.code != TXC_OK ? &tx->error : NULL);
    else if (tx->state == CLIENT_TX_COMMITTING && s_is_all_committed (tx))
        client_tx_end (self, tx, TXC_OK, NULL);
    else
        return false;
    return true;
}

/* A branch that was not prepared can be ended without its agent. */
static void s_end_unprepared (client_tx_t *tx)
{
    for (uint32_t i = 0; tx->decided != TXC_PENDING && i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (!branch->prepare_told)
            continue;
        if (tx->decided != TXC_ROLLED_BACK && branch->prepared == WORK_READ_ONLY)
            s_want (branch, WORK_COMMIT);
        if (tx->decided == TXC_ROLLED_BACK && !s_is_prepared (branch))
            s_want (branch, WORK_ROLLBACK);
    }
}

/* All branches have acknowledged the commit.  If one still waits here, its agent has ended it. */
static void s_end_completed (client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (s_is_open (&tx->branches[i]) && tx->branches[i].want == WORK_NONE)
            tx->branches[i].lost = true;
}

bool client_tx_owner_decide (session_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    bool known = code == TXC_OK || code == TXC_ROLLED_BACK || code == TXC_MIXED || code == TXC_HAZARD;
    if (!s_is_for_leader (tx) || !known || !s_is_any_open (tx))
        return false;
    tx->decided = code;
    if (error && code != TXC_OK && tx->error.code == TXC_OK) {
        tx->error = *error;
        tx->error.code = error->code != TXC_OK ? error->code : code;
    }
    s_end_unprepared (tx);
    if (code == TXC_OK && !tx->decision_logged)
        s_end_completed (tx);
    if (client_tx_check_end (self, tx))
        return true;
    if (code == TXC_OK)
        client_tx_owner_commit (self, tx);
    if (tx->wait_ms > self->now_ms + OWNER_WAIT_MS)
        tx->wait_ms =
            self->now_ms + OWNER_WAIT_MS; /* its agent may be down, or may have forgotten the branch */
    client_tx_owner_wake (self, tx);
    client_tx_pump (self, tx);
    return true;
}

bool client_tx_owner_give_up (session_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (!s_is_open (branch))
            continue;
        branch->lost = true;
        branch->want = branch->next = WORK_NONE;
        s_say (self, tx, branch, s_is_prepared (branch) ? WORK_COMMIT : WORK_ROLLBACK, WORK_LOST);
    }
    return client_tx_check_end (self, tx);
}

/* the result of the caller's work */

static void s_keep_why (client_branch_t *branch, const errinfo_t *error)
{
    if (branch->why || error->code == TXC_OK)
        return;
    branch->why = mem_alloc (sizeof *branch->why);
    *branch->why = *error;
}

static void s_end_branch (client_branch_t *branch, work_op_t op, uint8_t status)
{
    ASSERT (s_is_open (branch));
    branch->ended = true;
    branch->end_status = status;
    branch->end_op = (uint8_t) op;
    branch->want = branch->next = WORK_NONE;
    if (op == WORK_ROLLBACK)
        branch->ref.vote = VOTE_NONE; /* a repeated commit request must not say yes for it */
}

static void s_prepared (session_t *self, client_tx_t *tx, client_branch_t *branch, uint8_t status)
{
    branch->prepare_told = true;
    branch->prepared = status;
    branch->tries = 0;
    branch->due_ms = self->now_ms + session_backoff (self, branch->tries++);
    if (status == WORK_ROLLED_BACK)
        s_end_branch (branch, WORK_ROLLBACK, WORK_OK);
    else if (status == WORK_HEURISTIC)
        s_end_branch (branch, WORK_ROLLBACK, status);
    else if (status != WORK_OK && status != WORK_READ_ONLY)
        branch->lost = true;
    if (branch->why && tx->error.code == TXC_OK)
        tx->error = *branch->why;
    if (status == WORK_OK && tx->gtrid.mode == MODE_2PC)
        branch->ref.vote = VOTE_YES;
    else
        s_say_prepared (self, tx, branch);
    if (!client_tx_owner_votes (tx)) /* the leader can have them all now */
        tx->due_ms = 0;
}

static void s_committed_in_one (session_t *self, client_tx_t *tx, client_branch_t *branch,
                                const work_done_t *done)
{
    int code;
    INVARIANT (tx->state == CLIENT_TX_ONE_PHASE);
    if (branch->why && tx->error.code == TXC_OK)
        tx->error = *branch->why;
    switch (done->status) {
    case WORK_OK:
        code = TXC_OK;
        break;
    case WORK_ROLLED_BACK:
        code = TXC_ROLLED_BACK;
        break;
    case WORK_HEURISTIC:
        code = tx->heuristic;
        break;
    case WORK_ERROR: /* the connection was lost before the commit was sent, and its session may still be alive
                      */
        branch->lost = true;
        s_say (self, tx, branch, WORK_ROLLBACK, WORK_LOST);
        if (branch->why)
            tx->error = *branch->why;
        client_tx_move (tx, CLIENT_TX_ROLLING_BACK);
        return;
    default: /* only evidence can tell, so the agent is asked */
        branch->lost = true;
        branch->due_ms = 0;
        return;
    }
    s_end_branch (branch, WORK_COMMIT_ONE_PHASE, done->status);
    s_say (self, tx, branch, WORK_COMMIT_ONE_PHASE, done->status);
    client_tx_end (self, tx, code, NULL);
}

/* The caller has its answer as soon as it knows that each branch is committed.  If another process has worked
 * in one, the leader answers, when it has heard of all ends.  And a lock may wait for them. */
static bool s_is_awaited_elsewhere (const client_tx_t *tx, const client_branch_t *branch)
{
    return branch->asked || tx->exported || tx->items.size > 0;
}

static void s_finished (session_t *self, client_tx_t *tx, client_branch_t *branch, work_op_t op,
                        uint8_t status)
{
    if (status == WORK_OK || status == WORK_ABSENT || status == WORK_ROLLED_BACK || status == WORK_HEURISTIC)
        s_end_branch (branch, op, status);
    else {
        branch->lost = true;
        branch->end_op = (uint8_t) op;
        branch->end_status = status; /* a refusal is told as often as the agent asks */
    }
    msg_t *word = s_say (self, tx, branch, op, status);
    if (word && op == WORK_COMMIT && status == WORK_OK && !s_is_awaited_elsewhere (tx, branch))
        word->may_wait = word->owner_word.unhurried = true;
}

static void s_owned (session_t *self, client_tx_t *tx, client_branch_t *branch, const work_done_t *done)
{
    ASSERT (!tx->forgotten); /* or it could be gone before this returns */
    branch->want = branch->next;
    branch->next = WORK_NONE;
    branch->taken = false;
    if (done->evidence[0])
        memcpy (branch->ref.evidence, done->evidence, sizeof branch->ref.evidence);
    s_keep_why (branch, &done->error);
    branch->heur = done->heur;
    if (done->status == WORK_HEURISTIC) {
        tx->heuristic = done->heur == HEUR_MIXED ? TXC_MIXED : TXC_HAZARD;
        tx->error = done->error;
    }
    if (done->op == WORK_PREPARE)
        s_prepared (self, tx, branch, done->status);
    else if (done->op == WORK_COMMIT_ONE_PHASE)
        s_committed_in_one (self, tx, branch, done);
    else
        s_finished (self, tx, branch, (work_op_t) done->op, done->status);
    if (branch->lost)
        branch->want = branch->next = WORK_NONE;
    s_check (branch);
    s_end_unprepared (tx);
}

void client_tx_owned (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_OWNED);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    client_branch_t *branch = tx ? client_tx_branch (tx, event->rm) : NULL;
    bool asked = branch && s_is_open (branch) && branch->want == event->done->op;
    /* If a branch could not begin, it is rolled back without a request. */
    bool unasked =
        branch && s_is_open (branch) && tx->state == CLIENT_TX_ACTIVE && event->done->op == WORK_ROLLBACK;
    session_complete (self, event->operation, asked || unasked ? TXC_OK : TXC_EPROTO, NULL);
    if (!asked && !unasked)
        return;
    if (unasked)
        client_tx_blame (tx, TXC_EBRANCH, event->done->error.code ? &event->done->error : NULL,
                         "an enlisted branch was rolled back");
    s_owned (self, tx, branch, event->done);
    if (client_tx_is_over (tx))
        return; /* tx may be freed */
    if (!client_tx_check_end (self, tx) && (tx->state != CLIENT_TX_COMMITTING || tx->due_ms == 0))
        client_tx_pump (self, tx);
}

/* requests of the agent */

/* The answer about a branch that has already ended. */
static uint8_t s_past (const client_branch_t *branch, uint8_t op)
{
    if (branch->lost)
        return branch->end_op == op && branch->end_status == WORK_ERROR ? WORK_ERROR : WORK_LOST;
    return branch->end_op == op ? branch->end_status : WORK_UNKNOWN;
}

/* The agent wants to roll back because of a time-out, not because of an outcome.  The library obeys only if
 * the branch can no longer be prepared, since a prepared branch has voted yes. */
static bool s_may_obey (const client_tx_t *tx, const client_branch_t *branch)
{
    bool asked_to_commit = tx->state != CLIENT_TX_ACTIVE && tx->state != CLIENT_TX_ROLLING_BACK;
    return !asked_to_commit || (branch->prepare_told && branch->prepared == WORK_READ_ONLY);
}

/* The caller is still working on the last operation.  So the agent does not mistake a slow database for a
 * dead application. */
static bool s_is_at_it (const session_t *self, const client_branch_t *branch)
{
    return branch->want != WORK_NONE && branch->taken && self->now_ms >= branch->taken_ms + SLOW_MS &&
           self->now_ms < branch->taken_ms + HUNG_MS;
}

void client_tx_owner_work (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OWNER_WORK);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    client_branch_t *branch = tx ? client_tx_branch (tx, message->rm) : NULL;
    if (!branch || !branch->enlisted || client_branch_token (branch) != message->token) {
        const rm_entry_t *entry = session_entry (self, message->rm);
        uint64_t route = branch ? branch->route : entry ? session_route (self, entry->endpoint) : 0;
        s_tell (self, route, &message->gtrid, message->rm, message->token, message->owner_work.work,
                WORK_UNKNOWN, NULL);
        return;
    }
    if (message->owner_work.work == WORK_COMMIT_ONE_PHASE)
        return; /* no agent asks for it */
    if (message->owner_work.work == WORK_PREPARE) {
        if (branch->prepare_told)
            s_say_prepared (self, tx, branch);
        else if (branch->ended || branch->lost)
            s_say (self, tx, branch, WORK_PREPARE, branch->lost ? WORK_LOST : WORK_ROLLED_BACK);
        return; /* the branch is being prepared */
    }
    if (!s_is_open (branch)) {
        bool committed = branch->ended && branch->end_op == WORK_COMMIT && branch->end_status == WORK_OK;
        work_op_t op =
            committed ? WORK_COMMIT : (work_op_t) message->owner_work.work; /* it may not know that */
        s_say (self, tx, branch, op, s_past (branch, (uint8_t) op));
        return;
    }
    if (message->owner_work.work == WORK_COMMIT && !branch->prepare_told)
        return; /* a branch that has not voted cannot be committed */
    if (message->owner_work.work == WORK_ROLLBACK && !message->owner_work.outcome &&
        !s_may_obey (tx, branch)) {
        if (s_is_prepared (branch))
            s_say_prepared (self, tx, branch);
        return; /* the result will be sent when the caller has finished */
    }
    branch->asked = true;
    if (message->owner_work.work == WORK_ROLLBACK) /* an operator may have asked for it: that is a no */
        branch->ref.vote = VOTE_NONE;
    branch->by_hand = message->owner_work.work == WORK_COMMIT && !message->owner_work.outcome;
    if (tx->state == CLIENT_TX_ACTIVE) {
        errinfo_t error;
        error_set (
            &error, TXC_ETIMEDOUT, "%s",
            self->now_ms >= tx->deadline_ms
                ? "the transaction's time-out passed: its agents roll it back, and end the sessions of "
                  "enlisted connections that are busy"
                : "the agent gave the enlisted branch up, and rolls it back");
        client_tx_blame (tx, TXC_ETIMEDOUT, &error, NULL);
    }
    if (s_is_at_it (self, branch))
        s_say (self, tx, branch, (work_op_t) message->owner_work.work, WORK_RETRY);
    s_want (branch, (work_op_t) message->owner_work.work);
    client_tx_owner_wake (self, tx);
}

uint32_t session_work (const session_t *self, uint64_t handle, session_work_t *work)
{
    const client_tx_t *tx = client_tx_by_handle (self, handle);
    uint32_t n = 0;
    for (uint32_t i = 0; tx && i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->want == WORK_NONE)
            continue;
        memcpy (work[n].rm, branch->ref.rm, sizeof work[n].rm);
        work[n].op = branch->want;
        work[n++].prepared = s_is_prepared (branch);
    }
    return n;
}

uint64_t session_token (const session_t *self, uint64_t handle, const char *rm)
{
    client_tx_t *tx = client_tx_by_handle (self, handle);
    const client_branch_t *branch = tx ? client_tx_branch (tx, rm) : NULL;
    return branch ? client_branch_token (branch) : 0;
}

uint64_t session_left_ms (const session_t *self, uint64_t handle)
{
    const client_tx_t *tx = client_tx_by_handle (self, handle);
    return tx && tx->deadline_ms > self->now_ms ? tx->deadline_ms - self->now_ms : 1;
}
