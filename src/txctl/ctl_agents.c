/* ctl_agents.c - prints the branches that hold locks, and what an operator should know of their agents. */
#include "config.h"

#include <stdio.h>

#include "os/system.h"
#include "txctl/ctl.h"
#include "admin/admin.h"

/* --- telling ------------------------------------------------------------------ */

/* Commands are on lines of their own: to be copied, and too long for a column. */
static void s_print_commands (const json_t *branches)
{
    size_t index, n = 0;
    json_t *branch;
    json_array_foreach (branches, index, branch)
    {
        const char *command = admin_text (branch, "command");
        if (*command)
            printf ("%s    %s\n", n++ ? "" : "to end them by hand:\n", command);
    }
}

static void s_print_foreign (const json_t *answer)
{
    static const ctl_column_t columns[] = {
        {"gtrid", "gtrid"}, {"rm", "rm"}, {"token", "token"}, {"found in", "database"}, {"age", "age_ms"}};
    const json_t *foreign = admin_list (answer, "foreign");
    if (json_array_size (foreign) == 0)
        return;
    puts ("These branches of another cluster are prepared, and hold locks. This cluster never ends them. If "
          "the\n"
          "other cluster is gone for good, end all branches of a transaction in the same way.");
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
                "databases. If the agent and its databases are gone for good:\n"
                "    txctl agent forget %s\n",
                name, *endpoint ? "does not answer at " : "has been silent since the coordinator started",
                endpoint, cluster_key_hint (endpoint), name);
    }
}

static void s_print_rejected (const json_t *answer)
{
    const json_t *rejected = admin_list (answer, "rejected");
    size_t index;
    json_t *rm;
    json_array_foreach (rejected, index, rm)
    {
        printf ("%s rejects the coordinator's log: %s\n", admin_text (rm, "rm"), admin_text (rm, "error"));
    }
    if (json_array_size (rejected) > 0)
        puts ("The log was probably restored from an older copy. \"txctl lost RM\" lists the commits that "
              "the log "
              "lacks.\n"
              "Commit the prepared branches of these transactions by hand, and then run:\n"
              "    txctl accept-log");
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
                "log is "
                "accepted for %s\n"
                "if a database and its agent are gone for good:\n"
                "    txctl agent forget NAME\n",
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
