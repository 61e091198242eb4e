/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_lost.c - lost: the commits that a database lacks after a failover or a restore, and the commits that
 * the coordinator's log lacks. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "os/system.h"
#include "txctl/ctl.h"
#include "admin/admin.h"

/* --- asking -------------------------------------------------------------------- */

/* Sets *endpoint to the endpoint of the agent that the leader has chosen.  The caller frees it.  Adds to
 * `unnamed` the damage after which this database may lack commits that nobody can name. */
static ctl_status_t s_find_agent (const ctl_options_t *options, const char *rm, char **endpoint,
                                  json_t *unnamed)
{
    json_t *answer, *request = json_pack ("{s:s}", "command", "agents");
    ctl_status_t status = ctl_ask (options, request, &answer);
    json_decref (request);
    if (status != CTL_OK)
        return status;
    size_t index;
    json_t *damage;
    json_array_foreach (admin_list (answer, "damage"), index, damage)
    {
        const char *kind = admin_text (damage, "kind");
        if (strcmp (kind, "old_log") == 0 || strcmp (kind, "new_group") == 0)
            json_array_append (unnamed, damage);
    }
    const char *found = admin_text (cluster_find_rm (answer, rm), "endpoint");
    if (*found)
        *endpoint = mem_strdup (found);
    else {
        fprintf (stderr, "txctl: no agent serves the resource manager %s: see txctl status\n", rm);
        status = CTL_REFUSED;
    }
    json_decref (answer);
    return status;
}

/* Says at once how many entries are deleted, because the next comparison with the log can fail. */
static ctl_status_t s_repair (const ctl_options_t *agent, const char *rm, long long *deleted)
{
    char who[160];
    ctl_operator (who, sizeof who);
    json_t *answer,
        *request = json_pack ("{s:s, s:s, s:s}", "command", "repaired", "rm", rm, "operator", who);
    ctl_status_t status = ctl_ask (agent, request, &answer);
    *deleted = admin_int (answer, "deleted");
    if (status == CTL_OK && !agent->json)
        printf ("deleted %lld %s from the list of %s\n", *deleted, *deleted == 1 ? "entry" : "entries", rm);
    json_decref (request);
    json_decref (answer);
    return status;
}

/* Asks until the agent has swept the database and read its markers anew, or until that takes too long. */
static ctl_status_t s_look (const ctl_options_t *agent, const char *rm, json_t **answer)
{
    const cluster_t cluster = ctl_cluster (agent);
    uint64_t since_ms = clock_ms();
    while (true) {
        json_t *request = json_pack ("{s:s, s:s, s:I}", "command", "lost", "rm", rm, "within_ms",
                                     (json_int_t) (clock_ms() - since_ms));
        ctl_status_t status = ctl_ask (agent, request, answer);
        json_decref (request);
        if (status != CTL_OK || !admin_bool (*answer, "looking") || !cluster_wait (&cluster, since_ms))
            return status;
        json_decref (*answer);
    }
}

/* --- the other resource managers ----------------------------------------------- */

/* Returns the set of the gtrids that are certainly lost, as the keys of an object. */
static json_t *s_certainly_lost (const json_t *answer)
{
    json_t *set = json_object(), *one;
    size_t index;
    json_array_foreach (admin_list (answer, "lost"), index, one)
    {
        if (!admin_bool (one, "unsure"))
            json_object_set_new (set, admin_text (one, "gtrid"), json_true());
    }
    return set;
}

/* Returns the answer of the agent of rm, an element of the leader's "rms", or NULL. */
static json_t *s_look_at_other (const ctl_options_t *options, const json_t *rm)
{
    if (!admin_bool (rm, "up"))
        return NULL;
    ctl_options_t agent = *options;
    agent.endpoints = mem_strdup (admin_text (rm, "endpoint"));
    json_t *answer = NULL;
    s_look (&agent, admin_text (rm, "rm"), &answer);
    free (agent.endpoints);
    return answer;
}

