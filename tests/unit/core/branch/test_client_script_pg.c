/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The library's scripts for PostgreSQL, with replies that are hard to get from a real server.
 * tests/plugins/pgsql/pgsql_enlisted.c runs them against one.
 */
#include "config.h"

#include "../../test.h"

#include "core/branch/script.h"
#include "dialect/pg_sql.h"

static const txc_sql_reply_t s_lost = {.lost = 1},
                             s_not_branch = {.sqlstate = "22P02", .text = "TXC03 " PG_SQL_NOT_BRANCH},
                             s_wrote = {.n_values = 1, .values = {"t"}};

/* A branch that has begun. */
static script_t s_new (void)
{
    return (script_t){.rm = "bank",
                      .gtrid = "g",
                      .bqual = "b",
                      .connection = {.dialect = TXC_DIALECT_POSTGRESQL},
                      .key = {1, 2, 3, 4, 'p'},
                      .lock = 77,
                      .markers = true};
}

/* The text that is due contains `part`, and gets this reply. */
static void s_reply (script_t *self, const char *part, txc_sql_reply_t reply)
{
    assert_int_equal (self->turn, TURN_STEP);
    char text[2 * SCRIPT_TEXT_SIZE] = "", *end = text;
    for (int i = 0; i < self->step.n_sqls; i++)
        end = stpcpy (stpcpy (end, i ? "; " : ""), self->step.sqls[i]);
    if (!strstr (text, part))
        fail_msg ("\"%s\" is not in: %s", part, text);
    self->step.reply = reply;
    script_next (self);
}

static void s_over (const script_t *self, work_status_t status)
{
    assert_int_equal (self->turn, TURN_RESULT);
    assert_int_equal (self->done.status, status);
}

/* Answers the rollback after an error.  has_stayed: txcoord.committed still names the branch. */
static void s_roll_back (script_t *self, bool has_stayed)
{
    s_reply (self, "ROLLBACK; SELECT", has_stayed ? s_not_branch : (txc_sql_reply_t){0});
    if (has_stayed)
        s_reply (self, "pg_prepared_xacts", (txc_sql_reply_t){.n_values = 1});
}

static void the_tag_of_a_rollback_is_no_yes (void **state)
{
    (void) state;
    script_t self = s_new();
    script_start (&self, WORK_PREPARE, false);
    s_reply (&self, "txcoord.mark", s_wrote);
    s_reply (&self, "PREPARE TRANSACTION 'g:b'", (txc_sql_reply_t){.tag = "ROLLBACK"});
    s_roll_back (&self, false);
    s_over (&self, WORK_ROLLED_BACK);
    assert_false (self.done.marked);
    script_start (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "; COMMIT", (txc_sql_reply_t){.tag = "ROLLBACK"});
    s_roll_back (&self, false);
    s_over (&self, WORK_ROLLED_BACK);
}

static void a_lost_connection_does_not_undo_a_commit_before_the_role_is_restored (void **state)
{
    (void) state;
    script_t self = s_new();
    self.pg = (pg_session_t){.is_direct = true, .owner = "group", .role = "none"};
    script_start (&self, WORK_PREPARE, false);
    s_reply (&self, "txcoord.mark", s_wrote);
    s_reply (&self, "PREPARE TRANSACTION", (txc_sql_reply_t){0});
    script_start (&self, WORK_COMMIT, true);
    assert_false (self.step.is_last);
    s_reply (&self, "COMMIT PREPARED 'g:b'", (txc_sql_reply_t){0});
    s_reply (&self, "'role', 'none'", s_lost);
    s_over (&self, WORK_OK);
    assert_false (self.is_reusable);
}

static void a_lost_connection_leaves_the_outcome_open_only_after_commit_was_sent (void **state)
{
    (void) state;
    script_t self = s_new();
    script_start (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "; COMMIT", s_lost);
    s_over (&self, WORK_LOST);
    assert_true (self.done.marked);
    script_start (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "; COMMIT", (txc_sql_reply_t){.sqlstate = "23505"});
    s_reply (&self, "ROLLBACK", s_lost);
    s_over (&self, WORK_LOST); /* an error that ends the session can have any SQLSTATE */
}

