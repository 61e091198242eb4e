/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cluster_ending.c - finds the ending that keeps the branches of one transaction together.
 *
 * The prepared branches are listed before the markers are read.  So a branch that commits meanwhile is seen
 * at least once.
 */
#include "config.h"

#include "admin/cluster.h"

#include <string.h>

const char *const cluster_branch_state_names[] = {[FOUND_OPEN] = "open",
                                                  [FOUND_PREPARING] = "preparing",
                                                  [FOUND_READ_ONLY] = "read-only",
                                                  [FOUND_PREPARED] = "prepared",
                                                  [FOUND_ENDING] = "ending",
                                                  [FOUND_COMMITTED] = "committed",
                                                  NULL};

FIELDS_DEFINE (cluster_found, CLUSTER_FOUND)
FIELDS_DEFINE (cluster_ending, CLUSTER_ENDING)

typedef struct inquiry {
    const cluster_t *cluster;
    const char *gtrid;
    cluster_ending_t *report;

    /* The report is incomplete about these databases.  NULL: there is no such database. */
    const char *unlisted; /* This database may have a prepared branch. */
    const char *unread;   /* This database may have a committed branch. */
} inquiry_t;

/* --- looking ------------------------------------------------------------------------------------- */

/* A branch that was found before keeps its entry, and gets the newer state. */
static void s_add (inquiry_t *self, cluster_found_t branch)
{
    cluster_found_list_t *branches = &self->report->branches;
    for (size_t i = 0; i < branches->n; i++) {
        cluster_found_t *known = &branches->items[i];
        if (known->token == branch.token && strcmp (known->rm, branch.rm) == 0) {
            known->state = branch.state;
            if (branch.is_stray)
                known->is_stray = true;
            return;
        }
    }
    cluster_found_list_add (branches, branch, self->cluster->region);
}

static void s_add_unfinished (inquiry_t *self, const cluster_branches_t *found)
{
    static const cluster_branch_state_t states[] = {[BRANCH_ACTIVE] = FOUND_OPEN,
                                                    [BRANCH_PREPARING] = FOUND_PREPARING,
                                                    [BRANCH_READ_ONLY] = FOUND_READ_ONLY,
                                                    [BRANCH_IN_DOUBT] = FOUND_PREPARED,
                                                    [BRANCH_ENDING] = FOUND_ENDING};

    for (size_t i = 0; i < found->branches.n; i++) {
        const cluster_branch_t *entry = &found->branches.items[i];
        s_add (self, (cluster_found_t){.rm = entry->branch.rm,
                                       .token = entry->branch.token,
                                       .state = states[entry->branch.phase],
                                       .endpoint = entry->endpoint});
    }

    for (size_t i = 0; i < found->foreign.n; i++) {
        const cluster_stray_t *entry = &found->foreign.items[i];
        s_add (self, (cluster_found_t){.rm = entry->stray.rm,
                                       .token = entry->stray.token,
                                       .state = FOUND_PREPARED,
                                       .endpoint = entry->endpoint,
                                       .is_stray = true});
    }

    if (found->unserved.n > 0)
        self->unlisted = self->unread = found->unserved.items[0].database.rm;
    else if (found->silent.n > 0)
        self->unlisted = self->unread = found->silent.items[0].agent;
}

/* Reads the transaction's markers in one database.  Fails only if the agent's answer lacks a field. */
static int s_add_committed (inquiry_t *self, const status_rm_t *rm, errinfo_t *error)
{
    const cluster_t *cluster = self->cluster;
    const json_t *json = NULL;
    if (*rm->endpoint && rm->silent_ms == 0) {
        json_t *request =
            json_pack ("{s:s, s:s, s:s}", "command", "committed", "gtrid", self->gtrid, "rm", rm->rm);
        json = admin_ask_json (rm->endpoint, request, cluster->timeout_ms, cluster->region, error);
    }
    if (!json) {
        self->unlisted = self->unread = rm->rm;
        return TXC_OK;
    }

    const answer_committed_t *answer = admin_read (json, answer_committed_fields(), cluster->region, error);
    if (!answer)
        return error->code;

    for (size_t i = 0; i < answer->tokens.n; i++)
        s_add (self, (cluster_found_t){.rm = rm->rm,
                                       .token = answer->tokens.items[i],
                                       .state = FOUND_COMMITTED,
                                       .endpoint = rm->endpoint});
    if (!answer->complete)
        self->unread = rm->rm;
    return TXC_OK;
}

/* --- judging ------------------------------------------------------------------------------------- */

/* Returns the resource manager of the first branch in this state, or NULL. */
static const char *s_rm_in_state (const inquiry_t *self, cluster_branch_state_t state)
{
    cluster_found_list_t branches = self->report->branches;
    for (size_t i = 0; i < branches.n; i++)
        if (branches.items[i].state == state)
            return branches.items[i].rm;
    return NULL;
}

/* A transaction has one branch in each database.  A second one is left over from an agent that was lost. */
static const char *s_rm_with_two_branches (const inquiry_t *self)
{
    cluster_found_list_t branches = self->report->branches;
    for (size_t i = 0; i < branches.n; i++)
        for (size_t k = 0; k < i; k++)
            if (strcmp (branches.items[i].rm, branches.items[k].rm) == 0)
                return branches.items[i].rm;
    return NULL;
}

