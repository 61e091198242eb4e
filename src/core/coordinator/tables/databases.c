/* SPDX-License-Identifier: Apache-2.0 */
/*
 * databases.c - chooses the agent of each database, and notices two writable copies.
 *
 * The leader keeps its chosen agent while this agent holds a lock and is heard, and otherwise takes a
 * standby that holds one.  An agent that reaches its database, but not the leader, would keep its lock for
 * ever.  So the leader orders one standby to end the holder's database session.  Without a leader nobody
 * gives this order, so the holder can still end three-phase commits.
 *
 * After a Copy record, the next sweep moves the cursor of the served copy past this record.  Its standbys
 * and later backups inherit that cursor, so a failover to them needs no consent, while a copy with an
 * older cursor does.  Without markers there is no cursor, and only the agent that had reached the other
 * copy is refused.
 */
#include "core/coordinator/tables/databases.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/version.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/agents.h"

enum { REPLACE_AGENT_MS = 2000 /* a standby replaces an agent that is silent for this long */ };

struct databases {
    replica_context_t *context;
    const state_t *state;
    const agents_t *agents;
    snapshots_t *snapshots;

    database_check_t *checks; /* by the number of the resource manager, from 1 */
    uint32_t n_checks;
    uint64_t choice_slot; /* of the latest Agent or Copy record that this leader has proposed */
};

databases_t *databases_new (replica_context_t *context, const agents_t *agents, snapshots_t *snapshots)
{
    databases_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    self->agents = agents;
    self->snapshots = snapshots;
    return self;
}

void databases_destroy (databases_t **self_p)
{
    databases_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    free (self->checks);
    free (self);
}

const database_check_t *databases_known (const databases_t *self, const state_rm_t *rm)
{
    static const database_check_t unchecked;
    return rm && rm->number <= self->n_checks ? &self->checks[rm->number - 1] : &unchecked;
}

bool databases_shows_commit (const databases_t *self, const branch_ref_t *branch)
{
    const database_check_t *database = databases_known (self, state_rm (self->state, branch->rm));
    for (uint32_t i = 0; database->check == CHECK_FAILED_MARKER && i < database->n_unexplained; i++)
        if (database->unexplained_tokens[i] == branch->token)
            return true;
    return false;
}

database_check_t *databases_for_sweep (databases_t *self, const state_rm_t *rm)
{
    if (rm->number > self->n_checks) {
        self->checks = mem_realloc (self->checks, rm->number * sizeof *self->checks);
        memset (self->checks + self->n_checks, 0, (rm->number - self->n_checks) * sizeof *self->checks);
        self->n_checks = rm->number;
    }
    return &self->checks[rm->number - 1];
}

/* Returns the slot of the latest cursor that is known: from the agent, or else from the log. */
static uint64_t s_swept_slot (const databases_t *self, const state_rm_t *rm)
{
    const database_check_t *database = databases_known (self, rm);
    return database->lock ? database->swept_slot : history_rm (&self->state->history, rm->number)->swept_slot;
}

/* True if the agent holds a lock on the database that is on record. */
static bool s_holds (const databases_t *self, const known_agent_t *agent, const char *rm)
{
    const rm_entry_t *offer = agents_offer (agent, rm);
    return offer && offer->lock && !agents_needs_consent (self->agents, agent, offer, NULL);
}

/* True if the chosen agent holds its lock and is alive, or if this leader is too new to know otherwise. */
static bool s_is_taken (const databases_t *self, const state_rm_t *rm)
{
    const known_agent_t *chosen = agents_find (self->agents, rm->agent);
    bool is_heard = chosen && chosen->heard_ms >= self->context->lead_ms;
    if (!is_heard)
        return self->context->now_ms < self->context->lead_ms + REPLACE_AGENT_MS;
    return s_holds (self, chosen, rm->rm) && self->context->now_ms < chosen->heard_ms + REPLACE_AGENT_MS;
}

static void s_propose_agent (databases_t *self, const char *rm, const char *agent, uint64_t database,
                             bool consent)
{
    rec_t *record = context_record (self->context, REC_AGENT);
    copy_text (record->rm, sizeof record->rm, rm);
    copy_text (record->agent.name, sizeof record->agent.name, agent);
    record->agent.database = database;
    record->agent.consent = consent;
    self->choice_slot = context_propose (self->context, record, true);
}

