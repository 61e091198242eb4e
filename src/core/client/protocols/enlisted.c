/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/enlisted.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/branch/script.h"
#include "core/client/context.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/transaction.h"

/* An agent that has lost its lock tells the leader within this time, unless its connection hangs. */
enum { LOCK_LOSS_REPORTED_MS = 3000 };

static _Thread_local uint64_t s_reached[STATES_MAX][STATES_MAX];

#define STATE_NAME(name, text) text,

const transitions_t *enlisted_transitions (void)
{
    static _Thread_local transitions_t table = {
        .machine = "enlisted branch",
        .n_states = ENLISTED_STATES,
        .names = {ENLISTED_MAP (STATE_NAME)},
        .allowed =
            {
                [ENLISTED_NONE] = {[ENLISTED_WAITING] = true, [ENLISTED_DETACHED] = true},
                [ENLISTED_WAITING] = {[ENLISTED_OPEN] = true, [ENLISTED_ROLLED_BACK] = true},
                [ENLISTED_OPEN] = {[ENLISTED_WAITING] = true,
                                   [ENLISTED_READ_ONLY] = true,
                                   [ENLISTED_PREPARED] = true,
                                   [ENLISTED_COMMITTED] = true,
                                   [ENLISTED_ROLLED_BACK] = true,
                                   [ENLISTED_HEURISTIC] = true,
                                   [ENLISTED_DISCONNECTED] = true,
                                   [ENLISTED_IN_DOUBT] = true},
                [ENLISTED_READ_ONLY] = {[ENLISTED_COMMITTED] = true,
                                        [ENLISTED_ROLLED_BACK] = true,
                                        [ENLISTED_DISCONNECTED] = true},
                [ENLISTED_PREPARED] = {[ENLISTED_COMMITTED] = true,
                                       [ENLISTED_ROLLED_BACK] = true,
                                       [ENLISTED_IN_DOUBT] = true,
                                       [ENLISTED_MISSING] = true,
                                       [ENLISTED_DETACHED] = true},
            },
    };
    table.reached = &s_reached;
    return &table;
}

static void s_move (client_branch_t *branch, enlisted_state_t to)
{
    transitions_check (enlisted_transitions(), branch->enlisted.state, to);
    branch->enlisted.state = (uint8_t) to;
    branch->retry = (retry_t){0};
}

/* --- queries ------------------------------------------------------------------------ */

static bool s_is_held (const client_branch_t *branch)
{
    uint8_t state = branch->enlisted.state;
    return state == ENLISTED_OPEN || state == ENLISTED_READ_ONLY || state == ENLISTED_PREPARED;
}

bool enlisted_is_left (const client_branch_t *branch)
{
    return branch->enlisted.state >= ENLISTED_DISCONNECTED;
}

bool enlisted_holds (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (s_is_held (&tx->branches[i]))
            return true;
    return false;
}

bool enlisted_may_vote_early (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.may_vote_early)
            return true;
    return false;
}

bool enlisted_needs_leader (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (enlisted_is_left (&tx->branches[i]))
            return true;
    return client_tx_has_enlisted (tx, ENLISTED_HEURISTIC);
}

bool enlisted_has_prepared_writer (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const enlistment_t *enlisted = &tx->branches[i].enlisted;
        bool is_prepared = enlisted->state == ENLISTED_PREPARED || enlisted->state == ENLISTED_DETACHED;
        if (is_prepared && !enlisted->has_only_read)
            return true;
    }
    return false;
}

bool enlisted_may_lack_validation (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.needs_validation && tx->branches[i].enlisted.state == ENLISTED_IN_DOUBT)
            return true;
    return false;
}

void enlisted_describe (const client_branch_t *branch, branch_ref_t *ref)
{
    ASSERT (branch->enlisted.state != ENLISTED_NONE);

    /* A request has no field for a heuristic end.  With `with_library` the leader sends its decision at once,
     * and the library's answer reports that end. */
    ref->with_library = s_is_held (branch) || branch->enlisted.state == ENLISTED_HEURISTIC;
    ref->vote = branch->enlisted.state == ENLISTED_ROLLED_BACK ? VOTE_NO : branch->ref.vote;
}

