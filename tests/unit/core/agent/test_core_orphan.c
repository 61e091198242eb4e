/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Branches of sessions that are closed: the agent hears of it with its next heartbeat, and lets go of their
 * locks, whatever their transactions' time-out is.
 */
#include "../../test.h"

#include "core/protocol/numbers.h"
#include "../core_world.h"

static agent_status_t s_status (const world_t *w)
{
    agent_status_t status;
    agent_status (w->agent, &status);
    return status;
}

/* The application is dead, and its lease is over. */
static void s_close (world_t *w, uint64_t tx)
{
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_SESSION_ALIVE;
    w->trace[0] = '\0';
    world_replica_event (w, (event_t){.type = EVENT_MESSAGE,
                                      .message = &(msg_t){.type = MSG_SESSION_CLOSE,
                                                          .route = 1,
                                                          .session_close = {.session = gtrid.session,
                                                                            .cluster = gtrid.cluster}}});
    assert_int_equal (world_count (w, "+SESSION_CLOSE"), 1);
}

static uint64_t s_begin (world_t *w)
{
    return world_do (w, (client_event_t){.op = OP_BEGIN, .timeout_ms = UINT32_MAX});
}

static void open_branches_are_rolled_back (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    world_pass (w, 3000);
    assert_int_equal (s_status (w).active, 2);
    s_close (w, tx);
    world_pass (w, 1100);
    assert_int_equal (s_status (w).active, 0);
    assert_int_equal (world_count (w, "*END"), 2);
}

static void a_statement_that_runs_is_cancelled (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    w->status[WORK_EXEC][0] = WORLD_HOLD;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_PENDING);
    s_close (w, tx);
    world_pass (w, 3000); /* the answer comes with each heartbeat */
    assert_int_equal (world_count (w, "*CANCEL"), 1);
    world_answer (w, WORK_ERROR);
    assert_int_equal (s_status (w).active, 0);
}

static void a_prepared_branch_is_asked_about (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", FLAG_LAST), TXC_OK);
    world_pass (w, 60000); /* the agent asks rarely by now */
    assert_int_equal (s_status (w).prepared, 1);
    s_close (w, tx);
    world_pass (w, 1100);
    assert_int_equal (world_count (w, "PHASE2_ROLLBACK"), 1);
    assert_int_equal (s_status (w).prepared, 0);
}

/* Begins an enlisted branch, which only the database knows. */
static uint64_t s_enlist (world_t *w)
{
    uint64_t tx = s_begin (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    assert_int_equal (world_enlist (w, tx, "bank_my"), TXC_OK);
    db_set (&w->db[1], &gtrid, client_token (w->session, tx, "bank_my"), DB_OPEN);
    return tx;
}

static void the_database_session_of_a_dead_application_is_ended (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_enlist (w);
    world_pass (w, 3000);
    assert_int_equal (world_count (w, "*END_SESSION"), 0); /* the application may go on with its branch */
    s_close (w, tx);
    world_pass (w, 2100);
    assert_int_equal (db_count (&w->db[1], DB_OPEN), 0);
}

/* The agent keeps nothing about enlisted branches, so a new one finds them as well. */
static void a_restarted_agent_ends_the_session_of_a_sleeping_owner (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_enlist (w);
    world_restart_agent (w);
    w->status[WORK_END_SESSION][1] = WORK_RETRY;
    s_close (w, tx);
    world_pass (w, 2100);
    assert_true (world_count (w, "*END_SESSION") > 0);
    w->status[WORK_END_SESSION][1] = WORK_OK;
    world_pass (w, 5000);
    assert_int_equal (db_count (&w->db[1], DB_OPEN), 0);
}

/* Nobody asks for the vote of a transaction that an operator has rolled back, and its session is open. */
static void an_abort_reaches_open_branches (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE,
                                      .route = 1,
                                      .gtrid = world_gtrid (w, tx),
                                      .vote = VOTE_NO,
                                      .text = "an operator"});
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_int_equal (s_status (w).active, 1);
    world_pass (w, 10100);
    assert_int_equal (s_status (w).active, 0);
}

static void only_the_leader_closes_sessions (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    uint64_t session = world_gtrid (w, tx).session;
    agent_status_t status = s_status (w);
    msg_t welcome = {.type = MSG_AGENT_WELCOME,
                     .epoch = status.epoch,
                     .agent_welcome = {.cluster = status.cluster, .incarnation = status.incarnation},
                     .body = numbers_pack (&session, 1)};
    welcome.epoch.round--;
    world_forge (w, 'A', welcome);
    assert_int_equal (s_status (w).active, 1);
    welcome.epoch.round++;
    world_forge (w, 'A', welcome);
    assert_int_equal (s_status (w).active, 0);
    blob_destroy (&welcome.body);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (open_branches_are_rolled_back),
        TEST (a_statement_that_runs_is_cancelled),
        TEST (a_prepared_branch_is_asked_about),
        TEST (the_database_session_of_a_dead_application_is_ended),
        TEST (a_restarted_agent_ends_the_session_of_a_sleeping_owner),
        TEST (an_abort_reaches_open_branches),
        TEST (only_the_leader_closes_sessions),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
