/* The transactions of the application: their table, states and statements. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/private.h"

static _Thread_local uint64_t s_reached[STATES_MAX][STATES_MAX];

#define STATE_NAME(name, text) text,

const transitions_t *client_tx_transitions (void)
{
    static _Thread_local transitions_t table = {
        .machine = "transaction",
        .n_states = CLIENT_TX_STATES,
        .names = {CLIENT_TX_MAP (STATE_NAME)},
        .allowed =
            {
                [CLIENT_TX_NEW] = {[CLIENT_TX_ACTIVE] = true},
                [CLIENT_TX_ACTIVE] = {[CLIENT_TX_PREPARING] = true,
                                      [CLIENT_TX_COMMITTING] = true,
                                      [CLIENT_TX_ONE_PHASE] = true,
                                      [CLIENT_TX_ROLLING_BACK] = true,
                                      [CLIENT_TX_COMMITTED] = true, /* without branches */
                                      [CLIENT_TX_DETACHED] = true},
                [CLIENT_TX_PREPARING] = {[CLIENT_TX_COMMITTING] = true, [CLIENT_TX_ROLLING_BACK] = true},
                [CLIENT_TX_COMMITTING] = {[CLIENT_TX_COMMITTED] = true,
                                          [CLIENT_TX_ROLLED_BACK] = true,
                                          [CLIENT_TX_HEURISTIC] = true,
                                          [CLIENT_TX_LOST] = true},
                [CLIENT_TX_ONE_PHASE] = {[CLIENT_TX_ROLLING_BACK] = true, /* its owner could not commit */
                                         [CLIENT_TX_COMMITTED] = true,
                                         [CLIENT_TX_ROLLED_BACK] = true,
                                         [CLIENT_TX_HEURISTIC] = true,
                                         [CLIENT_TX_LOST] = true},
                [CLIENT_TX_ROLLING_BACK] =
                    {[CLIENT_TX_ROLLED_BACK] = true, [CLIENT_TX_HEURISTIC] = true, [CLIENT_TX_LOST] = true},
                [CLIENT_TX_COMMITTED] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_ROLLED_BACK] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_HEURISTIC] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_LOST] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_DETACHED] = {[CLIENT_TX_GONE] = true},
            },
    };
    table.reached = &s_reached;
    return &table;
}

bool client_tx_is_over (const client_tx_t *tx)
{
    return tx->state >= CLIENT_TX_COMMITTED;
}

/* Checks the invariants of the state that the transaction has just entered. */
static void s_check (const client_tx_t *tx)
{
    switch (tx->state) {
    case CLIENT_TX_ONE_PHASE:
        INVARIANT (tx->n_branches == 1 && !tx->branches[0].last);
        INVARIANT (!tx->exported && !tx->gtrid.recorded && !tx->items.size);
        /* fall through */
    case CLIENT_TX_PREPARING:
    case CLIENT_TX_COMMITTING:
        INVARIANT (!tx->joined && !tx->rollback_only && tx->attached == 0);
        /* fall through */
    case CLIENT_TX_ROLLING_BACK:
        INVARIANT (tx->code == TXC_PENDING && !client_tx_is_busy (tx));
        break;
    case CLIENT_TX_COMMITTED:
        INVARIANT (tx->code == TXC_OK && !tx->rollback_only);
        break;
    case CLIENT_TX_ROLLED_BACK:
        INVARIANT (tx->code == TXC_ROLLED_BACK && !owner_has (tx, OWNER_HEURISTIC));
        break;
    case CLIENT_TX_DETACHED: /* the process that began it tells the outcome */
        INVARIANT (tx->joined && tx->code == TXC_PENDING && !client_tx_is_busy (tx));
        break;
    case CLIENT_TX_GONE:
        ASSERT (tx->forgotten && !tx->operation);
        break;
    default:
        break;
    }
}

