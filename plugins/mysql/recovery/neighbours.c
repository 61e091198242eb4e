/* SPDX-License-Identifier: Apache-2.0 */
/*
 * neighbours.c - follows the prepared branches of the server's other databases.
 *
 * A serializable branch can read any database of its server, and loses the locks of these reads in a restart.
 * Its marker is in its own database, which this agent may not read.  So each branch of the cluster that is
 * prepared when the agent takes its lock counts as one from before a restart.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/id.h"

#include "mysql/recovery/recovery.h"

/* A branch that is being committed ends within this time.  Its agent need not wait for the next scan. */
enum { S_TRIES = 20, S_PAUSE_MS = 10 };

typedef struct s_census {
    const txc_rm_conn_t *conn;
    buffer_t keys;  /* of the resource managers that have swept this database, as uint64_t */
    buffer_t found; /* the digests of the branches' names, as uint64_t */
} s_census_t;

static bool s_has (const buffer_t *numbers, uint64_t number)
{
    for (size_t at = 0; at < numbers->size; at += sizeof number)
        if (memcmp (numbers->bytes + at, &number, sizeof number) == 0)
            return true;
    return false;
}

static void s_key_row (void *arg, char **values, const unsigned long *sizes)
{
    uint64_t key = (uint64_t) strtoll (values[0], NULL, 10);
    (void) sizes;
    buffer_add (arg, &key, sizeof key);
}

static void s_found (void *arg, const txc_rm_found_t *branch)
{
    s_census_t *census = arg;
    const txc_rm_conn_t *conn = census->conn;
    gtrid_t gtrid;
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    if (branch->format_id != FORMAT_ID || !gtrid_parse (branch->gtrid, strlen (branch->gtrid), &gtrid) ||
        !bqual_parse (branch->bqual, strlen (branch->bqual), rm, &token) || strcmp (rm, conn->rm->name) == 0)
        return;

    /* Before its first sweep, the database does not know its cluster. */
    if (census->keys.size > 0 && !s_has (&census->keys, rm_key (gtrid.cluster, conn->rm->name)))
        return;

    uint64_t digest = digest64 (token, branch->gtrid, strlen (branch->gtrid));
    if (!conn->knows_neighbours || s_has (&conn->neighbours, digest))
        buffer_add (&census->found, &digest, sizeof digest);
}

static int s_update (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    s_census_t census = {.conn = conn};
    int rc = my_query (conn, "SELECT rm FROM txcoord_swept", "*i", s_key_row, &census.keys, error);
    if (rc == 0 && my_xa_recover (conn, s_found, &census, error) != TXC_RM_OK)
        rc = conn->lost ? MY_LOST : error->native;
    free (census.keys.bytes);

    free (rc == 0 ? conn->neighbours.bytes : census.found.bytes);
    if (rc == 0) {
        conn->neighbours = census.found;
        conn->knows_neighbours = true;
    }
    return rc;
}

int my_await_neighbours (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    int tries = conn->knows_neighbours ? 1 : S_TRIES;
    int rc = s_update (conn, error);
    while (rc == 0 && conn->neighbours.size > 0 && --tries > 0) {
        waiting_for (-1, 0, S_PAUSE_MS);
        rc = s_update (conn, error);
    }
    return rc;
}
