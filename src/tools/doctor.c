/*
 * doctor.c - one list of checks of the daemons and the databases.
 *
 * The checks of the daemons compare their answers to "status".  The checks of a
 * database come from its agent, and so from the plugin (`examine` in txc_rm.h).
 */
#include "config.h"

#include "tools/doctor.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "daemon/system.h"
#include "tools/admin.h"

enum { CLOCK_MS = 2000 }; /* by how much a clock may differ from that of this program */

typedef struct s_doctor {
    const doctor_options_t *options;
    json_t *status;  /* of the leader; if none leads, of any replica */
    json_t *daemons; /* the status of each daemon that has answered, by "replica 1" or "agent pg" */
    json_t *checks;
    json_t *failovers; /* the sentence that says what a failover can lose, by resource manager */
} s_doctor_t;

/* --- the list --------------------------------------------------------------------- */

static bool s_has_result (const json_t *check, const char *result)
{
    return strcmp (tool_admin_text (check, "result"), result) == 0;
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

/* Takes over the check. */
static void s_append (s_doctor_t *self, const char *subject, json_t *check)
{
    json_object_set_new (check, "subject", json_string (subject));
    if (s_has_result (check, "warning") && s_lists (self->options->accept, tool_admin_text (check, "check")))
        json_object_set_new (check, "result", json_string ("accepted"));
    json_array_append_new (self->checks, check);
}

/* Takes over the text. */
static void s_add (s_doctor_t *self, const char *subject, const char *check, const char *result, json_t *text,
                   const char *consequence, const char *remedy)
{
    s_append (self, subject,
              json_pack ("{s:s, s:s, s:o, s:s, s:s}", "check", check, "result", result, "text", text,
                         "consequence", consequence, "remedy", remedy));
}

/* Says that the check has passed, unless the list has a result of it for any subject. */
static void s_pass (s_doctor_t *self, const char *subject, const char *check, const char *text)
{
    size_t index;
    json_t *one;
    json_array_foreach (self->checks, index, one)
    {
        if (strcmp (tool_admin_text (one, "check"), check) == 0)
            return;
    }
    s_add (self, subject, check, "ok", json_string (text), "", "");
}

/* --- the daemons ------------------------------------------------------------------- */

/* The daemon has read its clock between two readings of ours, so a slow answer is no false alarm. */
static void s_check_clock (s_doctor_t *self, const char *who, const json_t *answer, uint64_t asked_ms,
                           uint64_t answered_ms)
{
    char by[DURATION_SIZE];
    uint64_t time_ms = (uint64_t) tool_admin_int (answer, "time_ms");
    bool is_ahead = time_ms > answered_ms + CLOCK_MS, is_behind = time_ms + CLOCK_MS < asked_ms;
    if (time_ms == 0 || (!is_ahead && !is_behind))
        return;
    s_add (self, who, "clocks", "warning",
           json_sprintf ("its clock is %s %s the clock of %s",
                         duration_format (is_ahead ? time_ms - answered_ms : asked_ms - time_ms, by),
                         is_ahead ? "ahead of" : "behind", self->options->program),
           "times in logs and ages of transactions are wrong", "run NTP on all machines");
}

/* Asks each daemon of the list for its status.  kind: "replica" or "agent", the JSON key of a daemon's name.
 * consequence: of a daemon that does not answer. */
static void s_ask_daemons (s_doctor_t *self, const json_t *list, const char *kind, const char *consequence)
{
    json_t *request = json_pack ("{s:s}", "command", "status"), *answer;
    uint64_t asked_ms = clock_wall_ms();
    json_t *answers = tool_admin_hear_all (list, request, self->options->cluster.timeout_ms);
    uint64_t answered_ms = clock_wall_ms();
    size_t index;
    json_array_foreach (answers, index, answer)
    {
        char who[AGENT_NAME_MAX + 16];
        const json_t *daemon = json_array_get (list, index);
        if (tool_admin_int (daemon, kind))
            snprintf (who, sizeof who, "%s %lld", kind, tool_admin_int (daemon, kind));
        else
            snprintf (who, sizeof who, "%s %s", kind, tool_admin_text (daemon, kind));
        const char *endpoint = tool_admin_text (daemon, "endpoint"),
                   *error = tool_admin_text (answer, "error");
        if (tool_admin_bool (answer, "ok")) {
            json_object_set (self->daemons, who, answer);
            s_check_clock (self, who, answer, asked_ms, answered_ms);
        } else if (*error)
            s_add (self, who, "keys", "failed",
                   json_sprintf ("%s cannot ask it: %s", self->options->program, error),
                   "its state is not known", "set TXCOORD_KEY to the key of an operator or a monitor");
        else
            s_add (self, who, "reachability", "failed",
                   json_sprintf ("it does not answer %s%s%s%s", self->options->program,
                                 *endpoint ? " at " : "", endpoint, cluster_key_hint (endpoint)),
                   consequence, "start it, or repair the network or its advertised address");
    }
    json_decref (answers);
    json_decref (request);
}

/* Followers send each other nothing, so a broken connection between them would show only in an election. */
static void s_check_peers (s_doctor_t *self, const char *who, const json_t *answer)
{
    size_t index;
    json_t *member;
    json_array_foreach (tool_admin_list (answer, "members"), index, member)
    {
        if (!tool_admin_bool (member, "self") && json_is_false (json_object_get (member, "connected")))
            s_add (self, who, "reachability", "failed",
                   json_sprintf ("it has no connection to replica %lld at %s",
                                 tool_admin_int (member, "replica"), tool_admin_text (member, "endpoint")),
                   "the group may find no leader after the next failure",
                   "start that replica, or repair the network or the keyring");
    }
}

static void s_check_daemon (s_doctor_t *self, const char *who, const json_t *answer)
{
    const char *version = tool_admin_text (answer, "version"), *keyring = tool_admin_text (answer, "keyring");
    const char *usual = tool_admin_text (self->status, "keyring");
    s_check_peers (self, who, answer);
    if (json_is_false (json_object_get (answer, "registered")))
        s_add (self, who, "reachability", "failed", json_string ("it is not registered with a leader"),
               "it cannot serve its databases", "check agent/coordinator, the network and the agent's log");
    if (strcmp (version, tool_admin_text (self->status, "version")) != 0)
        s_add (self, who, "versions", "warning",
               json_sprintf ("it has version %s, and the leader %s", version,
                             tool_admin_text (self->status, "version")),
               "only neighbouring releases work together", "complete the upgrade");
    if (strstr (keyring, "insecure"))
        s_add (self, who, "keys", "warning", json_string ("it has insecure = 1"),
               "everybody who reaches its TCP ports can run SQL or end transactions",
               "give it a key and the keyring (doc/security.md)");
    else if (strncmp (keyring, "none", 4) != 0 && strncmp (usual, "none", 4) != 0 &&
             strcmp (keyring, usual) != 0)
        s_add (self, who, "keys", "warning", json_string ("its keyring differs from that of the leader"),
               "it can refuse a new key, or accept a revoked one",
               "copy the same keyring to every machine, and reload the daemons");
    if (tool_admin_bool (answer, "space_low"))
        s_add (self, who, "log_space", "failed", json_string ("the disk of its log is nearly full"),
               "new commits are refused", "free space on the disk of log/directory");
}

/* Makes self->status that of the leader.  False: no replica leads. */
static bool s_check_leader (s_doctor_t *self)
{
    const char *who;
    json_t *answer;
    json_object_foreach (self->daemons, who, answer)
    {
        if (!tool_admin_bool (answer, "leading"))
            continue;
        json_decref (self->status);
        self->status = json_incref (answer);
        s_add (self, "cluster", "leader", "ok", json_sprintf ("%s leads", who), "", "");
        return true;
    }
    s_add (self, "cluster", "leader", "failed", json_string ("no replica leads"),
           "no transaction can be decided, and the databases are not checked",
           "start a majority of the replicas, and let them reach each other");
    return false;
}

/* Returns false if no replica leads. */
static bool s_check_daemons (s_doctor_t *self)
{
    const json_t *members = tool_admin_list (self->status, "members");
    json_t *only = json_pack ("[{s:I, s:s}]", "replica", tool_admin_int (self->status, "replica"), "endpoint",
                              self->options->cluster.endpoints);
    /* A single replica need not advertise an endpoint. */
    bool is_direct = json_array_size (members) < 2 && !strchr (self->options->cluster.endpoints, ',');
    s_ask_daemons (self, is_direct ? only : members, "replica", "the group survives one failure less");
    json_decref (only);
    bool has_leader = s_check_leader (self);
    if (has_leader)
        s_ask_daemons (self, tool_admin_list (self->status, "agents"), "agent",
                       "applications cannot use its databases, or these have no standby agent");
    const char *who;
    size_t index;
    json_t *one;
    json_object_foreach (self->daemons, who, one)
    {
        s_check_daemon (self, who, one);
    }
    json_array_foreach (tool_admin_list (self->status, "refused_agents"), index, one)
    {
        s_add (self, "cluster", "agents", "failed",
               json_sprintf ("agent %s is refused: %s", tool_admin_text (one, "agent"),
                             tool_admin_text (one, "error")),
               "it cannot serve its databases", "correct its configuration");
    }
    char reaches[96], clocks[96];
    snprintf (reaches, sizeof reaches, "%s reaches all daemons, and the daemons reach the replicas",
              self->options->program);
    snprintf (clocks, sizeof clocks, "no clock differs from that of %s by more than 2 s",
              self->options->program);
    s_pass (self, "cluster", "reachability", reaches);
    s_pass (self, "cluster", "versions", "the daemons have the same version");
    s_pass (self, "cluster", "keys", "no daemon is insecure, and no keyring differs");
    s_pass (self, "cluster", "clocks", clocks);
    s_pass (self, "cluster", "log_space", "the disks of the logs have free space");
    return has_leader;
}

/* --- the databases ------------------------------------------------------------------ */

/* Returns the resource manager's entry in the status of its agent, or NULL. */
static const json_t *s_at_agent (const s_doctor_t *self, const json_t *rm)
{
    char who[AGENT_NAME_MAX + 16];
    snprintf (who, sizeof who, "agent %s", tool_admin_text (rm, "agent"));
    return cluster_find_rm (json_object_get (self->daemons, who), tool_admin_text (rm, "rm"));
}

static void s_check_served (s_doctor_t *self, const json_t *rm)
{
    const char *name = tool_admin_text (rm, "rm"), *state = tool_admin_text (rm, "state");
    if (strcmp (state, "up") == 0)
        s_add (self, name, "served", "ok", json_sprintf ("agent %s serves it", tool_admin_text (rm, "agent")),
               "", "");
    else
        s_add (self, name, "served", "failed", json_string (state), "transactions that use it cannot commit",
               "repair this; the log of its agent says more");
    size_t index;
    json_t *agent;
    json_array_foreach (tool_admin_list (rm, "standby"), index, agent)
    {
        if (tool_admin_bool (agent, "misconfigured"))
            s_add (self, name, "standby_agent", "failed",
                   json_sprintf ("agent %s cannot serve it: %s", tool_admin_text (agent, "agent"),
                                 tool_admin_text (agent, "error")),
                   "that agent cannot take over", "correct its configuration");
    }
    const json_t *own = s_at_agent (self, rm);
    if (tool_admin_bool (rm, "gap") || tool_admin_int (own, "n_lost") + tool_admin_int (own, "n_unsure") > 0)
        s_add (self, name, "lost", "failed", json_string ("it lacks or may lack committed transactions"),
               "it can differ from the other databases", "txctl lost lists them");
}

/* Lets the agents of these resource managers examine them.  Returns an answer for each, or null. */
static json_t *s_examine (const s_doctor_t *self, const json_t *rms)
{
    for (uint64_t since_ms = clock_ms();;) {
        json_t *request = json_pack ("{s:s, s:I}", "command", "examine", "within_ms",
                                     (json_int_t) (clock_ms() - since_ms + self->options->reuse_ms));
        json_t *answers = tool_admin_ask_all (rms, request, self->options->cluster.timeout_ms), *rm;
        json_decref (request);
        bool is_looking = false;
        size_t index;
        json_array_foreach (rms, index, rm)
        {
            const json_t *answer = json_array_get (answers, index);
            is_looking |= tool_admin_bool (cluster_find_rm (answer, tool_admin_text (rm, "rm")), "looking");
        }
        if (!is_looking || !cluster_wait (&self->options->cluster, since_ms))
            return answers;
        json_decref (answers);
    }
}

/* examined: the agent's findings about the resource manager, or NULL. */
static void s_check_database (s_doctor_t *self, const json_t *rm, const json_t *examined)
{
    const char *name = tool_admin_text (rm, "rm"), *failover = tool_admin_text (examined, "failover");
    const char *error = !examined                               ? "its agent has not examined it"
                        : tool_admin_bool (examined, "looking") ? "the examination takes too long"
                                                                : tool_admin_text (examined, "error");
    s_check_served (self, rm);
    if (*error && tool_admin_bool (rm, "up"))
        s_add (self, name, "examination", "failed", json_string (error), "its checks are missing or old",
               "run txctl doctor again, with a longer --timeout");
    size_t index;
    json_t *finding;
    json_array_foreach (tool_admin_list (examined, "findings"), index, finding)
    {
        s_append (self, name, json_incref (finding));
    }
    if (*failover && !tool_admin_bool (rm, "markers"))
        s_add (self, name, "markers", "warning", json_string ("it has markers = 0"),
               "txctl lost cannot list what a failover or a restore has lost", "set markers = 1");
    if (*error)
        failover = "The database was not examined, so it is not known what a failover can lose.";
    else if (!*failover)
        failover = "Its plugin cannot tell what a failover can lose.";
    json_object_set_new (self->failovers, name, json_string (failover));
}

static void s_check_databases (s_doctor_t *self)
{
    const json_t *rms = tool_admin_list (self->status, "rms");
    json_t *reached = json_array(), *by_name = json_object(), *rm;
    size_t index;
    cluster_explain_rms (self->status);
    json_array_foreach (rms, index, rm)
    {
        if (s_at_agent (self, rm))
            json_array_append (reached, rm);
    }
    json_t *answers = s_examine (self, reached);
    json_array_foreach (reached, index, rm)
    {
        json_object_set (by_name, tool_admin_text (rm, "rm"), json_array_get (answers, index));
    }
    json_array_foreach (rms, index, rm)
    {
        const char *name = tool_admin_text (rm, "rm");
        s_check_database (self, rm, cluster_find_rm (json_object_get (by_name, name), name));
    }
    if (json_array_size (rms) == 0)
        s_add (self, "cluster", "served", "warning", json_string ("no agent has registered a database"),
               "transactions cannot use a database", "start txagent");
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
    size_t own = json_array_size (tool_admin_list (answer, "branches")),
           foreign = json_array_size (tool_admin_list (answer, "foreign"));
    if (rc != TXC_OK)
        s_add (self, "cluster", "prepared", "failed", json_string (error.text), "old branches are not known",
               "run txctl in-doubt");
    else if (own + foreign > 0)
        s_add (
            self, "cluster", "prepared", "warning",
            json_sprintf ("%zu branches are in doubt, and %zu of other clusters are prepared", own, foreign),
            "they hold locks", "txctl in-doubt says why, and how to end them");
    s_pass (self, "cluster", "prepared", "the agents know no old prepared branch");
    json_decref (answer);
}

/* --- the report --------------------------------------------------------------------- */

long long doctor_count (const json_t *report, const char *result)
{
    long long count = 0;
    size_t index;
    json_t *check;
    json_array_foreach (tool_admin_list (report, "checks"), index, check)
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
            const char *check = tool_admin_text (json_array_get (self->checks, i), "check");
            is_used |= strlen (check) == size && strncmp (check, list, size) == 0;
        }
        json_t *text = is_used ? NULL
                               : json_sprintf ("--accept has no effect: this run has no check named %.*s",
                                               (int) size, list);
        if (text) /* jansson refuses a name that is not UTF-8 */
            s_add (self, "txctl", "accept", "note", text, "", "correct the name, or leave it out");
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
    s_note_unused_accepts (&self);
    json_t *report =
        json_pack ("{s:b, s:o, s:o}", "healthy", 1, "checks", self.checks, "failover", self.failovers);
    if (doctor_count (report, "failed") + doctor_count (report, "warning") > 0)
        json_object_set_new (report, "healthy", json_false());
    json_decref (self.daemons);
    json_decref (self.status);
    return report;
}
