/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_enlisted.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/branch/script.h"
#include "sim_abandon.h"
#include "sim_faults.h"
#include "sim_session.h"
#include "sim_sql.h"
#include "sim_trace.h"

typedef enum offer_state : uint8_t {
    OFFER_NONE,      /* The connection was enlisted, or its offer is reported. */
    OFFER_OPEN,      /* The core waits for the report. */
    OFFER_VOTED,     /* The same, and the first step of the prepare has run. */
    OFFER_UNREPORTED /* The report is lost. */
} offer_state_t;

typedef struct sim_connection {
    script_t script;
    script_t foreseen;
    sim_rm_t *rm;
    sim_link_t link;
    sim_driver_t driver;
    bool is_elsewhere; /* it leads to another database */
    bool is_running;   /* a step is under way */
    offer_state_t offer;
    txc_sql_reply_t vote; /* OFFER_VOTED */
} sim_connection_t;

typedef enum job_kind : uint8_t {
    JOB_STATEMENT,
    JOB_STEP,
    JOB_OFFERED_BEGIN,
    JOB_OFFERED_PREPARE
} job_kind_t;

/* A request on one of the application's connections. */
typedef struct s_job {
    job_kind_t kind;
    sim_request_t request;
    txc_sql_reply_t reply; /* of a step */
    sim_client_t *client;
    uint32_t slot, generation, issued;
    bool lose_answer;
} s_job_t;

static void s_launch (sim_t *sim, s_job_t *job);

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

static bool s_has_succeeded (const txc_sql_reply_t *reply)
{
    return !reply->lost && script_ok (reply);
}

/* Returns the record of the connection's branch, or NULL if no step has been sent. */
static sim_branch_t *s_branch (const sim_t *sim, const sim_slot_t *slot, const sim_connection_t *connection)
{
    return sim_branch_find (sim, &slot->gtrid, connection->rm->proc.name, connection->script.key.token);
}

/* --- jobs ---------------------------------------------------------------------------- */

static s_job_t *s_job (sim_client_t *self, uint32_t index, const sim_connection_t *connection,
                       job_kind_t kind)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    s_job_t *job = mem_calloc (1, sizeof *job);
    job->kind = kind;
    job->client = self;
    job->slot = index;
    job->generation = slot->generation;
    job->request.rm = connection->rm;
    job->request.work.id = (branch_id_t){.gtrid = slot->gtrid, .token = connection->script.key.token};
    job->request.sender = &self->proc;
    job->request.sender_life = self->proc.life;
    job->request.link = connection->link;
    job->request.link.lock = connection->script.lock;
    job->request.pinned = true;
    return job;
}

static void s_send_statement (sim_t *sim, sim_client_t *self, uint32_t index,
                              const sim_connection_t *connection, uint32_t issued)
{
    s_job_t *job = s_job (self, index, connection, JOB_STATEMENT);
    job->issued = issued;
    job->request.work.op = WORK_EXEC;
    job->request.work.body = sim_sql_pack (&sim_tx_get (sim, &s_slot (job)->gtrid)->issued[issued].statement);
    s_own (job)->begun = true;
    s_launch (sim, job);
}

static void s_send_step (sim_t *sim, sim_client_t *self, uint32_t index, sim_connection_t *connection,
                         job_kind_t kind)
{
    const script_t *script = kind == JOB_OFFERED_PREPARE ? &connection->foreseen : &connection->script;
    s_job_t *job = s_job (self, index, connection, kind);
    job->request.work.op = script->op;
    job->request.work.body = sim_session_pack (&script->step);
    job->request.is_step = true;
    job->request.reply = &job->reply;
    connection->is_running = true;

    sim_branch_t *branch = sim_branch_get (sim, connection->rm, &s_slot (job)->gtrid, script->key.token);
    if (script->op == SCRIPT_BEGIN) {
        s_own (job)->token = branch->token;
        branch->unclaimed = s_slot (job)->depth > 0;
        branch->session.driver = connection->driver;
        branch->session.is_elsewhere = connection->is_elsewhere;
    }
    if (script->op == WORK_COMMIT_ONE_PHASE)
        branch->ap_commit = branch->tx->one_phase_sent = true;
    if (script->op == WORK_COMMIT_ONE_PHASE && branch->is_early)
        sim_violation (sim, "one-phase-of-prepared", "%s must commit a branch in one phase after its prepare",
                       self->proc.name);
    s_launch (sim, job);
}

