/* SPDX-License-Identifier: Apache-2.0 */
#include "core/paxos/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/heap.h"

#define PAXOS_MAGIC 0x7c09a405u

/* --- life cycle --------------------------------------------------------------- */

paxos_t *paxos_new (const paxos_config_t *config, const paxos_hooks_t *hooks)
{
    paxos_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, PAXOS_MAGIC);
    self->config = *config;
    self->hooks = *hooks;
    self->random = config->seed ^ config->id;
    self->run = mix64 (self->random) | 1;
    self->first = self->next_slot = 1;
    self->n_blocks = 1;
    self->blocks = mem_calloc (self->n_blocks, sizeof (*self->blocks));
    self->election_due_ms = self->heartbeat_due_ms = NEVER_MS;
    self->fetch_due_ms = self->join_due_ms = self->transfer_due_ms = self->roll_call.due_ms = NEVER_MS;
    list_init (&self->held);
    paxos_peer_add (self, config->id);
    return self;
}

void paxos_destroy (paxos_t **self_p)
{
    paxos_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, PAXOS_MAGIC);
    paxos_forget_found (self);
    paxos_forget_held (self);
    paxos_slots_drop (self, self->last | (PAXOS_BLOCK - 1));
    free (self->blocks);
    free (self->pending);
    blob_destroy (&self->incoming.whole);
    paxos_outgoing_forget (self);
    MAGIC_CLEAR (self, PAXOS_MAGIC);
    free (self);
}

void paxos_begin (paxos_t *self, update_t *update, uint64_t now_ms)
{
    MAGIC_CHECK (self, PAXOS_MAGIC);
    ASSERT (!self->update && !self->applying && now_ms >= self->now_ms);
    self->update = update;
    self->now_ms = now_ms;
}

/* Checks the invariants that hold between two steps, in every role. */
static void s_check (const paxos_t *self)
{
    bool proposes = self->role >= PAXOS_RECOVERING;
    INVARIANT (self->first <= self->chosen + 1 && self->chosen <= self->last);
    ASSERT (self->durable <= self->entries);
    ASSERT (self->durable_slot <= self->noted_slot && self->noted_slot <= self->chosen);

    /* To grant a lease is to promise. */
    INVARIANT (epoch_compare (self->granted_to, self->promised) <= 0);

    /* A candidate or leader becomes a follower before it promises a ballot of another replica. */
    INVARIANT (self->role < PAXOS_PREPARING ||
               (paxos_may_vote (self) && epoch_compare (self->ballot, self->promised) == 0));
    INVARIANT (self->role != PAXOS_LEADING || self->next_slot > self->last);

    /* Values are held behind a membership that is not chosen, and nowhere else. */
    INVARIANT (!self->proposed_members_slot || (proposes && self->proposed_members_slot > self->chosen));
    INVARIANT (self->proposed_members_slot || list_is_empty (&self->held));

    /* A replica that recovers or leads has no election timer.  Without heartbeats it could wait for ever. */
    INVARIANT (!proposes || paxos_is_alone (self) || self->heartbeat_due_ms != NEVER_MS);
    ASSERT (!proposes || self->leader == self->config.id);
    ASSERT (!self->transfer_to || self->role == PAXOS_LEADING);
}

/* Measures how long the oldest outstanding work has waited.  The goal is the last entry or slot that was
 * wanted when the wait began.  It stays until `done` reaches it, so that a steady stream of new work cannot
 * hide a delay. */
static void s_track (paxos_backlog_t *backlog, uint64_t done, uint64_t wanted, uint64_t now_ms)
{
    if (backlog->goal != 0 && done >= backlog->goal) {
        backlog->reached_ms = now_ms;
        backlog->took_ms = now_ms - backlog->since_ms;
    }

    if (done >= wanted)
        backlog->goal = 0;
    else if (done >= backlog->goal || wanted < backlog->goal) {
        backlog->goal = wanted;
        backlog->since_ms = now_ms;
    }
}

static uint64_t s_age_ms (const paxos_backlog_t *backlog, uint64_t now_ms)
{
    return backlog->goal != 0 && now_ms > backlog->since_ms ? now_ms - backlog->since_ms : 0;
}

void paxos_end (paxos_t *self, bool more)
{
    paxos_roll_call_review (self);
    paxos_send_confirmation (self);

    /* Values that are proposed at the same moment are sent together, so messages wait for the next tick.  But
     * if there are many, they are sent earlier, so that the other replicas can begin to work. */

    bool is_due = more ? self->unsent >= PAXOS_BATCH : paxos_flush_is_due (self);
    if (self->role >= PAXOS_RECOVERING && is_due)
        paxos_flush (self);

    s_track (&self->unwritten, self->durable, self->entries, self->now_ms);
    s_track (&self->unchosen, self->chosen, self->role >= PAXOS_RECOVERING ? self->last : self->behind,
             self->now_ms);
    s_check (self);
    self->update = NULL;
}

