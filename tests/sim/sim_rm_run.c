/* A resource manager's answers to what an agent's workers ask. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_agent.h"
#include "sim_check.h"
#include "sim_rm.h"
#include "sim_trace.h"

/* The connection's own branch, if it is still there. */
static bool s_owns (const sim_branch_t *branch, const sim_request_t *request)
{
    return branch && branch->server_attached && branch->client_attached && request->session &&
           branch->session == request->session;
}

static uint8_t s_lost (work_done_t *result)
{
    result->connection_lost = true;
    return WORK_LOST;
}

/* --- statements and prepare --------------------------------------------------------- */

static sim_branch_t *s_start_branch (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_tx_t *tx = sim_tx_get (sim, &request->work.gtrid);
    sim_branch_t *branch = mem_calloc (1, sizeof *branch);
    branch->tx = tx;
    branch->rm = self;
    branch->token = request->work.token;
    branch->number = ++self->numbers;
    branch->began_at = sim->now;
    branch->born_position = sim_rm_write (sim, self);
    branch->session = request->session;
    branch->owned = request->owner != NULL;
    branch->elsewhere = request->elsewhere;
    /* Its agent names the copy that it knew when the branch began. */
    branch->identity_lost = request->owner ? request->unseen : self->scanned_life != self->proc.life;
    branch->session_agent = request->owner ? request->owner->number : request->agent->proc.number;
    branch->session_life = request->owner ? request->owner->life : request->agent_life;
    branch->server_attached = branch->client_attached = true;
    list_append (&tx->branches, &branch->node);
    list_append (&self->live, &branch->rm_node);
    return branch;
}

static uint8_t s_prepare (sim_t *sim, sim_rm_t *self, sim_request_t *request, sim_branch_t *branch)
{
    if (!s_owns (branch, request) || branch->state != SIM_BRANCH_ACTIVE)
        return s_lost (&request->result);
    if ((branch->failed && self->kind == SIM_RM_PGSQL) || sim_strikes (sim, SIM_FAULT_PREPARE_REFUSED)) {
        sim_rm_roll_back (sim, branch, true);
        return WORK_ROLLED_BACK;
    }
    if (!branch->wrote)
        return WORK_READ_ONLY;
    if (self->last && branch->marked) { /* the key of an aborted marker is taken */
        sim_rm_roll_back (sim, branch, true);
        return WORK_ROLLED_BACK;
    }
    branch->state = SIM_BRANCH_PREPARED;
    /* One application in three has said SET ROLE; its library prepares under the role that enlisted. */
    branch->other_role = branch->owned && self->kind == SIM_RM_PGSQL && branch->session % 3 == 0 &&
                         MUTANT (PREPARED_UNDER_ANY_ROLE);
    branch->prepared_at = sim->now;
    branch->prepared_position = self->forced = sim_rm_write (sim, self);
    sim_check_prepared (sim, branch);
    bool has_position = !branch->owned || self->kind == SIM_RM_PGSQL; /* the library gets no GTID */
    sim_rm_evidence (self, branch, has_position ? self->position : 0, request->result.evidence);
    if (self->last) {
        branch->marked = true;
        sim_check_last (sim, branch);
        return WORK_OK; /* and nobody ends it by hand */
    }
    if (sim_strikes (sim, SIM_FAULT_STRANGER))
        sim_rm_expect_meddling (sim, branch, 20 * SIM_MS);
    return WORK_OK;
}

