/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The scripts for XA switches and for Java's XAResource, with every return code at every call.
 *
 * The table is taken from chapter 5 of the XA specification (C193), and uses nothing of xa_code.c.
 */
#include "../../test.h"

#include <xa.h>

#include "core/branch/script.h"

/* What is known about a branch. */
typedef enum fate { UNKNOWN, PREPARED, READ_ONLY, COMMITTED, UNDONE, MIXED, HAZARD, ABSENT } fate_t;

enum { NO_REPLY = -1000 };

/* What a code proves when each of these calls returns it.  A code that is not allowed there proves nothing.
 */
typedef struct meaning {
    int code;
    fate_t prepare, one_phase, commit, rollback;
} meaning_t;

static const meaning_t s_table[] = {
    {XA_OK, PREPARED, COMMITTED, COMMITTED, UNDONE},
    {XA_RDONLY, READ_ONLY, UNKNOWN, UNKNOWN, UNKNOWN},
    {XA_HEURCOM, UNKNOWN, COMMITTED, COMMITTED, COMMITTED},
    {XA_HEURRB, UNKNOWN, UNDONE, UNDONE, UNDONE},
    {XA_HEURMIX, UNKNOWN, MIXED, MIXED, MIXED},
    {XA_HEURHAZ, UNKNOWN, HAZARD, HAZARD, HAZARD},
    {XA_RBROLLBACK, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBCOMMFAIL, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBDEADLOCK, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBINTEGRITY, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBOTHER, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBPROTO, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBTIMEOUT, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XA_RBTRANSIENT, UNDONE, UNDONE, UNKNOWN, UNDONE},
    {XAER_RMERR, UNKNOWN, UNDONE, UNDONE, UNKNOWN},
    {XAER_NOTA, UNKNOWN, UNKNOWN, ABSENT, ABSENT},
    {.code = XA_RETRY},
    {.code = XA_NOMIGRATE},
    {.code = XAER_ASYNC},
    {.code = XAER_INVAL},
    {.code = XAER_PROTO},
    {.code = XAER_RMFAIL},
    {.code = XAER_DUPID},
    {.code = XAER_OUTSIDE},
    {.code = XA_RBEND + 1},
    {.code = -77},
    {.code = NO_REPLY},
};
enum { CODES = sizeof s_table / sizeof *s_table };

static bool s_is_heuristic (int code)
{
    return code == XA_HEURCOM || code == XA_HEURRB || code == XA_HEURMIX || code == XA_HEURHAZ;
}

/* --- running a case ---------------------------------------------------------------------------- */

/* A case gives one code to the call under test, and another one to the call that may follow. */
static meaning_t s_first, s_second;
static script_t s_script;

#define EXPECT(condition) s_expect (condition, #condition)

static void s_expect (bool holds, const char *condition)
{
    if (!holds)
        fail_msg ("dialect %d, op %d, codes %d and %d, status %d, heur %d: %s", s_script.connection.dialect,
                  s_script.op, s_first.code, s_second.code, s_script.done.status, s_script.done.heur,
                  condition);
}

static bool s_is_java (void)
{
    return s_script.connection.dialect == TXC_DIALECT_JTA;
}

/* Java's drivers return XAER_RMERR for any failure, also for a lost answer. */
static meaning_t s_meaning (int row)
{
    return s_is_java() && s_table[row].code == XAER_RMERR ? (meaning_t){.code = XAER_RMERR} : s_table[row];
}

static void s_run_cases (void **state)
{
    void (*const *check) (void) = *state;
    for (int i = 0; i < 2 * CODES * CODES; i++) {
        s_script = (script_t){.rm = "bank",
                              .gtrid = "g",
                              .bqual = "b",
                              .lock = 77,
                              .connection.dialect = i % 2 ? TXC_DIALECT_JTA : TXC_DIALECT_XA};
        s_first = s_meaning (i / 2 / CODES);
        s_second = s_meaning (i / 2 % CODES);
        (*check)();
    }
}

static void s_answer (txc_xa_call_t call, long flags, int code)
{
    EXPECT (s_script.turn == TURN_STEP && s_script.step.call == call && s_script.step.flags == flags);
    if (code != NO_REPLY)
        s_script.step.reply = (txc_sql_reply_t){.native = code};
    script_next (&s_script);
}

/* No agent will see a branch that has not voted, so the script must have its heuristic end forgotten. */
static void s_answer_and_forget (txc_xa_call_t call, long flags, int code)
{
    s_answer (call, flags, code);
    if (s_is_heuristic (code))
        s_answer (TXC_XA_FORGET, TMNOFLAGS, s_second.code);
}

