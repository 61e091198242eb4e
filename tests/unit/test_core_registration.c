/* Registered connections: branches that begin without a message, and what their agent makes of them. */
#include "test.h"

#include "base/mem.h"
#include "core_world.h"

enum { PG, MY };
static const char *const s_rms[] = {"bank_pg", "bank_my"};

static agent_status_t s_status (const world_t *w)
{
    agent_status_t status;
    agent_status (w->agent, &status);
    return status;
}

static uint64_t s_transfer (world_t *w, commit_mode_t mode)
{
    w->trace[0] = '\0';
    uint64_t tx = world_do (w, (session_event_t){.op = OP_BEGIN, .mode = (uint8_t) mode, .timeout_ms = 5000});
    for (int rm = PG; rm <= MY; rm++) {
        session_event_t enlist = {
            .op = OP_ENLIST, .tx = tx, .rm = s_rms[rm], .evidence = "its session", .flags = FLAG_REGISTER};
        assert_int_equal (world_code (w, enlist), TXC_OK);
    }
    return tx;
}

/* The application does what its library asks for. */
static void s_obey (world_t *w, uint64_t tx, uint8_t status)
{
    session_work_t work[BRANCHES_MAX];
    uint32_t n = session_work (w->session, tx, work);
    for (uint32_t i = 0; i < n; i++) {
        work_done_t done = {.op = work[i].op, .status = status};
        world_do (w, (session_event_t){.op = OP_OWNED, .tx = tx, .rm = work[i].rm, .done = &done});
    }
}

static int s_commit (world_t *w, uint64_t tx)
{
    int code = SESSION_WORK;
    for (int i = 0; i < 5 && (code = world_commit (w, tx)) == SESSION_WORK; i++)
        s_obey (w, tx, WORK_OK);
    return code;
}

/* Registers both connections, and begins the next transfer on them. */
static uint64_t s_registered (world_t *w, commit_mode_t mode)
{
    assert_int_equal (s_commit (w, s_transfer (w, MODE_2PC)), TXC_OK);
    assert_int_equal (world_count (w, "EXEC"), 2);
    uint64_t tx = s_transfer (w, mode);
    assert_int_equal (world_count (w, "EXEC"), 0);
    return tx;
}

static void a_commit_is_the_first_message (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    s_obey (w, tx, WORK_OK);
    assert_string_equal (w->trace, "COMMIT +COMMIT DECISION ");
    assert_int_equal (s_commit (w, tx), TXC_OK);
    world_pass (w, 500);
    assert_int_equal (world_count (w, "EXEC") + world_count (w, "!OWNER"), 0);
    assert_int_equal (world_count (w, "!COMMITTED"), 2);
    assert_int_equal (world_count (w, "+END"), 1);
}

/* Otherwise it would accept an older copy of the log, which rolls back what the owner has left prepared. */
static void the_agent_soon_hears_how_far_the_log_goes (void **state)
{
    world_t *w = *state;
    replica_status_t leader;
    assert_int_equal (s_commit (w, s_registered (w, MODE_2PC)), TXC_OK);
    world_pass (w, 20);
    replica_status (w->replica, &leader);
    assert_int_equal (s_status (w).seen_slot, leader.applied_slot);
    assert_int_equal (world_count (w, "INQUIRY_PENDING"), 1);
}

static void the_agent_votes_for_it_in_paxos_commit (void **state)
{
    world_t *w = *state;
    assert_int_equal (s_commit (w, s_registered (w, MODE_PAXOS)), TXC_OK);
    assert_int_equal (world_count (w, "EXEC"), 0);
}

/* The vote names an earlier epoch, so the agent is asked, and asks the owner. */
static void a_new_leader_rolls_nothing_back (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    w->drop = MSG_EXEC;
    world_restart_replica (w);
    world_pass (w, 2000);
    assert_int_equal (s_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "PREPARE"), 2);
}

