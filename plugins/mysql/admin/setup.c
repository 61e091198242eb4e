/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setup.c - creates the accounts, the grants, and the tables and procedures of the
 * markers, for txctl setup.
 *
 * The administrator needs no SUPER, only the privileges that it grants.  The server has
 * no transactions for these statements, but each of them can be repeated, and keeps the
 * markers that exist.  After the first failure, the remaining steps do nothing.
 */
#include "config.h"

#include <openssl/sha.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "os/embed.h"
#include "os/secret.h"
#include "shared/refusals.h"
#include "shared/schema.h"

#include "administrator.h"
#include "mysql/recovery/recovery.h"

enum { S_DATABASE_DENIED = 1044, S_NO_SUCH_GRANT = 1141, S_PRIVILEGE_DENIED = 1227 };

/* In these files, each statement is one paragraph.  dialect/my_sql.h has the procedures' error numbers. */
EMBED_FILE (my_tables_sql, "sql/mariadb/tables.sql");
EMBED_FILE (my_procedures_sql, "sql/mariadb/procedures.sql");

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

/* Lists the privileges for the application's tables, sequences, views and routines. */
static const char s_privileges[] =
    "SELECT CONCAT('SELECT, INSERT, UPDATE, DELETE ON `', REPLACE(TABLE_NAME, '`', '``'), '`')"
    " FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE <> 'TEMPORARY'"
    " AND TABLE_NAME NOT IN " MY_TABLES
    " UNION ALL"
    " SELECT CONCAT('EXECUTE ON ', ROUTINE_TYPE, ' `', REPLACE(ROUTINE_NAME, '`', '``'), '`')"
    " FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()";
/* clang-format on */

/* Backquotes mean the same in every sql_mode. */
static char *s_quote (char *at, const char *name)
{
    ASSERT (strlen (name) < ACCOUNT_NAME_SIZE);
    *at++ = '`';
    for (; *name; name++) {
        if (*name == '`')
            *at++ = '`';
        *at++ = *name;
    }
    return stpcpy (at, "`");
}

/* --- accounts --------------------------------------------------------------------------------- */

/* name is USER or USER@HOST. */
static void s_name_account (account_t *account, const char *name, const char *default_host)
{
    copy_text (account->user, sizeof account->user, name);
    char *at = strrchr (account->user, '@');
    copy_text (account->host, sizeof account->host, at ? at + 1 : default_host);
    if (at)
        *at = '\0';
    s_quote (stpcpy (s_quote (account->sql, account->user), "@"), account->host);
}

/* The agent is expected to reach the server in the way that the administrator does.  The agent of txcoord dev
 * also runs on the administrator's machine.  A server in a container sees another address than 127.0.0.1. */
static void s_choose_host (administrator_t *self, char host[ACCOUNT_NAME_SIZE])
{
    const char *server = my_url_value (&self->url, "host");
    strcpy (host, !server || strcmp (server, "localhost") == 0 ? "localhost" : "%");
    bool is_loopback = server && (strncmp (server, "127.", 4) == 0 || strcmp (server, "::1") == 0);
    if (is_loopback && self->request->is_development && !administrator_failed (self))
        my_value (self->conn, "SELECT SUBSTRING_INDEX(USER(), '@', -1)", host, ACCOUNT_NAME_SIZE,
                  self->error);
}

/* See needs_own_accounts.  A database uses the accounts that may call its txcoord_mark. */
static void s_number_work_account (administrator_t *self)
{
    buffer_t sql = {0};
    my_append_text (&sql,
                    "WITH RECURSIVE numbers (i) AS (SELECT 1 UNION SELECT i + 1 FROM numbers WHERE i < 999)"
                    " SELECT NULLIF(i, 1) FROM numbers LEFT JOIN mysql.procs_priv"
                    " ON Routine_name IN " SQL_MARKING " AND CAST(User AS BINARY) = CONCAT_WS('', ");
    my_append_hex (&sql, self->work.user, strlen (self->work.user));
    my_append (&sql,
               ", NULLIF(i, 1)) ORDER BY Db IN (DATABASE(), '%s') IS NOT TRUE, Db IS NOT NULL, i LIMIT 1",
               self->conn->schema);
    char number[4], name[2 * ACCOUNT_NAME_SIZE + sizeof number];
    my_value (self->conn, (const char *) sql.bytes, number, sizeof number, self->error);
    free (sql.bytes);
    snprintf (name, sizeof name, "%s%s@%s", self->work.user, number, self->work.host);
    s_name_account (&self->work, name, "");
}

static void s_name_accounts (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    char host[ACCOUNT_NAME_SIZE];
    s_choose_host (self, host);
    s_name_account (&self->work, request->work, host);
    if (request->needs_own_accounts && !administrator_failed (self))
        s_number_work_account (self);
    char recovery[ACCOUNT_NAME_SIZE];
    snprintf (recovery, sizeof recovery, "%.255s_recovery", self->work.user);
    s_name_account (&self->recovery, request->recovery ? request->recovery : recovery, self->work.host);
    self->runner = self->work;
    if (request->account)
        s_name_account (&self->runner, request->account, self->work.host);
    if (request->app)
        s_name_account (&self->app, request->app, host);
    if (!*self->work.user || !*self->recovery.user || !*self->runner.user)
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "an account needs a name before its @");
    else if (strcmp (self->runner.user, self->recovery.user) == 0 ||
             strcmp (self->app.user, self->recovery.user) == 0)
        my_fail (
            self->error, TXC_RM_ERROR, TXC_EINVAL,
            "the recovery account must not run the statements of applications: give it a name of its own");
}

