/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_resolve.c - resolve: ends a transaction by hand, in the way that keeps its branches together.
 *
 * The command first asks the leader and all agents for the state of each branch.  cluster_find_ending derives
 * from these the safe ending, if there is one.  After the operator's confirmation, the leader records the
 * verdict if it can, and the agents end those branches that would not end by themselves.  With --agent, only
 * one branch is ended, and the leader is not told.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "txctl/ctl.h"
#include "admin/endpoint.h"

enum { DECISION_MS = 2000 }; /* with --agent: how long to wait for a coordinator that may be gone */

/* --json prints this field after those of the report. */
#define RESOLVE_STEPS(X) X (TEXTS, done, )
FIELDS_DECLARE (resolve_steps, RESOLVE_STEPS);
FIELDS_DEFINE (resolve_steps, RESOLVE_STEPS)

typedef struct resolving {
    const ctl_options_t *options;
    const char *gtrid;
    gtx_decision_t verdict; /* DECIDED_NOTHING: the operator has given none, and none is found yet */
    bool is_named;          /* the operator has given the verdict */
    bool is_three_phase;
    cluster_ending_t *report;
    field_texts_t done; /* a sentence for each step that was taken */
} resolving_t;

/* Returns the coordinator's decision. */
static gtx_decision_t s_decision (const resolving_t *self)
{
    const answer_transaction_t *transaction = self->report->leader.transaction;
    return transaction ? transaction->decision : DECIDED_NOTHING;
}

static bool s_commits (const resolving_t *self)
{
    return self->verdict == DECIDED_COMMIT;
}

/* --- looking ------------------------------------------------------------------------------------- */

/* With --agent, the coordinator may be gone.  Then no ending is known to be safe. */
static ctl_status_t s_look (resolving_t *self)
{
    const ctl_options_t *options = self->options;
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    char *endpoints = NULL;
    if (options->agent) {
        cluster.endpoints = endpoints = tool_endpoint_choose (options->coordinator, &error);
        cluster.timeout_ms = DECISION_MS;
    }

    self->report = cluster.endpoints ? cluster_find_ending (&cluster, self->gtrid, &error) : NULL;
    free (endpoints);
    if (self->report)
        return CTL_OK;
    if (!options->agent)
        return ctl_told (error.code, &error);

    self->report = region_alloc (options->region, 1, sizeof *self->report);
    self->report->why = region_printf (options->region, "no coordinator could be asked: %s", error.text);
    return CTL_OK;
}

static void s_print_report (const resolving_t *self)
{
    cluster_found_list_t branches = self->report->branches;
    if (self->options->json || branches.n == 0)
        return;

    tool_table_t *table = ctl_table_new ("rm", "token", "state", NULL);
    for (size_t i = 0; i < branches.n; i++) {
        tool_table_add (table, branches.items[i].rm);
        ctl_table_add_hex (table, branches.items[i].token);
        tool_table_add (table, cluster_branch_state_names[branches.items[i].state]);
    }
    ctl_table_print (&table);
    fflush (stdout);
}

/* True if the verdict keeps the branches together, or the operator has forced it. */
static bool s_is_allowed (const resolving_t *self)
{
    if (self->verdict == DECIDED_NOTHING)
        return false;
    return self->options->force || self->verdict == self->report->ending;
}

static ctl_status_t s_refuse (const resolving_t *self)
{
    const cluster_ending_t *report = self->report;
    if (self->options->json)
        ctl_print_struct (cluster_ending_fields(), report);

    if (report->ending != DECIDED_NOTHING) {
        tool_print (stderr, "txctl: only a %s keeps the branches together, because %s. To end it so:\n",
                    gtx_decision_names[report->ending], report->why);
        ctl_print_command (stderr, "txctl resolve %s", self->gtrid);
        return ctl_fail (CTL_REFUSED,
                         "with --force, a %s is done nevertheless, and the databases will differ",
                         gtx_decision_names[self->verdict]);
    }

    tool_print (stderr,
                "txctl: no ending is known to keep the branches together: %s\n"
                "txctl: look for the transaction's rows in the databases, and then %s\n",
                report->why, self->options->agent ? "repeat the command with --force" : "run one of these:");
    if (!self->options->agent) {
        ctl_print_command (stderr, "txctl resolve %s rollback --force", self->gtrid);
        ctl_print_command (stderr, "txctl resolve %s commit --force", self->gtrid);
    }
    return CTL_REFUSED;
}

/* --- ending -------------------------------------------------------------------------------------- */

