/* SPDX-License-Identifier: Apache-2.0 */
/*
 * markers.c - settles branches by their markers, and lists and sweeps markers.
 *
 * A marker is a row of txcoord_branch.  Each writing branch inserts one, so the row
 * exists exactly if the branch has committed.  Its column `state` is one of:
 *
 *   committed   The branch has committed after a prepare.
 *   one-phase   The branch has committed without a prepare.
 *   refused     The agent has taken the key first, so the branch can never commit.
 *   lost        The log says that the branch has committed, but its marker was missing.
 *   unsure      The same, if the log only says that it may have committed.
 *
 * The sweep compares the markers with the coordinator's log, and deletes those that
 * agree.  The cursor, a row of txcoord_swept, says up to which slot of the log it has
 * come.  A sweep first only deletes.  If a marker is missing, it is rolled back, and
 * its second attempt inserts the missing rows first.  txc_rm_markers_t in txc_rm.h has
 * the contract of each function.
 *
 * InnoDB locks every row that a writing statement reads, and the gap where a row
 * is missing.  Open and prepared branches have their markers locked.  So every
 * statement here that writes must reach its rows by their whole keys, and only
 * rows that exist.  Otherwise the sweep would wait for a neighbour's branch, or a
 * new branch would wait for the sweep.  Only the first attempt of a sweep can meet
 * a missing row, and is then rolled back at once.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

#include "mysql/recovery/recovery.h"

enum { S_KEYS_MAX = 1000 }; /* in one statement */

enum { S_TOO_FEW = MY_LOST - 1 }; /* in place of an error number: an expected marker was not there */

#define S_INSERT "INSERT INTO txcoord_branch (rm, session, n, token, mode, state) VALUES "
#define S_ROW    "(%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 ",'%c','%s')"

static uint64_t s_bits (const char *text)
{
    return (uint64_t) strtoll (text, NULL, 10);
}

/* Returns the letter of the commit protocol, or 'p' if the key has no valid one.  The letter goes into a
 * statement without quoting.  In a refused or lost row, it is only a note for operators. */
static char s_letter (const txc_rm_key_t *key)
{
    return key->mode >= 'a' && key->mode <= 'z' ? key->mode : 'p';
}

txc_rm_key_t my_key_of_row (uint64_t rm, char **values)
{
    return (txc_rm_key_t){rm, s_bits (values[0]), s_bits (values[1]), s_bits (values[2]), values[3][0]};
}

static bool s_is_locked (int rc)
{
    return rc == MY_LOCK_WAIT_TIMEOUT || rc == MY_LOCK_NOWAIT;
}

/* --- settle ------------------------------------------------------------------------------- */

typedef enum s_state { S_MISSING, S_COMMITTED, S_ONE_PHASE, S_NOT_COMMITTED } s_state_t;

static void s_state_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    s_state_t *state = arg;
    if (strcmp (values[0], "one-phase") == 0)
        *state = S_ONE_PHASE;
    else
        *state = strcmp (values[0], "committed") == 0 ? S_COMMITTED : S_NOT_COMMITTED;
}

/* The lock is shared, so that two connections which ask at the same time do not take each other for the
 * branch. */
static const char *s_share_lock (const txc_rm_conn_t *conn)
{
    return conn->mariadb ? "LOCK IN SHARE MODE NOWAIT" : "FOR SHARE NOWAIT";
}

static int s_read_state (txc_rm_conn_t *conn, const txc_rm_key_t *key, s_state_t *state,
                         txc_rm_error_t *error)
{
    *state = S_MISSING;
    return my_queryf (conn, "?n", s_state_row, state, error,
                      "SELECT state FROM txcoord_branch WHERE " MY_KEY_IS " %s", MY_KEY (key),
                      s_share_lock (conn));
}

/* InnoDB writes its log in order, so any change will do.  This one raises a counter in the one row that the
 * table always has. */
txc_rm_status_t my_await_disk (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append_text (&sql,
                    S_INSERT "(0, 0, 0, 0, '', 'permanent') ON DUPLICATE KEY UPDATE holder = holder + 1");
    int rc = my_run_built (conn, &sql, "a write that waits for earlier commits", error);

    /* MariaDB 11.8 can skip a change that is killed, and report success. */
    if (rc == 0 && mysql_affected_rows (conn->my) == 0)
        return my_fail (error, TXC_RM_RETRY, TXC_ERM,
                        "a write that waits for earlier commits was interrupted");
    return my_status (conn, rc, error);
}

