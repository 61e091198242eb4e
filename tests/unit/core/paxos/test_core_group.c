/* SPDX-License-Identifier: Apache-2.0 */
/* Groups of replicas without faults of the network: growing, shrinking, handing over, a lost disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/version.h"
#include "base/mem.h"
#include "core/paxos/private.h"
#include "core/protocol/hlc.h"
#include "core/coordinator/context.h"
#include "core/coordinator/replica.h"
#include "wire/codec.h"

enum { REPLICAS = 5, MAIL = 4096, CLIENT = 1 };

typedef struct mail {
    uint32_t to;
    msg_t *message;
} mail_t;

/* Replicas by number; entries are durable as soon as they are given out, unless the disks are slow. */
static struct {
    uint64_t now_ms;
    uint64_t seed; /* with another one, a restarted replica draws another run */
    replica_t *replicas[REPLICAS + 1];
    bool cut[REPLICAS + 1];
    uint8_t lost[REPLICAS + 1]; /* the type of message that does not come to it; 0: none */
    mail_t *queue[MAIL];
    unsigned head, tail;
    uint64_t keep_bytes;
    bool slow, no_lease, no_checkpoints;
    uint32_t old_release;         /* the replica whose answers lack the fields of 0.7; 0: none */
    bool no_restarts;             /* the test needs no copy of the logs */
    uint32_t stalled;             /* the replica whose disk makes nothing durable; 0: none */
    bool lazy;                    /* an entry that is not forced waits for the next one that is */
    uint32_t accepted, beats;     /* messages that were sent: PAXOS_ACCEPTED, PAXOS_HEARTBEAT */
    uint32_t hints[REPLICAS + 1]; /* entries that say what is chosen */
    uint32_t installs;            /* checkpoints that replicas have got from others */
    uint64_t number;              /* of the last entry that was given out */
    entry_t *log[REPLICAS + 1];
    unsigned logged[REPLICAS + 1];
    uint64_t session; /* of the last SESSION_OPENED */
    uint32_t told;    /* members in it */
    uint32_t news;    /* members in the last SESSION_ALIVE */
    uint32_t heard;   /* messages to the client */
    uint32_t redirected;
} s_world;

static int s_step (uint32_t id, event_t event);

static void s_post (uint32_t to, const msg_t *message)
{
    mail_t *mail = mem_calloc (1, sizeof *mail);
    s_world.accepted += message->type == MSG_PAXOS_ACCEPTED;
    s_world.beats += message->type == MSG_PAXOS_HEARTBEAT;
    mail->to = to;
    mail->message = msg_copy (message);
    if (message->type == MSG_PAXOS_PREVOTED && message->paxos.replica == s_world.old_release) {
        const msg_paxos_prevoted_t *all = &message->paxos.prevoted;
        mail->message->paxos.prevoted = (msg_paxos_prevoted_t){.code = all->code, .promised = all->promised};
        blob_destroy (&mail->message->body);
    }
    assert_int_not_equal ((s_world.tail + 1) % MAIL, s_world.head);
    s_world.queue[s_world.tail] = mail;
    s_world.tail = (s_world.tail + 1) % MAIL;
}

static void s_told (const msg_t *message)
{
    s_world.heard++;
    if (message->type == MSG_SESSION_OPENED && message->session_opened.code == TXC_OK) {
        s_world.session = message->session_opened.session;
        s_world.told = message->session_opened.n_members;
    }
    if (message->type == MSG_SESSION_ALIVE)
        s_world.news = message->session_alive.n_members;
    if (message->type == MSG_NOT_LEADER) {
        s_world.redirected = message->not_leader.replica;
    }
}

static void s_log (uint32_t id, const entry_t *entry)
{
    unsigned n = s_world.logged[id]++;
    s_world.log[id] = mem_realloc (s_world.log[id], (n + 1) * sizeof *entry);
    s_world.log[id][n] = *entry;
    s_world.log[id][n].bytes = mem_alloc (entry->size + 1);
    memcpy (s_world.log[id][n].bytes, entry->bytes, entry->size);
}

static void s_clear_log (uint32_t id)
{
    while (s_world.logged[id])
        free (s_world.log[id][--s_world.logged[id]].bytes);
    free (s_world.log[id]);
    s_world.log[id] = NULL;
}

static int s_step (uint32_t id, event_t event)
{
    update_t update;
    uint64_t number = 0, slot = 0;
    update_init (&update);
    event.now_ms = event.wall_ms = s_world.now_ms;
    int rc = replica_step (s_world.replicas[id], &event, &update);
    for (uint32_t i = 0; i < update.n_entries; i++)
        if (update.entries[i].forced || !s_world.lazy)
            number = update.entries[i].number;
    for (uint32_t i = 0; i < update.n_messages; i++) {
        const msg_t *message = &update.messages[i];
        if (message->route == CLIENT)
            s_told (message);
        else
            s_post ((uint32_t) message->route, message);
    }
    for (uint32_t i = 0; i < update.n_entries; i++) {
        s_world.hints[id] += update.entries[i].form == ENTRY_CHOSEN;
        if (!s_world.no_restarts)
            s_log (id, &update.entries[i]);
    }
    s_world.installs += update.checkpoint;
    bool checkpoint = update.checkpoint && !s_world.no_checkpoints;
    update_fini (&update);
    if (number)
        s_world.number = number;
    if (number && !s_world.slow && id != s_world.stalled)
        s_step (id, (event_t){.type = EVENT_DURABLE, .number = number});
    if (checkpoint) {
        parts_t parts = replica_checkpoint (s_world.replicas[id], &slot);
        parts_clear (&parts);
        s_step (id, (event_t){.type = EVENT_CHECKPOINTED, .slot = slot});
    }
    return rc;
}

static bool s_deliver_one (void)
{
    if (s_world.head == s_world.tail)
        return false;
    mail_t *mail = s_world.queue[s_world.head];
    s_world.head = (s_world.head + 1) % MAIL;
    uint32_t from = mail->message->paxos.replica, to = mail->to;
    bool known = to <= REPLICAS && from <= REPLICAS && s_world.replicas[to];
    if (known && !s_world.cut[to] && !s_world.cut[from] && s_world.lost[to] != mail->message->type)
        s_step (to, (event_t){.type = EVENT_MESSAGE, .message = mail->message});
    msg_destroy (&mail->message);
    free (mail);
    return true;
}

static void s_deliver (void)
{
    while (s_deliver_one()) {}
}

static void s_tick (void)
{
    for (uint32_t id = 1; id <= REPLICAS; id++)
        if (s_world.replicas[id] && replica_next_ms (s_world.replicas[id]) <= s_world.now_ms)
            s_step (id, (event_t){.type = EVENT_TICK});
}

static void s_pass (uint64_t ms)
{
    for (uint64_t until = s_world.now_ms + ms; s_world.now_ms < until; s_world.now_ms += 5) {
        s_tick();
        s_deliver();
    }
}

static replica_t *s_new (uint32_t id, uint32_t members)
{
    replica_config_t config = {.id = id,
                               .seed = 77 + id + REPLICAS * s_world.seed,
                               .new_cluster = members ? 0xc1u : 0,
                               .new_disk = (uint64_t) rand() << 8 | id,
                               .n_members = members ? members : 3,
                               .keep_bytes = s_world.keep_bytes,
                               .checkpoint_chunk = 200,
                               .clock_skew = s_world.no_lease ? 1000 : 0,
                               .codec = &record_codec};
    snprintf (config.endpoint, sizeof config.endpoint, "tcp://replica:%u", id);
    for (uint32_t i = 0; i < config.n_members; i++) {
        config.members[i].id = i + 1;
        snprintf (config.members[i].endpoint, sizeof config.members[i].endpoint, "tcp://replica:%u", i + 1);
    }
    return replica_new (&config);
}

/* members: of a new group; 0: it begins on an empty disk and asks to join those of the first three numbers.
 */
static void s_start (uint32_t id, uint32_t members)
{
    replica_destroy (&s_world.replicas[id]);
    s_clear_log (id);
    s_world.replicas[id] = s_new (id, members);
    s_step (id, (event_t){.type = EVENT_START});
    s_deliver();
}

static void s_start_from_log (uint32_t id, uint32_t members)
{
    replica_destroy (&s_world.replicas[id]);
    s_world.replicas[id] = s_new (id, members);
    for (unsigned i = 0; i < s_world.logged[id]; i++)
        assert_int_equal (replica_replay (s_world.replicas[id], &s_world.log[id][i]), TXC_OK);
    s_step (id, (event_t){.type = EVENT_START});
}

/* Restarts a replica from its complete log. This does not work if the replica has installed a checkpoint. */
static void s_restart (uint32_t id, uint32_t members)
{
    assert_int_equal (replica_parts (s_world.replicas[id]).context->paxos->installed, 0);
    s_start_from_log (id, members);
}

static replica_status_t s_status (uint32_t id)
{
    replica_status_t status;
    replica_status (s_world.replicas[id], &status);
    return status;
}

static uint32_t s_leader (void)
{
    uint32_t leader = 0;
    for (uint32_t id = 1; id <= REPLICAS; id++)
        if (s_world.replicas[id] && s_status (id).leading && (s_status (id).has_lease || s_world.no_lease)) {
            assert_int_equal (leader, 0);
            leader = id;
        }
    return leader;
}

/* A session opened through this replica; 0: it did not answer. */
static uint64_t s_open (uint32_t id)
{
    static uint64_t nonce = 1;
    s_world.session = 0;
    s_step (id, (event_t){.type = EVENT_MESSAGE,
                          .message = &(msg_t){
                              .type = MSG_SESSION_OPEN, .session_open.nonce = nonce++, .route = CLIENT}});
    s_deliver();
    s_pass (100);
    return s_world.session;
}

/* Cuts the other replica off, and chooses so many values that it will need a checkpoint. */
static void s_leave_behind (uint32_t leader, uint32_t other)
{
    s_world.cut[other] = true;
    for (int i = 0; i < 40; i++)
        assert_true (s_open (leader) != 0);
}

