/*
 * An agent: statements and requests that it refuses, answers that come late, what an operator may decide
 * there.
 */
#include "test.h"

#include "base/blob.h"
#include "base/mem.h"
#include "core_world.h"
#include "wire/codec.h"

static agent_status_t s_status (const world_t *w)
{
    agent_status_t status;
    agent_status (w->agent, &status);
    return status;
}

/* A first statement as a client of this group would send it, in a transaction that nobody else uses. */
static msg_t s_statement (world_t *w, uint64_t n)
{
    session_status_t session;
    session_status (w->session, &session);
    msg_t message = {.type = MSG_EXEC,
                     .gtrid = {session.cluster, session.session, n, MODE_2PC, false},
                     .exec = {.origin = 77, .seq = 1, .incarnation = s_status (w).incarnation},
                     .rm = "bank_pg"};
    return message;
}

/* What a statement is answered; TXC_PENDING: nothing (yet). */
static int s_exec (world_t *w, msg_t message)
{
    message.body = blob_new ("x", 1);
    w->last[MSG_EXEC_REPLY] = (msg_t){.exec_reply.code = TXC_PENDING};
    world_forge (w, 'A', message);
    blob_destroy (&message.body);
    return w->last[MSG_EXEC_REPLY].exec_reply.code;
}

static int s_end (world_t *w, msg_type_t type, msg_t statement, uint64_t token, uint32_t count)
{
    msg_t message = {.type = (uint8_t) type, .gtrid = statement.gtrid, .token = token};
    if (type == MSG_BRANCH_COMMIT)
        message.branch_commit.count = count;
    memcpy (message.rm, statement.rm, sizeof message.rm);
    w->last[MSG_BRANCH_ENDED] = (msg_t){.branch_ended.code = TXC_PENDING};
    world_forge (w, 'A', message);
    return w->last[MSG_BRANCH_ENDED].branch_ended.code;
}

/* --- statements --------------------------------------------------------------------- */

static void first_statements_that_may_not_begin_are_refused (void **state)
{
    world_t *w = *state;
    msg_t good = s_statement (w, 100), bad = good;
    bad.token = 5;
    assert_int_equal (s_exec (w, bad), TXC_ENOTA);
    bad = good;
    bad.exec.incarnation++;
    assert_int_equal (s_exec (w, bad), TXC_ENOTA);
    bad = good;
    bad.exec.seq = 2;
    assert_int_equal (s_exec (w, bad), TXC_ENOTA);
    bad = good;
    bad.gtrid.cluster++;
    assert_int_equal (s_exec (w, bad), TXC_EFOREIGN);
    bad = good;
    strcpy (bad.rm, "bank_xy");
    assert_int_equal (s_exec (w, bad), TXC_ENORM);
    assert_int_equal (s_status (w).active, 0);
    assert_int_equal (s_exec (w, good), TXC_OK);
    assert_int_equal (s_status (w).active, 1);
    assert_int_equal (s_exec (w, good), TXC_OK); /* repeated: answered, not run again */
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.count, 1);
    bad = good;
    bad.exec.origin++;
    assert_int_equal (s_exec (w, bad), TXC_ENOTA); /* another one's first statement for the same branch */
    world_agent_event (w, (agent_event_t){.type = AGENT_DRAIN});
    assert_int_equal (s_exec (w, s_statement (w, 101)), TXC_EOVERLOAD);
}

static void a_session_belongs_to_the_key_that_spoke_first (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 100), other = s_statement (w, 101);
    statement.sender = 7;
    other.sender = 8;
    assert_int_equal (s_exec (w, statement), TXC_OK);
    assert_int_equal (s_exec (w, other), TXC_EPERM);
    w->last[MSG_BRANCH_ENDED] = (msg_t){.branch_ended.code = TXC_PENDING};
    msg_t end = {.type = MSG_BRANCH_ROLLBACK, .sender = 8, .gtrid = statement.gtrid, .rm = "bank_pg"};
    world_forge (w, 'A', end);
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_PENDING);
    end.sender = 7;
    world_forge (w, 'A', end);
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_ROLLED_BACK);
}

static void a_window_that_was_passed_begins_no_branch (void **state)
{
    world_t *w = *state;
    msg_t later = s_statement (w, 120);
    later.exec.low = 110;
    assert_int_equal (s_exec (w, later), TXC_OK);
    assert_int_equal (s_exec (w, s_statement (w, 109)), TXC_ENOTA);
    assert_int_equal (s_exec (w, s_statement (w, 110)), TXC_OK);
}

static void branches_are_limited_for_each_resource_manager (void **state)
{
    world_t *w = *state;
    for (uint64_t n = 0; n < 100; n++) /* the default */
        assert_int_equal (s_exec (w, s_statement (w, 200 + n)), TXC_OK);
    msg_t more = s_statement (w, 300);
    assert_int_equal (s_exec (w, more), TXC_EOVERLOAD);
    assert_int_equal (s_status (w).active, 100);
    msg_t other = more;
    strcpy (other.rm, "bank_my");
    assert_int_equal (s_exec (w, other), TXC_OK);
    msg_t first = s_statement (w, 200);
    assert_int_equal (s_exec (w, first), TXC_OK); /* repeated */
    assert_int_equal (s_end (w, MSG_BRANCH_ROLLBACK, first, w->last[MSG_EXEC_REPLY].token, 0),
                      TXC_ROLLED_BACK);
    assert_int_equal (s_exec (w, more), TXC_OK);
}

static void statements_at_one_branch_wait_up_to_a_limit (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 100);
    assert_int_equal (s_exec (w, statement), TXC_OK);
    statement.token = w->last[MSG_EXEC_REPLY].token;
    statement.exec.acked = 1;
    w->status[WORK_EXEC][0] = WORLD_HOLD;
    for (statement.exec.seq = 2; statement.exec.seq < 2 + 64; statement.exec.seq++)
        assert_int_equal (s_exec (w, statement), TXC_PENDING);
    assert_int_equal (s_exec (w, statement), TXC_EOVERLOAD);
    w->status[WORK_EXEC][0] = WORK_OK;
    w->trace[0] = '\0';
    world_answer (w, WORK_OK);
    assert_int_equal (world_count (w, "EXEC_REPLY"), 64); /* in order, one after the other */
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.count, 65);
    statement.exec.acked = 64;
    assert_int_equal (s_exec (w, statement), TXC_OK);
    statement.exec.seq = 65;
    assert_int_equal (s_exec (w, statement), TXC_OK); /* its answer is still kept */
    statement.exec.seq = 64;
    assert_int_equal (s_exec (w, statement), TXC_PENDING); /* this one was acknowledged: overtaken */
    statement.exec.origin++;
    statement.exec.seq = 1;
    assert_int_equal (s_exec (w, statement), TXC_OK); /* of another process: numbered by itself */
    statement.exec.seq = 3;
    assert_int_equal (s_exec (w, statement), TXC_PENDING); /* its second one is missing */
}

static void answers_of_other_processes_are_not_acknowledged (void **state)
{
    world_t *w = *state;
    msg_t mine = s_statement (w, 100);
    assert_int_equal (s_exec (w, mine), TXC_OK);
    mine.token = w->last[MSG_EXEC_REPLY].token;
    msg_t other = mine;
    other.exec.origin++;
    other.exec.acked = 5;
    assert_int_equal (s_exec (w, other), TXC_OK);
    assert_int_equal (s_exec (w, mine), TXC_OK);
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.count, 1); /* the answer that was kept */
}

static void a_branch_that_ends_takes_no_statement (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 100);
    assert_int_equal (s_exec (w, statement), TXC_OK);
    uint64_t token = w->last[MSG_EXEC_REPLY].token;
    w->status[WORK_ROLLBACK][0] = WORLD_HOLD;
    assert_int_equal (s_end (w, MSG_BRANCH_ROLLBACK, statement, token, 1), TXC_PENDING);
    statement.token = token;
    statement.exec.seq = 2;
    assert_int_equal (s_exec (w, statement), TXC_EBRANCH);
    assert_int_equal (s_end (w, MSG_BRANCH_ROLLBACK, statement, token, 1), TXC_PENDING); /* repeated */
    world_answer (w, WORK_OK);
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_ROLLED_BACK);
    assert_int_equal (s_exec (w, statement), TXC_EBRANCH);
    assert_int_equal (s_end (w, MSG_BRANCH_ROLLBACK, statement, token, 1), TXC_ROLLED_BACK);
    assert_int_equal (s_end (w, MSG_BRANCH_ROLLBACK, statement, token + 1, 1), TXC_ENOTA);
}

/* The database only says that it was canceled. */
static void a_statement_that_ran_out_of_time_says_so (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 100);
    statement.exec.timeout_ms = 1000;
    w->status[WORK_EXEC][0] = WORLD_HOLD;
    assert_int_equal (s_exec (w, statement), TXC_PENDING);
    world_pass (w, 1500);
    assert_int_equal (world_count (w, "*CANCEL"), 1);
    world_answer (w, WORK_ERROR);
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.code, TXC_ETIMEDOUT);
}

/* --- one phase -------------------------------------------------------------------------- */

static void a_one_phase_commit_names_what_the_branch_ran (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 100);
    assert_int_equal (s_exec (w, statement), TXC_OK);
    assert_int_equal (s_end (w, MSG_BRANCH_COMMIT, statement, w->last[MSG_EXEC_REPLY].token, 2),
                      TXC_ROLLED_BACK);
    statement = s_statement (w, 101);
    assert_int_equal (s_exec (w, statement), TXC_OK);
    uint64_t token = w->last[MSG_EXEC_REPLY].token;
    assert_int_equal (s_end (w, MSG_BRANCH_COMMIT, statement, token, 1), TXC_OK);
    assert_int_equal (s_end (w, MSG_BRANCH_COMMIT, statement, token, 1), TXC_OK);
    assert_int_equal (s_end (w, MSG_BRANCH_ROLLBACK, statement, token, 1), TXC_OK); /* too late */
}

