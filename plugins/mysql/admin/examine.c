/* SPDX-License-Identifier: Apache-2.0 */
/*
 * examine.c - reports the settings of the server that can lose data, and what a
 * failover can lose.  check.c examines the accounts.
 *
 * A finding is TXC_RM_UNSAFE if one crash, or a tool that is running, can lose a part of a transaction.  Its
 * text and its remedy must fit into an error of 255 bytes, together with the name that accepts it.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/accept.h"
#include "base/check.h"

#include "mysql/admin/admin.h"
#include "mysql/recovery/recovery.h"

/* --- versions --------------------------------------------------------------------------- */

/* True if this MariaDB has MDEV-37141, by which statements after a deadlock run outside of the branch.  The
 * fault is repaired in the listed versions, and in 12.0. */
static bool s_has_deadlock_fault (unsigned long version)
{
    static const struct {
        unsigned long series, fixed;
    } fixes[] = {{1006, 23}, {1011, 14}, {1104, 8}, {1108, 3}};
    for (size_t i = 0; i < sizeof fixes / sizeof *fixes; i++)
        if (version / 100 == fixes[i].series)
            return version % 100 < fixes[i].fixed;
    return version < 120000;
}

static void s_examine_version (const txc_rm_conn_t *conn, const findings_t *findings)
{
    char text[64];
    unsigned long version = my_server_version (conn);
    snprintf (text, sizeof text, "%s %lu.%lu.%lu", conn->mariadb ? "MariaDB" : "MySQL", version / 10000,
              version / 100 % 100, version % 100);

    findings_judge (
        findings, conn->mariadb && s_has_deadlock_fault (version), text,
        &(txc_rm_finding_t){
            .check = "version",
            .result = TXC_RM_UNSAFE,
            .text = text,
            .consequence = "this version can run statements outside of the branch, "
                           "after a procedure has handled a deadlock (MDEV-37141)",
            .remedy = "use 10.6.23, 10.11.14, 11.4.8, 11.8.3 or later, in which MDEV-37141 is repaired"});
}

/* --- settings ------------------------------------------------------------------------------ */

/* Each query is an expression that is true if the setting is wrong, and NULL if the server lacks it. */
static const struct {
    const char *query, *fine;
    txc_rm_finding_t wrong;
} s_rules[] = {
    {"@@innodb_flush_log_at_trx_commit NOT IN (1, 3)",
     "InnoDB writes each prepare and commit to the disk",
     {.check = "innodb_flush_log_at_trx_commit",
      .result = TXC_RM_UNSAFE,
      .text = "innodb_flush_log_at_trx_commit is not 1",
      .consequence = "a crash of the machine can lose prepared and committed branches",
      .remedy = "SET GLOBAL innodb_flush_log_at_trx_commit = 1, and set it in the server's configuration"}},
    /* Each server runs only the comment with its own name of the variable. */
    {"/*M! @@global.tx_read_only */ /*!80000 @@global.transaction_read_only */",
     "new transactions may write",
     {.check = "read_only",
      .result = TXC_RM_WARNING,
      .text = "the work account is read-only (SET GLOBAL TRANSACTION READ ONLY)",
      .consequence = "statements that write fail; prepared branches still end",
      .remedy = "to end the freeze, run SET GLOBAL TRANSACTION READ WRITE, and end the account's sessions"}},
    {"@@log_bin AND @@sync_binlog <> 1",
     "the binary log is off, or sync_binlog is 1",
     {.check = "sync_binlog",
      .result = TXC_RM_UNSAFE,
      .text = "the binary log is on, and sync_binlog is not 1",
      .consequence = "a crash of the machine can lose prepared branches",
      .remedy = "SET GLOBAL sync_binlog = 1, and set it in the server's configuration"}},
    /* The binary log gets a branch's statements at its prepare, and its commit later.  A replica that runs
     * them as statements can need a lock of a branch whose commit comes only later in the log, and then
     * stops.  The session's format counts, too, because the agent's older connections keep theirs. */
    {"@@log_bin AND (@@GLOBAL.binlog_format <> 'ROW' OR @@SESSION.binlog_format <> 'ROW')",
     "the binary log is off, or binlog_format is ROW",
     {.check = "binlog_format",
      .result = TXC_RM_UNSAFE,
      .text = "the binary log is on, and binlog_format is not ROW",
      .consequence =
          "a replica or a restore from this log can stop for good, at the lock of a prepared branch",
      .remedy = "SET GLOBAL binlog_format = ROW, set it in the server's configuration, and restart the "
                "agents and the programs that use this server"}},
    {"@@innodb_doublewrite IN ('0', 'OFF', 'DETECT_ONLY')",
     "innodb_doublewrite is on",
     {.check = "innodb_doublewrite",
      .result = TXC_RM_UNSAFE,
      .text = "innodb_doublewrite is off",
      .consequence = "a crash of the machine can damage the database, unless the storage writes pages whole",
      .remedy = "set innodb_doublewrite = ON, and restart the server"}},
    {"@@GLOBAL.default_storage_engine NOT IN ('InnoDB', 'ROCKSDB')",
     "default_storage_engine has transactions",
     {.check = "default_storage_engine",
      .result = TXC_RM_WARNING,
      .text = "default_storage_engine has no transactions",
      .consequence = "branches cannot write to new tables",
      .remedy = "set it to InnoDB"}},
    {"@@innodb_rollback_on_timeout",
     "innodb_rollback_on_timeout is OFF",
     {.check = "innodb_rollback_on_timeout",
      .result = TXC_RM_NOTE,
      .text = "innodb_rollback_on_timeout is ON",
      .consequence = "a lock time-out rolls the whole branch back at once"}},
    {"/*M! NULL */ /*!80000 @@xa_detach_on_prepare */",
     "xa_detach_on_prepare is OFF",
     {.check = "xa_detach_on_prepare",
      .result = TXC_RM_NOTE,
      .text = "xa_detach_on_prepare is ON",
      .consequence = "branches cannot use temporary tables"}},
};

