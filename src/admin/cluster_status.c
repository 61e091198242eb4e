/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_status.c - the state of the replicas and of the resource managers. */
#include "config.h"

#include "admin/cluster.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "os/system.h"
#include "admin/admin.h"

/* --- resource managers ------------------------------------------------------------ */

/* Formats a duration as "40 s, since 14:02:11".  The local time helps to find the beginning in logs. */
static const char *s_since (long long ms, char *text, size_t size)
{
    char lasts[DURATION_SIZE], clock[32] = "?";
    time_t began = time (NULL) - (time_t) (ms / 1000);
    struct tm broken;
    if (localtime_r (&began, &broken))
        strftime (clock, sizeof clock, ms < 12 * 3600000LL ? "%H:%M:%S" : "%Y-%m-%d %H:%M", &broken);
    snprintf (text, size, "%s, since %s", duration_format ((uint64_t) ms, lasts), clock);
    return text;
}

const json_t *cluster_find_rm (const json_t *answer, const char *rm)
{
    size_t index;
    json_t *one;
    json_array_foreach (admin_list (answer, "rms"), index, one)
    {
        if (strcmp (admin_text (one, "rm"), rm) == 0)
            return one;
    }
    return NULL;
}

bool cluster_agent_serves (const json_t *answer, const char *agent)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (answer, "rms"), index, rm)
    {
        if (strcmp (admin_text (rm, "agent"), agent) == 0)
            return true;
    }
    return false;
}

const char *cluster_restored_point (const json_t *rm)
{
    return admin_text (json_object_get (rm, "restore"), "point");
}

bool cluster_has_rm_state (const json_t *rm, const char *rm_state)
{
    return strcmp (admin_text (rm, "rm_state"), rm_state) == 0;
}

/* The leader says "error".  An agent says "last_error", or else only "connection_error". */
static const char *s_error (const json_t *rm)
{
    if (*admin_text (rm, "error"))
        return admin_text (rm, "error");
    if (*admin_text (rm, "last_error"))
        return admin_text (rm, "last_error");
    return admin_bool (rm, "up") ? "" : admin_text (rm, "connection_error");
}

static json_t *s_state (const json_t *rm)
{
    char since[96];
    const char *error = s_error (rm);
    long long silent_ms = admin_int (rm, "silent_ms"), error_ms = admin_int (rm, "error_ms");
    bool up = admin_bool (rm, "up");
    if (silent_ms)
        return json_sprintf ("agent unreachable for %s", s_since (silent_ms, since, sizeof since));
    if (cluster_has_rm_state (rm, "rejected"))
        return json_sprintf ("log rejected%s%s", *error ? ": " : "", error);
    const char *word = up ? "up, but with an error" : "down";
    if (*error && error_ms)
        return json_sprintf ("%s for %s: %s", word, s_since (error_ms, since, sizeof since), error);
    if (*error)
        return json_sprintf ("%s: %s", word, error);
    if (cluster_has_rm_state (rm, "checking"))
        return json_string ("comparing its markers with the log");
    if (cluster_has_rm_state (rm, "standby"))
        return json_string ("standby");
    return json_string (up ? "up" : "not served yet");
}

void cluster_explain_rms (const json_t *answer)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (answer, "rms"), index, rm)
    {
        json_object_set_new (rm, "state", s_state (rm));
    }
}

/* Silence must not look like a database without warnings. */
static json_t *s_unknown_warnings (const json_t *rm)
{
    return json_pack ("[{s:s, s:s, s:o, s:s, s:s}]", "check", "examination", "result", "warning", "text",
                      json_sprintf ("its agent cannot be asked at %s", admin_text (rm, "endpoint")),
                      "consequence", "the warnings about this database are not known", "remedy",
                      "check the agent, the network and your key");
}

void cluster_set_agent_view (json_t *rm, const json_t *own)
{
    /* The leader hears of foreign branches later, and of the rest not at all. */
    static const char *const keys[] = {"n_lost",      "n_unsure", "n_unlogged", "n_stuck", "oldest_stuck",
                                       "other_names", "foreign",  "restore",    "forged"};
    for (size_t i = 0; own && i < sizeof keys / sizeof *keys; i++)
        json_object_set (rm, keys[i], json_object_get (own, keys[i]));
}

void cluster_set_agent_answer (json_t *rm, const json_t *answer)
{
    const json_t *own = cluster_find_rm (answer, admin_text (rm, "rm"));
    json_t *warnings = json_object_get (own, "warnings");
    cluster_set_agent_view (rm, own);
    json_object_set_new (rm, "warnings", warnings ? json_incref (warnings) : s_unknown_warnings (rm));
    json_object_set_new (rm, "keyring", json_string (admin_text (answer, "keyring")));
    if (*admin_text (answer, "error"))
        json_object_set (rm, "refusal", json_object_get (answer, "error"));
}

