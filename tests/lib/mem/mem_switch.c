/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mem_switch.c - the in-memory resource manager behind the plugin ABI.
 */
#include "config.h"

#include "mem.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

#define RM_MAGIC   0x6d656d31u
#define CONN_MAGIC 0x6d656d32u

enum { LOCK_TIMEOUT_MS = 10000 };

#ifndef MEM_HAS_MARKERS
#define MEM_HAS_MARKERS 1
#endif

static const char *const s_keys[] = {"file",           "fault_execute", "fault_prepare", "fault_commit",
                                     "fault_rollback", "fault_recover", "fault_connect", NULL};

/* --- the resource manager ------------------------------------------------------ */

static bool s_configure_fault (txc_rm_t *rm, mem_point_t point, const char *value, char *text)
{
    char *words[4], *copy = mem_strdup (value), *rest = NULL;
    int n = 1;
    words[0] = mem_strdup (mem_point_name (point));
    for (char *word = strtok_r (copy, " ", &rest); word && n < 4; word = strtok_r (NULL, " ", &rest))
        words[n++] = word;
    bool good = mem_fault_set (rm->faults, n, words, text);
    free (words[0]);
    free (copy);
    return good;
}

static void s_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    *rm_p = NULL;
    MAGIC_CHECK (rm, RM_MAGIC);
    ASSERT (list_is_empty (&rm->connections));
    mem_file_close (rm);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->branches, &cursor); node;
         node = hash_step (&rm->branches, &cursor)) {
        mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        mem_branch_end (rm, &branch, false);
    }
    for (hash_node_t *node = hash_begin (&rm->rows, &cursor); node; node = hash_step (&rm->rows, &cursor)) {
        mem_row_t *row = CONTAINER (node, mem_row_t, node);
        hash_remove (&rm->rows, node);
        free (row->key);
        free (row->value);
        free (row);
    }
    mem_markers_free (rm);
    mem_participants_free (rm);
    hash_fini (&rm->rows);
    hash_fini (&rm->branches);
    pthread_cond_destroy (&rm->changed);
    pthread_mutex_destroy (&rm->mutex);
    MAGIC_CLEAR (rm, RM_MAGIC);
    free (rm->path);
    free (rm->name);
    free (rm);
}

static txc_rm_status_t s_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                               txc_rm_error_t *error)
{
    txc_rm_t *rm = mem_calloc (1, sizeof *rm);
    MAGIC_SET (rm, RM_MAGIC);
    rm->name = mem_strdup (name);
    rm->lock_fd = -1;
    hash_init (&rm->rows);
    hash_init (&rm->branches);
    hash_init (&rm->markers);
    hash_init (&rm->participants);
    list_init (&rm->cursors);
    list_init (&rm->connections);
    pthread_condattr_t attributes;
    int rc = pthread_condattr_init (&attributes);
    rc = rc ? rc : pthread_condattr_setclock (&attributes, CLOCK_MONOTONIC);
    rc = rc ? rc : pthread_cond_init (&rm->changed, &attributes);
    rc = rc ? rc : pthread_mutex_init (&rm->mutex, NULL);
    ASSERT (rc == 0);
    pthread_condattr_destroy (&attributes);
    const char *path = config (arg, "file");
    rm->path = path ? mem_strdup (path) : NULL;
    bool good = getrandom (&rm->id, sizeof rm->id, 0) == (ssize_t) sizeof rm->id;
    char text[256] = "no random number for the store's id";
    for (mem_point_t point = 0; good && point < MEM_POINTS; point++) {
        char key[32];
        snprintf (key, sizeof key, "fault_%s", mem_point_name (point));
        const char *value = config (arg, key);
        good = !value || s_configure_fault (rm, point, value, text);
    }
    if (!good) {
        s_close (&rm);
        return mem_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "", "%.250s", text);
    }
    *rm_p = rm;
    return TXC_RM_OK;
}

/* --- connections ------------------------------------------------------------------ */

static txc_rm_status_t s_lost (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    mem_session_end (conn);
    return mem_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "08006", "the connection was lost, on demand");
}

