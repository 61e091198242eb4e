/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The members of one three-phase commit among themselves.
 *
 * The whole simulation (sim_run.c) has so much else to do that few seeds have two terminators overtake each
 * other. Here nothing else happens: four or five agents have voted, the leader has sent PreCommit to some and
 * is gone with its group; then agents are cut off, stopped, killed and restarted while they terminate. Their
 * cores are the real ones. No two branches may end differently, and all branches must end once the faults are
 * over.
 */
#include "sim_alone.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/agent/agent.h"
#include "core/protocol/participant_row.h"
#include "core/protocol/quorum.h"
#include "core/protocol/roster.h"
#include "sim_trace.h"

enum {
    PEERS_MAX = 5,
    MAILS_MAX = 128,
    STEPS = 600, /* at least, and three times as many at most */
    HEALED_STEPS = 30000,
    ROUTE = 1000, /* and the index of the peer that asks */
    CLUSTER = 7,
    SESSION = 5
};

typedef struct s_mail {
    msg_t *message;
    uint32_t from, to;
} s_mail_t;

typedef struct s_peer {
    agent_t *core;
    agent_config_t config;
    uint64_t now_ms, token, lock;
    bool cut, prepared;
    uint8_t ended;  /* VOTE_YES: committed; VOTE_NO: rolled back */
    blob_t *row;    /* the list with the participant's only row; NULL: it has none */
    work_t writing; /* a WRITE_ROWS that is on its way to the database; op WORK_NONE: there is none */
} s_peer_t;

typedef struct s_alone {
    uint64_t random;
    bool trace, healed, restarting;
    bool hunting; /* A member is always cut off as soon as its branch ends. Few other messages are lost. */
    /* A terminator may be cut off when it sends PRE_DECIDE. Messages across a cut are mostly delayed, not
     * lost. */
    bool holding;
    uint32_t slowness; /* of disks */
    uint32_t n;
    gtrid_t gtrid;
    s_peer_t peers[PEERS_MAX];
    s_mail_t mails[MAILS_MAX];
    uint32_t n_mails;
    char *text; /* of the first violation */
    size_t size;
} s_alone_t;

static uint32_t s_below (s_alone_t *self, uint32_t n)
{
    return (uint32_t) (random_next (&self->random) % n);
}

static void s_violation (s_alone_t *self, const char *text)
{
    if (!self->text[0])
        snprintf (self->text, self->size, "%s", text);
}

/* --- what an agent's step brings about --------------------------------------------------- */

static void s_step (s_alone_t *self, s_peer_t *peer, agent_event_t event);

/* If a message announces a final outcome, checks that no member has ended its branch differently. */
static void s_check_word (s_alone_t *self, const msg_t *message)
{
    bool final = message->type == MSG_DECIDED ||
                 (message->type == MSG_PARTICIPANT_STATE && message->participant.final);
    for (uint32_t i = 0; final && i < self->n; i++)
        if (self->peers[i].ended && self->peers[i].ended != message->participant.vote)
            s_violation (self, "torn: one member has ended, another one tells the contrary");
}

/* Cuts this peer off, and reconnects all others. */
static void s_isolate (s_alone_t *self, const s_peer_t *peer)
{
    for (uint32_t i = 0; i < self->n; i++)
        self->peers[i].cut = &self->peers[i] == peer;
}

static void s_mail (s_alone_t *self, s_peer_t *peer, const msg_t *message)
{
    s_check_word (self, message);
    const char *endpoint = agent_peer (peer->core, message->route);
    uint32_t from = (uint32_t) (peer - self->peers), to = PEERS_MAX;
    if (endpoint)
        to = (uint32_t) strtoul (endpoint, NULL, 10);
    else if (message->route >= ROUTE && message->route < ROUTE + PEERS_MAX)
        to = (uint32_t) (message->route - ROUTE);
    if (to >= self->n || self->n_mails == MAILS_MAX)
        return; /* to the group; or one more is lost */
    if (self->holding && message->type == MSG_PRE_DECIDE && !self->healed && s_below (self, 8) == 0)
        s_isolate (self, peer);
    self->mails[self->n_mails++] = (s_mail_t){msg_copy (message), from, to};
}

