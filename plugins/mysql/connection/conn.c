/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn.c - connections: connect, ping, cancel, cut off.
 */
#include "config.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "os/secret.h"
#include "shared/accounts.h"

#include "mysql/connection/connection.h"

/* Seconds that the recovery account waits for a lock on a table or the server, such as that of a backup. */
enum { S_RECOVERY_WAIT_S = 2 };

/* A server's machine that is silent for this long counts as gone, unless connect_timeout_ms is longer. */
enum { S_SILENCE_MS = 5000 };

/* --- this process's sessions ------------------------------------------------------------ */

static void s_lock (txc_rm_t *rm)
{
    int rc = pthread_mutex_lock (&rm->lock);
    ASSERT (rc == 0);
}

static void s_unlock (txc_rm_t *rm)
{
    int rc = pthread_mutex_unlock (&rm->lock);
    ASSERT (rc == 0);
}

static void s_conn_add (txc_rm_conn_t *conn)
{
    s_lock (conn->rm);
    conn->next = conn->rm->conns;
    conn->rm->conns = conn;
    s_unlock (conn->rm);
}

/* Removes conn from the list of its resource manager.  If its greeting has failed, it was never added. */
static void s_conn_remove (const txc_rm_conn_t *conn)
{
    s_lock (conn->rm);
    txc_rm_conn_t **at = &conn->rm->conns;
    while (*at && *at != conn)
        at = &(*at)->next;
    if (*at)
        *at = conn->next;
    s_unlock (conn->rm);
}

bool my_is_own_session (const txc_rm_conn_t *conn, unsigned long session)
{
    bool own = false;
    s_lock (conn->rm);
    for (const txc_rm_conn_t *one = conn->rm->conns; one && !own; one = one->next)
        own = one->session == session && one->server_run == conn->server_run;
    s_unlock (conn->rm);
    return own;
}

/* --- dialling ----------------------------------------------------------------------------- */

/* No file of this machine is ever handed to a server that asks for one (LOAD DATA LOCAL). */
static int s_infile_init (void **state, const char *name, void *arg)
{
    (void) name;
    (void) arg;
    *state = NULL;
    return 1;
}

static int s_infile_read (void *state, char *buffer, unsigned int size)
{
    (void) state;
    (void) buffer;
    (void) size;
    return -1;
}

static void s_infile_end (void *state)
{
    (void) state;
}

static int s_infile_error (void *state, char *text, unsigned int size)
{
    (void) state;
    copy_text (text, size, "LOAD DATA LOCAL is not allowed");
    return 2000; /* CR_UNKNOWN_ERROR */
}

/* The driver loads methods of authentication from files, such as caching_sha2_password, MySQL's default.  The
 * release's tarball has its own driver, and brings these files in the directory "mariadb" beside this
 * plugin. */
static void s_use_bundled_authentication (MYSQL *my)
{
    static const char in_this_plugin = 0;
    Dl_info plugin;
    const char *slash = dladdr (&in_this_plugin, &plugin) ? strrchr (plugin.dli_fname, '/') : NULL;
    if (!slash)
        return;

    char directory[PATH_MAX];
    snprintf (directory, sizeof directory, "%.*s/mariadb", (int) (slash - plugin.dli_fname),
              plugin.dli_fname);
    if (access (directory, X_OK) == 0)
        mysql_options (my, MYSQL_PLUGIN_DIR, directory);
}

static void s_options (const txc_rm_t *rm, MYSQL *my, uint32_t read_timeout_ms)
{
    unsigned int connect_s = (rm->connect_timeout_ms + 999) / 1000, read_s = (read_timeout_ms + 999) / 1000;
    unsigned int off = 0;

    mysql_options (my, MYSQL_OPT_CONNECT_TIMEOUT, &connect_s);
    mysql_options (my, MYSQL_OPT_READ_TIMEOUT, &read_s);
    mysql_options (my, MYSQL_OPT_WRITE_TIMEOUT, &read_s);
    mysql_options (my, MYSQL_OPT_LOCAL_INFILE, &off);
    mysql_options (my, MYSQL_SET_CHARSET_NAME, "utf8mb4");

    s_use_bundled_authentication (my);
    if (rm->default_file)
        mysql_options (my, MYSQL_READ_DEFAULT_FILE, rm->default_file);
    if (rm->default_file || rm->default_group)
        mysql_options (my, MYSQL_READ_DEFAULT_GROUP, rm->default_group ? rm->default_group : "client");

    if (rm->ssl_ca || rm->ssl_cert)
        mysql_ssl_set (my, rm->ssl_key, rm->ssl_cert, rm->ssl_ca, NULL, NULL);

    mysql_set_local_infile_handler (my, s_infile_init, s_infile_read, s_infile_end, s_infile_error, NULL);
}

