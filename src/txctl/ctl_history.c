/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_history.c - history: prints the decisions of a group in order, across all changes of leader. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "txctl/ctl.h"
#include "txctl/log_history.h"

static void s_note (void *arg, const char *text)
{
    fprintf (stderr, "txctl: %s: %s\n", (const char *) arg, text);
}

/* The lines come from log_json.c, which leaves out each member that is empty or 0. */
static const char *s_text (const json_t *line, const char *key)
{
    const char *text = json_string_value (json_object_get (line, key));
    return text ? text : "";
}

static long long s_number (const json_t *line, const char *key)
{
    return json_integer_value (json_object_get (line, key));
}

/* Prints the resource managers or the replicas that a decision concerns. */
static void s_print_parties (const json_t *line)
{
    const json_t *branches = json_object_get (line, "branches");
    for (size_t i = 0; i < json_array_size (branches); i++)
        printf (" %s", s_text (json_array_get (branches, i), "rm"));

    const json_t *members = json_object_get (line, "members");
    for (size_t i = 0; i < json_array_size (members); i++)
        printf (" %lld", s_number (json_array_get (members, i), "replica"));

    if (*s_text (line, "rm"))
        printf (" %s %s", s_text (line, "rm"), s_text (line, "heur"));
}

static void s_print_kv_items (const json_t *line)
{
    size_t i;
    json_t *item;
    const json_t *items = json_object_get (line, "items"), *session = json_object_get (line, "session");
    if (session) /* as in a gtrid */
        printf ("session %llx", (unsigned long long) json_integer_value (session));
    json_array_foreach (items, i, item)
    {
        printf (" [%s%s%s]", s_text (item, "kind"), *s_text (item, "name") ? " " : "", s_text (item, "name"));
    }
    if (*s_text (line, "refused"))
        printf (" refused: %s", s_text (line, "refused"));
}

static void s_print (const ctl_options_t *options, const json_t *line)
{
    if (options->json) {
        json_dumpf (line, stdout, JSON_COMPACT);
        putchar ('\n');
        return;
    }

    printf ("%-30s %10lld  %-8s  %-9s  %s", s_text (line, "stamp"), s_number (line, "slot"),
            s_text (line, "origin"), s_text (line, "type"), s_text (line, "gtrid"));
    s_print_parties (line);
    s_print_kv_items (line);
    putchar ('\n');
}

ctl_status_t ctl_history (const ctl_options_t *options)
{
    tool_history_t *history = tool_history_new();
    errinfo_t error;
    int rc = TXC_OK;
    for (int i = 0; i < options->n_words && rc == TXC_OK; i++)
        rc = tool_history_add (history, options->words[i], s_note, options->words[i], &error);

    const json_t *line;
    for (size_t i = 0; rc == TXC_OK && (line = tool_history_nth (history, i)) != NULL; i++)
        s_print (options, line);
    tool_history_destroy (&history);
    if (rc == TXC_OK)
        return CTL_OK;
    fprintf (stderr, "txctl: %s [%s]\n", error.text, txc_code_name (rc));
    return rc == TXC_ECORRUPT || rc == TXC_EFOREIGN || rc == TXC_ENOTREADY ? CTL_REFUSED : CTL_USAGE;
}