txc_rm_status_t my_settle (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool refuse, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_state_t state;
    int rc = s_read_state (conn, key, &state, error);
    if (rc == 0 && refuse && state == S_MISSING) {
        /* The branch can insert its marker in the meantime, so the row is read again. */
        rc = my_run (conn, error, S_INSERT S_ROW " ON DUPLICATE KEY UPDATE state = state", MY_KEY (key),
                     s_letter (key), "refused");
        if (rc != 0)
            return my_status (conn, rc, error);
        rc = s_read_state (conn, key, &state, error);
    }

    /* MariaDB has the same error for the lock of a row and for that of the table. */
    if (rc == MY_LOCK_WAIT_TIMEOUT) {
        int table = my_run (conn, error, "SELECT 1 FROM txcoord_branch WHERE FALSE %s", s_share_lock (conn));
        if (table != 0)
            return my_status_of_table (conn, table, error);
    }

    if (s_is_locked (rc))
        return my_fail (error, TXC_RM_HELD, TXC_ERM,
                        "the branch's marker belongs to a transaction that has not ended");
    if (rc != 0)
        return my_status (conn, rc, error);

    /* InnoDB shows a commit to other sessions before the commit is on disk.  A crash would bring a prepared
     * branch back, but would lose a commit in one phase. */
    if (state == S_ONE_PHASE) {
        txc_rm_status_t status = my_await_disk (conn, error);
        return status == TXC_RM_OK ? TXC_RM_ALONE : status;
    }
    if (state == S_COMMITTED)
        return TXC_RM_OK;
    return my_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "the database has no marker of a commit of the branch");
}

/* --- listing ------------------------------------------------------------------------------ */

static void s_cursor_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    *(txc_rm_cursor_t *) arg = (txc_rm_cursor_t){.round = s_bits (values[0]),
                                                 .replica = (uint32_t) s_bits (values[1]),
                                                 .slot = s_bits (values[2]),
                                                 .gap = s_bits (values[3]) != 0};
}

static int s_read_cursor (txc_rm_conn_t *conn, uint64_t rm, const char *locking, txc_rm_cursor_t *cursor,
                          txc_rm_error_t *error)
{
    *cursor = (txc_rm_cursor_t){0};
    return my_queryf (conn, "?iiii", s_cursor_row, cursor, error,
                      "SELECT round, replica, slot, gap FROM txcoord_swept WHERE rm = %" PRId64 "%s",
                      (int64_t) rm, locking);
}

/* For a name without a cursor: notes whether the database was swept under another name, or for another
 * cluster. */
static int s_find_other_cursor (txc_rm_conn_t *conn, txc_rm_cursor_t *cursor, txc_rm_error_t *error)
{
    txc_rm_cursor_t other = {0};
    int rc = my_query (conn, "SELECT round, replica, slot, gap FROM txcoord_swept WHERE slot <> 0 LIMIT 1",
                       "?iiii", s_cursor_row, &other, error);
    cursor->is_foreign = other.slot != 0;
    return rc;
}

typedef struct s_listing {
    uint64_t rm;
    txc_rm_marker_kind_t kind;
    uint32_t left;
    txc_rm_marker_fn *found;
    void *arg;
} s_listing_t;

static void s_marker_row (void *arg, char **values, const unsigned long *sizes)
{
    s_listing_t *listing = arg;
    (void) sizes;
    if (listing->left == 0)
        return;
    listing->left--;
    listing->found (listing->arg, &(txc_rm_marker_t){my_key_of_row (listing->rm, values), listing->kind});
}

