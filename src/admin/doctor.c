/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.c - adds the checks that need further questions to the findings of health.h.
 *
 * The doctor asks every daemon for its status, and compares the answers.  The checks of a database come from
 * its agent, and so from the plugin (`examine` in txc_rm.h).
 */
#include "config.h"

#include "admin/doctor.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "os/system.h"
#include "admin/admin.h"
#include "admin/health.h"

enum { CLOCK_MS = 2000 }; /* by how much a clock may differ from that of this program */

typedef struct s_doctor {
    const doctor_options_t *options;
    json_t *status;  /* of the leader; if none leads, of any replica */
    json_t *daemons; /* the status of each daemon that has answered, by "replica 1" or "agent pg" */
    json_t *checks;
    json_t *failovers; /* the sentence that says what a failover can lose, by resource manager */
} s_doctor_t;

/* --- the kinds of findings ---------------------------------------------------------- */

static const finding_kind_t s_clock_differs = {
    .check = "clocks",
    .result = "warning",
    .consequence = "times in logs and ages of transactions are wrong",
    .remedy = "run NTP on all machines",
};
static const finding_kind_t s_agent_refuses = {
    .check = "keys",
    .result = "failed",
    .consequence = "its state is not known",
    .remedy = "set TXCOORD_KEY to the key of an operator or a monitor",
};
static const finding_kind_t s_agent_silent = {
    .check = "reachability",
    .result = "failed",
    .consequence = "applications cannot use its databases, or these have no standby agent",
    .remedy = "start it, or repair the network or its advertised address",
};
static const finding_kind_t s_no_connection = {
    .check = "reachability",
    .result = "failed",
    .consequence = "the group may find no leader after the next failure",
    .remedy = "start that replica, or repair the network or the keyring",
};
static const finding_kind_t s_other_version = {
    .check = "versions",
    .result = "warning",
    .consequence = "only neighbouring releases work together",
    .remedy = "complete the upgrade",
};
static const finding_kind_t s_insecure = {
    .check = "keys",
    .result = "warning",
    .consequence = "everybody who reaches its TCP ports can run SQL or end transactions",
    .remedy = "give it a key and the keyring (doc/operations/security.md)",
};
static const finding_kind_t s_other_keyring = {
    .check = "keys",
    .result = "warning",
    .consequence = "it can refuse a new key, or accept a revoked one",
    .remedy = "copy the same keyring to every machine, and reload the daemons",
};
static const finding_kind_t s_not_examined = {
    .check = "examination",
    .result = "failed",
    .consequence = "its checks are missing or old",
    .remedy = "check again, with more time: txctl doctor --timeout 60s",
};
static const finding_kind_t s_no_database = {
    .check = "served",
    .result = "warning",
    .consequence = "transactions cannot use a database",
    .remedy = "start txagent",
};
static const finding_kind_t s_not_listed = {
    .check = "prepared",
    .result = "failed",
    .consequence = "old branches are not known",
    .remedy = "run txctl in-doubt",
};
static const finding_kind_t s_in_doubt = {
    .check = "prepared",
    .result = "warning",
    .consequence = "they hold locks",
    .remedy = "txctl in-doubt says why, and how to end them",
};
static const finding_kind_t s_unused_accept = {
    .check = "accept",
    .result = "note",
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
    const finding_kind_t passed = {.check = check, .result = "ok", .consequence = "", .remedy = ""};
    if (!s_has (self, subject, check))
        health_add (self->checks, &passed, subject, "%s", text);
}

/* --- the daemons ------------------------------------------------------------------- */

/* The daemon has read its clock between two readings of ours, so a slow answer is no false alarm. */
static void s_check_clock (s_doctor_t *self, const char *who, const json_t *answer, uint64_t asked_ms,
                           uint64_t answered_ms)
{
    char by[DURATION_SIZE];
    uint64_t time_ms = (uint64_t) admin_int (answer, "time_ms");
    bool is_ahead = time_ms > answered_ms + CLOCK_MS, is_behind = time_ms + CLOCK_MS < asked_ms;
    if (time_ms == 0 || (!is_ahead && !is_behind))
        return;
    health_add (self->checks, &s_clock_differs, who, "its clock is %s %s the clock of %s",
                duration_format (is_ahead ? time_ms - answered_ms : asked_ms - time_ms, by),
                is_ahead ? "ahead of" : "behind", self->options->program);
}

