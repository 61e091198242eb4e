/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_command.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_snapshot.h>
#include <txcoord/txc_kv.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "cli/output.h"
#include "cli/usage.h"
#include "config/value.h"
#include "admin/admin.h"
#include "cli/terminal.h"
#include "txsql/sql_database.h"
#include "txsql/sql_interrupt.h"
#include "txsql/sql_statement.h"

enum { WORDS_MAX = 2 + SNAPSHOT_RMS_MAX, ADMIN_TIMEOUT_MS = 5000 };

typedef struct s_words {
    int n; /* with the command itself */
    char *words[WORDS_MAX];
} s_words_t;

static sql_status_t s_wrong (sql_shell_t *shell, const char *text)
{
    return sql_shell_fail (shell, NULL, "%s", text);
}

/* --- the end of a transaction ------------------------------------------------------- */

static const char *s_outcome_text (int outcome)
{
    switch (outcome) {
    case TXC_OK:
        return "committed";
    case TXC_ROLLED_BACK:
        return "rolled back";
    case TXC_MIXED:
        return "mixed: some branches are committed, and some are rolled back";
    case TXC_HAZARD:
        return "hazard: at least one branch may not have ended as decided";
    case TXC_FORGOTTEN:
        return "the outcome is no longer kept";
    case TXC_PENDING:
        return "still running";
    default:
        return "unknown; ask again later with \\outcome";
    }
}

static sql_status_t s_outcome_status (int outcome)
{
    if (outcome == TXC_OK)
        return SQL_OK;
    return outcome == TXC_ROLLED_BACK ? SQL_ROLLED_BACK : SQL_UNKNOWN;
}

/* The next session has the server's own sql_mode again. */
static void s_forget_session (sql_database_t *database)
{
    database->session = SQL_UNUSED;
    database->knowledge = SQL_UNASKED;
}

void sql_command_drop (sql_shell_t *shell)
{
    for (sql_database_t *database = shell->databases; database; database = database->next) {
        if (database->session == SQL_KEPT && !txc_client_has_reserved (shell->client, database->rm))
            s_forget_session (database); /* Its loss has been told, and only a terminal goes on. */
        database->has_lost_counts = database->has_lost_counts || database->has_branch;
        database->has_branch = database->has_failed = false;
    }
    txc_tx_destroy (&shell->tx);
    shell->doomed = shell->is_snapshot = shell->is_alone = false;
}

void sql_command_end (sql_shell_t *shell)
{
    if (shell->tx && !shell->is_snapshot) { /* A snapshot loses no work. */
        tool_print (shell->errors, "the transaction %s was still open, and is rolled back\n",
                    txc_tx_gtrid (shell->tx));
        txc_tx_rollback (shell->tx);
        sql_shell_note (shell, SQL_ROLLED_BACK);
    }
    if (shell->tx)
        sql_command_drop (shell);
}

sql_status_t sql_command_commit (sql_shell_t *shell)
{
    tool_progress_start ("committing, which cannot be canceled");
    int rc = txc_tx_commit (shell->tx);
    tool_progress_stop();

    /* The user has pressed Ctrl-C, but too late to stop the commit. */
    bool is_late = rc >= 0 && sql_interrupt_is_pending();
    if (is_late)
        fputs ("\nnot canceled: the commit was already requested\n", shell->errors);
    if (rc < 0)
        return sql_shell_tell (shell, txc_tx_error (shell->tx));

    if (rc != TXC_OK || !shell->quiet || is_late)
        tool_print (rc == TXC_OK ? shell->out : shell->errors, "%s %s\n", txc_tx_gtrid (shell->tx),
                    s_outcome_text (rc));
    for (const char *const *rm = txc_tx_report (shell->tx)->unapplied; rc == TXC_OK && *rm; rm++)
        tool_print (shell->errors, "%s has yet to apply the commit: txctl show %s says why\n", *rm,
                    txc_tx_gtrid (shell->tx));
    txc_error_info_t error = txc_tx_error (shell->tx);

    /* An outcome has a reason if its text is more than the name of the code. */
    bool has_reason = error.code < 0 || (*error.text && strcmp (error.text, txc_strerror (rc)) != 0);
    if (rc != TXC_OK && has_reason)
        sql_shell_tell (shell, error);
    return s_outcome_status (rc);
}