/* --- slots ---------------------------------------------------------------------- */

/* Slots are stored in blocks.  To enlarge a single array with all kept values would take longer than an
 * election. */
static paxos_slot_t **s_block (const paxos_t *self, uint64_t slot)
{
    return &self->blocks[slot / PAXOS_BLOCK & (self->n_blocks - 1)];
}

/* Returns NULL if the slot was never used. */
static paxos_slot_t *s_at (const paxos_t *self, uint64_t slot)
{
    paxos_slot_t *block = *s_block (self, slot);
    return block ? &block[slot % PAXOS_BLOCK] : NULL;
}

paxos_slot_t *paxos_slot (const paxos_t *self, uint64_t slot)
{
    if (slot < self->first || slot > self->last)
        return NULL;

    paxos_slot_t *at = s_at (self, slot);
    return at && at->size ? at : NULL;
}

static void s_make_room (paxos_t *self, uint64_t slot)
{
    uint64_t n = self->n_blocks, from = self->first / PAXOS_BLOCK, to = self->last / PAXOS_BLOCK;
    while (slot / PAXOS_BLOCK - from >= n)
        n *= 2;
    if (n > self->n_blocks) {
        paxos_slot_t **blocks = mem_calloc (n, sizeof (*blocks));
        for (uint64_t i = from; i <= to; i++)
            blocks[i & (n - 1)] = self->blocks[i & (self->n_blocks - 1)];
        free (self->blocks);
        self->blocks = blocks;
        self->n_blocks = n;
    }

    paxos_slot_t **block = s_block (self, slot);
    if (!*block)
        *block = mem_calloc (PAXOS_BLOCK, sizeof **block);
}

paxos_slot_t *paxos_slot_set (paxos_t *self, uint64_t slot, uint8_t kind, const uint8_t *bytes, uint32_t size)
{
    ASSERT (slot >= self->first && size > 0);
    s_make_room (self, slot);
    paxos_slot_t *at = s_at (self, slot);
    if (slot > self->last)
        self->last = slot;

    if (at->size != size || memcmp (at->bytes, bytes, size) != 0) {
        uint8_t *copy = memcpy (mem_alloc (size), bytes, size);
        free (at->bytes);
        at->bytes = copy;
        at->size = size;
    }

    at->kind = kind;
    if (kind == REC_FORMAT && self->config.codec->decode (bytes, size, &self->scratch))
        self->cluster = self->scratch.format.cluster;
    return at;
}

static void s_clear (paxos_slot_t *at)
{
    if (!at)
        return;
    free (at->bytes);
    memset (at, 0, sizeof *at);
}

static void s_free_block (paxos_t *self, uint64_t slot)
{
    paxos_slot_t **block = s_block (self, slot);
    free (*block);
    *block = NULL;
}

void paxos_slots_drop (paxos_t *self, uint64_t slot)
{
    for (; self->first <= slot; self->first++) {
        paxos_slot_t *at = s_at (self, self->first);
        uint64_t kept = at && at->size ? sizeof *at + at->size : 0;
        if (self->first <= self->chosen)
            self->kept_bytes -= kept < self->kept_bytes ? kept : self->kept_bytes;
        s_clear (at);
        if ((self->first + 1) % PAXOS_BLOCK == 0)
            s_free_block (self, self->first);
    }
    if (self->last < slot)
        self->last = slot;
}

void paxos_slots_cut (paxos_t *self)
{
    for (; self->last > self->chosen; self->last--) {
        s_clear (s_at (self, self->last));
        if (self->last % PAXOS_BLOCK == 0)
            s_free_block (self, self->last);
    }
}

/* --- peers ------------------------------------------------------------------------ */

uint32_t paxos_bit (const paxos_t *self, const paxos_peer_t *peer)
{
    return UINT32_C (1) << (peer - self->peers);
}

paxos_peer_t *paxos_peer (paxos_t *self, uint32_t id)
{
    for (uint32_t i = 0; i < self->n_peers; i++)
        if (self->peers[i].id == id)
            return &self->peers[i];
    return NULL;
}

/* Returns the entry of a peer that is not a member, for reuse, and forgets what that peer had
 * acknowledged. */
static paxos_peer_t *s_reuse (paxos_t *self)
{
    for (uint32_t i = 1; i < self->n_peers; i++) {
        if (self->voters & UINT32_C (1) << i)
            continue;
        for (uint64_t slot = self->chosen + 1; slot <= self->last; slot++) {
            paxos_slot_t *at = paxos_slot (self, slot);
            if (at)
                at->acks &= ~(UINT32_C (1) << i);
        }
        return &self->peers[i];
    }
    return NULL;
}

