/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.c - adds the checks that need further questions to the findings of health.h.
 *
 * The doctor asks every daemon for its status, and compares the answers.  The checks of a database come from
 * its agent, and so from the plugin (`examine` in txc_rm.h).
 */
#include "config.h"

#include "admin/doctor.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "os/system.h"
#include "admin/admin.h"
#include "admin/health.h"

enum { CLOCK_MS = 2000 }; /* by how much a clock may differ from that of this program */

typedef struct s_doctor {
    const doctor_options_t *options;
    survey_t *survey;
    json_t *checks;
    json_t *failovers; /* the sentence that says what a failover can lose, by resource manager */
} s_doctor_t;

/* --- the kinds of findings ---------------------------------------------------------- */

static const finding_kind_t s_clock_differs = {
    .check = "clocks",
    .result = RESULT_WARNING,
    .consequence = "times in logs and ages of transactions are wrong",
    .remedy = "run NTP on all machines",
};
static const finding_kind_t s_agent_refuses = {
    .check = "keys",
    .result = RESULT_FAILED,
    .consequence = "its state is not known",
    .remedy = "set TXCOORD_KEY to the key of an operator or a monitor",
};
static const finding_kind_t s_agent_silent = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "applications cannot use its databases, or these have no standby agent",
    .remedy = "start it, or repair the network or its advertised address",
};
static const finding_kind_t s_no_connection = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "the group may find no leader after the next failure",
    .remedy = "start that replica, or repair the network or the keyring",
};
static const finding_kind_t s_other_version = {
    .check = "versions",
    .result = RESULT_WARNING,
    .consequence = "only neighbouring releases work together",
    .remedy = "complete the upgrade",
};
static const finding_kind_t s_insecure = {
    .check = "keys",
    .result = RESULT_WARNING,
    .consequence = "everybody who reaches its TCP ports can run SQL or end transactions",
    .remedy = "give it a key and the keyring (doc/operations/security.md)",
};
static const finding_kind_t s_other_keyring = {
    .check = "keys",
    .result = RESULT_WARNING,
    .consequence = "it can refuse a new key, or accept a revoked one",
    .remedy = "finish the installation of the last change, so that all daemons load the same keyring",
};
static const finding_kind_t s_not_examined = {
    .check = "examination",
    .result = RESULT_FAILED,
    .consequence = "its checks are missing or old",
    .remedy = "check again, with more time: txctl doctor --timeout 60s",
};
static const finding_kind_t s_no_database = {
    .check = "served",
    .result = RESULT_WARNING,
    .consequence = "transactions cannot use a database",
    .remedy = "start txagent",
};
static const finding_kind_t s_not_listed = {
    .check = "prepared",
    .result = RESULT_FAILED,
    .consequence = "old branches are not known",
    .remedy = "run txctl in-doubt",
};
static const finding_kind_t s_in_doubt = {
    .check = "prepared",
    .result = RESULT_WARNING,
    .consequence = "they hold locks",
    .remedy = "txctl in-doubt says why, and how to end them",
};
static const finding_kind_t s_unused_accept = {
    .check = "accept",
    .result = RESULT_NOTE,
    .consequence = "",
    .remedy = "correct the name, or leave it out",
};

/* --- the list --------------------------------------------------------------------- */

static bool s_has_result (const json_t *check, const char *result)
{
    return strcmp (admin_text (check, "result"), result) == 0;
}

/* True if this list with commas has the name. */
static bool s_lists (const char *list, const char *name)
{
    while (list && *list) {
        size_t size = strcspn (list, ",");
        if (size == strlen (name) && strncmp (list, name, size) == 0)
            return true;
        list += size + (list[size] == ',');
    }
    return false;
}

static void s_accept_warnings (s_doctor_t *self)
{
    size_t index;
    json_t *check;
    json_array_foreach (self->checks, index, check)
    {
        if (s_has_result (check, "warning") && s_lists (self->options->accept, admin_text (check, "check")))
            json_object_set_new (check, "result", json_string ("accepted"));
    }
}

