/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_abandon.h"
#include "sim_agent.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_enlisted.h"
#include "sim_kv.h"
#include "sim_net.h"
#include "sim_revocation.h"
#include "sim_trace.h"

static void s_on_tick (sim_t *sim, sim_event_t *event);

static const char *s_op_name (op_t op)
{
    /* clang-format off */
    static const char *const names[] = {
        "none", "open", "close", "begin", "await-window", "exec", "commit", "stop-waiting", "rollback", "cancel",
        "set-rollback-only", "outcome", "share-outcome", "forget", "export", "join", "detach", "receipt", "reattach", "drop",
        "response", "savepoint", "forbid-writes", "enlist", "replies", "offer", "offer-end", "kind",
        "change", "get", "list", "watch", "release", "await", "interrupt", "item", "snapshot", "reserve",
        "unreserve", "pause", "refused", "link", "message", "tick"};
    /* clang-format on */
    _Static_assert(sizeof names / sizeof *names == OP_TICK + 1, "each operation has a name");
    return names[op];
}

/* --- carrying out an update ------------------------------------------------------ */

static void s_send (sim_t *sim, sim_client_t *self, const msg_t *message)
{
    if (sim_lists && message->type == MSG_EXEC)
        sim_batches_sent (sim, self, message);
    sim_check_from_client (sim, message);
    sim_revocation_check (sim, self, message);
    sim_proc_t *to = sim_coordinator_at (sim, client_leader (self->core));
    if (route_is_replica (message->route))
        to = sim_coordinator_at (sim, client_endpoint (self->core, message->route));
    else if (message->route) {
        unsigned agent;
        const char *endpoint = client_endpoint (self->core, message->route);
        if (!endpoint || sscanf (endpoint, "sim://%u", &agent) != 1 || agent >= sim->n_agents) {
            sim_violation (sim, "no-endpoint", "%s sends to a route without an endpoint", self->proc.name);
            return;
        }
        to = &sim->agents[agent]->proc;
    }
    sim_net_send (sim, &self->proc, to, message);
}

static void s_complete (sim_t *sim, sim_client_t *self, const completion_t *completion)
{
    for (uint32_t i = 0; i < self->n_pending; i++) {
        if (self->pending[i].operation != completion->operation)
            continue;
        sim_pending_t pending = self->pending[i];
        self->pending[i] = self->pending[--self->n_pending];
        if (sim->trace && pending.op != OP_BEGIN) {
            char gtrid[GTRID_MAX + 1] = "";
            if (!gtrid_is_none (&pending.gtrid))
                gtrid_format (&pending.gtrid, gtrid);
            sim_trace (sim, self->proc.name, "is told: %s %s -> %s %s", s_op_name (pending.op), gtrid,
                       completion->code == CLIENT_STEPS ? "steps" : txc_code_name (completion->code),
                       completion->error.text);
        }
        if (pending.op >= OP_KV_CHANGE && pending.op <= OP_TX_ITEM)
            sim_kv_completed (sim, self, &pending, completion);
        else if (pending.slot >= SIM_SLOT_CALLER)
            sim_batches_completed (sim, self, &pending, completion);
        else if (pending.slot == SIM_SLOT_READER)
            sim_reader_completed (sim, self, &pending, completion);
        else
            sim_client_completed (sim, self, &pending, completion);
        statement_set_destroy (&pending.set);
        return;
    }
    sim_violation (sim, "completion-unknown",
                   "%s: operation %" PRIu64 " completes twice or was never asked for", self->proc.name,
                   completion->operation);
}

static bool s_dies (sim_t *sim, sim_client_t *self)
{
    if (!self->auditor && sim_strikes (sim, SIM_FAULT_CRASH_BEFORE_SEND))
        sim_client_crash (sim, self);
    return !self->proc.up;
}

static void s_carry_out (sim_t *sim, sim_client_t *self, update_t *update)
{
    for (uint32_t i = 0; i < update->n_messages && !s_dies (sim, self); i++)
        s_send (sim, self, &update->messages[i]);
    for (uint32_t i = 0; i < update->n_completions && self->proc.up; i++)
        s_complete (sim, self, &update->completions[i]);
}

static void s_step (sim_t *sim, sim_client_t *self, client_event_t *event, uint64_t *tx);

static void s_on_link (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    client_event_t news;
    if (sim_net_link_news (sim, self, &news))
        s_step (sim, self, &news, NULL);
}

static void s_step (sim_t *sim, sim_client_t *self, client_event_t *event, uint64_t *tx)
{
    event->now_ms = sim_proc_ms (sim, &self->proc);
    update_t update = self->spare; /* a completion can lead to another step */
    update_init (&self->spare);
    client_step (self->core, event, tx, &update);
    s_carry_out (sim, self, &update);
    update_clear (&update);
    update_fini (&self->spare);
    self->spare = update;
    if (sim_kv_is_checked (sim))
        sim_kv_check_holders (sim);
    if (self->proc.up)
        sim_proc_tick_at (sim, &self->proc, client_next_ms (self->core), s_on_tick);
    if (self->proc.up && sim_net_link_news (sim, self, &(client_event_t){0}))
        sim_after (sim, sim_between (sim, 1, 2 * sim->delay_us), &self->proc, self->proc.life, s_on_link);
}

