/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The proposer.  Phase 1 runs once for each leadership, for all slots that are
 * not known to be chosen.  Then phase 2 runs for the values that phase 1 has
 * found, and for new ones.
 *
 * For each open slot the leader proposes the value with the highest ballot in
 * the promises of a majority, or an empty value if there is none.
 */
#include "core/paxos/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum {
    /* after this number of unanswered heartbeats, a replica gets no more values until it answers again */
    SILENT_HEARTBEATS = 8,
    LAZY_MS = 5,      /* how long a value that need not be forced waits for one that must be */
    ROUND_STEP = 4096 /* the smallest difference between the rounds of two leaderships */
};

/* --- the values that phase 1 finds ------------------------------------------------------ */

void paxos_forget_found (paxos_t *self)
{
    for (uint64_t i = 0; i < self->n_found; i++)
        free (self->found[i].bytes);
    free (self->found);
    self->found = NULL;
    self->n_found = self->found_room = 0;
}

static void s_found_add (paxos_t *self, const paxos_value_t *value)
{
    if (value->slot < self->found_first || value->slot - self->found_first >= PAXOS_WINDOW)
        return;

    uint64_t index = value->slot - self->found_first;
    if (index >= self->found_room) {
        uint64_t room = (index + 1) * 2;
        self->found = mem_realloc (self->found, room * sizeof *self->found);
        memset (self->found + self->found_room, 0, (room - self->found_room) * sizeof *self->found);
        self->found_room = room;
    }
    if (index >= self->n_found)
        self->n_found = index + 1;

    paxos_found_t *found = &self->found[index];
    bool higher = epoch_compare (value->ballot, found->ballot) > 0;
    if (found->size && (found->chosen || (!value->chosen && !higher)))
        return;

    free (found->bytes);
    *found = (paxos_found_t){.ballot = value->ballot,
                             .size = value->size,
                             .kind = value->kind,
                             .chosen = value->chosen,
                             .bytes = memcpy (mem_alloc (value->size), value->bytes, value->size)};
}

static const paxos_found_t *s_found (const paxos_t *self, uint64_t slot)
{
    if (slot < self->found_first || slot - self->found_first >= self->n_found)
        return NULL;
    const paxos_found_t *found = &self->found[slot - self->found_first];
    return found->size ? found : NULL;
}

/* --- phase 1 ------------------------------------------------------------------------------ */

void paxos_campaign (paxos_t *self, uint64_t round)
{
    if (!paxos_may_vote (self))
        return;

    epoch_t prior = self->prior;
    paxos_follow (self, 0);
    self->prior = prior;
    if (round < self->promised.round)
        round = self->promised.round;
    if (round < self->max_round)
        round = self->max_round;

    /* The step is random, because a group that was restored from an old copy must not use an epoch again that
     * its agents already know.  It is large, because a session's number is the round times 2^28 plus a slot,
     * and the numbers of two leaderships must not overlap. */
    round += ROUND_STEP + (random_next (&self->random) & 0xffff);
    self->ballot = (epoch_t){round, self->config.id};
    INVARIANT (epoch_compare (self->ballot, self->promised) > 0);

    self->role = PAXOS_PREPARING;
    self->campaign_ms = self->now_ms;
    self->found_first = self->chosen + 1;
    for (uint32_t i = 0; i < self->n_peers; i++) {
        self->peers[i].promised = false;
        self->peers[i].run = (paxos_run_t){0};
        self->peers[i].promise_next = self->found_first;
    }

    if (paxos_is_alone (self)) {
        /* A group of one has no rival, so its promise need not be on disk.  Any other candidate sends nothing
         * before its own promise is durable. */
        self->promised = self->ballot;
        self->promised_number = 0;
        paxos_prepare (self);
    } else
        paxos_promise (self, self->ballot);
}

static void s_send_prepare (paxos_t *self, const paxos_peer_t *to)
{
    msg_t *message = paxos_send (self, to, MSG_PAXOS_PREPARE);
    message->epoch = self->ballot;
    message->paxos.prepare.from = to->promise_next;
    message->paxos.prepare.prior = self->prior;
}

/* Begins or continues the recovery.  The recovery stops at a list of members that it finds chosen, and no
 * message will follow for this slot.  So the list must be applied now, and paxos_advance then goes on. */
static void s_recover_and_apply (paxos_t *self)
{
    paxos_recover (self);
    paxos_advance (self);
}

