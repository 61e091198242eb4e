/* SPDX-License-Identifier: Apache-2.0 */
/*
 * grants.c - grants the rights of rights.c, and tells the administrator which grants are left.
 *
 * A right is granted only if its account or its procedure is new.  Otherwise the administrator may have
 * revoked it on purpose, so a missing right is only reported.  The grants on a table outlive the table.
 */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

#include "administrator.h"
#include "mysql/recovery/recovery.h"

/* clang-format off */
/* Lists the accounts that can replace an object which the procedures use. */
static const char s_replacers[] =
    "SELECT DISTINCT GRANTEE, TABLE_SCHEMA FROM information_schema.SCHEMA_PRIVILEGES"
    " WHERE DATABASE() LIKE TABLE_SCHEMA AND PRIVILEGE_TYPE IN ('CREATE ROUTINE', 'CREATE VIEW')"
    " AND REPLACE(GRANTEE, '''', '') <> CURRENT_USER()";

/* Names the accounts, other than the administrator, whose privileges on the database include txcoord's tables. */
static const char s_writers[] =
    "SELECT GROUP_CONCAT(DISTINCT GRANTEE SEPARATOR ', ') FROM information_schema.SCHEMA_PRIVILEGES"
    " WHERE DATABASE() LIKE TABLE_SCHEMA AND PRIVILEGE_TYPE IN ('INSERT', 'UPDATE', 'DELETE')"
    " AND REPLACE(GRANTEE, '''', '') <> CURRENT_USER()";
/* clang-format on */

#define S_IS_ACCOUNT "CAST(" SQL_ACCOUNT " AS BINARY) = %s"

/* --- the rights of txcoord's accounts --------------------------------------------------------- */

/* In a grant on a whole database, _ and % are wildcards, so that shop_1 would also open shop21.  MySQL's
 * partial_revokes turns the wildcards off. */
static void s_quote_pattern (administrator_t *self, char sql[ACCOUNT_QUOTED_SIZE])
{
    bool has_wildcards = self->is_mariadb || !administrator_ask (self, "SELECT @@partial_revokes");
    char pattern[2 * ACCOUNT_NAME_SIZE], *to = pattern;
    for (const char *at = self->database; *at; at++) {
        if (has_wildcards && strchr ("_%\\", *at))
            *to++ = '\\';
        *to++ = *at;
    }
    *to = '\0';

    quote_write (QUOTE_MY_NAME, pattern, sql, ACCOUNT_QUOTED_SIZE);
}

enum { S_RIGHT_SIZE = ACCOUNT_QUOTED_SIZE + 128 };

/* Writes the words between GRANT and TO. */
static void s_spell (administrator_t *self, const my_right_t *right, char sql[S_RIGHT_SIZE])
{
    char database[ACCOUNT_QUOTED_SIZE] = "*";
    if (right->level == MY_ON_DATABASE)
        s_quote_pattern (self, database);
    else if (right->level == MY_ON_TABLE)
        quote_write (QUOTE_MY_NAME, self->database, database, sizeof database);
    else if (right->level == MY_ON_PROCEDURE)
        snprintf (database, sizeof database, "PROCEDURE %s", self->schema);
    else if (right->level == MY_ON_VIEW || right->level == MY_ON_OWN_TABLE)
        copy_text (database, sizeof database, self->schema);
    else if (right->level == MY_ON_PERFORMANCE)
        strcpy (database, "performance_schema");

    snprintf (sql, S_RIGHT_SIZE, "%s ON %s.%s", right->privileges, database, right->object);
}

static bool s_may_call (administrator_t *self, const account_t *account, const char *procedure)
{
    return administrator_ask (
        self,
        "SELECT COUNT(*) > 0 FROM mysql.procs_priv WHERE " S_IS_ACCOUNT
        " AND CONCAT(Db, '.', Routine_name) = '%s' AND FIND_IN_SET('Execute', Proc_priv)",
        administrator_literal (account->sql).sql, procedure);
}

