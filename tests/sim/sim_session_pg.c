/* SPDX-License-Identifier: Apache-2.0 */
/* The model of a session of PostgreSQL, with the functions of sql/postgresql/schema.sql. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "sim_check.h"
#include "sim_session.h"
#include "sim_trace.h"

static void s_fail (sim_query_t *query, const char *sqlstate, const char *text)
{
    sim_query_fail (query, 0, sqlstate, text);
    if (query->session->state == SIM_SESSION_OPEN)
        query->session->state = SIM_SESSION_FAILED;
}

static void s_check_gid (const sim_query_t *query)
{
    char gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1], gid[GTRID_MAX + BQUAL_MAX + 4];
    snprintf (gid, sizeof gid, "'%s:%s'", gtrid_format (&query->branch->tx->gtrid, gtrid),
              bqual_format (query->branch->rm->proc.name, query->branch->token, bqual));
    sim_query_check_name (query, gid);
}

/* --- settings ------------------------------------------------------------------------------------ */

/* A setting without LOCAL stays if its transaction commits or prepares. */
static sim_settings_t *s_settings (const sim_query_t *query)
{
    sim_session_t *session = query->session;
    return session->state == SIM_SESSION_IDLE ? &session->settings : &session->next_settings;
}

static const char *s_role (const sim_query_t *query)
{
    return s_settings (query)->has_owner_role ? "owner" : "none";
}

static void s_stop_writes (sim_query_t *query)
{
    s_settings (query)->is_read_only = true;
}

static void s_allow_writes (sim_query_t *query)
{
    s_settings (query)->is_read_only = false;
}

static void s_set_committed (sim_query_t *query)
{
    s_settings (query)->names_branch = true;
}

static void s_show_role (sim_query_t *query)
{
    sim_query_row (query, "%s|%d", s_role (query), SIM_SESSION_PID);
}

static void s_take_role (sim_query_t *query)
{
    sim_query_row (query, "%s|owner", s_role (query));
    s_settings (query)->has_owner_role = true;
}

static void s_restore_role (sim_query_t *query)
{
    s_settings (query)->has_owner_role = false;
}

/* --- the check of a session ---------------------------------------------------------------------- */

static void s_check (sim_query_t *query)
{
    char lock[32];
    snprintf (lock, sizeof lock, " = '%" PRId64 "')", (int64_t) query->request->link.server->lock);
    bool is_served = strstr (query->sql, lock) != nullptr;
    const sim_driver_t *driver = &query->session->driver;
    sim_query_row (query, "%s|ok|owner|%d 10 150000 1 %d|%s|none|f|f", is_served ? "agent" : "",
                   SIM_SESSION_PID + driver->is_pooled, driver->roles, driver->is_owner ? "owner" : "login");
}

static void s_identify (sim_query_t *query)
{
    sim_query_row (query, "%" PRId64, (int64_t) (query->branch->rm->database + query->session->is_elsewhere));
}

/* --- transactions -------------------------------------------------------------------------------- */

static void s_begin (sim_query_t *query)
{
    sim_session_t *session = query->session;
    session->state = SIM_SESSION_OPEN;
    session->next_settings = session->settings;
    session->is_read_only = session->settings.is_read_only || strstr (query->sql, "READ ONLY");
}

static void s_set_read_only (sim_query_t *query)
{
    query->session->is_read_only = true;
}

static void s_end (sim_session_t *session, bool keeps_settings)
{
    if (keeps_settings && session->state == SIM_SESSION_OPEN)
        session->settings = session->next_settings;
    session->state = SIM_SESSION_IDLE;
    session->is_branch = session->has_cursor = session->has_savepoint = false;
}

static void s_roll_back (sim_query_t *query)
{
    if (query->session->is_branch && sim_query_is_active (query))
        sim_rm_roll_back (query->sim, query->branch->server, query->branch, true);
    s_end (query->session, false);
    copy_text (query->reply->tag, sizeof query->reply->tag, "ROLLBACK");
}

/* COMMIT and PREPARE TRANSACTION roll a failed transaction back, and fail while the cursor is open. */
static bool s_may_end (sim_query_t *query)
{
    const sim_session_t *session = query->session;
    if (session->state == SIM_SESSION_OPEN && !session->has_cursor)
        return true;

    bool is_refused = session->state == SIM_SESSION_OPEN;
    s_roll_back (query);
    if (is_refused)
        s_fail (query, "TXC04", "txcoord: COMMIT is refused inside of a global transaction (TXC04)");
    return false;
}

