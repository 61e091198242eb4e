/*
 * Enlisted branches: what an agent and an application's session make of each other's words.  The rule is that
 * a branch which its owner has prepared has voted yes, and is ended by an outcome only.
 */
#include "test.h"

#include "base/mem.h"
#include "core_world.h"
#include "wire/codec.h"

enum { PG, MY };
static const char *const s_rms[] = {"bank_pg", "bank_my"};

static void s_enlist (world_t *w, uint64_t tx, int rm)
{
    session_event_t event = {
        .op = OP_ENLIST, .tx = tx, .rm = s_rms[rm], .evidence = rm == PG ? "pg session" : "my session"};
    assert_int_equal (world_code (w, event), TXC_OK);
}

static uint64_t s_transfer (world_t *w)
{
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    s_enlist (w, tx, MY);
    assert_int_equal (world_count (w, "!OWNER"), 1); /* only MariaDB's session holds what it prepares */
    w->trace[0] = '\0';
    return tx;
}

/* What is to be done at rm; WORK_NONE: nothing. */
static unsigned s_work (const world_t *w, uint64_t tx, int rm)
{
    session_work_t work[BRANCHES_MAX];
    uint32_t n = session_work (w->session, tx, work);
    for (uint32_t i = 0; i < n; i++)
        if (strcmp (work[i].rm, s_rms[rm]) == 0)
            return work[i].op;
    return WORK_NONE;
}

static int s_owned (world_t *w, uint64_t tx, int rm, work_op_t op, uint8_t status)
{
    work_done_t done = {.op = (uint8_t) op, .status = status};
    if (status == WORK_LOST || status == WORK_ROLLED_BACK)
        error_set (&done.error, TXC_ERMFAIL, "as the test says");
    return world_code (w, (session_event_t){.op = OP_OWNED, .tx = tx, .rm = s_rms[rm], .done = &done});
}

/* Asks for the commit and prepares both branches, as they come to. */
static void s_prepare (world_t *w, uint64_t tx, uint8_t pg, uint8_t my)
{
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_PREPARE);
    assert_int_equal (s_work (w, tx, MY), WORK_PREPARE);
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, pg), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_PREPARE, my), TXC_OK);
}

static agent_status_t s_status (const world_t *w)
{
    agent_status_t status;
    agent_status (w->agent, &status);
    return status;
}

/* The agent's question, as if its first copy had come late. */
static void s_ask (world_t *w, uint64_t tx, int rm, work_op_t op, bool outcome)
{
    msg_t message = {.type = MSG_OWNER_WORK,
                     .gtrid = world_gtrid (w, tx),
                     .token = session_token (w->session, tx, s_rms[rm]),
                     .owner_work = {.work = (uint8_t) op, .outcome = outcome}};
    copy_text (message.rm, sizeof message.rm, s_rms[rm]);
    world_forge (w, 'C', message);
}

/* --- by hand --------------------------------------------------------------------------- */

/* The commit request was lost, and an operator commits each branch.  That puts nothing on record, where
 * others look for the outcome. */
static void what_an_operator_commits_is_put_on_record (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_COMMIT;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    world_pass (w, 500); /* the agents are told when no answer comes */
    for (int rm = PG; rm <= MY; rm++) {
        agent_event_t end = {.type = AGENT_OPERATOR,
                             .gtrid = world_gtrid (w, tx),
                             .token = session_token (w->session, tx, s_rms[rm]),
                             .vote = VOTE_YES};
        copy_text (end.rm, sizeof end.rm, s_rms[rm]);
        world_agent_event (w, end);
        assert_int_equal (s_work (w, tx, rm), WORK_COMMIT);
        assert_int_equal (s_owned (w, tx, rm, WORK_COMMIT, WORK_OK), TXC_OK);
    }
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    w->drop = 0;
    world_pass (w, 5000);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
    assert_int_equal (w->codes[commit], TXC_OK);
}

/* --- canceled ---------------------------------------------------------------------------- */

/* The leader has rolled it back by then: what is open on the caller's connection must not stay so. */
static void what_was_canceled_is_rolled_back_by_its_owner (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    assert_int_equal (world_exec (w, tx, s_rms[MY], FLAG_LAST), TXC_OK);
    assert_int_equal (world_code (w, (session_event_t){.op = OP_CANCEL, .tx = tx}), TXC_OK);
    world_pass (w, 100);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_ROLLBACK);
    assert_int_equal (s_owned (w, tx, PG, WORK_ROLLBACK, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
}

/* --- the usual way --------------------------------------------------------------------- */

static void both_are_prepared_and_committed_by_their_owner (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_OK);
    assert_int_equal (s_work (w, tx, PG), WORK_COMMIT);
    assert_int_equal (s_work (w, tx, MY), WORK_COMMIT);
    assert_string_equal (w->trace, "COMMIT +COMMIT DECISION "); /* its agents hear of it afterwards */
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "*PREPARE") + world_count (w, "*COMMIT"), 0);
    assert_int_equal (world_count (w, "+COMMIT"), 1);
}

static void a_branch_that_cannot_be_prepared_is_a_no (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_ROLLED_BACK, WORK_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 0);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "!FORGET"), 1); /* of the session that held it */
    assert_int_equal (s_status (w).prepared, 0);
}

/* Nor is it waited for when its caller asks once more, however long that would wait. */
static void a_rollback_does_not_wait_for_a_silent_agent (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_OWNER_WORK;
    s_prepare (w, tx, WORK_ROLLED_BACK, WORK_OK);
    session_event_t commit = {.op = OP_COMMIT, .tx = tx, .timeout_ms = 3600000};
    assert_int_equal (world_code (w, commit), TXC_PENDING);
    uint64_t operation = w->operation;
    world_pass (w, 6000);
    assert_int_equal (w->codes[operation], TXC_ROLLED_BACK);
}

/* Its agent may have been started anew, and then knows nothing of it. */
static void what_only_read_ends_with_the_outcome (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    w->drop = MSG_OWNER_WORK;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, WORK_READ_ONLY), TXC_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_COMMIT);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

/* Its agent was started anew, ended the branch, and has forgotten it: nobody will ask for it any more. */
static void what_is_completed_is_not_waited_for (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_OWNER_WORK;
    w->drop_too = MSG_DECISION;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    session_event_t commit = {.op = OP_COMMIT, .tx = tx, .timeout_ms = 3600000};
    assert_int_equal (world_code (w, commit), TXC_PENDING);
    uint64_t operation = w->operation;
    world_forge (w, 'C', (msg_t){.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx)});
    assert_int_equal (w->codes[operation], TXC_OK);
}

