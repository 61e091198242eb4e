/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_count.c - counts the messages and writes of one commit, with N branches and 2F+1 replicas.
 *
 * Gray and Lamport ("Consensus on Transaction Commit") count 3N-1 messages and N+1 writes for two-phase
 * commit with one transaction manager.  Skeen's three-phase commit, counted in their way, has 5N-1
 * messages and 2N+1 writes. txcoord differs from these formulas as follows:
 *
 * - The decision goes to 2F+1 replicas, which adds 4F messages, 2F writes and two delays.  All replicas
 *   are told, so that the fastest majority counts.
 * - The application is a separate process.  Its request, one more prepare request and its answer add 3
 *   messages.
 * - In three-phase commit, the participant's row and the prepare are two writes in a row, which adds N
 *   writes and one write delay.
 * - With enlisted branches, the votes travel with the commit request, which saves two delays and 3N
 *   messages.  The caller also waits for the commit in its databases, which is one more write in a row.
 */
#include "sim_count.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "tests/lib/one_statement.h"
#include "core/agent/agent.h"
#include "core/paxos/values.h"
#include "core/coordinator/replica.h"
#include "core/client/client.h"
#include "core/branch/script.h"
#include "wire/codec.h"

enum { REPLICAS = 5, AGENTS = 16, MAIL = 4096, CLIENT = 0, OF_REPLICA = 1, OF_AGENT = 100 };

/* Time, in units: of a message, of a forced write, of a millisecond of the machines' clocks. */
static const uint64_t DELAY = 1000000, WRITE = 1000, MS = 100000, LAZY = 5000000;

typedef struct mail {
    uint64_t at;
    uint32_t from, to;
    msg_t *message;
} mail_t;

/* A replica's disk, with group commit: entries that are handed over before a write begins share that
 * write. */
typedef struct disk {
    uint64_t number; /* of the last entry handed over */
    uint64_t sync_at, lazy_at;
    bool forced;
} disk_t;

typedef struct item {
    uint64_t at;
    uint32_t agent;
    work_t work;
} item_t;

static struct {
    uint64_t now;
    uint32_t n, f;
    replica_t *replicas[REPLICAS];
    disk_t disks[REPLICAS];
    agent_t *agents[AGENTS];
    cursor_t cursors[AGENTS]; /* of their databases */
    client_t *session;
    script_t scripts[BRANCHES_MAX];
    mail_t *mail[MAIL];
    uint32_t n_mail;
    item_t items[AGENTS * 4];
    uint32_t n_items;
    int codes[64];
    uint64_t operation;
    /* the counting */
    bool counting;
    uint64_t began, told_at, commit_at;
    uint32_t committing;
    bool is_prepared[BRANCHES_MAX];
    uint32_t received, frames, writes;
    uint64_t frame_at[256];
    uint32_t frame_from[256], frame_to[256];
    sim_count_t *count;
} s;

static uint64_t s_ms (void)
{
    return 1000 + s.now / MS;
}

/* --- counting ---------------------------------------------------------------------------- */

static bool s_is_background (unsigned type)
{
    return type == MSG_AGENT_HELLO || type == MSG_AGENT_WELCOME || type == MSG_PAXOS_HEARTBEAT ||
           type == MSG_PAXOS_GRANT || type == MSG_SESSION_KEEPALIVE || type == MSG_SESSION_ALIVE ||
           type == MSG_NOT_LEADER || type == MSG_SWEEP_REQUEST || type == MSG_SWEEP;
}

/* Values that nobody waits for. */
static bool s_is_put_off (const msg_t *message)
{
    paxos_value_t value;
    size_t at = 0;
    bool forced = false;
    while (message->body && paxos_value_next (message->body, &at, &value))
        forced = forced || value.forced;
    return message->type == MSG_PAXOS_ACCEPT && !forced;
}

static bool s_is_decided (void)
{
    return s.commit_at != 0;
}

static void s_received (const mail_t *mail)
{
    if (!s.counting || s_is_background (mail->message->type))
        return;
    s.count->all_messages++;
    if (s_is_decided() || s_is_put_off (mail->message))
        return;
    s.received++;
    for (uint32_t i = 0; i < s.frames; i++)
        if (s.frame_at[i] == mail->at && s.frame_from[i] == mail->from && s.frame_to[i] == mail->to)
            return;
    ASSERT (s.frames < 256);
    s.frame_at[s.frames] = mail->at;
    s.frame_from[s.frames] = mail->from;
    s.frame_to[s.frames++] = mail->to;
}