static void a_branch_that_stays_open_is_announced (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    world_pass (w, 90);
    assert_int_equal (s_status (w).active, 0);
    world_pass (w, 20);
    assert_int_equal (s_status (w).active, 2);
    world_pass (w, 3000);
    assert_int_equal (world_count (w, "EXEC"), 2);
    assert_int_equal (s_commit (w, tx), TXC_OK);
}

/* The application is blocked in its database, and does not notice: its time-out must end the session. */
static void a_canceled_branch_is_announced (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    assert_int_equal (world_code (w, (session_event_t){.op = OP_CANCEL, .tx = tx}), TXC_OK);
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "*end_session"), 2);
}

static void a_registration_ends_after_a_second (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    gtrid_t gtrid = world_gtrid (w, tx);
    assert_int_equal (s_commit (w, tx), TXC_OK);
    world_pass (w, 1100);
    assert_true (w->last[MSG_OWNER_WORD].owner_word.unregisters);
    assert_int_equal (world_count (w, "!FORGET"), 2);
    assert_int_equal (s_commit (w, s_transfer (w, MODE_2PC)), TXC_OK);
    assert_int_equal (world_count (w, "EXEC"), 2);
    assert_int_equal (world_code (w, (session_event_t){.op = OP_CLOSE}), TXC_OK);
    world_pass (w, 5000);
    assert_int_equal (world_count (w, "*END_STALLED"), 0);
    assert_int_equal (world_ask (w, &gtrid), TXC_OK);
}

static void s_sessions_are_ended (world_t *w)
{
    world_kill_session (w);
    w->status[WORK_END_STALLED][MY] = WORK_RETRY;
    world_pass (w, 13000);
    assert_true (world_count (w, "*END_STALLED") > 2);
    w->status[WORK_END_STALLED][MY] = WORK_OK;
    w->trace[0] = '\0';
    world_pass (w, 5000);
    assert_int_equal (world_count (w, "*END_STALLED"), 1);
    assert_int_equal (world_count (w, "!FORGET"), 1);
}

static void the_sessions_of_a_stopped_application_are_ended (void **state)
{
    s_registered (*state, MODE_2PC);
    s_sessions_are_ended (*state);
}

static void a_connection_that_serves_another_session_stays (void **state)
{
    world_t *w = *state;
    s_registered (w, MODE_2PC);
    msg_t enlist = w->last[MSG_EXEC];
    world_kill_session (w);
    world_pass (w, 50);
    enlist.gtrid.session += 1000;
    enlist.token = 1;
    enlist.exec.timeout_ms = 60000;
    enlist.exec.registers = false;
    world_forge (w, 'A', enlist);
    world_pass (w, 20000);
    assert_int_equal (world_count (w, "*END_STALLED"), 1); /* of the other database */
}

static void a_restarted_agent_ends_stalled_sessions (void **state)
{
    world_t *w = *state;
    s_registered (w, MODE_2PC);
    w->drop = MSG_EXEC;
    world_tidy (w);
    world_restart_agent (w, false);
    s_sessions_are_ended (w);
}

/* The agent has heard nothing of it, and only the registration tells which session holds it. */
static void a_branch_that_was_given_up_keeps_its_registration (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    w->listed = (found_t){.gtrid = world_gtrid (w, tx), .token = session_token (w->session, tx, s_rms[MY])};
    w->drop = MSG_OWNER_WORD;
    w->drop_too = MSG_BRANCH_ROLLBACK;
    world_do (w, (session_event_t){.op = OP_FORGET, .tx = tx});
    world_do (w, (session_event_t){.op = OP_CLOSE});
    w->drop = w->drop_too = 0;
    w->listed_at = MY;
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    world_restart_agent (w, false);
    world_pass (w, 3000);
    assert_true (world_count (w, "*end_session") > 0);
}

