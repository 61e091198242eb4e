/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remove.c - txctl setup --remove.
 *
 * The server keeps the grants on a dropped table, so they are revoked first.  Accounts belong to the whole
 * server, so an account stays while another database uses it.  A run that has failed can be repeated.
 *
 * The setup knows its own accounts by a label, which is a grant on one column of the table `label` in
 * txcoord's schema.  The column's name tells the kind of the account.  The locked account that defines the
 * procedures has the name of this schema.
 */
#include "config.h"

#include "shared/removal.h"

#include "administrator.h"
#include "mysql/recovery/recovery.h"

/* clang-format off */
#define S_IS_ACCOUNT "CAST(" SQL_ACCOUNT " AS BINARY) = %s"

/* A grant on a whole database has its wildcards escaped. */
#define S_IS_DATABASE "DATABASE() IN (Db, REPLACE(Db, CHAR(92 USING ascii), ''))"

/* These queries list statements, and need a condition at their end.  Table_priv and Proc_priv are sets.  Their
 * lowest bits, selected by 15 and by 3, are the privileges that MAKE_SET names.  CREATE TEMPORARY TABLES is what the setup grants so that an account can connect.  Naming it always keeps the last list from being empty. */
#define S_REVOKE_TABLES                                                                                          \
    "SELECT CONCAT('REVOKE ', MAKE_SET(Table_priv + 0, 'SELECT', 'INSERT', 'UPDATE', 'DELETE'), ' ON ', "        \
    SQL_QUOTED ("Table_name") ", ' FROM ', " SQL_ACCOUNT ") FROM mysql.tables_priv"                              \
    " WHERE Db = DATABASE() AND Table_priv & 15 AND "
#define S_REVOKE_ROUTINES                                                                                        \
    "SELECT CONCAT('REVOKE ', MAKE_SET(Proc_priv + 0, 'EXECUTE', 'ALTER ROUTINE'), ' ON ', Routine_type, ' ', "  \
    SQL_QUOTED ("Db") ", '.', " SQL_QUOTED ("Routine_name") ", ' FROM ', " SQL_ACCOUNT ") FROM mysql.procs_priv" \
    " WHERE Proc_priv & 3 AND "
#define S_REVOKE_OWN_TABLES                                                                                      \
    "SELECT CONCAT('REVOKE SELECT ON ', Db, '.', Table_name, ' FROM ', " SQL_ACCOUNT ") FROM mysql.tables_priv"  \
    " WHERE Db = '%s' AND Table_priv & 1"
#define S_REVOKE_DATABASE                                                                                        \
    "SELECT CONCAT('REVOKE ', CONCAT_WS(', ', 'CREATE TEMPORARY TABLES', IF(Select_priv = 'Y', 'SELECT', NULL)," \
    " IF(Insert_priv = 'Y', 'INSERT', NULL), IF(Update_priv = 'Y', 'UPDATE', NULL),"                             \
    " IF(Delete_priv = 'Y', 'DELETE', NULL), IF(Execute_priv = 'Y', 'EXECUTE', NULL)), ' ON ', "                 \
    SQL_QUOTED ("Db") ", '.* FROM ', " SQL_ACCOUNT ") FROM mysql.db WHERE " S_IS_DATABASE " AND "

/* Asks whether an account has a role, or a privilege or a label that concerns more than this database.  The first
 * argument is txcoord's own database.  Each kind of server runs one of the two comments. */
#define S_IS_USED                                                                                                \
    "SELECT COUNT(*) > 0 FROM (SELECT User, Host, Db FROM mysql.tables_priv"                                     \
    " UNION SELECT User, Host, Db FROM mysql.db"                                                                 \
    " UNION SELECT User, Host, Db FROM mysql.procs_priv WHERE Db <> 'mysql'"                                     \
    " /*M! UNION SELECT User, Host, '' FROM mysql.roles_mapping */"                                              \
    " /*!80000 UNION SELECT TO_USER, TO_HOST, '' FROM mysql.role_edges */"                                       \
    " UNION SELECT User, Host, '' FROM mysql.user JOIN information_schema.USER_PRIVILEGES"                       \
    "  ON CAST(GRANTEE AS BINARY) = CAST(CONCAT('''', User, '''@''', Host, '''') AS BINARY)"                     \
    "  WHERE PRIVILEGE_TYPE NOT IN ('USAGE', 'PROCESS', 'CONNECTION ADMIN', 'CONNECTION_ADMIN',"                 \
    "                               'XA_RECOVER_ADMIN')) grants"                                                 \
    " WHERE Db NOT IN ('%s', 'performance_schema') AND NOT " S_IS_DATABASE " AND " S_IS_ACCOUNT
/* clang-format on */

static void s_refuse_if (administrator_t *self, bool is_refused, int code, const char *why)
{
    if (is_refused && !administrator_failed (self))
        my_fail (self->error, TXC_RM_ERROR, code, "%s", why);
}

