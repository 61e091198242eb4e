/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setup.c - runs txctl setup, and creates the tables and the procedures.
 *
 * The administrator needs no SUPER, only the privileges that it grants.  The server has
 * no transactions for these statements, but each of them can be repeated, and keeps the
 * markers that exist.  After the first failure, the remaining steps do nothing.
 */
#include "config.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "os/embed.h"
#include "shared/schema.h"

#include "administrator.h"
#include "mysql/recovery/recovery.h"

enum { S_DATABASE_DENIED = 1044 };

/* In these files, each statement is one paragraph.  dialect/my_sql.h has the procedures' error numbers. */
EMBED_FILE (my_tables_sql, "sql/mariadb/tables.sql");
EMBED_FILE (my_procedures_sql, "sql/mariadb/procedures.sql");
EMBED_FILE (my_binlog_sql, "sql/mariadb/binlog.sql");

/* --- tables and procedures -------------------------------------------------------------------- */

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
    bool *is_prepared = arg;
    gtrid_t gtrid;
    if (gtrid_parse (branch->gtrid, strlen (branch->gtrid), &gtrid) && gtrid.mode == MODE_3PC)
        *is_prepared = true;
}

/* Fails if txcoord_participant was dropped while a three-phase commit is prepared.  In a new, empty table the
 * agent would miss the branch's vote, and roll it back although the others may have committed.  The server
 * does not say in which database a branch is, so any such branch counts. */
static void s_refuse_branches_without_rows (administrator_t *self)
{
    bool is_prepared = false;
    if (!administrator_ask (
            self, "SELECT GROUP_CONCAT(TABLE_NAME) = 'txcoord_branch' FROM information_schema.TABLES"
                  " WHERE TABLE_SCHEMA = DATABASE()"
                  " AND TABLE_NAME IN ('txcoord_branch', 'txcoord_participant')"))
        return;

    if (my_xa_recover (self->conn, s_note_three_phase, &is_prepared, self->error) == TXC_RM_OK && is_prepared)
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "a three-phase commit is prepared, and its table was dropped: end the branch in the "
                 "database, as txctl show says");
}

static void s_refuse_unknown_schema (administrator_t *self)
{
    if (!administrator_has_table (self, "txcoord_database"))
        return;

    bool has_version =
        administrator_ask (self, "SELECT COUNT(*) FROM information_schema.COLUMNS WHERE "
                                 "TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'txcoord_database' "
                                 "AND COLUMN_NAME = 'version'");
    if (administrator_failed (self))
        return;
    if (!has_version) {
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "this database was set up by a version before 0.5: upgrade the cluster to 0.5 first");
        return;
    }

    char version[24] = "";
    char sql[256 + sizeof self->schema];
    snprintf (
        sql, sizeof sql,
        "SELECT MAX(version) FROM (SELECT version FROM txcoord_database UNION ALL"
        " SELECT CAST(SUBSTRING_INDEX(ROUTINE_NAME, '_', -1) AS SIGNED) FROM information_schema.ROUTINES"
        " WHERE ROUTINE_SCHEMA = '%s' AND ROUTINE_NAME LIKE '" MY_VERSION_PREFIX "%%') versions",
        self->schema);
    my_value (self->conn, sql, version, sizeof version, self->error);
    if (strtoull (version, NULL, 10) > SCHEMA_VERSION)
        schema_refuse (strtoull (version, NULL, 10), self->error);
    else
        self->former_version = (uint32_t) atoi (version);
}

#define S_SECRET "{secret}"

enum { S_SECRET_SIZE = 16 };

static const char *s_draw_secret (char digits[2 * S_SECRET_SIZE + 1])
{
    unsigned char bytes[S_SECRET_SIZE];
    randombytes_buf (bytes, sizeof bytes);
    return sodium_bin2hex (digits, 2 * S_SECRET_SIZE + 1, bytes, sizeof bytes);
}

/* Printed SQL must contain no secret, so the server should draw it.  MariaDB has RANDOM_BYTES from 10.10.
 * MySQL has that function, but cannot create a procedure from a computed text. */
static bool s_server_draws (const administrator_t *self)
{
    return self->is_mariadb && (!self->conn || my_server_version (self->conn) >= 101000);
}