/* The markers of commits come first, so that many lost ones cannot hide them. */
txc_rm_status_t my_list_markers (txc_rm_conn_t *conn, uint64_t rm, txc_rm_cursor_t *cursor, uint32_t max,
                                 txc_rm_marker_fn *found, void *arg, txc_rm_error_t *error)
{
    /* Of the commits in one phase, the agent needs to know only which sessions have any. */
    static const struct {
        txc_rm_marker_kind_t kind;
        const char *state, *columns;
    } kinds[] = {{TXC_RM_MARKER_ONE_PHASE, "one-phase", "DISTINCT session, 0, 0, 'p'"},
                 {TXC_RM_MARKER_COMMITTED, "committed", "session, n, token, mode"},
                 {TXC_RM_MARKER_LOST, "lost", "session, n, token, mode"},
                 {TXC_RM_MARKER_UNSURE, "unsure", "session, n, token, mode"}};
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_listing_t listing = {.rm = rm, .left = found ? max : 0, .found = found, .arg = arg};

    int rc = s_read_cursor (conn, rm, "", cursor, error);
    if (rc == 0 && cursor->slot == 0)
        rc = s_find_other_cursor (conn, cursor, error);
    if (rc != 0)
        return my_status (conn, rc, error);

    my_live_take_cursor (conn, cursor);
    if (found)
        rc = my_live_advance (conn, error);

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds && rc == 0 && listing.left > 0; i++) {
        buffer_t sql = {0};
        listing.kind = kinds[i].kind;
        my_append (&sql, "SELECT %s FROM", kinds[i].columns);
        my_live_append (conn, &sql, rm);
        my_append (&sql, " AND state = '%s' ORDER BY 1, 2, 3 LIMIT %" PRIu32, kinds[i].state, listing.left);
        rc = my_query (conn, (const char *) sql.bytes, "*iiin", s_marker_row, &listing, error);
        free (sql.bytes);
    }

    return my_status_of_table (conn, rc, error);
}

/* --- sweeping ----------------------------------------------------------------------------- */

/* A sweep treats the markers of one kind in two steps.  First it inserts the missing ones with the state
 * state_if_missing, so that every listed row exists.  Then it deletes those that meet the condition
 * delete_where.  If a marker's absence is harmless, the first step inserts it in a state that the second step
 * deletes. */
typedef struct s_treatment {
    txc_rm_marker_kind_t kind;
    const char *state_if_missing; /* NULL: the first step is left out */
    const char *state_if_present; /* an SQL expression */
    const char *delete_where;
} s_treatment_t;

static const s_treatment_t s_treatments[] = {
    /* The log says "committed".  Without a committed marker, a row "lost" stays behind. */
    {TXC_RM_MARKER_COMMITTED, "lost", "IF(state = 'refused', 'lost', state)", "b.state = 'committed'"},
    /* The branch may have committed.  Without a committed marker, a row "unsure" stays behind. */
    {TXC_RM_MARKER_UNSURE, "unsure", "IF(state = 'refused', 'unsure', state)", "b.state = 'committed'"},
    /* The branch has ended against the decision, which is known already.  So a missing marker is no news. */
    {TXC_RM_MARKER_HEURISTIC, "committed", "state", "b.state = 'committed'"},
    /* An operator has repaired the loss, so the row goes in any state. */
    {TXC_RM_MARKER_REPAIRED, "committed", "state", "TRUE"}};

/* The first attempt of a sweep expects the marker of every commit.  That saves a third of its cost. */
static const s_treatment_t s_expected = {TXC_RM_MARKER_COMMITTED, NULL, NULL, "b.state = 'committed'"};

static const s_treatment_t s_one_phase = {TXC_RM_MARKER_ONE_PHASE, NULL, NULL, "b.state = 'one-phase'"};

int my_run_built (txc_rm_conn_t *conn, buffer_t *sql, const char *what, txc_rm_error_t *error)
{
    int rc = my_send (conn, (const char *) sql->bytes, sql->size, error);
    if (rc == 0 && mysql_read_query_result (conn->my) != 0) /* my_read would discard the count of rows */
        rc = my_error (conn, what, error);
    free (sql->bytes);
    return rc;
}

static int s_insert_missing (txc_rm_conn_t *conn, const s_treatment_t *treatment, size_t n,
                             const txc_rm_key_t *keys, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    for (size_t i = 0; i < n; i++)
        my_append (&sql, "%s" S_ROW, i == 0 ? S_INSERT : ",", MY_KEY (&keys[i]), s_letter (&keys[i]),
                   treatment->state_if_missing);
    my_append (&sql, " ON DUPLICATE KEY UPDATE state = %s", treatment->state_if_present);
    return my_run_built (conn, &sql, "the sweep", error);
}

