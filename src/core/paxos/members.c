/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The members of the group, who can vote.  The list of members is a value of
 * the log.  If it is chosen at slot i, it is valid for all later slots, and
 * nothing is proposed for later slots before it is chosen.  One member is added
 * or removed at a time.
 *
 * A member is a number and a disk.  A replica with another disk has forgotten
 * its promises, and never votes.  It can come back with a new number, higher
 * than any that was used before.  A disk that turns out to be an older copy gets
 * another number, and so counts as lost.
 *
 * The members of a new group know only each other's numbers.  So the first
 * leader needs all of them for its election, and for the first values, which
 * name the group and the disks.  After that a majority is enough, and a disk
 * that is formatted again belongs to no member.
 */
#include "core/paxos/private.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* A new replica has caught up if its disk lacks at most this number of slots. */
enum { CATCH_UP_SLOTS = 4096 };

static bool s_is_mine (const paxos_t *self, const member_t *member)
{
    return member && member->disk == self->disk;
}

bool paxos_is_impostor (const paxos_t *self, const paxos_peer_t *peer)
{
    const member_t *member = member_find (self->members, self->n_members, peer->id);
    return member && member->disk && member->disk != peer->disk;
}

/* The disks of the members are now known.  Earlier acknowledgements counted by number only, and may have come
 * from another disk.  The right replicas will answer again, or their leader will say what is chosen. */
static void s_forget_acks (paxos_t *self)
{
    uint32_t own = self->voters & paxos_bit (self, &self->peers[PAXOS_SELF]);
    for (uint64_t slot = self->chosen + 1; slot <= self->last; slot++) {
        paxos_slot_t *at = paxos_slot (self, slot);
        if (at)
            at->acks &= own;
    }
}

void paxos_members_set (paxos_t *self, uint64_t slot, const rec_t *record)
{
    bool knew_disks = self->knows_disks;
    self->n_members = record->n_members;
    memcpy (self->members, record->members, record->n_members * sizeof *record->members);
    self->members_slot = slot;

    bool voter = s_is_mine (self, member_find (self->members, self->n_members, self->config.id));
    self->voters = 0;
    self->knows_disks = true;
    for (uint32_t i = 0; i < self->n_members; i++)
        if (self->members[i].id > self->max_member)
            self->max_member = self->members[i].id;

    for (uint32_t i = 0; i < self->n_members; i++) {
        paxos_peer_t *peer = paxos_peer_add (self, self->members[i].id);
        ASSERT (peer != NULL);
        peer->member = self->members[i];

        /* A replica with the wrong disk does not even count its own vote. */
        if (peer != &self->peers[PAXOS_SELF] || voter)
            self->voters |= paxos_bit (self, peer);
        if (!self->members[i].disk)
            self->knows_disks = false;
    }

    if (self->knows_disks && !knew_disks)
        s_forget_acks (self);

    if (voter == self->voter)
        return;
    self->voter = voter;
    if (self->started)
        paxos_election_reset (self);
}

void paxos_members_chosen (paxos_t *self, uint64_t slot, bool valid, const uint8_t *bytes, size_t size)
{
    rec_t *record = &self->scratch;
    bool decoded = self->config.codec->decode (bytes, size, record);
    ASSERT (decoded);
    INVARIANT (slot == self->chosen);
    if (!valid)
        return; /* a void list of members has no effect */

    bool proposes = self->role >= PAXOS_RECOVERING;
    bool alone = paxos_is_alone (self);
    paxos_members_set (self, slot, record);

    /* After a restart, the replica must know the members without asking: the old ones may be gone. */
    if (!alone || !paxos_is_alone (self))
        paxos_log_commit_index (self, true);

    if (!self->voter && self->role >= PAXOS_PREPARING) {
        paxos_follow (self, 0); /* this replica has been removed, and the others continue without it */
        return;
    }

    if (proposes && self->n_members > 1 && self->heartbeat_due_ms == NEVER_MS) {
        self->majority_ms = self->now_ms; /* this replica was the only member until now */
        self->heartbeat_due_ms = self->now_ms;
    }
    self->hooks.members (self->hooks.arg);
}

/* --- changes -------------------------------------------------------------------------------- */

/* Members can change only after the barrier is chosen.  Before that, a change by an earlier leader, unknown
 * to a majority, could still take effect first.  Then the majorities of the two lists might not overlap. */
