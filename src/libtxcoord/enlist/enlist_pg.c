#include "config.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <txcoord/txc_pg.h>

/* The reply that this thread is reading, or NULL. */
static _Thread_local txc_sql_reply_t *s_reading;

static PQnoticeReceiver s_default_receiver;

static bool s_has_field (const PGresult *notice, int field, const char *value)
{
    const char *found = PQresultErrorField (notice, field);
    return found && strcmp (found, value) == 0;
}

/* A warning of the program's own triggers must not roll the branch back, so the source file is tested. */
void txc_pg_notice (const PGresult *notice)
{
    if (s_reading && s_has_field (notice, PG_DIAG_SEVERITY_NONLOCALIZED, "WARNING"))
        s_reading->warned |= s_has_field (notice, PG_DIAG_SOURCE_FILE, "syncrep.c");
}

/* The program gets the notices of its deferred triggers, but not the warning of the library's needless
 * ROLLBACK. */
static void s_receive_notice (void *unused, const PGresult *notice)
{
    txc_pg_notice (notice);
    if (!s_has_field (notice, PG_DIAG_SQLSTATE, "25P01"))
        s_default_receiver (unused, notice);
}

/* The options are not valid, so libpq makes a handle without connecting. */
static void s_find_default_receiver (void)
{
    PGconn *conn = PQconnectStart ("=");
    s_default_receiver = PQsetNoticeReceiver (conn, NULL, NULL);
    PQfinish (conn);
}

/* libpq does not tell the argument of a notice receiver, so the program's own one could not be restored. */
static bool s_may_replace_receiver (PGconn *conn)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, s_find_default_receiver);
    return PQsetNoticeReceiver (conn, NULL, NULL) == s_default_receiver;
}

static void s_copy (char *to, size_t size, const char *from)
{
    snprintf (to, size, "%s", from ? from : "");
}

static void s_refuse (txc_sql_reply_t *reply, const char *sqlstate, const char *text)
{
    s_copy (reply->sqlstate, sizeof reply->sqlstate, sqlstate);
    s_copy (reply->text, sizeof reply->text, text);
}

static void s_take (const PGresult *result, txc_sql_reply_t *reply)
{
    ExecStatusType status = PQresultStatus (result);
    if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK) {
        s_copy (reply->sqlstate, sizeof reply->sqlstate, PQresultErrorField (result, PG_DIAG_SQLSTATE));
        s_copy (reply->text, sizeof reply->text, PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY));
        if (!reply->sqlstate[0])
            s_copy (reply->sqlstate, sizeof reply->sqlstate, "XX000");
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

/* Ends a COPY that the application has left open.  Returns false if this is not possible. */
static bool s_end_copy (PGconn *conn, ExecStatusType status)
{
    if (status == PGRES_COPY_IN)
        return PQputCopyEnd (conn, "the transaction ends while a COPY is still open") == 1;
    char *row = NULL;
    int size = 0;
    while (status == PGRES_COPY_OUT && (size = PQgetCopyData (conn, &row, 0)) > 0)
        PQfreemem (row);
    return status == PGRES_COPY_OUT && size == -1;
}

static bool s_is_copy (ExecStatusType status)
{
    return status == PGRES_COPY_IN || status == PGRES_COPY_BOTH || status == PGRES_COPY_OUT;
}

static void s_send (void *arg, const char *sql)
{
    /* First discard the results that the application has left unread.  They would be mistaken for the answer
     * to this statement. */
    PGconn *conn = arg;
    if (PQpipelineStatus (conn) != PQ_PIPELINE_OFF)
        return;
    for (PGresult *left; (left = PQgetResult (conn)) != NULL;) {
        ExecStatusType status = PQresultStatus (left);
        PQclear (left);
        if (s_is_copy (status) && !s_end_copy (conn, status))
            return; /* the statement cannot be sent; s_receive then reports the failure */
    }
    PQsendQuery (conn, sql);
}

static void s_receive (void *arg, txc_sql_reply_t *reply)
{
    PGconn *conn = arg;
    if (PQpipelineStatus (conn) != PQ_PIPELINE_OFF) {
        /* In pipeline mode the server would answer only after a PQpipelineSync. */
        reply->lost = 0;
        s_refuse (reply, "55000",
                  "the application has put the enlisted connection into pipeline mode: end that "
                  "(PQexitPipelineMode) before the transaction");
        return;
    }
    bool replaces = s_may_replace_receiver (conn);
    if (replaces)
        PQsetNoticeReceiver (conn, s_receive_notice, NULL);
    s_reading = reply;
    int n = 0;
    for (PGresult *result; (result = PQgetResult (conn)) != NULL;) {
        ExecStatusType status = PQresultStatus (result);
        s_take (result, reply); /* an error is always the last result */
        n++;
        PQclear (result);
        if (s_is_copy (status))
            break;
    }
    s_reading = NULL;
    if (replaces)
        PQsetNoticeReceiver (conn, s_default_receiver, NULL);
    reply->lost = n == 0 || PQstatus (conn) != CONNECTION_OK;
    if (reply->lost)
        s_copy (reply->text, sizeof reply->text, PQerrorMessage (conn));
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

int txc_tx_enlist_pg (txc_tx_t *tx, const char *rm, PGconn *conn)
{
    static const txc_enlist_driver_t driver = {.dialect = TXC_DIALECT_POSTGRESQL,
                                               .send = s_send,
                                               .receive = s_receive,
                                               .several = 1,
                                               .session = s_session,
                                               .in_transaction = s_in_transaction};
    bool usable = conn && PQpipelineStatus (conn) == PQ_PIPELINE_OFF && !PQisnonblocking (conn);
    return txc_tx_enlist_cb (tx, rm, usable ? &driver : NULL, conn);
}
