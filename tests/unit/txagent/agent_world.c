/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "agent_world.h"

#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "os/system.h"
#include "wire/rows.h"
#include "wire/statement.h"

enum { LAST_WORDS_MS = 2000 };

void world_open (world_t *self, world_config_t config)
{
    memset (self, 0, sizeof *self);
    strcpy (self->folder, "/tmp/txc-agent-XXXXXX");
    assert_non_null (mkdtemp (self->folder));
    self->cluster = WORLD_CLUSTER;
    self->mode = MODE_2PC;
    self->epoch = (epoch_t){1, 1};
    self->rm_state = RM_STATE_ACCEPTED;
    self->net = net_new (NULL);
    errinfo_t error;
    assert_int_equal (net_bind (self->net, "tcp://127.0.0.1:*", true, &error), TXC_OK);
    char path[96];
    snprintf (path, sizeof path, "%s/cfg", self->folder);
    FILE *file = fopen (path, "w");
    assert_non_null (file);
    fprintf (
        file,
        "agent\n    name = agent1\n    listen = tcp://127.0.0.1:*\n    insecure = 1\n    coordinator = %s\n"
        "    plugins = %s\n    heartbeat = 50ms\n    inquiry = 50ms\n    sweep = 50ms\n    scan = 200ms\n"
        "    terminate = 300ms\n    drain_timeout = 5s\n%s"
        "rm\n    mem1\n        plugin = %s\n        file = %s/store\n        connections = 4\n%s",
        net_endpoint (self->net, 0), TEST_PLUGINS "/mem/.libs", config.agent ? config.agent : "",
        config.plugin ? config.plugin : "mem", self->folder, config.rm ? config.rm : "");
    assert_int_equal (fclose (file), 0);
}

void world_close (world_t *self)
{
    if (self->pid)
        world_kill (self, SIGKILL);
    net_destroy (&self->net);
    char command[128];
    snprintf (command, sizeof command, "rm -rf '%s'", self->folder);
    assert_int_equal (system (command), 0);
}

void world_start (world_t *self, const char *crash_at)
{
    char path[96], log[96];
    snprintf (path, sizeof path, "%s/cfg", self->folder);
    snprintf (log, sizeof log, "%s/log", self->folder);
    const char *program = TEST_BUILD "/src/txagent/txagent";
    self->pid = fork();
    assert_true (self->pid >= 0);
    if (self->pid == 0) {
        prctl (PR_SET_PDEATHSIG, SIGKILL); /* the agent must not outlive a test that has failed */
        dup2 (open (log, O_WRONLY | O_CREAT | O_APPEND, 0600), STDERR_FILENO);
        if (crash_at)
            execl (program, "txagent", "-c", path, "--crash-at", crash_at, (char *) NULL);
        else
            execl (program, "txagent", "-c", path, (char *) NULL);
        _exit (127);
    }
    if (self->client_route)
        net_disconnect (self->net, self->client_route);
    self->client_route = 0;
    self->ended = self->entry.incarnation ? self->entry.incarnation : self->ended;
    self->entry = (rm_entry_t){.up = false};
    self->is_chosen = false;
    world_forget (self);
}

void world_kill (world_t *self, int signal_number)
{
    kill (self->pid, signal_number);
    assert_int_equal (waitpid (self->pid, &self->status, 0), self->pid);
    self->pid = 0;
}

void world_forget (world_t *self)
{
    memset (self->count, 0, sizeof self->count);
}

/* --- messages --------------------------------------------------------------------- */

msg_t world_message (world_t *self, msg_type_t type, uint64_t n, uint64_t token)
{
    msg_t message = {.type = (uint8_t) type,
                     .epoch = self->epoch,
                     .token = token,
                     .gtrid = {self->cluster, WORLD_SESSION, n, self->mode, false}};
    strcpy (message.rm, "mem1");
    return message;
}

void world_to_client_side (world_t *self, const msg_t *message)
{
    assert_int_equal (net_send (self->net, self->client_route, message), TXC_OK);
    net_flush (self->net);
}

void world_to_agent (world_t *self, const msg_t *message)
{
    net_send (self->net, self->agent_route, message);
    net_flush (self->net);
}

