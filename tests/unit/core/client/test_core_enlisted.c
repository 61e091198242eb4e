/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The application's side of enlisted branches, of lost one-phase answers, of
 * the window, and of changes in the directory.
 */
#include "../../test.h"

#include "app_rig.h"
#include "base/mem.h"
#include "core/branch/script.h"

/* --- the scripts: each has one step, and the test chooses its result */

static work_done_t s_results[RMS];
static bool s_probably_reads[RMS];

static int s_rm_of (const script_t *script)
{
    return strcmp (script->rm, app_rms[PG]) == 0 ? PG : MY;
}

void __wrap_script_pg (script_t *self, const txc_sql_reply_t *reply);
void __wrap_script_pg (script_t *self, const txc_sql_reply_t *reply)
{
    if (!reply) {
        script_step (self, 1);
        return;
    }
    self->done = s_results[s_rm_of (self)];
    self->turn = TURN_RESULT;
    self->is_reusable = true;
}

bool __wrap_script_probably_reads (const script_t *self);
bool __wrap_script_probably_reads (const script_t *self)
{
    return s_probably_reads[s_rm_of (self)];
}

/* --- the caller */

static script_t s_connections[RMS]; /* of the latest transaction */

static const script_t *s_script (int rm)
{
    return &s_connections[rm];
}

/* Returns the script whose step the core has returned, or WORK_NONE. */
static int s_work (int rm)
{
    return s_connections[rm].turn == TURN_STEP ? s_script (rm)->op : WORK_NONE;
}

/* Answers a step, and so ends its script.  Returns the call, which continues the enlist or the end. */
static unsigned s_report (app_t *self, int rm, work_done_t done)
{
    assert_int_equal (s_work (rm), done.op);
    s_results[rm] = done;
    s_connections[rm].turn = TURN_REPLY;
    app_end (self, OP_REPLIES);
    return self->end;
}

/* The core must have returned a step of this script.  The caller runs it, with this result. */
static void s_run (app_t *self, int rm, work_op_t op, work_status_t status)
{
    s_report (
        self, rm,
        (work_done_t){
            .op = (uint8_t) op, .status = (uint8_t) status, .marked = true, .lock = s_script (rm)->lock});
}

static unsigned s_start_enlist_on (app_t *self, script_t *script, const char *rm)
{
    script_init (script, rm, &(txc_connection_t){.dialect = TXC_DIALECT_POSTGRESQL});
    return app_start (self, (client_event_t){.op = OP_ENLIST, .enlist.script = script});
}

static unsigned s_start_enlist (app_t *self, int rm)
{
    s_probably_reads[rm] = false;
    return s_start_enlist_on (self, &s_connections[rm], app_rms[rm]);
}

static void s_enlist (app_t *self, int rm)
{
    assert_int_equal (self->codes[s_start_enlist (self, rm)], CLIENT_STEPS);
    s_run (self, rm, WORK_EXEC, WORK_OK);
    assert_int_equal (app_told (self), TXC_OK);
}

/* The beginning finds that the agent's lock is not held.  Returns the call that waits for another lock. */
static unsigned s_find_no_lock (app_t *self, int rm)
{
    return s_report (self, rm,
                     (work_done_t){.op = SCRIPT_BEGIN, .status = WORK_ERROR, .error.code = TXC_ENOTREADY});
}

/* Enlists both branches, and prepares them with these results.  Returns what the commit has answered then. */
static int s_prepare (app_t *self, work_status_t pg, work_status_t my)
{
    s_enlist (self, PG);
    s_enlist (self, MY);
    assert_int_equal (app_end (self, OP_COMMIT), CLIENT_STEPS);
    s_run (self, PG, WORK_PREPARE, pg);
    s_run (self, MY, WORK_PREPARE, my);
    return app_told (self);
}

/* --- the leader and the agents */

static void s_answer (app_t *self, msg_type_t type, int code)
{
    app_hear (self, (msg_t){.type = (uint8_t) type,
                            .epoch = self->epoch,
                            .gtrid = client_gtrid (self->session, self->tx),
                            .outcome.code = code});
}

static msg_t s_from_agent (const app_t *self, msg_type_t type, int rm, uint64_t token)
{
    msg_t message = {.type = (uint8_t) type,
                     .epoch = self->epoch,
                     .gtrid = client_gtrid (self->session, self->tx),
                     .token = token};
    copy_text (message.rm, sizeof message.rm, app_rms[rm]);
    return message;
}

static void s_branch_ended (app_t *self, int rm, uint64_t token, int code, bool unmarked)
{
    msg_t message = s_from_agent (self, MSG_BRANCH_ENDED, rm, token);
    message.branch_ended.code = code;
    message.branch_ended.unmarked = unmarked;
    app_hear (self, message);
}

static uint64_t s_token (const app_t *self, int rm)
{
    return client_token (self->session, self->tx, app_rms[rm]);
}

/* Returns the library's latest report of this branch's end. */
static const msg_t *s_last_report (const app_t *self, int rm)
{
    for (unsigned i = self->n_sent; i-- > 0;)
        if (self->sent[i]->type == MSG_ENLISTED_DONE && strcmp (self->sent[i]->rm, app_rms[rm]) == 0)
            return self->sent[i];
    fail_msg ("%s was not reported", app_rms[rm]);
    abort();
}

static msg_t s_alive (const app_t *self, uint64_t probe)
{
    return (msg_t){
        .type = MSG_SESSION_ALIVE,
        .epoch = self->epoch,
        .session_alive = {
            .session = SESSION, .cluster = CLUSTER, .low = 1, .directory = self->version, .probe = probe}};
}

static unsigned s_start_statement (app_t *self, int rm, uint32_t flags)
{
    return app_start (self,
                      (client_event_t){.op = OP_EXEC, .set = one_statement (app_rms[rm], flags & FLAG_LAST)});
}

/* Answers the latest statement. */
static void s_reply (app_t *self, int rm, uint64_t token, int code, vote_t vote)
{
    const msg_t *exec = app_last (self, MSG_EXEC);
    msg_t reply = s_from_agent (self, MSG_EXEC_REPLY, rm, token);
    reply.exec_reply.seq = exec->exec.seq;
    reply.exec_reply.code = code;
    reply.exec_reply.vote = (uint8_t) vote;
    reply.exec_reply.marked = true;
    reply.exec_reply.lock = self->entries[rm].lock;
    app_hear (self, reply);
}

static void s_assert_ref (const branch_ref_t *ref, vote_t vote, bool owned)
{
    assert_int_equal (ref->vote, vote);
    assert_int_equal (ref->with_library, owned);
}

/* --- enlisting ------------------------------------------------------------------------ */

static void enlisting_needs_no_message (void **state)
{
    app_t *app = *state;
    s_enlist (app, MY);
    assert_int_not_equal (s_script (MY)->key.token, 0);
    assert_int_equal (s_script (MY)->lock, 12);
    assert_int_equal (s_script (MY)->database, 22);
    assert_true (s_script (MY)->markers);
    assert_int_equal (s_script (MY)->left_ms, TIMEOUT_MS);
    assert_int_equal (app->n_sent, 0);
}

/* The operation was refused, so the transaction can only be rolled back.  Begins the next transaction. */
static void s_assert_refused (app_t *self, unsigned operation)
{
    assert_int_equal (self->codes[operation], TXC_EPROTO);
    assert_true (client_report (self->session, self->tx).is_rollback_only);
    app_begin (self, (client_event_t){0});
}

static void a_branch_has_one_way_to_run_statements (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_assert_refused (app, s_start_enlist_on (app, &(script_t){}, app_rms[PG]));
    s_enlist (app, PG);
    s_assert_refused (app, s_start_statement (app, PG, 0));
    s_start_statement (app, MY, 0);
    s_assert_refused (app, s_start_enlist (app, MY));
}

static void only_two_phase_commit_allows_enlisting (void **state)
{
    app_t *app = *state;
    app_begin (app, (client_event_t){.mode = MODE_3PC});
    assert_int_equal (app->codes[s_start_enlist (app, PG)], TXC_EMODE);
}

static void enlisting_waits_until_the_database_is_served (void **state)
{
    app_t *app = *state;
    app->entries[PG].up = false;
    app->entries[PG].code = TXC_ENOTREADY;
    app_send_directory (app);
    unsigned enlist = s_start_enlist (app, PG);
    app_send_directory (app);
    app_forget_sent (app);
    app_pass (app, 5000);
    assert_true (app_count (app, MSG_DIRECTORY) > 0);
    app_send_directory (app);
    assert_int_equal (app->codes[enlist], TXC_PENDING);
    assert_int_equal (app_end (app, OP_COMMIT), TXC_EPROTO);
    app->entries[PG].up = true;
    app_send_directory (app);
    assert_int_equal (app->codes[enlist], CLIENT_STEPS);
}

