/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"
#include "admin/cluster.h"
#include "admin/health.h"

enum {
    ASK_MS = 2000,      /* how long txgate looks for a coordinator */
    OTHERS_MS = 2000,   /* how long it waits for all replicas, and then for all agents */
    IN_DOUBT_MS = 3000, /* a branch that has waited for so long is in doubt, as for txctl in-doubt */
};

/* Metrics and readiness need no login. */
static const admin_viewer_t s_nobody = {.rms = ""};

/* --- the format ----------------------------------------------------------------------- */

/* One family of samples: its name, type and help come once, in front of the first sample. */
typedef struct family {
    FILE *out;
    const char *name, *type, *help;
    bool begun;
} family_t;

/* Prints NAME="VALUE".  One byte that is not UTF-8 would make Prometheus refuse all metrics. */
static void s_print_label (FILE *out, const char *name, const char *value)
{
    char *text = quote_new (QUOTE_TERMINAL, value);
    fprintf (out, "%s=\"", name);
    for (const char *at = text; *at; at++) {
        if (*at == '\\' || *at == '"')
            fputc ('\\', out);
        fputc (*at, out);
    }
    fputc ('"', out);
    free (text);
}

/* Prints one sample with up to two labels.  A label whose name is NULL is left out. */
static void s_sample (family_t *self, const char *label, const char *value, const char *second_label,
                      const char *second_value, double number)
{
    if (!self->begun)
        fprintf (self->out, "# HELP %s %s\n# TYPE %s %s\n", self->name, self->help, self->name, self->type);
    self->begun = true;

    fputs (self->name, self->out);
    if (label) {
        fputc ('{', self->out);
        s_print_label (self->out, label, value);
    }
    if (second_label) {
        fputc (',', self->out);
        s_print_label (self->out, second_label, second_value);
    }
    fprintf (self->out, "%s %.17g\n", label ? "}" : "", number);
}

/* A family whose samples are one member of structs of the same type. */
typedef struct column {
    const char *name, *type, *help;
    size_t offset;
    bool is_flag; /* the member is a bool; otherwise a uint64_t */
    double unit;  /* the factor that converts the member to the metric's unit */
} column_t;

/* The offset and is_flag of a column.  A member of any other type does not compile. */
#define AT(type, member)                                                                                     \
    offsetof (type, member), _Generic(((type *) 0)->member, bool : true, uint64_t : false)
#define COLUMNS(columns) columns, sizeof columns / sizeof *columns

/* One of these structs, with the value of its label.  A row without a struct gives no sample. */
typedef struct row {
    const char *name;
    const void *values;
} row_t;

static void s_columns (FILE *out, const char *label, const row_t *rows, size_t n_rows,
                       const column_t *columns, size_t n_columns)
{
    for (const column_t *column = columns; column < columns + n_columns; column++) {
        family_t family = {out, column->name, column->type, column->help, false};
        for (size_t i = 0; i < n_rows; i++) {
            if (!rows[i].values)
                continue;
            const void *member = (const char *) rows[i].values + column->offset;
            uint64_t value = column->is_flag ? *(const bool *) member : *(const uint64_t *) member;
            s_sample (&family, label, rows[i].name, NULL, NULL, (double) value * column->unit);
        }
    }
}

/* --- the daemons -------------------------------------------------------------------------- */

/* Prints whether each daemon is up, and these columns of its status. */
static void s_print_daemons (family_t up, const char *label, survey_daemons_t daemons,
                             const column_t *columns, size_t n_columns)
{
    row_t *rows = mem_calloc (daemons.n + 1, sizeof *rows);
    for (size_t i = 0; i < daemons.n; i++) {
        const survey_daemon_t *daemon = &daemons.items[i];
        rows[i] = (row_t){daemon->name, daemon->replica ? (const void *) daemon->replica : daemon->agent};
        s_sample (&up, label, daemon->name, NULL, NULL, daemon->reply == REPLY_VALID);
    }
    s_columns (up.out, label, rows, daemons.n, columns, n_columns);
    free (rows);
}