void paxos_prepare (paxos_t *self)
{
    if (self->role != PAXOS_PREPARING && self->role != PAXOS_RECOVERING)
        return;

    INVARIANT (self->promised_number <= self->durable);
    self->peers[0].promised = true;
    self->heartbeat_due_ms = self->now_ms + self->config.heartbeat_ms;
    for (uint32_t i = 1; i < self->n_peers; i++)
        if (self->voters & UINT32_C (1) << i && !self->peers[i].promised)
            s_send_prepare (self, &self->peers[i]);

    s_recover_and_apply (self);
}

/* A promise may count only if the candidate gets all values that the sender has had for the open slots.
 * Returns true if the sender no longer keeps the first ones, or if s_found_add has no room for the last ones.
 * The candidate must then fetch what is chosen, or leave the leadership to the sender. */
static bool s_must_catch_up (const paxos_t *self, const msg_t *message)
{
    bool begins_too_late = message->paxos.promise.first > self->chosen + 1;
    bool ends_beyond_window = message->paxos.promise.last >= self->found_first + PAXOS_WINDOW;
    return begins_too_late || ends_beyond_window;
}

int paxos_on_promise (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_PROMISE);
    bool wanted = (self->role == PAXOS_PREPARING || self->role == PAXOS_RECOVERING) &&
                  epoch_compare (message->epoch, self->ballot) == 0 && !from->promised;
    if (!wanted)
        return update_refuse (self->update, message, TXC_ESTALE, "a promise that nobody waits for");
    if (!paxos_can_decode_values (self, message->body) || message->paxos.promise.first == 0)
        return update_refuse (self->update, message, TXC_EPROTO, "values that cannot be read");

    if (s_must_catch_up (self, message)) {
        paxos_follow (self, 0);
        paxos_fetch (self, from->id);
        return TXC_OK;
    }
    if (message->paxos.promise.from > from->promise_next && message->paxos.promise.from > self->chosen + 1)
        return update_refuse (self->update, message, TXC_ESTALE, "a part before it was lost");

    paxos_value_t value;
    size_t at = 0;
    while (message->body && paxos_value_next (message->body, &at, &value))
        s_found_add (self, &value);

    bool is_one_run =
        from->promise_next == self->found_first || from->promised_run == message->paxos.promise.run;
    from->promised_run = is_one_run ? message->paxos.promise.run : 0;

    if (message->paxos.promise.to >= message->paxos.promise.last) {
        from->promised = true;
        s_recover_and_apply (self);
        return TXC_OK;
    }
    from->promise_next = message->paxos.promise.to + 1;
    s_send_prepare (self, from);
    return TXC_OK;
}

int paxos_on_reject (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_REJECT);
    (void) from;
    if (self->role >= PAXOS_PREPARING && epoch_compare (message->epoch, self->ballot) > 0) {
        paxos_follow (self, 0);

        /* The higher ballot may be of a replica that is gone, so the next attempt comes sooner than usual. */
        self->election_due_ms -= self->config.election_ms;
    }
    return TXC_OK;
}

/* --- phase 2 for the values that were found ------------------------------------------------- */

static void s_propose_nothing (paxos_t *self, uint64_t slot)
{
    uint8_t bytes[RECORD_MAX];
    rec_t *record = &self->scratch;
    rec_clear (record);
    record->type = REC_NOOP;
    record->epoch = self->ballot;
    size_t size = self->config.codec->encode (record, bytes);
    paxos_accept (self, slot, self->ballot, REC_NOOP, bytes, (uint32_t) size, true);
}

static void s_propose_found (paxos_t *self, uint64_t slot)
{
    INVARIANT (slot > self->chosen && !self->proposed_members_slot);
    const paxos_found_t *found = s_found (self, slot);
    const paxos_slot_t *own = paxos_slot (self, slot);
    bool chosen = own && own->chosen;
    if (chosen || (found && found->chosen)) {
        if ((chosen ? own->kind : found->kind) == REC_MEMBERS)
            self->proposed_members_slot =
                slot; /* The members of later slots are unknown until this value is applied. */
        if (!chosen)
            paxos_learn (self, slot, found->kind, found->bytes, found->size);
        return;
    }

    bool mine = own && (!found || epoch_compare (own->ballot, found->ballot) >= 0);
    uint8_t kind = mine ? own->kind : found ? found->kind : (uint8_t) REC_NOOP;
    if (mine)
        paxos_accept (self, slot, self->ballot, kind, own->bytes, own->size, true);
    else if (found)
        paxos_accept (self, slot, self->ballot, kind, found->bytes, found->size, true);
    else
        s_propose_nothing (self, slot);

    if (kind == REC_MEMBERS)
        self->proposed_members_slot = slot;
}

