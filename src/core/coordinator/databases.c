/*
 * databases.c - which agent serves each database, and which databases have
 * accepted this leader's log.
 *
 * Several agents may offer the same resource manager.  The database's lock does
 * not settle that, because after a failover each server grants it.  So the
 * leader chooses one agent, by an Agent record.  All others are standbys.
 *
 * The log may be an older copy, which lacks commits that the databases show.  So
 * each leader lets every database check its log (sweep.c).  Until a database has
 * accepted it, its agent gets no orders, its answers do not count, and "no
 * record" does not prove that an older transaction was rolled back.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/private.h"

enum { TAKEOVER_MS = 2000 /* a standby replaces an agent that is silent for this long */ };

/* --- what the leader knows ----------------------------------------------------------- */

static const replica_database_t *s_known (const replica_t *self, const reg_rm_t *rm)
{
    static const replica_database_t unchecked;
    return rm && rm->number <= self->n_databases ? &self->databases[rm->number - 1] : &unchecked;
}

replica_database_t *replica_database (replica_t *self, const reg_rm_t *rm)
{
    INVARIANT (self->leading);
    if (rm->number > self->n_databases) {
        self->databases = mem_realloc (self->databases, rm->number * sizeof *self->databases);
        memset (self->databases + self->n_databases, 0,
                (rm->number - self->n_databases) * sizeof *self->databases);
        self->n_databases = rm->number;
    }
    return &self->databases[rm->number - 1];
}

void replica_databases_forget (replica_t *self)
{
    free (self->databases);
    self->databases = NULL;
    self->n_databases = 0;
    self->choice_slot = 0;
}

/* Returns the slot of the latest cursor that is known: from the agent, or else from the log. */
static uint64_t s_swept_slot (const replica_t *self, const reg_rm_t *rm)
{
    const replica_database_t *database = s_known (self, rm);
    return database->lock ? database->swept_slot
                          : history_rm (&self->registry.history, rm->number)->swept_slot;
}

/* --- the choice of an agent ----------------------------------------------------------- */

const replica_agent_t *replica_agent_of (const replica_t *self, const char *name)
{
    const reg_rm_t *rm = registry_rm (&self->registry, name);
    if (rm && rm->agent[0]) {
        const replica_agent_t *chosen = replica_agent (self, rm->agent);
        return chosen && replica_agent_offer (chosen, name) ? chosen : NULL;
    }
    const replica_agent_t *first = NULL;
    LIST_EACH ((list_t *) &self->agents, link) {
        const replica_agent_t *agent = CONTAINER (link, replica_agent_t, link);
        if (replica_agent_offer (agent, name) && (!first || strcmp (agent->name, first->name) < 0))
            first = agent;
    }
    return first;
}

bool replica_is_namesake (const replica_t *self, const replica_agent_t *agent, const rm_entry_t *offer,
                          errinfo_t *error)
{
    const reg_rm_t *rm = registry_rm (&self->registry, offer->rm);
    if (!rm || !rm->agent[0] || strcmp (rm->agent, agent->name) == 0)
        return false;
    if (!offer->database || offer->database == rm->database)
        return false;
    error_set (error, TXC_ECONFIG,
               "%s is the name of another database, which agent %s serves: choose another name below rm. "
               "If this database replaces that one, stop that agent, then: txctl agent forget %s",
               offer->rm, rm->agent, rm->agent);
    return true;
}

/* True if the chosen agent holds its lock and is alive, or if this leader is too new to know otherwise. */
static bool s_is_taken (const replica_t *self, const reg_rm_t *rm)
{
    const replica_agent_t *chosen = replica_agent (self, rm->agent);
    bool is_heard = chosen && chosen->heard_ms >= self->lead_ms;
    if (!is_heard)
        return self->now_ms < self->lead_ms + TAKEOVER_MS;
    const rm_entry_t *offer = replica_agent_offer (chosen, rm->rm);
    return offer && offer->lock && self->now_ms < chosen->heard_ms + TAKEOVER_MS;
}

static void s_propose_agent (replica_t *self, const char *rm, const char *agent, uint64_t database)
{
    rec_t *record = replica_record (self, REC_AGENT);
    copy_text (record->rm, sizeof record->rm, rm);
    copy_text (record->agent.name, sizeof record->agent.name, agent);
    record->agent.database = database;
    self->choice_slot = replica_propose (self, record, true);
}

static bool s_wins (const replica_t *self, const replica_agent_t *agent, const rm_entry_t *offer)
{
    const reg_rm_t *rm = registry_rm (&self->registry, offer->rm);
    if (!offer->up || !offer->database)
        return false;
    if (!rm)
        return self->registry.n_rms < REGISTRY_RMS_MAX;
    if (!rm->agent[0])
        return true;
    if (strcmp (rm->agent, agent->name) == 0)
        return offer->database != rm->database; /* the agent's database was replaced */
    return offer->database == rm->database && !s_is_taken (self, rm);
}

void replica_consider (replica_t *self, const replica_agent_t *agent)
{
    /* s_wins sees only applied Agent records, so the previous one must be applied first.  The agent's next
     * heartbeat repeats this call. */
    if (self->registry.applied_slot < self->choice_slot || !replica_agent_is_ours (self, agent))
        return;
    for (uint32_t i = 0; i < agent->n_rms; i++)
        if (s_wins (self, agent, &agent->rms[i]))
            s_propose_agent (self, agent->rms[i].rm, agent->name, agent->rms[i].database);
}