static void s_print_replicas (FILE *out, survey_daemons_t replicas)
{
    static const column_t columns[] = {
        {"txcoord_replica_leads", "gauge", "1: this replica leads.", AT (status_replica_t, leading), 1},
        {"txcoord_replica_has_lease", "gauge", "1: this leader answers without asking the others.",
         AT (status_replica_t, lease), 1},
        {"txcoord_replica_elections_total", "counter", "Elections that the replica has won.",
         AT (status_replica_t, elections), 1},
        {"txcoord_replica_applied_slot", "gauge", "How far the replica has applied the log.",
         AT (status_replica_t, applied_slot), 1},
        {"txcoord_log_forced_writes_total", "counter", "Forced writes of the log.",
         AT (status_replica_t, log.forced), 1},
        {"txcoord_log_forced_write_seconds_total", "counter", "The time that their fsyncs have taken.",
         AT (status_replica_t, log.forced_us), 0.000001},
        {"txcoord_log_write_wait_seconds", "gauge", "For how long the disk has not finished a write.",
         AT (status_replica_t, log.wait_ms), 0.001},
        {"txcoord_replica_lag_seconds", "gauge",
         "For how long the replica has lacked a decision, or the leader has waited for a majority.",
         AT (status_replica_t, lag_ms), 0.001},
        {"txcoord_failures_total", "counter",
         "Transactions that were rolled back because of txcoord or a server, and not because of their SQL.",
         AT (status_replica_t, counters.failures), 1},
        {"txcoord_log_entries_total", "counter", "Entries written to the log.",
         AT (status_replica_t, log.entries), 1},
        {"txcoord_log_free_bytes", "gauge", "Free space for the log.", AT (status_replica_t, log.free_bytes),
         1},
        {"txcoord_log_space_low", "gauge", "1: the disk of the log is nearly full.",
         AT (status_replica_t, space_low), 1},
        {"txcoord_snapshots_total", "counter", "Snapshots that the replica has confirmed.",
         AT (status_replica_t, snapshots.whole), 1},
        {"txcoord_snapshots_void_total", "counter", "Attempts at a snapshot that had to be repeated.",
         AT (status_replica_t, snapshots.voided), 1},
        {"txcoord_snapshot_pauses_total", "counter", "Pauses of commits for snapshots.",
         AT (status_replica_t, snapshots.pauses), 1},
        {"txcoord_snapshot_paused_seconds_total", "counter", "How long commits have paused for snapshots.",
         AT (status_replica_t, snapshots.paused_ms), 0.001},
        {"txcoord_snapshot_longest_pause_seconds", "gauge", "The longest pause since the process started.",
         AT (status_replica_t, snapshots.longest_pause_ms), 0.001},
        {"txcoord_snapshot_held_commits_total", "counter", "Commits that had to wait for the end of a pause.",
         AT (status_replica_t, snapshots.held_commits), 1},
        {"txcoord_snapshot_readers", "gauge", "Readers that wait for a snapshot, or are taking it.",
         AT (status_replica_t, snapshots.requests), 1},
        {"txcoord_messages_received_total", "counter", "Messages that the replica has received.",
         AT (status_replica_t, counters.messages_in), 1},
        {"txcoord_messages_refused_total", "counter", "Messages that the replica has refused.",
         AT (status_replica_t, counters.refused), 1}};
    family_t up = {out, "txcoord_replica_up", "gauge", "1: the replica answers.", false};
    s_print_daemons (up, "replica", replicas, COLUMNS (columns));
}

static void s_print_agents (FILE *out, survey_daemons_t agents)
{
    static const column_t columns[] = {
        {"txcoord_agent_branches_committed_total", "counter", "Branches that the agent has seen committed.",
         AT (status_agent_t, counters.commits), 1},
        {"txcoord_agent_one_phase_commits_total", "counter",
         "Transactions that the agent has committed without the coordinator.",
         AT (status_agent_t, counters.one_phase_commits), 1},
        {"txcoord_agent_branches_rolled_back_total", "counter",
         "Branches that the agent has seen rolled back.", AT (status_agent_t, counters.rollbacks), 1},
        {"txcoord_agent_branches_active", "gauge", "Branches that have not voted.",
         AT (status_agent_t, counters.active), 1},
        {"txcoord_agent_branches_prepared", "gauge", "Branches that have voted.",
         AT (status_agent_t, counters.prepared), 1}};
    family_t up = {out, "txcoord_agent_up", "gauge", "1: the agent answers.", false};
    s_print_daemons (up, "agent", agents, COLUMNS (columns));
}