static void s_assert_equal_states (uint32_t a, uint32_t b)
{
    replica_status_t x = s_status (a), y = s_status (b);
    assert_true (x.applied_slot == y.applied_slot);
    assert_true (x.digest == y.digest && x.cluster == y.cluster && x.sessions == y.sessions);
}

static int s_setup (void **state)
{
    (void) state;
    memset (&s_world, 0, sizeof s_world);
    s_world.now_ms = 1000;
    s_world.keep_bytes = 1000;
    return 0;
}

static int s_teardown (void **state)
{
    (void) state;
    s_deliver();
    for (uint32_t id = 1; id <= REPLICAS; id++) {
        replica_destroy (&s_world.replicas[id]);
        s_clear_log (id);
    }
    return 0;
}

/* A new group of three; its leader. */
static uint32_t s_three (void)
{
    for (uint32_t id = 1; id <= 3; id++)
        s_start (id, 3);
    s_pass (2000);
    uint32_t leader = s_leader();
    assert_int_not_equal (leader, 0);
    return leader;
}

static void three_replicas_elect_one_leader_and_agree (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    assert_true (s_open (leader) != 0);
    assert_true (s_open (other) == 0);
    assert_int_equal (s_world.redirected, leader);
    s_pass (200);
    s_assert_equal_states (leader, other);
    s_assert_equal_states (leader, other % 3 + 1);
}

static void leader_that_is_cut_off_answers_nobody_and_is_followed (void **state)
{
    (void) state;
    uint32_t old = s_three();
    s_world.cut[old] = true;
    s_pass (400);
    assert_true (s_open (old) == 0);
    s_pass (2000);
    uint32_t leader = s_leader();
    assert_true (leader != 0 && leader != old);
    assert_true (s_open (leader) != 0);
    s_world.cut[old] = false;
    s_pass (1000);
    assert_int_equal (s_leader(), leader);
    s_assert_equal_states (leader, old);
}

static void leadership_is_handed_over_without_an_election_pause (void **state)
{
    (void) state;
    uint32_t old = s_three(), next = old % 3 + 1;
    assert_int_equal (s_step (next, (event_t){.type = EVENT_TRANSFER}), TXC_ENOTLEADER);
    assert_int_equal (s_step (old, (event_t){.type = EVENT_TRANSFER, .replica = next}), TXC_OK);
    s_deliver();
    s_pass (100);
    assert_int_equal (s_leader(), next);
    assert_true (s_open (next) != 0);
}

/* Lets a database without markers accept the leader's log, so that all replicas become witnesses. */
static void s_make_witnesses (uint32_t leader)
{
    rm_entry_t entry = {.rm = "bank", .up = true, .lock = 5, .database = 6};
    msg_t hello = {.type = MSG_AGENT_HELLO,
                   .route = CLIENT,
                   .epoch = s_status (leader).epoch,
                   .agent_hello = {.version = CLUSTER_VERSION,
                                   .agent = "agent",
                                   .cluster = s_status (leader).cluster,
                                   .incarnation = 1,
                                   .entries = &entry,
                                   .n_entries = 1}};
    msg_t sweep = {.type = MSG_SWEEP_REQUEST,
                   .route = CLIENT,
                   .epoch = hello.epoch,
                   .rm = "bank",
                   .sweep_request.lock = 5};
    s_step (leader, (event_t){.type = EVENT_MESSAGE, .message = &hello});
    s_pass (100);
    s_step (leader, (event_t){.type = EVENT_MESSAGE, .message = &sweep});
    s_pass (1000);
    assert_int_equal (s_status (leader).witnesses, 3);
}

/* The former leader has restarted, and gives the first promise.  The replica *slow gets no request for one.
 * Returns the candidate. */
static uint32_t s_campaign_with_restarted_leader (uint32_t *slow)
{
    uint32_t old = s_three(), candidate = old % 3 + 1;
    const paxos_t *paxos = replica_parts (s_world.replicas[candidate]).context->paxos;
    *slow = candidate % 3 + 1;
    s_make_witnesses (old);
    s_world.seed++;
    s_restart (old, 3);
    s_pass (5); /* the roll call */
    s_world.cut[*slow] = true;
    s_world.lost[old] = s_world.lost[*slow] = MSG_PAXOS_PREVOTED; /* Neither becomes a candidate. */
    for (int i = 0; i < 1000 && paxos->role < PAXOS_PREPARING; i++)
        s_pass (5);
    return candidate;
}

static void candidate_waits_for_the_promise_of_a_slow_witness (void **state)
{
    (void) state;
    uint32_t slow, candidate = s_campaign_with_restarted_leader (&slow);
    s_world.cut[slow] = false;
    s_pass (500);
    assert_int_equal (s_leader(), candidate);
    assert_true (replica_log_is_whole (s_world.replicas[candidate]));
}

static void candidate_leads_without_a_witness_that_stays_silent (void **state)
{
    (void) state;
    uint32_t slow, candidate = s_campaign_with_restarted_leader (&slow);
    s_pass (500);
    assert_int_equal (s_leader(), candidate);
    assert_false (replica_log_is_whole (s_world.replicas[candidate]));
}

/* The candidate waits in vain for the removed replica, which is a witness.  So its recovery begins with a
 * timer, and no further message will come that could make it apply the chosen removal. */
static void candidate_leads_after_a_removal_that_it_finds_chosen (void **state)
{
    (void) state;
    uint32_t old = s_three(), candidate = old % 3 + 1, removed = candidate % 3 + 1;
    s_make_witnesses (old);
    s_world.cut[removed] = true;
    assert_int_equal (s_step (old, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = removed}), TXC_OK);
    s_deliver();
    assert_int_equal (s_status (old).n_members, 2);
    assert_int_equal (s_status (candidate).n_members, 3);

    s_world.seed++;
    s_restart (old, 3);
    s_world.lost[candidate] = MSG_PAXOS_CHOSEN; /* The candidate learns of the removal only in phase 1. */
    s_pass (5);                                 /* the roll call */
    s_world.lost[old] = MSG_PAXOS_PREVOTED;
    s_pass (3000);
    assert_int_equal (s_leader(), candidate);
    assert_int_equal (s_status (candidate).n_members, 2);
}

static void leadership_is_handed_to_the_replica_that_has_learned_most (void **state)
{
    (void) state;
    uint32_t old = s_three();
    const paxos_t *paxos = replica_parts (s_world.replicas[old]).context->paxos;
    /* The lagging replica is the first in the leader's list, and still answers heartbeats. */
    uint32_t behind = paxos->peers[1].id, ahead = paxos->peers[2].id;
    s_world.lost[behind] = MSG_PAXOS_ACCEPT;
    s_world.lost[old] = MSG_PAXOS_FETCH;
    assert_true (s_open (old) != 0);
    s_pass (200);
    assert_true (s_status (behind).applied_slot < s_status (ahead).applied_slot);
    assert_int_equal (s_step (old, (event_t){.type = EVENT_TRANSFER}), TXC_OK);
    s_world.lost[behind] = s_world.lost[old] = 0;
    s_pass (100);
    assert_int_equal (s_leader(), ahead);
}

static int s_add (uint32_t leader, uint32_t id)
{
    int rc = s_step (leader, (event_t){.type = EVENT_MEMBER_ADD, .member = &(member_t){.id = id}});
    s_deliver();
    s_pass (500);
    return rc;
}

/* The log of whoever took a checkpoint over may hold other values for its slots, which were accepted and
 * never chosen: until the checkpoint is durable an entry that says "chosen so far" would be read as speaking
 * of those. */
static void nothing_is_noted_as_chosen_before_the_checkpoint_below_it_is_durable (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    s_leave_behind (leader, other);
    s_world.cut[other] = false;
    s_world.no_checkpoints = true;
    uint32_t hints = s_world.hints[other];
    s_pass (3000);
    s_assert_equal_states (leader, other); /* by a checkpoint */
    member_t moved = {.id = other, .endpoint = "tcp://elsewhere:1"};
    assert_int_equal (s_step (leader, (event_t){.type = EVENT_MEMBER_MOVE, .member = &moved}), TXC_OK);
    s_deliver();
    s_pass (500);
    s_assert_equal_states (leader, other);
    assert_int_equal (s_world.hints[other], hints);
    s_step (other, (event_t){.type = EVENT_CHECKPOINTED, .slot = s_status (other).applied_slot});
    assert_int_equal (s_world.hints[other], hints + 1); /* of the membership that was chosen meanwhile */
}

static void a_checkpoint_that_was_sent_is_not_kept_for_ever (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    s_leave_behind (leader, other);
    s_world.cut[other] = false;
    s_pass (3000);
    const paxos_t *paxos = replica_parts (s_world.replicas[leader]).context->paxos;
    assert_true (paxos->outgoing.parts.n > 0);

    s_pass (10000);
    for (int i = 0; i < 40; i++)
        assert_true (s_open (leader) != 0);
    assert_int_equal (paxos->outgoing.parts.n, 0);
    s_pass (100);
    s_assert_equal_states (leader, other);
}

static void an_old_checkpoint_is_kept_only_while_it_is_fetched (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    paxos_t *paxos = replica_parts (s_world.replicas[leader]).context->paxos;
    paxos->config.checkpoint_chunk = 16;
    s_leave_behind (leader, other);
    msg_t fetch = {.type = MSG_PAXOS_FETCH, .paxos = {.replica = other, .fetch.from = 1}};
    fetch.paxos.disk = paxos_peer (paxos, other)->disk;
    assert_int_equal (s_step (leader, (event_t){.type = EVENT_MESSAGE, .message = &fetch}), TXC_OK);

    /* The other replica asks for the second chunk again and again, while the checkpoint becomes old. */
    uint64_t slot = paxos->outgoing.slot;
    msg_t next = {
        .type = MSG_PAXOS_CHECKPOINT_FETCH,
        .paxos = {.replica = other, .disk = fetch.paxos.disk, .checkpoint = {.slot = slot, .offset = 16}}};
    for (int i = 0; i < 80; i++) {
        assert_int_equal (s_step (leader, (event_t){.type = EVENT_MESSAGE, .message = &next}), TXC_OK);
        s_pass (100);
        assert_true (s_open (leader) != 0);
    }
    assert_true (slot + 1 < paxos->first);
    assert_int_equal (paxos->outgoing.slot, slot);

    s_pass (10000); /* It never asks for the third chunk. */
    assert_true (s_open (leader) != 0);
    assert_int_equal (paxos->outgoing.parts.n, 0);
}

