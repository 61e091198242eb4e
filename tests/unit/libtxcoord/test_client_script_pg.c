/*
 * The library's scripts for PostgreSQL, with replies that are hard to get from a real server.
 * tests/plugins/pgsql/pgsql_enlisted.c runs them against one.
 */
#include "../test.h"

#include "base/mem.h"
#include "libtxcoord/enlist/enlisted.h"
#include "dialect/pg_sql.h"

static const txc_sql_reply_t s_lost = {.lost = 1}, s_wrote = {.n_values = 1, .values = {"t"}};

/* A branch that has begun in the session with pid 1234. */
static enlisted_t s_new (bool several)
{
    return (enlisted_t){.rm = "bank",
                        .gid = "g:b",
                        .driver = {.dialect = TXC_DIALECT_POSTGRESQL, .several = several},
                        .key = {1, 2, 3, 4, 'p'},
                        .lock = 77,
                        .markers = true,
                        .pg = {.pid = 1234, .role = "app", .began = "1700.5", .before = "before:b"}};
}

/* The text that is due contains `part`, and gets this reply. */
static void s_reply (enlisted_t *self, const char *part, txc_sql_reply_t reply)
{
    assert_false (self->over);
    if (!strstr (self->sql, part))
        fail_msg ("\"%s\" is not in: %s", part, self->sql);
    script_next (self, &reply);
}

static void s_over (const enlisted_t *self, work_status_t status)
{
    assert_true (self->over);
    assert_int_equal (self->done.status, status);
}

/* The rollback is answered by the session with this pid, which has this value of txcoord.committed. */
static void s_roll_back (enlisted_t *self, const char *committed, const char *pid)
{
    txc_sql_reply_t reply = {.n_values = 3};
    copy_text (reply.values[0], sizeof reply.values[0], committed);
    copy_text (reply.values[1], sizeof reply.values[1], pid);
    s_reply (self, "ROLLBACK; SELECT", reply);
}

static void only_its_own_tag_is_a_yes (void **state)
{
    (void) state;
    enlisted_t self = s_new (true);
    script_begin (&self, WORK_PREPARE, false);
    s_reply (&self, "txcoord.mark", s_wrote);
    s_reply (&self, "PREPARE TRANSACTION 'g:b'", (txc_sql_reply_t){.tag = "ROLLBACK"});
    s_roll_back (&self, "before:b", "1234");
    s_over (&self, WORK_ROLLED_BACK);
    assert_false (self.done.marked);
    script_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "; COMMIT", (txc_sql_reply_t){.tag = "ROLLBACK"});
    s_roll_back (&self, "before:b", "1234");
    s_over (&self, WORK_ROLLED_BACK);
}

static void a_branch_that_its_standby_has_not_confirmed_is_undone (void **state)
{
    (void) state;
    enlisted_t self = s_new (true);
    for (int undone = 0; undone < 2; undone++) {
        script_begin (&self, WORK_PREPARE, false);
        s_reply (&self, "txcoord.mark", s_wrote);
        s_reply (&self, "PREPARE TRANSACTION", (txc_sql_reply_t){.tag = "PREPARE TRANSACTION", .warned = 1});
        s_reply (&self, "ROLLBACK PREPARED 'g:b'",
                 undone ? (txc_sql_reply_t){0} : (txc_sql_reply_t){.sqlstate = "55000"});
        s_over (&self, undone ? WORK_ROLLED_BACK : WORK_LOST);
    }
}

static void a_lost_connection_leaves_the_outcome_open_only_after_commit_was_sent (void **state)
{
    (void) state;
    enlisted_t self = s_new (true);
    script_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "; COMMIT", s_lost);
    s_over (&self, WORK_LOST);
    assert_true (self.done.marked);
    script_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "; COMMIT", (txc_sql_reply_t){.sqlstate = "23505"});
    s_reply (&self, "ROLLBACK", s_lost);
    s_over (&self, WORK_ERROR);
    /* Without markers nobody could tell later, so the connection is tested first. */
    self.markers = false;
    script_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    assert_null (strstr (self.sql, "; COMMIT"));
    s_reply (&self, "advisory", s_lost);
    s_over (&self, WORK_ERROR);
    script_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_reply (&self, "advisory", s_wrote);
    s_reply (&self, "COMMIT", s_lost);
    s_over (&self, WORK_LOST);
    assert_false (self.done.marked);
}

static unsigned long long s_pid_99 (void *arg)
{
    (void) arg;
    return 99ull << 32;
}

