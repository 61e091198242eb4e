/*
 * Commit, rollback, outcomes: what the application may be told.
 *
 * "Rolled back" is told only if it is final: the leader said so, or no commit
 * was ever sent, and none will be.  Any other unknown outcome is TXC_UNKNOWN,
 * and the library continues to ask for it.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/duration.h"
#include "base/mem.h"
#include "core/client/private.h"

enum {
    GRACE_MS = 10000, /* how long commit waits after the transaction's time-out */
    ROLLBACK_WAIT_MS = 5000,
    OUTCOME_WAIT_MS = 10000,
    SILENT_MS = 5000, /* and half a lease, in which keepalives are answered: then no coordinator is reached */
    VOTES_WAIT_MS = 1000 /* then the leader is asked to commit although a branch is still being prepared */
};

void session_remember (session_t *self, const client_tx_t *tx)
{
    if (tx->code == TXC_UNKNOWN || tx->code == TXC_PENDING)
        return; /* it was only joined, say: the leader knows more */
    uint32_t place = self->n_remembered++ % REMEMBERED;
    self->remembered[place].gtrid = tx->gtrid;
    self->remembered[place].code = tx->code;
}

static void s_complete_end (session_t *self, client_tx_t *tx)
{
    session_complete (self, tx->operation, tx->code, tx->error.code != TXC_OK ? &tx->error : NULL);
    tx->operation = 0;
}

/* True if everything that the transaction wrote was on the caller's own connections, and each database has
 * rolled it back.  The leader sees heuristic ends there, but for the application it is a normal rollback. */
static bool s_is_undone (const client_tx_t *tx)
{
    uint32_t undone = 0;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        undone += branch->heur == HEUR_ROLLED_BACK;
        if (branch->heur != HEUR_ROLLED_BACK && branch->prepared != WORK_READ_ONLY)
            return false;
    }
    return undone > 0;
}

/* An operator had a prepared branch rolled back here, of which its agent may have lost all memory. */
static bool s_has_rolled_back (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->ended && branch->prepare_told && branch->prepared == WORK_OK &&
            branch->end_op == WORK_ROLLBACK && branch->end_status == WORK_OK)
            return true;
    }
    return false;
}

void client_tx_end (session_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    if (code == TXC_OK && s_has_rolled_back (tx))
        code = error_set (&tx->error, TXC_MIXED,
                          "the decision was commit, but an operator has rolled an enlisted branch back");
    if (code == TXC_MIXED && s_is_undone (tx))
        code = TXC_ROLLED_BACK;
    if (code == TXC_ROLLED_BACK && tx->heuristic)
        code = tx->heuristic;
    client_tx_state_t to = code == TXC_OK                            ? CLIENT_TX_COMMITTED
                           : code == TXC_ROLLED_BACK                 ? CLIENT_TX_ROLLED_BACK
                           : code == TXC_MIXED || code == TXC_HAZARD ? CLIENT_TX_HEURISTIC
                                                                     : CLIENT_TX_LOST;
    if (code == TXC_OK)
        memset (&tx->error, 0, sizeof tx->error);
    else if (error && tx->error.code == TXC_OK) {
        tx->error = *error;
        if (tx->error.code == TXC_OK)
            tx->error.code = code;
    }
    tx->code = code;
    client_tx_move (tx, to);
    heap_set (&self->timers, &tx->timer, NEVER_MS);
    s_complete_end (self, tx);
    client_tx_release_registrations (self, tx);
    LIST_EACH (&self->queries, link)
    {
        query_t *query = CONTAINER (link, query_t, link);
        if (!gtrid_equal (&query->gtrid, &tx->gtrid))
            continue;
        session_complete (self, query->operation, code, NULL);
        list_remove (&query->link);
        free (query);
    }
    client_tx_release (self, tx);
}

/* --- requests to end ------------------------------------------------------------------ */

/* Copies the branches as a request lists them. */
static const branch_ref_t *s_branches (session_t *self, const client_tx_t *tx)
{
    branch_ref_t *refs = update_alloc (self->update, (tx->n_branches + 1) * sizeof *refs);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        refs[i] = tx->branches[i].ref;
        refs[i].token = client_branch_token (&tx->branches[i]);
        refs[i].owned = client_branch_is_owned (&tx->branches[i]);
    }
    return refs;
}

