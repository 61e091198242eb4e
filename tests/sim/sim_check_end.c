/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Invariants of the end of a seed, when each database has one server and everything has come to rest.
 *
 * Each branch must have ended as its transaction was decided.  Otherwise operators must be able to see the
 * difference: a missing commit by its LOST marker, and a surplus one by a Heuristic record.
 */
#include <inttypes.h>
#include <string.h>

#include "sim_agent.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_reflog.h"

static const sim_row_t *s_row (const sim_branch_t *branch)
{
    return &branch->rows[branch->rm->primary->index];
}

static bool s_has_work (const sim_branch_t *branch)
{
    return branch->wrote && s_row (branch)->state == SIM_BRANCH_COMMITTED;
}

/* True if the log has lost the transaction's commit, and some branch has carried it out.  A commit by hand
 * counts only if it was acknowledged as such, or if no branch is missing. */
static bool s_keeps_lost_commit (const sim_tx_t *tx)
{
    bool is_whole = true;
    if (tx->logged != SIM_OUTCOME_NONE)
        return false;
    SIM_EACH_BRANCH (branch, tx) {
        if (!branch->was_listed || !branch->wrote)
            continue;
        if (s_has_work (branch) && (!branch->by_hand || tx->had_end))
            return true;
        is_whole &= s_has_work (branch);
    }
    return is_whole;
}

static bool s_should_be_committed (const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    if (branch->one_phase)
        return true;
    if (tx->logged == SIM_OUTCOME_COMMIT)
        return sim_check_is_listed (tx, branch->token);
    if (tx->logged == SIM_OUTCOME_NONE && sim_check_decided (tx) == VOTE_YES)
        return sim_check_is_listed (tx, branch->token);
    return branch->was_listed && s_keeps_lost_commit (tx);
}

static bool s_is_named (const sim_branch_t *branch)
{
    sim_marker_t marker = s_row (branch)->marker;
    return marker == SIM_MARKER_LOST || marker == SIM_MARKER_UNSURE || marker == SIM_MARKER_REPAIRED;
}

/* True if operators were shown that a branch of this transaction has committed without an outcome. */
static bool s_is_shown_unlogged (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->unlogged)
            return true;
    return false;
}

/* True if the transaction has committed somewhere, but neither the log nor a marker shows that. */
static bool s_has_committed_unseen (const sim_tx_t *tx)
{
    if (tx->logged == SIM_OUTCOME_COMMIT)
        return false;

    bool has_work = false;
    SIM_EACH_BRANCH (branch, tx) {
        if (s_has_work (branch) && branch->marked && !branch->by_library)
            return false;
        has_work |= s_has_work (branch);
    }
    return has_work;
}

/* True if nothing of a three-phase commit is committed, nobody was told so, and the log may never learn it.
 */
static bool s_stays_pending (const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->gtrid.mode != MODE_3PC || tx->logged != SIM_OUTCOME_NONE || tx->told_committed)
        return false;
    SIM_EACH_BRANCH (branch, tx)
        if (s_has_work (branch))
            return false;
    return sim_check_has_lost_participants (sim, tx) ||
           sim_reflog_lapsed (sim->reflog, sim, tx->gtrid.session);
}

/* True if the restored log lacks a record of this transaction, or of its session. */
static bool s_is_lost_by_log (const sim_t *sim, const sim_tx_t *tx)
{
    uint64_t session = tx->gtrid.session;
    if (!sim->restored || tx->logged == SIM_OUTCOME_COMMIT)
        return false;
    return tx->limit || session < sim->reflog->lost ||
           sim_reflog_session (sim->reflog, session) == SIM_REF_NEVER;
}

/* True if a restored log has lost a commit of members before any database showed it, and the leader has then
 * ordered the rollback of every branch that wrote.  The outcome has changed, but no transaction is mixed. */
static bool s_is_rolled_back_by_old_log (const sim_tx_t *tx)
{
    if (tx->limit != SIM_WAIVER_LOST_DECISION || tx->shown || tx->logged != SIM_OUTCOME_NONE)
        return false;
    SIM_EACH_BRANCH (branch, tx)
        if (branch->wrote && (branch->committed || !branch->told_rollback))
            return false;
    return true;
}

