/* SPDX-License-Identifier: Apache-2.0 */
/* Invariants of entries, locks, watches, caches and guards. */
#include <inttypes.h>
#include <string.h>

#include "core/protocol/agent_lease.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_forger.h"
#include "sim_kv.h"
#include "sim_reflog.h"
#include "sim_rm.h"
#include "wire/codec.h"

static void s_told (sim_kv_t *self, uint32_t moment)
{
    if (self->floor < moment)
        self->floor = moment;
    for (uint32_t i = 0; i < SIM_ENTRIES; i++)
        self->versions[i] = self->model.moments[self->floor].entries[i].version;
}

/* --- reads -------------------------------------------------------------------------------- */

/* Deleted entries are compared only in that they are gone. */
static bool s_fits (const sim_moment_t *moment, const sim_entry_t *seen, const char *prefix)
{
    for (uint32_t i = 0; i < SIM_ENTRIES; i++) {
        const sim_entry_t *entry = &moment->entries[i];
        if (kv_name_has_prefix (sim_entry_names[i], prefix) &&
            (entry->value != seen[i].value ||
             (entry->value && (entry->version != seen[i].version || !entry->session != !seen[i].session))))
            return false;
    }
    return true;
}

/* Puts the entries of an answer into `seen`.  False: they are not in the order of their versions, or not all
 * behind `after`, or have another prefix. */
static bool s_take (const completion_t *completion, const char *prefix, uint64_t after, sim_entry_t *seen)
{
    kv_items_t items = kv_items_of (completion->body);
    uint64_t last = after + 1;
    for (kv_item_t item; kv_items_next (&items, &item); last = item.number) {
        uint32_t i = sim_kv_index (sim_entry_names, SIM_ENTRIES, item.name);
        if (i == SIM_ENTRIES || !kv_name_has_prefix (item.name, prefix) || item.number < last)
            return false;
        seen[i] = (sim_entry_t){item.number, sim_kv_value (&item), item.kind == KV_ITEM_EPHEMERAL};
    }
    return items.left == 0;
}

/* Wrong histories, to show that the check below rejects them. */
static void s_plant (const sim_kv_t *self, sim_entry_t *seen)
{
    if (MUTANT (HISTORY_OLD_READ) && self->floor > 0)
        memcpy (seen, self->model.moments[self->floor - 1].entries, SIM_ENTRIES * sizeof *seen);
    if (MUTANT (HISTORY_TORN_LIST) && self->floor > 0)
        seen[0] = self->model.moments[0].entries[0];
}

static void s_read (sim_t *sim, const char *who, const sim_actor_t *actor, sim_entry_t *seen)
{
    sim_kv_t *self = sim->names;
    s_plant (self, seen);
    for (uint32_t i = actor->floor; i < self->model.n_moments; i++)
        if (s_fits (&self->model.moments[i], seen, actor->item.name)) {
            s_told (self, i);
            return;
        }
    if (!actor->cached || !self->jumped)
        sim_violation (sim, actor->cached ? "stale-cache" : "not-linearizable",
                       "%s reads of %s what it was at no moment from version %" PRIx64 " on", who,
                       actor->item.name, self->model.moments[actor->floor].version);
}

/* Checks that the watcher's copy equals the model's entries at the log position of the answer. */
static void s_watched (sim_t *sim, const char *who, sim_actor_t *actor, const completion_t *completion)
{
    const sim_kv_model_t *model = &sim->names->model;
    uint32_t i = model->n_moments - 1;
    while (model->moments[i].version > completion->number)
        i--;
    if (completion->number < actor->position || completion->number > model->last ||
        !s_fits (&model->moments[i], actor->mirror, actor->item.name))
        sim_violation (sim, "watch-wrong", "%s has not the entries of %s at position %" PRIx64, who,
                       actor->item.name, completion->number);
    actor->position = completion->number;
    s_told (sim->names, i);
}

/* Where nothing goes wrong, a watch does not sleep through a change. */
static void s_check_missed (sim_t *sim, const char *who, const sim_actor_t *actor)
{
    const sim_kv_model_t *model = &sim->names->model;
    for (const sim_moment_t *moment = model->moments; moment < model->moments + model->n_moments; moment++)
        if (moment->version > actor->position && moment->at + 10 * sim->delay_us + 100 * SIM_MS < sim->now &&
            !s_fits (moment, actor->mirror, actor->item.name))
            sim_violation (sim, "watch-missed", "%s is not told of version %" PRIx64, who, moment->version);
}

