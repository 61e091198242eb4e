/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/health.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/duration.h"

enum {
    SUBJECT_SIZE = AGENT_NAME_MAX + 16,
    LATE_MS = 5000 /* a write, a value or an answer that is missing for this time is a problem */
};

const char *const health_names[] = {
    [HEALTH_GOOD] = "healthy", [HEALTH_UNKNOWN] = "cannot see", [HEALTH_BAD] = "not healthy", NULL};

FIELDS_DEFINE (health_finding, HEALTH_FINDING)
FIELDS_DEFINE (health_verdict, HEALTH_VERDICT)

/* Replaces the word NAME in a text by the last word of the subject. */
static const char *s_with_name (const char *text, const char *subject, region_t *region)
{
    const char *word = strstr (text, "NAME");
    if (!word)
        return text;

    const char *space = strrchr (subject, ' ');
    const char *name = space ? space + 1 : subject;
    return region_printf (region, "%.*s%s%s", (int) (word - text), text, name, word + strlen ("NAME"));
}

void health_add (health_findings_t *findings, const finding_kind_t *kind, const char *subject,
                 const char *format, ...)
{
    region_t *region = findings->region;
    health_finding_t finding = {.subject = region_text (region, subject),
                                .check = kind->check,
                                .result = kind->result,
                                .consequence = kind->consequence,
                                .remedy = s_with_name (kind->remedy, subject, region)};

    va_list args;
    va_start (args, format);
    finding.text = region_vprintf (region, format, args);
    va_end (args);

    for (size_t i = 0; i < sizeof kind->commands / sizeof *kind->commands && kind->commands[i]; i++)
        field_texts_add (&finding.commands, s_with_name (kind->commands[i], subject, region), region);
    health_finding_list_add (&findings->list, finding, region);
}

/* Ends the remedy of the last finding with a command. */
__attribute__ ((format (printf, 2, 3))) static void s_advise (health_findings_t *findings, const char *format,
                                                              ...)
{
    va_list args;
    va_start (args, format);
    const char *command = region_vprintf (findings->region, format, args);
    va_end (args);

    health_finding_t *finding = &findings->list.items[findings->list.n - 1];
    finding->remedy = region_printf (findings->region, "%s: %s", finding->remedy, command);
    field_texts_add (&finding->commands, command, findings->region);
}

static const finding_kind_t s_malformed = {
    .check = "versions",
    .result = RESULT_FAILED,
    .consequence = "its state is not known",
    .remedy = "use the same version of txcoord for the daemons and the tools",
};

static void s_judge_malformed (health_findings_t *findings, survey_daemons_t daemons)
{
    for (size_t i = 0; i < daemons.n; i++)
        if (daemons.items[i].reply == REPLY_MALFORMED)
            health_add (findings, &s_malformed, daemons.items[i].subject, "%s", daemons.items[i].error);
}

/* --- reloads ------------------------------------------------------------------------- */

static const finding_kind_t s_reload_refused = {
    .check = "reload",
    .result = RESULT_FAILED,
    .consequence = "the change is not in effect, so a revoked key can still work, and the next start fails",
    .remedy = "correct the file, and reload the daemon",
};
static const finding_kind_t s_needs_restart = {
    .check = "restart",
    .result = RESULT_WARNING,
    .consequence = "the daemon still uses the old value",
    .remedy = "restart the daemon",
};

static void s_judge_reload (health_findings_t *findings, const char *subject, const char *error,
                            const char *needs_restart)
{
    if (*error)
        health_add (findings, &s_reload_refused, subject, "its last reload has failed: %s", error);
    else if (*needs_restart)
        health_add (findings, &s_needs_restart, subject, "%s has changed", needs_restart);
}

static void s_judge_reloads_of (health_findings_t *findings, survey_daemons_t daemons)
{
    for (size_t i = 0; i < daemons.n; i++) {
        const survey_daemon_t *one = &daemons.items[i];
        if (one->replica)
            s_judge_reload (findings, one->subject, one->replica->reload_error, one->replica->needs_restart);
        if (one->agent)
            s_judge_reload (findings, one->subject, one->agent->reload_error, one->agent->needs_restart);
    }
}

