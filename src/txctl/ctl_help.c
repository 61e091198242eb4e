/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_help.c - help, suggestions for misspelt commands, and completion in shells. */
#include "config.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cli/output.h"
#include "cli/usage.h"
#include "cli/terminal.h"
#include "txctl/ctl_commands.h"

enum { SYNOPSIS_SIZE = 80, HELP_COLUMN = 32 };

static const char *s_synopsis (const ctl_command_t *command, char text[SYNOPSIS_SIZE])
{
    snprintf (text, SYNOPSIS_SIZE, "%s%s%s", command->name, *command->arguments ? " " : "",
              command->arguments);
    return text;
}

/* Returns the second word of the command's name, or "". */
static const char *s_verb (const ctl_command_t *command)
{
    const char *space = strchr (command->name, ' ');
    return space ? space + 1 : "";
}

/* True if commands begin with this word, as with "member". */
static bool s_is_subject (const char *word)
{
    for (const ctl_command_t *command = ctl_commands; command->name; command++)
        if (ctl_command_begins (command, word))
            return true;
    return false;
}

/* --- help --------------------------------------------------------------------------- */

static void s_print_heading (const char *text)
{
    printf ("\n%s%s%s\n", tool_colour (stdout, TOOL_BOLD), text, tool_colour (stdout, TOOL_PLAIN));
}

static void s_print_summary (const ctl_command_t *command, FILE *out)
{
    char synopsis[SYNOPSIS_SIZE];
    fprintf (out, "  %-*s %s\n", HELP_COLUMN - 3, s_synopsis (command, synopsis), command->summary);
}

/* Prints the commands that begin with this word. */
static void s_print_commands (const char *subject, FILE *out)
{
    for (const ctl_command_t *command = ctl_commands; command->name; command++)
        if (ctl_command_begins (command, subject))
            s_print_summary (command, out);
}

static void s_print_option (const ctl_option_t *option)
{
    char letter[] = {'-', option->letter, ',', '\0'};
    int width = printf ("  %3s --%s %s", option->letter ? letter : "", option->name,
                        option->value ? option->value : "");
    for (const char *line = option->help; *line; width = 0) {
        int size = (int) strcspn (line, "\n");
        printf ("%*s%.*s\n", width < HELP_COLUMN ? HELP_COLUMN - width : 1, "", size, line);
        line += size;
        if (*line == '\n')
            line++;
    }
}

static void s_print_overview (void)
{
    static const char *const headings[] = {[CTL_TOPIC_DAILY] = "Every day",
                                           [CTL_TOPIC_SETUP] = "Set up and change a cluster",
                                           [CTL_TOPIC_BACKUP] = "Backups",
                                           [CTL_TOPIC_GROUP] = "Replicas and agents",
                                           [CTL_TOPIC_REPAIR] = "After a failure",
                                           [CTL_TOPIC_KV] = "Locks and the key-value store",
                                           [CTL_TOPIC_PROBES] = "Probes and internals"};
    puts ("usage: txctl COMMAND [ARGUMENT]... [OPTION]...");
    for (const ctl_command_t *command = ctl_commands; command->name; command++) {
        if (command == ctl_commands || command->topic != command[-1].topic)
            s_print_heading (headings[command->topic]);
        s_print_summary (command, stdout);
    }

    s_print_heading ("Options of all commands");
    for (const ctl_option_t *option = ctl_option_rows; option->name; option++)
        if (!option->commands)
            s_print_option (option);

    puts ("\nExit status: 0 success; 1 command line not valid, or no answer; 2 refused, or no\n"
          "such transaction; 3 status, doctor, in-doubt or lost found a problem.\n"
          "\"txctl help COMMAND\" has the command's own options, and an example.");
}

static void s_print_command (const ctl_command_t *command)
{
    char synopsis[SYNOPSIS_SIZE];
    printf ("usage: txctl %s [OPTION]...\n\n%c%s.\n%s", s_synopsis (command, synopsis),
            toupper ((unsigned char) *command->summary), command->summary + 1,
            command->details ? command->details : "");
    s_print_heading ("Options");
    for (const ctl_option_t *option = ctl_option_rows; option->name; option++)
        if (option->commands ? ctl_command_has (command, option) : !command->is_local)
            s_print_option (option);

    if (command->is_local)
        puts ("  \"txctl help\" lists the options of all commands.");
    s_print_heading ("Example");
    printf ("  txctl %s\n", command->example);
}

ctl_status_t ctl_help (int n, char **words)
{
    const ctl_command_t *command = ctl_command_find (n, words);
    if (n == 0)
        s_print_overview();
    else if (command)
        s_print_command (command);
    else if (n == 1 && s_is_subject (words[0])) {
        s_print_commands (words[0], stdout);
        puts ("\"txctl help COMMAND\" has the command's options, and an example.");
    } else
        return ctl_unknown_command (n, words);
    return CTL_OK;
}

/* --- mistakes ------------------------------------------------------------------------ */

ctl_status_t ctl_command_usage (const ctl_command_t *command)
{
    char synopsis[SYNOPSIS_SIZE];
    fprintf (stderr, "txctl: usage: %s\ntxctl: for example: txctl %s\n", s_synopsis (command, synopsis),
             command->example);
    return CTL_USAGE;
}

