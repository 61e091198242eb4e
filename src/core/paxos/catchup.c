/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Catching up.  A replica gets missing values from any replica that has them.
 * If they are no longer kept, it gets a checkpoint of the applied state in
 * chunks.
 *
 * Everything that is learned in this way is chosen, so it needs no ballot and
 * changes no promise.
 */
#include "core/paxos/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* True if the slot's value is sent to a peer: if it is chosen, or if accepted values are wanted too. */
static bool s_is_sent (const paxos_t *self, const paxos_slot_t *at, uint64_t slot, bool accepted)
{
    if (!at)
        return false;
    if (slot <= self->chosen || at->chosen)
        return true;
    return accepted && at->ballot.round != 0;
}

blob_t *paxos_pack (const paxos_t *self, uint64_t slot, uint64_t to, bool accepted, uint64_t *high)
{
    uint64_t end = slot;
    size_t size = 0;
    INVARIANT (slot >= self->first); /* Otherwise accepted values would be missing in a promise. */
    for (; end <= to && size < PAXOS_BULK; end++) {
        const paxos_slot_t *at = paxos_slot (self, end);
        if (s_is_sent (self, at, end, accepted))
            size += PAXOS_VALUE_HEADER + (size_t) at->size;
    }
    *high = end - 1;
    if (size == 0)
        return NULL;

    blob_t *body = blob_new (NULL, size);
    ASSERT (body != NULL);
    uint8_t *bytes = blob_edit (body);
    for (; slot < end; slot++) {
        const paxos_slot_t *at = paxos_slot (self, slot);
        if (s_is_sent (self, at, slot, accepted))
            bytes = paxos_value_pack (&(paxos_value_t){.slot = slot,
                                                       .ballot = at->ballot,
                                                       .kind = at->kind,
                                                       .forced = at->forced,
                                                       .chosen = slot <= self->chosen || at->chosen,
                                                       .size = at->size,
                                                       .bytes = at->bytes},
                                      bytes);
    }
    ASSERT (bytes == blob_data (body) + size);
    return body;
}

/* --- values --------------------------------------------------------------------------------- */

void paxos_fetch (paxos_t *self, uint32_t from)
{
    const paxos_peer_t *peer = paxos_peer (self, from);
    self->fetch_due_ms = self->now_ms + 4 * (uint64_t) self->config.heartbeat_ms;
    self->fetch_from = from;
    if (!peer || peer == self->peers)
        return;

    if (self->incoming.whole) {
        msg_t *message = paxos_send (self, peer, MSG_PAXOS_CHECKPOINT_FETCH);
        message->paxos.checkpoint.slot = self->incoming.slot;
        message->paxos.checkpoint.offset = self->incoming.have;
    } else
        paxos_send (self, peer, MSG_PAXOS_FETCH)->paxos.fetch.from = self->chosen + 1;
}

void paxos_note_peer_ahead (paxos_t *self, const paxos_peer_t *from, uint64_t slot)
{
    if (slot <= self->chosen || self->role >= PAXOS_RECOVERING)
        return;

    if (slot > self->behind)
        self->behind = slot;
    self->fetch_from = from->id;
    if (self->fetch_due_ms == NEVER_MS)
        self->fetch_due_ms = self->now_ms;
}

/* Sends one chunk.  False if an earlier chunk was never sent: the digest of a chunk includes all earlier
 * ones. */
static bool s_send_chunk (paxos_t *self, const paxos_peer_t *to, uint64_t offset)
{
    uint64_t index = offset / self->config.checkpoint_chunk, size = self->outgoing.parts.size - offset;
    if (offset % self->config.checkpoint_chunk || index > self->outgoing.n_digests)
        return false;

    if (size > self->config.checkpoint_chunk)
        size = self->config.checkpoint_chunk;
    blob_t *body = blob_new (NULL, (size_t) size);
    ASSERT (body != NULL);
    parts_read (&self->outgoing.parts, (size_t) offset, blob_edit (body), (size_t) size);

    uint64_t *digests = self->outgoing.digests;
    if (index == self->outgoing.n_digests)
        digests[self->outgoing.n_digests++] =
            digest64 (index ? digests[index - 1] : 0, blob_data (body), (size_t) size);

    msg_t *message = paxos_send (self, to, MSG_PAXOS_CHECKPOINT);
    message->paxos.checkpoint.slot = self->outgoing.slot;
    message->paxos.checkpoint.offset = offset;
    message->paxos.checkpoint.size = self->outgoing.parts.size;
    message->paxos.checkpoint.digest = digests[index];
    message->body = body;
    self->outgoing.sent_ms = self->now_ms;
    return true;
}

