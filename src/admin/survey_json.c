/* SPDX-License-Identifier: Apache-2.0 */
/* survey_json.c - a survey as one JSON object, for scripts and for the console. */
#include "config.h"

#include <inttypes.h>

#include "admin/survey.h"

/* Copies these members, and releases `from`.  keys ends with NULL. */
static void s_move (json_t *to, json_t *from, const char *const *keys)
{
    for (; *keys; keys++)
        json_object_set (to, *keys, json_object_get (from, *keys));
    json_decref (from);
}

/* furthest_slot: the highest slot that a replica has applied. */
static json_t *s_replica (const survey_daemon_t *daemon, uint64_t furthest_slot)
{
    static const char *const failures[] = {[REPLY_NONE] = "does not answer",
                                           [REPLY_REFUSAL] = "refuses",
                                           [REPLY_MALFORMED] = "is not understood"};
    static const char *const keys[] = {"leading", "applied_slot", "space_low", "version", "keyring", NULL};
    const status_replica_t *status = daemon->replica;
    json_t *line = json_pack ("{s:I, s:s, s:s, s:s*}", "replica", (json_int_t) daemon->number, "endpoint",
                              daemon->endpoint, "state",
                              status ? status_state_names[status->state] : failures[daemon->reply], "error",
                              *daemon->error ? daemon->error : NULL);
    if (!status)
        return line;
    s_move (line, json_incref (daemon->json), keys);
    json_object_set_new (line, "epoch",
                         json_sprintf ("%" PRIu64 ".%" PRIu64, status->epoch.round, status->epoch.replica));
    json_object_set_new (line, "lag", json_integer ((json_int_t) (furthest_slot - status->applied_slot)));
    return line;
}

static json_t *s_replicas (survey_daemons_t replicas)
{
    uint64_t furthest_slot = 0;
    for (size_t i = 0; i < replicas.n; i++) {
        const status_replica_t *status = replicas.items[i].replica;
        if (status && status->applied_slot > furthest_slot)
            furthest_slot = status->applied_slot;
    }
    json_t *lines = json_array();
    for (size_t i = 0; i < replicas.n; i++)
        json_array_append_new (lines, s_replica (&replicas.items[i], furthest_slot));
    return lines;
}

static void s_add_agent_view (json_t *entry, const survey_rm_t *rm)
{
    /* The leader hears of foreign branches later than the agent, and of the rest not at all. */
    static const char *const keys[] = {"n_lost",       "n_unsure",    "n_unlogged", "n_stuck",
                                       "oldest_stuck", "other_names", "foreign",    "restore",
                                       "forged",       "progress",    NULL};
    if (rm->own)
        s_move (entry, fields_write (status_database_fields(), rm->own), keys);
    status_finding_list_t warnings = rm->warnings;
    json_object_set_new (entry, "warnings",
                         fields_write_list (status_finding_fields(), warnings.items, warnings.n));
    json_t *keyring = json_object_get (rm->agent->json, "keyring");
    json_object_set_new (entry, "keyring", keyring ? json_incref (keyring) : json_string (""));
    if (rm->agent->reply == REPLY_REFUSAL)
        json_object_set_new (entry, "refusal", json_string (rm->agent->error));
}

json_t *survey_to_json (const survey_t *self)
{
    static const char *const of_leader[] = {"awaited_rms", "rms",     "agents",    "refused_agents",
                                            "damage",      "n_stuck", "one_stuck", NULL};
    json_t *json = self->first.reply == REPLY_STATUS ? json_deep_copy (self->first.json) : json_object();
    if (self->replicas.n > 0) {
        s_move (json, fields_write (status_replica_fields(), self->coordinator), of_leader);
        json_object_set_new (json, "replicas", s_replicas (self->replicas));
    }
    for (size_t i = 0; i < self->rms.n; i++) {
        const survey_rm_t *rm = &self->rms.items[i];
        json_t *entry = json_array_get (json_object_get (json, "rms"), i);
        if (self->coordinator && rm->agent)
            s_add_agent_view (entry, rm);
        json_object_set_new (entry, "state", json_string (rm->state));
    }
    return json;
}
