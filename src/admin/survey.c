/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/survey.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "admin/admin.h"
#include "base/duration.h"
#include "base/mem.h"
#include "os/system.h"

/* --- resource managers --------------------------------------------------------------------------- */

static survey_condition_t s_condition (const survey_t *self, const status_rm_t *rm)
{
    if (rm->silent_ms)
        return CONDITION_AGENT_SILENT;
    if (rm->rm_state == RM_STATE_REJECTED)
        return CONDITION_LOG_REJECTED;
    if (*rm->error)
        return CONDITION_ERROR;
    if (rm->rm_state == RM_STATE_CHECKING)
        return CONDITION_CHECKING;
    if (rm->rm_state == RM_STATE_STANDBY && self->first.agent)
        return CONDITION_STANDBY;
    return rm->up ? CONDITION_UP : CONDITION_NOT_SERVED;
}

/* Formats a duration as " for 40 s, since 14:02:11", and 0 as "".  The local time helps to find the beginning
 * in logs. */
static const char *s_since (region_t *region, uint64_t ms)
{
    if (ms == 0)
        return "";
    char lasts[DURATION_SIZE], clock[32] = "?";
    time_t began = time (NULL) - (time_t) (ms / 1000);
    struct tm broken;
    if (localtime_r (&began, &broken))
        strftime (clock, sizeof clock, ms < 12 * 3600000 ? "%H:%M:%S" : "%Y-%m-%d %H:%M", &broken);
    return region_printf (region, " for %s, since %s", duration_format (ms, lasts), clock);
}

static const char *s_describe (region_t *region, const status_rm_t *rm, survey_condition_t condition)
{
    switch (condition) {
    case CONDITION_AGENT_SILENT:
        return region_printf (region, "agent unreachable%s", s_since (region, rm->silent_ms));
    case CONDITION_LOG_REJECTED:
        return region_printf (region, "log rejected%s%s", *rm->error ? ": " : "", rm->error);
    case CONDITION_ERROR:
        return region_printf (region, "%s%s: %s", rm->up ? "up, but with an error" : "down",
                              s_since (region, rm->error_ms), rm->error);
    case CONDITION_CHECKING:
        return "comparing its markers with the log";
    case CONDITION_STANDBY:
        return "standby";
    case CONDITION_UP:
        return "up";
    case CONDITION_NOT_SERVED:
        break;
    }
    return "not served yet";
}

static const survey_daemon_t *s_find_daemon (survey_daemons_t daemons, const char *name)
{
    for (size_t i = 0; i < daemons.n; i++)
        if (strcmp (daemons.items[i].name, name) == 0)
            return &daemons.items[i];
    return NULL;
}

static survey_rm_t s_rm_of_coordinator (const survey_t *self, const status_rm_t *entry)
{
    survey_rm_t rm = {.entry = *entry, .agent = s_find_daemon (self->agents, entry->agent)};
    const status_agent_t *status = rm.agent ? rm.agent->agent : NULL;
    for (size_t i = 0; status && i < status->rms.n; i++)
        if (strcmp (status->rms.items[i].rm, entry->rm) == 0)
            rm.own = &status->rms.items[i];
    return rm;
}

static survey_rm_t s_rm_of_agent (const survey_t *self, const status_database_t *own)
{
    /* The error of a connection may be old, so it counts only while the database is down. */
    const char *error = *own->last_error || own->up ? own->last_error : own->connection_error;
    status_rm_t entry = {.rm = own->rm,
                         .agent = own->agent,
                         .endpoint = "",
                         .up = own->up,
                         .error = error,
                         .rm_state = own->rm_state,
                         .objection = "",
                         .unexplained = "",
                         .gap = own->gap,
                         .foreign = own->foreign};
    return (survey_rm_t){.entry = entry, .agent = &self->first, .own = own};
}

/* Silence must not look like a database without warnings.  A malformed status is a finding of its own. */
static status_finding_list_t s_warnings (region_t *region, const survey_rm_t *rm)
{
    if (rm->own)
        return rm->own->warnings;
    if (!rm->agent || rm->agent->reply == REPLY_MALFORMED || !rm->entry.up)
        return (status_finding_list_t){0};
    status_finding_t *unknown = region_alloc (region, 1, sizeof *unknown);
    *unknown = (status_finding_t){
        .check = "examination",
        .result = RESULT_WARNING,
        .text = region_printf (region, "its agent cannot be asked at %s", rm->entry.endpoint),
        .consequence = "the warnings about this database are not known",
        .remedy = "check the agent, the network and your key"};
    return (status_finding_list_t){unknown, 1};
}

