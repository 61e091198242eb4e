/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result.c - a statement's result into the agent's sink, row by row as
 * the server sends it.
 *
 * A procedure may return several sets of rows, but the sink takes only one.  A second set is an error, so
 * that it is not lost silently.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "base/mem.h"

#include "mysql/branch/branch.h"
#include "shared/shape.h"

enum { S_COLUMN_FIRST = 128 }; /* bytes that a column's buffer starts with */

/* --- without a sink ------------------------------------------------------------------- */

static int s_drop_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    (void) arg, (void) n, (void) names, (void) types;
    return 0;
}

static int s_drop_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    (void) arg, (void) n, (void) values, (void) sizes;
    return 0;
}

const txc_rm_sink_t my_no_sink = {.columns = s_drop_columns, .row = s_drop_row};

/* --- columns -------------------------------------------------------------------------- */

enum { S_BINARY_CHARSET = 63 };

/* The server's name of a column's type. */
static const char *s_type (const MYSQL_FIELD *field)
{
    bool is_unsigned = (field->flags & UNSIGNED_FLAG) != 0, binary = field->charsetnr == S_BINARY_CHARSET;
    switch (field->type) {
    case MYSQL_TYPE_TINY:
        return is_unsigned ? "TINYINT UNSIGNED" : "TINYINT";
    case MYSQL_TYPE_SHORT:
        return is_unsigned ? "SMALLINT UNSIGNED" : "SMALLINT";
    case MYSQL_TYPE_INT24:
        return is_unsigned ? "MEDIUMINT UNSIGNED" : "MEDIUMINT";
    case MYSQL_TYPE_LONG:
        return is_unsigned ? "INT UNSIGNED" : "INT";
    case MYSQL_TYPE_LONGLONG:
        return is_unsigned ? "BIGINT UNSIGNED" : "BIGINT";
    case MYSQL_TYPE_DECIMAL:
    case MYSQL_TYPE_NEWDECIMAL:
        return "DECIMAL";
    case MYSQL_TYPE_FLOAT:
        return "FLOAT";
    case MYSQL_TYPE_DOUBLE:
        return "DOUBLE";
    case MYSQL_TYPE_BIT:
        return "BIT";
    case MYSQL_TYPE_YEAR:
        return "YEAR";
    case MYSQL_TYPE_DATE:
    case MYSQL_TYPE_NEWDATE:
        return "DATE";
    case MYSQL_TYPE_TIME:
        return "TIME";
    case MYSQL_TYPE_DATETIME:
        return "DATETIME";
    case MYSQL_TYPE_TIMESTAMP:
        return "TIMESTAMP";
    case MYSQL_TYPE_STRING:
        if (field->flags & ENUM_FLAG)
            return "ENUM";
        if (field->flags & SET_FLAG)
            return "SET";
        return binary ? "BINARY" : "CHAR";
    case MYSQL_TYPE_VARCHAR:
    case MYSQL_TYPE_VAR_STRING:
        return binary ? "VARBINARY" : "VARCHAR";
    case MYSQL_TYPE_TINY_BLOB:
    case MYSQL_TYPE_BLOB:
    case MYSQL_TYPE_MEDIUM_BLOB:
    case MYSQL_TYPE_LONG_BLOB:
        return binary ? "BLOB" : "TEXT";
    case MYSQL_TYPE_JSON:
        return "JSON";
    case MYSQL_TYPE_GEOMETRY:
        return "GEOMETRY";
    case MYSQL_TYPE_NULL:
        return "NULL";
    default:
        return "UNKNOWN";
    }
}

static int s_columns (const txc_rm_sink_t *sink, const MYSQL_FIELD *fields, unsigned int n)
{
    const char **names = mem_calloc (2 * (size_t) n, sizeof *names), **types = names + n;
    for (unsigned int i = 0; i < n; i++) {
        names[i] = fields[i].name;
        types[i] = s_type (&fields[i]);
    }
    int refused = sink->columns (sink->arg, (int) n, names, types);
    free (names);
    return refused;
}

/* --- shared by text and prepared statements ------------------------------------------------- */

static void s_refuse (my_outcome_t *outcome, txc_rm_error_t *error, int code, const char *text)
{
    outcome->refused = true;
    my_fail (error, TXC_RM_ERROR, code, "%s", text);
}

static void s_refuse_large (txc_rm_conn_t *conn, my_outcome_t *outcome, txc_rm_error_t *error)
{
    s_refuse (outcome, error, TXC_ELIMIT, SINK_REFUSED_TEXT);
    my_cancel (conn); /* spares the server from sending the remaining rows */
}

