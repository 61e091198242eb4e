#include "config.h"

#include "txagent/jfile.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"
#include "daemon/crash.h"
#include "daemon/report.h"

#define JFILE_MAGIC 0x6a66696cu

enum {
    EXIT_IO = 74,            /* EX_IOERR of sysexits.h */
    OVERLOAD_WAIT_MS = 10000 /* how long the disk may take to make room for an entry */
};

/* A forced entry on its way to the disk. */
typedef struct waiting {
    uint64_t lsn, slot;
    const char *name;
} waiting_t;

struct jfile {
    uint32_t magic;
    log_t *log;
    uint64_t grow;    /* the bytes that may be added between two checkpoints */
    uint64_t limit;   /* the size at which the next checkpoint is due */
    bool crowded;     /* the disk is full, and has no room for a copy of the live entries */
    buffer_t waiting; /* waiting_t, in the order of the log */
};

/* Ends the process at once, because the caller's next action depends on the entry. */
static _Noreturn void s_die (const char *what, const char *why)
{
    report_line (REPORT_ERROR, NULL,
                 "the journal cannot be %s: %s; the agent ends. Branches stay as they are in the databases, "
                 "and the next start recovers them",
                 what, why);
    _exit (EXIT_IO);
}

/* Ends the process with the log's own text for the failure, if there is one. */
static _Noreturn void s_die_of (jfile_t *self, const char *what, int code)
{
    errinfo_t error = {0};
    if (log_error (self->log, &error) == TXC_OK)
        error_set (&error, code, "%s%s", txc_strerror (code),
                   code == TXC_ENOSPACE ? " (raise journal/max_segments)" : "");
    s_die (what, error.text);
}

jfile_t *jfile_new (log_t *log, const log_options_t *options)
{
    jfile_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, JFILE_MAGIC);
    self->log = log;
    self->grow = options->segment_size * options->max_segments / 4;
    self->limit = self->grow;
    return self;
}

void jfile_close (jfile_t **self_p)
{
    jfile_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CHECK (self, JFILE_MAGIC);
    int rc = log_close (&self->log);
    if (rc != TXC_OK)
        s_die ("closed", txc_strerror (rc));
    MAGIC_CLEAR (self, JFILE_MAGIC);
    free (self->waiting.bytes);
    free (self);
}

static int s_visit (void *arg, uint64_t lsn, uint32_t kind, const void *bytes, size_t size)
{
    (void) lsn;
    (void) kind;
    return agent_replay (arg, bytes, size);
}

int jfile_replay (jfile_t *self, agent_t *agent, errinfo_t *error)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    error_set (error, TXC_ECORRUPT, "the journal has an entry that this version cannot read");
    return log_replay (self->log, s_visit, agent, error);
}

/* Waits for a while if the disk is too slow, because the agent cannot go on without the entry. */
static uint64_t s_append (jfile_t *self, const entry_t *entry, bool written)
{
    uint64_t lsn = 0;
    for (int waited = 0;; waited++) {
        int rc = written
                     ? log_write (self->log, entry->kind, entry->bytes, entry->size, &lsn)
                     : log_append (self->log, entry->kind, entry->bytes, entry->size, entry->forced, &lsn);
        if (rc == TXC_OK)
            return lsn;
        if (rc != TXC_EOVERLOAD || waited == OVERLOAD_WAIT_MS)
            s_die_of (self, "written", rc);
        log_flush (self->log);
        nanosleep (&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
}

void jfile_put (jfile_t *self, const entry_t *entry)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    const char *name = journal_name ((journal_kind_t) entry->kind);
    crash_point ("journal.before", name);
    uint64_t lsn = s_append (self, entry, !entry->forced && entry->kind != JOURNAL_PARTICIPANT_END);
    if (entry->forced)
        buffer_add (&self->waiting, &(waiting_t){lsn, entry->slot, name}, sizeof (waiting_t));
    else
        crash_point ("journal.after", name);
}

void jfile_flush (jfile_t *self)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    log_flush (self->log);
}

int jfile_fd (const jfile_t *self)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    return log_fd (self->log);
}

uint64_t jfile_durable (jfile_t *self)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    uint64_t lsn = log_durable (self->log), slot = 0;
    if (log_error (self->log, NULL) != TXC_OK)
        s_die_of (self, "written to disk", TXC_EIO);
    waiting_t *waiting = (waiting_t *) (void *) self->waiting.bytes;
    size_t done = 0;
    for (; done < self->waiting.size / sizeof *waiting && waiting[done].lsn <= lsn; done++) {
        crash_point ("journal.after", waiting[done].name);
        slot = waiting[done].slot;
    }
    self->waiting.size -= done * sizeof *waiting;
    if (done)
        memmove (waiting, waiting + done, self->waiting.size);
    return slot;
}

/* If the disk has no room for another segment, a checkpoint is due early, while most of a segment is free. */
static bool s_is_due (jfile_t *self)
{
    bool low = log_is_low (self->log);
    self->crowded = self->crowded && low;
    return log_size (self->log) >= self->limit || (low && !self->crowded && log_can_shrink (self->log));
}

/* True if all entries of the update can be appended. */
static bool s_has_room (const jfile_t *self, const update_t *update)
{
    enum { OVERHEAD = 40 }; /* see log_room */
    uint64_t size = 0;
    for (uint32_t i = 0; i < update->n_entries; i++)
        size += update->entries[i].size + update->entries[i].size / 32 + OVERHEAD;
    return size <= log_room (self->log);
}

void jfile_tidy (jfile_t *self, agent_t *agent, update_t *update)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    if (log_is_checkpointing (self->log) || !s_is_due (self))
        return;
    uint64_t keep = log_next (self->log), live = 0;
    agent_checkpoint (agent, update);
    if (log_is_low (self->log) && !s_has_room (self, update)) {
        self->crowded = true; /* the agent goes on until the journal is full */
        update_clear (update);
        return;
    }
    for (uint32_t i = 0; i < update->n_entries; i++) {
        s_append (self, &update->entries[i], false);
        live += update->entries[i].size;
    }
    update_clear (update);
    int rc = log_checkpoint (self->log, JOURNAL_NONE, NULL, keep);
    if (rc != TXC_OK)
        s_die_of (self, "cut", rc);
    self->limit = live + self->grow;
}

void jfile_stats (jfile_t *self, log_stats_t *stats)
{
    MAGIC_CHECK (self, JFILE_MAGIC);
    log_stats (self->log, stats);
}