/* Prints the metrics of the whole group, from the leader's status. */
static void s_print_transactions (FILE *out, const status_replica_t *leader)
{
    static const column_t columns[] = {
        {"txcoord_heuristics_total", "counter", "Branches that did not end as decided, or may not have.",
         AT (status_replica_t, counters.heuristics), 1},
        {"txcoord_transactions_running", "gauge",
         "Transactions from the request for their commit until all has ended.",
         AT (status_replica_t, transactions), 1},
        {"txcoord_sessions", "gauge", "Open sessions of applications.", AT (status_replica_t, sessions), 1},
        {"txcoord_outcomes_unconfirmed", "gauge",
         "Outcomes that an agent or application has not confirmed yet.", AT (status_replica_t, outcomes), 1},
        {"txcoord_entries", "gauge", "Entries of the key-value store.", AT (status_replica_t, kv.entries), 1},
        {"txcoord_locks", "gauge", "Named locks that are not free.", AT (status_replica_t, kv.locks), 1},
        {"txcoord_lock_waiters", "gauge", "Requests that wait for a named lock.",
         AT (status_replica_t, kv.lock_waiters), 1},
        {"txcoord_locks_obstructed", "gauge",
         "Named locks that were released, and wait for the end of a guarded transaction.",
         AT (status_replica_t, kv.locks_obstructed), 1},
        {"txcoord_watches", "gauge", "Watches that wait for a change of an entry.",
         AT (status_replica_t, kv.watches), 1},
        {"txcoord_entry_changes_waiting", "gauge",
         "Changes of entries that wait for the caches of applications.",
         AT (status_replica_t, kv.changes_waiting), 1}};
    family_t decided = {out, "txcoord_transactions_total", "counter",
                        "Transactions that were decided in the log.", false};
    for (size_t i = 0; i < leader->modes.n; i++) {
        const status_mode_t *mode = &leader->modes.items[i];
        s_sample (&decided, "outcome", "committed", "mode", mode->mode, (double) mode->commits);
        s_sample (&decided, "outcome", "rolled back", "mode", mode->mode, (double) mode->aborts);
    }
    s_columns (out, NULL, &(row_t){"", leader}, 1, COLUMNS (columns));
}

/* Prints the beginning of a histogram's sample, up to the end of its first label. */
static void s_print_part (FILE *out, const char *name, const char *part, const status_latency_t *latency)
{
    fprintf (out, "%s_%s{", name, part);
    s_print_label (out, "phase", latency->phase);
}

static void s_print_histogram (FILE *out, const char *name, const status_latency_t *latency)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < latency->counts.n; i++) {
        char bound[32] = "+Inf";
        if (i < latency->bounds_ms.n)
            snprintf (bound, sizeof bound, "%g", (double) latency->bounds_ms.items[i] / 1000);
        sum += latency->counts.items[i];
        s_print_part (out, name, "bucket", latency);
        fprintf (out, ",le=\"%s\"} %" PRIu64 "\n", bound, sum);
    }

    s_print_part (out, name, "sum", latency);
    fprintf (out, "} %g\n", (double) latency->sum_ms / 1000);
    s_print_part (out, name, "count", latency);
    fprintf (out, "} %" PRIu64 "\n", sum);
}

static void s_print_latencies (FILE *out, const status_replica_t *leader)
{
    static const char name[] = "txcoord_commit_seconds";
    fprintf (
        out,
        "# HELP %s How long commits take from their request until they are decided, and until all branches "
        "have ended.\n# TYPE %s histogram\n",
        name, name);
    for (size_t i = 0; i < leader->latencies.n; i++)
        s_print_histogram (out, name, &leader->latencies.items[i]);
}

