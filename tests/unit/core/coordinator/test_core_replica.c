/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The coordinator: refused requests, messages that must not be trusted, and the decisions of operators.
 */
#include "base/version.h"
#include "../../test.h"

#include "base/mem.h"
#include "../core_world.h"
#include "wire/codec.h"

static client_status_t s_session (const world_t *w)
{
    client_status_t status;
    client_status (w->session, &status);
    return status;
}

static replica_status_t s_status (const world_t *w)
{
    replica_status_t status;
    replica_status (w->replica, &status);
    return status;
}

/* A gtrid of the open session that nobody uses. */
static gtrid_t s_free_gtrid (const world_t *w, uint64_t n)
{
    client_status_t session = s_session (w);
    return (gtrid_t){session.cluster, session.session, n, MODE_2PC, false};
}

static const branch_ref_t s_branches[] = {{.rm = "bank_pg", .token = 1, .count = 1},
                                          {.rm = "bank_my", .token = 2, .count = 1},
                                          {.rm = "bank_pg", .token = 3, .count = 1}};

/* Sends a client's COMMIT or ROLLBACK, and returns the code of the answer, or TXC_ENOTA if there is none. */
static int s_request (world_t *w, msg_type_t type, gtrid_t gtrid, uint32_t first, uint32_t n)
{
    w->last[MSG_OUTCOME] = (msg_t){.outcome.code = TXC_ENOTA};
    msg_t message = {.type = (uint8_t) type, .gtrid = gtrid};
    if (type == MSG_COMMIT) {
        message.commit.branches = s_branches + first;
        message.commit.n_branches = n;
    } else {
        assert_int_equal (type, MSG_ROLLBACK);
        message.rollback.branches = s_branches + first;
        message.rollback.n_branches = n;
    }
    world_forge (w, 'L', message);
    return w->last[MSG_OUTCOME].outcome.code;
}

static int s_commit (world_t *w, gtrid_t gtrid)
{
    return s_request (w, MSG_COMMIT, gtrid, 0, 2);
}

/* Sends an operator's decision, and returns the code of the answer. */
static int s_resolve (world_t *w, gtrid_t gtrid, vote_t verdict)
{
    w->last[MSG_OUTCOME] = (msg_t){.outcome.code = TXC_ENOTA + 1000};
    world_replica_event (
        w, (event_t){
               .type = EVENT_RESOLVE, .gtrid = gtrid, .vote = (uint8_t) verdict, .route = 5, .text = "test"});
    return w->last[MSG_OUTCOME].outcome.code;
}

/* --- commit ---------------------------------------------------------------------------- */

static void commits_that_cannot_be_are_refused (void **state)
{
    world_t *w = *state;
    gtrid_t good = s_free_gtrid (w, 5), bad = good;
    bad.cluster++;
    assert_int_equal (s_commit (w, bad), TXC_EFOREIGN);
    bad = good;
    bad.session += 1000;
    assert_int_equal (s_commit (w, bad), TXC_EFOREIGN);
    assert_int_equal (s_request (w, MSG_COMMIT, good, 0, 0), TXC_EINVAL);
    assert_int_equal (s_request (w, MSG_COMMIT, good, 0, 3), TXC_EINVAL); /* one RM twice */
    bad = good;
    bad.n = WINDOW + 1;
    assert_int_equal (s_commit (w, bad), TXC_EOVERLOAD);
    bad.n = WINDOW;
    assert_int_not_equal (s_commit (w, bad), TXC_EOVERLOAD);
    assert_true (s_status (w).refused >= 5);
    assert_int_equal (s_status (w).commits, 0);
}

static void a_full_log_and_a_drain_refuse_new_commits_only (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    world_replica_event (w, (event_t){.type = EVENT_SPACE, .low = true});
    assert_int_equal (s_commit (w, s_free_gtrid (w, 50)), TXC_ENOSPACE);
    msg_t open = {.type = MSG_SESSION_OPEN, .session_open.nonce = 0x99};
    world_forge (w, 'L', open);
    assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code, TXC_ENOSPACE);
    world_replica_event (w, (event_t){.type = EVENT_SPACE, .low = false});
    assert_int_equal (world_commit (w, tx), TXC_OK);
    tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->drop = 0;
    world_replica_event (w, (event_t){.type = EVENT_DRAIN});
    assert_int_equal (s_commit (w, s_free_gtrid (w, 51)), TXC_ENOTREADY);
    world_forge (w, 'L', open);
    assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code, TXC_EOVERLOAD);
    world_pass (w, 1000);
    /* The commit that began before the drain still completes. */
    assert_int_equal (w->codes[w->operation], TXC_OK);
}

/* Sends a keepalive for `session` with the key `sender`. Returns the code of the answer, or TXC_PENDING if
 * there is none. */
static int s_keep_alive (world_t *w, uint64_t session, uint64_t sender)
{
    w->last[MSG_SESSION_ALIVE] = (msg_t){.session_alive.code = TXC_PENDING};
    world_forge (
        w, 'L',
        (msg_t){.type = MSG_SESSION_KEEPALIVE,
                .sender = sender,
                .session_keepalive = {.sent_ms = 1, .session = session, .cluster = s_session (w).cluster}});
    return w->last[MSG_SESSION_ALIVE].session_alive.code;
}

