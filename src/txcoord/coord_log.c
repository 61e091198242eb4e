/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the core's entries and checkpoints in the durable log (src/log). */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "daemon/report.h"
#include "txcoord/coord.h"
#include "wire/codec.h"

enum { KIND_ENTRY = 3, KIND_CHECKPOINT = 4 };

/* --- the queue of entries that are not yet durable ---------------------------------- */

static coord_entry_t *s_at (const coord_queue_t *queue, size_t index)
{
    return &queue->entries[(queue->head + index) & (queue->room - 1)];
}

static coord_entry_t *s_push (coord_queue_t *queue)
{
    if (queue->count == queue->room) {
        size_t room = queue->room ? queue->room * 2 : 1024; /* a power of two */
        coord_entry_t *entries = mem_alloc (room * sizeof *entries);
        for (size_t i = 0; i < queue->count; i++)
            entries[i] = *s_at (queue, i);
        free (queue->entries);
        queue->entries = entries;
        queue->head = 0;
        queue->room = room;
    }
    return s_at (queue, queue->count++);
}

/* Returns the name of an entry at crash points: the name of the entry's form, or else of the record's
 * type. */
static const char *s_name (uint8_t form, uint8_t kind)
{
    switch (form) {
    case ENTRY_PROMISED:
        return "PROMISED";
    case ENTRY_LEARNED:
        return "LEARNED";
    case ENTRY_CHOSEN:
        return "CHOSEN";
    default:
        return rec_name (kind);
    }
}

/* Tries to append an entry to the log.  Returns false if the log cannot take the entry now. */
static bool s_offer (coord_t *self, coord_entry_t *entry, const uint8_t *bytes, size_t size)
{
    static report_limit_t limit;
    int rc = log_append (self->log, KIND_ENTRY, bytes, size, entry->forced, &entry->lsn);
    if (rc == TXC_ENOSPACE)
        report_limited (&limit, REPORT_ERROR, NULL,
                        "the log is full: no transaction can be decided; free space on its disk, or raise "
                        "log/max_segments");

    if (rc)
        entry->lsn = 0;
    return rc == TXC_OK;
}

void coord_log_append (coord_t *self, const entry_t *entry)
{
    uint8_t bytes[ENTRY_MAX];
    size_t size = entry_pack (entry, bytes);
    coord_queue_t *queue = &self->queue;
    coord_entry_t *queued = s_push (queue);
    *queued = (coord_entry_t){
        .number = entry->number, .name = s_name (entry->form, entry->kind), .forced = entry->forced};
    crash_point ("append.before", queued->name);
    if (!queue->waiting && s_offer (self, queued, bytes, size))
        return;

    queued->bytes = memcpy (mem_alloc (size), bytes, size);
    queued->size = (uint32_t) size;
    queue->waiting++;
}

bool coord_log_retry (coord_t *self)
{
    coord_queue_t *queue = &self->queue;
    while (queue->waiting) {
        coord_entry_t *entry = s_at (queue, queue->count - queue->waiting);
        if (!s_offer (self, entry, entry->bytes, entry->size))
            return false;
        free (entry->bytes);
        entry->bytes = NULL;
        queue->waiting--;
    }
    return true;
}

bool coord_log_next_durable (coord_t *self, uint64_t durable, uint64_t *number)
{
    coord_queue_t *queue = &self->queue;
    bool any = false;
    while (queue->count) {
        coord_entry_t *entry = s_at (queue, 0);
        if (entry->lsn == 0 || entry->lsn > durable)
            break;
        crash_point ("append.after", entry->name);
        any = true;
        *number = entry->number;
        queue->head = (queue->head + 1) & (queue->room - 1);
        queue->count--;
    }
    return any;
}

/* --- checkpoints --------------------------------------------------------------------- */

int coord_log_checkpoint (coord_t *self)
{
    if (log_is_checkpointing (self->log))
        return TXC_PENDING;

    uint64_t slot;
    parts_t parts = replica_checkpoint (self->replica, &slot);
    size_t size = parts.size;

    /* The checkpoint covers every entry that the core has produced, including the queued ones.  The log keeps
     * the queued entries all the same: they are the only copy until the checkpoint is durable, and the core
     * still waits to hear that they are durable.  Replaying them after the checkpoint does no harm. */
    const coord_entry_t *first = self->queue.count ? s_at (&self->queue, 0) : NULL;
    uint64_t keep = first && first->lsn ? first->lsn : log_next (self->log);
    crash_point ("checkpoint.before", "CHECKPOINT");
    int rc = log_checkpoint (self->log, KIND_CHECKPOINT, &parts, keep);
    if (rc) {
        parts_clear (&parts);
        return rc;
    }

    self->checkpointing = true;
    self->checkpoint_wanted = false;
    self->checkpoint_slot = slot;
    self->latest_checkpoint_size = size;
    crash_point ("checkpoint.after", "CHECKPOINT");
    report_line (REPORT_DEBUG, NULL, "checkpoint of %zu bytes at slot %llu", size, (unsigned long long) slot);
    return TXC_OK;
}

