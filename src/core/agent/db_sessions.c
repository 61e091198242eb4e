/* SPDX-License-Identifier: Apache-2.0 */
/*
 * db_sessions.c - asks a database for its lock waits, and ends the sessions of dead applications.
 *
 * A wait can lead through sessions that have no global transaction.  MariaDB does not tell who holds a
 * table's metadata lock, so after a second the plugin guesses that from the older transactions.
 */
#include "core/agent/db_sessions.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"

enum {
    PATIENCE_MS = 20,    /* a statement that takes longer may be waiting for a lock */
    PAUSE_LEAST_MS = 25, /* between two queries */
    POLL_MS = 250,       /* between two queries while nobody waits */
    IDLE_MS = 5000,      /* the queries stop if the database has had no branch for this time */
    /* The pause is a multiple of the time that the last query took, so that a busy database is asked less
     * often.  It is shorter while somebody waits. */
    PAUSE_FACTOR = 50,
    PAUSE_MOST_MS = 1000,
    WAITING_PAUSE_FACTOR = 20,
    WAITING_PAUSE_MOST_MS = 200,
    REFUSED_PAUSE_MS = 60000, /* the agent's account may not see the waits */
    SNAPSHOT_MS = 5000        /* a snapshot that still waits asks again within this time */
};

/* A snapshot that waits for leftovers. */
typedef struct waiting_snapshot {
    gtrid_t gtrid;
    uint64_t asked_ms;
} waiting_snapshot_t;

/* An enlisted branch that is open. */
typedef struct enlisted_branch {
    branch_id_t id;
    uint64_t seen_ms; /* when a scan first listed it */
} enlisted_branch_t;

struct db_sessions {
    context_t *context;
    uint8_t rm;

    bool asking;         /* LOCK_WAITS is running */
    bool anybody_waits;  /* the last report to the leader was not empty */
    uint64_t asked_ms;   /* when the last query was asked */
    uint64_t allowed_ms; /* no query is asked before this time */
    uint64_t poll_ms;    /* at this time a query is asked in any case */
    uint64_t due_ms;     /* when the machine next checks whether to ask; at most poll_ms */
    uint64_t used_ms;    /* when the database was last known to have a branch */

    buffer_t paused;        /* wait_pair_t */
    buffer_t snapshots;     /* waiting_snapshot_t */
    bool anybody_stalls;    /* the last report of stalls was not empty */
    uint64_t stalls_due_ms; /* no stalls are reported before this time */

    enlisted_branch_t *open; /* ordered by token */
    uint32_t n_open;
    uint64_t inquire_ms; /* when the leader is next asked about them */
    uint64_t listed_ms;  /* when a hello has last named their sessions */
};

db_sessions_t *db_sessions_new (context_t *context, uint8_t rm)
{
    db_sessions_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->rm = rm;
    return self;
}

void db_sessions_destroy (db_sessions_t **self_p)
{
    free ((*self_p)->open);
    free ((*self_p)->paused.bytes);
    free ((*self_p)->snapshots.bytes);
    free (*self_p);
    *self_p = NULL;
}

/* --- waits for locks ----------------------------------------------------------------------------- */

static bool s_can_ask (const db_sessions_t *self)
{
    const context_t *context = self->context;
    return context->config.rms[self->rm].sessions && context_serves (context, self->rm) && !self->asking;
}

/* A database that shows new waits only after a pause is asked a little later than the others.  By then the
 * second wait of a deadlock has usually begun, so that one query is enough. */
static uint64_t s_patience_ms (const db_sessions_t *self)
{
    return PATIENCE_MS + (self->context->config.rms[self->rm].waits_ms ? PAUSE_LEAST_MS : 0);
}

uint64_t db_sessions_next_ms (const db_sessions_t *self)
{
    bool is_idle = !self->anybody_waits && self->due_ms > self->used_ms + IDLE_MS;
    return s_can_ask (self) && !is_idle ? self->due_ms : NEVER_MS;
}

uint64_t db_sessions_covered_ms (const db_sessions_t *self)
{
    return self->asked_ms - earlier_ms (self->asked_ms, s_patience_ms (self));
}

void db_sessions_statement_began (db_sessions_t *self)
{
    self->used_ms = self->context->now_ms;
    uint64_t slow_ms = self->context->now_ms + s_patience_ms (self);
    self->due_ms = earlier_ms (self->due_ms, later_ms (slow_ms, self->allowed_ms));
}

void db_sessions_tick (db_sessions_t *self, uint64_t oldest_ms)
{
    context_t *context = self->context;
    ASSERT (db_sessions_next_ms (self) <= context->now_ms);
    self->due_ms = self->poll_ms;
    if (oldest_ms != NEVER_MS)
        self->due_ms =
            earlier_ms (self->poll_ms, later_ms (oldest_ms + s_patience_ms (self), self->allowed_ms));
    if (self->due_ms > context->now_ms)
        return;

    self->asking = true;
    self->asked_ms = context->now_ms;
    branch_id_t id = context_rm_id (context, self->rm);
    context_work (context, WORK_LOCK_WAITS, &id, 0);
}