/* --- the way back ------------------------------------------------------------------ */

/* MariaDB and XA go on after a failed statement, so there the program tells the library of the failure. */
static void s_statement_done (sim_t *sim, s_job_t *job)
{
    uint8_t status = job->request.result.status;
    if (status == WORK_ERROR && sim_session_dialect (job->request.rm) != TXC_DIALECT_POSTGRESQL) {
        client_event_t event = {
            .op = OP_SET_ROLLBACK_ONLY, .tx = s_slot (job)->tx, .error = &(errinfo_t){.code = TXC_ERM}};
        s_slot (job)->waiting++;
        sim_client_do (sim, job->client, &event, job->slot, 0, NULL);
    }
    if (!s_is_gone (job))
        sim_client_ran (sim, job->client, job->slot, job->issued, status == WORK_OK);
}

/* Notes what the library must know from a reply that it gets. */
static void s_note_reply (const sim_t *sim, sim_slot_t *slot, const sim_connection_t *connection,
                          const txc_sql_reply_t *reply)
{
    slot->failed |= reply->warned != 0;
    slot->own_commit |= !reply->lost && s_branch (sim, slot, connection)->by_library;
}

/* True if the replies that the core is about to get keep the promise of is_last. */
static bool s_are_last (const sim_slot_t *slot)
{
    for (uint32_t i = 0; i < SIM_RMS_MAX; i++) {
        const sim_connection_t *connection = slot->own[i].connection;
        if (!connection || connection->script.turn != TURN_REPLY)
            continue;
        const txc_step_t *step = &connection->script.step;
        if (!step->is_last || !s_has_succeeded (&step->reply) || step->reply.warned)
            return false;
    }
    return !sim_enlisted_has_steps (slot);
}

static void s_step_done (sim_t *sim, s_job_t *job)
{
    sim_slot_t *slot = s_slot (job);
    sim_connection_t *connection = s_own (job)->connection;
    txc_step_t *step = &connection->script.step;
    step->reply = job->reply;
    if (connection->driver.is_binding && step->n_sqls > 1 && sim_percent (sim, 30))
        step->reply.n_values = 0;
    connection->script.turn = TURN_REPLY;
    s_note_reply (sim, slot, connection, &step->reply);
    if (slot->hangs || (connection->driver.is_binding && sim_enlisted_has_steps (slot)))
        return;

    bool is_enlisting = slot->state == SIM_SLOT_EXECUTING;
    client_event_t event = {.op = OP_REPLIES, .tx = slot->tx, .timeout_ms = slot->end_timeout};
    slot->was_promised = s_are_last (slot);
    sim_client_continue (sim, job->client, &event, job->slot, is_enlisting ? OP_ENLIST : slot->end_op);
}

static void s_offered_begin_done (sim_t *sim, s_job_t *job)
{
    sim_connection_t *connection = s_own (job)->connection;
    if (s_has_succeeded (&job->reply)) {
        s_send_statement (sim, job->client, job->slot, connection, s_slot (job)->enlisting);
        return;
    }

    connection->offer = OFFER_NONE;
    client_event_t event = {.op = OP_OFFER_END,
                            .tx = s_slot (job)->tx,
                            .enlist = {.script = &connection->script, .begin = &job->reply}};
    sim_client_continue (sim, job->client, &event, job->slot, OP_ENLIST);
}

static void s_on_voted (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    sim_slot_t *slot = sim_client_slot (self, (uint32_t) event->a);
    if (slot->generation == event->b && --slot->waiting == 0)
        sim_client_advance (sim, self, (uint32_t) event->a);
}

