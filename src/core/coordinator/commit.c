/* The part of a commit that is the same for all commit protocols.  The differences (protocol_t) are in
 * two_phase.c and three_phase.c.  The last resource is in last.c. */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/private.h"

enum {
    ROLLBACK_TRIES = 5, /* then the branches learn the outcome by asking (presumed abort) */
    EXTENSIONS = 6      /* of the deadline, while a database that must accept the log is away */
};

gtx_t *replica_transaction (const replica_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->transactions, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        gtx_t *gtx = CONTAINER (node, gtx_t, node);
        if (gtrid_equal (&gtx->gtrid, gtrid))
            return gtx;
    }
    return NULL;
}

gtx_t *replica_transaction_add (replica_t *self, reg_session_t *session, gtx_t *gtx)
{
    INVARIANT (self->leading && session->number == gtx->gtrid.session);
    INVARIANT (!replica_transaction (self, &gtx->gtrid)); /* or it could be decided twice */
    hash_add (&self->transactions, &gtx->node, gtrid_hash (&gtx->gtrid));
    list_append (&session->transactions, &gtx->link);
    session->n_transactions++;
    return gtx;
}

void replica_transaction_forget (replica_t *self, gtx_t *gtx)
{
    reg_session_t *session = registry_session (&self->registry, gtx->gtrid.session);
    if (session) {
        ASSERT (session->n_transactions > 0 && session->n_terminating >= gtx->terminates);
        session->n_transactions--;
        session->n_terminating -= gtx->terminates;
    }
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    if (gtx_stop_running (gtx)) /* a branch may still commit, and only its agent can tell when */
        cut_new_era (self->cut);
    list_remove (&gtx->held_link);
    hash_remove (&self->transactions, &gtx->node);
    list_remove (&gtx->link);
    gtx_destroy (&gtx);
}

void replica_transaction_remove (replica_t *self, gtx_t *gtx)
{
    gtx_move (gtx, GTX_GONE);
    replica_transaction_forget (self, gtx);
}

