/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enlisted branches: the library's scripts on a real connection, and what the agent's plugin sees of them.
 *
 * Most tests run with both kinds of driver: one that takes several statements in a text, and one that does
 * not.
 */
#include "config.h"

#include "pgsql_harness.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/client/tables/session_cache.h"
#include "dialect/pg_sql.h"

/* An application's connection, with its current branch. */
typedef struct app {
    PGconn *pg;
    bool several;
    txc_connection_t connection;
    int round_trips;           /* of the latest script */
    int statements;            /* that the connection has run */
    const char *gtrid, *bqual; /* NULL: those of id */
    branch_t id;
    script_t script;
} app_t;

static session_cache_t *s_cache;

static int s_setup (void **state)
{
    s_cache = session_cache_new();
    fresh_bank (state);
    if (admin_value ("SELECT to_regrole('shop')")[0])
        return 0;
    admin ("CREATE ROLE shop LOGIN", "CREATE ROLE \"ten'ant\\\" ROLE shop", "CREATE ROLE stranger LOGIN",
           "GRANT ALL ON acct TO PUBLIC", NULL);
    admin ("CREATE ROLE plain LOGIN", "GRANT txcoord_bank TO shop, plain", NULL);
    return 0;
}

static int s_teardown (void **state)
{
    session_cache_destroy (&s_cache);
    return nothing_left (state);
}

/* --- the driver ------------------------------------------------------------------- */

static void s_notice (void *arg, const PGresult *notice)
{
    if (strcmp (PQresultErrorField (notice, PG_DIAG_SEVERITY_NONLOCALIZED), "WARNING") == 0 && arg)
        *(int *) arg = 1;
}

static void s_take (PGresult *result, txc_sql_reply_t *reply)
{
    copy_text (reply->sqlstate, sizeof reply->sqlstate, PQresultErrorField (result, PG_DIAG_SQLSTATE));
    copy_text (reply->text, sizeof reply->text, PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY));
    copy_text (reply->tag, sizeof reply->tag, PQcmdStatus (result));
    if (PQntuples (result) == 0)
        return;
    reply->n_values = PQnfields (result) < TXC_SQL_VALUES ? PQnfields (result) : TXC_SQL_VALUES;
    for (int i = 0; i < reply->n_values; i++)
        copy_text (reply->values[i], sizeof reply->values[i], PQgetvalue (result, 0, i));
}

static txc_sql_reply_t s_send (app_t *app, const char *sql)
{
    txc_sql_reply_t reply = {0};
    PQsetNoticeReceiver (app->pg, s_notice, &reply.warned);
    PQsendQuery (app->pg, sql);
    int n = 0;
    for (PGresult *result; (result = PQgetResult (app->pg)) != NULL; n++) {
        s_take (result, &reply);
        PQclear (result);
    }
    PQsetNoticeReceiver (app->pg, s_notice, NULL);
    app->statements += n;
    reply.lost = PQstatus (app->pg) != CONNECTION_OK;
    assert_true (app->several || reply.lost || n == 1);
    return reply;
}

static void s_connect_to (app_t *app, const char *user, const char *database, bool several)
{
    static unsigned number;
    char conninfo[256];
    snprintf (conninfo, sizeof conninfo, "host=%s user=%s dbname=%s", cluster(), user, database);
    *app = (app_t){.pg = PQconnectdb (conninfo),
                   .several = several,
                   .connection = {.dialect = TXC_DIALECT_POSTGRESQL, .session = ++number}};
    assert_int_equal (PQstatus (app->pg), CONNECTION_OK);
    app->connection.session |= (uint64_t) PQbackendPID (app->pg) << 32;
}

static void s_connect (app_t *app, bool several)
{
    s_connect_to (app, "shop", "bank", several);
}

/* The application's own statement, which must succeed.  Returns its first value, until the next call. */
static const char *s_sql (app_t *app, const char *sql)
{
    static txc_sql_reply_t reply;
    reply = s_send (app, sql);
    if (reply.sqlstate[0])
        fail_msg ("%s: %s", sql, reply.text);
    return reply.values[0];
}

static void s_run_step (app_t *app, txc_step_t *step)
{
    char text[2 * SCRIPT_TEXT_SIZE];
    for (int i = 0; i < step->n_sqls && script_ok (&step->reply); app->round_trips++) {
        char *at = stpcpy (text, step->sqls[i++]);
        while (app->several && i < step->n_sqls)
            at = stpcpy (stpcpy (at, "; "), step->sqls[i++]);
        txc_sql_reply_t reply = s_send (app, text);
        if (reply.n_values == 0) {
            reply.n_values = step->reply.n_values;
            memcpy (reply.values, step->reply.values, sizeof reply.values);
        }
        step->reply = reply;
    }
}

static work_status_t s_script (app_t *app, int op, bool is_prepared)
{
    script_t *self = &app->script;
    app->round_trips = 0;
    self->now_ms = self->began_ms + 60000;
    for (script_start (self, (uint8_t) op, is_prepared); self->turn == TURN_STEP; script_next (self))
        s_run_step (app, &self->step);
    session_cache_save (s_cache, self);
    if (self->is_reusable && !self->connection.in_transaction)
        assert_int_equal (PQtransactionStatus (app->pg), PQTRANS_IDLE);
    return (work_status_t) self->done.status;
}

