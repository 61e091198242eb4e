/*
 * The end of a transaction: commit, rollback, and what the application is told.
 *
 * "Rolled back" is told only if it is final: the leader has said so, or no
 * commit request was ever sent, and none will be.  Any other outcome that is not
 * known is TXC_UNKNOWN, and the library continues to ask for it.
 *
 * Every event first records its facts in the transaction and its branches.
 * client_tx_advance then draws the conclusions, and sends what is due.
 */
#include <string.h>

#include "base/check.h"
#include "base/duration.h"
#include "base/mem.h"
#include "core/client/private.h"

enum {
    GRACE_MS = 10000,        /* how long commit waits after the transaction's time-out */
    ROLLBACK_WAIT_MS = 5000, /* how long the caller waits for the branches of a rollback */
    SILENT_MS = 5000,        /* after this time and half a lease without an answer, no leader is reachable */
    GATHER_MS = 500          /* how long a ROLLBACK is delayed for the facts that it should list */
};

static uint64_t s_min (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* True if the transaction's outcome comes from the leader. */
static bool s_asks_leader (const client_tx_t *tx)
{
    return tx->state == CLIENT_TX_COMMITTING || (tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader);
}

static bool s_has_branch_in (const client_tx_t *tx, client_phase_t phase)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].phase == phase)
            return true;
    return false;
}

/* --- the outcome ------------------------------------------------------------------------ */

static client_tx_state_t s_state_of (int code)
{
    switch (code) {
    case TXC_OK:
        return CLIENT_TX_COMMITTED;
    case TXC_ROLLED_BACK:
        return CLIENT_TX_ROLLED_BACK;
    case TXC_MIXED:
    case TXC_HAZARD:
        return CLIENT_TX_HEURISTIC;
    default:
        return CLIENT_TX_LOST;
    }
}

/* Keeps the first reason why the transaction did not commit. */
static void s_keep_reason (client_tx_t *tx, int code, const errinfo_t *error)
{
    if (!error || code == TXC_OK || tx->error.code != TXC_OK)
        return;
    tx->error = *error;
    if (tx->error.code == TXC_OK)
        tx->error.code = code;
}

/* Ends the transaction: answers the callers that wait, and lets the low-water mark pass it.  This can free
 * tx. */
static void s_end (session_t *self, client_tx_t *tx, int code)
{
    ASSERT (!owner_holds (tx));
    tx->code = owner_outcome (tx, code, &tx->error);
    if (tx->code == TXC_OK)
        memset (&tx->error, 0, sizeof tx->error);
    client_tx_move (tx, s_state_of (tx->code));
    heap_set (&self->timers, &tx->timer, NEVER_MS);
    session_complete (self, tx->operation, tx->code, tx->error.code != TXC_OK ? &tx->error : NULL);
    tx->operation = 0;
    query_answer_all (self, tx);
    client_tx_release (self, tx);
}

/* True if each branch is known to be committed: the library did it, or the agent has reported it. */
static bool s_is_all_committed (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].owner.state != OWNER_COMMITTED && tx->branches[i].phase != BRANCH_ENDED)
            return false;
    return tx->n_branches > 0; /* only the leader knows the outcome of guards and nodes without a branch */
}

/* True if a rollback needs no confirmation: no branch can be prepared, so nobody can commit one by hand. */
static bool s_is_rollback_certain (const client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ROLLING_BACK || tx->exported)
        return false;
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].last && tx->branches[i].phase != BRANCH_ENDED)
            return false;
    return !owner_holds (tx) && !owner_has (tx, OWNER_IN_DOUBT) && !owner_has (tx, OWNER_MISSING);
}