static void s_judge_reloads (health_findings_t *findings, const survey_t *survey)
{
    s_judge_reloads_of (findings,
                        survey->replicas.n > 0 ? survey->replicas : (survey_daemons_t){&survey->first, 1});
    s_judge_reloads_of (findings, survey->agents);
    for (size_t i = 0; survey->coordinator && i < survey->coordinator->gateways.n; i++) {
        const status_gateway_t *gateway = &survey->coordinator->gateways.items[i];
        char subject[sizeof "txgate on " + CLIENT_NAME_MAX];
        snprintf (subject, sizeof subject, "txgate on %s", gateway->host);
        s_judge_reload (findings, subject, gateway->reload_error, "");
    }
}

/* --- replicas ------------------------------------------------------------------------ */

static const finding_kind_t s_no_leader = {
    .check = "leader",
    .result = RESULT_FAILED,
    .consequence = "no transaction can be decided, and the databases cannot be checked",
    .remedy = "start a majority of the replicas, let them reach each other, and wait a few seconds",
};
static const finding_kind_t s_replica_silent = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "it cannot help to elect a leader",
    .remedy = "start it, or repair the network or its advertised address",
};
static const finding_kind_t s_replica_removable = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "the group survives one failure less",
    .remedy = "start it, or repair the network. If its disk is lost, see txctl help replace. "
              "To go on without it: txctl member remove NAME",
    .commands = {"txctl member remove NAME"},
};
static const finding_kind_t s_replica_refuses = {
    .check = "keys",
    .result = RESULT_UNKNOWN,
    .consequence = "its state is not known",
    .remedy = "set TXCOORD_KEY to the key of an operator or a monitor",
};
static const finding_kind_t s_replica_outside = {
    .check = "group",
    .result = RESULT_WARNING,
    .consequence = "the group survives one failure less",
    .remedy = "see its log if this lasts",
};
static const finding_kind_t s_log_space = {
    .check = "log_space",
    .result = RESULT_FAILED,
    .consequence = "new commits are refused",
    .remedy = "free space on the disk of log/directory",
};
static const finding_kind_t s_replica_hidden = {
    .check = "reachability",
    .result = RESULT_UNKNOWN,
    .consequence = "its state is not known, and programs on this machine may not reach it either",
    .remedy = "repair the network from here or its advertised address, or give a longer --timeout",
};
static const finding_kind_t s_others_unasked = {
    .check = "keys",
    .result = RESULT_UNKNOWN,
    .consequence = "their state is not known",
    .remedy = "set TXCOORD_KEY to the key of an operator or a monitor",
};
static const finding_kind_t s_disk_stalled = {
    .check = "disk",
    .result = RESULT_FAILED,
    .consequence = "it cannot help to decide a transaction",
    .remedy = "repair the disk of log/directory. Until then, stop no other replica",
};
static const finding_kind_t s_disk_slow = {
    .check = "disk",
    .result = RESULT_FAILED,
    .consequence = "transactions can time out if their decision needs this replica",
    .remedy = "if this lasts, check the disk of log/directory. Until then, stop no other replica",
};
static const finding_kind_t s_replica_behind = {
    .check = "group",
    .result = RESULT_WARNING,
    .consequence = "the group may survive one failure less",
    .remedy = "if this lasts, check the network between it and the leader. Until then, stop no other replica",
};
static const finding_kind_t s_undecided = {
    .check = "decisions",
    .result = RESULT_FAILED,
    .consequence = "no transaction can be decided",
    .remedy = "a majority of the replicas must run, reach each other, and have disks that work",
};

/* Reports a follower that the leader has not heard for long.  Each one renews the leader's lease several
 * times a second. */
static void s_judge_silence (health_findings_t *findings, const survey_t *survey,
                             const survey_daemon_t *daemon)
{
    char duration[DURATION_SIZE];
    const status_replica_t *leader = survey->coordinator;
    for (size_t i = 0; leader->leading && i < leader->members.n; i++) {
        const status_member_t *member = &leader->members.items[i];
        if (member->replica == daemon->number && member->heard_ms && *member->heard_ms > STUCK_MS)
            health_add (findings, &s_replica_behind, daemon->subject, "the leader has not heard it for %s",
                        duration_format (*member->heard_ms, duration));
    }
}