static void a_commit_waits_for_the_successor_of_its_agent (void **state)
{
    app_t *app = *state;
    rm_entry_t *entry = &app->entries[PG];
    entry->incarnation = 7;
    app_send_directory (app);
    s_enlist (app, PG);
    s_enlist (app, MY);

    entry->up = false;
    entry->code = TXC_ENOTREADY;
    entry->left = 7;
    app_send_directory (app);
    assert_int_equal (app_end (app, OP_COMMIT), TXC_PENDING);

    entry->up = true;
    entry->code = TXC_OK;
    entry->incarnation = 8;
    app_send_directory (app);
    assert_int_equal (app_told (app), CLIENT_STEPS);
}

static void a_connection_counts_as_held_since_its_first_statement_was_sent (void **state)
{
    app_t *app = *state;
    s_start_statement (app, PG, 0);
    app_pass (app, 200);
    s_reply (app, PG, 31, TXC_OK, VOTE_NONE);
    app_pass (app, 100);
    s_start_statement (app, MY, 0);
    assert_in_range (app_last (app, MSG_EXEC)->exec.held_ms, 300, 400); /* with the time for the transit */
}

static void enlisting_waits_at_most_until_the_time_out (void **state)
{
    app_t *app = *state;
    app->entries[PG].up = false;
    app_send_directory (app);
    unsigned enlist = s_start_enlist (app, PG);
    app_pass (app, TIMEOUT_MS);
    assert_int_equal (app->codes[enlist], TXC_ETIMEDOUT);
    assert_int_equal (app_end (app, OP_COMMIT), TXC_ROLLED_BACK);
}

static void enlisting_does_not_wait_for_an_operator (void **state)
{
    app_t *app = *state;
    static const int codes[] = {TXC_ELOGLOSS, TXC_ECONFIG, TXC_EMODE, TXC_EPERM};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        rm_entry_t *entry = &app->entries[PG];
        entry->last_resource = codes[i] == TXC_EMODE;
        entry->ends_sessions = codes[i] != TXC_EPERM;
        entry->up = entry->last_resource || !entry->ends_sessions;
        entry->code = entry->up ? TXC_OK : codes[i];
        app_send_directory (app);
        app_begin (app, (client_event_t){0});
        unsigned enlist = s_start_enlist (app, PG);
        app_send_directory (app);
        assert_int_equal (app->codes[enlist], codes[i]);
        assert_string_equal (app->errors[enlist].rm, "bank_pg");
    }
    app_begin (app, (client_event_t){0});
    unsigned enlist = s_start_enlist_on (app, &s_connections[PG], "nowhere");
    app_send_directory (app);
    assert_int_equal (app->codes[enlist], TXC_ENORM);
}

static void a_cancel_ends_an_enlist_that_waits (void **state)
{
    app_t *app = *state;
    app->entries[PG].up = false;
    app_send_directory (app);
    unsigned enlist = s_start_enlist (app, PG);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_CANCEL}), TXC_OK);
    assert_int_equal (app->codes[enlist], TXC_ECANCELED);
    assert_int_equal (app_end (app, OP_COMMIT), TXC_ROLLED_BACK);
}

static void a_lock_that_was_not_held_is_not_tried_again (void **state)
{
    app_t *app = *state;
    s_start_enlist (app, PG);
    uint64_t token = s_token (app, PG);
    unsigned again = s_find_no_lock (app, PG);
    assert_int_equal (app_count (app, MSG_DIRECTORY), 1);
    app_send_directory (app);
    assert_int_equal (app->codes[again], TXC_PENDING);
    app->entries[PG].lock = 13;
    app_send_directory (app);
    assert_int_equal (app->codes[again], CLIENT_STEPS);
    assert_int_equal (s_script (PG)->lock, 13);
    assert_int_equal (s_token (app, PG), token);
}

/* The session runs in another thread, so a directory can arrive before the caller runs the step. */
static void a_branch_begins_with_the_facts_that_opened_it (void **state)
{
    app_t *app = *state;
    s_start_enlist (app, PG);
    app->entries[PG] = (rm_entry_t){.rm = "bank_pg"};
    app_send_directory (app);
    assert_int_equal (s_script (PG)->lock, 11);
    assert_int_equal (s_script (PG)->database, 21);
    assert_true (s_script (PG)->markers);
    unsigned again = s_find_no_lock (app, PG);
    assert_int_equal (app->codes[again], TXC_PENDING);
}

static void a_connection_to_a_clone_does_not_wait_for_the_time_out (void **state)
{
    app_t *app = *state;
    s_start_enlist (app, PG);
    unsigned again = s_find_no_lock (app, PG);
    app_pass (app, 3000);
    assert_int_equal (app->codes[again], TXC_PENDING); /* only a new directory proves that the lock is held */
    app_send_directory (app);
    assert_int_equal (app->codes[again], TXC_ERMFAIL);
    assert_true (client_report (app->session, app->tx).is_rollback_only);
}

static void the_lock_of_a_dead_agent_does_not_prove_a_clone (void **state)
{
    app_t *app = *state;
    s_start_enlist (app, PG);
    unsigned again = s_find_no_lock (app, PG);
    app_pass (app, 4000);
    app->entries[PG].age_ms = 4000;
    app_send_directory (app);
    assert_int_equal (app->codes[again], TXC_PENDING);
    app->entries[PG].lock = 13;
    app_send_directory (app);
    assert_int_equal (app->codes[again], CLIENT_STEPS);
}

static void a_branch_that_could_not_begin_dooms_the_transaction (void **state)
{
    app_t *app = *state;
    s_start_enlist (app, PG);
    work_done_t done = {.op = WORK_EXEC, .status = WORK_ERROR, .error.code = TXC_EPERM};
    s_report (app, PG, done);
    assert_int_equal (app_told (app), TXC_EPERM);
    assert_int_equal (app_end (app, OP_COMMIT), TXC_ROLLED_BACK);
    assert_int_equal (app->errors[app->end].code, TXC_EPERM);
    assert_int_equal (app->n_sent, 0);
}

/* The first script must not lead to further work while the other one runs. */
static void a_round_ends_when_all_its_scripts_are_over (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_enlist (app, MY);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    s_run (app, PG, WORK_PREPARE, WORK_ROLLED_BACK);
    assert_int_equal (app_told (app), CLIENT_STEPS);
    assert_int_equal (s_work (PG), WORK_NONE);
    s_run (app, MY, WORK_PREPARE, WORK_OK);
    assert_int_equal (s_work (MY), WORK_ROLLBACK);
}

static void a_commit_that_has_stopped_waiting_continues_with_the_same_steps (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_STOP_WAITING, .rm = app_rms[PG]}), TXC_UNKNOWN);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    s_run (app, PG, WORK_COMMIT_ONE_PHASE, WORK_OK);
    assert_int_equal (app_told (app), TXC_OK);
}

/* --- two-phase commit ------------------------------------------------------------------- */

static void the_library_prepares_votes_and_commits (void **state)
{
    app_t *app = *state;
    assert_int_equal (s_prepare (app, WORK_OK, WORK_OK), TXC_PENDING);
    assert_int_equal (app->n_sent, 1);
    const branch_ref_t *refs = app_last (app, MSG_COMMIT)->commit.branches;
    for (int rm = 0; rm < RMS; rm++) {
        s_assert_ref (&refs[rm], VOTE_YES, true);
        assert_true (refs[rm].marked);
        assert_int_equal (refs[rm].token, s_token (app, rm));
        assert_int_equal (s_work (rm), WORK_NONE);
    }
    s_answer (app, MSG_DECISION, TXC_OK);
    assert_int_equal (app_told (app), CLIENT_STEPS);
    assert_true (s_script (PG)->prepared);
    assert_int_equal (client_report (app->session, app->tx).unapplied.n, 2);
    s_run (app, PG, WORK_COMMIT, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_OK);
    assert_int_equal (app_told (app), TXC_OK);
    assert_int_equal (app->n_sent, 3);
    const msg_t *done = app_last (app, MSG_ENLISTED_DONE);
    assert_int_equal (done->route, ROUTE_LEADER);
    assert_int_equal (done->phase2_done.outcome, VOTE_YES);
    assert_true (done->may_wait);
}