static sql_status_t s_commit (sql_shell_t *shell, const s_words_t *words)
{
    (void) words;

    sql_status_t status = sql_command_commit (shell);
    if (status == SQL_FAILED)
        return status; /* nothing happened: it is still open */
    sql_command_drop (shell);
    return status;
}

static sql_status_t s_rollback (sql_shell_t *shell, const s_words_t *words)
{
    (void) words;

    tool_progress_start ("rolling back");
    int rc = txc_tx_rollback (shell->tx);
    tool_progress_stop();
    if (rc != TXC_OK)
        sql_shell_tell (shell, txc_tx_error (shell->tx));
    else if (!shell->quiet)
        tool_print (shell->out, "%s rolled back\n", txc_tx_gtrid (shell->tx));
    sql_command_drop (shell);
    return rc == TXC_OK ? SQL_OK : SQL_FAILED;
}

/* --- begin -------------------------------------------------------------------------------- */

/* Reads one argument of \begin into the options.  Returns false if the word is not valid. */
static bool s_begin_option (const char *word, txc_tx_options_t *options)
{
    static const char *const levels[] = {NULL, "read-committed", "repeatable-read", "serializable"};
    for (int i = TXC_ISOLATION_READ_COMMITTED; i <= TXC_ISOLATION_SERIALIZABLE; i++) {
        if (strcmp (word, levels[i]) == 0) {
            options->isolation = (txc_isolation_t) i;
            return true;
        }
    }

    if (mode_of_name (word)) {
        options->mode = (txc_mode_t) (mode_of_name (word) - MODE_2PC);
        return true;
    }
    return value_duration (word, &options->timeout_ms) && options->timeout_ms > 0;
}

static sql_status_t s_open (sql_shell_t *shell, const txc_tx_options_t *options)
{
    if (shell->tx)
        return s_wrong (shell, "a transaction is already open; end it with \\commit or \\rollback");
    shell->tx = sql_shell_begin (shell, options, TXC_RESERVE);
    return shell->tx ? SQL_OK : SQL_FAILED;
}

static sql_status_t s_begin (sql_shell_t *shell, const s_words_t *words)
{
    txc_tx_options_t options = {0};
    for (int i = 1; i < words->n; i++)
        if (!s_begin_option (words->words[i], &options))
            return s_wrong (shell, "usage: \\begin [TIMEOUT] [read-committed|repeatable-read|serializable] "
                                   "[2pc|3pc]; the time-out needs a unit (500ms, 10s, 5m; at most 24h)");

    if (s_open (shell, &options) != SQL_OK)
        return SQL_FAILED;
    if (!shell->quiet)
        tool_print (shell->out, "%s\n", txc_tx_gtrid (shell->tx));
    return SQL_OK;
}

/* Takes the snapshot in the open transaction.  rms: as for txc_tx_snapshot. */
static sql_status_t s_take_snapshot (sql_shell_t *shell, const char *rms)
{
    tool_progress_start ("taking the snapshot");
    sql_interrupt_watch (shell->tx);
    int rc = txc_tx_snapshot (shell->tx, rms, NULL);
    bool is_canceled = sql_interrupt_unwatch();
    tool_progress_stop();
    if (rc == TXC_OK && !is_canceled)
        return SQL_OK;

    if (!is_canceled)
        return sql_shell_tell (shell, txc_tx_error (shell->tx));
    fputs ("\ncanceled: no snapshot was taken\n", shell->errors);
    return SQL_FAILED;
}

