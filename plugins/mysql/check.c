/*
 * check.c - finds what would lose data later, and identifies the database.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

#include "my.h"

enum { S_VALUE_SIZE = 256 };

typedef struct s_checking {
    txc_rm_conn_t *conn;
    txc_rm_warn_fn *warn;
    void *arg;
    txc_rm_error_t *error;
} s_checking_t;

static void s_warn (const s_checking_t *checking, const char *text)
{
    checking->warn (checking->arg, text);
}

static txc_rm_status_t s_refuse (const s_checking_t *checking, const char *text)
{
    return my_fail (checking->error, TXC_RM_ERROR, TXC_ECONFIG, "%s", text);
}

/* --- versions --------------------------------------------------------------------------- */

/* MDEV-37141: statements behind a deadlock ran outside of the branch.  Fixed in these and in 12.0. */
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

static txc_rm_status_t s_check_version (const s_checking_t *checking)
{
    unsigned long version = mysql_get_server_version (checking->conn->my);
    if (!checking->conn->mariadb && version < 80030)
        return s_refuse (checking, "this version of MySQL can lose prepared branches in a crash if its "
                                   "binary log is on: use 8.0.30 or later");
    if (checking->conn->mariadb && version < 100500)
        return s_refuse (checking, "this version of MariaDB rolls prepared branches back when their "
                                   "connection ends (MDEV-742): use 10.5 or later");
    if (checking->conn->mariadb && s_has_deadlock_fault (version))
        s_warn (checking,
                "this version of MariaDB can run statements outside of the branch, after a procedure has "
                "handled a deadlock (MDEV-37141): use 10.6.23, 10.11.14, 11.4.8, 11.8.3 or later");
    return TXC_RM_OK;
}

/* --- settings ------------------------------------------------------------------------------ */

typedef enum s_family { S_BOTH, S_MARIADB, S_MYSQL } s_family_t;

/* A question to the server, asked as one that is answered with 1 where something is wrong. */
typedef struct s_rule {
    s_family_t family;
    /* TXC_OK: only a warning.  TXC_ERMFAIL: the server is not the primary, which is normal during a failover,
     * so that transactions can be tried again. */
    int refusal;
    const char *question, *text;
} s_rule_t;

#define S_IN_GROUP "LENGTH(@@group_replication_group_name) > 0"

static const s_rule_t s_rules[] = {
    /* With wsrep_on=OFF a node accepts XA, and silently differs from its cluster. */
    {S_BOTH, TXC_ECONFIG, "SELECT @@wsrep_provider <> 'none' AND LENGTH(@@wsrep_provider) > 0",
     "the server is a node of Galera (wsrep_provider is set), which cannot replicate XA transactions "
     "(MDEV-26575): move the database to a server outside of the cluster; see doc/topologies.md"},
    /* The agent's lock exists on one server only, so each primary could have an agent of its own. */
    {S_MYSQL, TXC_ECONFIG, "SELECT " S_IN_GROUP " AND NOT @@group_replication_single_primary_mode",
     "Group Replication runs with several primaries: run SELECT "
     "group_replication_switch_to_single_primary_mode()"},
    /* A member that has not joined its group can be writable. */
    {S_MYSQL, TXC_ERMFAIL,
     "SELECT " S_IN_GROUP " AND NOT EXISTS (SELECT 1 FROM performance_schema.replication_group_members"
     " WHERE MEMBER_ID = @@server_uuid AND MEMBER_STATE = 'ONLINE' AND MEMBER_ROLE = 'PRIMARY')",
     "the server belongs to a group of Group Replication, and is not its primary: configure an address that "
     "follows the primary, or run START GROUP_REPLICATION if the server has left the group"},
    {S_BOTH, TXC_ERMFAIL, "SELECT @@read_only",
     "the server is read-only: configure the primary, or run SET GLOBAL read_only=0"},
    /* The first of them is that of the unnamed connection alone, and off while its primary is not reached. */
    {S_MARIADB, TXC_ERMFAIL,
     "SELECT COUNT(*) > 0 FROM information_schema.GLOBAL_STATUS WHERE"
     " (VARIABLE_NAME = 'SLAVE_RUNNING' AND VARIABLE_VALUE = 'ON')"
     " OR (VARIABLE_NAME = 'SLAVES_RUNNING' AND VARIABLE_VALUE > 0)",
     "the server is a replica, and would differ from its primary: configure the primary, or run STOP ALL "
     "SLAVES if this server is the new primary"},
    {S_MYSQL, TXC_ERMFAIL,
     "SELECT COUNT(*) > 0 FROM performance_schema.replication_connection_status WHERE SERVICE_STATE <> 'OFF'"
     " AND CHANNEL_NAME NOT IN ('group_replication_applier', 'group_replication_recovery')",
     "the server is a replica, and would differ from its primary: configure the primary, or run STOP REPLICA "
     "if "
     "this server is the new primary"},
    {S_MYSQL, TXC_OK, "SELECT @@xa_detach_on_prepare",
     "xa_detach_on_prepare is ON: branches cannot use temporary tables"},
    {S_BOTH, TXC_OK, "SELECT @@innodb_flush_log_at_trx_commit <> 1",
     "innodb_flush_log_at_trx_commit is not 1: a crash of the machine can lose prepared and committed "
     "branches; run SET GLOBAL innodb_flush_log_at_trx_commit=1"},
    {S_BOTH, TXC_OK, "SELECT @@log_bin AND @@sync_binlog <> 1",
     "the binary log is on, and sync_binlog is not 1: a crash of the machine can lose prepared branches; run "
     "SET GLOBAL sync_binlog=1"},
    {S_BOTH, TXC_OK, "SELECT @@default_storage_engine NOT IN ('InnoDB', 'ROCKSDB')",
     "default_storage_engine has no transactions, so branches cannot write to new tables: set it to InnoDB"},
    {S_BOTH, TXC_OK, "SELECT @@innodb_rollback_on_timeout",
     "innodb_rollback_on_timeout is ON: a lock time-out rolls the whole branch back at once"},
};