/* The first word is right, so only the second one is compared. */
static void s_explain_verb (int n, char *const *words)
{
    usage_guess_t guess = {.word = n > 1 ? words[1] : ""};
    for (const ctl_command_t *command = ctl_commands; command->name; command++)
        if (ctl_command_begins (command, words[0]))
            usage_consider (&guess, s_verb (command));

    if (guess.best) {
        tool_print (stderr, "txctl: unknown command \"%s %s\"; did you mean \"%s %s\"?\n", words[0], words[1],
                    words[0], guess.best);
        return;
    }
    fputs ("txctl: usage:\n", stderr);
    s_print_commands (words[0], stderr);
}

/* Compares a word with the first and the second word of a command's name. */
static usage_guess_t s_compare (const char *word, const ctl_command_t *command, char subject[SYNOPSIS_SIZE])
{
    usage_guess_t guess = {.word = word};
    snprintf (subject, SYNOPSIS_SIZE, "%.*s", (int) strcspn (command->name, " "), command->name);
    usage_consider (&guess, subject);
    if (*s_verb (command))
        usage_consider (&guess, s_verb (command));
    return guess;
}

/* Returns the command with a first or second word that is nearest to words[0], or NULL.  Of several commands
 * that are equally near, the one that words[1] names is preferred. */
static const ctl_command_t *s_nearest (int n, char *const *words)
{
    const ctl_command_t *nearest = NULL;
    usage_guess_t best = {0};

    for (const ctl_command_t *command = ctl_commands; command->name; command++) {
        char subject[SYNOPSIS_SIZE];
        usage_guess_t guess = s_compare (words[0], command, subject);
        if (!guess.best)
            continue;

        bool is_named = n > 1 && strcmp (s_verb (command), words[1]) == 0;
        if (!nearest || guess.distance < best.distance || (guess.distance == best.distance && is_named)) {
            nearest = command;
            best.distance = guess.distance;
        }
    }
    return nearest;
}

ctl_status_t ctl_unknown_command (int n, char *const *words)
{
    const ctl_command_t *nearest = n > 0 ? s_nearest (n, words) : NULL;
    if (n == 0)
        fputs ("txctl: the command is missing; \"txctl help\" lists the commands\n", stderr);
    else if (s_is_subject (words[0]))
        s_explain_verb (n, words);
    else if (nearest)
        tool_print (stderr, "txctl: unknown command \"%s\"; did you mean \"%s\"?\n", words[0], nearest->name);
    else
        tool_print (stderr, "txctl: unknown command \"%s\"; \"txctl help\" lists the commands\n", words[0]);
    return CTL_USAGE;
}

/* --- completion ----------------------------------------------------------------------- */

static void s_offer (const char *typed, const char *dashes, const char *word, size_t size)
{
    char text[SYNOPSIS_SIZE];
    snprintf (text, sizeof text, "%s%.*s", dashes, (int) size, word);
    if (strncmp (text, typed, strlen (typed)) == 0)
        puts (text);
}

/* True if this argument is an option whose value is the next argument. */
static bool s_takes_next (const char *argument)
{
    for (const ctl_option_t *option = ctl_option_rows; option->name; option++) {
        bool is_long = argument[1] == '-' && strcmp (argument + 2, option->name) == 0;
        if (is_long || (option->letter && argument[1] == option->letter && !argument[2]))
            return option->value != NULL;
    }
    return false;
}

/* Offers the first words of the commands, or the second words of those that begin with subject. */
static void s_offer_commands (const char *typed, const char *subject)
{
    for (const ctl_command_t *command = ctl_commands; command->name; command++) {
        size_t size = strcspn (command->name, " ");
        bool is_repeated = command > ctl_commands && strncmp (command[-1].name, command->name, size + 1) == 0;
        if (!subject && !is_repeated)
            s_offer (typed, "", command->name, size);
        else if (subject && ctl_command_begins (command, subject) && *s_verb (command))
            s_offer (typed, "", s_verb (command), strlen (s_verb (command)));
    }
}

/* Offers the literal words of the command's argument with this index.  In a synopsis, blanks part the
 * arguments, and literal words are in lower case: "GTRID [commit|rollback]". */
static void s_offer_literals (const char *typed, const ctl_command_t *command, int index)
{
    const char *at = command->arguments;
    for (int skipped = 0; skipped < index; skipped++) {
        at = strchr (at, ' ');
        if (!at)
            return;
        at++;
    }

    at += strspn (at, " [");
    while (islower ((unsigned char) *at)) {
        size_t size = strcspn (at, "|] ");
        s_offer (typed, "", at, size);
        at += size;
        if (*at == '|')
            at++;
    }
}

void ctl_complete (int n, char **arguments)
{
    const char *typed = arguments[n - 1];

    /* The finished arguments that are no options move to the front of the array. */
    char **words = arguments;
    int n_words = 0;
    for (int i = 0; i < n - 1; i++) {
        if (arguments[i][0] != '-')
            words[n_words++] = arguments[i];
        else if (s_takes_next (arguments[i]) && ++i == n - 1)
            return; /* the user is typing the value of an option */
    }

    bool wants_help = n_words > 0 && strcmp (words[0], "help") == 0;
    if (wants_help) {
        words++;
        n_words--;
    }

    const ctl_command_t *command = ctl_command_find (n_words, words);
    if (*typed == '-') {
        for (const ctl_option_t *option = ctl_option_rows; option->name; option++)
            if (command ? ctl_command_has (command, option) : !option->commands)
                s_offer (typed, "--", option->name, strlen (option->name));
    } else if (command && !wants_help)
        s_offer_literals (typed, command, n_words - ctl_command_words (command));
    else if (n_words < 2)
        s_offer_commands (typed, n_words ? words[0] : NULL);
}