msg_t *replica_answer (replica_t *self, uint64_t route, const gtrid_t *gtrid, int code,
                       const errinfo_t *error)
{
    if (!route)
        return NULL;
    msg_t *reply = update_message (self->update, MSG_OUTCOME, route);
    reply->gtrid = *gtrid;
    reply->epoch = self->epoch;
    reply->outcome.code = code;
    reply->outcome.hurry = cut_hurries (self->cut, self->now_ms);
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    reply->outcome.low = session ? session->low : 0;
    if (error) {
        errinfo_t *copy = update_alloc (self->update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
    }
    return reply;
}

/* True if this answer is final in the transaction's state. */
static bool s_is_true (const gtx_t *gtx, int code)
{
    switch (code) {
    case TXC_OK:
        return gtx->state != GTX_ABORTING && (gtx_is_committed (gtx) || gtx_is_agreed (gtx));
    case TXC_ROLLED_BACK:
        return gtx->state == GTX_ABORTING;
    case TXC_UNKNOWN:
    case TXC_FORGOTTEN:
        return !gtx_is_committed (gtx);
    default:
        return code == TXC_MIXED || code == TXC_HAZARD;
    }
}

/* Answers the waiting client, and keeps the answer for a repeated request. */
void replica_answer_waiting (replica_t *self, gtx_t *gtx, int code)
{
    INVARIANT (gtx->answer == TXC_PENDING && s_is_true (gtx, code));
    gtx->answer = code;
    replica_answer (self, gtx->route, &gtx->gtrid, code, code == TXC_OK ? NULL : gtx->error);
    gtx->route = 0;
}

/* The caller of commit still waits, but its library now counts the transaction as decided.  So the library
 * can end its enlisted branches, and the session's mark can pass the transaction. */
void replica_tell_decision (replica_t *self, const gtx_t *gtx)
{
    if (!gtx->route || !gtx_is_decided (gtx))
        return;
    int code = gtx->state == GTX_ABORTING ? TXC_ROLLED_BACK : TXC_OK;
    msg_t *message = replica_answer (self, gtx->route, &gtx->gtrid, code, NULL);
    message->type = MSG_DECISION;
}

/* Tells the waiting client that an agent has committed a branch.  The final answer can come much later,
 * because another branch may end only after the client has acted (txc_tx_commit_until). */
static void s_tell_branch_ended (replica_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    if (!gtx->route || gtx->state != GTX_COMMITTING || branch->ref.owned)
        return;
    if (!branch->done || branch->heur != HEUR_NONE)
        return;
    msg_t *message = update_message (self->update, MSG_BRANCH_ENDED, gtx->route);
    message->gtrid = gtx->gtrid;
    message->epoch = self->epoch;
    message->token = branch->ref.token;
    copy_text (message->rm, sizeof message->rm, branch->ref.rm);
    message->branch_ended.code = TXC_OK;
}

/* --- what is sent, and sent again ------------------------------------------------ */

static msg_t *s_order (replica_t *self, msg_type_t type, uint64_t route, const gtrid_t *gtrid, const char *rm,
                       uint64_t token)
{
    INVARIANT (self->leading); /* the agent obeys this epoch */
    msg_t *message = update_message (self->update, type, route);
    message->gtrid = *gtrid;
    message->epoch = self->epoch;
    copy_text (message->rm, sizeof message->rm, rm);
    message->token = token;
    return message;
}

msg_t *replica_order_end (replica_t *self, uint64_t route, const gtrid_t *gtrid, const char *rm,
                          uint64_t token, bool commit)
{
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    msg_t *message =
        s_order (self, commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK, route, gtrid, rm, token);
    message->phase2.session_closed = !session || session->closed || session->closing;
    message->phase2.hurry = cut_hurries (self->cut, self->now_ms);
    return message;
}

/* A member of a three-phase commit lives in the journal of the agent that has run its branch, and this agent
 * may be a standby by now.  So every agent of the resource manager is asked.  All but that one abstain. */
static void s_ask_member (replica_t *self, gtx_t *gtx, const branch_ref_t *ref, msg_type_t type)
{
    LIST_EACH (&self->agents, link) {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (agent->route && replica_agent_offer (agent, ref->rm) && replica_agent_is_ours (self, agent))
            protocol_of (&gtx->gtrid)
                ->fill (self, gtx, s_order (self, type, agent->route, &gtx->gtrid, ref->rm, ref->token));
    }
}

static void s_send (replica_t *self, gtx_t *gtx, gtx_branch_t *branch, msg_type_t type)
{
    const branch_ref_t *ref = &branch->ref;
    const replica_agent_t *agent = replica_server_of (self, ref->rm);
    uint64_t wait = (uint64_t) self->config.retry_ms << (branch->tries < 16 ? branch->tries : 16);
    branch->due_ms = self->now_ms + (wait < self->config.retry_max_ms ? wait : self->config.retry_max_ms);
    branch->tries++;
    if (!agent || !agent->route)
        return;
    if (type == MSG_PHASE2_COMMIT || type == MSG_PHASE2_ROLLBACK) {
        bool commit = type == MSG_PHASE2_COMMIT;
        msg_t *message = replica_order_end (self, agent->route, &gtx->gtrid, ref->rm, ref->token, commit);
        message->phase2.read_only = branch->vote == VOTE_READ_ONLY || ref->read_only;
        message->phase2.marked = ref->marked;
        message->phase2.tell_client = commit && gtx->tell_client && gtx->route;
        return;
    }
    if (type != MSG_PREPARE) {
        s_ask_member (self, gtx, ref, type);
        return;
    }
    const protocol_t *protocol = protocol_of (&gtx->gtrid);
    if (protocol->is_ready && !protocol->is_ready (self, gtx))
        return;
    msg_t *message = s_order (self, type, agent->route, &gtx->gtrid, ref->rm, ref->token);
    message->prepare.count = ref->count;
    message->prepare.last_resource = gtx->state == GTX_LAST_ASKED;
    if (protocol->fill)
        protocol->fill (self, gtx, message);
}

/* The message that a branch needs in this state of the transaction, or NONE. */
static msg_type_t s_message_of (const replica_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    switch (gtx->state) {
    case GTX_PREPARING:
        return branch->vote == VOTE_NONE && !replica_is_last (self, gtx, branch) ? MSG_PREPARE : MSG_NONE;
    case GTX_LAST_ASKED:
        return branch - gtx->branches == gtx->last ? MSG_PREPARE : MSG_NONE;
    case GTX_COMMITTING:
        return branch->done || branch->heur ? MSG_NONE : MSG_PHASE2_COMMIT;
    case GTX_ABORTING:
        return branch->done || branch->heur || branch->vote == VOTE_NO ? MSG_NONE : MSG_PHASE2_ROLLBACK;
    case GTX_TOLD: /* all branches were read-only and have voted, so they can end */
        return branch->tries == 0 && gtx->answer == TXC_OK && !branch->ref.owned ? MSG_PHASE2_COMMIT
                                                                                 : MSG_NONE;
    default:
        return replica_member_message (gtx, (uint32_t) (branch - gtx->branches));
    }
}

/* Sends the messages that are due, and sets the timer to the next one. */
void replica_pump (replica_t *self, gtx_t *gtx)
{
    uint64_t next = gtx->state == GTX_PREPARING ? gtx->deadline_ms : gtx->elect_ms;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        msg_type_t type = s_message_of (self, gtx, branch);
        if (type == MSG_NONE)
            continue;
        if (branch->due_ms <= self->now_ms)
            s_send (self, gtx, branch, type);
        if (branch->due_ms < next && gtx->state != GTX_TOLD)
            next = branch->due_ms;
    }
    heap_set (&self->timers, &gtx->timer, next);
}

static void s_wake (replica_t *self, gtx_t *gtx, const char *rm)
{
    if (replica_last_try (self, gtx))
        return;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        /* A branch without any try is not due yet: its library has some time left. */
        if (strcmp (branch->ref.rm, rm) != 0 || branch->tries == 0 ||
            s_message_of (self, gtx, branch) == MSG_NONE)
            continue;
        branch->due_ms = 0;
        branch->tries = 0;
        replica_pump (self, gtx);
    }
}

void replica_transactions_wake (replica_t *self, const char *rm)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor))
        s_wake (self, CONTAINER (node, gtx_t, node), rm);
}