static void a_one_phase_commit_of_an_unknown_branch_rests_on_evidence_only (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 100);
    assert_int_equal (s_end (w, MSG_BRANCH_COMMIT, statement, 5, 1), TXC_UNKNOWN); /* it has none */
    msg_t commit = {.type = MSG_BRANCH_COMMIT,
                    .gtrid = statement.gtrid,
                    .rm = "bank_pg",
                    .branch_commit = {.count = 1, .evidence = "seen"}};
    world_forge (w, 'A', commit); /* without a token */
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_UNKNOWN);
    commit.token = 6;
    w->status[WORK_EVIDENCE][0] = WORK_OK;
    world_forge (w, 'A', commit);
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_OK);
    commit.token = 7;
    w->status[WORK_EVIDENCE][0] = WORK_ROLLED_BACK;
    world_forge (w, 'A', commit);
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_ROLLED_BACK);
    for (uint64_t n = 0; n < 100; n++)
        assert_int_equal (s_exec (w, s_statement (w, 200 + n)), TXC_OK);
    commit.token = 8;
    w->last[MSG_BRANCH_ENDED] = (msg_t){.branch_ended.code = TXC_PENDING};
    world_forge (w, 'A', commit); /* no room to look: asked again later */
    assert_int_equal (w->last[MSG_BRANCH_ENDED].branch_ended.code, TXC_PENDING);
}

static void what_was_never_to_commit_was_rolled_back (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    world_restart_agent (w, false);
    world_pass (w, 3000);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "*COMMIT_ONE_PHASE"), 0);
}

static void what_was_to_commit_may_have_committed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    w->status[WORK_COMMIT_ONE_PHASE][1] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t operation = w->operation;
    world_restart_agent (w, false);
    world_pass (w, 3000);
    assert_int_equal (w->codes[operation], TXC_UNKNOWN);
}

/* --- prepare --------------------------------------------------------------------------------- */

static void a_failed_branch_votes_no_even_if_asked_at_once (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_EXEC_REPLY;
    w->status[WORK_EXEC][0] = WORLD_HOLD;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_PENDING);
    msg_t prepare = {.type = MSG_PREPARE,
                     .gtrid = w->held.gtrid,
                     .token = w->held.token,
                     .rm = "bank_pg",
                     .epoch = s_status (w).epoch,
                     .prepare.count = 1};
    world_forge (w, 'A', prepare); /* while a statement runs */
    w->trace[0] = '\0';
    world_answer (w, WORK_OK);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_NO);
    assert_int_equal (world_count (w, "*PREPARE"), 0);
    assert_int_equal (world_count (w, "*ROLLBACK"), 1);
}

/* The last statement, with which PREPARE travels, still runs when the leader asks for the vote. */
static uint8_t s_vote_of_last (uint32_t count)
{
    void *state = NULL;
    world_setup (&state);
    world_t *w = state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_EXEC_REPLY;
    w->status[WORK_EXEC][0] = WORLD_HOLD;
    world_exec (w, tx, "bank_pg", FLAG_LAST);
    msg_t prepare = {.type = MSG_PREPARE,
                     .gtrid = w->held.gtrid,
                     .token = w->held.token,
                     .rm = "bank_pg",
                     .epoch = s_status (w).epoch,
                     .prepare.count = count};
    world_forge (w, 'A', prepare);
    world_answer (w, WORK_OK);
    uint8_t vote = w->last[MSG_VOTE].vote.vote;
    world_teardown (&state);
    return vote;
}

static void a_vote_that_waited_for_the_last_statement_counts_it_too (void **state)
{
    (void) state;
    assert_int_equal (s_vote_of_last (2), VOTE_YES);
    assert_int_equal (s_vote_of_last (1), VOTE_NO_NOT_FINAL);
}

static void numbers_of_branches_are_told_by_their_state (void **state)
{
    world_t *w = *state;
    assert_int_equal (s_status (w).active + s_status (w).prepared, 0);
    uint64_t tx = world_transfer (w);
    assert_int_equal (s_status (w).active, 2);
    w->status[WORK_PREPARE][0] = WORK_READ_ONLY;
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    assert_int_equal (s_status (w).active, 0);
    assert_int_equal (s_status (w).prepared, 2);
    w->drop = 0;
    w->status[WORK_COMMIT][1] = WORK_RETRY;
    world_pass (w, 1000);
    assert_int_equal (s_status (w).prepared, 1); /* committing */
    w->status[WORK_COMMIT][1] = WORK_OK;
    world_pass (w, 3000);
    assert_int_equal (s_status (w).active + s_status (w).prepared, 0);
    w->status[WORK_PREPARE][1] = WORK_LOST;
    w->status[WORK_FENCE_AND_LOOK][1] = WORK_RETRY;
    world_commit (w, world_transfer (w));
    assert_int_equal (s_status (w).prepared, 2); /* one is being looked for */
}

/* Lists a prepared branch, in a database that says it is this copy. */
static void s_scanned_at (world_t *w, uint8_t rm, const char *identity, const found_t *found,
                          uint32_t n_found)
{
    work_done_t done = {
        .op = WORK_SCAN, .rm = rm, .status = WORK_OK, .found = found, .n_found = n_found, .scan = UINT64_MAX};
    strcpy (done.identity, identity);
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

static void s_scanned (world_t *w, const char *identity, const found_t *found, uint32_t n_found)
{
    s_scanned_at (w, 0, identity, found, n_found);
}

/* A standby took over that had not seen the commit, and its agent asks.  The answer to a question from before
 * may come only now, when the transaction is off the record and its rollback is presumed. */
static void in_another_copy_no_presumed_rollback_counts (void **state)
{
    world_t *w = *state;
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9};
    msg_t rollback = {.type = MSG_PHASE2_ROLLBACK,
                      .gtrid = found.gtrid,
                      .token = found.token,
                      .epoch = w->last[MSG_AGENT_WELCOME].epoch,
                      .rm = "bank_pg"};
    s_scanned (w, "before", NULL, 0);
    w->drop = MSG_INQUIRY;
    s_scanned (w, "after", &found, 1);
    world_pass (w, 1000);
    assert_int_equal (s_status (w).prepared, 1);
    assert_true (w->last[MSG_INQUIRY].inquiry.record_only);
    world_forge (w, 'A', rollback);
    assert_int_equal (s_status (w).prepared, 1);
    rollback.phase2.record_only = true;
    world_forge (w, 'A', rollback);
    assert_int_equal (s_status (w).prepared, 0);
}

/* Phase 2 was begun at a server that another one has replaced meanwhile, which lists nothing: perhaps since
 * it never had the branch. */
static void a_commit_that_was_begun_at_another_copy_is_no_proof (void **state)
{
    world_t *w = *state;
    for (int replaced = 0; replaced < 2; replaced++) {
        s_scanned_at (w, 1, "one", NULL, 0);
        uint64_t tx = world_transfer (w);
        w->status[WORK_COMMIT][1] = WORLD_HOLD;
        assert_int_equal (world_commit (w, tx), TXC_PENDING);
        assert_int_equal (world_count (w, "!COMMITTING"), replaced + 1);
        if (replaced)
            s_scanned_at (w, 1, "another", NULL, 0);
        world_answer (w, WORK_LOST);
        world_pass (w, 10000);
        assert_int_equal (world_count (w, "!HEURISTIC"), replaced);
        assert_int_equal (s_status (w).prepared, 0);
    }
}

/* The restored server has given the id of the branch's transaction to another one, which has committed. */
static void a_commit_that_nobody_has_tried_is_not_believed_after_a_restore (void **state)
{
    world_t *w = *state;
    work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .identity = "7000/1", .reconnected = true};
    s_scanned (w, "7000/1", NULL, 0);
    w->status[WORK_COMMIT][0] = WORK_ABSENT;
    w->status[WORK_EVIDENCE][0] = WORK_OK;
    for (unsigned starts = 1; starts <= 2; starts++) { /* after one, the server itself can tell */
        uint64_t tx = world_transfer (w);
        w->drop = MSG_PHASE2_COMMIT;
        assert_int_equal (world_commit (w, tx), TXC_PENDING);
        for (unsigned i = 0; i < starts; i++)
            world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
        w->drop = 0;
        world_pass (w, 10000);
        assert_int_equal (world_count (w, "!HEURISTIC"), starts - 1);
    }
    /* A scan notices the restore, and the commit comes before any scan has seen the second start. */
    uint64_t tx = world_transfer (w);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    unsigned before = (unsigned) world_count (w, "!HEURISTIC");
    scan.went_back = true;
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    w->drop = 0;
    world_pass (w, 10000);
    assert_true ((unsigned) world_count (w, "!HEURISTIC") > before);
}

/* Its first evidence has the position of that scan, which the standby had not reached. */
static void a_branch_that_another_copy_lists_gets_its_evidence (void **state)
{
    world_t *w = *state;
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9, .evidence = "primary"};
    w->drop = MSG_INQUIRY;
    s_scanned (w, "7000/1", &found, 1);
    strcpy (found.evidence, "standby");
    s_scanned (w, "7000/2", &found, 1);
    w->status[WORK_FENCE_AND_LOOK][0] = WORLD_HOLD;
    msg_t commit = world_about (&w->last[MSG_AGENT_WELCOME], MSG_PHASE2_COMMIT);
    commit.gtrid = found.gtrid;
    commit.token = found.token;
    strcpy (commit.rm, "bank_pg");
    world_forge (w, 'A', commit);
    assert_string_equal (w->held.evidence, "standby");
}

/* A later plugin may tell more of the same copy. */
static void an_identity_may_become_more_exact (void **state)
{
    world_t *w = *state;
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9};
    s_scanned (w, "7000/1", NULL, 0);
    s_scanned (w, "7000/1/16384", NULL, 0);
    w->drop = MSG_INQUIRY;
    s_scanned (w, "7000/1/16384", &found, 1);
    world_pass (w, 1000);
    assert_false (w->last[MSG_INQUIRY].inquiry.record_only);
    found.token = 10;
    s_scanned (w, "7000/1/16385", &found, 1);
    world_pass (w, 1000);
    assert_true (w->last[MSG_INQUIRY].inquiry.record_only);
}

/* Only what was prepared before it was there: all that began since is as usual, also for a later agent. */
static void another_copy_is_taken_over (void **state)
{
    world_t *w = *state;
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9};
    s_scanned (w, "7000/1", NULL, 0);
    unsigned identities = world_count (w, "!IDENTITY");
    s_scanned (w, "7000/2", NULL, 0);
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    assert_int_equal (world_count (w, "!IDENTITY"), identities + 1);
    w->drop = MSG_INQUIRY;
    s_scanned (w, "7000/2", &found, 1);
    world_pass (w, 1000);
    assert_false (w->last[MSG_INQUIRY].inquiry.record_only);
    world_restart_agent (w, false);
    s_scanned (w, "7000/2", NULL, 0);
    assert_int_equal (world_count (w, "*COMPARE"), 1);
}

