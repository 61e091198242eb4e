/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check.c - refuses a server that would lose data, examines the accounts, and
 * identifies the database.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "shared/cursor.h"
#include "shared/schema.h"

#include "mysql/admin/admin.h"
#include "mysql/recovery/recovery.h"

enum { S_VALUE_SIZE = 256 };

typedef struct s_checking {
    txc_rm_conn_t *conn;
    const findings_t *findings; /* only for the functions s_examine_* */
    txc_rm_error_t *error;
    bool is_repeated; /* by a scan, for which a neighbour's reading of this moment will do */
} s_checking_t;

static txc_rm_status_t s_refuse (const s_checking_t *checking, const char *text)
{
    return my_fail (checking->error, TXC_RM_ERROR, TXC_ECONFIG, "%s", text);
}

/* --- versions --------------------------------------------------------------------------- */

static txc_rm_status_t s_check_version (const s_checking_t *checking)
{
    unsigned long version = my_server_version (checking->conn);
    if (!checking->conn->mariadb && version < 80030)
        return s_refuse (checking, "this version of MySQL can lose prepared branches in a crash if its "
                                   "binary log is on: use 8.0.30 or later");
    if (checking->conn->mariadb && version < 100500)
        return s_refuse (checking, "this version of MariaDB rolls prepared branches back when their "
                                   "connection ends (MDEV-742): use 10.5 or later");
    return TXC_RM_OK;
}

/* --- settings ------------------------------------------------------------------------------ */

typedef enum s_family { S_BOTH, S_MARIADB, S_MYSQL } s_family_t;

/* The query is an expression that is 1 if something is wrong, or else s_is_replica. */
typedef struct s_rule {
    s_family_t family;
    /* TXC_ERMFAIL: the server is not the primary, which is normal during a failover, so that transactions can
     * be tried again. */
    int refusal;
    const char *query, *text;
} s_rule_t;

/* Slave_running covers only the unnamed connection, and is OFF while the primary cannot be reached.  So
 * Slaves_running is read, too.  This query costs as much as the rest of a scan.  For the global status, the
 * server would also add up the counters of all sessions. */
static const char s_is_replica[] = "SHOW SESSION STATUS LIKE 'slave%running'";

static const s_rule_t s_rules[] = {
    /* With wsrep_on=OFF a node accepts XA, and silently differs from its cluster. */
    {S_BOTH, TXC_ECONFIG, "@@wsrep_provider <> 'none' AND LENGTH(@@wsrep_provider) > 0",
     "the server is a node of Galera (wsrep_provider is set), which cannot replicate XA transactions "
     "(MDEV-26575): move the database to a server outside of the cluster; see doc/operations/replication.md"},
    /* The agent's lock exists on one server only, so each primary could have an agent of its own. */
    {S_MYSQL, TXC_ECONFIG, MY_IN_GROUP " AND NOT @@group_replication_single_primary_mode",
     "Group Replication runs with several primaries: run SELECT "
     "group_replication_switch_to_single_primary_mode()"},
    /* A member that has not joined its group can be writable. */
    {S_MYSQL, TXC_ERMFAIL,
     MY_IN_GROUP " AND NOT EXISTS (SELECT 1 FROM performance_schema.replication_group_members"
                 " WHERE MEMBER_ID = @@server_uuid AND MEMBER_STATE = 'ONLINE' AND MEMBER_ROLE = 'PRIMARY')",
     "the server belongs to a group of Group Replication, and is not its primary: configure an address that "
     "follows the primary, or run START GROUP_REPLICATION if the server has left the group"},
    {S_BOTH, TXC_ERMFAIL, "@@read_only",
     "the server is read-only: configure the primary, or run SET GLOBAL read_only=0"},
    {S_MARIADB, TXC_ERMFAIL, s_is_replica,
     "the server is a replica, and would differ from its primary: configure the primary, or run STOP ALL "
     "SLAVES if this server is the new primary"},
    {S_MYSQL, TXC_ERMFAIL,
     "EXISTS (SELECT 1 FROM performance_schema.replication_connection_status WHERE SERVICE_STATE <> 'OFF'"
     " AND CHANNEL_NAME NOT IN ('group_replication_applier', 'group_replication_recovery'))",
     "the server is a replica, and would differ from its primary: configure the primary, or run STOP REPLICA "
     "if this server is the new primary"},
};