__attribute__ ((format (printf, 3, 4))) static void s_conclude (inquiry_t *self, gtx_decision_t ending,
                                                                const char *why, ...)
{
    va_list args;
    va_start (args, why);
    self->report->ending = ending;
    self->report->why = region_vprintf (self->cluster->region, why, args);
    va_end (args);
}

/* A commit by hand must list every branch, because a branch that it does not list is rolled back. */
static void s_judge_committed (inquiry_t *self, const char *committed)
{
    const char *unprepared = s_rm_in_state (self, FOUND_OPEN);
    if (!unprepared)
        unprepared = s_rm_in_state (self, FOUND_PREPARING);
    const char *twice = s_rm_with_two_branches (self);

    if (unprepared)
        s_conclude (self, DECIDED_NOTHING, "%s has committed, but the branch in %s is not even prepared",
                    committed, unprepared);
    else if (self->unlisted)
        s_conclude (self, DECIDED_NOTHING,
                    "%s has committed, but %s cannot be asked, and may have a prepared branch. "
                    "Start it and its agent, and repeat this command",
                    committed, self->unlisted);
    else if (twice)
        s_conclude (self, DECIDED_NOTHING,
                    "%s has committed, but %s has two branches, and one of them may be from a call that the "
                    "transaction has given up",
                    committed, twice);
    else
        s_conclude (self, DECIDED_COMMIT,
                    "%s has committed (if the transaction has called services, check that no prepared branch "
                    "is from a call that it has given up)",
                    committed);
}

/* Returns why a transaction without a record may have committed.  The code is from replica_unrecorded. */
static const char *s_why_uncertain (int code)
{
    switch (code) {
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

/* True if all databases were asked, nothing is left of the transaction, and it could commit in one phase. */
static bool s_has_left_no_trace (const inquiry_t *self)
{
    gtrid_t gtrid;
    const cluster_ending_t *report = self->report;
    if (report->branches.n > 0 || report->leader.transaction || report->is_questioned || self->unlisted)
        return false;
    return gtrid_parse (self->gtrid, strlen (self->gtrid), &gtrid) && !gtrid.recorded;
}

/* No database shows a commit, and the log has no outcome. */
static void s_judge_unrecorded (inquiry_t *self)
{
    int code = self->report->leader.unrecorded;
    const char *open = s_rm_in_state (self, FOUND_OPEN);

    if (open)
        s_conclude (self, DECIDED_ROLLBACK, "the branch in %s is not prepared", open);
    else if (code == TXC_ENOTREADY && self->unread)
        s_conclude (self, DECIDED_NOTHING, "%s cannot be asked, and may have committed", self->unread);
    else if ((code == TXC_ENOTREADY || code == TXC_ROLLED_BACK) && s_has_left_no_trace (self))
        s_conclude (
            self, DECIDED_NOTHING,
            "no branch is left to end, and it may have committed in one phase, which leaves no record");
    else if (code == TXC_ENOTREADY || code == TXC_ROLLED_BACK)
        s_conclude (self, DECIDED_ROLLBACK, "no commit is recorded, and no database shows one");
    else
        s_conclude (self, DECIDED_NOTHING, "no database shows a commit, but %s", s_why_uncertain (code));
}

static void s_judge (inquiry_t *self)
{
    const answer_decision_t *leader = &self->report->leader;
    gtx_decision_t decision = leader->transaction ? leader->transaction->decision : DECIDED_NOTHING;
    const char *committed = s_rm_in_state (self, FOUND_COMMITTED);
    const char *ending = s_rm_in_state (self, FOUND_ENDING);

    if (committed && decision == DECIDED_ROLLBACK)
        s_conclude (self, DECIDED_NOTHING, "the coordinator has decided to roll back, but %s has committed",
                    committed);
    else if (decision != DECIDED_NOTHING)
        s_conclude (self, decision, "the coordinator has decided: %s", gtx_decision_names[decision]);
    else if (leader->unrecorded == TXC_UNKNOWN)
        s_conclude (self, DECIDED_NOTHING, "its last resource was asked to commit, and has not answered yet");
    else if (ending) /* This can be a commit in one phase. */
        s_conclude (self, DECIDED_NOTHING, "the branch in %s is just ending. Repeat this command", ending);
    else if (committed)
        s_judge_committed (self, committed);
    else
        s_judge_unrecorded (self);
}

cluster_ending_t *cluster_find_ending (const cluster_t *self, const char *gtrid, errinfo_t *error)
{
    cluster_ending_t *report = region_alloc (self->region, 1, sizeof *report);
    inquiry_t inquiry = {.cluster = self, .gtrid = gtrid, .report = report};

    const cluster_branches_t *found = cluster_list_branches (self, CLUSTER_EVERY, gtrid, 0, error);
    if (!found)
        return NULL;
    s_add_unfinished (&inquiry, found);

    const status_directory_t *directory = cluster_ask_directory (self, error);
    if (!directory)
        return NULL;
    for (size_t i = 0; i < directory->rms.n; i++) {
        const status_rm_t *rm = &directory->rms.items[i];
        if (s_add_committed (&inquiry, rm, error) != TXC_OK)
            return NULL;
        if (strcmp (rm->unexplained, gtrid) == 0)
            report->is_questioned = true;
    }

    /* The leader is asked last, because it may decide, and have the markers deleted, while the databases are
     * asked. */
    const answer_decision_t *leader = cluster_ask (self, "outcome", gtrid, answer_decision_fields(), error);
    if (!leader)
        return NULL;
    report->leader = *leader;

    s_judge (&inquiry);
    return report;
}
