/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/open.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/mem.h"
#include "core/agent/statements.h"
#include "core/protocol/transitions.h"

#define BRANCH_MAGIC 0x7c0b4a9cu

enum {
    SESSIONS_MAX = 16384, /* beyond this number, the sessions without branches are forgotten */
    /* The victim of a deadlock is told after a random pause.  If it began again at once, both transactions
     * would meet at the same locks again. */
    VICTIM_LEAST_MS = 100,
    VICTIM_MOST_MS = 300,
    WAITING_BYTES = 1024,       /* the memory of a waiting branch, without its statement */
    KEPT_RESULT_MAX = 256 << 10 /* bytes of a result that is kept for a repeated request */
};

typedef enum state {
    WAITING,
    ACTIVE,
    EXECUTING,
    PREPARING,
    READ_ONLY,
    COMMITTING,
    ENDING,
    COMMITTED, /* the first of the states in which a branch has ended */
    ROLLED_BACK,
    HANDED_OVER,
    STATES
} state_t;

typedef struct branch {
    uint32_t magic;
    uint8_t state;    /* state_t */
    uint8_t vote;     /* vote_t: READ_ONLY, or YES for a last resource that has committed; otherwise NONE */
    bool pinned;      /* a connection is reserved for the branch; false before that, and after its loss */
    uint8_t snapshot; /* snapshot_step_t: the last step that was admitted; NONE: an ordinary branch */
    branch_id_t id;
    uint64_t number; /* work_t.branch */
    uint64_t key;    /* with which its first statement came (key_grant_t.key) */
    hash_node_t node;
    list_t link;         /* in the list of the open branches, or of the ended ones */
    list_t session_link; /* in its session's list, once the branch has ended */
    permit_t *permit;    /* NULL once the branch has ended */
    uint32_t waited_ms;  /* for its permit */
    heap_node_t timer;
    epoch_t epoch; /* under which the branch began */
    uint64_t began_ms, deadline_ms;
    uint64_t since_ms; /* when the branch entered the present state, or when the running statement began */
    /* WAITING: when the branch is refused.  Later: when the leader is next asked whether the transaction is
     * over. */
    uint64_t review_ms;
    uint64_t reply_ms; /* the answers of a deadlock's victim are withheld until then; 0: they are not */
    uint64_t route;    /* to the application */
    uint32_t count;    /* statements that have succeeded */
    uint64_t sender;   /* of the first statement (msg_t.sender) */
    statements_t statements;
    char *label;
    errinfo_t *error;                       /* why the branch must not commit; NULL: it may */
    msg_t *leader_request, *client_request; /* the requests that wait for the database */
} branch_t;

/* A session of an application, as far as its branches at this agent are concerned. */
typedef struct session {
    hash_node_t node;
    uint64_t floor; /* branches below this n have been forgotten, so they must not begin again */
    /* The latest low-water mark, and who has sent it.  The low-water mark shuts out only this sender's late
     * statements, because a process that has joined a transaction can send a wrong one. */
    uint64_t low, low_route;
    list_t ended; /* branches */
} session_t;

struct open {
    context_t *context;
    hash_t branches;    /* by gtrid */
    hash_t sessions;    /* by the number of the session */
    list_t open, ended; /* oldest first */
    uint32_t n_ended;
    heap_t timers;
};

const transitions_t *open_transitions (void)
{
    static _Thread_local uint64_t reached[STATES_MAX][STATES_MAX];
    static _Thread_local transitions_t table = {
        .machine = "open branch",
        .n_states = STATES,
        .names = {"waiting", "active", "executing", "preparing", "read-only", "one-phase commit", "ending",
                  "committed", "rolled back", "handed over"},
        .allowed = {
            [WAITING] = {[ACTIVE] = true, [ROLLED_BACK] = true},
            [ACTIVE] = {[EXECUTING] = true, [PREPARING] = true, [COMMITTING] = true, [ENDING] = true},
            [EXECUTING] = {[WAITING] = true, [ACTIVE] = true, [ENDING] = true, [ROLLED_BACK] = true},
            [PREPARING] = {[WAITING] = true,
                           [READ_ONLY] = true,
                           [ENDING] = true,
                           [COMMITTED] = true,
                           [ROLLED_BACK] = true,
                           [HANDED_OVER] = true},
            [READ_ONLY] = {[ENDING] = true},
            [COMMITTING] = {[COMMITTED] = true, [ROLLED_BACK] = true, [HANDED_OVER] = true},
            [ENDING] = {[COMMITTED] = true, [ROLLED_BACK] = true},
        }};
    table.reached = &reached;
    return &table;
}

/* --- the table of branches ----------------------------------------------------------------------- */

open_t *open_new (context_t *context)
{
    open_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    hash_init (&self->branches);
    hash_init (&self->sessions);
    list_init (&self->open);
    list_init (&self->ended);
    heap_init (&self->timers);
    return self;
}

static void s_free (open_t *self, branch_t *branch)
{
    heap_set (&self->timers, &branch->timer, NEVER_MS);
    hash_remove (&self->branches, &branch->node);
    list_remove (&branch->link);
    list_remove (&branch->session_link);
    admission_leave (&branch->permit);
    statements_fini (&branch->statements);
    msg_destroy (&branch->leader_request);
    msg_destroy (&branch->client_request);
    free (branch->label);
    free (branch->error);
    MAGIC_CLEAR (branch, BRANCH_MAGIC);
    free (branch);
}

static void s_forget_idle_sessions (open_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->sessions, &cursor); node;
         node = hash_step (&self->sessions, &cursor)) {
        session_t *session = CONTAINER (node, session_t, node);
        if (!list_is_empty (&session->ended))
            continue;
        hash_remove (&self->sessions, &session->node);
        free (session);
    }
}

void open_destroy (open_t **self_p)
{
    open_t *self = *self_p;
    *self_p = NULL;
    LIST_EACH (&self->open, link)
        s_free (self, CONTAINER (link, branch_t, link));

    LIST_EACH (&self->ended, link)
        s_free (self, CONTAINER (link, branch_t, link));
    s_forget_idle_sessions (self);
    hash_fini (&self->branches);
    hash_fini (&self->sessions);
    heap_fini (&self->timers);
    free (self);
}

/* Returns the transaction's first branch if `after` is NULL, and otherwise its next one. */
static branch_t *s_next_of (const open_t *self, const gtrid_t *gtrid, const branch_t *after)
{
    hash_node_t *node = after ? hash_next (&after->node) : hash_first (&self->branches, gtrid_hash (gtrid));
    while (node && !gtrid_equal (&CONTAINER (node, branch_t, node)->id.gtrid, gtrid))
        node = hash_next (node);
    return node ? CONTAINER (node, branch_t, node) : NULL;
}

/* A transaction has at most one branch at each resource manager here, so token 0 can stand for that one. */
static branch_t *s_find (const open_t *self, const branch_id_t *id)
{
    branch_t *branch = s_next_of (self, &id->gtrid, NULL);
    while (branch && branch->id.rm != id->rm)
        branch = s_next_of (self, &id->gtrid, branch);
    bool is_other = branch && id->token != 0 && id->token != branch->id.token;
    return is_other ? NULL : branch;
}

static session_t *s_session (open_t *self, uint64_t number)
{
    hash_node_t *node = hash_first (&self->sessions, mix64 (number)); /* mix64 is a bijection */
    if (node)
        return CONTAINER (node, session_t, node);

    session_t *session = mem_calloc (1, sizeof *session);
    list_init (&session->ended);
    hash_add (&self->sessions, &session->node, mix64 (number));
    return session;
}

static bool s_has_ended (const branch_t *branch)
{
    return branch->state >= COMMITTED;
}

/* The floor follows the branches that are really forgotten, and not the low-water mark that a client claims.
 * So a wrong low-water mark cannot shut out the later transactions of its session. */
