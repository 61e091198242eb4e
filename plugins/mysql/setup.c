/*
 * setup.c - creates the accounts, the grants, and the tables and procedures of the
 * markers, for txctl setup.
 *
 * The administrator needs no SUPER, only the privileges that it grants.  The server has
 * no transactions for these statements, but each of them can be repeated, and keeps the
 * markers that exist.  After the first failure, the remaining steps do nothing.
 */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#include "my.h"
#include "dialect/my_url.h"

enum { S_NAME_SIZE = 272, S_QUOTED_SIZE = 2 * S_NAME_SIZE + 2 };
enum { S_DATABASE_DENIED = 1044, S_NO_SUCH_GRANT = 1141, S_PRIVILEGE_DENIED = 1227 };

typedef struct s_account {
    char user[S_NAME_SIZE], host[S_NAME_SIZE];
    char sql[2 * S_QUOTED_SIZE];
} s_account_t;

typedef struct s_setup {
    const txc_rm_setup_t *request;
    my_url_t url;
    txc_rm_conn_t *conn;
    s_account_t work, recovery, app;
    s_account_t runner;         /* the work account, or the account of a key */
    s_account_t definer;        /* the locked account as which the procedures run */
    bool may_name_definer;      /* the administrator may create a procedure for another account */
    bool has_definer;           /* the locked account exists, from this run or an earlier one */
    bool runs_as_administrator; /* at least one procedure has the administrator as its definer */
    txc_rm_error_t *error;      /* its code is TXC_OK until a step fails */
} s_setup_t;

/* --- the objects ---------------------------------------------------------------------------- */

/* The tables are in the application's database, so that every dump and every replica of it has the markers
 * that belong to its data.  Random numbers are drawn into variables, because a replica could compute others
 * from the statement. */
/* clang-format off */
static const char *const s_tables[] = {
    /* The markers.  holder is the session that has inserted one, and stamp tells in which run of which server. */
    "CREATE TABLE IF NOT EXISTS txcoord_branch (\n"
    "    rm      BIGINT NOT NULL,\n"
    "    session BIGINT NOT NULL,\n"
    "    n       BIGINT NOT NULL,\n"
    "    token   BIGINT NOT NULL,\n"
    "    mode    CHAR(1) NOT NULL,\n"
    "    state   VARCHAR(9) NOT NULL,\n" /* committed, one-phase, refused, lost, unsure */
    "    holder  BIGINT UNSIGNED NOT NULL DEFAULT 0,\n"
    "    stamp   BIGINT UNSIGNED NOT NULL DEFAULT 0,\n"
    "    proof   BIGINT UNSIGNED,\n"     /* shows that the agent has inserted it; NULL: the branch is enlisted */
    "    PRIMARY KEY (rm, session, n, token)\n"
    ") ENGINE = InnoDB CHARACTER SET ascii",

    /* This row must stay.  In an empty table, MariaDB can lock the whole table for one INSERT.  The row also
     * has the secret from which the agent computes the proofs. */
    "INSERT IGNORE INTO txcoord_branch\n"
    "VALUES (0, 0, 0, 0, '', 'permanent', 0, CONV(LEFT(@secret, 16), 16, 10), CONV(RIGHT(@secret, 16), 16, 10))",

    /* How far the agent has checked and deleted the markers. */
    "CREATE TABLE IF NOT EXISTS txcoord_swept (\n"
    "    rm      BIGINT NOT NULL PRIMARY KEY,\n"
    "    round   BIGINT NOT NULL,\n"
    "    replica BIGINT NOT NULL,\n"
    "    slot    BIGINT NOT NULL,\n"
    "    gap     BOOL NOT NULL\n"
    ") ENGINE = InnoDB",

    /* txcoord_database holds a random number that is the same in this database and in all replicas and
     * backups. */
    "CREATE TABLE IF NOT EXISTS txcoord_database (\n"
    "    one BOOL NOT NULL PRIMARY KEY,\n"
    "    id  BIGINT NOT NULL\n"
    ") ENGINE = InnoDB",
    "SET @id = 1 + CAST(CONV(LEFT(SHA2(CONCAT(UUID(), RAND()), 256), 15), 16, 10) AS SIGNED)",
    "INSERT IGNORE INTO txcoord_database VALUES (TRUE, @id)",
};

