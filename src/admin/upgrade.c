/* SPDX-License-Identifier: Apache-2.0 */
/* The names and the texts that this file looks for are those of version 0.6, and so never change. */
#include "config.h"

#include "admin/upgrade.h"

#include <string.h>

#include "base/accept.h"
#include "dialect/link.h"

#define S_REFUSES_ALL "after the upgrade, the agent will refuse new transactions"
#define S_GRANT       "GRANT pg_read_all_stats TO the recovery role"

static const char s_unsafe_checks[] = "fsync,full_page_writes,version,innodb_flush_log_at_trx_commit,"
                                      "innodb_doublewrite,sync_binlog,binlog_format,binlog_storage_engine";
static const char s_synchronous_checks[] =
    "semi_sync_timeout,semi_sync_wait_point,group_replication_consistency,binlog_storage_engine";

typedef struct forecast {
    status_finding_list_t findings, refusals;
    const char *accepted; /* the running agent's list */
    region_t *region;
} forecast_t;

/* --- what the agent has reported ---------------------------------------------------------------- */

static const status_finding_t *s_find (status_finding_list_t findings, const char *checks)
{
    for (size_t i = 0; i < findings.n; i++)
        if (accept_has (checks, findings.items[i].check))
            return &findings.items[i];
    return NULL;
}

/* Returns the first finding of one of these checks that has not passed, or NULL. */
static const status_finding_t *s_find_problem (status_finding_list_t findings, const char *checks)
{
    for (size_t i = 0; i < findings.n; i++)
        if (findings.items[i].result != RESULT_OK && accept_has (checks, findings.items[i].check))
            return &findings.items[i];
    return NULL;
}

/* Returns the name in `accept` that this finding shows, or NULL.  A note ends with a name that the agent does
 * not know. */
static const char *s_accepted_name (const status_finding_t *finding)
{
    if (finding->result == RESULT_ACCEPTED)
        return finding->check;
    const char *space = strrchr (finding->text, ' ');
    return strcmp (finding->check, "accept") == 0 && space ? space + 1 : NULL;
}

static const char *s_list_accepted (status_finding_list_t findings, region_t *region)
{
    const char *list = "";
    for (size_t i = 0; i < findings.n; i++) {
        const char *name = s_accepted_name (&findings.items[i]);
        if (name)
            list = region_printf (region, "%s,%s", list, name);
    }
    return list;
}

/* Each replica counts the decisions since its own start. */
static bool s_has_used_three_phases (const survey_t *survey)
{
    for (size_t i = 0; i < survey->replicas.n; i++) {
        const status_replica_t *replica = survey->replicas.items[i].replica;
        for (size_t k = 0; replica && k < replica->modes.n; k++) {
            const status_mode_t *mode = &replica->modes.items[k];
            if (strcmp (mode->mode, "3pc") == 0 && mode->commits + mode->aborts > 0)
                return true;
        }
    }
    return false;
}

/* --- the refusals ---------------------------------------------------------------------------------- */

static void s_add (forecast_t *self, status_finding_t refusal)
{
    if (!refusal.consequence)
        refusal.consequence = S_REFUSES_ALL;
    if (accept_covers (self->accepted, refusal.check))
        refusal.result = RESULT_ACCEPTED;
    else if (refusal.result != RESULT_WARNING)
        refusal.result = RESULT_FAILED;
    status_finding_list_add (&self->refusals, refusal, self->region);
}

/* Adds a refusal whose remedy does not say what to accept. */
static void s_add_setting (forecast_t *self, const char *check, const char *text, const char *remedy)
{
    remedy = region_printf (self->region, "%s; or set accept = %s", remedy, check);
    s_add (self, (status_finding_t){.check = check, .text = text, .remedy = remedy});
}

static void s_foresee_settings (forecast_t *self)
{
    for (size_t i = 0; i < self->findings.n; i++) {
        const status_finding_t *one = &self->findings.items[i];
        if (one->result != RESULT_OK && accept_has (s_unsafe_checks, one->check))
            s_add_setting (self, one->check, one->text, one->remedy);
    }

    const status_finding_t *tool = s_find_problem (self->findings, "schema_change");
    if (tool && strstr (tool->text, "_gho"))
        s_add_setting (self, "gh_ost", tool->text, "stop gh-ost, and drop its tables");
}

