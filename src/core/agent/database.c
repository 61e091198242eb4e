/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/database.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "core/agent/servers.h"
#include "core/agent/database/verification.h"

enum {
    ATTACH_LEAST_MS = 50, /* the pause after a failure, which doubles */
    ATTACH_MOST_MS = 2000,
    /* The longest pause without a connection.  After a restart of the server, the programs that wait for a
       prepared branch soon take all connections. */
    CONNECT_MOST_MS = 200,
    FULL_PAUSE_MS = 30,    /* the pause while the agent competes for a connection that becomes free */
    STANDBY_POLL_MS = 200, /* the pause while another agent holds the lock */
    /* An agent that holds a lock and is not chosen may be connected to a former primary.  After this time it
     * gives the lock up and connects again, so that it follows the database's address. */
    STANDBY_RELEASE_MS = 10000,
    LOAN_MS = 1000, /* for this time, a database that has lent its connection does not compete for one */
    LOAN_AGAIN_MS =
        60000, /* A loan does not help if the neighbour has a limit of its own, so loans are rare. */
    UNSETTLED_LEAST_MS = 10, /* between two requests while new branches or orders wait for the answer */
    UNSETTLED_MOST_MS = 250,
    IDLE_SCAN_MOST_MS = 2000, /* the largest agent/sweep, with which the server still sees the agent alive */
    IDLE_CURSOR_MS = 10000, /* Backups wait for the cursor, so an idle database moves it at least so often. */
    SEARCH_SCAN_MS = 300,   /* between two scans for abandoned branches */
    HURRIED_SCAN_MS = 50    /* between two scans while a snapshot waits for leftovers */
};

typedef enum state { DETACHED, ATTACHING, IDLE, SCANNING, SWEEPING, RELEASING } state_t;

/* Why the agent gives its lock up. */
typedef enum release : uint8_t { NOT_CHOSEN, LENDING, RESTORED } release_t;

/* The markers that operators are shown, from the last scan that has read markers. */
typedef struct findings {
    blob_t *lost, *unlogged;
    marker_t restore; /* see database_view_t */
    bool truncated;
    uint64_t as_of_ms; /* when the sweep before that scan was requested; NEVER_MS: there was none */
} findings_t;

/* The markers that `txctl repaired` deletes, and how many of them are deleted so far. */
typedef struct repair {
    bool pending;
    buffer_t markers; /* marker_t */
    size_t done;
} repair_t;

struct database {
    context_t *context;
    rm_facts_t *facts;
    const agent_rm_t *config;
    uint8_t rm;
    uint8_t state; /* state_t */
    work_t work;   /* the item that is running, without its body */

    /* The result of the last scan: */
    uint64_t cluster; /* for which the cursor was read */
    cursor_t cursor;
    uint64_t sweep_began_ms; /* when the last sweep began */
    uint64_t gap_ms;         /* since when the cursor has had its gap, under the present lock */
    bool ends_sessions;
    proof_key_t secret;          /* see rm_entry_t */
    char schema[SCHEMA_MAX + 1]; /* see rm_entry_t */
    bool is_mariadb;             /* see rm_entry_t */
    uint32_t schema_version;
    uint32_t n_foreign;
    uint64_t scan_began_ms; /* when the latest scan began, even if it still runs or has failed */
    uint64_t scanned_ms;    /* when the last complete scan began; NEVER_MS: there was none */

    /* Maintenance has locked the table of the markers, or there are too many.  No sweep or reading has
     * succeeded since. */
    bool is_blocked;

    verification_t *verification;

    basis_t scan_basis; /* when the latest scan began */
    buffer_t leftovers; /* found_t */

    /* These three prove that a database has two writable copies.  The leader names the lock of another agent,
     * a rival.  If a scan that began afterwards succeeds, this agent has held its own lock later than the
     * rival held its.  If two agents report that of each other, the leader records a Copy
     * (databases_compare_locks). */
    uint64_t rival;      /* the latest one */
    uint64_t scan_rival; /* the latest one when the last scan began */
    uint64_t outlived;   /* the same for the last complete scan */

    uint64_t take_over; /* the leader's order for the next attempt to attach; see work_t */

    release_t release; /* in the state RELEASING */
    uint64_t loan_ms;  /* when the connection may be lent again */
    uint64_t scan_due_ms;
    uint64_t request_due_ms; /* of the next SWEEP_REQUEST */
    uint64_t markers_due_ms; /* from then on, the next complete sweep is followed by a scan of the markers */
    uint64_t requested_ms;   /* when the last request without markers was sent */
    uint64_t rm_state_ms;    /* since when the leader has given the present rm_state; NEVER_MS: it has not */
    uint64_t last_error_ms;  /* since when there is an error */
    msg_t *order;            /* the leader's last answer, until it is carried out */
    findings_t findings;
    repair_t repair;
};

static void s_forget_findings (database_t *self)
{
    blob_destroy (&self->findings.lost);
    blob_destroy (&self->findings.unlogged);
    self->findings = (findings_t){.as_of_ms = NEVER_MS};
}

static void s_forget_repair (database_t *self)
{
    free (self->repair.markers.bytes);
    self->repair = (repair_t){.pending = false};
}

/* Forgets what the leader has said about this database, so that the leader must judge it anew. */
static void s_lose_rm_state (database_t *self)
{
    self->facts->rm_state = RM_STATE_STANDBY;
    self->rm_state_ms = NEVER_MS;
    self->rival = self->outlived = 0;
    msg_destroy (&self->order);
    s_forget_findings (self);
    s_forget_repair (self);
}

