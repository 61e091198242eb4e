/* SPDX-License-Identifier: Apache-2.0 */
/* The workload for entries and locks, and an operator who breaks locks. */
#include "sim_kv.h"

#include <string.h>

#include "base/mem.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_reflog.h"

enum { OPERATOR_AFTER_S = 120 /* since the start: by then the faults are long over */ };

static void s_on_advance (sim_t *sim, sim_event_t *event);

bool sim_kv_is_checked (const sim_t *sim)
{
    return sim->names && !sim->restored && !sim->reflog->lost && !sim_hostile;
}

/* --- the operator ---------------------------------------------------------------------- */

/* Only an operator can free a lock that waits for a branch for which an operator has answered. */
static bool s_has_answered (const sim_t *sim)
{
    LIST_EACH ((list_t *) &sim->tx_list, link) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        if (tx->guard && (tx->operated || tx->unseen))
            return true;
    }
    return false;
}

/* A restored log can have a lock that its library has released since.  Only the end of the session frees it.
 */
static void s_on_restart (sim_t *sim, sim_event_t *event)
{
    (void) event;
    if (!sim->restored || sim_kv_model_is_at_rest (&sim->names->model))
        return;
    sim_waive (sim, NULL, SIM_WAIVER_RESTARTED_HOLDERS);
    for (uint32_t i = 0; i < sim->n_clients; i++)
        if (sim->clients[i]->proc.up) {
            sim_client_crash (sim, sim->clients[i]);
            sim_client_start (sim, sim->clients[i]);
        }
}

static void s_on_operator (sim_t *sim, sim_event_t *event)
{
    (void) event;
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    bool breaks = sim->healed ? sim->now > OPERATOR_AFTER_S * SIM_S && s_has_answered (sim)
                              : !sim->calm && sim_percent (sim, 20);
    event_t command = {.type = EVENT_LOCK_BREAK, .text = sim_lock_names[sim_below (sim, SIM_LOCKS)]};
    breaks = breaks && leader && !sim_proc_stopped (sim, &leader->proc);
    if (breaks && sim_coordinator_command (sim, leader, &command) == TXC_OK) {
        sim->stats->broken_locks++;
        if (sim->healed)
            sim_waive (sim, NULL, SIM_WAIVER_LOCK_BROKEN);
    }
    sim_after (sim, sim_between (sim, 1, 3) * SIM_S, NULL, 0, s_on_operator);
}

/* --- mishaps ----------------------------------------------------------------------------- */

static void s_on_transfer (sim_t *sim, sim_event_t *event)
{
    (void) event;
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (leader && !sim->healed && !sim_proc_stopped (sim, &leader->proc))
        sim_coordinator_transfer (sim);
}

static void s_hold_back (sim_t *sim, const sim_proc_t *client, bool inward, uint64_t us)
{
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        uint32_t replica = sim->coordinators[i]->proc.number;
        *(inward ? &sim->clogged[replica][client->number] : &sim->clogged[client->number][replica]) =
            sim->now + us;
    }
}

static void s_on_deaf (sim_t *sim, sim_event_t *event)
{
    if (!sim->healed)
        s_hold_back (sim, sim->procs[event->a], true, event->b);
}

/* So that something depends on the mishap. */
static void s_stir (sim_t *sim, uint64_t within_us)
{
    for (uint32_t i = 0; i < sim->n_clients * SIM_ACTORS; i++) {
        sim_proc_t *proc = &sim->clients[i / SIM_ACTORS]->proc;
        if (sim->clients[i / SIM_ACTORS]->open)
            sim_after (sim, sim_between (sim, 1, within_us), proc, proc->life, s_on_advance)->a =
                i % SIM_ACTORS;
    }
}