static uint64_t s_pause_ms (const db_sessions_t *self, work_status_t status)
{
    const context_t *context = self->context;
    if (status != WORK_OK)
        return status == WORK_UNKNOWN ? REFUSED_PAUSE_MS : PAUSE_MOST_MS;

    uint64_t took_ms = context->now_ms - self->asked_ms;
    uint64_t pause_ms = self->anybody_waits
                            ? earlier_ms (took_ms * WAITING_PAUSE_FACTOR, WAITING_PAUSE_MOST_MS)
                            : earlier_ms (took_ms * PAUSE_FACTOR, PAUSE_MOST_MS);
    return later_ms (pause_ms, context->config.rms[self->rm].waits_ms + PAUSE_LEAST_MS);
}

/* Sends the waits to the leader.  An empty report withdraws the one before. */
static msg_t *s_report (db_sessions_t *self, const lock_wait_t *waits, uint32_t n_waits)
{
    msg_t *report =
        context_message (self->context, MSG_LOCK_WAITS, ROUTE_LEADER, &(branch_id_t){.rm = self->rm});
    report->lock_waits.n_waits = n_waits;
    report->lock_waits.waits = waits;
    return report;
}

void db_sessions_waits_seen (db_sessions_t *self, work_status_t status, const lock_wait_t *waits,
                             uint32_t n_waits)
{
    context_t *context = self->context;
    ASSERT (self->asking);
    if (n_waits > 0 || self->anybody_waits)
        s_report (self, waits, n_waits);

    self->asking = false;
    self->anybody_waits = n_waits > 0;
    self->allowed_ms = context->now_ms + s_pause_ms (self, status);
    self->poll_ms =
        self->anybody_waits ? self->allowed_ms : later_ms (self->allowed_ms, context->now_ms + POLL_MS);
    self->due_ms = self->allowed_ms;
}

uint64_t db_sessions_stalls_due_ms (const db_sessions_t *self)
{
    bool may_stall = self->paused.size > 0 || self->snapshots.size > 0 ||
                     admission_has_waiting_holder (self->context->admission[self->rm], self->rm);
    return may_stall || self->anybody_stalls ? self->stalls_due_ms : NEVER_MS;
}

void db_sessions_set_paused (db_sessions_t *self, const buffer_t *pairs)
{
    self->paused.size = 0;
    if (pairs->size > 0)
        buffer_add (&self->paused, pairs->bytes, pairs->size);
}

void db_sessions_snapshot_asked (db_sessions_t *self, const gtrid_t *snapshot)
{
    if (gtrid_is_none (&self->context->rms[self->rm].leftover))
        return;

    waiting_snapshot_t *waiting = (void *) self->snapshots.bytes, asked = {*snapshot, self->context->now_ms};
    for (size_t i = 0; i < self->snapshots.size / sizeof *waiting; i++)
        if (gtrid_equal (&waiting[i].gtrid, snapshot)) {
            waiting[i] = asked;
            return;
        }
    buffer_add (&self->snapshots, &asked, sizeof asked);
}

void db_sessions_list_stalled (db_sessions_t *self, buffer_t *pairs)
{
    if (self->paused.size > 0)
        buffer_add (pairs, self->paused.bytes, self->paused.size);

    const gtrid_t *leftover = &self->context->rms[self->rm].leftover;
    waiting_snapshot_t *waiting = (void *) self->snapshots.bytes;
    size_t n_kept = 0;
    for (size_t i = 0; i < self->snapshots.size / sizeof *waiting; i++) {
        if (gtrid_is_none (leftover) || waiting[i].asked_ms + SNAPSHOT_MS < self->context->now_ms)
            continue;
        wait_pair_t pair = {{.gtrid = waiting[i].gtrid, .rm = self->rm},
                            {.gtrid = *leftover, .rm = self->rm}};
        buffer_add (pairs, &pair, sizeof pair);
        waiting[n_kept++] = waiting[i];
    }
    self->snapshots.size = n_kept * sizeof *waiting;
}

void db_sessions_report_stalls (db_sessions_t *self, const lock_wait_t *waits, uint32_t n_waits)
{
    if (n_waits > 0 || self->anybody_stalls)
        s_report (self, waits, n_waits)->lock_waits.in_agent = true;
    self->anybody_stalls = n_waits > 0;
    self->stalls_due_ms = self->context->now_ms + STALL_MS / 2;
}

