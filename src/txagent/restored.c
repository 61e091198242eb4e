/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/restored.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/cut.h"
#include "daemon/report.h"
#include "os/input.h"
#include "os/system.h"

typedef struct s_point {
    uint64_t cluster;

    /* At the point, no database's cursor was beyond this slot, and soon afterwards all were.  So a restored
     * database with a later cursor is newer than the point. */
    uint64_t slot;
    uint64_t time_s; /* since 1970 */
    json_t *databases;
} s_point_t;

/* Returns the JSON, which owns point->databases; NULL with error set. */
static json_t *s_read_point (const char *path, s_point_t *point, errinfo_t *error)
{
    char *text;
    int fd = strcmp (path, "-") == 0 ? dup (STDIN_FILENO) : open (path, O_RDONLY | O_CLOEXEC);
    const char *unreadable = input_read_open (fd, INPUT_16_MIB, &text);
    if (unreadable) {
        error_set (error, TXC_EINVAL, "--restored-to cannot read %s: %s", CUT (path, 100), unreadable);
        return NULL;
    }

    json_error_t why;
    json_t *json = json_loads (text, 0, &why);
    free (text);

    const char *cluster;
    json_int_t slot;
    if (!json || json_unpack_ex (json, &why, 0, "{s:s, s:I, s:o}", "cluster", &cluster, "slot", &slot,
                                 "databases", &point->databases) != 0) {
        error_set (error, TXC_EINVAL, "--restored-to needs the JSON of txctl restore-point or txctl dump: %s",
                   why.text);
        json_decref (json);
        return NULL;
    }

    point->cluster = strtoull (cluster, NULL, 16);
    point->slot = (uint64_t) slot;
    const char *taken = json_string_value (json_object_get (json, "time"));
    struct tm parts = {0};
    point->time_s = taken && strptime (taken, "%Y-%m-%dT%H:%M:%SZ", &parts) ? (uint64_t) timegm (&parts) : 0;
    return json;
}

static int s_fail (const target_t *target, const txc_rm_error_t *why, errinfo_t *error)
{
    if (why->code == TXC_ELOCKED)
        return error_set (error, TXC_ELOCKED,
                          "%s: an agent is running: stop all agents, also the standbys. If it has served the "
                          "restored database, restore it again",
                          target->name);
    return error_set (error, TXC_ERM, "%s: %s", target->name, CUT (why->text, 200));
}

static void s_warn (void *rm, const char *text)
{
    report_line (REPORT_WARNING, NULL, "resource manager %s: %s", (const char *) rm, text);
}

/* Takes the agent's lock, which keeps agents away, and checks that the database has gone back to the point.
 * In a newer database a prepared branch can belong to a transaction that has committed in the others.  The
 * caller must disconnect *conn, also after a failure. */
static int s_check (const target_t *target, const s_point_t *point, txc_rm_conn_t **conn, errinfo_t *error)
{
    const txc_rm_connection_t *connection_ops = target->plugin->connection;
    txc_rm_error_t why = {0};
    txc_rm_identity_t identity;
    txc_rm_cursor_t cursor = {0};

    txc_rm_status_t status = connection_ops->connect (target->rm, TXC_RM_RECOVERY, conn, &why);
    if (status == TXC_RM_OK)
        status =
            connection_ops->check (*conn, target->instance, random64(), s_warn, (char *) target->name, &why);
    if (status == TXC_RM_OK)
        status = connection_ops->identify (*conn, &identity, &why);
    if (status == TXC_RM_OK && target->plugin->markers)
        status = target->plugin->markers->list_markers (*conn, rm_key (point->cluster, target->name), &cursor,
                                                        0, NULL, NULL, &why);
    if (status != TXC_RM_OK)
        return s_fail (target, &why, error);

    const json_t *database = json_object_get (point->databases, target->name);
    const char *expected = json_string_value (json_object_get (database, "identity"));
    if (!expected || strtoull (expected, NULL, 10) != identity.database)
        return error_set (
            error, TXC_EINVAL,
            "%s is not the database of this point: check the file, and the agent's configuration",
            target->name);

    if (cursor.slot > point->slot)
        return error_set (error, TXC_EINVAL,
                          "%s is newer than the point, or an agent has already served it: restore it again",
                          target->name);

    if (target->plugin->markers &&
        cursor.slot < (uint64_t) json_integer_value (json_object_get (database, "swept")))
        return error_set (error, TXC_EINVAL,
                          "%s is older than the point: restore it again, and replay its log up to the point",
                          target->name);
    return TXC_OK;
}

static void s_add_found (void *list, const txc_rm_found_t *branch)
{
    buffer_add (list, branch, sizeof *branch);
}

static txc_rm_status_t s_finish (const target_t *target, txc_rm_conn_t *conn, const found_t *branch,
                                 txc_rm_error_t *why)
{
    names_t names;
    const item_t item = {.work.id = {.gtrid = branch->gtrid, .token = branch->token}};
    const txc_rm_xid_t *xid = target_xid (target, &item, &names);
    txc_rm_status_t status = target->plugin->recovery->finish (conn, xid, false, why);
    if (status == TXC_RM_OK)
        printf ("%s: rolled back %s\n", target->name, xid->gtrid);
    return status == TXC_RM_ABSENT ? TXC_RM_OK : status;
}