/* The database failed over before the agent heard of the commit: the new copy is asked whether it has it. */
static void a_commit_is_of_the_copy_that_was_registered (void **state)
{
    world_t *w = *state;
    w->copies[PG] = 1;
    world_pass (w, 11000);
    uint64_t tx = s_registered (w, MODE_2PC);
    w->copies[PG] = 2;
    world_agent_event (w, (agent_event_t){.type = AGENT_LOOK});
    world_pass (w, 10);
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    assert_int_equal (s_commit (w, tx), TXC_OK);
    world_pass (w, 500);
    assert_int_equal (world_count (w, "*COMPARE"), 2);
}

/* The standby never had the branch.  Its owner's commit went to the old server, and proves nothing here. */
static void a_branch_that_a_failover_has_lost_is_not_committed (void **state)
{
    world_t *w = *state;
    w->copies[MY] = 1;
    world_pass (w, 11000);
    uint64_t tx = s_registered (w, MODE_2PC);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    s_obey (w, tx, WORK_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    w->copies[MY] = 2;
    world_agent_event (w, (agent_event_t){.type = AGENT_LOOK});
    world_pass (w, 10);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_ABSENT;
    w->status[WORK_EVIDENCE][MY] = WORK_UNKNOWN;
    for (int rm = PG; rm <= MY; rm++) {
        work_done_t done = {.op = WORK_COMMIT, .status = rm == MY ? WORK_LOST : WORK_OK};
        world_do (w, (session_event_t){.op = OP_OWNED, .tx = tx, .rm = s_rms[rm], .done = &done});
    }
    world_pass (w, 3000);
    assert_int_equal (world_commit (w, tx), TXC_HAZARD);
}

/* The list is older than the commit, and the agent has forgotten the branch. */
static void a_late_scan_ends_no_session (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    found_t found = {.gtrid = world_gtrid (w, tx), .token = session_token (w->session, tx, s_rms[MY])};
    assert_int_equal (s_commit (w, tx), TXC_OK);
    assert_int_equal (world_exec (w, world_begin (w), s_rms[PG], 0), TXC_OK);
    work_done_t scan = {.op = WORK_SCAN, .rm = MY, .scan = 1, .found = &found, .n_found = 1};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    world_pass (w, 500);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1);
    assert_int_equal (world_count (w, "*end_session"), 0);
}

/* The owner's answers are lost.  The agent has begun to roll back on its timer when it hears the decision. */
static void a_late_decision_ends_no_session (void **state)
{
    world_t *w = *state;
    w->copies[PG] = w->copies[MY] = 1;
    world_pass (w, 11000);
    uint64_t tx = s_registered (w, MODE_2PC);
    world_pass (w, 4900);
    w->drop = MSG_OWNER_WORD;
    w->status[WORK_EVIDENCE][PG] = WORK_OK;
    w->status[WORK_FENCE_AND_LOOK][PG] = w->status[WORK_FENCE_AND_LOOK][MY] = WORK_ABSENT;
    assert_int_equal (s_commit (w, tx), TXC_OK);
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "+END"), 1);
    assert_int_equal (world_count (w, "*end_session") + world_count (w, "+HEURISTIC"), 0);
}

static void a_restart_of_the_agent_is_no_restore (void **state)
{
    world_t *w = *state;
    w->copies[PG] = w->copies[MY] = 1;
    world_pass (w, 11000);
    uint64_t tx = s_registered (w, MODE_2PC);
    w->drop = MSG_EXEC;
    world_restart_agent (w, false);
    w->trace[0] = '\0';
    assert_int_equal (s_commit (w, tx), TXC_OK);
    world_pass (w, 3000);
    assert_int_equal (world_count (w, "*VERIFY"), 2);
    assert_int_equal (world_count (w, "*COMPARE"), 0);
}

static void a_commit_after_the_time_out_is_refused (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    w->drop = MSG_EXEC;
    world_pass (w, 5000);
    assert_int_equal (s_commit (w, tx), TXC_ROLLED_BACK);
}