/* The application reports the reply with its commit, which can be long after the prepare. */
static void s_keep_vote (sim_t *sim, const s_job_t *job)
{
    s_own (job)->connection->vote = job->reply;
    sim_proc_t *proc = &job->client->proc;
    uint64_t most_us = !sim->calm && sim_percent (sim, 30) ? 4 * SIM_S : 300; /* calm worlds limit pauses */
    sim_event_t *event = sim_after (sim, sim_between (sim, 1, most_us), proc, proc->life, s_on_voted);
    event->a = job->slot;
    event->b = job->generation;
}

static void s_on_answer (sim_t *sim, sim_event_t *event)
{
    s_job_t *job = event->data;
    if (s_is_gone (job))
        return;
    if (sim_proc_stopped (sim, &job->client->proc)) {
        event->drop = NULL;
        s_later (sim, job, sim_proc_stopped (sim, &job->client->proc), s_on_answer);
        return;
    }

    sim_connection_t *connection = s_own (job)->connection;
    connection->is_running = false;
    if (job->request.result.connection_lost)
        connection->link.server = NULL;

    switch (job->kind) {
    case JOB_STATEMENT:
        s_statement_done (sim, job);
        break;
    case JOB_STEP:
        s_step_done (sim, job);
        break;
    case JOB_OFFERED_BEGIN:
        s_offered_begin_done (sim, job);
        break;
    case JOB_OFFERED_PREPARE:
        s_keep_vote (sim, job);
        break;
    }
}

/* With --enlisted, some one-phase commits, or their answers, come after the transaction's time-out. */
static bool s_is_delayed (sim_t *sim, const s_job_t *job)
{
    if (!sim_enlisted || sim->healed || !sim->enabled[SIM_FAULT_HOST_VANISHED])
        return false;
    return job->request.work.op == WORK_COMMIT_ONE_PHASE && sim_percent (sim, 15);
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
    job->reply = (txc_sql_reply_t){.lost = 1};
    sim_rm_lose_client (sim, sim_rm_branch (sim, &job->request));
    s_answer (sim, job);
}

/* --- the way there ------------------------------------------------------------------- */

/* With --enlisted, faults often strike between two steps of an owner. */
static void s_strike (sim_t *sim, const s_job_t *job)
{
    if (!sim_enlisted || sim->healed)
        return;
    uint8_t op = job->request.work.op;
    if (op == WORK_COMMIT && sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 3))
        sim_rm_fail_over (sim, job->request.rm);
    /* After a lapse, the sweep can delete the marker for which the library is about to ask. */
    bool will_ask = op == WORK_COMMIT_ONE_PHASE && job->lose_answer;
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
    if (!sim_rm_is_connected (request) || branch->session.is_closed) {
        s_lose (sim, job);
        return;
    }

    sim_rm_run (sim, request);
    bool may_undo = job->kind == JOB_STATEMENT && request->result.status == WORK_OK && branch->marked;
    if (may_undo && sim_strikes (sim, SIM_FAULT_STATEMENT_ROLLED_BACK))
        sim_session_my_undo (sim, branch);

    /* A request still runs if its application has ended meanwhile.  The server notices that afterwards. */
    if (job->lose_answer || s_is_gone (job) || request->result.status == WORK_LOST)
        s_lose (sim, job);
    else
        s_answer (sim, job);
}

/* With --enlisted, a one-phase commit often loses its connection, because few transactions have one. */
static bool s_loses (sim_t *sim, const s_job_t *job, sim_fault_t fault)
{
    bool is_one_phase = job->request.work.op == WORK_COMMIT_ONE_PHASE;
    if (!sim_enlisted || !is_one_phase || !sim->enabled[fault] || sim->healed || !sim_percent (sim, 30))
        return sim_strikes (sim, fault);
    sim_count (sim, fault);
    return true;
}

