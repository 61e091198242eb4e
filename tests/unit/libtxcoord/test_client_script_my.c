/* The library's SQL for enlisted branches in MariaDB and MySQL, with the replies that a real server gives
 * only rarely.  tests/plugins/mysql/my_enlisted.c runs the same scripts on a server. */
#include "../test.h"

#include "libtxcoord/enlist/enlisted.h"

#define XID       "X'67',X'62',1"
#define START     "XA START " XID
#define END       "XA END " XID
#define PREPARE   "XA PREPARE " XID
#define COMMIT    "XA COMMIT " XID
#define ONE_PHASE "XA COMMIT " XID " ONE PHASE"
#define ROLLBACK  "XA ROLLBACK " XID
#define SERVER    "SELECT IS_USED_LOCK('txcoord.77') IS NOT NULL, _utf8mb4 X'"
#define MARK      "CALL `bank`.txcoord_mark("
#define CHANGE    "CALL `bank`.txcoord_one_phase("
#define JOINED    "BEGIN NOT ATOMIC "

static enlisted_t s_new (bool mariadb)
{
    return (enlisted_t){.driver = {.dialect = TXC_DIALECT_MARIADB},
                        .rm = "bank",
                        .name = XID,
                        .key = {UINT64_MAX, 2, 3, 4, 'p'},
                        .lock = 77,
                        .database = 9,
                        .markers = true,
                        .my = {.schema = "`bank`", .joins = mariadb}};
}

static void s_run (enlisted_t *self, int op, bool prepared)
{
    script_begin (self, (uint8_t) op, prepared);
}

/* The statement that is due begins with sql, and gets this reply. */
static void s_reply (enlisted_t *self, const char *sql, txc_sql_reply_t reply)
{
    assert_false (self->over);
    if (strncmp (self->sql, sql, strlen (sql)) != 0)
        fail_msg ("the statement is '%s', not '%s'", self->sql, sql);
    script_next (self, &reply);
}

static void s_ok (enlisted_t *self, const char *sql)
{
    s_reply (self, sql, (txc_sql_reply_t){0});
}

static void s_error (enlisted_t *self, const char *sql, int native)
{
    s_reply (self, sql, (txc_sql_reply_t){.native = native, .sqlstate = "HY000", .text = "as the test says"});
}

static void s_lost (enlisted_t *self, const char *sql)
{
    s_reply (self, sql, (txc_sql_reply_t){.lost = 1});
}

static void s_served (enlisted_t *self, bool is_served)
{
    s_reply (self, SERVER, (txc_sql_reply_t){.n_values = 1, .values[0][0] = is_served ? '1' : '0'});
}

static void s_over (const enlisted_t *self, work_status_t status)
{
    assert_true (self->over);
    assert_int_equal (self->done.status, status);
}

static enlisted_t s_begun (bool mariadb)
{
    enlisted_t self = s_new (mariadb);
    s_run (&self, SCRIPT_BEGIN, false);
    if (!mariadb)
        s_ok (&self, START);
    s_ok (&self, mariadb ? JOINED START "; " MARK : MARK);
    s_over (&self, WORK_OK);
    return self;
}

/* --- beginning ------------------------------------------------------------------------------- */

static void mariadb_begins_with_one_statement (void **state)
{
    (void) state;
    char sql[256];
    enlisted_t self = s_new (true);
    self.isolation = TXC_ISOLATION_SERIALIZABLE;
    snprintf (sql, sizeof sql,
              JOINED "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; " START "; " MARK
                     "%d,77,-1,2,3,4,'p',0); END",
              (int) self.database);
    s_run (&self, SCRIPT_BEGIN, false);
    s_ok (&self, sql);
    s_over (&self, WORK_OK);
}

static void branch_without_markers_needs_the_agents_lock (void **state)
{
    (void) state;
    enlisted_t self = s_new (true);
    self.markers = false;
    s_run (&self, SCRIPT_BEGIN, false);
    s_ok (&self, START);
    s_served (&self, false);
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_ENOTREADY);
    s_run (&self, SCRIPT_BEGIN, false);
    s_ok (&self, START);
    s_served (&self, true);
    s_over (&self, WORK_OK);
}

static void missing_procedure_is_told_from_a_wrong_server (void **state)
{
    (void) state;
    for (int is_served = 0; is_served < 2; is_served++) {
        enlisted_t self = s_new (true);
        s_run (&self, SCRIPT_BEGIN, false);
        s_error (&self, JOINED START, 1305);
        s_served (&self, is_served);
        s_ok (&self, END);
        s_ok (&self, ROLLBACK);
        s_over (&self, WORK_ERROR);
        assert_int_equal (self.done.error.code, is_served ? TXC_ECONFIG : TXC_EINVAL);
    }
}

