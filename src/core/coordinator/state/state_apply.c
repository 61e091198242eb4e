/* SPDX-License-Identifier: Apache-2.0 */
/* state_apply.c - creates the state, and applies the log's records.  The functions that only read are in
 * state.c.
 *
 * A checkpoint is also a list of records.  Most of them are applied with the slot 0. */
#include "core/coordinator/state/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/version.h"
#include "core/protocol/hlc.h"

enum { CLOSED_MAX = 16384 /* closed sessions that are kept one by one */ };

void state_init (state_t *self, const codec_t *codec)
{
    memset (self, 0, sizeof *self);
    self->codec = codec;
    self->version = CLUSTER_0_6;
    history_init (&self->history);
    self->kv = kv_new (AGES);
    hash_init (&self->sessions);
    hash_init (&self->nonces);
    hash_init (&self->outcomes);
    hash_init (&self->participants);
    hash_init (&self->intents);
    list_init (&self->closed);
}

static void s_outcome_remove (state_t *self, outcome_t *outcome)
{
    hash_remove (&self->outcomes, &outcome->node);
    list_remove (&outcome->link);
    free (outcome->branches);
    free (outcome);
}

/* Moves an outcome to the history when all branches and the application know it.  True: it was moved. */
static bool s_archive (state_t *self, outcome_t *outcome)
{
    if (!outcome->ended || outcome->unseen)
        return false;
    state_history_archive (self, outcome);
    s_outcome_remove (self, outcome);
    return true;
}

static void s_session_remove (state_t *self, state_session_t *session)
{
    LIST_EACH (&session->outcomes, link)
        s_outcome_remove (self, CONTAINER (link, outcome_t, link));
    LIST_EACH (&session->intents, intent)
        state_intent_remove (self, CONTAINER (intent, intent_t, link));

    hash_remove (&self->sessions, &session->node);
    hash_remove (&self->nonces, &session->nonce_node);
    if (session->closed) {
        list_remove (&session->link);
        self->n_closed--;
    } else {
        self->n_open--;
    }
    free (session);
}

void state_fini (state_t *self)
{
    HASH_EACH (&self->sessions, state_session_t, session)
        s_session_remove (self, session);
    ASSERT (self->n_open == 0 && self->n_closed == 0 && list_is_empty (&self->closed));
    ASSERT (self->outcomes.count == 0 && self->intents.count == 0); /* all of them were some session's */

    state_participants_fini (self);
    history_fini (&self->history);
    kv_destroy (&self->kv);
    hash_fini (&self->sessions);
    hash_fini (&self->nonces);
    hash_fini (&self->outcomes);
    hash_fini (&self->intents);
    free (self->rms);
    free (self->barriers);
    free (self->damage);
}

void state_take_over (state_t *self, state_t *from)
{
    *self = *from;
    list_take (&self->closed, &from->closed);
    list_take (&self->history.blocks, &from->history.blocks);
}

void state_note_break (state_t *self, uint64_t slot)
{
    state_barrier_t *last = self->n_barriers ? &self->barriers[self->n_barriers - 1] : NULL;
    if (last && !last->break_slot)
        last->break_slot = slot;
}

/* --- applying ------------------------------------------------------------- */

static state_session_t *s_apply_open (state_t *self, uint64_t slot, const rec_t *record)
{
    state_session_t *session = mem_calloc (1, sizeof *session);
    session->number = record->session; /* a record from a checkpoint */
    if (!session->number)
        session->number = state_number (self, record->epoch, slot);
    if (session->number > self->newest)
        self->newest = session->number;

    session->slot = slot;
    session->nonce = record->session_open.nonce;
    session->principal = record->session_open.principal;
    session->low = session->sure = 1;
    list_init (&session->link);
    list_init (&session->outcomes);
    list_init (&session->intents);

    hash_add (&self->sessions, &session->node, mix64 (session->number));
    hash_add (&self->nonces, &session->nonce_node, mix64 (record->session_open.nonce));
    self->n_open++;
    return session;
}

static void s_apply_close (state_t *self, state_session_t *session, uint64_t slot, uint64_t position)
{
    ASSERT (!session->closed);
    kv_lapse (self->kv, position, session->number);
    session->closed = true;
    session->closed_slot = slot;
    list_append (&self->closed, &session->link);
    self->n_open--;
    self->n_closed++;
}