void client_tx_move (client_tx_t *tx, client_tx_state_t to)
{
    transitions_check (client_tx_transitions(), tx->state, to);
    tx->state = (uint8_t) to;
    tx->tries = 0;
    tx->due_ms = 0;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        tx->branches[i].tries = 0;
        tx->branches[i].due_ms = 0;
    }
    s_check (tx);
}

/* --- the table -------------------------------------------------------------------- */

client_tx_t *client_tx_add (session_t *self, const gtrid_t *gtrid)
{
    client_tx_t *tx = mem_calloc (1, sizeof *tx);
    tx->handle = ++self->handles;
    tx->gtrid = *gtrid;
    tx->origin = random_next (&self->random);
    tx->code = tx->outcome = tx->decision = TXC_PENDING;
    hash_add (&self->by_handle, &tx->node, mix64 (tx->handle));
    hash_add (&self->by_gtrid, &tx->gtrid_node, gtrid_hash (gtrid));
    list_append (&self->transactions, &tx->link);
    client_tx_move (tx, CLIENT_TX_ACTIVE);
    return tx;
}

client_tx_t *client_tx_by_handle (const session_t *self, uint64_t handle)
{
    hash_node_t *node = hash_first (&self->by_handle, mix64 (handle));
    return node ? CONTAINER (node, client_tx_t, node) : NULL;
}

client_tx_t *client_tx_by_gtrid (const session_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->by_gtrid, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        client_tx_t *tx = CONTAINER (node, client_tx_t, gtrid_node);
        if (gtrid_equal (&tx->gtrid, gtrid) && tx->state != CLIENT_TX_DETACHED)
            return tx;
    }
    return NULL;
}

static void s_statement_destroy (client_statement_t *statement)
{
    list_remove (&statement->link);
    blob_destroy (&statement->body);
    free (statement);
}

void client_tx_remove (session_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        LIST_EACH (&tx->branches[i].statements, link)
            s_statement_destroy (CONTAINER (link, client_statement_t, link));
    }
    heap_set (&self->timers, &tx->timer, NEVER_MS);
    hash_remove (&self->by_handle, &tx->node);
    hash_remove (&self->by_gtrid, &tx->gtrid_node);
    list_remove (&tx->link);
    client_snapshot_destroy (&tx->snapshot);
    free (tx->items.bytes);
    free (tx->branches);
    free (tx);
}

void client_tx_release (session_t *self, client_tx_t *tx)
{
    if (!tx->forgotten || !client_tx_is_over (tx))
        return;
    query_remember (self, tx);
    client_tx_move (tx, CLIENT_TX_GONE);
    client_tx_remove (self, tx);
}

client_branch_t *client_tx_branch (client_tx_t *tx, const char *rm)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (strcmp (tx->branches[i].ref.rm, rm) == 0)
            return &tx->branches[i];
    return NULL;
}

/* The heads of these lists move when the array grows, so their neighbours must be updated. */
static void s_move_list (list_t *to, list_t *from)
{
    list_init (to);
    for (list_t *link; (link = list_take_first (from)) != NULL;)
        list_append (to, link);
}

client_branch_t *client_tx_branch_add (client_tx_t *tx, const char *rm)
{
    ASSERT (!client_tx_branch (tx, rm));
    if (tx->n_branches == BRANCHES_MAX)
        return NULL;
    client_branch_t *grown = mem_calloc (tx->n_branches + 1, sizeof *grown);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        grown[i] = tx->branches[i];
        s_move_list (&grown[i].statements, &tx->branches[i].statements);
    }
    free (tx->branches);
    tx->branches = grown;
    client_branch_t *branch = &grown[tx->n_branches++];
    copy_text (branch->ref.rm, sizeof branch->ref.rm, rm);
    list_init (&branch->statements);
    return branch;
}

