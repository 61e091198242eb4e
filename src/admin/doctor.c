/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.c - adds the checks that need further requests to the findings of health.h.
 *
 * The doctor asks every daemon for its status, and compares the answers.  The checks of a database come from
 * its agent, and so from the plugin (`examine` in txc_rm.h).
 */
#include "config.h"

#include "admin/doctor.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/accept.h"
#include "base/duration.h"
#include "os/system.h"

enum { CLOCK_MS = 2000 }; /* by how much a clock may differ from that of this program */

typedef struct doctor {
    const doctor_options_t *options;
    survey_t *survey;
    health_findings_t checks;
} doctor_t;

FIELDS_DEFINE (doctor_report, DOCTOR_REPORT)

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

static void s_accept_warnings (doctor_t *self)
{
    for (size_t i = 0; i < self->checks.list.n; i++) {
        health_finding_t *finding = &self->checks.list.items[i];
        if (finding->result == RESULT_WARNING && accept_has (self->options->accept, finding->check))
            finding->result = RESULT_ACCEPTED;
    }
}

/* True if the list has a result of this check for the subject.  Every subject is a part of "cluster". */
static bool s_has_result (const doctor_t *self, const char *subject, const char *check)
{
    for (size_t i = 0; i < self->checks.list.n; i++) {
        const health_finding_t *finding = &self->checks.list.items[i];
        bool is_meant = strcmp (subject, "cluster") == 0 || strcmp (finding->subject, subject) == 0;
        if (is_meant && strcmp (finding->check, check) == 0)
            return true;
    }
    return false;
}

/* Says that the check has passed, unless the list has a result of it. */
static void s_pass (doctor_t *self, const char *subject, const char *check, const char *text)
{
    const finding_kind_t passed = {.check = check, .result = RESULT_OK, .consequence = "", .remedy = ""};
    if (!s_has_result (self, subject, check))
        health_add (&self->checks, &passed, subject, "%s", text);
}

/* --- the daemons ------------------------------------------------------------------- */

/* The daemon has read its clock between two readings of ours, so a slow answer is no false alarm. */
static void s_check_clock (doctor_t *self, const survey_daemon_t *daemon, uint64_t time_ms)
{
    char by[DURATION_SIZE];
    bool is_ahead = time_ms > daemon->answered_ms + CLOCK_MS;
    bool is_behind = time_ms + CLOCK_MS < daemon->asked_ms;
    if (is_ahead || is_behind)
        health_add (
            &self->checks, &s_clock_differs, daemon->subject, "its clock is %s %s the clock of %s",
            duration_format (is_ahead ? time_ms - daemon->answered_ms : daemon->asked_ms - time_ms, by),
            is_ahead ? "ahead of" : "behind", self->options->program);
}

static void s_check_version (doctor_t *self, const survey_daemon_t *daemon, const char *version)
{
    const char *usual = self->survey->coordinator->version;
    if (strcmp (version, usual) != 0)
        health_add (&self->checks, &s_other_version, daemon->subject, "it has version %s, and the leader %s",
                    version, usual);
}

static void s_check_keys (doctor_t *self, const survey_daemon_t *daemon)
{
    field_keys_t keys = survey_keys (daemon), usual = self->survey->coordinator->keyring;
    bool are_comparable = keys.use == KEYS_KEYRING && usual.use == KEYS_KEYRING;
    if (keys.use == KEYS_INSECURE)
        health_add (&self->checks, &s_insecure, daemon->subject, "it has insecure = 1");
    else if (are_comparable && keys.digest != usual.digest)
        health_add (&self->checks, &s_other_keyring, daemon->subject,
                    "its keyring differs from that of the leader");
}

/* Followers send each other nothing, so a broken connection between them would show only in an election. */
static void s_check_replica (doctor_t *self, const survey_daemon_t *daemon)
{
    const status_replica_t *status = daemon->replica;
    if (!status)
        return;

    for (size_t i = 0; i < status->members.n; i++) {
        const status_member_t *member = &status->members.items[i];
        if (!member->self && !member->connected)
            health_add (&self->checks, &s_no_connection, daemon->subject,
                        "it has no connection to replica %" PRIu64 " at %s", member->replica,
                        member->endpoint);
    }

    s_check_clock (self, daemon, status->time_ms);
    s_check_version (self, daemon, status->version);
    s_check_keys (self, daemon);
}

