/* SPDX-License-Identifier: Apache-2.0 */
/* Invariants of what databases do to branches and markers. */
#include <inttypes.h>
#include <string.h>

#include "sim_check.h"
#include "sim_reflog.h"
#include "sim_rm.h"

static sim_issued_t *s_issued (sim_tx_t *tx, uint64_t id)
{
    for (uint32_t i = 0; i < tx->n_issued; i++)
        if (tx->issued[i].statement.id == id)
            return &tx->issued[i];
    return NULL;
}

static bool s_was_addressed (const sim_issued_t *issued, uint64_t incarnation)
{
    for (uint32_t i = 0; i < SIM_AGENTS_MAX; i++)
        if (issued->incarnations[i] == incarnation)
            return true;
    return false;
}

void sim_check_statement (sim_t *sim, const sim_branch_t *branch, const sim_statement_t *statement,
                          uint64_t incarnation)
{
    sim_issued_t *issued = s_issued (branch->tx, statement->id);
    if (!issued) {
        sim_violation (sim, "statement-unknown", "%s runs a statement that nobody issued",
                       sim_branch_name (branch));
        return;
    }
    if (!branch->owned && !s_was_addressed (issued, incarnation))
        sim_violation (sim, "statement-other-incarnation",
                       "%s runs a statement addressed to another incarnation", sim_branch_name (branch));
    /* A statement may run again in another branch if the first one was lost with its agent. */
    for (uint32_t i = 0; i < branch->n_statements; i++)
        if (branch->statements[i].id == statement->id)
            sim_violation (sim, "statement-twice", "%s runs statement %" PRIu64 " again",
                           sim_branch_name (branch), statement->id);
    if (branch->voted_yes || branch->voted_read_only)
        sim_violation (sim, "statement-after-vote", "%s runs a statement after its vote",
                       sim_branch_name (branch));
}

void sim_check_prepared (sim_t *sim, const sim_branch_t *branch)
{
    if (branch->voted_no)
        sim_violation (sim, "prepared-after-final-no", "%s becomes prepared after a final no",
                       sim_branch_name (branch));
}

/* --- commits ----------------------------------------------------------------------------- */

static bool s_has_statement (const sim_branch_t *branch, uint64_t id)
{
    for (uint32_t i = 0; i < branch->n_statements; i++)
        if (branch->statements[i].id == id)
            return true;
    return false;
}

/* True if the statement belongs to another branch of the transaction. */
static bool s_is_in_sibling (const sim_branch_t *branch, uint64_t id)
{
    SIM_EACH_BRANCH (other, branch->tx) {
        if (other->token == branch->token || other->unclaimed || !s_has_statement (other, id))
            continue;

        /* If an agent dies before its first reply, the library repeats the statement in a new branch. */
        bool is_gone = sim_branch_state (other) == SIM_BRANCH_ROLLED_BACK && !other->committed &&
                       !sim_check_is_listed (other->tx, other->token);
        if (!is_gone || !s_has_statement (branch, id))
            return true;
    }
    return false;
}

/* A committed branch has exactly the statements whose replies the application has. */
static void s_check_statements (sim_t *sim, const sim_branch_t *branch)
{
    uint32_t known = 0;
    for (uint32_t i = 0; i < branch->tx->n_issued; i++) {
        const sim_issued_t *issued = &branch->tx->issued[i];
        if (strcmp (issued->rm, branch->rm->proc.name) != 0 || !issued->ok)
            continue;
        if (sim_calls && s_is_in_sibling (branch, issued->statement.id))
            continue;
        known++;
        if (!s_has_statement (branch, issued->statement.id))
            sim_violation (sim, "statement-lost", "%s commits without a statement that the application knows",
                           sim_branch_name (branch));
    }
    if (known < branch->n_statements)
        sim_violation (sim, "statement-unacknowledged",
                       "%s commits with %u statements, the application knows %u", sim_branch_name (branch),
                       branch->n_statements, known);
}

