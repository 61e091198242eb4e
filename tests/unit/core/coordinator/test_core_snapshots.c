/* SPDX-License-Identifier: Apache-2.0 */
/* Cuts at the leader: these tests cover the moment of a cut, its verdict, and the pause of commits. */
#include "played.h"

enum { ONLY_A = 1 << A, ONLY_B = 1 << B, BOTH = ONLY_A | ONLY_B, READERS = 1000, SILENT = -999 };

typedef struct reader {
    gtrid_t gtrid;
    unsigned rms;
    uint32_t attempt, pause_ms;
    key_grant_t grant;
    epoch_t epoch;
    uint64_t era, locks[RMS];
    uint64_t number; /* of SNAPSHOT_READY */
} reader_t;

/* --- readers ------------------------------------------------------------------------------ */

static snapshots_view_t s_cuts (void)
{
    return s_status().snapshots;
}

/* Returns a reader whose agents have just answered its reservations. */
static reader_t s_reader (uint64_t n, unsigned rms)
{
    return (reader_t){.gtrid = s_gtrid (READERS + n),
                      .rms = rms,
                      .attempt = 1,
                      .epoch = s_status().epoch,
                      .era = s_cuts().era,
                      .locks = {w.offers[A].lock, w.offers[B].lock}};
}

static const msg_t *s_reply_to (const reader_t *reader, msg_type_t type)
{
    for (unsigned i = w.n_sent; i-- > 0;)
        if (w.sent[i]->type == type && gtrid_equal (&w.sent[i]->gtrid, &reader->gtrid))
            return w.sent[i];
    return NULL;
}

/* Returns the code of the SNAPSHOT_READY that the last step has sent to the reader, or SILENT. */
static int s_heard (reader_t *reader)
{
    const msg_t *reply = s_reply_to (reader, MSG_SNAPSHOT_READY);
    if (!reply)
        return SILENT;
    assert_int_equal (reply->snapshot_reply.attempt, reader->attempt);
    if (reply->snapshot_reply.code == TXC_OK) {
        reader->number = reply->snapshot_reply.number;
        assert_true (reader->number > 0);
    }
    return reply->snapshot_reply.code;
}

static void s_send_cut (const reader_t *reader, msg_type_t type)
{
    branch_ref_t branches[RMS] = {0};
    msg_t request = {.type = (uint8_t) type,
                     .gtrid = reader->gtrid,
                     .epoch = reader->epoch,
                     .grant = reader->grant,
                     .snapshot = {.attempt = reader->attempt,
                                  .pause_ms = reader->pause_ms,
                                  .era = reader->era,
                                  .number = reader->number,
                                  .branches = branches}};
    for (int rm = 0; rm < RMS; rm++) {
        if (!(reader->rms & 1u << rm))
            continue;
        branch_ref_t *branch = &branches[request.snapshot.n_branches++];
        copy_text (branch->rm, sizeof branch->rm, s_rms[rm]);
        branch->lock = reader->locks[rm];
    }
    s_send (CLIENT, request);
}

static int s_cut_open (reader_t *reader)
{
    s_send_cut (reader, MSG_SNAPSHOT_OPEN);
    return s_heard (reader);
}

static int s_cut_close (const reader_t *reader)
{
    s_send_cut (reader, MSG_SNAPSHOT_CLOSE);
    const msg_t *reply = s_reply_to (reader, MSG_SNAPSHOT_CLOSED);
    return reply ? reply->snapshot_reply.code : SILENT;
}

/* Returns a reader that has got SNAPSHOT_READY, so commits pause. */
static reader_t s_taking (uint64_t n, unsigned rms)
{
    reader_t reader = s_reader (n, rms);
    assert_int_equal (s_cut_open (&reader), TXC_OK);
    assert_true (s_cuts().paused);
    return reader;
}

static void s_assert_waits_for (reader_t *reader, const char *text)
{
    assert_int_equal (s_cut_open (reader), TXC_PENDING);
    const char *said = s_expect (MSG_SNAPSHOT_READY)->error->text;
    if (!strstr (said, text))
        fail_msg ("\"%s\" lacks \"%s\"", said, text);
}

/* --- writers ------------------------------------------------------------------------------ */

