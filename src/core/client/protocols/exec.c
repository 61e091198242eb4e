/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/exec.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"
#include "core/branch/script.h"
#include "core/client/context.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/queues.h"
#include "core/client/protocols/snapshot.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/links.h"
#include "core/client/tables/reservations.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

/* An agent that is stopping serves only transactions that began before its stop, and computes their age from
 * the statement.  The way to the agent takes time, so without this allowance a transaction would look younger
 * than it is.  Two stopping agents could then each refuse a transaction for whose end the other one waits. */
enum { TRANSIT_MS = 20 };

void exec_fail_all (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    queues_fail (self, tx, code, error);
    client_snapshot_fail (self, tx);
}

/* Makes the transaction rollback-only, and completes its statements with this error. */
static void s_fail (client_parts_t *self, client_tx_t *tx, const errinfo_t *error)
{
    client_tx_set_reason (tx, error->code, error, NULL);
    exec_fail_all (self, tx, error->code, error);
}

int exec_check_open (const client_parts_t *self, const client_tx_t *tx, errinfo_t *error)
{
    if (!tx)
        return error_set (error, TXC_EPROTO, "there is no such transaction");
    if (tx->error.code == TXC_ECANCELED) {
        *error = tx->error;
        return TXC_ECANCELED;
    }

    bool is_late = tx->deadline_ms <= self->context->now_ms;

    /* The library itself begins the rollback at the time-out, which is no mistake of the caller. */
    if (tx->state != CLIENT_TX_ACTIVE && !(is_late && tx->rollback_only))
        return error_set (error, TXC_EPROTO, "the transaction is over, or being ended");
    if (tx->rollback_only) {
        /* TXC_EBRANCH can be retryable, but another try must not follow a call that may have committed alone.
         */
        *error = tx->error;
        bool is_of_call = error->code == TXC_ECALL || error->code == TXC_EINVAL || error->code == TXC_EPROTO;
        return tx->exported && is_of_call ? error->code : TXC_EBRANCH;
    }

    if (is_late)
        return error_set (error, TXC_ETIMEDOUT, "the transaction's time-out passed");
    return TXC_OK;
}

static int s_check_statement (const client_tx_t *tx, const client_branch_t *branch, errinfo_t *error)
{
    if (tx->joined)
        return error_set (error, TXC_EPROTO,
                          "a called service cannot send statements to agents: enlist a connection");
    if (tx->snapshot && !client_snapshot_is_whole (tx))
        return error_set (error, TXC_EPROTO, "the snapshot is not confirmed yet: run statements after that");
    if (tx->snapshot && !branch)
        return error_set (error, TXC_ENORM,
                          "this database is not in the snapshot: name it when the snapshot begins");
    if (branch && branch->enlisted.state != ENLISTED_NONE)
        return error_set (error, TXC_EPROTO,
                          "a connection is enlisted for this resource manager: run the statement on it");
    if (branch && branch->last)
        return error_set (error, TXC_EPROTO, "the last statement of this branch was sent already");
    return TXC_OK;
}

static int s_check_enlist (const client_tx_t *tx, const client_branch_t *branch, errinfo_t *error)
{
    if (tx->snapshot)
        return error_set (error, TXC_EPROTO,
                          "a connection cannot be enlisted in a snapshot: pass it when the snapshot begins");
    if (tx->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE,
                          "connections can be enlisted only in two-phase commit: begin the transaction as "
                          "2pc, or run the statement with txc_tx_exec");
    if (branch)
        return error_set (error, TXC_EPROTO, "the transaction has a branch at this resource manager already");
    return TXC_OK;
}

/* Returns the branch for a statement or for an enlist, and adds it if necessary.  NULL: the work is refused
 * with *error. */