static bool s_apply_kv (state_t *self, uint64_t slot, const state_session_t *session, const rec_t *record)
{
    kv_origin_t origin = {state_position (record->epoch, slot), session ? session->number : 0,
                          session ? session->principal : 0};
    if (record->type == REC_KV)
        return kv_apply (self->kv, &origin, record);
    return kv_commit (self->kv, &origin, record) == TXC_OK;
}

/* Lets the locks of a transaction pass on, if each branch is known to have ended.  An operator's answer for a
 * branch is not enough. */
static void s_lift_fences (state_t *self, uint64_t slot, const rec_t *record, const outcome_t *outcome)
{
    if (outcome && outcome->ended && !outcome->unseen)
        kv_ended (self->kv, state_position (record->epoch, slot), &outcome->gtrid);
}

static outcome_t *s_apply_outcome (state_t *self, uint64_t slot, state_session_t *session,
                                   const rec_t *record)
{
    bool refused = record->type == REC_COMMIT && record->n_items && !s_apply_kv (self, slot, session, record);

    outcome_t *outcome = mem_calloc (1, sizeof *outcome);
    outcome->gtrid = record->gtrid;
    outcome->commit = record->type == REC_COMMIT && !refused;
    outcome->ended = !outcome->commit;

    /* The flag says that no branch can have committed in one phase, which also holds for a Commit with a
     * single branch. */
    outcome->multi_branch = record->type == REC_COMMIT || record->abort.multi_branch;
    outcome->time_ms = record->time_ms;
    outcome->slot = slot == 0 && outcome->commit ? record->commit.slot : slot;
    outcome->n_branches = refused ? 0 : record->n_branches;
    outcome->branches = mem_calloc (outcome->n_branches, sizeof *outcome->branches);
    memcpy (outcome->branches, record->branches, outcome->n_branches * sizeof *outcome->branches);

    hash_add (&self->outcomes, &outcome->node, gtrid_hash (&outcome->gtrid));
    list_append (&session->outcomes, &outcome->link);
    unsigned mode = (unsigned) outcome->gtrid.mode - MODE_2PC;
    if (mode < MODES)
        (outcome->commit ? self->commits : self->aborts)[mode]++;
    return outcome;
}

/* True if the client knows the outcome, so that the table no longer needs it.  The outcomes of closed
 * sessions leave the table later, in s_retire. */
static bool s_is_settled (const state_t *self, const outcome_t *outcome)
{
    const state_session_t *session = state_session (self, outcome->gtrid.session);
    return session && outcome->gtrid.n < session->low;
}

/* An Abort lists no branches, so a branch that ended differently is added to its list.  A branch that a
 * Commit does not list was not part of the transaction, and is not added. */
static void s_apply_heuristic (outcome_t *outcome, const rec_t *record)
{
    int index = outcome_find (outcome, record->rm, record->token);
    if (index < 0 && !outcome->commit && outcome->n_branches < BRANCHES_MAX) {
        outcome->branches =
            mem_realloc (outcome->branches, (outcome->n_branches + 1) * sizeof *outcome->branches);
        branch_ref_t *branch = &outcome->branches[outcome->n_branches];
        memset (branch, 0, sizeof *branch);
        copy_text (branch->rm, sizeof branch->rm, record->rm);
        branch->token = record->token;
        index = (int) outcome->n_branches++;
    }

    if (index < 0)
        return;

    if (outcome->heur[index] == HEUR_NONE)
        outcome->heuristics++;
    outcome->heur[index] = record->heuristic.heur;
    if (outcome->commit && record->heuristic.marked)
        outcome->branches[index].marked = true;
    uint32_t bit = UINT32_C (1) << index;
    if (record->heuristic.unseen)
        outcome->unseen |= bit;
    else
        outcome->unseen &= ~bit;
}

static void s_apply_end (state_t *self, uint64_t slot, outcome_t *outcome, const rec_t *record)
{
    outcome->ended = true;

    /* A record from a checkpoint is applied with the slot 0, and has its real slot in a field. */
    outcome->end_slot = slot ? slot : record->end.slot;
    for (uint32_t i = 0; i < outcome->n_branches; i++)
        if (record->end.marked >> i & 1)
            outcome->branches[i].marked = true;
    self->ends++;
    if (slot != 0)
        state_history_ended (self, outcome);
}

