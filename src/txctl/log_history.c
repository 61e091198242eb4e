/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/log_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/output.h"
#include "core/coordinator/replica.h"
#include "log/log_dump.h"
#include "txctl/log_json.h"
#include "wire/codec.h"

enum { TRIES = 10 /* a log that is in use can change while it is read */ };

typedef struct s_decision {
    uint64_t slot;
    json_t *line;
} s_decision_t;

typedef struct tool_history {
    s_decision_t *decisions;
    size_t count, capacity;
    uint64_t cluster; /* 0: not known yet */
} tool_history_t;

/* --- a log's checkpoints ------------------------------------------------------------------- */

/* A checkpoint has the replica's state at `slot`.  The entries of the log from the LSN `keep` on follow it.
 */
typedef struct s_checkpoint {
    uint64_t keep, slot, digest, cluster;
    void *bytes;
    size_t size;
} s_checkpoint_t;

/* The reading of one log.  A first pass collects its checkpoints.  The replay then starts at the oldest point
 * that the log still has, and starts anew at each checkpoint that does not follow from the entries before
 * it. */
typedef struct s_read {
    tool_history_t *history;
    const char *directory;

    /* The first pass finds these. */
    s_checkpoint_t *checkpoints;
    size_t count;
    uint64_t first; /* the LSN of the first entry that is left; 0: there is none */

    /* The replay uses these. */
    replica_t *replica;
    uint64_t next; /* the LSN of the next entry */
    size_t base;   /* the index of the first checkpoint that the replay has not passed */
    uint64_t from; /* the first slot that the replay has not reached */
    bool again;    /* the replay must restart from the checkpoint `base` */
    char gap[160]; /* describes the gap that has stopped the replay */
} s_read_t;

/* Adds a record that the replica has applied to the history, if it is a decision.  A Commit whose conditions
 * have failed arrives here as an Abort. */
static void s_applied (void *arg, uint64_t slot, const rec_t *record)
{
    const s_read_t *read = arg;
    tool_history_t *self = read->history;
    switch ((rec_type_t) record->type) {
    case REC_BARRIER:
    case REC_MEMBERS:
    case REC_COMMIT:
    case REC_ABORT:
    case REC_HEURISTIC:
    case REC_KV:
    case REC_LAPSE:
        break;
    default:
        return;
    }

    if (self->count == self->capacity) {
        self->capacity = self->capacity ? self->capacity * 2 : 256;
        self->decisions = mem_realloc (self->decisions, self->capacity * sizeof *self->decisions);
    }

    json_t *line = tool_dump_value (slot, record);
    int code = record->type == REC_KV ? kv_request_code (replica_kv (read->replica, NULL), record) : TXC_OK;
    if (code < 0)
        json_object_set_new (line, "refused", json_string (txc_code_name (code)));
    self->decisions[self->count++] = (s_decision_t){slot, line};
}

static replica_t *s_replica_new (s_read_t *read)
{
    return replica_new (
        &(replica_config_t){.codec = &record_codec, .applied = s_applied, .applied_arg = read});
}

static uint64_t s_slot (const replica_t *replica)
{
    uint64_t digest;
    return replica_applied (replica, &digest);
}

static uint64_t s_digest (const replica_t *replica)
{
    uint64_t digest;
    replica_applied (replica, &digest);
    return digest;
}

static uint64_t s_cluster (const replica_t *replica)
{
    replica_status_t status;
    replica_status (replica, &status);
    return status.cluster;
}

/* Visits an entry in the first pass. */
static int s_collect (void *arg, const log_dump_entry_t *entry)
{
    s_read_t *read = arg;
    if (!entry->is_checkpoint) {
        if (read->first == 0)
            read->first = entry->lsn;
        return TXC_OK;
    }

    replica_t *replica = replica_new (&(replica_config_t){.codec = &record_codec});
    int rc = replica_restore (replica, entry->bytes, entry->size);
    if (rc == TXC_OK) {
        read->checkpoints = mem_realloc (read->checkpoints, (read->count + 1) * sizeof *read->checkpoints);
        void *bytes = memcpy (mem_alloc (entry->size), entry->bytes, entry->size);
        read->checkpoints[read->count++] = (s_checkpoint_t){
            entry->lsn, s_slot (replica), s_digest (replica), s_cluster (replica), bytes, entry->size};
    }
    replica_destroy (&replica);
    return rc;
}