static void s_open_many (uint32_t leader, unsigned count)
{
    while (count-- > 0)
        assert_true (s_open (leader) != 0);
}

static void replica_that_waits_to_join_a_group_of_one_gets_one_checkpoint (void **state)
{
    (void) state;
    s_world.keep_bytes = 100000;
    s_start (1, 1);
    s_pass (100);
    s_open_many (1, 10);
    assert_int_equal (replica_parts (s_world.replicas[1]).context->paxos->kept_bytes, 0);

    s_start (2, 0);
    s_open_many (1, 30);
    s_world.cut[2] = true; /* as during a restart */
    s_open_many (1, 30);
    s_world.cut[2] = false;
    s_pass (1000);
    s_assert_equal_states (1, 2);
    assert_int_equal (s_world.installs, 1);
}

static void joiners_that_begin_anew_get_the_same_checkpoint (void **state)
{
    (void) state;
    s_world.keep_bytes = 100000;
    s_start (1, 1);
    s_pass (100);
    s_open_many (1, 10);
    const paxos_t *paxos = replica_parts (s_world.replicas[1]).context->paxos;
    uint64_t slot = s_status (1).applied_slot;

    for (int i = 0; i < 5; i++) {
        s_start (2, 0);
        s_pass (500);
        s_assert_equal_states (1, 2);
        assert_int_equal (paxos->outgoing.slot, slot);
        s_open_many (1, 3);
    }
}

/* More values than keep_bytes are chosen while the checkpoint travels. */
static void slow_replica_finds_the_values_behind_its_checkpoint (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    s_leave_behind (leader, other);
    s_open_many (leader, 40);
    s_world.cut[other] = false;
    s_world.lost[leader] = MSG_PAXOS_CHECKPOINT_FETCH;
    s_pass (1000);
    const paxos_t *paxos = replica_parts (s_world.replicas[leader]).context->paxos;
    assert_true (paxos->outgoing.parts.n > 0);

    s_world.cut[other] = true;
    for (uint64_t nonce = 1000; nonce < 1020; nonce++) {
        msg_t open = {.type = MSG_SESSION_OPEN, .session_open.nonce = nonce, .route = CLIENT};
        s_step (leader, (event_t){.type = EVENT_MESSAGE, .message = &open});
    }
    s_pass (100);
    assert_true (paxos->chosen >= paxos->outgoing.slot + 20);
    s_world.cut[other] = false;
    s_world.lost[leader] = 0;
    s_pass (2000);
    s_assert_equal_states (leader, other);
    assert_int_equal (s_world.installs, 1);
}

/* Anybody can claim to be a replica: more of them than there are places, while the open slots have a hole of
 * more than a block. */
static void strangers_beyond_number_do_no_harm (void **state)
{
    (void) state;
    uint32_t follower = s_three() % 3 + 1;
    paxos_t *paxos = replica_parts (s_world.replicas[follower]).context->paxos;
    paxos_slot_set (paxos, paxos->chosen + 3 * PAXOS_BLOCK, REC_NOOP, (const uint8_t *) "x", 1);
    for (uint32_t id = 100; id < 100 + 2 * PAXOS_PEERS_MAX; id++)
        s_step (follower, (event_t){.type = EVENT_MESSAGE,
                                    .message = &(msg_t){
                                        .type = MSG_PAXOS_PREVOTE, .epoch = {1, 1}, .paxos.replica = id}});
    assert_int_equal (paxos->n_peers, PAXOS_PEERS_MAX);
}

static void leader_with_a_stalled_disk_hands_over (void **state)
{
    (void) state;
    uint32_t old = s_world.stalled = s_three();
    assert_true (s_open (old) != 0);
    s_pass (2000);
    assert_int_equal (s_leader(), old);
    s_pass (4000);
    assert_true (s_leader() != 0 && s_leader() != old);
}

static void new_entries_do_not_hide_how_long_the_disk_has_stalled (void **state)
{
    (void) state;
    uint32_t leader = s_world.stalled = s_three();
    uint64_t since_ms = s_world.now_ms;
    for (int i = 0; i < 5; i++)
        s_open (leader);
    uint64_t wait_ms = replica_disk_wait_ms (s_world.replicas[leader], s_world.now_ms);
    assert_int_equal (wait_ms, s_world.now_ms - since_ms);
}

static void a_slow_write_is_known_until_the_next_one_or_for_a_limited_time (void **state)
{
    (void) state;
    uint32_t leader = s_world.stalled = s_three();
    const replica_t *replica = s_world.replicas[leader];
    uint64_t since_ms = s_world.now_ms;
    s_open (leader);
    s_pass (500);
    s_world.stalled = 0;
    uint64_t n_entries = replica_parts (s_world.replicas[leader]).context->paxos->entries;
    s_step (leader, (event_t){.type = EVENT_DURABLE, .number = n_entries});

    uint64_t took_ms = s_world.now_ms - since_ms, end_ms = s_world.now_ms + WRITE_EVIDENCE_MS;
    assert_int_equal (replica_latest_write_ms (replica, end_ms - 1), took_ms);
    assert_int_equal (replica_latest_write_ms (replica, end_ms), 0);
    s_open (leader);
    assert_int_equal (replica_latest_write_ms (replica, s_world.now_ms), 0);
}

/* A leader with a full log would refuse every commit, so it hands over to a replica that has space. */
static void leader_without_space_hands_over (void **state)
{
    (void) state;
    uint32_t full = s_three(), other = full % 3 + 1, free = other % 3 + 1;
    const event_t low = {.type = EVENT_SPACE, .low = true};
    s_step (other, low);
    s_pass (100);
    assert_int_equal (s_leader(), full); /* a follower may be full */
    s_step (full, low);
    s_pass (200);
    assert_int_equal (s_leader(), free);
    assert_true (s_open (free) != 0);
    /* A replica that becomes leader without space hands over again. */
    s_step (free, (event_t){.type = EVENT_TRANSFER, .replica = full});
    s_pass (300);
    assert_int_equal (s_leader(), free);
    /* If no replica has space, the leader stays. */
    s_step (free, low);
    s_pass (1000);
    assert_int_equal (s_leader(), free);
}

/* The members that a lagging candidate knows may have been removed, and still be its only source for the new
 * membership. So the candidate must fetch the log from a replica that refuses its pre-vote. */
static void candidate_that_is_behind_learns_from_whom_it_asks (void **state)
{
    (void) state;
    uint32_t leader = s_three(), behind = leader % 3 + 1, other = behind % 3 + 1;
    uint64_t known = s_status (behind).applied_slot;
    s_step (behind,
            (event_t){.type = EVENT_MESSAGE,
                      .message = &(msg_t){
                          .type = MSG_PAXOS_PREVOTED,
                          .epoch = {1, 1},
                          .paxos = {.replica = other,
                                    .disk = replica_parts (s_world.replicas[other]).context->paxos->disk,
                                    .prevoted.code = TXC_ENOTREADY,
                                    .chosen_slot = known + 5}}});
    assert_int_equal (replica_parts (s_world.replicas[behind]).context->paxos->behind, known + 5);
    assert_int_equal (replica_parts (s_world.replicas[behind]).context->paxos->fetch_from, other);
}

/* Or, restarted, it would listen to another group that has members of the same numbers. */
static void each_member_knows_its_group_before_anything_is_chosen (void **state)
{
    (void) state;
    for (uint32_t id = 1; id <= 3; id++)
        s_start (id, 3);
    for (int i = 0;
         i < 100000 && !s_status (1).applied_slot && !s_status (2).applied_slot && !s_status (3).applied_slot;
         i++)
        if (!s_deliver_one()) {
            s_world.now_ms += 5;
            s_tick();
        }
    assert_true (s_status (1).applied_slot + s_status (2).applied_slot + s_status (3).applied_slot != 0);
    for (uint32_t id = 1; id <= 3; id++)
        assert_int_equal (s_status (id).cluster, 0xc1);
}

/* By a checkpoint, too: values that tell of it one by one may not be kept any more. */
static void candidate_whose_checkpoint_tells_of_its_removal_does_not_go_on (void **state)
{
    (void) state;
    uint32_t leader = s_three(), gone = leader % 3 + 1, other = gone % 3 + 1;
    const paxos_t *paxos = replica_parts (s_world.replicas[gone]).context->paxos;
    s_world.cut[gone] = true;
    assert_int_equal (s_step (leader, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = gone}), TXC_OK);
    s_deliver();
    for (int i = 0; i < 40; i++)
        assert_true (s_open (leader) != 0);
    assert_int_equal (paxos->role, PAXOS_PREVOTING);
    s_step (gone,
            (event_t){.type = EVENT_MESSAGE,
                      .message = &(msg_t){
                          .type = MSG_PAXOS_PREVOTED,
                          .epoch = {1, 1},
                          .paxos = {.replica = other,
                                    .disk = replica_parts (s_world.replicas[other]).context->paxos->disk,
                                    .prevoted.code = TXC_OK,
                                    .chosen_slot = s_status (leader).applied_slot}}});
    assert_int_equal (paxos->role, PAXOS_PREPARING);
    s_world.cut[gone] = false;
    s_pass (1000);
    s_assert_equal_states (leader, gone);
    assert_false (s_status (gone).voter);
    assert_int_equal (paxos->role, PAXOS_FOLLOWER);
}

/* Agents believe a replica that names a leader, and would take its old list of members. */
static void replica_without_a_vote_forgets_a_leader_that_no_longer_leads (void **state)
{
    (void) state;
    uint32_t leader = s_three();
    s_start (4, 0);
    s_pass (3000);
    assert_int_equal (s_status (4).leader, leader);
    s_world.cut[4] = true;
    msg_t prevote = {
        .type = MSG_PAXOS_PREVOTE,
        .epoch = {1, 1},
        .paxos = {.replica = leader, .disk = replica_parts (s_world.replicas[leader]).context->paxos->disk}};
    for (int i = 0; i < 50; i++) {
        s_step (4, (event_t){.type = EVENT_MESSAGE, .message = &prevote});
        s_pass (100);
    }
    assert_int_equal (s_status (4).leader, 0);
}