/* True if the branch with this token was prepared, or has nothing to prepare. */
static bool s_was_ready (const sim_tx_t *tx, uint64_t token)
{
    SIM_EACH_BRANCH (branch, tx) {
        if (branch->token != token)
            continue;
        if (branch->rm->last)
            return branch->committed || !branch->wrote || tx->operated;
        return branch->prepared_at || (tx->gtrid.mode == MODE_3PC && !branch->wrote);
    }
    return false;
}

static bool s_is_in_decision (const sim_tx_t *tx, uint64_t statement)
{
    SIM_EACH_BRANCH (branch, tx)
        if (s_has_statement (branch, statement) && sim_check_is_listed (tx, branch->token))
            return true;
    return false;
}

/* No branch commits unless all writes are in listed branches, which were all prepared.  No branch has
 * released its locks before the last one had voted. */
static void s_check_atomic (sim_t *sim, const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    for (uint32_t i = 0; i < tx->n_listed; i++)
        if (!s_was_ready (tx, tx->listed[i]))
            sim_violation (sim, "mixed", "%s commits, another branch was never prepared",
                           sim_branch_name (branch));
    for (uint32_t i = 0; i < tx->n_issued; i++) {
        const sim_issued_t *issued = &tx->issued[i];
        if (issued->ok && issued->statement.writes && !s_is_in_decision (tx, issued->statement.id))
            sim_violation (sim, "update-lost", "%s commits, a write at %s is not in the decision",
                           sim_branch_name (branch), issued->rm);
    }
    SIM_EACH_BRANCH (other, tx)
        if (other->voted_read_only && other->ended_by_op && other->ended_at < branch->prepared_at)
            sim_violation (sim, "locks-released-early", "%s was read-only and ended before %s had prepared",
                           other->rm->proc.name, sim_branch_name (branch));
}

/* True if the agent may have asked another primary than the one on which this branch commits. */
static bool s_has_two_primaries (const sim_branch_t *branch)
{
    return sim_rm_other (branch->rm) || sim_branch_is_split (branch);
}

/* The commit of a last resource is the decision. */
static void s_check_last (sim_t *sim, sim_branch_t *branch)
{
    sim_tx_t *tx = branch->tx;
    if (!tx->n_intended && !tx->limit)
        sim_violation (sim, "last-before-intent", "%s commits as the last resource, no Intent is durable",
                       sim_branch_name (branch));
    if (tx->logged == SIM_OUTCOME_ABORT && !tx->operated && s_has_two_primaries (branch))
        sim_waive (sim, tx, SIM_WAIVER_TWO_PRIMARIES);
    else if (tx->logged == SIM_OUTCOME_ABORT && !tx->operated)
        sim_contradiction (sim, tx, "mixed", "%s commits as the last resource, Abort is on record",
                           sim_branch_name (branch));
    for (uint32_t i = 0; i < tx->n_intended; i++)
        if (tx->intended[i] != branch->token && !s_was_ready (tx, tx->intended[i]))
            sim_violation (sim, "mixed", "%s commits as the last resource, another branch was never prepared",
                           sim_branch_name (branch));
    SIM_EACH_BRANCH (other, tx)
        for (uint32_t i = 0; i < tx->n_intended; i++)
            other->was_listed |= other->token == tx->intended[i];
}

/* An owner commits in one phase without asking.  So a rollback that the leader has told to an agent can come
 * too late for it.  No application may have been told so. */
static void s_check_one_phase (sim_t *sim, const sim_branch_t *branch)
{
    sim_tx_t *tx = branch->tx;
    if (!branch->ap_commit)
        sim_violation (sim, "commit-unasked", "%s commits in one phase, nobody asked for it",
                       sim_branch_name (branch));
    if (tx->commit_sent)
        sim_violation (sim, "one-phase-of-several",
                       "%s commits in one phase, the transaction has more branches",
                       sim_branch_name (branch));
    if (tx->deciding_token && tx->deciding_token != branch->token)
        sim_violation (sim, "one-phase-of-unnamed",
                       "%s commits in one phase, another branch was named as deciding",
                       sim_branch_name (branch));
    for (uint32_t i = 0; i < tx->n_issued; i++) {
        const sim_issued_t *issued = &tx->issued[i];
        if (issued->ok && issued->statement.writes && !s_has_statement (branch, issued->statement.id))
            sim_violation (sim, "update-lost", "%s commits in one phase, without a write at %s",
                           sim_branch_name (branch), issued->rm);
    }
    tx->rollback_sent = false;
    if (tx->told_rolled_back && s_has_two_primaries (branch))
        sim_waive (sim, tx, SIM_WAIVER_TWO_PRIMARIES);
    else if (tx->told_rolled_back)
        sim_violation (sim, "commit-after-rolled-back", "%s commits, it was told rolled back",
                       sim_branch_name (branch));
}