/* --- replaying it -------------------------------------------------------------------------- */

/* Starts or restarts the replay from a checkpoint, and reports the slots that are skipped because the log
 * lacks their entries. */
static int s_begin_at (s_read_t *read, size_t base)
{
    const s_checkpoint_t *checkpoint = &read->checkpoints[base];
    if (read->from <= checkpoint->slot)
        tool_print (stderr,
                    "txctl: %s: the log has only a checkpoint for the slots %" PRIu64 " to %" PRIu64 "\n",
                    read->directory, read->from, checkpoint->slot);

    replica_destroy (&read->replica);
    read->replica = s_replica_new (read);
    read->base = base + 1;
    read->next = checkpoint->keep;
    return replica_restore (read->replica, checkpoint->bytes, checkpoint->size);
}

/* Drops the decisions behind the first `count`. */
static void s_forget (tool_history_t *self, size_t count)
{
    while (self->count > count)
        json_decref (self->decisions[--self->count].line);
}

/* True if the slots up to `hint` cannot be replayed, because this replica got them in another replica's
 * checkpoint.  The log then has no values for these slots, or values that were never chosen.  A checkpoint
 * that this replica took itself is recognized by its digest, which equals that of the replay. */
static bool s_is_told_by_checkpoint (s_read_t *read, uint64_t lsn, const entry_t *hint)
{
    for (size_t i = read->base; i < read->count; i++) {
        const s_checkpoint_t *checkpoint = &read->checkpoints[i];
        if (checkpoint->keep > lsn)
            return false;

        if (checkpoint->slot <= s_slot (read->replica) || checkpoint->slot > hint->slot ||
            checkpoint->cluster != s_cluster (read->replica))
            continue;

        size_t count = read->history->count;
        read->from = s_slot (read->replica) + 1;
        entry_t up_to = *hint;
        up_to.slot = checkpoint->slot;
        if (replica_replay (read->replica, &up_to) == TXC_OK && s_slot (read->replica) == checkpoint->slot &&
            s_digest (read->replica) == checkpoint->digest)
            continue;

        s_forget (read->history, count);
        read->base = i;
        return true;
    }
    return false;
}

/* Visits an entry in the replay. */
static int s_replay (void *arg, const log_dump_entry_t *entry)
{
    s_read_t *read = arg;
    entry_t value;
    if (entry->is_checkpoint || entry->lsn < read->next)
        return TXC_OK;
    if (entry->lsn != read->next) {
        snprintf (read->gap, sizeof read->gap, "entry %" PRIu64 " is followed by entry %" PRIu64 " in %.60s",
                  read->next - 1, entry->lsn, entry->file);
        return TXC_ENOTREADY;
    }

    read->next++;
    if (!entry_unpack (entry->bytes, entry->size, &value))
        return TXC_ECORRUPT;
    if (value.form == ENTRY_CHOSEN && s_is_told_by_checkpoint (read, entry->lsn, &value)) {
        read->again = true;
        return TXC_ENOTREADY;
    }
    return replica_replay (read->replica, &value);
}

/* Finds the next checkpoint that does not follow from the entries before it.  Such a checkpoint came from
 * another replica, or from --force-new-group. */
static bool s_jump (s_read_t *read)
{
    for (; read->base < read->count; read->base++) {
        const s_checkpoint_t *checkpoint = &read->checkpoints[read->base];
        if (checkpoint->slot > s_slot (read->replica) || checkpoint->cluster != s_cluster (read->replica)) {
            read->from = s_slot (read->replica) + 1;
            return true;
        }
    }
    return false;
}

static int s_replay_all (s_read_t *read, errinfo_t *error)
{
    static const log_dump_visitor_t visitor = {.entry = s_replay};
    int rc = TXC_OK;
    size_t base = 0;

    /* Skip each checkpoint whose following entries have already been recycled. */
    while (base < read->count && read->checkpoints[base].keep < read->first)
        base++;

    if (read->first == 1) {
        read->replica = s_replica_new (read);
        read->next = 1;
    } else if (base < read->count)
        rc = s_begin_at (read, base);
    else {
        /* The segments were recycled during the read, or the log is damaged. */
        snprintf (read->gap, sizeof read->gap,
                  "the log has neither its beginning nor a checkpoint with all later entries (if no replica "
                  "uses it, it is damaged)");
        return TXC_ENOTREADY;
    }

    while (rc == TXC_OK) {
        read->again = false;
        rc = log_dump (read->directory, &visitor, read, error);
        if (!read->again && (rc || !s_jump (read)))
            break;
        rc = s_begin_at (read, read->base);
    }
    return rc;
}

