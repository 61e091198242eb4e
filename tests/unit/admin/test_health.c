/* SPDX-License-Identifier: Apache-2.0 */
/* Each finding of health_judge, from a status that has only this fault. */
#include "../test.h"

#include "admin/admin.h"
#include "admin/health.h"

/* The statuses are JSON with single quotes. */
#define LEADER(members) "{'replica':1, 'leading':true, 'state':'leading', " members "}"
#define AGENT(members)  "{'role':'txagent', 'name':'a', " members "}"
#define SECOND(members) "{'replicas':[" LEADER ("'applied_slot':1") ", {'replica':2, " members "}]}"
#define RMS(members)    "'rms':[{'rm':'pg', 'agent':'a', " members "}]"
#define UP(members)     LEADER (RMS ("'state':'up', " members))
#define SILENT_AGENT    "'agents':[{'agent':'a', 'endpoint':'e', 'silent_ms':5}]"

typedef struct row {
    const char *status;
    const char *findings; /* "subject: check result [first command]" of each */
    const char *words;    /* a part of a text or a remedy */
} row_t;

static row_t s_rows[] = {
    /* No fault */
    {SECOND ("'state':'following'"), "", ""},
    {UP ("'warnings':[], 'n_lost':0, 'standby':[{'agent':'b'}]"), "", ""},
    {LEADER ("'agents':[{'agent':'a', 'endpoint':'e'}]"), "", ""},
    {AGENT ("'registered':true, " RMS ("'state':'standby'")), "", ""},
    {"{'state':'following', 'leader':{'replica':2}, " RMS ("'state':'standby'") "}", "", ""},
    /* Replicas */
    {"{'state':'electing'}", "cluster: leader failed []", "this one is electing"},
    {"{'replicas':[{'applied_slot':1}, {'replica':2, 'state':'does not answer'}]}",
     "cluster: leader failed [], replica 2: reachability failed []", "1 of 2 answer, and at least 2"},
    {SECOND ("'state':'does not answer', 'endpoint':'e'"),
     "replica 2: reachability failed [txctl member remove 2]", "does not answer at e"},
    {SECOND ("'state':'refuses', 'error':'no key'"), "replica 2: keys failed []", "no key"},
    {SECOND ("'state':'joining'"), "replica 2: group warning []", "is joining"},
    {LEADER ("'space_low':true"), "replica 1: log_space failed []", "nearly full"},
    /* Databases */
    {LEADER (RMS ("'state':'down'")), "pg: served failed []", "that the database runs"},
    {LEADER (RMS ("'state':'standby'")), "pg: served failed []", "standby"},
    {LEADER (RMS ("'silent_ms':5") ", " SILENT_AGENT), "pg: served failed []", "start its agent"},
    {LEADER (RMS ("'rm_state':'rejected'")), "pg: served failed [txctl accept-log]",
     "bring back the newer log"},
    {LEADER ("'awaited_rms':'pg, my'"), "cluster: log_accepted warning []", "pg, my"},
    {UP ("'warnings':[]"), "pg: reachability failed []", "cannot be asked"},
    {UP ("'n_lost':2, 'n_unsure':3"), "pg: lost failed [txctl lost pg]", "5 committed"},
    {UP ("'gap':true"), "pg: lost failed [txctl lost pg]", "was restored"},
    {UP ("'foreign':4"), "pg: prepared warning [txctl in-doubt]", "4 prepared"},
    {UP ("'standby':[{'agent':'b', 'misconfigured':true}]"), "pg: standby_agent failed []", "agent b"},
    /* Agents */
    {AGENT ("'registered':false"), "agent a: reachability failed []", "not registered"},
    {LEADER ("'agents':[{'agent':'a'}]"), "agent a: reachability failed [txctl agent forget a]",
     "not been heard"},
    {LEADER (SILENT_AGENT), "agent a: reachability failed [txctl agent forget a]", "serves no database"},
    {LEADER ("'refused_agents':[{'agent':'b', 'error':'twin'}]"), "cluster: agents failed []",
     "b is refused: twin"},
};

static json_t *s_parse (const char *quoted)
{
    char text[512];
    snprintf (text, sizeof text, "%s", quoted);
    for (char *quote = text; (quote = strchr (quote, '\''));)
        *quote = '"';
    json_t *status = json_loads (text, 0, NULL);
    assert_non_null (status);
    return status;
}

static void the_status_has_its_findings (void **state)
{
    const row_t *row = *state;
    json_t *status = s_parse (row->status), *findings = health_judge (status);
    char summary[512] = "";
    for (size_t i = 0; i < json_array_size (findings); i++) {
        const json_t *finding = json_array_get (findings, i);
        const char *command = json_string_value (json_array_get (admin_list (finding, "commands"), 0));
        size_t used = strlen (summary);
        snprintf (summary + used, sizeof summary - used, "%s%s: %s %s [%s]", i ? ", " : "",
                  admin_text (finding, "subject"), admin_text (finding, "check"),
                  admin_text (finding, "result"), command ? command : "");
        assert_true (*admin_text (finding, "consequence") && *admin_text (finding, "remedy"));
    }
    assert_string_equal (summary, row->findings);
    char *whole = json_dumps (findings, 0);
    assert_non_null (strstr (whole, row->words));
    assert_null (strstr (whole, "NAME"));
    free (whole);
    json_decref (findings);
    json_decref (status);
}

int main (void)
{
    struct CMUnitTest tests[sizeof s_rows / sizeof *s_rows];
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++)
        tests[i] = (struct CMUnitTest){s_rows[i].status, the_status_has_its_findings, NULL, NULL, &s_rows[i]};
    return cmocka_run_group_tests (tests, NULL, NULL);
}
