/* SPDX-License-Identifier: Apache-2.0 */
#include "core_database.h"

#include <string.h>

#include "base/check.h"

enum { DB_RMS = 2 };

static int s_find (const db_t *self, const gtrid_t *gtrid, uint64_t token)
{
    for (int i = 0; i < DB_ROWS; i++)
        if (self->rows[i].state && self->rows[i].token == token && gtrid_equal (&self->rows[i].gtrid, gtrid))
            return i;
    return -1;
}

db_state_t db_state (const db_t *self, const gtrid_t *gtrid, uint64_t token)
{
    int place = s_find (self, gtrid, token);
    return place < 0 ? DB_NONE : (db_state_t) self->rows[place].state;
}

void db_set (db_t *self, const gtrid_t *gtrid, uint64_t token, db_state_t state)
{
    int place = s_find (self, gtrid, token);
    for (int i = 0; place < 0 && i < DB_ROWS; i++)
        if (self->rows[i].state == DB_NONE)
            place = i;
    ASSERT (place >= 0);
    bool leaves_nothing = state >= DB_COMMITTED && !self->markers;
    self->rows[place] = (db_row_t){*gtrid, token, leaves_nothing ? DB_NONE : (uint8_t) state};
}

unsigned db_count (const db_t *self, db_state_t state)
{
    unsigned count = 0;
    for (int i = 0; i < DB_ROWS; i++)
        count += self->rows[i].state == state;
    return count;
}

void db_prepare (db_t *self, const branch_id_t *id)
{
    db_set (self, &id->gtrid, id->token, self->last_resource ? DB_COMMITTED : DB_PREPARED);
}

static work_status_t s_finish (db_t *self, const branch_id_t *id, bool commit)
{
    db_state_t state = db_state (self, &id->gtrid, id->token);
    if (state == DB_HELD)
        return WORK_HELD;
    if (state != DB_PREPARED)
        return WORK_ABSENT;
    db_set (self, &id->gtrid, id->token, commit ? DB_COMMITTED : DB_NONE);
    return WORK_OK;
}

static work_status_t s_settle (db_t *self, const work_t *work)
{
    switch (db_state (self, &work->id.gtrid, work->id.token)) {
    case DB_HELD:
    case DB_PREPARED:
        return WORK_PREPARED;
    case DB_OPEN:
        return WORK_HELD;
    case DB_COMMITTED:
    case DB_ONE_PHASE:
        return WORK_OK;
    case DB_NONE:
        if (work->refuse)
            db_set (self, &work->id.gtrid, work->id.token, DB_REFUSED);
        return self->markers ? WORK_ABSENT : WORK_UNKNOWN;
    default:
        return WORK_ABSENT;
    }
}

static void s_end_session (db_t *self, const work_t *work)
{
    db_state_t state = db_state (self, &work->id.gtrid, work->id.token);
    if (state == DB_OPEN)
        db_set (self, &work->id.gtrid, work->id.token, DB_NONE);
    if (state == DB_HELD && work->prepared)
        db_set (self, &work->id.gtrid, work->id.token, DB_PREPARED);
}

static bool s_has_one_phase (const marker_t *markers, uint32_t count, uint64_t session)
{
    for (uint32_t i = 0; i < count; i++)
        if (markers[i].kind == MARKER_ONE_PHASE && markers[i].session == session)
            return true;
    return false;
}

static scan_t s_scan (const db_t *self, const work_t *work)
{
    static const marker_kind_t kinds[] = {[DB_COMMITTED] = MARKER_COMMITTED,
                                          [DB_ONE_PHASE] = MARKER_ONE_PHASE,
                                          [DB_LOST] = MARKER_LOST,
                                          [DB_UNSURE] = MARKER_UNSURE};
    static struct {
        found_t prepared[DB_ROWS];
        marker_t open[DB_ROWS], markers[DB_ROWS];
    } all[DB_RMS];
    ASSERT (work->id.rm < DB_RMS);
    found_t *prepared = all[work->id.rm].prepared;
    marker_t *open = all[work->id.rm].open, *markers = all[work->id.rm].markers;
    scan_t scan = {.database = self->identity,
                   .ends_sessions = true,
                   .schema = "txcoord",
                   .prepared = prepared,
                   .open = open,
                   .markers = markers};
    uint64_t cluster = work->id.gtrid.cluster;
    if (cluster)
        scan.cursor = self->cursor;
    if (cluster && work->reads_hold)
        scan.hold = self->hold;
    for (const db_row_t *row = self->rows; row < self->rows + DB_ROWS; row++) {
        bool is_prepared = row->state == DB_PREPARED || row->state == DB_HELD;
        if (is_prepared && (!cluster || row->gtrid.cluster == cluster))
            prepared[scan.n_prepared++] = (found_t){.gtrid = row->gtrid, .token = row->token};
        else if (is_prepared)
            scan.n_foreign++;
        else if (row->gtrid.cluster != cluster)
            continue;
        else if (row->state == DB_OPEN)
            open[scan.n_open++] = marker_of (&row->gtrid, row->token, MARKER_OPEN);
        else if (row->state == DB_ONE_PHASE && s_has_one_phase (markers, scan.n_markers, row->gtrid.session))
            continue;
        else if (work->read_markers && kinds[row->state])
            markers[scan.n_markers++] = marker_of (&row->gtrid, row->token, kinds[row->state]);
    }
    return scan;
}

static void s_sweep_one_phase (db_t *self, const marker_t *marker)
{
    for (db_row_t *row = self->rows; row < self->rows + DB_ROWS; row++)
        if (row->state == DB_ONE_PHASE && row->gtrid.session == marker->session && row->gtrid.n < marker->n)
            row->state = DB_NONE;
}

