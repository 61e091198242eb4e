/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mysql.c - the driver with which X/Open TX uses MariaDB and MySQL.
 *
 * tx_open makes a connection for the calling thread, which the program fetches for its own SQL.  Each
 * transaction then enlists this connection, as a program of the C API would.
 */
#include "config.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_xopen_mysql.h>

#include "os/secret.h"
#include "dialect/my_info.h"
#include "dialect/my_library.h"
#include "dialect/my_tls.h"

/* These errors of the client library and of the server mean that the session is gone. */
enum {
    SERVER_GONE = 2006,
    SERVER_LOST = 2013,
    SERVER_LOST_EXTENDED = 2055,
    CONNECTION_KILLED = 1927,
    SERVER_SHUTDOWN = 1053,
    CLIENT_INTERACTION_TIMEOUT = 4031
};

/* The MYSQL struct is embedded here, so that the program's pointer stays valid after a reconnection. */
typedef struct opened {
    MYSQL mysql; /* the program gets a pointer to this handle */
    bool connected;
} opened_t;

/* --- opening ------------------------------------------------------------------------------- */

static void s_options (MYSQL *mysql, const txc_xopen_rm_t *rm)
{
    unsigned seconds = (rm->connect_timeout_ms + 999) / 1000;
    mysql_options (mysql, MYSQL_OPT_CONNECT_TIMEOUT, &seconds);
    mysql_options (mysql, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    if (rm->default_file)
        mysql_options (mysql, MYSQL_READ_DEFAULT_FILE, rm->default_file);
    if (rm->default_file || rm->default_group)
        mysql_options (mysql, MYSQL_READ_DEFAULT_GROUP, rm->default_group ? rm->default_group : "client");
}

/* Applies the settings that every new session needs. */
static bool s_settle (MYSQL *mysql, const txc_xopen_rm_t *rm)
{
    static const char *const levels[] = {NULL, "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"};
    char sql[100];
    char off = 0; /* an automatic reconnection would lose the branch without an error */
    mysql_options (mysql, MYSQL_OPT_RECONNECT, &off);
    if (!(my_info (mysql).status & SERVER_STATUS_AUTOCOMMIT) &&
        mysql_query (mysql, "SET autocommit = 1") != 0)
        return false;
    if (rm->isolation == TXC_ISOLATION_DEFAULT)
        return true;
    snprintf (sql, sizeof sql, "SET SESSION TRANSACTION ISOLATION LEVEL %s", levels[rm->isolation]);
    return mysql_query (mysql, sql) == 0;
}

/* Opens a session on a handle that has none.  After an error, self->connected is false. */
static bool s_connect (opened_t *self, const txc_xopen_rm_t *rm, char *error)
{
    MYSQL *mysql = &self->mysql;
    char password[SECRET_SIZE];
    self->connected = false;
    if (!mysql_init (mysql)) {
        snprintf (error, TXC_TX_ERROR_SIZE, "%s: out of memory", rm->name);
        return false;
    }

    s_options (mysql, rm);
    const char *why = rm->password_file ? secret_read_line (rm->password_file, password) : NULL;
    if (why) {
        snprintf (error, TXC_TX_ERROR_SIZE, "%s: password_file %.100s: %s", rm->name, rm->password_file, why);
        return false;
    }

    my_tls_t tls = {0};
    why = my_tls_demand (&tls, mysql, rm->host, rm->default_file, rm->default_group);
    bool good = !why && mysql_real_connect (mysql, rm->host, rm->user, rm->password_file ? password : NULL,
                                            rm->database, rm->port, rm->socket, CLIENT_MULTI_RESULTS);
    explicit_bzero (password, sizeof password);
    if (good)
        why = my_tls_check (&tls, mysql);
    if (why) { /* the program keeps the handle, and must not be able to use this session */
        snprintf (error, TXC_TX_ERROR_SIZE, "%s: %s", rm->name, why);
        mysql_close (mysql);
        mysql_init (mysql);
        return false;
    }

    self->connected = good && s_settle (mysql, rm);
    if (!good && my_tls_is_missing (&tls, mysql))
        snprintf (error, TXC_TX_ERROR_SIZE,
                  "%s: %.90s; " LINK_REFUSAL
                  ": write ssl-ca into a default_file, or choose plain text with skip-ssl",
                  rm->name, mysql_error (mysql));
    else if (!self->connected)
        snprintf (error, TXC_TX_ERROR_SIZE, "%s: %s%.150s", rm->name,
                  mysql_errno (mysql) == 1045 /* access denied */ ? secret_hint (rm->password_file) : "",
                  mysql_error (mysql));
    return self->connected;
}

static pthread_once_t s_once = PTHREAD_ONCE_INIT;

static void s_init (void)
{
    mysql_library_init (0, NULL, NULL); /* this function is not thread-safe, hence pthread_once */
}

static void s_close (void *conn)
{
    opened_t *self = conn;
    mysql_close (&self->mysql);
    free (self);
}

static void *s_open (const txc_xopen_rm_t *rm, char *error)
{
    if (!my_library_matches()) {
        snprintf (error, TXC_TX_ERROR_SIZE, "%s: " MY_LIBRARY_MISMATCH, rm->name);
        return NULL;
    }

    pthread_once (&s_once, s_init);
    opened_t *self = calloc (1, sizeof *self);
    if (!self) {
        snprintf (error, TXC_TX_ERROR_SIZE, "%s: out of memory", rm->name);
        return NULL;
    }
    if (s_connect (self, rm, error))
        return self;
    s_close (self);
    return NULL;
}

static int s_reopen (void *conn, const txc_xopen_rm_t *rm, char *error)
{
    opened_t *self = conn;
    mysql_close (&self->mysql);
    return s_connect (self, rm, error) ? TXC_OK : TXC_ERMFAIL;
}

/* Frees the connection in a forked child.  mysql_close would end the parent's session, so the socket is first
 * replaced with /dev/null. */
static void s_abandon (void *conn)
{
    opened_t *self = conn;
    int socket = self->connected ? my_info (&self->mysql).socket : -1;
    int nobody = open ("/dev/null", O_RDWR | O_CLOEXEC);
    if (socket >= 0 && (nobody < 0 || dup2 (nobody, socket) < 0))
        close (socket);
    if (nobody >= 0)
        close (nobody);
    s_close (self);
}

/* --- the state of a session ------------------------------------------------------------------ */

static int s_lost (void *conn)
{
    opened_t *self = conn;
    switch (self->connected ? mysql_errno (&self->mysql) : SERVER_GONE) {
    case SERVER_GONE:
    case SERVER_LOST:
    case SERVER_LOST_EXTENDED:
    case CONNECTION_KILLED:
    case SERVER_SHUTDOWN:
    case CLIENT_INTERACTION_TIMEOUT:
        return 1;
    default:
        return 0;
    }
}

static const char *s_outside (void *conn)
{
    MYSQL *mysql = &((opened_t *) conn)->mysql;
    if (my_has_unread_rows (mysql))
        return "the results of a statement were not read on its connection";
    if (my_info (mysql).status & SERVER_STATUS_IN_TRANS)
        return "another transaction is open on its connection";
    if (!(my_info (mysql).status & SERVER_STATUS_AUTOCOMMIT))
        return "autocommit is off on its connection, so every statement begins another transaction";
    return NULL;
}

/* Most errors undo only their statement, but a deadlock undoes the whole branch. */
static int s_spoiled (void *conn)
{
    enum { DEADLOCK = 1213 };
    return mysql_errno (&((opened_t *) conn)->mysql) == DEADLOCK || s_lost (conn);
}

static int s_enlist (txc_tx_t *tx, const char *rm, void *conn)
{
    return txc_tx_enlist_mysql (tx, rm, &((opened_t *) conn)->mysql);
}

MYSQL *txc_xopen_mysql (const char *rm)
{
    static const txc_xopen_driver_t driver = {.kind = "mysql",
                                              .open = s_open,
                                              .lost = s_lost,
                                              .reopen = s_reopen,
                                              .outside = s_outside,
                                              .spoiled = s_spoiled,
                                              .enlist = s_enlist,
                                              .close = s_close,
                                              .abandon = s_abandon};
    opened_t *self = txc_xopen_connection (rm, &driver);
    return self ? &self->mysql : NULL;
}
