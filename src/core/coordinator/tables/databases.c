#include "core/coordinator/tables/databases.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/agents.h"

enum { TAKEOVER_MS = 2000 /* a standby replaces an agent that is silent for this long */ };

struct databases {
    replica_context_t *context;
    const state_t *state;
    const agents_t *agents;
    cut_t *cut;

    database_check_t *checks; /* by the number of the resource manager, from 1 */
    uint32_t n_checks;
    uint64_t choice_slot; /* of the latest Agent record that this leader has proposed */
};

databases_t *databases_new (replica_context_t *context, const agents_t *agents, cut_t *cut)
{
    databases_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    self->agents = agents;
    self->cut = cut;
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

/* True if the chosen agent holds its lock and is alive, or if this leader is too new to know otherwise. */
static bool s_is_taken (const databases_t *self, const state_rm_t *rm)
{
    const known_agent_t *chosen = agents_find (self->agents, rm->agent);
    bool is_heard = chosen && chosen->heard_ms >= self->context->lead_ms;
    if (!is_heard)
        return self->context->now_ms < self->context->lead_ms + TAKEOVER_MS;
    const rm_entry_t *offer = agents_offer (chosen, rm->rm);
    return offer && offer->lock && self->context->now_ms < chosen->heard_ms + TAKEOVER_MS;
}

static void s_propose_agent (databases_t *self, const char *rm, const char *agent, uint64_t database)
{
    rec_t *record = context_record (self->context, REC_AGENT);
    copy_text (record->rm, sizeof record->rm, rm);
    copy_text (record->agent.name, sizeof record->agent.name, agent);
    record->agent.database = database;
    self->choice_slot = context_propose (self->context, record, true);
}

static bool s_wins (const databases_t *self, const known_agent_t *agent, const rm_entry_t *offer)
{
    const state_rm_t *rm = state_rm (self->state, offer->rm);
    if (!offer->up || !offer->database)
        return false;
    if (!rm)
        return self->state->n_rms < STATE_RMS_MAX;
    if (!rm->agent[0])
        return true;
    if (strcmp (rm->agent, agent->name) == 0)
        return offer->database != rm->database; /* the agent's database was replaced */
    return offer->database == rm->database && !s_is_taken (self, rm);
}

void databases_consider (databases_t *self, const known_agent_t *agent)
{
    /* s_wins sees only applied Agent records, so the previous one must be applied first.  The agent's next
     * heartbeat repeats this call. */
    if (self->state->applied_slot < self->choice_slot || !agents_is_ours (self->agents, agent))
        return;
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (s_wins (self, agent, &agent->rms[i]))
            s_propose_agent (self, agent->rms[i].rm, agent->name, agent->rms[i].database);
}

void databases_agent_applied (databases_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_AGENT);
    const state_rm_t *rm = state_rm (self->state, record->rm);
    database_check_t *database = databases_for_sweep (self, rm);
    /* An agent can be chosen again with its old lock.  Its server can then have prepared branches whose ends
     * another agent has reported. */
    if (database->lock)
        cut_new_era (self->cut);
    if (!rm->agent[0] || database->identity != rm->database)
        *database = (database_check_t){0};
}

uint32_t databases_release (databases_t *self, const char *name, const known_agent_t *alive)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->state->n_rms; i++) {
        const state_rm_t *rm = &self->state->rms[i];
        if (strcmp (rm->agent, name) != 0 || (alive && agents_offer (alive, rm->rm)))
            continue;
        s_propose_agent (self, rm->rm, "", 0);
        count++;
    }
    return count;
}

rm_state_t databases_rm_state (const databases_t *self, const char *name)
{
    const state_rm_t *rm = state_rm (self->state, name);
    const database_check_t *database = databases_known (self, rm);
    const known_agent_t *agent = database->lock ? agents_of_rm (self->agents, name) : NULL;
    const rm_entry_t *offer = agent ? agents_offer (agent, name) : NULL;
    if (!offer || offer->lock != database->lock) /* an agent that drains is not up, but keeps its lock */
        return RM_STATE_STANDBY;
    switch ((check_t) database->check) {
    case CHECK_RUNNING:
        return RM_STATE_CHECKING;
    case CHECK_PASSED:
        return RM_STATE_ACCEPTED;
    case CHECK_FAILED_CURSOR:
    case CHECK_FAILED_MARKER:
        return RM_STATE_REJECTED;
    }
    NEVER();
}

