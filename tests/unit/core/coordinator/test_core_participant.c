/* SPDX-License-Identifier: Apache-2.0 */
/* Members of three-phase commits: an agent's answers about a branch, and how long the agent remembers
 * them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "core/protocol/quorum.h"
#include "core/coordinator/state/state.h"
#include "../core_world.h"
#include "wire/codec.h"

enum { SOME_NUMBER = 3 * NUMBER_PARTICIPANTS };

/* The identifiers of a transaction with one branch at each resource manager. */
typedef struct s_tx {
    uint64_t number;
    gtrid_t gtrid;
    branch_ref_t branches[WORLD_RMS];
} s_tx_t;

static s_tx_t s_begin (world_t *world)
{
    static const char *const rms[WORLD_RMS] = {"bank_pg", "bank_my"};
    s_tx_t tx = {.number = world_do (world, (client_event_t){.op = OP_BEGIN,
                                                             .mode = MODE_3PC,
                                                             .timeout_ms = 5000,
                                                             .flags = FLAG_DECISION_LOGGED})};
    tx.gtrid = world_gtrid (world, tx.number);
    for (int i = 0; i < WORLD_RMS; i++) {
        assert_int_equal (world_exec (world, tx.number, rms[i], 0), TXC_OK);
        strcpy (tx.branches[i].rm, rms[i]);
        tx.branches[i].token = world->last[MSG_EXEC_REPLY].token;
    }
    return tx;
}

/* Sends TERMINATE for the first branch, as a terminator would. Returns the number of answers. The last answer
 * is in world->last. */
static unsigned s_terminate (world_t *world, s_tx_t *tx)
{
    msg_t message = {.type = MSG_TERMINATE, .gtrid = tx->gtrid, .participant.number = SOME_NUMBER};
    message.token = tx->branches[0].token;
    message.participant.branches = tx->branches;
    message.participant.n_branches = WORLD_RMS;
    message.participant.database = world->db[0].identity;
    memcpy (message.rm, tx->branches[0].rm, sizeof message.rm);
    world->trace[0] = '\0';
    world_forge (world, 'A', message);
    return world_count (world, "PARTICIPANT_STATE");
}

static bool s_refused (const world_t *world)
{
    const msg_t *state = &world->last[MSG_PARTICIPANT_STATE];
    return state->participant.final && state->participant.vote == VOTE_NO;
}

/* Returns the number of rows in both databases. */
static unsigned s_remembered (world_t *world)
{
    return db_count_participants (&world->db[0]) + db_count_participants (&world->db[1]);
}

/* Both branches have voted, the leader's PreCommits are lost. */
static s_tx_t s_vote (world_t *world)
{
    s_tx_t tx = s_begin (world);
    world->drop = MSG_PRE_DECIDE;
    assert_int_equal (world_commit (world, tx.number), TXC_PENDING);
    assert_int_equal (s_remembered (world), 2);
    return tx;
}

static void s_a_missing_precommit_is_shown (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_vote (world);
    gtx_view_t view;
    assert_true (replica_find (world->replica, &tx.gtrid, &view));
    assert_string_equal (view.branches[0].waits, "its pre-commit");
}

static void s_a_stranger_owns_no_transaction (void **state)
{
    enum { STRANGER = 0x5712 };
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    assert_true (replica_is_of_sender (world->replica, &tx.gtrid, 0));
    assert_false (replica_is_of_sender (world->replica, &tx.gtrid, STRANGER));
}

static void s_a_participant_tells_its_state (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_vote (world);
    assert_int_equal (s_terminate (world, &tx), 1);
    assert_int_equal (world_count (world, "*WRITE_ROWS"), 1); /* the grant, before it is said */
    assert_false (s_refused (world));
    assert_int_equal (world->last[MSG_PARTICIPANT_STATE].participant.elected, SOME_NUMBER);
}

static void s_a_participant_that_only_read_outlives_its_agent (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][0] = WORK_READ_ONLY;
    s_tx_t tx = s_vote (world);
    world_restart_agent (world);
    assert_int_equal (s_terminate (world, &tx), 1);
    assert_false (s_refused (world));
}

/* The agent was replaced, and one branch was rolled back by hand. The outcome must be "mixed". */
static void s_a_new_agent_finds_a_rollback_by_hand (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    world->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (world, tx.number), TXC_OK);
    db_set (&world->db[0], &tx.gtrid, tx.branches[0].token, DB_NONE);
    world_restart_agent (world);
    world->drop = 0;
    world_pass (world, 5000);
    assert_int_equal (world_ask (world, &tx.gtrid), TXC_MIXED);
}