/* The decision is enough for the caller, whose branches are committed with it. */
static void what_is_decided_is_committed_at_once (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_OWNER_WORK;
    w->drop_too = MSG_DECISION;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    session_event_t commit = {
        .op = OP_COMMIT, .tx = tx, .timeout_ms = UINT32_MAX, .flags = FLAG_DECISION_LOGGED};
    assert_int_equal (world_code (w, commit), TXC_PENDING);
    uint64_t operation = w->operation;
    world_forge (w, 'C', (msg_t){.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx)});
    assert_int_equal (w->codes[operation], SESSION_WORK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

static void one_alone_is_committed_in_one_phase (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    w->trace[0] = '\0';
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_COMMIT_ONE_PHASE);
    s_ask (w, tx, PG, WORK_ROLLBACK, false); /* a timer's, while the commit is under way */
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT_ONE_PHASE, WORK_OK), TXC_OK);
    assert_int_equal (s_work (w, tx, PG), WORK_NONE);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_count (w, "COMMIT"), 0);
    assert_int_equal (s_status (w).commits, 1);
}

/* Its session may still hold locks: the agent ends it before the rollback is told. */
static void one_alone_that_was_lost_before_the_commit_is_rolled_back (void **state)
{
    world_t *w = *state;
    for (int rm = PG; rm <= MY; rm++) {
        uint64_t tx = world_begin (w);
        s_enlist (w, tx, rm);
        w->trace[0] = '\0';
        assert_int_equal (world_commit (w, tx), SESSION_WORK);
        assert_int_equal (s_owned (w, tx, rm, WORK_COMMIT_ONE_PHASE, WORK_ERROR), TXC_OK);
        assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1);
        assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
        assert_int_equal (session_outcome (w->session, tx), TXC_ROLLED_BACK);
        assert_int_equal (world_count (w, "*EVIDENCE"), 0);
    }
}

/* As an XA switch may answer; its agent has nothing to look for. */
static void one_alone_may_end_mixed (void **state)
{
    world_t *w = *state;
    for (int mixed = 0; mixed < 2; mixed++) {
        uint64_t tx = world_begin (w);
        s_enlist (w, tx, PG);
        assert_int_equal (world_commit (w, tx), SESSION_WORK);
        work_done_t done = {
            .op = WORK_COMMIT_ONE_PHASE, .status = WORK_HEURISTIC, .heur = mixed ? HEUR_MIXED : HEUR_HAZARD};
        session_event_t owned = {.op = OP_OWNED, .tx = tx, .rm = s_rms[PG], .done = &done};
        w->trace[0] = '\0';
        assert_int_equal (world_code (w, owned), TXC_OK);
        assert_int_equal (world_commit (w, tx), mixed ? TXC_MIXED : TXC_HAZARD);
        assert_int_equal (s_status (w).active, 0);
        assert_int_equal (world_count (w, "*"), 0);
        assert_int_equal (s_status (w).commits + s_status (w).rollbacks, 0);
    }
}

static void a_branch_has_one_way_to_run_statements (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EPROTO);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    session_event_t event = {.op = OP_ENLIST, .tx = tx, .rm = "bank_my", .evidence = "x"};
    assert_int_equal (world_code (w, event), TXC_EPROTO);
    event.rm = "bank_pg";
    assert_int_equal (world_code (w, event), TXC_EPROTO);
    /* What was not asked for is not taken. */
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, WORK_OK), TXC_EPROTO);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_EPROTO);
}

/* Its members end it by themselves; whoever has no agent's word to give is none. */
static void no_branch_is_enlisted_in_three_phases (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_do (w, (session_event_t){.op = OP_BEGIN, .timeout_ms = 5000, .mode = MODE_3PC});
    session_event_t event = {.op = OP_ENLIST, .tx = tx, .rm = "bank_pg", .evidence = "x"};
    assert_int_equal (world_code (w, event), TXC_EMODE);
    msg_t message = {
        .type = MSG_EXEC,
        .gtrid = world_gtrid (w, tx),
        .exec = {.origin = 77, .seq = 1, .incarnation = s_status (w).incarnation, .enlist = true},
        .rm = "bank_my"};
    world_forge (w, 'A', message);
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.code, TXC_EMODE);
    assert_int_equal (s_status (w).active, 0);
}

/* Its application finds a standby that was promoted before the agent has looked through it. */
static void a_connection_to_the_next_timeline_waits_for_its_agent (void **state)
{
    world_t *w = *state;
    work_done_t scanned = {
        .op = WORK_SCAN, .rm = PG, .status = WORK_OK, .scan = UINT64_MAX, .identity = "7000/9/5"};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scanned});
    msg_t message = {
        .type = MSG_EXEC,
        .gtrid = world_gtrid (w, world_begin (w)),
        .exec = {.origin = 77, .seq = 1, .incarnation = s_status (w).incarnation, .enlist = true},
        .rm = "bank_pg"};
    static const struct {
        const char *identity;
        int code;
    } told[] = {{"7000/8/5", TXC_EINVAL},  {"7000/10/6", TXC_EINVAL},    {"7001/10/5", TXC_EINVAL},
                {"7000/10", TXC_EINVAL},   {"7000/10/5", TXC_ENOTREADY}, {"mariadb 7000 5", TXC_EINVAL},
                {"7000/10/55", TXC_EINVAL}};
    for (size_t i = 0; i < sizeof told / sizeof *told; i++) {
        strcpy (message.exec.identity, told[i].identity);
        world_forge (w, 'A', message);
        assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.code, told[i].code);
    }
    strcpy (scanned.identity, "7000/10/5");
    strcpy (message.exec.identity, "7000/10/5");
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scanned});
    world_forge (w, 'A', message);
    assert_int_equal (w->last[MSG_EXEC_REPLY].exec_reply.code, TXC_OK);
}

/* Prepared there, nobody would ever look for it. */
static void a_connection_that_leads_elsewhere_is_not_enlisted (void **state)
{
    world_t *w = *state;
    static const char *const told[] = {"7000/1/5", "7000/1/6", "", NULL};
    static const int codes[] = {TXC_OK, TXC_EINVAL, TXC_OK, TXC_OK};
    work_done_t scanned = {
        .op = WORK_SCAN, .rm = PG, .status = WORK_OK, .scan = UINT64_MAX, .identity = "7000/1/5"};
    for (int seen = 0; seen < 2; seen++)
        for (int i = 0; i < 4; i++) {
            session_event_t event = {.op = OP_ENLIST,
                                     .tx = world_begin (w),
                                     .rm = s_rms[PG],
                                     .evidence = "x",
                                     .identity = told[i]};
            if (seen && i == 0)
                world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &scanned});
            assert_int_equal (world_code (w, event), seen ? codes[i] : TXC_OK);
        }
}

/* Its resource manager answered, and did not commit: that it is absent later is no sign that it did. */
static void what_an_owner_was_refused_is_no_proof_of_a_commit (void **state)
{
    world_t *w = *state;
    static const uint8_t answers[] = {WORK_LOST, WORK_ERROR};
    for (unsigned i = 0; i < 2; i++) {
        uint64_t tx = s_transfer (w);
        s_prepare (w, tx, WORK_OK, WORK_OK);
        assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
        assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, answers[i]), TXC_OK);
        world_pass (w, 10000);
        assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1); /* whose session may hold it */
        assert_int_equal (world_count (w, "!HEURISTIC"), i);
        assert_int_equal (s_status (w).prepared, 0);
    }
}

/* --- what is prepared is ended by an outcome only ------------------------------------------ */

