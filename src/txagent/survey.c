#include "config.h"

#include "txagent/survey.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* Limits of the waits that are read.  Each waiter for a row waits for all that came before it, so there can
 * be far more waits than sessions. */
enum { DESCRIBED_MAX = 1024, WAITS_MAX = 32768 };

/* The argument of the functions that the plugin calls for each element of a list. */
typedef struct reader {
    const target_t *target;
    item_t *item;
    uint32_t n_markers; /* that the plugin has listed, valid or not */
} reader_t;

/* Returns 0 until the agent knows its cluster. */
static uint64_t s_cluster (const item_t *item)
{
    return item->work.id.gtrid.cluster;
}

/* --- lists ---------------------------------------------------------------------- */

static void s_add_prepared (void *arg, const txc_rm_found_t *branch)
{
    const reader_t *reader = arg;
    item_t *item = reader->item;
    listed_t listed;
    if (!target_parse (branch, &listed))
        return;
    if (s_cluster (item) && listed.found.gtrid.cluster != s_cluster (item))
        buffer_add (&item->foreign, &listed, sizeof listed);
    else if (strcmp (listed.rm, reader->target->name) == 0)
        buffer_add (&item->prepared, &listed.found, sizeof listed.found);
}

static txc_rm_status_t s_list_prepared (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                        txc_rm_error_t *error)
{
    reader_t reader = {.target = target, .item = item};
    return target->plugin->recovery->list_prepared (conn, s_add_prepared, &reader, error);
}

/* Any program can give its session a name that looks like a branch, so the key is checked. */
static void s_add_session (void *arg, const txc_rm_session_t *session)
{
    item_t *item = arg;
    enlisted_session_t one = {
        .session = session->session,
        .id = {.gtrid = {.cluster = s_cluster (item), .session = session->key.session, .n = session->key.n},
               .token = session->key.token,
               .rm = item->work.id.rm},
        .prepared = session->prepared};
    if (session->key.session != 0 && gtrid_set_letter (&one.id.gtrid, session->key.mode))
        buffer_add (&item->sessions, &one, sizeof one);
}

static txc_rm_status_t s_list_sessions (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                        txc_rm_error_t *error)
{
    const txc_rm_sessions_t *sessions = target->plugin->sessions;
    if (!sessions || !s_cluster (item))
        return TXC_RM_OK;
    return sessions->list_sessions (conn, rm_key (s_cluster (item), target->name), s_add_session, item,
                                    error);
}

/* --- settle --------------------------------------------------------------------- */

static bool s_is_prepared (const item_t *item)
{
    const found_t *found = ARRAY_OF (found_t, item->prepared);
    for (uint32_t i = 0; i < ARRAY_COUNT (found_t, item->prepared); i++)
        if (found[i].token == item->work.id.token && gtrid_equal (&found[i].gtrid, &item->work.id.gtrid))
            return true;
    return false;
}

static bool s_is_in_session (const item_t *item)
{
    const enlisted_session_t *sessions = ARRAY_OF (enlisted_session_t, item->sessions);
    for (uint32_t i = 0; i < ARRAY_COUNT (enlisted_session_t, item->sessions); i++)
        if (branch_id_equal (&sessions[i].id, &item->work.id))
            return true;
    return false;
}

static txc_rm_status_t s_ask_marker (const target_t *target, txc_rm_conn_t *conn, const item_t *item,
                                     bool refuse, txc_rm_error_t *error)
{
    names_t names;
    if (!target->markers)
        return TXC_RM_UNKNOWN;
    return target->markers->settle (conn, &target_xid (target, item, &names)->key, refuse, error);
}

/* The marker of a prepared branch is held, or committed if the branch has ended since it was listed. */
static void s_settle_prepared (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    txc_rm_error_t error = {0};
    txc_rm_status_t status = s_ask_marker (target, conn, item, false, &error);
    item->done.marked = status == TXC_RM_HELD || status == TXC_RM_OK;
    if (item->done.marked || status == TXC_RM_ABSENT || status == TXC_RM_UNKNOWN)
        item->done.status = WORK_PREPARED;
    else
        target_answer (target, item, status, &error);
}

