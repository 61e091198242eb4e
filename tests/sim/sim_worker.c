/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_worker.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_plots.h"
#include "sim_sql.h"
#include "sim_trace.h"

/* A running work item. The job stays in the agent's list until the answer is delivered. */
typedef struct s_job {
    list_t link;
    sim_request_t request;
    sim_agent_t *agent;
    uint64_t ready_at; /* a slow statement gets its lock at this time */
    bool lose_answer;
} s_job_t;

void sim_worker_init (sim_agent_t *agent)
{
    list_init (&agent->jobs);
}

static void s_free (s_job_t *job)
{
    list_remove (&job->link);
    sim_request_fini (&job->request);
    free (job);
}

void sim_worker_fini (sim_agent_t *agent)
{
    LIST_EACH (&agent->jobs, link)
        s_free (CONTAINER (link, s_job_t, link));
}

static bool s_is_alive (const s_job_t *job)
{
    return job->agent->proc.up && job->agent->proc.life == job->request.sender_life;
}

/* --- the way back ----------------------------------------------------------------- */

static void s_on_answer (sim_t *sim, sim_event_t *event)
{
    s_job_t *job = event->data;
    sim_agent_t *agent = job->agent;
    if (s_is_alive (job) && sim_proc_stopped (sim, &agent->proc)) {
        sim_after (sim, sim_proc_stopped (sim, &agent->proc), NULL, 0, s_on_answer)->data = job;
        return;
    }
    list_remove (&job->link);
    if (s_is_alive (job) && job->request.work.op != WORK_UNPIN)
        sim_agent_work_done (sim, agent, &job->request.result);
    s_free (job);
}

/* Tracks the connection that holds the agent's lock. The agent keeps this connection until a work item fails
 * on it or releases the lock. */
static void s_note_lock (sim_t *sim, const s_job_t *job)
{
    const sim_request_t *request = &job->request;
    sim_link_t *link = &job->agent->links[request->work.id.rm];
    work_op_t op = (work_op_t) request->work.op;
    bool is_kept =
        work_is_of_sweep (op) ? request->result.status != WORK_LOST : request->result.status == WORK_OK;
    if (op == WORK_RECOVER && is_kept)
        *link = request->link;
    if (is_kept && op != WORK_RELEASE)
        return;
    sim_rm_lose_lock (sim, &request->link);
    if (link->lock == request->link.lock)
        *link = (sim_link_t){0};
}

static void s_note_lost (sim_t *sim, s_job_t *job)
{
    sim_request_t *request = &job->request;
    work_done_t *result = &request->result;
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (branch)
        branch->lost_by = job->agent;
    if (branch && request->pinned)
        sim_rm_lose_client (sim, branch);
    if (MUTANT (LOST_IS_ROLLED_BACK) && result->op == WORK_PREPARE)
        result->status = WORK_ROLLED_BACK;
    if (result->op == WORK_END || result->op == WORK_RELEASE)
        result->status = WORK_OK;
    if (request->rm->service && (result->op == WORK_COMMIT || result->op == WORK_ROLLBACK)) {
        result->status = WORK_RETRY; /* as the plugin answers */
        result->connection_lost = false;
    }
}

static void s_answer (sim_t *sim, s_job_t *job)
{
    if (work_has_lock (job->request.work.op))
        s_note_lock (sim, job);
    if (job->request.result.status == WORK_LOST)
        s_note_lost (sim, job);

    /* The position that a poll has read can be old when it arrives. */
    bool is_late = job->request.work.op == WORK_REPLICATION && !sim->healed &&
                   sim->enabled[SIM_FAULT_STATEMENT_SLOW] && sim_percent (sim, sim_standbys ? 30 : 5);
    sim_after (sim, sim_between (sim, 5, is_late ? 10 * SIM_S : 100), NULL, 0, s_on_answer)->data = job;
}

static void s_lose (sim_t *sim, s_job_t *job)
{
    sim_request_lose (&job->request);
    s_answer (sim, job);
}

/* --- the way there -------------------------------------------------------------------- */

/* Before the next item of a branch, the worker ends the session of the connection that was lost. */
static void s_fence (sim_t *sim, const s_job_t *job)
{
    const sim_request_t *request = &job->request;
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (!request->work.branch || request->pinned || !branch || branch->lost_by != job->agent)
        return;
    if (!sim_rm_is_connected (request))
        return;
    branch->lost_by = NULL;
    branch->fences++;
    if (branch->holder == request->sender && branch->server == request->link.server)
        sim_rm_close_session (sim, branch);
}

