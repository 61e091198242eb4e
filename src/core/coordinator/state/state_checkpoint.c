/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state_checkpoint.c - converts the applied state to bytes, and back.
 *
 * A checkpoint is a list of records, each with its slot and size.  If they are
 * applied in this order, the result is the same state: a session, its low-water mark, its
 * outcomes, its close.  The header has what records cannot express.  The
 * key-value store and the history follow in forms of their own.
 */
#include "core/coordinator/state/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"

typedef struct checkpoint_header {
    uint64_t magic, size, history_size, cluster, applied_slot, digest, clock, newest, forgotten, lost,
        lost_round, n_ages;
    uint64_t commits[MODES], reserved_commits, aborts[MODES], reserved_aborts, ends, heuristics, voids;
    uint64_t ages[AGES];
    uint32_t lost_replica, kv_size;
} checkpoint_header_t;

#define CHECKPOINT_MAGIC 0x3330706e73637874u /* "txcsnp03" */

typedef struct checkpoint {
    const codec_t *codec;
    buffer_t *buffer;
} checkpoint_t;

static void s_save (const checkpoint_t *self, uint64_t slot, const rec_t *record)
{
    uint8_t bytes[RECORD_MAX];
    uint32_t size = (uint32_t) self->codec->encode (record, bytes);
    buffer_add (self->buffer, &slot, sizeof slot);
    buffer_add (self->buffer, &size, sizeof size);
    buffer_add (self->buffer, bytes, size);
}

static void s_save_outcome (const checkpoint_t *to, const outcome_t *outcome, rec_t *record)
{
    rec_clear (record);
    record->type = outcome->commit ? REC_COMMIT : REC_ABORT;
    record->gtrid = outcome->gtrid;
    record->time_ms = outcome->time_ms;
    if (outcome->commit)
        record->commit.slot = outcome->slot;
    else
        record->abort.multi_branch = outcome->multi_branch;
    record->n_branches = outcome->n_branches;
    memcpy (record->branches, outcome->branches, outcome->n_branches * sizeof *outcome->branches);
    s_save (to, 0, record);

    for (uint32_t i = 0; i < outcome->n_branches; i++) {
        if (outcome->heur[i] == HEUR_NONE)
            continue;
        rec_clear (record);
        record->type = REC_HEURISTIC;
        record->gtrid = outcome->gtrid;
        record->heuristic.heur = outcome->heur[i];
        record->heuristic.unseen = outcome_is_unseen (outcome, i);
        record->token = outcome->branches[i].token;
        copy_text (record->rm, sizeof record->rm, outcome->branches[i].rm);
        s_save (to, 0, record);
    }

    if (outcome->commit && outcome->ended) { /* An Abort has ended without a record. */
        rec_clear (record);
        record->type = REC_END;
        record->end.slot = outcome->end_slot;
        record->gtrid = outcome->gtrid;
        s_save (to, 0, record);
    }
}

static void s_save_session (const checkpoint_t *to, const state_session_t *session, rec_t *record)
{
    rec_clear (record);
    record->type = REC_SESSION_OPEN;
    record->session_open.nonce = session->nonce;
    record->session_open.principal = session->principal;
    record->session = session->number;
    s_save (to, session->slot, record);

    for (const list_t *link = session->intents.next; link != &session->intents; link = link->next) {
        state_intent_record (CONTAINER (link, const intent_t, link), record);
        s_save (to, 0, record);
    }

    rec_clear (record);
    record->type = REC_LOW_WATER;
    record->session = session->number;
    record->low_water.low = session->sure;
    record->low_water.known = session->known;
    s_save (to, 0, record);

    /* The first record has restored `sure`.  A second one with `unsure` raises only `low`. */
    record->low_water.low = session->low;
    record->low_water.unsure = true;
    s_save (to, 0, record);

    /* The outcomes must follow the low-water mark, because applying the mark would move the ended ones to the
     * history. */
    for (const list_t *link = session->outcomes.next; link != &session->outcomes; link = link->next)
        s_save_outcome (to, CONTAINER (link, const outcome_t, link), record);
}