database_t *database_new (context_t *context, uint8_t rm)
{
    database_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->facts = &context->rms[rm];
    self->config = &context->config.rms[rm];
    self->rm = rm;
    self->state = DETACHED;
    self->scanned_ms = NEVER_MS;
    self->verification = verification_new (context, rm);
    s_lose_rm_state (self);
    servers_plan_attach (context, rm, ATTACH_TRY, 0);
    return self;
}

void database_destroy (database_t **self_p)
{
    s_lose_rm_state (*self_p);
    verification_destroy (&(*self_p)->verification);
    free ((*self_p)->leftovers.bytes);
    free (*self_p);
    *self_p = NULL;
}

static void s_set_cursor (database_t *self, const cursor_t *cursor)
{
    /* Once the cursor has a gap, the leader judges markers differently, so the findings are no longer
     * complete. */
    if (cursor->gap && !self->cursor.gap) {
        s_forget_findings (self);
        self->markers_due_ms = self->gap_ms = self->context->now_ms;
    }
    self->cursor = *cursor;

    /* Without markers the cursor is not stored with the data.  So it does not go back when another copy of
     * the database has a committed branch prepared. */
    bool is_reliable = !cursor->gap && self->config->markers;
    self->facts->swept_slot = is_reliable ? cursor->slot : 0;
}

/* Sets the error that operators see, or clears it if error is NULL. */
static void s_set_last_error (database_t *self, const errinfo_t *error)
{
    errinfo_t *last_error = &self->facts->last_error;
    bool changes_lockout = error && (error->code == TXC_ELOCKED) != (last_error->code == TXC_ELOCKED);
    if (last_error->code == TXC_OK || changes_lockout)
        self->last_error_ms = self->context->now_ms;

    if (!error)
        *last_error = (errinfo_t){.code = TXC_OK};
    else if (error->code == TXC_OK || !error->text[0])
        error_set (last_error, TXC_ERMFAIL, "%s", txc_strerror (TXC_ERMFAIL));
    else
        *last_error = *error;
}

/* Takes the result of work that has needed the table of the markers. */
static void s_set_blocked (database_t *self, const work_done_t *done)
{
    bool is_news = done->is_blocked || self->is_blocked;
    self->is_blocked = done->is_blocked;
    if (is_news && self->facts->rm_state != RM_STATE_REJECTED)
        s_set_last_error (self, done->is_blocked ? &done->error : NULL);
    if (done->is_blocked)
        self->markers_due_ms = self->context->now_ms; /* The next reading notices the end of the lock. */
}

/* --- starting work ------------------------------------------------------------------------------- */

/* Returns the new item in self->work, for the caller to complete before s_submit. */
static work_t *s_plan (database_t *self, state_t state, work_op_t op)
{
    ASSERT (self->state == (state == ATTACHING ? DETACHED : IDLE));
    self->state = (uint8_t) state;
    self->work = (work_t){
        .op = (uint8_t) op, .id = context_rm_id (self->context, self->rm), .lock = self->facts->lock};
    return &self->work;
}

/* Takes the reference to body, which may be NULL. */
static void s_submit (database_t *self, blob_t *body)
{
    work_t *work = update_work (self->context->update, (work_op_t) self->work.op);
    *work = self->work;
    work->body = body;
}

static void s_submit_scan (database_t *self)
{
    const context_t *context = self->context;

    /* Frequent scans also show the server that this agent is alive, so that it keeps its lock. */
    bool is_database = self->config->markers || self->config->sessions;
    self->scan_due_ms = context->now_ms + (is_database ? context->config.sweep_ms : context->config.scan_ms);
    self->scan_began_ms = context->now_ms;
    self->scan_rival = self->rival;
    self->work.reads_hold = self->state == ATTACHING || self->cluster != context->cluster;
    self->scan_basis = context_basis (context, self->rm);
    self->scan_basis.lock = self->work.lock;
    self->facts->scanning = true;
    servers_complete_work (context, &self->work);
    s_submit (self, NULL);
}

/* Each attempt draws a new lock, because a session of an earlier attempt may live on, on a former primary. */
void database_attach (database_t *self)
{
    servers_attach_began (self->context, self->rm);
    work_t *work = s_plan (self, ATTACHING, WORK_RECOVER);
    work->lock = context_draw (self->context);

    /* The order is void if the leader has heard a holder of the lock since, and so has stopped its notices.
     */
    if (self->context->now_ms < self->facts->attach.vacant_until_ms)
        work->take_over = self->take_over;
    self->take_over = 0;
    s_submit_scan (self);
}

static void s_scan (database_t *self, bool read_markers)
{
    if (read_markers)
        self->markers_due_ms = self->context->now_ms + self->context->config.scan_ms;
    s_plan (self, SCANNING, WORK_SCAN)->read_markers = read_markers;
    s_submit_scan (self);
}

static void s_sweep (database_t *self, const cursor_t *to, blob_t *markers)
{
    work_t *work = s_plan (self, SWEEPING, WORK_SWEEP);
    self->sweep_began_ms = self->context->now_ms;
    work->from = self->cursor;
    work->to = *to;
    s_submit (self, markers);
}

static void s_write_hold (database_t *self)
{
    verification_plan_hold (self->verification, &self->cursor, s_plan (self, SWEEPING, WORK_HOLD));
    s_submit (self, nullptr);
}