static void s_commit (sim_query_t *query)
{
    if (!s_may_end (query))
        return;
    if (query->session->is_branch) {
        query->branch->one_phase = query->session->is_one_phase;
        sim_rm_commit (query->sim, query->branch->server, query->branch);
    }
    s_end (query->session, true);
}

static void s_commit_and_chain (sim_query_t *query)
{
    s_commit (query);
    query->session->state = SIM_SESSION_OPEN;
}

static void s_prepare (sim_query_t *query)
{
    s_check_gid (query);
    if (!s_may_end (query))
        return;
    sim_rm_prepare (query->sim, query->branch->server, query->branch);
    s_end (query->session, true);

    /* Somebody cancels the wait for the synchronous standby. */
    query->reply->warned = sim_strikes (query->sim, SIM_FAULT_PREPARE_REFUSED);
}

static void s_finish (sim_query_t *query)
{
    s_check_gid (query);
    if (query->session->state != SIM_SESSION_IDLE) {
        s_fail (query, "25001", "cannot run inside a transaction block");
        return;
    }
    if (!query->session->driver.is_owner && !query->session->settings.has_owner_role) {
        s_fail (query, "42501", "permission denied to finish prepared transaction");
        return;
    }

    uint8_t status = sim_query_finish (query, query->sql[0] == 'C');
    if (status == WORK_ABSENT)
        s_fail (query, "42704", "prepared transaction does not exist");
    else if (status != WORK_OK)
        s_fail (query, "55000", "prepared transaction is busy");
}

static void s_savepoint (sim_query_t *query)
{
    query->session->has_savepoint = true;
}

static void s_roll_back_to (sim_query_t *query)
{
    if (!query->session->has_savepoint)
        s_fail (query, "3B001", "savepoint does not exist");
}

/* --- the branch ---------------------------------------------------------------------------------- */

static void s_name_branch (sim_query_t *query)
{
    s_check_gid (query);
    query->session->is_branch = true;
    sim_rm_begin (query->sim, query->request);
}

static void s_declare_cursor (sim_query_t *query)
{
    query->session->has_cursor = true;
}

static void s_close_cursors (sim_query_t *query)
{
    query->session->has_cursor = false;
}

static void s_test_branch (sim_query_t *query)
{
    s_check_gid (query);
    if (!query->session->is_branch)
        s_fail (query, "22P02", "TXC03 txcoord: this is not the transaction of the branch");
}

static void s_test_not_committed (sim_query_t *query)
{
    if (s_settings (query)->names_branch)
        s_fail (query, "22P02", "TXC03 txcoord: this is not the transaction of the branch");
}

/* The arguments of txcoord.mark_enlisted_branch. */
enum { MARK_RESTORABLE = 2, MARK_LOCK, MARK_KEY, MARK_PROOF = MARK_KEY + 5, MARK_ONE_PHASE, MARK_ALWAYS };

/* Does what txcoord.mark does. */
static void s_insert_marker (sim_query_t *query, bool is_always)
{
    sim_branch_t *branch = query->branch;
    uint64_t lock = sim_query_number (query, MARK_LOCK);
    bool wrote = branch->wrote;
    if (branch->server->lock != lock && !MUTANT (MARK_WITHOUT_LOCK)) {
        branch->tx->has_stale_offer |= branch->is_early;
        s_fail (query, "TXC01", "txcoord: the agent does not serve this database now");
    } else if (!wrote && !is_always)
        sim_query_row (query, "f");
    else if (!wrote && query->session->is_read_only)
        s_fail (query, "TXC02", "txcoord: a READ ONLY transaction cannot be prepared as a branch");
    else if (!sim_rm_mark (branch->server, branch, lock))
        s_fail (query, "23505", "duplicate key value violates unique constraint \"txcoord_marker\"");
    else {
        branch->wrote = true;
        sim_query_row (query, "%s", wrote ? "t" : "f");
    }
}

