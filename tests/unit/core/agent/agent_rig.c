/* SPDX-License-Identifier: Apache-2.0 */
#include "agent_rig.h"

#include "base/mem.h"
#include "core/protocol/numbers.h"
#include "../../test.h"

int rig_setup (void **state)
{
    rig_t *self = mem_calloc (1, sizeof *self);
    self->now_ms = 1000000;
    self->epoch = (epoch_t){4, 1};
    self->config =
        (agent_config_t){.name = "agent",
                         .n_rms = 1,
                         .rms = {{.name = "bank", .markers = true, .sessions = true, .detaches = true}}};
    *state = self;
    return 0;
}

static void s_drop_work (rig_t *self)
{
    while (self->n_work > 0)
        blob_destroy (&self->work[--self->n_work].body);
}

int rig_teardown (void **state)
{
    rig_t *self = *state;
    agent_destroy (&self->agent);
    rig_drop_messages (self);
    s_drop_work (self);
    free (self);
    return 0;
}

static void s_collect (rig_t *self, update_t *update)
{
    assert_true (self->n_sent + update->n_messages <= RIG_KEPT && self->n_work + update->n_work <= RIG_KEPT);
    for (uint32_t i = 0; i < update->n_messages; i++)
        self->sent[self->n_sent++] = msg_copy (&update->messages[i]);
    for (uint32_t i = 0; i < update->n_work; i++) {
        self->work[self->n_work++] = update->work[i];
        update->work[i].body = NULL;
        if (update->work[i].op == WORK_RECOVER)
            self->lock = update->work[i].lock;
    }
    update_fini (update);
}

static int s_step (rig_t *self, agent_event_t event)
{
    update_t update;
    update_init (&update);
    event.now_ms = self->now_ms;
    int rc = agent_step (self->agent, &event, &update);
    s_collect (self, &update);
    return rc;
}

/* Lets the database carry out the oldest item of this kind. */
static void s_run (rig_t *self, work_op_t op)
{
    work_done_t done = {.op = (uint8_t) op};
    db_run (&self->db, rig_work (self, op), &done);
    rig_done (self, done);
}

int rig_event (rig_t *self, agent_event_t event)
{
    int rc = s_step (self, event);
    for (int ticks = 0; agent_next_ms (self->agent) <= self->now_ms; ticks++) {
        assert_true (ticks < 10); /* A timer that stays due would keep a real agent busy. */
        s_step (self, (agent_event_t){.type = AGENT_TICK});
    }
    if (rig_work (self, WORK_READ_ROWS))
        s_run (self, WORK_READ_ROWS);
    return rc;
}

void rig_start (rig_t *self)
{
    agent_destroy (&self->agent);
    rig_drop_messages (self);
    s_drop_work (self);
    self->config.incarnation++;
    self->agent = agent_new (&self->config);
    rig_event (self, (agent_event_t){.type = AGENT_START});
}

void rig_serve (rig_t *self)
{
    rig_start (self);
    rig_welcome (self, 0);
    rig_scan (self, (scan_t){0});
    rig_scan (self, (scan_t){0}); /* The first scan began before the cluster was known. */
    rig_deliver (self, rig_sweep (self, RM_STATE_ACCEPTED));
    if (self->config.rms[0].markers)
        rig_scan (self, (scan_t){0});
    rig_drop_messages (self);
}

void rig_pass (rig_t *self, uint64_t ms)
{
    uint64_t until_ms = self->now_ms + ms;
    while (self->now_ms < until_ms) {
        if (rig_work (self, WORK_LOCK_WAITS))
            rig_answer (self, WORK_LOCK_WAITS, WORK_OK);
        uint64_t next_ms = agent_next_ms (self->agent);
        self->now_ms = next_ms < until_ms ? next_ms : until_ms;
        rig_event (self, (agent_event_t){.type = AGENT_TICK});
    }
}

void rig_sync (rig_t *self)
{
    while (rig_work (self, WORK_WRITE_ROWS))
        s_run (self, WORK_WRITE_ROWS);
}

/* --- messages ------------------------------------------------------------------------------------ */

msg_t rig_about (const rig_t *self, msg_type_t type, const branch_id_t *id)
{
    bool is_from_client = type == MSG_EXEC || type == MSG_BRANCH_COMMIT || type == MSG_BRANCH_ROLLBACK;
    msg_t message = {.type = (uint8_t) type, .gtrid = id->gtrid, .token = id->token, .rm = "bank"};
    if (is_from_client)
        message.route = RIG_CLIENT;
    else
        message.epoch = self->epoch;
    if (type == MSG_PREPARE)
        message.prepare.count = 1;
    if (type == MSG_BRANCH_COMMIT)
        message.branch_commit.count = 1;
    return message;
}

int rig_deliver (rig_t *self, msg_t message)
{
    int rc = rig_event (self, (agent_event_t){.type = AGENT_MESSAGE, .message = &message});
    blob_destroy (&message.body);
    return rc;
}

void rig_welcome (rig_t *self, uint64_t closed)
{
    rig_deliver (self,
                 (msg_t){.type = MSG_AGENT_WELCOME,
                         .epoch = self->epoch,
                         .body = numbers_pack (&closed, closed != 0),
                         .agent_welcome = {.cluster = RIG_CLUSTER, .incarnation = self->config.incarnation}});
}