paxos_peer_t *paxos_peer_add (paxos_t *self, uint32_t id)
{
    paxos_peer_t *peer = paxos_peer (self, id);
    if (peer)
        return peer;

    peer = self->n_peers < PAXOS_PEERS_MAX ? &self->peers[self->n_peers++] : s_reuse (self);
    if (!peer)
        return NULL;

    memset (peer, 0, sizeof *peer);
    peer->id = id;
    peer->next = peer->promise_next = self->chosen + 1;
    return peer;
}

bool paxos_is_quorum (const paxos_t *self, uint32_t bits)
{
    uint32_t count = 0;
    for (bits &= self->voters; bits; bits &= bits - 1)
        count++;

    if (!self->knows_disks)
        return count == self->n_members;
    return count > self->n_members / 2;
}

bool paxos_is_alone (const paxos_t *self)
{
    return self->n_members == 1 && self->voter;
}

msg_t *paxos_send (paxos_t *self, const paxos_peer_t *to, msg_type_t type)
{
    ASSERT (to != self->peers);
    msg_t *message = update_message (self->update, type, ROUTE_REPLICA (to->id));
    message->paxos.replica = self->config.id;
    message->paxos.disk = self->disk;
    message->paxos.chosen_slot = self->chosen;
    return message;
}

/* --- events --------------------------------------------------------------------------- */

/* Advances the hybrid clock past all values that this replica accepted before the restart. */
static void s_see_accepted (paxos_t *self)
{
    for (uint64_t number = self->chosen + 1; number <= self->last; number++) {
        const paxos_slot_t *at = paxos_slot (self, number);
        if (!at || !self->config.codec->decode (at->bytes, at->size, &self->scratch))
            continue;
        if (self->scratch.clock > self->update->clock)
            self->update->clock = self->scratch.clock;
    }
}

void paxos_start (paxos_t *self)
{
    ASSERT (!self->started && self->role == PAXOS_FOLLOWER && self->n_pending == 0);
    self->started = true;

    s_see_accepted (self);
    bool is_new = !self->disk;
    if (is_new)
        paxos_disk_entry (self);
    paxos_advance (self);
    self->stored_slot = self->last;
    self->at_start = (paxos_progress_t){self->disk, self->run, self->promised.round, self->last};

    if (paxos_is_alone (self)) {
        paxos_campaign (self, 0);
        return;
    }

    /* A restarted replica has forgotten the leases that it granted, so it waits for the length of a whole
     * lease. */
    self->granted_until_ms = self->now_ms + self->config.lease_ms;
    paxos_election_reset (self);
    self->join_due_ms = self->now_ms;
    if (!is_new)
        paxos_roll_call_begin (self);
}

void paxos_tick (paxos_t *self)
{
    paxos_election_tick (self);
    paxos_catchup_tick (self);
    paxos_join_tick (self);
    paxos_roll_call_tick (self);
}

uint64_t paxos_next_ms (const paxos_t *self)
{
    if (!self->started)
        return NEVER_MS;

    uint64_t next = earlier_ms (self->election_due_ms, self->heartbeat_due_ms);
    if (self->unsent && self->role >= PAXOS_RECOVERING)
        next = self->unsent_forced ? self->now_ms : earlier_ms (next, self->unsent_due_ms);
    next = earlier_ms (next, self->fetch_due_ms);
    next = earlier_ms (next, self->join_due_ms);
    next = earlier_ms (next, self->roll_call.due_ms);
    return earlier_ms (next, self->transfer_due_ms);
}

bool paxos_is_message (unsigned type)
{
    return type >= MSG_PAXOS_PREVOTE && type <= MSG_PAXOS_JOIN;
}

/* Returns the sender if its messages count: a member, or a replica that wants to join. */
static paxos_peer_t *s_sender (paxos_t *self, const msg_t *message)
{
    if (message->paxos.replica == 0 || message->paxos.replica == self->config.id)
        return NULL;
    paxos_peer_t *peer = paxos_peer_add (self, message->paxos.replica);
    if (peer) {
        peer->heard_ms = self->now_ms;
        peer->disk = message->paxos.disk;
    }
    return peer;
}

/* Messages that are accepted from a replica that has forgotten its promises.  None of them counts as a
 * vote. */
static bool s_is_query (unsigned type)
{
    return type == MSG_PAXOS_FETCH || type == MSG_PAXOS_CHECKPOINT_FETCH || type == MSG_PAXOS_JOIN;
}

