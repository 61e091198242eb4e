/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_health.c - status: whether all is well, and the summary of ten lines. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "admin/admin.h"
#include "cli/terminal.h"
#include "txctl/ctl.h"
#include "admin/health.h"

enum { PROBLEM_LINES = 5, NAMES_SHOWN = 4 }; /* with the verdict and four lines of summary: ten lines */

static bool s_is_agent (const json_t *status)
{
    return strcmp (admin_text (status, "role"), "txagent") == 0;
}

static bool s_has_state (const json_t *object, const char *state)
{
    return strcmp (admin_text (object, "state"), state) == 0;
}

/* --- problems ---------------------------------------------------------------------- */

/* Returns the finding as one line. */
static json_t *s_problem (const json_t *finding)
{
    const char *subject = admin_text (finding, "subject"), *text = admin_text (finding, "text"),
               *remedy = admin_text (finding, "remedy");
    size_t size = strlen (subject);
    bool names_subject = strncmp (text, subject, size) == 0 && text[size] == ' ';
    if (strcmp (subject, "cluster") == 0 || names_subject)
        return json_sprintf ("%s; %s", text, remedy);
    return json_sprintf ("%s: %s; %s", subject, text, remedy);
}

bool ctl_health_judge (json_t *status)
{
    json_t *findings = health_judge (status), *problems = json_array();
    for (size_t i = 0; i < json_array_size (findings); i++)
        json_array_append_new (problems, s_problem (json_array_get (findings, i)));
    json_object_set_new (status, "findings", findings);
    bool is_healthy = json_array_size (problems) == 0;
    json_object_set_new (status, "healthy", json_boolean (is_healthy));
    json_object_set_new (status, "problems", problems);
    return is_healthy;
}

/* --- the summary -------------------------------------------------------------------- */

static void s_print_label (const char *label, tool_colour_t colour)
{
    printf ("%s%-14s%s", tool_colour (stdout, colour), label, tool_colour (stdout, TOOL_PLAIN));
}

static void s_print_agent (const json_t *status)
{
    const json_t *counters = json_object_get (status, "counters");
    s_print_label ("agent", TOOL_BOLD);
    printf ("%s, version %s; coordinator %s\n", admin_text (status, "name"), admin_text (status, "version"),
            admin_text (status, "coordinator"));
    s_print_label ("branches", TOOL_BOLD);
    printf ("%lld active, %lld prepared; %lld committed, %lld rolled back\n", admin_int (counters, "active"),
            admin_int (counters, "prepared"), admin_int (counters, "commits"),
            admin_int (counters, "rollbacks"));
}

/* Prints nothing until somebody has asked for a snapshot. */
static void s_print_snapshots (const json_t *snapshots)
{
    long long whole = admin_int (snapshots, "whole"), voided = admin_int (snapshots, "void"),
              readers = admin_int (snapshots, "readers"), pauses = admin_int (snapshots, "pauses");
    char total[DURATION_SIZE], longest[DURATION_SIZE];
    if (whole + voided + readers + pauses == 0)
        return;
    s_print_label ("snapshots", TOOL_BOLD);
    printf ("%lld taken, %lld tried again, %lld waiting; commits paused for %s, at most %s at a time\n",
            whole, voided, readers, duration_format ((uint64_t) admin_int (snapshots, "paused_ms"), total),
            duration_format ((uint64_t) admin_int (snapshots, "longest_pause_ms"), longest));
}

static void s_print_coordinator (const json_t *status)
{
    const json_t *replicas = admin_list (status, "replicas"),
                 *counters = json_object_get (status, "counters");
    size_t n_members = json_array_size (admin_list (status, "members"));
    s_print_label ("coordinator", TOOL_BOLD);
    if (cluster_leader (status))
        printf ("replica %lld leads; ", cluster_leader (status));
    if (replicas)
        printf ("%zu of %zu replicas answer; ", cluster_count_answers (replicas), json_array_size (replicas));
    else if (n_members > 1)
        printf ("only 1 of %zu replicas was asked; ", n_members);
    if (n_members == 2) /* as between txctl replace and txctl member add */
        fputs ("a group of 2 survives no failure; ", stdout);
    printf ("version %s\n", admin_text (status, "version"));
    s_print_label ("transactions", TOOL_BOLD);
    printf ("%lld running; decided: %lld commits, %lld rollbacks\n", admin_int (status, "transactions"),
            admin_int (counters, "commits"), admin_int (counters, "aborts"));
}

static size_t s_count_unaccepted (const json_t *warnings)
{
    size_t n = 0;
    for (size_t i = 0; i < json_array_size (warnings); i++)
        n += strcmp (admin_text (json_array_get (warnings, i), "result"), "warning") == 0;
    return n;
}

static void s_print_databases (const json_t *status)
{
    const json_t *rms = admin_list (status, "rms");
    size_t index, n = json_array_size (rms), up = 0, warnings = 0, shown = 0;
    json_t *rm;
    json_array_foreach (rms, index, rm)
    {
        up += s_has_state (rm, "up");
        warnings += s_count_unaccepted (admin_list (rm, "warnings"));
    }
    s_print_label ("databases", TOOL_BOLD);
    if (n > 0)
        printf ("%zu of %zu up", up, n);
    else if (cluster_leader (status) && (admin_bool (status, "leading") || admin_list (status, "replicas")))
        fputs ("none: no agent has registered a database", stdout);
    else
        fputs ("not known: only the leader knows them", stdout);
    json_array_foreach (rms, index, rm)
    {
        if (s_has_state (rm, "up") && shown++ < NAMES_SHOWN)
            printf ("%s%s", shown == 1 ? ": " : ", ", admin_text (rm, "rm"));
    }
    puts (shown > NAMES_SHOWN ? ", ..." : "");
    if (warnings == 0)
        return;
    s_print_label ("warnings", TOOL_YELLOW);
    printf ("%zu about the databases: see txctl doctor\n", warnings);
}

void ctl_health_print (const json_t *status, bool all)
{
    const json_t *problems = admin_list (status, "problems");
    size_t n = json_array_size (problems), shown = all || n <= PROBLEM_LINES ? n : PROBLEM_LINES - 1;
    fputs (tool_colour (stdout, n ? TOOL_RED : TOOL_GREEN), stdout);
    if (n == 0)
        fputs ("healthy", stdout);
    else
        printf ("not healthy: %zu problem%s", n, n == 1 ? "" : "s");
    puts (tool_colour (stdout, TOOL_PLAIN));
    if (s_is_agent (status))
        s_print_agent (status);
    else
        s_print_coordinator (status);
    if (all || n < PROBLEM_LINES) /* otherwise the problems need this line */
        s_print_snapshots (json_object_get (status, "snapshots"));
    s_print_databases (status);
    for (size_t i = 0; i < shown; i++) {
        s_print_label ("problem", TOOL_RED);
        ctl_print_advice (stdout, json_string_value (json_array_get (problems, i)));
        putchar ('\n');
    }
    if (shown < n)
        printf ("%-14s%zu more problems: see txctl status --verbose\n", "", n - shown);
}