uint64_t sim_kv_mishap (sim_t *sim, sim_proc_t *from, sim_proc_t *to, const msg_t *message)
{
    sim_kv_t *self = sim->names;
    if (message->type < MSG_KV_CHANGE || message->type > MSG_KV_RENEWED || sim->healed)
        return 0;
    if (message->type == MSG_KV_READ && from == self->muted && message->kv_read.number == self->muted_number)
        return SIM_S;
    bool renews = message->type == MSG_KV_RENEWED && message->kv_renewed.sent_ms && !message->body;
    bool fills = message->type == MSG_KV_REPLY && message->kv_reply.keep;
    if (sim_below (sim, renews || fills ? 300 : 1000) >= self->mishaps)
        return 0;
    const sim_proc_t *client = from->kind == SIM_CLIENT ? from : to;
    uint64_t lease_us = sim->coordinators[0]->config.lease_ms * (uint64_t) SIM_MS;
    uint64_t soon_us = sim_between (sim, 1, 20 * sim->delay_us);
    kv_items_t items = kv_items_of (message->body);
    kv_item_t item;
    if (kv_items_next (&items, &item))
        self->hot = sim_kv_index (sim_entry_names, SIM_ENTRIES, item.name) % SIM_ENTRIES;
    sim->stats->mishaps++;
    s_stir (sim, soon_us);
    switch (renews && sim_percent (sim, 50) ? 1 : fills && sim_percent (sim, 50) ? 3 : sim_below (sim, 8)) {
    case 0: /* The client's next message arrives just after its lease has expired. */
        s_hold_back (sim, client, false, lease_us + sim_below (sim, 2 * sim->delay_us));
        return 0;
    case 1: /* This message arrives late, and the client then hears nothing for two leases. */
        s_hold_back (sim, client, false, 2 * lease_us);
        sim_event_t *deaf = sim_after (sim, 1, NULL, 0, s_on_deaf);
        deaf->a = client->number;
        deaf->b = 2 * lease_us;
        return sim_between (sim, 1, lease_us);
    case 2: /* The client can send but not receive, and the leader changes. */
        s_hold_back (sim, client, true, sim_between (sim, 1, 2 * lease_us));
        sim_after (sim, soon_us, NULL, 0, s_on_transfer);
        s_stir (sim, lease_us / 2);
        return 0;
    case 3: /* The leader changes while this message is on its way. */
        sim_after (sim, 1, NULL, 0, s_on_transfer);
        s_stir (sim, SIM_S / 2);
        self->muted = client;
        self->muted_number = fills ? message->kv_reply.number : 0;
        return sim_between (sim, 1, SIM_S);
    default:
        return 2 * soon_us;
    }
}

/* --- life ------------------------------------------------------------------------------ */

void sim_kv_new (sim_t *sim)
{
    sim_kv_t *self = sim->names = mem_alloc (sizeof *self);
    sim_kv_model_init (&self->model);
    memset (self->actors, 0, offsetof (sim_kv_t, refused) - offsetof (sim_kv_t, actors));
    self->n_waits = 0;
    self->mishaps = sim->calm ? 0 : sim_below (sim, 30);
    for (uint32_t i = 0; i < sim->n_clients; i++)
        for (uint32_t k = 0; k < SIM_READER; k++)
            self->actors[i][k].left = (uint32_t) sim_between (sim, 10, 60);
    sim_after (sim, SIM_S, NULL, 0, s_on_operator);
    sim_after (sim, OPERATOR_AFTER_S * SIM_S, NULL, 0, s_on_restart);
}

static void s_advance (sim_t *sim, sim_client_t *client, uint32_t index)
{
    uint64_t delay_us = sim_between (sim, 1, sim_percent (sim, 60) ? 3 * SIM_MS : SIM_S);
    sim_after (sim, delay_us, &client->proc, client->proc.life, s_on_advance)->a = index;
}

void sim_kv_start (sim_t *sim, sim_client_t *client)
{
    if (!sim->calm && !client->proc.drift) { /* within the bound that the replicas assume */
        client->proc.drift = (int32_t) sim_below (sim, 91) - 45;
        client->proc.drift_since = sim->now;
    }
    for (uint32_t i = 0; i < SIM_ACTORS; i++)
        s_advance (sim, client, i);
}

void sim_kv_forget (sim_t *sim, const sim_client_t *client)
{
    for (uint32_t i = 0; sim->names && i < SIM_ACTORS; i++) {
        sim_actor_t *actor = &sim->names->actors[client->proc.index][i];
        *actor = (sim_actor_t){.left = actor->left};
    }
}

bool sim_kv_is_over (const sim_t *sim, const sim_client_t *client)
{
    for (uint32_t i = 0; sim->names && i < SIM_ACTORS; i++) {
        const sim_actor_t *actor = &sim->names->actors[client->proc.index][i];
        if (actor->left || actor->handle)
            return false;
    }
    return true;
}

/* --- operations -------------------------------------------------------------------------- */

static uint64_t s_expected (sim_t *sim, uint32_t entry)
{
    return sim_percent (sim, 60) ? VERSION_ANY : sim_percent (sim, 80) ? sim->names->versions[entry] : 0;
}