/* The leader may hear an agent that this program, and so an application, cannot reach. */
static void s_check_agent (doctor_t *self, const survey_daemon_t *daemon)
{
    const char *program = self->options->program;
    if (daemon->reply == REPLY_REFUSAL)
        health_add (&self->checks, &s_agent_refuses, daemon->subject, "%s cannot ask it: %s", program,
                    daemon->error);
    if (daemon->reply == REPLY_NONE && !s_has_result (self, daemon->subject, "reachability"))
        health_add (&self->checks, &s_agent_silent, daemon->subject, "it does not answer %s at %s%s", program,
                    daemon->endpoint, cluster_key_hint (daemon->endpoint));
    if (daemon->reply != REPLY_VALID)
        return;

    health_judge_agent (&self->checks, daemon);
    s_check_clock (self, daemon, daemon->agent->time_ms);
    s_check_version (self, daemon, daemon->agent->version);
    s_check_keys (self, daemon);
}

static void s_check_daemons (doctor_t *self)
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

/* Returns the agent's findings about a resource manager, or NULL. */
static const answer_examined_t *s_examined (const admin_reply_t *reply, const char *rm)
{
    const answer_examine_t *answer = reply->answer;
    for (size_t i = 0; answer && i < answer->rms.n; i++)
        if (strcmp (answer->rms.items[i].rm, rm) == 0)
            return &answer->rms.items[i];
    return NULL;
}

/* Lets the agents at these endpoints examine the resource managers with these names.  The databases of a
 * server take turns, so a caller that wants all findings anew waits as long as examinations keep ending. */
static const admin_reply_t *s_examine (const doctor_t *self, field_texts_t endpoints, field_texts_t names)
{
    const cluster_t *cluster = &self->options->cluster;
    uint64_t since_ms = clock_ms(), progress_ms = since_ms;
    size_t mark = region_mark (cluster->region), n_fewest = names.n;

    for (;;) {
        uint64_t within_ms = clock_ms() - since_ms + self->options->reuse_ms;
        json_t *request = json_pack ("{s:s, s:I}", "command", "examine", "within_ms", (json_int_t) within_ms);
        const admin_reply_t *replies =
            admin_ask_all (endpoints, request, answer_examine_fields(), cluster->timeout_ms, cluster->region);

        size_t n_looking = 0;
        for (size_t i = 0; i < names.n; i++) {
            const answer_examined_t *examined = s_examined (&replies[i], names.items[i]);
            if (examined && examined->looking)
                n_looking++;
        }
        if (n_looking < n_fewest && self->options->reuse_ms == 0) {
            n_fewest = n_looking;
            progress_ms = clock_ms();
        }

        if (n_looking == 0 || !cluster_wait (cluster, progress_ms))
            return replies;
        region_release (cluster->region, mark);
    }
}

/* Returns why there are no current findings about a resource manager, or "". */
static const char *s_why_not_examined (const admin_reply_t *reply, const answer_examined_t *examined,
                                       region_t *region)
{
    if (reply->kind == REPLY_MALFORMED)
        return region_printf (region, "its agent's answer has no valid field \"%s\"", reply->wrong_field);
    if (!examined)
        return "its agent has not examined it";
    return examined->looking ? "the examination takes too long" : examined->error;
}

static health_finding_t s_about (const status_rm_t *rm, const status_finding_t *found)
{
    return (health_finding_t){.subject = rm->rm,
                              .check = found->check,
                              .result = found->result,
                              .text = found->text,
                              .consequence = found->consequence,
                              .remedy = found->remedy};
}

static void s_add_findings (doctor_t *self, const status_rm_t *rm, status_finding_list_t findings)
{
    for (size_t i = 0; i < findings.n; i++)
        health_finding_list_add (&self->checks.list, s_about (rm, &findings.items[i]), self->checks.region);
}