static void s_replica_row (void *arg, char **values, const unsigned long *)
{
    bool *is_replica = arg;
    *is_replica |= strcmp (values[1], "ON") == 0 || atoi (values[1]) > 0;
}

static int s_read_is_replica (txc_rm_conn_t *conn, const char *sql, buffer_t *answer, txc_rm_error_t *error)
{
    bool is_replica = false;
    int rc = my_query (conn, sql, "*tt", s_replica_row, &is_replica, error);
    buffer_add (answer, &is_replica, sizeof is_replica);
    return rc;
}

static int s_ask_rule (const s_checking_t *checking, const s_rule_t *rule, bool *is_wrong)
{
    if (rule->query == s_is_replica) {
        uint64_t since_ms = checking->is_repeated ? my_ms_ago (MY_URGENT_FACT_MS) : UINT64_MAX;
        my_question_t question = {MY_FACT_IS_REPLICA, s_read_is_replica, s_is_replica, since_ms};
        return my_read_fixed_fact (checking->conn, &question, is_wrong, sizeof *is_wrong, checking->error);
    }

    char sql[512], value[8];
    snprintf (sql, sizeof sql, "SELECT %s", rule->query);
    int rc = my_value (checking->conn, sql, value, sizeof value, checking->error);
    *is_wrong = rc == 0 && strcmp (value, "1") == 0;
    return rc;
}

static txc_rm_status_t s_check_rule (const s_checking_t *checking, const s_rule_t *rule)
{
    bool is_wrong;
    int rc = s_ask_rule (checking, rule, &is_wrong);
    if (rc == MY_LOST)
        return TXC_RM_LOST;

    /* The bit makes s_is_unchanged repeat this rule.  An interrupted query says nothing about the setting, so
     * it must be repeated, too. */
    bool was_interrupted = rc != 0 && strcmp (checking->error->sqlstate, "70100") == 0;
    if (rc == 0 || was_interrupted)
        checking->conn->identified.rules |= 1u << (rule - s_rules);

    if (!is_wrong)
        return TXC_RM_OK; /* a setting that the server lacks or hides does not count as wrong */
    return my_fail (checking->error, TXC_RM_ERROR, rule->refusal, "%s", rule->text);
}

/* passed: the bits of the rules that have just been checked. */
static txc_rm_status_t s_check_settings (const s_checking_t *checking, uint32_t passed)
{
    s_family_t family = checking->conn->mariadb ? S_MARIADB : S_MYSQL;
    checking->conn->identified.rules = passed;
    for (size_t i = 0; i < sizeof s_rules / sizeof *s_rules; i++) {
        txc_rm_status_t status = TXC_RM_OK;
        if ((s_rules[i].family == S_BOTH || s_rules[i].family == family) && !(passed & 1u << i))
            status = s_check_rule (checking, &s_rules[i]);
        if (status != TXC_RM_OK)
            return status;
    }
    return TXC_RM_OK;
}