static void a_session_belongs_to_the_key_that_opened_it (void **state)
{
    world_t *w = *state;
    world_forge (w, 'L', (msg_t){.type = MSG_SESSION_OPEN, .sender = 7, .session_open.nonce = 0x777});
    uint64_t session = w->last[MSG_SESSION_OPENED].session_opened.session;
    for (int i = 0; i < 2; i++) {
        assert_int_equal (s_keep_alive (w, session, 7), TXC_OK);
        assert_int_equal (s_keep_alive (w, session, 8), TXC_PENDING);
        assert_int_equal (s_keep_alive (w, session, 0), TXC_OK); /* over ipc */
        assert_int_equal (s_keep_alive (w, s_session (w).session, 7), TXC_PENDING);
        gtrid_t gtrid = {s_session (w).cluster, session, 1, MODE_2PC, false};
        w->last[MSG_OUTCOME] = (msg_t){.outcome.code = TXC_PENDING};
        world_forge (w, 'L', (msg_t){.type = MSG_ROLLBACK, .sender = 8, .gtrid = gtrid});
        assert_int_equal (w->last[MSG_OUTCOME].outcome.code, TXC_PENDING);
        /* The session's key is in the log, so the second round must give the same answers. */
        world_restart_replica (w);
    }
}

static void limits_are_kept (void **state)
{
    world_t *w = *state;
    world_close (w);
    world_open_with (w, &(replica_config_t){.max_transactions = 1, .max_sessions = 2, .max_outcomes = 1000});
    w->drop = MSG_PREPARE;
    assert_int_equal (s_commit (w, s_free_gtrid (w, 11)), TXC_ENOTA); /* no answer yet */
    assert_int_equal (s_commit (w, s_free_gtrid (w, 13)), TXC_EOVERLOAD);
    assert_int_equal (s_commit (w, s_free_gtrid (w, 11)), TXC_ENOTA); /* repeated */
    assert_int_equal (s_request (w, MSG_ROLLBACK, s_free_gtrid (w, 13), 0, 2), TXC_EOVERLOAD);
    assert_int_equal (s_status (w).transactions, 1);
    for (uint64_t nonce = 1; nonce <= 2; nonce++) {
        world_forge (w, 'L', (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = nonce});
        assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code,
                          nonce == 1 ? TXC_OK : TXC_EOVERLOAD);
    }
    world_forge (w, 'L', (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 1}); /* repeated */
    assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code, TXC_OK);
    world_forge (w, 'L', (msg_t){.type = MSG_SESSION_OPEN});
    assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code, TXC_EINVAL);
    assert_int_equal (s_status (w).sessions, 2);
}

static void outcomes_on_record_are_limited_too (void **state)
{
    world_t *w = *state;
    world_close (w);
    world_open_with (w, &(replica_config_t){.max_outcomes = 1});
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    assert_int_equal (s_commit (w, s_free_gtrid (w, 50)), TXC_EOVERLOAD);
}

/* --- sessions --------------------------------------------------------------------------- */

static void a_session_of_another_group_is_not_touched (void **state)
{
    world_t *w = *state;
    client_status_t session = s_session (w);
    msg_t close = {.type = MSG_SESSION_CLOSE,
                   .session_close = {.session = session.session, .cluster = session.cluster + 1}};
    w->trace[0] = '\0';
    world_forge (w, 'L', close);
    assert_int_equal (world_count (w, "+SESSION_CLOSE"), 0);
    msg_t keepalive = {.type = MSG_SESSION_KEEPALIVE,
                       .session_keepalive = {.session = session.session, .cluster = session.cluster + 1}};
    w->drop = MSG_SESSION_ALIVE;
    world_forge (w, 'L', keepalive);
    assert_int_equal (w->last[MSG_SESSION_ALIVE].session_alive.code, TXC_ESESSION);
    w->drop = 0;
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
}

static void the_low_water_mark_passes_only_what_is_over (void **state)
{
    world_t *w = *state;
    client_status_t session = s_session (w);
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->trace[0] = '\0';
    msg_t alive = {.type = MSG_SESSION_KEEPALIVE,
                   .session_keepalive = {.session = session.session,
                                         .cluster = session.cluster,
                                         .low = world_gtrid (w, tx).n + 10}};
    world_forge (w, 'L', alive);
    assert_int_equal (world_count (w, "+LOW_WATER"), 0); /* that one is still in flight */
    alive.session_keepalive.low = 3 * (uint64_t) WINDOW;
    world_forge (w, 'L', alive); /* beyond any window: not a client of ours */
    assert_int_equal (world_count (w, "+LOW_WATER"), 0);
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[w->operation], TXC_OK);
}

/* Else an application could begin nothing any more, one window after it met a database that is gone. */
static void the_low_water_mark_passes_a_commit_that_waits_for_a_branch (void **state)
{
    world_t *w = *state;
    w->status[WORK_COMMIT][0] = WORLD_HOLD;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t waits = w->operation;
    w->status[WORK_COMMIT][0] = WORK_OK;
    world_pass (w, 1000);
    assert_int_equal (world_code (w, (client_event_t){.op = OP_OUTCOME, .gtrid = gtrid}), TXC_OK);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    world_pass (w, 10000);
    assert_true (w->last[MSG_SESSION_ALIVE].session_alive.low > gtrid.n);
    assert_int_equal (w->codes[waits], TXC_PENDING);
    world_restart_replica (w); /* The unfinished commit must survive the restart. */
    world_pass (w, 1000);
    assert_int_equal (w->codes[waits], TXC_PENDING);
    world_answer (w, WORK_OK);
    world_pass (w, 5000);
    assert_int_equal (w->codes[waits], TXC_OK);
}

static void a_low_water_mark_is_logged_once (void **state)
{
    world_t *w = *state;
    client_status_t session = s_session (w);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    msg_t alive = {.type = MSG_SESSION_KEEPALIVE,
                   .session_keepalive = {.session = session.session, .cluster = session.cluster, .low = 2}};
    w->trace[0] = '\0';
    for (int i = 0; i < 3; i++)
        world_forge (w, 'L', alive);
    assert_int_equal (world_count (w, "+LOW_WATER"), 1);
    alive.session_keepalive.low = 1; /* overtaken */
    world_forge (w, 'L', alive);
    assert_int_equal (world_count (w, "+LOW_WATER"), 1);
    /* The outcome is still known after the mark has passed the transaction. */
    assert_int_equal (s_commit (w, s_free_gtrid (w, 1)), TXC_OK);
}