/* The coordinator never hears of the commit: the agent asks what became of the branches, and Abort is chosen.
 */
static void a_branch_that_its_owner_prepared_is_in_doubt (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_COMMIT;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    world_pass (w, 500);
    assert_int_equal (s_status (w).prepared, 2);
    world_pass (w, 3500); /* the transaction's time-out is 5 s */
    assert_true (world_count (w, "INQUIRY") >= 2);
    assert_int_equal (world_count (w, "OWNER_WORK"), 0);
    world_pass (w, 40000);
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_true (w->last[MSG_OWNER_WORK].owner_work.outcome);
    assert_int_equal (s_work (w, tx, PG), WORK_ROLLBACK);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
}

/* The application's own SQL committed what it had done until then: no outcome hides that, whoever asks. */
static void a_branch_that_its_application_committed_is_told (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    work_done_t done = {.op = WORK_PREPARE, .status = WORK_HEURISTIC, .heur = HEUR_MIXED};
    error_set (&done.error, TXC_EREFUSED, "as the test says");
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    session_event_t event = {.op = OP_OWNED, .tx = tx, .rm = s_rms[PG], .done = &done};
    assert_int_equal (world_code (w, event), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_PREPARE, WORK_OK), TXC_OK);
    world_pass (w, 1000);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_OK);
    world_pass (w, 1000);
    assert_int_equal (world_commit (w, tx), TXC_MIXED);
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
}

/* The leader has not heard of that when it says how the transaction ended. */
static void a_branch_that_its_application_committed_is_told_to_who_asks (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    work_done_t done = {.op = WORK_PREPARE, .status = WORK_HEURISTIC, .heur = HEUR_MIXED};
    msg_t outcome = {.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx), .outcome.code = TXC_UNKNOWN};
    w->drop = MSG_OWNER_WORD;
    w->drop_too = MSG_COMMIT;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    session_event_t event = {.op = OP_OWNED, .tx = tx, .rm = s_rms[PG], .done = &done};
    assert_int_equal (world_code (w, event), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_PREPARE, WORK_OK), TXC_OK);
    world_forge (w, 'C', outcome);
    w->drop = MSG_OUTCOME_QUERY;
    uint64_t asked = world_do (w, (session_event_t){.op = OP_OUTCOME, .gtrid = outcome.gtrid});
    outcome.outcome.code = TXC_ROLLED_BACK;
    world_forge (w, 'C', outcome);
    assert_int_equal (w->codes[asked], TXC_MIXED);
}

/* As XA switches say it: XA_HEURRB.  The agents find it, too, and tell the leader. */
static void what_every_branch_rolled_back_by_itself_is_rolled_back (void **state)
{
    world_t *w = *state;
    w->status[WORK_EVIDENCE][PG] = w->status[WORK_EVIDENCE][MY] = WORK_ROLLED_BACK;
    for (int whole = 0; whole < 2; whole++) {
        uint64_t tx = s_transfer (w);
        s_prepare (w, tx, WORK_OK, WORK_OK);
        world_pass (w, 1000);
        for (int rm = PG; rm <= MY; rm++) {
            work_done_t done = {.op = WORK_COMMIT, .status = WORK_ERROR};
            done.heur = whole || rm == PG ? HEUR_ROLLED_BACK : HEUR_NONE;
            session_event_t event = {.op = OP_OWNED, .tx = tx, .rm = s_rms[rm], .done = &done};
            assert_int_equal (world_code (w, event), TXC_OK);
        }
        world_pass (w, 10000);
        assert_int_equal (session_outcome (w->session, tx), whole ? TXC_ROLLED_BACK : TXC_MIXED);
    }
    /* Beside what only read. */
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_READ_ONLY);
    world_pass (w, 1000);
    work_done_t done = {.op = WORK_COMMIT, .status = WORK_ERROR, .heur = HEUR_ROLLED_BACK};
    session_event_t event = {.op = OP_OWNED, .tx = tx, .rm = s_rms[PG], .done = &done};
    assert_int_equal (world_code (w, event), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    world_pass (w, 10000);
    assert_int_equal (session_outcome (w->session, tx), TXC_ROLLED_BACK);
}

/* Its word is lost, the timer passes, the agent asks for the rollback: that is no reason to end it. */
static void an_owner_does_not_obey_a_timer_once_it_has_prepared (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_OWNER_WORD;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    s_ask (w, tx, PG, WORK_ROLLBACK, false); /* PREPARE is under way */
    assert_int_equal (s_work (w, tx, PG), WORK_PREPARE);
    assert_int_equal (w->dropped, 0);
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, WORK_OK), TXC_OK);
    assert_int_equal (s_work (w, tx, PG), WORK_NONE);
    w->last[MSG_OWNER_WORD] = (msg_t){0};
    s_ask (w, tx, PG, WORK_ROLLBACK, false);
    assert_int_equal (s_work (w, tx, PG), WORK_NONE);
    assert_int_equal (w->last[MSG_OWNER_WORD].owner_word.work, WORK_PREPARE);
    assert_int_equal (w->last[MSG_OWNER_WORD].owner_word.status, WORK_OK);
    s_ask (w, tx, PG, WORK_ROLLBACK, true);
    assert_int_equal (s_work (w, tx, PG), WORK_ROLLBACK);
}

/* The other side of it: an agent that was about to roll back hears that the branch is prepared. */
static void an_agent_that_is_contradicted_is_in_doubt (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    msg_t word = {.type = MSG_OWNER_WORD,
                  .gtrid = world_gtrid (w, tx),
                  .token = session_token (w->session, tx, "bank_my"),
                  .owner_word.work = WORK_PREPARE,
                  .rm = "bank_my"};
    w->drop = MSG_OWNER_WORK; /* the owner sleeps */
    world_pass (w, 5200);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_ROLLBACK);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.outcome, 0);
    assert_int_equal (s_status (w).prepared, 0);
    world_forge (w, 'A', word);
    assert_int_equal (s_status (w).prepared, 1);
    w->trace[0] = '\0';
    world_pass (w, 20000);
    assert_true (world_count (w, "INQUIRY") >= 1);
    assert_int_equal (world_count (w, "+ABORT"), 1); /* it is older than its transaction may be */
    assert_true (w->last[MSG_OWNER_WORK].owner_work.outcome);
}

/* The owner is silent; its session is ended, and the branch turns out to be prepared. */
static void a_silent_owners_prepared_branch_waits_for_an_outcome (void **state)
{
    world_t *w = *state;
    s_transfer (w);
    w->drop = MSG_OWNER_WORK;
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    world_pass (w, 8500); /* 5 s for the transaction, 3 s for the owner */
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 2);
    assert_int_equal (world_count (w, "*ROLLBACK"), 0);
    assert_int_equal (s_status (w).prepared, 1);
    assert_int_equal (world_count (w, "+ABORT"), 0);
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "+ABORT"), 1);
    assert_int_equal (world_count (w, "*ROLLBACK"), 1);
    assert_int_equal (s_status (w).prepared, 0);
}