static txc_rm_status_t s_check_rule (const s_checking_t *checking, const s_rule_t *rule)
{
    char value[S_VALUE_SIZE];
    int rc = my_value (checking->conn, rule->question, value, sizeof value, checking->error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    if (rc != 0 || strcmp (value, "1") != 0)
        return TXC_RM_OK; /* a setting that the server lacks or hides does not count as wrong */
    if (rule->refusal != TXC_OK)
        return my_fail (checking->error, TXC_RM_ERROR, rule->refusal, "%s", rule->text);
    s_warn (checking, rule->text);
    return TXC_RM_OK;
}

/* Without checking->warn, asks only the questions that can refuse the server. */
static txc_rm_status_t s_check_settings (const s_checking_t *checking)
{
    s_family_t family = checking->conn->mariadb ? S_MARIADB : S_MYSQL;
    for (size_t i = 0; i < sizeof s_rules / sizeof *s_rules; i++) {
        if (!checking->warn && s_rules[i].refusal == TXC_OK)
            continue;
        txc_rm_status_t status = TXC_RM_OK;
        if (s_rules[i].family == S_BOTH || s_rules[i].family == family)
            status = s_check_rule (checking, &s_rules[i]);
        if (status != TXC_RM_OK)
            return status;
    }
    return TXC_RM_OK;
}

/* Tables of the branch's database whose engine cannot roll back. */
static txc_rm_status_t s_check_engines (const s_checking_t *checking)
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
    if (rc != 0 || !*value)
        return TXC_RM_OK;
    snprintf (
        text, sizeof text,
        "branches cannot write to these tables without transactions (ALTER TABLE ... ENGINE=InnoDB): %s",
        value);
    s_warn (checking, text);
    return TXC_RM_OK;
}

/* --- privileges --------------------------------------------------------------------------- */

/* Without its privilege MySQL says only XAER_RMERR. */
static txc_rm_status_t s_check_recover (const s_checking_t *checking)
{
    int rc = checking->conn->mariadb ? 0 : my_run (checking->conn, checking->error, "XA RECOVER");
    if (rc == MY_XA_RMERR)
        return s_refuse (checking,
                         "an account of the agent may not list prepared branches (XA_RECOVER_ADMIN): run "
                         "sql/mysql/roles.sql in the database");
    return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_OK;
}

static void s_ignore (void *arg, const txc_rm_wait_t *wait)
{
    (void) arg, (void) wait;
}

static txc_rm_status_t s_check_waits (const s_checking_t *checking)
{
    txc_rm_status_t status = my_lock_waits (checking->conn, false, s_ignore, NULL, checking->error);
    if (status == TXC_RM_UNKNOWN)
        s_warn (
            checking,
            checking->conn->mariadb
                ? "deadlocks with transactions in other databases are not found, and a prepared branch can "
                  "stay "
                  "locked after its session has ended: GRANT PROCESS ON *.* TO "
                  "the agent's recovery account"
                : "deadlocks with transactions in other databases are not found: GRANT PROCESS ON *.* and "
                  "SELECT ON performance_schema.* TO the agent's recovery account");
    return status == TXC_RM_LOST ? status : TXC_RM_OK;
}