/* Returns the outcome if the application can be told now, or else TXC_PENDING. */
static int s_conclusion (const client_tx_t *tx)
{
    if (owner_holds (tx))
        return TXC_PENDING;
    if (tx->outcome != TXC_PENDING)
        return tx->outcome;
    switch (tx->state) {
    case CLIENT_TX_ONE_PHASE:
        if (owner_has (tx, OWNER_COMMITTED))
            return TXC_OK;
        return owner_has (tx, OWNER_ROLLED_BACK) ? TXC_ROLLED_BACK : TXC_PENDING;
    case CLIENT_TX_COMMITTING:
        if (s_is_all_committed (tx))
            return TXC_OK;
        /* A missing branch may have been rolled back by hand, which the caller must hear. */
        if (tx->decision_logged && tx->decision == TXC_OK && !owner_has (tx, OWNER_MISSING))
            return TXC_OK;
        return TXC_PENDING;
    case CLIENT_TX_ROLLING_BACK:
        if (s_has_branch_in (tx, BRANCH_CANCELING))
            return TXC_PENDING;
        if (!tx->by_leader)
            return TXC_ROLLED_BACK;
        return tx->decision != TXC_PENDING && s_is_rollback_certain (tx) ? TXC_ROLLED_BACK : TXC_PENDING;
    default:
        return TXC_PENDING;
    }
}

/* Says why the outcome is unknown.  NULL: that is not known, either. */
static const errinfo_t *s_why_unknown (const session_t *self, const client_tx_t *tx, errinfo_t *error)
{
    char since[DURATION_SIZE];
    uint64_t silent_ms = self->now_ms - self->leader_heard_ms;
    const char *endpoint = session_leader (self);
    if (silent_ms >= SILENT_MS + self->lease_ms / 2) {
        error_set (error, TXC_UNKNOWN,
                   "no coordinator has answered for %s; the last one that was asked is %s",
                   duration_format (silent_ms, since), endpoint ? endpoint : "the only one");
        return error;
    }
    if (tx->error.code != TXC_OK)
        return &tx->error;
    return tx->waits.code != TXC_OK ? &tx->waits : NULL;
}

/* --- requests ----------------------------------------------------------------------------- */

const branch_ref_t *client_tx_refs (session_t *self, const client_tx_t *tx)
{
    branch_ref_t *refs = update_alloc (self->update, (tx->n_branches + 1) * sizeof *refs);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        refs[i] = tx->branches[i].ref;
        if (tx->branches[i].owner.state != OWNER_NONE)
            owner_describe (&tx->branches[i], &refs[i]);
    }
    return refs;
}

static void s_fill_commit (session_t *self, const client_tx_t *tx, msg_t *message)
{
    /* The library takes an OUTCOME as final.  So it asks for an early one only if no enlisted branch can
     * still turn out to be missing. */
    message->commit.decision_logged =
        tx->decision_logged && !owner_has (tx, OWNER_PREPARED) && !owner_has (tx, OWNER_MISSING);
    message->commit.tell_client = !tx->exported; /* else an agent may know another process as its client */
    message->commit.low = session_low (self);
    message->commit.timeout_ms = client_tx_left_ms (self, tx);
    memcpy (message->commit.label, tx->label, sizeof message->commit.label);
    message->commit.branches = client_tx_refs (self, tx);
    message->commit.n_branches = tx->n_branches;
    if (!tx->items.size)
        return;
    message->body = blob_new (tx->items.bytes, tx->items.size);
    ASSERT (message->body != NULL); /* the transaction must not commit without its guards */
}

static void s_ask_leader (session_t *self, client_tx_t *tx)
{
    bool commit = tx->state == CLIENT_TX_COMMITTING;
    if (tx->tries > 0)
        session_doubt (self);
    tx->due_ms = self->now_ms + session_backoff (self, tx->tries++);
    msg_t *message = update_message (self->update, commit ? MSG_COMMIT : MSG_ROLLBACK, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    if (commit) {
        s_fill_commit (self, tx, message);
        return;
    }
    message->rollback.branches = client_tx_refs (self, tx);
    message->rollback.n_branches = tx->n_branches;
}

/* True if a ROLLBACK could list more a moment later: the end of a branch that its owner is rolling back, the
 * token of a branch, or that a last statement has prepared its branch.  Without its token, a prepared branch
 * would stay until its agent asks. */
static bool s_is_gathering (const client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ROLLING_BACK || tx->tries > 0)
        return false;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->phase == BRANCH_CANCELING && (branch->last || !branch->ref.token))
            return true;
    }
    return owner_holds (tx);
}

