/* Invariants of three-phase commits: each decision must be justified by durable state. */
#include <inttypes.h>
#include <string.h>

#include "core/protocol/quorum.h"
#include "sim_check.h"
#include "sim_reflog.h"
#include "sim_rm.h"

static bool s_is_majority (const sim_tx_t *tx, uint64_t participants)
{
    uint32_t count = 0;
    for (; participants; participants &= participants - 1)
        count++;
    return tx->n_participants && count > tx->n_participants / 2;
}

uint8_t sim_check_decided (const sim_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_attempts; i++)
        if (s_is_majority (tx, tx->attempts[i].participants))
            return tx->attempts[i].kind;
    return VOTE_NONE;
}

void sim_check_attempt (sim_t *sim, sim_tx_t *tx, uint32_t place, uint64_t number, uint8_t kind)
{
    uint32_t i = 0;
    while (i < tx->n_attempts && (tx->attempts[i].number != number || tx->attempts[i].kind != kind))
        i++;
    if (i == SIM_ATTEMPTS_MAX)
        return;
    if (i == tx->n_attempts) {
        tx->attempts[i].number = number;
        tx->attempts[i].kind = kind;
        tx->n_attempts++;
    }
    tx->attempts[i].participants |= UINT64_C (1) << place;
    for (uint32_t k = 0; k < tx->n_attempts; k++)
        if (tx->attempts[k].kind != kind && s_is_majority (tx, tx->attempts[k].participants) &&
            s_is_majority (tx, tx->attempts[i].participants))
            sim_contradiction (sim, tx, "decided-twice", "a majority pre-committed and one pre-aborted %s",
                               sim_tx_name (tx));
    SIM_EACH_BRANCH (branch, tx)
        branch->was_listed |= sim_check_decided (tx) == VOTE_YES && sim_check_is_listed (tx, branch->token);
}

bool sim_check_is_away (const sim_t *sim, const sim_branch_t *branch)
{
    if (branch->tx->gtrid.mode != MODE_3PC || !branch->holder)
        return false;
    bool has_standby = __builtin_popcount (branch->rm->agents) > 1;
    if (sim->restored && branch->tx->logged == SIM_OUTCOME_COMMIT && branch->ended_at)
        return true; /* the participant may have left because of an End record that the log has lost */
    return has_standby || (sim->journal_gone && branch->holder->index == sim->loser);
}

bool sim_check_has_missed_end (const sim_t *sim, const sim_branch_t *branch)
{
    return branch->tx->had_end && branch->rm->went_back && sim_check_is_away (sim, branch);
}

bool sim_check_has_lost_participants (const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->gtrid.mode != MODE_3PC)
        return false;
    SIM_EACH_BRANCH (branch, tx)
        if (sim->journal_gone && branch->holder && branch->holder->index == sim->loser)
            return true;
    return tx->limit != SIM_WAIVER_NONE || tx->gtrid.session < sim->reflog->lost;
}

static void s_check_final (sim_t *sim, const sim_branch_t *branch, const jrec_t *record)
{
    sim_tx_t *tx = branch->tx;
    if ((record->participant.final == VOTE_YES) == (sim_check_decided (tx) == VOTE_YES) || tx->operated)
        return;
    /* After End nobody is in doubt, and the participants have forgotten the transaction.  So they refuse an
     * old question, and a participant that has lost its own final state takes these refusals for an abort. */
    if (tx->had_end && (record->participant.refused || sim_branch_state (branch) != SIM_BRANCH_PREPARED))
        return;
    if (sim_check_has_missed_end (sim, branch)) {
        sim_waive (sim, tx, SIM_WAIVER_MEMBER_STALE);
        return;
    }
    sim_contradiction (sim, tx, "final-not-decided", "the journal says %s of %s, its participants did not",
                       record->participant.final == VOTE_YES ? "COMMIT" : "ABORT", sim_branch_name (branch));
}

void sim_check_participant (sim_t *sim, const jrec_t *record)
{
    sim_tx_t *tx = sim_tx_get (sim, &record->gtrid);
    if (record->participant.n_branches)
        tx->n_participants = record->participant.n_branches + 1;
    for (uint32_t i = 0; i < record->participant.n_branches; i++) {
        const branch_ref_t *participant = &record->participant.branches[i];
        if (!sim_check_is_listed (tx, participant->token) && tx->logged != SIM_OUTCOME_COMMIT &&
            tx->n_listed < BRANCHES_MAX)
            tx->listed[tx->n_listed++] = participant->token;
        bool is_itself = participant->token == record->token && strcmp (participant->rm, record->rm) == 0;
        if (is_itself && record->participant.attempt && record->participant.vote != VOTE_NONE)
            sim_check_attempt (sim, tx, i + 1, record->participant.attempt, record->participant.vote);
    }
    sim_branch_t *branch = sim_branch_find (sim, &record->gtrid, record->rm, record->token);
    if (!branch)
        return;
    if (record->participant.final != VOTE_NONE)
        s_check_final (sim, branch, record);
    if (record->participant.refused)
        tx->final_no |= !branch->participant_durable;
    else
        branch->participant_durable = true;
    if (record->participant.elected > branch->granted)
        branch->granted = record->participant.elected;
}