/* --- agents -------------------------------------------------------------------------------- */

static uint64_t s_database = 1; /* that the next agents have reached */
static unsigned s_machine;      /* that they are on */

static int s_hello (world_t *w, const char *name, const char *rm, uint32_t n_entries)
{
    static rm_entry_t entries[WORLD_RMS];
    msg_t hello = {.type = MSG_AGENT_HELLO,
                   .agent_hello = {.version = CLUSTER_VERSION,
                                   .entries = entries,
                                   .n_entries = n_entries,
                                   .incarnation = 9 + s_machine},
                   .epoch = s_status (w).epoch};
    snprintf (entries[0].endpoint, sizeof entries[0].endpoint, "tcp://machine-%u:7441", s_machine);
    copy_text (entries[0].rm, sizeof entries[0].rm, rm);
    entries[0].up = true;
    entries[0].lock = 1;
    entries[0].database = s_database;
    copy_text (hello.agent_hello.agent, sizeof hello.agent_hello.agent, name);
    w->last[MSG_AGENT_WELCOME] = (msg_t){.agent_welcome.code = TXC_ENOTA};
    w->drop = MSG_AGENT_WELCOME;
    event_t event = {.type = EVENT_MESSAGE, .message = &hello};
    hello.route = 7;
    world_replica_event (w, event);
    w->drop = 0;
    return w->last[MSG_AGENT_WELCOME].agent_welcome.code;
}

static void registrations_are_checked (void **state)
{
    world_t *w = *state;
    uint64_t dropped = s_status (w).dropped;
    assert_int_equal (s_hello (w, "", "bank_xy", 1), TXC_ENOTA);
    assert_int_equal (s_status (w).dropped, dropped + 1);
    msg_t huge = {.type = MSG_AGENT_HELLO,
                  .agent_hello = {.version = CLUSTER_VERSION, .agent = "huge", .n_entries = RMS_MAX + 1},
                  .route = 7};
    world_replica_event (w, (event_t){.type = EVENT_MESSAGE, .message = &huge});
    assert_int_equal (s_status (w).dropped, dropped + 2);
    assert_int_equal (s_hello (w, "other", "bank_xy", 1), TXC_OK);
    assert_int_equal (s_status (w).agents, 2);
    for (int i = 2; i < AGENTS_MAX + 5; i++) {
        char name[32];
        snprintf (name, sizeof name, "more-%d", i);
        assert_int_equal (s_hello (w, name, "bank_zz", 0), i < AGENTS_MAX ? TXC_OK : TXC_ENOTA);
    }
    /* A known agent may register again, although the table is full. */
    assert_int_equal (s_hello (w, "other", "bank_xy", 1), TXC_OK);
    assert_int_equal (s_status (w).agents, AGENTS_MAX);
}

/* A machine was cloned, or a configuration copied: with another database, or another resource manager. */
static void two_agents_do_not_have_one_name (void **state)
{
    world_t *w = *state;
    s_database = 1;
    assert_int_equal (s_hello (w, "same", "bank_xy", 1), TXC_OK);
    s_database = s_machine = 2;
    assert_int_equal (s_hello (w, "same", "bank_xy", 1), TXC_ELOCKED);
    assert_int_equal (s_hello (w, "same", "bank_zz", 1), TXC_ELOCKED);
    world_pass (w, 6000); /* the first one is gone: it has moved */
    assert_int_equal (s_hello (w, "same", "bank_xy", 1), TXC_OK);
    s_database = 1;
    s_machine = 0;
}

/* --- votes and acknowledgements ----------------------------------------------------------------- */

static void only_votes_of_this_epoch_and_branch_count (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    msg_t vote = w->last[MSG_VOTE], forged = vote;
    assert_int_equal (vote.vote.vote, VOTE_YES);
    forged.vote.vote = VOTE_NO;
    forged.epoch.round++;
    world_forge (w, 'L', forged);
    forged.epoch = vote.epoch;
    forged.token++;
    world_forge (w, 'L', forged);
    forged.token = vote.token;
    forged.gtrid.n++;
    world_forge (w, 'L', forged);
    forged.gtrid = vote.gtrid;
    forged.vote.vote = VOTE_NONE;
    world_forge (w, 'L', forged);
    assert_int_equal (w->codes[commit], TXC_PENDING);
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[commit], TXC_OK);
}

static void an_acknowledgement_of_another_epoch_or_state_is_none (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    msg_t done = world_about (&w->last[MSG_VOTE], MSG_PHASE2_DONE);
    done.phase2_done.outcome = VOTE_YES;
    done.phase2_done.lock = w->last[MSG_VOTE].vote.lock;
    done.phase2_done.heur = HEUR_ROLLED_BACK;
    w->trace[0] = '\0';
    world_forge (w, 'L', done); /* nothing is decided yet */
    assert_int_equal (world_count (w, "+HEURISTIC") + world_count (w, "+ABORT"), 0);
    w->drop = MSG_PHASE2_COMMIT;
    world_pass (w, 1000); /* decided */
    assert_int_equal (world_count (w, "+COMMIT"), 1);
    done.epoch.round--;
    world_forge (w, 'L', done);
    assert_int_equal (world_count (w, "+HEURISTIC"), 0);
    done.epoch.round++;
    world_forge (w, 'L', done);
    world_forge (w, 'L', done); /* repeated */
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
    w->drop = 0;
    world_pass (w, 6000);
    assert_int_equal (w->codes[w->operation], TXC_MIXED);
}

