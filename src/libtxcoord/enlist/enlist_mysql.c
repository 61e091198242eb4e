/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_mysql.c - txc_tx_enlist_mysql: the binding for a program's connection of MariaDB's or MySQL's C
 * library.
 *
 * script_my.c chooses the statements that begin, prepare and end the branch.  This file only runs each of
 * these steps on the connection, and passes the server's reply back.
 */
#include "config.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_mysql.h>

#include "base/cut.h"
#include "dialect/my_info.h"
#include "dialect/my_library.h"
#include "os/guest.h"

#define PROBE "txcoord_probe"

typedef struct connection {
    MYSQL *conn;
    bool reconnects; /* the application has set MYSQL_OPT_RECONNECT */
    enum {
        IN_STEP,    /* the next answer is that to the library's statement */
        PROBING,    /* the probe is sent, and its answer is not read yet */
        OUT_OF_STEP /* another answer has come in place of the probe's */
    } state;
} connection_t;

static void s_error (MYSQL *conn, txc_sql_reply_t *reply)
{
    reply->native = (int) mysql_errno (conn);
    snprintf (reply->sqlstate, sizeof reply->sqlstate, "%s", mysql_sqlstate (conn));
    cut_format (reply->text, sizeof reply->text, "%s", mysql_error (conn));
}

static void s_row (MYSQL_RES *result, txc_sql_reply_t *reply)
{
    MYSQL_ROW row = mysql_fetch_row (result);
    unsigned n = row ? mysql_num_fields (result) : 0;
    reply->n_values = n < TXC_SQL_VALUES ? (int) n : TXC_SQL_VALUES;
    for (int i = 0; i < reply->n_values; i++)
        snprintf (reply->values[i], sizeof reply->values[i], "%s", row[i] ? row[i] : "");
}

static int s_socket (void *arg)
{
    const connection_t *self = arg;
    return my_info (self->conn).socket;
}

/* True if the server has sent something, or the connection is lost. */
static bool s_is_readable (MYSQL *conn)
{
    struct pollfd item = {.fd = my_info (conn).socket, .events = POLLIN};
    return item.fd < 0 || poll (&item, 1, 0) > 0;
}

/*
 * A new session would be outside of the branch, and would commit each statement by itself.  So a connection
 * with MYSQL_OPT_RECONNECT has that option off while the application works in the branch, and while the
 * library sends a statement.
 *
 * The option comes back after each statement, and not at the release: after an unknown outcome, the
 * application may close the connection before it destroys the transaction.
 */
static void s_set_reconnect (const connection_t *self, bool reconnect)
{
    if (self->reconnects)
        (void) mysql_options (self->conn, MYSQL_OPT_RECONNECT, &reconnect);
}

static void s_forbid_reconnect (void *arg)
{
    s_set_reconnect (arg, false);
}

/* A failure shows again when the answer is read. */
static void s_send_query (const connection_t *self, const char *sql)
{
    s_set_reconnect (self, false);
    (void) mysql_send_query (self->conn, sql, (unsigned long) strlen (sql));
    s_set_reconnect (self, true);
}

/*
 * The application may have sent a statement without reading its answer.  Each answer would then be taken for
 * that to the next statement, so a failed prepare could look like a successful one.
 *
 * The client library does not tell this.  But its number of affected rows is -1 from the sending of a
 * statement until its answer is read.  A few harmless calls also leave this number, so a probe must decide.
 */
static bool s_may_be_out_of_step (MYSQL *conn)
{
    return (mysql_errno (conn) == 0 && mysql_affected_rows (conn) == (my_ulonglong) -1) ||
           s_is_readable (conn);
}

/* Reads the next answer.  Returns true if it is that to the probe. */
static bool s_read_probe (MYSQL *conn)
{
    if (mysql_read_query_result (conn) != 0 || mysql_field_count (conn) != 1)
        return false;
    MYSQL_RES *result = mysql_store_result (conn);
    bool is_probe = result && strcmp (mysql_fetch_field (result)->name, PROBE) == 0;
    mysql_free_result (result);
    return is_probe;
}

static int s_send (void *arg, const char *sql)
{
    connection_t *self = arg;
    if (self->state == IN_STEP && s_may_be_out_of_step (self->conn)) {
        s_send_query (self, "SELECT 1 AS " PROBE);
        if (mysql_errno (self->conn) != 0)
            return 0;
        self->state = PROBING;
    }

    if (self->state == PROBING) {
        if (!s_is_readable (self->conn))
            return POLLIN;
        self->state = s_read_probe (self->conn) ? IN_STEP : OUT_OF_STEP;
    }

    if (self->state == IN_STEP)
        s_send_query (self, sql);
    return 0;
}

/* The non-blocking calls of MariaDB's library need an option that cannot be taken back.  So this function
 * only waits for the first byte: the server writes each of these short replies at once. */
static int s_receive (void *arg, txc_sql_reply_t *reply)
{
    const connection_t *self = arg;
    MYSQL *conn = self->conn;
    if (self->state == OUT_OF_STEP) { /* The reply stays `lost`, so the connection is shut down. */
        if (mysql_errno (conn) != 0)
            s_error (conn, reply);
        else
            cut_format (reply->text, sizeof reply->text,
                        "the application has not read the answer to its last statement");
        return 0;
    }
    if (mysql_errno (conn) == 0 && !s_is_readable (conn))
        return POLLIN;

    reply->lost = 0;
    if (mysql_errno (conn) != 0 || mysql_read_query_result (conn) != 0) {
        s_error (conn, reply);
        return 0;
    }

    MYSQL_RES *result = mysql_store_result (conn);
    if (result) {
        s_row (result, reply);
        mysql_free_result (result);
    } else if (mysql_errno (conn) != 0)
        s_error (conn, reply);
    return 0;
}

static void s_last_error (void *arg, txc_sql_reply_t *reply)
{
    const connection_t *self = arg;
    if (mysql_errno (self->conn) != 0)
        s_error (self->conn, reply);
}

/* An idle connection is readable only if its session has ended.  With MYSQL_OPT_RECONNECT, the ping then
 * renews it.  A failure is ignored, because it shows again at XA START. There is no ping inside the
 * application's own transaction, whose loss a new session would hide. */
static void s_renew (MYSQL *conn)
{
    int guest_state = guest_enter();
    if (!(my_info (conn).status & SERVER_STATUS_IN_TRANS) && s_is_readable (conn))
        (void) mysql_ping (conn);
    guest_leave (guest_state);
}

static bool s_library_matches;

static void s_check_library (void)
{
    s_library_matches = my_library_matches();
}

int txc_tx_enlist_mysql (txc_tx_t *tx, const char *rm, MYSQL *conn)
{
    static const txc_enlist_driver_t driver = {.dialect = TXC_DIALECT_MARIADB,
                                               .send = s_send,
                                               .receive = s_receive,
                                               .socket = s_socket,
                                               .begun = s_forbid_reconnect,
                                               .release = free,
                                               .last_error = s_last_error};
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, s_check_library);
    if (!s_library_matches)
        return txc_tx_enlist_refuse (tx, TXC_ECONFIG, MY_LIBRARY_MISMATCH);

    connection_t *self = conn ? calloc (1, sizeof *self) : NULL;
    if (!self)
        return txc_tx_enlist_cb (tx, rm, NULL, NULL);

    self->conn = conn;
    if (mysql_get_option (conn, MYSQL_OPT_RECONNECT, &self->reconnects) == 0 && self->reconnects)
        s_renew (conn);
    return txc_tx_enlist_cb (tx, rm, &driver, self);
}
