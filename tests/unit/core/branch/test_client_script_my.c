/* SPDX-License-Identifier: Apache-2.0 */
/* The library's SQL for enlisted branches in MariaDB and MySQL, with the replies that a real server gives
 * only rarely.  tests/plugins/mysql/my_enlisted.c runs the same scripts on a server. */
#include "config.h"

#include "../../test.h"

#include "core/branch/script.h"

#define XID      "X'67',X'62',1"
#define START    "XA START " XID
#define END      "XA END " XID
#define PREPARE  "XA PREPARE " XID
#define COMMIT   "XA COMMIT " XID
#define ROLLBACK "XA ROLLBACK " XID
#define SERVER   "SELECT IS_USED_LOCK('txcoord.77') IS NOT NULL"
#define MARK     "CALL `bank`.txcoord_mark("
#define CHANGE   "CALL `bank`.txcoord_alone("
#define CHECK    "CALL `bank`.txcoord_check_branch(-1,2,3,4); "
#define EXAMINE  "CALL `bank`.txcoord_check_rollback("
#define WARNING  "SHOW WARNINGS LIMIT 0, 1"
#define JOINED   "BEGIN NOT ATOMIC "

static script_t s_new (bool mariadb)
{
    return (script_t){.connection = {.dialect = TXC_DIALECT_MARIADB},
                      .rm = "bank",
                      .key = {UINT64_MAX, 2, 3, 4, 'p'},
                      .proof.marker = 5607379213708332894,
                      .lock = 77,
                      .database = 9,
                      .markers = true,
                      .my = {.schema = "`bank`", .xid = XID, .is_mariadb = mariadb}};
}

static void s_run (script_t *self, int op, bool prepared)
{
    script_start (self, (uint8_t) op, prepared);
}

/* The step that is due begins with sql, and gets this reply. */
static void s_reply (script_t *self, const char *sql, txc_sql_reply_t reply)
{
    assert_int_equal (self->turn, TURN_STEP);
    char text[2 * SCRIPT_TEXT_SIZE] = "", *end = text;
    for (int i = 0; i < self->step.n_sqls; i++)
        end = stpcpy (stpcpy (end, i ? "; " : ""), self->step.sqls[i]);
    if (strncmp (text, sql, strlen (sql)) != 0)
        fail_msg ("the statement is '%s', not '%s'", text, sql);
    self->step.reply = reply;
    script_next (self);
}

static void s_ok (script_t *self, const char *sql)
{
    s_reply (self, sql, (txc_sql_reply_t){0});
}

static void s_error (script_t *self, const char *sql, int native)
{
    s_reply (self, sql, (txc_sql_reply_t){.native = native, .sqlstate = "HY000", .text = "as the test says"});
}

static void s_lost (script_t *self, const char *sql)
{
    s_reply (self, sql, (txc_sql_reply_t){.lost = 1});
}

static void s_served (script_t *self, bool is_served)
{
    s_reply (self, SERVER, (txc_sql_reply_t){.n_values = 1, .values[0][0] = is_served ? '1' : '0'});
}

static void s_over (const script_t *self, work_status_t status)
{
    assert_int_equal (self->turn, TURN_RESULT);
    assert_int_equal (self->done.status, status);
}

static script_t s_begun (bool mariadb)
{
    script_t self = s_new (mariadb);
    s_run (&self, SCRIPT_BEGIN, false);
    s_ok (&self, mariadb ? JOINED START "; " MARK : START "; " MARK);
    s_over (&self, WORK_OK);
    return self;
}

/* --- beginning ------------------------------------------------------------------------------- */

static void mariadb_begins_with_one_statement (void **state)
{
    (void) state;
    char sql[256];
    script_t self = s_new (true);
    self.connection.isolation = TXC_ISOLATION_SERIALIZABLE;
    snprintf (sql, sizeof sql,
              JOINED "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; " START "; " MARK
                     "%d,77,-1,2,3,4,5607379213708332894,'p',0); END",
              (int) self.database);
    s_run (&self, SCRIPT_BEGIN, false);
    s_ok (&self, sql);
    s_over (&self, WORK_OK);
}