static void s_forget (open_t *self, branch_t *branch)
{
    ASSERT (s_has_ended (branch));

    session_t *session = s_session (self, branch->id.gtrid.session);
    if (branch->id.gtrid.n >= session->floor)
        session->floor = branch->id.gtrid.n + 1;
    self->n_ended--;
    s_free (self, branch);
}

/* Takes the session's low-water mark from a statement, and forgets the ended branches below it. */
static void s_take_low_water (open_t *self, const msg_t *exec)
{
    session_t *session = s_session (self, exec->gtrid.session);
    bool is_known = exec->exec.low == session->low && exec->route == session->low_route;
    if (is_known || exec->exec.low <= session->floor)
        return;

    session->low = exec->exec.low;
    session->low_route = exec->route;
    LIST_EACH (&session->ended, link) {
        branch_t *branch = CONTAINER (link, branch_t, session_link);
        if (branch->id.gtrid.n < session->low)
            s_forget (self, branch);
    }
}

/* --- states -------------------------------------------------------------------------------------- */

/* True if no request to prepare or to commit has been sent to the database, and nothing has failed. */
static bool s_is_intact (const branch_t *branch)
{
    return branch->state <= EXECUTING && !branch->error;
}

/* True if the branch waits for a permit or for its application, or runs a statement, which may be its last
 * one. */
static bool s_is_taking_work (const branch_t *branch)
{
    return branch->state <= ACTIVE || statements_first (&branch->statements, STATEMENT_RUNNING) != NULL;
}

static void s_set_timer (open_t *self, branch_t *branch)
{
    uint64_t due_ms = branch->reply_ms ? branch->reply_ms : NEVER_MS;
    if (s_is_intact (branch))
        due_ms = earlier_ms (due_ms, branch->deadline_ms);
    if (s_is_intact (branch) || branch->state == READ_ONLY)
        due_ms = earlier_ms (due_ms, branch->review_ms);
    heap_set (&self->timers, &branch->timer, due_ms);
}

static void s_move (open_t *self, branch_t *branch, state_t to)
{
    MAGIC_CHECK (branch, BRANCH_MAGIC);
    transitions_check (open_transitions(), branch->state, to);
    INVARIANT (!branch->error || (to != PREPARING && to != COMMITTING));
    branch->state = (uint8_t) to;
    branch->since_ms = self->context->now_ms;
    s_set_timer (self, branch);
}

/* Notes why the branch must not commit.  The first reason counts. */
static void s_set_reason (open_t *self, branch_t *branch, const errinfo_t *error)
{
    if (branch->error)
        return;

    branch->error = mem_alloc (sizeof *error);
    *branch->error = *error;
    if (error->code == TXC_OK)
        error_set (branch->error, TXC_ERM, "%s", error->text[0] ? error->text : txc_strerror (TXC_ERM));
    memcpy (branch->error->rm, self->context->config.rms[branch->id.rm].name, sizeof branch->error->rm);
}

/* Keeps a request until the database has answered.  A later request of the same sender replaces it. */
static void s_defer (msg_t **deferred, const msg_t *request)
{
    msg_destroy (deferred);
    *deferred = msg_copy (request);
}

static void s_resume (open_t *self, const branch_t *branch, msg_t **deferred)
{
    if (!*deferred)
        return;
    context_note (self->context, NOTE_REQUEST, &branch->id, NULL)->request = *deferred;
    *deferred = NULL;
}

static void s_resume_requests (open_t *self, branch_t *branch)
{
    s_resume (self, branch, &branch->leader_request);
    s_resume (self, branch, &branch->client_request);
}

static work_t *s_work (open_t *self, const branch_t *branch, work_op_t op)
{
    return context_work (self->context, op, &branch->id, branch->number);
}

/* Returns what is left of the transaction's time, and at least 1, because 0 would mean no limit. */
static uint32_t s_left_ms (const open_t *self, const branch_t *branch)
{
    uint64_t now_ms = self->context->now_ms;
    return branch->deadline_ms > now_ms ? (uint32_t) (branch->deadline_ms - now_ms) : 1;
}

/* --- answers to statements ----------------------------------------------------------------------- */

static const errinfo_t *s_why_dropped (const branch_t *branch)
{
    static const errinfo_t lost = {
        .code = TXC_EBRANCH, .text = "the statement's result was lost on its way: run the transaction again"};
    return branch->error ? branch->error : &lost;
}

static void s_reply (open_t *self, const branch_t *branch, branch_statement_t *statement)
{
    context_t *context = self->context;
    ASSERT (statement->state == STATEMENT_DONE);
    if (branch->reply_ms)
        return;

    msg_t *reply = context_message (context, MSG_EXEC_REPLY, statement->route, &branch->id);
    reply->epoch = branch->epoch;
    reply->exec_reply.seq = statement->seq;
    reply->exec_reply.incarnation = context->config.incarnation;
    const errinfo_t *error = statement->is_dropped ? s_why_dropped (branch) : statement->error;
    reply->exec_reply.code = error ? error->code : TXC_OK;
    reply->exec_reply.vote = statement->vote;
    reply->exec_reply.marked = statement->vote == VOTE_YES && context->config.rms[branch->id.rm].markers;
    reply->exec_reply.lock = statement->lock;
    reply->exec_reply.waited_ms = branch->waited_ms;
    reply->exec_reply.keeps_order = statement->keeps_order;
    reply->exec_reply.needs_prepare = context->rms[branch->id.rm].needs_prepare;
    if (statement->keeps_order && context->config.rms[branch->id.rm].needs_validation)
        reply->exec_reply.needs_prepare = true;

    if (statement->snapshot == SNAPSHOT_RESERVE) {
        reply->epoch = statement->basis.epoch;
        reply->exec_reply.era = statement->basis.era;
        reply->exec_reply.lock = statement->basis.lock;
    }

    reply->exec_reply.has_result = statement->body != NULL;
    reply->body = blob_ref (statement->body);
    reply->error = context_error (context, error);

    /* The application needs both votes before it can go on, so they may as well share a frame. */
    reply->may_wait = statement->vote == VOTE_YES && open_is_preparing (self, &branch->id.gtrid);

    /* A large result is not kept for a repeated request.  Unless the connection breaks, it arrives before the
     * answer to any repetition. */
    if (blob_size (statement->body) > KEPT_RESULT_MAX)
        statement_drop_result (statement);
}

void open_refuse (open_t *self, const msg_t *exec, int code, const char *text)
{
    context_t *context = self->context;
    errinfo_t error;
    error_set (&error, code, "%s", text);
    memcpy (error.rm, exec->rm, sizeof error.rm);

    msg_t *reply = update_message (context->update, MSG_EXEC_REPLY, exec->route);
    reply->gtrid = exec->gtrid;
    reply->token = exec->token;
    memcpy (reply->rm, exec->rm, sizeof reply->rm);
    reply->exec_reply.seq = exec->exec.seq;
    reply->exec_reply.incarnation = context->config.incarnation;
    reply->exec_reply.code = code;
    reply->error = context_error (context, &error);
}

static void s_fail_queued_statements (open_t *self, branch_t *branch)
{
    for (branch_statement_t *statement;
         (statement = statements_first (&branch->statements, STATEMENT_QUEUED));) {
        errinfo_t error;
        if (branch->error)
            error = *branch->error;
        else
            error_set (&error, TXC_EBRANCH, "the branch was being committed before this statement could run");
        error.code = TXC_EBRANCH;
        statement_finish (statement, NULL, &error);
        s_reply (self, branch, statement);
    }
}

/* --- the end of an open branch ------------------------------------------------------------------- */