/* Makes TCP notice a server whose machine has gone.  A long statement is no risk, because the server's kernel
 * answers the probes meanwhile. */
static void s_keepalive (const txc_rm_t *rm, MYSQL *my)
{
    int fd = my_info (my).socket, domain = 0, on = 1, idle_s = 2, interval_s = 1;
    socklen_t size = sizeof domain;
    if (fd < 0 || getsockopt (fd, SOL_SOCKET, SO_DOMAIN, &domain, &size) != 0 ||
        (domain != AF_INET && domain != AF_INET6))
        return;

    setsockopt (fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);

    /* This limit holds both for probes and for data. */
    unsigned int unacknowledged_ms =
        rm->connect_timeout_ms > S_SILENCE_MS ? rm->connect_timeout_ms : S_SILENCE_MS;
    setsockopt (fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unacknowledged_ms, sizeof unacknowledged_ms);
}

/* Guards against two settings of an option file.  Automatic reconnection is turned off, because the next
 * statement would run and commit outside of the branch.  return-found-rows is refused, because the count of
 * rows would no longer show whether a statement has changed anything. */
static bool s_check_option_file (const txc_rm_t *rm, MYSQL *my, txc_rm_error_t *error)
{
#ifdef MARIADB_PACKAGE_VERSION /* MySQL's own library reads no such option, and warns of this call */
    my_bool_t off = 0;
    mysql_options (my, MYSQL_OPT_RECONNECT, &off);
#endif

    if (!(my_info (my).capabilities & CLIENT_FOUND_ROWS))
        return true;

    my_fail (error, TXC_RM_LOST, TXC_ECONFIG,
             "the option file %.120s sets return-found-rows: remove this option, or choose another "
             "default_group",
             rm->default_file ? rm->default_file : "");
    return false;
}

/* True if the server refuses the account or the database, so that another attempt would fail too. */
static bool s_is_refused (unsigned int number)
{
    switch (number) {
    case 1044: /* the account may not use the database */
    case 1045: /* wrong account or password */
    case 1049: /* there is no such database */
    case 1130: /* no account for this host */
    case 1524: /* MySQL says this of some accounts that do not exist: their plugin is not loaded */
    case 1698: /* the system user does not match the account */
    case 3118: /* MySQL: the account is locked */
    case 4151: /* MariaDB: the account is locked */
        return true;
    default:
        return false;
    }
}

/* True if the server or the account has no connection left. */
static bool s_is_full (unsigned int number)
{
    switch (number) {
    case 1040: /* ER_CON_COUNT_ERROR */
    case 1203: /* ER_TOO_MANY_USER_CONNECTIONS */
    case 1226: /* ER_USER_LIMIT_REACHED */
        return true;
    default:
        return false;
    }
}

static void s_explain_no_connection (const txc_rm_t *rm, MYSQL *my, txc_rm_account_t account,
                                     txc_rm_error_t *error)
{
    bool refused = s_is_refused (mysql_errno (my)) && !rm->is_administrator;
    const txc_rm_login_t *login = my_login (rm, account);

    if (refused && login)
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG,
                 "cannot connect: %.100s; run txctl setup with --account, and check "
                 "accounts/%s/password_file",
                 mysql_error (my), login->key);
    else if (refused && account == TXC_RM_RECOVERY)
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG,
                 "cannot connect with the recovery account: %.110s; run txctl setup, and "
                 "set recovery_user and recovery_password_file",
                 mysql_error (my));
    else if (refused)
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG,
                 "cannot connect: %.120s; run txctl setup, and check "
                 "user, password_file and database",
                 mysql_error (my));
    else if (mysql_errno (my) == MY_TLS_REQUIRED)
        my_fail (error, TXC_RM_LOST, TXC_ERMFAIL,
                 "cannot connect: the server requires TLS: give ssl_ca or ssl_verify");
    else
        my_fail (error, TXC_RM_LOST, s_is_full (mysql_errno (my)) ? TXC_EOVERLOAD : TXC_ERMFAIL,
                 "cannot connect: %s", mysql_error (my));

    /* Any other limit is that of the account.  Each database usually has its own accounts. */
    error->is_database_full =
        error->code == TXC_EOVERLOAD && mysql_errno (my) != 1040 /* ER_CON_COUNT_ERROR */;
    error->native = (int) mysql_errno (my);
    copy_text (error->sqlstate, sizeof error->sqlstate, mysql_sqlstate (my));
}