/* Reports the tables of the database whose engine cannot roll back. */
static txc_rm_status_t s_examine_engines (const s_checking_t *checking)
{
    char value[S_VALUE_SIZE], text[S_VALUE_SIZE + 160];
    int rc =
        my_value (checking->conn,
                  "SELECT GROUP_CONCAT(T.TABLE_NAME ORDER BY T.TABLE_NAME SEPARATOR ', ')"
                  " FROM information_schema.TABLES T JOIN information_schema.ENGINES E ON E.ENGINE = T.ENGINE"
                  " WHERE T.TABLE_SCHEMA = DATABASE() AND E.TRANSACTIONS <> 'YES'"
                  " AND T.TABLE_TYPE = 'BASE TABLE'",
                  value, sizeof value, checking->error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;

    snprintf (text, sizeof text, "the engines of these tables have no transactions: %s", value);
    findings_judge (checking->findings, rc == 0 && *value, "all tables have transactions",
                    &(txc_rm_finding_t){.check = "tables",
                                        .result = TXC_RM_WARNING,
                                        .text = text,
                                        .consequence = "branches cannot write to them",
                                        .remedy = "ALTER TABLE ... ENGINE=InnoDB"});
    return TXC_RM_OK;
}

/* --- privileges --------------------------------------------------------------------------- */

/* If an account lacks the privilege for XA RECOVER, MySQL says only XAER_RMERR. */
static txc_rm_status_t s_check_recover (const s_checking_t *checking)
{
    int rc = checking->conn->mariadb ? 0 : my_run (checking->conn, checking->error, "XA RECOVER");
    if (rc == MY_XA_RMERR)
        return s_refuse (checking,
                         "an account of the agent may not list prepared branches (XA_RECOVER_ADMIN): run "
                         "txctl setup");
    return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_OK;
}

static void s_ignore (void *arg, const txc_rm_wait_t *wait)
{
    (void) arg, (void) wait;
}

static txc_rm_status_t s_examine_waits (const s_checking_t *checking)
{
    txc_rm_status_t status = my_lock_waits (checking->conn, false, s_ignore, NULL, checking->error);
    bool mariadb = checking->conn->mariadb;
    findings_judge (
        checking->findings, status == TXC_RM_UNKNOWN, "the agent sees who waits for locks",
        &(txc_rm_finding_t){
            .check = "lock_waits",
            .result = TXC_RM_WARNING,
            .text = "the recovery account may not see other sessions",
            .consequence = mariadb
                               ? "deadlocks with transactions in other databases are not found, replicas are "
                                 "not seen, and a prepared branch can stay locked after its session has ended"
                               : "deadlocks with transactions in other databases are not found, and replicas "
                                 "are not seen",
            .remedy = mariadb ? "run txctl setup URL, and the GRANT of PROCESS that it prints"
                              : "run txctl setup URL, and the grants of PROCESS and on performance_schema "
                                "that it prints"});
    return status == TXC_RM_LOST ? status : TXC_RM_OK;
}

/* --- the objects of txctl setup --------------------------------------------------------- */

/* As my_status, but something that only an operator can repair is an ERROR. */
static txc_rm_status_t s_setup_status (const s_checking_t *checking, int rc)
{
    txc_rm_status_t status = my_status (checking->conn, rc, checking->error);
    return status == TXC_RM_RETRY && checking->error->code == TXC_ECONFIG ? TXC_RM_ERROR : status;
}

/* Reads a positive number from a row that txctl setup inserts. */
static txc_rm_status_t s_read_row (const s_checking_t *checking, const char *sql, const char *what,
                                   uint64_t *number)
{
    char value[24];
    txc_rm_status_t status =
        s_setup_status (checking, my_value (checking->conn, sql, value, sizeof value, checking->error));
    *number = strtoull (value, NULL, 10);

    if (status != TXC_RM_OK || *number != 0)
        return status;
    return my_fail (checking->error, TXC_RM_ERROR, TXC_ECONFIG, "%s is missing: run txctl setup", what);
}

static txc_rm_status_t s_read_identity (const s_checking_t *checking, uint64_t *identity)
{
    txc_rm_conn_t *conn = checking->conn;
    uint64_t required;
    txc_rm_status_t status = s_read_row (checking, "SELECT version FROM txcoord_database WHERE one = TRUE",
                                         "the version in txcoord_database", &required);
    if (status == TXC_RM_OK)
        status =
            s_setup_status (checking, my_tell_schema_version (conn, &conn->schema_version, checking->error));
    if (status != TXC_RM_OK)
        return status;

    if (!schema_is_served (required, conn->schema_version, checking->error))
        return TXC_RM_ERROR;

    conn->identified.version = required;
    return s_read_row (checking, "SELECT id FROM txcoord_database WHERE one = TRUE AND secret_0 IS NOT NULL",
                       "the row of txcoord_database", identity);
}

/* The server checks the privileges for a statement when it prepares the statement. */
static txc_rm_status_t s_check_tables (const s_checking_t *checking)
{
    uint64_t number;
    txc_rm_status_t status = s_read_identity (checking, &number);

    /* MariaDB can lock an empty table as a whole for one INSERT, so that one branch would block all others.
     * Therefore one row is permanent. */
    if (status == TXC_RM_OK)
        status = s_read_row (checking, "SELECT COUNT(*) FROM txcoord_branch WHERE rm = 0",
                             "the permanent row of txcoord_branch", &number);

    for (const my_right_t *right = my_rights; right->kinds; right++)
        for (const char *const *probe = right->probes; *probe && status == TXC_RM_OK; probe++)
            status = s_setup_status (
                checking, my_run (checking->conn, checking->error, "PREPARE txc FROM '%s'", *probe));

    if (status == TXC_RM_OK)
        status = s_setup_status (checking, my_read_secret (checking->conn, checking->error));

    /* An ALTER TABLE may wait for a prepared branch, and these tests behind it.  Only this agent can end the
     * branch, so it must start nevertheless.  my_examine_rights repeats the tests. */
    return status == TXC_RM_RETRY && checking->error->native == MY_LOCK_WAIT_TIMEOUT ? TXC_RM_OK : status;
}

/* No agent has the lock 0, and no database has the identity 0.  So a procedure that works must refuse this
 * call. */
static txc_rm_status_t s_check_procedure (const s_checking_t *checking)
{
    my_steps_t steps = {0};
    my_sql_mark (&steps, &(my_marking_t){.schema = checking->conn->schema, .key.mode = 'p'}, false);

    int rc = my_run (checking->conn, checking->error, "%s", steps.sqls[0]);
    return s_setup_status (checking, rc == MY_OTHER_DATABASE ? 0 : rc);
}

/* --- check -------------------------------------------------------------------------------- */

static txc_rm_status_t s_check_server (const s_checking_t *checking)
{
    txc_rm_conn_t *conn = checking->conn;
    txc_rm_status_t status = s_check_version (checking);
    if (status == TXC_RM_OK)
        status = s_check_settings (checking, 0);
    if (status == TXC_RM_OK)
        status = s_check_recover (checking);
    if (status != TXC_RM_OK)
        return status;

    if (!my_info (conn->my).database)
        return s_refuse (checking, "txcoord's tables need a database: set the key database");
    return s_check_tables (checking);
}

/* An account sees a table only if it has a privilege on this table, or on the whole database. */
static txc_rm_status_t s_examine_markers_are_hidden (const s_checking_t *checking)
{
    char account[S_VALUE_SIZE], text[S_VALUE_SIZE + 200];
    int rc = my_value (checking->conn,
                       "SELECT CURRENT_USER() FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()"
                       " AND TABLE_NAME IN " MY_TABLES " LIMIT 1",
                       account, sizeof account, checking->error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;

    bool is_wrong = rc == 0 && *account;
    snprintf (text, sizeof text, "the account %s may%s use the tables of the markers",
              is_wrong ? account : my_info (checking->conn->my).user, is_wrong ? "" : " not");
    findings_judge (
        checking->findings, is_wrong, text,
        &(txc_rm_finding_t){
            .check = "work_account",
            .result = TXC_RM_WARNING,
            .text = text,
            .consequence = "clients can harm each other",
            .remedy = "revoke its privileges on the whole database and on *.*, and grant single tables"});
    return TXC_RM_OK;
}

/* In MySQL, the account must be able to count its own user variables, and to read no others. */
static txc_rm_status_t s_examine_variables (const s_checking_t *checking)
{
    txc_rm_conn_t *conn = checking->conn;
    if (conn->mariadb)
        return TXC_RM_OK;

    int others = my_run (conn, checking->error,
                         "DO (SELECT COUNT(*) FROM performance_schema." MY_ALL_VARIABLES " WHERE FALSE)");
    int own =
        my_run (conn, checking->error, "DO (SELECT COUNT(*) FROM %s." MY_OWN_VARIABLES ")", conn->schema);
    if (conn->lost)
        return TXC_RM_LOST;

    const char *verdict = "sees only its own user variables";
    if (others == 0)
        verdict = "may read the user variables of all sessions";
    else if (own != 0)
        verdict = "cannot count its own user variables";

    char text[S_VALUE_SIZE + 200];
    snprintf (text, sizeof text, "the account %s %s", my_info (conn->my).user, verdict);
    findings_judge (
        checking->findings, others == 0 || own != 0, text,
        &(txc_rm_finding_t){.check = "user_variables",
                            .result = TXC_RM_WARNING,
                            .text = text,
                            .consequence = others == 0
                                               ? "clients can read the secrets of other programs"
                                               : "the agent resets its sessions, which slows branches down",
                            .remedy = "run txctl setup URL, and revoke your own grants of SELECT on "
                                      "performance_schema and on *.*"});
    return TXC_RM_OK;
}

/* Checks the work account, or the account of a key. */
static txc_rm_status_t s_check_work_account (const s_checking_t *checking)
{
    txc_rm_status_t status = s_check_recover (checking);
    return status == TXC_RM_OK ? s_check_procedure (checking) : status;
}

/* The work account can end its own sessions without a privilege. */
static txc_rm_status_t s_take_over_work (const s_checking_t *checking, uint64_t lock)
{
    txc_rm_status_t status = my_test_lock (checking->conn, lock, checking->error);
    if (status == TXC_RM_ERROR) /* the two connections lead to different servers, or the lock is lost */
        return TXC_RM_RETRY;
    return status == TXC_RM_OK ? my_end_other_agents (checking->conn, checking->error) : status;
}

/* True if the agent can go on although the full server has refused its work connection.  That connection
 * would have ended the work sessions of earlier agents, so the recovery account must see these.  It has
 * PROCESS if it sees a session of any other account.  A right that the work account lacks only makes branches
 * fail, and my_examine_rights reports it later. */
static bool s_can_go_on_alone (txc_rm_conn_t *conn)
{
    static const char sql[] = "SELECT COUNT(DISTINCT USER) > 1 FROM information_schema.PROCESSLIST";
    char sees_all[8];
    txc_rm_error_t ignored;
    const char *work_user = conn->rm->user;
    if (!work_user || strcmp (work_user, my_info (conn->my).user) == 0)
        return false;
    return my_value (conn, sql, sees_all, sizeof sees_all, &ignored) == 0 && strcmp (sees_all, "1") == 0;
}

txc_rm_status_t my_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                          void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    (void) warn, (void) arg;
    s_checking_t recovery = {.conn = conn, .error = error}, work = {.error = error};
    txc_rm_status_t status = s_check_server (&recovery);
    if (status != TXC_RM_OK)
        return status;

    if (conn->rm->has_work_account && my_connect (conn->rm, TXC_RM_WORK, &work.conn, error) != TXC_RM_OK) {
        if (error->code != TXC_EOVERLOAD || !s_can_go_on_alone (conn))
            return error->code == TXC_ECONFIG ? TXC_RM_ERROR : TXC_RM_RETRY;
    }

    if (work.conn && strcmp (my_info (work.conn->my).user, my_info (conn->my).user) == 0)
        status =
            s_refuse (&work, "the statements of applications would run with the recovery account: create two "
                             "accounts with txctl setup, and correct user or recovery_user");
    if (status == TXC_RM_OK && work.conn)
        status = s_check_work_account (&work);

    if (status == TXC_RM_OK)
        status = my_lock (conn, instance, lock, error);
    if (status == TXC_RM_OK && work.conn)
        status = s_take_over_work (&work, lock);
    if (status == TXC_RM_OK)
        status = my_end_other_agents (conn, error);

    my_disconnect (&work.conn);
    return status == TXC_RM_LOST && !conn->lost ? TXC_RM_RETRY : status;
}

/* --- examine ------------------------------------------------------------------------------ */

/* Examines the work account or that of a key, in a session of its own: OK, ERROR, RETRY. */
static txc_rm_status_t s_examine_account (txc_rm_t *rm, txc_rm_account_t account, const findings_t *findings,
                                          txc_rm_error_t *error)
{
    s_checking_t work = {.findings = findings, .error = error};
    txc_rm_status_t status = my_connect (rm, account, &work.conn, error);
    if (status == TXC_RM_OK)
        status = s_check_work_account (&work);

    /* information_schema would wait for an ALTER TABLE, which may wait for a branch.  With this
     * setting, it skips that table. */
    if (status == TXC_RM_OK)
        status = my_status (work.conn, my_run (work.conn, error, "SET SESSION lock_wait_timeout = 0"), error);
    if (status == TXC_RM_OK)
        status = s_examine_markers_are_hidden (&work);
    if (status == TXC_RM_OK)
        status = s_examine_variables (&work);
    if (status == TXC_RM_OK && account == TXC_RM_WORK) /* the recovery account does not see the tables */
        status = s_examine_engines (&work);

    my_disconnect (&work.conn);
    return status == TXC_RM_LOST ? TXC_RM_RETRY : status;
}

/* Only enlisted connections need a way to end sessions, so its absence is a warning only if one is
 * configured. */
static txc_rm_status_t s_examine_ending (const s_checking_t *checking)
{
    my_kill_method_t ending;
    uint64_t since_ms = my_ms_ago (MY_WARNING_FACT_MS);
    int rc =
        my_find_kill_method (checking->conn, MY_FACT_MAY_KILL_EXAMINED, &since_ms, &ending, checking->error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    const char *procedure = checking->conn->rm->kill_procedure;
    char delay[128];
    snprintf (delay, sizeof delay,
              "a stopped application keeps its locks until its enlisted session has been idle for %" PRIu32
              " s",
              ending.idle_s);
    findings_judge (
        checking->findings, ending.way == MY_ENDS_BY_IDLE_LIMIT || ending.way == MY_ENDS_NEVER,
        ending.way == MY_ENDS_BY_KILL
            ? "the agent may end the sessions of stopped applications"
            : "the agent ends the sessions of stopped applications with kill_procedure",
        &(txc_rm_finding_t){
            .check = "end_sessions",
            .result = procedure ? TXC_RM_WARNING : TXC_RM_NOTE,
            .text = procedure ? "kill_procedure does not exist, or the recovery account may not call it"
                              : "the agent may not end the sessions of applications",
            .consequence =
                ending.way == MY_ENDS_NEVER ? "applications cannot enlist their own connections" : delay,
            .remedy = "if applications enlist connections, run txctl setup URL; it says how to grant "
                      "CONNECTION ADMIN, or names another way"});
    return TXC_RM_OK;
}

txc_rm_status_t my_examine_rights (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    s_checking_t recovery = {.conn = conn, .error = error}, work = {.error = error};
    txc_rm_status_t status = s_check_server (&recovery);
    if (status == TXC_RM_OK && conn->rm->has_work_account)
        status = my_connect (conn->rm, TXC_RM_WORK, &work.conn, error);
    if (work.conn)
        status = s_check_work_account (&work);

    my_disconnect (&work.conn);
    if (status != TXC_RM_OK && error->code != TXC_ECONFIG)
        return conn->lost ? TXC_RM_LOST : TXC_RM_RETRY;

    findings_rights (findings, status == TXC_RM_OK ? NULL : error->text);
    return TXC_RM_OK;
}

txc_rm_status_t my_examine_accounts (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    s_checking_t recovery = {.conn = conn, .findings = findings, .error = error};
    txc_rm_status_t status =
        rm->has_work_account ? s_examine_account (rm, TXC_RM_WORK, findings, error) : TXC_RM_OK;
    if (status != TXC_RM_OK && error->code != TXC_ECONFIG)
        return TXC_RM_RETRY;

    /* A client can change the password of its account, which must not stop the other clients. */
    for (uint32_t i = 0; i < rm->n_logins; i++) {
        txc_rm_error_t own = {0};
        status = s_examine_account (rm, TXC_RM_FIRST_KEY + i, findings, &own);
        findings_key (findings, rm->logins[i].key, status == TXC_RM_OK ? NULL : own.text);

        /* The server would end the session that holds the lock, if it were idle during many checks. */
        if (my_run (conn, error, "DO 0") == MY_LOST)
            return TXC_RM_LOST;
    }

    /* The check "rights" reports a version that cannot be read, or is not served. */
    uint64_t database;
    if (s_read_identity (&recovery, &database) == TXC_RM_OK)
        my_examine_schema (conn, findings, error);
    if (conn->lost)
        return TXC_RM_LOST;

    status = my_examine_jobs (conn, findings, error) == MY_LOST ? TXC_RM_LOST : s_examine_waits (&recovery);
    return status == TXC_RM_OK ? s_examine_ending (&recovery) : status;
}

/* --- identify ----------------------------------------------------------------------------- */

static int s_describe_server (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    identity->lists_server = true;

    /* With a binary log, MariaDB answers XA COMMIT ... ONE PHASE when InnoDB has only flushed the branch as
     * prepared.  Unlike a plain COMMIT, its recovery after a crash does not complete that commit. */
    identity->needs_prepare = conn->mariadb && identity->logs_prepares;
    conn->rm->needs_prepare = identity->needs_prepare;

    int rc = identity->logs_prepares ? my_needs_barrier (conn, &identity->is_replicated, error) : 0;
    identity->schema_version = conn->schema_version;
    return rc == 0 ? my_can_commit_alone (conn, identity, error) : rc;
}

/* Reads the account's privileges and the server's kind of commit, and starts the time for which all that is
 * known stays valid. */
static int s_renew (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    enum { KEEP_MS = 10000 };
    my_identified_t *known = &conn->identified;
    my_kill_method_t ending;
    uint64_t since_ms = my_ms_ago (KEEP_MS / 2);
    int rc = my_find_kill_method (conn, MY_FACT_MAY_KILL, &since_ms, &ending, error);
    known->identity.ends_sessions = ending.way != MY_ENDS_NEVER;
    if (rc == 0)
        rc = s_describe_server (conn, &known->identity, error);
    if (rc == 0)
        known->until_ms = since_ms + KEEP_MS;
    return rc;
}

static txc_rm_status_t s_identify_anew (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    s_checking_t checking = {.conn = conn, .error = error, .is_repeated = true};
    txc_rm_identity_t *identity = &conn->identified.identity;
    conn->identified.until_ms = 0;
    *identity = (txc_rm_identity_t){.is_mariadb = conn->mariadb};
    memcpy (identity->schema, conn->schema, sizeof identity->schema);

    /* A primary that becomes a replica keeps its sessions, and so the agent's locks. */
    txc_rm_status_t status = s_check_settings (&checking, 0);
    if (status == TXC_RM_OK)
        status = s_read_identity (&checking, &identity->database);
    if (status == TXC_RM_OK)
        status = my_status (conn, my_read_row_secret (conn, error), error);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    char has_log[8] = "";
    int rc = my_value (conn, "SELECT @@log_bin", has_log, sizeof has_log, error);
    identity->logs_prepares = strcmp (has_log, "1") == 0;
    return my_status (conn, rc ? rc : s_renew (conn, error), error);
}

/* The query of s_is_unchanged begins with this text.  Further numbers and tables can follow. */
#define S_SELECT_IDENTITY "SELECT CONCAT_WS(' ', version, id, secret_0, secret_1"

/* Appends the condition for the row of txcoord_database, and for the rules that are cheap to check. */
static void s_append_rules (const txc_rm_conn_t *conn, buffer_t *sql)
{
    my_append (sql, " WHERE one = TRUE");
    for (size_t i = 0; i < sizeof s_rules / sizeof *s_rules; i++) {
        if (conn->identified.rules & 1u << i && s_rules[i].query != s_is_replica) {
            my_append_text (sql, " AND (");
            my_append_text (sql, s_rules[i].query);
            my_append (sql, ") IS NOT TRUE");
        }
    }
}

/* Takes the numbers of S_SELECT_IDENTITY from the row, and checks the remaining rule. */
static bool s_confirms (txc_rm_conn_t *conn, char **row, txc_rm_error_t *error)
{
    const my_identified_t *known = &conn->identified;
    proof_key_t secret = shared_secret_get (&conn->rm->row_secret);
    const uint64_t expected[] = {known->version, known->identity.database, secret.high, secret.low};
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++)
        if (strtoull (*row, row, 10) != expected[i])
            return false;

    bool is_replica;
    s_checking_t checking = {.conn = conn, .error = error, .is_repeated = true};
    for (size_t i = 0; i < sizeof s_rules / sizeof *s_rules; i++)
        if (known->rules & 1u << i && s_rules[i].query == s_is_replica)
            return s_ask_rule (&checking, &s_rules[i], &is_replica) == 0 && !is_replica;
    return true;
}

/* Asks whether the database is still the same, and the server still meets all rules.  After an error it
 * returns false, so that s_identify_anew finds the exact reason. */
static bool s_is_unchanged (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, S_SELECT_IDENTITY ") FROM txcoord_database");
    s_append_rules (conn, &sql);

    char row[S_VALUE_SIZE], *next = row;
    int rc = my_value (conn, (const char *) sql.bytes, row, sizeof row, error);
    free (sql.bytes);
    return rc == 0 && s_confirms (conn, &next, error);
}

