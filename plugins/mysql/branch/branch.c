/* SPDX-License-Identifier: Apache-2.0 */
/*
 * branch.c - start and execute.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

#include "mysql/branch/branch.h"

/* --- start --------------------------------------------------------------------------- */

txc_rm_status_t my_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                          const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    if (conn->lost)
        return my_fail_lost (error);
    if (conn->phase != MY_IDLE)
        return my_fail (error, TXC_RM_ERROR, TXC_EPROTO, "the connection still has a branch");
    if (conn->account == TXC_RM_RECOVERY)
        return my_fail (error, TXC_RM_ERROR, TXC_EPROTO, "the recovery account must not run a branch");

    my_sql_xid (xid->format_id, xid->gtrid, xid->bqual, conn->xid);
    conn->key = xid->key;
    conn->phase = MY_STARTED;
    conn->isolation = options->isolation;
    conn->refuses_writes = options->read_only;
    conn->keeps_order = options->keeps_order;
    conn->wanted_lock_timeout_s = my_lock_timeout_s (options);
    conn->began_ms = waiting_now_ms();
    conn->writes = MY_WROTE_UNKNOWN;
    conn->engines = MY_ENGINES_SAFE;
    conn->bulk = MY_BULK_NONE;
    conn->first_unreported = 0;
    conn->failed = conn->can_undo_failure = false;
    conn->awaits_report = false;
    conn->n_cancels_before_branch = conn->n_cancels_ended;
    return TXC_RM_OK;
}

/* --- the preamble: the statements that are sent before a statement of the application ----- */

enum { S_PREAMBLE_MAX = 7, S_PIPELINED_MAX = 32 << 10 };
enum { S_WRONG_ARGUMENTS = 1210 }; /* ER_WRONG_ARGUMENTS */

typedef struct s_preamble {
    int n;
    const char *sqls[S_PREAMBLE_MAX];
    my_steps_t begin;
    const char *start; /* XA START; NULL: the branch has begun */
    char savepoint[64];
} s_preamble_t;

static void s_preamble_init (s_preamble_t *preamble, const txc_rm_conn_t *conn, my_kind_t kind)
{
    preamble->n = preamble->begin.n = 0;
    preamble->start = NULL;
    if (conn->phase == MY_STARTED) {
        if (!conn->tracks_changes)
            preamble->sqls[preamble->n++] = MY_REPORTS_ON;
        if (conn->has_snapshot_isolation)
            preamble->sqls[preamble->n++] = "SET SESSION innodb_snapshot_isolation=DEFAULT";
        /* A branch that keeps the order needs a marker, so its writes are refused only when it is prepared.
         */
        if (conn->refuses_writes && !conn->keeps_order)
            my_sql_read_only (&preamble->begin);
        my_sql_start (&preamble->begin, conn->xid, conn->isolation);
        preamble->start = preamble->begin.sqls[preamble->begin.n - 1];
        if (conn->keeps_order)
            my_sql_begin_serializable (&preamble->begin, conn->schema);
        for (int i = 0; i < preamble->begin.n; i++)
            preamble->sqls[preamble->n++] = preamble->begin.sqls[i];
    }

    /* A procedure can end the branch and start another one with the same XID, and no answer of the server
     * shows this.  A savepoint disappears with its transaction, so s_guard_check can detect the case. */
    if (kind == MY_CALLS) {
        snprintf (preamble->savepoint, sizeof preamble->savepoint, "SAVEPOINT %s", conn->guard);
        preamble->sqls[preamble->n++] = preamble->savepoint;
    }
}

/* Takes the answers to the preamble.  Returns 0, or the first failure, after which the branch can only be
 * rolled back. */
static int s_preamble_answer (txc_rm_conn_t *conn, const s_preamble_t *preamble, const int *rcs,
                              txc_rm_error_t *error)
{
    int failed = 0;
    for (int i = 0; i < preamble->n; i++) {
        if (preamble->sqls[i] == preamble->start) {
            conn->phase = rcs[i] == 0 ? MY_ACTIVE : MY_BROKEN;
            conn->tracks_changes = true;
            if (failed == 0)
                conn->has_snapshot_isolation = false;
            my_session_enter (conn, MY_SESSION_IN_USE);
            conn->dirt = MY_CLEAN;     /* The plugin itself has made all changes that were reported so far. */
            conn->bulk = MY_BULK_NONE; /* MariaDB 11.8 reports unique_checks together with autocommit. */
        }
        if (rcs[i] != 0 && failed == 0)
            failed = rcs[i];
    }

    if (failed)
        conn->failed = true;
    if (my_sql_lacks_setup (failed)) /* This call adds the advice to the error. */
        my_status (conn, failed, error);
    return failed;
}