#define S_IS_NOT_SERVED "IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32(DATABASE()))) IS NULL"
#define S_KEY "database_id BIGINT, agent BIGINT,\n    rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT"

/* A replica would stop when the agent deletes a marker that the replica never got.  Only MariaDB has
 * skip_replication, and runs the comment with it. */
#define S_MARK(proof)                                                                                        \
    "MODIFIES SQL DATA SQL SECURITY DEFINER\n"                                                               \
    "BEGIN\n"                                                                                                \
    "    DECLARE this_run BIGINT UNSIGNED DEFAULT UUID_SHORT();\n"                                           \
    "    IF " S_IS_NOT_SERVED " THEN\n"                                                                      \
    "        CALL txcoord_check (database_id, agent);\n"                                                     \
    "    END IF;\n"                                                                                          \
    "    IF @@log_bin AND (NOT @@sql_log_bin /*M! OR @@skip_replication */) THEN\n"                                                          \
    "        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31003,\n"                                             \
    "            MESSAGE_TEXT = 'txcoord: a branch must not run with sql_log_bin = 0 or skip_replication = 1';\n"                    \
    "    END IF;\n"                                                                                          \
    "    INSERT INTO txcoord_branch VALUES (rm_id, session_id, number, token_id, letter,\n"                  \
    "        IF(one_phase, 'one-phase', 'committed'), CONNECTION_ID(), this_run, " proof ");\n"              \
    "END"

/* s_make_definer grants what the procedures need.  dialect/my_sql.h has their error numbers. */
static const char *const s_procedures[] = {
    /* Fails unless the agent with this lock serves this database on this server. */
    "txcoord_check (database_id BIGINT, agent BIGINT)\n"
    "READS SQL DATA SQL SECURITY DEFINER\n"
    "BEGIN\n"
    "    IF " S_IS_NOT_SERVED " THEN\n"
    "        IF NOT EXISTS (SELECT 1 FROM txcoord_database WHERE id = database_id) THEN\n"
    "            SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31002,\n"
    "                MESSAGE_TEXT = 'txcoord: this is not the database of the resource manager';\n"
    "        END IF;\n"
    "        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31001,\n"
    "            MESSAGE_TEXT = 'txcoord: the agent does not serve this database on this server now';\n"
    "    END IF;\n"
    "END",

    /* Inserts the marker of the caller's branch, for an application that enlists its connections. */
    "txcoord_mark (" S_KEY ", letter CHAR(1), one_phase BOOL)\n" S_MARK ("NULL"),

    /* The same for a branch that the agent runs.  Clients' SQL can call it, but cannot compute a valid proof. */
    "txcoord_agent_mark (" S_KEY ", letter CHAR(1), one_phase BOOL,\n"
    "    agents_proof BIGINT UNSIGNED)\n" S_MARK ("COALESCE(agents_proof, 0)"),

    /* Changes the marker of the caller's open branch, because the branch will commit in one phase. */
    "txcoord_one_phase (" S_KEY ")\n"
    "MODIFIES SQL DATA SQL SECURITY DEFINER\n"
    "BEGIN\n"
    "    CALL txcoord_check (database_id, agent);\n"
    "    UPDATE txcoord_branch SET state = 'one-phase'\n"
    "    WHERE rm = rm_id AND session = session_id AND n = number AND token = token_id AND state = 'committed'\n"
    "      AND holder = CONNECTION_ID();\n"
    "    IF ROW_COUNT() <> 1 THEN\n"
    "        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31004,\n"
    "            MESSAGE_TEXT = 'txcoord: the open transaction does not have the marker of this branch';\n"
    "    END IF;\n"
    "END",
};

/* Lists the accounts that can replace an object which the procedures use. */
static const char s_replacers[] =
    "SELECT DISTINCT GRANTEE, TABLE_SCHEMA FROM information_schema.SCHEMA_PRIVILEGES"
    " WHERE DATABASE() LIKE TABLE_SCHEMA AND PRIVILEGE_TYPE IN ('CREATE ROUTINE', 'CREATE VIEW')"
    " AND REPLACE(GRANTEE, '''', '') <> CURRENT_USER()";