static client_branch_t *s_admit (client_tx_t *tx, const char *rm, bool enlists, errinfo_t *error)
{
    client_branch_t *branch = client_tx_branch (tx, rm);

    int code =
        name_is_valid (rm) ? TXC_OK : error_set (error, TXC_ENORM, "not the name of a resource manager");
    if (code == TXC_OK)
        code = enlists ? s_check_enlist (tx, branch, error) : s_check_statement (tx, branch, error);
    if (code == TXC_OK && !branch)
        code = client_tx_check_new_branch (tx, rm, error);
    if (code != TXC_OK)
        return NULL;

    if (!branch)
        branch = client_tx_branch_add (tx, rm);
    if (!branch)
        error_no_memory (error);
    return branch;
}

int exec_queue (client_parts_t *self, client_tx_t *tx, const statement_part_t *part, blob_t *body,
                bool is_last, errinfo_t *error)
{
    int code = exec_check_open (self, tx, error);
    if (code != TXC_OK)
        return code;
    client_branch_t *branch = s_admit (tx, tx->run.set->rms[part->rm], false, error);
    if (!branch)
        return error->code;

    /* In 3pc the prepare request names the participants, so a branch cannot be prepared with its statement.
     * A snapshot is never prepared. */
    bool may_prepare = tx->gtrid.mode != MODE_3PC && !tx->snapshot;
    client_tx_start (
        tx, branch,
        (client_statement_t){.is_last = is_last && may_prepare, .part = part, .body = blob_ref (body)});
    tx->run.n_awaited++;
    return TXC_OK;
}

client_tx_t *exec_enlist (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_ENLIST);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;
    int code = exec_check_open (self, tx, &error);
    script_t *script = event->enlist.script;
    client_branch_t *branch = code == TXC_OK ? s_admit (tx, script->rm, true, &error) : NULL;
    if (branch) {
        branch->enlisted.operation = event->operation;
        enlisted_begin (self, tx, branch, script);
        return tx;
    }

    /* A part of the work is missing now, so the transaction can only be rolled back. */
    if (tx && tx->state == CLIENT_TX_ACTIVE)
        client_tx_set_reason (tx, error.code, &error, NULL);
    context_complete (self->context, event->operation, error.code, &error);
    return NULL;
}

/* An agent that needs an operator refuses statements with the reason.  Any other one that is not up may be
 * replaced at any moment, and a statement that it has got could then not be sent again. */
static bool s_takes_statements (const rm_entry_t *entry)
{
    if (!entry || !entry->endpoint[0])
        return false;
    return entry->code != TXC_ENOTREADY && entry->code != TXC_EDOWN;
}

/* Finds the branch's agent.  False if the directory has none, or only one that has refused the branch. */
static bool s_locate (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    if (branch->route)
        return true;

    const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
    branch->not_ready = entry && !s_takes_statements (entry);
    if (branch->not_ready) {
        error_set (&tx->waits, TXC_ENOTREADY, "%s",
                   entry->last_error[0] ? entry->last_error
                                        : "no agent serves the database now: see txctl status");
        memcpy (tx->waits.rm, entry->rm, sizeof tx->waits.rm);
    }

    /* Many statements can wait, and the leader announces the next agent anyway.  So they ask seldom. */
    if (entry && entry->code == TXC_ENOTREADY) {
        client_directory_suspect_agent (self->directory);
        return false;
    }

    if (!s_takes_statements (entry) || (branch->refused && client_directory_is_requested (self->directory))) {
        client_directory_request (self->directory);
        return false;
    }

    branch->route = client_directory_route (self->directory, entry->endpoint);
    branch->incarnation = entry->incarnation;
    branch->lock = entry->up ? entry->lock : 0;
    return branch->route != 0;
}

/* Returns for how long the transaction has held a branch, for Exec.held_ms.  An exported transaction counts
 * as holding one, because a callee may do so. */
static uint32_t s_held_ms (const client_tx_t *tx, uint64_t now_ms)
{
    if (tx->holder_ms == NEVER_MS)
        return tx->exported ? 1 : 0;
    return (uint32_t) (now_ms - tx->holder_ms) + TRANSIT_MS;
}

