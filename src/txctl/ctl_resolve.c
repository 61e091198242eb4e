/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_resolve.c - resolve: ends a transaction by hand, in the way that keeps its branches together.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/terminal.h"
#include "txctl/ctl.h"
#include "admin/admin.h"
#include "admin/endpoint.h"

enum { DECISION_MS = 2000 }; /* with --agent: how long to wait for a coordinator that may be gone */

typedef struct resolving {
    const ctl_options_t *options;
    const char *gtrid;
    const char *verdict; /* "commit" or "rollback"; "": not known yet */
    bool is_named;       /* the operator has given the verdict */
    bool is_three_phase;
    json_t *report; /* of cluster_find_ending */
    json_t *done;   /* a sentence for each step that was taken */
} resolving_t;

static bool s_is (const json_t *object, const char *key, const char *text)
{
    return strcmp (admin_text (object, key), text) == 0;
}

static const json_t *s_transaction (const resolving_t *self)
{
    return json_object_get (self->report, "transaction");
}

static bool s_is_decided (const resolving_t *self)
{
    return *admin_text (s_transaction (self), "decision") != '\0';
}

static bool s_commits (const resolving_t *self)
{
    return strcmp (self->verdict, "commit") == 0;
}

/* --- looking ------------------------------------------------------------------------------------- */

/* With --agent, the coordinator may be gone.  Then no ending is known to be safe. */
static ctl_status_t s_look (resolving_t *self)
{
    errinfo_t error;
    cluster_t cluster = ctl_cluster (self->options);
    char *endpoints = NULL;
    if (self->options->agent) {
        cluster.endpoints = endpoints = tool_endpoint_choose (self->options->coordinator, &error);
        cluster.timeout_ms = DECISION_MS;
    }
    json_decref (self->report);
    self->report = cluster.endpoints ? cluster_find_ending (&cluster, self->gtrid, &error) : NULL;
    free (endpoints);
    if (self->report)
        return CTL_OK;
    if (!self->options->agent)
        return ctl_told (error.code, &error);
    self->report = json_pack ("{s:s, s:o}", "ending", "", "why",
                              json_sprintf ("no coordinator could be asked: %s", error.text));
    return CTL_OK;
}

static void s_print_report (const resolving_t *self)
{
    static const ctl_column_t columns[] = {{"rm", "rm"}, {"token", "token"}, {"state", "state"}};
    const json_t *branches = admin_list (self->report, "branches");
    if (!self->options->json && json_array_size (branches) > 0)
        ctl_print_list (branches, columns, sizeof columns / sizeof *columns);
    fflush (stdout);
}

static bool s_is_allowed (const resolving_t *self)
{
    return *self->verdict && (self->options->force || s_is (self->report, "ending", self->verdict));
}

static ctl_status_t s_refuse (const resolving_t *self)
{
    const char *ending = admin_text (self->report, "ending"), *why = admin_text (self->report, "why");
    if (self->options->json)
        ctl_print_json (self->report);
    if (*ending) {
        fprintf (stderr, "txctl: only a %s keeps the branches together, because %s. To end it so:\n", ending,
                 why);
        ctl_print_command (stderr, "txctl resolve %s", self->gtrid);
        fprintf (stderr, "txctl: with --force, a %s is done nevertheless, and the databases will differ\n",
                 self->verdict);
        return CTL_REFUSED;
    }
    fprintf (stderr,
             "txctl: no ending is known to keep the branches together: %s\n"
             "txctl: look for the transaction's rows in the databases, and then %s\n",
             why, self->options->agent ? "repeat the command with --force" : "run one of these:");
    if (!self->options->agent) {
        ctl_print_command (stderr, "txctl resolve %s rollback --force", self->gtrid);
        ctl_print_command (stderr, "txctl resolve %s commit --force", self->gtrid);
    }
    return CTL_REFUSED;
}

/* --- ending -------------------------------------------------------------------------------------- */

static json_t *s_request (const resolving_t *self)
{
    char who[160];
    ctl_operator (who, sizeof who);
    return json_pack ("{s:s, s:s, s:s, s:s}", "command", "resolve", "gtrid", self->gtrid, "verdict",
                      self->verdict, "operator", who);
}

