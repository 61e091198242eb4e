/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/console.h"

#include <stdlib.h>
#include <string.h>

#include "admin/cluster.h"
#include "admin/doctor.h"
#include "admin/health.h"
#include "admin/lookup.h"
#include "os/embed.h"
#include "os/system.h"
#include "status/any_text.h"

enum {
    ASK_MS = 3000,      /* how long txgate looks for a coordinator */
    WAITS_MS = 1500,    /* how long the agents may take to ask their databases about lock waits */
    IN_DOUBT_MS = 3000, /* a prepared branch is in doubt after this time, as in txctl */
    EXAMINE_MS = 300000 /* the console lets a database be examined at most once in this time */
};

/* --- files -------------------------------------------------------------------------------- */

EMBED_FILE (console_html, "src/txgate/console/index.html");
EMBED_FILE (console_css, "src/txgate/console/console.css");
EMBED_FILE (console_js, "src/txgate/console/console.js");
EMBED_FILE (dom_js, "src/txgate/console/dom.js");
EMBED_FILE (format_js, "src/txgate/console/format.js");
EMBED_FILE (pages_js, "src/txgate/console/pages.js");
EMBED_FILE (plots_js, "src/txgate/console/plots.js");
EMBED_FILE (problems_js, "src/txgate/console/problems.js");
EMBED_FILE (session_js, "src/txgate/console/session.js");
EMBED_FILE (transaction_js, "src/txgate/console/transaction.js");
EMBED_FILE (waits_js, "src/txgate/console/waits.js");
EMBED_FILE (console_openapi, "src/txgate/openapi.json");

#define SCRIPT(name)                                                                                         \
    {                                                                                                        \
        "/" #name ".js", "text/javascript; charset=utf-8", name##_js, name##_js_end                          \
    }

const console_file_t *console_file (const char *path)
{
    static const console_file_t files[] = {
        {"/", "text/html; charset=utf-8", console_html, console_html_end},
        {"/console.css", "text/css; charset=utf-8", console_css, console_css_end},
        SCRIPT (console),
        SCRIPT (dom),
        SCRIPT (format),
        SCRIPT (pages),
        SCRIPT (plots),
        SCRIPT (problems),
        SCRIPT (session),
        SCRIPT (transaction),
        SCRIPT (waits),
        {"/v1/openapi.json", "application/json", console_openapi, console_openapi_end}};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        if (strcmp (files[i].path, path) == 0)
            return &files[i];
    return NULL;
}

/* --- the state ------------------------------------------------------------------------------ */

static const admin_viewer_t s_no_values = {.rms = ""};

/* Adds txgate's time, because the browser's clock may be wrong.  Returns the answer as text, and frees the
 * answer and the region that its parts came from. */
static char *s_finish (json_t *answer, region_t *region)
{
    json_object_set_new (answer, "now_ms", json_integer ((json_int_t) clock_wall_ms()));
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    region_clear (region);
    return text;
}

