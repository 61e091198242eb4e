/* SPDX-License-Identifier: Apache-2.0 */
/* Enlisted branches: an application begins, prepares and ends them on its own connections. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_abandon.h"
#include "sim_client.h"
#include "sim_faults.h"
#include "sim_sql.h"
#include "sim_trace.h"

/* A request on one of the application's connections. */
typedef struct s_job {
    sim_request_t request;
    sim_client_t *client;
    work_op_t op; /* as the library has listed it */
    uint32_t slot, generation, issued;
    bool failed; /* the library knows that a statement of the branch has failed */
    bool lose_answer;
    bool is_early; /* the library has not asked for this prepare */
} s_job_t;

static void s_free (sim_event_t *event)
{
    s_job_t *job = event->data;
    sim_request_fini (&job->request);
    free (job);
}

static void s_later (sim_t *sim, s_job_t *job, uint64_t delay_us,
                     void (*run) (sim_t *sim, sim_event_t *event))
{
    sim_event_t *event = sim_after (sim, delay_us, NULL, 0, run);
    event->data = job;
    event->drop = s_free;
}

static sim_slot_t *s_slot (const s_job_t *job)
{
    return sim_client_slot (job->client, job->slot);
}

static sim_own_t *s_own (const s_job_t *job)
{
    return &s_slot (job)->own[job->request.rm->proc.index];
}

/* True if the application has closed the connection on which the request was sent. */
static bool s_is_gone (const s_job_t *job)
{
    const sim_proc_t *proc = &job->client->proc;
    return !proc->up || proc->life != job->request.sender_life || s_slot (job)->generation != job->generation;
}

/* --- the way back ------------------------------------------------------------------ */

/* False if the library has left the branch to its agent meanwhile, and so ignores the result. */
static bool s_is_due (const s_job_t *job)
{
    client_work_t work[BRANCHES_MAX];
    for (uint32_t n = client_work (job->client->core, s_slot (job)->tx, work); n-- > 0;)
        if (strcmp (work[n].rm, job->request.rm->proc.name) == 0)
            return true;
    return false;
}

static void s_tell_core (sim_t *sim, s_job_t *job)
{
    job->request.result.op = (uint8_t) job->op;
    if (job->request.result.status == WORK_HEURISTIC)
        s_slot (job)->own_commit = true;
    if (job->request.result.error.code == TXC_EREFUSED && s_is_due (job))
        s_slot (job)->was_refused = true;
    client_event_t event = {.op = OP_WORK_DONE,
                            .tx = s_slot (job)->tx,
                            .rm = job->request.rm->proc.name,
                            .done = &job->request.result};
    sim_client_do (sim, job->client, &event, job->slot, 0, NULL);
}

/* Returns false if the application has died. */
static bool s_report_offer (sim_t *sim, sim_client_t *self, uint32_t index, const sim_rm_t *rm, op_t op)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    slot->own[rm->proc.index].is_offered = false;
    sim_client_do (sim, self, &(client_event_t){.op = (uint8_t) op, .tx = slot->tx, .rm = rm->proc.name},
                   index, 0, NULL);
    return self->proc.up;
}

static void s_on_voted (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    sim_slot_t *slot = sim_client_slot (self, (uint32_t) event->a);
    if (slot->generation == event->b && --slot->waiting == 0)
        sim_client_advance (sim, self, (uint32_t) event->a);
}

/* The application keeps the result until the library asks, which can be long after the prepare. */
static void s_keep_vote (sim_t *sim, const s_job_t *job)
{
    s_own (job)->vote = job->request.result;
    s_own (job)->has_vote = true;
    sim_proc_t *proc = &job->client->proc;
    uint64_t most_us = !sim->calm && sim_percent (sim, 30) ? 4 * SIM_S : 300; /* calm worlds limit pauses */
    sim_event_t *event = sim_after (sim, sim_between (sim, 1, most_us), proc, proc->life, s_on_voted);
    event->a = job->slot;
    event->b = job->generation;
}

