/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_kv_model.h"

#include <string.h>

#include "base/check.h"
#include "sim_reflog.h"

const char *const sim_entry_names[SIM_ENTRIES] = {"/a/0", "/a/1", "/b/0", "/b/1"};
const char *const sim_lock_names[SIM_LOCKS] = {"/a/0", "/lock"};

/* One record that is being applied. */
typedef struct step {
    sim_kv_model_t *model;
    sim_t *sim;
    const rec_t *record;
    uint64_t position;
} step_t;

void sim_kv_model_init (sim_kv_model_t *self)
{
    self->last = 1;
    self->n_moments = 1;
    self->n_requests = self->n_users = 0;
    self->moments[0] = (sim_moment_t){0};
}

uint32_t sim_kv_index (const char *const *names, uint32_t n, const char *name)
{
    uint32_t i = 0;
    while (i < n && strcmp (names[i], name) != 0)
        i++;
    return i;
}

uint64_t sim_kv_value (const kv_item_t *item)
{
    uint64_t value = 0;
    if (item->size == sizeof value)
        memcpy (&value, item->data, sizeof value);
    return value;
}

static uint64_t s_next (const step_t *step)
{
    return step->model->last = step->position > step->model->last ? step->position : step->model->last + 1;
}

static sim_user_t *s_user (sim_kv_model_t *self, uint64_t session, bool add)
{
    for (uint32_t i = 0; i < self->n_users; i++)
        if (self->users[i].session == session)
            return &self->users[i];
    if (!add)
        return NULL;
    self->users[self->n_users] = (sim_user_t){.session = session};
    return &self->users[self->n_users++];
}

static sim_asked_t *s_request (sim_kv_model_t *self, uint64_t session, uint64_t number)
{
    for (uint32_t i = 0; i < self->n_requests; i++)
        if (self->requests[i].session == session && self->requests[i].number == number)
            return &self->requests[i];
    return NULL;
}

static sim_asked_t *s_request_add (sim_kv_model_t *self, uint64_t session, uint64_t number)
{
    ASSERT (self->n_requests < SIM_REQUESTS_MAX);
    self->requests[self->n_requests] = (sim_asked_t){.session = session, .number = number};
    return &self->requests[self->n_requests++];
}

const sim_asked_t *sim_kv_model_request (const sim_kv_model_t *self, uint64_t value)
{
    for (uint32_t i = 0; i < self->n_requests; i++)
        if (self->requests[i].value == value)
            return &self->requests[i];
    return NULL;
}

static bool s_has_room (const step_t *step, uint32_t more)
{
    const sim_kv_model_t *self = step->model;
    uint32_t used = more;
    for (uint32_t i = 0; i < SIM_ENTRIES; i++)
        used += self->moments[self->n_moments - 1].entries[i].value != 0;
    for (uint32_t i = 0; i < self->n_requests; i++)
        used += self->requests[i].queued;
    return more == 0 || used <= step->record->max_kv;
}

/* --- locks ------------------------------------------------------------------------ */

static bool s_is_fenced (const sim_t *sim, const sim_asked_t *acquisition)
{
    LIST_EACH ((list_t *) &sim->tx_list, link) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        if (tx->guard && tx->guard == acquisition->version && tx->logged == SIM_OUTCOME_COMMIT &&
            (!tx->logged_end || tx->unseen))
            return !acquisition->broken;
    }
    return false;
}

/* Takes an acquisition that is over out of its queue, and grants the lock to those whose turn it is. */
static void s_settle (const step_t *step, sim_asked_t *over)
{
    if (!over->queued || !over->released || s_is_fenced (step->sim, over))
        return;
    over->queued = false;
    bool any = false, all_shared = true;
    for (uint32_t i = 0; i < step->model->n_requests; i++) {
        sim_asked_t *one = &step->model->requests[i];
        if (!one->queued || one->lock != over->lock)
            continue;
        all_shared &= one->shared;
        if (!one->version && (!any || all_shared))
            one->version = s_next (step);
        any = true;
    }
}