static void s_check_second_phase (sim_t *sim, sim_branch_t *branch)
{
    sim_tx_t *tx = branch->tx;
    bool participants_decided = sim_check_decided (tx) == VOTE_YES;
    bool is_decided = participants_decided || tx->logged == SIM_OUTCOME_COMMIT;
    if (tx->n_participants && !participants_decided)
        sim_contradiction (sim, tx, "commit-undecided", "%s commits, no majority has pre-committed",
                           sim_branch_name (branch));
    /* A sweep tells an agent to commit, too: it lists the branches of commits that have ended. */
    bool is_asked = branch->told_commit || participants_decided ||
                    (branch->was_listed && branch->reappeared) || tx->operated;
    if (!is_asked && tx->limit == SIM_WAIVER_ROW_LOST) /* a second majority has decided */
        sim_waive (sim, tx, tx->limit);
    else if (!is_asked)
        sim_violation (sim, "commit-unasked", "%s commits, nobody decided so", sim_branch_name (branch));
    if (sim_tx_is_told_rolled_back (tx) && !tx->operated)
        sim_contradiction (sim, tx, "commit-after-rolled-back", "%s commits, it was told rolled back",
                           sim_branch_name (branch));
    if (is_decided)
        s_check_atomic (sim, branch);
}

void sim_check_committed (sim_t *sim, sim_branch_t *branch)
{
    if (!branch->wrote || branch->by_hand)
        return;
    if (branch->failed)
        sim_violation (sim, "failed-branch-committed", "%s commits, a statement of it had failed",
                       sim_branch_name (branch));
    if (branch->voted_no && !s_has_two_primaries (branch))
        sim_violation (sim, "commit-after-final-no", "%s commits after a final no", sim_branch_name (branch));
    if (branch->tx->operator_commit)
        return; /* The application never asked for this commit, so only sim_check_health_torn applies. */
    s_check_statements (sim, branch);
    if (branch->one_phase)
        s_check_one_phase (sim, branch);
    else if (branch->rm->last)
        s_check_last (sim, branch);
    else
        s_check_second_phase (sim, branch);
}

/* --- rollbacks ----------------------------------------------------------------------------- */

/* True if a branch of this transaction is committed because a decision said so. */
static bool s_has_obeyed_commit (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->was_listed && branch->wrote && branch->committed && !branch->by_hand && !branch->rm->last)
            return true;
    return false;
}

void sim_check_rolled_back (sim_t *sim, sim_branch_t *branch, bool by_op)
{
    sim_tx_t *tx = branch->tx;
    if (!by_op || !branch->prepared_at || branch->by_hand)
        return;
    if (tx->operated && tx->logged == SIM_OUTCOME_COMMIT)
        return; /* the operator can have said that it rolls back; the end of the seed demands a report */
    bool is_committed = tx->logged == SIM_OUTCOME_COMMIT || sim_check_decided (tx) == VOTE_YES;
    if (is_committed && sim_check_is_listed (tx, branch->token))
        sim_contradiction (sim, tx, "mixed", "%s rolls back, its transaction is committed",
                           sim_branch_name (branch));
    else if (branch->was_listed && (tx->told_committed || s_has_obeyed_commit (tx)))
        sim_contradiction (sim, tx, "torn-by-old-log", "%s rolls back, the log has lost its commit",
                           sim_branch_name (branch));
    /* An owner may roll back as long as it has not asked for a commit.  A service's try is cancelled if its
     * answer was lost. */
    bool has_voted = branch->owned ? tx->commit_sent && !branch->unclaimed : branch->voted_yes;
    bool is_decided = branch->told_rollback || branch->ap_rollback || sim_check_is_rolled_back (sim, tx);
    if (has_voted && !is_decided)
        sim_contradiction (sim, tx, "yes-without-outcome", "%s rolls back after its yes, nobody decided so",
                           sim_branch_name (branch));
}