/* A restored database lists a branch that had committed and was forgotten, and no database has a row of it.
 */
static void s_a_missing_vote_is_no_proof_while_the_group_can_tell (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    db_t backup = world->db[0];
    db_set (&backup, &tx.gtrid, tx.branches[0].token, DB_PREPARED);
    assert_int_equal (world_commit (world, tx.number), TXC_OK);
    world_pass (world, 3000);
    assert_int_equal (s_remembered (world), 0);

    world->db[0] = backup;
    world->trace[0] = '\0';
    world_restart_agent (world);
    world_pass (world, 3000);
    assert_int_equal (world_count (world, "*COMMIT"), 1);
    assert_int_equal (world_count (world, "*ROLLBACK"), 0);
}

static void s_a_refusal_is_stored_first_and_stays (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    world->drop = MSG_DECIDED; /* the group does not hear of it */
    world->status[WORK_WRITE_ROWS][0] = WORLD_HOLD;
    assert_int_equal (s_terminate (world, &tx), 0);
    assert_int_equal (world_count (world, "*WRITE_ROWS"), 1);
    world->status[WORK_WRITE_ROWS][0] = WORK_OK;
    world_answer (world, WORK_OK);
    assert_int_equal (world_count (world, "PARTICIPANT_STATE"), 1);
    assert_true (s_refused (world));
    for (int life = 0; life < 2; life++) {
        assert_int_equal (s_terminate (world, &tx), 1);
        assert_true (s_refused (world));
        assert_int_equal (world_count (world, "*WRITE_ROWS"), 0);
        world_restart_agent (world);
    }
    world->trace[0] = '\0';
    world_commit (world, tx.number); /* The leader now asks the participant that has refused for its vote. */
    /* Only the other branch, which was lost in the restart, votes. */
    assert_int_equal (world_count (world, "VOTE"), 1);
    assert_int_not_equal (world->last[MSG_VOTE].vote.vote, VOTE_YES);
    assert_int_equal (world_count (world, "+COMMIT"), 0);
}

static void s_an_unknown_branch_is_refused (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    tx.branches[0].token ^= 1;
    assert_int_equal (s_terminate (world, &tx), 1);
    assert_true (s_refused (world));
    assert_int_equal (world_count (world, "*WRITE_ROWS"), 1);
    tx.branches[0].token++;
    s_tx_t unlisted = tx;
    unlisted.branches[1] = unlisted.branches[0];
    unlisted.branches[0].token++;
    msg_t message = {.type = MSG_TERMINATE, .gtrid = tx.gtrid, .participant.number = SOME_NUMBER};
    /* The message asks about a branch that is not in its own list of branches. */
    message.token = tx.branches[0].token + 2;
    message.participant.database = world->db[0].identity;
    message.participant.branches = unlisted.branches;
    message.participant.n_branches = WORLD_RMS;
    memcpy (message.rm, tx.branches[0].rm, sizeof message.rm);
    world->trace[0] = '\0';
    world_forge (world, 'A', message);
    assert_int_equal (world_count (world, "PARTICIPANT_STATE"), 0);
}

static void s_a_refusal_goes_when_the_abort_is_on_record (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    assert_int_equal (s_terminate (world, &tx), 1);
    world_pass (world, 10000);
    assert_int_equal (world_count (world, "+ABORT"), 1);
    assert_int_equal (s_remembered (world), 0);
}

/* Returns a message about the branch at `place`, with the epoch of the leader that the agent obeys. */
static msg_t s_word (const world_t *world, const s_tx_t *tx, int place, msg_type_t type)
{
    agent_status_t status;
    agent_status (world->agent, &status);
    msg_t message = {.type = (uint8_t) type, .gtrid = tx->gtrid, .epoch = status.epoch};
    message.token = tx->branches[place].token;
    memcpy (message.rm, tx->branches[place].rm, sizeof message.rm);
    return message;
}

/* A branch that is in doubt, stands as the terminator and asks the group. */
static void s_ask_group (world_t *world, const s_tx_t *tx)
{
    msg_t message = {.type = MSG_TERMINATE, .gtrid = tx->gtrid, .token = tx->branches[0].token};
    memcpy (message.rm, tx->branches[0].rm, sizeof message.rm);
    message.participant.branches = tx->branches;
    message.participant.n_branches = WORLD_RMS;
    message.participant.number = SOME_NUMBER;
    for (int i = 0; i < 3; i++)
        world_forge (world, 'L', message);
}

/* One branch may be pre-committed, and its agent down, while the others abort; when it comes back the group
 * must not stand beside it as a participant that has seen nothing. */
