/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Election: silence, pre-vote, candidacy.  Also heartbeats and the lease.
 *
 * A replica becomes a candidate only if it has heard no leader for a random
 * time, and if a majority would promise.  This avoids endless competition.
 *
 * An election takes two durable writes and a round trip, which can be longer than
 * any fixed time-out.  So a replica does not count the time of its own write, and
 * doubles its time-out with each election that has not led to a chosen value.
 *
 * The safety of decisions does not depend on any of this, but answers from a
 * leader's memory depend on the lease.  A replica that grants it promises
 * nothing to others until the lease ends by its own clock.  The leader uses the
 * lease for a shorter time, so that clocks may drift by clock_skew.
 */
#include "core/paxos/private.h"

#include "base/check.h"

/* These limit how often the time-out doubles.  A candidate may wait long, because other replicas can still
 * begin an election.  A follower has a lower limit, because the candidate may have died. */
enum { CANDIDATE_DOUBLINGS = 8, FOLLOWER_DOUBLINGS = 4 };

/* Returns the election time-out, without its random part. */
static uint64_t s_patience_ms (const paxos_t *self)
{
    uint32_t most = self->role == PAXOS_PREPARING ? CANDIDATE_DOUBLINGS : FOLLOWER_DOUBLINGS;
    uint32_t failures = self->attempts > 0 ? self->attempts - 1 : 0;
    return (uint64_t) self->config.election_ms << (failures < most ? failures : most);
}

static bool s_is_writing_promise (const paxos_t *self)
{
    return self->promised_number > self->durable;
}

static uint64_t s_random_delay_ms (paxos_t *self)
{
    return random_next (&self->random) % (self->config.election_ms + 1u);
}

void paxos_election_reset (paxos_t *self)
{
    self->election_due_ms = self->now_ms + s_patience_ms (self) + s_random_delay_ms (self);
}

void paxos_follow (paxos_t *self, uint32_t leader)
{
    bool led = self->role == PAXOS_LEADING;
    ASSERT (!leader || leader != self->config.id);

    if (self->role != PAXOS_FOLLOWER) {
        self->role = PAXOS_FOLLOWER;
        self->proposed_members_slot = 0;
        self->transfer_to = 0;
        self->transfer_due_ms = self->heartbeat_due_ms = NEVER_MS;
        self->prior = (epoch_t){0, 0};
        paxos_forget_found (self);
        paxos_forget_held (self);
    }

    self->leader = leader;
    paxos_election_reset (self);
    if (led)
        self->hooks.deposed (self->hooks.arg);
}

void paxos_superseded (paxos_t *self, epoch_t ballot)
{
    if (self->role >= PAXOS_PREPARING && epoch_compare (ballot, self->ballot) > 0)
        paxos_follow (self, 0);
}

/* --- the lease --------------------------------------------------------------------------- */

static uint64_t s_granted (const paxos_peer_t *peer)
{
    return peer->granted;
}

static uint64_t s_answered (const paxos_peer_t *peer)
{
    return peer->answered_ms;
}

static uint64_t s_last_heartbeat (const paxos_peer_t *peer)
{
    return peer->beat;
}

/* Returns the highest value that a majority has reached.  own: the value of this replica. */
static uint64_t s_of_majority (const paxos_t *self, uint64_t own, uint64_t (*of) (const paxos_peer_t *peer))
{
    uint64_t values[PAXOS_PEERS_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < self->n_peers; i++) {
        if (!(self->voters & UINT32_C (1) << i))
            continue;
        uint64_t value = i == 0 ? own : of (&self->peers[i]);
        uint32_t k = n++;
        for (; k > 0 && values[k - 1] < value; k--)
            values[k] = values[k - 1];
        values[k] = value;
    }

    uint32_t majority = self->n_members / 2;
    return majority < n ? values[majority] : 0;
}

/* Returns the time of the latest heartbeat that a majority has granted. */
static uint64_t s_granted_by_majority (const paxos_t *self, uint64_t now_ms)
{
    return s_of_majority (self, now_ms, s_granted);
}

bool paxos_has_lease_at (const paxos_t *self, uint64_t now_ms)
{
    if (self->role != PAXOS_LEADING)
        return false;
    if (paxos_is_alone (self))
        return true;

    uint64_t stamp = s_granted_by_majority (self, now_ms);
    uint64_t skew = self->config.clock_skew;
    uint64_t lease_ms = (uint64_t) self->config.lease_ms * (1000 - skew) / (1000 + skew);
    return stamp && stamp + lease_ms > now_ms + 2; /* 2 ms for rounding */
}

bool paxos_has_lease (const paxos_t *self)
{
    return paxos_has_lease_at (self, self->now_ms);
}