/* The agent calls this every second.  The account's privileges, the schema's true version and the share of
 * the connections need not be so recent, so they are read less often. */
txc_rm_status_t my_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    if (waiting_now_ms() >= conn->identified.until_ms || !s_is_unchanged (conn, error)) {
        txc_rm_status_t status = s_identify_anew (conn, error);
        if (status != TXC_RM_OK)
            return status;
    }
    *identity = conn->identified.identity;

    /* The agent can end branches without this secret.  So only the check "rights" reports an error here. */
    if (my_read_secret (conn, error) == MY_LOST || my_binlog_advance (conn, error) == MY_LOST)
        return TXC_RM_LOST;
    shared_secret_tell (&conn->rm->secret, identity);

    /* Each scan calls this function, so a failure is repaired by the next one. */
    if (my_admit_serializable (conn, error) == MY_LOST)
        return TXC_RM_LOST;
    return my_status (conn, 0, error);
}

/* --- glance ------------------------------------------------------------------------------- */

/* As s_is_unchanged, but the same query reads the cursor, and finds a row only if rm has no marker. */
static bool s_is_idle (txc_rm_conn_t *conn, uint64_t rm, txc_rm_cursor_t *cursor, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, S_SELECT_IDENTITY ", round, replica, slot, gap) FROM txcoord_database, txcoord_swept");
    s_append_rules (conn, &sql);
    my_append (&sql, " AND rm = %" PRId64 " AND NOT EXISTS (SELECT 1 FROM", (int64_t) rm);
    my_live_append (conn, &sql, rm);
    my_append (&sql, ")");

    char row[S_VALUE_SIZE], *next = row;
    int rc = my_value_uncommitted (conn, (const char *) sql.bytes, row, sizeof row, error);
    free (sql.bytes);
    if (rc != 0 || !s_confirms (conn, &next, error))
        return false;

    cursor->round = strtoull (next, &next, 10);
    cursor->replica = (uint32_t) strtoull (next, &next, 10);
    cursor->slot = strtoull (next, &next, 10);
    cursor->gap = strtoull (next, &next, 10) != 0;
    return cursor->slot != 0 && !cursor_needs_all_markers (&conn->live.cursor, cursor);
}

