/* Statements, one-phase commit, and the application's own rollback. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

void agent_statement_destroy (agent_statement_t *statement)
{
    list_remove (&statement->link);
    blob_destroy (&statement->body);
    free (statement->error);
    free (statement);
}

/* --- answers ------------------------------------------------------------------- */

static void s_reply (agent_t *self, const branch_t *branch, const agent_statement_t *statement)
{
    msg_t *reply = agent_branch_message (self, branch, MSG_EXEC_REPLY, statement->route);
    reply->exec_reply.origin = statement->origin;
    reply->exec_reply.seq = statement->seq;
    reply->exec_reply.count = statement->count;
    reply->exec_reply.incarnation = self->config.incarnation;
    reply->exec_reply.code = statement->code;
    reply->exec_reply.vote = statement->vote;
    reply->exec_reply.copy = branch->enlisted ? branch->copy : 0;
    reply->exec_reply.registered = branch->enlisted && agent_connection_is_registered (self, branch);
    reply->may_wait =
        statement->vote == VOTE_YES && agent_branch_has_sibling (self, branch, BRANCH_PREPARING);
    memcpy (reply->exec_reply.evidence, branch->evidence, sizeof reply->exec_reply.evidence);
    reply->error = agent_lend_error (self, statement->error);
    if (statement->code == TXC_OK && statement->body) {
        reply->exec_reply.has_result = true;
        reply->body = blob_ref (statement->body);
    }
}

/* A statement that reaches no branch. */
static void s_refuse (agent_t *self, const msg_t *message, int code, const char *text)
{
    errinfo_t error;
    error_set (&error, code, "%s", text);
    copy_text (error.rm, sizeof error.rm, message->rm);
    msg_t *reply = update_message (self->update, MSG_EXEC_REPLY, message->route);
    reply->gtrid = message->gtrid;
    reply->token = message->token;
    reply->exec_reply.origin = message->exec.origin;
    reply->exec_reply.seq = message->exec.seq;
    reply->exec_reply.incarnation = self->config.incarnation;
    reply->exec_reply.code = code;
    memcpy (reply->rm, message->rm, sizeof reply->rm);
    reply->error = agent_lend_error (self, &error);
}

static void s_finish (agent_t *self, branch_t *branch, agent_statement_t *statement, int code,
                      const errinfo_t *error, blob_t *result)
{
    ASSERT (statement->state != STATEMENT_DONE);
    statement->state = STATEMENT_DONE;
    statement->code = code;
    statement->count = branch->count;
    blob_destroy (&statement->body);
    statement->body = result;
    if (error) {
        statement->error = mem_alloc (sizeof *error);
        *statement->error = *error;
        copy_text (statement->error->rm, sizeof statement->error->rm, self->config.rms[branch->rm].name);
    }
    if (!branch->reply_ms)
        s_reply (self, branch, statement);
}

void agent_statements_answer (agent_t *self, const branch_t *branch)
{
    LIST_EACH ((list_t *) &branch->statements, link)
    {
        const agent_statement_t *statement = CONTAINER (link, agent_statement_t, link);
        if (statement->state == STATEMENT_DONE)
            s_reply (self, branch, statement);
    }
}

void agent_statements_fail (agent_t *self, branch_t *branch, int code)
{
    LIST_EACH (&branch->statements, link)
    {
        agent_statement_t *statement = CONTAINER (link, agent_statement_t, link);
        if (statement->state != STATEMENT_DONE)
            s_finish (self, branch, statement, code, branch->error, NULL);
    }
}

/* --- a statement comes --------------------------------------------------------------- */

static agent_statement_t *s_find (branch_t *branch, uint64_t origin, uint32_t seq)
{
    LIST_EACH (&branch->statements, link)
    {
        agent_statement_t *statement = CONTAINER (link, agent_statement_t, link);
        if (statement->origin == origin && statement->seq == seq)
            return statement;
    }
    return NULL;
}

/* Answers that the origin has are dropped. */
static void s_acknowledge (branch_t *branch, uint64_t origin, uint32_t acked)
{
    LIST_EACH (&branch->statements, link)
    {
        agent_statement_t *statement = CONTAINER (link, agent_statement_t, link);
        if (statement->state == STATEMENT_DONE && statement->origin == origin && statement->seq <= acked)
            agent_statement_destroy (statement);
    }
}

/* The number of the last statement that this origin sent to the branch; NULL: too many origins. */
static uint32_t *s_last_seq (branch_t *branch, uint64_t origin)
{
    for (uint32_t i = 0; i < branch->n_origins; i++)
        if (branch->origins[i].origin == origin)
            return &branch->origins[i].seq;
    if (branch->n_origins == ORIGINS_MAX)
        return NULL;
    branch->origins[branch->n_origins].origin = origin;
    branch->origins[branch->n_origins].seq = 0;
    return &branch->origins[branch->n_origins++].seq;
}