void client_tx_blame (client_tx_t *tx, int code, const errinfo_t *error, const char *text)
{
    tx->rollback_only = true;
    if (tx->error.code != TXC_OK)
        return;
    if (error)
        tx->error = *error;
    else
        error_set (&tx->error, code, "%s", text ? text : txc_strerror (code));
    if (tx->error.code == TXC_OK)
        tx->error.code = code;
}

bool client_tx_is_busy (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (!list_is_empty (&tx->branches[i].statements))
            return true;
    return owner_has (tx, OWNER_WAITING);
}

uint32_t client_tx_left_ms (const session_t *self, const client_tx_t *tx)
{
    return tx->deadline_ms > self->now_ms ? (uint32_t) (tx->deadline_ms - self->now_ms) : 1;
}

uint64_t session_token (const session_t *self, uint64_t handle, const char *rm)
{
    client_tx_t *tx = client_tx_by_handle (self, handle);
    const client_branch_t *branch = tx ? client_tx_branch (tx, rm) : NULL;
    return branch ? branch->ref.token : 0;
}

uint64_t client_tx_begin (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_BEGIN);
    errinfo_t error;
    int code = TXC_OK;
    if (!self->open || self->closing)
        code = error_set (&error, TXC_ESESSION, "no session is open");
    else if (self->by_handle.count >= self->config.max_transactions)
        code = error_set (&error, TXC_ELIMIT, "%u transactions are open: more than max_transactions",
                          self->config.max_transactions);
    else if (self->next_n >= self->mark + WINDOW) {
        code = error_set (&error, TXC_EOVERLOAD, "too many transactions beyond the low-water mark on record");
        self->request_ms = self->now_ms; /* tells the leader the new mark */
    }
    if (code != TXC_OK) {
        session_complete (self, event->operation, code, &error);
        return 0;
    }
    gtrid_t gtrid = {self->cluster, self->number, self->next_n++, event->mode ? event->mode : MODE_2PC,
                     event->flags & FLAG_RECORDED};
    client_tx_t *tx = client_tx_add (self, &gtrid);
    tx->isolation = event->isolation;
    copy_text (tx->label, sizeof tx->label, event->label);
    tx->decision_logged = (event->flags & FLAG_DECISION_LOGGED) != 0;
    tx->deadline_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : self->config.timeout_ms);
    session_complete (self, event->operation, TXC_OK, NULL);
    return tx->handle;
}

/* --- statements ----------------------------------------------------------------------- */

/* Checks that the transaction can take more work at the event's resource manager. */
static int s_check_work (const session_t *self, const client_tx_t *tx, const session_event_t *event,
                         errinfo_t *error)
{
    if (!tx)
        return error_set (error, TXC_EPROTO, "there is no such transaction");
    bool is_late = tx->deadline_ms <= self->now_ms;
    /* The library itself begins the rollback at the time-out, which is no mistake of the caller. */
    if (tx->state != CLIENT_TX_ACTIVE && !(is_late && tx->rollback_only && !client_tx_is_over (tx)))
        return error_set (error, TXC_EPROTO, "the transaction is over, or being ended");
    if (tx->rollback_only) {
        *error = tx->error;
        return TXC_EBRANCH;
    }
    if (is_late)
        return error_set (error, TXC_ETIMEDOUT, "the transaction's time-out passed");
    if (!name_is_valid (event->rm))
        return error_set (error, TXC_ENORM, "not the name of a resource manager");
    return TXC_OK;
}

static int s_check_statement (const client_tx_t *tx, const client_branch_t *branch, errinfo_t *error)
{
    if (tx->snapshot && !client_snapshot_is_whole (tx))
        return error_set (error, TXC_EPROTO, "the snapshot is not confirmed yet: run statements after that");
    if (tx->snapshot && !branch)
        return error_set (error, TXC_ENORM,
                          "this database is not in the snapshot: name it when the snapshot begins");
    if (branch && branch->owner.state != OWNER_NONE)
        return error_set (error, TXC_EPROTO,
                          "a connection is enlisted for this resource manager: run the statement on it");
    if (branch && branch->last)
        return error_set (error, TXC_EPROTO, "the last statement of this branch was sent already");
    return TXC_OK;
}

