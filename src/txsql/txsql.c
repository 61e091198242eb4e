/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txsql.c - a shell for global transactions.
 */
#include "config.h"

#include <errno.h>
#include <getopt.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "os/system.h"
#include "cli/usage.h"
#include "admin/endpoint.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "txsql/sql_interrupt.h"
#include "txsql/sql_prompt.h"
#include "txsql/sql_shell.h"
#include "txsql/sql_split.h"

enum { COMMANDS_MAX = 64 };

typedef struct s_arguments {
    const char *coordinator, *file;
    const char *commands[COMMANDS_MAX];
    int n_commands;
    bool keep_going;
} s_arguments_t;

static const char s_usage[] =
    "usage: txsql [OPTION]...\n"
    "Runs SQL statements and commands from standard input. On a terminal, it is an interactive shell.\n"
    "\n"
    "  -C, --coordinator ENDPOINTS  the endpoints of the coordinator's replicas, separated by commas\n"
    "                               [$TXCOORD_CONFIG, $TXCOORD, client.cfg]\n"
    "  -c, --command TEXT           run this text, not standard input (can be repeated)\n"
    "  -f, --file FILE              run this file, not standard input\n"
    "      --csv                    print results as comma-separated values with a header\n"
    "      --json                   print each result as a line with an array of objects\n"
    "  -t, --tuples-only            print only the values of results, separated by tabs\n"
    "      --null TEXT              the text for NULL in a table [(null)]\n"
    "  -q, --quiet                  print only results and errors\n"
    "  -k, --keep-going             continue after an error; otherwise a script ends there\n"
    "  -h, --help                   print this text\n"
    "  -V, --version                print the version\n"
    "\n"
    "Exit status: 0 success; 1 command line not valid, or no connection; 2 a statement or command failed;\n"
    "3 a commit ended with a rollback; 4 an outcome is unknown, mixed or a hazard.\n"
    "\\help lists the commands.\n"
    "\n"
    "Example: txsql --json -c '@bank_pg SELECT id, bal FROM acct'\n";

/* --- running ------------------------------------------------------------------- */

/* Runs all commands and statements that are complete.  Returns false if txsql must stop. */
static bool s_run_ready (sql_shell_t *shell, sql_split_t *split, bool keep_going)
{
    char *text;
    while ((text = sql_split_next (split)) != NULL) {
        sql_status_t status = sql_shell_run (shell, text);
        free (text);
        fflush (shell->out);
        if (shell->quit || sql_interrupt_is_pending() || (status != SQL_OK && !keep_going))
            return false;
    }
    return true;
}

static void s_run_commands (sql_shell_t *shell, const s_arguments_t *arguments)
{
    for (int i = 0; i < arguments->n_commands; i++) {
        sql_split_t *split = sql_split_new();
        sql_split_feed (split, arguments->commands[i]);
        sql_split_finish (split);
        bool go_on = s_run_ready (shell, split, arguments->keep_going);
        sql_split_destroy (&split);
        if (!go_on)
            return;
    }
}

/* The caller drops the unfinished statement, because the WHERE clause may be in the unread part. */
static void s_refuse_script (sql_shell_t *shell, const char *why)
{
    tool_print (shell->errors, "txsql: cannot read the script: %s\n", why);
    if (shell->status < SQL_FAILED)
        shell->status = SQL_FAILED;
}

static void s_run_file (sql_shell_t *shell, FILE *file, bool keep_going)
{
    static const char mark[] = "\xEF\xBB\xBF"; /* editors on Windows begin UTF-8 with a byte order mark */
    sql_split_t *split = sql_split_new();
    char *line = NULL;
    size_t capacity = 0;
    ssize_t size = 0;
    bool go_on = true;
    for (bool is_first = true; go_on && (size = getline (&line, &capacity, file)) >= 0; is_first = false) {
        if (ferror (file) || strlen (line) != (size_t) size)
            break;
        if (size > 0 && line[size - 1] == '\n')
            line[size - 1] = '\0';
        bool has_mark = is_first && strncmp (line, mark, strlen (mark)) == 0;
        sql_split_feed (split, has_mark ? line + strlen (mark) : line);
        go_on = s_run_ready (shell, split, keep_going);
    }

    if (go_on && size >= 0 && !ferror (file))
        s_refuse_script (shell, "it has a NUL byte; save it as UTF-8");
    else if (go_on && !feof (file))
        s_refuse_script (shell, strerror (errno));
    else if (go_on) {
        sql_split_finish (split);
        s_run_ready (shell, split, keep_going);
    }
    free (line);
    sql_split_destroy (&split);
}

static const char *s_prompt (const sql_shell_t *shell)
{
    if (!shell->tx)
        return "txsql> ";
    if (shell->doomed)
        return "txsql!> ";
    return shell->is_snapshot ? "txsql snapshot> " : "txsql*> ";
}

