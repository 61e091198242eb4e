/* SPDX-License-Identifier: Apache-2.0 */
#include "core_world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "../../lib/one_statement.h"
#include "base/mem.h"
#include "core/branch/script.h"
#include "wire/codec.h"

/* The durable log: everything that was ever handed to it, as far as it is ever read again. */
enum { LOG_MAX = 512 };
typedef struct s_log_entry {
    entry_t entry;
    uint8_t bytes[RECORD_MAX];
} s_log_entry_t;
static s_log_entry_t s_log[LOG_MAX];
static unsigned s_log_size;

static const char *const s_rms[WORLD_RMS] = {"bank_pg", "bank_my"};

static void s_trace (world_t *self, const char *what, const char *name)
{
    size_t at = strlen (self->trace);
    snprintf (self->trace + at, sizeof self->trace - at, "%s%s ", what, name);
}

__attribute__ ((format (printf, 2, 3))) static void s_print (world_t *self, const char *format, ...)
{
    size_t at = strlen (self->lines);
    va_list args;
    va_start (args, format);
    vsnprintf (self->lines + at, sizeof self->lines - at, format, args);
    va_end (args);
}

static const char *s_name_of (int process)
{
    if (process == 'L')
        return "leader";
    if (process == 'A')
        return "agent";
    return process == 'C' ? "client" : "another";
}

static void s_print_message (world_t *self, int from, int to, const msg_t *message)
{
    if (message->gtrid.session == 0)
        return;

    s_print (self, "%s -> %s: %s", s_name_of (from), s_name_of (to), msg_name (message->type));
    if (message->rm[0])
        s_print (self, " %s", message->rm);
    if (message->type == MSG_VOTE)
        s_print (self, " %s", vote_name (message->vote.vote));
    else if (message->type >= MSG_TERMINATE && message->type <= MSG_DECIDED && message->participant.vote)
        s_print (self, " %s", vote_name (message->participant.vote));
    else if (message->type == MSG_OUTCOME || message->type == MSG_DECISION)
        s_print (self, " %s", txc_code_name (message->outcome.code));
    else if (message->type == MSG_BRANCH_ENDED)
        s_print (self, " %s", txc_code_name (message->branch_ended.code));
    s_print (self, "%s\n", message->type == self->drop || message->type == self->drop_too ? " (lost)" : "");
}

static void s_print_record (world_t *self, const entry_t *entry)
{
    static rec_t record;
    if (record_codec.decode (entry->bytes, entry->size, &record) && record.gtrid.session != 0)
        s_print (self, "leader logs %s%s\n", rec_name (entry->kind), entry->forced ? " with an fsync" : "");
}

static void s_print_work (world_t *self, const work_t *work, uint8_t status)
{
    static const char *const failures[WORK_PREPARED + 1] = {
        [WORK_READ_ONLY] = "read-only", [WORK_ERROR] = "error",         [WORK_ROLLED_BACK] = "rolled back",
        [WORK_LOST] = "lost",           [WORK_ABSENT] = "absent",       [WORK_RETRY] = "retry",
        [WORK_UNKNOWN] = "unknown",     [WORK_HEURISTIC] = "heuristic", [WORK_HELD] = "held",
        [WORK_PREPARED] = "prepared"};
    if (work->id.gtrid.session != 0 || work->op == WORK_WRITE_ROWS)
        s_print (self, "%s runs %s: %s\n", s_rms[work->id.rm], work_name (work->op),
                 status == WORK_OK ? "ok" : failures[status]);
}

static void s_post (world_t *self, int from, int to, const msg_t *message)
{
    s_print_message (self, from, to, message);
    s_trace (self, "", msg_name (message->type));
    self->last[message->type] = *message;
    msg_strip (&self->last[message->type]);
    if (message->type == MSG_TERMINATE || message->type == MSG_PARTICIPANT_STATE)
        for (uint32_t i = 0; i < WORLD_RMS; i++)
            self->last_participants[message->type][i] =
                i < message->participant.n_branches ? message->participant.branches[i] : (branch_ref_t){0};
    if (message->type == self->drop || message->type == self->drop_too) {
        self->dropped++;
        return;
    }
    world_mail_t *mail = mem_calloc (1, sizeof *mail);
    mail->to = to;
    mail->from_other = self->other_speaks;
    mail->message = msg_copy (message);
    ASSERT ((self->tail + 1) % WORLD_QUEUE != self->head);
    self->queue[self->tail] = mail;
    self->tail = (self->tail + 1) % WORLD_QUEUE;
}