static void s_end (open_t *self, branch_t *branch, state_t to)
{
    context_t *context = self->context;
    s_move (self, branch, to);
    ASSERT (s_has_ended (branch));
    if (to == COMMITTED)
        context->commits++;
    if (to == ROLLED_BACK && branch->snapshot == SNAPSHOT_NONE)
        context->rollbacks++;

    if (branch->pinned)
        s_work (self, branch, WORK_UNPIN);
    branch->pinned = false;
    s_fail_queued_statements (self, branch);
    s_resume_requests (self, branch);

    /* The application may still need the result of a last statement, until the transaction is decided. */
    if (to != HANDED_OVER)
        statements_drop_results (&branch->statements);

    admission_leave (&branch->permit);
    list_append (&s_session (self, branch->id.gtrid.session)->ended, &branch->session_link);
    list_remove (&branch->link);
    list_append (&self->ended, &branch->link);
    if (++self->n_ended > context->config.max_ended)
        s_forget (self, CONTAINER (self->ended.next, branch_t, link));
}

/* Passes the branch on to resolve.c.  lock is the number of the agent's lock in the database under which the
 * branch was prepared, or 0 if the database's answer was lost. */
static void s_hand_over (open_t *self, branch_t *branch, uint64_t lock)
{
    handover_t *handover = &context_note (self->context, NOTE_HANDOVER, &branch->id, NULL)->handover;
    handover->number = branch->number;
    handover->sender = branch->sender;
    handover->lock = lock;
    handover->permit = branch->permit;
    branch->permit = NULL;
    handover->pinned = branch->pinned;
    handover->epoch = branch->epoch;
    handover->began_ms = branch->began_ms;
    handover->deadline_ms = branch->deadline_ms;
    copy_text (handover->label, sizeof handover->label, branch->label);
    branch->pinned = false;
    s_end (self, branch, HANDED_OVER);
}

/* Rolls back a branch at which no work is running. */
static void s_roll_back (open_t *self, branch_t *branch)
{
    ASSERT (branch->error != NULL);
    s_move (self, branch, ENDING);
    if (branch->pinned)
        s_work (self, branch, WORK_END);
    else
        s_end (self, branch, ROLLED_BACK);
}

static void s_count_wait (open_t *self, branch_t *branch)
{
    ASSERT (branch->state == WAITING);
    queue_totals_t *totals = &self->context->rms[branch->id.rm].queue;
    uint64_t now_ms = self->context->now_ms;
    if (now_ms > branch->since_ms)
        totals->n_waits++;
    totals->waited_ms += now_ms - branch->since_ms;
    branch->waited_ms = (uint32_t) (now_ms - branch->began_ms);
}

/* Ends a waiting branch with its error.  The ended branch remembers the answer, or a late copy of its
 * statement would run. */
static void s_leave_queue (open_t *self, branch_t *branch)
{
    branch_statement_t *statement = statements_first (&branch->statements, STATEMENT_QUEUED);
    s_count_wait (self, branch);
    statement_finish (statement, NULL, branch->error);
    s_reply (self, branch, statement);
    s_end (self, branch, ROLLED_BACK);
}

/* Rolls the branch back as soon as possible.  If it turns out to be prepared by then, it is handed over with
 * its error, and votes no. */
static void s_give_up (open_t *self, branch_t *branch, const errinfo_t *error)
{
    ASSERT (branch->state < COMMITTING);

    /* If the branch has an error already, an earlier call has sent WORK_CANCEL. */
    bool is_canceled = branch->error != NULL;
    s_set_reason (self, branch, error);

    if (branch->state == WAITING) {
        s_leave_queue (self, branch);
        return;
    }
    if (branch->state == ACTIVE || branch->state == READ_ONLY) {
        s_roll_back (self, branch);
        return;
    }

    if (!is_canceled && statements_first (&branch->statements, STATEMENT_RUNNING))
        s_work (self, branch, WORK_CANCEL);
    s_set_timer (self, branch);
}

static void s_give_up_because (open_t *self, branch_t *branch, int code, const char *why)
{
    errinfo_t error;
    error_set (&error, code, "%s", why);
    s_give_up (self, branch, &error);
}

/* A commit names how many statements the application has seen succeed.  If the branch has run another number,
 * a statement was lost or repeated. */
static bool s_count_differs (const branch_t *branch, uint32_t expected, errinfo_t *error)
{
    bool has_statement = branch->state == WAITING || branch->state == EXECUTING;
    if (!has_statement && branch->count == expected)
        return false;
    error_set (error, TXC_ECOUNT, "the branch ran %u statements, the commit names %u",
               branch->count + has_statement, expected);
    return true;
}

/* True if an active branch must be rolled back instead of being prepared or committed. */
static bool s_refuses_commit (const branch_t *branch, uint32_t expected, errinfo_t *error)
{
    if (branch->snapshot == SNAPSHOT_NONE)
        return s_count_differs (branch, expected, error);
    error_set (error, TXC_EPROTO, "a snapshot can only be rolled back");
    return true;
}

/* --- statements ---------------------------------------------------------------------------------- */

/* TXC_OK if this is the first statement of a new branch, and not a late or repeated one. */
static int s_check_is_first (open_t *self, const msg_t *exec, errinfo_t *error)
{
    const session_t *session = s_session (self, exec->gtrid.session);
    if (exec->token != 0)
        return error_set (error, TXC_ENOTA, "the branch is not known here: it was lost, or it ended");
    if (exec->exec.incarnation != self->context->config.incarnation)
        return error_set (error, TXC_ENOTA, "the agent was started anew");

    bool is_passed = exec->gtrid.n < session->low && exec->route == session->low_route;
    if (exec->exec.seq != 1 || exec->gtrid.n < session->floor || is_passed)
        return error_set (error, TXC_ENOTA, "the branch has already ended");
    return TXC_OK;
}

/* TXC_OK unless the request only reminds the agent of a statement, which has not arrived. */
static int s_check_has_body (const msg_t *exec, errinfo_t *error)
{
    if (exec->exec.is_reminder)
        return error_set (error, TXC_ENOTREADY, "the statement has not reached the agent");
    return TXC_OK;
}

/* TXC_OK if the resource manager can take part in the transaction's commit protocol. */
static int s_check_mode (const open_t *self, const branch_id_t *id, const msg_t *exec, errinfo_t *error)
{
    const agent_rm_t *rm = &self->context->config.rms[id->rm];
    if (exec->exec.snapshot != SNAPSHOT_NONE && !rm->snapshots)
        return error_set (error, TXC_EMODE,
                          "this kind of resource manager has no snapshots: name only databases");
    if (rm->last_resource && id->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE, "a last resource takes part only in transactions of mode 2pc");
    if (rm->service && id->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE, "a service takes part only in transactions of mode 2pc");
    if (rm->service && !exec->exec.last)
        return error_set (error, TXC_EMODE,
                          "a service takes one call, as the only statement of its branch: mark it as the "
                          "last one (doc/guide/tcc.md)");
    if (id->gtrid.mode == MODE_3PC && !rm->markers)
        return error_set (
            error, TXC_EMODE,
            "three-phase commit keeps its state in txcoord's tables, which this resource manager "
            "lacks: use the mode 2pc");

    standby_mode_t standby_mode = self->context->rms[id->rm].standby_mode;
    if (id->gtrid.mode == MODE_3PC && standby_mode != STANDBYS_SYNCHRONOUS)
        return error_set (
            error, standby_mode == STANDBYS_RECOVERING ? TXC_ENOTREADY : TXC_EMODE,
            "the database has an asynchronous standby, which can lack the state of a three-phase "
            "commit after a failover: use the mode 2pc, or make the standby synchronous");
    return TXC_OK;
}