/* Takes the request.  Returns TXC_OK, or the daemon's refusal in *error. */
static int s_send (resolving_t *self, const char *endpoints, json_t *request, errinfo_t *error)
{
    json_t *answer = admin_ask (endpoints, request, self->options->timeout_ms, error);
    json_decref (request);
    if (!answer)
        return error->code;
    json_array_append (self->done, json_object_get (answer, "text"));
    json_decref (answer);
    return TXC_OK;
}

static int s_tell_leader (resolving_t *self, errinfo_t *error)
{
    json_t *request = s_request (self), *branches = json_array(), *branch;
    size_t index;
    json_array_foreach (admin_list (self->report, "branches"), index, branch)
    {
        bool has_committed = s_is (branch, "state", "committed");
        if (has_committed || (s_is (branch, "state", "prepared") && !admin_bool (branch, "is_stray")))
            json_array_append_new (branches, json_pack ("[s, s, b]", admin_text (branch, "rm"),
                                                        admin_text (branch, "token"), has_committed));
    }
    json_object_set_new (request, "branches", branches);

    /* The last vote can arrive after this command has found a rollback safe. */
    bool needs_undecided =
        !s_commits (self) && !s_is_decided (self) && s_is (self->report, "ending", "rollback");
    json_object_set_new (request, "if_undecided", json_boolean (needs_undecided));
    return s_send (self, self->options->endpoints, request, error);
}

/* True if the recorded commit lists its branches, and this one is not among them. */
static bool s_is_left_over (const resolving_t *self, const json_t *branch)
{
    const json_t *listed = admin_list (s_transaction (self), "branches");
    size_t index;
    json_t *one;
    json_array_foreach (listed, index, one)
    {
        if (s_is (one, "rm", admin_text (branch, "rm")) && s_is (one, "token", admin_text (branch, "token")))
            return false;
    }
    return s_is (s_transaction (self), "decision", "commit") && json_array_size (listed) > 0;
}

typedef enum which {
    END_OPEN,   /* only branches that have not voted */
    END_STRAYS, /* only those that no agent serves, because they have another name or cluster */
    END_ALL
} which_t;

static bool s_is_meant (const resolving_t *self, const json_t *branch, which_t which)
{
    if (which == END_STRAYS)
        return admin_bool (branch, "is_stray");
    if (s_is (branch, "state", "open"))
        return !s_commits (self);
    return which == END_ALL && (s_is (branch, "state", "prepared") || s_is (branch, "state", "read-only"));
}

/* A branch that has ended or is ending by itself meanwhile is no failure. */
static ctl_status_t s_end_at_agents (resolving_t *self, which_t which)
{
    ctl_status_t status = CTL_OK;
    size_t index;
    json_t *branch;
    json_array_foreach (admin_list (self->report, "branches"), index, branch)
    {
        if (!s_is_meant (self, branch, which))
            continue;
        json_t *request = s_request (self);
        json_object_set (request, "rm", json_object_get (branch, "rm"));
        json_object_set (request, "token", json_object_get (branch, "token"));
        json_object_set_new (request, "if_open", json_boolean (which == END_OPEN));
        if (s_is_left_over (self, branch))
            json_object_set_new (request, "verdict", json_string ("rollback"));
        errinfo_t error;
        int rc = s_send (self, admin_text (branch, "endpoint"), request, &error);
        if (rc != TXC_OK && rc != TXC_ENOTA && rc != TXC_ESTALE)
            status = ctl_told (rc, &error);
        else if (rc != TXC_OK && s_is (branch, "state", "open"))
            json_array_append_new (
                self->done,
                json_sprintf (
                    "the branch in %s has ended meanwhile. If it was the only one, it may have committed",
                    admin_text (branch, "rm")));
    }
    return status;
}

/* The agents end a decided transaction by themselves, except for branches that they do not serve.  The leader
 * is told only if the operator wants it to stop waiting for the remaining branches. */
static ctl_status_t s_end_decided (resolving_t *self)
{
    bool is_against = !s_is (s_transaction (self), "decision", self->verdict);
    ctl_status_t status = s_end_at_agents (self, is_against || !s_commits (self) ? END_ALL : END_STRAYS);
    if (status != CTL_OK || !admin_bool (self->report, "is_running") ||
        !s_is (s_transaction (self), "decision", "commit"))
        return status;
    errinfo_t error;
    if (self->is_named || json_array_size (self->done) > 0)
        return ctl_told (s_tell_leader (self, &error), &error);
    fputs ("txctl: the branches commit by themselves when their agents and databases run. If one is gone for "
           "good:\n",
           stderr);
    ctl_print_command (stderr, "txctl resolve %s commit", self->gtrid);
    return CTL_FOUND;
}