static void s_send_commit (session_t *self, client_tx_t *tx, msg_type_t type)
{
    uint32_t left_ms = tx->deadline_ms > self->now_ms ? (uint32_t) (tx->deadline_ms - self->now_ms) : 1;
    if (tx->tries > 0 && tx->due_ms) /* else it brings new votes, and no answer is overdue */
        session_doubt (self);
    tx->due_ms = self->now_ms + session_backoff (self, tx->tries++);
    msg_t *message = update_message (self->update, type, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    if (type == MSG_ROLLBACK) {
        message->rollback.branches = s_branches (self, tx);
        message->rollback.n_branches = tx->n_branches;
        return;
    }
    message->commit.decision_logged = tx->decision_logged;
    message->commit.tell_client = !tx->exported; /* else an agent may know another process as its client */
    message->commit.low = session_low (self);
    message->commit.timeout_ms = left_ms;
    memcpy (message->commit.label, tx->label, sizeof message->commit.label);
    message->commit.branches = s_branches (self, tx);
    message->commit.n_branches = tx->n_branches;
    if (!tx->items.size)
        return;
    message->body = blob_new (tx->items.bytes, tx->items.size);
    ASSERT (message->body != NULL); /* as mem_alloc: it must not commit without its guards */
}

void client_tx_hurry (session_t *self, uint64_t after_ms)
{
    LIST_EACH (&self->transactions, link)
    {
        client_tx_t *tx = CONTAINER (link, client_tx_t, link);
        bool waits =
            tx->state == CLIENT_TX_COMMITTING || (tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader);
        if (!waits || tx->due_ms <= self->now_ms + after_ms)
            continue;
        tx->due_ms = self->now_ms + after_ms;
        heap_set (&self->timers, &tx->timer, tx->due_ms);
    }
}

static void s_send_branch (session_t *self, const client_tx_t *tx, client_branch_t *branch, msg_type_t type)
{
    /* No agent ends a branch by itself that the leader may have been asked to commit. */
    INVARIANT (!tx->by_leader &&
               tx->state == (type == MSG_BRANCH_COMMIT ? CLIENT_TX_ONE_PHASE : CLIENT_TX_ROLLING_BACK));
    if (branch->tries > 0)
        session_doubt_agent (self);
    branch->due_ms = self->now_ms + session_backoff (self, branch->tries++);
    if (!branch->route)
        return;
    msg_t *message = update_message (self->update, type, branch->route);
    message->gtrid = tx->gtrid;
    message->token = client_branch_token (branch);
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);
    if (type != MSG_BRANCH_COMMIT)
        return;
    message->branch_commit.count = branch->ref.count;
    memcpy (message->branch_commit.evidence, branch->ref.evidence, sizeof message->branch_commit.evidence);
    if (!branch->commit_sent && !branch->enlisted)
        message->branch_commit.first = true;
    branch->commit_sent = true;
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
    return tx->error.code != TXC_OK ? &tx->error : tx->waits.code != TXC_OK ? &tx->waits : NULL;
}

/* The caller has waited long enough.  Either the outcome is unknown, and the request continues.  Or the
 * rollback is certain, although not every agent has confirmed it. */
bool client_tx_end_expire (session_t *self, client_tx_t *tx)
{
    if (!tx->operation || tx->wait_ms > self->now_ms)
        return false;
    if (tx->state == CLIENT_TX_ROLLING_BACK && !tx->by_leader) {
        client_tx_end (self, tx, TXC_ROLLED_BACK, NULL);
        return true;
    }
    if (tx->decided != TXC_PENDING)
        return client_tx_owner_give_up (self, tx);
    errinfo_t error;
    session_complete (self, tx->operation, TXC_UNKNOWN, s_why_unknown (self, tx, &error));
    tx->operation = 0;
    return false;
}