/* True if a branch that has voted yes is now in this state. */
static bool s_has_voter (const client_tx_t *tx, enlisted_state_t state)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == state && tx->branches[i].ref.vote == VOTE_YES)
            return true;
    return false;
}

static bool s_has_heur (const client_tx_t *tx, heur_t heur)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.heur == heur)
            return true;
    return false;
}

/* True if each branch that wrote was enlisted, and its resource manager has rolled it back by itself. */
static bool s_is_undone (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->enlisted.heur != HEUR_ROLLED_BACK && branch->ref.vote != VOTE_READ_ONLY)
            return false;
    }
    return s_has_heur (tx, HEUR_ROLLED_BACK);
}

/* Returns a branch without markers that neither the library nor the agent has found, or NULL. */
static const client_branch_t *s_vanished (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        bool is_presumed = (tx->presumed_set & token_bit (branch->ref.token)) != 0;
        if (is_presumed && branch->enlisted.state == ENLISTED_MISSING && !branch->enlisted.markers)
            return branch;
    }
    return NULL;
}

static int s_contradicted (errinfo_t *error, const char *text)
{
    if (error->code == TXC_OK)
        error_set (error, TXC_MIXED, "%s: compare the data", text);
    return TXC_MIXED;
}

int enlisted_outcome (const client_tx_t *tx, int code, errinfo_t *error)
{
    /* The leader sees heuristic ends, but for the application this is an ordinary rollback. */
    if ((code == TXC_OK || code == TXC_MIXED) && s_is_undone (tx))
        return TXC_ROLLED_BACK;

    /* The agent may have answered first, and cannot see the rollback of a branch without a marker. */
    if (code == TXC_OK && s_has_heur (tx, HEUR_ROLLED_BACK))
        return s_contradicted (error, "the outcome is commit, but a resource manager has rolled back");

    /* A leader with a restored log can contradict the decision that the library has carried out. */
    if (code == TXC_OK && s_has_voter (tx, ENLISTED_ROLLED_BACK))
        return s_contradicted (error, "the outcome is commit, but an enlisted branch was rolled back before");

    /* The caller must hear of a branch's heuristic end even if the leader cannot tell the outcome. */
    bool is_unknown = code == TXC_UNKNOWN || code == TXC_FORGOTTEN;
    if (code != TXC_OK && code != TXC_ROLLED_BACK && !is_unknown)
        return code;

    if (code == TXC_ROLLED_BACK && s_has_voter (tx, ENLISTED_COMMITTED))
        return s_contradicted (error, "the outcome is rollback, but an enlisted branch was committed before");

    if (s_has_heur (tx, HEUR_MIXED))
        return TXC_MIXED;

    const client_branch_t *vanished = s_vanished (tx);
    if (code == TXC_OK && vanished)
        return error_set (
            error, TXC_HAZARD,
            "the decision is commit, but \"%s\" no longer had the prepared branch: look at the data",
            vanished->ref.rm);
    return s_has_heur (tx, HEUR_HAZARD) ? TXC_HAZARD : code;
}

const client_branch_t *enlisted_mixed_branch (const client_tx_t *tx)
{
    const client_branch_t *found = s_vanished (tx);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->enlisted.heur != HEUR_NONE)
            return branch;

        /* Without a heuristic end, a restored log has contradicted a decision that was carried out. */
        bool has_obeyed =
            branch->enlisted.state == ENLISTED_COMMITTED || branch->enlisted.state == ENLISTED_ROLLED_BACK;
        if (!found && has_obeyed && branch->ref.vote == VOTE_YES)
            found = branch;
    }

    ASSERT (found != NULL);
    return found;
}

/* --- enlisting ------------------------------------------------------------------------ */

/* A callee gets its proof from the leader, together with its token.  The root has the session's key. */
static bool s_find_proof (client_parts_t *self, const client_tx_t *tx, client_branch_t *branch,
                          const rm_entry_t *entry)
{
    if (tx->joined)
        return branch->ref.token != 0;

    proof_key_t key;
    if (!client_directory_key (self->directory, entry, tx->gtrid.session, &key))
        return false;
    branch->enlisted.script->proof = proof_of_branch (key, tx->gtrid.n, branch->ref.token);
    return true;
}