bool paxos_lease_allows (const paxos_t *self, const paxos_peer_t *candidate, epoch_t prior)
{
    if (self->role == PAXOS_LEADING && paxos_has_lease (self))
        return false;
    if (self->granted_until_ms <= self->now_ms)
        return true;

    if (!self->granted_to.round)
        return false; /* the replica has restarted, and may have granted a lease to any other one */
    bool handed_over = epoch_compare (prior, self->granted_to) == 0;
    return handed_over || self->granted_to.replica == candidate->id;
}

void paxos_send_heartbeats (paxos_t *self)
{
    INVARIANT (self->role >= PAXOS_RECOVERING);
    self->beats++;
    for (uint32_t i = 1; i < self->n_peers; i++) {
        if (!(self->voters & UINT32_C (1) << i))
            continue;

        /* A grant or a confirmation can only answer an earlier heartbeat. */
        INVARIANT (self->peers[i].granted <= self->now_ms && self->peers[i].beat < self->beats);
        ASSERT (self->peers[i].next <= self->last + 1);
        msg_t *message = paxos_send (self, &self->peers[i], MSG_PAXOS_HEARTBEAT);
        message->epoch = self->ballot;
        message->paxos.heartbeat.sent_ms = self->now_ms;
        message->paxos.heartbeat.number = self->beats;
        paxos_tell_condition (self, message);
    }
}

uint64_t paxos_confirm (paxos_t *self)
{
    ASSERT (self->role == PAXOS_LEADING && self->wanted <= self->beats + 1);
    self->wanted = self->beats + 1;
    return self->wanted;
}

uint64_t paxos_confirmed (const paxos_t *self)
{
    if (self->role != PAXOS_LEADING)
        return 0;
    return paxos_is_alone (self) ? UINT64_MAX : s_of_majority (self, self->beats, s_last_heartbeat);
}

/* Sends a heartbeat if somebody waits for a confirmation.  Only one such heartbeat is in flight at a time,
 * and the next one serves all requests that arrive meanwhile. */
void paxos_send_confirmation (paxos_t *self)
{
    if (self->role == PAXOS_LEADING && self->wanted > self->beats && paxos_confirmed (self) >= self->beats)
        paxos_send_heartbeats (self);
}

int paxos_on_heartbeat (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_HEARTBEAT);
    if (message->epoch.replica != from->id)
        return update_refuse (self->update, message, TXC_EPROTO, "not a ballot of its sender");

    paxos_note_handover (self, message->paxos.heartbeat.handover_round);
    int order = epoch_compare (message->epoch, self->promised);
    if (order < 0) {
        paxos_send (self, from, MSG_PAXOS_REJECT)->epoch = self->promised;
        return update_refuse (self->update, message, TXC_ESTALE, "the ballot is below the promise");
    }

    /* The others have elected this leader without this replica's promise, possibly by the majority of earlier
     * members. */
    if (order > 0 && paxos_may_vote (self) && !paxos_lease_allows (self, from, EPOCH_NONE))
        return update_refuse (self->update, message, TXC_ELOCKED, "another leader has a lease");

    paxos_follow (self, from->id);
    if (order > 0 && paxos_may_vote (self))
        paxos_promise (self, message->epoch);

    /* A grant of a lease is only in memory, so the promise must be on disk before it.  After a restart, a
     * delayed heartbeat of an earlier leader is then below the promise, and cannot get a second lease. */
    if (paxos_may_vote (self) && self->promised_number <= self->durable) {
        self->granted_until_ms = self->now_ms + self->config.lease_ms;
        self->granted_to = message->epoch;
        msg_t *reply = paxos_send (self, from, MSG_PAXOS_GRANT);
        reply->epoch = message->epoch;
        reply->paxos.heartbeat = message->paxos.heartbeat;
        paxos_tell_condition (self, reply);
    }

    paxos_note_chosen (self, from, message->epoch, message->paxos.chosen_slot);
    if (self->chosen > self->hinted)
        paxos_log_commit_index (self, false); /* the log records what is chosen even if nothing happens */
    return TXC_OK;
}

int paxos_on_grant (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_GRANT);
    if (self->role < PAXOS_RECOVERING || epoch_compare (message->epoch, self->ballot) != 0)
        return update_refuse (self->update, message, TXC_ESTALE, "a lease for a ballot that does not lead");

    if (message->paxos.heartbeat.sent_ms > from->granted && message->paxos.heartbeat.sent_ms <= self->now_ms)
        from->granted = message->paxos.heartbeat.sent_ms;
    if (message->paxos.heartbeat.number > from->beat && message->paxos.heartbeat.number <= self->beats)
        from->beat = message->paxos.heartbeat.number;
    if (message->paxos.chosen_slot > from->chosen)
        from->chosen = message->paxos.chosen_slot;

    paxos_note_run (self, from, message);
    paxos_note_condition (self, from, message);
    return TXC_OK;
}

/* --- election ---------------------------------------------------------------------------- */