static void s_statement_done (sim_t *sim, s_job_t *job)
{
    const work_done_t *result = &job->request.result;
    bool has_failed_to_begin = job->request.work.first && result->status != WORK_OK;
    if (s_own (job)->is_offered && has_failed_to_begin &&
        !s_report_offer (sim, job->client, job->slot, job->request.rm, OP_OFFER_BEGUN))
        return;
    if (result->error.code == TXC_ENOTREADY) {
        sim_enlisted_enlist (sim, job->client, job->slot, job->request.rm, job->issued);
        return;
    }
    bool has_not_begun = result->status == WORK_LOST || result->error.code == TXC_EINVAL;
    if (job->request.work.first && has_not_begun)
        s_tell_core (sim, job);
    if (s_is_gone (job))
        return;
    s_own (job)->begun = true;
    s_own (job)->failed |= result->status != WORK_OK;
    sim_client_ran (sim, job->client, job->slot, job->issued, result->status == WORK_OK);
}

static void s_on_answer (sim_t *sim, sim_event_t *event)
{
    s_job_t *job = event->data;
    sim_client_t *self = job->client;
    if (s_is_gone (job))
        return;
    if (sim_proc_stopped (sim, &self->proc)) {
        event->drop = NULL;
        s_later (sim, job, sim_proc_stopped (sim, &self->proc), s_on_answer);
        return;
    }
    if (job->request.result.connection_lost)
        s_own (job)->link.server = NULL;
    if (job->op == WORK_EXEC) {
        s_statement_done (sim, job);
        return;
    }
    if (job->is_early) {
        s_keep_vote (sim, job);
        return;
    }
    s_tell_core (sim, job);
    if (!s_is_gone (job) && --s_slot (job)->works == 0)
        sim_client_end_again (sim, self, job->slot);
}

/* With --enlisted, some one-phase commits, or their answers, come after the transaction's time-out. */
static bool s_is_delayed (sim_t *sim, const s_job_t *job)
{
    if (!sim_enlisted || sim->healed || !sim->enabled[SIM_FAULT_HOST_VANISHED])
        return false;
    return job->op == WORK_COMMIT_ONE_PHASE && sim_percent (sim, 15);
}

static void s_answer (sim_t *sim, s_job_t *job)
{
    bool is_slow = s_is_delayed (sim, job);
    s_later (sim, job, is_slow ? sim_between (sim, SIM_S, 4 * SIM_S) : sim_between (sim, 5, 100),
             s_on_answer);
}

static void s_lose (sim_t *sim, s_job_t *job)
{
    sim_request_lose (&job->request);
    sim_branch_t *branch = sim_rm_branch (sim, &job->request);
    if (branch)
        sim_rm_lose_client (sim, branch);
    s_answer (sim, job);
}

/* --- the way there ------------------------------------------------------------------- */

static bool s_ends_work (work_op_t op)
{
    return op == WORK_PREPARE || op == WORK_COMMIT_ONE_PHASE;
}

/* The application has sent its own COMMIT, which the library notices at its next step.  The database refuses
 * that COMMIT and rolls the branch back, unless CLOSE ALL came first.  Then the work commits, without a
 * marker. */
static bool s_ends_by_itself (sim_t *sim, s_job_t *job, sim_branch_t *branch)
{
    bool is_open = branch && sim_branch_state (branch) == SIM_BRANCH_ACTIVE;
    if (!is_open || branch->rm->kind != SIM_RM_PGSQL || !branch->wrote || job->failed)
        return false;
    if (job->op == WORK_EXEC || job->op == WORK_COMMIT || !sim_strikes (sim, SIM_FAULT_OWN_COMMIT))
        return false;

    if (sim_percent (sim, 60)) {
        sim_trace (sim, job->client->proc.name, "has its own COMMIT of %s refused", sim_branch_name (branch));
        job->request.work.op = WORK_END;
        job->request.work.commit = false;
        sim_rm_run (sim, &job->request);
        job->request.result.status = WORK_ROLLED_BACK;
        error_set (&job->request.result.error, TXC_EREFUSED, "the program has sent its own COMMIT");
        return true;
    }

    sim_trace (sim, job->client->proc.name, "has committed %s by its own SQL", sim_branch_name (branch));
    branch->by_hand = branch->tx->by_hand = branch->by_library = true;
    sim_rm_commit (sim, branch->server, branch);
    job->request.result = (work_done_t){.status = WORK_HEURISTIC, .heur = HEUR_MIXED};
    return true;
}