/* TXC_OK if the agent can begin a branch at this resource manager now. */
static int s_check_is_ready (const open_t *self, const branch_id_t *id, errinfo_t *error)
{
    const context_t *context = self->context;
    const rm_facts_t *facts = &context->rms[id->rm];
    if (facts->rm_state == RM_STATE_REJECTED)
        return error_set (error, TXC_ELOGLOSS, "%s", facts->last_error.text);
    if (!facts->attached && facts->last_error.code == TXC_ECONFIG)
        return error_set (error, TXC_ECONFIG, "the agent may not use its database: %s",
                          facts->last_error.text);
    if (!facts->attached && facts->last_error.code != TXC_OK)
        return error_set (error, TXC_ENOTREADY, "%s", facts->last_error.text);
    if (facts->refusal[0])
        return error_set (error, TXC_ECONFIG, "%s", facts->refusal);
    if (!context->registered)
        return error_set (error, TXC_ENOTREADY, "the agent has not reached its coordinator yet");
    if (id->gtrid.cluster != context->cluster)
        return error_set (error, TXC_EFOREIGN, "the transaction belongs to another cluster");
    if (!context_serves (context, id->rm))
        return error_set (error, TXC_ENOTREADY, "the agent does not serve its database yet");
    return TXC_OK;
}

/* TXC_OK if the leader knows every commit that can run in the database now. */
static int s_check_no_leftovers (const open_t *self, uint8_t rm, errinfo_t *error)
{
    const context_t *context = self->context;
    const rm_facts_t *facts = &context->rms[rm];
    basis_t basis = context_basis (context, rm);
    char gtrid[GTRID_MAX + 1];

    if (!context->registered || !rm_state_gets_orders (facts->rm_state) ||
        !basis_equal (&basis, &facts->listed))
        return error_set (error, TXC_ENOTREADY,
                          "the agent has not yet checked its database after a failover or a new leader");
    if (!gtrid_is_none (&facts->leftover))
        return error_set (error, TXC_ENOTREADY,
                          "%s is still prepared from before a failover or a new leader: see txctl in-doubt",
                          gtrid_format (&facts->leftover, gtrid));
    return TXC_OK;
}

/* TXC_OK if the statement keeps the order of a snapshot's steps.  branch is NULL for a first statement. */
static int s_check_step (const open_t *self, const branch_id_t *id, const branch_t *branch, const msg_t *exec,
                         errinfo_t *error)
{
    uint8_t before = branch ? branch->snapshot : SNAPSHOT_NONE, step = exec->exec.snapshot;
    if (before == SNAPSHOT_NONE && step == SNAPSHOT_NONE)
        return TXC_OK;

    if (exec->exec.last)
        return error_set (error, TXC_EPROTO, "a snapshot cannot be prepared");
    if (branch && before == SNAPSHOT_NONE)
        return error_set (error, TXC_EPROTO, "a snapshot must begin before the first statement");
    if (step == SNAPSHOT_RESERVE)
        return s_check_no_leftovers (self, id->rm, error);
    bool takes = step == SNAPSHOT_TAKE || step == SNAPSHOT_TAKE_POSITION;
    bool is_in_order = before == SNAPSHOT_RESERVE ? takes : step == SNAPSHOT_NONE;
    if (!is_in_order)
        return error_set (error, TXC_EPROTO, "a snapshot must be reserved, then taken, and then read");
    return TXC_OK;
}

/* Returns since when the statement's transaction has had a branch elsewhere.  NEVER_MS: it has none.  Such a
 * transaction is a "holder", and gets a connection before the others (admission.h). */
static uint64_t s_holder_since_ms (const open_t *self, const msg_t *exec)
{
    uint64_t now_ms = self->context->now_ms;
    uint64_t since_ms = exec->exec.held_ms ? now_ms - earlier_ms (now_ms, exec->exec.held_ms) : NEVER_MS;

    /* The agent's own branches count, too, whatever the client says.  Otherwise the pause of a planned stop
     * could shut out a transaction for which the stop waits. */
    for (const branch_t *other = NULL; (other = s_next_of (self, &exec->gtrid, other)) != NULL;)
        if (other->state != WAITING)
            since_ms = earlier_ms (since_ms, other->began_ms + other->waited_ms);
    return since_ms;
}

static permit_t s_permit_request (const open_t *self, const branch_id_t *id, const msg_t *exec)
{
    uint64_t since_ms = s_holder_since_ms (self, exec);
    uint8_t depth = exec->exec.depth < ADMISSION_DEPTH_MAX ? (uint8_t) exec->exec.depth : ADMISSION_DEPTH_MAX;
    return (permit_t){.id = *id,
                      .sender = exec->sender,
                      .key_limit = exec->grant.branches,
                      .databases = (uint8_t) exec->exec.databases,
                      .is_holder = since_ms != NEVER_MS,
                      .depth = since_ms != NEVER_MS ? depth : 0,
                      .since_ms = earlier_ms (since_ms, self->context->now_ms),
                      .size = WAITING_BYTES + blob_size (exec->body)};
}

/* A transaction that has sent first statements to several databases at once becomes a holder while it
 * waits. */
static void s_promote (open_t *self, branch_t *branch, const msg_t *exec)
{
    admission_t *admission = self->context->admission[branch->id.rm];
    permit_t request = s_permit_request (self, &branch->id, exec);
    if (request.is_holder && admission_has_room (admission, &request))
        admission_promote (admission, branch->permit, request.since_ms);
}

/* Lets a branch wait for a permit for at most half of its time-out.  Under lasting overload, each branch
 * would otherwise begin just before its time-out, and none would commit. */
static void s_limit_wait (open_t *self, branch_t *branch)
{
    branch->review_ms = branch->deadline_ms - (branch->deadline_ms - branch->began_ms) / 2;
    s_set_timer (self, branch);
}

static branch_t *s_begin (open_t *self, const branch_id_t *id, const msg_t *exec, permit_t *request)
{
    context_t *context = self->context;

    branch_t *branch = mem_calloc (1, sizeof *branch);
    MAGIC_SET (branch, BRANCH_MAGIC);
    branch->state = WAITING;
    branch->id = *id;
    branch->id.token = token_make (&id->gtrid, context_draw (context));
    branch->sender = exec->sender;
    branch->number = ++context->numbers;
    branch->epoch = context->epoch;
    branch->began_ms = branch->since_ms = context->now_ms;
    branch->key = exec->grant.key;

    uint64_t timeout_ms = exec->exec.timeout_ms ? exec->exec.timeout_ms : context->config.timeout_ms;
    if (branch->key)
        timeout_ms = earlier_ms (timeout_ms, exec->grant.timeout_ms);
    branch->deadline_ms = context->now_ms + timeout_ms;
    branch->label = exec->exec.label[0] ? mem_strdup (exec->exec.label) : NULL;

    statements_init (&branch->statements);
    hash_add (&self->branches, &branch->node, gtrid_hash (&id->gtrid));
    list_append (&self->open, &branch->link);
    list_init (&branch->session_link);

    request->id = branch->id;
    branch->permit = admission_request (context->admission[id->rm], request);
    s_limit_wait (self, branch);
    return branch;
}

static void s_run_next_statement (open_t *self, branch_t *branch)
{
    ASSERT (branch->state == ACTIVE);
    branch_statement_t *statement = statements_first (&branch->statements, STATEMENT_QUEUED);
    if (!statement)
        return;

    statement->state = STATEMENT_RUNNING;
    s_move (self, branch, statement->last ? PREPARING : EXECUTING);

    work_t *work = s_work (self, branch, WORK_EXEC);
    work->sender = branch->sender;
    work->route = statement->route;
    work->first = !branch->pinned;
    work->last = statement->last;
    work->snapshot = statement->snapshot;
    work->read_only = statement->read_only;
    work->isolation = statement->isolation;
    work->keeps_order = statement->keeps_order;
    work->timeout_ms = s_left_ms (self, branch);
    work->body = blob_ref (statement->body);
    label_traceparent (branch->label, work->traceparent);
    branch->pinned = true;
}

