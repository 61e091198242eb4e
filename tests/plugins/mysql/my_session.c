/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_session.c - the session behind a branch, whatever ran in it, is as that of
 * a new connection.
 *
 * Compared is everything that the server shows of a session, not what is known
 * to be left behind.
 */
#include "config.h"

#include "my_fixture.h"

/* Gives every variable of the session another value.  The agent's own reports are another test's.  With
 * another pseudo_thread_id or server_id, the agent would miss its temporary table, and fail the call. */
static const char s_spoil[] =
    "CREATE OR REPLACE PROCEDURE bank.spoil_variables () BEGIN"
    "  DECLARE changed INT DEFAULT 0;"
    "  FOR v IN (SELECT * FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE = 'SESSION'"
    "    AND READ_ONLY = 'NO' AND VARIABLE_NAME NOT REGEXP "
    "'session_track|autocommit|completion_type|tmp_disk|mem_used|pseudo_thread_id|server_id') DO"
    "    FOR w IN (SELECT v.NUMERIC_MAX_VALUE AS value UNION ALL SELECT v.NUMERIC_MIN_VALUE"
    "      UNION ALL SELECT IF(v.SESSION_VALUE = 'ON', 0, 1)"
    "      UNION ALL SELECT CONCAT('''', SUBSTRING_INDEX(v.ENUM_VALUE_LIST, ',', 1), '''')"
    "      UNION ALL SELECT CONCAT('''', SUBSTRING_INDEX(v.ENUM_VALUE_LIST, ',', -1), '''')"
    "      UNION ALL SELECT '''MEMORY''' UNION ALL SELECT '''+05:00''') DO"
    "      BEGIN"
    "        DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SET changed = changed;"
    "        IF w.value IS NOT NULL AND (SELECT SESSION_VALUE FROM information_schema.SYSTEM_VARIABLES"
    "          WHERE VARIABLE_NAME = v.VARIABLE_NAME) = v.SESSION_VALUE THEN"
    "          EXECUTE IMMEDIATE CONCAT('SET SESSION ', v.VARIABLE_NAME, ' = ', w.value);"
    "          SET changed = changed + 1;"
    "        END IF;"
    "      END;"
    "    END FOR;"
    "  END FOR;"
    "  IF changed < 100 THEN SIGNAL SQLSTATE '45000'; END IF;"
    "END";

static void s_make (const char *kind, const char *name, const char *head, const char *body)
{
    char rest[512];
    snprintf (rest, sizeof rest, "%s BEGIN %s; END", head, body);
    fx_create (kind, name, rest);
}

static int s_setup (void **state)
{
    static const char function[] = "() RETURNS INT";
    fx_fresh (state);
    fx_create ("TABLE", "as_new", "(name VARCHAR(64), value TEXT) ENGINE=InnoDB");
    fx_create ("TABLE", "watched", "(a INT AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB");
    if (!fx_is_mysql)
        fx_admin ("%s", s_spoil);
    else /* Only this test's comparison of sessions needs the right. */
        fx_admin ("GRANT SELECT ON performance_schema.user_variables_by_thread TO txagent@localhost");
    s_make ("FUNCTION", "moves", function, "SET time_zone = '+05:00', sql_select_limit = 1; RETURN 1");
    s_make ("FUNCTION", "variable", function, "SELECT 7 INTO @tenant; RETURN 1");
    s_make ("FUNCTION", "takes", function, "RETURN GET_LOCK('theirs', 0)");
    s_make ("FUNCTION", "temporary_acct", function,
            "CREATE TEMPORARY TABLE IF NOT EXISTS acct (id INT, bal INT); RETURN 1");
    s_make ("FUNCTION", "blinds", function,
            "SET session_track_state_change = 0; SET time_zone = '+05:00'; RETURN 1");
    s_make ("PROCEDURE", "prepares", "()", "PREPARE theirs FROM 'SELECT 1'");
    s_make ("TRIGGER", "watch", "BEFORE INSERT ON bank.watched FOR EACH ROW",
            "SET time_zone = '+06:00', @tenant = 8");
    return 0;
}