static void group_of_one_grows_to_three_and_survives_the_first (void **state)
{
    (void) state;
    s_start (1, 1);
    s_pass (100);
    for (int i = 0; i < 40; i++)
        assert_true (s_open (1) != 0);
    assert_int_equal (s_world.told, 0);             /* a group of one is where it was found */
    assert_int_equal (s_add (1, 2), TXC_ENOTREADY); /* a mistyped number: nobody is there */
    s_start (2, 0);
    s_start (3, 0);
    assert_false (s_status (2).voter);
    s_pass (3000);
    s_assert_equal_states (1, 2); /* by a checkpoint in chunks */
    assert_int_equal (s_add (1, 2), TXC_OK);
    assert_true (s_status (2).voter);
    assert_int_equal (s_world.news, 2);
    assert_int_equal (s_add (1, 3), TXC_OK);
    assert_int_equal (s_world.news, 3); /* told, not asked for: the first one may be gone before they ask */
    assert_int_equal (s_status (3).n_members, 3);
    assert_true (s_open (1) != 0);
    assert_int_equal (s_world.told, 3);
    s_world.cut[1] = true;
    s_pass (3000);
    uint32_t leader = s_leader();
    assert_true (leader == 2 || leader == 3);
    assert_true (s_open (leader) != 0);
}

/* The removed replica is gone, so after a restart the last member must learn from its own log that it is
 * alone. */
static void group_that_shrank_to_one_leads_itself_after_a_restart (void **state)
{
    (void) state;
    s_start (1, 1);
    s_pass (100);
    s_start (2, 0);
    s_pass (1000);
    assert_int_equal (s_add (1, 2), TXC_OK);
    assert_int_equal (s_step (1, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = 2}), TXC_OK);
    s_deliver();
    s_pass (100);
    assert_int_equal (s_status (1).n_members, 1);
    s_world.cut[2] = true;
    for (int i = 0; i < 2; i++) {
        assert_true (s_open (1) != 0);
        uint64_t slot = s_status (1).applied_slot;
        s_restart (1, 1);
        s_pass (1000);
        assert_int_equal (s_status (1).n_members, 1);
        assert_true (s_status (1).applied_slot >= slot);
    }
    assert_true (s_open (1) != 0);
}

static void lost_disk_never_votes_and_comes_back_under_a_new_number (void **state)
{
    (void) state;
    uint32_t leader = s_three(), lost = leader % 3 + 1;
    s_start (lost, 0);
    s_pass (3000);
    s_assert_equal_states (leader, lost);
    assert_false (s_status (lost).voter);
    assert_int_equal (s_add (leader, lost), TXC_EINVAL); /* its number is used up */
    s_start (4, 0);
    s_pass (3000);
    leader = s_leader();
    assert_int_equal (s_step (leader, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = lost}), TXC_OK);
    s_deliver();
    s_pass (500);
    assert_int_equal (s_add (leader, 4), TXC_OK);
    assert_true (s_status (4).voter);
    assert_false (s_status (lost).voter);
    assert_int_equal (s_status (4).n_members, 3);
    s_world.cut[leader] = true; /* the new one counts */
    s_pass (3000);
    assert_int_not_equal (s_leader(), 0);
    assert_true (s_open (s_leader()) != 0 || s_status (leader).leading);
}

static void s_forge (uint32_t to, msg_t message)
{
    s_step (to, (event_t){.type = EVENT_MESSAGE, .message = &message});
}

static void candidate_that_learns_of_a_higher_barrier_gives_up (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    rec_t barrier = {.type = REC_BARRIER, .epoch = {1u << 30, 2}};
    s_start (1, 3); /* The other replicas do not run. The test forges their messages. */
    s_pass (2000);
    s_forge (1, (msg_t){.type = MSG_PAXOS_PREVOTED,
                        .epoch = {1, 1},
                        .paxos = {.replica = 2, .prevoted.code = TXC_OK}});
    s_forge (1, (msg_t){.type = MSG_PAXOS_PREVOTED,
                        .epoch = {1, 1},
                        .paxos = {.replica = 3, .prevoted.code = TXC_OK}});
    epoch_t ballot = s_status (1).promised;
    assert_int_equal (ballot.replica, 1);
    paxos_value_t value = {.slot = 1,
                           .ballot = barrier.epoch,
                           .kind = REC_BARRIER,
                           .chosen = true,
                           .size = (uint32_t) record_codec.encode (&barrier, bytes),
                           .bytes = bytes};
    blob_t *body = blob_new (NULL, paxos_value_size (&value));
    paxos_value_pack (&value, blob_edit (body));
    msg_t promise = {.type = MSG_PAXOS_PROMISE, .paxos.replica = 2, .epoch = ballot, .body = body};
    promise.paxos.promise.from = promise.paxos.promise.to = promise.paxos.promise.last =
        promise.paxos.promise.first = 1;
    s_forge (1, promise);
    blob_destroy (&body);
    s_forge (1, (msg_t){.type = MSG_PAXOS_PROMISE,
                        .paxos = {.replica = 3, .promise = {.from = 1, .first = 1}},
                        .epoch = ballot});
    assert_int_equal (s_status (1).applied_slot, 1);
    assert_int_equal (s_status (1).leader, 0);
}

/* Tells a follower that the leader has chosen so many further empty values. */
static void s_forge_chosen (uint32_t to, uint32_t leader, unsigned n)
{
    uint8_t bytes[RECORD_MAX];
    rec_t nothing = {.type = REC_NOOP, .epoch = s_status (leader).epoch};
    paxos_value_t value = {.slot = s_status (to).applied_slot,
                           .kind = REC_NOOP,
                           .chosen = true,
                           .size = (uint32_t) record_codec.encode (&nothing, bytes),
                           .bytes = bytes};
    blob_t *body = blob_new (NULL, n * paxos_value_size (&value));
    uint8_t *end = blob_edit (body);
    for (unsigned i = 0; i < n; i++) {
        value.slot++;
        end = paxos_value_pack (&value, end);
    }
    s_forge (to, (msg_t){.type = MSG_PAXOS_CHOSEN,
                         .paxos = {.replica = leader, .disk = s_status (leader).disk},
                         .body = body});
    blob_destroy (&body);
    assert_int_equal (s_status (to).applied_slot, value.slot);
}

/* With a large group/keep, a promise can have more values than the candidate takes.  If the candidate led
 * without the last ones, it would choose other values for their slots. */
static void candidate_that_lacks_more_than_a_window_catches_up_before_it_leads (void **state)
{
    (void) state;
    enum { PART = 4096 };
    s_world.keep_bytes = 1 << 30;
    s_world.no_restarts = true;
    uint32_t old = s_three(), candidate = old % 3 + 1, ahead = candidate % 3 + 1;
    s_world.cut[old] = true;
    for (unsigned i = 0; i < PAXOS_WINDOW / PART; i++)
        s_forge_chosen (ahead, old, PART);
    s_forge_chosen (ahead, old, 1);

    s_world.lost[ahead] = MSG_PAXOS_PREVOTED;
    s_world.lost[candidate] = MSG_PAXOS_CHOSEN;
    s_pass (1500);
    assert_int_equal (s_status (ahead).promised.replica, candidate);
    s_world.lost[candidate] = 0;
    s_pass (10000);
    assert_int_equal (s_leader(), candidate);
    assert_true (s_open (candidate) != 0);
    s_pass (200);
    s_assert_equal_states (candidate, ahead);
}

/* An agent's higher epoch makes the only member campaign again.  Its recovery then applies the addition, and
 * needs the promise of the new member. */
static void group_of_one_that_grows_during_its_recovery_gets_a_leader (void **state)
{
    (void) state;
    s_start (1, 1);
    s_start (2, 0);
    s_pass (3000);
    s_world.slow = true;
    assert_int_equal (s_add (1, 2), TXC_OK);
    s_world.slow = false;
    s_forge (1, (msg_t){.type = MSG_AGENT_HELLO,
                        .route = CLIENT,
                        .epoch = {s_status (1).epoch.round + 1, 1},
                        .agent_hello = {.version = CLUSTER_VERSION,
                                        .agent = "agent",
                                        .cluster = s_status (1).cluster,
                                        .incarnation = 1}});
    assert_int_equal (s_status (1).n_members, 2);
    assert_false (s_status (1).leading);
    s_pass (3000);
    assert_int_equal (s_leader(), 1);
    s_assert_equal_states (1, 2);
}

/* A late fetch brings the first chunk of a checkpoint, and a heartbeat then makes the rest unnecessary. */
static void unfinished_checkpoint_does_not_keep_a_replica_from_fetching_values (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    for (int i = 0; i < 40; i++)
        assert_true (s_open (leader) != 0);
    s_world.lost[other] = MSG_PAXOS_HEARTBEAT;
    assert_true (s_open (leader) != 0);
    s_world.lost[other] = 0;
    s_world.lost[leader] = MSG_PAXOS_CHECKPOINT_FETCH;
    s_forge (leader, (msg_t){.type = MSG_PAXOS_FETCH,
                             .paxos = {.replica = other, .disk = s_status (other).disk, .fetch.from = 1}});
    s_deliver();
    assert_non_null (replica_parts (s_world.replicas[other]).context->paxos->incoming.whole);
    s_pass (100);
    s_assert_equal_states (leader, other);
    s_world.lost[leader] = 0;

    s_world.lost[other] = MSG_PAXOS_ACCEPT;
    assert_true (s_open (leader) != 0);
    s_world.lost[other] = 0;
    s_pass (3000);
    assert_int_equal (s_status (other).applied_slot, s_status (leader).applied_slot);
}