/* The application was stopped, and has not yet heard that the agent has rolled its branch back. */
static void so_is_a_commit_in_one_phase (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_do (w, (session_event_t){.op = OP_BEGIN, .timeout_ms = 5000});
    session_event_t enlist = {.op = OP_ENLIST, .tx = tx, .rm = s_rms[PG], .evidence = "its session"};
    assert_int_equal (world_code (w, enlist), TXC_OK);
    w->drop = MSG_OWNER_WORK;
    world_pass (w, 5000);
    assert_int_equal (s_commit (w, tx), TXC_ROLLED_BACK);
}

/* A transaction that began while the agent was away is none of the registration. */
static void a_registration_keeps_its_age_over_a_restart (void **state)
{
    world_t *w = *state;
    s_registered (w, MODE_2PC);
    world_kill_session (w);
    w->drop = MSG_AGENT_HELLO;
    world_pass (w, 60000);
    w->drop = 0;
    w->status[WORK_END_STALLED][MY] = WORLD_HOLD;
    world_restart_agent (w, false);
    world_pass (w, 3000);
    assert_int_equal (w->held.op, WORK_END_STALLED);
    assert_in_range (w->held.age_ms, 58000, 63000);
}

static void a_client_cannot_invent_any_number_of_branches (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_registered (w, MODE_2PC);
    msg_t word = {.type = MSG_OWNER_WORD,
                  .gtrid = world_gtrid (w, tx),
                  .token = session_token (w->session, tx, s_rms[PG]),
                  .rm = "bank_pg",
                  .owner_word.work = WORK_PREPARE};
    word.gtrid.mode = MODE_3PC;
    world_forge (w, 'A', word);
    assert_int_equal (s_status (w).prepared, 0);
    word.gtrid.mode = MODE_2PC;
    for (int i = 0; i < 300; i++, word.token++) {
        w->trace[0] = '\0';
        world_forge (w, 'A', word);
    }
    assert_int_equal (s_status (w).prepared, 200);
}

/* --- owners that stop or give up, and operators ------------------------------------------------ */

static void s_did (world_t *w, uint64_t tx, int rm, work_op_t op, uint8_t status)
{
    work_done_t done = {.op = (uint8_t) op, .status = status};
    assert_int_equal (
        world_code (w, (session_event_t){.op = OP_OWNED, .tx = tx, .rm = s_rms[rm], .done = &done}), TXC_OK);
}

static uint64_t s_preparing (world_t *w)
{
    w->copies[PG] = w->copies[MY] = 1;
    world_pass (w, 11000);
    uint64_t tx = s_registered (w, MODE_2PC);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    return tx;
}

static void s_roll_back_by_hand (world_t *w, uint64_t tx, int rm)
{
    agent_event_t event = {.type = AGENT_OPERATOR,
                           .vote = VOTE_NO,
                           .gtrid = world_gtrid (w, tx),
                           .token = session_token (w->session, tx, s_rms[rm])};
    copy_text (event.rm, sizeof event.rm, s_rms[rm]);
    world_agent_event (w, event);
}