static void s_release (database_t *self, release_t release)
{
    self->release = release;
    s_plan (self, RELEASING, WORK_RELEASE);
    s_submit (self, NULL);
}

/* Deletes the next part of the markers of a repair, and clears the gap. */
static void s_repair (database_t *self)
{
    repair_t *repair = &self->repair;
    const marker_t *markers = (const marker_t *) (const void *) repair->markers.bytes;

    size_t left = repair->markers.size / sizeof *markers - repair->done;
    size_t count = left < SWEEP_MAX ? left : SWEEP_MAX;
    cursor_t to = self->cursor;
    to.gap = false;

    msg_destroy (&self->order); /* The order may be for the cursor with the gap. */
    s_sweep (self, &to, count ? markers_pack (markers + repair->done, count) : NULL);
    repair->done += count;
    if (count == left)
        s_forget_repair (self);
}

#define KIND(kind) (1u << (kind))

/* Returns the markers whose kinds are in the set, as a blob. */
static blob_t *s_select (const marker_t *markers, size_t count, unsigned kinds)
{
    marker_t *selected = mem_calloc (count + 1, sizeof *selected);
    size_t n = 0;
    for (size_t i = 0; i < count; i++)
        if (kinds & KIND (markers[i].kind))
            selected[n++] = markers[i];
    blob_t *blob = markers_pack (selected, n);
    free (selected);
    return blob;
}

static blob_t *s_select_packed (const blob_t *packed, unsigned kinds)
{
    size_t count = markers_count (packed);
    marker_t *markers = mem_calloc (count + 1, sizeof *markers);
    for (size_t i = 0; i < count; i++)
        markers[i] = markers_at (packed, i);
    blob_t *blob = s_select (markers, count, kinds);
    free (markers);
    return blob;
}

/* --- the leader ---------------------------------------------------------------------------------- */

/* True if there is a leader to ask, and the cursor was read for its cluster. */
static bool s_can_request (const database_t *self)
{
    return self->context->registered && self->cluster == self->context->cluster;
}

static msg_t *s_request (database_t *self)
{
    context_t *context = self->context;
    uint8_t rm_state = self->facts->rm_state;
    uint64_t urgent_since_ms = verification_urgent_since_ms (self->verification);
    if (rm_state_gets_orders (rm_state) && urgent_since_ms != NEVER_MS)
        self->request_due_ms =
            context_again_ms (context, urgent_since_ms, UNSETTLED_LEAST_MS, UNSETTLED_MOST_MS);
    else if (rm_state_gets_orders (rm_state) || rm_state == RM_STATE_REJECTED)
        self->request_due_ms = context->now_ms + context->config.sweep_ms;
    else if (self->rm_state_ms == NEVER_MS)
        self->request_due_ms = context->now_ms + UNSETTLED_MOST_MS;
    else
        self->request_due_ms =
            context_again_ms (context, self->rm_state_ms, UNSETTLED_LEAST_MS, UNSETTLED_MOST_MS);

    msg_t *request =
        context_message (context, MSG_SWEEP_REQUEST, ROUTE_LEADER, &(branch_id_t){.rm = self->rm});
    request->sweep_request.lock = self->facts->lock;
    request->sweep_request.cursor = self->cursor;
    request->sweep_request.outlived = self->outlived;
    request->sweep_request.is_blocked = self->is_blocked;
    verification_describe (self->verification, &request->sweep_request);
    return request;
}

/* Goes on after the leader's order is carried out: asks for the rest, or reads the markers that remain. */
static void s_order_done (database_t *self)
{
    const context_t *context = self->context;
    bool more = self->order->sweep.more, had_markers = self->order->sweep.has_markers;
    bool has_caught_up = !more && self->order->sweep.rm_state != RM_STATE_REJECTED;
    if (has_caught_up && verification_caught_up (self->verification)) {
        s_write_hold (self);
        return;
    }

    msg_destroy (&self->order);
    if (more) {
        self->request_due_ms = context->now_ms;
        return;
    }

    if (!self->config->markers) {
        self->findings.as_of_ms = self->requested_ms;
        return;
    }

    bool leader_waits = self->facts->rm_state != RM_STATE_ACCEPTED;
    if (!had_markers && (leader_waits || self->markers_due_ms <= context->now_ms))
        s_scan (self, true);
}

/* The cursor follows the log, also for the commits in other databases.  Each move is a durable write, so a
 * database with neighbours and without commits of its own waits until it reads its markers anyway. */
static bool s_may_keep_cursor (const database_t *self, const msg_sweep_t *order)
{
    uint64_t due_ms = earlier_ms (self->markers_due_ms, self->sweep_began_ms + IDLE_CURSOR_MS);
    if (!servers_has_neighbour (&self->context->config, self->rm) || due_ms <= self->context->now_ms)
        return false;
    if (!verification_is_done (self->verification))
        return false; /* The leader knows a verified copy by its cursor. */

    cursor_t moved = self->cursor;
    moved.slot = order->to.slot;
    return order->rm_state == RM_STATE_ACCEPTED && !order->more && cursor_equal (&moved, &order->to);
}

enum {
    DUE_KINDS = KIND (MARKER_COMMITTED) | KIND (MARKER_UNSURE) | KIND (MARKER_HEURISTIC),
    SWEPT_KINDS = DUE_KINDS | KIND (MARKER_ONE_PHASE),
    VERIFIED_KINDS = DUE_KINDS | KIND (MARKER_EXPECTED) | KIND (MARKER_VOTED)
};

