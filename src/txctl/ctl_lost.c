/* ctl_lost.c - lost: committed transactions that a database lacks since another copy of its data took its
 * place. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "daemon/system.h"
#include "txctl/ctl.h"
#include "tools/admin.h"

/* Where the agent is that serves it: the coordinator knows.  The caller frees it; NULL: nobody serves it. */
static char *s_find_agent (const ctl_options_t *options, const char *rm, ctl_status_t *status)
{
    json_t *answer, *request = json_pack ("{s:s}", "command", "status");
    char *endpoint = NULL;
    *status = ctl_ask (options, request, &answer);
    json_decref (request);
    if (*status != CTL_OK)
        return NULL;
    size_t index;
    json_t *one;
    json_array_foreach (tool_admin_list (answer, "rms"), index, one)
    {
        if (!endpoint && strcmp (tool_admin_text (one, "rm"), rm) == 0)
            endpoint = mem_strdup (tool_admin_text (one, "endpoint"));
    }
    json_decref (answer);
    if (!endpoint) {
        fprintf (stderr, "txctl: no agent serves the resource manager %s\n", rm);
        *status = CTL_REFUSED;
    }
    return endpoint;
}

/* The time of day, for people; the coordinators' clocks tell it. */
static void s_set_time (json_t *one)
{
    char text[32] = "";
    time_t seconds = (time_t) (tool_admin_int (one, "committed_ms") / 1000);
    struct tm broken;
    if (gmtime_r (&seconds, &broken))
        strftime (text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &broken);
    json_object_set_new (one, "committed", json_string (text));
    json_object_set_new (one, "is", json_string (tool_admin_bool (one, "unsure") ? "perhaps lost" : "lost"));
}

static void s_print (const json_t *answer)
{
    static const ctl_column_t columns[] = {{"gtrid", "gtrid"}, {"committed", "committed"}, {"is", "is"}};
    const json_t *list = tool_admin_list (answer, "lost");
    size_t index;
    json_t *one;
    json_array_foreach (list, index, one)
    {
        s_set_time (one);
    }
    if (json_array_size (list) > 0)
        ctl_print_list (list, columns, sizeof columns / sizeof *columns);
    long long left_out = tool_admin_int (answer, "n_lost") + tool_admin_int (answer, "n_unsure") -
                         (long long) json_array_size (list);
    if (left_out > 0)
        printf ("the list is full: %lld more are only counted\n", left_out);
    if (tool_admin_bool (answer, "looking"))
        printf ("its agent could not search it now: more transactions may be lost\n");
    if (tool_admin_bool (answer, "untold"))
        printf ("its data was replaced by another copy, and its agent cannot tell which transactions this "
                "copy lacks: see the agent's log, and compare the databases\n");
    printf ("%lld committed transactions are lost in %s, and %lld more may be lost, of %lld that the agent "
            "compared\n",
            tool_admin_int (answer, "n_lost"), tool_admin_text (answer, "rm"),
            tool_admin_int (answer, "n_unsure"), tool_admin_int (answer, "n_compared"));
}

ctl_status_t ctl_lost (const ctl_options_t *options, int n, char **words)
{
    ctl_options_t agent = *options;
    char who[160];
    bool repaired = n == 2 && strcmp (words[1], "repaired") == 0;
    if (n == 2 && !repaired) {
        fprintf (stderr, "txctl: lost RM, or lost RM repaired\n");
        return CTL_USAGE;
    }
    if (repaired &&
        !ctl_confirm (options, "The list of lost transactions will be deleted. Only do this when every "
                               "missing part was entered again, or the other parts were undone."))
        return CTL_USAGE;
    ctl_operator (who, sizeof who);
    ctl_status_t status = CTL_OK;
    char *endpoint = options->agent ? NULL : s_find_agent (options, words[0], &status);
    if (status != CTL_OK)
        return status;
    if (endpoint)
        agent.endpoints = endpoint;
    json_t *answer = NULL;
    const cluster_t cluster = ctl_cluster (options);
    uint64_t since_ms = clock_ms();
    do {
        json_decref (answer);
        json_t *request =
            json_pack ("{s:s, s:s, s:I, s:s}", "command", repaired ? "repaired" : "lost", "rm", words[0],
                       "within_ms", (json_int_t) (clock_ms() - since_ms), "operator", who);
        repaired = false;
        status = ctl_ask (&agent, request, &answer);
        json_decref (request);
    } while (status == CTL_OK && tool_admin_bool (answer, "looking") && cluster_wait (&cluster, since_ms));
    free (endpoint);
    if (status != CTL_OK)
        return status;
    if (tool_admin_int (answer, "n_lost") + tool_admin_int (answer, "n_unsure") > 0 ||
        tool_admin_bool (answer, "untold") || tool_admin_bool (answer, "looking"))
        status = CTL_FOUND;
    if (options->json)
        ctl_print_json (answer);
    else
        s_print (answer);
    json_decref (answer);
    return status;
}
