/* SPDX-License-Identifier: Apache-2.0 */
/*
 * copy.c - COPY FROM STDIN and COPY TO STDOUT.
 *
 * libpq allows neither in a pipeline, so the connection leaves that mode for the time of the statement.  The
 * result of COPY TO STDOUT has one column, and a row for each line.
 */
#include "pgsql/branch/branch.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/cut.h"

/* Gives the server all data of the source.  Returns false if that is incomplete. */
static bool s_send_data (txc_rm_conn_t *conn, const txc_rm_source_t *source)
{
    const char *data;
    size_t size;
    int rc = TXC_EINVAL;
    while (source && (rc = source->read (source->arg, &data, &size)) == TXC_OK && size > 0)
        if (PQputCopyData (conn->pg, data, (int) size) != 1 || !pg_flush (conn->pg)) {
            conn->lost = true;
            return false;
        }

    const char *failure = rc == TXC_OK ? NULL : "the application has not ended its data";
    if (PQputCopyEnd (conn->pg, failure) != 1 || !pg_flush (conn->pg))
        conn->lost = true;
    return rc == TXC_OK;
}

/* Waits for the next line, which the caller frees.  Returns its size, or 0 after the last one. */
static size_t s_next_line (txc_rm_conn_t *conn, const txc_rm_sink_t *sink, char **line)
{
    int size;
    pg_arrival_t arrival = {0};
    waiting_yield();
    while ((size = PQgetCopyData (conn->pg, line, 1)) == 0)
        if (!pg_read_more (conn->pg, sink, &arrival))
            break;

    if (size == 0 || size < -1)
        conn->lost = true;
    if (size > TXC_RM_LARGE_ROW)
        conn->is_bloated = true;
    return size > 0 ? (size_t) size : 0;
}

/* Gives the sink all lines.  Returns false if it has refused one. */
static bool s_receive_data (txc_rm_conn_t *conn, const PGresult *begun, const txc_rm_sink_t *sink)
{
    const char *name = "data", *type = PQbinaryTuples (begun) ? "bytea" : "text";
    bool is_taken = !sink || sink->columns (sink->arg, 1, &name, &type) == 0;

    char *line;
    for (size_t size; (size = s_next_line (conn, is_taken ? sink : NULL, &line)) > 0; PQfreemem (line)) {
        if (!sink || !is_taken)
            continue;

        const char *value = line;
        is_taken = sink->row (sink->arg, 1, &value, &size) == 0;
        if (!is_taken)
            pg_cancel (conn);
    }
    return is_taken;
}

/* Reads the statement's remaining results, and returns the last one, which may be `last`. */
static PGresult *s_read_to_end (txc_rm_conn_t *conn, PGresult *last)
{
    for (PGresult *next; !pg_is_lost (conn, last) && (next = pg_next_result (conn)) != NULL; last = next)
        PQclear (last);
    return last;
}

/* Runs the statement, and returns its final result.  *refusal gets TXC_OK, or what has kept it from ending.
 */
static PGresult *s_run (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, const txc_rm_sink_t *sink,
                        int *refusal)
{
    *refusal = TXC_OK;
    if (!PQexitPipelineMode (conn->pg) ||
        !PQsendQueryParams (conn->pg, statement->sql, 0, NULL, NULL, NULL, NULL, 0)) {
        conn->lost = true;
        return NULL;
    }

    PGresult *first = pg_next_result (conn);
    ExecStatusType status = PQresultStatus (first);
    if (status != PGRES_COPY_IN && status != PGRES_COPY_OUT)
        return s_read_to_end (conn, first);

    if (status == PGRES_COPY_IN && !s_send_data (conn, statement->source))
        *refusal = TXC_EPROTO;
    if (status == PGRES_COPY_OUT && !s_receive_data (conn, first, sink))
        *refusal = TXC_ELIMIT;
    PQclear (first);
    return conn->lost ? NULL : s_read_to_end (conn, pg_next_result (conn));
}

/* Only the error's context tells which line of the data is wrong. */
static txc_rm_status_t s_fail_with_line (const PGresult *result, txc_rm_error_t *error)
{
    pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, result);
    const char *context = PQresultErrorField (result, PG_DIAG_CONTEXT);
    if (error && context) {
        txc_rm_error_t cause = *error;
        cut_format (error->text, sizeof error->text, "%s (%s)", CUT (cause.text, 160), CUT (context, 90));
    }
    return TXC_RM_ERROR;
}

txc_rm_status_t pg_copy (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, const txc_rm_sink_t *sink,
                         txc_rm_error_t *error)
{
    int refusal;
    PGresult *result = s_run (conn, statement, sink, &refusal);
    if (!conn->lost && !PQenterPipelineMode (conn->pg))
        conn->lost = true;
    if (refusal != TXC_OK)
        conn->doomed = true;

    txc_rm_status_t status = TXC_RM_OK;
    if (conn->lost)
        status = pg_fail_lost (conn, error);
    else if (refusal == TXC_ELIMIT)
        status = pg_fail_refused (error);
    else if (refusal != TXC_OK)
        status = pg_fail (error, TXC_RM_ERROR, refusal, "the application has not ended the data of its COPY");
    else if (!pg_ok (result))
        status = s_fail_with_line (result, error);
    else if (sink)
        sink->done (sink->arg, strtoll (PQcmdTuples (result), NULL, 10), PQcmdStatus (result));

    if (status == TXC_RM_ERROR)
        pg_explain_denial (conn, result, statement->sql, error);
    PQclear (result);
    return status;
}
