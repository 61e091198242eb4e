/* SPDX-License-Identifier: Apache-2.0 */
/* exec.c - queues the statements of applications for the database. */
#include "core/agent/open/branch.h"

#include "base/check.h"
#include "base/mem.h"

enum { WAITING_BYTES = 1024 }; /* the memory of a waiting branch, without its statement */

/* Returns since when the statement's transaction has had a branch elsewhere.  NEVER_MS: it has none.  Such a
 * transaction is a "holder", and gets a connection before the others (admission.h). */
static uint64_t s_holder_since_ms (const open_t *self, const msg_t *exec)
{
    uint64_t now_ms = self->context->now_ms;
    uint64_t since_ms = exec->exec.held_ms ? now_ms - earlier_ms (now_ms, exec->exec.held_ms) : NEVER_MS;

    /* The agent's own branches count, too, whatever the client says.  Otherwise the pause of a planned stop
     * could shut out a transaction for which the stop waits. */
    for (const branch_t *other = NULL; (other = branch_next_of (self, &exec->gtrid, other)) != NULL;)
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

void branch_limit_wait (open_t *self, branch_t *branch)
{
    branch->review_ms = branch->deadline_ms - (branch->deadline_ms - branch->began_ms) / 2;
    branch_set_timer (self, branch);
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
    branch->is_question = exec->exec.is_question;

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
    branch_id_t before = reserved_begin_turn (self, branch, exec, request);
    branch->permit = admission_request (context->admission[id->rm], request);
    branch_limit_wait (self, branch);

    /* The client has gone on, so the rollback of its branch before was lost, or is late. */
    branch_t *left = before.token ? branch_find (self, &before) : NULL;
    if (left && branch_is_intact (left))
        branch_give_up_because (self, left, TXC_EBRANCH,
                                "a later transaction has taken the reserved connection");
    return branch;
}

void branch_run_next_statement (open_t *self, branch_t *branch)
{
    ASSERT (branch->state == ACTIVE);
    branch_statement_t *statement = statements_first (&branch->statements, STATEMENT_QUEUED);
    if (!statement)
        return;

    statement->state = STATEMENT_RUNNING;
    branch_move (self, branch, statement->last ? PREPARING : EXECUTING);

    work_t *work = branch_work (self, branch, WORK_EXEC);
    work->sender = branch->sender;
    work->route = statement->route;
    work->first = !branch->pinned;
    work->last = statement->last;
    work->snapshot = statement->snapshot;
    work->read_only = statement->read_only;
    work->isolation = statement->isolation;
    work->keeps_order = statement->keeps_order;
    work->timeout_ms = branch_left_ms (self, branch);
    work->body = blob_ref (statement->body);
    label_traceparent (branch->label, work->traceparent);
    if (work->first) {
        branch->is_reader = work->read_only;
        reserved_describe (self, branch->permit, work);
    }
    branch->pinned = true;
}

void open_admit (open_t *self)
{
    context_t *context = self->context;
    if (context->stop_state > STOP_DRAINING)
        return;

    bool serves[RMS_MAX];
    for (uint8_t rm = 0; rm < context->config.n_rms; rm++)
        serves[rm] = context_serves (context, rm) && context->rms[rm].objection.code == TXC_OK;

    for (uint8_t rm = 0; rm < context->config.n_rms; rm++) {
        if (rm > 0 && context->admission[rm] == context->admission[rm - 1])
            continue; /* The permits of this budget have just been granted. */
        for (const permit_t *permit; (permit = admission_grant (context->admission[rm], serves,
                                                                context->paused_ms, context->now_ms));) {
            branch_t *branch = branch_find (self, &permit->id);
            errinfo_t error;
            if (reserved_admit (self, permit, &error) != TXC_OK) {
                branch_give_up (self, branch, &error);
                continue;
            }

            branch_count_wait (self, branch);
            branch->review_ms = context->now_ms + OPEN_INQUIRY_MS;
            branch_move (self, branch, ACTIVE);
            branch_run_next_statement (self, branch);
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
        branch_run_next_statement (self, branch);
}

static void s_exec_first (open_t *self, const branch_id_t *id, const msg_t *exec)
{
    errinfo_t error;
    int rc = branch_check_is_first (self, exec, &error);
    if (rc == TXC_OK)
        rc = branch_check_mode (self, id, exec, &error);
    if (rc == TXC_OK)
        rc = reserved_check (self, id, exec, &error);
    if (rc == TXC_OK)
        rc = branch_check_is_ready (self, id, &error);
    if (rc == TXC_OK)
        rc = branch_check_step (self, id, NULL, exec, &error);
    if (rc == TXC_OK)
        rc = branch_check_has_body (exec, &error);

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
    branch_take_low_water (self, exec);
    branch_t *branch = branch_find (self, id);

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
            branch_reply (self, branch, repeated);
        else if (branch->state != WAITING && exec->exec.is_reminder && exec->token == 0)
            open_refuse (self, exec, TXC_PENDING, "the statement has a connection");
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
    else if (!branch_is_intact (branch))
        open_refuse (self, exec, TXC_EPROTO, "the branch is being committed");
    else if (!statements_is_next (&branch->statements, exec))
        context_drop (self->context, exec,
                      "the statement is out of order; its sender repeats the missing one");
    else if (branch_check_step (self, id, branch, exec, &error) != TXC_OK ||
             branch_check_has_body (exec, &error) != TXC_OK)
        open_refuse (self, exec, error.code, error.text);
    else
        s_enqueue (self, branch, exec);
}
