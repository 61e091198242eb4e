/* SPDX-License-Identifier: Apache-2.0 */
/* The leader and the databases: the choice of an agent, sweeps, cursors, and the check of the log. */
#include "played.h"

#include "core/coordinator/state/state.h"

/* --- sweeps ------------------------------------------------------------------------------ */

static void a_marker_is_not_swept_while_phase_2_may_need_it (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    assert_null (s_show (A, gtrid)->body);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    assert_null (s_sent (MSG_ENDED)); /* the agent remembers nothing of a two-phase commit */
    const msg_t *sweep = s_show (A, gtrid);
    assert_int_equal (markers_count (sweep->body), 1);
    marker_t marker = markers_at (sweep->body, 0);
    gtrid_t listed = marker_gtrid (&marker, CLUSTER);
    assert_true (gtrid_equal (&listed, &gtrid) && marker.token == 10 && marker.kind == MARKER_COMMITTED);
    assert_int_equal (w.records[REC_HEURISTIC], 0);
}

static void a_swept_commit_is_not_listed_again_and_called_lost (void **state)
{
    (void) state;
    gtrid_t gtrid = s_commit (1);
    assert_int_equal (s_count (s_sweep (A), MARKER_COMMITTED), 1);
    s_pass (KEEP_MS / 2);
    s_keep_alive (w.session, 2); /* the outcome leaves the table, and enters the history once more */
    assert_null (s_sweep (A)->body);
    s_pass (KEEP_MS * 3 / 4);
    assert_int_equal (s_outcome (gtrid), TXC_OK);
}

static void a_missing_marker_after_the_end_is_no_heuristic (void **state)
{
    (void) state;
    gtrid_t gtrid = s_commit (1);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK);
    assert_int_equal (s_outcome (gtrid), TXC_OK);
    gtrid = s_decide (2);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_outcome (gtrid), TXC_MIXED);
    assert_int_equal (s_count (s_sweep (A), MARKER_COMMITTED),
                      2); /* so the sweep lists the second one as lost */
}

static void a_restored_database_is_checked_for_every_commit_in_parts (void **state)
{
    (void) state;
    cursor_t backup = w.cursors[A];
    for (uint64_t n = 1; n <= SWEEP_MAX + 10; n++)
        s_commit (n);
    s_restart_from_checkpoint();
    s_hello();
    for (int restores = 0; restores < 2; restores++) {
        w.cursors[A] = backup;
        const msg_t *sweep = s_sweep (A);
        assert_true (sweep->sweep.more);
        assert_int_equal (s_count (sweep, MARKER_COMMITTED), SWEEP_MAX);
        sweep = s_sweep (A);
        assert_false (sweep->sweep.more || sweep->sweep.to.gap);
        assert_int_equal (s_count (sweep, MARKER_COMMITTED), 10);
    }
}

/* The cursor comes from a leadership that a restored log has lost.  A sweep from a later slot would skip
 * commits that the database was never asked for. */
static void a_cursor_of_an_unknown_leadership_goes_back_to_the_one_before_it (void **state)
{
    (void) state;
    state_barrier_t barriers[] = {
        {.epoch.round = 2, .slot = 10}, {.epoch.round = 4, .slot = 20}, {.epoch.round = 6, .slot = 30}};
    const state_t log = {.barriers = barriers, .n_barriers = 3};
    assert_int_equal (state_common_slot (&log, (epoch_t){.round = 5}, 50), 20);
    assert_int_equal (state_common_slot (&log, (epoch_t){.round = 5}, 15), 15);
    assert_int_equal (state_common_slot (&log, (epoch_t){.round = 1}, 50), 0);
}

/* The tables of txcoord are created again in bank_a, so it has a new identity and no cursor. */
static void s_replace_tables (void)
{
    w.offers[A].database += 100;
    w.cursors[A] = (cursor_t){0};
    s_hello();
    assert_int_equal (s_consent ("agent"), TXC_OK);
}

/* Sweeps bank_a from the beginning of the history. */
static void s_expect_due (unsigned unsure, unsigned committed)
{
    w.cursors[A] = (cursor_t){0};
    const msg_t *sweep = s_sweep (A);
    assert_int_equal (s_count (sweep, MARKER_UNSURE), unsure);
    assert_int_equal (s_count (sweep, MARKER_COMMITTED), committed);
}

static void new_tables_do_not_make_good_commits_lost (void **state)
{
    (void) state;
    s_commit (1);
    s_replace_tables();
    s_expect_due (1, 0);
    s_accept (A);
    s_commit (2);
    s_expect_due (1, 1);
    assert_int_equal (s_count (s_sweep (B), MARKER_COMMITTED), 2);
    s_restore_log (w.log_size);
    s_hello();
    s_expect_due (1, 1);
    s_restart_from_checkpoint();
    s_hello();
    s_expect_due (1, 1);
}

static void s_forget_agent (void)
{
    s_pass (6000);
    assert_int_equal (s_step ((event_t){.type = EVENT_AGENT_FORGET, .text = "agent"}), TXC_OK);
    s_restart_from_checkpoint();
}

static void agent_forget_neither_hides_nor_invents_new_tables (void **state)
{
    (void) state;
    s_commit (1);
    s_forget_agent();
    s_hello();
    s_expect_due (0, 1);
    s_forget_agent();
    s_replace_tables();
    s_expect_due (1, 0);
    s_forget_agent();
    s_hello();
    s_expect_due (1, 0);
}

