/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/survey.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "os/system.h"

enum { FRESH_PROBE_MS = 1000 }; /* the wait for a new probe, if a recent commit or probe is known */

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

/* Formats a duration as " for 40 s, since 14:02:11 UTC", and 0 as "".  The time helps to find the beginning
 * in the logs, which use UTC, too. */
static const char *s_since (region_t *region, uint64_t ms)
{
    if (ms == 0)
        return "";
    char lasts[DURATION_SIZE], clock[32] = "?";
    time_t began = time (NULL) - (time_t) (ms / 1000);
    struct tm broken;
    if (gmtime_r (&began, &broken))
        strftime (clock, sizeof clock, ms < 12 * 3600000 ? "%H:%M:%S UTC" : "%Y-%m-%d %H:%M UTC", &broken);
    return region_printf (region, " for %s, since %s", duration_format (ms, lasts), clock);
}

static const char *s_summary (const status_rm_t *rm, survey_condition_t condition)
{
    switch (condition) {
    case CONDITION_AGENT_SILENT:
        return "agent unreachable";
    case CONDITION_LOG_REJECTED:
        return "log rejected";
    case CONDITION_ERROR:
        return rm->up ? "up, but with an error" : "down";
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

static const char *s_describe (region_t *region, const survey_rm_t *rm)
{
    const status_rm_t *entry = &rm->entry;
    if (rm->condition == CONDITION_AGENT_SILENT)
        return region_printf (region, "%s%s", rm->summary, s_since (region, entry->silent_ms));
    if (rm->condition == CONDITION_ERROR)
        return region_printf (region, "%s%s: %s", rm->summary, s_since (region, entry->error_ms),
                              entry->error);
    if (rm->condition == CONDITION_LOG_REJECTED && *entry->error)
        return region_printf (region, "%s: %s", rm->summary, entry->error);
    return rm->summary;
}

const survey_daemon_t *survey_find_daemon (survey_daemons_t daemons, const char *name)
{
    for (size_t i = 0; i < daemons.n; i++)
        if (strcmp (daemons.items[i].name, name) == 0)
            return &daemons.items[i];
    return NULL;
}

static survey_rm_t s_rm_of_coordinator (const survey_t *self, const status_rm_t *entry)
{
    survey_rm_t rm = {.entry = *entry, .agent = survey_find_daemon (self->agents, entry->agent)};
    const status_agent_t *status = rm.agent ? rm.agent->agent : NULL;
    for (size_t i = 0; status && i < status->rms.n; i++)
        if (strcmp (status->rms.items[i].rm, entry->rm) == 0)
            rm.agent_view = &status->rms.items[i];
    return rm;
}

static survey_rm_t s_rm_of_agent (const survey_t *self, const status_database_t *agent_view)
{
    /* The error of a connection may be old, so it counts only while the database is down. */
    const char *error =
        *agent_view->last_error || agent_view->up ? agent_view->last_error : agent_view->connection_error;
    status_rm_t entry = {.rm = agent_view->rm,
                         .agent = agent_view->agent,
                         .endpoint = "",
                         .up = agent_view->up,
                         .error = error,
                         .rm_state = agent_view->rm_state,
                         .objection = "",
                         .unexplained = "",
                         .gap = agent_view->gap,
                         .foreign = agent_view->foreign};
    return (survey_rm_t){.entry = entry, .agent = &self->first, .agent_view = agent_view};
}

/* Silence must not look like a database without warnings.  A malformed status is a finding of its own. */
static status_finding_list_t s_warnings (region_t *region, const survey_rm_t *rm)
{
    if (rm->agent_view)
        return rm->agent_view->warnings;
    if (!rm->agent || rm->agent->reply == REPLY_MALFORMED || !rm->entry.up)
        return (status_finding_list_t){0};

    status_finding_t *unknown = region_alloc (region, 1, sizeof *unknown);
    *unknown = (status_finding_t){.check = "examination",
                                  .result = RESULT_WARNING,
                                  .text = region_printf (region, "its agent %s cannot be asked at %s",
                                                         rm->entry.agent, rm->entry.endpoint),
                                  .consequence = "the warnings about this database are not known",
                                  .remedy = "check the agent, the network and your key"};
    return (status_finding_list_t){unknown, 1};
}

/* Makes self->rms anew from the answers so far. */
static void s_list_rms (survey_t *self)
{
    if (self->first.reply != REPLY_VALID)
        return;

    const status_agent_t *agent = self->first.agent;
    size_t n = agent ? agent->rms.n : self->coordinator->rms.n;
    survey_rm_t *rms = region_alloc (self->region, n, sizeof *rms);
    for (size_t i = 0; i < n; i++) {
        rms[i] = agent ? s_rm_of_agent (self, &agent->rms.items[i])
                       : s_rm_of_coordinator (self, &self->coordinator->rms.items[i]);
        rms[i].condition = s_condition (self, &rms[i].entry);
        rms[i].summary = s_summary (&rms[i].entry, rms[i].condition);
        rms[i].state = s_describe (self->region, &rms[i]);
        rms[i].warnings = s_warnings (self->region, &rms[i]);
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
    daemon->name = region_printf (self->region, "%" PRIu64, number);
    daemon->subject = region_printf (self->region, "replica %s", daemon->name);
}

static void s_name_agent (survey_t *self, survey_daemon_t *daemon, const char *name)
{
    daemon->name = name;
    daemon->subject = region_printf (self->region, "agent %s", name);
}

static fields_t s_fields_of (status_role_t role)
{
    return role == STATUS_OF_AGENT ? status_agent_fields() : status_replica_fields();
}

/* Records the reply to a request that was sent at asked_ms. */
static void s_take (survey_t *self, survey_daemon_t *daemon, status_role_t role, const admin_reply_t *reply,
                    uint64_t asked_ms)
{
    daemon->asked_ms = asked_ms;
    daemon->answered_ms = clock_wall_ms();
    daemon->reply = reply->kind;
    if (role == STATUS_OF_AGENT)
        daemon->agent = reply->answer;
    else
        daemon->replica = reply->answer;

    if (reply->kind == REPLY_MALFORMED)
        daemon->error =
            region_printf (self->region, "its status has no valid field \"%s\"", reply->wrong_field);
    else
        daemon->error = reply->refusal ? reply->refusal : "";
}

/* Asks those of the n daemons that `selects` accepts, or all for NULL.  A status stays if no new one
 * comes. */
static void s_ask (survey_t *self, survey_daemon_t *daemons, size_t n,
                   bool (*selects) (const survey_daemon_t *), status_role_t role, uint32_t timeout_ms)
{
    survey_daemon_t **asked = region_alloc (self->region, n, sizeof *asked);
    field_texts_t endpoints = {0};
    for (size_t i = 0; i < n; i++) {
        if (selects && !selects (&daemons[i]))
            continue;
        asked[endpoints.n] = &daemons[i];
        field_texts_add (&endpoints, daemons[i].endpoint, self->region);
    }
    if (endpoints.n == 0)
        return;

    uint64_t asked_ms = clock_wall_ms();
    json_t *request = json_pack ("{s:s, s:b}", "command", "status", "look", 1);
    const admin_reply_t *replies =
        admin_ask_all (endpoints, request, s_fields_of (role), timeout_ms, self->region);

    for (size_t i = 0; i < endpoints.n; i++) {
        bool is_status = replies[i].kind == REPLY_VALID || replies[i].kind == REPLY_MALFORMED;
        if (is_status || asked[i]->reply != REPLY_VALID)
            s_take (self, asked[i], role, &replies[i], asked_ms);
    }
}

static bool s_has_status (const survey_daemon_t *daemon)
{
    return daemon->reply == REPLY_VALID;
}

static bool s_is_silent (const survey_daemon_t *daemon)
{
    return daemon->reply == REPLY_NONE;
}

static bool s_is_probing (const survey_daemon_t *daemon)
{
    for (size_t i = 0; daemon->agent && i < daemon->agent->rms.n; i++)
        if (daemon->agent->rms.items[i].looking)
            return true;
    return false;
}

static bool s_lacks_evidence (const survey_daemon_t *daemon)
{
    for (size_t i = 0; daemon->agent && i < daemon->agent->rms.n; i++)
        if (daemon->agent->rms.items[i].progress == PROGRESS_UNKNOWN)
            return true;
    return false;
}

static bool s_needs_its_probe (const survey_daemon_t *daemon)
{
    return s_is_probing (daemon) && s_lacks_evidence (daemon);
}

static bool s_is_any (const survey_daemon_t *daemons, size_t n, bool (*selects) (const survey_daemon_t *))
{
    for (size_t i = 0; i < n; i++)
        if (selects (&daemons[i]))
            return true;
    return false;
}

/* A status without a valid role counts as a replica's, whose table then reports the field. */
static status_role_t s_role_of (const json_t *answer, region_t *region)
{
    const char *wrong;
    const status_daemon_t *daemon = fields_read (status_daemon_fields(), answer, region, &wrong);
    return daemon ? daemon->role : STATUS_OF_REPLICA;
}

survey_t *survey_new (const cluster_t *cluster, errinfo_t *error)
{
    region_t *region = cluster->region;
    uint64_t asked_ms = clock_wall_ms();
    const json_t *answer =
        admin_ask_json (cluster->endpoints, admin_request ("status"), cluster->timeout_ms, region, error);
    if (!answer)
        return NULL;

    status_role_t role = s_role_of (answer, region);
    admin_reply_t reply = {0};
    reply.answer = fields_read (s_fields_of (role), answer, region, &reply.wrong_field);
    reply.kind = reply.answer ? REPLY_VALID : REPLY_MALFORMED;

    survey_t *self = region_alloc (region, 1, sizeof *self);
    self->region = region;
    survey_daemon_t *first = &self->first;
    first->name = first->subject = first->endpoint = region_text (region, cluster->endpoints);
    s_take (self, first, role, &reply, asked_ms);
    if (first->agent)
        s_name_agent (self, first, first->agent->name);
    if (first->replica)
        s_name_replica (self, first, first->replica->replica);

    self->coordinator = first->replica;
    s_list_rms (self);
    return self;
}

static bool s_has_heard (const status_replica_t *status, uint64_t number, uint64_t within_ms)
{
    for (size_t i = 0; status && i < status->members.n; i++) {
        const status_member_t *member = &status->members.items[i];
        if (member->replica == number)
            return member->self || (member->heard_ms && *member->heard_ms < within_ms);
    }
    return false;
}

/* A silent replica may be dead, or only out of this program's reach.  So the others are asked again after the
 * wait, whether they have heard it meanwhile. */
static void s_ask_members (survey_t *self, survey_daemon_t *daemons, size_t n, uint32_t timeout_ms)
{
    s_ask (self, daemons, n, NULL, STATUS_OF_REPLICA, timeout_ms);
    if (!s_is_any (daemons, n, s_is_silent))
        return;

    s_ask (self, daemons, n, s_has_status, STATUS_OF_REPLICA, timeout_ms);
    for (size_t i = 0; i < n; i++)
        for (size_t k = 0; k < n; k++) {
            /* The first replica may have answered only at another endpoint than the one that it
             * advertises. */
            bool has_only_first = !daemons[k].replica && daemons[k].number == self->first.number;
            const status_replica_t *status = has_only_first ? self->first.replica : daemons[k].replica;
            if (s_has_heard (status, daemons[i].number, timeout_ms / 2))
                daemons[i].is_heard_by_others = true;
        }
}

void survey_ask_replicas (survey_t *self, uint32_t timeout_ms)
{
    if (!self->first.replica)
        return;
    status_member_list_t members = self->first.replica->members;
    survey_daemon_t *daemons = region_alloc (self->region, members.n, sizeof *daemons);
    for (size_t i = 0; i < members.n; i++) {
        s_name_replica (self, &daemons[i], members.items[i].replica);
        daemons[i].endpoint = members.items[i].endpoint;
    }

    /* The only replica of a group has already answered.  It need not advertise an endpoint. */
    if (members.n == 1 && members.items[0].self) {
        daemons[0] = self->first;
        daemons[0].endpoint = members.items[0].endpoint;
    } else
        s_ask_members (self, daemons, members.n, timeout_ms);

    self->replicas = (survey_daemons_t){daemons, members.n};
    for (size_t i = 0; i < members.n; i++)
        if (daemons[i].replica && daemons[i].replica->leading)
            self->coordinator = daemons[i].replica;
    s_list_rms (self);
}

/* Adds an agent to the n daemons, unless it is among them. */
static void s_add_agent (survey_t *self, survey_daemon_t *daemons, size_t *n, const char *name,
                         const char *endpoint)
{
    if (survey_find_daemon ((survey_daemons_t){daemons, *n}, name))
        return;
    s_name_agent (self, &daemons[*n], name);
    daemons[(*n)++].endpoint = endpoint;
}

static void s_await_probes (survey_t *self, survey_daemon_t *daemons, size_t n, const cluster_t *cluster,
                            uint32_t timeout_ms)
{
    bool (*is_awaited) (const survey_daemon_t *) = cluster->look_ms ? s_is_probing : s_needs_its_probe;
    const cluster_t limit = {.look_ms = cluster->look_ms ? cluster->look_ms : FRESH_PROBE_MS};
    uint64_t since_ms = clock_ms();
    while (s_is_any (daemons, n, is_awaited) && cluster_wait (&limit, since_ms)) {
        s_ask (self, daemons, n, is_awaited, STATUS_OF_AGENT, timeout_ms);

        /* On a slow link each request starts a new probe, so a wait for the newest one would never end. */
        if (clock_ms() - since_ms >= FRESH_PROBE_MS)
            is_awaited = s_needs_its_probe;
    }
    s_list_rms (self);
}

void survey_ask_agents (survey_t *self, const cluster_t *cluster, survey_which_t which, uint32_t timeout_ms)
{
    if (self->first.agent) {
        s_ask (self, &self->first, 1, s_lacks_evidence, STATUS_OF_AGENT, timeout_ms);
        s_await_probes (self, &self->first, 1, cluster, timeout_ms);
    }
    if (!self->coordinator)
        return;

    status_known_agent_list_t known = self->coordinator->agents;
    status_rm_list_t rms = self->coordinator->rms;
    survey_daemon_t *daemons = region_alloc (self->region, known.n + rms.n, sizeof *daemons);
    size_t n = 0;
    for (size_t i = 0; i < known.n; i++) {
        bool is_heard = *known.items[i].endpoint && !known.items[i].silent_ms;
        if (is_heard || which == SURVEY_ALL)
            s_add_agent (self, daemons, &n, known.items[i].agent, known.items[i].endpoint);
    }

    for (size_t i = 0; i < rms.n; i++)
        if (*rms.items[i].endpoint && !rms.items[i].silent_ms)
            s_add_agent (self, daemons, &n, rms.items[i].agent, rms.items[i].endpoint);

    s_ask (self, daemons, n, NULL, STATUS_OF_AGENT, timeout_ms);
    for (size_t i = 0; i < n; i++)
        if (s_is_silent (&daemons[i]))
            cluster_note_silence (cluster, daemons[i].endpoint);

    self->agents = (survey_daemons_t){daemons, n};
    s_await_probes (self, daemons, n, cluster, timeout_ms);
}

/* --- the group ----------------------------------------------------------------------------------- */

uint64_t survey_leader (const survey_t *self)
{
    const status_replica_t *best = self->coordinator;
    if (!best)
        return 0;

    if (self->replicas.n > 0) {
        for (size_t i = 0; i < self->replicas.n; i++)
            if (self->replicas.items[i].replica == best && best->leading)
                return best->replica;
        return 0;
    }

    if (best->leading)
        return best->replica;
    return best->leader ? best->leader->replica : 0;
}

/* True if this replica follows a leader that runs, but has given this program no valid status. */
static bool s_names_hidden_leader (const survey_t *self, const status_replica_t *status)
{
    for (size_t i = 0; status && status->leader && i < self->replicas.n; i++) {
        const survey_daemon_t *daemon = &self->replicas.items[i];
        if (daemon->number == status->leader->replica)
            return daemon->reply == REPLY_NONE ? daemon->is_heard_by_others : daemon->reply != REPLY_VALID;
    }
    return false;
}

bool survey_is_leaderless (const survey_t *self)
{
    if (!self->coordinator || survey_leader (self) || survey_has_malformed (self->replicas))
        return false;
    for (size_t i = 0; i < self->replicas.n; i++)
        if (s_names_hidden_leader (self, self->replicas.items[i].replica))
            return false;
    return !s_names_hidden_leader (self, self->first.replica);
}

size_t survey_count_answers (survey_daemons_t daemons)
{
    size_t n = 0;
    for (size_t i = 0; i < daemons.n; i++)
        if (daemons.items[i].reply == REPLY_VALID || daemons.items[i].reply == REPLY_MALFORMED)
            n++;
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

/* A daemon that uses keys is silent to a program without a key.  Such silence says nothing about the
 * group. */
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
        if (problem || self->replicas.n > 1)
            return problem;

        /* A single replica may be reached through a Unix socket, so only the agents can show the problem. */
        return s_key_problem_of (self, self->agents);
    }
    if (code == TXC_ECONN && cluster_may_lack_key (cluster->endpoints))
        return "TXCOORD_KEY is not set, and the coordinator is silent: it needs a key, or it does not run";
    return NULL;
}