/* --- the coordinator: route 1 is the application, 2 the agent, 3 another process --- */

static int s_peer (uint64_t route)
{
    return route == 1 ? 'C' : route == 3 ? 'O' : 'A';
}

static void s_replica_step (world_t *self, event_t event)
{
    update_t update;
    update_init (&update);
    event.now_ms = event.wall_ms = self->now_ms;
    replica_step (self->replica, &event, &update);
    uint64_t number = 0;
    for (uint32_t i = 0; i < update.n_entries; i++) {
        const entry_t *entry = &update.entries[i];
        s_trace (self, "+", rec_name (entry->kind));
        s_print_record (self, entry);
        number = entry->number;
        if (s_log_size++ >= LOG_MAX)
            continue; /* nothing starts from so long a log */
        s_log_entry_t *kept = &s_log[s_log_size - 1];
        kept->entry = *entry;
        memcpy (kept->bytes, entry->bytes, entry->size);
        kept->entry.bytes = kept->bytes;
    }
    for (uint32_t i = 0; i < update.n_messages; i++)
        s_post (self, 'L', s_peer (update.messages[i].route), &update.messages[i]);
    update_fini (&update);
    if (number)
        s_replica_step (self, (event_t){.type = EVENT_DURABLE, .number = number});
}

static void s_replica_new (world_t *self)
{
    replica_config_t config = self->limits;
    config.id = 1;
    config.seed = 7 + self->now_ms; /* a restored log must not draw the same epochs again */
    config.new_cluster = 0xc1u;
    config.new_disk = 0xd1u;
    config.codec = &record_codec;
    self->replica = replica_new (&config);
    ASSERT (s_log_size <= LOG_MAX);
    for (unsigned i = 0; i < s_log_size; i++) {
        int rc = replica_replay (self->replica, &s_log[i].entry);
        ASSERT (rc == TXC_OK);
    }
    s_replica_step (self, (event_t){.type = EVENT_START});
}

void world_restart_replica (world_t *self)
{
    replica_destroy (&self->replica);
    s_replica_new (self);
}

unsigned world_log_size (void)
{
    return s_log_size;
}

void world_restore_log (world_t *self, unsigned size)
{
    ASSERT (size <= s_log_size);
    s_log_size = size;
    world_restart_replica (self);
}

void world_lose_log (world_t *self)
{
    unsigned size = s_log_size;
    world_forge (self, 'L',
                 (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = self->now_ms, .route = 1});
    ASSERT (s_log_size > size);
    replica_status_t status;
    replica_status (self->replica, &status);
    for (int i = 0; i < 50 && self->db[0].cursor.slot < status.applied_slot; i++)
        world_pass (self, 100);
    world_restore_log (self, size);
    rm_view_t view = {0};
    for (int i = 0; i < 50 && view.rm_state != RM_STATE_REJECTED; i++) {
        world_pass (self, 100);
        replica_rm (self->replica, s_rms[0], &view);
    }
    ASSERT (view.rm_state == RM_STATE_REJECTED);
    world_replica_event (self, (event_t){.type = EVENT_ACCEPT_LOG});
}

/* --- the agent ------------------------------------------------------------------------ */

static void s_agent_step (world_t *self, agent_event_t event);