void paxos_outgoing_forget (paxos_t *self)
{
    parts_clear (&self->outgoing.parts);
    free (self->outgoing.digests);
    memset (&self->outgoing, 0, sizeof self->outgoing);
}

/* The same checkpoint is sent to all replicas, as long as the values after it are still kept. */
static bool s_outgoing_is_current (const paxos_t *self)
{
    return self->outgoing.parts.n > 0 && self->outgoing.slot + 1 >= self->first;
}

void paxos_outgoing_trim (paxos_t *self)
{
    if (self->outgoing.parts.n == 0 || s_outgoing_is_current (self))
        return;
    /* An old checkpoint is kept while a replica asks for its chunks, or a slow replica would never finish. */
    if (self->now_ms > self->outgoing.sent_ms + 4 * (uint64_t) self->config.election_ms)
        paxos_outgoing_forget (self);
}

static void s_send_checkpoint (paxos_t *self, const paxos_peer_t *to)
{
    if (!s_outgoing_is_current (self)) {
        buffer_t state = {0};
        parts_t parts = {0};
        paxos_outgoing_forget (self);
        paxos_state_save (self, &state, &parts);
        self->outgoing.parts = paxos_concatenate (&state, &parts);
        self->outgoing.slot = self->chosen;
        self->outgoing.digests = mem_calloc (self->outgoing.parts.size / self->config.checkpoint_chunk + 1,
                                             sizeof *self->outgoing.digests);
    }
    s_send_chunk (self, to, 0);
}

int paxos_on_fetch (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_FETCH);
    uint64_t slot = message->paxos.fetch.from, high;
    if (slot == 0 || slot > self->chosen)
        return update_refuse (self->update, message, TXC_ENOTREADY,
                              "the slot is not known to be chosen here");

    if (slot < self->first) {
        s_send_checkpoint (self, from);
        return TXC_OK;
    }

    blob_t *body = paxos_pack (self, slot, self->chosen, false, &high);
    paxos_send (self, from, MSG_PAXOS_CHOSEN)->body = body;
    return TXC_OK;
}

int paxos_on_chosen (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_CHOSEN);
    if (!paxos_can_decode_values (self, message->body))
        return update_refuse (self->update, message, TXC_EPROTO, "values that cannot be read");

    /* A leader learns nothing from others.  It relies only on values that were accepted under its own
     * ballot. */
    if (self->role >= PAXOS_RECOVERING)
        return update_refuse (self->update, message, TXC_ESTALE, "this replica leads");

    uint64_t before = self->chosen;
    paxos_value_t value;
    size_t at = 0;
    while (message->body && paxos_value_next (message->body, &at, &value))
        if (value.chosen)
            paxos_learn (self, value.slot, value.kind, value.bytes, value.size);

    if (message->paxos.chosen_slot > self->behind)
        self->behind = message->paxos.chosen_slot;
    paxos_advance (self);
    if (self->chosen > before && self->chosen < message->paxos.chosen_slot)
        paxos_fetch (self, from->id);
    return TXC_OK;
}

/* --- checkpoints --------------------------------------------------------------------------------- */

int paxos_on_checkpoint_fetch (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_CHECKPOINT_FETCH);
    const msg_paxos_checkpoint_t *wanted = &message->paxos.checkpoint;
    bool is_available = wanted->slot == self->outgoing.slot && wanted->offset < self->outgoing.parts.size;

    /* If the requested checkpoint is gone, the peer starts again with the current one. */
    if (!is_available || !s_send_chunk (self, from, wanted->offset))
        s_send_checkpoint (self, from);
    return TXC_OK;
}