void open_admit (open_t *self)
{
    context_t *context = self->context;
    if (context->stop_state > STOP_DRAINING)
        return;

    bool serves[RMS_MAX];
    for (uint8_t rm = 0; rm < context->config.n_rms; rm++)
        serves[rm] = context_serves (context, rm);

    for (uint8_t rm = 0; rm < context->config.n_rms; rm++) {
        if (rm > 0 && context->admission[rm] == context->admission[rm - 1])
            continue; /* The permits of this budget have just been granted. */
        for (const permit_t *permit; (permit = admission_grant (context->admission[rm], serves,
                                                                context->paused_ms, context->now_ms));) {
            branch_t *branch = s_find (self, &permit->id);
            s_count_wait (self, branch);
            branch->review_ms = context->now_ms + OPEN_INQUIRY_MS;
            s_move (self, branch, ACTIVE);
            s_run_next_statement (self, branch);
        }
    }
}

static void s_enqueue (open_t *self, branch_t *branch, const msg_t *exec)
{
    context_t *context = self->context;

    /* A participant of a three-phase commit needs the leader's request, which names the other participants.
     * A last resource must wait for all other votes. */
    const agent_rm_t *rm = &context->config.rms[branch->id.rm];
    bool prepares_late = rm->early_prepare == EARLY_PREPARE_NEVER;
    if (rm->early_prepare == EARLY_PREPARE_UNLESS_LOGGED)
        prepares_late = context->rms[branch->id.rm].logs_prepares;
    bool may_vote_early = branch->id.gtrid.mode != MODE_3PC && !rm->last_resource && !prepares_late;
    branch_statement_t *statement = statements_add (
        &branch->statements, exec, exec->exec.last && may_vote_early, context->config.max_queued);
    if (!statement) {
        open_refuse (self, exec, TXC_ELIMIT, "too many statements wait at this branch");
        return;
    }

    statement->basis = context_basis (context, branch->id.rm);
    if (statement->snapshot != SNAPSHOT_NONE)
        branch->snapshot = statement->snapshot;
    branch->route = exec->route;
    if (branch->state == ACTIVE)
        s_run_next_statement (self, branch);
}

static void s_exec_first (open_t *self, const branch_id_t *id, const msg_t *exec)
{
    errinfo_t error;
    int rc = s_check_is_first (self, exec, &error);
    if (rc == TXC_OK)
        rc = s_check_mode (self, id, exec, &error);
    if (rc == TXC_OK)
        rc = s_check_is_ready (self, id, &error);
    if (rc == TXC_OK)
        rc = s_check_step (self, id, NULL, exec, &error);
    if (rc == TXC_OK)
        rc = s_check_has_body (exec, &error);

    permit_t request = s_permit_request (self, id, exec);
    if (rc == TXC_OK && !admission_has_room (self->context->admission[id->rm], &request))
        rc = error_set (&error, TXC_ENOTREADY, "too many statements of this key wait for a connection");
    if (rc == TXC_OK)
        s_enqueue (self, s_begin (self, id, exec, &request), exec);
    else
        open_refuse (self, exec, rc, error.text);
}

void open_exec (open_t *self, const branch_id_t *id, const msg_t *exec)
{
    ASSERT (exec->type == MSG_EXEC);
    s_take_low_water (self, exec);
    branch_t *branch = s_find (self, id);

    /* The client would ignore a result for another incarnation.  s_exec_first refuses such a request, and so
     * tells the client the right incarnation. */
    bool is_misaddressed = exec->token == 0 && exec->exec.incarnation != self->context->config.incarnation;
    if (!branch || is_misaddressed) {
        s_exec_first (self, id, exec);
        return;
    }

    branch_statement_t *repeated = statements_find (&branch->statements, exec);
    if (repeated) {
        repeated->route = branch->route = exec->route;
        if (repeated->state == STATEMENT_DONE)
            s_reply (self, branch, repeated);
        else if (branch->state == WAITING && !branch->permit->is_holder)
            s_promote (self, branch, exec);
        return;
    }

    errinfo_t error;
    statements_acknowledge (&branch->statements, exec);
    if (exec->token == 0)
        open_refuse (self, exec, TXC_ENOTA, "another branch of this transaction was begun or ended here");
    else if (branch->error)
        open_refuse (self, exec, TXC_EBRANCH, "the branch was rolled back");
    else if (!s_is_intact (branch))
        open_refuse (self, exec, TXC_EPROTO, "the branch is being committed");
    else if (!statements_is_next (&branch->statements, exec))
        context_drop (self->context, exec,
                      "the statement is out of order; its sender repeats the missing one");
    else if (s_check_step (self, id, branch, exec, &error) != TXC_OK ||
             s_check_has_body (exec, &error) != TXC_OK)
        open_refuse (self, exec, error.code, error.text);
    else
        s_enqueue (self, branch, exec);
}

/* --- results of work ----------------------------------------------------------------------------- */

/* The connection was lost while the database may have been preparing the branch.  The branch then never votes
 * yes: if its session waited for a synchronous standby, it is prepared on the primary only, and a failover
 * would lose it.  A last resource has no such choice, because its commit is already the decision. */
static void s_prepare_lost (open_t *self, branch_t *branch, const errinfo_t *error)
{
    if (!self->context->config.rms[branch->id.rm].last_resource)
        s_set_reason (self, branch, error);
    s_hand_over (self, branch, 0);
}

static void s_prepare_done (open_t *self, branch_t *branch, work_status_t status, const work_done_t *done)
{
    context_t *context = self->context;
    ASSERT (branch->state == PREPARING);

    switch (status) {
    case WORK_OK:
        if (context->config.rms[branch->id.rm].last_resource) {
            branch->vote = VOTE_YES;
            s_end (self, branch, COMMITTED);
        } else
            s_hand_over (self, branch, done->lock);
        break;
    case WORK_READ_ONLY:
        if (branch->error) {
            s_roll_back (self, branch);
            break;
        }
        branch->vote = VOTE_READ_ONLY;
        branch->review_ms = context->now_ms + context->config.inquiry_ms;
        s_move (self, branch, READ_ONLY);
        s_fail_queued_statements (self, branch);
        s_resume_requests (self, branch);
        break;
    case WORK_ROLLED_BACK:
        s_set_reason (self, branch, &done->error);
        s_end (self, branch, ROLLED_BACK);
        break;
    default:
        s_prepare_lost (self, branch, &done->error);
    }
}

/* A failed statement dooms its branch, whose locks are therefore released at once. */
static void s_statement_failed (open_t *self, branch_t *branch, branch_statement_t *statement,
                                const work_done_t *done)
{
    s_set_reason (self, branch, &done->error);
    statement_finish (statement, NULL, branch->error);
    s_reply (self, branch, statement);
    if (branch->pinned)
        s_roll_back (self, branch);
    else if (statement->last)
        s_prepare_lost (self, branch, &done->error);
    else
        s_end (self, branch, ROLLED_BACK);
}

/* The statement has succeeded, and the database was then asked to prepare the branch. */
static void s_last_statement_done (open_t *self, branch_t *branch, branch_statement_t *statement,
                                   const work_done_t *done)
{
    work_status_t status = (work_status_t) done->prepare_status;
    if (status == WORK_ROLLED_BACK) {
        s_set_reason (self, branch, &done->error);
        errinfo_t error = *branch->error;
        error.code = TXC_EBRANCH;
        statement_finish (statement, NULL, &error);
    } else
        statement_finish (statement, done->body, NULL);

    if (!branch->error && (status == WORK_OK || status == WORK_READ_ONLY)) {
        statement->vote = status == WORK_OK ? VOTE_YES : VOTE_READ_ONLY;
        statement->lock = done->lock;
    }

    s_prepare_done (self, branch, status, done);
    s_reply (self, branch, statement);
}

