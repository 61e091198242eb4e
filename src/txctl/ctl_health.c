/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_health.c - status: whether all is well, and the summary of ten lines. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "status/any_text.h"
#include "txctl/ctl.h"

/* The summary fits into ten lines: the verdict, four lines of figures, and PROBLEM_LINES. */
enum { PROBLEM_LINES = 5, NAMES_SHOWN = 4 };

/* --- problems ---------------------------------------------------------------------- */

/* Returns the finding's text without its subject, if it begins with that. */
static const char *s_predicate (const health_finding_t *finding)
{
    size_t size = strlen (finding->subject);
    bool names_subject = strncmp (finding->text, finding->subject, size) == 0 && finding->text[size] == ' ';
    return names_subject ? finding->text + size : finding->text;
}

/* Returns the finding as one line. */
static const char *s_problem (const health_finding_t *finding, region_t *region)
{
    if (strcmp (finding->subject, "cluster") == 0 || s_predicate (finding) != finding->text)
        return region_printf (region, "%s; %s", finding->text, finding->remedy);
    return region_printf (region, "%s: %s; %s", finding->subject, finding->text, finding->remedy);
}

/* True if two findings say the same of different databases.  The subjects of daemons have two words. */
static bool s_are_alike (const health_finding_t *one, const health_finding_t *other)
{
    if (strchr (one->subject, ' ') || strchr (other->subject, ' ') ||
        strcmp (one->subject, other->subject) == 0)
        return false;
    if (one->result != other->result || strcmp (one->check, other->check) != 0)
        return false;
    return strcmp (s_predicate (one), s_predicate (other)) == 0 && strcmp (one->remedy, other->remedy) == 0;
}

health_finding_list_t ctl_merge_findings (health_finding_list_t findings, region_t *region)
{
    health_finding_t *merged = region_alloc (region, findings.n, sizeof *merged);
    bool *is_merged = region_alloc (region, findings.n, sizeof *is_merged);
    size_t n = 0;

    for (size_t i = 0; i < findings.n; i++) {
        if (is_merged[i])
            continue;

        const health_finding_t *first = &findings.items[i];
        const char *subjects = first->subject;
        size_t count = 1;
        for (size_t k = i + 1; k < findings.n; k++) {
            if (!s_are_alike (first, &findings.items[k]))
                continue;
            is_merged[k] = true;
            if (++count <= NAMES_SHOWN)
                subjects = region_printf (region, "%s, %s", subjects, findings.items[k].subject);
        }
        if (count > NAMES_SHOWN)
            subjects = region_printf (region, "%s and %zu more", subjects, count - NAMES_SHOWN);

        merged[n] = *first;
        merged[n].subject = subjects;
        if (count > 1 && s_predicate (first) != first->text)
            merged[n].text = region_printf (region, "each%s", s_predicate (first));
        n++;
    }
    return (health_finding_list_t){merged, n};
}

ctl_status_t ctl_health_status (health_finding_list_t findings)
{
    static const ctl_status_t statuses[] = {
        [HEALTH_GOOD] = CTL_OK, [HEALTH_UNKNOWN] = CTL_UNSEEN, [HEALTH_BAD] = CTL_FOUND};
    return statuses[health_of (findings).health];
}

ctl_status_t ctl_health_unseen (const ctl_options_t *options, const errinfo_t *error)
{
    ctl_status_t status = ctl_told (error->code, error);
    if (error->code != TXC_ECONN)
        return status;
    if (!options->json)
        puts ("cannot see: no daemon answers");
    return CTL_UNSEEN;
}

void ctl_health_add_json (const health_findings_t *findings, json_t *status)
{
    health_finding_list_t list = findings->list;
    json_object_set_new (status, "findings", fields_write_list (health_finding_fields(), list.items, list.n));

    health_verdict_t verdict = health_of (list);
    fields_add (status, health_verdict_fields(), &verdict);

    json_t *problems = json_array();
    for (size_t i = 0; i < list.n; i++)
        json_array_append_new (problems, any_text (s_problem (&list.items[i], findings->region)));
    json_object_set_new (status, "problems", problems);
}

/* --- the summary -------------------------------------------------------------------- */

static void s_print_label (const char *label, tool_colour_t colour)
{
    printf ("%s%-14s%s", tool_colour (stdout, colour), label, tool_colour (stdout, TOOL_PLAIN));
}

static void s_print_agent (const status_agent_t *status)
{
    const status_agent_counters_t *counters = &status->counters;
    s_print_label ("agent", TOOL_BOLD);
    tool_print (stdout, "%s, version %s; coordinator %s\n", status->name, status->version,
                status->coordinator);
    s_print_label ("branches", TOOL_BOLD);
    printf ("%" PRIu64 " active, %" PRIu64 " prepared; %" PRIu64 " committed, %" PRIu64 " rolled back\n",
            counters->active, counters->prepared, counters->commits, counters->rollbacks);
}

/* Prints nothing until somebody has asked for a snapshot. */
static void s_print_snapshots (const status_snapshots_t *snapshots)
{
    char total[DURATION_SIZE], longest[DURATION_SIZE];
    if (snapshots->whole + snapshots->voided + snapshots->requests + snapshots->pauses == 0)
        return;

    s_print_label ("snapshots", TOOL_BOLD);
    tool_print (stdout,
                "%" PRIu64 " taken, %" PRIu64 " tried again, %" PRIu64
                " waiting; commits paused for %s, at most %s at a time\n",
                snapshots->whole, snapshots->voided, snapshots->requests,
                duration_format (snapshots->paused_ms, total),
                duration_format (snapshots->longest_pause_ms, longest));
}