static void s_apply_low_water (state_t *self, state_session_t *session, const rec_t *record)
{
    uint64_t low = state_clamp_low (session, record->low_water.low);
    if (record->low_water.known > session->known)
        session->known = record->low_water.known; /* in a checkpoint */
    if (!record->low_water.unsure && low > session->sure)
        session->sure = low;
    if (low <= session->low)
        return;

    session->low = low;
    LIST_EACH (&session->outcomes, link) {
        outcome_t *outcome = CONTAINER (link, outcome_t, link);
        if (outcome->gtrid.n < low)
            s_archive (self, outcome);
    }
}

static state_rm_t *s_rm_add (state_t *self, const char *name)
{
    if (self->n_rms == self->max_rms) {
        self->max_rms = self->max_rms ? self->max_rms * 2 : 4;
        self->rms = mem_realloc (self->rms, self->max_rms * sizeof *self->rms);
    }
    state_rm_t *rm = &self->rms[self->n_rms++];
    *rm = (state_rm_t){.number = self->n_rms};
    copy_text (rm->rm, sizeof rm->rm, name);
    return rm;
}

static void s_forget_copies (state_rm_t *rm)
{
    rm->lock = rm->floor = 0;
    rm->rival[0] = '\0';
}

static bool s_apply_copy (state_t *self, uint64_t slot, const rec_t *record)
{
    state_rm_t *rm = (state_rm_t *) state_rm (self, record->rm);
    if (!rm)
        return false;

    rm->lock = record->copy.lock;
    rm->floor = slot ? state_position (record->epoch, slot) - 1 : record->copy.slot;
    memcpy (rm->rival, record->copy.name, sizeof rm->rival);

    if (slot == 0 || !rm->rival[0])
        return true;
    damage_t damage = {.kind = DAMAGE_COPY, .number = slot, .time_ms = record->time_ms};
    memcpy (damage.rm, rm->rm, sizeof damage.rm);
    memcpy (damage.agent, rm->rival, sizeof damage.agent);
    state_damage_add (self, damage);
    return true;
}

static void s_apply_witness (witnesses_t *witnesses, uint64_t run)
{
    memmove (witnesses->runs + 1, witnesses->runs, sizeof witnesses->runs - sizeof run);
    witnesses->runs[0] = run;
    if (run == 0)
        *witnesses = (witnesses_t){{0}};
}

static bool s_apply_agent (state_t *self, uint64_t slot, const rec_t *record)
{
    state_rm_t *rm = (state_rm_t *) state_rm (self, record->rm);
    if (!rm && self->n_rms == STATE_RMS_MAX)
        return false;
    if (!rm)
        rm = s_rm_add (self, record->rm);

    bool was_served = rm->agent[0] != '\0', is_served = record->agent.name[0] != '\0';
    bool is_other_agent = strcmp (rm->agent, record->agent.name) != 0;
    bool is_other_database = is_served && rm->database != 0 && rm->database != record->agent.database;
    if (was_served && is_other_agent && is_other_database && !record->agent.consent)
        return false; /* two agents have offered two databases under this name, and the other one was first */

    memcpy (rm->agent, record->agent.name, sizeof rm->agent);
    if (slot == 0)
        rm->replaced_slot = record->agent.slot;
    else if (is_other_database) {
        rm->replaced_slot = slot;
        s_forget_copies (rm);
    }
    rm->doubt_slot = slot; /* Another copy may have been served meanwhile. */
    if (record->agent.database != 0)
        rm->database = record->agent.database;

    /* A removed resource manager counts as swept completely, so that the history keeps nothing for it.  If it
     * is served again, it counts as not swept until its next Swept record. */
    if (slot != 0 && was_served != is_served)
        history_swept (&self->history, rm->number, is_served ? 0 : UINT64_MAX);
    return true;
}

static bool s_apply_format (state_t *self, const rec_t *record)
{
    if (self->cluster && !record->format.version)
        return false;

    if (!self->cluster)
        self->cluster = record->format.cluster;
    if (record->format.version)
        self->version = record->format.version;
    return true;
}