/* Returns what the script tells the session. */
static fate_t s_verdict (void)
{
    const work_done_t *done = &s_script.done;
    EXPECT (s_script.turn == TURN_RESULT);
    if (done->heur == HEUR_MIXED || done->heur == HEUR_HAZARD) {
        EXPECT (done->error.text[0] != '\0');
        return done->heur == HEUR_MIXED ? MIXED : HAZARD;
    }
    if (done->heur == HEUR_ROLLED_BACK || done->status == WORK_ROLLED_BACK)
        return UNDONE;
    if (done->status == WORK_OK && s_script.op == WORK_PREPARE)
        return PREPARED;
    if (done->status == WORK_OK)
        return s_script.op == WORK_ROLLBACK ? UNDONE : COMMITTED;
    if (done->status == WORK_ERROR && s_script.op == WORK_COMMIT_ONE_PHASE)
        return UNDONE; /* the commit was not sent */
    if (done->status == WORK_READ_ONLY)
        return READ_ONLY;
    return done->status == WORK_ABSENT ? ABSENT : UNKNOWN;
}

/* A branch that commits while the others roll back makes the transaction mixed. */
static fate_t s_after_rollback (fate_t fate)
{
    return fate == COMMITTED && s_script.op != WORK_COMMIT_ONE_PHASE ? MIXED : fate;
}

/* --- the calls --------------------------------------------------------------------------------- */

static void only_xa_ok_begins_a_branch (void)
{
    script_start (&s_script, SCRIPT_BEGIN, false);
    s_answer (TXC_XA_START, TMNOFLAGS, s_first.code);
    bool is_lost = s_first.code == XAER_RMFAIL || s_first.code == NO_REPLY;
    EXPECT (s_script.turn == TURN_RESULT && (s_script.done.status == WORK_OK) == (s_first.code == XA_OK));
    EXPECT ((s_script.done.error.code == TXC_EPROTO) == (s_first.code == XAER_OUTSIDE));
    EXPECT ((s_script.done.error.code == TXC_ERMFAIL) == is_lost);
    EXPECT (s_script.is_reusable == (s_first.code != XA_OK && !is_lost));
}

/* The branch was never prepared, so it cannot commit even if the rollback fails. */
static void s_roll_back_open (void)
{
    s_answer_and_forget (TXC_XA_ROLLBACK, TMNOFLAGS, s_second.code);
    fate_t fate = s_second.rollback;
    EXPECT (s_script.is_reusable == (fate != UNKNOWN));
    if (fate == UNKNOWN && s_script.op == WORK_ROLLBACK)
        EXPECT (s_verdict() == UNKNOWN);
    else
        EXPECT (s_verdict() == (fate == UNKNOWN || fate == ABSENT ? UNDONE : s_after_rollback (fate)));
}

static void a_failed_end_leaves_only_the_rollback (void)
{
    for (int prepares = 0; prepares < 2 && s_first.code != XA_OK; prepares++) {
        script_start (&s_script, prepares ? WORK_PREPARE : WORK_COMMIT_ONE_PHASE, false);
        s_answer (TXC_XA_END, TMSUCCESS, s_first.code);
        s_roll_back_open();
    }
}

static void an_open_branch_is_rolled_back_after_any_end (void)
{
    script_start (&s_script, WORK_ROLLBACK, false);
    s_answer (TXC_XA_END, TMFAIL, s_first.code);
    s_roll_back_open();
}

/* After a code that proves nothing, only a rollback can tell the branch's fate, and free its locks. */
static fate_t s_undo (void)
{
    if (s_first.code == XAER_RMFAIL || s_first.code == NO_REPLY || s_first.code == XAER_NOTA)
        return UNKNOWN;
    s_answer_and_forget (TXC_XA_ROLLBACK, TMNOFLAGS, s_second.code);
    /* Some of Java's drivers accept the rollback of a committed branch. */
    if (s_is_java() && s_script.op == WORK_COMMIT_ONE_PHASE && !s_is_heuristic (s_second.code))
        return UNKNOWN;
    return s_second.rollback == ABSENT ? UNKNOWN : s_after_rollback (s_second.rollback);
}

static void prepare_votes_as_its_code_proves (void)
{
    script_start (&s_script, WORK_PREPARE, false);
    s_answer (TXC_XA_END, TMSUCCESS, XA_OK);
    s_answer_and_forget (TXC_XA_PREPARE, TMNOFLAGS, s_first.code);
    /* XA does not allow a heuristic code here, but its warning must not be dropped. */
    fate_t fate = s_is_heuristic (s_first.code) ? s_after_rollback (s_first.rollback) : s_first.prepare;
    if (fate == UNKNOWN)
        fate = s_undo();
    EXPECT (s_verdict() == fate && !s_script.done.marked);
    EXPECT (s_script.is_reusable == (fate != UNKNOWN && fate != PREPARED));
}

