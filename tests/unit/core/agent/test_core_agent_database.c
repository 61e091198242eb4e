/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's hold on a database: its lock, its leader, the sweep, and the sessions of applications. */
#include "agent_rig.h"
#include "core/protocol/numbers.h"
#include "../../test.h"

static marker_t s_marker (uint64_t n, marker_kind_t kind)
{
    return (marker_t){.session = RIG_SESSION, .n = n, .token = 0x70ce, .letter = 'p', .kind = (uint8_t) kind};
}

/* Returns the leader's order to sweep one marker, up to this slot. */
static msg_t s_order (const rig_t *rig, rm_state_t rm_state, uint64_t slot, marker_t marker)
{
    msg_t order = rig_sweep (rig, rm_state);
    order.sweep.to = (cursor_t){.epoch = rig->epoch, .slot = slot, .gap = rig->cursor.gap};
    order.body = markers_pack (&marker, 1);
    return order;
}

static database_view_t s_view (const rig_t *rig)
{
    database_view_t view;
    agent_database (rig->agent, 0, &view);
    return view;
}

/* Lets a scan read these markers. */
static void s_read_markers (rig_t *rig, const marker_t *markers, uint32_t n, bool truncated)
{
    rig_event (rig, (agent_event_t){.type = AGENT_LOOK});
    rig_scan (rig, (scan_t){0});
    rig_drop_messages (rig);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_ACCEPTED));
    assert_true (rig_work (rig, WORK_SCAN)->read_markers);
    rig_scan (rig, (scan_t){.markers = markers, .n_markers = n, .truncated = truncated});
}

/* A session of the earlier attempt may hold the old lock on a former primary. */
static void each_attempt_takes_a_new_lock (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    uint64_t first = rig->lock;
    rig_pass (rig, 1000);
    rig_drop_messages (rig);
    rig_answer (rig, WORK_SCAN, WORK_LOST);
    const rm_entry_t *entry = &rig_expect (rig, MSG_AGENT_HELLO)->agent_hello.entries[0];
    assert_false (entry->up);
    assert_int_equal (entry->lock, 0);

    rig_scan (rig, (scan_t){0});
    assert_int_not_equal (rig->lock, first);
    assert_int_equal (rig_expect (rig, MSG_AGENT_HELLO)->agent_hello.entries[0].lock, rig->lock);
    msg_t late = rig_sweep (rig, RM_STATE_ACCEPTED);
    late.sweep.lock = first;
    rig_deliver (rig, late);
    assert_false (agent_rm_is_up (rig->agent, 0));
}

static void a_standby_keeps_waiting_for_the_lock (void **state)
{
    rig_t *rig = *state;
    rig_start (rig);
    for (int i = 0; i < 100; i++) {
        rig_done (rig, (work_done_t){
                           .op = WORK_RECOVER, .status = WORK_ERROR, .error = {TXC_ELOCKED, .text = "held"}});
        rig_pass (rig, 200);
    }
    assert_non_null (rig_work (rig, WORK_RECOVER));
}

static void a_failure_without_a_code_or_a_text_gets_a_general_reason (void **state)
{
    static const errinfo_t errors[] = {{.code = TXC_ERMFAIL}, {.code = TXC_OK, .text = "left over"}};
    rig_t *rig = *state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        rig_start (rig);
        rig_done (rig, (work_done_t){.op = WORK_RECOVER, .status = WORK_ERROR, .error = errors[i]});
        assert_string_equal (s_view (rig).last_error, txc_strerror (TXC_ERMFAIL));
    }
}

static void an_agent_that_is_not_chosen_gives_its_lock_up (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_STANDBY));
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    assert_null (rig_take (rig, MSG_VOTE));
    rig_pass (rig, 10000);
    rig_find (rig, &id);
    rig_find (rig, &id);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_STANDBY));
    rig_answer (rig, WORK_RELEASE, WORK_OK);
    assert_null (rig_view (rig, &id).state);
    assert_null (rig_work (rig, WORK_ROLLBACK));
}

