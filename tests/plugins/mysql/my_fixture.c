/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_fixture.c - what the tests of the MariaDB plugin share.
 */
#include "config.h"

#include "my_fixture.h"
#include "tests/lib/control.h"

#include <dlfcn.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

const txc_rm_switch_t *fx_rm;
txc_rm_t *fx_bank;

const char *fx_lock_waits;
bool fx_is_mysql, fx_detaches;

static void *s_plugin;
static MYSQL *s_admin;
static char s_socket[256], s_password_file[256];

/* --- the administrator --------------------------------------------------------------- */

static const char *s_env (const char *name)
{
    const char *value = getenv (name);
    if (!value) {
        fprintf (stderr, "%s is not set: run tests/plugins/mysql/test_plugin_mysql.py\n", name);
        exit (99);
    }
    return value;
}

MYSQL *fx_admin_connection (void)
{
    MYSQL *my = mysql_init (NULL);
    if (!mysql_real_connect (my, NULL, "root", NULL, NULL, 0, s_socket, CLIENT_MULTI_RESULTS))
        fail_msg ("the administrator cannot connect: %s", mysql_error (my));
    return my;
}

MYSQL *fx_connection_of (const char *user, const char *database)
{
    MYSQL *my = mysql_init (NULL);
    if (!mysql_real_connect (my, NULL, user, NULL, database, 0, s_socket, CLIENT_MULTI_RESULTS))
        fail_msg ("%s cannot connect: %s", user, mysql_error (my));
    return my;
}

MYSQL *fx_app_connection (void)
{
    return fx_connection_of ("app", NULL);
}

unsigned int fx_try (MYSQL *my, const char *format, ...)
{
    char sql[2048];
    va_list args;
    va_start (args, format);
    vsnprintf (sql, sizeof sql, format, args);
    va_end (args);
    if (mysql_real_query (my, sql, strlen (sql)) == 0)
        mysql_free_result (mysql_store_result (my));
    return mysql_errno (my);
}

void fx_hold_lock (bool held)
{
    if (!held) {
        fx_admin ("DO RELEASE_ALL_LOCKS()");
        return;
    }
    assert_string_equal (fx_value ("SELECT GET_LOCK('txcoord.%" PRId64
                                   "', 20) AND GET_LOCK(CONCAT('txcoord.%" PRId64 ".', CRC32('bank')), 20)",
                                   (int64_t) FX_LOCK, (int64_t) FX_LOCK),
                         "1");
}

static void s_admin_connect (void)
{
    if (s_admin)
        mysql_close (s_admin);
    s_admin = fx_admin_connection();
    fx_hold_lock (true);
}

unsigned int fx_admin_try (const char *sql)
{
    unsigned int number = mysql_real_query (s_admin, sql, strlen (sql)) ? mysql_errno (s_admin) : 0;
    while (number == 0) {
        MYSQL_RES *rows = mysql_store_result (s_admin);
        if (rows)
            mysql_free_result (rows);
        int next = mysql_next_result (s_admin);
        if (next != 0)
            return next > 0 ? mysql_errno (s_admin) : 0;
    }
    return number;
}

void fx_admin (const char *format, ...)
{
    char sql[2048];
    va_list args;
    va_start (args, format);
    vsnprintf (sql, sizeof sql, format, args);
    va_end (args);
    if (fx_admin_try (sql) != 0)
        fail_msg ("%s: %s", sql, mysql_error (s_admin));
}

void fx_create (const char *kind, const char *name, const char *rest)
{
    fx_admin ("DROP %s IF EXISTS bank.%s", kind, name);
    fx_admin ("CREATE %s bank.%s %s", kind, name, rest);
}

static const char *s_value (const char *sql)
{
    static char value[1024];
    if (mysql_real_query (s_admin, sql, strlen (sql)) != 0)
        fail_msg ("%s: %s", sql, mysql_error (s_admin));
    MYSQL_RES *rows = mysql_store_result (s_admin);
    MYSQL_ROW row = rows ? mysql_fetch_row (rows) : NULL;
    snprintf (value, sizeof value, "%s", row ? row[0] ? row[0] : "NULL" : "");
    if (rows)
        mysql_free_result (rows);
    while (mysql_next_result (s_admin) == 0)
        if ((rows = mysql_store_result (s_admin)))
            mysql_free_result (rows);
    return value;
}

const char *fx_value (const char *format, ...)
{
    char sql[2048];
    va_list args;
    va_start (args, format);
    vsnprintf (sql, sizeof sql, format, args);
    va_end (args);
    return s_value (sql);
}