static int s_check_enlist (const client_tx_t *tx, const client_branch_t *branch, const session_event_t *event,
                           errinfo_t *error)
{
    if (tx->snapshot)
        return error_set (error, TXC_EPROTO,
                          "a connection cannot be enlisted in a snapshot: pass it when the snapshot begins");
    if (tx->joined)
        return error_set (error, TXC_EPROTO,
                          "only the process that began a transaction can enlist connections in it");
    if (tx->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE,
                          "connections can be enlisted only in two-phase commit: begin the transaction as "
                          "2pc, or run the statement with txc_tx_exec");
    bool is_retry = branch && event->lock && branch->owner.state == OWNER_OPEN;
    if (branch && !is_retry)
        return error_set (error, TXC_EPROTO, "the transaction has a branch at this resource manager already");
    return TXC_OK;
}

/* Returns the branch for EXEC or ENLIST, which it adds if necessary.  NULL: the operation was refused. */
static client_branch_t *s_admit (session_t *self, client_tx_t *tx, const session_event_t *event)
{
    errinfo_t error;
    client_branch_t *branch = tx ? client_tx_branch (tx, event->rm) : NULL;
    int code = s_check_work (self, tx, event, &error);
    if (code == TXC_OK)
        code = event->op == OP_ENLIST ? s_check_enlist (tx, branch, event, &error)
                                      : s_check_statement (tx, branch, &error);
    if (code == TXC_OK && !branch && tx->n_branches == BRANCHES_MAX)
        code = error_set (&error, TXC_ELIMIT, "a transaction has at most %d branches", BRANCHES_MAX);
    if (code == TXC_OK)
        return branch ? branch : client_tx_branch_add (tx, event->rm);
    /* A part of the work is missing now, so the transaction can only be rolled back. */
    if (tx && tx->state == CLIENT_TX_ACTIVE)
        client_tx_blame (tx, code, &error, NULL);
    session_complete (self, event->operation, code, &error);
    return NULL;
}

client_statement_t *client_tx_queue (const client_tx_t *tx, client_branch_t *branch)
{
    client_statement_t *statement = mem_calloc (1, sizeof *statement);
    statement->seq = ++branch->seq;
    statement->isolation = tx->isolation;
    list_append (&branch->statements, &statement->link);
    return statement;
}

void client_tx_exec (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_EXEC);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    client_branch_t *branch = s_admit (self, tx, event);
    if (!branch)
        return;
    client_statement_t *statement = client_tx_queue (tx, branch);
    statement->operation = event->operation;
    /* In 3pc the prepare request names the members, so a branch cannot be prepared with its statement.  A
     * snapshot is never prepared. */
    statement->flags = tx->gtrid.mode == MODE_3PC || tx->snapshot ? 0 : event->flags & FLAG_LAST;
    statement->body = blob_ref (event->body);
    branch->last = statement->flags & FLAG_LAST;
    client_tx_advance (self, tx);
}

void client_tx_enlist (session_t *self, const session_event_t *event)
{
    ASSERT (event->op == OP_ENLIST);
    client_tx_t *tx = client_tx_by_handle (self, event->tx);
    client_branch_t *branch = s_admit (self, tx, event);
    if (!branch)
        return;
    owner_enlist (self, tx, branch, event);
    client_tx_advance (self, tx);
}

/* Finds the branch's agent.  False if the directory has none, or only one that has refused the branch. */
static bool s_locate (session_t *self, client_branch_t *branch)
{
    if (branch->route)
        return true;
    const rm_entry_t *entry = session_entry (self, branch->ref.rm);
    if (!entry || !entry->endpoint[0] || (branch->refused && self->directory_wanted)) {
        session_want_directory (self);
        return false;
    }
    branch->route = session_route (self, entry->endpoint);
    branch->incarnation = entry->incarnation;
    branch->lock = entry->up ? entry->lock : 0;
    return branch->route != 0;
}