static int s_lock (const step_t *step, sim_asked_t *request, const kv_item_t *item)
{
    bool is_free = true;
    request->lock = sim_kv_index (sim_lock_names, SIM_LOCKS, item->name);
    request->shared = item->kind == KV_ITEM_LOCK_SHARED;
    for (const sim_asked_t *one = step->model->requests; one < request; one++)
        is_free &= !one->queued || one->lock != request->lock || (one->shared && request->shared);
    if (!is_free && !item->number)
        return TXC_ELOCKED;
    if (!s_has_room (step, 1))
        return TXC_ELIMIT;
    request->queued = true;
    request->version = is_free ? s_next (step) : 0;
    return TXC_OK;
}

static void s_unlock (const step_t *step, uint64_t number)
{
    sim_asked_t *lock = s_request (step->model, step->record->session, number);
    if (!lock) /* The unlock has overtaken the request for the lock. */
        lock = s_request_add (step->model, step->record->session, number);
    lock->released = true;
    s_settle (step, lock);
}

/* Its latest request first. */
static void s_lapse (const step_t *step)
{
    sim_user_t *user = s_user (step->model, step->record->session, false);
    for (sim_asked_t *latest = NULL; user; latest = NULL) {
        user->lapsed = true;
        for (sim_asked_t *one = step->model->requests; one < step->model->requests + step->model->n_requests;
             one++)
            if (one->session == user->session && one->queued && !one->released &&
                (!latest || one->number > latest->number))
                latest = one;
        if (!latest)
            return;
        s_unlock (step, latest->number);
    }
}

static sim_asked_t *s_acquisition (sim_kv_model_t *self, uint64_t sequencer)
{
    for (uint32_t i = 0; sequencer && i < self->n_requests; i++)
        if (self->requests[i].queued && self->requests[i].version == sequencer)
            return &self->requests[i];
    return NULL;
}

static void s_break (const step_t *step, const char *name)
{
    for (uint32_t i = 0; i < step->model->n_requests; i++) {
        sim_asked_t *one = &step->model->requests[i];
        if (one->queued && one->released && strcmp (sim_lock_names[one->lock], name) == 0) {
            one->broken = true;
            s_settle (step, one);
        }
    }
}

/* --- entries ------------------------------------------------------------------------ */

static int s_check (const step_t *step, const sim_moment_t *now)
{
    kv_items_t items = {step->record->items, step->record->n_items};
    int code = TXC_OK;
    for (kv_item_t item; kv_items_next (&items, &item);) {
        if (item.kind == KV_ITEM_GUARD) {
            const sim_asked_t *holder = s_acquisition (step->model, item.number);
            if (!holder || holder->released || strcmp (sim_lock_names[holder->lock], item.name) != 0)
                return TXC_ELOST;
            continue;
        }
        const sim_entry_t *entry = &now->entries[sim_kv_index (sim_entry_names, SIM_ENTRIES, item.name)];
        if (item.number != VERSION_ANY && item.number != (entry->value ? entry->version : 0))
            code = TXC_ECONFLICT;
    }
    return code;
}

/* session 0: the leader's own deletions, each with its own condition. */
static int s_change (const step_t *step, uint64_t session)
{
    sim_kv_model_t *self = step->model;
    const sim_moment_t *now = &self->moments[self->n_moments - 1];
    sim_moment_t next = *now;
    uint32_t changed = 0, created = 0;
    bool ephemeral = false;
    int code = session ? s_check (step, now) : TXC_OK;
    kv_items_t items = {step->record->items, step->record->n_items};
    for (kv_item_t item; code == TXC_OK && kv_items_next (&items, &item);) {
        uint32_t i = sim_kv_index (sim_entry_names, SIM_ENTRIES, item.name);
        if (item.kind == KV_ITEM_BREAK)
            s_break (step, item.name);
        if (!kv_item_changes_entry (&item) || (item.kind == KV_ITEM_DELETE && !next.entries[i].value) ||
            (!session && next.entries[i].version != item.number))
            continue;
        created += item.kind != KV_ITEM_DELETE && !now->entries[i].value;
        ephemeral |= item.kind == KV_ITEM_EPHEMERAL;
        changed |= 1u << i;
        next.entries[i] = (sim_entry_t){.value = item.kind == KV_ITEM_DELETE ? 0 : sim_kv_value (&item),
                                        .session = item.kind == KV_ITEM_EPHEMERAL ? session : 0};
    }
    if (code != TXC_OK || !changed)
        return code;
    if (!s_has_room (step, created))
        return TXC_ELIMIT;
    if (ephemeral && s_user (self, session, true)->lapsed)
        return TXC_ESESSION;
    next.version = s_next (step);
    next.at = step->sim->now;
    for (uint32_t i = 0; i < SIM_ENTRIES; i++)
        if (changed >> i & 1)
            next.entries[i].version = next.version;
    ASSERT (self->n_moments < SIM_REQUESTS_MAX);
    self->moments[self->n_moments++] = next;
    return TXC_OK;
}