static bool s_has_branch_at (const client_tx_t *tx, uint64_t route)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].route == route && tx->branches[i].ref.token &&
            tx->branches[i].enlisted.state == ENLISTED_NONE)
            return true;
    return false;
}

/* Adds the transactions in which this one is nested to the first statement of a branch.  Transactions that a
 * program merely keeps open side by side also form a chain, so its length is limited. */
static void s_add_ancestors (const client_parts_t *self, const client_tx_t *tx, uint64_t route,
                             msg_exec_t *exec)
{
    enum { CHAIN_MAX = 8 };
    for (int i = 0; i < CHAIN_MAX && !gtrid_is_none (&tx->parent); i++) {
        tx = tx_table_by_gtrid (self->table, &tx->parent);
        if (!tx)
            return;

        uint32_t held_ms = tx->state == CLIENT_TX_ACTIVE ? s_held_ms (tx, self->context->now_ms) : 0;
        if (held_ms == 0)
            continue;

        /* A stopping agent waits for its own branches, whose age the client can only estimate.  So it must
         * let this one pass in any case. */
        if (s_has_branch_at (tx, route))
            held_ms = UINT32_MAX;
        if (held_ms > exec->held_ms)
            exec->held_ms = held_ms;
        exec->depth++;
    }
}

/* True if the branch has not begun, and neither its transaction nor an ancestor holds a connection. */
static bool s_is_newcomer (const client_parts_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    if (branch->ref.token)
        return false;

    msg_exec_t exec = {.held_ms = s_held_ms (tx, self->context->now_ms)};
    s_add_ancestors (self, tx, branch->route, &exec);
    return exec.held_ms == 0;
}

static void s_send_exec (client_parts_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    const client_statement_t *statement = &branch->statement;

    msg_t *message = update_message (self->context->update, MSG_EXEC, branch->route);
    message->gtrid = tx->gtrid;
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);

    message->exec.seq = statement->seq;
    message->exec.acked = branch->acked;
    message->exec.incarnation = branch->incarnation;
    message->exec.timeout_ms = client_tx_left_ms (tx, self->context->now_ms);
    const session_t *session = client_sessions_find (self->sessions, tx->gtrid.session);
    message->exec.low = session ? session_low_water_for_agents (session) : 0;
    message->exec.read_only = tx->read_only;
    message->exec.isolation = tx->isolation;
    message->exec.keeps_order = branch->keeps_order;
    message->exec.last = statement->is_last;
    message->exec.snapshot = statement->snapshot;

    if (statement->seq == 1)
        memcpy (message->exec.label, tx->label, sizeof message->exec.label);

    if (!branch->ref.token) {
        message->exec.held_ms = s_held_ms (tx, self->context->now_ms);
        s_add_ancestors (self, tx, branch->route, &message->exec);
        message->exec.databases = tx->databases;
        message->exec.turn = branch->turn;
        message->exec.is_question = tx->reserving & RESERVING_ASKS;
    }

    message->exec.pauses_results = self->context->pauses_results;
    message->exec.is_reminder = branch->delivery == DELIVERY_REMINDED;
    if (!message->exec.is_reminder)
        message->body = blob_ref (statement->body);
}

/* True if this agent is known by a key that may have been revoked.  A Unix socket needs no key. */
static bool s_lacks_agent_lease (const client_parts_t *self, const client_tx_t *tx, const char *endpoint)
{
    if (!self->context->config.key || strncmp (endpoint, "ipc:", 4) == 0)
        return false;

    const session_t *session = client_sessions_find (self->sessions, tx->gtrid.session);
    return !session || !session_has_agent_lease (session);
}