static void s_send_statement (session_t *self, client_tx_t *tx, client_branch_t *branch)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE && !list_is_empty (&branch->statements));
    const client_statement_t *statement = CONTAINER (branch->statements.next, client_statement_t, link);
    branch->due_ms = self->now_ms + session_backoff (self, branch->tries);
    if (!s_locate (self, branch))
        return;
    if (branch->tries > 0)
        session_doubt_agent (self);
    /* A statement often takes longer than a message needs.  So it is repeated late, which costs the agent
     * little. */
    branch->due_ms = self->now_ms + 2 * session_backoff (self, branch->tries++);
    branch->sent = true;
    msg_t *message = update_message (self->update, MSG_EXEC, branch->route);
    message->gtrid = tx->gtrid;
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);
    message->exec.origin = tx->origin;
    message->exec.seq = statement->seq;
    message->exec.acked = branch->acked;
    message->exec.incarnation = branch->incarnation;
    message->exec.timeout_ms = client_tx_left_ms (self, tx);
    message->exec.low = tx->joined ? 0 : session_over_low (self);
    message->exec.isolation = statement->isolation;
    message->exec.last = (statement->flags & FLAG_LAST) != 0;
    message->exec.snapshot = statement->snapshot;
    if (statement->seq == 1)
        memcpy (message->exec.label, tx->label, sizeof message->exec.label);
    message->body = blob_ref (statement->body);
}

/* Sends what is due for one branch.  Returns the next due time. */
static uint64_t s_pump_branch (session_t *self, client_tx_t *tx, client_branch_t *branch)
{
    if (branch->owner.state == OWNER_WAITING)
        return owner_pump (self, branch);
    if (list_is_empty (&branch->statements))
        return NEVER_MS;
    if (branch->due_ms <= self->now_ms)
        s_send_statement (self, tx, branch);
    return branch->due_ms;
}

uint64_t client_tx_pump_statements (session_t *self, client_tx_t *tx)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE);
    uint64_t next = client_snapshot_pump (self, tx); /* first, because it queues statements */
    if (client_tx_is_busy (tx) && tx->deadline_ms < next)
        next = tx->deadline_ms;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        uint64_t due_ms = s_pump_branch (self, tx, &tx->branches[i]);
        if (due_ms < next)
            next = due_ms;
    }
    return next;
}

/* The first statement of the queue has its answer. */
static void s_answer (session_t *self, client_branch_t *branch, int code, const errinfo_t *error,
                      blob_t *body)
{
    ASSERT (!list_is_empty (&branch->statements));
    client_statement_t *statement = CONTAINER (branch->statements.next, client_statement_t, link);
    uint64_t operation = statement->operation;
    branch->acked = statement->seq;
    branch->tries = 0;
    branch->due_ms = 0;
    branch->sent = false;
    s_statement_destroy (statement);
    if (!operation)
        return;
    completion_t *completion = update_complete (self->update, operation, code);
    if (error) {
        completion->error = *error;
        completion->error.code = code;
    }
    completion->body = blob_ref (body);
}

void client_tx_statements_fail (session_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->owner.state == OWNER_WAITING)
            owner_fail (self, branch, code, error);
        while (!list_is_empty (&branch->statements))
            s_answer (self, branch, code, error, NULL);
    }
    client_snapshot_fail (self, tx);
}

/* Another incarnation of the agent may have run the first statement and prepared the branch with it.  If
 * another agent got the statement, there could be two prepared branches with the same name. */
static bool s_may_be_prepared (const client_branch_t *branch, uint32_t tries)
{
    const client_statement_t *first = CONTAINER (branch->statements.next, const client_statement_t, link);
    return !branch->ref.token && first->flags & FLAG_LAST && branch->tries > tries;
}

/* The agent was restarted, and the branch had not begun there: the statement is sent again to the new
 * incarnation. */
