/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_shell.h"

#include "cli/output.h"
#include "cli/terminal.h"

sql_status_t sql_shell_note (sql_shell_t *self, sql_status_t status)
{
    if (status > self->status)
        self->status = status;
    return status;
}

sql_status_t sql_shell_tell (sql_shell_t *self, txc_error_info_t error)
{
    fprintf (self->errors, "%serror:%s ", tool_colour (self->errors, TOOL_RED),
             tool_colour (self->errors, TOOL_PLAIN));
    if (*error.rm)
        tool_print (self->errors, "@%s: ", error.rm);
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
    return SQL_FAILED;
}

void sql_shell_drop (sql_shell_t *self)
{
    txc_tx_destroy (&self->tx);
    self->doomed = self->is_snapshot = false;
}

void sql_shell_end (sql_shell_t *self)
{
    if (self->is_snapshot) /* no work is lost */
        sql_shell_drop (self);
    if (!self->tx)
        return;

    tool_print (self->errors, "the transaction %s was still open, and is rolled back\n",
                txc_tx_gtrid (self->tx));
    txc_tx_rollback (self->tx);
    txc_tx_destroy (&self->tx);
    sql_shell_note (self, SQL_ROLLED_BACK);
}