/* Reserves some of the agent's memory before the first row, if the types of the columns allow a large one.
 * The client library reads a row as a whole.  Most such rows are small nevertheless.  So if the memory is not
 * granted soon, and few bytes are in the socket, the row is read without it.  Otherwise the function waits
 * without a limit. */
static void s_expect_first (txc_rm_conn_t *conn, MYSQL_RES *rows, const txc_rm_sink_t *sink)
{
    enum { ARRIVAL_MS = 100, MUCH = 16 << 10 };
    uint64_t size = 0;
    for (unsigned int i = 0; i < mysql_num_fields (rows); i++)
        size += mysql_fetch_field_direct (rows, i)->length;
    if (size <= TXC_RM_LARGE_ROW || !sink->expect_large)
        return;

    int unread = 0, rc = sink->expect_large (sink->arg, ARRIVAL_MS);
    if (rc == TXC_ETIMEDOUT)
        ioctl (conn->wire, FIONREAD, &unread);
    if (unread >= MUCH)
        rc = sink->expect_large (sink->arg, -1);
    if (rc == TXC_ECANCELED)
        shutdown (conn->wire, SHUT_RDWR);
}

static void s_note_size (txc_rm_conn_t *conn, unsigned int n, const unsigned long *lengths)
{
    size_t size = 0;
    for (unsigned int i = 0; i < n; i++)
        size += lengths[i];
    if (size > TXC_RM_LARGE_ROW)
        conn->is_bloated = true;
}

static void s_refuse_second (my_outcome_t *outcome, txc_rm_error_t *error)
{
    s_refuse (outcome, error, TXC_ERM, "the procedure returned more than one result; only one is allowed");
}

/* Takes the counts of an answer without rows.  Only the answer's text tells how many rows an UPDATE has
 * found. The server translates this text, but that number is always its first one.  CLIENT_FOUND_ROWS is no
 * way out, because it also counts a row for an upsert that meets a duplicate and changes nothing. */
static void s_count (txc_rm_conn_t *conn, const my_verdict_t *verdict, uint64_t changed,
                     my_outcome_t *outcome)
{
    const char *text = verdict->updates ? mysql_info (conn->my) : NULL;
    const char *number = text ? strpbrk (text, "0123456789") : NULL;
    outcome->changed += (int64_t) changed;
    outcome->matched += number ? strtoll (number, NULL, 10) : (int64_t) changed;
}

static void s_done (const txc_rm_sink_t *sink, my_kind_t kind, const my_outcome_t *outcome, const char *tag)
{
    if (outcome->rc != 0 || outcome->refused || sink == &my_no_sink)
        return;
    int64_t affected = outcome->changed;
    if (outcome->rows && kind == MY_WRITES)
        affected = outcome->returned; /* RETURNING: a row for each that was changed */
    sink->done (sink->arg, affected, tag ? tag : "");
    if (outcome->insert_id != 0)
        sink->insert_id (sink->arg, outcome->insert_id);
    if (outcome->matched != outcome->changed && sink->matched)
        sink->matched (sink->arg, outcome->matched);
}

/* --- as text -------------------------------------------------------------------------------------- */

static void s_text_rows (txc_rm_conn_t *conn, MYSQL_RES *rows, const txc_rm_sink_t *sink,
                         my_outcome_t *outcome, txc_rm_error_t *error)
{
    unsigned int n = mysql_num_fields (rows);
    size_t *sizes = mem_calloc (n, sizeof *sizes);
    if (!outcome->refused && s_columns (sink, mysql_fetch_fields (rows), n) != 0)
        s_refuse_large (conn, outcome, error);

    s_expect_first (conn, rows, sink);
    MYSQL_ROW values;
    while ((values = mysql_fetch_row (rows)) != NULL) {
        outcome->returned++;
        const unsigned long *lengths = mysql_fetch_lengths (rows);
        s_note_size (conn, n, lengths);
        if (outcome->refused)
            continue; /* the stream is read to its end */
        for (unsigned int i = 0; i < n; i++)
            sizes[i] = lengths[i];
        if (sink->row (sink->arg, (int) n, (const char *const *) values, sizes) != 0)
            s_refuse_large (conn, outcome, error);
    }

    free (sizes);
}