/* A reader of a cut waits for these reports, and a repeated DECISION without `hurry` may be an older one. */
static void a_decision_with_hurry_makes_the_reports_prompt (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    app_hear (app, (msg_t){.type = MSG_DECISION,
                           .epoch = app->epoch,
                           .gtrid = client_gtrid (app->session, app->tx),
                           .outcome = {.code = TXC_OK, .hurry = true}});
    s_answer (app, MSG_DECISION, TXC_OK);
    app_forget_sent (app);
    for (int rm = 0; rm < RMS; rm++)
        s_run (app, rm, WORK_COMMIT, WORK_OK);
    assert_int_equal (app_count (app, MSG_ENLISTED_DONE), RMS);
    for (unsigned i = 0; i < app->n_sent; i++)
        assert_false (app->sent[i]->may_wait);
}

/* The agent may have moved to another server in between.  A vote under its new lock would count there. */
static void a_vote_does_not_name_a_lock_that_was_not_tested (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_enlist (app, MY);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    app->entries[PG].lock = app->entries[MY].lock = 13;
    app->epoch.round++;
    app_send_directory (app);
    s_report (app, PG, (work_done_t){.op = WORK_PREPARE, .status = WORK_OK, .lock = 13});
    s_report (app, MY, (work_done_t){.op = WORK_PREPARE, .status = WORK_OK, .lock = 12});
    const branch_ref_t *refs = app_last (app, MSG_COMMIT)->commit.branches;
    assert_int_equal (refs[PG].lock, 13);
    assert_int_equal (refs[MY].lock, 12);
    assert_false (refs[MY].marked);
    assert_int_equal (refs[MY].vote_epoch.round, 3); /* the new leader may have presumed a rollback */
}

/* The agent would vote yes for a branch whose owner still waits for a standby, and may undo it. */
static void the_leader_does_not_hear_of_a_prepare_that_is_running (void **state)
{
    app_t *app = *state;
    s_start_statement (app, MY, 0);
    s_reply (app, MY, 77, TXC_OK, VOTE_NONE);
    s_enlist (app, PG);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    app_pass (app, TIMEOUT_MS / 2);
    assert_int_equal (app_count (app, MSG_COMMIT), 0);
    s_run (app, PG, WORK_PREPARE, WORK_OK);
    assert_int_equal (app_count (app, MSG_COMMIT), 1);
}

static void a_no_rolls_the_other_branch_back_without_a_commit_request (void **state)
{
    app_t *app = *state;
    assert_int_equal (s_prepare (app, WORK_ROLLED_BACK, WORK_OK), CLIENT_STEPS);
    assert_true (s_script (MY)->prepared);
    assert_int_equal (app->n_sent, 0);
    s_run (app, MY, WORK_ROLLBACK, WORK_OK);
    const branch_ref_t *refs = app_last (app, MSG_ROLLBACK)->rollback.branches;
    s_assert_ref (&refs[PG], VOTE_NO, false);
    s_assert_ref (&refs[MY], VOTE_NO, false);
    assert_int_equal (app_told (app), TXC_PENDING);
    app_pass (app, 5000); /* the rollback is certain without the leader */
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    assert_int_equal (app_count (app, MSG_COMMIT), 0);
}

static void a_lost_prepare_is_left_to_the_agent (void **state)
{
    app_t *app = *state;
    assert_int_equal (s_prepare (app, WORK_LOST, WORK_OK), TXC_PENDING);
    s_assert_ref (&app_last (app, MSG_COMMIT)->commit.branches[PG], VOTE_NONE, false);
    s_answer (app, MSG_DECISION, TXC_OK);
    assert_int_equal (s_work (PG), WORK_NONE);
    s_run (app, MY, WORK_COMMIT, WORK_OK);
    assert_false (app_last (app, MSG_ENLISTED_DONE)->may_wait);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_answer (app, MSG_OUTCOME, TXC_OK);
    assert_int_equal (app_told (app), TXC_OK);
}

static void s_hear_committed (app_t *self, int rm)
{
    msg_t message = {.type = MSG_BRANCH_ENDED,
                     .gtrid = client_gtrid (self->session, self->tx),
                     .token = client_token (self->session, self->tx, app_rms[rm])};
    copy_text (message.rm, sizeof message.rm, app_rms[rm]);
    app_hear (self, message);
}

/* The report of one branch is no decision: a caller would commit another branch because of it. */
static void a_caller_can_see_the_progress_of_each_branch (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_enlist (app, MY);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    s_run (app, PG, WORK_PREPARE, WORK_LOST);
    s_run (app, MY, WORK_PREPARE, WORK_LOST);
    s_hear_committed (app, PG);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_answer (app, MSG_DECISION, TXC_OK);
    assert_int_equal (client_report (app->session, app->tx).unapplied.n, 1);
    assert_string_equal (client_report (app->session, app->tx).unapplied.all[0], app_rms[MY]);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_answer (app, MSG_OUTCOME, TXC_OK);
    assert_int_equal (app_told (app), TXC_OK);
}

static void a_read_only_branch_stays_open_until_the_outcome (void **state)
{
    app_t *app = *state;
    assert_int_equal (s_prepare (app, WORK_READ_ONLY, WORK_READ_ONLY), TXC_PENDING);
    const branch_ref_t *ref = &app_last (app, MSG_COMMIT)->commit.branches[PG];
    s_assert_ref (ref, VOTE_READ_ONLY, true);
    assert_false (ref->marked);
    s_answer (app, MSG_OUTCOME, TXC_OK);
    assert_false (s_script (PG)->prepared);
    s_run (app, PG, WORK_COMMIT, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_LOST);
    assert_int_equal (app_told (app), TXC_OK);
}

static void a_branch_that_was_rolled_back_votes_no_more (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_LOST);
    s_answer (app, MSG_DECISION, TXC_ROLLED_BACK);
    s_run (app, PG, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (app_last (app, MSG_ENLISTED_DONE)->phase2_done.outcome, VOTE_NO);
    app_pass (app, 1000);
    s_assert_ref (&app_last (app, MSG_COMMIT)->commit.branches[PG], VOTE_NO, false);
}

static void a_prepared_branch_is_not_rolled_back_by_the_time_out (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    app_pass (app, 2 * TIMEOUT_MS);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
    assert_int_equal (s_work (PG), WORK_NONE);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
    s_answer (app, MSG_DECISION, TXC_OK);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
}

static void a_prepared_branch_without_a_decision_is_left_to_the_agent (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_READ_ONLY);
    s_answer (app, MSG_OUTCOME, TXC_UNKNOWN);
    assert_int_equal (s_work (PG), WORK_NONE);
    s_run (app, MY, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
}

static void a_released_transaction_leaves_its_branches_to_the_agents (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_FORGET}), TXC_OK);
    app_pass (app, 1000);
    s_assert_ref (&app_last (app, MSG_COMMIT)->commit.branches[MY], VOTE_YES, false);
    app_begin (app, (client_event_t){0});
    s_enlist (app, PG);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_FORGET}), TXC_OK);
    s_assert_ref (&app_last (app, MSG_ROLLBACK)->rollback.branches[PG], VOTE_NONE, false);
}

/* --- branches that somebody else has ended ------------------------------------------------- */

static void s_commit_finds_nothing (app_t *app)
{
    s_prepare (app, WORK_OK, WORK_OK);
    s_answer (app, MSG_DECISION, TXC_OK);
    s_run (app, PG, WORK_COMMIT, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_ABSENT);
    const msg_t *done = s_last_report (app, MY);
    assert_int_equal (done->phase2_done.outcome, VOTE_NONE);
    assert_false (done->may_wait);
    assert_int_equal (app_told (app), TXC_PENDING);
}

static void a_branch_that_was_rolled_back_by_hand_is_not_told_ok (void **state)
{
    app_t *app = *state;
    s_commit_finds_nothing (app);
    s_answer (app, MSG_OUTCOME, TXC_MIXED);
    assert_int_equal (app_told (app), TXC_MIXED);
}

static void a_missing_branch_is_not_told_ok_with_the_decision_either (void **state)
{
    app_t *app = *state;
    app_begin (app, (client_event_t){.flags = FLAG_DECISION_LOGGED});
    s_commit_finds_nothing (app);
    app_pass (app, 1000);
    for (unsigned i = 0; i < app->n_sent; i++)
        assert_false (app->sent[i]->type == MSG_COMMIT && app->sent[i]->commit.decision_logged);
    assert_int_equal (app_told (app), TXC_PENDING);
}

static void the_decision_is_enough_after_a_lost_connection_if_the_caller_said_so (void **state)
{
    app_t *app = *state;
    app_begin (app, (client_event_t){.flags = FLAG_DECISION_LOGGED});
    s_prepare (app, WORK_OK, WORK_OK);
    s_answer (app, MSG_DECISION, TXC_OK);
    s_run (app, PG, WORK_COMMIT, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_LOST);
    assert_int_equal (app_told (app), TXC_OK);
    assert_string_equal (client_report (app->session, app->tx).unapplied.all[0], "bank_my");
}