/* Longer than the 100 ms within which the server answers a second question about its transactions from
 * memory. */
static void s_nap (void)
{
    nanosleep (&(struct timespec){.tv_nsec = 120000000}, NULL);
}

void fx_wait (const char *value, const char *sql)
{
    for (int i = 0; i < 200; i++) {
        if (strcmp (s_value (sql), value) == 0)
            return;
        s_nap();
    }
    fail_msg ("%s is '%s', not '%s'", sql, s_value (sql), value);
}

/* Waits until InnoDB has no transaction of a session that its status names with these words.  A session that
 * has left the process list can still have one, and XA ROLLBACK would then answer OK and leave its locks. */
static void s_wait_released (const char *words)
{
    for (int i = 0; i < 200; i++, s_nap()) {
        if (mysql_query (s_admin, "SHOW ENGINE INNODB STATUS") != 0)
            fail_msg ("SHOW ENGINE: %s", mysql_error (s_admin));
        MYSQL_RES *rows = mysql_store_result (s_admin);
        const char *list = strstr (mysql_fetch_row (rows)[2], "LIST OF TRANSACTIONS FOR EACH SESSION");
        assert_non_null (list);
        bool is_released = !strstr (list, words);
        mysql_free_result (rows);
        if (is_released)
            return;
    }
    fail_msg ("InnoDB's status still has '%s'", words);
}

#define IS_LISTED "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lu"

void fx_wait_gone (unsigned long session)
{
    char text[96];
    snprintf (text, sizeof text, IS_LISTED, session);
    fx_wait ("0", text);
    snprintf (text, sizeof text, " thread id %lu,", session);
    s_wait_released (text);
}

void fx_expect_ended (unsigned long session)
{
    assert_string_equal (fx_value (IS_LISTED, session), "0");
    fx_wait_gone (session);
}

static void s_grant (const char *sql)
{
    fx_admin ("%s", sql);
}

void fx_install (const char *database)
{
    char command[1024];
    snprintf (command, sizeof command,
              "'%s' setup --plugins \"${TXC_TEST_PLUGIN%%/*}\" --work txagent "
              "'mariadb://root@/%s?socket=%s/sock' "
              "2>&1 >/dev/null",
              s_env ("TXC_TEST_TXCTL"), database, s_env ("TXC_TEST_SERVER"));
    assert_true (control_set_up (command, s_grant));
    fx_admin ("GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE ON %s.* TO txagent@localhost", database);
    fx_admin ("GRANT txcoord_%s TO app_roles", database);
}

void fx_server (const char *request)
{
    assert_true (control_request (request));
    if (strstr (request, "start"))
        s_admin_connect();
}

/* --- configuration ------------------------------------------------------------------------ */

static const char *s_config (void *arg, const char *key)
{
    for (const char *const *pair = arg; pair[0]; pair += 2)
        if (strcmp (key, pair[0]) == 0)
            return pair[1];
    if (strcmp (key, "socket") == 0)
        return s_socket;
    if (strcmp (key, "user") == 0)
        return "txagent";
    if (strcmp (key, "password_file") == 0 || strcmp (key, "recovery_password_file") == 0)
        return s_password_file;
    return strcmp (key, "database") == 0 ? "bank" : NULL;
}

txc_rm_t *fx_open (const char *name, const char *key, const char *value)
{
    return fx_open_with (name, (const char *[]){key, value, NULL});
}

static const txc_rm_t *s_has_secret;

txc_rm_t *fx_open_with (const char *name, const char **pairs)
{
    s_has_secret = NULL;
    txc_rm_t *rm = NULL;
    txc_rm_error_t error = {0};
    if (fx_rm->connection->open (name, s_config, pairs, &rm, &error) != TXC_RM_OK)
        print_message ("open: %s\n", error.text);
    return rm;
}

static txc_rm_conn_t *s_connect (txc_rm_t *rm, txc_rm_account_t account)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    if (fx_rm->connection->connect (rm, account, &conn, &error) != TXC_RM_OK)
        fail_msg ("connect: %s", error.text);
    return conn;
}

void fx_read_secret (txc_rm_t *rm)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error;
    if (rm == s_has_secret || fx_rm->connection->connect (rm, TXC_RM_RECOVERY, &conn, &error) != TXC_RM_OK)
        return;
    if (fx_rm->connection->identify (conn, &(txc_rm_identity_t){0}, &error) == TXC_RM_OK)
        s_has_secret = rm;
    fx_disconnect (&conn);
}

