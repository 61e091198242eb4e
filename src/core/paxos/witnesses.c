/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which replicas can vouch for the log.
 *
 * Paxos assumes that no replica loses what it has accepted.  A replica that was restored from an older copy
 * breaks this, and cannot know it.  But a restore ends the replica's process.  So each process draws a
 * number, its run, and a leader whose log is known to be whole names runs as witnesses.  If a majority of
 * witnesses has promised to a candidate, phase 1 has found every chosen value.
 *
 * tests/model/witnesses.pml checks these rules.
 */
#include "core/paxos/private.h"

#include "base/check.h"

static bool s_is_named (const paxos_t *self, uint64_t run)
{
    for (uint32_t i = 0; run != 0 && i < WITNESSES_MAX; i++)
        if (self->config.witnesses->runs[i] == run)
            return true;
    return false;
}

/* Returns one bit for each witness that has promised to this replica. */
static uint32_t s_promised_witnesses (const paxos_t *self)
{
    uint32_t bits = s_is_named (self, self->run);
    for (uint32_t i = 1; i < self->n_peers; i++)
        if (self->peers[i].promised && s_is_named (self, self->peers[i].promised_run))
            bits |= UINT32_C (1) << i;
    return bits;
}

bool paxos_awaits_witnesses (const paxos_t *self)
{
    ASSERT (self->role == PAXOS_PREPARING);
    uint32_t witnesses = s_promised_witnesses (self), missing = 0;
    for (uint32_t i = 1; i < self->n_peers; i++)
        if (!self->peers[i].promised)
            missing |= UINT32_C (1) << i;

    if (paxos_is_quorum (self, witnesses) || !paxos_is_quorum (self, witnesses | missing))
        return false;

    /* The candidate waits for promises that could complete a majority of witnesses.  It must lead before
     * those who have promised begin an election of their own, after election_ms. */
    return self->now_ms < self->campaign_ms + self->config.election_ms / 2;
}

bool paxos_is_vouched_for (const paxos_t *self)
{
    ASSERT (self->role == PAXOS_LEADING);
    if (self->members_slot >= self->found_first)
        return false; /* The members have changed in the recovered slots, so this majority proves nothing. */
    return paxos_is_quorum (self, s_promised_witnesses (self));
}

void paxos_note_run (paxos_t *self, paxos_peer_t *from, const msg_t *grant)
{
    paxos_run_t *run = &from->run;
    if (run->number != grant->paxos.heartbeat.run)
        *run = (paxos_run_t){
            .number = grant->paxos.heartbeat.run, .first_beat = self->beats, .owed_slot = self->last};
    if (grant->paxos.heartbeat.number > run->beat && grant->paxos.heartbeat.number <= self->beats)
        run->beat = grant->paxos.heartbeat.number;
    if (grant->paxos.chosen_slot > run->chosen)
        run->chosen = grant->paxos.chosen_slot;
}

/* True if a majority of witnesses has granted a heartbeat after this one.  A replica's earlier run may have
 * promised a higher ballot, which a restore has erased.  That run had ended by the time of this heartbeat.
 * So a later grant proves that no other leader was elected with its help. */
static bool s_is_confirmed (const paxos_t *self, uint64_t beat)
{
    uint32_t bits = s_is_named (self, self->run);
    for (uint32_t i = 1; i < self->n_peers; i++)
        if (self->peers[i].run.beat > beat && s_is_named (self, self->peers[i].run.number))
            bits |= UINT32_C (1) << i;
    return paxos_is_quorum (self, bits);
}

uint64_t paxos_next_witness (const paxos_t *self)
{
    ASSERT (self->role == PAXOS_LEADING);
    if (!s_is_named (self, self->run))
        return self->run;

    for (uint32_t i = 1; i < self->n_peers; i++) {
        const paxos_peer_t *peer = &self->peers[i];
        const paxos_run_t *run = &peer->run;
        bool has_caught_up = run->chosen >= run->owed_slot;
        if (run->number == 0 || !has_caught_up || s_is_named (self, run->number))
            continue;
        bool has_promised = peer->promised && peer->promised_run == run->number;
        if (has_promised || s_is_confirmed (self, run->first_beat))
            return run->number;
    }
    return 0;
}

uint32_t paxos_count_witnesses (const paxos_t *self)
{
    if (self->role != PAXOS_LEADING)
        return 0;
    uint32_t count = s_is_named (self, self->run);
    for (uint32_t i = 1; i < self->n_peers; i++)
        count += s_is_named (self, self->peers[i].run.number);
    return count;
}