/* No time passes after the answers, so the timer that repeats a fetch plays no part. */
static void replica_fetches_more_at_once_only_if_the_answer_brought_progress (void **state)
{
    (void) state;
    uint32_t leader = s_three(), behind = leader % 3 + 1;
    const paxos_t *paxos = replica_parts (s_world.replicas[leader]).context->paxos;
    uint64_t known = s_status (behind).applied_slot, high;
    s_world.cut[behind] = true;
    for (int i = 0; i < 2; i++)
        assert_true (s_open (leader) != 0);
    s_world.cut[behind] = false;
    msg_t answer = {.type = MSG_PAXOS_CHOSEN,
                    .paxos = {.replica = leader, .disk = paxos->disk, .chosen_slot = paxos->chosen}};
    s_forge (behind, answer);
    s_deliver();
    assert_int_equal (s_status (behind).applied_slot, known);
    answer.body = paxos_pack (paxos, known + 1, known + 1, false, &high);
    s_forge (behind, answer);
    blob_destroy (&answer.body);
    assert_int_equal (s_status (behind).applied_slot, known + 1);
    s_deliver();
    s_assert_equal_states (leader, behind);
}

static void s_forge_prevote (uint32_t to, uint32_t from, uint64_t chosen_slot)
{
    s_forge (to,
             (msg_t){.type = MSG_PAXOS_PREVOTE,
                     .epoch = {1, 1},
                     .paxos = {.replica = from, .disk = s_status (from).disk, .chosen_slot = chosen_slot}});
}

static void replica_does_not_fetch_from_a_candidate_that_knows_nothing_new (void **state)
{
    (void) state;
    uint32_t ahead = s_three(), behind = ahead % 3 + 1, other = behind % 3 + 1;
    uint64_t known = s_status (behind).applied_slot;
    s_forge_prevote (behind, ahead, known + 5);
    s_forge_prevote (behind, other, known);
    assert_int_equal (s_status (behind).lag, 5);
    assert_int_equal (replica_parts (s_world.replicas[behind]).context->paxos->fetch_from, ahead);
}

static void leader_does_not_catch_up_with_a_candidate (void **state)
{
    (void) state;
    uint32_t leader = s_three();
    s_forge_prevote (leader, leader % 3 + 1, s_status (leader).applied_slot + 5);
    assert_int_equal (s_status (leader).lag, 0);
}

/* Tells a replica of one value, as chosen (PAXOS_CHOSEN) or proposed (PAXOS_ACCEPT), in the leader's name. */
static int s_tell_value (uint32_t to, uint32_t leader, msg_type_t type, uint8_t kind, const void *bytes,
                         size_t size)
{
    replica_status_t status = s_status (to);
    paxos_value_t value = {.slot = status.applied_slot + 1,
                           .kind = kind,
                           .chosen = type == MSG_PAXOS_CHOSEN,
                           .size = (uint32_t) size,
                           .bytes = bytes};
    blob_t *body = blob_new (NULL, paxos_value_size (&value));
    paxos_value_pack (&value, blob_edit (body));
    msg_t message = {.type = (uint8_t) type,
                     .paxos = {.replica = leader, .disk = s_status (leader).disk, .chosen_slot = value.slot},
                     .epoch = s_status (leader).epoch,
                     .body = body};
    int rc = s_step (to, (event_t){.type = EVENT_MESSAGE, .message = &message});
    blob_destroy (&body);
    assert_int_equal (s_status (to).applied_slot, status.applied_slot);
    return rc;
}

/* A value can be unreadable, for example if it comes from another version. A replica must neither accept nor
 * log a value that it could not apply. */
static void value_that_cannot_be_read_is_refused (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    static const uint8_t garbage[] = {0xff, 0xff, 0xff};
    uint8_t bytes[RECORD_MAX];
    rec_t noop = {.type = REC_NOOP};
    size_t size = record_codec.encode (&noop, bytes);
    static const msg_type_t types[] = {MSG_PAXOS_CHOSEN, MSG_PAXOS_ACCEPT};
    for (int i = 0; i < 2; i++) {
        assert_int_equal (s_tell_value (other, leader, types[i], REC_COMMIT, garbage, sizeof garbage),
                          TXC_EPROTO);
        /* The bytes are a valid Noop, but the kind says Members. The two must agree. */
        assert_int_equal (s_tell_value (other, leader, types[i], REC_MEMBERS, bytes, size), TXC_EPROTO);
    }
    assert_true (s_open (leader) != 0);
    s_pass (100);
    s_assert_equal_states (leader, other);
}

/* A checkpoint that is not of the slot which the message names, or not as large as it says. */
static void checkpoint_of_another_slot_is_refused (void **state)
{
    (void) state;
    uint32_t leader = s_three(), other = leader % 3 + 1;
    buffer_t state_bytes = {0};
    parts_t parts = {0};
    paxos_state_save (replica_parts (s_world.replicas[leader]).context->paxos, &state_bytes, &parts);
    assert_int_equal (parts.n, 0);
    size_t size = state_bytes.size;
    void *bytes = state_bytes.bytes;
    blob_t *body = blob_new (bytes, size);
    replica_status_t before = s_status (other);
    msg_t message = {.type = MSG_PAXOS_CHECKPOINT,
                     .paxos = {.replica = leader,
                               .disk = s_status (leader).disk,
                               .checkpoint = {.slot = before.applied_slot + 100,
                                              .size = size,
                                              .digest = digest64 (0, bytes, size)}},
                     .epoch = s_status (leader).epoch,
                     .body = body};
    assert_int_equal (s_step (other, (event_t){.type = EVENT_MESSAGE, .message = &message}), TXC_ECORRUPT);
    assert_true (s_status (other).applied_slot == before.applied_slot);
    assert_true (s_status (other).digest == before.digest);
    /* the same with the slot within, but not that of the sessions' state */
    uint64_t slot = message.paxos.checkpoint.slot;
    memcpy (blob_edit (body) + sizeof slot, &slot, sizeof slot); /* behind the magic */
    message.paxos.checkpoint.digest = digest64 (0, blob_data (body), size);
    assert_int_equal (s_step (other, (event_t){.type = EVENT_MESSAGE, .message = &message}), TXC_ECORRUPT);
    assert_true (s_status (other).applied_slot == before.applied_slot);
    blob_destroy (&body);
    free (bytes);
    assert_true (s_open (leader) != 0);
    s_pass (100);
    s_assert_equal_states (leader, other);
}

/* The commit of a transaction of two branches, whose votes came with their last statements. */
static void s_commit (uint32_t id, uint64_t session)
{
    replica_status_t status = s_status (id);
    branch_ref_t branches[2] = {{.rm = "a", .token = 1}, {.rm = "b", .token = 2}};
    for (int i = 0; i < 2; i++) {
        branches[i].vote = VOTE_YES;
        branches[i].vote_epoch = status.epoch;
        branches[i].lock = 1;
    }
    s_forge (id, (msg_t){.type = MSG_COMMIT,
                         .route = CLIENT,
                         .gtrid = {.cluster = status.cluster, .session = session, .n = 1, .mode = MODE_2PC},
                         .commit = {.branches = branches, .n_branches = 2, .low = 1}});
}

static void outcome_of_an_earlier_leadership_tells_nobody_anything (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    s_start (1, 1);
    s_pass (100);
    uint64_t session = s_open (1);
    replica_t *replica = s_world.replicas[1];
    const rm_entry_t rms[2] = {{.rm = "a", .up = true, .lock = 1, .database = 1},
                               {.rm = "b", .up = true, .lock = 1, .database = 2}};
    s_forge (1, (msg_t){.type = MSG_AGENT_HELLO,
                        .route = CLIENT,
                        .agent_hello = {.version = CLUSTER_VERSION,
                                        .agent = "agent",
                                        .incarnation = 1,
                                        .entries = rms,
                                        .n_entries = 2}});
    s_pass (10);
    s_forge (1, (msg_t){.type = MSG_SWEEP_REQUEST, .route = CLIENT, .rm = "a", .sweep_request.lock = 1});
    s_forge (1, (msg_t){.type = MSG_SWEEP_REQUEST, .route = CLIENT, .rm = "b", .sweep_request.lock = 1});
    s_world.slow = true;
    s_commit (1, session);
    uint32_t heard = s_world.heard;
    uint64_t slot = s_status (1).proposed_slot;
    assert_int_equal (slot, s_status (1).applied_slot + 1);
    /* Replace the proposed Commit by an Abort from an earlier leader, which is then chosen in this slot. */
    rec_t abort = {.type = REC_ABORT, .epoch = {1, 1}, .abort.multi_branch = true};
    abort.gtrid = (gtrid_t){.cluster = s_status (1).cluster, .session = session, .n = 1, .mode = MODE_2PC};
    paxos_slot_set (replica_parts (replica).context->paxos, slot, REC_ABORT, bytes,
                    (uint32_t) record_codec.encode (&abort, bytes));
    s_step (1, (event_t){.type = EVENT_DURABLE, .number = s_world.number});
    assert_int_equal (s_status (1).applied_slot, slot);
    assert_int_equal (s_status (1).voids, 1);
    assert_int_equal (s_world.heard, heard);
}

/* An operator has emptied a replica's folder and run --init again, so the replica believes that it is a
 * voter. */
static void disk_that_was_formatted_again_does_not_vote (void **state)
{
    (void) state;
    uint32_t leader = s_three(), lost = leader % 3 + 1;
    s_world.cut[leader] = true;
    s_start (lost, 3);
    assert_true (s_status (lost).voter);
    s_pass (5000);
    /* The intact follower and the emptied replica must not form a majority. */
    assert_int_equal (s_leader(), 0);
    s_world.cut[leader] = false;
    s_pass (3000);
    assert_int_not_equal (s_leader(), 0);
    assert_false (s_status (lost).voter);
}

/* The same before the group's first value has come to everybody: nobody would know the difference. */
static void new_group_is_not_led_before_all_its_members_are_there (void **state)
{
    (void) state;
    s_start (1, 3);
    s_start (2, 3);
    s_pass (5000);
    assert_int_equal (s_leader(), 0);
    s_start (3, 3);
    s_pass (2000);
    uint32_t leader = s_leader();
    assert_int_not_equal (leader, 0);
    s_world.cut[leader % 3 + 1] = true;
    assert_true (s_open (leader) != 0);
    for (uint32_t id = 1; id <= 3; id++)
        assert_true (s_status (leader).members[id - 1].disk == s_status (id).disk);
}