static void s_finish (world_t *self, const work_t *work, uint8_t status)
{
    db_t *db = &self->db[work->id.rm];
    work_done_t done = {.op = work->op, .id = work->id, .branch = work->branch, .lock = work->lock};
    if (status == WORK_OK || (status == WORK_LOST && self->lost_is_done))
        db_run (db, work, &done);
    if (status != WORK_OK)
        done.status = status;
    done.heur = status == WORK_HEURISTIC ? self->heur : HEUR_NONE;
    done.connection_lost = done.status == WORK_LOST;
    done.prepare_status = self->last_status[work->id.rm];
    if (work->op == WORK_EXEC && work->last && status == WORK_OK && done.prepare_status == WORK_OK)
        db_prepare (db, &work->id);
    if (done.status == WORK_ERROR || done.status == WORK_ROLLED_BACK)
        error_set (&done.error, TXC_ERM, "as the script says");
    s_print_work (self, work, done.status);
    s_agent_step (self, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

static void s_work (world_t *self, const work_t *work)
{
    uint8_t status = self->status[work->op][work->id.rm];
    s_trace (self, "*", work_name (work->op));
    if (work->op == WORK_RECOVER)
        self->locks[work->id.rm] = work->lock;
    if (work->refuse)
        s_trace (self, "*", "refuse");
    if (work->op == WORK_UNPIN || work->op == WORK_CANCEL)
        return;
    if (status != WORLD_HOLD) {
        s_finish (self, work, status);
        return;
    }
    blob_destroy (&self->held.body);
    self->held = *work;
    self->held.body = work->op != WORK_EXEC && work->body ? blob_ref (work->body) : NULL;
}

void world_answer (world_t *self, uint8_t status)
{
    work_t work = self->held;
    self->held.body = NULL;
    s_finish (self, &work, status);
    blob_destroy (&work.body);
    world_run (self);
}

static void s_agent_step (world_t *self, agent_event_t event)
{
    update_t update;
    update_init (&update);
    event.now_ms = self->now_ms;
    agent_step (self->agent, &event, &update);
    for (uint32_t i = 0; i < update.n_messages; i++)
        s_post (self, 'A', update.messages[i].route == 1 ? 'C' : 'L', &update.messages[i]);
    for (uint32_t i = 0; i < update.n_work; i++)
        s_work (self, &update.work[i]);
    update_fini (&update);
}

/* --- the application ------------------------------------------------------------------ */

static uint64_t s_session_step_of (world_t *self, client_t *session, client_event_t event)
{
    update_t update;
    uint64_t tx = 0;
    if (!session)
        return 0;
    update_init (&update);
    event.now_ms = self->now_ms;
    client_step (session, &event, &tx, &update);
    self->other_speaks = session == self->other;
    for (uint32_t i = 0; i < update.n_messages; i++)
        s_post (self, self->other_speaks ? 'O' : 'C', update.messages[i].route == 0 ? 'L' : 'A',
                &update.messages[i]);
    self->other_speaks = false;
    for (uint32_t i = 0; i < update.n_completions; i++) {
        completion_t *completion = &update.completions[i];
        ASSERT (self->codes[completion->operation] == TXC_PENDING);
        self->codes[completion->operation] = completion->code;
        s_print (self, "the call returns %s\n", txc_code_name (completion->code));
        self->errors[completion->operation] = completion->error;
        self->bodies[completion->operation] = completion->body;
        completion->body = NULL;
    }
    update_fini (&update);
    return tx;
}

static uint64_t s_session_step (world_t *self, client_event_t event)
{
    return s_session_step_of (self, self->session, event);
}

uint64_t world_do (world_t *self, client_event_t event)
{
    event.operation = ++self->operation;
    self->codes[event.operation] = TXC_PENDING;
    self->sets[event.operation] = event.set;
    uint64_t tx = s_session_step (self, event);
    world_run (self);
    return event.op == OP_BEGIN || event.op == OP_JOIN ? tx : event.operation;
}

uint64_t world_begin (world_t *self)
{
    return world_do (self, (client_event_t){.op = OP_BEGIN, .timeout_ms = 5000});
}

int world_exec (world_t *self, uint64_t tx, const char *rm, uint32_t flags)
{
    uint64_t operation = world_do (
        self, (client_event_t){.op = OP_EXEC, .tx = tx, .set = one_statement (rm, flags & FLAG_LAST)});
    if (self->codes[operation] == TXC_PENDING)
        world_pass (self, 1000); /* an agent that is not ready asks to come again */
    return self->codes[operation];
}

int world_commit (world_t *self, uint64_t tx)
{
    return self->codes[world_do (self, (client_event_t){.op = OP_COMMIT, .tx = tx})];
}

int world_code (world_t *self, client_event_t event)
{
    return self->codes[world_do (self, event)];
}

int world_enlist (world_t *self, uint64_t tx, const char *rm)
{
    static script_t script;
    script_init (&script, rm, &(txc_connection_t){.dialect = TXC_DIALECT_MARIADB});

    int code = world_code (self, (client_event_t){.op = OP_ENLIST, .tx = tx, .enlist.script = &script});
    while (code == CLIENT_STEPS) {
        script.step.reply.lost = 0;
        script.turn = TURN_REPLY;
        code = world_code (self, (client_event_t){.op = OP_REPLIES, .tx = tx});
    }
    return code;
}

gtrid_t world_gtrid (const world_t *self, uint64_t tx)
{
    return client_gtrid (self->session, tx);
}

/* --- another process -------------------------------------------------------------------- */

static int s_do_other (world_t *self, client_event_t event)
{
    event.operation = ++self->operation;
    self->codes[event.operation] = TXC_PENDING;
    s_session_step_of (self, self->other, event);
    world_run (self);
    /* Its answer may be "pending", too. */
    for (int i = 0; i < 110 && self->codes[event.operation] == TXC_PENDING; i++)
        world_pass (self, 100);
    return self->codes[event.operation];
}

int world_ask (world_t *self, const gtrid_t *gtrid)
{
    if (!self->other) {
        self->other = client_new (&(client_config_t){.nonce = 0x07e4, .seed = 9});
        int rc = s_do_other (self, (client_event_t){.op = OP_OPEN});
        ASSERT (rc == TXC_OK);
    }
    return s_do_other (self, (client_event_t){.op = OP_OUTCOME, .gtrid = *gtrid});
}

void world_kill_session (world_t *self)
{
    client_destroy (&self->session);
}

/* --- the world ---------------------------------------------------------------------------- */

static void s_deliver (world_t *self, world_mail_t *mail)
{
    mail->message->route = mail->to == 'C' || mail->to == 'O' ? 0 : 1;
    if (mail->to == 'L') {
        unsigned type = mail->message->type;
        bool from_agent = type == MSG_AGENT_HELLO || type == MSG_VOTE || type == MSG_PHASE2_DONE ||
                          type == MSG_INQUIRY || type == MSG_LOCK_WAITS || type == MSG_SWEEP_REQUEST ||
                          (type >= MSG_TERMINATE && type <= MSG_DECIDED);
        mail->message->route = from_agent ? 2 : mail->from_other ? 3 : 1;
        s_replica_step (self, (event_t){.type = EVENT_MESSAGE, .message = mail->message});
    } else if (mail->to == 'A')
        s_agent_step (self, (agent_event_t){.type = AGENT_MESSAGE, .message = mail->message});
    else
        s_session_step_of (self, mail->to == 'C' ? self->session : self->other,
                           (client_event_t){.op = OP_MESSAGE, .message = mail->message});
    msg_destroy (&mail->message);
    free (mail);
}

void world_run (world_t *self)
{
    while (self->head != self->tail) {
        world_mail_t *mail = self->queue[self->head];
        self->head = (self->head + 1) % WORLD_QUEUE;
        s_deliver (self, mail);
    }
}

msg_t world_about (const msg_t *message, msg_type_t type)
{
    msg_t other = {.type = (uint8_t) type,
                   .route = message->route,
                   .epoch = message->epoch,
                   .gtrid = message->gtrid,
                   .token = message->token};
    memcpy (other.rm, message->rm, sizeof other.rm);
    return other;
}

void world_forge (world_t *self, int to, msg_t message)
{
    if (to == 'L' && message.type >= MSG_TERMINATE && message.type <= MSG_DECIDED)
        message.participant.lock = self->locks[strcmp (message.rm, s_rms[1]) == 0];
    int drop = self->drop;
    self->drop = 0;
    s_post (self, 'O', to, &message);
    self->drop = drop;
    world_run (self);
}

void world_replica_event (world_t *self, event_t event)
{
    s_replica_step (self, event);
    world_run (self);
}

void world_agent_event (world_t *self, agent_event_t event)
{
    s_agent_step (self, event);
    world_run (self);
}

static uint64_t s_next_ms (const client_t *session)
{
    return session ? client_next_ms (session) : UINT64_MAX;
}

void world_pass (world_t *self, uint64_t ms)
{
    uint64_t until = self->now_ms + ms;
    while (self->now_ms < until) {
        uint64_t next = until, due[4] = {replica_next_ms (self->replica), agent_next_ms (self->agent),
                                         s_next_ms (self->session), s_next_ms (self->other)};
        for (int i = 0; i < 4; i++)
            if (due[i] < next)
                next = due[i];
        self->now_ms = next > self->now_ms ? next : self->now_ms + 1;
        s_replica_step (self, (event_t){.type = EVENT_TICK});
        s_agent_step (self, (agent_event_t){.type = AGENT_TICK});
        s_session_step (self, (client_event_t){.op = OP_TICK});
        s_session_step_of (self, self->other, (client_event_t){.op = OP_TICK});
        world_run (self);
    }
}

static void s_agent_new (world_t *self, uint64_t incarnation)
{
    agent_config_t agent = {.name = "agent",
                            .endpoint = "ipc:///agent",
                            .incarnation = incarnation,
                            .seed = incarnation,
                            .max_ended = self->max_ended,
                            .n_rms = WORLD_RMS};
    for (int i = 0; i < WORLD_RMS; i++) {
        copy_text (agent.rms[i].name, sizeof agent.rms[i].name, s_rms[i]);
        agent.rms[i].last_resource = self->db[i].last_resource;
        agent.rms[i].markers = self->db[i].markers;
        agent.rms[i].sessions = true;
    }
    agent.rms[0].detaches = true;
    self->agent = agent_new (&agent);
}

void world_restart_agent (world_t *self)
{
    agent_status_t status;
    agent_status (self->agent, &status);
    agent_destroy (&self->agent);
    s_agent_new (self, status.incarnation + 1);
    s_agent_step (self, (agent_event_t){.type = AGENT_START});
    world_run (self);
    world_pass (self, 1500);
}

static void s_open (world_t *self, const replica_config_t *limits, unsigned last)
{
    memset (self, 0, sizeof *self);
    if (limits)
        self->limits = *limits;
    s_log_size = 0;
    self->now_ms = 1000;
    for (unsigned i = 0; i < WORLD_RMS; i++)
        self->db[i] = (db_t){.identity = 0xdb0 + i, .markers = true, .last_resource = last >> i & 1};
    s_agent_new (self, 0xabcd);
    client_config_t session = {.nonce = 0x5e55, .seed = 5};
    self->session = client_new (&session);
    s_replica_new (self);
    s_agent_step (self, (agent_event_t){.type = AGENT_START});
    world_run (self);
    world_pass (self, 1500);
    uint64_t operation = world_do (self, (client_event_t){.op = OP_OPEN});
    ASSERT (self->codes[operation] == TXC_OK);
    self->trace[0] = self->lines[0] = '\0';
}

void world_open (world_t *self)
{
    s_open (self, NULL, 0);
}

void world_open_with (world_t *self, const replica_config_t *limits)
{
    s_open (self, limits, 0);
}

void world_open_last (world_t *self, unsigned last)
{
    s_open (self, NULL, last);
}

void world_close (world_t *self)
{
    client_destroy (&self->session);
    client_destroy (&self->other);
    agent_destroy (&self->agent);
    blob_destroy (&self->held.body);
    replica_destroy (&self->replica);
    while (self->head != self->tail) {
        msg_destroy (&self->queue[self->head]->message);
        free (self->queue[self->head]);
        self->head = (self->head + 1) % WORLD_QUEUE;
    }
    for (unsigned i = 0; i < sizeof self->bodies / sizeof *self->bodies; i++) {
        blob_destroy (&self->bodies[i]);
        statement_set_destroy (&self->sets[i]);
    }
}

/* --- what the tests share ---------------------------------------------------------- */

int world_setup (void **state)
{
    static world_t world;
    *state = &world;
    world_open (&world);
    return 0;
}

int world_teardown (void **state)
{
    world_close (*state);
    return 0;
}

uint64_t world_transfer (world_t *self)
{
    uint64_t tx = world_begin (self);
    ASSERT (tx != 0);
    int rc = world_exec (self, tx, "bank_pg", 0);
    ASSERT (rc == TXC_OK);
    rc = world_exec (self, tx, "bank_my", 0);
    ASSERT (rc == TXC_OK);
    return tx;
}

unsigned world_count (const world_t *self, const char *word)
{
    unsigned count = 0;
    size_t size = strlen (word);
    for (const char *at = self->trace; (at = strstr (at, word)) != NULL; at += size)
        count += (at == self->trace || at[-1] == ' ') && at[size] == ' ';
    return count;
}
