/* SPDX-License-Identifier: Apache-2.0 */
/* pool_mysql.c - pools of connections of MariaDB's or MySQL's C library. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_mysql.h>

#include "dialect/my_info.h"
#include "dialect/my_library.h"

typedef struct source {
    txc_mysql_connect_fn *connect;
    void *arg;
} source_t;

/* A session's number means nothing at another server, to which a further connection may lead. */
typedef struct session {
    unsigned long long id;
    char server[320];
} session_t;

static bool s_identify (MYSQL *conn, session_t *session)
{
    if (mysql_query (conn, "SELECT CONNECTION_ID(), CONCAT(@@hostname, ':', @@port)") != 0)
        return false;

    MYSQL_RES *result = mysql_store_result (conn);
    MYSQL_ROW row = result ? mysql_fetch_row (result) : nullptr;
    if (row) {
        session->id = strtoull (row[0], nullptr, 10);
        snprintf (session->server, sizeof session->server, "%s", row[1] ? row[1] : "");
    }
    mysql_free_result (result);
    return row != nullptr;
}

/* Returns an open connection, or NULL with a text in why. */
static MYSQL *s_connect (const source_t *source, session_t *session, char *why, size_t size)
{
    MYSQL *conn = source->connect (source->arg);
    if (conn && mysql_errno (conn) == 0) {
        /* A new session would commit each statement by itself. */
        (void) mysql_options (conn, MYSQL_OPT_RECONNECT, &(bool){false});
        if (s_identify (conn, session))
            return conn;
    }

    snprintf (why, size, "%s", conn ? mysql_error (conn) : "its function has returned NULL");
    if (conn)
        mysql_close (conn);
    return nullptr;
}

static int s_open (void *arg, txc_pooled_t *pooled, char *why, size_t size)
{
    bool library_matches = my_library_matches();
    session_t *session = library_matches ? malloc (sizeof *session) : nullptr;
    snprintf (why, size, "%s", library_matches ? txc_strerror (TXC_ENOMEM) : MY_LIBRARY_MISMATCH);
    MYSQL *conn = session ? s_connect (arg, session, why, size) : nullptr;
    if (!conn) {
        free (session);
        return 0;
    }
    *pooled = (txc_pooled_t){conn, session, my_info (conn).socket};
    return 1;
}

static void s_close (txc_pooled_t *pooled)
{
    free (pooled->data);
    mysql_close (pooled->connection);
}

static int s_enlist (txc_tx_t *tx, const char *rm, void *conn)
{
    return txc_tx_enlist_mysql (tx, rm, conn);
}

/* The number of affected rows is -1 until the answer to a statement is read. */
static int s_is_ready (void *conn)
{
    return mysql_affected_rows (conn) != (my_ulonglong) -1 && !my_has_unread_rows (conn) &&
           !mysql_more_results (conn);
}

/* The server notices a closed socket only after its statement, which may wait for a lock. */
static void s_interrupt (void *arg, const txc_pooled_t *pooled)
{
    const session_t *victim = pooled->data;
    session_t own;
    char sql[64];
    MYSQL *conn = s_connect (arg, &own, sql, sizeof sql);
    if (!conn)
        return;

    snprintf (sql, sizeof sql, "KILL CONNECTION %llu", victim->id);
    if (strcmp (own.server, victim->server) == 0)
        (void) mysql_query (conn, sql);
    mysql_close (conn);
}

static const txc_pool_driver_t s_driver = {s_open, s_close, s_enlist, s_is_ready, s_interrupt, free};

txc_pool_t *txc_mysql_pool_new (const char *rm, uint32_t size, txc_mysql_connect_fn *connect, void *arg)
{
    source_t *source = connect ? malloc (sizeof *source) : nullptr;
    if (source)
        *source = (source_t){connect, arg};
    return txc_pool_new (rm, size, source ? &s_driver : nullptr, source);
}

MYSQL *txc_tx_mysql (txc_tx_t *tx, txc_pool_t *pool)
{
    return txc_tx_borrow (tx, pool, &s_driver);
}