static json_t *s_request (const resolving_t *self, gtx_decision_t verdict)
{
    return json_pack ("{s:s, s:s, s:s, s:s}", "command", "resolve", "gtrid", self->gtrid, "verdict",
                      gtx_decision_names[verdict], "operator", ctl_operator());
}

static json_t *s_token (const cluster_found_t *branch)
{
    return json_sprintf ("%016" PRIx64, branch->token);
}

/* Takes ownership of the request.  Returns TXC_OK, or the daemon's refusal in *error. */
static int s_send (resolving_t *self, const char *endpoints, json_t *request, errinfo_t *error)
{
    const ctl_options_t *options = self->options;
    const answer_change_t *change =
        admin_ask (endpoints, request, answer_change_fields(), options->timeout_ms, options->region, error);
    if (!change)
        return error->code;

    field_texts_add (&self->done, change->text, options->region);
    return TXC_OK;
}

/* Asks the leader to record the verdict, with the branches that are prepared or have committed. */
static int s_tell_leader (resolving_t *self, errinfo_t *error)
{
    json_t *branches = json_array();
    for (size_t i = 0; i < self->report->branches.n; i++) {
        const cluster_found_t *branch = &self->report->branches.items[i];
        bool has_committed = branch->state == FOUND_COMMITTED;
        if (has_committed || (branch->state == FOUND_PREPARED && !branch->is_stray))
            json_array_append_new (branches,
                                   json_pack ("[s, o, b]", branch->rm, s_token (branch), has_committed));
    }

    /* The last vote can arrive after this command has found a rollback safe. */
    bool needs_undecided =
        !s_commits (self) && s_decision (self) == DECIDED_NOTHING && self->report->ending == DECIDED_ROLLBACK;

    json_t *request = s_request (self, self->verdict);
    json_object_set_new (request, "branches", branches);
    json_object_set_new (request, "if_undecided", json_boolean (needs_undecided));
    return s_send (self, self->options->endpoints, request, error);
}

/* True if the recorded commit lists its branches, and this one is not among them. */
static bool s_is_left_over (const resolving_t *self, const char *rm, uint64_t token)
{
    if (s_decision (self) != DECIDED_COMMIT)
        return false;

    answer_tx_branch_list_t listed = self->report->leader.transaction->branches;
    for (size_t i = 0; i < listed.n; i++)
        if (listed.items[i].token == token && strcmp (listed.items[i].rm, rm) == 0)
            return false;
    return listed.n > 0;
}

/* The branches that a step of the command ends. */
typedef enum which {
    END_OPEN,   /* only branches that have not voted */
    END_STRAYS, /* only those that no agent serves, because they have another name or cluster */
    END_ALL
} which_t;

/* True if the branch is among those to end. */
static bool s_is_meant (const resolving_t *self, const cluster_found_t *branch, which_t which)
{
    if (which == END_STRAYS)
        return branch->is_stray;
    if (branch->state == FOUND_OPEN)
        return !s_commits (self);
    return which == END_ALL && (branch->state == FOUND_PREPARED || branch->state == FOUND_READ_ONLY);
}

/* Tells the agent of one branch to end it.  A branch that the recorded commit does not list is rolled back,
 * whatever the verdict is. */
static ctl_status_t s_end_at_agent (resolving_t *self, const cluster_found_t *branch, which_t which)
{
    gtx_decision_t verdict = self->verdict;
    if (s_is_left_over (self, branch->rm, branch->token))
        verdict = DECIDED_ROLLBACK;

    json_t *request = s_request (self, verdict);
    json_object_set_new (request, "rm", json_string (branch->rm));
    json_object_set_new (request, "token", s_token (branch));
    json_object_set_new (request, "if_open", json_boolean (which == END_OPEN));

    errinfo_t error;
    int rc = s_send (self, branch->endpoint, request, &error);
    bool has_ended_by_itself = rc == TXC_ENOTA || rc == TXC_ESTALE;
    if (!has_ended_by_itself)
        return ctl_told (rc, &error);

    region_t *region = self->options->region;
    if (branch->state == FOUND_OPEN)
        field_texts_add (
            &self->done,
            region_printf (
                region, "the branch in %s has ended meanwhile. If it was the only one, it may have committed",
                branch->rm),
            region);
    return CTL_OK;
}

