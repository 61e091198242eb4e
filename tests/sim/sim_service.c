/*
 * A service, and the plugin that calls it (doc/services.md).
 *
 * It has one row for each branch: tried, confirmed or cancelled.  It has no
 * sessions, so every call may be lost, come twice, or come late, whatever has
 * happened to the agent since.  Old rows are deleted.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_agent.h"
#include "sim_check.h"
#include "sim_rm.h"
#include "sim_trace.h"

enum {
    DEADLINE_S = 3, /* a try is refused when it is older */
    KEEP_S = 4      /* a late try finds no row that ended so long ago */
};

/* Notes what the service would know, and what it does not: every try that an agent has sent. */
static sim_branch_t *s_branch (sim_t *sim, sim_rm_t *self, const work_t *work)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, work);
    if (branch)
        return branch;
    branch = mem_calloc (1, sizeof *branch);
    *branch = (sim_branch_t){.tx = sim_tx_get (sim, &work->gtrid),
                             .rm = self,
                             .token = work->token,
                             .state = SIM_BRANCH_ROLLED_BACK};
    list_init (&branch->rm_node);
    list_append (&branch->tx->branches, &branch->node);
    return branch;
}

static bool s_has_row (const sim_branch_t *branch)
{
    return branch && (branch->state != SIM_BRANCH_ROLLED_BACK || branch->ended_at);
}

static bool s_is_deleted (const sim_t *sim, const sim_branch_t *branch)
{
    return branch->ended_at && branch->ended_at + KEEP_S * SIM_S < sim->now;
}

void sim_service_send (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    work_op_t op = request->work.op;
    if (op == WORK_EXEC) {
        request->deadline = sim->now + DEADLINE_S * SIM_S;
        s_branch (sim, self, &request->work)->session_life = request->agent_life;
        sim->stats->tries++;
    }
    bool changes = op == WORK_EXEC || op == WORK_COMMIT || (op == WORK_ROLLBACK && !request->work.read_only);
    if (changes && !sim->calm && !sim->healed && sim_percent (sim, 20)) { /* a proxy repeats it */
        sim_rm_expect_late (sim, self, request);
        sim->stats->repeated_calls++;
    }
}

static uint8_t s_refuse (sim_t *sim, sim_branch_t *branch, sim_request_t *request)
{
    if (!s_has_row (branch))
        branch->ended_at = sim->now;
    error_set (&request->result.error, TXC_ERM, "the service refused the call");
    return WORK_ERROR;
}

static uint8_t s_try (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = s_branch (sim, self, &request->work);
    sim_statement_t statement;
    ASSERT (request->work.flags & FLAG_LAST && blob_size (request->work.body) == sizeof statement);
    memcpy (&statement, blob_data (request->work.body), sizeof statement);
    bool is_new = !s_has_row (branch) || s_is_deleted (sim, branch);
    if (is_new && sim->now > request->deadline && !MUTANT (TRY_WITHOUT_DEADLINE)) {
        sim->stats->expired_tries++;
        return s_refuse (sim, branch, request);
    }
    if (is_new ? sim_strikes (sim, SIM_FAULT_STATEMENT_ERROR) : branch->state == SIM_BRANCH_ROLLED_BACK)
        return s_refuse (sim, branch, request);
    if (is_new && (branch->n_statements || branch->cancelled)) {
        sim_violation (sim, branch->n_statements ? "try-twice" : "try-after-cancel",
                       "%s carries out a try whose branch has ended", self->proc.name);
        return WORK_ERROR;
    }
    if (is_new) {
        sim_trace (sim, self->proc.name, "tries %04x", (unsigned) (branch->token & 0xffff));
        sim_check_statement (sim, branch, &statement, request->incarnation);
        branch->statements[branch->n_statements++] = statement;
        branch->wrote = true;
        branch->state = SIM_BRANCH_PREPARED;
        branch->prepared_at = sim->now;
        list_append (&self->live, &branch->rm_node);
        sim_check_prepared (sim, branch);
        if (sim_strikes (sim, SIM_FAULT_STRANGER)) /* its hold lapses */
            sim_rm_expect_meddling (sim, branch, 20 * SIM_MS);
    }
    request->result.body = blob_new (&statement.id, sizeof statement.id);
    request->result.prepare_status = WORK_OK;
    return WORK_OK;
}

