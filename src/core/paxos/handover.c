/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handing leadership over: on request, or because another replica is better off.
 *
 * Each lease grant tells the leader the condition of its sender.  A replica is better
 * off than the leader if its condition is worse in no respect, and better in one.
 * So the leadership cannot move in a circle while the conditions stay the same.
 *
 * Conditions can also change again and again.  Therefore the group does this at
 * most once in REST_MS.  Heartbeats and grants name the last handover, so that
 * the next leader knows of it, whichever replica that is.
 *
 * None of this matters for safety: the successor runs an ordinary phase 1.
 */
#include "core/paxos/private.h"

#include "base/check.h"
#include "base/version.h"

enum {
    FETCHABLE_SLOTS = 1024, /* number of slots that a new leader can easily fetch in phase 1 */
    STALL_MS = 1000,        /* a disk has stalled if an entry has waited for this time */
    BETTER_MS = 3000,       /* an advantage must last this long */
    REST_MS = 60000
};

/* --- conditions ---------------------------------------------------------------------------- */

void paxos_space (paxos_t *self, bool low)
{
    self->low = low;
}

static paxos_condition_t s_own_condition (const paxos_t *self)
{
    return (paxos_condition_t){.is_low = self->low,
                               .is_stalled = paxos_disk_wait_ms (self, self->now_ms) >= STALL_MS};
}

static bool s_is_as_good (paxos_condition_t one, paxos_condition_t other)
{
    return one.is_low <= other.is_low && one.is_stalled <= other.is_stalled;
}

static bool s_is_better (paxos_condition_t one, paxos_condition_t other)
{
    return s_is_as_good (one, other) && !s_is_as_good (other, one);
}

void paxos_tell_condition (const paxos_t *self, msg_t *message)
{
    msg_paxos_heartbeat_t *fields = &message->paxos.heartbeat;
    fields->handover_round = self->now_ms < self->rest_until_ms ? self->handover_round : 0;
    fields->run = self->run;
    fields->stored_slot = self->stored_slot;
    if (message->type != MSG_PAXOS_GRANT)
        return;

    paxos_condition_t own = s_own_condition (self);
    fields->space_low = own.is_low;
    fields->is_stalled = own.is_stalled;
    fields->version = CLUSTER_VERSION;
}

uint32_t paxos_version_of (const paxos_t *self, uint32_t id)
{
    for (const paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++)
        if (peer->id == id)
            return peer->answered_ms >= self->campaign_ms ? peer->version : 0;
    return id == self->config.id ? CLUSTER_VERSION : 0;
}

void paxos_note_handover (paxos_t *self, uint64_t round)
{
    if (round <= self->handover_round)
        return;
    self->handover_round = round;
    self->rest_until_ms = self->now_ms + REST_MS;
}

/* --- choosing the successor ---------------------------------------------------------------- */

static bool s_is_alive (const paxos_t *self, const paxos_peer_t *peer)
{
    bool is_member = self->voters & paxos_bit (self, peer);
    return is_member && peer->answered_ms + self->config.election_ms > self->now_ms;
}

bool paxos_is_alive (const paxos_t *self, uint32_t id)
{
    for (const paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++)
        if (peer->id == id)
            return s_is_alive (self, peer);
    return false;
}

static bool s_can_take_over (const paxos_t *self, const paxos_peer_t *peer)
{
    return s_is_alive (self, peer) && peer->chosen + FETCHABLE_SLOTS >= self->chosen;
}

static bool s_is_preferred (const paxos_t *self, const paxos_peer_t *one, const paxos_peer_t *other)
{
    if (s_can_take_over (self, one) != s_can_take_over (self, other))
        return s_can_take_over (self, one);
    if (one->condition.is_stalled != other->condition.is_stalled)
        return other->condition.is_stalled;
    if (one->condition.is_low != other->condition.is_low)
        return other->condition.is_low;
    return one->chosen > other->chosen;
}

static paxos_peer_t *s_best (paxos_t *self)
{
    paxos_peer_t *best = NULL;
    for (paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++)
        if (s_is_alive (self, peer) && (!best || s_is_preferred (self, peer, best)))
            best = peer;
    return best;
}

/* The successor needs promises from a majority, and each promise is a forced write.  A leader with a stalled
 * disk can still commit on the disks of the others.  It must not give way if too few disks work to elect
 * anybody. */
static bool s_can_elect (const paxos_t *self, paxos_condition_t own)
{
    uint32_t bits = own.is_stalled ? 0 : paxos_bit (self, &self->peers[0]);
    for (const paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++)
        if (s_is_alive (self, peer) && !peer->condition.is_stalled)
            bits |= paxos_bit (self, peer);
    return paxos_is_quorum (self, bits);
}

/* --- handing over -------------------------------------------------------------------------- */

