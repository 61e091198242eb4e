/* SPDX-License-Identifier: Apache-2.0 */
/* A database's answers to the requests about one branch (core/protocol/work.h). */
#include <string.h>

#include "base/check.h"
#include "sim_check.h"
#include "sim_forger.h"
#include "sim_outdated.h"
#include "sim_rm.h"
#include "sim_session.h"
#include "sim_sql.h"
#include "sim_trace.h"

/* Returns the branch that is open on the request's connection, or NULL if its session is gone. */
static sim_branch_t *s_open_branch (const sim_t *sim, const sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (!request->pinned || !branch || !branch->server_attached)
        return NULL;
    return branch->rows[branch->server->index].state == SIM_BRANCH_ACTIVE ? branch : NULL;
}

static uint8_t s_refuse (sim_t *sim, sim_request_t *request, sim_branch_t *branch, const char *why)
{
    error_set (&request->result.error, TXC_ERM, "%s", why);
    sim_rm_roll_back (sim, branch->server, branch, true);
    return WORK_ROLLED_BACK;
}

/* Does what precedes a prepare and a one-phase commit.  Returns why the branch must be rolled back, or NULL.
 */
static const char *s_finish_work (sim_t *sim, const sim_request_t *request, sim_branch_t *branch)
{
    if (branch->failed && branch->rm->kind == SIM_RM_PGSQL)
        return "the transaction is aborted";
    if (sim_strikes (sim, SIM_FAULT_PREPARE_REFUSED))
        return "could not serialize access";
    if (branch->wrote && !sim_rm_mark (branch->server, branch, request->link.lock))
        return "the marker was refused";
    return NULL;
}

/* --- statements and prepare --------------------------------------------------------- */

static uint8_t s_prepare (sim_t *sim, sim_request_t *request)
{
    sim_branch_t *branch = s_open_branch (sim, request);
    if (!branch)
        return WORK_LOST;
    const char *why = s_finish_work (sim, request, branch);
    if (why)
        return s_refuse (sim, request, branch, why);
    if (!branch->wrote)
        return WORK_READ_ONLY;
    if (branch->rm->last)
        sim_rm_commit (sim, branch->server, branch);
    else
        sim_rm_prepare (sim, branch->server, branch);
    branch->position = branch->server->n_undo;
    return WORK_OK;
}

void sim_rm_begin (sim_t *sim, const sim_request_t *request)
{
    const branch_id_t *id = &request->work.id;
    sim_server_t *server = request->link.server;
    bool owned = request->sender->kind == SIM_CLIENT;
    sim_branch_t *branch = sim_branch_get (sim, request->rm, &id->gtrid, id->token);
    if (branch->server)
        sim_violation (sim, "recreated", "%s is begun again", sim_branch_name (branch));
    sim_standby_check_begin (sim, request);
    sim_outdated_check_begin (sim, request);
    branch->server = server;
    branch->rows[server->index].state = SIM_BRANCH_ACTIVE;
    branch->owned = owned;
    branch->unnamed = owned && !sim->calm && mix64 (id->token) % 4 == 0;
    branch->holder = request->sender;
    branch->holder_life = request->sender_life;
    branch->lock = request->link.lock;
    branch->server_attached = branch->client_attached = true;
}

/* Runs a step of a snapshot.  The position of a snapshot is the time at which it was taken. */
static uint8_t s_snapshot (sim_t *sim, sim_request_t *request, sim_branch_t *branch)
{
    if (branch->server->lock != request->link.lock || request->cancelled) {
        error_set (&request->result.error, TXC_EBRANCH, "cancelled, or the agent's lock is not held");
        return WORK_ERROR;
    }
    if (request->work.snapshot == SNAPSHOT_RESERVE)
        sim_sight_destroy (&branch->sight);
    if (request->work.snapshot == SNAPSHOT_RESERVE && !MUTANT (SNAPSHOT_TAKES_EARLY))
        return WORK_OK;
    if (!branch->sight || !MUTANT (SNAPSHOT_TAKES_EARLY)) {
        sim_trace (sim, branch->rm->proc.name, "server %u takes the snapshot of %s", branch->server->index,
                   sim_branch_name (branch));
        sim_sight_take (sim, branch->server, &branch->sight);
    }
    if (request->work.snapshot == SNAPSHOT_TAKE_POSITION)
        request->result.body = blob_new (&branch->sight->at, sizeof branch->sight->at);
    return WORK_OK;
}

static uint8_t s_exec (sim_t *sim, sim_request_t *request)
{
    work_done_t *result = &request->result;
    result->prepare_status = WORK_ROLLED_BACK;
    if (request->work.first)
        sim_rm_begin (sim, request);
    sim_branch_t *branch = s_open_branch (sim, request);
    if (!branch)
        return WORK_LOST;
    if (request->work.snapshot)
        return s_snapshot (sim, request, branch);
    if (sim_strikes (sim, SIM_FAULT_STATEMENT_ROLLED_BACK))
        return s_refuse (sim, request, branch, "deadlock detected");
    if (sim_sql_run (sim, request, branch) != WORK_OK)
        return WORK_ERROR;
    if (request->work.last)
        result->prepare_status = s_prepare (sim, request);
    return WORK_OK;
}

/* --- ends ------------------------------------------------------------------------------ */