static work_status_t s_try_begin (app_t *app)
{
    identify (&app->id);
    script_t *self = &app->script;
    *self = (script_t){.rm = "bank_pg",
                       .connection = app->connection,
                       .key = app->id.xid.key,
                       .lock = AGENT_LOCK,
                       .proof = proof_of_branch (session_key_of (&app->id.xid.key), app->id.xid.key.n,
                                                 app->id.xid.key.token),
                       .database = (uint64_t) atoll (admin_value (PG_SQL_DATABASE)),
                       .left_ms = 60000};
    copy_text (self->gtrid, sizeof self->gtrid, app->gtrid ? app->gtrid : app->id.gtrid);
    copy_text (self->bqual, sizeof self->bqual, app->bqual ? app->bqual : app->id.bqual);
    session_cache_recall (s_cache, self);
    return s_script (app, SCRIPT_BEGIN, false);
}

static void s_begin (app_t *app)
{
    if (s_try_begin (app) != WORK_OK)
        fail_msg ("begin: %s", app->script.done.error.text);
}

/* The branch did not begin, and has left no transaction. */
static void s_assert_refused (app_t *app, int code, const char *says)
{
    assert_int_equal (s_try_begin (app), WORK_ERROR);
    const errinfo_t *error = &app->script.done.error;
    if (error->code != code || !strstr (error->text, says))
        fail_msg ("%d: %s", error->code, error->text);
    assert_int_equal (PQtransactionStatus (app->pg), PQTRANS_IDLE);
}

static work_status_t s_prepare (app_t *app)
{
    return s_script (app, WORK_PREPARE, false);
}

/* Commits a debit in two phases.  Afterwards the library expects that the next branch writes, too. */
static void s_debit (app_t *app)
{
    s_begin (app);
    s_sql (app, DEBIT);
    assert_int_equal (s_prepare (app), WORK_OK);
    assert_int_equal (s_script (app, WORK_COMMIT, true), WORK_OK);
}

/* A branch can be concluded with a single-statement driver, in two texts, or in one. */
enum { ONE_BY_ONE, IN_TWO_TEXTS, IN_ONE_TEXT, WAYS };

/* Connects, and begins a branch that will be prepared in this way. */
static void s_begin_for (app_t *app, int way)
{
    s_connect (app, way != ONE_BY_ONE);
    if (way == IN_ONE_TEXT)
        s_debit (app);
    admin ("UPDATE acct SET bal = 1000", "DELETE FROM txcoord.branch", NULL);
    s_begin (app);
}

/* --- preparing and committing --------------------------------------------------------- */

static void test_an_enlisted_branch_is_prepared_with_its_marker (void **state)
{
    (void) state;
    static const int round_trips[WAYS] = {2, 2, 1};
    for (int way = 0; way < WAYS; way++) {
        app_t app;
        s_begin_for (&app, way);
        assert_int_equal (app.round_trips, way == ONE_BY_ONE ? 9 : 3 - way);
        s_sql (&app, DEBIT);
        assert_int_equal (s_prepare (&app), WORK_OK);
        assert_int_equal (app.round_trips, round_trips[way]);
        assert_true (app.script.done.marked);
        assert_int_equal (app.script.done.lock, AGENT_LOCK);
        assert_status (settle (&app.id, false), TXC_RM_HELD);
        assert_false (app.script.is_reusable); /* The session has the group's role. */
        script_t prepared = app.script;
        assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_OK);
        assert_int_equal (app.round_trips, 2);
        assert_status (settle (&app.id, false), TXC_RM_OK);
        app.script = prepared;
        assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_ABSENT);
        app.script = prepared;
        assert_int_equal (s_script (&app, WORK_ROLLBACK, true), WORK_ABSENT);
        assert_balance ("995");
        PQfinish (app.pg);
    }
}

/* Seven to begin, the application's statement, the marker, PREPARE, COMMIT PREPARED, and the role.  A session
 * that can take other roles is also asked for its role. */
static void test_an_enlisted_transfer_costs_twelve_statements (void **state)
{
    (void) state;
    for (int i = 0; i < 4; i++) {
        app_t app;
        bool has_other_roles = i >= 2;
        s_connect_to (&app, has_other_roles ? "shop" : "plain", "bank", i % 2);
        s_debit (&app);
        app.statements = 0;
        s_debit (&app);
        assert_int_equal (app.statements, 12 + has_other_roles);
        PQfinish (app.pg);
    }
}

static void *s_debit_in_thread (void *arg)
{
    s_debit (arg);
    return NULL;
}

/* Pools and event loops give a connection to another thread for each transaction. */
static void test_a_connection_is_not_checked_again_in_another_thread (void **state)
{
    (void) state;
    app_t app;
    pthread_t thread;
    s_connect (&app, true);
    s_debit (&app);
    app.statements = 0;
    assert_int_equal (pthread_create (&thread, NULL, s_debit_in_thread, &app), 0);
    assert_int_equal (pthread_join (thread, NULL), 0);
    assert_int_equal (app.statements, 13);
    PQfinish (app.pg);
}

static void test_an_enlisted_one_phase_commit_has_a_marker_unless_it_was_refused (void **state)
{
    (void) state;
    for (int several = 0; several < 2; several++) {
        app_t app;
        s_begin_for (&app, several);
        s_sql (&app, DEBIT);
        assert_int_equal (s_script (&app, WORK_COMMIT_ONE_PHASE, false), WORK_OK);
        assert_int_equal (app.round_trips, several ? 1 : 2);
        s_begin (&app);
        s_sql (&app, DEBIT);
        assert_status (settle (&app.id, true), TXC_RM_ABSENT);
        assert_int_equal (s_script (&app, WORK_COMMIT_ONE_PHASE, false), WORK_ROLLED_BACK);
        assert_int_equal (app.script.done.error.code, TXC_EBRANCH);
        assert_string_equal (app.script.done.error.sqlstate, "");
        assert_string_equal (markers(), "one-phase refused");
        assert_balance ("995");
        PQfinish (app.pg);
    }
}