static void s_sweep_order (database_t *self)
{
    const msg_t *order = self->order;
    blob_t *markers = s_select_packed (order->body, SWEPT_KINDS);
    bool moves_cursor =
        !cursor_equal (&order->sweep.to, &self->cursor) && !s_may_keep_cursor (self, &order->sweep);
    if (markers || moves_cursor)
        s_sweep (self, &order->sweep.to, markers);
    else
        s_order_done (self);
}

/* Begins the step that the verification asks for, or else the sweep of the order. */
static void s_take_step (database_t *self, verification_step_t step)
{
    if (step == VERIFICATION_CHECK) {
        blob_t *markers = s_select_packed (self->order->body, VERIFIED_KINDS);
        if (markers) {
            s_plan (self, SWEEPING, WORK_VERIFY)->from = self->cursor;
            s_submit (self, markers);
            return;
        }
        step = verification_checked (self->verification, self->order, COPY_COMPLETE);
    }

    if (step == VERIFICATION_HOLD)
        s_write_hold (self);
    else
        s_sweep_order (self);
}

static void s_carry_out_order (database_t *self)
{
    const msg_t *order = self->order;
    if (!cursor_equal (&order->sweep.from, &self->cursor)) {
        context_drop (self->context, order, "the list was made for another cursor");
        msg_destroy (&self->order);
        return;
    }
    if (order->sweep.rm_state == RM_STATE_REJECTED) {
        s_order_done (self);
        return;
    }
    if (!self->config->markers) {
        s_set_cursor (self, &order->sweep.to);
        s_order_done (self);
        return;
    }

    s_take_step (self, verification_take_order (self->verification, order));
}

/* Starts whatever is due, if the connection is free. */
static void s_advance (database_t *self)
{
    const context_t *context = self->context;

    if (self->state == IDLE && self->repair.pending)
        s_repair (self);
    if (self->state == IDLE && self->order)
        s_carry_out_order (self);
    if (self->state != IDLE)
        return;

    if (s_can_request (self) && self->request_due_ms <= context->now_ms) {
        self->requested_ms = context->now_ms;
        s_request (self);
    }
    if (self->scan_due_ms <= context->now_ms)
        s_scan (self, false);
}

/* The log may yet decide the transactions for which it was questioned.  An operator must not delete their
 * markers by the old list, or a sweep would call them lost. */
static void s_change_rm_state (database_t *self, uint8_t rm_state)
{
    if (self->facts->rm_state == RM_STATE_QUESTIONED) {
        blob_destroy (&self->findings.unlogged);
        self->findings.as_of_ms = NEVER_MS;
        self->markers_due_ms = self->context->now_ms;
    }
    self->facts->rm_state = rm_state;
}

static void s_take_rm_state (database_t *self, const msg_t *message)
{
    const context_t *context = self->context;
    uint8_t rm_state = message->sweep.rm_state;
    if (rm_state != self->facts->rm_state || self->rm_state_ms == NEVER_MS) {
        if (self->facts->last_error.code == TXC_ELOGLOSS || self->facts->rm_state == RM_STATE_STANDBY)
            s_set_last_error (self, NULL); /* The error was the reason for the previous rm_state. */
        s_change_rm_state (self, rm_state);
        self->rm_state_ms = context->now_ms;
        if (rm_state == RM_STATE_STANDBY) /* The leader may just be logging its choice of this agent. */
            self->request_due_ms = earlier_ms (self->request_due_ms, context->now_ms + UNSETTLED_LEAST_MS);
    }

    self->facts->is_refused = rm_state == RM_STATE_STANDBY && message->error;
    if (rm_state == RM_STATE_REJECTED) {
        errinfo_t error;
        error_set (&error, TXC_ELOGLOSS, "%s",
                   message->error ? message->error->text : txc_strerror (TXC_ELOGLOSS));
        s_set_last_error (self, &error);
    } else if (self->facts->is_refused) {
        errinfo_t error;
        error_set (&error, TXC_ECONFIG, "%s", message->error->text);
        s_set_last_error (self, &error);
    }
}

bool database_sweep (database_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SWEEP);
    context_t *context = self->context;
    if (message->sweep.take_over)
        self->take_over = self->facts->attached ? 0 : message->sweep.take_over;
    if (message->sweep.take_over || message->sweep.is_vacant) {
        servers_note_vacancy (context, self->rm);
        return false;
    }

    bool holds_lock = self->facts->attached && self->state != RELEASING;
    if (!holds_lock || message->sweep.lock != self->facts->lock || !s_can_request (self)) {
        context_drop (context, message, "the agent no longer holds the lock of this request");
        return false;
    }
    if (message->sweep.rm_state > RM_STATE_BLOCKED || !markers_are_valid (message->body)) {
        context_drop (context, message, "the rm_state or a marker is not valid");
        return false;
    }

    s_take_rm_state (self, message);
    if (self->config->sessions) /* Other resource managers have no lock that keeps a second agent away. */
        self->rival = message->sweep.rival;
    if (message->sweep.era > self->facts->era)
        self->facts->era = message->sweep.era;
    if (message->sweep.rm_state == RM_STATE_STANDBY) {
        msg_destroy (&self->order);
        verification_repeat (self->verification);
        if (self->state == IDLE && context->now_ms >= self->rm_state_ms + STANDBY_RELEASE_MS)
            s_release (self, NOT_CHOSEN);
        return true;
    }

    if (message->sweep.has_markers) {
        blob_destroy (&self->findings.unlogged);
        self->findings.unlogged = s_select_packed (message->body, KIND (MARKER_UNLOGGED));
        self->findings.as_of_ms = self->requested_ms;
    }

    /* A running sweep keeps its order, because an answer that arrives meanwhile is for the cursor before
     * it. */
    if (self->state != SWEEPING) {
        msg_destroy (&self->order);
        self->order = msg_copy (message);
        s_advance (self);
    }
    return true;
}