/* Makes self->rms anew from the answers so far. */
static void s_list_rms (survey_t *self)
{
    if (self->first.reply != REPLY_STATUS)
        return;
    const status_agent_t *agent = self->first.agent;
    size_t n = agent ? agent->rms.n : self->coordinator->rms.n;
    survey_rm_t *rms = region_alloc (&self->region, n, sizeof *rms);
    for (size_t i = 0; i < n; i++) {
        rms[i] = agent ? s_rm_of_agent (self, &agent->rms.items[i])
                       : s_rm_of_coordinator (self, &self->coordinator->rms.items[i]);
        rms[i].condition = s_condition (self, &rms[i].entry);
        rms[i].state = s_describe (&self->region, &rms[i].entry, rms[i].condition);
        rms[i].warnings = s_warnings (&self->region, &rms[i]);
    }
    self->rms.items = rms;
    self->rms.n = n;
}

const survey_rm_t *survey_find_rm (const survey_t *self, const char *name)
{
    for (size_t i = 0; i < self->rms.n; i++)
        if (strcmp (self->rms.items[i].entry.rm, name) == 0)
            return &self->rms.items[i];
    return NULL;
}

/* --- asking -------------------------------------------------------------------------------------- */

static void s_name_replica (survey_t *self, survey_daemon_t *daemon, uint64_t number)
{
    daemon->number = number;
    daemon->name = region_printf (&self->region, "%" PRIu64, number);
    daemon->subject = region_printf (&self->region, "replica %s", daemon->name);
}

static void s_name_agent (survey_t *self, survey_daemon_t *daemon, const char *name)
{
    daemon->name = name;
    daemon->subject = region_printf (&self->region, "agent %s", name);
}

/* Records an answer of admin_hear_all to a request that was sent at asked_ms. */
static void s_take (survey_t *self, survey_daemon_t *daemon, status_role_t role, json_t *answer,
                    uint64_t asked_ms)
{
    daemon->asked_ms = asked_ms;
    daemon->answered_ms = clock_wall_ms();
    json_array_append (self->answers, answer);
    daemon->json = answer;
    daemon->error = admin_text (answer, "error");
    if (json_is_null (answer) || json_is_false (json_object_get (answer, "ok"))) {
        daemon->reply = json_is_null (answer) ? REPLY_NONE : REPLY_REFUSAL;
        return;
    }
    const char *wrong = NULL;
    if (role == STATUS_OF_AGENT)
        daemon->agent = fields_read (status_agent_fields(), answer, &self->region, &wrong);
    else
        daemon->replica = fields_read (status_replica_fields(), answer, &self->region, &wrong);
    daemon->reply = wrong ? REPLY_MALFORMED : REPLY_STATUS;
    daemon->error = wrong ? region_printf (&self->region, "its status has no valid field \"%s\"", wrong) : "";
}

static survey_daemons_t s_ask (survey_t *self, survey_daemon_t *daemons, size_t n, status_role_t role,
                               uint32_t timeout_ms)
{
    json_t *request = json_pack ("{s:s, s:b}", "command", "status", "look", 1), *places = json_array();
    for (size_t i = 0; i < n; i++)
        json_array_append_new (places, json_pack ("{s:s}", "endpoint", daemons[i].endpoint));
    uint64_t asked_ms = clock_wall_ms();
    json_t *answers = n > 0 ? admin_hear_all (places, request, timeout_ms) : NULL;
    for (size_t i = 0; i < n; i++)
        s_take (self, &daemons[i], role, json_array_get (answers, i), asked_ms);
    json_decref (answers);
    json_decref (places);
    json_decref (request);
    return (survey_daemons_t){daemons, n};
}

survey_t *survey_new (const cluster_t *cluster, errinfo_t *error)
{
    uint64_t asked_ms = clock_wall_ms();
    json_t *answer = cluster_ask (cluster, "status", NULL, error);
    if (!answer)
        return NULL;
    survey_t *self = mem_calloc (1, sizeof *self);
    self->answers = json_array();
    survey_daemon_t *first = &self->first;
    first->name = first->subject = first->endpoint = region_text (&self->region, cluster->endpoints);
    bool is_agent = strcmp (admin_text (answer, "role"), status_role_names[STATUS_OF_AGENT]) == 0;
    s_take (self, first, is_agent ? STATUS_OF_AGENT : STATUS_OF_REPLICA, answer, asked_ms);
    json_decref (answer);
    if (first->agent)
        s_name_agent (self, first, first->agent->name);
    if (first->replica)
        s_name_replica (self, first, first->replica->replica);
    self->coordinator = first->replica;
    s_list_rms (self);
    return self;
}

void survey_destroy (survey_t **self_p)
{
    survey_t *self = *self_p;
    if (!self)
        return;
    json_decref (self->answers);
    region_clear (&self->region);
    free (self);
    *self_p = NULL;
}