/* A presumed abort has no record; a heuristic against it needs one. */
static void a_heuristic_against_a_presumed_abort_is_recorded_with_it (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][1] = WORK_ROLLED_BACK;
    w->drop = MSG_PHASE2_ROLLBACK;
    w->trace[0] = '\0';
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    msg_t order = w->last[MSG_PHASE2_ROLLBACK];
    assert_string_equal (order.rm, "bank_pg");
    db_set (&w->db[0], &order.gtrid, order.token, DB_COMMITTED);
    w->drop = 0;
    world_pass (w, 500);
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
    assert_int_equal (w->codes[w->operation], TXC_MIXED);
}

/* "Rolled back" waits for those that had voted yes: an operator may have committed one of them. */
static void a_rollback_waits_for_what_had_voted_yes (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    client_event_t ask = {.op = OP_OUTCOME, .gtrid = gtrid};
    w->status[WORK_PREPARE][1] = WORK_ROLLED_BACK;
    w->status[WORK_ROLLBACK][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    world_pass (w, 6000);
    assert_int_equal (w->codes[commit], TXC_UNKNOWN); /* never "rolled back" */
    assert_int_equal (world_code (w, ask), TXC_PENDING);
    uint64_t question = w->operation;
    /* The application may call commit again, to wait for the outcome. */
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    world_answer (w, WORK_OK);
    assert_int_equal (w->codes[w->operation], TXC_ROLLED_BACK);
    assert_int_equal (w->codes[question], TXC_ROLLED_BACK);
}

static void a_new_leader_asks_how_a_rollback_ended (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][1] = WORK_LOST; /* no final no: an Abort is on record */
    w->status[WORK_ROLLBACK][0] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    assert_int_equal (world_count (w, "+ABORT"), 1);
    world_restart_replica (w);
    world_pass (w, 1000);
    assert_int_equal (w->codes[commit], TXC_PENDING);
    world_answer (w, WORK_OK);
    world_pass (w, 1000);
    assert_int_equal (w->codes[commit], TXC_ROLLED_BACK);
}

/* The mark passes a transaction as soon as it is decided, and moves its Abort into the history. */
static void a_commit_by_hand_behind_the_low_water_mark_is_not_told_rolled_back (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    uint64_t token = client_token (w->session, tx, "bank_pg");
    w->status[WORK_PREPARE][1] = WORK_LOST;
    w->drop = MSG_PHASE2_ROLLBACK;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    world_pass (w, 10000);
    gtrid_t gtrid = world_gtrid (w, tx);
    assert_true (w->last[MSG_SESSION_ALIVE].session_alive.low > gtrid.n);
    world_restart_replica (w);
    world_pass (w, 3000);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    db_set (&w->db[0], &gtrid, token, DB_COMMITTED);
    w->drop = 0;
    world_pass (w, 4000);
    assert_int_equal (w->codes[w->operation], TXC_MIXED);
}

/* --- what may be told, and what the application may still end -------------------------------------- */

static void rollbacks_through_the_group_are_answered_by_what_is_on_record (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t committed = world_gtrid (w, tx), foreign = committed;
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (s_request (w, MSG_ROLLBACK, committed, 0, 2), TXC_OK);
    foreign.cluster++;
    assert_int_equal (s_request (w, MSG_ROLLBACK, foreign, 0, 2), TXC_EFOREIGN);
    foreign = committed;
    foreign.session += 1000;
    assert_int_equal (s_request (w, MSG_ROLLBACK, foreign, 0, 2), TXC_EFOREIGN);
    w->trace[0] = '\0';
    gtrid_t fresh = s_free_gtrid (w, 40);
    assert_int_equal (s_request (w, MSG_ROLLBACK, fresh, 0, 2), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_int_equal (s_request (w, MSG_ROLLBACK, fresh, 0, 2), TXC_ROLLED_BACK);
    assert_int_equal (s_commit (w, fresh), TXC_ROLLED_BACK); /* for ever */
    assert_int_equal (world_count (w, "+ABORT"), 1);
}

static int s_query (world_t *w, gtrid_t gtrid, uint32_t n_branches)
{
    msg_t query = {.type = MSG_OUTCOME_QUERY, .gtrid = gtrid, .outcome_query.multi_branch = n_branches >= 2};
    w->last[MSG_OUTCOME] = (msg_t){.outcome.code = TXC_ENOTA};
    world_forge (w, 'L', query);
    return w->last[MSG_OUTCOME].outcome.code;
}

static void a_question_decides_nothing (void **state)
{
    world_t *w = *state;
    assert_int_equal (s_query (w, s_free_gtrid (w, 30), 2), TXC_PENDING);
    client_status_t session = s_session (w);
    world_forge (w, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = session.session, .cluster = session.cluster}});
    gtrid_t gtrid = {session.cluster, session.session, 31, MODE_2PC, false};
    assert_int_equal (s_query (w, gtrid, 2), TXC_ROLLED_BACK);
    assert_int_equal (s_query (w, gtrid, 1), TXC_UNKNOWN);
    assert_int_equal (s_commit (w, gtrid), TXC_ROLLED_BACK);
    assert_int_equal (s_request (w, MSG_COMMIT, gtrid, 0, 1), TXC_UNKNOWN);
    assert_int_equal (s_request (w, MSG_ROLLBACK, gtrid, 0, 2), TXC_ROLLED_BACK);
}

/* Old outcomes go when a session is closed. */
static void s_close_session (world_t *w)
{
    client_status_t session = s_session (w);
    world_forge (w, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = session.session, .cluster = session.cluster}});
}

static void s_keep (world_t *w, uint32_t keep_ms)
{
    world_close (w);
    world_open_with (w, &(replica_config_t){.keep_ms = keep_ms});
}

/* The application knows the outcome, and its mark has passed the transaction. Other processes must still get
 * the outcome until keep_ms is over. */