static int s_examine_settings (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    enum { N_RULES = sizeof s_rules / sizeof *s_rules };
    buffer_t sql = {0};
    my_append (&sql, "SELECT CONCAT(''");
    for (int i = 0; i < N_RULES; i++)
        my_append (&sql, ", COALESCE((%s) <> 0, '-')", s_rules[i].query);
    my_append (&sql, ")");

    char answers[N_RULES + 1];
    int rc = my_value (conn, (const char *) sql.bytes, answers, sizeof answers, error);
    free (sql.bytes);

    for (int i = 0; answers[i]; i++)
        if (answers[i] != '-')
            findings_judge (findings, answers[i] == '1', s_rules[i].fine, &s_rules[i].wrong);
    return rc;
}

/* --- replication ----------------------------------------------------------------------------- */

/* A semi-synchronous primary that waits at least so long is considered to wait for ever. */
#define S_DAY_MS 86400000ull

typedef struct s_replication {
    bool has_log, is_in_engine; /* the binary log is on; InnoDB keeps it */
    /* Semi-synchronous replication. */
    bool is_enabled, is_active, is_after_sync, waits_without_replica, has_clients;
    unsigned long long timeout_ms;
    /* Group Replication. */
    bool is_eventual; /* a new primary serves clients before the backlog is applied */
    unsigned long members;

    bool has_readers; /* of the binary log */
} s_replication_t;

static bool s_ends_with (const char *text, const char *end)
{
    return strlen (text) >= strlen (end) && strcmp (text + strlen (text) - strlen (end), end) == 0;
}

/* MariaDB's names have "master" and "slave", and MySQL's also "source" and "replica". */
static void s_read_variable (void *arg, char **values, const unsigned long *sizes)
{
    s_replication_t *self = arg;
    (void) sizes;

    const char *name = values[0] ? values[0] : "", *value = values[1] ? values[1] : "";
    bool is_on = strcmp (value, "ON") == 0;

    if (s_ends_with (name, "_enabled"))
        self->is_enabled = is_on;
    else if (s_ends_with (name, "_status"))
        self->is_active = is_on;
    else if (s_ends_with (name, "_clients"))
        self->has_clients = strcmp (value, "0") != 0;
    else if (s_ends_with (name, "_wait_point"))
        self->is_after_sync = strcmp (value, "AFTER_SYNC") == 0;
    else if (strstr (name, "_wait_no_"))
        self->waits_without_replica = is_on;
    else if (s_ends_with (name, "_timeout"))
        self->timeout_ms = strtoull (value, NULL, 10);
    else if (strcmp (name, "group_replication_consistency") == 0)
        self->is_eventual = strcmp (value, "EVENTUAL") == 0;
    else if (strcmp (name, "log_bin") == 0)
        self->has_log = is_on;
    else if (strcmp (name, "binlog_storage_engine") == 0)
        self->is_in_engine = *value != '\0';
}