/* Reads one result of a statement.  A procedure has several. */
static void s_text_result (txc_rm_conn_t *conn, const my_verdict_t *verdict, const txc_rm_sink_t *sink,
                           my_outcome_t *outcome, txc_rm_error_t *error)
{
    my_note_state (conn);
    txc_rm_error_t ignored;
    MYSQL_RES *rows = mysql_use_result (conn->my);
    if (rows) {
        if (outcome->rows && !outcome->refused)
            s_refuse_second (outcome, error);
        outcome->rows = true;
        s_text_rows (conn, rows, sink, outcome, error);
    }

    if (mysql_errno (conn->my) != 0) {
        outcome->rc = my_error (conn, "", outcome->refused ? &ignored : error);
    } else if (!rows && mysql_affected_rows (conn->my) != UINT64_MAX) {
        s_count (conn, verdict, mysql_affected_rows (conn->my), outcome);
        outcome->insert_id = mysql_insert_id (conn->my);
    }

    if (rows)
        mysql_free_result (rows);
}

my_outcome_t my_result_text (txc_rm_conn_t *conn, const my_verdict_t *verdict, const txc_rm_sink_t *sink,
                             txc_rm_error_t *error)
{
    my_outcome_t outcome = {0};
    txc_rm_error_t ignored;
    if (mysql_read_query_result (conn->my) != 0) {
        outcome.rc = my_error (conn, "", error);
        return outcome;
    }

    char tag[128];
    int next;
    do {
        s_text_result (conn, verdict, sink, &outcome, error);
        copy_text (tag, sizeof tag, mysql_info (conn->my));
        next = outcome.rc == 0 ? mysql_next_result (conn->my) : -1;
    } while (next == 0);

    if (next > 0)
        outcome.rc = my_error (conn, "", outcome.refused ? &ignored : error);

    s_done (sink, verdict->kind, &outcome, tag);
    return outcome;
}

my_outcome_t my_result_chained (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                const txc_rm_sink_t *sink)
{
    my_verdict_t verdict = my_sql_filter (statement->sql, statement->size);
    my_outcome_t outcome = {.insert_id = mysql_insert_id (conn->my)};
    my_note_state (conn);
    s_count (conn, &verdict, mysql_affected_rows (conn->my), &outcome);
    s_done (sink, verdict.kind, &outcome, statement->n_params == 0 ? mysql_info (conn->my) : "");
    return outcome;
}

/* --- prepared --------------------------------------------------------------------------------------- */

/* Buffers for the columns of a prepared statement's rows; every value is fetched as text. */
typedef struct s_row {
    unsigned int n;
    MYSQL_BIND *binds;
    unsigned long *lengths;
    my_bool_t *nulls;
    const char **values;
    size_t *sizes;
} s_row_t;

static void s_row_init (s_row_t *row, unsigned int n)
{
    *row = (s_row_t){.n = n};
    row->binds = mem_calloc (n, sizeof *row->binds);
    row->lengths = mem_calloc (n, sizeof *row->lengths);
    row->nulls = mem_calloc (n, sizeof *row->nulls);
    row->values = mem_calloc (n, sizeof *row->values);
    row->sizes = mem_calloc (n, sizeof *row->sizes);

    for (unsigned int i = 0; i < n; i++) {
        MYSQL_BIND *bind = &row->binds[i];
        bind->buffer_type = MYSQL_TYPE_STRING;
        bind->buffer = mem_alloc (S_COLUMN_FIRST);
        bind->buffer_length = S_COLUMN_FIRST;
        bind->length = &row->lengths[i];
        bind->is_null = &row->nulls[i];
    }
}

static void s_row_fini (s_row_t *row)
{
    for (unsigned int i = 0; i < row->n; i++)
        free (row->binds[i].buffer);
    free (row->binds);
    free (row->lengths);
    free (row->nulls);
    free (row->values);
    free (row->sizes);
}

/* Fetches the values again that did not fit, into larger buffers.  False if there is no memory for a
 * value. */
static bool s_row_complete (s_row_t *row, MYSQL_STMT *stmt)
{
    bool grown = false;
    for (unsigned int i = 0; i < row->n; i++) {
        MYSQL_BIND *bind = &row->binds[i];
        if (!row->nulls[i] && row->lengths[i] > bind->buffer_length) {
            char *buffer = malloc (row->lengths[i]);
            if (!buffer)
                return false;
            free (bind->buffer);
            bind->buffer = buffer;
            bind->buffer_length = row->lengths[i];
            if (mysql_stmt_fetch_column (stmt, bind, i, 0) != 0)
                return false;
            grown = true;
        }
        row->values[i] = row->nulls[i] ? NULL : bind->buffer;
        row->sizes[i] = row->nulls[i] ? 0 : row->lengths[i];
    }
    return !grown || mysql_stmt_bind_result (stmt, row->binds) == 0;
}

/* If an error arrives after the columns of a result, the connection has its number, and the statement has
 * 0. */