/* A dump has no prepared branches.  So this is a live database, whose branch may have to commit. */
static txc_rm_status_t s_refuse_branch (txc_rm_error_t *why)
{
    *why =
        (txc_rm_error_t){.code = TXC_EINVAL,
                         .text = "it has a prepared branch, so it was not loaded from the dump: restore it"};
    return TXC_RM_ERROR;
}

/* MariaDB lists the branches of the whole server.  Those of another resource manager are left to its turn. */
static int s_roll_back (const target_t *target, const s_point_t *point, txc_rm_conn_t *conn, errinfo_t *error)
{
    txc_rm_error_t why = {0};
    buffer_t list = {0};

    /* Only the point of txctl restore-point has positions.  That of txctl dump has none. */
    bool is_dump = !json_object_get (json_object_get (point->databases, target->name), "position");
    txc_rm_status_t status = target->plugin->recovery->list_prepared (conn, s_add_found, &list, &why);
    for (uint32_t i = 0; status == TXC_RM_OK && i < ARRAY_COUNT (txc_rm_found_t, list); i++) {
        const txc_rm_found_t *branch = ARRAY_OF (txc_rm_found_t, list) + i;
        listed_t listed;
        if (!target_parse (branch, &listed) || listed.found.gtrid.cluster != point->cluster)
            printf ("%s: %s stays prepared, because it is not of this cluster\n", target->name,
                    branch->gtrid);
        else if (strcmp (listed.rm, target->name) == 0)
            status = is_dump ? s_refuse_branch (&why) : s_finish (target, conn, &listed.found, &why);
    }

    free (list.bytes);
    if (status != TXC_RM_OK)
        return s_fail (target, &why, error);
    printf ("%s: no branch of this cluster is prepared any more\n", target->name);
    return TXC_OK;
}

typedef struct s_notes {
    buffer_t earlier; /* txc_rm_marker_t, which a sweep deletes */
    bool has_losses;  /* the database lacked commits already at the point */
} s_notes_t;

static void s_add_marker (void *arg, const txc_rm_marker_t *marker)
{
    s_notes_t *notes = arg;
    if (marker->kind != TXC_RM_MARKER_LOST && marker->kind != TXC_RM_MARKER_UNSURE)
        return;
    if (marker->key.session == RESTORE_NOTE_SESSION)
        buffer_add (&notes->earlier, &(txc_rm_marker_t){marker->key, TXC_RM_MARKER_REPAIRED}, sizeof *marker);
    else
        notes->has_losses = true;
}

/* Stores a note from which txctl lost learns that the restore explains all lost commits.  That would be false
 * for a backup with earlier losses, which therefore gets none.  The note has the form of a marker of session
 * 0, with the two times as n and token.  It is swept like a commit, and since it is missing, the plugin
 * stores it as a row "lost". */
static int s_leave_note (const target_t *target, const s_point_t *point, txc_rm_conn_t *conn,
                         errinfo_t *error)
{
    const txc_rm_markers_t *markers = target->plugin->markers;
    uint64_t rm = rm_key (point->cluster, target->name);
    txc_rm_marker_t note = {{rm, RESTORE_NOTE_SESSION, point->time_s, clock_wall_ms() / 1000, MODE_2PC},
                            TXC_RM_MARKER_COMMITTED};
    s_notes_t notes = {.has_losses = false};
    txc_rm_cursor_t cursor;
    txc_rm_error_t why = {0};

    txc_rm_status_t status =
        markers->list_markers (conn, rm, &cursor, MARKERS_MAX, s_add_marker, &notes, &why);
    if (status == TXC_RM_OK)
        status = markers->sweep (conn, rm, &cursor, &cursor, ARRAY_COUNT (txc_rm_marker_t, notes.earlier),
                                 ARRAY_OF (txc_rm_marker_t, notes.earlier), &why);
    if (status == TXC_RM_OK && !notes.has_losses && !cursor.gap)
        status = markers->sweep (conn, rm, &cursor, &cursor, 1, &note, &why);
    free (notes.earlier.bytes);
    return status == TXC_RM_OK ? TXC_OK : s_fail (target, &why, error);
}

int restored_roll_back (const served_list_t *served, const char *path, errinfo_t *error)
{
    s_point_t point;
    json_t *json = s_read_point (path, &point, error);
    if (!json)
        return error->code;

    txc_rm_conn_t *conns[RMS_MAX] = {0};
    uint32_t n_included = 0;
    int rc = TXC_OK;
    for (uint32_t i = 0; rc == TXC_OK && i < served->n; i++) {
        const target_t *target = &served->items[i].target;
        if (json_object_get (point.databases, target->name)) {
            n_included++;
            rc = s_check (target, &point, &conns[i], error);
        } else
            printf ("%s is not in the point, and stays as it is\n", target->name);
    }

    if (n_included == 0)
        rc = error_set (error, TXC_EINVAL, "the point has none of this agent's databases: check the file");
    for (uint32_t i = 0; i < served->n; i++) {
        const target_t *target = &served->items[i].target;
        if (conns[i] && rc == TXC_OK)
            rc = s_roll_back (target, &point, conns[i], error);
        if (conns[i] && rc == TXC_OK && target->plugin->markers && point.time_s)
            rc = s_leave_note (target, &point, conns[i], error);
        if (conns[i])
            target->plugin->connection->disconnect (&conns[i]);
    }
    json_decref (json);
    return rc;
}
