/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prepare.c - the vote, and the ends of a branch that is not prepared.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"

#include "mysql/branch/branch.h"

/* A cancel that comes late can interrupt a rollback (error 1317), so a rollback is tried several times. */
enum { S_ROLLBACK_TRIES = 3 };

/* Records that the connection's branch has ended, and starts the cleaning of the session. */
static void s_over (txc_rm_conn_t *conn)
{
    conn->phase = MY_IDLE;
    my_session_start_cleaning (conn);
}

/* --- rolling back -------------------------------------------------------------------- */

/* Cleans up when the session's transaction is not the branch, or the server has refused XA ROLLBACK.  Returns
 * true if it is certain that nothing of the branch remains.  If XA START had failed, the XID may belong to
 * another session's branch, which is left alone. */
static bool s_roll_back_remains (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (my_run (conn, error, "ROLLBACK") != 0)
        return false;
    if (conn->phase == MY_BROKEN || conn->phase == MY_SNAPSHOT)
        return true;

    /* With autocommit off the server does not look for branches outside of the session. */
    if (my_run (conn, error, "SET SESSION autocommit=1") != 0)
        return false;
    conn->autocommit = true;

    int rc = my_run (conn, error, "XA ROLLBACK %s", conn->xid);
    return rc == 0 || rc == MY_XA_NOTA || rc == MY_XA_RBROLLBACK;
}

/* Runs XA END and XA ROLLBACK in one round trip.  XA END may fail, because a deadlock may have ended the
 * branch. */
static bool s_end_and_roll_back (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char end[MY_SQL_SIZE], rollback[MY_SQL_SIZE];
    snprintf (end, sizeof end, "XA END %s", conn->xid);
    snprintf (rollback, sizeof rollback, "XA ROLLBACK %s", conn->xid);
    const char *sqls[] = {end, rollback};
    int rcs[2];

    if (my_session_end_branch (conn, 2, sqls, rcs, error) != 0)
        return false;
    return rcs[1] == 0 || my_run (conn, error, "%s", rollback) == 0;
}

/* Rolls back whatever the connection has of its branch.  Returns OK if the rollback is certain, or else
 * LOST. */
static txc_rm_status_t s_roll_back (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    bool good = conn->phase == MY_STARTED; /* The server has not heard of such a branch. */
    for (int i = 0; i < S_ROLLBACK_TRIES && !good && !conn->lost; i++) {
        if (conn->phase == MY_ACTIVE)
            good = s_end_and_roll_back (conn, error);
        if (!good && !conn->lost)
            good = s_roll_back_remains (conn, error);
    }

    if (!good) {
        conn->lost = true; /* closing the connection will roll the branch back */
        return TXC_RM_LOST;
    }

    s_over (conn);
    return TXC_RM_OK;
}

/* Votes no: rolls the branch back, and keeps the error that gives the reason. */
static txc_rm_status_t s_vote_no (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    return s_roll_back (conn, error->code ? &ignored : error) == TXC_RM_OK ? TXC_RM_ROLLED_BACK : TXC_RM_LOST;
}

/* --- finding out whether the branch has written ----------------------------------------- */

static int s_ask_state (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    static const char *const sqls[] = {MY_ASK_FIRST, MY_ASK_THEN};
    int rcs[2];
    conn->tracks_changes = false;
    if (my_batch (conn, 2, sqls, rcs, error) != 0)
        return MY_LOST;

    if (rcs[0] != 0) {
        conn->dirt = MY_DIRTY;
        return rcs[0];
    }

    /* A server sends no report if the state is as it has last told.  MY_ASK_FIRST would fail a second time.
     */
    if (rcs[1] == 0 && conn->awaits_report) {
        my_note_dirt (conn, MY_MAYBE_DIRTY);
        conn->awaits_report = false;
    }
    return rcs[1];
}

/* Fetches the report that an answer with rows has left out.  Otherwise it would arrive together with the
 * report about the marker (see my_read), and the session would need a reset.  Returns 0, or MY_LOST. */
static int s_fetch_report (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (!conn->awaits_report)
        return 0;

    /* The server never reports the user variables and locks of a statement that has returned rows. */
    my_note_dirt (conn, MY_MAYBE_DIRTY);
    return s_ask_state (conn, error) == MY_LOST ? MY_LOST : 0;
}

typedef enum s_change { S_CHANGED, S_UNCHANGED, S_CHANGE_LOST } s_change_t;

/* Finds out whether the branch has written.  A count of zero changed rows is no proof, because triggers and
 * functions can write too.  If the server does not say, the branch counts as changed. */
