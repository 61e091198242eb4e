/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_waits.c - collects the waits for locks and connections in all databases. */
#include "config.h"

#include "admin/cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "os/system.h"

FIELDS_DEFINE (cluster_lock_wait, CLUSTER_LOCK_WAIT)
FIELDS_DEFINE (cluster_queued, CLUSTER_QUEUED)
FIELDS_DEFINE (cluster_queue, CLUSTER_QUEUE)
FIELDS_DEFINE (cluster_waits, CLUSTER_WAITS)

/* --- one wait ------------------------------------------------------------------------------ */

/* Plugins describe a session as "session NUMBER", and may add further text, with details after ": ".  Returns
 * the number, or "" if the description has another form. */
static const char *s_session_number (const char *description, region_t *region)
{
    char number[21];
    if (sscanf (description, "session %20[0-9]", number) != 1)
        return "";
    return region_text (region, number);
}

static const char *s_session_detail (const char *description)
{
    const char *colon = strstr (description, ": ");
    return colon ? colon + 2 : description;
}

/* Returns the SQL that ends a session, or NULL if the plugin is not known. */
static const char *s_ending_statement (const char *plugin, const char *session, region_t *region)
{
    if (strcmp (plugin, "pgsql") == 0)
        return region_printf (region, "SELECT pg_terminate_backend(%s);", session);
    if (strcmp (plugin, "mysql") == 0)
        return region_printf (region, "KILL %s;", session);
    return NULL;
}

static cluster_lock_wait_t s_describe (const answer_lock_wait_t *wait, region_t *region)
{
    cluster_lock_wait_t entry = {.wait = *wait,
                                 .waiter_session = s_session_number (wait->waiter_is, region),
                                 .blocker_session = s_session_number (wait->blocker_is, region),
                                 .waiter_detail = s_session_detail (wait->waiter_is),
                                 .blocker_detail = s_session_detail (wait->blocker_is)};

    bool is_blocked_by_outsider = !*wait->blocker && *entry.blocker_session;
    if (!is_blocked_by_outsider || wait->guess)
        return entry;

    entry.remedy = region_printf (region, "let that session end its transaction, or end it in %s", wait->rm);
    entry.command = s_ending_statement (wait->plugin, entry.blocker_session, region);
    if (entry.command)
        entry.remedy = region_printf (region, "%s: %s", entry.remedy, entry.command);
    return entry;
}

/* --- databases of one server ----------------------------------------------------------------- */

/* Compares two descriptions by their sessions and users, without the statements. */
static int s_compare_sessions (const char *a, const char *b)
{
    size_t a_size = strcspn (a, ":"), b_size = strcspn (b, ":");
    return a_size != b_size ? (a_size > b_size) - (a_size < b_size) : strncmp (a, b, a_size);
}

static int s_by_sessions (const void *a, const void *b)
{
    const answer_lock_wait_t *x = *(answer_lock_wait_t *const *) a, *y = *(answer_lock_wait_t *const *) b;
    int order = s_compare_sessions (x->waiter_is, y->waiter_is);
    return order != 0 ? order : s_compare_sessions (x->blocker_is, y->blocker_is);
}

/* Takes the reports of one wait.  Those that know less than another one lose their `rm`. */
static void s_keep_best (answer_lock_wait_t **same, size_t n)
{
    const answer_lock_wait_t *of_waiter = NULL, *of_blocker = NULL;
    for (size_t i = 0; i < n; i++) {
        if (*same[i]->waiter)
            of_waiter = same[i];
        if (*same[i]->blocker)
            of_blocker = same[i];
    }

    const answer_lock_wait_t *best = of_waiter ? of_waiter : of_blocker;
    for (size_t i = 0; best && i < n; i++) {
        answer_lock_wait_t *wait = same[i];
        bool knows_less = of_waiter ? !*wait->waiter : !*wait->blocker;
        if (knows_less && strcmp (wait->rm, best->rm) != 0)
            wait->rm = NULL;
        else if (!*wait->blocker && *wait->blocker_is && of_blocker)
            wait->blocker = of_blocker->blocker;
    }
}

/* MariaDB and MySQL list the waits of the whole server for each database, but an agent knows only the
 * transactions in its own one.  The other reports of the same wait would take them for outsiders. */
static void s_drop_reports_of_neighbours (answer_lock_wait_list_t waits, region_t *region)
{
    answer_lock_wait_t **sorted = region_alloc (region, waits.n + 1, sizeof *sorted);
    size_t n = 0;
    for (size_t i = 0; i < waits.n; i++)
        if (strcmp (waits.items[i].plugin, "mysql") == 0)
            sorted[n++] = &waits.items[i];
    qsort (sorted, n, sizeof *sorted, s_by_sessions);

    for (size_t first = 0, end = 0; first < n; first = end) {
        while (end < n && s_by_sessions (&sorted[first], &sorted[end]) == 0)
            end++;
        s_keep_best (sorted + first, end - first);
    }
}

/* --- all waits ----------------------------------------------------------------------------- */

