/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_calls.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { DEPTH_MAX = 2 };

/* A request with its ticket, or a response with its receipt. */
typedef struct parcel {
    blob_t *text;
    sim_slot_t sender; /* of a request: the slot with which the callee begins */
} parcel_t;

static void s_free (sim_event_t *event)
{
    parcel_t *parcel = event->data;
    blob_destroy (&parcel->text);
    free (parcel);
}

static bool s_goes_wrong (sim_t *sim, uint32_t percent)
{
    return !sim->calm && !sim->healed && sim_percent (sim, percent);
}

static void s_post (sim_t *sim, sim_client_t *to, blob_t *text, const sim_slot_t *sender,
                    void (*run) (sim_t *sim, sim_event_t *event))
{
    if (!to->proc.up || s_goes_wrong (sim, 4))
        return;
    parcel_t *parcel = mem_alloc (sizeof *parcel);
    *parcel = (parcel_t){blob_ref (text), *sender};
    uint64_t delay_us = sim_between (sim, 100, s_goes_wrong (sim, 10) ? 5 * SIM_S : 2000);
    sim_event_t *event = sim_after (sim, delay_us, &to->proc, to->proc.life, run);
    event->data = parcel;
    event->drop = s_free;
}

/* --- the caller's end of a call ------------------------------------------------------------- */

/* Only a root drops a call, and only one, so that all statements fit into the transaction's record. */
static bool s_wants_to_drop (sim_t *sim, const sim_slot_t *slot)
{
    return sim_calls && slot->depth == 0 && !slot->has_dropped && sim_percent (sim, 70);
}

static void s_on_response (sim_t *sim, sim_event_t *event)
{
    const parcel_t *parcel = event->data;
    const sim_slot_t *callee = &parcel->sender;
    sim_client_t *self = callee->caller.client;
    sim_slot_t *slot = sim_client_slot (self, callee->caller.slot);
    if (slot->generation != callee->caller.generation || slot->state != SIM_SLOT_CALLING || slot->hangs)
        return;
    bool is_stale = callee->caller.call != slot->call;
    if (is_stale && sim_percent (sim, 70)) /* Otherwise a cache has answered the new call. */
        return;

    /* A proxy can answer with a failure, and still pass the receipt of prepared work on. */
    bool is_spoiled = !is_stale && !callee->failed && !sim->calm && !sim->healed && slot->call % 16 == 0;
    bool has_failed = callee->failed || is_spoiled;

    slot->will_drop = has_failed && !is_stale && !callee->own_commit && s_wants_to_drop (sim, slot);
    if (!slot->will_drop) {
        bool has_sibling = (slot->written & callee->written) != 0;
        slot->failed |= is_stale || has_failed || (has_sibling && !slot->has_independent_calls);
        slot->own_commit |= !is_stale && callee->own_commit;
        slot->written |= callee->written;
        slot->succeeded |= callee->succeeded;
    }
    slot->state = SIM_SLOT_EXECUTING;
    slot->waiting++;
    call_response_t response = {502, (const char *) blob_data (parcel->text)};
    client_event_t reattach = {.op = OP_REATTACH, .tx = slot->tx, .text = response.receipt};
    if (is_spoiled)
        reattach =
            (client_event_t){.op = OP_RESPONSE, .tx = slot->tx, .text = slot->ticket, .response = &response};
    sim_client_do (sim, self, &reattach, callee->caller.slot, 0, NULL);
}

static void s_claim (sim_tx_t *tx, sim_issued_t *issued)
{
    issued->ok = true;
    SIM_EACH_BRANCH (branch, tx)
        if (branch->n_statements > 0 && branch->statements[0].id == issued->statement.id)
            branch->unclaimed = false;
}

