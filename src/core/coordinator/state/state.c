/* SPDX-License-Identifier: Apache-2.0 */
/* state.c - queries to the applied state.  The files state_*.c change it. */
#include "core/coordinator/state/internal.h"

#include <string.h>

/* A position is the epoch's round, shifted by this many bits, plus the slot.  Two leaderships are at least
 * 4,096 rounds apart (paxos_campaign), so their positions cannot overlap. */
enum { ROUND_SHIFT = 28 };

const state_session_t *state_session (const state_t *self, uint64_t number)
{
    /* mix64 is a bijection, so equal hashes mean equal numbers. */
    hash_node_t *node = hash_first (&self->sessions, mix64 (number));
    return node ? CONTAINER (node, state_session_t, node) : NULL;
}

const state_session_t *state_nonce (const state_t *self, uint64_t nonce)
{
    hash_node_t *node = hash_first (&self->nonces, mix64 (nonce));
    return node ? CONTAINER (node, state_session_t, nonce_node) : NULL;
}

const outcome_t *state_outcome (const state_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->outcomes, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        outcome_t *outcome = CONTAINER (node, outcome_t, node);
        if (gtrid_equal (&outcome->gtrid, gtrid))
            return outcome;
    }
    return NULL;
}

const state_rm_t *state_rm (const state_t *self, const char *rm)
{
    for (uint32_t i = 0; i < self->n_rms; i++)
        if (strcmp (self->rms[i].rm, rm) == 0)
            return &self->rms[i];
    return NULL;
}

uint64_t state_followed (const state_t *self, epoch_t epoch)
{
    const state_barrier_t *all = self->barriers;
    uint32_t n = self->n_barriers;

    /* If the epoch is no longer in the list, it is only known that the first one in the list came later. */
    if (n == BARRIERS_MAX && epoch_compare (epoch, all[0].epoch) < 0)
        return all[0].slot;

    for (uint32_t i = n; i-- > 0;) {
        if (epoch_compare (all[i].epoch, epoch) != 0)
            continue;
        if (all[i].break_slot)
            return all[i].break_slot;
        return i + 1 < n ? all[i + 1].slot : UINT64_MAX;
    }
    return 0;
}

uint64_t state_common_slot (const state_t *self, epoch_t epoch, uint64_t slot)
{
    uint64_t followed = state_followed (self, epoch);
    if (followed)
        return slot < followed ? slot : followed - 1;

    /* This log never had that leadership, so it is an older copy.  The last leadership before it may have
     * been elected after the restore.  So only the slots before that one's barrier are known to be common to
     * both logs. */
    for (uint32_t i = self->n_barriers; i-- > 0;)
        if (epoch_compare (self->barriers[i].epoch, epoch) < 0)
            return slot < self->barriers[i].slot ? slot : self->barriers[i].slot;
    return 0;
}

/* True if a leadership of this log can have opened a session with this number. */
static bool s_was_given (const state_t *self, uint64_t number)
{
    for (uint32_t i = self->n_barriers; i-- > 0;) {
        uint64_t first = self->barriers[i].epoch.round << ROUND_SHIFT;
        uint64_t end = i + 1 < self->n_barriers ? self->barriers[i + 1].slot : self->applied_slot + 1;
        if (number >= first)
            return number - first > self->barriers[i].slot && number - first < end;
    }
    return self->n_barriers == BARRIERS_MAX;
}

session_state_t state_of_session (const state_t *self, uint64_t number)
{
    const state_session_t *session = state_session (self, number);
    if (session)
        return session->closed ? SESSION_CLOSED : SESSION_OPEN;
    return number >= self->lost && s_was_given (self, number) ? SESSION_CLOSED : SESSION_NEVER;
}

uint64_t state_position (epoch_t epoch, uint64_t slot)
{
    return (epoch.round << ROUND_SHIFT) + slot;
}

uint64_t state_time_of_break (const state_t *self, uint64_t position)
{
    for (uint32_t i = 0; i < self->n_barriers; i++) {
        const state_barrier_t *barrier = &self->barriers[i];
        if (state_position (barrier->epoch, barrier->slot) > position)
            return barrier->before_ms;
    }
    return 0;
}

uint64_t state_number (const state_t *self, epoch_t epoch, uint64_t slot)
{
    uint64_t number = state_position (epoch, slot);
    return number > self->newest ? number : self->newest + 1;
}

uint64_t state_first_session_of_leadership (const state_t *self)
{
    if (self->n_barriers == 0)
        return 0;
    return state_position (self->barrier, self->barriers[self->n_barriers - 1].slot) + 1;
}

bool state_is_foreign (const state_t *self, const gtrid_t *gtrid)
{
    return gtrid->cluster != self->cluster || state_of_session (self, gtrid->session) == SESSION_NEVER;
}

bool state_is_open (const state_session_t *session, uint64_t n)
{
    return session && !session->closed && n >= session->low;
}

bool state_is_passed (const state_session_t *session, uint64_t n)
{
    return session && n < session->sure;
}

bool state_is_beyond (const state_session_t *session, uint64_t n)
{
    return n >= session->low + WINDOW;
}

