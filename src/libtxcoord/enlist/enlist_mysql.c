#include "config.h"

#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include <txcoord/txc_mysql.h>

#include "dialect/my_info.h"
#include "os/guest.h"

static void s_error (MYSQL *conn, txc_sql_reply_t *reply)
{
    reply->native = (int) mysql_errno (conn);
    snprintf (reply->sqlstate, sizeof reply->sqlstate, "%s", mysql_sqlstate (conn));
    snprintf (reply->text, sizeof reply->text, "%s", mysql_error (conn));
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
    return my_info (arg).socket;
}

/* True if the server has sent something, or the connection is lost. */
static bool s_is_readable (MYSQL *conn)
{
    struct pollfd item = {.fd = s_socket (conn), .events = POLLIN};
    return item.fd < 0 || poll (&item, 1, 0) > 0;
}

/* A failure shows again when the answer is read. */
static int s_send (void *arg, const char *sql)
{
    MYSQL *conn = arg;
    (void) mysql_send_query (conn, sql, (unsigned long) strlen (sql));
    return 0;
}

/* The non-blocking calls of MariaDB's library need an option that cannot be taken back.  So this function
 * only waits for the first byte: the server writes each of these short replies at once. */
static int s_receive (void *arg, txc_sql_reply_t *reply)
{
    MYSQL *conn = arg;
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

/*
 * A new session would be outside of the branch, and would commit each statement by itself.  So a connection
 * with MYSQL_OPT_RECONNECT has that option off while the application works in the branch, and while the
 * library sends a statement.
 *
 * The option comes back after each statement, and not at the release: after an unknown outcome, the
 * application may close the connection before it destroys the transaction.
 */
static void s_set_reconnect (MYSQL *conn, bool reconnect)
{
    (void) mysql_options (conn, MYSQL_OPT_RECONNECT, &reconnect);
}

static int s_send_without_reconnect (void *arg, const char *sql)
{
    s_set_reconnect (arg, false);
    s_send (arg, sql);
    s_set_reconnect (arg, true);
    return 0;
}

static void s_forbid_reconnect (void *arg)
{
    s_set_reconnect (arg, false);
}

static int s_enlist_reconnecting (txc_tx_t *tx, const char *rm, MYSQL *conn)
{
    static const txc_enlist_driver_t driver = {.dialect = TXC_DIALECT_MARIADB,
                                               .send = s_send_without_reconnect,
                                               .receive = s_receive,
                                               .socket = s_socket,
                                               .begun = s_forbid_reconnect};
    /* An idle connection is readable only if its session has ended.  The ping then renews it, and its failure
     * shows again at XA START.  A new session would hide the loss of the application's own transaction. */
    int guest_state = guest_enter();
    if (!(my_info (conn).status & SERVER_STATUS_IN_TRANS) && s_is_readable (conn))
        (void) mysql_ping (conn);
    guest_leave (guest_state);
    return txc_tx_enlist_cb (tx, rm, &driver, conn);
}

int txc_tx_enlist_mysql (txc_tx_t *tx, const char *rm, MYSQL *conn)
{
    static const txc_enlist_driver_t driver = {
        .dialect = TXC_DIALECT_MARIADB, .send = s_send, .receive = s_receive, .socket = s_socket};
    bool reconnects = false;
    if (conn && mysql_get_option (conn, MYSQL_OPT_RECONNECT, &reconnects) == 0 && reconnects)
        return s_enlist_reconnecting (tx, rm, conn);
    return txc_tx_enlist_cb (tx, rm, conn ? &driver : NULL, conn);
}