static void test_an_enlisted_branch_that_only_reads_is_never_prepared_without_a_marker (void **state)
{
    (void) state;
    for (int i = 0; i < 2 * WAYS; i++) {
        app_t app;
        bool declared = i % 2;
        s_begin_for (&app, i / 2);
        s_sql (&app, declared ? "SET TRANSACTION READ ONLY" : "SELECT 1");
        bool in_vain = i / 2 == IN_ONE_TEXT && !declared;
        assert_int_equal (s_prepare (&app), in_vain ? WORK_OK : WORK_READ_ONLY);
        assert_int_equal (s_script (&app, WORK_COMMIT, in_vain), WORK_OK);
        assert_string_equal (markers(), in_vain ? "committed" : "");
        s_begin (&app);
        assert_int_equal (s_prepare (&app), WORK_READ_ONLY);
        assert_int_equal (s_script (&app, WORK_ROLLBACK, false), WORK_ROLLED_BACK);
        PQfinish (app.pg);
    }
}

static void test_an_enlisted_write_before_read_only_is_not_lost_by_a_read_only_vote (void **state)
{
    (void) state;
    for (int way = 0; way < WAYS; way++) {
        app_t app;
        s_begin_for (&app, way);
        s_sql (&app, DEBIT);
        s_sql (&app, "SET TRANSACTION READ ONLY");
        assert_int_equal (s_prepare (&app), WORK_ROLLED_BACK);
        assert_string_equal (app.script.done.error.sqlstate, "25006");
        PQfinish (app.pg);
    }
}

static void test_no_enlisted_branch_commits_where_the_agent_has_lost_its_lock (void **state)
{
    (void) state;
    for (int i = 0; i < 2 * WAYS; i++) {
        app_t app;
        s_begin_for (&app, i / 2);
        s_sql (&app, DEBIT);
        serve (false);
        assert_int_equal (s_script (&app, i % 2 ? WORK_PREPARE : WORK_COMMIT_ONE_PHASE, false),
                          WORK_ROLLED_BACK);
        assert_int_equal (app.script.done.error.code, TXC_EBRANCH);
        assert_string_equal (app.script.done.error.sqlstate, "");
        assert_balance ("1000");
        serve (true);
        PQfinish (app.pg);
    }
}

/* The server may be a former primary, whose data is old. */
static void test_a_reader_fails_on_a_server_without_the_agents_lock (void **state)
{
    (void) state;
    for (int i = 0; i < 4; i++) {
        app_t app;
        s_begin_for (&app, i < 2 ? IN_TWO_TEXTS : IN_ONE_TEXT);
        s_sql (&app, "SET TRANSACTION READ ONLY; SELECT bal FROM acct");
        serve (false);
        work_status_t status = s_script (&app, i % 2 ? WORK_PREPARE : WORK_COMMIT_ONE_PHASE, false);
        serve (true);
        PQfinish (app.pg);
        assert_int_equal (status, WORK_ROLLED_BACK);
        assert_int_equal (app.script.done.error.code, TXC_EBRANCH);
    }
}

static void test_a_failed_statement_or_deferred_constraint_of_an_application_is_a_no (void **state)
{
    (void) state;
    admin ("CREATE TABLE late (k int UNIQUE DEFERRABLE INITIALLY DEFERRED)", "GRANT ALL ON late TO shop",
           NULL);
    static const struct {
        const char *sql, *sqlstate;
        int code;
    } cases[] = {{"SELECT 1 / 0", "25P02", TXC_ERM},
                 {"INSERT INTO late VALUES (1), (1)", "23505", TXC_EBRANCH},
                 {"CREATE TEMP TABLE scratch ()", "0A000", TXC_EBRANCH}};
    for (size_t i = 0; i < WAYS * sizeof cases / sizeof *cases; i++) {
        app_t app;
        s_begin_for (&app, (int) (i % WAYS));
        s_send (&app, cases[i / WAYS].sql);
        assert_int_equal (s_prepare (&app), WORK_ROLLED_BACK);
        assert_int_equal (app.script.done.error.code, cases[i / WAYS].code);
        assert_string_equal (app.script.done.error.sqlstate, cases[i / WAYS].sqlstate);
        assert_int_equal (PQtransactionStatus (app.pg), PQTRANS_IDLE);
        PQfinish (app.pg);
    }
    admin ("DROP TABLE late", NULL);
}

/* --- the application's own SQL ----------------------------------------------------------- */

