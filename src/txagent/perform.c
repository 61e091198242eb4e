/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/perform.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "daemon/crash.h"
#include "daemon/report.h"
#include "txagent/copy.h"
#include "txagent/execute.h"
#include "txagent/participants.h"
#include "txagent/recovery.h"
#include "wire/rows.h"

/* --- snapshots -------------------------------------------------------------- */

/* A position is one row that says where a snapshot lies in the history of its database
 * (TXC_RM_TAKE_POSITION). The plugin leaves the column POSITION_IDENTITY for the agent to fill in. */
enum { POSITION_IDENTITY = 2, POSITION_COLUMNS = 5 };

/* Receives the row of TXC_RM_TAKE_POSITION. */
typedef struct position {
    rows_builder_t *result;
    uint64_t database;
} position_t;

static int s_position_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    return rows_builder_columns (((position_t *) arg)->result, n, names, types);
}

/* Fills in the database's identity, which only the recovery account may be able to read. */
static int s_position_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    const position_t *self = arg;
    ASSERT (n == POSITION_COLUMNS);
    const char *all_values[POSITION_COLUMNS];
    size_t all_sizes[POSITION_COLUMNS];
    char identity[24];
    memcpy (all_values, values, sizeof all_values);
    memcpy (all_sizes, sizes, sizeof all_sizes);
    all_values[POSITION_IDENTITY] = identity;
    all_sizes[POSITION_IDENTITY] = (size_t) snprintf (identity, sizeof identity, "%" PRIu64, self->database);
    return rows_builder_row (self->result, n, all_values, all_sizes);
}

static void s_position_done (void *arg, int64_t affected, const char *tag)
{
    rows_builder_done (((position_t *) arg)->result, affected, tag);
}

static txc_rm_status_t s_snapshot (job_t *job)
{
    static const txc_rm_snapshot_t steps[] = {[SNAPSHOT_RESERVE] = TXC_RM_RESERVE,
                                              [SNAPSHOT_TAKE] = TXC_RM_TAKE,
                                              [SNAPSHOT_TAKE_POSITION] = TXC_RM_TAKE_POSITION};
    txc_rm_snapshot_t step = steps[job->item->work.snapshot];
    txc_rm_branch_options_t options = job_branch_options (job);
    position_t position = {rows_builder_new (job->target->result_size), job->item->database};
    txc_rm_sink_t sink = {
        .arg = &position, .columns = s_position_columns, .row = s_position_row, .done = s_position_done};
    txc_rm_status_t status =
        job->target->plugin->branch->snapshot (job->conn, job->xid, step, &options, &sink, &job->error);
    if (status == TXC_RM_OK && step == TXC_RM_TAKE_POSITION &&
        rows_list_finish (1, &position.result, &job->item->done.body) != TXC_OK)
        status =
            job_fail (job, TXC_RM_ERROR, TXC_ELIMIT, "the position is larger than the agent's result_size");
    rows_builder_destroy (&position.result);
    return status;
}

static txc_rm_status_t s_reserve (job_t *job)
{
    static const txc_rm_sequel_t sequels[] = {
        [SEQUEL_FIRST] = TXC_RM_FIRST, [SEQUEL_NEXT] = TXC_RM_NEXT, [SEQUEL_UNDOES] = TXC_RM_UNDOES};
    txc_rm_branch_options_t options = job_branch_options (job);
    txc_rm_status_t status = job->target->plugin->branch->reserve (job->conn, sequels[job->item->work.sequel],
                                                                   &options, &job->error);
    job->item->done.is_reserved = status == TXC_RM_OK;
    return status;
}

static txc_rm_status_t s_exec (job_t *job)
{
    txc_rm_status_t status = job->item->work.reservation ? s_reserve (job) : TXC_RM_OK;
    if (status != TXC_RM_OK)
        return status;
    return job->item->work.snapshot == SNAPSHOT_NONE ? execute_statements (job) : s_snapshot (job);
}

/* --- the end of a branch ------------------------------------------------------ */