/* Returns how many gtrids of the set are also on the list of rm. */
static size_t s_count_shared (const ctl_options_t *options, const json_t *rm, json_t *set)
{
    json_t *answer = s_look_at_other (options, rm), *value; /* without an answer, the list is empty */
    json_t *theirs = s_certainly_lost (answer);
    const char *gtrid;
    size_t n = 0;
    json_object_foreach (set, gtrid, value)
    {
        n += json_object_get (theirs, gtrid) != NULL;
    }
    json_decref (theirs);
    json_decref (answer);
    return n;
}

/* Says whether the other parts of the lost transactions are lost too.  The log does not tell where a
 * transaction had branches, so only the lists of all other resource managers prove that no part is left. */
static void s_print_other_parts (const ctl_options_t *options, const json_t *answer)
{
    errinfo_t error;
    const cluster_t cluster = ctl_cluster (options);
    json_t *leader = options->agent ? NULL : cluster_ask (&cluster, "agents", NULL, &error);
    json_t *set = s_certainly_lost (answer), *rm;
    size_t index, n_others = 0, n_equal = 0;
    json_array_foreach (admin_list (leader, "rms"), index, rm)
    {
        if (strcmp (admin_text (rm, "rm"), admin_text (answer, "rm")) == 0)
            continue;
        size_t n = s_count_shared (options, rm, set);
        if (n > 0)
            printf ("%zu of them %s also lost in %s\n", n, n == 1 ? "is" : "are", admin_text (rm, "rm"));
        n_others++;
        n_equal += (long long) n == admin_int (answer, "n_lost");
    }
    if (n_others > 0 && n_equal == n_others)
        puts ("they are lost everywhere, as after a restore of all databases to one point: no transaction is "
              "mixed");
    else if ((long long) json_object_size (set) < admin_int (answer, "n_lost"))
        puts ("the list is too long to compare, so it is not known whether their other parts are lost too");
    else
        puts ("their other parts are still committed, except in databases that have lost them too");
    json_decref (set);
    json_decref (leader);
}

static void s_print_restore_of (const json_t *answer)
{
    printf ("%s was restored to the point of %s, at %s\n", admin_text (answer, "rm"),
            cluster_restored_point (answer), admin_text (json_object_get (answer, "restore"), "time"));
}

/* The commits after a point can be very many, or forgotten.  So the notes of the restore are compared, and
 * not the lists. */
static void s_print_restore (const ctl_options_t *options, const json_t *answer)
{
    errinfo_t error;
    const cluster_t cluster = ctl_cluster (options);
    json_t *leader = options->agent ? NULL : cluster_ask (&cluster, "agents", NULL, &error), *rm;
    bool is_everywhere = leader != NULL;
    s_print_restore_of (answer);
    size_t index;
    json_array_foreach (admin_list (leader, "rms"), index, rm)
    {
        if (strcmp (admin_text (rm, "rm"), admin_text (answer, "rm")) == 0)
            continue;
        json_t *other = s_look_at_other (options, rm);
        is_everywhere &= strcmp (cluster_restored_point (other), cluster_restored_point (answer)) == 0;
        if (*cluster_restored_point (other))
            s_print_restore_of (other);
        else
            printf ("%s shows no restore: it has its parts of the later commits, unless you have already "
                    "marked its restore as repaired\n",
                    admin_text (rm, "rm"));
        json_decref (other);
    }
    printf ("the commits after the point are lost%s; --json lists those that the log still knows (%lld)\n",
            is_everywhere ? " everywhere" : " here",
            admin_int (answer, "n_lost") + admin_int (answer, "n_unsure"));
    if (is_everywhere)
        puts ("no transaction is mixed, unless applications ran between these restores, or a database has "
              "failed "
              "over since");
    json_decref (leader);
}

/* --- the answer ---------------------------------------------------------------- */