static void s_the_group_grants_nothing_that_it_has_forgotten (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    world->drop = MSG_PREPARE;
    assert_int_equal (world_commit (world, tx.number), TXC_PENDING);
    world_pass (world, 8000);
    assert_int_equal (world_count (world, "+ABORT"), 1);
    assert_int_equal (world_code (world, (client_event_t){.op = OP_FORGET, .tx = tx.number}), TXC_OK);
    world_pass (world, 10000);
    assert_true (world_count (world, "+LOW_WATER") >= 1);
    world->trace[0] = '\0';
    s_ask_group (world, &tx);
    assert_int_equal (world_count (world, "+ELECTED"), 0);
    assert_int_equal (world_count (world, "PARTICIPANT_STATE"), 0);
    assert_int_equal (world->last[MSG_DECIDED].participant.vote, VOTE_NO);
}

/* Closes the session that was opened last. */
static void s_close_opened (world_t *world)
{
    const msg_t *opened = &world->last[MSG_SESSION_OPENED];
    world_forge (world, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = opened->session_opened.session,
                                           .cluster = opened->session_opened.cluster}});
}

/* Sends an INQUIRY for the second branch to the leader, and returns the type of the answer. */
static msg_type_t s_inquire (world_t *world, const s_tx_t *tx, msg_t question)
{
    question.type = MSG_INQUIRY;
    question.gtrid = tx->gtrid;
    question.token = tx->branches[1].token;
    question.inquiry.age_ms = 60000;
    copy_text (question.rm, sizeof question.rm, "bank_my");
    world->trace[0] = '\0';
    world_forge (world, 'L', question);
    return world_count (world, "PHASE2_ROLLBACK")   ? MSG_PHASE2_ROLLBACK
           : world_count (world, "INQUIRY_PENDING") ? MSG_INQUIRY_PENDING
           : world_count (world, "ENDED")           ? MSG_ENDED
                                                    : MSG_NONE;
}

/* Its session was closed so long ago that the outcome is off the record: the group abstains. */
static void s_behind_the_horizon_the_group_abstains (void **state)
{
    world_t *world = *state;
    world_close (world);
    world_open_with (world, &(replica_config_t){.keep_ms = 120000});
    s_tx_t tx = s_begin (world), open = s_begin (world), late = s_begin (world);
    world->drop = MSG_PREPARE;
    assert_int_equal (world_commit (world, tx.number), TXC_PENDING);
    world_pass (world, 8000);
    assert_int_equal (world_count (world, "+ABORT"), 1);
    msg_t close = {.type = MSG_SESSION_CLOSE,
                   .session_close = {.session = tx.gtrid.session, .cluster = tx.gtrid.cluster}};
    world_forge (world, 'L', close);
    world->trace[0] = '\0';
    s_ask_group (world, &open); /* of which nothing was ever on record */
    assert_int_equal (world_count (world, "+ELECTED"), 1);
    world_pass (world, 30000);
    msg_t another = {.type = MSG_SESSION_OPEN, .session_open.nonce = 0x77};
    world_forge (world, 'L', another); /* old outcomes go when a session is closed */
    s_close_opened (world);
    world->trace[0] = '\0';
    s_ask_group (world, &late);
    assert_int_equal (world_count (world, "+ELECTED") + world_count (world, "PARTICIPANT_STATE"), 0);
    assert_int_equal (world_count (world, "DECIDED"), 0);
    /* The group still answers for a transaction for which it has logged an ELECTED record. */
    s_ask_group (world, &open);
    assert_true (world_count (world, "PARTICIPANT_STATE") >= 1);
    /* A transaction with one branch cannot commit without the group, so the group may still roll it back. */
    msg_t only = {.inquiry.only = true};
    assert_int_equal (s_inquire (world, &late, (msg_t){.type = MSG_INQUIRY}), MSG_INQUIRY_PENDING);
    assert_int_equal (s_inquire (world, &open, only), MSG_INQUIRY_PENDING);
    assert_int_equal (s_inquire (world, &late, only), MSG_PHASE2_ROLLBACK);
    /* A read-only branch is told that the transaction is forgotten, so that it can release its locks. */
    assert_int_equal (s_inquire (world, &late, (msg_t){.inquiry.read_only = true}), MSG_ENDED);
    assert_int_equal (world->last[MSG_ENDED].ended.code, TXC_FORGOTTEN);
}

/* An old copy of a database has the branch prepared again.  Its participants have left, so it would wait for
 * ever if the answer were "pending". */