static txc_rm_status_t s_prepare (job_t *job)
{
    return prepare_answer (job->target->plugin->branch->prepare (job->conn, job->xid, &job->error));
}

static txc_rm_status_t s_commit_one_phase (job_t *job)
{
    txc_rm_status_t status =
        job->target->plugin->branch->end (job->conn, job->xid, TXC_RM_END_ONE_PHASE, &job->error);
    return status == TXC_RM_OK || status == TXC_RM_ROLLED_BACK ? status : TXC_RM_LOST;
}

/* If the command fails, the connection is given up, which also ends a branch that is not prepared. */
static txc_rm_status_t s_end (job_t *job)
{
    item_t *item = job->item;
    txc_rm_end_t how = item->work.commit ? TXC_RM_END_READ_ONLY : TXC_RM_END_ROLLBACK;
    txc_rm_status_t status = job->target->plugin->branch->end (job->conn, job->xid, how, &job->error);

    /* The error stays for the log.  After a rollback that has worked, it can tell of a write that remains. */
    target_answer (job->target, item, status == TXC_RM_OK && job->error.code ? TXC_RM_ERROR : status,
                   &job->error);
    item->done.connection_lost = status != TXC_RM_OK;
    item->done.status = WORK_OK;
    return TXC_RM_OK;
}

static txc_rm_status_t s_finish (job_t *job)
{
    bool commit = job->item->work.op == WORK_COMMIT;
    return job->target->plugin->recovery->finish (job->conn, job->xid, commit, &job->error);
}

static txc_rm_status_t s_forget (job_t *job)
{
    const txc_rm_recovery_t *recovery = job->target->plugin->recovery;
    return recovery->forget ? recovery->forget (job->conn, job->xid, &job->error) : TXC_RM_OK;
}

/* --- sessions ------------------------------------------------------------------- */

static txc_rm_status_t s_end_session (job_t *job)
{
    const txc_rm_sessions_t *sessions = job->target->plugin->sessions;
    const work_t *work = &job->item->work;
    if (!sessions)
        return TXC_RM_OK;

    txc_rm_status_t status = sessions->end_session (job->conn, job->xid, work->prepared, &job->error);
    if (status == TXC_RM_OK && job->error.text[0])
        report_line (REPORT_WARNING, &work->id.gtrid,
                     "resource manager %s: ended %s, because it still held a branch of a transaction that is "
                     "over",
                     job->target->name, job->error.text);
    return status;
}

/* Ends the session of the item's lost connection, which may still work on the branch or hold the lock. */
static txc_rm_status_t s_fence (job_t *job)
{
    const txc_rm_connection_t *connection_ops = job->target->plugin->connection;
    txc_rm_status_t status = connection_ops->fence (job->conn, job->item->dead, &job->error);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    connection_ops->disconnect (&job->item->dead);
    return TXC_RM_OK;
}

static void s_warn (void *arg, const char *text)
{
    const job_t *job = arg;
    report_line (REPORT_WARNING, NULL, "resource manager %s: %s", job->target->name, text);
}

/* Ends the session of the agent that holds the database's lock, because the leader no longer hears that
 * agent. Does nothing if this name leads to another database than the one that the leader means. */
static txc_rm_status_t s_take_over (job_t *job)
{
    const txc_rm_connection_t *connection_ops = job->target->plugin->connection;
    txc_rm_identity_t identity = {0};
    if (!connection_ops->evict || connection_ops->identify (job->conn, &identity, &job->error) != TXC_RM_OK ||
        identity.database != job->item->work.take_over)
        return TXC_RM_OK;

    s_warn (job,
            "the coordinator does not hear the agent that holds the lock, so this agent ends its session");
    return connection_ops->evict (job->conn, &job->error);
}

/* `check` waits a while for a lock that is taken, which would add up with many databases. */
static txc_rm_status_t s_test_lock (job_t *job)
{
    bool is_taken = false;
    txc_rm_status_t status = job->target->plugin->server->test_lock (job->conn, &is_taken, &job->error);
    if (status != TXC_RM_OK || !is_taken)
        return status;
    return job_fail (
        job, TXC_RM_ERROR, TXC_ELOCKED,
        "another agent serves this database; this one can take over when that agent ends or falls silent");
}

