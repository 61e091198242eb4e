/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The learner: finds out that values are chosen, and applies them in order.
 *
 * A value is chosen when a majority has accepted it under one ballot.  The
 * leader counts the acceptances, and sends its commit index to the others.  The
 * commit index is a pair (ballot, slot).  It is valid only for values that a
 * replica has accepted under this ballot.  A value that was accepted under an
 * older ballot may be a different one, so the chosen value is fetched.
 */
#include "core/paxos/private.h"

#include <string.h>

#include "base/check.h"

/* True if this program can decode all values in body.  A replica must not write any other value to the log,
 * because it could neither apply the value nor replay the log at the next start. */
bool paxos_can_decode_values (paxos_t *self, const blob_t *body)
{
    paxos_value_t value;
    size_t at = 0;
    if (!body)
        return true;

    while (paxos_value_next (body, &at, &value))
        if (!self->config.codec->decode (value.bytes, value.size, &self->scratch) ||
            self->scratch.type != value.kind)
            return false;
    return at != SIZE_MAX;
}

void paxos_acknowledge (paxos_t *self, paxos_peer_t *peer, uint64_t slot, epoch_t ballot)
{
    paxos_slot_t *at = slot > self->chosen ? paxos_slot (self, slot) : NULL;
    if (at && epoch_compare (at->ballot, ballot) == 0)
        at->acks |= paxos_bit (self, peer);
}

int paxos_on_accepted (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_ACCEPTED);

    /* Under the ballot of an earlier run, this replica's own value may be a copy, which is no vote. */
    if (epoch_compare (message->epoch, self->ballot) != 0)
        return update_refuse (self->update, message, TXC_ESTALE, "not this replica's latest ballot");

    uint64_t slot =
        message->paxos.accepted.from > self->chosen ? message->paxos.accepted.from : self->chosen + 1;
    if (message->paxos.chosen_slot > from->chosen)
        from->chosen = message->paxos.chosen_slot;

    for (; slot <= message->paxos.accepted.to && slot <= self->last; slot++)
        paxos_acknowledge (self, from, slot, message->epoch);
    paxos_advance (self);
    return TXC_OK;
}

void paxos_mark_if_chosen (paxos_t *self, uint64_t slot)
{
    paxos_slot_t *at = paxos_slot (self, slot);
    if (at && slot <= self->noted && epoch_compare (at->ballot, self->noted_ballot) == 0)
        at->chosen = true;
}

void paxos_note_chosen (paxos_t *self, paxos_peer_t *from, epoch_t ballot, uint64_t slot)
{
    int order = epoch_compare (ballot, self->noted_ballot);
    ASSERT (self->role == PAXOS_FOLLOWER);
    if (order < 0)
        return;

    uint64_t seen = order == 0 ? self->noted : 0; /* avoids looking at the same slots again */
    if (order > 0 || slot > seen) {
        self->noted_ballot = ballot;
        self->noted = slot;
    }

    uint64_t first_new = (seen > self->chosen ? seen : self->chosen) + 1;
    for (uint64_t next = first_new; next <= self->noted && next <= self->last; next++)
        paxos_mark_if_chosen (self, next);

    paxos_advance (self);
    if (self->chosen >= self->noted)
        return;

    /* `behind` is the highest commit index that was ever received, and `noted` that of the present leader. */
    if (self->noted > self->behind)
        self->behind = self->noted;
    self->fetch_from = from->id;
    if (self->fetch_due_ms == NEVER_MS) /* the value may already be on its way */
        self->fetch_due_ms = self->now_ms + self->config.heartbeat_ms;
}