/* A connection that leads elsewhere would prepare its branch where nobody looks for it. */
static bool s_leads_elsewhere (const agent_t *self, const msg_t *message, int rm)
{
    const char *here = self->rms[rm].scanned;
    return message->exec.enlist && message->exec.identity[0] && here[0] &&
           strcmp (message->exec.identity, here) != 0;
}

/* Both are of PostgreSQL ("system/timeline/database"): the same database, on a later timeline. */
static bool s_is_promoted (const char *before, const char *now)
{
    size_t system = strcspn (before, "/");
    if (before[system] != '/' || strncmp (before, now, system + 1) != 0)
        return false;
    char *database, *other;
    unsigned long timeline = strtoul (before + system + 1, &database, 10);
    return strtoul (now + system + 1, &other, 10) > timeline && *database == '/' &&
           strcmp (database, other) == 0;
}

static void s_refuse_elsewhere (agent_t *self, const msg_t *message, int rm)
{
    if (s_is_promoted (self->rms[rm].scanned, message->exec.identity)) {
        s_refuse (self, message, TXC_ENOTREADY,
                  "a standby was promoted, and the agent has not looked through it yet");
        return;
    }
    errinfo_t error;
    error_set (&error, TXC_EINVAL,
               "the connection leads to another database (%.55s) than resource manager %s is (%.55s): "
               "enlist it under its own resource manager's name",
               message->exec.identity, message->rm, self->rms[rm].scanned);
    s_refuse (self, message, error.code, error.text);
}

/* It was overtaken by later ones of its application, for which the transaction is over. */
static bool s_is_passed (const agent_session_t *session, const msg_t *message)
{
    return message->gtrid.n < session->low && message->route == session->route;
}

/* Its client waits and asks again, unless only an operator can help. */
static void s_refuse_unready (agent_t *self, const msg_t *message, const agent_rm_state_t *state)
{
    errinfo_t error;
    if (state->locked_out)
        error_set (&error, TXC_ECONFIG, "the agent may not use its database: %s", state->trouble);
    else
        error_set (&error, TXC_ENOTREADY, "%s",
                   state->trouble[0] ? state->trouble : "the agent has not searched its database yet");
    s_refuse (self, message, error.code, error.text);
}

/* May a branch begin with this statement?  Refuses it if not. */
static bool s_may_begin (agent_t *self, const msg_t *message, uint8_t rm)
{
    const agent_session_t *session = agent_session_of (self, message->gtrid.session);
    const agent_protocol_t *protocol = agent_protocol (self, &message->gtrid, rm);
    if (message->token != 0 && !message->exec.enlist)
        s_refuse (self, message, TXC_ENOTA, "the branch is not known here: it was lost, or it ended");
    else if (message->exec.incarnation != self->config.incarnation)
        s_refuse (self, message, TXC_ENOTA, "the agent was started anew");
    else if (message->exec.seq != 1 || message->gtrid.n < session->floor || s_is_passed (session, message))
        s_refuse (self, message, TXC_ENOTA, "the branch ended before");
    else if (self->latched)
        s_refuse (self, message, TXC_ELOGLOSS,
                  "the agent does not accept the coordinator's log: see txctl accept-log");
    else if (!self->registered)
        s_refuse (self, message, TXC_ENOTREADY, "the agent has not reached its coordinator yet");
    else if (message->gtrid.cluster != self->cluster)
        s_refuse (self, message, TXC_EFOREIGN, "the transaction belongs to another cluster");
    else if (protocol->refuses && protocol->refuses (message))
        s_refuse (self, message, TXC_EMODE, protocol->refuses (message));
    else if (!self->rms[rm].ready)
        s_refuse_unready (self, message, &self->rms[rm]);
    else if (self->rms[rm].powerless && message->exec.enlist)
        s_refuse (
            self, message, TXC_EPERM,
            "the agent's account may not end the sessions of others, as it must if the application stops: "
            "GRANT CONNECTION ADMIN ON *.* TO it (MySQL: CONNECTION_ADMIN)");
    else if (s_leads_elsewhere (self, message, rm))
        s_refuse_elsewhere (self, message, rm);
    else if (protocol->journals_votes && !agent_is_born (self))
        s_refuse (self, message, TXC_ENOTREADY, "the agent's journal is being given its number");
    else if (self->draining)
        s_refuse (self, message, TXC_EOVERLOAD, "the agent is stopping");
    else if (self->rms[rm].branches >= self->config.rms[rm].max_branches)
        s_refuse (self, message, TXC_EOVERLOAD, "as many branches are open as the agent has connections");
    else
        return true;
    return false;
}

