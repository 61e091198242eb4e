/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What slow writes mean for the agent's verdict on a database.  Its probe always succeeds.
 */
#include "config.h"

#include "../test.h"

#include "txagent/progress.h"

static progress_t *s_progress;
static list_t s_running; /* the items without a result */
static uint64_t s_now_ms;

static int s_setup (void **state)
{
    (void) state;
    s_progress = progress_new (true, 0);
    list_init (&s_running);
    s_now_ms = 100000;
    return 0;
}

static int s_teardown (void **state)
{
    (void) state;
    progress_destroy (&s_progress);
    return 0;
}

/* An operation that began took_ms ago succeeds now. */
static void s_succeed (work_op_t op, uint64_t took_ms)
{
    item_t item = {.work.op = (uint8_t) op, .done.status = WORK_OK, .began_ms = s_now_ms - took_ms};
    progress_note (s_progress, &item, s_now_ms);
}

static status_progress_t s_verdict (void)
{
    progress_note (s_progress, &(item_t){.purpose = ITEM_PROBE}, s_now_ms);
    return progress_judge (s_progress, &s_running, 0, s_now_ms).progress;
}

static void a_slow_write_counts_for_some_time_after_its_end (void **state)
{
    (void) state;
    static const work_op_t writes[] = {WORK_PREPARE, WORK_COMMIT, WORK_COMMIT_ONE_PHASE, WORK_ROLLBACK};
    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        s_succeed (writes[i], DATABASE_SLOW_MS);
        assert_int_equal (s_verdict(), PROGRESS_FAILING);
        s_now_ms += WRITE_EVIDENCE_MS - 1;
        assert_int_equal (s_verdict(), PROGRESS_FAILING);
        s_now_ms += 1;
        assert_int_equal (s_verdict(), PROGRESS_OK);
    }
}

static void a_quick_commit_ends_the_problem_for_good (void **state)
{
    (void) state;
    s_succeed (WORK_COMMIT, DATABASE_SLOW_MS);
    s_succeed (WORK_COMMIT, DATABASE_SLOW_MS - 1);
    assert_int_equal (s_verdict(), PROGRESS_OK);
    s_now_ms += WRITE_EVIDENCE_MS - 1;
    assert_int_equal (s_verdict(), PROGRESS_OK);
}

static void a_slow_write_beside_quick_commits_is_no_problem (void **state)
{
    (void) state;
    s_succeed (WORK_COMMIT, 1);
    s_succeed (WORK_COMMIT, DATABASE_SLOW_MS);
    assert_int_equal (s_verdict(), PROGRESS_OK);
}

/* PostgreSQL's sweep does not wait for a synchronous standby, so it is quick when commits are not. */
static void a_quick_sweep_does_not_disprove_a_slow_write (void **state)
{
    (void) state;
    s_succeed (WORK_COMMIT, DATABASE_SLOW_MS);
    blob_t *markers = blob_new (NULL, 0);
    item_t sweep = {.work = {.op = WORK_SWEEP, .body = markers}, .began_ms = s_now_ms};
    progress_note (s_progress, &sweep, s_now_ms);
    blob_destroy (&markers);
    assert_int_equal (s_verdict(), PROGRESS_FAILING);
}

/* Transactions that time out can leave more than WRITE_EVIDENCE_MS between two writes. */
static void statements_without_a_commit_prolong_the_doubt_to_a_minute (void **state)
{
    (void) state;
    s_succeed (WORK_ROLLBACK, DATABASE_SLOW_MS);
    for (int seconds = 5; seconds < 60; seconds += 5) {
        s_now_ms += 5000;
        s_succeed (WORK_EXEC, DATABASE_SLOW_MS);
        assert_int_equal (s_verdict(), seconds < 15 ? PROGRESS_FAILING : PROGRESS_UNKNOWN);
    }
    s_now_ms += 5000;
    assert_int_equal (s_verdict(), PROGRESS_OK);
}

static void a_late_statement_renews_the_doubt_as_soon_as_it_runs (void **state)
{
    (void) state;
    s_succeed (WORK_ROLLBACK, DATABASE_SLOW_MS);
    s_now_ms += WRITE_EVIDENCE_MS;
    assert_int_equal (s_verdict(), PROGRESS_OK);

    item_t statement = {.work.op = WORK_EXEC, .began_ms = s_now_ms++};
    list_append (&s_running, &statement.owned);
    assert_int_equal (s_verdict(), PROGRESS_UNKNOWN);
    list_remove (&statement.owned);
    progress_note (s_progress, &statement, s_now_ms);
    assert_int_equal (s_verdict(), PROGRESS_UNKNOWN);
}

static void a_service_may_be_slow (void **state)
{
    (void) state;
    progress_destroy (&s_progress);
    s_progress = progress_new (false, 0);
    s_succeed (WORK_COMMIT, DATABASE_SLOW_MS);
    assert_int_equal (s_verdict(), PROGRESS_OK);
}

/* A deferred constraint can make a prepare wait for a row. */
static void slow_statements_and_waits_for_locks_are_no_slow_writes (void **state)
{
    (void) state;
    s_succeed (WORK_EXEC, DATABASE_SLOW_MS);
    item_t prepare = {.work.op = WORK_PREPARE,
                      .done.status = WORK_OK,
                      .began_ms = s_now_ms - DATABASE_SLOW_MS,
                      .lock_wait_ms = s_now_ms - 1};
    progress_note (s_progress, &prepare, s_now_ms);
    assert_int_equal (s_verdict(), PROGRESS_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_slow_write_counts_for_some_time_after_its_end),
        TEST (a_quick_commit_ends_the_problem_for_good),
        TEST (a_slow_write_beside_quick_commits_is_no_problem),
        TEST (a_quick_sweep_does_not_disprove_a_slow_write),
        TEST (statements_without_a_commit_prolong_the_doubt_to_a_minute),
        TEST (a_late_statement_renews_the_doubt_as_soon_as_it_runs),
        TEST (a_service_may_be_slow),
        TEST (slow_statements_and_waits_for_locks_are_no_slow_writes),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