/* Its answer is lost with the agent's former life, and the transaction can run again. */
static void a_statement_of_a_branch_that_was_found_prepared (void **state)
{
    world_t *w = *state;
    msg_t statement = s_statement (w, 200);
    found_t found = {.gtrid = statement.gtrid, .token = 9};
    w->drop = MSG_INQUIRY;
    s_scanned (w, "7000/1", &found, 1);
    statement.token = found.token;
    assert_int_equal (s_exec (w, statement), TXC_ENOTA);
}

/* The standby had not seen the commit: it is repeated, without a question. */
static void what_another_copy_lists_again_is_committed_again (void **state)
{
    world_t *w = *state;
    s_scanned (w, "7000/1", NULL, 0);
    uint64_t tx = world_transfer (w);
    found_t found = {.gtrid = world_gtrid (w, tx), .token = 0};
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    found.token = w->held.token;
    world_answer (w, WORK_OK);
    w->status[WORK_COMMIT][0] = WORK_OK;
    w->status[WORK_FENCE_AND_LOOK][0] = WORK_OK;
    w->drop = MSG_INQUIRY;
    static const char *const copies[] = {"7000/2", "7000/3", "7000/4"};
    for (int i = 0; i < 3; i++) {
        if (i > 0) {
            world_tidy (w);
            world_restart_agent (w, false); /* the journal remembers it, too */
        }
        unsigned commits = world_count (w, "*COMMIT");
        s_scanned (w, copies[i], &found, 1);
        assert_int_equal (world_count (w, "*COMMIT"), commits + 1);
        assert_int_equal (world_count (w, "*ROLLBACK"), 0);
        assert_int_equal (s_status (w).prepared, 0);
    }
}

/* Nor is it forgotten because other resource managers have committed more since. */
static void a_commit_is_not_pushed_out_by_those_elsewhere (void **state)
{
    world_t *w = *state;
    w->max_ended = 1;
    world_restart_agent (w, false);
    world_pass (w, 3000);
    s_scanned (w, "7000/1", NULL, 0);
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    found_t found = {.gtrid = world_gtrid (w, tx), .token = w->held.token};
    world_answer (w, WORK_OK);
    w->status[WORK_FENCE_AND_LOOK][0] = WORK_OK;
    w->drop = MSG_INQUIRY;
    assert_int_equal (world_count (w, "*COMMIT"), 2);
    s_scanned (w, "7000/2", &found, 1);
    assert_int_equal (world_count (w, "*COMMIT"), 3);
}

/* An earlier state was put back, and its log has gone on since, beyond the place where it was seen last: only
 * the commits tell. */
static void a_copy_behind_a_new_connection_is_asked_for_its_commits (void **state)
{
    world_t *w = *state;
    w->evidence = "7000/1/5";
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9};
    work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .identity = "7000/1", .reconnected = true};
    part_t part = {.gtrid = s_statement (w, 201).gtrid, .token = 1};
    s_scanned (w, "7000/1", NULL, 0);
    world_commit (w, world_transfer (w));
    w->status[WORK_VERIFY][0] = WORLD_HOLD;
    w->drop = MSG_INQUIRY;
    for (int lost = 0; lost <= 1; lost++) {
        scan.found = &found;
        scan.n_found = 1;
        found.token = 9 + (uint64_t) lost;
        unsigned inquiries = world_count (w, "INQUIRY");
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
        assert_int_equal (world_count (w, "*VERIFY"), 1 + lost);
        assert_int_equal (world_count (w, "INQUIRY"),
                          inquiries); /* not before it is known which copy lists it */
        part.here = lost ? PART_LOST : PART_HERE;
        work_done_t done = {.op = WORK_VERIFY, .body = blob_new (&part, sizeof part)};
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
        s_scanned (w, "7000/1", &found, 1);
        world_pass (w, 1000);
        assert_int_equal (world_count (w, "*COMPARE"), lost);
        assert_int_equal (!!w->last[MSG_INQUIRY].inquiry.record_only, lost);
    }
}

static uint32_t s_count_lost (const world_t *w, uint32_t *unsure)
{
    lost_count_t count;
    uint32_t n;
    agent_lost (w->agent, 0, &n, &count);
    assert_int_equal (n, count.lost + count.unsure);
    *unsure = count.unsure;
    return count.lost;
}

/* The answer of a copy that lacks one commit, and cannot tell of another one. */
static void commits_that_another_copy_lacks_are_kept (void **state)
{
    world_t *w = *state;
    part_t parts[3] = {{.gtrid = s_statement (w, 200).gtrid, .token = 1, .here = PART_LOST},
                       {.gtrid = s_statement (w, 201).gtrid, .token = 2, .here = PART_HERE},
                       {.gtrid = s_statement (w, 202).gtrid, .token = 3, .here = PART_UNSURE}};
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (parts, sizeof parts)};
    uint32_t unsure;
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    assert_int_equal (s_count_lost (w, &unsure), 1);
    assert_int_equal (unsure, 1);
    world_tidy (w);
    world_restart_agent (w, false);
    assert_int_equal (s_count_lost (w, &unsure), 1);
    assert_int_equal (unsure, 1);
}

/* Nobody remembers these commits well enough to ask the next copy for them. */
static void what_another_copy_lacked_the_next_one_may_have (void **state)
{
    world_t *w = *state;
    part_t part = {.gtrid = s_statement (w, 200).gtrid, .token = 1, .here = PART_LOST};
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, sizeof part)};
    uint32_t unsure;
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    assert_int_equal (s_count_lost (w, &unsure), 1);
    s_scanned (w, "7000/1", NULL, 0);
    s_scanned (w, "7000/2", NULL, 0);
    for (int restarted = 0; restarted < 2; restarted++) {
        assert_int_equal (s_count_lost (w, &unsure), 0);
        assert_int_equal (unsure, 1);
        world_tidy (w);
        world_restart_agent (w, false);
    }
}

/* An earlier state is put back twice.  The log of the first one went on and gave the lost commit's position
 * to something else, so that the second one seems to have the commit. */
static void what_an_earlier_state_lacked_stays_on_the_list (void **state)
{
    world_t *w = *state;
    uint32_t unsure, n;
    lost_count_t count;
    work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .identity = "7000/1", .went_back = true};
    w->evidence = "7000/1/5";
    s_scanned (w, "7000/1", NULL, 0);
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    part_t part = {.gtrid = world_gtrid (w, tx), .token = w->held.token, .here = PART_LOST};
    world_answer (w, WORK_OK);
    w->status[WORK_COMMIT][0] = w->status[WORK_FENCE_AND_LOOK][0] = WORK_OK;
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    found_t found = {.gtrid = part.gtrid, .token = part.token};
    scan.found = &found;
    for (int returned = 1; returned <= 3; returned++) {
        scan.n_found = returned == 3; /* that one has it prepared: it is committed again */
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
        assert_int_equal (world_count (w, "*COMPARE"), returned);
        agent_lost (w->agent, 0, &n, &count);
        assert_int_equal (count.compared, returned == 1); /* then it proves nothing, and is not asked for */
        work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, count.compared * sizeof part)};
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
        for (int restarted = 0; restarted < 2; restarted++) {
            assert_int_equal (s_count_lost (w, &unsure) + unsure, returned < 3);
            world_restart_agent (w, false);
        }
    }
}

/* Commits at the copy that is there, and hears what the next one has of it: to compare with. */
static part_t s_commit_here (world_t *w)
{
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    part_t part = {.gtrid = world_gtrid (w, tx), .token = w->held.token};
    world_answer (w, WORK_OK);
    w->status[WORK_COMMIT][0] = WORK_OK;
    return part;
}

static void s_compared (world_t *w, const char *identity, part_t *parts, size_t n)
{
    s_scanned (w, identity, NULL, 0);
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (parts, n * sizeof *parts)};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

/* The second commit went to the standby before the agent knew of it: that the standby has it shows nothing.
 */
static void a_commit_after_the_last_scan_vouches_for_no_other (void **state)
{
    world_t *w = *state;
    uint32_t unsure;
    work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .identity = "A", .position = 5};
    w->evidence = "position";
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    part_t parts[2] = {s_commit_here (w)};
    world_pass (w, 11000);
    parts[1] = s_commit_here (w);
    parts[0].here = PART_UNSURE;
    strcpy (scan.identity, "B");
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (parts, sizeof parts)};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    assert_int_equal (s_count_lost (w, &unsure) + unsure, 1);
}

static void a_full_list_keeps_the_lost_and_the_latest (void **state)
{
    enum { COMMITS = 10100 };
    world_t *w = *state;
    lost_count_t count;
    uint32_t n;
    s_scanned (w, "A", NULL, 0);
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    part_t *parts = calloc (COMMITS, sizeof *parts);
    for (uint64_t i = 0; i < COMMITS; i++)
        parts[i] = (part_t){
            .gtrid = s_statement (w, i + 1).gtrid, .token = i + 1, .here = i ? PART_UNSURE : PART_LOST};
    s_compared (w, "B", parts, COMMITS);
    free (parts);
    const lost_t *lost = agent_lost (w->agent, 0, &n, &count);
    assert_int_equal (count.lost + count.unsure, COMMITS);
    assert_int_equal (n, 10000);
    assert_int_equal (lost[0].token, 1);
    assert_int_equal (lost[n - 1].token, COMMITS);
}

/* A replica took over, with or without the first commit.  Then the first server came back, filled from the
 * replica: of its own commit of before its log says nothing, or what is wrong. */
static void a_server_that_was_filled_from_another_one_lacks_what_that_lacked (void **state)
{
    world_t *w = *state;
    uint32_t unsure, n;
    lost_count_t count;
    w->evidence = "position";
    for (int lacked = 0; lacked < 2; lacked++)
        for (int told = 0; told < 2; told++) {
            char first[] = "first 0", second[] = "second 0";
            first[6] = second[7] = (char) ('0' + 2 * lacked + told);
            s_scanned (w, first, NULL, 0);
            w->status[WORK_COMPARE][0] = WORLD_HOLD;
            part_t parts[] = {s_commit_here (w), {.token = 0}};
            parts[0].here = lacked ? PART_LOST : PART_HERE;
            s_compared (w, second, parts, 1);
            assert_int_equal (s_count_lost (w, &unsure), lacked);
            parts[1] = s_commit_here (w);
            parts[0].here = told ? PART_HERE : PART_UNSURE;
            s_compared (w, first, parts, 2);
            assert_int_equal (s_count_lost (w, &unsure), lacked);
            assert_int_equal (unsure, 0);
            agent_lost (w->agent, 0, &n, &count);
            assert_true (count.compared >= 2); /* also its own */
            world_agent_event (w, (agent_event_t){.type = AGENT_REPAIRED, .rm = "bank_pg"});
        }
}