static void outcomes_are_kept_whatever_the_low_water_mark_says (void **state)
{
    world_t *w = *state;
    s_keep (w, 600000);
    uint64_t tx = world_transfer (w), failed = world_transfer (w);
    gtrid_t committed = world_gtrid (w, tx), aborted = world_gtrid (w, failed);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, failed), TXC_PENDING);
    world_pass (w, 90000);
    w->drop = 0;
    world_pass (w, 90000);
    assert_int_equal (s_status (w).outcomes, 0);
    assert_true (s_status (w).history >= 3);
    assert_int_equal (s_query (w, committed, 0), TXC_OK);
    assert_int_equal (s_query (w, aborted, 0), TXC_ROLLED_BACK);
    s_close_session (w);
    assert_int_equal (s_query (w, committed, 0), TXC_OK);
    world_pass (w, 700000);
    assert_int_equal (s_query (w, committed, 0), TXC_FORGOTTEN);
}

/* A branch of the same transaction whose first statement was lost with its agent, and ran again in another.
 */
static void the_history_knows_which_branches_committed (void **state)
{
    world_t *w = *state;
    s_keep (w, 600000);
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    uint64_t token = client_token (w->session, tx, "bank_pg");
    assert_int_equal (world_commit (w, tx), TXC_OK);
    world_pass (w, 90000);
    assert_int_equal (s_status (w).outcomes, 0);
    w->drop = MSG_PHASE2_COMMIT;
    for (uint64_t stray = 0; stray < 2; stray++) {
        w->trace[0] = '\0';
        world_forge (w, 'L',
                     (msg_t){.type = MSG_INQUIRY,
                             .gtrid = gtrid,
                             .rm = "bank_pg",
                             .token = token + stray,
                             .epoch = w->last[MSG_AGENT_WELCOME].epoch});
        assert_int_equal (world_count (w, "PHASE2_ROLLBACK"), stray);
        assert_int_equal (w->last[MSG_PHASE2_COMMIT].token, token);
    }
}

/* A copy of a database that went back lists a branch as prepared that may have committed long ago. */
static void an_older_copy_is_told_nothing_that_may_be_forgotten (void **state)
{
    world_t *w = *state;
    s_keep (w, 60000);
    uint64_t tx = world_transfer (w);
    msg_t question = {.type = MSG_INQUIRY,
                      .gtrid = world_gtrid (w, tx),
                      .rm = "bank_pg",
                      .token = client_token (w->session, tx, "bank_pg"),
                      .inquiry.swept_slot = w->db[0].cursor.slot};
    assert_int_equal (world_commit (w, tx), TXC_OK);
    world_pass (w, 200000);
    assert_int_equal (s_status (w).history, 0);
    question.epoch = w->last[MSG_AGENT_WELCOME].epoch;
    w->last[MSG_INQUIRY_PENDING] = (msg_t){0};
    world_forge (w, 'L', question);
    assert_int_equal (w->last[MSG_INQUIRY_PENDING].inquiry_pending.code, TXC_FORGOTTEN);
}

static void what_has_not_ended_is_never_forgotten (void **state)
{
    world_t *w = *state;
    s_keep (w, 60000);
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    s_close_session (w);
    world_pass (w, 200000);
    assert_int_equal (s_query (w, gtrid, 0), TXC_OK);
    w->drop = 0;
    world_pass (w, 200000);
    assert_int_equal (s_query (w, gtrid, 0), TXC_FORGOTTEN);
}

/* Outcomes must expire according to the log alone, because the other replicas do not know which transactions
 * the leader is still working on. */
static void outcomes_grow_old_whatever_their_leader_has_in_flight (void **state)
{
    world_t *w = *state;
    s_keep (w, 600);
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    w->drop = MSG_PHASE2_ROLLBACK;
    s_resolve (w, world_gtrid (w, tx), VOTE_NO);
    s_close_session (w);
    world_pass (w, 200);
    assert_int_equal (s_status (w).transactions, 1);
    assert_int_equal (s_status (w).outcomes, 0);
    w->drop = 0;
    world_pass (w, 10000);
    assert_int_equal (s_status (w).transactions, 0);
    assert_int_equal (s_status (w).history, 0);
}

/* --- an agent that stays away ----------------------------------------------------------------------- */

/* A new leader awaits it. */
static void s_lose_agent (world_t *w)
{
    assert_int_equal (s_hello (w, "gone", "bank_xy", 1), TXC_OK);
    world_restart_replica (w);
    world_pass (w, 2000);
    uint32_t i = 0;
    assert_string_equal (replica_awaited (w->replica, &i), "bank_xy");
}

/* Else every application could begin nothing any more, one window after a leader was elected without it. */
static void an_agent_that_is_away_holds_back_no_low_water_mark (void **state)
{
    world_t *w = *state;
    s_lose_agent (w);
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    world_pass (w, 10000);
    assert_true (w->last[MSG_SESSION_ALIVE].session_alive.low > gtrid.n);
}

/* The absent agent's database may show a commit whose records the log has lost. So the leader must not
 * presume an abort until that database has accepted the log. */
