/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_load.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <txcoord/txc_control.h>

#include "base/mem.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "txsql/sql_block.h"
#include "txsql/sql_command.h"
#include "txsql/sql_interrupt.h"
#include "txsql/sql_native.h"
#include "txsql/sql_local.h"
#include "txsql/sql_renew.h"
#include "txsql/sql_statement.h"
#include "txsql/sql_words.h"

enum { DAY_MS = 24 * 60 * 60 * 1000, LIST_STATEMENTS = 1000, LIST_BYTES = 128 << 10 };

/* A statement that waits to be sent. */
typedef struct s_held {
    sql_database_t *database;
    char *sql;
    const char *file;
    uint64_t line;
} s_held_t;

typedef struct s_list {
    buffer_t held;
    size_t bytes;
} s_list_t;

typedef struct s_source {
    sql_database_t *database;
    const char *name;
    int fd;
    uint64_t size; /* 0: not known */
} s_source_t;

typedef struct s_load {
    sql_shell_t *shell;
    s_list_t inserts;   /* They share round trips. */
    s_list_t sequences; /* No rollback undoes setval, so these wait for as long as possible. */
    buffer_t changed;   /* a line for each call of setval that may have run */
} s_load_t;

int sql_load_open (const char *path, const char **name)
{
    bool is_standard = strcmp (path, "-") == 0;
    *name = is_standard ? "<stdin>" : path;
    int fd = is_standard ? dup (STDIN_FILENO) : open (path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        tool_print (stderr, "txsql: %s: %s\n", *name, strerror (errno));
    return fd;
}

/* --- lists ------------------------------------------------------------------------------- */

static void s_hold (sql_shell_t *shell, s_list_t *list, sql_database_t *database, const sql_item_t *item)
{
    s_held_t held = {database, mem_strdup (item->text), shell->file, item->line};
    buffer_add (&list->held, &held, sizeof held);
    list->bytes += item->size;
}

static void s_clear (s_list_t *list)
{
    for (uint32_t i = 0; i < ARRAY_COUNT (s_held_t, list->held); i++)
        free (ARRAY_OF (s_held_t, list->held)[i].sql);
    free (list->held.bytes);
    *list = (s_list_t){0};
}

/* Runs and empties the list. */
static sql_status_t s_send (sql_shell_t *shell, s_list_t *list)
{
    int n = (int) ARRAY_COUNT (s_held_t, list->held);
    if (n == 0)
        return SQL_OK;

    const s_held_t *held = ARRAY_OF (s_held_t, list->held);
    txc_statement_t *statements = mem_calloc ((size_t) n, sizeof *statements);
    for (int i = 0; i < n; i++) {
        statements[i] = (txc_statement_t){.rm = held[i].database->rm, .sql = held[i].sql};
        held[i].database->has_lost_counts = false;
    }

    sql_shell_wait (shell);
    int rc = txc_tx_exec_list (shell->tx, n, statements, NULL);
    int index = rc == TXC_OK ? 0 : txc_tx_report (shell->tx)->failed_statement;
    const s_held_t *failed = &held[index >= 0 && index < n ? index : 0];
    if (rc != TXC_OK) {
        shell->file = failed->file;
        shell->line = failed->line;
    }

    sql_status_t status = sql_shell_check (shell, rc);
    if (status != SQL_OK)
        sql_native_advise (shell, failed->database, failed->sql);
    free (statements);
    s_clear (list);
    return status;
}

/* True for SELECT pg_catalog.setval('schema.name', 7, true), which depends on no data and no setting. */
static bool s_sets_sequence (sql_token_t token)
{
    if (!sql_take (&token, "select") || !sql_take (&token, "pg_catalog") || token.type != '.')
        return false;
    token = sql_next (token);
    if (!sql_take (&token, "setval") || token.type != '(')
        return false;
    token = sql_next (token);
    if (token.type != TOKEN_STRING || !memchr (token.text, '.', token.size))
        return false;

    for (token = sql_next (token); token.type != ')'; token = sql_next (token))
        if (token.type != ',' && token.type != '-' && token.type != TOKEN_CONSTANT &&
            !sql_is (token, "true false"))
            return false;
    return sql_next (token).type == TOKEN_END;
}

/* False for what pg_dump writes after the values of sequences. */
static bool s_may_use_sequence (const char *sql, sql_token_t first)
{
    if (strcasestr (sql, "val(") || strcasestr (sql, "val (") || strcasestr (sql, "sequence"))
        return true;
    if (sql_is (first, "alter"))
        return !strcasestr (sql, " CONSTRAINT ") && !strcasestr (sql, " OWNER TO ") &&
               !strcasestr (sql, " ATTACH ");
    if (sql_is (first, "create"))
        return !sql_is (sql_next (first), "index unique trigger constraint policy statistics");
    if (sql_is (first, "select"))
        return !sql_is (sql_next (first), "pg_catalog");
    return !sql_is (first, "set reset comment grant revoke");
}

static void s_note_calls (s_load_t *load, const sql_database_t *database, sql_token_t token)
{
    for (; token.type != TOKEN_END; token = sql_next (token)) {
        if (!sql_is (sql_unquoted (token), "setval") || sql_next (token).type != '(')
            continue;
        const char *argument = sql_next (sql_next (token)).text;
        char *line = sql_format ("@%s %.*s\n", database->rm, (int) strcspn (argument, ",\n"), argument);
        buffer_add (&load->changed, line, strlen (line));
        free (line);
    }
}

/* Call this before a statement is sent. */
static void s_note_sequences (s_load_t *load, const sql_database_t *database, const char *sql)
{
    if (!strcasestr (sql, "setval"))
        return;

    sql_token_t first = sql_database_tokens (database, sql);
    bool is_block = database->syntax.dialect == SQL_POSTGRESQL && sql_is (first, "do");
    char *body = is_block ? sql_body_of (first) : NULL;
    s_note_calls (load, database, body ? sql_database_tokens (database, body) : first);
    free (body);
}

static sql_status_t s_send_sequences (s_load_t *load)
{
    const s_held_t *held = ARRAY_OF (s_held_t, load->sequences.held);
    for (uint32_t i = 0; i < ARRAY_COUNT (s_held_t, load->sequences.held); i++)
        s_note_sequences (load, held[i].database, held[i].sql);
    return s_send (load->shell, &load->sequences);
}

static void s_tell_sequences (s_load_t *load)
{
    if (load->changed.size == 0)
        return;

    fputs ("no rollback undoes setval, so check the values of these sequences:\n", load->shell->errors);
    buffer_add (&load->changed, "", 1);
    char *rest = (char *) load->changed.bytes;
    while (*rest)
        tool_print (load->shell->errors, "    %s\n", strsep (&rest, "\n"));
}

/* --- files ------------------------------------------------------------------------------- */

static sql_status_t s_run_statement (s_load_t *load, sql_database_t *database, const sql_item_t *item,
                                     sql_split_t *split)
{
    sql_shell_t *shell = load->shell;
    sql_token_t first = sql_database_tokens (database, item->text);
    bool is_insert = sql_is (first, "insert replace") && !strcasestr (item->text, "returning") &&
                     !strcasestr (item->text, "set_config");
    if (!is_insert) {
        bool is_skipped;
        if (s_send (shell, &load->inserts) != SQL_OK ||
            sql_native_skip (shell, database, item->text, &is_skipped) != SQL_OK)
            return SQL_FAILED;
        if (is_skipped)
            return SQL_OK;
    }
    if (sql_block_before (shell, database, item->text) != SQL_OK)
        return SQL_FAILED;
    if (s_sets_sequence (first)) {
        s_hold (shell, &load->sequences, database, item);
        database->has_held_sequences = true;
        return SQL_OK;
    }
    if (database->has_held_sequences && s_may_use_sequence (item->text, first)) {
        database->has_held_sequences = false;
        if (s_send_sequences (load) != SQL_OK)
            return SQL_FAILED;
    }

    s_note_sequences (load, database, item->text);
    if (is_insert) {
        s_hold (shell, &load->inserts, database, item);
        bool is_full = load->inserts.bytes >= LIST_BYTES ||
                       ARRAY_COUNT (s_held_t, load->inserts.held) == LIST_STATEMENTS;
        return is_full ? s_send (shell, &load->inserts) : SQL_OK;
    }

    sql_status_t status = sql_statement_run (shell, item, split, NULL);
    if (status != SQL_OK)
        sql_native_advise (shell, database, item->text);
    return status == SQL_OK ? sql_block_after (shell, database) : status;
}

static sql_status_t s_run_item (s_load_t *load, sql_database_t *database, const sql_item_t *item,
                                sql_split_t *split)
{
    sql_shell_t *shell = load->shell;
    shell->line = item->line;
    if (sql_interrupt_is_pending())
        return sql_shell_tell_canceled (shell);
    if (item->kind == SQL_STATEMENT)
        return s_run_statement (load, database, item, split);

    if (s_send (shell, &load->inserts) != SQL_OK)
        return SQL_FAILED;
    if (item->kind == SQL_UNREADABLE)
        return sql_shell_fail (shell, database->rm, "%s", item->text);
    return item->kind == SQL_COMMAND ? sql_native_command (shell, database, item->text)
                                     : sql_block_end_session (shell, database);
}

static bool s_show_progress (void *arg, uint64_t offset)
{
    const s_source_t *source = arg;
    char text[160];
    if (source->size > 0)
        snprintf (text, sizeof text, "loading @%s: %" PRIu64 " of %" PRIu64 " MB, %" PRIu64 " %%",
                  source->database->rm, offset / 1000000, source->size / 1000000,
                  100 * offset / source->size);
    else
        snprintf (text, sizeof text, "loading @%s: %" PRIu64 " MB", source->database->rm, offset / 1000000);
    tool_progress_change (text);
    return !sql_interrupt_is_pending();
}

static sql_status_t s_run_file (s_load_t *load, s_source_t *source)
{
    sql_shell_t *shell = load->shell;
    sql_database_t *database = source->database;
    sql_input_t *input = sql_input_of_file (source->fd);
    sql_split_t *split = sql_split_new (input, database->rm, sql_database_syntax, shell);
    sql_input_raise_limit (input, txc_client_statement_size (shell->client));
    sql_input_watch (input, s_show_progress, source);
    shell->file = source->name;
    shell->line = 1;

    /* As with the database's own client, a file does not get the settings of an earlier one. */
    sql_status_t status = sql_renew (shell, database);
    database->has_branch = true;
    for (sql_item_t item = {.kind = SQL_COMMAND}; status == SQL_OK && item.kind != SQL_END;) {
        item = sql_split_next (split);
        status = s_run_item (load, database, &item, split);
    }
    if (status == SQL_OK)
        sql_native_tell_skipped (shell);

    sql_split_destroy (&split);
    sql_input_destroy (&input);
    return status;
}

/* --- the transaction ---------------------------------------------------------------------- */

/* A write to a table without transactions can make the outcome mixed. */
static sql_status_t s_roll_back (sql_shell_t *shell, bool has_set_sequences)
{
    tool_progress_start ("rolling back");
    int rc = txc_tx_rollback (shell->tx);
    tool_progress_stop();
    if (rc == TXC_OK || rc == TXC_ETIMEDOUT) {
        tool_print (shell->errors, "%s loaded: %s is %srolled back\n",
                    has_set_sequences ? "no rows were" : "nothing was", txc_tx_gtrid (shell->tx),
                    rc == TXC_OK ? "" : "being ");
        return SQL_FAILED;
    }

    tool_print (shell->errors, "the load has failed, but a part of %s may stay\n", txc_tx_gtrid (shell->tx));
    sql_shell_tell (shell, txc_tx_error (shell->tx));
    return SQL_UNKNOWN;
}

static sql_status_t s_run_all (sql_shell_t *shell, s_source_t *sources, int n, uint32_t timeout_ms)
{
    txc_tx_options_t options = {.name = "txsql load", .timeout_ms = timeout_ms ? timeout_ms : DAY_MS};
    shell->tx = txc_tx_begin (shell->client, &options);
    if (!shell->tx)
        return sql_shell_tell (shell, txc_last_error());

    s_load_t load = {.shell = shell};
    sql_status_t status = SQL_OK;
    shell->is_loading = true;
    sql_interrupt_open();
    tool_progress_start ("loading");
    for (int i = 0; i < n && status == SQL_OK; i++)
        status = s_run_file (&load, &sources[i]);
    if (status == SQL_OK)
        status = s_send_sequences (&load);
    s_clear (&load.inserts);
    s_clear (&load.sequences);

    shell->file = NULL;
    if (status == SQL_OK)
        status = sql_command_commit (shell);
    if (status == SQL_FAILED)
        status = s_roll_back (shell, load.changed.size > 0);
    if (status != SQL_OK)
        s_tell_sequences (&load);
    free (load.changed.bytes);
    for (int i = 0; i < n; i++)
        sql_local_forget (sources[i].database);
    sql_interrupt_close();
    sql_command_drop (shell);
    return status;
}

static sql_status_t s_open (sql_shell_t *shell, const sql_load_file_t *file, s_source_t *source)
{
    source->fd = sql_load_open (file->path, &source->name);
    if (source->fd < 0)
        return SQL_USAGE;

    struct stat about;
    if (fstat (source->fd, &about) == 0 && S_ISREG (about.st_mode))
        source->size = (uint64_t) about.st_size;
    source->database = sql_database_find (shell, file->rm);
    if (sql_database_learn (shell, source->database) != SQL_OK)
        return SQL_FAILED;
    if (source->database->syntax.dialect == SQL_OTHER)
        return sql_shell_fail (shell, file->rm, "--load needs a database of PostgreSQL, MariaDB or MySQL");
    return SQL_OK;
}

sql_status_t sql_load (sql_shell_t *shell, const sql_load_file_t *files, int n, uint32_t timeout_ms)
{
    s_source_t sources[SQL_LOAD_FILES_MAX] = {0};
    sql_status_t status = SQL_OK;
    int n_open = 0;
    for (; n_open < n && status == SQL_OK; n_open++)
        status = s_open (shell, &files[n_open], &sources[n_open]);
    if (status == SQL_OK)
        status = s_run_all (shell, sources, n, timeout_ms);

    for (int i = 0; i < n_open; i++)
        if (sources[i].fd >= 0)
            close (sources[i].fd);
    return status;
}