uint8_t sim_rm_finish (sim_t *sim, const sim_request_t *request, bool commit)
{
    sim_server_t *server = request->link.server;
    sim_branch_t *branch = sim_rm_branch (sim, request);
    bool is_prepared = branch && branch->rows[server->index].state == SIM_BRANCH_PREPARED;
    if (!is_prepared && sim_forger_has_name (request))
        return WORK_RETRY;
    if (!is_prepared)
        return MUTANT (ABSENT_IS_OK) ? WORK_OK : WORK_ABSENT;
    if (branch->foreign)
        sim_check_foreign (sim, branch, work_name (request->work.op));
    bool is_attached = branch->server == server && branch->server_attached;
    if (request->rm->kind == SIM_RM_MYSQL && is_attached && !request->pinned)
        return MUTANT (LISTED_IS_DONE) ? WORK_OK : WORK_HELD;
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    if (commit)
        sim_rm_commit (sim, server, branch);
    else
        sim_rm_roll_back (sim, server, branch, true);
    return WORK_OK;
}

bool sim_rm_kill_alone (sim_t *sim, sim_branch_t *branch)
{
    if (sim->calm || sim->healed || mix64 (branch->token) % 8 != 0)
        return false;
    sim_rm_close_session (sim, branch);
    return true;
}

static uint8_t s_commit_one_phase (sim_t *sim, sim_request_t *request)
{
    sim_branch_t *branch = s_open_branch (sim, request);
    if (!branch)
        return WORK_LOST;
    const char *why = s_finish_work (sim, request, branch);
    if (why)
        return s_refuse (sim, request, branch, why);
    if (branch->wrote && branch->rm->commits_alone) {
        branch->is_alone = true;
        sim_rm_prepare (sim, branch->server, branch);
        if (sim_rm_kill_alone (sim, branch))
            return WORK_LOST;
    }
    branch->one_phase = true;
    sim_rm_commit (sim, branch->server, branch);
    return WORK_OK;
}

static uint8_t s_end (sim_t *sim, sim_request_t *request)
{
    sim_branch_t *branch = s_open_branch (sim, request);
    if (branch && request->work.commit)
        sim_rm_commit (sim, branch->server, branch);
    else if (branch)
        sim_rm_roll_back (sim, branch->server, branch, true);
    return WORK_OK;
}

static uint8_t s_unpin (sim_t *sim, const sim_request_t *request)
{
    if (request->pinned)
        sim_rm_close_session (sim, sim_rm_branch (sim, request));
    return WORK_OK;
}

static uint8_t s_release (sim_request_t *request)
{
    if (request->link.server->lock == request->link.lock)
        request->link.server->lock = 0;
    return WORK_OK;
}

static uint8_t s_step (sim_t *sim, sim_request_t *request)
{
    if (!sim_rm_is_connected (request))
        return WORK_LOST;
    if (request->is_step)
        return sim_session_run (sim, request);
    switch (request->work.op) {
    case WORK_RECOVER:
        return sim_rm_recover (sim, request);
    case WORK_SCAN:
        return sim_rm_scan (sim, request);
    case WORK_RELEASE:
        if (request->rm->service)
            sim_service_release (request);
        return s_release (request);
    case WORK_FORGET:
    case WORK_LOCK_WAITS: /* no simulated branch waits for another one */
        return WORK_OK;
    default:
        break;
    }
    if (request->rm->service)
        return sim_service_run (sim, request);
    switch (request->work.op) {
    case WORK_EXEC:
        return s_exec (sim, request);
    case WORK_PREPARE:
        return s_prepare (sim, request);
    case WORK_COMMIT:
        return sim_rm_finish (sim, request, true);
    case WORK_ROLLBACK:
        return sim_rm_finish (sim, request, false);
    case WORK_COMMIT_ONE_PHASE:
        return s_commit_one_phase (sim, request);
    case WORK_END:
        return s_end (sim, request);
    case WORK_UNPIN:
        return s_unpin (sim, request);
    case WORK_SETTLE:
        return sim_rm_settle (sim, request);
    case WORK_VERIFY:
        return sim_rm_verify (sim, request);
    case WORK_HOLD:
        return sim_rm_hold (sim, request);
    case WORK_SWEEP:
        return sim_rm_sweep (sim, request);
    case WORK_REPLICATION:
        return sim_standby_poll (sim, request);
    case WORK_READ_ROWS:
        return sim_rm_read_rows (sim, request);
    case WORK_WRITE_ROWS:
        return sim_rm_write_rows (sim, request);
    case WORK_END_SESSION:
        return sim_rm_end_session (sim, request);
    default:
        NEVER();
    }
}

bool sim_rm_step (sim_t *sim, sim_request_t *request)
{
    work_done_t *result = &request->result;
    if (request->stage == 0) {
        const work_t *work = &request->work;
        *result = (work_done_t){.op = work->op, .id = work->id, .branch = work->branch, .lock = work->lock};
    }
    result->status = s_step (sim, request);
    request->stage++;
    if (result->status == WORK_LOST)
        sim_request_lose (request);
    return result->status != SIM_GOES_ON;
}

void sim_rm_run (sim_t *sim, sim_request_t *request)
{
    while (!sim_rm_step (sim, request))
        ;
}