/* Scans or attaches as soon as possible. */
static void s_scan_soon (database_t *self)
{
    self->scan_due_ms = self->context->now_ms;
    if (self->state == DETACHED)
        servers_plan_attach (self->context, self->rm, self->facts->attach.reason, self->context->now_ms);
}

void database_new_leader (database_t *self, bool new_cluster)
{
    uint64_t now_ms = self->context->now_ms;
    if (new_cluster) {
        s_lose_rm_state (self);
        s_set_cursor (self, &(cursor_t){.slot = 0});
        s_scan_soon (self);
        self->facts->listed = (basis_t){.lock = 0};
    }

    self->facts->era = 0;
    if (rm_state_gets_orders (self->facts->rm_state))
        s_change_rm_state (self, RM_STATE_CHECKING);
    self->rm_state_ms = NEVER_MS;
    self->request_due_ms = now_ms;
}

/* --- results of work ----------------------------------------------------------------------------- */

static database_news_t s_detach (database_t *self, const errinfo_t *error, bool has_answered)
{
    context_t *context = self->context;
    self->state = DETACHED;
    self->facts->attached = false;
    self->is_blocked = false;
    s_lose_rm_state (self);
    s_set_last_error (self, error);

    if (error->code == TXC_ELOCKED) {
        servers_plan_attach (context, self->rm, ATTACH_POLL, context->now_ms + STANDBY_POLL_MS);
        return DATABASE_TAKEN;
    }
    if (error->code == TXC_EOVERLOAD) {
        servers_plan_attach (context, self->rm, ATTACH_RETRY, context->now_ms + FULL_PAUSE_MS);
        return DATABASE_DETACHED;
    }
    bool is_unreachable = !has_answered && error->code != TXC_ECONFIG;
    uint64_t most_ms = is_unreachable ? CONNECT_MOST_MS : ATTACH_MOST_MS;

    /* The attempt itself counts as a part of the pause, because it may have waited for a vanished host. */
    uint64_t again_ms = context_again_ms (context, self->last_error_ms, ATTACH_LEAST_MS, most_ms);
    uint64_t due_ms =
        later_ms (again_ms - (context->now_ms - self->scan_began_ms), context->now_ms + ATTACH_LEAST_MS);
    servers_plan_attach (context, self->rm, is_unreachable ? ATTACH_RETRY : ATTACH_TRY, due_ms);
    return DATABASE_DETACHED;
}

static void s_keep_lost (findings_t *findings, const scan_t *scan)
{
    buffer_t lost = {0};
    findings->restore = (marker_t){.kind = 0};
    for (uint32_t i = 0; i < scan->n_markers; i++) {
        const marker_t *marker = &scan->markers[i];
        if (marker->kind == MARKER_LOST && marker->session == RESTORE_NOTE_SESSION)
            findings->restore = *marker;
        else if (marker->kind == MARKER_LOST || marker->kind == MARKER_UNSURE)
            buffer_add (&lost, marker, sizeof *marker);
    }

    blob_destroy (&findings->lost);
    findings->lost = markers_pack ((const void *) lost.bytes, lost.size / sizeof (marker_t));
    free (lost.bytes);
}

/* True if the scan has had no room for all markers of commits.  The markers of lost commits are read last, so
 * a list that ends with one of those has all the others. */
static bool s_is_flooded (const scan_t *scan)
{
    uint8_t last_kind = scan->n_markers > 0 ? scan->markers[scan->n_markers - 1].kind : MARKER_COMMITTED;
    return scan->truncated && last_kind != MARKER_LOST && last_kind != MARKER_UNSURE;
}

/* Reports a flood of markers, and names the session that has the most.  A client can insert any number of
 * markers for its own session.  They then cannot be compared with the log, as if their table were locked. The
 * scan lists them in the order of their sessions. */
static void s_set_flooded (database_t *self, const scan_t *scan)
{
    uint64_t session = 0;
    uint32_t most = 0;
    for (uint32_t i = 0, count = 0; i < scan->n_markers; i++) {
        bool is_same_session = i > 0 && scan->markers[i].session == scan->markers[i - 1].session;
        count = is_same_session ? count + 1 : 1;
        if (count > most) {
            most = count;
            session = scan->markers[i].session;
        }
    }

    work_done_t flood = {.is_blocked = true};
    error_set (&flood.error, TXC_ELIMIT,
               "it has too many markers, at least %" PRIu32 " of session %" PRIx64
               ". If that client has invented them, revoke its key, and delete them from txcoord.branch or "
               "txcoord_branch WHERE session = %" PRId64,
               most, session, (int64_t) session);
    s_set_blocked (self, &flood);
}

