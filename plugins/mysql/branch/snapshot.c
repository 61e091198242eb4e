/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.c - branches that only read, from a snapshot that the agent times.
 *
 * Such a branch is an ordinary transaction, because XA START cannot fix a snapshot.
 * So the server would let a procedure commit it, and branch.c runs only queries.
 *
 * The agent opens such a branch in two steps.  RESERVE prepares the session, and leaves the connection idle.
 * TAKE starts the transaction, at a moment when no branch commits.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/mem.h"
#include "shared/position.h"

#include "mysql/branch/branch.h"

/* Both queries return rows with a name and a value.  MySQL does not know the position of a snapshot, but no
 * branch commits during a take. */
#define S_POSITION_MARIADB "SHOW STATUS LIKE 'binlog_snapshot_%'"
#define S_POSITION_MYSQL                                                                                     \
    "SELECT 'position', IF(@@log_bin AND @@gtid_mode = 'ON', @@gtid_executed, NULL) LIMIT 1"

/* The server's answers to the statements of TAKE. */
typedef struct s_taken {
    bool is_served;
    char *log, *position; /* NULL: the server has not named it */
} s_taken_t;

static txc_rm_status_t s_fail_not_served (txc_rm_error_t *error)
{
    return my_fail (error, TXC_RM_ERROR, TXC_EBRANCH,
                    "the agent does not serve this database now: run the transaction again");
}

/* A locking read in a view or a function sees the newest rows.  With innodb_snapshot_isolation, which MySQL
 * and older versions of MariaDB lack, it fails instead.  Returns 0, an error number, or MY_LOST. */
static int s_isolate (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (!conn->mariadb || conn->has_snapshot_isolation)
        return 0;

    int rc = my_run (conn, error, "SET SESSION innodb_snapshot_isolation=ON");
    conn->has_snapshot_isolation = rc == 0;
    return rc == MY_UNKNOWN_VARIABLE ? 0 : rc;
}

static txc_rm_status_t s_reserve (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    /* A reservation needs only the checks and the options of my_start.  The take calls it again, which needs
     * an idle connection. */
    conn->phase = MY_IDLE;
    my_session_renew (conn);
    int rc = my_session_set (conn, false, conn->wanted_lock_timeout_s, error);

    if (rc == 0 && !conn->tracks_changes) {
        rc = my_run (conn, error, MY_REPORTS_ON);
        conn->tracks_changes = rc == 0;
    }
    if (rc == 0)
        rc = s_isolate (conn, error);
    if (rc == 0)
        rc = my_allow_chains (conn, true, error);

    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_ERROR;

    txc_rm_status_t status = my_ping (conn, conn->lock, error);
    return status == TXC_RM_ERROR ? s_fail_not_served (error) : status;
}

static void s_see_lock (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    ((s_taken_t *) arg)->is_served = values[0] && strcmp (values[0], "1") == 0;
}

static void s_see_position (void *arg, char **values, const unsigned long *sizes)
{
    s_taken_t *taken = arg;
    if (!values[0] || sizes[1] == 0)
        return;
    char **field = strcasecmp (values[0], "binlog_snapshot_file") == 0 ? &taken->log : &taken->position;
    free (*field);
    *field = mem_strdup (values[1]);
}

/* Runs the statements of a take as one request.  Returns 0, an error number, or MY_LOST. */
static int s_run (txc_rm_conn_t *conn, bool with_position, s_taken_t *taken, txc_rm_error_t *error)
{
    my_steps_t steps = {.n = 0};
    my_chain_t chain = {.row = s_see_lock, .arg = taken, .shape = "1I"};
    my_sql_snapshot (&steps, conn->lock);
    for (int i = 0; i < steps.n; i++)
        my_chain_add_own (&chain, steps.sqls[i]);
    if (with_position)
        my_chain_add_own (&chain, conn->mariadb ? S_POSITION_MARIADB : S_POSITION_MYSQL);

    int rc = my_chain_send (conn, &chain, error);
    for (int i = 0; i < steps.n && rc == 0; i++)
        rc = my_chain_read (conn, &chain, steps.sqls[i], error);
    chain.row = s_see_position;
    chain.shape = "*NT";
    if (rc == 0 && with_position)
        rc = my_chain_read (conn, &chain, "the position of the binary log", error);
    free (chain.sql.bytes);
    return rc;
}

/* Starts the snapshot.  If sink is not NULL, it gets the snapshot's position in the binary log. */
static txc_rm_status_t s_take (txc_rm_conn_t *conn, const txc_rm_sink_t *sink, txc_rm_error_t *error)
{
    s_taken_t taken = {.is_served = false};
    int rc = s_run (conn, sink != NULL, &taken, error);
    conn->phase = MY_SNAPSHOT;
    my_session_enter (conn, MY_SESSION_IN_USE);
    conn->dirt = MY_CLEAN; /* The plugin itself has made all changes that were reported so far. */

    txc_rm_status_t status = TXC_RM_OK;
    if (rc != 0)
        status = rc == MY_LOST ? TXC_RM_LOST : TXC_RM_ERROR;
    else if (!taken.is_served)
        status = s_fail_not_served (error);
    else if (sink && conn->mariadb) /* without a binary log, the position is 0 */
        position_tell (sink, "mariadb", my_info (conn->my).database, taken.log,
                       taken.log ? taken.position : NULL);
    else if (sink)
        position_tell (sink, "mysql", my_info (conn->my).database, NULL, taken.position);

    conn->failed = status != TXC_RM_OK;
    conn->can_undo_failure = false;
    free (taken.log);
    free (taken.position);
    return status;
}

txc_rm_status_t my_snapshot (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_snapshot_t step,
                             const txc_rm_branch_options_t *options, const txc_rm_sink_t *sink,
                             txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    txc_rm_status_t status = TXC_RM_OK;
    if (step == TXC_RM_RESERVE && conn->phase == MY_SNAPSHOT)
        status = my_end (conn, xid, TXC_RM_END_ROLLBACK, error);
    if (status == TXC_RM_OK)
        status = my_start (conn, xid, options, error);
    if (status != TXC_RM_OK)
        return status;

    if (step == TXC_RM_RESERVE)
        return s_reserve (conn, error);
    return s_take (conn, step == TXC_RM_TAKE_POSITION ? sink : NULL, error);
}