/* Adds the checks of one database.  Returns the sentence that says what a failover can lose. */
static const char *s_check_database (doctor_t *self, const status_rm_t *rm, const admin_reply_t *reply)
{
    region_t *region = self->checks.region;
    s_pass (self, rm->rm, "served", region_printf (region, "agent %s serves it", rm->agent));

    const answer_examined_t *examined = s_examined (reply, rm->rm);
    const char *error = s_why_not_examined (reply, examined, region);
    if (*error && rm->up)
        health_add (&self->checks, &s_not_examined, rm->rm, "%s", error);

    if (examined)
        s_add_findings (self, rm, examined->findings);

    if (!examined || *error)
        return "The database was not examined, so it is not known what a failover can lose.";
    return *examined->failover ? examined->failover : "Its plugin cannot tell what a failover can lose.";
}

/* Returns what a failover can lose in each database. */
static field_pairs_t s_check_databases (doctor_t *self)
{
    region_t *region = self->checks.region;
    const survey_rm_t *rms = self->survey->rms.items;
    size_t n = self->survey->rms.n;
    if (n == 0)
        health_add (&self->checks, &s_no_database, "cluster", "no agent has registered a database");

    /* Only the agents that have given their status are asked. */
    field_texts_t endpoints = {0}, names = {0};
    for (size_t i = 0; i < n; i++)
        if (rms[i].agent_view) {
            field_texts_add (&endpoints, rms[i].entry.endpoint, region);
            field_texts_add (&names, rms[i].entry.rm, region);
        }
    const admin_reply_t *next_reply = s_examine (self, endpoints, names);

    field_pair_t *failovers = region_alloc (region, n, sizeof *failovers);
    for (size_t i = 0; i < n; i++) {
        admin_reply_t reply = {.kind = REPLY_NONE};
        if (rms[i].agent_view)
            reply = *next_reply++;
        failovers[i] = (field_pair_t){rms[i].entry.rm, s_check_database (self, &rms[i].entry, &reply)};
    }
    return (field_pairs_t){failovers, n};
}

/* All branches in doubt make one finding, because txctl in-doubt has the details. */
static void s_check_prepared (doctor_t *self)
{
    errinfo_t error;
    const doctor_options_t *options = self->options;
    const cluster_branches_t *found =
        cluster_list_branches (&options->cluster, CLUSTER_IN_DOUBT, NULL, options->older_ms, &error);
    if (!found)
        health_add (&self->checks, &s_not_listed, "cluster", "%s", error.text);
    if (!found || s_has_result (self, "cluster", "stuck"))
        return;

    if (found->branches.n > 0)
        health_add (&self->checks, &s_in_doubt, "cluster", "%zu branches are in doubt", found->branches.n);
    s_pass (self, "cluster", "prepared", "the agents that answer know no old prepared branch");
}

/* --- the report --------------------------------------------------------------------- */

/* Adds a note for each name in --accept that no check has, because the name may be misspelt. */
static void s_note_unused_accepts (doctor_t *self)
{
    for (const char *list = self->options->accept; list && *list;) {
        size_t size = strcspn (list, ",");
        const char *name = region_printf (self->checks.region, "%.*s", (int) size, list);
        if (*name && !s_has_result (self, "cluster", name))
            health_add (&self->checks, &s_unused_accept, "txctl",
                        "--accept has no effect: this run has no check named %s", name);
        list += size + (list[size] == ',');
    }
}

doctor_report_t *doctor_run (const doctor_options_t *options, errinfo_t *error)
{
    const cluster_t *cluster = &options->cluster;
    doctor_t self = {.options = options, .survey = survey_new (cluster, error)};
    if (!self.survey)
        return NULL;
    if (self.survey->first.agent) {
        error_set (error, TXC_ECONFIG, "%s is an agent: name the coordinator", cluster->endpoints);
        return NULL;
    }

    survey_ask_replicas (self.survey, cluster->timeout_ms);
    bool has_leader = survey_leader (self.survey) != 0;
    if (has_leader)
        survey_ask_agents (self.survey, cluster, SURVEY_ALL, cluster->timeout_ms);

    doctor_report_t *report = region_alloc (cluster->region, 1, sizeof *report);
    self.checks = health_judge_without_checks (self.survey);
    if (self.survey->coordinator)
        s_check_daemons (&self);
    if (has_leader) {
        s_check_prepared (&self);
        report->failover = s_check_databases (&self);
    }

    s_accept_warnings (&self);
    s_note_unused_accepts (&self);
    report->checks = self.checks.list;
    report->verdict = health_of (self.checks.list);
    return report;
}