static int s_preamble_send (txc_rm_conn_t *conn, const s_preamble_t *preamble, txc_rm_error_t *error)
{
    for (int i = 0; i < preamble->n; i++)
        if (my_send (conn, preamble->sqls[i], strlen (preamble->sqls[i]), error) != 0)
            return MY_LOST;
    return 0;
}

static int s_preamble_read (txc_rm_conn_t *conn, const s_preamble_t *preamble, txc_rm_error_t *error)
{
    int rcs[S_PREAMBLE_MAX] = {0};
    if (my_read_all (conn, preamble->n, preamble->sqls, rcs, error) != 0)
        return MY_LOST;
    return s_preamble_answer (conn, preamble, rcs, error);
}

static int s_preamble_run (txc_rm_conn_t *conn, const s_preamble_t *preamble, txc_rm_error_t *error)
{
    int rcs[S_PREAMBLE_MAX] = {0};
    if (preamble->n == 0)
        return 0;
    if (my_batch (conn, preamble->n, preamble->sqls, rcs, error) != 0)
        return MY_LOST;
    return s_preamble_answer (conn, preamble, rcs, error);
}

/* --- execute ------------------------------------------------------------------------------- */

static my_outcome_t s_failed (int rc)
{
    return (my_outcome_t){.rc = rc};
}

static txc_rm_status_t s_failure (const txc_rm_conn_t *conn)
{
    return conn->lost ? TXC_RM_LOST : TXC_RM_ERROR;
}

/* Runs a statement without parameters as text, if possible in one round trip with the preamble. */
static my_outcome_t s_execute_text (txc_rm_conn_t *conn, const s_preamble_t *preamble,
                                    const my_verdict_t *verdict, const txc_rm_statement_t *statement,
                                    const txc_rm_sink_t *sink, txc_rm_error_t *error)
{
    /* After a chain, the server would run whatever follows a semicolon as another statement. */
    int rc = memchr (statement->sql, ';', statement->size) ? my_allow_chains (conn, false, error) : 0;
    if (rc != 0)
        return s_failed (rc);

    /* A CALL waits for the answer to the preamble.  If the preamble failed, the procedure would run outside
     * of the branch, where it could commit.  No other statement can commit, so the others share a round trip
     * with the preamble.  A large one does not: while the preamble waits for a lock, the server reads
     * nothing, and TCP would take it for dead. */
    bool together = MY_PIPELINE && verdict->kind != MY_CALLS && statement->size < S_PIPELINED_MAX;
    if (!together && (rc = s_preamble_run (conn, preamble, error)) != 0)
        return s_failed (rc);
    if (together && s_preamble_send (conn, preamble, error) != 0)
        return s_failed (MY_LOST);
    if (my_send (conn, statement->sql, statement->size, error) != 0)
        return s_failed (MY_LOST);
    if (together && (rc = s_preamble_read (conn, preamble, error)) == MY_LOST)
        return s_failed (rc);

    if (rc != 0) {
        /* The preamble has failed, so the statement ran outside of the branch.  Discard the answer. */
        txc_rm_error_t ignored;
        return s_failed (my_read (conn, "", &ignored) == MY_LOST ? MY_LOST : rc);
    }

    return my_result_text (conn, verdict, sink, error);
}

static bool s_check_count (MYSQL_STMT *stmt, const txc_rm_statement_t *statement, txc_rm_error_t *error)
{
    unsigned long wanted = mysql_stmt_param_count (stmt);
    if (wanted == (unsigned long) statement->n_params)
        return true;
    my_fail (error, TXC_RM_ERROR, TXC_EINVAL, "the statement needs %lu parameters, but got %d", wanted,
             statement->n_params);
    return false;
}