static const char *const s_hostile[] = {
    "CALL spoil_variables()",
    "SELECT moves()",
    "UPDATE acct SET bal = bal WHERE id = moves()",
    "SELECT variable()",
    "DO variable()",
    "SELECT takes()",
    "SELECT temporary_acct()",
    "SELECT blinds()",
    "DO blinds()",
    "CALL prepares()",
    "INSERT INTO watched VALUES ()",
    "INSERT INTO watched VALUES () RETURNING a",
    "SET @tenant = 9, time_zone = '+07:00'",
    "SET unique_checks = 0",
};

/* --- the ends of a branch ------------------------------------------------------------- */

static void s_prepare (fx_branch_t *branch, txc_rm_status_t (*end) (fx_branch_t *))
{
    txc_rm_status_t answer = fx_prepare (branch);
    if (answer == TXC_RM_READ_ONLY)
        answer = fx_commit_read_only (branch);
    else if (answer == TXC_RM_OK)
        answer = end (branch);
    if (answer != TXC_RM_ROLLED_BACK)
        assert_status (answer, TXC_RM_OK);
}

static void s_prepare_and_commit (fx_branch_t *branch)
{
    s_prepare (branch, fx_commit);
}

static void s_prepare_and_roll_back (fx_branch_t *branch)
{
    s_prepare (branch, fx_rollback);
}

static void s_commit_in_one_phase (fx_branch_t *branch)
{
    assert_status (fx_commit_one_phase (branch), TXC_RM_OK);
}

static void s_roll_back (fx_branch_t *branch)
{
    assert_status (fx_rollback_active (branch), TXC_RM_OK);
}

static void s_fail (fx_branch_t *branch)
{
    assert_status (fx_exec (branch, "SELECT nothing FROM nowhere"), TXC_RM_ERROR);
    s_roll_back (branch);
}

static void (*const s_ends[]) (fx_branch_t *) = {s_prepare_and_commit, s_prepare_and_roll_back,
                                                 s_commit_in_one_phase, s_roll_back, s_fail};

/* --- tests ---------------------------------------------------------------------------------- */

/* Not what differs by itself: the time, the session's number, how far the binary log went, random numbers. */
#define S_MORE                                                                                               \
    " UNION ALL SELECT 'role', IFNULL(CURRENT_ROLE(), '') UNION ALL SELECT 'user', CURRENT_USER()"           \
    " UNION ALL SELECT 'database', DATABASE() UNION ALL SELECT 'last insert id', LAST_INSERT_ID()"
#define S_MYSQL                                                                                              \
    "SELECT VARIABLE_NAME AS name, VARIABLE_VALUE AS value FROM performance_schema.session_variables"        \
    " WHERE VARIABLE_NAME NOT REGEXP '^(timestamp|pseudo_thread_id|statement_id|gtid_.*|rand_seed.)$'"       \
    " UNION ALL SELECT CONCAT('user variable ', VARIABLE_NAME), CONVERT(VARIABLE_VALUE USING utf8mb4)"       \
    " FROM performance_schema.user_variables_by_thread WHERE THREAD_ID = PS_CURRENT_THREAD_ID()" S_MORE
#define S_MARIADB                                                                                            \
    "SELECT VARIABLE_NAME AS name, SESSION_VALUE AS value FROM information_schema.SYSTEM_VARIABLES"          \
    " WHERE SESSION_VALUE IS NOT NULL AND VARIABLE_NAME NOT REGEXP"                                          \
    " '^(timestamp|pseudo_thread_id|last_gtid|rand_seed.)$'"                                                 \
    " UNION ALL SELECT CONCAT('user variable ', VARIABLE_NAME), VARIABLE_VALUE"                              \
    " FROM information_schema.USER_VARIABLES" S_MORE