static void s_read_session (void *arg, char **values, const unsigned long *sizes)
{
    enum { COMMAND = 4 };
    s_replication_t *self = arg;
    (void) sizes;
    if (values[COMMAND] && strncmp (values[COMMAND], "Binlog Dump", 11) == 0)
        self->has_readers = true;
}

#define S_SEMI_SYNC "Variable_name LIKE 'rpl_semi_sync_master%' OR Variable_name LIKE 'rpl_semi_sync_source%'"

static int s_read_replication (txc_rm_conn_t *conn, s_replication_t *self, txc_rm_error_t *error)
{
    int rc = my_query (
        conn,
        "SHOW GLOBAL VARIABLES WHERE " S_SEMI_SYNC
        " OR Variable_name IN ('group_replication_consistency', 'log_bin', 'binlog_storage_engine')",
        "*NT", s_read_variable, self, error);
    if (rc == 0 && self->is_enabled)
        rc = my_query (conn, "SHOW SESSION STATUS WHERE " S_SEMI_SYNC, "*NT", s_read_variable, self, error);
    if (rc == 0 && self->has_log)
        rc = my_query (conn, MY_LIST_SESSIONS, MY_SESSIONS_SHAPE, s_read_session, self, error);
    if (rc != 0 || conn->mariadb)
        return rc;

    char members[24];
    rc = my_value (conn,
                   "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE "
                   "MEMBER_STATE = 'ONLINE'",
                   members, sizeof members, error);
    self->members = strtoul (members, NULL, 10);
    return rc == MY_TABLE_DENIED ? 0 : rc; /* the check "lock_waits" reports the missing privilege */
}

static int s_answer_replication (txc_rm_conn_t *conn, const char *, buffer_t *answer, txc_rm_error_t *error)
{
    s_replication_t replication = {0};
    int rc = s_read_replication (conn, &replication, error);
    buffer_add (answer, &replication, sizeof replication);
    return rc;
}

/* Returns why a promoted replica can lack a prepared branch, or NULL.  While no semi-synchronous replica is
 * connected, commits wait, so nothing can be lost. */
static const char *s_why_asynchronous (const s_replication_t *self)
{
    if (self->is_in_engine)
        return "it replicates no prepared branch";
    if (self->members == 1)
        return "no other member of the group is online";
    if (self->members > 1)
        return self->is_eventual ? "group_replication_consistency is EVENTUAL" : NULL;

    if (!self->is_enabled)
        return "semi-synchronous replication is off";
    if (!self->is_after_sync)
        return "rpl_semi_sync_*_wait_point is not AFTER_SYNC";
    if (self->timeout_ms < S_DAY_MS)
        return "rpl_semi_sync_*_timeout is below a day";
    if (!self->waits_without_replica)
        return "rpl_semi_sync_*_wait_no_* is OFF";
    return self->is_active ? NULL : "semi-synchronous replication has become asynchronous";
}

/* The server cannot tell which readers of its log could replace it, so the operator must state how it fails
 * over.  base/accept.h explains the names of these findings. */