static void a_branch_that_its_agent_has_committed_is_no_hazard (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    s_answer (app, MSG_OUTCOME, TXC_OK);
    s_run (app, PG, WORK_COMMIT, WORK_ABSENT);
    s_run (app, MY, WORK_COMMIT, WORK_LOST);
    assert_int_equal (app_told (app), TXC_OK);
}

/* The caller must wait for the report of a tear.  Confirms this report, and returns the caller's answer. */
static int s_confirm_tear (app_t *app, int told)
{
    assert_int_equal (told, TXC_PENDING);
    int reported = app_last (app, MSG_MIXED_REPORT)->mixed_report.is_hazard ? TXC_HAZARD : TXC_MIXED;
    s_answer (app, MSG_OUTCOME, reported);
    assert_int_equal (app_told (app), reported);
    return app_told (app);
}

/* The library commits PG, and does not find MY.  An agent has not found the branch `presumed`. */
static int s_commit_with_presumed (app_t *app, int presumed, bool is_late)
{
    app->entries[PG].markers = app->entries[MY].markers = false;
    app_send_directory (app);
    app_begin (app, (client_event_t){0});
    s_prepare (app, WORK_OK, WORK_OK);
    assert_int_not_equal (token_bit (s_token (app, PG)), token_bit (s_token (app, MY)));
    msg_t outcome = {.type = MSG_OUTCOME, .epoch = app->epoch, .gtrid = client_gtrid (app->session, app->tx)};
    outcome.outcome.presumed_set = token_bit (s_token (app, presumed));
    s_answer (app, MSG_DECISION, TXC_OK);
    if (is_late)
        app_hear (app, outcome);
    s_run (app, PG, WORK_COMMIT, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_ABSENT);
    if (!is_late)
        app_hear (app, outcome);
    return app_told (app);
}

static void a_branch_that_neither_library_nor_agent_finds_is_a_hazard (void **state)
{
    assert_int_equal (s_confirm_tear (*state, s_commit_with_presumed (*state, MY, false)), TXC_HAZARD);
    assert_int_equal (s_confirm_tear (*state, s_commit_with_presumed (*state, MY, true)), TXC_HAZARD);
}

static void library_and_agent_may_each_miss_what_the_other_has_committed (void **state)
{
    assert_int_equal (s_commit_with_presumed (*state, PG, false), TXC_OK);
    assert_int_equal (s_commit_with_presumed (*state, PG, true), TXC_OK);
}

static void a_branch_that_was_committed_by_hand_is_not_told_rolled_back (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_ROLLED_BACK);
    s_run (app, PG, WORK_ROLLBACK, WORK_ABSENT);
    s_assert_ref (&app_last (app, MSG_ROLLBACK)->rollback.branches[PG], VOTE_YES, false);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_answer (app, MSG_DECISION, TXC_ROLLED_BACK);
    app_pass (app, 5000);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
    s_answer (app, MSG_OUTCOME, TXC_MIXED);
    assert_int_equal (app_end (app, OP_COMMIT), TXC_MIXED);
}

static void a_commit_by_the_applications_own_sql_is_reported (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    assert_int_equal (app_end (app, OP_ROLLBACK), CLIENT_STEPS);
    work_done_t done = {
        .op = WORK_ROLLBACK, .status = WORK_HEURISTIC, .heur = HEUR_MIXED, .error.code = TXC_EREFUSED};
    s_report (app, PG, done);
    s_assert_ref (&app_last (app, MSG_ROLLBACK)->rollback.branches[PG], VOTE_NONE, true);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_answer (app, MSG_DECISION, TXC_ROLLED_BACK);
    assert_int_equal (app_last (app, MSG_ENLISTED_DONE)->phase2_done.heur, HEUR_MIXED);
    assert_int_equal (s_confirm_tear (app, app_told (app)), TXC_MIXED);
    assert_int_equal (app->errors[app->end].code, TXC_MIXED);
}

static void a_tear_is_reported_until_a_leader_has_it (void **state)
{
    app_t *app = *state;
    s_commit_finds_nothing (app);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK); /* A repeated answer confirms nothing. */
    assert_int_equal (app_told (app), TXC_PENDING);
    app_pass (app, ROLLBACK_WAIT_MS);
    assert_int_equal (app_told (app), TXC_MIXED);

    assert_int_equal (app_do (app, (client_event_t){.op = OP_FORGET}), TXC_OK);
    app_forget_sent (app);
    app_pass (app, 2 * ROLLBACK_WAIT_MS);
    gtrid_t gtrid = app_last (app, MSG_MIXED_REPORT)->gtrid;
    app_hear (app, (msg_t){.type = MSG_OUTCOME, .gtrid = gtrid, .outcome.code = TXC_MIXED});
    app_forget_sent (app);
    app_pass (app, 2 * ROLLBACK_WAIT_MS);
    assert_int_equal (app_count (app, MSG_MIXED_REPORT), 0);
}

static void a_restored_log_does_not_hide_the_decision_that_was_carried_out (void **state)
{
    app_t *app = *state;
    s_commit_finds_nothing (app);
    s_answer (app, MSG_DECISION, TXC_ROLLED_BACK);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK);
    assert_int_equal (s_confirm_tear (app, app_told (app)), TXC_MIXED);
    app_begin (app, (client_event_t){0});
    s_prepare (app, WORK_OK, WORK_LOST);
    s_answer (app, MSG_DECISION, TXC_ROLLED_BACK);
    s_answer (app, MSG_OUTCOME, TXC_OK);
    s_run (app, PG, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (s_confirm_tear (app, app_told (app)), TXC_MIXED);
}

static void branches_that_all_rolled_back_by_themselves_are_no_mixed_outcome (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    s_answer (app, MSG_DECISION, TXC_OK);
    for (int rm = 0; rm < RMS; rm++)
        s_report (app, rm, (work_done_t){.op = WORK_COMMIT, .status = WORK_ERROR, .heur = HEUR_ROLLED_BACK});
    s_answer (app, MSG_OUTCOME, TXC_MIXED);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
}

/* A switch that answers XAER_RMERR keeps no trace of the branch, so the agent would call it committed. */
static void a_rollback_in_place_of_the_commit_is_not_told_committed (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    s_answer (app, MSG_DECISION, TXC_OK);
    s_run (app, 0, WORK_COMMIT, WORK_OK);
    s_report (app, 1, (work_done_t){.op = WORK_COMMIT, .status = WORK_ERROR, .heur = HEUR_ROLLED_BACK});
    s_answer (app, MSG_OUTCOME, TXC_OK);
    assert_int_equal (s_confirm_tear (app, app_told (app)), TXC_MIXED);
}

/* --- rollback ------------------------------------------------------------------------------ */

static void a_rollback_of_open_branches_needs_no_message (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    assert_int_equal (app_end (app, OP_ROLLBACK), CLIENT_STEPS);
    s_run (app, PG, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    assert_int_equal (app->n_sent, 0);
}

static void a_lost_connection_does_not_keep_its_locks (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    app_end (app, OP_ROLLBACK);
    s_run (app, PG, WORK_ROLLBACK, WORK_LOST);
    const branch_ref_t *ref = &app_last (app, MSG_ROLLBACK)->rollback.branches[PG];
    s_assert_ref (ref, VOTE_NONE, false);
    assert_int_equal (ref->token, s_token (app, PG));
    assert_int_equal (app_told (app), TXC_PENDING);
    s_answer (app, MSG_DECISION, TXC_ROLLED_BACK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
}

/* An XA switch can answer XA_HEURMIX or XA_HEURHAZ to a one-phase commit. */
static void the_only_branch_can_end_mixed (void **state)
{
    app_t *app = *state;
    for (int mixed = 0; mixed <= 1; mixed++) {
        app_begin (app, (client_event_t){0});
        s_enlist (app, PG);
        assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
        work_done_t done = {
            .op = WORK_COMMIT_ONE_PHASE, .status = WORK_HEURISTIC, .heur = mixed ? HEUR_MIXED : HEUR_HAZARD};
        s_report (app, PG, done);
        app_pass (app, 2 * TIMEOUT_MS); /* the leader is silent */
        assert_int_equal (app_told (app), mixed ? TXC_MIXED : TXC_HAZARD);
    }
}

/* Otherwise the next COMMIT on the connection would commit half of the transaction. */
static void a_canceled_branch_does_not_stay_open_on_its_connection (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_start_statement (app, MY, FLAG_LAST);
    s_reply (app, MY, 77, TXC_OK, VOTE_YES);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_CANCEL}), TXC_OK);
    app_pass (app, 1000);
    assert_int_not_equal (app_count (app, MSG_ROLLBACK), 0);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    s_run (app, PG, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
}

