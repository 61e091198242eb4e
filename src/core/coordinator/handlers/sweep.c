/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.c - lists the due markers of a database, and checks its cursor and its other markers.
 *
 * A sweep changes nothing unless the database still has the cursor for which the list was made.  Otherwise
 * a repeated sweep would find no markers, and call every commit lost.
 *
 * Maintenance can queue for the table of the markers behind a prepared branch.  The check of the log would
 * then wait for the maintenance, and the branch for the check.  So the agent reports such a database as
 * blocked, and its branches wait only for the checks of all other databases.  A database with too many
 * unswept markers counts as blocked, too.
 *
 * While a marker questions the log, the leader cannot abort its transaction.  If another branch is
 * missing, the waiting program is told "mixed" without a record, which would hide the sign of an older
 * log.
 */
#include "core/coordinator/handlers/sweep.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/protocol/markers.h"
#include "core/coordinator/context.h"
#include "core/coordinator/handlers/expected.h"
#include "core/coordinator/handlers/verdict.h"
#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/barriers.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/sessions.h"

enum {
    HEURISTICS_MAX = 64 /* Heuristic records for one request; the next request reports the other markers */
};

/* One request of the chosen agent, while it is answered. */
typedef struct s_sweep {
    leadership_t *leadership;
    const msg_t *request;
    const state_rm_t *rm;
    database_check_t *database;
    uint64_t rival;  /* see SWEEP */
    buffer_t answer; /* the markers for the body of SWEEP */
    cursor_t to;
    bool more, has_forgotten;
} s_sweep_t;

static void s_add (s_sweep_t *sweep, marker_t marker, marker_kind_t kind)
{
    marker.kind = (uint8_t) kind;
    buffer_add (&sweep->answer, &marker, sizeof marker);
}

static marker_t s_marker_of (const past_t *past)
{
    return (marker_t){.session = past->session,
                      .n = past->n,
                      .token = past->token,
                      .letter = (char) (MODE_2PC + past->letter)};
}

/* --- the cursor ---------------------------------------------------------------------- */

/* Returns the slot up to which this log is the one that the cursor has followed. */
static uint64_t s_slot_in_log (const state_t *log, const cursor_t *cursor)
{
    return cursor->epoch.round == 0 ? 0 : state_common_slot (log, cursor->epoch, cursor->slot);
}

/* Compares the request's cursor with the log, and notes where it is in this log. */
static void s_check_cursor (s_sweep_t *sweep)
{
    const state_t *log = sweep->leadership->state;
    const cursor_t *cursor = &sweep->request->sweep_request.cursor;
    database_check_t *database = sweep->database;
    bool is_new = cursor->epoch.round == 0;
    database->swept_slot = s_slot_in_log (log, cursor);
    sweep->has_forgotten = state_has_forgotten_after (log, sweep->rm->rm, database->swept_slot);
    database->gap = cursor->gap || sweep->has_forgotten;

    bool is_in_log = is_new || cursor->slot < state_followed (log, cursor->epoch);
    if (!is_in_log && epoch_compare (cursor->epoch, log->lost_epoch) >= 0) {
        database->check = CHECK_FAILED_CURSOR;
        database->lacks_position = state_position (cursor->epoch, database->swept_slot);
        sweep->leadership->context->log_is_suspect = true;
        error_set (&database->error, TXC_ELOGLOSS,
                   "the coordinator's log is an older copy: it lacks slot %" PRIu64 " of epoch %" PRIu64
                   ".%" PRIu32 ", which %s has seen",
                   cursor->slot, cursor->epoch.round, cursor->epoch.replica, sweep->rm->rm);
        return;
    }

    /* A marker is judged anew only after a sweep of this leader, which a restored database must repeat. */
    bool has_gone_back = epoch_compare (cursor->epoch, sweep->leadership->context->epoch) != 0;
    if (database->check == CHECK_FAILED_CURSOR || (database->check == CHECK_FAILED_MARKER && has_gone_back))
        database->check = CHECK_RUNNING;
}