static void a_standby_keeps_the_leaders_reason_until_it_is_chosen (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    errinfo_t error;
    error_set (&error, TXC_ECONFIG, "the name belongs to another database");
    msg_t sweep = rig_sweep (rig, RM_STATE_STANDBY);
    sweep.error = &error;
    rig_deliver (rig, sweep);
    database_view_t view;
    agent_database (rig->agent, 0, &view);
    assert_string_equal (view.last_error, error.text);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_CHECKING));
    agent_database (rig->agent, 0, &view);
    assert_string_equal (view.last_error, "");
}

/* The leader may only be logging its choice of this agent, and the database is not served meanwhile. */
static void a_new_standby_asks_the_leader_again_soon (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_pass (rig, 1000);
    rig_scan (rig, (scan_t){0});
    rig_drop_messages (rig);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_STANDBY));
    rig_pass (rig, 20);
    rig_expect (rig, MSG_SWEEP_REQUEST);
}

static void a_locked_table_of_markers_is_reported_until_it_is_free (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    work_done_t blocked = {.op = WORK_SWEEP, .status = WORK_ERROR, .is_blocked = true};
    error_set (&blocked.error, TXC_ERM, "maintenance has locked the table");
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)));
    rig_done (rig, blocked);
    assert_string_equal (s_view (rig).last_error, blocked.error.text);
    s_read_markers (rig, NULL, 0, false);
    assert_string_equal (s_view (rig).last_error, "");
}

static void only_the_leader_that_has_welcomed_the_agent_is_obeyed (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig->epoch.round++;
    rig_decide (rig, &id, true);
    assert_null (rig_work (rig, WORK_COMMIT));
    rig_expect (rig, MSG_AGENT_HELLO);
    rig_welcome (rig, 0);

    rig->epoch.round--;
    rig_welcome (rig, 0);
    rig_decide (rig, &id, false);
    assert_null (rig_work (rig, WORK_ROLLBACK));
    rig->epoch.round++;
    rig_decide (rig, &id, true);
    assert_non_null (rig_work (rig, WORK_COMMIT));
}

static void another_cluster_is_followed_only_after_a_silence (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    msg_t welcome = {.type = MSG_AGENT_WELCOME, .epoch = {1, 1}, .agent_welcome.cluster = RIG_CLUSTER + 1};
    agent_status_t status;
    rig_deliver (rig, welcome);
    agent_status (rig->agent, &status);
    assert_int_equal (status.cluster, RIG_CLUSTER);

    rig_pass (rig, 5000);
    rig_deliver (rig, welcome);
    agent_status (rig->agent, &status);
    assert_int_equal (status.cluster, RIG_CLUSTER + 1);
    assert_null (rig_view (rig, &id).state);
    assert_null (rig_work (rig, WORK_ROLLBACK));
}

/* Its markers are already deleted, so a second sweep would call them all lost. */
static void a_repeated_order_is_not_swept_again (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    msg_t order = s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)), again = order;
    blob_ref (order.body);
    rig_deliver (rig, order);
    assert_int_equal (markers_count (rig_work (rig, WORK_SWEEP)->body), 1);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    rig_deliver (rig, again);
    assert_null (rig_work (rig, WORK_SWEEP));
}

static void an_order_waits_for_a_running_scan (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_pass (rig, 1000);
    msg_t order = s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED));
    order.sweep.more = true;
    rig_deliver (rig, order);
    assert_null (rig_work (rig, WORK_SWEEP));
    rig_scan (rig, (scan_t){0});
    rig_drop_messages (rig);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_SWEEP_REQUEST)->sweep_request.cursor.slot, 9);
}

static void no_long_pause_follows_an_attempt_that_has_waited_for_a_time_out (void **state)
{
    rig_t *rig = *state;
    rig_start (rig);
    for (int i = 0; i < 3; i++) {
        rig_pass (rig, 2000);
        rig_answer (rig, WORK_RECOVER, WORK_LOST);
        rig_pass (rig, 50);
        assert_non_null (rig_work (rig, WORK_RECOVER));
    }
}

static void a_damaged_list_is_dropped (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_deliver (rig,
                 s_order (rig, RM_STATE_ACCEPTED, 9, (marker_t){.letter = '!', .kind = MARKER_COMMITTED}));
    assert_null (rig_work (rig, WORK_SWEEP));
}

