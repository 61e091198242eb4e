/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/health.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "admin/admin.h"
#include "admin/cluster.h"

enum { SUBJECT_SIZE = AGENT_NAME_MAX + 16 };

static json_t *s_with_name (const char *text, const char *subject)
{
    const char *place = strstr (text, "NAME"), *space = strrchr (subject, ' ');
    if (!place)
        return json_string (text);
    return json_sprintf ("%.*s%s%s", (int) (place - text), text, space ? space + 1 : subject,
                         place + strlen ("NAME"));
}

void health_add (json_t *findings, const finding_kind_t *kind, const char *subject, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    json_t *text = json_vsprintf (format, args), *commands = json_array();
    va_end (args);
    if (!text)
        text = json_string ("the description is not valid UTF-8");
    for (size_t i = 0; i < sizeof kind->commands / sizeof *kind->commands && kind->commands[i]; i++)
        json_array_append_new (commands, s_with_name (kind->commands[i], subject));
    json_array_append_new (findings, json_pack ("{s:s, s:s, s:s, s:o, s:s, s:o, s:o}", "subject", subject,
                                                "check", kind->check, "result", kind->result, "text", text,
                                                "consequence", kind->consequence, "remedy",
                                                s_with_name (kind->remedy, subject), "commands", commands));
}

