/* Branches: their table, their transitions, and what remains of those that ended. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

#define BRANCH_MAGIC 0x7c0b4a9cu

static _Thread_local uint64_t s_reached[STATES_MAX][STATES_MAX];

#define STATE_NAME(name, text) text,

const transitions_t *branch_transitions (void)
{
    static _Thread_local transitions_t table = {
        .machine = "branch",
        .n_states = BRANCH_STATES,
        .names = {BRANCH_MAP (STATE_NAME)},
        .allowed =
            {
                [BRANCH_NEW] = {[BRANCH_ACTIVE] = true,
                                [BRANCH_PREPARED] = true,        /* found by a scan */
                                [BRANCH_LOOKING] = true,         /* a last resource's, not known here */
                                [BRANCH_PROVING] = true,         /* asked about one that is not known here */
                                [BRANCH_ONE_PHASE_LOST] = true}, /* likewise */
                [BRANCH_ACTIVE] = {[BRANCH_PREPARING] = true,
                                   [BRANCH_ONE_PHASE] = true,
                                   [BRANCH_ROLLING_BACK] = true,
                                   [BRANCH_ROLLED_BACK] = true}, /* connection lost */
                [BRANCH_PREPARING] = {[BRANCH_PREPARED] = true,
                                      [BRANCH_READ_ONLY] = true,
                                      [BRANCH_LOOKING] = true,
                                      [BRANCH_ROLLED_BACK] = true,
                                      [BRANCH_ROLLING_BACK] = true}, /* the last statement failed */
                [BRANCH_LOOKING] = {[BRANCH_PREPARED] = true, [BRANCH_ROLLED_BACK] = true},
                [BRANCH_PREPARED] = {[BRANCH_COMMITTING] = true, [BRANCH_ROLLING_BACK] = true},
                [BRANCH_READ_ONLY] =
                    {[BRANCH_COMMITTING] = true, [BRANCH_ROLLING_BACK] = true, [BRANCH_ROLLED_BACK] = true},
                [BRANCH_COMMITTING] =
                    {[BRANCH_COMMITTED] = true, [BRANCH_PROVING] = true, [BRANCH_HEURISTIC] = true},
                [BRANCH_PROVING] = {[BRANCH_COMMITTED] = true,
                                    [BRANCH_HEURISTIC] = true,
                                    [BRANCH_COMMITTING] = true, /* listed again by another copy */
                                    [BRANCH_UNPROVED] = true},
                [BRANCH_UNPROVED] = {[BRANCH_COMMITTED] = true, [BRANCH_HEURISTIC] = true},
                [BRANCH_ONE_PHASE] = {[BRANCH_COMMITTED] = true,
                                      [BRANCH_ROLLED_BACK] = true,
                                      [BRANCH_ONE_PHASE_LOST] = true,
                                      [BRANCH_UNKNOWN] = true},
                [BRANCH_ONE_PHASE_LOST] = {[BRANCH_COMMITTED] = true,
                                           [BRANCH_ROLLED_BACK] = true,
                                           [BRANCH_PREPARED] = true, /* by an owner that broke its word */
                                           [BRANCH_UNKNOWN] = true},
                [BRANCH_ROLLING_BACK] = {[BRANCH_ROLLED_BACK] = true,
                                         [BRANCH_HEURISTIC] = true,
                                         [BRANCH_PREPARED] = true}, /* as its owner says */
                [BRANCH_COMMITTED] = {[BRANCH_GONE] = true},
                [BRANCH_ROLLED_BACK] = {[BRANCH_GONE] = true},
                [BRANCH_HEURISTIC] = {[BRANCH_GONE] = true},
                [BRANCH_UNKNOWN] = {[BRANCH_GONE] = true},
            },
    };
    table.reached = &s_reached;
    return &table;
}

bool branch_is_ended (const branch_t *branch)
{
    return branch->state >= BRANCH_FIRST_ENDED;
}

bool branch_is_decided (const branch_t *branch)
{
    return branch->told == VOTE_NO || branch->by_operator;
}

static bool s_is_prepared (unsigned state)
{
    return state == BRANCH_PREPARED || state == BRANCH_READ_ONLY || state == BRANCH_LOOKING ||
           state == BRANCH_COMMITTING || state == BRANCH_PROVING || state == BRANCH_UNPROVED;
}

static bool s_is_active (unsigned state)
{
    return state != BRANCH_NEW && state < BRANCH_COMMITTED && !s_is_prepared (state);
}

int agent_rm_index (const agent_t *self, const char *name)
{
    for (uint32_t i = 0; i < self->config.n_rms; i++)
        if (strcmp (self->config.rms[i].name, name) == 0)
            return (int) i;
    return -1;
}