static void s_a_forgotten_commit_is_not_called_pending (void **state)
{
    world_t *world = *state;
    world_close (world);
    world_open_with (world, &(replica_config_t){.keep_ms = 6000});
    s_tx_t tx = s_begin (world);
    assert_int_equal (world_commit (world, tx.number), TXC_OK);
    assert_int_equal (world_code (world, (client_event_t){.op = OP_FORGET, .tx = tx.number}), TXC_OK);
    for (int i = 0; i < 4; i++) {
        world->trace[0] = '\0';
        world_pass (world, 10000);
    }
    assert_int_equal (s_inquire (world, &tx, (msg_t){.type = MSG_INQUIRY}), MSG_INQUIRY_PENDING);
    assert_int_equal (world->last[MSG_INQUIRY_PENDING].inquiry_pending.code, TXC_FORGOTTEN);
}

/* After a Loss no "the branch is missing" counts, so without a time-out nothing would end the wait for votes.
 */
static void s_a_commit_does_not_wait_for_ever_after_a_loss (void **state)
{
    world_t *world = *state;
    uint64_t tx =
        world_do (world, (client_event_t){.op = OP_BEGIN, .mode = MODE_3PC, .timeout_ms = UINT32_MAX});
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_exec (world, tx, "bank_my", 0), TXC_OK);
    unsigned size = world_log_size();
    world_forge (world, 'L', (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 0x77});
    world_pass (world, 3000);
    world_restore_log (world, size);
    world_pass (world, 3000);
    world->drop = MSG_PREPARE;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    uint64_t commit = world->operation;
    world_pass (world, 1000);
    world->trace[0] = '\0';
    world_replica_event (world, (event_t){.type = EVENT_ACCEPT_LOG});
    assert_int_equal (world_count (world, "+LOSS"), 1);
    world_pass (world, 10000);
    assert_int_equal (world->codes[commit], TXC_UNKNOWN);
}

/* The lost part of the log may have had the group's PreCommit. */
static void s_after_a_loss_the_group_abstains (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    unsigned size = world_log_size();
    world_forge (world, 'L', (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 0x77});
    world_pass (world, 3000);
    world_restore_log (world, size);
    world_pass (world, 3000);
    world->trace[0] = '\0';
    s_ask_group (world, &tx);
    world_replica_event (world, (event_t){.type = EVENT_ACCEPT_LOG});
    assert_int_equal (world_count (world, "+LOSS"), 1);
    s_ask_group (world, &tx);
    assert_int_equal (world_count (world, "+ELECTED") + world_count (world, "PARTICIPANT_STATE"), 0);
}

static void s_an_abort_is_answered_after_its_session_is_gone (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    world->drop = MSG_PREPARE;
    assert_int_equal (world_commit (world, tx.number), TXC_PENDING);
    world_pass (world, 8000);
    assert_int_equal (world_count (world, "+ABORT"), 1);
    world_forge (world, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = tx.gtrid.session, .cluster = tx.gtrid.cluster}});
    for (uint64_t i = 0; i < 16390; i++) { /* more closed sessions than the log remembers */
        world->trace[0] = '\0';
        world_forge (world, 'L', (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 0x10000 + i});
        s_close_opened (world);
    }
    world->trace[0] = '\0';
    msg_t commit = {.type = MSG_COMMIT, .gtrid = tx.gtrid};
    commit.commit.branches = tx.branches;
    commit.commit.n_branches = WORLD_RMS;
    world_forge (world, 'L', commit);
    assert_int_equal (world_count (world, "OUTCOME"), 1);
    assert_int_equal (world->last[MSG_OUTCOME].outcome.code, TXC_ROLLED_BACK);
}

/* Returns a transaction whose first branch has voted read-only and whose second has voted yes. No decision
 * has reached them. */
static s_tx_t s_vote_and_read (world_t *world)
{
    world->status[WORK_PREPARE][0] = WORK_READ_ONLY;
    s_tx_t tx = s_vote (world);
    world->trace[0] = '\0';
    return tx;
}

/* Another participant has lost its row, the group has forgotten the transaction: no majority is left, and the
 * branch would hold its locks for ever. */
static void s_what_only_read_goes_when_the_group_has_forgotten (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_vote_and_read (world);
    for (int i = 1; i >= 0; i--) { /* The prepared branch gets the message first, and must ignore it. */
        msg_t ended = s_word (world, &tx, i, MSG_ENDED);
        ended.ended.code = TXC_FORGOTTEN;
        assert_int_equal (world_count (world, "*END"), 0);
        world_forge (world, 'A', ended);
    }
    assert_int_equal (world_count (world, "*END"), 1);
    assert_int_equal (world_count (world, "*ROLLBACK"), 0);
    assert_int_equal (world_count (world, "*COMMIT"), 0);
    /* The agent remembers both participants, because other participants may still ask. */
    assert_int_equal (s_remembered (world), 2);
    world->drop = 0;
    world_pass (world, 30000); /* In this test a majority still exists, so the prepared branch commits. */
    assert_int_equal (world_count (world, "*COMMIT"), 1);
}