static void test_the_applications_own_end_of_its_branch_leaves_no_marker_and_is_told (void **state)
{
    (void) state;
    static const struct {
        const char *sql[3], *balance;
        work_status_t status;
        heur_t heur;
    } cases[] = {
        {{"CLOSE ALL", "COMMIT"}, "995", WORK_HEURISTIC, HEUR_MIXED},
        {{"CLOSE ALL", "COMMIT AND CHAIN", DEBIT}, "995", WORK_HEURISTIC, HEUR_MIXED},
        {{"CLOSE ALL", "COMMIT", "RESET ALL"}, "995", WORK_HEURISTIC, HEUR_HAZARD},
        {{"CLOSE ALL", "PREPARE TRANSACTION 'mine'"}, "1000", WORK_HEURISTIC, HEUR_HAZARD},
        {{"ROLLBACK", "BEGIN", DEBIT}, "1000", WORK_HEURISTIC, HEUR_HAZARD},
        {{"ROLLBACK", "BEGIN", "SELECT FROM txcoord.identity, txcoord.enlisted"},
         "1000",
         WORK_HEURISTIC,
         HEUR_HAZARD},
        {{"ROLLBACK", DEBIT}, "995", WORK_HEURISTIC, HEUR_HAZARD},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        for (int way = 0; way < WAYS; way++) {
            app_t app;
            s_begin_for (&app, way);
            s_sql (&app, DEBIT);
            for (int k = 0; k < 3 && cases[i].sql[k]; k++)
                s_sql (&app, cases[i].sql[k]);
            int op = way == IN_TWO_TEXTS ? WORK_COMMIT_ONE_PHASE : WORK_PREPARE;
            assert_int_equal (s_script (&app, op, false), cases[i].status);
            assert_int_equal (app.script.done.heur, cases[i].heur);
            assert_int_equal (app.script.done.error.code, TXC_EREFUSED);
            if (strstr (app.script.done.error.text, "ROLLBACK PREPARED 'mine'"))
                s_sql (&app, "ROLLBACK PREPARED 'mine'");
            assert_int_equal (prepared(), 0);
            assert_balance (cases[i].balance);
            assert_string_equal (markers(), "");
            PQfinish (app.pg);
        }
}

/* A driver returns only 95 bytes of a value, and a gid can have 104. */
static void test_the_applications_own_commit_is_told_also_with_the_longest_gid (void **state)
{
    (void) state;
    app_t app;
    s_connect (&app, true);
    app.gtrid = "txc-00000000000000aa.ffffffffffffffff.ffffffffffffffffp";
    app.bqual = "a_name_with_thirty_one_letters_.ffffffffffffffff";
    s_begin (&app);
    s_sql (&app, DEBIT "; CLOSE ALL; COMMIT AND CHAIN");
    assert_int_equal (s_script (&app, WORK_ROLLBACK, false), WORK_HEURISTIC);
    assert_int_equal (app.script.done.heur, HEUR_MIXED);
    PQfinish (app.pg);
}

/* Pools reset a session between its transactions. */
static void test_a_rollback_in_a_session_that_was_reset_is_no_hazard (void **state)
{
    (void) state;
    for (int several = 0; several < 2; several++) {
        app_t app;
        s_connect (&app, several);
        s_debit (&app);
        s_sql (&app, "DISCARD ALL");
        s_begin (&app);
        s_sql (&app, "RESET ALL");
        assert_int_equal (s_script (&app, WORK_ROLLBACK, false), WORK_ROLLED_BACK);
        PQfinish (app.pg);
    }
}

static void test_a_branch_whose_mark_was_reset_is_known_by_its_lock (void **state)
{
    (void) state;
    for (int way = 0; way < WAYS; way++) {
        app_t app;
        s_begin_for (&app, way);
        s_sql (&app, DEBIT);
        s_sql (&app, "RESET ALL");
        assert_int_equal (s_prepare (&app), WORK_OK);
        assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_OK);
        assert_string_equal (markers(), "committed");
        PQfinish (app.pg);
    }
}

/* The role has no privilege to mark.  Its name needs quotes. */
#define TENANT "\"ten'ant\\\""

static void s_let_agent_commit (app_t *app, const char *role_afterwards)
{
    assert_true (app->script.is_reusable);
    assert_string_equal (s_sql (app, "SELECT current_user"), role_afterwards);
    app->id.conn = recovering();
    assert_status (commit_prepared (&app->id), TXC_RM_OK);
    done (&app->id);
}

static void test_set_role_leaves_a_branch_with_a_marker_that_can_be_finished (void **state)
{
    (void) state;
    for (int way = 0; way < WAYS; way++) {
        app_t app;
        s_begin_for (&app, way);
        for (int is_local = 1; is_local >= 0; is_local--) {
            s_sql (&app, is_local ? "SET LOCAL ROLE " TENANT : "SET ROLE " TENANT);
            s_sql (&app, DEBIT);
            assert_int_equal (s_prepare (&app), WORK_OK);
            assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_OK);
            assert_string_equal (s_sql (&app, "SELECT current_user"), is_local ? "shop" : "ten'ant\\");
            if (is_local)
                s_begin (&app);
        }
        s_debit (&app);
        assert_string_equal (s_sql (&app, "SELECT current_user"), "ten'ant\\");
        assert_string_equal (markers(), "committed committed committed");
        PQfinish (app.pg);
    }
}

/* Commits a debit with this role, which the session must keep.  Returns the round trips after the prepare. */
static int s_debit_as (app_t *app, const char *role, const char *current_user)
{
    char sql[64];
    snprintf (sql, sizeof sql, "SET ROLE %s", role);
    s_sql (app, sql);
    s_debit (app);
    int round_trips = app->round_trips;
    assert_string_equal (s_sql (app, "SELECT current_user"), current_user);
    return round_trips;
}

static void test_a_role_that_is_taken_between_two_branches_stays (void **state)
{
    (void) state;
    app_t app;
    s_connect (&app, true);
    assert_int_equal (s_debit_as (&app, "NONE", "shop"), 2);
    assert_int_equal (s_debit_as (&app, TENANT, "ten'ant\\"), 2);
    PQfinish (app.pg);

    /* The check has found no role to take, and the grant comes later. */
    s_connect_to (&app, "plain", "bank", true);
    assert_int_equal (s_debit_as (&app, "NONE", "plain"), 2);
    admin ("GRANT " TENANT " TO plain", NULL);
    s_debit_as (&app, TENANT, "ten'ant\\");
    admin ("REVOKE " TENANT " FROM plain", NULL);
    PQfinish (app.pg);

    /* A program has a use for the owner's role if that has rights of its own. */
    admin ("GRANT SELECT ON acct TO txcoord_bank", NULL);
    s_connect_to (&app, "plain", "bank", true);
    assert_int_equal (s_debit_as (&app, "NONE", "plain"), 2);
    assert_int_equal (s_debit_as (&app, "txcoord_bank", "txcoord_bank"), 1);
    admin ("REVOKE SELECT ON acct FROM txcoord_bank", NULL);
    PQfinish (app.pg);
}