/* The leader cannot record this commit, so the committed branches may go on questioning its log. */
static ctl_status_t s_commit_unrecorded (resolving_t *self)
{
    ctl_status_t status = s_end_at_agents (self, END_ALL);
    if (status != CTL_OK || json_array_size (self->done) > 0 || !admin_bool (self->report, "is_questioned"))
        return status;
    fputs ("txctl: no branch is prepared any more, and the log cannot record this commit. Compare the "
           "databases, "
           "and then run:\n",
           stderr);
    ctl_print_command (stderr, "txctl accept-log");
    return CTL_FOUND;
}

/* If possible, the leader records the outcome, which no later commit request can then change. */
static ctl_status_t s_end_undecided (resolving_t *self)
{
    errinfo_t error;
    int rc = s_tell_leader (self, &error);
    if (rc == TXC_OK)
        return s_end_at_agents (self, s_commits (self) ? END_STRAYS : END_ALL);
    bool has_answered = rc == TXC_ENOTA || rc == TXC_EPROTO || rc == TXC_ELOGLOSS;
    if (!has_answered)
        return ctl_told (rc, &error);

    /* Somebody else can still decide: the leader, which collects the votes, or the participants. */
    bool can_be_decided = rc == TXC_EPROTO && (!s_commits (self) || admin_bool (self->report, "is_running"));
    can_be_decided |= self->is_three_phase && !s_commits (self);
    if (!can_be_decided && s_commits (self))
        return s_commit_unrecorded (self);
    if (!can_be_decided || self->options->force)
        return s_end_at_agents (self, END_ALL);
    ctl_status_t status = s_end_at_agents (self, END_OPEN);
    return json_array_size (self->done) > 0 ? status : ctl_told (rc, &error);
}

/* An agent cannot keep the leader from deciding otherwise.  So one branch may only follow a decision that
 * includes it. */
static void s_judge_one (resolving_t *self)
{
    const ctl_options_t *options = self->options;
    json_t *branch = json_pack ("{s:s?, s:s?}", "rm", options->rm, "token", options->token);
    const char *why = NULL;
    if (!s_is_decided (self))
        why = "the transaction is not decided yet. Without --agent, this command ends it as a whole";
    else if (s_commits (self) && s_is_left_over (self, branch))
        why = "the recorded commit does not list this branch";
    json_decref (branch);
    if (!why || !*admin_text (self->report, "ending"))
        return;
    json_object_set_new (self->report, "ending", json_string (""));
    json_object_set_new (self->report, "why", json_string (why));
}

/* A branch that has not voted can always be rolled back, whatever is known about the others. */
static ctl_status_t s_end_one (resolving_t *self)
{
    const ctl_options_t *options = self->options;
    s_judge_one (self);
    if (!s_is_allowed (self) && s_commits (self))
        return s_refuse (self);
    json_t *request = s_request (self);
    json_object_set_new (request, "rm", json_string (options->rm ? options->rm : ""));
    json_object_set_new (request, "token", json_string (options->token ? options->token : ""));
    json_object_set_new (request, "if_open", json_boolean (!s_is_allowed (self)));
    errinfo_t error;
    int rc = s_send (self, options->endpoints, request, &error);
    if (rc == TXC_EPROTO && !s_is_allowed (self))
        return s_refuse (self);
    return ctl_told (rc, &error);
}

/* --- the command --------------------------------------------------------------------------------- */

static void s_print_result (const resolving_t *self, ctl_status_t status)
{
    size_t n = json_array_size (self->done);
    if (self->options->json && (n > 0 || status == CTL_OK)) {
        json_object_set (self->report, "done", self->done);
        ctl_print_json (self->report);
        return;
    }
    for (size_t i = 0; i < n; i++)
        puts (json_string_value (json_array_get (self->done, i)));
    if (n == 0 && status == CTL_OK)
        printf ("no branch is left to end: %s\n", admin_text (self->report, "why"));
}

