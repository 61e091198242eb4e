/* SPDX-License-Identifier: Apache-2.0 */
/*
 * side_connection.c - cancels a session's statement, or asks about the session, over another connection.
 *
 * Any thread may do this while the session's own connection is in use, and perhaps silent.  So nothing here
 * waits for longer than S_SIDE_MS, whatever the server or a proxy does.  PQcancel has no such limit.
 */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <sys/socket.h>

#include "base/check.h"

enum { S_SIDE_MS = 5000 };

/* Like PQconnectdbParams, but gives up after S_SIDE_MS. */
static PGconn *s_connect (const char *const *keys, const char *const *values, int expand)
{
    uint64_t until_ms = waiting_now_ms() + S_SIDE_MS;
    PGconn *pg = PQconnectStartParams (keys, values, expand);
    PostgresPollingStatusType state = pg ? PGRES_POLLING_WRITING : PGRES_POLLING_FAILED;
    while (state == PGRES_POLLING_WRITING || state == PGRES_POLLING_READING) {
        if (!pg_wait (pg, state == PGRES_POLLING_READING ? POLLIN : POLLOUT, until_ms))
            break;
        state = PQconnectPoll (pg);
    }
    return pg;
}

/* --- asking ------------------------------------------------------------------------- */

/* Returns the rows, which the caller clears, or NULL if the server gives none of this shape in time.  It
 * closes pg. */
static PGresult *s_query_once (PGconn *pg, uint64_t until_ms, const char *shape, const char *sql, int n,
                               const char *const *params)
{
    PGresult *result = NULL;
    if (PQstatus (pg) == CONNECTION_OK && PQsendQueryParams (pg, sql, n, NULL, params, NULL, NULL, 0) &&
        pg_answers (pg, until_ms))
        result = PQgetResult (pg);
    PQfinish (pg);

    if (PQresultStatus (result) == PGRES_TUPLES_OK && pg_has_shape (result, shape))
        return result;
    PQclear (result);
    return NULL;
}

static PGresult *s_query (const txc_rm_conn_t *conn, txc_rm_account_t account, const char *shape,
                          const char *sql, int n, const char *const *params)
{
    uint64_t until_ms = waiting_now_ms() + S_SIDE_MS;
    txc_rm_error_t ignored;
    PGconn *pg = pg_dial (conn->rm, account, conn->host, s_connect, &ignored);
    return s_query_once (pg, until_ms, shape, sql, n, params);
}

PGresult *pg_ask_host (txc_rm_t *rm, uint32_t host, const char *shape, const char *sql, int n,
                       const char *const *params)
{
    uint64_t until_ms = waiting_now_ms() + S_SIDE_MS;
    txc_rm_error_t ignored;
    return s_query_once (pg_dial_host (rm, host, &ignored), until_ms, shape, sql, n, params);
}

typedef struct s_question {
    const txc_rm_conn_t *conn;
    const char *shape, *sql;
    int n;
    const char *const *params;
    PGresult *answer;
} s_question_t;

static void s_answer (void *arg)
{
    s_question_t *self = arg;
    self->answer = s_query (self->conn, self->conn->account, self->shape, self->sql, self->n, self->params);
}

PGresult *pg_ask_aside (const txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                        const char *const *params)
{
    s_question_t question = {.conn = conn, .shape = shape, .sql = sql, .n = n, .params = params};
    waiting_block (s_answer, &question);
    return question.answer;
}

/* Runs a query about conn's session, whose pid and start are $1 and $2.  *answer gets the first column: 't',
 * 'f', or 0 if the server has no such session.  Returns false if the server does not answer. */
static bool s_ask (const txc_rm_conn_t *conn, const char *sql, char *answer)
{
    /* A client must not escape a cancel by changing the password or the settings of its own role. */
    txc_rm_account_t account = conn->account < TXC_RM_FIRST_KEY ? conn->account : TXC_RM_RECOVERY;
    PGresult *result = s_query (conn, account, "?B", sql, 2, (const char *[]){conn->pid, conn->started_us});
    if (!result)
        return false;

    *answer = PQntuples (result) == 1 ? PQgetvalue (result, 0, 0)[0] : '\0';
    PQclear (result);
    return true;
}

#define S_SESSION " FROM pg_catalog.pg_stat_activity WHERE " PG_IS_SESSION

static void s_cancel (void *conn)
{
    char ignored;
    s_ask (conn, "SELECT pg_catalog.pg_cancel_backend(pid)" S_SESSION, &ignored);
}

void pg_cancel (txc_rm_conn_t *conn)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    waiting_block (s_cancel, conn); /* a branch cancels its own statement if the result is too large */
}

/* True if the answer for which the agent still waits was lost on the way.  The session then waits for its
 * next statement, or has waited a minute for the agent to read.  An answer that was sent just now can still
 * arrive. */
#define S_HAS_ANSWERED                                                                                       \
    "SELECT (state LIKE 'idle%' AND state_change < clock_timestamp() - interval '2 s')"                      \
    " OR (state = 'active' AND wait_event = 'ClientWrite'"                                                   \
    " AND state_change < clock_timestamp() - interval '1 min')"

static bool s_must_cut_off (txc_rm_conn_t *conn, txc_rm_cut_t when)
{
    if (when == TXC_RM_CUT_ALWAYS)
        return true;

    char answered;
    if (!s_ask (conn, S_HAS_ANSWERED S_SESSION, &answered))
        return when == TXC_RM_CUT_UNLESS_WORKING;
    return answered == 't' || answered == '\0';
}

void pg_cut_off (txc_rm_conn_t *conn, txc_rm_cut_t when)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (s_must_cut_off (conn, when))
        shutdown (conn->wire, SHUT_RDWR);
}
