/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_commands.h - the tables of txctl's commands and options.
 *
 * The parser, the help, the suggestions and the completion in shells all read these tables.
 */
#ifndef TXCTL_CTL_COMMANDS_H
#define TXCTL_CTL_COMMANDS_H

#include "txctl/ctl.h"

/* The headings under which the help lists the commands. */
typedef enum ctl_topic {
    CTL_TOPIC_DAILY,
    CTL_TOPIC_SETUP,
    CTL_TOPIC_BACKUP,
    CTL_TOPIC_GROUP,
    CTL_TOPIC_REPAIR,
    CTL_TOPIC_KV,
    CTL_TOPIC_PROBES
} ctl_topic_t;

typedef struct ctl_command {
    const char *name; /* one or two words; NULL ends the table */
    /* Words in capitals stand for values; others are literal.  "[WORD]" is optional, "WORD..." can be
     * repeated, and "a|b" is a choice. */
    const char *arguments;
    ctl_topic_t topic; /* the table is sorted by it */
    bool is_local;     /* the command asks no daemon, and so needs no endpoint and no key */

    ctl_status_t (*run) (
        const ctl_options_t *options); /* NULL for the command help, which reads this table */
    const char *progress;              /* the text that a terminal shows during a slow command, or NULL */
    const char *summary;               /* one line for the list of commands */
    const char *details;               /* lines for the command's own help, or NULL */
    const char *example;               /* a command line for the help, without "txctl " */
} ctl_command_t;

/* The type of an option's member of ctl_options_t. */
typedef enum ctl_kind {
    CTL_FLAG,     /* bool */
    CTL_TEXT,     /* const char * */
    CTL_LIST,     /* const char *; the values of a repeated option, with commas between them */
    CTL_DURATION, /* uint32_t, milliseconds */
    CTL_NUMBER    /* uint64_t */
} ctl_kind_t;

/* An option can have several rows, if its meaning depends on the command.  They have the same kind. */
typedef struct ctl_option {
    const char *name; /* NULL ends the table */
    char letter;
    const char *value; /* its name in the help; NULL for a flag */
    ctl_kind_t kind;
    size_t offset;        /* in ctl_options_t */
    const char *commands; /* the names of those that have it, separated by commas; NULL: all */
    const char *help;
} ctl_option_t;

extern const ctl_command_t ctl_commands[];
extern const ctl_option_t ctl_option_rows[];

/* Returns the command whose name these words begin with, or NULL. */
const ctl_command_t *ctl_command_find (int n, char *const *words);

/* Returns the number of words in the command's name. */
int ctl_command_words (const ctl_command_t *command);

/* True if this is the first word of the command's name. */
bool ctl_command_begins (const ctl_command_t *command, const char *word);

bool ctl_command_has (const ctl_command_t *command, const ctl_option_t *option);

/* ctl_help.c: says on stderr that these words are no command, and suggests one. */
ctl_status_t ctl_unknown_command (int n, char *const *words);

/* Says on stderr how the command is written. */
ctl_status_t ctl_command_usage (const ctl_command_t *command);

/* The command "help". */
ctl_status_t ctl_help (int n, char **words);

/* Prints the completions of the last of these arguments of txctl, one on each line. */
void ctl_complete (int n, char **arguments);

#endif
