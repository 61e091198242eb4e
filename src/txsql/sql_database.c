/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_database.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/terminal.h"
#include "txsql/sql_interrupt.h"

enum { SECOND_CONNECTION_MS = 2000 }; /* the time-out of a question beside a branch of the script */

sql_database_t *sql_database_find (sql_shell_t *shell, const char *rm)
{
    sql_database_t **link = &shell->databases;
    while (*link && strncmp ((*link)->rm, rm, RM_NAME_MAX) != 0)
        link = &(*link)->next;
    if (!*link) {
        *link = mem_calloc (1, sizeof **link);
        copy_text ((*link)->rm, sizeof (*link)->rm, rm);
    }
    return *link;
}

void sql_database_destroy_all (sql_shell_t *shell)
{
    for (sql_database_t *self; (self = shell->databases) != NULL; free (self)) {
        shell->databases = self->next;
        free (self->resets.bytes);
    }
}

const char *sql_value (const txc_result_t *result, int column)
{
    const char *value = txc_result_value (result, 0, column, NULL);
    return value ? value : "";
}

/* --- the syntax ------------------------------------------------------------------------ */

static void s_set_mode (sql_database_t *self, const char *mode)
{
    self->syntax.single_escapes = !words_have (mode, ",", "NO_BACKSLASH_ESCAPES");
    self->syntax.double_escapes = self->syntax.single_escapes && !words_have (mode, ",", "ANSI_QUOTES");
}

sql_status_t sql_database_read_mode (sql_shell_t *shell, sql_database_t *self)
{
    txc_result_t *result;
    if (sql_database_ask (shell, self, &result, "SELECT @@sql_mode LIMIT 1") != SQL_OK)
        return SQL_FAILED;
    s_set_mode (self, sql_value (result, 0));
    txc_result_destroy (&result);
    return SQL_OK;
}

sql_token_t sql_database_tokens (const sql_database_t *self, const char *sql)
{
    return sql_next ((sql_token_t){.text = sql,
                                   .is_mysql = self->syntax.dialect == SQL_MYSQL,
                                   .has_plain_backslashes = !self->syntax.single_escapes});
}

/* The version is "PostgreSQL 15.18 ...", "10.11.19-MariaDB..." or "9.7.0". */
static sql_syntax_t s_syntax_of (const char *version)
{
    unsigned major, minor, patch;
    if (sscanf (version, "PostgreSQL %3u", &major) == 1)
        return (sql_syntax_t){.dialect = SQL_POSTGRESQL, .version = major * 10000};
    if (sscanf (version, "%3u.%2u.%2u", &major, &minor, &patch) != 3)
        return (sql_syntax_t){.dialect = SQL_OTHER};
    return (sql_syntax_t){.dialect = SQL_MYSQL,
                          .is_mariadb = strstr (version, "MariaDB") != NULL,
                          .version = major * 10000 + minor * 100 + patch};
}

/* Returns as txc_tx_exec.  Services and XA switches refuse the question, without any effect. */
static int s_question (sql_database_t *self, txc_tx_t *tx)
{
    txc_result_t *result;
    int rc = txc_tx_exec (tx, self->rm, "SELECT version()", 0, NULL, &result);
    if (rc != TXC_OK) {
        bool is_no_sql =
            rc == TXC_EINVAL || rc == TXC_EREFUSED || strcmp (txc_tx_error (tx).sqlstate, "42601") == 0;
        return is_no_sql ? TXC_OK : rc;
    }
    self->syntax = s_syntax_of (sql_value (result, 0));
    txc_result_destroy (&result);
    if (self->syntax.dialect == SQL_OTHER)
        return TXC_OK;

    bool is_mysql = self->syntax.dialect == SQL_MYSQL;
    rc = txc_tx_exec (tx, self->rm,
                      is_mysql ? "SELECT DATABASE(), @@sql_mode"
                               : "SELECT pg_catalog.current_database(), "
                                 "pg_catalog.current_setting('standard_conforming_strings')",
                      0, NULL, &result);
    if (rc != TXC_OK)
        return rc;

    copy_text (self->name, sizeof self->name, sql_value (result, 0));
    if (is_mysql)
        s_set_mode (self, sql_value (result, 1));
    else
        self->syntax.single_escapes = strcmp (sql_value (result, 1), "off") == 0;
    txc_result_destroy (&result);
    return TXC_OK;
}