static void s_send_statement (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE && branch->statement.seq);
    branch->retry.due_ms = self->context->now_ms + context_backoff (self->context, branch->retry.tries);
    if (!branch->wanted_ms) {
        branch->wanted_ms = self->context->now_ms;
        reservations_begin_turn (self->reservations, tx, branch);
    }
    if (!s_locate (self, tx, branch))
        return;

    /* An older agent would run the statement in another session.  exec_fail_if_cut fails it at the next tick.
     */
    if (reservations_is_elsewhere (self->reservations, branch, branch->incarnation)) {
        branch->retry.due_ms = self->context->now_ms + 1;
        return;
    }

    if (branch->retry.tries > 0)
        client_directory_suspect_agent (self->directory);

    bool is_reminder = branch->retry.tries > 0 && branch->delivery != DELIVERY_DUE;
    if (is_reminder && !branch->has_news && !client_links_may_repeat (self->links, branch->route))
        return;

    const client_statement_t *statement = &branch->statement;
    size_t size = is_reminder ? 0 : blob_size (statement->body);
    bool is_newcomer = !is_reminder && s_is_newcomer (self, tx, branch);
    if (s_lacks_agent_lease (self, tx, client_directory_endpoint (self->directory, branch->route)) ||
        !client_links_admit (self->links, branch, size, is_newcomer)) {
        if (!branch->sent && !branch->ref.token)
            branch->route = 0; /* No agent knows the branch, so a rollback need not wait for this one. */
        return;
    }
    branch->delivery = is_reminder ? DELIVERY_REMINDED : DELIVERY_SENT;

    /* A statement often takes longer than a message needs.  So it is repeated late, which costs the agent
     * little. */
    branch->retry.due_ms = self->context->now_ms + 2 * context_backoff (self->context, branch->retry.tries++);

    if (!branch->sent || branch->not_ready)
        branch->sent_ms = self->context->now_ms;
    branch->sent = true;
    s_send_exec (self, tx, branch);
}

/* Sends what is due for one branch.  Returns the next due time. */
static uint64_t s_send_due (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    if (branch->enlisted.state == ENLISTED_WAITING)
        return enlisted_send_due (self, tx, branch);
    if (!branch->statement.seq)
        return NEVER_MS;
    if (branch->retry.due_ms <= self->context->now_ms)
        s_send_statement (self, tx, branch);
    return branch->retry.due_ms;
}

uint64_t exec_send_due (client_parts_t *self, client_tx_t *tx)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE);

    /* The snapshot comes first, because it queues statements. */
    uint64_t next = client_snapshot_send_due (self, tx);

    if (client_tx_is_busy (tx) && tx->deadline_ms < next)
        next = tx->deadline_ms;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        uint64_t due_ms = s_send_due (self, tx, &tx->branches[i]);
        if (due_ms < next)
            next = due_ms;
    }
    return next;
}

static bool s_awaits_reply (const client_branch_t *branch)
{
    return branch->route && branch->sent && branch->statement.seq;
}

/* Each EXEC tells whether the client pauses.  So the running statements are repeated. */
void exec_pause_results (client_parts_t *self, bool pauses)
{
    if (self->context->pauses_results == pauses)
        return;

    self->context->pauses_results = pauses;
    TX_TABLE_EACH (self->table, tx) {
        for (uint32_t i = 0; tx->state == CLIENT_TX_ACTIVE && i < tx->n_branches; i++) {
            if (!s_awaits_reply (&tx->branches[i]))
                continue;
            tx->branches[i].has_news = true;
            s_send_statement (self, tx, &tx->branches[i]);
        }
    }
}

bool exec_refused (client_parts_t *self, client_tx_t *tx, const client_event_t *event)
{
    for (uint32_t i = 0; tx->state == CLIENT_TX_ACTIVE && i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        bool is_at_agent = branch->route == event->route || branch->awaited_route == event->route;
        if (!branch->statement.seq || !is_at_agent)
            continue;

        errinfo_t error = *event->error;
        memcpy (error.rm, branch->ref.rm, sizeof error.rm);

        /* A rollback cannot reach this agent either, which itself ends the branches of a revoked key. */
        if (!branch->ref.token)
            branch->route = 0;
        s_fail (self, tx, &error);
        return true;
    }
    return false;
}