/* A replica's log follows the leader's if it gets the values, and writes them. */
static void s_judge_log (health_findings_t *findings, const survey_t *survey, const survey_daemon_t *daemon)
{
    char duration[DURATION_SIZE];
    const status_replica_t *status = daemon->replica;
    bool follows = status->state == STATUS_FOLLOWING;
    if (status->log.wait_ms >= LATE_MS)
        health_add (findings, &s_disk_stalled, daemon->subject, "its disk has not finished a write for %s",
                    duration_format (status->log.wait_ms, duration));
    else if (status->log.latest_write_ms >= LATE_MS)
        health_add (findings, &s_disk_slow, daemon->subject, "its disk is slow: the latest write took %s",
                    duration_format (status->log.latest_write_ms, duration));
    else if (follows && status->lag_ms >= LATE_MS)
        health_add (findings, &s_replica_behind, daemon->subject, "it has been behind the leader for %s",
                    duration_format (status->lag_ms, duration));
    else if (follows)
        s_judge_silence (findings, survey, daemon);

    if (status->leading && status->lag_ms >= LATE_MS)
        health_add (findings, &s_undecided, "cluster",
                    "the leader has waited for %s for a majority to write its log",
                    duration_format (status->lag_ms, duration));
}

static void s_judge_replica (health_findings_t *findings, const survey_t *survey,
                             const survey_daemon_t *daemon)
{
    bool has_leader = survey_leader (survey) != 0;

    /* Followers hear only the leader, so only the leader can tell that one of them is gone. */
    bool may_run = daemon->is_heard_by_others || (!has_leader && !survey_is_leaderless (survey));
    if (daemon->reply == REPLY_NONE && may_run)
        health_add (findings, &s_replica_hidden, daemon->subject, "it does not answer at %s%s%s",
                    daemon->endpoint, cluster_key_hint (daemon->endpoint),
                    daemon->is_heard_by_others ? ", although it runs" : "");
    else if (daemon->reply == REPLY_NONE) /* Only a group with a leader can remove a member. */
        health_add (findings, has_leader ? &s_replica_removable : &s_replica_silent, daemon->subject,
                    "it does not answer at %s%s", daemon->endpoint, cluster_key_hint (daemon->endpoint));

    if (daemon->reply == REPLY_REFUSAL)
        health_add (findings, &s_replica_refuses, daemon->subject, "it cannot be asked: %s", daemon->error);
    const status_replica_t *status = daemon->replica;
    if (!status)
        return;

    bool takes_part = status->state == STATUS_LEADING || status->state == STATUS_FOLLOWING;
    if (has_leader && !takes_part)
        health_add (findings, &s_replica_outside, daemon->subject, "it is %s",
                    status_state_names[status->state]);
    if (status->space_low)
        health_add (findings, &s_log_space, daemon->subject, "the disk of its log is nearly full");
    s_judge_log (findings, survey, daemon);
}

static void s_judge_group (health_findings_t *findings, const survey_t *survey)
{
    size_t n = survey->replicas.n;
    if (survey_is_leaderless (survey) && n > 0)
        health_add (findings, &s_no_leader, "cluster",
                    "no replica leads: %zu of %zu answer, and at least %zu must run",
                    survey_count_answers (survey->replicas), n, n / 2 + 1);
    else if (survey_is_leaderless (survey))
        health_add (findings, &s_no_leader, "cluster", "no replica leads: this one is %s",
                    status_state_names[survey->coordinator->state]);

    if (n == 0 && survey->coordinator->members.n > 1)
        health_add (findings, &s_others_unasked, "cluster", "the other replicas were not asked");
    if (n == 0)
        s_judge_replica (findings, survey, &survey->first);
    for (size_t i = 0; i < n; i++)
        s_judge_replica (findings, survey, &survey->replicas.items[i]);
}

/* --- databases ----------------------------------------------------------------------- */

static const finding_kind_t s_not_served = {
    .check = "served",
    .result = RESULT_FAILED,
    .consequence = "transactions that use it cannot commit",
    .remedy = "follow the error's advice, or check that the database runs, and its settings in cluster.cfg",
};
static const finding_kind_t s_without_agent = {
    .check = "served",
    .result = RESULT_FAILED,
    .consequence = "transactions that use it cannot commit",
    .remedy = "start its agent, or repair the network between it and the coordinator",
};
static const finding_kind_t s_log_rejected = {
    .check = "served",
    .result = RESULT_FAILED,
    .consequence = "transactions that use it cannot commit, and its branches stay prepared",
    .remedy = "bring back the newer log. If it is gone: txctl accept-log",
    .commands = {"txctl accept-log"},
};
static const finding_kind_t s_log_questioned = {
    .check = "log_accepted",
    .result = RESULT_FAILED,
    .consequence = "the branches of transactions from before this leader can stay prepared",
    .remedy = "if a newer log exists, bring it back. Otherwise",
};
static const finding_kind_t s_other_database = {
    .check = "identity",
    .result = RESULT_FAILED,
    .consequence = "that agent does not serve it",
    .remedy = "correct the agent's configuration. If that database is the right one, although it can lack "
              "commits",
};