/* Asks for the commit of a transaction whose branches have these votes.  VOTE_NONE: it has no such branch. */
static gtrid_t s_write (uint64_t n, vote_t in_a, vote_t in_b)
{
    const vote_t votes[RMS] = {in_a, in_b};
    branch_ref_t branches[RMS];
    msg_t request = {
        .type = MSG_COMMIT, .gtrid = s_gtrid (n), .commit = {.timeout_ms = 10, .branches = branches}};
    for (int rm = 0; rm < RMS; rm++) {
        if (votes[rm] == VOTE_NONE)
            continue;
        branch_ref_t *branch = &branches[request.commit.n_branches++];
        *branch = s_yes (false);
        copy_text (branch->rm, sizeof branch->rm, s_rms[rm]);
        branch->token = 10 + (uint64_t) rm;
        branch->vote = (uint8_t) votes[rm];
    }
    s_send (CLIENT, request);
    return request.gtrid;
}

static void s_ends (int rm, gtrid_t gtrid)
{
    s_done (MSG_PHASE2_DONE, rm, gtrid, VOTE_YES, HEUR_NONE);
}

/* Asks for a commit in this mode, and lets both agents cast this vote. */
static gtrid_t s_agree (uint64_t n, commit_mode_t mode, vote_t vote)
{
    gtrid_t gtrid = s_gtrid (n);
    gtrid.mode = (uint8_t) mode;
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    for (int rm = 0; rm < RMS; rm++) {
        msg_t message = s_about (MSG_VOTE, rm, gtrid);
        message.vote.vote = (uint8_t) vote;
        message.vote.cast = message.epoch;
        message.vote.lock = LOCK;
        s_send (AGENT, message);
    }
    return gtrid;
}

/* Both participants of a three-phase commit accept PreCommit, or refuse it for another terminator. */
static void s_pre_decided (gtrid_t gtrid, uint64_t elected)
{
    for (int rm = 0; rm < RMS; rm++) {
        msg_t message = s_about (MSG_PRE_DECIDED, rm, gtrid);
        message.participant.number = NUMBER_FIRST;
        message.participant.elected = elected;
        message.participant.vote = VOTE_YES;
        s_send (AGENT, message);
    }
}

/* Asks for a commit in which A has voted yes, and B is the last resource. */
static gtrid_t s_write_last (uint64_t n)
{
    w.offers[B].last_resource = true;
    s_hello();
    s_ask (MSG_COMMIT, s_gtrid (n), (branch_ref_t){.count = 1});
    s_vote (A, s_gtrid (n), VOTE_YES, LOCK);
    return s_gtrid (n);
}

/* Returns a reader that has begun a pause, and waits for the commit *running. */
static reader_t s_draining (gtrid_t *running)
{
    gtrid_t first = s_decide (1);
    reader_t reader = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    *running = s_decide (2);
    s_ends (A, first);
    s_ends (B, first);
    assert_int_equal (s_heard (&reader), SILENT);
    assert_true (s_cuts().paused);
    return reader;
}

static void s_new_leader (void)
{
    s_restore_log (w.log_size);
    s_serve();
}