static void a_commit_learned_from_participants_leaves_no_marker (void **state)
{
    (void) state;
    const branch_ref_t participants[] = {{.rm = "bank_a", .token = 10}, {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    msg_t decided = s_about (MSG_DECIDED, A, gtrid);
    decided.participant.vote = VOTE_YES;
    decided.participant.branches = participants;
    decided.participant.n_branches = RMS;
    s_send (AGENT, decided);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    s_expect (MSG_ENDED);
    assert_int_equal (markers_at (s_sweep (B)->body, 0).letter, gtrid_letter (&gtrid));
}

/* Neither the Commit nor the End says who has a marker, so the later report must. */
static void a_learned_commit_that_an_operator_has_ended_is_still_checked (void **state)
{
    (void) state;
    const branch_ref_t participants[] = {{.rm = "bank_a", .token = 10}, {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    msg_t decided = s_about (MSG_DECIDED, A, gtrid);
    decided.participant.vote = VOTE_YES;
    decided.participant.branches = participants;
    decided.participant.n_branches = RMS;
    s_send (AGENT, decided);
    assert_int_equal (s_resolve (gtrid, VOTE_YES), TXC_OK);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_count (s_sweep (A), MARKER_COMMITTED), 1);
    s_show (B, gtrid);
    assert_int_equal (s_count (s_sweep (B), MARKER_COMMITTED), 1);
}

static void one_phase_markers_stay_while_the_library_may_ask (void **state)
{
    (void) state;
    marker_t marker = {.session = w.session, .letter = MODE_2PC, .kind = MARKER_ONE_PHASE};
    assert_int_equal (s_keep_alive (w.session, 5)->session_alive.probe, 77);
    assert_int_equal (markers_at (s_request (A, &marker, 1)->body, 0).n, 5);
    s_close();
    assert_true (markers_at (s_request (A, &marker, 1)->body, 0).n == UINT64_MAX);
}

static void a_dead_database_loses_no_entry_and_stops_no_forgetting (void **state)
{
    (void) state;
    gtrid_t gtrid = s_commit (1);
    s_commit (2);
    s_commit (3);
    s_sweep (A);
    s_sweep (A); /* the leader learns the new cursor */
    s_forget();
    s_restart_from_checkpoint();
    s_hello();
    s_ask (MSG_COMMIT, s_gtrid (1), s_yes (false));
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_EOVERLOAD);
    assert_string_equal (s_sent (MSG_OUTCOME)->error->rm, "bank_b");
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_OK); /* a replica has it prepared */
    const msg_t *sweep = s_sweep (B);
    assert_int_equal (s_count (sweep, MARKER_COMMITTED), 3);
    assert_false (sweep->sweep.to.gap);
    s_serve();
    s_commit (1);
}

static void an_old_backup_does_not_roll_back_a_forgotten_commit (void **state)
{
    (void) state;
    cursor_t backup = w.cursors[A];
    gtrid_t gtrid = s_commit (1), never = s_gtrid (2);
    s_sweep (A);
    s_sweep (A); /* the leader learns the new cursor */
    s_forget();
    assert_int_equal (s_inquire (A, never, w.cursors[A].slot), TXC_ROLLED_BACK);
    s_pass (KEEP_MS);
    assert_int_equal (s_inquire (A, gtrid, backup.slot), TXC_FORGOTTEN);
    assert_int_equal (s_inquire (A, gtrid, 0), TXC_FORGOTTEN);
    w.cursors[A] = backup;
    assert_true (s_sweep (A)->sweep.to.gap);
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    const msg_t *sweep = s_show (A, gtrid);
    assert_true (sweep->sweep.to.gap);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_int_equal (s_count (sweep, MARKER_UNLOGGED), 1);
    assert_int_equal (w.records[REC_HEURISTIC], 0);
}

static void a_commit_by_hand_is_reported_and_its_marker_goes (void **state)
{
    (void) state;
    gtrid_t aborted = s_gtrid (1), presumed = s_gtrid (2);
    s_ask (MSG_ROLLBACK, aborted, (branch_ref_t){.vote = VOTE_NO});
    s_show (A, aborted);
    assert_int_equal (s_count (s_show (A, aborted), MARKER_HEURISTIC), 1);
    assert_int_equal (s_outcome (aborted), TXC_MIXED);
    assert_null (s_show (A, presumed)->body); /* the transaction can still commit */
    assert_int_equal (w.records[REC_HEURISTIC], 1);
    s_close();
    s_show (A, presumed);
    assert_int_equal (s_count (s_show (A, presumed), MARKER_HEURISTIC), 1);
    assert_int_equal (s_outcome (presumed), TXC_MIXED);
    assert_int_equal (w.records[REC_HEURISTIC], 2);
}

/* The sweep would commit the branch, because it is listed and prepared. */
static void a_branch_that_an_operator_has_rolled_back_is_not_swept (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_resolve (gtrid, VOTE_NO), TXC_OK);
    assert_int_equal (s_count (s_sweep (A), MARKER_COMMITTED), 1);
    assert_null (s_request (B, NULL, 0)->body);
    s_expect (MSG_PHASE2_ROLLBACK);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_NO, HEUR_NONE);
    assert_int_equal (s_count (s_request (B, NULL, 0), MARKER_COMMITTED), 1);
    assert_null (s_sent (MSG_PHASE2_ROLLBACK));
}

static void a_row_with_an_impossible_name_harms_nobody (void **state)
{
    (void) state;
    s_close();
    assert_int_equal (s_count (s_show (A, s_gtrid (0)), MARKER_UNLOGGED), 1);
    assert_int_equal (s_count (s_show (A, s_gtrid (UINT64_MAX)), MARKER_UNLOGGED), 1);
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    gtrid_t future = {CLUSTER, UINT64_MAX, 1, MODE_2PC, false};
    assert_int_equal (s_show (A, future)->sweep.rm_state, RM_STATE_ACCEPTED);
    msg_t request = s_about (MSG_SWEEP_REQUEST, A, (gtrid_t){0});
    request.sweep_request.lock = LOCK;
    request.body = blob_new ("x", 1);
    s_send (AGENT, request);
    blob_destroy (&request.body);
    assert_null (s_sent (MSG_SWEEP));
}

/* --- a log that is an older copy ----------------------------------------------------------- */

