/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The session behind a branch, whatever ran in it, is as that of a new connection.
 *
 * Compared is everything that the server shows of a session, not what is known
 * to be left behind.
 */
#include "config.h"

#include "pgsql_harness.h"

#include <stdio.h>

/* Functions that inspect and spoil a session. They hide the changes from the plugin, which sees only the text
 * of the calling statement. */
static const char s_setup[] =
    "DROP SCHEMA IF EXISTS watch CASCADE; CREATE SCHEMA watch; GRANT USAGE ON SCHEMA watch TO txagent;"
    "CREATE TABLE watch.as_new (has text); CREATE SEQUENCE watch.numbers;"
    "CREATE FUNCTION watch.session () RETURNS SETOF text LANGUAGE sql AS $$"
    "  SELECT concat_ws(' ', name, CASE name WHEN 'application_name' THEN left(setting, 28) ELSE setting END,"
    /* The end of application_name names the transaction, and is left out. */
    "    source) FROM pg_catalog.pg_settings"
    "  UNION ALL SELECT 'prepared ' || name FROM pg_catalog.pg_prepared_statements WHERE name !~ '^txc_'"
    "  UNION ALL SELECT 'cursor ' || name FROM pg_catalog.pg_cursors"
    "  UNION ALL SELECT 'channel ' || name FROM pg_catalog.pg_listening_channels() AS name"
    "  UNION ALL SELECT 'lock ' || l::text FROM pg_catalog.pg_locks AS l"
    "    WHERE pid = pg_catalog.pg_backend_pid() AND locktype = 'advisory'"
    "  UNION ALL SELECT 'temporary ' || relname FROM pg_catalog.pg_class"
    "    WHERE relnamespace = pg_catalog.pg_my_temp_schema()"
    "  UNION ALL SELECT concat_ws(' ', 'user', current_user, session_user, current_setting('role')) $$;"
    "CREATE FUNCTION watch.differences () RETURNS SETOF text LANGUAGE sql AS $$"
    "  (SELECT '+' || has FROM watch.session() AS has EXCEPT ALL SELECT '+' || has FROM watch.as_new)"
    "  UNION ALL (SELECT '-' || has FROM watch.as_new EXCEPT ALL SELECT '-' || has FROM watch.session() AS "
    "has) $$;"
    /* Gives every setting another value, and says how many that were. */
    "CREATE FUNCTION watch.spoil_settings () RETURNS int LANGUAGE plpgsql AS $$"
    "DECLARE s record; v text; n int := 0;"
    "BEGIN"
    "  FOR s IN SELECT * FROM pg_catalog.pg_settings WHERE context = 'user' AND name !~ "
    "'^transaction_|parallel|exit_on_error' LOOP"
    "    FOREACH v IN ARRAY s.enumvals || ARRAY['on', 'off', s.max_val, 'nowhere', 'Japan', 'German', "
    "'LATIN1',"
    "      'POSIX'] LOOP"
    "      BEGIN"
    "        CONTINUE WHEN v IS NULL OR v = s.setting;"
    "        PERFORM set_config(s.name, v, false); n := n + 1; EXIT;"
    "      EXCEPTION WHEN others THEN NULL;"
    "      END;"
    "    END LOOP;"
    "  END LOOP;"
    "  RETURN n;"
    "END $$;"
    "GRANT ALL ON ALL TABLES IN SCHEMA watch TO txagent; GRANT ALL ON ALL SEQUENCES IN SCHEMA watch TO "
    "txagent";