/* Lets a waiting branch begin, if the directory offers its resource manager with a lock that may be held. */
static bool s_try_open (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
    if (!entry || !entry->up)
        return false;
    if (entry->last_resource || !entry->ends_sessions)
        return false;

    /* The last try has not found this lock held in the database, so the branch waits for a new one. */
    script_t *script = branch->enlisted.script;
    if (script->lock && entry->lock == script->lock)
        return false;
    if (!s_find_proof (self, tx, branch, entry))
        return false;

    script->lock = entry->lock;
    branch->enlisted.markers = entry->markers;
    bool is_reader = script->is_read_only_root || (script->connection.read_only && !script->keeps_order);
    bool could_be_undone = entry->needs_prepare && !entry->commits_alone && !is_reader;
    branch->needs_prepare = could_be_undone || branch->enlisted.needs_validation;
    branch->route = client_directory_route (self->directory, entry->endpoint);
    branch->incarnation = entry->incarnation;

    tx->stopwatch.waiting_ms += self->context->now_ms - branch->enlisted.since_ms;
    client_tx_hold (tx, self->context->now_ms, self->context->now_ms);
    s_move (branch, ENLISTED_OPEN);
    return true;
}

void enlisted_await_lock (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    s_move (branch, ENLISTED_WAITING);
    branch->enlisted.since_ms = self->context->now_ms;
    s_try_open (self, tx, branch);
}

void enlisted_begin (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, script_t *script)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE && branch->enlisted.state == ENLISTED_NONE);
    if (!tx->joined) {
        uint64_t random = proof_pad (self->context->config.secret, random_next (&self->context->random));
        branch->ref.token = token_make (&tx->gtrid, random);
    }

    branch->enlisted.script = script;
    branch->enlisted.needs_validation =
        script->keeps_order && script->connection.dialect == TXC_DIALECT_POSTGRESQL;
    enlisted_await_lock (self, tx, branch);
}

void enlisted_granted (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, const msg_t *reply)
{
    ASSERT (reply->type == MSG_JOIN_REPLY && branch->enlisted.state == ENLISTED_WAITING);
    branch->ref.token = reply->token;
    branch->ref.voucher = reply->join_reply.voucher;
    branch->enlisted.script->proof = (branch_proof_t){reply->join_reply.proof, reply->join_reply.pad};
    s_try_open (self, tx, branch);
}

void enlisted_adopt (client_branch_t *branch, const receipt_branch_t *listed, bool has_only_read)
{
    branch->enlisted.has_only_read = has_only_read;
    branch->ref.token = listed->token;
    branch->ref.voucher = listed->voucher;
    s_move (branch, ENLISTED_DETACHED);
}

void enlisted_detach (client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == ENLISTED_PREPARED)
            s_move (&tx->branches[i], ENLISTED_DETACHED);
}

uint64_t enlisted_send_due (client_parts_t *self, const client_tx_t *tx, client_branch_t *branch)
{
    ASSERT (branch->enlisted.state == ENLISTED_WAITING);

    if (branch->retry.due_ms <= self->context->now_ms) {
        if (!tx->joined)
            client_directory_request_keys (self->directory, tx->gtrid.session);
        else if (branch->ref.token || branch->retry.tries > 0) {
            /* At its first try, a callee waits only for its token. */
            client_directory_request (self->directory);
        }

        /* The pause doubles only once. */
        uint32_t doublings = branch->retry.tries > 0 ? 1 : 0;
        branch->retry.tries++;
        branch->retry.due_ms = self->context->now_ms + context_backoff (self->context, doublings);
    }
    return branch->retry.due_ms;
}

/* True if the agent holds its lock on another server than the application's.  The branch has found the lock
 * free at since_ms, and the leader has heard the agent claim it at least LOCK_LOSS_REPORTED_MS later.  An
 * entry without its age would prove nothing, because the leader still lists the lock of a dead agent. */
static bool s_is_lock_elsewhere (const client_parts_t *self, const client_branch_t *branch,
                                 const rm_entry_t *entry)
{
    if (!entry->up || entry->lock != branch->enlisted.script->lock)
        return false;

    uint64_t waited_ms = self->context->now_ms - branch->enlisted.since_ms;
    return waited_ms >= LOCK_LOSS_REPORTED_MS && entry->age_ms <= waited_ms - LOCK_LOSS_REPORTED_MS;
}