static rm_entry_t s_entry (int rm)
{
    s_send (CLIENT, (msg_t){.type = MSG_DIRECTORY});
    const msg_t *reply = s_expect (MSG_DIRECTORY_REPLY);
    for (uint32_t i = 0; i < reply->directory_reply.n_entries; i++)
        if (strcmp (reply->directory_reply.entries[i].rm, s_rms[rm]) == 0)
            return reply->directory_reply.entries[i];
    fail();
    return (rm_entry_t){0};
}

static int s_accept_log (void)
{
    return s_step ((event_t){.type = EVENT_ACCEPT_LOG});
}

static void a_log_that_lacks_the_cursor_is_rejected_until_it_is_accepted (void **state)
{
    (void) state;
    unsigned copy = w.log_size;
    uint64_t old = w.session;
    assert_int_equal (s_accept_log(), TXC_ENOTA);
    s_commit (1);
    s_sweep (A);
    s_restore_log (copy);
    s_hello();
    s_open();
    const msg_t *sweep = s_sweep (A);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_REJECTED);
    assert_non_null (strstr (sweep->error->text, "older copy"));
    sweep = s_request (A, NULL, 0);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_REJECTED);
    assert_true (sweep->sweep.has_markers); /* or the agent would read them again at once */
    assert_false (s_entry (A).up);
    assert_int_equal (s_entry (A).code, TXC_ELOGLOSS);
    assert_int_equal (s_accept_log(), TXC_OK);
    assert_int_equal (s_accept_log(), TXC_OK);
    assert_int_equal (w.records[REC_LOSS], 1);
    s_serve();
    assert_int_equal (s_keep_alive (old, 1)->session_alive.code, TXC_ESESSION);
    s_commit (1); /* the younger session stays open */
}

/* Sends a message of the application with one item for the key-value store. */
static void s_send_item (msg_t message, kv_item_kind_t kind)
{
    buffer_t items = {0};
    kv_items_add (&items, kind, "/", 0, NULL, 0);
    message.body = kv_items_finish (&items);
    s_send (CLIENT, message);
    blob_destroy (&message.body);
}

static void s_start_caching (void)
{
    s_send_item ((msg_t){.type = MSG_KV_CHANGE,
                         .kv_change = {.session = w.session, .cluster = CLUSTER, .number = 1, .low = 1}},
                 KV_ITEM_CACHE);
    assert_int_equal (s_expect (MSG_KV_REPLY)->kv_reply.code, TXC_OK);
}

static void a_commit_that_waits_for_caches_rolls_back_with_its_session (void **state)
{
    (void) state;
    s_start_caching();
    s_restore_log (w.log_size);
    s_serve();
    s_send_item ((msg_t){.type = MSG_COMMIT, .gtrid = s_gtrid (1), .commit.timeout_ms = 5000}, KV_ITEM_ENTRY);
    assert_null (s_sent (MSG_OUTCOME));
    s_close();
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_ROLLED_BACK);
}

/* The lost part of the log may have had the Commit of an earlier request. */
static void a_commit_that_waits_for_caches_is_unknown_after_a_loss (void **state)
{
    (void) state;
    s_start_caching();
    unsigned copy = w.log_size;
    s_commit (1);
    s_sweep (A);
    s_restore_log (copy);
    s_hello();
    s_send_item ((msg_t){.type = MSG_COMMIT, .gtrid = s_gtrid (2), .commit.timeout_ms = 5000}, KV_ITEM_ENTRY);
    assert_null (s_sent (MSG_OUTCOME));
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_REJECTED);
    assert_int_equal (s_accept_log(), TXC_OK);
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_UNKNOWN);
}

/* The lost Commit is not repeated either: it need not have listed every branch that is prepared. */
static void a_restored_log_does_not_roll_back_half_of_a_commit (void **state)
{
    (void) state;
    char text[GTRID_MAX + 1];
    unsigned copy = w.log_size;
    gtrid_t gtrid = s_decide (1);
    s_restore_log (copy);
    s_hello();
    s_accept (B);
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1}); /* the library repeats its request */
    assert_int_equal (s_request (A, NULL, 0)->sweep.rm_state,
                      RM_STATE_CHECKING); /* read before the first sweep */
    s_vote (A, gtrid, VOTE_NO_NOT_FINAL, LOCK);
    const msg_t *sweep = s_show (A, gtrid);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_QUESTIONED);
    assert_non_null (strstr (sweep->error->text, gtrid_format (&gtrid, text)));
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_QUESTIONED);
    s_vote (B, gtrid, VOTE_YES, LOCK);
    s_pass (6000);
    s_close();
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_PENDING);
    assert_int_equal (s_accept_log(), TXC_OK);
    sweep = s_show (A, gtrid);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_int_equal (s_count (sweep, MARKER_UNLOGGED), 1);
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_FORGOTTEN); /* an operator decides */
    assert_int_equal (s_outcome (gtrid), TXC_UNKNOWN);
    assert_int_equal (w.records[REC_COMMIT] + w.records[REC_ABORT], 1); /* only the lost one */
}

static void an_operator_can_say_that_a_marker_was_committed_by_hand (void **state)
{
    (void) state;
    for (int closed = 0; closed < 2; closed++) {
        gtrid_t gtrid = s_gtrid (1 + (uint64_t) closed);
        if (closed)
            s_close();
        s_restore_log (w.log_size);
        s_hello();
        s_sweep (A);
        assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_QUESTIONED);
        assert_int_equal (s_resolve (gtrid, VOTE_NO), TXC_OK);
        assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_ACCEPTED);
        assert_int_equal (s_outcome (gtrid), TXC_MIXED);
    }
}