/* Waits if the fault makes the call slow.  Returns what mem_wait returns. */
static txc_rm_status_t s_slow (txc_rm_conn_t *conn, const mem_fault_t *fault, txc_rm_error_t *error)
{
    uint64_t deadline = mem_now_ms() + fault->ms;
    while (fault->action == MEM_SLOW && mem_now_ms() < deadline) {
        txc_rm_status_t status = mem_wait (conn, deadline, error);
        if (status != TXC_RM_OK)
            return status;
    }
    return TXC_RM_OK;
}

static txc_rm_status_t s_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn_p,
                                  txc_rm_error_t *error)
{
    MAGIC_CHECK (rm, RM_MAGIC);
    pthread_mutex_lock (&rm->mutex);
    int rc = mem_file_open (rm, error);
    mem_action_t fault =
        account == TXC_RM_WORK ? mem_fault_take (rm->faults, MEM_POINT_CONNECT).action : MEM_NO_FAULT;
    if (rc == TXC_OK && fault != MEM_NO_FAULT) {
        rc = fault == MEM_ERROR ? TXC_ECONFIG : TXC_ERMFAIL;
        mem_fail (error, TXC_RM_LOST, rc, "08004", "the work account is refused, on demand");
    }
    if (rc == TXC_OK) {
        txc_rm_conn_t *conn = mem_calloc (1, sizeof *conn);
        MAGIC_SET (conn, CONN_MAGIC);
        conn->rm = rm;
        conn->session = ++rm->last_session;
        conn->account = account;
        conn->alive = true;
        list_append (&rm->connections, &conn->node);
        *conn_p = conn;
    }
    pthread_mutex_unlock (&rm->mutex);
    return rc == TXC_OK ? TXC_RM_OK : TXC_RM_LOST;
}

static void s_disconnect (txc_rm_conn_t **conn_p)
{
    txc_rm_conn_t *conn = *conn_p;
    *conn_p = NULL;
    MAGIC_CHECK (conn, CONN_MAGIC);
    pthread_mutex_lock (&conn->rm->mutex);
    mem_session_end (conn);
    list_remove (&conn->node);
    pthread_mutex_unlock (&conn->rm->mutex);
    MAGIC_CLEAR (conn, CONN_MAGIC);
    free (conn);
}

static txc_rm_status_t s_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    if (conn->rm->lock != lock)
        return mem_leave (conn,
                          mem_fail (error, TXC_RM_ERROR, TXC_ERMFAIL, "", "the agent's lock is not held"));
    conn->lock = lock;
    return mem_leave (conn, TXC_RM_OK);
}

static bool s_is_alive (const txc_rm_conn_t *conn)
{
    MAGIC_CHECK (conn, CONN_MAGIC);
    pthread_mutex_lock (&conn->rm->mutex);
    bool alive = conn->alive;
    pthread_mutex_unlock (&conn->rm->mutex);
    return alive;
}

static void s_cancel (txc_rm_conn_t *conn)
{
    MAGIC_CHECK (conn, CONN_MAGIC);
    pthread_mutex_lock (&conn->rm->mutex);
    conn->canceled = true;
    pthread_cond_broadcast (&conn->rm->changed);
    pthread_mutex_unlock (&conn->rm->mutex);
}

/* The sessions of an earlier agent have ended with its process, which had the store. */
static txc_rm_status_t s_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock,
                                txc_rm_warn_fn *warn, void *arg, txc_rm_error_t *error)
{
    ASSERT (conn->account == TXC_RM_RECOVERY);
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    txc_rm_t *rm = conn->rm;
    if (rm->checker && rm->checker != conn)
        return mem_leave (conn,
                          mem_fail (error, TXC_RM_ERROR, TXC_ELOCKED, "",
                                    "another agent (not %.64s) serves this resource manager", instance));
    rm->checker = conn;
    if (!rm->path) /* An agent that starts again finds the same database, but empty. */
        rm->id = digest64 (digest64 (0, rm->name, strlen (rm->name)), instance, strlen (instance));
    rm->lock = lock;
    bool memory_only = !rm->path;
    mem_leave (conn, TXC_RM_OK);
    if (memory_only && warn)
        warn (arg, "the store is in memory only: prepared branches are lost with the agent (set 'file')");
    return TXC_RM_OK;
}

static txc_rm_status_t s_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    *identity = (txc_rm_identity_t){.database = conn->rm->id | 1, .ends_sessions = true};
    return mem_leave (conn, TXC_RM_OK);
}