static const char *const s_hostile[] = {
    "SELECT watch.spoil_settings() > 90",
    "DO $$BEGIN SET search_path = nowhere; END$$",
    "DO $$BEGIN PERFORM pg_advisory_lock(7); PERFORM pg_advisory_lock_shared(8); END$$",
    "DO $$BEGIN EXECUTE 'PREPARE theirs AS SELECT 1'; END$$",
    "DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; EXECUTE 'PREPARE txc_s1 AS SELECT 1'; END$$",
    "DO $$BEGIN PERFORM nextval('watch.numbers'); PERFORM setseed(0.5); END$$",
    "DO $$BEGIN SET ROLE txagent; END$$",
    /* these cannot be prepared */
    "DO $$BEGIN CREATE TEMPORARY TABLE acct AS SELECT 1 AS id, 0 AS bal; END$$",
    "DO $$BEGIN EXECUTE 'DECLARE held CURSOR WITH HOLD FOR SELECT 1'; END$$",
    "DO $$BEGIN EXECUTE 'LISTEN news'; END$$",
    "DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$",
};

/* --- the ends of a branch ---------------------------------------------------------- */

static void s_prepare (branch_t *b, txc_rm_status_t (*finish) (branch_t *))
{
    txc_rm_status_t answer = vote (b);
    if (answer == TXC_RM_OK)
        assert_status (finish (b), TXC_RM_OK);
    else if (answer == TXC_RM_READ_ONLY)
        assert_status (end (b, TXC_RM_END_READ_ONLY), TXC_RM_OK);
    else
        assert_status (answer, TXC_RM_ROLLED_BACK);
}

static void s_prepare_and_commit (branch_t *b)
{
    s_prepare (b, commit_prepared);
}

static void s_prepare_and_roll_back (branch_t *b)
{
    s_prepare (b, roll_back_prepared);
}

static void s_commit_in_one_phase (branch_t *b)
{
    end (b, TXC_RM_END_ONE_PHASE);
}

static void s_commit_what_was_only_read (branch_t *b)
{
    end (b, TXC_RM_END_READ_ONLY);
}