static bool s_apply_swept (state_t *self, const rec_t *record)
{
    state_rm_t *rm = (state_rm_t *) state_rm (self, record->rm);
    if (!rm || !rm->agent[0])
        return false;

    history_swept (&self->history, rm->number, record->swept.slot);
    return true;
}

/* Notes that the log has lost records of the sessions below this number, and closes these sessions.  Their
 * recorded commits still count, and any other transaction of theirs may have been committed, too. */
static void s_lose (state_t *self, uint64_t first_number)
{
    uint64_t position = state_position (self->barrier, self->applied_slot);
    self->lost = first_number;
    if (self->newest < self->lost)
        self->newest = self->lost;
    kv_lost (self->kv, position, self->lost);

    HASH_EACH (&self->sessions, state_session_t, session)
        if (!session->closed && session->number < self->lost)
            s_apply_close (self, session, self->applied_slot, position);
}

static bool s_apply_loss (state_t *self, const rec_t *record)
{
    if (epoch_compare (self->barrier, self->lost_epoch) <= 0)
        return false;
    self->lost_epoch = self->barrier;
    s_lose (self, state_first_session_of_leadership (self));
    state_damage_add (self, (damage_t){.kind = DAMAGE_OLD_LOG,
                                       .number = self->applied_slot,
                                       .since_ms = record->loss.since_ms,
                                       .time_ms = record->time_ms});
    return true;
}

void state_rename (state_t *self, uint64_t cluster)
{
    self->cluster = cluster;
    s_lose (self, self->newest + 1);
    history_cancel_sweeps (&self->history);
    for (uint32_t i = 0; i < self->n_rms; i++) /* no copy has a cursor of the new cluster */
        s_forget_copies (&self->rms[i]);
    state_damage_add (
        self,
        (damage_t){.kind = DAMAGE_NEW_GROUP, .number = self->applied_slot, .since_ms = hlc_ms (self->clock)});
}

static void s_apply_barrier (state_t *self, uint64_t slot, const rec_t *record)
{
    /* In a checkpoint, the record has no timestamp of its own, and time_ms is that of the value before it. */
    uint64_t before_ms = record->clock ? hlc_ms (self->clock) : record->time_ms;
    self->barrier = record->epoch;

    if (self->n_barriers == BARRIERS_MAX)
        memmove (self->barriers, self->barriers + 1, --self->n_barriers * sizeof *self->barriers);
    if (self->n_barriers == self->max_barriers) {
        self->max_barriers = self->max_barriers ? self->max_barriers * 2 : 8;
        self->barriers = mem_realloc (self->barriers, self->max_barriers * sizeof *self->barriers);
    }

    self->barriers[self->n_barriers++] = (state_barrier_t){
        .epoch = record->epoch, .slot = slot, .before_ms = before_ms, .version = record->barrier.number};
}

/* --- time ------------------------------------------------------------------ */

/* True if the session has neither a commit that has not ended, nor a last resource that may have
 * committed. */
static bool s_is_at_rest (const state_session_t *session)
{
    for (const list_t *link = session->outcomes.next; link != &session->outcomes; link = link->next) {
        const outcome_t *outcome = CONTAINER (link, const outcome_t, link);
        if (!outcome->ended || outcome->unseen)
            return false;
    }
    return list_is_empty (&session->intents);
}

/* Moves the remaining outcomes of closed sessions to the history, one horizon after their close.  The
 * sessions stay in the list until it is too long, so that the log can still learn how their three-phase
 * commits ended. */
static void s_retire (state_t *self)
{
    LIST_EACH (&self->closed, link) {
        state_session_t *session = CONTAINER (link, state_session_t, link);
        bool many = self->n_closed > CLOSED_MAX;
        if (!many && session->closed_slot > state_horizon (self))
            return;
        if (!s_is_at_rest (session))
            continue;

        LIST_EACH (&session->outcomes, old)
            s_archive (self, CONTAINER (old, outcome_t, link));

        /* A session that this very record closes must stay, because state_apply returns it. */
        if (!many || session->closed_slot == self->applied_slot)
            continue;

        state_participants_remove (self, session->number);
        kv_forget (self->kv, session->number);
        s_session_remove (self, session);
    }
}

