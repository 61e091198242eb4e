/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_status.c - status: of an agent, of a coordinator, of the whole group. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "net/net.h"
#include "txctl/ctl.h"
#include "admin/admin.h"

/* --- one daemon ------------------------------------------------------------------- */

/* The members of an object that are plain values, one a line; those of objects in it behind "name.". */
static void s_print_members (const json_t *object, const char *prefix)
{
    const char *key;
    json_t *value;
    json_object_foreach ((json_t *) (uintptr_t) object, key, value)
    {
        char name[64];
        snprintf (name, sizeof name, "%s%s%s", prefix, *prefix ? "." : "", key);
        if (json_is_string (value))
            printf ("%-28s %s\n", name, json_string_value (value));
        else if (json_is_integer (value))
            printf ("%-28s %lld\n", name, json_integer_value (value));
        else if (json_is_null (value))
            printf ("%-28s none\n", name);
        else if (json_is_boolean (value) && (*prefix || strcmp (key, "ok") != 0))
            printf ("%-28s %s\n", name, json_is_true (value) ? "yes" : "no");
        else if (json_is_object (value) && !*prefix)
            s_print_members (value, key);
    }
}

/* --- resource managers ------------------------------------------------------------ */

/* Prints the facts about a resource manager that are neither problems nor in its line of the table. */
static void s_print_notes (const json_t *rm)
{
    const char *name = admin_text (rm, "rm");
    size_t index;
    json_t *agent, *warning;
    json_array_foreach (admin_list (rm, "warnings"), index, warning)
    {
        printf ("%s: %s: %s: %s (see txctl doctor)\n", name, admin_text (warning, "result"),
                admin_text (warning, "text"), admin_text (warning, "consequence"));
    }
    json_array_foreach (admin_list (rm, "standby"), index, agent)
    {
        if (!admin_bool (agent, "misconfigured"))
            printf ("%s has the standby agent %s at %s\n", name, admin_text (agent, "agent"),
                    admin_text (agent, "endpoint"));
    }
}

static void s_print_rms (const json_t *answer)
{
    static const ctl_column_t columns[] = {
        {"rm", "rm"}, {"agent", "agent"}, {"endpoint", "endpoint"}, {"state", "state"}};
    const json_t *rms = admin_list (answer, "rms");
    size_t index;
    json_t *one;
    if (json_array_size (rms) > 0) {
        putchar ('\n');
        ctl_print_list (rms, columns, sizeof columns / sizeof *columns);
    }
    json_array_foreach (rms, index, one)
    {
        s_print_notes (one);
    }
}

/* --- keyrings --------------------------------------------------------------------------- */

/* Adds the digest of a daemon's keyring to `keyrings`, under the name `who`.  Without a digest, prints the
 * error. */
static void s_note (json_t *keyrings, const char *who, const json_t *answer, const char *error)
{
    if (*admin_text (answer, "keyring"))
        json_object_set (keyrings, who, json_object_get (answer, "keyring"));
    else if (*error)
        fprintf (stderr, "txctl: %s cannot be asked: %s\n", who, error);
}

static void s_note_replicas (json_t *keyrings, const json_t *status)
{
    char who[32];
    size_t index;
    json_t *replica;
    json_array_foreach (admin_list (status, "replicas"), index, replica)
    {
        snprintf (who, sizeof who, "replica %lld", admin_int (replica, "replica"));
        s_note (keyrings, who, replica, admin_text (replica, "error"));
    }
    if (!admin_list (status, "replicas"))
        s_note (keyrings, "the coordinator", status, "");
}

static void s_note_agents (json_t *keyrings, const json_t *rms)
{
    char who[AGENT_NAME_MAX + 8];
    json_t *rm;
    size_t index;
    json_array_foreach (rms, index, rm)
    {
        snprintf (who, sizeof who, "agent %s", admin_text (rm, "agent"));
        s_note (keyrings, who, rm, admin_text (rm, "refusal"));
    }
}

static void s_note_own (json_t *keyrings)
{
    errinfo_t error;
    net_t *net = net_new (NULL);
    if (net && net_use_client_key (net, NULL, NULL, &error) == TXC_OK && net_keyring (net, NULL))
        json_object_set_new (keyrings, "this txctl", json_sprintf ("%016" PRIx64, net_keyring (net, NULL)));
    net_destroy (&net);
}