/* The last resource and the log were restored together, and the other branch has committed. */
static void an_intent_does_not_explain_the_other_branches (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    w.offers[B].last_resource = true;
    s_hello();
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    s_vote (A, gtrid, VOTE_YES, LOCK);
    assert_int_equal (w.records[REC_INTENT], 1);
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    s_sweep (B);
    assert_int_equal (s_show (B, gtrid)->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_QUESTIONED);
    s_vote (B, gtrid, VOTE_NO, LOCK);
    assert_int_equal (w.records[REC_ABORT], 0);
}

static void after_a_loss_a_good_commit_is_not_called_lost (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    unsigned copy = w.log_size;
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    s_sweep (A);
    s_restore_log (copy);
    s_hello();
    s_sweep (A);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK);
    assert_int_equal (w.records[REC_HEURISTIC], 0);
    assert_int_equal (s_accept_log(), TXC_OK);
    s_serve();
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_outcome (gtrid), TXC_HAZARD);
    assert_int_equal (s_count (s_sweep (A), MARKER_UNSURE), 1);
}

static void a_cursor_of_the_lost_log_skips_no_new_commit (void **state)
{
    (void) state;
    unsigned copy = w.log_size;
    for (uint64_t n = 1; n <= 10; n++)
        s_commit (n);
    s_sweep (A);
    cursor_t backup = w.cursors[A];
    s_restore_log (copy);
    s_hello();
    s_sweep (A);
    assert_int_equal (s_accept_log(), TXC_OK);
    s_serve();
    s_open();
    s_commit (1);
    assert_true (s_status().applied_slot < backup.slot);
    w.cursors[A] = backup;
    assert_int_equal (s_count (s_sweep (A), MARKER_COMMITTED), 1);
}

static void a_cursor_of_a_higher_epoch_is_overtaken_and_rejected (void **state)
{
    (void) state;
    w.cursors[A].epoch.round += 100000;
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_REJECTED);
    assert_true (s_status().epoch.round > w.cursors[A].epoch.round);
}

static void an_abort_of_participants_is_never_presumed (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restore_log (w.log_size);
    s_hello();
    s_accept (A);
    assert_int_equal (s_inquire (A, gtrid, w.cursors[A].slot), TXC_PENDING);
    s_sweep (B);
    assert_int_equal (s_show (B, gtrid)->sweep.rm_state,
                      RM_STATE_QUESTIONED); /* its mode explains no marker */
    s_accept (B);
    assert_int_equal (s_inquire (A, gtrid, w.cursors[A].slot), TXC_PENDING);
}

static void a_log_learns_the_commit_of_participants_before_it_is_accepted (void **state)
{
    (void) state;
    const branch_ref_t participants[] = {{.rm = "bank_a", .token = 10}, {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    marker_t marker = marker_of (&gtrid, 10, MARKER_PARTICIPANT), of_lost_session = marker;
    of_lost_session.session += 1000;
    assert_int_equal (s_request (A, &of_lost_session, 1)->sweep.rm_state, RM_STATE_QUESTIONED);
    assert_int_equal (s_request (A, &marker, 1)->sweep.rm_state, RM_STATE_CHECKING);

    msg_t decided = s_about (MSG_DECIDED, A, gtrid);
    decided.participant.vote = VOTE_YES;
    decided.participant.branches = participants;
    decided.participant.n_branches = RMS;
    s_send (AGENT, decided);
    assert_int_equal (s_request (A, &marker, 1)->sweep.rm_state, RM_STATE_ACCEPTED);
}

/* A Heuristic record would let the participant forget its commit, and then refuse when the others ask. */
static void an_operator_cannot_explain_the_marker_of_a_participant (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_QUESTIONED);
    assert_int_equal (s_resolve (gtrid, VOTE_NO), TXC_EPROTO);
    assert_int_equal (w.records[REC_HEURISTIC], 0);
}

/* The log may be an older copy.  Participants that have ended a commit then refuse a participant that was
 * away. */
static void an_unchecked_log_learns_no_abort_from_participants (void **state)
{
    (void) state;
    const branch_ref_t participants[] = {{.rm = "bank_a", .token = 10}, {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restore_log (w.log_size);
    s_hello();
    msg_t decided = s_about (MSG_DECIDED, A, gtrid);
    decided.participant.vote = VOTE_NO;
    decided.participant.branches = participants;
    decided.participant.n_branches = RMS;
    s_send (AGENT, decided);
    assert_int_equal (w.records[REC_ABORT], 0);

    s_accept (A);
    s_send (AGENT, decided);
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    msg_t refusal = s_about (MSG_PARTICIPANT_STATE, A, gtrid);
    refusal.participant.final = true;
    refusal.participant.vote = VOTE_NO;
    s_send (AGENT, refusal);
    s_send (AGENT, decided);
    assert_int_equal (w.records[REC_ABORT], 0);

    s_accept (B);
    s_send (AGENT, decided);
    assert_int_equal (w.records[REC_ABORT], 1);
}

/* The earlier leader may have sent PreCommit, so the participants may have decided already. */
static void a_vote_for_an_earlier_leader_starts_the_termination (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    msg_t vote = s_about (MSG_VOTE, A, gtrid);
    vote.vote.vote = VOTE_YES;
    vote.vote.lock = LOCK;
    vote.vote.cast = vote.epoch;
    vote.vote.cast.round--;
    s_send (AGENT, vote);
    s_expect (MSG_TERMINATE);
}

/* The participants may have committed meanwhile, although every vote was cast for this leader. */
static void a_leader_that_has_forgotten_its_precommit_does_not_abort_alone (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    s_vote (A, gtrid, VOTE_YES, LOCK);
    s_vote (B, gtrid, VOTE_YES, LOCK);
    s_expect (MSG_PRE_DECIDE);
    msg_t refusal = s_about (MSG_PRE_DECIDED, B, gtrid);
    refusal.participant.number = NUMBER_FIRST;
    refusal.participant.elected = 2 * NUMBER_PARTICIPANTS + 1;
    refusal.participant.vote = VOTE_YES;
    s_send (AGENT, refusal);
    s_pass (KEEP_MS);
    assert_int_equal (s_status().transactions, 0);

    s_hello();
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    s_vote (A, gtrid, VOTE_NO_NOT_FINAL, LOCK);
    assert_int_equal (w.records[REC_ABORT], 0);
    s_expect (MSG_TERMINATE);
}

static void an_operator_is_not_promised_an_abort_that_only_participants_can_decide (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restore_log (w.log_size);
    s_serve();
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    assert_int_equal (s_resolve (gtrid, VOTE_NO), TXC_EPROTO);
    assert_int_equal (w.records[REC_ABORT], 0);
}

/* The participants abort, and one of them reports a commit by hand before the leader has recorded the abort.
 */
static void an_early_report_of_a_participant_is_awaited_again (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_NO, HEUR_COMMITTED);
    msg_t decided = s_about (MSG_DECIDED, A, gtrid);
    decided.participant.vote = VOTE_NO;
    s_send (AGENT, decided);
    assert_null (s_sent (MSG_OUTCOME));
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_NO, HEUR_COMMITTED);
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_MIXED);
}