/* Ends the remedy of the last finding with a command. */
static void s_advise (json_t *findings, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
static void s_advise (json_t *findings, const char *format, ...)
{
    json_t *finding = json_array_get (findings, json_array_size (findings) - 1);
    va_list args;
    va_start (args, format);
    json_t *command = json_vsprintf (format, args);
    va_end (args);
    json_object_set_new (
        finding, "remedy",
        json_sprintf ("%s: %s", admin_text (finding, "remedy"), json_string_value (command)));
    json_array_append_new (json_object_get (finding, "commands"), command);
}

static bool s_has_state (const json_t *object, const char *state)
{
    return strcmp (admin_text (object, "state"), state) == 0;
}

/* --- replicas ------------------------------------------------------------------------ */

static const finding_kind_t s_no_leader = {
    .check = "leader",
    .result = "failed",
    .consequence = "no transaction can be decided, and the databases cannot be checked",
    .remedy = "start a majority of the replicas, let them reach each other, and wait a few seconds",
};
static const finding_kind_t s_replica_silent = {
    .check = "reachability",
    .result = "failed",
    .consequence = "it cannot help to elect a leader",
    .remedy = "start it, or repair the network or its advertised address",
};
static const finding_kind_t s_replica_removable = {
    .check = "reachability",
    .result = "failed",
    .consequence = "the group survives one failure less",
    .remedy = "start it, or repair the network. If it is gone for good: txctl member remove NAME",
    .commands = {"txctl member remove NAME"},
};
static const finding_kind_t s_replica_refuses = {
    .check = "keys",
    .result = "failed",
    .consequence = "its state is not known",
    .remedy = "set TXCOORD_KEY to the key of an operator or a monitor",
};
static const finding_kind_t s_replica_outside = {
    .check = "group",
    .result = "warning",
    .consequence = "the group survives one failure less",
    .remedy = "see its log if this lasts",
};
static const finding_kind_t s_log_space = {
    .check = "log_space",
    .result = "failed",
    .consequence = "new commits are refused",
    .remedy = "free space on the disk of log/directory",
};

static void s_judge_replica (json_t *findings, const json_t *replica, bool has_leader)
{
    char subject[SUBJECT_SIZE];
    const char *endpoint = admin_text (replica, "endpoint");
    snprintf (subject, sizeof subject, "replica %lld", admin_int (replica, "replica"));
    if (s_has_state (replica, "does not answer")) /* only a group with a leader can remove a member */
        health_add (findings, has_leader ? &s_replica_removable : &s_replica_silent, subject,
                    "it does not answer at %s%s", endpoint, cluster_key_hint (endpoint));
    else if (s_has_state (replica, "refuses"))
        health_add (findings, &s_replica_refuses, subject, "it cannot be asked: %s",
                    admin_text (replica, "error"));
    else if (has_leader && !s_has_state (replica, "leading") && !s_has_state (replica, "following"))
        health_add (findings, &s_replica_outside, subject, "it is %s", admin_text (replica, "state"));
    if (admin_bool (replica, "space_low"))
        health_add (findings, &s_log_space, subject, "the disk of its log is nearly full");
}

static void s_judge_group (json_t *findings, const json_t *status)
{
    const json_t *replicas = admin_list (status, "replicas");
    size_t n = json_array_size (replicas);
    bool has_leader = cluster_leader (status) != 0;
    if (!has_leader && replicas)
        health_add (findings, &s_no_leader, "cluster",
                    "no replica leads: %zu of %zu answer, and at least %zu must run",
                    cluster_count_answers (replicas), n, n / 2 + 1);
    else if (!has_leader)
        health_add (findings, &s_no_leader, "cluster", "no replica leads: this one is %s",
                    admin_text (status, "state"));
    if (!replicas)
        s_judge_replica (findings, status, has_leader);
    for (size_t i = 0; i < n; i++)
        s_judge_replica (findings, json_array_get (replicas, i), has_leader);
}

/* --- databases ----------------------------------------------------------------------- */

static const finding_kind_t s_not_served = {
    .check = "served",
    .result = "failed",
    .consequence = "transactions that use it cannot commit",
    .remedy = "check that the database runs, and its section in txagent.cfg",
};
static const finding_kind_t s_without_agent = {
    .check = "served",
    .result = "failed",
    .consequence = "transactions that use it cannot commit",
    .remedy = "start its agent, or repair the network between it and the coordinator",
};
static const finding_kind_t s_log_rejected = {
    .check = "served",
    .result = "failed",
    .consequence = "transactions that use it cannot commit, and its branches stay prepared",
    .remedy = "bring back the newer log. If it is gone: txctl accept-log",
    .commands = {"txctl accept-log"},
};
static const finding_kind_t s_log_questioned = {
    .check = "log_accepted",
    .result = "failed",
    .consequence = "the branches of transactions from before this leader can stay prepared",
    .remedy = "if a newer log exists, bring it back. Otherwise",
};
static const finding_kind_t s_other_database = {
    .check = "identity",
    .result = "failed",
    .consequence = "that agent does not serve it",
    .remedy = "correct the agent's configuration. If that database is the right one",
};
static const finding_kind_t s_stuck_branches = {
    .check = "stuck",
    .result = "failed",
    .consequence = "they hold locks",
    .remedy = "see what they wait for, and how to end them: txctl in-doubt",
    .commands = {"txctl in-doubt"},
};
static const finding_kind_t s_has_error = {
    .check = "served",
    .result = "failed",
    .consequence = "transactions that use it can fail",
    .remedy =
        "repair this in the database. The problem stays until the agent succeeds again, or is restarted",
};
static const finding_kind_t s_not_offered = {
    .check = "served",
    .result = "failed",
    .consequence = "transactions that use it cannot commit, and its branches stay prepared",
    .remedy = "add it to that agent's configuration again. If it was renamed, or is gone for good",
};
static const finding_kind_t s_log_unchecked = {
    .check = "log_accepted",
    .result = "warning",
    .consequence = "the branches of transactions from before this leader can stay prepared",
    .remedy = "these databases and their agents must run, and have no other problem",
};
static const finding_kind_t s_not_asked = {
    .check = "reachability",
    .result = "failed",
    .consequence = "its warnings and lost commits are not known",
    .remedy = "check the agent, the network and your key",
};
static const finding_kind_t s_lost = {
    .check = "lost",
    .result = "failed",
    .consequence = "it can differ from the other databases",
    .remedy = "see txctl lost NAME",
    .commands = {"txctl lost NAME"},
};
static const finding_kind_t s_restored = {
    .check = "lost",
    .result = "failed",
    .consequence = "the commits after that point are lost",
    .remedy = "see txctl lost NAME",
    .commands = {"txctl lost NAME"},
};
static const finding_kind_t s_foreign = {
    .check = "prepared",
    .result = "warning",
    .consequence = "they hold locks",
    .remedy = "see txctl in-doubt",
    .commands = {"txctl in-doubt"},
};
static const finding_kind_t s_wrong_standby = {
    .check = "standby_agent",
    .result = "failed",
    .consequence = "that agent cannot take over",
    .remedy = "correct its configuration",
};

static void s_add_other_database (json_t *findings, const char *name, const json_t *agent)
{
    health_add (findings, &s_other_database, name,
                "agent %s at %s has reached another database or copy than the one on record",
                admin_text (agent, "agent"), admin_text (agent, "endpoint"));
    s_advise (findings, "txctl accept-database %s %s", name, admin_text (agent, "agent"));
}

/* True if the agent that is on record for this database runs, but does not offer it. */
static bool s_is_dropped (const json_t *status, const json_t *rm)
{
    size_t index;
    json_t *agent;
    json_array_foreach (admin_list (status, "agents"), index, agent)
    {
        bool runs = *admin_text (agent, "endpoint") && admin_int (agent, "silent_ms") == 0;
        if (runs && strcmp (admin_text (agent, "agent"), admin_text (rm, "agent")) == 0)
            return !*admin_text (rm, "endpoint");
    }
    return false;
}

/* from_leader: the entry is the leader's.  For an agent and for a follower, "standby" is no fault. */
static void s_judge_served (json_t *findings, const json_t *status, const json_t *rm, bool from_leader)
{
    const char *name = admin_text (rm, "rm"), *state = admin_text (rm, "state");
    if (s_has_state (rm, "up") || (s_has_state (rm, "standby") && !from_leader)) {
        bool was_asked = json_object_get (rm, "warnings"), has_answered = json_object_get (rm, "n_lost");
        if (was_asked && !has_answered)
            health_add (findings, &s_not_asked, name, "its agent cannot be asked at %s",
                        admin_text (rm, "endpoint"));
    } else if (admin_bool (rm, "needs_consent") && admin_int (rm, "silent_ms") == 0)
        s_add_other_database (findings, name, rm);
    else if (admin_int (rm, "silent_ms") > 0)
        health_add (findings, &s_without_agent, name, "%s (%s at %s)", state, admin_text (rm, "agent"),
                    admin_text (rm, "endpoint"));
    else if (s_is_dropped (status, rm)) {
        health_add (findings, &s_not_offered, name, "%s", state);
        s_advise (findings, "txctl agent forget %s", admin_text (rm, "agent"));
    } else if (cluster_has_rm_state (rm, "rejected"))
        health_add (findings, &s_log_rejected, name, "%s", state);
    else if (admin_bool (rm, "up") && *admin_text (rm, "error"))
        health_add (findings, &s_has_error, name, "%s", state);
    else
        health_add (findings, &s_not_served, name, "%s", state);
}

/* A marker whose session the log has never opened proves an older copy.  Any other one may come from a commit
 * by hand. */
static void s_judge_questioned (json_t *findings, const json_t *rm)
{
    const char *name = admin_text (rm, "rm"), *objection = admin_text (rm, "objection");
    health_add (findings, &s_log_questioned, name, "%s",
                *objection ? objection : "it has a commit that the log lacks");
    if (*admin_text (rm, "unexplained"))
        s_advise (findings, "txctl resolve %s", admin_text (rm, "unexplained"));
    else if (*objection)
        s_advise (findings, "txctl accept-log");
    else /* An agent's status lacks the reason, which only the leader has. */
        s_advise (findings, "txctl status");
}

static void s_add_restore (json_t *findings, const json_t *status, const json_t *rm, bool from_leader)
{
    const char *point = cluster_restored_point (rm);
    bool is_everywhere = from_leader;
    size_t index;
    json_t *other;
    json_array_foreach (admin_list (status, "rms"), index, other)
    {
        is_everywhere &= strcmp (cluster_restored_point (other), point) == 0;
    }
    health_add (findings, is_everywhere ? &s_restored : &s_lost, admin_text (rm, "rm"),
                "it was restored to the point of %s%s", point,
                is_everywhere ? ", like all other databases" : "");
}

static void s_judge_lost (json_t *findings, const json_t *rm)
{
    const char *name = admin_text (rm, "rm");
    long long lost = admin_int (rm, "n_lost") + admin_int (rm, "n_unsure");
    if (lost > 0)
        health_add (findings, &s_lost, name, "it lacks or may lack %lld committed transactions", lost);
    if (admin_bool (rm, "gap"))
        health_add (findings, &s_lost, name,
                    "it was restored from a copy that is older than the log's history");
}

static void s_judge_unlogged (json_t *findings, const json_t *rm)
{
    const char *name = admin_text (rm, "rm");
    if (cluster_has_rm_state (rm, "questioned"))
        s_judge_questioned (findings, rm);
    else if (admin_int (rm, "n_unlogged") > 0 && !cluster_has_rm_state (rm, "rejected"))
        health_add (findings, &s_lost, name,
                    "it has committed %lld transactions for which the log has no outcome",
                    admin_int (rm, "n_unlogged"));
}

/* from_leader: only the leader knows all names that are served. */
static void s_judge_prepared (json_t *findings, const json_t *status, const json_t *rm, bool from_leader)
{
    const char *name = admin_text (rm, "rm"), *other;
    json_t *gtrid;
    if (admin_int (rm, "n_stuck") > 0)
        health_add (findings, &s_stuck_branches, name, "%lld of its branches do not end, such as that of %s",
                    admin_int (rm, "n_stuck"), admin_text (rm, "oldest_stuck"));
    if (admin_int (rm, "foreign") > 0)
        health_add (findings, &s_foreign, name, "it has %lld prepared branches of another cluster",
                    admin_int (rm, "foreign"));
    json_object_foreach (json_object_get (rm, "other_names"), other, gtrid)
    {
        if (from_leader && !cluster_find_rm (status, other))
            health_add (findings, &s_stuck_branches, name,
                        "it has prepared branches under the name %s, which nobody serves, such as that of %s",
                        other, json_string_value (gtrid));
    }
}

static void s_judge_forged (json_t *findings, const json_t *rm)
{
    const json_t *forged = json_object_get (rm, "forged");
    if (!json_is_object (forged))
        return;
    const finding_kind_t kind = {.check = "forged",
                                 .result = "warning",
                                 .consequence = "txcoord ignores it, but it may hold locks",
                                 .remedy = admin_text (forged, "remedy")};
    health_add (findings, &kind, admin_text (rm, "rm"),
                "a transaction is prepared as %s, but lacks the marker of such a branch",
                admin_text (forged, "gtrid"));
}

/* A check of the database that has failed keeps transactions from committing, or puts data at risk. */
static void s_judge_checks (json_t *findings, const json_t *rm)
{
    size_t index;
    json_t *check;
    json_array_foreach (admin_list (rm, "warnings"), index, check)
    {
        const finding_kind_t kind = {.check = admin_text (check, "check"),
                                     .result = "failed",
                                     .consequence = admin_text (check, "consequence"),
                                     .remedy = admin_text (check, "remedy")};
        if (strcmp (admin_text (check, "result"), "failed") == 0)
            health_add (findings, &kind, admin_text (rm, "rm"), "%s", admin_text (check, "text"));
    }
}

static void s_judge_rm (json_t *findings, const json_t *status, const json_t *rm, bool from_leader)
{
    const char *name = admin_text (rm, "rm");
    s_judge_served (findings, status, rm, from_leader);
    s_judge_checks (findings, rm);
    if (*cluster_restored_point (rm))
        s_add_restore (findings, status, rm, from_leader);
    else
        s_judge_lost (findings, rm);
    s_judge_unlogged (findings, rm);
    s_judge_forged (findings, rm);
    s_judge_prepared (findings, status, rm, from_leader);
    size_t index;
    json_t *agent;
    json_array_foreach (admin_list (rm, "standby"), index, agent)
    {
        if (admin_bool (agent, "needs_consent"))
            s_add_other_database (findings, name, agent);
        else if (admin_bool (agent, "misconfigured"))
            health_add (findings, &s_wrong_standby, name, "agent %s at %s cannot serve it: %s",
                        admin_text (agent, "agent"), admin_text (agent, "endpoint"),
                        admin_text (agent, "error"));
    }
}

/* --- transactions -------------------------------------------------------------------- */

static const finding_kind_t s_damage = {
    .check = "damage",
    .result = "failed",
    .consequence = "the databases can differ",
    .remedy = "repair the data; this command says how to go on: txctl damage",
    .commands = {"txctl damage"},
};

/* The transactions are many and alike, so they make one finding. */
static void s_judge_damage (json_t *findings, const json_t *status)
{
    const json_t *first = NULL;
    size_t index, n_transactions = 0;
    json_t *damage;
    json_array_foreach (admin_list (status, "damage"), index, damage)
    {
        if (!*admin_text (damage, "gtrid"))
            health_add (findings, &s_damage, "cluster", "%s", admin_text (damage, "text"));
        else if (n_transactions++ == 0)
            first = damage;
    }
    if (n_transactions == 1)
        health_add (findings, &s_damage, "cluster", "%s", admin_text (first, "text"));
    else if (first)
        health_add (findings, &s_damage, "cluster", "%zu transactions are or may be mixed, such as %s",
                    n_transactions, admin_text (first, "gtrid"));
}

/* --- agents -------------------------------------------------------------------------- */

static const finding_kind_t s_unregistered = {
    .check = "reachability",
    .result = "failed",
    .consequence = "it cannot serve its databases",
    .remedy = "check agent/coordinator, the network and the agent's log",
};
static const finding_kind_t s_unheard = {
    .check = "reachability",
    .result = "failed",
    .consequence = "applications cannot use its databases",
    .remedy = "start it. If it and its databases are gone for good: txctl agent forget NAME",
    .commands = {"txctl agent forget NAME"},
};
static const finding_kind_t s_standby_silent = {
    .check = "reachability",
    .result = "failed",
    .consequence = "it cannot take over a database",
    .remedy = "start it as a standby. If it is gone for good: txctl agent forget NAME",
    .commands = {"txctl agent forget NAME"},
};
static const finding_kind_t s_refused = {
    .check = "agents",
    .result = "failed",
    .consequence = "it cannot serve its databases",
    .remedy = "correct its configuration",
};

void health_judge_agent (json_t *findings, const json_t *status)
{
    char subject[SUBJECT_SIZE];
    snprintf (subject, sizeof subject, "agent %s", admin_text (status, "name"));
    if (json_is_false (json_object_get (status, "registered")))
        health_add (findings, &s_unregistered, subject, "it is not registered with a leader");
}

/* The state of a database names its agent's silence, so only agents without a database are named here. */
static void s_judge_agents (json_t *findings, const json_t *status)
{
    size_t index;
    json_t *agent;
    json_array_foreach (admin_list (status, "agents"), index, agent)
    {
        char subject[SUBJECT_SIZE];
        const char *name = admin_text (agent, "agent");
        snprintf (subject, sizeof subject, "agent %s", name);
        if (!*admin_text (agent, "endpoint"))
            health_add (findings, &s_unheard, subject, "it has not been heard since the coordinator started");
        else if (admin_int (agent, "silent_ms") > 0 && !cluster_agent_serves (status, name))
            health_add (findings, &s_standby_silent, subject, "it serves no database, and is unreachable");
    }
    json_array_foreach (admin_list (status, "refused_agents"), index, agent)
    {
        health_add (findings, &s_refused, "cluster", "agent %s is refused: %s", admin_text (agent, "agent"),
                    admin_text (agent, "error"));
    }
}

json_t *health_judge (const json_t *status)
{
    json_t *findings = json_array(), *rm;
    if (strcmp (admin_text (status, "role"), "txagent") == 0)
        health_judge_agent (findings, status);
    else
        s_judge_group (findings, status);
    s_judge_damage (findings, status);
    bool from_leader =
        admin_list (status, "replicas") ? cluster_leader (status) != 0 : admin_bool (status, "leading");
    size_t index;
    json_array_foreach (admin_list (status, "rms"), index, rm)
    {
        s_judge_rm (findings, status, rm, from_leader);
    }
    s_judge_agents (findings, status);
    if (admin_int (status, "n_stuck") > 0)
        health_add (findings, &s_stuck_branches, "cluster", "%lld transactions do not end, such as %s",
                    admin_int (status, "n_stuck"), admin_text (status, "one_stuck"));
    if (*admin_text (status, "awaited_rms"))
        health_add (findings, &s_log_unchecked, "cluster",
                    "these databases have not accepted the leader's log yet: %s",
                    admin_text (status, "awaited_rms"));
    return findings;
}
