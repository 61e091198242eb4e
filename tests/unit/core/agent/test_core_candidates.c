/* SPDX-License-Identifier: Apache-2.0 */
/* For how long commits wait for standbys that lag, fall silent, leave and return. */
#include "../../test.h"

#include <string.h>

#include "base/heap.h"
#include "core/agent/replication/candidates.h"

enum { POLL_MS = 50, SECOND_MS = 1000, HISTORY = 20000 };

typedef struct link {
    uint64_t lag_ms;
    bool is_cut, is_closed, is_backup;
    uint64_t connection;
    const char *name; /* NULL: its own */
    uint64_t flushed, reported_lag_ms;
} link_t;

/* A primary with its standbys.  Time passes in steps of one poll. */
static struct {
    candidates_t candidates;
    link_t links[4];
    uint32_t n_links;
    uint64_t now_ms, position;
    uint64_t positions[HISTORY]; /* at each step */
    uint32_t n_changes;          /* between a healthy status and one that names a standby */
    bool is_named;
} w;

/* Returns true if the demand has passed. */
static bool s_step (demand_t demand)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    w.now_ms += POLL_MS;
    assert_true (w.now_ms / POLL_MS < HISTORY);
    w.positions[w.now_ms / POLL_MS] = w.position;

    standby_t list[4];
    standbys_t standbys = {.flushed = w.position, .list = list};
    for (uint32_t i = 0; i < w.n_links; i++) {
        link_t *link = &w.links[i];
        uint64_t arrived = w.positions[(w.now_ms - link->lag_ms) / POLL_MS];
        if (link->is_closed)
            continue;
        if (!link->is_cut && arrived > link->flushed) {
            link->flushed = arrived;
            link->reported_lag_ms = link->lag_ms;
        }
        standby_t *standby = &list[standbys.count++];
        *standby = (standby_t){.id = 4 * link->connection + i + 1,
                               .flushed = link->flushed,
                               .lag_ms = link->reported_lag_ms,
                               .is_server = !link->is_backup,
                               .is_streaming = true};
        strcpy (standby->name, link->name ? link->name : names[i]);
    }

    listing_t listing = {.standbys = &standbys, .began_ms = w.now_ms, .now_ms = w.now_ms, .demand = demand};
    candidates_take (&w.candidates, &listing);
    bool has_passed = demand.position != 0 && candidates_confirm (&w.candidates, &listing);

    bool is_named = *candidates_lagging (&w.candidates) || *candidates_left_out (&w.candidates);
    w.n_changes += is_named != w.is_named;
    w.is_named = is_named;
    return has_passed;
}

/* Returns the whole seconds for which one commit waits. */
static uint64_t s_commit (void)
{
    demand_t demand = {.position = ++w.position, .since_ms = w.now_ms};
    while (!s_step (demand))
        continue;
    return (w.now_ms - demand.since_ms) / SECOND_MS;
}

/* Commits one transaction after the other, and returns the sum of their waits. */
static uint64_t s_work (uint64_t seconds)
{
    uint64_t waits = 0;
    for (uint64_t until_ms = w.now_ms + seconds * SECOND_MS; w.now_ms < until_ms;)
        waits += s_commit();
    return waits;
}

static void s_rest (uint64_t seconds)
{
    for (uint64_t until_ms = w.now_ms + seconds * SECOND_MS; w.now_ms < until_ms;)
        s_step ((demand_t){});
}

static void s_start (uint32_t n_links)
{
    candidates_clear (&w.candidates);
    memset (&w, 0, sizeof w);
    w.n_links = n_links;
    assert_int_equal (s_work (60), 0);
}

static void a_second_standby_vanishes_within_a_second (void **)
{
    s_start (2);
    w.links[1].is_cut = true;
    assert_int_equal (s_work (100), 1);
    assert_string_equal (candidates_left_out (&w.candidates), "b");
    assert_int_equal (w.n_changes, 1);
}

static void the_only_standby_gets_its_time_also_after_a_long_rest (void **)
{
    s_start (1);
    w.links[0].is_cut = true;
    s_rest (200);
    assert_int_equal (s_commit(), 40);
    assert_int_equal (s_work (20), 0);

    w.links[0].is_closed = true;
    s_work (100);
    assert_int_equal (w.n_changes, 1);
}

static void standbys_that_stall_together_are_not_left_out_one_by_one (void **)
{
    s_start (3);
    w.links[1].is_cut = true;
    assert_int_equal (s_commit(), 1);
    w.links[2].is_cut = true;
    assert_int_equal (s_commit(), 40 - 1);
}

static void a_slow_standby_cannot_put_the_end_off (void **)
{
    s_start (1);
    w.links[0].lag_ms = 6 * SECOND_MS;
    assert_int_equal (s_work (100), 42);

    s_rest (200);
    assert_int_equal (s_work (100), 0);
    assert_int_equal (w.n_changes, 1);

    w.links[0].lag_ms = 0;
    s_work (29);
    assert_true (w.is_named);
    s_work (2);
    assert_int_equal (w.n_changes, 2);
}

static void a_silent_standby_gets_its_time_whatever_it_has_cost (void **)
{
    s_start (1);
    w.links[0].lag_ms = 6 * SECOND_MS;
    assert_int_equal (s_work (35), 36);
    w.links[0].is_cut = true;
    assert_int_equal (s_commit(), 40);
}