int paxos_message (paxos_t *self, const msg_t *message)
{
    paxos_peer_t *from = s_sender (self, message);
    if (!from || !self->started)
        return update_refuse (self->update, message, TXC_EPROTO, "of no replica, or before the start");
    if (paxos_is_impostor (self, from) && !s_is_query (message->type))
        return update_refuse (self->update, message, TXC_EFOREIGN, "its disk is not the member's");

    paxos_note_progress (from, message);
    if (paxos_has_missed_growth (self, message))
        paxos_give_up_disk (self);

    /* An absurdly high round is ignored, because it would leave no ballots for later leaders. */
    if (message->epoch.round > self->max_round && message->epoch.round < ROUND_MAX / 2)
        self->max_round = message->epoch.round;
    switch (message->type) {
    case MSG_PAXOS_PREVOTE:
        if (!message->epoch.round)
            return paxos_on_roll_call (self, from, message);
        return paxos_on_prevote (self, from, message);
    case MSG_PAXOS_PREVOTED:
        if (!message->epoch.round)
            return paxos_on_roll_answer (self, from, message);
        return paxos_on_prevoted (self, from, message);
    case MSG_PAXOS_PREPARE:
        return paxos_on_prepare (self, from, message);
    case MSG_PAXOS_PROMISE:
        return paxos_on_promise (self, from, message);
    case MSG_PAXOS_ACCEPT:
        return paxos_on_accept (self, from, message);
    case MSG_PAXOS_ACCEPTED:
        return paxos_on_accepted (self, from, message);
    case MSG_PAXOS_REJECT:
        return paxos_on_reject (self, from, message);
    case MSG_PAXOS_HEARTBEAT:
        return paxos_on_heartbeat (self, from, message);
    case MSG_PAXOS_GRANT:
        return paxos_on_grant (self, from, message);
    case MSG_PAXOS_FETCH:
        return paxos_on_fetch (self, from, message);
    case MSG_PAXOS_CHOSEN:
        return paxos_on_chosen (self, from, message);
    case MSG_PAXOS_CHECKPOINT_FETCH:
        return paxos_on_checkpoint_fetch (self, from, message);
    case MSG_PAXOS_CHECKPOINT:
        return paxos_on_checkpoint (self, from, message);
    case MSG_PAXOS_TRANSFER:
        return paxos_on_transfer (self, from, message);
    case MSG_PAXOS_JOIN:
        return paxos_on_join (self, from, message);
    default:
        return TXC_EPROTO;
    }
}

/* --- queries ---------------------------------------------------------------------------- */

bool paxos_leads (const paxos_t *self)
{
    return self->role == PAXOS_LEADING;
}

bool paxos_is_voter (const paxos_t *self)
{
    return self->voter;
}

epoch_t paxos_ballot (const paxos_t *self)
{
    return self->role >= PAXOS_RECOVERING ? self->ballot : self->noted_ballot;
}

epoch_t paxos_promised (const paxos_t *self)
{
    return self->promised;
}

uint32_t paxos_leader (const paxos_t *self)
{
    return self->leader;
}

uint32_t paxos_relay_target (const paxos_t *self)
{
    for (const paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++)
        if (peer->id == self->leader)
            return peer->id;
    return 0;
}

uint32_t paxos_elections (const paxos_t *self)
{
    return self->elections;
}

uint64_t paxos_disk (const paxos_t *self)
{
    return self->disk;
}

uint64_t paxos_cluster (const paxos_t *self)
{
    return self->cluster;
}

uint64_t paxos_chosen (const paxos_t *self)
{
    return self->chosen;
}

uint64_t paxos_lag (const paxos_t *self)
{
    return self->behind > self->chosen ? self->behind - self->chosen : 0;
}

uint64_t paxos_disk_wait_ms (const paxos_t *self, uint64_t now_ms)
{
    return s_age_ms (&self->unwritten, now_ms);
}

uint64_t paxos_latest_write_ms (const paxos_t *self, uint64_t now_ms)
{
    bool is_recent = now_ms < self->unwritten.reached_ms + WRITE_EVIDENCE_MS;
    return is_recent ? self->unwritten.took_ms : 0;
}

uint64_t paxos_lag_ms (const paxos_t *self, uint64_t now_ms)
{
    return s_age_ms (&self->unchosen, now_ms);
}

uint64_t paxos_last (const paxos_t *self)
{
    return self->role >= PAXOS_RECOVERING ? self->next_slot - 1 : self->last;
}

bool paxos_accepted (const paxos_t *self, entry_t *entry)
{
    const paxos_slot_t *at = paxos_slot (self, entry->slot);
    if (!at || !at->ballot.round)
        return false;
    entry->epoch = at->ballot;
    entry->kind = at->kind;
    entry->size = at->size;
    entry->bytes = at->bytes;
    return true;
}

const member_t *paxos_members (const paxos_t *self, uint32_t *n)
{
    *n = self->n_members;
    return self->members;
}
