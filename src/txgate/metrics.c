/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/metrics.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "admin/admin.h"
#include "admin/cluster.h"
#include "admin/health.h"

enum {
    ASK_MS = 2000,      /* for which a coordinator is looked for */
    OTHERS_MS = 1000,   /* for which all replicas, and then all agents, are waited for */
    IN_DOUBT_MS = 3000, /* a branch that has waited for so long is in doubt, as for txctl in-doubt */
    LABELS = 512
};

/* --- the format ----------------------------------------------------------------------- */

/* One family of samples: its name, type and help come once, in front of the first sample. */
typedef struct family {
    FILE *out;
    const char *name, *type, *help;
    bool begun;
} family_t;

/* A label's value, escaped. */
static const char *s_escape (const char *value, char text[LABELS])
{
    size_t size = 0;
    for (; *value && size + 3 < LABELS; value++) {
        if (*value == '\\' || *value == '"' || *value == '\n')
            text[size++] = '\\';
        text[size++] = *value == '\n' ? 'n' : *value;
    }
    text[size] = '\0';
    return text;
}

static void s_sample (family_t *self, const char *key, const char *value, const char *more, const char *other,
                      double number)
{
    char text[LABELS], second[LABELS];
    if (!self->begun)
        fprintf (self->out, "# HELP %s %s\n# TYPE %s %s\n", self->name, self->help, self->name, self->type);
    self->begun = true;
    fputs (self->name, self->out);
    if (key)
        fprintf (self->out, "{%s=\"%s\"", key, s_escape (value, text));
    if (more)
        fprintf (self->out, ",%s=\"%s\"", more, s_escape (other, second));
    fprintf (self->out, "%s %.17g\n", key ? "}" : "", number);
}

/* A sample for each element of a list: the element's number at a path of one or two keys, under its name. */
typedef struct column {
    const char *name, *type, *help;
    const char *group, *key; /* group: the member of the element that has key; NULL: itself */
    double unit;
} column_t;

static double s_number (const json_t *element, const column_t *column)
{
    const json_t *object = column->group ? json_object_get (element, column->group) : element;
    const json_t *value = json_object_get (object, column->key);
    return json_is_boolean (value) ? json_is_true (value)
                                   : (double) json_integer_value (value) * column->unit;
}

static void s_columns (FILE *out, const json_t *list, const char *label, const char *key,
                       const column_t *columns, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        family_t family = {out, columns[i].name, columns[i].type, columns[i].help, false};
        size_t index;
        json_t *element;
        json_array_foreach (list, index, element)
        {
            const json_t *name = json_object_get (element, key);
            char number[24];
            snprintf (number, sizeof number, "%lld", json_integer_value (name));
            s_sample (&family, label, json_is_string (name) ? json_string_value (name) : number, NULL, NULL,
                      s_number (element, &columns[i]));
        }
    }
}

#define COLUMNS(columns) columns, sizeof columns / sizeof *columns

/* --- asking ------------------------------------------------------------------------------ */

static json_t *s_ask (const char *endpoints, const char *command)
{
    errinfo_t error;
    json_t *request = json_pack ("{s:s}", "command", command);
    json_t *answer = admin_ask (endpoints, request, ASK_MS, &error);
    json_decref (request);
    return answer;
}

/* The answers of all in list, which has their endpoints; null for who is silent. */
static json_t *s_ask_all (const json_t *list, const char *command)
{
    json_t *request = json_pack ("{s:s, s:b}", "command", command, "look", 1);
    json_t *answers = admin_ask_all (list, request, OTHERS_MS);
    json_decref (request);
    return answers;
}

/* --- what is told -------------------------------------------------------------------------- */

static void s_print_up (FILE *out, const char *name, const char *help, const json_t *list, const char *label,
                        const char *key, const json_t *answers)
{
    family_t family = {out, name, "gauge", help, false};
    for (size_t i = 0; i < json_array_size (answers); i++) {
        const json_t *who = json_object_get (json_array_get (list, i), key);
        char number[24];
        snprintf (number, sizeof number, "%lld", json_integer_value (who));
        s_sample (&family, label, json_is_string (who) ? json_string_value (who) : number, NULL, NULL,
                  !json_is_null (json_array_get (answers, i)));
    }
}