/* --- markers that are due --------------------------------------------------------------- */

static void s_collect (void *arg, const past_t *past)
{
    buffer_add (arg, past, sizeof *past);
}

static marker_kind_t s_kind_of (const state_t *log, const state_rm_t *rm, const past_t *past)
{
    if (past->due == DUE_HEURISTIC)
        return MARKER_HEURISTIC;
    if (past->due == DUE_UNSURE)
        return MARKER_UNSURE;
    return state_may_lack_marker (log, rm, past->session, past->slot) ? MARKER_UNSURE : MARKER_COMMITTED;
}

/* True if the agent has missed this branch of a three-phase commit, and nobody knows whether it had written.
 * The sweep calls it perhaps lost, but no new branch may build on the copy without consent. */
static bool s_is_missed_participant (const state_t *log, const state_rm_t *rm, const past_t *past)
{
    marker_t marker = s_marker_of (past);
    return past->due == DUE_UNSURE && marker_gtrid (&marker, log->cluster).mode == MODE_3PC &&
           !state_may_lack_marker (log, rm, past->session, past->slot);
}

/* Lists the due markers after the cursor.  The list ends with a whole slot, because the cursor cannot point
 * into one. */
static void s_list_due (s_sweep_t *sweep)
{
    const state_t *log = sweep->leadership->state;
    buffer_t found = {0};
    history_each_due (&log->history, sweep->rm->number, sweep->database->swept_slot, SWEEP_MAX, s_collect,
                      &found);
    past_t *due = (past_t *) (void *) found.bytes;
    size_t count = found.size / sizeof *due;

    if (count > 0)
        qsort (due, count, sizeof *due, past_by_slot);
    sweep->more = count > SWEEP_MAX;
    if (sweep->more) {
        count = SWEEP_MAX;
        while (due[count - 1].slot == due[SWEEP_MAX].slot)
            count--; /* a slot has at most BRANCHES_MAX due entries */
        sweep->to.slot = due[count - 1].slot;
    }

    for (size_t i = 0; i < count; i++) {
        s_add (sweep, s_marker_of (&due[i]), s_kind_of (log, sweep->rm, &due[i]));
        if (sweep->request->sweep_request.verifies && s_is_missed_participant (log, sweep->rm, &due[i]))
            s_add (sweep, s_marker_of (&due[i]), MARKER_EXPECTED);
    }
    free (found.bytes);
}

/* --- markers that the database has ------------------------------------------------------- */

typedef struct s_row {
    marker_t marker;
    uint8_t verdict; /* marker_verdict_t */
    bool is_due;
} s_row_t;

typedef struct s_rows {
    s_row_t *rows; /* sorted */
    size_t count;
} s_rows_t;

static int s_by_key (const void *left, const void *right)
{
    const marker_t *a = &((const s_row_t *) left)->marker, *b = &((const s_row_t *) right)->marker;
    if (a->session != b->session)
        return history_order (a->session, b->session);
    if (a->n != b->n)
        return history_order (a->n, b->n);
    return history_order (a->token, b->token);
}

static void s_note_due (void *arg, const past_t *past)
{
    const s_rows_t *rows = arg;
    s_row_t key = {.marker = s_marker_of (past)};
    s_row_t *row = bsearch (&key, rows->rows, rows->count, sizeof key, s_by_key);
    if (row)
        row->is_due = true;
}

static gtrid_t s_gtrid_of (const s_sweep_t *sweep, const s_row_t *row)
{
    return marker_gtrid (&row->marker, sweep->leadership->state->cluster);
}