static void a_branch_that_another_session_cannot_account_for_is_a_hazard (void **state)
{
    (void) state;
    static const struct {
        const char *committed, *pid;
        heur_t heur;
    } cases[] = {
        {"before:b", "1234", HEUR_NONE},    /* the same session, as it was before */
        {"another:b", "1234", HEUR_HAZARD}, /* a pooler has lent the session to others */
        {"before:b", "55", HEUR_HAZARD},    /* a pooler has chosen another session */
        {"", "99", HEUR_NONE},              /* the driver has connected again */
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        enlisted_t self = s_new (true);
        self.driver.session = s_pid_99;
        script_begin (&self, WORK_PREPARE, false);
        s_reply (&self, "txcoord.mark", (txc_sql_reply_t){.sqlstate = "22P02", .text = PG_SQL_NOT_BRANCH});
        s_roll_back (&self, cases[i].committed, cases[i].pid);
        s_over (&self, cases[i].heur ? WORK_HEURISTIC : WORK_ROLLED_BACK);
        assert_int_equal (self.done.heur, cases[i].heur);
    }
}

/* The session may still hold all its locks. */
static void a_rollback_that_fails_leaves_the_session_to_the_agent (void **state)
{
    (void) state;
    enlisted_t self = s_new (false);
    script_begin (&self, WORK_PREPARE, false);
    s_reply (&self, "txcoord.mark", (txc_sql_reply_t){.sqlstate = "XX000"});
    s_reply (&self, "ROLLBACK", (txc_sql_reply_t){.sqlstate = "XX000"});
    s_over (&self, WORK_LOST);
    assert_string_not_equal (self.done.error.text, "");
}

static void a_branch_that_its_application_calls_failed_is_not_marked (void **state)
{
    (void) state;
    enlisted_t self = s_new (true);
    self.failed = true;
    script_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_roll_back (&self, "before:b", "1234");
    s_over (&self, WORK_ROLLED_BACK);
    assert_int_equal (self.done.error.code, TXC_ERM);
}

static void an_error_of_a_deferred_trigger_is_not_blamed_on_the_marker (void **state)
{
    (void) state;
    assert_int_equal (pg_sql_failure ("42501", "permission denied for table bookmark"), PG_SQL_OTHER);
    assert_int_equal (pg_sql_failure ("42501", "permission denied for function mark"), PG_SQL_IS_NOT_SET_UP);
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
        pg_sql_name (&keys[i], name);
        assert_true (pg_sql_name_parse (name, &key));
        assert_memory_equal (&key, &keys[i], offsetof (txc_rm_key_t, mode) + 1);
        name[PG_SQL_NAME_PREFIX] = '!';
        assert_false (pg_sql_name_parse (name, &key));
        name[PG_SQL_NAME_PREFIX] = '\0';
        assert_false (pg_sql_name_parse (name, &key));
    }
}

/* The statements are written into buffers of a fixed size, and a text that is too long stops the program. */
static void the_longest_names_fit_into_every_statement (void **state)
{
    (void) state;
    for (int markers = 0; markers < 2; markers++) {
        enlisted_t self = s_new (true);
        uint64_t longest = UINT64_C (1) << 63;
        self.key = (txc_rm_key_t){longest, longest, longest, longest, 'p'};
        self.lock = longest;
        self.left_ms = UINT32_MAX;
        self.isolation = TXC_ISOLATION_REPEATABLE_READ;
        self.markers = markers;
        memset (self.gid, 'g', GTRID_MAX + 1 + BQUAL_MAX);
        txc_sql_reply_t begun = {.n_values = 2, .values = {"", "tt1700000000.123456 1234 "}};
        memset (begun.values[0], '\'', sizeof self.pg.role - 1);
        script_begin (&self, SCRIPT_BEGIN, false);
        s_reply (&self, "pg_has_role",
                 (txc_sql_reply_t){.n_values = 7, .values = {"agent", "t", "f", "t", "app", "t"}});
        s_reply (&self, "BEGIN", begun);
        s_reply (&self, "ROLLBACK; BEGIN", begun);
        s_over (&self, WORK_OK);
        self.session.writes = true;
        script_begin (&self, WORK_PREPARE, false);
        s_reply (&self, "PREPARE TRANSACTION", (txc_sql_reply_t){.sqlstate = "40001"});
        s_roll_back (&self, "-", "1234");
        s_over (&self, WORK_ROLLED_BACK);
    }
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (only_its_own_tag_is_a_yes),
        cmocka_unit_test (a_branch_that_its_standby_has_not_confirmed_is_undone),
        cmocka_unit_test (a_lost_connection_leaves_the_outcome_open_only_after_commit_was_sent),
        cmocka_unit_test (a_branch_that_another_session_cannot_account_for_is_a_hazard),
        cmocka_unit_test (a_rollback_that_fails_leaves_the_session_to_the_agent),
        cmocka_unit_test (a_branch_that_its_application_calls_failed_is_not_marked),
        cmocka_unit_test (an_error_of_a_deferred_trigger_is_not_blamed_on_the_marker),
        cmocka_unit_test (the_name_of_a_session_holds_every_key),
        cmocka_unit_test (the_longest_names_fit_into_every_statement),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