void paxos_learn (paxos_t *self, uint64_t slot, uint8_t kind, const uint8_t *bytes, uint32_t size)
{
    INVARIANT (self->role != PAXOS_LEADING); /* a leader proposes the values of these slots itself */
    if (slot <= self->chosen || slot > self->chosen + PAXOS_WINDOW)
        return;

    paxos_slot_t *at = paxos_slot (self, slot);
    if (at && (at->chosen || (at->size == size && memcmp (at->bytes, bytes, size) == 0))) {
        at->chosen = true;
        return;
    }

    entry_t *entry = paxos_log (self, ENTRY_LEARNED, false, kind, bytes, size);
    entry->slot = slot;
    at = paxos_slot_set (self, slot, kind, bytes, size);
    at->ballot = (epoch_t){0, 0};
    at->number = entry->number;
    at->acks = 0;
    at->chosen = true;
}

static bool s_is_chosen (const paxos_t *self, const paxos_slot_t *at)
{
    return at->chosen || paxos_is_quorum (self, at->acks);
}

/* Returns how many bytes of applied values are kept, if the oldest one is in this slot.
 *
 * A replica that gets a checkpoint needs the values behind it next.  If it can catch up at all, it receives
 * faster than the log grows.  So fewer bytes than the checkpoint has are chosen during the transfer. */
static uint64_t s_room (const paxos_t *self, uint64_t slot)
{
    bool knows_no_other_replica = self->n_members == 1 && self->n_peers == 1;
    if (knows_no_other_replica)
        return 0;
    return self->config.keep_bytes + (slot == self->outgoing.slot + 1 ? self->outgoing.parts.size : 0);
}

/* Applied values are kept for replicas that are behind, also for those that only wait to join. */
static void s_trim (paxos_t *self)
{
    while (self->first <= self->chosen && self->kept_bytes > s_room (self, self->first))
        paxos_slots_drop (self, self->first);
}

static void s_apply (paxos_t *self, paxos_slot_t *at)
{
    uint64_t slot = self->chosen + 1;
    uint8_t kind = at->kind;
    const uint8_t *bytes = at->bytes; /* the bytes do not move if the array of slots grows */
    uint32_t size = at->size;

    at->chosen = true;
    self->chosen = slot;
    self->attempts = 0;
    self->majority_ms = self->now_ms;
    self->kept_bytes += sizeof *at + size;

    bool valid = self->hooks.chosen (self->hooks.arg, slot, kind, bytes, size);
    INVARIANT (self->chosen == slot);
    if (kind == REC_MEMBERS)
        paxos_members_chosen (self, slot, valid, bytes, size);

    s_trim (self);
    paxos_outgoing_trim (self);
}

/* Records which values are chosen, so that a restarted replica need not ask.  While a checkpoint from another
 * replica is not on disk yet, nothing is recorded: the log may have other values for its slots, or none. */
void paxos_log_commit_index (paxos_t *self, bool forced)
{
    /* A group of one needs no commit index, because every durable value is chosen.  The exception is the
     * change from two members to one.  That value needed both, so after a restart the survivor could not tell
     * alone that it is chosen. */
    bool is_needless = paxos_is_alone (self) && !forced;
    if (!self->update || is_needless || self->installed > self->checkpointed)
        return;

    self->hinted = self->chosen;
    paxos_log (self, ENTRY_CHOSEN, forced, 0, NULL, 0)->slot = self->chosen;
}

static void s_apply_chosen (paxos_t *self)
{
    self->applying = true;
    for (paxos_slot_t *at; (at = paxos_slot (self, self->chosen + 1)) != NULL && s_is_chosen (self, at);)
        s_apply (self, at);
    self->applying = false;

    if (self->chosen >= self->behind)
        self->fetch_due_ms = NEVER_MS;
    if (self->chosen >= self->hinted + PAXOS_HINT)
        paxos_log_commit_index (self, false);
}

void paxos_advance (paxos_t *self)
{
    if (self->applying)
        return;

    s_apply_chosen (self);
    while (self->proposed_members_slot && self->proposed_members_slot <= self->chosen) {
        self->proposed_members_slot = 0;
        if (self->role == PAXOS_LEADING)
            paxos_release (self);
        else
            paxos_recover (self);
        s_apply_chosen (self); /* later slots may also have been found chosen */
    }
}
