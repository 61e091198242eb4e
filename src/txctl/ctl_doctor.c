/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_doctor.c - doctor: prints the checks of admin/doctor.h. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "admin/admin.h"
#include "admin/doctor.h"
#include "cli/terminal.h"
#include "txctl/ctl.h"

static void s_print (const json_t *report, bool verbose)
{
    static const char *const details[] = {"consequence", "remedy"};
    size_t index;
    json_t *one;
    json_array_foreach (admin_list (report, "checks"), index, one)
    {
        const char *result = admin_text (one, "result");
        if (!verbose && strcmp (result, "ok") == 0)
            continue;
        tool_colour_t colour = strcmp (result, "ok") == 0        ? TOOL_GREEN
                               : strcmp (result, "failed") == 0  ? TOOL_RED
                               : strcmp (result, "warning") == 0 ? TOOL_YELLOW
                                                                 : TOOL_PLAIN;
        printf ("%s%-8s%s  %s: %s: %s\n", tool_colour (stdout, colour), result,
                tool_colour (stdout, TOOL_PLAIN), admin_text (one, "subject"), admin_text (one, "check"),
                admin_text (one, "text"));
        for (size_t i = 0; i < sizeof details / sizeof *details; i++) {
            if (!*admin_text (one, details[i]))
                continue;
            printf ("%14s%s: ", "", details[i]);
            ctl_print_advice (stdout, admin_text (one, details[i]));
            putchar ('\n');
        }
    }
    printf ("\n%zu checks; failed: %lld, warnings: %lld, accepted: %lld\n\n",
            json_array_size (admin_list (report, "checks")), doctor_count (report, "failed"),
            doctor_count (report, "warning"), doctor_count (report, "accepted"));
    const char *rm;
    json_object_foreach (json_object_get (report, "failover"), rm, one)
    {
        printf ("%s: %s\n", rm, json_string_value (one));
    }
}

ctl_status_t ctl_doctor (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    errinfo_t error;
    const doctor_options_t doctor = {.cluster = ctl_cluster (options),
                                     .program = "txctl",
                                     .accept = options->accept,
                                     .older_ms = options->older_ms};
    json_t *report = doctor_report (&doctor, &error);
    if (!report)
        return ctl_health_unseen (options, &error);
    if (options->json)
        ctl_print_json (report);
    else
        s_print (report, options->verbose);
    ctl_status_t status = ctl_health_status (admin_list (report, "checks"));
    json_decref (report);
    return status;
}