static void directory_of_version_0_3_is_refused_before_any_statement (void **state)
{
    (void) state;
    enlisted_t self = s_new (false);
    my_sql_quote_schema ("", self.my.schema);
    s_run (&self, SCRIPT_BEGIN, false);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_EINVAL);
    assert_non_null (strstr (self.done.error.text, "upgrade the daemons before the programs"));
    self.markers = false; /* such a branch calls no procedure */
    s_run (&self, SCRIPT_BEGIN, false);
    s_ok (&self, START);
    s_served (&self, true);
    s_over (&self, WORK_OK);
}

static void database_is_respelled_only_once (void **state)
{
    (void) state;
    enlisted_t self = s_new (true);
    my_sql_quote_schema ("\xc3\xa4", self.my.schema);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1305);
    s_reply (&self, SERVER "60c3a460'", (txc_sql_reply_t){.n_values = 2, .values = {"1", "`\xe4`"}});
    s_error (&self, "CALL `\xe4`.txcoord_mark(", 1305);
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_ECONFIG);
}

static void database_that_moved_to_mysql_gets_single_statements (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1064);
    s_ok (&self, START);
    s_ok (&self, MARK);
    s_over (&self, WORK_OK);
}

static void transaction_of_the_application_is_not_rolled_back (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1400);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_EPROTO);
}

static void branch_does_not_stay_open_without_its_marker (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1205);
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.native, 1205);
}

/* --- preparing ------------------------------------------------------------------------------- */

static void vote_names_the_lock_that_was_tested (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    self.lock = 78;
    s_run (&self, WORK_PREPARE, false);
    s_ok (&self, JOINED END "; " PREPARE "; END");
    s_over (&self, WORK_OK);
    assert_true (self.done.marked);
    assert_int_equal (self.done.lock, 77);
}

static void failed_branch_is_never_prepared (void **state)
{
    (void) state;
    enlisted_t self = s_begun (false);
    self.failed = true;
    s_run (&self, WORK_PREPARE, false);
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_over (&self, WORK_ROLLED_BACK);
    self.failed = false;
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, END, 1399); /* after a deadlock, for example */
    s_error (&self, END, 1399);
    s_ok (&self, ROLLBACK);
    s_over (&self, WORK_ROLLED_BACK);
}

static void failed_statement_does_not_hide_an_ended_branch (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    self.failed = true;
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_over (&self, WORK_HEURISTIC);
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, END, 1399);
    s_ok (&self, ROLLBACK); /* the server keeps the branch of a deadlock's victim */
    s_over (&self, WORK_ROLLED_BACK);
}

static void refused_rollback_is_not_a_no (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, JOINED END, 1317);
    for (int i = 0; i < 3; i++) {
        s_error (&self, END, 1399);
        s_error (&self, ROLLBACK, 1317);
    }
    s_over (&self, WORK_LOST);
}

/* --- one phase ------------------------------------------------------------------------------- */

static void mysql_does_not_commit_after_its_marker_has_failed (void **state)
{
    (void) state;
    enlisted_t self = s_begun (false);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, CHANGE, 1317);
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_over (&self, WORK_ROLLED_BACK);
}

static void lost_connection_is_unknown_only_after_the_commit_was_sent (void **state)
{
    (void) state;
    enlisted_t self = s_begun (false);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_ok (&self, CHANGE);
    s_lost (&self, END);
    s_over (&self, WORK_ERROR);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_ok (&self, CHANGE);
    s_ok (&self, END);
    s_lost (&self, ONE_PHASE);
    s_over (&self, WORK_LOST);
    self = s_begun (true);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_lost (&self, JOINED CHANGE);
    s_over (&self, WORK_LOST);
    /* The application has ended the branch, and may have committed it. */
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, JOINED CHANGE, 1397);
    s_lost (&self, END);
    s_over (&self, WORK_LOST);
}

static void s_warning (enlisted_t *self, const char *sql, const char *number)
{
    txc_sql_reply_t reply = {.n_values = 3, .values[0] = "Error"};
    strcpy (reply.values[1], number);
    s_reply (self, sql, reply);
}

static void killed_one_phase_commit_is_not_called_rolled_back (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, JOINED CHANGE, 1317);
    s_warning (&self, "SHOW WARNINGS LIMIT 0, 1", "1317");
    s_ok (&self, "SHOW WARNINGS LIMIT 1, 1");
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_over (&self, WORK_LOST);
}

/* The marker's UPDATE has failed, because a backup locks the server. */
static void branch_that_is_still_active_was_not_committed (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, JOINED CHANGE, 1205);
    s_ok (&self, "SHOW WARNINGS LIMIT 0, 1");
    s_ok (&self, END);
    s_lost (&self, ROLLBACK);
    s_over (&self, WORK_ERROR);
}