static MYSQL *s_log_in (txc_rm_t *rm, txc_rm_account_t account, const char *password,
                        uint32_t read_timeout_ms, txc_rm_error_t *error)
{
    const txc_rm_login_t *login = my_login (rm, account);
    const char *user = rm->user;
    if (login)
        user = login->user;
    else if (account == TXC_RM_RECOVERY)
        user = rm->recovery_user;

    MYSQL *my = mysql_init (NULL);
    if (!my) {
        my_fail (error, TXC_RM_LOST, TXC_ENOMEM, "out of memory");
        return NULL;
    }

    s_options (rm, my, read_timeout_ms);
    my_tls_t tls = rm->tls;
    const char *why = my_tls_demand (&tls, my, rm->host, rm->default_file, rm->default_group);
    bool good = !why && mysql_real_connect (my, rm->host, user, password, rm->database, rm->port, rm->socket,
                                            CLIENT_MULTI_RESULTS);
    if (good)
        why = my_tls_check (&tls, my);

    if (why)
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG, "cannot connect: %s", why);
    else if (!good && my_tls_is_missing (&tls, my))
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG,
                 "cannot connect: %.80s; " LINK_REFUSAL
                 ": give its authority as ssl_ca, or choose ssl_verify=0, or "
                 "plain text with %s",
                 mysql_error (my),
                 rm->is_administrator ? "sslmode=disable in the URL" : "accept = " LINK_PLAIN_TEXT);
    else if (!good)
        s_explain_no_connection (rm, my, account, error);
    if (why || !good || !s_check_option_file (rm, my, error)) {
        mysql_close (my);
        return NULL;
    }

    s_keepalive (rm, my);
    return my;
}

/* Returns a new session, or NULL with error.  read_timeout_ms limits each wait for a statement. */
static MYSQL *s_dial (txc_rm_t *rm, txc_rm_account_t account, uint32_t read_timeout_ms, txc_rm_error_t *error)
{
    enum { ACCESS_DENIED = 1045 };
    my_thread_begin();
    bool recovery = account == TXC_RM_RECOVERY;
    const txc_rm_login_t *login = my_login (rm, account);
    const char *file = rm->password_file;
    if (login)
        file = login->password_file;
    else if (recovery)
        file = rm->recovery_password_file;
    if (!file)
        return s_log_in (rm, account, rm->password, read_timeout_ms, error);

    char password[SECRET_SIZE];
    const char *why = secret_read_line (file, password);
    if (why) {
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG, "%s %.120s: %s",
                 recovery ? "recovery_password_file" : "password_file", file, why);
        return NULL;
    }

    MYSQL *my = s_log_in (rm, account, password, read_timeout_ms, error);

    /* While a password is being changed, its file has the old one in a further line. */
    for (unsigned n_refused = 1; !my && error->native == ACCESS_DENIED; n_refused++) {
        if (!secret_next_password (file, n_refused, password))
            break;
        *error = (txc_rm_error_t){0};
        my = s_log_in (rm, account, password, read_timeout_ms, error);
    }

    if (!my && error->native == ACCESS_DENIED) {
        txc_rm_error_t refusal = *error;
        copy_text (error->text, sizeof error->text, secret_hint (file));
        size_t size = strlen (error->text);
        copy_text (error->text + size, sizeof error->text - size, refusal.text);
    }
    explicit_bzero (password, sizeof password);
    return my;
}

/* --- connect, disconnect ------------------------------------------------------------------------ */