/* Asserts that a new reader of both databases gets its moment exactly when this commit has ended. */
static void s_assert_runs (gtrid_t gtrid)
{
    reader_t reader = s_reader (9, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    s_ends (A, gtrid);
    assert_int_equal (s_heard (&reader), SILENT);
    s_ends (B, gtrid);
    assert_int_equal (s_heard (&reader), TXC_OK);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
}

/* --- when a cut is whole ------------------------------------------------------------------ */

static void without_readers_nothing_waits_or_hurries (void **state)
{
    (void) state;
    uint64_t idle_ms = replica_next_ms (w.replica);
    gtrid_t gtrid = s_decide (1);
    assert_false (s_expect (MSG_PHASE2_COMMIT)->phase2.hurry);
    s_ends (A, gtrid);
    s_ends (B, gtrid);
    assert_false (s_expect (MSG_OUTCOME)->outcome.hurry);
    assert_int_equal (replica_next_ms (w.replica), idle_ms);
    assert_int_equal (s_cuts().pauses + s_cuts().held + s_cuts().era, 0);
}

static void a_cut_needs_no_record_and_its_verdict_can_be_repeated (void **state)
{
    (void) state;
    unsigned log_size = w.log_size;
    reader_t reader = s_taking (1, BOTH);
    uint64_t number = reader.number;
    assert_int_equal (s_cut_open (&reader), TXC_OK);
    assert_int_equal (reader.number, number);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
    assert_int_equal (w.log_size, log_size);
    assert_true (!s_cuts().paused && s_cuts().requests == 0 && s_cuts().pauses == 1);
}

static void a_commit_runs_before_its_record_is_durable (void **state)
{
    (void) state;
    w.disk_is_slow = true;
    gtrid_t gtrid = s_write (1, VOTE_YES, VOTE_YES);
    reader_t reader = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    assert_int_equal (s_cut_close (&reader), SILENT);
    w.disk_is_slow = false;
    s_step ((event_t){.type = EVENT_DURABLE, .number = w.log[w.log_size - 1].number});
    s_assert_runs (gtrid);
}

static void a_commit_runs_only_where_its_branch_has_not_ended (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_done (MSG_ENLISTED_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    reader_t of_b = s_reader (1, ONLY_B);
    assert_int_equal (s_cut_open (&of_b), SILENT);
    reader_t of_a = s_taking (2, ONLY_A);
    assert_int_equal (s_cut_close (&of_a), TXC_OK);
}

static void a_last_resource_runs_from_its_intent_on (void **state)
{
    (void) state;
    gtrid_t gtrid = s_write_last (1);
    assert_true (s_expect (MSG_PREPARE)->prepare.last_resource);
    reader_t reader = s_reader (1, ONLY_B);
    assert_int_equal (s_cut_open (&reader), SILENT);
    s_vote (B, gtrid, VOTE_NO, LOCK);
    assert_int_equal (s_heard (&reader), TXC_OK); /* the rollback need not have ended */
}

static void a_last_resource_that_only_read_does_not_run_for_ever (void **state)
{
    (void) state;
    gtrid_t gtrid = s_write_last (1);
    s_vote (B, gtrid, VOTE_READ_ONLY, LOCK);
    s_ends (A, gtrid);
    assert_int_equal (s_cuts().era, 0);
    s_taking (1, BOTH);
}

static void a_three_phase_commit_runs_from_its_precommit_on (void **state)
{
    (void) state;
    gtrid_t gtrid = s_agree (1, MODE_3PC, VOTE_YES);
    reader_t reader = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    assert_int_equal (s_cut_close (&reader), SILENT);
    s_pre_decided (gtrid, NUMBER_FIRST);
    s_assert_runs (gtrid);
}

static void a_commit_after_the_pause_voids_the_cut (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    s_pass (PAUSE_MS);
    assert_int_equal (s_cut_close (&reader), TXC_OK); /* safety does not depend on the pause */
    s_commit (1);
    assert_int_equal (s_cut_close (&reader), TXC_ESTALE);
    assert_true (s_cuts().whole == 1 && s_cuts().voided == 1);
}

static void other_databases_neither_wait_nor_void (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, ONLY_A);
    s_write (1, VOTE_NONE, VOTE_YES);
    s_expect (MSG_PHASE2_COMMIT);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
}

static void a_read_only_branch_waits_and_voids_but_does_not_run (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, ONLY_A);
    s_write (1, VOTE_READ_ONLY, VOTE_YES);
    assert_null (s_sent (MSG_PHASE2_COMMIT));
    s_pass (PAUSE_MS);
    s_expect (MSG_PHASE2_COMMIT);
    assert_int_equal (s_cut_close (&reader), TXC_ESTALE);
    s_pass (4 * PAUSE_MS);
    s_taking (2, ONLY_A);
}

static void a_transaction_that_only_reads_neither_waits_nor_voids (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    s_agree (1, MODE_2PC, VOTE_READ_ONLY);
    s_expect (MSG_PHASE2_COMMIT);
    s_pre_decided (s_agree (3, MODE_3PC, VOTE_READ_ONLY), NUMBER_FIRST);
    s_expect (MSG_PHASE2_COMMIT);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
}

