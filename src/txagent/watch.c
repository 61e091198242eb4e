/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/watch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "daemon/report.h"

void watch_init (watch_t *self, const char *rm)
{
    *self = (watch_t){.rm = rm, .rm_state = RM_STATE_STANDBY};
}

void watch_fini (watch_t *self)
{
    free (self->foreign.bytes);
    free (self->others.bytes);
    free (self->suspects.bytes);
    free (self->sessions.bytes);
}

uint64_t watch_session_of (const watch_t *self, const branch_id_t *id)
{
    const enlisted_session_t *sessions = ARRAY_OF (enlisted_session_t, self->sessions);
    for (uint32_t i = 0; i < ARRAY_COUNT (enlisted_session_t, self->sessions); i++)
        if (branch_id_equal (&sessions[i].id, id))
            return sessions[i].session;
    return 0;
}

size_t watch_count (const blob_t *markers, marker_kind_t kind)
{
    size_t count = 0;
    for (size_t i = 0; i < markers_count (markers); i++)
        if (markers_at (markers, i).kind == kind)
            count++;
    return count;
}

/* --- the results of the recovery worker --------------------------------------------------- */

/* Stores the text, and returns true if it differs from the stored one. */
static bool s_is_news (char stored[TEXT_MAX + 1], const char *text)
{
    bool differs = strcmp (stored, text) != 0;
    copy_text (stored, TEXT_MAX + 1, text);
    return differs;
}

static bool s_is_same (const found_t *a, const found_t *b)
{
    return a->token == b->token && gtrid_equal (&a->gtrid, &b->gtrid);
}

/* Returns a branch of the new list that the last scan has listed too, or NULL. */
static const listed_t *s_staying (const watch_t *self, const buffer_t *list)
{
    const listed_t *before = ARRAY_OF (listed_t, self->foreign), *now = ARRAY_OF (listed_t, *list);
    for (uint32_t i = 0; i < ARRAY_COUNT (listed_t, *list); i++)
        for (uint32_t k = 0; k < ARRAY_COUNT (listed_t, self->foreign); k++)
            if (s_is_same (&now[i].found, &before[k].found))
                return &now[i];
    return NULL;
}

/* Another cluster that is running can share the database.  Its branches are prepared only for a moment, so
 * the warning needs a branch that two scans in a row have listed. */
static void s_tell_foreign (watch_t *self, const buffer_t *list)
{
    char gtrid[GTRID_MAX + 1];
    const listed_t *branch = s_staying (self, list);
    if (branch && !self->has_foreign)
        report_line (
            REPORT_WARNING, NULL,
            "resource manager %s has %u prepared branches of another cluster, which keep their locks. "
            "txctl in-doubt lists them. If that cluster is gone, end each by hand, for example: txctl "
            "resolve %s",
            self->rm, ARRAY_COUNT (listed_t, *list), gtrid_format (&branch->found.gtrid, gtrid));
    self->has_foreign = branch != NULL;
}

/* Keeps the suspects of a scan, and warns of one that two scans in a row have listed.  A true branch is a
 * suspect if it has ended during the scan, but then the next scan does not list it. */
static void s_take_suspects (watch_t *self, buffer_t *list)
{
    char gtrid[GTRID_MAX + 1];
    const suspect_t *before = ARRAY_OF (suspect_t, self->suspects);
    const suspect_t *now = ARRAY_OF (suspect_t, *list);
    const suspect_t *forged = NULL;
    for (uint32_t i = 0; i < ARRAY_COUNT (suspect_t, *list) && !forged; i++)
        for (uint32_t k = 0; k < ARRAY_COUNT (suspect_t, self->suspects); k++)
            if (s_is_same (&now[i].found, &before[k].found))
                forged = &now[i];

    if (forged && !self->forged)
        report_line (REPORT_WARNING, NULL,
                     "resource manager %s: a transaction is prepared as %s, but lacks the marker, and is "
                     "ignored: see txctl status",
                     self->rm, gtrid_format (&forged->found.gtrid, gtrid));
    self->forged = forged;
    array_move (&self->suspects, list);
}