static void s_requeue (open_t *self, branch_t *branch, branch_statement_t *statement, bool is_database_full)
{
    ASSERT (branch->count == 0 && !branch->pinned);
    statement->state = STATEMENT_QUEUED;
    admission_requeue (self->context->admission[branch->id.rm], branch->permit, is_database_full);
    s_move (self, branch, WAITING);
    s_limit_wait (self, branch);
    if (branch->error)
        s_leave_queue (self, branch);
}

static void s_exec_done (open_t *self, branch_t *branch, const work_done_t *done)
{
    branch_statement_t *statement = statements_first (&branch->statements, STATEMENT_RUNNING);
    ASSERT (statement != NULL && branch->state == (statement->last ? PREPARING : EXECUTING));

    if (done->is_server_full) {
        s_requeue (self, branch, statement, done->is_database_full);
        return;
    }
    if (done->status != WORK_OK) {
        s_statement_failed (self, branch, statement, done);
        return;
    }

    branch->count++;
    if (statement->last) {
        s_last_statement_done (self, branch, statement, done);
        return;
    }

    statement_finish (statement, done->body, NULL);
    s_reply (self, branch, statement);
    if (!branch->pinned) {
        errinfo_t error;
        error_set (&error, TXC_ERMFAIL, "the connection to the database was lost");
        s_set_reason (self, branch, &error);
    }

    if (branch->error) {
        s_roll_back (self, branch);
        return;
    }
    s_move (self, branch, ACTIVE);
    s_run_next_statement (self, branch);
}

static void s_one_phase_done (open_t *self, branch_t *branch, const work_done_t *done)
{
    ASSERT (branch->state == COMMITTING);
    if (done->status == WORK_OK)
        s_end (self, branch, COMMITTED);
    else if (done->status == WORK_ROLLED_BACK) {
        s_set_reason (self, branch, &done->error);
        s_end (self, branch, ROLLED_BACK);
    } else
        s_hand_over (self, branch, 0);
}

void open_work_done (open_t *self, const work_done_t *done)
{
    branch_t *branch = s_find (self, &done->id);
    ASSERT (branch != NULL && branch->number == done->branch);
    if (done->connection_lost || done->status == WORK_LOST)
        branch->pinned = false;

    switch (done->op) {
    case WORK_EXEC:
        s_exec_done (self, branch, done);
        break;
    case WORK_PREPARE:
        s_prepare_done (self, branch, (work_status_t) done->status, done);
        break;
    case WORK_COMMIT_ONE_PHASE:
        s_one_phase_done (self, branch, done);
        break;
    default:
        ASSERT (done->op == WORK_END);
        s_end (self, branch, branch->error ? ROLLED_BACK : COMMITTED);
    }
}

/* --- the application ends its branch ------------------------------------------------------------- */

void open_branch_rollback (open_t *self, const branch_id_t *id, const msg_t *request)
{
    ASSERT (request->type == MSG_BRANCH_ROLLBACK);
    context_t *context = self->context;
    branch_t *branch = s_find (self, id);
    if (!branch) {
        context_tell_client (context, request->route, id, TXC_ENOTA, NULL);
        return;
    }

    switch (branch->state) {
    case WAITING:
    case ACTIVE:
    case EXECUTING:
    case PREPARING:
        s_defer (&branch->client_request, request);
        s_give_up_because (self, branch, TXC_EBRANCH, "the application has rolled the transaction back");
        break;
    case COMMITTING:
    case ENDING:
        s_defer (&branch->client_request, request);
        break;
    case READ_ONLY:
    case HANDED_OVER: /* The branch may have voted, so only the leader can end it. */
        context_tell_client (context, request->route, &branch->id, TXC_PENDING, NULL);
        break;
    default:
        context_tell_client (context, request->route, &branch->id,
                             branch->state == COMMITTED ? TXC_OK : TXC_ROLLED_BACK, branch->error);
    }
}

static void s_commit_one_phase (open_t *self, branch_t *branch, const msg_t *request)
{
    errinfo_t error;
    s_defer (&branch->client_request, request);

    /* The request is handled again later.  By then, a missing branch no longer proves that it never
     * committed. */
    branch->client_request->branch_commit.first = false;

    if (s_refuses_commit (branch, request->branch_commit.count, &error))
        s_give_up (self, branch, &error);
    else if (!context_serves (self->context, branch->id.rm))
        s_give_up_because (self, branch, TXC_ERMFAIL,
                           "the agent no longer serves the database of this branch");
    else if (self->context->rms[branch->id.rm].needs_prepare)
        s_give_up_because (self, branch, TXC_EMODE,
                           "a crash of this database could undo a commit in one phase: upgrade the program's "
                           "library, or begin the transaction as \"recorded\"");
    else {
        s_move (self, branch, COMMITTING);
        s_work (self, branch, WORK_COMMIT_ONE_PHASE);
    }
}

bool open_branch_commit (open_t *self, const branch_id_t *id, const msg_t *request)
{
    ASSERT (request->type == MSG_BRANCH_COMMIT && id->token != 0);
    context_t *context = self->context;
    branch_t *branch = s_find (self, id);
    if (!branch && request->branch_commit.first) {
        errinfo_t error;
        error_set (&error, TXC_EBRANCH, "the branch was lost before its agent was asked to commit it");
        memcpy (error.rm, request->rm, sizeof error.rm);
        context_tell_client (context, request->route, id, TXC_ENOTA, &error);
        return true;
    }

    if (!branch || branch->state == HANDED_OVER)
        return false;

    switch (branch->state) {
    case WAITING:
    case ACTIVE:
    case EXECUTING:
        s_commit_one_phase (self, branch, request);
        break;
    case COMMITTING:
    case ENDING:
        s_defer (&branch->client_request, request);
        break;
    case PREPARING:
    case READ_ONLY:
        context_tell_client (context, request->route, id, TXC_EPROTO, NULL);
        break;
    default:
        context_tell_client (context, request->route, id,
                             branch->state == COMMITTED ? TXC_OK : TXC_ROLLED_BACK, branch->error);
    }
    return true;
}

/* --- the leader ---------------------------------------------------------------------------------- */

static branch_vote_t *s_vote (open_t *self, const branch_t *branch, const msg_t *prepare, vote_t vote,
                              const errinfo_t *error)
{
    branch_vote_t *cast = context_vote (self->context, &branch->id, prepare, vote, error);
    cast->deadline_ms = s_has_ended (branch) ? 0 : branch->deadline_ms;
    return cast;
}

static void s_prepare_active (open_t *self, branch_t *branch, const msg_t *prepare)
{
    errinfo_t error;
    if (s_refuses_commit (branch, prepare->prepare.count, &error)) {
        s_give_up (self, branch, &error);
        s_vote (self, branch, prepare, VOTE_NO, branch->error);
        return;
    }

    s_defer (&branch->leader_request, prepare);
    s_move (self, branch, PREPARING);
    s_work (self, branch, WORK_PREPARE)->timeout_ms = s_left_ms (self, branch);
}

/* Votes no for a branch that may be prepared or has voted read-only, but must not commit.  Such a no is not
 * final: an earlier vote may count, and a restarted agent would find a prepared branch and vote yes.  Returns
 * false if nothing speaks against the branch. */
static bool s_veto (open_t *self, const branch_t *branch, const msg_t *prepare)
{
    /* The commit of a last resource is the decision, and a new leader asks for it without a count. */
    if (self->context->config.rms[branch->id.rm].last_resource)
        return false;

    errinfo_t error;
    if (branch->error)
        error = *branch->error;
    else if (!s_count_differs (branch, prepare->prepare.count, &error))
        return false;
    s_vote (self, branch, prepare, VOTE_NO_NOT_FINAL, &error);
    return true;
}

