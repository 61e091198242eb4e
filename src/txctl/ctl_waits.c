/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_waits.c - waits: prints the waits for locks in all databases, each with the waiter and the blocker. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/duration.h"
#include "cli/output.h"
#include "txctl/ctl.h"

/* Prints the waiter or the blocker of a wait.  The gtrid is empty for a session outside of txcoord. */
static void s_print_party (const char *heading, const char *gtrid, const char *client, const char *label,
                           const char *description)
{
    tool_print (stdout, "    %-14s%s", heading, gtrid);
    if (*client)
        tool_print (stdout, " of %s", client);
    if (*label)
        tool_print (stdout, " (%s)", label);
    if (*gtrid)
        fputs ("; ", stdout);
    tool_print (stdout, "%s\n", *description ? description : "a prepared branch");
}

static void s_print_wait (const cluster_lock_wait_t *entry)
{
    const answer_lock_wait_t *wait = &entry->wait;
    char duration[DURATION_SIZE];
    tool_print (stdout, "%s, for %s\n", wait->rm, duration_format (wait->waits_ms, duration));

    s_print_party ("waits:", wait->waiter, entry->client, entry->label, wait->waiter_is);
    if (wait->guess && !*wait->blocker_is)
        tool_print (stdout, "    %-14s%s\n", "has the lock:", "a session that is not known");
    else
        s_print_party (wait->guess ? "may have it:" : "has the lock:", wait->blocker, entry->blocker_client,
                       entry->blocker_label, wait->blocker_is);
    if (wait->guess)
        tool_print (stdout, "    %-14s%s\n", *wait->blocker_is ? "a guess:" : "why:", wait->guess);
    if (entry->remedy)
        tool_print (stdout, "    %-14s%s\n", "remedy:", entry->remedy);
}

static void s_print_queue (const cluster_queue_t *queue)
{
    tool_print (stdout,
                "%s: %" PRIu64 " transactions wait for one of the agent's %" PRIu64
                " connections; the oldest:\n",
                queue->rm, queue->waiting, queue->permits);

    for (size_t i = 0; i < queue->oldest.n; i++) {
        const cluster_queued_t *entry = &queue->oldest.items[i];
        char duration[DURATION_SIZE];
        tool_print (stdout, "    for %-10s%s", duration_format (entry->queued.waits_ms, duration),
                    entry->queued.gtrid);
        if (*entry->client)
            tool_print (stdout, " of %s", entry->client);
        if (*entry->queued.label)
            tool_print (stdout, "; %s", entry->queued.label);
        putchar ('\n');
    }
}

static void s_print_databases (const cluster_waits_t *report)
{
    for (size_t i = 0; i < report->waits.n; i++)
        s_print_wait (&report->waits.items[i]);
    printf ("%zu waits for locks\n", report->waits.n);

    for (size_t i = 0; i < report->queues.n; i++)
        s_print_queue (&report->queues.items[i]);

    for (size_t i = 0; i < report->unable.n; i++)
        tool_print (stdout, "%s is not listed: %s\n", report->unable.items[i].rm,
                    report->unable.items[i].error);
    for (size_t i = 0; i < report->silent.n; i++) {
        const status_known_agent_t *agent = &report->silent.items[i];
        tool_print (stdout, "%s does not answer%s: its databases are not listed\n", agent->agent,
                    cluster_key_hint (agent->endpoint));
    }
}

static void s_print_cache_wait (const answer_cache_wait_t *wait)
{
    char left[DURATION_SIZE];
    tool_print (stdout, "\na change of the entry %s", wait->entry);
    if (wait->gtrid)
        tool_print (stdout, " by %s", wait->gtrid);
    tool_print (stdout, " waits for a cache, for %s more at most\n", duration_format (wait->left_ms, left));
    tool_print (stdout, "    %-14s%s, session %s\n", "the cache of:", wait->client, wait->session);
}

ctl_status_t ctl_waits (const ctl_options_t *options)
{
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    const cluster_waits_t *report = cluster_list_waits (&cluster, &error);
    if (!report)
        return ctl_told (error.code, &error);

    /* The leader knows the named locks that wait for a transaction, and the changes that wait for a cache. */
    ctl_status_t status;
    json_t *request = json_pack ("{s:s, s:b}", "command", "lock-list", "obstructed", 1);
    const answer_locks_t *locks = ctl_ask (options, request, answer_locks_fields(), &status);
    if (!locks)
        return status;

    if (options->json) {
        ctl_print_structs (cluster_waits_fields(), report, answer_locks_fields(), locks);
        return CTL_OK;
    }

    s_print_databases (report);
    ctl_print_obstructed (locks->acquisitions);
    for (size_t i = 0; i < locks->changes.n; i++)
        s_print_cache_wait (&locks->changes.items[i]);
    return CTL_OK;
}
