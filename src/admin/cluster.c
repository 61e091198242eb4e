/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.c - collects the branches from all agents that the leader names, and lists the silent agents. */
#include "config.h"

#include "admin/cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "os/system.h"
#include "admin/admin.h"
#include "status/status.h"

enum { OTHERS_LEAST_MS = 1000 };

json_t *cluster_ask (const cluster_t *self, const char *command, const char *gtrid, errinfo_t *error)
{
    json_t *request = json_pack ("{s:s, s:s*}", "command", command, "gtrid", gtrid);
    json_t *answer = admin_ask (self->endpoints, request, self->timeout_ms, error);
    json_decref (request);
    return answer;
}

uint32_t cluster_others_ms (const cluster_t *self)
{
    if (self->timeout_ms / 2 > OTHERS_LEAST_MS)
        return self->timeout_ms / 2;
    return self->timeout_ms < OTHERS_LEAST_MS ? self->timeout_ms : OTHERS_LEAST_MS;
}

bool cluster_wait (const cluster_t *self, uint64_t since_ms)
{
    if (clock_ms() - since_ms > self->look_ms)
        return false;
    nanosleep (&(struct timespec){.tv_nsec = 50 * 1000000L}, NULL);
    return true;
}

/* --- keys --------------------------------------------------------------------- */

bool cluster_may_lack_key (const char *endpoint)
{
    const char *key = getenv ("TXCOORD_KEY");
    return strncmp (endpoint, "tcp:", 4) == 0 && !(key && *key);
}

const char *cluster_key_hint (const char *endpoint)
{
    return cluster_may_lack_key (endpoint) ? " (if it uses keys, set TXCOORD_KEY to yours)" : "";
}

/* --- resource managers -------------------------------------------------------- */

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

/* True if "rms" names this agent as the one that serves a resource manager. */
static bool s_agent_serves (const json_t *answer, const char *agent)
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

bool cluster_has_rm_state (const json_t *rm, rm_state_t rm_state)
{
    return strcmp (admin_text (rm, "rm_state"), rm_state_names[rm_state]) == 0;
}

/* --- choosing ----------------------------------------------------------------- */

static bool s_is_active (const json_t *branch)
{
    return strcmp (admin_text (branch, "phase"), "active") == 0;
}

typedef struct s_wanted {
    cluster_which_t which;
    const char *gtrid; /* NULL: of any transaction */
    uint32_t older_ms; /* in doubt */
} s_wanted_t;

static bool s_is_of_transaction (const json_t *branch, const s_wanted_t *wanted)
{
    return !wanted->gtrid || strcmp (admin_text (branch, "gtrid"), wanted->gtrid) == 0;
}

/* known: the leader's answer to "agents". */
static bool s_is_wanted (const json_t *branch, const s_wanted_t *wanted, const json_t *known)
{
    if (!s_is_of_transaction (branch, wanted))
        return false;
    if (wanted->which != CLUSTER_IN_DOUBT)
        return wanted->which == CLUSTER_EVERY || s_is_active (branch);
    if (admin_bool (branch, "quarantined"))
        return true;
    if (s_is_active (branch))
        return false;
    /* While the database objects to the log, a prepared branch waits for an operator, however young it is. */
    const json_t *rm = cluster_find_rm (known, admin_text (branch, "rm"));
    return *admin_text (rm, "objection") || admin_int (branch, "waits_ms") >= wanted->older_ms;
}

static void s_set_command (json_t *branch, const char *verdict)
{
    json_object_set_new (branch, "command",
                         json_sprintf ("txctl resolve %s%s", admin_text (branch, "gtrid"), verdict));
}

/* A branch that is being prepared or ended gets no command, because it waits only for its database. */
static void s_add_command (json_t *branch)
{
    const char *phase = admin_text (branch, "phase");
    if (strcmp (phase, "in-doubt") == 0 || strcmp (phase, "read-only") == 0)
        s_set_command (branch, "");
    else if (s_is_active (branch))
        s_set_command (branch, " rollback");
}

static void s_set_agent (json_t *object, const json_t *agent)
{
    json_object_set (object, "agent", json_object_get (agent, "agent"));
    json_object_set (object, "endpoint", json_object_get (agent, "endpoint"));
}

/* --- collecting the agents' answers -------------------------------------------- */

typedef struct s_found {
    const s_wanted_t *wanted;
    const json_t *known; /* the leader's answer to "agents" */
    json_t *branches, *foreign, *rejected, *unserved, *silent;
} s_found_t;

static void s_add_branches (s_found_t *self, const json_t *agent, const json_t *answer)
{
    size_t index;
    json_t *branch;
    json_array_foreach (admin_list (answer, "branches"), index, branch)
    {
        if (!s_is_wanted (branch, self->wanted, self->known))
            continue;
        s_set_agent (branch, agent);
        s_add_command (branch);
        json_array_append (self->branches, branch);
    }
}

/* MariaDB lists the prepared branches of the whole server, so several agents can report the same one. */
static void s_add_foreign (s_found_t *self, const json_t *agent, const json_t *branches, json_t *seen)
{
    size_t index;
    json_t *branch;
    json_array_foreach (branches, index, branch)
    {
        char key[GTRID_MAX + RM_NAME_MAX + 32];
        snprintf (key, sizeof key, "%s %s %s", admin_text (branch, "gtrid"), admin_text (branch, "rm"),
                  admin_text (branch, "token"));
        if (!s_is_of_transaction (branch, self->wanted) || json_object_get (seen, key))
            continue;
        json_object_set_new (seen, key, json_true());
        s_set_agent (branch, agent);
        s_set_command (branch, "");
        json_array_append (self->foreign, branch);
    }
}