static s_change_t s_change (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    /* In a READ ONLY transaction, the server refuses writes to ordinary tables, so it need not be asked. */
    if (conn->refuses_writes && !conn->keeps_order && conn->writes < MY_WROTE_ROWS)
        return S_UNCHANGED;
    if (conn->writes >= MY_WROTE_MAYBE)
        return S_CHANGED;

    int rc = s_ask_state (conn, error);
    if (rc == MY_LOST)
        return S_CHANGE_LOST;
    if (rc == 0 && conn->writes == MY_WROTE_NOTHING)
        return S_UNCHANGED;
    return S_CHANGED;
}

/* --- the marker ------------------------------------------------------------------------- */

/* The statements that mark a branch and end it, as they are sent. */
typedef struct s_ending {
    my_steps_t steps;
    char joined[MY_JOINED_SIZE];
    int n;
    const char *sqls[2];
} s_ending_t;

/* Adds the statement that inserts the branch's marker.  The database's identity is left out: it would only
 * select one of two errors, and s_explain_mark replaces both. */
static void s_add_mark (const txc_rm_conn_t *conn, my_steps_t *steps, bool one_phase)
{
    my_marking_t marking = {.schema = conn->schema,
                            .lock = conn->keeps_order ? my_sql_order_lock (conn->lock) : conn->lock,
                            .key = conn->key,
                            .proof = shared_secret_marker (&conn->rm->secret, &conn->key)};
    my_sql_mark (steps, &marking, one_phase);
}

/* If rc is an error of the marker's statement, replaces error by a better one, and returns true. */
static bool s_explain_mark (const txc_rm_conn_t *conn, int rc, txc_rm_error_t *error)
{
    if (rc == MY_NOT_SERVED || rc == MY_OTHER_DATABASE) {
        const char *lost_lock =
            "the agent has lost its lock on the database while the branch ran: run the transaction again";
        my_fail (error, TXC_RM_ERROR, TXC_ENOTREADY, "%s",
                 conn->keeps_order ? MY_SQL_NO_ORDER_TEXT : lost_lock);
        return true;
    }
    if (!my_sql_lacks_setup (rc))
        return false;
    my_status (conn, rc, error);
    return true;
}

static bool s_is_known_clean (const txc_rm_conn_t *conn)
{
    return conn->dirt == MY_CLEAN && !conn->awaits_report;
}

/* The server reports the marker as a statement that is unsafe to repeat, which would make the plugin clean
 * the session after every branch.  If the session was clean before the marker, that report is withdrawn
 * here. */
static void s_ignore_report_of_marker (txc_rm_conn_t *conn, bool was_clean)
{
    if (was_clean && conn->dirt == MY_MAYBE_DIRTY)
        conn->dirt = MY_CLEAN;
}

/* Fills ending->sqls.  The steps are the marker, if the branch has written, and two XA statements.  In a
 * pipeline, these two would run even after the marker has failed, and give a commit without a marker.  So in
 * MariaDB all steps become one block, which stops at an error.  In MySQL the marker runs now.  Returns 0, the
 * marker's error number, or MY_LOST. */
static int s_arrange (txc_rm_conn_t *conn, s_ending_t *ending, txc_rm_error_t *error)
{
    const my_steps_t *steps = &ending->steps;

    if (conn->mariadb) {
        my_sql_join (steps, ending->joined);
        ending->n = 1;
        ending->sqls[0] = ending->joined;
        return 0;
    }

    ending->n = 2;
    ending->sqls[0] = steps->sqls[steps->n - 2];
    ending->sqls[1] = steps->sqls[steps->n - 1];
    return steps->n > 2 ? my_run (conn, error, "%s", steps->sqls[0]) : 0;
}

/* Rolls the branch back if it is still active, which shows that its marker has failed.  The usual reason is a
 * backup that locks the server, and then XA ROLLBACK would wait too.  A reset of the session does not
 * wait. */
static bool s_drop_if_active (txc_rm_conn_t *conn)
{
    txc_rm_error_t ignored;
    if (my_run (conn, &ignored, "XA END %s", conn->xid) != 0 || !my_session_reset (conn))
        return false;

    conn->phase = MY_IDLE;
    return true;
}

/* The vote is no, because the marker or a statement after it has failed. */
static txc_rm_status_t s_give_up (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    return s_drop_if_active (conn) ? TXC_RM_ROLLED_BACK : s_vote_no (conn, error);
}

/* --- prepare ---------------------------------------------------------------------------- */

void my_prepare_steps (const txc_rm_conn_t *conn, my_steps_t *steps)
{
    steps->n = 0;
    s_add_mark (conn, steps, false);
    my_sql_prepare (steps, conn->xid);
}

