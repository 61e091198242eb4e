/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_waits.c - collects the waits for locks and connections in all databases. */
#include "config.h"

#include "admin/cluster.h"

#include <stdio.h>
#include <string.h>

#include "os/system.h"
#include "admin/admin.h"

/* Merges the agents' answers into "waits", "queues", "unable" and "silent".  Returns true if an agent is
 * still waiting for its database, so that the caller should ask again. */
static bool s_ask (const cluster_t *self, const json_t *agents, uint64_t since_ms, json_t *answer)
{
    json_t *waits = json_array(), *queues = json_array(), *unable = json_array(), *silent = json_array(),
           *one;
    size_t index;
    bool looking = false;
    json_t *request =
        json_pack ("{s:s, s:I}", "command", "waits", "within_ms", (json_int_t) (clock_ms() - since_ms));
    json_t *answers = admin_ask_all (agents, request, cluster_others_ms (self));
    json_decref (request);
    json_array_foreach (answers, index, one)
    {
        if (json_is_null (one))
            json_array_append (silent, json_array_get (agents, index));
        json_array_extend (waits, json_object_get (one, "waits"));
        json_array_extend (queues, json_object_get (one, "queues"));
        json_array_extend (unable, json_object_get (one, "unable"));
        looking |= admin_bool (one, "looking");
    }
    json_decref (answers);
    json_object_set_new (answer, "waits", waits);
    json_object_set_new (answer, "queues", queues);
    json_object_set_new (answer, "unable", unable);
    json_object_set_new (answer, "silent", silent);
    return looking;
}

/* Adds the applications behind global transactions. */
static int s_add_clients (const cluster_t *self, json_t *waits, const char *who, const char *key,
                          errinfo_t *error)
{
    json_t *wait, *transactions = json_array();
    size_t index;
    json_array_foreach (waits, index, wait)
    {
        json_array_append_new (transactions, json_pack ("{s:s}", "gtrid", admin_text (wait, who)));
    }
    int rc = cluster_add_clients (self, transactions, error);
    json_array_foreach (waits, index, wait)
    {
        const char *client = admin_text (json_array_get (transactions, index), "client");
        json_object_set_new (wait, key, json_string (client));
    }
    json_decref (transactions);
    return rc;
}

/* Returns the SQL that ends a session in the database of this wait, or NULL if its plugin is not known. */
static json_t *s_ending_statement (const json_t *wait, const char *session)
{
    const char *plugin = admin_text (wait, "plugin");
    if (strcmp (plugin, "pgsql") == 0)
        return json_sprintf ("SELECT pg_terminate_backend(%s);", session);
    return strcmp (plugin, "mysql") == 0 ? json_sprintf ("KILL %s;", session) : NULL;
}

/* Adds a "remedy" and a "command" where a session that is not txcoord's has the lock.  Plugins begin the
 * description of a session with its number. */
static void s_add_remedies (json_t *waits)
{
    json_t *wait;
    size_t index;
    char session[21];
    json_array_foreach (waits, index, wait)
    {
        if (*admin_text (wait, "blocker") ||
            sscanf (admin_text (wait, "blocker_is"), "session %20[0-9]", session) != 1)
            continue;
        json_t *statement = s_ending_statement (wait, session);
        json_object_set_new (wait, "remedy",
                             json_sprintf ("let that session end its transaction, or end it in %s%s%s",
                                           admin_text (wait, "rm"), statement ? ": " : "",
                                           statement ? json_string_value (statement) : ""));
        if (statement)
            json_object_set_new (wait, "command", statement);
    }
}

int cluster_add_waits (const cluster_t *self, json_t *answer, errinfo_t *error)
{
    json_t *agents = cluster_ask (self, "agents", NULL, error);
    if (!agents)
        return error->code;
    uint64_t since_ms = clock_ms();
    while (s_ask (self, admin_list (agents, "agents"), since_ms, answer) && cluster_wait (self, since_ms)) {}
    json_decref (agents);
    json_t *waits = json_object_get (answer, "waits");
    s_add_remedies (waits);
    int rc = s_add_clients (self, waits, "waiter", "client", error);
    const json_t *queues = admin_list (answer, "queues");
    for (size_t i = 0; rc == TXC_OK && i < json_array_size (queues); i++)
        rc = cluster_add_clients (self, json_object_get (json_array_get (queues, i), "oldest"), error);
    return rc == TXC_OK ? s_add_clients (self, waits, "blocker", "blocker_client", error) : rc;
}