void db_sessions_deadlock (db_sessions_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_DEADLOCK);
    context_t *context = self->context;
    if (!context->config.rms[self->rm].sessions || !context_serves (context, self->rm)) {
        context_drop (context, message, "the agent cannot end sessions in this database");
        return;
    }

    /* The leader names the victim's branch that waits, and its branches that others wait for.  Only the first
     * one blocks the application, and only the end of its database session stops that wait.  The application
     * then rolls back its other branches itself. */
    if (message->deadlock.waits)
        context_work (context, WORK_END_SESSION, id, 0);
}

/* --- enlisted branches --------------------------------------------------------------------------- */

static int s_compare (const void *left, const void *right)
{
    uint64_t a = ((const enlisted_branch_t *) left)->id.token,
             b = ((const enlisted_branch_t *) right)->id.token;
    return (a > b) - (a < b);
}

static void s_inquire (db_sessions_t *self, const branch_id_t *id)
{
    context_inquire (self->context, id)->inquiry.swept_slot = self->context->rms[self->rm].swept_slot;
}

void db_sessions_inquire_about (db_sessions_t *self, const closed_sessions_t *sessions)
{
    for (uint32_t i = 0; i < self->n_open; i++)
        if (closed_sessions_have (sessions, &self->open[i].id.gtrid))
            s_inquire (self, &self->open[i].id);
}

/* The transaction of an old branch may have been aborted while this agent was away, although the session of
 * its application is still open.  If so, the leader's answer makes resolve.c end the database session. */
static void s_inquire_about_old_branches (db_sessions_t *self)
{
    context_t *context = self->context;
    if (context->now_ms < self->inquire_ms)
        return;

    self->inquire_ms = context->now_ms + OPEN_INQUIRY_MS;
    for (uint32_t i = 0; i < self->n_open; i++)
        if (self->open[i].seen_ms < context->now_ms)
            s_inquire (self, &self->open[i].id);
}

static bool s_has_branches (const db_sessions_t *self, const scan_t *scan)
{
    return scan->n_open > 0 || scan->n_prepared > 0 ||
           admission_oldest (self->context->admission[self->rm], self->rm) != NULL;
}

void db_sessions_scanned (db_sessions_t *self, const scan_t *scan)
{
    const context_t *context = self->context;
    uint32_t n_open = scan ? scan->n_open : 0;
    enlisted_branch_t *open = mem_calloc (n_open + 1, sizeof *open);
    for (uint32_t i = 0; i < n_open; i++) {
        open[i].id = (branch_id_t){.gtrid = marker_gtrid (&scan->open[i], context->cluster),
                                   .token = scan->open[i].token,
                                   .rm = self->rm};
        const enlisted_branch_t *known =
            self->n_open ? bsearch (&open[i], self->open, self->n_open, sizeof *open, s_compare) : NULL;
        open[i].seen_ms = known ? known->seen_ms : context->now_ms;
    }

    qsort (open, n_open, sizeof *open, s_compare);
    free (self->open);
    self->open = open;
    self->n_open = n_open;

    if (scan && s_has_branches (self, scan))
        self->used_ms = context->now_ms;
    s_inquire_about_old_branches (self);
}

bool db_sessions_end (db_sessions_t *self, const branch_id_t *id)
{
    for (uint32_t i = 0; i < self->n_open; i++)
        if (branch_id_equal (&self->open[i].id, id)) {
            context_work (self->context, WORK_END_SESSION, id, 0);
            return true;
        }
    return false;
}

void db_sessions_list (db_sessions_t *self, buffer_t *numbers)
{
    self->listed_ms = self->context->now_ms;
    for (uint32_t i = 0; i < self->n_open; i++)
        context_name_session (self->context, numbers, &self->open[i].id.gtrid);
}

/* END_SESSION spares a branch that was prepared meanwhile.  If it fails, the next scan lists the branch
 * again.  An application can connect again, so the answer to a hello does not hold for newer branches. */
void db_sessions_closed (db_sessions_t *self, const closed_sessions_t *closed)
{
    if (!context_serves (self->context, self->rm))
        return;

    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->n_open; i++) {
        if (self->open[i].seen_ms <= self->listed_ms &&
            closed_sessions_have (closed, &self->open[i].id.gtrid))
            context_work (self->context, WORK_END_SESSION, &self->open[i].id, 0);
        else
            self->open[kept++] = self->open[i];
    }
    self->n_open = kept;
}

bool db_sessions_each (const db_sessions_t *self, branch_visit_fn *visit, void *arg)
{
    const context_t *context = self->context;
    for (uint32_t i = 0; i < self->n_open; i++) {
        uint64_t age_ms = context->now_ms - self->open[i].seen_ms;
        branch_view_t view = {.id = self->open[i].id,
                              .age_ms = age_ms,
                              .waits_ms = age_ms,
                              .rm = context->config.rms[self->rm].name,
                              .state = "active",
                              .waits = "the application",
                              .label = "",
                              .obstacle = "",
                              .phase = BRANCH_ACTIVE};
        if (!visit (arg, &view))
            return false;
    }
    return true;
}
