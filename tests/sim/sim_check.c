/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Invariants of what leaves a process.
 *
 * Under the following conditions, the checker counts a waiver (sim_waiver.h) instead of a violation.  A
 * waiver covers one transaction, and all other invariants stay in force.  Only MIXED_UNSEEN excuses a
 * mixed outcome to which health does not object.  Some faults show only once in 200,000 seeds, which is
 * far more than the tests run.
 *
 * - NO_MARKERS: The resource manager has no markers.  By X/Open's rule, a branch that it no longer lists
 *   counts as ended as decided.  So an end by hand, or an older copy, goes unnoticed.  An enlisted branch
 *   of XA cannot test the agent's lock, so its vote also counts on a second primary.
 * - MIXED_UNSEEN: A transaction is mixed, and health does not object.  Each branch that has ended against
 *   the decision lacks a witness: its resource manager has no markers, its application has committed it by
 *   its own SQL, or it is missing from a commit that neither the log nor a marker shows.  An application
 *   that has heard of the mixed outcome must have died, or a restored log must lack its session.
 * - LOST_ONE_PHASE: A promoted replica or a restored backup has never received a one-phase commit.  The
 *   log has no record of it, so nothing can name it.  A loss by a mere crash is a violation.
 * - BEYOND_HISTORY: A copy lacks a commit that the log has forgotten.  The cursor must have reported a
 *   gap.
 * - UNSURE: After accept-log, a commit that the database has is listed as perhaps lost.
 * - LOST_DECISION: An outcome changed, because the restored log lacks it and no database showed a marker
 *   of it.  If the participants of a three-phase commit had decided to commit, and the log gets no
 *   outcome, no branch may have committed.
 * - LOG_AND_DATA_LOST: The restored log and a database both lack a commit.  If the log has aborted the
 *   transaction, and a newer copy of that database returns, the operator must have accepted the log.
 * - LOST_HEURISTIC: Somebody committed a branch by hand, and the sweep deleted its marker after that was
 *   recorded.  The restored log lacks this record, so the answer is "rolled back" instead of "mixed".
 * - TWO_PRIMARIES: An answer was true only for one of two primaries.
 * - EARLY_ANSWER: Somebody committed a branch by hand, and "rolled back" was answered before that was
 *   reported.  The leader waits only for branches whose yes it knows in time, and not for a caller that
 *   asks only for the decision.  The mixed outcome must still be reported.
 * - OPERATOR_WORD: An answer rests on what an operator said about a branch, or on an operator's Commit
 *   record.
 * - OWN_COMMIT: An application has run CLOSE ALL, which lifts the refusal of its COMMIT, and has committed
 *   an enlisted branch.  That leaves no marker, so only its connection shows it.  The answer is "rolled
 *   back" if this connection is lost first, or to others until the library's report is in the log.  A
 *   refused COMMIT has no waiver.
 * - UNSEEN_SESSION: With --stopped: the stopped application holds a MariaDB branch that has no marker yet,
 *   or has reset the name of its PostgreSQL session.  So the agent cannot find the session.  With
 *   --snapshots: a reader times out behind such a MariaDB branch.
 * - SNAPSHOT_LOST: A snapshot lacks a branch that had been prepared or ended before, and of which its copy
 *   of the database had nothing.  A failover or a restore had lost it, or it was rolled back by hand or on
 *   the word of an operator, a restored log or a stale participant.  A branch that is prepared again is no
 *   excuse, nor is a snapshot of another primary than the accepted one.
 * - SNAPSHOT_BY_HAND: A snapshot has a branch that was committed without a decision: by hand, by its
 *   application's own SQL, or as a last resource against an operator's rollback.  The leader cannot know
 *   when that happens.
 * - SNAPSHOT_SOLE_WRITER: A snapshot has a one-phase commit, and lacks a one-phase commit that it has read
 *   in another database.  The leader has seen neither.
 * - SNAPSHOT_TWO_PRIMARIES: A snapshot has a last resource that committed on one primary, while the agent
 *   of the other one ruled that out.  The transaction is mixed for good.
 * - REFUSED_STAYS: A marker refused is still in its table at the end.
 * - ROW_LOST: An outcome changed, because a copy of a database lacks a participant's row or a change of
 *   it.  The loss of a branch's commit counts only if the row had missed PreCommit.
 * - MISSED_TWICE: A complete commit is reported as a hazard.  The library has not found a branch without
 *   markers, and an agent has said presumed about this branch, or about one that the leader's answer
 *   cannot tell from it.
 * - LEARNED_LATE: The log has learned a three-phase commit from its participants after the agent took its
 *   lock, and the copy lacks the branch.  Branches can begin until the next sweep, which must hold the
 *   copy.
 * - MEMBER_HAZARD: A branch that only read is reported as a hazard, and as perhaps lost, because the log
 *   has learned the commit without this fact, and no row has it.
 * - MEMBER_UNDECIDED: A transaction stays pending.  It has lost its majority, or it is older than an
 *   accepted loss of the log.
 * - MEMBER_BLOCKED: With --group-gone: a branch waits, because a copy of its database lacks its row, or an
 *   agent had not registered at the time of the prepare.  Or it is pre-committed, and another participant
 *   no longer has its row.
 *
 * These waivers count what the operator had to do:
 *
 * - ACCEPTED_OLD_LOG: The operator accepted a restored log that a database had rejected.
 * - ACCEPTED_BY_HAND: The operator accepted the log, because a commit by hand has left a marker without an
 *   outcome.  A last resource that has committed against an operator's rollback counts as such.
 * - ACCEPTED_COPY: The operator chose one of two copies of a database that had been writable at once, or
 *   accepted a copy that lacks commits.
 * - RESOLVED_AFTER_LOSS: The operator ended a branch, or answered for a last resource, that is older than
 *   an accepted loss.
 * - RESOLVED_FORGOTTEN: The operator ended a branch whose outcome the log may have forgotten, in a
 *   database with a gap or without markers.
 * - RESOLVED_MEMBER: The operator ended a branch of a three-phase commit that has lost its majority.
 * - RESTARTED_HOLDERS: The operator restarted the applications once, because a lock or an ephemeral entry
 *   was left long after the log was restored.
 * - LOCK_BROKEN: The operator broke a lock that waited for a branch for which an operator had answered.
 *
 * Two waivers count whole seeds:
 *
 * - NAMES_RESTORED: With --kv: entries and locks are not checked after the log was restored.
 * - HOSTILE: With --hostile: a lie broke an invariant other than "no process dies".
 */
#include "sim_check.h"