const known_agent_t *databases_server_of (const databases_t *self, const char *rm)
{
    return databases_rm_state (self, rm) == RM_STATE_ACCEPTED ? agents_of_rm (self->agents, rm) : NULL;
}

bool databases_lock_counts (const databases_t *self, const char *rm, uint64_t lock)
{
    return databases_rm_state (self, rm) == RM_STATE_ACCEPTED &&
           databases_known (self, state_rm (self->state, rm))->lock == lock;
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
                        .why = database_is_rejected (database) ? database->error.text : "",
                        .gap = database->gap,
                        .swept_slot = rm ? s_swept_slot (self, rm) : 0,
                        .unswept = rm ? s_unswept (self, rm) : 0};
}

void databases_record_cursors (databases_t *self)
{
    for (uint32_t i = 0; i < self->n_checks; i++) {
        const database_check_t *database = &self->checks[i];
        const history_rm_t *recorded = history_rm (&self->state->history, i + 1);
        if (!database->lock || database_is_rejected (database) ||
            database->swept_slot == recorded->swept_slot)
            continue;
        if (database->swept_slot >= recorded->last_slot && recorded->swept_slot >= recorded->last_slot)
            continue; /* both cursors have passed every due entry */
        rec_t *record = context_record (self->context, REC_SWEPT);
        memcpy (record->rm, self->state->rms[i].rm, sizeof record->rm);
        record->swept.slot = database->swept_slot;
        context_propose (self->context, record, false);
    }
}

static bool s_has_accepted (const databases_t *self, const state_rm_t *rm)
{
    return databases_known (self, rm)->check == CHECK_PASSED;
}

const char *databases_awaited (const databases_t *self, uint32_t *i)
{
    while (*i < self->state->n_rms) {
        const state_rm_t *rm = &self->state->rms[(*i)++];
        if (rm->agent[0] && !s_has_accepted (self, rm))
            return rm->rm;
    }
    return NULL;
}

bool databases_have_accepted (const databases_t *self)
{
    /* A log without any resource manager may be a copy from before the first registration. */
    bool has_any = false;
    for (uint32_t i = 0; i < self->state->n_rms && !has_any; i++)
        has_any = self->state->rms[i].agent[0] != '\0';
    uint32_t first = 0;
    return has_any && !databases_awaited (self, &first);
}

bool databases_log_is_whole_for (const databases_t *self, const gtrid_t *gtrid)
{
    const state_session_t *session = state_session (self->state, gtrid->session);
    return session && (session->slot > self->context->lead_slot || state_is_passed (session, gtrid->n));
}

bool databases_may_presume (const databases_t *self, const gtrid_t *gtrid)
{
    if (state_is_lost (self->state, gtrid))
        return false;
    return databases_log_is_whole_for (self, gtrid) || databases_have_accepted (self);
}

bool databases_may_abort (const databases_t *self, const gtx_t *gtx)
{
    if (state_is_lost (self->state, &gtx->gtrid))
        return false;
    if (databases_may_presume (self, &gtx->gtrid))
        return true;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (!s_has_accepted (self, state_rm (self->state, gtx->branches[i].ref.rm)))
            return false;
    return true;
}

bool databases_have_rejected (const databases_t *self)
{
    for (uint32_t i = 0; i < self->n_checks; i++)
        if (database_is_rejected (&self->checks[i]))
            return true;
    return false;
}

bool databases_log_may_lack_commit (const databases_t *self, const gtrid_t *gtrid)
{
    for (uint32_t i = 0; i < self->n_checks; i++)
        if (self->checks[i].check == CHECK_FAILED_CURSOR)
            return !databases_log_is_whole_for (self, gtrid);
    return false;
}

bool databases_log_may_lack_answers (const databases_t *self, const gtrid_t *gtrid)
{
    if (state_is_lost (self->state, gtrid))
        return true;
    return databases_have_rejected (self) && !databases_log_is_whole_for (self, gtrid);
}

void databases_loss_applied (databases_t *self)
{
    for (uint32_t i = 0; i < self->n_checks; i++)
        if (self->checks[i].check == CHECK_FAILED_MARKER)
            self->checks[i].check = CHECK_RUNNING;
}
