/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_shell.h"

#include <inttypes.h>

#include <txcoord/txc_control.h>

#include "cli/output.h"
#include "cli/terminal.h"
#include "txsql/sql_interrupt.h"

sql_status_t sql_shell_note (sql_shell_t *self, sql_status_t status)
{
    if (status > self->status)
        self->status = status;
    return status;
}

txc_tx_t *sql_shell_begin (sql_shell_t *self, const txc_tx_options_t *options, unsigned flags)
{
    txc_tx_t *tx = txc_tx_begin (self->client, options);
    if (tx && txc_tx_reserve (tx, flags) == TXC_OK)
        return tx;

    sql_shell_tell (self, tx ? txc_tx_error (tx) : txc_last_error());
    txc_tx_destroy (&tx);
    return NULL;
}

static void s_begin_error (sql_shell_t *self, const char *rm)
{
    fflush (self->out);
    if (self->file)
        tool_print (self->errors, "%s:%" PRIu64 ": ", self->file, self->line);
    fprintf (self->errors, "%serror:%s ", tool_colour (self->errors, TOOL_RED),
             tool_colour (self->errors, TOOL_PLAIN));
    if (rm && *rm)
        tool_print (self->errors, "@%s: ", rm);
}

sql_status_t sql_shell_tell (sql_shell_t *self, txc_error_info_t error)
{
    s_begin_error (self, error.rm);
    tool_print (self->errors, "%s", error.text);
    if (*error.sqlstate || error.native)
        fprintf (self->errors, " (");
    if (*error.sqlstate)
        tool_print (self->errors, "SQLSTATE %s%s", error.sqlstate, error.native ? ", " : "");
    if (error.native)
        fprintf (self->errors, "error %d", error.native);
    if (*error.sqlstate || error.native)
        fprintf (self->errors, ")");
    tool_print (self->errors, " [%s]\n", txc_code_name (error.code));
    if (error.code == TXC_ELOST && *error.rm) /* Without a resource manager, a guard's lock is lost. */
        self->is_astray = true;
    return SQL_FAILED;
}

sql_status_t sql_shell_fail (sql_shell_t *self, const char *rm, const char *format, ...)
{
    va_list args;
    s_begin_error (self, rm);
    va_start (args, format);
    tool_vprint (self->errors, format, args);
    va_end (args);
    fputc ('\n', self->errors);
    return SQL_FAILED;
}

/* The statement may have finished before the interrupt, but its transaction cannot commit in either case. */
sql_status_t sql_shell_tell_canceled (sql_shell_t *self)
{
    self->doomed = true;
    if (self->is_loading)
        fputs ("\ncanceled\n", self->errors);
    else if (self->is_alone)
        fputs ("\ncanceled: the statement's transaction is rolled back\n", self->errors);
    else
        tool_print (self->errors,
                    "\ncanceled: nothing of the transaction %s will be committed; end it with \\rollback\n",
                    txc_tx_gtrid (self->tx));
    return SQL_FAILED;
}

void sql_shell_wait (sql_shell_t *self)
{
    if (!self->is_loading) /* A load shows its own progress. */
        tool_progress_start ("running the statement");
    sql_interrupt_watch (self->tx);
}

sql_status_t sql_shell_check (sql_shell_t *self, int rc)
{
    bool is_canceled = sql_interrupt_unwatch();
    if (!self->is_loading)
        tool_progress_stop();
    if (is_canceled)
        return sql_shell_tell_canceled (self);
    if (rc == TXC_OK)
        return SQL_OK;

    sql_shell_tell (self, txc_tx_error (self->tx));
    self->doomed = txc_tx_is_rollback_only (self->tx);
    return SQL_FAILED;
}
