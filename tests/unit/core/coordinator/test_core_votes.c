/* Paxos Commit: the votes that an acceptor takes and keeps, and the outcome that follows from them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../core_world.h"
#include "core/coordinator/private.h"

static uint64_t s_transfer (world_t *world)
{
    uint64_t tx = world_do (
        world, (session_event_t){
                   .op = OP_BEGIN, .mode = MODE_PAXOS, .timeout_ms = 5000, .flags = FLAG_DECISION_LOGGED});
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_exec (world, tx, "bank_my", 0), TXC_OK);
    return tx;
}

static uint32_t s_held (const world_t *world)
{
    replica_status_t status;
    replica_status (world->replica, &status);
    return status.votes;
}

/* Where a word stands in the trace. */
static size_t s_at (const world_t *world, const char *word)
{
    const char *at = strstr (world->trace, word);
    assert_non_null (at);
    return (size_t) (at - world->trace);
}

static void s_votes_decide_before_the_record (void **state)
{
    world_t *world = *state;
    assert_int_equal (world_commit (world, s_transfer (world)), TXC_OK);
    assert_int_equal (world_count (world, "+VOTE"), 2);
    assert_int_equal (world_count (world, "+COMMIT"), 1);
    assert_int_equal (world_count (world, "+END"), 1);
    assert_true (s_at (world, "+VOTE") < s_at (world, "PHASE2_COMMIT"));
    assert_int_equal (s_held (world), 0); /* the record closed them */
}

static void s_read_only_is_a_vote_too (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][0] = world->status[WORK_PREPARE][1] = WORK_READ_ONLY;
    assert_int_equal (world_commit (world, s_transfer (world)), TXC_OK);
    assert_int_equal (world_count (world, "+VOTE"), 2);
    world_pass (world, 1000);
    assert_int_equal (world_count (world, "+END"), 1);
    assert_int_equal (s_held (world), 0);
}

static void s_a_final_no_closes_the_other_votes (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][1] = WORK_ROLLED_BACK;
    assert_int_equal (world_commit (world, s_transfer (world)), TXC_ROLLED_BACK);
    assert_int_equal (world_count (world, "+VOTE"), 1);
    assert_int_equal (world_count (world, "+ABORT"), 1);
    assert_int_equal (s_held (world), 0);
}

/* Returns a yes-vote of bank_pg's agent for transaction n, whose commit no application has requested. */
static msg_t s_cast (world_t *world, branch_ref_t *branches, uint64_t n)
{
    replica_status_t status;
    session_status_t session;
    replica_status (world->replica, &status);
    session_status (world->session, &session);
    memset (branches, 0, 2 * sizeof *branches);
    strcpy (branches[0].rm, "bank_pg");
    strcpy (branches[1].rm, "bank_my");
    branches[0].token = 0x70;
    branches[1].token = 0x71;
    msg_t message = {.type = MSG_VOTE,
                     .gtrid = {session.cluster, session.session, n, MODE_PAXOS, false},
                     .epoch = status.epoch,
                     .token = 0x70,
                     .vote = {.vote = VOTE_YES, .n_branches = 2, .branches = branches},
                     .route = 2};
    strcpy (message.rm, "bank_pg");
    return message;
}

static int s_take (world_t *world, const msg_t *message)
{
    update_t update;
    update_init (&update);
    event_t event = {
        .type = EVENT_MESSAGE, .message = message, .now_ms = world->now_ms, .wall_ms = world->now_ms};
    int rc = replica_step (world->replica, &event, &update);
    uint64_t number = update.n_entries ? update.entries[update.n_entries - 1].number : 0;
    for (uint32_t i = 0; i < update.n_entries; i++)
        assert_true (update.entries[i].forced);
    update_fini (&update);
    if (number)
        world_replica_event (world, (event_t){.type = EVENT_DURABLE, .number = number});
    return rc;
}