static void s_forget_incoming (paxos_t *self)
{
    blob_destroy (&self->incoming.whole);
    memset (&self->incoming, 0, sizeof self->incoming);
}

/* The checkpoint is complete.  It replaces everything up to its slot.  Promises, and values that were
 * accepted for later slots, do not change. */
static int s_install (paxos_t *self)
{
    int rc = paxos_state_load (self, &self->incoming.slot, blob_data (self->incoming.whole),
                               blob_size (self->incoming.whole));
    if (rc == TXC_OK) {
        INVARIANT (self->chosen == self->incoming.slot);
        self->update->checkpoint = true;

        /* The checkpoint may show that this candidate is no longer a member. */
        if (!self->voter && self->role > PAXOS_FOLLOWER)
            paxos_follow (self, 0);
    }
    s_forget_incoming (self);
    return rc;
}

int paxos_on_checkpoint (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_CHECKPOINT);
    const msg_paxos_checkpoint_t *chunk = &message->paxos.checkpoint;
    size_t size = blob_size (message->body);
    bool fits = size > 0 && chunk->offset <= chunk->size && size <= chunk->size - chunk->offset;
    if (!fits || chunk->size > CHECKPOINT_MAX)
        return update_refuse (self->update, message, TXC_EPROTO, "a chunk that does not fit its checkpoint");
    if (self->role >= PAXOS_RECOVERING || chunk->slot <= self->chosen) {
        /* With an unfinished checkpoint, paxos_fetch would ask for this chunk again, and never for values. */
        s_forget_incoming (self);
        return update_refuse (self->update, message, TXC_ESTALE, "the checkpoint is not needed");
    }

    bool same = self->incoming.whole && self->incoming.slot == chunk->slot &&
                blob_size (self->incoming.whole) == chunk->size;
    if (chunk->offset == 0) {
        /* A first chunk always starts anew: another leader may send the same state with its data in another
         * order. */
        s_forget_incoming (self);
        self->incoming.whole = blob_new (NULL, (size_t) chunk->size);
        if (!self->incoming.whole)
            return TXC_ENOMEM; /* the size comes from another replica, so it may be too large */
        self->incoming.slot = chunk->slot;
    } else if (!same || chunk->offset != self->incoming.have)
        return update_refuse (self->update, message, TXC_ESTALE, "not the next chunk");

    self->incoming.digest = digest64 (self->incoming.digest, blob_data (message->body), size);
    if (self->incoming.digest != chunk->digest) {
        s_forget_incoming (self);
        return update_refuse (self->update, message, TXC_ECORRUPT, "the digest is another one");
    }

    memcpy (blob_edit (self->incoming.whole) + chunk->offset, blob_data (message->body), size);
    self->incoming.have += size;
    if (self->incoming.have == blob_size (self->incoming.whole)) {
        int rc = s_install (self);
        if (rc)
            return rc;
        paxos_advance (self);
    }

    paxos_fetch (self, from->id);
    return TXC_OK;
}

void paxos_checkpointed (paxos_t *self, uint64_t slot)
{
    /* No commit index is logged while a checkpoint from another replica waits for the disk.  If the members
     * have changed meanwhile, the index that this change needs is written now. */
    bool waited = self->installed > self->checkpointed;
    ASSERT (slot <= self->chosen);
    if (slot > self->checkpointed)
        self->checkpointed = slot;
    if (waited && self->hinted < self->members_slot)
        paxos_log_commit_index (self, true); /* the members may have changed */
}

void paxos_catchup_tick (paxos_t *self)
{
    if (self->fetch_due_ms > self->now_ms)
        return;
    self->fetch_due_ms = NEVER_MS;

    if (self->role >= PAXOS_RECOVERING || (self->behind <= self->chosen && !self->incoming.whole))
        return;

    /* The leader may be gone, although the election timer has not yet said so. */
    const paxos_peer_t *leader = paxos_peer (self, self->leader);
    bool is_there = leader && leader->heard_ms + self->config.election_ms > self->now_ms;
    paxos_fetch (self, is_there ? self->leader : self->fetch_from);
}
