/* ctl_waits.c - waits: who waits for whose locks, in all databases. */
#include "config.h"

#include <stdio.h>

#include "base/duration.h"
#include "txctl/ctl.h"
#include "tools/admin.h"

static void s_print_party (const json_t *wait, const char *heading, const char *who, const char *client,
                           const char *is)
{
    const char *gtrid = tool_admin_text (wait, who), *name = tool_admin_text (wait, client);
    const char *text = tool_admin_text (wait, is);
    printf ("    %-14s%s%s%s%s%s\n", heading, gtrid, *name ? " of " : "", name, *gtrid ? "; " : "",
            *text ? text : "a prepared branch");
}

static void s_print (const json_t *answer)
{
    size_t index;
    json_t *one;
    json_array_foreach (tool_admin_list (answer, "waits"), index, one)
    {
        char text[DURATION_SIZE];
        printf ("%s, for %s\n", tool_admin_text (one, "rm"),
                duration_format ((uint64_t) tool_admin_int (one, "waits_ms"), text));
        s_print_party (one, "waits:", "waiter", "client", "waiter_is");
        s_print_party (one, "has the lock:", "blocker", "blocker_client", "blocker_is");
        if (*tool_admin_text (one, "remedy"))
            printf ("    %-14s%s\n", "remedy:", tool_admin_text (one, "remedy"));
    }
    printf ("%zu waits for locks\n", json_array_size (tool_admin_list (answer, "waits")));
    json_array_foreach (tool_admin_list (answer, "unable"), index, one)
    {
        printf ("%s is not listed: %s\n", tool_admin_text (one, "rm"), tool_admin_text (one, "error"));
    }
    json_array_foreach (tool_admin_list (answer, "silent"), index, one)
    {
        printf ("%s does not answer%s: its databases are not listed\n", tool_admin_text (one, "agent"),
                ctl_key_hint (tool_admin_text (one, "endpoint")));
    }
}

ctl_status_t ctl_waits (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    json_t *answer = json_pack ("{s:b}", "ok", 1);
    ctl_status_t status = ctl_told (cluster_add_waits (&cluster, answer, &error), &error);
    if (status == CTL_OK && options->json)
        ctl_print_json (answer);
    else if (status == CTL_OK)
        s_print (answer);
    json_decref (answer);
    return status;
}
