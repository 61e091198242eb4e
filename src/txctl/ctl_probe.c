/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_probe.c - ready, alive: questions of a container manager or a script to one daemon. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "admin/admin.h"
#include "txctl/ctl.h"

/* With several endpoints, a healthy daemon would answer in place of the one that is meant. */
static ctl_status_t s_ask_one (const ctl_options_t *options, json_t **answer)
{
    if (!strchr (options->endpoints, ','))
        return ctl_look (options, "status", NULL, answer);
    ctl_refuse ("this command asks one daemon: name its endpoint with --coordinator or --agent");
    return CTL_USAGE;
}

ctl_status_t ctl_ready (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    (void) words;
    json_t *answer;
    ctl_status_t status = s_ask_one (options, &answer);
    if (status != CTL_OK)
        return status;
    bool is_ready = json_is_null (json_object_get (answer, "not_ready"));
    if (!options->json)
        printf ("%s%s\n", is_ready ? "ready" : "not ready: ", admin_text (answer, "not_ready"));
    json_decref (answer);
    return is_ready ? CTL_OK : CTL_FOUND;
}

ctl_status_t ctl_alive (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    (void) words;
    json_t *answer;
    ctl_status_t status = s_ask_one (options, &answer);
    if (status != CTL_OK)
        return status;
    if (!options->json)
        puts ("alive");
    json_decref (answer);
    return CTL_OK;
}