static void an_operator_cannot_abort_in_a_log_that_is_known_to_be_old (void **state)
{
    (void) state;
    unsigned copy = w.log_size;
    gtrid_t gtrid = s_commit (1);
    s_sweep (A);
    s_restore_log (copy);
    s_hello();
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_REJECTED);
    assert_int_equal (s_resolve (gtrid, VOTE_NO), TXC_ELOGLOSS);
    assert_int_equal (w.records[REC_ABORT], 0);
}

/* No sweep will ever check the other branches of this commit, so operators must see it. */
static void a_commit_of_participants_that_the_log_cannot_learn_is_shown (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_commit (2);
    s_sweep (A);
    s_sweep (B);
    s_forget();
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    marker_t marker = marker_of (&gtrid, 10, MARKER_PARTICIPANT);
    const msg_t *sweep = s_request (A, &marker, 1);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_int_equal (s_count (sweep, MARKER_UNLOGGED), 1);
}

/* An operator may delete a marker that is shown.  A later phase 2 would then call its branch rolled back. */
static void a_commit_of_participants_is_not_shown_while_the_log_can_learn_it (void **state)
{
    (void) state;
    const branch_ref_t participants[] = {{.rm = "bank_a", .token = 10}, {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    marker_t marker = marker_of (&gtrid, 10, MARKER_PARTICIPANT);
    s_send (CLIENT,
            (msg_t){.type = MSG_SESSION_CLOSE, .session_close = {.session = w.session, .cluster = CLUSTER}});
    for (int steps = 0; steps < 100; steps++) { /* far beyond the horizon */
        assert_int_equal (s_count (s_request (A, &marker, 1), MARKER_UNLOGGED), 0);
        s_pass (KEEP_MS / 12);
        s_hello();
        s_sweep (A);
        s_sweep (B);
    }

    msg_t decided = s_about (MSG_DECIDED, A, gtrid);
    decided.participant.vote = VOTE_YES;
    decided.participant.branches = participants;
    decided.participant.n_branches = RMS;
    s_send (AGENT, decided);
    assert_int_equal (w.records[REC_COMMIT], 1);
}

/* The library asks for the abort at its time-out, and its prepare is answered after the Abort is recorded. */
static void a_yes_after_the_abort_is_awaited (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    branch_ref_t branches[RMS] = {s_yes (true), {.with_library = true}};
    for (int rm = 0; rm < RMS; rm++) {
        copy_text (branches[rm].rm, sizeof branches[rm].rm, s_rms[rm]);
        branches[rm].token = 10 + (uint64_t) rm;
    }
    msg_t rollback = {.type = MSG_ROLLBACK, .gtrid = gtrid};
    rollback.rollback.branches = branches;
    rollback.rollback.n_branches = RMS;
    s_send (CLIENT, rollback);
    assert_int_equal (w.records[REC_ABORT], 1);
    branches[B].vote = VOTE_YES;
    s_send (CLIENT, rollback);
    s_done (MSG_ENLISTED_DONE, A, gtrid, VOTE_NO, HEUR_NONE);
    assert_null (s_sent (MSG_OUTCOME));
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_NO, HEUR_COMMITTED);
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_MIXED);
}

static void a_database_without_markers_accepts_by_its_cursor (void **state)
{
    (void) state;
    s_commit (1);
    s_restore_log (w.log_size);
    w.offers[A].markers = false;
    s_hello();
    const msg_t *sweep = s_sweep (A);
    assert_int_equal (sweep->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_null (sweep->body);
}

static void a_retired_database_does_not_stop_presumed_abort_for_ever (void **state)
{
    (void) state;
    event_t forget = {.type = EVENT_AGENT_FORGET, .text = "agent"};
    s_restore_log (w.log_size);
    s_hello();
    assert_int_equal (s_step (forget), TXC_ELOCKED);
    s_send (AGENT, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "agent",
                                           .incarnation = 2,
                                           .n_entries = 1,
                                           .entries = w.offers}});
    s_accept (A);
    assert_false (replica_log_is_whole (w.replica));
    assert_int_equal (s_step (forget), TXC_OK);
    assert_true (replica_log_is_whole (w.replica));
}

/* --- standby agents ------------------------------------------------------------------------- */

static const msg_t *s_request_spare (void)
{
    s_send (SPARE, (msg_t){.type = MSG_SWEEP_REQUEST,
                           .rm = "bank_a",
                           .sweep_request = {.lock = SPARE_LOCK, .cursor = w.cursors[A]}});
    return s_expect (MSG_SWEEP);
}