static const finding_kind_t s_held = {
    .check = "identity",
    .result = RESULT_FAILED,
    .consequence = "it takes no new transactions",
    .remedy = "stop this server, and then promote a newer standby or restore a newer backup. To go on "
              "without these commits",
};
static const finding_kind_t s_stuck_branches = {
    .check = "stuck",
    .result = RESULT_FAILED,
    .consequence = "they hold locks",
    .remedy = "see what they wait for, and how to end them: txctl in-doubt",
    .commands = {"txctl in-doubt"},
};
static const finding_kind_t s_has_error = {
    .check = "served",
    .result = RESULT_FAILED,
    .consequence = "transactions that use it can fail",
    .remedy =
        "repair this in the database. The problem stays until the agent succeeds again, or is restarted",
};
static const finding_kind_t s_not_offered = {
    .check = "served",
    .result = RESULT_FAILED,
    .consequence = "transactions that use it cannot commit, and its branches stay prepared",
    .remedy = "add it to that agent's configuration again. If it was renamed, or is gone for good",
};
static const finding_kind_t s_retired = {
    .check = "removal",
    .result = RESULT_WARNING,
    .consequence = "after a change of leader, the branches of dead applications can wait for this database",
    .remedy = "finish the removal with txctl apply, or start its agent",
};
static const finding_kind_t s_log_unchecked = {
    .check = "log_accepted",
    .result = RESULT_WARNING,
    .consequence = "the branches of transactions from before this leader can stay prepared",
    .remedy = "these databases and their agents must run, and have no other problem",
};
static const finding_kind_t s_not_asked = {
    .check = "reachability",
    .result = RESULT_UNKNOWN,
    .consequence = "its state is not known, and programs on this machine may not reach it either",
    .remedy = "check the agent, the network and your key",
};
static const finding_kind_t s_lost = {
    .check = "lost",
    .result = RESULT_FAILED,
    .consequence = "it can differ from the other databases",
    .remedy = "see txctl lost NAME",
    .commands = {"txctl lost NAME"},
};
static const finding_kind_t s_restored = {
    .check = "lost",
    .result = RESULT_FAILED,
    .consequence = "the commits after that point are lost",
    .remedy = "see txctl lost NAME",
    .commands = {"txctl lost NAME"},
};
static const finding_kind_t s_foreign = {
    .check = "prepared",
    .result = RESULT_WARNING,
    .consequence = "they hold locks",
    .remedy = "see txctl in-doubt",
    .commands = {"txctl in-doubt"},
};
static const finding_kind_t s_wrong_standby = {
    .check = "standby_agent",
    .result = RESULT_FAILED,
    .consequence = "that agent cannot take over",
    .remedy = "correct its configuration, the files that it names, or its link to the database",
};
static const finding_kind_t s_left_out = {
    .check = "replication",
    .result = RESULT_FAILED,
    .consequence = "commits go on without it, so a failover to it would lose them",
    .remedy = "repair the standby or its network, and do not promote it until it has kept up for 30 s. If it "
              "is never promoted, name it in the agent's key never_promoted, and restart the agent. If it is "
              "gone for good, restart the agent once pg_stat_replication lacks it",
};
static const finding_kind_t s_lagging = {
    .check = "replication",
    .result = RESULT_FAILED,
    .consequence = "commits wait for it, and go on without it after 40 s",
    .remedy = "repair the standby or its network; if it is never promoted, name it in the agent's key "
              "never_promoted, and restart the agent",
};
static const finding_kind_t s_no_progress = {
    .check = "progress",
    .result = RESULT_FAILED,
    .consequence = "transactions that use it fail or wait",
    .remedy =
        "check the database's log, its disk, and the network to it. To see who waits for whom: txctl waits",
    .commands = {"txctl waits"},
};
static const finding_kind_t s_unknown_progress = {
    .check = "evidence",
    .result = RESULT_UNKNOWN,
    .consequence = "it is not known whether transactions can commit there",
    .remedy = "ask again. If this lasts, check the database's load and its disk",
};