/* Either the library does not learn the decision, or the driver's pid shows a pooler. */
static void test_a_branch_that_is_left_to_the_agent_leaves_no_role (void **state)
{
    (void) state;
    for (unsigned is_pooled = 0; is_pooled < 2; is_pooled++) {
        app_t app;
        s_connect (&app, true);
        app.connection.session += (uint64_t) is_pooled << 32;
        s_begin (&app);
        s_sql (&app, DEBIT);
        assert_int_equal (s_prepare (&app), WORK_OK);
        assert_string_equal (s_sql (&app, "SELECT current_user"), is_pooled ? "shop" : "txcoord_bank");
        s_script (&app, is_pooled ? WORK_COMMIT : SCRIPT_RESTORE, is_pooled);
        assert_int_equal (app.round_trips, !is_pooled);
        s_let_agent_commit (&app, "shop");
        PQfinish (app.pg);
    }
}

/* Fills the schema trap with failing twins of the catalog's functions and types that our functions mention,
 * and of the operators of their types. */
static const char s_traps[] =
    "DO $$DECLARE sql text; fails text := ' LANGUAGE plpgsql AS $f$BEGIN RAISE ''trapped''; END$f$';"
    " BEGIN CREATE SCHEMA trap; GRANT USAGE ON SCHEMA trap TO PUBLIC; FOR sql IN"
    " WITH words AS (SELECT regexp_split_to_table(lower(prosrc), '\\W+') FROM pg_proc"
    "  WHERE pronamespace = 'txcoord'::regnamespace),"
    " operators AS (SELECT * FROM pg_operator"
    "  WHERE ARRAY[oprleft, oprright]::regtype[] <@ '{text,name,bool,int4,int8,numeric}')"
    " SELECT format('CREATE FUNCTION trap.%I(%s) RETURNS %s', proname, oidvectortypes(proargtypes),"
    "  prorettype::regtype) || fails FROM pg_proc WHERE proname::text IN (TABLE words)"
    "  AND pronamespace = 'pg_catalog'::regnamespace AND oidvectortypes(proargtypes) !~ 'any|internal'"
    " UNION ALL SELECT format('CREATE DOMAIN trap.%I AS %s CHECK (false)', typname, oid::regtype) FROM "
    "pg_type"
    "  WHERE typname::text IN (TABLE words) AND typtype = 'b'"
    " UNION ALL SELECT format('CREATE FUNCTION trap.o%1$s(%2$s, %3$s) RETURNS %4$s %5$s;"
    "  CREATE OPERATOR trap.%6$s (FUNCTION = trap.o%1$s, LEFTARG = %2$s, RIGHTARG = %3$s)', oid,"
    "  oprleft::regtype, oprright::regtype, oprresult::regtype, fails, oprname) FROM operators"
    " LOOP EXECUTE sql; END LOOP; END$$";

/* txcoord.mark has the administrator's privileges, and its caller's search_path. */
static void test_the_functions_that_mark_use_nothing_from_the_callers_search_path (void **state)
{
    (void) state;
    static const char path[] = "SET LOCAL search_path = trap, pg_catalog";
    admin (s_traps, NULL);
    /* A function looks up its variables' types once in a session, so this is each session's first call. */
    for (int writes = 0; writes < 2; writes++) {
        app_t app;
        s_begin_for (&app, IN_TWO_TEXTS);
        app.script.pg.habit = HABIT_WRITES;
        s_sql (&app, writes ? DEBIT "; RESET ALL" : "SET LOCAL ROLE " TENANT);
        s_sql (&app, path);
        assert_int_equal (s_prepare (&app), WORK_OK);
        assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_OK);
        PQfinish (app.pg);
    }
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (run (&b, path), TXC_RM_OK);
    assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    done (&b);
    admin ("DROP SCHEMA trap CASCADE", NULL);
}

/* --- beginning ------------------------------------------------------------------------------ */

static void test_a_connection_that_the_agent_could_not_recover_is_not_enlisted (void **state)
{
    (void) state;
    for (int several = 0; several < 2; several++) {
        app_t app;
        s_connect_to (&app, "stranger", "bank", several);
        s_assert_refused (&app, TXC_ECONFIG, "GRANT \"txcoord_bank\" TO \"stranger\"");
        PQfinish (app.pg);
        s_connect_to (&app, "postgres", "bank", several);
        s_sql (&app, "SET SESSION AUTHORIZATION shop");
        s_assert_refused (&app, TXC_EPERM, "superuser");
        PQfinish (app.pg);
    }
}

static void test_another_database_is_told_from_an_agent_that_is_away (void **state)
{
    (void) state;
    install ("postgres", "postgres", "");
    for (int i = 0; i < 2; i++) {
        app_t app;
        for (int installed = 0; installed < 2; installed++) {
            s_connect_to (&app, "shop", installed ? "postgres" : "template1", i);
            s_assert_refused (&app, TXC_EINVAL, "another database");
            PQfinish (app.pg);
        }
        s_connect (&app, i);
        for (int checked = 0; checked < 2; checked++) {
            serve (false);
            if (checked) { /* the cached check lets one branch begin, which cannot commit */
                s_begin (&app);
                assert_int_equal (s_prepare (&app), WORK_ROLLED_BACK);
            }
            s_assert_refused (&app, TXC_ENOTREADY, "does not serve");
            serve (true);
            s_debit (&app);
            assert_status (settle (&app.id, false), TXC_RM_OK);
        }
        PQfinish (app.pg);
    }
}

