/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_history.c - history: prints the decisions of a group in order, across all changes of leader. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "txctl/ctl.h"
#include "admin/admin.h"
#include "txctl/log_history.h"

static void s_note (void *arg, const char *text)
{
    fprintf (stderr, "txctl: %s: %s\n", (const char *) arg, text);
}

/* Prints the resource managers or the replicas that a decision concerns. */
static void s_print_parties (const json_t *line)
{
    size_t i;
    json_t *party;
    const json_t *parties = json_object_get (line, "branches");
    const json_t *members = json_object_get (line, "members");
    json_array_foreach ((json_t *) (uintptr_t) parties, i, party) printf (" %s", admin_text (party, "rm"));
    json_array_foreach ((json_t *) (uintptr_t) members, i, party)
        printf (" %lld", admin_int (party, "replica"));
    if (*admin_text (line, "rm"))
        printf (" %s %s", admin_text (line, "rm"), admin_text (line, "heur"));
}

static void s_print_names (const json_t *line)
{
    size_t i;
    json_t *item;
    const json_t *items = json_object_get (line, "items"), *session = json_object_get (line, "session");
    if (session) /* as in a gtrid */
        printf ("session %llx", (unsigned long long) json_integer_value (session));
    json_array_foreach (items, i, item)
    {
        printf (" [%s%s%s]", admin_text (item, "kind"), *admin_text (item, "name") ? " " : "",
                admin_text (item, "name"));
    }
    if (*admin_text (line, "refused"))
        printf (" refused: %s", admin_text (line, "refused"));
}

static void s_print (const ctl_options_t *options, const json_t *line)
{
    if (options->json) {
        json_dumpf (line, stdout, JSON_COMPACT);
        putchar ('\n');
        return;
    }
    printf ("%-30s %10lld  %-8s  %-9s  %s", admin_text (line, "stamp"), admin_int (line, "slot"),
            admin_text (line, "origin"), admin_text (line, "type"), admin_text (line, "gtrid"));
    s_print_parties (line);
    s_print_names (line);
    putchar ('\n');
}

ctl_status_t ctl_history (const ctl_options_t *options, int n, char **words)
{
    tool_history_t *history = tool_history_new();
    errinfo_t error;
    int rc = TXC_OK;
    for (int i = 0; i < n && rc == TXC_OK; i++)
        rc = tool_history_add (history, words[i], s_note, words[i], &error);
    const json_t *line;
    for (size_t i = 0; rc == TXC_OK && (line = tool_history_nth (history, i)) != NULL; i++)
        s_print (options, line);
    tool_history_destroy (&history);
    if (rc == TXC_OK)
        return CTL_OK;
    fprintf (stderr, "txctl: %s [%s]\n", error.text, txc_code_name (rc));
    return rc == TXC_ECORRUPT || rc == TXC_EFOREIGN || rc == TXC_ENOTREADY ? CTL_REFUSED : CTL_USAGE;
}
