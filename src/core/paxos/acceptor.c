/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The acceptor: promises and accepted values.  Both are sent only after they
 * are on disk.
 *
 *   - A ballot below the promise is refused.
 *   - A promise is forced to the log before it is sent, together with
 *     everything that was accepted earlier.
 *   - "Accepted" is sent when the value is on this replica's disk.
 */
#include "core/paxos/private.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

/* --- entries ---------------------------------------------------------------------- */

/* Queues the answer that paxos_durable sends when the latest log entry is on disk. */
void paxos_await_durable (paxos_t *self, const paxos_pending_t *pending)
{
    ASSERT (pending->number == self->entries); /* Entries become durable in the order of the ring. */
    if (self->n_pending == self->pending_room) {
        size_t room = self->pending_room ? self->pending_room * 2 : 64;
        paxos_pending_t *ring = mem_alloc (room * sizeof *ring);
        for (size_t i = 0; i < self->n_pending; i++)
            ring[i] = self->pending[(self->pending_head + i) & (self->pending_room - 1)];
        free (self->pending);
        self->pending = ring;
        self->pending_head = 0;
        self->pending_room = room;
    }

    self->pending[(self->pending_head + self->n_pending++) & (self->pending_room - 1)] = *pending;
}

entry_t *paxos_log (paxos_t *self, entry_form_t form, bool forced, uint8_t kind, const void *bytes,
                    size_t size)
{
    entry_t *entry = update_entry (self->update, ++self->entries, forced, kind, bytes, size);
    entry->form = (uint8_t) form;
    entry->slot = 0;
    return entry;
}

paxos_slot_t *paxos_store (paxos_t *self, uint64_t slot, epoch_t ballot, uint8_t kind, const uint8_t *bytes,
                           uint32_t size, bool forced)
{
    entry_t *entry = paxos_log (self, ENTRY_ACCEPTED, forced, kind, bytes, size);
    entry->slot = slot;
    entry->epoch = ballot;

    paxos_slot_t *at = paxos_slot_set (self, slot, kind, bytes, size);
    at->ballot = ballot;
    at->number = entry->number;
    at->acks = 0;
    at->forced = forced;
    return at;
}

void paxos_accept (paxos_t *self, uint64_t slot, epoch_t ballot, uint8_t kind, const uint8_t *bytes,
                   uint32_t size, bool forced)
{
    INVARIANT (paxos_may_vote (self) && slot > self->chosen);
    INVARIANT (epoch_compare (ballot, self->promised) >= 0);
    INVARIANT (self->role < PAXOS_PREPARING || epoch_compare (ballot, self->ballot) == 0);

    paxos_slot_t *at = paxos_store (self, slot, ballot, kind, bytes, size, forced);
    paxos_await_durable (self, &(paxos_pending_t){at->number, slot, ballot, ENTRY_ACCEPTED});

    if (ballot.replica == self->config.id && !paxos_is_alone (self))
        paxos_note_unsent (self, forced);
}

void paxos_promise (paxos_t *self, epoch_t ballot)
{
    INVARIANT (self->voter && epoch_compare (ballot, self->promised) > 0);
    INVARIANT (self->role < PAXOS_PREPARING || epoch_compare (ballot, self->ballot) == 0);

    entry_t *entry = paxos_log (self, ENTRY_PROMISED, true, 0, NULL, 0);
    entry->epoch = ballot;

    self->promised = ballot;
    self->promised_number = entry->number;
    self->attempts++;
    paxos_await_durable (self, &(paxos_pending_t){entry->number, 0, ballot, ENTRY_PROMISED});
}

static void s_reject (paxos_t *self, const paxos_peer_t *to)
{
    paxos_send (self, to, MSG_PAXOS_REJECT)->epoch = self->promised;
}

/* --- phase 1b ------------------------------------------------------------------------ */

static void s_send_promise (paxos_t *self, paxos_peer_t *to)
{
    uint64_t from = self->promise_from, high;
    INVARIANT (self->promised_number <= self->durable && self->promised.replica == to->id);
    if (from < self->first)
        from = self->first;
    blob_t *body = paxos_pack (self, from, self->last, true, &high);

    msg_t *message = paxos_send (self, to, MSG_PAXOS_PROMISE);
    message->epoch = self->promised;
    message->paxos.promise.from = from;
    message->paxos.promise.to = high;
    message->paxos.promise.last = self->last;
    message->paxos.promise.first = self->first;
    message->paxos.promise.run = self->run;
    message->body = body;
}

int paxos_on_prepare (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_PREPARE);
    if (message->epoch.replica != from->id || message->paxos.prepare.from == 0)
        return update_refuse (self->update, message, TXC_EPROTO, "not a ballot of its sender, or no slot");

    paxos_note_peer_ahead (self, from, message->paxos.chosen_slot);
    if (!paxos_may_vote (self))
        return update_refuse (self->update, message, TXC_ENOTREADY,
                              "this replica has no vote: it is no member, or its roll call is running");

    int order = epoch_compare (message->epoch, self->promised);
    if (order < 0) {
        s_reject (self, from);
        return update_refuse (self->update, message, TXC_ESTALE, "the ballot is below the promise");
    }

    if (order > 0) {
        if (!paxos_lease_allows (self, from, message->paxos.prepare.prior))
            return update_refuse (self->update, message, TXC_ELOCKED, "another leader has a lease");
        paxos_follow (self, 0);
        paxos_promise (self, message->epoch);
    }

    self->promise_from = message->paxos.prepare.from;
    if (self->promised_number <= self->durable)
        s_send_promise (self, from); /* a repeated request, or a request for the next part of the promise */
    return TXC_OK;
}