/* True if the list has a result of this check for the subject.  Every subject is a part of "cluster". */
static bool s_has (const s_doctor_t *self, const char *subject, const char *check)
{
    size_t index;
    json_t *one;
    json_array_foreach (self->checks, index, one)
    {
        bool is_meant =
            strcmp (subject, "cluster") == 0 || strcmp (admin_text (one, "subject"), subject) == 0;
        if (is_meant && strcmp (admin_text (one, "check"), check) == 0)
            return true;
    }
    return false;
}

/* Says that the check has passed, unless the list has a result of it. */
static void s_pass (s_doctor_t *self, const char *subject, const char *check, const char *text)
{
    const finding_kind_t passed = {.check = check, .result = RESULT_OK, .consequence = "", .remedy = ""};
    if (!s_has (self, subject, check))
        health_add (self->checks, &passed, subject, "%s", text);
}

/* --- the daemons ------------------------------------------------------------------- */

/* The daemon has read its clock between two readings of ours, so a slow answer is no false alarm. */
static void s_check_clock (s_doctor_t *self, const survey_daemon_t *daemon, uint64_t time_ms)
{
    char by[DURATION_SIZE];
    bool is_ahead = time_ms > daemon->answered_ms + CLOCK_MS,
         is_behind = time_ms + CLOCK_MS < daemon->asked_ms;
    if (is_ahead || is_behind)
        health_add (
            self->checks, &s_clock_differs, daemon->subject, "its clock is %s %s the clock of %s",
            duration_format (is_ahead ? time_ms - daemon->answered_ms : daemon->asked_ms - time_ms, by),
            is_ahead ? "ahead of" : "behind", self->options->program);
}

static void s_check_version (s_doctor_t *self, const survey_daemon_t *daemon, const char *version)
{
    const char *usual = self->survey->coordinator->version;
    if (strcmp (version, usual) != 0)
        health_add (self->checks, &s_other_version, daemon->subject, "it has version %s, and the leader %s",
                    version, usual);
}

static void s_check_keys (s_doctor_t *self, const survey_daemon_t *daemon)
{
    field_keys_t keys = survey_keys (daemon), usual = self->survey->coordinator->keyring;
    bool are_comparable = keys.use == KEYS_KEYRING && usual.use == KEYS_KEYRING;
    if (keys.use == KEYS_INSECURE)
        health_add (self->checks, &s_insecure, daemon->subject, "it has insecure = 1");
    else if (are_comparable && keys.digest != usual.digest)
        health_add (self->checks, &s_other_keyring, daemon->subject,
                    "its keyring differs from that of the leader");
}

/* Followers send each other nothing, so a broken connection between them would show only in an election. */
static void s_check_replica (s_doctor_t *self, const survey_daemon_t *daemon)
{
    const status_replica_t *status = daemon->replica;
    if (!status)
        return;
    for (size_t i = 0; i < status->members.n; i++) {
        const status_member_t *member = &status->members.items[i];
        if (!member->self && !member->connected)
            health_add (self->checks, &s_no_connection, daemon->subject,
                        "it has no connection to replica %" PRIu64 " at %s", member->replica,
                        member->endpoint);
    }
    s_check_clock (self, daemon, status->time_ms);
    s_check_version (self, daemon, status->version);
    s_check_keys (self, daemon);
}

/* The leader may hear an agent that this program, and so an application, cannot reach. */
static void s_check_agent (s_doctor_t *self, const survey_daemon_t *daemon)
{
    const char *program = self->options->program;
    if (daemon->reply == REPLY_REFUSAL)
        health_add (self->checks, &s_agent_refuses, daemon->subject, "%s cannot ask it: %s", program,
                    daemon->error);
    if (daemon->reply == REPLY_NONE && !s_has (self, daemon->subject, "reachability"))
        health_add (self->checks, &s_agent_silent, daemon->subject, "it does not answer %s at %s%s", program,
                    daemon->endpoint, cluster_key_hint (daemon->endpoint));
    if (daemon->reply != REPLY_STATUS)
        return;
    health_judge_agent (self->checks, daemon);
    s_check_clock (self, daemon, daemon->agent->time_ms);
    s_check_version (self, daemon, daemon->agent->version);
    s_check_keys (self, daemon);
}

