/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What slow writes and the probes of neighbours mean for the agent's verdict on a database.
 */
#include "config.h"

#include "../test.h"

#include "txagent/progress.h"

static progress_t *s_progress;
static list_t s_running; /* the items without a result */
static server_probes_t s_server;
static uint64_t s_now_ms;

static int s_setup (void **state)
{
    (void) state;
    s_progress = progress_new (true, 0, &s_server);
    s_server = (server_probes_t){0};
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
    s_progress = progress_new (false, 0, &s_server);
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

/* --- many databases in one server ------------------------------------------------------------ */

enum { TENANTS = 250, PROBES_A_SECOND = 10 /* that the server can take */ };

static progress_t *s_tenants[TENANTS];

static int s_attach_tenants (void **state)
{
    s_setup (state);
    finding_t rights = {.check = "rights"};
    item_t recover = {.work.op = WORK_RECOVER, .done.status = WORK_OK};
    recover.findings[TXC_RM_RIGHTS] = (buffer_t){.bytes = (void *) &rights, .size = sizeof rights};
    for (int i = 0; i < TENANTS; i++) {
        s_tenants[i] = progress_new (true, TENANTS - 1, &s_server);
        progress_note (s_tenants[i], &recover, s_now_ms);
    }
    return 0;
}

static int s_destroy_tenants (void **state)
{
    for (int i = 0; i < TENANTS; i++)
        progress_destroy (&s_tenants[i]);
    return s_teardown (state);
}

/* A second passes, and a monitor asks.  The probes of the first databases fail.  Returns the number of
 * probes. */
static unsigned s_monitor (int n_broken)
{
    unsigned n_probes = 0;
    s_now_ms += 1000;
    for (int i = 0; i < TENANTS && n_probes < PROBES_A_SECOND; i++) {
        if (!progress_begin_probe (s_tenants[i], s_now_ms))
            continue;
        item_t probe = {.purpose = ITEM_PROBE, .done.error.code = i < n_broken ? TXC_ERMFAIL : TXC_OK};
        progress_note (s_tenants[i], &probe, s_now_ms);
        n_probes++;
    }
    return n_probes;
}

static unsigned s_count_healthy (void)
{
    unsigned count = 0;
    for (int i = 0; i < TENANTS; i++)
        count += progress_judge (s_tenants[i], &s_running, 0, s_now_ms).progress == PROGRESS_OK;
    return count;
}

static void idle_neighbours_stay_healthy_with_three_probes_a_second (void **state)
{
    (void) state;
    unsigned n_probes = 0;
    for (int second = 0; second < 1000; second++) {
        assert_int_equal (s_count_healthy(), TENANTS);
        n_probes += s_monitor (0);
    }
    assert_true (n_probes <= 3000);
}

static void old_probes_do_not_count_without_a_new_one_in_the_server (void **state)
{
    (void) state;
    s_now_ms += 60000;
    assert_int_equal (s_count_healthy(), 0);
    assert_int_equal (s_monitor (0), 1);
    assert_int_equal (s_count_healthy(), TENANTS);
}

static void a_new_failure_voids_the_old_probes_of_the_neighbours (void **state)
{
    (void) state;
    for (int second = 0; second < 10; second++)
        s_monitor (0);
    s_monitor (TENANTS);
    assert_int_equal (s_count_healthy(), 0);
}

static void a_database_that_stays_broken_does_not_blind_its_neighbours (void **state)
{
    (void) state;
    for (int second = 0; second < 60; second++)
        s_monitor (1);
    for (int second = 0; second < 300; second++) {
        s_monitor (1);
        assert_int_equal (s_count_healthy(), TENANTS - 1);
    }
}

#define TENANTS_TEST(name) cmocka_unit_test_setup_teardown (name, s_attach_tenants, s_destroy_tenants)
#define TEST(name)         cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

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
        TENANTS_TEST (idle_neighbours_stay_healthy_with_three_probes_a_second),
        TENANTS_TEST (old_probes_do_not_count_without_a_new_one_in_the_server),
        TENANTS_TEST (a_new_failure_voids_the_old_probes_of_the_neighbours),
        TENANTS_TEST (a_database_that_stays_broken_does_not_blind_its_neighbours),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