msg_t rig_sweep (const rig_t *self, rm_state_t rm_state)
{
    return (msg_t){
        .type = MSG_SWEEP,
        .epoch = self->epoch,
        .rm = "bank",
        .sweep = {
            .lock = self->lock, .rm_state = (uint8_t) rm_state, .from = self->cursor, .to = self->cursor}};
}

const msg_t *rig_take (rig_t *self, msg_type_t type)
{
    msg_destroy (&self->taken);
    for (unsigned i = 0; i < self->n_sent && !self->taken; i++)
        if (self->sent[i]->type == type) {
            self->taken = self->sent[i];
            memmove (&self->sent[i], &self->sent[i + 1], (--self->n_sent - i) * sizeof (msg_t *));
        }
    return self->taken;
}

const msg_t *rig_expect (rig_t *self, msg_type_t type)
{
    if (!rig_take (self, type))
        fail_msg ("the agent has not sent %s", msg_name (type));
    return self->taken;
}

void rig_drop_messages (rig_t *self)
{
    msg_destroy (&self->taken);
    while (self->n_sent > 0)
        msg_destroy (&self->sent[--self->n_sent]);
}

/* --- work ---------------------------------------------------------------------------------------- */

const work_t *rig_work (const rig_t *self, work_op_t op)
{
    for (unsigned i = 0; i < self->n_work; i++)
        if (self->work[i].op == op)
            return &self->work[i];
    return NULL;
}

work_t rig_take_work (rig_t *self, work_op_t op)
{
    if (!rig_work (self, op))
        fail_msg ("the agent has not requested %s", work_name (op));
    size_t place = (size_t) (rig_work (self, op) - self->work);
    work_t work = self->work[place];
    blob_destroy (&work.body);
    memmove (&self->work[place], &self->work[place + 1], (--self->n_work - place) * sizeof work);
    return work;
}

void rig_done (rig_t *self, work_done_t done)
{
    work_t work = rig_take_work (self, (work_op_t) done.op);
    done.id = work.id;
    done.branch = work.branch;
    done.lock = work.lock;
    done.connection_lost |= done.status == WORK_LOST;
    if (work.op == WORK_SWEEP && done.status == WORK_OK)
        self->cursor = work.to;
    rig_event (self, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

void rig_answer (rig_t *self, work_op_t op, work_status_t status)
{
    rig_done (self, (work_done_t){.op = (uint8_t) op, .status = (uint8_t) status});
}

void rig_scan (rig_t *self, scan_t scan)
{
    for (int waited_ms = 0; !rig_work (self, WORK_RECOVER) && !rig_work (self, WORK_SCAN); waited_ms += 50) {
        assert_true (waited_ms <= 10000);
        rig_pass (self, 50);
    }
    scan.database = RIG_DATABASE;
    scan.cursor = self->cursor;
    rig_done (self,
              (work_done_t){.op = rig_work (self, WORK_RECOVER) ? WORK_RECOVER : WORK_SCAN, .scan = scan});
}

/* --- branches ------------------------------------------------------------------------------------ */

branch_id_t rig_id (rig_t *self, commit_mode_t mode)
{
    return (branch_id_t){
        .gtrid = {.cluster = RIG_CLUSTER, .session = RIG_SESSION, .n = ++self->n, .mode = (uint8_t) mode},
        .token = 0x70ce};
}

msg_t rig_exec (const rig_t *self, const branch_id_t *id, bool last)
{
    msg_t exec = rig_about (self, MSG_EXEC, id);
    exec.token = 0;
    exec.exec.seq = 1;
    exec.exec.last = last;
    exec.exec.incarnation = self->config.incarnation;
    return exec;
}

static branch_id_t s_run_first (rig_t *self, commit_mode_t mode, bool last)
{
    branch_id_t id = rig_id (self, mode);
    rig_deliver (self, rig_exec (self, &id, last));
    rig_answer (self, WORK_EXEC, WORK_OK);
    const msg_t *reply = rig_expect (self, MSG_EXEC_REPLY);
    assert_int_equal (reply->exec_reply.code, TXC_OK);
    assert_int_equal (reply->exec_reply.vote, last ? VOTE_YES : VOTE_NONE);
    id.token = reply->token;
    return id;
}

branch_id_t rig_active (rig_t *self, commit_mode_t mode)
{
    return s_run_first (self, mode, false);
}

branch_id_t rig_prepared (rig_t *self)
{
    return s_run_first (self, MODE_2PC, true);
}

void rig_find (rig_t *self, const branch_id_t *id)
{
    rig_scan (self,
              (scan_t){.prepared = &(found_t){.gtrid = id->gtrid, .token = id->token}, .n_prepared = 1});
}

void rig_decide (rig_t *self, const branch_id_t *id, bool commit)
{
    msg_t order = rig_about (self, commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK, id);
    order.phase2.marked = commit;
    order.phase2.tell_client = commit;
    rig_deliver (self, order);
}

static bool s_match (void *arg, const branch_view_t *view)
{
    branch_view_t *wanted = arg;
    if (branch_id_equal (&view->id, &wanted->id))
        *wanted = *view;
    return wanted->state == NULL;
}

branch_view_t rig_view (const rig_t *self, const branch_id_t *id)
{
    branch_view_t view = {.id = *id};
    agent_each (self->agent, s_match, &view);
    return view;
}