/* True if the branch's first statement is also its last, and was sent more than `tries` times without an
 * answer.  Another incarnation of the agent may then have run it and prepared the branch.  If the next agent
 * got the statement too, there could be two prepared branches with the same name. */
static bool s_may_be_prepared (const client_branch_t *branch, uint32_t tries)
{
    return !branch->ref.token && branch->statement.is_last && branch->retry.tries > tries;
}

/* Returns true if the reply says that the agent was restarted before the branch began.  The statement is then
 * sent again, to the new incarnation. */
static bool s_is_renewed (client_parts_t *self, client_branch_t *branch, const msg_t *message)
{
    if (message->exec_reply.code != TXC_ENOTA || branch->ref.token || !message->exec_reply.incarnation)
        return false;

    /* The new incarnation refuses each copy of the statement that was meant for the earlier one. */
    if (message->exec_reply.incarnation == branch->incarnation) {
        if (branch->stale == 0)
            return false;
        branch->stale--;
        return true;
    }

    /* The directory tells whether the earlier incarnation has left without a branch. */
    if (s_may_be_prepared (branch, 1)) {
        client_directory_request (self->directory);
        return true;
    }

    branch->incarnation = message->exec_reply.incarnation;
    branch->stale = branch->retry.tries > 0 ? branch->retry.tries - 1 : 0;
    branch->retry.due_ms = 0;
    return true;
}

/* Returns true if the reply says that the agent does not serve this resource manager.  The directory is then
 * asked for another agent, but only once. */
static bool s_is_elsewhere (client_parts_t *self, client_branch_t *branch, const msg_t *message)
{
    bool stranger = message->exec_reply.code == TXC_ENORM || message->exec_reply.code == TXC_EFOREIGN;
    if (!stranger || branch->ref.token || branch->refused || s_may_be_prepared (branch, 1))
        return false;

    branch->refused = true;
    branch->route = 0;
    client_directory_request (self->directory);
    return true;
}

client_tx_t *exec_reply (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_EXEC_REPLY);

    client_tx_t *tx = tx_table_by_gtrid (self->table, &message->gtrid);
    client_branch_t *branch = tx ? client_tx_branch (tx, message->rm) : NULL;
    if (!branch || tx->state != CLIENT_TX_ACTIVE || !branch->statement.seq)
        return NULL;

    const client_statement_t *statement = &branch->statement;
    if (message->exec_reply.seq != statement->seq || !branch->sent)
        return NULL;

    if (message->exec_reply.code == TXC_PENDING) {
        branch->statement.has_connection = true;
        return NULL;
    }

    branch->not_ready = message->exec_reply.code == TXC_ENOTREADY;
    if (branch->not_ready && message->error)
        tx->waits = *message->error;

    /* An agent refuses a reminder if it lacks the statement. */
    if (branch->not_ready && branch->delivery == DELIVERY_REMINDED)
        branch->retry.due_ms = 0;
    branch->delivery = DELIVERY_DUE;

    /* In these cases the statement is sent again, at once or a little later. */
    if (branch->not_ready || s_is_renewed (self, branch, message) || s_is_elsewhere (self, branch, message))
        return tx;

    if (branch->ref.token && message->token != branch->ref.token)
        return NULL;

    bool has_begun = message->token != 0 || message->exec_reply.code == TXC_OK;
    if (!branch->ref.token && has_begun && message->exec_reply.incarnation != branch->incarnation)
        return NULL; /* an earlier branch at another agent, which is no longer needed */

    if (!branch->ref.token) {
        tx->stopwatch.waiting_ms += branch->sent_ms - branch->wanted_ms + message->exec_reply.waited_ms;
        reservations_answered (self->reservations, branch, message);
    }

    if (message->exec_reply.code == TXC_OK) {
        branch->ref.token = message->token;
        branch->incarnation = message->exec_reply.incarnation;
        client_tx_hold (tx, branch->sent_ms + message->exec_reply.waited_ms, self->context->now_ms);
        branch->ref.count++;
        branch->ref.vote = message->exec_reply.vote;
        branch->ref.vote_epoch = message->epoch;
        branch->ref.lock = message->exec_reply.lock;
        branch->ref.marked = message->exec_reply.marked;
        branch->needs_prepare = message->exec_reply.needs_prepare;

        if (statement->snapshot)
            client_snapshot_answered (tx, branch, message);
        queues_answer (tx, branch, TXC_OK, NULL, message->exec_reply.has_result ? message->body : NULL);
    } else {
        if (!branch->ref.token && message->exec_reply.code == TXC_EOVERLOAD)
            branch->route = 0; /* The statement will never run, so the rollback need not add to the load. */
        if (!branch->ref.token)
            branch->ref.token = message->token;

        int code = message->exec_reply.code == TXC_ENOTA ? TXC_EBRANCH : message->exec_reply.code;
        client_tx_set_reason (tx, code, message->error, NULL);
        queues_answer (tx, branch, code, message->error ? message->error : &tx->error, NULL);
        exec_fail_all (self, tx, TXC_EBRANCH, &tx->error);
    }
    return tx;
}