static int s_stmt_error (txc_rm_conn_t *conn, MYSQL_STMT *stmt, txc_rm_error_t *error)
{
    if (mysql_stmt_errno (stmt) == 0)
        return my_error (conn, "", error);
    return my_take_error (conn, mysql_stmt_errno (stmt), mysql_stmt_sqlstate (stmt), mysql_stmt_error (stmt),
                          "", error);
}

static void s_prepared_rows (txc_rm_conn_t *conn, MYSQL_STMT *stmt, MYSQL_RES *columns,
                             const txc_rm_sink_t *sink, my_outcome_t *outcome, txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    s_row_t row;
    s_row_init (&row, mysql_num_fields (columns));
    if (!outcome->refused && s_columns (sink, mysql_fetch_fields (columns), row.n) != 0)
        s_refuse_large (conn, outcome, error);
    s_expect_first (conn, columns, sink);

    int rc = mysql_stmt_bind_result (stmt, row.binds) ? 1 : 0;
    while (rc == 0 && ((rc = mysql_stmt_fetch (stmt)) == 0 || rc == MYSQL_DATA_TRUNCATED)) {
        rc = 0;
        outcome->returned++;
        s_note_size (conn, row.n, row.lengths);
        if (outcome->refused)
            continue;
        if (!s_row_complete (&row, stmt))
            s_refuse (outcome, error, TXC_ENOMEM, "out of memory for a value of the result");
        else if (sink->row (sink->arg, (int) row.n, row.values, row.sizes) != 0)
            s_refuse_large (conn, outcome, error);
    }

    if (rc != MYSQL_NO_DATA)
        outcome->rc = s_stmt_error (conn, stmt, outcome->refused ? &ignored : error);
    s_row_fini (&row);
}

static void s_prepared_result (txc_rm_conn_t *conn, MYSQL_STMT *stmt, const my_verdict_t *verdict,
                               const txc_rm_sink_t *sink, my_outcome_t *outcome, txc_rm_error_t *error)
{
    my_note_state (conn);
    MYSQL_RES *columns = mysql_stmt_result_metadata (stmt);
    if (columns) {
        if (outcome->rows && !outcome->refused)
            s_refuse_second (outcome, error);
        outcome->rows = true;
        s_prepared_rows (conn, stmt, columns, sink, outcome, error);
        mysql_free_result (columns);
        mysql_stmt_free_result (stmt);
    } else if (mysql_stmt_affected_rows (stmt) != UINT64_MAX) {
        s_count (conn, verdict, mysql_stmt_affected_rows (stmt), outcome);
        outcome->insert_id = mysql_stmt_insert_id (stmt);
    }
}

static int s_bind_params (txc_rm_conn_t *conn, MYSQL_STMT *stmt, const txc_rm_statement_t *statement,
                          MYSQL_BIND *binds, my_value_t *values, txc_rm_error_t *error)
{
    for (int i = 0; i < statement->n_params; i++) {
        int rc = my_bind_param (conn, i, &statement->params[i], &binds[i], &values[i], error);
        if (rc != 0)
            return rc;
    }
    return mysql_stmt_bind_param (stmt, binds) ? s_stmt_error (conn, stmt, error) : 0;
}

static int s_execute (txc_rm_conn_t *conn, MYSQL_STMT *stmt, const txc_rm_statement_t *statement,
                      txc_rm_error_t *error)
{
    MYSQL_BIND *binds = mem_calloc ((size_t) statement->n_params, sizeof *binds);
    my_value_t *values = mem_calloc ((size_t) statement->n_params, sizeof *values);
    int rc = s_bind_params (conn, stmt, statement, binds, values, error);
    if (rc == 0 && mysql_stmt_execute (stmt) != 0)
        rc = s_stmt_error (conn, stmt, error);
    free (binds);
    free (values);
    return rc;
}

my_outcome_t my_result_prepared (txc_rm_conn_t *conn, MYSQL_STMT *stmt, const my_verdict_t *verdict,
                                 const txc_rm_statement_t *statement, const txc_rm_sink_t *sink,
                                 txc_rm_error_t *error)
{
    my_outcome_t outcome = {.rc = s_execute (conn, stmt, statement, error)};
    txc_rm_error_t ignored;
    int next = outcome.rc == 0 ? 0 : -1;
    while (next == 0) {
        s_prepared_result (conn, stmt, verdict, sink, &outcome, error);
        next = outcome.rc == 0 ? mysql_stmt_next_result (stmt) : -1;
    }

    if (next > 0)
        outcome.rc = s_stmt_error (conn, stmt, outcome.refused ? &ignored : error);

    s_done (sink, verdict->kind, &outcome, "");
    return outcome;
}

bool my_is_bloated (const txc_rm_conn_t *conn)
{
    return conn->is_bloated;
}