static void s_on_tick (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    if (self->proc.tick_at != event->a)
        return;
    self->proc.tick_at = UINT64_MAX;
    client_event_t tick = {.op = OP_TICK};
    s_step (sim, self, &tick, NULL);
}

void sim_client_receive (sim_t *sim, sim_client_t *self, const msg_t *message)
{
    client_event_t event = {.op = OP_MESSAGE, .message = message};
    sim_revocation_receive (self, message);
    s_step (sim, self, &event, NULL);
}

static void s_note_pending (sim_t *sim, sim_client_t *self, client_event_t *event, uint32_t slot,
                            uint32_t statement)
{
    ASSERT (self->n_pending < SIM_PENDING_MAX);
    event->operation = ++self->operations;
    sim_pending_t *pending = &self->pending[self->n_pending++];
    *pending = (sim_pending_t){.operation = event->operation,
                               .op = event->op,
                               .slot = slot,
                               .statement = statement,
                               .set = slot < SIM_SLOT_CALLER ? event->set : NULL,
                               .since = sim->now};
    pending->gtrid = event->op == OP_OUTCOME ? event->gtrid
                     : event->tx             ? client_gtrid (self->core, event->tx)
                                             : (gtrid_t){0};
    if (sim->trace) {
        char gtrid[GTRID_MAX + 1] = "";
        if (!gtrid_is_none (&pending->gtrid))
            gtrid_format (&pending->gtrid, gtrid);
        sim_trace (sim, self->proc.name, "asks: %s %s %s", s_op_name (event->op), gtrid,
                   event->rm ? event->rm : "");
    }
}

void sim_client_do (sim_t *sim, sim_client_t *self, client_event_t *event, uint32_t slot, uint32_t statement,
                    uint64_t *tx)
{
    s_note_pending (sim, self, event, slot, statement);
    s_step (sim, self, event, tx);
}

void sim_client_continue (sim_t *sim, sim_client_t *self, client_event_t *event, uint32_t slot, op_t op)
{
    s_note_pending (sim, self, event, slot, 0);
    self->pending[self->n_pending - 1].op = op;
    s_step (sim, self, event, nullptr);
}

sim_slot_t *sim_client_slot (sim_client_t *self, uint32_t slot)
{
    if (slot >= SIM_SLOT_CALLEE)
        return &self->callees[slot - SIM_SLOT_CALLEE];
    return slot < SIM_SLOTS ? &self->slots[slot] : NULL;
}

/* --- life ------------------------------------------------------------------------------ */

void sim_client_new (sim_t *sim, uint32_t index, bool auditor)
{
    sim_client_t *self = mem_calloc (1, sizeof *self);
    self->proc = (sim_proc_t){.kind = SIM_CLIENT, .index = (uint8_t) index, .number = (uint8_t) sim->n_procs};
    snprintf (self->proc.name, sizeof self->proc.name, auditor ? "auditor" : "client-%u", index);
    sim->procs[sim->n_procs++] = &self->proc;
    sim->clients[index] = self;
    self->auditor = auditor;
    update_init (&self->spare);
    self->config.retry_ms = (uint32_t) sim_between (sim, 20, 300);
    self->config.retry_max_ms = (uint32_t) sim_between (sim, 500, 3000);
    self->config.timeout_ms = (uint32_t) sim_between (sim, 2000, 15000);
    self->config.link_window = (uint32_t) sim_between (sim, 8, 8u << sim_below (sim, 14));
    if (sim_crowded)
        self->config.max_lag = (uint32_t) sim_between (sim, 1, 8);
    if (sim->names && !sim->calm)
        self->config.request_ms = (uint32_t) sim_between (sim, 10, 30000 >> sim_below (sim, 10));
    for (uint32_t i = 0; i < SIM_SLOTS; i++)
        self->slots[i].left = auditor ? 0
                                      : (uint32_t) sim_between (sim, 1,
                                                                sim->enlisting > 50 || sim_standbys ? 20
                                                                : sim_readers                       ? 14
                                                                                                    : 8);
    for (uint32_t i = 0; sim_cut_link && i < SIM_SLOTS; i++)
        self->slots[i].left = UINT32_MAX;
    for (uint32_t i = 0; i < SIM_CALLEES; i++)
        self->callees[i].state = SIM_SLOT_OVER;
    for (uint32_t i = 0; sim_lists && !auditor && i < SIM_CALLERS; i++)
        self->callers[i].left = (uint32_t) sim_between (sim, 1, 5);
    if (sim_readers)
        self->reader.left = auditor ? 1 : (uint32_t) sim_between (sim, 1, 20);
}

