/* SPDX-License-Identifier: Apache-2.0 */
/* The workload of applications: transfers, calls and outcome queries. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_abandon.h"
#include "sim_agent.h"
#include "sim_calls.h"
#include "sim_check.h"
#include "sim_client.h"
#include "sim_enlisted.h"
#include "sim_kv.h"
#include "sim_lists.h"
#include "sim_reflog.h"
#include "sim_rm.h"
#include "sim_trace.h"

static void s_on_advance (sim_t *sim, sim_event_t *event);

static void s_advance_in (sim_t *sim, sim_client_t *self, uint32_t slot, uint64_t delay_us)
{
    sim_event_t *event = sim_after (sim, delay_us, &self->proc, self->proc.life, s_on_advance);
    event->a = slot;
    event->b = sim_client_slot (self, slot)->generation;
}

/* Returns the time that an application lets pass before its next step. */
static uint64_t s_pause_us (sim_t *sim, const sim_slot_t *slot)
{
    /* Seconds without a commit are blamed on the link, so the application must ask for many in that time. */
    if (sim_cut_link)
        return sim_between (sim, 1, sim_percent (sim, 50) ? 500 : 150 * SIM_MS);
    if (sim_standbys && slot->state == SIM_SLOT_IDLE && sim_percent (sim, 50))
        return sim_between (sim, SIM_MS, 3 * SIM_S); /* to outlast some stalls */
    return sim_percent (sim, 90) ? sim_between (sim, 1, 500) : sim_between (sim, SIM_MS, SIM_S);
}

void sim_client_advance (sim_t *sim, sim_client_t *self, uint32_t slot)
{
    s_advance_in (sim, self, slot, s_pause_us (sim, sim_client_slot (self, slot)));
}

/* --- the plan of a transaction ------------------------------------------------------- */

static void s_add (sim_t *sim, sim_slot_t *slot, uint32_t rm, bool writes, int32_t amount)
{
    slot->plan[slot->n_statements].rm = (uint8_t) rm;
    slot->plan[slot->n_statements++].statement =
        (sim_statement_t){.id = ++sim->statements,
                          .writes = writes,
                          .amount = amount,
                          .n_rows = (uint8_t) (1 + sim_percent (sim, sim->listing) * 2)};
}

/* Plans the statements of a transfer from some accounts to another. The written amounts add up to zero. */
static void s_plan (sim_t *sim, sim_slot_t *slot)
{
    uint32_t n = 1 + sim_below (sim, sim->n_rms < 3 ? sim->n_rms : 3);
    if (n == 1 && sim->n_rms > 1 && sim_percent (sim, 60))
        n = 2;
    uint32_t first = sim_below (sim, sim->n_rms);
    bool reads_only = sim_percent (sim, 10);
    uint32_t readers = n > 1 && sim_percent (sim, 25) ? 1 : 0;
    if (sim_enlisted && sim_percent (sim, 20))
        readers = n - 1;
    uint32_t writers = n - readers;
    int32_t amount = (int32_t) sim_between (sim, 1, 50);
    slot->n_statements = slot->next = 0;
    if (sim_percent (sim, 2))
        return; /* an empty transaction */
    for (uint32_t i = 0; i < n; i++) {
        uint32_t rm = (first + i) % sim->n_rms;
        bool writes = i < writers && !reads_only;
        int32_t share = i + 1 < writers ? -amount : amount * (int32_t) (writers - 1);
        if (sim->rms[rm]->service) { /* one call, which always reserves something */
            s_add (sim, slot, rm, true, writes ? share : 0);
            continue;
        }
        if (sim_percent (sim, 30))
            s_add (sim, slot, rm, false, 0);
        if (writers == 1 && writes) {
            s_add (sim, slot, rm, true, -amount);
            s_add (sim, slot, rm, true, amount);
        } else
            s_add (sim, slot, rm, writes, writes ? share : 0);
    }
}

