#include "config.h"

#include "txgate/console.h"

#include <stdlib.h>
#include <string.h>

#include "tools/admin.h"
#include "tools/cluster.h"

enum { ASK_MS = 2000 }; /* for which a coordinator is looked for */

/* --- files -------------------------------------------------------------------------------- */

/* The assembler takes them in as they are. */
#define FILE_OF(name, path)                                                                                  \
    __asm__(".section .rodata\n"                                                                             \
            "console_" #name "_begin: .incbin \"" path "\"\n"                                                \
            "console_" #name "_end: .byte 0\n"                                                               \
            ".previous\n");                                                                                  \
    extern const char console_##name##_begin[], console_##name##_end[]

FILE_OF (html, CONSOLE_FOLDER "/index.html");
FILE_OF (css, CONSOLE_FOLDER "/console.css");
FILE_OF (js, CONSOLE_FOLDER "/console.js");
FILE_OF (openapi, CONSOLE_FOLDER "/../openapi.json");

const console_file_t *console_file (const char *path)
{
    static const console_file_t files[] = {
        {"/", "text/html; charset=utf-8", console_html_begin, console_html_end},
        {"/console.css", "text/css; charset=utf-8", console_css_begin, console_css_end},
        {"/console.js", "text/javascript; charset=utf-8", console_js_begin, console_js_end},
        {"/v1/openapi.json", "application/json", console_openapi_begin, console_openapi_end}};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        if (strcmp (files[i].path, path) == 0)
            return &files[i];
    return NULL;
}

/* --- the state ------------------------------------------------------------------------------ */

static char *s_text (json_t *answer, size_t *size)
{
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    *size = strlen (text);
    return text;
}

/* False: those who answer say that nobody does, so that no time is lost with looking. */
static bool s_may_have_leader (const json_t *status)
{
    const json_t *replicas = tool_admin_list (status, "replicas");
    size_t index;
    json_t *replica;
    json_array_foreach (replicas, index, replica)
    {
        if (tool_admin_bool (replica, "leading"))
            return true;
    }
    return json_array_size (replicas) < 2;
}

/* Transactions, branches and waits, for which a leader is needed. */
static int s_add_work (const cluster_t *cluster, json_t *answer, errinfo_t *error)
{
    if (!s_may_have_leader (json_object_get (answer, "status")))
        return error_set (error, TXC_ENOTLEADER, "A majority of the replicas must run and reach each other.");
    json_t *list = cluster_ask (cluster, "list", NULL, error);
    if (!list)
        return error->code;
    json_object_set (answer, "transactions", json_object_get (list, "transactions"));
    json_decref (list);
    int rc = cluster_add_open (cluster, answer, error);
    if (rc == TXC_OK)
        rc = cluster_add_waits (cluster, answer, error);
    return rc == TXC_OK ? cluster_add_branches (cluster, CLUSTER_EVERY, NULL, 0, answer, error) : rc;
}

char *console_state (const char *endpoints, size_t *size)
{
    const cluster_t cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS};
    errinfo_t error;
    json_t *answer =
        json_pack ("{s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[]}", "transactions", "open", "waits",
                   "unable", "branches", "silent", "rejected", "foreign", "unserved");
    json_t *status = cluster_ask (&cluster, "status", NULL, &error);
    if (status) {
        cluster_add_replicas (&cluster, status);
        cluster_add_warnings (&cluster, status);
        cluster_explain_rms (status);
    }
    json_object_set_new (answer, "status", status ? status : json_object());
    if (!status || s_add_work (&cluster, answer, &error) != TXC_OK)
        json_object_set_new (answer, "error", json_string (error.text));
    return s_text (answer, size);
}

char *console_transaction (const char *endpoints, const char *gtrid, size_t *size)
{
    const cluster_t cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS};
    errinfo_t error;
    json_t *answer = cluster_ask (&cluster, "show", gtrid, &error);
    return s_text (answer ? answer : json_pack ("{s:s}", "error", error.text), size);
}