static void s_launch (sim_t *sim, s_job_t *job)
{
    sim_request_t *request = &job->request;
    if (!request->link.server || sim_strikes (sim, SIM_FAULT_CONNECTION_LOST_BEFORE)) {
        s_lose (sim, job);
        return;
    }
    if (request->work.op != WORK_EXEC && s_loses (sim, job, SIM_FAULT_CONNECTION_LOST_LATE)) {
        sim_rm_expect_late (sim, request);
        s_lose (sim, job);
        return;
    }

    job->lose_answer = s_loses (sim, job, SIM_FAULT_CONNECTION_LOST_AFTER);
    /* A former primary is slow, so that the leader can choose another agent before the branch votes. */
    bool is_former = request->link.server != request->rm->primary;
    bool is_slow = sim_enlisted && is_former && request->work.op == WORK_PREPARE && sim_percent (sim, 50);
    is_slow |= s_is_delayed (sim, job);
    s_later (sim, job, is_slow ? sim_between (sim, SIM_S, 4 * SIM_S) : sim_between (sim, 10, 300),
             s_on_arrive);
}

/* --- enlisting ------------------------------------------------------------------------- */

static bool s_only_reads (const sim_slot_t *slot, const sim_rm_t *rm)
{
    for (uint32_t i = 0; i < slot->n_statements; i++)
        if (slot->plan[i].rm == rm->proc.index && slot->plan[i].statement.writes)
            return false;
    return true;
}

static sim_driver_t s_driver (const sim_client_t *self, const sim_rm_t *rm)
{
    uint64_t bits = mix64 (self->config.seed ^ rm->database);
    return (sim_driver_t){.is_binding = self->config.seed & 1,
                          .is_pooled = bits % 8 == 0,
                          .is_owner = bits >> 8 & 1,
                          .is_unwatched = bits >> 9 & 1,
                          .pipelines = bits >> 10 & 1,
                          .roles = (uint8_t) ((bits >> 16) % 3)};
}

/* Takes a connection from the application's pool.  While there are two primaries, the pool has connections to
 * both.  kind: of an offer, or 0. */
static sim_connection_t *s_connect (sim_t *sim, sim_client_t *self, sim_slot_t *slot, sim_rm_t *rm,
                                    uint64_t kind)
{
    sim_connection_t *connection = slot->own[rm->proc.index].connection = mem_calloc (1, sizeof *connection);
    sim_server_t *server = sim_rm_other (rm) && sim_percent (sim, 50) ? sim_rm_other (rm) : rm->primary;
    connection->rm = rm;
    connection->link = kind ? self->pools[rm->proc.index].link : sim_rm_connect (server, 0);
    connection->driver = s_driver (self, rm);
    connection->is_elsewhere =
        !kind && rm->kind == SIM_RM_MYSQL && sim_enlisted && !sim->calm && sim_percent (sim, 4);

    bool is_read_only_root = slot->is_read_only && slot->depth == 0;
    txc_connection_t facts = {.dialect = sim_session_dialect (rm),
                              .read_only =
                                  is_read_only_root || (s_only_reads (slot, rm) && sim_percent (sim, 50)),
                              .pipelines = kind || connection->driver.pipelines,
                              .session = kind ? kind : (uint64_t) SIM_SESSION_PID << 32 | server->life,
                              .is_writable = true,
                              .is_unwatched = kind || connection->driver.is_unwatched};
    script_init (&connection->script, rm->proc.name, &facts);
    connection->script.is_read_only_root = is_read_only_root;
    return connection;
}

static void s_disconnect (sim_own_t *own)
{
    free (own->connection);
    own->connection = nullptr;
}

void sim_enlisted_exec (sim_t *sim, sim_client_t *self, uint32_t index, sim_rm_t *rm, uint32_t issued)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    sim_own_t *own = &slot->own[rm->proc.index];
    slot->enlisting = issued;
    if (own->begun)
        s_send_statement (sim, self, index, own->connection, issued);
    else if (own->connection)
        s_send_step (sim, self, index, own->connection, JOB_OFFERED_BEGIN);
    else {
        client_event_t event = {
            .op = OP_ENLIST, .tx = slot->tx, .enlist.script = &s_connect (sim, self, slot, rm, 0)->script};
        sim_client_do (sim, self, &event, index, 0, NULL);
    }
}