static sql_status_t s_snapshot (sql_shell_t *shell, const s_words_t *words)
{
    txc_tx_options_t options = {0};
    char rms[WORDS_MAX * (RM_NAME_MAX + 1)] = "";
    for (int i = 1; i < words->n; i++) {
        const char *word = words->words[i], *rm = *word == '@' ? word + 1 : word;
        if (i == 1 && value_duration (word, &options.timeout_ms))
            continue;
        if (!*rm || strlen (rm) > RM_NAME_MAX)
            return s_wrong (shell, "usage: \\snapshot [TIMEOUT] [RM...]; \\rms lists the names");
        size_t used = strlen (rms);
        snprintf (rms + used, sizeof rms - used, "%s%s", used ? "," : "", rm);
    }

    if (s_open (shell, &options) != SQL_OK)
        return SQL_FAILED;
    if (s_take_snapshot (shell, rms[0] ? rms : NULL) != SQL_OK) {
        sql_command_drop (shell);
        return SQL_FAILED;
    }

    shell->is_snapshot = true;
    if (shell->quiet)
        return SQL_OK;

    tool_print (shell->out, "%s is a snapshot of", txc_tx_gtrid (shell->tx));
    for (int i = 0; txc_tx_snapshot_rm (shell->tx, i); i++)
        tool_print (shell->out, "%s %s", i ? "," : "", txc_tx_snapshot_rm (shell->tx, i));
    fputc ('\n', shell->out);
    return SQL_OK;
}

/* Without arguments, \guard names the lock of the txctl lock run under which txsql runs. */
static sql_status_t s_guard (sql_shell_t *shell, const s_words_t *words)
{
    const char *lock = NULL, *number = NULL;
    if (words->n == 1) {
        lock = getenv ("TXCOORD_LOCK");
        number = getenv ("TXCOORD_SEQUENCER");
    } else if (words->n == 3) {
        lock = words->words[1];
        number = words->words[2];
    }
    bool valid = lock && number && *number && !number[strspn (number, "0123456789")];

    /* Call txc_tx_guard even with invalid arguments, so that the transaction fails instead of committing
     * without the guard. */
    if (txc_tx_guard (shell->tx, valid ? lock : NULL, valid ? strtoull (number, NULL, 10) : 0) == TXC_OK)
        return SQL_OK;

    shell->doomed = true;
    if (!valid)
        return s_wrong (shell, "usage: \\guard LOCK SEQUENCER, or only \\guard under txctl lock run");

    return sql_shell_tell (shell, txc_tx_error (shell->tx));
}

/* --- savepoints ------------------------------------------------------------------------------ */

typedef int (s_savepoint_fn) (txc_tx_t *tx, const char *rm, const char *name);

static sql_status_t s_savepoint_do (sql_shell_t *shell, const s_words_t *words, s_savepoint_fn *function)
{
    if (words->n != 3)
        return s_wrong (shell, "the command needs a resource manager and the name of a savepoint");

    const char *rm = words->words[1];
    sql_database_t *database = sql_database_find (shell, *rm == '@' ? rm + 1 : rm);
    if (sql_statement_enter (shell, database) != SQL_OK)
        return SQL_FAILED;

    database->has_failed = function (shell->tx, *rm == '@' ? rm + 1 : rm, words->words[2]) != TXC_OK;
    return database->has_failed ? sql_shell_tell (shell, txc_tx_error (shell->tx)) : SQL_OK;
}

static sql_status_t s_savepoint (sql_shell_t *shell, const s_words_t *words)
{
    return s_savepoint_do (shell, words, txc_tx_savepoint);
}

static sql_status_t s_rollback_to (sql_shell_t *shell, const s_words_t *words)
{
    return s_savepoint_do (shell, words, txc_tx_rollback_to_savepoint);
}

static sql_status_t s_release (sql_shell_t *shell, const s_words_t *words)
{
    return s_savepoint_do (shell, words, txc_tx_release_savepoint);
}

/* --- queries ---------------------------------------------------------------------------------- */