static void the_markers_are_read_after_the_cursor_has_the_new_epoch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig->epoch.round++;
    rig_welcome (rig, 0);
    assert_int_equal (s_view (rig).rm_state, RM_STATE_CHECKING);
    assert_false (rig_expect (rig, MSG_SWEEP_REQUEST)->sweep_request.has_markers);
    rig_deliver (rig, s_order (rig, RM_STATE_CHECKING, 9, s_marker (1, MARKER_COMMITTED)));
    assert_null (rig_work (rig, WORK_SCAN));
    rig_answer (rig, WORK_SWEEP, WORK_OK);

    marker_t markers[] = {s_marker (2, MARKER_COMMITTED), s_marker (1, MARKER_LOST)};
    rig_scan (rig, (scan_t){.markers = markers, .n_markers = 2});
    const msg_t *request = rig_expect (rig, MSG_SWEEP_REQUEST);
    assert_true (request->sweep_request.has_markers);
    assert_int_equal (request->sweep_request.cursor.epoch.round, rig->epoch.round);
    assert_int_equal (markers_count (request->body), 1);
    assert_int_equal (markers_at (s_view (rig).lost, 0).n, 1);
}

static void an_incomplete_list_of_commits_is_not_sent (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    marker_t markers[] = {s_marker (2, MARKER_COMMITTED), s_marker (1, MARKER_LOST)};
    s_read_markers (rig, markers, 1, true);
    assert_false (rig_expect (rig, MSG_SWEEP_REQUEST)->sweep_request.has_markers);
    s_read_markers (rig, markers, 2, true);
    assert_true (rig_expect (rig, MSG_SWEEP_REQUEST)->sweep_request.has_markers);
}

static void a_listed_commit_that_is_prepared_again_is_committed (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    rig_deliver (rig, s_order (rig, RM_STATE_CHECKING, 9, s_marker (id.gtrid.n, MARKER_UNLOGGED)));
    assert_null (rig_work (rig, WORK_COMMIT));
    assert_null (rig_work (rig, WORK_SWEEP)->body);
    rig_answer (rig, WORK_SWEEP, WORK_RETRY);

    rig_deliver (rig, s_order (rig, RM_STATE_CHECKING, 9, s_marker (id.gtrid.n, MARKER_COMMITTED)));
    assert_non_null (rig_work (rig, WORK_COMMIT));
}

/* The answer that has explained the marker is lost. */
static void commits_that_have_questioned_the_log_are_not_listed_afterwards (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    msg_t order = s_order (rig, RM_STATE_QUESTIONED, 9, s_marker (1, MARKER_UNLOGGED));
    order.sweep.has_markers = true;
    rig_deliver (rig, order);
    assert_int_equal (markers_count (s_view (rig).unlogged), 1);

    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (2, MARKER_COMMITTED)));
    assert_int_equal (markers_count (s_view (rig).unlogged), 0);
}

static void a_database_that_rejects_the_log_is_neither_swept_nor_served (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    errinfo_t error = {.code = TXC_ELOGLOSS, .text = "see txctl accept-log"};
    msg_t order = s_order (rig, RM_STATE_REJECTED, 9, s_marker (1, MARKER_COMMITTED));
    order.error = &error;
    rig_deliver (rig, order);
    assert_null (rig_work (rig, WORK_SWEEP));
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_exec (rig, &id, false));
    const msg_t *reply = rig_expect (rig, MSG_EXEC_REPLY);
    assert_int_equal (reply->exec_reply.code, TXC_ELOGLOSS);
    assert_string_equal (reply->error->text, error.text);
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_ENOTREADY);

    rig_deliver (rig, rig_sweep (rig, RM_STATE_ACCEPTED));
    assert_string_equal (s_view (rig).last_error, "");
    rig_active (rig, MODE_2PC);
}

