/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_pg.c - txc_tx_enlist_pg: the binding for a program's connection of libpq.
 *
 * script_pg.c chooses the statements that begin, prepare and end the branch.  This file only runs each of
 * these steps on the connection, and passes the server's reply back.
 */
#include "config.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_pg.h>

#include "libtxcoord/enlist/pg_watch.h"

/* The reply that this thread is reading, or NULL. */
static _Thread_local txc_sql_reply_t *s_reading;

static _Atomic PQnoticeReceiver s_default_receiver;

static bool s_has_field (const PGresult *notice, int field, const char *value)
{
    const char *found = PQresultErrorField (notice, field);
    return found && strcmp (found, value) == 0;
}

/* PostgreSQL reports a cancelled wait for a synchronous standby only as a warning from its file syncrep.c.
 * The branch then counts as unconfirmed, which no other warning may cause. */
void txc_pg_notice (const PGresult *notice)
{
    bool is_warning = s_reading && s_has_field (notice, PG_DIAG_SEVERITY_NONLOCALIZED, "WARNING");
    if (is_warning && s_has_field (notice, PG_DIAG_SOURCE_FILE, "syncrep.c"))
        s_reading->warned = true;
}

/* The program gets the notices of its deferred triggers.  It does not get "no transaction in progress"
 * (25P01), which the library's own ROLLBACK causes after a failed prepare. */
static void s_receive_notice (void *unused, const PGresult *notice)
{
    txc_pg_notice (notice);
    if (!s_has_field (notice, PG_DIAG_SQLSTATE, "25P01"))
        atomic_load (&s_default_receiver) (unused, notice);
}

/* The options are not valid, so libpq makes a handle without connecting. */
static void s_find_default_receiver (void)
{
    PGconn *conn = PQconnectStart ("=");
    if (conn)
        s_default_receiver = PQsetNoticeReceiver (conn, NULL, NULL);
    PQfinish (conn);
}

/* libpq does not tell the argument of a notice receiver, so the program's own one could not be restored. */
static bool s_may_replace_receiver (PGconn *conn)
{
    if (!s_default_receiver)
        s_find_default_receiver();
    return PQsetNoticeReceiver (conn, NULL, NULL) == s_default_receiver;
}

static void s_copy (char *to, size_t size, const char *from)
{
    size_t length = from ? strnlen (from, size - 1) : 0;
    if (length > 0)
        memcpy (to, from, length);
    to[length] = '\0';
}

static void s_refuse (txc_sql_reply_t *reply, const char *sqlstate, const char *text)
{
    s_copy (reply->sqlstate, sizeof reply->sqlstate, sqlstate);
    s_copy (reply->text, sizeof reply->text, text);
}

static void s_take (const PGresult *result, txc_sql_reply_t *reply)
{
    if (reply->sqlstate[0])
        return;
    reply->lost = 0;
    ExecStatusType status = PQresultStatus (result);
    if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK) {
        s_copy (reply->sqlstate, sizeof reply->sqlstate, PQresultErrorField (result, PG_DIAG_SQLSTATE));
        s_copy (reply->text, sizeof reply->text, PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY));

        /* An error without a SQLSTATE is libpq's own, such as no memory.  The statement may be done. */
        reply->lost = !reply->sqlstate[0];
        if (reply->lost)
            s_refuse (reply, "08006", PQresultErrorMessage (result));
        return;
    }

    s_copy (reply->tag, sizeof reply->tag, PQcmdStatus ((PGresult *) result));
    int n = PQntuples (result) > 0 ? PQnfields (result) : 0;
    if (n == 0)
        return;

    reply->n_values = n < TXC_SQL_VALUES ? n : TXC_SQL_VALUES;
    for (int i = 0; i < reply->n_values; i++)
        s_copy (reply->values[i], sizeof reply->values[i], PQgetvalue (result, 0, i));
}