/* Returns the request's markers of commits, each with its verdict.  The caller frees the rows. */
static s_rows_t s_judge (const s_sweep_t *sweep)
{
    const blob_t *body = sweep->request->body;
    s_rows_t rows = {.rows = mem_calloc (markers_count (body) + 1, sizeof *rows.rows)};
    for (size_t i = 0; i < markers_count (body); i++) {
        marker_t marker = markers_at (body, i);
        if (marker.kind == MARKER_COMMITTED || marker.kind == MARKER_PARTICIPANT)
            rows.rows[rows.count++].marker = marker;
    }
    if (rows.count == 0)
        return rows;

    qsort (rows.rows, rows.count, sizeof *rows.rows, s_by_key);
    history_each_due (&sweep->leadership->state->history, sweep->rm->number, sweep->database->swept_slot,
                      SIZE_MAX, s_note_due, &rows);

    for (size_t i = 0; i < rows.count; i++) {
        s_row_t *row = &rows.rows[i];
        gtrid_t gtrid = s_gtrid_of (sweep, row);
        if (row->is_due) {
            row->verdict = VERDICT_WAIT;
            continue;
        }
        row->verdict = (uint8_t) verdict_of_marker (sweep->leadership, &gtrid, sweep->rm->rm,
                                                    row->marker.token, sweep->database->gap);
        if (row->verdict == VERDICT_UNEXPLAINED && row->marker.kind == MARKER_PARTICIPANT)
            row->verdict = (uint8_t) verdict_of_participant (sweep->leadership, &gtrid);
    }
    return rows;
}

static void s_question (s_sweep_t *sweep, const s_row_t *row)
{
    char text[GTRID_MAX + 1];
    database_check_t *database = sweep->database;
    database->check = CHECK_FAILED_MARKER;
    database->unexplained = s_gtrid_of (sweep, row);
    database->token = row->marker.token;

    /* The number of a session is also a position in the log, which grows even across a restore
     * (state_number). */
    database->lacks_position = row->marker.session;
    error_set (
        &database->error, TXC_ELOGLOSS,
        "%s has committed %s, which the log lacks: it was committed by hand, or the log is an older copy",
        sweep->rm->rm, gtrid_format (&database->unexplained, text));
}

static void s_accept_or_question (s_sweep_t *sweep, const s_rows_t *rows)
{
    database_check_t *database = sweep->database;
    bool must_learn = false;
    database->n_unexplained = 0;
    for (size_t i = 0; i < rows->count && database->n_unexplained < UNEXPLAINED_MAX; i++) {
        const s_row_t *row = &rows->rows[i];
        if (row->verdict == VERDICT_UNLEARNED)
            must_learn = true;
        if (row->verdict != VERDICT_UNEXPLAINED)
            continue;

        if (database->n_unexplained == 0)
            s_question (sweep, row);
        database->unexplained_tokens[database->n_unexplained++] = row->marker.token;
    }

    if (database->n_unexplained == 0)
        database->check = must_learn ? CHECK_RUNNING : CHECK_PASSED;
}

/* Handles the markers that no sweep would delete.  A commit by hand gets a Heuristic record, which makes its
 * marker due.  A marker without an outcome is listed for operators. */
static void s_report (s_sweep_t *sweep, const s_rows_t *rows)
{
    bool is_accepted = sweep->database->check == CHECK_PASSED;
    uint32_t heuristics = 0;
    for (size_t i = 0; i < rows->count; i++) {
        const s_row_t *row = &rows->rows[i];
        gtrid_t gtrid = s_gtrid_of (sweep, row);
        marker_verdict_t verdict = row->verdict;
        if (verdict == VERDICT_UNEXPLAINED && is_accepted) /* the branch has committed after the check */
            verdict = verdict_presumed (sweep->leadership, &gtrid);

        /* A participant's marker is not listed while the log can still learn its commit.  An operator could
         * delete a listed marker, and phase 2 would then miss it. */
        bool may_still_be_reported = row->marker.kind == MARKER_PARTICIPANT &&
                                     sweep->leadership->three_phase->may_learn (sweep->leadership, &gtrid);
        if (verdict == VERDICT_UNEXPLAINED || (verdict == VERDICT_UNLOGGED && !may_still_be_reported))
            s_add (sweep, row->marker, MARKER_UNLOGGED);
        else if (verdict == VERDICT_HEURISTIC && is_accepted && heuristics++ < HEURISTICS_MAX)
            heuristic_propose (sweep->leadership, &gtrid, sweep->rm->rm, row->marker.token, HEUR_COMMITTED,
                               "the database has its marker", WITNESS_MARKER);
    }
}