static void s_assert_abort_at_the_time_out (app_t *app)
{
    app_pass (app, TIMEOUT_MS - 1);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
    app_pass (app, 1);
    assert_int_equal (app_last (app, MSG_ROLLBACK)->rollback.branches[PG].token, s_token (app, PG));
    app_pass (app, 1000);
    assert_true (app_count (app, MSG_ROLLBACK) > 1);
}

static void a_thread_that_hangs_does_not_keep_its_locks (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_assert_abort_at_the_time_out (app);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK);
    unsigned statement = s_start_statement (app, MY, 0);
    assert_int_equal (app->errors[statement].code, TXC_ETIMEDOUT);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    s_run (app, PG, WORK_ROLLBACK, WORK_LOST);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    assert_int_equal (app->errors[app->end].code, TXC_ETIMEDOUT);
}

static void a_prepare_that_hangs_does_not_keep_its_locks (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    s_enlist (app, MY);
    app_end (app, OP_COMMIT);
    s_run (app, MY, WORK_PREPARE, WORK_OK);
    s_assert_abort_at_the_time_out (app);
    s_report (app, PG, (work_done_t){.op = WORK_PREPARE, .status = WORK_OK});
    assert_int_equal (s_work (PG), WORK_ROLLBACK);
    assert_true (s_script (PG)->prepared);
    assert_int_equal (app_count (app, MSG_COMMIT), 0);
}

static void a_canceled_thread_that_hangs_does_not_keep_its_locks (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_CANCEL}), TXC_OK);
    s_assert_abort_at_the_time_out (app);
}

static void a_commit_after_the_time_out_does_not_wait_for_a_tick (void **state)
{
    app_t *app = *state;
    s_enlist (app, PG);
    app->now_ms += TIMEOUT_MS;
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    assert_int_equal (s_work (PG), WORK_ROLLBACK);
}

/* Two last statements run together.  The second one fails, while the first one has no answer yet. */
static void s_fail_beside_a_last_statement (app_t *app)
{
    set_form_t form = {.codec = &statement_codec, .may_group = true, .is_parallel = true};
    statement_set_t *set = statement_set_new (form, RMS);
    for (int rm = 0; rm < RMS; rm++)
        statement_set_add (set, app_rms[rm], blob_new ("x", 1), true, NULL);
    statement_set_divide (set);
    unsigned list = app_start (app, (client_event_t){.op = OP_EXEC, .set = set});
    s_reply (app, MY, 78, TXC_ERM, VOTE_NONE);
    assert_int_equal (app->codes[list], TXC_ERM);
    assert_int_equal (app_end (app, OP_ROLLBACK), TXC_PENDING);
    assert_int_equal (app_count (app, MSG_BRANCH_ROLLBACK), 2);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
}

static void a_branch_that_was_prepared_early_is_not_left_behind (void **state)
{
    app_t *app = *state;
    s_fail_beside_a_last_statement (app);
    s_branch_ended (app, PG, 77, TXC_PENDING, false);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0); /* the other branch may be prepared, too */
    s_branch_ended (app, MY, 78, TXC_ROLLED_BACK, false);
    const branch_ref_t *refs = app_last (app, MSG_ROLLBACK)->rollback.branches;
    assert_int_equal (refs[PG].token, 77);
    assert_int_equal (refs[PG].vote, VOTE_YES); /* so the leader waits for the end of this branch */
    assert_int_equal (refs[MY].token, 78);
    assert_int_equal (refs[MY].vote, VOTE_NONE);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
}

static void a_silent_agent_delays_the_rollback_of_the_others_only_briefly (void **state)
{
    app_t *app = *state;
    s_fail_beside_a_last_statement (app);
    app_pass (app, 500);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 1);
}

/* --- one-phase commit ------------------------------------------------------------------------ */

static void s_commit_alone (app_t *app, work_status_t status)
{
    s_enlist (app, PG);
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    s_run (app, PG, WORK_COMMIT_ONE_PHASE, status);
}

