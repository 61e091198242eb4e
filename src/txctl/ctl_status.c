/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_status.c - status: of an agent, of a coordinator, of the whole group. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "net/net.h"
#include "txctl/ctl.h"

/* --- one daemon ------------------------------------------------------------------- */

/* Prints the plain values of an object, one on each line.  The values of an object inside it follow, with
 * that object's name and a dot before their own. */
static void s_print_members (const json_t *object, const char *prefix)
{
    const char *key;
    json_t *value;
    json_object_foreach ((json_t *) (uintptr_t) object, key, value)
    {
        char name[64];
        snprintf (name, sizeof name, "%s%s%s", prefix, *prefix ? "." : "", key);
        if (json_is_string (value))
            tool_print (stdout, "%-28s %s\n", name, json_string_value (value));
        else if (json_is_integer (value))
            tool_print (stdout, "%-28s %lld\n", name, json_integer_value (value));
        else if (json_is_null (value))
            tool_print (stdout, "%-28s none\n", name);
        else if (json_is_boolean (value) && (*prefix || strcmp (key, "ok") != 0))
            tool_print (stdout, "%-28s %s\n", name, json_is_true (value) ? "yes" : "no");
        else if (json_is_object (value) && !*prefix)
            s_print_members (value, key);
    }
}

/* --- resource managers ------------------------------------------------------------ */

/* Prints the facts about a resource manager that are neither problems nor in its line of the table. */
static void s_print_notes (const survey_rm_t *rm)
{
    status_finding_list_t warnings = rm->warnings;
    for (size_t i = 0; i < warnings.n; i++) {
        const status_finding_t *warning = &warnings.items[i];
        tool_print (stdout, "%s: %s: %s: %s (see txctl doctor)\n", rm->entry.rm,
                    status_result_names[warning->result], warning->text, warning->consequence);
    }

    for (size_t i = 0; i < rm->entry.standby.n; i++) {
        const status_standby_t *standby = &rm->entry.standby.items[i];
        if (!standby->misconfigured)
            tool_print (stdout, "%s has the standby agent %s at %s\n", rm->entry.rm, standby->agent,
                        standby->endpoint);
    }
}

static void s_print_rms (const survey_t *survey)
{
    if (survey->rms.n == 0)
        return;

    tool_table_t *table = ctl_table_new ("rm", "agent", "endpoint", "state", NULL);
    for (size_t i = 0; i < survey->rms.n; i++) {
        const survey_rm_t *rm = &survey->rms.items[i];
        tool_table_add (table, rm->entry.rm);
        tool_table_add (table, rm->entry.agent);
        tool_table_add (table, rm->entry.endpoint);
        tool_table_add (table, rm->state);
    }
    putchar ('\n');
    ctl_table_print (&table);

    for (size_t i = 0; i < survey->rms.n; i++)
        s_print_notes (&survey->rms.items[i]);
}

/* --- keyrings --------------------------------------------------------------------------- */

static void s_note (json_t *keyrings, const char *who, uint64_t digest)
{
    json_object_set_new (keyrings, who, json_integer ((json_int_t) digest));
}

/* Adds the digest of each daemon's keyring to `keyrings`, or prints the daemon's refusal. */
static void s_note_daemons (json_t *keyrings, survey_daemons_t daemons)
{
    for (size_t i = 0; i < daemons.n; i++) {
        const survey_daemon_t *daemon = &daemons.items[i];
        if (daemon->reply == REPLY_VALID)
            s_note (keyrings, daemon->subject, survey_keys (daemon).digest);
        else if (daemon->reply == REPLY_REFUSAL)
            tool_print (stderr, "txctl: %s cannot be asked: %s\n", daemon->subject, daemon->error);
    }
}

static void s_note_own (json_t *keyrings)
{
    errinfo_t error;
    net_t *net = net_new (NULL);
    if (net && net_use_client_key (net, NULL, NULL, &error) == TXC_OK && net_keyring (net, NULL))
        s_note (keyrings, "this txctl", net_keyring (net, NULL));
    net_destroy (&net);
}

/* Returns how many daemons have the keyring with this digest. */
static size_t s_count (json_t *keyrings, const json_t *digest)
{
    size_t n = 0;
    const char *who;
    json_t *other;
    json_object_foreach (keyrings, who, other)
    {
        if (json_equal (digest, other))
            n++;
    }
    return n;
}