static void a_repair_deletes_the_shown_markers_in_parts (void **state)
{
    rig_t *rig = *state;
    rig->cursor = (cursor_t){.epoch = rig->epoch, .slot = 10, .gap = true};
    rig_serve (rig);
    static marker_t lost[SWEEP_MAX + 1];
    for (uint64_t i = 0; i <= SWEEP_MAX; i++)
        lost[i] = s_marker (i + 1, MARKER_LOST);
    s_read_markers (rig, lost, SWEEP_MAX + 1, false);
    msg_t judged = rig_sweep (rig, RM_STATE_ACCEPTED);
    judged.sweep.has_markers = true;
    rig_deliver (rig, judged);

    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_OK);
    assert_int_equal (markers_count (rig_work (rig, WORK_SWEEP)->body), SWEEP_MAX);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    marker_t last = markers_at (rig_work (rig, WORK_SWEEP)->body, 0);
    assert_int_equal (last.n, SWEEP_MAX + 1);
    assert_int_equal (last.kind, MARKER_REPAIRED);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    assert_false (rig->cursor.gap);
    assert_int_equal (rig->cursor.slot, 10);
}

static void a_repair_keeps_the_lost_commits_that_did_not_fit_into_the_list (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    static marker_t lost[LOST_LISTED_MAX + 1];
    for (uint64_t i = 0; i <= LOST_LISTED_MAX; i++)
        lost[i] = s_marker (i + 1, MARKER_LOST);
    s_read_markers (rig, lost, LOST_LISTED_MAX + 1, false);

    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_OK);
    size_t deleted = 0;
    while (rig_work (rig, WORK_SWEEP)) {
        deleted += markers_count (rig_work (rig, WORK_SWEEP)->body);
        rig_answer (rig, WORK_SWEEP, WORK_OK);
    }
    assert_int_equal (deleted, LOST_LISTED_MAX);
}

static void a_new_gap_is_not_repaired_before_its_markers_were_judged (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    msg_t order = s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED));
    order.sweep.to.gap = true;
    rig_deliver (rig, order);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    assert_true (s_view (rig).cursor.gap);
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_ENOTREADY);
}

static void without_markers_the_cursor_is_kept_in_memory (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)));
    assert_null (rig_work (rig, WORK_SWEEP));
    rig_scan (rig, (scan_t){0});
    assert_int_equal (s_view (rig).cursor.slot, 9);
}

/* Another copy of the database can have a committed branch prepared.  The cursor in the agent's memory does
 * not go back with it, so the leader must not conclude from this cursor that the branch was never committed.
 */
static void without_markers_the_cursor_proves_no_rollback (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)));
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->inquiry.swept_slot, 0);
}

static void an_open_enlisted_branch_ends_with_its_application (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    marker_t open = s_marker (1, MARKER_OPEN);
    rig_scan (rig, (scan_t){.open = &open, .n_open = 1});
    rig_drop_messages (rig);
    rig_pass (rig, 1000);
    assert_int_equal (numbers_at (rig_expect (rig, MSG_AGENT_HELLO)->body, 0), RIG_SESSION);
    rig_welcome (rig, 0);
    assert_null (rig_work (rig, WORK_END_SESSION));
    rig_welcome (rig, RIG_SESSION);
    work_t work = rig_take_work (rig, WORK_END_SESSION);
    assert_int_equal (work.id.token, open.token);
    assert_false (work.prepared);
}

static void a_late_answer_spares_a_newer_enlisted_branch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    marker_t open = s_marker (1, MARKER_OPEN);
    rig_pass (rig, 1);
    rig_scan (rig, (scan_t){.open = &open, .n_open = 1});
    rig_welcome (rig, RIG_SESSION);
    assert_null (rig_work (rig, WORK_END_SESSION));

    rig_pass (rig, 1000);
    rig_welcome (rig, RIG_SESSION);
    assert_non_null (rig_work (rig, WORK_END_SESSION));
}

static void the_leader_is_asked_about_an_old_enlisted_branch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    marker_t open = s_marker (1, MARKER_OPEN);
    for (int i = 0; i < 11; i++)
        rig_scan (rig, (scan_t){.open = &open, .n_open = 1});
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->token, open.token);
    assert_null (rig_take (rig, MSG_INQUIRY));
}