/* Notes in the session that the history has forgotten this transaction. */
static void s_gone (void *arg, const past_t *past)
{
    state_session_t *session = (state_session_t *) state_session (arg, past->session);
    if (!session)
        return;
    bool is_in_table = !session->closed && past->n >= session->low;
    if (!is_in_table && past->n >= session->known)
        session->known = past->n + UINT64_C (1);
}

/* Forgets the outcomes that left the table in the oldest of the AGES steps. */
static void s_forget_step (state_t *self)
{
    ASSERT (self->n_ages > 0 && self->n_ages <= AGES);
    history_forget (&self->history, self->ages[0], s_gone, self);
    memmove (self->ages, self->ages + 1, (AGES - 1) * sizeof *self->ages);
    self->n_ages--;
}

/* Applies an Age record, which says that a sixtieth of transaction/keep has passed. */
static void s_apply_age (state_t *self, uint64_t slot, const rec_t *record)
{
    history_seal (&self->history);
    kv_age (self->kv);
    if (self->n_ages == AGES)
        s_forget_step (self);

    uint64_t max = record->age.max_history;
    while (max && self->history.count > max && self->n_ages > 0)
        s_forget_step (self);
    self->ages[self->n_ages++] = slot;
    s_retire (self);
}

/* --- valid or void ---------------------------------------------------------------- */

/* True if the record comes too late.  After the close of its session, or below its low-water mark, a
 * transaction can no longer be decided.  The exceptions are outcomes that were decided elsewhere: by the
 * participants of a three-phase commit, by a last resource, or by a branch that has committed without a
 * record. */
static bool s_is_late (const state_t *self, const state_session_t *session, const rec_t *record)
{
    if (record->gtrid.mode == MODE_3PC || (record->type == REC_COMMIT && record->commit.by_operator))
        return false;
    if (state_intent (self, &record->gtrid))
        return false;
    return session->closed || record->gtrid.n < session->low;
}

/* True if the table or the history has an outcome.  A record of a checkpoint (slot 0) is always valid. */
static bool s_is_decided (const state_t *self, uint64_t slot, const rec_t *record)
{
    decision_t decision;
    return slot != 0 && state_recall (self, &record->gtrid, &decision);
}

/* The log can learn a three-phase commit from its participants, when the verification of a copy is over.  If
 * that copy then lacks its branch, no verification has looked for it. */
static void s_doubt_copy (state_t *self, uint64_t slot, const outcome_t *outcome, const rec_t *record)
{
    int index = outcome->commit ? outcome_find (outcome, record->rm, record->token) : -1;
    bool is_learned = index >= 0 && outcome->gtrid.mode == MODE_3PC && !outcome->branches[index].marked;
    state_rm_t *rm = (state_rm_t *) state_rm (self, record->rm);
    if (rm && is_learned && record->heuristic.heur != HEUR_COMMITTED)
        rm->doubt_slot = slot;
}

/* Applies a Heuristic record.  *outcome is the transaction's entry in the table, or NULL.  It becomes NULL if
 * the entry moves to the history. */
static void s_take_heuristic (state_t *self, uint64_t slot, const rec_t *record, outcome_t **outcome)
{
    bool is_from_log = slot != 0;
    if (is_from_log)
        state_damage_heuristic (self, slot, record);
    if (!*outcome) {
        if (is_from_log)
            state_history_late_heuristic (self, record);
        self->heuristics++;
        return;
    }

    if (is_from_log) {
        state_history_heuristic (self, *outcome, record);
        s_doubt_copy (self, slot, *outcome, record);
    }

    /* A branch can be reported twice, so the counter takes the difference. */
    self->heuristics -= (*outcome)->heuristics;
    s_apply_heuristic (*outcome, record);
    self->heuristics += (*outcome)->heuristics;

    s_lift_fences (self, slot, record, *outcome);
    if (is_from_log && s_is_settled (self, *outcome) && s_archive (self, *outcome))
        *outcome = NULL;
}