/* --- the decisions -------------------------------------------------------------------------- */

static int s_compare (const void *a, const void *b)
{
    uint64_t x = ((const s_decision_t *) a)->slot, y = ((const s_decision_t *) b)->slot;
    return (x > y) - (x < y);
}

/* Sorts the decisions by slot, and removes duplicates.  Two different values for one slot are an error. */
static int s_arrange (tool_history_t *self, const char *directory, errinfo_t *error)
{
    size_t kept = 0;
    int rc = TXC_OK;
    if (self->count)
        qsort (self->decisions, self->count, sizeof *self->decisions, s_compare);

    for (size_t i = 0; i < self->count; i++) {
        s_decision_t *last = kept ? &self->decisions[kept - 1] : NULL;
        if (!last || last->slot != self->decisions[i].slot) {
            self->decisions[kept++] = self->decisions[i];
            continue;
        }
        if (rc == TXC_OK && !json_equal (last->line, self->decisions[i].line))
            rc = error_set (error, TXC_EFOREIGN,
                            "%.120s: has another value in slot %" PRIu64
                            " than an earlier log: the logs belong to different groups, or one is damaged",
                            directory, last->slot);
        json_decref (self->decisions[i].line);
    }
    self->count = kept;
    return rc;
}

static int s_check_cluster (tool_history_t *self, const replica_t *replica, const char *directory,
                            errinfo_t *error)
{
    uint64_t cluster = s_cluster (replica);
    if (self->cluster && cluster && cluster != self->cluster)
        return error_set (error, TXC_EFOREIGN, "%.120s: belongs to another group (%016" PRIx64 ")", directory,
                          cluster);
    if (cluster)
        self->cluster = cluster;
    return TXC_OK;
}

static int s_try_to_add (tool_history_t *self, const char *directory, errinfo_t *error)
{
    log_dump_visitor_t visitor = {.entry = s_collect};
    s_read_t read = {.history = self, .directory = directory, .from = 1};
    error_set (error, TXC_OK, "%s", "");

    int rc = log_dump (directory, &visitor, &read, error);
    if (rc == TXC_OK && (read.first || read.count))
        rc = s_replay_all (&read, error);
    if (rc == TXC_OK && read.replica)
        rc = s_check_cluster (self, read.replica, directory, error);

    if (rc == TXC_ENOTREADY)
        error_set (error, rc,
                   "%.200s: %s: the log is in use, and changes too fast to be read; run the command again",
                   directory, read.gap);

    errinfo_t ignored = {0};
    int arranged = s_arrange (self, directory, rc ? &ignored : error);
    for (size_t i = 0; i < read.count; i++)
        free (read.checkpoints[i].bytes);

    free (read.checkpoints);
    replica_destroy (&read.replica);
    return rc ? rc : arranged;
}

static int s_add (tool_history_t *self, const char *directory, errinfo_t *error)
{
    int rc = TXC_ENOTREADY;

    /* Try again if the replica has recycled a segment during the read.  s_arrange removes the decisions that
     * were read twice. */
    for (int tries = 0; rc == TXC_ENOTREADY && tries < TRIES; tries++)
        rc = s_try_to_add (self, directory, error);

    if (rc && !error->text[0])
        error_set (error, rc, "%.200s: not the log of a replica, or not readable: %s", directory,
                   txc_strerror (rc));
    return rc;
}

json_t *tool_history_read (int n, char *const *directories, errinfo_t *error)
{
    tool_history_t self = {0};
    int rc = TXC_OK;
    for (int i = 0; i < n && rc == TXC_OK; i++)
        rc = s_add (&self, directories[i], error);

    json_t *lines = rc == TXC_OK ? json_array() : NULL;
    for (size_t i = 0; lines && i < self.count; i++)
        json_array_append (lines, self.decisions[i].line);
    s_forget (&self, 0);
    free (self.decisions);
    error->code = rc;
    return lines;
}