txc_rm_conn_t *fx_connect (txc_rm_t *rm)
{
    fx_read_secret (rm);
    txc_rm_error_t error = {0};
    txc_rm_conn_t *conn = s_connect (rm, TXC_RM_WORK);
    if (fx_rm->connection->ping (conn, FX_LOCK, &error) != TXC_RM_OK)
        fail_msg ("ping: %s", error.text);
    return conn;
}

txc_rm_conn_t *fx_recovery (txc_rm_t *rm)
{
    return s_connect (rm, TXC_RM_RECOVERY);
}

void fx_disconnect (txc_rm_conn_t **conn_p)
{
    fx_rm->connection->disconnect (conn_p);
}

/* --- setup ----------------------------------------------------------------------------------- */

static void s_write_password (void)
{
    snprintf (s_password_file, sizeof s_password_file, "%s/password", s_env ("TXC_TEST_SERVER"));
    FILE *file = fopen (s_password_file, "w");
    assert_non_null (file);
    fputs ("a 'quoted' secret\n", file);
    fclose (file);
    assert_int_equal (chmod (s_password_file, 0600), 0);
}

static void s_make_schema (void)
{
    fx_admin ("ALTER USER 'txagent'@'localhost' IDENTIFIED BY \"a 'quoted' secret\"");
    fx_admin ("ALTER USER 'txagent_recovery'@'localhost' IDENTIFIED BY \"a 'quoted' secret\"");
    fx_admin ("CREATE USER app@localhost");
    fx_admin ("GRANT SELECT, UPDATE ON bank.acct TO app@localhost");
    fx_admin ("CREATE ROLE app_roles");
    fx_admin ("GRANT app_roles TO app@localhost");
    fx_admin ("SET DEFAULT ROLE app_roles %s app@localhost", fx_is_mysql ? "TO" : "FOR");
    fx_install ("bank");
    fx_admin ("CREATE TABLE bank.notes (id INT PRIMARY KEY, text VARCHAR(100)) ENGINE=InnoDB");
    fx_admin ("CREATE TABLE bank.plain (id INT) ENGINE=MyISAM");
    fx_admin ("CREATE TRIGGER bank.note_update AFTER UPDATE ON bank.notes FOR EACH ROW "
              "UPDATE bank.acct SET bal = bal + 1 WHERE id = 2");
    fx_admin ("CREATE FUNCTION bank.pay (amount INT) RETURNS INT MODIFIES SQL DATA "
              "BEGIN UPDATE bank.acct SET bal = bal + amount WHERE id = 0; RETURN amount; END");
    fx_admin ("CREATE PROCEDURE bank.good () BEGIN UPDATE bank.acct SET bal = bal + 1 WHERE id = 0; "
              "SELECT bal FROM bank.acct WHERE id = 0; END");
    fx_admin ("CREATE PROCEDURE bank.two_sets () BEGIN SELECT 1; SELECT 2; END");
    fx_admin ("CREATE PROCEDURE bank.commits () COMMIT");
    fx_admin ("CREATE PROCEDURE bank.handles () BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; "
              "INSERT INTO bank.acct VALUES (0, 1); UPDATE bank.acct SET bal = bal + 5 WHERE id = 0; END");
    /* MySQL cannot run XA statements as prepared statements, which the following procedures need. */
    if (fx_is_mysql)
        return;
    /* Statements of a procedure that take an XID as text. */
    fx_admin ("CREATE PROCEDURE bank.escapes (xid TEXT, again INT) BEGIN "
              "EXECUTE IMMEDIATE CONCAT('XA END ', xid); EXECUTE IMMEDIATE CONCAT('XA COMMIT ', xid, ' ONE "
              "PHASE'); "
              "IF again THEN EXECUTE IMMEDIATE CONCAT('XA START ', xid); "
              "UPDATE bank.acct SET bal = bal + 7 WHERE id = 1; END IF; END");
    fx_admin ("CREATE PROCEDURE bank.gives_up (xid TEXT) BEGIN "
              "EXECUTE IMMEDIATE CONCAT('XA END ', xid); EXECUTE IMMEDIATE CONCAT('XA ROLLBACK ', xid); "
              "EXECUTE IMMEDIATE CONCAT('XA START ', xid); END");
}

