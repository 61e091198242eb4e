/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state_damage.c - the list of damage that no operator has acknowledged yet.
 *
 * Damage is an event that may have made the databases differ, such as a mixed outcome (damage_t in view.h).
 * The list is a part of the applied state, so it outlives leaders and the outcomes that it is about.
 */
#include "core/coordinator/state/internal.h"

#include <string.h>

#include "base/mem.h"

/* At most so many transactions are listed one by one.  One DAMAGE_UNLISTED entry stands for all further
 * ones. */
enum { TRANSACTIONS_MAX = 1000 };

static bool s_is_of_transaction (const damage_t *damage)
{
    return !gtrid_is_none (&damage->gtrid);
}

static bool s_has_same_subject (const damage_t *a, const damage_t *b)
{
    if (s_is_of_transaction (a) || s_is_of_transaction (b))
        return gtrid_equal (&a->gtrid, &b->gtrid);
    return a->kind == b->kind && strcmp (a->rm, b->rm) == 0;
}

static damage_t *s_find (const state_t *self, const damage_t *damage)
{
    for (uint32_t i = 0; i < self->n_damage; i++)
        if (s_has_same_subject (&self->damage[i], damage))
            return &self->damage[i];
    return NULL;
}

/* Further damage to the same subject gets a new number, so that an earlier look at the list does not
 * acknowledge it. */
void state_damage_add (state_t *self, damage_t damage)
{
    damage_t *known = s_find (self, &damage);
    if (!known && s_is_of_transaction (&damage) && self->n_damage >= TRANSACTIONS_MAX) {
        damage = (damage_t){.kind = DAMAGE_UNLISTED,
                            .number = damage.number,
                            .since_ms = damage.time_ms,
                            .time_ms = damage.time_ms};
        known = s_find (self, &damage);
    }

    if (!known) {
        self->damage = mem_realloc (self->damage, (self->n_damage + 1) * sizeof *self->damage);
        self->damage[self->n_damage++] = damage;
        return;
    }

    if (known->since_ms < damage.since_ms)
        damage.since_ms = known->since_ms;
    if (known->kind == DAMAGE_HAZARD)
        damage.kind = DAMAGE_HAZARD;
    *known = damage;
}

/* Returns the heuristic end that agrees with the log, or HEUR_NONE if the log cannot tell the outcome. */
static heur_t s_expected (const state_t *self, const rec_t *record)
{
    decision_t decision;
    const gtrid_t *gtrid = &record->gtrid;
    if (!state_recall (self, gtrid, &decision)) {
        bool is_unknown =
            state_is_foreign (self, gtrid) || state_is_forgotten (self, gtrid) || state_is_lost (self, gtrid);
        return is_unknown ? HEUR_NONE : HEUR_ROLLED_BACK;
    }

    /* Damage is judged against the log's decision.  decision_commits would return an operator's answer for a
     * branch that has one, so the Commit's list is read directly. */
    bool is_listed = decision.outcome ? outcome_find (decision.outcome, record->rm, record->token) >= 0
                                      : decision_commits (&decision, record->rm, record->token);
    return decision.commit && is_listed ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
}

void state_damage_heuristic (state_t *self, uint64_t slot, const rec_t *record)
{
    heur_t expected = s_expected (self, record);
    if (record->heuristic.heur == expected)
        return;

    bool is_hazard = expected == HEUR_NONE || record->heuristic.heur == HEUR_HAZARD;
    damage_t damage = {.kind = is_hazard ? DAMAGE_HAZARD : DAMAGE_MIXED,
                       .number = slot,
                       .since_ms = record->time_ms,
                       .time_ms = record->time_ms,
                       .gtrid = record->gtrid};
    memcpy (damage.rm, record->rm, sizeof damage.rm);
    state_damage_add (self, damage);
}

/* Lists an operator's commit as a hazard.  A Heuristic record follows the Commit, but a crash of the leader
 * can lose that record. */
void state_damage_operator_commit (state_t *self, uint64_t slot, const rec_t *record)
{
    damage_t damage = {.kind = DAMAGE_HAZARD,
                       .number = slot,
                       .since_ms = record->time_ms,
                       .time_ms = record->time_ms,
                       .gtrid = record->gtrid};
    memcpy (damage.rm, record->branches[0].rm, sizeof damage.rm);
    state_damage_add (self, damage);
}

void state_damage_acknowledge (state_t *self, uint64_t number)
{
    uint32_t n_kept = 0;
    for (uint32_t i = 0; i < self->n_damage; i++)
        if (self->damage[i].number > number)
            self->damage[n_kept++] = self->damage[i];
    self->n_damage = n_kept;
}

bool state_damage_has_transaction (const state_t *self, const gtrid_t *gtrid)
{
    return s_find (self, &(damage_t){.gtrid = *gtrid}) != NULL;
}

bool state_damage_has_copy (const state_t *self, const state_rm_t *rm)
{
    damage_t damage = {.kind = DAMAGE_COPY};
    memcpy (damage.rm, rm->rm, sizeof damage.rm);
    return s_find (self, &damage) != NULL;
}

/* The record's `number` is the kind.  The entry's own number travels as the record's slot. */
void state_damage_record (const damage_t *damage, rec_t *record)
{
    rec_clear (record);
    record->type = REC_DAMAGE;
    record->time_ms = damage->time_ms;
    record->gtrid = damage->gtrid;
    memcpy (record->rm, damage->rm, sizeof record->rm);
    memcpy (record->damage.name, damage->agent, sizeof record->damage.name);
    record->damage.number = damage->kind;
    record->damage.since_ms = damage->since_ms;
}

bool state_damage_restore (state_t *self, uint64_t slot, const rec_t *record)
{
    if (record->damage.number >= DAMAGE_KINDS)
        return false;

    damage_t damage = {.kind = (uint8_t) record->damage.number,
                       .number = slot,
                       .since_ms = record->damage.since_ms,
                       .time_ms = record->time_ms,
                       .gtrid = record->gtrid};
    memcpy (damage.rm, record->rm, sizeof damage.rm);
    memcpy (damage.agent, record->damage.name, sizeof damage.agent);
    self->damage = mem_realloc (self->damage, (self->n_damage + 1) * sizeof *self->damage);
    self->damage[self->n_damage++] = damage;
    return true;
}
