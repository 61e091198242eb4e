/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/progress.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cut.h"
#include "base/duration.h"
#include "base/heap.h"
#include "base/mem.h"
#include "txagent/recovery.h"

enum {
    RECENT_MS = 5000,
    FAILURE_MS = 15000,   /* for this time after the last failure, the database counts as failing */
    SUSPICION_MS = 60000, /* and until this time, a probe cannot prove the opposite */
    PROBE_PAUSE_MS = 1000
};

/* Failures of one kind since the last commit. */
typedef struct streak {
    uint64_t first_ms, last_ms;
} streak_t;

typedef struct slow_write {
    uint64_t ended_ms, took_ms;
    bool has_work_followed; /* statements have ended since then, so the database is not simply idle */
} slow_write_t;

/* Each time is 0 until its event has happened. */
struct progress {
    bool has_probe;
    uint32_t n_neighbours;
    server_probes_t *server;
    uint64_t committed_ms; /* when a commit last ended that was not slow */
    slow_write_t slow;     /* the latest slow write since then */
    uint64_t read_ms;      /* when a branch that has only read last ended well */
    uint64_t ended_ms;     /* when a branch last ended in any way */
    streak_t failures, timeouts;
    errinfo_t failure; /* the last of the failures */
    uint64_t probed_ms;
    errinfo_t probe_error;
};

progress_t *progress_new (bool has_probe, uint32_t n_neighbours, server_probes_t *server)
{
    progress_t *self = mem_calloc (1, sizeof *self);
    self->has_probe = has_probe;
    self->n_neighbours = n_neighbours;
    self->server = server;
    return self;
}