static size_t s_count (json_t *keyrings, const json_t *digest)
{
    size_t n = 0;
    const char *who;
    json_t *other;
    json_object_foreach (keyrings, who, other) n += json_equal (digest, other) != 0;
    return n;
}

/* Names those whose keyring is not the one that most have. */
static void s_compare_keyrings (const json_t *status)
{
    if (strncmp (admin_text (status, "keyring"), "none", 4) == 0)
        return;
    json_t *keyrings = json_object(), *digest, *usual = NULL;
    const char *who;
    s_note_replicas (keyrings, status);
    s_note_agents (keyrings, admin_list (status, "rms"));
    s_note_own (keyrings);
    json_object_foreach (keyrings, who, digest)
    {
        if (s_count (keyrings, digest) > s_count (keyrings, usual))
            usual = digest;
    }
    json_object_foreach (keyrings, who, digest)
    {
        if (!json_equal (digest, usual))
            fprintf (stderr, "txctl: %s has another keyring\n", who);
    }
    if (s_count (keyrings, usual) < json_object_size (keyrings))
        fputs ("txctl: copy the same keyring to every machine, and reload the daemons\n", stderr);
    json_decref (keyrings);
}

/* --- the whole ------------------------------------------------------------------------- */

/* Returns why a replica refuses to tell its state, if no other one says that it leads; otherwise NULL. */
static const char *s_refusal (const json_t *replicas)
{
    size_t index;
    json_t *replica;
    const char *refusal = NULL;
    json_array_foreach (replicas, index, replica)
    {
        if (admin_bool (replica, "leading"))
            return NULL;
        if (json_object_get (replica, "error"))
            refusal = admin_text (replica, "error");
    }
    return refusal;
}

static void s_print_details (const json_t *answer)
{
    static const ctl_column_t replicas[] = {
        {"replica", "replica"},   {"endpoint", "endpoint"}, {"state", "state"},    {"epoch", "epoch"},
        {"slot", "applied_slot"}, {"lag", "lag"},           {"version", "version"}};
    putchar ('\n');
    s_print_members (answer, "");
    if (json_array_size (admin_list (answer, "replicas")) > 0) {
        putchar ('\n');
        ctl_print_list (admin_list (answer, "replicas"), replicas, sizeof replicas / sizeof *replicas);
    }
    s_print_rms (answer);
}

/* Where keys are used, the other daemons do not answer without one. */
static bool s_may_ask_others (const json_t *answer)
{
    const char *key = getenv ("TXCOORD_KEY");
    return (key && *key) || strncmp (admin_text (answer, "keyring"), "none", 4) == 0;
}

ctl_status_t ctl_status_show (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    json_t *answer, *request = json_pack ("{s:s}", "command", "status");
    ctl_status_t status = ctl_ask (options, request, &answer);
    json_decref (request);
    if (status != CTL_OK)
        return status;
    cluster_t cluster = ctl_cluster (options);
    bool asks_others = s_may_ask_others (answer);
    if (!asks_others)
        fputs ("txctl: this shows one daemon: to ask the others, set TXCOORD_KEY to your key\n", stderr);
    else if (json_array_size (admin_list (answer, "members")) > 1)
        cluster_add_replicas (&cluster, answer);
    const char *refusal = s_refusal (admin_list (answer, "replicas"));
    if (refusal)
        fprintf (stderr, "txctl: replicas refuse to tell their state: %s\n", refusal);
    if (asks_others && !options->agent) {
        cluster_add_warnings (&cluster, answer);
        s_compare_keyrings (answer);
    }
    cluster_explain_rms (answer);
    bool is_healthy = ctl_health_judge (answer);
    if (options->json)
        ctl_print_json (answer);
    else
        ctl_health_print (answer, options->verbose);
    if (options->verbose && !options->json)
        s_print_details (answer);
    status = refusal ? CTL_REFUSED : is_healthy ? CTL_OK : CTL_FOUND;
    json_decref (answer);
    return status;
}