static json_t *s_error (const errinfo_t *error)
{
    return json_pack ("{s:o}", "error", any_text (error->text));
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

static int s_name_clients (const cluster_t *leader, survey_rollback_list_t rollbacks, errinfo_t *error)
{
    field_texts_t gtrids = {0};
    for (size_t i = 0; i < rollbacks.n; i++)
        field_texts_add (&gtrids, rollbacks.items[i].gtrid, leader->region);

    const char **clients = cluster_name_clients (leader, gtrids, error);
    if (!clients)
        return error->code;

    for (size_t i = 0; i < rollbacks.n; i++)
        rollbacks.items[i].client = clients[i];
    return TXC_OK;
}

/* Each report has its own list of silent agents.  A page needs the one of the report that it shows. */
static void s_add_silent (json_t *answer, const char *key, status_known_agent_list_t silent)
{
    json_object_set_new (answer, key,
                         fields_write_list (status_known_agent_fields(), silent.items, silent.n));
}

/* Adds the transactions, waits and branches, for which a leader is needed.  After a failure, the answer keeps
 * the parts before it. */
static int s_add_work (const cluster_t *leader, survey_rollback_list_t rollbacks, json_t *answer,
                       errinfo_t *error)
{
    const answer_running_t *running = cluster_ask (leader, "list", NULL, answer_running_fields(), error);
    if (!running)
        return error->code;
    json_object_set_new (answer, "transactions",
                         fields_write_list (answer_transaction_fields(), running->transactions.items,
                                            running->transactions.n));
    json_object_set_new (answer, "truncated", json_boolean (running->truncated));

    const cluster_open_t *open = cluster_list_open (leader, error);
    if (!open)
        return error->code;
    fields_add (answer, cluster_open_fields(), open);
    s_add_silent (answer, "silent_about_open", open->silent);

    cluster_t looking = *leader;
    looking.look_ms = WAITS_MS;
    const cluster_waits_t *waits = cluster_list_waits (&looking, error);
    if (!waits)
        return error->code;
    fields_add (answer, cluster_waits_fields(), waits);
    s_add_silent (answer, "silent_about_waits", waits->silent);

    if (s_name_clients (leader, rollbacks, error) != TXC_OK)
        return error->code;

    const cluster_branches_t *branches = cluster_list_branches (leader, CLUSTER_EVERY, NULL, 0, error);
    if (!branches)
        return error->code;
    fields_add (answer, cluster_branches_fields(), branches);
    return TXC_OK;
}

/* Adds all that the daemons of the survey tell.  Fails if no leader could be asked. */
static int s_add_cluster (const cluster_t *cluster, survey_t *survey, json_t *answer, errinfo_t *error)
{
    survey_ask_replicas (survey, cluster_others_ms (cluster));
    survey_ask_agents (survey, cluster, SURVEY_HEARD, cluster_others_ms (cluster));
    survey_activity_t activity = survey_ask_activity (survey, cluster);

    health_finding_list_t findings = health_judge (survey).list;
    json_object_set_new (answer, "findings",
                         fields_write_list (health_finding_fields(), findings.items, findings.n));
    json_object_set_new (answer, "status", survey_to_json (survey));

    cluster_t leader = *cluster;
    leader.endpoints = s_leader (cluster, survey);
    int rc;
    if (leader.endpoints)
        rc = s_add_work (&leader, activity.rollbacks, answer, error);
    else if (survey_is_leaderless (survey))
        rc = error_set (error, TXC_ENOTLEADER, "A majority of the replicas must run and reach each other.");
    else
        rc = error_set (error, TXC_ECONN, "The group has a leader, but it does not answer txgate.");

    fields_add (answer, survey_activity_fields(), &activity);
    return rc;
}

char *console_state_without_values (const char *endpoints)
{
    return console_state (endpoints, &s_no_values);
}

char *console_state (const char *endpoints, const admin_viewer_t *viewer)
{
    /* The pages expect all lists, also after a failure. */
    static const char *const lists[] = {"transactions",
                                        "open",
                                        "waits",
                                        "queues",
                                        "unable",
                                        "branches",
                                        "silent",
                                        "silent_about_open",
                                        "silent_about_waits",
                                        "rejected",
                                        "foreign",
                                        "unserved",
                                        "rollbacks",
                                        "findings"};
    json_t *answer = json_pack ("{s:{}, s:b}", "status", "hides_values", viewer == &s_no_values);
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        json_object_set_new (answer, lists[i], json_array());

    errinfo_t error;
    region_t region = {0};
    buffer_t silent = {0};
    const cluster_t cluster = {
        .endpoints = endpoints, .timeout_ms = ASK_MS, .region = &region, .viewer = viewer, .silent = &silent};
    survey_t *survey = survey_new (&cluster, &error);
    bool has_failed = !survey || s_add_cluster (&cluster, survey, answer, &error) != TXC_OK;
    if (has_failed)
        json_object_set_new (answer, "error", any_text (error.text));

    const char *key_problem = survey_key_problem (survey, &cluster, has_failed ? &error : NULL);
    if (key_problem)
        json_object_set_new (answer, "key_problem", any_text (key_problem));
    free (silent.bytes);
    return s_finish (answer, &region);
}

char *console_doctor (const char *endpoints)
{
    region_t region = {0};
    const doctor_options_t options = {.cluster = {.endpoints = endpoints,
                                                  .timeout_ms = ASK_MS,
                                                  .look_ms = ASK_MS,
                                                  .region = &region,
                                                  .viewer = &s_no_values},
                                      .program = "txgate",
                                      .older_ms = IN_DOUBT_MS,
                                      .reuse_ms = EXAMINE_MS};

    errinfo_t error;
    const doctor_report_t *report = doctor_run (&options, &error);
    return s_finish (report ? fields_write (doctor_report_fields(), report) : s_error (&error), &region);
}

char *console_transaction (const char *endpoints, const admin_viewer_t *viewer, const char *gtrid)
{
    errinfo_t error;
    gtrid_t parsed;
    region_t region = {0};
    if (!gtrid_parse (gtrid, strlen (gtrid), &parsed)) {
        error_set (&error, TXC_EINVAL, "this is not the id of a transaction");
        return s_finish (s_error (&error), &region);
    }

    const cluster_t cluster = {.endpoints = endpoints,
                               .timeout_ms = ASK_MS,
                               .region = &region,
                               .viewer = viewer ? viewer : &s_no_values};
    const lookup_t *lookup = lookup_transaction (&cluster, gtrid, &error);
    return s_finish (lookup ? fields_write (lookup_fields(), lookup) : s_error (&error), &region);
}