/* Keeps the lost commits for operators, and sends the other markers to the leader. */
static void s_report_markers (database_t *self, const scan_t *scan)
{
    s_keep_lost (&self->findings, scan);
    self->findings.truncated = scan->truncated;

    /* The participants of a three-phase commit can decide without the leader, which leaves a marker that the
     * log does not know.  Only their rows in the database explain such a marker.  Until these are read, it
     * would look like a commit that the log has lost. */
    if (!s_can_request (self) || !self->facts->has_rows)
        return;
    msg_t *request = s_request (self);
    request->sweep_request.has_markers = !s_is_flooded (scan);
    if (!request->sweep_request.has_markers) {
        self->findings.as_of_ms = self->requested_ms;
        return;
    }
    request->body = s_select (scan->markers, scan->n_markers,
                              KIND (MARKER_COMMITTED) | KIND (MARKER_PARTICIPANT) | KIND (MARKER_ONE_PHASE));
}

static bool s_lists (const scan_t *scan, const found_t *branch)
{
    for (uint32_t i = 0; i < scan->n_prepared; i++)
        if (scan->prepared[i].token == branch->token &&
            gtrid_equal (&scan->prepared[i].gtrid, &branch->gtrid))
            return true;
    return false;
}

/* Lists the leftovers anew if the basis has changed, and otherwise removes those that have ended.  Branches
 * that were prepared later are never added: under load there always are some, and the leader knows them. */
static void s_update_leftovers (database_t *self, const scan_t *scan)
{
    bool is_new = !basis_equal (&self->scan_basis, &self->facts->listed);
    const found_t *candidates = is_new ? scan->prepared : (const void *) self->leftovers.bytes;
    size_t count = is_new ? scan->n_prepared : self->leftovers.size / sizeof *candidates;
    buffer_t kept = {0};

    self->facts->listed = self->scan_basis;
    self->facts->leftover = (gtrid_t){0};
    for (size_t i = 0; i < count; i++) {
        const found_t *branch = &candidates[i];
        bool is_ours = branch->gtrid.cluster == self->cluster && branch->token != 0;
        if (is_new ? is_ours : s_lists (scan, branch)) {
            buffer_add (&kept, branch, sizeof *branch);
            self->facts->leftover = branch->gtrid;
        }
    }

    free (self->leftovers.bytes);
    self->leftovers = kept;
}

static bool s_has_branches (const database_t *self, const scan_t *scan)
{
    return scan->n_prepared > 0 || scan->n_open > 0 ||
           admission_oldest (self->context->admission[self->rm], self->rm) != NULL;
}

/* The scans of many idle databases would add up, so each of them waits longer, unless its next scan is
 * urgent. */
static void s_consider_rest (database_t *self, const scan_t *scan)
{
    const agent_config_t *config = &self->context->config;
    bool is_ordinary = self->scan_due_ms == self->scan_began_ms + config->sweep_ms;
    if (!is_ordinary || self->work.speaks_for_server || s_has_branches (self, scan))
        return;
    self->scan_due_ms = self->scan_began_ms + earlier_ms (2 * (uint64_t) config->sweep_ms, IDLE_SCAN_MOST_MS);

    /* The next scan of the markers follows a request to the leader.  If both come a little early, that scan
     * takes the place of a short one, and does not follow it at once. */
    uint64_t lead_ms = config->sweep_ms / 4;
    bool has_reported =
        self->work.read_markers && self->request_due_ms == self->context->now_ms + config->sweep_ms;
    if (has_reported && self->markers_due_ms > self->scan_due_ms) {
        self->request_due_ms -= lead_ms;
        self->markers_due_ms -= lead_ms;
    }
}

/* Gives the connection up if a neighbour needs it, and this database has nothing to end. */
static void s_consider_loan (database_t *self, const scan_t *scan)
{
    const context_t *context = self->context;
    if (s_has_branches (self, scan) || context->now_ms < self->loan_ms ||
        !servers_has_borrower (context, self->rm, scan))
        return;

    self->loan_ms = context->now_ms + LOAN_AGAIN_MS;
    s_lose_rm_state (self); /* No new branch may begin. */
    s_release (self, LENDING);
}

static database_news_t s_released (database_t *self)
{
    errinfo_t error;
    if (self->release == RESTORED) {
        error_set (&error, TXC_ENOTREADY, "txcoord's tables were restored, so the agent checks the database");
        return s_detach (self, &error, true);
    }
    if (self->release == NOT_CHOSEN) {
        error_set (&error, TXC_ELOCKED, "the coordinator has chosen another agent for this database");
        return s_detach (self, &error, true);
    }

    error_set (&error, TXC_EOVERLOAD,
               "the server is full, so the agent has given this connection to another database, which has "
               "prepared branches");
    database_news_t news = s_detach (self, &error, true);
    servers_plan_attach (self->context, self->rm, ATTACH_TRY, self->context->now_ms + LOAN_MS);
    return news;
}