static void s_run_terminal (sql_shell_t *shell)
{
    sql_prompt_t *prompt = sql_prompt_new();
    sql_split_t *split = sql_split_new();
    tool_print (shell->out, "txsql " PACKAGE_VERSION ", connected to %s; \\help lists the commands\n",
                shell->endpoints);
    sql_interrupt_open();
    while (!shell->quit) {
        bool interrupted;
        const char *line =
            sql_prompt_read (prompt, sql_split_is_open (split) ? "   ...> " : s_prompt (shell), &interrupted);
        if (interrupted) { /* of what was typed; the transaction stays */
            sql_split_reset (split);
            continue;
        }
        if (!line)
            break;
        sql_split_feed (split, line);
        sql_interrupt_forget();
        if (!s_run_ready (shell, split, true))
            sql_split_reset (split); /* an interrupt also drops the rest of the line */
    }

    sql_interrupt_close();
    sql_split_destroy (&split);
    sql_prompt_destroy (&prompt);
}

static sql_status_t s_run (sql_shell_t *shell, const s_arguments_t *arguments)
{
    bool interactive = false;
    if (arguments->n_commands > 0) {
        s_run_commands (shell, arguments);
    } else if (arguments->file && strcmp (arguments->file, "-") != 0) {
        FILE *file = fopen (arguments->file, "r");
        if (!file) {
            tool_print (stderr, "txsql: %s: %s\n", arguments->file, strerror (errno));
            return SQL_USAGE;
        }
        s_run_file (shell, file, arguments->keep_going);
        fclose (file);
    } else if (!arguments->file && isatty (STDIN_FILENO)) {
        s_run_terminal (shell);
        interactive = true;
    } else {
        s_run_file (shell, stdin, arguments->keep_going);
    }
    sql_shell_end (shell);
    return interactive ? SQL_OK : shell->status;
}

/* --- the command line ------------------------------------------------------------ */

enum { OPTION_CSV = 256, OPTION_JSON, OPTION_NULL };

static const struct option s_options[] = {{"coordinator", required_argument, NULL, 'C'},
                                          {"command", required_argument, NULL, 'c'},
                                          {"file", required_argument, NULL, 'f'},
                                          {"csv", no_argument, NULL, OPTION_CSV},
                                          {"json", no_argument, NULL, OPTION_JSON},
                                          {"tuples-only", no_argument, NULL, 't'},
                                          {"null", required_argument, NULL, OPTION_NULL},
                                          {"quiet", no_argument, NULL, 'q'},
                                          {"keep-going", no_argument, NULL, 'k'},
                                          {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'V'},
                                          {0}};

static bool s_take_option (int option, s_arguments_t *arguments, sql_shell_t *shell)
{
    switch (option) {
    case 'C':
        arguments->coordinator = optarg;
        return true;
    case 'c':
        if (arguments->n_commands == COMMANDS_MAX) {
            fprintf (stderr, "txsql: there are more than %d --command; use --file\n", COMMANDS_MAX);
            return false;
        }
        arguments->commands[arguments->n_commands++] = optarg;
        return true;
    case 'f':
        arguments->file = optarg;
        return true;
    case OPTION_CSV:
    case OPTION_JSON:
        shell->format = option == OPTION_CSV ? TOOL_CSV : TOOL_JSON;
        shell->quiet = true; /* a line such as "committed" would spoil the format */
        return true;
    case 't':
        shell->format = TOOL_TUPLES;
        return true;
    case OPTION_NULL:
        shell->null = optarg;
        return true;
    case 'q':
        shell->quiet = true;
        return true;
    case 'k':
        arguments->keep_going = true;
        return true;
    default:
        return false;
    }
}

/* Reads the command line.  Returns false if the program must exit at once, with *status. */
static bool s_parse (int argc, char **argv, s_arguments_t *arguments, sql_shell_t *shell, int *status)
{
    int option;
    while ((option = usage_next_option ("txsql", argc, argv, "C:c:f:tqkhV", s_options)) >= 0) {
        *status = SQL_OK;
        if (option == 'h') {
            fputs (s_usage, stdout);
            return false;
        }
        if (option == 'V') {
            puts ("txsql " PACKAGE_VERSION);
            return false;
        }
        *status = SQL_USAGE;
        if (!s_take_option (option, arguments, shell))
            return false;
    }

    *status = SQL_USAGE;
    if (optind < argc) {
        tool_print (stderr, "txsql: unexpected argument %s; see --help\n", argv[optind]);
        return false;
    }
    return true;
}

int main (int argc, char **argv)
{
    standard_files_reserve();
    setlocale (LC_ALL, "");
    int status;
    s_arguments_t arguments = {0};
    sql_shell_t shell = {.null = "(null)", .out = stdout, .errors = stderr};
    if (!s_parse (argc, argv, &arguments, &shell, &status))
        return status;

    errinfo_t error;
    char *endpoints =
        tool_endpoint_keys (&error) ? NULL : tool_endpoint_choose (arguments.coordinator, &error);
    if (!endpoints) {
        tool_print (stderr, "txsql: %s\n", error.text);
        return SQL_USAGE;
    }

    shell.endpoints = endpoints;
    tool_progress_start ("connecting to the coordinator");
    shell.client = txc_client_new (endpoints, NULL);
    tool_progress_stop();
    if (!shell.client)
        tool_print (stderr, "txsql: %s\n", txc_last_error().text);
    status = shell.client ? (int) s_run (&shell, &arguments) : SQL_USAGE;
    if (!tool_output_end ("txsql") && status < SQL_FAILED)
        status = SQL_FAILED;
    txc_client_destroy (&shell.client);
    free (endpoints);
    return status;
}