static txc_rm_status_t s_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, txc_rm_error_t *error)
{
    ASSERT (conn->account == TXC_RM_RECOVERY);
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    mem_session_kill (conn->rm, dead->session);
    return mem_leave (conn, TXC_RM_OK);
}

/* --- work in a branch ---------------------------------------------------------------- */

static txc_rm_status_t s_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                                const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    ASSERT (conn->account == TXC_RM_WORK);
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    if (conn->branch || mem_branch_find (conn->rm, xid))
        return mem_leave (conn, mem_fail (error, TXC_RM_ERROR, TXC_ERM, "42710",
                                          "the connection has a branch, or there is one with this id"));
    conn->branch = mem_branch_new (conn->rm, xid);
    conn->branch->session = conn->session;
    conn->branch->state = MEM_ACTIVE;
    conn->lock_timeout_ms = options && options->lock_timeout_ms ? options->lock_timeout_ms : LOCK_TIMEOUT_MS;
    return mem_leave (conn, TXC_RM_OK);
}

static txc_rm_status_t s_reserve (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                                  const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    if (conn->branch && conn->branch->only_reads)
        mem_branch_end (conn->rm, &conn->branch, false);
    mem_leave (conn, TXC_RM_OK);
    txc_rm_status_t status = s_start (conn, xid, options, error);
    if (status != TXC_RM_OK)
        return status;
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    conn->branch->only_reads = true;
    return mem_leave (conn, TXC_RM_OK);
}

/* The store has no log, so its position is NULL. */
static void s_give_position (const txc_rm_t *rm, const txc_rm_sink_t *sink)
{
    static const char *const names[] = {"kind", "database", "identity", "log", "position"};
    static const char *const types[] = {"text", "text", "text", "text", "text"};
    const char *values[] = {"mem", rm->name, NULL, NULL, NULL};
    size_t sizes[] = {strlen ("mem"), strlen (rm->name), 0, 0, 0};
    if (sink->columns)
        sink->columns (sink->arg, 5, names, types);
    if (sink->row)
        sink->row (sink->arg, 5, values, sizes);
    if (sink->done)
        sink->done (sink->arg, 1, "TAKE");
}

static txc_rm_status_t s_snapshot (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_snapshot_t step,
                                   const txc_rm_branch_options_t *options, const txc_rm_sink_t *sink,
                                   txc_rm_error_t *error)
{
    if (step == TXC_RM_RESERVE)
        return s_reserve (conn, xid, options, error);
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    if (!conn->branch || !conn->branch->only_reads || conn->branch->has_snapshot)
        return mem_leave (conn,
                          mem_fail (error, TXC_RM_ERROR, TXC_EPROTO, "25P01", "no snapshot is reserved"));
    if (conn->lock != conn->rm->lock)
        return mem_leave (conn,
                          mem_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "", "the agent's lock is not held"));
    mem_branch_take_snapshot (conn->rm, conn->branch);
    if (step == TXC_RM_TAKE_POSITION && sink)
        s_give_position (conn->rm, sink);
    return mem_leave (conn, TXC_RM_OK);
}

/* Loses the connection, while the prepare is still to run.  So the prepared branch appears later. */
static txc_rm_status_t s_late (txc_rm_conn_t *conn, uint32_t ms, txc_rm_error_t *error)
{
    conn->branch->state = MEM_PREPARING;
    conn->branch->since_ms = mem_now_ms() + ms;
    conn->branch = NULL;
    return s_lost (conn, error);
}

static txc_rm_status_t s_roll_back (txc_rm_conn_t *conn, txc_rm_error_t *error, const char *sqlstate,
                                    const char *text)
{
    mem_branch_end (conn->rm, &conn->branch, false);
    return mem_fail (error, TXC_RM_ROLLED_BACK, TXC_EBRANCH, sqlstate, "%s", text);
}

/* Tests the agent's lock and inserts the marker, if the branch has written.  Otherwise rolls the branch back.
 */