static void s_run (sim_t *sim, s_job_t *job, sim_branch_t *branch)
{
    sim_request_t *request = &job->request;
    if (s_ends_by_itself (sim, job, branch))
        return;
    bool refuses = s_ends_work (job->op) && job->failed; /* the library never prepares a failed branch */
    if (refuses)
        request->work.op = WORK_END;
    sim_rm_run (sim, request);
    if (branch && job->op == WORK_COMMIT && request->result.status == WORK_ABSENT)
        branch->missed = true;
    if (refuses)
        request->result.status = WORK_ROLLED_BACK;
}

/* True if the server has ended the session in which the branch began. */
static bool s_was_disconnected (const sim_branch_t *branch)
{
    if (!branch || !branch->server)
        return true;
    if (branch->server_attached)
        return false;
    return sim_branch_state (branch) == SIM_BRANCH_PREPARED || !branch->ended_by_op;
}

/* With --enlisted, faults often strike between two steps of an owner. */
static void s_strike (sim_t *sim, const s_job_t *job)
{
    if (!sim_enlisted || sim->healed)
        return;
    if (job->op == WORK_COMMIT && sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 3))
        sim_rm_fail_over (sim, job->request.rm);
    /* After a lapse, the sweep can delete the marker for which the library is about to ask. */
    bool will_ask = job->op == WORK_COMMIT_ONE_PHASE && job->lose_answer;
    if (sim->enabled[SIM_FAULT_SESSION_LAPSE] && sim_percent (sim, will_ask ? 50 : 2))
        sim_faults_lapse (sim, &job->client->proc);
}

static void s_on_arrive (sim_t *sim, sim_event_t *event)
{
    s_job_t *job = event->data;
    sim_request_t *request = &job->request;
    event->drop = NULL;
    s_strike (sim, job);
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (!sim_rm_is_connected (request) || (!request->work.first && s_was_disconnected (branch))) {
        s_lose (sim, job);
        return;
    }
    s_run (sim, job, branch);
    /* A request still runs if its application has ended meanwhile.  The server notices that afterwards. */
    bool gives_up = request->result.status == WORK_LOST;
    /* If MariaDB refuses to end a prepared branch, the application must close the connection. */
    if (request->rm->kind == SIM_RM_MYSQL && job->op != WORK_EXEC)
        gives_up |= request->result.status == WORK_RETRY;
    if (job->lose_answer || s_is_gone (job) || gives_up)
        s_lose (sim, job);
    else
        s_answer (sim, job);
}

/* With --enlisted, a one-phase commit often loses its connection, because few transactions have one. */
static bool s_loses (sim_t *sim, const s_job_t *job, sim_fault_t fault)
{
    bool is_hunted = sim_enlisted && job->op == WORK_COMMIT_ONE_PHASE && sim->enabled[fault] && !sim->healed;
    if (!is_hunted || !sim_percent (sim, 30))
        return sim_strikes (sim, fault);
    sim_count (sim, fault);
    return true;
}

static void s_launch (sim_t *sim, s_job_t *job)
{
    sim_request_t *request = &job->request;
    if (!request->link.server || sim_strikes (sim, SIM_FAULT_CONNECTION_LOST_BEFORE)) {
        s_lose (sim, job);
        if (job->op == WORK_COMMIT_ONE_PHASE) /* the library knows that the commit was never sent */
            request->result.status = WORK_ERROR;
        return;
    }
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (branch && job->op == WORK_COMMIT_ONE_PHASE)
        branch->ap_commit = branch->tx->one_phase_sent = true;
    if (job->op != WORK_EXEC && !job->failed && s_loses (sim, job, SIM_FAULT_CONNECTION_LOST_LATE)) {
        sim_rm_expect_late (sim, request);
        s_lose (sim, job);
        return;
    }
    job->lose_answer = s_loses (sim, job, SIM_FAULT_CONNECTION_LOST_AFTER);
    /* A former primary is slow, so that the leader can choose another agent before the branch votes. */
    bool is_former = request->link.server != request->rm->primary;
    bool is_slow = sim_enlisted && is_former && job->op == WORK_PREPARE && sim_percent (sim, 50);
    is_slow |= s_is_delayed (sim, job);
    s_later (sim, job, is_slow ? sim_between (sim, SIM_S, 4 * SIM_S) : sim_between (sim, 10, 300),
             s_on_arrive);
}