static void s_prevote (paxos_t *self)
{
    ASSERT (paxos_may_vote (self) && self->role <= PAXOS_PREVOTING);
    self->role = PAXOS_PREVOTING;
    self->leader = 0;
    self->election_due_ms = self->now_ms + self->config.election_ms / 2 + s_random_delay_ms (self);
    epoch_t ballot = {self->promised.round > self->max_round ? self->promised.round : self->max_round,
                      self->config.id};
    ballot.round++;

    for (uint32_t i = 0; i < self->n_peers; i++)
        self->peers[i].prevoted = i == 0;
    for (uint32_t i = 1; i < self->n_peers; i++) {
        if (!(self->voters & UINT32_C (1) << i))
            continue;
        msg_t *message = paxos_send (self, &self->peers[i], MSG_PAXOS_PREVOTE);
        message->epoch = ballot;
        message->paxos.prevote.from = self->chosen + 1;
    }
}

int paxos_on_prevote (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_PREVOTE);
    paxos_note_peer_ahead (self, from, message->paxos.chosen_slot);

    /* A candidate that still needs a checkpoint is refused: it could not lead soon. */
    bool would_promise = paxos_may_vote (self) && message->paxos.prevote.from >= self->first &&
                         paxos_lease_allows (self, from, EPOCH_NONE);
    if (s_is_writing_promise (self))
        would_promise = false; /* Another election is running, and a new one would undo it. */

    msg_t *reply = paxos_send (self, from, MSG_PAXOS_PREVOTED);
    reply->epoch = message->epoch;
    reply->paxos.prevoted.promised = self->promised;
    reply->paxos.prevoted.code = would_promise ? TXC_OK : TXC_ENOTREADY;
    return TXC_OK;
}

int paxos_on_prevoted (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_PREVOTED);
    uint64_t promised = message->paxos.prevoted.promised.round;

    /* An absurdly high round is ignored, because it would leave no ballots for later leaders. */
    if (promised > self->max_round && promised < ROUND_MAX / 2)
        self->max_round = promised;

    /* The candidate may ask replicas that are no longer members, and only they know this. */
    paxos_note_peer_ahead (self, from, message->paxos.chosen_slot);

    /* This replica may have learned during the pre-vote that it is no longer a member. */
    if (self->role != PAXOS_PREVOTING || message->paxos.prevoted.code != TXC_OK || !self->voter)
        return TXC_OK;

    from->prevoted = true;
    uint32_t bits = 0;
    for (uint32_t i = 0; i < self->n_peers; i++)
        if (self->peers[i].prevoted)
            bits |= UINT32_C (1) << i;
    if (paxos_is_quorum (self, bits))
        paxos_campaign (self, 0);
    return TXC_OK;
}

/* True if a majority has answered recently; otherwise the leader steps down.  Late answers count, because a
 * leader needs no lease to commit. */
static bool s_has_majority (const paxos_t *self)
{
    uint64_t heard_ms = s_of_majority (self, self->now_ms, s_answered);
    if (heard_ms < self->majority_ms)
        heard_ms = self->majority_ms;
    return heard_ms + 2 * s_patience_ms (self) > self->now_ms;
}

static void s_heartbeat_tick (paxos_t *self)
{
    self->heartbeat_due_ms = self->now_ms + self->config.heartbeat_ms;
    if (self->role == PAXOS_PREPARING) {
        paxos_prepare (self);
        return;
    }

    if (paxos_is_alone (self)) {
        self->heartbeat_due_ms = NEVER_MS;
        return;
    }
    if (!s_has_majority (self)) {
        paxos_follow (self, 0);
        return;
    }

    paxos_send_heartbeats (self);
    if (self->chosen > self->hinted)
        paxos_log_commit_index (self, false);
    paxos_resend (self);
}

void paxos_election_tick (paxos_t *self)
{
    if (self->heartbeat_due_ms <= self->now_ms)
        s_heartbeat_tick (self);
    if (self->transfer_due_ms <= self->now_ms) {
        self->transfer_to = 0; /* the other replica did not take over in time, so this one keeps leading */
        self->transfer_due_ms = NEVER_MS;
    }

    if (self->election_due_ms > self->now_ms || self->role >= PAXOS_RECOVERING)
        return;
    if (!paxos_may_vote (self)) {
        /* A replica without a vote never campaigns, but must stop naming a leader that has become silent. */
        self->leader = 0;
        self->election_due_ms = NEVER_MS;
        return;
    }

    if (s_is_writing_promise (self)) { /* The time-out begins when the promise is durable. */
        self->leader = 0;
        self->election_due_ms = NEVER_MS;
        return;
    }

    if (self->role == PAXOS_PREPARING)
        paxos_follow (self, 0);
    if (paxos_is_alone (self))
        paxos_campaign (self, 0);
    else
        s_prevote (self);
}