/* The marker of a one-phase commit tells its outcome, so it stays while anybody may ask. */
static void s_list_one_phase (s_sweep_t *sweep)
{
    const blob_t *body = sweep->request->body;
    for (size_t i = 0; i < markers_count (body); i++) {
        marker_t marker = markers_at (body, i);
        if (marker.kind != MARKER_ONE_PHASE)
            continue;

        /* In the answer, such an entry is a bound: the agent may delete the session's one-phase markers below
         * n. */
        marker.n = sessions_markers_kept_from (sweep->leadership->sessions, marker.session);
        s_add (sweep, marker, MARKER_ONE_PHASE);
    }
}

static void s_take_markers (s_sweep_t *sweep)
{
    s_rows_t rows = s_judge (sweep);
    bool is_current =
        epoch_compare (sweep->request->sweep_request.cursor.epoch, sweep->leadership->context->epoch) == 0;
    if (is_current && sweep->database->check != CHECK_PASSED)
        s_accept_or_question (sweep, &rows);
    s_report (sweep, &rows);
    free (rows.rows);
}

/* --- the request --------------------------------------------------------------------------- */

static msg_t *s_reply (leadership_t *self, const msg_t *request, rm_state_t rm_state, const errinfo_t *error)
{
    msg_t *reply = update_message (self->context->update, MSG_SWEEP, request->route);
    reply->epoch = self->context->epoch;
    memcpy (reply->rm, request->rm, sizeof reply->rm);
    reply->sweep.lock = request->sweep_request.lock;
    reply->sweep.rm_state = (uint8_t) rm_state;
    reply->sweep.era = snapshots_era (self->snapshots);
    reply->sweep.from = reply->sweep.to = request->sweep_request.cursor;
    if (error) {
        errinfo_t *copy = update_alloc (self->context->update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
    }
    return reply;
}

/* has_table: the database has a table of markers.  has_markers: this request lists the table's rows. */
static void s_answer (s_sweep_t *sweep, bool has_table)
{
    leadership_t *self = sweep->leadership;
    database_check_t *database = sweep->database;
    const msg_sweep_request_t *request = &sweep->request->sweep_request;
    bool has_markers = request->has_markers;
    s_check_cursor (sweep);
    if (database->check == CHECK_RUNNING && request->is_blocked)
        database->check = CHECK_BLOCKED;

    if (has_table && has_markers)
        s_take_markers (sweep);
    if (!has_table && database->check != CHECK_FAILED_CURSOR) {
        database->check = CHECK_PASSED;
        database->gap = false;
    }

    bool is_rejected = database->check == CHECK_FAILED_CURSOR;
    rm_state_t rm_state = databases_rm_state (self->databases, sweep->rm->rm);
    sweep->to =
        (cursor_t){.epoch = self->context->epoch, .slot = self->state->applied_slot, .gap = database->gap};
    if (has_table && !is_rejected)
        s_list_due (sweep);
    if (request->verifies && !is_rejected && !sweep->more)
        expected_list (self, sweep->rm, s_slot_in_log (self->state, &request->accepted), &sweep->answer);
    if (has_markers && rm_state_gets_orders (rm_state) && !sweep->more)
        s_list_one_phase (sweep);

    msg_t *reply =
        s_reply (self, sweep->request, rm_state, database_has_failed (database) ? &database->error : NULL);
    reply->sweep.rival = sweep->rival;
    if (!is_rejected)
        reply->sweep.to = sweep->to;
    reply->sweep.more = sweep->more;
    reply->sweep.has_forgotten = sweep->has_forgotten;
    reply->sweep.is_accepted = request->verifies && database->consent.lock == request->lock;
    reply->sweep.has_markers = has_markers;
    reply->body = markers_pack ((const marker_t *) (void *) sweep->answer.bytes,
                                sweep->answer.size / sizeof (marker_t));
}

/* True if the cursor shows a leadership that is not below this one, and that this log does not have. */
static bool s_is_ahead (const leadership_t *self, const cursor_t *cursor)
{
    int order = epoch_compare (cursor->epoch, self->context->epoch);
    return order > 0 || (order == 0 && cursor->slot > self->state->applied_slot);
}

/* True if the log has found a reason to doubt the copy since its agent has verified it.  The answer STANDBY
 * makes the agent verify again. */
static bool s_is_verification_stale (const leadership_t *self, const state_rm_t *rm,
                                     const msg_sweep_request_t *request)
{
    return request->is_verified && s_slot_in_log (self->state, &request->cursor) < rm->doubt_slot;
}

/* Notes the copy that is served from now on.  Returns true if it may be another one than before. */
static bool s_take_copy (const s_sweep_t *sweep, const rm_entry_t *offer)
{
    database_check_t *database = sweep->database;
    bool is_new_lock = database->lock != offer->lock;
    if (is_new_lock) /* This can be another server, with other standbys. */
        database->replicated_slot = 0;
    database->lock = offer->lock;
    database->identity = offer->database;

    /* A consent covers one verification, and no later loss under the same lock. */
    bool is_recorded = sweep->leadership->state->applied_slot >= database->consent.slot;
    if (is_recorded && !sweep->request->sweep_request.verifies)
        database->consent = (consent_t){};
    return is_new_lock;
}

void sweep_request (leadership_t *self, const msg_t *request)
{
    ASSERT (request->type == MSG_SWEEP_REQUEST);
    if (!request->sweep_request.lock || !markers_are_valid (request->body)) {
        context_reject (self->context, request, "the request has no lock, or its markers are not valid");
        return;
    }

    const known_agent_t *agent = agents_holder (self->agents, request->rm, request->sweep_request.lock);
    if (!agent) {
        s_reply (self, request, RM_STATE_STANDBY, NULL);
        return;
    }

    agents_heard (self->agents, agent->name, request->rm, &request->sweep_request.cursor);
    const rm_entry_t *offer = agents_offer (agent, request->rm);
    const state_rm_t *rm = state_rm (self->state, request->rm);
    uint64_t rival = databases_compare_locks (self->databases, agent, offer, request->sweep_request.outlived);

    errinfo_t error;
    bool needs_consent = agents_needs_consent (self->agents, agent, offer, &error);
    if (!rm || strcmp (rm->agent, agent->name) != 0 || rm->database != offer->database || needs_consent) {
        databases_consider (self->databases, agent);
        s_reply (self, request, RM_STATE_STANDBY, needs_consent ? &error : NULL)->sweep.rival = rival;
        return;
    }

    if (s_is_ahead (self, &request->sweep_request.cursor)) {
        context_campaign_above (self->context, request, request->sweep_request.cursor.epoch);
        return;
    }

    if (s_is_verification_stale (self, rm, &request->sweep_request)) {
        s_reply (self, request, RM_STATE_STANDBY, nullptr)->sweep.rival = rival;
        return;
    }

    rm_state_t before = databases_rm_state (self->databases, rm->rm);
    s_sweep_t sweep = {.leadership = self,
                       .request = request,
                       .rm = rm,
                       .rival = rival,
                       .database = databases_for_sweep (self->databases, rm)};
    if (s_take_copy (&sweep, offer) && offer->markers)
        votes_void_all (self, rm->rm);
    s_answer (&sweep, offer->markers);
    free (sweep.answer.bytes);

    rm_state_t after = databases_rm_state (self->databases, rm->rm);
    bool serving_has_changed = rm_state_serves (after) != rm_state_serves (before);
    bool rejection_has_changed = (after == RM_STATE_REJECTED) != (before == RM_STATE_REJECTED);
    if (serving_has_changed || rejection_has_changed)
        sessions_announce_directory (self->sessions);

    if (!rm_state_gets_orders (after))
        return;
    barriers_review (self->barriers, rm);
    if (after != before)
        votes_wake (self, rm->rm);
    if (after != before || request->sweep_request.has_markers)
        orders_ask_unseen (self, rm->rm);
}