/* The list without those who are silent. */
static json_t *s_present (const json_t *answers)
{
    json_t *present = json_array(), *answer;
    size_t index;
    json_array_foreach (answers, index, answer)
    {
        if (json_is_object (answer))
            json_array_append (present, answer);
    }
    return present;
}

/* The leader's status, which is the caller's; NULL: nobody leads. */
static json_t *s_print_replicas (FILE *out, json_t *status)
{
    static const column_t columns[] = {
        {"txcoord_replica_leads", "gauge", "1: this replica leads.", NULL, "leading", 1},
        {"txcoord_replica_has_lease", "gauge", "1: this leader answers without asking the others.", NULL,
         "lease", 1},
        {"txcoord_replica_elections_total", "counter", "Elections that the replica has won.", NULL,
         "elections", 1},
        {"txcoord_replica_applied_slot", "gauge", "How far the replica has applied the log.", NULL,
         "applied_slot", 1},
        {"txcoord_log_forced_writes_total", "counter", "Forced writes of the log.", "log", "forced", 1},
        {"txcoord_log_entries_total", "counter", "Entries written to the log.", "log", "entries", 1},
        {"txcoord_log_free_bytes", "gauge", "Free space for the log.", "log", "free_bytes", 1},
        {"txcoord_log_space_low", "gauge", "1: the disk of the log is nearly full.", NULL, "space_low", 1},
        {"txcoord_snapshots_total", "counter", "Snapshots that the replica has confirmed.", "snapshots",
         "whole", 1},
        {"txcoord_snapshots_void_total", "counter", "Attempts at a snapshot that had to be repeated.",
         "snapshots", "void", 1},
        {"txcoord_snapshot_pauses_total", "counter", "Pauses of commits for snapshots.", "snapshots",
         "pauses", 1},
        {"txcoord_snapshot_paused_seconds_total", "counter", "How long commits have paused for snapshots.",
         "snapshots", "paused_ms", 0.001},
        {"txcoord_snapshot_longest_pause_seconds", "gauge", "The longest pause since the process started.",
         "snapshots", "longest_pause_ms", 0.001},
        {"txcoord_snapshot_held_commits_total", "counter", "Commits that had to wait for the end of a pause.",
         "snapshots", "held_commits", 1},
        {"txcoord_snapshot_readers", "gauge", "Readers that wait for a snapshot, or are taking it.",
         "snapshots", "readers", 1},
        {"txcoord_messages_received_total", "counter", "Messages that the replica has received.", "counters",
         "messages_in", 1},
        {"txcoord_messages_refused_total", "counter", "Messages that the replica has refused.", "counters",
         "refused", 1}};
    const json_t *members = admin_list (status, "members");
    json_t *answers = s_ask_all (members, "status"), *present = s_present (answers);
    s_print_up (out, "txcoord_replica_up", "1: the replica answers.", members, "replica", "replica", answers);
    s_columns (out, present, "replica", "replica", COLUMNS (columns));
    cluster_set_replicas (status, members, answers);
    json_t *answer, *leader = NULL;
    size_t index;
    json_array_foreach (present, index, answer)
    {
        if (!leader && admin_bool (answer, "leading") && admin_bool (answer, "lease"))
            leader = json_incref (answer);
    }
    json_decref (present);
    json_decref (answers);
    return leader;
}

/* Prints the metrics of the whole group, from the leader's status. */
static void s_print_transactions (FILE *out, const json_t *leader)
{
    static const column_t columns[] = {
        {"txcoord_heuristics_total", "counter", "Branches that did not end as decided, or may not have.",
         "counters", "heuristics", 1},
        {"txcoord_transactions_running", "gauge",
         "Transactions from the request for their commit until all has ended.", NULL, "transactions", 1},
        {"txcoord_sessions", "gauge", "Open sessions of applications.", NULL, "sessions", 1},
        {"txcoord_outcomes_unconfirmed", "gauge",
         "Outcomes that an agent or application has not confirmed yet.", NULL, "outcomes", 1},
        {"txcoord_nodes", "gauge", "Nodes that exist.", "names", "nodes", 1},
        {"txcoord_locks", "gauge", "Named locks that are not free.", "names", "locks", 1},
        {"txcoord_lock_waiters", "gauge", "Requests that wait for a named lock.", "names", "lock_waiters", 1},
        {"txcoord_locks_obstructed", "gauge",
         "Named locks that were released, and wait for the end of a guarded transaction.", "names",
         "locks_obstructed", 1},
        {"txcoord_watches", "gauge", "Watches that wait for a change of a node.", "names", "watches", 1},
        {"txcoord_node_changes_waiting", "gauge",
         "Changes of nodes that wait for the caches of applications.", "names", "changes_waiting", 1}};
    family_t decided = {out, "txcoord_transactions_total", "counter",
                        "Transactions that were decided in the log.", false};
    size_t index;
    json_t *mode;
    json_array_foreach (admin_list (leader, "modes"), index, mode)
    {
        const char *name = admin_text (mode, "mode");
        s_sample (&decided, "outcome", "committed", "mode", name, (double) admin_int (mode, "commits"));
        s_sample (&decided, "outcome", "rolled back", "mode", name, (double) admin_int (mode, "aborts"));
    }
    for (size_t i = 0; i < sizeof columns / sizeof *columns; i++) {
        family_t family = {out, columns[i].name, columns[i].type, columns[i].help, false};
        s_sample (&family, NULL, NULL, NULL, NULL, s_number (leader, &columns[i]));
    }
}