/* Its database is slow, and the application lives: its session is left alone, for a while. */
static void an_owner_that_is_at_it_keeps_its_session (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    world_pass (w, 19000);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 0);
    assert_int_equal (w->last[MSG_OWNER_WORD].owner_word.status, WORK_RETRY);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    world_pass (w, 12000);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1); /* of MariaDB's, which hangs */
    assert_int_equal (world_count (w, "*COMMIT"), 1);
    assert_int_equal (s_status (w).prepared, 0);
}

static void an_owner_obeys_a_timer_while_no_commit_was_asked_for (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    world_pass (w, 5200);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.outcome, 0);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
    assert_true (session_rollback_only (w->session, tx));
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_owned (w, tx, PG, WORK_ROLLBACK, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (w, "COMMIT"), 0);
}

/* The log may be an old copy, which only agents notice. */
static void the_leaders_word_alone_ends_nothing_that_is_prepared (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_COMMIT;
    s_prepare (w, tx, WORK_OK, WORK_READ_ONLY);
    uint64_t operation = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 60000});
    world_forge (w, 'C',
                 (msg_t){.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx), .outcome.code = TXC_ROLLED_BACK});
    assert_int_equal (s_work (w, tx, PG), WORK_NONE);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK); /* it wrote nothing, and lets its locks go */
    assert_int_equal (w->codes[operation], SESSION_WORK);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_OK);
    w->drop = MSG_OWNER_WORK; /* the agent does not ask */
    operation = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 60000});
    world_pass (w, 4500);
    assert_int_equal (w->codes[operation], TXC_PENDING);
    world_pass (w, 60000);
    assert_int_equal (w->codes[operation], TXC_ROLLED_BACK); /* known, whatever the branch waits for */
}

/* Its agent ended the branch without it, and the owner waits to be asked. */
static void an_owner_of_an_ended_branch_is_told (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_OK);
    w->status[WORK_FENCE_AND_LOOK][PG] = w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    w->drop = MSG_OWNER_WORK; /* it sleeps with the question in its socket */
    world_pass (w, 8000);
    assert_int_equal (world_count (w, "*COMMIT"), 2);
    assert_int_equal (s_status (w).commits, 2);
    w->drop = 0;
    w->last[MSG_OWNER_WORK] = (msg_t){0};
    world_forge (w, 'A',
                 (msg_t){.type = MSG_OWNER_WORD,
                         .gtrid = world_gtrid (w, tx),
                         .token = session_token (w->session, tx, "bank_my"),
                         .owner_word.work = WORK_PREPARE,
                         .rm = "bank_my"});
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_COMMIT);
    assert_true (w->last[MSG_OWNER_WORK].owner_work.outcome);
}

static void a_connection_that_was_lost_is_its_agents_to_end (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK; /* PREPARE had run */
    s_prepare (w, tx, WORK_OK, WORK_LOST);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1);
    assert_int_equal (world_count (w, "*COMMIT"), 1); /* bank_my's, by the agent itself */
    assert_int_equal (s_work (w, tx, PG), WORK_COMMIT);
    assert_int_equal (s_work (w, tx, MY), WORK_NONE);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

/* A scan lists what the owner prepared at bank_my, of which nobody has told the agent. */
static void s_scanned (world_t *w, uint64_t tx)
{
    found_t found = {.gtrid = world_gtrid (w, tx), .token = session_token (w->session, tx, "bank_my")};
    work_done_t done = {
        .op = WORK_SCAN, .rm = MY, .status = WORK_OK, .found = &found, .n_found = 1, .scan = UINT64_MAX};
    world_agent_event (w, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done});
}

/* The application died with its word unsaid, and the leader that it had asked for the commit died, too:
 * nobody asks for the vote, and only the time-out would have ended what is prepared. */
static void what_a_scan_finds_prepared_is_asked_about (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    s_scanned (w, tx);
    assert_int_equal (world_count (w, "INQUIRY"), 1);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_NONE); /* pending: nothing changes */
    msg_t prepare = {.type = MSG_PREPARE,
                     .gtrid = gtrid,
                     .token = session_token (w->session, tx, "bank_my"),
                     .epoch = w->last[MSG_AGENT_WELCOME].epoch,
                     .prepare = {.count = 1},
                     .rm = "bank_my"};
    world_forge (w, 'A', prepare); /* the leader's, before it died */
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_PREPARE);
    w->drop = MSG_OWNER_WORD;
    world_forge (w, 'L',
                 (msg_t){.type = MSG_SESSION_CLOSE,
                         .session_close = {.session = gtrid.session, .cluster = gtrid.cluster}});
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    s_scanned (w, tx);
    world_pass (w, 3100);                                     /* what any silent owner is given */
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 2); /* bank_pg's session is closed, too */
    assert_int_equal (world_count (w, "*ROLLBACK"), 1);
}

/* Its answer was lost, and the branch's time is over before the agent is asked: that it is rolled back says
 * nothing then, the evidence does. */
static void a_one_phase_commit_is_proved_though_its_time_is_over (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    w->status[WORK_EVIDENCE][PG] = WORK_OK;
    w->drop = MSG_OWNER_WORK;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    world_pass (w, 5200);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_ROLLBACK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT_ONE_PHASE, WORK_LOST), TXC_OK);
    assert_true (world_count (w, "BRANCH_COMMIT") >= 1);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 0);
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "*FENCE_AND_LOOK"), 1);
    assert_int_equal (world_count (w, "*EVIDENCE"), 1);
    assert_int_equal (w->codes[commit], TXC_OK);
}

/* It says that it committed its only branch in one phase, and had prepared it behind everybody's back. */
static void a_one_phase_commit_of_what_is_prepared_ends_no_agent (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    s_enlist (w, tx, PG);
    w->status[WORK_FENCE_AND_LOOK][PG] = WORK_OK;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT_ONE_PHASE, WORK_LOST), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    assert_int_equal (s_status (w).prepared, 1); /* in doubt: ended by an outcome only */
    w->trace[0] = '\0';
    world_pass (w, 90000);
    assert_int_equal (world_count (w, "*ROLLBACK"), 1);
    assert_int_equal (s_status (w).prepared, 0);
}

/* --- its library votes and commits ------------------------------------------------------------------- */

/* The databases' agent can tell one copy of the data from another. */
static void s_know_copies (world_t *w)
{
    w->copies[PG] = w->copies[MY] = 1;
    w->status[WORK_EVIDENCE][PG] = WORK_OK;
    world_restart_agent (w, true);
    world_pass (w, 1000);
}

/* The agent is started anew while the application, alive, commits and goes on on the same connection. */
static void an_agent_that_was_away_ends_no_session_that_goes_on (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    w->drop = MSG_OWNER_WORD; /* the agent is down */
    w->drop_too = MSG_PHASE2_COMMIT;
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    w->drop = w->drop_too = 0;
    w->trace[0] = '\0';
    world_restart_agent (w, false);
    world_pass (w, 2000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 0);
    assert_int_equal (world_count (w, "*end_session"), 0);
}