static void a_low_water_mark_without_all_agents_proves_nothing (void **state)
{
    world_t *w = *state;
    gtrid_t unknown = world_gtrid (w, world_begin (w));
    msg_t question = {.type = MSG_INQUIRY,
                      .gtrid = unknown,
                      .rm = "bank_pg",
                      .token = 1,
                      .inquiry.age_ms = 100000,
                      .epoch = w->last[MSG_AGENT_WELCOME].epoch};
    s_lose_agent (w);
    client_status_t session = s_session (w);
    msg_t alive = {
        .type = MSG_SESSION_KEEPALIVE,
        .session_keepalive = {.session = session.session, .cluster = session.cluster, .low = unknown.n + 1}};
    for (int life = 0; life < 2; life++) {
        w->trace[0] = '\0';
        world_forge (w, 'L', alive);
        world_forge (w, 'L', question);
        assert_int_equal (world_count (w, "INQUIRY_PENDING"), 1);
        assert_int_equal (world_count (w, "PHASE2_ROLLBACK"), 0);
        world_restart_replica (w);
        world_pass (w, 2000);
    }
    assert_int_equal (s_hello (w, "gone", "bank_xy", 1), TXC_OK);
    w->drop = MSG_SWEEP;
    world_forge (w, 'L', (msg_t){.type = MSG_SWEEP_REQUEST, .rm = "bank_xy", .sweep_request.lock = 1});
    w->trace[0] = '\0';
    world_forge (w, 'L', question);
    assert_int_equal (world_count (w, "PHASE2_ROLLBACK"), 1);
}

/* Nor does one without any agent: the log may be a copy from before they came. */
static void a_log_that_knows_no_agent_presumes_nothing (void **state)
{
    world_t *w = *state;
    msg_t question = {.type = MSG_INQUIRY,
                      .gtrid = world_gtrid (w, world_begin (w)),
                      .rm = "bank_pg",
                      .token = 1,
                      .epoch = w->last[MSG_AGENT_WELCOME].epoch};
    client_status_t session = s_session (w);
    msg_t alive = {.type = MSG_SESSION_KEEPALIVE,
                   .session_keepalive = {
                       .session = session.session, .cluster = session.cluster, .low = question.gtrid.n + 1}};
    w->drop = MSG_AGENT_HELLO;
    w->drop_too = MSG_SWEEP_REQUEST;
    world_pass (w, 6000);
    world_replica_event (w, (event_t){.type = EVENT_AGENT_FORGET, .text = "agent"});
    assert_int_equal (world_count (w, "+AGENT"), WORLD_RMS);
    world_restart_replica (w);
    w->trace[0] = '\0';
    world_forge (w, 'L', alive);
    world_forge (w, 'L', question);
    assert_int_equal (world_count (w, "+LOW_WATER"), 1);
    assert_int_equal (world_count (w, "INQUIRY_PENDING"), 1);
    assert_int_equal (world_count (w, "PHASE2_ROLLBACK"), 0);
}

/* A branch that began under this leader cannot have been committed by a lost record. It is therefore rolled
 * back at once, and does not keep its locks until the absent agent returns. */
static void an_agent_that_is_away_holds_up_no_new_branch (void **state)
{
    world_t *w = *state;
    s_lose_agent (w);
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", FLAG_LAST), TXC_OK);
    s_close_session (w);
    w->trace[0] = '\0';
    world_pass (w, 5000);
    assert_int_equal (world_count (w, "*ROLLBACK"), 1);
}

/* Its part in a transaction is not known, and may never be: the application goes on. */
static void an_agent_that_is_away_holds_up_no_application (void **state)
{
    world_t *w = *state;
    s_lose_agent (w);
    gtrid_t gtrid = s_free_gtrid (w, 40);
    const branch_ref_t branches[] = {{.rm = "bank_xy", .token = 1, .count = 1}};
    msg_t commit = {.type = MSG_COMMIT,
                    .gtrid = gtrid,
                    .commit = {.branches = branches, .n_branches = 1, .timeout_ms = 1000}};
    world_forge (w, 'L', commit);
    assert_int_equal (s_status (w).transactions, 1);
    world_pass (w, 10000);
    /* The leader still waits, because the agent may come back soon. */
    assert_int_equal (s_status (w).transactions, 1);
    world_pass (w, 60000);
    assert_int_equal (s_status (w).transactions, 0);
    assert_int_equal (w->last[MSG_OUTCOME].outcome.code, TXC_UNKNOWN);
}

/* --- operators ----------------------------------------------------------------------------------- */

static void an_operator_rolls_back_what_is_not_decided (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    gtrid_t gtrid = world_gtrid (w, tx), foreign = gtrid;
    assert_int_equal (s_resolve (w, gtrid, VOTE_YES), TXC_EPROTO);
    foreign.cluster++;
    assert_int_equal (s_resolve (w, foreign, VOTE_NO), TXC_ENOTA);
    foreign = gtrid;
    foreign.session += 1000;
    assert_int_equal (s_resolve (w, foreign, VOTE_NO), TXC_ENOTA);
    w->trace[0] = '\0';
    s_resolve (w, gtrid, VOTE_NO);
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_int_equal (w->codes[commit], TXC_ROLLED_BACK);
    assert_int_equal (s_resolve (w, gtrid, VOTE_NO), TXC_EPROTO); /* decided */
    s_resolve (w, s_free_gtrid (w, 60), VOTE_NO); /* nothing in flight: decided all the same */
    assert_int_equal (world_count (w, "+ABORT"), 2);
    assert_int_equal (s_commit (w, s_free_gtrid (w, 60)), TXC_ROLLED_BACK);
}

static void an_operator_speaks_for_branches_that_do_not_come_back (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    w->trace[0] = '\0';
    s_resolve (w, world_gtrid (w, tx), VOTE_YES);
    assert_int_equal (world_count (w, "+HEURISTIC"), 2);
    assert_int_equal (world_count (w, "+END"), 1);
    assert_int_equal (w->codes[commit], TXC_OK); /* as decided: no damage */
    assert_int_equal (s_resolve (w, world_gtrid (w, tx), VOTE_YES), TXC_EPROTO);
}