static void s_print_latencies (FILE *out, const json_t *leader)
{
    static const char name[] = "txcoord_commit_seconds";
    fprintf (
        out,
        "# HELP %s How long commits take from their request until they are decided, and until all branches "
        "have ended.\n# TYPE %s histogram\n",
        name, name);
    size_t index, i;
    json_t *latency, *count;
    json_array_foreach (admin_list (leader, "latencies"), index, latency)
    {
        const char *phase = admin_text (latency, "phase");
        const json_t *bounds = admin_list (latency, "bounds_ms");
        long long sum = 0;
        json_array_foreach (admin_list (latency, "counts"), i, count)
        {
            const json_t *bound = json_array_get (bounds, i);
            sum += json_integer_value (count);
            fprintf (out, "%s_bucket{phase=\"%s\",le=\"", name, phase);
            fprintf (out, bound ? "%g" : "+Inf", (double) json_integer_value (bound) / 1000);
            fprintf (out, "\"} %lld\n", sum);
        }
        fprintf (out, "%s_sum{phase=\"%s\"} %g\n%s_count{phase=\"%s\"} %lld\n", name, phase,
                 (double) admin_int (latency, "sum_ms") / 1000, name, phase, sum);
    }
}

static void s_print_refused (FILE *out, const json_t *leader)
{
    family_t family = {out, "txcoord_agents_refused", "gauge",
                       "Agents that run, and may not serve their databases.", false};
    s_sample (&family, NULL, NULL, NULL, NULL,
              (double) json_array_size (admin_list (leader, "refused_agents")));
}

static unsigned s_count_standbys (const json_t *rm)
{
    unsigned count = 0;
    size_t index;
    json_t *agent;
    json_array_foreach (admin_list (rm, "standby"), index, agent)
    {
        count += !admin_bool (agent, "misconfigured");
    }
    return count;
}

static void s_print_rms (FILE *out, const json_t *leader)
{
    static const column_t columns[] = {
        {"txcoord_rm_up", "gauge", "1: the resource manager is served.", NULL, "up", 1},
        {"txcoord_rm_agent_silent_seconds", "gauge", "For how long its agent has been unreachable.", NULL,
         "silent_ms", 0.001},
        {"txcoord_rm_trouble_seconds", "gauge",
         "For how long its agent has reported an error of the database.", NULL, "error_ms", 0.001},
        {"txcoord_rm_foreign_branches", "gauge", "Prepared branches of other clusters, which hold locks.",
         NULL, "foreign", 1},
        {"txcoord_rm_unswept_commits", "gauge",
         "Commits whose markers the agent has not checked and deleted yet.", NULL, "unswept", 1},
        {"txcoord_rm_gap", "gauge",
         "1: the database was restored from a copy that is older than the log's history.", NULL, "gap", 1}};
    const json_t *rms = admin_list (leader, "rms");
    s_columns (out, rms, "rm", "rm", COLUMNS (columns));
    family_t rejects = {out, "txcoord_rm_rejects_log", "gauge",
                        "1: the database shows commits that the coordinator's log lacks.", false};
    family_t standby = {out, "txcoord_rm_standby_agents", "gauge", "Agents that can take the database over.",
                        false};
    size_t index;
    json_t *rm;
    json_array_foreach (rms, index, rm)
    {
        s_sample (&rejects, "rm", admin_text (rm, "rm"), NULL, NULL, *admin_text (rm, "objection") != '\0');
    }
    json_array_foreach (rms, index, rm)
    {
        s_sample (&standby, "rm", admin_text (rm, "rm"), NULL, NULL, s_count_standbys (rm));
    }
}