/* --- leaders, servers and eras ------------------------------------------------------------ */

static void a_new_leader_confirms_no_cut_of_the_old_one (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    s_new_leader();
    assert_int_equal (s_cut_close (&reader), TXC_ESTALE);
    assert_int_equal (s_cut_open (&reader), TXC_ESTALE);
}

static void a_leader_without_a_lease_confirms_no_cut (void **state)
{
    (void) state;
    const member_t second = {.id = 2, .disk = 2, .endpoint = "tcp://b:1"};
    reader_t reader = s_taking (1, BOTH);
    s_send (
        ROUTE_REPLICA (2),
        (msg_t){.type = MSG_PAXOS_JOIN,
                .paxos = {.replica = 2,
                          .disk = 2,
                          .join = {.durable = s_status().applied_slot, .n_members = 1, .members = &second}}});
    assert_int_equal (s_step ((event_t){.type = EVENT_MEMBER_ADD, .member = &second}), TXC_OK);
    assert_true (s_status().leading && !s_status().has_lease);
    assert_int_equal (s_cut_close (&reader), SILENT);
    assert_int_equal (s_status().questions, 1);

    /* The deposed leader drops its readers, and ends the pause. */
    epoch_t higher = {reader.epoch.round + 1, 2};
    s_send (ROUTE_REPLICA (2),
            (msg_t){.type = MSG_PAXOS_HEARTBEAT, .epoch = higher, .paxos = {.replica = 2, .disk = 2}});
    assert_null (s_sent (MSG_SNAPSHOT_CLOSED));
    assert_true (!s_status().leading && !s_cuts().paused && s_cuts().requests == 0);
}

static void a_commit_of_an_earlier_leader_runs (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_new_leader();
    s_assert_runs (gtrid);
}

static void an_intent_of_an_earlier_leader_runs (void **state)
{
    (void) state;
    gtrid_t gtrid = s_write_last (1);
    s_new_leader();
    reader_t reader = s_reader (1, ONLY_B);
    assert_int_equal (s_cut_open (&reader), SILENT);
    assert_int_equal (s_cut_close (&reader), SILENT);
    s_vote (B, gtrid, VOTE_YES, LOCK);
    s_assert_runs (gtrid);
}

static void a_commit_of_participants_is_not_held_and_voids_the_cut (void **state)
{
    (void) state;
    const branch_ref_t participants[RMS] = {{.rm = "bank_a", .token = 10}, {.rm = "bank_b", .token = 11}};
    reader_t reader = s_taking (1, BOTH);
    msg_t report = s_about (MSG_DECIDED, A, s_gtrid (1));
    report.gtrid.mode = MODE_3PC;
    report.participant.vote = VOTE_YES;
    report.participant.branches = participants;
    report.participant.n_branches = RMS;
    s_send (AGENT, report);
    s_expect (MSG_PHASE2_COMMIT);
    assert_int_equal (s_cut_close (&reader), TXC_ESTALE);
}

static void a_reservation_on_a_former_server_is_stale (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_ends (A, gtrid);
    reader_t waiting = s_reader (1, BOTH), late = s_reader (2, BOTH);
    assert_int_equal (s_cut_open (&waiting), SILENT);
    w.offers[A].lock++;
    s_serve();
    assert_int_equal (s_cut_open (&late), TXC_ESTALE);
    s_ends (B, gtrid);
    assert_int_equal (s_heard (&waiting), TXC_ESTALE);
    assert_false (s_cuts().paused);
}

static void a_forgotten_precommit_begins_a_new_era (void **state)
{
    (void) state;
    reader_t reader = s_reader (1, BOTH);
    s_pre_decided (s_agree (1, MODE_3PC, VOTE_YES), 2 * NUMBER_PARTICIPANTS + 1);
    s_pass (KEEP_MS);
    assert_int_equal (s_status().transactions, 0);
    s_hello();
    assert_int_equal (s_cut_open (&reader), TXC_ESTALE);
    reader.era = s_sweep (A)->sweep.era;
    assert_int_equal (s_cut_open (&reader), TXC_OK);
    s_new_leader();
    assert_int_equal (s_sweep (A)->sweep.era, 0);
}

