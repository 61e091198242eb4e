/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_agents.c - prints the branches that hold locks, and what an operator should know of their agents. */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "txctl/ctl.h"
#include "admin/admin.h"

/* --- commands that can be pasted ------------------------------------------------- */

static const char *s_coordinator; /* the argument of --coordinator, or NULL */
static bool (*s_needs_coordinator) (const char *text);

void ctl_advice_init (const char *coordinator, bool (*needs_coordinator) (const char *text))
{
    s_needs_coordinator = needs_coordinator;
    s_coordinator = coordinator && !strchr (coordinator, '\'') ? coordinator : NULL;
}

/* A database's error can have several lines. */
void ctl_print_advice (FILE *out, const char *text)
{
    static const char program[] = "txctl ";
    const size_t size = sizeof program - 1;
    while (*text) {
        if (s_coordinator && strncmp (text, program, size) == 0 && s_needs_coordinator (text + size)) {
            fprintf (out, "%s-C '%s' ", program, s_coordinator);
            text += size;
        }
        fputc ((unsigned char) *text < ' ' ? ' ' : *text, out);
        text++;
    }
}

void ctl_print_command (FILE *out, const char *format, ...)
{
    char command[2 * TEXT_MAX];
    va_list args;
    va_start (args, format);
    vsnprintf (command, sizeof command, format, args);
    va_end (args);
    fputs ("    ", out);
    ctl_print_advice (out, command);
    fputc ('\n', out);
}

/* --- telling ------------------------------------------------------------------ */

/* A command is too long for a column.  The branches of a transaction have the same one. */
static void s_print_commands (const json_t *branches)
{
    size_t index;
    json_t *printed = json_object(), *branch;
    json_array_foreach (branches, index, branch)
    {
        const char *command = admin_text (branch, "command"), *gtrid = admin_text (branch, "gtrid");
        if (!*command || json_object_get (printed, gtrid))
            continue;
        if (json_object_size (printed) == 0)
            puts ("to end them by hand:");
        json_object_set_new (printed, gtrid, json_true());
        ctl_print_command (stdout, "%s", command);
    }
    json_decref (printed);
}

static void s_print_foreign (const json_t *answer)
{
    static const ctl_column_t columns[] = {
        {"gtrid", "gtrid"}, {"rm", "rm"}, {"token", "token"}, {"found in", "database"}, {"age", "age_ms"}};
    const json_t *foreign = admin_list (answer, "foreign");
    if (json_array_size (foreign) == 0)
        return;
    puts ("These branches are prepared, and hold locks. They belong to another cluster, or to a name that "
          "nobody\n"
          "serves, so this cluster never ends them.");
    ctl_print_list (foreign, columns, sizeof columns / sizeof *columns);
    s_print_commands (foreign);
}

void ctl_print_branches (const json_t *answer)
{
    static const ctl_column_t columns[] = {{"gtrid", "gtrid"}, {"rm", "rm"},        {"agent", "endpoint"},
                                           {"state", "state"}, {"for", "waits_ms"}, {"waits for", "waits"}};
    const json_t *branches = admin_list (answer, "branches");
    if (json_array_size (branches) > 0)
        ctl_print_list (branches, columns, sizeof columns / sizeof *columns);
    s_print_commands (branches);
    ctl_print_agents (answer);
}

static void s_print_silent (const json_t *answer)
{
    size_t index;
    json_t *agent;
    json_array_foreach (admin_list (answer, "silent"), index, agent)
    {
        const char *name = admin_text (agent, "agent"), *endpoint = admin_text (agent, "endpoint");
        printf ("%s %s%s%s: its databases may have branches in doubt. Start it, or another agent for these "
                "databases. If the agent and its databases are gone for good:\n",
                name, *endpoint ? "does not answer at " : "has been silent since the coordinator started",
                endpoint, cluster_key_hint (endpoint));
        ctl_print_command (stdout, "txctl agent forget %s", name);
    }
}

static void s_print_rejected (const json_t *answer)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (answer, "rejected"), index, rm)
    {
        const char *verb = cluster_has_rm_state (rm, RM_STATE_REJECTED) ? "rejects" : "questions";
        printf ("%s %s the coordinator's log: %s\nIf a newer log exists, bring it back. Otherwise:\n",
                admin_text (rm, "rm"), verb, admin_text (rm, "objection"));
        if (*admin_text (rm, "unexplained"))
            ctl_print_command (stdout, "txctl resolve %s", admin_text (rm, "unexplained"));
        else
            ctl_print_command (stdout, "txctl accept-log");
    }
}

static void s_print_unserved (const json_t *answer)
{
    size_t index;
    json_t *rm;
    json_array_foreach (admin_list (answer, "unserved"), index, rm)
    {
        const char *error = admin_text (rm, "error"), *agent = admin_text (rm, "agent");
        printf ("%s is not served by %s, and may have more branches in doubt: %s\n", admin_text (rm, "rm"),
                *agent ? agent : "this agent", *error ? error : "the agent has not searched it yet");
    }
}

void ctl_print_agents (const json_t *answer)
{
    s_print_foreign (answer);
    s_print_silent (answer);
    s_print_rejected (answer);
    s_print_unserved (answer);
    const char *awaited = admin_text (answer, "awaited_rms");
    if (*awaited)
        printf ("branches from before the last start of the coordinator or change of leader wait until the "
                "log is accepted for %s\n",
                awaited);
}

int ctl_tell_branches (const ctl_options_t *options, const char *gtrid)
{
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    json_t *answer = json_object();
    int count = -1, rc = cluster_add_branches (&cluster, CLUSTER_EVERY, gtrid, 0, answer, &error);
    if (ctl_told (rc, &error) == CTL_OK) {
        count = (int) (json_array_size (admin_list (answer, "branches")) +
                       json_array_size (admin_list (answer, "foreign")));
        if (options->json)
            ctl_print_json (answer);
        else if (count > 0)
            ctl_print_branches (answer);
        else {
            puts ("no agent that answers has a branch of this transaction");
            ctl_print_agents (answer);
        }
    }
    json_decref (answer);
    return count;
}