static void s_written (bool commits)
{
    if (!s.counting)
        return;
    s.count->all_writes++;
    if (!s_is_decided() && !commits)
        s.writes++;
}

/* --- messages ------------------------------------------------------------------------------ */

static void s_post (uint32_t from, uint32_t to, const msg_t *message)
{
    mail_t *mail = mem_calloc (1, sizeof *mail);
    ASSERT (s.n_mail < MAIL);
    mail->at = s.now + DELAY;
    mail->from = from;
    mail->to = to;
    mail->message = msg_copy (message);
    s.mail[s.n_mail++] = mail;
}

/* "r3" is a replica, "a2" an agent; NULL is the first replica. */
static uint32_t s_place (const char *endpoint)
{
    if (!endpoint)
        return OF_REPLICA;
    return (uint32_t) atoi (endpoint + 1) + (endpoint[0] == 'a' ? OF_AGENT : OF_REPLICA);
}

static const char *s_name (char kind, uint32_t i, char *text, size_t size)
{
    snprintf (text, size, "%c%u", kind, i);
    return text;
}

/* --- replicas ------------------------------------------------------------------------------- */

static void s_replica_step (uint32_t i, event_t event)
{
    update_t update;
    disk_t *disk = &s.disks[i];
    update_init (&update);
    event.now_ms = event.wall_ms = s_ms();
    replica_step (s.replicas[i], &event, &update);
    for (uint32_t k = 0; k < update.n_entries; k++) {
        disk->number = update.entries[k].number;
        disk->forced = disk->forced || update.entries[k].forced;
        if (update.entries[k].forced && !disk->sync_at)
            disk->sync_at = s.now + 1 + WRITE;
        else if (!disk->sync_at && !disk->lazy_at)
            disk->lazy_at = s.now + LAZY;
    }
    for (uint32_t k = 0; k < update.n_messages; k++) {
        const msg_t *message = &update.messages[k];
        bool group = message->route >> 63;
        s_post (OF_REPLICA + i,
                group ? OF_REPLICA + (uint32_t) message->route - 1 : (uint32_t) message->route - 1, message);
    }
    update_fini (&update);
}

static void s_disk_due (uint32_t i)
{
    disk_t *disk = &s.disks[i];
    event_t event = {.type = EVENT_DURABLE, .number = disk->number};
    if (disk->forced)
        s_written (false);
    disk->sync_at = disk->lazy_at = 0;
    disk->forced = false;
    s_replica_step (i, event);
}

/* --- agents ----------------------------------------------------------------------------------- */

static void s_agent_step (uint32_t i, agent_event_t event);

static void s_agent_send (uint32_t i, const msg_t *message)
{
    const char *endpoint;
    if (message->route == ROUTE_LEADER)
        s_post (OF_AGENT + i, s_place (agent_leader (s.agents[i])), message);
    else if (message->route == ROUTE_ALL)
        for (uint32_t k = 0; (endpoint = agent_coordinator_nth (s.agents[i], k)) != NULL; k++)
            s_post (OF_AGENT + i, s_place (endpoint), message);
    else
        s_post (OF_AGENT + i, (uint32_t) message->route - 1, message);
}

static void s_agent_work (uint32_t i, const work_t *work)
{
    if (work->op == WORK_UNPIN || work->op == WORK_CANCEL)
        return;
    bool commits = work->op == WORK_COMMIT;
    bool writes = work->op == WORK_PREPARE || work->op == WORK_WRITE_ROWS || commits;
    if (commits && s.counting && ++s.committing == s.n)
        s.commit_at = s.now;
    if (writes)
        s_written (commits);
    ASSERT (s.n_items < sizeof s.items / sizeof *s.items);
    s.items[s.n_items++] = (item_t){.at = s.now + (writes ? WRITE : 0), .agent = i, .work = *work};
}

static void s_agent_step (uint32_t i, agent_event_t event)
{
    update_t update;
    update_init (&update);
    event.now_ms = s_ms();
    agent_step (s.agents[i], &event, &update);
    for (uint32_t k = 0; k < update.n_messages; k++)
        s_agent_send (i, &update.messages[k]);
    for (uint32_t k = 0; k < update.n_work; k++)
        s_agent_work (i, &update.work[k]);
    update_fini (&update);
}