static void s_print_warnings (FILE *out, const json_t *rms, bool accepted, const char *name, const char *help)
{
    family_t family = {out, name, "gauge", help, false};
    size_t index, i;
    json_t *rm, *warning;
    json_array_foreach (rms, index, rm)
    {
        unsigned count = 0;
        json_array_foreach (admin_list (rm, "warnings"), i, warning)
        {
            count += (strcmp (admin_text (warning, "result"), "accepted") == 0) == accepted;
        }
        s_sample (&family, "rm", admin_text (rm, "rm"), NULL, NULL, count);
    }
}

/* Prints what the agents know of the resource managers that they serve.  A standby agent is left out, because
 * Prometheus refuses two samples with the same labels. */
static void s_print_databases (FILE *out, const json_t *leader, const json_t *agents)
{
    static const column_t columns[] = {
        {"txcoord_rm_connections", "gauge", "Open connections of the agent to the database.", NULL,
         "connections", 1},
        {"txcoord_rm_connections_used", "gauge", "Connections that have a branch.", NULL, "pinned", 1},
        {"txcoord_rm_connections_lost_total", "counter", "Connections that broke, and were made anew.", NULL,
         "lost", 1},
        {"txcoord_rm_requests_waiting", "gauge", "Requests that wait for a connection.", NULL, "waiting", 1},
        {"txcoord_rm_lost_commits", "gauge", "Committed transactions that the database lacks.", NULL,
         "n_lost", 1},
        {"txcoord_rm_perhaps_lost_commits", "gauge", "Committed transactions that the database may lack.",
         NULL, "n_unsure", 1},
        {"txcoord_rm_unlogged_commits", "gauge", "Commits in the database for which the log has no outcome.",
         NULL, "n_unlogged", 1}};
    json_t *rms = json_array(), *agent, *rm;
    size_t index, i;
    json_array_foreach (agents, index, agent)
    {
        json_array_foreach (admin_list (agent, "rms"), i, rm)
        {
            const json_t *chosen = cluster_find_rm (leader, admin_text (rm, "rm"));
            if (strcmp (admin_text (chosen, "agent"), admin_text (agent, "name")) == 0)
                json_array_append (rms, rm);
        }
    }
    s_columns (out, rms, "rm", "rm", COLUMNS (columns));
    s_print_warnings (out, rms, false, "txcoord_rm_warnings",
                      "Checks of txctl doctor that the database does not pass, without the accepted ones.");
    s_print_warnings (out, rms, true, "txcoord_rm_accepted_warnings",
                      "Warnings that an operator has accepted.");
    json_decref (rms);
}

/* Completes the leader's resource managers for health_judge. */
static void s_take_agent_answers (const json_t *leader, const json_t *agents)
{
    size_t index, i;
    json_t *rm, *agent;
    json_array_foreach (admin_list (leader, "rms"), index, rm)
    {
        const json_t *answer = NULL;
        json_array_foreach (agents, i, agent)
        {
            if (strcmp (admin_text (rm, "agent"), admin_text (agent, "name")) == 0)
                answer = agent;
        }
        if (admin_bool (rm, "up"))
            cluster_set_agent_answer (rm, answer);
    }
}

/* Prints the findings of txctl status.  Prometheus refuses two samples with the same labels, so equal ones
 * are counted. */
static void s_print_health (FILE *out, const json_t *status)
{
    cluster_explain_rms (status);
    json_t *findings = health_judge (status), *checks = json_object(), *finding, *subjects, *count;
    size_t index;
    json_array_foreach (findings, index, finding)
    {
        const char *check = admin_text (finding, "check"), *subject = admin_text (finding, "subject");
        if (!json_object_get (checks, check))
            json_object_set_new (checks, check, json_object());
        subjects = json_object_get (checks, check);
        json_object_set_new (subjects, subject, json_integer (admin_int (subjects, subject) + 1));
    }
    family_t healthy = {out, "txcoord_healthy", "gauge", "1: txctl status finds no problem.", false};
    family_t problems = {out, "txcoord_problems", "gauge", "Problems that txctl status shows.", false};
    s_sample (&healthy, NULL, NULL, NULL, NULL, json_array_size (findings) == 0);
    const char *check, *subject;
    json_object_foreach (checks, check, subjects)
    {
        json_object_foreach (subjects, subject, count)
        {
            s_sample (&problems, "check", check, "subject", subject, (double) json_integer_value (count));
        }
    }
    json_decref (checks);
    json_decref (findings);
}