static void s_an_operator_ends_what_only_read_without_a_heuristic (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_vote_and_read (world);
    agent_event_t end = {.type = AGENT_OPERATOR, .id = {tx.gtrid, tx.branches[0].token, 0}, .vote = VOTE_NO};
    world_agent_event (world, end);
    assert_int_equal (world_count (world, "*END"), 1);
    world->drop = 0;
    world_pass (world, 30000);
    assert_int_equal (world_count (world, "*COMMIT"), 1); /* of the other branch: nobody was misled */
}

/* Members decided while the group was away, and then its session left the list: the log takes no record of
 * it. That is no rollback. */
static void s_what_the_log_does_not_take_is_not_rolled_back (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_vote (world);
    msg_t close = {.type = MSG_SESSION_CLOSE,
                   .session_close = {.session = tx.gtrid.session, .cluster = tx.gtrid.cluster}};
    world_forge (world, 'L', close);
    for (uint64_t i = 0; i < 16390; i++) { /* closed ones that the log remembers, and some */
        msg_t another = {.type = MSG_SESSION_OPEN, .session_open.nonce = 0x10000 + i};
        world->trace[0] = '\0';
        world_forge (world, 'L', another);
        s_close_opened (world);
    }
    msg_t message = s_word (world, &tx, 0, MSG_DECIDED);
    message.participant.vote = VOTE_YES;
    world->trace[0] = '\0';
    world_forge (world, 'A', message);
    world_pass (world, 3000);
    assert_int_equal (world->last[MSG_OUTCOME].outcome.code, TXC_FORGOTTEN);
    assert_int_equal (world_count (world, "PHASE2_ROLLBACK"), 0);
    assert_int_equal (world_count (world, "*ROLLBACK"), 0);
}

/* A participant has committed, but has lost its final state in a restart, because a leader's order is not
 * stored. It must take the leader's repeated outcome as final. Otherwise it would appear as merely voted,
 * among participants that have already forgotten the transaction. */
static void s_who_is_told_the_outcome_again_is_final (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    world->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (world, tx.number), TXC_OK);
    world->drop = MSG_ENDED;
    world_restart_agent (world); /* nothing is listed */
    world_pass (world, 1500);
    assert_true (s_terminate (world, &tx) >= 1);
    assert_true (world->last[MSG_PARTICIPANT_STATE].participant.final);
    assert_int_equal (world->last[MSG_PARTICIPANT_STATE].participant.vote, VOTE_YES);
}

static bool s_apply (state_t *registry, rec_t record)
{
    return state_apply (registry, registry->applied_slot + 1, &record, "", 0, NULL, NULL);
}

static void s_pass (state_t *registry, unsigned steps)
{
    for (unsigned i = 0; i < steps; i++)
        assert_true (s_apply (registry, (rec_t){.type = REC_AGE}));
}

/* A database has seen slot 3 under the first leader.  The restored log has a no-op of the second one there.
 */
static void s_a_filled_gap_does_not_count_for_the_earlier_leader (void **state)
{
    (void) state;
    state_t registry;
    state_init (&registry, &record_codec);
    epoch_t first = {1, 1}, second = {2, 1};
    s_apply (&registry, (rec_t){.type = REC_BARRIER, .epoch = first});
    s_apply (&registry, (rec_t){.type = REC_NOOP, .epoch = first});
    s_apply (&registry, (rec_t){.type = REC_NOOP, .epoch = second});
    s_apply (&registry, (rec_t){.type = REC_BARRIER, .epoch = second});
    assert_int_equal (state_followed (&registry, first), 3);
    assert_int_equal (state_followed (&registry, second), UINT64_MAX);
    state_fini (&registry);
}

/* The group learns the participants' decision when the transaction is already older than the horizon. The
 * outcome must then be kept for the full time. Otherwise it could expire before a grant that is still on its
 * way in the log, and this grant would be valid. */
