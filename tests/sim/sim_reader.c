/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_reader.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "sim_check.h"
#include "sim_client.h"
#include "sim_sql.h"
#include "sim_trace.h"

enum { PATIENT_MS = 30000, EARLY_S = 3 /* until then the directory is incomplete, and can change */ };

typedef void s_step_fn (sim_t *sim, sim_event_t *event);

static void s_later (sim_t *sim, sim_client_t *client, uint64_t delay_us, s_step_fn *step)
{
    sim_after (sim, delay_us, &client->proc, client->proc.life, step)->data = client->reader.truth;
}

/* Returns the application of an event, or NULL if the event is for a transaction that is over. */
static sim_client_t *s_client (const sim_t *sim, const sim_event_t *event)
{
    sim_client_t *client = sim->clients[event->owner->index];
    return client->reader.truth == event->data ? client : NULL;
}

static void s_do (sim_t *sim, sim_client_t *client, client_event_t event, uint32_t statement)
{
    event.tx = client->reader.tx;
    sim_client_do (sim, client, &event, SIM_SLOT_READER, statement, NULL);
}

/* --- the beginning ------------------------------------------------------------------------ */

static uint32_t s_databases (const sim_t *sim)
{
    uint32_t rms = 0;
    for (uint32_t i = 0; i < sim->n_rms; i++)
        rms |= sim->rms[i]->service ? 0 : 1u << i;
    return rms;
}

/* Returns the databases with a forged branch.  No operator ends it, so it keeps readers away for ever. */
static uint32_t s_blocked (const sim_t *sim)
{
    uint32_t rms = 0;
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i])
            if (branch->foreign && !branch->other_rm && branch->tx->gtrid.cluster == sim->cluster)
                rms |= 1u << i;
    return rms;
}

static uint32_t s_choose (sim_t *sim, const sim_client_t *client)
{
    uint32_t all = s_databases (sim);
    if (client->auditor)
        return all & ~s_blocked (sim);
    uint32_t some = all & (uint32_t) sim_random (sim);
    return some && sim_percent (sim, 50) ? some : all;
}

static void s_on_cancel (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = s_client (sim, event);
    if (client)
        s_do (sim, client, (client_event_t){.op = OP_CANCEL}, 0);
}

static void s_ask (sim_t *sim, sim_client_t *client, uint32_t rms)
{
    sim_reader_t *self = &client->reader;
    char names[SIM_RMS_MAX * sizeof client->proc.name + 1] = "";
    size_t used = 0;
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (rms & 1u << i)
            used += (size_t) sprintf (names + used, "%s%s", used ? "," : "", sim->rms[i]->proc.name);
    client_event_t event = {.op = OP_SNAPSHOT, .rm = names, .timeout_ms = PATIENT_MS};
    if (rms == s_databases (sim) && (client->auditor || sim_percent (sim, 30)))
        event.rm = NULL;
    if (sim_percent (sim, 15)) /* without keys, everybody may ask for a longer pause than snapshot/pause */
        event.pause_ms = (uint32_t) sim_between (sim, 1, 2000 >> sim_below (sim, 8));
    self->own = sim_percent (sim, 40) ? rms & (uint32_t) sim_random (sim) : 0;
    if (self->plot.kind != SIM_PLOT_NONE) /* the plot can then put time between two snapshots */
        self->own = self->plot.kind == SIM_PLOT_TAKE_OVER ? 0 : rms & (rms - 1);
    event.flags = self->flags =
        (self->own ? FLAG_DURING : 0u) | (sim_percent (sim, 20) ? FLAG_POSITIONS : 0u);
    self->may_fail = !client->auditor && (!sim->calm || sim_percent (sim, 20));
    if (self->may_fail && self->plot.kind == SIM_PLOT_NONE)
        event.timeout_ms = (uint32_t) sim_between (sim, 10, 8000);
    if (self->may_fail && sim_percent (sim, 5))
        s_later (sim, client, sim_between (sim, 1, 8 * sim->delay_us), s_on_cancel);
    self->truth->snapshot.rms = rms;
    self->truth->snapshot.asked_at = sim->now;
    s_do (sim, client, event, 0);
}