/* True if the account may call one of the procedures, whose names are given as in ('a', 'b'). */
static bool s_may_call (administrator_t *self, const char *procedures, const account_t *account)
{
    buffer_t sql = {0};
    my_append (&sql,
               "SELECT COUNT(*) > 0 FROM mysql.procs_priv WHERE Db IN (DATABASE(), '%s')"
               " AND Routine_name IN %s AND CAST(CONCAT(%s) AS BINARY) = ",
               self->conn->schema, procedures, SQL_ACCOUNT);
    my_append_hex (&sql, account->sql, strlen (account->sql));
    bool may = administrator_ask (self, (const char *) sql.bytes);
    free (sql.bytes);
    return may;
}

/* Fails if other accounts of an agent may call one of these procedures, but this account may not.  The query
 * skips the callers of txcoord_one_phase, which are the applications and the definer. */
static void s_refuse_default (administrator_t *self, const char *procedures, const char *option,
                              const account_t *account)
{
    if (s_may_call (self, procedures, account) || administrator_failed (self))
        return;
    buffer_t sql = {0};
    my_append (&sql,
               "SELECT GROUP_CONCAT(name SEPARATOR ', ') FROM (SELECT CONCAT(User, '@', Host) AS name"
               " FROM mysql.procs_priv WHERE Db IN (DATABASE(), '%s') GROUP BY User, Host"
               " HAVING MAX(Routine_name IN %s) AND NOT MAX(Routine_name = 'txcoord_one_phase')) callers",
               self->conn->schema, procedures);
    char others[ACCOUNT_NAME_SIZE];
    my_value (self->conn, (const char *) sql.bytes, others, sizeof others, self->error);
    free (sql.bytes);
    if (*others)
        refuse_default_account (self->error, others, option, " as USER@HOST");
}

/* See keeps_accounts.  The setup does not reuse the accounts that it finds, because the work account has the
 * same privileges as the account of a key. */
static void s_refuse_defaults (administrator_t *self)
{
    if (self->request->needs_own_accounts)
        s_refuse_default (self, SQL_MARKING, "--work", &self->work);
    if (!self->request->recovery && s_may_call (self, SQL_MARKING, &self->work))
        s_refuse_default (self, "('txcoord_tell_secret')", "--recovery", &self->recovery);
}

static bool s_exists (administrator_t *self, const account_t *account)
{
    char sql[sizeof account->sql + 32];
    snprintf (sql, sizeof sql, "SHOW GRANTS FOR %s", account->sql);
    administrator_ask (self, sql);
    if (self->error->native != S_NO_SUCH_GRANT)
        return true;
    *self->error = (txc_rm_error_t){0};
    return false;
}

enum { S_HASH_SIZE = 2 * SHA_DIGEST_LENGTH + 2 };

/* Computes what PASSWORD() returns for mysql_native_password.  Leaves hash as it is if the system forbids
 * SHA-1. */
static void s_hash_password (const char *password, char hash[S_HASH_SIZE])
{
    unsigned char once[SHA_DIGEST_LENGTH], twice[SHA_DIGEST_LENGTH];
    if (!SHA1 ((const unsigned char *) password, strlen (password), once) || !SHA1 (once, sizeof once, twice))
        return;
    explicit_bzero (once, sizeof once);
    hash[0] = '*';
    for (size_t i = 0; i < sizeof twice; i++)
        snprintf (hash + 1 + 2 * i, 3, "%02X", twice[i]);
}

/* MariaDB writes CREATE USER into its logs unchanged, so we send a hash.  But a server that validates
 * passwords refuses hashes.  MySQL hides the password in its logs. */
static void s_set_password (administrator_t *self, const account_t *account, bool is_new,
                            const char *password)
{
    if (self->request->dry_run && !is_new)
        return;
    if (self->request->dry_run) {
        administrator_change (self, "CREATE USER %s ACCOUNT LOCK", account->sql);
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            "This SQL leaves a new account locked: ALTER USER %s IDENTIFIED BY '...' ACCOUNT UNLOCK",
            account->sql);
        return;
    }
    const char *verb = is_new ? "CREATE USER" : "ALTER USER";
    char escaped[2 * SECRET_SIZE], hash[S_HASH_SIZE] = "", sql[sizeof account->sql + sizeof escaped + 160];
    ASSERT (strlen (password) <= SECRET_MAX);
    mysql_real_escape_string (self->conn->my, escaped, password, (unsigned long) strlen (password));
    if (self->conn->mariadb && administrator_ask (self, "SELECT COUNT(*) = 0 FROM information_schema.PLUGINS"
                                                        " WHERE PLUGIN_TYPE = 'PASSWORD VALIDATION'"))
        s_hash_password (password, hash);
    if (self->conn->mariadb && !hash[0])
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "The server must get the password of %s as text, so its general log and its "
                           "binary log can show it.",
                           account->sql);
    snprintf (sql, sizeof sql, "%s %s IDENTIFIED BY %s'%s'", verb, account->sql, *hash ? "PASSWORD " : "",
              *hash ? hash : escaped);
    administrator_send (self, sql, verb);
    explicit_bzero (sql, sizeof sql);
    explicit_bzero (escaped, sizeof escaped);
}

