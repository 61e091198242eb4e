/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/recovery.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "txagent/copy.h"

/* Limits of the waits that are read.  Each waiter for a row waits for all that came before it, so there can
 * be far more waits than sessions. */
enum { DESCRIBED_MAX = 1024, WAITS_MAX = 32768 };

enum { SUSPECTS_MAX = 256 };

/* Returns 0 until the agent knows its cluster. */
static uint64_t s_cluster (const item_t *item)
{
    return item->work.id.gtrid.cluster;
}

/* --- lists ---------------------------------------------------------------------- */

/* Adds a prepared transaction with the name of one of this agent's branches.  It is a suspect until the scan
 * has found its marker. */
static void s_add_own (item_t *item, const found_t *found, const char *remedy)
{
    suspect_t suspect = {.found = *found};
    copy_text (suspect.remedy, sizeof suspect.remedy, remedy);
    buffer_add (&item->suspects, &suspect, sizeof suspect);
}

static void s_add_prepared (void *arg, const txc_rm_found_t *branch)
{
    const job_t *job = arg;
    item_t *item = job->item;
    listed_t listed;
    if (!target_parse (branch, &listed))
        return;

    if (s_cluster (item) && listed.found.gtrid.cluster != s_cluster (item))
        buffer_add (&item->foreign, &listed, sizeof listed);
    else if (strcmp (listed.rm, job->target->name) == 0)
        s_add_own (item, &listed.found, branch->remedy);
    else if (s_cluster (item))
        buffer_add (&item->others, &listed, sizeof listed);
}

static txc_rm_status_t s_list_prepared (job_t *job)
{
    job->item->suspects.size = 0;
    return job->target->plugin->recovery->list_prepared (job->conn, s_add_prepared, job, &job->error);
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
    if (session->key.session == 0 || !gtrid_set_letter (&one.id.gtrid, session->key.mode))
        return;
    if (session->is_beyond_reach && item->purpose != ITEM_DESCRIBE)
        return;

    buffer_add (&item->sessions, &one, sizeof one);
    marker_t open = marker_of (&one.id.gtrid, one.id.token, MARKER_OPEN);
    if (!one.prepared)
        buffer_add (&item->open, &open, sizeof open);
}

static txc_rm_status_t s_list_sessions (job_t *job)
{
    const txc_rm_sessions_t *sessions = job->target->plugin->sessions;
    if (!sessions || !s_cluster (job->item))
        return TXC_RM_OK;
    uint64_t rm = rm_key (s_cluster (job->item), job->target->name);
    return sessions->list_sessions (job->conn, rm, s_add_session, job->item, &job->error);
}

/* --- settle --------------------------------------------------------------------- */