bool state_take (state_t *self, uint64_t slot, const rec_t *record, state_session_t **session,
                 outcome_t **outcome)
{
    bool of_gtrid = !gtrid_is_none (&record->gtrid);
    *session = (state_session_t *) state_session (self, of_gtrid ? record->gtrid.session : record->session);
    *outcome = of_gtrid ? (outcome_t *) state_outcome (self, &record->gtrid) : NULL;

    switch (record->type) {
    case REC_FORMAT:
        return s_apply_format (self, record);
    case REC_BARRIER:
        s_apply_barrier (self, slot, record);
        return true;
    case REC_SESSION_OPEN:
        if (state_nonce (self, record->session_open.nonce))
            return false;
        *session = s_apply_open (self, slot, record);
        return true;
    case REC_SESSION_CLOSE:
        if (!*session || (*session)->closed)
            return false;
        s_apply_close (self, *session, slot ? slot : record->session_close.slot,
                       state_position (record->epoch, slot));
        return true;
    case REC_COMMIT:
    case REC_ABORT:
        if (*outcome || !*session)
            return false;
        if ((slot != 0 && s_is_late (self, *session, record)) || s_is_decided (self, slot, record))
            return false;

        *outcome = s_apply_outcome (self, slot, *session, record);
        if (record->type == REC_COMMIT && record->commit.by_operator)
            state_damage_operator_commit (self, slot, record);
        state_participant_remove (self, &record->gtrid);
        state_intent_remove (self, (intent_t *) state_intent (self, &record->gtrid));
        return true;
    case REC_ELECTED:
    case REC_PRE_DECIDED:
        return *session && !s_is_decided (self, slot, record) && state_participant_apply (self, record);
    case REC_INTENT:
        return *session && !*outcome && state_intent_apply (self, *session, record);
    case REC_END:
        if (!*outcome || (*outcome)->ended)
            return false;
        s_apply_end (self, slot, *outcome, record);
        s_lift_fences (self, slot, record, *outcome);
        if (slot != 0 && s_is_settled (self, *outcome) && s_archive (self, *outcome))
            *outcome = NULL;
        return true;
    case REC_LOW_WATER:
        if (!*session)
            return false;
        s_apply_low_water (self, *session, record);
        return true;
    case REC_HEURISTIC:
        s_take_heuristic (self, slot, record, outcome);
        return true;
    case REC_AGE:
        s_apply_age (self, slot, record);
        return true;
    case REC_AGENT:
        return s_apply_agent (self, slot, record);
    case REC_SWEPT:
        return s_apply_swept (self, record);
    case REC_LOSS:
        return s_apply_loss (self, record);
    case REC_WITNESS:
        s_apply_witness (&self->witnesses, record->witness.nonce);
        return true;
    case REC_COPY:
        return s_apply_copy (self, slot, record);
    case REC_ACKNOWLEDGE:
        state_damage_acknowledge (self, record->acknowledge.slot);
        return true;
    case REC_DAMAGE:
        return state_damage_restore (self, slot, record);
    case REC_KV:
        if (of_gtrid || (record->session && (!*session || (*session)->closed)))
            return false;
        return s_apply_kv (self, slot, *session, record);
    case REC_LAPSE:
        kv_lapse (self->kv, state_position (record->epoch, slot), record->session);
        return true;
    case REC_MEMBERS: /* handled by paxos/members.c */
    case REC_NOOP:
        return true;
    default:
        return false;
    }
}

bool state_apply (state_t *self, uint64_t slot, const rec_t *record, const void *bytes, size_t size,
                  const state_session_t **session_p, const outcome_t **outcome_p)
{
    state_session_t *session = NULL;
    outcome_t *outcome = NULL;
    INVARIANT (slot == self->applied_slot + 1);

    self->applied_slot = slot;
    self->digest = digest64 (self->digest, bytes, size);

    bool valid = epoch_compare (record->epoch, self->barrier) >= 0;
    if (record->type != REC_BARRIER && epoch_compare (record->epoch, self->barrier) != 0)
        state_note_break (self, slot);
    valid = valid && state_take (self, slot, record, &session, &outcome);
    if (record->clock > self->clock)
        self->clock = record->clock;

    if (session_p)
        *session_p = session;
    if (outcome_p)
        *outcome_p = outcome;

    if (!valid)
        self->voids++;
    if (record->type == REC_SESSION_CLOSE && self->n_closed > CLOSED_MAX)
        s_retire (self);

    ASSERT (self->n_open + self->n_closed == self->sessions.count);
    return valid;
}
