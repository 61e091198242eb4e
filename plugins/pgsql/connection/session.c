/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.c - the session as new behind each branch.
 *
 * The next branch may be another application's.  A function, a trigger or a DO
 * block may have left anything in the session, which no statement's text tells.
 * So settings, session locks, the state of random() and of sequences are reset
 * behind every branch, in the round trip that ends it.  For what is rare and
 * costs more (prepared statements, temporary tables, ...) the server is asked;
 * if there is any, DISCARD ALL goes in front of the next branch.  Looking for
 * prepared statements takes the longer the more of them the agent has; so that
 * is left out behind texts that left none before, but for every so many branches.
 *
 * Two things cannot be taken back in PostgreSQL: current_setting of a name that
 * an application made up is '' from then on, not NULL; and what extensions and
 * procedural languages keep in the server's process (dblink, %_SHARED) stays.
 */
#include "pgsql/connection/connection.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "base/check.h"

enum { S_TRUSTED_MAX = 64 };

/* A number from 0 to 1 that nobody can foresee. */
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
    if (!conn->doubtful && ++conn->trusted < S_TRUSTED_MAX)
        return PG_CLEAN;
    conn->trusted = 0;
    return PG_CLEAN_DOUBTFUL;
}

void pg_send_clean (txc_rm_conn_t *conn, bool committed)
{
    char seed[32];
    s_draw_seed (seed);
    const char *params[] = {seed};
    unsigned clean = s_choose (conn, committed);
    conn->doubtful = clean != PG_CLEAN;
    pg_send_own (conn, clean, 1, params);
    pg_send_own (conn, PG_SEQUENCES, 0, NULL);
}

void pg_read_clean (txc_rm_conn_t *conn)
{
    PGresult *cleaned = pg_read (conn), *sequences = pg_read (conn);
    if (PQresultStatus (cleaned) == PGRES_TUPLES_OK) {
        conn->dirty |= PQgetvalue (cleaned, 0, 2)[0] != 'f' || !pg_ok (sequences);
        if (conn->doubtful && !conn->dirty)
            pg_cache_trust (conn->cache, conn->branch);
    } else if (PQresultStatus (cleaned) != PGRES_PIPELINE_ABORTED)
        conn->dirty = true;
    PQclear (cleaned);
    PQclear (sequences);
}
