/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last resource: the Intent record, the resource's answer, and repeated requests for that answer. In
 * these tests, bank_pg is the last resource.
 */
#include "../../test.h"

#include "base/mem.h"
#include "core/coordinator/state/state.h"
#include "../core_world.h"
#include "wire/codec.h"

enum { PG, MY };

static int s_setup (void **state)
{
    static world_t world;
    *state = &world;
    world_open_last (&world, 1u << PG);
    return 0;
}

/* True if the first of a word stands before the first of another. */
static bool s_is_before (const world_t *w, const char *first, const char *second)
{
    const char *a = strstr (w->trace, first), *b = strstr (w->trace, second);
    return a && b && a < b;
}

static int s_code (const world_t *w, uint64_t operation)
{
    return w->codes[operation];
}

/* A transfer whose last resource was asked and has not answered; returns the operation of its commit. */
static uint64_t s_asked (world_t *w)
{
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][PG] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    assert_int_equal (world_count (w, "+INTENT"), 1);
    return w->operation;
}

/* --- its word ------------------------------------------------------------------- */

static void it_is_asked_behind_its_intent (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "*PREPARE"), 2);
    assert_int_equal (world_count (w, "+INTENT"), 1);
    assert_true (s_is_before (w, "*PREPARE", "+INTENT"));
    assert_non_null (strstr (strstr (w->trace, "+INTENT"), "*PREPARE"));
    assert_true (s_is_before (w, "+INTENT", "+COMMIT"));
    assert_int_equal (db_count (&w->db[PG], DB_COMMITTED), 1);
    world_pass (w, 2000);
    assert_int_equal (db_count (&w->db[PG], DB_NONE), DB_ROWS); /* the sweep has deleted its marker */
}

static void its_no_rolls_back_by_a_record (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][PG] = WORK_ROLLED_BACK;
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "+ABORT"), 1); /* an Intent is on record: a presumption is not enough */
    assert_int_equal (world_count (w, "*ROLLBACK"), 1);
}

static void it_is_not_asked_if_another_says_no (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][MY] = WORK_ROLLED_BACK;
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "+INTENT"), 0);
    assert_int_equal (world_count (w, "*PREPARE"), 1);
}

static void it_may_have_written_nothing (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][PG] = WORK_READ_ONLY;
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

static void nobody_may_have_written_anything (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][PG] = w->status[WORK_PREPARE][MY] = WORK_READ_ONLY;
    assert_int_equal (world_commit (w, tx), TXC_OK);
    /* The Commit record is still needed, to close the Intent. */
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

static void alone_it_commits_in_one_phase (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "+INTENT"), 0);
}

static void the_hint_does_not_commit_it (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    w->last_status[PG] = WORK_OK;
    assert_int_equal (world_exec (w, tx, "bank_pg", FLAG_LAST), TXC_OK);
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.vote, VOTE_NONE);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "+INTENT"), 1);
}

/* --- without its word ------------------------------------------------------------- */

static void a_lost_answer_is_looked_for (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][PG] = WORK_LOST;
    w->lost_is_done = true;
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "*refuse"), 1);
}

static void a_commit_that_did_not_happen_never_will (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][PG] = WORK_LOST;
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "*refuse"), 1);
    assert_int_equal (world_count (w, "+ABORT"), 1);
}

static void a_time_out_is_no_reason (void **state)
{
    world_t *w = *state;
    uint64_t commit = s_asked (w);
    world_pass (w, 20000);
    assert_int_equal (world_count (w, "+ABORT"), 0);
    world_answer (w, WORK_OK);
    world_pass (w, 20000);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
    assert_int_not_equal (s_code (w, commit), TXC_ROLLED_BACK);
}