static void s_print_refused (FILE *out, const status_replica_t *leader)
{
    family_t family = {out, "txcoord_agents_refused", "gauge",
                       "Agents that run, and may not serve their databases.", false};
    s_sample (&family, NULL, NULL, NULL, NULL, (double) leader->refused_agents.n);
}

/* True if two findings are problems that get the same labels. */
static bool s_is_same_problem (const health_finding_t *a, const health_finding_t *b)
{
    if (a->result == RESULT_UNKNOWN || b->result == RESULT_UNKNOWN)
        return false;
    return strcmp (a->check, b->check) == 0 && strcmp (a->subject, b->subject) == 0;
}

/* Counts the findings in this range of the list that are the same problem as `finding`. */
static unsigned s_count_problem (const health_finding_t *finding, const health_finding_t *from,
                                 const health_finding_t *to)
{
    unsigned count = 0;
    for (const health_finding_t *other = from; other < to; other++)
        if (s_is_same_problem (finding, other))
            count++;
    return count;
}

/* Prints the findings of txctl status.  Prometheus refuses two samples with the same labels, so the first
 * finding of a problem counts the later ones. */
static health_t s_print_problems (FILE *out, const survey_t *survey)
{
    health_finding_list_t findings = health_judge (survey).list;
    family_t problems = {out, "txcoord_problems", "gauge", "Problems that txctl status shows.", false};

    for (size_t i = 0; i < findings.n; i++) {
        const health_finding_t *finding = &findings.items[i];
        if (finding->result == RESULT_UNKNOWN || s_count_problem (finding, findings.items, finding) > 0)
            continue;
        s_sample (&problems, "check", finding->check, "subject", finding->subject,
                  s_count_problem (finding, finding, findings.items + findings.n));
    }
    return health_of (findings).health;
}

/* A txgate that cannot see gives no sample for health, so that it cannot contradict one that can. */
static void s_print_health (FILE *out, health_t health)
{
    family_t known = {out, "txcoord_health_known", "gauge",
                      "0: this txgate cannot see whether the cluster is healthy.", false};
    family_t healthy = {out, "txcoord_healthy", "gauge", "1: the cluster is healthy. 0: it has a problem.",
                        false};
    s_sample (&known, NULL, NULL, NULL, NULL, health != HEALTH_UNKNOWN);
    if (health != HEALTH_UNKNOWN)
        s_sample (&healthy, NULL, NULL, NULL, NULL, health == HEALTH_GOOD);
}

/* --- resource managers -------------------------------------------------------------------- */

static unsigned s_count_standbys (const status_rm_t *rm)
{
    unsigned count = 0;
    for (size_t i = 0; i < rm->standby.n; i++)
        if (!rm->standby.items[i].misconfigured)
            count++;
    return count;
}

static void s_print_rms (FILE *out, status_rm_list_t rms)
{
    static const column_t columns[] = {
        {"txcoord_rm_up", "gauge", "1: the resource manager is served.", AT (status_rm_t, up), 1},
        {"txcoord_rm_agent_silent_seconds", "gauge", "For how long its agent has been unreachable.",
         AT (status_rm_t, silent_ms), 0.001},
        {"txcoord_rm_trouble_seconds", "gauge",
         "For how long its agent has reported an error of the database.", AT (status_rm_t, error_ms), 0.001},
        {"txcoord_rm_foreign_branches", "gauge", "Prepared branches of other clusters, which hold locks.",
         AT (status_rm_t, foreign), 1},
        {"txcoord_rm_unswept_commits", "gauge",
         "Commits whose markers the agent has not checked and deleted yet.", AT (status_rm_t, unswept), 1},
        {"txcoord_rm_gap", "gauge",
         "1: the database was restored from a copy that is older than the log's history.",
         AT (status_rm_t, gap), 1}};
    row_t *rows = mem_calloc (rms.n + 1, sizeof *rows);
    for (size_t i = 0; i < rms.n; i++)
        rows[i] = (row_t){rms.items[i].rm, &rms.items[i]};

    s_columns (out, "rm", rows, rms.n, COLUMNS (columns));
    free (rows);

    family_t rejects = {out, "txcoord_rm_rejects_log", "gauge",
                        "1: the database shows commits that the coordinator's log lacks.", false};
    family_t standby = {out, "txcoord_rm_standby_agents", "gauge", "Agents that can take the database over.",
                        false};
    for (size_t i = 0; i < rms.n; i++)
        s_sample (&rejects, "rm", rms.items[i].rm, NULL, NULL, *rms.items[i].objection != '\0');
    for (size_t i = 0; i < rms.n; i++)
        s_sample (&standby, "rm", rms.items[i].rm, NULL, NULL, s_count_standbys (&rms.items[i]));
}

