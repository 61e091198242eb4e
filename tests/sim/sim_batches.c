/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_batches.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_check.h"
#include "sim_client.h"
#include "sim_sql.h"

enum { TIMEOUT_MS = 8000, EARLY_S = 3 };

static void s_on_begin (sim_t *sim, sim_event_t *event);

static void s_do (sim_t *sim, sim_client_t *client, uint32_t index, client_event_t event, uint64_t *handle)
{
    event.tx = client->callers[index].handle;
    if (client->proc.up)
        sim_client_do (sim, client, &event, SIM_SLOT_CALLER + index, 0, handle);
}

/* Callers mostly come again at once, so that they meet. */
static void s_begin_later (sim_t *sim, sim_client_t *client, uint32_t index, uint64_t delay_us)
{
    delay_us += sim_between (sim, 1, sim_percent (sim, 90) ? 500 : SIM_S);
    sim_after (sim, delay_us, &client->proc, client->proc.life, s_on_begin)->a = index;
}

void sim_batches_start (sim_t *sim, sim_client_t *client)
{
    uint64_t delay_us = sim->now < EARLY_S * SIM_S ? EARLY_S * SIM_S : 0;
    for (uint32_t i = 0; i < SIM_CALLERS; i++)
        s_begin_later (sim, client, i, delay_us);
}

static void s_clear (sim_caller_t *self)
{
    statement_set_destroy (&self->set);
    *self = (sim_caller_t){.left = self->left};
}

void sim_batches_forget (sim_client_t *client)
{
    for (uint32_t i = 0; i < SIM_CALLERS; i++)
        s_clear (&client->callers[i]);
}

static void s_end (sim_t *sim, sim_client_t *client, uint32_t index)
{
    sim_caller_t *self = &client->callers[index];
    client_event_t event = {.op = OP_FORGET, .tx = self->handle};
    self->handle = 0;
    sim_client_do (sim, client, &event, SIM_SLOT_CALLER + index, 0, NULL);
    s_clear (self);
    if (client->proc.up)
        s_begin_later (sim, client, index, 0);
}

/* --- a commit --------------------------------------------------------------------------------- */

static sim_verb_t s_draw_verb (sim_t *sim)
{
    uint32_t drawn = sim_below (sim, 100);
    if (drawn < 8)
        return SIM_FAILS;
    if (drawn < 12)
        return SIM_LASTING;

    /* In a small pool, such a statement would keep the connection from all others. */
    return drawn == 99 && !sim_crowded ? SIM_BLOCKS : SIM_PLAIN;
}

/* Plans a transfer between the first and the last database, and a read that may go wrong.  False: the world
 * has only services. */
static bool s_plan (sim_t *sim, const sim_client_t *client, sim_caller_t *self)
{
    const char *first = NULL, *last = NULL;
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        last = sim->rms[i]->service ? last : sim->rms[i]->proc.name;
        first = first ? first : last;
    }
    if (!first)
        return false;

    set_form_t form = {.kind = SET_AT_COMMIT, .may_group = true, .is_parallel = client->proc.index % 2};
    form.may_share = sim_percent (sim, 95);
    self->set = sim_sql_set_new (form);
    int32_t amount = (int32_t) sim_between (sim, 1, 50);
    self->statements[0] = (sim_statement_t){.writes = true, .amount = -amount};
    self->statements[1] = (sim_statement_t){.writes = true, .amount = amount};
    self->statements[2] = (sim_statement_t){.verb = (uint8_t) s_draw_verb (sim)};

    const char *rms[] = {first, sim_percent (sim, 90) ? last : first, first};
    if (form.is_parallel && self->statements[2].verb == SIM_FAILS)
        rms[2] = rms[1]; /* Its error can then overtake that of another caller's lasting write. */
    for (int i = 0; i < 3; i++) {
        sim_statement_t *statement = &self->statements[i];
        statement->id = ++sim->statements;
        statement->n_rows = 2;
        statement->is_of_batch = true;
        sim_sql_set_add (self->set, rms[i], statement, false);
    }
    return statement_set_divide (self->set);
}

static void s_on_abandon (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = sim->clients[event->owner->index];
    if (client->callers[event->a].handle == event->b)
        s_end (sim, client, (uint32_t) event->a);
}

static void s_on_begin (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = sim->clients[event->owner->index];
    uint32_t index = (uint32_t) event->a;
    sim_caller_t *self = &client->callers[index];
    if (self->left == 0 || sim->healed || !s_plan (sim, client, self)) {
        self->left = 0;
        return;
    }

    self->left--;
    self->isolation = sim_percent (sim, 15);
    client_event_t begin = {.op = OP_BEGIN,
                            .flags = FLAG_BATCH,
                            .isolation = self->isolation,
                            .timeout_ms = sim_crowded ? DEFAULT_TX_TIMEOUT_MS : TIMEOUT_MS,
                            .grace_ms = sim->calm ? DEFAULT_GRACE_MS : 100};
    s_do (sim, client, index, begin, &self->handle);

    self->is_refused = client->proc.up && sim_percent (sim, 3);
    if (self->is_refused)
        s_do (sim, client, index, (client_event_t){.op = OP_EXPORT}, NULL);
    if (sim_percent (sim, 5)) {
        sim_event_t *abandon = sim_after (sim, sim_between (sim, 1, 10 * sim->delay_us), &client->proc,
                                          client->proc.life, s_on_abandon);
        abandon->a = index;
        abandon->b = self->handle;
    }
    s_do (sim, client, index, (client_event_t){.op = OP_EXEC, .set = self->set}, NULL);
    s_do (sim, client, index, (client_event_t){.op = OP_COMMIT, .flags = FLAG_SETTLES}, NULL);
}