static void heartbeats_take_turns_with_many_sessions (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    static marker_t open[SESSIONS_NAMED + 10];
    for (uint64_t i = 0; i < SESSIONS_NAMED + 10; i++)
        open[i] = (marker_t){.session = i + 1, .n = 1, .token = i + 1, .letter = 'p', .kind = MARKER_OPEN};
    rig_scan (rig, (scan_t){.open = open, .n_open = SESSIONS_NAMED + 10});
    rig_drop_messages (rig);
    rig_pass (rig, 3000);
    assert_int_equal (numbers_at (rig_expect (rig, MSG_AGENT_HELLO)->body, 0), 1);
    assert_int_equal (numbers_at (rig_expect (rig, MSG_AGENT_HELLO)->body, SESSIONS_NAMED - 1),
                      SESSIONS_NAMED + 10);
    assert_int_equal (numbers_at (rig_expect (rig, MSG_AGENT_HELLO)->body, 0), 1);
}

static void waits_of_enlisted_branches_are_reported_and_withdrawn (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    wait_pair_t pair = {rig_id (rig, MODE_2PC), rig_id (rig, MODE_2PC)};
    rig_done (rig, (work_done_t){.op = WORK_LOCK_WAITS, .body = blob_new (&pair, sizeof pair)});
    assert_int_equal (rig_expect (rig, MSG_LOCK_WAITS)->lock_waits.n_waits, 1);

    msg_t deadlock = rig_about (rig, MSG_DEADLOCK, &pair.waiter);
    deadlock.deadlock.waits = true;
    rig_deliver (rig, deadlock);
    assert_int_equal (rig_take_work (rig, WORK_END_SESSION).id.gtrid.n, pair.waiter.gtrid.n);
    rig_pass (rig, 1000);
    assert_int_equal (rig_expect (rig, MSG_LOCK_WAITS)->lock_waits.n_waits, 0);
    assert_null (rig_take (rig, MSG_LOCK_WAITS));
}

static void a_slow_statement_makes_the_agent_ask_for_waits (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_answer (rig, WORK_LOCK_WAITS, WORK_OK);
    rig_pass (rig, 50);
    rig_active (rig, MODE_2PC);
    rig_pass (rig, 20);
    assert_null (rig_work (rig, WORK_LOCK_WAITS));

    branch_id_t slow = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_exec (rig, &slow, false));
    rig_pass (rig, 20);
    assert_non_null (rig_work (rig, WORK_LOCK_WAITS));
}

static void a_refusal_or_a_welcome_without_a_cluster_changes_nothing (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_pass (rig, 5000); /* After this silence the agent would follow another cluster. */
    msg_t welcome = {.type = MSG_AGENT_WELCOME, .epoch = {rig->epoch.round + 1, 1}};
    rig_deliver (rig, welcome);
    welcome.agent_welcome.cluster = RIG_CLUSTER;
    welcome.agent_welcome.code = TXC_ELOCKED;
    rig_deliver (rig, welcome);
    agent_status_t status;
    agent_status (rig->agent, &status);
    assert_int_equal (status.cluster, RIG_CLUSTER);
    assert_int_equal (status.epoch.round, rig->epoch.round);
}

/* --- a copy that may lack commits ---------------------------------------------------------------- */

/* Starts an agent whose scans read this, up to its first request for a sweep. */
static void s_attach (rig_t *rig, scan_t scan)
{
    rig_start (rig);
    rig_welcome (rig, 0);
    rig_scan (rig, scan);
    assert_true (rig_work (rig, WORK_SCAN)->reads_hold);
    rig_scan (rig, scan);
}

/* Returns the code with which the agent refuses a new branch, or TXC_OK. */
static int s_begin (rig_t *rig)
{
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_drop_messages (rig);
    rig_deliver (rig, rig_exec (rig, &id, false));
    const msg_t *refusal = rig_take (rig, MSG_EXEC_REPLY);
    return refusal ? refusal->exec_reply.code : TXC_OK;
}

static void s_check (rig_t *rig, marker_kind_t kind, work_done_t done)
{
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, rig->cursor.slot + 9, s_marker (1, kind)));
    done.op = WORK_VERIFY;
    rig_done (rig, done);
}

