/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cluster_ending.c - finds the ending that keeps the branches of one transaction together.
 *
 * The prepared branches are listed before the markers are read.  So a branch that commits meanwhile is seen
 * at least once.
 */
#include "config.h"

#include "admin/cluster.h"

#include <stdio.h>
#include <string.h>

#include "admin/admin.h"

/* Databases about which the report is incomplete.  "": there is none. */
typedef struct gaps {
    const char *unlisted; /* This database may have a prepared branch. */
    const char *unread;   /* This database may have a committed branch. */
} gaps_t;

/* --- looking ------------------------------------------------------------------------------------- */

static json_t *s_find (const json_t *branches, const char *rm, const char *token)
{
    size_t index;
    json_t *branch;
    json_array_foreach (branches, index, branch)
    {
        if (strcmp (admin_text (branch, "rm"), rm) == 0 && strcmp (admin_text (branch, "token"), token) == 0)
            return branch;
    }
    return NULL;
}

static void s_add (json_t *branches, const json_t *at, const char *token, const char *state)
{
    json_t *branch = s_find (branches, admin_text (at, "rm"), token);
    if (branch)
        json_object_set_new (branch, "state", json_string (state));
    else
        json_array_append_new (branches,
                               json_pack ("{s:s, s:s, s:s, s:s}", "rm", admin_text (at, "rm"), "token", token,
                                          "state", state, "endpoint", admin_text (at, "endpoint")));
}

static const char *s_state_of (const json_t *branch)
{
    const char *phase = admin_text (branch, "phase");
    if (strcmp (phase, "active") == 0)
        return "open";
    if (strcmp (phase, "in-doubt") == 0)
        return "prepared";
    return phase;
}

static void s_add_unfinished (json_t *branches, const json_t *found)
{
    size_t index;
    json_t *branch;
    json_array_foreach (admin_list (found, "branches"), index, branch)
    {
        s_add (branches, branch, admin_text (branch, "token"), s_state_of (branch));
    }
    json_array_foreach (admin_list (found, "foreign"), index, branch)
    {
        s_add (branches, branch, admin_text (branch, "token"), "prepared");
        json_object_set_new (s_find (branches, admin_text (branch, "rm"), admin_text (branch, "token")),
                             "is_stray", json_true());
    }
}

static void s_add_committed (const cluster_t *self, json_t *branches, const json_t *rm, const char *gtrid,
                             gaps_t *gaps)
{
    if (!*admin_text (rm, "endpoint") || admin_int (rm, "silent_ms") > 0) {
        gaps->unlisted = gaps->unread = admin_text (rm, "rm");
        return;
    }
    errinfo_t error;
    json_t *request =
        json_pack ("{s:s, s:s, s:s}", "command", "committed", "gtrid", gtrid, "rm", admin_text (rm, "rm"));
    json_t *answer = admin_ask (admin_text (rm, "endpoint"), request, self->timeout_ms, &error), *token;
    size_t index;
    json_array_foreach (admin_list (answer, "tokens"), index, token)
    {
        if (json_is_string (token))
            s_add (branches, rm, json_string_value (token), "committed");
    }
    if (!answer)
        gaps->unlisted = admin_text (rm, "rm");
    if (!admin_bool (answer, "complete"))
        gaps->unread = admin_text (rm, "rm");
    json_decref (answer);
    json_decref (request);
}

/* --- judging ------------------------------------------------------------------------------------- */

/* Returns the first branch in this state, or NULL. */
static const json_t *s_branch_in_state (const json_t *report, const char *state)
{
    size_t index;
    json_t *branch;
    json_array_foreach (admin_list (report, "branches"), index, branch)
    {
        if (strcmp (admin_text (branch, "state"), state) == 0)
            return branch;
    }
    return NULL;
}

/* A transaction has one branch in each database.  Another one is left over from an agent that was lost. */
static const char *s_rm_with_two_branches (const json_t *branches)
{
    for (size_t i = 0; i < json_array_size (branches); i++)
        for (size_t k = 0; k < i; k++)
            if (json_equal (json_object_get (json_array_get (branches, i), "rm"),
                            json_object_get (json_array_get (branches, k), "rm")))
                return admin_text (json_array_get (branches, i), "rm");
    return NULL;
}

static void s_conclude (json_t *report, const char *ending, json_t *why)
{
    json_object_set_new (report, "ending", json_string (ending));
    json_object_set_new (report, "why", why);
}