/* --- checks ----------------------------------------------------------------------------------- */

/* By running a caller's statements again, the library claims that their first run is rolled back. */
static void s_check_run (sim_t *sim, const sim_client_t *client, sim_caller_t *self, sim_tx_t *tx,
                         const msg_t *message)
{
    if (message->exec.isolation != self->isolation)
        sim_violation (sim, "batch-mixed", "%s runs a caller with another one's options", client->proc.name);
    if (message->exec.last && self->set->n_rms == 1)
        sim_violation (sim, "needless-prepare", "%s prepares the only branch of a batch", client->proc.name);
    if (self->tx && self->tx != tx) {
        sim_check_told (sim, client->proc.name, self->tx, TXC_ROLLED_BACK, SIM_PROMISE_DECISION);
        if (sim->calm && self->tx->lasting == self->statements[2].id)
            sim_violation (sim, "statement-twice", "%s repeats a write that was not rolled back",
                           client->proc.name);
        sim->stats->repeated_callers++;
        self->is_repeated = true;
    }
    self->tx = tx;
}

static bool s_is_issued (const sim_tx_t *tx, uint64_t id)
{
    for (uint32_t i = 0; i < tx->n_issued; i++)
        if (tx->issued[i].statement.id == id)
            return true;
    return false;
}

void sim_batches_sent (sim_t *sim, sim_client_t *client, const msg_t *message)
{
    sim_statement_t statements[SIM_STATEMENTS_MAX];
    uint32_t n = sim_sql_unpack (message->body, statements);
    for (uint32_t i = 0; i < n && statements[i].is_of_batch; i++) {
        sim_tx_t *tx = sim_tx_get (sim, &message->gtrid);
        if (s_is_issued (tx, statements[i].id))
            continue;

        /* A batch may commit only with all of its statements, so each one counts as known. */
        ASSERT (tx->n_issued < SIM_STATEMENTS_MAX);
        tx->gtrid = message->gtrid;
        tx->planted = false;
        sim_issued_t *issued = &tx->issued[tx->n_issued++];
        *issued = (sim_issued_t){.statement = statements[i], .done = true, .ok = true};
        copy_text (issued->rm, sizeof issued->rm, message->rm);

        for (sim_caller_t *caller = client->callers; caller < client->callers + SIM_CALLERS; caller++) {
            if (caller->statements[0].id == statements[i].id)
                s_check_run (sim, client, caller, tx, message);

            /* The callers of a failed batch must not deadlock each other. */
            bool is_second_part = caller->statements[1].id == statements[i].id && caller->set->n_rms > 1;
            if (is_second_part && caller->is_repeated && !sim_sql_has_run (tx, caller->statements[0].id))
                sim_violation (sim, "statement-early", "%s repeats a caller in two databases at once",
                               client->proc.name);
        }
    }
}

static void s_check_committed (sim_t *sim, const sim_client_t *client, const sim_caller_t *self,
                               const client_report_t *report)
{
    if (self->is_refused || !self->tx || !gtrid_equal (&report->gtrid, &self->tx->gtrid)) {
        sim_violation (sim, "failed-committed", "%s: a caller is committed without its work",
                       client->proc.name);
        return;
    }

    for (int i = 0; i < 3; i++)
        if (!sim_sql_has_rows (self->set->results[i], &self->statements[i], 0, self->statements[i].n_rows))
            sim_violation (sim, "wrong-result", "%s: a caller gets the rows of another one",
                           client->proc.name);
    sim->stats->shared_callers += self->tx->n_issued > 3;
}

/* Without faults, a caller fails only for its own reasons. */
static void s_check_failed (sim_t *sim, const sim_client_t *client, const sim_caller_t *self,
                            const client_report_t *report, const completion_t *completion)
{
    const sim_statement_t *read = &self->statements[2];
    bool is_own_error = read->verb != SIM_PLAIN && completion->error.native == sim_sql_native (read);
    if (completion->code == TXC_ROLLED_BACK && is_own_error && report->failed_statement != 2)
        sim_violation (sim, "wrong-blame", "%s hears that another statement has failed", client->proc.name);

    bool is_victim = self->tx && self->tx->is_victim;
    if (sim->calm && !client->closing && read->verb == SIM_PLAIN && !self->is_refused && !is_victim)
        sim_violation (sim, "needless-abort", "%s: a caller is told %s (%s) although nothing went wrong",
                       client->proc.name, txc_code_name (completion->code), completion->error.text);
}

void sim_batches_completed (sim_t *sim, sim_client_t *client, const sim_pending_t *pending,
                            const completion_t *completion)
{
    uint32_t index = pending->slot - SIM_SLOT_CALLER;
    sim_caller_t *self = &client->callers[index];
    if (pending->op != OP_COMMIT || !self->handle)
        return;

    client_report_t report = client_report (client->core, self->handle);
    if (completion->code == TXC_OK)
        s_check_committed (sim, client, self, &report);
    else
        s_check_failed (sim, client, self, &report, completion);

    bool is_outcome =
        completion->code >= 0 && completion->code != TXC_UNKNOWN && completion->code != TXC_FORGOTTEN;
    if (self->tx && is_outcome)
        sim_check_told (sim, client->proc.name, self->tx, completion->code,
                        completion->code == TXC_OK && report.unapplied.n == 0 ? SIM_PROMISE_ENDED
                                                                              : SIM_PROMISE_DECISION);
    s_end (sim, client, index);
}