/* After a failover each server grants the lock. */
static void two_agents_never_serve_one_database (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_hello_spare (w.offers[A].database);
    assert_int_equal (s_expect (MSG_AGENT_WELCOME)->agent_welcome.code, TXC_OK);
    s_pass (1999);
    assert_int_equal (s_request_spare()->sweep.rm_state, RM_STATE_STANDBY);
    assert_string_equal (s_entry (A).agent, "agent");
    s_pass (1);
    s_request_spare();
    assert_int_equal (s_request_spare()->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_int_equal (s_expect (MSG_PHASE2_COMMIT)->route, SPARE);
    /* The client gets the new directory without asking. */
    assert_int_equal (s_expect (MSG_DIRECTORY_REPLY)->route, CLIENT);
    s_hello();
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_STANDBY);
    assert_true (s_entry (A).up && s_entry (A).lock == SPARE_LOCK);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK); /* the former primary has never seen it */
    assert_int_equal (w.records[REC_HEURISTIC], 0);
}

static void a_standby_replaces_an_agent_without_its_lock_at_once (void **state)
{
    (void) state;
    w.offers[A].up = false; /* it drains */
    s_hello();
    s_hello_spare (w.offers[A].database);
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_ACCEPTED);
    assert_false (s_entry (A).up);
    w.offers[A].lock = 0;
    s_hello();
    s_hello_spare (w.offers[A].database);
    assert_string_equal (s_entry (A).agent, "spare");
}

static void a_new_leader_waits_for_the_chosen_agent (void **state)
{
    (void) state;
    s_restore_log (w.log_size);
    s_hello_spare (w.offers[A].database);
    assert_string_equal (s_entry (A).agent, "agent");
    s_pass (2000);
    s_hello_spare (w.offers[A].database);
    assert_string_equal (s_entry (A).agent, "spare");
}

static void an_agent_with_a_new_connection_gets_its_orders_at_once (void **state)
{
    (void) state;
    s_decide (1);
    s_hello();
    assert_null (s_sent (MSG_PHASE2_COMMIT));
    assert_null (s_sent (MSG_DIRECTORY_REPLY));
    s_send (7, (msg_t){.type = MSG_AGENT_HELLO,
                       .agent_hello = {.version = CLUSTER_VERSION,
                                       .agent = "agent",
                                       .incarnation = 1,
                                       .n_entries = RMS,
                                       .entries = w.offers}});
    assert_int_equal (s_expect (MSG_PHASE2_COMMIT)->route, 7);
}

static void clients_are_told_when_a_database_stops_offering_snapshots (void **state)
{
    (void) state;
    w.offers[A].no_snapshots = true;
    s_hello();
    assert_int_equal (s_expect (MSG_DIRECTORY_REPLY)->route, CLIENT);
    assert_true (s_entry (A).no_snapshots);
}

/* The agent casts these votes without asking its database, so they are true on any server. */
static void only_a_read_only_vote_and_a_final_no_count_under_another_lock (void **state)
{
    static const struct {
        vote_t vote;
        int outcome;
    } cases[] = {{VOTE_READ_ONLY, TXC_OK},
                 {VOTE_NO, TXC_ROLLED_BACK},
                 {VOTE_YES, TXC_PENDING},
                 {VOTE_NO_NOT_FINAL, TXC_PENDING}};
    (void) state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        gtrid_t gtrid = s_gtrid (1 + i);
        s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
        s_vote (A, gtrid, VOTE_YES, LOCK);
        s_vote (B, gtrid, cases[i].vote, LOCK + 1);
        assert_int_equal (s_sent (MSG_PHASE2_COMMIT) != NULL, cases[i].outcome == TXC_OK);
        assert_int_equal (s_sent (MSG_PHASE2_ROLLBACK) != NULL, cases[i].outcome == TXC_ROLLED_BACK);
    }
}

/* Otherwise, an agent that no longer has the branch would search its database and report a lost commit. */
static void the_order_to_commit_says_which_branch_has_only_read (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), (branch_ref_t){.count = 1});
    s_vote (A, s_gtrid (1), VOTE_YES, LOCK);
    s_vote (B, s_gtrid (1), VOTE_READ_ONLY, LOCK);
    unsigned orders = 0;
    for (unsigned i = 0; i < w.n_sent; i++)
        if (w.sent[i]->type == MSG_PHASE2_COMMIT) {
            assert_int_equal (w.sent[i]->phase2.read_only, strcmp (w.sent[i]->rm, s_rms[B]) == 0);
            orders++;
        }
    assert_int_equal (orders, RMS);
}

static void a_new_leader_knows_the_age_of_an_unfinished_commit (void **state)
{
    (void) state;
    uint64_t decided_ms = w.now_ms;
    gtrid_t gtrid = s_decide (1);
    s_pass (3000);
    s_restore_log (w.log_size);
    gtx_view_t view;
    assert_true (replica_find (w.replica, &gtrid, &view));
    assert_int_equal (view.age_ms, w.now_ms - decided_ms);
}

/* --- enlisted branches ------------------------------------------------------------------------ */

static void a_vote_from_a_clone_does_not_commit (void **state)
{
    (void) state;
    branch_ref_t vote = s_yes (true);
    vote.lock++;
    s_ask (MSG_COMMIT, s_gtrid (1), vote);
    s_expect (MSG_PREPARE);
    s_vote (A, s_gtrid (1), VOTE_YES, LOCK);
    s_vote (B, s_gtrid (1), VOTE_YES, LOCK + 1);
    s_vote (B, s_gtrid (1), VOTE_NO_NOT_FINAL, LOCK + 1);
    assert_int_equal (w.records[REC_COMMIT] + w.records[REC_ABORT], 0);
    s_vote (B, s_gtrid (1), VOTE_NO_NOT_FINAL, LOCK);
    assert_int_equal (s_expect (MSG_DECISION)->outcome.code, TXC_ROLLED_BACK);
    assert_null (s_sent (MSG_OUTCOME)); /* the prepared branch has not ended yet */
}