static void s_print_warnings (FILE *out, const survey_t *survey, bool accepted, const char *name,
                              const char *help)
{
    family_t family = {out, name, "gauge", help, false};
    for (size_t i = 0; i < survey->rms.n; i++) {
        const status_database_t *agent_view = survey->rms.items[i].agent_view;
        if (!agent_view)
            continue;
        unsigned count = 0;
        for (size_t k = 0; k < agent_view->warnings.n; k++)
            if ((agent_view->warnings.items[k].result == RESULT_ACCEPTED) == accepted)
                count++;
        s_sample (&family, "rm", agent_view->rm, NULL, NULL, count);
    }
}

/* Prints what the agents know of the resource managers that they serve. */
static void s_print_databases (FILE *out, const survey_t *survey)
{
    static const column_t columns[] = {
        {"txcoord_rm_connections", "gauge", "Open connections of the agent to the database.",
         AT (status_database_t, connections), 1},
        {"txcoord_rm_connections_used", "gauge", "Connections that have a branch.",
         AT (status_database_t, pinned), 1},
        {"txcoord_rm_connections_lost_total", "counter", "Connections that broke, and were made anew.",
         AT (status_database_t, lost), 1},
        {"txcoord_rm_requests_waiting", "gauge", "Transactions that wait for a connection.",
         AT (status_database_t, waiting), 1},
        {"txcoord_rm_longest_wait_seconds", "gauge", "For how long the oldest of them has waited.",
         AT (status_database_t, longest_wait_ms), 0.001},
        {"txcoord_rm_waits_total", "counter", "Waits for a connection that have ended.",
         AT (status_database_t, n_waits), 1},
        {"txcoord_rm_wait_seconds_total", "counter", "The time that these waits have taken.",
         AT (status_database_t, waited_ms), 0.001},
        {"txcoord_rm_overloads_total", "counter",
         "Transactions that got no connection in half of their time-out.",
         AT (status_database_t, n_overloads), 1},
        {"txcoord_rm_lost_commits", "gauge", "Committed transactions that the database lacks.",
         AT (status_database_t, n_lost), 1},
        {"txcoord_rm_perhaps_lost_commits", "gauge", "Committed transactions that the database may lack.",
         AT (status_database_t, n_unsure), 1},
        {"txcoord_rm_unlogged_commits", "gauge", "Commits in the database for which the log has no outcome.",
         AT (status_database_t, n_unlogged), 1}};
    row_t *rows = mem_calloc (survey->rms.n + 1, sizeof *rows);
    for (size_t i = 0; i < survey->rms.n; i++)
        rows[i] = (row_t){survey->rms.items[i].entry.rm, survey->rms.items[i].agent_view};

    s_columns (out, "rm", rows, survey->rms.n, COLUMNS (columns));
    free (rows);
    s_print_warnings (out, survey, false, "txcoord_rm_warnings",
                      "Checks of txctl doctor that the database does not pass, without the accepted ones.");
    s_print_warnings (out, survey, true, "txcoord_rm_accepted_warnings",
                      "Warnings that an operator has accepted.");
}

/* --- branches and lock waits --------------------------------------------------------------- */

/* The branches and lock waits of one resource manager. */
typedef struct tally {
    const char *rm;
    json_t *gtrids; /* the branches in doubt, as keys, because both the leader and an agent can list one */
    uint64_t n_in_doubt, oldest_in_doubt_ms, oldest_open_ms;
    uint64_t n_waits, longest_wait_ms;
} tally_t;

