/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state_history.c - which entries the state adds to the history, and when.
 *
 * A marker must stay until every branch has acknowledged the commit, because
 * phase 2 takes a missing marker for a heuristic rollback.  So the branches of a
 * commit become due when End is applied.  Each branch becomes due as committed
 * only once: a second sweep would miss the marker, and call the commit lost.
 *
 * The same entries usually also tell how the transaction ended.  A further group
 * is added only if the result has changed since, or if the first group would be
 * forgotten too early.
 */
#include <string.h>

#include "base/check.h"
#include "core/coordinator/state/internal.h"

static unsigned s_past_outcome (const outcome_t *outcome)
{
    int code = outcome_code (outcome);
    unsigned past = PAST_COMMITTED;
    while (past_codes[past] != code)
        past++;
    return past;
}

static past_t s_entry (const state_t *self, const gtrid_t *gtrid)
{
    return (past_t){.session = gtrid->session,
                    .n = PAST_N (gtrid->n),
                    .letter = (unsigned) (gtrid_letter (gtrid) - MODE_2PC) & 7,
                    .slot = PAST_SLOT (self->applied_slot)};
}

/* --- adding -------------------------------------------------------------------- */

/* A resource manager that is not on record has no sweep.  Neither has a cluster that this log had before
 * state_rename: the sweep would not find its markers, and would call them lost. */
static bool s_has_sweep (const state_t *self, const gtrid_t *gtrid, const past_t *past)
{
    return past->rm != 0 && gtrid->cluster == self->cluster;
}

/* Adds an entry that only serves the sweep. */
static void s_add_due (state_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, unsigned due)
{
    past_t past = s_entry (self, gtrid);
    past.rm = state_rm_number (self, rm) & UINT16_MAX;
    past.token = token;
    past.due = due & 3;
    if (s_has_sweep (self, gtrid, &past))
        history_add (&self->history, self->newest, &past);
}

/* Adds the group of an outcome.  with_due: the branches that have markers also become due. */
static void s_add_group (state_t *self, const outcome_t *outcome, bool with_due)
{
    past_t past = s_entry (self, &outcome->gtrid);
    past.decides = true;
    past.commit = outcome->commit;
    past.outcome = s_past_outcome (outcome) & 3;
    past.multi_branch = outcome->multi_branch;
    if (!outcome->commit || outcome->n_branches == 0) {
        history_add (&self->history, self->newest, &past);
        return;
    }
    for (uint32_t i = 0; i < outcome->n_branches; i++) {
        const branch_ref_t *branch = &outcome->branches[i];
        past.listed = true;
        past.rm = state_rm_number (self, branch->rm) & UINT16_MAX;
        past.token = branch->token;
        bool is_due = with_due && branch->marked && s_has_sweep (self, &outcome->gtrid, &past);
        past.due = is_due ? DUE_COMMITTED : DUE_NEVER;
        history_add (&self->history, self->newest, &past);
    }
}

/* Returns what the sweep must expect of a branch of a commit, after its agent has answered. */
static unsigned s_due_of (const outcome_t *outcome, uint32_t index)
{
    if (outcome->branches[index].marked)
        return DUE_COMMITTED;
    if (outcome->gtrid.mode != MODE_3PC || outcome->branches[index].read_only)
        return DUE_NEVER;

    /* A Commit that was learned from participants does not say who has a marker, so the agent's report
     * counts. */
    if (outcome->heur[index] == HEUR_ROLLED_BACK)
        return DUE_COMMITTED;
    return outcome->heur[index] == HEUR_HAZARD ? DUE_UNSURE : DUE_NEVER;
}

void state_history_ended (state_t *self, const outcome_t *outcome)
{
    ASSERT (outcome->commit && outcome->ended);
    if (outcome->heuristics == 0) {
        s_add_group (self, outcome, true);
        return;
    }
    /* The sweep commits a listed branch that is still prepared.  So a branch for which an operator has
     * answered is not due before its agent has answered, too. */
    for (uint32_t i = 0; i < outcome->n_branches; i++) {
        const branch_ref_t *branch = &outcome->branches[i];
        const state_rm_t *rm = state_rm (self, branch->rm);
        unsigned due = s_due_of (outcome, i);

        /* A database with a new identity may have the branch's work without its marker. */
        if (due == DUE_COMMITTED && outcome->heur[i] == HEUR_HAZARD && rm && rm->replaced_slot != 0)
            due = DUE_UNSURE;
        if (due != DUE_NEVER && !outcome_is_unseen (outcome, i))
            s_add_due (self, &outcome->gtrid, branch->rm, branch->token, due);
    }
}

void state_history_archive (state_t *self, const outcome_t *outcome)
{
    uint64_t aged_slot = self->n_ages ? self->ages[self->n_ages - 1] : 0;
    bool has_group = outcome->commit && outcome->heuristics == 0 && outcome->end_slot > aged_slot;
    if (!has_group)
        s_add_group (self, outcome, false);
}

/* A branch that ended in another way than by a rollback may have left a marker. */
static void s_add_stray (state_t *self, const rec_t *record)
{
    if (record->heuristic.heur != HEUR_ROLLED_BACK && !record->heuristic.unseen)
        s_add_due (self, &record->gtrid, record->rm, record->token, DUE_HEURISTIC);
}

void state_history_heuristic (state_t *self, const outcome_t *outcome, const rec_t *record)
{
    int index = outcome->commit ? outcome_find (outcome, record->rm, record->token) : -1;
    if (index >= 0 && !outcome->ended)
        return; /* End will make the branch due */
    bool was_unseen = index >= 0 && outcome_is_unseen (outcome, (uint32_t) index);
    bool is_seen_now = was_unseen && !record->heuristic.unseen;
    if (is_seen_now && (outcome->branches[index].marked || record->heuristic.marked))
        s_add_due (self, &record->gtrid, record->rm, record->token, DUE_COMMITTED);
    else
        s_add_stray (self, record);
}

void state_history_late_heuristic (state_t *self, const rec_t *record)
{
    past_t group[BRANCHES_MAX];
    uint32_t size = history_find (&self->history, record->gtrid.session, record->gtrid.n, group);
    s_add_stray (self, record);
    bool must_commit = state_group_lists (group, size, state_rm_number (self, record->rm), record->token);
    if (record->heuristic.heur == (must_commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK))
        return;
    if (size == 0) {
        /* The new group says "not committed".  The log cannot say that if it may have had a Commit. */
        if (state_is_forgotten (self, &record->gtrid) || state_is_lost (self, &record->gtrid))
            return;
        group[size++] = s_entry (self, &record->gtrid);
        group[0].decides = group[0].multi_branch = true;
    }
    bool is_hazard = record->heuristic.heur == HEUR_HAZARD || group[0].outcome == PAST_HAZARD;
    for (uint32_t i = 0; i < size; i++) {
        group[i].slot = PAST_SLOT (self->applied_slot);
        group[i].due = DUE_NEVER;
        group[i].outcome = is_hazard ? PAST_HAZARD : PAST_MIXED;
        history_add (&self->history, self->newest, &group[i]);
    }
}
