/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state_history.c - decides which entries are added to the history (history.h), and when.
 *
 * The history has two jobs.  It remembers how a transaction has ended, in a "group" of entries.  And it tells
 * each database which markers to delete, in entries that are "due".  For an ordinary commit, the same entries
 * do both: one for each branch, added when the End record is applied.
 *
 * Two rules say when a branch becomes due:
 *
 *   - Not before End.  Until every branch has acknowledged the commit, phase 2 may ask again, and it would
 *     take a missing marker for a rollback by hand.
 *   - Only once as DUE_COMMITTED.  A second sweep would not find the marker, and would report a lost commit.
 *
 * The rest of this file handles heuristic ends.  They can change the result of a transaction after its group
 * was added, and can leave a marker where none was expected.
 */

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

/* Returns an entry of this transaction for the current slot, which is neither due nor a part of a group yet.
 * In this file, masks such as & 7 only show the compiler that a value fits its bit field. */
static past_t s_entry (const state_t *self, const gtrid_t *gtrid)
{
    return (past_t){.session = gtrid->session,
                    .n = PAST_N (gtrid->n),
                    .letter = (unsigned) (gtrid_letter (gtrid) - MODE_2PC) & 7,
                    .slot = PAST_SLOT (self->applied_slot)};
}

/* --- adding -------------------------------------------------------------------- */

/* True if some sweep will read this entry.  A resource manager that the log does not list has no sweep.  And
 * the markers of a cluster from before state_rename are not swept, because the sweep would not find them. */
static bool s_has_sweep (const state_t *self, const gtrid_t *gtrid, const past_t *past)
{
    return past->rm != 0 && gtrid->cluster == self->cluster;
}

/* Adds an entry that only tells the sweep to delete a marker. */
static void s_add_due (state_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, unsigned due)
{
    past_t past = s_entry (self, gtrid);
    past.rm = state_rm_number (self, rm) & UINT16_MAX;
    past.token = token;
    past.due = due & 3;
    if (s_has_sweep (self, gtrid, &past))
        history_add (&self->history, self->newest, &past);
}

/* Adds the group that records an outcome.  With with_due, the branches that have markers also become due. */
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

/* Returns what the sweep should expect of the marker of a committed transaction's branch, as a DUE_ value. */
static unsigned s_due_of (const outcome_t *outcome, uint32_t index)
{
    if (outcome->branches[index].marked)
        return DUE_COMMITTED;
    if (outcome->gtrid.mode != MODE_3PC || outcome->branches[index].read_only)
        return DUE_NEVER;

    /* If the log has learned a three-phase commit from its participants, the Commit does not say which
     * branches have markers.  A branch that its agent reports as rolled back must have had one, and a hazard
     * may have. */
    if (outcome->heur[index] == HEUR_ROLLED_BACK)
        return DUE_COMMITTED;
    return outcome->heur[index] == HEUR_HAZARD ? DUE_UNSURE : DUE_NEVER;
}

bool outcome_expects_marker (const outcome_t *outcome, uint32_t index)
{
    if (s_due_of (outcome, index) == DUE_NEVER)
        return false;

    /* If an operator has answered "rolled back" for the branch, its agent is told to roll it back. */
    return outcome_is_unseen (outcome, index) ? outcome->heur[index] == HEUR_COMMITTED : !outcome->ended;
}

/* A new identity may only mean new tables of txcoord, beside data that still has the commit.  And a sweep
 * that the lost part of the log has ordered may have deleted the marker already. */
bool state_may_lack_marker (const state_t *self, const state_rm_t *rm, uint64_t session, uint64_t slot)
{
    return slot < rm->replaced_slot || session < self->lost;
}

void state_history_ended (state_t *self, const outcome_t *outcome)
{
    ASSERT (outcome->commit && outcome->ended);
    if (outcome->heuristics == 0) {
        s_add_group (self, outcome, true);
        return;
    }

    /* With heuristic ends, the entries are added later, by state_history_archive.  But the markers may be
     * swept now, except for a branch whose end only an operator has stated.  That branch may still be
     * prepared, and an agent commits each prepared branch that a sweep lists. */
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
    /* The history must keep an outcome for the whole time from now on.  The entries that End has added will
     * do, unless an Age record has come since, because they would then be forgotten earlier. */
    uint64_t aged_slot = self->n_ages ? self->ages[self->n_ages - 1] : 0;
    bool has_group = outcome->commit && outcome->heuristics == 0 && outcome->end_slot > aged_slot;
    if (!has_group)
        s_add_group (self, outcome, false);
}

/* Makes the marker due that a heuristic end may have left, which is the case unless the branch was rolled
 * back. */
static void s_add_possible_marker (state_t *self, const rec_t *record)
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

    /* If only an operator had answered for the branch, End has not made it due.  So its agent's report
     * does. */
    bool is_seen_now = was_unseen && !record->heuristic.unseen;
    if (is_seen_now && (outcome->branches[index].marked || record->heuristic.marked))
        s_add_due (self, &record->gtrid, record->rm, record->token, DUE_COMMITTED);
    else
        s_add_possible_marker (self, record);
}

void state_history_late_heuristic (state_t *self, const rec_t *record)
{
    past_t group[BRANCHES_MAX];
    uint32_t size = history_find (&self->history, record->gtrid.session, record->gtrid.n, group);
    s_add_possible_marker (self, record);

    /* Nothing more is needed if the branch has ended as the history says. */
    bool must_commit = state_group_lists (group, size, state_rm_number (self, record->rm), record->token);
    if (record->heuristic.heur == (must_commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK))
        return;

    if (size == 0) {
        /* The history has no group, so a new one says "not committed".  That must not be said if the log may
         * have had a Commit. */
        if (state_is_forgotten (self, &record->gtrid) || state_is_lost (self, &record->gtrid))
            return;
        group[size++] = s_entry (self, &record->gtrid);
        group[0].decides = group[0].multi_branch = true;
    }

    /* A copy of the group, with the new result, replaces the old one. */
    bool is_hazard = record->heuristic.heur == HEUR_HAZARD || group[0].outcome == PAST_HAZARD;
    for (uint32_t i = 0; i < size; i++) {
        group[i].slot = PAST_SLOT (self->applied_slot);
        group[i].due = DUE_NEVER;
        group[i].outcome = is_hazard ? PAST_HAZARD : PAST_MIXED;
        history_add (&self->history, self->newest, &group[i]);
    }
}