static void a_rollback_comes_too_late (void **state)
{
    world_t *w = *state;
    s_asked (w);
    msg_t rollback = {.type = MSG_ROLLBACK, .gtrid = w->last[MSG_PREPARE].gtrid};
    world_forge (w, 'L', rollback);
    assert_int_equal (world_count (w, "+ABORT"), 0);
    world_answer (w, WORK_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

/* A vote that is no final no: the agent could not tell. */
static void doubt_is_no_reason (void **state)
{
    world_t *w = *state;
    s_asked (w);
    msg_t vote = world_about (&w->last[MSG_PREPARE], MSG_VOTE);
    vote.vote.lock = w->held.lock;
    vote.vote.vote = VOTE_NO_NOT_FINAL;
    world_forge (w, 'L', vote);
    assert_int_equal (world_count (w, "+ABORT"), 0);
    world_answer (w, WORK_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

static void the_end_of_its_session_waits (void **state)
{
    world_t *w = *state;
    s_asked (w);
    client_status_t session;
    client_status (w->session, &session);
    world_forge (w, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = session.session, .cluster = session.cluster}});
    assert_int_equal (world_count (w, "+SESSION_CLOSE"), 0);
    world_answer (w, WORK_OK);
    world_pass (w, 1000);
    assert_true (s_is_before (w, "+COMMIT", "+SESSION_CLOSE"));
}

static void a_new_leader_asks_again (void **state)
{
    world_t *w = *state;
    uint64_t commit = s_asked (w);
    w->status[WORK_PREPARE][PG] = WORK_OK;
    world_restart_replica (w);
    world_answer (w, WORK_OK);
    world_pass (w, 4000);
    assert_int_equal (s_code (w, commit), TXC_OK);
    assert_int_equal (world_count (w, "+INTENT"), 1);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

/* A restored log may lack the records by which the last resource has committed and its marker was swept. So a
 * "no" from the last resource proves nothing, and an operator must decide. */
static void its_no_proves_nothing_to_an_older_log (void **state)
{
    world_t *w = *state;
    s_asked (w);
    world_lose_log (w);
    assert_int_equal (world_count (w, "+LOSS"), 1);
    world_answer (w, WORK_ROLLED_BACK);
    world_pass (w, 4000);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_NO);
    assert_int_equal (world_count (w, "+ABORT"), 0);
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE,
                                      .gtrid = w->last[MSG_PREPARE].gtrid,
                                      .vote = VOTE_YES,
                                      .route = 5,
                                      .text = "test"});
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

static void an_operator_may_say_what_it_did (void **state)
{
    world_t *w = *state;
    s_asked (w);
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE,
                                      .gtrid = w->last[MSG_PREPARE].gtrid,
                                      .vote = VOTE_NO,
                                      .route = 5,
                                      .text = "test"});
    assert_int_equal (world_count (w, "+ABORT"), 1);
}

/* An operator's word was wrong: nothing that rolled back is acknowledged as a commit. */
static void a_wrong_word_of_an_operator_is_reported (void **state)
{
    world_t *w = *state;
    uint64_t commit = s_asked (w);
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE,
                                      .gtrid = w->last[MSG_PREPARE].gtrid,
                                      .vote = VOTE_YES,
                                      .route = 5,
                                      .text = "test"});
    assert_int_equal (world_count (w, "+COMMIT"), 1);
    world_answer (w, WORK_ROLLED_BACK);
    world_pass (w, 4000);
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
    assert_int_equal (s_code (w, commit), TXC_MIXED);
}

/* --- the agent ------------------------------------------------------------------------ */

/* The agent is asked about a branch that it does not know.  Its no is final, so the database must refuse a
 * late commit. */
static void what_is_not_known_is_ruled_out (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    msg_t prepare = w->last[MSG_PREPARE];
    prepare.type = MSG_PREPARE;
    prepare.prepare.last_resource = true;
    prepare.token += 5; /* not one of those that it remembers */
    copy_text (prepare.rm, sizeof prepare.rm, "bank_pg");
    world_forge (w, 'A', prepare);
    assert_int_equal (world_count (w, "*refuse"), 1);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_NO);
    assert_int_equal (db_state (&w->db[PG], &prepare.gtrid, prepare.token), DB_REFUSED);
}

static void a_coordinator_that_does_not_know_it_is_told (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->status[WORK_PREPARE][MY] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    msg_t prepare = w->last[MSG_PREPARE];
    prepare.type = MSG_PREPARE;
    prepare.prepare.last_resource = false;
    copy_text (prepare.rm, sizeof prepare.rm, "bank_pg");
    world_forge (w, 'A', prepare);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_NO_NOT_FINAL);
    assert_int_equal (world_count (w, "*PREPARE"), 1); /* that of bank_my */
}

static void three_phase_commit_is_refused (void **state)
{
    world_t *w = *state;
    client_status_t session;
    client_status (w->session, &session);
    msg_t exec = {.type = MSG_EXEC,
                  .gtrid = {session.cluster, session.session, 100, MODE_3PC, false},
                  .exec = {.seq = 1, .incarnation = 0xabcd},
                  .rm = "bank_pg"};
    exec.body = blob_new ("x", 1);
    world_forge (w, 'A', exec);
    blob_destroy (&exec.body);
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.code, TXC_EMODE);
}

static void two_of_them_are_refused (void **state)
{
    static world_t world;
    (void) state;
    world_open_last (&world, 1u << PG | 1u << MY);
    uint64_t tx = world_transfer (&world);
    assert_int_equal (world_commit (&world, tx), TXC_ROLLED_BACK);
    assert_non_null (strstr (world.errors[world.operation].text, "two of its resource managers"));
    assert_int_equal (world_count (&world, "*PREPARE"), 0);
    world_close (&world);
}

/* --- the record ------------------------------------------------------------------------- */

typedef struct book {
    state_t registry;
    uint64_t slot;
} book_t;