void sim_check_foreign (sim_t *sim, const sim_branch_t *branch, const char *op)
{
    sim_violation (sim, "foreign-touched", "%s of %s, which is not ours", op, sim_branch_name (branch));
}

void sim_check_session_ended (sim_t *sim, const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    bool is_over = branch->told_commit || branch->told_rollback || branch->by_hand || branch->ap_commit ||
                   tx->logged == SIM_OUTCOME_COMMIT || sim_check_is_rolled_back (sim, tx);
    if (!is_over && !tx->lease_over && !tx->limit)
        sim_violation (sim, "session-ended-early", "the session of %s is ended, its transaction still runs",
                       sim_branch_name (branch));
}

/* --- sweeps --------------------------------------------------------------------------------- */

void sim_check_cursor (sim_t *sim, const sim_server_t *server, const cursor_t *to)
{
    if (!to->gap || server->cursor.gap)
        return;
    SIM_EACH_TX (tx, sim)
        tx->is_behind_gap |= sim_reflog_forgotten (sim->reflog, sim, tx);

    bool can_be_behind = server->rm->went_back || sim->restored;
    if (!can_be_behind || !sim_reflog_has_forgotten (sim->reflog))
        sim_violation (sim, "needless-gap", "%s gets a gap, but no commit can have escaped its sweeps",
                       server->rm->proc.name);
}

/* A library asks for this marker as long as its session is open and its mark has not passed the transaction.
 * (A restored log can have a closed session as open again.) */
static void s_check_one_phase_swept (sim_t *sim, const sim_branch_t *branch)
{
    const gtrid_t *gtrid = &branch->tx->gtrid;
    bool is_open = sim_reflog_session (sim->reflog, gtrid->session) == SIM_REF_OPEN;
    if (is_open && !sim_reflog_passed (sim->reflog, gtrid) && !sim->restored)
        sim_violation (sim, "swept-early", "the marker of %s is deleted, its library can still ask for it",
                       sim_branch_name (branch));
}

void sim_check_swept (sim_t *sim, const sim_server_t *server, sim_branch_t *branch, sim_marker_t marker)
{
    if (branch->rows[server->index].marker == SIM_MARKER_ONE_PHASE)
        s_check_one_phase_swept (sim, branch);
    if (marker != SIM_MARKER_LOST && marker != SIM_MARKER_UNSURE)
        return;
    bool is_here = branch->rows[server->index].state == SIM_BRANCH_COMMITTED;
    if (branch->was_listed && !branch->wrote && branch->rm->last && branch->tx->operated)
        /* The operator has claimed that this branch committed something. */
        sim_waive (sim, branch->tx, SIM_WAIVER_OPERATOR_WORD);
    else if (branch->was_listed && marker == SIM_MARKER_UNSURE && branch->hazard &&
             !(branch->wrote && is_here))
        /* Either the branch is really lost, or it only read and sim_reflog.c has counted the waiver. */
        return;
    else if (!branch->was_listed || !branch->wrote)
        sim_violation (sim, "lost-never-committed", "%s is listed as lost, no Commit has a write of it",
                       sim_branch_name (branch));
    else if (marker == SIM_MARKER_UNSURE && branch->tx->gtrid.session >= sim->reflog->lost)
        sim_violation (sim, "needless-unsure", "%s is listed as perhaps lost, no Loss covers it",
                       sim_branch_name (branch));
    else if (is_here && marker == SIM_MARKER_UNSURE)
        sim_waive (sim, branch->tx, SIM_WAIVER_UNSURE);
    else if (is_here)
        sim_violation (sim, "lost-but-here", "%s is listed as lost, the database has it",
                       sim_branch_name (branch));
}