/* --- decisions --------------------------------------------------------------------- */

int replica_result (const replica_t *self, const gtx_t *gtx, bool commit)
{
    decision_t decision;
    if (registry_recall (&self->registry, &gtx->gtrid, &decision) && decision.commit == commit)
        return decision.code; /* (the history does not know the mode) */
    int code = commit ? TXC_OK : TXC_ROLLED_BACK;
    for (uint32_t i = 0; i < gtx->n_branches && code != TXC_HAZARD; i++) /* the outcome is not in the table */
        if (gtx->branches[i].heur == HEUR_HAZARD)
            code = TXC_HAZARD;
        else if (gtx->branches[i].heur != HEUR_NONE &&
                 gtx->branches[i].heur != (commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK))
            code = TXC_MIXED;
    return code;
}

/* "Rolled back" is true only when every branch that had voted yes has reported its rollback.  The answer does
 * not wait for that if the session is closed, or if the client wants only the decision. */
static bool s_waits (const replica_t *self, const gtx_t *gtx)
{
    return gtx->answer == TXC_PENDING && gtx_is_awaited (gtx) && !gtx->decision_logged &&
           registry_session_state (&self->registry, gtx->gtrid.session) == SESSION_OPEN;
}

static void s_aborting_done (replica_t *self, gtx_t *gtx)
{
    ASSERT (gtx->state == GTX_ABORTING && gtx->timer.place == 0);
    decision_t decision;
    if (gtx->answer == TXC_PENDING)
        replica_answer_waiting (self, gtx,
                                gtx_is_awaited (gtx) ? TXC_UNKNOWN : replica_result (self, gtx, false));
    if (registry_recall (&self->registry, &gtx->gtrid, &decision) ||
        registry_session_state (&self->registry, gtx->gtrid.session) != SESSION_OPEN)
        replica_transaction_remove (self, gtx);
    else
        gtx_move (gtx, GTX_TOLD);
}

static bool s_aborting_is_over (const replica_t *self, const gtx_t *gtx)
{
    if (s_waits (self, gtx))
        return false;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (s_message_of (self, gtx, &gtx->branches[i]) != MSG_NONE &&
            gtx->branches[i].tries < ROLLBACK_TRIES)
            return false;
    return true;
}

void replica_go_on (replica_t *self, gtx_t *gtx)
{
    replica_pump (self, gtx);
    if (gtx->state != GTX_ABORTING || !s_aborting_is_over (self, gtx))
        return;
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    s_aborting_done (self, gtx);
}

const uint32_t latency_bounds_ms[LATENCIES] = {1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 5000, 30000};

const latency_t *replica_latency (const replica_t *self, phase_t phase)
{
    return &self->latencies[phase];
}

static void s_measure (replica_t *self, const gtx_t *gtx, phase_t phase)
{
    uint64_t took_ms = self->now_ms - gtx->began_ms;
    uint32_t i = 0;
    while (i < LATENCIES && took_ms > latency_bounds_ms[i])
        i++;
    self->latencies[phase].counts[i]++;
    self->latencies[phase].sum_ms += took_ms;
}

void replica_rolled_back (replica_t *self, gtx_t *gtx)
{
    gtx_move (gtx, GTX_ABORTING);
    gtx_stop_running (gtx);
    s_measure (self, gtx, PHASE_DECIDED);
    if (registry_session_state (&self->registry, gtx->gtrid.session) == SESSION_OPEN)
        replica_leave_to_owner (self, gtx);
    if (!s_waits (self, gtx))
        replica_answer_waiting (self, gtx, replica_result (self, gtx, false));
    else if (gtx_is_owned (gtx))
        replica_tell_decision (self, gtx);
    replica_go_on (self, gtx);
}

void replica_forgotten (replica_t *self, gtx_t *gtx)
{
    errinfo_t error;
    error_set (&error, TXC_FORGOTTEN,
               "its session was closed too long ago: the log accepts no more records for it");
    gtx_blame (gtx, &error);
    replica_answer_waiting (self, gtx, TXC_FORGOTTEN);
    replica_transaction_remove (self, gtx);
}

void replica_unknown (replica_t *self, gtx_t *gtx)
{
    errinfo_t error;
    error_set (
        &error, TXC_UNKNOWN,
        "a database that may show the outcome is unreachable, or the coordinator's log is an older copy");
    gtx_blame (gtx, &error);
    replica_answer_waiting (self, gtx, TXC_UNKNOWN);
    replica_transaction_remove (self, gtx);
}

void replica_abort (replica_t *self, gtx_t *gtx)
{
    gtx_move (gtx, GTX_ABORT_LOGGING);
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    rec_t *record = replica_record (self, REC_ABORT);
    record->gtrid = gtx->gtrid;
    record->abort.several = gtx->several;
    replica_propose (self, record, true);
}

rec_t *replica_commit_record (replica_t *self, const gtx_t *gtx)
{
    rec_t *record = replica_record (self, REC_COMMIT);
    record->gtrid = gtx->gtrid;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].vote == VOTE_YES)
            record->branches[record->n_branches++] = gtx_branch_recorded (&gtx->branches[i]);
    return record;
}