#define S_DIFFERENCES(session)                                                                               \
    "SELECT GROUP_CONCAT(CONCAT(name, ' ', value) SEPARATOR '; ') FROM (SELECT name, value FROM (" session   \
    ") AS now"                                                                                               \
    " EXCEPT SELECT name, value FROM as_new) AS differences"

/* True if only MariaDB can run this statement in a branch. */
static bool s_is_mariadbs (const char *sql)
{
    return strstr (sql, "spoil") || strstr (sql, "RETURNING") || (fx_detaches && strstr (sql, "temporary"));
}

static void s_assert_as_new (fx_branch_t *branch, const char *what)
{
    fx_begin (branch, branch->conn);
    txc_rm_status_t status =
        fx_exec (branch, fx_is_mysql ? S_DIFFERENCES (S_MYSQL) : S_DIFFERENCES (S_MARIADB));
    if (status != TXC_RM_OK || strcmp (branch->rows, "NULL;") != 0)
        fail_msg ("behind %s: %s%s", what, branch->error.text, branch->rows);
    assert_status (fx_exec (branch, "SELECT bal FROM acct WHERE id = 1"), TXC_RM_OK); /* the real one */
    assert_string_equal (branch->rows, "100;");
    if (!fx_detaches)
        assert_status (fx_exec (branch, "DROP TEMPORARY TABLE IF EXISTS acct"), TXC_RM_OK);
    s_roll_back (branch);
    fx_wait ("1", "SELECT IS_FREE_LOCK('theirs')");
}

static void whatever_a_branch_did_the_next_session_is_as_new (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (
        fx_exec (&branch, fx_is_mysql ? "INSERT INTO as_new " S_MYSQL : "INSERT INTO as_new " S_MARIADB),
        TXC_RM_OK);
    s_commit_in_one_phase (&branch);
    for (size_t end = 0; end < sizeof s_ends / sizeof *s_ends; end++)
        for (size_t i = 0; i < sizeof s_hostile / sizeof *s_hostile; i++) {
            if (fx_is_mysql && s_is_mariadbs (s_hostile[i]))
                continue;
            fx_begin (&branch, branch.conn);
            txc_rm_status_t status = fx_exec (&branch, s_hostile[i]);
            if (strstr (branch.error.text, "sets unique_checks")) { /* only at its first call */
                s_roll_back (&branch);
                fx_begin (&branch, branch.conn);
                status = fx_exec (&branch, s_hostile[i]);
            }
            if (status != TXC_RM_OK)
                fail_msg ("%s: %s", s_hostile[i], branch.error.text);
            s_ends[end](&branch);
            s_assert_as_new (&branch, s_hostile[i]);
        }
    fx_end (&branch);
}

/* INSERT DELAYED would let another thread of the server write the row, outside of the branch. The plugin must
 * refuse it like any other write to a table without transactions. */
static void delayed_insert_is_seen_for_what_it_is (void **state)
{
    (void) state;
    static const char *const inserts[] = {"INSERT DELAYED INTO plain VALUES (1)",
                                          "INSERT /*! DELAYED */ INTO plain VALUES (1)",
                                          "REPLACE DELAYED plain VALUES (1)"};
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    for (size_t i = 0; i < sizeof inserts / sizeof *inserts; i++) {
        assert_status (fx_exec (&branch, inserts[i]), TXC_RM_ERROR);
        assert_non_null (strstr (branch.error.text, "without transactions"));
        s_roll_back (&branch);
        fx_begin (&branch, branch.conn);
    }
    fx_end (&branch);
}

int my_session_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (whatever_a_branch_did_the_next_session_is_as_new, s_setup),
        cmocka_unit_test_setup (delayed_insert_is_seen_for_what_it_is, fx_fresh),
    };
    return cmocka_run_group_tests_name ("sessions", tests, fx_setup, fx_teardown);
}