/* Asks each daemon of the list for its status.  kind: "replica" or "agent", the JSON key of a daemon's name.
 * Returns the answers, which are the caller's. */
static json_t *s_ask_daemons (s_doctor_t *self, const json_t *list, const char *kind)
{
    json_t *request = json_pack ("{s:s}", "command", "status"), *answer;
    uint64_t asked_ms = clock_wall_ms();
    json_t *answers = admin_hear_all (list, request, self->options->cluster.timeout_ms);
    uint64_t answered_ms = clock_wall_ms();
    size_t index;
    json_array_foreach (answers, index, answer)
    {
        char who[AGENT_NAME_MAX + 16];
        const json_t *daemon = json_array_get (list, index);
        if (admin_int (daemon, kind))
            snprintf (who, sizeof who, "%s %lld", kind, admin_int (daemon, kind));
        else
            snprintf (who, sizeof who, "%s %s", kind, admin_text (daemon, kind));
        if (admin_bool (answer, "ok")) {
            json_object_set (self->daemons, who, answer);
            s_check_clock (self, who, answer, asked_ms, answered_ms);
        }
    }
    json_decref (request);
    return answers;
}

/* The leader may hear an agent that this program, and so an application, cannot reach. */
static void s_check_agent (s_doctor_t *self, const json_t *agent, const json_t *answer)
{
    char who[AGENT_NAME_MAX + 16];
    snprintf (who, sizeof who, "agent %s", admin_text (agent, "agent"));
    const char *endpoint = admin_text (agent, "endpoint"), *error = admin_text (answer, "error");
    if (admin_bool (answer, "ok"))
        health_judge_agent (self->checks, answer);
    else if (*error)
        health_add (self->checks, &s_agent_refuses, who, "%s cannot ask it: %s", self->options->program,
                    error);
    else if (!s_has (self, who, "reachability"))
        health_add (self->checks, &s_agent_silent, who, "it does not answer %s at %s%s",
                    self->options->program, endpoint, cluster_key_hint (endpoint));
}

/* Followers send each other nothing, so a broken connection between them would show only in an election. */
static void s_check_peers (s_doctor_t *self, const char *who, const json_t *answer)
{
    size_t index;
    json_t *member;
    json_array_foreach (admin_list (answer, "members"), index, member)
    {
        if (!admin_bool (member, "self") && json_is_false (json_object_get (member, "connected")))
            health_add (self->checks, &s_no_connection, who, "it has no connection to replica %lld at %s",
                        admin_int (member, "replica"), admin_text (member, "endpoint"));
    }
}

static void s_check_daemon (s_doctor_t *self, const char *who, const json_t *answer)
{
    const char *version = admin_text (answer, "version"), *keyring = admin_text (answer, "keyring");
    const char *usual = admin_text (self->status, "keyring");
    s_check_peers (self, who, answer);
    if (strcmp (version, admin_text (self->status, "version")) != 0)
        health_add (self->checks, &s_other_version, who, "it has version %s, and the leader %s", version,
                    admin_text (self->status, "version"));
    if (strstr (keyring, "insecure"))
        health_add (self->checks, &s_insecure, who, "it has insecure = 1");
    else if (strncmp (keyring, "none", 4) != 0 && strncmp (usual, "none", 4) != 0 &&
             strcmp (keyring, usual) != 0)
        health_add (self->checks, &s_other_keyring, who, "its keyring differs from that of the leader");
}

/* Returns the resource manager's entry in the status of its agent, or NULL. */
static const json_t *s_at_agent (const s_doctor_t *self, const json_t *rm)
{
    char who[AGENT_NAME_MAX + 16];
    snprintf (who, sizeof who, "agent %s", admin_text (rm, "agent"));
    return cluster_find_rm (json_object_get (self->daemons, who), admin_text (rm, "rm"));
}

