/* SPDX-License-Identifier: Apache-2.0 */
/* How the state and the leader forget closed sessions. */
#include "played.h"

#include "core/coordinator/context.h"

enum { CLOSED_MAX = 16384 /* as in state.c */ };

/* --- the state alone --------------------------------------------------------------------- */

static const state_session_t *s_apply (state_t *state, const rec_t *record)
{
    const state_session_t *session;
    assert_true (state_apply (state, state->applied_slot + 1, record, "", 0, &session, NULL));
    return session;
}

/* Opens a session, records so many outcomes of this type, and closes the session. */
static const state_session_t *s_apply_session (state_t *state, rec_type_t type, uint64_t count)
{
    rec_t open = {.type = REC_SESSION_OPEN, .session_open.nonce = state->applied_slot + 1};
    uint64_t number = s_apply (state, &open)->number;
    for (uint64_t n = 1; n <= count; n++)
        s_apply (state, &(rec_t){.type = (uint8_t) type,
                                 .gtrid = {CLUSTER, number, n, MODE_2PC, false},
                                 .n_branches = 1,
                                 .branches = {{.rm = "bank_a", .token = 1}}});
    return s_apply (state, &(rec_t){.type = REC_SESSION_CLOSE, .session = number});
}

static void a_session_outlives_the_step_that_closes_it (void **unused)
{
    (void) unused;
    state_t state;
    state_init (&state, &record_codec);
    for (int i = 0; i < CLOSED_MAX; i++)
        s_apply_session (&state, REC_COMMIT, 1); /* A commit without an End keeps its session. */
    const state_session_t *session = s_apply_session (&state, REC_COMMIT, 0);
    assert_non_null (session);
    assert_ptr_equal (state_session (&state, state.newest), session);
    s_apply (&state, &(rec_t){.type = REC_AGE});
    assert_null (state_session (&state, state.newest));
    state_fini (&state);
}

static void a_forgotten_transaction_stays_over_when_the_history_is_cut_short (void **unused)
{
    (void) unused;
    state_t state;
    state_init (&state, &record_codec);
    const state_session_t *session = s_apply_session (&state, REC_ABORT, 2);
    gtrid_t gtrid = {CLUSTER, session->number, 2, MODE_2PC, false};
    assert_false (state_is_over (&state, session, gtrid.n));
    for (int i = 0; i < HORIZON; i++)
        s_apply (&state, &(rec_t){.type = REC_AGE});
    assert_true (state_is_over (&state, session, gtrid.n));
    s_apply (&state, &(rec_t){.type = REC_AGE, .age.max_history = 1});
    assert_true (state.n_ages < HORIZON);
    assert_true (state_is_forgotten (&state, &gtrid));
    assert_true (state_is_over (&state, session, gtrid.n));
    state_fini (&state);
}

/* --- the leader -------------------------------------------------------------------------- */

/* Only the lease has the name of the client, so this name shows whether the lease exists. */
static uint64_t s_open_named (void)
{
    s_open();
    s_send (CLIENT,
            (msg_t){.type = MSG_SESSION_KEEPALIVE,
                    .session_keepalive = {.session = w.session, .cluster = CLUSTER, .client = "shop"}});
    return w.session;
}

static uint64_t s_open_and_close (unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        s_open_named();
        s_close();
        assert_int_equal (s_expect (MSG_SESSION_ALIVE)->session_alive.code, TXC_ESESSION);
        s_cut_log (0); /* The test's copy of the log is too small for all entries. */
    }
    return w.session;
}

static void only_the_leases_of_forgotten_sessions_are_freed (void **unused)
{
    (void) unused;
    const state_t *state = replica_parts (w.replica).context->state;
    uint64_t open = s_open_named(), forgotten = s_open_and_close (1);
    assert_string_equal (replica_client (w.replica, forgotten), "shop");
    uint64_t kept = s_open_and_close (CLOSED_MAX + 100);
    assert_null (state_session (state, forgotten));
    s_open_and_close (CLOSED_MAX - 1);
    assert_string_equal (replica_client (w.replica, forgotten), "");
    assert_string_equal (replica_client (w.replica, kept), "shop");
    assert_string_equal (replica_client (w.replica, open), "shop");

    assert_int_equal (s_keep_alive (forgotten, 1)->session_alive.code, TXC_ESESSION);
    w.session = open;
    s_commit (1);
    s_open();
    s_commit (1);
    w.now_ms += w.config.lease_ms;
    s_step ((event_t){.type = EVENT_TICK});
    assert_int_equal (state->n_open, 0);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (a_session_outlives_the_step_that_closes_it),
        cmocka_unit_test (a_forgotten_transaction_stays_over_when_the_history_is_cut_short),
        cmocka_unit_test_setup_teardown (only_the_leases_of_forgotten_sessions_are_freed, s_setup,
                                         s_teardown),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