static void s_check_daemons (s_doctor_t *self)
{
    const survey_t *survey = self->survey;
    for (size_t i = 0; i < survey->replicas.n; i++)
        s_check_replica (self, &survey->replicas.items[i]);
    for (size_t i = 0; i < survey->agents.n; i++)
        s_check_agent (self, &survey->agents.items[i]);
    /* No check of the whole cluster has passed if a status could not be read. */
    if (survey_has_malformed (survey->replicas) || survey_has_malformed (survey->agents))
        return;
    char leads[48], reaches[96], clocks[96];
    snprintf (leads, sizeof leads, "replica %" PRIu64 " leads", survey_leader (survey));
    snprintf (reaches, sizeof reaches, "%s reaches all daemons, and the daemons reach the replicas",
              self->options->program);
    snprintf (clocks, sizeof clocks, "no clock differs from that of %s by more than 2 s",
              self->options->program);
    s_pass (self, "cluster", "leader", leads);
    s_pass (self, "cluster", "reachability", reaches);
    s_pass (self, "cluster", "versions", "the daemons have the same version");
    s_pass (self, "cluster", "keys", "no daemon is insecure, and no keyring differs");
    s_pass (self, "cluster", "clocks", clocks);
    s_pass (self, "cluster", "log_space", "the disks of the logs have free space");
    if (survey_leader (survey))
        s_pass (self, "cluster", "damage", "no damage is open");
}

/* --- the databases ------------------------------------------------------------------ */

/* Lets the agents of these resource managers examine them.  Returns an answer for each, or null. */
static json_t *s_examine (const s_doctor_t *self, const json_t *rms)
{
    for (uint64_t since_ms = clock_ms();;) {
        json_t *request = json_pack ("{s:s, s:I}", "command", "examine", "within_ms",
                                     (json_int_t) (clock_ms() - since_ms + self->options->reuse_ms));
        json_t *answers = admin_ask_all (rms, request, self->options->cluster.timeout_ms), *rm;
        json_decref (request);
        bool is_looking = false;
        size_t index;
        json_array_foreach (rms, index, rm)
        {
            const json_t *answer = json_array_get (answers, index);
            is_looking |= admin_bool (cluster_find_rm (answer, admin_text (rm, "rm")), "looking");
        }
        if (!is_looking || !cluster_wait (&self->options->cluster, since_ms))
            return answers;
        json_decref (answers);
    }
}

/* examined: the agent's findings about the resource manager, or NULL. */
static void s_check_database (s_doctor_t *self, const status_rm_t *rm, const json_t *examined)
{
    const char *name = rm->rm, *failover = admin_text (examined, "failover");
    const char *error = !examined                          ? "its agent has not examined it"
                        : admin_bool (examined, "looking") ? "the examination takes too long"
                                                           : admin_text (examined, "error");
    char serves[AGENT_NAME_MAX + 32];
    snprintf (serves, sizeof serves, "agent %s serves it", rm->agent);
    s_pass (self, name, "served", serves);
    if (*error && rm->up)
        health_add (self->checks, &s_not_examined, name, "%s", error);
    size_t index;
    json_t *finding;
    json_array_foreach (admin_list (examined, "findings"), index, finding)
    {
        json_object_set_new (finding, "subject", json_string (name));
        json_array_append (self->checks, finding);
    }
    if (*error)
        failover = "The database was not examined, so it is not known what a failover can lose.";
    else if (!*failover)
        failover = "Its plugin cannot tell what a failover can lose.";
    json_object_set_new (self->failovers, name, json_string (failover));
}

