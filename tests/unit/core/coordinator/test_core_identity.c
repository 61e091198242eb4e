/* SPDX-License-Identifier: Apache-2.0 */
/* The log binds each name to its database: other databases, second copies, and takeovers. */
#include "played.h"

/* Sends a request of one of the two agents of bank_a.  Returns the answer. */
static msg_sweep_t s_request_of (uint64_t route, cursor_t cursor, uint64_t outlived)
{
    uint64_t lock = route == SPARE ? SPARE_LOCK : w.offers[A].lock;
    s_send (route, (msg_t){.type = MSG_SWEEP_REQUEST,
                           .rm = "bank_a",
                           .sweep_request = {.lock = lock, .cursor = cursor, .outlived = outlived}});
    return s_expect (MSG_SWEEP)->sweep;
}

static bool s_spare_serves (cursor_t cursor)
{
    s_request_of (SPARE, cursor, 0); /* The first request lets the leader choose the agent. */
    return rm_state_serves (s_request_of (SPARE, cursor, 0).rm_state);
}

/* --- another database ---------------------------------------------------------------------- */

static void another_database_needs_consent (void **state)
{
    (void) state;
    s_pass (6000);
    s_hello_spare (99);
    assert_false (s_spare_serves ((cursor_t){0}));
    assert_non_null (strstr (s_sent (MSG_SWEEP)->error->text, "txctl accept-database bank_a spare"));
    assert_int_equal (s_step ((event_t){.type = EVENT_AGENT_FORGET, .text = "agent"}), TXC_OK);
    assert_false (s_spare_serves ((cursor_t){0}));
    assert_int_equal (s_consent ("nobody"), TXC_EINVAL);
    assert_int_equal (s_consent ("spare"), TXC_OK);
    assert_true (s_spare_serves ((cursor_t){0}));
}

static void the_answer_of_an_unrelated_database_makes_no_commit_mixed (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    cursor_t cursor = w.cursors[A];
    w.offers[A].database += 100;
    w.cursors[A] = (cursor_t){0};
    s_hello();
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_STANDBY);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK);

    w.offers[A].database -= 100;
    w.cursors[A] = cursor;
    s_serve();
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_outcome (gtrid), TXC_OK);
}

/* --- two writable copies ------------------------------------------------------------------- */

/* The spare agent holds a lock on a copy of bank_a.  Returns the cursor of that copy. */
static cursor_t s_find_second_copy (void)
{
    cursor_t copied = w.cursors[A];
    s_hello_spare (w.offers[A].database);
    assert_int_equal (s_request_of (SPARE, copied, 0).rival, LOCK);
    assert_int_equal (s_request_of (AGENT, copied, 0).rival, SPARE_LOCK);
    s_request_of (SPARE, copied, LOCK);
    assert_int_equal (w.records[REC_COPY], 0);
    s_request_of (AGENT, copied, SPARE_LOCK);
    assert_int_equal (w.records[REC_COPY], 1);
    s_sweep (A);
    return copied;
}

static void a_second_copy_is_served_only_with_consent (void **state)
{
    (void) state;
    uint32_t n;
    cursor_t copied = s_find_second_copy();
    s_restart_from_checkpoint();
    assert_int_equal (replica_damage (w.replica, &n)->kind, DAMAGE_COPY);
    s_pass (6000);
    s_hello_spare (w.offers[A].database);
    assert_false (s_spare_serves (copied));
    assert_int_equal (s_consent ("spare"), TXC_OK);
    assert_true (s_spare_serves (copied));

    /* Now the original needs consent. */
    s_pass (6000);
    s_hello();
    s_sweep (A);
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_STANDBY);
}

/* Returns the answer to a consent for the spare agent, which waits for the lock in this database. */
static int s_consent_while_waiting (uint64_t database)
{
    rm_entry_t offer = {.rm = "bank_a", .markers = true, .code = TXC_ELOCKED, .database = database};
    s_send (SPARE, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "spare",
                                           .incarnation = 2,
                                           .n_entries = 1,
                                           .entries = &offer}});
    return s_consent ("spare");
}