int fx_setup (void **state)
{
    (void) state;
    snprintf (s_socket, sizeof s_socket, "%s/sock", s_env ("TXC_TEST_SERVER"));
    s_write_password();
    s_plugin = dlopen (s_env ("TXC_TEST_PLUGIN"), RTLD_NOW | RTLD_LOCAL);
    if (!s_plugin)
        fail_msg ("%s", dlerror());
    const txc_rm_switch_t *(*get) (void);
    *(void **) &get = dlsym (s_plugin, "txc_rm_switch");
    assert_non_null (get);
    fx_rm = get();
    assert_int_equal (fx_rm->abi, TXC_RM_ABI);
    s_admin_connect();
    fx_is_mysql = !strstr (mysql_get_server_info (s_admin), "MariaDB");
    fx_detaches = fx_is_mysql && atoi (s_value ("SELECT @@xa_detach_on_prepare"));
    fx_lock_waits = fx_is_mysql
                        ? "SELECT COUNT(*) FROM performance_schema.data_locks WHERE LOCK_STATUS = 'WAITING'"
                        : "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE "
                          "VARIABLE_NAME = 'INNODB_ROW_LOCK_CURRENT_WAITS'";
    if (*s_value (
            "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'bank' AND TABLE_NAME = 'notes'") ==
        0)
        s_make_schema();
    fx_bank = fx_open ("bank", NULL, NULL);
    assert_non_null (fx_bank);
    return 0;
}

int fx_teardown (void **state)
{
    (void) state;
    fx_rm->connection->close (&fx_bank);
    assert_null (fx_bank);
    dlclose (s_plugin);
    mysql_close (s_admin);
    s_admin = NULL;
    return 0;
}

/* Whatever is prepared, of any name. */
static void s_roll_back_prepared (void)
{
    if (mysql_query (s_admin, "XA RECOVER CONVERT XID") != 0 &&
        mysql_query (s_admin, "XA RECOVER FORMAT='SQL'") != 0)
        fail_msg ("XA RECOVER: %s", mysql_error (s_admin));
    MYSQL_RES *rows = mysql_store_result (s_admin);
    MYSQL_ROW row;
    while ((row = mysql_fetch_row (rows)) != NULL) {
        char sql[512];
        int digits = 2 * atoi (row[1]); /* MySQL: "0x", then gtrid and bqual */
        if (fx_is_mysql)
            snprintf (sql, sizeof sql, "XA ROLLBACK X'%.*s',X'%s',%s", digits, row[3] + 2,
                      row[3] + 2 + digits, row[0]);
        else
            snprintf (sql, sizeof sql, "XA ROLLBACK %s", row[3]);
        fx_admin_try (sql);
    }
    mysql_free_result (rows);
}

static void s_kill_sessions (void)
{
    char sql[64];
    const char *session;
    for (int i = 0; *(session = s_value ("SELECT ID FROM information_schema.PROCESSLIST WHERE USER IN "
                                         "('txagent', 'txagent_recovery', 'app')"));
         i++) {
        assert_true (i < 100000);
        snprintf (sql, sizeof sql, "KILL %s", session);
        fx_admin_try (sql);
    }
    s_wait_released (" thread id ");
}

int fx_fresh (void **state)
{
    (void) state;
    /* Clean up after an earlier test that failed halfway. */
    s_admin_connect();
    fx_admin ("SET GLOBAL read_only = 0, GLOBAL sql_mode = DEFAULT");
    s_kill_sessions();
    s_roll_back_prepared();
    fx_admin ("CALL bank.bank_fill (3, 100)");
    fx_admin ("DELETE FROM bank.notes");
    fx_admin ("DELETE FROM bank.plain");
    fx_admin ("DELETE FROM bank.txcoord_branch WHERE rm <> 0");
    fx_admin ("DELETE FROM bank.txcoord_swept");
    return 0;
}

/* --- branches ---------------------------------------------------------------------------------- */

static const char *const s_status_names[] = {"OK",     "READ_ONLY", "ERROR",   "ROLLED_BACK", "LOST",
                                             "ABSENT", "RETRY",     "UNKNOWN", "HEURISTIC",   "HELD"};

void fx_assert_status (txc_rm_status_t status, txc_rm_status_t expected, const char *what, const char *file,
                       int line)
{
    if (status == expected)
        return;
    print_error ("%s:%d: %s: %s, not %s\n", file, line, what, s_status_names[status],
                 s_status_names[expected]);
    _fail (file, line);
}