void world_exec (world_t *self, uint64_t n, uint64_t token, uint32_t seq, const char *sql)
{
    msg_t message = world_message (self, MSG_EXEC, n, token);
    message.exec.seq = seq;
    message.exec.timeout_ms = WORLD_WAIT_MS;
    message.exec.incarnation = self->entry.incarnation;
    assert_int_equal (statement_pack (sql, strlen (sql), 0, NULL, ANY_ROWS, &message.body), TXC_OK);
    world_to_client_side (self, &message);
    blob_destroy (&message.body);
}

void world_decide (world_t *self, msg_type_t type, uint64_t n, uint64_t token)
{
    msg_t outcome = world_message (self, type, n, token);
    outcome.phase2.marked = type == MSG_PHASE2_COMMIT && self->got[MSG_VOTE].vote.marked;
    outcome.phase2.read_only = self->got[MSG_VOTE].vote.vote == VOTE_READ_ONLY;
    world_to_agent (self, &outcome);
}

msg_t world_sweep (const msg_t *request, epoch_t epoch)
{
    msg_t sweep = {.type = MSG_SWEEP,
                   .epoch = epoch,
                   .sweep = {.lock = request->sweep_request.lock,
                             .rm_state = RM_STATE_ACCEPTED,
                             .from = request->sweep_request.cursor,
                             .to = request->sweep_request.cursor,
                             .has_markers = request->sweep_request.has_markers}};
    sweep.sweep.to.epoch = epoch;
    strcpy (sweep.rm, request->rm);
    return sweep;
}

static void s_answer_sweep (world_t *self, const msg_t *request)
{
    static const errinfo_t rejection = {.code = TXC_ELOGLOSS, .text = "the test says so"};
    msg_t sweep = world_sweep (request, self->epoch);
    sweep.sweep.rm_state = self->rm_state;
    sweep.error = self->rm_state == RM_STATE_REJECTED ? &rejection : NULL;
    if (sweep.sweep.from.slot < self->to.slot) {
        sweep.sweep.to.slot = self->to.slot;
        sweep.sweep.to.gap = self->to.gap;
        sweep.body = markers_pack (&self->due, self->due.kind ? 1 : 0);
    }
    world_to_agent (self, &sweep);
    blob_destroy (&sweep.body);
    if (self->entry.up && sweep.sweep.lock == self->entry.lock)
        self->is_chosen = self->rm_state == RM_STATE_ACCEPTED;
}

/* The coordinator welcomes every agent, and answers its votes and inquiries with the decision. */
static void s_answer (world_t *self, const msg_t *message)
{
    if (message->type == MSG_AGENT_HELLO && !self->silent) {
        self->agent_route = message->route;
        msg_t reply = {.type = MSG_AGENT_WELCOME,
                       .epoch = self->epoch,
                       .agent_welcome = {
                           .cluster = self->cluster, .members = self->members, .n_members = self->n_members}};
        if (self->leader)
            reply =
                (msg_t){.type = MSG_NOT_LEADER,
                        .not_leader = {
                            .replica = self->leader, .members = self->members, .n_members = self->n_members}};
        world_to_agent (self, &reply);
    }
    bool yes = message->type == MSG_VOTE && message->vote.vote == VOTE_YES;
    if (message->type == MSG_SWEEP_REQUEST && !self->silent && !self->leader)
        s_answer_sweep (self, message);
    if (self->outcome && (yes || message->type == MSG_INQUIRY))
        world_decide (self, self->outcome, message->gtrid.n, message->token);
}

static void s_take (void *arg, const msg_t *message)
{
    world_t *self = arg;
    if (message->type == MSG_AGENT_HELLO && message->agent_hello.incarnation == self->ended)
        return;
    self->got[message->type] = *message;
    self->count[message->type]++;
    if (message->error)
        self->error = *message->error;
    bool is_reply = message->type == MSG_EXEC_REPLY || message->type == MSG_ADMIN_REPLY;
    if (is_reply && message->body && blob_size (message->body) < sizeof self->body) {
        self->body_size = blob_size (message->body);
        memcpy (self->body, blob_data (message->body), self->body_size);
        self->body[self->body_size] = '\0';
    }
    for (uint32_t i = 0; message->type == MSG_AGENT_HELLO && i < message->agent_hello.n_entries; i++)
        if (strcmp (message->agent_hello.entries[i].rm, "mem1") == 0) {
            self->entry = message->agent_hello.entries[i];
            self->entry.up = self->entry.up && epoch_compare (message->epoch, self->epoch) == 0;
        }
    s_answer (self, message);
}

