/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_restore.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim_agent.h"
#include "sim_check.h"
#include "sim_group.h"
#include "sim_kv.h"
#include "sim_reflog.h"
#include "sim_trace.h"

enum {
    SLOTS_MIN = 4, /* the oldest backup knows its cluster and the disks of all members */
    TRIES_MAX = 2000
};

/* The state of a transaction in the log before the log was restored. */
typedef struct s_fate {
    uint64_t last_slot;
    bool is_committed, is_rolled_back;
} s_fate_t;

typedef struct s_entry {
    sim_coordinator_t *replica;
    entry_t entry;
} s_entry_t;

/* The entries of all backups. */
typedef struct s_backup {
    sim_coordinator_t *replica; /* whose entries are being added */
    s_entry_t *entries;
    size_t n_entries;
} s_backup_t;

static s_fate_t s_fate (const sim_t *sim, const sim_tx_t *tx)
{
    return (s_fate_t){tx->last_slot, tx->logged == SIM_OUTCOME_COMMIT, sim_check_is_rolled_back (sim, tx)};
}

/* Clears everything that the harness has read from the log about this transaction. */
static void s_unlog (sim_tx_t *tx)
{
    tx->logged = SIM_OUTCOME_NONE;
    tx->logged_end = tx->logged_report = false;
    tx->last_slot = tx->ended_slot = tx->group_elected = tx->told_at = 0;
    tx->ended_age = tx->passed_age = tx->n_intended = tx->unseen = 0;
    tx->refused = TXC_OK;
    if (tx->gtrid.mode != MODE_3PC) /* its members know the list, too */
        tx->n_listed = 0;
}

static void s_note_loss (sim_t *sim, sim_tx_t *tx, const s_fate_t *before)
{
    s_fate_t now = s_fate (sim, tx);
    bool is_same = now.is_committed == before->is_committed && now.is_rolled_back == before->is_rolled_back;
    if (tx->limit || (is_same && now.last_slot == before->last_slot))
        return;
    sim_trace (sim, "group", "has lost what it knew of %s", sim_tx_name (tx));
    tx->limit = SIM_WAIVER_LOST_DECISION;
    SIM_EACH_BRANCH (branch, tx)
        tx->shown |= branch->was_listed && branch->marked && branch->committed && branch->rm->is_on_record;
}

static void s_add_entry (void *arg, const entry_t *entry)
{
    s_backup_t *backup = arg;
    if (entry->form == ENTRY_LEARNED)
        return; /* a majority of the backups has this value as accepted */
    backup->entries = mem_realloc (backup->entries, (backup->n_entries + 1) * sizeof *backup->entries);
    s_entry_t *copy = &backup->entries[backup->n_entries++];
    *copy = (s_entry_t){backup->replica, *entry};
    copy->entry.bytes = memcpy (mem_alloc (entry->size + 1u), entry->bytes, entry->size);
}

static void s_read (sim_t *sim, const s_backup_t *backup)
{
    for (size_t i = 0; i < backup->n_entries; i++) {
        const s_entry_t *item = &backup->entries[i];
        item->replica->opening = true;
        sim_group_durable (sim, item->replica, &item->entry);
        item->replica->opening = false;
    }
}

static void s_replace_disks (sim_t *sim, uint64_t at_us)
{
    s_backup_t backup = {0};
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        sim_coordinator_t *replica = backup.replica = sim->coordinators[i];
        sim_log_go_back (replica->log, at_us, s_add_entry, &backup);
        replica->proc.up = replica->checkpoint_wanted = false;
        replica->restored_life = replica->proc.life;
        replica->applied = 0;
        replica_destroy (&replica->core);
    }
    sim_group_destroy (&sim->group);
    sim->group = sim_group_new (sim->n_founders);
    sim_reflog_init (sim->reflog);
    if (sim->names)
        sim_kv_model_init (&sim->names->model);
    s_read (sim, &backup);
    for (size_t i = 0; i < backup.n_entries; i++)
        free (backup.entries[i].entry.bytes);
    free (backup.entries);
}

/* The harness can read the entries of a log only while it is open.  False: a replica is down. */
static bool s_open_logs (sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        sim_coordinator_start (sim, sim->coordinators[i]);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        if (!sim->coordinators[i]->proc.up)
            return false;
    return true;
}

static void s_restore (sim_t *sim, uint64_t at_us)
{
    if (!s_open_logs (sim))
        return;
    sim_count (sim, SIM_FAULT_RESTORED_BACKUP);
    sim_trace (sim, "group", "is restored from backups of the time %u us", (unsigned) at_us);
    sim->restored = true;
    s_fate_t *before = mem_calloc (sim->txs.count + 1, sizeof *before);
    size_t n = 0;
    SIM_EACH_TX (tx, sim) {
        before[n++] = s_fate (sim, tx);
        s_unlog (tx);
    }
    for (uint32_t i = 0; i < sim->n_rms; i++)
        sim->rms[i]->is_on_record = false;
    s_replace_disks (sim, at_us);
    for (uint32_t i = 0; i < sim->n_rms; i++)
        sim->rms[i]->barred = NULL; /* The lost part of the log may have moved a cursor past the record. */
    ASSERT (sim->txs.count == n);
    n = 0;
    SIM_EACH_TX (tx, sim)
        s_note_loss (sim, tx, &before[n++]);
    free (before);
}

/* Returns a committed branch of a transaction of which another branch is still prepared, or NULL. */
static const sim_branch_t *s_ahead (const sim_t *sim)
{
    SIM_EACH_TX (tx, sim) {
        const sim_branch_t *committed = NULL;
        bool has_prepared = false;
        SIM_EACH_BRANCH (branch, tx) {
            has_prepared |= sim_branch_state (branch) == SIM_BRANCH_PREPARED;
            if (branch->wrote && sim_branch_state (branch) == SIM_BRANCH_COMMITTED)
                committed = branch;
        }
        if (committed && has_prepared)
            return committed;
    }
    return NULL;
}

/* event->a counts down the tries to find the worst moment. */
static void s_on_hunt (sim_t *sim, sim_event_t *event)
{
    uint64_t last = sim->reflog->last_slot;
    if (sim->healed || sim->restored || last < SLOTS_MIN + 2)
        return;
    const sim_branch_t *ahead = s_ahead (sim);
    if (!ahead && event->a > 0) {
        sim_after (sim, 100 + sim_below (sim, 1000), NULL, 0, s_on_hunt)->a = event->a - 1;
        return;
    }
    /* Agents die, too.  So the order to commit is lost, or the database that shows the commit is not read. */
    for (uint32_t i = 0; ahead && i < sim->n_agents; i++)
        if (sim_percent (sim, 50))
            sim_agent_crash (sim, sim->agents[i], false);
    uint64_t lacks = sim_percent (sim, 50) ? sim_between (sim, 1, 2) : sim_between (sim, 1, last - SLOTS_MIN);
    s_restore (sim, sim_group_chosen_at (sim, last - lacks) + sim_below (sim, 100));
}

void sim_restore_soon (sim_t *sim)
{
    s_on_hunt (sim, &(sim_event_t){.a = sim_percent (sim, 70) ? TRIES_MAX : 0});
}

static void s_on_restore (sim_t *sim, sim_event_t *event)
{
    if (!sim->healed && !sim->restored)
        s_restore (sim, event->a);
}

void sim_restore_later (sim_t *sim, uint64_t delay_us)
{
    if (sim->reflog->last_slot >= SLOTS_MIN)
        sim_after (sim, delay_us, NULL, 0, s_on_restore)->a = sim->now;
}