static void the_only_branch_commits_without_a_message (void **state)
{
    app_t *app = *state;
    s_commit_alone (app, WORK_OK);
    assert_int_equal (app_told (app), TXC_OK);
    app_begin (app, (client_event_t){0});
    s_commit_alone (app, WORK_ROLLED_BACK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    assert_int_equal (app->n_sent, 0);
}

static void a_commit_that_was_never_sent_is_rolled_back (void **state)
{
    app_t *app = *state;
    s_commit_alone (app, WORK_ERROR);
    assert_int_equal (app_count (app, MSG_BRANCH_COMMIT), 0);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 1);
    s_answer (app, MSG_OUTCOME, TXC_ROLLED_BACK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
}

static void a_one_phase_commit_that_is_running_is_not_aborted (void **state)
{
    app_t *app = *state;
    app->entries[PG].markers = false;
    app_send_directory (app);
    s_enlist (app, PG);
    app_end (app, OP_COMMIT);
    app_pass (app, 2 * TIMEOUT_MS);
    s_run (app, PG, WORK_COMMIT_ONE_PHASE, WORK_OK);
    assert_int_equal (app_told (app), TXC_OK);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
}

static void the_agent_tells_how_a_lost_commit_has_ended (void **state)
{
    app_t *app = *state;
    s_commit_alone (app, WORK_LOST);
    const msg_t *question = app_last (app, MSG_BRANCH_COMMIT);
    assert_string_equal (client_endpoint (app->session, question->route), "ipc:///pg");
    assert_false (question->branch_commit.first);
    s_branch_ended (app, PG, s_token (app, PG), TXC_OK, false);
    assert_int_equal (app_told (app), TXC_OK);
}

/* The answer to the commit is lost, and the agent finds no marker.  Returns the probe that follows. */
static uint64_t s_find_no_marker (app_t *app)
{
    s_commit_alone (app, WORK_LOST);
    s_branch_ended (app, PG, s_token (app, PG), TXC_ROLLED_BACK, true);
    assert_int_equal (app_told (app), TXC_PENDING);
    return app_last (app, MSG_SESSION_KEEPALIVE)->session_keepalive.probe;
}

static void an_older_keepalive_does_not_confirm_a_missing_marker (void **state)
{
    app_t *app = *state;
    app_hear (app, s_alive (app, s_find_no_marker (app)));
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    app_begin (app, (client_event_t){0});
    uint64_t probe = s_find_no_marker (app);
    app_hear (app, s_alive (app, probe - 1));
    assert_int_equal (app_told (app), TXC_PENDING);
    app_hear (app, s_alive (app, probe));
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
}

static void a_swept_commit_of_a_closed_session_is_not_told_rolled_back (void **state)
{
    app_t *app = *state;
    msg_t closed = s_alive (app, s_find_no_marker (app));
    closed.session_alive.code = TXC_ESESSION;
    app_hear (app, closed);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_branch_ended (app, PG, s_token (app, PG), TXC_ROLLED_BACK, true);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
}

static void a_swept_commit_behind_the_low_water_mark_is_not_told_rolled_back (void **state)
{
    app_t *app = *state;
    msg_t passed = s_alive (app, s_find_no_marker (app));
    passed.session_alive.low = client_gtrid (app->session, app->tx).n + 1;
    app_hear (app, passed);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
}

static void a_restored_log_does_not_confirm_a_missing_marker (void **state)
{
    app_t *app = *state;
    uint64_t probe = s_find_no_marker (app);
    app->epoch.round++;
    app_hear (app, s_alive (app, probe));
    assert_int_equal (app_told (app), TXC_PENDING);
    app_forget_sent (app);
    app_pass (app, 1000);
    assert_true (app_count (app, MSG_BRANCH_COMMIT) > 0);
}

static void the_low_water_mark_does_not_pass_a_commit_whose_answer_is_lost (void **state)
{
    app_t *app = *state;
    s_commit_alone (app, WORK_LOST);
    app_pass (app, 2 * TIMEOUT_MS);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
    assert_int_equal (app_last (app, MSG_SESSION_KEEPALIVE)->session_keepalive.low,
                      client_gtrid (app->session, app->tx).n);
}

/* --- one writer among readers ------------------------------------------------------------------ */

/* Lets MY, which has probably only read, vote before PG. */
static void s_vote_first (app_t *app, work_status_t status)
{
    s_enlist (app, MY);
    s_enlist (app, PG);
    s_probably_reads[MY] = true;
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    assert_int_equal (s_work (PG), WORK_NONE);
    s_run (app, MY, WORK_PREPARE, status);
}

static void s_commit_writer (app_t *app, work_status_t status)
{
    s_vote_first (app, WORK_READ_ONLY);
    assert_int_equal (app_told (app), CLIENT_STEPS);
    assert_int_equal (s_work (MY), WORK_NONE);
    s_run (app, PG, WORK_COMMIT_ONE_PHASE, status);
}

/* True if a query lets the leader take a missing record for a rollback. */
static bool s_query_presumes (app_t *app, gtrid_t gtrid, uint32_t flags)
{
    app_forget_sent (app);
    app_start (app, (client_event_t){.op = OP_OUTCOME, .gtrid = gtrid, .flags = flags});
    return app_last (app, MSG_OUTCOME_QUERY)->outcome_query.multi_branch;
}

static void the_only_writer_ends_before_its_readers_and_without_a_message (void **state)
{
    app_t *app = *state;
    s_commit_writer (app, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_OK);
    assert_int_equal (app_told (app), TXC_OK);
    app_begin (app, (client_event_t){0});
    s_commit_writer (app, WORK_ROLLED_BACK);
    s_run (app, MY, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    assert_int_equal (app->n_sent, 0);
}

static void a_lost_reader_does_not_undo_the_writers_commit (void **state)
{
    app_t *app = *state;
    s_commit_writer (app, WORK_OK);
    s_run (app, MY, WORK_COMMIT, WORK_LOST);
    assert_int_equal (app_told (app), TXC_OK);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
}

static void only_the_writers_agent_tells_how_a_lost_commit_has_ended (void **state)
{
    app_t *app = *state;
    s_commit_writer (app, WORK_LOST);
    s_branch_ended (app, MY, s_token (app, MY), TXC_ROLLED_BACK, false);
    assert_int_equal (app_told (app), TXC_PENDING);
    assert_int_equal (app_count (app, MSG_BRANCH_COMMIT), 1);
    assert_string_equal (app_last (app, MSG_BRANCH_COMMIT)->rm, app_rms[PG]);
    s_branch_ended (app, PG, s_token (app, PG), TXC_OK, false);
    assert_int_equal (app_told (app), CLIENT_STEPS);
    s_run (app, MY, WORK_COMMIT, WORK_OK);
    assert_int_equal (app_told (app), TXC_OK);
}

static void a_missing_record_says_nothing_about_the_only_writer (void **state)
{
    app_t *app = *state;
    s_commit_writer (app, WORK_LOST);
    s_branch_ended (app, PG, s_token (app, PG), TXC_UNKNOWN, false);
    s_run (app, MY, WORK_ROLLBACK, WORK_OK);
    assert_int_equal (app_told (app), TXC_UNKNOWN);
    assert_false (s_query_presumes (app, client_gtrid (app->session, app->tx), 0));
}

static void a_caller_can_say_that_a_commit_had_two_phases (void **state)
{
    app_t *app = *state;
    gtrid_t gtrid = client_gtrid (app->session, app->tx);
    gtrid.session--;
    assert_false (s_query_presumes (app, gtrid, 0));
    assert_true (s_query_presumes (app, gtrid, FLAG_TWO_PHASE));
}

static void a_wrong_guess_of_the_writer_leads_to_two_phases (void **state)
{
    app_t *app = *state;
    static const work_status_t votes[] = {WORK_OK, WORK_LOST};
    for (size_t i = 0; i < sizeof votes / sizeof *votes; i++) {
        app_begin (app, (client_event_t){0});
        s_vote_first (app, votes[i]);
        assert_int_equal (app_count (app, MSG_COMMIT), 0);
        s_run (app, PG, WORK_PREPARE, WORK_OK);
        assert_int_equal (app_last (app, MSG_COMMIT)->commit.n_branches, 2);
        s_answer (app, MSG_OUTCOME, TXC_UNKNOWN);
        assert_true (s_query_presumes (app, client_gtrid (app->session, app->tx), 0));
    }
}

static void a_readers_no_rolls_the_writer_back (void **state)
{
    app_t *app = *state;
    s_vote_first (app, WORK_ROLLED_BACK);
    assert_int_equal (s_work (PG), WORK_ROLLBACK);
}

static void s_assert_guess_is_ignored (app_t *app)
{
    s_enlist (app, PG);
    s_probably_reads[MY] = true;
    assert_int_equal (app_end (app, OP_COMMIT), CLIENT_STEPS);
    assert_int_equal (s_work (PG), WORK_PREPARE);
}

static void a_writer_that_cannot_commit_alone_votes_at_once (void **state)
{
    app_t *app = *state;
    s_start_statement (app, MY, 0);
    s_reply (app, MY, 77, TXC_OK, VOTE_NONE);
    s_assert_guess_is_ignored (app);

    app_begin (app, (client_event_t){.flags = FLAG_RECORDED});
    s_enlist (app, MY);
    s_assert_guess_is_ignored (app);

    app->entries[PG].markers = false;
    app_send_directory (app);
    app_begin (app, (client_event_t){0});
    s_enlist (app, MY);
    s_assert_guess_is_ignored (app);
}

static void a_stalled_one_phase_commit_is_left_to_the_agent (void **state)
{
    app_t *app = *state;
    s_vote_first (app, WORK_READ_ONLY);
    app_pass (app, TIMEOUT_MS);
    assert_int_equal (app_count (app, MSG_BRANCH_COMMIT), 0);
    app_pass (app, ONE_PHASE_LATE_MS);
    assert_string_equal (app_last (app, MSG_BRANCH_COMMIT)->rm, app_rms[PG]);
    s_run (app, PG, WORK_COMMIT_ONE_PHASE, WORK_LOST);
    assert_int_equal (app_told (app), TXC_PENDING);
    s_branch_ended (app, PG, s_token (app, PG), TXC_OK, false);
    s_run (app, MY, WORK_ROLLBACK, WORK_OK); /* The reader was left to its agent, and is still open. */
    assert_int_equal (app_told (app), TXC_OK);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
}

static void a_late_report_of_the_programs_own_commit_still_counts (void **state)
{
    app_t *app = *state;
    work_done_t done = {.op = WORK_COMMIT_ONE_PHASE, .status = WORK_HEURISTIC, .heur = HEUR_MIXED};
    for (int agent_is_first = 0; agent_is_first <= 1; agent_is_first++) {
        app_begin (app, (client_event_t){0});
        s_vote_first (app, WORK_READ_ONLY);
        app_pass (app, TIMEOUT_MS + ONE_PHASE_LATE_MS);
        if (agent_is_first)
            s_branch_ended (app, PG, s_token (app, PG), TXC_ROLLED_BACK, false);
        s_report (app, PG, done);
        s_branch_ended (app, PG, s_token (app, PG), TXC_ROLLED_BACK, false);
        s_run (app, MY, WORK_ROLLBACK, WORK_OK);
        assert_int_equal (s_confirm_tear (app, app_told (app)), TXC_MIXED);
    }
}

static void a_writer_whose_caller_vanishes_may_have_committed (void **state)
{
    app_t *app = *state;
    s_vote_first (app, WORK_READ_ONLY);
    assert_int_equal (app_told (app), CLIENT_STEPS);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_FORGET}), TXC_OK);
    assert_int_equal (app_count (app, MSG_ROLLBACK), 0);
    assert_int_equal (app_count (app, MSG_BRANCH_COMMIT), 1);
    assert_string_equal (app_last (app, MSG_BRANCH_COMMIT)->rm, app_rms[PG]);
}

/* --- signs of a heuristic end ------------------------------------------------------------------ */

/* Carries the decision out in a new transaction.  MY fails with this status and this sign. */
static void s_end_with_sign (app_t *app, int decision, work_status_t status, heur_t heur)
{
    work_op_t op = decision == TXC_OK ? WORK_COMMIT : WORK_ROLLBACK;
    work_done_t done = {
        .op = (uint8_t) op, .status = (uint8_t) status, .heur = (uint8_t) heur, .error.code = TXC_ERM};
    app_begin (app, (client_event_t){0});
    s_prepare (app, WORK_OK, WORK_OK);
    s_answer (app, MSG_DECISION, decision);
    s_run (app, PG, op, WORK_OK);
    s_report (app, MY, done);
}