static void an_operator_who_answers_for_a_branch_begins_a_new_era (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_ends (A, gtrid);
    reader_t reader = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    assert_int_equal (s_resolve (gtrid, VOTE_YES), TXC_OK);
    assert_int_equal (s_heard (&reader), TXC_ESTALE);
}

/* The standby may have ended branches on another server, where the first agent does not see that. */
static void an_agent_that_is_chosen_again_with_its_old_lock_needs_a_new_era (void **state)
{
    (void) state;
    reader_t reader = s_reader (1, ONLY_A);
    s_pass (3000);
    s_hello_spare (w.offers[A].database);
    s_pass (3000);
    s_serve();
    assert_int_equal (w.records[REC_AGENT], RMS + 2);
    assert_int_equal (s_cut_open (&reader), TXC_ESTALE);
    s_taking (2, ONLY_A);
}

/* --- the pause ---------------------------------------------------------------------------- */

static void a_pause_holds_the_commits_of_every_protocol (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    s_agree (1, MODE_2PC, VOTE_YES);
    s_agree (2, MODE_2PC, VOTE_YES);
    s_agree (3, MODE_3PC, VOTE_YES);
    assert_null (s_sent (MSG_PRE_DECIDE));
    s_write_last (4);
    assert_int_equal (w.records[REC_COMMIT] + w.records[REC_INTENT], 0);
    assert_int_equal (s_cuts().held, 4);
    gtx_view_t view;
    gtrid_t gtrid = s_gtrid (1);
    assert_true (replica_find (w.replica, &gtrid, &view));
    assert_non_null (strstr (view.branches[0].waits, "snapshot"));

    assert_int_equal (s_cut_close (&reader), TXC_OK);
    assert_true (w.records[REC_COMMIT] == 2 && w.records[REC_INTENT] == 1);
    s_expect (MSG_PRE_DECIDE);
}

static void a_held_commit_does_not_time_out_and_may_be_repeated (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    gtrid_t gtrid = s_gtrid (1);
    s_write (1, VOTE_YES, VOTE_NO_NOT_FINAL); /* this vote does not count, so the timer runs */
    s_vote (B, gtrid, VOTE_YES, LOCK);
    s_pass (PAUSE_MS / 2);
    s_write (1, VOTE_YES, VOTE_YES);
    s_vote (B, gtrid, VOTE_YES, LOCK);
    assert_true (w.records[REC_ABORT] == 0 && w.records[REC_COMMIT] == 0 && s_cuts().held == 1);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
    assert_int_equal (w.records[REC_COMMIT], 1);
}

static void a_held_commit_can_be_rolled_back (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    s_open();
    gtrid_t ended = s_write (1, VOTE_YES, VOTE_YES);
    s_write (2, VOTE_YES, VOTE_YES);
    s_close();
    s_expect (MSG_PHASE2_ROLLBACK);
    s_done (MSG_PHASE2_DONE, A, ended, VOTE_NO, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, ended, VOTE_NO, HEUR_NONE);
    assert_int_equal (s_status().transactions, 1);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
    assert_int_equal (w.records[REC_COMMIT], 0);
}

static void a_stuck_commit_delays_only_readers (void **state)
{
    (void) state;
    char text[GTRID_MAX + 1];
    gtrid_t stuck = s_decide (1);
    s_ends (A, stuck);
    reader_t reader = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    s_commit (2);
    s_assert_waits_for (&reader, gtrid_format (&stuck, text));
    reader.grant.key = 1;
    s_assert_waits_for (&reader, "in bank_b");
    assert_null (strstr (s_expect (MSG_SNAPSHOT_READY)->error->text, text));
    assert_true (!s_cuts().paused && s_cuts().pauses == 0);
}

static void a_pause_lets_the_running_commits_end (void **state)
{
    (void) state;
    gtrid_t running;
    reader_t reader = s_draining (&running);
    s_write (3, VOTE_YES, VOTE_YES);
    s_ends (A, running);
    s_ends (B, running);
    assert_int_equal (s_heard (&reader), TXC_OK);
    assert_int_equal (s_cut_close (&reader), TXC_OK);
    s_expect (MSG_PHASE2_COMMIT);
}