static void s_login (administrator_t *self, txc_rm_account_t number, const account_t *account, bool is_new)
{
    const txc_rm_setup_t *request = self->request;
    const char *password = administrator_failed (self)
                               ? NULL
                               : request->login (request->arg, number, account->user, is_new, self->error);
    if (password && (is_new || request->is_development))
        s_set_password (self, account, is_new, password);
}

/* The table lists the accounts whose privileges all come from txctl setup, so that a removal may take them.
 */
static void s_make_schema (administrator_t *self)
{
    administrator_change (self, "CREATE DATABASE IF NOT EXISTS %s", self->conn->schema);
    administrator_change (self,
                          "CREATE TABLE IF NOT EXISTS %s.account (\n"
                          "    name       VARBINARY(760) NOT NULL PRIMARY KEY,\n"
                          "    is_created BOOL NOT NULL\n"
                          ") ENGINE = InnoDB",
                          self->conn->schema);
}

typedef struct s_origin {
    administrator_t *setup;
    const char *name; /* of the account, as SQL */
    bool has_privileges;
    char is_created[8]; /* as the setup of another database has noted it; "": none has */
} s_origin_t;

static void s_grant_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    ((s_origin_t *) arg)->has_privileges |=
        values[0] && strstr (values[0], "GRANT USAGE ON *.* TO ") != values[0];
}

static void s_other_schema_row (void *arg, char **values, const unsigned long *sizes)
{
    s_origin_t *origin = arg;
    (void) sizes;
    buffer_t sql = {0};
    my_append (&sql, "SELECT is_created <> 0 FROM %s.account WHERE name = ", values[0]);
    my_append_text (&sql, origin->name);
    txc_rm_error_t ignored; /* Without the note, a removal only leaves the account. */
    if (!origin->is_created[0])
        my_value (origin->setup->conn, (const char *) sql.bytes, origin->is_created,
                  sizeof origin->is_created, &ignored);
    free (sql.bytes);
}

/* Notes an account that is new, has no privileges yet, or has got them from the setup of another database. */
static void s_note_account (administrator_t *self, const account_t *account, bool is_new)
{
    buffer_t name = {0};
    my_append_hex (&name, account->sql, strlen (account->sql));
    s_origin_t origin = {.setup = self, .name = (const char *) name.bytes};
    if (!is_new && !administrator_failed (self))
        my_queryf (self->conn, "*T", s_grant_row, &origin, self->error, "SHOW GRANTS FOR %s", account->sql);
    if (origin.has_privileges)
        my_query (self->conn,
                  "SELECT TABLE_SCHEMA FROM information_schema.TABLES WHERE TABLE_NAME = 'account'"
                  " AND TABLE_SCHEMA REGEXP '^txcoord_[0-9a-f]{16}$' AND TABLE_TYPE = 'BASE TABLE'",
                  "*n", s_other_schema_row, &origin, self->error);
    else
        strcpy (origin.is_created, is_new ? "1" : "0");
    if (origin.is_created[0])
        administrator_change (self, "INSERT IGNORE INTO %s.account VALUES (%s, %s)", self->conn->schema,
                              origin.name, origin.is_created);
    free (name.bytes);
}

static void s_make_account (administrator_t *self, txc_rm_account_t number, const account_t *account)
{
    bool is_new = !s_exists (self, account);
    s_note_account (self, account, is_new);
    s_login (self, number, account, is_new);
}

static void s_make_accounts (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    /* A recovery account that a run for one key has created would not be the one that the agent uses. */
    if (request->account && !s_exists (self, &self->recovery))
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the recovery account does not exist: with --account, give --work and --recovery as in the "
                 "first run");
    /* In MariaDB, GRANT would create the account, without a password. */
    if (request->app && !s_exists (self, &self->app))
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the application's account %.120s does not exist: create it first, or give it as USER@HOST",
                 self->app.sql);
    if (request->account)
        s_login (self, TXC_RM_WORK, &self->work, false);
    s_make_schema (self);
    s_make_account (self, request->account ? TXC_RM_FIRST_KEY : TXC_RM_WORK, &self->runner);
    s_make_account (self, TXC_RM_RECOVERY, &self->recovery);
}

/* --- objects and grants ----------------------------------------------------------------------- */

typedef struct s_statement {
    char *comment; /* the lines before the statement, or "" */
    char *sql;     /* without its semicolon */
} s_statement_t;

static void s_each_statement (administrator_t *self, const char *script,
                              void (*run) (administrator_t *self, const s_statement_t *statement))
{
    while (*script) {
        const char *sql = script;
        while (*sql == '\n' || strncmp (sql, "--", 2) == 0)
            sql = strchr (sql, '\n') + 1;
        const char *end = strstr (sql, ";\n\n");
        if (!end)
            end = strrchr (sql, ';');
        ASSERT (end);
        s_statement_t statement = {strndup (script, (size_t) (sql - script)),
                                   strndup (sql, (size_t) (end - sql))};
        ASSERT (statement.comment && statement.sql);
        run (self, &statement);
        free (statement.comment);
        free (statement.sql);
        script = end + strlen (";\n");
    }
}

static void s_print_comment (const administrator_t *self, const s_statement_t *statement)
{
    int size = (int) strlen (statement->comment) - 1; /* without the last newline */
    if (self->request->dry_run && size > 0)
        administrator_say (self, TXC_RM_SAY_SQL, "%.*s", size, statement->comment);
}