/* There and back again, the numbers of the first server's log seem to cover what its replica lacked. */
static void what_a_copy_lacked_is_never_sure_to_be_there (void **state)
{
    world_t *w = *state;
    uint32_t unsure;
    w->evidence = "position";
    s_scanned (w, "A", NULL, 0);
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    part_t parts[3] = {s_commit_here (w)};
    for (size_t i = 0; i < 3; i++) {
        parts[0].here = i == 0 ? PART_LOST : PART_HERE;
        s_compared (w, i % 2 ? "A" : "B", parts, i + 1);
        assert_int_equal (s_count_lost (w, &unsure) + unsure, 1);
        if (i < 2)
            parts[i + 1] = s_commit_here (w);
    }
}

/* Its payment was entered by hand: nobody is to enter it twice. */
static void a_repaired_commit_is_no_loss_of_the_next_copy (void **state)
{
    world_t *w = *state;
    uint32_t unsure, n;
    lost_count_t count;
    w->evidence = "position";
    s_scanned (w, "A", NULL, 0);
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    part_t part = s_commit_here (w);
    part.here = PART_LOST;
    s_compared (w, "B", &part, 1);
    assert_int_equal (s_count_lost (w, &unsure), 1);
    world_agent_event (w, (agent_event_t){.type = AGENT_REPAIRED, .rm = "bank_pg"});
    for (int restarted = 0; restarted < 2; restarted++) {
        s_scanned (w, restarted ? "D" : "C", NULL, 0);
        agent_lost (w->agent, 0, &n, &count);
        assert_int_equal (count.compared, 0);
        world_restart_agent (w, false);
    }
}

/* The comparison failed: nobody knows what this copy had when it committed. */
static void a_copy_that_could_not_be_compared_proves_nothing_of_earlier_ones (void **state)
{
    world_t *w = *state;
    uint32_t unsure;
    w->evidence = "position";
    s_scanned (w, "A", NULL, 0);
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    part_t parts[2] = {s_commit_here (w)};
    s_scanned (w, "B", NULL, 0);
    work_done_t failed = {.op = WORK_COMPARE, .status = WORK_ERROR};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &failed});
    parts[1] = s_commit_here (w);
    parts[0].here = PART_UNSURE;
    s_compared (w, "C", parts, 2);
    assert_int_equal (s_count_lost (w, &unsure) + unsure, 1);
}

/* The application committed at a database that has failed over since, and its agent was started anew. */
static void a_commit_from_before_a_restart_is_looked_for (void **state)
{
    world_t *w = *state;
    lost_count_t count;
    uint32_t n;
    w->copies[1] = 1;
    world_pass (w, 11000);
    uint64_t tx = world_begin (w);
    assert_int_equal (
        world_code (w, (session_event_t){.op = OP_ENLIST, .tx = tx, .rm = "bank_my", .evidence = "session"}),
        TXC_OK);
    msg_t word = {.type = MSG_OWNER_WORD,
                  .gtrid = world_gtrid (w, tx),
                  .rm = "bank_my",
                  .token = session_token (w->session, tx, "bank_my"),
                  .owner_word = {.work = WORK_COMMIT, .status = WORK_OK, .evidence = "position"}};
    w->copies[1] = 2;
    world_restart_agent (w, false);
    world_pass (w, 300);
    w->trace[0] = '\0';
    world_forge (w, 'A', word);
    world_pass (w, 25000);
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    agent_lost (w->agent, 1, &n, &count);
    assert_int_equal (count.compared, 1);
}

/* The same, for a commit that was heard of only when the comparison was over. */
static void what_came_to_light_late_stays_on_the_list (void **state)
{
    world_t *w = *state;
    uint32_t unsure;
    work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .identity = "7000/1", .went_back = true};
    w->evidence = "7000/1/5";
    s_scanned (w, "7000/1", NULL, 0);
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    work_t commit = w->held;
    part_t part = {.gtrid = world_gtrid (w, tx), .token = commit.token, .here = PART_LOST};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    w->held = commit;
    world_answer (w, WORK_OK);
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    for (int other = 0; other < 2; other++) {
        s_scanned (w, other ? "7000/2" : "7000/1", NULL, 0);
        work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, sizeof part)};
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
        assert_int_equal (s_count_lost (w, &unsure) + unsure, 1);
        part.here = PART_HERE;
    }
}

/* A standby took over, with a branch in doubt; before that ended, an earlier state of the standby's data was
 * put back, perhaps while no agent looked.  What it lacks was committed there. */
static void s_goes_back_unsettled (world_t *w, bool restarted)
{
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9};
    work_done_t scan = {.op = WORK_SCAN,
                        .scan = UINT64_MAX,
                        .identity = "7000/2",
                        .went_back = !restarted,
                        .found = &found,
                        .n_found = 1};
    w->evidence = "7000/2/5";
    w->drop = MSG_INQUIRY;
    s_scanned (w, "7000/1", NULL, 0);
    s_scanned (w, "7000/2", &found, 1);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    s_scanned (w, "7000/2", &found, 1);
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    if (restarted) {
        world_tidy (w);
        world_restart_agent (w, false);
    }
    w->trace[0] = '\0';
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    lost_count_t count;
    uint32_t n;
    agent_lost (w->agent, 0, &n, &count);
    assert_int_equal (count.compared, 1);
}

static void a_copy_may_go_back_before_it_is_taken_over (void **state)
{
    s_goes_back_unsettled (*state, false);
}

static void it_may_do_so_while_the_agent_is_down (void **state)
{
    s_goes_back_unsettled (*state, true);
}

/* Operators ask later, perhaps another incarnation: "0 are lost" is worth as much as was compared. */
static void what_was_compared_is_known_after_a_restart (void **state)
{
    world_t *w = *state;
    lost_count_t count;
    uint32_t n;
    w->evidence = "7000/1/5";
    s_scanned (w, "7000/1", NULL, 0);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    s_scanned (w, "7000/2", NULL, 0);
    world_tidy (w);
    world_restart_agent (w, false);
    agent_lost (w->agent, 0, &n, &count);
    assert_int_equal (count.compared, 1);
    assert_false (count.untold);

    w->status[WORK_COMPARE][0] = WORK_ERROR; /* it cannot tell */
    s_scanned (w, "7000/3", NULL, 0);
    world_tidy (w);
    world_restart_agent (w, false);
    agent_lost (w->agent, 0, &n, &count);
    assert_true (count.untold);
    world_agent_event (w, (agent_event_t){.type = AGENT_REPAIRED, .rm = "bank_pg"});
    world_restart_agent (w, false);
    agent_lost (w->agent, 0, &n, &count);
    assert_false (count.untold);
}

/* The leader was cut off for longer than an agent's patience grows: it is asked soon once it answers again.
 */
static void a_leader_that_answers_again_is_asked_soon (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_do (w, (session_event_t){.op = OP_BEGIN, .timeout_ms = 600000});
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    w->status[WORK_PREPARE][1] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    for (int silent = 0; silent < 2; silent++) {
        w->drop = silent ? MSG_AGENT_WELCOME : 0;
        world_pass (w, 100000);
        w->drop = 0;
        w->trace[0] = '\0';
        world_pass (w, 3000);
        assert_int_equal (world_count (w, "INQUIRY") > 0, silent);
    }
}

/* A transfer that has ended; returns the leader's word for the branch in bank_pg. */
static msg_t s_committed (world_t *w)
{
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    msg_t commit = w->last[MSG_PHASE2_COMMIT];
    commit.token = w->held.token;
    strcpy (commit.rm, "bank_pg");
    world_answer (w, WORK_OK);
    world_tidy (w);
    return commit;
}

/* The machine has been up for longer than a client may take to come back for the outcome. */
static void a_one_phase_commit_is_remembered_by_the_next_incarnation (void **state)
{
    world_t *w = *state;
    world_pass (w, 700000);
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    w->drop = MSG_BRANCH_ENDED;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    w->drop = MSG_BRANCH_COMMIT;
    world_restart_agent (w, false);
    w->drop = 0;
    world_pass (w, 10000);
    assert_int_equal (w->codes[commit], TXC_OK);
}

/* The client was told of its commit, and goes on.  The leader, a new one, was not, and asks. */
static void a_commit_that_the_leader_missed_is_remembered (void **state)
{
    world_t *w = *state;
    msg_t again = s_committed (w);
    world_restart_agent (w, false);
    w->trace[0] = '\0';
    world_forge (w, 'A', again);
    assert_int_equal (world_count (w, "*EVIDENCE"), 0);
    assert_int_equal (w->last[MSG_PHASE2_DONE].phase2_done.outcome, VOTE_YES);
    assert_int_equal (world_count (w, "PHASE2_DONE"), 1);
}

/* The leader asks again for a commit that has ended, of which the new copy has nothing. */
static void a_commit_that_is_looked_for_may_be_lost (void **state)
{
    world_t *w = *state;
    w->evidence = "7000/1/5";
    s_scanned (w, "7000/1", NULL, 0);
    msg_t again = s_committed (w);
    part_t part = {.gtrid = again.gtrid, .token = again.token, .here = PART_LOST};
    world_restart_agent (w, false);
    w->status[WORK_EVIDENCE][0] = w->status[WORK_COMPARE][0] = WORLD_HOLD;
    work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .identity = "7000/1", .went_back = true};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    world_forge (w, 'A', again);
    assert_int_equal (world_count (w, "*EVIDENCE"), 1);
    work_t evidence = w->held;
    lost_count_t count;
    uint32_t n;
    agent_lost (w->agent, 0, &n, &count);
    assert_int_equal (count.compared, 1);
    /* Both find that it is lost: it is one commit. */
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, sizeof part)};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    w->held = evidence;
    world_answer (w, WORK_ROLLED_BACK);
    uint32_t unsure;
    assert_int_equal (s_count_lost (w, &unsure) + unsure, 1);
}

/* The answer of the session that committed it was under way while another copy of the data took over. */
static void a_commit_that_comes_to_light_late_is_asked_for (void **state)
{
    world_t *w = *state;
    w->evidence = "7000/1/5";
    s_scanned (w, "7000/1", NULL, 0);
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    work_t commit = w->held;
    s_scanned (w, "7000/2", NULL, 0);
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    w->held = commit;
    world_answer (w, WORK_OK);
    s_scanned (w, "7000/2", NULL, 0);
    assert_int_equal (world_count (w, "*COMPARE"), 2);
    lost_count_t count;
    uint32_t n;
    agent_lost (w->agent, 0, &n, &count);
    assert_int_equal (count.compared, 1);
}