void fx_new_xid (fx_xid_t *id)
{
    static uint64_t n;
    n++;
    txc_rm_key_t key = {FX_RM, (uint64_t) getpid(), n, ~n, 'p'};
    snprintf (id->gtrid, sizeof id->gtrid, "txc-00000000000000aa.%" PRIx64 ".%" PRIx64 "p", key.session,
              key.n);
    snprintf (id->bqual, sizeof id->bqual, "bank.%016" PRIx64, key.token);
    id->xid = (txc_rm_xid_t){0x54584331, id->gtrid, id->bqual, key, NULL};
}

txc_rm_status_t fx_start (fx_branch_t *branch, int isolation, uint32_t lock_timeout_ms)
{
    fx_new_xid (&branch->id);
    branch->session = (unsigned long) fx_rm->sessions->session (branch->conn);
    txc_rm_branch_options_t options = {.isolation = isolation, .lock_timeout_ms = lock_timeout_ms};
    return fx_rm->branch->start (branch->conn, &branch->id.xid, &options, &branch->error);
}

void fx_begin (fx_branch_t *branch, txc_rm_conn_t *conn)
{
    *branch = (fx_branch_t){.conn = conn ? conn : fx_connect (fx_bank)};
    assert_status (fx_start (branch, 0, 0), TXC_RM_OK);
}

void fx_end (fx_branch_t *branch)
{
    fx_rm->connection->disconnect (&branch->conn);
    assert_null (branch->conn);
}

static int s_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    fx_branch_t *branch = arg;
    size_t at = 0;
    for (int i = 0; i < n; i++)
        at += (size_t) snprintf (branch->columns + at, sizeof branch->columns - at, "%s %s;", names[i],
                                 types[i]);
    return 0;
}

static int s_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    fx_branch_t *branch = arg;
    size_t at = strlen (branch->rows);
    for (int i = 0; i < n && at < sizeof branch->rows; i++)
        at += (size_t) snprintf (branch->rows + at, sizeof branch->rows - at, "%.*s%s",
                                 values[i] ? (int) (sizes[i] < 2000 ? sizes[i] : 2000) : 4,
                                 values[i] ? values[i] : "NULL", i == n - 1 ? ";" : ",");
    return branch->max_rows && --branch->max_rows == 0;
}

static void s_done (void *arg, int64_t affected, const char *tag)
{
    fx_branch_t *branch = arg;
    assert_non_null (tag);
    branch->affected = affected;
}

/* tests/system/clients/python/test_python.py checks the value. */
static void s_insert_id (void *arg, uint64_t id)
{
    (void) arg;
    assert_true (id != 0);
}

/* my_chain.c checks the value. */
static void s_matched (void *arg, int64_t rows)
{
    assert_true (rows > ((fx_branch_t *) arg)->affected);
}

static txc_rm_status_t s_exec (fx_branch_t *branch, const char *sql, int n, const txc_rm_param_t *params,
                               txc_rm_status_t *prepared)
{
    txc_rm_statement_t statement = {sql, strlen (sql), n, params, NULL};
    txc_rm_sink_t sink = {branch, s_columns, s_row, s_done, s_insert_id, s_matched, NULL, NULL, NULL};
    branch->rows[0] = branch->columns[0] = '\0';
    branch->affected = -2;
    branch->error = (txc_rm_error_t){0};
    return fx_rm->branch->execute (branch->conn, 1, &statement, &sink, &(int){0}, prepared, &branch->error);
}

txc_rm_status_t fx_exec (fx_branch_t *branch, const char *sql)
{
    return s_exec (branch, sql, 0, NULL, NULL);
}

txc_rm_status_t fx_exec_last (fx_branch_t *branch, const char *sql, txc_rm_status_t *prepared)
{
    return s_exec (branch, sql, 0, NULL, prepared);
}

txc_rm_status_t fx_exec_params (fx_branch_t *branch, const char *sql, int n, const char *const *texts)
{
    txc_rm_param_t params[8];
    assert_in_range (n, 0, 8);
    for (int i = 0; i < n; i++)
        params[i] = (txc_rm_param_t){.value = texts[i], .size = texts[i] ? strlen (texts[i]) : 0};
    return s_exec (branch, sql, n, params, NULL);
}

txc_rm_status_t fx_exec_typed (fx_branch_t *branch, const char *sql, txc_type_t type, const char *text)
{
    txc_rm_param_t param = {text, strlen (text), type};
    return s_exec (branch, sql, 1, &param, NULL);
}

txc_rm_status_t fx_snapshot (fx_branch_t *branch, txc_rm_snapshot_t step)
{
    txc_rm_sink_t sink = {.arg = branch, .columns = s_columns, .row = s_row, .done = s_done};
    branch->rows[0] = branch->columns[0] = '\0';
    return fx_rm->branch->snapshot (branch->conn, &branch->id.xid, step, &(txc_rm_branch_options_t){0}, &sink,
                                    &branch->error);
}