/* Lists the privileges for the application's tables, sequences, views and routines. */
static const char s_privileges[] =
    "SELECT CONCAT('SELECT, INSERT, UPDATE, DELETE ON `', REPLACE(TABLE_NAME, '`', '``'), '`')"
    " FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE <> 'TEMPORARY'"
    " AND TABLE_NAME NOT IN ('txcoord_branch', 'txcoord_swept', 'txcoord_database')"
    " UNION ALL"
    " SELECT CONCAT('EXECUTE ON ', ROUTINE_TYPE, ' `', REPLACE(ROUTINE_NAME, '`', '``'), '`')"
    " FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()"
    " AND ROUTINE_NAME NOT IN ('txcoord_check', 'txcoord_mark', 'txcoord_agent_mark', 'txcoord_one_phase')";
/* clang-format on */

/* --- running statements ----------------------------------------------------------------------- */

static bool s_failed (const s_setup_t *self)
{
    return self->error->code != TXC_OK;
}

/* Returns the text, which the caller frees. */
__attribute__ ((format (printf, 1, 0))) static char *s_print (const char *format, va_list args)
{
    char *text;
    if (vasprintf (&text, format, args) < 0)
        NEVER();
    return text;
}

__attribute__ ((format (printf, 3, 4))) static void s_say (const s_setup_t *self, txc_rm_say_t kind,
                                                           const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *text = s_print (format, args);
    va_end (args);
    if (!s_failed (self))
        self->request->say (self->request->arg, kind, text);
    free (text);
}

/* Runs a statement that changes something.  A dry run prints it instead.  The error names the statement by
 * `shown`, because the statement can contain a password. */
static void s_send (s_setup_t *self, const char *sql, const char *shown)
{
    if (self->request->dry_run)
        s_say (self, TXC_RM_SAY_SQL, strstr (sql, ";\n") ? "DELIMITER //\n%s//\nDELIMITER ;" : "%s;", sql);
    else if (!s_failed (self) && my_send (self->conn, sql, strlen (sql), self->error) == 0)
        my_read (self->conn, shown, self->error);
}

__attribute__ ((format (printf, 2, 3))) static void s_change (s_setup_t *self, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *sql = s_print (format, args);
    va_end (args);
    s_send (self, sql, sql);
    free (sql);
}

static bool s_ask (s_setup_t *self, const char *sql)
{
    char value[8];
    return !s_failed (self) && my_value (self->conn, sql, value, sizeof value, self->error) == 0 &&
           strcmp (value, "1") == 0;
}