/* --- the objects of the SQL script --------------------------------------------------------- */

/* As my_status, but something that only an operator can repair is an ERROR. */
static txc_rm_status_t s_setup_status (const s_checking_t *checking, int rc)
{
    txc_rm_status_t status = my_status (checking->conn, rc, checking->error);
    return status == TXC_RM_RETRY && checking->error->code == TXC_ECONFIG ? TXC_RM_ERROR : status;
}

/* Reads a positive number from a row that the script inserts. */
static txc_rm_status_t s_read_row (const s_checking_t *checking, const char *sql, const char *what,
                                   uint64_t *number)
{
    char value[24];
    txc_rm_status_t status =
        s_setup_status (checking, my_value (checking->conn, sql, value, sizeof value, checking->error));
    *number = strtoull (value, NULL, 10);
    if (status != TXC_RM_OK || *number != 0)
        return status;
    return my_fail (checking->error, TXC_RM_ERROR, TXC_ECONFIG, "%s is missing: " MY_RUN_SCRIPT, what,
                    my_script (checking->conn));
}

static txc_rm_status_t s_read_identity (const s_checking_t *checking, uint64_t *identity)
{
    return s_read_row (checking, "SELECT id FROM txcoord_database", "the row of txcoord_database", identity);
}

/* The server checks the privileges for a statement when it prepares the statement. */
static txc_rm_status_t s_check_tables (const s_checking_t *checking)
{
    static const char *const statements[] = {
        "INSERT INTO txcoord_branch VALUES (0, 0, 0, 0, 0, 0, 0, 0, 0) ON DUPLICATE KEY UPDATE n = n",
        "DELETE FROM txcoord_branch WHERE rm = 0",
        "INSERT INTO txcoord_swept VALUES (0, 0, 0, 0, 0) ON DUPLICATE KEY UPDATE slot = slot"};
    uint64_t number;
    txc_rm_status_t status = s_read_identity (checking, &number);
    if (status == TXC_RM_OK) /* [!] In an empty table, the marker of one branch can lock out all others. */
        status = s_read_row (checking, "SELECT COUNT(*) FROM txcoord_branch WHERE rm = 0",
                             "the permanent row of txcoord_branch", &number);
    for (size_t i = 0; i < sizeof statements / sizeof *statements && status == TXC_RM_OK; i++)
        status = s_setup_status (
            checking, my_run (checking->conn, checking->error, "PREPARE txc FROM '%s'", statements[i]));
    return status;
}

/* No agent has the lock 0, and no database has the identity 0.  So a procedure that works refuses this call.
 */
static txc_rm_status_t s_check_procedure (const s_checking_t *checking)
{
    my_steps_t steps = {0};
    my_sql_agent_mark (&steps, &(my_marking_t){.key.mode = 'p'}, false, 0);
    int rc = my_run (checking->conn, checking->error, "%s", steps.sqls[0]);
    return s_setup_status (checking, rc == MY_OTHER_DATABASE ? 0 : rc);
}

/* --- check -------------------------------------------------------------------------------- */

static txc_rm_status_t s_check_server (const s_checking_t *checking)
{
    txc_rm_conn_t *conn = checking->conn;
    txc_rm_status_t status = s_check_version (checking);
    if (status == TXC_RM_OK)
        status = s_check_settings (checking);
    if (status == TXC_RM_OK)
        status = s_check_recover (checking);
    if (status == TXC_RM_OK)
        status = s_check_waits (checking);
    if (status != TXC_RM_OK || !conn->rm->markers)
        return status;
    if (!conn->my->db)
        return s_refuse (checking, "markers need a database: set the key database");
    return s_check_tables (checking);
}

/* An account sees a table only if it has a privilege on this table, or on the whole database. */
static txc_rm_status_t s_check_markers_are_hidden (const s_checking_t *checking)
{
    char account[S_VALUE_SIZE], text[S_VALUE_SIZE + 200];
    int rc = my_value (checking->conn,
                       "SELECT CURRENT_USER() FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()"
                       " AND TABLE_NAME IN ('txcoord_branch', 'txcoord_swept', 'txcoord_database') LIMIT 1",
                       account, sizeof account, checking->error);
    if (rc != 0 || !*account)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_OK;
    snprintf (
        text, sizeof text,
        "the account %s may use the tables of the markers, so clients can harm each other: run %s for it "
        "again, and revoke its global privileges",
        account, my_script (checking->conn));
    s_warn (checking, text);
    return TXC_RM_OK;
}