static void s_reattached (sim_t *sim, sim_client_t *self, sim_slot_t *slot, int code)
{
    if (code == TXC_OK && slot->failed)
        sim_violation (
            sim, "bad-receipt-taken",
            "%s accepts a call that has failed, is another one, or writes where the transaction has written",
            self->proc.name);
    slot->failed |= code != TXC_OK;
    if (slot->failed || slot->depth > 0)
        return;
    sim_tx_t *tx = sim_tx_get (sim, &slot->gtrid);
    for (uint32_t i = 0; i < tx->n_issued; i++)
        if (slot->succeeded >> i & 1)
            s_claim (tx, &tx->issued[i]);
    sim->stats->calls++;
}

/* The transaction does the work of the call again.  Nobody claims the first try, which so must never commit.
 */
static void s_drop (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    slot->will_drop = false;
    slot->has_dropped = true;
    slot->next = slot->call_start; /* The money of the call must still move. */
    slot->waiting++;
    sim_client_do (sim, self, &(client_event_t){.op = OP_DROP, .tx = slot->tx, .text = slot->ticket}, index,
                   0, NULL);
}

/* The program drops the call; or it swallows the error of the call, and tells the library nothing. */
static void s_on_give_up (sim_t *sim, sim_event_t *event)
{
    sim_client_t *self = sim->clients[event->owner->index];
    sim_slot_t *slot = sim_client_slot (self, (uint32_t) event->a);
    if (slot->state != SIM_SLOT_CALLING || slot->call != event->b)
        return;

    slot->state = SIM_SLOT_EXECUTING;
    if (s_wants_to_drop (sim, slot)) {
        s_drop (sim, self, (uint32_t) event->a);
        return;
    }
    slot->failed = slot->lacks_receipt = true;
    sim_client_advance (sim, self, (uint32_t) event->a);
}

/* --- the callee ------------------------------------------------------------------------------ */

static void s_on_request (sim_t *sim, sim_event_t *event)
{
    const parcel_t *parcel = event->data;
    sim_client_t *self = sim->clients[event->owner->index];
    uint32_t free_one = 0;
    while (free_one < SIM_CALLEES && self->callees[free_one].state != SIM_SLOT_OVER)
        free_one++;
    if (!self->open || self->auditor || free_one == SIM_CALLEES)
        return;
    sim_slot_t *slot = &self->callees[free_one];
    uint32_t generation = slot->generation;
    *slot = parcel->sender;
    slot->generation = generation + 1;
    for (uint32_t i = slot->next; i < slot->n_statements; i++) {
        slot->plan[i].statement.id = ++sim->statements;
        slot->own[slot->plan[i].rm].wanted = true;
    }
    slot->waiting++;
    client_event_t join = {
        .op = OP_JOIN, .text = (const char *) blob_data (parcel->text), .timeout_ms = sim->calm ? 60000 : 0};
    sim_client_do (sim, self, &join, SIM_SLOT_CALLEE + free_one, 0, &slot->tx);
}

static void s_on_callee_timer (sim_t *sim, sim_event_t *event)
{
    sim_branch_t *branch = event->data;
    if (sim_branch_state (branch) == SIM_BRANCH_PREPARED)
        sim_rm_roll_back (sim, branch->server, branch, true);
}

static void s_respond (sim_t *sim, const sim_slot_t *slot, blob_t *receipt)
{
    s_post (sim, slot->caller.client, receipt, slot, s_on_response);
    if (!MUTANT (CALLEE_TIMER))
        return;
    sim_tx_t *tx = sim_tx_get (sim, &slot->gtrid);
    SIM_EACH_BRANCH (branch, tx)
        if (branch->server && branch->token == slot->own[branch->rm->proc.index].token)
            sim_after (sim, SIM_S, NULL, 0, s_on_callee_timer)->data = branch;
}

/* --- the caller's start of a call ------------------------------------------------------------- */

static bool s_can_be_called (const sim_t *sim, const sim_slot_t *slot, uint32_t statement)
{
    const sim_rm_t *rm = sim->rms[slot->plan[statement].rm];
    return rm->markers && !rm->last;
}

/* True if a call may begin or end before this statement.  A few programs split the writes of one database
 * between two services, which the library must refuse unless the calls are independent. */