/* Most branches are prepared or committed when the agent asks.  These two answers need no list of sessions,
 * which costs the database several times as much as the rest.  False: nothing is known yet. */
static bool s_settle_quickly (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    txc_rm_error_t error = {0};
    txc_rm_status_t status = s_list_prepared (target, conn, item, &error);
    if (status != TXC_RM_OK) {
        target_answer (target, item, status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY, &error);
        return true;
    }
    if (s_is_prepared (item)) {
        s_settle_prepared (target, conn, item);
        return true;
    }
    status = s_ask_marker (target, conn, item, false, &error);
    if (status != TXC_RM_OK && status != TXC_RM_LOST)
        return false;
    target_answer (target, item, status, &error);
    item->done.marked = status == TXC_RM_OK;
    return true;
}

/* A branch is first open, then prepared, and then ended, and it can move on while it is looked for.  So the
 * sessions, the prepared branches and the marker are read in this same order: in any other order a branch
 * could be missed in one list before it enters, and in the other one after it has left. */
void survey_settle (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    if (target->markers && s_settle_quickly (target, conn, item))
        return;
    txc_rm_error_t error = {0};
    txc_rm_status_t status = s_list_sessions (target, conn, item, &error);
    if (status == TXC_RM_OK)
        status = s_list_prepared (target, conn, item, &error);
    if (status != TXC_RM_OK) {
        target_answer (target, item, status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY, &error);
        return;
    }
    if (s_is_prepared (item)) {
        s_settle_prepared (target, conn, item);
        return;
    }
    if (s_is_in_session (item)) {
        target_fail (target, item, WORK_HELD, TXC_ERM, "a session of the application has the branch");
        return;
    }
    status = s_ask_marker (target, conn, item, item->work.refuse, &error);
    target_answer (target, item, status, &error);
    item->done.marked = status == TXC_RM_OK || status == TXC_RM_HELD;
}

/* --- scan ----------------------------------------------------------------------- */

static void s_add_marker (void *arg, const txc_rm_marker_t *found)
{
    reader_t *reader = arg;
    marker_t marker = {.session = found->key.session,
                       .n = found->key.n,
                       .token = found->key.token,
                       .letter = found->key.mode};
    gtrid_t gtrid;
    if (++reader->n_markers > MARKERS_MAX)
        return;
    switch (found->kind) {
    case TXC_RM_MARKER_COMMITTED:
        marker.kind = MARKER_COMMITTED;
        break;
    case TXC_RM_MARKER_ONE_PHASE:
        marker = (marker_t){.session = found->key.session, .letter = MODE_2PC, .kind = MARKER_ONE_PHASE};
        break;
    case TXC_RM_MARKER_LOST:
        marker.kind = MARKER_LOST;
        break;
    case TXC_RM_MARKER_UNSURE:
        marker.kind = MARKER_UNSURE;
        break;
    default:
        return;
    }
    if (gtrid_set_letter (&gtrid, marker.letter)) /* no branch has written a row with another letter */
        buffer_add (&reader->item->markers, &marker, sizeof marker);
}

static txc_rm_status_t s_list_markers (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                       txc_rm_error_t *error)
{
    if (!target->markers || !s_cluster (item))
        return TXC_RM_OK;
    reader_t reader = {.target = target, .item = item};
    txc_rm_cursor_t cursor = {0};
    txc_rm_status_t status = target->markers->list_markers (
        conn, rm_key (s_cluster (item), target->name), &cursor, MARKERS_MAX + 1,
        item->work.read_markers ? s_add_marker : NULL, &reader, error);
    item->done.scan.cursor = (cursor_t){
        .epoch = {.round = cursor.round, .replica = cursor.replica}, .slot = cursor.slot, .gap = cursor.gap};
    item->done.scan.truncated = reader.n_markers > MARKERS_MAX;
    return status;
}