/* Sends the request to the leader if it is due.  Returns the next due time. */
static uint64_t s_pump_leader (session_t *self, client_tx_t *tx)
{
    if (!s_asks_leader (tx) || tx->outcome != TXC_PENDING)
        return NEVER_MS;
    bool is_first = tx->tries == 0 && !s_is_gathering (tx);
    if (is_first || tx->due_ms <= self->now_ms)
        s_ask_leader (self, tx);
    return tx->due_ms;
}

/* Returns the request that the branch's agent must answer, or MSG_NONE.  No agent is asked to end a branch
 * whose commit the leader may have been asked for. */
static msg_type_t s_agent_request (const client_tx_t *tx, const client_branch_t *branch)
{
    if (tx->state == CLIENT_TX_ROLLING_BACK)
        return branch->phase == BRANCH_CANCELING ? MSG_BRANCH_ROLLBACK : MSG_NONE;
    if (tx->state != CLIENT_TX_ONE_PHASE)
        return MSG_NONE;
    bool is_agents = branch->owner.state == OWNER_NONE || branch->owner.state == OWNER_IN_DOUBT;
    return is_agents ? MSG_BRANCH_COMMIT : MSG_NONE;
}

static void s_ask_agent (session_t *self, const client_tx_t *tx, client_branch_t *branch, msg_type_t type)
{
    if (branch->tries > 0)
        session_doubt_agent (self);
    branch->due_ms = self->now_ms + session_backoff (self, branch->tries++);
    if (!branch->route)
        return;
    msg_t *message = update_message (self->update, type, branch->route);
    message->gtrid = tx->gtrid;
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);
    if (type != MSG_BRANCH_COMMIT)
        return;
    message->branch_commit.count = branch->ref.count;
    branch->asked_once = branch->phase == BRANCH_ACTIVE && branch->owner.state == OWNER_NONE;
    message->branch_commit.first = branch->asked_once;
    branch->phase = BRANCH_COMMITTING;
}

/* Sends the requests to agents that are due.  Returns the next due time. */
static uint64_t s_pump_agents (session_t *self, client_tx_t *tx)
{
    uint64_t next = NEVER_MS;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        msg_type_t type = s_agent_request (tx, branch);
        if (type == MSG_NONE)
            continue;
        if (branch->due_ms <= self->now_ms)
            s_ask_agent (self, tx, branch, type);
        next = s_min (next, branch->due_ms);
    }
    return next;
}

void client_tx_hurry (session_t *self, uint64_t after_ms)
{
    LIST_EACH (&self->transactions, link) {
        client_tx_t *tx = CONTAINER (link, client_tx_t, link);
        bool asks = s_asks_leader (tx) || client_snapshot_asks_leader (tx);
        if (!asks || tx->due_ms <= self->now_ms + after_ms)
            continue;
        tx->due_ms = self->now_ms + after_ms;
        heap_set (&self->timers, &tx->timer, tx->due_ms);
    }
}

/* --- changes of state ------------------------------------------------------------------------ */

/* Returns the phase in which a branch enters the rollback of its transaction. */
static client_phase_t s_rollback_phase (const client_tx_t *tx, const client_branch_t *branch)
{
    if (branch->owner.state != OWNER_NONE)
        return BRANCH_ACTIVE;
    if (branch->ref.vote != VOTE_NONE || tx->exported)
        return BRANCH_LEFT;
    return branch->route ? BRANCH_CANCELING : BRANCH_ENDED; /* without a route no statement was sent */
}