/* Backquotes mean the same in every sql_mode. */
static char *s_quote (char *at, const char *name)
{
    ASSERT (strlen (name) < S_NAME_SIZE);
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
static void s_name_account (s_account_t *account, const char *name, const char *default_host)
{
    copy_text (account->user, sizeof account->user, name);
    char *at = strrchr (account->user, '@');
    copy_text (account->host, sizeof account->host, at ? at + 1 : default_host);
    if (at)
        *at = '\0';
    s_quote (stpcpy (s_quote (account->sql, account->user), "@"), account->host);
}

/* The agent is expected to reach the server in the way that the administrator does. */
static void s_name_accounts (s_setup_t *self)
{
    const txc_rm_setup_t *request = self->request;
    const char *server = my_url_value (&self->url, "host");
    const char *host = !server || strcmp (server, "localhost") == 0 ? "localhost" : "%";
    s_name_account (&self->work, request->work, host);
    char recovery[S_NAME_SIZE];
    snprintf (recovery, sizeof recovery, "%.255s_recovery", self->work.user);
    s_name_account (&self->recovery, request->recovery ? request->recovery : recovery, self->work.host);
    s_name_account (&self->runner, request->account ? request->account : request->work, self->work.host);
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

static bool s_exists (s_setup_t *self, const s_account_t *account)
{
    char sql[sizeof account->sql + 32];
    snprintf (sql, sizeof sql, "SHOW GRANTS FOR %s", account->sql);
    s_ask (self, sql);
    if (self->error->native != S_NO_SUCH_GRANT)
        return true;
    *self->error = (txc_rm_error_t){0};
    return false;
}

/* MariaDB writes CREATE USER into its binary log unchanged, so we send a hash.  But a server that validates
 * passwords refuses hashes.  MySQL hides the password in its logs. */
static void s_set_password (s_setup_t *self, const s_account_t *account, bool is_new, const char *password)
{
    if (self->request->dry_run && !is_new)
        return;
    if (self->request->dry_run) {
        s_change (self, "CREATE USER %s ACCOUNT LOCK", account->sql);
        s_say (self, TXC_RM_SAY_NOTE,
               "This SQL leaves a new account locked: ALTER USER %s IDENTIFIED BY '...' ACCOUNT UNLOCK",
               account->sql);
        return;
    }
    const char *verb = is_new ? "CREATE USER" : "ALTER USER";
    char escaped[2 * S_NAME_SIZE], hash[64] = "", sql[sizeof account->sql + sizeof escaped + 160];
    ASSERT (strlen (password) < S_NAME_SIZE);
    mysql_real_escape_string (self->conn->my, escaped, password, (unsigned long) strlen (password));
    snprintf (sql, sizeof sql,
              "SELECT IF(EXISTS (SELECT 1 FROM information_schema.PLUGINS"
              " WHERE PLUGIN_TYPE = 'PASSWORD VALIDATION'), '', PASSWORD('%s'))",
              escaped);
    if (self->conn->mariadb)
        my_value (self->conn, sql, hash, sizeof hash, self->error);
    snprintf (sql, sizeof sql, "%s %s IDENTIFIED BY %s'%s'", verb, account->sql, *hash ? "PASSWORD " : "",
              *hash ? hash : escaped);
    s_send (self, sql, verb);
    explicit_bzero (sql, sizeof sql);
    explicit_bzero (escaped, sizeof escaped);
}

static void s_login (s_setup_t *self, txc_rm_account_t number, const s_account_t *account, bool is_new)
{
    const txc_rm_setup_t *request = self->request;
    const char *password =
        s_failed (self) ? NULL : request->login (request->arg, number, account->user, is_new, self->error);
    if (password && (is_new || request->is_development))
        s_set_password (self, account, is_new, password);
}

static void s_make_accounts (s_setup_t *self)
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
    s_login (self, request->account ? TXC_RM_FIRST_KEY : TXC_RM_WORK, &self->runner,
             !s_exists (self, &self->runner));
    s_login (self, TXC_RM_RECOVERY, &self->recovery, !s_exists (self, &self->recovery));
}

/* --- objects and grants ----------------------------------------------------------------------- */

/* A statement on a view can run the code of the view's creator with the administrator's privileges. */
static void s_refuse_views (s_setup_t *self)
{
    if (s_ask (self, "SELECT COUNT(*) > 0 FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()"
                     " AND TABLE_TYPE = 'VIEW' AND TABLE_NAME IN ('txcoord_branch', 'txcoord_swept', "
                     "'txcoord_database')"))
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "txcoord_branch, txcoord_swept or txcoord_database is a view: find out who has created it, "
                 "and drop it");
}

