/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txsql.c - a shell for global transactions.
 */
#include "config.h"

#include <getopt.h>
#include <locale.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <txcoord/txc_control.h>

#include "os/system.h"
#include "cli/usage.h"
#include "admin/endpoint.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "config/value.h"
#include "txsql/sql_command.h"
#include "txsql/sql_database.h"
#include "txsql/sql_interrupt.h"
#include "txsql/sql_load.h"
#include "txsql/sql_prompt.h"
#include "txsql/sql_run.h"

enum { COMMANDS_MAX = 64 };

typedef struct s_arguments {
    const char *coordinator, *file;
    const char *commands[COMMANDS_MAX];
    int n_commands;
    sql_load_file_t loads[SQL_LOAD_FILES_MAX];
    int n_loads;
    uint32_t timeout_ms; /* 0: not given */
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
    "  -l, --load RM=FILE           run this file of psql or mariadb, such as a dump, in this database;\n"
    "                               can be repeated, and all files commit in one transaction\n"
    "      --timeout TIME           the time-out of that transaction [24h]\n"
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

/* True if a line of the text ends the data of a COPY. */
static bool s_has_data (const char *text)
{
    sql_input_t *input = sql_input_of_text (text);
    sql_line_t line;
    bool has_data = false;
    while (!has_data && sql_input_read (input, SQL_FOR_DATA, &line))
        has_data = sql_line_ends_data (&line);
    sql_input_destroy (&input);
    return has_data;
}

/* As in psql, a COPY in a command takes its data from standard input. */
static void s_run_commands (sql_shell_t *shell, const s_arguments_t *arguments)
{
    sql_input_t *data = sql_input_of_file (STDIN_FILENO);
    bool go_on = true;
    for (int i = 0; i < arguments->n_commands && go_on; i++) {
        const char *text = arguments->commands[i];
        sql_input_t *input = sql_input_of_text (text);
        shell->file = strpbrk (text, "\r\n") ? "<command>" : NULL;
        shell->has_next_script = i + 1 < arguments->n_commands;
        go_on = sql_run_script (shell, input, s_has_data (text) ? NULL : data, arguments->keep_going);
        sql_input_destroy (&input);
    }
    sql_input_destroy (&data);
}

static void s_run_file (sql_shell_t *shell, const char *path, bool keep_going)
{
    int fd = sql_load_open (path, &shell->file);
    if (fd < 0) {
        sql_shell_note (shell, SQL_USAGE);
        return;
    }

    sql_input_t *input = sql_input_of_file (fd);
    sql_input_raise_limit (input, txc_client_statement_size (shell->client));
    sql_run_script (shell, input, NULL, keep_going);
    sql_input_destroy (&input);
    close (fd);
}

typedef struct s_terminal {
    sql_shell_t *shell;
    sql_prompt_t *prompt;
    bool is_interrupted; /* the last line was not typed because of an interrupt */
} s_terminal_t;

static const char *s_prompt (const sql_shell_t *shell, sql_purpose_t purpose)
{
    if (purpose != SQL_FOR_START)
        return purpose == SQL_FOR_DATA ? "  data> " : "   ...> ";
    if (!shell->tx)
        return "txsql> ";
    if (shell->doomed)
        return "txsql!> ";
    return shell->is_snapshot ? "txsql snapshot> " : "txsql*> ";
}

static const char *s_ask (void *arg, sql_purpose_t purpose)
{
    s_terminal_t *terminal = arg;
    const char *line = sql_prompt_read (terminal->prompt, s_prompt (terminal->shell, purpose),
                                        purpose == SQL_FOR_DATA, &terminal->is_interrupted);
    sql_interrupt_forget();
    if (terminal->is_interrupted && purpose == SQL_FOR_DATA)
        raise (SIGINT); /* The editor has taken the signal that must cancel the COPY. */
    return line;
}

/* An interrupt drops what was typed, and the transaction stays. */
static void s_run_terminal (sql_shell_t *shell)
{
    s_terminal_t terminal = {.shell = shell, .prompt = sql_prompt_new()};
    sql_input_t *input = sql_input_of_terminal (s_ask, &terminal);
    sql_split_t *split = sql_split_new (input, NULL, sql_database_syntax, shell);
    tool_print (shell->out, "txsql " PACKAGE_VERSION ", connected to %s; \\help lists the commands\n",
                shell->endpoints);

    sql_interrupt_open();
    while (!shell->quit) {
        sql_item_t item = sql_split_next (split);
        if (item.kind == SQL_END && !terminal.is_interrupted)
            break;
        sql_run_item (shell, &item, split, NULL);
        if (sql_interrupt_is_pending())
            sql_split_drop_line (split);
    }
    sql_interrupt_close();

    sql_split_destroy (&split);
    sql_input_destroy (&input);
    sql_prompt_destroy (&terminal.prompt);
}

static sql_status_t s_run (sql_shell_t *shell, const s_arguments_t *arguments)
{
    bool is_interactive = false;
    if (arguments->n_loads > 0) {
        sql_shell_note (shell, sql_load (shell, arguments->loads, arguments->n_loads, arguments->timeout_ms));
    } else if (arguments->n_commands > 0) {
        s_run_commands (shell, arguments);
    } else if (!arguments->file && isatty (STDIN_FILENO)) {
        s_run_terminal (shell);
        is_interactive = true;
    } else {
        s_run_file (shell, arguments->file ? arguments->file : "-", arguments->keep_going);
    }

    sql_command_end (shell);
    sql_database_destroy_all (shell);
    return is_interactive ? SQL_OK : shell->status;
}

/* --- the command line ------------------------------------------------------------ */

enum { OPTION_CSV = 256, OPTION_JSON, OPTION_NULL, OPTION_TIMEOUT };

static const struct option s_options[] = {{"coordinator", required_argument, NULL, 'C'},
                                          {"command", required_argument, NULL, 'c'},
                                          {"file", required_argument, NULL, 'f'},
                                          {"load", required_argument, NULL, 'l'},
                                          {"timeout", required_argument, NULL, OPTION_TIMEOUT},
                                          {"csv", no_argument, NULL, OPTION_CSV},
                                          {"json", no_argument, NULL, OPTION_JSON},
                                          {"tuples-only", no_argument, NULL, 't'},
                                          {"null", required_argument, NULL, OPTION_NULL},
                                          {"quiet", no_argument, NULL, 'q'},
                                          {"keep-going", no_argument, NULL, 'k'},
                                          {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'V'},
                                          {0}};

static bool s_take_load (const char *text, s_arguments_t *arguments)
{
    const char *rm = *text == '@' ? text + 1 : text, *equals = strchr (rm, '=');
    if (!equals || equals == rm || equals - rm > RM_NAME_MAX || !equals[1]) {
        fputs ("txsql: --load needs a resource manager and a file, such as shop=shop.sql\n", stderr);
        return false;
    }
    if (arguments->n_loads == SQL_LOAD_FILES_MAX) {
        fprintf (stderr, "txsql: there are more than %d --load\n", SQL_LOAD_FILES_MAX);
        return false;
    }

    for (int i = 0; i < arguments->n_loads; i++) {
        if (strcmp (equals + 1, "-") == 0 && strcmp (arguments->loads[i].path, "-") == 0) {
            fputs ("txsql: only one --load can read standard input\n", stderr);
            return false;
        }
    }
    sql_load_file_t *file = &arguments->loads[arguments->n_loads++];
    memcpy (file->rm, rm, (size_t) (equals - rm));
    file->path = equals + 1;
    return true;
}

/* Returns why these options do not go together, or NULL. */
static const char *s_conflict (const s_arguments_t *arguments)
{
    if ((arguments->n_commands > 0) + (arguments->file != NULL) + (arguments->n_loads > 0) > 1)
        return "give only one of --command, --file and --load";
    if (arguments->n_loads > 0 && arguments->keep_going)
        return "a load commits everything or nothing, and so cannot --keep-going";
    if (arguments->n_loads == 0 && arguments->timeout_ms > 0)
        return "--timeout is for --load; in a script, give the time-out to \\begin";
    return NULL;
}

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
        if (arguments->file) {
            fputs ("txsql: give only one --file\n", stderr);
            return false;
        }
        arguments->file = optarg;
        return true;
    case 'l':
        return s_take_load (optarg, arguments);
    case OPTION_TIMEOUT:
        if (value_duration (optarg, &arguments->timeout_ms) && arguments->timeout_ms > 0)
            return true;
        fputs ("txsql: --timeout needs a time with its unit (10s, 5m; at most 24h)\n", stderr);
        return false;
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
    while ((option = usage_next_option ("txsql", argc, argv, "C:c:f:l:tqkhV", s_options)) >= 0) {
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

    const char *conflict = s_conflict (arguments);
    if (conflict)
        tool_print (stderr, "txsql: %s\n", conflict);
    return !conflict;
}

int main (int argc, char **argv)
{
    standard_files_reserve();
    setlocale (LC_ALL, "");
    int status;
    s_arguments_t arguments = {0};
    sql_shell_t shell = {.null = "(null)"};
    if (!s_parse (argc, argv, &arguments, &shell, &status))
        return status;
    if (arguments.n_loads > 0)
        tool_progress_yield_to_output();
    shell.out = stdout;
    shell.errors = stderr;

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