bool world_turn (world_t *self)
{
    net_poll (self->net, NULL, NULL, 0, 20);
    net_receive (self->net, s_take, self, 16);
    if (!self->pid || waitpid (self->pid, &self->status, WNOHANG) != self->pid)
        return self->pid != 0;
    self->pid = 0;
    return false;
}

const msg_t *world_wait (world_t *self, msg_type_t type)
{
    uint64_t until = clock_ms() + WORLD_WAIT_MS;
    while (!self->count[type]) {
        if (!world_turn (self) && until > clock_ms() + LAST_WORDS_MS)
            until = clock_ms() + LAST_WORDS_MS; /* the agent's last messages may still be on their way */
        if (clock_ms() > until && !self->pid)
            fail_msg ("the agent ended before %s came", msg_name (type));
        if (clock_ms() > until)
            fail_msg ("%s never came", msg_name (type));
    }
    return &self->got[type];
}

bool world_ready (world_t *self)
{
    uint64_t until = clock_ms() + WORLD_WAIT_MS;
    while (!self->entry.up || !self->is_chosen) {
        if (!world_turn (self))
            return false;
        if (clock_ms() > until)
            fail_msg ("the agent never served");
    }
    if (!self->client_route)
        self->client_route = net_connect (self->net, self->entry.endpoint, NULL);
    return true;
}

/* --- shortcuts ----------------------------------------------------------------------- */

const char *world_admin (world_t *self, const char *json)
{
    msg_t message = {.type = MSG_ADMIN, .body = blob_new (json, strlen (json))};
    self->count[MSG_ADMIN_REPLY] = 0;
    world_to_client_side (self, &message);
    blob_destroy (&message.body);
    world_wait (self, MSG_ADMIN_REPLY);
    return self->body;
}

void world_await_answer (world_t *self, const char *json, const char *text)
{
    uint64_t until = clock_ms() + WORLD_WAIT_MS;
    while (!strstr (world_admin (self, json), text))
        if (!world_turn (self) || clock_ms() > until)
            fail_msg ("the answer lacks '%s': %s", text, self->body);
}

int world_logged (world_t *self, const char *text)
{
    char path[96], line[2048];
    int count = 0;
    snprintf (path, sizeof path, "%s/log", self->folder);
    FILE *file = fopen (path, "r");
    while (file && fgets (line, sizeof line, file))
        count += strstr (line, text) != NULL;
    if (file)
        fclose (file);
    return count;
}

void world_await_log (world_t *self, const char *text)
{
    uint64_t until = clock_ms() + WORLD_WAIT_MS;
    while (!world_logged (self, text))
        if (!world_turn (self) || clock_ms() > until)
            fail_msg ("%s/log lacks '%s'", self->folder, text);
}

const msg_t *world_begin (world_t *self, uint64_t n, const char *sql)
{
    const msg_t *reply;
    do { /* the coordinator's answers may not have reached the agent yet */
        self->count[MSG_EXEC_REPLY] = 0;
        world_exec (self, n, 0, 1, sql);
        reply = world_wait (self, MSG_EXEC_REPLY);
    } while (reply->exec_reply.code == TXC_ENOTREADY);
    return reply;
}

const char *world_value (world_t *self, uint64_t n, const char *key)
{
    static char value[64];
    char sql[64];
    snprintf (sql, sizeof sql, "get %s", key);
    const msg_t *reply = world_begin (self, n, sql);
    assert_int_equal (reply->exec_reply.code, TXC_OK);
    rows_t *rows = NULL;
    assert_int_equal (rows_list_read (self->body, self->body_size, 1, &rows), TXC_OK);
    const char *text = rows_count (rows) ? rows_value (rows, 0, 1, NULL) : "";
    snprintf (value, sizeof value, "%s", text);
    rows_destroy (&rows);
    msg_t message = world_message (self, MSG_BRANCH_ROLLBACK, n, reply->token);
    self->count[MSG_BRANCH_ENDED] = 0;
    world_to_client_side (self, &message);
    world_wait (self, MSG_BRANCH_ENDED);
    return value;
}
