/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deadlocks across resource managers: detection from reported waits, and the fate of the transactions.
 */
#include "../../test.h"

#include "base/mem.h"
#include "../core_world.h"

enum { SOON = 30, PG = 0, MY = 1 };

static const char *const s_rms[] = {"bank_pg", "bank_my"};

/* --- the leader ------------------------------------------------------------------ */

/* A branch of the n-th transaction. */
static lock_party_t s_party (int rm, uint64_t n)
{
    return (lock_party_t){.gtrid = {.cluster = 1, .session = 2, .n = n, .mode = MODE_2PC},
                          .token = 10 * n + (uint64_t) rm,
                          .statement = 1};
}

/* The transaction waiter waits for blocker, and that is all there is in rm; 0: nobody waits there. */
static void s_report (world_t *w, int rm, uint64_t waiter, uint64_t blocker)
{
    lock_wait_t wait = {.waiter = s_party (rm, waiter), .blocker = s_party (rm, blocker)};
    msg_t message = {.type = MSG_LOCK_WAITS, .lock_waits = {.n_waits = waiter ? 1 : 0, .waits = &wait}};
    copy_text (message.rm, sizeof message.rm, s_rms[rm]);
    world_forge (w, 'L', message);
}

/* How many branches are rolled back since the last look. */
static unsigned s_victims (world_t *w)
{
    unsigned count = world_count (w, "DEADLOCK");
    w->trace[0] = '\0';
    return count;
}

/* Both branches of one transaction: the one that waits, and the one that is waited for. */
static void a_cycle_is_broken (void **state)
{
    world_t *w = *state;
    s_report (w, PG, 1, 2);
    world_pass (w, SOON);
    s_report (w, MY, 2, 1);
    assert_int_equal (s_victims (w), 0);
    world_pass (w, SOON);
    s_report (w, PG, 1, 2);
    assert_int_equal (s_victims (w), 2);
    assert_int_equal (w->last[MSG_DEADLOCK].gtrid.n + w->last[MSG_DEADLOCK].deadlock.other.n, 1 + 2);
    s_report (w, PG, 1, 2); /* the messages are on their way */
    assert_int_equal (s_victims (w), 0);
}

/* The first one has ended before the other one began, but that was not reported. */
static void waits_that_were_not_at_once_are_no_cycle (void **state)
{
    world_t *w = *state;
    s_report (w, PG, 1, 2);
    world_pass (w, SOON);
    s_report (w, MY, 2, 1);
    world_pass (w, SOON);
    s_report (w, PG, 0, 0);
    for (int i = 0; i < 3; i++) {
        world_pass (w, SOON);
        s_report (w, MY, 2, 1);
    }
    assert_int_equal (s_victims (w), 0);
}

/* The leader cannot order two reports that arrive at the same time, so they do not prove a cycle. It needs
 * one later report from each resource manager. */
static void reports_at_the_same_time_are_repeated (void **state)
{
    world_t *w = *state;
    s_report (w, PG, 1, 2);
    s_report (w, MY, 2, 1);
    world_pass (w, SOON);
    s_report (w, PG, 1, 2);
    assert_int_equal (s_victims (w), 0);
    s_report (w, MY, 2, 1);
    assert_int_equal (s_victims (w), 2);
}

static void waits_for_one_that_goes_on_are_no_cycle (void **state)
{
    world_t *w = *state;
    for (int i = 0; i < 4; i++) {
        s_report (w, PG, 1, 2);
        s_report (w, MY, 2, 3);
        world_pass (w, SOON);
    }
    assert_int_equal (s_victims (w), 0);
}

/* An agent that is silent has not said that its waits go on. */
static void old_reports_do_not_count (void **state)
{
    world_t *w = *state;
    s_report (w, PG, 1, 2);
    world_pass (w, 2000);
    s_report (w, MY, 2, 1);
    world_pass (w, SOON);
    s_report (w, MY, 2, 1);
    assert_int_equal (s_victims (w), 0);
}

