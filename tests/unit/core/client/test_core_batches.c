/* SPDX-License-Identifier: Apache-2.0 */
/* Which commits share a batch, and when it starts.  The simulator checks what their callers are told. */
#include "../../test.h"

#include "app_rig.h"
#include "base/heap.h"
#include "core/client/batching/list_queues.h"

/* --- queues ---------------------------------------------------------------------------------- */

static statement_set_t s_set = {.n = 2, .size = 100, .n_rms = 2, .rms = {"a", "b"}};

static batch_call_t s_call (void)
{
    return (batch_call_t){.set = &s_set, .deadline_ms = 1000};
}

/* Starts the batch that is due, and returns its size.  0: none is due. */
static int s_start (list_queues_t *queues, lane_t *lane, uint64_t now_ms)
{
    batch_call_t *first = list_queues_due (queues, now_ms), *batch[BATCH_CALLS];
    return first ? list_queues_gather (first, lane, now_ms, batch) : 0;
}

/* Lets n commits arrive at the time 0, and runs all batches at now_ms.  Returns their sizes, as "1 3 2". */
static const char *s_sizes (int n, batch_call_t *calls, uint64_t now_ms)
{
    static char text[256];
    list_queues_t queues;
    lane_t lane;
    list_queues_init (&queues);
    list_queues_add (&queues, calls, 0);
    int size = sprintf (text, "%d", s_start (&queues, &lane, 0));
    for (int i = 1; i < n; i++)
        list_queues_add (&queues, &calls[i], 0);

    for (list_queues_free_lane (&lane, now_ms); list_queues_due (&queues, now_ms);
         list_queues_free_lane (&lane, now_ms))
        size += sprintf (text + size, " %d", s_start (&queues, &lane, now_ms));
    assert_true (list_is_empty (&queues.all));
    return text;
}

static void a_batch_has_limits (void **state)
{
    (void) state;
    batch_call_t calls[40];
    for (int i = 0; i < 40; i++)
        calls[i] = s_call();
    assert_string_equal (s_sizes (1, calls, 0), "1");
    assert_string_equal (s_sizes (40, calls, 0), "1 32 7");

    statement_set_t large = s_set;
    calls[3].set = &large;
    large.n = BATCH_STATEMENTS - 2;
    assert_string_equal (s_sizes (6, calls, 0), "1 2 2 1");
    large = s_set;
    large.size = BATCH_BYTES + 1;
    assert_string_equal (s_sizes (6, calls, 0), "1 2 1 2");

    calls[3] = s_call();
    calls[1].is_alone = calls[3].is_alone = true;
    assert_string_equal (s_sizes (6, calls, 0), "1 1 3 1");
    calls[1] = calls[3] = s_call();
    calls[3].deadline_ms = 10; /* It would take the time of the others. */
    assert_string_equal (s_sizes (6, calls, 10), "1 4 1");
}

static bool s_meet (batch_call_t other)
{
    list_queues_t queues;
    batch_call_t first = s_call();
    list_queues_init (&queues);
    list_queues_add (&queues, &first, 0);
    list_queues_add (&queues, &other, 0);
    bool meet = first.queue == other.queue;
    list_queues_fini (&queues);
    return meet;
}

static void only_equal_kinds_meet (void **state)
{
    (void) state;
    static const batch_options_t others[] = {{.timeout_ms = 1}, {.grace_ms = 1},     {.flags = FLAG_SETTLES},
                                             {.isolation = 1},  {.mode = MODE_3PC},  {.read_only = true},
                                             {.label = "x"},    {.parent = {.n = 1}}};
    batch_call_t other = s_call();
    assert_true (s_meet (other));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        other.options = others[i];
        assert_false (s_meet (other));
    }

    statement_set_t sets[] = {{.n_rms = 3, .rms = {"a", "b", "c"}},
                              {.n_rms = 2, .rms = {"b", "a"}},
                              {.n_rms = 2, .rms = {"a", "b"}, .form.is_parallel = true}};
    for (size_t i = 0; i < sizeof sets / sizeof *sets; i++)
        assert_false (s_meet ((batch_call_t){.set = &sets[i]}));
}

static void a_slow_batch_loses_its_lane (void **state)
{
    (void) state;
    list_queues_t queues;
    lane_t slow, next;
    batch_call_t calls[] = {s_call(), s_call(), s_call(), s_call()};
    list_queues_init (&queues);
    list_queues_add (&queues, &calls[0], 0);
    assert_int_equal (s_start (&queues, &slow, 0), 1);
    list_queues_add (&queues, &calls[1], 0);
    list_queues_add (&queues, &calls[2], 0);
    assert_int_equal (list_queues_next_ms (&queues), BATCH_PATIENCE_MS);
    assert_int_equal (s_start (&queues, &next, BATCH_PATIENCE_MS - 1), 0);
    assert_int_equal (s_start (&queues, &next, BATCH_PATIENCE_MS), 2);

    list_queues_add (&queues, &calls[3], 60);
    list_queues_free_lane (&slow, 60);
    assert_int_equal (list_queues_next_ms (&queues), 2 * BATCH_PATIENCE_MS);
    list_queues_free_lane (&next, 60);
    assert_ptr_equal (list_queues_due (&queues, 60), &calls[3]);
    list_queues_fini (&queues);
}