static bool s_is_boundary (sim_t *sim, const sim_slot_t *slot, uint32_t statement)
{
    if (statement == 0 || slot->plan[statement - 1].rm != slot->plan[statement].rm)
        return true;
    if (slot->has_independent_calls)
        return true;
    return slot->plan[statement - 1].statement.writes && s_goes_wrong (sim, 15);
}

bool sim_calls_start (sim_t *sim, sim_client_t *self, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    if (!slot->may_call || !s_can_be_called (sim, slot, slot->next))
        return false;
    if (!s_is_boundary (sim, slot, slot->next) || !sim_percent (sim, slot->depth ? 25 : 60))
        return false;
    slot->waiting++;
    slot->has_exported = true;
    sim_client_do (sim, self, &(client_event_t){.op = OP_EXPORT, .tx = slot->tx}, index, 0, NULL);
    return true;
}

static void s_request (sim_t *sim, sim_client_t *self, uint32_t index, blob_t *ticket)
{
    sim_slot_t *slot = sim_client_slot (self, index);
    slot->state = SIM_SLOT_CALLING;
    slot->call = ++sim->statements;
    slot->call_start = slot->next;
    copy_text (slot->ticket, sizeof slot->ticket, (const char *) blob_data (ticket));
    sim_slot_t callee = {.state = SIM_SLOT_EXECUTING,
                         .gtrid = slot->gtrid,
                         .next = slot->next,
                         .depth = slot->depth + 1,
                         .has_independent_calls = slot->has_independent_calls,
                         .may_call = slot->depth + 1 < DEPTH_MAX,
                         .caller = {self, index, slot->generation, slot->call}};
    memcpy (callee.plan, slot->plan, sizeof callee.plan);
    while (++slot->next < slot->n_statements && s_can_be_called (sim, slot, slot->next))
        if (s_is_boundary (sim, slot, slot->next) && sim_percent (sim, 60))
            break;
    callee.n_statements = slot->next;

    /* Only the root's requests are doubled, so that all statements fit into the transaction's record. */
    for (int copies = slot->depth == 0 && s_goes_wrong (sim, 25) ? 2 : 1; copies > 0; copies--)
        s_post (sim, sim->clients[sim_below (sim, sim->n_clients)], ticket, &callee, s_on_request);
    uint64_t patience_us = (sim->calm ? 1 : sim_between (sim, 1, 4)) * SIM_S;
    sim_event_t *event = sim_after (sim, patience_us, &self->proc, self->proc.life, s_on_give_up);
    event->a = index;
    event->b = slot->call;
}

void sim_calls_completed (sim_t *sim, sim_client_t *self, const sim_pending_t *pending,
                          const completion_t *completion)
{
    sim_slot_t *slot = sim_client_slot (self, pending->slot);
    bool ok = completion->code == TXC_OK;
    switch (pending->op) {
    case OP_EXPORT:
        slot->failed |= !ok;
        if (slot->script.move == 'E')
            slot->lacks_receipt = ok;
        else if (ok)
            s_request (sim, self, pending->slot, completion->body);
        break;
    case OP_JOIN:
        if (!ok)
            slot->state = SIM_SLOT_OVER;
        break;
    case OP_RECEIPT:
        if (ok && slot->was_refused && !slot->own_commit &&
            !strstr ((const char *) blob_data (completion->body), "own COMMIT"))
            sim_violation (sim, "wrong-answer", "%s: the receipt hides that a COMMIT was refused",
                           self->proc.name);
        if (ok)
            s_respond (sim, slot, completion->body);
        sim_client_over (sim, self, pending->slot);
        return;
    case OP_RESPONSE:
        if (!slot->will_drop)
            break;
        s_drop (sim, self, pending->slot);
        return;
    case OP_DROP:
        slot->failed |= !ok;
        break;
    default:
        if (slot->will_drop && !ok) {
            s_drop (sim, self, pending->slot);
            return;
        }
        slot->failed |= slot->will_drop;
        s_reattached (sim, self, slot, completion->code);
    }
    sim_client_advance (sim, self, pending->slot);
}