/* Returns true if an agent is still checking the rights of its accounts. */
static bool s_ask_agents (const cluster_t *self, const json_t *rms)
{
    json_t *request = json_pack ("{s:s, s:b}", "command", "status", "look", 1), *rm;
    json_t *answers = admin_hear_all (rms, request, cluster_others_ms (self));
    bool is_looking = false;
    size_t index;
    json_array_foreach (rms, index, rm)
    {
        const json_t *answer = json_array_get (answers, index);
        cluster_set_agent_answer (rm, answer);
        is_looking |= admin_bool (cluster_find_rm (answer, admin_text (rm, "rm")), "looking");
    }
    json_decref (answers);
    json_decref (request);
    return is_looking;
}

void cluster_add_warnings (const cluster_t *self, const json_t *status)
{
    json_t *up = json_array(), *rm;
    size_t index;
    json_array_foreach (admin_list (status, "rms"), index, rm)
    {
        if (admin_bool (rm, "up"))
            json_array_append (up, rm);
    }
    uint64_t since_ms = clock_ms();
    while (json_array_size (up) > 0 && s_ask_agents (self, up) &&
           clock_ms() - since_ms < cluster_others_ms (self) && cluster_wait (self, since_ms))
        continue;
    json_decref (up);
}

/* --- the group ----------------------------------------------------------------------- */

/* Summarizes the status of one replica.  answer is JSON's null if the replica has not answered. */
static json_t *s_replica (const json_t *member, const json_t *answer)
{
    const json_t *epoch = json_object_get (answer, "epoch");
    json_t *line = json_pack ("{s:I, s:s, s:s}", "replica", admin_int (member, "replica"), "endpoint",
                              admin_text (member, "endpoint"), "state",
                              json_is_null (answer) ? "does not answer" : admin_text (answer, "state"));
    if (json_is_null (answer))
        return line;
    if (!admin_bool (answer, "ok")) {
        json_object_set_new (line, "state", json_string ("refuses"));
        json_object_set_new (line, "error", json_string (admin_text (answer, "error")));
        return line;
    }
    json_object_set_new (line, "leading", json_boolean (admin_bool (answer, "leading")));
    json_object_set_new (
        line, "epoch", json_sprintf ("%lld.%lld", admin_int (epoch, "round"), admin_int (epoch, "replica")));
    json_object_set_new (line, "applied_slot", json_integer (admin_int (answer, "applied_slot")));
    json_object_set_new (line, "space_low", json_boolean (admin_bool (answer, "space_low")));
    json_object_set_new (line, "version", json_string (admin_text (answer, "version")));
    json_object_set_new (line, "keyring", json_string (admin_text (answer, "keyring")));
    return line;
}

/* Sets the "lag" of each replica that has answered: the number of slots by which it trails the most advanced
 * one. */
static void s_set_lags (json_t *replicas)
{
    size_t index;
    json_t *replica;
    long long furthest = 0;
    json_array_foreach (replicas, index, replica)
    {
        long long slot = admin_int (replica, "applied_slot");
        furthest = slot > furthest ? slot : furthest;
    }
    json_array_foreach (replicas, index, replica)
    {
        if (json_object_get (replica, "applied_slot"))
            json_object_set_new (replica, "lag",
                                 json_integer (furthest - admin_int (replica, "applied_slot")));
    }
}

void cluster_set_replicas (json_t *status, const json_t *members, const json_t *answers)
{
    /* Only the leader has the current values of these members. */
    static const char *const best[] = {"rms",    "agents",  "refused_agents", "awaited_rms",
                                       "damage", "n_stuck", "one_stuck"};
    json_t *replicas = json_array(), *one;
    size_t index;
    json_array_foreach (answers, index, one)
    {
        json_array_append_new (replicas, s_replica (json_array_get (members, index), one));
        for (size_t i = 0; admin_bool (one, "leading") && i < sizeof best / sizeof *best; i++)
            json_object_set (status, best[i], json_object_get (one, best[i]));
    }
    s_set_lags (replicas);
    json_object_set_new (status, "replicas", replicas);
}

void cluster_add_replicas (const cluster_t *self, json_t *status)
{
    const json_t *members = admin_list (status, "members");
    json_t *request = json_pack ("{s:s}", "command", "status");
    json_t *answers = admin_hear_all (members, request, cluster_others_ms (self));
    cluster_set_replicas (status, members, answers);
    json_decref (answers);
    json_decref (request);
}

long long cluster_leader (const json_t *status)
{
    const json_t *replicas = admin_list (status, "replicas");
    size_t index;
    json_t *replica;
    json_array_foreach (replicas, index, replica)
    {
        if (admin_bool (replica, "leading"))
            return admin_int (replica, "replica");
    }
    if (replicas)
        return 0;
    return admin_int (admin_bool (status, "leading") ? status : json_object_get (status, "leader"),
                      "replica");
}

size_t cluster_count_answers (const json_t *replicas)
{
    size_t n = 0;
    for (size_t i = 0; i < json_array_size (replicas); i++)
        n += json_object_get (json_array_get (replicas, i), "applied_slot") != NULL;
    return n;
}