static void s_what_is_learned_behind_the_horizon_stays_as_long (void **state)
{
    (void) state;
    state_t registry;
    gtrid_t gtrid = {.cluster = 7, .session = 2, .n = 1, .mode = MODE_3PC};
    rec_t elected = {.type = REC_ELECTED, .gtrid = gtrid, .participant.number = SOME_NUMBER};
    decision_t decision;
    state_init (&registry, &record_codec);
    assert_true (s_apply (&registry, (rec_t){.type = REC_FORMAT, .format.cluster = 7}));
    assert_true (s_apply (&registry, (rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = 1}));
    assert_true (s_apply (&registry, elected));
    assert_true (s_apply (&registry, (rec_t){.type = REC_SESSION_CLOSE, .session = 2}));
    s_pass (&registry, HORIZON);
    assert_true (s_apply (&registry, (rec_t){.type = REC_ABORT, .gtrid = gtrid}));
    s_pass (&registry, AGES - 1);
    elected.participant.number += 100;
    assert_false (s_apply (&registry, elected));
    assert_true (state_recall (&registry, &gtrid, &decision));
    s_pass (&registry, 2);
    assert_false (state_recall (&registry, &gtrid, &decision));
    assert_true (state_is_forgotten (&registry, &gtrid));
    state_fini (&registry);
}

/* The group's grants are dropped together with their session. A replica that restores a checkpoint does not
 * have them either, and all replicas must agree. */
static void s_what_was_granted_goes_with_its_session (void **state)
{
    enum { MANY = 16384 };
    (void) state;
    state_t registry;
    gtrid_t gtrid = {.cluster = 7, .session = 2, .n = 1, .mode = MODE_3PC};
    state_init (&registry, &record_codec);
    s_apply (&registry, (rec_t){.type = REC_FORMAT, .format.cluster = 7});
    s_apply (&registry, (rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = 1});
    s_apply (&registry, (rec_t){.type = REC_ELECTED, .gtrid = gtrid, .participant.number = SOME_NUMBER});
    s_apply (&registry, (rec_t){.type = REC_SESSION_CLOSE, .session = 2});
    for (uint64_t nonce = 2; nonce <= MANY; nonce++) {
        s_apply (&registry, (rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = nonce});
        s_apply (&registry, (rec_t){.type = REC_SESSION_CLOSE, .session = registry.applied_slot});
    }
    assert_true (state_is_participant (&registry, &gtrid));
    s_apply (&registry, (rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = MANY + 1});
    s_apply (&registry, (rec_t){.type = REC_SESSION_CLOSE, .session = registry.applied_slot});
    assert_null (state_session (&registry, 2));
    assert_false (state_is_participant (&registry, &gtrid));
    state_fini (&registry);
}

static void s_a_checkpoint_keeps_which_branches_only_read (void **state)
{
    (void) state;
    state_t registry, restored;
    buffer_t checkpoint = {0};
    parts_t parts = {0};
    gtrid_t gtrid = {.cluster = 7, .session = 2, .n = 1, .mode = MODE_3PC};
    state_init (&registry, &record_codec);
    s_apply (&registry, (rec_t){.type = REC_FORMAT, .format.cluster = 7});
    s_apply (&registry, (rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = 1});
    assert_true (
        s_apply (&registry, (rec_t){.type = REC_PRE_DECIDED,
                                    .gtrid = gtrid,
                                    .participant = {NUMBER_FIRST, VOTE_YES},
                                    .n_branches = 1,
                                    .branches = {{.rm = "bank_pg", .token = 5, .read_only = true}}}));
    s_apply (&registry, (rec_t){.type = REC_ELECTED, .gtrid = gtrid, .participant.number = SOME_NUMBER});
    state_checkpoint (&registry, &checkpoint, &parts);
    state_init (&restored, &record_codec);
    assert_int_equal (state_restore (&restored, checkpoint.bytes, checkpoint.size), TXC_OK);
    state_participant_t own = state_participant (&restored, &gtrid);
    assert_int_equal (own.n_read_only, 1);
    assert_int_equal (own.read_only[0].token, 5);
    assert_true (own.read_only[0].read_only);
    free (checkpoint.bytes);
    state_fini (&restored);
    state_fini (&registry);
}

/* Its attempt gets nowhere: a participant that has nothing to attempt answers nothing, but refuses when it is
 * asked anew. */
static void s_a_terminator_is_elected_again (void **state)
{
    world_t *world = *state;
    s_vote (world);
    world_pass (world, 30000);
    assert_true (world_count (world, "PRE_DECIDE") >= 1);
    uint64_t number = world->last[MSG_TERMINATE].participant.number;
    assert_true (number > NUMBER_FIRST);
    world_pass (world, 60000);
    assert_true (world->last[MSG_TERMINATE].participant.number > number);
}