/* In a script for MySQL, the administrator fills the secret in.  This statement is a syntax error until then.
 */
static void s_print_secret_guard (administrator_t *self)
{
    static const char command[] = "echo \"s/[{]secret[}]/$(openssl rand -hex 16)/\" | sed -f - FILE | mysql";
    administrator_say (self, TXC_RM_SAY_NOTE,
                       "MySQL cannot draw a secret for a procedure, so run the script with:\n    %s",
                       command);
    administrator_say (self, TXC_RM_SAY_SQL, "\n-- This script needs a random secret.  Run it with: %s",
                       command);
    administrator_change (self, "DO x'" S_SECRET "'");
}

static void s_make_tables (administrator_t *self)
{
    if (!self->request->script)
        s_each_statement (self, my_tables_sql, s_run_statement);

    char secret[2 * S_SECRET_SIZE + 1];
    if (!self->request->dry_run)
        administrator_change (self,
                              "UPDATE txcoord_database SET secret_0 = CONV('%.16s', 16, 10), secret_1 = "
                              "CONV('%s', 16, 10) WHERE secret_0 IS NULL",
                              s_draw_secret (secret), secret + S_SECRET_SIZE);
    else if (s_server_draws (self) || !self->is_mariadb) {
        administrator_change (self, "SET @secret = HEX(RANDOM_BYTES(16))");
        administrator_change (self,
                              "UPDATE txcoord_database SET secret_0 = CONV(LEFT(@secret, 16), 16, 10),\n"
                              "    secret_1 = CONV(RIGHT(@secret, 16), 16, 10) WHERE secret_0 IS NULL");
        administrator_change (self, "SET @secret = NULL");
    }
}

/* The server does not keep a procedure's text unchanged, so the procedure's comment has this checksum.  In
 * MySQL it leaves out the lines for MariaDB, as procedures.sql explains. */
static unsigned s_checksum (const administrator_t *self, const char *text)
{
    static const char for_mariadb[] = "/*M!1";
    uint32_t sum = 0;
    while (*text) {
        const char *line = *text == '\n' ? text + 1 + strspn (text + 1, " ") : "";
        if (!self->is_mariadb && strncmp (line, for_mariadb, strlen (for_mariadb)) == 0)
            text = strstr (line, "*/") + strlen ("*/");
        else
            sum = (uint32_t) (sum * UINT64_C (65599) + (unsigned char) *text++);
    }
    return sum;
}

#define S_COUNT_PROCEDURE                                                                                    \
    "SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '%s'"                           \
    " AND ROUTINE_TYPE = 'PROCEDURE' AND ROUTINE_NAME = '%s'"

/* True if the procedure has this text and this definer, which is an expression. */
static bool s_is_current (administrator_t *self, const char *name, const char *text, const char *definer)
{
    const char *security = strstr (text, "SQL SECURITY INVOKER") ? "INVOKER" : "DEFINER";
    return administrator_ask (
        self,
        S_COUNT_PROCEDURE " AND ROUTINE_COMMENT = 'txcoord %08x' AND SECURITY_TYPE = '%s' AND DEFINER = %s",
        self->schema, name, s_checksum (self, text), security, definer);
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

    if (administrator_is_online (self))
        my_queryf (self->conn, "*t", s_caller_row, list, self->error,
                   "SELECT DISTINCT %s FROM mysql.procs_priv WHERE Db = '%s' AND Routine_name = '%s'"
                   " AND Routine_type = 'PROCEDURE' AND FIND_IN_SET('Execute', Proc_priv)",
                   SQL_ACCOUNT, self->schema, name);

    fclose (list);
    return callers;
}

/* MySQL does not count temporary tables, but by default refuses them in a branch. */
static const char *s_may_have_temporary_tables (const administrator_t *self)
{
    return self->is_mariadb ? "EXISTS (SELECT 1 FROM information_schema.SESSION_STATUS"
                              " WHERE VARIABLE_NAME = 'COM_CREATE_TEMPORARY_TABLE' AND VARIABLE_VALUE <> '0')"
                            : "(@@xa_detach_on_prepare = 0)";
}