/* The prepare takes 1.6 s; nothing is lost. */
static void a_slow_prepare_costs_no_session (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    world_pass (w, 1550);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_PREPARE);
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_PREPARE, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_code (w, (session_event_t){.op = OP_FORGET, .tx = tx}), TXC_OK);
    world_pass (w, 5000);
    assert_int_equal (world_count (w, "*end_session"), 0);
}

/* Somebody else ended it: the server does not know it when the owner commits it for the first time. */
static void what_its_owner_does_not_find_is_not_committed (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_OK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_ABSENT), TXC_OK);
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
    assert_int_not_equal (w->codes[commit], TXC_OK);
}

/* As of a role that only the agent can finish for: the leader is asked at once, and does not leave it to the
 * library for a while. */
static void what_its_owner_gives_up_is_committed_at_once (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->status[WORK_FENCE_AND_LOOK][PG] = WORK_OK; /* it is still prepared */
    s_prepare (w, tx, WORK_OK, WORK_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_LOST), TXC_OK);
    assert_int_equal (world_count (w, "*COMMIT"), 1);
}

/* Refused, and the only word that says so is lost. */
static void a_refusal_is_told_again (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    s_prepare (w, tx, WORK_OK, WORK_OK);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    w->drop = MSG_OWNER_WORD;
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_ERROR), TXC_OK);
    w->drop = 0;
    world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 1);
}

static void s_scan_lists (world_t *w, uint64_t tx, bool listed)
{
    w->listed_at = listed ? MY : -1;
    if (tx) {
        w->listed.gtrid = world_gtrid (w, tx);
        w->listed.token = session_token (w->session, tx, "bank_my");
    }
}

/* The data are another copy by the time the agent commits the branch, which is there; the commit's answer
 * is lost */
static void a_commit_at_the_next_copy_is_proved_by_the_journal (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    w->drop = MSG_DECISION;
    w->drop_too = MSG_PHASE2_COMMIT;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    s_scan_lists (w, tx, true);
    world_kill_session (w);
    w->copies[MY] = 2; /* a failover */
    world_restart_agent (w, false);
    world_pass (w, 20000);
    w->trace[0] = '\0';
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    w->status[WORK_COMMIT][MY] = WORLD_HOLD;
    w->drop = w->drop_too = 0;
    for (int i = 0; i < 300 && world_count (w, "*COMMIT") < 1; i++)
        world_pass (w, 100);
    assert_int_equal (world_count (w, "*COMMIT"), 1);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_ABSENT;
    w->status[WORK_COMMIT][MY] = WORK_OK;
    s_scan_lists (w, 0, false);
    world_answer (w, WORK_LOST); /* it was committed, and the answer lost */
    world_pass (w, 20000);
    assert_int_equal (world_count (w, "!HEURISTIC"), 0);
}

/* The caller's limit while the agent has not answered ENLIST */
static void a_commit_that_waits_for_enlisting_keeps_its_limit (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_do (w, (session_event_t){.op = OP_BEGIN, .timeout_ms = 60000});
    w->drop = MSG_EXEC;
    session_event_t event = {
        .op = OP_ENLIST, .tx = tx, .rm = "bank_pg", .evidence = "x", .flags = FLAG_KNOWN};
    assert_int_equal (world_code (w, event), TXC_OK);
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 500});
    uint64_t from = w->now_ms;
    while (w->codes[commit] == TXC_PENDING && w->now_ms < from + 100000)
        world_pass (w, 100);
    assert_true (w->now_ms - from < 1500);
    assert_int_equal (w->codes[commit], TXC_UNKNOWN);
}

/* An operator commits the branch by hand, and the agent dies before its application has done so. */
static void what_an_operator_commits_is_no_decision (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_COMMIT; /* the coordinator is silent */
    s_prepare (w, tx, WORK_OK, WORK_OK);
    world_pass (w, 500);
    w->drop_too = MSG_OWNER_WORK; /* it is late */
    agent_event_t end = {.type = AGENT_OPERATOR,
                         .gtrid = world_gtrid (w, tx),
                         .token = session_token (w->session, tx, s_rms[MY]),
                         .vote = VOTE_YES};
    copy_text (end.rm, sizeof end.rm, s_rms[MY]);
    world_agent_event (w, end);
    assert_int_equal (w->last[MSG_OWNER_WORK].owner_work.work, WORK_COMMIT);
    s_scan_lists (w, tx, true);
    w->trace[0] = '\0';
    world_restart_agent (w, false);
    w->drop_too = 0;
    s_ask (w, tx, MY, WORK_COMMIT, false);
    s_scan_lists (w, 0, false);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_count (w, "+COMMIT"), 0);
    w->last[MSG_MEMBER_STATE] = (msg_t){0};
    msg_t ask = {.type = MSG_TERMINATE, .gtrid = end.gtrid, .token = end.token};
    copy_text (ask.rm, sizeof ask.rm, s_rms[MY]);
    world_forge (w, 'A', ask); /* another participant, in doubt */
    assert_int_equal (w->last[MSG_MEMBER_STATE].member.final, 0);
}

/* The coordinator is started anew between the votes and the commit request; its application is told, and no
 * session is ended */
static void a_vote_does_not_count_under_the_next_leader (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_transfer (w);
    w->drop = MSG_COMMIT;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    w->drop = 0;
    world_restart_replica (w);
    w->trace[0] = '\0';
    session_event_t commit = {.op = OP_COMMIT, .tx = tx};
    uint64_t op = world_do (w, commit);
    world_pass (w, 3000);
    assert_int_equal (world_count (w, "VOTE"), 2); /* their agents are asked */
    assert_int_equal (w->codes[op], SESSION_WORK);
    assert_int_equal (s_work (w, tx, MY), WORK_COMMIT);
    assert_int_equal (world_count (w, "*end_session"), 0);
}

