/* SPDX-License-Identifier: Apache-2.0 */
/* Several databases in one server: the pace of their attempts to attach, and their common budget. */
#include <stdio.h>

#include "agent_rig.h"
#include "base/heap.h"
#include "core/agent/admission.h"
#include "../../test.h"

enum { N_DATABASES = 10, AT_ONCE = 4, POLL_MS = 200 };

/* --- the pace ------------------------------------------------------------------------------------ */

static rig_t *s_start (void **state)
{
    rig_t *rig = *state;
    rig->config.n_rms = N_DATABASES;
    for (int i = 0; i < N_DATABASES; i++) {
        rig->config.rms[i] = (agent_rm_t){.sessions = true, .server = 1, .shares_connections = true};
        snprintf (rig->config.rms[i].name, sizeof rig->config.rms[i].name, "t%d", i);
    }
    rig_start (rig);
    rig_welcome (rig, 0);
    return rig;
}

static int s_count_attempts (const rig_t *rig)
{
    int n = 0;
    for (unsigned i = 0; i < rig->n_work; i++)
        n += rig->work[i].op == WORK_RECOVER;
    return n;
}

static void s_refuse (rig_t *rig, work_status_t status, int code)
{
    rig_done (rig, (work_done_t){.op = WORK_RECOVER, .status = (uint8_t) status, .error.code = code});
    rig_drop_messages (rig);
}

/* Returns an agent that has found each lock taken, and has no attempt running. */
static rig_t *s_stand_by (void **state)
{
    rig_t *rig = s_start (state);
    for (int i = 0; i < N_DATABASES; i++) {
        assert_in_range (s_count_attempts (rig), 1, AT_ONCE);
        assert_true (rig_work (rig, WORK_RECOVER)->skips_taken_lock);
        s_refuse (rig, WORK_ERROR, TXC_ELOCKED);
    }
    assert_int_equal (s_count_attempts (rig), 0);
    return rig;
}

static void a_standby_polls_one_lock_after_the_other (void **state)
{
    rig_t *rig = s_stand_by (state);
    unsigned polled = 0;
    for (int i = 0; i < N_DATABASES; i++) {
        rig_pass (rig, POLL_MS);
        assert_int_equal (s_count_attempts (rig), 1);
        assert_false (rig_work (rig, WORK_RECOVER)->skips_taken_lock);
        polled |= 1u << rig_work (rig, WORK_RECOVER)->id.rm;
        s_refuse (rig, WORK_ERROR, TXC_ELOCKED);
    }
    assert_int_equal (polled, (1u << N_DATABASES) - 1);

    /* One free lock makes it try the others. */
    rig_pass (rig, POLL_MS);
    rig_answer (rig, WORK_RECOVER, WORK_OK);
    assert_int_equal (s_count_attempts (rig), AT_ONCE);
}

static void a_vacant_database_is_tried_at_once_and_an_old_order_is_void (void **state)
{
    rig_t *rig = s_stand_by (state);
    msg_t notice = {.type = MSG_SWEEP, .epoch = rig->epoch, .rm = "t7", .sweep.is_vacant = true};
    rig_deliver (rig, notice);
    assert_int_equal (rig_work (rig, WORK_RECOVER)->id.rm, 7);

    /* The order comes during that attempt, and the leader does not repeat it. */
    notice.sweep.take_over = 99;
    rig_deliver (rig, notice);
    s_refuse (rig, WORK_ERROR, TXC_ELOCKED);
    rig_pass (rig, 3000);
    for (int i = 0; i < N_DATABASES; i++) {
        assert_int_equal (rig_work (rig, WORK_RECOVER)->take_over, 0);
        s_refuse (rig, WORK_ERROR, TXC_ELOCKED);
        rig_pass (rig, POLL_MS);
    }
}

static void all_databases_wait_for_a_server_that_does_not_answer (void **state)
{
    rig_t *rig = s_start (state);
    for (int i = 0; i < AT_ONCE; i++)
        s_refuse (rig, WORK_LOST, TXC_ERMFAIL);
    assert_int_equal (s_count_attempts (rig), 0);

    rig_pass (rig, POLL_MS);
    assert_int_equal (s_count_attempts (rig), AT_ONCE);
}

/* --- the budget ---------------------------------------------------------------------------------- */

enum { CAPACITY = 16 };

typedef struct budget {
    admission_t *admission;
    permit_t *permits[128];
    int n_permits;
} budget_t;

/* Asks for n permits, for the transactions first to first + n - 1.  Returns how many are granted. */
static int s_ask (budget_t *self, uint64_t first, int n, permit_t request)
{
    static const bool serves[] = {true, true, true};
    for (int i = 0; i < n; i++) {
        request.id.gtrid = (gtrid_t){.cluster = 1, .session = 1, .n = first + (uint64_t) i, .mode = MODE_2PC};
        self->permits[self->n_permits++] = admission_request (self->admission, &request);
    }

    int n_granted = 0;
    while (admission_grant (self->admission, serves, NEVER_MS, 1))
        n_granted++;
    return n_granted;
}

static void s_fini (budget_t *self)
{
    while (self->n_permits > 0)
        admission_leave (&self->permits[--self->n_permits]);
    admission_destroy (&self->admission);
}

static void one_database_leaves_room_and_nested_transactions_pass_a_full_budget (void **state)
{
    (void) state;
    budget_t budget = {.admission = admission_share (admission_new (CAPACITY))};
    assert_int_equal (s_ask (&budget, 100, 20, (permit_t){.id.rm = 0}), 12);
    assert_int_equal (s_ask (&budget, 200, 20, (permit_t){.id.rm = 0, .is_holder = true}), 2);
    assert_int_equal (s_ask (&budget, 300, 20, (permit_t){.id.rm = 1, .is_holder = true}), 2);

    /* One child begins, and only that one gets a second database.  Its own child passes, too. */
    assert_int_equal (s_ask (&budget, 400, 5, (permit_t){.id.rm = 1, .is_holder = true, .depth = 1}), 1);
    assert_int_equal (s_ask (&budget, 400, 5, (permit_t){.id.rm = 2, .is_holder = true, .depth = 1}), 1);
    assert_int_equal (s_ask (&budget, 500, 1, (permit_t){.id.rm = 0, .is_holder = true, .depth = 2}), 1);
    s_fini (&budget);
}

static void a_full_database_does_not_shrink_the_budget (void **state)
{
    (void) state;
    budget_t budget = {.admission = admission_share (admission_new (CAPACITY))};
    assert_int_equal (s_ask (&budget, 100, 3, (permit_t){.id.rm = 0}), 3);
    admission_requeue (budget.admission, budget.permits[2], true);
    assert_int_equal (s_ask (&budget, 200, 5, (permit_t){.id.rm = 1}), 5);

    admission_raise_limit (budget.admission, 0);
    assert_int_equal (s_ask (&budget, 300, 5, (permit_t){.id.rm = 0}), 1);
    s_fini (&budget);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, rig_setup, rig_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_standby_polls_one_lock_after_the_other),
        TEST (a_vacant_database_is_tried_at_once_and_an_old_order_is_void),
        TEST (all_databases_wait_for_a_server_that_does_not_answer),
        TEST (one_database_leaves_room_and_nested_transactions_pass_a_full_budget),
        TEST (a_full_database_does_not_shrink_the_budget),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