/* Returns those that answer; the caller's. */
static json_t *s_print_agents (FILE *out, const json_t *leader)
{
    static const column_t columns[] = {
        {"txcoord_agent_branches_committed_total", "counter", "Branches that the agent has seen committed.",
         "counters", "commits", 1},
        {"txcoord_agent_branches_rolled_back_total", "counter",
         "Branches that the agent has seen rolled back.", "counters", "rollbacks", 1},
        {"txcoord_agent_branches_active", "gauge", "Branches that have not voted.", "counters", "active", 1},
        {"txcoord_agent_branches_prepared", "gauge", "Branches that have voted.", "counters", "prepared", 1}};
    const json_t *list = admin_list (leader, "agents");
    json_t *answers = s_ask_all (list, "status"), *present = s_present (answers);
    s_print_up (out, "txcoord_agent_up", "1: the agent answers.", list, "agent", "agent", answers);
    s_columns (out, present, "agent", "name", COLUMNS (columns));
    s_print_databases (out, leader, present);
    s_take_agent_answers (leader, present);
    json_t *reached = json_array();
    for (size_t i = 0; i < json_array_size (answers); i++)
        if (json_is_object (json_array_get (answers, i)))
            json_array_append (reached, json_array_get (list, i));
    json_decref (present);
    json_decref (answers);
    return reached;
}

/* Returns the entry of `rms` that counts a resource manager's branches, and creates a missing entry. */
static json_t *s_branches_of (json_t *rms, const char *rm)
{
    json_t *one = json_object_get (rms, rm);
    if (!one) {
        one = json_pack ("{s:s, s:i, s:i, s:i, s:{}}", "rm", rm, "n", 0, "oldest_ms", 0, "open_ms", 0,
                         "gtrids");
        json_object_set_new (rms, rm, one);
    }
    return one;
}

static void s_raise (json_t *object, const char *key, long long value)
{
    if (value > admin_int (object, key))
        json_object_set_new (object, key, json_integer (value));
}

/* Counts a branch in doubt.  The gtrid prevents a double count if both the coordinator and the agent report
 * the branch. */
static void s_add_in_doubt (json_t *rms, const char *rm, const char *gtrid, long long waits_ms)
{
    json_t *one = s_branches_of (rms, rm), *gtrids = json_object_get (one, "gtrids");
    json_object_set_new (gtrids, gtrid, json_true());
    json_object_set_new (one, "n", json_integer ((json_int_t) json_object_size (gtrids)));
    s_raise (one, "oldest_ms", waits_ms);
}

/* Counts the branches in an agent's answer. */
static void s_add_branches (json_t *rms, const json_t *answer)
{
    size_t index;
    json_t *branch;
    json_array_foreach (admin_list (answer, "branches"), index, branch)
    {
        long long waits_ms = admin_int (branch, "waits_ms");
        bool active = strcmp (admin_text (branch, "phase"), "active") == 0;
        if (active)
            s_raise (s_branches_of (rms, admin_text (branch, "rm")), "open_ms", admin_int (branch, "age_ms"));
        if (admin_bool (branch, "quarantined") || (!active && waits_ms >= IN_DOUBT_MS))
            s_add_in_doubt (rms, admin_text (branch, "rm"), admin_text (branch, "gtrid"), waits_ms);
    }
}

/* As the leader knows them. */
static void s_add_transactions (json_t *rms, const json_t *answer)
{
    size_t index, number;
    json_t *transaction, *branch;
    json_array_foreach (admin_list (answer, "transactions"), index, transaction)
    {
        long long age_ms = admin_int (transaction, "age_ms");
        if (age_ms < IN_DOUBT_MS)
            continue;
        json_array_foreach (admin_list (transaction, "branches"), number, branch)
        {
            if (*admin_text (branch, "waits"))
                s_add_in_doubt (rms, admin_text (branch, "rm"), admin_text (transaction, "gtrid"), age_ms);
        }
    }
}