void replica_propose_commit (replica_t *self, gtx_t *gtx)
{
    replica_pass (self, gtx);
    gtx_move (gtx, GTX_COMMIT_LOGGING);
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    if (gtx->items)
        replica_names_commit (self, gtx);
    else
        replica_propose (self, replica_commit_record (self, gtx), true);
}

/* The client knows of each branch that it is committed, and does not wait for an answer. */
static bool s_is_told (const gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (!gtx->branches[i].client_told)
            return false;
    return true;
}

/* Returns the branches of the Commit that have markers.  A Commit that was learned from members does not
 * list them. */
static uint32_t s_marked (const replica_t *self, const gtx_t *gtx)
{
    const outcome_t *outcome = registry_outcome (&self->registry, &gtx->gtrid);
    uint32_t marked = 0;
    for (uint32_t i = 0; outcome && i < gtx->n_branches; i++) {
        const branch_ref_t *ref = &gtx->branches[i].ref;
        int place = outcome_find (outcome, ref->rm, ref->token);
        if (place >= 0 && ref->marked)
            marked |= UINT32_C (1) << place;
    }
    return marked;
}

/* Every branch has ended.  The End record must follow the record that it completes. */
static void s_propose_end (replica_t *self, gtx_t *gtx)
{
    INVARIANT (gtx->state == GTX_COMMITTING && gtx_is_acknowledged (gtx));
    gtx_stop_running (gtx); /* a last resource that has voted read-only sends no report */
    if (gtx->tell_client && s_is_told (gtx))
        gtx->route = 0;
    if (gtx->answer == TXC_PENDING)
        replica_answer_waiting (self, gtx, replica_result (self, gtx, true));
    gtx_move (gtx, GTX_ENDING);
    s_measure (self, gtx, PHASE_ENDED);
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    rec_t *record = replica_record (self, REC_END);
    record->gtrid = gtx->gtrid;
    record->end.marked = s_marked (self, gtx);
    replica_propose (self, record,
                     names_is_fenced (self->registry.names, &gtx->gtrid)); /* a lock waits for it */
}

static void s_committed (replica_t *self, gtx_t *gtx)
{
    replica_pass (self, gtx);
    gtx_move (gtx, GTX_COMMITTING);
    s_measure (self, gtx, PHASE_DECIDED);
    replica_leave_to_owner (self, gtx);
    if (gtx->decision_logged)
        replica_answer_waiting (self, gtx, TXC_OK);
    else if (gtx_has_enlisted (gtx))
        replica_tell_decision (self, gtx);
    replica_pump (self, gtx);
    if (gtx_is_acknowledged (gtx))
        s_propose_end (self, gtx);
}

/* An outcome record was applied.  The first recorded outcome counts, so it may differ from this record. */
void replica_outcome_applied (replica_t *self, const rec_t *record, outcome_t *outcome)
{
    gtx_t *gtx = replica_transaction (self, &record->gtrid);
    if (!gtx || (gtx->state != GTX_COMMIT_LOGGING && gtx->state != GTX_ABORT_LOGGING))
        return;
    if (outcome && outcome->commit) {
        s_committed (self, gtx);
        return;
    }
    if (!outcome && record->type == REC_COMMIT && protocol_of (&gtx->gtrid)->members_decide) {
        replica_forgotten (self, gtx);
        return;
    }
    if (!outcome && gtx->items && gtx->state == GTX_COMMIT_LOGGING &&
        registry_is_lost (&self->registry, &gtx->gtrid)) { /* while it waited for caches */
        replica_unknown (self, gtx);
        return;
    }
    if (outcome && gtx->items)
        replica_names_blame (self, gtx, gtx->items, record->n_items > 0);
    if (!outcome) {
        errinfo_t error;
        error_set (&error, TXC_ESESSION, "the session was closed before the transaction was decided");
        gtx_blame (gtx, &error);
    }
    replica_rolled_back (self, gtx);
}

/* A Commit is recorded, and the transaction is not running here: continues its phase 2. */
static void s_resume (replica_t *self, outcome_t *outcome)
{
    reg_session_t *session = registry_session (&self->registry, outcome->gtrid.session);
    ASSERT (session != NULL);
    INVARIANT (outcome->commit && !outcome->ended);
    uint64_t age_ms = self->wall_ms > outcome->time_ms ? self->wall_ms - outcome->time_ms : 0;
    /* The clock may have begun later: only differences count. */
    gtx_t *gtx = gtx_new (&outcome->gtrid, outcome->n_branches, outcome->branches, self->now_ms - age_ms);
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx->branches[i].vote = VOTE_YES;
        gtx->branches[i].ref.read_only = outcome->branches[i].read_only;
        gtx->branches[i].heur = outcome->heur[i];
        gtx->branches[i].done = outcome->heur[i] != HEUR_NONE;
    }
    replica_transaction_add (self, session, gtx);
    s_committed (self, gtx);
}

void replica_resume_all (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.outcomes, &cursor); node;
         node = hash_step (&self->registry.outcomes, &cursor)) {
        outcome_t *outcome = CONTAINER (node, outcome_t, node);
        if (outcome->commit && !outcome->ended)
            s_resume (self, outcome);
    }
}