static void test_a_transaction_of_the_application_is_neither_taken_nor_ended (void **state)
{
    (void) state;
    for (int i = 0; i < 4; i++) {
        app_t app;
        s_connect (&app, i % 2);
        if (i >= 2)
            s_debit (&app);
        s_sql (&app, "BEGIN");
        s_sql (&app, DEBIT);
        /* If the driver does not tell of the transaction, the server fails it. */
        for (int tells = 1; tells >= 0; tells--) {
            app.connection.in_transaction = tells;
            assert_int_equal (s_try_begin (&app), WORK_ERROR);
            assert_int_equal (app.script.done.error.code, TXC_EPROTO);
            assert_int_equal (PQtransactionStatus (app.pg), tells ? PQTRANS_INTRANS : PQTRANS_INERROR);
        }
        PQfinish (app.pg);
    }
}

static void test_an_idle_session_outlives_its_transaction_by_ten_seconds (void **state)
{
    (void) state;
    app_t app;
    s_connect (&app, true);
    s_begin (&app);
    assert_int_equal (strncmp (s_sql (&app, "SHOW application_name"), "txc:", 4), 0);
    assert_string_equal (s_sql (&app, "SHOW idle_in_transaction_session_timeout"), "70s");
    assert_int_equal (s_script (&app, WORK_ROLLBACK, false), WORK_ROLLED_BACK);
    app.script.left_ms = UINT32_MAX; /* more than the server takes */
    app.script.connection.isolation = TXC_ISOLATION_SERIALIZABLE;
    assert_int_equal (s_script (&app, SCRIPT_BEGIN, false), WORK_OK);
    assert_string_equal (s_sql (&app, "SHOW idle_in_transaction_session_timeout"), "2147483647ms");
    assert_string_equal (s_sql (&app, "SHOW transaction_isolation"), "serializable");
    assert_int_equal (s_script (&app, WORK_ROLLBACK, false), WORK_ROLLED_BACK);
    s_sql (&app, "SET idle_in_transaction_session_timeout = '5min'");
    app.connection.session = 0; /* only the check of a session reads its limit */
    s_begin (&app);
    assert_string_equal (s_sql (&app, "SHOW idle_in_transaction_session_timeout"), "5min");
    PQfinish (app.pg);
}

static void test_a_branch_fails_if_it_may_have_missed_the_rows_of_a_locked_table (void **state)
{
    (void) state;
    static const char update[] = "UPDATE acct SET bal = 7";
    static const struct {
        txc_isolation_t isolation;
        const char *other, *own, *says; /* says: NULL if the branch commits */
    } cases[] = {
        {TXC_ISOLATION_REPEATABLE_READ, update, "LOCK acct IN SHARE MODE",
         "only at the level READ COMMITTED"},
        {TXC_ISOLATION_REPEATABLE_READ, update, "LOCK acct; CLOSE ALL", "only at the level READ COMMITTED"},
        {TXC_ISOLATION_REPEATABLE_READ, update, "SAVEPOINT a; LOCK acct; RELEASE a",
         "locked the table public.acct"},
        {TXC_ISOLATION_REPEATABLE_READ, "CLUSTER acct USING acct_pkey", "LOCK acct IN ACCESS SHARE MODE",
         "rewritten"},
        {TXC_ISOLATION_REPEATABLE_READ, update, "CREATE TEMPORARY TABLE mine (i int) ON COMMIT DROP", NULL},
        {TXC_ISOLATION_REPEATABLE_READ, update, "SELECT FROM acct", NULL},
        {TXC_ISOLATION_READ_COMMITTED, update, "LOCK acct", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        app_t app;
        s_connect (&app, true);
        app.connection.isolation = cases[i].isolation;
        s_begin (&app);
        admin (cases[i].other, NULL);
        s_sql (&app, cases[i].own);
        assert_int_equal (s_script (&app, WORK_COMMIT_ONE_PHASE, false),
                          cases[i].says ? WORK_ROLLED_BACK : WORK_OK);
        if (cases[i].says) {
            assert_string_equal (app.script.done.error.sqlstate, "40001");
            assert_non_null (strstr (app.script.done.error.text, cases[i].says));
        }
        PQfinish (app.pg);
    }
}

static void test_a_branch_begins_with_the_defaults_of_its_driver (void **state)
{
    (void) state;
    app_t app;
    s_connect (&app, true);
    app.connection.isolation = TXC_ISOLATION_SERIALIZABLE;
    app.connection.read_only = app.connection.deferrable = 1;
    s_begin (&app);
    assert_string_equal (s_sql (&app, "SHOW transaction_isolation"), "serializable");
    assert_string_equal (s_sql (&app, "SHOW transaction_read_only"), "on");
    assert_string_equal (s_sql (&app, "SHOW transaction_deferrable"), "on");
    assert_int_equal (s_prepare (&app), WORK_READ_ONLY);
    assert_int_equal (s_script (&app, WORK_COMMIT, false), WORK_OK);
    PQfinish (app.pg);
}

/* --- the agent and the application's session --------------------------------------------------- */

typedef struct sessions {
    int n;
    txc_rm_session_t last;
} sessions_t;

static void s_found (void *arg, const txc_rm_session_t *session)
{
    sessions_t *sessions = arg;
    sessions->n++;
    sessions->last = *session;
}

static sessions_t s_sessions (uint64_t key)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_error_t error;
    sessions_t sessions = {0};
    assert_status (plugin->sessions->list_sessions (conn, key, s_found, &sessions, &error), TXC_RM_OK);
    plugin->connection->disconnect (&conn);
    return sessions;
}

static txc_rm_status_t s_end_session (branch_t *b)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_status_t status = plugin->sessions->end_session (conn, &b->xid, false, &b->error);
    plugin->connection->disconnect (&conn);
    return status;
}