/* Only the grants to the account itself count, and only those of the right's own level. */
static bool s_holds (administrator_t *self, const account_t *account, const my_right_t *right)
{
    if (right->level == MY_ON_PROCEDURE) {
        char procedure[SCHEMA_MAX + 40];
        snprintf (procedure, sizeof procedure, "%s.%s", self->schema, right->object);
        return s_may_call (self, account, procedure);
    }

    char database[SCHEMA_MAX + 24] = "DATABASE()";
    if (my_is_on_own_object (right) || right->level == MY_ON_PERFORMANCE)
        snprintf (database, sizeof database, "'%s'",
                  right->level == MY_ON_PERFORMANCE ? "performance_schema" : self->schema);

    char rows[SCHEMA_MAX + 200] = "USER_PRIVILEGES WHERE TRUE", grantee[2 * ACCOUNT_NAME_SIZE + 8];
    if (strcmp (right->object, "*") != 0)
        snprintf (rows, sizeof rows, "TABLE_PRIVILEGES WHERE TABLE_SCHEMA = %s AND TABLE_NAME = '%s'",
                  database, right->object);
    else if (right->level != MY_ON_SERVER)
        snprintf (rows, sizeof rows, "SCHEMA_PRIVILEGES WHERE %s LIKE TABLE_SCHEMA", database);

    snprintf (grantee, sizeof grantee, "'%s'@'%s'", account->name, account->host);
    int n_privileges = 1;
    for (const char *at = right->privileges; *at; at++)
        if (*at == ',')
            n_privileges++;

    return administrator_ask (
        self,
        "SELECT COUNT(DISTINCT PRIVILEGE_TYPE) = %d FROM information_schema.%s"
        " AND CAST(GRANTEE AS BINARY) = %s AND FIND_IN_SET(PRIVILEGE_TYPE, REPLACE('%s', ', ', ','))",
        n_privileges, rows, administrator_literal (grantee).sql, right->privileges);
}

static void s_grant (administrator_t *self, const account_t *account, const my_right_t *right)
{
    char what[S_RIGHT_SIZE];
    s_spell (self, right, what);
    administrator_change (self, "GRANT %s TO %s", what, account->sql);
}

static void s_grant_or_tell (administrator_t *self, const my_right_t *right, bool is_object_new)
{
    for (const account_t *account = self->accounts.all; account; account = account->next) {
        if (!account_is_among (account, right->kinds))
            continue;

        bool is_global = right->level == MY_ON_SERVER || right->level == MY_ON_PERFORMANCE;

        /* An account that joins from another database has got its global rights there, so missing ones may
         * have been revoked on purpose. */
        bool is_account_new = is_global ? account->state == ACCOUNT_NEW : account_is_arriving (account);
        bool is_right_new = right->since > self->former_version;
        if (is_object_new || is_account_new || is_right_new)
            s_grant (self, account, right);
        else if (!s_holds (self, account, right)) {
            char what[S_RIGHT_SIZE];
            s_spell (self, right, what);
            administrator_say (self, TXC_RM_SAY_TASK, ACCOUNT_LACKS_RIGHT, what, account->sql);
        }
    }
}

void administrator_grant_object (administrator_t *self, const char *name, bool is_new)
{
    for (const my_right_t *right = my_rights; right->kinds; right++)
        if (my_is_on_own_object (right) && strcmp (right->object, name) == 0)
            s_grant_or_tell (self, right, is_new);
}

/* --- user variables --------------------------------------------------------------------------- */

/* Version 0.5 has granted the whole table, which shows the variables of all sessions of the server. */
static void s_revoke_all_variables (administrator_t *self)
{
    static const my_right_t former = {FOR_WORK, "SELECT", MY_ON_PERFORMANCE, .object = MY_ALL_VARIABLES};
    for (const account_t *account = self->accounts.all; account; account = account->next) {
        if (!account_is_among (account, former.kinds))
            continue;
        if (self->request->script || s_holds (self, account, &former))
            administrator_change (
                self, "REVOKE IF EXISTS SELECT ON performance_schema." MY_ALL_VARIABLES " FROM %s",
                account->sql);
    }
}

/* A view runs as the recovery account, which may read performance_schema anyway.  The definer of the
 * procedures must not get that right, because the owner of the database can run code as that account. */
static void s_make_view (administrator_t *self, const char *name, const char *comment, const char *rows)
{
    bool is_new = !administrator_ask (self,
                                      "SELECT COUNT(*) FROM information_schema.TABLES"
                                      " WHERE TABLE_SCHEMA = '%s' AND TABLE_NAME = '%s'",
                                      self->schema, name);
    administrator_comment (self, comment);
    administrator_change (self,
                          "CREATE OR REPLACE DEFINER = %s SQL SECURITY DEFINER VIEW %s.%s AS\n"
                          "    SELECT TRUE AS is_set FROM performance_schema.%s",
                          self->may_name_definer ? self->accounts.chosen[ACCOUNT_RECOVERY]->sql
                                                 : "CURRENT_USER",
                          self->schema, name, rows);
    administrator_grant_object (self, name, is_new);
}

/* MariaDB needs neither: its information_schema has the session's variables, and its counters are exact. */
static void s_make_views (administrator_t *self)
{
    if (self->is_mariadb)
        return;

    s_make_view (self, MY_OWN_VARIABLES,
                 "With this view, the agent sees whether a branch has left user variables.",
                 MY_ALL_VARIABLES " WHERE THREAD_ID = PS_CURRENT_THREAD_ID()");
    s_make_view (self, MY_OWN_WRITES, "With this view, the library sees whether a branch has only read.",
                 "metadata_locks WHERE OWNER_THREAD_ID = PS_CURRENT_THREAD_ID()\n"
                 "    AND OBJECT_TYPE = 'TABLE' AND LOCK_TYPE LIKE '%WRITE%'");
    s_revoke_all_variables (self);
}