void sim_enlisted_completed (sim_t *sim, sim_client_t *self, uint32_t index, int code)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (code == CLIENT_STEPS) {
        sim_enlisted_run_steps (sim, self, index, 100);
        return;
    }
    if (code != TXC_OK) {
        sim_client_ran (sim, self, index, slot->enlisting, false);
        return;
    }

    const sim_rm_t *rm = sim_rm_named (sim, sim_tx_get (sim, &slot->gtrid)->issued[slot->enlisting].rm);
    sim_connection_t *connection = slot->own[rm->proc.index].connection;
    s_send_statement (sim, self, index, connection, slot->enlisting);

    self->pools[rm->proc.index].link = connection->link;
    client_event_t event = {.op = OP_KIND, .enlist.script = &connection->script};
    sim_client_do (sim, self, &event, index, rm->proc.index, NULL);
}

/* --- offers ---------------------------------------------------------------------------- */

void sim_enlisted_offer (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    for (uint32_t i = 0; i < sim->n_rms && self->proc.up; i++) {
        const sim_link_t *link = &self->pools[i].link;
        bool has_kind = self->pools[i].kind && link->life == link->server->life;
        if (!slot->own[i].wanted || !has_kind || sim_percent (sim, 10))
            continue;

        sim_connection_t *connection = s_connect (sim, self, slot, sim->rms[i], self->pools[i].kind);
        connection->offer = OFFER_OPEN;
        client_event_t event = {.op = OP_OFFER,
                                .tx = slot->tx,
                                .enlist = {.script = &connection->script, .foreseen = &connection->foreseen}};
        sim_client_do (sim, self, &event, index, 0, NULL);
        if (self->proc.up && connection->script.turn != TURN_OFFERED)
            s_disconnect (&slot->own[i]);
    }
}

static void s_prepare_early (sim_t *sim, sim_client_t *self, uint32_t index, sim_connection_t *connection)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    sim_branch_t *branch = s_branch (sim, slot, connection);
    branch->is_early = true;
    branch->early_epoch = sim->newest_epoch;
    connection->offer = OFFER_VOTED;
    slot->waiting++;
    sim_trace (sim, self->proc.name, "prepares early at %s", connection->rm->proc.name);
    s_send_step (sim, self, index, connection, JOB_OFFERED_PREPARE);
}

static void s_report_offer (sim_t *sim, sim_client_t *self, uint32_t index, const sim_own_t *own)
{
    static const txc_sql_reply_t success = {};
    sim_slot_t *slot = sim_client_slot (self, index);
    sim_connection_t *connection = own->connection;
    client_event_t event = {.op = OP_OFFER_END, .tx = slot->tx, .enlist.script = &connection->script};
    if (own->begun)
        event.enlist.begin = &success;
    if (connection->offer == OFFER_VOTED) {
        event.enlist.prepare = &connection->vote;
        s_note_reply (sim, slot, connection, &connection->vote);
    }
    connection->offer = OFFER_NONE;
    sim_client_do (sim, self, &event, index, 0, NULL);
}

bool sim_enlisted_end_offers (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    bool prepares = !slot->failed && sim_percent (sim, 70);
    for (uint32_t i = 0; i < sim->n_rms && self->proc.up; i++) {
        sim_connection_t *connection = slot->own[i].connection;
        offer_state_t offer = connection ? connection->offer : OFFER_NONE;
        if (offer == OFFER_VOTED && !sim->calm && sim_percent (sim, 10)) {
            connection->offer = OFFER_UNREPORTED;
            slot->failed = true;
        } else if (offer == OFFER_OPEN && slot->own[i].begun && prepares && connection->script.step.next)
            s_prepare_early (sim, self, index, connection);
        else if (offer == OFFER_OPEN || offer == OFFER_VOTED)
            s_report_offer (sim, self, index, &slot->own[i]);
    }
    return !self->proc.up || slot->waiting > 0;
}