/* Returns the element of `tallies` for this name, and adds a missing one.  It is valid until the next
 * call. */
static tally_t *s_tally_of (buffer_t *tallies, const char *rm)
{
    tally_t *all = (void *) tallies->bytes;
    for (size_t i = 0; i < tallies->size / sizeof *all; i++)
        if (strcmp (all[i].rm, rm) == 0)
            return &all[i];
    tally_t *added = (void *) buffer_extend (tallies, sizeof *added);
    *added = (tally_t){.rm = rm, .gtrids = json_object()};
    return added;
}

static void s_raise (uint64_t *maximum, uint64_t value)
{
    if (value > *maximum)
        *maximum = value;
}

static void s_add_in_doubt (buffer_t *tallies, const char *rm, const char *gtrid, uint64_t waits_ms)
{
    tally_t *tally = s_tally_of (tallies, rm);
    json_object_set_new (tally->gtrids, gtrid, json_true());
    tally->n_in_doubt = json_object_size (tally->gtrids);
    s_raise (&tally->oldest_in_doubt_ms, waits_ms);
}

/* Counts a branch that an agent has listed. */
static void s_add_branch (buffer_t *tallies, const answer_branch_t *branch)
{
    bool is_open = branch->phase == BRANCH_ACTIVE;
    if (is_open)
        s_raise (&s_tally_of (tallies, branch->rm)->oldest_open_ms, branch->age_ms);
    if (branch->quarantined || (!is_open && branch->waits_ms >= IN_DOUBT_MS))
        s_add_in_doubt (tallies, branch->rm, branch->gtrid, branch->waits_ms);
}

/* Counts the waiting branches of a transaction that the leader has listed. */
static void s_add_transaction (buffer_t *tallies, const answer_transaction_t *transaction)
{
    if (transaction->age_ms < IN_DOUBT_MS)
        return;

    for (size_t i = 0; i < transaction->branches.n; i++) {
        const answer_tx_branch_t *branch = &transaction->branches.items[i];
        if (*branch->waits)
            s_add_in_doubt (tallies, branch->rm, transaction->gtrid, transaction->age_ms);
    }
}

static void s_add_wait (buffer_t *tallies, const answer_lock_wait_t *wait)
{
    tally_t *tally = s_tally_of (tallies, wait->rm);
    tally->n_waits++;
    s_raise (&tally->longest_wait_ms, wait->waits_ms);
}

/* Prints the tallies, and frees them. */
static void s_print_tallies (FILE *out, buffer_t tallies)
{
    static const column_t columns[] = {
        {"txcoord_rm_branches_in_doubt", "gauge",
         "Branches that have waited for three seconds to end, or wait for an operator.",
         AT (tally_t, n_in_doubt), 1},
        {"txcoord_rm_oldest_in_doubt_seconds", "gauge", "For how long the oldest of them has waited.",
         AT (tally_t, oldest_in_doubt_ms), 0.001},
        {"txcoord_rm_oldest_open_seconds", "gauge",
         "For how long the oldest branch is open that has not voted, and holds locks.",
         AT (tally_t, oldest_open_ms), 0.001},
        {"txcoord_rm_lock_waits", "gauge",
         "Sessions that wait for a lock, if a global transaction is involved.", AT (tally_t, n_waits), 1},
        {"txcoord_rm_longest_lock_wait_seconds", "gauge", "For how long the one that waits longest does.",
         AT (tally_t, longest_wait_ms), 0.001}};
    tally_t *all = (void *) tallies.bytes;
    size_t n = tallies.size / sizeof *all;
    row_t *rows = mem_calloc (n + 1, sizeof *rows);
    for (size_t i = 0; i < n; i++) {
        rows[i] = (row_t){all[i].rm, &all[i]};
        json_decref (all[i].gtrids);
    }

    s_columns (out, "rm", rows, n, COLUMNS (columns));
    free (rows);
    free (all);
}

