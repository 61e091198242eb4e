/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of acceptor and learner as bytes, and the replay of the log.
 *
 * A replica's own checkpoint has its promise, its disk, and the values that it
 * accepted after the applied state.  Another replica gets only
 * the inner part: the members and the applied state.
 */
#include "core/paxos/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define STATE_MAGIC 0x3130747370637874u /* "txcpst01" */
#define OWN_MAGIC   0x31306e7770637874u /* "txcpwn01" */

typedef struct state_header {
    uint64_t magic, slot, members_slot, app_size;
    uint32_t max_member, members_size;
} state_header_t;

typedef struct own_header {
    uint64_t magic, disk, promised_round, state_size, values_size;
    uint32_t promised_replica, id;
} own_header_t;

/* --- the part that may go to another replica --------------------------------------------------- */

void paxos_state_save (const paxos_t *self, buffer_t *to, parts_t *parts)
{
    uint8_t members[RECORD_MAX];
    size_t start = to->size;
    state_header_t header = {.magic = STATE_MAGIC,
                             .slot = self->chosen,
                             .members_slot = self->members_slot,
                             .max_member = self->max_member};

    if (self->n_members) {
        rec_t *record = mem_calloc (1, sizeof *record);
        record->type = REC_MEMBERS;
        record->n_members = self->n_members;
        memcpy (record->members, self->members, self->n_members * sizeof *self->members);
        header.members_size = (uint32_t) self->config.codec->encode (record, members);
        free (record);
    }

    buffer_extend (to, sizeof header);
    buffer_add (to, members, header.members_size);

    size_t app = to->size;
    self->hooks.save (self->hooks.arg, to, parts);
    header.app_size = to->size - app + parts->size;
    memcpy (to->bytes + start, &header, sizeof header);
}

parts_t paxos_concatenate (buffer_t *head, parts_t *tail)
{
    parts_t whole = {0};
    blob_t *first = blob_new (head->bytes, head->size);
    ASSERT (first != NULL);
    parts_add (&whole, first);
    for (uint32_t i = 0; i < tail->n; i++)
        parts_add (&whole, blob_ref (tail->blobs[i]));

    free (head->bytes);
    parts_clear (tail);
    return whole;
}

int paxos_state_load (paxos_t *self, const uint64_t *slot, const void *data, size_t size)
{
    const uint8_t *bytes = data;
    state_header_t header;
    if (size < sizeof header)
        return TXC_ECORRUPT;

    memcpy (&header, bytes, sizeof header);
    if (header.magic != STATE_MAGIC || header.members_size > size - sizeof header ||
        header.app_size != size - sizeof header - header.members_size || (slot && header.slot != *slot))
        return TXC_ECORRUPT;

    rec_t *record = &self->scratch;
    const uint8_t *members = bytes + sizeof header;
    if (header.members_size && !self->config.codec->decode (members, header.members_size, record))
        return TXC_ECORRUPT;

    /* The record is copied, because the calls below may use `scratch`. */
    rec_t *copy = mem_alloc (sizeof *copy);
    *copy = *record;
    int rc = self->hooks.load (self->hooks.arg, header.slot, members + header.members_size,
                               (size_t) header.app_size);
    if (rc == TXC_OK) {
        self->chosen = self->hinted = self->installed = header.slot;
        paxos_slots_drop (self, header.slot);
        if (self->next_slot <= header.slot)
            self->next_slot = header.slot + 1;
        if (header.max_member > self->max_member)
            self->max_member = header.max_member;
        if (header.members_size)
            paxos_members_set (self, header.members_slot, copy);
    }
    free (copy);
    return rc;
}

/* --- this replica's own checkpoint -------------------------------------------------------------- */

static size_t s_values_size (const paxos_t *self)
{
    size_t size = 0;
    for (uint64_t slot = self->chosen + 1; slot <= self->last; slot++) {
        const paxos_slot_t *at = paxos_slot (self, slot);
        size += at ? PAXOS_VALUE_HEADER + (size_t) at->size : 0;
    }
    return size;
}

parts_t paxos_checkpoint (const paxos_t *self)
{
    buffer_t to = {0};
    parts_t parts = {0};
    own_header_t header = {.magic = OWN_MAGIC,
                           .disk = self->disk,
                           .promised_round = self->promised.round,
                           .values_size = s_values_size (self),
                           .promised_replica = self->promised.replica,
                           .id = self->config.id};

    uint8_t *at = buffer_extend (&to, sizeof header + header.values_size) + sizeof header;
    for (uint64_t slot = self->chosen + 1; slot <= self->last; slot++) {
        const paxos_slot_t *value = paxos_slot (self, slot);
        if (value)
            at = paxos_value_pack (&(paxos_value_t){.slot = slot,
                                                    .ballot = value->ballot,
                                                    .kind = value->kind,
                                                    .forced = value->forced,
                                                    .chosen = value->chosen,
                                                    .size = value->size,
                                                    .bytes = value->bytes},
                                   at);
    }
    ASSERT (at == to.bytes + to.size);

    size_t state = to.size;
    paxos_state_save (self, &to, &parts);
    header.state_size = to.size - state + parts.size;
    memcpy (to.bytes, &header, sizeof header);
    return paxos_concatenate (&to, &parts);
}