/* MariaDB has RANDOM_BYTES from 10.10. */
static void s_make_tables (s_setup_t *self)
{
    s_change (self, "SET @secret = %s",
              self->conn->mariadb ? "SHA2(CONCAT(/*M!101000 HEX(RANDOM_BYTES(32)), */ UUID(), RAND()), 256)"
                                  : "HEX(RANDOM_BYTES(16))");
    for (size_t i = 0; i < sizeof s_tables / sizeof *s_tables; i++)
        s_change (self, "%s", s_tables[i]);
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
static void s_make_definer (s_setup_t *self)
{
    char name[32] = "", password[32] = "";
    if (!s_failed (self) &&
        my_value (self->conn, "SELECT CONCAT('txcoord_', LEFT(SHA2(DATABASE(), 256), 16))", name, sizeof name,
                  self->error) == 0)
        my_query (self->conn, "SHOW GRANTS", s_definer_row, &self->may_name_definer, self->error);
    s_name_account (&self->definer, name, "localhost");
    bool exists = s_exists (self, &self->definer);
    self->has_definer = exists || self->may_name_definer;
    if (!self->has_definer)
        return;
    const char *definer = self->definer.sql;
    if (!self->request->dry_run && !s_failed (self))
        my_value (self->conn,
                  "SELECT CONCAT('aZ-9', LEFT(TO_BASE64(UNHEX(SHA2(CONCAT(UUID(), RAND()), 256))), 24))",
                  password, sizeof password, self->error);
    if (!exists)
        s_change (self, "CREATE USER %s IDENTIFIED BY '%s' ACCOUNT LOCK", definer, password);
    s_change (self, "GRANT SELECT, INSERT, UPDATE ON txcoord_branch TO %s", definer);
    s_change (self, "GRANT SELECT ON txcoord_database TO %s", definer);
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
static bool s_is_current (s_setup_t *self, const char *name, const char *text, const char *definer)
{
    char sql[S_NAME_SIZE + 400];
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()"
              " AND ROUTINE_TYPE = 'PROCEDURE' AND ROUTINE_NAME = '%s' AND ROUTINE_COMMENT = 'txcoord %08x'"
              " AND SECURITY_TYPE = 'DEFINER' AND DEFINER = %s",
              name, s_checksum (text), definer);
    return s_ask (self, sql);
}

static void s_caller_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    fprintf (arg, "%s%s", ftell (arg) > 0 ? ", " : "", values[0]);
}

/* MySQL can replace a procedure only by dropping it, with its grants.  Returns the accounts that could call
 * it, as a list that the caller frees. */
static char *s_drop_procedure (s_setup_t *self, const char *name)
{
    char *callers;
    size_t size;
    FILE *list = open_memstream (&callers, &size);
    ASSERT (list);
    if (!s_failed (self))
        my_queryf (self->conn, s_caller_row, list, self->error,
                   "SELECT CONCAT('`', REPLACE(User, '`', '``'), '`@`', REPLACE(Host, '`', '``'), '`')"
                   " FROM mysql.procs_priv WHERE Db = DATABASE() AND Routine_name = '%s'"
                   " AND Routine_type = 'PROCEDURE' AND FIND_IN_SET('Execute', Proc_priv)",
                   name);
    fclose (list);
    s_change (self, "DROP PROCEDURE IF EXISTS %s", name);
    return callers;
}

static void s_replace_procedure (s_setup_t *self, const char *name, const char *text)
{
    bool mariadb = self->conn->mariadb;
    char *callers = mariadb ? NULL : s_drop_procedure (self, name);
    const char *body = strstr (text, "\nBEGIN\n");
    s_change (self, "CREATE %sDEFINER = %s PROCEDURE %.*s COMMENT 'txcoord %08x'%s",
              mariadb ? "OR REPLACE " : "", self->may_name_definer ? self->definer.sql : "CURRENT_USER",
              (int) (body - text), text, s_checksum (text), body);
    if (callers && *callers)
        s_change (self, "GRANT EXECUTE ON PROCEDURE %s TO %s", name, callers);
    free (callers);
}

/* A current procedure stays, because an agent may be calling it. */
static void s_make_procedures (s_setup_t *self)
{
    char locked[S_NAME_SIZE + 16];
    snprintf (locked, sizeof locked, "'%s@localhost'", self->definer.user);
    for (size_t i = 0; i < sizeof s_procedures / sizeof *s_procedures; i++) {
        const char *text = s_procedures[i];
        char name[32];
        snprintf (name, sizeof name, "%.*s", (int) strcspn (text, " "), text);
        bool is_current = self->has_definer && s_is_current (self, name, text, locked);
        if (!is_current && !self->may_name_definer) {
            self->runs_as_administrator = true;
            is_current = s_is_current (self, name, text, "CURRENT_USER()");
        }
        if (!is_current)
            s_replace_procedure (self, name, text);
        if (self->has_definer)
            s_change (self, "GRANT EXECUTE ON PROCEDURE %s TO %s", name, self->definer.sql);
    }
}