static void s_ask_for_statement (const s_replication_t *self, const findings_t *findings)
{
    if (!self->has_log) {
        findings_add (findings,
                      &(txc_rm_finding_t){.check = ACCEPT_ASYNCHRONOUS,
                                          .text = "the binary log is off, so the server has no replica"});
        return;
    }

    const char *why = s_why_asynchronous (self);
    if (!why) {
        findings_add (
            findings,
            &(txc_rm_finding_t){
                .check = ACCEPT_SYNCHRONOUS,
                .result = TXC_RM_UNSAFE,
                .text = "the binary log is on, and commits wait for a replica",
                .consequence = "txcoord cannot know whether an asynchronous replica may be promoted, too",
                .remedy =
                    "set accept = " ACCEPT_SYNCHRONOUS " if only a synchronous replica can be promoted, "
                    "or let a promotion split transactions with accept = " ACCEPT_ASYNCHRONOUS});
        return;
    }

    char text[128];
    snprintf (text, sizeof text, "the binary log is on, and %s", why);
    findings_add (findings,
                  &(txc_rm_finding_t){
                      .check = ACCEPT_ASYNCHRONOUS,
                      .result = TXC_RM_UNSAFE,
                      .text = text,
                      .consequence = "if the server has a replica and that is promoted, " FINDINGS_MIXED,
                      .remedy =
                          "make failover synchronous (replication.md) and set accept = " ACCEPT_SYNCHRONOUS
                          "; without a replica, or to accept that risk, set accept = " ACCEPT_ASYNCHRONOUS});
}

static txc_rm_finding_t s_replication (const s_replication_t *self)
{
    /* The status stays ON without a replica, until a commit has waited for the whole time-out. */
    if (self->members == 0 && self->is_active && !self->has_clients)
        return (txc_rm_finding_t){
            .result = TXC_RM_WARNING,
            .text = "semi-synchronous replication is on, but no such replica is connected",
            .consequence = "every prepare and commit waits until one connects, if the binary log is on",
            .remedy = "start a replica with rpl_semi_sync_slave_enabled = ON (in MySQL: "
                      "rpl_semi_sync_replica_enabled)",
            .failover = "No semi-synchronous replica is connected, and a failover to any other replica "
                        "can lose prepared and committed branches."};

    bool is_synchronous = self->has_log && !s_why_asynchronous (self);
    if (is_synchronous && self->members > 0)
        return (txc_rm_finding_t){.text = "commits wait for a majority of the group",
                                  .failover = "A failover within the group loses nothing, "
                                              "as long as a majority of the members runs."};
    if (is_synchronous)
        return (txc_rm_finding_t){.text = "commits wait for a semi-synchronous replica",
                                  .failover =
                                      "A failover loses nothing, if the semi-synchronous replica that "
                                      "has received most applies its relay log and is then promoted, "
                                      "and if no filter of the replication leaves this database out."};
    if (self->has_readers || self->members > 0)
        return (txc_rm_finding_t){.text = "the server has replicas, or other readers of its binary log",
                                  .failover = FINDINGS_LOSES_LATEST};
    return (txc_rm_finding_t){.text = "no replica is connected",
                              .failover = "No replica is connected, so a failover or a restore loses all "
                                          "that the other copy lacks, unless the storage is replicated."};
}

static void s_examine_replication (const s_replication_t *self, const findings_t *findings)
{
    txc_rm_finding_t replication = s_replication (self);
    replication.check = "replication";
    findings_add (findings, &replication);
    s_ask_for_statement (self, findings);
}

/* The server cannot tell a replica from another reader. */
static void s_examine_readers (const s_replication_t *self, const findings_t *findings)
{
    findings_judge (
        findings, self->has_readers, "nobody reads the binary log",
        &(txc_rm_finding_t){
            .check = "binlog_readers",
            .result = TXC_RM_WARNING,
            .text = "the binary log has a reader, and some readers, such as Debezium, take prepared rows for "
                    "committed",
            .consequence =
                "such a reader delivers the rows of transactions that are rolled back after their prepare",
            .remedy = "let the consumers check each event against the table; if all readers are replicas, "
                      "add accept = binlog_readers to the database's settings in cluster.cfg"});
}

/* --- the binary log after a crash -------------------------------------------------------------- */

#define S_RUNBOOK "doc/operations/replication.md, \"MariaDB: a replica has stopped after a crash\""

static void s_report_failed_repair (const txc_rm_conn_t *conn, const char *text, const findings_t *findings)
{
    char remedy[400];
    snprintf (remedy, sizeof remedy,
              "check each replica as in " S_RUNBOOK
              ", and then run on the primary: SET STATEMENT sql_log_bin = 0 FOR "
              "UPDATE %s.log_position SET problem = NULL",
              conn->schema);
    findings_add (findings,
                  &(txc_rm_finding_t){.check = "binlog_repair",
                                      .result = TXC_RM_RISK,
                                      .text = text,
                                      .consequence = "a replica can stop, or keep the locks of a branch",
                                      .remedy = remedy});
}