/* This query identifies a run of a server.  The lower 32 bits are the second of its start, as the clock minus
 * the uptime.  One statement reads both, so setting the clock does not change the result.  During the
 * server's first second the query sleeps for a second, so that any later start of the server gives a
 * different result.
 *
 * A replica can start in the same second as its primary, so the upper bits tell servers apart.  They come
 * from variables that are constant during a run, which server_id is not. */
#define S_SERVER_RUN                                                                                         \
    "SELECT CRC32(CONCAT_WS(' ', @@hostname, @@port, @@datadir)) << 32"                                      \
    " | (UNIX_TIMESTAMP() - VARIABLE_VALUE + 0 * SLEEP(VARIABLE_VALUE = 0)) FROM "

/* The global status has the same value, but the server adds up the counters of all sessions for it. */
static const char *s_server_run_sql (bool mariadb)
{
    return mariadb ? S_SERVER_RUN "information_schema.SESSION_STATUS WHERE VARIABLE_NAME = 'UPTIME'"
                   : S_SERVER_RUN "performance_schema.session_status WHERE VARIABLE_NAME = 'Uptime'";
}

static int s_server_run (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char text[32];
    int rc = my_value (conn, s_server_run_sql (conn->mariadb), text, sizeof text, error);
    conn->server_run = strtoull (text, NULL, 10);
    conn->server_start = conn->server_run & UINT32_MAX;
    return rc;
}

/* Reads one number with a query on a temporary connection.  Returns false if the server gives no answer. */
static bool s_number (MYSQL *my, const char *sql, uint64_t *number)
{
    if (mysql_real_query (my, sql, (unsigned long) strlen (sql)) != 0)
        return false;
    MYSQL_RES *rows = mysql_store_result (my);
    if (!rows)
        return false;

    MYSQL_ROW row = mysql_fetch_row (rows);
    bool has_value = row && row[0];
    if (has_value)
        *number = strtoull (row[0], NULL, 10);
    mysql_free_result (rows);
    return has_value;
}

/* The schema's name has a hash of the database's name, because that name can be too long for a suffix, and
 * can be spelt differently in each character set.  In SQL, the result is CONCAT('txcoord_',
 * LEFT(SHA2(DATABASE(), 256), 16)). */
void my_name_schema (char schema[SCHEMA_MAX + 1], const char *database)
{
    uint8_t digest[crypto_hash_sha256_BYTES];
    char hex[17];
    crypto_hash_sha256 (digest, (const uint8_t *) database, strlen (database));
    snprintf (schema, SCHEMA_MAX + 1, "txcoord_%s", sodium_bin2hex (hex, sizeof hex, digest, sizeof hex / 2));
}

/* These are the settings of the recovery account.  It never waits for a row, although MySQL raises a time-out
 * of 0 to one second.  It uses REPEATABLE READ, because with binlog_format = STATEMENT InnoDB refuses to
 * write at lower levels.  READ WRITE lets it end prepared branches after an administrator has made new
 * transactions read-only.  The other settings undo defaults of the server that would cut its queries
 * short. */