/* --- ending the sessions of other accounts ---------------------------------------------------- */

static void s_grant_kill_row (void *arg, char **values, const unsigned long *sizes)
{
    if (values[0] && strstr (values[0], "WITH GRANT OPTION"))
        my_kill_grant_row (arg, values, sizes);
}

/* True if the administrator may grant the privilege. */
static bool s_may_grant_kill (administrator_t *self)
{
    bool may = self->request->script != TXC_RM_NO_SCRIPT;
    if (administrator_is_online (self))
        my_query (self->conn, "SHOW GRANTS", "*T", s_grant_kill_row, &may, self->error);
    return may;
}

/* Returns the procedure of the request, or that of a known service, or NULL. */
static const char *s_find_kill_procedure (administrator_t *self)
{
    static const char *const known[] = {"mysql.rds_kill", "mysql.az_kill"};
    if (self->request->kill_procedure)
        return self->request->kill_procedure;

    for (size_t i = 0; i < sizeof known / sizeof *known && administrator_is_online (self); i++) {
        bool sees;
        my_sees_procedure (self->conn, known[i], &sees, self->error);
        if (sees)
            return known[i];
    }
    return NULL;
}

static bool s_has_kill (administrator_t *self, const account_t *account)
{
    bool has = false;
    if (account->state != ACCOUNT_NEW && administrator_is_online (self))
        my_queryf (self->conn, "*T", my_kill_grant_row, &has, self->error, "SHOW GRANTS FOR %s",
                   account->sql);
    return has;
}

static void s_tell_idle_limit (administrator_t *self, const char *right, const account_t *recovery)
{
    uint32_t idle_s = 0;
    if (administrator_is_online (self))
        my_read_idle_limit (self->conn, &idle_s, self->error);
    if (self->request->account)
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "The agent may not end the sessions of the key's account. If an agent's machine "
                           "fails, the next agent waits until somebody ends them.");

    if (idle_s <= MY_IDLE_LIMIT_MAX_S)
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "The agent may not end sessions. An application that stops keeps its locks until "
                           "the server ends its idle session, after %u s.",
                           idle_s);
    else
        administrator_say (
            self, self->request->is_development ? TXC_RM_SAY_TASK : TXC_RM_SAY_NOTE,
            "The agent may not end sessions, so applications cannot enlist yet. Give --kill-procedure; or "
            "set the server's %s to at most %d s, for which a stopped application then keeps its locks; or "
            "let an administrator with this privilege run:\n    GRANT %s TO %s;",
            self->is_mariadb ? "idle_transaction_timeout" : "wait_timeout", MY_IDLE_LIMIT_MAX_S, right,
            recovery->sql);
}

/* Before the agent can end a branch, it must end the session that has it.  That session can belong to an
 * application that has stopped, or to an account that a former agent has used for one client. */
static void s_grant_ending (administrator_t *self, const account_t *recovery)
{
    const txc_rm_setup_t *request = self->request;
    const char *right = self->is_mariadb ? "CONNECTION ADMIN ON *.*" : "CONNECTION_ADMIN ON *.*";
    bool is_new = recovery->state == ACCOUNT_NEW;

    if (!request->kill_procedure && s_has_kill (self, recovery))
        return;
    if (!request->kill_procedure && is_new && s_may_grant_kill (self)) {
        administrator_change (self, "GRANT %s TO %s", right, recovery->sql);
        return;
    }

    const char *procedure = s_find_kill_procedure (self);
    if (!procedure) {
        s_tell_idle_limit (self, right, recovery);
        return;
    }

    request->setting (request->arg, "kill_procedure", procedure);
    if (is_new)
        administrator_change (self, "GRANT EXECUTE ON PROCEDURE %s TO %s", procedure, recovery->sql);
    else if (!s_may_call (self, recovery, procedure))
        administrator_say (self, TXC_RM_SAY_TASK,
                           "to let the agent end sessions, run:\n    GRANT EXECUTE ON PROCEDURE %s TO %s;",
                           procedure, recovery->sql);
}

/* --- the application's tables and accounts ---------------------------------------------------- */

/* Only a grant on the whole database covers later tables.  It includes txcoord's own, so only txcoord dev
 * uses it.  The examples of that command also enlist with the work account. */