#include <inttypes.h>
#include <string.h>

#include "core/protocol/numbers.h"
#include "sim_agent.h"
#include "sim_coordinator.h"
#include "sim_kv.h"
#include "sim_forger.h"
#include "sim_reflog.h"
#include "sim_rm.h"

static const char *s_gtrid (const gtrid_t *gtrid)
{
    static char text[GTRID_MAX + 1];
    return gtrid_format (gtrid, text);
}

bool sim_check_is_listed (const sim_tx_t *tx, uint64_t token)
{
    for (uint32_t i = 0; i < tx->n_listed; i++)
        if (tx->listed[i] == token)
            return true;
    return false;
}

/* True if the group has attempted nothing in this three-phase commit, and never will, because it has
 * forgotten the session.  If there is only one branch, the group belongs to every majority.  And no branch
 * acts before it was told who the members are. */
static bool s_is_forgotten (const sim_t *sim, const sim_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_attempts; i++)
        if (tx->attempts[i].participants & 1)
            return false;
    return (tx->n_participants == 0 || tx->n_participants == 2) &&
           sim_reflog_lapsed (sim->reflog, sim, tx->gtrid.session);
}

bool sim_check_is_rolled_back (const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->logged != SIM_OUTCOME_NONE)
        return tx->logged == SIM_OUTCOME_ABORT;
    if (tx->final_no)
        return true;
    bool has_participants = tx->gtrid.mode == MODE_3PC && !tx->is_empty;
    if (has_participants && tx->n_participants == 0 && sim_reflog_passed (sim->reflog, &tx->gtrid))
        return true;      /* no branch has voted, and the application will not ask again */
    if (has_participants) /* neither a session's end nor a mark decides for them */
        return sim_check_decided (tx) == VOTE_NO || !tx->commit_sent || s_is_forgotten (sim, tx);
    return sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_CLOSED ||
           sim_reflog_skipped (sim->reflog, tx->gtrid.session) || sim_reflog_passed (sim->reflog, &tx->gtrid);
}

/* True if a branch has committed on one primary, after the agent of the other one had ruled that out. */
static bool s_is_split (const sim_tx_t *tx)
{
    return tx->waived & UINT64_C (1) << SIM_WAIVER_TWO_PRIMARIES;
}

bool sim_check_may_be_heuristic (const sim_t *sim, const sim_tx_t *tx)
{
    if (s_is_split (tx))
        return true;
    SIM_EACH_BRANCH (branch, tx)
        if (branch->vanished && !branch->failed_over)
            return true;
    return tx->by_hand || tx->operated || tx->limit || tx->gtrid.session < sim->reflog->lost;
}

/* True if the transaction is committed.  Notes which branches its record lists. */
static bool s_is_committed (sim_tx_t *tx)
{
    if (tx->logged != SIM_OUTCOME_COMMIT)
        return false;
    SIM_EACH_BRANCH (branch, tx)
        branch->was_listed |= sim_check_is_listed (tx, branch->token);
    return true;
}

static sim_branch_t *s_branch (const sim_t *sim, const msg_t *message)
{
    return sim_branch_find (sim, &message->gtrid, message->rm, message->token);
}

/* --- the coordinator ----------------------------------------------------------- */

static void s_phase2_commit (sim_t *sim, const msg_t *message, sim_tx_t *tx)
{
    sim_branch_t *branch = s_branch (sim, message);
    bool is_committed = s_is_committed (tx);
    if (branch && !branch->wrote && !sim_check_is_listed (tx, branch->token) &&
        (is_committed || !sim_tx_wrote (tx))) {
        branch->told_commit = true; /* a branch that only read may release its locks */
        return;
    }
    if (!is_committed)
        sim_violation (sim, "commit-sent-not-durable",
                       "PHASE2_COMMIT of %s leaves, no valid Commit is durable", s_gtrid (&message->gtrid));
    else if (!sim_check_is_listed (tx, message->token))
        sim_violation (sim, "commit-sent-unlisted", "PHASE2_COMMIT of %s for a branch that did not vote yes",
                       s_gtrid (&message->gtrid));
    if (!branch)
        return;
    branch->told_commit = true;
    if (!branch->ordered_at)
        branch->ordered_at = sim->now;
}

static void s_phase2_rollback (sim_t *sim, const msg_t *message, sim_tx_t *tx)
{
    sim_branch_t *branch = s_branch (sim, message);
    if (branch) {
        branch->told_rollback = true;
        if (message->phase2.marked && branch->voted_yes)
            branch->awaited_by = message->epoch;
    }
    bool is_forged = sim_forger && (!branch || !branch->server);
    if ((is_forged || (branch && branch->unclaimed)) && tx->commit_sent && !sim_tx_wrote (tx))
        return; /* a forged name, or the branch of a doubled call, in a transaction that only reads */
    bool cannot_join = branch && (branch->voted_read_only || tx->commit_sent);
    if (cannot_join && !sim_tx_wrote (tx) && !sim_check_is_listed (tx, message->token))
        return; /* a stray branch of a transaction that only reads */
    if (tx->logged == SIM_OUTCOME_COMMIT) {
        /* An old question can be answered so after the commit is forgotten.  If an agent then rolls the
         * branch back, sim_check_rolled_back reports that. */
        bool is_allowed = tx->operated || sim_reflog_forgotten (sim->reflog, sim, tx);
        if (sim_check_is_listed (tx, message->token) && !is_allowed)
            sim_violation (sim, "rollback-sent-of-committed", "PHASE2_ROLLBACK of %s, a Commit is durable",
                           s_gtrid (&message->gtrid));
        return; /* a stray branch of a committed transaction */
    }
    if (branch && branch->one_phase)
        return; /* the question is older than the commit, and nothing is left to roll back */
    if (!sim_check_is_rolled_back (sim, tx) && tx->n_participants) /* members decide without the log */
        sim_contradiction (sim, tx, "rollback-sent-revocable",
                           "PHASE2_ROLLBACK of %s, which its members may commit", s_gtrid (&message->gtrid));
    else if (!sim_check_is_rolled_back (sim, tx))
        sim_violation (sim, "rollback-sent-revocable", "PHASE2_ROLLBACK of %s, which could still commit",
                       s_gtrid (&message->gtrid));
    SIM_EACH_BRANCH (writer, tx)
        if (writer->one_phase && (is_forged || (branch && !branch->wrote)))
            return; /* The only writer has committed, and this order ends a reader or a forged name. */
    tx->rollback_sent = true;
}