static void a_look_does_not_replace_the_fence (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    world_pass (w, 1600); /* a slow PREPARE: the agent is asked, and asks the owner */
    s_did (w, tx, PG, WORK_PREPARE, WORK_OK);
    s_did (w, tx, MY, WORK_PREPARE, WORK_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
    world_kill_session (w); /* stopped: its database sessions live */
    w->status[WORK_FENCE_AND_LOOK][PG] = WORK_ABSENT;
    w->status[WORK_EVIDENCE][PG] = WORK_OK;
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    w->status[WORK_COMMIT][MY] = WORK_RETRY; /* its session holds it */
    w->trace[0] = '\0';
    world_pass (w, 30000);
    assert_true (world_count (w, "*end_session") > 0);
}

static void a_branch_that_was_given_up_loses_its_session (void **state)
{
    world_t *w = *state;
    uint64_t tx =
        world_do (w, (session_event_t){.op = OP_BEGIN, .timeout_ms = 60000, .flags = FLAG_DECISION_LOGGED});
    for (int rm = PG; rm <= MY; rm++)
        world_do (w, (session_event_t){.op = OP_ENLIST,
                                       .tx = tx,
                                       .rm = s_rms[rm],
                                       .evidence = "its session",
                                       .flags = FLAG_REGISTER});
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    w->drop = MSG_PHASE2_ROLLBACK; /* MariaDB's agent is cut off for 6 s */
    s_did (w, tx, MY, WORK_PREPARE, WORK_OK);
    s_did (w, tx, PG, WORK_PREPARE, WORK_ROLLED_BACK);
    w->drop_too = MSG_OWNER_WORD;
    w->listed = (found_t){.gtrid = world_gtrid (w, tx), .token = session_token (w->session, tx, s_rms[MY])};
    uint64_t op = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 6000);
    assert_int_equal (w->codes[op], TXC_ROLLED_BACK);
    world_do (w, (session_event_t){.op = OP_FORGET, .tx = tx});
    w->drop = w->drop_too = 0;
    w->listed_at = MY;
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    w->status[WORK_ROLLBACK][MY] = WORK_RETRY; /* its session holds it */
    w->trace[0] = '\0';
    world_pass (w, 30000);
    assert_true (world_count (w, "*end_session") > 0);
}

static void the_vote_names_the_session_if_the_journal_does_not (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    w->listed = (found_t){.gtrid = world_gtrid (w, tx), .token = session_token (w->session, tx, s_rms[MY])};
    w->listed_at = MY;
    s_obey (w, tx, WORK_OK);
    world_kill_session (w);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    world_restart_agent (w, true);
    world_pass (w, 3000);
    assert_int_equal (world_count (w, "*end_session"), 1);
}

