/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/copy.h"

#include <stdio.h>
#include <stdlib.h>

#include "daemon/report.h"

/* --- the markers ---------------------------------------------------------------- */

static int s_order (uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int s_by_key (const void *left, const void *right)
{
    const txc_rm_key_t *a = left, *b = right;
    if (a->session != b->session)
        return s_order (a->session, b->session);
    return a->n != b->n ? s_order (a->n, b->n) : s_order (a->token, b->token);
}

static void s_add_committed (void *keys, const txc_rm_marker_t *marker)
{
    if (marker->kind == TXC_RM_MARKER_COMMITTED)
        buffer_add (keys, &marker->key, sizeof marker->key);
}

/* Asks for a marker that the list of the committed ones lacks.  Its branch may be prepared, or may have
 * committed since, and the list may have been cut off. */
static txc_rm_status_t s_settle (job_t *job, const txc_rm_key_t *key, const marker_t *marker)
{
    txc_rm_status_t status = job->target->plugin->markers->settle (job->conn, key, false, &job->error);

    /* This lock has let the list be read, so it is no reason to admit branches without the answer. */
    if (status == TXC_RM_BLOCKED)
        return TXC_RM_RETRY;
    if (status != TXC_RM_HELD && status != TXC_RM_ABSENT)
        return status == TXC_RM_ALONE ? TXC_RM_OK : status;

    copy_state_t copy = marker_shows (marker->kind, status == TXC_RM_HELD);
    if (copy > job->item->done.copy)
        job->item->done.copy = copy;
    if (copy == COPY_LACKS_COMMIT) {
        gtrid_t gtrid = marker_gtrid (marker, job->item->work.id.gtrid.cluster);
        report_line (REPORT_ERROR, &gtrid, "resource manager %s lacks this commit", job->target->name);
    }
    job->error = (txc_rm_error_t){};
    return TXC_RM_OK;
}

txc_rm_status_t copy_verify (job_t *job)
{
    const work_t *work = &job->item->work;
    uint64_t rm = rm_key (work->id.gtrid.cluster, job->target->name);
    buffer_t committed = {};
    txc_rm_cursor_t cursor;
    txc_rm_status_t status = job->target->plugin->markers->list_markers (
        job->conn, rm, &cursor, MARKERS_MAX, s_add_committed, &committed, &job->error);

    cursor_t found = target_cursor_from_plugin (&cursor);
    if (status == TXC_RM_OK && !cursor_equal (&found, &work->from))
        status = job_fail (job, TXC_RM_RETRY, TXC_ERM, "the cursor has moved since the list was made");

    size_t count = ARRAY_COUNT (txc_rm_key_t, committed);
    if (count > 0)
        qsort (committed.bytes, count, sizeof (txc_rm_key_t), s_by_key);

    for (size_t i = 0; i < markers_count (work->body); i++) {
        if (status != TXC_RM_OK || job->item->done.copy == COPY_LACKS_COMMIT)
            break;
        marker_t marker = markers_at (work->body, i);
        txc_rm_key_t key = {rm, marker.session, marker.n, marker.token, marker.letter};
        if (count == 0 || !bsearch (&key, committed.bytes, count, sizeof key, s_by_key))
            status = s_settle (job, &key, &marker);
    }

    free (committed.bytes);
    return status;
}

/* --- the hold ------------------------------------------------------------------- */

static uint64_t s_hold_key (const job_t *job)
{
    char name[RM_NAME_MAX + sizeof "/hold"];
    snprintf (name, sizeof name, "%s/hold", job->target->name);
    return rm_key (job->item->work.id.gtrid.cluster, name);
}

txc_rm_status_t copy_read_hold (job_t *job)
{
    txc_rm_cursor_t hold = {};
    txc_rm_status_t status = job->target->plugin->markers->list_markers (job->conn, s_hold_key (job), &hold,
                                                                         0, nullptr, nullptr, &job->error);
    job->item->done.scan.hold = target_cursor_from_plugin (&hold);
    return status;
}

txc_rm_status_t copy_write_hold (job_t *job)
{
    const work_t *work = &job->item->work;
    txc_rm_cursor_t from = target_cursor_to_plugin (&work->from), to = target_cursor_to_plugin (&work->to);
    return job->target->plugin->markers->sweep (job->conn, s_hold_key (job), &from, &to, 0, nullptr,
                                                &job->error);
}