static bool s_says_read_only (const world_t *world, msg_type_t type, const branch_ref_t *branch)
{
    for (uint32_t i = 0; i < WORLD_RMS; i++)
        if (world->last_participants[type][i].token == branch->token)
            return world->last_participants[type][i].read_only;
    return false;
}

/* The first branch has only read, and only the group is pre-committed.  Then the agent is replaced, and
 * the leader restarts, so only the log can still know that this branch has no marker. */
static s_tx_t s_precommit_only_the_group (world_t *world)
{
    world->status[WORK_PREPARE][0] = WORK_READ_ONLY;
    s_tx_t tx = s_vote (world);
    for (int i = 0; i < 20 && world_count (world, "+PRE_DECIDED") == 0; i++)
        world_pass (world, 100);
    assert_true (world_count (world, "+PRE_DECIDED") >= 1);
    world_restart_agent (world);
    world_restart_replica (world);
    world->trace[0] = '\0';
    return tx;
}

static void s_the_group_tells_a_terminator_which_branches_only_read (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_precommit_only_the_group (world);
    world_kill_session (world); /* Its request would make the leader a terminator itself. */
    world_pass (world, 1500);   /* The leader chooses the agent. */
    s_ask_group (world, &tx);
    assert_int_equal (world->last[MSG_PARTICIPANT_STATE].participant.vote, VOTE_YES);
    assert_true (s_says_read_only (world, MSG_PARTICIPANT_STATE, &tx.branches[0]));
    assert_false (s_says_read_only (world, MSG_PARTICIPANT_STATE, &tx.branches[1]));
}

static void s_a_new_leader_learns_from_the_log_which_branches_only_read (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_precommit_only_the_group (world);
    world_pass (world, 10000);
    assert_true (world_count (world, "TERMINATE") >= 1);
    assert_true (s_says_read_only (world, MSG_TERMINATE, &tx.branches[0]));
    assert_false (s_says_read_only (world, MSG_TERMINATE, &tx.branches[1]));
}

static void s_the_group_keeps_what_a_terminators_precommit_says_of_the_branches (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    s_ask_group (world, &tx);
    s_tx_t known = tx;
    known.branches[1].read_only = true;
    msg_t precommit = {.type = MSG_PRE_DECIDE, .gtrid = tx.gtrid, .token = tx.branches[0].token};
    memcpy (precommit.rm, tx.branches[0].rm, sizeof precommit.rm);
    precommit.participant.branches = known.branches;
    precommit.participant.n_branches = WORLD_RMS;
    precommit.participant.number = SOME_NUMBER;
    precommit.participant.vote = VOTE_YES;
    world_forge (world, 'L', precommit);
    s_ask_group (world, &tx);
    assert_false (s_says_read_only (world, MSG_PARTICIPANT_STATE, &tx.branches[0]));
    assert_true (s_says_read_only (world, MSG_PARTICIPANT_STATE, &tx.branches[1]));
}

static void s_no_row_outlives_its_transaction (void **state)
{
    world_t *world = *state;
    for (int i = 0; i < 40; i++) {
        s_tx_t tx = s_begin (world);
        assert_int_equal (world_commit (world, tx.number), TXC_OK);
        assert_int_equal (world_code (world, (client_event_t){.op = OP_FORGET, .tx = tx.number}), TXC_OK);
        world_pass (world, 500);
        world->trace[0] = '\0';
    }
    world_pass (world, 60000);
    assert_int_equal (s_remembered (world), 0);
}

/* The group is gone for longer than an agent's patience grows.  Once it is back it is told at once what the
 * participants have decided, and asked about a branch in doubt. */
static void s_a_leader_that_is_back_is_told_and_asked_soon (void **state)
{
    world_t *world = *state;
    uint64_t in_doubt = world_transfer (world);
    world->drop = MSG_VOTE;
    assert_int_equal (world_commit (world, in_doubt), TXC_PENDING);
    s_tx_t tx = s_vote (world);
    world_kill_session (world);
    world->drop = MSG_AGENT_WELCOME;
    world_restart_replica (world);
    world_pass (world, 1000);
    for (int i = 0; i < WORLD_RMS; i++) {
        msg_t decided = {.type = MSG_DECIDED, .gtrid = tx.gtrid, .participant.vote = VOTE_YES};
        decided.token = tx.branches[i].token;
        decided.participant.database = world->db[i].identity;
        memcpy (decided.rm, tx.branches[i].rm, sizeof decided.rm);
        world_forge (world, 'A', decided);
    }
    world_pass (world, 70000);
    world->drop = 0;
    world->trace[0] = '\0';
    world_pass (world, 5000);
    assert_int_equal (world_count (world, "+COMMIT"), 1);
    agent_status_t status;
    agent_status (world->agent, &status);
    assert_int_equal (status.prepared, 0);
}