static void a_commit_that_outlasts_the_pause_causes_no_second_one (void **state)
{
    (void) state;
    gtrid_t running;
    reader_t reader = s_draining (&running);
    s_pass (10 * PAUSE_MS);
    assert_true (!s_cuts().paused && s_cuts().pauses == 1 && s_cuts().longest_ms == PAUSE_MS - 1);
    s_assert_waits_for (&reader, "raise snapshot/pause");
    s_ends (A, running);
    s_ends (B, running);
    assert_int_equal (s_heard (&reader), TXC_OK);
}

static void readers_that_wait_share_the_next_pause (void **state)
{
    (void) state;
    reader_t first = s_taking (1, BOTH), second = s_reader (2, BOTH), third = s_reader (3, ONLY_A);
    second.pause_ms = third.pause_ms = PAUSE_MS;
    assert_int_equal (s_cut_open (&second), SILENT);
    assert_int_equal (s_cut_close (&first), TXC_OK);
    assert_int_equal (s_cut_open (&third), SILENT); /* even a pause of less than 1 ms earns a rest */
    s_assert_waits_for (&third, "catching up");
    s_pass (3);
    assert_true (s_heard (&second) == TXC_OK && s_heard (&third) == TXC_OK);
    assert_int_equal (s_cut_close (&second), TXC_OK);
    assert_true (s_cuts().paused);
    assert_int_equal (s_cut_close (&third), TXC_OK);
    assert_true (!s_cuts().paused && s_cuts().pauses == 2);
}

static void without_commits_a_reader_does_not_wait_for_the_rest (void **state)
{
    (void) state;
    reader_t first = s_taking (1, BOTH), second = s_reader (2, BOTH), third = s_reader (3, BOTH);
    assert_int_equal (s_cut_close (&first), TXC_OK);
    assert_int_equal (s_cut_open (&second), TXC_OK);
    assert_false (s_cuts().paused);

    gtrid_t commit = s_decide (1);
    s_ends (A, commit);
    s_ends (B, commit);
    assert_int_equal (s_cut_close (&second), TXC_ESTALE);
    assert_int_equal (s_cut_open (&third), SILENT);
    s_pass (3);
    assert_true (s_heard (&third) == TXC_OK && s_cuts().paused);
}

static void each_reader_of_a_pause_has_its_own_limit (void **state)
{
    (void) state;
    reader_t first = s_taking (1, BOTH), dump = s_reader (2, ONLY_A), client = s_reader (3, BOTH);
    dump.pause_ms = SNAPSHOT_PAUSE_MAX_MS;
    client.pause_ms = PAUSE_MS;
    s_cut_open (&dump);
    s_cut_open (&client);
    s_cut_close (&first);
    s_pass (3);
    s_write (1, VOTE_NONE, VOTE_YES);
    s_write (2, VOTE_YES, VOTE_YES);
    s_pass (PAUSE_MS - 2);
    assert_int_equal (w.records[REC_COMMIT], 0);
    s_pass (1);
    assert_int_equal (w.records[REC_COMMIT], 1);
    s_pass (SNAPSHOT_PAUSE_MAX_MS - PAUSE_MS - 1);
    assert_int_equal (w.records[REC_COMMIT], 1);
    s_pass (1);
    assert_true (w.records[REC_COMMIT] == 2 && s_cuts().held == 2);
}

static void a_hostile_reader_leaves_three_quarters_of_the_time (void **state)
{
    (void) state;
    enum { RUN_MS = 2000 };
    unsigned paused_ms = 0;
    for (uint64_t n = 1; n <= RUN_MS; n++) {
        reader_t reader = s_reader (n, BOTH);
        s_cut_open (&reader);
        paused_ms += s_cuts().paused;
        s_pass (1);
    }
    assert_in_range (paused_ms, RUN_MS / 5, RUN_MS / 4 + PAUSE_MS);
    assert_int_equal (s_cuts().longest_ms, PAUSE_MS - 1); /* in real time, this can be almost 1 ms more */
}