static void s_save_closed (const checkpoint_t *to, const state_session_t *session, rec_t *record)
{
    rec_clear (record);
    record->type = REC_SESSION_CLOSE;
    record->session = session->number;
    record->session_close.slot = session->closed_slot;
    s_save (to, 0, record);
}

static void s_save_rm (const checkpoint_t *to, const state_rm_t *rm, rec_t *record)
{
    rec_clear (record);
    record->type = REC_AGENT;
    record->agent.database = rm->database;
    record->agent.slot = rm->replaced_slot;
    memcpy (record->agent.name, rm->agent, sizeof record->agent.name);
    memcpy (record->rm, rm->rm, sizeof record->rm);
    s_save (to, 0, record);
    if (rm->floor == 0)
        return;

    record->type = REC_COPY;
    record->copy.lock = rm->lock;
    record->copy.slot = rm->floor;
    memcpy (record->copy.name, rm->rival, sizeof record->copy.name);
    s_save (to, 0, record);
}

static void s_save_version (const checkpoint_t *to, const state_t *state, rec_t *record)
{
    rec_clear (record);
    record->type = REC_FORMAT;
    record->format.cluster = state->cluster;
    record->format.version = state->version;
    if (state->version > CLUSTER_0_6)
        s_save (to, 0, record);
}

static void s_save_barrier (const checkpoint_t *to, const state_barrier_t *barrier, rec_t *record)
{
    rec_clear (record);
    record->type = REC_BARRIER;
    record->epoch = barrier->epoch;
    record->time_ms = barrier->before_ms;
    record->barrier.number = barrier->version;
    s_save (to, barrier->slot, record);

    /* In a checkpoint, a no-op only carries the break_slot of the barrier before it. */
    record->type = REC_NOOP;
    if (barrier->break_slot)
        s_save (to, barrier->break_slot, record);
}

static void s_save_witnesses (const checkpoint_t *to, const witnesses_t *witnesses, rec_t *record)
{
    rec_clear (record);
    record->type = REC_WITNESS;
    for (uint32_t i = WITNESSES_MAX; i-- > 0;) {
        record->witness.nonce = witnesses->runs[i];
        if (record->witness.nonce != 0)
            s_save (to, 0, record);
    }
}

void state_checkpoint (const state_t *self, buffer_t *buffer, parts_t *parts)
{
    const checkpoint_t to = {.codec = self->codec, .buffer = buffer};
    size_t start = buffer->size, before = parts->size;
    checkpoint_header_t header = {
        .magic = CHECKPOINT_MAGIC,
        .cluster = self->cluster,
        .applied_slot = self->applied_slot,
        .digest = self->digest,
        .clock = self->clock,
        .newest = self->newest,
        .forgotten = self->history.forgotten,
        .lost = self->lost,
        .lost_round = self->lost_epoch.round,
        .lost_replica = self->lost_epoch.replica,
        .n_ages = self->n_ages,
        .ends = self->ends,
        .heuristics = self->heuristics,
        .voids = self->voids,
    };

    memcpy (header.commits, self->commits, sizeof header.commits);
    memcpy (header.aborts, self->aborts, sizeof header.aborts);
    memcpy (header.ages, self->ages, sizeof header.ages);
    buffer_extend (buffer, sizeof header);

    rec_t *record = mem_alloc (sizeof *record);
    HASH_EACH (&self->sessions, state_session_t, session)
        s_save_session (&to, session, record);
    for (const list_t *link = self->closed.next; link != &self->closed; link = link->next)
        s_save_closed (&to, CONTAINER (link, const state_session_t, link), record);
    for (uint32_t i = 0; i < self->n_rms; i++)
        s_save_rm (&to, &self->rms[i], record);
    for (uint32_t i = 0; i < self->n_barriers; i++)
        s_save_barrier (&to, &self->barriers[i], record);
    s_save_witnesses (&to, &self->witnesses, record);
    s_save_version (&to, self, record);
    for (uint32_t i = 0; i < self->n_damage; i++) {
        state_damage_record (&self->damage[i], record);
        s_save (&to, self->damage[i].number, record);
    }
    HASH_EACH (&self->participants, state_participant_t, participant)
        /* A participant needs up to three records: the Elected and the PreDecided of its last attempt, and a
         * later Elected. */
        for (int i = 0; i < 3; i++)
            if (state_participant_record (participant, i, record))
                s_save (&to, 0, record);
    free (record);

    size_t kv = buffer->size;
    kv_save (self->kv, buffer);
    size_t history = buffer->size;
    header.kv_size = (uint32_t) (history - kv);
    history_save (&self->history, buffer, parts);

    header.history_size = buffer->size - history + parts->size - before;
    header.size = buffer->size - start + parts->size - before;
    memcpy (buffer->bytes + start, &header, sizeof header);
}