static void s_run_statement (administrator_t *self, const s_statement_t *statement)
{
    s_print_comment (self, statement);
    administrator_change (self, "%s", statement->sql);
}

/* A statement on a view can run the code of the view's creator with the administrator's privileges. */
static void s_refuse_views (administrator_t *self)
{
    if (administrator_ask (
            self, "SELECT COUNT(*) > 0 FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()"
                  " AND TABLE_TYPE = 'VIEW' AND TABLE_NAME IN " MY_TABLES))
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "one of " MY_TABLES " is a view: find out who has created it, and drop it");
}

static void s_note_three_phase (void *arg, const txc_rm_found_t *branch)
{
    gtrid_t gtrid;
    *(bool *) arg |= gtrid_parse (branch->gtrid, strlen (branch->gtrid), &gtrid) && gtrid.mode == MODE_3PC;
}

/* A new table would lack the row with the vote of a prepared three-phase commit, so the agent would refuse
 * this branch falsely.  The server does not say in which database a branch is.
 */
static void s_refuse_branches_without_rows (administrator_t *self)
{
    bool is_prepared = false;
    if (!administrator_ask (
            self, "SELECT GROUP_CONCAT(TABLE_NAME) = 'txcoord_branch' FROM information_schema.TABLES"
                  " WHERE TABLE_SCHEMA = DATABASE()"
                  " AND TABLE_NAME IN ('txcoord_branch', 'txcoord_participant')"))
        return;
    if (my_list_prepared (self->conn, s_note_three_phase, &is_prepared, self->error) == TXC_RM_OK &&
        is_prepared)
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "a three-phase commit is prepared, and its table was dropped: end the branch in the "
                 "database, as txctl show says");
}

static uint64_t s_draw_identity (void)
{
    uint64_t random;
    randombytes_buf (&random, sizeof random);
    return random >> 1 | 1; /* a positive BIGINT */
}

/* A missing marker proves a lost commit only in tables that have never been dropped.  So new
 * tables get a new identity. */
static void s_renew_identity (administrator_t *self)
{
    bool are_intact = administrator_has_table (self, "txcoord_swept") &&
                      administrator_has_table (self, "txcoord_branch") &&
                      administrator_ask (self, "SELECT COUNT(*) > 0 FROM txcoord_branch WHERE rm = 0");
    if (!are_intact && administrator_has_table (self, "txcoord_database"))
        administrator_change (self, "UPDATE txcoord_database SET id = %" PRIu64, s_draw_identity());
}

/* True if txcoord_database exists without this column. */
static bool s_lacks_column (administrator_t *self, const char *column)
{
    char sql[192];
    snprintf (sql, sizeof sql,
              "SELECT MIN(COLUMN_NAME <> '%s') FROM information_schema.COLUMNS"
              " WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'txcoord_database'",
              column);
    return administrator_ask (self, sql);
}

static void s_refuse_unknown_schema (administrator_t *self)
{
    if (s_lacks_column (self, "secret_0"))
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "this database was set up by version 0.3, which is no longer supported: run txctl setup of "
                 "version 0.4 first");
    char version[24] = "";
    if (!s_lacks_column (self, "version") && administrator_has_table (self, "txcoord_database"))
        my_value (self->conn, "SELECT MAX(version) FROM txcoord_database", version, sizeof version,
                  self->error);
    if (strtoull (version, NULL, 10) > SCHEMA_VERSION)
        schema_refuse (strtoull (version, NULL, 10), self->error);
}

enum { S_SECRET_SIZE = 16 };

static const char *s_draw_secret (char digits[2 * S_SECRET_SIZE + 1])
{
    unsigned char bytes[S_SECRET_SIZE];
    randombytes_buf (bytes, sizeof bytes);
    return sodium_bin2hex (digits, 2 * S_SECRET_SIZE + 1, bytes, sizeof bytes);
}

static void s_make_tables (administrator_t *self)
{
    s_renew_identity (self);
    if (s_lacks_column (self, "version")) /* The table is from txcoord 0.4. */
        administrator_change (self, "ALTER TABLE txcoord_database ADD version INT NOT NULL DEFAULT 0");
    s_each_statement (self, my_tables_sql, s_run_statement);
    char secret[2 * S_SECRET_SIZE + 1];
    s_draw_secret (secret);
    administrator_change (
        self,
        "UPDATE txcoord_database SET secret_0 = CONV('%.16s', 16, 10), secret_1 = CONV('%s', 16, 10)\n"
        "WHERE secret_0 IS NULL",
        secret, secret + S_SECRET_SIZE);
}

static void s_definer_row (void *arg, char **values, const unsigned long *sizes)
{
    static const char *const enough[] = {"ALL PRIVILEGES", "SUPER", "SET USER", "SET_USER_ID",
                                         "SET_ANY_DEFINER"};
    const char *end = values[0] ? strstr (values[0], " ON *.* TO ") : NULL;
    (void) sizes;
    for (size_t i = 0; end && i < sizeof enough / sizeof *enough; i++)
        *(bool *) arg |=
            memmem (values[0], (size_t) (end - values[0]), enough[i], strlen (enough[i])) != NULL;
}

/* An account that may create routines or views in the database can replace an object that the procedures use,
 * and so run its own code as their definer.  So each database has a definer with no other privileges.
 * The account is locked, and has a password only because a server that validates passwords demands one. */