static paxos_refusal_t s_check_change (const paxos_t *self)
{
    if (self->role != PAXOS_LEADING)
        return PAXOS_DOES_NOT_LEAD;
    if (self->chosen < self->barrier_slot)
        return PAXOS_CHANGE_IS_RUNNING;
    if (self->proposed_members_slot || !list_is_empty (&self->held))
        return PAXOS_CHANGE_IS_RUNNING;
    return PAXOS_ACCEPTS;
}

int paxos_refusal_code (paxos_refusal_t refusal)
{
    switch (refusal) {
    case PAXOS_ACCEPTS:
        return TXC_OK;
    case PAXOS_DOES_NOT_LEAD:
        return TXC_ENOTLEADER;
    case PAXOS_CHANGE_IS_RUNNING:
    case PAXOS_HAS_NOT_ASKED_TO_JOIN:
    case PAXOS_HAS_NOT_CAUGHT_UP:
    case PAXOS_NO_SUCCESSOR:
        return TXC_ENOTREADY;
    default:
        return TXC_EINVAL;
    }
}

static int s_propose (paxos_t *self, const member_t *members, uint32_t n)
{
    rec_t *record = &self->scratch;
    rec_clear (record);
    record->type = REC_MEMBERS;
    record->epoch = self->ballot;
    record->clock = ++self->update->clock;
    record->n_members = n;
    memcpy (record->members, members, n * sizeof *members);

    /* If only one member changes at a time, any majority before the change overlaps any majority after it. */
    INVARIANT (!self->proposed_members_slot && list_is_empty (&self->held));
    INVARIANT (n > 0 && n <= self->n_members + 1 && n + 1 >= self->n_members);
    paxos_propose (self, record, true);
    return TXC_OK;
}

paxos_refusal_t paxos_check_add (paxos_t *self, uint32_t id)
{
    paxos_refusal_t refusal = s_check_change (self);
    if (refusal)
        return refusal;

    if (member_find (self->members, self->n_members, id))
        return PAXOS_IS_MEMBER;
    if (id <= self->max_member)
        return PAXOS_NUMBER_WAS_USED;
    if (self->n_members == REPLICAS_MAX)
        return PAXOS_GROUP_IS_FULL;

    /* A wrong endpoint must not cost the majority.  So the new replica must run, and must have caught up. */
    const paxos_peer_t *peer = paxos_peer (self, id);
    if (!peer || !peer->member.disk)
        return PAXOS_HAS_NOT_ASKED_TO_JOIN;
    if (peer->durable + CATCH_UP_SLOTS < self->chosen)
        return PAXOS_HAS_NOT_CAUGHT_UP;
    return PAXOS_ACCEPTS;
}

int paxos_add (paxos_t *self, const member_t *member)
{
    paxos_refusal_t refusal = paxos_check_add (self, member->id);
    if (refusal)
        return paxos_refusal_code (refusal);

    const paxos_peer_t *peer = paxos_peer (self, member->id);
    member_t members[REPLICAS_MAX];
    memcpy (members, self->members, sizeof members);
    members[self->n_members] = peer->member;
    return s_propose (self, members, self->n_members + 1);
}

paxos_refusal_t paxos_check_remove (paxos_t *self, uint32_t id)
{
    paxos_refusal_t refusal = s_check_change (self);
    if (refusal)
        return refusal;

    if (!member_find (self->members, self->n_members, id))
        return PAXOS_IS_NO_MEMBER;
    if (self->n_members == 1)
        return PAXOS_IS_LAST_MEMBER;
    return id == self->config.id ? PAXOS_IS_LEADER : PAXOS_ACCEPTS;
}

int paxos_remove (paxos_t *self, uint32_t id)
{
    paxos_refusal_t refusal = paxos_check_remove (self, id);
    if (refusal)
        return paxos_refusal_code (refusal);

    member_t members[REPLICAS_MAX] = {0};
    uint32_t n = 0;
    for (uint32_t i = 0; i < self->n_members; i++)
        if (self->members[i].id != id)
            members[n++] = self->members[i];
    return s_propose (self, members, n);
}

