/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_copy.h"

#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "txsql/sql_result.h"

enum { PIECE_SIZE = 256 << 10 };

sql_copy_t sql_copy_of (sql_token_t token)
{
    if (!sql_is (token, "copy"))
        return SQL_NO_COPY;

    for (long depth = 0; token.type != TOKEN_END; token = sql_next (token)) {
        depth += (token.type == '(') - (token.type == ')');
        if (depth == 0 && sql_is (token, "from to") && sql_is (sql_next (token), "stdin stdout"))
            return sql_is (token, "from") ? SQL_COPY_IN : SQL_COPY_OUT;
    }
    return SQL_NO_COPY;
}

/* As in psql, nobody is asked to type the data of a COPY that has failed. */
void sql_copy_skip (sql_input_t *data)
{
    sql_line_t line;
    while (!sql_input_is_terminal (data) && sql_input_read (data, SQL_FOR_DATA, &line) &&
           !sql_line_ends_data (&line))
        continue;
}

typedef struct s_upload {
    sql_shell_t *shell;
    const char *rm;
    uint64_t first_line; /* of the data in the shell's file; 0: it is not in that file */
    buffer_t piece;
} s_upload_t;

/* The server names the line of the data in its context, such as "(COPY t, line 7: ...". */
static sql_status_t s_check (s_upload_t *upload, int rc)
{
    const char *context = rc == TXC_ERM ? strstr (txc_tx_error (upload->shell->tx).text, "(COPY ") : NULL;
    const char *line = context ? strstr (context, ", line ") : NULL;
    if (line && upload->first_line)
        upload->shell->line = upload->first_line - 1 + strtoull (line + strlen (", line "), NULL, 10);
    return sql_shell_check (upload->shell, rc);
}

static sql_status_t s_send (s_upload_t *upload, bool is_last)
{
    sql_shell_t *shell = upload->shell;
    txc_result_t *result = NULL;
    sql_shell_wait (shell);
    int rc = txc_tx_copy_data (shell->tx, upload->rm, upload->piece.bytes, upload->piece.size);
    if (rc == TXC_OK && is_last)
        rc = txc_tx_copy_end (shell->tx, upload->rm, &result);
    upload->piece.size = 0;

    sql_status_t status = s_check (upload, rc);
    if (status == SQL_OK && is_last)
        sql_result_print (shell, result);
    txc_result_destroy (&result);
    return status;
}

static sql_status_t s_upload (s_upload_t *upload, sql_input_t *data, bool is_inline)
{
    sql_shell_t *shell = upload->shell;
    sql_line_t line;
    while (sql_input_read (data, SQL_FOR_DATA, &line)) {
        if (sql_line_ends_data (&line))
            return s_send (upload, true);
        if (is_inline && !upload->first_line)
            upload->first_line = line.number;

        buffer_add (&upload->piece, line.text, line.size + line.end_size);
        if (upload->piece.size >= PIECE_SIZE && s_send (upload, false) != SQL_OK) {
            if (!shell->is_loading)
                sql_copy_skip (data);
            return SQL_FAILED;
        }
    }

    if (!sql_input_failure (data) && !shell->is_loading)
        return s_send (upload, true);
    shell->is_astray = true;
    txc_tx_set_rollback_only (shell->tx, "the data of a COPY is incomplete");
    if (sql_input_failure (data))
        return sql_shell_fail (shell, upload->rm, "cannot read the data of COPY: %s",
                               sql_input_failure (data));
    return sql_shell_fail (shell, upload->rm,
                           "the data of COPY does not end with \\. ; is the file cut off?");
}

sql_status_t sql_copy_in (sql_shell_t *shell, sql_database_t *database, const char *sql, sql_input_t *data,
                          bool is_inline)
{
    if (sql_database_run (shell, database, sql, NULL) != SQL_OK) {
        if (!shell->is_loading)
            sql_copy_skip (data);
        return SQL_FAILED;
    }

    s_upload_t upload = {.shell = shell, .rm = database->rm};
    sql_status_t status = s_upload (&upload, data, is_inline);
    database->has_failed = status != SQL_OK;
    free (upload.piece.bytes);
    return status;
}

sql_status_t sql_copy_out (sql_shell_t *shell, sql_database_t *database, const char *sql)
{
    txc_result_t *rows = NULL;
    sql_shell_wait (shell);
    sql_status_t status =
        sql_shell_check (shell, txc_tx_query (shell->tx, database->rm, sql, 0, NULL, &rows));
    while (status == SQL_OK && rows) {
        for (int row = 0; row < txc_result_rows (rows); row++) {
            size_t size;
            const char *line = txc_result_value (rows, row, 0, &size);
            tool_print_data (shell->out, line, size);
        }
        if (fflush (shell->out) != 0 || ferror (shell->out))
            break; /* The caller tells it. */
        sql_shell_wait (shell);
        status = sql_shell_check (shell, txc_tx_fetch (shell->tx, &rows));
    }

    txc_result_destroy (&rows);
    database->has_failed = status != SQL_OK;
    return status;
}