/* Appends the text with the placeholders of procedures.sql filled in. */
static void s_fill (const administrator_t *self, buffer_t *filled, const char *text)
{
    char database[ACCOUNT_QUOTED_SIZE], secret[2 * S_SECRET_SIZE + 1];
    quote_write (QUOTE_MY_NAME, self->database, database, sizeof database);
    literal_t name = administrator_literal (self->database);

    const struct {
        const char *name, *value;
    } placeholders[] = {{"{database}", database},
                        {"{database_bytes}", name.sql},
                        {"{may_have_temporary_tables}", s_may_have_temporary_tables (self)},
                        {S_SECRET, self->request->dry_run ? S_SECRET : s_draw_secret (secret)}};

    for (const char *brace; (brace = strchr (text, '{')) != NULL; text = strchr (brace, '}') + 1) {
        buffer_add (filled, text, (size_t) (brace - text));
        for (size_t i = 0; i < sizeof placeholders / sizeof *placeholders; i++)
            if (strncmp (brace, placeholders[i].name, strlen (placeholders[i].name)) == 0)
                my_append_text (filled, placeholders[i].value);
    }
    my_append_text (filled, text);
}

/* MySQL has no CREATE OR REPLACE PROCEDURE, and DROP removes the grants.  So the callers get them again.  A
 * script cannot know the callers, and may run while agents work, so it keeps a procedure that exists. */
static void s_replace_procedure (administrator_t *self, const char *name, const char *text,
                                 const char *definer)
{
    const char *begin = strstr (text, "\nBEGIN\n");
    char *callers = s_list_callers (self, name);
    buffer_t sql = {0};

    bool replaces = !self->request->script;
    my_append (&sql, "CREATE %sDEFINER = %s PROCEDURE %s%s.",
               replaces && self->is_mariadb ? "OR REPLACE " : "", definer, replaces ? "" : "IF NOT EXISTS ",
               self->schema);
    my_append (&sql, "%.*s COMMENT 'txcoord %08x'", (int) (begin - text), text, s_checksum (self, text));
    s_fill (self, &sql, begin);

    if (replaces && !self->is_mariadb)
        administrator_change (self, "DROP PROCEDURE IF EXISTS %s.%s", self->schema, name);
    if (self->request->dry_run && strstr (text, S_SECRET) && s_server_draws (self))
        administrator_change (self,
                              "EXECUTE IMMEDIATE REPLACE(\"%s\", '" S_SECRET "', HEX(RANDOM_BYTES(16)))",
                              (const char *) sql.bytes);
    else
        administrator_change (self, "%s", (const char *) sql.bytes);
    if (*callers)
        administrator_change (self, "GRANT EXECUTE ON PROCEDURE %s.%s TO %s", self->schema, name, callers);

    free (callers);
    free (sql.bytes);
}

/* A current procedure stays, because an agent may be calling it. */
static void s_make_procedure (administrator_t *self, const s_statement_t *statement)
{
    char locked[ACCOUNT_NAME_SIZE + 16];
    snprintf (locked, sizeof locked, "'%s@localhost'", self->schema);
    const char *text = statement->sql + strlen ("CREATE PROCEDURE ");
    char name[32];
    snprintf (name, sizeof name, "%.*s", (int) strcspn (text, " "), text);

    bool is_current = self->definer && s_is_current (self, name, text, locked);
    if (!is_current && !self->may_name_definer) {
        self->runs_as_administrator = true;
        is_current = s_is_current (self, name, text, "CURRENT_USER()");
    }

    bool lacks_secret = self->request->dry_run && !self->request->script && !s_server_draws (self);
    if (!is_current && lacks_secret && strstr (text, S_SECRET)) {
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "This server cannot draw txcoord's secrets in a script. After this SQL, run txctl "
                           "setup once without --dry-run. It adds only the secrets.");
        return;
    }

    bool is_new = !is_current && !administrator_ask (self, S_COUNT_PROCEDURE, self->schema, name);
    if (!is_current) {
        s_print_comment (self, statement);
        s_replace_procedure (self, name, text, self->may_name_definer ? self->definer->sql : "CURRENT_USER");
    }
    administrator_grant_object (self, name, is_new);
}

/* On an older schema, the libraries of 0.7 call txcoord_one_phase until they have heard of the new version.
 * So that procedure stays until the next setup. */