static void s_replacer_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    s_say (arg, TXC_RM_SAY_TASK,
           "%s can take the administrator's privileges through the procedures of the markers. Run: REVOKE "
           "CREATE ROUTINE, CREATE VIEW ON `%s`.* FROM %s",
           values[0], values[1], values[0]);
}

static void s_tell_definer (s_setup_t *self)
{
    if (!self->runs_as_administrator || s_failed (self))
        return;
    s_say (self, TXC_RM_SAY_NOTE,
           "The procedures of the markers run as this administrator, because it lacks %s. Any account that "
           "may create routines or views in this database can take its privileges.",
           self->conn->mariadb ? "SET USER" : "SET_ANY_DEFINER (or SET_USER_ID)");
    my_query (self->conn, s_replacers, s_replacer_row, self, self->error);
}

/* my_query has read all rows before it calls this function. */
static void s_privilege_row (void *arg, char **values, const unsigned long *sizes)
{
    s_setup_t *self = arg;
    (void) sizes;
    s_change (self, "GRANT %s TO %s", values[0], self->runner.sql);
}

/* The administrator of a managed service lacks DELETE HISTORY, and may not revoke it even from an account
 * that does not have it. */
static bool s_has_delete_history (s_setup_t *self, const s_account_t *account)
{
    char grantee[2 * S_NAME_SIZE + 8], escaped[2 * sizeof grantee], sql[sizeof escaped + 200];
    snprintf (grantee, sizeof grantee, "'%s'@'%s'", account->user, account->host);
    mysql_real_escape_string (self->conn->my, escaped, grantee, (unsigned long) strlen (grantee));
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) > 0 FROM information_schema.SCHEMA_PRIVILEGES"
              " WHERE PRIVILEGE_TYPE = 'DELETE HISTORY' AND TABLE_SCHEMA = DATABASE() AND GRANTEE = '%s'",
              escaped);
    return s_ask (self, sql);
}

/* A privilege on the whole database (*) would include the tables of the markers.  REVOKE ALL needs more
 * privileges than the administrator of a managed service has.  In MariaDB, REVOKE fails if the account has no
 * privilege there at all, so the GRANT comes first. */
static void s_limit_database (s_setup_t *self)
{
    bool mariadb = self->conn->mariadb;
    bool has_history = mariadb && s_has_delete_history (self, &self->runner);
    s_change (self, "GRANT CREATE TEMPORARY TABLES ON * TO %s", self->runner.sql);
    s_change (
        self,
        "REVOKE %sSELECT, INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, LOCK TABLES,\n"
        "    EXECUTE, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER%s ON * FROM %s",
        mariadb ? "" : "IF EXISTS ", has_history ? ", DELETE HISTORY" : "", self->runner.sql);
}

static void s_grant_runner (s_setup_t *self)
{
    const char *runner = self->runner.sql;
    bool has_whole_database = self->request->is_development;
    if (!has_whole_database && !self->request->no_grants && !s_failed (self))
        my_query (self->conn, s_privileges, s_privilege_row, self, self->error);
    s_change (self, "GRANT EXECUTE ON PROCEDURE txcoord_agent_mark TO %s", runner);
    if (has_whole_database)
        s_change (self, "GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE, CREATE TEMPORARY TABLES ON * TO %s",
                  runner);
    else
        s_limit_database (self);
    if (self->conn->mariadb)
        return;
    /* With this privilege the agent sees whether a branch has left user variables in its session. */
    s_change (self, "GRANT SELECT ON performance_schema.user_variables_by_thread TO %s", runner);
    s_change (self, "GRANT XA_RECOVER_ADMIN ON *.* TO %s", runner);
}

/* With PROCESS the agent sees the sessions of applications, and who waits for whose locks.  It also sees that
 * a session is gone before it ends the session's prepared branch. */
static void s_grant_recovery (s_setup_t *self)
{
    const char *recovery = self->recovery.sql;
    s_change (self, "GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord_branch TO %s", recovery);
    s_change (self, "GRANT SELECT, INSERT, UPDATE ON txcoord_swept TO %s", recovery);
    s_change (self, "GRANT SELECT ON txcoord_database TO %s", recovery);
    s_change (self, "GRANT PROCESS ON *.* TO %s", recovery);
    if (self->conn->mariadb)
        return;
    s_change (self, "GRANT SELECT ON performance_schema.* TO %s", recovery);
    s_change (self, "GRANT XA_RECOVER_ADMIN ON *.* TO %s", recovery);
}