static void s_draw_change (sim_t *sim, kv_item_t *item, uint32_t entry)
{
    item->kind = sim_percent (sim, 60)   ? KV_ITEM_ENTRY
                 : sim_percent (sim, 50) ? KV_ITEM_EPHEMERAL
                                         : KV_ITEM_DELETE;
    item->number = s_expected (sim, entry);
    copy_text (item->name, sizeof item->name, sim_entry_names[entry]);
}

static uint32_t s_wait_ms (sim_t *sim)
{
    return (uint32_t) sim_between (sim, 1, sim_percent (sim, 50) ? 300 : 5000);
}

static void s_draw_lock (sim_t *sim, sim_actor_t *actor, client_event_t *event)
{
    kv_item_t *item = &actor->item;
    if (actor->handle) {
        event->op = !actor->left || sim_percent (sim, 60) ? OP_LOCK_RELEASE : OP_LOCK_AWAIT;
        event->lock = actor->handle;
        event->seen = (uint8_t) sim_below (sim, LOCK_LOST);
        event->timeout_ms = s_wait_ms (sim);
        actor->handle = event->op == OP_LOCK_AWAIT ? actor->handle : 0;
        return;
    }
    event->op = OP_KV_CHANGE;
    event->timeout_ms = sim_percent (sim, 20) && !sim->grows ? UINT32_MAX : s_wait_ms (sim);
    item->kind = sim_percent (sim, 70) ? KV_ITEM_LOCK : KV_ITEM_LOCK_SHARED;
    item->number = sim_percent (sim, 80);
    copy_text (item->name, sizeof item->name, sim_lock_names[sim_below (sim, SIM_LOCKS)]);
}

/* Each actor watches one prefix.  Two of them can share their question. */
static void s_draw_watch (sim_t *sim, sim_actor_t *actor, uint32_t index, client_event_t *event)
{
    static const char *const prefixes[SIM_READER] = {"/", "/a/", "/a/"};
    event->op = actor->position && sim_percent (sim, 90) ? OP_ENTRY_WATCH : OP_ENTRY_LIST;
    event->timeout_ms = s_wait_ms (sim);
    if (index == 2 && actor[-1].position) {
        actor->position = actor[-1].position;
        memcpy (actor->mirror, actor[-1].mirror, sizeof actor->mirror);
    }
    actor->item.number = actor->position;
    copy_text (actor->item.name, sizeof actor->item.name, prefixes[index]);
}

static void s_ask (sim_t *sim, sim_client_t *client, uint32_t index, client_event_t *ask)
{
    sim_actor_t *actor = &sim->names->actors[client->proc.index][index];
    actor->left -= actor->left > 0;
    ask->caller = index + 1;
    actor->busy = true;
    actor->cached = ask->flags;
    actor->floor = sim->names->floor;
    sim_client_do (sim, client, ask, SIM_SLOTS, index, NULL);
}

static void s_on_changed (sim_t *sim, sim_event_t *event)
{
    sim_actor_t *reader = &sim->names->actors[event->owner->index][SIM_READER];
    client_event_t ask = {.op = OP_ENTRY_GET, .item = &reader->item, .flags = FLAG_CACHED};
    if (reader->busy)
        return;
    copy_text (reader->item.name, sizeof reader->item.name, sim_entry_names[event->a]);
    s_ask (sim, sim->clients[event->owner->index], SIM_READER, &ask);
}

static void s_tell_readers (sim_t *sim, const char *name)
{
    for (uint32_t i = 0; i < sim->n_clients; i++) {
        sim_proc_t *proc = &sim->clients[i]->proc;
        if (sim->clients[i]->open && sim_percent (sim, 70))
            sim_after (sim, 1, proc, proc->life, s_on_changed)->a =
                sim_kv_index (sim_entry_names, SIM_ENTRIES, name);
    }
}