static uint8_t s_exec (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    work_done_t *result = &request->result;
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    result->prepare_status = WORK_ROLLED_BACK;
    if (request->work.first && branch) {
        sim_violation (sim, "recreated", "%s starts a branch again", self->proc.name);
        return WORK_ERROR;
    }
    if (request->work.first)
        branch = s_start_branch (sim, self, request);
    else if (!s_owns (branch, request) || branch->state != SIM_BRANCH_ACTIVE)
        return s_lost (result);
    sim_statement_t statement;
    if (blob_size (request->work.body) != sizeof statement) { /* a hostile peer's */
        error_set (&result->error, TXC_ERM, "syntax error");
        return WORK_ERROR;
    }
    memcpy (&statement, blob_data (request->work.body), sizeof statement);
    if (sim_strikes (sim, SIM_FAULT_STATEMENT_ROLLED_BACK)) {
        error_set (&result->error, TXC_ERM, "deadlock detected");
        sim_rm_roll_back (sim, branch, true);
        return WORK_ROLLED_BACK;
    }
    if (branch->failed || sim_strikes (sim, SIM_FAULT_STATEMENT_ERROR) || request->cancelled) {
        error_set (&result->error, TXC_ERM, "the statement failed");
        branch->failed = true;
        return WORK_ERROR;
    }
    ASSERT (branch->n_statements < SIM_STATEMENTS_MAX);
    sim_check_statement (sim, branch, &statement, request->incarnation);
    branch->statements[branch->n_statements++] = statement;
    branch->wrote |= statement.writes;
    result->body = blob_new (&statement.id, sizeof statement.id);
    sim_rm_evidence (self, branch, 0, result->evidence);
    if (request->work.flags & FLAG_LAST)
        result->prepare_status = s_prepare (sim, self, request, branch);
    return WORK_OK;
}

/* --- ends ------------------------------------------------------------------------------ */

/* True if a branch that is listed cannot be ended through this request now. */
static bool s_is_held (sim_t *sim, const sim_rm_t *self, const sim_branch_t *branch,
                       const sim_request_t *request)
{
    if (self->kind == SIM_RM_MYSQL && branch->server_attached && !s_owns (branch, request))
        return true;
    return sim_strikes (sim, SIM_FAULT_RM_RETRY);
}

static uint8_t s_end_prepared (sim_t *sim, sim_rm_t *self, sim_request_t *request, sim_branch_t *branch,
                               bool commit)
{
    if (branch && branch->foreign && branch->state == SIM_BRANCH_PREPARED)
        sim_check_foreign (sim, branch, work_name (request->work.op));
    if (!branch || branch->state != SIM_BRANCH_PREPARED)
        return MUTANT (ABSENT_IS_OK) ? WORK_OK : WORK_ABSENT;
    if (branch->other_role && !request->owner)
        return WORK_ERROR;
    if (self->last && !commit) {
        request->result.heur = HEUR_COMMITTED;
        if (!branch->operated && !branch->tx->operated && !sim->restored)
            sim_violation (sim, "torn", "%s is to roll back what it has committed as the last resource",
                           self->proc.name);
        branch->operated = true; /* it is no longer listed as what waits for its end */
        sim_rm_commit (sim, branch);
        return WORK_HEURISTIC;
    }
    if (s_is_held (sim, self, branch, request))
        return MUTANT (LISTED_IS_DONE) ? WORK_OK : WORK_RETRY;
    if (commit)
        sim_rm_commit (sim, branch);
    else
        sim_rm_roll_back (sim, branch, true);
    return WORK_OK;
}

static uint8_t s_commit (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    if (!request->work.read_only)
        return s_end_prepared (sim, self, request, branch, true);
    if (!s_owns (branch, request) || branch->state != SIM_BRANCH_ACTIVE)
        return s_lost (&request->result);
    sim_rm_commit (sim, branch);
    return WORK_OK;
}

static uint8_t s_roll_back (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    if (s_owns (branch, request) && branch->state == SIM_BRANCH_ACTIVE) {
        sim_rm_roll_back (sim, branch, true);
        return WORK_OK;
    }
    return s_end_prepared (sim, self, request, branch, false);
}

static uint8_t s_commit_one_phase (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    if (!s_owns (branch, request) || branch->state != SIM_BRANCH_ACTIVE)
        return s_lost (&request->result);
    if ((branch->failed && self->kind == SIM_RM_PGSQL) || sim_strikes (sim, SIM_FAULT_PREPARE_REFUSED)) {
        sim_rm_roll_back (sim, branch, true);
        return WORK_ROLLED_BACK;
    }
    branch->one_phase = true;
    sim_rm_commit (sim, branch);
    return WORK_OK;
}