/* Returns TXC_OK if waiting can help.  Otherwise returns the reason why the branch cannot begin. */
static int s_obstacle (const client_parts_t *self, const client_branch_t *branch, errinfo_t *error)
{
    const char *rm = branch->ref.rm;
    const rm_entry_t *entry = client_directory_entry (self->directory, rm);
    if (!entry)
        return client_directory_unknown_rm (rm, error);
    if (entry->last_resource)
        return error_set (error, TXC_EMODE,
                          "\"%s\" is a last resource, which only its agent can commit: run the statement "
                          "with txc_tx_exec",
                          rm);
    if (entry->code == TXC_EDOWN)
        return client_directory_down (entry, error);
    if (entry->code == TXC_ELOGLOSS)
        return error_set (error, TXC_ELOGLOSS,
                          "the database of \"%s\" has commits that the coordinator's log lacks: an operator "
                          "must look at \"txctl status\"",
                          rm);
    if (entry->code == TXC_ECONFIG)
        return error_set (error, TXC_ECONFIG,
                          "the agent of \"%s\" cannot serve its database until an operator acts: \"txctl "
                          "status\" says why",
                          rm);
    if (entry->up && !entry->ends_sessions)
        return error_set (error, TXC_EPERM,
                          "the agent of \"%s\" could not end this session if the application stopped: run "
                          "txctl setup, which says how to grant CONNECTION ADMIN, or names another way",
                          rm);
    if (s_is_lock_elsewhere (self, branch, entry))
        return error_set (error, TXC_ERMFAIL,
                          "the connection leads to a copy of the database that the agent of \"%s\" does not "
                          "serve, such as a replica or an old primary: connect to the agent's server",
                          rm);
    return TXC_OK;
}

int enlisted_directory (client_parts_t *self, client_tx_t *tx, client_branch_t *branch, errinfo_t *error)
{
    ASSERT (branch->enlisted.state == ENLISTED_WAITING);
    if (s_try_open (self, tx, branch))
        return TXC_OK;

    int code = s_obstacle (self, branch, error);
    copy_text (error->rm, sizeof error->rm, branch->ref.rm);
    return code;
}

void enlisted_answer (client_parts_t *self, client_branch_t *branch, int code, const errinfo_t *error)
{
    context_complete (self->context, branch->enlisted.operation, code, error);
    branch->enlisted.operation = 0;
}

void enlisted_fail (client_parts_t *self, client_branch_t *branch, const errinfo_t *error)
{
    if (branch->enlisted.state == ENLISTED_WAITING)
        s_move (branch, ENLISTED_ROLLED_BACK);

    /* The agent has not come to this connection's server, which may be a former primary.  A pool would give
     * the connection to each further try. */
    script_t *script = branch->enlisted.script;
    bool has_waited_in_vain = error->code == TXC_ERMFAIL || error->code == TXC_ETIMEDOUT;
    if (script->done.error.code == TXC_ENOTREADY && has_waited_in_vain)
        script->is_reusable = false;

    branch->enlisted.script = nullptr;
    enlisted_answer (self, branch, error->code, error);
}

/* --- reports to the leader -------------------------------------------------------------- */

/* True if somebody waits until the leader has heard of the end: a lock that the transaction guards, a
 * snapshot, or the caller, whose answer must come from the leader. */
static bool s_is_end_awaited (const client_tx_t *tx)
{
    return tx->items.size > 0 || tx->hurry || enlisted_needs_leader (tx);
}