/* The second comparison is for the late commit.  What the copy has committed itself since the first one is
 * there, also behind a new connection, unless it lacks another one of these commits. */
static void what_a_copy_has_just_committed_is_not_doubted (void **state)
{
    world_t *w = *state;
    static const char *const copies[] = {"7000/1", "7000/2", "7000/3"};
    w->evidence = "7000/1/5";
    s_scanned (w, copies[0], NULL, 0);
    for (int lacks = 0; lacks <= 1; lacks++) {
        uint64_t tx = world_transfer (w);
        w->status[WORK_COMMIT][0] = WORLD_HOLD;
        w->status[WORK_COMPARE][0] = WORK_OK;
        assert_int_equal (world_commit (w, tx), TXC_PENDING);
        work_t late = w->held;
        w->status[WORK_COMMIT][0] = WORK_OK;
        s_scanned (w, copies[1 + lacks], NULL, 0);
        msg_t own = s_committed (w), other = s_committed (w);
        w->held = late;
        w->status[WORK_COMPARE][0] = WORLD_HOLD;
        world_answer (w, WORK_OK);
        work_done_t scan = {.op = WORK_SCAN, .scan = UINT64_MAX, .reconnected = true};
        strcpy (scan.identity, copies[1 + lacks]);
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
        part_t parts[] = {
            {.gtrid = own.gtrid, .token = own.token, .here = PART_UNSURE},
            {.gtrid = other.gtrid, .token = other.token, .here = lacks ? PART_LOST : PART_HERE}};
        work_done_t done = {.op = WORK_COMPARE, .body = blob_new (parts, sizeof parts)};
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
        uint32_t unsure;
        assert_int_equal (s_count_lost (w, &unsure), lacks);
        assert_int_equal (unsure, lacks);
    }
}

/* The first comparison is late.  But a copy that comes back after another one may have been filled from that.
 */
static void a_commit_before_the_comparison_is_not_doubted (void **state)
{
    world_t *w = *state;
    uint32_t unsure;
    s_scanned (w, "7000/1", NULL, 0);
    w->status[WORK_COMPARE][0] = WORK_LOST;
    s_scanned (w, "7000/2", NULL, 0);
    msg_t own = s_committed (w);
    for (uint32_t comes_back = 0; comes_back <= 1; comes_back++) {
        part_t part = {.gtrid = own.gtrid, .token = own.token, .here = PART_UNSURE};
        work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, sizeof part)};
        world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
        assert_int_equal (s_count_lost (w, &unsure), 0);
        assert_int_equal (unsure, comes_back);
        w->status[WORK_COMPARE][0] = WORK_OK;
        s_scanned (w, "7000/3", NULL, 0);
        w->status[WORK_COMPARE][0] = WORK_LOST;
        s_scanned (w, "7000/2", NULL, 0);
    }
}

/* A branch of the copy is still in doubt, so the next incarnation compares once more. */
static void a_restart_of_the_agent_casts_no_doubt_on_a_commit (void **state)
{
    world_t *w = *state;
    found_t found = {.gtrid = s_statement (w, 200).gtrid, .token = 9};
    s_scanned (w, "7000/1", NULL, 0);
    w->drop = MSG_INQUIRY;
    s_scanned (w, "7000/2", &found, 1);
    msg_t own = s_committed (w);
    w->status[WORK_COMPARE][0] = WORLD_HOLD;
    world_restart_agent (w, false);
    s_scanned (w, "7000/2", &found, 1);
    assert_int_equal (w->held.op, WORK_COMPARE);
    part_t part = {.gtrid = own.gtrid, .token = own.token, .here = PART_UNSURE};
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, sizeof part)};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    uint32_t unsure;
    assert_int_equal (s_count_lost (w, &unsure), 0);
    assert_int_equal (unsure, 0);
}

/* Another transaction may have its number at the resource manager by now, which would tell of that one. */
static void a_commit_that_is_known_to_be_lost_is_not_looked_for (void **state)
{
    world_t *w = *state;
    w->evidence = "7000/1/5";
    s_scanned (w, "7000/1", NULL, 0);
    msg_t again = s_committed (w);
    part_t part = {.gtrid = again.gtrid, .token = again.token, .here = PART_LOST};
    work_done_t done = {.op = WORK_COMPARE, .body = blob_new (&part, sizeof part)};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    world_restart_agent (w, false);
    world_forge (w, 'A', again);
    assert_int_equal (world_count (w, "*EVIDENCE"), 0);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
}

/* A backup was put back in place: it is the same copy by name, and the journal proves nothing any more. */
static void a_commit_that_was_begun_before_the_copy_went_back_is_no_proof (void **state)
{
    world_t *w = *state;
    s_scanned_at (w, 1, "one", NULL, 0);
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][1] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    work_done_t done = {.op = WORK_SCAN, .rm = 1, .scan = UINT64_MAX, .identity = "one", .went_back = true};
    w->trace[0] = '\0';
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    assert_int_equal (world_count (w, "!IDENTITY"), 2); /* at once, and when it was taken over */
    world_answer (w, WORK_LOST);
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
}

/* The journal says that it was about to be committed; but after a restart it is still listed, so that it was
 * not.  If then it is gone, somebody else ended it. */
static void s_listed_once (world_t *w, bool restarted)
{
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][1] = WORLD_HOLD; /* the agent is killed before the resource manager hears it */
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    assert_int_equal (world_count (w, "!COMMITTING"), 1);
    w->listed = (found_t){.gtrid = world_gtrid (w, tx), .token = w->held.token};
    w->listed_at = 1;
    w->drop = MSG_PHASE2_COMMIT;
    world_restart_agent (w, false);
    agent_status_t status;
    agent_status (w->agent, &status);
    assert_int_equal (status.prepared, 1);
    w->listed_at = -1; /* by hand */
    if (restarted)
        world_restart_agent (w, false);
    w->status[WORK_COMMIT][1] = WORK_ABSENT;
    w->drop = 0;
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
}

static void what_is_listed_was_not_committed_before (void **state)
{
    s_listed_once (*state, false);
}

static void nor_does_a_later_life_take_it_for_committed (void **state)
{
    s_listed_once (*state, true);
}

/* An earlier state may lack nothing but what was prepared there last, whose commit is on its way. */
static void a_copy_behind_a_new_connection_is_asked_for_votes (void **state)
{
    world_t *w = *state;
    w->evidence = "one/5";
    s_scanned_at (w, 1, "one", NULL, 0);
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][1] = w->status[WORK_VERIFY][1] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    part_t part = {.gtrid = world_gtrid (w, tx), .token = w->held.token, .here = PART_LOST};
    work_done_t scan = {.op = WORK_SCAN, .rm = 1, .scan = UINT64_MAX, .identity = "one", .reconnected = true};
    work_t commit = w->held;
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    assert_int_equal (world_count (w, "*VERIFY"), 1);
    work_done_t done = {.op = WORK_VERIFY, .rm = 1, .body = blob_new (&part, sizeof part)};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
    s_scanned_at (w, 1, "one", NULL, 0);
    w->held = commit;
    world_answer (w, WORK_LOST);
    w->status[WORK_FENCE_AND_LOOK][1] = WORK_ABSENT;
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
}

/* The standby never had the branch.  That it lacks it after its next start does not show that it went back.
 */
static void what_a_failover_has_lost_is_no_sign_of_a_restore (void **state)
{
    world_t *w = *state;
    w->evidence = "one/5";
    s_scanned_at (w, 1, "one", NULL, 0);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_PENDING);
    s_scanned_at (w, 1, "two", NULL, 0);
    work_done_t scan = {.op = WORK_SCAN, .rm = 1, .scan = UINT64_MAX, .identity = "two", .reconnected = true};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scan});
    assert_int_equal (world_count (w, "*COMPARE"), 1);
    assert_int_equal (world_count (w, "*VERIFY"), 0);
}

/* It voted yes, and a scan no longer lists it: an earlier state of the data has nothing of it.  Its commit is
 * sent afterwards, and the answer is lost: that it is absent then is no proof. */
static void what_was_no_longer_listed_was_not_committed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->trace[0] = '\0';
    world_pass (w, 120000);
    assert_true (world_count (w, "*SCAN") > 0);
    w->status[WORK_COMMIT][1] = WORK_LOST;
    w->status[WORK_FENCE_AND_LOOK][1] = WORK_ABSENT;
    w->drop = 0;
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "!COMMITTING"), 1);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
}

static agent_event_t s_by_hand (const gtrid_t *gtrid, const char *rm, uint64_t token, uint8_t vote)
{
    agent_event_t end = {.type = AGENT_OPERATOR, .gtrid = *gtrid, .token = token, .vote = vote};
    copy_text (end.rm, sizeof end.rm, rm);
    return end;
}

static agent_event_t s_commit_by_hand (const gtrid_t *gtrid, const msg_t *branch)
{
    return s_by_hand (gtrid, branch->rm, branch->token, VOTE_YES);
}

/* The agent, or its leader, was away while the transaction was rolled back: nobody told the branch so before
 * everything was over, but that an operator had committed it is remembered until it is on record. */
static void an_operators_commit_is_kept_until_it_is_on_record (void **state)
{
    world_t *w = *state;
    for (int restarted = 0; restarted < 2; restarted++) {
        uint64_t tx = world_transfer (w);
        gtrid_t gtrid = world_gtrid (w, tx);
        w->drop = MSG_VOTE;
        assert_int_equal (world_commit (w, tx), TXC_PENDING);
        world_agent_event (w, s_commit_by_hand (&gtrid, &w->last[MSG_VOTE]));
        w->trace[0] = '\0';
        w->drop = MSG_PHASE2_ROLLBACK;
        world_replica_event (w,
                             (event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_NO, .route = 77});
        w->drop_too = MSG_INQUIRY;
        world_pass (w, 8000);
        assert_int_equal (world_count (w, "+HEURISTIC"), 0);
        w->drop = w->drop_too = 0;
        if (restarted)
            world_restart_agent (w, false);
        world_pass (w, 120000);
        assert_int_equal (w->last[MSG_INQUIRY].inquiry.heur, HEUR_COMMITTED);
        assert_int_equal (world_count (w, "+HEURISTIC"), 1);
        assert_int_equal (world_count (w, "!FORGET"), 1);
    }
}

/* Its vote was lost, or its leader: the others are not to wait for it until the transaction's time-out. */
static void what_an_operator_rolled_back_votes_no (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    const msg_t *vote = &w->last[MSG_VOTE];
    world_agent_event (w, s_by_hand (&gtrid, vote->rm, vote->token, VOTE_NO));
    w->drop = 0;
    world_pass (w, 3000);
    assert_int_equal (w->codes[commit], TXC_ROLLED_BACK);
}