static void s_enter_rollback (session_t *self, client_tx_t *tx)
{
    errinfo_t error;
    error_set (&error, TXC_EBRANCH, "the transaction is being rolled back");
    client_tx_statements_fail (self, tx, TXC_EBRANCH, &error);
    if (tx->state != CLIENT_TX_ACTIVE) /* a commit has failed, and the caller repeats it to hear the end */
        tx->rollback_only = true;
    /* The rollback goes through the log if a branch may be prepared, or another process may work in one. */
    tx->by_leader = tx->exported || tx->state == CLIENT_TX_PREPARING;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        tx->by_leader = tx->by_leader || tx->branches[i].last;
        tx->branches[i].phase = (uint8_t) s_rollback_phase (tx, &tx->branches[i]);
    }
    client_tx_move (tx, CLIENT_TX_ROLLING_BACK);
    tx->due_ms = self->now_ms + GATHER_MS;
}

static bool s_fits_one_phase (const client_tx_t *tx)
{
    if (tx->exported || tx->gtrid.recorded || tx->items.size > 0)
        return false;
    return tx->n_branches == 1 && !tx->branches[0].last;
}

static void s_enter_commit (session_t *self, client_tx_t *tx)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE);
    tx->waits.code = TXC_OK;
    if (tx->rollback_only)
        s_enter_rollback (self, tx);
    else if (s_fits_one_phase (tx))
        client_tx_move (tx, CLIENT_TX_ONE_PHASE);
    else if (!owner_holds (tx))
        client_tx_move (tx, CLIENT_TX_COMMITTING);
    else {
        /* A later leader may have presumed a rollback, so the votes belong to the epoch that is known before
         * they are cast. */
        for (uint32_t i = 0; i < tx->n_branches; i++)
            if (tx->branches[i].owner.state == OWNER_OPEN)
                tx->branches[i].ref.vote_epoch = self->epoch;
        client_tx_move (tx, CLIENT_TX_PREPARING);
    }
}

/* True if the time-out must end branches that the owner holds.  The thread that owns their connections may
 * hang, while the library's own thread keeps the session alive.  Only the agent can then free their locks,
 * and it needs an Abort record for that. */
static bool s_watches_deadline (const client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_ONE_PHASE || s_asks_leader (tx))
        return false;
    return owner_holds (tx);
}

static void s_time_out (session_t *self, client_tx_t *tx)
{
    if (tx->state != CLIENT_TX_ROLLING_BACK) {
        client_tx_blame (tx, TXC_ETIMEDOUT, NULL,
                         "the transaction's time-out passed before it was committed: the agents end the "
                         "sessions of its enlisted connections");
        s_enter_rollback (self, tx);
    }
    tx->by_leader = true;
    tx->due_ms = self->now_ms;
}

/*
 * Follows the owner's work into the next state.
 *
 * The commit request waits for the answer of each prepare.  Otherwise the leader
 * would ask the agent about a slow one, and the agent could vote yes for a branch
 * that its owner then undoes, for example because a standby did not confirm it.
 */
static void s_follow_owner (session_t *self, client_tx_t *tx)
{
    if (s_watches_deadline (tx) && tx->deadline_ms <= self->now_ms)
        s_time_out (self, tx);
    if (tx->state == CLIENT_TX_PREPARING) {
        bool is_refused = owner_has (tx, OWNER_ROLLED_BACK) || owner_has (tx, OWNER_HEURISTIC);
        if (is_refused)
            s_enter_rollback (self, tx);
        else if (!owner_has (tx, OWNER_OPEN))
            client_tx_move (tx, CLIENT_TX_COMMITTING);
    }
    if (tx->state == CLIENT_TX_ONE_PHASE && !owner_has (tx, OWNER_IN_DOUBT) && owner_needs_leader (tx))
        s_enter_rollback (self, tx);
    if (tx->state == CLIENT_TX_ROLLING_BACK && owner_needs_leader (tx))
        tx->by_leader = true;
}

/* Answers a caller who has waited long enough, or only for one branch.  Returns the outcome if that ends the
 * transaction, or else TXC_PENDING: the requests continue. */
