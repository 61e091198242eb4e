/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_reflog.h"

#include <inttypes.h>
#include <string.h>

#include "base/check.h"
#include "core/protocol/quorum.h"
#include "core/coordinator/state/state.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_kv.h"
#include "sim_rm.h"
#include "sim_trace.h"
#include "sim_truth.h"

void sim_reflog_init (sim_reflog_t *self)
{
    memset (self, 0, sizeof *self);
}

static int s_find (const sim_reflog_t *self, uint64_t number)
{
    for (uint32_t i = 0; i < self->n_sessions; i++)
        if (self->sessions[i].number == number)
            return (int) i;
    return -1;
}

sim_ref_session_t sim_reflog_session (const sim_reflog_t *self, uint64_t number)
{
    int i = s_find (self, number);
    return i < 0 ? SIM_REF_NEVER : self->sessions[i].closed ? SIM_REF_CLOSED : SIM_REF_OPEN;
}

bool sim_reflog_skipped (const sim_reflog_t *self, uint64_t number)
{
    enum { SLOT_BITS = 28 };
    uint64_t round = number >> SLOT_BITS, slot = number & ((UINT64_C (1) << SLOT_BITS) - 1);
    for (uint32_t i = 0; i + 1 < self->n_barriers; i++)
        if (self->barriers[i].epoch.round == round)
            return slot < self->barriers[i + 1].slot && s_find (self, number) < 0;
    return false;
}

bool sim_reflog_passed (const sim_reflog_t *self, const gtrid_t *gtrid)
{
    int i = s_find (self, gtrid->session);
    return i >= 0 && gtrid->n < self->sessions[i].low;
}

bool sim_reflog_lapsed (const sim_reflog_t *self, const sim_t *sim, uint64_t number)
{
    uint32_t keep_ms = sim->coordinators[0]->config.keep_ms;
    /* A little less: a leader's clock may be fast, and the first step is not a whole one. */
    uint64_t horizon_ms = (uint64_t) (keep_ms ? keep_ms : 3600000) * (HORIZON - 2) / AGES;
    int i = s_find (self, number);
    return i >= 0 && self->sessions[i].closed && self->sessions[i].closed_ms + horizon_ms <= self->clock_ms;
}

bool sim_reflog_forgotten (const sim_reflog_t *self, const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->logged == SIM_OUTCOME_COMMIT)
        return tx->logged_end && self->ages + 1 >= tx->ended_age + AGES;
    return sim_reflog_lapsed (self, sim, tx->gtrid.session) ||
           (tx->passed_age && self->ages + 1 > tx->passed_age + AGES);
}

bool sim_reflog_has_forgotten (const sim_reflog_t *self)
{
    return self->ages >= AGES;
}

bool sim_reflog_explains (const sim_reflog_t *self, const cursor_t *cursor)
{
    if (cursor->epoch.round == 0 || epoch_compare (cursor->epoch, self->lost_epoch) < 0)
        return true;
    for (uint32_t i = 0; i < self->n_barriers; i++)
        if (epoch_compare (self->barriers[i].epoch, cursor->epoch) == 0)
            return cursor->slot <
                   (i + 1 < self->n_barriers ? self->barriers[i + 1].slot : self->last_slot + 1);
    return false;
}

static void s_commit (sim_reflog_t *self, sim_t *sim, sim_tx_t *tx, const rec_t *record)
{
    /* The members decide a three-phase commit, so its record is valid even if the session is closed. */
    bool learned = tx->gtrid.mode == MODE_3PC;
    bool is_late =
        sim_reflog_session (self, tx->gtrid.session) != SIM_REF_OPEN || sim_reflog_passed (self, &tx->gtrid);
    bool may_be_late = learned || tx->n_intended || record->commit.by_operator;

    /* The log drops an Abort as soon as a missing record means the same.  An operator who finds a committed
     * branch afterwards can have the others committed, which is recorded as a hazard. */
    if (tx->logged == SIM_OUTCOME_ABORT && is_late && record->commit.by_operator)
        tx->logged = SIM_OUTCOME_NONE;
    if (tx->logged != SIM_OUTCOME_NONE || (is_late && !may_be_late))
        return; /* void */
    if (record->n_items && sim->names && !sim_hostile) {
        tx->refused = sim_kv_model_commit (&sim->names->model, sim, self->last_slot, record, tx);
        sim->stats->guarded++;
        sim->stats->refused += tx->refused != TXC_OK;
    }
    if (tx->refused) {
        tx->logged = SIM_OUTCOME_ABORT;
        return;
    }
    tx->logged = SIM_OUTCOME_COMMIT;
    tx->logged_at = sim->now;
    if (record->commit.by_operator) {
        tx->operator_commit = true;
        sim_waive (sim, tx, SIM_WAIVER_OPERATOR_WORD);
    }
    if (learned && !tx->is_empty && sim_check_decided (tx) != VOTE_YES)
        sim_contradiction (sim, tx, "learned-not-decided", "the log commits %s, no majority has decided so",
                           sim_tx_name (tx));
    tx->n_listed = record->n_branches;
    for (uint32_t i = 0; i < record->n_branches; i++) {
        const branch_ref_t *listed = &record->branches[i];
        sim_branch_t *branch = sim_branch_find (sim, &tx->gtrid, listed->rm, listed->token);
        if (listed->read_only && branch && branch->wrote)
            sim_violation (sim, "writer-called-read-only",
                           "the log says that %s has only read, but it has written",
                           sim_branch_name (branch));
        if (branch && !tx->operated && !tx->by_hand && !record->commit.by_operator)
            sim_standby_check_commit (sim, branch);

        /* An operator has committed the transaction although this branch is missing. */
        if (branch && tx->operated &&
            branch->rows[branch->rm->primary->index].state == SIM_BRANCH_ROLLED_BACK)
            branch->is_loss_accepted = true;
        tx->listed[i] = listed->token;
    }
    SIM_EACH_BRANCH (branch, tx)
        branch->was_listed |= sim_check_is_listed (tx, branch->token);
}