/* True if this agent should now be chosen for the resource manager that it offers. */
static bool s_should_choose (const databases_t *self, const known_agent_t *agent, const rm_entry_t *offer)
{
    const state_rm_t *rm = state_rm (self->state, offer->rm);
    if (!offer->up || !offer->database)
        return false;

    if (!rm)
        return self->state->n_rms < STATE_RMS_MAX;
    if (strcmp (rm->agent, agent->name) == 0 || !s_holds (self, agent, rm->rm))
        return false;
    return !rm->agent[0] || !s_is_taken (self, rm);
}

void databases_consider (databases_t *self, const known_agent_t *agent)
{
    for (uint32_t i = 0; i < agent->n_rms; i++) {
        const state_rm_t *rm = state_rm (self->state, agent->rms[i].rm);
        if (rm && s_holds (self, agent, rm->rm))
            databases_for_sweep (self, rm)->held_ms = self->context->now_ms;
    }

    /* s_should_choose sees only applied Agent records, so the previous one must be applied first.  The
     * agent's next heartbeat repeats this call. */
    if (self->state->applied_slot < self->choice_slot || !agents_is_ours (self->agents, agent))
        return;
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (s_should_choose (self, agent, &agent->rms[i]))
            s_propose_agent (self, agent->rms[i].rm, agent->name, agent->rms[i].database, false);
}

/* Proposes to serve only the copy that has this lock.  rival is the agent of the other copy, or "" if an
 * operator has chosen. */
static void s_propose_copy (databases_t *self, const char *rm, uint64_t lock, const char *rival)
{
    rec_t *record = context_record (self->context, REC_COPY);
    copy_text (record->rm, sizeof record->rm, rm);
    copy_text (record->copy.name, sizeof record->copy.name, rival);
    record->copy.lock = lock;
    self->choice_slot = context_propose (self->context, record, true);
}

/* Heartbeats alone prove nothing, because each of them can be old.  But if each agent still held its lock
 * after it had heard of the other one, there was a moment when both were held. */
uint64_t databases_compare_locks (databases_t *self, const known_agent_t *agent, const rm_entry_t *offer,
                                  uint64_t outlived)
{
    const state_rm_t *rm = state_rm (self->state, offer->rm);
    const known_agent_t *chosen = rm ? agents_find (self->agents, rm->agent) : NULL;
    if (!chosen || offer->database != rm->database || !s_holds (self, chosen, rm->rm))
        return 0;
    if (state_damage_has_copy (self->state, rm))
        return 0; /* If the other copy is still writable after the acknowledgement, it is found again. */

    database_check_t *database = databases_for_sweep (self, rm);
    const known_agent_t *rival =
        database->rival_lock ? agents_holder (self->agents, rm->rm, database->rival_lock) : NULL;
    if (rival == chosen || (rival && agents_silent_ms (self->agents, rival)))
        rival = NULL;

    if (agent != chosen) {
        if (rival && rival != agent)
            return 0; /* One rival is examined at a time. */
        database->rival_lock = offer->lock;
        database->rival_outlived = outlived;
        return agents_offer (chosen, rm->rm)->lock;
    }

    if (!rival)
        return 0;
    bool is_proven = outlived == database->rival_lock && database->rival_outlived == offer->lock;
    if (is_proven && self->state->applied_slot >= self->choice_slot)
        s_propose_copy (self, rm->rm, offer->lock, rival->name);
    return database->rival_lock;
}

bool databases_is_vacant (const databases_t *self, const char *rm)
{
    AGENTS_EACH (self->agents, agent)
        if (!agents_silent_ms (self->agents, agent) && s_holds (self, agent, rm))
            return false;
    return true;
}

bool databases_grant_takeover (databases_t *self, const rm_entry_t *offer)
{
    const state_rm_t *rm = state_rm (self->state, offer->rm);
    bool has_waited = offer->code == TXC_ELOCKED && offer->last_error_ms >= AGENT_SILENT_MS;
    if (!rm || !rm->agent[0] || !has_waited || !databases_is_vacant (self, rm->rm))
        return false;

    /* The holder needs some time to find a new leader.  After a handover or a takeover, the next holder needs
     * some time to tell this one. */
    database_check_t *database = databases_for_sweep (self, rm);
    uint64_t since_ms = database->held_ms ? database->held_ms : self->context->lead_ms;

    if (self->context->now_ms < since_ms + AGENT_SILENT_MS)
        return false;
    database->held_ms = self->context->now_ms;
    return true;
}