static void a_branch_that_is_gone_is_never_called_rolled_back (void **state)
{
    (void) state;
    static const uint8_t ops[] = {WORK_PREPARE, WORK_COMMIT_ONE_PHASE, WORK_ROLLBACK};
    for (int i = 0; i < 9; i++) {
        bool has_stayed = i % 3 == 0, is_lost = i % 3 == 1;
        script_t self = s_new();
        script_start (&self, ops[i / 3], false);
        s_reply (&self, "'g:b'", s_not_branch);
        if (is_lost)
            s_reply (&self, "ROLLBACK", s_lost);
        else
            s_roll_back (&self, has_stayed);
        s_over (&self, WORK_HEURISTIC);
        assert_int_equal (self.done.heur, has_stayed ? HEUR_MIXED : HEUR_HAZARD);
    }
}

static void a_failed_transaction_does_not_hide_the_commit_of_the_branch (void **state)
{
    (void) state;
    script_t self = s_new();
    script_start (&self, WORK_ROLLBACK, false);
    s_reply (&self, "'g:b'", (txc_sql_reply_t){.sqlstate = "25P02"});
    s_roll_back (&self, true);
    s_over (&self, WORK_HEURISTIC);
    assert_int_equal (self.done.heur, HEUR_MIXED);
}

/* The session may still hold all its locks. */
static void a_rollback_that_fails_leaves_the_session_to_the_agent (void **state)
{
    (void) state;
    script_t self = s_new();
    script_start (&self, WORK_PREPARE, false);
    s_reply (&self, "txcoord.mark", (txc_sql_reply_t){.sqlstate = "XX000"});
    s_reply (&self, "ROLLBACK", (txc_sql_reply_t){.sqlstate = "XX000"});
    s_over (&self, WORK_LOST);
    assert_string_not_equal (self.done.error.text, "");
}

static void an_error_that_ends_the_session_does_not_refute_the_commit (void **state)
{
    (void) state;
    static const txc_sql_reply_t replies[] = {
        {.sqlstate = "57P01"}, {.sqlstate = "08P01"}, {.sqlstate = "25P03"}};
    for (size_t i = 0; i < sizeof replies / sizeof *replies; i++) {
        script_t self = s_new();
        script_start (&self, WORK_COMMIT_ONE_PHASE, false);
        s_reply (&self, "; COMMIT", replies[i]);
        s_over (&self, WORK_LOST);
        assert_false (self.is_reusable);
    }
}

static void a_branch_whose_row_the_driver_hides_counts_as_a_writer (void **state)
{
    (void) state;
    script_t self = s_new();
    script_start (&self, WORK_PREPARE, false);
    s_reply (&self, "txcoord.mark", (txc_sql_reply_t){0});
    s_reply (&self, "PREPARE TRANSACTION", (txc_sql_reply_t){0});
    s_over (&self, WORK_OK);
}

static void a_session_is_checked_again_after_a_new_lock_or_a_long_time (void **state)
{
    (void) state;
    script_t self = s_new();
    self.pg.checked_lock = self.lock;
    script_start (&self, SCRIPT_BEGIN, false);
    s_reply (&self, "BEGIN", (txc_sql_reply_t){0});
    self.lock++;
    script_start (&self, SCRIPT_BEGIN, false);
    s_reply (&self, "pg_has_role", s_lost);
    self.lock--;
    self.began_ms = 60000;
    script_start (&self, SCRIPT_BEGIN, false);
    s_reply (&self, "pg_has_role", s_lost);
}

static void an_error_of_a_deferred_trigger_is_not_blamed_on_the_marker (void **state)
{
    (void) state;
    assert_int_equal (pg_sql_failure ("42501", "permission denied for table bookmark"), PG_SQL_OTHER);
    assert_int_equal (pg_sql_failure ("42501", "permission denied for function mark"), PG_SQL_IS_NOT_SET_UP);
    assert_int_equal (pg_sql_failure ("42501", "permission denied for function mark_enlisted_branch"),
                      PG_SQL_IS_NOT_SET_UP);
    assert_int_equal (pg_sql_failure ("42501", "permission denied for function mark_executed"),
                      PG_SQL_IS_NOT_SET_UP);
    assert_int_equal (
        pg_sql_failure ("42501", "permission denied for table t\nCONTEXT: txcoord.mark_enlisted"),
        PG_SQL_OTHER);
    assert_int_equal (pg_sql_failure ("23505", "violates unique constraint \"txcoord_saga_pkey\""),
                      PG_SQL_OTHER);
    assert_int_equal (pg_sql_failure ("22P02", "invalid input syntax for type integer: \"txcoord\""),
                      PG_SQL_OTHER);
}

