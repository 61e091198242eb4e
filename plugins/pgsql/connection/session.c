/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.c - resets the session after each branch.
 *
 * The next branch may belong to another application.  A function, a trigger or a DO block may have left
 * anything in the session, and the text of a statement does not show that.  So the round trip that ends a
 * branch also resets the settings, the session's locks, and the state of random() and of the sequences.
 *
 * Other things are rare, and cost more to remove: prepared statements, temporary tables, and so on.  The
 * plugin asks the server whether there are any, and then runs DISCARD ALL before the next branch.  The search
 * for prepared statements is slow if the agent has many of its own.  So it is skipped after texts that have
 * left none before, but for at most S_TRUSTED_MAX branches in a row.
 *
 * PostgreSQL cannot undo two things.  A setting that an application has made up stays '' instead of NULL.
 * And what extensions and procedural languages keep in the server's process stays (dblink, %_SHARED).
 */
#include "pgsql/connection/connection.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "base/check.h"

enum { S_TRUSTED_MAX = 64 };

/* Draws a number from 0 to 1 for setseed, which nobody can foresee. */
static void s_draw_seed (char text[32])
{
    uint64_t bits;
    if (getrandom (&bits, sizeof bits, 0) != (ssize_t) sizeof bits)
        NEVER();
    snprintf (text, 32, "0.%017" PRIu64, bits % UINT64_C (100000000000000000));
}

static unsigned s_choose (txc_rm_conn_t *conn, bool committed)
{
    if (committed)
        return PG_CLEAN_COMMITTED;
    if (!conn->has_untried_sql && ++conn->trusted < S_TRUSTED_MAX)
        return PG_CLEAN;

    conn->trusted = 0;
    return PG_CLEAN_THOROUGHLY;
}

void pg_send_clean (txc_rm_conn_t *conn, bool committed)
{
    if (conn->is_reserved)
        return;

    char seed[32];
    s_draw_seed (seed);
    const char *params[] = {seed};

    unsigned clean = s_choose (conn, committed);

    /* From here on, the flag says whether this cleaning searches for prepared statements.  Only such a search
     * proves the branch's texts harmless. */
    conn->has_untried_sql = clean != PG_CLEAN;
    pg_send_own (conn, clean, 1, params);
    pg_send_own (conn, PG_SEQUENCES, 0, NULL);
}

void pg_read_clean (txc_rm_conn_t *conn)
{
    if (conn->is_reserved)
        return;

    PGresult *cleaned = pg_read (conn);
    PGresult *sequences = pg_read (conn);
    if (PQresultStatus (cleaned) == PGRES_TUPLES_OK) {
        bool has_remains = PQgetvalue (cleaned, 0, 2)[0] != 'f';
        if (has_remains || !pg_ok (sequences))
            conn->dirty = true;
        if (conn->has_untried_sql && !conn->dirty)
            pg_cache_trust (conn->cache, conn->branch);
    } else if (PQresultStatus (cleaned) != PGRES_PIPELINE_ABORTED)
        conn->dirty = true;

    PQclear (cleaned);
    PQclear (sequences);
}

uint32_t pg_send_cleanup (txc_rm_conn_t *conn)
{
    if (conn->is_reserved)
        return 0;

    uint32_t n = conn->n_closing;
    if (conn->dirty) {
        conn->own_prepared = 0;
        conn->n_closing = 0;
        pg_cache_unprepare (conn->cache);
        pg_send_sql (conn, "DISCARD ALL", 0, NULL);
        pg_send_sync (conn);
        conn->dirty = false;
        return 1;
    }

    for (uint32_t i = 0; i < n; i++) {
        char sql[40];
        snprintf (sql, sizeof sql, "DEALLOCATE txc_s%u", conn->closing[i]);
        pg_send_sql (conn, sql, 0, NULL);
        pg_send_sync (conn);
    }
    conn->n_closing = 0;
    return n;
}

void pg_read_cleanup (txc_rm_conn_t *conn, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        PGresult *result = pg_read (conn);

        /* A statement that is already gone does no harm.  After any other error, nobody should use the
         * session. */
        if (!pg_ok (result) && !pg_has_state (result, "26000"))
            conn->lost = true;
        PQclear (result);
        pg_read_sync (conn);
    }
}
