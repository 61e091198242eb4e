/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_group.c - leader, member: the replicas of the coordinator. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "os/system.h"
#include "txctl/ctl.h"

enum { REPLICA_MAX = 255 };

/* Returns the number of a replica, or says on stderr that the word is none, and returns 0. */
static int s_number (const char *word)
{
    char *end;
    unsigned long number = strtoul (word, &end, 10);
    bool has_only_digits = *word >= '0' && *word <= '9' && *end == '\0';

    if (has_only_digits && number >= 1 && number <= REPLICA_MAX)
        return (int) number;

    tool_print (stderr, "txctl: a replica is a number from 1 to %d, not \"%s\"; see \"txctl member list\"\n",
                REPLICA_MAX, word);
    return 0;
}

/* Asks the leader for a change of the group.  A replica of 0 and an endpoint of NULL are left out. */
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
    return ctl_do (options, request);
}

ctl_status_t ctl_leader (const ctl_options_t *options)
{
    int replica = options->n_words == 2 ? s_number (options->words[1]) : 0;
    if (options->n_words == 2 && !replica)
        return CTL_USAGE;
    return s_change (options, "leader-transfer", replica, NULL);
}

/* --- members ---------------------------------------------------------------------------- */

static void s_add_member (tool_table_t *table, const status_member_t *member, const char *role)
{
    ctl_table_add_count (table, member->replica);
    tool_table_add (table, member->endpoint);
    tool_table_add (table, role);

    if (member->self)
        ctl_table_add_duration (table, 0);
    else if (member->heard_ms)
        ctl_table_add_duration (table, *member->heard_ms);
    else
        tool_table_add (table, "");

    if (member->disk)
        ctl_table_add_hex (table, member->disk);
    else
        tool_table_add (table, "");
}

static ctl_status_t s_list (const ctl_options_t *options)
{
    ctl_status_t status;
    const answer_members_t *answer =
        ctl_ask (options, admin_request ("member-list"), answer_members_fields(), &status);
    if (!answer)
        return status;
    if (options->json) {
        ctl_print_struct (answer_members_fields(), answer);
        return CTL_OK;
    }

    tool_table_t *table = ctl_table_new ("replica", "endpoint", "role", "last heard", "disk", NULL);
    for (size_t i = 0; i < answer->members.n; i++) {
        const status_member_t *member = &answer->members.items[i];
        s_add_member (table, member, member->leader ? "leader" : "member");
    }
    for (size_t i = 0; i < answer->joining.n; i++)
        s_add_member (table, &answer->joining.items[i], "asks to join");
    ctl_table_print (&table);

    printf ("as seen by replica %" PRIu64 "\n", answer->replica);
    return CTL_OK;
}

ctl_status_t ctl_member (const ctl_options_t *options)
{
    if (strcmp (options->words[0], "list") == 0)
        return s_list (options);

    int replica = s_number (options->words[1]);
    if (!replica)
        return CTL_USAGE;

    char question[128], command[32];
    snprintf (question, sizeof question,
              "This removes replica %d from the group. Its number and its log can never be used again.",
              replica);
    if (strcmp (options->words[0], "remove") == 0 && !ctl_confirm (options, question))
        return CTL_USAGE;

    snprintf (command, sizeof command, "member-%s", options->words[0]);
    return s_change (options, command, replica, options->n_words == 3 ? options->words[2] : NULL);
}