/* The directory names another agent, or the same one with a new lock: an unanswered request goes there at
 * once.  If the branch had begun and was not prepared, it is lost, and the agent says so. */
static void s_follow (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, const rm_entry_t *entry)
{
    if (entry->up && entry->lock != branch->lock) {
        branch->lock = entry->lock;
        branch->retry.due_ms = 0;
    }

    uint64_t route = client_directory_route (self->directory, entry->endpoint);
    bool is_other_process = route != branch->route || entry->incarnation != branch->incarnation;
    if (!route || !is_other_process)
        return;

    /* On another route, the former agent may have run even a single copy of the statement.  On the same
     * route, a single copy that the restarted agent refuses has reached no other agent. */
    uint32_t harmless_tries = route == branch->route ? 1 : 0;
    if (branch->statement.seq && s_may_be_prepared (branch, harmless_tries)) {
        errinfo_t error;
        error_set (
            &error, TXC_EBRANCH,
            "the agent of \"%s\" has moved or restarted, and may have run the statement before: begin the "
            "transaction again",
            branch->ref.rm);
        s_fail (self, tx, &error);
        return;
    }

    if (route == branch->route)
        return; /* The new incarnation's refusal follows. */

    branch->route = route;
    if (!branch->ref.token)
        branch->incarnation = entry->incarnation;
    branch->retry = (retry_t){0};
}

/* True if the branch's first statement went to an agent that has since left without any branch.  So even a
 * last statement can go to the next agent. */
static bool s_was_left_behind (const client_branch_t *branch, const rm_entry_t *entry)
{
    if (!branch->sent || branch->ref.token)
        return false;
    return entry->left != 0 && entry->left == branch->incarnation;
}

static void s_start_anew (client_branch_t *branch)
{
    branch->stale += branch->retry.tries;
    branch->route = 0;
    branch->sent = false;
    branch->retry = (retry_t){0};
    if (branch->phase == BRANCH_CANCELING)
        branch->phase = BRANCH_ENDED;
}

void exec_directory_changed (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
    errinfo_t error;

    if (entry && s_was_left_behind (branch, entry))
        s_start_anew (branch);

    if (branch->enlisted.state == ENLISTED_WAITING) {
        if (enlisted_directory (self, tx, branch, &error) != TXC_OK)
            s_fail (self, tx, &error);
    } else if (entry && entry->code == TXC_EDOWN && branch->statement.seq) {
        client_directory_down (entry, &error);
        s_fail (self, tx, &error);
    } else if (entry && (branch->route || branch->enlisted.state != ENLISTED_NONE))
        s_follow (self, tx, branch, entry);
    else if (s_takes_statements (entry))
        branch->retry.due_ms = 0;
    else if (!entry && !branch->route && branch->statement.seq) {
        client_directory_unknown_rm (branch->ref.rm, &error);
        s_fail (self, tx, &error);
    }
}