static void s_check_databases (s_doctor_t *self)
{
    const survey_rm_t *rms = self->survey->rms.items;
    size_t n = self->survey->rms.n;
    json_t *reached = json_array();
    for (size_t i = 0; i < n; i++)
        if (rms[i].own)
            json_array_append_new (reached, fields_write (status_rm_fields(), &rms[i].entry));
    json_t *answers = s_examine (self, reached);
    for (size_t i = 0, next = 0; i < n; i++) {
        const json_t *answer = rms[i].own ? json_array_get (answers, next++) : NULL;
        s_check_database (self, &rms[i].entry, cluster_find_rm (answer, rms[i].entry.rm));
    }
    if (n == 0)
        health_add (self->checks, &s_no_database, "cluster", "no agent has registered a database");
    json_decref (answers);
    json_decref (reached);
}

/* One line for all: txctl in-doubt has the details. */
static void s_check_prepared (s_doctor_t *self)
{
    errinfo_t error;
    json_t *answer = json_object();
    int rc = cluster_add_branches (&self->options->cluster, CLUSTER_IN_DOUBT, NULL, self->options->older_ms,
                                   answer, &error);
    size_t own = json_array_size (admin_list (answer, "branches"));
    if (rc != TXC_OK)
        health_add (self->checks, &s_not_listed, "cluster", "%s", error.text);
    else if (own > 0 && !s_has (self, "cluster", "stuck"))
        health_add (self->checks, &s_in_doubt, "cluster", "%zu branches are in doubt", own);
    if (!s_has (self, "cluster", "stuck"))
        s_pass (self, "cluster", "prepared", "the agents that answer know no old prepared branch");
    json_decref (answer);
}

/* --- the report --------------------------------------------------------------------- */

long long doctor_count (const json_t *report, const char *result)
{
    long long count = 0;
    size_t index;
    json_t *check;
    json_array_foreach (admin_list (report, "checks"), index, check)
    {
        count += s_has_result (check, result);
    }
    return count;
}

/* Adds a note for each name in --accept that no check has, because the name may be misspelt. */
static void s_note_unused_accepts (s_doctor_t *self)
{
    for (const char *list = self->options->accept; list && *list;) {
        size_t size = strcspn (list, ",");
        bool is_used = size == 0;
        for (size_t i = 0; i < json_array_size (self->checks); i++) {
            const char *check = admin_text (json_array_get (self->checks, i), "check");
            is_used |= strlen (check) == size && strncmp (check, list, size) == 0;
        }
        if (!is_used)
            health_add (self->checks, &s_unused_accept, "txctl",
                        "--accept has no effect: this run has no check named %.*s", (int) size, list);
        list += size + (list[size] == ',');
    }
}

json_t *doctor_report (const doctor_options_t *options, errinfo_t *error)
{
    const cluster_t *cluster = &options->cluster;
    s_doctor_t self = {.options = options, .survey = survey_new (cluster, error)};
    if (!self.survey)
        return NULL;
    if (self.survey->first.agent) {
        survey_destroy (&self.survey);
        error_set (error, TXC_ECONFIG, "%s is an agent: name the coordinator", cluster->endpoints);
        return NULL;
    }
    survey_ask_replicas (self.survey, cluster->timeout_ms);
    bool has_leader = survey_leader (self.survey) != 0;
    if (has_leader)
        survey_ask_agents (self.survey, cluster, SURVEY_ALL, cluster->timeout_ms);
    self.checks = health_judge_without_checks (self.survey);
    self.failovers = json_object();
    if (self.survey->coordinator)
        s_check_daemons (&self);
    if (has_leader) {
        s_check_prepared (&self);
        s_check_databases (&self);
    }
    s_accept_warnings (&self);
    s_note_unused_accepts (&self);
    json_t *report = json_pack ("{s:o, s:o}", "checks", self.checks, "failover", self.failovers);
    health_write (report, health_of (self.checks));
    survey_destroy (&self.survey);
    return report;
}