void progress_destroy (progress_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

static bool s_is_within (uint64_t then_ms, uint64_t span_ms, uint64_t now_ms)
{
    return then_ms != 0 && now_ms < then_ms + span_ms;
}

static void s_extend (streak_t *streak, uint64_t now_ms)
{
    if (!s_is_within (streak->last_ms, SUSPICION_MS, now_ms))
        streak->first_ms = now_ms;
    streak->last_ms = now_ms;
}

/* True if the streak has lasted for some seconds, and its last failure is younger than span_ms. */
static bool s_persists (const streak_t *streak, uint64_t span_ms, uint64_t now_ms)
{
    return streak->last_ms >= streak->first_ms + RECENT_MS && s_is_within (streak->last_ms, span_ms, now_ms);
}

/* --- evidence ------------------------------------------------------------------------------ */

/* A program commits its enlisted branches itself.  The agent sees those commits when it sweeps their
 * markers. */
static bool s_shows_commit (const item_t *item)
{
    if (item->done.status != WORK_OK)
        return false;
    if (item->work.op == WORK_SWEEP)
        return item->work.body != NULL;
    return item->work.op == WORK_COMMIT || item->work.op == WORK_COMMIT_ONE_PHASE;
}

static bool s_is_statement (const item_t *item)
{
    return item->work.op == WORK_EXEC;
}

static bool s_shows_write (const item_t *item)
{
    work_op_t op = item->work.op;
    bool ends_branch = op == WORK_COMMIT || op == WORK_COMMIT_ONE_PHASE || op == WORK_ROLLBACK;
    return (op == WORK_PREPARE || ends_branch) && item->done.status == WORK_OK;
}

static bool s_shows_failure (const item_t *item)
{
    work_op_t op = item->work.op;
    bool is_before_decision = op == WORK_EXEC || op == WORK_PREPARE || op == WORK_COMMIT_ONE_PHASE;
    return is_before_decision && error_is_outage (&item->done.error);
}

/* True if the item was cancelled after a long run, in which it has waited for no lock. */
static bool s_shows_timeout (const item_t *item)
{
    enum { LONG_MS = 1000 };
    if (item->done.error.code == TXC_EROWS) /* The agent has cancelled the rest of a list that had failed. */
        return false;
    return item->canceled_ms >= item->began_ms + LONG_MS && item->lock_wait_ms == 0;
}

/* Takes a probe that has succeeded.  It disproves earlier failures of connections, but not those of writes.
 * Failures that go on although the probe connects may be those of a client's own account, so they are cleared
 * only after a quiet time. */
static void s_note_connection (progress_t *self, uint64_t now_ms)
{
    bool was_connection = self->failure.code == TXC_EOVERLOAD || self->failure.code == TXC_ERMFAIL;
    uint64_t quiet_ms = self->failure.code == TXC_EOVERLOAD ? RECENT_MS : FAILURE_MS;
    if (was_connection && !s_is_within (self->failures.last_ms, quiet_ms, now_ms))
        self->failures = (streak_t){0};
}

/* Remembers a slow write, or a quick commit.  A slow commit is no evidence of health: a transaction needs
 * several writes, and times out if all of them are slow. */
static void s_note_speed (progress_t *self, const item_t *item, uint64_t now_ms)
{
    bool is_slow = now_ms >= item->began_ms + DATABASE_SLOW_MS && item->lock_wait_ms == 0;

    /* A resource manager without a probe can be a service, whose calls may normally take seconds. */
    if (is_slow && s_shows_write (item) && self->has_probe) {
        self->slow = (slow_write_t){.ended_ms = now_ms, .took_ms = now_ms - item->began_ms};
        return;
    }

    if (s_is_statement (item))
        self->slow.has_work_followed = true;

    /* A sweep finds earlier commits, and cannot tell how long they took. */
    if (item->work.op == WORK_SWEEP && s_is_within (self->slow.ended_ms, SUSPICION_MS, now_ms))
        return;

    if (s_shows_commit (item)) {
        self->committed_ms = now_ms;
        self->slow = (slow_write_t){0};
    }
}

static void s_note_probe (progress_t *self, const errinfo_t *error, uint64_t now_ms)
{
    bool has_begun_to_fail = error->code != TXC_OK && self->probed_ms && self->probe_error.code == TXC_OK;
    if (has_begun_to_fail)
        self->server->doubted_ms = now_ms;

    self->probed_ms = now_ms;
    self->probe_error = *error;
    if (error->code != TXC_OK)
        return;
    self->server->succeeded_ms = now_ms;
    s_note_connection (self, now_ms);
}

/* The new lock may be on another server, so earlier evidence is void.  But the agent has just examined its
 * rights, as a probe does.  Neighbours attach together, and would otherwise all need a probe at once. */
static void s_note_recover (progress_t *self, const item_t *item, uint64_t now_ms)
{
    *self = (progress_t){.has_probe = self->has_probe,
                         .n_neighbours = self->n_neighbours,
                         .server = self->server,
                         .ended_ms = now_ms};

    const buffer_t *rights = &item->findings[TXC_RM_RIGHTS];
    uint32_t n = ARRAY_COUNT (finding_t, *rights);
    bool is_examined = n > 0 && strcmp (ARRAY_OF (finding_t, *rights)[n - 1].check, RECOVERY_INCOMPLETE) != 0;
    if (self->n_neighbours > 0 && item->done.status == WORK_OK && is_examined)
        s_note_probe (self, &(errinfo_t){0}, now_ms);
}

void progress_note (progress_t *self, const item_t *item, uint64_t now_ms)
{
    s_note_speed (self, item, now_ms);
    if (item->work.op == WORK_RECOVER)
        s_note_recover (self, item, now_ms);
    else if (item->purpose == ITEM_PROBE)
        s_note_probe (self, &item->done.error, now_ms);
    else if (s_shows_commit (item)) {
        self->ended_ms = now_ms;
        self->failures = self->timeouts = (streak_t){0};
    } else if (s_shows_failure (item)) {
        s_extend (&self->failures, now_ms);
        self->failure = item->done.error;
    } else if (s_shows_timeout (item))
        s_extend (&self->timeouts, now_ms);
    else if (item->work.op == WORK_END && item->work.commit && !item->done.connection_lost)
        self->read_ms = self->ended_ms = now_ms;
    else if (item->work.op == WORK_END || item->work.op == WORK_ROLLBACK)
        self->ended_ms = now_ms;
}

/* Returns for how much longer than usual the last probe counts.  Otherwise a monitor would make the agent
 * connect to each database of a server again and again.  A failure is examined again soon. */
static uint64_t s_probe_extension_ms (const progress_t *self)
{
    bool is_trusted = self->probe_error.code == TXC_OK && self->probed_ms > self->server->doubted_ms;
    return is_trusted ? (uint64_t) self->n_neighbours * PROBE_PAUSE_MS : 0;
}

bool progress_begin_probe (progress_t *self, uint64_t now_ms)
{
    if (!self->has_probe || s_is_within (self->probed_ms, PROBE_PAUSE_MS, now_ms))
        return false;
    if (!s_is_within (self->probed_ms, PROBE_PAUSE_MS + s_probe_extension_ms (self) / 2, now_ms))
        return true;

    server_probes_t *server = self->server;
    if (s_is_within (later_ms (server->sampled_ms, server->succeeded_ms), PROBE_PAUSE_MS, now_ms))
        return false;
    server->sampled_ms = now_ms;
    return true;
}

static bool s_is_probed (const progress_t *self, uint64_t now_ms)
{
    bool server_works = s_is_within (self->server->succeeded_ms, RECENT_MS, now_ms);
    return s_is_within (self->probed_ms, RECENT_MS + (server_works ? s_probe_extension_ms (self) : 0),
                        now_ms);
}

/* --- the verdict --------------------------------------------------------------------------- */

/* The statements of applications, and the doctor's examination, can take any time. */
static bool s_must_be_quick (const item_t *item)
{
    return item->work.op != WORK_EXEC && item->purpose != ITEM_EXAMINE;
}

static bool s_may_be_preparing (const item_t *item)
{
    return item->work.op == WORK_EXEC && item->work.last;
}

/* Returns the age of the oldest item of this kind that does not wait for a lock, or 0. */
static uint64_t s_longest_ms (const list_t *items, bool (*is_of_kind) (const item_t *item), uint64_t now_ms)
{
    for (list_t *node = items->next; node != items; node = node->next) {
        const item_t *item = CONTAINER (node, item_t, owned);
        if (is_of_kind (item) && !s_is_within (item->lock_wait_ms, RECENT_MS, now_ms))
            return now_ms - item->began_ms;
    }
    return 0;
}

static progress_verdict_t s_by_error (const char *what, const errinfo_t *error)
{
    progress_verdict_t verdict = {.progress =
                                      error->code == TXC_EOVERLOAD ? PROGRESS_FULL : PROGRESS_FAILING};
    cut_format (verdict.text, sizeof verdict.text, "%s: %s", what, error->text);
    return verdict;
}

static progress_verdict_t s_by_wait (status_progress_t progress, const char *what, uint64_t ms)
{
    char duration[DURATION_SIZE];
    progress_verdict_t verdict = {.progress = progress};
    cut_format (verdict.text, sizeof verdict.text, "nothing commits, and %s for %s", what,
                duration_format (ms, duration));
    return verdict;
}

static progress_verdict_t s_by_slow_write (uint64_t took_ms)
{
    char duration[DURATION_SIZE];
    progress_verdict_t verdict = {.progress = PROGRESS_FAILING};
    cut_format (verdict.text, sizeof verdict.text, "the database is slow: a recent write took %s",
                duration_format (took_ms, duration));
    return verdict;
}

progress_verdict_t progress_judge (const progress_t *self, const list_t *items, uint64_t queued_ms,
                                   uint64_t now_ms)
{
    if (s_is_within (self->committed_ms, RECENT_MS, now_ms))
        return (progress_verdict_t){.progress = PROGRESS_OK};

    if (s_persists (&self->failures, FAILURE_MS, now_ms))
        return s_by_error ("nothing commits, and transactions fail", &self->failure);

    uint64_t unanswered_ms = s_longest_ms (items, s_must_be_quick, now_ms);
    if (unanswered_ms >= STUCK_MS)
        return s_by_wait (PROGRESS_FAILING, "the database has not answered its agent", unanswered_ms);

    if (queued_ms >= STUCK_MS && !s_is_within (self->ended_ms, STUCK_MS, now_ms))
        return s_by_wait (PROGRESS_FAILING, "transactions have waited for a connection", queued_ms);

    bool is_probed = s_is_probed (self, now_ms);
    bool needs_probe = self->has_probe && !s_is_within (self->read_ms, RECENT_MS, now_ms);
    if (needs_probe && is_probed && self->probe_error.code != TXC_OK)
        return s_by_error ("the agent's probe fails", &self->probe_error);

    if (s_is_within (self->slow.ended_ms, WRITE_EVIDENCE_MS, now_ms))
        return s_by_slow_write (self->slow.took_ms);

    uint64_t last_ms = s_longest_ms (items, s_may_be_preparing, now_ms);
    if (last_ms >= STUCK_MS)
        return s_by_wait (PROGRESS_UNKNOWN, "a last statement or its prepare has run", last_ms);

    if (s_persists (&self->failures, SUSPICION_MS, now_ms) ||
        s_persists (&self->timeouts, FAILURE_MS, now_ms))
        return (progress_verdict_t){PROGRESS_UNKNOWN,
                                    "nothing has committed since transactions failed or timed out"};

    bool has_work = self->slow.has_work_followed || s_longest_ms (items, s_is_statement, now_ms) > 0;
    if (has_work && s_is_within (self->slow.ended_ms, SUSPICION_MS, now_ms))
        return (progress_verdict_t){PROGRESS_UNKNOWN,
                                    "statements run, but no quick commit has followed a slow write"};

    if (needs_probe && !is_probed)
        return (progress_verdict_t){PROGRESS_UNKNOWN,
                                    "nothing commits, and the agent's probe has no result yet"};
    return (progress_verdict_t){.progress = PROGRESS_OK};
}
