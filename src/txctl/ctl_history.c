/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_history.c - history: prints the decisions of a group in order, across all changes of leader. */
#include "config.h"

#include <stdio.h>

#include "cli/output.h"
#include "txctl/ctl.h"
#include "txctl/log_history.h"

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
        tool_print (stdout, " %s", s_text (json_array_get (branches, i), "rm"));

    const json_t *members = json_object_get (line, "members");
    for (size_t i = 0; i < json_array_size (members); i++)
        printf (" %lld", s_number (json_array_get (members, i), "replica"));

    if (*s_text (line, "rm"))
        tool_print (stdout, " %s %s", s_text (line, "rm"), s_text (line, "heur"));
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
        tool_print (stdout, " [%s%s%s]", s_text (item, "kind"), *s_text (item, "name") ? " " : "",
                    s_text (item, "name"));
    }
    if (*s_text (line, "refused"))
        tool_print (stdout, " refused: %s", s_text (line, "refused"));
}

static void s_print (const ctl_options_t *options, const json_t *line)
{
    if (options->json) {
        tool_print_json (stdout, line, JSON_COMPACT);
        putchar ('\n');
        return;
    }

    tool_print (stdout, "%-30s %10lld  %-8s  %-9s  %s", s_text (line, "stamp"), s_number (line, "slot"),
                s_text (line, "origin"), s_text (line, "type"), s_text (line, "gtrid"));
    s_print_parties (line);
    s_print_kv_items (line);
    putchar ('\n');
}

ctl_status_t ctl_history (const ctl_options_t *options)
{
    errinfo_t error;
    json_t *lines = tool_history_read (options->n_words, options->words, &error);
    if (!lines) {
        bool is_refused =
            error.code == TXC_ECORRUPT || error.code == TXC_EFOREIGN || error.code == TXC_ENOTREADY;
        return ctl_fail (is_refused ? CTL_REFUSED : CTL_USAGE, "%s [%s]", error.text,
                         txc_code_name (error.code));
    }

    for (size_t i = 0; i < json_array_size (lines); i++)
        s_print (options, json_array_get (lines, i));
    json_decref (lines);
    return CTL_OK;
}