static my_outcome_t s_execute_prepared (txc_rm_conn_t *conn, const s_preamble_t *preamble,
                                        const my_verdict_t *verdict, const txc_rm_statement_t *statement,
                                        const txc_rm_sink_t *sink, txc_rm_error_t *error)
{
    int rc = s_preamble_run (conn, preamble, error);
    MYSQL_STMT *stmt = rc == 0 ? my_cache_get (conn, statement, &rc, error) : NULL;
    if (!stmt)
        return s_failed (rc);

    if (!s_check_count (stmt, statement, error))
        return (my_outcome_t){.refused = true};

    my_outcome_t outcome = my_result_prepared (conn, stmt, verdict, statement, sink, error);

    /* The client library keeps the columns of a prepared statement.  After ALTER TABLE, those of a wildcard
     * would have old names, or fail the next execution on each connection. */
    bool has_changing_columns = outcome.rows && my_has_wildcard (statement->sql, statement->size);
    if (outcome.rc != 0 || has_changing_columns)
        my_cache_drop (conn->cache, stmt);
    return outcome;
}

/* Checks after a CALL that the procedure has not ended the branch.  Returns 0, the server's error number, or
 * MY_LOST. */
static int s_guard_check (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    int rc = my_run (conn, error, "RELEASE SAVEPOINT %s", conn->guard);
    if (rc > 0)
        my_fail (error, TXC_RM_ERROR, TXC_EREFUSED,
                 "the procedure ended the branch: a procedure must not run XA statements; what it has "
                 "committed stays committed");
    return rc;
}

/* If a KILL QUERY hits an UPDATE or a DELETE while it is planned, MariaDB 11.8 skips the statement, and
 * answers that it has found no row.  So after the plugin's own cancel, such an answer counts as the cancel's
 * error. */
static bool s_check_not_skipped (const txc_rm_conn_t *conn, my_kind_t kind, const my_outcome_t *outcome,
                                 txc_rm_error_t *error)
{
    bool was_canceled = conn->n_cancels_begun != conn->n_cancels_before_branch;
    if (!was_canceled || kind == MY_READS)
        return true;

    /* The count of a procedure is only that of its last statement. */
    if (kind != MY_CALLS && (outcome->changed > 0 || outcome->returned > 0))
        return true;

    my_fail (error, TXC_RM_ERROR, TXC_ECANCELED, "the statement was canceled");
    return false;
}

/* True if the statement has failed in a way that a rollback to a savepoint undoes. */
static bool s_is_ordinary_failure (txc_rm_conn_t *conn, my_kind_t kind, const my_outcome_t *outcome)
{
    txc_rm_error_t ignored;
    if (outcome->rc == 0 || outcome->refused)
        return false;
    return kind != MY_CALLS || s_guard_check (conn, &ignored) == 0;
}

/* Updates the branch's state with the outcome of a statement.  check can be NULL. */
static txc_rm_status_t s_after_statement (txc_rm_conn_t *conn, my_kind_t kind, const my_outcome_t *outcome,
                                          const txc_rm_check_t *check, txc_rm_error_t *error)
{
    if (conn->lost || outcome->rc == MY_LOST)
        return TXC_RM_LOST;

    bool has_changed_rows = kind != MY_READS && outcome->changed > 0;
    bool has_returned_changes = kind == MY_WRITES && outcome->returned > 0;
    if (has_changed_rows || has_returned_changes)
        my_note_writes (conn, MY_WROTE_ROWS);
    if (outcome->rows)
        conn->awaits_report = true;
    conn->has_called = kind == MY_CALLS;
    if (conn->engines == MY_ENGINES_CHECKED)
        conn->engines = MY_ENGINES_SUSPECT;

    /* The next client could read this id with LAST_INSERT_ID(), and the server does not report it. */
    if (mysql_insert_id (conn->my) != 0)
        my_note_dirt (conn, MY_MAYBE_DIRTY);

    bool good = outcome->rc == 0 && !outcome->refused;
    if (good && kind == MY_CALLS) {
        int rc = s_guard_check (conn, error);
        if (rc == MY_LOST)
            return TXC_RM_LOST;
        good = rc == 0;
    }
    if (good)
        good = s_check_not_skipped (conn, kind, outcome, error);
    if (good && check)
        good = check->passes (check->arg, error);
    if (good)
        return TXC_RM_OK;

    conn->failed = true;
    if (!conn->lost && !mysql_more_results (conn->my))
        my_note_failure (conn, kind, error);
    if (conn->can_undo_failure)
        conn->can_undo_failure = s_is_ordinary_failure (conn, kind, outcome);

    /* A failed statement may have stopped before it changed the session.  So a clean session must not mark
     * this branch's SQL texts as harmless. */
    conn->n_texts = 0;
    return s_failure (conn);
}