static void leader_without_a_lease_answers_when_a_majority_has_confirmed_it (void **state)
{
    (void) state;
    s_world.no_lease = true;
    uint32_t old = s_three();
    assert_false (s_status (old).has_lease);
    assert_true (s_open (old) != 0);
    msg_t directory = {.type = MSG_DIRECTORY, .route = CLIENT};
    /* A heartbeat that left before the question came confirms nothing. */
    uint32_t heard = s_world.heard;
    s_world.now_ms = replica_next_ms (s_world.replicas[old]);
    s_step (old, (event_t){.type = EVENT_TICK});
    s_forge (old, directory);
    assert_int_equal (s_status (old).questions, 1);
    assert_int_equal (s_world.heard, heard);
    s_deliver();
    assert_int_equal (s_status (old).questions, 0);
    assert_int_equal (s_world.heard, heard + 1);
    /* A leader that is cut off gets no confirmation, so it must never answer the query. */
    s_world.cut[old] = true;
    s_forge (old, directory);
    s_deliver();
    s_pass (200);
    assert_int_equal (s_status (old).questions, 1);
    s_pass (3000);
    assert_false (s_status (old).leading);
    assert_int_equal (s_status (old).questions, 0);
    assert_int_equal (s_world.heard, heard + 1);
}

static void stamps_follow_causes_not_clocks (void **state)
{
    (void) state;
    uint64_t noon = hlc_next (0, 43200000);
    assert_int_equal (hlc_ms (noon), 43200000);
    assert_true (hlc_next (noon, 43200000) == noon + 1);
    assert_true (hlc_next (noon, 43100000) == noon + 1); /* the clock was set back */
    assert_true (hlc_next (noon, 43200001) == noon + 65536);
    assert_true (hlc_seen (5, noon, 43100000) == noon); /* from somebody whose clock is ahead */
    assert_true (hlc_seen (noon, 5, 43100000) == noon);
    assert_true (hlc_seen (5, noon, 43200000 - 3600000) == noon);
    assert_true (hlc_seen (5, noon, 43200000 - 3600001) == 5); /* too far to be believed */
    assert_true (hlc_seen (5, noon, 0) == noon);
}

/* Only the replica that is to be removed has accepted its removal. As a candidate it must get that value
 * chosen, and then must not lead. */
static void candidate_that_finds_its_own_removal_does_not_lead (void **state)
{
    (void) state;
    uint32_t old = s_three(), gone = old % 3 + 1, other = gone % 3 + 1;
    s_world.cut[other] = true;
    s_step (old, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = gone});
    s_deliver();
    s_world.cut[other] = false;
    s_world.cut[old] = true;
    s_pass (1000); /* the leases have lapsed */
    for (int i = 0; i < 20 && s_status (gone).voter; i++)
        s_pass (500);
    assert_false (s_status (gone).voter);
    assert_int_equal (s_leader(), 0);
    s_world.cut[old] = false;
    s_pass (3000);
    assert_int_equal (s_status (other).n_members, 2);
    assert_true (s_leader() == old || s_leader() == other);
    assert_true (s_open (s_leader()) != 0);
}

/* Replica 2 has missed its own addition to the group. No leader can be elected without that vote, so the
 * replica must learn of the addition from a candidate. */
static void member_that_does_not_know_it_learns_from_who_stands_for_election (void **state)
{
    (void) state;
    s_start (1, 1);
    s_pass (100);
    assert_true (s_open (1) != 0);
    s_start (2, 0);
    s_pass (3000);
    s_world.cut[2] = true;
    assert_int_equal (s_add (1, 2), TXC_OK);
    s_pass (3000);
    assert_int_equal (s_leader(), 0);
    s_world.cut[2] = false;
    s_pass (3000);
    assert_true (s_status (2).voter);
    assert_int_not_equal (s_leader(), 0);
    assert_true (s_open (s_leader()) != 0);
}

/* Replica 3 has not heard that it was added, and the leader from which it fetches the log is gone. It must
 * turn to another replica. */
static void member_that_does_not_know_it_asks_others_than_its_dead_leader (void **state)
{
    (void) state;
    s_start (1, 1);
    s_pass (100);
    s_start (2, 0);
    s_pass (3000);
    assert_int_equal (s_add (1, 2), TXC_OK);
    s_start (3, 0);
    s_pass (3000);
    assert_int_equal (s_status (3).leader, 1);
    s_world.cut[3] = true;
    assert_int_equal (s_add (1, 3), TXC_OK);
    assert_false (s_status (3).voter);
    s_world.cut[1] = true;
    s_world.cut[3] = false;
    s_pass (5000);
    assert_true (s_status (3).voter);
    assert_int_not_equal (s_leader(), 0);
}

/* A majority of an earlier membership may have elected a leader to which this replica has promised nothing.
 * The replica must not follow that leader until the lease that it has granted expires. */
static void lease_that_was_granted_is_not_granted_to_another (void **state)
{
    (void) state;
    uint32_t leader = s_three(), grantor = leader % 3 + 1, other = grantor % 3 + 1;
    msg_t message = {.type = MSG_PAXOS_HEARTBEAT,
                     .paxos = {.replica = other, .heartbeat = {.number = 1, .sent_ms = 1}}};
    message.paxos.disk = s_status (other).disk;
    message.epoch = (epoch_t){s_status (leader).epoch.round + 1, other};
    s_world.cut[leader] = true;
    for (int i = 0; i < 2; i++) {
        s_forge (grantor, message);
        assert_int_equal (s_status (grantor).leader, leader);
        assert_true (s_status (grantor).promised.replica == leader);
        message.type = MSG_PAXOS_ACCEPT;
    }
    message.type = MSG_PAXOS_HEARTBEAT;
    s_world.now_ms += 1000; /* The granted lease expires. */
    s_forge (grantor, message);
    assert_int_equal (s_status (grantor).leader, other);
    /* A late heartbeat of the earlier leader must not take the lease back. */
    message.epoch = s_status (leader).epoch;
    message.paxos.replica = leader;
    message.paxos.disk = s_status (leader).disk;
    s_forge (grantor, message);
    assert_int_equal (s_status (grantor).leader, other);
}

/* Hands the leadership from `old` to the third replica, without the grantor's vote, and returns the new
 * leader. The grantor then receives the new leader's heartbeats but not its proposals. The old leader
 * receives the proposals but not the heartbeats. */
static uint32_t s_leads_by_heartbeats (uint32_t old, uint32_t grantor)
{
    s_world.cut[grantor] = true;
    s_step (old, (event_t){.type = EVENT_TRANSFER, .replica = 6 - old - grantor});
    s_pass (400);
    s_world.cut[grantor] = false;
    s_world.lost[grantor] = MSG_PAXOS_ACCEPT;
    s_world.lost[old] = MSG_PAXOS_HEARTBEAT;
    s_pass (1000);
    uint32_t leader = s_leader();
    assert_int_equal (leader, 6 - old - grantor);
    assert_int_equal (s_status (grantor).leader, leader);
    s_world.lost[grantor] = s_world.lost[old] = 0;
    s_world.cut[leader] = true; /* The new leader has its lease, and is now cut off. */
    return leader;
}

/* Checks that the isolated leader stays the only leader while its lease runs, and is replaced afterwards. */
static void s_expect_no_other_before (uint32_t leader)
{
    for (int i = 0; i < 20; i++) {
        assert_int_equal (s_leader(), leader);
        s_pass (10);
    }
    s_pass (3000);
    assert_int_not_equal (s_leader(), leader);
    assert_int_not_equal (s_leader(), 0);
}

/* After a restart, a replica does not know which leader has its lease. But its durable promise is at least
 * that leader's epoch, so it can refuse every earlier leader. */
static void lease_that_was_granted_before_a_restart_is_not_granted_to_an_earlier_leader (void **state)
{
    (void) state;
    uint32_t old = s_three(), grantor = old % 3 + 1;
    msg_t late = {.type = MSG_PAXOS_HEARTBEAT,
                  .paxos = {.replica = old, .heartbeat = {.number = 1, .sent_ms = 1}}};
    late.paxos.disk = s_status (old).disk;
    late.epoch = s_status (old).epoch;
    uint32_t leader = s_leads_by_heartbeats (old, grantor);
    s_restart (grantor, 3);
    s_pass (5); /* the roll call */
    s_forge (grantor, late);
    /* Let the old leader stand for election at once. */
    replica_parts (s_world.replicas[old]).context->paxos->election_due_ms = s_world.now_ms;
    s_expect_no_other_before (leader);
}

/* Restarted before, it would know of neither. */
static void lease_is_not_granted_before_the_promise_is_durable (void **state)
{
    (void) state;
    uint32_t old = s_three(), grantor = old % 3 + 1, other = grantor % 3 + 1;
    const paxos_t *paxos = replica_parts (s_world.replicas[grantor]).context->paxos;
    msg_t message = {.type = MSG_PAXOS_PREPARE, .paxos = {.replica = other, .prepare.from = 1}};
    message.paxos.disk = s_status (other).disk;
    message.epoch = (epoch_t){s_status (old).epoch.round + 1, other};
    s_world.now_ms += 1000; /* the lease has lapsed */
    s_world.slow = true;
    s_forge (grantor, message);
    message.type = MSG_PAXOS_HEARTBEAT;
    s_forge (grantor, message); /* others have elected it */
    assert_int_equal (s_status (grantor).leader, other);
    assert_int_equal (paxos->granted_to.replica, old);
    s_step (grantor, (event_t){.type = EVENT_DURABLE, .number = s_world.number});
    s_forge (grantor, message);
    assert_int_equal (paxos->granted_to.replica, other);
}

/* A late TRANSFER gives up only the lease of its sender. It must not end the lease of a later leader. */
static void handing_over_that_comes_late_ends_no_later_lease (void **state)
{
    (void) state;
    uint32_t old = s_three(), heir = old % 3 + 1;
    msg_t late = {.type = MSG_PAXOS_TRANSFER, .paxos = {.replica = old, .disk = s_status (old).disk}};
    late.epoch = s_status (old).epoch;
    uint32_t leader = s_leads_by_heartbeats (old, heir);
    s_forge (heir, late);
    s_expect_no_other_before (leader);
}