static void a_batch_waits_briefly_for_the_previous_callers (void **state)
{
    (void) state;
    list_queues_t queues;
    lane_t lane;
    batch_call_t calls[] = {s_call(), s_call(), s_call()};
    list_queues_init (&queues);
    list_queues_expect (&queues, 3, 10);
    for (int i = 0; i < 3; i++) {
        list_queues_add (&queues, &calls[i], 10);
        assert_int_equal (list_queues_next_ms (&queues), i < 2 ? 10 + BATCH_LINGER_MS : 0);
    }
    assert_int_equal (s_start (&queues, &lane, 10), 3);
    list_queues_free_lane (&lane, 10);
    assert_int_equal (list_queues_next_ms (&queues), NEVER_MS);

    list_queues_expect (&queues, 1, 20); /* A single caller never waits for itself. */
    list_queues_add (&queues, calls, 20);
    assert_ptr_equal (list_queues_due (&queues, 20), calls);
    list_queues_fini (&queues);
}

static void batches_overlap_only_if_waiting_gains_nothing (void **state)
{
    (void) state;
    for (uint8_t level = 0; level <= ISOLATION_SERIALIZABLE; level++) {
        bool has_snapshot = level >= ISOLATION_REPEATABLE_READ;
        batch_call_t calls[1 + BATCH_CALLS];
        list_queues_t queues;
        lane_t lane;
        list_queues_init (&queues);
        for (int i = 0; i <= BATCH_CALLS; i++) {
            calls[i] = s_call();
            calls[i].options.isolation = level;
            list_queues_add (&queues, &calls[i], 0);
            s_start (&queues, &lane, 0);
            assert_int_equal (list_queues_may_overlap (&lane, false, 0), !has_snapshot && i == BATCH_CALLS);
            assert_int_equal (list_queues_may_overlap (&lane, false, BATCH_SLOW_MS), !has_snapshot);
        }
        list_queues_fini (&queues);
    }
}

/* --- callers -------------------------------------------------------------------------------- */

/* Begins the commit of a new caller with one statement, and returns that operation. */
static unsigned s_commit (app_t *app, uint32_t timeout_ms)
{
    app_do (app, (client_event_t){.op = OP_BEGIN, .flags = FLAG_BATCH, .timeout_ms = timeout_ms});
    set_form_t form = {.kind = SET_AT_COMMIT, .wants_results = true, .may_group = true, .may_share = true};
    assert_int_equal (
        app_do (app, (client_event_t){.op = OP_EXEC, .set = one_statement_as (form, app_rms[PG], false)}),
        TXC_OK);
    return app_start (app, (client_event_t){.op = OP_COMMIT});
}

/* Lets the agent run the latest batch, and answer its commit in one phase. */
static void s_serve (app_t *app, int outcome)
{
    const msg_t *exec = app_last (app, MSG_EXEC);
    msg_t answer = {
        .type = MSG_EXEC_REPLY, .gtrid = exec->gtrid, .rm = "bank_pg", .token = 7, .exec_reply.seq = 1};
    app_hear (app, answer);
    answer =
        (msg_t){.type = MSG_BRANCH_ENDED,
                .gtrid = answer.gtrid,
                .rm = "bank_pg",
                .token = 7,
                .error = &(errinfo_t){.code = TXC_ERM, .sqlstate = "40001", .text = "about another caller"},
                .branch_ended.code = outcome};
    app_hear (app, answer);
}

static void a_shared_outcome_tells_nothing_about_other_callers (void **state)
{
    app_t *app = *state;
    unsigned first = s_commit (app, TIMEOUT_MS),
             shared[] = {s_commit (app, TIMEOUT_MS), s_commit (app, TIMEOUT_MS)};
    s_serve (app, TXC_ROLLED_BACK);
    assert_int_equal (app->codes[first], TXC_ROLLED_BACK);
    s_serve (app, TXC_HAZARD);

    assert_int_equal (app_count (app, MSG_EXEC), 2);
    for (int i = 0; i < 2; i++) {
        assert_int_equal (app->codes[shared[i]], TXC_HAZARD);
        assert_int_equal (app->errors[shared[i]].code, TXC_HAZARD);
        assert_non_null (strstr (app->errors[shared[i]].text, "2 callers share the transaction txc-"));
    }
    assert_int_equal (app_end (app, OP_COMMIT), TXC_HAZARD);
}

static void a_caller_does_not_wait_beyond_its_time (void **state)
{
    app_t *app = *state;
    s_commit (app, 20);
    unsigned second = s_commit (app, 20);
    app_pass (app, 20);
    assert_int_equal (app->codes[second], TXC_ROLLED_BACK);
    assert_int_equal (app->errors[second].code, TXC_ETIMEDOUT);
    assert_int_equal (app_count (app, MSG_EXEC), 1);
}

static void a_released_caller_leaves_its_queue (void **state)
{
    app_t *app = *state;
    s_commit (app, TIMEOUT_MS);
    unsigned second = s_commit (app, TIMEOUT_MS);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_FORGET}), TXC_OK);
    assert_int_equal (app->codes[second], TXC_UNKNOWN);
    s_serve (app, TXC_OK);
    app_pass (app, 1000);
    assert_int_equal (app_count (app, MSG_EXEC), 1);
}

#define WITH_APP(test) cmocka_unit_test_setup_teardown (test, app_setup, app_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test (a_batch_has_limits),
                                       cmocka_unit_test (only_equal_kinds_meet),
                                       cmocka_unit_test (a_slow_batch_loses_its_lane),
                                       cmocka_unit_test (a_batch_waits_briefly_for_the_previous_callers),
                                       cmocka_unit_test (batches_overlap_only_if_waiting_gains_nothing),
                                       WITH_APP (a_shared_outcome_tells_nothing_about_other_callers),
                                       WITH_APP (a_caller_does_not_wait_beyond_its_time),
                                       WITH_APP (a_released_caller_leaves_its_queue)};
    return cmocka_run_group_tests (tests, NULL, NULL);
}