static branch_t *s_begin (agent_t *self, const msg_t *message, uint8_t rm)
{
    uint64_t token =
        message->token ? message->token : agent_protocol (self, &message->gtrid, rm)->token (self);
    branch_t *branch = agent_branch_begin (self, &message->gtrid, rm, token, message->exec.timeout_ms);
    if (message->exec.label[0])
        branch->label = mem_strdup (message->exec.label);
    return branch;
}

static void s_enlist (agent_t *self, branch_t *branch, const msg_t *message)
{
    if (message->exec.copy) { /* it began on a registered connection, perhaps under an earlier leader */
        branch->home = message->exec.copy;
        branch->began_epoch = (epoch_t){0};
        uint32_t age_ms = message->exec.age_ms < branch->began_ms ? message->exec.age_ms : 0;
        branch->began_ms -= age_ms;
        branch->timeout_ms += age_ms;
    }
    agent_enlist (branch, message->exec.evidence);
    agent_proof_owner (self, branch); /* it may be prepared before this agent hears of that */
    agent_lock_waits_expect (self, branch);
    if (message->exec.registers)
        agent_connection_register (self, branch);
}

static void s_enqueue (agent_t *self, branch_t *branch, const msg_t *message)
{
    uint32_t waiting = 0;
    LIST_EACH (&branch->statements, link)
    waiting++;
    uint32_t *last = s_last_seq (branch, message->exec.origin);
    if (!last || waiting >= self->config.max_queued) {
        s_refuse (self, message, TXC_EOVERLOAD, "too many statements wait at this branch");
        return;
    }
    if (message->exec.seq != *last + 1)
        return; /* overtaken by a later one, or answered and acknowledged: the origin repeats what it misses
                 */
    *last = message->exec.seq;
    agent_statement_t *statement = mem_calloc (1, sizeof *statement);
    statement->origin = message->exec.origin;
    statement->seq = message->exec.seq;
    statement->route = message->route;
    statement->last = message->exec.last && agent_protocol_of (self, branch)->early_votes;
    statement->isolation = message->exec.isolation;
    statement->body = blob_ref (message->body);
    list_append (&branch->statements, &statement->link);
    branch->owner_route = message->route;
    if (message->exec.enlist) {
        s_enlist (self, branch, message);
        s_finish (self, branch, statement, TXC_OK, NULL, NULL);
    } else
        agent_exec_next (self, branch);
}

void agent_exec_foreign (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_EXEC);
    s_refuse (self, message, TXC_EPERM,
              "the transaction belongs to another client: programs can share one only if their keys have the "
              "same name in the keyring");
}

void agent_exec (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_EXEC);
    int rm = agent_rm_index (self, message->rm);
    if (rm < 0) {
        s_refuse (self, message, TXC_ENORM, "this agent does not serve that resource manager");
        return;
    }
    agent_session_low (self, message->gtrid.session, message->exec.low, message->route);
    branch_t *branch = message->token
                           ? agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token)
                           : agent_branch_begun (self, &message->gtrid, (uint8_t) rm);
    if (!branch) {
        if (s_may_begin (self, message, (uint8_t) rm))
            s_enqueue (self, s_begin (self, message, (uint8_t) rm), message);
        return;
    }
    agent_statement_t *statement = s_find (branch, message->exec.origin, message->exec.seq);
    if (statement) { /* repeated: answered, not run twice */
        statement->route = message->route;
        if (statement->state == STATEMENT_DONE && !branch->reply_ms)
            s_reply (self, branch, statement);
        return;
    }
    s_acknowledge (branch, message->exec.origin, message->exec.acked);
    if (!message->token)
        s_refuse (self, message, TXC_ENOTA, "another branch of this transaction was begun or ended here");
    else if (branch_is_ended (branch) || branch->state == BRANCH_ROLLING_BACK)
        s_refuse (self, message, TXC_EBRANCH, "the branch was rolled back");
    else if (branch->state != BRANCH_ACTIVE && branch->origin != ORIGIN_BEGUN)
        s_refuse (self, message, TXC_ENOTA,
                  "this agent was restarted, and the answer of the statement is lost");
    else if (branch->state != BRANCH_ACTIVE)
        s_refuse (self, message, TXC_EPROTO, "the branch is being committed");
    else if (branch->enlisted || message->exec.enlist)
        s_refuse (self, message, TXC_EPROTO,
                  "an enlisted branch runs statements on the application's own connection only");
    else
        s_enqueue (self, branch, message);
}

/* --- running it ---------------------------------------------------------------------- */

