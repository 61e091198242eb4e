/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remove.c - txctl setup --remove.
 *
 * The server keeps the grants on a dropped table, so they are revoked first.  Accounts belong to the whole
 * server, so an account stays while another database uses it.  The list of the accounts is dropped last, so
 * that a run which has failed can be repeated.
 */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "shared/removal.h"

#include "administrator.h"
#include "mysql/recovery/recovery.h"

/* clang-format off */
#define S_ACCOUNT "CAST(CONCAT(" SQL_ACCOUNT ") AS BINARY)"

/* These queries list statements.  Their last argument is a table with the names of txcoord's own accounts. */
#define S_IS_OURS S_ACCOUNT " IN (SELECT name FROM %s ours)"
#define S_REVOKE_TABLES                                                                                           \
    "SELECT CONCAT('REVOKE ', MAKE_SET(Table_priv + 0, 'SELECT', 'INSERT', 'UPDATE', 'DELETE'), ' ON ', "         \
    SQL_QUOTED ("Table_name") ", ' FROM ', " SQL_ACCOUNT ") FROM mysql.tables_priv"                               \
    " WHERE Db = DATABASE() AND Host <> '' AND Table_priv & 15 AND (Table_name IN " MY_TABLES " OR " S_IS_OURS ")"
#define S_REVOKE_ROUTINES                                                                                         \
    "SELECT CONCAT('REVOKE ', MAKE_SET(Proc_priv + 0, 'EXECUTE', 'ALTER ROUTINE'), ' ON ', Routine_type, ' ', "   \
    SQL_QUOTED ("Db") ", '.', " SQL_QUOTED ("Routine_name") ", ' FROM ', " SQL_ACCOUNT ") FROM mysql.procs_priv"  \
    " WHERE Host <> '' AND Proc_priv & 3 AND (Db = '%s' OR (Db = DATABASE() AND " S_IS_OURS "))"
#define S_REVOKE_DATABASE                                                                                         \
    "SELECT CONCAT('REVOKE ', CONCAT_WS(', ', 'CREATE TEMPORARY TABLES', IF(Select_priv = 'Y', 'SELECT', NULL),"  \
    " IF(Insert_priv = 'Y', 'INSERT', NULL), IF(Update_priv = 'Y', 'UPDATE', NULL),"                              \
    " IF(Delete_priv = 'Y', 'DELETE', NULL), IF(Execute_priv = 'Y', 'EXECUTE', NULL)), ' ON * FROM ', "           \
    SQL_ACCOUNT ") FROM mysql.db WHERE Db = DATABASE() AND Create_tmp_table_priv = 'Y' AND " S_IS_OURS

/* Lists txcoord's own accounts, whether the setup has created them, and whether they have privileges that this
 * database's setup has not granted.  Each kind of server runs one of the two comments. */
#define S_LIST_OURS                                                                                               \
    "SELECT name, is_created, name IN (SELECT " S_ACCOUNT " FROM"                                                 \
    " (SELECT User, Host, Db FROM mysql.tables_priv UNION SELECT User, Host, Db FROM mysql.db"                    \
    "  UNION SELECT User, Host, Db FROM mysql.procs_priv WHERE Db NOT IN ('mysql', '%s')"                         \
    "  /*M! UNION SELECT User, Host, '' FROM mysql.roles_mapping */"                                              \
    "  /*!80000 UNION SELECT TO_USER, TO_HOST, '' FROM mysql.role_edges */) grants"                               \
    " WHERE Db NOT IN (DATABASE(), 'performance_schema'))"                                                        \
    " OR name IN (SELECT CAST(REPLACE(GRANTEE, '''', '`') AS BINARY) FROM information_schema.USER_PRIVILEGES"      \
    " WHERE PRIVILEGE_TYPE NOT IN ('USAGE', 'PROCESS', 'CONNECTION ADMIN', 'CONNECTION_ADMIN', 'XA_RECOVER_ADMIN'))" \
    " FROM %s ours WHERE name IN (SELECT " S_ACCOUNT " FROM mysql.user)"

