/*
 * check.c - what would lose data later.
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
    void (*warn) (void *arg, const char *text);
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
    bool refuses;
    const char *question, *text;
} s_rule_t;

static const s_rule_t s_rules[] = {
    {S_MARIADB, true, "SELECT @@wsrep_on",
     "Galera does not replicate XA transactions (MDEV-26575): use a server with wsrep_on=OFF"},
    {S_BOTH, true, "SELECT @@read_only",
     "the server is read-only: configure the primary, or run SET GLOBAL read_only=0"},
    /* The first of them is that of the unnamed connection alone, and off while its primary is not reached. */
    {S_MARIADB, true,
     "SELECT COUNT(*) > 0 FROM information_schema.GLOBAL_STATUS WHERE"
     " (VARIABLE_NAME = 'SLAVE_RUNNING' AND VARIABLE_VALUE = 'ON')"
     " OR (VARIABLE_NAME = 'SLAVES_RUNNING' AND VARIABLE_VALUE > 0)",
     "the server is a replica, and would differ from its primary: configure the primary, or run STOP ALL "
     "SLAVES if this server is the new primary"},
    {S_MYSQL, true,
     "SELECT COUNT(*) FROM performance_schema.replication_connection_status WHERE SERVICE_STATE <> 'OFF'",
     "the server is a replica, and would differ from its primary: configure the primary, or run STOP REPLICA "
     "if "
     "this server is the new primary"},
    {S_MYSQL, false, "SELECT @@xa_detach_on_prepare",
     "xa_detach_on_prepare is ON: branches cannot use temporary tables"},
    {S_BOTH, false, "SELECT @@innodb_flush_log_at_trx_commit <> 1",
     "innodb_flush_log_at_trx_commit is not 1: a crash of the machine can lose prepared and committed "
     "branches; run SET GLOBAL innodb_flush_log_at_trx_commit=1"},
    {S_BOTH, false, "SELECT @@log_bin AND @@sync_binlog <> 1",
     "the binary log is on, and sync_binlog is not 1: a crash of the machine can lose prepared branches; run "
     "SET GLOBAL sync_binlog=1"},
    {S_BOTH, false, "SELECT @@default_storage_engine NOT IN ('InnoDB', 'ROCKSDB')",
     "default_storage_engine has no transactions, so branches cannot write to new tables: set it to InnoDB"},
    {S_BOTH, false, "SELECT @@innodb_rollback_on_timeout",
     "innodb_rollback_on_timeout is ON: a lock time-out rolls the whole branch back at once"},
    {S_BOTH, false, "SELECT SUBSTRING_INDEX(CURRENT_USER(), '@', 1) IN ('root', '')",
     "the agent uses the account root or an anonymous one: give it its own account (roles.sql), "
     "because it ends all sessions of its account when it starts"},
};

static txc_rm_status_t s_check_rule (const s_checking_t *checking, const s_rule_t *rule)
{
    char value[S_VALUE_SIZE];
    int rc = my_value (checking->conn, rule->question, value, sizeof value, checking->error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    if (rc != 0 || strcmp (value, "1") != 0)
        return TXC_RM_OK; /* what the server does not have, or does not let us see, is not wrong */
    if (rule->refuses)
        return s_refuse (checking, rule->text);
    s_warn (checking, rule->text);
    return TXC_RM_OK;
}

static txc_rm_status_t s_check_settings (const s_checking_t *checking)
{
    s_family_t family = checking->conn->mariadb ? S_MARIADB : S_MYSQL;
    for (size_t i = 0; i < sizeof s_rules / sizeof *s_rules; i++) {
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

static void s_grant (void *arg, char **values, const unsigned long *sizes)
{
    static const char *const enough[] = {"ALL PRIVILEGES ON *.*", "CONNECTION ADMIN", "CONNECTION_ADMIN",
                                         "SUPER"};
    bool *may = arg;
    (void) sizes;
    for (size_t i = 0; i < sizeof enough / sizeof *enough; i++)
        *may |= values[0] && strstr (values[0], enough[i]);
}

/* Those of its roles are listed too.  A session has the privileges that its account had when it began. */
txc_rm_status_t my_may_end_sessions (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    bool may = false;
    int rc = my_query (conn, "SHOW GRANTS", s_grant, &may, error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    return may || rc != 0 ? TXC_RM_OK
                          : TXC_RM_ERROR; /* a server without its tables of grants refuses nothing */
}

/* Without its privilege MySQL says only XAER_RMERR. */
static txc_rm_status_t s_check_recover (const s_checking_t *checking)
{
    int rc = checking->conn->mariadb ? 0 : my_run (checking->conn, checking->error, "XA RECOVER");
    if (rc == MY_XA_RMERR)
        return s_refuse (checking,
                         "the agent's account may not list prepared branches: GRANT XA_RECOVER_ADMIN ON *.* "
                         "TO this account (sql/mysql/roles.sql)");
    return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_OK;
}

static void s_ignore (void *arg, const txc_rm_wait_t *wait)
{
    (void) arg, (void) wait;
}

static txc_rm_status_t s_check_waits (const s_checking_t *checking)
{
    txc_rm_status_t status = my_lock_waits (checking->conn, 0, s_ignore, NULL, checking->error);
    if (status == TXC_RM_UNKNOWN)
        s_warn (
            checking,
            checking->conn->mariadb
                ? "deadlocks with transactions in other databases are not found: GRANT PROCESS ON *.* TO "
                  "the agent's account"
                : "deadlocks with transactions in other databases are not found: GRANT PROCESS ON *.* and "
                  "SELECT ON performance_schema.* TO the agent's account");
    return status == TXC_RM_LOST ? status : TXC_RM_OK;
}

/* --- check -------------------------------------------------------------------------------- */

txc_rm_status_t my_check (txc_rm_conn_t *conn, const char *instance,
                          void (*warn) (void *arg, const char *text), void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_checking_t checking = {conn, warn, arg, error};
    txc_rm_status_t status = s_check_version (&checking);
    if (status == TXC_RM_OK)
        status = s_check_settings (&checking);
    if (status == TXC_RM_OK)
        status = s_check_recover (&checking);
    if (status == TXC_RM_OK)
        status = s_check_engines (&checking);
    if (status == TXC_RM_OK)
        status = s_check_waits (&checking);
    if (status == TXC_RM_OK)
        status = my_lock (conn, instance, warn, arg, error);
    return status;
}