bool open_prepare (open_t *self, const branch_id_t *id, const msg_t *prepare)
{
    ASSERT (prepare->type == MSG_PREPARE && id->token != 0);
    context_t *context = self->context;
    if (context->config.rms[id->rm].last_resource && !prepare->prepare.last_resource) {
        errinfo_t error;
        error_set (&error, TXC_ECONFIG,
                   "a last resource must be asked last, but its coordinator does not know it as one");
        context_vote (context, id, prepare, VOTE_NO_NOT_FINAL, &error);
        return true;
    }

    branch_t *branch = s_find (self, id);
    if (!branch)
        return false;
    if (branch->vote == VOTE_READ_ONLY) {
        if (!s_veto (self, branch, prepare))
            s_vote (self, branch, prepare, VOTE_READ_ONLY, NULL);
        return true;
    }

    switch (branch->state) {
    case WAITING:
    case ACTIVE:
    case EXECUTING:
        s_prepare_active (self, branch, prepare);
        return true;
    case PREPARING:
        s_defer (&branch->leader_request, prepare);
        return true;
    case ENDING:
    case ROLLED_BACK:
        s_vote (self, branch, prepare, VOTE_NO, branch->error);
        return true;
    case HANDED_OVER:
        return s_veto (self, branch, prepare);
    default:
        /* The branch is committing in one phase, or has committed.  In the first case the request is ignored,
         * and in the second resolve.c asks the database.  Only a last resource answers from memory, and only
         * the first time: by the time of a repeated request, a failover may have lost its commit. */
        if (branch->vote != VOTE_YES)
            return branch->state == COMMITTING;
        branch->vote = VOTE_NONE;
        s_vote (self, branch, prepare, VOTE_YES, NULL)->marked = true;
        return true;
    }
}

/* Acknowledges the decision for a branch that has ended without leaving anything in its database. */
static void s_acknowledge (open_t *self, const branch_t *branch, const msg_t *order)
{
    context_t *context = self->context;
    bool commit = order->type == MSG_PHASE2_COMMIT;
    bool tells_client = commit && order->phase2.tell_client;
    if (tells_client)
        context_tell_committed (context, branch->route, &branch->id, &order->phase2, context->now_ms);
    msg_t *done = context_acknowledge (context, &branch->id, commit, context->rms[branch->id.rm].lock);
    done->phase2_done.client_told = done->may_wait = tells_client;
}

bool open_decide (open_t *self, const branch_id_t *id, const msg_t *order)
{
    ASSERT (id->token != 0);
    bool commit = order->type == MSG_PHASE2_COMMIT;
    branch_t *branch = s_find (self, id);
    if (!branch)
        return false;

    if (s_has_ended (branch)) {
        statements_drop_results (&branch->statements);
        bool left_nothing = branch->vote == VOTE_READ_ONLY || (branch->state == ROLLED_BACK && !commit);
        if (left_nothing)
            s_acknowledge (self, branch, order);
        return left_nothing;
    }

    if (commit && branch->vote != VOTE_READ_ONLY) {
        context_drop (self->context, order, "a branch that has not voted cannot be committed");
        return true;
    }

    s_defer (&branch->leader_request, order);
    if (branch->state == COMMITTING || branch->state == ENDING)
        return true;
    if (commit && branch->pinned) {
        s_move (self, branch, ENDING);
        s_work (self, branch, WORK_END)->commit = true;
    } else
        s_give_up_because (self, branch, TXC_EBRANCH, "the coordinator has rolled the transaction back");
    return true;
}

bool open_deadlock (open_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_DEADLOCK);
    context_t *context = self->context;
    branch_t *branch = s_find (self, id);
    if (!branch)
        return false;
    if (branch->count != message->deadlock.statement || !s_is_taking_work (branch)) {
        context_drop (context, message, "the branch has gone on since its wait was reported");
        return true;
    }

    char other[GTRID_MAX + 1];
    errinfo_t error;
    error_set (&error, TXC_ERM, "deadlock across databases with transaction %s: run the transaction again",
               gtrid_format (&message->deadlock.other, other));
    memcpy (error.sqlstate, "40P01", sizeof "40P01");
    if (gtrid_equal (&message->deadlock.other, &id->gtrid))
        error_set (&error, TXC_ECALL, "%s", WAITED_FOR_SIBLING);

    if (branch->state != ACTIVE && !branch->error)
        branch->reply_ms =
            context->now_ms + VICTIM_LEAST_MS + context_draw (context) % (VICTIM_MOST_MS - VICTIM_LEAST_MS);
    s_give_up (self, branch, &error);
    return true;
}

bool open_release (open_t *self, const branch_id_t *id, int code, const char *why)
{
    branch_t *branch = s_find (self, id);
    if (!branch || s_has_ended (branch))
        return false;
    if (s_is_intact (branch) || branch->state == READ_ONLY)
        s_give_up_because (self, branch, code, why);
    return true;
}

void open_revoke (open_t *self, const branch_id_t *id)
{
    branch_t *branch = s_find (self, id);
    if (branch && (s_is_taking_work (branch) || branch->state == READ_ONLY))
        s_give_up_because (self, branch, TXC_EPERM, "the key that began the branch was revoked");
}

void open_disconnected (open_t *self, const branch_id_t *id)
{
    branch_t *branch = s_find (self, id);
    if (branch && s_is_taking_work (branch))
        s_give_up_because (self, branch, TXC_ECONN,
                           "the application's connection to the agent was closed before it committed");
}

void open_close (open_t *self)
{
    LIST_EACH (&self->open, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->state != WAITING && s_is_taking_work (branch))
            s_give_up_because (self, branch, TXC_EBRANCH,
                               "the agent was stopped, and the transaction has outlasted its drain_timeout");
    }
}

void open_abandon (open_t *self, uint8_t rm, bool keeps_votes)
{
    LIST_EACH (&self->open, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm == rm && !(keeps_votes && branch->state == READ_ONLY))
            open_release (self, &branch->id, TXC_ERMFAIL,
                          "the agent no longer serves the database of this branch");
    }
}

/* --- time and sessions --------------------------------------------------------------------------- */

/* Asks the leader about the branch.  Its transaction may have been aborted although the session is still
 * open, and the order may have been lost. */
static void s_inquire (open_t *self, branch_t *branch)
{
    context_t *context = self->context;
    bool has_voted = branch->state == READ_ONLY;
    branch->review_ms =
        has_voted ? context_again_ms (context, branch->since_ms, context->config.inquiry_ms, INQUIRY_MAX_MS)
                  : context->now_ms + OPEN_INQUIRY_MS;

    s_set_timer (self, branch);
    msg_t *inquiry = context_inquire (context, &branch->id);
    inquiry->inquiry.age_ms = context->now_ms - branch->began_ms;
    inquiry->inquiry.timeout_ms = (uint32_t) (branch->deadline_ms - branch->began_ms);
    inquiry->inquiry.swept_slot = context->rms[branch->id.rm].swept_slot;
    inquiry->inquiry.read_only = has_voted;

    /* An open branch has not voted, so no other participant of a three-phase commit can have decided to
     * commit: that is what `only` tells the leader here.  `young` says that the branch began under the
     * present leader, so that no restored log can have lost its commit. */
    inquiry->inquiry.only = !has_voted;
    inquiry->inquiry.young = epoch_compare (branch->epoch, context->epoch) == 0;
}

static void s_send_withheld_replies (open_t *self, branch_t *branch)
{
    branch->reply_ms = 0;
    s_set_timer (self, branch);
    LIST_EACH (&branch->statements.list, link) {
        branch_statement_t *statement = CONTAINER (link, branch_statement_t, link);
        if (statement->state == STATEMENT_DONE)
            s_reply (self, branch, statement);
    }
}