static void test_the_agent_finds_and_ends_the_session_of_an_open_branch (void **state)
{
    (void) state;
    app_t app;
    s_begin_for (&app, IN_TWO_TEXTS);
    s_sql (&app, DEBIT);
    s_sql (&app, "SAVEPOINT s");
    /* A failure inside a savepoint leaves the branch's locks and the session's name in place. */
    s_send (&app, "SELECT 1 / 0");
    sessions_t sessions = s_sessions (RM_KEY);
    assert_int_equal (sessions.n, 1);
    assert_int_equal (sessions.last.session, PQbackendPID (app.pg));
    assert_int_equal (sessions.last.key.n, app.id.xid.key.n);
    assert_int_equal (sessions.last.key.token, app.id.xid.key.token);
    assert_int_equal (s_sessions (RM_KEY + 1).n, 0);
    assert_status (s_end_session (&app.id), TXC_RM_OK);
    assert_non_null (strstr (app.id.error.text, "process"));
    admin ("SELECT FROM acct FOR UPDATE NOWAIT", NULL);
    assert_int_equal (s_prepare (&app), WORK_LOST);
    PQfinish (app.pg);
}

static void test_a_session_with_another_transaction_is_not_taken_for_the_branch (void **state)
{
    (void) state;
    app_t app;
    s_begin_for (&app, IN_TWO_TEXTS);
    s_sql (&app, "SELECT pg_advisory_lock(5)");
    s_sql (&app, "CLOSE ALL; COMMIT AND CHAIN");
    assert_int_equal (s_sessions (RM_KEY).n, 0);
    assert_status (s_end_session (&app.id), TXC_RM_OK);
    assert_string_equal (app.id.error.text, "");
    s_sql (&app, "ROLLBACK");
    s_begin (&app);
    s_sql (&app, DEBIT);
    assert_int_equal (s_prepare (&app), WORK_OK);
    assert_int_equal (s_sessions (RM_KEY).n, 0);
    assert_status (s_end_session (&app.id), TXC_RM_OK);
    assert_int_equal (s_script (&app, WORK_ROLLBACK, true), WORK_OK);
    PQfinish (app.pg);
}

static void *s_conclude (void *arg)
{
    app_t *app = arg;
    s_script (app, app->script.op, false);
    return NULL;
}

static void test_a_session_is_not_ended_in_the_middle_of_its_prepare_or_commit (void **state)
{
    (void) state;
    for (int i = 0; i < 2 * WAYS; i++) {
        app_t app;
        pthread_t thread;
        s_begin_for (&app, i / 2);
        s_sql (&app, DEBIT);
        await_standby (true);
        app.script.op = i % 2 ? WORK_PREPARE : WORK_COMMIT_ONE_PHASE;
        assert_int_equal (pthread_create (&thread, NULL, s_conclude, &app), 0);
        admin_wait ("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1");
        assert_status (s_end_session (&app.id), TXC_RM_RETRY);
        /* With `refuse`, this call would also wait for the standby whenever it happens to prune a page. */
        assert_status (settle (&app.id, false), TXC_RM_HELD);
        await_standby (false);
        assert_int_equal (pthread_join (thread, NULL), 0);
        assert_int_equal (app.script.done.status, WORK_OK);
        if (i % 2)
            assert_int_equal (s_script (&app, WORK_ROLLBACK, true), WORK_OK);
        PQfinish (app.pg);
    }
}

/* The application lowers its settings in the session, and again in a deferred trigger. */
static void s_debit_carelessly (app_t *app)
{
    s_sql (app, DEBIT);
    s_sql (app, "INSERT INTO careless VALUES (1)");
    s_sql (app, "SET synchronous_commit = off");
    s_sql (app, "SET client_min_messages = error");
}

static void *s_settle (void *arg)
{
    static txc_rm_status_t status;
    status = settle (arg, false);
    return &status;
}

/* Checks that the agent does not report the commit of this branch while the standby lacks the commit. */
static void s_assert_unconfirmed (branch_t *id)
{
    pthread_t thread;
    void *status;
    assert_int_equal (pthread_create (&thread, NULL, s_settle, id), 0);
    cancel_wait_for_standby();
    assert_int_equal (pthread_join (thread, &status), 0);
    assert_status (*(txc_rm_status_t *) status, TXC_RM_RETRY);
}

static void test_no_setting_of_an_application_spares_its_branch_the_standby (void **state)
{
    (void) state;
    admin ("CREATE TABLE careless (k int)", "GRANT ALL ON careless TO shop",
           "CREATE FUNCTION hurry() RETURNS trigger LANGUAGE plpgsql"
           " AS 'BEGIN SET LOCAL synchronous_commit = local; RETURN NULL; END'",
           "CREATE CONSTRAINT TRIGGER hurry AFTER INSERT ON careless INITIALLY DEFERRED FOR EACH ROW"
           " EXECUTE FUNCTION hurry()",
           NULL);
    for (int i = 0; i < 2 * WAYS; i++) {
        bool prepares = i % 2 == 0;
        app_t app;
        pthread_t thread;
        s_begin_for (&app, i / 2);
        s_debit_carelessly (&app);
        await_standby (true);
        app.script.op = prepares ? WORK_PREPARE : WORK_COMMIT_ONE_PHASE;
        assert_int_equal (pthread_create (&thread, NULL, s_conclude, &app), 0);
        cancel_wait_for_standby();
        assert_int_equal (pthread_join (thread, NULL), 0);
        assert_int_equal (app.script.done.status, prepares ? WORK_OK : WORK_LOST);
        assert_int_equal (app.script.done.must_roll_back, prepares);
        if (!prepares)
            s_assert_unconfirmed (&app.id);
        await_standby (false);
        if (prepares)
            assert_int_equal (s_script (&app, WORK_ROLLBACK, true), WORK_OK);
        assert_status (settle (&app.id, false), prepares ? TXC_RM_ABSENT : TXC_RM_ALONE);
        assert_string_equal (s_sql (&app, "SHOW synchronous_commit"), "off");
        PQfinish (app.pg);
    }
    admin ("DROP TABLE careless", "DROP FUNCTION hurry", NULL);
}