static void s_end (s_alone_t *self, s_peer_t *peer, uint8_t how)
{
    peer->ended = how;
    if (!self->healed && (self->hunting || s_below (self, 2)))
        s_isolate (self, peer);
    if (self->trace)
        printf ("peer %u %s\n", (unsigned) (peer - self->peers), how == VOTE_YES ? "COMMITS" : "ROLLS BACK");
    for (uint32_t i = 0; i < self->n; i++)
        if (self->peers[i].ended && self->peers[i].ended != how)
            s_violation (self, "torn: one member commits, another one rolls back");
}

static void s_work (s_alone_t *self, s_peer_t *peer, const work_t *work)
{
    work_done_t done = {.op = work->op, .id = work->id, .branch = work->branch, .lock = work->lock};
    found_t found = {.gtrid = self->gtrid, .token = peer->token};
    bool is_prepared = peer->prepared && !peer->ended;
    switch (work->op) {
    case WORK_UNPIN:
    case WORK_CANCEL:
        return;
    case WORK_WRITE_ROWS:
        peer->writing = *work;
        blob_ref (work->body);
        return;
    case WORK_READ_ROWS:
        done.body = blob_ref (peer->row);
        break;
    case WORK_PREPARE:
        peer->prepared = true;
        break;
    case WORK_RECOVER:
    case WORK_SCAN:
        peer->lock = work->lock;
        done.scan = (scan_t){.database = 1, .prepared = &found, .n_prepared = is_prepared};
        break;
    case WORK_COMMIT:
    case WORK_ROLLBACK:
        if (is_prepared)
            s_end (self, peer, work->op == WORK_COMMIT ? VOTE_YES : VOTE_NO);
        else
            done.status = WORK_ABSENT;
        break;
    case WORK_SETTLE:
        done.status = is_prepared ? WORK_PREPARED : peer->ended == VOTE_YES ? WORK_OK : WORK_ABSENT;
        break;
    default:
        break;
    }
    s_step (self, peer, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

/* The database commits the change that is on its way. */
static void s_commit_row (s_alone_t *self, s_peer_t *peer)
{
    participant_row_t row;
    participant_rows_next (peer->writing.body, &(size_t){0}, &row);
    for (uint32_t i = 0; i < self->n; i++)
        if (row.state.outcome && self->peers[i].ended && self->peers[i].ended != row.state.outcome)
            s_violation (self, "torn: one member has ended, the row of another one says the contrary");
    blob_destroy (&peer->row);
    peer->row = blob_ref (peer->writing.body);
}

static void s_forget_writing (s_peer_t *peer)
{
    blob_destroy (&peer->writing.body);
    peer->writing.op = WORK_NONE;
}

static void s_step (s_alone_t *self, s_peer_t *peer, agent_event_t event)
{
    update_t update;
    update_init (&update);
    event.now_ms = peer->now_ms;
    agent_step (peer->core, &event, &update);
    for (uint32_t i = 0; i < update.n_messages; i++) {
        if (update.messages[i].type == MSG_EXEC_REPLY)
            peer->token = update.messages[i].token;
        s_mail (self, peer, &update.messages[i]);
    }
    for (uint32_t i = 0; i < update.n_work; i++) {
        s_work (self, peer, &update.work[i]);
        blob_destroy (&update.work[i].body);
    }
    update.n_work = 0;
    update_clear (&update);
    update_fini (&update);
}

/* --- what happens to an agent ---------------------------------------------------------------- */

static void s_sync (s_alone_t *self, s_peer_t *peer)
{
    const work_t *work = &peer->writing;
    if (work->op == WORK_NONE)
        return;
    work_done_t done = {.op = work->op, .id = work->id, .branch = work->branch, .lock = work->lock};
    s_commit_row (self, peer);
    s_forget_writing (peer);
    if (self->restarting && !self->healed && s_below (self, 40) == 0)
        done.status = WORK_LOST;
    s_step (self, peer, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

static void s_tell (s_alone_t *self, s_peer_t *peer, msg_t message)
{
    message.epoch = (epoch_t){1, 1};
    s_step (self, peer, (agent_event_t){.type = AGENT_MESSAGE, .message = &message});
}

static void s_tick (s_alone_t *self, s_peer_t *peer, uint64_t at_most_ms)
{
    uint64_t next = agent_next_ms (peer->core);
    if (next > peer->now_ms)
        peer->now_ms = next < peer->now_ms + at_most_ms ? next : peer->now_ms + at_most_ms;
    s_step (self, peer, (agent_event_t){.type = AGENT_TICK});
}

static void s_start (s_alone_t *self, s_peer_t *peer)
{
    peer->config.incarnation = random_next (&self->random) | 1;
    peer->config.seed = random_next (&self->random);
    peer->core = agent_new (&peer->config);
    s_step (self, peer, (agent_event_t){.type = AGENT_START});
}

/* Kills a peer and starts it again. A change that was on its way may be lost. */
static void s_restart (s_alone_t *self, s_peer_t *peer)
{
    if (self->trace)
        printf ("peer %u is killed\n", (unsigned) (peer - self->peers));
    agent_destroy (&peer->core);
    if (peer->writing.op != WORK_NONE && s_below (self, 2))
        s_commit_row (self, peer);
    s_forget_writing (peer);
    s_start (self, peer);
    /* Skip the time in which a restarted agent waits for a leader. */
    peer->now_ms += peer->config.terminate_ms;
}

/* Registers at a leader, runs a statement, prepares and votes. */
static void s_take_part (s_alone_t *self, s_peer_t *peer)
{
    msg_t welcome = {.type = MSG_AGENT_WELCOME, .agent_welcome = {.cluster = CLUSTER}};
    s_start (self, peer);
    welcome.agent_welcome.incarnation = peer->config.incarnation;
    for (int i = 0; i < 2; i++) {
        s_tell (self, peer, welcome);
        s_sync (self, peer);
    }
    s_tick (self, peer, 0);
    msg_t sweep = {.type = MSG_SWEEP, .sweep = {.lock = peer->lock, .rm_state = RM_STATE_ACCEPTED}};
    memcpy (sweep.rm, peer->config.rms[0].name, sizeof sweep.rm);
    s_tell (self, peer, sweep);
    msg_t exec = {.type = MSG_EXEC, .gtrid = self->gtrid, .exec = {.seq = 1}};
    exec.exec.incarnation = peer->config.incarnation;
    exec.exec.timeout_ms = 1000;
    memcpy (exec.rm, peer->config.rms[0].name, sizeof exec.rm);
    exec.body = blob_new ("x", 1);
    s_tell (self, peer, exec);
    blob_destroy (&exec.body);
}

static void s_vote (s_alone_t *self, s_peer_t *peer)
{
    buffer_t roster = {0};
    for (uint32_t i = 0; i < self->n; i++) {
        const s_peer_t *other = &self->peers[i];
        roster_entry_t entry = {.token = other->token, .database = 1, .n_endpoints = 1};
        memcpy (entry.rm, other->config.rms[0].name, sizeof entry.rm);
        memcpy (entry.endpoints[0], other->config.endpoint, sizeof entry.endpoints[0]);
        roster_add (&roster, &entry);
    }
    msg_t prepare = {.type = MSG_PREPARE, .gtrid = self->gtrid, .token = peer->token, .prepare.count = 1};
    prepare.body = roster_finish (&roster);
    memcpy (prepare.rm, peer->config.rms[0].name, sizeof prepare.rm);
    s_tell (self, peer, prepare);
    blob_destroy (&prepare.body);
    s_sync (self, peer);
}

static void s_precommit (s_alone_t *self, s_peer_t *peer)
{
    msg_t message = {.type = MSG_PRE_DECIDE, .gtrid = self->gtrid, .token = peer->token};
    message.participant.number = NUMBER_FIRST;
    message.participant.vote = VOTE_YES;
    memcpy (message.rm, peer->config.rms[0].name, sizeof message.rm);
    if (self->trace)
        printf ("peer %u hears PreCommit\n", (unsigned) (peer - self->peers));
    s_tell (self, peer, message);
    s_sync (self, peer);
}

/* --- the run ------------------------------------------------------------------------------------ */

static bool s_is_cut (const s_alone_t *self, const s_mail_t *mail)
{
    return self->peers[mail->from].cut || self->peers[mail->to].cut;
}

static void s_hand_over (s_alone_t *self, const s_mail_t *mail)
{
    if (self->trace) {
        char text[SIM_TEXT_MAX];
        printf ("peer %u <- %u %s\n", mail->to, mail->from, sim_show_message (mail->message, text));
    }
    mail->message->route = ROUTE + mail->from;
    s_peer_t *peer = &self->peers[mail->to];
    s_step (self, peer, (agent_event_t){.type = AGENT_MESSAGE, .message = mail->message});
}

static void s_take_out (s_alone_t *self, uint32_t i)
{
    memmove (&self->mails[i], &self->mails[i + 1], (--self->n_mails - i) * sizeof self->mails[0]);
}

static void s_lose_mails (s_alone_t *self)
{
    while (self->n_mails > 0)
        msg_destroy (&self->mails[--self->n_mails].message);
}

/* One message that is under way: delivered, delivered twice, or lost; most come early, some very late. */
static void s_deliver (s_alone_t *self)
{
    if (self->n_mails == 0)
        return;
    uint32_t i = s_below (self, 3) ? 0 : s_below (self, self->n_mails);
    while (self->holding && i + 1 < self->n_mails && s_is_cut (self, &self->mails[i]))
        i++;
    s_mail_t mail = self->mails[i];
    bool lost = s_is_cut (self, &mail);
    if (lost && (self->holding ? s_below (self, 8) != 0 : s_below (self, 4) == 0))
        return; /* The message stays in the queue, and may arrive later. */
    bool sure = self->healed || self->hunting;
    bool last = sure || s_below (self, 10) != 0;
    if (last)
        s_take_out (self, i);
    if (!lost && (sure || s_below (self, 12) != 0))
        s_hand_over (self, &mail);
    if (last)
        msg_destroy (&mail.message);
}

static void s_something (s_alone_t *self)
{
    s_peer_t *peer = &self->peers[s_below (self, self->n)];
    uint32_t dice = s_below (self, 100);
    if (dice < 50)
        s_deliver (self);
    else if (dice < 75) {
        if (self->healed || s_below (self, self->slowness) == 0)
            s_sync (self, peer);
    } else if (dice < 95 || self->healed)
        s_tick (self, peer, 400);
    else if (dice < 96 && self->restarting && (!self->hunting || s_below (self, 4) == 0))
        s_restart (self, peer);
    else if (dice < 98)
        peer->cut = self->hunting ? peer->cut : s_below (self, 2);
    else
        peer->now_ms += 2000;
}

static void s_join (s_alone_t *self, uint32_t i)
{
    s_peer_t *peer = &self->peers[i];
    peer->config = (agent_config_t){.n_rms = 1, .terminate_ms = 500};
    peer->config.inquiry_ms = 200;
    snprintf (peer->config.name, sizeof peer->config.name, "agent-%u", i);
    snprintf (peer->config.endpoint, sizeof peer->config.endpoint, "%u", i);
    snprintf (peer->config.rms[0].name, sizeof peer->config.rms[0].name, "pg%u", i);
    peer->config.rms[0].detaches = peer->config.rms[0].markers = true;
    s_take_part (self, peer);
}

static void s_build (s_alone_t *self)
{
    self->n = 4 + s_below (self, 2); /* so that with the group gone one more can be spared */
    self->restarting = s_below (self, 2);
    self->hunting = s_below (self, 2);
    self->holding = s_below (self, 3) == 0;
    self->slowness = s_below (self, 3) ? 1 : 5;
    self->gtrid = (gtrid_t){CLUSTER, SESSION, 1, MODE_3PC, false};
    for (uint32_t i = 0; i < self->n; i++)
        s_join (self, i);
    self->healed = true; /* until all have voted */
    for (uint32_t i = 0; i < self->n; i++)
        s_vote (self, &self->peers[i]);
    self->healed = false;
    uint32_t told = self->hunting ? 1 : s_below (self, self->n + 1);
    for (uint32_t i = 0; i < told; i++)
        s_precommit (self, &self->peers[i]);
    s_lose_mails (self);
    if (self->hunting ? !self->holding : s_below (self, 2))
        s_isolate (self, &self->peers[0]);
}

static bool s_is_over (const s_alone_t *self)
{
    for (uint32_t i = 0; i < self->n; i++)
        if (!self->peers[i].ended)
            return false;
    return true;
}

static void s_close (s_alone_t *self)
{
    for (uint32_t i = 0; i < self->n; i++) {
        agent_destroy (&self->peers[i].core);
        blob_destroy (&self->peers[i].row);
        s_forget_writing (&self->peers[i]);
    }
    s_lose_mails (self);
    free (self);
}

bool sim_alone_run (uint64_t seed, bool trace, char *text, size_t size)
{
    s_alone_t *self = mem_calloc (1, sizeof *self);
    self->random = mix64 (seed);
    self->trace = trace;
    self->text = text;
    self->size = size;
    text[0] = '\0';
    s_build (self);
    for (uint32_t i = 0, n = STEPS + s_below (self, 2 * STEPS); i < n && !text[0] && !s_is_over (self); i++)
        s_something (self);
    if (trace)
        printf ("everybody is connected\n");
    self->healed = true;
    for (uint32_t i = 0; i < self->n; i++)
        self->peers[i].cut = false;
    for (int i = 0; i < HEALED_STEPS && !text[0] && !s_is_over (self); i++)
        s_something (self);
    if (!text[0] && !s_is_over (self))
        s_violation (self, "in-doubt-for-ever: all members are connected, not all of them end");
    s_close (self);
    return !text[0];
}

/* --- schedules by name ------------------------------------------------------------------------- */

/* Advances the clocks of all peers together. Every message arrives, unless its sender or receiver is cut
 * off. */
static void s_pass (s_alone_t *self, uint64_t ms)
{
    for (uint64_t until = self->peers[0].now_ms + ms; self->peers[0].now_ms < until;)
        for (uint32_t i = 0; i < self->n; i++) {
            self->peers[i].now_ms += 50;
            s_step (self, &self->peers[i], (agent_event_t){.type = AGENT_TICK});
            s_sync (self, &self->peers[i]);
            while (self->n_mails > 0) {
                s_mail_t mail = self->mails[0];
                s_take_out (self, 0);
                if (!s_is_cut (self, &mail))
                    s_hand_over (self, &mail);
                msg_destroy (&mail.message);
            }
        }
}

static void s_decided (s_alone_t *self, s_peer_t *peer)
{
    msg_t message = {.type = MSG_PHASE2_COMMIT, .gtrid = self->gtrid, .token = peer->token};
    memcpy (message.rm, peer->config.rms[0].name, sizeof message.rm);
    s_tell (self, peer, message);
}

int sim_alone_schedule (const char *name, bool trace, char *text, size_t size)
{
    bool partition = strcmp (name, "partition") == 0;
    if (!partition && strcmp (name, "leader-dies") != 0)
        return -1;
    s_alone_t *self = mem_calloc (1, sizeof *self);
    *self = (s_alone_t){.n = 2, .trace = trace, .text = text, .size = size, .healed = true};
    self->gtrid = (gtrid_t){CLUSTER, SESSION, 1, MODE_3PC, false};
    text[0] = '\0';
    for (uint32_t i = 0; i < self->n; i++)
        s_join (self, i);
    for (uint32_t i = 0; i < self->n; i++)
        s_vote (self, &self->peers[i]);
    s_precommit (self, &self->peers[0]); /* The second member gets no PreCommit. */
    if (partition) { /* The first member and the group are a majority, so the commit is decided. */
        self->peers[1].cut = true;
        s_decided (self, &self->peers[0]);
    }
    s_pass (self, 20000);
    self->peers[1].cut = false;
    s_pass (self, 120000);
    if (!text[0] && !s_is_over (self))
        s_violation (self, "in-doubt-for-ever: all members are connected, not all of them end");
    s_close (self);
    return text[0] != '\0';
}