/* Its vote was lost, or its leader: that it was committed by hand meanwhile is no reason to say no. */
static void what_an_operator_committed_votes_yes (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    world_agent_event (w, s_commit_by_hand (&gtrid, &w->last[MSG_VOTE]));
    msg_t prepare = w->last[MSG_PREPARE];
    prepare.token = w->last[MSG_VOTE].token;
    memcpy (prepare.rm, w->last[MSG_VOTE].rm, sizeof prepare.rm);
    prepare.prepare.count++; /* a statement that this branch does not know */
    world_forge (w, 'A', prepare);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_NO_NOT_FINAL);
    prepare.prepare.count--;
    w->drop = MSG_ENDED;
    world_pass (w, 3000);
    assert_int_equal (w->codes[commit], TXC_OK);
    world_restart_agent (w, false);
    world_forge (w, 'A', prepare);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_YES);
}

/* While its transaction may still be decided, nothing of it is forgotten; and what ended as the TM says in
 * the end is no heuristic, whoever asks when it is off the record. */
static void an_operators_commit_may_turn_out_right (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    world_agent_event (w, s_commit_by_hand (&gtrid, &w->last[MSG_VOTE]));
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
    w->drop = MSG_ENDED;
    world_pass (w, 10000);
    assert_int_equal (w->codes[commit], TXC_OK);
    assert_int_equal (world_count (w, "!HEURISTIC"), 2); /* it was told */
    world_restart_agent (w, false);
    w->drop = 0;
    w->trace[0] = '\0';
    world_pass (w, 120000);
    assert_true (world_count (w, "INQUIRY") > 0);
    assert_int_equal (w->last[MSG_INQUIRY].inquiry.heur, HEUR_NONE);
    assert_int_equal (world_count (w, "+HEURISTIC"), 0);
    assert_true (world_count (w, "!FORGET") > 0);
}

/* Nobody has decided yet: by which hand it ended may matter, whichever it was. */
static void a_heuristic_is_kept_while_nothing_is_decided (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    static const uint8_t heurs[] = {HEUR_COMMITTED, HEUR_ROLLED_BACK, HEUR_HAZARD};
    for (uint32_t i = 0; i < sizeof heurs / sizeof *heurs; i++) {
        msg_t question = world_about (&w->last[MSG_EXEC_REPLY], MSG_INQUIRY);
        question.gtrid = world_gtrid (w, tx);
        question.inquiry.finished = true;
        question.inquiry.heur = heurs[i];
        w->trace[0] = '\0';
        world_forge (w, 'L', question);
        assert_int_equal (world_count (w, "INQUIRY_PENDING"), 1);
        assert_int_equal (world_count (w, "ENDED") + world_count (w, "+HEURISTIC"), 0);
    }
}

/* --- time ------------------------------------------------------------------------------------- */

static void what_does_not_work_is_tried_less_and_less_often (void **state)
{
    world_t *w = *state;
    w->status[WORK_SCAN][0] = WORK_LOST;
    world_pass (w, 11000);
    w->trace[0] = '\0';
    world_pass (w, 60000);
    unsigned scans = world_count (w, "*SCAN");
    assert_in_range (scans, 12, 100); /* six of them are those of the other one, which goes well */
    w->status[WORK_SCAN][0] = WORK_OK;
    world_pass (w, 30000);

    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][1] = WORK_RETRY;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->trace[0] = '\0';
    world_pass (w, 1000);
    assert_in_range (world_count (w, "*COMMIT"), 3, 8);
    w->trace[0] = '\0';
    world_pass (w, 60000);
    assert_in_range (world_count (w, "*COMMIT"), 25, 40);
}

static void a_branch_in_doubt_asks_less_and_less_often (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_code (w, (session_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 1000}),
                      TXC_PENDING);
    w->trace[0] = '\0';
    world_pass (w, 4500);
    assert_in_range (world_count (w, "INQUIRY"), 2, 4);
}

/* --- operators ----------------------------------------------------------------------------------- */

static void s_operate (world_t *w, gtrid_t gtrid, const char *rm, uint64_t token, vote_t verdict)
{
    agent_event_t event = {.type = AGENT_OPERATOR, .vote = (uint8_t) verdict, .gtrid = gtrid, .token = token};
    copy_text (event.rm, sizeof event.rm, rm);
    world_agent_event (w, event);
}

static void an_operator_ends_only_what_is_in_doubt (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_VOTE;
    w->trace[0] = '\0';
    s_operate (w, gtrid, "bank_pg", w->last[MSG_EXEC_REPLY].token, VOTE_NO); /* of the other branch */
    assert_int_equal (world_count (w, "*ROLLBACK"), 0);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation, token = w->last[MSG_VOTE].token; /* bank_my's */
    assert_string_equal (w->last[MSG_VOTE].rm, "bank_my");
    s_operate (w, gtrid, "bank_xy", token, VOTE_NO);
    s_operate (w, gtrid, "bank_my", token + 1, VOTE_NO);
    assert_int_equal (world_count (w, "*ROLLBACK"), 0);
    w->status[WORK_ROLLBACK][1] = WORLD_HOLD;
    s_operate (w, gtrid, "bank_my", token, VOTE_NO);
    s_operate (w, gtrid, "bank_my", token, VOTE_YES); /* it is being ended already */
    assert_int_equal (world_count (w, "*ROLLBACK") + world_count (w, "*COMMIT"), 1);
    w->status[WORK_ROLLBACK][1] = WORK_OK;
    world_answer (w, WORK_OK);
    assert_int_equal (s_status (w).heuristics, 1);
    w->drop = 0;
    world_pass (w, 8000);
    assert_int_equal (w->codes[commit], TXC_ROLLED_BACK); /* it never voted: no damage */
}

static void an_operators_commit_against_a_rollback_is_mixed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    s_operate (w, world_gtrid (w, tx), "bank_my", w->last[MSG_VOTE].token, VOTE_YES);
    assert_int_equal (s_status (w).heuristics, 1);
    w->trace[0] = '\0';
    world_pass (w, 8000);
    w->drop = 0;
    world_pass (w, 8000);
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
    assert_true (w->codes[commit] == TXC_ROLLED_BACK || w->codes[commit] == TXC_MIXED);
    assert_int_equal (world_code (w, (session_event_t){.op = OP_OUTCOME, .gtrid = world_gtrid (w, tx)}),
                      w->codes[commit]);
}

/* --- leaders --------------------------------------------------------------------------------------- */

static void a_welcome_that_tells_nothing_is_dropped (void **state)
{
    world_t *w = *state;
    agent_status_t status = s_status (w);
    msg_t welcome = {.type = MSG_AGENT_WELCOME,
                     .epoch = status.epoch,
                     .agent_welcome = {.cluster = status.cluster, .high_slot = 1000}};
    msg_t bad = welcome;
    bad.agent_welcome.code = TXC_ELOCKED;
    bad.epoch.round++;
    world_forge (w, 'A', bad);
    bad = welcome;
    bad.agent_welcome.cluster = 0;
    bad.epoch.round++;
    world_forge (w, 'A', bad);
    bad = welcome;
    bad.epoch.round--;
    bad.agent_welcome.cluster++;
    world_forge (w, 'A', bad);
    assert_int_equal (s_status (w).dropped, status.dropped + 3);
    assert_false (s_status (w).latched);
    assert_true (s_status (w).registered);
    bad = welcome;
    bad.agent_welcome.cluster++; /* another group, in the same epoch */
    world_forge (w, 'A', bad);
    assert_true (s_status (w).latched && agent_is_latched (w->agent));
    assert_int_equal (s_exec (w, s_statement (w, 100)), TXC_ELOGLOSS);
    world_agent_event (w, (agent_event_t){.type = AGENT_ACCEPT_LOG});
    world_pass (w, 3000);
    assert_false (s_status (w).latched);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
}

static void how_far_the_log_goes_is_remembered (void **state)
{
    world_t *w = *state;
    agent_status_t status = s_status (w);
    msg_t welcome = {.type = MSG_AGENT_WELCOME,
                     .epoch = status.epoch,
                     .agent_welcome = {.cluster = status.cluster, .high_slot = 1000}};
    w->drop = MSG_AGENT_WELCOME; /* the real ones */
    world_forge (w, 'A', welcome);
    world_pass (w, 1500);
    assert_int_equal (w->last[MSG_AGENT_HELLO].agent_hello.high_slot, 1000);
    welcome.agent_welcome.high_slot = 500; /* overtaken */
    world_forge (w, 'A', welcome);
    world_pass (w, 1500);
    assert_int_equal (w->last[MSG_AGENT_HELLO].agent_hello.high_slot, 1000);
    assert_false (s_status (w).latched);
}

/* A log in which the next leadership begins where the agent has seen other values.  Only the answer to its
 * latest hello says where that is. */
static void a_log_that_lacks_what_was_seen_is_refused (void **state)
{
    world_t *w = *state;
    agent_status_t status = s_status (w);
    msg_t welcome = {.type = MSG_AGENT_WELCOME,
                     .epoch = status.epoch,
                     .agent_welcome = {.cluster = status.cluster,
                                       .high_slot = status.seen_slot + 5,
                                       .next = status.seen_slot}};
    welcome.epoch.round++;
    welcome.agent_welcome.prior.round = status.epoch.round - 1;
    world_forge (w, 'A', welcome);
    assert_false (s_status (w).latched);
    welcome.agent_welcome.prior = status.epoch;
    world_forge (w, 'A', welcome);
    assert_true (s_status (w).latched);
    world_agent_event (w, (agent_event_t){.type = AGENT_ACCEPT_LOG});
    world_pass (w, 3000);
    assert_false (s_status (w).latched);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
}

/* Two welcomes come at once, of a leader and of its successor with an older copy of the log.  Both answer the
 * same hello, so that the second one does not say whether it lacks what the first one had. */
static void each_log_is_compared_with_the_one_before (void **state)
{
    world_t *w = *state;
    agent_status_t status = s_status (w);
    msg_t welcome = {.type = MSG_AGENT_WELCOME,
                     .epoch = status.epoch,
                     .agent_welcome = {.prior = status.epoch,
                                       .cluster = status.cluster,
                                       .high_slot = status.seen_slot + 5,
                                       .next = status.seen_slot + 1}};
    w->slow_disk = true;
    for (int i = 0; i < 2; i++) {
        welcome.epoch.round++;
        world_forge (w, 'A', welcome);
    }
    world_sync (w);
    w->slow_disk = false;
    assert_int_equal (w->last[MSG_AGENT_HELLO].epoch.round, status.epoch.round + 1);
}