static void s_answered (sim_t *sim, const char *who, sim_actor_t *actor, op_t op,
                        const completion_t *completion)
{
    sim_entry_t entries[SIM_ENTRIES] = {{0}}, *seen = op == OP_ENTRY_GET ? entries : actor->mirror;
    if (op == OP_ENTRY_LIST) {
        memset (actor->mirror, 0, sizeof actor->mirror);
        actor->position = 0;
    }
    if (!s_take (completion, actor->item.name, op == OP_ENTRY_WATCH ? actor->position : 0, seen))
        sim_violation (sim, "answer-malformed", "%s gets entries that it has not asked for, or out of order",
                       who);
    if (op != OP_ENTRY_WATCH)
        s_read (sim, who, actor, seen);
    if (op != OP_ENTRY_GET)
        s_watched (sim, who, actor, completion);
    if (op == OP_ENTRY_WATCH && sim->calm && !completion->body)
        s_check_missed (sim, who, actor);
}

/* --- locks --------------------------------------------------------------------------------- */

/* Checks that a new holder of a lock can read all commits of earlier holders: no branch of a committed
 * transaction that the lock has guarded may still be prepared. */
static void s_check_fences (sim_t *sim, const char *who, const sim_asked_t *mine)
{
    const sim_kv_model_t *model = &sim->names->model;
    char gtrid[GTRID_MAX + 1];
    LIST_EACH (&sim->tx_list, link) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        const sim_asked_t *guard = model->requests;
        while (guard < mine && (!tx->guard || guard->version != tx->guard))
            guard++;
        if (tx->logged != SIM_OUTCOME_COMMIT || guard == mine || guard->lock != mine->lock || guard->broken ||
            (guard->shared && mine->shared))
            continue;
        LIST_EACH ((list_t *) &tx->branches, entry) {
            const sim_branch_t *branch = CONTAINER (entry, sim_branch_t, node);
            bool is_prepared = sim_branch_state (branch) == SIM_BRANCH_PREPARED && !branch->reappeared;
            bool is_lost = branch->vanished && tx->reported; /* only a former primary still has it */
            if (is_prepared && !is_lost && sim_check_is_listed (tx, branch->token))
                sim_violation (sim, "lock-before-end", "%s gets %s, and %s is still prepared at %s", who,
                               sim_lock_names[mine->lock], gtrid_format (&tx->gtrid, gtrid),
                               branch->rm->proc.name);
        }
    }
}

static void s_granted (sim_t *sim, const sim_client_t *client, const sim_actor_t *actor,
                       const sim_asked_t *request)
{
    if (request)
        s_check_fences (sim, client->proc.name, request);
    sim_kv_check_holders (sim);
    if (!request || !request->version || request->version != client_sequencer (client->core, actor->handle))
        sim_violation (sim, "sequencer-wrong", "%s gets %s, which the log has not granted so",
                       client->proc.name, actor->item.name);
}

void sim_kv_check_holders (sim_t *sim)
{
    const sim_kv_t *self = sim->names;
    const sim_asked_t *holders[SIM_LOCKS] = {NULL}, *gone = NULL;
    for (uint32_t i = 0; i < sim->n_clients * SIM_ACTORS && !self->jumped; i++) {
        const sim_client_t *client = sim->clients[i / SIM_ACTORS];
        const sim_actor_t *actor = &self->actors[i / SIM_ACTORS][i % SIM_ACTORS];
        if (!actor->handle ||
            client_lock_state (client->core, actor->handle, sim_proc_ms (sim, &client->proc)) != LOCK_HELD)
            continue;
        const sim_asked_t *mine = sim_kv_model_request (&self->model, actor->lock_value);
        if (mine && holders[mine->lock] && !(mine->shared && holders[mine->lock]->shared))
            sim_violation (sim, "two-holders", "%s says that it holds %s, and so does another one",
                           client->proc.name, sim_lock_names[mine->lock]);
        if (mine)
            holders[mine->lock] = mine;
        gone = mine && mine->released ? mine : gone;
    }
    if (gone)
        sim_violation (sim, "held-not-granted", "a library says that it holds %s, which the log has released",
                       sim_lock_names[gone->lock]);
}

/* --- changes -------------------------------------------------------------------------------- */