/* A mark may pass what is decided only. */
static void s_low_water (sim_reflog_t *self, sim_t *sim, const rec_t *record)
{
    int i = s_find (self, record->session);
    if (i < 0)
        return;
    uint64_t low = record->low_water.low;
    LIST_EACH (&sim->tx_list, node) {
        sim_tx_t *tx = CONTAINER (node, sim_tx_t, list_node);
        if (tx->gtrid.session != record->session || tx->gtrid.n >= low)
            continue;
        if (!tx->passed_age)
            tx->passed_age = self->ages + 1;
    }
    if (low > self->sessions[i].low)
        self->sessions[i].low = low;
}

static void s_close (sim_reflog_t *self, int session)
{
    if (!self->sessions[session].closed)
        self->sessions[session].closed_ms = self->clock_ms;
    self->sessions[session].closed = true;
}

/* A Loss closes every session of an earlier epoch. */
static void s_loss (sim_reflog_t *self, sim_t *sim, uint64_t slot, const rec_t *record)
{
    static rec_t close;
    self->lost_epoch = record->epoch;
    self->lost = record->epoch.round << 28;
    for (uint32_t i = 0; i < self->n_sessions; i++) {
        if (self->sessions[i].closed || self->sessions[i].number >= self->lost)
            continue;
        s_close (self, (int) i);
        close.type = REC_SESSION_CLOSE;
        close.epoch = record->epoch;
        close.session = self->sessions[i].number;
        if (sim->names && !sim_hostile)
            sim_kv_model_add (&sim->names->model, sim, slot, &close, NULL);
    }
}

static void s_heuristic (sim_t *sim, sim_tx_t *tx, const rec_t *record)
{
    sim_branch_t *branch = sim_branch_find (sim, &tx->gtrid, record->rm, record->token);
    if (branch && record->heuristic.unseen && record->heuristic.heur == HEUR_ROLLED_BACK)
        branch->is_loss_accepted = true; /* The operator has ordered its rollback. */
    bool agrees = record->heuristic.heur == HEUR_COMMITTED && tx->logged == SIM_OUTCOME_COMMIT &&
                  sim_check_is_listed (tx, record->token);
    /* An old copy, or a very late request, can have a marker that no sweep lists any more.  Such a record
     * only makes it due again. */
    if (agrees && sim_reflog_has_forgotten (sim->reflog))
        return;
    bool is_needless = !sim_check_may_be_heuristic (sim, tx);
    if (is_needless && record->heuristic.heur == HEUR_HAZARD && sim_check_is_missed_twice (tx))
        sim_waive (sim, tx, SIM_WAIVER_MISSED_TWICE);
    else if (is_needless)
        sim_violation (sim, "needless-heuristic", "%s gets a Heuristic record, all has ended as decided",
                       sim_tx_name (tx));
    if (record->heuristic.heur == HEUR_HAZARD && branch && tx->gtrid.mode == MODE_3PC)
        branch->hazard = true;
    if (record->heuristic.heur == HEUR_HAZARD && branch && !branch->wrote && (tx->limit || sim->restored))
        sim_waive (sim, tx, SIM_WAIVER_MEMBER_HAZARD);
    tx->reported |= !agrees;
    tx->logged_report |= !agrees;
}

/* Stamps are in causal order: behind those of the slots before, and of the commit request. */
static void s_check_clock (sim_reflog_t *self, sim_t *sim, const rec_t *record, const sim_tx_t *tx)
{
    bool asked = record->type == REC_COMMIT && tx->commit_clock;
    if (record->type == REC_NOOP)
        return;
    if (record->clock <= self->clock || (asked && record->clock <= tx->commit_clock))
        sim_violation (sim, "stamp-backwards",
                       "slot %" PRIu64 " has stamp %" PRIx64 ", it comes after %" PRIx64, self->last_slot,
                       record->clock, asked ? tx->commit_clock : self->clock);
    self->clock = record->clock;
}