/* Lists the other accounts that have used txcoord.  The first two arguments are the name of the procedures' database. */
#define S_LIST_OTHERS                                                                                             \
    "SELECT " S_ACCOUNT " FROM (SELECT User, Host FROM mysql.procs_priv"                                          \
    "     WHERE Db IN (DATABASE(), '%s') AND Routine_name IN " SQL_MARKING " AND User <> '%s'"                    \
    " UNION SELECT User, Host FROM mysql.tables_priv WHERE Db = DATABASE() AND Table_name = 'txcoord_swept') agent" \
    " WHERE NOT " S_IS_OURS
/* clang-format on */

static void s_refuse_if (administrator_t *self, bool is_refused, int code, const char *why)
{
    if (is_refused && !administrator_failed (self))
        my_fail (self->error, TXC_RM_ERROR, code, "%s", why);
}

static bool s_finds (administrator_t *self, const char *table, const char *condition)
{
    char sql[160];
    snprintf (sql, sizeof sql, "SELECT 1 FROM %s WHERE %s LIMIT 1", table, condition);
    return administrator_has_table (self, table) && administrator_ask (self, sql);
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

/* The marker of a one-phase commit concerns no other database. */
static bool s_has_evidence (administrator_t *self)
{
    return s_finds (self, "txcoord_branch", "state IN ('committed', 'lost', 'unsure')") ||
           s_finds (self, "txcoord_participant", "TRUE") || s_finds (self, "txcoord_swept", "gap");
}

static void s_other_account_row (void *self, char **values, const unsigned long *sizes)
{
    (void) sizes;
    administrator_say (self, TXC_RM_SAY_NOTE,
                       "The account %s keeps its other privileges, because it may have had them before.",
                       values[0]);
}

static void s_own_account_row (void *self, char **values, const unsigned long *sizes)
{
    enum { NAME, IS_CREATED, IS_USED };
    (void) sizes;
    if (!values[IS_USED] || strcmp (values[IS_USED], "0") != 0)
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "The account %s stays, because it has privileges elsewhere.", values[NAME]);
    else if (values[IS_CREATED] && strcmp (values[IS_CREATED], "1") == 0)
        administrator_change (self, "DROP USER %s", values[NAME]);
    else
        administrator_change (self, "REVOKE ALL PRIVILEGES, GRANT OPTION FROM %s", values[NAME]);
}

static void s_remove_accounts (administrator_t *self)
{
    const char *schema = self->conn->schema;
    char ours[SCHEMA_MAX + 16] = "(SELECT X'' AS name, FALSE AS is_created)";
    /* A clone has no such list. */
    if (administrator_has_own_table (self, "account"))
        snprintf (ours, sizeof ours, "%s.account", schema);
    administrator_each (self, "*t", s_other_account_row, S_LIST_OTHERS, schema, schema, ours);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_ROUTINES, schema, ours);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_TABLES, ours);
    administrator_each (self, "*T", administrator_change_row, S_REVOKE_DATABASE, ours);
    administrator_each (self, "*tII", s_own_account_row, S_LIST_OURS, schema, ours);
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
    bool has_agent = administrator_ask (self, "SELECT COUNT(*) > 0 FROM " MY_AGENTS " AND DB = DATABASE()");
    s_refuse_if (self, s_has_branch (self), TXC_ENOTREADY, REMOVAL_HAS_BRANCH);
    s_refuse_if (self, has_agent, TXC_ELOCKED, REMOVAL_HAS_AGENT);
    s_refuse_if (self, !self->request->force && s_has_evidence (self), TXC_ERM, REMOVAL_HAS_EVIDENCE);
    s_remove_accounts (self);
    administrator_change (
        self, "DROP TABLE IF EXISTS txcoord_branch, txcoord_swept, txcoord_participant, txcoord_database");
    administrator_change (self, "DROP DATABASE IF EXISTS %s", self->conn->schema);
    administrator_change (self, "DROP USER IF EXISTS %s@localhost", self->conn->schema);
}