/* A peer that only says so; and many waits cost little. */
static void only_the_agent_reports (void **state)
{
    world_t *w = *state;
    static lock_wait_t waits[LOCK_WAITS_MAX];
    for (uint32_t i = 0; i < LOCK_WAITS_MAX; i++)
        waits[i] = (lock_wait_t){.waiter = s_party (PG, i + 1), .blocker = s_party (PG, i + 2)};
    msg_t message = {
        .type = MSG_LOCK_WAITS, .rm = "nobody", .lock_waits = {.n_waits = LOCK_WAITS_MAX, .waits = waits}};
    world_forge (w, 'L', message);
    memcpy (message.rm, "bank_pg", sizeof "bank_pg");
    world_forge (w, 'L', message);
    world_pass (w, SOON);
    s_report (w, MY, LOCK_WAITS_MAX + 1, 1); /* closes the cycle */
    world_pass (w, SOON);
    assert_int_equal (s_victims (w), 0);
    world_forge (w, 'L', message);
    assert_in_range (s_victims (w), 1, 2);
}

/* --- the agent --------------------------------------------------------------------- */

/* A transaction whose statement at bank_my waits; returns the operation. */
static uint64_t s_wait (world_t *w, uint64_t *tx)
{
    *tx = world_begin (w);
    assert_int_equal (world_exec (w, *tx, "bank_pg", 0), TXC_OK);
    w->status[WORK_EXEC][MY] = WORLD_HOLD;
    assert_int_equal (world_exec (w, *tx, "bank_my", 0), TXC_PENDING);
    return w->operation;
}

static msg_t s_deadlock (const world_t *w, uint64_t tx, const char *rm)
{
    msg_t message = {
        .type = MSG_DEADLOCK, .gtrid = world_gtrid (w, tx), .epoch = w->last[MSG_AGENT_WELCOME].epoch};
    copy_text (message.rm, sizeof message.rm, rm);
    message.token = strcmp (rm, "bank_my") == 0 ? w->held.id.token : client_token (w->session, tx, rm);
    message.deadlock.statement = strcmp (rm, "bank_my") == 0 ? 0 : 1;
    message.deadlock.other = message.gtrid;
    message.deadlock.other.n++;
    return message;
}

/* The branches end at once.  The application is told later, so that the other transaction can go on. */
static void a_victim_is_rolled_back_and_can_run_again (void **state)
{
    world_t *w = *state;
    uint64_t tx, statement = s_wait (w, &tx);
    w->trace[0] = '\0';
    world_forge (w, 'A', s_deadlock (w, tx, "bank_pg"));
    assert_int_equal (world_count (w, "*END"), 1);
    world_forge (w, 'A', s_deadlock (w, tx, "bank_my"));
    assert_int_equal (world_count (w, "*CANCEL"), 1);
    world_answer (w, WORK_ERROR);
    assert_int_equal (world_count (w, "*END"), 2);
    assert_int_equal (w->codes[statement], TXC_PENDING);
    world_pass (w, 310);
    assert_int_equal (w->codes[statement], TXC_ERM);
    assert_string_equal (w->errors[statement].sqlstate, "40P01");
    assert_non_null (strstr (w->errors[statement].text, "deadlock"));
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
}

/* Its library repeats the statement, and is not answered sooner. */
static void a_victim_that_asks_again_waits_all_the_same (void **state)
{
    world_t *w = *state;
    uint64_t tx, statement = s_wait (w, &tx);
    world_pass (w, 150);
    world_forge (w, 'A', s_deadlock (w, tx, "bank_pg"));
    world_forge (w, 'A', s_deadlock (w, tx, "bank_my"));
    world_answer (w, WORK_ERROR);
    w->trace[0] = '\0';
    world_pass (w, 90);
    assert_true (world_count (w, "EXEC") > 0);
    assert_int_equal (w->codes[statement], TXC_PENDING);
    world_pass (w, 220);
    assert_int_equal (w->codes[statement], TXC_ERM);
}