/* The transaction is committed, and the database lacks this branch. */
static void s_missing (sim_t *sim, sim_branch_t *branch)
{
    sim_tx_t *tx = branch->tx;
    bool is_logged = tx->logged == SIM_OUTCOME_COMMIT;
    if (branch->failed_over && !branch->one_phase && !tx->operated && !tx->by_hand)
        sim_violation (sim, "split-by-failover", "%s is missing, because a failover has lost it",
                       sim_branch_name (branch));
    else if (s_is_named (branch))
        sim->stats->lost_named++;
    else if (branch->one_phase && branch->vanished) /* a failover or a restore, and never a mere crash */
        sim_waive (sim, tx, SIM_WAIVER_LOST_ONE_PHASE);
    else if (branch->one_phase)
        sim_violation (sim, "one-phase-undone", "%s is missing on the server that has committed it",
                       sim_branch_name (branch));
    else if (tx->reported && (tx->operated || !branch->rm->markers || !is_logged))
        sim->stats->tears_reported++;
    else if (!branch->rm->markers)
        sim_waive (sim, tx, SIM_WAIVER_NO_MARKERS);
    else if (s_stays_pending (sim, tx))
        sim_waive (sim, tx, SIM_WAIVER_MEMBER_UNDECIDED);
    else if (branch->rm->primary->had_gap &&
             (tx->is_behind_gap || sim_reflog_forgotten (sim->reflog, sim, tx)))
        sim_waive (sim, tx, SIM_WAIVER_BEYOND_HISTORY);
    else if (s_has_committed_unseen (tx))
        sim_waive (sim, tx, SIM_WAIVER_NO_MARKERS);
    else if (!is_logged && s_is_shown_unlogged (tx))
        sim->stats->tears_reported++;
    else if (s_is_lost_by_log (sim, tx) &&
             (branch->rm->went_back || branch->by_hand || tx->limit == SIM_WAIVER_ROW_LOST))
        sim_waive (sim, tx, SIM_WAIVER_LOG_AND_DATA_LOST);
    else if (s_is_rolled_back_by_old_log (tx))
        sim_waive (sim, tx, SIM_WAIVER_LOST_DECISION);
    else
        sim_violation (sim, "lost-untold", "%s is missing, and no marker names it", sim_branch_name (branch));
}

/* True if the restored log has aborted a committed transaction, because it saw only older copies of the
 * databases.  Then a newer copy has returned, in which the marker is already swept.  Nothing names the
 * transaction any more, so the operator must at least have accepted the log. */
static bool s_has_returned_unmarked (const sim_t *sim, const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    bool is_swept = branch->was_listed && s_row (branch)->marker == SIM_MARKER_NONE;
    bool is_accepted = sim->restored && tx->gtrid.session < sim->reflog->lost;
    return is_swept && is_accepted && branch->rm->went_back && tx->logged == SIM_OUTCOME_ABORT;
}

/* The database has this branch committed, and no decision says so. */
static void s_surplus (sim_t *sim, sim_branch_t *branch)
{
    sim_tx_t *tx = branch->tx;
    if (tx->reported || branch->unlogged)
        sim->stats->tears_reported++;
    else if (branch->by_library)
        sim_waive (sim, tx, SIM_WAIVER_OWN_COMMIT);
    else if (sim_branch_is_split (branch) && sim->restored) /* the database has rejected the log instead */
        sim_waive (sim, tx, SIM_WAIVER_TWO_PRIMARIES);
    else if (!branch->rm->markers)
        sim_waive (sim, tx, SIM_WAIVER_NO_MARKERS);
    else if (s_has_returned_unmarked (sim, branch))
        sim_waive (sim, tx, SIM_WAIVER_LOG_AND_DATA_LOST);
    else
        sim_violation (sim, "torn-untold", "%s is committed against the outcome, and nobody is told",
                       sim_branch_name (branch));
}

/* Returns true if the branch has ended as its transaction was decided. */
static bool s_branch (sim_t *sim, sim_branch_t *branch)
{
    sim_branch_state_t state = s_row (branch)->state;
    if (branch->foreign) {
        if (state != SIM_BRANCH_PREPARED)
            sim_violation (sim, "foreign-touched", "%s is not prepared any more", sim_branch_name (branch));
        return true;
    }
    if (s_row (branch)->marker == SIM_MARKER_REFUSED)
        sim_waive (sim, NULL, SIM_WAIVER_REFUSED_STAYS);
    if (!branch->wrote || s_has_work (branch) == s_should_be_committed (branch))
        return true;
    if (s_has_work (branch))
        s_surplus (sim, branch);
    else
        s_missing (sim, branch);
    return false;
}

/* The branches agree with the decision.  The answers to applications must agree with it, too. */
static void s_check_answers (sim_t *sim, sim_tx_t *tx, const sim_branch_t *committed)
{
    if (tx->told_committed && sim_tx_wrote (tx) && !committed)
        sim_contradiction (sim, tx, "committed-told-not-committed", "%s was told committed, nothing is",
                           sim_tx_name (tx));
    if (!tx->told_rolled_back || !committed || tx->operator_commit) /* That one has its waiver already. */
        return;
    if (committed->one_phase && committed->vanished)
        sim_waive (sim, tx, SIM_WAIVER_TWO_PRIMARIES);
    else
        sim_contradiction (sim, tx, "rolled-back-told-not-rolled-back",
                           "%s was told rolled back, it is committed", sim_branch_name (committed));
}