/* Reads again what s_is_idle does not cover.  A call of a procedure takes the longer, the more grants the
 * server has, so the secret of the markers is among these things.  The latest version of the schema need not
 * be confirmed: a setup that this agent cannot serve changes the row, and a lost schema takes the secret with
 * it. */
static bool s_renew_idle (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    s_checking_t checking = {.conn = conn, .error = error, .is_repeated = true};
    conn->identified.until_ms = 0;
    return conn->schema_version >= SCHEMA_VERSION &&
           s_check_settings (&checking, conn->identified.rules) == TXC_RM_OK &&
           my_read_secret (conn, error) == 0 && my_live_advance (conn, error) == 0 &&
           s_renew (conn, error) == 0;
}

txc_rm_status_t my_glance (txc_rm_conn_t *conn, uint64_t rm, txc_rm_identity_t *identity,
                           txc_rm_cursor_t *cursor, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    const my_identified_t *known = &conn->identified;
    if (!conn->live.seems_idle || conn->owes_order_lock || known->until_ms == 0)
        return TXC_RM_UNKNOWN;

    txc_rm_error_t why = {0};
    bool is_idle = s_is_idle (conn, rm, cursor, &why) &&
                   (waiting_now_ms() < known->until_ms || s_renew_idle (conn, &why));
    if (is_idle) {
        my_live_take_cursor (conn, cursor);
        my_binlog_advance (conn, &why);
        *identity = known->identity;
        shared_secret_tell (&conn->rm->secret, identity);
    }

    conn->live.seems_idle = is_idle;
    if (!conn->lost)
        return is_idle ? TXC_RM_OK : TXC_RM_UNKNOWN;
    *error = why;
    return TXC_RM_LOST;
}

/* --- budget ------------------------------------------------------------------------------- */

txc_rm_status_t my_budget (txc_rm_conn_t *conn, uint32_t n_databases, uint32_t *connections,
                           txc_rm_error_t *error)
{
    uint64_t max_connections, n_served;
    int rc = my_count_agents (conn, &max_connections, &n_served, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    *connections = findings_connection_budget (max_connections, n_databases, n_served);
    return TXC_RM_OK;
}