static bool s_is_copy (ExecStatusType status)
{
    return status == PGRES_COPY_IN || status == PGRES_COPY_BOTH || status == PGRES_COPY_OUT;
}

/* Returns 0 if PQgetResult would not block, -1 if the connection is useless, or the events to wait for. */
static int s_await_result (PGconn *conn)
{
    int unsent = PQflush (conn);
    if (!PQisBusy (conn))
        return 0;
    if (!PQconsumeInput (conn))
        return -1;
    if (!PQisBusy (conn))
        return 0;
    return unsent > 0 ? POLLIN | POLLOUT : POLLIN;
}

/* Ends a COPY that the application has left open.  Returns as s_await_result. */
static int s_end_copy (PGconn *conn, ExecStatusType status)
{
    if (status == PGRES_COPY_IN)
        return PQputCopyEnd (conn, "the transaction ends while a COPY is still open") == 1 ? 0 : -1;
    if (status != PGRES_COPY_OUT || !PQconsumeInput (conn))
        return -1;

    char *row = NULL;
    int size;
    while ((size = PQgetCopyData (conn, &row, 1)) > 0)
        PQfreemem (row);

    if (size == 0)
        return POLLIN;
    return size == -1 ? 0 : -1;
}

/* Discards the results that the application has left unread.  They would be mistaken for the answer to the
 * next statement.  Returns as s_await_result. */
static int s_discard_results (PGconn *conn)
{
    int events;
    for (PGresult *left; (events = s_await_result (conn)) == 0 && (left = PQgetResult (conn)) != NULL;) {
        ExecStatusType status = PQresultStatus (left);
        PQclear (left);
        if (s_is_copy (status) && (events = s_end_copy (conn, status)) != 0)
            break;
    }
    return events;
}

static int s_send (void *arg, const char *sql)
{
    PGconn *conn = arg;
    if (PQpipelineStatus (conn) != PQ_PIPELINE_OFF)
        return 0; /* s_receive explains this */
    int events = s_discard_results (conn);
    if (events != 0)
        return events;
    return PQsendQuery (conn, sql) ? 0 : -1;
}

/* Adds the results that have arrived to the reply.  Returns as s_await_result. */
static int s_take_results (PGconn *conn, txc_sql_reply_t *reply)
{
    int events;
    for (PGresult *result; (events = s_await_result (conn)) == 0 && (result = PQgetResult (conn)) != NULL;) {
        ExecStatusType status = PQresultStatus (result);
        s_take (result, reply);
        PQclear (result);
        if (s_is_copy (status))
            return -1;
    }
    return events;
}

/* Does the same up to the Sync of a pipeline, and then ends the pipeline mode.  NULL only separates two
 * commands. */
static int s_take_pipeline (PGconn *conn, txc_sql_reply_t *reply)
{
    int events;
    while ((events = s_await_result (conn)) == 0 && PQstatus (conn) == CONNECTION_OK) {
        PGresult *result = PQgetResult (conn);
        bool is_sync = result && PQresultStatus (result) == PGRES_PIPELINE_SYNC;
        if (result && !is_sync)
            s_take (result, reply);
        PQclear (result);

        if (is_sync)
            return PQexitPipelineMode (conn) ? 0 : -1;
        if (reply->lost && reply->sqlstate[0]) /* No Sync follows an error of libpq itself. */
            return -1;
    }
    return events;
}

static int s_read_reply (PGconn *conn, txc_sql_reply_t *reply, int (*take) (PGconn *, txc_sql_reply_t *))
{
    bool replaces = s_may_replace_receiver (conn);
    if (replaces)
        PQsetNoticeReceiver (conn, s_receive_notice, NULL);
    s_reading = reply;
    int events = take (conn, reply);
    s_reading = NULL;
    if (replaces)
        PQsetNoticeReceiver (conn, s_default_receiver, NULL);
    if (events > 0)
        return events;

    if (events < 0 || PQstatus (conn) != CONNECTION_OK)
        reply->lost = true;
    if (reply->lost)
        s_copy (reply->text, sizeof reply->text, PQerrorMessage (conn));
    return 0;
}