/* Refuses a branch that has got no permit in time.  A stopping agent lets it wait on, because its own pause
 * is no overload. */
static void s_waited_too_long (open_t *self, branch_t *branch)
{
    context_t *context = self->context;
    if (context->stop_state != STOP_SERVING) {
        branch->review_ms = NEVER_MS;
        s_set_timer (self, branch);
        return;
    }

    context->rms[branch->id.rm].queue.n_refused++;
    s_give_up_because (self, branch, TXC_EOVERLOAD,
                       branch->permit->key_limit
                           ? "no connection has become free in half of the time-out: see txctl waits, and "
                             "the key's limit (branches= in the keyring)"
                           : "no connection has become free in half of the time-out: see txctl waits");
}

uint64_t open_next_ms (const open_t *self)
{
    return heap_next_ms (&self->timers);
}

void open_tick (open_t *self)
{
    uint64_t now_ms = self->context->now_ms;
    for (heap_node_t *node; (node = heap_pop (&self->timers, now_ms)) != NULL;) {
        branch_t *branch = CONTAINER (node, branch_t, timer);
        if (branch->reply_ms && branch->reply_ms <= now_ms)
            s_send_withheld_replies (self, branch);
        else if (s_is_intact (branch) && branch->deadline_ms <= now_ms)
            s_give_up_because (self, branch, TXC_ETIMEDOUT,
                               branch->key ? "the transaction's time-out, or the limit of its key (timeout= "
                                             "in the keyring), passed before it was committed"
                                           : "the transaction's time-out passed before it was committed");
        else if (branch->state == WAITING)
            s_waited_too_long (self, branch);
        else
            s_inquire (self, branch);
    }

    /* A forgotten floor lets a very late first statement begin a branch.  That branch gets a new token, so no
     * commit lists it. */
    if (self->sessions.count > SESSIONS_MAX)
        s_forget_idle_sessions (self);
}

void open_list_sessions (const open_t *self, buffer_t *numbers)
{
    LIST_EACH (&self->open, link)
        context_name_session (self->context, numbers, &CONTAINER (link, branch_t, link)->id.gtrid);
}

void open_closed (open_t *self, const closed_sessions_t *closed)
{
    LIST_EACH (&self->open, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (!closed_sessions_have (closed, &branch->id.gtrid))
            continue;
        if (s_is_taking_work (branch))
            s_give_up_because (self, branch, TXC_ESESSION,
                               "the application's session was closed before it committed");
        else if (branch->state == READ_ONLY)
            s_inquire (self, branch);
    }
}

/* --- queries ----------------------------------------------------------------------------------- */

uint64_t open_token (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = s_find (self, id);
    return branch ? branch->id.token : 0;
}

uint64_t open_client_route (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = s_find (self, id);
    return branch ? branch->route : 0;
}

bool open_has (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = s_find (self, id);
    return branch && !s_has_ended (branch);
}

bool open_is_active (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = s_find (self, id);
    return branch && s_is_intact (branch);
}

bool open_has_any (const open_t *self)
{
    LIST_EACH (&self->open, link)
        if (CONTAINER (link, branch_t, link)->state != WAITING)
            return true;
    return false;
}

void open_list_stalled (const open_t *self, uint8_t rm, uint64_t stalled_ms, buffer_t *pairs)
{
    LIST_EACH (&self->open, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm != rm || branch->state != WAITING)
            continue;
        if (!branch->permit->is_holder || branch->since_ms > stalled_ms)
            continue;
        if (branch->permit->since_ms > self->context->paused_ms)
            continue; /* The branch waits for a planned stop, whose pause ends by itself if it is stuck. */
        const permit_t *blocker = admission_blocker (self->context->admission[rm], branch->permit);
        if (blocker && blocker->granted_ms <= stalled_ms)
            buffer_add (pairs, &(wait_pair_t){branch->id, blocker->id}, sizeof (wait_pair_t));
    }
}

bool open_is_preparing (const open_t *self, const gtrid_t *gtrid)
{
    for (const branch_t *branch = NULL; (branch = s_next_of (self, gtrid, branch)) != NULL;)
        if (branch->state == PREPARING)
            return true;
    return false;
}

uint64_t open_oldest_statement_ms (const open_t *self, uint8_t rm, uint64_t after_ms)
{
    uint64_t oldest_ms = NEVER_MS;
    LIST_EACH (&self->open, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm != rm || branch->since_ms <= after_ms)
            continue;
        if (statements_first (&branch->statements, STATEMENT_RUNNING))
            oldest_ms = earlier_ms (oldest_ms, branch->since_ms);
    }
    return oldest_ms;
}

lock_party_t open_lock_party (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = s_find (self, id);
    return (lock_party_t){.gtrid = id->gtrid, .token = id->token, .statement = branch ? branch->count : 0};
}

const char *open_label (const open_t *self, const gtrid_t *gtrid)
{
    for (const branch_t *branch = NULL; (branch = s_next_of (self, gtrid, branch)) != NULL;)
        if (branch->label)
            return branch->label;
    return "";
}

bool open_is_snapshot (const open_t *self, const gtrid_t *gtrid)
{
    const branch_t *branch = s_next_of (self, gtrid, NULL);
    return branch && branch->snapshot != SNAPSHOT_NONE;
}

static void s_view (const open_t *self, const branch_t *branch, branch_view_t *view)
{
    static const struct {
        const char *state, *waits;
        branch_phase_t phase;
    } shown[COMMITTED] = {[WAITING] = {"waiting", "a connection", BRANCH_ACTIVE},
                          [ACTIVE] = {"active", "the application", BRANCH_ACTIVE},
                          [EXECUTING] = {"active", "a statement", BRANCH_ACTIVE},
                          [PREPARING] = {"preparing", "the resource manager", BRANCH_PREPARING},
                          [READ_ONLY] = {"read-only", "the coordinator", BRANCH_READ_ONLY},
                          [COMMITTING] = {"one-phase commit", "the resource manager", BRANCH_ENDING},
                          [ENDING] = {"ending", "the resource manager", BRANCH_ENDING}};
    const context_t *context = self->context;
    *view = (branch_view_t){.id = branch->id,
                            .number = branch->number,
                            .key = branch->key,
                            .route = s_is_taking_work (branch) ? branch->route : 0,
                            .age_ms = context->now_ms - branch->began_ms,
                            .waits_ms = context->now_ms - branch->since_ms,
                            .rm = context->config.rms[branch->id.rm].name,
                            .state = shown[branch->state].state,
                            .waits = shown[branch->state].waits,
                            .label = branch->label ? branch->label : "",
                            .obstacle = "",
                            .statements = branch->count,
                            .phase = (uint8_t) shown[branch->state].phase,
                            .vote = branch->vote,
                            .pinned = branch->pinned,
                            .is_queued = branch->state == WAITING};
    if (branch->snapshot != SNAPSHOT_NONE && view->phase == BRANCH_ACTIVE)
        view->state = "snapshot";
    bool is_ending = view->phase == BRANCH_PREPARING || view->phase == BRANCH_ENDING;

    /* A last statement shares its round trip with the prepare, and may wait for a row for any time. */
    bool runs_statement = statements_first (&branch->statements, STATEMENT_RUNNING) != NULL;
    if (is_ending && !runs_statement && view->waits_ms >= DATABASE_SLOW_MS)
        view->obstacle = DATABASE_IS_SLOW;
}

bool open_each (const open_t *self, branch_visit_fn *visit, void *arg)
{
    LIST_EACH (&self->open, link) {
        branch_view_t view;
        s_view (self, CONTAINER (link, branch_t, link), &view);
        if (!visit (arg, &view))
            return false;
    }
    return true;
}

uint32_t open_count_ended (const open_t *self)
{
    return self->n_ended;
}