static void s_make_definer (administrator_t *self)
{
    char password[32] = "";
    if (!administrator_failed (self))
        my_query (self->conn, "SHOW GRANTS", "*T", s_definer_row, &self->may_name_definer, self->error);
    s_name_account (&self->definer, self->conn->schema, "localhost");
    bool exists = s_exists (self, &self->definer);
    self->has_definer = exists || self->may_name_definer;
    if (!self->has_definer)
        return;
    const char *definer = self->definer.sql;
    if (!self->request->dry_run && !administrator_failed (self))
        my_value (self->conn,
                  "SELECT CONCAT('aZ-9', LEFT(TO_BASE64(UNHEX(SHA2(CONCAT(UUID(), RAND()), 256))), 24))",
                  password, sizeof password, self->error);
    if (!exists)
        administrator_change (self, "CREATE USER %s IDENTIFIED BY '%s' ACCOUNT LOCK", definer, password);
    administrator_change (self, "GRANT SELECT, INSERT, UPDATE ON txcoord_branch TO %s", definer);
    administrator_change (self, "GRANT SELECT ON txcoord_database TO %s", definer);
}

/* The server does not keep a procedure's text unchanged, so the procedure's comment has this checksum. */
static unsigned s_checksum (const char *text)
{
    uint32_t sum = 0;
    for (; *text; text++)
        sum = (uint32_t) (sum * UINT64_C (65599) + (unsigned char) *text);
    return sum;
}

/* True if the procedure has this text and this definer, which is an expression. */
static bool s_is_current (administrator_t *self, const char *name, const char *text, const char *definer)
{
    char sql[ACCOUNT_NAME_SIZE + 600];
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '%s'"
              " AND ROUTINE_TYPE = 'PROCEDURE' AND ROUTINE_NAME = '%s' AND ROUTINE_COMMENT = 'txcoord %08x'"
              " AND SECURITY_TYPE = 'DEFINER' AND DEFINER = %s",
              self->conn->schema, name, s_checksum (text), definer);
    return administrator_ask (self, sql);
}

static void s_caller_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    fprintf (arg, "%s%s", ftell (arg) > 0 ? ", " : "", values[0]);
}

/* Returns the accounts that can call this procedure, as a list that the caller frees. */
static char *s_list_callers (administrator_t *self, const char *name)
{
    char *callers;
    size_t size;
    FILE *list = open_memstream (&callers, &size);
    ASSERT (list);
    if (!administrator_failed (self))
        my_queryf (
            self->conn, "*t", s_caller_row, list, self->error,
            "SELECT DISTINCT IF(Host = '', CONCAT(%s), CONCAT(%s)) FROM mysql.procs_priv WHERE Db = '%s'"
            " AND Routine_name = '%s' AND Routine_type = 'PROCEDURE' AND "
            "FIND_IN_SET('Execute', Proc_priv)",
            SQL_QUOTED ("User"), SQL_ACCOUNT, self->conn->schema, name);
    fclose (list);
    return callers;
}

static void s_let_call (administrator_t *self, const char *name, const char *accounts)
{
    administrator_change (self, "GRANT EXECUTE ON PROCEDURE %s.%s TO %s", self->conn->schema, name, accounts);
}

/* Returns the text with the placeholders of procedures.sql filled in.  The caller frees it. */
static char *s_fill (administrator_t *self, const char *text)
{
    char database[ACCOUNT_QUOTED_SIZE], checksum[16] = "", secret[2 * S_SECRET_SIZE + 1];
    s_quote (database, my_url_value (&self->url, "database"));
    if (!administrator_failed (self))
        my_value (self->conn, "SELECT CRC32(DATABASE())", checksum, sizeof checksum, self->error);
    buffer_t filled = {0};
    const struct {
        const char *name, *value;
    } places[] = {
        {"${database}", database}, {"${database_crc}", checksum}, {"${secret}", s_draw_secret (secret)}};
    for (const char *place; (place = strstr (text, "${")) != NULL; text = strchr (place, '}') + 1) {
        buffer_add (&filled, text, (size_t) (place - text));
        for (size_t i = 0; i < sizeof places / sizeof *places; i++)
            if (strncmp (place, places[i].name, strlen (places[i].name)) == 0)
                my_append_text (&filled, places[i].value);
    }
    my_append_text (&filled, text);
    return (char *) filled.bytes;
}

/* MySQL has no CREATE OR REPLACE PROCEDURE, and DROP removes the grants.  So the callers get them again. */
static void s_replace_procedure (administrator_t *self, const char *name, const char *text)
{
    bool mariadb = self->conn->mariadb;
    const char *begin = strstr (text, "\nBEGIN\n");
    char *callers = s_list_callers (self, name);
    char *body = s_fill (self, begin);
    if (!mariadb)
        administrator_change (self, "DROP PROCEDURE IF EXISTS %s.%s", self->conn->schema, name);
    administrator_change (self, "CREATE %sDEFINER = %s PROCEDURE %s.%.*s COMMENT 'txcoord %08x'%s",
                          mariadb ? "OR REPLACE " : "",
                          self->may_name_definer ? self->definer.sql : "CURRENT_USER", self->conn->schema,
                          (int) (begin - text), text, s_checksum (text), body);
    if (*callers)
        s_let_call (self, name, callers);
    free (callers);
    free (body);
}