static void s_collect_open (item_t *item)
{
    const enlisted_session_t *sessions = ARRAY_OF (enlisted_session_t, item->sessions);
    for (uint32_t i = 0; i < ARRAY_COUNT (enlisted_session_t, item->sessions); i++) {
        marker_t open = marker_of (&sessions[i].id.gtrid, sessions[i].id.token, MARKER_OPEN);
        if (!sessions[i].prepared)
            buffer_add (&item->open, &open, sizeof open);
    }
}

void survey_scan (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    scan_t *scan = &item->done.scan;
    txc_rm_identity_t identity = {0};
    txc_rm_error_t error = {0};
    txc_rm_status_t status = target->plugin->connection->identify (conn, &identity, &error);
    if (status == TXC_RM_OK)
        status = s_list_markers (target, conn, item, &error);
    if (status == TXC_RM_OK)
        status = s_list_prepared (target, conn, item, &error);
    if (status == TXC_RM_OK)
        status = s_list_sessions (target, conn, item, &error);
    target_answer (target, item, status, &error);
    if (status != TXC_RM_OK) {
        *scan = (scan_t){0};
        return;
    }
    s_collect_open (item);
    scan->database = identity.database;
    scan->ends_sessions = identity.ends_sessions;
    scan->prepared = ARRAY_OF (found_t, item->prepared);
    scan->n_prepared = ARRAY_COUNT (found_t, item->prepared);
    scan->n_foreign = ARRAY_COUNT (listed_t, item->foreign);
    scan->open = ARRAY_OF (marker_t, item->open);
    scan->n_open = ARRAY_COUNT (marker_t, item->open);
    scan->markers = ARRAY_OF (marker_t, item->markers);
    scan->n_markers = ARRAY_COUNT (marker_t, item->markers);
}

/* --- sweep ---------------------------------------------------------------------- */

/* The plugin's action for each kind of marker; 0: the marker is kept. */
static const txc_rm_marker_kind_t s_swept_as[MARKER_KINDS] = {[MARKER_COMMITTED] = TXC_RM_MARKER_COMMITTED,
                                                              [MARKER_ONE_PHASE] = TXC_RM_MARKER_ONE_PHASE,
                                                              [MARKER_UNSURE] = TXC_RM_MARKER_UNSURE,
                                                              [MARKER_HEURISTIC] = TXC_RM_MARKER_HEURISTIC,
                                                              [MARKER_REPAIRED] = TXC_RM_MARKER_REPAIRED};

static txc_rm_cursor_t s_cursor (const cursor_t *cursor)
{
    return (txc_rm_cursor_t){.round = cursor->epoch.round,
                             .replica = cursor->epoch.replica,
                             .slot = cursor->slot,
                             .gap = cursor->gap};
}

void survey_sweep (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    const work_t *work = &item->work;
    if (!target->markers)
        return;
    ASSERT (markers_are_valid (work->body));
    uint64_t rm = rm_key (s_cluster (item), target->name);
    txc_rm_marker_t *markers = mem_calloc (markers_count (work->body) + 1, sizeof *markers);
    uint32_t n = 0;
    for (size_t i = 0; i < markers_count (work->body); i++) {
        marker_t one = markers_at (work->body, i);
        if (s_swept_as[one.kind])
            markers[n++] =
                (txc_rm_marker_t){{rm, one.session, one.n, one.token, one.letter}, s_swept_as[one.kind]};
    }
    txc_rm_cursor_t from = s_cursor (&work->from), to = s_cursor (&work->to);
    txc_rm_error_t error = {0};
    target_answer (target, item, target->markers->sweep (conn, rm, &from, &to, n, markers, &error), &error);
    free (markers);
}

/* --- waits for locks -------------------------------------------------------------- */

/* Names a prepared branch that blocks, if it is one of this resource manager. */
static void s_name_prepared (const reader_t *reader, const txc_rm_found_t *branch, party_t *party)
{
    listed_t listed;
    if (!target_parse (branch, &listed) || listed.found.gtrid.cluster != s_cluster (reader->item))
        return;
    if (strcmp (listed.rm, reader->target->name) == 0)
        party->id = (branch_id_t){listed.found.gtrid, listed.found.token, reader->item->work.id.rm};
}