/* True if a checkpoint can contain this record.  The effects of the others are saved in the header, the
 * key-value store or the history. */
static bool s_is_of_checkpoint (const rec_t *record)
{
    return record->n_items == 0 && record->type != REC_LOSS && record->type != REC_SWEPT &&
           record->type != REC_AGE;
}

int state_restore (state_t *self, const void *data, size_t size)
{
    const uint8_t *bytes = data;
    checkpoint_header_t header;
    if (size < sizeof header)
        return TXC_ECORRUPT;

    memcpy (&header, bytes, sizeof header);
    if (header.magic != CHECKPOINT_MAGIC || header.size != size || header.n_ages > AGES)
        return TXC_ECORRUPT;
    size_t body_size = size - sizeof header;
    if (header.history_size > body_size || header.kv_size > body_size - header.history_size)
        return TXC_ECORRUPT;

    size -= header.history_size + header.kv_size;
    rec_t *record = mem_alloc (sizeof *record);
    state_session_t *session;
    outcome_t *outcome;
    int rc = TXC_OK;
    for (size_t at = sizeof header; at < size && rc == TXC_OK;) {
        uint64_t slot;
        uint32_t length;
        if (size - at < sizeof slot + sizeof length) {
            rc = TXC_ECORRUPT;
            break;
        }
        memcpy (&slot, bytes + at, sizeof slot);
        memcpy (&length, bytes + at + sizeof slot, sizeof length);
        at += sizeof slot + sizeof length;
        if (length > size - at || !self->codec->decode (bytes + at, length, record) ||
            !s_is_of_checkpoint (record))
            rc = TXC_ECORRUPT;
        else if (record->type == REC_NOOP)
            state_note_break (self, slot);
        else
            state_take (self, slot, record, &session, &outcome);
        at += length;
    }
    free (record);

    const uint8_t *kv = bytes + size, *history = kv + header.kv_size;
    if (rc == TXC_OK && !kv_load (self->kv, kv, header.kv_size))
        rc = TXC_ECORRUPT;
    if (rc == TXC_OK && !history_load (&self->history, history, header.history_size))
        rc = TXC_ECORRUPT;

    self->cluster = header.cluster;
    self->applied_slot = header.applied_slot;
    self->digest = header.digest;
    self->clock = header.clock;
    self->newest = header.newest;
    self->history.forgotten = header.forgotten;
    self->lost = header.lost;
    self->lost_epoch = (epoch_t){header.lost_round, header.lost_replica};
    self->n_ages = (uint32_t) header.n_ages;
    memcpy (self->ages, header.ages, sizeof self->ages);
    memcpy (self->commits, header.commits, sizeof self->commits);
    memcpy (self->aborts, header.aborts, sizeof self->aborts);
    self->ends = header.ends;
    self->heuristics = header.heuristics;
    self->voids = header.voids;

    /* The reserved counters were those of a removed mode, whose records cannot be decoded. */
    bool has_removed_mode = header.reserved_commits > 0 || header.reserved_aborts > 0;
    return rc == TXC_ECORRUPT && has_removed_mode ? TXC_EVERSION : rc;
}