static void s_add_full (health_findings_t *findings, const status_database_t *agent_view)
{
    finding_kind_t kind = {
        .check = "progress",
        .result = RESULT_FAILED,
        .consequence =
            "new transactions wait, and without any connection the agent cannot end prepared branches",
        .remedy = "close connections of other programs, or raise the limit that the error names"};
    if (strcmp (agent_view->plugin, "pgsql") == 0)
        kind.remedy = "close connections of other programs. To end all sessions that wait for locks, run in "
                      "this database as a superuser: SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                      "WHERE wait_event_type = 'Lock' AND datname = current_database()";
    health_add (findings, &kind, agent_view->rm, "its server has no free connection: %s",
                agent_view->progress_text);
}

/* Judges a database of which no error is known. */
static void s_judge_evidence (health_findings_t *findings, const survey_t *survey, const survey_rm_t *rm)
{
    char duration[DURATION_SIZE];
    if (!rm->agent && survey->replicas.n == 0 && survey->coordinator->members.n == 1)
        health_add (findings, &s_others_unasked, rm->entry.rm, "its agent was not asked");
    if (!rm->agent_view)
        return; /* Another finding says why the agent's answer is missing. */

    uint64_t silent_ms = rm->agent->agent->leader_silent_ms;
    if (silent_ms >= LATE_MS)
        health_add (findings, &s_without_agent, rm->entry.rm, "its agent has not heard a leader for %s",
                    duration_format (silent_ms, duration));
    else if (rm->agent_view->progress != PROGRESS_OK)
        health_add (findings,
                    rm->agent_view->progress == PROGRESS_UNKNOWN ? &s_unknown_progress : &s_no_progress,
                    rm->entry.rm, "%s", rm->agent_view->progress_text);
}

/* Only the leader knows all resource managers. */
static bool s_has_all_rms (const survey_t *survey)
{
    return survey->coordinator && survey->coordinator->leading;
}

static void s_add_other_database (health_findings_t *findings, const char *name, const char *agent,
                                  const char *endpoint)
{
    health_add (findings, &s_other_database, name,
                "agent %s at %s has reached another database or copy than the one on record", agent,
                endpoint);
    s_advise (findings, "txctl accept-database %s %s", name, agent);
}

/* True if the agent that the log names for this database runs, but does not offer it. */
static bool s_is_dropped (const survey_t *survey, const status_rm_t *rm)
{
    for (size_t i = 0; survey->coordinator && i < survey->coordinator->agents.n; i++) {
        const status_known_agent_t *agent = &survey->coordinator->agents.items[i];
        bool runs = *agent->endpoint && agent->silent_ms == 0;
        if (runs && strcmp (agent->agent, rm->agent) == 0)
            return !*rm->endpoint;
    }
    return false;
}

static void s_judge_served (health_findings_t *findings, const survey_t *survey, const survey_rm_t *rm)
{
    const status_rm_t *entry = &rm->entry;
    if (rm->condition == CONDITION_STANDBY)
        return;

    if (entry->retired && !entry->up)
        health_add (findings, &s_retired, entry->rm, "it is being removed, and no agent serves it");
    else if (rm->agent_view && rm->agent_view->progress == PROGRESS_FULL)
        s_add_full (findings, rm->agent_view);
    else if (rm->condition == CONDITION_UP)
        s_judge_evidence (findings, survey, rm);
    else if (rm->condition == CONDITION_AGENT_SILENT)
        health_add (findings, &s_without_agent, entry->rm, "%s (%s at %s)", rm->state, entry->agent,
                    entry->endpoint);
    else if (entry->hold) {
        health_add (findings, &s_held, entry->rm, "agent %s has reached a copy that lacks commits",
                    entry->agent);
        s_advise (findings, "txctl accept-database %s %s", entry->rm, entry->agent);
    } else if (entry->needs_consent)
        s_add_other_database (findings, entry->rm, entry->agent, entry->endpoint);
    else if (s_is_dropped (survey, entry)) {
        health_add (findings, &s_not_offered, entry->rm, "%s", rm->state);
        s_advise (findings, "txctl agent forget %s", entry->agent);
    } else if (rm->condition == CONDITION_LOG_REJECTED)
        health_add (findings, &s_log_rejected, entry->rm, "%s", rm->state);
    else if (rm->condition == CONDITION_ERROR && entry->up)
        health_add (findings, &s_has_error, entry->rm, "%s", rm->state);
    else
        health_add (findings, &s_not_served, entry->rm, "%s", rm->state);
}