/* Draws nothing where there is no choice, so that a seed of one mode is what it always was. */
static uint8_t s_mode (sim_t *sim)
{
    return (uint8_t) (sim_mode ? sim_mode : MODE_2PC + sim_below (sim, MODES));
}

/* Some never time out: their locks end with their session.  (Not where members change: an application that
 * knows only such as were removed waits for as long as it was told to.) */
static uint32_t s_timeout_ms (sim_t *sim)
{
    if (sim->calm)
        return 60000;
    uint32_t drawn = (uint32_t) sim_between (sim, 500, 8000);
    return drawn % 16 == 0 && !sim->grows ? UINT32_MAX : drawn;
}

static bool s_all_have_markers (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (!sim->rms[i]->markers)
            return false;
    return true;
}

static bool s_only_reads (const sim_slot_t *slot)
{
    for (uint32_t i = 0; i < slot->n_statements; i++)
        if (slot->plan[i].statement.writes)
            return false;
    return true;
}

/* With --cut-link, an application that closes its client again and again would stop its own commits. */
static bool s_may_close (const sim_t *sim, const sim_client_t *self)
{
    return !self->closing && !sim->healed && (!sim_cut_link || self->committed_at > self->closed_at);
}

static void s_begin (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (sim_percent (sim, sim_mode == MODE_3PC ? 6 : 3) && s_may_close (sim, self)) {
        client_event_t close = {.op = OP_CLOSE}; /* with whatever else is open */
        self->closing = true;
        self->closed_at = sim->now;
        sim_client_do (sim, self, &close, SIM_SLOTS, 0, NULL);
        return;
    }
    if (slot->left == 0 || sim->healed) {
        slot->left = 0;
        slot->state = SIM_SLOT_OVER;
        return;
    }
    if (sim_readers)
        sim_reader_wake (sim);
    s_plan (sim, slot);
    slot->failed = slot->own_commit = slot->was_refused = false;
    slot->succeeded = slot->written = 0;
    slot->asked = 0;
    slot->script = (sim_script_t){0};
    slot->has_exported = slot->lacks_receipt = slot->was_told_committed = false;
    slot->is_parallel = sim_percent (sim, 20);
    slot->last_hint = sim_percent (sim, 30);
    slot->decision_logged = sim_percent (sim, 35);
    memset (slot->own, 0, sizeof slot->own);
    bool enlists = sim_percent (sim, sim->enlisting);
    uint8_t mode = s_mode (sim);
    if (mode == MODE_3PC && sim->calm && (!s_all_have_markers (sim) || sim_standby_is_any_asynchronous (sim)))
        mode = MODE_2PC;                   /* in a calm seed everything must succeed */
    enlists = enlists && mode == MODE_2PC; /* the other modes refuse it */
    for (uint32_t i = 0; i < sim->n_rms; i++)
        slot->own[i].wanted = enlists && sim_percent (sim, 70) && !sim->rms[i]->last && !sim->rms[i]->service;
    slot->is_parallel = slot->is_parallel && !enlists;
    slot->is_read_only = s_only_reads (slot) && sim_percent (sim, 50);
    slot->may_call = !slot->is_parallel && mode == MODE_2PC && sim_percent (sim, sim_calls ? 90 : 10);
    slot->timeout_ms = s_timeout_ms (sim);
    slot->has_dropped = slot->will_drop = false;
    slot->has_independent_calls = sim_calls && sim_percent (sim, 50);
    client_event_t event = {.op = OP_BEGIN,
                            .has_independent_calls = slot->has_independent_calls,
                            .mode = mode,
                            .read_only = slot->is_read_only,
                            .timeout_ms = slot->timeout_ms,
                            .flags = (slot->decision_logged ? FLAG_DECISION_LOGGED : 0u) |
                                     (sim_percent (sim, 20) ? FLAG_RECORDED : 0u)};
    slot->tx = 0;
    sim_client_do (sim, self, &event, index, 0, &slot->tx);
    if (!self->proc.up)
        return;
    if (!slot->tx) { /* too many are open: later */
        s_advance_in (sim, self, index, SIM_S);
        return;
    }
    slot->gtrid = client_gtrid (self->core, slot->tx);
    sim_tx_t *tx = sim_tx_get (sim, &slot->gtrid); /* The forger may have predicted it. */
    tx->gtrid = slot->gtrid;
    tx->planted = false;
    tx->has_time_until = sim->now + slot->timeout_ms * SIM_MS * 9 / 10; /* Clocks drift. */
    slot->state = SIM_SLOT_EXECUTING;
    if (sim_percent (sim, 50))
        sim_client_do (sim, self, &(client_event_t){.op = OP_SHARE_OUTCOME, .tx = slot->tx}, index, 0, NULL);
    if (self->proc.up && enlists && !slot->may_call && sim_percent (sim, 40))
        sim_enlisted_offer (sim, self, index);
    if (self->proc.up && sim->names)
        sim_kv_add_items (sim, self, index);
    if (self->proc.up)
        sim_client_advance (sim, self, index);
}