/* Makes self->status that of the leader, if there is one, and adds the answers of all replicas to it. */
static void s_ask_replicas (s_doctor_t *self)
{
    const json_t *members = admin_list (self->status, "members");
    json_t *only = json_pack ("[{s:I, s:s}]", "replica", admin_int (self->status, "replica"), "endpoint",
                              self->options->cluster.endpoints);

    /* A single replica need not advertise an endpoint. */
    if (json_array_size (members) < 2 && !strchr (self->options->cluster.endpoints, ','))
        members = only;
    json_t *answers = s_ask_daemons (self, members, "replica"), *best = self->status;
    for (size_t i = 0; i < json_array_size (answers); i++)
        if (admin_bool (json_array_get (answers, i), "leading"))
            best = json_array_get (answers, i);
    cluster_set_replicas (best, members, answers);
    json_incref (best);
    json_decref (self->status);
    self->status = best;
    json_decref (answers);
    json_decref (only);
}

/* Adds the findings that txctl status would show. */
static void s_judge_status (s_doctor_t *self)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (self->status, "rms"), index, rm)
    {
        cluster_set_agent_view (rm, s_at_agent (self, rm));
    }
    cluster_explain_rms (self->status);
    json_t *findings = health_judge (self->status);
    json_array_extend (self->checks, findings);
    json_decref (findings);
}

/* Returns false if no replica leads. */
static bool s_check_daemons (s_doctor_t *self)
{
    s_ask_replicas (self);
    bool has_leader = cluster_leader (self->status) != 0;
    const json_t *agents = admin_list (self->status, "agents");
    json_t *answers = has_leader ? s_ask_daemons (self, agents, "agent") : NULL;
    s_judge_status (self);
    for (size_t i = 0; i < json_array_size (answers); i++)
        s_check_agent (self, json_array_get (agents, i), json_array_get (answers, i));
    json_decref (answers);
    const char *who;
    json_t *one;
    json_object_foreach (self->daemons, who, one)
    {
        s_check_daemon (self, who, one);
    }
    char leads[48], reaches[96], clocks[96];
    snprintf (leads, sizeof leads, "replica %lld leads", cluster_leader (self->status));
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
    s_pass (self, "cluster", "damage", "no damage is open");
    return has_leader;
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
static void s_check_database (s_doctor_t *self, const json_t *rm, const json_t *examined)
{
    const char *name = admin_text (rm, "rm"), *failover = admin_text (examined, "failover");
    const char *error = !examined                          ? "its agent has not examined it"
                        : admin_bool (examined, "looking") ? "the examination takes too long"
                                                           : admin_text (examined, "error");
    char serves[AGENT_NAME_MAX + 32];
    snprintf (serves, sizeof serves, "agent %s serves it", admin_text (rm, "agent"));
    s_pass (self, name, "served", serves);
    if (*error && admin_bool (rm, "up"))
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
    const json_t *rms = admin_list (self->status, "rms");
    json_t *reached = json_array(), *by_name = json_object(), *rm;
    size_t index;
    json_array_foreach (rms, index, rm)
    {
        if (s_at_agent (self, rm))
            json_array_append (reached, rm);
    }
    json_t *answers = s_examine (self, reached);
    json_array_foreach (reached, index, rm)
    {
        json_object_set (by_name, admin_text (rm, "rm"), json_array_get (answers, index));
    }
    json_array_foreach (rms, index, rm)
    {
        const char *name = admin_text (rm, "rm");
        s_check_database (self, rm, cluster_find_rm (json_object_get (by_name, name), name));
    }
    if (json_array_size (rms) == 0)
        health_add (self->checks, &s_no_database, "cluster", "no agent has registered a database");
    json_decref (answers);
    json_decref (by_name);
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
    s_doctor_t self = {.options = options, .status = cluster_ask (&options->cluster, "status", NULL, error)};
    if (!self.status)
        return NULL;
    self.daemons = json_object();
    self.checks = json_array();
    self.failovers = json_object();
    if (s_check_daemons (&self)) {
        s_check_prepared (&self);
        s_check_databases (&self);
    }
    s_accept_warnings (&self);
    s_note_unused_accepts (&self);
    json_t *report =
        json_pack ("{s:b, s:o, s:o}", "healthy", 1, "checks", self.checks, "failover", self.failovers);
    if (doctor_count (report, "failed") + doctor_count (report, "warning") > 0)
        json_object_set_new (report, "healthy", json_false());
    json_decref (self.daemons);
    json_decref (self.status);
    return report;
}