static void the_name_of_a_session_holds_every_key (void **state)
{
    (void) state;
    static const txc_rm_key_t keys[] = {{UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, 'u'},
                                        {0, 1, 0xa, UINT64_C (1) << 63, 'a'}};
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        char name[PG_SQL_NAME_SIZE];
        txc_rm_key_t key;
        const proof_key_t secret = {1, 2};
        const uint64_t rm = keys[i].rm;
        const uint32_t login = 16400;
        proof_key_t session_key = proof_session_key (secret, rm, keys[i].session);
        pg_sql_name (&keys[i], proof_of_branch (session_key, keys[i].n, keys[i].token), login, name);
        assert_true (pg_sql_name_parse (name, rm, secret, login, &key));
        assert_memory_equal (&key, &keys[i], offsetof (txc_rm_key_t, mode) + 1);

        assert_false (pg_sql_name_parse (name, rm, secret, login + 1, &key));
        assert_false (pg_sql_name_parse (name, rm ^ 1, secret, login, &key));

        name[PG_SQL_NAME_BRANCH] = '!';
        assert_false (pg_sql_name_parse (name, rm, secret, login, &key));
        name[PG_SQL_NAME_BRANCH] = '\0';
        assert_false (pg_sql_name_parse (name, rm, secret, login, &key));
    }
}

/* The statements are written into buffers of a fixed size, and a text that is too long stops the program. */
static void the_longest_names_fit_into_every_statement (void **state)
{
    (void) state;
    script_t self = s_new();
    uint64_t longest = UINT64_C (1) << 63;
    self.key = (txc_rm_key_t){longest, longest, longest, longest, 'p'};
    self.lock = longest;
    self.left_ms = UINT32_MAX;
    self.connection.isolation = TXC_ISOLATION_REPEATABLE_READ;
    memset (self.gtrid, 'g', GTRID_MAX);
    memset (self.bqual, 'b', BQUAL_MAX);
    txc_sql_reply_t begun = {.n_values = 1};
    memset (begun.values[0], '\'', sizeof self.pg.role - 1);
    script_start (&self, SCRIPT_BEGIN, false);
    s_reply (&self, "pg_has_role",
             (txc_sql_reply_t){.n_values = PG_CHECK_VALUES,
                               .values = {"agent", PG_VERDICT_OK, "group", "0", "app", "none", "f"}});
    memset (self.pg.owner, '\\', sizeof self.pg.owner - 1);
    s_reply (&self, "BEGIN", begun);
    s_over (&self, WORK_OK);
    self.pg.habit = HABIT_WRITES;
    script_start (&self, WORK_PREPARE, false);
    s_reply (&self, "PREPARE TRANSACTION", (txc_sql_reply_t){.sqlstate = "40001"});
    s_roll_back (&self, false);
    s_over (&self, WORK_ROLLED_BACK);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (the_tag_of_a_rollback_is_no_yes),
        cmocka_unit_test (a_lost_connection_does_not_undo_a_commit_before_the_role_is_restored),
        cmocka_unit_test (a_lost_connection_leaves_the_outcome_open_only_after_commit_was_sent),
        cmocka_unit_test (a_branch_that_is_gone_is_never_called_rolled_back),
        cmocka_unit_test (a_failed_transaction_does_not_hide_the_commit_of_the_branch),
        cmocka_unit_test (a_rollback_that_fails_leaves_the_session_to_the_agent),
        cmocka_unit_test (an_error_that_ends_the_session_does_not_refute_the_commit),
        cmocka_unit_test (a_branch_whose_row_the_driver_hides_counts_as_a_writer),
        cmocka_unit_test (a_session_is_checked_again_after_a_new_lock_or_a_long_time),
        cmocka_unit_test (an_error_of_a_deferred_trigger_is_not_blamed_on_the_marker),
        cmocka_unit_test (the_name_of_a_session_holds_every_key),
        cmocka_unit_test (the_longest_names_fit_into_every_statement),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