/* One that is the highest there is leaves none for the next leader. */
static void an_epoch_that_nobody_can_follow_is_not_believed (void **state)
{
    world_t *w = *state;
    msg_t hello = {.type = MSG_AGENT_HELLO,
                   .agent_hello = {.version = CLUSTER_VERSION, .agent = "other"},
                   .epoch = {UINT64_MAX, 1}};
    uint64_t dropped = s_status (w).dropped;
    world_forge (w, 'L', hello);
    hello.epoch.round = UINT64_MAX - 70000;
    world_forge (w, 'L', hello);
    assert_int_equal (s_status (w).dropped, dropped + 2);
    hello.epoch.round = ROUND_MAX - 1; /* the next one has to be above it, and all after that */
    world_forge (w, 'L', hello);
    assert_int_equal (s_status (w).dropped, dropped + 3);
    world_pass (w, 3000);
    msg_t prevote = {
        .type = MSG_PAXOS_PREVOTE, .paxos = {.replica = 2, .prevote.from = 1}, .epoch = {UINT64_MAX, 2}};
    world_forge (w, 'L', prevote);
    prevote.epoch.round = ROUND_MAX - 1;
    world_forge (w, 'L', prevote);
    prevote.type = MSG_PAXOS_PREVOTED;
    prevote.epoch = (epoch_t){1, 2};
    prevote.paxos.prevoted.promised = (epoch_t){UINT64_MAX, 2};
    world_forge (w, 'L', prevote);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    hello.epoch.round = s_status (w).epoch.round + 5; /* of a leadership that this log does not know */
    world_forge (w, 'L', hello);
    assert_true (s_status (w).epoch.round > hello.epoch.round);
    world_pass (w, 3000);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    world_restart_replica (w);
    world_pass (w, 3000);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
}

/* Each rollback would leave an outcome on record. */
static void what_lies_beyond_the_window_is_not_settled (void **state)
{
    world_t *w = *state;
    gtrid_t near = s_free_gtrid (w, 70), far = s_free_gtrid (w, 70 + WINDOW);
    w->trace[0] = '\0';
    assert_int_equal (s_request (w, MSG_ROLLBACK, far, 0, 2), TXC_EOVERLOAD);
    far.mode = MODE_3PC;
    assert_int_equal (s_request (w, MSG_ROLLBACK, far, 0, 2), TXC_EOVERLOAD);
    assert_int_equal (world_count (w, "+ABORT") + world_count (w, "+ELECTED"), 0);
    assert_int_equal (s_request (w, MSG_ROLLBACK, near, 0, 2), TXC_ROLLED_BACK);
}

/* All transactions that the coordinator can have, of one session. */
static void a_session_leaves_transactions_for_others (void **state)
{
    world_t *w = *state;
    world_close (w);
    world_open_with (w, &(replica_config_t){.max_transactions = 8});
    w->drop = MSG_PREPARE;
    for (uint64_t n = 1; n <= 8; n++)
        assert_int_equal (s_commit (w, s_free_gtrid (w, n)), n <= 4 ? TXC_ENOTA : TXC_EOVERLOAD);
    world_forge (w, 'L', (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 5});
    gtrid_t other = s_free_gtrid (w, 1);
    other.session = w->last[MSG_SESSION_OPENED].session_opened.session;
    assert_int_equal (s_commit (w, other), TXC_ENOTA); /* not answered yet */
    assert_int_equal (s_status (w).transactions, 5);
}

static void a_key_leaves_transactions_for_others (void **state)
{
    world_t *w = *state;
    world_close (w);
    world_open_with (w, &(replica_config_t){.max_transactions = 8});
    w->drop = MSG_PREPARE;
    for (uint64_t nonce = 1; nonce <= 8; nonce++) {
        world_forge (
            w, 'L',
            (msg_t){.type = MSG_SESSION_OPEN, .sender = nonce < 8 ? 1 : 2, .session_open.nonce = nonce});
        gtrid_t gtrid = s_free_gtrid (w, 1);
        gtrid.session = w->last[MSG_SESSION_OPENED].session_opened.session;
        assert_int_equal (s_commit (w, gtrid), nonce == 7 ? TXC_EOVERLOAD : TXC_ENOTA);
    }
}

/* keyed: one key, from many addresses; otherwise one address. */
static void s_peer_leaves_sessions_for_others (world_t *w, bool keyed)
{
    world_close (w);
    world_open_with (w, &(replica_config_t){.max_sessions = 9}); /* one is the world's own */
    msg_t open = {.type = MSG_SESSION_OPEN, .peer = 1, .sender = keyed ? 1 : 0};
    for (open.session_open.nonce = 1; open.session_open.nonce <= 8; open.session_open.nonce++) {
        world_forge (w, 'L', open);
        assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code,
                          open.session_open.nonce <= 4 ? TXC_OK : TXC_EOVERLOAD);
        open.peer += keyed;
    }
    *(keyed ? &open.sender : &open.peer) = 2;
    world_forge (w, 'L', open);
    assert_int_equal (w->last[MSG_SESSION_OPENED].session_opened.code, TXC_OK);
}

static void a_peer_leaves_sessions_for_others (void **state)
{
    s_peer_leaves_sessions_for_others (*state, false);
    s_peer_leaves_sessions_for_others (*state, true);
}

/* Three-phase commits of a session that is older than the leader: an earlier one may have pre-committed them.
 */
static void branches_that_never_were_are_not_terminated_for_ever (void **state)
{
    enum { MAX = 64, PART = MAX / 8 };
    world_t *w = *state;
    world_close (w);
    world_open_with (w, &(replica_config_t){.max_transactions = MAX});
    world_restart_replica (w);
    world_pass (w, 3000);
    w->drop = MSG_TERMINATE; /* An agent that is asked would refuse, and so end the transaction. */
    msg_t commit = {.type = MSG_COMMIT, .commit = {.branches = s_branches, .n_branches = 2, .timeout_ms = 1}};
    for (uint64_t n = 1; n <= MAX / 2; n++) {
        commit.gtrid = s_free_gtrid (w, n);
        commit.gtrid.mode = MODE_3PC;
        world_forge (w, 'L', commit);
    }
    world_pass (w, 100);
    assert_int_equal (s_status (w).transactions, PART + 1);
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    world_pass (w, 120000);
    assert_int_equal (s_status (w).transactions, 0);
}