uint64_t client_tx_end_pump (session_t *self, client_tx_t *tx)
{
    ASSERT (tx->state != CLIENT_TX_ACTIVE && !client_tx_is_over (tx));
    uint64_t next = tx->operation ? tx->wait_ms : NEVER_MS;
    uint64_t words = client_tx_owner_pump (self, tx);
    next = words < next ? words : next;
    if (tx->state == CLIENT_TX_COMMITTING || (tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader)) {
        if (tx->due_ms <= self->now_ms && tx->decided == TXC_PENDING)
            s_send_commit (self, tx, tx->state == CLIENT_TX_COMMITTING ? MSG_COMMIT : MSG_ROLLBACK);
        return tx->due_ms < next && tx->decided == TXC_PENDING ? tx->due_ms : next;
    }
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->done || (branch->enlisted && branch->want)) /* the application must end it first */
            continue;
        if (branch->due_ms <= self->now_ms)
            s_send_branch (self, tx, branch,
                           tx->state == CLIENT_TX_ONE_PHASE ? MSG_BRANCH_COMMIT : MSG_BRANCH_ROLLBACK);
        if (branch->due_ms < next)
            next = branch->due_ms;
    }
    return next;
}

/* After the outcome is known, the caller waits only a short time for the branches. */
static void s_limit_wait (const session_t *self, client_tx_t *tx)
{
    bool is_known = tx->decision == TXC_ROLLED_BACK || tx->decided != TXC_PENDING ||
                    (tx->state == CLIENT_TX_ROLLING_BACK && !tx->by_leader);
    if (is_known && tx->wait_ms > self->now_ms + ROLLBACK_WAIT_MS)
        tx->wait_ms = self->now_ms + ROLLBACK_WAIT_MS;
}

/* --- commit ---------------------------------------------------------------------------- */

void client_tx_begin_commit (session_t *self, client_tx_t *tx)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE && tx->operation);
    tx->postponed = false;
    tx->waits.code = TXC_OK;
    if (tx->rollback_only) {
        client_tx_begin_rollback (self, tx);
        return;
    }
    if (tx->n_branches == 0 && !tx->items.size) {
        client_tx_end (self, tx, TXC_OK, NULL);
        return;
    }
    bool one_phase = tx->n_branches == 1 && !tx->branches[0].last && !tx->exported && !tx->gtrid.recorded &&
                     !tx->items.size;
    client_tx_move (tx, one_phase ? CLIENT_TX_ONE_PHASE : CLIENT_TX_COMMITTING);
    client_tx_owner_want (tx, one_phase ? WORK_COMMIT_ONE_PHASE : WORK_PREPARE);
    if (client_tx_owner_votes (tx))
        tx->due_ms = self->now_ms + VOTES_WAIT_MS;
    client_tx_owner_wake (self, tx);
    client_tx_pump (self, tx);
}

void client_tx_commit (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_COMMIT);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    errinfo_t error;
    if (!tx) {
        session_complete (self, event->operation, TXC_EPROTO, NULL);
        return;
    }
    if (client_tx_is_over (tx) && tx->state != CLIENT_TX_DETACHED) { /* a repeated call */
        session_complete (self, event->operation, tx->code, &tx->error);
        return;
    }
    int code = TXC_OK;
    if (tx->joined)
        code = error_set (&error, TXC_EPROTO, "only the process that began a transaction commits it");
    else if (tx->operation ||
             (tx->state == CLIENT_TX_ROLLING_BACK && !client_tx_has_enlisted (tx) && !tx->rollback_only))
        code = error_set (&error, TXC_EPROTO, "the transaction is being ended already");
    else if (client_tx_is_waited_for (tx))
        code = error_set (&error, TXC_EPROTO, "a statement is still running: wait for it first");
    else if (tx->attached)
        code = error_set (&error, TXC_EATTACHED, "%u tickets have not come back: detach and reattach first",
                          tx->attached);
    if (code != TXC_OK) {
        session_complete (self, event->operation, code, &error);
        return;
    }
    tx->operation = event->operation;
    tx->decision_logged |= (event->flags & FLAG_DECISION_LOGGED) != 0;
    tx->wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : GRACE_MS);
    if (!event->timeout_ms && tx->deadline_ms > self->now_ms)
        tx->wait_ms += tx->deadline_ms - self->now_ms;
    if (tx->state != CLIENT_TX_ACTIVE) { /* the outcome was unknown, so the caller waits again */
        s_limit_wait (self, tx);
        client_tx_owner_wake (self, tx);
        client_tx_pump (self, tx);
        return;
    }
    /* An agent may not know its enlisted branch, or its request to roll back may not have arrived. */
    if (tx->deadline_ms <= self->now_ms && client_tx_has_enlisted (tx))
        client_tx_blame (tx, TXC_ETIMEDOUT, NULL,
                         "the transaction's time-out passed before it was committed");
    if (client_tx_is_busy (tx) && !tx->rollback_only)
        tx->postponed = true;
    else
        client_tx_begin_commit (self, tx);
}