static void missing_procedure_is_told_from_a_wrong_server (void **state)
{
    (void) state;
    for (int is_served = 0; is_served < 2; is_served++) {
        script_t self = s_new (true);
        s_run (&self, SCRIPT_BEGIN, false);
        s_error (&self, JOINED START, 1305);
        s_served (&self, is_served);
        s_ok (&self, END);
        s_ok (&self, ROLLBACK);
        s_over (&self, WORK_ERROR);
        assert_int_equal (self.done.error.code, is_served ? TXC_ECONFIG : TXC_EINVAL);
    }
}

/* Returns the error of an account without the group, which has selected the resource manager's database. */
static errinfo_t s_refusal (bool is_served, const char *account, const char *database)
{
    script_t self = s_new (true);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1370);
    txc_sql_reply_t reply = {.n_values = 5, .values[0][0] = is_served ? '1' : '0', .values[4] = "`bank`"};
    snprintf (reply.values[1], sizeof reply.values[1], "%s", account);
    snprintf (reply.values[3], sizeof reply.values[3], "%s", database);
    s_reply (&self, SERVER, reply);
    return self.done.error;
}

static bool s_advises_grant (const char *account, const char *database)
{
    errinfo_t error = s_refusal (true, account, database);
    assert_int_equal (error.code, TXC_ECONFIG);
    return strstr (error.text, "GRANT") != NULL;
}

static void grant_is_only_advised_if_it_is_whole_and_right (void **state)
{
    (void) state;
    assert_true (s_advises_grant ("orders_app@localhost", "orders"));
    assert_false (s_advises_grant ("orders_service@%.production.example.com", "orders_production"));
    assert_false (s_advises_grant ("app@localhost", "bank-eu"));
    assert_false (s_advises_grant ("back\\slash@localhost", "bank"));
}

static void restart_of_the_agent_is_not_taken_for_another_database (void **state)
{
    (void) state;
    assert_int_equal (s_refusal (false, "app@localhost", "bank").code, TXC_ENOTREADY);
}

static void resource_manager_of_another_kind_is_refused_before_any_statement (void **state)
{
    (void) state;
    script_t self = s_new (false);
    strcpy (self.my.schema, "``");
    s_run (&self, SCRIPT_BEGIN, false);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_EINVAL);
    assert_non_null (strstr (self.done.error.text, "no database of MariaDB or MySQL"));
}

static void database_that_moved_to_mysql_gets_single_statements (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1064);
    assert_int_equal (self.step.n_sqls, 2);
    s_ok (&self, START "; " MARK);
    s_over (&self, WORK_OK);
}

static void transaction_of_the_application_is_not_rolled_back (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, SCRIPT_BEGIN, false);
    s_error (&self, JOINED START, 1400);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_EPROTO);
}

static void branch_does_not_stay_open_without_its_marker (void **state)
{
    (void) state;
    script_t self = s_begun (true);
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
    script_t self = s_begun (true);
    self.lock = 78;
    s_run (&self, WORK_PREPARE, false);
    s_ok (&self, JOINED CHECK END "; " PREPARE "; END");
    s_over (&self, WORK_OK);
    assert_true (self.done.marked);
    assert_int_equal (self.done.lock, 77);
}

static void branch_that_the_server_rolled_back_can_be_tried_again (void **state)
{
    (void) state;
    script_t self = s_begun (false);
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, CHECK END, 1399); /* after a deadlock, for example */
    s_error (&self, END, 1399);
    s_ok (&self, ROLLBACK);
    s_ok (&self, WARNING);
    s_ok (&self, EXAMINE "0,");
    s_over (&self, WORK_ROLLED_BACK);
    assert_int_equal (self.done.error.code, TXC_EBRANCH);
    assert_int_equal (self.done.error.native, 0);
    assert_true (self.is_reusable);
}