static void s_drop_obsolete_procedures (administrator_t *self)
{
    static const char *const obsolete[] = {"txcoord_one_phase", MY_VERSION_PREFIX "3"};
    if (self->former_version < SCHEMA_0_7)
        return;

    for (size_t i = 0; i < sizeof obsolete / sizeof *obsolete; i++)
        if (administrator_ask (self, S_COUNT_PROCEDURE, self->schema, obsolete[i]))
            administrator_change (self, "DROP PROCEDURE %s.%s", self->schema, obsolete[i]);
}

#define S_FUNCTION "txcoord_savepoint_warns"

/* MariaDB refuses SAVEPOINT after any use of an Aria table, except in a function.  With a binary log, an
 * administrator may lack the privilege for functions (error 1419), so txcoord_check_branch can do without. */
static void s_make_function (administrator_t *self)
{
    if (!self->is_mariadb ||
        administrator_ask (self,
                           "SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '%s'"
                           " AND ROUTINE_NAME = '" S_FUNCTION "'",
                           self->schema))
        return;

    const char *definer = self->may_name_definer ? self->definer->sql : "CURRENT_USER";
    administrator_comment (self, "With this function, txcoord_check_branch also sees writes to Aria tables.");
    administrator_change (self,
                          "BEGIN NOT ATOMIC\n"
                          "    DECLARE EXIT HANDLER FOR 1419 BEGIN END;\n"
                          "    EXECUTE IMMEDIATE \"CREATE DEFINER = %s FUNCTION IF NOT EXISTS\n"
                          "    %s." S_FUNCTION " () RETURNS BOOL NO SQL SQL SECURITY INVOKER\n"
                          "    BEGIN\n"
                          "        DECLARE EXIT HANDLER FOR 1196 RETURN TRUE;\n"
                          "        SAVEPOINT txcoord_check;\n"
                          "        ROLLBACK TO txcoord_check;\n"
                          "        RETURN FALSE;\n"
                          "    END\";\n"
                          "    GRANT EXECUTE ON FUNCTION %s." S_FUNCTION " TO %s;\n"
                          "END",
                          definer, self->schema, self->schema, definer);
}

/* --- the repair of the binary log ------------------------------------------------------------- */

static void s_binlog_grant_row (void *arg, char **values, const unsigned long *sizes)
{
    bool *may_grant = arg;
    (void) sizes;

    const char *grant = values[0] ? values[0] : "";
    bool has_both = strstr (grant, "BINLOG MONITOR") && strstr (grant, "BINLOG ADMIN");
    if (strstr (grant, " ON *.* TO ") && strstr (grant, "WITH GRANT OPTION") &&
        (has_both || strstr (grant, "ALL PRIVILEGES")))
        *may_grant = true;
}

static void s_make_binlog_procedure (administrator_t *self, const s_statement_t *statement)
{
    const char *text = statement->sql + strlen ("CREATE PROCEDURE ");
    char name[32], definer[SCHEMA_MAX + 24], quoted[sizeof definer + 2];
    snprintf (name, sizeof name, "%.*s", (int) strcspn (text, " "), text);
    snprintf (definer, sizeof definer, "%s" BINLOG_DEFINER_SUFFIX "@localhost", self->schema);
    snprintf (quoted, sizeof quoted, "'%s'", definer);

    bool is_new = !administrator_ask (self, S_COUNT_PROCEDURE, self->schema, name);
    if (!s_is_current (self, name, text, quoted)) {
        s_print_comment (self, statement);
        s_replace_procedure (self, name, text, definer);
    }
    administrator_change (self, "GRANT EXECUTE ON PROCEDURE %s.%s TO %s", self->schema, name, definer);
    administrator_grant_object (self, name, is_new);
}

/* Another administrator may have created the procedure, which a new recovery account then needs, too. */
static void s_grant_existing_procedure (administrator_t *self, const s_statement_t *statement)
{
    const char *text = statement->sql + strlen ("CREATE PROCEDURE ");
    char name[32];
    snprintf (name, sizeof name, "%.*s", (int) strcspn (text, " "), text);
    if (administrator_ask (self, S_COUNT_PROCEDURE, self->schema, name))
        administrator_grant_object (self, name, false);
}

static bool s_has_own_table (administrator_t *self, const char *name)
{
    return administrator_ask (
        self,
        "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = '%s' AND TABLE_NAME = '%s'",
        self->schema, name);
}

