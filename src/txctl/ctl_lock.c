/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_lock.c - lock list, lock break: the named locks of the coordinator. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "txctl/ctl.h"
#include "admin/admin.h"

static bool s_is (const json_t *acquisition, const char *key, const char *value)
{
    return strcmp (admin_text (acquisition, key), value) == 0;
}

/* The requests that wait in the same queue, behind this place of the list. */
static size_t s_count_waiters (const json_t *acquisitions, size_t index)
{
    const char *lock = admin_text (json_array_get (acquisitions, index), "lock");
    size_t n = 0;
    while (s_is (json_array_get (acquisitions, ++index), "lock", lock))
        n += s_is (json_array_get (acquisitions, index), "state", "waits");
    return n;
}

static void s_print_transaction (const json_t *transaction)
{
    char age[DURATION_SIZE];
    size_t index;
    json_t *branch;
    printf ("    %-14s%s, %s, %s old\n", "the oldest:", admin_text (transaction, "gtrid"),
            admin_text (transaction, "state"),
            duration_format ((uint64_t) admin_int (transaction, "age_ms"), age));
    json_array_foreach (admin_list (transaction, "branches"), index, branch)
    {
        if (*admin_text (branch, "waits"))
            printf ("    %-14s%s: %s\n", "it waits for:", admin_text (branch, "rm"),
                    admin_text (branch, "waits"));
    }
}

void ctl_print_obstructed (const json_t *acquisitions)
{
    size_t index;
    json_t *one;
    json_array_foreach (acquisitions, index, one)
    {
        if (!s_is (one, "state", "released"))
            continue;
        printf ("\nlock %s is released, but waits for the end of %lld guarded transactions; %zu requests "
                "wait for it\n",
                admin_text (one, "lock"), admin_int (one, "transactions"),
                s_count_waiters (acquisitions, index));
        if (json_object_get (one, "oldest"))
            s_print_transaction (json_object_get (one, "oldest"));
        printf ("    %-14slet them end (txctl in-doubt); the last resort is txctl lock break %s\n",
                "remedy:", admin_text (one, "lock"));
    }
}

static ctl_status_t s_list (const ctl_options_t *options)
{
    static const ctl_column_t columns[] = {{"lock", "lock"},       {"state", "state"},
                                           {"mode", "mode"},       {"sequencer", "sequencer"},
                                           {"session", "session"}, {"client", "client"}};
    json_t *answer;
    ctl_status_t status = ctl_look (options, "lock-list", NULL, &answer);
    if (status != CTL_OK)
        return status;
    if (!options->json) {
        const json_t *acquisitions = admin_list (answer, "acquisitions");
        ctl_print_list (acquisitions, columns, sizeof columns / sizeof *columns);
        printf ("%zu acquisitions%s\n", json_array_size (acquisitions),
                admin_bool (answer, "truncated") ? "; there are more, which are not listed" : "");
        ctl_print_obstructed (acquisitions);
    }
    json_decref (answer);
    return CTL_OK;
}

static ctl_status_t s_break (const ctl_options_t *options, const char *name)
{
    char who[160];
    errinfo_t error;
    if (!ctl_confirm (options,
                      "The lock will pass on, although committed transactions of its former holder have not "
                      "ended in all databases. The next holder can read old rows there, and act on them."))
        return CTL_USAGE;
    ctl_operator (who, sizeof who);
    json_t *request = json_pack ("{s:s, s:s, s:s}", "command", "lock-break", "lock", name, "operator", who);
    json_t *answer = admin_ask (options->endpoints, request, options->timeout_ms, &error);
    json_decref (request);
    int rc = answer ? TXC_OK : error.code;
    ctl_status_t status = ctl_told (rc, &error);
    if (rc == TXC_ECONN || rc == TXC_ENOTLEADER || rc == TXC_ENOTREADY)
        fputs ("txctl: the lock may have been broken, or may yet be: see txctl lock list\n", stderr);
    else if (answer && options->json)
        ctl_print_json (answer);
    else if (answer)
        puts (admin_text (answer, "text"));
    json_decref (answer);
    return status;
}

ctl_status_t ctl_lock (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    if (strcmp (words[0], "list") == 0)
        return s_list (options);
    if (strcmp (words[0], "break") == 0)
        return s_break (options, words[1]);
    return ctl_lock_run (options, words[1], words + 2);
}