static bool s_has_several_rms (const sim_tx_t *tx)
{
    for (uint32_t i = 1; i < tx->n_issued; i++)
        if (strcmp (tx->issued[i].rm, tx->issued[0].rm) != 0)
            return true;
    return false;
}

/* A library that lives must bring a tear into the log, if the log has its session.  A leader that doubts its
 * log records nothing, but then operators must be shown the marker from which it knows of the tear. */
static void s_check_tear_is_logged (sim_t *sim, sim_tx_t *tx)
{
    if (!tx->told_torn || tx->reported || tx->operator_commit)
        return;
    if (s_is_shown_unlogged (tx))
        return;
    bool has_died = !tx->told_torn->up || tx->told_torn->life != tx->told_torn_life;
    if (has_died || sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_NEVER)
        sim_waive (sim, tx, SIM_WAIVER_MIXED_UNSEEN);
    else
        sim_violation (sim, "tear-unreported", "%s was told that %s is torn, and the log lacks that",
                       tx->told_torn->name, sim_tx_name (tx));
}

/* True if txcoord can read that this branch has ended against the decision.  For a branch that is missing, it
 * also needs to see that the transaction has committed. */
static bool s_has_witness (const sim_branch_t *branch)
{
    if (!branch->rm->markers || branch->by_library)
        return false;
    return s_has_work (branch) || !s_has_committed_unseen (branch->tx);
}

static void s_transaction (sim_t *sim, sim_tx_t *tx)
{
    const sim_branch_t *committed = NULL;
    bool is_whole = true, is_tear_visible = false;
    int64_t money = 0;
    SIM_EACH_BRANCH (branch, tx) {
        if (!s_branch (sim, branch)) {
            is_whole = false;
            is_tear_visible |= s_has_witness (branch);
        }
        if (!s_has_work (branch))
            continue;
        committed = branch;
        for (uint32_t i = 0; i < branch->n_statements; i++)
            money += branch->statements[i].amount;
    }
    if (tx->planted || tx->snapshot.rms)
        return;
    s_check_tear_is_logged (sim, tx);
    sim->stats->heuristic += tx->reported;
    is_whole &= !tx->operator_commit || money == 0; /* The operator cannot list a branch that is gone. */
    if (!is_whole && money != 0)
        sim_check_health_torn (sim, tx, is_tear_visible);
    if (!is_whole)
        return;
    if (money != 0)
        sim_violation (sim, "money", "%s has changed the sum of all accounts by %" PRId64, sim_tx_name (tx),
                       money);
    s_check_answers (sim, tx, committed);
    if (committed)
        sim->stats->commits++;
    else if (sim_tx_wrote (tx))
        sim->stats->aborts++;
    else
        sim->stats->read_only++;
    sim->stats->one_phase += committed && committed->one_phase;
    sim->stats->sole_writers += committed && committed->one_phase && s_has_several_rms (tx);
}

bool sim_check_lists (const blob_t *markers, const sim_branch_t *branch, marker_kind_t kind)
{
    for (size_t i = 0; i < markers_count (markers); i++) {
        marker_t marker = markers_at (markers, i);
        gtrid_t gtrid = marker_gtrid (&marker, branch->tx->gtrid.cluster);
        if (marker.token == branch->token && marker.kind == kind && gtrid_equal (&gtrid, &branch->tx->gtrid))
            return true;
    }
    return false;
}

/* `txctl lost` must show exactly the LOST and UNSURE markers of the database, and its gap. */
static void s_check_view (sim_t *sim, const sim_rm_t *rm)
{
    uint8_t place;
    const sim_agent_t *agent = sim_agent_serving (sim, rm, &place);
    database_view_t view;
    size_t count = 0;
    ASSERT (agent != NULL);
    agent_database (agent->core, place, &view);
    SIM_EACH_RM_BRANCH (branch, rm) {
        sim_marker_t marker = s_row (branch)->marker;
        if (marker != SIM_MARKER_LOST && marker != SIM_MARKER_UNSURE)
            continue;
        count++;
        if (!sim_check_lists (view.lost, branch, marker == SIM_MARKER_LOST ? MARKER_LOST : MARKER_UNSURE))
            sim_violation (sim, "lost-not-shown", "%s does not show %s", agent->proc.name,
                           sim_branch_name (branch));
    }
    if (count != markers_count (view.lost) || view.cursor.gap != rm->primary->cursor.gap)
        sim_violation (sim, "lost-not-shown", "%s shows other losses than %s has", agent->proc.name,
                       rm->proc.name);
}

void sim_check_end (sim_t *sim)
{
    SIM_EACH_TX (tx, sim)
        s_transaction (sim, tx);
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (sim->rms[i]->markers)
            s_check_view (sim, sim->rms[i]);
}