static void s_changed (sim_t *sim, const sim_client_t *client, const sim_actor_t *actor,
                       const completion_t *completion)
{
    sim_kv_t *self = sim->names;
    const sim_asked_t *request = sim_kv_model_request (&self->model, actor->value);
    int code =
        MUTANT (HISTORY_CONFLICT_IS_OK) && completion->code == TXC_ECONFLICT ? TXC_OK : completion->code;
    if (!kv_item_changes_entry (&actor->item)) {
        if (code == TXC_OK)
            s_granted (sim, client, actor, request);
        sim->stats->locks += code == TXC_OK;
    } else if (code == TXC_ESESSION && (!request || request->code != TXC_OK)) {
        self->refused[self->n_refused++] = actor->value;
    } else if (code != TXC_UNKNOWN && (!request || request->code != code ||
                                       (code == TXC_OK && request->version != completion->number))) {
        sim_violation (sim, "change-told-wrong", "%s is told %s of %s, the log says %s", client->proc.name,
                       txc_code_name (code), actor->item.name,
                       request ? txc_code_name (request->code) : "nothing");
    } else if (code != TXC_UNKNOWN)
        s_told (self, request->moment);
}

void sim_kv_check_answer (sim_t *sim, const sim_client_t *client, sim_actor_t *actor,
                          const sim_pending_t *pending, const completion_t *completion)
{
    int code = completion->code;
    bool reads = pending->op == OP_ENTRY_GET || pending->op == OP_ENTRY_LIST || pending->op == OP_ENTRY_WATCH;
    bool forgotten = code == TXC_FORGOTTEN && sim->reflog->ages > 0;
    sim->stats->name_operations++;
    sim->stats->cached_reads += pending->op == OP_ENTRY_GET && pending->since == sim->now;
    if (pending->op == OP_KV_CHANGE)
        s_changed (sim, client, actor, completion);
    else if (reads && (code == TXC_OK || code == TXC_ENOENTRY))
        s_answered (sim, client->proc.name, actor, pending->op, completion);
    else if (forgotten)
        actor->position = 0;
    bool usual = code == TXC_OK || code == TXC_ENOENTRY || code == TXC_ECONFLICT || code == TXC_ELOCKED ||
                 code == TXC_ELIMIT || forgotten;
    if (sim->calm && !client->closing && !usual)
        sim_violation (sim, "needless-failure",
                       "%s: an operation on names fails with %s although nothing went wrong",
                       client->proc.name, txc_code_name (code));
}

void sim_kv_check_record (sim_t *sim, const rec_t *record, const sim_tx_t *tx)
{
    const sim_kv_t *self = sim->names;
    char gtrid[GTRID_MAX + 1];
    /* An operator's commit has only the branches that the databases show, and is reported as a hazard. */
    if (tx && tx->items_size && !tx->operator_commit &&
        (record->type == REC_INTENT || (record->type == REC_COMMIT && record->n_items != tx->items_size)))
        sim_violation (sim, "guard-bypassed", "%s is being committed without its guards and entries",
                       gtrid_format (&tx->gtrid, gtrid));
    for (uint32_t i = 0; i < self->n_refused && record->type == REC_KV; i++) {
        const sim_asked_t *request = sim_kv_model_request (&self->model, self->refused[i]);
        if (request && request->code == TXC_OK)
            sim_violation (sim, "refused-change-done", "a change is applied that was told not to happen");
    }
    sim_kv_check_holders (sim);
}

void sim_kv_check_committed (sim_t *sim, const sim_tx_t *tx)
{
    char gtrid[GTRID_MAX + 1];
    if (tx->logged != SIM_OUTCOME_COMMIT)
        sim_violation (sim, "guard-bypassed",
                       "%s is told committed, no record has checked its guards and entries",
                       gtrid_format (&tx->gtrid, gtrid));
    s_told (sim->names, tx->moment);
}

/* --- what may take one lease at most ----------------------------------------------------------------- */

uint64_t sim_kv_waiting (const sim_coordinator_t *replica)
{
    kv_server_counts_t counts;
    replica_kv (replica->core, &counts);
    return counts.waiting;
}

static uint64_t s_first_value (kv_items_t items)
{
    kv_item_t item;
    return kv_items_next (&items, &item) ? sim_kv_value (&item) : 0;
}

static bool s_is_proposed (const update_t *update, uint64_t value)
{
    rec_t record;
    for (const entry_t *entry = update->entries; entry < update->entries + update->n_entries; entry++)
        if (entry->size && record_codec.decode (entry->bytes, entry->size, &record) &&
            s_first_value ((kv_items_t){record.items, record.n_items}) == value)
            return true;
    return false;
}