static int s_expire (session_t *self, client_tx_t *tx)
{
    if (!tx->operation)
        return TXC_PENDING;
    bool has_arrived = tx->until[0] && session_progress (self, tx->handle, tx->until) == TXC_OK;
    if (!has_arrived && tx->wait_ms > self->now_ms)
        return TXC_PENDING;
    if (s_is_rollback_certain (tx))
        return TXC_ROLLED_BACK;
    errinfo_t error;
    session_complete (self, tx->operation, TXC_UNKNOWN, s_why_unknown (self, tx, &error));
    tx->operation = 0;
    return TXC_PENDING;
}

void client_tx_advance (session_t *self, client_tx_t *tx)
{
    if (client_tx_is_over (tx))
        return;
    s_follow_owner (self, tx);
    owner_wake (self, tx);
    int code = s_conclusion (tx);
    if (code == TXC_PENDING)
        code = s_expire (self, tx);
    if (code != TXC_PENDING) {
        s_end (self, tx, code);
        return;
    }
    uint64_t next = tx->state == CLIENT_TX_ACTIVE ? client_tx_pump_statements (self, tx) : NEVER_MS;
    next = s_min (next, s_pump_agents (self, tx));
    next = s_min (next, s_pump_leader (self, tx));
    if (s_watches_deadline (tx))
        next = s_min (next, tx->deadline_ms);
    if (tx->operation)
        next = s_min (next, tx->wait_ms);
    heap_set (&self->timers, &tx->timer, next);
}

void client_tx_begin_rollback (session_t *self, client_tx_t *tx)
{
    INVARIANT (tx->state == CLIENT_TX_ACTIVE);
    s_enter_rollback (self, tx);
    client_tx_advance (self, tx);
}

/* --- the application's calls -------------------------------------------------------------------- */

/* Repeats the outcome of a transaction that has ended.  False: it has not. */
static bool s_repeat_outcome (session_t *self, const client_tx_t *tx, const session_event_t *event)
{
    if (!tx || !client_tx_is_over (tx) || tx->state == CLIENT_TX_DETACHED)
        return false;
    session_complete (self, event->operation, tx->code, &tx->error);
    return true;
}

static int s_check_commit (const client_tx_t *tx, errinfo_t *error)
{
    if (!tx)
        return error_set (error, TXC_EPROTO, "there is no such transaction");
    if (tx->joined)
        return error_set (error, TXC_EPROTO, "only the process that began a transaction commits it");
    if (tx->operation)
        return error_set (error, TXC_EPROTO, "the transaction is being ended already");
    if (tx->state == CLIENT_TX_ROLLING_BACK && !tx->rollback_only)
        return error_set (error, TXC_EPROTO, "rollback was called: the transaction cannot be committed");
    if (client_tx_is_busy (tx))
        return error_set (error, TXC_EPROTO, "a statement is still running: wait for it first");
    if (tx->attached && tx->state == CLIENT_TX_ACTIVE)
        return error_set (error, TXC_EATTACHED, "%u tickets have not come back: detach and reattach first",
                          tx->attached);
    return TXC_OK;
}

/* After a rollback is decided, the caller waits only a short time for the branches. */
static void s_limit_wait (const session_t *self, client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_ROLLING_BACK || tx->decision == TXC_ROLLED_BACK)
        tx->wait_ms = s_min (tx->wait_ms, self->now_ms + ROLLBACK_WAIT_MS);
}

/* True if the commit has nothing to do.  A recorded transaction needs its record even without any work,
 * because other processes take "no record" for a rollback. */
static bool s_is_empty (const client_tx_t *tx)
{
    return tx->n_branches == 0 && !tx->items.size && !tx->gtrid.recorded;
}