branch_t *agent_branch_find (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    hash_node_t *node = hash_first (&self->branches, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        branch_t *branch = CONTAINER (node, branch_t, node);
        if (branch->rm == rm && branch->token == token && gtrid_equal (&branch->gtrid, gtrid))
            return branch;
    }
    return NULL;
}

branch_t *agent_branch_begun (const agent_t *self, const gtrid_t *gtrid, uint8_t rm)
{
    hash_node_t *node = hash_first (&self->branches, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        branch_t *branch = CONTAINER (node, branch_t, node);
        if (branch->rm == rm && branch->origin == ORIGIN_BEGUN && gtrid_equal (&branch->gtrid, gtrid))
            return branch;
    }
    return NULL;
}

bool agent_branch_has_sibling (const agent_t *self, const branch_t *branch, branch_state_t step)
{
    for (hash_node_t *node = hash_first (&self->branches, gtrid_hash (&branch->gtrid)); node;
         node = hash_next (node)) {
        const branch_t *other = CONTAINER (node, branch_t, node);
        if (other != branch && other->state == step && other->busy && !other->enlisted &&
            gtrid_equal (&other->gtrid, &branch->gtrid))
            return true;
    }
    return false;
}

branch_t *agent_branch_numbered (const agent_t *self, uint64_t number)
{
    hash_node_t *node = hash_first (&self->numbers_table, mix64 (number));
    return node ? CONTAINER (node, branch_t, number_node) : NULL;
}

branch_t *agent_branch_add (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    ASSERT (rm < self->config.n_rms && !gtrid_is_none (gtrid));
    ASSERT (!agent_branch_find (self, gtrid, rm, token));
    branch_t *branch = mem_calloc (1, sizeof *branch);
    MAGIC_SET (branch, BRANCH_MAGIC);
    branch->rm = rm;
    branch->home = self->rms[rm].copy;
    branch->connections = self->rms[rm].connections;
    branch->returns = self->rms[rm].returns;
    branch->gtrid = *gtrid;
    branch->token = token;
    branch->number = ++self->numbers;
    branch->began_ms = self->now_ms;
    branch->began_epoch = self->epoch;
    branch->deadline_ms = branch->inquire_ms = branch->retry_ms = NEVER_MS;
    branch->timeout_ms = self->config.timeout_ms;
    list_append (&self->open, &branch->link);
    list_init (&branch->session_link);
    list_init (&branch->statements);
    hash_add (&self->branches, &branch->node, gtrid_hash (gtrid));
    hash_add (&self->numbers_table, &branch->number_node, mix64 (branch->number));
    self->rms[rm].branches++;
    return branch;
}

/* What a branch may be when it enters a state: bits of vote_t, branch_origin_t, branch_connection_t and
 * branch_fate_t. */
typedef struct combination {
    uint8_t votes, origins, connections, fates;
} combination_t;

#define IS(value)  (1u << (value))
#define NO_VOTE    IS (VOTE_NONE)
#define VOTED      (IS (VOTE_YES) | IS (VOTE_READ_ONLY))
#define BEGUN      IS (ORIGIN_BEGUN)
#define NOT_FOUND  (BEGUN | IS (ORIGIN_ASKED))
#define HELD       IS (CONNECTION_HELD)
#define NOT_HELD   (IS (CONNECTION_NONE) | IS (CONNECTION_STRAY))
#define OPEN       IS (FATE_OPEN)
#define MAY_COMMIT (OPEN | IS (FATE_COMMIT_SENT))
#define ANY        0xffu

static const combination_t s_allowed[BRANCH_FIRST_ENDED] = {
    [BRANCH_ACTIVE] = {NO_VOTE, BEGUN, IS (CONNECTION_NONE), OPEN},
    [BRANCH_PREPARING] = {NO_VOTE, BEGUN, HELD, OPEN},
    [BRANCH_LOOKING] = {NO_VOTE, NOT_FOUND, IS (CONNECTION_STRAY), OPEN},
    [BRANCH_PREPARED] = {IS (VOTE_YES), ANY, ANY, MAY_COMMIT},
    [BRANCH_READ_ONLY] = {IS (VOTE_READ_ONLY), BEGUN, ANY, OPEN},
    [BRANCH_COMMITTING] = {VOTED, ANY, ANY, MAY_COMMIT},
    [BRANCH_PROVING] = {NO_VOTE | IS (VOTE_YES), ANY, ANY, MAY_COMMIT},
    [BRANCH_UNPROVED] = {NO_VOTE | IS (VOTE_YES), ANY, ANY, MAY_COMMIT},
    [BRANCH_ONE_PHASE] = {NO_VOTE, BEGUN, ANY, OPEN},
    [BRANCH_ONE_PHASE_LOST] = {NO_VOTE, NOT_FOUND, NOT_HELD, OPEN},
    [BRANCH_ROLLING_BACK] = {ANY, ANY, ANY, ANY},
};