static sql_status_t s_outcome (sql_shell_t *shell, const s_words_t *words)
{
    if (words->n != 2)
        return s_wrong (shell, "usage: \\outcome GTRID");
    tool_progress_start ("asking the coordinator");
    int rc = txc_client_outcome (shell->client, words->words[1], TXC_DEFAULT_WAIT);
    tool_progress_stop();
    if (rc < 0)
        return sql_shell_fail (shell, NULL, "%s: %s [%s]", words->words[1], txc_strerror (rc),
                               txc_code_name (rc));
    tool_print (shell->out, "%s %s\n", words->words[1], s_outcome_text (rc));
    return s_outcome_status (rc);
}

static void s_print_rms (sql_shell_t *shell, status_rm_list_t rms)
{
    static const char *const headings[] = {"rm", "agent", "endpoint", "state"};
    tool_table_t *table = tool_table_new (4);
    for (size_t i = 0; i < 4; i++)
        tool_table_add (table, headings[i]);

    for (size_t i = 0; i < rms.n; i++) {
        tool_table_add (table, rms.items[i].rm);
        tool_table_add (table, rms.items[i].agent);
        tool_table_add (table, rms.items[i].endpoint);
        tool_table_add (table, rms.items[i].up ? "up" : "down");
    }
    tool_table_print (table, shell->format, shell->null, shell->out);
    tool_table_destroy (&table);
}

/* Sends a command to the coordinator, as admin_ask does.  If the result is NULL, the error has been
 * printed. */
static const void *s_ask (sql_shell_t *shell, const char *command, fields_t fields, region_t *region)
{
    errinfo_t error;
    tool_progress_start ("asking the coordinator");
    const void *answer =
        admin_ask (shell->endpoints, admin_request (command), fields, ADMIN_TIMEOUT_MS, region, &error);
    tool_progress_stop();

    if (!answer)
        sql_shell_fail (shell, NULL, "%s [%s]", error.text, txc_code_name (error.code));
    return answer;
}

/* Only the leader knows which resource managers can be used. */
static sql_status_t s_rms (sql_shell_t *shell, const s_words_t *words)
{
    (void) words;
    region_t region = {0};
    const status_directory_t *directory = s_ask (shell, "agents", status_directory_fields(), &region);
    sql_status_t result = directory ? SQL_OK : SQL_FAILED;
    if (directory)
        s_print_rms (shell, directory->rms);

    region_clear (&region);
    return result;
}

static const char *s_transaction_state (const sql_shell_t *shell)
{
    if (shell->doomed)
        return "can only be rolled back";
    return shell->is_snapshot ? "a snapshot" : "open";
}

static sql_status_t s_status (sql_shell_t *shell, const s_words_t *words)
{
    (void) words;
    tool_print (shell->out, "coordinator  %s\n", shell->endpoints);
    if (shell->tx)
        tool_print (shell->out, "transaction  %s, %s\n", txc_tx_gtrid (shell->tx),
                    s_transaction_state (shell));
    else
        fprintf (shell->out, "transaction  none\n");

    region_t region = {0};
    const status_replica_t *status = s_ask (shell, "status", status_replica_fields(), &region);
    sql_status_t result = status ? SQL_OK : SQL_FAILED;
    if (status) {
        fprintf (shell->out, "cluster      %016" PRIx64 "\n", status->cluster);
        tool_print (shell->out, "leading      %s\n", status->leading ? "yes" : "no");
        fprintf (shell->out, "running      %" PRIu64 "\n", status->transactions);
    }
    region_clear (&region);
    return result;
}

static sql_status_t s_disconnect (sql_shell_t *shell, const s_words_t *words)
{
    if (shell->tx || words->n > 2)
        return s_wrong (shell, "usage: \\disconnect [RM], while no transaction is open");

    const char *rm = words->n == 2 ? words->words[1] + (*words->words[1] == '@') : NULL;
    for (sql_database_t *database = shell->databases; database; database = database->next) {
        if (!rm || strcmp (rm, database->rm) == 0)
            s_forget_session (database);
    }
    return txc_client_unreserve (shell->client, rm) == TXC_OK ? SQL_OK
                                                              : sql_shell_tell (shell, txc_last_error());
}

static sql_status_t s_quit (sql_shell_t *shell, const s_words_t *words)
{
    (void) words;
    shell->quit = true;
    return SQL_OK;
}