/* Returns OK if a statement may run in this branch now. */
static txc_rm_status_t s_admit (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->lost)
        return my_fail_lost (error);
    if (conn->failed && !conn->can_undo_failure)
        return my_fail (error, TXC_RM_ERROR, TXC_EBRANCH,
                        "an earlier statement failed: the branch can only be rolled back");
    if (conn->phase != MY_STARTED && conn->phase != MY_ACTIVE && conn->phase != MY_SNAPSHOT)
        return my_fail (error, TXC_RM_ERROR, TXC_EPROTO,
                        "the connection has no branch in which the statement could run");
    return TXC_RM_OK;
}

/* Before the first statement of a branch, sets the session up. */
static txc_rm_status_t s_set_up (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->phase != MY_STARTED)
        return TXC_RM_OK;

    my_session_renew (conn);
    int rc = my_session_set (conn, false, conn->wanted_lock_timeout_s, error);
    if (rc == 0)
        return conn->lost ? my_fail_lost (error) : TXC_RM_OK;

    conn->failed = true;
    return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_ERROR;
}

/* The arguments of execute, and how far it has come. */
typedef struct s_work {
    int n, n_done;
    const txc_rm_statement_t *statements;
    const txc_rm_sink_t *sinks;
    bool prepares; /* the branch is still to be prepared after the last statement */
    txc_rm_status_t vote;
    int n_safe; /* statements that cannot have written to a table without transactions */
} s_work_t;

static const txc_rm_sink_t *s_sink (const s_work_t *work)
{
    return work->sinks ? &work->sinks[work->n_done] : &my_no_sink;
}

/* A text with a semicolon can need my_allow_chains first, which would reset ROW_COUNT(). */
static bool s_runs_as_text (const txc_rm_statement_t *statement)
{
    if (statement->n_params > 0)
        return false;
    bool has_semicolon = memchr (statement->sql, ';', statement->size) != NULL;
    return !has_semicolon || !my_contains (statement->sql, statement->size, "ROW_COUNT");
}

static txc_rm_status_t s_run_alone (txc_rm_conn_t *conn, s_work_t *work, txc_rm_error_t *error)
{
    const txc_rm_statement_t *statement = &work->statements[work->n_done];
    const txc_rm_sink_t *sink = s_sink (work);
    my_verdict_t verdict = my_sql_filter (statement->sql, statement->size);
    if (verdict.kind == MY_REFUSED)
        return my_fail (error, TXC_RM_ERROR, TXC_EREFUSED, "refused: %s", verdict.why);

    if (verdict.kind == MY_CALLS) /* a procedure can PREPARE another text under one of these names */
        my_cache_forget_names (conn->cache);

    s_preamble_t preamble;
    s_preamble_init (&preamble, conn, verdict.kind);
    if (my_needs_witness (conn, statement)) {
        int rc = s_preamble_run (conn, &preamble, error);
        if (rc != 0)
            return s_after_statement (conn, MY_WRITES, &(my_outcome_t){.rc = rc}, NULL, error);
        preamble.n = 0;
    }
    if (!my_bulk_before (conn, statement, &verdict, error))
        return s_failure (conn);

    my_outcome_t outcome = s_runs_as_text (statement)
                               ? s_execute_text (conn, &preamble, &verdict, statement, sink, error)
                               : s_execute_prepared (conn, &preamble, &verdict, statement, sink, error);

    my_session_note (conn, statement, verdict.kind);
    if (outcome.rc > 0)
        my_explain_denial (conn, statement->sql, error);
    txc_rm_status_t status = s_after_statement (conn, verdict.kind, &outcome, sink->check, error);
    if (status == TXC_RM_ERROR && conn->can_undo_failure)
        my_check_report (conn, statement, error);
    if (status != TXC_RM_OK)
        return status;
    if (outcome.rows && my_note_query (conn, statement, error) == MY_LOST)
        return TXC_RM_LOST;
    if (!my_bulk_after (conn, statement, &verdict, error))
        return s_failure (conn);

    if (verdict.savepoint == MY_SETS_SAVEPOINT)
        conn->can_undo_failure = true;
    work->n_done++;
    return TXC_RM_OK;
}