txc_rm_status_t my_vote (txc_rm_conn_t *conn, int rc, txc_rm_error_t *error)
{
    if (rc == 0 && !conn->failed) /* The report about the last query can come together with the prepare. */
        my_check_report (conn, nullptr, error);
    if (conn->engines == MY_ENGINES_SUSPECT) /* The branch may be prepared, so it is too late for a check. */
        my_fail_lasting (conn, false, error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    if (conn->failed)
        return s_vote_no (conn, error);
    if (rc != 0) {
        s_explain_mark (conn, rc, error);
        return s_give_up (conn, error);
    }

    conn->phase = MY_PREPARED;
    return TXC_RM_OK;
}

/* Inserts the marker, prepares the branch, and returns the vote.  If XA END fails, XA PREPARE fails too
 * (error 1399), so they can share a round trip. */
static txc_rm_status_t s_mark_and_prepare (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    bool was_clean = s_is_known_clean (conn);
    if (!conn->mariadb && s_fetch_report (conn, error) == MY_LOST)
        return TXC_RM_LOST;

    /* In MariaDB, the request for a missing report goes out in the same round trip, before the marker. */
    const char *sqls[4];
    int n = 0;
    bool asks_for_report = conn->awaits_report;
    if (asks_for_report) {
        my_note_dirt (conn, MY_MAYBE_DIRTY);
        conn->tracks_changes = false;
        sqls[n++] = MY_ASK_FIRST;
        sqls[n++] = MY_ASK_THEN;
    }

    s_ending_t ending;
    my_prepare_steps (conn, &ending.steps);
    int rc = s_arrange (conn, &ending, error);
    for (int i = 0; i < ending.n; i++)
        sqls[n++] = ending.sqls[i];

    int rcs[4] = {0};
    if (rc == 0)
        rc = my_batch (conn, n, sqls, rcs, error);
    if (asks_for_report && rcs[0] != 0)
        conn->dirt = MY_DIRTY;
    for (int i = 0; i < n && rc == 0; i++)
        rc = rcs[i];

    txc_rm_status_t vote = my_vote (conn, rc, error);
    if (vote == TXC_RM_OK)
        s_ignore_report_of_marker (conn, was_clean);
    return vote;
}

static txc_rm_status_t s_vote_no_after_forbidden_write (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    my_fail (error, TXC_RM_ERROR, TXC_EREFUSED, MY_SQL_HAS_WRITTEN_TEXT);

    /* The server refuses a write at the other levels with this state. */
    snprintf (error->sqlstate, sizeof error->sqlstate, "25006");
    return s_vote_no (conn, error);
}

txc_rm_status_t my_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    (void) xid; /* a connection has one branch */
    if (conn->lost)
        return my_fail_lost (error);

    if (conn->phase == MY_PREPARED)
        return TXC_RM_OK;
    if (conn->phase == MY_IDLE)
        return my_fail (error, TXC_RM_ROLLED_BACK, TXC_EBRANCH, "the branch is already rolled back");
    if (conn->phase == MY_STARTED && !conn->failed)
        return TXC_RM_READ_ONLY; /* the branch has run no statement */

    *error = (txc_rm_error_t){0};
    if (conn->failed) {
        my_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "a statement of the branch failed");
        return s_vote_no (conn, error);
    }

    /* A serializable reader is prepared, too, because it would lose its locks with its connection. */
    bool needs_answer = !conn->keeps_order || conn->refuses_writes;
    s_change_t change = needs_answer ? s_change (conn, error) : S_CHANGED;
    if (change == S_CHANGE_LOST)
        return TXC_RM_LOST;
    if (change == S_UNCHANGED && !conn->keeps_order)
        return TXC_RM_READ_ONLY;

    if (change == S_CHANGED && conn->refuses_writes && conn->keeps_order)
        return s_vote_no_after_forbidden_write (conn, error);
    if (!my_check_engines (conn, error) || !my_check_whole (conn, error))
        return s_vote_no (conn, error);
    return s_mark_and_prepare (conn, error);
}

/* --- the ends of a branch that is not prepared ---------------------------------------------- */

/* Rolls the branch back by its XID after a failed commit.  Success proves that the branch had not committed.
 * With `end`, XA END is repeated first.  There are several attempts, because a KILL can interrupt each of
 * them. */
static bool s_is_rolled_back (txc_rm_conn_t *conn, bool end)
{
    txc_rm_error_t ignored;
    int rc = MY_XA_NOTA;
    for (int i = 0; i < S_ROLLBACK_TRIES; i++) {
        if (end && my_run (conn, &ignored, "XA END %s", conn->xid) == MY_LOST)
            return false;
        rc = my_run (conn, &ignored, "XA ROLLBACK %s", conn->xid);
        if (rc == 0 || rc == MY_LOST || rc == MY_XA_NOTA)
            break;
    }
    return rc == 0;
}

static void s_see_reason (void *arg, char **values, const unsigned long *sizes)
{
    bool *rolled_back = arg;
    (void) sizes;
    if (values[1] && atoi (values[1]) == MY_XA_RBROLLBACK)
        *rolled_back = true;
}

/* The error of a killed commit says only that it was killed.  SHOW WARNINGS tells whether the server has also
 * rolled the branch back. */