static bool s_is_renewed (client_branch_t *branch, const msg_t *message)
{
    if (message->exec_reply.code != TXC_ENOTA || branch->ref.token || !message->exec_reply.incarnation)
        return false;
    bool same = message->exec_reply.incarnation == branch->incarnation;
    if (same && branch->stale > 0) { /* the next copy that was meant for the earlier one */
        branch->stale--;
        return true;
    }
    if (same || s_may_be_prepared (branch, 1))
        return false;
    branch->incarnation = message->exec_reply.incarnation;
    branch->stale = branch->tries > 0 ? branch->tries - 1 : 0;
    branch->due_ms = 0;
    return true;
}

/* The agent does not serve this resource manager.  The directory is asked once for another agent. */
static bool s_is_elsewhere (session_t *self, client_branch_t *branch, const msg_t *message)
{
    bool stranger = message->exec_reply.code == TXC_ENORM || message->exec_reply.code == TXC_EFOREIGN;
    if (!stranger || branch->ref.token || branch->refused || s_may_be_prepared (branch, 1))
        return false;
    branch->refused = true;
    branch->route = 0;
    session_want_directory (self);
    return true;
}

void client_tx_exec_reply (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_EXEC_REPLY);
    client_tx_t *tx = client_tx_by_gtrid (self, &message->gtrid);
    client_branch_t *branch = tx ? client_tx_branch (tx, message->rm) : NULL;
    if (!branch || tx->state != CLIENT_TX_ACTIVE || list_is_empty (&branch->statements) ||
        message->exec_reply.origin != tx->origin)
        return;
    const client_statement_t *statement = CONTAINER (branch->statements.next, client_statement_t, link);
    if (message->exec_reply.seq != statement->seq || !branch->sent)
        return;
    branch->not_ready = message->exec_reply.code == TXC_ENOTREADY;
    if (branch->not_ready && message->error)
        tx->waits = *message->error;
    if (branch->not_ready || s_is_renewed (branch, message) || s_is_elsewhere (self, branch, message)) {
        client_tx_advance (self, tx); /* sent again, at once or a little later */
        return;
    }
    if (branch->ref.token && message->token != branch->ref.token)
        return;
    if (!branch->ref.token && message->exec_reply.code == TXC_OK &&
        message->exec_reply.incarnation != branch->incarnation)
        return; /* an earlier branch at another agent, which is no longer needed */
    if (message->exec_reply.code == TXC_OK) {
        branch->ref.token = message->token;
        branch->incarnation = message->exec_reply.incarnation;
        branch->ref.count++;
        branch->ref.vote = message->exec_reply.vote;
        branch->ref.vote_epoch = message->epoch;
        branch->ref.lock = message->exec_reply.lock;
        branch->ref.marked = message->exec_reply.marked;
        if (statement->snapshot)
            client_snapshot_answered (tx, branch, message);
        s_answer (self, branch, TXC_OK, NULL, message->exec_reply.has_result ? message->body : NULL);
    } else {
        if (!branch->ref.token)
            branch->ref.token = message->token;
        int code = message->exec_reply.code == TXC_ENOTA ? TXC_EBRANCH : message->exec_reply.code;
        client_tx_blame (tx, code, message->error, NULL);
        s_answer (self, branch, code, message->error ? message->error : &tx->error, NULL);
        client_tx_statements_fail (self, tx, TXC_EBRANCH, &tx->error);
    }
    client_tx_advance (self, tx);
}

void client_tx_fail (session_t *self, client_tx_t *tx, const errinfo_t *error)
{
    client_tx_blame (tx, error->code, error, NULL);
    client_tx_statements_fail (self, tx, error->code, error);
}

/* The directory names another agent, or the same one with a new lock: an unanswered request goes there at
 * once.  If the branch had begun and was not prepared, it is lost, and the agent says so. */
