/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txctl.c - the operator's command: reads the command line, and runs the command that it names.
 */
#include "config.h"

#include <ctype.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "os/system.h"
#include "cli/usage.h"
#include "config/value.h"
#include "admin/endpoint.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "txctl/ctl_commands.h"

enum { TIMEOUT_MS = 5000, TIMEOUT_MAX_MS = 600000, OLDER_MS = 3000 };

/* --- the command line --------------------------------------------------------------- */

/* The options are the rows of the table ctl_option_rows.  Several rows can have the same name, with other
 * help for other commands.  getopt returns FIRST_ROW plus the row for a long option, and the letter for a
 * short one. */
enum { ROWS_MAX = 64, FIRST_ROW = 256 };

typedef struct s_command_line {
    ctl_options_t options;
    bool is_given[ROWS_MAX]; /* by the first row that has the option's name */
    char **words;            /* the arguments that are not options, and NULL */
    int n;
} s_command_line_t;

static int s_first_row (const char *name)
{
    int row = 0;
    while (strcmp (ctl_option_rows[row].name, name) != 0)
        row++;
    return row;
}

/* Fills in the tables for getopt, which must be zeroed.  With "-", it returns other words in their order. */
static void s_tables (struct option *table, char *letters)
{
    *letters++ = '-';
    for (int row = 0; ctl_option_rows[row].name; row++) {
        const ctl_option_t *option = &ctl_option_rows[row];
        ASSERT (row < ROWS_MAX);
        if (s_first_row (option->name) != row)
            continue;
        *table++ = (struct option){option->name, option->value ? required_argument : no_argument, NULL,
                                   FIRST_ROW + row};
        if (option->letter)
            *letters++ = option->letter;
        if (option->letter && option->value)
            *letters++ = ':';
    }
}

/* Returns the row of the option that getopt has found. */
static int s_row_of (int found)
{
    int row = 0;
    while (found != FIRST_ROW + row && found != ctl_option_rows[row].letter)
        row++;
    return row;
}

/* Stores the value of an option in its member of ctl_options_t. */
static bool s_take_value (const ctl_option_t *option, const char *text, void *member, region_t *region)
{
    char *end;
    switch (option->kind) {
    case CTL_FLAG:
        *(bool *) member = true;
        return true;
    case CTL_TEXT:
        if (*(const char **) member && strcmp (option->name, "accept") == 0)
            return ctl_refuse ("give --accept once, with commas between the names");
        *(const char **) member = text;
        return true;
    case CTL_LIST:
        if (*(const char **) member)
            text = region_printf (region, "%s,%s", *(const char **) member, text);
        *(const char **) member = text;
        return true;
    case CTL_DURATION:
        if (value_duration (text, member))
            return true;
        return ctl_refuse ("--%s needs a number with a unit (500ms, 10s, 5m; at most 24h), not \"%s\"",
                           option->name, text);
    case CTL_NUMBER:
        *(uint64_t *) member = strtoull (text, &end, 10);
        if (*text >= '0' && *text <= '9' && !*end && *(uint64_t *) member <= INT64_MAX)
            return true;
        tool_print (stderr, "txctl: --%s needs a whole number, not \"%s\"\n", option->name, text);
    }
    return false;
}

/* True once "lock run NAME COMMAND" has been read.  All further options belong to COMMAND. */
static bool s_has_command (int n, char **words)
{
    return n > 3 && strcmp (words[0], "lock") == 0 && strcmp (words[1], "run") == 0;
}

static bool s_parse (s_command_line_t *self, int argc, char **argv)
{
    struct option table[ROWS_MAX + 1] = {0};
    char letters[2 * ROWS_MAX + 2] = "";
    s_tables (table, letters);

    /* The words overwrite those arguments in argv that were read already. */
    self->words = argv + 1;
    int found;
    while (!s_has_command (self->n, self->words) &&
           (found = usage_next_option ("txctl", argc, argv, letters, table)) >= 0) {
        if (found == '?')
            return false;
        if (found == 1) { /* not an option */
            self->words[self->n++] = optarg;
            continue;
        }

        int row = s_row_of (found);
        const ctl_option_t *option = &ctl_option_rows[row];
        self->is_given[row] = true;
        if (!s_take_value (option, optarg, (char *) &self->options + option->offset, self->options.region))
            return false;
    }

    while (optind < argc)
        self->words[self->n++] = argv[optind++];
    self->words[self->n] = NULL;

    if (self->is_given[s_first_row ("timeout")])
        self->options.timeout_ms = self->options.request_ms;
    if (self->options.timeout_ms > 0 && self->options.timeout_ms <= TIMEOUT_MAX_MS)
        return true;
    return ctl_refuse ("--timeout must be from 1ms to 10m");
}