static bool s_apply (book_t *book, rec_t record)
{
    uint8_t bytes[RECORD_MAX];
    size_t size = record_codec.encode (&record, bytes);
    return state_apply (&book->registry, ++book->slot, &record, bytes, size, NULL, NULL);
}

static void s_book_open (book_t *book)
{
    *book = (book_t){.slot = 0};
    state_init (&book->registry, &record_codec);
    assert_true (s_apply (book, (rec_t){.type = REC_FORMAT, .format.cluster = 7}));
    assert_true (s_apply (book, (rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = 9}));
}

static rec_t s_intent (const book_t *book, uint64_t n)
{
    (void) book;
    rec_t record = {.type = REC_INTENT,
                    .gtrid = {7, 2, n, MODE_2PC, false},
                    .rm = "bank_pg",
                    .token = 5,
                    .n_branches = 2};
    record.branches[0] = (branch_ref_t){.rm = "bank_my", .token = 4, .vote = VOTE_YES};
    record.branches[1] = (branch_ref_t){.rm = "bank_pg", .token = 5};
    return record;
}

static void an_intent_survives_a_checkpoint (void **state)
{
    (void) state;
    book_t book;
    state_t other;
    buffer_t checkpoint = {0};
    parts_t parts = {0};
    s_book_open (&book);
    assert_true (s_apply (&book, s_intent (&book, 3)));
    assert_false (s_apply (&book, s_intent (&book, 3)));
    state_checkpoint (&book.registry, &checkpoint, &parts);
    assert_int_equal (parts.n, 0);
    state_init (&other, &record_codec);
    assert_int_equal (state_restore (&other, checkpoint.bytes, checkpoint.size), TXC_OK);
    gtrid_t gtrid = {7, 2, 3, MODE_2PC, false};
    const intent_t *intent = state_intent (&other, &gtrid);
    assert_non_null (intent);
    assert_int_equal (intent->n_branches, 2);
    assert_int_equal (intent->token, 5);
    assert_string_equal (intent->rm, "bank_pg");
    free (checkpoint.bytes);
    state_fini (&other);
    state_fini (&book.registry);
}

static void its_outcome_is_never_void (void **state)
{
    (void) state;
    book_t book;
    s_book_open (&book);
    assert_true (s_apply (&book, s_intent (&book, 3)));
    rec_t mark = {.type = REC_LOW_WATER, .session = 2, .low_water.low = 100};
    assert_true (s_apply (&book, mark));
    assert_int_equal (state_session (&book.registry, 2)->low, 3); /* no further */
    assert_true (s_apply (&book, (rec_t){.type = REC_SESSION_CLOSE, .session = 2}));
    rec_t commit = s_intent (&book, 3);
    commit.type = REC_COMMIT;
    commit.rm[0] = '\0';
    assert_true (s_apply (&book, commit));
    assert_null (state_intent (&book.registry, &commit.gtrid));
    state_fini (&book.registry);
}

static void a_late_intent_is_void (void **state)
{
    (void) state;
    book_t book;
    s_book_open (&book);
    assert_true (s_apply (&book, (rec_t){.type = REC_LOW_WATER, .session = 2, .low_water.low = 4}));
    assert_false (s_apply (&book, s_intent (&book, 3)));
    assert_true (s_apply (&book, (rec_t){.type = REC_SESSION_CLOSE, .session = 2}));
    assert_false (s_apply (&book, s_intent (&book, 8)));
    state_fini (&book.registry);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, world_teardown)
    const struct CMUnitTest tests[] = {
        TEST (it_is_asked_behind_its_intent),
        TEST (its_no_rolls_back_by_a_record),
        TEST (it_is_not_asked_if_another_says_no),
        TEST (it_may_have_written_nothing),
        TEST (nobody_may_have_written_anything),
        TEST (alone_it_commits_in_one_phase),
        TEST (the_hint_does_not_commit_it),
        TEST (a_lost_answer_is_looked_for),
        TEST (a_commit_that_did_not_happen_never_will),
        TEST (a_time_out_is_no_reason),
        TEST (a_rollback_comes_too_late),
        TEST (doubt_is_no_reason),
        TEST (the_end_of_its_session_waits),
        TEST (a_new_leader_asks_again),
        TEST (its_no_proves_nothing_to_an_older_log),
        TEST (an_operator_may_say_what_it_did),
        TEST (a_wrong_word_of_an_operator_is_reported),
        TEST (what_is_not_known_is_ruled_out),
        TEST (a_coordinator_that_does_not_know_it_is_told),
        TEST (three_phase_commit_is_refused),
        cmocka_unit_test (two_of_them_are_refused),
        cmocka_unit_test (an_intent_survives_a_checkpoint),
        cmocka_unit_test (its_outcome_is_never_void),
        cmocka_unit_test (a_late_intent_is_void),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