static const struct {
    const char *name, *columns, *privileges;
} s_binlog_tables[] = {
    {"log_position",
     "\n    server INT UNSIGNED, rm VARBINARY(31), run BIGINT NOT NULL, replicated BINARY(32) NOT NULL,\n"
     "    saved_file BIGINT NOT NULL, saved_offset BIGINT NOT NULL, noted_file BIGINT NOT NULL,\n"
     "    noted_offset BIGINT NOT NULL, problem BLOB, PRIMARY KEY (server, rm)",
     "SELECT, INSERT, UPDATE, DELETE"},
    {"stand_in", "n BIGINT AUTO_INCREMENT PRIMARY KEY, branch BLOB", "SELECT, INSERT"}};

/* definer: NULL if this administrator can only grant the tables that exist. */
static void s_make_binlog_tables (administrator_t *self, const char *definer)
{
    for (size_t i = 0; i < sizeof s_binlog_tables / sizeof *s_binlog_tables; i++) {
        const char *name = s_binlog_tables[i].name;
        bool is_new = !s_has_own_table (self, name);
        if (definer) {
            administrator_change (self, "CREATE TABLE IF NOT EXISTS %s.%s (%s) ENGINE = InnoDB", self->schema,
                                  name, s_binlog_tables[i].columns);
            administrator_change (self, "GRANT %s ON %s.%s TO %s@localhost", s_binlog_tables[i].privileges,
                                  self->schema, name, definer);
        }
        if (definer || !is_new)
            administrator_grant_object (self, name, is_new);
    }
}

/* The owner of the application's database can run code as the definer of the other procedures.  So these have
 * a definer of their own, and use no object of that database.  Without the rights for it, nothing is created,
 * and the check "binlog_repair" tells the consequence. */
static void s_make_binlog_repair (administrator_t *self)
{
    bool may_grant = self->request->script != TXC_RM_NO_SCRIPT;
    if (self->is_mariadb && administrator_is_online (self))
        my_query (self->conn, "SHOW GRANTS", "*T", s_binlog_grant_row, &may_grant, self->error);
    if (!self->is_mariadb)
        return;
    if (!self->may_name_definer || !may_grant) {
        s_make_binlog_tables (self, NULL);
        s_each_statement (self, my_binlog_sql, s_grant_existing_procedure);
        return;
    }

    char definer[SCHEMA_MAX + 8];
    snprintf (definer, sizeof definer, "%s" BINLOG_DEFINER_SUFFIX, self->schema);
    administrator_comment (self,
                           "The rest lets the agent keep replicas running after a crash.  Leave it out if "
                           "you may not\n-- grant these two privileges.  Nobody can log in to this account.");
    administrator_make_locked_account (self, definer);
    administrator_change (self, "GRANT BINLOG MONITOR, BINLOG ADMIN ON *.* TO %s@localhost", definer);

    s_make_binlog_tables (self, definer);
    s_each_statement (self, my_binlog_sql, s_make_binlog_procedure);
    administrator_change (
        self, "CALL %s.txcoord_binlog_watch (EXISTS (SELECT 1 FROM\n    " MY_AGENTS " AND DB = DATABASE()))",
        self->schema);
}

/* --- the run ---------------------------------------------------------------------------------- */

static void s_check_request (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (request->kill_procedure && !my_is_procedure_name (request->kill_procedure))
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "--kill-procedure must be DATABASE.PROCEDURE");
    else if (request->script != TXC_RM_SCRIPT_SCHEMA)
        administrator_read_url (self);
}

static void s_tell_restart (administrator_t *self)
{
    if (!self->is_mariadb && administrator_ask (self, "SELECT NOT @@performance_schema"))
        administrator_say (
            self, TXC_RM_SAY_TASK,
            "set performance_schema = ON, and restart MySQL. Until then, the agent finds no deadlocks "
            "between databases, and does not notice that a server is a replica.");
    else if (self->conn)
        administrator_say (self, TXC_RM_SAY_NOTE, "No setting of the server needs a restart.");
}

/* The server's own sql_mode, such as ORACLE, would change how the statements are read, and how the procedures
 * run.  An administrator can write to a read-only replica, which would then differ from its primary. */