static void without_a_pause_a_reader_waits_for_a_gap (void **state)
{
    (void) state;
    w.config.snapshot_pause_ms = 0;
    s_new_leader();
    gtrid_t first = s_decide (1);
    reader_t reader = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&reader), SILENT);
    gtrid_t second = s_decide (2);
    s_ends (A, first);
    s_ends (B, first);
    s_assert_waits_for (&reader, "raise snapshot/pause");
    s_ends (A, second);
    s_ends (B, second);
    assert_int_equal (s_heard (&reader), TXC_OK);
    s_decide (3);
    assert_int_equal (s_cut_close (&reader), TXC_ESTALE);
    assert_int_equal (s_cuts().pauses + s_cuts().requests, 0);
}

static void reports_hurry_for_a_second_after_a_reader (void **state)
{
    (void) state;
    reader_t reader = s_taking (1, BOTH);
    s_cut_close (&reader);
    s_pass (999);
    s_decide (1);
    assert_true (s_expect (MSG_PHASE2_COMMIT)->phase2.hurry);
    s_ask (MSG_COMMIT, s_gtrid (2), s_yes (true));
    assert_true (s_expect (MSG_DECISION)->outcome.hurry);
    s_send (CLIENT, (msg_t){.type = MSG_COMMIT, .gtrid = s_gtrid (2), .commit.decision_logged = true});
    assert_true (s_expect (MSG_OUTCOME)->outcome.hurry);
    s_pass (1);
    s_decide (3);
    assert_false (s_expect (MSG_PHASE2_COMMIT)->phase2.hurry);
}

/* --- requests ----------------------------------------------------------------------------- */

static void messages_of_an_earlier_attempt_change_nothing (void **state)
{
    (void) state;
    reader_t earlier = s_taking (1, BOTH), later = earlier;
    later.attempt++;
    assert_int_equal (s_cut_open (&later), SILENT);
    assert_true (!s_cuts().paused && s_cuts().requests == 1);
    s_pass (3);
    assert_int_equal (s_heard (&later), TXC_OK);
    assert_int_equal (s_cut_open (&earlier), SILENT);
    s_cut_close (&earlier);
    assert_true (s_cuts().paused);
    later.number = 0;
    assert_int_equal (s_cut_close (&later), SILENT);
    assert_false (s_cuts().paused);
}

static void only_an_operator_gets_a_longer_pause (void **state)
{
    (void) state;
    reader_t reader = s_reader (1, BOTH);
    reader.grant.key = 1;
    reader.pause_ms = PAUSE_MS + 1;
    assert_int_equal (s_cut_open (&reader), TXC_EPERM);
    reader.grant.is_operator = true;
    reader.pause_ms = SNAPSHOT_PAUSE_MAX_MS + 1;
    assert_int_equal (s_cut_open (&reader), TXC_EINVAL);
    reader.pause_ms = SNAPSHOT_PAUSE_MAX_MS;
    assert_int_equal (s_cut_open (&reader), TXC_OK);
}

static void requests_that_cannot_be_are_refused (void **state)
{
    (void) state;
    reader_t reader = s_reader (1, 0);
    assert_int_equal (s_cut_open (&reader), TXC_EINVAL);
    const branch_ref_t unknown = {.rm = "nowhere"};
    msg_t request = {.type = MSG_SNAPSHOT_OPEN,
                     .gtrid = reader.gtrid,
                     .snapshot = {.n_branches = 1, .branches = &unknown}};
    s_send (CLIENT, request);
    assert_int_equal (s_expect (MSG_SNAPSHOT_READY)->snapshot_reply.code, TXC_ENORM);

    reader = s_taking (1, BOTH);
    request.sender = 7; /* another client's key */
    s_send (CLIENT, request);
    assert_null (s_sent (MSG_SNAPSHOT_READY));
    request.type = MSG_SNAPSHOT_CLOSE;
    s_send (CLIENT, request);
    assert_null (s_sent (MSG_SNAPSHOT_CLOSED));
    s_close();
    assert_int_equal (s_cut_open (&reader), TXC_ESESSION);
}