static int s_recovery_begin (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    int rc = my_run (conn, error,
                     "SET SESSION innodb_lock_wait_timeout=%d, lock_wait_timeout=%d, sql_safe_updates=0, "
                     "sql_select_limit=18446744073709551615, %s=0",
                     conn->mariadb ? 0 : 1, S_RECOVERY_WAIT_S,
                     conn->mariadb ? "max_statement_time" : "max_execution_time");
    if (rc != 0)
        return rc;
    return my_run (conn, error, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE");
}

static int s_greet (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    /* An option file may have turned multi-statements on. */
    if (mysql_set_server_option (conn->my, MYSQL_OPTION_MULTI_STATEMENTS_OFF) != 0)
        return my_error (conn, "multi-statements off", error);

    int rc = my_session_begin (conn, error);
    if (rc == 0 && conn->account == TXC_RM_RECOVERY)
        rc = s_recovery_begin (conn, error);
    if (rc == 0)
        rc = s_server_run (conn, error);

    if (rc == 0 && conn->account != TXC_RM_RECOVERY)
        rc = my_value (conn, "SELECT CURRENT_USER()", conn->user, sizeof conn->user, error);
    if (rc == 0)
        rc = my_value (conn, "SELECT DATABASE()", conn->database, sizeof conn->database, error);
    my_name_locks (conn, conn->database);
    my_name_schema (conn->schema, conn->database);
    if (rc != 0 || conn->mariadb)
        return rc;

    /* Before 8.0.29, MySQL has no such variable, so only a lost connection is an error. */
    char detaches[8] = "";
    txc_rm_error_t why = {0};
    rc = my_value (conn, "SELECT @@xa_detach_on_prepare", detaches, sizeof detaches, &why);
    conn->detaches_on_prepare = rc == 0 && strcmp (detaches, "1") == 0;
    if (!conn->lost)
        return 0;
    *error = why;
    return rc;
}

static bool s_greet_in_time (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    my_deadline_t deadline;
    if (!my_deadline_begin (&deadline, conn, error))
        return false;
    int rc = s_greet (conn, error);
    return my_deadline_end (&deadline, error) && rc == 0;
}

txc_rm_status_t my_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn_p,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (rm, MY_RM_MAGIC);
    *conn_p = NULL;
    if (account == TXC_RM_WORK && !rm->has_work_account && !rm->is_administrator)
        return my_fail (error, TXC_RM_LOST, TXC_EPERM, ACCOUNT_NO_WORK);

    MYSQL *my = s_dial (rm, account, rm->read_timeout_ms, error);
    if (!my)
        return TXC_RM_LOST;

    txc_rm_conn_t *conn = mem_calloc (1, sizeof *conn);
    MAGIC_SET (conn, MY_CONN_MAGIC);
    conn->rm = rm;
    conn->account = account;
    conn->my = my;
    conn->wire = fcntl (my_info (my).socket, F_DUPFD_CLOEXEC, 0);
    conn->session = mysql_thread_id (my);
    conn->mariadb = strstr (mysql_get_server_info (my), "MariaDB") != NULL;
    conn->cache = my_cache_new (rm->statement_cache);

    uint64_t random = 0;
    if (getrandom (&random, sizeof random, 0) != (ssize_t) sizeof random)
        random = (uint64_t) (uintptr_t) conn; /* unlikely to collide with a user's savepoint */
    snprintf (conn->guard, sizeof conn->guard, "txc_%016" PRIx64, random);

    if (conn->wire < 0)
        my_fail (error, TXC_RM_LOST, TXC_EIO, "too many open files: raise the limit of open files");
    if (conn->wire < 0 || !s_greet_in_time (conn, error)) {
        if (error->code == TXC_ERM)
            error->code = TXC_ERMFAIL;
        my_disconnect (&conn);
        return TXC_RM_LOST;
    }

    s_conn_add (conn);
    *conn_p = conn;
    return TXC_RM_OK;
}

void my_disconnect (txc_rm_conn_t **conn_p)
{
    txc_rm_conn_t *conn = *conn_p;
    if (!conn)
        return;
    MAGIC_CHECK (conn, MY_CONN_MAGIC);

    my_thread_begin();
    my_cache_destroy (&conn->cache);
    free (conn->live.below.bytes);
    free (conn->neighbours.bytes);
    s_conn_remove (conn);
    mysql_close (conn->my);
    if (conn->wire >= 0)
        close (conn->wire);

    MAGIC_CLEAR (conn, MY_CONN_MAGIC);
    free (conn);
    *conn_p = NULL;
}

/* --- ping, cancel, cut off ------------------------------------------------------------------------- */

txc_rm_status_t my_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    my_thread_begin();
    if (conn->lost)
        return my_fail_lost (error);

    my_deadline_t deadline;
    if (!my_deadline_begin (&deadline, conn, error))
        return TXC_RM_LOST;
    my_session_renew (conn);
    txc_rm_status_t status = my_test_lock (conn, lock, error);
    return my_deadline_end (&deadline, error) ? status : TXC_RM_LOST;
}

/* While a session runs a stored program with SQL SECURITY DEFINER, such as the marker's procedure, the server
 * counts it as a session of the definer.  Its own account can then neither see nor kill it.  So cancel and
 * cut_off also try the recovery account, which may have the privileges. */

/* Tries to cancel the connection's statement.  Returns false if another account should try, because this one
 * may not cancel it, or may not log in: a client can change the password of its account. */