static void s_on_arrive (sim_t *sim, sim_event_t *event)
{
    s_job_t *job = event->data;
    sim_request_t *request = &job->request;
    if (!s_is_alive (job)) { /* sim_worker_abandon has decided whether it still runs */
        if (request->work.op == WORK_RECOVER)
            sim_rm_lose_lock (sim, &request->link);
        s_free (job);
        return;
    }
    if (request->work.op == WORK_COMMIT_ONE_PHASE && sim_strikes (sim, SIM_FAULT_RM_CRASH_AT_COMMIT))
        sim_rm_crash (sim, request->rm);
    bool waits = job->ready_at > sim->now && !request->cancelled && !sim->healed;
    if (waits && sim_rm_is_connected (request)) {
        sim_after (sim, 20 * SIM_MS, NULL, 0, s_on_arrive)->data = job;
        return;
    }
    s_fence (sim, job);
    while (!sim_rm_step (sim, request))
        if (!sim->healed && sim_percent (sim, 20)) { /* other requests overtake its next query */
            sim_after (sim, sim_between (sim, 10, 4 * sim->delay_us), NULL, 0, s_on_arrive)->data = job;
            return;
        }
    if (job->lose_answer)
        sim_request_lose (request);
    s_answer (sim, job);
}

/* The agent requests one item at a time for a branch, and for the connection with its lock. */
static void s_check_single (sim_t *sim, const sim_agent_t *agent, const work_t *work)
{
    LIST_EACH (&agent->jobs, link) {
        const s_job_t *job = CONTAINER (link, s_job_t, link);
        const work_t *other = &job->request.work;
        if (!s_is_alive (job) || other->op == WORK_UNPIN || other->id.rm != work->id.rm)
            continue;
        bool same_branch = work->branch && other->branch == work->branch;
        bool same_connection = work_has_lock (work->op) && work_has_lock (other->op);
        if (same_branch || same_connection)
            sim_violation (sim, "two-items-at-once", "%s is requested while %s runs", work_name (work->op),
                           work_name (other->op));
    }
}

static void s_cancel (sim_agent_t *agent, const work_t *work)
{
    LIST_EACH (&agent->jobs, link) {
        s_job_t *job = CONTAINER (link, s_job_t, link);
        if (job->request.work.branch == work->branch && s_is_alive (job))
            job->request.cancelled = true;
    }
}

/* Returns the server at which the agent tries to take its lock.  While there are two primaries, the agent
 * that served the old one often still has its address. */
static sim_server_t *s_address (sim_t *sim, const sim_agent_t *agent, sim_rm_t *rm)
{
    sim_server_t *old = sim_rm_other (rm);
    return old && old->agent == agent && sim_percent (sim, 60) ? old : rm->primary;
}

static bool s_has_connection (const sim_request_t *request, const sim_branch_t *branch)
{
    work_op_t op = (work_op_t) request->work.op;
    if (!branch || !request->work.branch || op == WORK_SETTLE || op == WORK_END_SESSION)
        return false;
    return branch->client_attached && branch->holder == request->sender &&
           branch->holder_life == request->sender_life;
}

/* Chooses the item's connection.  request->link stays empty if there is none. */
static void s_connect (sim_t *sim, s_job_t *job)
{
    sim_request_t *request = &job->request;
    const work_t *work = &request->work;
    const sim_link_t *held = &job->agent->links[work->id.rm];
    const sim_branch_t *branch = sim_rm_branch (sim, request);
    if (work->op == WORK_RECOVER) {
        sim_rm_lose_lock (sim, held);
        request->link = sim_rm_connect (s_address (sim, job->agent, request->rm), work->lock);
        return;
    }
    if (s_has_connection (request, branch)) {
        request->pinned = true;
        if (work->lock == branch->lock || work->op == WORK_END || work->op == WORK_UNPIN)
            request->link = sim_rm_connect (branch->server, branch->lock);
        return;
    }
    if (!held->server || held->lock != work->lock)
        return;
    /* A new connection tests the lock first.  A connection from the pool has done so earlier. */
    if (!request->rm->service && held->server->lock != work->lock && sim_percent (sim, 50))
        return;
    request->link = *held;
    request->pinned = work->op == WORK_EXEC && work->first && !request->rm->service;
}

static bool s_can_be_late (const sim_request_t *request)
{
    switch (request->work.op) {
    case WORK_EXEC:
        return request->rm->service || !request->work.first;
    case WORK_PREPARE:
    case WORK_COMMIT:
    case WORK_ROLLBACK:
    case WORK_COMMIT_ONE_PHASE:
    case WORK_HOLD:
    case WORK_SWEEP:
    case WORK_WRITE_ROWS:
        return request->stage == 0;
    default:
        return false;
    }
}