void client_tx_commit (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_COMMIT);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    if (tx && tx->snapshot) { /* a snapshot has nothing to commit */
        client_tx_rollback (self, event);
        return;
    }
    if (s_repeat_outcome (self, tx, event))
        return;
    errinfo_t error;
    int code = s_check_commit (tx, &error);
    if (code != TXC_OK) {
        session_complete (self, event->operation, code, &error);
        return;
    }
    tx->operation = event->operation;
    copy_text (tx->until, sizeof tx->until, event->rm);
    tx->decision_logged |= (event->flags & FLAG_DECISION_LOGGED) != 0;
    tx->wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : GRACE_MS);
    if (!event->timeout_ms && tx->deadline_ms > self->now_ms)
        tx->wait_ms += tx->deadline_ms - self->now_ms;
    s_follow_owner (self, tx); /* the time-out may have passed without a tick */
    if (tx->state == CLIENT_TX_ACTIVE) {
        if (s_is_empty (tx) && !tx->rollback_only) {
            s_end (self, tx, TXC_OK);
            return;
        }
        s_enter_commit (self, tx);
    }
    s_limit_wait (self, tx);
    client_tx_advance (self, tx);
}

static int s_check_rollback (const client_tx_t *tx, errinfo_t *error)
{
    if (!tx)
        return error_set (error, TXC_EPROTO, "there is no such transaction");
    if (tx->joined)
        return error_set (error, TXC_EPROTO, "only the process that began a transaction rolls it back");
    if (tx->operation)
        return error_set (error, TXC_EPROTO, "the transaction is being ended already");
    if (tx->state != CLIENT_TX_ACTIVE && tx->state != CLIENT_TX_ROLLING_BACK)
        return error_set (error, TXC_EPROTO, "commit was called: only its outcome can be asked for");
    return TXC_OK;
}

void client_tx_rollback (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_ROLLBACK || event->op == OP_COMMIT);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    if (s_repeat_outcome (self, tx, event))
        return;
    errinfo_t error;
    int code = s_check_rollback (tx, &error);
    if (code != TXC_OK) {
        if (tx && tx->state == CLIENT_TX_ACTIVE) /* a process that has joined does not want the commit */
            client_tx_blame (tx, code, &error, NULL);
        session_complete (self, event->operation, code, &error);
        return;
    }
    tx->operation = event->operation;
    tx->wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : ROLLBACK_WAIT_MS);
    if (tx->state == CLIENT_TX_ACTIVE)
        s_enter_rollback (self, tx);
    client_tx_advance (self, tx);
}

void client_tx_cancel (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_CANCEL);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    bool active = tx && tx->state == CLIENT_TX_ACTIVE && !tx->joined;
    bool rolls_back = tx && (tx->state == CLIENT_TX_ROLLING_BACK || tx->state == CLIENT_TX_ROLLED_BACK);
    session_complete (self, event->operation, active || rolls_back ? TXC_OK : TXC_EPROTO, NULL);
    if (!active)
        return;
    errinfo_t error; /* TXC_EPROTO is not retryable, so the application does not run the transaction again */
    error_set (&error, TXC_EPROTO, "the transaction was canceled");
    client_tx_blame (tx, TXC_EPROTO, &error, NULL);
    client_tx_statements_fail (self, tx, TXC_EPROTO, &error);
    client_tx_begin_rollback (self, tx);
}

void client_tx_set_rollback_only (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_SET_ROLLBACK_ONLY);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    bool is_active = tx && tx->state == CLIENT_TX_ACTIVE;
    bool rolls_back = tx && (tx->state == CLIENT_TX_ROLLING_BACK || tx->state == CLIENT_TX_ROLLED_BACK);
    if (is_active)
        client_tx_blame (tx, event->error->code, event->error, NULL);
    session_complete (self, event->operation, is_active || rolls_back ? TXC_OK : TXC_EPROTO, NULL);
}