/* Only MariaDB and MySQL have the check "seeding", which passes if the binary log is off. */
static void s_foresee_statement (forecast_t *self, const status_finding_t *replication)
{
    const status_finding_t *seeding = s_find (self->findings, "seeding");
    if (!seeding || seeding->result == RESULT_OK)
        return;

    bool waits = strstr (replication->text, "commits wait for") ||
                 strstr (replication->text, "members online") ||
                 strstr (replication->text, "no such replica is connected");
    const status_finding_t *gap = s_find_problem (self->findings, s_synchronous_checks);
    if (waits && !gap)
        s_add (self,
               (status_finding_t){
                   .check = ACCEPT_SYNCHRONOUS,
                   .text = "the binary log is on, and commits wait for a replica",
                   .remedy =
                       "set accept = " ACCEPT_SYNCHRONOUS " if only a synchronous replica can be promoted, "
                       "or let a promotion split transactions with accept = " ACCEPT_ASYNCHRONOUS});
    else
        s_add (self,
               (status_finding_t){
                   .check = ACCEPT_ASYNCHRONOUS,
                   .text = region_printf (self->region, "the binary log is on, and %s",
                                          (gap ? gap : replication)->text),
                   .remedy =
                       "make failover synchronous (replication.md) and set accept = " ACCEPT_SYNCHRONOUS
                       "; without a replica, or to accept that risk, set accept = " ACCEPT_ASYNCHRONOUS});
}

static void s_foresee_standbys (forecast_t *self, const survey_t *survey, const status_finding_t *replication)
{
    if (strstr (replication->text, "may not see which standbys"))
        s_add_setting (self, ACCEPT_ASYNCHRONOUS, replication->text, S_GRANT);

    /* The old agent reports the missing right only if synchronous_standby_names is set. */
    bool names_none = strstr (replication->text, "synchronous_standby_names is empty");
    if (names_none)
        s_add (self,
               (status_finding_t){
                   .check = ACCEPT_ASYNCHRONOUS,
                   .result = RESULT_WARNING,
                   .text = "the server has standbys, and the old agent does not tell whether the recovery "
                           "role may see their positions",
                   .consequence = "if it may not, then " S_REFUSES_ALL,
                   .remedy = "unless the role has this right already: " S_GRANT});

    bool is_asynchronous = names_none || strstr (replication->text, "but is no standby");
    if (is_asynchronous && s_has_used_three_phases (survey))
        s_add (
            self,
            (status_finding_t){
                .check = ACCEPT_THREE_PHASE,
                .text = "the server has asynchronous standbys, and the cluster has used three-phase commit",
                .consequence = "after the upgrade, the agent will refuse three-phase commit",
                .remedy =
                    "make a standby synchronous; or use only two-phase commit with this database, and set "
                    "accept = " ACCEPT_THREE_PHASE});
}

/* The old agent does not tell whether its settings have chosen a link without TLS by name. */
static void s_foresee_link (forecast_t *self)
{
    const status_finding_t *link = s_find_problem (self->findings, "tls");
    if (link && strstr (link->text, "is not encrypted"))
        s_add (self,
               (status_finding_t){.check = LINK_PLAIN_TEXT,
                                  .text = link->text,
                                  .consequence = "after the upgrade, the agent will refuse to connect",
                                  .remedy = region_printf (
                                      self->region,
                                      "turn TLS on in the server, and %s; or set accept = " LINK_PLAIN_TEXT,
                                      link->remedy)});
    else if (link && strstr (link->remedy, "ssl_verify"))
        s_add (self, (status_finding_t){
                         .check = "tls",
                         .result = RESULT_WARNING,
                         .text = link->text,
                         .consequence = "after the upgrade, the agent will verify it, unless ssl_verify is 0",
                         .remedy = "set ssl_ca, or choose ssl_verify = 0"});
}

status_finding_list_t upgrade_refusals (const survey_t *survey, status_finding_list_t findings)
{
    /* A plugin of this version reports one of these checks whenever it reports "replication". */
    const status_finding_t *replication = s_find (findings, "replication");
    if (!replication || s_find (findings, ACCEPT_SYNCHRONOUS "," ACCEPT_ASYNCHRONOUS "," ACCEPT_THREE_PHASE))
        return (status_finding_list_t){0};

    forecast_t self = {.findings = findings,
                       .accepted = s_list_accepted (findings, survey->region),
                       .region = survey->region};
    s_foresee_settings (&self);
    s_foresee_link (&self);
    s_foresee_statement (&self, replication);
    s_foresee_standbys (&self, survey, replication);
    return self.refusals;
}

bool upgrade_supersedes (status_finding_list_t refusals, const status_finding_t *finding)
{
    /* The old agent says that the new names have no effect. */
    const char *name = s_accepted_name (finding);
    for (size_t i = 0; i < refusals.n; i++) {
        const char *check = refusals.items[i].check;
        if (strcmp (check, finding->check) == 0 || accept_covers (name, check))
            return true;
    }
    return false;
}
