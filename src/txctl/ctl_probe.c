/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_probe.c - ready, alive: requests of a container manager or a script to one daemon. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "cli/output.h"
#include "txctl/ctl.h"

/* Returns the daemon's status, and prints it with --json.  Returns NULL if *status is not CTL_OK.  The answer
 * is not checked against a table here, because a daemon of another version is alive, too. */
static const json_t *s_ask_one (const ctl_options_t *options, ctl_status_t *status)
{
    /* With several endpoints, a healthy daemon would answer instead of the one that is meant. */
    if (strchr (options->endpoints, ',')) {
        ctl_refuse ("this command asks one daemon: name its endpoint with --coordinator or --agent");
        *status = CTL_USAGE;
        return NULL;
    }

    errinfo_t error;
    const json_t *answer = admin_ask_json (options->endpoints, admin_request ("status"), options->timeout_ms,
                                           options->region, &error);
    *status = answer ? CTL_OK : ctl_told (error.code, &error);
    if (answer && options->json)
        ctl_print_json (answer);
    return answer;
}

ctl_status_t ctl_ready (const ctl_options_t *options)
{
    ctl_status_t status;
    const json_t *answer = s_ask_one (options, &status);
    if (!answer)
        return status;

    errinfo_t error;
    const status_daemon_t *daemon = admin_read (answer, status_daemon_fields(), options->region, &error);
    if (!daemon)
        return ctl_told (error.code, &error);

    if (!options->json && daemon->not_ready)
        tool_print (stdout, "not ready: %s\n", daemon->not_ready);
    else if (!options->json)
        puts ("ready");
    return daemon->not_ready ? CTL_FOUND : CTL_OK;
}

ctl_status_t ctl_alive (const ctl_options_t *options)
{
    ctl_status_t status;
    if (s_ask_one (options, &status) && !options->json)
        puts ("alive");
    return status;
}