static database_news_t s_scanned (database_t *self, const work_done_t *done)
{
    context_t *context = self->context;
    const scan_t *scan = &done->scan;
    uint64_t cluster = self->work.id.gtrid.cluster;
    bool is_first = self->state == ATTACHING || cluster != self->cluster;

    if (self->state == ATTACHING) {
        servers_plan_attach (context, self->rm, ATTACH_NONE, NEVER_MS);
        self->facts->attached = true;
        self->facts->lock = self->work.lock;
        self->gap_ms = context->now_ms;
        self->take_over = 0;
        s_set_last_error (self, NULL);
    }

    verification_scanned (self->verification, scan, is_first);

    self->state = IDLE;
    self->cluster = cluster;
    self->outlived = self->scan_rival;
    self->facts->database = scan->database;
    servers_resize (context, &self->work, scan);
    self->facts->logs_prepares = scan->logs_prepares;
    self->facts->needs_prepare = scan->needs_prepare;
    /* Only a commit through the leader waits for the proof that a replica has it. */
    self->facts->commits_alone = scan->commits_alone && (scan->may_split || !scan->is_replicated);
    self->secret = scan->secret;
    self->ends_sessions = scan->ends_sessions;
    memcpy (self->schema, scan->schema, sizeof self->schema);
    self->is_mariadb = scan->is_mariadb;
    self->schema_version = scan->schema_version;
    memcpy (self->facts->refusal, scan->refusal, sizeof self->facts->refusal);
    if (!done->is_blocked || scan->n_foreign > 0)
        self->n_foreign = scan->n_foreign;

    if (cluster != context->cluster) { /* The agent has learned its cluster during the scan. */
        self->scan_due_ms = context->now_ms;
        return DATABASE_NO_NEWS;
    }

    /* Only this agent moves the cursor, so somebody has restored the database.  A new lock makes the leader
     * and the open branches treat it as another copy. */
    if (!is_first && self->config->markers && !cursor_equal (&scan->cursor, &self->cursor)) {
        s_lose_rm_state (self);
        verification_repeat (self->verification);
        s_release (self, RESTORED);
        return DATABASE_NO_NEWS;
    }

    self->scanned_ms = self->scan_began_ms;
    s_update_leftovers (self, scan);
    if (self->config->markers)
        s_set_cursor (self, &scan->cursor);
    if (is_first)
        self->request_due_ms = context->now_ms;

    if (done->is_blocked)
        verification_blocked (self->verification);
    if (s_is_flooded (scan))
        s_set_flooded (self, scan);
    else if (self->work.read_markers || done->is_blocked)
        s_set_blocked (self, done);
    if (self->work.read_markers && !done->is_blocked)
        s_report_markers (self, scan);

    s_consider_rest (self, scan);
    s_consider_loan (self, scan);
    return is_first ? DATABASE_FIRST_SCAN : DATABASE_SCANNED;
}

static database_news_t s_swept (database_t *self, const work_done_t *done)
{
    if (done->status == WORK_LOST || done->connection_lost)
        return s_detach (self, &done->error, false);
    self->state = IDLE;
    if (self->work.id.gtrid.cluster != self->context->cluster)
        return DATABASE_NO_NEWS;

    s_set_blocked (self, done);
    if (done->is_blocked)
        verification_blocked (self->verification);
    if (done->status != WORK_OK) {
        /* RETRY: a listed branch is still prepared, or the cursor has moved.  The next scan finds either. */
        if (done->status != WORK_RETRY)
            s_set_last_error (self, &done->error);
        msg_destroy (&self->order);
        return DATABASE_NO_NEWS;
    }

    if (self->facts->rm_state != RM_STATE_REJECTED)
        s_set_last_error (self, NULL);
    if (done->op == WORK_SWEEP)
        s_set_cursor (self, &self->work.to);
    if (done->op == WORK_HOLD)
        verification_hold_written (self->verification, &self->work.to);
    if (!self->order)
        return DATABASE_NO_NEWS;

    if (done->op == WORK_VERIFY)
        s_take_step (self, verification_checked (self->verification, self->order, done->copy));
    else if (done->op == WORK_HOLD && self->work.to.gap)
        s_sweep_order (self);
    else
        s_order_done (self);
    return DATABASE_NO_NEWS;
}

database_news_t database_work_done (database_t *self, const work_done_t *done)
{
    ASSERT (self->state != DETACHED && self->state != IDLE && done->op == self->work.op);
    self->facts->scanning = false;
    if (self->state == SWEEPING)
        return s_swept (self, done);
    if (self->state == RELEASING)
        return s_released (self);

    if (self->state == ATTACHING)
        servers_attach_ended (self->context, self->rm,
                              done->status != WORK_OK && done->error.code == TXC_ELOCKED);
    if (done->status != WORK_OK)
        return s_detach (self, &done->error, done->status != WORK_LOST);
    return s_scanned (self, done);
}

uint64_t database_work_began_ms (const database_t *self)
{
    return self->scan_began_ms;
}

/* Returns when the last scan that has succeeded began. */
uint64_t database_scan_began_ms (const database_t *self)
{
    return self->scanned_ms;
}

/* --- time ---------------------------------------------------------------------------------------- */

uint64_t database_next_ms (const database_t *self)
{

    if (self->state != IDLE)
        return NEVER_MS;
    if (self->order || self->repair.pending)
        return self->context->now_ms;
    return s_can_request (self) ? earlier_ms (self->scan_due_ms, self->request_due_ms) : self->scan_due_ms;
}

void database_tick (database_t *self)
{
    s_advance (self);
}

void database_hurry (database_t *self)
{
    const rm_facts_t *facts = self->facts;
    basis_t basis = context_basis (self->context, self->rm);
    bool is_clear = basis_equal (&basis, &facts->listed) && gtrid_is_none (&facts->leftover);
    if (facts->attached && !is_clear)
        self->scan_due_ms = earlier_ms (self->scan_due_ms, self->scan_began_ms + HURRIED_SCAN_MS);
}