/* --- statements -------------------------------------------------------------------------- */

void sim_client_ran (sim_t *sim, sim_client_t *self, uint32_t index, uint32_t issued, bool ok)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    sim_issued_t *statement = &sim_tx_get (sim, &slot->gtrid)->issued[issued];
    statement->done = true;
    statement->ok = ok && slot->depth == 0;
    slot->succeeded |= (uint32_t) ok << issued;
    slot->failed |= !ok;
    slot->waiting--;
    sim_client_advance (sim, self, index);
}

static void s_enlisted (sim_t *sim, sim_client_t *self, uint32_t index, const completion_t *completion)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    int code = completion->code;
    bool is_early = code == TXC_ENORM && sim->now <= 3 * SIM_S;
    bool has_lost_root = slot->depth > 0 && (code == TXC_ENOTA || code == TXC_EINVAL);
    if (code < 0 && sim->calm && !self->closing && !is_early && !has_lost_root)
        sim_violation (sim, "needless-failure", "%s: enlisting fails with %s although nothing went wrong",
                       self->proc.name, txc_code_name (code));

    slot->waiting++;
    sim_enlisted_check (sim, slot, completion);
    sim_enlisted_completed (sim, self, index, code);
}

static void s_exec (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (!slot->own[slot->plan[slot->next].rm].wanted) {
        sim_lists_exec (sim, self, index);
        return;
    }

    uint32_t i = slot->next++;
    sim_rm_t *rm = sim->rms[slot->plan[i].rm];
    sim_tx_t *tx = sim_tx_get (sim, &slot->gtrid);
    ASSERT (tx->n_issued < SIM_STATEMENTS_MAX);
    uint32_t issued = tx->n_issued++;
    slot->written |= (uint32_t) slot->plan[i].statement.writes << slot->plan[i].rm;
    tx->issued[issued].statement = slot->plan[i].statement;
    copy_text (tx->issued[issued].rm, sizeof tx->issued[issued].rm, rm->proc.name);
    slot->waiting++;
    sim_enlisted_exec (sim, self, index, rm, issued);
}

/* --- ends ---------------------------------------------------------------------------------- */

void sim_client_over (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    /* Close the connections that still have a branch of this transaction. */
    sim_enlisted_lose (sim, self, slot);
    if (slot->tx) {
        client_event_t event = {.op = OP_FORGET, .tx = slot->tx};
        slot->tx = 0;
        sim_client_do (sim, self, &event, index, 0, NULL);
        if (!self->proc.up)
            return;
    }
    sim_enlisted_free (slot);
    slot->generation++;
    slot->waiting = 0;
    slot->left -= slot->left > 0;
    slot->state = slot->depth ? SIM_SLOT_OVER : SIM_SLOT_IDLE;
    sim_client_advance (sim, self, index);
}