static void s_clear_slot (sim_slot_t *slot)
{
    sim_enlisted_free (slot);
    slot->generation++;
    slot->waiting = 0;
    slot->tx = 0;
    slot->state = slot->left ? SIM_SLOT_IDLE : SIM_SLOT_OVER;
}

static void s_forget (sim_t *sim, sim_client_t *self)
{
    sim_kv_forget (sim, self);
    sim_reader_forget (self);
    client_destroy (&self->core);
    sim_batches_forget (self);
    while (self->n_pending > 0)
        statement_set_destroy (&self->pending[--self->n_pending].set);
    self->open = self->closing = false;
    memset (self->pools, 0, sizeof self->pools);
    for (uint32_t i = 0; i < SIM_SLOTS; i++)
        s_clear_slot (&self->slots[i]);
    for (uint32_t i = 0; i < SIM_CALLEES; i++)
        s_clear_slot (&self->callees[i]);
}

void sim_client_destroy (sim_t *sim, uint32_t index)
{
    sim_client_t *self = sim->clients[index];
    if (self->core)
        s_forget (sim, self);
    update_fini (&self->spare);
    free (self);
}

static void s_open (sim_t *sim, sim_client_t *self)
{
    self->config.nonce = sim_random (sim) | 1;
    self->config.seed = sim_random (sim);
    sim_coordinator_endpoints (sim, self->config.coordinators, &self->config.n_coordinators);
    self->config.key = sim_revocations;
    self->keyring = 0;
    self->core = client_new (&self->config);
    client_event_t event = {.op = OP_OPEN};
    sim_client_do (sim, self, &event, SIM_SLOTS, 0, NULL);
}

void sim_client_start (sim_t *sim, sim_client_t *self)
{
    if (self->proc.up || self->gone)
        return;
    sim_proc_begin (sim, &self->proc);
    sim_trace (sim, self->proc.name, "starts");
    s_open (sim, self);
}

static void s_on_renew (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    sim_enlisted_lose (sim, self, NULL);
    self->proc.up = false;
    s_forget (sim, self);
    sim_client_start (sim, self);
}

void sim_client_renew (sim_t *sim, sim_client_t *self)
{
    if (self->closing)
        return;
    self->closing = true;
    sim_after (sim, sim_between (sim, 1, 100) * SIM_MS, &self->proc, self->proc.life, s_on_renew);
}

void sim_client_crash (sim_t *sim, sim_client_t *self)
{
    if (!self->proc.up)
        return;
    sim_trace (sim, self->proc.name, "crashes");
    sim_enlisted_lose (sim, self, NULL);
    sim_count (sim, SIM_FAULT_CLIENT_CRASH);
    if (sim_percent (sim, 70)) /* Otherwise its machine has vanished. */
        sim_abandon_disconnect (sim, self);
    self->proc.up = false;
    for (uint32_t i = 0; i < SIM_SLOTS; i++)
        if (self->slots[i].state != SIM_SLOT_IDLE && self->slots[i].left)
            self->slots[i].left--;
    s_forget (sim, self);
}

void sim_client_outrun (sim_t *sim, sim_client_t *self)
{
    const sim_slot_t *slot = &self->slots[sim_below (sim, SIM_SLOTS)];
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!self->open || !slot->tx || !leader)
        return;
    branch_ref_t branches[2] = {{.token = sim_random (sim)}, {.token = sim_random (sim)}};
    for (uint32_t i = 0; i < 2; i++)
        memcpy (branches[i].rm, sim->rms[i]->proc.name, sizeof sim->rms[i]->proc.name);
    msg_t message = {
        .type = MSG_ROLLBACK, .gtrid = slot->gtrid, .rollback = {.branches = branches, .n_branches = 2}};
    message.gtrid.n += WINDOW + sim_below (sim, 1000);
    sim_tx_get (sim, &message.gtrid)->planted = true;
    sim_count (sim, SIM_FAULT_WINDOW_OUTRUN);
    sim_net_send (sim, &self->proc, &leader->proc, &message);
}

bool sim_client_is_over (const sim_client_t *self)
{
    if (!self->proc.up)
        return self->gone;
    if (!sim_reader_is_over (self))
        return false;
    if (self->auditor)
        return self->open && self->audits_left == 0;
    for (uint32_t i = 0; i < SIM_SLOTS; i++)
        if (self->slots[i].state != SIM_SLOT_OVER)
            return false;
    for (uint32_t i = 0; i < SIM_CALLEES; i++)
        if (self->callees[i].state != SIM_SLOT_OVER)
            return false;
    for (uint32_t i = 0; i < SIM_CALLERS; i++)
        if (self->callers[i].left > 0)
            return false;
    return self->n_pending == 0;
}