static int s_receive (void *arg, txc_sql_reply_t *reply)
{
    if (PQpipelineStatus (arg) == PQ_PIPELINE_OFF)
        return s_read_reply (arg, reply, s_take_results);

    /* In pipeline mode the server would answer only after a PQpipelineSync. */
    reply->lost = 0;
    s_refuse (reply, "55000",
              "the application has put the enlisted connection into pipeline mode: end that "
              "(PQexitPipelineMode) before the transaction");
    return 0;
}

/* This follows the prepare, so the application has left nothing unread. */
static int s_send_pipeline (void *arg, int n, const char *const *sqls)
{
    PGconn *conn = arg;
    bool is_sent = PQpipelineStatus (conn) == PQ_PIPELINE_OFF && PQenterPipelineMode (conn);
    for (int i = 0; i < n && is_sent; i++)
        is_sent = PQsendQueryParams (conn, sqls[i], 0, NULL, NULL, NULL, NULL, 0);
    return is_sent && PQpipelineSync (conn) ? 0 : -1;
}

static int s_receive_pipeline (void *arg, txc_sql_reply_t *reply)
{
    return s_read_reply (arg, reply, s_take_pipeline);
}

static int s_socket (void *arg)
{
    return PQsocket (arg);
}

/* Identifies the session by the server's pid and the socket, which change with a reconnection.  The user's
 * name is mixed in, because cached privileges are wrong after SET SESSION AUTHORIZATION. */
static unsigned long long s_session (void *arg)
{
    const char *user = PQparameterStatus (arg, "session_authorization");
    uint32_t hash = 2166136261u; /* FNV-1a */
    for (; user && *user; user++)
        hash = (hash ^ (unsigned char) *user) * 16777619u;
    return (unsigned long long) (unsigned) PQbackendPID (arg) << 32 | (hash ^ (unsigned) PQsocket (arg));
}

/* A lost connection counts as idle, so that the first statement reports the loss. */
static int s_in_transaction (void *arg)
{
    return PQstatus (arg) == CONNECTION_OK && PQtransactionStatus (arg) != PQTRANS_IDLE;
}

static int s_is_writable (void *arg)
{
    const char *value = PQparameterStatus (arg, "default_transaction_read_only");
    return value && strcmp (value, "off") == 0;
}

static void s_last_error (void *arg, txc_sql_reply_t *reply)
{
    pg_watch_report (arg, reply);
}

static void s_begun (void *arg)
{
    pg_watch_begin (arg);
}

static void s_call_begins (void *arg)
{
    pg_watch_note_call (arg);
}

static int s_may_have_kept_call (void *arg)
{
    return pg_watch_may_have_kept_call (arg);
}

int txc_tx_enlist_pg (txc_tx_t *tx, const char *rm, PGconn *conn)
{
    static const txc_enlist_driver_t driver = {.dialect = TXC_DIALECT_POSTGRESQL,
                                               .send = s_send,
                                               .receive = s_receive,
                                               .socket = s_socket,
                                               .several = 1,
                                               .session = s_session,
                                               .in_transaction = s_in_transaction,
                                               .begun = s_begun,
                                               .last_error = s_last_error,
                                               .send_pipeline = s_send_pipeline,
                                               .receive_pipeline = s_receive_pipeline,
                                               .is_writable = s_is_writable,
                                               .call_begins = s_call_begins,
                                               .may_have_kept_call = s_may_have_kept_call};
    bool usable = conn && PQpipelineStatus (conn) == PQ_PIPELINE_OFF;
    if (usable)
        pg_watch_attach (conn);
    return txc_tx_enlist_cb (tx, rm, usable ? &driver : NULL, conn);
}