/* Runs the statement after a failed one, which must be a rollback to a savepoint.  The server would take any
 * statement.  But then a program that has overlooked the error would commit the rest of its work. */
static txc_rm_status_t s_run_after_failure (txc_rm_conn_t *conn, s_work_t *work, txc_rm_error_t *error)
{
    const txc_rm_statement_t *statement = &work->statements[work->n_done];
    if (my_sql_filter (statement->sql, statement->size).savepoint != MY_ROLLS_BACK_TO_SAVEPOINT) {
        my_fail (error, TXC_RM_ERROR, TXC_ERM,
                 "an earlier statement has failed: first roll back to a savepoint");
        strcpy (error->sqlstate, "25000"); /* invalid transaction state */
        return TXC_RM_ERROR;
    }

    txc_rm_status_t status = s_run_alone (conn, work, error);
    if (status == TXC_RM_OK)
        conn->failed = false;
    return status;
}

static txc_rm_status_t s_run_in_snapshot (txc_rm_conn_t *conn, s_work_t *work, txc_rm_error_t *error)
{
    const txc_rm_statement_t *statement = &work->statements[work->n_done];
    if (!my_fits_snapshot (statement->sql, statement->size))
        return my_fail (error, TXC_RM_ERROR, TXC_EREFUSED,
                        "refused: a snapshot runs only SELECT, WITH, VALUES, SHOW and EXPLAIN, without FOR "
                        "SHARE, LOCK IN SHARE MODE and executable comments, and not on txcoord's own tables");

    txc_rm_status_t status = s_run_alone (conn, work, error);
    if (status != TXC_RM_OK || (my_info (conn->my).status & SERVER_STATUS_IN_TRANS))
        return status;

    work->n_done--;
    conn->failed = true; /* the next statement would begin another snapshot */
    return my_fail (error, TXC_RM_ERROR, TXC_EBRANCH,
                    "the server has ended the snapshot: run the transaction again");
}

/* --- chains -------------------------------------------------------------------------------------- */

/* True if the chain for the next n statements may also prepare the branch.  A write to a table without
 * transactions, such as one of MyISAM, must fail the branch.  The plugin learns of it only from the server's
 * report, and by then such a chain has prepared.  So each text must have passed before, and no report may be
 * missing.  An ALTER TABLE can still change the engine between two uses of a text.  If the answer is then
 * lost, too, the branch stays prepared.  That is safe: the server has run every statement, so a commit would
 * be complete, and no rollback could have undone that write. */
static bool s_may_prepare (const txc_rm_conn_t *conn, const s_work_t *work, int n)
{
    bool is_last_chain = work->n_done + n == work->n;
    if (!work->prepares || !is_last_chain || conn->awaits_report || conn->refuses_writes ||
        conn->engines != MY_ENGINES_SAFE || conn->bulk == MY_BULK_WITNESSED)
        return false;

    for (int i = work->n_done; i < work->n; i++)
        if (!my_session_is_harmless (conn, &work->statements[i]))
            return false;
    return true;
}

static int s_read_chained_preamble (txc_rm_conn_t *conn, my_chain_t *chain, const s_preamble_t *preamble,
                                    txc_rm_error_t *error)
{
    int rcs[S_PREAMBLE_MAX] = {0}, rc = 0;
    for (int i = 0; i < preamble->n; i++) {
        if (rc == 0 && (rc = my_chain_read (conn, chain, preamble->sqls[i], error)) == 0)
            my_note_state (conn);
        rcs[i] = rc;
    }
    return rc == MY_LOST ? rc : s_preamble_answer (conn, preamble, rcs, error);
}

/* Reads the answers for the chain's statement i.  The report of a PREPARE is ignored, because it is the
 * plugin's own change of the session. */