static void s_on_begin (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = sim->clients[event->owner->index];
    sim_reader_t *self = &client->reader;
    if (self->tx || !client->open)
        return;
    uint32_t rms = s_choose (sim, client);
    if (!rms || (sim->healed && !client->auditor))
        self->left = 0;
    if (self->left == 0 || client->closing)
        return;
    self->left--;
    self->has_failed = false;
    sim_plots_draw (sim, &self->plot);
    bool is_patient = sim->calm || self->plot.kind != SIM_PLOT_NONE;
    client_event_t begin = {.op = OP_BEGIN, .timeout_ms = is_patient ? 2 * PATIENT_MS : 0};
    sim_client_do (sim, client, &begin, SIM_SLOT_READER, 0, &self->tx);
    if (!client->proc.up || !self->tx)
        return;
    gtrid_t gtrid = client_gtrid (client->core, self->tx);
    self->truth = sim_tx_get (sim, &gtrid);
    s_ask (sim, client, rms);
}

void sim_reader_start (sim_t *sim, sim_client_t *client)
{
    s_later (sim, client, sim_between (sim, 1, SIM_S >> sim_below (sim, 4)), s_on_begin);
}

void sim_reader_wake (sim_t *sim)
{
    sim_client_t *client = sim->clients[sim_below (sim, sim->n_clients)];
    if (client->open && !client->reader.tx && sim->rms[0]->served && sim_percent (sim, 50))
        s_later (sim, client, sim_between (sim, 1, 4 * sim->delay_us), s_on_begin);
}

void sim_reader_add (sim_t *sim, uint64_t within_us)
{
    sim_client_t *client = sim->clients[sim_below (sim, sim->n_clients)];
    if (!client->open)
        return;
    client->reader.left += 2;
    s_later (sim, client, sim_between (sim, 1, within_us), s_on_begin);
}

/* --- the end ------------------------------------------------------------------------------ */

void sim_reader_forget (sim_client_t *client)
{
    client->reader.tx = 0;
    client->reader.truth = NULL;
}

bool sim_reader_is_over (const sim_client_t *client)
{
    return client->reader.left == 0 && !client->reader.tx;
}

static void s_over (sim_t *sim, sim_client_t *client)
{
    s_do (sim, client, (client_event_t){.op = OP_FORGET}, 0);
    sim_reader_forget (client);
    if (client->proc.up)
        sim_reader_start (sim, client);
}

/* A snapshot has nothing to commit, so the library rolls it back in either case. */
static void s_end (sim_t *sim, sim_client_t *client)
{
    client->reader.truth->ap_rollback = true;
    client->reader.was_rollback_only = client_report (client->core, client->reader.tx).is_rollback_only;
    bool commits = client->reader.truth->snapshot.whole_at && sim_percent (sim, 50);
    s_do (sim, client, (client_event_t){.op = commits ? OP_COMMIT : OP_ROLLBACK}, 0);
}

static void s_check_commit (sim_t *sim, const sim_client_t *client, const completion_t *completion)
{
    const sim_reader_t *self = &client->reader;
    if (self->has_failed && completion->code == TXC_OK)
        sim_violation (sim, "failed-committed", "%s commits a snapshot whose read has failed",
                       client->proc.name);
    if (!self->was_rollback_only && sim->calm && completion->code != TXC_OK)
        sim_violation (sim, "needless-abort", "%s: the commit of a snapshot answers %s", client->proc.name,
                       txc_code_name (completion->code));
}

/* True if an application has held a prepared branch in one of the reader's databases for most of the reader's
 * time, and no agent could find its session. */