/* A report is not repeated by a timer.  If it is lost, the leader asks the agent. */
static void s_report (client_parts_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    ASSERT (!s_is_held (branch));

    msg_t *message = update_message (self->context->update, MSG_ENLISTED_DONE, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    message->epoch = client_directory_epoch (self->directory);
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);

    if (branch->enlisted.state == ENLISTED_MISSING && branch->enlisted.heur != HEUR_NONE) {
        /* The resource manager may keep no trace of this, so the agent would count it as committed. */
        errinfo_t *why = update_alloc (self->context->update, sizeof *why);
        error_set (why, TXC_HAZARD, "the resource manager %s rolled the branch back instead of committing it",
                   branch->enlisted.heur == HEUR_ROLLED_BACK ? "has" : "may have");
        memcpy (why->rm, branch->ref.rm, sizeof why->rm);
        message->phase2_done.outcome = VOTE_YES;
        message->phase2_done.heur = branch->enlisted.heur;
        message->error = why;
        return;
    }

    if (enlisted_is_left (branch))
        return; /* the outcome is VOTE_NONE */

    if (branch->enlisted.state == ENLISTED_COMMITTED) {
        message->phase2_done.outcome = VOTE_YES;
        message->phase2_done.client_told = true;
        message->may_wait = !s_is_end_awaited (tx);
        return;
    }

    message->phase2_done.outcome = VOTE_NO;
    message->phase2_done.heur = branch->enlisted.heur;
    if (branch->enlisted.state == ENLISTED_HEURISTIC) {
        errinfo_t *why = update_alloc (self->context->update, sizeof *why);
        *why = tx->error;
        message->error = why;
    }
}

void enlisted_report_all (client_parts_t *self, const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        bool is_own = branch->enlisted.state != ENLISTED_NONE && branch->enlisted.state != ENLISTED_DETACHED;
        if (is_own && !s_is_held (branch))
            s_report (self, tx, branch);
    }
}

/* Ends the library's part in a branch.  Before the decision the leader needs no report: the next request
 * describes the branch, and the decision is answered with reports of all branches. */
static void s_release (client_parts_t *self, const client_tx_t *tx, client_branch_t *branch,
                       enlisted_state_t to)
{
    s_move (branch, to);
    if (tx->decision != TXC_PENDING && tx->outcome == TXC_PENDING)
        s_report (self, tx, branch);
}

void enlisted_leave_prepared (client_parts_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == ENLISTED_PREPARED)
            s_release (self, tx, &tx->branches[i], ENLISTED_IN_DOUBT);
}

void enlisted_leave_all (client_parts_t *self, client_tx_t *tx)
{
    enlisted_leave_prepared (self, tx);

    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        bool may_commit = tx->state == CLIENT_TX_ONE_PHASE && branch == client_tx_writer (tx);
        if (branch->enlisted.may_vote_early && branch->enlisted.state == ENLISTED_OPEN)
            s_release (self, tx, branch, ENLISTED_IN_DOUBT);
        else if (s_is_held (branch))
            s_release (self, tx, branch, may_commit ? ENLISTED_IN_DOUBT : ENLISTED_DISCONNECTED);
    }
}

void enlisted_drop_unused (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    branch->enlisted.script = nullptr;
    if (tx->state != CLIENT_TX_ACTIVE) { /* A request for the rollback may have listed the branch. */
        s_release (self, tx, branch, ENLISTED_ROLLED_BACK);
        return;
    }
    size_t n_later = (size_t) (&tx->branches[--tx->n_branches] - branch);
    memmove (branch, branch + 1, n_later * sizeof *branch);
}

/* --- the work on the connections --------------------------------------------------------- */

/* Returns the only branch that has probably written, or NULL.  If all are readers, one of them commits in one
 * phase, which saves the request to the leader. */
static client_branch_t *s_probable_writer (client_tx_t *tx)
{
    client_branch_t *writer = nullptr;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const script_t *script = tx->branches[i].enlisted.script;
        if (script && script_probably_reads (script))
            continue;
        if (writer)
            return nullptr;
        writer = &tx->branches[i];
    }
    return writer ? writer : &tx->branches[tx->n_branches - 1];
}

/* An agent's branch votes only when the leader asks.  And without a marker, nobody could tell how a commit in
 * one phase has ended if its answer is lost. */
void enlisted_defer_vote (client_tx_t *tx)
{
    client_branch_t *branch = s_probable_writer (tx);

    if (!branch || branch->needs_prepare || enlisted_may_vote_early (tx))
        return;
    if (branch->enlisted.markers && !client_tx_has_enlisted (tx, ENLISTED_NONE))
        branch->enlisted.votes_last = true;
}