static void s_ask (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    client_event_t event = {.op = OP_OUTCOME, .gtrid = slot->gtrid, .timeout_ms = 5000};
    slot->state = SIM_SLOT_ASKING;
    slot->asked++;
    slot->waiting++;
    sim_client_do (sim, self, &event, index, 0, NULL);
}

static void s_roll_back (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    client_event_t event = {.op = OP_ROLLBACK, .tx = slot->tx};

    /* This is how txc_run gives a transaction up. */
    if (slot->depth == 0 && sim_percent (sim, 30)) {
        errinfo_t error = {.code = TXC_ERM, .sqlstate = "40001"};
        slot->waiting++;
        sim_client_do (sim, self,
                       &(client_event_t){.op = OP_SET_ROLLBACK_ONLY, .tx = slot->tx, .error = &error}, index,
                       0, NULL);
        if (!self->proc.up)
            return;
        event.flags = FLAG_LAST_WORD;
    }
    slot->state = SIM_SLOT_ENDING;
    slot->waiting++;
    slot->end_op = OP_ROLLBACK;
    slot->end_timeout = 0;
    slot->end_flags = event.flags;
    sim_tx_get (sim, &slot->gtrid)->ap_rollback |= slot->depth == 0;
    sim_client_do (sim, self, &event, index, 0, NULL);
}

static void s_end (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (sim_readers)
        sim_reader_wake (sim);
    if (sim_strikes (sim, SIM_FAULT_CLIENT_ABANDON)) {
        sim_client_over (sim, self, index);
        return;
    }
    if (sim_enlisted_end_offers (sim, self, index))
        return;
    sim_enlisted_stray_commit (sim, slot);
    sim_abandon_give_up (sim, self, index);
    bool is_careless = slot->may_call || slot->script.moves;
    slot->failed |= sim_slot_is_doomed (slot);
    if ((slot->failed && !sim_percent (sim, is_careless ? 60 : 15)) || sim_percent (sim, 5)) {
        s_roll_back (sim, self, index);
        return;
    }
    client_event_t event = {.op = slot->depth ? OP_DETACH : OP_COMMIT,
                            .tx = slot->tx,
                            .timeout_ms = sim_percent (sim, 20) ? (uint32_t) sim_between (sim, 50, 1000) : 0};
    event.flags = slot->end_flags = slot->depth == 0 && sim_percent (sim, 50) ? FLAG_SETTLES : 0;
    slot->state = SIM_SLOT_ENDING;
    slot->waiting++;
    slot->end_op = event.op;
    if (sim_cut_link)
        event.timeout_ms = 0; /* An application that gives up would hide whether its commits get through. */
    slot->end_timeout = event.timeout_ms;
    sim_client_do (sim, self, &event, index, 0, NULL);
}

static void s_commit_again (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    client_event_t event = {.op = (uint8_t) slot->end_op,
                            .tx = slot->tx,
                            .timeout_ms = slot->end_timeout,
                            .flags = slot->end_flags};
    slot->waiting++;
    sim_client_do (sim, self, &event, index, 0, NULL);
}

/* The program that runs the steps vanishes, while the library lives on, as in txgate.  Each step may be
 * unsent, under way, done or reported.  Somebody then asks the library for the outcome. */
static void s_on_vanish (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    uint32_t index = (uint32_t) event->a;
    const sim_slot_t *slot = sim_client_slot (self, index);
    if (slot->generation != event->b || !sim_enlisted_has_steps (slot))
        return;
    client_event_t query = {.op = OP_OUTCOME, .gtrid = slot->gtrid, .timeout_ms = 5000};
    sim_client_over (sim, self, index);
    if (self->proc.up)
        sim_client_do (sim, self, &query, SIM_SLOTS, 1, NULL);
}