static void a_copy_takes_no_branch_before_it_is_checked (void **state)
{
    rig_t *rig = *state;
    s_attach (rig, (scan_t){});
    assert_true (rig_expect (rig, MSG_SWEEP_REQUEST)->sweep_request.verifies);
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_EXPECTED)));
    assert_int_equal (s_begin (rig), TXC_ENOTREADY);
    rig_answer (rig, WORK_VERIFY, WORK_OK);
    assert_int_equal (s_begin (rig), TXC_OK);
    assert_null (rig_work (rig, WORK_SWEEP)->body);
}

static void the_hold_is_stored_before_the_cursor_moves (void **state)
{
    rig_t *rig = *state;
    s_attach (rig, (scan_t){});
    s_check (rig, MARKER_COMMITTED, (work_done_t){.copy = COPY_LACKS_COMMIT});
    rig_done (rig, (work_done_t){.op = WORK_HOLD, .status = WORK_RETRY, .is_blocked = true});
    assert_null (rig_work (rig, WORK_SWEEP));
    assert_int_equal (s_begin (rig), TXC_ECONFIG);

    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)));
    assert_true (rig_work (rig, WORK_HOLD)->to.gap);
    rig_answer (rig, WORK_HOLD, WORK_OK);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    assert_int_equal (s_begin (rig), TXC_ECONFIG);
}

static void a_held_copy_ends_its_branches_and_waits_for_consent (void **state)
{
    rig_t *rig = *state;
    s_attach (rig, (scan_t){.hold.gap = true});
    rig_deliver (rig, rig_sweep (rig, RM_STATE_ACCEPTED));
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    rig_decide (rig, &id, true);
    assert_non_null (rig_work (rig, WORK_COMMIT));
    assert_int_equal (s_begin (rig), TXC_ECONFIG);

    rig_deliver (rig, rig_sweep (rig, RM_STATE_STANDBY));
    msg_t consent = s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (7, MARKER_COMMITTED));
    consent.sweep.is_accepted = true;
    rig_deliver (rig, consent);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    assert_int_equal (s_begin (rig), TXC_ENOTREADY);
    assert_true (cursor_equal (&rig_work (rig, WORK_HOLD)->to, &rig->cursor));
    rig_answer (rig, WORK_HOLD, WORK_OK);
    assert_int_equal (s_begin (rig), TXC_OK);
}

static void a_missing_vote_only_delays_new_branches (void **state)
{
    rig_t *rig = *state;
    s_attach (rig, (scan_t){});
    s_check (rig, MARKER_VOTED, (work_done_t){.copy = COPY_LACKS_VOTE});
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    rig_scan (rig, (scan_t){});
    assert_int_equal (s_begin (rig), TXC_ENOTREADY);
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_ENOTREADY);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_ACCEPTED));
    assert_int_equal (s_begin (rig), TXC_OK);
}

static void maintenance_stops_no_reader_unless_the_copy_is_held (void **state)
{
    rig_t *rig = *state;
    const work_done_t blocked = {.op = WORK_SWEEP, .status = WORK_RETRY, .is_blocked = true};
    s_attach (rig, (scan_t){});
    s_check (rig, MARKER_COMMITTED, blocked);
    assert_int_equal (s_begin (rig), TXC_OK);
    s_check (rig, MARKER_COMMITTED, (work_done_t){.copy = COPY_LACKS_COMMIT});
    assert_int_equal (s_begin (rig), TXC_ECONFIG);

    s_attach (rig, (scan_t){.hold.gap = true});
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)));
    rig_done (rig, blocked);
    assert_int_equal (s_begin (rig), TXC_ECONFIG);
}

static void a_rejected_order_verifies_nothing (void **state)
{
    rig_t *rig = *state;
    s_attach (rig, (scan_t){});
    rig_deliver (rig, rig_sweep (rig, RM_STATE_REJECTED));
    assert_false (s_view (rig).is_verified);
}

