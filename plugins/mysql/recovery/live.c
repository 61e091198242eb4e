/* SPDX-License-Identifier: Apache-2.0 */
/*
 * live.c - finds the markers that exist, without reading the deleted ones.
 *
 * While a long transaction runs, the server keeps the deleted markers, which can be millions.  But markers
 * have rising stamps, with an index.  So a connection remembers a floor, and the few stamps below it whose
 * markers still existed.  The rows that the agent itself inserts have the stamp 0.
 *
 * The stamps below the floor are looked up one by one.  At the end of a range, InnoDB would read on through
 * all deleted rows.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "shared/cursor.h"

#include "mysql/recovery/recovery.h"

enum {
    S_BELOW_MAX = 400, /* for each of two readings; MariaDB turns a list of 1,000 values into a join */

    /* A procedure draws its stamp a moment before it inserts the marker.  If the floor passed the stamp
     * meanwhile, no query would ever find that marker.  So a stamp becomes the floor only after some time.
     * The server must also have answered several times, because time passes for a frozen server, too. */
    S_ROUND_MS = 900,
    S_ROUNDS = 4,
    S_SLOW_INSERT_S = 2
};

/* All other statements of the recovery account rely on the session's level, so a session that cannot return
 * to it is given up.  Returns rc, the result of the query before, or MY_LOST. */
static int s_restore_level (txc_rm_conn_t *conn, int rc, txc_rm_error_t *error)
{
    txc_rm_error_t cause;
    if (rc == MY_LOST ||
        my_run (conn, &cause, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ") == 0)
        return rc;

    *error = cause;
    conn->lost = true;
    return MY_LOST;
}

int my_query_uncommitted (txc_rm_conn_t *conn, const char *sql, const char *shape, my_row_fn *row, void *arg,
                          txc_rm_error_t *error)
{
    int rc = my_run (conn, error, "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED");
    if (rc == 0)
        rc = my_query (conn, sql, shape, row, arg, error);
    return s_restore_level (conn, rc, error);
}

/* This level lasts for one transaction.  A row shows that the query has been one. */
int my_value_uncommitted (txc_rm_conn_t *conn, const char *sql, char *value, size_t size,
                          txc_rm_error_t *error)
{
    int rc = my_run (conn, error, "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED");
    if (rc == 0)
        rc = my_value (conn, sql, value, size, error);
    return rc == 0 && *value ? 0 : s_restore_level (conn, rc, error);
}

static void s_append_all (const my_live_t *live, buffer_t *sql)
{
    if (live->floor == 0) {
        my_append (sql, " txcoord_branch FORCE INDEX (PRIMARY) WHERE TRUE");
        return;
    }

    const uint64_t *below = (const void *) live->below.bytes;
    my_append (sql, " txcoord_branch FORCE INDEX (stamp) WHERE (stamp >= %" PRIu64 " OR stamp IN (0",
               live->floor);
    for (size_t i = 0; i < live->below.size / sizeof *below; i++)
        my_append (sql, ",%" PRIu64, below[i]);
    my_append (sql, "))");
}

void my_live_append (const txc_rm_conn_t *conn, buffer_t *sql, uint64_t rm)
{
    s_append_all (&conn->live, sql);
    my_append (sql, " AND rm = %" PRId64, (int64_t) rm);
}

void my_live_take_cursor (txc_rm_conn_t *conn, const txc_rm_cursor_t *cursor)
{
    if (cursor_needs_all_markers (&conn->live.cursor, cursor))
        conn->live.floor = 0;
    conn->live.cursor = *cursor;
}

/* --- raising the floor ------------------------------------------------------------------------ */

typedef struct s_survivors {
    uint64_t floor;
    buffer_t stamps;
    uint32_t n_read; /* by the present query, in rising order */
} s_survivors_t;

/* If too many markers are left, the floor stays at the first one for which the list has no room. */
static void s_survivor_row (void *arg, char **values, const unsigned long *sizes)
{
    s_survivors_t *survivors = arg;
    (void) sizes;
    uint64_t stamp = strtoull (values[0], NULL, 10);
    if (stamp >= survivors->floor)
        return;

    if (++survivors->n_read > S_BELOW_MAX)
        survivors->floor = stamp;
    else
        buffer_add (&survivors->stamps, &stamp, sizeof stamp);
}

/* The first reading sees the markers of open branches.  The second one sees those that a sweep is just
 * deleting, because that sweep can still be rolled back. */
static int s_raise_floor (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    my_live_t *live = &conn->live;
    s_survivors_t survivors = {.floor = live->next_floor};
    buffer_t sql = {0};

    /* If the index had all selected columns, MySQL would read it whole, because the table seems empty. */
    my_append (&sql, "SELECT stamp, state FROM");
    s_append_all (live, &sql);
    my_append (&sql, " AND stamp > 0 ORDER BY stamp LIMIT %d", S_BELOW_MAX + 1);

    int rc = my_query_uncommitted (conn, (const char *) sql.bytes, "*i", s_survivor_row, &survivors, error);
    survivors.n_read = 0;
    if (rc == 0)
        rc = my_query (conn, (const char *) sql.bytes, "*i", s_survivor_row, &survivors, error);
    free (sql.bytes);
    if (rc != 0) {
        free (survivors.stamps.bytes);
        return rc;
    }

    free (live->below.bytes);
    live->below = survivors.stamps;
    live->floor = survivors.floor;
    live->rounds = 0;
    return 0;
}

/* Sets the bool at arg if the session's insert of a marker waits, as it does for a backup's lock. */
static void s_slow_insert_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    const char *sql = values[MY_SESSION_STATEMENT], *seconds = values[MY_SESSION_SECONDS];
    bool inserts = sql && strstr (sql, "INSERT INTO") && strstr (sql, "txcoord_branch");
    bool *has_slow_insert = arg;
    if (inserts && seconds && atoi (seconds) >= S_SLOW_INSERT_S)
        *has_slow_insert = true;
}

static int s_read_slow_insert (txc_rm_conn_t *conn, const char *sql, buffer_t *answer, txc_rm_error_t *error)
{
    bool has_slow_insert = false;
    int rc = my_query (conn, sql, MY_SESSIONS_SHAPE, s_slow_insert_row, &has_slow_insert, error);
    buffer_add (answer, &has_slow_insert, sizeof has_slow_insert);
    return rc;
}

int my_live_advance (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    my_live_t *live = &conn->live;
    if (waiting_now_ms() < live->round_ms + S_ROUND_MS)
        return 0;

    int rc = 0;
    if (live->rounds >= S_ROUNDS) {
        /* A neighbour's reading will do if this round was due when it began. */
        bool has_slow_insert;
        my_question_t question = {MY_FACT_HAS_SLOW_INSERT, s_read_slow_insert, MY_LIST_SESSIONS,
                                  live->round_ms + S_ROUND_MS};
        rc = my_read_fixed_fact (conn, &question, &has_slow_insert, sizeof has_slow_insert, error);
        if (rc == 0 && !has_slow_insert)
            rc = s_raise_floor (conn, error);
    }

    if (rc == 0 && live->rounds == 0) {
        char stamp[24];
        rc = my_value (conn, "SELECT UUID_SHORT()", stamp, sizeof stamp, error);
        live->next_floor = strtoull (stamp, NULL, 10);
    }

    if (rc == 0)
        live->rounds++;
    live->round_ms = waiting_now_ms();
    return rc;
}