/* Returns why more commits may be lost than the agent lists, or NULL if the list is complete. */
static const char *s_why_incomplete (const json_t *answer)
{
    if (cluster_has_rm_state (answer, RM_STATE_REJECTED))
        return "the database rejects the coordinator's log, so it is not compared with the log before txctl "
               "accept-log";
    if (!admin_bool (answer, "served"))
        return "the agent does not serve the database now";
    if (admin_bool (answer, "looking"))
        return "the agent has not finished comparing the database with the log; try again";
    if (admin_bool (answer, "truncated"))
        return "the database has more markers than the agent reads at once; repair these first";
    if (admin_bool (answer, "gap"))
        return "the database was restored from a copy that is older than the log's history "
               "(transaction/keep); "
               "compare the databases";
    if (*cluster_restored_point (answer))
        return "the database was restored to a point, and one-phase commits after it are never listed";
    const json_t *damage = json_array_get (admin_list (answer, "damage"), 0);
    return damage ? admin_text (damage, "text") : NULL;
}

static void s_add_lines (json_t *lines, const json_t *list, const char *what)
{
    size_t index;
    json_t *one;
    json_array_foreach (list, index, one)
    {
        json_array_append_new (lines, json_pack ("{s:s, s:s, s:s}", "gtrid", admin_text (one, "gtrid"),
                                                 "token", admin_text (one, "token"), "is",
                                                 admin_bool (one, "unsure") ? "perhaps lost" : what));
    }
}

static long long s_count (const json_t *answer)
{
    return admin_int (answer, "n_lost") + admin_int (answer, "n_unsure") + admin_int (answer, "n_unlogged");
}

static void s_print_table (const json_t *answer)
{
    static const ctl_column_t columns[] = {{"gtrid", "gtrid"}, {"token", "token"}, {"is", "is"}};
    json_t *lines = json_array();
    s_add_lines (lines, admin_list (answer, "lost"), "lost");
    s_add_lines (lines, admin_list (answer, "unlogged"), "committed here, but not in the log");
    if (json_array_size (lines) > 0)
        ctl_print_list (lines, columns, sizeof columns / sizeof *columns);
    long long left_out = s_count (answer) - (long long) json_array_size (lines);
    if (left_out > 0)
        printf ("the list is full: %lld more will be shown when these are repaired\n", left_out);
    json_decref (lines);
}

/* The marker of a commit without an outcome is the only proof that its other branches must commit, too.  So
 * it must stay while one of them is prepared.  Prints how to end such a transaction, and returns true if
 * there is one. */
static bool s_advise_resolve (const ctl_options_t *options, const json_t *answer, FILE *out)
{
    const json_t *unlogged = admin_list (answer, "unlogged");
    if (options->agent || json_array_size (unlogged) == 0)
        return false;
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    json_t *found = json_object(), *waiting = json_object(), *one;
    cluster_add_branches (&cluster, CLUSTER_IN_DOUBT, NULL, 0, found, &error);
    size_t index;
    json_array_foreach (admin_list (found, "branches"), index, one)
    {
        json_object_set_new (waiting, admin_text (one, "gtrid"), json_true());
    }
    bool has_any = false;
    json_array_foreach (unlogged, index, one)
    {
        if (!json_object_get (waiting, admin_text (one, "gtrid")))
            continue;
        if (!has_any)
            fputs ("some of these commits still have prepared branches, so end them first:\n", out);
        has_any = true;
        ctl_print_command (out, "txctl resolve %s", admin_text (one, "gtrid"));
    }
    json_decref (waiting);
    json_decref (found);
    return has_any;
}

static void s_print_lists (const ctl_options_t *options, const json_t *answer)
{
    s_print_table (answer);
    long long n_lost = admin_int (answer, "n_lost");
    const char *why = s_why_incomplete (answer), *last_error = admin_text (answer, "last_error");
    const char *rm = admin_text (answer, "rm");
    long long n_unsure = admin_int (answer, "n_unsure");
    if (n_lost == 0 && (why || n_unsure > 0))
        printf ("it is not known how many committed transactions are lost in %s", rm);
    else
        printf ("%lld committed %s lost in %s", n_lost, n_lost == 1 ? "transaction is" : "transactions are",
                rm);
    if (n_unsure > 0)
        printf (n_lost > 0 ? ", and %lld more may be lost" : ": %lld may be lost", n_unsure);
    putchar ('\n');
    if (n_lost > 0)
        s_print_other_parts (options, answer);
    if (admin_int (answer, "n_unsure") > 0)
        puts ("the database may have the commits that are perhaps lost: they are older than its tables of "
              "txcoord, or than a txctl accept-log. Check the data before you enter them again");
    if (admin_int (answer, "n_unlogged") > 0)
        printf (
            "%lld transactions are committed there, but the coordinator's log has no outcome for them: check "
            "their other databases\n",
            admin_int (answer, "n_unlogged"));
    if (why)
        printf ("more transactions may be lost: %s\n", why);
    if (why && *last_error)
        printf ("the agent says: %s\n", last_error);
}