static uint8_t s_unpin (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    if (s_owns (branch, request))
        sim_rm_close_session (sim, self, branch);
    return WORK_OK;
}

/* --- looking ---------------------------------------------------------------------------- */

/* The session of an application that the evidence names may serve another transaction by now.  age_us: only
 * if that is so old. */
static void s_end_session (sim_t *sim, sim_rm_t *self, const char *evidence, uint64_t age_us)
{
    uint64_t session = sim_rm_session (evidence);
    LIST_EACH (&self->live, link)
    {
        sim_branch_t *branch = CONTAINER (link, sim_branch_t, rm_node);
        if (session && branch->owned && branch->session == session && sim->now - branch->began_at >= age_us)
            sim_rm_close_session (sim, self, branch);
    }
}

static uint8_t s_fence_and_look (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    request->result.connection_lost = true;
    /* Whose session it was the evidence says, or the agent's own connection. */
    bool named = (request->work.evidence[0] && !(branch && branch->owned)) ||
                 (branch && branch->session_agent == request->agent->proc.number);
    if (branch && named && !MUTANT (NO_FENCE))
        sim_rm_close_session (sim, self, branch);
    if (!MUTANT (NO_FENCE))
        s_end_session (sim, self, request->work.evidence, 0);
    if (branch && !MUTANT (NO_FENCE)) { /* the connection whose request was lost goes, too */
        branch->fenced_life = request->agent_life;
        branch->fenced_at = sim->now;
    }
    if (self->last && request->work.refuse && branch && branch->state == SIM_BRANCH_ACTIVE)
        branch->marked = true;
    if (!branch || branch->state != SIM_BRANCH_PREPARED)
        return WORK_ABSENT;
    if (self->kind == SIM_RM_PGSQL) /* XA RECOVER names no session and no position */
        sim_rm_evidence (self, branch, self->position, request->result.evidence);
    return WORK_OK;
}

static uint8_t s_end_owner (sim_t *sim, sim_rm_t *self, const sim_request_t *request)
{
    sim_branch_t *branch = sim_rm_branch (sim, self, &request->work);
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    if (branch)
        sim_rm_close_session (sim, self, branch);
    return WORK_OK;
}

static uint8_t s_end_stalled (sim_t *sim, sim_rm_t *self, const sim_request_t *request)
{
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    s_end_session (sim, self, request->work.evidence, request->work.age_ms * SIM_MS);
    return WORK_OK;
}

/* As perform.c does it. */
static void s_position (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    request->result.position = sim_rm_write (sim, self);
    request->result.went_back = request->result.position < request->work.position;
}

/* What the plugin makes of the RM's list: the prepared branches with our formatID under this RM's own name.
 */
static uint8_t s_scan (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    work_done_t *result = &request->result;
    request->found = mem_calloc (SIM_FOUND_MAX, sizeof *request->found);
    LIST_EACH (&self->live, link)
    {
        const sim_branch_t *branch = CONTAINER (link, sim_branch_t, rm_node);
        if (branch->state != SIM_BRANCH_PREPARED || branch->other_rm || branch->elsewhere ||
            result->n_found == SIM_FOUND_MAX)
            continue;
        found_t *found = &request->found[result->n_found++];
        found->gtrid = branch->tx->gtrid;
        found->token = branch->token;
        if (self->kind == SIM_RM_PGSQL && !self->service)
            found->age_ms = (sim->now - branch->prepared_at) / SIM_MS + 1;
        if (self->kind == SIM_RM_PGSQL && !self->service)
            sim_rm_evidence (self, branch, self->position, found->evidence);
    }
    result->found = request->found;
    sim_rm_identity (self, result->identity);
    if (!self->service)
        s_position (sim, self, request);
    result->reconnected = self->scanned_life != self->proc.life || self->scanned_by != request->agent_life;
    request->server_life = self->proc.life;
    return WORK_OK;
}