static void s_what_an_acceptor_takes (void **state)
{
    world_t *world = *state;
    branch_ref_t branches[2];
    msg_t vote = s_cast (world, branches, 7);
    assert_int_equal (s_take (world, &vote), TXC_OK);
    assert_int_equal (s_held (world), 1);
    assert_int_equal (s_take (world, &vote), TXC_OK); /* once more: the same */
    assert_int_equal (s_held (world), 1);
    vote.vote.vote = VOTE_READ_ONLY; /* one value ever */
    assert_int_equal (s_take (world, &vote), TXC_ESTALE);
    vote = s_cast (world, branches, 8);
    vote.epoch.round--; /* below the promise, of an instance that was never heard of */
    assert_int_equal (s_take (world, &vote), TXC_ESTALE);
    vote = s_cast (world, branches, 9);
    vote.epoch.round++; /* above it */
    assert_int_equal (s_take (world, &vote), TXC_OK);
    vote = s_cast (world, branches, 10);
    vote.token = 0x72; /* the list does not name it */
    assert_int_equal (s_take (world, &vote), TXC_EPROTO);
    vote = s_cast (world, branches, 11);
    vote.vote.n_branches = 0;
    assert_int_equal (s_take (world, &vote), TXC_EPROTO);
    vote = s_cast (world, branches, 12);
    vote.gtrid.session += 1000; /* a session that the log did not open */
    assert_int_equal (s_take (world, &vote), TXC_EFOREIGN);
    vote = s_cast (world, branches, 13);
    vote.gtrid.cluster++;
    assert_int_equal (s_take (world, &vote), TXC_EFOREIGN);
    assert_int_equal (s_held (world), 2);
}

static void s_closed_transactions_get_no_votes (void **state)
{
    world_t *world = *state;
    branch_ref_t branches[2];
    uint64_t tx = s_transfer (world);
    gtrid_t gtrid = world_gtrid (world, tx);
    assert_int_equal (world_commit (world, tx), TXC_OK);
    msg_t vote = s_cast (world, branches, gtrid.n);
    assert_int_equal (s_take (world, &vote), TXC_ESTALE);
    vote = s_cast (world, branches, gtrid.n + 1);
    assert_int_equal (s_take (world, &vote), TXC_OK);
    assert_int_equal (s_held (world), 1);
    assert_int_equal (world_code (world, (session_event_t){.op = OP_CLOSE}), TXC_OK);
    /* No commit was requested, so closing the session drops the vote. */
    assert_int_equal (s_held (world), 0);
}

static void s_votes_are_bounded (void **state)
{
    world_t *world = *state;
    branch_ref_t branches[2];
    int rc = TXC_OK;
    uint64_t n = 0;
    for (; rc == TXC_OK && n < 100000; n++) {
        msg_t vote = s_cast (world, branches, n + 1);
        update_t update;
        update_init (&update);
        event_t event = {
            .type = EVENT_MESSAGE, .message = &vote, .now_ms = world->now_ms, .wall_ms = world->now_ms};
        rc = replica_step (world->replica, &event, &update);
        update_fini (&update);
    }
    assert_int_equal (rc, TXC_EOVERLOAD);
    assert_int_equal (s_held (world), n - 1);
}

/* A second life finds both votes, and only its record decides. */
static void s_found_votes_are_committed_by_the_record (void **state)
{
    world_t *world = *state;
    branch_ref_t branches[2];
    msg_t vote = s_cast (world, branches, 1);
    uint64_t slot;
    assert_int_equal (s_take (world, &vote), TXC_OK);
    vote.token = 0x71;
    strcpy (vote.rm, "bank_my");
    assert_int_equal (s_take (world, &vote), TXC_OK);
    parts_t parts = replica_snapshot (world->replica, &slot);
    size_t size;
    const uint8_t *bytes = parts_at (&parts, 0, &size);
    assert_int_equal (size, parts.size); /* nothing is history */
    replica_t *again = replica_new (
        &(replica_config_t){.id = 1, .seed = 9, .new_cluster = 0xc1, .codec = world->replica->config.codec});
    assert_int_equal (replica_restore (again, bytes, size), TXC_OK);
    update_t update;
    update_init (&update);
    event_t event = {.type = EVENT_START, .now_ms = world->now_ms, .wall_ms = world->now_ms};
    replica_step (again, &event, &update);
    uint64_t number = update.entries[update.n_entries - 1].number;
    update_clear (&update);
    event = (event_t){.type = EVENT_DURABLE, .number = number, .now_ms = world->now_ms};
    replica_step (again, &event, &update); /* The barrier is now applied, so the replica leads. */
    assert_int_equal (update.n_entries, 1);
    assert_int_equal (update.entries[0].kind, REC_COMMIT);
    assert_true (update.entries[0].forced);
    for (uint32_t i = 0; i < update.n_messages; i++)
        assert_true (gtrid_is_none (&update.messages[i].gtrid)); /* nobody is told anything yet */
    replica_status_t status;
    replica_status (again, &status);
    assert_int_equal (status.commits, 0);
    assert_int_equal (status.votes, 2);
    number = update.entries[0].number;
    update_clear (&update);
    event = (event_t){.type = EVENT_DURABLE, .number = number, .now_ms = world->now_ms};
    replica_step (again, &event, &update);
    replica_status (again, &status);
    assert_int_equal (status.commits, 1);
    assert_int_equal (status.votes, 0);
    update_fini (&update);
    replica_destroy (&again);
    parts_clear (&parts);
}