void replica_transactions_forget (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor))
        replica_transaction_forget (self, CONTAINER (node, gtx_t, node));
    ASSERT (self->transactions.count == 0 && self->timers.count == 0);
}

void replica_tell_ended (replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, heur_t heur)
{
    const replica_agent_t *agent = replica_agent_of (self, rm);
    /* An operator has answered for this member.  It may come back and ask the others, so it needs the
     * outcome. */
    const outcome_t *outcome = registry_outcome (&self->registry, gtrid);
    bool awaited = protocol_of (gtrid)->members_decide && outcome && outcome->unseen;
    if (!agent || !agent->route || awaited)
        return;
    msg_t *message = update_message (self->update, MSG_ENDED, agent->route);
    message->may_wait = true;
    message->gtrid = *gtrid;
    message->epoch = self->epoch;
    message->token = token;
    message->ended.heur = (uint8_t) heur;
    copy_text (message->rm, sizeof message->rm, rm);
}

void replica_ended (replica_t *self, const gtrid_t *gtrid)
{
    gtx_t *gtx = replica_transaction (self, gtrid);
    if (!gtx || gtx->state != GTX_ENDING)
        return;
    /* An agent remembers only the members of three-phase commits, and heuristic ends. */
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const gtx_branch_t *branch = &gtx->branches[i];
        if (branch->vote == VOTE_YES && (protocol_of (gtrid)->members_decide || branch->heur))
            replica_tell_ended (self, gtrid, branch->ref.rm, branch->ref.token, (heur_t) branch->heur);
    }
    replica_transaction_remove (self, gtx);
}

/* --- the commit request --------------------------------------------------------------- */

gtx_t *replica_transaction_again (replica_t *self, const msg_t *request, const branch_ref_t *branches,
                                  uint32_t n_branches)
{
    reg_session_t *session = registry_session (&self->registry, request->gtrid.session);
    bool is_open = session && !session->closed; /* the history can outlive the session */
    if (!is_open || n_branches > BRANCHES_MAX || self->transactions.count >= self->config.max_transactions)
        return NULL;
    gtx_t *gtx = gtx_new (&request->gtrid, n_branches, branches, self->now_ms);
    replica_transaction_add (self, session, gtx);
    gtx->route = request->route;
    gtx->recovered = true;
    for (uint32_t i = 0; i < n_branches; i++)
        gtx->branches[i].vote = branches[i].vote == VOTE_NO ? VOTE_NO : VOTE_YES;
    return gtx;
}

/* The transaction is rolled back, but this leader does not know how its branches ended, so it asks them.
 * False: the client does not need to know. */
static bool s_roll_back_again (replica_t *self, const msg_t *message)
{
    if ((message->commit.decision_logged || message->commit.n_branches == 0) && !message->body)
        return false;
    gtx_t *gtx =
        replica_transaction_again (self, message, message->commit.branches, message->commit.n_branches);
    if (!gtx)
        return false;
    gtx->decision_logged = message->commit.decision_logged;
    if (message->body && !message->denied) /* the reason would tell of nodes that it may not read */
        replica_names_blame (self, gtx, message->body, false);
    replica_rolled_back (self, gtx);
    return true;
}

void replica_go_on_preparing (replica_t *self, gtx_t *gtx)
{
    /* Without a branch there are no members and no votes, so the record alone decides in every mode. */
    const protocol_t *protocol = gtx->n_branches > 0 ? protocol_of (&gtx->gtrid) : &protocol_2pc;
    if (gtx_is_agreed (gtx))
        protocol->agreed (self, gtx);
    else if (!replica_last_try (self, gtx))
        replica_pump (self, gtx);
}

/* The caller of commit still waits: its library learns for what, to say so if it gives up.  Not if another
 * leader may have told more than "pending": this one has no lease, or has found the Abort. */
static void s_tell_why (replica_t *self, const gtx_t *gtx)
{
    errinfo_t error;
    bool commits = gtx->state == GTX_COMMITTING;
    if (gtx->answer != TXC_PENDING || !gtx->route || gtx->recovered ||
        !paxos_has_lease_at (self->paxos, self->now_ms) || !replica_explain (self, gtx, &error))
        return;
    msg_t *message = replica_answer (self, gtx->route, &gtx->gtrid, commits ? TXC_OK : TXC_PENDING, &error);
    if (commits)
        message->type = MSG_DECISION;
}