bool coord_log_checkpointed (coord_t *self, uint64_t *slot)
{
    if (!self->checkpointing || log_is_checkpointing (self->log) || log_error (self->log, NULL))
        return false;
    self->checkpointing = false;
    *slot = self->checkpoint_slot;
    return true;
}

/* --- start -------------------------------------------------------------------------- */

typedef struct s_replay {
    replica_t *replica;
    uint64_t entries;
    uint64_t slot; /* the last one read */
    size_t checkpoint_size;
} s_replay_t;

static int s_replay_entry (void *arg, uint64_t lsn, uint32_t kind, const void *bytes, size_t size)
{
    (void) lsn;
    s_replay_t *replay = arg;
    entry_t entry;
    replay->entries++;
    if (kind == KIND_CHECKPOINT) {
        replay->checkpoint_size = size;
        return replica_restore (replay->replica, bytes, size);
    }
    if (kind != KIND_ENTRY || !entry_unpack (bytes, size, &entry))
        return TXC_ECORRUPT;
    replay->slot = entry.slot;
    return replica_replay (replay->replica, &entry);
}

static bool s_has_peers (const coord_t *self)
{
    return self->group.n_members > 1 || config_bool (self->config, "group/join");
}

/* Members can join a single coordinator without a change of its configuration.  Only the damaged log knows of
 * them, so the second advice names its condition. */
const char *coord_log_advice (const coord_t *self)
{
    if (s_has_peers (self))
        return "keep the damaged log, and never start this replica from a copy: it would forget its "
               "promises. "
               "Give it a new number with txctl replace (doc/operations/cluster.md)";

    return "keep the damaged log. If other replicas have joined this one, never start it from a copy, but "
           "run txctl replace. If it is the only replica, restore the whole directory from a backup "
           "(doc/operations/backup-and-restore.md, \"The coordinator's log is old\")";
}

/* An empty log can mean a lost disk or a wrong path.  A single coordinator would then answer "rolled back"
 * for committed transactions, and a replica would vote although it has forgotten its promises.  So an empty
 * log is accepted only if the operator asks for it, with --init or group/init. */
static int s_check_group (const coord_t *self, const char *directory, uint64_t entries, bool init,
                          errinfo_t *error)
{
    if (entries > 0 && init)
        return error_set (error, TXC_ECONFIG,
                          "%.120s: the log already belongs to a group: start without --init", directory);
    if (entries > 0 || init || config_bool (self->config, "group/init"))
        return TXC_OK;
    if (s_has_peers (self))
        return error_set (
            error, TXC_ECONFIG,
            "%.60s: the log is empty. If replica %u has never run, run txcoord --init once. "
            "Otherwise its disk is lost or not mounted. After a loss it needs a new number: run "
            "txctl replace (doc/operations/cluster.md)",
            directory, self->group.id);

    return error_set (error, TXC_ECONFIG,
                      "%.100s: the log is empty. For a new coordinator, run txcoord --init once. Otherwise "
                      "the disk of the log is lost or not mounted",
                      directory);
}

int coord_log_open (coord_t *self, bool init, errinfo_t *error)
{
    const char *directory = config_string (self->config, "log/directory");
    log_options_t options = {
        .segment_size = (uint64_t) config_int (self->config, "log/segment_size"),
        .max_segments = (uint32_t) config_int (self->config, "log/max_segments"),
    };
    self->log = log_open (directory, &options, error);
    if (!self->log)
        return error->code;

    s_replay_t replay = {.replica = self->replica};
    error_set (error, TXC_OK, "%s", "");
    int rc = log_replay (self->log, s_replay_entry, &replay, error);
    self->latest_checkpoint_size = replay.checkpoint_size;

    /* The log describes its own errors.  Those of the core come without a text, and get one here. */
    bool has_outdated_checkpoint = rc == TXC_EVERSION && !error->text[0];
    if (rc == TXC_ECONFIG && !error->text[0])
        error_set (error, rc, "%.120s: this log belongs to another replica, not to number %u", directory,
                   self->group.id);
    if (rc && !error->text[0])
        error_set (error, rc, "%.120s: the log cannot be read after slot %llu: %s", directory,
                   (unsigned long long) replay.slot, txc_strerror (rc));
    if (has_outdated_checkpoint || replica_log_is_outdated (self->replica))
        rc = error_set (error, TXC_ECONFIG,
                        "%.120s: this log was written by version 0.3, which is no longer supported: "
                        "end its transactions with that version, and start anew with an empty directory",
                        directory);

    if (rc == TXC_OK)
        rc = s_check_group (self, directory, replay.entries, init, error);
    if (rc)
        return rc;

    log_stats_t stats;
    log_stats (self->log, &stats);
    if (stats.cut_bytes)
        report_line (
            REPORT_NOTICE, NULL,
            "%s: removed an incomplete record of %llu bytes at the end of the log; it was never acknowledged",
            directory, (unsigned long long) stats.cut_bytes);
    return TXC_OK;
}

void coord_log_fini (coord_t *self)
{
    coord_queue_t *queue = &self->queue;
    for (size_t i = 0; i < queue->count; i++)
        free (s_at (queue, i)->bytes);
    free (queue->entries);
    memset (queue, 0, sizeof *queue);
}