static void s_promise_durable (paxos_t *self, epoch_t ballot)
{
    if (epoch_compare (ballot, self->promised) != 0)
        return; /* a higher promise was made meanwhile */

    paxos_election_reset (self);
    if (ballot.replica == self->config.id) {
        paxos_prepare (self);
        return;
    }

    paxos_peer_t *candidate = paxos_peer (self, ballot.replica);
    if (candidate && self->promise_from)
        s_send_promise (self, candidate);
}

/* --- phase 2b -------------------------------------------------------------------------- */

/* Slots that were accepted under the same ballot, and are reported in one message. */
typedef struct s_range {
    epoch_t ballot;
    uint64_t from, to; /* from > to: the range is empty */
} s_range_t;

static void s_send_accepted (paxos_t *self, const s_range_t *range)
{
    const paxos_peer_t *leader = paxos_peer (self, range->ballot.replica);
    if (range->from > range->to || !leader || leader == &self->peers[0])
        return;

    msg_t *message = paxos_send (self, leader, MSG_PAXOS_ACCEPTED);
    message->epoch = range->ballot;
    message->paxos.accepted.from = range->from;
    message->paxos.accepted.to = range->to;
    message->paxos.accepted.run = self->run;
    message->paxos.accepted.stored_slot = self->stored_slot;
}

static void s_range_add (paxos_t *self, s_range_t *range, uint64_t slot, epoch_t ballot)
{
    if (range->from <= range->to && slot == range->to + 1 && epoch_compare (range->ballot, ballot) == 0) {
        range->to = slot;
        return;
    }
    s_send_accepted (self, range);
    *range = (s_range_t){ballot, slot, slot};
}

/* Accepts a value from the leader, unless it is already accepted.  True: it is on this replica's disk. */
static bool s_accept_value (paxos_t *self, const paxos_value_t *value, epoch_t ballot)
{
    /* A chosen value cannot change, so it is not written again.  The leader may still count this replica,
     * because it tells every later candidate that the slot is chosen. */
    if (value->slot <= self->chosen)
        return true;

    const paxos_slot_t *at = paxos_slot (self, value->slot);
    if (at && epoch_compare (at->ballot, ballot) == 0)
        return at->number <= self->durable;

    paxos_accept (self, value->slot, ballot, value->kind, value->bytes, value->size, value->forced);

    /* A value that arrives late can be below the leader's commit index already.  Otherwise this call does
     * nothing. */
    paxos_mark_if_chosen (self, value->slot);
    return false;
}

int paxos_on_accept (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_ACCEPT);
    if (message->epoch.replica != from->id || !paxos_can_decode_values (self, message->body))
        return update_refuse (self->update, message, TXC_EPROTO,
                              "not a ballot of its sender, or values that cannot be read");
    if (!paxos_may_vote (self))
        return update_refuse (self->update, message, TXC_ENOTREADY, "this replica has no vote");

    int order = epoch_compare (message->epoch, self->promised);
    if (order < 0) {
        s_reject (self, from);
        return update_refuse (self->update, message, TXC_ESTALE, "the ballot is below the promise");
    }
    if (order > 0 && !paxos_lease_allows (self, from, EPOCH_NONE))
        return update_refuse (self->update, message, TXC_ELOCKED,
                              "another leader has a lease, and to accept is to promise");

    paxos_follow (self, from->id);
    if (order > 0)
        paxos_promise (self, message->epoch);

    s_range_t range = {.from = 1};
    paxos_value_t value;
    size_t at = 0;
    while (message->body && paxos_value_next (message->body, &at, &value))
        if (value.slot <= self->chosen + PAXOS_WINDOW && s_accept_value (self, &value, message->epoch))
            s_range_add (self, &range, value.slot, message->epoch);
    s_send_accepted (self, &range);

    paxos_note_chosen (self, from, message->epoch, message->paxos.chosen_slot);
    return TXC_OK;
}

/* --- entries that have become durable ----------------------------------------------------- */

void paxos_durable (paxos_t *self, uint64_t number)
{
    s_range_t range = {.from = 1};
    if (number > self->entries)
        number = self->entries;
    if (number > self->durable)
        self->durable = number;

    while (self->n_pending && self->pending[self->pending_head].number <= number) {
        paxos_pending_t done = self->pending[self->pending_head];
        self->pending_head = (self->pending_head + 1) & (self->pending_room - 1);
        self->n_pending--;

        if (done.form == ENTRY_PROMISED) {
            s_promise_durable (self, done.ballot);
            continue;
        }

        if (done.slot > self->stored_slot)
            self->stored_slot = done.slot;
        const paxos_slot_t *at = paxos_slot (self, done.slot);
        if (at && at->number == done.number)
            paxos_acknowledge (self, &self->peers[0], done.slot, done.ballot);
        if (!paxos_is_alone (self))
            s_range_add (self, &range, done.slot, done.ballot);
    }

    s_send_accepted (self, &range);
    paxos_advance (self);
    paxos_note_durable_slot (self);
}