/* The commit's time is up while its steps run.  The program then commits again, perhaps with another option.
 */
static void s_stop_waiting (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    do {
        client_event_t event = {.op = OP_STOP_WAITING, .tx = slot->tx, .flags = slot->end_flags, .rm = "own"};
        slot->waiting++;
        sim_client_do (sim, self, &event, index, 0, NULL);
        if (sim_percent (sim, 50))
            slot->end_flags = 0;
    } while (self->proc.up && sim_percent (sim, 50));
}

static void s_stopped_waiting (sim_t *sim, const sim_client_t *self, sim_slot_t *slot,
                               const completion_t *completion)
{
    if (completion->code == TXC_UNKNOWN && slot->was_told_committed)
        sim_violation (sim, "wrong-answer", "%s: the answer TXC_UNKNOWN takes a decision back",
                       self->proc.name);
    if (completion->code != TXC_OK)
        return;
    bool is_enough = slot->end_flags & FLAG_SETTLES || slot->was_told_committed;
    slot->was_told_committed = true;
    sim_check_told (sim, self->proc.name, sim_tx_get (sim, &slot->gtrid), TXC_OK,
                    is_enough ? SIM_PROMISE_DECISION : SIM_PROMISE_ENDED);
}

static void s_run_steps (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (slot->may_stall && sim_percent (sim, 30)) { /* its connections stay open */
        slot->hangs = true;
        return;
    }
    if (slot->end_op == OP_COMMIT && !sim_cut_link && sim_percent (sim, sim->listing / 2)) {
        s_stop_waiting (sim, self, index);
        if (self->proc.up)
            s_commit_again (sim, self, index);
        return;
    }
    slot->waiting++;
    bool vanishes = sim_strikes (sim, SIM_FAULT_HOST_VANISHED);
    sim_enlisted_run_steps (sim, self, index, vanishes ? 70 : 100);
    if (!vanishes)
        return;
    sim_event_t *event =
        sim_after (sim, sim_between (sim, 1, 300), &self->proc, self->proc.life, s_on_vanish);
    event->a = index;
    event->b = slot->generation;
}

static bool s_is_outcome (int code)
{
    return code == TXC_OK || code == TXC_ROLLED_BACK || code == TXC_MIXED || code == TXC_HAZARD;
}

/* True if the answer to a commit or a rollback also says that the branches have ended. */
static bool s_has_waited (const sim_client_t *self, const sim_slot_t *slot)
{
    if (slot->decision_logged || slot->was_told_committed || slot->end_flags & FLAG_LAST_WORD)
        return false;
    return !(slot->end_flags & FLAG_SETTLES) || client_report (self->core, slot->tx).unapplied.n == 0;
}

static bool s_enlists (const sim_slot_t *slot)
{
    for (uint32_t i = 0; i < SIM_RMS_MAX; i++)
        if (slot->own[i].wanted)
            return true;
    return false;
}

/* Returns what is wrong with the reason of a rollback, or NULL.  A program tries again if that is temporary.
 */
static const char *s_wrong_reason (const sim_slot_t *slot, const errinfo_t *reason)
{
    if (slot->lacks_receipt && reason->code == TXC_ERM)
        return "invites another try, although a call may have committed";
    if (slot->was_refused) { /* A call without a receipt changes the code, which is not retryable either. */
        bool is_final = reason->code == TXC_EREFUSED || (reason->code == TXC_ECALL && slot->has_exported);
        return is_final && strstr (reason->text, "own COMMIT")
                   ? NULL
                   : "hides that the program's own COMMIT was refused";
    }
    if (slot->script.is_canceled && reason->code != TXC_ECANCELED)
        return "hides the cancellation";
    if (slot->script.failure && !slot->has_exported && reason->native != slot->script.failure)
        return "is not the statement that has failed first";
    return NULL;
}