static void waiting_readers_are_limited_and_expire (void **state)
{
    (void) state;
    s_decide (1);
    reader_t reader;
    for (int session = 0; session < SNAPSHOT_REQUESTS_MAX / SNAPSHOT_REQUESTS_OF_CLIENT_MAX; session++) {
        for (uint64_t n = 0; n <= SNAPSHOT_REQUESTS_OF_CLIENT_MAX; n++) {
            reader = s_reader (n, BOTH);
            assert_int_equal (s_cut_open (&reader),
                              n < SNAPSHOT_REQUESTS_OF_CLIENT_MAX ? SILENT : TXC_EOVERLOAD);
        }
        s_open();
    }
    reader_t latecomer = s_reader (1, BOTH);
    assert_int_equal (s_cut_open (&latecomer), TXC_EOVERLOAD);
    s_pass (999);
    reader.gtrid.n--;
    assert_int_equal (s_cut_open (&reader), TXC_PENDING);
    s_pass (1);
    assert_int_equal (s_cuts().requests, 1);
}

static void one_key_cannot_take_the_places_of_all_readers (void **state)
{
    (void) state;
    s_decide (1);
    for (int n = 0; n <= SNAPSHOT_REQUESTS_OF_CLIENT_MAX; n++) {
        if (n == SNAPSHOT_REQUESTS_OF_CLIENT_MAX)
            s_open();
        reader_t reader = s_reader ((uint64_t) n, BOTH);
        reader.grant.key = 1;
        assert_int_equal (s_cut_open (&reader), n < SNAPSHOT_REQUESTS_OF_CLIENT_MAX ? SILENT : TXC_EOVERLOAD);
    }
    reader_t other = s_reader (0, BOTH);
    other.grant.key = 3;
    assert_int_equal (s_cut_open (&other), SILENT);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)
    const struct CMUnitTest tests[] = {
        TEST (without_readers_nothing_waits_or_hurries),
        TEST (a_cut_needs_no_record_and_its_verdict_can_be_repeated),
        TEST (a_commit_runs_before_its_record_is_durable),
        TEST (a_commit_runs_only_where_its_branch_has_not_ended),
        TEST (a_last_resource_runs_from_its_intent_on),
        TEST (a_last_resource_that_only_read_does_not_run_for_ever),
        TEST (a_three_phase_commit_runs_from_its_precommit_on),
        TEST (a_commit_after_the_pause_voids_the_cut),
        TEST (other_databases_neither_wait_nor_void),
        TEST (a_read_only_branch_waits_and_voids_but_does_not_run),
        TEST (a_transaction_that_only_reads_neither_waits_nor_voids),
        TEST (a_new_leader_confirms_no_cut_of_the_old_one),
        TEST (a_leader_without_a_lease_confirms_no_cut),
        TEST (a_commit_of_an_earlier_leader_runs),
        TEST (an_intent_of_an_earlier_leader_runs),
        TEST (a_commit_of_participants_is_not_held_and_voids_the_cut),
        TEST (a_reservation_on_a_former_server_is_stale),
        TEST (a_forgotten_precommit_begins_a_new_era),
        TEST (an_operator_who_answers_for_a_branch_begins_a_new_era),
        TEST (an_agent_that_is_chosen_again_with_its_old_lock_needs_a_new_era),
        TEST (a_pause_holds_the_commits_of_every_protocol),
        TEST (a_held_commit_does_not_time_out_and_may_be_repeated),
        TEST (a_held_commit_can_be_rolled_back),
        TEST (a_stuck_commit_delays_only_readers),
        TEST (a_pause_lets_the_running_commits_end),
        TEST (a_commit_that_outlasts_the_pause_causes_no_second_one),
        TEST (readers_that_wait_share_the_next_pause),
        TEST (without_commits_a_reader_does_not_wait_for_the_rest),
        TEST (each_reader_of_a_pause_has_its_own_limit),
        TEST (a_hostile_reader_leaves_three_quarters_of_the_time),
        TEST (without_a_pause_a_reader_waits_for_a_gap),
        TEST (reports_hurry_for_a_second_after_a_reader),
        TEST (messages_of_an_earlier_attempt_change_nothing),
        TEST (only_an_operator_gets_a_longer_pause),
        TEST (requests_that_cannot_be_are_refused),
        TEST (waiting_readers_are_limited_and_expire),
        TEST (one_key_cannot_take_the_places_of_all_readers),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