static void one_phase_ends_as_its_code_proves (void)
{
    script_start (&s_script, WORK_COMMIT_ONE_PHASE, false);
    s_answer (TXC_XA_END, TMSUCCESS, XA_OK);
    s_answer_and_forget (TXC_XA_COMMIT, TMONEPHASE, s_first.code);
    fate_t fate = s_first.one_phase == UNKNOWN ? s_undo() : s_first.one_phase;
    EXPECT (s_verdict() == fate);
    EXPECT (s_script.is_reusable == (fate != UNKNOWN));
}

/* Only the agent calls xa_forget for a prepared branch.  So the script leaves even a harmless heuristic end
 * to it. */
static void commit_keeps_each_sign_of_another_end (void)
{
    script_start (&s_script, WORK_COMMIT, true);
    s_answer (TXC_XA_COMMIT, TMNOFLAGS, s_first.code);
    meaning_t last = s_first;
    bool hints_at_rollback = s_first.prepare == UNDONE || s_first.code == XAER_RMERR;
    if (s_first.commit == UNKNOWN && hints_at_rollback) {
        s_answer (TXC_XA_COMMIT, TMNOFLAGS, s_second.code);
        last = s_second;
        if (last.commit == UNKNOWN || last.commit == ABSENT)
            last.commit = HAZARD;
    }
    EXPECT (s_verdict() == (last.code == XA_HEURCOM ? UNKNOWN : last.commit));
    EXPECT ((s_script.done.status == WORK_OK) == (last.code == XA_OK));
}

static void rollback_keeps_each_sign_of_another_end (void)
{
    script_start (&s_script, WORK_ROLLBACK, true);
    s_answer (TXC_XA_ROLLBACK, TMNOFLAGS, s_first.code);
    EXPECT (s_verdict() == (s_first.code == XA_HEURRB ? UNKNOWN : s_after_rollback (s_first.rollback)));
    EXPECT (s_script.is_reusable == (s_first.rollback != UNKNOWN));
}

/* --- single cases ------------------------------------------------------------------------------ */

static void a_read_only_branch_gets_no_call_after_its_vote (void **state)
{
    (void) state;
    for (int commits = 0; commits < 2; commits++) {
        s_script = (script_t){.connection.dialect = TXC_DIALECT_XA};
        script_start (&s_script, WORK_PREPARE, false);
        s_answer (TXC_XA_END, TMSUCCESS, XA_OK);
        s_answer (TXC_XA_PREPARE, TMNOFLAGS, XA_RDONLY);
        script_start (&s_script, commits ? WORK_COMMIT : WORK_ROLLBACK, false);
        assert_int_equal (s_verdict(), commits ? COMMITTED : UNDONE);
    }
}

/* The agent would take its lost one-phase commit for a rollback. */
static void no_branch_begins_where_markers_count (void **state)
{
    (void) state;
    s_script = (script_t){.connection.dialect = TXC_DIALECT_XA, .markers = true};
    script_start (&s_script, SCRIPT_BEGIN, false);
    assert_true (s_script.turn == TURN_RESULT && s_script.is_reusable);
    assert_int_equal (s_script.done.error.code, TXC_ECONFIG);
}

#define FOR_ALL_CODES(check)                                                                                 \
    {                                                                                                        \
        .name = #check, .test_func = s_run_cases, .initial_state = (void (*[]) (void))                       \
        {                                                                                                    \
            check                                                                                            \
        }                                                                                                    \
    }

int main (void)
{
    const struct CMUnitTest tests[] = {
        FOR_ALL_CODES (only_xa_ok_begins_a_branch),
        FOR_ALL_CODES (a_failed_end_leaves_only_the_rollback),
        FOR_ALL_CODES (an_open_branch_is_rolled_back_after_any_end),
        FOR_ALL_CODES (prepare_votes_as_its_code_proves),
        FOR_ALL_CODES (one_phase_ends_as_its_code_proves),
        FOR_ALL_CODES (commit_keeps_each_sign_of_another_end),
        FOR_ALL_CODES (rollback_keeps_each_sign_of_another_end),
        cmocka_unit_test (a_read_only_branch_gets_no_call_after_its_vote),
        cmocka_unit_test (no_branch_begins_where_markers_count),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