void client_tx_forget (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_FORGET);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    session_complete (self, event->operation, tx ? TXC_OK : TXC_EPROTO, NULL);
    if (!tx)
        return;
    tx->forgotten = true;
    if (tx->joined && tx->state == CLIENT_TX_ACTIVE) {
        /* The ticket does not go back, so the process that began the transaction can only roll it back. */
        client_tx_statements_fail (self, tx, TXC_EBRANCH, NULL);
        client_tx_move (tx, CLIENT_TX_DETACHED);
    }
    if (client_tx_is_over (tx)) {
        client_tx_release (self, tx);
        return;
    }
    if (tx->state == CLIENT_TX_ACTIVE || tx->state == CLIENT_TX_PREPARING)
        s_enter_rollback (self, tx);
    owner_leave_all (self, tx);
    client_tx_advance (self, tx);
}

void client_tx_owned (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_OWNED);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    client_branch_t *branch = tx ? client_tx_branch (tx, event->rm) : NULL;
    bool is_taken = branch && owner_take_result (self, tx, branch, event->done);
    session_complete (self, event->operation, is_taken ? TXC_OK : TXC_EPROTO, NULL);
    if (is_taken)
        client_tx_advance (self, tx);
}

/* --- the leader's answers ------------------------------------------------------------------------ */

static bool s_is_decision (int code)
{
    return code == TXC_OK || code == TXC_ROLLED_BACK;
}

/* The transaction is decided, but its branches may take long to end.  The session's mark can pass it now. */
void client_tx_decision (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DECISION);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    int code = message->outcome.code;
    if (!tx || !s_asks_leader (tx) || tx->outcome != TXC_PENDING)
        return;
    if (!s_is_decision (code) || (code == TXC_OK && tx->state == CLIENT_TX_ROLLING_BACK))
        return;
    if (tx->decision == TXC_PENDING)
        tx->decision = code;
    if (message->error)
        tx->waits = *message->error;
    tx->hurry |= message->outcome.hurry;
    owner_report_all (self, tx);
    s_limit_wait (self, tx);
    client_tx_advance (self, tx);
}

/* Returns what the leader's answer to ROLLBACK means for the application; TXC_PENDING: nothing yet. */
static int s_rollback_outcome (const client_tx_t *tx, int code)
{
    switch (code) {
    case TXC_EFOREIGN: /* this group has never received a commit request */
        return TXC_ROLLED_BACK;
    case TXC_OK: /* somebody else has asked for the commit */
        return TXC_UNKNOWN;
    case TXC_FORGOTTEN:
        return tx->decision == TXC_PENDING ? TXC_PENDING : TXC_UNKNOWN;
    default:
        return code;
    }
}

/* Returns what the leader's answer to COMMIT means for the application. */
static int s_commit_outcome (const client_tx_t *tx, int code)
{
    if (code == TXC_EFOREIGN) /* a restored log may have lost the session, together with this outcome */
        return TXC_UNKNOWN;
    if (code != TXC_FORGOTTEN || tx->decision == TXC_PENDING)
        return code;
    /* The mark has passed the transaction.  All its branches have ended, but perhaps not as decided. */
    return tx->decision == TXC_OK && tx->decision_logged ? TXC_OK : TXC_UNKNOWN;
}

static bool s_is_final (int code)
{
    return s_is_decision (code) || code == TXC_MIXED || code == TXC_HAZARD || code == TXC_FORGOTTEN;
}

void client_tx_outcome (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OUTCOME);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    if (!tx || client_tx_is_over (tx)) {
        query_outcome (self, message);
        return;
    }
    if (!s_asks_leader (tx) || tx->outcome != TXC_PENDING)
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
    if (owner_has (tx, OWNER_HEURISTIC) && tx->decision == TXC_PENDING)
        owner_report_all (self, tx);
    tx->outcome = code;
    s_keep_reason (tx, code, message->error);
    if (tx->decision == TXC_PENDING && s_is_decision (code))
        tx->decision = code;
    if (tx->decision == TXC_PENDING && tx->state == CLIENT_TX_COMMITTING)
        owner_leave_prepared (self, tx);
    client_tx_advance (self, tx);
}

/* --- the agents' answers ------------------------------------------------------------------------- */