static void a_sign_counts_although_the_leader_has_seen_nothing (void **state)
{
    app_t *app = *state;
    static const struct {
        int decision;
        work_status_t status;
        heur_t heur;
        int outcome;
    } cases[] = {
        {TXC_OK, WORK_LOST, HEUR_HAZARD, TXC_HAZARD},
        {TXC_OK, WORK_ABSENT, HEUR_HAZARD, TXC_HAZARD},
        {TXC_OK, WORK_ERROR, HEUR_MIXED, TXC_MIXED},
        {TXC_ROLLED_BACK, WORK_ERROR, HEUR_HAZARD, TXC_HAZARD},
        {TXC_ROLLED_BACK, WORK_ERROR, HEUR_MIXED, TXC_MIXED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        s_end_with_sign (app, cases[i].decision, cases[i].status, cases[i].heur);
        s_answer (app, MSG_OUTCOME, cases[i].decision);
        assert_int_equal (s_confirm_tear (app, app_told (app)), cases[i].outcome);
        assert_int_equal (app->errors[app->end].code, cases[i].outcome);
    }
}

static void a_query_does_not_hide_a_sign (void **state)
{
    app_t *app = *state;
    s_end_with_sign (app, TXC_OK, WORK_ERROR, HEUR_MIXED);
    gtrid_t gtrid = client_gtrid (app->session, app->tx);
    unsigned query = app_start (app, (client_event_t){.op = OP_OUTCOME, .gtrid = gtrid});
    s_answer (app, MSG_OUTCOME, TXC_MIXED);
    assert_int_equal (app->codes[query], TXC_MIXED);
}

static void the_leader_hears_the_sign_of_a_missing_branch (void **state)
{
    app_t *app = *state;
    s_end_with_sign (app, TXC_OK, WORK_ABSENT, HEUR_HAZARD);
    assert_int_equal (s_last_report (app, MY)->phase2_done.heur, HEUR_HAZARD);
    s_end_with_sign (app, TXC_OK, WORK_LOST, HEUR_HAZARD); /* the agent must still end this branch */
    assert_int_equal (s_last_report (app, MY)->phase2_done.outcome, VOTE_NONE);
}

/* --- the window -------------------------------------------------------------------------------- */

/* Runs empty transactions until BEGIN is refused.  Returns the operation that then waits. */
static unsigned s_await_window (app_t *app)
{
    unsigned n_operations = app->n_operations;
    for (unsigned i = 1; i < WINDOW; i++) {
        app_begin (app, (client_event_t){0});
        app_do (app, (client_event_t){.op = OP_FORGET});
        app->n_operations = n_operations;
    }
    assert_int_equal (app_do (app, (client_event_t){.op = OP_BEGIN}), TXC_ENOTREADY);
    return app_start (app, (client_event_t){.op = OP_AWAIT_WINDOW, .timeout_ms = 1000});
}

static void a_burst_waits_until_the_leader_has_recorded_the_mark (void **state)
{
    app_t *app = *state;
    app_end (app, OP_COMMIT);
    unsigned first = s_await_window (app);
    unsigned second = app_start (app, (client_event_t){.op = OP_AWAIT_WINDOW});
    app_pass (app, 1);
    msg_t alive = s_alive (app, 0);
    app_hear (app, alive);
    app_forget_sent (app);
    app_pass (app, 50);
    assert_int_equal (app->codes[first], TXC_PENDING);
    alive.session_alive.low = app_last (app, MSG_SESSION_KEEPALIVE)->session_keepalive.low;
    app_hear (app, alive);
    app_pass (app, 50);
    assert_int_equal (app->codes[first], TXC_OK);
    assert_int_equal (app->codes[second], TXC_OK);
    app_begin (app, (client_event_t){0});
}

static void a_burst_waits_at_most_until_its_time_out_or_the_close (void **state)
{
    app_t *app = *state;
    app_end (app, OP_COMMIT);
    unsigned first = s_await_window (app);
    unsigned second = app_start (app, (client_event_t){.op = OP_AWAIT_WINDOW});
    app_pass (app, 999);
    assert_int_equal (app->codes[first], TXC_PENDING);
    app_pass (app, 50);
    assert_int_equal (app->codes[first], TXC_EOVERLOAD);
    assert_int_equal (app->codes[second], TXC_PENDING);
    app_start (app, (client_event_t){.op = OP_CLOSE});
    app_pass (app, 50);
    assert_int_equal (app->codes[second], TXC_ESESSION);
    assert_int_equal (app_do (app, (client_event_t){.op = OP_BEGIN}), TXC_ESESSION);
}

static void a_burst_does_not_wait_for_an_open_transaction (void **state)
{
    app_t *app = *state;
    assert_int_equal (app->codes[s_await_window (app)], TXC_EOVERLOAD);
}

/* The only database of a commit stays silent, while the program goes on with other databases. */
static void a_silent_one_phase_commit_does_not_use_up_the_window (void **state)
{
    app_t *app = *state;
    s_commit_alone (app, WORK_LOST);
    uint64_t silent = app->tx;
    app_pass (app, 60000);
    assert_int_equal (app->codes[app_start (app, (client_event_t){.op = OP_COMMIT, .timeout_ms = 1})],
                      TXC_PENDING);
    app_pass (app, 1);
    assert_int_equal (app->codes[s_await_window (app)], TXC_PENDING); /* It only waits for the leader. */
    app->tx = silent;
    assert_int_equal (app_end (app, OP_COMMIT),
                      TXC_UNKNOWN); /* At once, because the transaction has ended. */
}

/* --- the directory ----------------------------------------------------------------------------- */

static void a_pushed_directory_redirects_an_unanswered_request_at_once (void **state)
{
    app_t *app = *state;
    s_commit_alone (app, WORK_LOST);
    app_forget_sent (app);
    copy_text (app->entries[PG].endpoint, sizeof app->entries[PG].endpoint, "ipc:///standby");
    app_send_directory (app);
    assert_string_equal (client_endpoint (app->session, app_last (app, MSG_BRANCH_COMMIT)->route),
                         "ipc:///standby");
}

static void a_statement_is_repeated_at_once_when_its_agent_is_ready (void **state)
{
    app_t *app = *state;
    s_start_statement (app, PG, 0);
    s_reply (app, PG, 0, TXC_ENOTREADY, VOTE_NONE);
    app_forget_sent (app);
    app_send_directory (app);
    assert_int_equal (app_count (app, MSG_EXEC), 0);
    app->entries[PG].lock = 13;
    app_send_directory (app);
    assert_int_equal (app_count (app, MSG_EXEC), 1);
}

static void a_statement_waits_quietly_for_an_agent_that_was_not_heard (void **state)
{
    app_t *app = *state;
    rm_entry_t heard = app->entries[PG];
    app->entries[PG] = (rm_entry_t){.rm = "bank_pg", .code = TXC_ENOTREADY};
    app_send_directory (app);
    unsigned statement = s_start_statement (app, PG, 0);
    app_forget_sent (app);
    app_send_directory (app);
    assert_int_equal (app->n_sent, 0);
    assert_int_equal (app->codes[statement], TXC_PENDING);
    app->entries[PG] = heard;
    app_send_directory (app);
    assert_int_equal (app_count (app, MSG_EXEC), 1);
}

/* An agent that is not up can be replaced at any moment, and a statement cannot be sent a second time. */
static void a_statement_is_not_sent_to_an_agent_that_is_not_up (void **state)
{
    app_t *app = *state;
    static const int codes[] = {TXC_ENOTREADY, TXC_EDOWN};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        app->entries[PG].up = false;
        app->entries[PG].code = codes[i];
        app_send_directory (app);
        app_begin (app, (client_event_t){0});
        app_forget_sent (app);

        s_start_statement (app, PG, 0);
        assert_int_equal (app_count (app, MSG_EXEC), 0);
    }
}

static void a_connection_is_not_reused_after_a_rollback_long_after_the_time_out (void **state)
{
    app_t *app = *state;
    for (int is_late = 0; is_late <= 1; is_late++) {
        app_begin (app, (client_event_t){0});
        s_enlist (app, PG);
        app_pass (app, TIMEOUT_MS + (is_late ? ENLISTED_GRACE_MS : 1));
        assert_int_equal (app_end (app, OP_ROLLBACK), CLIENT_STEPS);
        s_run (app, PG, WORK_ROLLBACK, WORK_OK);
        assert_int_equal (s_script (PG)->is_reusable, !is_late);
        app_do (app, (client_event_t){.op = OP_FORGET});
    }
}

static void an_overtaken_directory_is_ignored (void **state)
{
    app_t *app = *state;
    app->entries[PG].lock = 10;
    app->version = 0;
    app_send_directory (app);
    app->epoch.round--;
    app_send_directory (app);
    s_enlist (app, PG);
    assert_int_equal (s_script (PG)->lock, 11);
}

static void the_answer_of_a_new_leader_refreshes_the_directory (void **state)
{
    app_t *app = *state;
    s_prepare (app, WORK_OK, WORK_OK);
    app->epoch.round++;
    s_answer (app, MSG_DECISION, TXC_OK);
    assert_int_equal (app_count (app, MSG_DIRECTORY), 1);
}