txc_rm_status_t fx_prepare (fx_branch_t *branch)
{
    branch->error = (txc_rm_error_t){0};
    return fx_rm->branch->prepare (branch->conn, &branch->id.xid, &branch->error);
}

txc_rm_status_t fx_commit_from (txc_rm_conn_t *conn, fx_branch_t *branch)
{
    branch->error = (txc_rm_error_t){0};
    return fx_rm->recovery->finish (conn, &branch->id.xid, true, &branch->error);
}

txc_rm_status_t fx_rollback_from (txc_rm_conn_t *conn, fx_branch_t *branch)
{
    branch->error = (txc_rm_error_t){0};
    return fx_rm->recovery->finish (conn, &branch->id.xid, false, &branch->error);
}

txc_rm_status_t fx_commit (fx_branch_t *branch)
{
    return fx_commit_from (branch->conn, branch);
}

txc_rm_status_t fx_rollback (fx_branch_t *branch)
{
    return fx_rollback_from (branch->conn, branch);
}

static txc_rm_status_t s_end (fx_branch_t *branch, txc_rm_end_t how)
{
    return fx_rm->branch->end (branch->conn, &branch->id.xid, how, &branch->error);
}

txc_rm_status_t fx_rollback_active (fx_branch_t *branch)
{
    return s_end (branch, TXC_RM_END_ROLLBACK);
}

txc_rm_status_t fx_commit_one_phase (fx_branch_t *branch)
{
    return s_end (branch, TXC_RM_END_ONE_PHASE);
}

txc_rm_status_t fx_commit_read_only (fx_branch_t *branch)
{
    return s_end (branch, TXC_RM_END_READ_ONLY);
}

txc_rm_status_t fx_commit_detached (txc_rm_conn_t *conn, fx_branch_t *branch)
{
    fx_wait_gone (branch->session);
    return fx_commit_from (conn, branch);
}

txc_rm_status_t fx_rollback_detached (txc_rm_conn_t *conn, fx_branch_t *branch)
{
    fx_wait_gone (branch->session);
    return fx_rollback_from (conn, branch);
}

const char *fx_marker (const txc_rm_key_t *key)
{
    return fx_value ("SELECT state FROM bank.txcoord_branch WHERE (rm, session, n, token) = (%" PRId64
                     ", %" PRId64 ", %" PRId64 ", %" PRId64 ")",
                     (int64_t) key->rm, (int64_t) key->session, (int64_t) key->n, (int64_t) key->token);
}

txc_rm_status_t fx_settle (const txc_rm_key_t *key, bool refuse)
{
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    txc_rm_status_t status = fx_rm->markers->settle (conn, key, refuse, &error);
    fx_disconnect (&conn);
    return status;
}

static const char s_printable[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-";

typedef struct s_look {
    const fx_branch_t *branch;
    bool seen;
} s_look_t;

static void s_look_found (void *arg, const txc_rm_found_t *found)
{
    s_look_t *look = arg;
    assert_true (strspn (found->gtrid, s_printable) == strlen (found->gtrid) && *found->gtrid);
    look->seen |= strcmp (found->gtrid, look->branch->id.gtrid) == 0 &&
                  strcmp (found->bqual, look->branch->id.bqual) == 0 &&
                  found->format_id == look->branch->id.xid.format_id;
}

bool fx_listed (const fx_branch_t *branch)
{
    s_look_t look = {branch, false};
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    assert_status (fx_rm->recovery->list_prepared (conn, s_look_found, &look, &error), TXC_RM_OK);
    fx_rm->connection->disconnect (&conn);
    return look.seen;
}

/* --- threads ---------------------------------------------------------------------------------------- */

static void *s_thread_main (void *arg)
{
    fx_thread_t *self = arg;
    self->status = self->sql ? fx_exec (self->branch, self->sql) : fx_prepare (self->branch);
    return NULL;
}

void fx_thread_start (fx_thread_t *thread, fx_branch_t *branch, const char *sql)
{
    *thread = (fx_thread_t){.branch = branch, .sql = sql};
    assert_int_equal (pthread_create (&thread->thread, NULL, s_thread_main, thread), 0);
}

txc_rm_status_t fx_thread_join (fx_thread_t *thread)
{
    assert_int_equal (pthread_join (thread->thread, NULL), 0);
    return thread->status;
}