void agent_exec_next (agent_t *self, branch_t *branch)
{
    if (branch->busy || branch->state != BRANCH_ACTIVE)
        return;
    LIST_EACH (&branch->statements, link)
    {
        agent_statement_t *statement = CONTAINER (link, agent_statement_t, link);
        if (statement->state != STATEMENT_QUEUED)
            continue;
        bool first = branch->connection != CONNECTION_HELD;
        branch->connection = CONNECTION_HELD;
        statement->state = STATEMENT_RUNNING;
        statement->began_ms = self->now_ms;
        if (statement->last) /* PREPARE may leave with it */
            agent_branch_move (self, branch, BRANCH_PREPARING);
        work_t *work = agent_branch_work (self, branch, WORK_EXEC);
        work->first = first;
        work->flags = statement->last ? FLAG_LAST : 0;
        work->isolation = statement->isolation;
        work->body = blob_ref (statement->body);
        work->timeout_ms = agent_branch_left_ms (self, branch);
        agent_lock_waits_expect (self, branch);
        return;
    }
}

agent_statement_t *agent_statement_running (branch_t *branch)
{
    LIST_EACH (&branch->statements, link)
    {
        agent_statement_t *statement = CONTAINER (link, agent_statement_t, link);
        if (statement->state == STATEMENT_RUNNING)
            return statement;
    }
    return NULL;
}

/* The last statement ran and PREPARE behind it: the vote travels with the answer. */
static void s_last_done (agent_t *self, branch_t *branch, agent_statement_t *statement, work_done_t *done)
{
    blob_t *result = blob_ref (done->body);
    uint8_t vote = done->prepare_status == WORK_OK          ? VOTE_YES
                   : done->prepare_status == WORK_READ_ONLY ? VOTE_READ_ONLY
                                                            : VOTE_NONE;
    if (vote != VOTE_NONE && self->registered && branch->undo == UNDO_NO)
        statement->vote = vote;
    if (done->prepare_status == WORK_ROLLED_BACK) {
        agent_branch_blame (branch, &done->error);
        s_finish (self, branch, statement, TXC_EBRANCH, &done->error, NULL);
        blob_destroy (&result);
        agent_prepare_done (self, branch, done->prepare_status, done);
        return;
    }
    memcpy (branch->evidence, done->evidence, sizeof branch->evidence);
    s_finish (self, branch, statement, TXC_OK, NULL, result);
    agent_prepare_done (self, branch, done->prepare_status, done);
}

static void s_failed (agent_t *self, branch_t *branch, agent_statement_t *statement, const work_done_t *done)
{
    errinfo_t error = done->error;
    if (error.code == TXC_OK)
        error.code = done->status == WORK_LOST ? TXC_ERMFAIL : TXC_ERM;
    if (branch->undo != UNDO_NO && branch->error) /* it was canceled, for that reason */
        error = *branch->error;
    agent_branch_blame (branch, &error);
    s_finish (self, branch, statement, error.code, &error, NULL);
    if (done->status != WORK_LOST && !done->connection_lost) {
        agent_roll_back (self, branch); /* a failed statement is a no, for good: let go of the locks now */
        return;
    }
    if (branch->state == BRANCH_PREPARING) { /* PREPARE may have left with the statement */
        branch->undo = UNDO_UNASKED;
        /* A service may still carry the try out: it counts as prepared, so that it is cancelled. */
        bool may_have_effect = agent_protocol_of (self, branch)->sessionless;
        agent_prepare_done (self, branch, may_have_effect ? WORK_OK : WORK_LOST, done);
        return;
    }
    branch->fate = FATE_NEVER;
    agent_branch_end (self, branch, BRANCH_ROLLED_BACK);
}

void agent_exec_done (agent_t *self, branch_t *branch, work_done_t *done)
{
    agent_statement_t *statement = agent_statement_running (branch);
    ASSERT (statement != NULL && !branch->enlisted);
    ASSERT (branch->state == (statement->last ? BRANCH_PREPARING : BRANCH_ACTIVE));
    if (done->status != WORK_OK) {
        s_failed (self, branch, statement, done);
        return;
    }
    branch->count++;
    if (statement->last) {
        s_last_done (self, branch, statement, done);
        return;
    }
    memcpy (branch->evidence, done->evidence, sizeof branch->evidence);
    s_finish (self, branch, statement, TXC_OK, NULL, blob_ref (done->body));
    if (branch->undo != UNDO_NO)
        agent_roll_back (self, branch);
    else if (branch->connection != CONNECTION_HELD) {
        branch->fate = FATE_NEVER;
        agent_branch_end (self, branch, BRANCH_ROLLED_BACK);
    } else
        agent_exec_next (self, branch);
}