/* Returns what is wrong with the answer to a commit or a rollback, apart from its outcome; or NULL. */
static const char *s_wrong_answer (const sim_client_t *self, const sim_slot_t *slot,
                                   const completion_t *answer)
{
    if (answer->code == TXC_ROLLED_BACK)
        return s_wrong_reason (slot, &answer->error);
    if (answer->code > 0 && answer->error.code != TXC_OK && answer->error.code != answer->code)
        return "has the code of its cause, which can look retryable";
    if (answer->code != TXC_UNKNOWN)
        return NULL;

    if (slot->was_told_committed)
        return "takes a decision back";
    if (slot->end_flags & FLAG_LAST_WORD && answer->number != STAGE_ENDED)
        return "leaves a rollback open for a caller that will not ask again";
    if (slot->end_flags & FLAG_SETTLES && !s_enlists (slot) &&
        client_report (self->core, slot->tx).unapplied.n > 0)
        return "hides a known decision";
    return NULL;
}

static void s_ended (sim_t *sim, sim_client_t *self, uint32_t index, const sim_pending_t *pending,
                     const completion_t *completion)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    sim_tx_t *tx = sim_tx_get (sim, &pending->gtrid);
    bool has_waited = pending->op != OP_OUTCOME && s_has_waited (self, slot);
    if (pending->op != OP_OUTCOME)
        sim_enlisted_check (sim, slot, completion);
    if (completion->code == CLIENT_STEPS) {
        s_run_steps (sim, self, index);
        return;
    }
    const char *wrong = pending->op != OP_OUTCOME ? s_wrong_answer (self, slot, completion) : NULL;
    if (wrong)
        sim_violation (sim, "wrong-answer", "%s: the answer %s %s", self->proc.name,
                       txc_code_name (completion->code), wrong);
    if (slot->depth == 0 && sim_slot_is_doomed (slot) && (tx->commit_sent || tx->one_phase_sent))
        sim_violation (sim, "failed-committed", "%s asks for a commit after a failure that was not undone",
                       self->proc.name);
    if (slot->failed && completion->code == TXC_OK && pending->op != OP_OUTCOME)
        sim_violation (sim, "failed-committed", "%s commits a transaction of which a statement failed",
                       self->proc.name);
    if ((completion->code == TXC_MIXED || completion->code == TXC_HAZARD) && !tx->told_torn) {
        tx->told_torn = &self->proc;
        tx->told_torn_life = self->proc.life;
    }
    if (completion->code == TXC_ROLLED_BACK && pending->op != OP_OUTCOME)
        sim_check_early_votes (sim, tx, has_waited);
    if (slot->own_commit)
        sim_check_own_commit (sim, self->proc.name, tx, completion->code);
    if (slot->depth > 0) {
        slot->failed |= completion->code != TXC_OK;
        sim_client_do (sim, self, &(client_event_t){.op = OP_RECEIPT, .tx = slot->tx}, index, 0, NULL);
        return;
    }
    if (s_is_outcome (completion->code))
        sim_check_told (sim, self->proc.name, tx, completion->code,
                        has_waited ? SIM_PROMISE_ENDED : SIM_PROMISE_DECISION);
    if (pending->op == OP_COMMIT && completion->code == TXC_OK && slot->written & (slot->written - 1))
        self->committed_at = sim->now;
    int reason = completion->error.code;
    bool refused = tx->refused ? reason == tx->refused : tx->items_size && reason == TXC_EMODE;
    if (sim->calm && !self->closing && pending->op == OP_COMMIT && !slot->failed &&
        completion->code != TXC_OK && completion->code != TXC_UNKNOWN && !refused && !tx->is_victim &&
        !tx->has_stale_offer)
        sim_violation (sim, "needless-abort", "%s: commit answers %s (%s) although nothing went wrong",
                       self->proc.name, txc_code_name (completion->code), txc_code_name (reason));
    bool unknown = completion->code == TXC_UNKNOWN || completion->code == TXC_ETIMEDOUT ||
                   completion->code == TXC_PENDING || completion->code == TXC_EOVERLOAD;
    bool ask = unknown ? slot->asked < 3 : sim_percent (sim, 10) && slot->asked == 0;
    sim->stats->unknown += unknown;
    if (ask)
        s_ask (sim, self, index);
    else
        sim_client_over (sim, self, index);
}