static void s_mark (sim_query_t *query)
{
    sim_session_t *session = query->session;
    s_check_gid (query);
    sim_query_check_key (query, MARK_KEY);
    sim_query_check_proof (query, MARK_PROOF);
    if (!session->is_branch) {
        s_fail (query, "TXC03", "txcoord: this is not the transaction of the branch");
        return;
    }
    if (sim_strikes (query->sim, SIM_FAULT_PREPARE_REFUSED)) {
        s_fail (query, "40001", "could not serialize access");
        return;
    }

    session->has_cursor = false;
    session->is_one_phase = *sim_query_argument (query, MARK_ONE_PHASE) == 't';
    s_insert_marker (query, *sim_query_argument (query, MARK_ALWAYS) == 't');

    bool is_restorable = strncmp (sim_query_argument (query, MARK_RESTORABLE), "NULL", 4) != 0;
    if (query->branch->marked && !session->is_one_phase && is_restorable)
        s_settings (query)->has_owner_role = true;
}

/* No program of the simulator prepares a transaction by itself. */
static void s_find_prepared (sim_query_t *query)
{
    sim_query_row (query, "%s", "");
}

/* --- the statements ------------------------------------------------------------------------------ */

static const sim_rule_t s_rules[] = {
    {"SELECT agent.rolname, *", s_check},
    {"SELECT database FROM txcoord.identity", s_identify},

    {"BEGIN *", s_begin},
    {"SAVEPOINT txcoord_own", s_savepoint},
    {"SET TRANSACTION READ WRITE", nullptr},
    {"SET TRANSACTION READ ONLY", s_set_read_only},
    {"SET default_transaction_read_only = on", s_stop_writes},
    {"COMMIT AND CHAIN", s_commit_and_chain},
    {"RESET default_transaction_read_only", s_allow_writes},
    {"SET LOCAL application_name = 'txc:*", nullptr},
    {"SET LOCAL txcoord.branch = *", s_name_branch},
    {"SET LOCAL idle_in_transaction_session_timeout = *", nullptr},
    {"SET txcoord.committed = *", s_set_committed},
    {"LOCK txcoord.enlisted IN ROW EXCLUSIVE MODE", nullptr},
    {"DECLARE txcoord_refusal *", s_declare_cursor},
    {"CLOSE ALL", s_close_cursors},
    {"SHOW role", s_show_role},
    {"SELECT pg_catalog.current_setting('role'), pg_catalog.pg_backend_pid()", s_show_role},

    {"SELECT txcoord.mark_enlisted_branch(*", s_mark},
    {"PREPARE TRANSACTION *", s_prepare},
    {"COMMIT", s_commit},
    {"COMMIT PREPARED *", s_finish},
    {"ROLLBACK PREPARED *", s_finish},
    {"SELECT former, pg_catalog.set_config('role', *", s_take_role},
    {"SELECT CASE WHEN current_user *", s_restore_role},
    {"SET ROLE \"none\"", s_restore_role},

    {"SELECT CASE WHEN pg_catalog.current_setting('txcoord.branch', true) *", s_test_branch},
    {"SELECT CASE WHEN pg_catalog.current_setting('txcoord.committed', true) *", s_test_not_committed},
    {"SELECT pg_catalog.min(gid) FROM pg_catalog.pg_prepared_xacts *", s_find_prepared},
    {"ROLLBACK TO txcoord_own", s_roll_back_to},
    {"ROLLBACK", s_roll_back},
    {}};

static bool s_can_end_failed (const char *sql)
{
    return strncmp (sql, "ROLLBACK", 8) == 0 || strcmp (sql, "COMMIT") == 0 ||
           strncmp (sql, "PREPARE", 7) == 0;
}

void sim_session_pg (sim_query_t *query)
{
    sim_session_t *session = query->session;
    if (session->is_branch && (query->branch->failed || !sim_query_is_active (query)))
        session->state = SIM_SESSION_FAILED; /* A statement of the program has failed. */

    query->reply->tag[0] = '\0';
    if (session->state == SIM_SESSION_FAILED && !s_can_end_failed (query->sql))
        s_fail (query, "25P02", "current transaction is aborted");
    else
        sim_query_dispatch (query, s_rules);
}

txc_sql_reply_t sim_session_pg_commit_by_program (sim_t *sim, sim_branch_t *branch, bool closes_cursors)
{
    sim_trace (sim, branch->holder->name, "sends its own %sCOMMIT of %s",
               closes_cursors ? "CLOSE ALL and " : "", sim_branch_name (branch));
    if (closes_cursors) {
        branch->session.has_cursor = false;
        branch->by_hand = branch->tx->by_hand = branch->by_library = true;
    }

    txc_sql_reply_t reply = {};
    sim_session_pg (&(sim_query_t){
        .sim = sim, .branch = branch, .session = &branch->session, .sql = "COMMIT", .reply = &reply});
    return reply;
}