static bool s_finds (administrator_t *self, const char *table, const char *condition)
{
    return administrator_has_table (self, table) &&
           administrator_ask (self, "SELECT 1 FROM %s WHERE %s LIMIT 1", table, condition);
}

/* Each enlisted or prepared branch has its marker locked.  Without an agent, no branch can insert another
 * one. */
static bool s_has_branch (administrator_t *self)
{
    if (!administrator_has_table (self, "txcoord_branch"))
        return false;

    administrator_ask (self, "SELECT MAX(state) FROM txcoord_branch FOR UPDATE NOWAIT");
    bool is_locked = self->error->native == MY_LOCK_WAIT_TIMEOUT || self->error->native == MY_LOCK_NOWAIT;
    if (is_locked)
        *self->error = (txc_rm_error_t){0};
    return is_locked;
}

/* True if the tables have a row that recovery or an operator may still need.  The marker of a one-phase
 * commit is no such row, because no other database has to agree with it. */
static bool s_has_evidence (administrator_t *self)
{
    return s_finds (self, "txcoord_branch", "state IN ('committed', 'lost', 'unsure')") ||
           s_finds (self, "txcoord_participant", "TRUE") || s_finds (self, "txcoord_swept", "gap");
}

static void s_remove_account (administrator_t *self, const account_t *account)
{
    literal_t name = administrator_literal (account->sql);
    if (!administrator_ask (self, S_IS_USED, self->schema, name.sql)) {
        administrator_change (self, "DROP %s %s", account->kind == ACCOUNT_GROUP ? "ROLE" : "USER",
                              account->sql);
        return;
    }

    administrator_say (self, TXC_RM_SAY_NOTE, "The account %s stays, because it has privileges elsewhere.",
                       account->sql);
    administrator_each (self, "*T", administrator_change_row,
                        S_REVOKE_TABLES "Table_name NOT IN " MY_TABLES " AND " S_IS_ACCOUNT, name.sql);
    administrator_each (self, "*T", administrator_change_row,
                        S_REVOKE_ROUTINES "Db = DATABASE() AND " S_IS_ACCOUNT, name.sql);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_DATABASE S_IS_ACCOUNT, name.sql);
    administrator_change (self, "REVOKE SELECT (`%s`) ON %s.label FROM %s", account_kind_name (account->kind),
                          self->schema, account->sql);
}

static void s_remove_accounts (administrator_t *self)
{
    administrator_read_accounts (self);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_ROUTINES "Db = '%s'", self->schema);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_TABLES "Table_name IN " MY_TABLES);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_OWN_TABLES, self->schema);

    /* MySQL does not drop an account that is the definer of a view. */
    if (!self->is_mariadb)
        administrator_change (self, "DROP VIEW IF EXISTS %s." MY_OWN_VARIABLES ", %s." MY_OWN_WRITES,
                              self->schema, self->schema);
    for (const account_t *account = self->accounts.all; account; account = account->next)
        if (account_is_among (account, FOR_RECOVERY | FOR_WORK | FOR_GROUP))
            s_remove_account (self, account);
}

/* Of two setups that start together, the lock lets only one find the database new. */
void administrator_require_new (administrator_t *self)
{
    bool is_alone = administrator_ask (
        self, "SELECT GET_LOCK(CONCAT('setup of txcoord ', CRC32(DATABASE())), 20) IS TRUE");
    bool is_set_up =
        administrator_ask (self, "SELECT COUNT(*) FROM information_schema.TABLES "
                                 "WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'txcoord_branch'");
    s_refuse_if (self, is_set_up || !is_alone, TXC_ECONFLICT, REMOVAL_IS_NEEDED);
}

void administrator_remove (administrator_t *self)
{
    /* Any session can take the lock of an agent, so its account must also have the label of one. */
    bool has_agent = administrator_ask (self, "%s",
                                        "SELECT COUNT(*) > 0 FROM " MY_AGENTS
                                        " AND DB = DATABASE() AND CAST(USER AS BINARY) IN (SELECT"
                                        " CAST(User AS BINARY) FROM mysql.columns_priv WHERE Table_name = "
                                        "'label' AND Column_name = 'recovery')");
    s_refuse_if (self, s_has_branch (self), TXC_ENOTREADY, REMOVAL_HAS_BRANCH);
    s_refuse_if (self, has_agent, TXC_ELOCKED, REMOVAL_HAS_AGENT);
    s_refuse_if (self, !self->request->force && s_has_evidence (self), TXC_ERM, REMOVAL_HAS_EVIDENCE);

    s_remove_accounts (self);
    administrator_change (
        self, "DROP TABLE IF EXISTS txcoord_branch, txcoord_swept, txcoord_participant, txcoord_database");
    administrator_change (self, "DROP DATABASE IF EXISTS %s", self->schema);
    administrator_change (self, "DROP USER IF EXISTS %s@localhost", self->schema);
    if (self->is_mariadb)
        administrator_change (self, "DROP USER IF EXISTS %s" BINLOG_DEFINER_SUFFIX "@localhost",
                              self->schema);
}