/* The new leader may have presumed a rollback, so it asks the agents. */
static void a_vote_does_not_count_under_the_next_leader (void **state)
{
    (void) state;
    branch_ref_t vote = s_yes (true);
    s_restore_log (w.log_size);
    s_serve();
    s_ask (MSG_COMMIT, s_gtrid (1), vote);
    s_expect (MSG_PREPARE);
    assert_int_equal (w.records[REC_COMMIT], 0);
    s_vote (A, s_gtrid (1), VOTE_YES, LOCK);
    s_vote (B, s_gtrid (1), VOTE_YES, LOCK);
    assert_int_equal (w.records[REC_COMMIT], 1);
}

/* The library obeys the leader, and its other branch may be committed already. */
static void an_owner_is_not_told_rolled_back_by_an_unchecked_log (void **state)
{
    (void) state;
    unsigned copy = w.log_size;
    branch_ref_t vote = s_yes (true);
    s_ask (MSG_COMMIT, s_gtrid (1), vote);
    assert_int_equal (s_expect (MSG_DECISION)->outcome.code, TXC_OK);
    s_restore_log (copy);
    s_hello();
    s_accept (B);
    for (int round = 0; round < 3; round++) {
        s_ask (MSG_COMMIT, s_gtrid (1), vote);
        assert_null (s_sent (MSG_DECISION));
        assert_false (s_sent (MSG_OUTCOME) && s_sent (MSG_OUTCOME)->outcome.code == TXC_ROLLED_BACK);
        s_pass (6000); /* beyond the transaction's time-out */
        if (round == 1)
            s_close();
    }
    assert_int_equal (w.records[REC_ABORT], 0);
}

static void a_heuristic_end_is_not_released_before_the_decision (void **state)
{
    (void) state;
    msg_t question = s_about (MSG_INQUIRY, A, s_gtrid (1));
    question.inquiry.finished = true;
    question.inquiry.heur = HEUR_COMMITTED;
    s_send (AGENT, question);
    s_expect (MSG_INQUIRY_PENDING);
    assert_null (s_sent (MSG_ENDED));
    assert_int_equal (w.records[REC_HEURISTIC], 0);
}

static void a_heuristic_end_of_a_transaction_in_the_history_is_recorded_once (void **state)
{
    static const struct {
        heur_t heur;
        int outcome;
    } cases[] = {{HEUR_ROLLED_BACK, TXC_MIXED}, {HEUR_HAZARD, TXC_HAZARD}};
    (void) state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        gtrid_t gtrid = s_commit (1 + i);
        s_keep_alive (w.session, gtrid.n + 1); /* The outcome moves into the history. */
        s_pass (2000);
        msg_t question = s_about (MSG_INQUIRY, A, gtrid);
        question.inquiry.finished = true;
        question.inquiry.heur = (uint8_t) cases[i].heur;
        s_send (AGENT, question);
        assert_int_equal (s_outcome (gtrid), cases[i].outcome);

        s_send (AGENT, question);
        s_expect (MSG_ENDED);
        assert_int_equal (w.records[REC_HEURISTIC], 1 + i);
    }
}

/* No agent can acknowledge such a branch, so each such Commit would keep a place in the table for ever. */
static void a_vote_for_a_branch_without_a_token_does_not_commit (void **state)
{
    (void) state;
    branch_ref_t vote = s_yes (true);
    copy_text (vote.rm, sizeof vote.rm, s_rms[A]);
    s_send (CLIENT, (msg_t){.type = MSG_COMMIT,
                            .gtrid = s_gtrid (1),
                            .commit = {.branches = &vote, .n_branches = 1, .timeout_ms = 5000}});
    s_close();
    s_pass (KEEP_MS);
    assert_int_equal (s_status().transactions, 0);
    assert_int_equal (w.records[REC_COMMIT], 0);
}

/* The agent could not repeat this vote, because the branch is not prepared. */
static void a_read_only_vote_of_the_library_counts_without_a_lock (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), (branch_ref_t){.vote = VOTE_READ_ONLY, .with_library = true});
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_OK);
    assert_int_equal (w.n_sent, 1);
}

static void the_agent_is_asked_only_for_what_the_library_leaves (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    s_ask (MSG_COMMIT, gtrid, s_yes (true));
    assert_int_equal (s_expect (MSG_DECISION)->outcome.code, TXC_OK);
    assert_int_equal (w.n_sent, 1);
    s_done (MSG_ENLISTED_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    s_done (MSG_ENLISTED_DONE, B, gtrid, VOTE_NO, HEUR_NONE); /* this is not what was decided */
    s_pass (499);
    assert_int_equal (w.n_sent, 0);
    s_pass (1);
    assert_string_equal (s_expect (MSG_PHASE2_COMMIT)->rm, "bank_b");
    gtrid = s_gtrid (2);
    s_ask (MSG_COMMIT, gtrid, s_yes (true));
    s_done (MSG_ENLISTED_DONE, A, gtrid, VOTE_NONE, HEUR_NONE);
    assert_true (s_expect (MSG_PHASE2_COMMIT)->phase2.marked);
}

static void the_outcome_names_the_branches_whose_commit_is_only_presumed (void **state)
{
    (void) state;
    for (uint64_t n = 1; n <= 2; n++) {
        gtrid_t gtrid = s_gtrid (n);
        s_ask (MSG_COMMIT, gtrid, s_yes (true));
        bool was_reported = n == 2;
        if (was_reported)
            s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
        msg_t done = s_about (MSG_PHASE2_DONE, A, gtrid);
        done.phase2_done.outcome = VOTE_YES;
        done.phase2_done.lock = LOCK;
        done.phase2_done.presumed = true;
        s_send (AGENT, done);
        s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
        const msg_t *answer = s_expect (MSG_OUTCOME);
        assert_int_equal (answer->outcome.code, TXC_OK);
        assert_int_equal (answer->outcome.presumed_set, was_reported ? 0 : token_bit (done.token));
    }
}

static void a_rollback_finds_a_branch_that_was_committed_by_hand (void **state)
{
    (void) state;
    for (uint64_t n = 1; n <= 2; n++) {
        if (n == 2) /* an Abort is recorded before the library asks for it */
            assert_int_equal (s_resolve (s_gtrid (n), VOTE_NO), TXC_OK);
        s_ask (MSG_ROLLBACK, s_gtrid (n), s_yes (false));
        s_done (MSG_PHASE2_DONE, A, s_gtrid (n), VOTE_NO, HEUR_NONE);
        s_done (MSG_PHASE2_DONE, B, s_gtrid (n), VOTE_NO, HEUR_COMMITTED);
        assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_MIXED);
    }
}