static void s_begin (administrator_t *self)
{
    static const char mode[] = "SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'";
    char database[ACCOUNT_QUOTED_SIZE];
    quote_write (QUOTE_MY_NAME, self->database, database, sizeof database);

    if (administrator_is_online (self))
        my_run (self->conn, self->error, "%s", mode);
    if (administrator_ask (self, "SELECT @@read_only"))
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM, "the server is read-only: give the URL of the primary");
    if (self->request->dry_run)
        administrator_say (self, TXC_RM_SAY_SQL, "SET NAMES utf8mb4;\n%s;\nUSE %s;", mode, database);
}

static void s_explain_denial (administrator_t *self)
{
    txc_rm_error_t *error = self->error;
    if (error->native != S_DATABASE_DENIED && error->native != MY_TABLE_DENIED &&
        error->native != MY_PRIVILEGE_DENIED)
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
    if (!administrator_is_online (self))
        return;
    my_examine_jobs (self->conn, &(findings_t){findings_tell_administrator, &self->request}, &ignored);
    my_examine (self->conn, TXC_RM_SERVER, findings_tell_administrator, &self->request, &ignored);

    uint64_t max_connections, n_served;
    if (self->request->n_databases > 1 &&
        my_count_agents (self->conn, &max_connections, &n_served, &ignored) == 0)
        findings_connections (&(findings_t){findings_tell_administrator, &self->request}, max_connections,
                              self->request->n_databases);
}

static void s_set_up (administrator_t *self)
{
    if (self->request->script && !s_server_draws (self))
        s_print_secret_guard (self);
    s_refuse_branches_without_rows (self);
    administrator_check_tables (self);
    administrator_make_logins (self);
    if (administrator_failed (self))
        return;

    s_make_tables (self);
    s_each_statement (self, my_procedures_sql, s_make_procedure);
    s_drop_obsolete_procedures (self);
    s_make_function (self);
    if (self->request->extra_sql)
        administrator_change (self, "%s", self->request->extra_sql);

    administrator_tell_settings (self);
    administrator_grant (self);
    administrator_change (self, "UPDATE txcoord_database SET version = %d", SCHEMA_REQUIRED);
    s_make_binlog_repair (self); /* This comes last, so that a script is complete without it. */
    s_tell_consequences (self);
    s_tell_restart (self);
}

/* With lower_case_table_names, the server spells the database's name differently from the URL. */
static void s_describe_database (administrator_t *self)
{
    enum { NAME_SIZE = 256 }; /* more than the server allows */
    self->is_mariadb = self->conn ? self->conn->mariadb : strncmp (self->request->url, "mariadb", 7) == 0;
    copy_text (self->database, NAME_SIZE, my_url_value (&self->url, "database"));
    if (self->conn)
        my_value (self->conn, "SELECT DATABASE()", self->database, NAME_SIZE, self->error);
    my_name_schema (self->schema, self->database);
}

static void s_run (administrator_t *self)
{
    s_describe_database (self);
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

/* Gives my_open the settings of the URL.  Without a recovery_user, my_open would try to derive that name from
 * the administrator's. */
static const char *s_config (void *arg, const char *key)
{
    administrator_t *self = arg;
    if (strcmp (key, LINK_PLAIN_TEXT) == 0)
        return self->request->accepts_plain_text ? "1" : my_url_value (&self->url, "sslmode");
    if (strcmp (key, "connect_timeout") == 0)
        return *self->connect_timeout ? self->connect_timeout : NULL;
    return strcmp (key, "recovery_user") == 0 ? "unused" : my_url_value (&self->url, key);
}

txc_rm_status_t my_setup (const txc_rm_setup_t *request, txc_rm_error_t *error)
{
    administrator_t self = {.request = request, .error = error};
    txc_rm_t *rm = NULL;
    *error = (txc_rm_error_t){0};

    s_check_request (&self);
    if (request->script == TXC_RM_SCRIPT_SCHEMA)
        administrator_say (&self, TXC_RM_SAY_SQL, "%s", my_tables_sql);
    else if (!administrator_failed (&self) && request->script)
        s_run (&self);
    else if (!administrator_failed (&self) && my_open ("setup", s_config, &self, &rm, error) == TXC_RM_OK) {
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
    accounts_fini (&self.accounts);
    free (self.url.text);
    return administrator_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
}