static void an_agents_vote_travels_with_its_lock_and_marker (void **state)
{
    app_t *app = *state;
    s_start_statement (app, PG, FLAG_LAST);
    s_reply (app, PG, 77, TXC_OK, VOTE_YES);
    app_end (app, OP_COMMIT);
    const branch_ref_t *ref = &app_last (app, MSG_COMMIT)->commit.branches[0];
    s_assert_ref (ref, VOTE_YES, false);
    assert_int_equal (ref->lock, 11);
    assert_true (ref->marked);
}

static void a_refused_commit_is_the_reason_also_of_a_rollback (void **state)
{
    app_t *app = *state;
    const errinfo_t conflict = {.code = TXC_ERM, .sqlstate = "40001"};
    s_enlist (app, PG);
    app_do (app, (client_event_t){.op = OP_SET_ROLLBACK_ONLY, .error = &conflict});
    assert_int_equal (app_end (app, OP_ROLLBACK), CLIENT_STEPS);
    s_report (app, PG,
              (work_done_t){.op = WORK_ROLLBACK, .status = WORK_ROLLED_BACK, .error.code = TXC_EREFUSED});
    assert_int_equal (app_told (app), TXC_ROLLED_BACK);
    assert_int_equal (app->errors[app->end].code, TXC_EREFUSED);
}

static void a_keepalive_lists_the_transactions_that_have_time (void **state)
{
    app_t *app = *state;
    app_do (app, (client_event_t){.op = OP_BEGIN, .timeout_ms = 1000});
    app_begin (app, (client_event_t){0});
    app_pass (app, LEASE_MS / 3);
    const msg_t *keepalive = app_last (app, MSG_SESSION_KEEPALIVE);
    assert_int_equal (keepalive->session_keepalive.low, 1);
    assert_int_equal (keepalive->session_keepalive.next, 4);
    assert_int_equal (blob_size (keepalive->body), 1);
    assert_int_equal (blob_data (keepalive->body)[0], 1 << 0 | 1 << 2);
}

static int s_setup (void **state)
{
    memset (s_connections, 0, sizeof s_connections);
    return app_setup (state);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, app_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (enlisting_needs_no_message),
        TEST (a_branch_has_one_way_to_run_statements),
        TEST (only_two_phase_commit_allows_enlisting),
        TEST (enlisting_waits_until_the_database_is_served),
        TEST (a_commit_waits_for_the_successor_of_its_agent),
        TEST (a_connection_counts_as_held_since_its_first_statement_was_sent),
        TEST (enlisting_waits_at_most_until_the_time_out),
        TEST (enlisting_does_not_wait_for_an_operator),
        TEST (a_cancel_ends_an_enlist_that_waits),
        TEST (a_lock_that_was_not_held_is_not_tried_again),
        TEST (a_branch_begins_with_the_facts_that_opened_it),
        TEST (a_connection_to_a_clone_does_not_wait_for_the_time_out),
        TEST (the_lock_of_a_dead_agent_does_not_prove_a_clone),
        TEST (a_branch_that_could_not_begin_dooms_the_transaction),
        TEST (a_round_ends_when_all_its_scripts_are_over),
        TEST (a_commit_that_has_stopped_waiting_continues_with_the_same_steps),
        TEST (the_library_prepares_votes_and_commits),
        TEST (a_decision_with_hurry_makes_the_reports_prompt),
        TEST (a_vote_does_not_name_a_lock_that_was_not_tested),
        TEST (the_leader_does_not_hear_of_a_prepare_that_is_running),
        TEST (a_no_rolls_the_other_branch_back_without_a_commit_request),
        TEST (a_lost_prepare_is_left_to_the_agent),
        TEST (a_caller_can_see_the_progress_of_each_branch),
        TEST (a_read_only_branch_stays_open_until_the_outcome),
        TEST (a_branch_that_was_rolled_back_votes_no_more),
        TEST (a_prepared_branch_is_not_rolled_back_by_the_time_out),
        TEST (a_prepared_branch_without_a_decision_is_left_to_the_agent),
        TEST (a_released_transaction_leaves_its_branches_to_the_agents),
        TEST (a_branch_that_was_rolled_back_by_hand_is_not_told_ok),
        TEST (a_missing_branch_is_not_told_ok_with_the_decision_either),
        TEST (the_decision_is_enough_after_a_lost_connection_if_the_caller_said_so),
        TEST (a_branch_that_its_agent_has_committed_is_no_hazard),
        TEST (a_branch_that_neither_library_nor_agent_finds_is_a_hazard),
        TEST (library_and_agent_may_each_miss_what_the_other_has_committed),
        TEST (a_branch_that_was_committed_by_hand_is_not_told_rolled_back),
        TEST (a_commit_by_the_applications_own_sql_is_reported),
        TEST (a_tear_is_reported_until_a_leader_has_it),
        TEST (a_restored_log_does_not_hide_the_decision_that_was_carried_out),
        TEST (branches_that_all_rolled_back_by_themselves_are_no_mixed_outcome),
        TEST (a_rollback_in_place_of_the_commit_is_not_told_committed),
        TEST (a_rollback_of_open_branches_needs_no_message),
        TEST (a_lost_connection_does_not_keep_its_locks),
        TEST (the_only_branch_can_end_mixed),
        TEST (a_canceled_branch_does_not_stay_open_on_its_connection),
        TEST (a_thread_that_hangs_does_not_keep_its_locks),
        TEST (a_prepare_that_hangs_does_not_keep_its_locks),
        TEST (a_canceled_thread_that_hangs_does_not_keep_its_locks),
        TEST (a_commit_after_the_time_out_does_not_wait_for_a_tick),
        TEST (a_branch_that_was_prepared_early_is_not_left_behind),
        TEST (a_silent_agent_delays_the_rollback_of_the_others_only_briefly),
        TEST (the_only_branch_commits_without_a_message),
        TEST (a_commit_that_was_never_sent_is_rolled_back),
        TEST (a_one_phase_commit_that_is_running_is_not_aborted),
        TEST (the_agent_tells_how_a_lost_commit_has_ended),
        TEST (an_older_keepalive_does_not_confirm_a_missing_marker),
        TEST (a_swept_commit_of_a_closed_session_is_not_told_rolled_back),
        TEST (a_swept_commit_behind_the_low_water_mark_is_not_told_rolled_back),
        TEST (a_restored_log_does_not_confirm_a_missing_marker),
        TEST (the_low_water_mark_does_not_pass_a_commit_whose_answer_is_lost),
        TEST (the_only_writer_ends_before_its_readers_and_without_a_message),
        TEST (a_lost_reader_does_not_undo_the_writers_commit),
        TEST (only_the_writers_agent_tells_how_a_lost_commit_has_ended),
        TEST (a_missing_record_says_nothing_about_the_only_writer),
        TEST (a_caller_can_say_that_a_commit_had_two_phases),
        TEST (a_wrong_guess_of_the_writer_leads_to_two_phases),
        TEST (a_readers_no_rolls_the_writer_back),
        TEST (a_writer_that_cannot_commit_alone_votes_at_once),
        TEST (a_stalled_one_phase_commit_is_left_to_the_agent),
        TEST (a_late_report_of_the_programs_own_commit_still_counts),
        TEST (a_writer_whose_caller_vanishes_may_have_committed),
        TEST (a_sign_counts_although_the_leader_has_seen_nothing),
        TEST (a_query_does_not_hide_a_sign),
        TEST (the_leader_hears_the_sign_of_a_missing_branch),
        TEST (a_burst_waits_until_the_leader_has_recorded_the_mark),
        TEST (a_burst_waits_at_most_until_its_time_out_or_the_close),
        TEST (a_burst_does_not_wait_for_an_open_transaction),
        TEST (a_silent_one_phase_commit_does_not_use_up_the_window),
        TEST (a_pushed_directory_redirects_an_unanswered_request_at_once),
        TEST (a_statement_is_repeated_at_once_when_its_agent_is_ready),
        TEST (a_statement_waits_quietly_for_an_agent_that_was_not_heard),
        TEST (a_statement_is_not_sent_to_an_agent_that_is_not_up),
        TEST (a_connection_is_not_reused_after_a_rollback_long_after_the_time_out),
        TEST (an_overtaken_directory_is_ignored),
        TEST (the_answer_of_a_new_leader_refreshes_the_directory),
        TEST (an_agents_vote_travels_with_its_lock_and_marker),
        TEST (a_refused_commit_is_the_reason_also_of_a_rollback),
        TEST (a_keepalive_lists_the_transactions_that_have_time),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