/* Checks an OUTCOME message against the log. The message counts as the decision for enlisted branches,
 * because the library ends them when it arrives. */
static void s_outcome (sim_t *sim, const msg_t *message, sim_tx_t *tx)
{
    int code = message->outcome.code;
    /* A restored log can lack the Commit.  The leader then repeats what the library was told, and has
     * reported. */
    if (code == TXC_OK && sim_tx_wrote (tx) && tx->commit_sent && !s_is_committed (tx) &&
        !(sim->restored && tx->told_committed))
        sim_violation (sim, "committed-told-not-durable", "%s is told committed, no valid Commit is durable",
                       s_gtrid (&message->gtrid));
    SIM_EACH_BRANCH (branch, tx) {
        branch->told_commit |= branch->owned && code == TXC_OK && sim_check_is_listed (tx, branch->token);
        branch->told_rollback |= branch->owned && code == TXC_ROLLED_BACK;
    }
    if (code != TXC_ROLLED_BACK)
        return;
    if (tx->operator_commit && !tx->commit_sent && sim_reflog_forgotten (sim->reflog, sim, tx))
        sim_waive (sim, tx, SIM_WAIVER_OPERATOR_WORD);
    else if (tx->logged == SIM_OUTCOME_COMMIT)
        sim_violation (sim, "rolled-back-told-of-committed", "%s is told rolled back, a Commit is durable",
                       s_gtrid (&message->gtrid));
    else if (!sim_check_is_rolled_back (sim, tx) && !tx->owner_told_rollback)
        sim_violation (sim, "rolled-back-told-revocable", "%s is told rolled back, it could still commit",
                       s_gtrid (&message->gtrid));
    tx->rollback_sent = true;
}

/* True if the leader may answer "pending" although the transaction's outcome was told before. */
static bool s_may_be_pending (const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->gtrid.mode != MODE_3PC)
        return false;
    /* After the horizon, the members find out by themselves what an Abort has said.  A commit that was
     * forgotten can be learned once more, from a member that has not heard of its End. */
    bool is_closed = sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_CLOSED;
    return (tx->logged == SIM_OUTCOME_ABORT && is_closed) || sim_reflog_forgotten (sim->reflog, sim, tx);
}

/* Outcomes are linearizable: a question that is asked after an outcome was told is not answered "pending". */
static void s_pending (sim_t *sim, const sim_coordinator_t *replica, const sim_tx_t *tx)
{
    if (replica->awaited || !replica_log_is_whole (replica->core)) {
        sim->awaited_at = sim->now; /* nothing is presumed before every database has accepted the log */
        return;
    }
    if (tx->told_at && tx->told_at < replica->asked && !s_may_be_pending (sim, tx))
        sim_violation (sim, "stale-read",
                       "%s says that %s is pending, its outcome was told %" PRIu64 " us before it was asked",
                       replica->proc.name, sim_tx_name (tx), replica->asked - tx->told_at);
}

/* An agent also asks about a branch that has ended, and is then told to wait for the others. */
static void s_inquiry_pending (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message)
{
    const sim_branch_t *branch = s_branch (sim, message);
    if (message->inquiry_pending.code != TXC_PENDING || !branch || branch->told_commit || branch->ended_at)
        return;
    if (branch->prepared_at && !branch->tx->operated && !branch->by_hand)
        s_pending (sim, replica, branch->tx);
}

/* A two-phase commit counts no vote from a clone or a former primary.  (After a restore, the harness cannot
 * tell which leader is the newest one.) */
static void s_check_servers (sim_t *sim, const sim_tx_t *tx)
{
    if (tx->gtrid.mode != MODE_2PC || tx->logged != SIM_OUTCOME_COMMIT || sim->restored)
        return;
    SIM_EACH_BRANCH (branch, tx) {
        if (!branch->unserved || !sim_check_is_listed (tx, branch->token))
            continue;
        if (branch->owned && !branch->rm->markers) /* XA has no call that tests the agent's lock. */
            sim_waive (sim, branch->tx, SIM_WAIVER_NO_MARKERS);
        else
            sim_violation (sim, "vote-from-clone", "%s is in a Commit, it was prepared on another server",
                           sim_branch_name (branch));
    }
}

/* An outcome on record leaves for the first time. */
static void s_note_told (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message, sim_tx_t *tx)
{
    /* A rollback is told to the branches first, and is pending until they have said how they ended. */
    bool tells = message->type == MSG_PHASE2_COMMIT ||
                 (message->type == MSG_DECISION && message->outcome.code == TXC_OK) ||
                 (message->type == MSG_OUTCOME &&
                  (message->outcome.code == TXC_OK || message->outcome.code == TXC_ROLLED_BACK));
    if (!tells || tx->logged == SIM_OUTCOME_NONE || tx->told_at)
        return;
    tx->told_at = sim->now;
    s_check_servers (sim, tx);
    sim_coordinator_ask_others (sim, replica, &tx->gtrid);
}

/* The group is a member like the others, so its log must have the state that it tells. */
static void s_group_speaks (sim_t *sim, const msg_t *message, const sim_tx_t *tx)
{
    bool found = tx->n_attempts == SIM_ATTEMPTS_MAX;
    for (uint32_t i = 0; i < tx->n_attempts; i++)
        found |= tx->attempts[i].number == message->participant.number &&
                 tx->attempts[i].kind == message->participant.vote && tx->attempts[i].participants & 1;
    bool own = message->type == MSG_TERMINATE || message->participant.elected == message->participant.number;
    if (message->type == MSG_PRE_DECIDED && own && !found)
        sim_violation (sim, "pre-decided-not-durable", "the group says that it has pre-decided %s",
                       s_gtrid (&message->gtrid));
    else if (message->type != MSG_PRE_DECIDED && own && tx->group_elected < message->participant.number)
        sim_violation (sim, "grant-not-durable", "the group grants a number for %s that its log does not",
                       s_gtrid (&message->gtrid));
}

/* An order of a leader with an older epoch changes nothing. */
void sim_check_obeyed (sim_t *sim, const sim_agent_t *agent, epoch_t known, const msg_t *message)
{
    bool is_order = message->type == MSG_PREPARE || message->type == MSG_PHASE2_COMMIT ||
                    message->type == MSG_PHASE2_ROLLBACK || message->type == MSG_SWEEP;
    bool has_acted = false;
    for (uint32_t i = 0; i < agent->update.n_work;
         i++) { /* Work on rows starts after any event, if it is due. */
        uint8_t op = agent->update.work[i].op;
        has_acted |= op != WORK_READ_ROWS && op != WORK_WRITE_ROWS;
    }
    if (is_order && epoch_compare (message->epoch, known) < 0 && has_acted)
        sim_violation (sim, "stale-leader-obeyed", "%s obeys %s of epoch %" PRIu64 ", it knows %" PRIu64,
                       agent->proc.name, msg_name (message->type), message->epoch.round, known.round);
}

