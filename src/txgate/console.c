/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/console.h"

#include <stdlib.h>
#include <string.h>

#include "admin/admin.h"
#include "admin/cluster.h"
#include "admin/doctor.h"
#include "admin/health.h"
#include "os/embed.h"

enum {
    ASK_MS = 3000,      /* how long txgate looks for a coordinator */
    WAITS_MS = 500,     /* how long the agents may take to ask their databases about lock waits */
    DOUBT_MS = 3000,    /* a prepared branch is in doubt after this time, as in txctl */
    EXAMINE_MS = 300000 /* the console lets a database be examined at most once in this time */
};

/* --- files -------------------------------------------------------------------------------- */

EMBED_FILE (console_html, "src/txgate/console/index.html");
EMBED_FILE (console_css, "src/txgate/console/console.css");
EMBED_FILE (console_js, "src/txgate/console/console.js");
EMBED_FILE (console_openapi, "src/txgate/openapi.json");

const console_file_t *console_file (const char *path)
{
    static const console_file_t files[] = {
        {"/", "text/html; charset=utf-8", console_html, console_html_end},
        {"/console.css", "text/css; charset=utf-8", console_css, console_css_end},
        {"/console.js", "text/javascript; charset=utf-8", console_js, console_js_end},
        {"/v1/openapi.json", "application/json", console_openapi, console_openapi_end}};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        if (strcmp (files[i].path, path) == 0)
            return &files[i];
    return NULL;
}

/* --- the state ------------------------------------------------------------------------------ */

static char *s_text (json_t *answer, size_t *size)
{
    if (!answer) /* json_pack has refused the text of an error */
        answer = json_pack ("{s:s}", "error", "the request has failed, and its error is not valid UTF-8");
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    *size = strlen (text);
    return text;
}

/* Returns the endpoints at which the leader is found without a wait for dead replicas.  NULL: no replica that
 * answers is the leader.  A single replica need not advertise an endpoint. */
static const char *s_leader (const cluster_t *cluster, const survey_t *survey)
{
    if (survey->replicas.n < 2)
        return cluster->endpoints;
    for (size_t i = 0; i < survey->replicas.n; i++)
        if (survey->replicas.items[i].number == survey_leader (survey))
            return survey->replicas.items[i].endpoint;
    return NULL;
}

/* Transactions, branches and waits, for which a leader is needed. */
static int s_add_work (const cluster_t *group, const survey_t *survey, json_t *answer, errinfo_t *error)
{
    const cluster_t leader = {.endpoints = s_leader (group, survey), .timeout_ms = ASK_MS};
    if (!leader.endpoints && !survey_is_leaderless (survey))
        return error_set (error, TXC_ECONN, "The group has a leader, but it does not answer txgate.");
    if (!leader.endpoints)
        return error_set (error, TXC_ENOTLEADER, "A majority of the replicas must run and reach each other.");
    json_t *list = cluster_ask (&leader, "list", NULL, error);
    if (!list)
        return error->code;
    json_object_set (answer, "transactions", json_object_get (list, "transactions"));
    json_decref (list);
    cluster_t looking = leader;
    looking.look_ms = WAITS_MS;
    int rc = cluster_add_open (&leader, answer, error);
    if (rc == TXC_OK)
        rc = cluster_add_waits (&looking, answer, error);
    if (rc == TXC_OK)
        rc = cluster_add_clients (&leader, json_object_get (answer, "rollbacks"), error);
    return rc == TXC_OK ? cluster_add_branches (&leader, CLUSTER_EVERY, NULL, 0, answer, error) : rc;
}

char *console_state (const char *endpoints, size_t *size)
{
    const cluster_t cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS};
    errinfo_t error;
    json_t *answer =
        json_pack ("{s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[]}", "transactions", "open",
                   "waits", "unable", "branches", "silent", "rejected", "foreign", "unserved", "rollbacks");
    survey_t *survey = survey_new (&cluster, &error);
    if (survey) {
        survey_ask_replicas (survey, cluster_others_ms (&cluster));
        survey_ask_agents (survey, &cluster, SURVEY_HEARD, cluster_others_ms (&cluster));
        survey_add_activity (survey, &cluster, answer);
    }
    json_object_set_new (answer, "findings", survey ? health_judge (survey) : json_array());
    json_object_set_new (answer, "status", survey ? survey_to_json (survey) : json_object());
    bool has_failed = !survey || s_add_work (&cluster, survey, answer, &error) != TXC_OK;
    if (has_failed)
        json_object_set_new (answer, "error", json_string (error.text));
    const char *key_problem = survey_key_problem (survey, &cluster, has_failed ? &error : NULL);
    if (key_problem)
        json_object_set_new (answer, "key_problem", json_string (key_problem));
    survey_destroy (&survey);
    return s_text (answer, size);
}

char *console_doctor (const char *endpoints, size_t *size)
{
    const doctor_options_t options = {
        .cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS, .look_ms = ASK_MS},
        .program = "txgate",
        .older_ms = DOUBT_MS,
        .reuse_ms = EXAMINE_MS};
    errinfo_t error;
    json_t *report = doctor_report (&options, &error);
    return s_text (report ? report : json_pack ("{s:s}", "error", error.text), size);
}

char *console_transaction (const char *endpoints, const char *gtrid, size_t *size)
{
    const cluster_t cluster = {.endpoints = endpoints, .timeout_ms = ASK_MS};
    errinfo_t error;
    json_t *answer = cluster_ask (&cluster, "show", gtrid, &error);
    return s_text (answer ? answer : json_pack ("{s:s}", "error", error.text), size);
}