/* The time-out has passed while the library was still waiting for the answers of its prepares. */
static void a_late_prepare_that_was_committed_by_hand_is_not_told_rolled_back (void **state)
{
    (void) state;
    w.disk_is_slow = true;
    s_ask (MSG_ROLLBACK, s_gtrid (1), (branch_ref_t){.with_library = true});
    s_ask (MSG_ROLLBACK, s_gtrid (1), s_yes (false));
    w.disk_is_slow = false;
    s_step ((event_t){.type = EVENT_DURABLE, .number = w.log[w.log_size - 1].number});
    assert_null (s_sent (MSG_OUTCOME));

    s_done (MSG_PHASE2_DONE, A, s_gtrid (1), VOTE_NO, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, s_gtrid (1), VOTE_NO, HEUR_COMMITTED);
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_MIXED);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_marker_is_not_swept_while_phase_2_may_need_it),
        TEST (a_swept_commit_is_not_listed_again_and_called_lost),
        TEST (a_missing_marker_after_the_end_is_no_heuristic),
        TEST (a_restored_database_is_checked_for_every_commit_in_parts),
        TEST (a_cursor_of_an_unknown_leadership_goes_back_to_the_one_before_it),
        TEST (new_tables_do_not_make_good_commits_lost),
        TEST (agent_forget_neither_hides_nor_invents_new_tables),
        TEST (a_commit_learned_from_participants_leaves_no_marker),
        TEST (a_learned_commit_that_an_operator_has_ended_is_still_checked),
        TEST (one_phase_markers_stay_while_the_library_may_ask),
        TEST (a_dead_database_loses_no_entry_and_stops_no_forgetting),
        TEST (an_old_backup_does_not_roll_back_a_forgotten_commit),
        TEST (a_commit_by_hand_is_reported_and_its_marker_goes),
        TEST (a_branch_that_an_operator_has_rolled_back_is_not_swept),
        TEST (a_row_with_an_impossible_name_harms_nobody),
        TEST (a_log_that_lacks_the_cursor_is_rejected_until_it_is_accepted),
        TEST (a_commit_that_waits_for_caches_rolls_back_with_its_session),
        TEST (a_commit_that_waits_for_caches_is_unknown_after_a_loss),
        TEST (a_restored_log_does_not_roll_back_half_of_a_commit),
        TEST (an_operator_can_say_that_a_marker_was_committed_by_hand),
        TEST (an_intent_does_not_explain_the_other_branches),
        TEST (after_a_loss_a_good_commit_is_not_called_lost),
        TEST (a_cursor_of_the_lost_log_skips_no_new_commit),
        TEST (a_cursor_of_a_higher_epoch_is_overtaken_and_rejected),
        TEST (an_abort_of_participants_is_never_presumed),
        TEST (a_log_learns_the_commit_of_participants_before_it_is_accepted),
        TEST (an_operator_cannot_explain_the_marker_of_a_participant),
        TEST (an_unchecked_log_learns_no_abort_from_participants),
        TEST (a_yes_after_the_abort_is_awaited),
        TEST (a_commit_of_participants_that_the_log_cannot_learn_is_shown),
        TEST (a_commit_of_participants_is_not_shown_while_the_log_can_learn_it),
        TEST (an_early_report_of_a_participant_is_awaited_again),
        TEST (an_operator_cannot_abort_in_a_log_that_is_known_to_be_old),
        TEST (a_vote_for_an_earlier_leader_starts_the_termination),
        TEST (a_leader_that_has_forgotten_its_precommit_does_not_abort_alone),
        TEST (an_operator_is_not_promised_an_abort_that_only_participants_can_decide),
        TEST (a_database_without_markers_accepts_by_its_cursor),
        TEST (a_retired_database_does_not_stop_presumed_abort_for_ever),
        TEST (two_agents_never_serve_one_database),
        TEST (a_standby_replaces_an_agent_without_its_lock_at_once),
        TEST (a_new_leader_waits_for_the_chosen_agent),
        TEST (an_agent_with_a_new_connection_gets_its_orders_at_once),
        TEST (clients_are_told_when_a_database_stops_offering_snapshots),
        TEST (only_a_read_only_vote_and_a_final_no_count_under_another_lock),
        TEST (the_order_to_commit_says_which_branch_has_only_read),
        TEST (a_new_leader_knows_the_age_of_an_unfinished_commit),
        TEST (a_vote_from_a_clone_does_not_commit),
        TEST (a_vote_for_a_branch_without_a_token_does_not_commit),
        TEST (a_vote_does_not_count_under_the_next_leader),
        TEST (an_owner_is_not_told_rolled_back_by_an_unchecked_log),
        TEST (a_heuristic_end_is_not_released_before_the_decision),
        TEST (a_heuristic_end_of_a_transaction_in_the_history_is_recorded_once),
        TEST (a_read_only_vote_of_the_library_counts_without_a_lock),
        TEST (the_agent_is_asked_only_for_what_the_library_leaves),
        TEST (the_outcome_names_the_branches_whose_commit_is_only_presumed),
        TEST (a_rollback_finds_a_branch_that_was_committed_by_hand),
        TEST (a_late_prepare_that_was_committed_by_hand_is_not_told_rolled_back),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