/* Collects the findings for txctl status and txctl doctor: all of them when an operator asks, those about
 * this server when the agent takes a database over, and only those about its rights in the regular probe. */
static void s_examine (const job_t *job)
{
    item_t *item = job->item;
    for (txc_rm_scope_t scope = 0; scope < (txc_rm_scope_t) SCOPES; scope++)
        if (item->purpose == ITEM_EXAMINE || (item->work.op == WORK_RECOVER && scope != TXC_RM_HOSTS) ||
            (item->purpose == ITEM_PROBE && scope == TXC_RM_RIGHTS))
            recovery_examine (job->target, job->conn, scope, item);
}

/* --- dispatch ------------------------------------------------------------------- */

typedef txc_rm_status_t (operation_fn) (job_t *job);

/* The pool carries out UNPIN, UNRESERVE and CANCEL, and the worker carries out RELEASE. */
static operation_fn *const s_operations[WORK_OPS] = {[WORK_EXEC] = s_exec,
                                                     [WORK_PREPARE] = s_prepare,
                                                     [WORK_COMMIT] = s_finish,
                                                     [WORK_COMMIT_ONE_PHASE] = s_commit_one_phase,
                                                     [WORK_ROLLBACK] = s_finish,
                                                     [WORK_END] = s_end,
                                                     [WORK_SETTLE] = recovery_settle,
                                                     [WORK_RECOVER] = recovery_scan,
                                                     [WORK_SCAN] = recovery_scan,
                                                     [WORK_FORGET] = s_forget,
                                                     [WORK_VERIFY] = copy_verify,
                                                     [WORK_HOLD] = copy_write_hold,
                                                     [WORK_SWEEP] = recovery_sweep,
                                                     [WORK_END_SESSION] = s_end_session,
                                                     [WORK_LOCK_WAITS] = recovery_lock_waits,
                                                     [WORK_READ_ROWS] = participants_read,
                                                     [WORK_WRITE_ROWS] = participants_write,
                                                     [WORK_REPLICATION] = recovery_replication};

static txc_rm_status_t s_operate (job_t *job)
{
    work_op_t op = job->item->work.op;
    ASSERT (s_operations[op] != NULL);
    job->error = (txc_rm_error_t){0};
    crash_point ("work.before", work_name (op));
    txc_rm_status_t status = s_operations[op](job);
    crash_point ("work.after", work_name (op));
    return status;
}

void perform (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    const txc_rm_connection_t *connection_ops = target->plugin->connection;
    names_t names;
    job_t job = {.target = target, .conn = conn, .item = item, .xid = target_xid (target, item, &names)};

    txc_rm_status_t status = item->dead ? s_fence (&job) : TXC_RM_OK;
    if (status == TXC_RM_OK && item->work.take_over)
        status = s_take_over (&job);
    if (status == TXC_RM_OK && item->work.op == WORK_RECOVER && item->work.skips_taken_lock)
        status = s_test_lock (&job);
    if (status == TXC_RM_OK && item->work.op == WORK_RECOVER)
        status = connection_ops->check (conn, target->instance, item->work.lock, s_warn, &job, &job.error);
    if (status == TXC_RM_OK && item->work.op == WORK_RECOVER && connection_ops->repair)
        status = connection_ops->repair (conn, s_warn, &job, &job.error);
    if (status == TXC_RM_OK)
        s_examine (&job);

    if (status == TXC_RM_OK && item->purpose == ITEM_MARKERS)
        status = recovery_list_markers (&job);
    if (status == TXC_RM_OK && item->work.op != WORK_NONE)
        status = s_operate (&job);

    if (status != TXC_RM_OK)
        target_answer (target, job.item, status, &job.error);
    if (!connection_ops->is_alive (conn))
        job.item->done.connection_lost = true;
}