static uint8_t s_confirm (sim_t *sim, sim_branch_t *branch, sim_request_t *request)
{
    if (!s_has_row (branch))
        return WORK_ABSENT;
    if (branch->state == SIM_BRANCH_PREPARED)
        sim_rm_commit (sim, branch);
    if (branch->state == SIM_BRANCH_COMMITTED || MUTANT (LAPSED_IS_CONFIRMED))
        return WORK_OK;
    request->result.heur = HEUR_ROLLED_BACK;
    return WORK_HEURISTIC;
}

static uint8_t s_cancel (sim_t *sim, sim_branch_t *branch, sim_request_t *request)
{
    if (branch->state == SIM_BRANCH_COMMITTED) {
        if (!branch->operated && !branch->tx->operated)
            sim_violation (sim, "confirmed-cancelled", "%s is to cancel a try that it has confirmed",
                           branch->rm->proc.name);
        request->result.heur = HEUR_COMMITTED;
        return WORK_HEURISTIC;
    }
    branch->cancelled = true;
    if (branch->state == SIM_BRANCH_PREPARED)
        sim_rm_roll_back (sim, branch, true);
    else if (!s_has_row (branch) && !MUTANT (CANCEL_LEAVES_NO_ROW))
        branch->ended_at = sim->now;
    return WORK_OK;
}

static uint8_t s_state (const sim_branch_t *branch)
{
    return !s_has_row (branch)                     ? WORK_UNKNOWN
           : branch->state == SIM_BRANCH_PREPARED  ? WORK_RETRY
           : branch->state == SIM_BRANCH_COMMITTED ? WORK_OK
                                                   : WORK_ROLLED_BACK;
}

uint8_t sim_service_run (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    work_op_t op = request->work.op;
    bool ends = op == WORK_COMMIT || (op == WORK_ROLLBACK && !request->work.read_only);
    if (ends && branch && branch->foreign)
        sim_check_foreign (sim, branch, work_name (op));
    if (ends && sim_strikes (sim, SIM_FAULT_RM_RETRY)) /* a proxy answers in its place */
        return MUTANT (ANY_ANSWER_COUNTS) ? WORK_OK : WORK_RETRY;
    switch (op) {
    case WORK_EXEC:
        return s_try (sim, self, request);
    case WORK_COMMIT:
        return s_confirm (sim, branch, request);
    case WORK_ROLLBACK:
        return ends ? s_cancel (sim, s_branch (sim, self, &request->work), request) : WORK_OK;
    case WORK_FENCE_AND_LOOK:
        request->result.connection_lost = true;
        return branch && branch->state == SIM_BRANCH_PREPARED ? WORK_OK : WORK_ABSENT;
    case WORK_EVIDENCE:
        return s_state (branch);
    case WORK_UNPIN:
        return WORK_OK;
    case WORK_COMPARE:
    case WORK_VERIFY:
        return WORK_UNKNOWN;
    default:
        NEVER();
    }
}

void sim_service_check_end (sim_t *sim, const sim_branch_t *branch)
{
    /* An agent that dies forgets a try that it has sent: if that arrives, a search finds it. */
    bool remembered = branch->session_life == sim->agents[branch->rm->agent]->proc.life;
    if (remembered && !s_has_row (branch) && !branch->cancelled)
        sim_violation (sim, "try-without-end", "a try was sent to %s, and neither confirmed nor cancelled",
                       branch->rm->proc.name);
}