static void s_print_in_doubt (FILE *out, const char *endpoints, const json_t *leader, const json_t *agents)
{
    static const column_t columns[] = {
        {"txcoord_rm_branches_in_doubt", "gauge",
         "Branches that have waited for three seconds to end, or wait for an operator.", NULL, "n", 1},
        {"txcoord_rm_oldest_in_doubt_seconds", "gauge", "For how long the oldest of them has waited.", NULL,
         "oldest_ms", 0.001},
        {"txcoord_rm_oldest_open_seconds", "gauge",
         "For how long the oldest branch is open that has not voted, and holds locks.", NULL, "open_ms",
         0.001}};
    json_t *answers = s_ask_all (agents, "branches"), *transactions = s_ask (endpoints, "in-doubt");
    json_t *rms = json_object(), *list = json_array(), *one;
    size_t index;
    const char *name;
    json_array_foreach (admin_list (leader, "rms"), index, one)
    {
        s_branches_of (rms, admin_text (one, "rm"));
    }
    json_array_foreach (answers, index, one)
    {
        s_add_branches (rms, one);
    }
    s_add_transactions (rms, transactions);
    json_object_foreach (rms, name, one)
    {
        json_array_append (list, one);
    }
    s_columns (out, list, "rm", "rm", COLUMNS (columns));
    json_decref (list);
    json_decref (rms);
    json_decref (transactions);
    json_decref (answers);
}

/* Lock waits of the agents' transactions and of others, in each database. */
static void s_print_waits (FILE *out, const char *endpoints, const json_t *leader)
{
    static const column_t columns[] = {
        {"txcoord_rm_lock_waits", "gauge",
         "Sessions that wait for a lock, if a global transaction is involved.", NULL, "n", 1},
        {"txcoord_rm_longest_lock_wait_seconds", "gauge", "For how long the one that waits longest does.",
         NULL, "oldest_ms", 0.001}};
    const cluster_t cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS};
    errinfo_t error;
    json_t *answer = json_object(), *list = json_array(), *rm, *wait;
    cluster_add_waits (&cluster, answer, &error);
    size_t index, i;
    json_array_foreach (admin_list (leader, "rms"), index, rm)
    {
        long long n = 0;
        json_t *one = json_pack ("{s:s, s:i}", "rm", admin_text (rm, "rm"), "oldest_ms", 0);
        json_array_foreach (admin_list (answer, "waits"), i, wait)
        {
            if (strcmp (admin_text (wait, "rm"), admin_text (rm, "rm")) != 0)
                continue;
            n++;
            s_raise (one, "oldest_ms", admin_int (wait, "waits_ms"));
        }
        json_object_set_new (one, "n", json_integer (n));
        json_array_append_new (list, one);
    }
    s_columns (out, list, "rm", "rm", COLUMNS (columns));
    json_decref (list);
    json_decref (answer);
}

char *metrics_text (const char *endpoints, size_t *size)
{
    char *text = NULL;
    FILE *out = open_memstream (&text, size);
    ASSERT (out != NULL);
    json_t *status = s_ask (endpoints, "status"), *leader = status ? s_print_replicas (out, status) : NULL;
    family_t family = {out, "txcoord_has_leader", "gauge", "1: a leader serves the group.", false};
    s_sample (&family, NULL, NULL, NULL, NULL, leader != NULL);
    if (leader) {
        s_print_transactions (out, leader);
        s_print_latencies (out, leader);
        s_print_refused (out, leader);
        s_print_rms (out, leader);
        json_t *agents = s_print_agents (out, leader);
        s_print_in_doubt (out, endpoints, leader, agents);
        s_print_waits (out, endpoints, leader);
        json_decref (agents);
    }
    if (status)
        s_print_health (out, status);
    json_decref (leader);
    json_decref (status);
    fclose (out);
    return text;
}

char *metrics_readiness (const char *endpoints, size_t *size)
{
    const cluster_t cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS};
    errinfo_t error;
    char text[TEXT_MAX + 64] = "ok\n";
    json_t *answer = cluster_ask (&cluster, "agents", NULL, &error); /* only a leader answers this */
    const char *key_problem = answer ? NULL : cluster_key_problem (NULL, &error);
    if (key_problem)
        snprintf (text, sizeof text, "txgate has no valid monitor key: %s\n", key_problem);
    else if (!answer)
        snprintf (text, sizeof text, "no leader serves the group\n");
    json_decref (answer);
    *size = strlen (text);
    return mem_strdup (text);
}