/* Answers a repeated request from the recorded or kept outcome.  True if it was answered. */
static bool s_repeated (replica_t *self, const msg_t *message)
{
    gtx_t *gtx = replica_transaction (self, &message->gtrid);
    if (gtx) {
        gtx->decision_logged |= message->commit.decision_logged;
        if (gtx->state == GTX_COMMITTING) /* a repeated request: the client may have missed BRANCH_ENDED */
            gtx->tell_client = false;
        bool logged = gtx->state == GTX_COMMITTING && gtx->decision_logged;
        if (gtx->answer != TXC_PENDING || logged)
            replica_answer (self, message->route, &gtx->gtrid,
                            gtx->answer != TXC_PENDING ? gtx->answer : TXC_OK, gtx->error);
        else {
            gtx->route = message->route;
            s_tell_why (self, gtx);
        }
        replica_take_owners (gtx, message->commit.branches, message->commit.n_branches);
        if (gtx_is_owned (gtx))
            replica_tell_decision (self, gtx);
        for (uint32_t i = 0; i < gtx->n_branches; i++)
            s_tell_branch_ended (self, gtx, &gtx->branches[i]);
        if (gtx->state == GTX_PREPARING) {
            replica_take_votes (self, gtx, message);
            replica_go_on_preparing (self, gtx);
        } else if (gtx->state == GTX_COMMITTING || gtx->state == GTX_ABORTING)
            replica_go_on (self, gtx);
        return true;
    }
    decision_t decision;
    bool decided = registry_recall (&self->registry, &message->gtrid, &decision);
    if (decided && (decision.commit || !s_roll_back_again (self, message)))
        replica_answer (self, message->route, &message->gtrid, decision.code, NULL);
    return decided;
}

/* True if the branches of this commit request can decide without the group. */
static bool s_has_members (const msg_t *message)
{
    return protocol_of (&message->gtrid)->members_decide && message->commit.n_branches > 0;
}

/* True if there is no reason to send this commit request: it has no branch, no item, and needs no record. */
static bool s_is_pointless (const msg_t *message)
{
    return message->commit.n_branches == 0 && !message->body && !message->gtrid.recorded;
}

/* The group may learn a three-phase commit from any agent before the request arrives.  A real member knows
 * the token of a branch that the request lists; an agent that lies cannot guess one. */
static bool s_is_invented (const replica_t *self, const msg_t *message)
{
    if (!s_has_members (message))
        return false;
    const gtx_t *gtx = replica_transaction (self, &message->gtrid);
    decision_t decision;
    bool commits =
        gtx && (gtx->state == GTX_COMMIT_LOGGING || gtx->state == GTX_COMMITTING || gtx->state == GTX_ENDING);
    if (gtx ? !commits
            : !registry_recall (&self->registry, &message->gtrid, &decision) || decision.code != TXC_OK)
        return false;
    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        const branch_ref_t *ref = &message->commit.branches[i];
        if (gtx ? gtx_find (gtx, ref->rm, ref->token) >= 0
                : decision_commits (&decision, ref->rm, ref->token))
            return false;
    }
    return true;
}

static void s_refuse (replica_t *self, const msg_t *message, int code, const char *why)
{
    errinfo_t error;
    self->refused++;
    error_set (&error, code, "%s", why);
    replica_answer (self, message->route, &message->gtrid, code, &error);
}

/* One session may have as many transactions as it leaves for the others. */
static bool s_is_full (const replica_t *self, const reg_session_t *session)
{
    uint32_t max = self->config.max_transactions;
    return self->transactions.count >= max || session->n_transactions >= max - self->transactions.count;
}

/* Checks whether the transaction can start to commit.  If not, answers the client and returns NULL. */
static reg_session_t *s_admit (replica_t *self, const msg_t *message)
{
    const gtrid_t *gtrid = &message->gtrid;
    reg_session_t *session = registry_session (&self->registry, gtrid->session);
    bool closed = (!session || session->closed) && !s_has_members (message);
    if (gtrid->cluster != self->registry.cluster ||
        registry_session_state (&self->registry, gtrid->session) == SESSION_NEVER)
        s_refuse (self, message, TXC_EFOREIGN, "this group never opened that session");
    else if (registry_is_lost (&self->registry, gtrid))
        s_refuse (self, message, TXC_UNKNOWN, "the coordinator's log was restored from an older copy");
    else if (closed && !replica_may_presume (self, gtrid))
        replica_drop (self, message,
                      "not every database has accepted the log yet: the application asks again");
    else if (closed && !registry_is_forgotten (&self->registry, gtrid))
        s_refuse (self, message,
                  message->commit.n_branches >= 2 || gtrid->recorded || message->body ? TXC_ROLLED_BACK
                                                                                      : TXC_UNKNOWN,
                  "the session was closed before the transaction was decided");
    else if (closed || registry_is_over (&self->registry, session, gtrid->n))
        s_refuse (self, message, TXC_FORGOTTEN, "the outcome of this transaction is no longer kept");
    else if (gtrid->n < session->told_low)
        s_refuse (self, message, TXC_FORGOTTEN, "the client's low-water mark has passed this transaction");
    else if (registry_is_beyond (session, gtrid->n))
        s_refuse (self, message, TXC_EOVERLOAD, "too many transactions beyond the low-water mark");
    else if (gtrid->mode == MODE_REMOVED)
        s_refuse (self, message, TXC_EINVAL, MODE_REMOVED_TEXT);
    else if (s_is_pointless (message) || message->commit.n_branches > BRANCHES_MAX)
        s_refuse (self, message, TXC_EINVAL, "a commit names 1 to 32 branches");
    else if (message->body && (gtrid->mode != MODE_2PC || blob_size (message->body) > NAME_ITEMS_MAX ||
                               !name_items_fit_commit (name_items_of (message->body))))
        s_refuse (self, message, TXC_EINVAL,
                  "only a two-phase commit carries items, and only guards and nodes");
    else if (self->space_low)
        s_refuse (self, message, TXC_ENOSPACE, "the coordinator's log is full: free space on its disk");
    else if (self->draining)
        s_refuse (self, message, TXC_EOVERLOAD, "the coordinator is stopping");
    else if (s_is_full (self, session) || self->registry.outcomes.count >= self->config.max_outcomes)
        s_refuse (self, message, TXC_EOVERLOAD, "the coordinator holds as many transactions as it may");
    else
        return session;
    return NULL;
}