static void s_check (const branch_t *branch)
{
    if (branch_is_ended (branch))
        return;
    const combination_t *allowed = &s_allowed[branch->state];
    INVARIANT (allowed->votes & IS (branch->vote));
    INVARIANT (allowed->origins & IS (branch->origin));
    INVARIANT (allowed->connections & IS (branch->connection));
    INVARIANT (allowed->fates & IS (branch->fate));
    INVARIANT (branch->owner_op == WORK_NONE || (branch->enlisted && branch->busy));
    INVARIANT (!branch->by_operator || branch->vote == VOTE_YES);
}

void agent_branch_move (agent_t *self, branch_t *branch, branch_state_t to)
{
    MAGIC_CHECK (branch, BRANCH_MAGIC);
    transitions_check (branch_transitions(), branch->state, to);
    self->n_active -= s_is_active (branch->state);
    self->n_prepared -= s_is_prepared (branch->state);
    branch->state = (uint8_t) to;
    branch->since_ms = self->now_ms;
    self->n_active += s_is_active (to);
    self->n_prepared += s_is_prepared (to);
    branch->retries = 0;
    branch->retry_ms = NEVER_MS;
    s_check (branch);
    agent_branch_timer (self, branch);
}

branch_t *agent_branch_begin (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token,
                              uint32_t timeout_ms)
{
    branch_t *branch = agent_branch_add (self, gtrid, rm, token);
    if (timeout_ms)
        branch->timeout_ms = timeout_ms;
    branch->deadline_ms = self->now_ms + branch->timeout_ms;
    branch->inquire_ms = self->now_ms + ACTIVE_INQUIRY_MS;
    list_append (&agent_session_of (self, gtrid->session)->branches, &branch->session_link);
    agent_branch_move (self, branch, BRANCH_ACTIVE);
    return branch;
}

void agent_branch_timer (agent_t *self, branch_t *branch)
{
    uint64_t due = branch->state == BRANCH_ACTIVE ? branch->deadline_ms : NEVER_MS;
    bool asks = branch->state == BRANCH_PREPARED || branch->state == BRANCH_READ_ONLY;
    asks |= branch->state == BRANCH_UNPROVED;
    asks |= branch->state == BRANCH_ACTIVE; /* it may be decided, and nobody said so here */
    if (asks && branch->inquire_ms < due)
        due = branch->inquire_ms;
    if (branch->retry_ms < due)
        due = branch->retry_ms;
    if (branch->reply_ms && branch->reply_ms < due)
        due = branch->reply_ms;
    if (branch->owner_op != WORK_NONE && branch->owner_ask_ms < due)
        due = branch->owner_ask_ms;
    if (branch->owner_op != WORK_NONE && branch->owner_due_ms < due)
        due = branch->owner_due_ms;
    heap_set (&self->timers, &branch->timer, due);
}

/* The floor rises with what was forgotten, and not to what a client claims: a wrong mark must not shut out
 * the next transactions of its session. */
static void s_forget (agent_t *self, agent_session_t *session, branch_t *branch)
{
    if (branch->gtrid.n >= session->floor)
        session->floor = branch->gtrid.n + 1;
    agent_branch_remove (self, branch);
}

static void s_forget_oldest (agent_t *self)
{
    while (self->n_ended > self->config.max_ended) {
        branch_t *oldest = CONTAINER (self->ended.next, branch_t, link);
        s_forget (self, agent_session_of (self, oldest->gtrid.session), oldest);
    }
}

void agent_branch_undo (branch_t *branch)
{
    if (branch->undo == UNDO_NO)
        branch->undo = UNDO_WANTED;
}

void agent_branch_unpin (agent_t *self, branch_t *branch)
{
    if (branch->connection == CONNECTION_HELD && !branch->enlisted)
        agent_branch_work (self, branch, WORK_UNPIN);
    branch->connection = CONNECTION_NONE;
}