/* --- rollback ---------------------------------------------------------------------------- */

void client_tx_begin_rollback (session_t *self, client_tx_t *tx)
{
    INVARIANT (tx->state == CLIENT_TX_ACTIVE); /* no commit was ever sent */
    tx->postponed = false;
    errinfo_t error;
    error_set (&error, TXC_EBRANCH, "the transaction is being rolled back");
    client_tx_statements_fail (self, tx, TXC_EBRANCH, &error);
    /* If a branch may be prepared, or another process may work in one, the transaction must be rolled back
     * through the log. */
    tx->by_leader = tx->exported;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        tx->by_leader = tx->by_leader || tx->branches[i].last;
        tx->branches[i].done = tx->branches[i].route == 0;
    }
    client_tx_move (tx, CLIENT_TX_ROLLING_BACK);
    client_tx_owner_want (tx, WORK_ROLLBACK);
    if (tx->forgotten)
        client_tx_owner_give_up (self, tx);
    client_tx_owner_wake (self, tx);
    bool done = !tx->by_leader;
    for (uint32_t i = 0; i < tx->n_branches; i++)
        done = done && tx->branches[i].done;
    if (done)
        client_tx_end (self, tx, TXC_ROLLED_BACK, NULL);
    else
        client_tx_pump (self, tx);
}

void client_tx_rollback (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_ROLLBACK);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    errinfo_t error;
    if (tx && client_tx_is_over (tx) && tx->state != CLIENT_TX_DETACHED) {
        session_complete (self, event->operation, tx->code, &tx->error);
        return;
    }
    if (!tx || tx->joined || tx->operation ||
        (tx->state != CLIENT_TX_ACTIVE && tx->state != CLIENT_TX_ROLLING_BACK)) {
        error_set (&error, TXC_EPROTO,
                   tx && tx->joined ? "only the process that began a transaction rolls it back"
                                    : "commit was called: only its outcome can be asked for");
        session_complete (self, event->operation, TXC_EPROTO, &error);
        return;
    }
    tx->operation = event->operation;
    tx->wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : ROLLBACK_WAIT_MS);
    if (tx->state == CLIENT_TX_ACTIVE)
        client_tx_begin_rollback (self, tx);
    else {
        client_tx_owner_wake (self, tx);
        client_tx_pump (self, tx);
    }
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
    errinfo_t error; /* its code does not suggest to run the transaction again */
    error_set (&error, TXC_EPROTO, "the transaction was canceled");
    client_tx_blame (tx, TXC_EPROTO, &error, NULL);
    client_tx_statements_fail (self, tx, TXC_EPROTO, &error);
    client_tx_begin_rollback (self, tx);
}

void client_tx_forget (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_FORGET);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    session_complete (self, event->operation, tx ? TXC_OK : TXC_EPROTO, NULL);
    if (!tx)
        return;
    tx->forgotten = true;
    if (tx->joined &&
        tx->state == CLIENT_TX_ACTIVE) { /* the agent has not asked its owner, who can only roll back */
        client_tx_statements_fail (self, tx, TXC_EBRANCH, NULL);
        client_tx_move (tx, CLIENT_TX_DETACHED);
    } else if (tx->state == CLIENT_TX_ACTIVE) {
        client_tx_begin_rollback (self, tx);
        return;
    }
    if (client_tx_owner_give_up (self, tx))
        return;
    client_tx_release (self, tx);
}

/* --- answers ------------------------------------------------------------------------------- */