static bool s_is_promised (const paxos_t *self)
{
    uint32_t bits = 0;
    for (uint32_t i = 0; i < self->n_peers; i++)
        if (self->peers[i].promised)
            bits |= UINT32_C (1) << i;
    return paxos_is_quorum (self, bits);
}

static void s_begin_recovery (paxos_t *self)
{
    self->role = PAXOS_RECOVERING;
    self->leader = self->config.id;
    self->majority_ms = self->now_ms;
    self->elections++;
    self->heartbeat_due_ms = paxos_is_alone (self) ? NEVER_MS : self->now_ms;
    self->election_due_ms = NEVER_MS;
    self->open_at = self->next_slot = self->chosen + 1;
    for (uint32_t i = 0; i < self->n_peers; i++) {
        self->peers[i].next = self->open_at;
        self->peers[i].granted = self->peers[i].beat = self->peers[i].answered_ms = 0;
        self->peers[i].looked[0] = self->peers[i].looked[1] = 0;
    }
}

void paxos_recover (paxos_t *self)
{
    if (self->role != PAXOS_PREPARING && self->role != PAXOS_RECOVERING)
        return;
    if (self->role == PAXOS_PREPARING && paxos_awaits_witnesses (self))
        return; /* The next promise or heartbeat repeats this call. */

    /* After a list of members, nothing more is proposed until it is chosen.  Then a majority of the new
     * members must have promised, too. */
    while (!self->proposed_members_slot && s_is_promised (self)) {
        if (self->role == PAXOS_PREPARING)
            s_begin_recovery (self);

        uint64_t end = self->last, found_end = self->found_first + self->n_found;
        if (found_end && found_end - 1 > end)
            end = found_end - 1;
        if (self->open_at <= self->chosen)
            self->open_at = self->chosen + 1;
        self->next_slot = self->open_at;

        if (self->open_at > end) {
            self->role = PAXOS_LEADING;
            self->prior = (epoch_t){0, 0};
            self->barrier_slot = self->next_slot;
            paxos_forget_found (self);

            /* The hook proposes the cluster's id, if there is none yet.  That must come before the disks of
             * the members are recorded, because only until then must all members accept each value.  So every
             * member knows its cluster before any other value is chosen. */
            self->hooks.elected (self->hooks.arg, self->ballot);
            paxos_record_disks (self);
            return;
        }

        s_propose_found (self, self->open_at++);
        self->next_slot = self->open_at;
    }
}

/* --- phase 2 for new values ------------------------------------------------------------------- */

void paxos_forget_held (paxos_t *self)
{
    for (list_t *link; (link = list_take_first (&self->held)) != NULL;)
        free (CONTAINER (link, paxos_held_t, link));
}

/* Nothing is proposed after a list of members before it is chosen. */
static void s_hold (paxos_t *self, uint64_t slot, uint8_t kind, const uint8_t *bytes, uint32_t size,
                    bool forced)
{
    paxos_held_t *held = mem_alloc (sizeof *held + size);
    *held = (paxos_held_t){.slot = slot, .forced = forced, .kind = kind, .size = size};
    memcpy (held->bytes, bytes, size);
    list_append (&self->held, &held->link);
}

void paxos_release (paxos_t *self)
{
    while (!self->proposed_members_slot && !list_is_empty (&self->held)) {
        paxos_held_t *held = CONTAINER (list_take_first (&self->held), paxos_held_t, link);
        INVARIANT (held->slot == self->last + 1);
        paxos_accept (self, held->slot, self->ballot, held->kind, held->bytes, held->size, held->forced);
        if (held->kind == REC_MEMBERS)
            self->proposed_members_slot = held->slot;
        free (held);
    }
}

uint64_t paxos_propose (paxos_t *self, const rec_t *record, bool forced)
{
    uint8_t bytes[RECORD_MAX];
    INVARIANT (self->role == PAXOS_LEADING);
    INVARIANT (epoch_compare (record->epoch, self->ballot) ==
               0); /* A later barrier voids it by this epoch. */

    uint32_t size = (uint32_t) self->config.codec->encode (record, bytes);
    uint64_t slot = self->next_slot++;
    INVARIANT (slot > self->last);

    if (self->proposed_members_slot)
        s_hold (self, slot, record->type, bytes, size, forced);
    else {
        paxos_accept (self, slot, self->ballot, record->type, bytes, size, forced);
        if (record->type == REC_MEMBERS)
            self->proposed_members_slot = slot;
    }
    return slot;
}