int paxos_move (paxos_t *self, const member_t *member)
{
    member_t members[REPLICAS_MAX];
    paxos_refusal_t refusal = s_check_change (self);
    if (refusal)
        return paxos_refusal_code (refusal);

    const member_t *old = member_find (self->members, self->n_members, member->id);
    if (!old)
        return TXC_EINVAL;

    memcpy (members, self->members, sizeof members);
    copy_text (members[old - self->members].endpoint, sizeof old->endpoint, member->endpoint);
    return s_propose (self, members, self->n_members);
}

void paxos_record_disks (paxos_t *self)
{
    member_t members[REPLICAS_MAX];
    if (self->knows_disks)
        return;

    memcpy (members, self->members, sizeof members);
    for (uint32_t i = 0; i < self->n_members; i++) {
        const paxos_peer_t *peer = paxos_peer (self, members[i].id);
        members[i].disk = peer == &self->peers[PAXOS_SELF] ? self->disk : peer->disk;
    }
    s_propose (self, members, self->n_members);
}

/* A majority is lost for good.  The values that were accepted here may have been chosen, so they are treated
 * as chosen. */
void paxos_force_alone (paxos_t *self)
{
    ASSERT (!self->started && self->disk);
    for (paxos_slot_t *at; (at = paxos_slot (self, self->chosen + 1)) != NULL;) {
        at->chosen = true;
        paxos_advance (self);
    }
    paxos_slots_cut (self);
    self->next_slot = self->chosen + 1;

    rec_t *record = &self->scratch;
    rec_clear (record);
    record->type = REC_MEMBERS;
    record->n_members = 1;
    record->members[0] = (member_t){.id = self->config.id, .disk = self->disk};
    copy_text (record->members[0].endpoint, sizeof record->members[0].endpoint, self->config.endpoint);
    paxos_members_set (self, self->chosen, record);
    INVARIANT (paxos_is_alone (self));
}

/* --- asking to join ------------------------------------------------------------------------- */

/* The disk reports progress in entries, but a replica that asks to join must report it in slots.  So the
 * replica notes a pair: its last entry, and the slot that is chosen at this moment.  When this entry is
 * durable, so is the slot, and the next pair is noted. */
void paxos_note_durable_slot (paxos_t *self)
{
    if (self->durable < self->noted_entry)
        return;
    self->durable_slot = self->noted_slot;
    self->noted_entry = self->entries;
    self->noted_slot = self->chosen;
}

/* Returns the last slot that this replica could replay from its disk.  The entries after a checkpoint from
 * another replica are of no use until that checkpoint is durable, too. */
static uint64_t s_durable_slot (const paxos_t *self)
{
    bool awaits_checkpoint = self->installed > self->checkpointed;
    if (awaits_checkpoint || self->durable_slot <= self->checkpointed)
        return self->checkpointed;
    return self->durable_slot;
}

static void s_ask (paxos_t *self, uint32_t id)
{
    if (id == self->config.id)
        return;
    const paxos_peer_t *to = paxos_peer_add (self, id);
    if (!to)
        return;

    member_t *me = update_alloc (self->update, sizeof *me);
    me->id = self->config.id;
    me->disk = self->disk;
    copy_text (me->endpoint, sizeof me->endpoint, self->config.endpoint);

    msg_t *message = paxos_send (self, to, MSG_PAXOS_JOIN);
    message->paxos.join.durable = s_durable_slot (self);
    message->paxos.join.members = me;
    message->paxos.join.n_members = 1;
}

/* A replica that is not a member asks to join.  A member announces a changed endpoint. */
void paxos_join_tick (paxos_t *self)
{
    if (self->join_due_ms > self->now_ms)
        return;

    if (self->disk_entry > self->durable) {
        /* The identity of the disk is not durable yet.  A crash could lose it, so it must not be
         * announced. */
        self->join_due_ms = self->now_ms + self->config.heartbeat_ms;
        return;
    }

    self->join_due_ms = NEVER_MS;
    paxos_note_durable_slot (self);
    const member_t *me = member_find (self->members, self->n_members, self->config.id);
    if (self->voter && me && strcmp (me->endpoint, self->config.endpoint) == 0)
        return;

    self->join_due_ms = self->now_ms + self->config.heartbeat_ms;
    for (uint32_t i = 0; i < self->config.n_members; i++)
        s_ask (self, self->config.members[i].id);
    for (uint32_t i = 0; i < self->n_members; i++)
        if (!member_find (self->config.members, self->config.n_members, self->members[i].id))
            s_ask (self, self->members[i].id);
}

