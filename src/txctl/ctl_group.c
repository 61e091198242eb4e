/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_group.c - leader, member: the replicas of the coordinator. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "os/system.h"
#include "txctl/ctl.h"
#include "admin/admin.h"

enum { REPLICA_MAX = 255 };

/* Returns the number of a replica, or says on stderr that the word is none, and returns 0. */
static int s_number (const char *word)
{
    char *end;
    unsigned long number = strtoul (word, &end, 10);
    bool has_only_digits = *word >= '0' && *word <= '9' && *end == '\0';
    if (has_only_digits && number >= 1 && number <= REPLICA_MAX)
        return (int) number;
    fprintf (stderr, "txctl: a replica is a number from 1 to %d, not \"%s\"; see \"txctl member list\"\n",
             REPLICA_MAX, word);
    return 0;
}

/* replica 0: none is named.  endpoint may be NULL. */
static ctl_status_t s_change (const ctl_options_t *options, const char *command, int replica,
                              const char *endpoint)
{
    json_t *request = json_pack ("{s:s, s:s*}", "command", command, "endpoint", endpoint);
    if (replica)
        json_object_set_new (request, "replica", json_integer (replica));
    if (options->if_needed)
        json_object_set_new (request, "if_needed", json_true());
    /* member-add can wait for minutes, and the keyring may change meanwhile.  A daemon that revokes a key
     * cuts all connections, so a request can get lost.  With an id, it is sent again. */
    if (strcmp (command, "member-add") == 0)
        json_object_set_new (request, "request_id", json_integer ((json_int_t) random64()));
    ctl_status_t status = ctl_do (options, request);
    json_decref (request);
    return status;
}

ctl_status_t ctl_leader (const ctl_options_t *options, int n, char **words)
{
    int replica = n == 2 ? s_number (words[1]) : 0;
    if (n == 2 && !replica)
        return CTL_USAGE;
    return s_change (options, "leader-transfer", replica, NULL);
}

/* --- members ---------------------------------------------------------------------------- */

static void s_append (json_t *list, const json_t *replicas, bool joining)
{
    size_t index;
    json_t *replica;
    json_array_foreach (replicas, index, replica)
    {
        const char *role = joining ? "asks to join" : admin_bool (replica, "leader") ? "leader" : "member";
        json_object_set_new (replica, "role", json_string (role));
        if (admin_bool (replica, "self"))
            json_object_set_new (replica, "heard_ms", json_integer (0));
        json_array_append (list, replica);
    }
}

static ctl_status_t s_list (const ctl_options_t *options)
{
    static const ctl_column_t columns[] = {{"replica", "replica"},
                                           {"endpoint", "endpoint"},
                                           {"role", "role"},
                                           {"last heard", "heard_ms"},
                                           {"disk", "disk"}};
    json_t *answer;
    ctl_status_t status = ctl_look (options, "member-list", NULL, &answer);
    if (status != CTL_OK)
        return status;
    if (!options->json) {
        json_t *list = json_array();
        s_append (list, admin_list (answer, "members"), false);
        s_append (list, admin_list (answer, "joining"), true);
        ctl_print_list (list, columns, sizeof columns / sizeof *columns);
        printf ("as seen by replica %lld\n", admin_int (answer, "replica"));
        json_decref (list);
    }
    json_decref (answer);
    return CTL_OK;
}

ctl_status_t ctl_member (const ctl_options_t *options, int n, char **words)
{
    if (strcmp (words[0], "list") == 0)
        return s_list (options);
    int replica = s_number (words[1]);
    if (!replica)
        return CTL_USAGE;
    char question[128], command[32];
    snprintf (question, sizeof question,
              "This removes replica %d from the group. Its number and its log can never be used again.",
              replica);
    if (strcmp (words[0], "remove") == 0 && !ctl_confirm (options, question))
        return CTL_USAGE;
    snprintf (command, sizeof command, "member-%s", words[0]);
    return s_change (options, command, replica, n == 3 ? words[2] : NULL);
}
