/* SPDX-License-Identifier: Apache-2.0 */
/* ctl.c - what most commands need: requests to a daemon, and errors. */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>

#include "cli/output.h"
#include "txctl/ctl.h"

__attribute__ ((format (printf, 1, 0))) static void s_say (const char *format, va_list args)
{
    fputs ("txctl: ", stderr);
    tool_vprint (stderr, format, args);
    fputs ("\n", stderr);
}

bool ctl_refuse (const char *format, ...)
{
    va_list args;
    va_start (args, format);
    s_say (format, args);
    va_end (args);
    return false;
}

ctl_status_t ctl_fail (ctl_status_t status, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    s_say (format, args);
    va_end (args);
    return status;
}

ctl_status_t ctl_told (int rc, const errinfo_t *error)
{
    if (rc == TXC_OK)
        return CTL_OK;
    tool_print (stderr, "txctl: %s [%s]\n", error->text, txc_code_name (rc));
    return rc == TXC_ECONN || rc == TXC_ECONFIG ? CTL_USAGE : CTL_REFUSED;
}

void *ctl_ask (const ctl_options_t *options, json_t *request, fields_t fields, ctl_status_t *status)
{
    errinfo_t error;
    void *answer =
        admin_ask (options->endpoints, request, fields, options->timeout_ms, options->region, &error);
    *status = answer ? CTL_OK : ctl_told (error.code, &error);
    return answer;
}

const status_directory_t *ctl_ask_directory (const ctl_options_t *options, ctl_status_t *status)
{
    return ctl_ask (options, admin_request ("agents"), status_directory_fields(), status);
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
    tool_print (stderr, "txctl: %s [%s]\n", txc_last_error().text, txc_code_name (rc));
    bool silent = rc == TXC_ECONN || rc == TXC_ETIMEDOUT || rc == TXC_UNKNOWN;
    return silent || rc == TXC_ECONFIG || rc == TXC_EINVAL ? CTL_USAGE : CTL_REFUSED;
}

cluster_t ctl_cluster (const ctl_options_t *options)
{
    return (cluster_t){.endpoints = options->endpoints,
                       .timeout_ms = options->timeout_ms,
                       .look_ms = options->timeout_ms,
                       .region = options->region};
}

void ctl_print_json (const json_t *json)
{
    tool_print_json (stdout, json, JSON_INDENT (2));
    putchar ('\n');
}

void ctl_print_struct (fields_t fields, const void *from)
{
    json_t *json = fields_write (fields, from);
    ctl_print_json (json);
    json_decref (json);
}

void ctl_print_structs (fields_t fields, const void *from, fields_t more_fields, const void *more)
{
    json_t *json = fields_write (fields, from);
    fields_add (json, more_fields, more);
    ctl_print_json (json);
    json_decref (json);
}