static void s_item_due (const item_t *item)
{
    const work_t *work = &item->work;
    work_done_t done = {.op = work->op, .id = work->id, .branch = work->branch, .lock = work->lock};
    if (work->op == WORK_PREPARE || work->op == WORK_COMMIT)
        s.is_prepared[item->agent] = work->op == WORK_PREPARE;
    if (work->op == WORK_SETTLE && s.is_prepared[item->agent]) /* a scan has not listed the branch */
        done.status = WORK_PREPARED;
    if (work->op == WORK_SWEEP)
        s.cursors[item->agent] = work->to;
    done.scan = (scan_t){.database = 0xdb + item->agent,
                         .ends_sessions = true,
                         .schema = "txcoord",
                         .is_mariadb = true,
                         .cursor = s.cursors[item->agent]};
    s_agent_step (item->agent, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

/* --- the application ---------------------------------------------------------------------------- */

static uint64_t s_session_step (client_event_t event)
{
    update_t update;
    uint64_t tx = 0;
    update_init (&update);
    event.now_ms = s_ms();
    client_step (s.session, &event, &tx, &update);
    for (uint32_t k = 0; k < update.n_messages; k++) {
        const msg_t *message = &update.messages[k];
        const char *endpoint = message->route == ROUTE_LEADER ? client_leader (s.session)
                                                              : client_endpoint (s.session, message->route);
        if (message->route == ROUTE_ALL)
            for (uint32_t i = 0; (endpoint = client_coordinator_nth (s.session, i)) != NULL; i++)
                s_post (CLIENT, s_place (endpoint), message);
        else
            s_post (CLIENT, s_place (endpoint), message);
    }
    for (uint32_t k = 0; k < update.n_completions; k++)
        s.codes[update.completions[k].operation] = update.completions[k].code;
    update_fini (&update);
    return tx;
}

/* --- time ------------------------------------------------------------------------------------------ */

static void s_deliver (mail_t *mail)
{
    s_received (mail);
    char from[16];
    mail->message->route = mail->from + 1;
    if (mail->to == CLIENT) {
        mail->message->route = 0;
        s_session_step ((client_event_t){.op = OP_MESSAGE, .message = mail->message});
    } else if (mail->to >= OF_AGENT) {
        bool coordinator = mail->from >= OF_REPLICA && mail->from < OF_AGENT;
        if (coordinator)
            mail->message->route = ROUTE_LEADER;
        s_agent_step (mail->to - OF_AGENT,
                      (agent_event_t){.type = AGENT_MESSAGE,
                                      .message = mail->message,
                                      .from = coordinator
                                                  ? s_name ('r', mail->from - OF_REPLICA, from, sizeof from)
                                                  : NULL});
    } else
        s_replica_step (mail->to - OF_REPLICA, (event_t){.type = EVENT_MESSAGE, .message = mail->message});
    msg_destroy (&mail->message);
    free (mail);
}

static uint64_t s_min (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* When that reading of the machines' clocks is reached. */
static uint64_t s_at_ms (uint64_t ms)
{
    if (ms == UINT64_MAX)
        return UINT64_MAX;
    return ms <= s_ms() ? s.now : (ms - 1000) * MS;
}

static uint64_t s_next (void)
{
    uint64_t next = s_at_ms (client_next_ms (s.session));
    for (uint32_t i = 0; i <= 2 * s.f; i++) {
        next = s_min (next, s_at_ms (replica_next_ms (s.replicas[i])));
        next = s.disks[i].sync_at ? s_min (next, s.disks[i].sync_at) : next;
        next = s.disks[i].lazy_at ? s_min (next, s.disks[i].lazy_at) : next;
    }
    for (uint32_t i = 0; i < s.n; i++)
        next = s_min (next, s_at_ms (agent_next_ms (s.agents[i])));
    for (uint32_t i = 0; i < s.n_items; i++)
        next = s_min (next, s.items[i].at);
    for (uint32_t i = 0; i < s.n_mail; i++)
        next = s_min (next, s.mail[i]->at);
    return next;
}

static void s_work_through (void)
{
    for (uint32_t i = 0; i < s.n_items; i++)
        if (s.items[i].at <= s.now) {
            item_t item = s.items[i];
            memmove (&s.items[i], &s.items[i + 1], (--s.n_items - i) * sizeof item);
            i--;
            s_item_due (&item);
        }
}

static void s_tick (void)
{
    for (uint32_t i = 0; i <= 2 * s.f; i++)
        if (replica_next_ms (s.replicas[i]) <= s_ms())
            s_replica_step (i, (event_t){.type = EVENT_TICK});
    for (uint32_t i = 0; i < s.n; i++)
        if (agent_next_ms (s.agents[i]) <= s_ms())
            s_agent_step (i, (agent_event_t){.type = AGENT_TICK});
    if (client_next_ms (s.session) <= s_ms())
        s_session_step ((client_event_t){.op = OP_TICK});
}

/* Advances to the next moment at which something is due. Delivers messages first, then completes disk writes,
 * and then runs the timers. */
static void s_turn (void)
{
    s.now = s_next();
    for (uint32_t i = 0; i < s.n_mail; i++)
        if (s.mail[i]->at <= s.now) {
            mail_t *mail = s.mail[i];
            memmove (&s.mail[i], &s.mail[i + 1], (--s.n_mail - i) * sizeof mail);
            i--;
            s_deliver (mail);
        }
    s_work_through();
    for (uint32_t i = 0; i <= 2 * s.f; i++)
        if ((s.disks[i].sync_at && s.disks[i].sync_at <= s.now) ||
            (s.disks[i].lazy_at && s.disks[i].lazy_at <= s.now))
            s_disk_due (i);
    s_tick();
}

static void s_pass (uint64_t ms)
{
    uint64_t until = s.now + ms * MS;
    while (s_next() <= until)
        s_turn();
    s.now = until;
}

/* An operation of the application, run to its end (or ten seconds). */
static int s_do (client_event_t event, uint64_t *tx)
{
    event.operation = ++s.operation;
    s.codes[event.operation] = TXC_PENDING;
    uint64_t until = s.now + 10000 * MS, handle = s_session_step (event);
    if (tx)
        *tx = handle;
    while (s.codes[event.operation] == TXC_PENDING && s.now < until)
        s_turn();
    return s.codes[event.operation];
}

/* --- a run --------------------------------------------------------------------------------------------- */

static void s_open (uint32_t n, uint32_t f)
{
    memset (&s, 0, sizeof s);
    s.n = n;
    s.f = f;
    replica_config_t replica = {.new_cluster = 0xc1,
                                .codec = &record_codec,
                                .n_members = 2 * f + 1,
                                .retry_ms = 2000,
                                .retry_max_ms = 5000,
                                .election_ms = 1000,
                                .heartbeat_ms = 200};
    agent_config_t agent = {.n_rms = 1, .n_coordinators = 2 * f + 1};
    client_config_t session = {.nonce = 0x5e55, .seed = 5, .retry_ms = 2000, .n_coordinators = 2 * f + 1};
    for (uint32_t i = 0; i <= 2 * f; i++) {
        replica.members[i].id = i + 1;
        s_name ('r', i, replica.members[i].endpoint, sizeof replica.members[i].endpoint);
        memcpy (agent.coordinators[i], replica.members[i].endpoint, sizeof agent.coordinators[i]);
        memcpy (session.coordinators[i], replica.members[i].endpoint, sizeof session.coordinators[i]);
    }
    s.session = client_new (&session);
    for (uint32_t i = 0; i <= 2 * f; i++) {
        replica.id = i + 1;
        replica.seed = 7 + i;
        replica.new_disk = 0xd1 + i;
        memcpy (replica.endpoint, replica.members[i].endpoint, sizeof replica.endpoint);
        s.replicas[i] = replica_new (&replica);
    }
    for (uint32_t i = 0; i < n; i++) {
        s_name ('a', i, agent.name, sizeof agent.name);
        s_name ('a', i, agent.endpoint, sizeof agent.endpoint);
        s_name ('b', i, agent.rms[0].name, sizeof agent.rms[0].name);
        agent.rms[0].detaches = agent.rms[0].markers = true;
        agent.incarnation = 0xa0 + i;
        agent.seed = 3 + i;
        s.agents[i] = agent_new (&agent);
    }
    for (uint32_t i = 0; i <= 2 * f; i++)
        s_replica_step (i, (event_t){.type = EVENT_START});
    for (uint32_t i = 0; i < n; i++)
        s_agent_step (i, (agent_event_t){.type = AGENT_START});
    s_pass (20000);
}

static void s_close (void)
{
    client_destroy (&s.session);
    for (uint32_t i = 0; i <= 2 * s.f; i++)
        replica_destroy (&s.replicas[i]);
    for (uint32_t i = 0; i < s.n; i++)
        agent_destroy (&s.agents[i]);
    for (uint32_t i = 0; i < s.n_mail; i++) {
        msg_destroy (&s.mail[i]->message);
        free (s.mail[i]);
    }
}

static void s_wait (uint64_t units)
{
    uint64_t until = s.now + units;
    while (s_next() <= until)
        s_turn();
    s.now = until;
}

/* Lets the steps on the enlisted connections succeed.  They run in all databases in parallel, and only the
 * beginning needs no write. */
static void s_run_steps (void)
{
    bool writes = false;
    for (uint32_t i = 0; i < s.n; i++) {
        script_t *script = &s.scripts[i];
        if (script->turn != TURN_STEP)
            continue;
        script->turn = TURN_REPLY;
        script->step.reply = (txc_sql_reply_t){};

        txc_phase_t phase = script->step.phase;
        if (phase == TXC_PHASE_COMMIT)
            s.commit_at = s.now;
        writes = phase != TXC_PHASE_BEGIN;
        if (writes)
            s_written (phase == TXC_PHASE_COMMIT);
    }
    if (writes)
        s_wait (WRITE);
}

static int s_do_with_steps (client_event_t event)
{
    int code = s_do (event, NULL);
    while (code == CLIENT_STEPS) {
        s_run_steps();
        code = s_do ((client_event_t){.op = OP_REPLIES, .tx = event.tx}, NULL);
    }
    return code;
}

static int s_commit (uint64_t tx)
{
    return s_do_with_steps ((client_event_t){.op = OP_COMMIT, .tx = tx});
}

static bool s_prepare (unsigned mode, bool own, uint64_t *tx)
{
    char rm[16];
    bool good = s_do ((client_event_t){.op = OP_OPEN}, NULL) == TXC_OK;
    good = good && s_do ((client_event_t){.op = OP_BEGIN,
                                          .mode = (uint8_t) mode,
                                          .timeout_ms = 60000,
                                          .flags = own ? 0 : FLAG_DECISION_LOGGED},
                         tx) == TXC_OK;
    for (uint32_t i = 0; i < s.n && good; i++) {
        statement_set_t *set = one_statement (s_name ('b', i, rm, sizeof rm), false);
        script_init (&s.scripts[i], rm, &(txc_connection_t){.dialect = TXC_DIALECT_MARIADB});
        client_event_t event = {
            .op = own ? OP_ENLIST : OP_EXEC, .tx = *tx, .set = set, .enlist.script = &s.scripts[i]};
        good = s_do_with_steps (event) == TXC_OK;
        statement_set_destroy (&set);
    }
    s_pass (1000); /* marks and the like are on record, and on every disk */
    return good;
}

static void s_split (uint64_t elapsed, uint32_t *delays, uint32_t *writes)
{
    *delays = (uint32_t) (elapsed / DELAY);
    *writes = (uint32_t) (elapsed % DELAY / WRITE);
}

/* Counts a transaction of n branches in that mode (commit_mode_t), with 2f+1 replicas.  own: they are on the
 * application's connections.  False: it did not commit. */
static bool sim_count_run (unsigned mode, bool own, uint32_t n, uint32_t f, sim_count_t *count)
{
    uint64_t tx = 0;
    memset (count, 0, sizeof *count);
    s_open (n, f);
    s.count = count;
    bool good = s_prepare (mode, own, &tx);
    s.counting = true;
    s.began = s.now;
    good = good && s_commit (tx) == TXC_OK;
    s.told_at = s.now;
    s_pass (5000);
    good = good && s.commit_at;
    s_split (s.told_at - s.began, &count->told_delays, &count->told_writes);
    s_split (s.commit_at - s.began, &count->commit_delays, &count->commit_writes);
    count->messages = s.received;
    count->frames = s.frames;
    count->writes = s.writes;
    s_close();
    return good;
}

int sim_count_print (void)
{
    static const struct {
        const char *name;
        commit_mode_t mode;
        bool own;
    } modes[] = {{"2pc", MODE_2PC, false}, {"3pc", MODE_3PC, false}, {"enlisted", MODE_2PC, true}};
    static const uint32_t branches[] = {2, 5, 10};
    bool good = true;
    printf ("%-8s %3s %2s | %9s %6s | %9s %6s | %8s %6s %6s | %8s %6s\n", "mode", "N", "F", "to client",
            "writes", "to commit", "writes", "messages", "frames", "writes", "in all", "writes");
    for (size_t m = 0; m < sizeof modes / sizeof *modes; m++)
        for (size_t b = 0; b < sizeof branches / sizeof *branches; b++)
            for (uint32_t f = 0; f <= 2; f++) {
                sim_count_t c;
                bool ok = sim_count_run (modes[m].mode, modes[m].own, branches[b], f, &c);
                good = good && ok;
                printf ("%-8s %3u %2u | %9u %6u | %9u %6u | %8u %6u %6u | %8u %6u%s\n", modes[m].name,
                        branches[b], f, c.told_delays, c.told_writes, c.commit_delays, c.commit_writes,
                        c.messages, c.frames, c.writes, c.all_messages, c.all_writes,
                        ok ? "" : "  DID NOT COMMIT");
            }
    return good ? 0 : 1;
}