/* The question about a branch aborts no transaction that still has time, whatever the daemons' defaults are.
 * With faults, the leader may never have heard how much time that is. */
void sim_check_inquiry (sim_t *sim, const sim_coordinator_t *replica, const msg_t *inquiry)
{
    const sim_tx_t *tx = sim_tx_find (sim, &inquiry->gtrid);
    if (!sim->calm || !tx || sim->now >= tx->has_time_until || tx->ap_rollback || tx->commit_sent)
        return;
    for (uint32_t i = 0; i < replica->update.n_entries; i++)
        if (replica->update.entries[i].kind == REC_ABORT)
            sim_violation (sim, "early-time-out", "%s is aborted before its time-out", sim_tx_name (tx));
}

/* ENDED lets the agent forget a participant of a three-phase commit, or a heuristic end.  For any other
 * branch it only withdraws an order, which the next leader can give again. */
static void s_ended (sim_t *sim, const msg_t *message, const sim_tx_t *tx)
{
    bool commit = tx->logged == SIM_OUTCOME_COMMIT && sim_check_is_listed (tx, message->token);
    bool is_forgotten = message->gtrid.mode == MODE_3PC || message->ended.heur != HEUR_NONE;
    if (commit && is_forgotten && !tx->logged_end)
        sim_violation (sim, "ended-not-durable", "ENDED of %s, no End is durable", s_gtrid (&message->gtrid));

    /* Without markers, the agent's report is the only trace of a commit by hand. */
    const sim_branch_t *branch = s_branch (sim, message);
    bool is_only_trace =
        branch && branch->by_hand && !branch->rm->markers && message->ended.heur == HEUR_COMMITTED;
    if (!commit && is_only_trace && message->ended.code != TXC_FORGOTTEN && !tx->reported)
        sim_violation (sim, "heuristic-lost", "%s was committed by hand, which is not on record",
                       sim_branch_name (branch));
}

/* True if an operator has aborted a transaction, and its last resource has committed nevertheless.  The
 * marker of that branch is like one of a commit by hand. */
static bool s_has_defied_operator (const sim_t *sim)
{
    SIM_EACH_TX (tx, sim) {
        if (!tx->operated || tx->logged != SIM_OUTCOME_ABORT)
            continue;
        SIM_EACH_BRANCH (branch, tx)
            if (branch->rm->last && branch->committed && branch->marked)
                return true;
    }
    return false;
}

/* Returns why a database can reject the log, as the waiver for accepting it; SIM_WAIVER_NONE: it cannot. */
static sim_waiver_t s_why_rejected (const sim_t *sim)
{
    if (sim->restored)
        return SIM_WAIVER_ACCEPTED_OLD_LOG;
    if (sim->hand_committed || s_has_defied_operator (sim))
        return SIM_WAIVER_ACCEPTED_BY_HAND;
    return SIM_WAIVER_NONE;
}

void sim_check_chosen (sim_t *sim, const rec_t *record)
{
    sim_rm_t *rm = sim_rm_named (sim, record->rm);
    for (uint32_t i = 0; rm && i < sim->n_agents; i++)
        if (strcmp (sim->agents[i]->proc.name, record->agent.name) == 0)
            rm->chosen |= 1u << i;
    if (rm)
        rm->is_on_record = true;
}

/* An ordinary failover must raise no alarm.  After the alarm, the other copy is barred until an operator
 * chooses one. */
void sim_check_copy (sim_t *sim, uint64_t slot, const rec_t *record)
{
    sim_rm_t *rm = sim_rm_named (sim, record->rm);
    if (!rm)
        return;
    if (!rm->had_two_primaries)
        sim_violation (sim, "needless-copy", "%s is said to have two copies, it has never had",
                       rm->proc.name);
    rm->has_copy_record = true;
    rm->barred = NULL;
    rm->barred_slot = slot;

    /* A restored group can choose the record again, after a newer copy has been made from the right one. */
    for (uint32_t i = 0; i < SIM_SERVERS && rm->markers && sim_rm_other (rm); i++)
        if (rm->servers[i].lock == record->copy.lock &&
            !(sim->restored && rm->servers[1 - i].cursor.slot > slot))
            rm->barred = &rm->servers[1 - i];
}

/* The leader lets the holder of a lock serve.  From now on, the branches on that server can vote. */
static void s_served (sim_t *sim, const msg_t *message)
{
    sim_rm_t *rm = sim_rm_named (sim, message->rm);
    if (!rm || epoch_compare (message->epoch, rm->served_by) < 0)
        return;
    const sim_server_t *server = NULL;
    for (uint32_t i = 0; i < SIM_SERVERS; i++)
        if (rm->servers[i].lock == message->sweep.lock)
            server = &rm->servers[i];
    if (server && !(rm->chosen & 1u << server->agent->proc.index))
        sim_violation (sim, "served-unchosen", "%s serves %s, no Agent record has chosen it",
                       server->agent->proc.name, rm->proc.name);
    if (server && server == rm->barred && message->sweep.to.slot >= rm->barred_slot)
        sim_violation (sim, "other-copy-served", "%s serves the second copy of %s without consent",
                       server->agent->proc.name, rm->proc.name);

    rm->served = server;
    rm->served_by = message->epoch;
    SIM_EACH_RM_BRANCH (branch, rm) {
        if (!server || branch->server == server) {
            branch->unserved = false;
            continue;
        }
        sim_branch_state_t state = branch->rows[server->index].state;
        if (state == SIM_BRANCH_PREPARED || state == SIM_BRANCH_COMMITTED)
            branch->unserved = false;
    }
}

/* A database accepts a log exactly if the log has everything that the database shows. */
static void s_sweep (sim_t *sim, const msg_t *message)
{
    rm_state_t rm_state = (rm_state_t) message->sweep.rm_state;
    if (rm_state_serves (rm_state) && !sim_reflog_explains (sim->reflog, &message->sweep.from))
        sim_violation (sim, "lost-log-accepted", "%s is swept, the log lacks slot %" PRIu64 " of its cursor",
                       message->rm, message->sweep.from.slot);
    if (rm_state_serves (rm_state))
        s_served (sim, message);
    if (rm_state != RM_STATE_REJECTED && rm_state != RM_STATE_QUESTIONED)
        return;
    if (sim->rejection == SIM_WAIVER_NONE)
        sim->rejection = s_why_rejected (sim);
    if (sim->rejection == SIM_WAIVER_NONE || (rm_state == RM_STATE_REJECTED && !sim->restored))
        sim_violation (sim, "needless-rejection", "%s objects to a log that has lost nothing", message->rm);
}