/* --- what comes next ------------------------------------------------------------------------- */

static void s_advance_slot (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (slot->hangs)
        return;
    switch (slot->state) {
    case SIM_SLOT_IDLE:
        s_begin (sim, self, index);
        break;
    case SIM_SLOT_EXECUTING:
        if (slot->waiting > 0 || (!slot->failed && sim_lists_play (sim, self, index)))
            break;
        if (slot->next == slot->n_statements || slot->failed)
            s_end (sim, self, index);
        else if (slot->script.move ||
                 !sim_calls_start (sim, self, index)) /* A script has begun the branch. */
            s_exec (sim, self, index);
        break;
    default:
        break;
    }
}

static void s_on_advance (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    if (sim_client_slot (self, (uint32_t) event->a)->generation != event->b || !self->open)
        return;
    s_advance_slot (sim, self, (uint32_t) event->a);
}

static void s_on_resume (sim_t *sim, sim_event_t *event)
{
    (void) event;
    for (uint32_t i = 0; i < sim->n_clients; i++) {
        sim_client_t *self = sim->clients[i];
        if (sim->healed || !self->open || self->slots[0].state != SIM_SLOT_OVER)
            continue;
        self->slots[0].left = 3;
        self->slots[0].state = SIM_SLOT_IDLE;
        sim_client_advance (sim, self, 0);
    }
}

void sim_workload_resume (sim_t *sim, uint64_t delay_us)
{
    sim_after (sim, delay_us, NULL, 0, s_on_resume);
}

/* Everything that was ever begun is asked about, by a process that has not taken part. */
static void s_audit (sim_t *sim, sim_client_t *self)
{
    LIST_EACH (&sim->tx_list, link) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        if (tx->planted || tx->snapshot.rms || self->audits_left + 2 >= SIM_PENDING_MAX)
            continue;
        client_event_t event = {.op = OP_OUTCOME, .gtrid = tx->gtrid, .timeout_ms = 60000};
        self->audits_left++;
        sim_client_do (sim, self, &event, SIM_SLOTS, 1, NULL);
    }
}

/* Starts the workload of a process, once its session is open. */
static void sim_client_opened (sim_t *sim, sim_client_t *self)
{
    self->open = true;
    if (sim_readers)
        sim_reader_start (sim, self);
    if (self->auditor) {
        s_audit (sim, self);
        return;
    }
    for (uint32_t i = 0; i < SIM_SLOTS; i++)
        sim_client_advance (sim, self, i);
    if (sim->names)
        sim_kv_start (sim, self);
    if (sim_lists)
        sim_batches_start (sim, self);
    /* A restarted process queries the outcomes of some earlier transactions. */
    LIST_EACH (&sim->tx_list, link) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        if (tx->planted || self->proc.life < 2 || !sim_percent (sim, 20) || self->n_pending > 8)
            continue;
        client_event_t event = {.op = OP_OUTCOME, .gtrid = tx->gtrid, .timeout_ms = 3000};
        sim_client_do (sim, self, &event, SIM_SLOTS, 1, NULL);
        if (!self->proc.up)
            return;
    }
}

/* True if a three-phase commit of this session has lost its majority.  Its application keeps waiting, so
 * the session's mark passes no later transaction either. */
static bool s_is_undecidable (const sim_t *sim, uint64_t session)
{
    SIM_EACH_TX (tx, sim) {
        bool is_waiting = tx->gtrid.session == session && tx->commit_sent && tx->logged == SIM_OUTCOME_NONE;
        if (is_waiting && sim_check_has_lost_participants (sim, tx))
            return true;
    }
    return false;
}