static bool s_kill_query (const txc_rm_conn_t *conn, txc_rm_account_t account)
{
    txc_rm_error_t error;
    MYSQL *my = s_dial (conn->rm, account, conn->rm->connect_timeout_ms, &error);
    if (!my)
        /* If this account was refused, the recovery account may do better.  After any other failure, the
         * statement runs on until its own time-out. */
        return error.code != TXC_ECONFIG;

    uint64_t run; /* after a restart or a failover, the session's id can belong to another client */
    if (s_number (my, s_server_run_sql (conn->mariadb), &run) && run == conn->server_run) {
        char sql[64];
        int size = snprintf (sql, sizeof sql, "KILL QUERY %lu", conn->session);
        mysql_real_query (my, sql, (unsigned long) size);
    }

    bool denied = mysql_errno (my) == MY_KILL_DENIED;
    mysql_close (my);
    return !denied;
}

/* If neither account may cancel the statement, the operation ends as lost. */
void my_cancel (txc_rm_conn_t *conn)
{
    conn->n_cancels_begun++;
    if (!s_kill_query (conn, conn->account) && !s_kill_query (conn, TXC_RM_RECOVERY))
        shutdown (conn->wire, SHUT_RDWR);
    conn->n_cancels_ended++;
}

/* This query counts 0 if the session is gone or idle.  A session that has been idle for at most two seconds
 * still counts as working, because its answer may be on the way.  After a KILL QUERY, MariaDB lists an idle
 * session as "Killed". */
#define S_WORKS                                                                                              \
    "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lu AND NOT (TIME > 2 AND (COMMAND = "   \
    "'Sleep' OR (COMMAND = 'Killed' AND INFO IS NULL AND IFNULL(LENGTH(STATE), 0) = 0)))"

typedef enum s_activity { S_WORKING, S_NOT_WORKING, S_NO_ANSWER } s_activity_t;

/* Asks the server, on a temporary connection of `account`, whether conn's session is running a statement. */
static s_activity_t s_query_activity (const txc_rm_conn_t *conn, txc_rm_account_t account)
{
    txc_rm_error_t error;
    MYSQL *my = s_dial (conn->rm, account, conn->rm->connect_timeout_ms, &error);
    if (!my)
        return S_NO_ANSWER;

    uint64_t run, works;
    char sql[sizeof S_WORKS + 24];
    snprintf (sql, sizeof sql, S_WORKS, conn->session);
    bool has_answer = s_number (my, s_server_run_sql (conn->mariadb), &run) && s_number (my, sql, &works);
    mysql_close (my);

    if (!has_answer)
        return S_NO_ANSWER;
    return run == conn->server_run && works > 0 ? S_WORKING : S_NOT_WORKING;
}

static bool s_must_cut_off (const txc_rm_conn_t *conn, txc_rm_cut_t when)
{
    if (when == TXC_RM_CUT_ALWAYS)
        return true;

    s_activity_t activity = s_query_activity (conn, conn->account);
    if (activity == S_NOT_WORKING && conn->account != TXC_RM_RECOVERY)
        activity = s_query_activity (conn, TXC_RM_RECOVERY);

    /* If the server cannot be asked, TXC_RM_CUT_IF_LOST leaves the connection alone. */
    return activity == S_NOT_WORKING || (activity == S_NO_ANSWER && when == TXC_RM_CUT_UNLESS_WORKING);
}

void my_cut_off (txc_rm_conn_t *conn, txc_rm_cut_t when)
{
    if (s_must_cut_off (conn, when))
        shutdown (conn->wire, SHUT_RDWR);
}

bool my_is_alive (const txc_rm_conn_t *conn)
{
    return !conn->lost;
}

/* MariaDB 10 puts a false version before its own, which only MariaDB's client library removes. */
unsigned long my_server_version (const txc_rm_conn_t *conn)
{
    static const char disguise[] = "5.5.5-";
    const char *text = mysql_get_server_info (conn->my);
    if (conn->mariadb && strncmp (text, disguise, strlen (disguise)) == 0)
        text += strlen (disguise);

    unsigned long major = 0, minor = 0, patch = 0;
    sscanf (text, "%lu.%lu.%lu", &major, &minor, &patch);
    return major * 10000 + minor * 100 + patch;
}
