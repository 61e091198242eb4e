/* SPDX-License-Identifier: Apache-2.0 */
/* sql_run.c - sql_shell_run: runs a command or a statement, and prints its result. */
#include "config.h"

#include "txsql/sql_shell.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "txsql/sql_command.h"
#include "txsql/sql_interrupt.h"

/* --- results ----------------------------------------------------------------- */

/* True if the value can be printed as it is.  Bytes may be text, too: MariaDB calls CONCAT (@@time_zone, 1)
 * binary.  But in CSV and JSON, a program could not tell such text from the hexadecimal form. */
static bool s_is_text (tool_format_t format, txc_type_t type, const char *value, size_t size)
{
    if ((format == TOOL_CSV || format == TOOL_JSON) && type == TXC_BYTES)
        return false;
    if (format == TOOL_JSON && !utf8_is_valid (value, size))
        return false;
    for (size_t i = 0; i < size && type == TXC_BYTES; i++)
        if (!isprint ((unsigned char) value[i]) && !isspace ((unsigned char) value[i]))
            return false;
    return !memchr (value, 0, size);
}

/* Adds a cell with a value.  A value that is no text is shown as PostgreSQL shows bytes: "\\x00ff". */
static void s_add_value (tool_table_t *table, tool_format_t format, const txc_result_t *result, int row,
                         int column)
{
    size_t size;
    const char *value = txc_result_value (result, row, column, &size);
    if (!value || s_is_text (format, txc_result_kind (result, column), value, size)) {
        tool_table_add (table, value);
        return;
    }

    char *hex = mem_alloc (2 * size + 3), *at = hex + sprintf (hex, "\\x");
    for (size_t i = 0; i < size; i++)
        at += sprintf (at, "%02x", (unsigned) (unsigned char) value[i]);
    tool_table_add (table, hex);
    free (hex);
}

static void s_print_rows (const sql_shell_t *self, const txc_result_t *result)
{
    int n_columns = txc_result_columns (result), n_rows = txc_result_rows (result);
    tool_table_t *table = tool_table_new (n_columns);
    for (int column = 0; column < n_columns; column++) {
        tool_table_add (table, txc_result_name (result, column));
        if (txc_result_kind (result, column) == TXC_BOOLEAN)
            tool_table_set_boolean (table, column);
    }

    for (int row = 0; row < n_rows; row++)
        for (int column = 0; column < n_columns; column++)
            s_add_value (table, self->format, result, row, column);
    tool_table_print (table, self->format, self->null, self->out);
    tool_table_destroy (&table);
    if (self->format == TOOL_ALIGNED)
        tool_print (self->out, "(%d row%s)\n", n_rows, n_rows == 1 ? "" : "s");
}

static void s_print_result (const sql_shell_t *self, const txc_result_t *result)
{
    if (txc_result_columns (result) > 0) {
        s_print_rows (self, result);
        return;
    }
    if (self->format != TOOL_ALIGNED || self->quiet)
        return;

    const char *tag = txc_result_tag (result);
    int64_t affected = txc_result_affected (result);
    if (*tag)
        tool_print (self->out, "%s\n", tag);
    else if (affected >= 0)
        tool_print (self->out, "OK, %" PRId64 " row%s affected\n", affected, affected == 1 ? "" : "s");
    else
        fprintf (self->out, "OK\n");
}

/* --- statements ------------------------------------------------------------------ */

/* Splits "@rm SQL"; *sql becomes the SQL.  False if it is not of that form. */
static bool s_split (const char *text, char rm[RM_NAME_MAX + 1], const char **sql)
{
    size_t size = *text == '@' ? strcspn (text + 1, " \t\r\n") : 0;
    if (size == 0 || size > RM_NAME_MAX)
        return false;
    memcpy (rm, text + 1, size);
    rm[size] = '\0';
    *sql = text + 1 + size;
    *sql += strspn (*sql, " \t\r\n");
    return **sql != '\0';
}

/* The statement may have finished before the interrupt, but its transaction cannot commit in either case. */
static sql_status_t s_tell_canceled (sql_shell_t *self, bool is_alone)
{
    self->doomed = true;
    if (is_alone)
        fputs ("\ncanceled: the statement's transaction is rolled back\n", self->errors);
    else
        tool_print (self->errors,
                    "\ncanceled: nothing of the transaction %s will be committed; end it with \\rollback\n",
                    txc_tx_gtrid (self->tx));
    return SQL_FAILED;
}

/* Runs the statement in the open transaction.  is_alone: the transaction was begun for this statement. */
static sql_status_t s_execute (sql_shell_t *self, const char *rm, const char *sql, bool is_alone)
{
    txc_result_t *result = NULL;
    tool_progress_start ("running the statement");
    sql_interrupt_watch (self->tx);
    int rc = txc_tx_exec (self->tx, rm, sql, 0, NULL, &result);
    bool is_canceled = sql_interrupt_unwatch();
    tool_progress_stop();
    if (is_canceled) {
        txc_result_destroy (&result);
        return s_tell_canceled (self, is_alone);
    }
    if (rc == TXC_OK) {
        s_print_result (self, result);
        txc_result_destroy (&result);
        return SQL_OK;
    }

    sql_shell_tell (self, txc_tx_error (self->tx));
    self->doomed = txc_tx_is_rollback_only (self->tx);
    return SQL_FAILED;
}

/* Runs a statement in a transaction of its own. */
static sql_status_t s_execute_alone (sql_shell_t *self, const char *rm, const char *sql)
{
    self->tx = txc_tx_begin (self->client, NULL);
    if (!self->tx)
        return sql_shell_tell (self, txc_last_error());

    sql_status_t status = s_execute (self, rm, sql, true);
    if (status == SQL_OK && sql_interrupt_is_pending()) /* the interrupt came while the rows were printed */
        status = s_tell_canceled (self, true);
    if (status == SQL_OK) {
        bool quiet = self->quiet;
        self->quiet = true; /* that it was committed goes without saying */
        status = sql_command_commit (self);
        self->quiet = quiet;
    }
    sql_shell_drop (self);
    return status;
}

sql_status_t sql_shell_run (sql_shell_t *self, const char *text)
{
    if (*text == '\\')
        return sql_shell_note (self, sql_command_run (self, text));

    char rm[RM_NAME_MAX + 1];
    const char *sql;
    sql_status_t status = SQL_FAILED;
    if (!s_split (text, rm, &sql))
        fprintf (self->errors, "error: begin the statement with the name of its resource manager, for "
                               "example @bank_pg SELECT 1; (\\rms lists the names)\n");
    else if (self->tx)
        status = s_execute (self, rm, sql, false);
    else
        status = s_execute_alone (self, rm, sql);
    return sql_shell_note (self, status);
}