static void s_welcome (sim_t *sim, const msg_t *message)
{
    for (size_t i = 0; i < numbers_count (message->body); i++)
        SIM_EACH_TX (tx, sim)
            tx->lease_over |= tx->gtrid.session == numbers_at (message->body, i);
}

/* No number is given to two sessions, whatever the log has lost. */
static void s_given (sim_t *sim, const msg_t *message)
{
    if (message->type != MSG_SESSION_OPENED || message->session_opened.code != TXC_OK)
        return;
    uint32_t i = 0;
    while (i < sim->n_given && sim->given[i].number != message->session_opened.session)
        i++;
    if (i < sim->n_given && sim->given[i].nonce != message->session_opened.nonce)
        sim_violation (sim, "session-twice", "session %" PRIx64 " is given to another client",
                       message->session_opened.session);
    if (i == sim->n_given && i < SIM_GIVEN_MAX) {
        sim->given[i].number = message->session_opened.session;
        sim->given[sim->n_given++].nonce = message->session_opened.nonce;
    }
}

void sim_check_from_coordinator (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message)
{
    if (epoch_compare (message->epoch, sim->newest_epoch) > 0)
        sim->newest_epoch = message->epoch;

    s_given (sim, message);
    sim_tx_t *tx = gtrid_is_none (&message->gtrid) ? NULL : sim_tx_get (sim, &message->gtrid);
    if (message->type == MSG_DECISION ||
        (message->type == MSG_OUTCOME && message->outcome.code != TXC_PENDING))
        tx->was_answered = true;

    switch (message->type) {
    case MSG_PHASE2_COMMIT:
        s_phase2_commit (sim, message, tx);
        break;
    case MSG_PHASE2_ROLLBACK:
        s_phase2_rollback (sim, message, tx);
        break;
    case MSG_DECIDED:
        if (tx->logged != (message->participant.vote == VOTE_YES ? SIM_OUTCOME_COMMIT : SIM_OUTCOME_ABORT))
            sim_violation (sim, "decided-not-on-record", "%s is told decided, the log does not say so",
                           s_gtrid (&message->gtrid));
        break;
    case MSG_TERMINATE:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDED:
        s_group_speaks (sim, message, tx);
        break;
    case MSG_OUTCOME:
        s_outcome (sim, message, tx);
        sim_check_not_held (sim, message, tx);
        if (message->outcome.code == TXC_PENDING)
            s_pending (sim, replica, tx);
        break;
    case MSG_DECISION:
        s_outcome (sim, message, tx);
        break;
    case MSG_INQUIRY_PENDING:
        s_inquiry_pending (sim, replica, message);
        break;
    case MSG_AGENT_WELCOME:
        s_welcome (sim, message);
        break;
    case MSG_SWEEP:
        s_sweep (sim, message);
        break;
    case MSG_ENDED:
        s_ended (sim, message, tx);
        break;
    case MSG_SNAPSHOT_READY:
    case MSG_SNAPSHOT_CLOSED:
        sim_check_cut_reply (sim, message, tx);
        break;
    case MSG_SESSION_OPENED:
        if (message->session_opened.code == TXC_OK &&
            sim_reflog_session (sim->reflog, message->session_opened.session) == SIM_REF_NEVER)
            sim_violation (sim, "session-not-durable",
                           "session %" PRIx64 " is told, no SessionOpen is durable",
                           message->session_opened.session);
        break;
    case MSG_SESSION_ALIVE:
        if (message->session_alive.code == TXC_ESESSION && message->session_alive.cluster == sim->cluster &&
            sim_reflog_session (sim->reflog, message->session_alive.session) == SIM_REF_OPEN)
            sim_violation (sim, "close-not-durable",
                           "session %" PRIx64 " is told closed, no SessionClose is durable",
                           message->session_alive.session);
        break;
    default:
        break;
    }
    if (tx)
        s_note_told (sim, replica, message, tx);
}

/* --- agents --------------------------------------------------------------------- */

static void s_yes (sim_t *sim, const msg_t *message, bool marked, sim_branch_t *branch)
{
    bool is_participant = message->gtrid.mode == MODE_3PC;
    if (branch && is_participant && !branch->participant_durable)
        sim_violation (sim, "vote-not-durable", "yes for %s, which has no row", sim_branch_name (branch));
    if (branch && is_participant && branch->voted_no)
        sim_violation (sim, "yes-after-no", "yes for %s, which has refused to vote",
                       sim_branch_name (branch));
    if (branch && is_participant && !branch->wrote)
        return; /* such a member has nothing to prepare */
    if (!branch || !(branch->rm->last ? branch->committed : branch->prepared_at != 0)) {
        sim_violation (sim, "yes-not-prepared", "yes for %s at %s, which was never prepared",
                       s_gtrid (&message->gtrid), message->rm);
        return;
    }
    bool may_have_ended = branch->told_rollback || branch->ap_rollback || branch->by_hand ||
                          branch->vanished || branch->reappeared ||
                          sim_check_is_rolled_back (sim, branch->tx);
    if (sim_branch_state (branch) == SIM_BRANCH_ROLLED_BACK && !may_have_ended && !branch->owned)
        sim_violation (sim, "yes-not-prepared", "yes for %s, which is rolled back", sim_branch_name (branch));
    if (marked != branch->marked)
        sim_violation (sim, "yes-marker-wrong", "the yes for %s is wrong about its marker",
                       sim_branch_name (branch));
    branch->voted_yes = true;
}

static void s_no (sim_t *sim, sim_tx_t *tx, sim_branch_t *branch)
{
    /* The answer of a last resource counts only when it is on record.  A question that comes after the sweep
     * finds no marker. */
    if (branch && branch->rm->last) {
        bool is_explained = tx->logged != SIM_OUTCOME_NONE || branch->vanished || tx->limit;
        if (branch->committed && branch->wrote && !is_explained)
            sim_violation (sim, "no-after-yes", "no for %s, which has committed", sim_branch_name (branch));
        tx->final_no |= !branch->committed;
        branch->voted_no = !branch->committed;
        return;
    }
    if (branch && (branch->told_rollback || branch->ap_rollback || branch->by_hand)) {
        tx->final_no |= tx->logged != SIM_OUTCOME_COMMIT;
        return;
    }
    tx->final_no = true;
    if (!branch)
        return;
    if (branch->voted_yes || branch->voted_read_only)
        sim_contradiction (sim, tx, "no-after-yes", "final no for %s, which had voted",
                           sim_branch_name (branch));
    /* A participant without a row is rolled back, whatever happens to its agent. */
    bool can_commit = tx->gtrid.mode != MODE_3PC || branch->participant_durable;
    if (sim_branch_state (branch) == SIM_BRANCH_PREPARED && can_commit)
        sim_contradiction (sim, tx, "final-no-prepared", "final no for %s, which is prepared",
                           sim_branch_name (branch));
    branch->voted_no = can_commit;
}