static void s_on_advance (sim_t *sim, sim_event_t *event)
{
    sim_client_t *client = sim->clients[event->owner->index];
    uint32_t index = (uint32_t) event->a, drawn = sim_below (sim, 100),
             entry = sim_percent (sim, 50) ? sim->names->hot : sim_below (sim, SIM_ENTRIES);
    sim_actor_t *actor = &sim->names->actors[client->proc.index][index];
    if (sim->healed && actor->left > 2)
        actor->left = 2;
    if (actor->busy && !sim->calm && sim_percent (sim, 10)) {
        sim_client_do (sim, client, &(client_event_t){.op = OP_INTERRUPT, .caller = index + 1}, SIM_SLOTS,
                       index, NULL);
        return;
    }
    if (actor->busy || (!actor->left && !actor->handle))
        return;
    actor->value = ++sim->statements;
    actor->item = (kv_item_t){.data = (const uint8_t *) &actor->value, .size = sizeof actor->value};
    client_event_t ask = {.op = OP_KV_CHANGE, .item = &actor->item};
    if (!actor->left || drawn < 20) {
        s_draw_lock (sim, actor, &ask);
    } else if (drawn < 40) {
        s_draw_change (sim, &actor->item, entry);
    } else if (drawn < 50) {
        s_draw_watch (sim, actor, index, &ask);
    } else {
        ask.op = OP_ENTRY_GET;
        ask.flags = drawn < 90 ? FLAG_CACHED : 0;
        copy_text (actor->item.name, sizeof actor->item.name, sim_entry_names[entry]);
    }
    s_ask (sim, client, index, &ask);
}

void sim_kv_completed (sim_t *sim, sim_client_t *client, const sim_pending_t *pending,
                       const completion_t *completion)
{
    if (pending->op == OP_TX_ITEM)
        client->slots[pending->slot].failed |= completion->code != TXC_OK;
    if (pending->op == OP_TX_ITEM || pending->op == OP_INTERRUPT)
        return;
    sim_actor_t *actor = &sim->names->actors[client->proc.index][pending->statement];
    bool locks = actor->item.kind == KV_ITEM_LOCK || actor->item.kind == KV_ITEM_LOCK_SHARED;
    if (locks && completion->code == TXC_OK) {
        actor->handle = completion->number;
        actor->lock_value = actor->value;
        actor->lock = sim_kv_index (sim_lock_names, SIM_LOCKS, actor->item.name);
        sim->names->sequencers[actor->lock] = client_sequencer (client->core, actor->handle);
    }
    if (sim_kv_is_checked (sim))
        sim_kv_check_answer (sim, client, actor, pending, completion);
    if (kv_item_changes_entry (&actor->item) && completion->code == TXC_OK)
        s_tell_readers (sim, actor->item.name);
    actor->busy = false;
    s_advance (sim, client, pending->statement);
}

/* --- in transactions ------------------------------------------------------------------------ */

static void s_add_item (sim_t *sim, sim_client_t *client, uint32_t index, const kv_item_t *item)
{
    client_event_t event = {.op = OP_TX_ITEM, .tx = client->slots[index].tx, .item = item};
    sim_tx_get (sim, &client->slots[index].gtrid)->items_size += kv_item_size (item->name, item->size);
    if (client->proc.up)
        sim_client_do (sim, client, &event, index, 0, NULL);
}

void sim_kv_add_items (sim_t *sim, sim_client_t *client, uint32_t index)
{
    sim_slot_t *slot = &client->slots[index];
    uint32_t lock = sim_below (sim, SIM_LOCKS), entry = sim_below (sim, SIM_ENTRIES);
    if (sim_percent (sim, slot->gtrid.mode == MODE_2PC ? 25 : 95))
        return;
    if (sim_percent (sim, 10))
        slot->n_statements = 0;
    for (uint32_t i = 0; i < SIM_ACTORS; i++) /* Prefer a lock that this process holds. */
        if (sim->names->actors[client->proc.index][i].handle)
            lock = sim->names->actors[client->proc.index][i].lock;
    /* Use the last sequencer of the lock, even if another process holds it or it is released. */
    if (sim_percent (sim, 70)) {
        kv_item_t item = {.kind = KV_ITEM_GUARD, .number = sim->names->sequencers[lock]};
        copy_text (item.name, sizeof item.name, sim_lock_names[lock]);
        sim_tx_get (sim, &slot->gtrid)->guard = item.number;
        s_add_item (sim, client, index, &item);
    }
    for (uint32_t n = sim_below (sim, 3); n > 0; n--) {
        uint64_t value = ++sim->statements;
        kv_item_t item = {.data = (const uint8_t *) &value, .size = sizeof value};
        s_draw_change (sim, &item, (entry + n) % SIM_ENTRIES);
        item.kind = sim_percent (sim, 20) ? KV_ITEM_CHECK : item.kind;
        s_add_item (sim, client, index, &item);
    }
}
