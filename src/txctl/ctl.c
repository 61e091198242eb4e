/* SPDX-License-Identifier: Apache-2.0 */
/* ctl.c - what most commands need: requests to a daemon, and errors. */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "admin/admin.h"
#include "txctl/ctl.h"

bool ctl_refuse (const char *format, ...)
{
    va_list args;
    va_start (args, format);
    fputs ("txctl: ", stderr);
    vfprintf (stderr, format, args);
    fputs ("\n", stderr);
    va_end (args);
    return false;
}

ctl_status_t ctl_told (int rc, const errinfo_t *error)
{
    if (rc == TXC_OK)
        return CTL_OK;
    fprintf (stderr, "txctl: %s [%s]\n", error->text, txc_code_name (rc));
    return rc == TXC_ECONN || rc == TXC_ECONFIG ? CTL_USAGE : CTL_REFUSED;
}

ctl_status_t ctl_ask (const ctl_options_t *options, json_t *request, json_t **answer)
{
    errinfo_t error;
    *answer = admin_ask (options->endpoints, request, options->timeout_ms, &error);
    return ctl_told (*answer ? TXC_OK : error.code, &error);
}

txc_client_t *ctl_client (const ctl_options_t *options)
{
    return txc_client_new (options->endpoints,
                           &(txc_client_options_t){.connect_timeout_ms = options->timeout_ms,
                                                   .request_timeout_ms = options->request_ms});
}

ctl_status_t ctl_library_told (int rc)
{
    if (rc == TXC_OK)
        return CTL_OK;
    fprintf (stderr, "txctl: %s [%s]\n", txc_last_error().text, txc_code_name (rc));
    bool silent = rc == TXC_ECONN || rc == TXC_ETIMEDOUT || rc == TXC_UNKNOWN;
    return silent || rc == TXC_ECONFIG || rc == TXC_EINVAL ? CTL_USAGE : CTL_REFUSED;
}

cluster_t ctl_cluster (const ctl_options_t *options)
{
    return (cluster_t){
        .endpoints = options->endpoints, .timeout_ms = options->timeout_ms, .look_ms = options->timeout_ms};
}

void ctl_print_json (const json_t *answer)
{
    json_dumpf (answer, stdout, JSON_INDENT (2));
    putchar ('\n');
}

ctl_status_t ctl_look (const ctl_options_t *options, const char *command, const char *gtrid, json_t **answer)
{
    json_t *request = json_pack ("{s:s, s:s*}", "command", command, "gtrid", gtrid);
    ctl_status_t status = ctl_ask (options, request, answer);
    json_decref (request);
    if (status == CTL_OK && options->json)
        ctl_print_json (*answer);
    return status;
}