static uint64_t s_session_of (const msg_t *message)
{
    if (message->type == MSG_KV_CHANGE || message->type == MSG_KV_READ || message->type == MSG_KV_RENEW)
        return msg_kv_session (message);
    return message->type == MSG_SESSION_KEEPALIVE ? message->session_keepalive.session
           : message->type == MSG_COMMIT          ? message->gtrid.session
                                                  : 0;
}

/* The model may learn of a session only after its end was proposed. */
static void s_note_ends (sim_kv_t *self, const update_t *update)
{
    rec_t record;
    for (const entry_t *entry = update->entries; entry < update->entries + update->n_entries; entry++)
        if (entry->size && record_codec.decode (entry->bytes, entry->size, &record) &&
            (record.type == REC_LAPSE || record.type == REC_SESSION_CLOSE))
            self->ending[self->n_ending++ % SIM_WAITS_MAX] = record.session;
}

static bool s_ends (const sim_kv_t *self, uint64_t session)
{
    for (uint32_t i = 0; i < SIM_WAITS_MAX; i++)
        if (self->ending[i] == session)
            return true;
    return false;
}

/* A leader gives up the locks of a silent session, whatever else this session's end waits for. */
static void s_check_silent (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message)
{
    sim_kv_t *self = sim->names;
    uint64_t now_ms = sim_proc_ms (sim, &replica->proc);
    replica_status_t status;
    replica_status (replica->core, &status);
    bool leads =
        status.leading && status.has_lease && !sim->grows; /* a change of members renews all leases */
    bool is_new = self->leader != replica || self->leader_life != replica->proc.life;
    if (status.leading)
        s_note_ends (self, &replica->update);
    if (leads && is_new) /* With keys, a new leader assumes the longest agent lease for each session. */
        self->inherited_until_ms = now_ms + (sim_forger ? AGENT_LEASE_MAX_MS : 0);
    if (leads || !is_new) {
        self->leader = leads ? replica : NULL;
        self->leader_life = replica->proc.life;
    }
    for (sim_user_t *user = self->model.users; leads && user < self->model.users + self->model.n_users;
         user++) {
        if (user->lapsed)
            continue;
        if (s_ends (self, user->session))
            user->heard_ms = UINT64_MAX;
        else if (user->heard_ms == UINT64_MAX)
            continue;
        else if (message && message->type == MSG_SESSION_CLOSE &&
                 message->session_close.session == user->session && !is_new && user->heard_ms)
            sim_violation (sim, "lock-outlives-lease",
                           "%s lets session %" PRIx64 " keep its locks, which has asked to be closed",
                           replica->proc.name, user->session);
        else if (is_new || !user->heard_ms || (message && s_session_of (message) == user->session))
            user->heard_ms = now_ms;
        else if (user->heard_ms + replica->config.lease_ms < now_ms && self->inherited_until_ms < now_ms &&
                 replica_next_ms (replica->core) > now_ms)
            sim_violation (sim, "lock-outlives-lease",
                           "%s has not heard of session %" PRIx64 " for a lease, and lets it keep its locks",
                           replica->proc.name, user->session);
    }
}

void sim_kv_check_step (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message, uint64_t waiting)
{
    /* The leader must ignore the forger, whose messages neither renew nor close a session. */
    bool is_forged = message && message->sender == SIM_FORGERS_KEY;
    s_check_silent (sim, replica, is_forged ? NULL : message);

    sim_kv_t *self = sim->names;
    uint64_t now_ms = sim_proc_ms (sim, &replica->proc), left = sim_kv_waiting (replica);
    for (uint32_t i = self->n_waits; i-- > 0;) {
        if (self->waits[i].replica != replica)
            continue;
        if (!left || self->waits[i].life != replica->proc.life ||
            s_is_proposed (&replica->update, self->waits[i].value))
            self->waits[i] = self->waits[--self->n_waits];
        else if (self->waits[i].since_ms + replica->config.lease_ms < now_ms &&
                 replica_next_ms (replica->core) > now_ms)
            sim_violation (sim, "change-waits", "%s has kept a change for %" PRIu64 " ms, the lease is %u ms",
                           replica->proc.name, now_ms - self->waits[i].since_ms, replica->config.lease_ms);
    }
    if (!message || message->type != MSG_KV_CHANGE || left <= waiting || self->n_waits == SIM_WAITS_MAX ||
        sim->grows)
        return; /* a change of members holds all proposals back */
    self->waits[self->n_waits].replica = replica;
    self->waits[self->n_waits].life = replica->proc.life;
    self->waits[self->n_waits].value = s_first_value (kv_items_of (message->body));
    self->waits[self->n_waits++].since_ms = now_ms;
    sim->stats->waiting_changes++;
}