/* A current procedure stays, because an agent may be calling it. */
static void s_make_procedure (administrator_t *self, const s_statement_t *statement)
{
    char locked[ACCOUNT_NAME_SIZE + 16];
    snprintf (locked, sizeof locked, "'%s@localhost'", self->definer.user);
    const char *text = statement->sql + strlen ("CREATE PROCEDURE ");
    char name[32];
    snprintf (name, sizeof name, "%.*s", (int) strcspn (text, " "), text);
    bool is_current = self->has_definer && s_is_current (self, name, text, locked);
    if (!is_current && !self->may_name_definer) {
        self->runs_as_administrator = true;
        is_current = s_is_current (self, name, text, "CURRENT_USER()");
    }
    if (!is_current) {
        s_print_comment (self, statement);
        s_replace_procedure (self, name, text);
    }
    if (self->has_definer)
        s_let_call (self, name, self->definer.sql);
}

static void s_let_mark (administrator_t *self, const char *account)
{
    s_let_call (self, "txcoord_mark", account);
    s_let_call (self, "txcoord_verify", account);
}

static void s_let_enlist (administrator_t *self, const account_t *account)
{
    s_let_mark (self, account->sql);
    s_let_call (self, "txcoord_one_phase", account->sql);
}

static void s_replacer_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    administrator_say (
        arg, TXC_RM_SAY_TASK,
        "%s can take the administrator's privileges through the procedures of the markers. Run: REVOKE "
        "CREATE ROUTINE, CREATE VIEW ON `%s`.* FROM %s",
        values[0], values[1], values[0]);
}

static void s_tell_definer (administrator_t *self)
{
    if (!self->runs_as_administrator || administrator_failed (self))
        return;
    administrator_say (
        self, TXC_RM_SAY_NOTE,
        "The procedures of the markers run as this administrator, because it lacks %s. Any account that "
        "may create routines or views in this database can take its privileges.",
        self->conn->mariadb ? "SET USER" : "SET_ANY_DEFINER (or SET_USER_ID)");
    my_query (self->conn, s_replacers, "*tn", s_replacer_row, self, self->error);
}

/* Only an administrator sees the privileges of other accounts, so txctl doctor cannot tell this. */
static void s_tell_writers (administrator_t *self)
{
    char accounts[256] = "";
    if (!administrator_failed (self) && !self->request->is_development)
        my_value (self->conn, s_writers, accounts, sizeof accounts, self->error);
    if (*accounts)
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "These accounts may write all tables of the database, also those of txcoord, and "
                           "so can make outcomes wrong: %s. If you do not trust one, grant it single tables.",
                           accounts);
}

/* my_query has read all rows before it calls this function. */
static void s_privilege_row (void *arg, char **values, const unsigned long *sizes)
{
    administrator_t *self = arg;
    (void) sizes;
    administrator_change (self, "GRANT %s TO %s", values[0], self->runner.sql);
}

/* The administrator of a managed service lacks DELETE HISTORY, and may not revoke it even from an account
 * that does not have it. */
static bool s_has_delete_history (administrator_t *self, const account_t *account)
{
    char grantee[2 * ACCOUNT_NAME_SIZE + 8], escaped[2 * sizeof grantee], sql[sizeof escaped + 200];
    snprintf (grantee, sizeof grantee, "'%s'@'%s'", account->user, account->host);
    mysql_real_escape_string (self->conn->my, escaped, grantee, (unsigned long) strlen (grantee));
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) > 0 FROM information_schema.SCHEMA_PRIVILEGES"
              " WHERE PRIVILEGE_TYPE = 'DELETE HISTORY' AND TABLE_SCHEMA = DATABASE() AND GRANTEE = '%s'",
              escaped);
    return administrator_ask (self, sql);
}

/* A privilege on the whole database (*) would include the tables of the markers.  REVOKE ALL needs more
 * privileges than the administrator of a managed service has.  In MariaDB, REVOKE fails if the account has no
 * privilege there at all, so the GRANT comes first. */
static void s_limit_database (administrator_t *self)
{
    bool mariadb = self->conn->mariadb;
    bool has_history = mariadb && s_has_delete_history (self, &self->runner);
    administrator_change (self, "GRANT CREATE TEMPORARY TABLES ON * TO %s", self->runner.sql);
    administrator_change (
        self,
        "REVOKE %sSELECT, INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, LOCK TABLES,\n"
        "    EXECUTE, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER%s ON * FROM %s",
        mariadb ? "" : "IF EXISTS ", has_history ? ", DELETE HISTORY" : "", self->runner.sql);
}

/* Each run grants the tables that exist by then.  So a table lists the users that have got --no-grants, and
 * later runs leave them alone, with any host.  name: the user, as a literal of SQL. */
static void s_note_no_grants (administrator_t *self, const char *name)
{
    const char *schema = self->conn->schema;
    administrator_change (
        self,
        "CREATE TABLE IF NOT EXISTS %s.no_grants (name VARBINARY(760) NOT NULL PRIMARY KEY) ENGINE = InnoDB",
        schema);
    administrator_change (self, "INSERT IGNORE INTO %s.no_grants VALUES (%s)", schema, name);
}

static bool s_had_no_grants_option (administrator_t *self, const char *name)
{
    buffer_t sql = {0};
    my_append (&sql, "SELECT COUNT(*) FROM %s.no_grants WHERE name = ", self->conn->schema);
    my_append_text (&sql, name);
    bool is_listed =
        administrator_has_own_table (self, "no_grants") && administrator_ask (self, (const char *) sql.bytes);
    free (sql.bytes);
    return is_listed;
}