/* One vote is missing: nothing was chosen, so the transaction may be aborted; it is, at its time-out. */
static void s_a_missing_vote_is_asked_for_again (void **state)
{
    world_t *world = *state;
    uint64_t tx = s_transfer (world);
    world->status[WORK_PREPARE][1] = WORLD_HOLD;
    world_do (world, (session_event_t){.op = OP_COMMIT, .tx = tx});
    assert_int_equal (s_held (world), 1);
    world_restart_replica (world);
    world_pass (world, 3000);
    assert_int_equal (s_held (world), 1);
    world->trace[0] = '\0';
    world_answer (world, WORK_OK); /* The branch votes now, in the epoch of the repeated request. */
    world_pass (world, 3000);
    assert_int_equal (world_count (world, "+VOTE"), 1);
    assert_int_equal (world_count (world, "+COMMIT"), 1);
    assert_true (s_at (world, "+COMMIT") < s_at (world, "PHASE2_COMMIT"));
    assert_int_equal (s_held (world), 0);
}

static void s_an_end_of_the_session_waits_for_open_votes (void **state)
{
    world_t *world = *state;
    session_status_t session;
    session_status (world->session, &session);
    uint64_t tx = s_transfer (world);
    world->status[WORK_PREPARE][1] = WORLD_HOLD;
    world_do (world, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_forge (world, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = session.session, .cluster = session.cluster}});
    assert_int_equal (world_count (world, "+SESSION_CLOSE"), 0);
    world_answer (world, WORK_OK);
    assert_true (s_at (world, "+COMMIT") < s_at (world, "+SESSION_CLOSE"));
}

static void s_members_do_not_change_while_votes_are_open (void **state)
{
    world_t *world = *state;
    update_t update;
    member_t member = {.id = 2, .endpoint = "ipc:///two"};
    uint64_t tx = s_transfer (world);
    world->status[WORK_PREPARE][1] = WORLD_HOLD;
    world_do (world, (session_event_t){.op = OP_COMMIT, .tx = tx});
    update_init (&update);
    event_t event = {.type = EVENT_MEMBER_REMOVE, .replica = 1, .now_ms = world->now_ms};
    assert_int_equal (replica_step (world->replica, &event, &update), TXC_ENOTREADY);
    event = (event_t){.type = EVENT_MEMBER_ADD, .member = &member, .now_ms = world->now_ms};
    assert_int_equal (replica_step (world->replica, &event, &update), TXC_ENOTREADY);
    update_fini (&update);
    world_answer (world, WORK_OK);
    world_pass (world, 100);
    update_init (&update);
    event = (event_t){.type = EVENT_MEMBER_REMOVE, .replica = 1, .now_ms = world->now_ms};
    /* With no votes open, the request is examined, and refused because it would remove the only member. */
    assert_int_equal (replica_step (world->replica, &event, &update), TXC_EINVAL);
    update_fini (&update);
}

/* The log was restored from an older copy, and an operator accepts it: that is recorded at once, although
 * a branch may never vote, and what was found of votes commits nothing any more. */
static void s_a_loss_waits_for_no_vote (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][1] = WORLD_HOLD;
    assert_int_equal (world_commit (world, s_transfer (world)), TXC_PENDING);
    world_lose_log (world);
    assert_int_equal (world_count (world, "+LOSS"), 1);
    world_answer (world, WORK_OK);
    world_pass (world, 4000);
    assert_int_equal (world_count (world, "+COMMIT"), 0);
}

int main (void)
{
#define TEST(function) cmocka_unit_test_setup_teardown (function, world_setup, world_teardown)
    const struct CMUnitTest tests[] = {
        TEST (s_votes_decide_before_the_record),
        TEST (s_read_only_is_a_vote_too),
        TEST (s_a_final_no_closes_the_other_votes),
        TEST (s_what_an_acceptor_takes),
        TEST (s_closed_transactions_get_no_votes),
        TEST (s_votes_are_bounded),
        TEST (s_found_votes_are_committed_by_the_record),
        TEST (s_a_missing_vote_is_asked_for_again),
        TEST (s_a_loss_waits_for_no_vote),
        TEST (s_an_end_of_the_session_waits_for_open_votes),
        TEST (s_members_do_not_change_while_votes_are_open),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