/* In the script's own transaction, the question would take the snapshot, and change ROW_COUNT().  So it has a
 * transaction of its own, unless the script may hold the last connection.  It uses the script's session if
 * that is free. */
static sql_status_t s_learn (sql_shell_t *shell, sql_database_t *self)
{
    bool holds_connection = self->has_branch || shell->is_snapshot;
    txc_tx_options_t options = {.name = "txsql dialect",
                                .timeout_ms = holds_connection ? SECOND_CONNECTION_MS : 0};
    txc_tx_t *tx = sql_shell_begin (shell, &options, TXC_QUESTION | (holds_connection ? 0 : TXC_REUSE));
    if (!tx)
        return SQL_FAILED;

    tool_progress_start ("asking the database for its version");
    sql_interrupt_watch (tx);
    int rc = s_question (self, tx);
    sql_interrupt_unwatch();
    tool_progress_stop();

    bool is_crowded = holds_connection && (rc == TXC_EOVERLOAD || rc == TXC_ETIMEDOUT);
    if (rc != TXC_OK && !is_crowded)
        sql_shell_tell (shell, txc_tx_error (tx));
    txc_tx_rollback (tx);
    txc_tx_destroy (&tx);
    if (!is_crowded)
        return rc == TXC_OK ? SQL_OK : SQL_FAILED;

    self->has_lost_counts = true;
    sql_shell_wait (shell);
    return sql_shell_check (shell, s_question (self, shell->tx));
}

sql_status_t sql_database_learn (sql_shell_t *shell, sql_database_t *self)
{
    if (self->knowledge == SQL_UNASKED)
        self->knowledge = s_learn (shell, self) == SQL_OK ? SQL_ANSWERED : SQL_UNANSWERED;
    return self->knowledge == SQL_ANSWERED ? SQL_OK : SQL_FAILED;
}

sql_syntax_t sql_database_syntax (void *arg, const char *rm, uint64_t line)
{
    sql_shell_t *shell = arg;
    sql_database_t *self = sql_database_find (shell, rm);
    shell->line = line;
    sql_database_learn (shell, self);
    return self->syntax;
}

/* --- statements -------------------------------------------------------------------------- */

/* A resource manager without SQL has no session, and is not asked for its dialect. */
static void s_note_session (const sql_shell_t *shell, sql_database_t *self, const char *sql)
{
    if (self->session == SQL_KEPT)
        return;
    if (txc_client_has_reserved (shell->client, self->rm))
        self->session = SQL_KEPT;
    else if (self->syntax.dialect != SQL_OTHER ||
             sql_is (sql_first (sql, false),
                     "select insert update delete replace merge with values table create "
                     "alter explain prepare declare call do"))
        self->session = SQL_FORGETFUL;
}

sql_status_t sql_database_run (sql_shell_t *shell, sql_database_t *self, const char *sql,
                               txc_result_t **result)
{
    sql_shell_wait (shell);
    sql_status_t status = sql_shell_check (shell, txc_tx_exec (shell->tx, self->rm, sql, 0, NULL, result));
    self->has_failed = status != SQL_OK;
    self->has_lost_counts = false;
    self->has_branch = true;
    if (self->has_failed)
        txc_result_destroy (result);
    else
        s_note_session (shell, self, sql);
    return status;
}

sql_status_t sql_database_ask (sql_shell_t *shell, sql_database_t *self, txc_result_t **result,
                               const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *sql;
    int size = vasprintf (&sql, format, args);
    va_end (args);
    ASSERT (size >= 0);

    sql_status_t status = sql_database_run (shell, self, sql, result);
    self->has_lost_counts = true;
    free (sql);
    return status;
}