/* A vote must be true in the database when it leaves. */
static void s_vote (sim_t *sim, const msg_t *message, uint8_t vote, bool marked, sim_tx_t *tx)
{
    sim_branch_t *branch = s_branch (sim, message);
    if (vote == VOTE_YES)
        s_yes (sim, message, marked, branch);
    else if (vote == VOTE_NO)
        s_no (sim, tx, branch);
    else if (vote == VOTE_READ_ONLY && (!branch || branch->wrote))
        sim_violation (sim, "read-only-wrote", "read-only for %s at %s, which wrote",
                       s_gtrid (&message->gtrid), message->rm);
    else if (vote == VOTE_READ_ONLY)
        branch->voted_read_only = true;
}

/* Somebody says that this branch is committed.  Without markers, X/Open's rule allows that for any branch
 * that is missing. */
static void s_said_committed (sim_t *sim, sim_branch_t *branch, const char *name)
{
    if (!branch->wrote || branch->committed)
        return;
    /* A service keeps its row, and so says by itself that a hold has lapsed. */
    bool is_hidden = (branch->by_hand && !branch->rm->service) || (branch->vanished && !branch->failed_over);
    if (!branch->rm->markers && (is_hidden || branch->tx->operated || branch->tx->limit))
        sim_waive (sim, branch->tx, SIM_WAIVER_NO_MARKERS);
    else
        sim_violation (sim, name, "%s is said to be committed, it never was", sim_branch_name (branch));
}

/* An agent, or the library of an enlisted branch, says that the branch has ended. */
static void s_phase2_done (sim_t *sim, const msg_t *message)
{
    sim_branch_t *branch = s_branch (sim, message);
    uint8_t heur = message->phase2_done.heur, outcome = message->phase2_done.outcome;
    if (!branch)
        return;
    branch->presumed |= message->phase2_done.presumed && outcome == VOTE_YES;
    if (heur == HEUR_COMMITTED || (heur == HEUR_NONE && outcome == VOTE_YES && !branch->tx->logged_end))
        s_said_committed (sim, branch, "done-not-committed");
    bool is_still_prepared =
        sim_branch_state (branch) == SIM_BRANCH_PREPARED && !branch->reappeared && !branch->vanished;
    /* Without markers, a branch can be prepared just after the agent has looked for it.  A scan finds it. */
    if (heur == HEUR_NONE && outcome == VOTE_NO && is_still_prepared && branch->voted_yes)
        sim_violation (sim, "done-not-rolled-back", "%s is acknowledged, it is still prepared",
                       sim_branch_name (branch));
}

static void s_branch_ended (sim_t *sim, const msg_t *message)
{
    sim_branch_t *branch = s_branch (sim, message);
    if (!branch)
        return;
    if (message->branch_ended.code == TXC_OK)
        s_said_committed (sim, branch, "one-phase-not-committed");
    /* The library must check an answer that rests on a missing marker, and sim_check_told sees the result. */
    bool is_final = message->branch_ended.code == TXC_ROLLED_BACK && !message->branch_ended.unmarked;
    if (is_final && branch->wrote && branch->committed && !branch->vanished && !branch->by_hand)
        sim_violation (sim, "rolled-back-told-of-committed", "%s is told rolled back, it is committed",
                       sim_branch_name (branch));
}

/* A member tells a final state only if a majority has it. */
static void s_decided (sim_t *sim, const msg_t *message, sim_tx_t *tx)
{
    if (message->participant.vote == VOTE_YES && sim_check_decided (tx) != VOTE_YES)
        sim_contradiction (sim, tx, "commit-sent-undecided",
                           "COMMIT of %s leaves, no majority has pre-committed", s_gtrid (&message->gtrid));

    /* After End, a member that was away takes the refusals of the others for an abort.  It does so whether or
     * not a restored log still has the End.
     *
     * An operator's rollback at the coordinator is an order for all branches that are left.  A member repeats
     * it, also if a crash has lost the End that followed. */
    bool has_ended = tx->had_end || tx->operated;
    if (message->participant.vote == VOTE_NO && !has_ended && !sim_check_is_rolled_back (sim, tx))
        sim_contradiction (sim, tx, "abort-sent-undecided", "ABORT of %s leaves, it could still commit",
                           s_gtrid (&message->gtrid));
}

/* A member answers ABORT: either that is decided, or this member has never voted and never will. */
static void s_refused (sim_t *sim, const msg_t *message, sim_tx_t *tx)
{
    const sim_branch_t *branch = s_branch (sim, message);
    if (sim_check_is_rolled_back (sim, tx) || tx->had_end)
        return; /* after End nobody is in doubt, so the question is an old one */
    if (tx->operated && branch &&
        branch->participant_durable) /* The member repeats the operator's rollback. */
        sim_waive (sim, tx, SIM_WAIVER_OPERATOR_WORD);
    else if (!branch || branch->participant_durable)
        sim_contradiction (sim, tx, "no-after-yes", "%s at %s refuses, although it had joined",
                           s_gtrid (&message->gtrid), message->rm);
    else if (!branch->rosters[1])
        sim_contradiction (sim, tx, "refusal-not-durable", "%s refuses, and no row says so",
                           sim_branch_name (branch));
    tx->final_no = true;
}

static void s_granted (sim_t *sim, const msg_t *message)
{
    const sim_branch_t *branch = s_branch (sim, message);
    if (branch && branch->granted < message->participant.number)
        sim_violation (sim, "grant-not-durable", "%s grants a number that is in no row",
                       sim_branch_name (branch));
}

/* A member may acknowledge an attempt only after the attempt is in its row. */
static void s_pre_decided (sim_t *sim, const msg_t *message, sim_tx_t *tx)
{
    bool found = false;
    for (uint32_t i = 0; i < tx->n_attempts; i++)
        found |= tx->attempts[i].number == message->participant.number &&
                 tx->attempts[i].kind == message->participant.vote;
    if (message->participant.elected == message->participant.number && !found)
        sim_violation (sim, "pre-decided-not-durable", "%s is acknowledged as pre-decided, no row says so",
                       s_gtrid (&message->gtrid));
}