static void test_the_statements_that_mark_raise_synchronous_commit_and_never_lower_it (void **state)
{
    (void) state;
    static const struct {
        const char *of_role, *of_branch, *wanted;
    } cases[] = {{"off", "DEFAULT", "on"},
                 {"on", "local", "on"},
                 {"remote_write", "DEFAULT", "on"},
                 {"off", "remote_apply", "remote_apply"},
                 {"remote_apply", "off", "remote_apply"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char role[128];
        snprintf (role, sizeof role, "shop options=--synchronous_commit=%s", cases[i].of_role);
        app_t app;
        s_connect_to (&app, role, "bank", false);
        pg_sql_branch_t branch = {
            .gid = "g:b", .key = {.mode = 'p'}, .lock = AGENT_LOCK, .owner = "txcoord_bank"};
        branch.proof = proof_of_branch (session_key_of (&branch.key), branch.key.n, branch.key.token);
        pg_sql_t begin = {0}, mark = {0};
        pg_sql_begin (&begin, &branch, &app.connection, 60000);
        pg_sql_add (&mark, "SET LOCAL synchronous_commit = %s", cases[i].of_branch);
        pg_sql_mark (&mark, &branch, PG_SQL_ALWAYS);
        for (int k = 0; k < begin.n + mark.n; k++)
            s_sql (&app, k < begin.n ? begin.statements[k] : mark.statements[k - begin.n]);
        assert_string_equal (s_sql (&app, "SHOW synchronous_commit"), cases[i].wanted);
        s_sql (&app, "ROLLBACK");
        PQfinish (app.pg);
    }
}

/* A deferred constraint can wait for a lock during PREPARE, and so be part of a deadlock across databases.
 * Only ending the session resolves such a deadlock. */
static void test_a_session_is_ended_while_a_deferred_constraint_waits_for_a_lock (void **state)
{
    (void) state;
    admin ("CREATE TABLE late (k int UNIQUE DEFERRABLE INITIALLY DEFERRED)", "GRANT ALL ON late TO shop",
           NULL);
    app_t app, other;
    pthread_t thread;
    s_connect (&other, true);
    s_sql (&other, "BEGIN; INSERT INTO late VALUES (1)");
    s_begin_for (&app, IN_ONE_TEXT);
    s_sql (&app, "INSERT INTO late VALUES (1)");
    app.script.op = WORK_PREPARE;
    assert_int_equal (pthread_create (&thread, NULL, s_conclude, &app), 0);
    admin_wait ("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'", "1");
    assert_status (s_end_session (&app.id), TXC_RM_OK);
    assert_int_equal (pthread_join (thread, NULL), 0);
    assert_int_equal (app.script.done.status, WORK_LOST);
    PQfinish (app.pg);
    PQfinish (other.pg);
    admin ("DROP TABLE late", NULL);
}

const struct CMUnitTest pgsql_enlisted_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)
    TEST (test_an_enlisted_branch_is_prepared_with_its_marker),
    TEST (test_an_enlisted_transfer_costs_twelve_statements),
    TEST (test_a_connection_is_not_checked_again_in_another_thread),
    TEST (test_an_enlisted_one_phase_commit_has_a_marker_unless_it_was_refused),
    TEST (test_an_enlisted_branch_that_only_reads_is_never_prepared_without_a_marker),
    TEST (test_an_enlisted_write_before_read_only_is_not_lost_by_a_read_only_vote),
    TEST (test_no_enlisted_branch_commits_where_the_agent_has_lost_its_lock),
    TEST (test_a_reader_fails_on_a_server_without_the_agents_lock),
    TEST (test_a_failed_statement_or_deferred_constraint_of_an_application_is_a_no),
    TEST (test_the_applications_own_end_of_its_branch_leaves_no_marker_and_is_told),
    TEST (test_the_applications_own_commit_is_told_also_with_the_longest_gid),
    TEST (test_a_rollback_in_a_session_that_was_reset_is_no_hazard),
    TEST (test_a_branch_whose_mark_was_reset_is_known_by_its_lock),
    TEST (test_a_branch_that_is_left_to_the_agent_leaves_no_role),
    TEST (test_set_role_leaves_a_branch_with_a_marker_that_can_be_finished),
    TEST (test_a_role_that_is_taken_between_two_branches_stays),
    TEST (test_the_functions_that_mark_use_nothing_from_the_callers_search_path),
    TEST (test_a_connection_that_the_agent_could_not_recover_is_not_enlisted),
    TEST (test_another_database_is_told_from_an_agent_that_is_away),
    TEST (test_a_transaction_of_the_application_is_neither_taken_nor_ended),
    TEST (test_an_idle_session_outlives_its_transaction_by_ten_seconds),
    TEST (test_a_branch_fails_if_it_may_have_missed_the_rows_of_a_locked_table),
    TEST (test_a_branch_begins_with_the_defaults_of_its_driver),
    TEST (test_the_agent_finds_and_ends_the_session_of_an_open_branch),
    TEST (test_a_session_with_another_transaction_is_not_taken_for_the_branch),
    TEST (test_a_session_is_not_ended_in_the_middle_of_its_prepare_or_commit),
    TEST (test_no_setting_of_an_application_spares_its_branch_the_standby),
    TEST (test_the_statements_that_mark_raise_synchronous_commit_and_never_lower_it),
    TEST (test_a_session_is_ended_while_a_deferred_constraint_waits_for_a_lock),
};
const size_t pgsql_enlisted_count = sizeof pgsql_enlisted_tests / sizeof pgsql_enlisted_tests[0];