/* Only this join makes the server look each key up.  For a range or a list with IN it may scan the table,
 * and then waits for the marker of a prepared neighbour. */
static int s_delete (txc_rm_conn_t *conn, const s_treatment_t *treatment, size_t n, const txc_rm_key_t *keys,
                     txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, "DELETE b FROM (SELECT %" PRId64 " r,%" PRId64 " s,%" PRId64 " n,%" PRId64 " t",
               MY_KEY (&keys[0]));
    for (size_t i = 1; i < n; i++)
        my_append (&sql, " UNION ALL SELECT %" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64, MY_KEY (&keys[i]));

    my_append (&sql,
               ") k STRAIGHT_JOIN txcoord_branch b FORCE INDEX (PRIMARY)"
               " ON (b.rm, b.session, b.n, b.token) = (k.r, k.s, k.n, k.t) WHERE %s",
               treatment->delete_where);
    return my_run_built (conn, &sql, "the sweep", error);
}

/* keys: an array of txc_rm_key_t. */
static int s_treat (txc_rm_conn_t *conn, const s_treatment_t *treatment, const buffer_t *keys,
                    txc_rm_error_t *error)
{
    const txc_rm_key_t *all = (const void *) keys->bytes;
    size_t count = keys->size / sizeof *all;
    int rc = 0;
    for (size_t at = 0; at < count && rc == 0; at += S_KEYS_MAX) {
        size_t n = count - at < S_KEYS_MAX ? count - at : S_KEYS_MAX;
        if (treatment->state_if_missing)
            rc = s_insert_missing (conn, treatment, n, all + at, error);
        if (rc == 0)
            rc = s_delete (conn, treatment, n, all + at, error);
        if (rc == 0 && treatment == &s_expected && mysql_affected_rows (conn->my) != n)
            rc = S_TOO_FEW;
    }
    return rc;
}

typedef struct s_sweep {
    uint64_t rm;
    uint32_t n;
    const txc_rm_marker_t *markers;
    buffer_t one_phase; /* the keys of the one-phase markers to delete */
} s_sweep_t;

static void s_one_phase_row (void *arg, char **values, const unsigned long *sizes)
{
    s_sweep_t *sweep = arg;
    (void) sizes;
    txc_rm_key_t key = my_key_of_row (sweep->rm, values);
    buffer_add (&sweep->one_phase, &key, sizeof key);
}

/* A DELETE of a range would lock its neighbours, so a query without locks finds the keys first. */
static int s_find_one_phase (txc_rm_conn_t *conn, s_sweep_t *sweep, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, "SELECT session, n, token, mode FROM");
    my_live_append (conn, &sql, sweep->rm);
    my_append (&sql, " AND state = 'one-phase' AND (FALSE");

    bool any = false;
    for (uint32_t i = 0; i < sweep->n; i++) {
        const txc_rm_marker_t *marker = &sweep->markers[i];
        if (marker->kind != TXC_RM_MARKER_ONE_PHASE)
            continue;

        /* Here key.n is an upper bound: all earlier transactions of the session are meant. */
        my_append (&sql, " OR (session = %" PRId64 " AND CAST(n AS UNSIGNED) < %" PRIu64 ")",
                   (int64_t) marker->key.session, marker->key.n);
        any = true;
    }
    my_append (&sql, ")");

    int rc = any ? my_query (conn, (const char *) sql.bytes, "*iiin", s_one_phase_row, sweep, error) : 0;
    free (sql.bytes);
    return rc;
}

static int s_treat_all (txc_rm_conn_t *conn, const s_sweep_t *sweep, bool is_first, txc_rm_error_t *error)
{
    int rc = s_treat (conn, &s_one_phase, &sweep->one_phase, error);
    for (size_t k = 0; k < sizeof s_treatments / sizeof *s_treatments && rc == 0; k++) {
        buffer_t keys = {0};
        for (uint32_t i = 0; i < sweep->n; i++) {
            txc_rm_key_t key = sweep->markers[i].key;
            key.rm = sweep->rm;
            if (sweep->markers[i].kind == s_treatments[k].kind)
                buffer_add (&keys, &key, sizeof key);
        }
        bool expects = is_first && s_treatments[k].kind == s_expected.kind;
        rc = s_treat (conn, expects ? &s_expected : &s_treatments[k], &keys, error);
        free (keys.bytes);
    }
    return rc;
}