/* Returns 0, an error number, or MY_LOST.  If only the state of the repair cannot be read, for example
 * because its table is locked, no unsafe setting is missed. */
static int s_examine_binlog (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    my_binlog_t binlog;
    txc_rm_error_t why = {0};
    int rc = my_binlog_read_state (conn, &binlog, &why);
    if (rc == MY_LOST || (rc != 0 && binlog.kind == MY_BINLOG_NONE)) {
        *error = why;
        return rc;
    }

    if (binlog.kind == MY_BINLOG_IN_ENGINE)
        findings_add (
            findings,
            &(txc_rm_finding_t){
                .check = "binlog_storage_engine",
                .result = TXC_RM_UNSAFE,
                .text = "the binary log is kept in InnoDB, and so replicates no prepared branch",
                .consequence = "after a failover, " FINDINGS_MIXED,
                .remedy =
                    "remove binlog_storage_engine from the server's configuration, and restart the server"});
    else if (binlog.problem[0])
        s_report_failed_repair (conn, binlog.problem, findings);
    else if (binlog.kind != MY_BINLOG_NONE)
        findings_judge (
            findings,
            rc != 0 || binlog.kind == MY_BINLOG_UNWATCHED ||
                (binlog.is_repair_due && !conn->rm->is_administrator),
            "after a crash, the agent makes the server agree with its binary log",
            &(txc_rm_finding_t){
                .check = "binlog_repair",
                .result = TXC_RM_WARNING,
                .text = "the agent cannot make the server agree with its binary log after a crash",
                .consequence =
                    "about every second crash of this server under load stops its replicas (MDEV-21469)",
                .remedy =
                    "run txctl setup URL as an administrator who may grant BINLOG MONITOR and BINLOG ADMIN; "
                    "where there is none, see " S_RUNBOOK});
    return 0;
}

/* --- examine ---------------------------------------------------------------------------------- */

typedef struct s_agents {
    uint64_t max_connections, count;
} s_agents_t;

static int s_read_agents (txc_rm_conn_t *conn, const char *, buffer_t *answer, txc_rm_error_t *error)
{
    s_agents_t agents;
    int rc = my_count_agents (conn, &agents.max_connections, &agents.count, error);
    buffer_add (answer, &agents, sizeof agents);
    return rc;
}

txc_rm_status_t my_examine (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found, void *arg,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    const findings_t findings = {found, arg};
    if (scope == TXC_RM_RIGHTS)
        return my_examine_rights (conn, &findings, error);
    if (scope == TXC_RM_ACCOUNTS)
        return my_examine_accounts (conn, &findings, error);
    if (scope == TXC_RM_HOSTS) /* The configuration has only one. */
        return TXC_RM_OK;

    s_replication_t replication = {0};
    s_examine_version (conn, &findings);
    int rc = s_examine_settings (conn, &findings, error);
    if (rc == 0)
        rc = s_examine_binlog (conn, &findings, error);
    my_question_t question = {MY_FACT_REPLICATION, s_answer_replication, NULL, my_ms_ago (MY_URGENT_FACT_MS)};
    if (rc == 0)
        rc = my_read_fixed_fact (conn, &question, &replication, sizeof replication, error);
    if (rc == 0)
        rc = my_examine_gh_ost (conn, replication.has_readers, &findings, error);

    s_agents_t agents;
    question = (my_question_t){MY_FACT_AGENTS, s_read_agents, NULL, my_ms_ago (MY_WARNING_FACT_MS)};
    if (rc == 0)
        rc = my_read_fixed_fact (conn, &question, &agents, sizeof agents, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    findings_connections (&findings, agents.max_connections, agents.count);
    findings_tls (&findings, conn->wire, mysql_get_ssl_cipher (conn->my) != NULL, my_tls_verifies (conn->my),
                  conn->rm->tls.accepts_plain_text,
                  "give the database's url in cluster.cfg ssl_ca=FILE, and no ssl_verify=0. Without a "
                  "cluster.cfg, set ssl_ca and ssl_verify = 1 in txagent.cfg");
    s_examine_replication (&replication, &findings);
    s_examine_readers (&replication, &findings);
    return TXC_RM_OK;
}