/* The databases are asked again after the operator's answer, which can take minutes. */
static ctl_status_t s_confirm (resolving_t *self)
{
    char question[768];
    if (s_is (self->report, "ending", self->verdict))
        snprintf (question, sizeof question, "This ends %s by a %s, because %s.", self->gtrid, self->verdict,
                  admin_text (self->report, "why"));
    else
        snprintf (question, sizeof question,
                  "This ends %s by a %s, although the databases may then differ: %s.", self->gtrid,
                  self->verdict, admin_text (self->report, "why"));
    if (!ctl_confirm (self->options, question))
        return CTL_USAGE;
    return self->options->yes ? CTL_OK : s_look (self);
}

/* True if the transaction is mixed or a hazard, and nothing is left of it that this command could end. */
static bool s_has_ended_mixed (const resolving_t *self)
{
    size_t index;
    json_t *branch;
    json_array_foreach (admin_list (self->report, "branches"), index, branch)
    {
        if (s_is_meant (self, branch, END_ALL) || s_is_meant (self, branch, END_STRAYS))
            return false;
    }
    if (self->options->agent || admin_bool (self->report, "is_running"))
        return false;
    return s_is (s_transaction (self), "outcome", "mixed") ||
           s_is (s_transaction (self), "outcome", "hazard");
}

static ctl_status_t s_explain_mixed (const resolving_t *self)
{
    if (self->options->json)
        ctl_print_json (self->report);
    fprintf (stderr,
             "txctl: the transaction has ended with the outcome \"%s\", which resolve cannot repair. "
             "Correct the data by hand. This command tells how each branch has ended:\n",
             admin_text (s_transaction (self), "outcome"));
    ctl_print_command (stderr, "txctl show %s", self->gtrid);
    return CTL_FOUND;
}

static ctl_status_t s_resolve (resolving_t *self)
{
    ctl_status_t status = s_look (self);
    if (status != CTL_OK)
        return status;
    if (!self->is_named && *admin_text (self->report, "ending"))
        self->verdict = s_is (self->report, "ending", "commit") ? "commit" : "rollback";
    s_print_report (self);
    if (s_has_ended_mixed (self))
        return s_explain_mixed (self);
    if (!self->options->agent && !s_is_allowed (self))
        return s_refuse (self);
    status = s_confirm (self);
    if (status != CTL_OK)
        return status;
    if (self->options->agent)
        status = s_end_one (self);
    else if (!s_is_allowed (self))
        status = s_refuse (self);
    else
        status = s_is_decided (self) ? s_end_decided (self) : s_end_undecided (self);
    s_print_result (self, status);
    return status;
}

/* Returns what is wrong with the words and options, or NULL. */
static const char *s_misuse (const resolving_t *self)
{
    const ctl_options_t *options = self->options;
    gtrid_t gtrid;
    if (!gtrid_parse (self->gtrid, strlen (self->gtrid), &gtrid))
        return "the gtrid does not have the form txc-CLUSTER.SESSION.NMODE";
    if (self->is_named && !s_commits (self) && strcmp (self->verdict, "rollback") != 0)
        return "the verdict must be commit or rollback";
    if (!self->is_named && (options->agent || options->force))
        return "--agent and --force need a verdict: commit or rollback";
    if (!options->agent && (options->rm || options->token))
        return "--rm and --token name one branch, and need --agent";
    if (options->agent && s_commits (self) && (!options->rm || !options->token))
        return "to commit a branch at an agent, name it by --rm and --token; \"branches\" lists them";
    return NULL;
}

ctl_status_t ctl_resolve (const ctl_options_t *options, int n, char **words)
{
    resolving_t self = {
        .options = options, .gtrid = words[0], .verdict = n > 1 ? words[1] : "", .is_named = n > 1};
    const char *misuse = s_misuse (&self);
    if (misuse) {
        ctl_refuse ("%s", misuse);
        return CTL_USAGE;
    }
    gtrid_t gtrid;
    self.is_three_phase = gtrid_parse (self.gtrid, strlen (self.gtrid), &gtrid) && gtrid.mode == MODE_3PC;
    self.done = json_array();
    ctl_status_t status = s_resolve (&self);
    json_decref (self.done);
    json_decref (self.report);
    return status;
}