static void a_newer_leader_is_obeyed_only_once_it_welcomed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_PREPARE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->drop = MSG_AGENT_HELLO;
    msg_t prepare = w->last[MSG_PREPARE];
    prepare.epoch.round++;
    prepare.prepare.count = 1;
    w->trace[0] = '\0';
    world_forge (w, 'A', prepare);
    prepare.epoch.round -= 2;
    world_forge (w, 'A', prepare);
    assert_int_equal (world_count (w, "*PREPARE"), 0);
    assert_false (s_status (w).registered);
    assert_int_equal (s_exec (w, s_statement (w, 100)), TXC_ENOTREADY);
    w->drop = 0;
    world_pass (w, 6000);
    assert_true (s_status (w).registered);
}

/* --- the journal --------------------------------------------------------------------- */

static const agent_config_t s_alone = {.name = "alone",
                                       .endpoint = "ipc:///alone",
                                       .incarnation = 1,
                                       .seed = 3,
                                       .codec = &journal_codec,
                                       .n_rms = 1,
                                       .rms = {{.name = "bank_pg"}}};

static void s_step (agent_t *agent, agent_event_t event, update_t *update)
{
    update_clear (update);
    agent_step (agent, &event, update);
}

/* The number of the forced entry of this kind; 0: there is none. */
static uint64_t s_forced (const update_t *update, journal_kind_t kind)
{
    for (uint32_t i = 0; i < update->n_entries; i++)
        if (update->entries[i].kind == kind && update->entries[i].forced)
            return update->entries[i].slot;
    return 0;
}

/* A checkpoint while an entry is on its way to the disk: what it keeps is all that is left of that entry. */
static void a_checkpoint_keeps_what_is_on_its_way (void **state)
{
    (void) state;
    agent_t *agent = agent_new (&s_alone), *next = agent_new (&s_alone);
    msg_t welcome = {
        .type = MSG_AGENT_WELCOME, .agent_welcome = {.cluster = 7, .high_slot = 40}, .epoch = {5, 1}};
    agent_event_t event = {.type = AGENT_MESSAGE, .message = &welcome, .now_ms = 10};
    update_t update, kept;
    update_init (&update);
    update_init (&kept);
    s_step (agent, (agent_event_t){.type = AGENT_START, .now_ms = 10}, &update);
    s_step (agent, event, &update);
    uint64_t slot = s_forced (&update, JOURNAL_EPOCH);
    assert_int_not_equal (slot, 0);
    agent_checkpoint (agent, &kept); /* the epoch is on its way */
    s_step (agent, (agent_event_t){.type = AGENT_JOURNALED, .slot = slot, .now_ms = 10}, &update);
    bool epoch = false;
    for (uint32_t i = 0; i < kept.n_entries; i++) {
        jrec_t record;
        assert_true (journal_codec.decode (kept.entries[i].bytes, kept.entries[i].size, &record));
        epoch |= record.kind == JOURNAL_EPOCH && record.epoch.round == 5 && record.cluster == 7;
    }
    assert_true (epoch);
    update_clear (&kept);
    agent_checkpoint (agent, &kept); /* and now it is there */
    for (uint32_t i = 0; i < kept.n_entries; i++)
        assert_int_equal (agent_replay (next, kept.entries[i].bytes, kept.entries[i].size), TXC_OK);
    s_step (next, (agent_event_t){.type = AGENT_START, .now_ms = 10}, &update);
    const msg_t *hello = NULL;
    for (uint32_t i = 0; i < update.n_messages; i++)
        if (update.messages[i].type == MSG_AGENT_HELLO)
            hello = &update.messages[i];
    assert_non_null (hello);
    assert_int_equal (hello->agent_hello.high_slot, 40);
    assert_int_equal (hello->epoch.round, 5);
    update_fini (&update);
    update_fini (&kept);
    agent_destroy (&agent);
    agent_destroy (&next);
}

/* Its journal says that an operator rolled the branch 9 back. */
static void s_replay_heuristic (agent_t *agent, const gtrid_t *gtrid)
{
    jrec_t records[] = {
        {.kind = JOURNAL_EPOCH, .cluster = 7, .epoch = {5, 1}},
        {.kind = JOURNAL_HEURISTIC, .gtrid = *gtrid, .token = 9, .rm = "bank_pg", .heur = HEUR_ROLLED_BACK}};
    uint8_t bytes[RECORD_MAX];
    for (int i = 0; i < 2; i++) {
        size_t size = journal_codec.encode (&records[i], bytes);
        assert_int_equal (agent_replay (agent, bytes, size), TXC_OK);
    }
}

/* An XA switch keeps a heuristic end, and lists it, until it is told to forget: when it is on record. */
static void a_heuristic_end_is_forgotten_once_it_is_on_record (void **state)
{
    (void) state;
    agent_config_t config = s_alone;
    config.rms[0].forgets = true;
    agent_t *agent = agent_new (&config);
    gtrid_t gtrid = {7, 2, 3, MODE_2PC, false};
    s_replay_heuristic (agent, &gtrid);
    update_t update;
    update_init (&update);
    s_step (agent, (agent_event_t){.type = AGENT_START, .now_ms = 10}, &update);
    found_t found = {.gtrid = gtrid, .token = 9};
    work_done_t done = {.op = WORK_RECOVER, .scan = update.work[0].scan, .found = &found, .n_found = 1};
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 11, .done = &done}, &update);
    agent_status_t status;
    agent_status (agent, &status);
    assert_int_equal (status.prepared, 0); /* listed, and known to be over */
    msg_t welcome = {
        .type = MSG_AGENT_WELCOME, .agent_welcome = {.cluster = 7, .high_slot = 40}, .epoch = {5, 1}};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 12, .message = &welcome}, &update);
    msg_t ended = {.type = MSG_ENDED, .epoch = {5, 1}, .gtrid = gtrid, .token = 9, .rm = "bank_pg"};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 13, .message = &ended}, &update);
    assert_int_equal (update.n_work, 0); /* of this end nobody spoke */
    ended.ended.heur = HEUR_ROLLED_BACK;
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 13, .message = &ended}, &update);
    assert_int_equal (update.n_work, 1);
    assert_int_equal (update.work[0].op, WORK_FORGET);
    assert_int_equal (update.work[0].token, 9);
    work_done_t forgotten = {.op = WORK_FORGET, .status = WORK_LOST};
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 14, .done = &forgotten}, &update);
    update_fini (&update);
    agent_destroy (&agent);
}

/* "Still open", in answer to a question from before the branch committed and ended, says nothing of whether
 * its end can be proved. */
static void an_old_pending_makes_no_hazard (void **state)
{
    world_t *w = *state;
    w->status[WORK_EVIDENCE][0] = WORK_UNKNOWN;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    msg_t message = w->last[MSG_PHASE2_COMMIT];
    message.type = MSG_PHASE2_COMMIT;
    message.token += 5; /* one that it does not remember */
    copy_text (message.rm, sizeof message.rm, "bank_pg");
    w->drop = MSG_INQUIRY;
    world_forge (w, 'A', message);
    message = world_about (&message, MSG_INQUIRY_PENDING);
    message.inquiry_pending.code = TXC_PENDING;
    world_forge (w, 'A', message);
    assert_int_equal (world_count (w, "!HEURISTIC"), 0);
    message.inquiry_pending.finished = true;
    world_forge (w, 'A', message);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
}

/* COMMIT's answer was lost, its session is gone, and the branch is listed: that commit did not come about.
 * What is not listed any more at the next try somebody else has ended. */
static void what_is_listed_was_not_committed_by_this_life (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][1] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->trace[0] = '\0';
    w->status[WORK_COMMIT][1] = WORK_ABSENT;
    w->status[WORK_FENCE_AND_LOOK][1] = WORK_OK;
    w->status[WORK_EVIDENCE][1] = WORK_UNKNOWN;
    world_answer (w, WORK_LOST);
    world_pass (w, 5000);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1);
    assert_int_equal (s_status (w).heuristics, 1);
    assert_int_equal (w->last[MSG_PHASE2_DONE].phase2_done.heur, HEUR_HAZARD);
}

/* --- what operators did --------------------------------------------------------------------------------- */

static uint64_t s_two (world_t *w, uint8_t mode, uint64_t token[2])
{
    uint64_t tx = world_do (w, (session_event_t){.op = OP_BEGIN, .timeout_ms = 5000, .mode = mode});
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    token[0] = w->last[MSG_EXEC_REPLY].token;
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    token[1] = w->last[MSG_EXEC_REPLY].token;
    return tx;
}

/* Committed by hand at a copy of the database that is gone; its successor lists it, and it is rolled back
 * there as the leader says: nothing ended otherwise. */
static void what_is_listed_again_was_not_committed_by_hand (void **state)
{
    world_t *w = *state;
    uint64_t token[2], tx = s_two (w, MODE_2PC, token);
    gtrid_t gtrid = world_gtrid (w, tx);
    s_scanned_at (w, 0, "one", NULL, 0);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    world_agent_event (w, s_by_hand (&gtrid, "bank_pg", token[0], VOTE_YES));
    found_t found = {.gtrid = gtrid, .token = token[0]};
    w->status[WORK_FENCE_AND_LOOK][0] = WORK_OK;
    s_scanned_at (w, 0, "another", &found, 1);
    assert_int_equal (s_status (w).prepared, 2);
    w->trace[0] = '\0';
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_NO, .route = 77});
    w->drop = 0;
    world_pass (w, 120000);
    assert_int_equal (s_status (w).prepared, 0);
    assert_int_equal (world_count (w, "+HEURISTIC"), 0);
}

/* Rolled back by hand there; listed again, asked, and committed like all others. */
static void what_is_listed_again_was_not_rolled_back_by_hand (void **state)
{
    world_t *w = *state;
    assert_int_not_equal (world_begin (w), 0); /* an older one stays open: the mark does not pass */
    uint64_t token[2], tx = s_two (w, MODE_2PC, token);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    world_agent_event (w, s_by_hand (&gtrid, "bank_pg", token[0], VOTE_NO));
    found_t found = {.gtrid = gtrid, .token = token[0]};
    w->status[WORK_FENCE_AND_LOOK][0] = WORK_OK;
    s_scanned_at (w, 0, "", &found, 1);
    w->trace[0] = '\0';
    w->drop = 0;
    world_pass (w, 3000);
    assert_int_equal (w->codes[commit], TXC_OK);
    world_pass (w, 120000);
    assert_int_equal (world_count (w, "+HEURISTIC"), 0);
}