/* Goes on after a failure, and returns the status of the last one. */
static ctl_status_t s_end_at_agents (resolving_t *self, which_t which)
{
    ctl_status_t status = CTL_OK;
    for (size_t i = 0; i < self->report->branches.n; i++) {
        const cluster_found_t *branch = &self->report->branches.items[i];
        if (!s_is_meant (self, branch, which))
            continue;

        ctl_status_t result = s_end_at_agent (self, branch, which);
        if (result != CTL_OK)
            status = result;
    }
    return status;
}

/* The agents end a committed transaction by themselves, except for branches that they do not serve.  The
 * leader is told only if the operator wants it to stop waiting for the remaining branches. */
static ctl_status_t s_end_decided (resolving_t *self)
{
    bool is_committed = s_decision (self) == DECIDED_COMMIT;
    which_t which = END_ALL;
    if (is_committed && s_commits (self))
        which = END_STRAYS;

    ctl_status_t status = s_end_at_agents (self, which);
    if (status != CTL_OK || !self->report->leader.is_running || !is_committed)
        return status;

    errinfo_t error;
    if (self->is_named || self->done.n > 0)
        return ctl_told (s_tell_leader (self, &error), &error);

    fputs ("txctl: the branches commit by themselves when their agents and databases run. If one is gone for "
           "good:\n",
           stderr);
    ctl_print_command (stderr, "txctl resolve %s commit", self->gtrid);
    return CTL_FOUND;
}

/* Commits the branches without the leader, whose log cannot record this commit.  The markers of these
 * branches then look like proof that the log has lost a commit, until the operator accepts the log. */
static ctl_status_t s_commit_unrecorded (resolving_t *self)
{
    ctl_status_t status = s_end_at_agents (self, END_ALL);
    if (status != CTL_OK || self->done.n > 0 || !self->report->is_questioned)
        return status;

    fputs ("txctl: no branch is prepared any more, and the log cannot record this commit. Compare the "
           "databases, and then run:\n",
           stderr);
    ctl_print_command (stderr, "txctl accept-log");
    return CTL_FOUND;
}

/* True if the leader, which collects the votes, or the participants can still decide against the verdict. The
 * code is the leader's refusal to record the verdict. */
static bool s_can_others_decide (const resolving_t *self, int code)
{
    if (s_commits (self))
        return code == TXC_EPROTO && self->report->leader.is_running;
    return code == TXC_EPROTO || self->is_three_phase;
}

/* If possible, the leader records the outcome, which no later commit request can then change. */
static ctl_status_t s_end_undecided (resolving_t *self)
{
    errinfo_t error;
    int rc = s_tell_leader (self, &error);
    if (rc == TXC_OK)
        return s_end_at_agents (self, s_commits (self) ? END_STRAYS : END_ALL);

    bool has_refused = rc == TXC_ENOTA || rc == TXC_EPROTO || rc == TXC_ELOGLOSS;
    if (!has_refused)
        return ctl_told (rc, &error);

    if (!s_can_others_decide (self, rc))
        return s_commits (self) ? s_commit_unrecorded (self) : s_end_at_agents (self, END_ALL);
    if (self->options->force)
        return s_end_at_agents (self, END_ALL);

    /* The rollback of a branch that has not voted makes every later decision a rollback. */
    ctl_status_t status = s_end_at_agents (self, END_OPEN);
    return self->done.n > 0 ? status : ctl_told (rc, &error);
}

/* An agent cannot keep the leader from deciding otherwise.  So one branch may only follow a decision that
 * includes it. */
static void s_judge_one (resolving_t *self)
{
    const ctl_options_t *options = self->options;
    if (self->report->ending == DECIDED_NOTHING)
        return;

    const char *why = NULL;
    if (s_decision (self) == DECIDED_NOTHING)
        why = "the transaction is not decided yet. Without --agent, this command ends it as a whole";
    else if (s_commits (self) && s_is_left_over (self, options->rm, strtoull (options->token, NULL, 16)))
        why = "the recorded commit does not list this branch";

    if (why) {
        self->report->ending = DECIDED_NOTHING;
        self->report->why = why;
    }
}

/* A branch that has not voted can always be rolled back, whatever is known about the others. */
static ctl_status_t s_end_one (resolving_t *self)
{
    const ctl_options_t *options = self->options;
    s_judge_one (self);
    if (!s_is_allowed (self) && s_commits (self))
        return s_refuse (self);

    json_t *request = s_request (self, self->verdict);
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
    if (self->done.n == 0 && status != CTL_OK)
        return;

    if (self->options->json) {
        ctl_print_structs (cluster_ending_fields(), self->report, resolve_steps_fields(),
                           &(resolve_steps_t){self->done});
        return;
    }

    for (size_t i = 0; i < self->done.n; i++)
        tool_print (stdout, "%s\n", self->done.items[i]);
    if (self->done.n == 0)
        tool_print (stdout, "no branch is left to end: %s\n", self->report->why);
}

