/* SPDX-License-Identifier: Apache-2.0 */
/* Invariants of three-phase commits: each decision must be justified by durable state. */
#include <inttypes.h>
#include <string.h>

#include "core/protocol/quorum.h"
#include "core/protocol/roster.h"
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

bool sim_check_has_lost_participants (const sim_t *sim, const sim_tx_t *tx)
{
    return tx->gtrid.mode == MODE_3PC &&
           (tx->limit != SIM_WAIVER_NONE || tx->gtrid.session < sim->reflog->lost);
}

static void s_check_outcome (sim_t *sim, const sim_branch_t *branch, const row_state_t *state)
{
    sim_tx_t *tx = branch->tx;
    if ((state->outcome == VOTE_YES) == (sim_check_decided (tx) == VOTE_YES) || tx->operated)
        return;
    /* After End nobody is in doubt, and the participants delete their rows.  So they refuse a late question,
     * and a participant that has not stored the outcome takes these refusals for an abort. */
    if (tx->had_end && (state->refused || sim_branch_state (branch) != SIM_BRANCH_PREPARED))
        return;
    sim_contradiction (sim, tx, "final-not-decided", "the row says %s of %s, its participants did not",
                       state->outcome == VOTE_YES ? "COMMIT" : "ABORT", sim_branch_name (branch));
}

/* Notes the participants of a roster, and returns the branch's own place among them. */
static uint32_t s_take_roster (const sim_branch_t *branch, const blob_t *roster)
{
    sim_tx_t *tx = branch->tx;
    uint32_t place = 0, own = 0;
    roster_entry_t entry;
    for (size_t at = 0; roster_next (roster, &at, &entry);) {
        bool is_new = !sim_check_is_listed (tx, entry.token) && tx->logged != SIM_OUTCOME_COMMIT;
        if (is_new && tx->n_listed < BRANCHES_MAX)
            tx->listed[tx->n_listed++] = entry.token;
        place++;
        if (entry.token == branch->token)
            own = place;
    }
    tx->n_participants = place + 1;
    return own;
}

/* The other participants take a missing row for an abort, and a standby needs the row of a prepared branch.
 */
static void s_check_deletion (sim_t *sim, const sim_server_t *server, const sim_branch_t *branch)
{
    sim_tx_t *tx = branch->tx;
    sim_branch_state_t state = branch->rows[server->index].state;
    bool is_rolled_back = state == SIM_BRANCH_PREPARED && sim_check_is_rolled_back (sim, tx);
    if (state == SIM_BRANCH_PREPARED && !is_rolled_back)
        sim_contradiction (sim, tx, "row-deleted-early", "%s is still prepared", sim_branch_name (branch));
    if (sim_check_decided (tx) == VOTE_YES && !tx->had_end && tx->n_participants > 2)
        sim_contradiction (sim, tx, "row-deleted-early", "%s has no End", sim_tx_name (tx));
}

void sim_check_participant (sim_t *sim, const sim_server_t *server, sim_branch_t *branch,
                            const participant_row_t *row)
{
    const row_state_t *state = &row->state;
    if (row->change == ROW_DELETE) {
        s_check_deletion (sim, server, branch);
        return;
    }
    uint32_t place = s_take_roster (branch, branch->rosters[state->refused]);
    if (state->attempt)
        sim_check_attempt (sim, branch->tx, place, state->attempt, state->kind);
    if (state->outcome != VOTE_NONE)
        s_check_outcome (sim, branch, state);
    if (state->refused)
        branch->tx->final_no |= !branch->participant_durable;
    else
        branch->participant_durable = true;
    if (state->elected > branch->granted)
        branch->granted = state->elected;
}