/* An operator has spoken for two databases that were away.  The first one that is back keeps what it knows
 * for the second one, which may ask it. */
static void s_one_that_is_back_remembers_for_the_others (void **state)
{
    world_t *world = *state;
    s_tx_t tx = s_begin (world);
    world->status[WORK_COMMIT][0] = world->status[WORK_COMMIT][1] = WORK_RETRY;
    assert_int_equal (world_commit (world, tx.number), TXC_OK);
    world_replica_event (world,
                         (event_t){.type = EVENT_RESOLVE, .gtrid = tx.gtrid, .vote = VOTE_YES, .route = 77});
    assert_int_equal (world_count (world, "+HEURISTIC"), 2);
    for (int i = 0; i < WORLD_RMS; i++) {
        world->status[WORK_COMMIT][i] = WORK_OK;
        world_pass (world, 10000);
        assert_int_equal (world_count (world, "+HEURISTIC"), 3 + i);
        assert_int_equal (s_remembered (world), i == 0 ? WORLD_RMS : 0);
    }
}

/* Both branches have voted yes, and an operator commits the first.  The participants abort without the
 * leader, which learns that from the first branch's answer to its PreCommit. */
static void s_a_participants_abort_does_not_say_how_its_branch_has_ended (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_do (world, (client_event_t){.op = OP_BEGIN, .mode = MODE_3PC, .timeout_ms = 5000});
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_exec (world, tx, "bank_my", 0), TXC_OK);
    branch_id_t first = {.gtrid = world_gtrid (world, tx),
                         .token = client_token (world->session, tx, "bank_pg")};
    world->drop = MSG_PRE_DECIDE;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    uint64_t commit = world->operation;
    world_agent_event (world, (agent_event_t){.type = AGENT_OPERATOR, .id = first, .vote = VOTE_YES});
    world_forge (world, 'A',
                 (msg_t){.type = MSG_DECIDED,
                         .gtrid = first.gtrid,
                         .rm = "bank_pg",
                         .token = first.token,
                         .participant = {.vote = VOTE_NO, .database = world->db[0].identity}});
    world->drop = 0;
    world_pass (world, 1500);
    assert_int_equal (world_count (world, "+ABORT"), 1);
    assert_int_equal (world->codes[commit], TXC_MIXED);
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown (s_a_missing_precommit_is_shown, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_a_stranger_owns_no_transaction, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_a_participant_tells_its_state, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_a_participant_that_only_read_outlives_its_agent, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_new_agent_finds_a_rollback_by_hand, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_a_missing_vote_is_no_proof_while_the_group_can_tell, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_refusal_is_stored_first_and_stays, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_an_unknown_branch_is_refused, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_a_refusal_goes_when_the_abort_is_on_record, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_the_group_grants_nothing_that_it_has_forgotten, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_behind_the_horizon_the_group_abstains, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_forgotten_commit_is_not_called_pending, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_commit_does_not_wait_for_ever_after_a_loss, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_after_a_loss_the_group_abstains, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_an_abort_is_answered_after_its_session_is_gone, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_what_only_read_goes_when_the_group_has_forgotten, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_an_operator_ends_what_only_read_without_a_heuristic, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_leader_that_is_back_is_told_and_asked_soon, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_one_that_is_back_remembers_for_the_others, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_what_the_log_does_not_take_is_not_rolled_back, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_who_is_told_the_outcome_again_is_final, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_participants_abort_does_not_say_how_its_branch_has_ended,
                                         world_setup, world_teardown),
        cmocka_unit_test (s_a_filled_gap_does_not_count_for_the_earlier_leader),
        cmocka_unit_test (s_what_is_learned_behind_the_horizon_stays_as_long),
        cmocka_unit_test (s_what_was_granted_goes_with_its_session),
        cmocka_unit_test (s_a_checkpoint_keeps_which_branches_only_read),
        cmocka_unit_test_setup_teardown (s_a_terminator_is_elected_again, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_the_group_tells_a_terminator_which_branches_only_read, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (s_a_new_leader_learns_from_the_log_which_branches_only_read,
                                         world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_the_group_keeps_what_a_terminators_precommit_says_of_the_branches,
                                         world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (s_no_row_outlives_its_transaction, world_setup, world_teardown),
    };
    return cmocka_run_group_tests_name ("core participant", tests, NULL, NULL);
}