/* --- the end ---------------------------------------------------------------------------- */

/* The database refuses that COMMIT and rolls the branch back, unless CLOSE ALL came first.  Then the work
 * commits, without a marker. */
void sim_enlisted_stray_commit (sim_t *sim, sim_slot_t *slot)
{
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        sim_connection_t *connection = slot->own[i].connection;
        sim_branch_t *branch = slot->own[i].begun ? s_branch (sim, slot, connection) : nullptr;
        if (!branch || !branch->session.has_cursor || !branch->client_attached || branch->is_early)
            continue;
        if (!branch->wrote || branch->failed || !sim_strikes (sim, SIM_FAULT_OWN_COMMIT))
            continue;

        bool is_refused = !connection->driver.is_pooled && sim_percent (sim, 60);
        connection->script.last_error = sim_session_pg_commit_by_program (sim, branch, !is_refused);
        slot->was_refused |= is_refused;
    }
}

void sim_enlisted_run_steps (sim_t *sim, sim_client_t *self, uint32_t index, uint32_t percent)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (!sim_enlisted_has_steps (slot))
        sim_violation (sim, "no-work", "%s is told that there are steps, there are none", self->proc.name);

    uint32_t n = 0, n_one_phase = 0;
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        sim_connection_t *connection = slot->own[i].connection;
        if (!connection || connection->script.turn != TURN_STEP)
            continue;
        bool is_one_phase = connection->script.step.phase == TXC_PHASE_ONE_PHASE;
        n++;
        n_one_phase += is_one_phase;
        if (connection->is_running || (percent < 100 && !sim_percent (sim, percent)))
            continue;

        if (is_one_phase)
            sim_abandon_give_up (sim, self, index);
        s_send_step (sim, self, index, connection, JOB_STEP);
    }
    if (n > 1 && n_one_phase > 0)
        sim_violation (sim, "locks-released-early", "%s must end a reader while its writer commits",
                       self->proc.name);
}

bool sim_enlisted_has_steps (const sim_slot_t *slot)
{
    for (uint32_t i = 0; i < SIM_RMS_MAX; i++)
        if (slot->own[i].connection && slot->own[i].connection->script.turn == TURN_STEP)
            return true;
    return false;
}

static void s_check_connection (sim_t *sim, const sim_slot_t *slot, const sim_connection_t *connection)
{
    const sim_branch_t *branch = s_branch (sim, slot, connection);
    if (!branch || connection->offer == OFFER_UNREPORTED)
        return;

    const script_t *script = &connection->script;
    if (script->is_reusable && (!connection->link.server || !sim_session_is_clean (branch)))
        sim_violation (sim, "dirty-connection", "the connection of %s is called reusable, and is not",
                       sim_branch_name (branch));
    if (branch->client_attached && sim_branch_state (branch) == SIM_BRANCH_ACTIVE)
        sim_violation (sim, "left-open", "%s stays open on its connection", sim_branch_name (branch));
}

void sim_enlisted_check (sim_t *sim, sim_slot_t *slot, const completion_t *completion)
{
    /* After the time-out, the core can have left the commit to the agent. */
    bool is_in_time = sim->now < sim_tx_get (sim, &slot->gtrid)->has_time_until;
    bool is_broken =
        completion->code == CLIENT_STEPS || completion->code == TXC_ROLLED_BACK || completion->code < 0;
    if (slot->was_promised && is_in_time && is_broken)
        sim_violation (sim, "broken-promise", "the last steps of %s have succeeded, but it is not committed",
                       sim_tx_name (sim_tx_get (sim, &slot->gtrid)));
    slot->was_promised = false;

    for (uint32_t i = 0; completion->number == STAGE_ENDED && i < sim->n_rms; i++)
        if (slot->own[i].connection)
            s_check_connection (sim, slot, slot->own[i].connection);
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

void sim_enlisted_free (sim_slot_t *slot)
{
    slot->was_promised = false;
    for (uint32_t i = 0; i < SIM_RMS_MAX; i++)
        s_disconnect (&slot->own[i]);
}
