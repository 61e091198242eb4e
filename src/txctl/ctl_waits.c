/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_waits.c - waits: prints the waits for locks in all databases, each with the waiter and the blocker. */
#include "config.h"

#include <stdio.h>

#include "base/duration.h"
#include "txctl/ctl.h"
#include "admin/admin.h"

static void s_print_party (const json_t *wait, const char *heading, const char *who, const char *client,
                           const char *is)
{
    const char *gtrid = admin_text (wait, who), *name = admin_text (wait, client);
    const char *text = admin_text (wait, is);
    printf ("    %-14s%s%s%s%s%s\n", heading, gtrid, *name ? " of " : "", name, *gtrid ? "; " : "",
            *text ? text : "a prepared branch");
}

static void s_print_queue (const json_t *queue)
{
    printf ("%s: %d transactions wait for one of the agent's %d connections; the oldest:\n",
            admin_text (queue, "rm"), (int) admin_int (queue, "waiting"), (int) admin_int (queue, "places"));
    size_t index;
    json_t *one;
    json_array_foreach (admin_list (queue, "oldest"), index, one)
    {
        char text[DURATION_SIZE];
        const char *client = admin_text (one, "client"), *label = admin_text (one, "label");
        printf ("    for %-10s%s%s%s%s%s\n", duration_format ((uint64_t) admin_int (one, "waits_ms"), text),
                admin_text (one, "gtrid"), *client ? " of " : "", client, *label ? "; " : "", label);
    }
}

static void s_print (const json_t *answer)
{
    size_t index;
    json_t *one;
    json_array_foreach (admin_list (answer, "waits"), index, one)
    {
        char text[DURATION_SIZE];
        printf ("%s, for %s\n", admin_text (one, "rm"),
                duration_format ((uint64_t) admin_int (one, "waits_ms"), text));
        s_print_party (one, "waits:", "waiter", "client", "waiter_is");
        s_print_party (one, "has the lock:", "blocker", "blocker_client", "blocker_is");
        if (*admin_text (one, "remedy"))
            printf ("    %-14s%s\n", "remedy:", admin_text (one, "remedy"));
    }
    printf ("%zu waits for locks\n", json_array_size (admin_list (answer, "waits")));
    json_array_foreach (admin_list (answer, "queues"), index, one)
    {
        s_print_queue (one);
    }
    json_array_foreach (admin_list (answer, "unable"), index, one)
    {
        printf ("%s is not listed: %s\n", admin_text (one, "rm"), admin_text (one, "error"));
    }
    json_array_foreach (admin_list (answer, "silent"), index, one)
    {
        printf ("%s does not answer%s: its databases are not listed\n", admin_text (one, "agent"),
                cluster_key_hint (admin_text (one, "endpoint")));
    }
    ctl_print_obstructed (admin_list (answer, "acquisitions"));
    json_array_foreach (admin_list (answer, "changes"), index, one)
    {
        char left[DURATION_SIZE];
        const char *gtrid = admin_text (one, "gtrid");
        printf ("\na change of the entry %s%s%s waits for a cache, for %s more at most\n    %-14s%s, session "
                "%s\n",
                admin_text (one, "entry"), *gtrid ? " by " : "", gtrid,
                duration_format ((uint64_t) admin_int (one, "left_ms"), left),
                "the cache of:", admin_text (one, "client"), admin_text (one, "session"));
    }
}

/* Adds "acquisitions", of named locks that wait for a transaction, and "changes" that wait for a cache. */
static int s_add_locks (const ctl_options_t *options, json_t *answer, errinfo_t *error)
{
    json_t *request = json_pack ("{s:s, s:b}", "command", "lock-list", "obstructed", 1);
    json_t *locks = admin_ask (options->endpoints, request, options->timeout_ms, error);
    json_decref (request);
    if (!locks) /* an older coordinator knows neither the command nor locks */
        return error->code == TXC_EINVAL ? TXC_OK : error->code;
    json_object_update (answer, locks);
    json_decref (locks);
    return TXC_OK;
}

ctl_status_t ctl_waits (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    json_t *answer = json_pack ("{s:b}", "ok", 1);
    int rc = cluster_add_waits (&cluster, answer, &error);
    ctl_status_t status = ctl_told (rc == TXC_OK ? s_add_locks (options, answer, &error) : rc, &error);
    if (status == CTL_OK && options->json)
        ctl_print_json (answer);
    else if (status == CTL_OK)
        s_print (answer);
    json_decref (answer);
    return status;
}