static bool s_has_met_unseen_session (const sim_t *sim, const sim_snapshot_t *cut)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i]) {
            bool is_unseen = branch->owned && branch->rm->kind == SIM_RM_MYSQL && !branch->marked;
            bool has_lasted = !branch->ended_at || branch->ended_at > (cut->asked_at + sim->now) / 2;
            if (cut->rms & 1u << i && is_unseen && branch->ordered_at && has_lasted)
                return true;
        }
    return false;
}

static void s_failed (sim_t *sim, sim_client_t *client, const completion_t *completion)
{
    sim_reader_t *self = &client->reader;
    bool is_early = self->truth->snapshot.asked_at < EARLY_S * SIM_S &&
                    (completion->code == TXC_ENORM || sim->has_standby);
    bool is_needless =
        sim->calm && !self->may_fail && !client->closing && !is_early && !self->truth->is_victim;
    if (is_needless && completion->code == TXC_ETIMEDOUT &&
        s_has_met_unseen_session (sim, &self->truth->snapshot))
        sim_waive (sim, NULL, SIM_WAIVER_UNSEEN_SESSION);
    else if (is_needless)
        sim_violation (sim, "needless-failure", "%s: a snapshot fails with %s although nothing went wrong",
                       client->proc.name, txc_code_name (completion->code));
    sim->stats->failed_readers += !self->truth->snapshot.whole_at;
    self->left += client->auditor;
    self->has_failed = true;
    s_end (sim, client);
}

/* --- snapshots on the application's own connections -------------------------------------------- */

/* While there are two primaries, an application's pool has connections to both.  False: the agent's lock is
 * not held at this server. */
static bool s_take_own (sim_t *sim, sim_client_t *client, sim_rm_t *rm)
{
    sim_reader_t *self = &client->reader;
    const sim_server_t *server = sim_rm_other (rm) && sim_percent (sim, 50) ? sim_rm_other (rm) : rm->primary;
    uint64_t lock = client_tx_snapshot_lock (client->core, self->tx, rm->proc.name);
    if (!lock || server->lock != lock)
        return false;
    sim_trace (sim, client->proc.name, "takes its own snapshot of %s, server %u", rm->proc.name,
               server->index);
    sim_sight_take (sim, server, &self->truth->snapshot.own[rm->proc.index]);
    return true;
}

/* Returns the resource managers of the snapshot, as the library lists them. */
static uint32_t s_listed (const sim_t *sim, const sim_client_t *client)
{
    uint32_t rms = 0;
    const char *name;
    for (uint32_t i = 0; (name = client_tx_snapshot_rm (client->core, client->reader.tx, i)) != NULL; i++)
        if (sim_rm_named (sim, name)) /* a hostile agent can invent a name */
            rms |= 1u << sim_rm_named (sim, name)->proc.index;
    return rms;
}

static void s_on_during (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = s_client (sim, event);
    if (!client)
        return;
    uint32_t own = client->reader.own & s_listed (sim, client);
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (own & 1u << i && !s_take_own (sim, client, sim->rms[i])) {
            client->reader.may_fail = true;
            s_failed (sim, client, &(completion_t){.code = TXC_ENOTREADY});
            return;
        }
    s_do (sim, client, (client_event_t){.op = OP_SNAPSHOT}, 0);
}

/* The application mostly takes its snapshots at once.  Sometimes it is silent for longer than any pause. */
static void s_during (sim_t *sim, sim_client_t *client)
{
    bool is_slow = client->reader.may_fail && sim_percent (sim, 30);
    uint64_t longest_us = 300;
    if (is_slow)
        longest_us = (uint64_t) (4 * SIM_S) >> sim_below (sim, 6);
    uint64_t delay_us = sim_between (sim, 1, longest_us);
    s_later (sim, client, delay_us + sim_plots_during (sim, &client->reader.plot), s_on_during);
}

/* --- reads -------------------------------------------------------------------------------- */

