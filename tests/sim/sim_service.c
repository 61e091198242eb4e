/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A service, and the plugin that calls it (doc/guide/services.md).
 *
 * It has one row for each branch: tried, confirmed or cancelled.  It has no
 * sessions, so every call may be lost, come twice, or come late, whatever has
 * happened to the agent since.  Old rows are deleted.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_check.h"
#include "sim_rm.h"
#include "sim_sql.h"

enum {
    DEADLINE_S = 3, /* a try is refused when it is older */
    KEEP_S = 4      /* a late try finds no row that ended so long ago */
};

/* The harness knows every try that an agent has sent, also if the service has no row for it. */
static sim_branch_t *s_branch (sim_t *sim, const sim_request_t *request)
{
    return sim_branch_get (sim, request->rm, &request->work.id.gtrid, request->work.id.token);
}

static bool s_has_row (const sim_branch_t *branch)
{
    return branch->prepared_at || branch->ended_at;
}

static bool s_is_deleted (const sim_t *sim, const sim_branch_t *branch)
{
    return branch->ended_at && branch->ended_at + KEEP_S * SIM_S < sim->now;
}

void sim_service_send (sim_t *sim, sim_request_t *request)
{
    work_op_t op = request->work.op;
    if (op == WORK_EXEC && request->link.server) {
        sim_branch_t *branch = s_branch (sim, request);
        request->deadline = sim->now + DEADLINE_S * SIM_S;
        branch->holder = request->sender;
        branch->holder_life = request->sender_life;
        sim->stats->tries++;
    }
    bool changes = op == WORK_EXEC || op == WORK_COMMIT || op == WORK_ROLLBACK;
    if (changes && !sim->calm && !sim->healed && sim_percent (sim, 20)) { /* a proxy repeats it */
        sim_rm_expect_late (sim, request);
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

static uint8_t s_try (sim_t *sim, sim_branch_t *branch, sim_request_t *request)
{
    sim_rm_t *self = request->rm;
    sim_statement_t statements[SIM_STATEMENTS_MAX];
    uint32_t n = sim_sql_unpack (request->work.body, statements);
    ASSERT (request->work.last && n == 1);
    const sim_statement_t statement = statements[0];
    bool is_new = !s_has_row (branch) || s_is_deleted (sim, branch);
    if (is_new && sim->now > request->deadline && !MUTANT (TRY_WITHOUT_DEADLINE)) {
        sim->stats->expired_tries++;
        return s_refuse (sim, branch, request);
    }
    if (is_new ? sim_strikes (sim, SIM_FAULT_STATEMENT_ERROR)
               : sim_branch_state (branch) == SIM_BRANCH_ROLLED_BACK)
        return s_refuse (sim, branch, request);
    if (is_new && (branch->n_statements || branch->cancelled)) {
        sim_violation (sim, branch->n_statements ? "try-twice" : "try-after-cancel",
                       "%s carries out a try whose branch has ended", self->proc.name);
        return WORK_ERROR;
    }
    if (is_new) {
        sim_check_statement (sim, branch, &statement, request->incarnation);
        branch->statements[branch->n_statements++] = statement;
        branch->wrote = true;
        sim_rm_prepare (sim, self->primary, branch);
    }
    request->result.body = sim_sql_answer (&statement);
    request->result.prepare_status = WORK_OK;
    return WORK_OK;
}

static uint8_t s_confirm (sim_t *sim, sim_branch_t *branch, sim_request_t *request)
{
    if (!s_has_row (branch))
        return WORK_ABSENT;
    if (sim_branch_state (branch) == SIM_BRANCH_PREPARED)
        sim_rm_commit (sim, branch->rm->primary, branch);
    if (sim_branch_state (branch) == SIM_BRANCH_COMMITTED || MUTANT (LAPSED_IS_CONFIRMED))
        return WORK_OK;
    request->result.heur = HEUR_ROLLED_BACK;
    return WORK_HEURISTIC;
}

static uint8_t s_cancel (sim_t *sim, sim_branch_t *branch, sim_request_t *request)
{
    if (sim_branch_state (branch) == SIM_BRANCH_COMMITTED) {
        if (!branch->by_hand && !branch->tx->operated)
            sim_contradiction (sim, branch->tx, "confirmed-cancelled",
                               "%s is cancelled after it was confirmed", sim_branch_name (branch));
        request->result.heur = HEUR_COMMITTED;
        return WORK_HEURISTIC;
    }
    branch->cancelled = true;
    if (sim_branch_state (branch) == SIM_BRANCH_PREPARED)
        sim_rm_roll_back (sim, branch->rm->primary, branch, true);
    else if (!s_has_row (branch) && !MUTANT (CANCEL_LEAVES_NO_ROW))
        branch->ended_at = sim->now;
    return WORK_OK;
}

uint8_t sim_service_run (sim_t *sim, sim_request_t *request)
{
    sim_branch_t *branch = s_branch (sim, request);
    work_op_t op = request->work.op;
    bool ends = op == WORK_COMMIT || op == WORK_ROLLBACK;
    if (ends && branch->foreign)
        sim_check_foreign (sim, branch, work_name (op));
    if (ends && sim_strikes (sim, SIM_FAULT_RM_RETRY)) /* a proxy answers in its place */
        return MUTANT (ANY_ANSWER_COUNTS) ? WORK_OK : WORK_RETRY;
    switch (op) {
    case WORK_EXEC:
        return s_try (sim, branch, request);
    case WORK_COMMIT:
        return s_confirm (sim, branch, request);
    case WORK_ROLLBACK:
        return s_cancel (sim, branch, request);
    case WORK_SETTLE:
        return sim_branch_state (branch) == SIM_BRANCH_PREPARED ? WORK_PREPARED : WORK_UNKNOWN;
    case WORK_END:
    case WORK_UNPIN:
        return WORK_OK;
    default:
        NEVER();
    }
}

void sim_service_release (const sim_request_t *request)
{
    SIM_EACH_RM_BRANCH (branch, request->rm)
        if (branch->holder == request->sender && !s_has_row (branch))
            branch->holder = NULL;
}

bool sim_service_is_open (const sim_branch_t *branch)
{
    if (!branch->rm->service || !branch->holder || s_has_row (branch) || branch->cancelled)
        return false;
    /* An agent that dies or is replaced forgets a try that it has sent.  If this try arrives, a scan finds
     * it. */
    return branch->holder_life == branch->holder->life;
}