static void one_phase_commit_is_a_no_if_the_server_says_rolled_back (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, JOINED CHANGE, 1205);
    s_warning (&self, "SHOW WARNINGS LIMIT 0, 1", "1205");
    s_warning (&self, "SHOW WARNINGS LIMIT 1, 1", "1402");
    s_over (&self, WORK_ROLLED_BACK);
    assert_int_equal (self.done.error.native, 1205);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, JOINED CHANGE, 1402);
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_over (&self, WORK_ROLLED_BACK);
}

/* --- finishing ------------------------------------------------------------------------------- */

static void commit_that_is_answered_rolled_back_is_no_commit (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_COMMIT, true);
    s_error (&self, COMMIT, 1402);
    s_over (&self, WORK_ABSENT);
    s_run (&self, WORK_ROLLBACK, true);
    s_error (&self, ROLLBACK, 1402);
    s_over (&self, WORK_OK);
}

/* A rollback that is killed in its last moment is done, so the next try finds no branch. */
static void only_the_first_rollback_shows_a_hazard (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_ROLLBACK, false);
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_over (&self, WORK_HEURISTIC);
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    s_run (&self, WORK_ROLLBACK, false);
    s_ok (&self, END);
    s_error (&self, ROLLBACK, 1317);
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_over (&self, WORK_OK);
}

static void killed_commit_is_left_to_the_marker (void **state)
{
    (void) state;
    enlisted_t self = s_begun (true);
    s_run (&self, WORK_COMMIT, true);
    s_error (&self, COMMIT, 1317);
    s_error (&self, COMMIT, 1397);
    s_over (&self, WORK_ABSENT);
}

static void lost_connection_is_never_an_outcome (void **state)
{
    (void) state;
    static const struct {
        int op;
        bool prepared;
    } scripts[] = {{SCRIPT_BEGIN, false}, {WORK_PREPARE, false},  {WORK_COMMIT, false},
                   {WORK_COMMIT, true},   {WORK_ROLLBACK, false}, {WORK_ROLLBACK, true}};
    for (size_t i = 0; i < sizeof scripts / sizeof *scripts; i++) {
        enlisted_t self = s_begun (true);
        s_run (&self, scripts[i].op, scripts[i].prepared);
        s_lost (&self, "");
        s_over (&self, WORK_LOST);
        assert_int_equal (self.done.error.code, TXC_ERMFAIL);
    }
}

/* The client library says "Commands out of sync", and sends nothing. */
static void unread_result_is_no_lost_connection (void **state)
{
    (void) state;
    txc_sql_reply_t reply = {.lost = 1, .native = 2014};
    enlisted_t self = s_new (false);
    s_run (&self, SCRIPT_BEGIN, false);
    s_reply (&self, START, reply);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_EPROTO);
    self = s_begun (true);
    s_run (&self, WORK_PREPARE, false);
    s_reply (&self, JOINED, reply);
    s_over (&self, WORK_LOST);
    assert_int_equal (self.done.error.code, TXC_EPROTO);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (mariadb_begins_with_one_statement),
        cmocka_unit_test (branch_without_markers_needs_the_agents_lock),
        cmocka_unit_test (missing_procedure_is_told_from_a_wrong_server),
        cmocka_unit_test (directory_of_version_0_3_is_refused_before_any_statement),
        cmocka_unit_test (database_is_respelled_only_once),
        cmocka_unit_test (database_that_moved_to_mysql_gets_single_statements),
        cmocka_unit_test (transaction_of_the_application_is_not_rolled_back),
        cmocka_unit_test (branch_does_not_stay_open_without_its_marker),
        cmocka_unit_test (vote_names_the_lock_that_was_tested),
        cmocka_unit_test (failed_branch_is_never_prepared),
        cmocka_unit_test (failed_statement_does_not_hide_an_ended_branch),
        cmocka_unit_test (refused_rollback_is_not_a_no),
        cmocka_unit_test (mysql_does_not_commit_after_its_marker_has_failed),
        cmocka_unit_test (lost_connection_is_unknown_only_after_the_commit_was_sent),
        cmocka_unit_test (killed_one_phase_commit_is_not_called_rolled_back),
        cmocka_unit_test (branch_that_is_still_active_was_not_committed),
        cmocka_unit_test (one_phase_commit_is_a_no_if_the_server_says_rolled_back),
        cmocka_unit_test (commit_that_is_answered_rolled_back_is_no_commit),
        cmocka_unit_test (only_the_first_rollback_shows_a_hazard),
        cmocka_unit_test (killed_commit_is_left_to_the_marker),
        cmocka_unit_test (lost_connection_is_never_an_outcome),
        cmocka_unit_test (unread_result_is_no_lost_connection),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