static void s_add_wait (void *arg, const txc_rm_wait_t *wait)
{
    const reader_t *reader = arg;
    item_t *item = reader->item;
    bool describe = item->purpose == ITEM_DESCRIBE;
    if (ARRAY_COUNT (seen_wait_t, item->waits) == (describe ? DESCRIBED_MAX : WAITS_MAX))
        return;
    seen_wait_t seen = {.waiter.session = wait->waiter, .blocker.session = wait->blocker};
    if (wait->blocker == 0 && wait->prepared)
        s_name_prepared (reader, wait->prepared, &seen.blocker);
    buffer_add (&item->waits, &seen, sizeof seen);
    if (!describe)
        return;
    wait_text_t text = {.waits_ms = wait->waits_ms};
    copy_text (text.waiter_is, sizeof text.waiter_is, wait->waiter_is);
    copy_text (text.blocker_is, sizeof text.blocker_is, wait->blocker_is);
    buffer_add (&item->texts, &text, sizeof text);
}

static void s_name_enlisted (const item_t *item, party_t *party)
{
    const enlisted_session_t *sessions = ARRAY_OF (enlisted_session_t, item->sessions);
    for (uint32_t i = 0; party->session && i < ARRAY_COUNT (enlisted_session_t, item->sessions); i++)
        if (sessions[i].session == party->session)
            party->id = sessions[i].id;
}

void survey_lock_waits (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    const txc_rm_sessions_t *sessions = target->plugin->sessions;
    if (!sessions) {
        target_fail (target, item, WORK_UNKNOWN, TXC_ERM, "this kind of resource manager shows no waits");
        return;
    }
    reader_t reader = {.target = target, .item = item};
    txc_rm_error_t error = {0};
    txc_rm_status_t status =
        sessions->lock_waits (conn, item->purpose == ITEM_DESCRIBE, s_add_wait, &reader, &error);
    if (status == TXC_RM_OK && item->waits.size > 0) /* usually nobody waits, which saves this query */
        status = s_list_sessions (target, conn, item, &error);
    target_answer (target, item, status, &error);
    if (status != TXC_RM_OK)
        item->waits.size = 0;
    seen_wait_t *waits = ARRAY_OF (seen_wait_t, item->waits);
    for (uint32_t i = 0; i < ARRAY_COUNT (seen_wait_t, item->waits); i++) {
        s_name_enlisted (item, &waits[i].waiter);
        s_name_enlisted (item, &waits[i].blocker);
    }
}

/* --- examinations ------------------------------------------------------------------ */

static void s_add_finding (void *arg, const txc_rm_finding_t *found)
{
    finding_t finding = {.result = found->result > TXC_RM_FAILURE ? TXC_RM_FAILURE : found->result};
    copy_text (finding.check, sizeof finding.check, found->check);
    copy_text (finding.text, sizeof finding.text, found->text);
    copy_text (finding.consequence, sizeof finding.consequence, found->consequence);
    copy_text (finding.remedy, sizeof finding.remedy, found->remedy);
    copy_text (finding.failover, sizeof finding.failover, found->failover);
    buffer_add (arg, &finding, sizeof finding);
}

void survey_examine (const target_t *target, txc_rm_conn_t *conn, txc_rm_scope_t scope, item_t *item)
{
    const txc_rm_connection_t *calls = target->plugin->connection;
    buffer_t *findings = &item->findings[scope];
    txc_rm_error_t error = {0};
    if (!calls->examine)
        return;
    txc_rm_status_t status = calls->examine (conn, scope, s_add_finding, findings, &error);
    if (status == TXC_RM_LOST || !calls->is_alive (conn))
        findings->size = 0;
    else if (status != TXC_RM_OK)
        s_add_finding (findings, &(txc_rm_finding_t){.check = "examination",
                                                     .result = TXC_RM_WARNING,
                                                     .text = error.text,
                                                     .consequence = "the agent has not completed its checks",
                                                     .remedy = "run txctl doctor again"});
}