bool state_is_lost (const state_t *self, const gtrid_t *gtrid)
{
    const state_session_t *session = state_session (self, gtrid->session);
    decision_t decision;
    return gtrid->session < self->lost && !state_is_passed (session, gtrid->n) &&
           !state_recall (self, gtrid, &decision);
}

uint64_t state_horizon (const state_t *self)
{
    return self->n_ages < HORIZON ? 0 : self->ages[self->n_ages - HORIZON];
}

bool state_is_over (const state_t *self, const state_session_t *session, uint64_t n)
{
    if (!session || n < session->low)
        return true;
    /* The horizon can move back when the history is cut short, but a forgotten transaction stays over. */
    return n < session->known || (session->closed && session->closed_slot <= state_horizon (self));
}

bool state_is_forgotten (const state_t *self, const gtrid_t *gtrid)
{
    const state_session_t *session = state_session (self, gtrid->session);
    return session ? gtrid->n < session->known
                   : gtrid->session <= self->history.forgotten || gtrid->session > self->newest;
}

uint64_t state_clamp_low (const state_session_t *session, uint64_t low)
{
    for (const list_t *link = session->intents.next; link != &session->intents; link = link->next) {
        const intent_t *intent = CONTAINER (link, const intent_t, link);
        if (intent->gtrid.n < low)
            low = intent->gtrid.n;
    }
    return low;
}

int outcome_code (const outcome_t *outcome)
{
    bool mixed = false;
    for (uint32_t i = 0; outcome->heuristics && i < BRANCHES_MAX; i++) {
        heur_t agreed = outcome->commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
        if (outcome->heur[i] == HEUR_HAZARD)
            return TXC_HAZARD;
        if (outcome->heur[i] != HEUR_NONE && outcome->heur[i] != agreed)
            mixed = true;
    }

    if (mixed)
        return TXC_MIXED;
    return outcome->commit ? TXC_OK : TXC_ROLLED_BACK;
}

int outcome_find (const outcome_t *outcome, const char *rm, uint64_t token)
{
    for (uint32_t i = 0; i < outcome->n_branches; i++)
        if (outcome->branches[i].token == token && strcmp (outcome->branches[i].rm, rm) == 0)
            return (int) i;
    return -1;
}

bool outcome_is_unseen (const outcome_t *outcome, uint32_t index)
{
    return (outcome->unseen >> index & 1) != 0;
}

/* --- the history --------------------------------------------------------------- */

uint32_t state_rm_number (const state_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self, name);
    return rm ? rm->number : 0;
}

bool state_group_lists (const past_t *group, uint32_t size, uint32_t rm, uint64_t token)
{
    for (uint32_t i = 0; i < size; i++)
        /* An entry has rm 0 if its resource manager was not on record.  The random token alone identifies the
         * branch then. */
        if (group[i].listed && group[i].token == token && (group[i].rm == rm || group[i].rm == 0))
            return true;
    return false;
}

static bool s_history_recall (const state_t *self, const gtrid_t *gtrid, decision_t *decision)
{
    past_t group[BRANCHES_MAX];
    if (history_find (&self->history, gtrid->session, gtrid->n, group) == 0)
        return false;

    *decision = (decision_t){.commit = group[0].commit,
                             .multi_branch = group[0].multi_branch,
                             .ended = true,
                             .code = past_codes[group[0].outcome],
                             .state = self,
                             .gtrid = *gtrid};
    return true;
}

static bool s_history_lists (const state_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token)
{
    past_t group[BRANCHES_MAX];
    uint32_t size = history_find (&self->history, gtrid->session, gtrid->n, group);
    return state_group_lists (group, size, state_rm_number (self, rm), token);
}

bool state_is_unswept (const state_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token)
{
    return state_is_forgotten (self, gtrid) &&
           history_is_unswept (&self->history, state_rm_number (self, rm), gtrid->session, gtrid->n, token);
}

bool state_has_forgotten_after (const state_t *self, const char *rm, uint64_t slot)
{
    return history_rm (&self->history, state_rm_number (self, rm))->forgotten_slot > slot;
}

/* --- decisions ----------------------------------------------------------------- */

bool state_recall (const state_t *self, const gtrid_t *gtrid, decision_t *decision)
{
    const outcome_t *outcome = state_outcome (self, gtrid);
    const state_session_t *session = state_session (self, gtrid->session);
    if (outcome) {
        *decision = (decision_t){.commit = outcome->commit,
                                 .multi_branch = outcome->multi_branch,
                                 .ended = outcome->ended,
                                 .code = outcome_code (outcome),
                                 .outcome = outcome};
        return true;
    }

    if (state_is_open (session, gtrid->n) || gtrid->cluster != self->cluster)
        return false; /* an outcome of this transaction would still be in the table, so there is none */
    return s_history_recall (self, gtrid, decision);
}

bool decision_commits (const decision_t *self, const char *rm, uint64_t token)
{
    if (!self->outcome)
        return self->commit && s_history_lists (self->state, &self->gtrid, rm, token);

    int index = outcome_find (self->outcome, rm, token);

    /* If an operator has answered for the branch, its agent must do what the operator said. */
    if (index >= 0 && outcome_is_unseen (self->outcome, (uint32_t) index))
        return self->outcome->heur[index] == HEUR_COMMITTED;
    return self->commit && index >= 0;
}