/* --- ending the sessions of other accounts ---------------------------------------------------- */

static void s_grant_kill_row (void *arg, char **values, const unsigned long *sizes)
{
    if (values[0] && strstr (values[0], "WITH GRANT OPTION"))
        my_kill_grant_row (arg, values, sizes);
}

/* True if the administrator may grant the privilege. */
static bool s_may_grant_kill (s_setup_t *self)
{
    bool may = false;
    if (!s_failed (self))
        my_query (self->conn, "SHOW GRANTS", s_grant_kill_row, &may, self->error);
    return may;
}

/* True if somebody else has granted the privilege to the recovery account. */
static bool s_has_kill (s_setup_t *self)
{
    bool has = false;
    txc_rm_error_t ignored; /* in a dry run, the account may not exist yet */
    my_queryf (self->conn, my_kill_grant_row, &has, &ignored, "SHOW GRANTS FOR %s", self->recovery.sql);
    return has;
}

/* Returns the procedure of the request, or that of a known service, or NULL. */
static const char *s_find_kill_procedure (s_setup_t *self)
{
    static const char *const known[] = {"mysql.rds_kill", "mysql.az_kill"};
    if (self->request->kill_procedure)
        return self->request->kill_procedure;
    for (size_t i = 0; i < sizeof known / sizeof *known && !s_failed (self); i++) {
        bool sees;
        my_sees_procedure (self->conn, known[i], &sees, self->error);
        if (sees)
            return known[i];
    }
    return NULL;
}

static void s_tell_idle_limit (s_setup_t *self)
{
    uint32_t idle_s = 0;
    if (!s_failed (self))
        my_read_idle_limit (self->conn, &idle_s, self->error);
    if (self->request->account)
        s_say (
            self, TXC_RM_SAY_NOTE,
            "The agent may not end the sessions of the key's account. If an agent's machine fails, the next "
            "agent waits until somebody ends them.");
    bool enlists = self->request->app || self->request->is_development;
    if (enlists && idle_s <= MY_IDLE_LIMIT_MAX_S)
        s_say (
            self, TXC_RM_SAY_NOTE,
            "The agent may not end sessions. An application that stops keeps its locks until the server ends "
            "its idle session, after %u s.",
            idle_s);
    else if (enlists)
        s_say (self, TXC_RM_SAY_TASK,
               "the agent may not end sessions, so applications cannot enlist yet. Give --kill-procedure, or "
               "set "
               "the server's %s to at most %d s, which needs no restart. An application that stops then "
               "keeps its "
               "locks for that time.",
               self->conn->mariadb ? "idle_transaction_timeout" : "wait_timeout", MY_IDLE_LIMIT_MAX_S);
}

/* The agent must end the session of an application that has stopped, or of a key, before it can end the
 * branch.
 */
static void s_grant_ending (s_setup_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (!request->kill_procedure && s_may_grant_kill (self)) {
        s_change (self, "GRANT %s ON *.* TO %s",
                  self->conn->mariadb ? "CONNECTION ADMIN" : "CONNECTION_ADMIN", self->recovery.sql);
        return;
    }
    const char *procedure = s_find_kill_procedure (self);
    if (procedure) {
        s_change (self, "GRANT EXECUTE ON PROCEDURE %s TO %s", procedure, self->recovery.sql);
        request->setting (request->arg, "kill_procedure", procedure);
    } else if (!s_has_kill (self))
        s_tell_idle_limit (self);
}

/* --- the run ---------------------------------------------------------------------------------- */

static void s_check_request (s_setup_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (request->schemas)
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "--schemas is only for PostgreSQL: leave it out");
    else if (request->kill_procedure && !my_is_procedure_name (request->kill_procedure))
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "--kill-procedure must be DATABASE.PROCEDURE");
    else if (my_url_parse (&self->url, request->url, request->is_development, self->error))
        s_name_accounts (self);
}