static bool s_says_rolled_back (txc_rm_conn_t *conn)
{
    txc_rm_error_t ignored;
    bool rolled_back = false;
    return my_query (conn, "SHOW WARNINGS", "*TI", s_see_reason, &rolled_back, &ignored) == 0 && rolled_back;
}

/* Commits without the leader.  After an error, the branch counts as rolled back only if the server says so,
 * or if the branch still exists and can be rolled back.  Otherwise the outcome is unknown. */
static txc_rm_status_t s_commit_in_one (txc_rm_conn_t *conn, bool wrote, txc_rm_error_t *error)
{
    s_ending_t ending;
    int rcs[2];
    bool was_clean = s_is_known_clean (conn);
    if (wrote && s_fetch_report (conn, error) == MY_LOST)
        return TXC_RM_LOST;
    if (!my_check_engines (conn, error) || (wrote && !my_check_whole (conn, error)))
        return s_vote_no (conn, error);

    ending.steps.n = 0;
    if (wrote)
        s_add_mark (conn, &ending.steps, true);
    my_sql_commit_one_phase (&ending.steps, conn->xid, wrote && conn->rm->needs_prepare);

    int rc = s_arrange (conn, &ending, error);
    if (rc != 0) { /* the commit was not sent */
        s_explain_mark (conn, rc, error);
        return rc == MY_LOST ? TXC_RM_LOST : s_give_up (conn, error);
    }

    s_ignore_report_of_marker (conn, was_clean);

    if (my_session_end_branch (conn, ending.n, ending.sqls, rcs, error) != 0)
        return TXC_RM_LOST;
    rc = rcs[ending.n - 1];
    if (rc == 0) {
        /* The commit has succeeded.  An error of XA END does not matter: a KILL can arrive after the work is
         * done. */
        s_over (conn);
        return TXC_RM_OK;
    }

    if (s_explain_mark (conn, rc, error))
        return s_give_up (conn, error);

    /* A lock time-out also proves a rollback: a commit waits only for a global read lock, and does so before
     * it changes anything. */
    bool is_rolled_back = rc == MY_XA_RBROLLBACK || rc == MY_XA_RBTIMEOUT || rc == MY_XA_RBDEADLOCK ||
                          rc == MY_LOCK_WAIT_TIMEOUT || s_says_rolled_back (conn);
    if (is_rolled_back)
        return s_give_up (conn, error);

    if (s_drop_if_active (conn))
        return TXC_RM_ROLLED_BACK;

    /* If the first statement has failed, the branch may still be active, and needs another XA END. */
    if (s_is_rolled_back (conn, rcs[0] != 0)) {
        s_over (conn);
        return TXC_RM_ROLLED_BACK;
    }

    conn->lost = true; /* the branch may have committed, so the outcome is unknown */
    return TXC_RM_LOST;
}

/* Commits in one phase.  voted_read_only says that my_prepare has already found that the branch wrote
 * nothing. */
static txc_rm_status_t s_commit (txc_rm_conn_t *conn, bool voted_read_only, txc_rm_error_t *error)
{
    if (conn->phase == MY_STARTED && !conn->failed) {
        s_over (conn);
        return TXC_RM_OK; /* the branch has run no statement */
    }

    if (conn->phase == MY_IDLE || conn->phase == MY_PREPARED)
        return my_fail (error, TXC_RM_LOST, TXC_EPROTO,
                        "the connection has no branch to commit in one phase");

    *error = (txc_rm_error_t){0};
    if (conn->failed) {
        my_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "a statement of the branch failed");
        return s_vote_no (conn, error);
    }

    s_change_t change = voted_read_only ? S_UNCHANGED : s_change (conn, error);
    if (change == S_CHANGE_LOST)
        return TXC_RM_LOST;
    if (change == S_CHANGED && conn->refuses_writes && conn->keeps_order)
        return s_vote_no_after_forbidden_write (conn, error);
    return s_commit_in_one (conn, change == S_CHANGED, error);
}

txc_rm_status_t my_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    (void) xid; /* a connection has one branch */
    if (conn->lost)
        return my_fail_lost (error);

    if (how == TXC_RM_END_ONE_PHASE)
        return s_commit (conn, false, error);
    if (how == TXC_RM_END_READ_ONLY && conn->phase != MY_SNAPSHOT) {
        /* Such a branch wrote nothing, so a rollback is as good as a commit. */
        txc_rm_status_t status = s_commit (conn, true, error);
        return status == TXC_RM_ROLLED_BACK ? TXC_RM_OK : status;
    }

    if (conn->phase == MY_IDLE)
        return TXC_RM_OK;
    ASSERT (conn->phase != MY_PREPARED);
    txc_rm_error_t ignored;
    return s_roll_back (conn, my_check_queries (conn, error) ? error : &ignored);
}