static void s_print_coordinator (const survey_t *survey)
{
    const status_replica_t *status = survey->first.replica;
    s_print_label ("coordinator", TOOL_BOLD);
    if (survey_leader (survey))
        printf ("replica %" PRIu64 " leads; ", survey_leader (survey));
    if (survey->replicas.n > 0)
        printf ("%zu of %zu replicas answer; ", survey_count_answers (survey->replicas), survey->replicas.n);
    else if (status->members.n > 1)
        printf ("only 1 of %zu replicas was asked; ", status->members.n);

    if (status->members.n == 2) /* as between txctl replace and txctl member add */
        fputs ("a group of 2 survives no failure; ", stdout);
    tool_print (stdout, "version %s\n", status->version);
    s_print_label ("transactions", TOOL_BOLD);
    printf ("%" PRIu64 " running; decided: %" PRIu64 " commits, %" PRIu64 " rollbacks\n",
            status->transactions, status->counters.commits, status->counters.aborts);
}

static void s_print_names (field_texts_t names)
{
    for (size_t i = 0; i < names.n && i < NAMES_SHOWN; i++)
        tool_print (stdout, "%s%s", i == 0 ? "" : ", ", names.items[i]);
    puts (names.n > NAMES_SHOWN ? ", ..." : "");
}

/* An unfinished upgrade is no problem of health, because its steps wait for a healthy cluster. */
static void s_print_upgrade (const status_versions_t *versions)
{
    if (versions->older_daemons.n > 0) {
        s_print_label ("upgrade", TOOL_YELLOW);
        printf ("the cluster has version %" PRIu64 " of %" PRIu64 ", and its new features wait for ",
                versions->cluster, versions->latest_cluster);
        s_print_names (versions->older_daemons);
    } else if (versions->older_schemas.n > 0) {
        s_print_label ("upgrade", TOOL_YELLOW);
        printf ("new features wait for version %" PRIu64 " of the schema: run txctl setup for ",
                versions->latest_schema);
        s_print_names (versions->older_schemas);
    }
}

static bool s_has_warning (status_finding_list_t warnings, const status_finding_t *wanted)
{
    for (size_t i = 0; i < warnings.n; i++)
        if (warnings.items[i].result == wanted->result && strcmp (warnings.items[i].text, wanted->text) == 0)
            return true;
    return false;
}

/* Counts the unaccepted warnings of one database that no earlier one has.  Doctor shows those once, too. */
static size_t s_count_new_warnings (const survey_rm_t *rms, size_t index)
{
    size_t n = 0;
    for (size_t i = 0; i < rms[index].warnings.n; i++) {
        const status_finding_t *warning = &rms[index].warnings.items[i];
        bool counts = warning->result == RESULT_WARNING;
        for (size_t earlier = 0; counts && earlier < index; earlier++)
            counts = !s_has_warning (rms[earlier].warnings, warning);
        if (counts)
            n++;
    }
    return n;
}

static void s_print_databases (const survey_t *survey)
{
    const survey_rm_t *rms = survey->rms.items;
    size_t n = survey->rms.n, up = 0, warnings = 0, shown = 0;
    for (size_t i = 0; i < n; i++) {
        if (rms[i].condition == CONDITION_UP)
            up++;
        warnings += s_count_new_warnings (rms, i);
    }

    s_print_label ("databases", TOOL_BOLD);
    if (n > 0)
        printf ("%zu of %zu up", up, n);
    else if (survey->coordinator && survey->coordinator->leading)
        fputs ("none: no agent has registered a database", stdout);
    else
        fputs ("not known: only the leader knows them", stdout);

    for (size_t i = 0; i < n; i++) {
        if (rms[i].condition != CONDITION_UP)
            continue;
        shown++;
        if (shown <= NAMES_SHOWN)
            tool_print (stdout, "%s%s", shown == 1 ? ": " : ", ", rms[i].entry.rm);
    }

    puts (shown > NAMES_SHOWN ? ", ..." : "");

    if (warnings == 0)
        return;
    s_print_label ("warnings", TOOL_YELLOW);
    printf ("%zu about the databases: see txctl doctor\n", warnings);
}

void ctl_health_print (const survey_t *survey, const health_findings_t *findings, bool all)
{
    const survey_daemon_t *first = &survey->first;
    health_finding_list_t problems =
        all ? findings->list : ctl_merge_findings (findings->list, findings->region);
    size_t n = problems.n;
    size_t shown = all || n <= PROBLEM_LINES ? n : PROBLEM_LINES - 1;

    fputs (tool_colour (stdout, n ? TOOL_RED : TOOL_GREEN), stdout);
    fputs (health_names[health_of (findings->list).health], stdout);
    if (n > 0)
        tool_print (stdout, ": %zu problem%s", n, n == 1 ? "" : "s");
    puts (tool_colour (stdout, TOOL_PLAIN));

    if (first->agent)
        s_print_agent (first->agent);
    if (first->replica) {
        s_print_coordinator (survey);
        if (all || n < PROBLEM_LINES) /* otherwise the problems need this line */
            s_print_snapshots (&first->replica->snapshots);
    }
    if (first->reply == REPLY_VALID)
        s_print_databases (survey);
    if (survey->coordinator && survey->coordinator->versions)
        s_print_upgrade (survey->coordinator->versions);

    for (size_t i = 0; i < shown; i++) {
        s_print_label ("problem", TOOL_RED);
        ctl_print_advice (stdout, s_problem (&problems.items[i], findings->region));
        putchar ('\n');
    }

    if (shown < n)
        tool_print (stdout, "%-14s%zu more problems: see txctl status --verbose\n", "", n - shown);
}