/* A server can have several databases of this cluster.  Their branches are only left behind if nobody serves
 * their name. */
static void s_add_other_names (s_found_t *self, const json_t *agent, const json_t *answer, json_t *seen)
{
    json_t *unserved = json_array(), *branch;
    size_t index;
    json_array_foreach (admin_list (answer, "other_names"), index, branch)
    {
        if (!cluster_find_rm (self->known, admin_text (branch, "rm")))
            json_array_append (unserved, branch);
    }
    s_add_foreign (self, agent, unserved, seen);
    json_decref (unserved);
}

/* A database that its agent does not reach may have more branches in doubt than the agent knows.  A standby
 * agent is left out, because the agent that the leader has chosen answers for the database. */
static void s_add_unserved (s_found_t *self, const json_t *agent, const json_t *answer)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (answer, "unserved"), index, rm)
    {
        const char *chosen = admin_text (cluster_find_rm (self->known, admin_text (rm, "rm")), "agent");
        if (*chosen && strcmp (chosen, admin_text (agent, "agent")) != 0)
            continue;
        s_set_agent (rm, agent);
        json_array_append (self->unserved, rm);
    }
}

static void s_add_answers (s_found_t *self, const json_t *agents, const json_t *answers)
{
    json_t *seen = json_object(), *answer;
    size_t index;
    json_array_foreach (answers, index, answer)
    {
        json_t *agent = json_array_get (agents, index);
        if (json_is_null (answer) && s_agent_serves (self->known, admin_text (agent, "agent")))
            json_array_append (self->silent, agent);
        s_add_branches (self, agent, answer);
        s_add_unserved (self, agent, answer);
        if (self->wanted->which == CLUSTER_OPEN)
            continue;
        s_add_foreign (self, agent, admin_list (answer, "foreign"), seen);
        s_add_other_names (self, agent, answer, seen);
    }
    json_decref (seen);
}

/* --- the leader's judgement of its log ------------------------------------------ */

static bool s_is_listed (const json_t *list, const char *key, const json_t *rm)
{
    size_t index;
    json_t *element;
    json_array_foreach (list, index, element)
    {
        if (json_equal (json_object_get (element, key), json_object_get (rm, key)))
            return true;
    }
    return false;
}

/* A database that is still being checked can yet reject the log.  One that its agent no longer offers or
 * reaches was not searched at all.  Both are listed, unless they are listed already for another reason. */
static void s_add_rm_states (s_found_t *self)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (self->known, "rms"), index, rm)
    {
        if (*admin_text (rm, "objection"))
            json_array_append (self->rejected, rm);
        bool is_unsearched = !*admin_text (rm, "endpoint") || admin_bool (rm, "needs_consent");
        if (!is_unsearched && !cluster_has_rm_state (rm, RM_STATE_CHECKING))
            continue;
        if (s_is_listed (self->unserved, "rm", rm) || s_is_listed (self->silent, "agent", rm))
            continue;
        json_t *entry =
            json_pack ("{s:s, s:s, s:b}", "rm", admin_text (rm, "rm"), "error",
                       is_unsearched ? "no agent serves it under this name: see txctl status"
                                     : "its markers are not compared with the coordinator's log yet",
                       "looking", !is_unsearched);
        s_set_agent (entry, rm);
        json_array_append_new (self->unserved, entry);
    }
}

/* --- asking --------------------------------------------------------------------- */

/* Asks the leader and then the agents, once.  The agents search their databases, unless they have done so
 * after the time since_ms.  With 0, they answer with what they know. */
static int s_collect (const cluster_t *self, const s_wanted_t *wanted, uint64_t since_ms, json_t *answer,
                      errinfo_t *error)
{
    json_t *known = cluster_ask (self, "agents", NULL, error);
    if (!known)
        return error->code;
    json_t *request = json_pack ("{s:s}", "command", "branches");
    if (since_ms != 0)
        json_object_set_new (request, "within_ms", json_integer ((json_int_t) (clock_ms() - since_ms)));
    const json_t *agents = admin_list (known, "agents");
    json_t *answers = admin_ask_all (agents, request, cluster_others_ms (self));
    s_found_t found = {wanted, known, json_array(), json_array(), json_array(), json_array(), json_array()};
    s_add_answers (&found, agents, answers);
    s_add_rm_states (&found);
    json_object_set_new (answer, "branches", found.branches);
    json_object_set_new (answer, "foreign", found.foreign);
    json_object_set_new (answer, "rejected", found.rejected);
    json_object_set_new (answer, "unserved", found.unserved);
    json_object_set_new (answer, "silent", found.silent);
    json_object_set (answer, "damage", json_object_get (known, "damage"));
    json_decref (answers);
    json_decref (request);
    json_decref (known);
    return TXC_OK;
}

/* True if a database is still being searched or checked, so that the answer may be out of date. */
static bool s_is_any_looking (const json_t *answer)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (answer, "unserved"), index, rm)
    {
        if (admin_bool (rm, "looking"))
            return true;
    }
    return false;
}

int cluster_add_branches (const cluster_t *self, cluster_which_t which, const char *gtrid, uint32_t older_ms,
                          json_t *answer, errinfo_t *error)
{
    const s_wanted_t wanted = {which, gtrid, older_ms};
    if (self->look_ms == 0 || which == CLUSTER_OPEN)
        return s_collect (self, &wanted, 0, answer, error);
    uint64_t since_ms = clock_ms();
    int rc;
    do
        rc = s_collect (self, &wanted, since_ms, answer, error);
    while (rc == TXC_OK && s_is_any_looking (answer) && cluster_wait (self, since_ms));
    return rc;
}