int paxos_on_join (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_JOIN);
    const member_t *joiner = message->paxos.join.members;
    if (message->paxos.join.n_members != 1 || joiner->id != from->id || !joiner->disk)
        return update_refuse (self->update, message, TXC_EPROTO, "it does not name itself and its disk");
    if (self->role != PAXOS_LEADING)
        return update_refuse (self->update, message, TXC_ENOTLEADER, "this replica does not lead");

    const member_t *known = member_find (self->members, self->n_members, from->id);
    from->durable = message->paxos.join.durable;
    if (known) {
        bool has_right_disk = known->disk == 0 || known->disk == joiner->disk;
        if (has_right_disk && strcmp (known->endpoint, joiner->endpoint) != 0)
            paxos_move (self, joiner);
    } else {
        from->member = *joiner;
    }

    /* The heartbeat tells the replica how far the log has come. */
    msg_t *reply = paxos_send (self, from, MSG_PAXOS_HEARTBEAT);
    reply->epoch = self->ballot;
    reply->paxos.heartbeat.sent_ms = self->now_ms;
    return TXC_OK;
}

/* --- the identity of the disk --------------------------------------------------------------- */

static void s_disk_take (paxos_t *self, const rec_t *record)
{
    self->disk = record->disk.number;
    if (record->n_members)
        paxos_members_set (self, 0, record);
}

static rec_t *s_disk_record (paxos_t *self, uint64_t disk)
{
    rec_t *record = &self->scratch;
    rec_clear (record);
    record->type = REC_MEMBERS;
    record->disk.number = disk;
    record->disk.replica = self->config.id;
    return record;
}

static void s_disk_log (paxos_t *self, const rec_t *record)
{
    uint8_t bytes[RECORD_MAX];
    size_t size = self->config.codec->encode (record, bytes);
    self->disk_entry = paxos_log (self, ENTRY_DISK, true, REC_MEMBERS, bytes, size)->number;
}

void paxos_disk_entry (paxos_t *self)
{
    ASSERT (self->entries == 0);
    rec_t *record = s_disk_record (self, self->config.new_disk);

    if (self->config.format) {
        record->n_members = self->config.n_members;
        memcpy (record->members, self->config.members, record->n_members * sizeof *record->members);
        if (record->n_members == 0) {
            member_t *me = &record->members[record->n_members++];
            me->id = self->config.id;
            copy_text (me->endpoint, sizeof me->endpoint, self->config.endpoint);
        }

        /* The disks of the other members are not known yet. */
        for (uint32_t i = 0; i < record->n_members; i++)
            if (record->members[i].id == self->config.id)
                record->members[i].disk = self->config.new_disk;
    }

    s_disk_log (self, record);
    s_disk_take (self, record);
}

/* Returns the number that the disk gets when it is given up.  It follows from the present number, so that a
 * replay can tell this entry from an earlier one that the checkpoint already covers. */
static uint64_t s_next_disk (const paxos_t *self)
{
    return mix64 (self->disk) | 1;
}

static void s_disk_renumber (paxos_t *self)
{
    self->disk = s_next_disk (self);
    self->voter = false;
    self->voters &= ~paxos_bit (self, &self->peers[PAXOS_SELF]);
}

void paxos_give_up_disk (paxos_t *self)
{
    ASSERT (self->voter);
    paxos_follow (self, 0);
    s_disk_renumber (self);
    s_disk_log (self, s_disk_record (self, self->disk));
    self->join_due_ms = self->now_ms;
}

/* True if the log that is being replayed belongs to this replica. */
bool paxos_log_belongs_to (paxos_t *self, uint32_t id)
{
    if (self->config.id == 0) /* the log is only read, so it may belong to any replica */
        self->config.id = self->peers[0].id = id;
    return self->config.id == id;
}

int paxos_disk_replay (paxos_t *self, const entry_t *entry)
{
    rec_t *record = &self->scratch;
    if (!self->config.codec->decode (entry->bytes, entry->size, record) || !record->disk.number)
        return TXC_ECORRUPT;

    if (!paxos_log_belongs_to (self, record->disk.replica))
        return TXC_ECONFIG;

    if (!self->disk)
        s_disk_take (self, record);
    else if (record->disk.number == s_next_disk (self))
        s_disk_renumber (self);
    return TXC_OK;
}
