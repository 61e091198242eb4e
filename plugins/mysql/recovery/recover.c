/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recover.c - lists prepared branches, and ends the sessions of agents.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/quote.h"

#include "mysql/recovery/recovery.h"

/* --- XA RECOVER ------------------------------------------------------------------------ */

/* Reads a row of XA RECOVER.  Its data has the gtrid and then the bqual, which only their lengths tell apart.
 * The name of another program's branch may have any bytes.  Returns false if txcoord cannot have made it. */
static bool s_parse (char **values, const unsigned long *sizes, txc_rm_found_t *found)
{
    *found = (txc_rm_found_t){0};
    long format_id = strtol (values[0], NULL, 10);
    unsigned long gtrid = strtoul (values[1], NULL, 10), bqual = strtoul (values[2], NULL, 10);

    if (format_id < 0 || format_id > INT32_MAX || gtrid >= sizeof found->gtrid ||
        bqual >= sizeof found->bqual || gtrid + bqual != sizes[3])
        return false;
    for (unsigned long i = 0; i < sizes[3]; i++)
        if (values[3][i] <= ' ' || values[3][i] > '~')
            return false;

    found->format_id = (int32_t) format_id;
    memcpy (found->gtrid, values[3], gtrid);
    memcpy (found->bqual, values[3] + gtrid, bqual);
    return true;
}

typedef struct s_listing {
    txc_rm_found_fn *found;
    void *arg;
} s_listing_t;

static void s_recover_row (void *arg, char **values, const unsigned long *sizes)
{
    s_listing_t *listing = arg;
    txc_rm_found_t branch;
    if (!s_parse (values, sizes, &branch))
        return;

    char remedy[QUOTED_SIZE (sizeof branch.gtrid + sizeof branch.bqual) + 128];
    snprintf (remedy, sizeof remedy,
              "the server does not tell who has prepared it. When that session has ended, run: XA ROLLBACK "
              "%s,%s,%" PRId32,
              QUOTE (MY_STRING, branch.gtrid), QUOTE (MY_STRING, branch.bqual), branch.format_id);
    branch.remedy = remedy;
    listing->found (listing->arg, &branch);
}

txc_rm_status_t my_xa_recover (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_listing_t listing = {found, arg};
    int rc = my_query (conn, "XA RECOVER", "*iiit", s_recover_row, &listing, error);
    return my_status (conn, rc, error);
}

typedef struct s_search {
    const txc_rm_xid_t *xid;
    bool seen;
} s_search_t;

static void s_search_found (void *arg, const txc_rm_found_t *branch)
{
    s_search_t *search = arg;
    const txc_rm_xid_t *xid = search->xid;
    bool has_name = strcmp (branch->gtrid, xid->gtrid) == 0 && strcmp (branch->bqual, xid->bqual) == 0;
    if (has_name && branch->format_id == xid->format_id)
        search->seen = true;
}

txc_rm_status_t my_is_listed (txc_rm_conn_t *conn, my_list_fn *list, const txc_rm_xid_t *xid,
                              txc_rm_error_t *error)
{
    s_search_t search = {xid, false};
    txc_rm_status_t status = list (conn, s_search_found, &search, error);
    return status == TXC_RM_OK && !search.seen ? TXC_RM_ABSENT : status;
}

/* --- fencing ------------------------------------------------------------------------------ */

/* After a restart or a failover, the number of the dead session can belong to a stranger. */
static txc_rm_status_t s_kill_dead (txc_rm_conn_t *conn, const txc_rm_conn_t *dead, txc_rm_error_t *error)
{
    if (dead->server_run != conn->server_run || dead->session == conn->session)
        return TXC_RM_OK;

    txc_rm_status_t status = my_kill (conn, dead->session, error);
    return status == TXC_RM_ABSENT ? TXC_RM_OK : status;
}

/* Ends the session of the lost connection `dead`, so that it cannot change its branch any more. */
txc_rm_status_t my_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    MAGIC_CHECK (dead, MY_CONN_MAGIC);
    txc_rm_status_t status = s_kill_dead (conn, dead, error);
    if (status != TXC_RM_RETRY || error->code != TXC_EPERM)
        return status;

    /* The recovery account may not end that session, but a new session of the same account may. */
    txc_rm_conn_t *peer;
    if (my_connect (conn->rm, dead->account, &peer, error) != TXC_RM_OK)
        return TXC_RM_RETRY;

    if (peer->server_run == conn->server_run)
        status = s_kill_dead (peer, dead, error);
    else
        my_fail (error, TXC_RM_RETRY, TXC_ERMFAIL, "a new connection leads to another server");
    my_disconnect (&peer);

    return status == TXC_RM_OK ? TXC_RM_OK : TXC_RM_RETRY;
}

static void s_session_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    unsigned long session = strtoul (values[0], NULL, 10);
    buffer_add (arg, &session, sizeof session);
}

txc_rm_status_t my_end_other_agents (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    buffer_t list = {0};
    int rc =
        my_queryf (conn, "*i", s_session_row, &list, error,
                   "SELECT ID FROM information_schema.PROCESSLIST WHERE IS_USED_LOCK(CONCAT('%s.', ID)) = ID",
                   conn->scope);
    txc_rm_status_t status = my_status (conn, rc, error);

    for (size_t at = 0; at < list.size && status == TXC_RM_OK; at += sizeof (unsigned long)) {
        unsigned long session;
        memcpy (&session, list.bytes + at, sizeof session);
        if (!my_is_own_session (conn, session))
            status = my_kill (conn, session, error);
        if (status == TXC_RM_ABSENT)
            status = TXC_RM_OK;
    }

    free (list.bytes);
    return status;
}