/* A change of members that only the previous leader has on disk can still be chosen in a slot before the new
 * leader's barrier. So the new leader must not propose another change until its barrier is chosen. */
static void leader_changes_no_members_before_its_barrier_is_chosen (void **state)
{
    (void) state;
    uint32_t old = s_three(), tried = 0;
    s_world.cut[old] = true;
    while (s_leader() == 0 || s_leader() == old) {
        for (uint32_t id = 1; id <= 3; id++)
            if (id != old && !s_status (id).leading && s_status (id).leader == id) {
                int rc = s_step (id, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = old});
                assert_int_not_equal (rc, TXC_OK);
                tried++;
            }
        if (!s_deliver_one()) {
            s_world.now_ms += 5;
            s_tick();
        }
    }
    assert_int_not_equal (tried, 0);
    assert_int_equal (s_status (old).n_members, 3);
    int rc = s_step (s_leader(), (event_t){.type = EVENT_MEMBER_REMOVE, .replica = old});
    assert_int_equal (rc, TXC_OK);
}

/* Two changes of members that a majority has chosen, and whoever is elected has never heard of: it learns the
 * second one when the first is applied, and then nothing is under way any more that would lead on.  (Its
 * checkpoint is not durable: nothing is noted as chosen, either.) */
static void leader_that_finds_two_changes_of_members_goes_on_behind_both (void **state)
{
    (void) state;
    uint32_t old = s_three(), behind = old % 3 + 1, other = behind % 3 + 1;
    s_world.cut[behind] = true;
    for (int i = 0; i < 40; i++)
        assert_true (s_open (old) != 0);
    s_world.cut[behind] = false;
    s_world.no_checkpoints = true;
    s_pass (3000);
    s_assert_equal_states (old, behind);
    s_world.cut[behind] = true;
    replica_status_t before = s_status (behind);
    for (uint32_t i = 0; i < 2; i++) {
        member_t moved = {.id = behind};
        snprintf (moved.endpoint, sizeof moved.endpoint, "tcp://elsewhere:%u", i);
        assert_int_equal (s_step (old, (event_t){.type = EVENT_MEMBER_MOVE, .member = &moved}), TXC_OK);
        s_deliver();
    }
    s_pass (100);
    assert_true (s_status (other).applied_slot == before.applied_slot + 2);
    s_world.cut[old] = true;
    s_world.cut[behind] = false;
    s_world.lazy = true;
    s_world.now_ms += 1000; /* the leases have lapsed */
    s_forge (behind, (msg_t){.type = MSG_PAXOS_TRANSFER,
                             .paxos = {.replica = old, .disk = s_status (old).disk},
                             .epoch = before.promised});
    assert_true (s_status (behind).applied_slot == before.applied_slot);
    s_pass (3000);
    assert_int_equal (s_leader(), behind);
    assert_string_equal (s_status (behind).members[behind - 1].endpoint, "tcp://elsewhere:1");
    assert_true (s_open (behind) != 0);
}

/* A value that a leader of n members proposes, and what it costs until all of them have applied it.  Lamport
 * counts m + n - 1 messages with a distinguished learner; here m = n, and what a process
 * would send itself is no message. */
static void s_learn (uint32_t n)
{
    s_setup (NULL);
    for (uint32_t id = 1; id <= n; id++)
        s_start (id, n);
    s_pass (2000);
    uint32_t leader = s_leader();
    assert_int_not_equal (leader, 0);
    uint64_t before = s_status (leader).applied_slot;
    s_world.accepted = s_world.beats = 0;
    s_step (leader, (event_t){.type = EVENT_MESSAGE,
                              .message = &(msg_t){
                                  .type = MSG_SESSION_OPEN, .session_open.nonce = 1, .route = CLIENT}});
    s_deliver();
    assert_int_equal (s_world.accepted, n - 1);
    assert_true (s_status (leader).applied_slot == before + 1);
    assert_int_equal (s_world.beats, 0);
    /* Only the leader knows that the value is chosen. It tells the others with its next message, here a
     * heartbeat. */
    s_world.now_ms = replica_next_ms (s_world.replicas[leader]);
    s_step (leader, (event_t){.type = EVENT_TICK});
    s_deliver();
    assert_int_equal (s_world.beats, n - 1);
    for (uint32_t id = 1; id <= n; id++)
        assert_true (s_status (id).applied_slot == before + 1);
    s_teardown (NULL);
}

static void learning_costs_as_many_messages_as_the_formulas_say (void **state)
{
    (void) state;
    for (uint32_t n = 3; n <= 5; n += 2)
        s_learn (n);
}

/* --- a replica returns from an older copy of its disk ---------------------------------------- */

static const paxos_t *s_paxos (uint32_t id)
{
    return replica_parts (s_world.replicas[id]).context->paxos;
}

/* Starts a new run of the replica, from the first entries of its log. */
static void s_go_back (uint32_t id, unsigned entries, uint32_t members)
{
    while (s_world.logged[id] > entries)
        free (s_world.log[id][--s_world.logged[id]].bytes);
    s_world.seed++;
    s_start_from_log (id, members);
}

static void s_run_anew (uint32_t id, uint32_t members)
{
    s_go_back (id, s_world.logged[id], members);
}

/* Returns the leader of a new group, whose replicas keep all values and so need no checkpoints. */
static uint32_t s_keeping_group (uint32_t n)
{
    s_world.keep_bytes = 0;
    for (uint32_t id = 1; id <= n; id++)
        s_start (id, n);
    s_pass (2000);
    assert_int_not_equal (s_leader(), 0);
    return s_leader();
}

/* A bare majority chooses a session, and one replica of this majority then loses it.  Its peers in the
 * majority are away for a second, so that it meets only the replicas that were left behind.  The session
 * survives. */
static void s_lose_a_session (uint32_t n, bool of_leader, bool peers_remember)
{
    s_setup (NULL);
    uint32_t leader = s_keeping_group (n), restored = of_leader ? leader : leader % n + 1;
    unsigned copy = s_world.logged[restored];
    for (uint32_t i = n / 2; i < n - 1; i++)
        s_world.cut[(leader + i) % n + 1] = true;
    assert_true (s_open (leader) != 0);

    for (uint32_t id = 1; id <= n; id++) {
        s_world.cut[id] = id != restored && !s_world.cut[id];
        if (id != restored && !peers_remember)
            s_run_anew (id, n);
    }
    s_go_back (restored, copy, n);
    s_pass (1000);
    memset (s_world.cut, 0, sizeof s_world.cut);
    s_pass (3000);

    assert_int_not_equal (s_leader(), 0);
    assert_int_equal (s_status (s_leader()).sessions, 1);
    assert_int_equal (s_status (restored).voter, !peers_remember);
    for (uint32_t id = 1; id <= n; id++)
        s_assert_equal_states (s_leader(), id);
    s_teardown (NULL);
}

static void restored_replica_and_those_behind_forget_nothing (void **state)
{
    (void) state;
    for (uint32_t n = 3; n <= 5; n += 2)
        for (int variant = 0; variant < 4; variant++)
            s_lose_a_session (n, variant & 1, variant & 2);
}

/* The follower has acknowledged the value, but has not heard that it is chosen.  No peer can know that the
 * leader's disk had it, so the leader must take it over. */
static void leader_that_lost_only_its_last_entry_copies_it (void **state)
{
    (void) state;
    uint32_t old = s_keeping_group (3), holder = old % 3 + 1, behind = holder % 3 + 1;
    unsigned copy = s_world.logged[old];
    s_world.cut[behind] = true;
    s_world.lost[holder] = MSG_PAXOS_HEARTBEAT;
    assert_true (s_open (old) != 0);
    assert_true (s_status (holder).applied_slot < s_status (old).applied_slot);

    s_go_back (old, copy, 3);
    s_world.cut[behind] = false;
    s_pass (100);
    s_world.cut[holder] = true;
    s_pass (2000);
    assert_int_not_equal (s_leader(), 0);
    assert_int_equal (s_status (s_leader()).sessions, 1);
}

static void s_lose_a_promise (bool peers_remember)
{
    s_setup (NULL);
    uint32_t old = s_keeping_group (3);
    unsigned copies[] = {0, s_world.logged[1], s_world.logged[2], s_world.logged[3]};
    s_world.cut[old] = true;
    s_world.lost[old % 3 + 1] = s_world.lost[(old + 1) % 3 + 1] = MSG_PAXOS_ACCEPT;
    s_pass (1500);
    uint32_t candidate = s_status (old % 3 + 1).promised.replica, restored = 6 - old - candidate;
    epoch_t promised = s_status (restored).promised;
    assert_int_not_equal (candidate, old);

    if (!peers_remember)
        s_run_anew (candidate, 3);
    s_go_back (restored, copies[restored], 3);
    assert_true (epoch_compare (s_status (restored).promised, promised) < 0);
    s_world.cut[old] = false;
    for (int i = 0; i < 200 && paxos_is_calling_roll (s_paxos (restored)); i++)
        s_pass (5);

    assert_int_equal (s_status (restored).voter, !peers_remember);
    assert_int_equal (epoch_compare (s_status (restored).promised, promised) >= 0, !peers_remember);
    s_teardown (NULL);
}

static void replica_that_lost_a_promise_is_noticed_or_makes_it_again (void **state)
{
    (void) state;
    s_lose_a_promise (true);
    s_lose_a_promise (false);
}

static void restarted_replica_votes_although_another_one_is_down (void **state)
{
    (void) state;
    uint32_t leader = s_keeping_group (3);
    s_world.cut[leader % 3 + 1] = true;
    for (uint32_t id = 1; id <= 3; id++) {
        if (s_world.cut[id])
            continue;
        s_run_anew (id, 3);
        s_pass (4000);
        assert_int_not_equal (s_leader(), 0);
        assert_true (s_open (s_leader()) != 0);
    }
}