/* The agent reaches and verifies the server as the administrator did, but has its own credentials. */
static void s_tell_settings (s_setup_t *self)
{
    static const char *const shared[] = {"host", "port", "socket", "ssl_ca", "ssl_verify", "database"};
    const txc_rm_setup_t *request = self->request;
    for (size_t i = 0; i < sizeof shared / sizeof *shared; i++)
        if (my_url_value (&self->url, shared[i]))
            request->setting (request->arg, shared[i], my_url_value (&self->url, shared[i]));
    request->setting (request->arg, "user", self->work.user);
}

static void s_tell_restart (s_setup_t *self)
{
    if (!self->conn->mariadb && s_ask (self, "SELECT NOT @@performance_schema"))
        s_say (self, TXC_RM_SAY_TASK,
               "set performance_schema = ON, and restart MySQL. Until then, the agent finds no deadlocks "
               "between "
               "databases, and does not notice that a server is a replica.");
    else
        s_say (self, TXC_RM_SAY_NOTE, "No setting of the server needs a restart.");
}

/* The server's own sql_mode, such as ORACLE, would change how the statements are read, and how the procedures
 * run.  An administrator can write to a read-only replica, which would then differ from its primary. */
static void s_begin (s_setup_t *self)
{
    static const char mode[] = "SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'";
    char database[S_QUOTED_SIZE];
    s_quote (database, my_url_value (&self->url, "database")); /* the server has accepted its length */
    if (my_run (self->conn, self->error, "%s", mode) == 0 && s_ask (self, "SELECT @@read_only"))
        my_fail (self->error, TXC_RM_ERROR, TXC_ERM, "the server is read-only: give the URL of the primary");
    if (self->request->dry_run)
        s_say (self, TXC_RM_SAY_SQL, "SET NAMES utf8mb4;\n%s;\nUSE %s", mode, database);
}

static void s_explain_denial (s_setup_t *self)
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

static void s_run (s_setup_t *self)
{
    const txc_rm_setup_t *request = self->request;
    s_begin (self);
    s_refuse_views (self);
    s_make_accounts (self);
    s_make_tables (self);
    s_make_definer (self);
    s_make_procedures (self);
    if (request->extra_sql)
        s_change (self, "%s", request->extra_sql);
    s_grant_runner (self);
    s_grant_recovery (self);
    s_tell_settings (self);
    if (request->app) {
        s_change (self, "GRANT EXECUTE ON PROCEDURE txcoord_mark TO %s", self->app.sql);
        s_change (self, "GRANT EXECUTE ON PROCEDURE txcoord_one_phase TO %s", self->app.sql);
    }
    if (request->app || request->account || request->kill_procedure || request->is_development)
        s_grant_ending (self);
    s_tell_definer (self);
    s_tell_restart (self);
    s_explain_denial (self);
}

/* `open` would try to derive the name of the recovery account from that of the administrator. */
static const char *s_config (void *arg, const char *key)
{
    s_setup_t *self = arg;
    return strcmp (key, "recovery_user") == 0 ? self->recovery.user : my_url_value (&self->url, key);
}

txc_rm_status_t my_setup (const txc_rm_setup_t *request, txc_rm_error_t *error)
{
    const txc_rm_connection_t *connection = txc_rm_switch()->connection;
    s_setup_t self = {.request = request, .error = error};
    txc_rm_t *rm = NULL;
    *error = (txc_rm_error_t){0};
    s_check_request (&self);
    if (!s_failed (&self) && connection->open ("setup", s_config, &self, &rm, error) == TXC_RM_OK) {
        rm->is_administrator = true;
        rm->password = request->password ? request->password : my_url_value (&self.url, "password");
        if (my_connect (rm, TXC_RM_WORK, &self.conn, error) == TXC_RM_OK) {
            *error = (txc_rm_error_t){0};
            s_run (&self);
        } else if (error->native == MY_ACCESS_DENIED)
            error->code = TXC_EPERM;
    }
    my_disconnect (&self.conn);
    connection->close (&rm);
    free (self.url.text);
    return s_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
}