static bool s_is_final (int code)
{
    return code == TXC_OK || code == TXC_ROLLED_BACK || code == TXC_MIXED || code == TXC_HAZARD ||
           code == TXC_FORGOTTEN;
}

static void s_answer_queries (session_t *self, const msg_t *message)
{
    const client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    int code = message->outcome.code;
    if (code == TXC_ROLLED_BACK && tx && tx->heuristic) /* of which the leader may not have heard yet */
        code = tx->heuristic;
    LIST_EACH (&self->queries, link)
    {
        query_t *query = CONTAINER (link, query_t, link);
        if (!gtrid_equal (&query->gtrid, &message->gtrid))
            continue;
        /* "Pending" was true when it was sent.  A caller who has asked since then needs a newer answer. */
        if (code != TXC_PENDING || message->outcome.question >= query->question)
            query->code = code;
        if (code == TXC_PENDING || code == TXC_EOVERLOAD || code == TXC_ENOSPACE)
            continue; /* repeated until the caller has waited long enough */
        session_complete (self, query->operation, code, message->error);
        list_remove (&query->link);
        free (query);
    }
}

/* The transaction is decided, but its branches may take long to end.  The session's mark can already pass
 * it. */
void client_tx_decision (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DECISION);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    bool asked =
        tx && (tx->state == CLIENT_TX_COMMITTING || (tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader));
    if (!asked || (message->outcome.code != TXC_OK && message->outcome.code != TXC_ROLLED_BACK))
        return;
    tx->decision = message->outcome.code;
    if (message->error)
        tx->waits = *message->error;
    s_limit_wait (self, tx);
    if (tx->decision == TXC_OK && tx->state == CLIENT_TX_COMMITTING)
        client_tx_owner_commit (self, tx);
    client_tx_pump (self, tx);
}

void client_tx_outcome (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OUTCOME);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    if (!tx || client_tx_is_over (tx)) {
        s_answer_queries (self, message);
        return;
    }
    bool rolls_back = tx->state == CLIENT_TX_ROLLING_BACK && tx->by_leader;
    if (tx->state != CLIENT_TX_COMMITTING && !rolls_back)
        return;
    int code = message->outcome.code;
    if (code == TXC_PENDING) {
        if (message->error)
            tx->waits = *message->error;
        return;
    }
    if (rolls_back && code == TXC_EFOREIGN)
        code = TXC_ROLLED_BACK;              /* the group has never received the commit request */
    if (!rolls_back && code == TXC_EFOREIGN) /* a log that was restored from an older copy may have lost the
                                              * session, and what became of this */
        code = TXC_UNKNOWN;
    /* The mark has passed the transaction.  A commit is forgotten only after all its branches have ended. */
    if (tx->decision != TXC_PENDING && code == TXC_FORGOTTEN)
        code = tx->decision == TXC_OK ? TXC_OK : TXC_UNKNOWN;
    if (rolls_back && code == TXC_FORGOTTEN)
        return;
    if (rolls_back && code == TXC_OK)
        code = TXC_UNKNOWN; /* somebody else has asked for its commit */
    if (tx->decided != TXC_PENDING || client_tx_owner_decide (self, tx, code, message->error))
        return;
    if (s_is_final (code) || code == TXC_EINVAL || code == TXC_UNKNOWN) {
        if (!client_tx_owner_give_up (self,
                                      tx)) /* whatever is open on its connections is its agents' to end */
            client_tx_end (self, tx, code, message->error);
        return;
    }
    /* Refused for now (overload, no space).  The request is repeated.  If it is still refused at the end, the
     * caller is told why. */
    if (message->error)
        tx->error = *message->error;
}

/* The only branch of a one-phase commit has ended, or its agent cannot tell how it ended. */
static void s_one_phase_ended (session_t *self, client_tx_t *tx, const msg_t *message)
{
    if (s_is_final (message->branch_ended.code))
        client_tx_end (self, tx, message->branch_ended.code, message->error);
    else if (message->branch_ended.code == TXC_UNKNOWN || message->branch_ended.code == TXC_EPROTO) {
        error_set (
            &tx->error, TXC_UNKNOWN,
            "the commit at %s was interrupted, and nobody can tell any more whether it was done: look at the "
            "data (a transaction that begins as \"recorded\" can always tell)",
            message->rm);
        client_tx_end (self, tx, TXC_UNKNOWN, NULL);
    }
}