static void s_add_queue (cluster_waits_t *report, const answer_queue_t *queue, region_t *region)
{
    cluster_queue_t entry = {.rm = queue->rm, .permits = queue->permits, .waiting = queue->waiting};
    for (size_t i = 0; i < queue->oldest.n; i++)
        cluster_queued_list_add (&entry.oldest, (cluster_queued_t){.queued = queue->oldest.items[i]}, region);
    cluster_queue_list_add (&report->queues, entry, region);
}

static void s_add_answer (cluster_waits_t *report, const char *agent, const answer_waits_t *answer,
                          region_t *region)
{
    /* The agent answers with what it has read last, and does not say which database it still waits for. */
    if (answer->looking) {
        answer_rm_error_t late = {.rm = region_printf (region, "a database of %s", agent),
                                  .error = "it has not answered in time, so its waits may be old or missing"};
        answer_rm_error_list_add (&report->unable, late, region);
    }

    for (size_t i = 0; i < answer->queues.n; i++)
        s_add_queue (report, &answer->queues.items[i], region);
    for (size_t i = 0; i < answer->unable.n; i++)
        answer_rm_error_list_add (&report->unable, answer->unable.items[i], region);
}

static cluster_lock_wait_list_t s_collect_waits (const admin_reply_t *replies, size_t n, region_t *region)
{
    answer_lock_wait_list_t all = {0};
    for (size_t i = 0; i < n; i++) {
        const answer_waits_t *answer = replies[i].answer;
        for (size_t k = 0; answer && k < answer->waits.n; k++)
            answer_lock_wait_list_add (&all, answer->waits.items[k], region);
    }
    s_drop_reports_of_neighbours (all, region);

    cluster_lock_wait_list_t waits = {0};
    for (size_t i = 0; i < all.n; i++)
        if (all.items[i].rm)
            cluster_lock_wait_list_add (&waits, s_describe (&all.items[i], region), region);
    return waits;
}

static bool s_is_any_looking (const admin_reply_t *replies, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const answer_waits_t *answer = replies[i].answer;
        if (answer && answer->looking)
            return true;
    }
    return false;
}

/* Repeats the request while an agent is still waiting for its database. */
static const admin_reply_t *s_ask (const cluster_t *self, const status_directory_t *directory,
                                   errinfo_t *error)
{
    uint64_t since_ms = clock_ms();
    size_t mark = region_mark (self->region);
    for (;;) {
        json_t *request =
            json_pack ("{s:s, s:I}", "command", "waits", "within_ms", (json_int_t) (clock_ms() - since_ms));
        const admin_reply_t *replies =
            cluster_ask_agents (self, directory, request, answer_waits_fields(), error);
        if (!replies || !s_is_any_looking (replies, directory->agents.n) || !cluster_wait (self, since_ms))
            return replies;
        region_release (self->region, mark);
    }
}

/* Names all global transactions in the report, and their applications. */
static int s_add_clients (const cluster_t *self, cluster_waits_t *report, errinfo_t *error)
{
    field_texts_t gtrids = {0};
    for (size_t i = 0; i < report->waits.n; i++) {
        field_texts_add (&gtrids, report->waits.items[i].wait.waiter, self->region);
        field_texts_add (&gtrids, report->waits.items[i].wait.blocker, self->region);
    }
    const char **label = cluster_name_transactions (self, gtrids, error);
    if (!label)
        return error->code;

    for (size_t i = 0; i < report->queues.n; i++)
        for (size_t k = 0; k < report->queues.items[i].oldest.n; k++)
            field_texts_add (&gtrids, report->queues.items[i].oldest.items[k].queued.gtrid, self->region);

    const char **client = cluster_name_clients (self, gtrids, error);
    if (!client)
        return error->code;

    /* The names have the order of the loops above. */
    for (size_t i = 0; i < report->waits.n; i++) {
        report->waits.items[i].client = *client++;
        report->waits.items[i].blocker_client = *client++;
        report->waits.items[i].label = *label++;
        report->waits.items[i].blocker_label = *label++;
    }
    for (size_t i = 0; i < report->queues.n; i++)
        for (size_t k = 0; k < report->queues.items[i].oldest.n; k++)
            report->queues.items[i].oldest.items[k].client = *client++;
    return TXC_OK;
}

cluster_waits_t *cluster_list_waits (const cluster_t *self, errinfo_t *error)
{
    const status_directory_t *directory = cluster_ask_directory (self, error);
    const admin_reply_t *replies = directory ? s_ask (self, directory, error) : NULL;
    if (!replies)
        return NULL;

    cluster_waits_t *report = region_alloc (self->region, 1, sizeof *report);
    report->waits = s_collect_waits (replies, directory->agents.n, self->region);
    for (size_t i = 0; i < directory->agents.n; i++) {
        if (replies[i].answer)
            s_add_answer (report, directory->agents.items[i].agent, replies[i].answer, self->region);
        else
            status_known_agent_list_add (&report->silent, directory->agents.items[i], self->region);
    }
    return s_add_clients (self, report, error) == TXC_OK ? report : NULL;
}
