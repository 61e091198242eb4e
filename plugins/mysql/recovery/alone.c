/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alone.c - branches that are prepared only as a step of their commit in one phase.
 *
 * In MariaDB with a binary log, a crash can undo an answered XA COMMIT ... ONE PHASE.  So the session of a
 * sole branch sends XA PREPARE and XA COMMIT as one statement, after its marker has got the state
 * "one-phase". No log has a record of such a branch, so the leader must not hear of it while it can still
 * commit.
 *
 *   Its session lives.  It counts as an open branch, which ends with that session.
 *   Its session is gone.  Its commit was never answered.  It is a prepared branch like any other, and nothing
 *                         but a rollback can follow.
 *
 * The prepare is not the decision, or a promoted replica that has only the prepare would commit a branch
 * that was told "rolled back".  A writer still needs the leader with synchronous_failover, because only
 * the leader asks for the proof that a replica has the branch.  It also does in three-phase commit,
 * without the repair of binlog.c, and on a server whose flush is not tested.  The binary log can be turned
 * on only by a restart, which ends the agent's lock, so no branch commits by what the library knew before.
 */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/id.h"
#include "mysql/recovery/recovery.h"

/* The newest series whose XA COMMIT is known to flush InnoDB's log before it answers. */
enum { S_LAST_TESTED_VERSION = 110899 };

/* A crash between the binary log and InnoDB leaves a commit that only the repair can find. */
int my_can_commit_alone (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    my_binlog_t binlog = {0};
    bool is_fit = identity->needs_prepare && my_server_version (conn) <= S_LAST_TESTED_VERSION;
    int rc = is_fit ? my_binlog_read_state (conn, &binlog, error) : 0;
    identity->commits_alone = rc == 0 && binlog.kind == MY_BINLOG_WATCHED;
    return rc == MY_LOST ? MY_LOST : 0;
}

static void s_note_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) values;
    (void) sizes;
    *(bool *) arg = true;
}

static int s_is_alone (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool *is_alone, txc_rm_error_t *error)
{
    *is_alone = false;
    if (!conn->mariadb || conn->account != TXC_RM_RECOVERY)
        return 0;

    char sql[256];
    snprintf (sql, sizeof sql, "SELECT 1 FROM txcoord_branch WHERE " MY_KEY_IS " AND state = 'one-phase'",
              MY_KEY (key));
    return my_query_uncommitted (conn, sql, "?i", s_note_row, is_alone, error);
}

/* Returns false if no branch of this resource manager has such a name. */
static bool s_read_key (const txc_rm_conn_t *conn, const txc_rm_found_t *branch, txc_rm_key_t *key)
{
    gtrid_t gtrid;
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    if (!gtrid_parse (branch->gtrid, strlen (branch->gtrid), &gtrid) ||
        !bqual_parse (branch->bqual, strlen (branch->bqual), rm, &token))
        return false;

    *key = (txc_rm_key_t){rm_key (gtrid.cluster, rm), gtrid.session, gtrid.n, token, gtrid_letter (&gtrid)};
    return strcmp (rm, conn->rm->name) == 0;
}

typedef struct s_listing {
    txc_rm_conn_t *conn;
    txc_rm_found_fn *found;
    void *arg;
    int rc; /* After an error, no further marker is read. */
    txc_rm_error_t error;
} s_listing_t;

/* my_query has read all rows before it calls this function. */
static void s_pass_on (void *arg, const txc_rm_found_t *branch)
{
    s_listing_t *self = arg;
    txc_rm_key_t key;
    bool is_alone = false, is_attached = false;
    if (self->rc == 0 && self->conn->rm->needs_prepare && s_read_key (self->conn, branch, &key))
        self->rc = s_is_alone (self->conn, &key, &is_alone, &self->error);
    if (self->rc == 0 && is_alone)
        self->rc = my_holder_lives (self->conn, &key, &is_attached, &self->error);
    if (!is_attached)
        self->found (self->arg, branch);
}

/* Maintenance that locks the markers may wait for a prepared branch, so the list goes on without them. */
txc_rm_status_t my_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                  txc_rm_error_t *error)
{
    s_listing_t listing = {.conn = conn, .found = found, .arg = arg};
    txc_rm_status_t status = my_xa_recover (conn, s_pass_on, &listing, error);
    if (status != TXC_RM_OK || listing.rc == 0 || listing.rc == MY_LOCK_WAIT_TIMEOUT)
        return status;
    *error = listing.error;
    return my_status (conn, listing.rc, error);
}

txc_rm_status_t my_roll_back_alone (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    bool is_alone;
    int rc = s_is_alone (conn, &xid->key, &is_alone, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    if (!is_alone)
        return TXC_RM_UNKNOWN;

    txc_rm_status_t status = my_finish (conn, xid, false, error);
    return status == TXC_RM_ABSENT ? TXC_RM_OK : status;
}