static bool s_is_slow (sim_t *sim, const sim_request_t *request)
{
    if (request->work.op == WORK_EXEC)
        return sim_strikes (sim, SIM_FAULT_STATEMENT_SLOW);
    /* The commit of a last resource can take long, too, and all other branches wait for it. */
    bool decides = request->work.op == WORK_PREPARE && request->rm->last;
    return decides && sim->enabled[SIM_FAULT_STATEMENT_SLOW] && !sim->healed && sim_percent (sim, 15);
}

static bool s_blocks (const sim_request_t *request)
{
    sim_statement_t statements[SIM_STATEMENTS_MAX];
    uint32_t n =
        sim_lists && request->work.op == WORK_EXEC ? sim_sql_unpack (request->work.body, statements) : 0;
    while (n-- > 0)
        if (statements[n].verb == SIM_BLOCKS)
            return true;
    return false;
}

static void s_launch (sim_t *sim, s_job_t *job)
{
    sim_request_t *request = &job->request;
    if (request->work.op == WORK_UNPIN) {
        sim_rm_run (sim, request);
        s_free (job);
        return;
    }
    bool needs_connection = request->work.first && !job->agent->rms[request->work.id.rm]->service;
    if (sim_crowded && needs_connection && !sim->healed && sim_percent (sim, 2)) {
        s_lose (sim, job);
        request->result.is_server_full = true;
        return;
    }
    /* Scans come every second, so at the full rate no agent would keep its lock for long. */
    bool is_exposed = !work_has_lock (request->work.op) || sim_percent (sim, 30);
    if (is_exposed && sim_strikes (sim, SIM_FAULT_CONNECTION_LOST_BEFORE)) {
        s_lose (sim, job);
        return;
    }
    if (is_exposed && s_can_be_late (request) && sim_strikes (sim, SIM_FAULT_CONNECTION_LOST_LATE)) {
        sim_rm_expect_late (sim, request);
        s_lose (sim, job);
        return;
    }
    job->lose_answer = is_exposed && sim_strikes (sim, SIM_FAULT_CONNECTION_LOST_AFTER);
    if (s_blocks (request))
        job->ready_at = UINT64_MAX;
    else if (s_is_slow (sim, request))
        job->ready_at = sim->now + sim_between (sim, 100 * SIM_MS, 10 * SIM_S);
    else if (sim_readers)
        job->ready_at = sim->now + sim_plots_work (sim, job->agent, request);
    sim_after (sim, sim_between (sim, 10, 300), NULL, 0, s_on_arrive)->data = job;
}

void sim_worker_start (sim_t *sim, sim_agent_t *agent, const work_t *work)
{
    sim_rm_t *rm = agent->rms[work->id.rm];
    if (sim->trace) {
        char text[SIM_TEXT_MAX];
        sim_trace (sim, agent->proc.name, "work: %s", sim_show_work (work, rm->proc.name, text));
    }
    if (work->op == WORK_CANCEL) {
        s_cancel (agent, work);
        return;
    }
    if (work->op == WORK_EXEC && work->snapshot == SNAPSHOT_NONE && !work->body && !sim_hostile)
        sim_violation (sim, "no-statement", "%s runs a statement that it has not received", agent->proc.name);
    s_check_single (sim, agent, work);
    s_job_t *job = mem_calloc (1, sizeof *job);
    job->agent = agent;
    job->request.rm = rm;
    job->request.work = *work;
    job->request.work.body = blob_ref (work->body);
    job->request.sender = &agent->proc;
    job->request.sender_life = agent->proc.life;
    job->request.incarnation = agent->config.incarnation;
    s_connect (sim, job);
    list_append (&agent->jobs, &job->link);
    if (rm->service)
        sim_service_send (sim, &job->request);
    s_launch (sim, job);
}

void sim_worker_abandon (sim_t *sim, sim_agent_t *agent)
{
    LIST_EACH (&agent->jobs, link) {
        const sim_request_t *request = &CONTAINER (link, s_job_t, link)->request;
        bool is_on_its_way = request->sender_life == agent->proc.life && request->result.op == WORK_NONE;
        if (is_on_its_way && s_can_be_late (request) && sim_percent (sim, 50))
            sim_rm_expect_late (sim, request);
    }
    for (uint32_t i = 0; i < agent->config.n_rms; i++) {
        sim_rm_lose_lock (sim, &agent->links[i]);
        agent->links[i] = (sim_link_t){0};
        SIM_EACH_RM_BRANCH (branch, agent->rms[i])
            if (branch->client_attached && branch->holder == &agent->proc)
                sim_rm_lose_client (sim, branch);
    }
}