static void s_on_read (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = s_client (sim, event);
    if (!client)
        return;
    sim_reader_t *self = &client->reader;
    if (!self->unread) {
        s_end (sim, client);
        return;
    }
    uint32_t rm = (uint32_t) __builtin_ctz (self->unread);
    self->unread &= ~(1u << rm);
    sim_issued_t *issued = &self->truth->issued[self->truth->n_issued];
    issued->statement.id = ++sim->statements;
    copy_text (issued->rm, sizeof issued->rm, sim->rms[rm]->proc.name);
    issued->statement.n_rows = 2;
    statement_set_t *set = sim_sql_set_new ((set_form_t){.kind = SET_LIST});
    sim_sql_set_add (set, issued->rm, &issued->statement, false);
    statement_set_divide (set);
    s_do (sim, client, (client_event_t){.op = OP_EXEC, .set = set}, self->truth->n_issued++);
}

static bool s_has_number (const blob_t *body, uint64_t number)
{
    return blob_size (body) == sizeof number && memcmp (blob_data (body), &number, sizeof number) == 0;
}

/* Returns the snapshot that an agent has taken for the reader, or NULL. */
static const sim_sight_t *s_agents_sight (sim_t *sim, const sim_client_t *client, const char *rm)
{
    const sim_reader_t *self = &client->reader;
    const sim_branch_t *branch =
        sim_branch_find (sim, &self->truth->gtrid, rm, client_token (client->core, self->tx, rm));
    if (!branch || !branch->sight) {
        sim_violation (sim, "cut-unstable", "%s is whole, and has no snapshot in %s",
                       sim_tx_name (self->truth), rm);
        return NULL;
    }
    const blob_t *position = client_tx_snapshot_position (client->core, self->tx, rm);
    if (self->flags & FLAG_POSITIONS && !s_has_number (position, branch->sight->at))
        sim_violation (sim, "wrong-result", "%s has the position of another snapshot",
                       sim_branch_name (branch));
    return branch->sight;
}

static void s_whole (sim_t *sim, sim_client_t *client)
{
    sim_reader_t *self = &client->reader;
    sim_snapshot_t *cut = &self->truth->snapshot;
    const sim_sight_t *sights[SIM_RMS_MAX] = {0};
    self->unread = s_listed (sim, client);
    if (client->auditor && self->unread != cut->rms)
        sim_violation (sim, "cut-incomplete", "%s lacks a database", sim_tx_name (self->truth));
    cut->whole_at = sim->now;
    sim->stats->whole_cuts++;
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (self->unread & 1u << i)
            sights[i] = s_agents_sight (sim, client, sim->rms[i]->proc.name);
    sim_check_snapshot (sim, self->truth, sights);
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (self->unread & self->own & 1u << i)
            sights[i] = cut->own[i];
    if (self->own)
        sim_check_snapshot (sim, self->truth, sights);
    s_later (sim, client, sim_between (sim, 1, 500), s_on_read);
}

void sim_reader_completed (sim_t *sim, sim_client_t *client, const sim_pending_t *pending,
                           const completion_t *completion)
{
    if (completion->code == TXC_ESESSION && !client->auditor)
        sim_client_renew (sim, client);
    if (pending->op == OP_COMMIT)
        s_check_commit (sim, client, completion);
    if (pending->op == OP_ROLLBACK || pending->op == OP_COMMIT)
        s_over (sim, client);
    else if (pending->op != OP_SNAPSHOT && pending->op != OP_EXEC)
        return;
    else if (completion->code == CLIENT_COMMITS_PAUSE)
        s_during (sim, client);
    else if (completion->code != TXC_OK)
        s_failed (sim, client, completion);
    else if (pending->op == OP_SNAPSHOT)
        s_whole (sim, client);
    else if (sim_sql_has_rows (pending->set->results[0],
                               &client->reader.truth->issued[pending->statement].statement, 0, 2))
        s_later (sim, client, sim_between (sim, 1, 500), s_on_read);
    else
        sim_violation (sim, "wrong-result", "%s gets the result of another statement", client->proc.name);
}