static txc_rm_status_t s_mark (txc_rm_conn_t *conn, mem_mark_t state, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    mem_branch_t *branch = conn->branch;
    if (!branch->n_writes)
        return TXC_RM_OK;
    if (rm->lock == 0 || conn->lock != rm->lock)
        return s_roll_back (conn, error, "55000", "the agent does not serve this database");
    if (!MEM_HAS_MARKERS)
        return TXC_RM_OK;
    if (mem_marker_find (rm, &branch->key))
        return s_roll_back (conn, error, "23505", "the branch already has a marker");
    branch->marker = mem_marker_put (rm, &branch->key, state);
    branch->marker->holder = branch;
    return TXC_RM_OK;
}

static txc_rm_status_t s_prepare_locked (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    mem_fault_t fault = mem_fault_take (rm->faults, MEM_POINT_PREPARE);
    txc_rm_status_t status = s_slow (conn, &fault, error);
    if (status == TXC_RM_LOST)
        return status;
    mem_branch_t *branch = conn->branch;
    if (status != TXC_RM_OK)
        return s_roll_back (conn, error, "57014", "canceled during prepare");
    if (branch->state == MEM_FAILED)
        return s_roll_back (conn, error, "25P02", "a statement of the branch failed: it was rolled back");
    if (fault.action == MEM_ROLLED_BACK)
        return s_roll_back (conn, error, "40001", "prepare was refused, on demand");
    if (fault.action == MEM_LOST)
        return s_lost (conn, error);
    if (s_mark (conn, MEM_MARK_COMMITTED, error) != TXC_RM_OK)
        return TXC_RM_ROLLED_BACK;
    if (fault.action == MEM_LATE)
        return s_late (conn, fault.ms, error);
    if (!branch->n_writes)
        return fault.action == MEM_LOST_AFTER ? s_lost (conn, error) : TXC_RM_READ_ONLY;
    if (!mem_file_prepared (rm, branch))
        return s_roll_back (conn, error, "58030", "the store's file cannot be written");
    branch->state = MEM_PREPARED;
    branch->since_ms = mem_now_ms();
    branch->session = branch->enlisted ? conn->session : 0;
    conn->branch = NULL;
    return fault.action == MEM_LOST_AFTER ? s_lost (conn, error) : TXC_RM_OK;
}

/* True if this branch is the one that is open on the connection. */
static bool s_is_its_branch (const txc_rm_conn_t *conn, const txc_rm_xid_t *xid)
{
    return conn->branch && conn->branch->format_id == xid->format_id &&
           strcmp (conn->branch->gtrid, xid->gtrid) == 0 && strcmp (conn->branch->bqual, xid->bqual) == 0;
}

static txc_rm_status_t s_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    if (!s_is_its_branch (conn, xid))
        return mem_leave (
            conn, mem_fail (error, TXC_RM_ROLLED_BACK, TXC_EPROTO, "25P01", "no such branch is active"));
    return mem_leave (conn, s_prepare_locked (conn, error));
}

static txc_rm_status_t s_execute_locked (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                         const txc_rm_sink_t *sink, txc_rm_error_t *error)
{
    if (!conn->branch)
        return mem_fail (error, TXC_RM_ERROR, TXC_EPROTO, "25P01", "no branch is active");
    if (conn->branch->state == MEM_FAILED)
        return mem_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "25P02",
                         "a statement failed: the branch can only be rolled back");
    if (conn->branch->only_reads && !conn->branch->has_snapshot)
        return mem_fail (error, TXC_RM_ERROR, TXC_EPROTO, "25P01", "the snapshot is not taken");
    mem_fault_t fault = mem_fault_take (conn->rm->faults, MEM_POINT_EXECUTE);
    txc_rm_status_t status = s_slow (conn, &fault, error);
    if (status != TXC_RM_OK)
        return status;
    if (fault.action == MEM_LOST)
        return s_lost (conn, error);
    if (fault.action == MEM_ROLLED_BACK)
        return s_roll_back (conn, error, "40001", "the branch was chosen as a victim, on demand");
    if (fault.action == MEM_ERROR)
        return mem_fail (error, TXC_RM_ERROR, TXC_ERM, "XX000", "the statement failed, on demand");
    return mem_statement_run (conn, statement, sink, error);
}

static txc_rm_status_t s_execute_one (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                      const txc_rm_sink_t *sink, txc_rm_status_t *prepare_status,
                                      txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    txc_rm_status_t status = s_execute_locked (conn, statement, sink, error);
    if (status == TXC_RM_ERROR && conn->branch)
        conn->branch->state = MEM_FAILED;
    if (prepare_status && status == TXC_RM_OK)
        *prepare_status = s_prepare_locked (conn, error);
    return mem_leave (conn, status);
}