static bool s_is_prepared (const item_t *item)
{
    const branch_id_t *id = &item->work.id;
    for (uint32_t i = 0; i < ARRAY_COUNT (suspect_t, item->suspects); i++) {
        const found_t *found = &ARRAY_OF (suspect_t, item->suspects)[i].found;
        if (found->token == id->token && gtrid_equal (&found->gtrid, &id->gtrid) &&
            found->gtrid.recorded == id->gtrid.recorded)
            return true;
    }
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

static txc_rm_status_t s_ask_marker (job_t *job, bool refuse)
{
    const txc_rm_markers_t *markers = job->target->plugin->markers;
    txc_rm_status_t status =
        markers ? markers->settle (job->conn, &job->xid->key, refuse, &job->error) : TXC_RM_UNKNOWN;
    job->item->done.is_two_phase = status == TXC_RM_OK;
    if (status == TXC_RM_ALONE)
        status = TXC_RM_OK;

    /* No barrier of the leader follows a commit in one phase. */
    if (status == TXC_RM_OK && job->item->work.refuse)
        status = job_await_replicas (job);
    job->item->done.marked = status == TXC_RM_OK || status == TXC_RM_HELD;
    return status;
}

static txc_rm_status_t s_validate (job_t *job)
{
    const txc_rm_recovery_t *recovery = job->target->plugin->recovery;
    if (!job->item->work.validates || !recovery->validate)
        return TXC_RM_OK;

    txc_rm_status_t status = recovery->validate (job->conn, job->xid, &job->error);
    if (status != TXC_RM_ERROR)
        return status;

    work_done_t *done = &job->item->done;
    done->must_roll_back = true;
    error_set (&done->error, TXC_EBRANCH, "%s", job->error.text);
    return TXC_RM_OK;
}

/* Settles a branch whose XID a prepared transaction has.  That transaction is the branch only if it has the
 * marker locked.  If a foreign session has locked the whole table, it may itself wait for this branch.  So an
 * unreadable marker counts as locked, and the branch can be ended; but done.marked stays false, so the core
 * casts no vote.  TXC_RM_ABSENT: the branch has been rolled back since it was listed, or the transaction is a
 * forgery. */
static txc_rm_status_t s_settle_prepared (job_t *job)
{
    item_t *item = job->item;
    const txc_rm_markers_t *markers = job->target->plugin->markers;
    txc_rm_status_t status = item->work.refuse && markers->roll_back_alone
                                 ? markers->roll_back_alone (job->conn, job->xid, &job->error)
                                 : TXC_RM_UNKNOWN;
    if (status != TXC_RM_UNKNOWN)
        return status == TXC_RM_OK ? TXC_RM_ABSENT : status;

    status = s_ask_marker (job, false);
    bool is_held = status == TXC_RM_HELD || status == TXC_RM_BLOCKED;
    bool needs_no_marker = status == TXC_RM_UNKNOWN || (status == TXC_RM_ABSENT && item->work.by_name);
    if (!is_held && !needs_no_marker)
        return status;
    item->done.status = WORK_PREPARED;
    return s_validate (job);
}

/* Most branches are prepared or committed when the agent asks.  These two answers need no list of sessions,
 * which costs the database several times as much as the rest.  TXC_RM_UNKNOWN: nothing is known yet. */
static txc_rm_status_t s_settle_quickly (job_t *job)
{
    txc_rm_status_t status = s_list_prepared (job);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    status = s_is_prepared (job->item) ? s_settle_prepared (job) : s_ask_marker (job, false);

    /* When requests to settle pile up, most of their branches have ended, and their markers are swept.  If
     * that case were the most costly one, the agent would never catch up.  Where a branch inserts its marker
     * when it begins, a missing marker proves that no session has the branch. */
    const txc_rm_sessions_t *sessions = job->target->plugin->sessions;
    bool marker_tells_all = sessions && sessions->marks_at_begin && !job->item->work.refuse;
    if (status == TXC_RM_ABSENT && marker_tells_all)
        return status;
    return status == TXC_RM_OK || status == TXC_RM_LOST ? status : TXC_RM_UNKNOWN;
}

/* A branch is first open, then prepared, and then ended, and it can move on while it is looked for.  So the
 * sessions, the prepared branches and the marker are read in this same order: in any other order a branch
 * could be missed in one list before it enters, and in the other one after it has left. */
txc_rm_status_t recovery_settle (job_t *job)
{
    txc_rm_status_t status = job->target->plugin->markers ? s_settle_quickly (job) : TXC_RM_UNKNOWN;
    if (status != TXC_RM_UNKNOWN)
        return status;

    job->item->done.marked = false; /* the quick attempt must leave no trace in the answer */
    job->error = (txc_rm_error_t){0};
    status = s_list_sessions (job);
    if (status == TXC_RM_OK)
        status = s_list_prepared (job);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    status = s_is_prepared (job->item) ? s_settle_prepared (job) : TXC_RM_ABSENT;
    if (status != TXC_RM_ABSENT)
        return status;
    if (s_is_in_session (job->item))
        return job_fail (job, TXC_RM_HELD, TXC_ERM, "a session of the application has the branch");
    return s_ask_marker (job, job->item->work.refuse);
}

/* --- standbys ------------------------------------------------------------------- */

static void s_add_standby (void *arg, const txc_rm_standby_t *found)
{
    standby_t standby = {.id = found->id,
                         .flushed = found->flushed,
                         .lag_ms = found->lag_ms,
                         .is_server = found->is_server,
                         .is_named = found->is_named,
                         .is_streaming = found->is_streaming,
                         .is_synchronous = found->is_synchronous};

    copy_text (standby.name, sizeof standby.name, found->name && *found->name ? found->name : "?");
    for (char *at = standby.name; *at; at++)
        if (*at < ' ' || *at > '~')
            *at = '?';
    buffer_add (arg, &standby, sizeof standby);
}

static txc_rm_status_t s_list_standbys (job_t *job)
{
    const txc_rm_recovery_t *recovery = job->target->plugin->recovery;
    item_t *item = job->item;
    if (!recovery->list_standbys)
        return TXC_RM_OK;

    txc_rm_log_t log = {0};
    txc_rm_status_t status =
        recovery->list_standbys (job->conn, &log, s_add_standby, &item->standbys, &job->error);
    item->done.standbys = (standbys_t){.flushed = log.flushed,
                                       .n_synchronous = log.n_synchronous,
                                       .has_names = log.has_names,
                                       .list = ARRAY_OF (standby_t, item->standbys),
                                       .count = ARRAY_COUNT (standby_t, item->standbys)};
    return status;
}

txc_rm_status_t recovery_replication (job_t *job)
{
    const txc_rm_recovery_t *recovery = job->target->plugin->recovery;
    return recovery->await_replicas ? recovery->await_replicas (job->conn, &job->error)
                                    : s_list_standbys (job);
}

/* --- scan ----------------------------------------------------------------------- */

typedef struct marker_listing {
    item_t *item;
    uint32_t n_markers; /* that the plugin has listed, valid or not */
} marker_listing_t;

static void s_add_marker (void *arg, const txc_rm_marker_t *found)
{
    marker_listing_t *listing = arg;
    marker_t marker = {.session = found->key.session,
                       .n = found->key.n,
                       .token = found->key.token,
                       .letter = found->key.mode};
    gtrid_t gtrid;
    if (++listing->n_markers > MARKERS_MAX)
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
        buffer_add (&listing->item->markers, &marker, sizeof marker);
}

/* Replicas that create their logs by themselves begin a new cluster when all their disks are lost.  Only the
 * database still knows of the former cluster: it has that cluster's cursor, or its prepared branches. */
static txc_rm_status_t s_refuse_cluster (job_t *job)
{
    char text[TEXT_MAX + 1];
    snprintf (text, sizeof text,
              "the database has worked for another cluster, or under another name. Bring the old logs back. "
              "To go on without them, set cluster = %016" PRIx64,
              s_cluster (job->item));
    return job_fail (job, TXC_RM_ERROR, TXC_ECONFIG, text);
}

static txc_rm_status_t s_list_markers (job_t *job)
{
    item_t *item = job->item;
    if (!job->target->plugin->markers || !s_cluster (item))
        return TXC_RM_OK;

    marker_listing_t listing = {.item = item};
    txc_rm_cursor_t cursor = {0};
    txc_rm_status_t status = job->target->plugin->markers->list_markers (
        job->conn, rm_key (s_cluster (item), job->target->name), &cursor, MARKERS_MAX + 1,
        item->work.read_markers ? s_add_marker : NULL, &listing, &job->error);
    item->done.scan.cursor = target_cursor_from_plugin (&cursor);
    item->done.scan.truncated = listing.n_markers > MARKERS_MAX;
    return job->target->keeps_cluster && cursor.is_foreign ? s_refuse_cluster (job) : status;
}

txc_rm_status_t recovery_list_markers (job_t *job)
{
    job->item->work.read_markers = true;
    return s_list_markers (job);
}

/* Notes in the item that the table of markers is locked, and lets the scan go on without the markers.  The
 * maintenance that locks them may wait for a prepared branch, so the scan must still find those. */
static txc_rm_status_t s_go_on_if_blocked (job_t *job, txc_rm_status_t status)
{
    if (status != TXC_RM_BLOCKED)
        return status;
    target_answer (job->target, job->item, status, &job->error);
    job->item->done.status = WORK_OK;
    job->item->markers.size = 0;
    return TXC_RM_OK;
}

/* Asks for the marker of a prepared transaction: HELD, ABSENT (it is not held), BLOCKED, LOST.  Only the
 * first request of a scan waits for a locked table. */
static txc_rm_status_t s_find_marker (job_t *job, const found_t *branch, const char *rm)
{
    if (job->item->done.is_blocked)
        return TXC_RM_BLOCKED;
    const gtrid_t *gtrid = &branch->gtrid;
    txc_rm_key_t key = {rm_key (gtrid->cluster, rm), gtrid->session, gtrid->n, branch->token,
                        gtrid_letter (gtrid)};
    txc_rm_status_t status = job->target->plugin->markers->settle (job->conn, &key, false, &job->error);
    s_go_on_if_blocked (job, status);
    if (status == TXC_RM_RETRY)
        return TXC_RM_BLOCKED;
    return status == TXC_RM_OK || status == TXC_RM_ALONE ? TXC_RM_ABSENT : status;
}

/* The key of a marker lacks the last letter of the gtrid.  So anybody can prepare a transaction with another
 * letter, for which the real branch's marker seems to vouch.  But the token repeats the letter (token_fits).
 * True if another suspect has the same token and the right letter, so that this one is a forgery. */
static bool s_is_twin (const item_t *item, const found_t *found)
{
    if (token_fits (&found->gtrid, found->token))
        return false;
    for (uint32_t i = 0; i < ARRAY_COUNT (suspect_t, item->suspects); i++) {
        const found_t *other = &ARRAY_OF (suspect_t, item->suspects)[i].found;
        if (other->token == found->token && token_fits (&other->gtrid, other->token))
            return true;
    }
    return false;
}

/* Any account can prepare a transaction under any name, but only a branch holds its marker.  The core gets
 * the branches, and those transactions whose markers cannot be read.  The others stay suspects. */
static txc_rm_status_t s_find_branches (job_t *job)
{
    item_t *item = job->item;
    buffer_t kept = {0};
    txc_rm_status_t marker = TXC_RM_HELD;
    for (uint32_t i = 0; i < ARRAY_COUNT (suspect_t, item->suspects) && marker != TXC_RM_LOST; i++) {
        const suspect_t *suspect = &ARRAY_OF (suspect_t, item->suspects)[i];
        found_t found = suspect->found;
        if (job->target->plugin->markers) {
            marker = s_find_marker (job, &found, job->target->name);
            found.is_unverified = marker != TXC_RM_HELD || !token_fits (&found.gtrid, found.token);
        }
        bool is_forged = marker == TXC_RM_ABSENT || (found.is_unverified && s_is_twin (item, &found));
        if (!is_forged)
            buffer_add (&item->prepared, &found, sizeof found);
        else if (ARRAY_COUNT (suspect_t, kept) < SUSPECTS_MAX && s_cluster (item))
            buffer_add (&kept, suspect, sizeof *suspect); /* Without a cluster, it could be a neighbour's. */
    }
    array_move (&item->suspects, &kept);
    return marker == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_OK;
}

/* Another cluster can serve another database of this server, even under the same name.  Its branches there
 * are none of this agent's business. */
static txc_rm_status_t s_drop_neighbours (job_t *job)
{
    item_t *item = job->item;
    listed_t *foreign = ARRAY_OF (listed_t, item->foreign);
    uint32_t n = 0;
    for (uint32_t i = 0; i < ARRAY_COUNT (listed_t, item->foreign); i++) {
        txc_rm_status_t marker = s_find_marker (job, &foreign[i].found, foreign[i].rm);
        if (marker == TXC_RM_LOST)
            return TXC_RM_LOST;
        if (marker == TXC_RM_HELD)
            foreign[n++] = foreign[i];
    }
    item->foreign.size = n * sizeof *foreign;
    return TXC_RM_OK;
}

static void s_add_elsewhere (void *arg, const txc_rm_found_t *branch)
{
    item_t *item = arg;
    listed_t listed;
    if (!target_parse (branch, &listed) || listed.found.gtrid.cluster != s_cluster (item))
        return;

    rm_name_t name;
    copy_text (name.text, sizeof name.text, listed.rm);
    buffer_add (&item->elsewhere, &name, sizeof name);
}

/* Reads what the core has asked about the whole server. */
static txc_rm_status_t s_scan_server (job_t *job)
{
    item_t *item = job->item;
    const txc_rm_server_t *server = job->target->plugin->server;
    txc_rm_status_t status = TXC_RM_OK;
    if (server && item->work.n_sharing > 0)
        status = server->budget (job->conn, item->work.n_sharing, &item->done.scan.connections, &job->error);
    if (server && status == TXC_RM_OK && item->work.lists_neighbours)
        status = server->list_prepared (job->conn, s_add_elsewhere, item, &job->error);
    return status;
}

/* Reads all that a scan reports, in the order that work.h gives. */
static txc_rm_status_t s_read_database (job_t *job, txc_rm_identity_t *identity)
{
    item_t *item = job->item;
    txc_rm_status_t status = job->target->plugin->connection->identify (job->conn, identity, &job->error);
    if (status == TXC_RM_OK)
        status = s_scan_server (job);
    if (status == TXC_RM_OK)
        status = s_list_standbys (job);
    if (status == TXC_RM_OK && item->work.reads_hold && job->target->plugin->markers && s_cluster (item))
        status = copy_read_hold (job);
    if (status == TXC_RM_OK)
        status = s_go_on_if_blocked (job, s_list_markers (job));
    if (status == TXC_RM_OK)
        status = s_list_prepared (job);
    return status == TXC_RM_OK ? s_go_on_if_blocked (job, s_list_sessions (job)) : status;
}

/* The same for one of many databases in a server, if it is idle.  TXC_RM_UNKNOWN: it may not be. */
static txc_rm_status_t s_read_idle_database (job_t *job, txc_rm_identity_t *identity)
{
    item_t *item = job->item;
    const txc_rm_server_t *server = job->target->plugin->server;
    if (!server || !server->glance || item->work.speaks_for_server || item->work.reads_hold ||
        !s_cluster (item))
        return TXC_RM_UNKNOWN;

    txc_rm_cursor_t cursor;
    uint64_t rm = rm_key (s_cluster (item), job->target->name);
    txc_rm_status_t status = server->glance (job->conn, rm, identity, &cursor, &job->error);
    if (status == TXC_RM_OK) {
        item->done.scan.cursor = target_cursor_from_plugin (&cursor);
        status = s_list_standbys (job);
    }
    if (status == TXC_RM_OK)
        status = s_list_prepared (job);

    /* A branch that has begun since the glance can be prepared already. */
    if (status == TXC_RM_OK && item->suspects.size > 0)
        status = s_go_on_if_blocked (job, s_list_sessions (job));
    return status;
}

txc_rm_status_t recovery_scan (job_t *job)
{
    item_t *item = job->item;
    scan_t *scan = &item->done.scan;
    txc_rm_identity_t identity = {0};
    txc_rm_status_t status = s_read_idle_database (job, &identity);
    if (status == TXC_RM_UNKNOWN)
        status = s_read_database (job, &identity);
    if (status == TXC_RM_OK)
        status = s_find_branches (job);
    if (status == TXC_RM_OK && identity.lists_server && job->target->plugin->markers)
        status = s_drop_neighbours (job);

    bool has_only_foreign = scan->cursor.slot == 0 && item->foreign.size > 0;
    if (status == TXC_RM_OK && job->target->keeps_cluster && has_only_foreign)
        status = s_refuse_cluster (job);

    if (status != TXC_RM_OK) {
        *scan = (scan_t){0};
        return status;
    }

    scan->elsewhere = ARRAY_OF (rm_name_t, item->elsewhere);
    scan->n_elsewhere = ARRAY_COUNT (rm_name_t, item->elsewhere);
    scan->logs_prepares = identity.logs_prepares;
    scan->needs_prepare = identity.needs_prepare;
    scan->commits_alone = identity.commits_alone;
    scan->is_replicated = identity.is_replicated;
    scan->schema_version = identity.schema_version;
    scan->secret = (proof_key_t){identity.secret[0], identity.secret[1]};
    scan->database = identity.database;
    scan->ends_sessions = identity.ends_sessions;
    copy_text (scan->schema, sizeof scan->schema, identity.schema);
    scan->is_mariadb = identity.is_mariadb;
    scan->prepared = ARRAY_OF (found_t, item->prepared);
    scan->n_prepared = ARRAY_COUNT (found_t, item->prepared);
    scan->n_foreign = ARRAY_COUNT (listed_t, item->foreign);
    scan->open = ARRAY_OF (marker_t, item->open);
    scan->n_open = ARRAY_COUNT (marker_t, item->open);
    scan->markers = ARRAY_OF (marker_t, item->markers);
    scan->n_markers = ARRAY_COUNT (marker_t, item->markers);
    return TXC_RM_OK;
}

/* --- sweep ---------------------------------------------------------------------- */

/* The plugin's action for each kind of marker; 0: the marker is kept. */
static const txc_rm_marker_kind_t s_swept_as[MARKER_KINDS] = {[MARKER_COMMITTED] = TXC_RM_MARKER_COMMITTED,
                                                              [MARKER_ONE_PHASE] = TXC_RM_MARKER_ONE_PHASE,
                                                              [MARKER_UNSURE] = TXC_RM_MARKER_UNSURE,
                                                              [MARKER_HEURISTIC] = TXC_RM_MARKER_HEURISTIC,
                                                              [MARKER_REPAIRED] = TXC_RM_MARKER_REPAIRED};

txc_rm_status_t recovery_sweep (job_t *job)
{
    const work_t *work = &job->item->work;
    if (!job->target->plugin->markers)
        return TXC_RM_OK;

    ASSERT (markers_are_valid (work->body));
    uint64_t rm = rm_key (s_cluster (job->item), job->target->name);
    txc_rm_marker_t *markers = mem_calloc (markers_count (work->body) + 1, sizeof *markers);
    uint32_t n = 0;
    for (size_t i = 0; i < markers_count (work->body); i++) {
        marker_t one = markers_at (work->body, i);
        if (s_swept_as[one.kind])
            markers[n++] =
                (txc_rm_marker_t){{rm, one.session, one.n, one.token, one.letter}, s_swept_as[one.kind]};
    }

    txc_rm_cursor_t from = target_cursor_to_plugin (&work->from), to = target_cursor_to_plugin (&work->to);
    txc_rm_status_t status =
        job->target->plugin->markers->sweep (job->conn, rm, &from, &to, n, markers, &job->error);
    free (markers);
    return status;
}

/* --- waits for locks -------------------------------------------------------------- */

/* Names a prepared branch that blocks, if it is one of this resource manager. */
static void s_name_prepared (const job_t *job, const txc_rm_found_t *branch, party_t *party)
{
    listed_t listed;
    if (!target_parse (branch, &listed) || listed.found.gtrid.cluster != s_cluster (job->item))
        return;
    if (strcmp (listed.rm, job->target->name) == 0)
        party->id = (branch_id_t){listed.found.gtrid, listed.found.token, job->item->work.id.rm};
}

static void s_copy_party (party_text_t *to, txc_rm_party_t party)
{
    copy_text (to->text, sizeof to->text, party.text);
    copy_text (to->without_values, sizeof to->without_values, party.without_values);
}

static void s_add_wait (void *arg, const txc_rm_wait_t *wait)
{
    const job_t *job = arg;
    item_t *item = job->item;
    bool describe = item->purpose == ITEM_DESCRIBE;
    if (ARRAY_COUNT (seen_wait_t, item->waits) == (describe ? DESCRIBED_MAX : WAITS_MAX))
        return;

    seen_wait_t seen = {.waiter.session = wait->waiter, .blocker.session = wait->blocker};
    if (wait->blocker == 0 && wait->prepared)
        s_name_prepared (job, wait->prepared, &seen.blocker);
    buffer_add (&item->waits, &seen, sizeof seen);
    if (!describe)
        return;

    wait_text_t text = {.waits_ms = wait->waits_ms, .guess = wait->guess};
    s_copy_party (&text.waiter_is, wait->waiter_is);
    s_copy_party (&text.blocker_is, wait->blocker_is);
    buffer_add (&item->texts, &text, sizeof text);
}

txc_rm_status_t recovery_lock_waits (job_t *job)
{
    const txc_rm_sessions_t *sessions = job->target->plugin->sessions;
    item_t *item = job->item;
    if (!sessions)
        return job_fail (job, TXC_RM_UNKNOWN, TXC_ERM, "this kind of resource manager shows no waits");

    txc_rm_status_t status =
        sessions->lock_waits (job->conn, item->purpose == ITEM_DESCRIBE, s_add_wait, job, &job->error);
    if (status == TXC_RM_OK && item->waits.size > 0) /* usually nobody waits, which saves this query */
        status = s_go_on_if_blocked (job, s_list_sessions (job));
    if (status != TXC_RM_OK)
        item->waits.size = 0;
    return status;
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

void recovery_examine (const target_t *target, txc_rm_conn_t *conn, txc_rm_scope_t scope, item_t *item)
{
    const txc_rm_connection_t *connection_ops = target->plugin->connection;
    buffer_t *findings = &item->findings[scope];
    txc_rm_error_t error = {0};
    if (!connection_ops->examine)
        return;

    txc_rm_status_t status = connection_ops->examine (conn, scope, s_add_finding, findings, &error);
    if (status != TXC_RM_OK && item->purpose == ITEM_PROBE) {
        findings->size = 0;
        target_answer (target, item, status, &error);
    } else if (status == TXC_RM_LOST || !connection_ops->is_alive (conn))
        findings->size = 0;
    else if (status != TXC_RM_OK) /* An unsafe setting can be among those that were not read. */
        s_add_finding (findings,
                       &(txc_rm_finding_t){.check = RECOVERY_INCOMPLETE,
                                           .result = scope == TXC_RM_SERVER ? TXC_RM_UNSAFE : TXC_RM_WARNING,
                                           .text = error.text,
                                           .consequence = "the agent has not completed its checks",
                                           .remedy = "check again: txctl doctor"});
}