/* --- records ------------------------------------------------------------------------ */

static void s_apply_request (const step_t *step)
{
    sim_kv_model_t *self = step->model;
    const rec_t *record = step->record;
    kv_item_t item;
    if (sim_reflog_session (step->sim->reflog, record->session) != SIM_REF_OPEN ||
        !kv_items_next (&(kv_items_t){record->items, record->n_items}, &item))
        return;
    sim_user_t *user = s_user (self, record->session, true);
    if (user->lapsed || record->kv.number < user->low || s_request (self, record->session, record->kv.number))
        return;
    user->low = record->kv.low > user->low ? record->kv.low : user->low;
    sim_asked_t *request = s_request_add (self, record->session, record->kv.number);
    const sim_entry_t *entries = self->moments[self->n_moments - 1].entries;
    request->value = sim_kv_value (&item);
    if (item.kind == KV_ITEM_UNLOCK)
        s_unlock (step, item.number);
    else if (item.kind == KV_ITEM_LOCK || item.kind == KV_ITEM_LOCK_SHARED)
        request->code = s_lock (step, request, &item);
    else if (item.kind == KV_ITEM_DELETE &&
             !entries[sim_kv_index (sim_entry_names, SIM_ENTRIES, item.name)].value)
        request->code = TXC_ENOENTRY;
    else if (item.kind != KV_ITEM_CACHE && (request->code = s_change (step, record->session)) == TXC_OK)
        request->version = self->last;
    request->moment = self->n_moments - 1;
}

/* An operator has answered for a branch, or its agent has after him. */
static void s_heuristic (sim_tx_t *tx, const rec_t *record)
{
    for (uint32_t i = 0; i < tx->n_listed; i++)
        if (tx->listed[i] == record->token)
            tx->unseen = record->heuristic.unseen ? tx->unseen | 1u << i : tx->unseen & ~(1u << i);
}

static step_t s_step (sim_kv_model_t *self, sim_t *sim, uint64_t slot, const rec_t *record)
{
    return (step_t){self, sim, record, (record->epoch.round << 28) + slot};
}

void sim_kv_model_add (sim_kv_model_t *self, sim_t *sim, uint64_t slot, const rec_t *record, sim_tx_t *tx)
{
    step_t step = s_step (self, sim, slot, record);
    if (record->type == REC_HEURISTIC)
        s_heuristic (tx, record);
    sim_asked_t *guard = tx ? s_acquisition (self, tx->guard) : NULL;
    if (guard)
        s_settle (&step, guard);
    else if (record->type == REC_KV && record->session)
        s_apply_request (&step);
    else if (record->type == REC_KV)
        s_change (&step, 0);
    else if (record->type == REC_LAPSE || record->type == REC_SESSION_CLOSE)
        s_lapse (&step);
    else if (record->type == REC_LOSS)
        s_next (&step); /* the version below which watches must begin again */
}

int sim_kv_model_commit (sim_kv_model_t *self, sim_t *sim, uint64_t slot, const rec_t *record, sim_tx_t *tx)
{
    step_t step = s_step (self, sim, slot, record);
    int code = s_change (&step, tx->gtrid.session);
    tx->moment = self->n_moments - 1;
    return code;
}

bool sim_kv_model_is_at_rest (const sim_kv_model_t *self)
{
    for (uint32_t i = 0; i < self->n_requests; i++)
        if (self->requests[i].queued)
            return false;
    for (uint32_t i = 0; i < self->n_users; i++)
        for (uint32_t k = 0; k < SIM_ENTRIES && self->users[i].lapsed; k++)
            if (self->moments[self->n_moments - 1].entries[k].session == self->users[i].session)
                return false;
    return true;
}