/* An option that had no effect could be dangerous: "resolve --dry-run" must not resolve. */
static bool s_check_options (const s_command_line_t *self, const ctl_command_t *command)
{
    bool is_known[ROWS_MAX] = {0};
    for (const ctl_option_t *option = ctl_option_rows; option->name; option++)
        if (ctl_command_has (command, option))
            is_known[s_first_row (option->name)] = true;

    for (int row = 0; ctl_option_rows[row].name; row++)
        if (self->is_given[row] && !is_known[row])
            return ctl_refuse ("\"%s\" has no option --%s; see \"txctl help %s\"", command->name,
                               ctl_option_rows[row].name, command->name);
    return true;
}

/* True if the command can have this number of arguments.  In its synopsis, optional ones are in brackets. */
static bool s_takes (const ctl_command_t *command, int n)
{
    int min = 0, max = 0;
    for (const char *at = command->arguments; *at; at += strspn (at, " ")) {
        if (*at != '[')
            min++;
        max++;
        at += strcspn (at, " ");
    }
    return n >= min && (n <= max || strstr (command->arguments, "..."));
}

/* True if the text begins with the name of a command that asks the coordinator. */
static bool s_needs_coordinator (const char *text)
{
    for (const ctl_command_t *command = ctl_commands; command->name; command++) {
        size_t size = strlen (command->name);
        if (strncmp (text, command->name, size) == 0 && !isalnum ((unsigned char) text[size]))
            return !command->is_local;
    }
    return false;
}

static ctl_status_t s_run (s_command_line_t *self)
{
    ctl_options_t *options = &self->options;
    if (options->version) {
        puts ("txctl " PACKAGE_VERSION);
        return CTL_OK;
    }
    if (options->help)
        return ctl_help (self->n, self->words);

    const ctl_command_t *command = ctl_command_find (self->n, self->words);
    if (!command)
        return ctl_unknown_command (self->n, self->words);
    if (!s_takes (command, self->n - ctl_command_words (command)))
        return ctl_command_usage (command);
    if (!s_check_options (self, command))
        return CTL_USAGE;

    if (!command->run)
        return ctl_help (self->n - 1, self->words + 1);

    errinfo_t error;
    if (!command->is_local && tool_endpoint_keys (&error) == TXC_OK)
        options->endpoints =
            tool_endpoint_choose (options->agent ? options->agent : options->coordinator, &error);
    if (!command->is_local && !options->endpoints)
        return ctl_fail (CTL_USAGE, "%s", error.text);

    ctl_advice_init (options->coordinator, s_needs_coordinator);
    tool_progress_start (command->progress);
    options->words = self->words + 1;
    options->n_words = self->n - 1;
    ctl_status_t status = command->run (options);
    tool_progress_stop();
    free (options->endpoints);
    return status;
}

int main (int argc, char **argv)
{
    standard_files_reserve();
    setlocale (LC_ALL, "");
    if (argc > 2 && strcmp (argv[1], "__complete") == 0) { /* for the scripts in contrib/completion */
        ctl_complete (argc - 2, argv + 2);
        return CTL_OK;
    }
    tool_progress_yield_to_output();

    region_t region = {0};
    s_command_line_t line = {.options = {.region = &region,
                                         .timeout_ms = TIMEOUT_MS,
                                         .older_ms = OLDER_MS,
                                         .wait_ms = TXC_FOREVER,
                                         .expected = TXC_ANY_VERSION}};
    ctl_status_t status = s_parse (&line, argc, argv) ? s_run (&line) : CTL_USAGE;
    region_clear (&region);
    return tool_output_end ("txctl") ? (int) status : CTL_USAGE;
}