void client_tx_branch_ended (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_BRANCH_ENDED);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    client_branch_t *branch = tx ? client_tx_branch (tx, message->rm) : NULL;
    if (!branch || message->token != client_branch_token (branch))
        return;
    if (tx->state == CLIENT_TX_ONE_PHASE) {
        s_one_phase_ended (self, tx, message);
        return;
    }
    if (tx->state == CLIENT_TX_COMMITTING && message->branch_ended.code == TXC_OK) {
        branch->done = true;
        client_tx_check_end (self, tx);
        return;
    }
    if (tx->state != CLIENT_TX_ROLLING_BACK || tx->by_leader)
        return;
    /* it has ended, or the agent does not know it: in both cases it was never prepared */
    branch->done = true;
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (!tx->branches[i].done)
            return;
    client_tx_end (self, tx, TXC_ROLLED_BACK, NULL);
}

/* questions about an outcome */

void session_query_hurry (session_t *self, uint64_t after_ms)
{
    LIST_EACH (&self->queries, link)
    {
        query_t *query = CONTAINER (link, query_t, link);
        if (query->due_ms > self->now_ms + after_ms)
            query->due_ms = self->now_ms + after_ms;
    }
}

static void s_ask (session_t *self, query_t *query)
{
    if (query->tries > 0)
        session_doubt (self);
    query->due_ms = self->now_ms + session_backoff (self, query->tries++);
    const client_tx_t *tx = client_tx_by_gtrid (self, &query->gtrid);
    if (tx && !client_tx_is_over (tx))
        return; /* this process is already asking */
    msg_t *message = update_message (self->update, MSG_OUTCOME_QUERY, 0);
    message->gtrid = query->gtrid;
    message->outcome_query.question = query->question;
    if (tx) { /* with several branches, no record proves a rollback */
        message->outcome_query.branches = s_branches (self, tx);
        message->outcome_query.n_branches = tx->n_branches;
    }
}

void session_ask (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_OUTCOME);
    client_tx_t *tx = client_tx_by_gtrid (self, &event->gtrid);
    /* If the outcome was unknown, it may be known by now. */
    if (tx && client_tx_is_over (tx) && tx->code != TXC_UNKNOWN) {
        session_complete (self, event->operation, tx->code, NULL);
        return;
    }
    if (tx && (tx->state == CLIENT_TX_ACTIVE || tx->decision == TXC_OK)) {
        session_complete (self, event->operation, tx->decision, NULL);
        return;
    }
    for (uint32_t i = 0; i < self->n_remembered && i < REMEMBERED; i++)
        if (!tx && gtrid_equal (&self->remembered[i].gtrid, &event->gtrid)) {
            session_complete (self, event->operation, self->remembered[i].code, NULL);
            return;
        }
    query_t *query = mem_calloc (1, sizeof *query);
    query->gtrid = event->gtrid;
    query->operation = event->operation;
    query->question = ++self->asked;
    query->wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : OUTCOME_WAIT_MS);
    query->code = TXC_UNKNOWN;
    list_append (&self->queries, &query->link);
    s_ask (self, query);
}

void session_query_tick (session_t *self)
{
    LIST_EACH (&self->queries, link)
    {
        query_t *query = CONTAINER (link, query_t, link);
        if (query->wait_ms <= self->now_ms) {
            session_complete (self, query->operation, query->code == TXC_PENDING ? TXC_PENDING : TXC_UNKNOWN,
                              NULL);
            list_remove (&query->link);
            free (query);
        } else if (query->due_ms <= self->now_ms)
            s_ask (self, query);
    }
}

uint64_t session_query_next (const session_t *self)
{
    uint64_t next = NEVER_MS;
    for (const list_t *link = self->queries.next; link != &self->queries; link = link->next) {
        const query_t *query = CONTAINER (link, const query_t, link);
        uint64_t due = query->due_ms < query->wait_ms ? query->due_ms : query->wait_ms;
        if (due < next)
            next = due;
    }
    return next;
}