void sim_check_from_agent (sim_t *sim, const msg_t *message)
{
    if (message->type == MSG_INQUIRY)
        sim_forger_check_inquiry (sim, message);
    sim_tx_t *tx = gtrid_is_none (&message->gtrid) ? NULL : sim_tx_get (sim, &message->gtrid);
    switch (message->type) {
    case MSG_VOTE:
        s_vote (sim, message, message->vote.vote, message->vote.marked, tx);
        break;
    case MSG_EXEC_REPLY:
        if (message->exec_reply.vote != VOTE_NONE)
            s_vote (sim, message, message->exec_reply.vote, message->exec_reply.marked, tx);
        break;
    case MSG_PHASE2_DONE:
        s_phase2_done (sim, message);
        break;
    case MSG_DECIDED:
        s_decided (sim, message, tx);
        break;
    case MSG_PRE_DECIDED:
        s_pre_decided (sim, message, tx);
        break;
    case MSG_PARTICIPANT_STATE:
        if (message->participant.final && message->participant.vote == VOTE_NO)
            s_refused (sim, message, tx);
        if (!message->participant.final && message->participant.elected == message->participant.number)
            s_granted (sim, message);
        break;
    case MSG_BRANCH_ENDED:
        tx->was_answered = true;
        s_branch_ended (sim, message);
        break;
    case MSG_FENCED:
        s_branch_ended (sim, message);
        break;
    default:
        break;
    }
}

/* --- clients ---------------------------------------------------------------------- */

/* The library repeats the votes of agents, and casts those of its enlisted branches. */
static void s_library_votes (sim_t *sim, const msg_t *message, const branch_ref_t *refs, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        sim_branch_t *branch = sim_branch_find (sim, &message->gtrid, refs[i].rm, refs[i].token);
        if (!branch || !branch->owned)
            continue;
        if (refs[i].vote == VOTE_YES && (!branch->prepared_at || refs[i].marked != branch->marked))
            sim_violation (sim, "yes-not-prepared", "the owner's yes for %s is false",
                           sim_branch_name (branch));
        if (refs[i].vote == VOTE_READ_ONLY && branch->wrote)
            sim_violation (sim, "read-only-wrote", "read-only for %s, which wrote", sim_branch_name (branch));
        if (refs[i].vote == VOTE_NO && branch->is_early && sim_branch_state (branch) == SIM_BRANCH_PREPARED &&
            !branch->ended_at && !branch->reappeared)
            sim_violation (sim, "no-of-prepared", "the owner's no for %s is false", sim_branch_name (branch));
        if (refs[i].vote == VOTE_YES && branch->is_early &&
            epoch_compare (refs[i].vote_epoch, branch->early_epoch) > 0)
            sim_violation (sim, "vote-postdated", "the yes for %s has an epoch that began after its prepare",
                           sim_branch_name (branch));

        /* The answer to an earlier ROLLBACK, which lacked this yes, may already be on its way. */
        branch->awaited |= refs[i].vote == VOTE_YES && !branch->tx->rollback_asked;
        branch->voted_read_only |= refs[i].vote == VOTE_READ_ONLY;
        branch->tx->final_no |= refs[i].vote == VOTE_NO;
    }
}

void sim_check_from_client (sim_t *sim, const msg_t *message)
{
    if (gtrid_is_none (&message->gtrid))
        return;
    sim_tx_t *tx = sim_tx_get (sim, &message->gtrid);
    sim_branch_t *branch = s_branch (sim, message);
    switch (message->type) {
    case MSG_COMMIT:
        if (tx->ap_rollback)
            sim_violation (sim, "commit-after-own-rollback", "%s is sent for commit after it was rolled back",
                           s_gtrid (&message->gtrid));
        if (!tx->commit_sent) {
            tx->commit_sent_at = sim->now;
            tx->commit_clock = message->clock;
        }
        tx->commit_sent = true;
        tx->is_empty = message->commit.n_branches == 0;
        s_library_votes (sim, message, message->commit.branches, message->commit.n_branches);
        break;
    case MSG_ROLLBACK:
        s_library_votes (sim, message, message->rollback.branches, message->rollback.n_branches);
        tx->rollback_asked = true;
        break;
    case MSG_ENLISTED_DONE:
        s_phase2_done (sim, message);
        break;
    case MSG_OUTCOME_NOTICE:
        if (message->outcome_notice.code == TXC_ROLLED_BACK)
            tx->owner_told_rollback = true;
        if (message->token)
            tx->deciding_token = message->token;
        break;
    case MSG_BRANCH_COMMIT:
        tx->one_phase_sent = true;
        if (branch)
            branch->ap_commit = true;
        break;
    case MSG_BRANCH_ROLLBACK:
        if (tx->commit_sent && !sim_check_is_rolled_back (sim, tx) && !sim_tx_is_told_rolled_back (tx))
            sim_violation (sim, "own-rollback-after-commit",
                           "%s is rolled back by its application after a commit was sent",
                           s_gtrid (&message->gtrid));
        SIM_EACH_BRANCH (other, tx) /* token 0 stands for the branch whose first statement is not answered */
            if (other == branch || (message->token == 0 && strcmp (other->rm->proc.name, message->rm) == 0))
                other->ap_rollback = true;
        break;
    default:
        break;
    }
}

/* --- answers to applications --------------------------------------------------------- */

static bool s_was_decided (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->was_listed || branch->one_phase)
            return true;
    return false;
}

static void s_told_committed (sim_t *sim, const char *who, sim_tx_t *tx, sim_promise_t promise)
{
    if (sim_tx_is_told_rolled_back (tx) && sim_tx_wrote (tx))
        sim_contradiction (sim, tx, "told-twice",
                           "%s is told committed to %s, it was told rolled back before", sim_tx_name (tx),
                           who);
    if (sim_tx_wrote (tx) && !s_was_decided (tx))
        sim_violation (sim, "committed-told-not-durable", "%s is told committed to %s, nothing says so",
                       sim_tx_name (tx), who);
    SIM_EACH_BRANCH (branch, tx) {
        if (promise == SIM_PROMISE_DECISION || !branch->was_listed || !branch->wrote || branch->committed)
            continue;
        if (tx->operated)
            sim_waive (sim, tx, SIM_WAIVER_OPERATOR_WORD);
        else if (tx->limit ==
                 SIM_WAIVER_LOST_DECISION) /* the library has the decision, the new leader has not */
            sim_waive (sim, tx, tx->limit);
        else
            s_said_committed (sim, branch, "completed-not-applied");
    }
    if (tx->items_size && sim_kv_is_checked (sim))
        sim_kv_check_committed (sim, tx);
    if (!tx->told_committed)
        tx->answered_at = sim->now;
    tx->told_committed = true;
}