/* The databases are asked again after the operator's answer, which can take minutes. */
static ctl_status_t s_confirm (resolving_t *self)
{
    bool is_safe = self->verdict == self->report->ending;
    const char *question = region_printf (
        self->options->region, "This ends %s by a %s, %s %s.", self->gtrid, gtx_decision_names[self->verdict],
        is_safe ? "because" : "although the databases may then differ:", self->report->why);
    if (!ctl_confirm (self->options, question))
        return CTL_USAGE;
    return self->options->yes ? CTL_OK : s_look (self);
}

/* True if the transaction is mixed or a hazard, and nothing is left of it that this command could end. */
static bool s_has_ended_mixed (const resolving_t *self)
{
    for (size_t i = 0; i < self->report->branches.n; i++) {
        const cluster_found_t *branch = &self->report->branches.items[i];
        if (s_is_meant (self, branch, END_ALL) || s_is_meant (self, branch, END_STRAYS))
            return false;
    }

    const answer_decision_t *leader = &self->report->leader;
    if (self->options->agent || leader->is_running || !leader->transaction)
        return false;
    return leader->transaction->outcome == ANSWER_MIXED || leader->transaction->outcome == ANSWER_HAZARD;
}

static ctl_status_t s_explain_mixed (const resolving_t *self)
{
    if (self->options->json)
        ctl_print_struct (cluster_ending_fields(), self->report);
    tool_print (stderr,
                "txctl: the transaction has ended with the outcome \"%s\", which resolve cannot repair. "
                "Correct the data by hand. This command tells how each branch has ended:\n",
                answer_outcome_names[self->report->leader.transaction->outcome]);
    ctl_print_command (stderr, "txctl show %s", self->gtrid);
    return CTL_FOUND;
}

static ctl_status_t s_end (resolving_t *self)
{
    if (self->options->agent)
        return s_end_one (self);
    if (!s_is_allowed (self)) /* The report can have changed during the confirmation. */
        return s_refuse (self);
    return s_decision (self) == DECIDED_NOTHING ? s_end_undecided (self) : s_end_decided (self);
}

static ctl_status_t s_resolve (resolving_t *self)
{
    ctl_status_t status = s_look (self);
    if (status != CTL_OK)
        return status;

    if (!self->is_named)
        self->verdict = self->report->ending;
    s_print_report (self);

    if (s_has_ended_mixed (self))
        return s_explain_mixed (self);
    if (!self->options->agent && !s_is_allowed (self))
        return s_refuse (self);

    status = s_confirm (self);
    if (status != CTL_OK)
        return status;

    status = s_end (self);
    s_print_result (self, status);
    return status;
}

/* Takes the words of the command line.  Returns what is wrong with them or with the options, or NULL. */
static const char *s_read_words (resolving_t *self, int n, char **words)
{
    gtrid_t gtrid;
    self->gtrid = words[0];
    if (!gtrid_parse (self->gtrid, strlen (self->gtrid), &gtrid))
        return "the gtrid does not have the form txc-CLUSTER.SESSION.NMODE";
    self->is_three_phase = gtrid.mode == MODE_3PC;

    self->is_named = n > 1;
    if (self->is_named && strcmp (words[1], "commit") == 0)
        self->verdict = DECIDED_COMMIT;
    else if (self->is_named && strcmp (words[1], "rollback") == 0)
        self->verdict = DECIDED_ROLLBACK;
    else if (self->is_named)
        return "the verdict must be commit or rollback";

    const ctl_options_t *options = self->options;
    if (!self->is_named && (options->agent || options->force))
        return "--agent and --force need a verdict: commit or rollback";
    if (!options->agent && (options->rm || options->token))
        return "--rm and --token name one branch, and need --agent";
    if (options->agent && s_commits (self) && (!options->rm || !options->token))
        return "to commit a branch at an agent, name it by --rm and --token; \"branches\" lists them";
    return NULL;
}

ctl_status_t ctl_resolve (const ctl_options_t *options)
{
    resolving_t self = {.options = options};
    const char *misuse = s_read_words (&self, options->n_words, options->words);
    if (misuse)
        return ctl_fail (CTL_USAGE, "%s", misuse);
    return s_resolve (&self);
}