static void s_roll_back (branch_t *b)
{
    assert_status (end (b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
}

static void s_fail (branch_t *b)
{
    assert_status (run (b, "SELECT 1 / 0"), TXC_RM_ERROR);
    s_roll_back (b);
}

static void (*const s_ends[]) (branch_t *) = {s_prepare_and_commit,  s_prepare_and_roll_back,
                                              s_commit_in_one_phase, s_commit_what_was_only_read,
                                              s_roll_back,           s_fail};

/* --- tests ---------------------------------------------------------------------------- */

static void s_begin_watched (branch_t *b)
{
    admin (s_setup, NULL);
    begin (b);
    assert_status (run (b, "DO $$BEGIN END$$"), TXC_RM_OK); /* loads plpgsql, with its settings */
    assert_status (run (b, "INSERT INTO watch.as_new SELECT watch.session()"), TXC_RM_OK);
    s_commit_in_one_phase (b);
    begin_again (b, TXC_ISOLATION_DEFAULT, 0);
}

static void s_assert_as_new (branch_t *b, const char *what)
{
    begin_again (b, TXC_ISOLATION_DEFAULT, 0);
    if (run (b, "SELECT * FROM watch.differences()") != TXC_RM_OK)
        fail_msg ("behind %s: %s", what, b->error.text);
    if (b->output.n_rows)
        fail_msg ("behind %s: %s", what, b->output.cells);
    assert_status (run (b, "SELECT bal FROM acct WHERE id = 1"), TXC_RM_OK);
    assert_string_equal (b->output.cells, "1000");
    assert_status (run (b, "SAVEPOINT s"), TXC_RM_OK);
    assert_status (run (b, "SELECT lastval()"), TXC_RM_ERROR);
    assert_error (*b, TXC_ERM, "55000");
    assert_status (run (b, "ROLLBACK TO s"), TXC_RM_OK);
}

static void test_whatever_a_branch_did_the_next_session_is_as_new (void **state)
{
    (void) state;
    branch_t b;
    s_begin_watched (&b);
    for (size_t how = 0; how < sizeof s_ends / sizeof *s_ends; how++)
        for (size_t i = 0; i < sizeof s_hostile / sizeof *s_hostile; i++) {
            bool good = run (&b, s_hostile[i]) == TXC_RM_OK;
            if (!good && strcmp (b.error.sqlstate, "26000") != 0) /* DEALLOCATE ALL costs the branch */
                fail_msg ("%s: %s", s_hostile[i], b.error.text);
            if (b.output.n_rows)
                assert_string_equal (b.output.cells, "t");
            (good ? s_ends[how] : s_roll_back) (&b);
            assert_string_equal (
                admin_value ("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid < 9"), "0");
            s_assert_as_new (&b, s_hostile[i]);
        }
    done (&b);
}

static void test_random_numbers_cannot_be_foreseen_behind_a_branch_that_fixed_them (void **state)
{
    (void) state;
    branch_t b;
    char first[2][64];
    begin (&b);
    for (int i = 0; i < 2; i++) {
        assert_status (run (&b, "DO $$BEGIN PERFORM setseed(0.5); END$$"), TXC_RM_OK);
        s_commit_in_one_phase (&b);
        begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
        assert_status (run (&b, "SELECT random()"), TXC_RM_OK);
        snprintf (first[i], sizeof first[i], "%.63s", b.output.cells);
    }
    assert_string_not_equal (first[0], first[1]);
    done (&b);
}

/* The server forces the log some 200 ms after a commit that need not wait for it. */
static void test_no_function_takes_the_durability_from_a_commit (void **state)
{
    (void) state;
    branch_t b;
    admin ("ALTER SYSTEM SET wal_writer_delay = '10s'", "SELECT pg_reload_conf()", NULL);
    begin (&b);
    for (int i = 1; i <= 2; i++) { /* of this branch, and of the next one */
        if (i == 1)
            assert_status (run (&b, "DO $$BEGIN SET synchronous_commit = off; END$$"), TXC_RM_OK);
        assert_status (run (&b, "UPDATE acct SET bal = bal - 1 WHERE id = 1"), TXC_RM_OK);
        assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
        if (i == 1)
            begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    }
    server ("kill");
    done (&b);
    server ("start");
    assert_string_equal (admin_value ("SELECT bal FROM acct WHERE id = 1"), "998");
    admin ("ALTER SYSTEM RESET wal_writer_delay", "SELECT pg_reload_conf()", NULL);
}

/* A trigger that is deferred runs at PREPARE, behind the guard.  Another role's branch nobody could finish.
 */
static void test_a_deferred_trigger_cannot_hand_the_branch_to_another_role (void **state)
{
    (void) state;
    branch_t b;
    admin ("DROP ROLE IF EXISTS other", "CREATE ROLE other", "GRANT other TO txagent",
           "CREATE FUNCTION change_role () RETURNS trigger LANGUAGE plpgsql AS"
           " 'BEGIN PERFORM set_config(''role'', ''other'', false); RETURN NULL; END'",
           "CREATE CONSTRAINT TRIGGER change_role AFTER UPDATE ON acct DEFERRABLE INITIALLY DEFERRED"
           " FOR EACH ROW EXECUTE FUNCTION change_role ()",
           NULL);
    begin (&b);
    assert_status (run (&b, "UPDATE acct SET bal = 1 WHERE id = 1"), TXC_RM_OK);
    txc_rm_status_t answer = vote (&b);
    admin ("DROP FUNCTION change_role CASCADE", NULL);
    assert_status (answer, TXC_RM_ROLLED_BACK);
    assert_int_equal (b.error.code, TXC_EBRANCH);
    done (&b);
}

const struct CMUnitTest pgsql_session_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, fresh_bank, nothing_left)
    TEST (test_whatever_a_branch_did_the_next_session_is_as_new),
    TEST (test_random_numbers_cannot_be_foreseen_behind_a_branch_that_fixed_them),
    TEST (test_no_function_takes_the_durability_from_a_commit),
    TEST (test_a_deferred_trigger_cannot_hand_the_branch_to_another_role),
};
const size_t pgsql_session_count = sizeof pgsql_session_tests / sizeof pgsql_session_tests[0];
