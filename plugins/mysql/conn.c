/*
 * conn.c - connections: connect, ping, cancel, cut off, the session's state.
 */
#include "config.h"

#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "shared/password.h"

#include "my.h"
#ifdef MARIADB_PACKAGE_VERSION
#include <ma_pvio.h>
#endif

enum { S_PASSWORD_MAX = 256, S_ENDS_MAX = 2, S_TRUSTED_MAX = 64 };

/* --- threads ------------------------------------------------------------------------- */

/* The library keeps memory for each thread that used it; it is given back when the thread ends. */
static pthread_once_t s_key_once = PTHREAD_ONCE_INIT;
static pthread_key_t s_key;

static void s_thread_end (void *used)
{
    (void) used;
    mysql_thread_end();
}

static void s_key_new (void)
{
    int rc = pthread_key_create (&s_key, s_thread_end);
    ASSERT (rc == 0);
}

void my_thread_begin (void)
{
    pthread_once (&s_key_once, s_key_new);
    if (!pthread_getspecific (s_key)) {
        mysql_thread_init();
        pthread_setspecific (s_key, &s_key);
    }
}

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

static void s_session_add (txc_rm_t *rm, unsigned long session)
{
    s_lock (rm);
    if (rm->n_sessions == rm->max_sessions) {
        rm->max_sessions = rm->max_sessions ? 2 * rm->max_sessions : 16;
        rm->sessions = mem_realloc (rm->sessions, rm->max_sessions * sizeof *rm->sessions);
    }
    rm->sessions[rm->n_sessions++] = session;
    s_unlock (rm);
}

static void s_session_remove (txc_rm_t *rm, unsigned long session)
{
    s_lock (rm);
    size_t i = 0;
    while (i < rm->n_sessions && rm->sessions[i] != session)
        i++;
    ASSERT (i < rm->n_sessions);
    rm->sessions[i] = rm->sessions[--rm->n_sessions];
    s_unlock (rm);
}

/* The resource managers of this process. */
static pthread_mutex_t s_rms_lock = PTHREAD_MUTEX_INITIALIZER;
static txc_rm_t *s_rms;

void my_rm_add (txc_rm_t *rm)
{
    pthread_mutex_lock (&s_rms_lock);
    rm->next = s_rms;
    s_rms = rm;
    pthread_mutex_unlock (&s_rms_lock);
}

void my_rm_remove (const txc_rm_t *rm)
{
    pthread_mutex_lock (&s_rms_lock);
    txc_rm_t **at = &s_rms;
    while (*at != rm)
        at = &(*at)->next;
    *at = rm->next;
    pthread_mutex_unlock (&s_rms_lock);
}

static bool s_is_same (const char *one, const char *other)
{
    return strcmp (one ? one : "", other ? other : "") == 0;
}

/* Another resource manager of this agent, at the same server: often with the same account.  One that is
 * reached in another way is not recognized; its sessions are ended, and it connects again. */
static bool s_is_beside (const txc_rm_t *rm, const txc_rm_t *other)
{
    return strcmp (rm->name, other->name) != 0 && s_is_same (rm->host, other->host) &&
           rm->port == other->port && s_is_same (rm->socket, other->socket) &&
           s_is_same (rm->default_file, other->default_file) &&
           s_is_same (rm->default_group, other->default_group);
}