static work_op_t s_one_phase_work (const client_tx_t *tx, const client_branch_t *branch)
{
    const client_branch_t *writer = client_tx_writer (tx);
    if (branch == writer)
        return WORK_COMMIT_ONE_PHASE;
    if (tx->outcome != TXC_PENDING)
        return tx->outcome == TXC_OK ? WORK_COMMIT : WORK_ROLLBACK;

    /* The commit of a branch that has only read can have effects, such as NOTIFY.  So it waits until the
     * writer's end is known. */
    if (s_is_held (writer) || writer->enlisted.state == ENLISTED_IN_DOUBT)
        return WORK_NONE;
    return writer->enlisted.state == ENLISTED_COMMITTED ? WORK_COMMIT : WORK_ROLLBACK;
}

work_op_t enlisted_work (const client_tx_t *tx, const client_branch_t *branch)
{
    if (!s_is_held (branch))
        return WORK_NONE;
    switch (tx->state) {
    case CLIENT_TX_ONE_PHASE:
        return s_one_phase_work (tx, branch);
    case CLIENT_TX_PREPARING:
        if (branch->enlisted.state == ENLISTED_OPEN && !branch->enlisted.votes_last &&
            tx->question != QUESTION_IS_OPEN)
            return WORK_PREPARE;
        return WORK_NONE;
    case CLIENT_TX_DETACHING:
    case CLIENT_TX_ROLLING_BACK:
        return WORK_ROLLBACK;
    case CLIENT_TX_COMMITTING:
        if (tx->decision != TXC_PENDING)
            return tx->decision == TXC_OK ? WORK_COMMIT : WORK_ROLLBACK;
        if (tx->outcome == TXC_PENDING)
            return WORK_NONE;

        /* The leader's last answer has no decision, so the prepared branches were left to their agents. */
        ASSERT (branch->enlisted.state == ENLISTED_READ_ONLY);
        return WORK_ROLLBACK;
    default:
        return WORK_NONE;
    }
}

bool enlisted_awaits_agent (const client_parts_t *self, const client_tx_t *tx)
{
    if (self->context->now_ms >= tx->deadline_ms)
        return false;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];

        work_op_t op = enlisted_work (tx, branch);
        if (op != WORK_PREPARE && op != WORK_COMMIT_ONE_PHASE)
            continue;
        const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
        if (!entry || entry->code != TXC_ENOTREADY || entry->left == 0)
            continue;
        if (entry->left == branch->incarnation)
            return true;
    }
    return false;
}

/* Returns the state of an open branch after this result. */
static enlisted_state_t s_after_open (const work_done_t *done)
{
    if (done->status == WORK_ROLLED_BACK)
        return ENLISTED_ROLLED_BACK;
    if (done->status == WORK_HEURISTIC)
        return ENLISTED_HEURISTIC;

    switch (done->op) {
    case SCRIPT_BEGIN: /* The beginning has failed. */
        return done->status == WORK_LOST ? ENLISTED_DISCONNECTED : ENLISTED_ROLLED_BACK;
    case WORK_PREPARE:
        if (done->status == WORK_READ_ONLY)
            return ENLISTED_READ_ONLY;
        return done->status == WORK_OK ? ENLISTED_PREPARED : ENLISTED_IN_DOUBT;
    case WORK_COMMIT_ONE_PHASE:
        /* WORK_ERROR means that the commit was never sent.  The branch cannot have committed, but its session
         * may still hold locks. */
        if (done->status == WORK_ERROR)
            return ENLISTED_DISCONNECTED;
        return done->status == WORK_OK ? ENLISTED_COMMITTED : ENLISTED_IN_DOUBT;
    default:
        return done->status == WORK_OK ? ENLISTED_ROLLED_BACK : ENLISTED_DISCONNECTED;
    }
}

/* Returns the state of a branch that has voted, after this result of its commit or rollback. */
static enlisted_state_t s_after_vote (const client_branch_t *branch, const work_done_t *done)
{
    bool commit = done->op == WORK_COMMIT;
    if (done->status == WORK_OK)
        return commit ? ENLISTED_COMMITTED : ENLISTED_ROLLED_BACK;
    if (done->status == WORK_ROLLED_BACK && !commit)
        return ENLISTED_ROLLED_BACK;
    if (branch->enlisted.state == ENLISTED_READ_ONLY)
        return ENLISTED_DISCONNECTED;
    if (done->status == WORK_ABSENT || done->heur == HEUR_ROLLED_BACK)
        return ENLISTED_MISSING;
    return ENLISTED_IN_DOUBT;
}