/* The answer to a heuristic of a transaction that was told "rolled back" is lost once. */
static void a_lost_answer_of_a_told_transaction_comes_again (void **state)
{
    world_t *w = *state;
    assert_int_not_equal (world_begin (w), 0); /* an older one stays open: the mark does not pass */
    uint64_t token[2], tx = s_two (w, MODE_2PC, token);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->status[WORK_PREPARE][0] = WORLD_HOLD; /* it says no, later */
    world_pass (w, 1);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    world_agent_event (w, s_by_hand (&gtrid, "bank_my", token[1], VOTE_YES));
    w->drop = MSG_PHASE2_ROLLBACK;
    world_answer (w, WORK_ROLLED_BACK); /* a final no */
    world_pass (w, 10000);
    assert_int_equal (w->codes[commit], TXC_UNKNOWN);
    w->status[WORK_PREPARE][0] = WORK_OK;
    w->drop = MSG_ENDED;
    w->trace[0] = '\0';
    world_pass (w, 30000); /* asks; heuristic on record; the answer is lost */
    w->drop = 0;
    w->trace[0] = '\0';
    world_pass (w, 3600000);
    assert_int_equal (world_count (w, "!FORGET"), 1);
}

/* Its commit by hand was lost with a copy; the yes rests on it all the same. */
static void a_commit_by_hand_at_another_copy_is_no_yes (void **state)
{
    world_t *w = *state;
    uint64_t token[2], tx = s_two (w, MODE_2PC, token);
    gtrid_t gtrid = world_gtrid (w, tx);
    s_scanned_at (w, 0, "one", NULL, 0);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    world_agent_event (w, s_by_hand (&gtrid, "bank_pg", token[0], VOTE_YES));
    s_scanned_at (w, 0, "another", NULL, 0); /* which lists nothing */
    w->drop = 0;
    world_pass (w, 3000);
    assert_int_not_equal (w->codes[commit], TXC_OK);
}

/* An operator's commit whose answer was lost, at a resource manager without evidence; the transaction was
 * rolled back. */
static void an_operators_commit_in_doubt_is_not_let_go (void **state)
{
    world_t *w = *state;
    uint64_t token[2], tx = s_two (w, MODE_2PC, token);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->status[WORK_COMMIT][0] = WORK_LOST;
    w->drop = MSG_PHASE2_ROLLBACK;
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_NO, .route = 77});
    world_agent_event (w, s_by_hand (&gtrid, "bank_pg", token[0], VOTE_YES));
    world_pass (w, 20000);
    w->drop = 0;
    world_pass (w, 120000);
    assert_true (world_count (w, "+HEURISTIC") > 0);
}

/* The answer names another end than the one that is kept. */
static void an_answer_lets_go_only_what_it_names (void **state)
{
    (void) state;
    agent_t *agent = agent_new (&s_alone);
    gtrid_t gtrid = {7, 2, 3, MODE_2PC, false};
    s_replay_heuristic (agent, &gtrid);
    update_t update;
    update_init (&update);
    s_step (agent, (agent_event_t){.type = AGENT_START, .now_ms = 10}, &update);
    msg_t welcome = {
        .type = MSG_AGENT_WELCOME, .epoch = {5, 1}, .agent_welcome = {.cluster = 7, .high_slot = 1}};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 12, .message = &welcome}, &update);
    msg_t ended = {.type = MSG_ENDED,
                   .epoch = {5, 1},
                   .gtrid = gtrid,
                   .token = 9,
                   .rm = "bank_pg",
                   .ended.heur = HEUR_COMMITTED};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 13, .message = &ended}, &update);
    assert_int_equal (update.n_entries, 0); /* no FORGET */
    update_fini (&update);
    agent_destroy (&agent);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

/* --- what operators and applications are told ------------------------------------------------ */

/* Its agent tells the coordinator, and the coordinator tells the application. */
static void the_cause_of_a_slow_commit_reaches_who_waits_for_it (void **state)
{
    world_t *w = *state;
    rm_entry_t entries[WORLD_RMS] = {0};
    uint64_t tx = world_transfer (w);
    w->status[WORK_COMMIT][1] = WORLD_HOLD;
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 12000});
    world_pass (w, 2000);
    assert_int_equal (replica_directory (w->replica, entries, WORLD_RMS), WORLD_RMS);
    assert_string_equal (entries[1].trouble, ""); /* it may end at any moment */
    world_pass (w, 11000);
    replica_directory (w->replica, entries, WORLD_RMS);
    assert_non_null (strstr (entries[1].trouble, "has not answered"));
    assert_string_equal (entries[0].trouble, "");
    assert_int_equal (w->codes[commit], TXC_UNKNOWN);
    assert_non_null (strstr (w->errors[commit].text, "will be committed"));
    assert_non_null (strstr (w->errors[commit].text, "has not answered"));
    world_answer (w, WORK_OK);
    world_pass (w, 5000);
    replica_directory (w->replica, entries, WORLD_RMS);
    assert_string_equal (entries[1].trouble, "");
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (the_cause_of_a_slow_commit_reaches_who_waits_for_it),
        TEST (first_statements_that_may_not_begin_are_refused),
        TEST (a_statement_that_ran_out_of_time_says_so),
        TEST (a_session_belongs_to_the_key_that_spoke_first),
        TEST (a_window_that_was_passed_begins_no_branch),
        TEST (branches_are_limited_for_each_resource_manager),
        TEST (statements_at_one_branch_wait_up_to_a_limit),
        TEST (answers_of_other_processes_are_not_acknowledged),
        TEST (a_branch_that_ends_takes_no_statement),
        TEST (a_one_phase_commit_names_what_the_branch_ran),
        TEST (a_one_phase_commit_of_an_unknown_branch_rests_on_evidence_only),
        TEST (what_was_never_to_commit_was_rolled_back),
        TEST (what_was_to_commit_may_have_committed),
        TEST (a_failed_branch_votes_no_even_if_asked_at_once),
        cmocka_unit_test (a_vote_that_waited_for_the_last_statement_counts_it_too),
        TEST (numbers_of_branches_are_told_by_their_state),
        TEST (in_another_copy_no_presumed_rollback_counts),
        TEST (a_commit_that_was_begun_at_another_copy_is_no_proof),
        TEST (an_identity_may_become_more_exact),
        TEST (another_copy_is_taken_over),
        TEST (a_statement_of_a_branch_that_was_found_prepared),
        TEST (what_another_copy_lists_again_is_committed_again),
        TEST (a_commit_is_not_pushed_out_by_those_elsewhere),
        TEST (commits_that_another_copy_lacks_are_kept),
        TEST (a_copy_behind_a_new_connection_is_asked_for_its_commits),
        TEST (what_another_copy_lacked_the_next_one_may_have),
        TEST (what_an_earlier_state_lacked_stays_on_the_list),
        TEST (a_commit_after_the_last_scan_vouches_for_no_other),
        TEST (a_full_list_keeps_the_lost_and_the_latest),
        TEST (a_server_that_was_filled_from_another_one_lacks_what_that_lacked),
        TEST (what_a_copy_lacked_is_never_sure_to_be_there),
        TEST (a_repaired_commit_is_no_loss_of_the_next_copy),
        TEST (a_copy_that_could_not_be_compared_proves_nothing_of_earlier_ones),
        TEST (what_came_to_light_late_stays_on_the_list),
        TEST (a_commit_from_before_a_restart_is_looked_for),
        TEST (what_was_compared_is_known_after_a_restart),
        TEST (a_copy_may_go_back_before_it_is_taken_over),
        TEST (it_may_do_so_while_the_agent_is_down),
        TEST (a_leader_that_answers_again_is_asked_soon),
        TEST (a_one_phase_commit_is_remembered_by_the_next_incarnation),
        TEST (a_commit_that_the_leader_missed_is_remembered),
        TEST (a_commit_that_is_looked_for_may_be_lost),
        TEST (a_commit_that_comes_to_light_late_is_asked_for),
        TEST (what_a_copy_has_just_committed_is_not_doubted),
        TEST (a_commit_before_the_comparison_is_not_doubted),
        TEST (a_restart_of_the_agent_casts_no_doubt_on_a_commit),
        TEST (a_commit_that_is_known_to_be_lost_is_not_looked_for),
        TEST (a_commit_that_was_begun_before_the_copy_went_back_is_no_proof),
        TEST (a_branch_that_another_copy_lists_gets_its_evidence),
        TEST (a_commit_that_nobody_has_tried_is_not_believed_after_a_restore),
        TEST (a_copy_behind_a_new_connection_is_asked_for_votes),
        TEST (what_a_failover_has_lost_is_no_sign_of_a_restore),
        TEST (what_was_no_longer_listed_was_not_committed),
        TEST (what_is_listed_again_was_not_committed_by_hand),
        TEST (what_is_listed_again_was_not_rolled_back_by_hand),
        TEST (a_lost_answer_of_a_told_transaction_comes_again),
        TEST (a_commit_by_hand_at_another_copy_is_no_yes),
        TEST (an_operators_commit_in_doubt_is_not_let_go),
        TEST (an_answer_lets_go_only_what_it_names),
        TEST (an_operators_commit_is_kept_until_it_is_on_record),
        TEST (what_an_operator_committed_votes_yes),
        TEST (what_an_operator_rolled_back_votes_no),
        TEST (an_operators_commit_may_turn_out_right),
        TEST (a_heuristic_is_kept_while_nothing_is_decided),
        TEST (what_is_listed_was_not_committed_before),
        TEST (nor_does_a_later_life_take_it_for_committed),
        TEST (what_is_listed_was_not_committed_by_this_life),
        TEST (what_does_not_work_is_tried_less_and_less_often),
        TEST (a_branch_in_doubt_asks_less_and_less_often),
        TEST (an_operator_ends_only_what_is_in_doubt),
        TEST (an_operators_commit_against_a_rollback_is_mixed),
        TEST (a_welcome_that_tells_nothing_is_dropped),
        TEST (how_far_the_log_goes_is_remembered),
        TEST (a_log_that_lacks_what_was_seen_is_refused),
        TEST (each_log_is_compared_with_the_one_before),
        TEST (a_newer_leader_is_obeyed_only_once_it_welcomed),
        TEST (an_old_pending_makes_no_hazard),
        cmocka_unit_test (a_checkpoint_keeps_what_is_on_its_way),
        cmocka_unit_test (a_heuristic_end_is_forgotten_once_it_is_on_record),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