static void s_asked (sim_t *sim, sim_client_t *self, const sim_pending_t *pending,
                     const completion_t *completion)
{
    sim_tx_t *tx = sim_tx_get (sim, &pending->gtrid);
    if (s_is_outcome (completion->code))
        sim_check_told (sim, self->proc.name, tx, completion->code,
                        self->auditor ? SIM_PROMISE_SWEPT : SIM_PROMISE_DECISION);
    sim_check_answer (sim, self->proc.name, tx, completion->code, pending->since);
    if (!self->auditor)
        return;
    self->audits_left--;
    bool is_unlogged = tx->logged == SIM_OUTCOME_NONE;
    if (completion->code == TXC_PENDING && is_unlogged && s_is_undecidable (sim, tx->gtrid.session)) {
        sim_waive (sim, tx, SIM_WAIVER_MEMBER_UNDECIDED);
        return;
    }
    /* The auditor does not know how many branches there were.  So without a record it cannot be told "rolled
     * back": the log knows nothing of a commit in one phase. */
    bool is_unknown = completion->code == TXC_UNKNOWN && tx->logged != SIM_OUTCOME_COMMIT;
    bool is_foreign = completion->code == TXC_EFOREIGN &&
                      sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_NEVER;
    bool answered =
        s_is_outcome (completion->code) || completion->code == TXC_FORGOTTEN || is_unknown || is_foreign;
    char gtrid[GTRID_MAX + 1];
    if (!answered)
        sim_violation (sim, "outcome-not-answered", "%s: the auditor is told %s at the end",
                       gtrid_format (&tx->gtrid, gtrid), txc_code_name (completion->code));
}

/* False for the operations that a slot does not count in `waiting`. */
static bool s_is_awaited (op_t op)
{
    bool is_of_offer = op == OP_OFFER || op == OP_OFFER_END || op == OP_KIND;
    return !is_of_offer && op != OP_BEGIN && op != OP_SHARE_OUTCOME && op != OP_FORGET;
}

void sim_client_completed (sim_t *sim, sim_client_t *self, const sim_pending_t *pending,
                           const completion_t *completion)
{
    sim_slot_t *slot = sim_client_slot (self, pending->slot);
    if (slot && slot->waiting && s_is_awaited (pending->op))
        slot->waiting--;
    if (completion->code == TXC_ESESSION && !self->auditor)
        sim_client_renew (sim, self);
    switch (pending->op) {
    case OP_OPEN:
        if (completion->code != TXC_OK)
            sim_client_renew (sim, self);
        else
            sim_client_opened (sim, self);
        break;
    case OP_CLOSE:
        self->closing = false;
        sim_client_renew (sim, self);
        break;
    case OP_EXEC:
        sim_lists_completed (sim, self, pending, completion);
        sim_client_advance (sim, self, pending->slot);
        break;
    case OP_ENLIST:
        s_enlisted (sim, self, pending->slot, completion);
        break;
    case OP_KIND:
        self->pools[pending->statement].kind = completion->number;
        break;
    case OP_EXPORT:
    case OP_JOIN:
    case OP_RECEIPT:
    case OP_REATTACH:
    case OP_RESPONSE:
    case OP_DROP:
        sim_calls_completed (sim, self, pending, completion);
        break;
    case OP_STOP_WAITING:
        s_stopped_waiting (sim, self, slot, completion);
        break;
    case OP_DETACH:
    case OP_COMMIT:
    case OP_ROLLBACK:
        s_ended (sim, self, pending->slot, pending, completion);
        break;
    case OP_OUTCOME:
        if (slot)
            s_ended (sim, self, pending->slot, pending, completion);
        else
            s_asked (sim, self, pending, completion);
        break;
    default:
        break;
    }
}