static void s_follow (session_t *self, client_tx_t *tx, client_branch_t *branch, const rm_entry_t *entry)
{
    if (entry->up && entry->lock != branch->lock) {
        branch->lock = entry->lock;
        branch->due_ms = 0;
    }
    uint64_t route = session_route (self, entry->endpoint);
    if (!route || route == branch->route)
        return;
    if (!list_is_empty (&branch->statements) && s_may_be_prepared (branch, 0)) {
        errinfo_t error;
        error_set (&error, TXC_EBRANCH,
                   "the agent of \"%s\" has moved, and may have run the statement before: begin the "
                   "transaction again",
                   branch->ref.rm);
        client_tx_fail (self, tx, &error);
        return;
    }
    branch->route = route;
    branch->incarnation = branch->ref.token ? branch->incarnation : entry->incarnation;
    branch->tries = 0;
    branch->due_ms = 0;
}

static void s_directory (session_t *self, client_tx_t *tx, client_branch_t *branch)
{
    const rm_entry_t *entry = session_entry (self, branch->ref.rm);
    if (branch->owner.state == OWNER_WAITING)
        owner_directory (self, tx, branch);
    else if (entry && branch->route)
        s_follow (self, tx, branch, entry);
    else if (entry && entry->endpoint[0])
        branch->due_ms = 0;
    else if (!entry && !branch->route && !list_is_empty (&branch->statements)) {
        errinfo_t error;
        session_unknown_rm (branch->ref.rm, &error);
        client_tx_fail (self, tx, &error);
    }
}

void client_tx_directory (session_t *self)
{
    LIST_EACH (&self->transactions, link) {
        client_tx_t *tx = CONTAINER (link, client_tx_t, link);
        if (client_tx_is_over (tx))
            continue;
        for (uint32_t i = 0; i < tx->n_branches; i++)
            s_directory (self, tx, &tx->branches[i]);
        client_tx_advance (self, tx);
    }
}

/* Explains a time-out: names the agent whose answer is missing, as far as this process can know. */
static void s_too_late (const session_t *self, const client_tx_t *tx, errinfo_t *error)
{
    ASSERT (client_tx_is_busy (tx));
    const client_branch_t *branch = tx->branches;
    while (list_is_empty (&branch->statements) && branch->owner.state != OWNER_WAITING)
        branch++;
    const char *endpoint = session_endpoint (self, branch->route);
    if (branch->owner.state == OWNER_WAITING)
        error_set (error, TXC_ETIMEDOUT,
                   "the transaction's time-out passed before an agent served the database of \"%s\" at this "
                   "connection: \"txctl status\" says why",
                   branch->ref.rm);
    else if (!endpoint)
        error_set (
            error, TXC_ETIMEDOUT,
            "the transaction's time-out passed before a coordinator said which agent serves the resource "
            "manager \"%s\"",
            branch->ref.rm);
    else if (branch->ref.token)
        error_set (error, TXC_ETIMEDOUT, "the transaction's time-out passed while a statement was running");
    else if (branch->not_ready)
        error_set (error, TXC_ETIMEDOUT, "the time-out passed before the agent at %s served its database: %s",
                   endpoint, tx->waits.code ? tx->waits.text : "\"txctl in-doubt\" says why");
    else
        error_set (
            error, TXC_ETIMEDOUT,
            "the transaction's time-out passed, and the agent at %s has not answered: a statement may be "
            "slow or wait for a lock, or the agent cannot be reached (\"txctl status\")",
            endpoint);
    copy_text (error->rm, sizeof error->rm, branch->ref.rm);
}

void client_tx_timer (session_t *self, client_tx_t *tx)
{
    client_snapshot_expire (self, tx);
    if (tx->state == CLIENT_TX_ACTIVE && tx->deadline_ms <= self->now_ms && client_tx_is_busy (tx)) {
        errinfo_t error;
        s_too_late (self, tx, &error);
        client_tx_fail (self, tx, &error);
    }
    client_tx_advance (self, tx);
}