/* --- the table of commands ------------------------------------------------------------------------ */

static sql_status_t s_help (sql_shell_t *shell, const s_words_t *words);

static const struct {
    const char *name, *arguments, *help;
    sql_status_t (*run) (sql_shell_t *shell, const s_words_t *words);
    bool needs_transaction;
} s_commands[] = {
    {"\\begin", "[TIMEOUT] [ISOLATION] [MODE]", "begin a transaction", s_begin, false},
    {"\\snapshot", "[TIMEOUT] [RM...]", "begin to read the databases at one moment", s_snapshot, false},
    {"\\commit", "", "commit the transaction", s_commit, true},
    {"\\rollback", "", "roll the transaction back", s_rollback, true},
    {"\\guard", "[LOCK SEQUENCER]", "commit only if this lock is still held", s_guard, true},
    {"\\savepoint", "RM NAME", "set a savepoint at one resource manager", s_savepoint, true},
    {"\\rollback_to", "RM NAME", "undo everything after a savepoint", s_rollback_to, true},
    {"\\release", "RM NAME", "remove a savepoint", s_release, true},
    {"\\disconnect", "[RM]", "end the session in one database, or in all", s_disconnect, false},
    {"\\outcome", "GTRID", "print the outcome of a transaction", s_outcome, false},
    {"\\rms", "", "list the resource managers", s_rms, false},
    {"\\status", "", "show this session and its coordinator", s_status, false},
    {"\\help", "", "print this list", s_help, false},
    {"\\quit", "", "end txsql; an open transaction is rolled back", s_quit, false},
};

enum { COMMANDS = sizeof s_commands / sizeof *s_commands };

static sql_status_t s_help (sql_shell_t *shell, const s_words_t *words)
{
    (void) words;
    fprintf (shell->out, "@RM SQL;                                       run a statement, in the open "
                         "transaction or in its own\n");
    for (size_t i = 0; i < COMMANDS; i++)
        tool_print (shell->out, "%-14s%-33s%s\n", s_commands[i].name, s_commands[i].arguments,
                    s_commands[i].help);
    return SQL_OK;
}

const char *sql_command_name (size_t index)
{
    return index < COMMANDS ? s_commands[index].name : NULL;
}

static void s_unknown (sql_shell_t *shell, const char *word)
{
    char text[64] = "unknown command; see \\help";
    usage_guess_t guess = {.word = word};
    for (size_t i = 0; i < COMMANDS; i++)
        usage_consider (&guess, s_commands[i].name);
    if (guess.best)
        snprintf (text, sizeof text, "unknown command; did you mean %s?", guess.best);
    s_wrong (shell, text);
    shell->is_astray = true; /* It may be a setting of another client, such as \connect. */
}

sql_status_t sql_command_run (sql_shell_t *shell, const char *text)
{
    char *copy = mem_strdup (text), *save = NULL;
    s_words_t words = {0};
    bool too_many = false;
    for (char *word = strtok_r (copy, " \t;", &save); word; word = strtok_r (NULL, " \t;", &save)) {
        if (words.n < WORDS_MAX)
            words.words[words.n++] = word;
        else
            too_many = true;
    }

    sql_status_t status = SQL_FAILED;
    size_t i = 0;
    while (i < COMMANDS && (words.n == 0 || strcmp (words.words[0], s_commands[i].name) != 0))
        i++;

    if (i == COMMANDS)
        s_unknown (shell, words.n ? words.words[0] : "");
    else if (too_many || (words.n > 1 && !*s_commands[i].arguments))
        s_wrong (shell, "too many arguments; see \\help");
    else if (s_commands[i].needs_transaction && !shell->tx)
        s_wrong (shell, "no transaction is open; \\begin begins one");
    else
        status = s_commands[i].run (shell, &words);

    /* Without their transaction, the next statements would each commit. */
    if (status != SQL_OK && !shell->tx && i < COMMANDS &&
        words_have ("\\begin \\snapshot", " ", words.words[0]))
        shell->is_astray = true;
    free (copy);
    return status;
}