static txc_rm_status_t s_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                                  const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                                  txc_rm_error_t *error)
{
    for (*n_done = 0; *n_done < n; ++*n_done) {
        int i = *n_done;
        txc_rm_status_t status = s_execute_one (conn, &statements[i], sinks ? &sinks[i] : NULL,
                                                i == n - 1 ? prepare_status : NULL, error);
        if (status != TXC_RM_OK)
            return status;
    }
    return TXC_RM_OK;
}

static txc_rm_status_t s_commit_one_phase (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                                           txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    if (!s_is_its_branch (conn, xid))
        return mem_leave (
            conn, mem_fail (error, TXC_RM_ROLLED_BACK, TXC_EPROTO, "25P01", "no such branch is active"));
    mem_fault_t fault = mem_fault_take (conn->rm->faults, MEM_POINT_COMMIT);
    txc_rm_status_t status = s_slow (conn, &fault, error);
    if (status == TXC_RM_LOST)
        return mem_leave (conn, status);
    if (fault.action == MEM_LOST)
        return mem_leave (conn, s_lost (conn, error));
    if (status != TXC_RM_OK || conn->branch->state == MEM_FAILED || fault.action == MEM_ROLLED_BACK)
        return mem_leave (conn, s_roll_back (conn, error, "40001", "the branch was rolled back"));
    if (s_mark (conn, MEM_MARK_ONE_PHASE, error) != TXC_RM_OK)
        return mem_leave (conn, TXC_RM_ROLLED_BACK);
    if (conn->branch->n_writes && !mem_file_committed_now (conn->rm, conn->branch))
        return mem_leave (conn, s_roll_back (conn, error, "58030", "the store's file cannot be written"));
    mem_branch_end (conn->rm, &conn->branch, true);
    return mem_leave (conn, fault.action == MEM_LOST_AFTER ? s_lost (conn, error) : TXC_RM_OK);
}

/* Ends a branch that is not prepared.  It is no error if the branch is already gone. */
static txc_rm_status_t s_end_unprepared (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error,
                                         mem_point_t point)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    mem_fault_t fault = mem_fault_take (conn->rm->faults, point);
    if (s_slow (conn, &fault, error) == TXC_RM_LOST)
        return mem_leave (conn, TXC_RM_LOST);
    if (fault.action == MEM_LOST || fault.action == MEM_LOST_AFTER)
        return mem_leave (conn, s_lost (conn, error));
    if (s_is_its_branch (conn, xid))
        mem_branch_end (conn->rm, &conn->branch, false);
    return mem_leave (conn, TXC_RM_OK);
}

static txc_rm_status_t s_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how,
                              txc_rm_error_t *error)
{
    if (how == TXC_RM_END_ONE_PHASE)
        return s_commit_one_phase (conn, xid, error);
    return s_end_unprepared (conn, xid, error,
                             how == TXC_RM_END_READ_ONLY ? MEM_POINT_COMMIT : MEM_POINT_ROLLBACK);
}

/* --- prepared branches -------------------------------------------------------------- */

static txc_rm_status_t s_heuristic (const mem_branch_t *branch, txc_rm_error_t *error)
{
    txc_rm_status_t status =
        mem_fail (error, TXC_RM_HEURISTIC, TXC_ERM, "", "the branch was ended heuristically");
    error->native = branch->heuristic;
    return status;
}

/* The resource manager ends the branch by itself, and remembers that until it is told to forget. */
static txc_rm_status_t s_decide_alone (txc_rm_t *rm, mem_branch_t *branch, bool commit, txc_rm_error_t *error)
{
    txc_rm_xid_t xid = {branch->format_id, branch->gtrid, branch->bqual, branch->key, NULL};
    if (!mem_file_ended (rm, branch->serial, commit))
        return mem_fail (error, TXC_RM_RETRY, TXC_ERM, "58030", "the store's file cannot be written");
    mem_branch_t *memory = mem_branch_new (rm, &xid);
    memory->state = MEM_HEURISTIC;
    memory->heuristic = commit ? XA_HEURCOM : XA_HEURRB;
    mem_branch_end (rm, &branch, commit);
    return s_heuristic (memory, error);
}