static void s_print (const ctl_options_t *options, const json_t *answer)
{
    bool is_restored = *cluster_restored_point (answer) != '\0';
    if (is_restored && admin_int (answer, "n_unlogged") == 0)
        s_print_restore (options, answer);
    else
        s_print_lists (options, answer);
    if (options->agent || s_advise_resolve (options, answer, stdout) ||
        !cluster_has_rm_state (answer, RM_STATE_ACCEPTED))
        return;
    if (s_count (answer) > 0 || admin_bool (answer, "gap") || is_restored) {
        puts (is_restored ? "if the databases agree, and you need this list no longer:"
                          : "when the databases agree again:");
        ctl_print_command (stdout, "txctl lost %s repaired", admin_text (answer, "rm"));
    }
}

static ctl_status_t s_tell (const ctl_options_t *options, const json_t *answer)
{
    bool has_markers = admin_bool (answer, "markers");
    if (options->json)
        ctl_print_json (answer);
    else if (has_markers)
        s_print (options, answer);
    if (has_markers)
        return s_count (answer) > 0 || s_why_incomplete (answer) ? CTL_FOUND : CTL_OK;
    fprintf (stderr,
             "txctl: %s has no commit markers, so txcoord cannot tell which commits it lacks: compare the "
             "databases\n",
             admin_text (answer, "rm"));
    return CTL_REFUSED;
}

/* The agent deletes the list that it has read last, which can be seconds old.  So it must read a new one,
 * also with --yes.  More commits can be lost while the operator repairs an earlier list, and therefore the
 * question has the present number. */
static ctl_status_t s_confirm (const ctl_options_t *options, const ctl_options_t *agent, const char *rm)
{
    char question[256];
    json_t *answer = NULL;
    ctl_status_t status = s_look (agent, rm, &answer);
    snprintf (
        question, sizeof question,
        "This clears the list of txctl lost (entries: %lld), and changes none of your data. Only do this "
        "when each missing part was entered again, or the other parts were undone or are lost too.",
        s_count (answer));
    if (status == CTL_OK && s_advise_resolve (options, answer, stderr))
        status = CTL_REFUSED;
    json_decref (answer);
    if (status != CTL_OK)
        return status;
    return ctl_confirm (agent, question) ? CTL_OK : CTL_USAGE;
}

ctl_status_t ctl_lost (const ctl_options_t *options, int n, char **words)
{
    bool repaired = n == 2;
    if (repaired && strcmp (words[1], "repaired") != 0) {
        fputs ("txctl: usage: lost RM [repaired]\n", stderr);
        return CTL_USAGE;
    }
    long long deleted = 0;
    ctl_options_t agent = *options;
    char *endpoint = NULL;
    json_t *answer = NULL, *unnamed = json_array();
    ctl_status_t status = options->agent ? CTL_OK : s_find_agent (options, words[0], &endpoint, unnamed);
    if (endpoint)
        agent.endpoints = endpoint;
    if (status == CTL_OK && repaired)
        status = s_confirm (options, &agent, words[0]);
    if (status == CTL_OK && repaired)
        status = s_repair (&agent, words[0], &deleted);
    if (status == CTL_OK)
        status = s_look (&agent, words[0], &answer);
    if (status == CTL_OK && repaired)
        json_object_set_new (answer, "deleted", json_integer (deleted));
    if (status == CTL_OK) {
        if (!repaired) /* A repair has succeeded even if other damage is open. */
            json_object_set (answer, "damage", unnamed);
        status = s_tell (options, answer);
    }
    json_decref (unnamed);
    json_decref (answer);
    free (endpoint);
    return status;
}