static void s_end_unknowable (session_t *self, client_tx_t *tx)
{
    error_set (&tx->error, TXC_UNKNOWN,
               "the commit at %s was interrupted, and nobody can tell any more whether it was done: look at "
               "the data (a transaction that begins as \"recorded\" can always tell)",
               tx->branches[0].ref.rm);
    s_end (self, tx, TXC_UNKNOWN);
}

/*
 * The agent has found no marker of a one-phase commit.
 *
 * That proves a rollback only if the marker cannot have been swept.  The sweep
 * deletes it when the session is closed, or when its mark passes the transaction.
 * So the library now asks the leader, and believes the agent if neither has
 * happened by then.  Until that answer arrives, the agent is asked again.
 */
static void s_unmarked (session_t *self, client_tx_t *tx, const msg_t *message)
{
    if (!self->open || tx->gtrid.session != self->number) {
        s_end_unknowable (self, tx);
        return;
    }
    s_keep_reason (tx, TXC_ROLLED_BACK, message->error);
    tx->probe_epoch = message->epoch;
    tx->probe = session_probe (self);
}

void client_tx_probed (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_ALIVE && message->session_alive.code == TXC_OK);
    LIST_EACH (&self->transactions, link) {
        client_tx_t *tx = CONTAINER (link, client_tx_t, link);
        if (tx->state != CLIENT_TX_ONE_PHASE || tx->gtrid.session != self->number)
            continue;
        if (!tx->probe || message->session_alive.probe < tx->probe)
            continue; /* this answer is older than the agent's */
        if (epoch_compare (message->epoch, tx->probe_epoch) != 0)
            continue; /* another leader may have a restored log, in which a closed session is open again */
        if (message->session_alive.low > tx->gtrid.n)
            s_end_unknowable (self, tx);
        else
            s_end (self, tx, TXC_ROLLED_BACK);
    }
}

static void s_one_phase_ended (session_t *self, client_tx_t *tx, const msg_t *message)
{
    int code = message->branch_ended.code;

    /* The agent did not have the branch when the first request came.  But a repeated request may have
     * overtaken that one, and committed the branch. */
    if (code == TXC_ENOTA && tx->branches[0].asked_once)
        code = TXC_ROLLED_BACK;
    if (code == TXC_ROLLED_BACK && message->branch_ended.unmarked)
        s_unmarked (self, tx, message);
    else if (s_is_final (code)) {
        s_keep_reason (tx, code, message->error);
        s_end (self, tx, code);
    } else if (code == TXC_UNKNOWN || code == TXC_EPROTO)
        s_end_unknowable (self, tx);
}

static void s_canceled (client_tx_t *tx, client_branch_t *branch, const msg_t *message)
{
    if (message->branch_ended.code != TXC_PENDING) {
        branch->phase = BRANCH_ENDED; /* also if the agent does not know the branch */
        return;
    }
    /* The branch may be prepared.  The vote makes the leader delay its answer until the branch has ended. */
    branch->phase = BRANCH_LEFT;
    branch->ref.token = message->token;
    branch->ref.vote = VOTE_YES;
    tx->by_leader = true;
}

void client_tx_branch_ended (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_BRANCH_ENDED);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    client_branch_t *branch = tx ? client_tx_branch (tx, message->rm) : NULL;
    if (!branch || client_tx_is_over (tx))
        return;
    if (branch->ref.token && message->token != branch->ref.token)
        return;
    if (tx->state == CLIENT_TX_ONE_PHASE && branch->phase == BRANCH_COMMITTING) {
        s_one_phase_ended (self, tx, message);
        return;
    }
    bool is_agents = branch->owner.state == OWNER_NONE || branch->owner.state == OWNER_IN_DOUBT;
    if (!is_agents)
        return;
    if (tx->state == CLIENT_TX_COMMITTING && message->branch_ended.code == TXC_OK)
        branch->phase = BRANCH_ENDED;
    else if (branch->phase == BRANCH_CANCELING)
        s_canceled (tx, branch, message);
    client_tx_advance (self, tx);
}