static void branch_that_neither_end_nor_rollback_finds_is_a_hazard (void **state)
{
    (void) state;
    static const int ops[] = {WORK_PREPARE, WORK_COMMIT_ONE_PHASE, WORK_ROLLBACK},
                     gone[] = {1397, 1399, 1400};
    for (int i = 0; i < 27; i++) {
        script_t self = s_begun (true);
        s_run (&self, ops[i / 9], false);
        if (self.op == WORK_ROLLBACK)
            s_ok (&self, WARNING);
        s_error (&self, JOINED, gone[i % 3]);
        s_error (&self, END, gone[i % 3]);
        s_error (&self, ROLLBACK, gone[i / 3 % 3]);
        s_over (&self, WORK_HEURISTIC);
        assert_int_equal (self.done.heur, HEUR_HAZARD);
        assert_int_equal (self.done.error.code, TXC_EREFUSED);
        assert_false (self.is_reusable);
    }
}

static void refused_rollback_is_not_a_no (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, JOINED CHECK END, 1317);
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
    script_t self = s_begun (false);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, CHANGE, 1317);
    s_ok (&self, "SHOW WARNINGS");
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_ok (&self, WARNING);
    s_over (&self, WORK_ROLLED_BACK);
}

static void lost_one_phase_commit_is_unknown (void **state)
{
    (void) state;
    script_t self = s_begun (false);
    s_run (&self, WORK_COMMIT_ONE_PHASE, false);
    s_lost (&self, CHANGE); /* the reply does not say which statement of the step was lost */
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

static void s_warning (script_t *self, const char *sql, const char *number)
{
    txc_sql_reply_t reply = {.n_values = 3, .values[0] = "Error"};
    strcpy (reply.values[1], number);
    s_reply (self, sql, reply);
}

static void killed_one_phase_commit_is_not_called_rolled_back (void **state)
{
    (void) state;
    script_t self = s_begun (true);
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
    script_t self = s_begun (true);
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
    script_t self = s_begun (true);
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
    s_ok (&self, WARNING);
    s_over (&self, WORK_ROLLED_BACK);
}

/* --- finishing ------------------------------------------------------------------------------- */

static void commit_that_is_answered_rolled_back_is_no_commit (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, WORK_COMMIT, true);
    s_error (&self, COMMIT, 1402);
    s_over (&self, WORK_ABSENT);
    s_run (&self, WORK_ROLLBACK, true);
    s_error (&self, ROLLBACK, 1402); /* this may have been a stranger's empty transaction of the same name */
    s_over (&self, WORK_ABSENT);
}

/* A rollback that is killed in its last moment is done, so the next try finds no branch. */
static void only_the_first_rollback_shows_a_hazard (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, WORK_ROLLBACK, false);
    s_ok (&self, WARNING);
    s_error (&self, JOINED CHECK END, 1399);
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_over (&self, WORK_HEURISTIC);
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    self = s_begun (true);
    s_run (&self, WORK_ROLLBACK, false);
    s_ok (&self, WARNING);
    s_ok (&self, JOINED CHECK END);
    s_error (&self, ROLLBACK, 1317);
    s_error (&self, END, 1399);
    s_error (&self, ROLLBACK, 1397);
    s_ok (&self, WARNING);
    s_ok (&self, EXAMINE "0,");
    s_over (&self, WORK_OK);
}

static void lost_connection_does_not_hide_a_lasting_write (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, WORK_PREPARE, false);
    s_error (&self, JOINED CHECK END, MY_LASTING_WRITE);
    s_lost (&self, END);
    s_over (&self, WORK_HEURISTIC);
    assert_int_equal (self.done.heur, HEUR_MIXED);
    assert_false (self.is_reusable);
}

