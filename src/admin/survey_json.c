/* SPDX-License-Identifier: Apache-2.0 */
/* survey_json.c - a survey as one JSON object, for scripts and for the console. */
#include "config.h"

#include <inttypes.h>

#include "admin/survey.h"

/* A replica in the list "replicas". */
#define REPLICA_LINE(X)                                                                                      \
    X (COUNT, replica, )                                                                                     \
    X (TEXT, endpoint, )                                                                                     \
    X (TEXT, state, )                                                                                        \
    X (TEXT_IF_ANY, error, )
FIELDS_DECLARE (replica_line, REPLICA_LINE);

/* The further fields of a replica that has given its status. */
#define REPLICA_PROGRESS(X)                                                                                  \
    X (FLAG, leading, )                                                                                      \
    X (COUNT, applied_slot, )                                                                                \
    X (FLAG, space_low, )                                                                                    \
    X (TEXT, version, )                                                                                      \
    X (KEYS, keyring, )                                                                                      \
    X (TEXT, epoch, )                                                                                        \
    X (COUNT, lag, ) /* the slots by which it is behind the furthest replica */
FIELDS_DECLARE (replica_progress, REPLICA_PROGRESS);

/* The agent's fields in an entry of "rms".  The leader hears of foreign branches later, and of the rest not
 * at all. */
#define AGENT_LINE(X)                                                                                        \
    X (COUNT, n_lost, )                                                                                      \
    X (COUNT, n_unsure, )                                                                                    \
    X (COUNT, n_unlogged, )                                                                                  \
    X (COUNT, n_stuck, )                                                                                     \
    X (TEXT, oldest_stuck, )                                                                                 \
    X (PAIRS, other_names, )                                                                                 \
    X (COUNT, foreign, )                                                                                     \
    X (PART_OR_NULL, restore, status_restore)                                                                \
    X (PART_OR_NULL, forged, status_forged)                                                                  \
    X (CHOICE, progress, status_progress)
FIELDS_DECLARE (agent_line, AGENT_LINE);

/* These fields of an entry of "rms" are as in survey_rm_t. */
#define RM_STATE_LINE(X)                                                                                     \
    X (TEXT, summary, )                                                                                      \
    X (TEXT, state, )
FIELDS_DECLARE (rm_state_line, RM_STATE_LINE);

FIELDS_DEFINE (replica_line, REPLICA_LINE)
FIELDS_DEFINE (replica_progress, REPLICA_PROGRESS)
FIELDS_DEFINE (agent_line, AGENT_LINE)
FIELDS_DEFINE (rm_state_line, RM_STATE_LINE)

const char *survey_replica_state (const survey_daemon_t *daemon)
{
    static const char *const failures[] = {[REPLY_NONE] = "does not answer",
                                           [REPLY_REFUSAL] = "refuses",
                                           [REPLY_MALFORMED] = "is not understood"};
    return daemon->replica ? status_state_names[daemon->replica->state] : failures[daemon->reply];
}

uint64_t survey_replica_lag (const survey_t *self, const status_replica_t *replica)
{
    uint64_t furthest_slot = replica->applied_slot;
    for (size_t i = 0; i < self->replicas.n; i++) {
        const status_replica_t *other = self->replicas.items[i].replica;
        if (other && other->applied_slot > furthest_slot)
            furthest_slot = other->applied_slot;
    }
    return furthest_slot - replica->applied_slot;
}

static json_t *s_replica (const survey_t *self, const survey_daemon_t *daemon)
{
    replica_line_t line = {.replica = daemon->number,
                           .endpoint = daemon->endpoint,
                           .state = survey_replica_state (daemon),
                           .error = *daemon->error ? daemon->error : NULL};
    json_t *json = fields_write (replica_line_fields(), &line);

    const status_replica_t *status = daemon->replica;
    if (!status)
        return json;

    replica_progress_t progress = {.leading = status->leading,
                                   .applied_slot = status->applied_slot,
                                   .space_low = status->space_low,
                                   .version = status->version,
                                   .keyring = status->keyring,
                                   .epoch = region_printf (self->region, "%" PRIu64 ".%" PRIu64,
                                                           status->epoch.round, status->epoch.replica),
                                   .lag = survey_replica_lag (self, status)};
    fields_add (json, replica_progress_fields(), &progress);
    return json;
}

static void s_add_agent_view (json_t *entry, const survey_rm_t *rm)
{
    const status_database_t *agent_view = rm->agent_view;
    if (agent_view) {
        agent_line_t view = {.n_lost = agent_view->n_lost,
                             .n_unsure = agent_view->n_unsure,
                             .n_unlogged = agent_view->n_unlogged,
                             .n_stuck = agent_view->n_stuck,
                             .oldest_stuck = agent_view->oldest_stuck,
                             .other_names = agent_view->other_names,
                             .foreign = agent_view->foreign,
                             .restore = agent_view->restore,
                             .forged = agent_view->forged,
                             .progress = agent_view->progress};
        fields_add (entry, agent_line_fields(), &view);
    }

    const survey_daemon_t *agent = rm->agent;
    json_object_set_new (entry, "warnings",
                         fields_write_list (status_finding_fields(), rm->warnings.items, rm->warnings.n));
    json_object_set_new (entry, "keyring",
                         agent->agent ? fields_write_keys (&agent->agent->keyring) : json_string (""));
    if (agent->reply == REPLY_REFUSAL)
        json_object_set_new (entry, "refusal", json_string (agent->error));
}

static json_t *s_rm (const survey_t *self, const survey_rm_t *rm)
{
    json_t *entry;
    if (self->first.agent)
        entry = fields_write (status_database_fields(), rm->agent_view);
    else {
        entry = fields_write (status_rm_fields(), &rm->entry);
        if (rm->agent)
            s_add_agent_view (entry, rm);
    }

    fields_add (entry, rm_state_line_fields(),
                &(rm_state_line_t){.summary = rm->summary, .state = rm->state});
    return entry;
}

/* Returns the status of the first replica, with the leader's values in the fields that only a leader
 * knows. */
static json_t *s_coordinator (const survey_t *self)
{
    const status_replica_t *leader = self->coordinator;
    status_replica_t status = *self->first.replica;
    status.awaited_rms = leader->awaited_rms;
    status.agents = leader->agents;
    status.refused_agents = leader->refused_agents;
    status.damage = leader->damage;
    status.n_stuck = leader->n_stuck;
    status.one_stuck = leader->one_stuck;
    json_t *json = fields_write (status_replica_fields(), &status);
    if (self->replicas.n == 0)
        return json;

    json_t *replicas = json_array();
    for (size_t i = 0; i < self->replicas.n; i++)
        json_array_append_new (replicas, s_replica (self, &self->replicas.items[i]));
    json_object_set_new (json, "replicas", replicas);
    return json;
}

json_t *survey_to_json (const survey_t *self)
{
    if (self->first.reply != REPLY_VALID)
        return json_object();

    json_t *rms = json_array();
    for (size_t i = 0; i < self->rms.n; i++)
        json_array_append_new (rms, s_rm (self, &self->rms.items[i]));

    json_t *json =
        self->first.agent ? fields_write (status_agent_fields(), self->first.agent) : s_coordinator (self);
    json_object_set_new (json, "rms", rms);
    return json;
}