static bool s_has_twins (const msg_t *message)
{
    for (uint32_t i = 0; i < message->commit.n_branches; i++)
        for (uint32_t k = 0; k < i; k++)
            if (strcmp (message->commit.branches[i].rm, message->commit.branches[k].rm) == 0)
                return true;
    return false;
}

/* Refuses the commit if one of its databases has not swept its markers for too long.  Every further commit
 * there would add an entry that the history cannot forget. */
static bool s_refuse_overdue (replica_t *self, const msg_t *message)
{
    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        const char *rm = message->commit.branches[i].rm;
        if (!replica_is_overdue (self, rm))
            continue;
        errinfo_t error;
        error_set (
            &error, TXC_EOVERLOAD,
            "the markers of %s have not been swept for too long: see txctl status for its agent's error", rm);
        copy_text (error.rm, sizeof error.rm, rm);
        self->refused++;
        replica_answer (self, message->route, &message->gtrid, error.code, &error);
        return true;
    }
    return false;
}

void replica_commit (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_COMMIT);
    if (s_is_invented (self, message)) {
        s_refuse (self, message, TXC_UNKNOWN,
                  "an agent has reported a commit of this transaction with other branches: tell an operator");
        return;
    }
    if (s_repeated (self, message))
        return;
    reg_session_t *session = s_admit (self, message);
    if (!session)
        return;
    if (s_has_twins (message)) {
        s_refuse (self, message, TXC_EINVAL, "a commit names each resource manager once");
        return;
    }
    if (s_refuse_overdue (self, message))
        return;
    replica_session_extend (session, self->now_ms + self->config.lease_ms);
    uint64_t low = message->commit.low, n = message->gtrid.n;
    replica_session_low (self, session, low < n ? low : n, false); /* no mark passes what is committed now */
    gtx_t *gtx =
        gtx_new (&message->gtrid, message->commit.n_branches, message->commit.branches, self->now_ms);
    if (message->commit.label[0])
        gtx->label = mem_strdup (message->commit.label);
    replica_transaction_add (self, session, gtx);
    gtx->several = true; /* even with one branch: it can no longer commit in one phase */
    gtx->route = message->route;
    gtx->decision_logged = message->commit.decision_logged;
    gtx->tell_client = message->commit.tell_client;
    gtx->deadline_ms =
        self->now_ms + (message->commit.timeout_ms ? message->commit.timeout_ms : self->config.timeout_ms);
    if (session->closed) { /* 3pc: an earlier leader may have sent PreCommit */
        replica_terminate (self, gtx);
        return;
    }
    gtx_move (gtx, GTX_PREPARING);
    if (message->body && !replica_names_admit (self, gtx, message))
        return;
    replica_take_votes (self, gtx, message);
    replica_go_on_preparing (self, gtx);
}

/* --- votes and acknowledgements ---------------------------------------------------------- */

/* A yes, or "the branch is not here", is true only of the server on which the agent holds this lock.  An open
 * branch votes read-only or a final no without asking the database, unless it is a last resource. */
static bool s_vote_counts (const replica_t *self, const gtx_t *gtx, const msg_t *message)
{
    bool is_own_word = message->vote.vote == VOTE_READ_ONLY || message->vote.vote == VOTE_NO;
    if (is_own_word && gtx->state != GTX_LAST_ASKED)
        return replica_server_of (self, message->rm) != NULL;
    return replica_lock_counts (self, message->rm, message->vote.lock);
}

void replica_vote (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_VOTE);
    gtx_t *gtx = replica_transaction (self, &message->gtrid);
    int place = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    bool mine = epoch_compare (message->epoch, self->epoch) == 0;
    if (place >= 0 && !s_vote_counts (self, gtx, message)) {
        replica_drop (self, message,
                      "the vote is not from the database's accepted agent: it is requested again");
        return;
    }
    if (place >= 0 && mine && gtx->state == GTX_LAST_ASKED && place == gtx->last) {
        replica_last_vote (self, gtx, message);
        return;
    }
    if (place < 0 || !mine || gtx->state != GTX_PREPARING) {
        replica_drop (self, message, "nobody waits for this vote");
        return;
    }
    gtx_branch_t *branch = &gtx->branches[place];
    const protocol_t *protocol = protocol_of (&gtx->gtrid);
    if (protocol->members_decide && message->vote.vote == VOTE_YES &&
        epoch_compare (message->vote.cast, self->epoch) != 0) {
        /* The branch is prepared, but it has voted for an earlier leader, which may have sent PreCommit. */
        branch->ref.vote = VOTE_YES;
        replica_terminate (self, gtx);
        return;
    }
    branch->vote = message->vote.vote;
    switch (message->vote.vote) {
    case VOTE_YES:
    case VOTE_READ_ONLY:
        branch->ref.marked = message->vote.marked;
        branch->ref.read_only = message->vote.read_only;
        if (gtx_is_agreed (gtx))
            protocol->agreed (self, gtx);
        else
            replica_last_try (self, gtx);
        break;
    case VOTE_NO: /* a final no: the branch can never be prepared */
        gtx_blame (gtx, message->error);
        protocol->refused (self, gtx);
        break;
    case VOTE_NO_NOT_FINAL: /* the branch may still be prepared, so an Abort must be recorded first */
        if (!replica_may_abort (self, gtx)) {
            /* An abort is not safe yet: the branch may have committed, and a sweep may have deleted the
             * marker. */
            branch->vote = VOTE_NONE;
            break;
        }
        gtx_blame (gtx, message->error);
        protocol->give_up (self, gtx);
        break;
    default:
        branch->vote = VOTE_NONE;
        replica_drop (self, message, "no vote");
    }
}