/* Explains a time-out: names the agent whose answer is missing, as far as this process can know. */
static void s_too_late (const client_parts_t *self, const client_tx_t *tx, errinfo_t *error)
{
    ASSERT (client_tx_is_busy (tx));
    const client_branch_t *branch = tx->branches;
    while (!branch->statement.seq && branch->enlisted.state != ENLISTED_WAITING)
        branch++;

    const char *endpoint = client_directory_endpoint (self->directory, branch->route);
    const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
    if (branch->enlisted.state == ENLISTED_WAITING)
        error_set (error, TXC_ETIMEDOUT,
                   "the transaction's time-out passed before an agent served the database of \"%s\" at this "
                   "connection: \"txctl status\" says why",
                   branch->ref.rm);
    else if (branch->not_ready)
        error_set (error, TXC_ETIMEDOUT,
                   "the time-out passed before an agent could take the statement for \"%s\": %s",
                   branch->ref.rm, CUT (tx->waits.code ? tx->waits.text : "\"txctl status\" says why", 150));
    else if (entry && s_lacks_agent_lease (self, tx, entry->endpoint))
        error_set (error, TXC_ETIMEDOUT,
                   "the transaction's time-out passed while no coordinator confirmed the key of the agent of "
                   "\"%s\": check \"txctl status\", and the network from this machine",
                   branch->ref.rm);
    else if (client_links_is_down (self->links, branch))
        error_set (
            error, TXC_ETIMEDOUT,
            "the transaction's time-out passed while there was no connection to the agent of \"%s\" at %s",
            branch->ref.rm, client_directory_endpoint (self->directory, branch->awaited_route));
    else if (branch->awaited_route)
        error_set (
            error, TXC_ETIMEDOUT,
            "the transaction's time-out passed while other statements filled the link to the agent of \"%s\"",
            branch->ref.rm);
    else if (!endpoint)
        error_set (
            error, TXC_ETIMEDOUT,
            "the transaction's time-out passed before a coordinator said which agent serves the resource "
            "manager \"%s\"",
            branch->ref.rm);
    else if (branch->ref.token)
        error_set (error, TXC_ETIMEDOUT, "the transaction's time-out passed while a statement was running");
    else
        error_set (
            error, TXC_ETIMEDOUT,
            "the transaction's time-out passed, and the agent at %s has not answered: a statement may be "
            "slow, or wait for a lock, a connection or memory, or the agent cannot be reached (\"txctl "
            "status\")",
            endpoint);
    copy_text (error->rm, sizeof error->rm, branch->ref.rm);
}

client_tx_t *exec_expire (client_parts_t *self, client_tx_t *tx)
{
    client_snapshot_expire (self, tx);
    if (tx->state == CLIENT_TX_ACTIVE && tx->deadline_ms <= self->context->now_ms && client_tx_is_busy (tx)) {
        errinfo_t error;
        s_too_late (self, tx, &error);
        s_fail (self, tx, &error);
    }
    return tx;
}

void exec_fail_if_cut (client_parts_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        errinfo_t error;
        client_branch_t *branch = &tx->branches[i];
        if (!branch->statement.seq)
            continue;

        if (branch->route && reservations_is_elsewhere (self->reservations, branch, branch->incarnation)) {
            error_set (&error, TXC_ELOST,
                       "the session is lost, because its agent has restarted or was replaced");
            memcpy (error.rm, branch->ref.rm, sizeof error.rm);
            branch->route = 0; /* The present agent knows nothing of the branch. */
            reservations_end (self->reservations, branch->ref.rm);
            s_fail (self, tx, &error);
        } else if (client_links_is_cut (self->links, branch, &error))
            s_fail (self, tx, &error);
    }
}