static int s_read_chained (txc_rm_conn_t *conn, my_chain_t *chain, int i, txc_rm_error_t *error)
{
    int rc = chain->prepares[i] ? my_chain_read (conn, chain, "", error) : 0;
    return rc ? rc : my_chain_read (conn, chain, "", error);
}

/* EXECUTE does not say that the number of values is wrong, so the text is prepared again to count them. */
static void s_explain_arguments (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                 txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    int rc;
    MYSQL_STMT *stmt = my_cache_get (conn, statement, &rc, &ignored);
    if (stmt)
        s_check_count (stmt, statement, error);
}

/* Reads the answers to the marker and the XA statements.  Their reports are ignored, because the server calls
 * the marker unsafe to repeat, and that would make the plugin clean the session after every branch. */
static int s_read_steps (txc_rm_conn_t *conn, my_chain_t *chain, const my_steps_t *steps,
                         txc_rm_error_t *error)
{
    int rc = 0;
    for (int i = 0; i < steps->n && rc == 0; i++)
        rc = my_chain_read (conn, chain, steps->sqls[i], error);
    return rc;
}

/* The plugin has refused statement i, but the server has gone on.  If the chain has steps, the branch may be
 * prepared: my_vote rolls it back. */
static txc_rm_status_t s_skip_rest (txc_rm_conn_t *conn, my_chain_t *chain, int i, const my_steps_t *steps,
                                    txc_rm_error_t *error)
{
    txc_rm_error_t ignored = {0};
    int rc = 0;
    ASSERT (conn->failed);

    /* The later statements can still change the session, which the next branch must not inherit. */
    my_note_dirt (conn, MY_MAYBE_DIRTY);
    while (rc == 0 && ++i < chain->n)
        if ((rc = s_read_chained (conn, chain, i, &ignored)) == 0)
            my_note_state (conn);
    if (rc == 0)
        rc = s_read_steps (conn, chain, steps, &ignored);

    if (steps->n > 0)
        my_vote (conn, rc, &ignored);
    else if (!conn->lost && rc != 0)
        my_note_failure (conn, MY_WRITES, &ignored);
    if (ignored.native == MY_INCOMPLETE_ROLLBACK)
        *error = ignored;
    return s_failure (conn);
}

static txc_rm_status_t s_read_statements (txc_rm_conn_t *conn, s_work_t *work, my_chain_t *chain,
                                          const my_steps_t *steps, txc_rm_error_t *error)
{
    for (int i = 0; i < chain->n; i++, work->n_done++) {
        const txc_rm_statement_t *statement = &work->statements[work->n_done];
        int rc = s_read_chained (conn, chain, i, error);
        if (rc == S_WRONG_ARGUMENTS)
            s_explain_arguments (conn, statement, error);
        my_outcome_t outcome = rc == 0 ? my_result_chained (conn, statement, s_sink (work)) : s_failed (rc);
        if (outcome.rc > 0)
            my_explain_denial (conn, statement->sql, error);
        txc_rm_status_t status = s_after_statement (conn, MY_WRITES, &outcome, s_sink (work)->check, error);
        bool may_go_on = status == TXC_RM_OK || (status == TXC_RM_ERROR && conn->can_undo_failure);
        if (may_go_on && !my_check_report (conn, statement, error))
            status = TXC_RM_ERROR;
        if (status != TXC_RM_OK)
            return rc == 0 ? s_skip_rest (conn, chain, i, steps, error) : status;
        if (conn->engines == MY_ENGINES_SAFE)
            work->n_safe = work->n_done + 1;
    }
    return TXC_RM_OK;
}

/* Sends the chain, which has the preamble and the next statements, if possible with the prepare at its
 * end. */