/* Reports a database that has a commit which the log lacks.  If the log has never opened that commit's
 * session, the log must be an older copy.  Otherwise somebody may have committed the branch by hand, and
 * txctl resolve helps. */
static void s_judge_questioned (health_findings_t *findings, const status_rm_t *rm)
{
    health_add (findings, &s_log_questioned, rm->rm, "%s",
                *rm->objection ? rm->objection : "it has a commit that the log lacks");
    if (*rm->unexplained)
        s_advise (findings, "txctl resolve %s", rm->unexplained);
    else if (*rm->objection)
        s_advise (findings, "txctl accept-log");
    else /* An agent's status lacks the reason, which only the leader has. */
        s_advise (findings, "txctl status");
}

static const char *s_restored_point (const survey_rm_t *rm)
{
    return rm->agent_view && rm->agent_view->restore ? rm->agent_view->restore->point : "";
}

static void s_add_restore (health_findings_t *findings, const survey_t *survey, const survey_rm_t *rm)
{
    const char *point = s_restored_point (rm);
    bool is_everywhere = s_has_all_rms (survey);
    for (size_t i = 0; i < survey->rms.n; i++)
        if (strcmp (s_restored_point (&survey->rms.items[i]), point) != 0)
            is_everywhere = false;
    health_add (findings, is_everywhere ? &s_restored : &s_lost, rm->entry.rm,
                "it was restored to the point of %s%s", point,
                is_everywhere ? ", like all other databases" : "");
}

static void s_judge_lost (health_findings_t *findings, const survey_rm_t *rm)
{
    if (rm->agent_view && rm->agent_view->n_lost + rm->agent_view->n_unsure > 0)
        health_add (findings, &s_lost, rm->entry.rm,
                    "it lacks or may lack %" PRIu64 " committed transactions",
                    rm->agent_view->n_lost + rm->agent_view->n_unsure);
    if (rm->entry.gap)
        health_add (findings, &s_lost, rm->entry.rm,
                    "it was restored from a copy that is older than the log's history");
}

static void s_judge_unlogged (health_findings_t *findings, const survey_rm_t *rm)
{
    bool has_unlogged = rm->agent_view && rm->agent_view->n_unlogged > 0;
    if (rm->entry.rm_state == RM_STATE_QUESTIONED)
        s_judge_questioned (findings, &rm->entry);
    else if (has_unlogged && rm->entry.rm_state != RM_STATE_REJECTED)
        health_add (findings, &s_lost, rm->entry.rm,
                    "it has committed %" PRIu64 " transactions for which the log has no outcome",
                    rm->agent_view->n_unlogged);
}

static void s_add_forged (health_findings_t *findings, const char *name, const status_forged_t *forged)
{
    const finding_kind_t kind = {.check = "forged",
                                 .result = RESULT_WARNING,
                                 .consequence = "txcoord ignores it, but it may hold locks",
                                 .remedy = forged->remedy};
    health_add (findings, &kind, name,
                "a transaction is prepared as %s, but lacks the marker of such a branch", forged->gtrid);
}

static void s_judge_prepared (health_findings_t *findings, const survey_t *survey,
                              const status_database_t *agent_view)
{
    if (agent_view->forged)
        s_add_forged (findings, agent_view->rm, agent_view->forged);
    if (agent_view->n_stuck > 0)
        health_add (findings, &s_stuck_branches, agent_view->rm,
                    "%" PRIu64 " of its branches do not end, such as that of %s", agent_view->n_stuck,
                    agent_view->oldest_stuck);

    for (size_t i = 0; s_has_all_rms (survey) && i < agent_view->other_names.n; i++) {
        field_pair_t other = agent_view->other_names.items[i];
        if (!survey_find_rm (survey, other.key))
            health_add (findings, &s_stuck_branches, agent_view->rm,
                        "it has prepared branches under the name %s, which nobody serves, such as that of %s",
                        other.key, other.value);
    }
}

static void s_judge_standby (health_findings_t *findings, const char *name, const status_standby_t *standby)
{
    if (standby->needs_consent)
        s_add_other_database (findings, name, standby->agent, standby->endpoint);
    else if (standby->misconfigured)
        health_add (findings, &s_wrong_standby, name, "agent %s at %s cannot serve it: %s", standby->agent,
                    standby->endpoint, standby->error);
}