/* Checks the work account, or the account of a key. */
static txc_rm_status_t s_check_work_account (const s_checking_t *checking)
{
    txc_rm_status_t status = s_check_recover (checking);
    if (status != TXC_RM_OK || !checking->conn->rm->markers)
        return status;
    status = s_check_procedure (checking);
    return status == TXC_RM_OK ? s_check_markers_are_hidden (checking) : status;
}

/* A client can change the password of its account, which must not stop the other clients. */
static void s_warn_key (const s_checking_t *checking, txc_rm_account_t account)
{
    txc_rm_t *rm = checking->conn->rm;
    txc_rm_error_t error = {0};
    s_checking_t key = {NULL, checking->warn, checking->arg, &error};
    if (my_connect (rm, account, &key.conn, &error) != TXC_RM_OK ||
        s_check_work_account (&key) != TXC_RM_OK) {
        char text[sizeof error.text + 80];
        snprintf (text, sizeof text, "the key %s cannot run transactions: %s", my_login (rm, account)->key,
                  error.text);
        s_warn (checking, text);
    }
    my_disconnect (&key.conn);
}

/* The server would end the session that holds the lock, if it were idle during the checks of many accounts.
 */
static txc_rm_status_t s_check_keys (const s_checking_t *checking)
{
    for (uint32_t i = 0; i < checking->conn->rm->n_logins; i++) {
        s_warn_key (checking, TXC_RM_FIRST_KEY + i);
        if (my_run (checking->conn, checking->error, "DO 0") == MY_LOST)
            return TXC_RM_LOST;
    }
    return TXC_RM_OK;
}

/* Only the work account sees the application's tables.  It can also end its own sessions without a privilege.
 */
static txc_rm_status_t s_take_over_work (const s_checking_t *checking, uint64_t lock)
{
    txc_rm_status_t status = my_test_lock (checking->conn, lock, checking->error);
    if (status == TXC_RM_ERROR) /* the two connections lead to different servers, or the lock is lost */
        return TXC_RM_RETRY;
    if (status == TXC_RM_OK)
        status = my_end_other_agents (checking->conn, checking->error);
    return status == TXC_RM_OK ? s_check_engines (checking) : status;
}

txc_rm_status_t my_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                          void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_checking_t recovery = {conn, warn, arg, error}, work = {NULL, warn, arg, error};
    txc_rm_status_t status = s_check_server (&recovery);
    if (status != TXC_RM_OK)
        return status;
    if (my_connect (conn->rm, TXC_RM_WORK, &work.conn, error) != TXC_RM_OK)
        return error->code == TXC_ECONFIG ? TXC_RM_ERROR : TXC_RM_RETRY;
    if (strcmp (work.conn->my->user, conn->my->user) == 0)
        status =
            s_refuse (&work, "the statements of applications would run with the recovery account: create two "
                             "accounts with roles.sql, and correct user or recovery_user");
    if (status == TXC_RM_OK)
        status = s_check_work_account (&work);
    if (status == TXC_RM_OK)
        status = my_lock (conn, instance, lock, error);
    if (status == TXC_RM_OK)
        status = s_take_over_work (&work, lock);
    if (status == TXC_RM_OK)
        status = my_end_other_agents (conn, error);
    my_disconnect (&work.conn);
    if (status == TXC_RM_OK)
        status = s_check_keys (&recovery);
    return status == TXC_RM_LOST && !conn->lost ? TXC_RM_RETRY : status;
}

/* --- identify ----------------------------------------------------------------------------- */

/* Without markers the database stores nothing of txcoord.  Its name is the only thing that its replicas
 * share. */
txc_rm_status_t my_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_checking_t checking = {.conn = conn, .error = error};
    *identity = (txc_rm_identity_t){.database = digest64 (0, conn->scope, strlen (conn->scope)) | 1};
    /* A primary that becomes a replica keeps its sessions, and so the agent's locks. */
    txc_rm_status_t status = s_check_settings (&checking);
    if (status == TXC_RM_OK && conn->rm->markers)
        status = s_read_identity (&checking, &identity->database);
    if (status == TXC_RM_OK && conn->rm->markers)
        status = my_status (conn, my_read_secret (conn, error), error);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    my_ending_t ending;
    int rc = my_find_ending (conn, &ending, error);
    identity->ends_sessions = ending.way != MY_ENDS_NEVER;
    return my_status (conn, rc, error);
}