static txc_rm_status_t s_run_chain (txc_rm_conn_t *conn, s_work_t *work, my_chain_t *chain,
                                    const s_preamble_t *preamble, txc_rm_error_t *error)
{
    my_steps_t steps;
    steps.n = 0;
    if (s_may_prepare (conn, work, chain->n))
        my_prepare_steps (conn, &steps);
    for (int i = 0; i < steps.n; i++)
        my_chain_add_own (chain, steps.sqls[i]);

    int rc = my_chain_send (conn, chain, error);
    if (rc == 0)
        rc = s_read_chained_preamble (conn, chain, preamble, error);
    for (int i = 0; i < chain->n; i++)
        my_session_note (conn, &work->statements[work->n_done + i], MY_WRITES);
    if (rc != 0)
        return s_after_statement (conn, MY_WRITES, &(my_outcome_t){.rc = rc}, NULL, error);

    txc_rm_status_t status = s_read_statements (conn, work, chain, &steps, error);
    if (status == TXC_RM_OK && steps.n > 0) {
        work->prepares = false;
        work->vote = my_vote (conn, s_read_steps (conn, chain, &steps, error), error);
        if (conn->engines != MY_ENGINES_SAFE)
            return s_failure (conn);
    }
    return status;
}

/* Refuses the next statement if it would write to a table without transactions. */
static txc_rm_status_t s_vet (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, txc_rm_error_t *error)
{
    my_target_t target;
    if (!my_needs_vetting (conn, statement, &target) ||
        my_sql_filter (statement->sql, statement->size).kind == MY_REFUSED)
        return TXC_RM_OK;

    s_preamble_t preamble;
    s_preamble_init (&preamble, conn, MY_WRITES);
    int rc = s_preamble_run (conn, &preamble, error);
    my_outcome_t outcome = rc == 0 ? my_vet (conn, &target, error) : s_failed (rc);
    if (outcome.rc == 0 && !outcome.refused)
        return TXC_RM_OK;
    if (outcome.rc > 0)
        my_explain_denial (conn, statement->sql, error);
    return s_after_statement (conn, MY_WRITES, &outcome, NULL, error);
}

/* Runs the next statement, or as many as fit into a chain. */
static txc_rm_status_t s_run_next (txc_rm_conn_t *conn, s_work_t *work, txc_rm_error_t *error)
{
    if (conn->failed)
        return s_run_after_failure (conn, work, error);
    if (conn->phase == MY_SNAPSHOT)
        return s_run_in_snapshot (conn, work, error);
    txc_rm_status_t status = s_vet (conn, &work->statements[work->n_done], error);
    if (status != TXC_RM_OK)
        return status;
    bool is_single = work->n == 1 && !s_may_prepare (conn, work, 1);
    if (is_single) /* a chain would save no round trip */
        return s_run_alone (conn, work, error);

    my_chain_t chain = {0};
    s_preamble_t preamble;
    s_preamble_init (&preamble, conn, MY_WRITES);
    for (int i = 0; i < preamble.n; i++)
        my_chain_add_own (&chain, preamble.sqls[i]);
    for (int i = work->n_done; i < work->n; i++) {
        my_target_t target;
        if (i > work->n_done && my_needs_vetting (conn, &work->statements[i], &target))
            break;
        if (my_needs_witness (conn, &work->statements[i]) ||
            !my_chain_add (conn, &chain, &work->statements[i]))
            break;
    }

    status =
        chain.n > 0 ? s_run_chain (conn, work, &chain, &preamble, error) : s_run_alone (conn, work, error);
    free (chain.sql.bytes);
    return status;
}

txc_rm_status_t my_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                            const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_work_t work = {.n = n,
                     .statements = statements,
                     .sinks = sinks,
                     .prepares = prepare_status != NULL,
                     .vote = TXC_RM_LOST}; /* the vote is unknown until the prepare has run */
    txc_rm_status_t status = s_admit (conn, error);
    if (status == TXC_RM_OK)
        status = s_set_up (conn, error);
    while (status == TXC_RM_OK && work.n_done < n) {
        work.n_safe = work.n_done;
        status = s_run_next (conn, &work, error);
        if (!my_check_engines (conn, error))
            status = s_failure (conn);
        if (status != TXC_RM_OK && error->native == MY_INCOMPLETE_ROLLBACK)
            work.n_done = work.n_safe;
    }

    if (status == TXC_RM_OK && work.prepares)
        work.vote = my_prepare (conn, NULL, error);

    if (status == TXC_RM_ERROR && !prepare_status && error)
        error->is_recoverable = error->code == TXC_ERM && conn->failed && conn->can_undo_failure;

    *n_done = work.n_done;
    if (prepare_status)
        *prepare_status = work.vote;
    return status;
}