void replica_phase2_done (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE);
    gtx_t *gtx = replica_transaction (self, &message->gtrid);
    int place = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    if (epoch_compare (message->epoch, self->epoch) != 0)
        return;
    bool is_read_only = place >= 0 && gtx->branches[place].vote == VOTE_READ_ONLY;
    if (!is_read_only && !replica_lock_counts (self, message->rm, message->phase2_done.lock)) {
        replica_drop (self, message, "the report is not from the database's accepted agent");
        return;
    }
    replica_heuristic_seen (self, message);
    if (place < 0)
        return; /* after End a sweep may have deleted the marker, so a missing marker means nothing */
    gtx_branch_t *branch = &gtx->branches[place];
    branch->ref.marked |= message->phase2_done.marked;

    /* A member can report before this leader knows the decision.  Its marker shows that it had voted yes, so
     * the answer to the application must wait until it reports again. */
    if (protocol_of (&gtx->gtrid)->members_decide && message->phase2_done.marked)
        branch->ref.vote = VOTE_YES;
    replica_acknowledged (self, gtx, branch, message);
}

/* True if the transaction still takes this report of a branch. */
static bool s_awaits_report (const gtx_t *gtx, const msg_t *message)
{
    switch (gtx->state) {
    case GTX_COMMITTING:
        return message->phase2_done.outcome == VOTE_YES;
    case GTX_ABORTING:
        return message->phase2_done.outcome == VOTE_NO;
    case GTX_TOLD: /* nobody waits any more, but a heuristic end of a rollback must be recorded */
        return gtx->answer != TXC_OK && message->phase2_done.outcome == VOTE_NO && message->phase2_done.heur;
    default:
        return false;
    }
}

void replica_acknowledged (replica_t *self, gtx_t *gtx, gtx_branch_t *branch, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE || message->type == MSG_OWNER_DONE);
    if (branch->done || branch->heur || !s_awaits_report (gtx, message))
        return;
    branch->client_told = message->phase2_done.client_told;
    if (message->phase2_done.heur != HEUR_NONE && branch->vote != VOTE_READ_ONLY)
        replica_heuristic (self, gtx, branch, message);
    else
        replica_branch_done (self, gtx, branch);
}

void replica_branch_done (replica_t *self, gtx_t *gtx, gtx_branch_t *branch)
{
    branch->done = true;
    cut_ended (&branch->mark);
    if (gtx->state == GTX_ABORTING && gtx->answer == TXC_PENDING && !gtx_is_awaited (gtx))
        replica_answer_waiting (self, gtx, replica_result (self, gtx, false));
    if (gtx->state == GTX_COMMITTING && gtx_is_acknowledged (gtx)) {
        s_propose_end (self, gtx);
        return;
    }
    /* The agent of an enlisted branch has run no statement, and so has no route to the client. */
    if (gtx_branch_is_enlisted (branch))
        s_tell_branch_ended (self, gtx, branch);
    replica_go_on (self, gtx);
}

/* --- time ---------------------------------------------------------------------------------- */

void replica_timer (replica_t *self, gtx_t *gtx)
{
    if (gtx->state != GTX_PREPARING && gtx_is_open (gtx)) {
        replica_member_timer (self, gtx);
        return;
    }
    bool waits = gtx->state == GTX_PREPARING;
    if (waits && gtx->deadline_ms <= self->now_ms && !replica_may_abort (self, gtx)) {
        gtx->deadline_ms = self->now_ms + self->config.retry_max_ms;
        /* The client is told "unknown", so that its mark can pass the transaction.  The branches ask later,
         * and wait until the missing database has accepted the log. */
        if (gtx->extended++ == EXTENSIONS && protocol_of (&gtx->gtrid)->may_be_unknown) {
            replica_unknown (self, gtx);
            return;
        }
    }
    if (waits && gtx->deadline_ms <= self->now_ms) {
        errinfo_t error;
        error_set (&error, TXC_ETIMEDOUT, "the time-out passed before every branch had voted");
        gtx_blame (gtx, &error);
        protocol_of (&gtx->gtrid)->give_up (self, gtx);
        return;
    }
    replica_tell_decision (self, gtx);
    replica_go_on (self, gtx);
}