static txc_rm_status_t s_finish_locked (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                        txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    mem_fault_t fault = mem_fault_take (rm->faults, commit ? MEM_POINT_COMMIT : MEM_POINT_ROLLBACK);
    txc_rm_status_t status = s_slow (conn, &fault, error);
    if (status == TXC_RM_LOST)
        return status;
    if (status != TXC_RM_OK || fault.action == MEM_RETRY)
        return mem_fail (error, TXC_RM_RETRY, TXC_ERM, "55000", "the branch is busy");
    if (fault.action == MEM_LOST)
        return s_lost (conn, error);
    mem_branch_t *branch = mem_branch_find (rm, xid);
    if (branch && branch->state == MEM_HEURISTIC)
        return s_heuristic (branch, error);
    if (!branch || branch->state != MEM_PREPARED)
        return mem_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "42704", "no such branch is prepared");
    if (branch->session != 0 && branch->session != conn->session)
        return mem_fail (error, TXC_RM_HELD, TXC_ERM, "55000", "another session holds the branch");
    if (fault.action == MEM_HEURISTIC_COMMIT || fault.action == MEM_HEURISTIC_ROLLBACK)
        return s_decide_alone (rm, branch, fault.action == MEM_HEURISTIC_COMMIT, error);
    if (!mem_file_ended (rm, branch->serial, commit))
        return mem_fail (error, TXC_RM_RETRY, TXC_ERM, "58030", "the store's file cannot be written");
    mem_branch_end (rm, &branch, commit);
    return fault.action == MEM_LOST_AFTER ? s_lost (conn, error) : TXC_RM_OK;
}

static txc_rm_status_t s_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                 txc_rm_error_t *error)
{
    return mem_enter (conn, error) ? mem_leave (conn, s_finish_locked (conn, xid, commit, error))
                                   : TXC_RM_LOST;
}

static txc_rm_status_t s_forget (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    mem_branch_t *branch = mem_branch_find (conn->rm, xid);
    if (!branch || branch->state != MEM_HEURISTIC)
        return mem_leave (conn, mem_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "42704", "nothing to forget"));
    mem_branch_end (conn->rm, &branch, false);
    return mem_leave (conn, TXC_RM_OK);
}

static txc_rm_status_t s_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                        txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    txc_rm_t *rm = conn->rm;
    mem_fault_t fault = mem_fault_take (rm->faults, MEM_POINT_RECOVER);
    txc_rm_status_t status = s_slow (conn, &fault, error);
    if (status != TXC_RM_OK || fault.action == MEM_LOST)
        return mem_leave (conn, s_lost (conn, error));
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->branches, &cursor); node;
         node = hash_step (&rm->branches, &cursor)) {
        const mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->state != MEM_PREPARED)
            continue;
        txc_rm_found_t one = mem_branch_found (branch);
        found (arg, &one);
    }
    return mem_leave (conn, TXC_RM_OK);
}

static const txc_rm_connection_t s_connection = {.open = s_open,
                                                 .close = s_close,
                                                 .connect = s_connect,
                                                 .disconnect = s_disconnect,
                                                 .is_alive = s_is_alive,
                                                 .ping = s_ping,
                                                 .cancel = s_cancel,
                                                 .fence = s_fence,
                                                 .check = s_check,
                                                 .identify = s_identify};

static const txc_rm_branch_t s_branch = {
    .start = s_start, .execute = s_execute, .prepare = s_prepare, .end = s_end, .snapshot = s_snapshot};

static const txc_rm_recovery_t s_recovery = {
    .list_prepared = s_list_prepared, .finish = s_finish, .forget = s_forget};

static const txc_rm_switch_t s_switch = {.abi = TXC_RM_ABI,
                                         .name = MEM_HAS_MARKERS ? "mem" : "unmarked",
                                         .keys = s_keys,
                                         .detaches = true,
                                         .connection = &s_connection,
                                         .branch = &s_branch,
                                         .recovery = &s_recovery,
                                         .markers = MEM_HAS_MARKERS ? &mem_markers : NULL,
                                         .sessions = &mem_sessions};

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    return &s_switch;
}