/* The commit must list every branch, because one that it does not list is rolled back. */
static void s_judge_committed (json_t *report, const char *committed, const char *unlisted)
{
    const json_t *open = s_branch_in_state (report, "open");
    if (!open)
        open = s_branch_in_state (report, "preparing");
    const char *twice = s_rm_with_two_branches (admin_list (report, "branches"));
    if (open)
        s_conclude (report, "",
                    json_sprintf ("%s has committed, but the branch in %s is not even prepared", committed,
                                  admin_text (open, "rm")));
    else if (*unlisted)
        s_conclude (report, "",
                    json_sprintf ("%s has committed, but %s cannot be asked, and may have a prepared branch. "
                                  "Start it and its agent, and repeat this command",
                                  committed, unlisted));
    else if (twice)
        s_conclude (report, "",
                    json_sprintf (
                        "%s has committed, but %s has two branches, and only one belongs to the transaction",
                        committed, twice));
    else
        s_conclude (report, "commit", json_sprintf ("%s has committed", committed));
}

static const char *s_doubt (long long meaning)
{
    switch (meaning) {
    case TXC_PENDING:
        return "its participants decide, and may have decided to commit";
    case TXC_ELOGLOSS:
        return "the log is an older copy. If a database with a prepared branch was restored, too, the others "
               "may have committed, and deleted their markers";
    case TXC_EFOREIGN:
        return "it belongs to another cluster, which may have decided to commit, and may have more databases";
    default:
        return "the log may have forgotten its commit";
    }
}

/* No database shows a commit, and the log has no outcome.  meaning: the code of replica_unrecorded.
 * unseen: a database that could not be asked, or "".
 */
static void s_judge_unrecorded (json_t *report, long long meaning, const char *unseen)
{
    const json_t *open = s_branch_in_state (report, "open");
    if (open)
        s_conclude (report, "rollback",
                    json_sprintf ("the branch in %s is not prepared", admin_text (open, "rm")));
    else if (meaning == TXC_ENOTREADY && *unseen)
        s_conclude (report, "", json_sprintf ("%s cannot be asked, and may have committed", unseen));
    else if (meaning == TXC_ENOTREADY || meaning == TXC_ROLLED_BACK)
        s_conclude (report, "rollback", json_string ("no commit is recorded, and no database shows one"));
    else
        s_conclude (report, "", json_sprintf ("no database shows a commit, but %s", s_doubt (meaning)));
}

static void s_judge (json_t *report, const gaps_t *gaps)
{
    const char *decision = admin_text (json_object_get (report, "transaction"), "decision");
    const char *committed = admin_text (s_branch_in_state (report, "committed"), "rm");
    const char *ending = admin_text (s_branch_in_state (report, "ending"), "rm");
    long long meaning = admin_int (report, "unrecorded");
    if (*committed && strcmp (decision, "rollback") == 0)
        s_conclude (
            report, "",
            json_sprintf ("the coordinator has decided to roll back, but %s has committed", committed));
    else if (*decision)
        s_conclude (report, decision, json_sprintf ("the coordinator has decided: %s", decision));
    else if (meaning == TXC_UNKNOWN)
        s_conclude (report, "",
                    json_string ("its last resource was asked to commit, and has not answered yet"));
    else if (*ending) /* This can be a commit in one phase. */
        s_conclude (report, "",
                    json_sprintf ("the branch in %s is just ending. Repeat this command", ending));
    else if (*committed)
        s_judge_committed (report, committed, gaps->unlisted);
    else
        s_judge_unrecorded (report, meaning, gaps->unread);
}

json_t *cluster_find_ending (const cluster_t *self, const char *gtrid, errinfo_t *error)
{
    json_t *found = json_object(), *branches = json_array(), *rm;
    bool has_list = cluster_add_branches (self, CLUSTER_EVERY, gtrid, 0, found, error) == TXC_OK;
    json_t *known = has_list ? cluster_ask (self, "agents", NULL, error) : NULL;
    s_add_unfinished (branches, found);
    const char *unserved = admin_text (json_array_get (admin_list (found, "unserved"), 0), "rm");
    if (!*unserved)
        unserved = admin_text (json_array_get (admin_list (found, "silent"), 0), "agent");
    bool is_questioned = false;
    gaps_t gaps = {.unlisted = unserved, .unread = unserved};
    size_t index;
    json_array_foreach (admin_list (known, "rms"), index, rm)
    {
        s_add_committed (self, branches, rm, gtrid, &gaps);
        is_questioned |= strcmp (admin_text (rm, "unexplained"), gtrid) == 0;
    }

    /* The leader is asked last, because it may decide, and have the markers deleted, while the databases are
     * asked. */
    json_t *report = known ? cluster_ask (self, "outcome", gtrid, error) : NULL;
    if (report) {
        json_object_set (report, "branches", branches);
        json_object_set_new (report, "is_questioned", json_boolean (is_questioned));
        s_judge (report, &gaps);
    }
    json_decref (branches);
    json_decref (known);
    json_decref (found);
    return report;
}