static bool s_cursor_equal (const txc_rm_cursor_t *a, const txc_rm_cursor_t *b)
{
    return a->round == b->round && a->replica == b->replica && a->slot == b->slot && a->gap == b->gap;
}

static int s_write_cursor (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *cursor,
                           txc_rm_error_t *error)
{
    char values[128];
    snprintf (values, sizeof values,
              "round = %" PRId64 ", replica = %" PRIu32 ", slot = %" PRId64 ", gap = %d",
              (int64_t) cursor->round, cursor->replica, (int64_t) cursor->slot, cursor->gap);
    return my_run (conn, error,
                   "INSERT INTO txcoord_swept SET rm = %" PRId64 ", %s ON DUPLICATE KEY UPDATE %s",
                   (int64_t) rm, values, values);
}

/* Runs the sweep's transaction up to its commit: OK, RETRY, BLOCKED, ERROR, LOST.  ABSENT: the first attempt
 * has missed the marker of a commit, and is rolled back. */
static txc_rm_status_t s_sweep (txc_rm_conn_t *conn, const s_sweep_t *sweep, const txc_rm_cursor_t *from,
                                const txc_rm_cursor_t *to, bool is_first, txc_rm_error_t *error)
{
    txc_rm_cursor_t cursor;
    int rc = my_run (conn, error, "START TRANSACTION");
    if (rc == 0) /* This takes only the locks of the tables, so that a later time-out means a row. */
        rc = my_run (conn, error, "SELECT 1 FROM txcoord_branch, txcoord_swept WHERE FALSE FOR UPDATE");
    if (rc == MY_LOCK_WAIT_TIMEOUT)
        return my_status_of_table (conn, rc, error);

    if (rc == 0)
        rc = s_read_cursor (conn, sweep->rm, " FOR UPDATE", &cursor, error);

    /* A repeated sweep would find none of its markers, and would call all these commits lost. */
    if (rc == 0 && !s_cursor_equal (&cursor, from))
        return my_fail (error, TXC_RM_RETRY, TXC_ERM, "the cursor has moved since the sweep was planned");

    if (rc == 0)
        rc = s_treat_all (conn, sweep, is_first, error);
    if (rc == S_TOO_FEW && (rc = my_run (conn, error, "ROLLBACK")) == 0)
        return TXC_RM_ABSENT;

    if (rc == 0)
        rc = s_write_cursor (conn, sweep->rm, to, error);
    if (rc == 0)
        rc = my_run (conn, error, "COMMIT");

    if (s_is_locked (rc) || rc == MY_DEADLOCK)
        return my_fail (
            error, TXC_RM_RETRY, TXC_ERM,
            "the sweep has met a lock: a committed branch is still prepared, or a backup locks the tables");

    /* The core repeats a RETRY in silence, which is right only for the two cases above.  Any other failure
     * must be an ERROR, so that the operator hears of it. */
    txc_rm_status_t status = my_status (conn, rc, error);
    return status == TXC_RM_RETRY ? TXC_RM_ERROR : status;
}

txc_rm_status_t my_end_own (txc_rm_conn_t *conn, txc_rm_status_t status)
{
    if (status == TXC_RM_OK || status == TXC_RM_LOST)
        return status;

    txc_rm_error_t ignored;
    if (my_run (conn, &ignored, "ROLLBACK") == 0)
        return status;
    conn->lost = true; /* the end of the session rolls the transaction back */
    return TXC_RM_LOST;
}

txc_rm_status_t my_sweep (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *from,
                          const txc_rm_cursor_t *to, uint32_t n, const txc_rm_marker_t *markers,
                          txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_sweep_t sweep = {.rm = rm, .n = n, .markers = markers};
    txc_rm_status_t status = my_status_of_table (conn, s_find_one_phase (conn, &sweep, error), error);
    if (status == TXC_RM_OK)
        status = s_sweep (conn, &sweep, from, to, true, error);
    if (status == TXC_RM_ABSENT)
        status = s_sweep (conn, &sweep, from, to, false, error);

    free (sweep.one_phase.bytes);
    return my_end_own (conn, status);
}