static void each_new_gap_needs_consent (void **state)
{
    rig_t *rig = *state;
    rig->cursor = (cursor_t){.epoch = rig->epoch, .slot = 10, .gap = true};
    s_attach (rig, (scan_t){});
    msg_t order = rig_sweep (rig, RM_STATE_ACCEPTED);
    order.sweep.has_forgotten = true;
    rig_deliver (rig, order);
    assert_true (rig_work (rig, WORK_HOLD)->to.gap);
}

static void accepted_failovers_need_no_consent (void **state)
{
    rig_t *rig = *state;
    s_attach (rig, (scan_t){.hold.gap = true, .may_split = true});
    rig_deliver (rig, s_order (rig, RM_STATE_ACCEPTED, 9, s_marker (1, MARKER_COMMITTED)));
    assert_null (rig_work (rig, WORK_VERIFY));
    assert_int_equal (s_begin (rig), TXC_OK);
}

static void a_foreign_cursor_costs_the_lock (void **state)
{
    rig_t *rig = *state;
    rig->cursor = (cursor_t){.epoch = rig->epoch, .slot = 10};
    rig_serve (rig);
    rig->cursor.slot = 5;
    rig_scan (rig, (scan_t){});
    assert_int_equal (s_begin (rig), TXC_ENOTREADY);
    rig_answer (rig, WORK_RELEASE, WORK_OK);
    rig_pass (rig, 50);
    assert_true (rig_work (rig, WORK_RECOVER)->reads_hold);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, rig_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_copy_takes_no_branch_before_it_is_checked),
        TEST (the_hold_is_stored_before_the_cursor_moves),
        TEST (a_held_copy_ends_its_branches_and_waits_for_consent),
        TEST (a_missing_vote_only_delays_new_branches),
        TEST (maintenance_stops_no_reader_unless_the_copy_is_held),
        TEST (a_rejected_order_verifies_nothing),
        TEST (each_new_gap_needs_consent),
        TEST (accepted_failovers_need_no_consent),
        TEST (a_foreign_cursor_costs_the_lock),
        TEST (each_attempt_takes_a_new_lock),
        TEST (a_standby_keeps_waiting_for_the_lock),
        TEST (a_failure_without_a_code_or_a_text_gets_a_general_reason),
        TEST (an_agent_that_is_not_chosen_gives_its_lock_up),
        TEST (a_standby_keeps_the_leaders_reason_until_it_is_chosen),
        TEST (a_new_standby_asks_the_leader_again_soon),
        TEST (a_locked_table_of_markers_is_reported_until_it_is_free),
        TEST (only_the_leader_that_has_welcomed_the_agent_is_obeyed),
        TEST (another_cluster_is_followed_only_after_a_silence),
        TEST (a_repeated_order_is_not_swept_again),
        TEST (an_order_waits_for_a_running_scan),
        TEST (no_long_pause_follows_an_attempt_that_has_waited_for_a_time_out),
        TEST (a_damaged_list_is_dropped),
        TEST (the_markers_are_read_after_the_cursor_has_the_new_epoch),
        TEST (an_incomplete_list_of_commits_is_not_sent),
        TEST (a_listed_commit_that_is_prepared_again_is_committed),
        TEST (commits_that_have_questioned_the_log_are_not_listed_afterwards),
        TEST (a_database_that_rejects_the_log_is_neither_swept_nor_served),
        TEST (a_repair_deletes_the_shown_markers_in_parts),
        TEST (a_repair_keeps_the_lost_commits_that_did_not_fit_into_the_list),
        TEST (a_new_gap_is_not_repaired_before_its_markers_were_judged),
        TEST (without_markers_the_cursor_is_kept_in_memory),
        TEST (without_markers_the_cursor_proves_no_rollback),
        TEST (an_open_enlisted_branch_ends_with_its_application),
        TEST (a_late_answer_spares_a_newer_enlisted_branch),
        TEST (the_leader_is_asked_about_an_old_enlisted_branch),
        TEST (heartbeats_take_turns_with_many_sessions),
        TEST (waits_of_enlisted_branches_are_reported_and_withdrawn),
        TEST (a_slow_statement_makes_the_agent_ask_for_waits),
        TEST (a_refusal_or_a_welcome_without_a_cluster_changes_nothing),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