/* Its commit would wait for ever for the agent's acknowledgement. */
static void a_vote_for_a_resource_manager_that_nobody_serves_does_not_count (void **state)
{
    world_t *w = *state;
    const branch_ref_t branches[2] = {
        {.rm = "nobody", .token = 1, .vote = VOTE_YES, .vote_epoch = s_status (w).epoch},
        {.rm = "nothing", .token = 2, .vote = VOTE_YES, .vote_epoch = s_status (w).epoch}};
    msg_t commit = {.type = MSG_COMMIT, .gtrid = s_free_gtrid (w, 1)};
    commit.commit.branches = branches;
    commit.commit.n_branches = 2;
    commit.commit.timeout_ms = 1000;
    world_forge (w, 'L', commit);
    world_pass (w, 3000);
    assert_int_equal (s_status (w).commits, 0);
    assert_int_equal (w->last[MSG_OUTCOME].outcome.code, TXC_ROLLED_BACK);
}

static void a_replica_that_does_not_lead_decides_nothing (void **state)
{
    world_t *w = *state;
    replica_config_t config = {.id = 1, .seed = 7, .new_cluster = 0xc1u, .codec = &record_codec};
    replica_t *replica = replica_new (&config);
    update_t update;
    update_init (&update);
    event_t event = {.type = EVENT_RESOLVE, .gtrid = s_free_gtrid (w, 1), .vote = VOTE_NO, .route = 1};
    assert_int_equal (replica_step (replica, &event, &update), TXC_OK);
    assert_int_equal (update.n_messages, 1);
    assert_int_equal (update.messages[0].outcome.code, TXC_ENOTREADY);
    assert_int_equal (update.n_entries, 0);
    assert_true (replica_next_ms (replica) == UINT64_MAX);
    update_fini (&update);
    replica_destroy (&replica);
}

/* An agent without a branch in a three-phase commit says that it has committed: before the request, or after
 * it. */
static void only_a_participant_reports_the_outcome (void **state)
{
    world_t *w = *state;
    const branch_ref_t invented = {.rm = "bank_pg", .token = 77};
    for (int early = 0; early <= 1; early++) {
        uint64_t tx = world_do (w, (client_event_t){.op = OP_BEGIN, .mode = MODE_3PC});
        assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
        assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
        msg_t lie = {.type = MSG_DECIDED,
                     .gtrid = world_gtrid (w, tx),
                     .rm = "bank_pg",
                     .token = invented.token,
                     .participant = {.vote = VOTE_YES, .branches = &invented, .n_branches = 1}};
        w->drop = MSG_PREPARE;
        w->drop_too = MSG_PHASE2_COMMIT;
        w->trace[0] = '\0';
        if (early)
            world_forge (w, 'L', lie);
        assert_int_equal (world_commit (w, tx), early ? TXC_UNKNOWN : TXC_PENDING);
        world_forge (w, 'L', lie);
        assert_int_equal (world_count (w, "+COMMIT"), early);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (commits_that_cannot_be_are_refused),
        TEST (a_full_log_and_a_drain_refuse_new_commits_only),
        TEST (limits_are_kept),
        TEST (only_a_participant_reports_the_outcome),
        TEST (a_session_leaves_transactions_for_others),
        TEST (a_key_leaves_transactions_for_others),
        TEST (a_peer_leaves_sessions_for_others),
        TEST (branches_that_never_were_are_not_terminated_for_ever),
        TEST (a_vote_for_a_resource_manager_that_nobody_serves_does_not_count),
        TEST (a_session_belongs_to_the_key_that_opened_it),
        TEST (outcomes_on_record_are_limited_too),
        TEST (a_session_of_another_group_is_not_touched),
        TEST (the_low_water_mark_passes_only_what_is_over),
        TEST (a_low_water_mark_is_logged_once),
        TEST (the_low_water_mark_passes_a_commit_that_waits_for_a_branch),
        TEST (registrations_are_checked),
        TEST (two_agents_do_not_have_one_name),
        TEST (only_votes_of_this_epoch_and_branch_count),
        TEST (an_acknowledgement_of_another_epoch_or_state_is_none),
        TEST (a_heuristic_against_a_presumed_abort_is_recorded_with_it),
        TEST (a_rollback_waits_for_what_had_voted_yes),
        TEST (a_new_leader_asks_how_a_rollback_ended),
        TEST (a_commit_by_hand_behind_the_low_water_mark_is_not_told_rolled_back),
        TEST (rollbacks_through_the_group_are_answered_by_what_is_on_record),
        TEST (a_question_decides_nothing),
        TEST (outcomes_are_kept_whatever_the_low_water_mark_says),
        TEST (the_history_knows_which_branches_committed),
        TEST (an_older_copy_is_told_nothing_that_may_be_forgotten),
        TEST (what_has_not_ended_is_never_forgotten),
        TEST (outcomes_grow_old_whatever_their_leader_has_in_flight),
        TEST (an_agent_that_is_away_holds_back_no_low_water_mark),
        TEST (a_low_water_mark_without_all_agents_proves_nothing),
        TEST (a_log_that_knows_no_agent_presumes_nothing),
        TEST (an_agent_that_is_away_holds_up_no_new_branch),
        TEST (an_agent_that_is_away_holds_up_no_application),
        TEST (an_operator_rolls_back_what_is_not_decided),
        TEST (an_operator_speaks_for_branches_that_do_not_come_back),
        TEST (an_epoch_that_nobody_can_follow_is_not_believed),
        TEST (what_lies_beyond_the_window_is_not_settled),
        TEST (a_replica_that_does_not_lead_decides_nothing),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