/* The leader answers "rolled back" only after the branches whose yes it has counted have reported their ends.
 * A later leader knows only the votes that the library repeats.  Neither waits for other branches. */
static bool s_must_have_waited (const sim_t *sim, const sim_branch_t *branch, sim_promise_t promise)
{
    if (promise != SIM_PROMISE_ENDED)
        return promise == SIM_PROMISE_SWEPT;
    const sim_coordinator_t *leader = sim_coordinator_leader (sim);
    replica_status_t status = {0};
    if (leader)
        replica_status (leader->core, &status);
    bool has_counted = branch->awaited_by.round != 0 && epoch_compare (status.epoch, branch->awaited_by) == 0;
    return branch->awaited || has_counted;
}

/* True if the restored log lacks the Heuristic record of this commit by hand, and the sweep has deleted its
 * marker because of that record.  Then nothing shows the commit any more. */
static bool s_has_lost_report (const sim_branch_t *branch)
{
    if (!branch->by_hand || !branch->tx->reported || branch->tx->logged_report)
        return false;
    return branch->rows[branch->rm->primary->index].marker == SIM_MARKER_NONE;
}

/* An application is told "rolled back", and this branch is committed. */
static void s_told_against (sim_t *sim, const char *who, sim_branch_t *branch, sim_promise_t promise)
{
    sim_tx_t *tx = branch->tx;
    if (branch->by_library && !(promise == SIM_PROMISE_SWEPT && tx->logged_report))
        sim_waive (sim, tx, SIM_WAIVER_OWN_COMMIT);
    else if (branch->by_hand && !branch->marked && !branch->by_library)
        sim_waive (sim, tx, SIM_WAIVER_NO_MARKERS);
    else if (branch->by_hand && !s_must_have_waited (sim, branch, promise))
        sim_waive (sim, tx, SIM_WAIVER_EARLY_ANSWER);
    else if (s_has_lost_report (branch))
        sim_waive (sim, tx, SIM_WAIVER_LOST_HEURISTIC);
    else if (tx->operated)
        sim_waive (sim, tx, SIM_WAIVER_OPERATOR_WORD);
    else if (!s_is_split (tx))
        sim_contradiction (sim, tx, "rolled-back-told-of-committed",
                           "%s is told rolled back, %s is committed", who, sim_branch_name (branch));
}

/* True if a restore or a failover has lost the whole transaction, which was committed in one phase. */
static bool s_is_lost_whole (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->wrote && branch->one_phase && branch->vanished)
            return true;
    return false;
}

static void s_told_rolled_back (sim_t *sim, const char *who, sim_tx_t *tx, sim_promise_t promise)
{
    if (tx->told_committed && s_is_lost_whole (tx))
        sim_waive (sim, tx, SIM_WAIVER_LOST_ONE_PHASE);
    else if (tx->told_committed && sim_tx_wrote (tx))
        sim_contradiction (sim, tx, "told-twice",
                           "%s is told rolled back to %s, it was told committed before", sim_tx_name (tx),
                           who);
    /* If a copy lacks the commit, the answer is true there.  The end of the seed checks the copy that stays.
     */
    SIM_EACH_BRANCH (branch, tx)
        if (branch->wrote && branch->committed && !branch->vanished && !branch->reappeared)
            s_told_against (sim, who, branch, promise);
    tx->told_rolled_back = true;
}

bool sim_check_is_missed_twice (const sim_tx_t *tx)
{
    uint64_t by_library = 0, by_agents = 0;
    SIM_EACH_BRANCH (branch, tx) {
        uint64_t bit = branch->rm->markers ? 0 : token_bit (branch->token);
        by_library |= branch->missed ? bit : 0;
        by_agents |= branch->presumed ? bit : 0;
    }
    return (by_library & by_agents) != 0;
}

void sim_check_told (sim_t *sim, const char *who, sim_tx_t *tx, int code, sim_promise_t promise)
{
    if (code == TXC_OK)
        s_told_committed (sim, who, tx, promise);
    else if (code == TXC_ROLLED_BACK)
        s_told_rolled_back (sim, who, tx, promise);
    else if (sim_check_may_be_heuristic (sim, tx))
        return;
    else if (code == TXC_HAZARD && sim_check_is_missed_twice (tx))
        sim_waive (sim, tx, SIM_WAIVER_MISSED_TWICE);
    else
        sim_violation (sim, "needless-heuristic", "%s is told %s to %s, no heuristic happened",
                       sim_tx_name (tx), txc_code_name (code), who);
}

void sim_check_own_commit (sim_t *sim, const char *who, const sim_tx_t *tx, int code)
{
    if (code == TXC_OK || code == TXC_ROLLED_BACK)
        sim_violation (sim, "own-commit-untold",
                       "%s is told %s to %s, which has committed a part of it by itself",
                       s_gtrid (&tx->gtrid), txc_code_name (code), who);
}

void sim_check_early_votes (sim_t *sim, const sim_tx_t *tx, bool has_waited)
{
    SIM_EACH_BRANCH (branch, tx) {
        if (!branch->is_early || !branch->prepared_at || tx->was_answered)
            continue;
        bool is_prepared = sim_branch_state (branch) == SIM_BRANCH_PREPARED && !branch->reappeared;
        if ((has_waited && is_prepared) || (!tx->rollback_asked && !tx->commit_sent))
            sim_violation (sim, "rollback-unconfirmed",
                           "%s was prepared, and is told rolled back without a leader",
                           sim_branch_name (branch));
    }
}

void sim_check_answer (sim_t *sim, const char *who, const sim_tx_t *tx, int code, uint64_t since)
{
    bool forgotten = tx->gtrid.mode == MODE_3PC && sim_reflog_forgotten (sim->reflog, sim, tx);
    if (code == TXC_PENDING && tx->told_at && tx->told_at < since && !forgotten && sim->awaited_at < since)
        sim_violation (sim, "stale-read",
                       "%s is told that %s is pending, its outcome was told %" PRIu64 " us before it asked",
                       who, s_gtrid (&tx->gtrid), since - tx->told_at);
}