static void s_grant_tables (administrator_t *self)
{
    buffer_t literal = {0};
    my_append_hex (&literal, self->runner.user, strlen (self->runner.user));
    const char *name = (const char *) literal.bytes;
    if (self->request->no_grants)
        s_note_no_grants (self, name);
    else if (s_had_no_grants_option (self, name))
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            "%s gets no tables, because an earlier run had --no-grants. To undo that, run this "
            "before the next setup: DELETE FROM %s.no_grants WHERE name = %s",
            self->runner.sql, self->conn->schema, name);
    else if (!administrator_failed (self))
        my_query (self->conn, s_privileges, "*t", s_privilege_row, self, self->error);
    free (literal.bytes);
}

static void s_grant_runner (administrator_t *self)
{
    const char *runner = self->runner.sql;
    bool has_whole_database = self->request->is_development;
    if (!has_whole_database)
        s_grant_tables (self);
    s_let_mark (self, runner);
    if (has_whole_database)
        administrator_change (
            self, "GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE, CREATE TEMPORARY TABLES ON * TO %s",
            runner);
    else
        s_limit_database (self);
    if (self->conn->mariadb)
        return;
    /* With this privilege the agent sees whether a branch has left user variables in its session. */
    administrator_change (self, "GRANT SELECT ON performance_schema.user_variables_by_thread TO %s", runner);
    administrator_change (self, "GRANT XA_RECOVER_ADMIN ON *.* TO %s", runner);
}

/* With PROCESS the agent sees the sessions of applications, and who waits for whose locks.  It also sees that
 * a session is gone before it ends the session's prepared branch. */
static void s_grant_recovery (administrator_t *self)
{
    const char *recovery = self->recovery.sql;
    administrator_change (self, "GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord_branch TO %s", recovery);
    administrator_change (self, "GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord_participant TO %s",
                          recovery);
    administrator_change (self, "GRANT SELECT, INSERT, UPDATE ON txcoord_swept TO %s", recovery);
    administrator_change (self, "GRANT SELECT ON txcoord_database TO %s", recovery);
    s_let_call (self, "txcoord_tell_secret", recovery);
    administrator_change (self, "GRANT PROCESS ON *.* TO %s", recovery);
    if (self->conn->mariadb)
        return;
    administrator_change (self, "GRANT SELECT ON performance_schema.* TO %s", recovery);
    administrator_change (self, "GRANT XA_RECOVER_ADMIN ON *.* TO %s", recovery);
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
    bool may = false;
    if (!administrator_failed (self))
        my_query (self->conn, "SHOW GRANTS", "*T", s_grant_kill_row, &may, self->error);
    return may;
}

/* True if somebody else has granted the privilege to the recovery account. */
static bool s_has_kill (administrator_t *self)
{
    bool has = false;
    txc_rm_error_t ignored; /* in a dry run, the account may not exist yet */
    my_queryf (self->conn, "*T", my_kill_grant_row, &has, &ignored, "SHOW GRANTS FOR %s", self->recovery.sql);
    return has;
}

/* Returns the procedure of the request, or that of a known service, or NULL. */
static const char *s_find_kill_procedure (administrator_t *self)
{
    static const char *const known[] = {"mysql.rds_kill", "mysql.az_kill"};
    if (self->request->kill_procedure)
        return self->request->kill_procedure;
    for (size_t i = 0; i < sizeof known / sizeof *known && !administrator_failed (self); i++) {
        bool sees;
        my_sees_procedure (self->conn, known[i], &sees, self->error);
        if (sees)
            return known[i];
    }
    return NULL;
}

static void s_tell_idle_limit (administrator_t *self)
{
    uint32_t idle_s = 0;
    if (!administrator_failed (self))
        my_read_idle_limit (self->conn, &idle_s, self->error);
    if (self->request->account)
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            "The agent may not end the sessions of the key's account. If an agent's machine fails, the next "
            "agent waits until somebody ends them.");
    bool enlists = self->request->app || self->request->is_development;
    if (enlists && idle_s <= MY_IDLE_LIMIT_MAX_S)
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            "The agent may not end sessions. An application that stops keeps its locks until the server ends "
            "its idle session, after %u s.",
            idle_s);
    else if (enlists)
        administrator_say (
            self, TXC_RM_SAY_TASK,
            "the agent may not end sessions, so applications cannot enlist yet. Give --kill-procedure, or "
            "set the server's %s to at most %d s, which needs no restart. An application that stops then "
            "keeps its locks for that time.",
            self->conn->mariadb ? "idle_transaction_timeout" : "wait_timeout", MY_IDLE_LIMIT_MAX_S);
}

/* The agent must end the session of an application that has stopped, or of a key, before it can end the
 * branch.
 */
static void s_grant_ending (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (!request->kill_procedure && s_may_grant_kill (self)) {
        administrator_change (self, "GRANT %s ON *.* TO %s",
                              self->conn->mariadb ? "CONNECTION ADMIN" : "CONNECTION_ADMIN",
                              self->recovery.sql);
        return;
    }
    const char *procedure = s_find_kill_procedure (self);
    if (procedure) {
        administrator_change (self, "GRANT EXECUTE ON PROCEDURE %s TO %s", procedure, self->recovery.sql);
        request->setting (request->arg, "kill_procedure", procedure);
    } else if (!s_has_kill (self))
        s_tell_idle_limit (self);
}

/* --- the run ---------------------------------------------------------------------------------- */