/* False: the branch is still prepared. */
static bool s_sweep_marker (db_t *self, const marker_t *marker, uint64_t cluster)
{
    gtrid_t gtrid = marker_gtrid (marker, cluster);
    db_state_t state = db_state (self, &gtrid, marker->token);
    if (state == DB_PREPARED || state == DB_HELD)
        return false;
    bool is_missing = state == DB_NONE || state == DB_REFUSED;
    if (state == DB_COMMITTED || marker->kind == MARKER_REPAIRED)
        state = DB_NONE;
    else if (is_missing && marker->kind == MARKER_COMMITTED)
        state = DB_LOST;
    else if (is_missing && marker->kind == MARKER_UNSURE)
        state = DB_UNSURE;
    db_set (self, &gtrid, marker->token, state);
    return true;
}

static copy_state_t s_verify (const db_t *self, const work_t *work)
{
    copy_state_t worst = COPY_COMPLETE;
    for (size_t i = 0; i < markers_count (work->body); i++) {
        marker_t marker = markers_at (work->body, i);
        gtrid_t gtrid = marker_gtrid (&marker, work->id.gtrid.cluster);
        db_state_t state = db_state (self, &gtrid, marker.token);
        copy_state_t copy = marker_shows (marker.kind, state == DB_PREPARED || state == DB_HELD);
        if (state != DB_COMMITTED && copy > worst)
            worst = copy;
    }
    return worst;
}

static work_status_t s_sweep (db_t *self, const work_t *work)
{
    if (epoch_compare (work->from.epoch, self->cursor.epoch) != 0 || work->from.slot != self->cursor.slot)
        return WORK_RETRY;
    db_t after = *self;
    for (size_t i = 0; i < markers_count (work->body); i++) {
        marker_t marker = markers_at (work->body, i);
        if (marker.kind == MARKER_ONE_PHASE)
            s_sweep_one_phase (&after, &marker);
        else if (marker.kind != MARKER_UNLOGGED && !s_sweep_marker (&after, &marker, work->id.gtrid.cluster))
            return WORK_RETRY;
    }
    *self = after;
    self->cursor = work->to;
    return WORK_OK;
}

db_participant_t *db_participant (db_t *self, const gtrid_t *gtrid, uint64_t token)
{
    for (db_participant_t *row = self->participants; row < self->participants + DB_PARTICIPANTS; row++)
        if (row->token == token && (token == 0 || gtrid_equal (&row->gtrid, gtrid)))
            return row;
    return NULL;
}

unsigned db_count_participants (const db_t *self)
{
    unsigned count = 0;
    for (int i = 0; i < DB_PARTICIPANTS; i++)
        count += self->participants[i].token != 0;
    return count;
}

static blob_t *s_read_rows (const db_t *self)
{
    buffer_t rows = {0};
    for (const db_participant_t *row = self->participants; row < self->participants + DB_PARTICIPANTS; row++)
        if (row->token != 0)
            participant_rows_add (&rows, &(participant_row_t){.gtrid = row->gtrid,
                                                              .token = row->token,
                                                              .state = row->state,
                                                              .roster = row->roster,
                                                              .roster_size = strlen (row->roster)});
    return participant_rows_finish (&rows);
}

static bool s_write_row (db_t *self, const participant_row_t *change)
{
    db_participant_t *row = db_participant (self, &change->gtrid, change->token);
    if (change->change == ROW_DELETE && row)
        row->token = 0;
    if (change->change == ROW_DELETE)
        return true;
    if (change->change == ROW_INSERT) {
        db_participant_t *added = db_participant (self, NULL, 0);
        ASSERT (added && change->roster_size < sizeof added->roster);
        *added = (db_participant_t){.gtrid = change->gtrid, .token = change->token, .state = change->state};
        memcpy (added->roster, change->roster, change->roster_size);
        return row == NULL;
    }
    if (!row || row->state.elected != change->before.elected || row->state.attempt != change->before.attempt)
        return false;
    row->state = change->state;
    return true;
}

static work_status_t s_write_rows (db_t *self, const work_t *work)
{
    db_t after = *self;
    participant_row_t change;
    for (size_t at = 0; participant_rows_next (work->body, &at, &change);)
        if (!s_write_row (&after, &change))
            return WORK_RETRY;
    *self = after;
    return WORK_OK;
}

void db_run (db_t *self, const work_t *work, work_done_t *done)
{
    done->status = WORK_OK;
    done->marked = self->markers;
    switch (work->op) {
    case WORK_PREPARE:
        db_prepare (self, &work->id);
        break;
    case WORK_COMMIT_ONE_PHASE:
        db_set (self, &work->id.gtrid, work->id.token, DB_ONE_PHASE);
        break;
    case WORK_COMMIT:
    case WORK_ROLLBACK:
        done->status = (uint8_t) s_finish (self, &work->id, work->op == WORK_COMMIT);
        break;
    case WORK_SETTLE:
        done->status = (uint8_t) s_settle (self, work);
        break;
    case WORK_END_SESSION:
        s_end_session (self, work);
        break;
    case WORK_RECOVER:
    case WORK_SCAN:
        done->scan = s_scan (self, work);
        break;
    case WORK_VERIFY:
        done->copy = s_verify (self, work);
        break;
    case WORK_HOLD:
        self->hold = work->to;
        break;
    case WORK_SWEEP:
        done->status = (uint8_t) s_sweep (self, work);
        break;
    case WORK_READ_ROWS:
        done->body = s_read_rows (self);
        break;
    case WORK_WRITE_ROWS:
        done->status = (uint8_t) s_write_rows (self, work);
        break;
    default:
        break;
    }
}