void agent_branch_end (agent_t *self, branch_t *branch, branch_state_t to)
{
    ASSERT ((int) to >= BRANCH_FIRST_ENDED && !branch->busy);
    agent_branch_move (self, branch, to);
    *(to == BRANCH_COMMITTED ? &self->commits : &self->rollbacks) +=
        to == BRANCH_COMMITTED || to == BRANCH_ROLLED_BACK;
    branch->ended_scan = self->scans;
    agent_statements_fail (self, branch, TXC_EBRANCH);
    agent_branch_unpin (self, branch);
    agent_proof_owner_gone (self, branch);
    ASSERT (self->rms[branch->rm].branches > 0);
    self->rms[branch->rm].branches--;
    if (branch->client_route) {
        msg_t *reply = agent_branch_message (self, branch, MSG_BRANCH_ENDED, branch->client_route);
        reply->branch_ended.code = to == BRANCH_COMMITTED     ? TXC_OK
                                   : to == BRANCH_ROLLED_BACK ? TXC_ROLLED_BACK
                                   : to == BRANCH_HEURISTIC   ? TXC_HAZARD
                                                              : TXC_UNKNOWN;
        reply->error = agent_lend_error (self, branch->error);
        branch->client_told = to == BRANCH_COMMITTED;
        reply->may_wait = branch->client_told && agent_branch_has_sibling (self, branch, BRANCH_COMMITTING);
        branch->client_route = 0;
    }
    if (branch->asked)
        agent_vote (self, branch);
    agent_member_branch_ended (self, branch);
    list_remove (&branch->link);
    list_append (&self->ended, &branch->link);
    self->n_ended++;
    s_forget_oldest (self);
}

void agent_branch_remove (agent_t *self, branch_t *branch)
{
    ASSERT (branch_is_ended (branch));
    agent_branch_move (self, branch, BRANCH_GONE);
    heap_set (&self->timers, &branch->timer, NEVER_MS);
    hash_remove (&self->branches, &branch->node);
    hash_remove (&self->numbers_table, &branch->number_node);
    list_remove (&branch->session_link);
    list_remove (&branch->link);
    self->n_ended--;
    LIST_EACH (&branch->statements, link)
    agent_statement_destroy (CONTAINER (link, agent_statement_t, link));
    MAGIC_CLEAR (branch, BRANCH_MAGIC);
    free (branch->error);
    free (branch->obstacle);
    free (branch->participants);
    free (branch->label);
    free (branch);
}

void agent_branch_blame (branch_t *branch, const errinfo_t *error)
{
    if (branch->error || !error || (error->code == TXC_OK && !error->text[0]))
        return;
    branch->error = mem_alloc (sizeof *error);
    *branch->error = *error;
}

uint32_t agent_branch_left_ms (const agent_t *self, const branch_t *branch)
{
    return branch->deadline_ms > self->now_ms ? (uint32_t) (branch->deadline_ms - self->now_ms) : 1;
}

work_t *agent_branch_work (agent_t *self, branch_t *branch, work_op_t op)
{
    if (agent_owner_does (branch, op)) {
        INVARIANT (!branch->busy);
        branch->busy = true;
        agent_owner_ask (self, branch, op);
        return &self->asked;
    }
    work_t *work = update_work (self->update, op);
    if (op != WORK_UNPIN && op != WORK_CANCEL) {
        INVARIANT (!branch->busy);
        branch->busy = true;
    }
    work->rm = branch->rm;
    work->branch = branch->number;
    work->gtrid = branch->gtrid;
    work->token = branch->token;
    memcpy (work->evidence, branch->evidence, sizeof work->evidence);
    return work;
}

msg_t *agent_branch_message (agent_t *self, const branch_t *branch, msg_type_t type, uint64_t route)
{
    msg_t *message = update_message (self->update, type, route);
    message->gtrid = branch->gtrid;
    message->token = branch->token;
    message->epoch = self->epoch;
    memcpy (message->rm, self->config.rms[branch->rm].name, sizeof message->rm);
    return message;
}

const errinfo_t *agent_lend_error (agent_t *self, const errinfo_t *error)
{
    if (!error)
        return NULL;
    errinfo_t *copy = update_alloc (self->update, sizeof *copy);
    *copy = *error;
    return copy;
}

/* --- sessions ------------------------------------------------------------------- */

agent_session_t *agent_session_of (agent_t *self, uint64_t number)
{
    hash_node_t *node = hash_first (&self->sessions, mix64 (number));
    if (node)
        return CONTAINER (node, agent_session_t, node);
    agent_session_t *session = mem_calloc (1, sizeof *session);
    session->number = number;
    list_init (&session->branches);
    hash_add (&self->sessions, &session->node, mix64 (number));
    return session;
}

void agent_session_low (agent_t *self, uint64_t number, uint64_t low, uint64_t route)
{
    agent_session_t *session = agent_session_of (self, number);
    if (low <= session->floor || (low == session->low && route == session->route))
        return;
    session->low = low;
    session->route = route;
    LIST_EACH (&session->branches, link)
    {
        branch_t *branch = CONTAINER (link, branch_t, session_link);
        if (branch_is_ended (branch) && branch->gtrid.n < low)
            s_forget (self, session, branch);
    }
}