/* True if an agent that waits for its lock can turn out to need consent.  Such an agent reports the
 * database in which it last held a lock (0: none), but not which copy that was. */
static bool s_may_need_consent (const state_rm_t *rm, const rm_entry_t *offer)
{
    return offer->database && (offer->database != rm->database || rm->floor != 0);
}

int databases_consent (databases_t *self, const char *name, const char *agent_name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    const known_agent_t *agent = agents_find (self->agents, agent_name);
    const rm_entry_t *offer = agent ? agents_offer (agent, name) : NULL;
    if (!rm || !offer)
        return TXC_EINVAL;

    bool is_heard = !agents_silent_ms (self->agents, agent);
    if (is_heard && offer->code == TXC_ELOCKED && s_may_need_consent (rm, offer))
        return TXC_ELOCKED;
    bool is_usable = is_heard && offer->up && offer->database;
    if (!is_usable || self->state->applied_slot < self->choice_slot)
        return TXC_ENOTREADY;

    if (offer->database == rm->database && rm->floor != 0)
        s_propose_copy (self, name, offer->lock, "");
    s_propose_agent (self, name, agent_name, offer->database, true);
    databases_for_sweep (self, rm)->consent = (consent_t){.lock = offer->lock, .slot = self->choice_slot};
    return TXC_OK;
}

bool databases_has_consent (const databases_t *self, const char *rm, uint64_t lock)
{
    return lock != 0 && databases_known (self, state_rm (self->state, rm))->consent.lock == lock;
}

void databases_agent_applied (databases_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_AGENT);
    const state_rm_t *rm = state_rm (self->state, record->rm);
    database_check_t *database = databases_for_sweep (self, rm);

    /* This leader has used another agent before.  An agent can be chosen again with its old lock, so that its
     * basis looks unchanged.  But its server may have prepared branches whose ends the other agent has
     * reported.  A new era makes it search for them before it serves a snapshot. */
    if (database->lock)
        snapshots_new_era (self->snapshots);

    /* Another database, or another copy, has not checked the log yet. */
    if (!rm->agent[0] || database->identity != rm->database || record->agent.consent)
        *database = (database_check_t){.consent = database->consent};
}

uint32_t databases_release (databases_t *self, const char *name, const known_agent_t *alive)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->state->n_rms; i++) {
        const state_rm_t *rm = &self->state->rms[i];
        if (strcmp (rm->agent, name) != 0 || (alive && agents_offer (alive, rm->rm)))
            continue;
        s_propose_agent (self, rm->rm, "", 0, false);
        count++;
    }
    return count;
}

int databases_remove (databases_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    if (!rm || !rm->agent[0])
        return TXC_ENOTA;
    if (agents_of_rm (self->agents, name) || self->state->applied_slot < self->choice_slot)
        return TXC_ELOCKED;

    s_propose_agent (self, name, "", 0, false);
    return TXC_OK;
}

rm_state_t databases_rm_state (const databases_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    const database_check_t *database = databases_known (self, rm);
    const known_agent_t *agent = database->lock ? agents_of_rm (self->agents, name) : NULL;
    const rm_entry_t *offer = agent ? agents_offer (agent, name) : NULL;

    if (!offer || offer->lock != database->lock) /* an agent that drains is not up, but keeps its lock */
        return RM_STATE_STANDBY;
    if (offer->database != rm->database)
        return RM_STATE_STANDBY;

    switch ((check_t) database->check) {
    case CHECK_RUNNING:
        return RM_STATE_CHECKING;
    case CHECK_BLOCKED:
        return RM_STATE_BLOCKED;
    case CHECK_PASSED:
        return RM_STATE_ACCEPTED;
    case CHECK_FAILED_CURSOR:
        return RM_STATE_REJECTED;
    case CHECK_FAILED_MARKER:
        return RM_STATE_QUESTIONED;
    }
    NEVER();
}

const known_agent_t *databases_server_of (const databases_t *self, const char *rm)
{
    return rm_state_gets_orders (databases_rm_state (self, rm)) ? agents_of_rm (self->agents, rm) : NULL;
}