/* The wait was over before the message came. */
static void a_later_statement_is_left_alone (void **state)
{
    world_t *w = *state;
    uint64_t tx;
    s_wait (w, &tx);
    msg_t deadlock = s_deadlock (w, tx, "bank_my");
    w->status[WORK_EXEC][MY] = WORK_OK;
    world_answer (w, WORK_OK);
    w->trace[0] = '\0';
    world_forge (w, 'A', deadlock);
    assert_int_equal (world_count (w, "*CANCEL") + world_count (w, "*END"), 0);
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

/* The statement runs on its application's own connection, so only the end of that session frees it. */
static void the_session_of_an_owner_that_waits_is_ended (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_enlist (w, tx, "bank_my"), TXC_OK);
    msg_t deadlock = s_deadlock (w, tx, "bank_my");
    deadlock.token = client_token (w->session, tx, "bank_my");
    deadlock.deadlock.waits = true;
    db_set (&w->db[MY], &deadlock.gtrid, deadlock.token, DB_OPEN);
    world_pass (w, 1100);
    assert_int_equal (db_count (&w->db[MY], DB_OPEN), 1);
    world_forge (w, 'A', deadlock);
    assert_int_equal (db_count (&w->db[MY], DB_OPEN), 0);
}

/* Answers the agent's question about waits, which the script has held back. */
static void s_tell (world_t *w, const wait_pair_t *pairs, size_t n)
{
    world_pass (w, 1000);
    assert_int_equal (w->held.op, WORK_LOCK_WAITS);
    work_done_t done = {.op = WORK_LOCK_WAITS,
                        .id = w->held.id,
                        .lock = w->held.lock,
                        .body = blob_new (pairs, n * sizeof *pairs)};
    w->held.op = WORK_NONE;
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

/* The leader hears nothing while nobody waits, except once when the last wait has ended. */
static void the_leader_is_told_of_waits (void **state)
{
    world_t *w = *state;
    uint64_t first, second;
    s_wait (w, &first);
    branch_id_t blocker = w->held.id;
    w->status[WORK_EXEC][MY] = WORK_OK;
    world_answer (w, WORK_OK);
    s_wait (w, &second);
    wait_pair_t pair = {w->held.id, blocker};
    assert_true (world_count (w, "*LOCK_WAITS") > 0);
    assert_int_equal (world_count (w, "LOCK_WAITS"), 0);
    w->status[WORK_LOCK_WAITS][MY] = WORLD_HOLD;
    s_tell (w, &pair, 1);
    assert_int_equal (world_count (w, "LOCK_WAITS"), 1);
    s_tell (w, NULL, 0);
    assert_int_equal (world_count (w, "LOCK_WAITS"), 2);
    s_tell (w, NULL, 0);
    assert_int_equal (world_count (w, "LOCK_WAITS"), 2);
}

static void a_cycle_through_a_pause_has_no_victim (void **state)
{
    world_t *w = *state;
    lock_wait_t paused = {.waiter = s_party (MY, 2), .blocker = s_party (MY, 1), .is_paused = true};
    s_report (w, PG, 1, 2);
    world_forge (w, 'L',
                 (msg_t){.type = MSG_LOCK_WAITS,
                         .rm = "bank_my",
                         .lock_waits = {.in_agent = true, .n_waits = 1, .waits = &paused}});
    assert_int_equal (s_victims (w), 1);
    assert_true (w->last[MSG_DEADLOCK].deadlock.ends_pause);
    assert_int_equal (w->last[MSG_DEADLOCK].token, paused.waiter.token);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_cycle_is_broken),
        TEST (waits_that_were_not_at_once_are_no_cycle),
        TEST (reports_at_the_same_time_are_repeated),
        TEST (waits_for_one_that_goes_on_are_no_cycle),
        TEST (old_reports_do_not_count),
        TEST (only_the_agent_reports),
        TEST (a_victim_is_rolled_back_and_can_run_again),
        TEST (a_victim_that_asks_again_waits_all_the_same),
        TEST (a_later_statement_is_left_alone),
        TEST (the_leader_is_told_of_waits),
        TEST (the_session_of_an_owner_that_waits_is_ended),
        TEST (a_cycle_through_a_pause_has_no_victim),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