static void a_closed_connection_counts_for_a_second (void **)
{
    for (uint32_t n_links = 1; n_links <= 3; n_links++) {
        s_start (n_links);
        w.links[0].is_closed = true;
        assert_int_equal (s_work (100), 1);
        assert_int_equal (w.n_changes, 0);
    }
}

static void a_link_that_the_server_gives_up_keeps_its_time (void **)
{
    s_start (1);
    w.links[0].is_cut = true;
    w.position++;
    s_rest (10);
    w.links[0].is_closed = true;
    assert_int_equal (s_commit(), 30);
}

static void a_standby_helps_before_it_has_returned (void **)
{
    s_start (2);
    w.links[1].is_cut = true;
    s_work (100);
    w.links[1].is_cut = false;
    s_work (5);
    w.links[0].is_cut = true;
    assert_int_equal (s_work (100), 1);
}

static void a_standby_that_was_only_silent_returns_to_an_idle_server (void **)
{
    s_start (1);
    w.links[0].is_cut = true;
    s_work (50);
    w.links[0].is_cut = false;
    s_rest (31);
    assert_int_equal (w.n_changes, 2);
}

static void an_outvoted_standby_that_falls_silent_gets_its_time (void **)
{
    s_start (3);
    w.links[0].lag_ms = 6 * SECOND_MS;
    s_work (30);
    w.links[0].is_cut = w.links[1].is_cut = true;
    assert_int_equal (s_commit(), 40);
}

static void an_outvoted_standby_that_stays_slow_is_left_out (void **)
{
    s_start (3);
    w.links[0].lag_ms = 6 * SECOND_MS;
    assert_int_equal (s_work (50), 1);
    w.links[1].is_cut = true;
    assert_int_equal (s_work (50), 1);
}

static void an_outvoted_standby_that_has_caught_up_still_counts (void **)
{
    s_start (3);
    w.links[0].is_cut = true;
    s_work (25);
    w.links[0].is_cut = false;
    s_work (20);
    w.links[0].is_cut = w.links[1].is_cut = true;
    assert_int_equal (s_commit(), 40);
}

static void a_dead_connection_is_forgotten_if_its_standby_is_back (void **)
{
    s_start (1);
    w.links[0].is_cut = true;
    s_work (45);
    w.links[w.n_links++].name = "a";
    s_work (15);
    w.links[0].is_closed = true;
    s_work (2);
    assert_false (w.is_named);
}

static void a_restart_does_not_inherit_the_state_of_a_namesake (void **)
{
    s_start (2);
    w.links[1].name = "a";
    w.links[0].is_cut = true;
    s_work (60);
    w.links[0].is_closed = true;
    s_work (10);

    w.links[1].connection++;
    s_work (2);
    w.links[1].is_cut = true;
    assert_int_equal (s_commit(), 40);
}

static void a_sender_that_turns_out_to_be_a_backup_stops_counting (void **)
{
    s_start (1);
    w.links[0].is_backup = true;
    assert_int_equal (s_work (10), 1);
}

static void a_new_standby_is_not_blamed_for_an_old_wait (void **)
{
    s_start (1);
    w.links[0].is_cut = true;
    demand_t demand = {.position = ++w.position, .since_ms = w.now_ms};
    while (w.now_ms < demand.since_ms + 20 * SECOND_MS)
        assert_false (s_step (demand));

    w.links[w.n_links++].is_cut = true;
    assert_false (s_step (demand));
    assert_false (s_step (demand));
    w.links[1].is_cut = false;
    assert_true (s_step (demand));
    assert_string_equal (candidates_lagging (&w.candidates), "");
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (a_second_standby_vanishes_within_a_second),
        cmocka_unit_test (the_only_standby_gets_its_time_also_after_a_long_rest),
        cmocka_unit_test (standbys_that_stall_together_are_not_left_out_one_by_one),
        cmocka_unit_test (a_slow_standby_cannot_put_the_end_off),
        cmocka_unit_test (a_silent_standby_gets_its_time_whatever_it_has_cost),
        cmocka_unit_test (a_closed_connection_counts_for_a_second),
        cmocka_unit_test (a_link_that_the_server_gives_up_keeps_its_time),
        cmocka_unit_test (a_standby_helps_before_it_has_returned),
        cmocka_unit_test (a_standby_that_was_only_silent_returns_to_an_idle_server),
        cmocka_unit_test (an_outvoted_standby_that_falls_silent_gets_its_time),
        cmocka_unit_test (an_outvoted_standby_that_stays_slow_is_left_out),
        cmocka_unit_test (an_outvoted_standby_that_has_caught_up_still_counts),
        cmocka_unit_test (a_dead_connection_is_forgotten_if_its_standby_is_back),
        cmocka_unit_test (a_restart_does_not_inherit_the_state_of_a_namesake),
        cmocka_unit_test (a_sender_that_turns_out_to_be_a_backup_stops_counting),
        cmocka_unit_test (a_new_standby_is_not_blamed_for_an_old_wait),
    };
    int n_failed = cmocka_run_group_tests (tests, NULL, NULL);
    candidates_clear (&w.candidates);
    return n_failed;
}