/* A ticket goes out while ENLIST is unanswered. */
static void a_ticket_leaves_while_enlisting_is_unanswered (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    w->drop = MSG_EXEC;
    session_event_t event = {
        .op = OP_ENLIST, .tx = tx, .rm = "bank_pg", .evidence = "x", .flags = FLAG_KNOWN};
    assert_int_equal (world_code (w, event), TXC_OK);
    uint64_t operation = world_do (w, (session_event_t){.op = OP_EXPORT, .tx = tx});
    assert_int_equal (w->codes[operation], TXC_OK);
    assert_int_equal (
        world_code (w, (session_event_t){.op = OP_REATTACH, .tx = tx, .body = w->bodies[operation]}), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    operation = w->operation;
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[operation], SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_PREPARE);
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_COMMIT);
    assert_int_equal (s_owned (w, tx, PG, WORK_COMMIT, WORK_OK), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

/* ENLIST is refused behind a commit that waits for it. */
static void a_commit_waits_for_the_answer_to_enlisting (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = world_begin (w);
    w->drop = MSG_EXEC;
    session_event_t event = {.op = OP_ENLIST,
                             .tx = tx,
                             .rm = "bank_pg",
                             .evidence = "x",
                             .flags = FLAG_KNOWN,
                             .identity = "elsewhere"};
    assert_int_equal (world_code (w, event), TXC_OK);
    event.rm = "bank_my";
    event.identity = NULL;
    assert_int_equal (world_code (w, event), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t operation = w->operation;
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[operation], SESSION_WORK);
    assert_int_equal (s_work (w, tx, PG), WORK_ROLLBACK);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
    assert_int_equal (s_owned (w, tx, PG, WORK_ROLLBACK, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_OK);
    operation = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 6000);
    assert_int_equal (w->codes[operation], TXC_ROLLED_BACK);
    assert_int_equal (s_status (w).active, 0);
}

/* --- the journal ------------------------------------------------------------------------------ */

static void s_replay (agent_t *agent, const jrec_t *record)
{
    uint8_t bytes[RECORD_MAX];
    size_t size = journal_codec.encode (record, bytes);
    assert_int_equal (agent_replay (agent, bytes, size), TXC_OK);
}

static void s_step (agent_t *agent, agent_event_t event, update_t *update)
{
    update_clear (update);
    assert_int_equal (agent_step (agent, &event, update), TXC_OK);
}

/* The owner says "prepared" again to an agent that was started anew while it committed the branch. */
static void an_owners_word_does_not_replace_what_is_proved (void **state)
{
    (void) state;
    agent_config_t config = {.name = "agent",
                             .endpoint = "ipc:///agent",
                             .incarnation = 2,
                             .seed = 3,
                             .codec = &journal_codec,
                             .n_rms = 1};
    copy_text (config.rms[0].name, sizeof config.rms[0].name, "bank_my");
    config.rms[0].journal_committing = true;
    agent_t *agent = agent_new (&config);
    gtrid_t gtrid = {0xc1, 2, 3, MODE_2PC, false};
    s_replay (agent, &(jrec_t){.kind = JOURNAL_EPOCH, .cluster = 0xc1, .epoch = {7, 1}});
    s_replay (agent, &(jrec_t){.kind = JOURNAL_COMMITTING, .gtrid = gtrid, .token = 9, .rm = "bank_my"});
    update_t update;
    update_init (&update);
    s_step (agent, (agent_event_t){.type = AGENT_START, .now_ms = 1000}, &update);
    found_t found = {.gtrid = gtrid, .token = 9};
    work_done_t done = {.op = WORK_RECOVER, .scan = update.work[0].scan, .found = &found, .n_found = 1};
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 1001, .done = &done}, &update);
    msg_t word = {.type = MSG_OWNER_WORD,
                  .gtrid = gtrid,
                  .token = 9,
                  .rm = "bank_my",
                  .owner_word = {.work = WORK_PREPARE, .status = WORK_OK, .evidence = "mysql 1 55 wrote"},
                  .route = 3};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 1002, .message = &word}, &update);
    update_clear (&update);
    agent_checkpoint (agent, &update);
    bool committing = false, owner = false;
    for (uint32_t i = 0; i < update.n_entries; i++) {
        committing |= update.entries[i].kind == JOURNAL_COMMITTING;
        owner |= update.entries[i].kind == JOURNAL_OWNER;
    }
    assert_true (committing);
    assert_false (owner);
    update_fini (&update);
    agent_destroy (&agent);
}

/* An agent that was started anew since an application's branch of bank_my was enlisted.  Its first search
 * lists n_found; then the leader sends the outcome. */
static agent_t *s_later_incarnation (uint32_t n_found, msg_type_t outcome, uint64_t copy, update_t *update)
{
    agent_config_t config = {.name = "agent",
                             .endpoint = "ipc:///agent",
                             .incarnation = 2,
                             .seed = 3,
                             .codec = &journal_codec,
                             .n_rms = 1};
    copy_text (config.rms[0].name, sizeof config.rms[0].name, "bank_my");
    config.rms[0].journal_committing = true;
    agent_t *agent = agent_new (&config);
    gtrid_t gtrid = {0xc1, 2, 3, MODE_2PC, false};
    epoch_t epoch = {7, 1};
    s_replay (agent, &(jrec_t){.kind = JOURNAL_EPOCH, .cluster = 0xc1, .epoch = epoch});
    s_replay (
        agent,
        &(jrec_t){
            .kind = JOURNAL_OWNER, .gtrid = gtrid, .token = 9, .rm = "bank_my", .text = "mysql 1 55 wrote"});
    update_init (update);
    s_step (agent, (agent_event_t){.type = AGENT_START, .now_ms = 1000}, update);
    assert_int_equal (update->work[0].op, WORK_RECOVER);
    found_t found = {.gtrid = gtrid, .token = 9};
    work_done_t done = {
        .op = WORK_RECOVER, .scan = update->work[0].scan, .found = &found, .n_found = n_found};
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 1001, .done = &done}, update);
    /* A checkpoint of the journal keeps it. */
    update_clear (update);
    agent_checkpoint (agent, update);
    bool kept = false;
    for (uint32_t i = 0; i < update->n_entries; i++)
        kept |= update->entries[i].kind == JOURNAL_OWNER;
    assert_true (kept);
    msg_t welcome = {.type = MSG_AGENT_WELCOME, .epoch = epoch, .agent_welcome.cluster = 0xc1};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 1003, .message = &welcome}, update);
    msg_t message = {.type = (uint8_t) outcome,
                     .epoch = epoch,
                     .gtrid = gtrid,
                     .token = 9,
                     .rm = "bank_my",
                     .phase2.copy = copy};
    s_step (agent, (agent_event_t){.type = AGENT_MESSAGE, .now_ms = 1004, .message = &message}, update);
    assert_int_equal (update->n_work, 1);
    return agent;
}

/* Between vote and commit the agent is started anew, and the application sleeps. */
static void a_later_incarnation_knows_whose_session_holds_a_branch (void **state)
{
    (void) state;
    update_t update;
    agent_t *agent = s_later_incarnation (1, MSG_PHASE2_COMMIT, 0, &update);
    assert_int_equal (update.work[0].op, WORK_FENCE_AND_LOOK);
    assert_string_equal (update.work[0].evidence, "mysql 1 55 wrote");
    update_fini (&update);
    agent_destroy (&agent);
}

/* An earlier incarnation had asked its library to roll back, which was done behind that search. */
static void what_an_application_rolled_back_behind_a_restart_costs_no_session (void **state)
{
    (void) state;
    update_t update;
    agent_t *agent = s_later_incarnation (1, MSG_PHASE2_ROLLBACK, 0, &update);
    work_done_t done = {.op = WORK_FENCE_AND_LOOK, .status = WORK_ABSENT, .branch = update.work[0].branch};
    assert_int_equal (update.work[0].op, WORK_FENCE_AND_LOOK);
    assert_string_equal (update.work[0].evidence, "");
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 1005, .done = &done}, &update);
    assert_int_equal (update.n_work, 0);
    update_fini (&update);
    agent_destroy (&agent);
}

/* The application prepared it behind that search, and its library voted.  Its session is ended only if it
 * still holds the branch: one that has committed it serves other transactions. */
