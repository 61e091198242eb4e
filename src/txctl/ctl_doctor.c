/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_doctor.c - doctor: prints the checks of admin/doctor.h. */
#include "config.h"

#include <stdio.h>

#include "admin/doctor.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "txctl/ctl.h"

static tool_colour_t s_colour (status_result_t result)
{
    switch (result) {
    case RESULT_OK:
        return TOOL_GREEN;
    case RESULT_WARNING:
        return TOOL_YELLOW;
    case RESULT_FAILED:
        return TOOL_RED;
    default:
        return TOOL_PLAIN;
    }
}

static void s_print_detail (const char *heading, const char *text)
{
    if (!*text)
        return;

    tool_print (stdout, "%14s%s: ", "", heading);
    ctl_print_advice (stdout, text);
    putchar ('\n');
}

static void s_print_check (const health_finding_t *check)
{
    printf ("%s%-8s%s", tool_colour (stdout, s_colour (check->result)), status_result_names[check->result],
            tool_colour (stdout, TOOL_PLAIN));
    tool_print (stdout, "  %s: %s: %s\n", check->subject, check->check, check->text);
    s_print_detail ("consequence", check->consequence);
    s_print_detail ("remedy", check->remedy);
}

static size_t s_count (health_finding_list_t checks, status_result_t result)
{
    size_t count = 0;
    for (size_t i = 0; i < checks.n; i++)
        if (checks.items[i].result == result)
            count++;
    return count;
}

static void s_print_failovers (const doctor_report_t *report, region_t *region)
{
    health_finding_t *items = region_alloc (region, report->failover.n, sizeof *items);
    for (size_t i = 0; i < report->failover.n; i++) {
        const field_pair_t *pair = &report->failover.items[i];
        items[i] = (health_finding_t){.subject = pair->key, .check = "", .text = pair->value, .remedy = ""};
    }

    health_finding_list_t merged =
        ctl_merge_findings ((health_finding_list_t){items, report->failover.n}, region);
    for (size_t i = 0; i < merged.n; i++)
        tool_print (stdout, "%s: %s\n", merged.items[i].subject, merged.items[i].text);
}

static void s_print (const doctor_report_t *report, bool verbose, region_t *region)
{
    health_finding_list_t checks = verbose ? report->checks : ctl_merge_findings (report->checks, region);
    for (size_t i = 0; i < checks.n; i++)
        if (verbose || checks.items[i].result != RESULT_OK)
            s_print_check (&checks.items[i]);

    printf ("\n%zu checks; failed: %zu, warnings: %zu, accepted: %zu\n\n", report->checks.n,
            s_count (checks, RESULT_FAILED), s_count (checks, RESULT_WARNING),
            s_count (checks, RESULT_ACCEPTED));
    s_print_failovers (report, region);
}

ctl_status_t ctl_doctor (const ctl_options_t *options)
{
    errinfo_t error;
    const doctor_options_t doctor = {.cluster = ctl_cluster (options),
                                     .program = "txctl",
                                     .accept = options->accept,
                                     .older_ms = options->older_ms};
    const doctor_report_t *report = doctor_run (&doctor, &error);
    if (!report)
        return ctl_health_unseen (options, &error);

    if (options->json)
        ctl_print_struct (doctor_report_fields(), report);
    else
        s_print (report, options->verbose, options->region);
    return ctl_health_status (report->checks);
}