static void failed_check_does_not_stop_a_rollback (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, WORK_ROLLBACK, false);
    s_ok (&self, WARNING);
    s_error (&self, JOINED CHECK END, MY_UNDONE);
    s_ok (&self, END);
    s_ok (&self, ROLLBACK);
    s_ok (&self, WARNING);
    s_over (&self, WORK_OK);
}

static void warning_of_the_rollback_counts_if_it_cannot_be_examined (void **state)
{
    (void) state;
    script_t self = s_begun (true);
    s_run (&self, WORK_ROLLBACK, false);
    s_ok (&self, WARNING);
    s_ok (&self, JOINED CHECK END);
    s_ok (&self, ROLLBACK);
    s_warning (&self, WARNING, "1196");
    s_error (&self, EXAMINE "1+(@txcoord_without_aria<=>4),", 1317);
    s_over (&self, WORK_HEURISTIC);
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    assert_true (self.is_reusable);
}

static void killed_commit_is_left_to_the_marker (void **state)
{
    (void) state;
    script_t self = s_begun (true);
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
        script_t self = s_begun (true);
        s_run (&self, scripts[i].op, scripts[i].prepared);
        s_lost (&self, "");
        s_over (&self, WORK_LOST);
        assert_int_equal (self.done.error.code, TXC_ERMFAIL);
    }
}

static void raw_code_of_an_ended_session_counts_as_lost (void **state)
{
    (void) state;
    static const int codes[] = {1053, 1927, 2006, 2013, 4031, 5014};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        script_t self = s_begun (true);
        s_run (&self, WORK_COMMIT_ONE_PHASE, false);
        s_error (&self, JOINED, codes[i]);
        s_over (&self, WORK_LOST);
        assert_false (self.is_reusable);
    }
}

/* The client library says "Commands out of sync", and sends nothing. */
static void unread_result_is_no_lost_connection (void **state)
{
    (void) state;
    txc_sql_reply_t reply = {.lost = 1, .native = 2014};
    script_t self = s_new (false);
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
        cmocka_unit_test (missing_procedure_is_told_from_a_wrong_server),
        cmocka_unit_test (grant_is_only_advised_if_it_is_whole_and_right),
        cmocka_unit_test (restart_of_the_agent_is_not_taken_for_another_database),
        cmocka_unit_test (resource_manager_of_another_kind_is_refused_before_any_statement),
        cmocka_unit_test (database_that_moved_to_mysql_gets_single_statements),
        cmocka_unit_test (transaction_of_the_application_is_not_rolled_back),
        cmocka_unit_test (branch_does_not_stay_open_without_its_marker),
        cmocka_unit_test (vote_names_the_lock_that_was_tested),
        cmocka_unit_test (branch_that_the_server_rolled_back_can_be_tried_again),
        cmocka_unit_test (branch_that_neither_end_nor_rollback_finds_is_a_hazard),
        cmocka_unit_test (refused_rollback_is_not_a_no),
        cmocka_unit_test (mysql_does_not_commit_after_its_marker_has_failed),
        cmocka_unit_test (lost_one_phase_commit_is_unknown),
        cmocka_unit_test (killed_one_phase_commit_is_not_called_rolled_back),
        cmocka_unit_test (branch_that_is_still_active_was_not_committed),
        cmocka_unit_test (one_phase_commit_is_a_no_if_the_server_says_rolled_back),
        cmocka_unit_test (commit_that_is_answered_rolled_back_is_no_commit),
        cmocka_unit_test (only_the_first_rollback_shows_a_hazard),
        cmocka_unit_test (lost_connection_does_not_hide_a_lasting_write),
        cmocka_unit_test (failed_check_does_not_stop_a_rollback),
        cmocka_unit_test (warning_of_the_rollback_counts_if_it_cannot_be_examined),
        cmocka_unit_test (killed_commit_is_left_to_the_marker),
        cmocka_unit_test (lost_connection_is_never_an_outcome),
        cmocka_unit_test (raw_code_of_an_ended_session_counts_as_lost),
        cmocka_unit_test (unread_result_is_no_lost_connection),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