/* The replica gives up its lease before it sends the transfer, so that it answers no client afterwards. */
static void s_hand_over (paxos_t *self, const paxos_peer_t *peer, handover_reason_t reason)
{
    epoch_t ballot = self->ballot;
    paxos_follow (self, peer->id);
    INVARIANT (!paxos_has_lease (self));

    msg_t *transfer = paxos_send (self, peer, MSG_PAXOS_TRANSFER);
    transfer->epoch = ballot;
    transfer->paxos.transfer.reason = reason;
}

static void s_continue_transfer (paxos_t *self)
{
    bool may_wait = self->now_ms < self->transfer_wait_ms;
    if (may_wait && self->hooks.has_fragile_work (self->hooks.arg))
        return;

    const paxos_peer_t *peer = paxos_peer (self, self->transfer_to);
    if (peer && s_can_take_over (self, peer))
        s_hand_over (self, peer, HANDOVER_REQUESTED);
}

bool paxos_is_handing_over (const paxos_t *self)
{
    return self->transfer_to != 0;
}

paxos_refusal_t paxos_check_transfer (paxos_t *self, uint32_t to)
{
    if (self->role != PAXOS_LEADING)
        return PAXOS_DOES_NOT_LEAD;
    if (to == 0)
        return s_best (self) ? PAXOS_ACCEPTS : PAXOS_NO_SUCCESSOR;
    if (to == self->config.id)
        return PAXOS_IS_LEADER;

    const paxos_peer_t *peer = paxos_peer (self, to);
    bool is_member = peer && (self->voters & paxos_bit (self, peer));
    return is_member ? PAXOS_ACCEPTS : PAXOS_IS_NO_MEMBER;
}

int paxos_transfer (paxos_t *self, uint32_t to)
{
    paxos_refusal_t refusal = paxos_check_transfer (self, to);
    if (refusal)
        return paxos_refusal_code (refusal);

    const paxos_peer_t *peer = to ? paxos_peer (self, to) : s_best (self);

    /* A repeated request does not prolong the wait, or one stuck transaction could prevent the handover. */
    if (!self->transfer_to)
        self->transfer_wait_ms =
            self->now_ms + (self->hooks.has_fragile_work (self->hooks.arg) ? HANDOVER_WAIT_MS : 0);
    self->transfer_to = peer->id;
    uint64_t begins_ms = self->transfer_wait_ms > self->now_ms ? self->transfer_wait_ms : self->now_ms;
    self->transfer_due_ms = begins_ms + 2 * (uint64_t) self->config.election_ms;

    s_continue_transfer (self);
    return TXC_OK;
}

/* Hands over to a peer that has been in a better condition for long enough. */
static void s_consider_handover (paxos_t *self, const paxos_peer_t *peer, paxos_condition_t own)
{
    if (peer->condition.is_stalled || !s_can_take_over (self, peer) || !s_can_elect (self, own))
        return;

    /* A leader without space refuses all commits, so it does not wait. */
    if (own.is_low && !peer->condition.is_low) {
        s_hand_over (self, s_best (self), HANDOVER_SPACE);
        return;
    }
    if (self->now_ms < peer->no_better_ms + BETTER_MS || self->now_ms < self->rest_until_ms)
        return;

    paxos_note_handover (self, self->ballot.round);
    paxos_send_heartbeats (self);
    s_hand_over (self, peer, HANDOVER_DISK);
    self->election_due_ms += BETTER_MS; /* If the successor is slow, this replica must not win again. */
}

void paxos_note_condition (paxos_t *self, paxos_peer_t *from, const msg_t *grant)
{
    const msg_paxos_heartbeat_t *fields = &grant->paxos.heartbeat;
    paxos_condition_t own = s_own_condition (self);
    from->condition = (paxos_condition_t){fields->space_low, fields->is_stalled};
    from->version = fields->version;

    bool serves = self->role == PAXOS_LEADING && self->chosen >= self->barrier_slot;
    if (!serves || !s_is_alive (self, from) || !s_is_better (from->condition, own))
        from->no_better_ms = self->now_ms;
    from->answered_ms = self->now_ms;
    paxos_note_handover (self, fields->handover_round);

    if (self->transfer_to)
        s_continue_transfer (self);
    else if (self->role == PAXOS_LEADING)
        s_consider_handover (self, from, own);
}

int paxos_on_transfer (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_TRANSFER);
    if (!paxos_may_vote (self) || message->epoch.replica != from->id ||
        epoch_compare (message->epoch, self->promised) < 0)
        return update_refuse (self->update, message, TXC_ESTALE,
                              "no vote here, or the ballot is below the promise");

    /* The acceptors have granted the old leader a lease.  With its ballot in the request, they promise
     * nevertheless. */
    self->prior = message->epoch;
    paxos_campaign (self, 0);
    return TXC_OK;
}