void survey_ask_replicas (survey_t *self, uint32_t timeout_ms)
{
    if (!self->first.replica)
        return;
    status_member_list_t members = self->first.replica->members;
    survey_daemon_t *daemons = region_alloc (&self->region, members.n, sizeof *daemons);
    for (size_t i = 0; i < members.n; i++) {
        s_name_replica (self, &daemons[i], members.items[i].replica);
        daemons[i].endpoint = members.items[i].endpoint;
    }
    /* The only replica of a group has already answered.  It need not advertise an endpoint. */
    if (members.n == 1 && members.items[0].self) {
        s_take (self, daemons, STATUS_OF_REPLICA, self->first.json, self->first.asked_ms);
        self->replicas = (survey_daemons_t){daemons, 1};
    } else
        self->replicas = s_ask (self, daemons, members.n, STATUS_OF_REPLICA, timeout_ms);
    for (size_t i = 0; i < members.n; i++)
        if (daemons[i].replica && daemons[i].replica->leading)
            self->coordinator = daemons[i].replica;
    s_list_rms (self);
}

/* Adds an agent to the n daemons, unless it is among them. */
static void s_add_agent (survey_t *self, survey_daemon_t *daemons, size_t *n, const char *name,
                         const char *endpoint)
{
    if (s_find_daemon ((survey_daemons_t){daemons, *n}, name))
        return;
    s_name_agent (self, &daemons[*n], name);
    daemons[(*n)++].endpoint = endpoint;
}

/* Returns true if an agent is still checking the rights of its accounts. */
static bool s_ask_agents_once (survey_t *self, survey_which_t which, uint32_t timeout_ms)
{
    status_known_agent_list_t known = self->coordinator->agents;
    status_rm_list_t rms = self->coordinator->rms;
    survey_daemon_t *daemons = region_alloc (&self->region, known.n + rms.n, sizeof *daemons);
    size_t n = 0;
    for (size_t i = 0; which == SURVEY_ALL && i < known.n; i++)
        s_add_agent (self, daemons, &n, known.items[i].agent, known.items[i].endpoint);
    for (size_t i = 0; i < rms.n; i++)
        if (rms.items[i].up)
            s_add_agent (self, daemons, &n, rms.items[i].agent, rms.items[i].endpoint);
    self->agents = s_ask (self, daemons, n, STATUS_OF_AGENT, timeout_ms);
    s_list_rms (self);
    bool is_looking = false;
    for (size_t i = 0; i < self->rms.n; i++)
        is_looking |= self->rms.items[i].own && self->rms.items[i].own->looking;
    return is_looking;
}

void survey_ask_agents (survey_t *self, const cluster_t *cluster, survey_which_t which, uint32_t timeout_ms)
{
    if (!self->coordinator)
        return;
    uint64_t since_ms = clock_ms();
    while (s_ask_agents_once (self, which, timeout_ms))
        if (clock_ms() - since_ms >= cluster_others_ms (cluster) || !cluster_wait (cluster, since_ms))
            break;
}

/* --- the group ----------------------------------------------------------------------------------- */

uint64_t survey_leader (const survey_t *self)
{
    const status_replica_t *best = self->coordinator;
    if (!best)
        return 0;
    if (self->replicas.n > 0)
        return best == self->first.replica ? 0 : best->replica;
    if (best->leading)
        return best->replica;
    return best->leader ? best->leader->replica : 0;
}

size_t survey_count_answers (survey_daemons_t daemons)
{
    size_t n = 0;
    for (size_t i = 0; i < daemons.n; i++)
        n += daemons.items[i].reply == REPLY_STATUS || daemons.items[i].reply == REPLY_MALFORMED;
    return n;
}

bool survey_has_malformed (survey_daemons_t daemons)
{
    for (size_t i = 0; i < daemons.n; i++)
        if (daemons.items[i].reply == REPLY_MALFORMED)
            return true;
    return false;
}

/* --- keys ---------------------------------------------------------------------------------------- */

field_keys_t survey_keys (const survey_daemon_t *daemon)
{
    return daemon->replica ? daemon->replica->keyring : daemon->agent->keyring;
}

/* A daemon that uses keys is silent to a program without a key.  Such silence says nothing about the group.
 */
static const char *s_key_problem_of (const survey_t *self, survey_daemons_t daemons)
{
    for (size_t i = 0; i < daemons.n; i++) {
        const survey_daemon_t *daemon = &daemons.items[i];
        if (daemon->reply == REPLY_REFUSAL)
            return daemon->error;
        bool lacks_key =
            self->coordinator->keyring.use == KEYS_KEYRING && cluster_may_lack_key (daemon->endpoint);
        if (daemon->reply == REPLY_NONE && lacks_key)
            return "the cluster uses keys, and TXCOORD_KEY is not set";
    }
    return NULL;
}

const char *survey_key_problem (const survey_t *self, const cluster_t *cluster, const errinfo_t *error)
{
    int code = error ? error->code : TXC_OK;
    if (code == TXC_EPERM || code == TXC_ECONFIG)
        return error->text;
    if (self) {
        const char *problem = s_key_problem_of (self, self->replicas);
        return problem || self->replicas.n > 1 ? problem : s_key_problem_of (self, self->agents);
    }
    if (code == TXC_ECONN && cluster_may_lack_key (cluster->endpoints))
        return "TXCOORD_KEY is not set, and the coordinator is silent: it needs a key, or it does not run";
    return NULL;
}