static s_job_t *s_job (sim_client_t *self, uint32_t index, sim_rm_t *rm, work_op_t op)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    const sim_own_t *own = &slot->own[rm->proc.index];
    s_job_t *job = mem_calloc (1, sizeof *job);
    *job = (s_job_t){.client = self, .op = op, .slot = index, .generation = slot->generation};
    job->failed = own->failed;
    job->request.rm = rm;
    job->request.work.op = (uint8_t) op;
    job->request.work.id.gtrid = slot->gtrid;
    job->request.work.id.token = client_token (self->core, slot->tx, rm->proc.name);
    job->request.sender = &self->proc;
    job->request.sender_life = self->proc.life;
    job->request.link = own->link;
    job->request.pinned = true;
    return job;
}

void sim_enlisted_enlist (sim_t *sim, sim_client_t *self, uint32_t index, sim_rm_t *rm, uint32_t issued)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    client_event_t event = {
        .op = OP_ENLIST, .tx = slot->tx, .rm = rm->proc.name, .lock = slot->own[rm->proc.index].link.lock};
    sim_client_do (sim, self, &event, index, issued, NULL);
}

static bool s_only_reads (const sim_slot_t *slot, const sim_rm_t *rm)
{
    for (uint32_t i = 0; i < slot->n_statements; i++)
        if (slot->plan[i].rm == rm->proc.index && slot->plan[i].statement.writes)
            return false;
    return true;
}

/* While there are two primaries, an application's pool has connections to both. */
static void s_connect (sim_t *sim, s_job_t *job)
{
    sim_rm_t *rm = job->request.rm;
    sim_server_t *server = sim_rm_other (rm) && sim_percent (sim, 50) ? sim_rm_other (rm) : rm->primary;
    client_enlistment_t facts = client_enlistment (job->client->core, s_slot (job)->tx, rm->proc.name);
    const gtrid_t *gtrid = &s_slot (job)->gtrid;
    s_own (job)->token = facts.token;
    if (s_slot (job)->depth > 0)
        sim_branch_get (sim, rm, gtrid, facts.token)->unclaimed = true;
    if (facts.markers &&
        facts.proof.marker != proof_of_marker (sim_rm_session_key (rm, gtrid), gtrid->n, facts.token))
        sim_violation (sim, "proof", "%s has a wrong proof for %s", job->client->proc.name, rm->proc.name);
    job->request.link = s_own (job)->link = sim_rm_connect (server, facts.lock);
    job->request.work.first = true;
    job->request.read_only = s_only_reads (s_slot (job), rm) && sim_percent (sim, 70);
}

void sim_enlisted_exec (sim_t *sim, sim_client_t *self, uint32_t index, sim_rm_t *rm, uint32_t issued)
{
    s_job_t *job = s_job (self, index, rm, WORK_EXEC);
    const sim_statement_t *statement = &sim_tx_get (sim, &s_slot (job)->gtrid)->issued[issued].statement;
    job->issued = issued;
    job->request.work.body = sim_sql_pack (statement);
    if (!s_own (job)->begun)
        s_connect (sim, job);
    if (job->request.work.first && sim_enlisted && !sim->calm && sim_percent (sim, 2)) {
        job->request.result.status = WORK_ERROR;
        error_set (&job->request.result.error, TXC_EINVAL, "the connection leads to another database");
        s_answer (sim, job);
        return;
    }
    s_launch (sim, job);
}

/* --- offers ---------------------------------------------------------------------------- */

void sim_enlisted_offer (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    for (uint32_t i = 0; i < sim->n_rms && self->proc.up; i++) {
        if (!slot->own[i].wanted || sim_percent (sim, 10))
            continue;
        const char *rm = sim->rms[i]->proc.name;
        sim_client_do (sim, self, &(client_event_t){.op = OP_OFFER, .tx = slot->tx, .rm = rm}, index, 0,
                       NULL);
        slot->own[i].is_offered = self->proc.up && client_token (self->core, slot->tx, rm) != 0;
    }
}