static void s_check_request (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (request->schemas)
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "--schemas is only for PostgreSQL: leave it out");
    else if (request->kill_procedure && !my_is_procedure_name (request->kill_procedure))
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "--kill-procedure must be DATABASE.PROCEDURE");
    else
        my_url_parse (&self->url, request->url, request->is_development, self->error);
}

/* The agent reaches and verifies the server as the administrator did, but has its own credentials. */
static void s_tell_settings (administrator_t *self)
{
    static const char *const shared[] = {"host", "port", "socket", "ssl_ca", "ssl_verify", "database"};
    const txc_rm_setup_t *request = self->request;
    for (size_t i = 0; i < sizeof shared / sizeof *shared; i++)
        if (my_url_value (&self->url, shared[i]))
            request->setting (request->arg, shared[i], my_url_value (&self->url, shared[i]));
    request->setting (request->arg, "user", self->work.user);
}

static void s_tell_restart (administrator_t *self)
{
    if (!self->conn->mariadb && administrator_ask (self, "SELECT NOT @@performance_schema"))
        administrator_say (
            self, TXC_RM_SAY_TASK,
            "set performance_schema = ON, and restart MySQL. Until then, the agent finds no deadlocks "
            "between "
            "databases, and does not notice that a server is a replica.");
    else
        administrator_say (self, TXC_RM_SAY_NOTE, "No setting of the server needs a restart.");
}

/* The server's own sql_mode, such as ORACLE, would change how the statements are read, and how the procedures
 * run.  An administrator can write to a read-only replica, which would then differ from its primary. */
static void s_begin (administrator_t *self)
{
    static const char mode[] = "SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'";
    char database[ACCOUNT_QUOTED_SIZE];
    s_quote (database, my_url_value (&self->url, "database")); /* the server has accepted its length */
    if (my_run (self->conn, self->error, "%s", mode) == 0 && administrator_ask (self, "SELECT @@read_only"))
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM, "the server is read-only: give the URL of the primary");
    if (self->request->dry_run)
        administrator_say (self, TXC_RM_SAY_SQL, "SET NAMES utf8mb4;\n%s;\nUSE %s", mode, database);
}

static void s_explain_denial (administrator_t *self)
{
    txc_rm_error_t *error = self->error;
    if (error->native != S_DATABASE_DENIED && error->native != MY_TABLE_DENIED &&
        error->native != S_PRIVILEGE_DENIED)
        return;
    char said[sizeof error->text];
    copy_text (said, sizeof said, error->text);
    snprintf (error->text, sizeof error->text,
              "%.180s: use an administrator with the privileges that txctl(8) lists", said);
}

/* Says beforehand what txctl doctor would say.  The setup does not depend on it, so errors are ignored. */
static void s_tell_consequences (administrator_t *self)
{
    txc_rm_error_t ignored;
    if (administrator_failed (self))
        return;
    my_examine_jobs (self->conn, &(findings_t){findings_tell_administrator, &self->request}, &ignored);
    my_examine (self->conn, TXC_RM_SERVER, findings_tell_administrator, &self->request, &ignored);
}

static void s_set_up (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    s_name_accounts (self);
    if (request->keeps_accounts)
        s_refuse_defaults (self);
    s_refuse_branches_without_rows (self);
    s_make_accounts (self);
    s_make_tables (self);
    s_make_definer (self);
    s_each_statement (self, my_procedures_sql, s_make_procedure);
    administrator_change (self, "UPDATE txcoord_database SET version = %d", SCHEMA_VERSION);
    if (request->extra_sql)
        administrator_change (self, "%s", request->extra_sql);
    s_grant_runner (self);
    s_grant_recovery (self);
    s_tell_settings (self);
    if (request->app)
        s_let_enlist (self, &self->app);
    if (request->is_development)
        s_let_enlist (self, &self->runner);
    if (request->app || request->account || request->kill_procedure || request->is_development)
        s_grant_ending (self);
    s_tell_definer (self);
    s_tell_writers (self);
    s_tell_consequences (self);
    s_tell_restart (self);
}

static void s_run (administrator_t *self)
{
    s_begin (self);
    s_refuse_views (self);
    s_refuse_unknown_schema (self);
    if (self->request->must_be_new)
        administrator_require_new (self);
    if (self->request->remove)
        administrator_remove (self);
    else
        s_set_up (self);
    s_explain_denial (self);
}

/* `open` would try to derive the name of the recovery account from that of the administrator. */
static const char *s_config (void *arg, const char *key)
{
    administrator_t *self = arg;
    return strcmp (key, "recovery_user") == 0 ? "unused" : my_url_value (&self->url, key);
}

txc_rm_status_t my_setup (const txc_rm_setup_t *request, txc_rm_error_t *error)
{
    administrator_t self = {.request = request, .error = error};
    txc_rm_t *rm = NULL;
    *error = (txc_rm_error_t){0};
    s_check_request (&self);
    if (!administrator_failed (&self) && my_open ("setup", s_config, &self, &rm, error) == TXC_RM_OK) {
        rm->is_administrator = true;
        rm->password = request->password ? request->password : my_url_value (&self.url, "password");
        if (my_connect (rm, TXC_RM_WORK, &self.conn, error) == TXC_RM_OK) {
            *error = (txc_rm_error_t){0};
            s_run (&self);
        } else if (error->native == MY_ACCESS_DENIED)
            error->code = TXC_EPERM;
    }
    my_disconnect (&self.conn);
    my_close (&rm);
    free (self.url.text);
    return administrator_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
}