static void replica_that_starts_without_a_network_takes_nobody_for_down (void **state)
{
    (void) state;
    uint32_t leader = s_keeping_group (3), follower = leader % 3 + 1;
    s_run_anew (follower, 3);
    s_world.cut[follower] = true;
    s_pass (10000);
    s_world.cut[follower] = false;
    s_world.cut[leader] = true;
    s_pass (1000);
    assert_true (paxos_is_calling_roll (s_paxos (follower)));
}

static void peer_that_was_down_still_notices_an_older_copy (void **state)
{
    (void) state;
    uint32_t old = s_keeping_group (3), restored = old % 3 + 1;
    unsigned copy = s_world.logged[restored];
    assert_true (s_open (old) != 0);
    s_world.cut[old] = true;
    s_go_back (restored, copy, 3);
    s_pass (4000);
    assert_true (s_open (s_leader()) != 0);

    s_world.cut[old] = false;
    s_pass (3000);
    assert_false (s_status (restored).voter);
    assert_int_equal (s_status (s_leader()).sessions, 2);
}

static void older_copy_that_was_noticed_stays_out_until_it_is_replaced (void **state)
{
    (void) state;
    uint32_t leader = s_keeping_group (3), restored = leader % 3 + 1;
    unsigned copy = s_world.logged[restored];
    assert_true (s_open (leader) != 0);
    s_go_back (restored, copy, 3);
    s_pass (500);
    for (uint32_t id = 1; id <= 3; id++)
        s_run_anew (id, 3);
    s_pass (4000);
    assert_false (s_status (restored).voter);

    /* A replay can repeat entries that the checkpoint covers. */
    uint64_t slot, disk = s_status (restored).disk;
    parts_t parts = replica_checkpoint (s_world.replicas[restored], &slot);
    uint8_t *bytes = mem_alloc (parts.size);
    parts_read (&parts, 0, bytes, parts.size);
    replica_destroy (&s_world.replicas[restored]);
    s_world.replicas[restored] = s_new (restored, 3);
    assert_int_equal (replica_restore (s_world.replicas[restored], bytes, parts.size), TXC_OK);
    for (unsigned i = 0; i < s_world.logged[restored]; i++)
        assert_int_equal (replica_replay (s_world.replicas[restored], &s_world.log[restored][i]), TXC_OK);
    assert_true (s_status (restored).disk == disk && !s_status (restored).voter);
    free (bytes);
    parts_clear (&parts);

    leader = s_leader();
    assert_int_equal (s_step (leader, (event_t){.type = EVENT_MEMBER_REMOVE, .replica = restored}), TXC_OK);
    s_start (4, 0);
    s_pass (500);
    assert_int_equal (s_step (leader, (event_t){.type = EVENT_MEMBER_ADD, .member = &(member_t){.id = 4}}),
                      TXC_OK);
    s_pass (500);
    assert_true (s_status (4).voter);
}

static void replicas_that_are_restored_together_go_on_from_the_newest_copy (void **state)
{
    (void) state;
    uint32_t leader = s_keeping_group (3);
    unsigned copies[REPLICAS + 1];
    for (uint32_t id = 1; id <= 3; id++) {
        copies[id] = s_world.logged[id];
        assert_true (s_open (leader) != 0);
    }
    for (uint32_t id = 1; id <= 3; id++)
        s_go_back (id, copies[id], 3);
    s_pass (2000);
    for (uint32_t id = 1; id <= 3; id++) {
        assert_true (s_status (id).voter);
        assert_int_equal (s_status (id).sessions, 2);
    }
}

/* Grows a group of one to three.  copies: the sizes of the logs before each replica had peers. */
static void s_grow_from_one (unsigned copies[])
{
    s_keeping_group (1);
    copies[1] = s_world.logged[1];
    for (uint32_t id = 2; id <= 3; id++) {
        s_start (id, 0);
        copies[id] = s_world.logged[id];
        s_pass (500);
        assert_int_equal (s_step (1, (event_t){.type = EVENT_MEMBER_ADD, .member = &(member_t){.id = id}}),
                          TXC_OK);
        s_pass (500);
    }
    assert_int_equal (s_status (3).n_members, 3);
}

static void copy_from_before_the_replica_was_added_is_noticed (void **state)
{
    (void) state;
    unsigned copies[REPLICAS + 1];
    s_grow_from_one (copies);
    s_go_back (3, copies[3], 0);
    s_pass (1000);
    assert_int_equal (s_status (3).n_members, 3);
    assert_false (s_status (3).voter);
}

static void copy_from_before_the_group_grew_stops_leading (void **state)
{
    (void) state;
    unsigned copies[REPLICAS + 1];
    s_grow_from_one (copies);
    s_go_back (1, copies[1], 1);
    s_pass (2000);
    assert_false (s_status (1).voter);
    assert_in_range (s_leader(), 2, 3);
}

static void roll_call_takes_the_chosen_values_of_an_older_release (void **state)
{
    (void) state;
    uint32_t leader = s_world.old_release = s_keeping_group (3), restored = leader % 3 + 1;
    unsigned copy = s_world.logged[restored];
    assert_true (s_open (leader) != 0);
    s_go_back (restored, copy, 3);
    s_world.lost[restored] = MSG_PAXOS_CHOSEN;
    s_pass (3000);
    assert_true (paxos_is_calling_roll (s_paxos (restored)));

    s_world.lost[restored] = 0;
    s_pass (500);
    assert_false (paxos_is_calling_roll (s_paxos (restored)));
    s_assert_equal_states (leader, restored);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    static const struct CMUnitTest tests[] = {
        TEST (three_replicas_elect_one_leader_and_agree),
        TEST (leader_that_is_cut_off_answers_nobody_and_is_followed),
        TEST (leadership_is_handed_over_without_an_election_pause),
        TEST (leadership_is_handed_to_the_replica_that_has_learned_most),
        TEST (nothing_is_noted_as_chosen_before_the_checkpoint_below_it_is_durable),
        TEST (a_checkpoint_that_was_sent_is_not_kept_for_ever),
        TEST (an_old_checkpoint_is_kept_only_while_it_is_fetched),
        TEST (unfinished_checkpoint_does_not_keep_a_replica_from_fetching_values),
        TEST (replica_that_waits_to_join_a_group_of_one_gets_one_checkpoint),
        TEST (joiners_that_begin_anew_get_the_same_checkpoint),
        TEST (slow_replica_finds_the_values_behind_its_checkpoint),
        TEST (strangers_beyond_number_do_no_harm),
        TEST (leader_with_a_stalled_disk_hands_over),
        TEST (new_entries_do_not_hide_how_long_the_disk_has_stalled),
        TEST (a_slow_write_is_known_until_the_next_one_or_for_a_limited_time),
        TEST (leader_without_space_hands_over),
        TEST (candidate_that_is_behind_learns_from_whom_it_asks),
        TEST (each_member_knows_its_group_before_anything_is_chosen),
        TEST (candidate_whose_checkpoint_tells_of_its_removal_does_not_go_on),
        TEST (replica_without_a_vote_forgets_a_leader_that_no_longer_leads),
        TEST (group_of_one_grows_to_three_and_survives_the_first),
        TEST (group_that_shrank_to_one_leads_itself_after_a_restart),
        TEST (lost_disk_never_votes_and_comes_back_under_a_new_number),
        TEST (candidate_that_learns_of_a_higher_barrier_gives_up),
        TEST (replica_fetches_more_at_once_only_if_the_answer_brought_progress),
        TEST (replica_does_not_fetch_from_a_candidate_that_knows_nothing_new),
        TEST (leader_does_not_catch_up_with_a_candidate),
        TEST (value_that_cannot_be_read_is_refused),
        TEST (checkpoint_of_another_slot_is_refused),
        TEST (leader_without_a_lease_answers_when_a_majority_has_confirmed_it),
        TEST (candidate_that_finds_its_own_removal_does_not_lead),
        TEST (member_that_does_not_know_it_learns_from_who_stands_for_election),
        TEST (member_that_does_not_know_it_asks_others_than_its_dead_leader),
        TEST (learning_costs_as_many_messages_as_the_formulas_say),
        TEST (leader_changes_no_members_before_its_barrier_is_chosen),
        TEST (leader_that_finds_two_changes_of_members_goes_on_behind_both),
        TEST (lease_that_was_granted_is_not_granted_to_another),
        TEST (lease_that_was_granted_before_a_restart_is_not_granted_to_an_earlier_leader),
        TEST (lease_is_not_granted_before_the_promise_is_durable),
        TEST (handing_over_that_comes_late_ends_no_later_lease),
        TEST (candidate_waits_for_the_promise_of_a_slow_witness),
        TEST (candidate_leads_without_a_witness_that_stays_silent),
        TEST (candidate_leads_after_a_removal_that_it_finds_chosen),
        TEST (candidate_that_lacks_more_than_a_window_catches_up_before_it_leads),
        TEST (group_of_one_that_grows_during_its_recovery_gets_a_leader),
        TEST (stamps_follow_causes_not_clocks),
        TEST (outcome_of_an_earlier_leadership_tells_nobody_anything),
        TEST (disk_that_was_formatted_again_does_not_vote),
        TEST (new_group_is_not_led_before_all_its_members_are_there),
        TEST (restored_replica_and_those_behind_forget_nothing),
        TEST (leader_that_lost_only_its_last_entry_copies_it),
        TEST (replica_that_lost_a_promise_is_noticed_or_makes_it_again),
        TEST (restarted_replica_votes_although_another_one_is_down),
        TEST (replica_that_starts_without_a_network_takes_nobody_for_down),
        TEST (peer_that_was_down_still_notices_an_older_copy),
        TEST (older_copy_that_was_noticed_stays_out_until_it_is_replaced),
        TEST (replicas_that_are_restored_together_go_on_from_the_newest_copy),
        TEST (copy_from_before_the_replica_was_added_is_noticed),
        TEST (copy_from_before_the_group_grew_stops_leading),
        TEST (roll_call_takes_the_chosen_values_of_an_older_release),
    };
    return cmocka_run_group_tests_name ("groups of replicas", tests, NULL, NULL);
}