/* Keeps the first reason why the transaction fails.  A heuristic end matters more than any earlier reason. */
static void s_keep_reason (client_tx_t *tx, const work_done_t *done, enlisted_state_t to)
{
    if (done->op == SCRIPT_BEGIN)
        client_tx_set_reason (tx, TXC_EBRANCH, done->error.code != TXC_OK ? &done->error : NULL,
                              "an enlisted branch could not begin");

    /* The program has sent its own COMMIT or ROLLBACK.  Another try would do that again. */
    if (done->status == WORK_ROLLED_BACK && done->error.code == TXC_EREFUSED && done->op != SCRIPT_BEGIN)
        client_tx_set_final_reason (tx, &done->error);

    if (done->error.code == TXC_OK)
        return;

    bool was_to_commit = done->op == WORK_PREPARE || done->op == WORK_COMMIT_ONE_PHASE;
    bool is_mixed = to == ENLISTED_HEURISTIC || done->heur == HEUR_MIXED || done->heur == HEUR_HAZARD;
    bool is_cause = done->is_cause && tx->error.code == TXC_ERM && strcmp (tx->error.rm, done->error.rm) == 0;
    if (is_mixed || is_cause || (was_to_commit && tx->error.code == TXC_OK))
        tx->error = done->error;
}

/* The library has left a stalled commit to the agent.  The agent cannot see that the application's own SQL
 * has committed, so this result still counts.  The caller gets the outcome only after its steps. */
static void s_take_late_heuristic (client_tx_t *tx, client_branch_t *branch, const work_done_t *done)
{
    branch->enlisted.heur = done->heur == HEUR_MIXED ? HEUR_MIXED : HEUR_HAZARD;
    tx->error = done->error;
    if (client_tx_is_over (tx))
        tx->code = enlisted_outcome (tx, tx->code, &tx->error);
}

void enlisted_take_result (client_parts_t *self, client_tx_t *tx, client_branch_t *branch,
                           const work_done_t *done)
{
    if (done->status == WORK_HEURISTIC && branch->enlisted.state == ENLISTED_IN_DOUBT)
        s_take_late_heuristic (tx, branch, done);

    if (!s_is_held (branch)) /* The library has left the branch to its agent meanwhile. */
        return;

    if (done->op == WORK_PREPARE)
        tx->stopwatch.own_voter = branch->ref.token;
    else
        tx->stopwatch.last_to_end = branch->ref.token;

    enlisted_state_t to =
        branch->enlisted.state == ENLISTED_OPEN ? s_after_open (done) : s_after_vote (branch, done);
    if (done->op == SCRIPT_BEGIN && branch->enlisted.may_vote_early) /* The offer was never reported. */
        to = ENLISTED_IN_DOUBT;
    s_keep_reason (tx, done, to);
    if (done->must_roll_back)
        client_tx_set_reason (tx, TXC_EBRANCH, &done->error, nullptr);

    if (to == ENLISTED_HEURISTIC)
        branch->enlisted.heur = done->heur == HEUR_MIXED ? HEUR_MIXED : HEUR_HAZARD;
    else if (to == ENLISTED_MISSING || to == ENLISTED_IN_DOUBT)
        branch->enlisted.heur = done->heur;

    client_branch_t *writer = client_tx_writer (tx);
    if (writer && done->op == WORK_PREPARE && to != ENLISTED_READ_ONLY)
        writer->enlisted.votes_last = false; /* another branch may have written, too */

    if (to != ENLISTED_PREPARED && to != ENLISTED_READ_ONLY) {
        s_release (self, tx, branch, to);
        return;
    }

    /* The vote names the lock that the database has tested, which may be older than the directory's. */
    branch->ref.vote = to == ENLISTED_PREPARED ? VOTE_YES : VOTE_READ_ONLY;
    branch->ref.lock = done->lock;
    branch->ref.marked = to == ENLISTED_PREPARED && done->marked;
    branch->enlisted.has_only_read = done->has_only_read;
    s_move (branch, to);
}