/* Asks only the agents that have given their status, so that a silent one costs no further time. */
static void s_add_agents (buffer_t *tallies, const survey_t *survey)
{
    field_texts_t endpoints = {0};
    for (size_t i = 0; i < survey->agents.n; i++)
        if (survey->agents.items[i].reply == REPLY_VALID)
            field_texts_add (&endpoints, survey->agents.items[i].endpoint, survey->region);

    const admin_reply_t *replies = admin_ask_all (endpoints, admin_request ("branches"),
                                                  answer_branches_fields(), OTHERS_MS, survey->region);
    for (size_t i = 0; i < endpoints.n; i++) {
        const answer_branches_t *answer = replies[i].answer;
        for (size_t k = 0; answer && k < answer->branches.n; k++)
            s_add_branch (tallies, &answer->branches.items[k]);
    }
}

static void s_print_branches (FILE *out, const cluster_t *cluster, const survey_t *survey)
{
    buffer_t tallies = {0};
    for (size_t i = 0; i < survey->rms.n; i++)
        s_tally_of (&tallies, survey->rms.items[i].entry.rm);
    s_add_agents (&tallies, survey);

    errinfo_t error;
    const answer_in_doubt_t *leader =
        cluster_ask (cluster, "in-doubt", NULL, answer_in_doubt_fields(), &error);
    for (size_t i = 0; leader && i < leader->waiting.transactions.n; i++)
        s_add_transaction (&tallies, &leader->waiting.transactions.items[i]);

    const cluster_waits_t *waits = cluster_list_waits (cluster, &error);
    for (size_t i = 0; waits && i < waits->waits.n; i++)
        s_add_wait (&tallies, &waits->waits.items[i].wait);

    s_print_tallies (out, tallies);
}

/* --- the answers --------------------------------------------------------------------------- */

char *metrics_text (const char *endpoints)
{
    region_t region = {0};
    const cluster_t cluster = {
        .endpoints = endpoints, .timeout_ms = ASK_MS, .region = &region, .viewer = &s_nobody};
    errinfo_t error;
    char *text;
    size_t size;
    FILE *out = open_memstream (&text, &size);
    ASSERT (out != NULL);

    survey_t *survey = survey_new (&cluster, &error);
    bool has_leader = false;
    if (survey) {
        survey_ask_replicas (survey, OTHERS_MS);
        if (survey_leader (survey))
            survey_ask_agents (survey, &cluster, SURVEY_ALL, OTHERS_MS);
        has_leader = survey_leader (survey) != 0;
        s_print_replicas (out, survey->replicas);
    }

    s_print_health (out, survey ? s_print_problems (out, survey) : HEALTH_UNKNOWN);

    family_t family = {out, "txcoord_has_leader", "gauge", "1: a leader serves the group.", false};
    if (has_leader || (survey && survey_is_leaderless (survey)))
        s_sample (&family, NULL, NULL, NULL, NULL, has_leader);
    if (has_leader) {
        s_print_transactions (out, survey->coordinator);
        s_print_latencies (out, survey->coordinator);
        s_print_refused (out, survey->coordinator);
        s_print_rms (out, survey->coordinator->rms);
        s_print_agents (out, survey->agents);
        s_print_databases (out, survey);
        s_print_branches (out, &cluster, survey);
    }

    region_clear (&region);
    fclose (out);
    return text;
}

char *metrics_readiness (const char *endpoints)
{
    region_t region = {0};
    const cluster_t cluster = {
        .endpoints = endpoints, .timeout_ms = ASK_MS, .region = &region, .viewer = &s_nobody};
    errinfo_t error;
    char text[TEXT_MAX + 64] = "";

    /* Only a leader answers this request. */
    const status_directory_t *answer = cluster_ask_directory (&cluster, &error);
    const char *key_problem = answer ? NULL : survey_key_problem (NULL, &cluster, &error);
    if (key_problem)
        snprintf (text, sizeof text, "txgate has no valid monitor key: %s\n", key_problem);
    else if (!answer)
        snprintf (text, sizeof text, "no leader serves the group\n");

    region_clear (&region);
    return mem_strdup (text);
}