/* No mark would ever pass an outcome so far beyond the last one. */
static void s_check_window (const sim_reflog_t *self, sim_t *sim, const gtrid_t *gtrid)
{
    char text[GTRID_MAX + 1];
    int i = s_find (self, gtrid->session);
    if (i >= 0 && gtrid->n >= self->sessions[i].low + WINDOW)
        sim_violation (sim, "beyond-window", "%s is decided, its session's mark is at %" PRIu64,
                       gtrid_format (gtrid, text), self->sessions[i].low);
}

void sim_reflog_add (sim_reflog_t *self, sim_t *sim, uint64_t slot, const rec_t *record)
{
    if (slot != self->last_slot + 1)
        sim_violation (sim, "log-gap", "slot %" PRIu64 " became durable behind slot %" PRIu64, slot,
                       self->last_slot);
    self->last_slot = slot;
    if (record->time_ms > self->clock_ms)
        self->clock_ms = record->time_ms;
    if (epoch_compare (record->epoch, self->barrier) < 0)
        return;
    sim_tx_t *tx = gtrid_is_none (&record->gtrid) ? NULL : sim_tx_get (sim, &record->gtrid);
    s_check_clock (self, sim, record, tx);
    if (record->type == REC_COMMIT || record->type == REC_ABORT)
        s_check_window (self, sim, &record->gtrid);
    if (tx && record->type != REC_END && record->type != REC_HEURISTIC)
        tx->last_slot = slot;
    int session;
    switch (record->type) {
    case REC_FORMAT:
        sim->cluster = record->format.cluster;
        break;
    case REC_BARRIER:
        ASSERT (self->n_barriers < SIM_BARRIERS_MAX);
        self->barrier = self->barriers[self->n_barriers].epoch = record->epoch;
        self->barriers[self->n_barriers++].slot = slot;
        break;
    case REC_SESSION_OPEN:
        if (self->n_sessions < SIM_SESSIONS_MAX) {
            self->sessions[self->n_sessions].number = (record->epoch.round << 28) + slot;
            self->sessions[self->n_sessions].low = 1;
            self->sessions[self->n_sessions++].closed = false;
        }
        break;
    case REC_SESSION_CLOSE:
        session = s_find (self, record->session);
        if (session >= 0)
            s_close (self, session);
        break;
    case REC_COMMIT:
        s_commit (self, sim, tx, record);
        break;
    case REC_PRE_DECIDED: /* taken only under the number that was granted last */
        if (tx->logged == SIM_OUTCOME_NONE &&
            record->participant.number == (tx->group_elected ? tx->group_elected : NUMBER_FIRST))
            sim_check_attempt (sim, tx, 0, record->participant.number, record->participant.vote);
        break;
    case REC_ELECTED: /* behind an outcome, forgotten or not, the group grants nothing: is it so? */
        if (tx->logged != SIM_OUTCOME_NONE)
            sim_coordinator_ask_again (sim, &tx->gtrid, record->participant.number);
        else if (record->participant.number > tx->group_elected)
            tx->group_elected = record->participant.number;
        break;
    case REC_INTENT:
        session = s_find (self, record->gtrid.session);
        if (tx->logged != SIM_OUTCOME_NONE || tx->n_intended || session < 0 ||
            self->sessions[session].closed || record->gtrid.n < self->sessions[session].low)
            break;
        tx->n_intended = record->n_branches;
        for (uint32_t i = 0; i < record->n_branches; i++)
            tx->intended[i] = record->branches[i].token;
        break;
    case REC_ABORT:
        if (tx->logged == SIM_OUTCOME_NONE)
            tx->logged = SIM_OUTCOME_ABORT;
        break;
    case REC_END:
        if (tx->logged_end)
            break;
        /* The application would get its answer only by repeating its request, which hides the fault. */
        if (sim->calm && !sim_cut_link && tx->commit_sent && !tx->was_answered)
            sim_violation (sim, "answer-needs-repetition",
                           "a commit has ended, and nobody has told its application");
        tx->logged_end = tx->had_end = true;
        tx->ended_slot = slot;
        tx->ended_age = self->ages + 1;
        break;
    case REC_AGE:
        self->ages++;
        break;
    case REC_LOW_WATER:
        s_low_water (self, sim, record);
        break;
    case REC_HEURISTIC:
        s_heuristic (sim, tx, record);
        break;
    case REC_AGENT:
        sim_check_chosen (sim, record);
        break;
    case REC_COPY:
        sim_check_copy (sim, slot, record);
        break;
    case REC_LOSS:
        s_loss (self, sim, slot, record);
        break;
    default:
        break;
    }
    if (sim->names && !sim_hostile)
        sim_kv_model_add (&sim->names->model, sim, slot, record, tx);
    if (sim_kv_is_checked (sim))
        sim_kv_check_record (sim, record, tx);
}
