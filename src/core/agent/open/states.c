/* SPDX-License-Identifier: Apache-2.0 */
/* states.c - moves a branch from state to state. */
#include "core/agent/open/branch.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/protocol/transitions.h"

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

bool branch_is_intact (const branch_t *branch)
{
    return branch->state <= EXECUTING && !branch->error;
}

bool branch_is_taking_work (const branch_t *branch)
{
    return branch->state <= ACTIVE || statements_first (&branch->statements, STATEMENT_RUNNING) != NULL;
}

void branch_set_timer (open_t *self, branch_t *branch)
{
    uint64_t due_ms = branch->reply_ms ? branch->reply_ms : NEVER_MS;
    if (branch_is_intact (branch))
        due_ms = earlier_ms (due_ms, branch->deadline_ms);
    if (branch_is_intact (branch) || branch->state == READ_ONLY)
        due_ms = earlier_ms (due_ms, branch->review_ms);
    heap_set (&self->timers, &branch->timer, due_ms);
}

void branch_move (open_t *self, branch_t *branch, state_t to)
{
    MAGIC_CHECK (branch, BRANCH_MAGIC);
    transitions_check (open_transitions(), branch->state, to);
    INVARIANT (!branch->error || (to != PREPARING && to != COMMITTING));
    branch->state = (uint8_t) to;
    branch->since_ms = self->context->now_ms;
    branch_set_timer (self, branch);
}

void branch_set_reason (open_t *self, branch_t *branch, const errinfo_t *error)
{
    if (branch->error && (error_is_lasting_write (branch->error) || !error_is_lasting_write (error)))
        return;

    if (!branch->error)
        branch->error = mem_alloc (sizeof *error);
    *branch->error = *error;
    if (error->code == TXC_OK)
        error_set (branch->error, TXC_ERM, "%s", error->text[0] ? error->text : txc_strerror (TXC_ERM));
    memcpy (branch->error->rm, self->context->config.rms[branch->id.rm].name, sizeof branch->error->rm);
}

void branch_defer (msg_t **deferred, const msg_t *request)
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

void branch_resume_requests (open_t *self, branch_t *branch)
{
    s_resume (self, branch, &branch->leader_request);
    s_resume (self, branch, &branch->client_request);
}

work_t *branch_work (open_t *self, const branch_t *branch, work_op_t op)
{
    return context_work (self->context, op, &branch->id, branch->number);
}

uint32_t branch_left_ms (const open_t *self, const branch_t *branch)
{
    uint64_t now_ms = self->context->now_ms;
    return branch->deadline_ms > now_ms ? (uint32_t) (branch->deadline_ms - now_ms) : 1;
}