static void s_prepare_early (sim_t *sim, sim_client_t *self, uint32_t index, sim_rm_t *rm)
{
    s_job_t *job = s_job (self, index, rm, WORK_PREPARE);
    job->is_early = true;
    s_slot (job)->waiting++;
    sim_branch_t *branch = sim_rm_branch (sim, &job->request);
    if (branch) {
        branch->is_early = true;
        branch->early_epoch = sim->newest_epoch;
    }
    sim_trace (sim, self->proc.name, "prepares early at %s", rm->proc.name);
    s_launch (sim, job);
}

/* The report is lost, so the library's shell counts the beginning as lost. */
static void s_lose_report (sim_t *sim, sim_client_t *self, uint32_t index, const sim_rm_t *rm)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    slot->own[rm->proc.index].has_vote = false;
    slot->failed = true;
    work_done_t done = {.op = WORK_EXEC, .status = WORK_LOST};
    client_event_t event = {.op = OP_WORK_DONE, .tx = slot->tx, .rm = rm->proc.name, .done = &done};
    sim_client_do (sim, self, &event, index, 0, NULL);
}

bool sim_enlisted_end_offers (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    bool prepares = !slot->failed && sim_percent (sim, 70);
    for (uint32_t i = 0; i < sim->n_rms && self->proc.up; i++) {
        sim_own_t *own = &slot->own[i];
        if (own->has_vote && !sim->calm && sim_percent (sim, 10))
            s_lose_report (sim, self, index, sim->rms[i]);
        else if (own->is_offered && own->begun && prepares) {
            own->is_offered = false;
            s_prepare_early (sim, self, index, sim->rms[i]);
        } else if (own->is_offered)
            s_report_offer (sim, self, index, sim->rms[i], own->begun ? OP_OFFER_BEGUN : OP_OFFER_UNUSED);
    }
    return !self->proc.up || slot->waiting > 0;
}

/* Answers any work with the result of the early prepare, as the library's shell does. */
static void s_tell_vote (sim_t *sim, s_job_t *job)
{
    if (job->op == WORK_COMMIT_ONE_PHASE)
        sim_violation (sim, "one-phase-of-prepared", "%s must commit a branch in one phase after its prepare",
                       job->client->proc.name);
    s_own (job)->has_vote = false;
    job->op = WORK_PREPARE;
    job->request.result = s_own (job)->vote;
    s_later (sim, job, 1, s_on_answer);
}

/* --- the end ---------------------------------------------------------------------------- */

void sim_enlisted_work (sim_t *sim, sim_client_t *self, uint32_t index, uint32_t percent)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    client_work_t work[BRANCHES_MAX];
    uint32_t n = client_work (self->core, slot->tx, work);
    slot->works = n;
    if (n == 0)
        sim_violation (sim, "no-work", "%s is told that there is work, there is none", self->proc.name);
    for (uint32_t i = 0; i < n; i++) {
        if (n > 1 && work[i].op == WORK_COMMIT_ONE_PHASE)
            sim_violation (sim, "locks-released-early", "%s must end a reader while its writer commits",
                           self->proc.name);
        if (percent < 100 && !sim_percent (sim, percent))
            continue;
        s_job_t *job = s_job (self, index, sim_rm_named (sim, work[i].rm), (work_op_t) work[i].op);
        sim_trace (sim, self->proc.name, "does %s of %s at %s", work_name (job->op),
                   sim_tx_name (sim_tx_get (sim, &slot->gtrid)), work[i].rm);
        if (s_own (job)->has_vote) {
            s_tell_vote (sim, job);
            continue;
        }
        if (job->op == WORK_COMMIT_ONE_PHASE)
            sim_abandon_give_up (sim, self, index);
        job->request.link.lock = work[i].lock;
        if (!s_ends_work (job->op) && !work[i].prepared) {
            job->request.work.op = WORK_END;
            job->request.work.commit = job->op == WORK_COMMIT;
        }
        s_launch (sim, job);
    }
}

void sim_enlisted_lose (sim_t *sim, const sim_client_t *self, const sim_slot_t *slot)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i]) {
            if (!branch->client_attached || branch->holder != &self->proc)
                continue;
            if (!slot || branch->token == slot->own[i].token)
                sim_rm_lose_client (sim, branch);
        }
}