static void s_grant_everything (administrator_t *self, const account_t *work)
{
    s_grant (
        self, work,
        &(my_right_t){FOR_WORK, "SELECT, INSERT, UPDATE, DELETE, EXECUTE", MY_ON_DATABASE, .object = "*"});
    s_grant (self, work, &(my_right_t){FOR_WORK, "EXECUTE", MY_ON_PROCEDURE, .object = "txcoord_alone"});
}

static void s_tell_grants (const administrator_t *self)
{
    account_t *const *chosen = self->accounts.chosen;
    const account_t *runner = accounts_runner (&self->accounts);
    const char *group = chosen[ACCOUNT_GROUP]->sql;
    if (self->is_mariadb)
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            ACCOUNT_GRANT_GROUP
            "\n    GRANT %s TO your_application;\n    SET DEFAULT ROLE %s FOR your_application;\n"
            "Name the account with its host, such as app@localhost. If it already has a default role, grant "
            "the group to that role instead. Only the administrator who has created the group can grant it, "
            "and can pass that on WITH ADMIN OPTION.",
            group, group);
    else
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            ACCOUNT_GRANT_GROUP
            "\n    GRANT %s TO your_application;\n    SET DEFAULT ROLE %s TO your_application;\n"
            "Name the account with its host, such as app@localhost. If it already has default roles, list "
            "them, too.",
            group, group);

    if (runner)
        administrator_say (self, TXC_RM_SAY_NOTE, ACCOUNT_GRANT_TABLES, runner->sql);
    else
        administrator_say (self, TXC_RM_SAY_NOTE, ACCOUNT_NO_WORK);
}

/* information_schema writes an account as 'NAME'@'HOST', without any escapes.  A role has no host. */
static literal_t s_grantee (const char *grantee)
{
    char name[ACCOUNT_NAME_SIZE];
    size_t size = strlen (grantee);
    snprintf (name, sizeof name, "%.*s", size > 2 ? (int) size - 2 : 0, size > 2 ? grantee + 1 : "");
    char *host = strrchr (name, '@');
    if (host && host > name && host[-1] == '\'' && host[1] == '\'') {
        host[-1] = '\0';
        host += 2;
    } else
        host = NULL;

    literal_t account;
    bool has_host = host && *host;
    snprintf (account.sql, sizeof account.sql, "%s%s%s", QUOTE (MY_NAME, name), has_host ? "@" : "",
              has_host ? QUOTE (MY_NAME, host) : "");
    return account;
}

static void s_replacer_row (void *arg, char **values, const unsigned long *sizes)
{
    literal_t grantee = s_grantee (values[0]);
    const char *account = QUOTE (TERMINAL, grantee.sql);
    (void) sizes;
    administrator_say (
        arg, TXC_RM_SAY_TASK,
        "%s can take the administrator's privileges through the procedures of the markers. Run: REVOKE "
        "CREATE ROUTINE, CREATE VIEW ON %s.* FROM %s",
        account, QUOTE (TERMINAL, QUOTE (MY_NAME, values[1])), account);
}

static void s_tell_definer (administrator_t *self)
{
    if (!self->runs_as_administrator || !administrator_is_online (self))
        return;
    administrator_say (
        self, TXC_RM_SAY_NOTE,
        "The procedures of the markers run as this administrator, because it lacks %s. Any account that "
        "may create routines or views in this database can take its privileges.",
        self->is_mariadb ? "SET USER" : "SET_ANY_DEFINER (or SET_USER_ID)");
    my_query (self->conn, s_replacers, "*tn", s_replacer_row, self, self->error);
}

/* Only an administrator sees the privileges of other accounts, so txctl doctor cannot tell this. */
static void s_tell_writers (administrator_t *self)
{
    char accounts[256] = "";
    if (administrator_is_online (self) && !self->request->is_development)
        my_value (self->conn, s_writers, accounts, sizeof accounts, self->error);
    if (*accounts)
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "These accounts may write all tables of the database, also those of txcoord, and "
                           "so can make outcomes wrong: %s. If you do not trust one, grant it single tables.",
                           QUOTE (TERMINAL, accounts));
}

void administrator_grant (administrator_t *self)
{
    administrator_comment (self, "The other rights of txcoord's accounts.");
    for (const my_right_t *right = my_rights; right->kinds; right++) {
        bool applies = !right->is_mysql_only || !self->is_mariadb;
        if (applies && !my_is_on_own_object (right))
            s_grant_or_tell (self, right, false);
    }

    s_grant_ending (self, self->accounts.chosen[ACCOUNT_RECOVERY]);
    s_make_views (self);
    const account_t *work = self->accounts.chosen[ACCOUNT_WORK];
    if (!self->request->is_development)
        administrator_grant_tables (self);
    else if (account_is_arriving (work))
        s_grant_everything (self, work);

    s_tell_definer (self);
    s_tell_writers (self);
    s_tell_grants (self);
}