static void consent_does_not_wait_for_an_ordinary_standby (void **state)
{
    (void) state;
    assert_int_equal (s_consent_while_waiting (0), TXC_ENOTREADY);
    assert_int_equal (s_consent_while_waiting (w.offers[A].database), TXC_ENOTREADY);
    assert_int_equal (s_consent_while_waiting (99), TXC_ELOCKED);
    s_find_second_copy();
    assert_int_equal (s_consent_while_waiting (w.offers[A].database), TXC_ELOCKED);
}

static void the_served_copy_fails_over_without_consent (void **state)
{
    (void) state;
    s_find_second_copy();
    s_pass (6000);
    s_hello_spare (w.offers[A].database);
    assert_true (s_spare_serves (w.cursors[A]));
}

/* Without markers there is no cursor that tells the copies apart. */
static void an_acknowledgement_is_no_consent (void **state)
{
    (void) state;
    rm_entry_t offer = {.rm = "bank_a", .up = true, .lock = SPARE_LOCK, .database = w.offers[A].database};
    s_find_second_copy();
    assert_int_equal (s_step ((event_t){.type = EVENT_ACKNOWLEDGE, .number = s_status().applied_slot}),
                      TXC_OK);
    s_pass (6000);
    s_send (SPARE, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "spare",
                                           .incarnation = 2,
                                           .n_entries = 1,
                                           .entries = &offer}});
    assert_false (s_spare_serves ((cursor_t){0}));
}

/* The agent's heartbeat and its request were sent before the failover. */
static void late_messages_of_a_replaced_agent_prove_no_second_copy (void **state)
{
    (void) state;
    s_hello_spare (w.offers[A].database);
    for (int i = 0; i < 3; i++) {
        s_request_of (SPARE, w.cursors[A], LOCK);
        s_request_of (AGENT, w.cursors[A], 0);
    }
    assert_int_equal (w.records[REC_COPY], 0);
}

/* --- takeover ------------------------------------------------------------------------------ */

/* The spare agent says that the lock is taken.  Returns true if it is ordered to take over. */
static bool s_is_ordered (void)
{
    rm_entry_t offer = {.rm = "bank_a", .markers = true, .code = TXC_ELOCKED, .last_error_ms = 60000};
    s_send (SPARE, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "spare",
                                           .incarnation = 2,
                                           .n_entries = 1,
                                           .entries = &offer}});
    return s_sent (MSG_SWEEP) && s_sent (MSG_SWEEP)->sweep.take_over == w.offers[A].database;
}

static void a_standby_takes_over_only_from_a_silent_agent (void **state)
{
    (void) state;
    s_pass (6000);
    s_hello();
    assert_false (s_is_ordered());
    s_pass (6000);
    assert_true (s_is_ordered());
    assert_false (s_is_ordered()); /* The first order may still be carried out. */
    s_pass (6000);
    assert_true (s_is_ordered());
}

/* The order would hit whoever takes the free lock first, such as the restarted agent. */
static void a_handover_is_no_reason_for_a_takeover (void **state)
{
    (void) state;
    s_pass (6000);
    s_hello();
    w.offers[A].lock = 0;
    w.offers[A].up = false;
    s_hello();
    assert_false (s_is_ordered());
    s_pass (6000);
    assert_true (s_is_ordered());
}

static void a_new_leader_gives_the_holder_time_to_find_it (void **state)
{
    (void) state;
    s_restore_log (w.log_size);
    assert_false (s_is_ordered());
    s_pass (6000);
    assert_true (s_is_ordered());
}

/* --- a copy that may lack commits ------------------------------------------------------------ */