static void what_its_owner_did_not_find_is_not_committed (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    s_obey (w, tx, WORK_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    w->drop = MSG_PHASE2_COMMIT;
    world_restart_agent (w, false);
    s_did (w, tx, PG, WORK_COMMIT, WORK_OK);
    s_did (w, tx, MY, WORK_COMMIT, WORK_ABSENT);
    w->drop = 0;
    world_pass (w, 3000);
    assert_int_equal (world_commit (w, tx), TXC_HAZARD);
}

static void a_rollback_by_hand_outlives_the_agent (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_DECISION;
    w->drop_too = MSG_PHASE2_COMMIT; /* the leader's answers are lost */
    s_obey (w, tx, WORK_OK);
    world_pass (w, 1000);
    s_roll_back_by_hand (w, tx, MY);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    world_restart_agent (w, false);
    s_did (w, tx, MY, WORK_ROLLBACK, WORK_OK);
    w->drop = w->drop_too = 0;
    w->status[WORK_EVIDENCE][PG] = WORK_OK;
    world_pass (w, 3000);
    int code = s_commit (w, tx);
    world_pass (w, 3000);
    assert_int_equal (code, TXC_HAZARD);
    assert_int_equal (world_ask (w, &gtrid), TXC_HAZARD);
}

static void a_rollback_by_hand_that_came_too_late_is_none (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_PHASE2_COMMIT;
    s_did (w, tx, MY, WORK_PREPARE, WORK_OK);
    world_pass (w, 500); /* the agent hears "prepared" */
    s_did (w, tx, PG, WORK_PREPARE, WORK_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    s_roll_back_by_hand (w, tx, MY);
    s_did (w, tx, PG, WORK_COMMIT, WORK_OK);
    s_did (w, tx, MY, WORK_COMMIT, WORK_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    w->drop = 0;
    world_pass (w, 10000);
    assert_int_equal (world_ask (w, &gtrid), TXC_OK);
}

static void a_rollback_by_hand_that_finds_nothing_is_a_hazard (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_PHASE2_COMMIT;
    s_did (w, tx, MY, WORK_PREPARE, WORK_OK);
    world_pass (w, 500);
    w->drop_too = MSG_OWNER_WORD;
    s_did (w, tx, PG, WORK_PREPARE, WORK_OK);
    assert_int_equal (s_commit (w, tx), TXC_OK);
    s_roll_back_by_hand (w, tx, MY);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_ABSENT;
    world_pass (w, 4000);
    w->drop = w->drop_too = 0;
    world_pass (w, 10000);
    assert_int_equal (world_ask (w, &gtrid), TXC_HAZARD);
}

/* The owner's commit is refused.  Returns the outcome after a restart of the agent, which finds nothing. */
static int s_refused (world_t *w, bool taken_over)
{
    uint64_t tx = s_preparing (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    s_obey (w, tx, WORK_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    s_did (w, tx, PG, WORK_COMMIT, WORK_OK);
    w->status[WORK_FENCE_AND_LOOK][MY] = taken_over ? WORK_OK : WORLD_HOLD;
    w->status[WORK_COMMIT][MY] = WORLD_HOLD;
    s_did (w, tx, MY, WORK_COMMIT, WORK_ERROR);
    world_pass (w, 5000);
    assert_int_equal (w->held.op, taken_over ? WORK_COMMIT : WORK_FENCE_AND_LOOK);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_ABSENT;
    world_restart_agent (w, false);
    world_pass (w, 10000);
    return world_ask (w, &gtrid);
}

static void a_refused_commit_outlives_the_agent (void **state)
{
    assert_int_equal (s_refused (*state, false), TXC_HAZARD);
}

static void but_not_the_commit_of_the_agent (void **state)
{
    assert_int_equal (s_refused (*state, true), TXC_OK);
}

static void a_rollback_by_hand_is_a_no (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_preparing (w);
    s_did (w, tx, MY, WORK_PREPARE, WORK_OK);
    world_pass (w, 500); /* PostgreSQL is slow */
    s_roll_back_by_hand (w, tx, MY);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    world_pass (w, 4000); /* the owner is still in PREPARE */
    s_did (w, tx, PG, WORK_PREPARE, WORK_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_commit_is_the_first_message),
        TEST (the_agent_soon_hears_how_far_the_log_goes),
        TEST (the_agent_votes_for_it_in_paxos_commit),
        TEST (a_new_leader_rolls_nothing_back),
        TEST (a_branch_that_stays_open_is_announced),
        TEST (a_canceled_branch_is_announced),
        TEST (a_registration_ends_after_a_second),
        TEST (the_sessions_of_a_stopped_application_are_ended),
        TEST (a_connection_that_serves_another_session_stays),
        TEST (a_restarted_agent_ends_stalled_sessions),
        TEST (a_branch_that_was_given_up_keeps_its_registration),
        TEST (a_commit_is_of_the_copy_that_was_registered),
        TEST (a_branch_that_a_failover_has_lost_is_not_committed),
        TEST (a_late_scan_ends_no_session),
        TEST (a_late_decision_ends_no_session),
        TEST (a_restart_of_the_agent_is_no_restore),
        TEST (a_commit_after_the_time_out_is_refused),
        TEST (so_is_a_commit_in_one_phase),
        TEST (a_registration_keeps_its_age_over_a_restart),
        TEST (a_client_cannot_invent_any_number_of_branches),
        TEST (a_look_does_not_replace_the_fence),
        TEST (a_branch_that_was_given_up_loses_its_session),
        TEST (the_vote_names_the_session_if_the_journal_does_not),
        TEST (what_its_owner_did_not_find_is_not_committed),
        TEST (a_rollback_by_hand_outlives_the_agent),
        TEST (a_rollback_by_hand_that_came_too_late_is_none),
        TEST (a_rollback_by_hand_that_finds_nothing_is_a_hazard),
        TEST (a_refused_commit_outlives_the_agent),
        TEST (but_not_the_commit_of_the_agent),
        TEST (a_rollback_by_hand_is_a_no),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