static void what_an_application_prepared_behind_a_restart_is_committed (void **state)
{
    (void) state;
    update_t update;
    agent_t *agent = s_later_incarnation (0, MSG_PHASE2_COMMIT, 77, &update);
    work_done_t done = {.op = WORK_FENCE_AND_LOOK,
                        .status = WORK_OK,
                        .branch = update.work[0].branch,
                        .connection_lost = true};
    assert_int_equal (update.work[0].op, WORK_FENCE_AND_LOOK);
    assert_string_equal (update.work[0].evidence, "");
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 1005, .done = &done}, &update);
    assert_int_equal (update.work[0].op, WORK_FENCE_AND_LOOK);
    assert_string_equal (update.work[0].evidence, "mysql 1 55 wrote");
    s_step (agent, (agent_event_t){.type = AGENT_WORK_DONE, .now_ms = 1006, .done = &done}, &update);
    assert_int_equal (update.n_work, 1);
    assert_int_equal (update.work[0].op, WORK_COMMIT);
    update_fini (&update);
    agent_destroy (&agent);
}

/* It has also committed it before that search, so nothing was found.  The database remembers no commit. */
static void what_an_application_committed_behind_a_restart_is_heard (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    msg_t word = {.type = MSG_OWNER_WORD,
                  .gtrid = world_gtrid (w, tx),
                  .rm = "bank_my",
                  .token = 77,
                  .owner_word = {.work = WORK_PREPARE, .status = WORK_OK, .evidence = "mysql 1 55 wrote"}};
    world_forge (w, 'A', word);
    assert_int_equal (world_count (w, "PHASE2_DONE"), 0);
    word.owner_word.work = WORK_COMMIT;
    world_forge (w, 'A', word);
    assert_int_equal (world_count (w, "PHASE2_DONE"), 1);
    assert_int_equal (w->last[MSG_PHASE2_DONE].phase2_done.outcome, VOTE_YES);
    assert_int_equal (w->last[MSG_PHASE2_DONE].phase2_done.heur, HEUR_NONE);
}

/* --- an agent that says no, or has not heard -------------------------------------------------------------
 */

/* bank_pg's agent is slow to prepare.  The owner of bank_my has prepared, and the request with its vote is
 * lost: it comes again after 550 ms, and the leader asks bank_my's agent after 500 ms. */
static uint64_t s_vote_is_late (world_t *w)
{
    s_know_copies (w);
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, s_rms[PG], 0), TXC_OK);
    s_enlist (w, tx, MY);
    w->status[WORK_PREPARE][PG] = WORLD_HOLD;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    world_pass (w, 150);
    w->drop = MSG_COMMIT;
    assert_int_equal (s_owned (w, tx, MY, WORK_PREPARE, WORK_OK), TXC_OK);
    w->drop = 0;
    return tx;
}

/* The agent has said no.  The request with the vote comes again, and then bank_pg is prepared. */
static void s_is_rolled_back (world_t *w, uint64_t tx)
{
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 1000);
    world_answer (w, WORK_OK);
    world_pass (w, 10000);
    assert_int_equal (world_count (w, "+COMMIT"), 0);
    int code = w->codes[commit];
    if (code == SESSION_WORK) { /* its agent asks for the rollback */
        assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_ABSENT), TXC_OK);
        code = world_commit (w, tx);
    }
    assert_int_equal (code, TXC_ROLLED_BACK);
}

/* An operator has it rolled back by its owner, while nothing is decided. */
static void s_operator_rolls_back (world_t *w, uint64_t tx)
{
    agent_event_t end = {.type = AGENT_OPERATOR,
                         .gtrid = world_gtrid (w, tx),
                         .token = session_token (w->session, tx, s_rms[MY]),
                         .vote = VOTE_NO};
    copy_text (end.rm, sizeof end.rm, s_rms[MY]);
    world_pass (w, 210); /* until its agent is told that it is prepared */
    assert_int_equal (s_status (w).prepared, 1);
    world_agent_event (w, end);
    assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
    assert_int_equal (s_owned (w, tx, MY, WORK_ROLLBACK, WORK_OK), TXC_OK);
}

static void a_late_vote_does_not_outweigh_the_operators_rollback (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_vote_is_late (w);
    s_operator_rolls_back (w, tx);
    w->last[MSG_VOTE] = (msg_t){0};
    for (int i = 0; i < 100 && w->last[MSG_VOTE].type != MSG_VOTE; i++)
        world_pass (w, 10);
    assert_int_equal (w->last[MSG_VOTE].vote.vote, VOTE_NO_NOT_FINAL);
    s_is_rolled_back (w, tx);
}

/* The same, but the request comes before the leader has asked the agent.  (Older than the rule that an agent
 * is asked again.) */
static void an_owner_that_has_rolled_back_votes_no_more (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_vote_is_late (w);
    s_operator_rolls_back (w, tx);
    w->drop = MSG_PREPARE; /* is late */
    world_pass (w, 250);
    w->drop = 0;
    s_is_rolled_back (w, tx);
}

/* bank_my fails over to a copy that lacks the branch, and its agent, another one than bank_pg's, is started
 * anew: the branch is not known there. */
static void a_late_vote_does_not_outweigh_a_failover (void **state)
{
    world_t *w = *state;
    uint64_t tx = s_vote_is_late (w);
    msg_t no = {.type = MSG_VOTE,
                .gtrid = world_gtrid (w, tx),
                .token = session_token (w->session, tx, s_rms[MY]),
                .epoch = w->last[MSG_AGENT_WELCOME].epoch,
                .vote.vote = VOTE_NO_NOT_FINAL};
    copy_text (no.rm, sizeof no.rm, s_rms[MY]);
    w->drop = MSG_PREPARE; /* this world has one agent only: the other one's answers are made up */
    w->last[MSG_PREPARE] = (msg_t){0};
    for (int i = 0; i < 200; i++) {
        world_pass (w, 10);
        bool asked = w->last[MSG_PREPARE].token == no.token;
        w->last[MSG_PREPARE] = (msg_t){0};
        if (asked)
            world_forge (w, 'L', no);
    }
    s_is_rolled_back (w, tx);
}

/* In MariaDB the session that prepared a branch holds it while it lives: XA COMMIT and XA ROLLBACK of others
 * are refused.  decided: the application falls asleep after the decision, not before its commit request. */
static void s_owner_sleeps (world_t *w, bool decided)
{
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    w->drop = decided ? 0 : MSG_COMMIT;
    s_prepare (w, tx, WORK_OK, WORK_OK);
    s_scan_lists (w, tx, true);
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    w->status[WORK_COMMIT][MY] = w->status[WORK_ROLLBACK][MY] = WORK_RETRY;
    world_kill_session (w);
    w->trace[0] = '\0';
    world_restart_agent (w, false);
    world_pass (w, 120000);
    assert_true (world_count (w, decided ? "*COMMIT" : "*ROLLBACK") > 10);
    assert_int_equal (world_count (w, "*end_session"), 1);
}

static void a_sleeping_owner_loses_its_session (void **state)
{
    s_owner_sleeps (*state, true);
}

static void a_sleeping_owner_loses_its_session_before_the_decision (void **state)
{
    s_owner_sleeps (*state, false);
}