static void s_keep (paxos_t *self, const paxos_value_t *value)
{
    paxos_slot_t *at = paxos_slot_set (self, value->slot, value->kind, value->bytes, value->size);
    at->ballot = value->ballot;

    /* The value comes from this replica's disk, so it is durable, and has this replica's own acceptance. */
    at->number = 0;
    at->acks = value->ballot.round ? 1 : 0;
    at->forced = value->forced;
    at->chosen = at->chosen || value->chosen;
}

int paxos_restore (paxos_t *self, const void *data, size_t size)
{
    ASSERT (!self->started && self->entries == 0);
    const uint8_t *bytes = data;
    own_header_t header;
    if (size < sizeof header)
        return TXC_ECORRUPT;

    memcpy (&header, bytes, sizeof header);
    if (header.magic != OWN_MAGIC || header.state_size > size - sizeof header ||
        header.values_size != size - sizeof header - header.state_size)
        return TXC_ECORRUPT;
    if (!paxos_log_belongs_to (self, header.id))
        return TXC_ECONFIG;

    self->disk = header.disk;
    self->promised = (epoch_t){header.promised_round, header.promised_replica};
    bytes += sizeof header;
    int rc = paxos_state_load (self, NULL, bytes + header.values_size, (size_t) header.state_size);
    if (rc)
        return rc;

    self->checkpointed = self->installed = self->chosen;
    if (header.values_size == 0)
        return TXC_OK;

    blob_t *body = blob_new (bytes, (size_t) header.values_size);
    if (!body)
        return TXC_ENOMEM;

    rc = paxos_values_check (body) ? TXC_OK : TXC_ECORRUPT;
    paxos_value_t value;
    size_t at = 0;
    while (rc == TXC_OK && paxos_value_next (body, &at, &value))
        if (value.slot > self->chosen)
            s_keep (self, &value);

    blob_destroy (&body);
    paxos_advance (self);
    return rc;
}

/* --- replaying the log after the checkpoint ------------------------------------------------------- */

static int s_replay_value (paxos_t *self, const entry_t *entry)
{
    paxos_value_t value = {.slot = entry->slot,
                           .ballot = entry->epoch,
                           .kind = entry->kind,
                           .forced = true,
                           .chosen = entry->form == ENTRY_LEARNED,
                           .size = entry->size,
                           .bytes = entry->bytes};
    if (entry->slot <= self->chosen)
        return TXC_OK; /* the checkpoint contains it */

    /* The log of a group of one has no gaps between its slots. */
    bool leaves_gap = paxos_is_alone (self) && entry->slot > self->last + 1;
    if (!self->config.codec->decode (entry->bytes, entry->size, &self->scratch) || leaves_gap)
        return TXC_ECORRUPT;

    const paxos_slot_t *at = paxos_slot (self, entry->slot);
    bool older = at && epoch_compare (entry->epoch, at->ballot) < 0;
    if (value.chosen || !older)
        s_keep (self, &value);
    paxos_advance (self);
    return TXC_OK;
}

int paxos_replay (paxos_t *self, const entry_t *entry)
{
    ASSERT (!self->started && self->entries == 0);
    if (entry->form != ENTRY_DISK && !self->disk)
        return TXC_ECORRUPT; /* the first entry of the log must name the disk */

    switch ((entry_form_t) entry->form) {
    case ENTRY_DISK:
        return paxos_disk_replay (self, entry);
    case ENTRY_PROMISED:
        if (epoch_compare (entry->epoch, self->promised) > 0)
            self->promised = entry->epoch;
        return TXC_OK;
    case ENTRY_ACCEPTED:
        if (epoch_compare (entry->epoch, self->promised) > 0)
            self->promised = entry->epoch;
        return s_replay_value (self, entry);
    case ENTRY_LEARNED:
        return s_replay_value (self, entry);
    case ENTRY_CHOSEN:
        for (uint64_t slot = self->chosen + 1; slot <= entry->slot && slot <= self->last; slot++) {
            paxos_slot_t *at = paxos_slot (self, slot);
            if (at)
                at->chosen = true;
        }
        self->hinted = entry->slot;
        paxos_advance (self);
        return TXC_OK;
    case ENTRY_FORMS:
        break;
    }
    return TXC_ECORRUPT;
}