static const msg_t *s_verify (msg_sweep_request_t request)
{
    request.lock = w.offers[A].lock;
    request.cursor = w.cursors[A];
    s_send (AGENT, (msg_t){.type = MSG_SWEEP_REQUEST, .rm = "bank_a", .sweep_request = request});
    w.cursors[A] = s_expect (MSG_SWEEP)->sweep.to;
    return s_expect (MSG_SWEEP);
}

static void a_commit_that_has_not_ended_is_expected_until_its_loss_is_accepted (void **state)
{
    (void) state;
    cursor_t before = w.cursors[A];
    s_decide (1);
    assert_int_equal (s_count (s_sweep (A), MARKER_EXPECTED), 0); /* An agent of 0.7 would drop the list. */
    cursor_t after = w.cursors[A];

    s_restart_from_checkpoint();
    s_hello();
    msg_sweep_request_t request = {.verifies = true, .accepted = before};
    assert_int_equal (s_count (s_verify (request), MARKER_EXPECTED), 1);
    request.accepted = after;
    assert_int_equal (s_count (s_verify (request), MARKER_EXPECTED), 0);
}

static void a_new_lock_voids_a_yes (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), (branch_ref_t){.count = 1});
    s_vote (A, s_gtrid (1), VOTE_YES, LOCK);
    assert_int_equal (s_count (s_verify ((msg_sweep_request_t){.verifies = true}), MARKER_VOTED), 1);

    w.offers[A].lock = SPARE_LOCK;
    s_hello();
    assert_int_equal (s_count (s_verify ((msg_sweep_request_t){.verifies = true}), MARKER_VOTED), 0);
    s_vote (B, s_gtrid (1), VOTE_YES, LOCK);
    assert_int_equal (s_outcome (s_gtrid (1)), TXC_PENDING);
    s_vote (A, s_gtrid (1), VOTE_YES, SPARE_LOCK);
    s_expect (MSG_PHASE2_COMMIT);
}

static void a_consent_covers_one_verification (void **state)
{
    (void) state;
    assert_false (s_verify ((msg_sweep_request_t){.verifies = true})->sweep.is_accepted);
    assert_int_equal (s_consent ("agent"), TXC_OK);
    assert_int_equal (s_verify ((msg_sweep_request_t){.is_verified = true})->sweep.rm_state,
                      RM_STATE_STANDBY);
    assert_true (s_verify ((msg_sweep_request_t){.verifies = true})->sweep.is_accepted);
    assert_true (rm_state_serves (s_verify ((msg_sweep_request_t){.is_verified = true})->sweep.rm_state));
    assert_false (s_verify ((msg_sweep_request_t){.verifies = true})->sweep.is_accepted);
}

static void an_agent_that_is_chosen_again_verifies_again (void **state)
{
    (void) state;
    s_pass (3000);
    s_hello_spare (w.offers[A].database);
    assert_true (s_spare_serves (w.cursors[A]));
    s_pass (3000);
    s_hello();
    assert_int_equal (s_verify ((msg_sweep_request_t){.is_verified = true})->sweep.rm_state,
                      RM_STATE_STANDBY);
    assert_true (rm_state_serves (s_verify ((msg_sweep_request_t){.verifies = true})->sweep.rm_state));
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_commit_that_has_not_ended_is_expected_until_its_loss_is_accepted),
        TEST (a_new_lock_voids_a_yes),
        TEST (a_consent_covers_one_verification),
        TEST (an_agent_that_is_chosen_again_verifies_again),
        TEST (another_database_needs_consent),
        TEST (the_answer_of_an_unrelated_database_makes_no_commit_mixed),
        TEST (a_second_copy_is_served_only_with_consent),
        TEST (consent_does_not_wait_for_an_ordinary_standby),
        TEST (the_served_copy_fails_over_without_consent),
        TEST (an_acknowledgement_is_no_consent),
        TEST (late_messages_of_a_replaced_agent_prove_no_second_copy),
        TEST (a_standby_takes_over_only_from_a_silent_agent),
        TEST (a_handover_is_no_reason_for_a_takeover),
        TEST (a_new_leader_gives_the_holder_time_to_find_it),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