/* Packs the next values for this replica into one message, and moves *next after them. */
static blob_t *s_pack_accept (const paxos_t *self, uint64_t *next)
{
    uint64_t from = *next, to = from;
    size_t size = 0;
    for (; to <= self->last && size < PAXOS_BODY; to++) {
        const paxos_slot_t *at = paxos_slot (self, to);
        if (at && epoch_compare (at->ballot, self->ballot) == 0)
            size += PAXOS_VALUE_HEADER + (size_t) at->size;
    }
    *next = to;
    if (size == 0)
        return NULL;

    blob_t *body = blob_new (NULL, size);
    ASSERT (body != NULL);
    uint8_t *bytes = blob_edit (body);
    for (uint64_t slot = from; slot < to; slot++) {
        const paxos_slot_t *at = paxos_slot (self, slot);
        if (at && epoch_compare (at->ballot, self->ballot) == 0)
            bytes = paxos_value_pack (&(paxos_value_t){.slot = slot,
                                                       .kind = at->kind,
                                                       .forced = at->forced,
                                                       .size = at->size,
                                                       .bytes = at->bytes},
                                      bytes);
    }
    ASSERT (bytes == blob_data (body) + size);
    return body;
}

static bool s_is_silent (const paxos_t *self, const paxos_peer_t *peer)
{
    return peer->heard_ms + SILENT_HEARTBEATS * (uint64_t) self->config.heartbeat_ms < self->now_ms;
}

/* Nobody waits for a value that need not be forced (an End, a LowWater).  It is sent together with the next
 * one that must be forced, or alone after a short time. */
void paxos_note_unsent (paxos_t *self, bool forced)
{
    if (self->unsent++ == 0)
        self->unsent_due_ms = self->now_ms + LAZY_MS;
    if (forced)
        self->unsent_forced = true;
}

bool paxos_flush_is_due (const paxos_t *self)
{
    return self->unsent == 0 || self->unsent_forced || self->unsent >= PAXOS_BATCH ||
           self->unsent_due_ms <= self->now_ms;
}

/* Sends all values that were proposed since the last call to every member.  Members that have received the
 * same slots share one packed message. */
void paxos_flush (paxos_t *self)
{
    INVARIANT (self->role >= PAXOS_RECOVERING);
    self->unsent = 0;
    self->unsent_forced = false;
    for (uint32_t i = 1; i < self->n_peers; i++) {
        paxos_peer_t *peer = &self->peers[i];
        if (!(self->voters & UINT32_C (1) << i))
            continue;

        if (peer->next <= self->chosen)
            peer->next = self->chosen + 1; /* the peer fetches chosen values itself (catchup.c) */
        if (s_is_silent (self, peer))
            continue;
        while (peer->next <= self->last) {
            uint64_t from = peer->next, next = from;
            blob_t *body = s_pack_accept (self, &next);
            for (uint32_t k = i; k < self->n_peers; k++) {
                paxos_peer_t *other = &self->peers[k];
                if (other->next != from || !(self->voters & UINT32_C (1) << k) || s_is_silent (self, other))
                    continue;
                other->next = next;
                if (!body)
                    continue;
                msg_t *message = paxos_send (self, other, MSG_PAXOS_ACCEPT);
                message->epoch = self->ballot;
                message->body = blob_ref (body);
            }
            blob_destroy (&body);
        }
    }
}

/* If a slot was sent before the last two heartbeats and is not acknowledged, it is sent again, with all later
 * ones. */
void paxos_resend (paxos_t *self)
{
    for (uint32_t i = 1; i < self->n_peers; i++) {
        paxos_peer_t *peer = &self->peers[i];
        if (!(self->voters & UINT32_C (1) << i))
            continue;
        for (uint64_t slot = self->chosen + 1; slot <= peer->looked[1] && slot <= self->last; slot++) {
            const paxos_slot_t *at = paxos_slot (self, slot);
            if (!at || at->acks & UINT32_C (1) << i)
                continue;
            if (slot < peer->next)
                peer->next = slot;
            break;
        }

        peer->looked[1] = peer->looked[0];
        peer->looked[0] = peer->next - 1;
        if (self->role == PAXOS_RECOVERING && !peer->promised)
            s_send_prepare (self, peer); /* a member from a list that phase 1 has found */
    }
}