/* Warns of each daemon whose keyring differs from the one that most daemons have. */
static void s_compare_keyrings (const survey_t *survey)
{
    if (survey->first.replica->keyring.use != KEYS_KEYRING)
        return;

    json_t *keyrings = json_object(), *digest, *usual = NULL;
    const char *who;
    if (survey->replicas.n == 0)
        s_note (keyrings, "the coordinator", survey->first.replica->keyring.digest);
    s_note_daemons (keyrings, survey->replicas);
    s_note_daemons (keyrings, survey->agents);
    s_note_own (keyrings);

    json_object_foreach (keyrings, who, digest)
    {
        if (s_count (keyrings, digest) > s_count (keyrings, usual))
            usual = digest;
    }

    json_object_foreach (keyrings, who, digest)
    {
        if (!json_equal (digest, usual))
            tool_print (stderr, "txctl: %s has another keyring\n", who);
    }

    if (s_count (keyrings, usual) < json_object_size (keyrings))
        fputs ("txctl: take the remaining steps of txctl apply, or reload all daemons with one keyring\n",
               stderr);
    json_decref (keyrings);
}

/* --- the whole ------------------------------------------------------------------------- */

/* Returns why a replica refuses to tell its state, if no other one says that it leads; otherwise NULL. */
static const char *s_refusal (const survey_t *survey)
{
    for (size_t i = 0; !survey_leader (survey) && i < survey->replicas.n; i++)
        if (survey->replicas.items[i].reply == REPLY_REFUSAL)
            return survey->replicas.items[i].error;
    return NULL;
}

static void s_add_replica (tool_table_t *table, const survey_t *survey, const survey_daemon_t *daemon)
{
    ctl_table_add_count (table, daemon->number);
    tool_table_add (table, daemon->endpoint);
    tool_table_add (table, survey_replica_state (daemon));

    const status_replica_t *status = daemon->replica;
    if (!status) {
        for (int i = 0; i < 4; i++)
            tool_table_add (table, "");
        return;
    }

    tool_table_addf (table, "%" PRIu64 ".%" PRIu64, status->epoch.round, status->epoch.replica);
    ctl_table_add_count (table, status->applied_slot);
    ctl_table_add_count (table, survey_replica_lag (survey, status));
    tool_table_add (table, status->version);
}

static void s_print_details (const survey_t *survey, const json_t *answer)
{
    if (survey->replicas.n > 0) {
        tool_table_t *table =
            ctl_table_new ("replica", "endpoint", "state", "epoch", "slot", "lag", "version", NULL);
        for (size_t i = 0; i < survey->replicas.n; i++)
            s_add_replica (table, survey, &survey->replicas.items[i]);
        putchar ('\n');
        ctl_table_print (&table);
    }

    s_print_rms (survey);
    putchar ('\n');
    s_print_members (answer, "");
}

static void s_ask_others (survey_t *survey, const cluster_t *cluster)
{
    const status_replica_t *first = survey->first.replica;
    const char *key = getenv ("TXCOORD_KEY");
    if (first->keyring.use == KEYS_KEYRING && !(key && *key)) { /* The others would not answer. */
        fputs ("txctl: this shows one daemon: to ask the others, set TXCOORD_KEY to your key\n", stderr);
        return;
    }

    if (first->members.n > 1)
        survey_ask_replicas (survey, cluster_others_ms (cluster));
    const char *refusal = s_refusal (survey);
    if (refusal)
        tool_print (stderr, "txctl: replicas refuse to tell their state: %s\n", refusal);
    survey_ask_agents (survey, cluster, SURVEY_HEARD, cluster_others_ms (cluster));
    s_compare_keyrings (survey);
}

ctl_status_t ctl_status_show (const ctl_options_t *options)
{
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    survey_t *survey = survey_new (&cluster, &error);
    if (!survey)
        return ctl_health_unseen (options, &error);

    if (survey->first.replica)
        s_ask_others (survey, &cluster);
    else
        survey_ask_agents (survey, &cluster, SURVEY_HEARD, cluster_others_ms (&cluster));

    health_findings_t findings = health_judge (survey);
    json_t *answer = region_keep_json (options->region, survey_to_json (survey));
    ctl_health_add_json (&findings, answer);

    if (options->json)
        ctl_print_json (answer);
    else
        ctl_health_print (survey, &findings, options->verbose);
    if (options->verbose && !options->json)
        s_print_details (survey, answer);
    return s_refusal (survey) ? CTL_REFUSED : ctl_health_status (findings.list);
}