static void s_judge_rm (health_findings_t *findings, const survey_t *survey, const survey_rm_t *rm)
{
    if (*s_restored_point (rm))
        s_add_restore (findings, survey, rm);
    else
        s_judge_lost (findings, rm);

    const status_replication_t *replication = rm->entry.replication;
    if (replication && *replication->left_out)
        health_add (findings, &s_left_out, rm->entry.rm, "its standby \"%s\" is far behind",
                    replication->left_out);
    else if (replication && replication->lagging)
        health_add (findings, &s_lagging, rm->entry.rm, "its standby \"%s\" does not keep up",
                    replication->lagging);

    s_judge_unlogged (findings, rm);
    if (rm->agent_view)
        s_judge_prepared (findings, survey, rm->agent_view);
    uint64_t foreign =
        rm->agent_view ? rm->agent_view->foreign : rm->entry.foreign; /* The agent's count is newer. */
    if (foreign > 0)
        health_add (findings, &s_foreign, rm->entry.rm,
                    "it has %" PRIu64 " prepared branches of another cluster", foreign);
    for (size_t i = 0; i < rm->entry.standby.n; i++)
        s_judge_standby (findings, rm->entry.rm, &rm->entry.standby.items[i]);
}

/* A check of the database that has failed keeps transactions from committing, or puts data at risk. */
static void s_judge_checks (health_findings_t *findings, const survey_rm_t *rm)
{
    if (!rm->agent || rm->agent->reply == REPLY_MALFORMED)
        return;
    if (!rm->agent_view && rm->condition == CONDITION_UP)
        health_add (findings, &s_not_asked, rm->entry.rm, "its agent %s cannot be asked at %s",
                    rm->entry.agent, rm->entry.endpoint);

    for (size_t i = 0; rm->agent_view && i < rm->agent_view->warnings.n; i++) {
        const status_finding_t *check = &rm->agent_view->warnings.items[i];
        const finding_kind_t kind = {.check = check->check,
                                     .result = check->result,
                                     .consequence = check->consequence,
                                     .remedy = check->remedy};
        if (check->result == RESULT_FAILED)
            health_add (findings, &kind, rm->entry.rm, "%s", check->text);
    }
}

/* --- transactions -------------------------------------------------------------------- */

static const finding_kind_t s_damage = {
    .check = "damage",
    .result = RESULT_FAILED,
    .consequence = "the databases can differ",
    .remedy = "repair the data; this command says how to go on: txctl damage",
    .commands = {"txctl damage"},
};

/* The transactions are many and alike, so they make one finding. */
static void s_judge_damage (health_findings_t *findings, status_damage_list_t list)
{
    const status_damage_t *first = NULL;
    size_t n_transactions = 0;
    for (size_t i = 0; i < list.n; i++) {
        if (!*list.items[i].gtrid)
            health_add (findings, &s_damage, "cluster", "%s", list.items[i].text);
        else if (n_transactions++ == 0)
            first = &list.items[i];
    }

    if (n_transactions == 1)
        health_add (findings, &s_damage, "cluster", "%s", first->text);
    else if (first)
        health_add (findings, &s_damage, "cluster", "%zu transactions are or may be mixed, such as %s",
                    n_transactions, first->gtrid);
}

static void s_judge_progress (health_findings_t *findings, const status_replica_t *status)
{
    if (status->n_stuck > 0)
        health_add (findings, &s_stuck_branches, "cluster", "%" PRIu64 " transactions do not end, such as %s",
                    status->n_stuck, status->one_stuck);
    if (*status->awaited_rms)
        health_add (findings, &s_log_unchecked, "cluster",
                    "these databases have not accepted the leader's log yet: %s", status->awaited_rms);
}

/* --- agents -------------------------------------------------------------------------- */

static const finding_kind_t s_unregistered = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "it cannot serve its databases",
    .remedy = "check agent/coordinator, the network and the agent's log",
};
static const finding_kind_t s_unheard = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "applications cannot use its databases",
    .remedy = "start it. If it and its databases are gone for good: txctl agent forget NAME",
    .commands = {"txctl agent forget NAME"},
};
static const finding_kind_t s_standby_silent = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "it cannot take over a database",
    .remedy = "start it as a standby. If it is gone for good: txctl agent forget NAME",
    .commands = {"txctl agent forget NAME"},
};
static const finding_kind_t s_refused = {
    .check = "agents",
    .result = RESULT_FAILED,
    .consequence = "it cannot serve its databases",
    .remedy = "correct its configuration",
};

