/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The model of a session of MariaDB or MySQL, with the procedures of sql/mariadb/procedures.sql.
 *
 * MySQL runs with xa_detach_on_prepare = OFF.  The agent's model learns of a branch only when it has passed
 * the test of the lock, because a script that finds no lock begins again under the same name.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "dialect/my_sql.h"
#include "sim_check.h"
#include "sim_session.h"
#include "sim_trace.h"

enum {
    SYNTAX_ERROR = 1064,
    DUPLICATE_KEY = 1062,
    DEADLOCK = 1213,
    INTERRUPTED = 1317,
    XA_NOTA = 1397,
    XA_RMFAIL = 1399,
    XA_RBROLLBACK = 1402,
    XA_RBDEADLOCK = 1614,
    IS_READ_ONLY = 1792
};

static bool s_is_mariadb (const sim_query_t *query)
{
    return query->branch->rm->is_mariadb;
}

/* Fails unless the session's XA transaction is in this state. */
static bool s_is_in (sim_query_t *query, sim_session_state_t state)
{
    if (query->session->state != state)
        sim_query_fail (query, XA_RMFAIL, "XAE07", "the command cannot be executed in this state");
    return query->session->state == state;
}

static void s_check_xid (const sim_query_t *query)
{
    char gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1], xid[MY_XID_SIZE];
    my_sql_xid (FORMAT_ID, gtrid_format (&query->branch->tx->gtrid, gtrid),
                bqual_format (query->branch->rm->proc.name, query->branch->token, bqual), xid);
    sim_query_check_name (query, xid);
}

/* --- XA ------------------------------------------------------------------------------------------ */

static void s_set_read_only (sim_query_t *query)
{
    query->session->is_read_only = true;
}

static void s_start (sim_query_t *query)
{
    s_check_xid (query);
    if (s_is_in (query, SIM_SESSION_IDLE))
        query->session->state = SIM_SESSION_OPEN;
}

static void s_end (sim_query_t *query)
{
    s_check_xid (query);
    if (query->session->state == SIM_SESSION_FAILED && !s_is_mariadb (query))
        sim_query_fail (query, XA_RBDEADLOCK, "XA102", "the branch was rolled back: deadlock was detected");
    else if (s_is_in (query, SIM_SESSION_OPEN))
        query->session->state = SIM_SESSION_ENDED;
}

static void s_roll_back_open (sim_query_t *query)
{
    if (sim_query_is_active (query))
        sim_rm_roll_back (query->sim, query->branch->server, query->branch, true);
    query->session->state = SIM_SESSION_IDLE;
    query->session->is_read_only = false;
}

/* Does what a prepare and a commit in one phase have in common.  False: the statement has failed. */
static bool s_end_work (sim_query_t *query)
{
    if (!s_is_in (query, SIM_SESSION_ENDED))
        return false;
    if (query->branch->marked && sim_strikes (query->sim, SIM_FAULT_PREPARE_REFUSED)) {
        s_roll_back_open (query);
        sim_query_fail (query, XA_RBROLLBACK, "XA100", "the branch was rolled back");
        return false;
    }
    query->branch->wrote |= query->branch->marked;
    return true;
}

static void s_prepare (sim_query_t *query)
{
    sim_branch_t *branch = query->branch;
    s_check_xid (query);
    if (!s_end_work (query))
        return;

    query->session->state = SIM_SESSION_PREPARED;
    branch->is_alone = query->session->is_one_phase;
    sim_rm_prepare (query->sim, branch->server, branch);
    query->reply->lost = branch->is_alone && sim_rm_kill_alone (query->sim, branch);
}

static void s_finish (sim_query_t *query, bool commit)
{
    uint8_t status = sim_query_finish (query, commit);
    if (status == WORK_RETRY) {
        sim_query_fail (query, INTERRUPTED, "70100", "query execution was interrupted");
        return;
    }
    query->session->state = SIM_SESSION_IDLE;
    if (status == WORK_ABSENT)
        sim_query_fail (query, XA_NOTA, "XAE04", "unknown XID");
}

static void s_commit (sim_query_t *query)
{
    s_check_xid (query);
    if (!strstr (query->sql, " ONE PHASE")) {
        if (s_is_in (query, SIM_SESSION_PREPARED))
            s_finish (query, true);
    } else if (s_end_work (query)) {
        query->session->state = SIM_SESSION_IDLE;
        query->branch->one_phase = query->session->is_one_phase;
        sim_rm_commit (query->sim, query->branch->server, query->branch);
    }
}

static void s_roll_back (sim_query_t *query)
{
    s_check_xid (query);
    if (query->session->state == SIM_SESSION_IDLE)
        sim_query_fail (query, XA_NOTA, "XAE04", "unknown XID");
    else if (query->session->state == SIM_SESSION_PREPARED)
        s_finish (query, false);
    else if (query->session->state == SIM_SESSION_FAILED || s_is_in (query, SIM_SESSION_ENDED))
        s_roll_back_open (query);
}

/* --- the procedures ------------------------------------------------------------------------------ */

/* The arguments of txcoord_mark and txcoord_alone. */
enum { MARK_DATABASE, MARK_LOCK, MARK_KEY, MARK_PROOF = MARK_KEY + 4, ALONE_PREPARES };