void sim_rm_scanned (sim_rm_t *self, const sim_request_t *request)
{
    self->scanned_life = request->server_life;
    self->scanned_by = request->agent_life;
}

static bool s_lacks_any (const blob_t *answer)
{
    part_t part;
    bool any = false;
    for (size_t at = 0; at + sizeof part <= blob_size (answer); at += sizeof part) {
        memcpy (&part, (const char *) blob_data (answer) + at, sizeof part);
        any |= part.here == PART_LOST;
    }
    return any;
}

/* What WORK_VERIFY finds missing is only named by the comparison that follows. */
void sim_rm_compared (sim_rm_t *self, const sim_request_t *request)
{
    if (request->work.op == WORK_VERIFY && s_lacks_any (request->result.body))
        return;
    self->unseen = self->unseen && request->server_life != self->proc.life;
}

static uint8_t s_recover (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    self->fenced_life = request->agent_life - 1;
    LIST_EACH (&self->live, link)
    {
        sim_branch_t *branch = CONTAINER (link, sim_branch_t, rm_node);
        if (branch->session_agent == request->agent->proc.number &&
            branch->session_life < request->agent_life)
            sim_rm_close_session (sim, self, branch);
        bool ours = branch->state == SIM_BRANCH_PREPARED && !branch->foreign && !self->last;
        if (ours && !sim->healed && sim->enabled[SIM_FAULT_STRANGER] && sim_percent (sim, 40)) {
            sim_count (sim, SIM_FAULT_STRANGER);
            sim_rm_expect_meddling (sim, branch, 5 * SIM_MS);
        }
    }
    return s_scan (sim, self, request);
}

static uint8_t s_run (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    if (self->service && request->work.op != WORK_RECOVER && request->work.op != WORK_SCAN)
        return sim_service_run (sim, self, request);
    const sim_branch_t *branch = sim_enlisted ? sim_rm_branch (sim, self, &request->work) : NULL;
    if (branch && branch->elsewhere && !request->owner)
        return request->work.op == WORK_EVIDENCE ? WORK_UNKNOWN : WORK_ABSENT;
    switch (request->work.op) {
    case WORK_EXEC:
        return s_exec (sim, self, request);
    case WORK_PREPARE:
        return s_prepare (sim, self, request, sim_rm_branch (sim, self, &request->work));
    case WORK_COMMIT:
        return s_commit (sim, self, request);
    case WORK_COMMIT_ONE_PHASE:
        return s_commit_one_phase (sim, self, request);
    case WORK_ROLLBACK:
        return s_roll_back (sim, self, request);
    case WORK_UNPIN:
        return s_unpin (sim, self, request);
    case WORK_FENCE_AND_LOOK:
        return s_fence_and_look (sim, self, request);
    case WORK_END_OWNER:
        return s_end_owner (sim, self, request);
    case WORK_END_STALLED:
        return s_end_stalled (sim, self, request);
    case WORK_EVIDENCE:
        s_position (sim, self, request);
        return sim_rm_look_for_evidence (sim, self, request);
    case WORK_RECOVER:
        return s_recover (sim, self, request);
    case WORK_SCAN:
        return s_scan (sim, self, request);
    case WORK_COMPARE:
    case WORK_VERIFY:
        return sim_rm_compare (sim, self, request);
    default:
        NEVER();
    }
}

void sim_rm_run (sim_t *sim, sim_rm_t *self, sim_request_t *request)
{
    work_done_t *result = &request->result;
    request->done = true;
    result->op = request->work.op;
    result->rm = request->work.rm;
    result->branch = request->work.branch;
    result->scan = request->work.scan;
    result->status = s_run (sim, self, request);
    if (result->status == WORK_LOST)
        error_set (&result->error, TXC_ERMFAIL, "no connection");
}
