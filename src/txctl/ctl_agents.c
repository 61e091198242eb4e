/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_agents.c - prints the branches that hold locks, and what an operator should know of their agents. */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/quote.h"
#include "cli/output.h"
#include "txctl/ctl.h"

/* --- commands that can be pasted ------------------------------------------------- */

static const char *s_coordinator; /* the argument of --coordinator, or NULL */
static bool (*s_needs_coordinator) (const char *text);

void ctl_advice_init (const char *coordinator, bool (*needs_coordinator) (const char *text))
{
    s_needs_coordinator = needs_coordinator;
    s_coordinator = coordinator;
}

void ctl_print_advice (FILE *out, const char *text)
{
    static const char program[] = "txctl ";
    for (const char *at = text; s_coordinator && (at = strstr (at, program)) != NULL;) {
        at += strlen (program);
        if (!s_needs_coordinator (at))
            continue;

        const char *word = QUOTE (SHELL, s_coordinator);
        tool_print (out, *word == '\'' ? "%.*s-C %s " : "%.*s-C '%s' ", (int) (at - text), text, word);
        text = at;
    }
    tool_print (out, "%s", text);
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

/* --- branches and agents --- */

/* A command is too long for a column, so the commands follow the table.  The branches of a transaction have
 * the same command, so `printed` has the gtrids whose command was printed, as the keys of an object. */
static void s_print_command_once (json_t *printed, const char *gtrid, const char *command)
{
    if (!command || json_object_get (printed, gtrid))
        return;

    if (json_object_size (printed) == 0)
        puts ("to end them by hand:");
    json_object_set_new (printed, gtrid, json_true());
    ctl_print_command (stdout, "%s", command);
}

static void s_print_foreign (cluster_stray_list_t foreign)
{
    if (foreign.n == 0)
        return;

    puts ("These branches are prepared, and hold locks. They belong to another cluster, or to a name that "
          "nobody\n"
          "serves, so this cluster never ends them.");
    tool_table_t *table = ctl_table_new ("gtrid", "rm", "token", "found in", "age", NULL);
    for (size_t i = 0; i < foreign.n; i++) {
        const answer_stray_t *stray = &foreign.items[i].stray;
        tool_table_add (table, stray->gtrid);
        tool_table_add (table, stray->rm);
        ctl_table_add_hex (table, stray->token);
        tool_table_add (table, stray->database);
        ctl_table_add_duration (table, stray->age_ms);
    }
    ctl_table_print (&table);

    json_t *printed = json_object();
    for (size_t i = 0; i < foreign.n; i++)
        s_print_command_once (printed, foreign.items[i].stray.gtrid, foreign.items[i].command);
    json_decref (printed);
}

static void s_print_branch_table (cluster_branch_list_t branches)
{
    if (branches.n == 0)
        return;

    tool_table_t *table = ctl_table_new ("gtrid", "rm", "agent", "state", "for", "waits for", NULL);
    for (size_t i = 0; i < branches.n; i++) {
        const answer_branch_t *branch = &branches.items[i].branch;
        tool_table_add (table, branch->gtrid);
        tool_table_add (table, branch->rm);
        tool_table_add (table, branches.items[i].endpoint);
        tool_table_add (table, branch->state);
        ctl_table_add_duration (table, branch->waits_ms);
        tool_table_add (table, branch->waits);
    }
    ctl_table_print (&table);

    json_t *printed = json_object();
    for (size_t i = 0; i < branches.n; i++)
        s_print_command_once (printed, branches.items[i].branch.gtrid, branches.items[i].command);
    json_decref (printed);
}

void ctl_print_branches (const cluster_branches_t *found)
{
    s_print_branch_table (found->branches);
    ctl_print_agents (found);
}

static void s_print_silent (const status_known_agent_t *agent)
{
    if (*agent->endpoint)
        tool_print (stdout, "%s does not answer at %s%s", agent->agent, agent->endpoint,
                    cluster_key_hint (agent->endpoint));
    else
        tool_print (stdout, "%s has been silent since the coordinator started", agent->agent);

    puts (": its databases may have branches in doubt. Start it, or another agent for these "
          "databases. If the agent and its databases are gone for good:");
    ctl_print_command (stdout, "txctl agent forget %s", agent->agent);
}

static void s_print_rejected (const status_rm_t *rm)
{
    const char *verb = rm->rm_state == RM_STATE_REJECTED ? "rejects" : "questions";
    tool_print (stdout, "%s %s the coordinator's log: %s\nIf a newer log exists, bring it back. Otherwise:\n",
                rm->rm, verb, rm->objection);

    if (*rm->unexplained)
        ctl_print_command (stdout, "txctl resolve %s", rm->unexplained);
    else
        ctl_print_command (stdout, "txctl accept-log");
}

static void s_print_unserved (const cluster_unserved_t *unserved)
{
    const char *agent = *unserved->agent ? unserved->agent : "this agent";
    const char *error =
        *unserved->database.error ? unserved->database.error : "the agent has not searched it yet";
    tool_print (stdout, "%s is not served by %s, and may have more branches in doubt: %s\n",
                unserved->database.rm, agent, error);
}

void ctl_print_agents (const cluster_branches_t *found)
{
    s_print_foreign (found->foreign);
    for (size_t i = 0; i < found->silent.n; i++)
        s_print_silent (&found->silent.items[i]);
    for (size_t i = 0; i < found->rejected.n; i++)
        s_print_rejected (&found->rejected.items[i]);
    for (size_t i = 0; i < found->unserved.n; i++)
        s_print_unserved (&found->unserved.items[i]);
}

bool ctl_tell_branches (const ctl_options_t *options, const char *gtrid)
{
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    const cluster_branches_t *found = cluster_list_branches (&cluster, CLUSTER_EVERY, gtrid, 0, &error);
    if (!found) {
        ctl_told (error.code, &error);
        return false;
    }

    bool has_branch = found->branches.n + found->foreign.n > 0;
    if (options->json) {
        ctl_print_struct (cluster_branches_fields(), found);
        return has_branch;
    }

    if (!has_branch)
        puts ("no agent that answers has a branch of this transaction");
    ctl_print_branches (found);
    return has_branch;
}
