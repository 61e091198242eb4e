/* SPDX-License-Identifier: Apache-2.0 */
/*
 * usage.h - mistakes on a command line, and what the user probably meant.
 */
#ifndef CLI_USAGE_H
#define CLI_USAGE_H

#include <getopt.h>
#include <stddef.h>

/* The search for the name that is nearest to a misspelt word.  Begin with {.word = WORD}. */
typedef struct usage_guess {
    const char *word;
    const char *best; /* NULL: no name is near enough */
    size_t distance;
} usage_guess_t;

/* Makes the name the best one if it is near to the word, and nearer than the earlier names. */
void usage_consider (usage_guess_t *self, const char *name);

/* Like getopt_long, but explains a wrong option on stderr and suggests a similar one before returning '?'. */
int usage_next_option (const char *program, int argc, char **argv, const char *letters,
                       const struct option *options);

#endif