static void s_tell_unsafe (watch_t *self, const char *refusal)
{
    if (!s_is_news (self->unsafe, refusal))
        return;
    if (*refusal)
        report_line (REPORT_ERROR, NULL, "resource manager %s refuses new transactions: %s", self->rm,
                     refusal);
    else
        report_line (REPORT_NOTICE, NULL, "resource manager %s takes new transactions again", self->rm);
}

static void s_scanned (watch_t *self, item_t *item)
{
    if (s_is_news (self->scan_error, ""))
        report_line (REPORT_NOTICE, NULL, "resource manager %s: %s", self->rm,
                     self->is_locked_out ? "this agent has taken the lock in the database" : "served again");
    self->is_locked_out = false;
    s_tell_unsafe (self, item->done.scan.refusal);

    /* A scan that cannot read the markers cannot tell which of the server's branches are in this database,
     * and drops them.  So its empty list proves nothing. */
    if (!item->done.is_blocked || item->foreign.size > 0) {
        s_tell_foreign (self, &item->foreign);
        array_move (&self->foreign, &item->foreign);
    }

    s_take_suspects (self, &item->suspects);
    array_move (&self->others, &item->others);
    array_move (&self->sessions, &item->sessions);
}

static void s_scan_failed (watch_t *self, const work_done_t *done)
{
    bool was_locked_out = self->is_locked_out;
    bool is_news = s_is_news (self->scan_error, done->error.text);
    self->is_locked_out = done->error.code == TXC_ELOCKED;

    /* The lists of the last scan may no longer be true. */
    self->foreign.size = self->others.size = self->sessions.size = self->suspects.size = 0;
    self->forged = NULL;

    if (self->is_locked_out && !was_locked_out)
        report_line (REPORT_NOTICE, NULL, "resource manager %s: this agent waits as a standby: %s", self->rm,
                     done->error.text);
    else if (!self->is_locked_out && is_news)
        report_line (REPORT_ERROR, NULL, "resource manager %s: %s%s", self->rm,
                     done->status == WORK_LOST ? "" : "not served: ", done->error.text);
}

static void s_swept (watch_t *self, const work_done_t *done)
{
    /* A plain RETRY is no error: a listed branch is still prepared, and the core commits it first. */
    if (done->status == WORK_RETRY && !done->is_blocked)
        return;
    if (!s_is_news (self->sweep_error, done->error.text))
        return;

    if (done->status == WORK_OK)
        report_line (REPORT_NOTICE, NULL, "resource manager %s: the sweep of its markers works again",
                     self->rm);
    else
        report_line (REPORT_ERROR, NULL, "resource manager %s: cannot sweep its markers: %s", self->rm,
                     done->error.text);
}

void watch_result (watch_t *self, item_t *item)
{
    if (work_is_of_sweep (item->done.op))
        s_swept (self, &item->done);
    else if (item->done.status == WORK_OK)
        s_scanned (self, item);
    else
        s_scan_failed (self, &item->done);
}

/* --- the core's view ---------------------------------------------------------------- */

static void s_tell_rm_state (watch_t *self, const database_view_t *view)
{
    uint8_t before = self->rm_state;
    self->rm_state = view->rm_state;
    if (view->rm_state == before)
        return;

    bool had_objected = before == RM_STATE_REJECTED || before == RM_STATE_QUESTIONED;
    if (view->rm_state == RM_STATE_REJECTED)
        report_line (REPORT_ERROR, NULL,
                     "resource manager %s rejects the coordinator's log: %s; see txctl status", self->rm,
                     view->last_error);
    else if (view->rm_state == RM_STATE_QUESTIONED)
        report_line (REPORT_ERROR, NULL,
                     "resource manager %s has a commit that the coordinator's log lacks: see txctl status",
                     self->rm);
    else if (view->rm_state == RM_STATE_ACCEPTED)
        report_line (had_objected ? REPORT_NOTICE : REPORT_INFO, NULL,
                     "resource manager %s accepts the coordinator's log", self->rm);
    else if (view->rm_state == RM_STATE_BLOCKED)
        report_line (REPORT_WARNING, NULL, "resource manager %s cannot check the coordinator's log yet: %s",
                     self->rm, view->last_error);
    else if (view->rm_state == RM_STATE_CHECKING)
        report_line (REPORT_INFO, NULL,
                     "resource manager %s: the coordinator compares its log with the database", self->rm);
    else if (view->attached) /* otherwise the failed scan has told the reason */
        report_line (REPORT_NOTICE, NULL,
                     "resource manager %s: the coordinator has not chosen this agent%s%s", self->rm,
                     view->last_error[0] ? ": " : "", view->last_error);
}