unsigned long *my_sessions (const txc_rm_t *self, size_t *n)
{
    unsigned long *all = NULL;
    *n = 0;
    pthread_mutex_lock (&s_rms_lock);
    for (txc_rm_t *rm = s_rms; rm; rm = rm->next) {
        if (rm != self && !s_is_beside (self, rm))
            continue;
        s_lock (rm);
        all = mem_realloc (all, (*n + rm->n_sessions + 1) * sizeof *all);
        if (rm->n_sessions)
            memcpy (all + *n, rm->sessions, rm->n_sessions * sizeof *all);
        *n += rm->n_sessions;
        s_unlock (rm);
    }
    pthread_mutex_unlock (&s_rms_lock);
    return all;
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

/* Until a session is ready, and for all that is asked about another one, its server answers at once or never.
 * The statements of branches may wait for locks.  MySQL's own client library takes one time-out only. */
#ifdef MARIADB_PACKAGE_VERSION
static uint32_t s_first_timeout_ms (const txc_rm_t *rm)
{
    return rm->connect_timeout_ms;
}

static void s_let_wait (MYSQL *my, uint32_t timeout_ms)
{
    MARIADB_PVIO *pvio = my->net.pvio;
    int seconds = (int) ((timeout_ms + 999) / 1000);
    if (!pvio) /* the connection is lost */
        return;
    pvio->methods->set_timeout (pvio, PVIO_READ_TIMEOUT, seconds);
    pvio->methods->set_timeout (pvio, PVIO_WRITE_TIMEOUT, seconds);
}
#else
static uint32_t s_first_timeout_ms (const txc_rm_t *rm)
{
    return rm->read_timeout_ms;
}

static void s_let_wait (MYSQL *my, uint32_t timeout_ms)
{
    (void) my;
    (void) timeout_ms;
}
#endif

static void s_options (const txc_rm_t *rm, MYSQL *my)
{
    unsigned int connect_s = (rm->connect_timeout_ms + 999) / 1000,
                 read_s = (s_first_timeout_ms (rm) + 999) / 1000;
    unsigned int off = 0;
    mysql_options (my, MYSQL_OPT_CONNECT_TIMEOUT, &connect_s);
    mysql_options (my, MYSQL_OPT_READ_TIMEOUT, &read_s);
    mysql_options (my, MYSQL_OPT_WRITE_TIMEOUT, &read_s);
    mysql_options (my, MYSQL_OPT_LOCAL_INFILE, &off);
    mysql_options (my, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    if (rm->default_file)
        mysql_options (my, MYSQL_READ_DEFAULT_FILE, rm->default_file);
    if (rm->default_file || rm->default_group)
        mysql_options (my, MYSQL_READ_DEFAULT_GROUP, rm->default_group ? rm->default_group : "client");
    if (rm->ssl_ca || rm->ssl_cert) {
        mysql_ssl_set (my, rm->ssl_key, rm->ssl_cert, rm->ssl_ca, NULL, NULL);
#ifdef MARIADB_PACKAGE_VERSION
        my_bool_t enforce = 1, verify = rm->ssl_verify;
        mysql_options (my, MYSQL_OPT_SSL_ENFORCE, &enforce);
        mysql_options (my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
#else
        unsigned int mode = rm->ssl_verify ? SSL_MODE_VERIFY_IDENTITY : SSL_MODE_REQUIRED;
        mysql_options (my, MYSQL_OPT_SSL_MODE, &mode);
#endif
    }
    mysql_set_local_infile_handler (my, s_infile_init, s_infile_read, s_infile_end, s_infile_error, NULL);
}

static int s_socket (MYSQL *my)
{
#ifdef MARIADB_PACKAGE_VERSION
    return (int) mysql_get_socket (my);
#else
    return my->net.vio ? (int) my->net.fd : -1;
#endif
}

/* A machine that vanished is noticed within two minutes, however long a statement may take. */
static void s_keepalive (MYSQL *my)
{
    int fd = s_socket (my), domain = 0, on = 1, idle_s = 60, interval_s = 15, probes = 4;
    socklen_t size = sizeof domain;
    if (fd < 0 || getsockopt (fd, SOL_SOCKET, SO_DOMAIN, &domain, &size) != 0 ||
        (domain != AF_INET && domain != AF_INET6))
        return;
    setsockopt (fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
    /* While something sent is not acknowledged there are no probes. */
    unsigned int unacknowledged_ms = 120000;
    setsockopt (fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unacknowledged_ms, sizeof unacknowledged_ms);
}

/* What an option file must not bring about.  A client library that connects anew by itself runs the next
 * statement outside of its branch, where it commits; and one that counts the rows found tells nothing of what
 * was changed. */
static bool s_unlearn (const txc_rm_t *rm, MYSQL *my, txc_rm_error_t *error)
{
    my_bool_t off = 0;
    mysql_options (my, MYSQL_OPT_RECONNECT, &off);
    if (!(my->client_flag & CLIENT_FOUND_ROWS))
        return true;
    my_fail (error, TXC_RM_LOST, TXC_ECONFIG,
             "the option file %.120s sets return-found-rows: remove this option, or choose another "
             "default_group",
             rm->default_file ? rm->default_file : "");
    return false;
}

/* A session, noted as this process's; NULL with error. */
static MYSQL *s_dial (txc_rm_t *rm, txc_rm_error_t *error)
{
    my_thread_begin();
    char password[S_PASSWORD_MAX];
    const char *why = rm->password_file ? password_read (rm->password_file, password, sizeof password) : NULL;
    if (why) {
        my_fail (error, TXC_RM_LOST, TXC_ECONFIG, "password_file %.120s: %s", rm->password_file, why);
        return NULL;
    }
    MYSQL *my = mysql_init (NULL);
    if (!my) {
        my_fail (error, TXC_RM_LOST, TXC_ENOMEM, "out of memory");
        return NULL;
    }
    s_options (rm, my);
    MYSQL *good = mysql_real_connect (my, rm->host, rm->user, rm->password_file ? password : NULL,
                                      rm->database, rm->port, rm->socket, CLIENT_MULTI_RESULTS);
    explicit_bzero (password, sizeof password);
    if (!good) {
        my_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "cannot connect: %s", mysql_error (my));
        error->native = (int) mysql_errno (my);
        copy_text (error->sqlstate, sizeof error->sqlstate, mysql_sqlstate (my));
        mysql_close (my);
        return NULL;
    }
    if (!s_unlearn (rm, my, error)) {
        mysql_close (my);
        return NULL;
    }
    s_session_add (rm, mysql_thread_id (my));
    s_keepalive (my);
    return my;
}

static void s_hang_up (txc_rm_t *rm, MYSQL *my, unsigned long session)
{
    s_session_remove (rm, session);
    mysql_close (my);
}

/* --- the session's state -------------------------------------------------------------------- */

/* What every branch expects of its session.  The server's own idle time-outs would end a branch that waits
 * for its coordinator.  Without max_delayed_threads an INSERT DELAYED is an ordinary one; else another thread
 * would write what no rollback takes back. */
static int s_session_begin (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    const char *sqls[] = {"SET NAMES utf8mb4",
                          conn->mariadb
                              ? "SET SESSION autocommit=1, completion_type=0, wait_timeout=31536000, "
                                "session_track_transaction_info='STATE', session_track_state_change=1, "
                                "session_track_system_variables='last_gtid', max_delayed_threads=0, "
                                "idle_transaction_timeout=0, "
                                "idle_readonly_transaction_timeout=0, idle_write_transaction_timeout=0"
                              : "SET SESSION autocommit=1, completion_type=0, wait_timeout=31536000, "
                                "session_track_transaction_info='STATE', session_track_state_change=1"};
    int rcs[2];
    conn->autocommit = true;
    conn->lock_timeout_s = MY_LOCK_TIMEOUT_UNSET;
    if (my_batch (conn, 2, sqls, rcs, error) != 0)
        return MY_LOST;
    conn->reports = true;
    conn->used = conn->dirty = false;
    return rcs[0] ? rcs[0] : rcs[1];
}

int my_session_set (txc_rm_conn_t *conn, bool autocommit, uint32_t lock_timeout_s, txc_rm_error_t *error)
{
    ASSERT (conn->phase == MY_IDLE || conn->phase == MY_STARTED);
    if (conn->autocommit == autocommit && conn->lock_timeout_s == lock_timeout_s)
        return 0;
    /* SET autocommit=1 would commit a transaction that was left open: there is none, and here it could not
     * matter. */
    if (conn->my->server_status & SERVER_STATUS_IN_TRANS) {
        int rc = my_run (conn, error, "ROLLBACK");
        if (rc != 0)
            return rc;
    }
    char timeout[16] = "DEFAULT";
    if (lock_timeout_s != MY_LOCK_TIMEOUT_UNSET)
        snprintf (timeout, sizeof timeout, "%" PRIu32, lock_timeout_s);
    bool dirty = conn->dirty;
    int rc =
        my_run (conn, error, "SET SESSION autocommit=%d, innodb_lock_wait_timeout=%s, lock_wait_timeout=%s",
                autocommit, timeout, timeout);
    conn->dirty = dirty; /* that was our own change */
    if (rc == 0) {
        conn->autocommit = autocommit;
        conn->lock_timeout_s = lock_timeout_s;
    }
    return rc;
}

/* Functions, triggers and procedures may change a session as no statement's text tells.  The server reports
 * changes of variables, temporary tables, prepared statements and the role.  Of locks (GET_LOCK),
 * LAST_INSERT_ID and user variables it reports nothing: this takes the first two away, and it fails (EXP is
 * out of range) if there were locks, if there are user variables, or if the reports were turned off. */
#define S_CLEAN   "SELECT LAST_INSERT_ID(0), EXP(1000 * (RELEASE_ALL_LOCKS() + COUNT(*)"
#define S_REPORTS " + 1 - @@session_track_state_change"
#define S_MARIADB ")) FROM information_schema.USER_VARIABLES"
#define S_MYSQL                                                                                              \
    " + 1 - @@performance_schema)) FROM performance_schema.user_variables_by_thread WHERE THREAD_ID = "      \
    "PS_CURRENT_THREAD_ID()"

static const char *s_clean (const txc_rm_conn_t *conn)
{
    if (conn->mariadb)
        return conn->reports ? S_CLEAN S_REPORTS S_MARIADB : S_CLEAN S_MARIADB;
    return conn->reports ? S_CLEAN S_REPORTS S_MYSQL : S_CLEAN S_MYSQL;
}

/* That costs as much as a statement of the branch's.  So it is left out behind texts that left nothing when
 * they last ran in this session, but for every so many branches: what they call may have changed. */
static bool s_is_doubtful (txc_rm_conn_t *conn)
{
    if (conn->doubtful || conn->unreported || ++conn->trusted == S_TRUSTED_MAX) {
        conn->trusted = 0;
        return true;
    }
    return false;
}

void my_session_note (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, my_kind_t kind)
{
    uint64_t text = digest64 (0, statement->sql, statement->size);
    bool sets = kind == MY_CALLS || memchr (statement->sql, '@', statement->size) != NULL;
    if (!sets && conn->harmless[text % MY_TEXTS_MAX] == text)
        return;
    conn->doubtful = true;
    if (!sets && conn->n_texts < MY_NEW_TEXTS_MAX)
        conn->texts[conn->n_texts++] = text;
}

/* A branch has ended. */
static void s_left (txc_rm_conn_t *conn, bool asked)
{
    conn->used = false;
    conn->left = true;
    conn->asked = asked;
}

/* Reads what s_clean answered. */
static void s_read_clean (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    conn->asked = false;
    conn->dirty |= my_read (conn, "", &error) != 0;
    for (uint32_t i = 0; !conn->dirty && i < conn->n_texts; i++)
        conn->harmless[conn->texts[i] % MY_TEXTS_MAX] = conn->texts[i];
}

int my_session_end (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs, txc_rm_error_t *error)
{
    const char *all[S_ENDS_MAX + 1];
    ASSERT (n > 0 && n <= S_ENDS_MAX);
    memcpy (all, sqls, (size_t) n * sizeof *all);
    all[n] = s_clean (conn);
    bool asked = MY_PIPELINE && s_is_doubtful (conn);
    if (my_batch_ahead (conn, n, asked, all, rcs, error) != 0)
        return MY_LOST;
    if (rcs[n - 1] == 0)
        s_left (conn, asked);
    else if (asked) { /* it was refused as well: the branch is there still */
        bool dirty = conn->dirty;
        s_read_clean (conn);
        conn->dirty = dirty;
    }
    return conn->lost ? MY_LOST : 0;
}

void my_session_over (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    const char *sql = s_clean (conn);
    if (conn->used && !conn->lost)
        s_left (conn, MY_PIPELINE && my_send (conn, sql, strlen (sql), &error) == 0);
}

void my_session_renew (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    if (!conn->left || conn->lost)
        return;
    conn->left = false;
    if (conn->asked)
        s_read_clean (conn);
    conn->n_texts = 0;
    conn->doubtful = false;
    if ((!conn->dirty && MY_PIPELINE) || conn->lost)
        return;
    my_cache_clear (conn->cache); /* the reset drops them at the server */
    /* Behind the reset character_set_database is the server's, not that of the database. */
    char *database = conn->my->db ? mem_strdup (conn->my->db) : NULL;
    if (mysql_reset_connection (conn->my) != 0 || (database && mysql_select_db (conn->my, database) != 0) ||
        s_session_begin (conn, &error) != 0)
        conn->lost = true; /* nothing is lost but the session itself */
    free (database);
}

/* --- connect, disconnect ------------------------------------------------------------------------ */

/* The second in which the server was started: its clock less its uptime, both read at the same instant by the
 * statement, so that setting the clock changes nothing.  Within this second the statement waits for the next
 * one: who has heard of this run then knows that any later run starts in another second. */
#define S_SERVER_START "SELECT UNIX_TIMESTAMP() - VARIABLE_VALUE + 0 * SLEEP(VARIABLE_VALUE = 0) FROM "

static const char *s_server_start_sql (bool mariadb)
{
    return mariadb ? S_SERVER_START "information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'UPTIME'"
                   : S_SERVER_START "performance_schema.global_status WHERE VARIABLE_NAME = 'Uptime'";
}

static int s_server_start (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char text[32];
    int rc = my_value (conn, s_server_start_sql (conn->mariadb), text, sizeof text, error);
    conn->server_start = strtoull (text, NULL, 10);
    return rc;
}

/* The number that a query on a session of nobody's gives.  False: the server does not tell. */
static bool s_number (MYSQL *my, const char *sql, uint64_t *number)
{
    MYSQL_RES *rows =
        mysql_real_query (my, sql, (unsigned long) strlen (sql)) == 0 ? mysql_store_result (my) : NULL;
    MYSQL_ROW row = rows ? mysql_fetch_row (rows) : NULL;
    bool told = row && row[0];
    if (told)
        *number = strtoull (row[0], NULL, 10);
    if (rows)
        mysql_free_result (rows);
    return told;
}

static int s_greet (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    /* The option file may have turned them on. */
    if (mysql_set_server_option (conn->my, MYSQL_OPTION_MULTI_STATEMENTS_OFF) != 0)
        return my_error (conn, "multi-statements off", error);
    int rc = s_session_begin (conn, error);
    return rc ? rc : s_server_start (conn, error);
}

txc_rm_status_t my_connect (txc_rm_t *rm, txc_rm_conn_t **conn_p, txc_rm_error_t *error)
{
    MAGIC_CHECK (rm, MY_RM_MAGIC);
    *conn_p = NULL;
    MYSQL *my = s_dial (rm, error);
    if (!my)
        return TXC_RM_LOST;
    txc_rm_conn_t *conn = mem_calloc (1, sizeof *conn);
    MAGIC_SET (conn, MY_CONN_MAGIC);
    conn->rm = rm;
    conn->my = my;
    conn->wire = fcntl (s_socket (my), F_DUPFD_CLOEXEC, 0);
    conn->session = mysql_thread_id (my);
    conn->mariadb = strstr (mysql_get_server_info (my), "MariaDB") != NULL;
    conn->cache = my_cache_new (rm->statement_cache);
    uint64_t random = 0;
    if (getrandom (&random, sizeof random, 0) != (ssize_t) sizeof random)
        random = (uint64_t) (uintptr_t) conn; /* no user would guess it by accident either */
    snprintf (conn->guard, sizeof conn->guard, "txc_%016" PRIx64, random);
    if (conn->wire < 0)
        my_fail (error, TXC_RM_LOST, TXC_EIO, "too many open files: raise the limit of open files");
    if (conn->wire < 0 || s_greet (conn, error) != 0) {
        my_disconnect (&conn);
        return TXC_RM_LOST;
    }
    s_let_wait (my, rm->read_timeout_ms);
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
    s_hang_up (conn->rm, conn->my, conn->session);
    if (conn->wire >= 0)
        close (conn->wire);
    my_lock_gone (conn);
    MAGIC_CLEAR (conn, MY_CONN_MAGIC);
    free (conn);
    *conn_p = NULL;
}

/* --- the rest -------------------------------------------------------------------------------------- */

txc_rm_status_t my_ping (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    my_thread_begin();
    if (conn->lost)
        return my_fail_lost (error);
    my_session_renew (conn);
    s_let_wait (conn->my, conn->rm->connect_timeout_ms);
    /* Whoever waits for the lock looks at the number of the last statement, and a ping is none. */
    bool alive = conn->holds_lock ? my_run (conn, error, "DO 0") == 0 : mysql_ping (conn->my) == 0;
    s_let_wait (conn->my, conn->rm->read_timeout_ms);
    if (alive)
        return TXC_RM_OK;
    if (!conn->lost)
        my_error (conn, "ping", error);
    conn->lost = true;
    return TXC_RM_LOST;
}

void my_cancel (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    MYSQL *my = s_dial (conn->rm, &error);
    if (!my)
        return; /* the statement runs on until its own time-out */
    unsigned long session = mysql_thread_id (my);
    uint64_t start; /* of the server: in another run conn's number is somebody else's */
    if (s_number (my, s_server_start_sql (conn->mariadb), &start) && start == conn->server_start) {
        char sql[64];
        int size = snprintf (sql, sizeof sql, "KILL QUERY %lu", conn->session);
        mysql_real_query (my, sql, (unsigned long) size);
    }
    s_hang_up (conn->rm, my, session);
}

/* The descriptor stays, since cut_off may be using it, but leads nowhere. */
void my_let_go (txc_rm_conn_t *conn)
{
    int nowhere = conn->wire >= 0 && s_socket (conn->my) < 0 ? open ("/dev/null", O_RDONLY | O_CLOEXEC) : -1;
    if (nowhere < 0)
        return;
    dup3 (nowhere, conn->wire, O_CLOEXEC);
    close (nowhere);
}

/* Its server waits for the next statement, or has no such session.  Who has answered only just now may still
 * be heard.
 */
#define S_WORKS                                                                                              \
    "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lu AND NOT (COMMAND = 'Sleep' AND "     \
    "TIME > 2)"

void my_cut_off (txc_rm_conn_t *conn, int anyway)
{
    txc_rm_error_t error;
    MYSQL *my = s_dial (conn->rm, &error);
    unsigned long session = my ? mysql_thread_id (my) : 0;
    uint64_t start, works;
    char sql[sizeof S_WORKS + 24];
    snprintf (sql, sizeof sql, S_WORKS, conn->session);
    bool told = my && s_number (my, s_server_start_sql (conn->mariadb), &start) && s_number (my, sql, &works);
    if (told ? start != conn->server_start || works == 0 : anyway)
        shutdown (conn->wire, SHUT_RDWR);
    if (my)
        s_hang_up (conn->rm, my, session);
}

int my_is_alive (const txc_rm_conn_t *conn)
{
    return !conn->lost;
}