void health_judge_agent (health_findings_t *findings, const survey_daemon_t *agent)
{
    if (!agent->agent->registered)
        health_add (findings, &s_unregistered, agent->subject, "it is not registered with a leader");
}

/* The state of a database names its agent's silence, so only agents without a database are named here. */
static void s_judge_agents (health_findings_t *findings, const status_replica_t *status)
{
    for (size_t i = 0; i < status->agents.n; i++) {
        const status_known_agent_t *agent = &status->agents.items[i];
        char subject[SUBJECT_SIZE];
        snprintf (subject, sizeof subject, "agent %s", agent->agent);
        if (!*agent->endpoint)
            health_add (findings, &s_unheard, subject, "it has not been heard since the coordinator started");
        else if (agent->silent_ms > 0 && !cluster_agent_serves (status->rms, agent->agent))
            health_add (findings, &s_standby_silent, subject, "it serves no database, and is unreachable");
    }

    for (size_t i = 0; i < status->refused_agents.n; i++) {
        const status_refused_agent_t *agent = &status->refused_agents.items[i];
        health_add (findings, &s_refused, "cluster", "agent %s is refused: %s", agent->agent, agent->error);
    }
}

/* --- gateways ------------------------------------------------------------------------ */

static const finding_kind_t s_gateway_silent = {
    .check = "reachability",
    .result = RESULT_FAILED,
    .consequence = "programs in Go and Node.js, and those on HTTP, depend on the other gateways",
    .remedy = "start txgate there, or repair the network between it and the leader. If it is gone for good, "
              "take it out of gates in cluster.cfg",
};
static const finding_kind_t s_no_gateway = {
    .check = "gateways",
    .result = RESULT_FAILED,
    .consequence = "programs in Go and Node.js, and those on HTTP, cannot commit",
    .remedy = "start txgate there, or repair the network between it and the leader",
};

static void s_judge_gateways (health_findings_t *findings, const status_replica_t *status)
{
    if (status->leading && status->missing_gateways && *status->missing_gateways)
        health_add (findings, status->gateways.n > 0 ? &s_gateway_silent : &s_no_gateway, "gateways",
                    "the leader does not hear the txgate of %s", status->missing_gateways);
}

/* --- the whole ----------------------------------------------------------------------- */

/* txctl status shows only the first findings, so causes come before their effects. */
static void s_judge (health_findings_t *findings, const survey_t *survey, bool with_checks)
{
    const status_replica_t *coordinator = survey->coordinator;

    s_judge_malformed (findings, (survey_daemons_t){&survey->first, 1});
    s_judge_malformed (findings, survey->replicas);
    s_judge_malformed (findings, survey->agents);
    s_judge_reloads (findings, survey);
    if (survey->first.agent)
        health_judge_agent (findings, &survey->first);
    if (coordinator) {
        s_judge_group (findings, survey);
        s_judge_damage (findings, coordinator->damage);
    }

    if (coordinator && !coordinator->leading && !survey_is_leaderless (survey))
        return; /* A follower knows too little of the databases. */

    for (size_t i = 0; i < survey->rms.n; i++) {
        s_judge_served (findings, survey, &survey->rms.items[i]);
        if (with_checks)
            s_judge_checks (findings, &survey->rms.items[i]);
        s_judge_rm (findings, survey, &survey->rms.items[i]);
    }

    if (coordinator) {
        s_judge_agents (findings, coordinator);
        s_judge_gateways (findings, coordinator);
        s_judge_progress (findings, coordinator);
    }
}

health_findings_t health_judge (const survey_t *survey)
{
    health_findings_t findings = {.region = survey->region};
    s_judge (&findings, survey, true);
    return findings;
}

health_findings_t health_judge_without_checks (const survey_t *survey)
{
    health_findings_t findings = {.region = survey->region};
    s_judge (&findings, survey, false);
    return findings;
}

health_verdict_t health_of (health_finding_list_t findings)
{
    health_t health = HEALTH_GOOD;
    for (size_t i = 0; i < findings.n; i++) {
        status_result_t result = findings.items[i].result;
        if (result == RESULT_FAILED || result == RESULT_WARNING)
            return (health_verdict_t){.health = HEALTH_BAD};
        if (result == RESULT_UNKNOWN)
            health = HEALTH_UNKNOWN;
    }
    return (health_verdict_t){.health = health, .healthy = health == HEALTH_GOOD};
}