/* Does what these two procedures have in common.  False: the statement has failed. */
static bool s_admit (sim_query_t *query)
{
    sim_query_check_key (query, MARK_KEY);
    sim_query_check_proof (query, MARK_PROOF);
    if (!s_is_in (query, SIM_SESSION_OPEN))
        return false;

    bool is_served = query->request->link.server->lock == sim_query_number (query, MARK_LOCK);
    if (query->session->is_elsewhere ||
        sim_query_number (query, MARK_DATABASE) != query->branch->rm->database)
        sim_query_fail (query, MY_OTHER_DATABASE, "45000", "txcoord: this is another database");
    else if (!is_served && !MUTANT (MARK_WITHOUT_LOCK))
        sim_query_fail (query, MY_NOT_SERVED, "45000", "txcoord: the agent does not serve this database");
    return query->reply->native == 0;
}

static void s_mark (sim_query_t *query)
{
    if (!s_admit (query))
        return;
    sim_rm_begin (query->sim, query->request);
    if (query->session->is_read_only)
        sim_query_fail (query, IS_READ_ONLY, "25006", "cannot execute statement in a READ ONLY transaction");
    else if (!sim_rm_mark (query->branch->server, query->branch, sim_query_number (query, MARK_LOCK)))
        sim_query_fail (query, DUPLICATE_KEY, "23000", "duplicate entry");
}

static void s_check_branch (sim_query_t *query)
{
    bool has_key = *sim_query_argument (query, 3) != 'N';
    if (has_key)
        sim_query_check_key (query, 0);
    if (s_is_in (query, SIM_SESSION_OPEN) && has_key && !query->branch->marked)
        sim_query_fail (query, MY_UNDONE, "45000", "txcoord: the server has undone the branch");
}

static void s_mark_alone (sim_query_t *query)
{
    if (!s_admit (query))
        return;
    if (!query->branch->marked)
        sim_query_fail (query, MY_UNDONE, "45000", "txcoord: the server has undone the branch");
    else if (query->branch->rm->commits_alone && !sim_query_number (query, ALONE_PREPARES))
        sim_query_fail (query, 1644, "45000", "txcoord: a crash can undo a commit in one phase");
    else
        query->session->is_one_phase = true;
}

static void s_verify (sim_query_t *query)
{
    sim_query_check_key (query, 0);
    bool is_committed = sim_branch_state (query->branch) == SIM_BRANCH_COMMITTED;
    if (is_committed != (sim_query_number (query, 4) != 0))
        sim_query_fail (query, MY_NO_MARKER, "45000", "txcoord: the prepared transaction was not the branch");
}

/* --- queries ------------------------------------------------------------------------------------- */

/* The marker is the first row that the session has changed, and its table the first one that it has opened.
 */
static void s_count_writes (sim_query_t *query)
{
    sim_query_row (query, "%d", 1 + query->branch->wrote);
}

static void s_show_warning (sim_query_t *query)
{
    if (query->session->state == SIM_SESSION_FAILED && strcmp (query->sql, "SHOW WARNINGS LIMIT 0, 1") == 0)
        sim_query_row (query, "Error|%d|Deadlock found when trying to get lock", DEADLOCK);
}

static void s_is_detached (sim_query_t *query)
{
    sim_query_row (query, "0");
}

/* --- the statements ------------------------------------------------------------------------------ */

static void s_compound (sim_query_t *query)
{
    if (!s_is_mariadb (query)) {
        sim_query_fail (query, SYNTAX_ERROR, "42000", "you have an error in your SQL syntax");
        return;
    }

    sim_query_t inner = *query;
    char sql[MY_STEP_SIZE];
    const char *at = query->sql + strlen ("BEGIN NOT ATOMIC ");
    for (const char *end; !query->reply->native && !query->reply->lost && (end = strstr (at, "; "));
         at = end + 2) {
        snprintf (sql, sizeof sql, "%.*s", (int) (end - at), at);
        inner.sql = sql;
        sim_session_my (&inner);
    }
}

static const sim_rule_t s_rules[] = {
    {"BEGIN NOT ATOMIC *", s_compound},

    {"SET TRANSACTION READ ONLY", s_set_read_only},
    {"XA START *", s_start},
    {"CALL `" SIM_SCHEMA "`.txcoord_mark(*", s_mark},
    {"SELECT SUM(CAST(VARIABLE_VALUE AS UNSIGNED)) FROM *", s_count_writes},
    {"SELECT COUNT(*) FROM `" SIM_SCHEMA "`." MY_OWN_WRITES " LIMIT 1", s_count_writes},

    {"CALL `" SIM_SCHEMA "`.txcoord_check_branch(*", s_check_branch},
    {"CALL `" SIM_SCHEMA "`.txcoord_alone(*", s_mark_alone},
    {"XA END *", s_end},
    {"XA PREPARE *", s_prepare},
    {"SELECT @@xa_detach_on_prepare + 0", s_is_detached},
    {"XA COMMIT *", s_commit},
    {"CALL `" SIM_SCHEMA "`.txcoord_verify(*", s_verify},

    {"SHOW WARNINGS LIMIT *", s_show_warning},
    {"XA ROLLBACK *", s_roll_back},
    {"CALL `" SIM_SCHEMA "`.txcoord_check_rollback(*", nullptr}, /* All tables have transactions. */
    {}};

void sim_session_my (sim_query_t *query)
{
    bool was_rolled_back = query->branch->server && !sim_query_is_active (query);
    if (query->session->state == SIM_SESSION_OPEN && was_rolled_back)
        query->session->state = SIM_SESSION_FAILED; /* A statement of the program has met a deadlock. */
    sim_query_dispatch (query, s_rules);
}

void sim_session_my_undo (sim_t *sim, sim_branch_t *branch)
{
    sim_trace (sim, branch->rm->proc.name, "undoes the work of %s", sim_branch_name (branch));
    branch->n_statements = 0;
    branch->marked = false;
}