/* bank_pg loses the answer to the agent's COMMIT, and cannot tell what became of the branch.  While the agent
 * asks the leader, an operator says there that the branch was rolled back.  The client misses the leader's
 * answer. */
static void a_commit_that_nobody_proved_is_not_told_by_its_agent (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    w->status[WORK_COMMIT][PG] = WORK_LOST;
    w->drop = MSG_INQUIRY;
    w->drop_too = MSG_OUTCOME;
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 100);
    assert_int_equal (w->codes[commit], TXC_PENDING);
    assert_int_equal (s_status (w).prepared, 1);
    world_replica_event (w, (event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_NO, .route = 77});
    assert_int_equal (world_count (w, "+HEURISTIC"), 1);
    w->drop = w->drop_too = 0;
    world_pass (w, 5000);
    assert_int_equal (w->codes[commit], TXC_MIXED);
}

/* bank_my is prepared, bank_pg cannot be: the transaction is rolled back.  The application lives and keeps
 * its connections; in MariaDB nobody else can end what is prepared there. */
static void what_is_rolled_back_lets_its_connection_go (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t tx = s_transfer (w);
    w->drop = 0;
    w->status[WORK_FENCE_AND_LOOK][MY] = WORK_OK;
    w->status[WORK_ROLLBACK][MY] = WORK_RETRY;
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    s_scan_lists (w, tx, true);
    assert_int_equal (s_owned (w, tx, MY, WORK_PREPARE, WORK_OK), TXC_OK);
    assert_int_equal (s_owned (w, tx, PG, WORK_PREPARE, WORK_ROLLED_BACK), TXC_OK);
    uint64_t commit = world_do (w, (session_event_t){.op = OP_COMMIT, .tx = tx});
    world_pass (w, 120000);
    assert_int_equal (world_count (w, "+COMMIT"), 0);
    if (w->codes[commit] == SESSION_WORK)
        assert_int_equal (s_work (w, tx, MY), WORK_ROLLBACK);
    else /* the caller was told, and its connection is still in the branch */
        assert_true (world_count (w, "*end_session") > 0);
}

/* The connection breaks before the only branch is committed.  The server has not noticed, and keeps the
 * session with its locks: the agent must end it. */
static void a_lost_connection_loses_its_session (void **state)
{
    world_t *w = *state;
    s_know_copies (w);
    uint64_t before = world_begin (w);
    s_enlist (w, before, MY);
    assert_int_equal (world_commit (w, before), SESSION_WORK);
    assert_int_equal (s_owned (w, before, MY, WORK_COMMIT_ONE_PHASE, WORK_OK), TXC_OK);
    uint64_t tx = world_begin (w);
    session_event_t event = {
        .op = OP_ENLIST, .tx = tx, .rm = s_rms[MY], .evidence = "my session", .flags = FLAG_KNOWN};
    assert_int_equal (world_code (w, event), TXC_OK);
    w->drop = 0;
    w->trace[0] = '\0';
    assert_int_equal (world_commit (w, tx), SESSION_WORK);
    assert_int_equal (s_owned (w, tx, MY, WORK_COMMIT_ONE_PHASE, WORK_ERROR), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    world_pass (w, 60000);
    assert_int_equal (world_count (w, "*end_session"), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_commit_that_nobody_proved_is_not_told_by_its_agent),
        TEST (what_is_rolled_back_lets_its_connection_go),
        TEST (a_lost_connection_loses_its_session),
        TEST (a_late_vote_does_not_outweigh_the_operators_rollback),
        TEST (an_owner_that_has_rolled_back_votes_no_more),
        TEST (a_late_vote_does_not_outweigh_a_failover),
        TEST (a_sleeping_owner_loses_its_session),
        TEST (a_sleeping_owner_loses_its_session_before_the_decision),
        TEST (an_agent_that_was_away_ends_no_session_that_goes_on),
        TEST (a_slow_prepare_costs_no_session),
        TEST (what_its_owner_does_not_find_is_not_committed),
        TEST (what_its_owner_gives_up_is_committed_at_once),
        TEST (a_refusal_is_told_again),
        TEST (a_commit_at_the_next_copy_is_proved_by_the_journal),
        TEST (a_commit_that_waits_for_enlisting_keeps_its_limit),
        TEST (what_an_operator_commits_is_no_decision),
        TEST (a_vote_does_not_count_under_the_next_leader),
        TEST (a_ticket_leaves_while_enlisting_is_unanswered),
        TEST (a_commit_waits_for_the_answer_to_enlisting),
        TEST (what_an_operator_commits_is_put_on_record),
        TEST (what_was_canceled_is_rolled_back_by_its_owner),
        TEST (both_are_prepared_and_committed_by_their_owner),
        TEST (a_branch_that_cannot_be_prepared_is_a_no),
        TEST (a_rollback_does_not_wait_for_a_silent_agent),
        TEST (what_only_read_ends_with_the_outcome),
        TEST (what_is_completed_is_not_waited_for),
        TEST (what_is_decided_is_committed_at_once),
        TEST (one_alone_is_committed_in_one_phase),
        TEST (one_alone_that_was_lost_before_the_commit_is_rolled_back),
        TEST (one_alone_may_end_mixed),
        TEST (a_branch_has_one_way_to_run_statements),
        TEST (no_branch_is_enlisted_in_three_phases),
        TEST (a_connection_to_the_next_timeline_waits_for_its_agent),
        TEST (a_connection_that_leads_elsewhere_is_not_enlisted),
        TEST (what_an_owner_was_refused_is_no_proof_of_a_commit),
        TEST (a_branch_that_its_owner_prepared_is_in_doubt),
        TEST (a_branch_that_its_application_committed_is_told),
        TEST (a_branch_that_its_application_committed_is_told_to_who_asks),
        TEST (what_every_branch_rolled_back_by_itself_is_rolled_back),
        TEST (an_owner_does_not_obey_a_timer_once_it_has_prepared),
        TEST (an_agent_that_is_contradicted_is_in_doubt),
        TEST (a_silent_owners_prepared_branch_waits_for_an_outcome),
        TEST (an_owner_that_is_at_it_keeps_its_session),
        TEST (an_owner_obeys_a_timer_while_no_commit_was_asked_for),
        TEST (the_leaders_word_alone_ends_nothing_that_is_prepared),
        TEST (an_owner_of_an_ended_branch_is_told),
        TEST (a_connection_that_was_lost_is_its_agents_to_end),
        TEST (what_a_scan_finds_prepared_is_asked_about),
        TEST (a_one_phase_commit_is_proved_though_its_time_is_over),
        TEST (a_one_phase_commit_of_what_is_prepared_ends_no_agent),
        cmocka_unit_test (what_an_application_rolled_back_behind_a_restart_costs_no_session),
        cmocka_unit_test (what_an_application_prepared_behind_a_restart_is_committed),
        TEST (what_an_application_committed_behind_a_restart_is_heard),
        cmocka_unit_test (a_later_incarnation_knows_whose_session_holds_a_branch),
        cmocka_unit_test (an_owners_word_does_not_replace_what_is_proved),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