bool databases_is_chosen (const databases_t *self, const char *rm, uint64_t lock)
{
    return databases_rm_state (self, rm) != RM_STATE_STANDBY &&
           databases_known (self, state_rm (self->state, rm))->lock == lock;
}

bool databases_accepts_lock (const databases_t *self, const char *rm, uint64_t lock)
{
    return databases_server_of (self, rm) && databases_known (self, state_rm (self->state, rm))->lock == lock;
}

static size_t s_unswept (const databases_t *self, const state_rm_t *rm)
{
    return history_count_unswept (&self->state->history, rm->number, s_swept_slot (self, rm));
}

bool databases_is_overdue (const databases_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    return rm && s_unswept (self, rm) >= self->context->config.max_unswept;
}

void databases_view (const databases_t *self, const char *name, rm_view_t *view)
{
    const state_rm_t *rm = state_rm (self->state, name);
    const database_check_t *database = databases_known (self, rm);
    *view = (rm_view_t){.rm_state = (uint8_t) databases_rm_state (self, name),
                        .why = database_has_failed (database) ? database->error.text : "",
                        .gap = database->gap,
                        .swept_slot = rm ? s_swept_slot (self, rm) : 0,
                        .unswept = rm ? s_unswept (self, rm) : 0};
    if (database->check == CHECK_FAILED_MARKER && !state_is_foreign (self->state, &database->unexplained))
        view->unexplained = database->unexplained;
}

bool databases_is_replicated (const databases_t *self, const state_rm_t *rm)
{
    const known_agent_t *agent = rm ? agents_of_rm (self->agents, rm->rm) : NULL;
    return agent && agents_offer (agent, rm->rm)->is_replicated;
}

bool databases_has_unreplicated_sweep (const databases_t *self, const state_rm_t *rm)
{
    const database_check_t *database = databases_known (self, rm);
    uint64_t last_slot = history_rm (&self->state->history, rm->number)->last_slot;
    return databases_is_replicated (self, rm) && database->replicated_slot < database->swept_slot &&
           database->replicated_slot < last_slot;
}

static void s_propose_swept (databases_t *self, const state_rm_t *rm, uint64_t slot)
{
    rec_t *record = context_record (self->context, REC_SWEPT);
    memcpy (record->rm, rm->rm, sizeof record->rm);
    record->swept.slot = slot;
    context_propose (self->context, record, false);
}

void databases_sweep_replicated (databases_t *self, const state_rm_t *rm, uint64_t slot)
{
    database_check_t *database = databases_for_sweep (self, rm);
    if (slot > database->replicated_slot)
        database->replicated_slot = slot;
}

/* Returns the slot up to which no copy that can replace the database needs the history any more. */
static uint64_t s_safe_slot (const databases_t *self, const state_rm_t *rm, uint64_t recorded_slot)
{
    const database_check_t *database = databases_known (self, rm);
    uint64_t slot = database->replicated_slot > recorded_slot ? database->replicated_slot : recorded_slot;

    /* An agent that has lost its lock, as in a failover, no longer tells whether there are standbys. */
    bool is_alone =
        !databases_is_replicated (self, rm) && databases_rm_state (self, rm->rm) != RM_STATE_STANDBY;
    return is_alone || database->swept_slot < slot ? database->swept_slot : slot;
}

void databases_record_cursors (databases_t *self)
{
    for (uint32_t i = 0; i < self->n_checks; i++) {
        const database_check_t *database = &self->checks[i];
        const history_rm_t *recorded = history_rm (&self->state->history, i + 1);
        uint64_t slot = s_safe_slot (self, &self->state->rms[i], recorded->swept_slot);
        if (!database->lock || database->check == CHECK_FAILED_CURSOR || slot == recorded->swept_slot)
            continue;
        if (slot >= recorded->last_slot && recorded->swept_slot >= recorded->last_slot)
            continue; /* both cursors have passed every due entry */

        s_propose_swept (self, &self->state->rms[i], slot);
    }
}

void databases_loss_applied (databases_t *self)
{
    for (uint32_t i = 0; i < self->n_checks; i++)
        if (self->checks[i].check == CHECK_FAILED_MARKER)
            self->checks[i].check = CHECK_RUNNING;
}