void replica_agent_applied (replica_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_AGENT);
    if (!self->leading)
        return;
    const reg_rm_t *rm = registry_rm (&self->registry, record->rm);
    replica_database_t *database = replica_database (self, rm);
    /* An agent can be chosen again with its old lock.  Its server can then have prepared branches whose ends
     * another agent has reported. */
    if (database->lock)
        cut_new_era (self->cut);
    if (!rm->agent[0] || database->identity != rm->database)
        *database = (replica_database_t){0};
    replica_directory_changed (self);
}

uint32_t replica_release (replica_t *self, const char *name, const replica_agent_t *alive)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->registry.n_rms; i++) {
        const reg_rm_t *rm = &self->registry.rms[i];
        if (strcmp (rm->agent, name) != 0 || (alive && replica_agent_offer (alive, rm->rm)))
            continue;
        s_propose_agent (self, rm->rm, "", 0);
        count++;
    }
    return count;
}

/* --- standing ----------------------------------------------------------------------------- */

standing_t replica_standing (const replica_t *self, const char *name)
{
    const reg_rm_t *rm = registry_rm (&self->registry, name);
    const replica_database_t *database = s_known (self, rm);
    const replica_agent_t *agent = database->lock ? replica_agent_of (self, name) : NULL;
    const rm_entry_t *offer = agent ? replica_agent_offer (agent, name) : NULL;
    if (!offer || offer->lock != database->lock) /* an agent that drains is not up, but keeps its lock */
        return STANDING_STANDBY;
    switch ((check_t) database->check) {
    case CHECK_RUNNING:
        return STANDING_CHECKING;
    case CHECK_PASSED:
        return STANDING_ACCEPTED;
    case CHECK_FAILED_CURSOR:
    case CHECK_FAILED_MARKER:
        return STANDING_REJECTED;
    }
    NEVER();
}

const replica_agent_t *replica_server_of (const replica_t *self, const char *rm)
{
    return replica_standing (self, rm) == STANDING_ACCEPTED ? replica_agent_of (self, rm) : NULL;
}

bool replica_lock_counts (const replica_t *self, const char *rm, uint64_t lock)
{
    return replica_standing (self, rm) == STANDING_ACCEPTED &&
           s_known (self, registry_rm (&self->registry, rm))->lock == lock;
}

static size_t s_unswept (const replica_t *self, const reg_rm_t *rm)
{
    return history_count_unswept (&self->registry.history, rm->number, s_swept_slot (self, rm));
}

bool replica_is_overdue (const replica_t *self, const char *name)
{
    const reg_rm_t *rm = registry_rm (&self->registry, name);
    return rm && s_unswept (self, rm) >= self->config.max_unswept;
}

void replica_rm (const replica_t *self, const char *name, rm_view_t *view)
{
    const reg_rm_t *rm = registry_rm (&self->registry, name);
    const replica_database_t *database = s_known (self, rm);
    *view = (rm_view_t){.standing = (uint8_t) replica_standing (self, name),
                        .why = database_is_rejected (database) ? database->error.text : "",
                        .gap = database->gap,
                        .swept_slot = rm ? s_swept_slot (self, rm) : 0,
                        .unswept = rm ? s_unswept (self, rm) : 0};
}

/* --- presumed abort ------------------------------------------------------------------------- */

static bool s_has_accepted (const replica_t *self, const reg_rm_t *rm)
{
    return s_known (self, rm)->check == CHECK_PASSED;
}

const char *replica_awaited (const replica_t *self, uint32_t *i)
{
    while (*i < self->registry.n_rms) {
        const reg_rm_t *rm = &self->registry.rms[(*i)++];
        if (rm->agent[0] && !s_has_accepted (self, rm))
            return rm->rm;
    }
    return NULL;
}

bool replica_is_accepted (const replica_t *self)
{
    /* A log without any resource manager may be a copy from before the first registration. */
    bool has_any = false;
    for (uint32_t i = 0; i < self->registry.n_rms && !has_any; i++)
        has_any = self->registry.rms[i].agent[0] != '\0';
    uint32_t first = 0;
    return has_any && !replica_awaited (self, &first);
}

bool replica_knows_all_of (const replica_t *self, const gtrid_t *gtrid)
{
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    return session && (session->slot > self->lead_slot || registry_is_passed (session, gtrid->n));
}

bool replica_may_presume (const replica_t *self, const gtrid_t *gtrid)
{
    if (registry_is_lost (&self->registry, gtrid))
        return false;
    return replica_knows_all_of (self, gtrid) || replica_is_accepted (self);
}

bool replica_may_abort (const replica_t *self, const gtx_t *gtx)
{
    if (registry_is_lost (&self->registry, &gtx->gtrid))
        return false;
    if (replica_may_presume (self, &gtx->gtrid))
        return true;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (!s_has_accepted (self, registry_rm (&self->registry, gtx->branches[i].ref.rm)))
            return false;
    return true;
}

/* --- a log that is an older copy -------------------------------------------------------------- */

int replica_accept_log (replica_t *self)
{
    if (!self->leading)
        return TXC_ENOTLEADER;
    if (epoch_compare (self->registry.lost_epoch, self->epoch) == 0)
        return TXC_OK; /* the operator's request was repeated */
    bool is_rejected = false;
    for (uint32_t i = 0; i < self->n_databases && !is_rejected; i++)
        is_rejected = database_is_rejected (&self->databases[i]);
    if (!is_rejected)
        return TXC_ENOTA;
    replica_propose (self, replica_record (self, REC_LOSS), true);
    return TXC_OK;
}

void replica_databases_lost (replica_t *self)
{
    for (uint32_t i = 0; i < self->n_databases; i++)
        if (self->databases[i].check == CHECK_FAILED_MARKER)
            self->databases[i].check = CHECK_RUNNING;
    if (self->leading)
        replica_directory_changed (self);
}
