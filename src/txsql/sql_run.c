/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_run.h"

#include <string.h>

#include <txcoord/txc_control.h>

#include "txsql/sql_command.h"
#include "txsql/sql_copy.h"
#include "txsql/sql_interrupt.h"
#include "txsql/sql_statement.h"

/* Runs a statement in a transaction of its own. */
static sql_status_t s_run_alone (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split,
                                 sql_input_t *data)
{
    /* A session would only cost the agent a connection if it ended with its first statement.  But only a
     * session may take PostgreSQL's advisory locks that outlast a transaction. */
    bool needs_session =
        !shell->is_last || sql_statement_is_setting (item->text) || strcasestr (item->text, "advisory_lock");
    shell->tx = sql_shell_begin (shell, NULL, needs_session ? TXC_RESERVE : TXC_REUSE);
    if (!shell->tx) {
        shell->is_astray = true;
        return SQL_FAILED;
    }

    shell->is_alone = true;
    sql_status_t status = sql_statement_run (shell, item, split, data);
    if (status == SQL_OK && sql_interrupt_is_pending()) /* the interrupt came while the rows were printed */
        status = sql_shell_tell_canceled (shell);
    if (status == SQL_OK) {
        bool quiet = shell->quiet;
        shell->quiet = true; /* that it was committed goes without saying */
        status = sql_command_commit (shell);
        shell->quiet = quiet;
    }
    sql_command_drop (shell);
    return status;
}

static sql_status_t s_run_statement (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split,
                                     sql_input_t *data)
{
    sql_status_t status;
    if (!*item->rm) {
        status = sql_shell_fail (shell, NULL,
                                 "begin the statement with the name of its resource manager, for example "
                                 "@bank_pg SELECT 1; (\\rms lists the names, and --load runs a dump)");
        if (sql_copy_of (sql_first (item->text, false)) == SQL_COPY_IN)
            shell->is_astray = true;
    } else if (shell->tx) {
        status = sql_statement_run (shell, item, split, data);
    } else {
        status = s_run_alone (shell, item, split, data);
    }

    /* Without their BEGIN, the next statements would each commit. */
    bool begins = sql_is (sql_first (item->text, false), "begin start xa");
    if (status != SQL_OK && (begins || sql_statement_is_setting (item->text)))
        shell->is_astray = true;
    return status;
}

/* The transaction must not commit without the statement that could not be read. */
static sql_status_t s_refuse (sql_shell_t *shell, const char *why)
{
    shell->is_astray = true;
    if (shell->tx) {
        txc_tx_set_rollback_only (shell->tx, why);
        shell->doomed = true;
    }
    return sql_shell_fail (shell, NULL, "%s", why);
}

sql_status_t sql_run_item (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split, sql_input_t *data)
{
    sql_status_t status = SQL_OK;
    shell->line = item->line;
    if (item->kind == SQL_COMMAND)
        status = sql_command_run (shell, item->text);
    else if (item->kind == SQL_STATEMENT)
        status = s_run_statement (shell, item, split, data);
    else if (item->kind == SQL_UNREADABLE)
        status = s_refuse (shell, item->text);

    /* The splitter can have asked in vain for a statement that has then not run. */
    for (sql_database_t *database = shell->databases; database; database = database->next) {
        if (database->knowledge == SQL_UNANSWERED) {
            database->knowledge = SQL_UNASKED;
            shell->is_astray = true;
            status = SQL_FAILED;
        }
    }
    fflush (shell->out);
    return sql_shell_note (shell, status);
}

bool sql_run_script (sql_shell_t *shell, sql_input_t *input, sql_input_t *data, bool keep_going)
{
    sql_split_t *split = sql_split_new (input, NULL, sql_database_syntax, shell);
    bool go_on = true;
    for (sql_item_t item = {.kind = SQL_COMMAND}; go_on && item.kind != SQL_END;) {
        item = sql_split_next (split);
        shell->is_last = !shell->has_next_script && sql_split_is_exhausted (split);
        sql_status_t status = sql_run_item (shell, &item, split, data);
        if (status != SQL_OK && keep_going && shell->is_astray)
            fputs ("the script ends here in spite of --keep-going, because its next statements could do "
                   "something else than it means\n",
                   shell->errors);
        go_on = !shell->quit && (status == SQL_OK || (keep_going && !shell->is_astray));
    }
    sql_split_destroy (&split);
    return go_on;
}