void database_search (database_t *self)
{
    if (self->facts->attached && !self->config->service)
        self->scan_due_ms = earlier_ms (self->scan_due_ms, self->scan_began_ms + SEARCH_SCAN_MS);
}

/* --- operators ----------------------------------------------------------------------------------- */

void database_look (database_t *self)
{
    self->request_due_ms = self->markers_due_ms = self->context->now_ms;
    s_scan_soon (self);
}

static void s_release_marker (repair_t *repair, marker_t marker)
{
    marker.kind = MARKER_REPAIRED;
    buffer_add (&repair->markers, &marker, sizeof marker);
}

static void s_release_markers (repair_t *repair, const blob_t *markers, size_t max)
{
    for (size_t i = 0; i < markers_count (markers) && i < max; i++)
        s_release_marker (repair, markers_at (markers, i));
}

void database_repaired (database_t *self)
{
    ASSERT (self->facts->rm_state == RM_STATE_ACCEPTED);
    if (!self->config->markers)
        return;
    self->repair.pending = true;
    verification_accept (self->verification);

    /* An operator repairs only the commits that were shown.  A restore is acknowledged as a whole, and its
     * note stays as long as any of its lost commits. */
    const findings_t *findings = &self->findings;
    s_release_markers (&self->repair, findings->lost, findings->restore.kind ? SIZE_MAX : LOST_LISTED_MAX);
    s_release_markers (&self->repair, findings->unlogged, LOST_LISTED_MAX);
    if (findings->restore.kind && !findings->truncated)
        s_release_marker (&self->repair, findings->restore);
    s_forget_findings (self);
    database_look (self);
}

int database_objection (const database_t *self)
{
    if (self->facts->refusal[0])
        return TXC_ECONFIG;
    return self->facts->objection.code;
}

void database_describe (const database_t *self, rm_entry_t *entry)
{
    const context_t *context = self->context;
    const rm_facts_t *facts = self->facts;
    entry->database = facts->database;
    entry->secret = self->secret;
    entry->ends_sessions = self->ends_sessions;
    memcpy (entry->schema, self->schema, sizeof entry->schema);
    entry->is_mariadb = self->is_mariadb;
    entry->schema_version = self->schema_version;
    entry->needs_prepare = facts->needs_prepare;
    entry->commits_alone = facts->commits_alone;
    entry->foreign = self->n_foreign;
    memcpy (entry->rm, self->config->name, sizeof entry->rm);
    entry->statement_size = self->config->statement_size;
    entry->markers = self->config->markers;
    entry->last_resource = self->config->last_resource;
    entry->no_snapshots = !self->config->snapshots;

    entry->up = facts->attached && context->stop_state < STOP_LEAVING;
    entry->lock = facts->attached && context->stop_state < STOP_STOPPED ? facts->lock : 0;
    bool has_left = context->stop_state >= STOP_LEAVING && context_serves (context, self->rm);
    if (has_left && !admission_oldest (context->admission[self->rm], self->rm))
        entry->left = context->config.incarnation;

    entry->cursor = self->cursor;
    entry->has_cursor = self->cluster != 0 && self->config->markers;
    bool is_lasting = facts->last_error.code == TXC_ECONFIG || facts->last_error.code == TXC_ELOCKED;
    entry->code = !facts->attached && is_lasting ? facts->last_error.code : TXC_OK;

    if (entry->up)
        entry->code = database_objection (self);
    entry->is_held = entry->up && facts->objection.code == TXC_ECONFIG;
    const char *reason = facts->refusal[0] && !entry->is_held ? facts->refusal : facts->objection.text;
    if (entry->up && reason[0]) {
        copy_text (entry->last_error, sizeof entry->last_error, reason);
        return;
    }

    /* An error that comes from the leader is not sent back to it. */
    bool is_from_leader = facts->last_error.code == TXC_ELOGLOSS || (facts->attached && facts->is_refused);
    if (facts->last_error.code == TXC_OK || is_from_leader)
        return;
    memcpy (entry->last_error, facts->last_error.text, sizeof entry->last_error);
    entry->last_error_ms = self->context->now_ms - self->last_error_ms;
}

static uint64_t s_ago_ms (const database_t *self, uint64_t then_ms)
{
    return then_ms == NEVER_MS ? UINT64_MAX : self->context->now_ms - then_ms;
}

void database_view (const database_t *self, database_view_t *view)
{
    bool is_held = self->facts->attached && self->facts->objection.code == TXC_ECONFIG;
    *view = (database_view_t){.permits = admission_capacity (self->context->admission[self->rm]),
                              .queue = self->facts->queue,
                              .attached = self->facts->attached,
                              .locked_out = self->facts->last_error.code == TXC_ELOCKED,
                              .is_full = self->facts->last_error.code == TXC_EOVERLOAD,
                              .rm_state = self->facts->rm_state,
                              .last_error = self->facts->last_error.text,
                              .cursor = self->cursor,
                              .is_verified = verification_is_done (self->verification),
                              .hold = is_held ? self->facts->objection.text : "",
                              .gap_ms = s_ago_ms (self, self->gap_ms),
                              .scanned_ms = s_ago_ms (self, self->scanned_ms),
                              .swept_ms = s_ago_ms (self, self->findings.as_of_ms),
                              .lost = self->findings.lost,
                              .unlogged = self->findings.unlogged,
                              .restore = self->findings.restore,
                              .truncated = self->findings.truncated};
}