/* The leader gives a reason if it can never choose this agent, so that an operator must act. */
static void s_tell_refusal (watch_t *self, const database_view_t *view)
{
    if (view->rm_state != RM_STATE_STANDBY)
        self->refusal[0] = '\0';
    else if (view->attached && view->last_error[0] && s_is_news (self->refusal, view->last_error))
        report_line (REPORT_ERROR, NULL, "resource manager %s: the coordinator refuses this agent: %s",
                     self->rm, view->last_error);
}

static void s_tell_lost (watch_t *self, const database_view_t *view)
{
    size_t n_lost = markers_count (view->lost), n_unlogged = markers_count (view->unlogged);
    if (n_lost > self->n_lost)
        report_line (
            REPORT_ERROR, NULL,
            "resource manager %s lacks %zu committed transactions, and may lack %zu more; run txctl lost %s",
            self->rm, watch_count (view->lost, MARKER_LOST), watch_count (view->lost, MARKER_UNSURE),
            self->rm);

    if (n_unlogged > self->n_unlogged)
        report_line (
            REPORT_ERROR, NULL,
            "resource manager %s has %zu commits for which the coordinator's log has no outcome; run txctl "
            "lost %s",
            self->rm, n_unlogged, self->rm);

    if (view->cursor.gap && !self->gap)
        report_line (
            REPORT_ERROR, NULL,
            "resource manager %s is older than the coordinator's history, so it may lack commits that "
            "nobody can list; run txctl lost %s",
            self->rm, self->rm);

    self->n_lost = n_lost;
    self->n_unlogged = n_unlogged;
    self->gap = view->cursor.gap;
}

static void s_tell_standbys (watch_t *self, const database_view_t *view)
{
    bool has_lagging = s_is_news (self->lagging, view->lagging_standby);
    bool has_left_out = s_is_news (self->left_out, view->left_out_standby);
    if (has_lagging && *self->lagging)
        report_line (REPORT_ERROR, NULL,
                     "resource manager %s: commits wait for its standby \"%s\", which does not keep up",
                     self->rm, self->lagging);
    else if (has_left_out && *self->left_out)
        report_line (REPORT_ERROR, NULL, "resource manager %s: commits go on without its standby \"%s\"",
                     self->rm, self->left_out);
    else if ((has_lagging || has_left_out) && !*self->lagging && !*self->left_out && view->attached)
        report_line (REPORT_NOTICE, NULL, "resource manager %s: no standby is behind any more", self->rm);
}

static void s_tell_hold (watch_t *self, const database_view_t *view)
{
    if (!s_is_news (self->hold, view->hold))
        return;
    if (*view->hold)
        report_line (REPORT_ERROR, NULL, "resource manager %s takes no new branches: %s", self->rm,
                     view->hold);
    else
        report_line (REPORT_NOTICE, NULL, "resource manager %s no longer waits for consent", self->rm);
}

void watch_view (watch_t *self, const database_view_t *view)
{
    s_tell_standbys (self, view);
    s_tell_rm_state (self, view);
    s_tell_refusal (self, view);
    if (view->attached) {
        s_tell_lost (self, view);
        s_tell_hold (self, view);
    }
}
