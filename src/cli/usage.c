/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/usage.h"

#include <stdio.h>
#include <string.h>

#include "cli/output.h"

enum { WORD_MAX = 40, PREFIX_MIN = 3 };

static size_t s_min (size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Counts the characters that must be inserted, deleted, replaced or swapped with a neighbour to turn a into b
 * (the optimal string alignment distance). */
static size_t s_distance (const char *a, const char *b)
{
    size_t n = strnlen (a, WORD_MAX), m = strnlen (b, WORD_MAX);

    /* d[i][k] is the distance between the first i characters of a and the first k of b. */
    size_t d[WORD_MAX + 1][WORD_MAX + 1];
    for (size_t i = 0; i <= n; i++)
        for (size_t k = 0; k <= m; k++) {
            if (i == 0 || k == 0) {
                d[i][k] = i + k;
                continue;
            }
            d[i][k] = s_min (s_min (d[i - 1][k], d[i][k - 1]) + 1, d[i - 1][k - 1] + (a[i - 1] != b[k - 1]));
            if (i > 1 && k > 1 && a[i - 1] == b[k - 2] && a[i - 2] == b[k - 1])
                d[i][k] = s_min (d[i][k], d[i - 2][k - 2] + 1);
        }
    return d[n][m];
}

void usage_consider (usage_guess_t *self, const char *name)
{
    size_t size = strlen (self->word);
    bool is_prefix = size >= PREFIX_MIN && strncmp (name, self->word, size) == 0;
    size_t distance = is_prefix ? 1 : s_distance (self->word, name);
    if (distance <= (size > 4 ? 2 : 1) && (!self->best || distance < self->distance)) {
        self->best = name;
        self->distance = distance;
    }
}

/* The text behind "=" is not repeated, because it can be a password. */
static void s_explain_unknown (const char *program, const char *argument, const struct option *options)
{
    char word[WORD_MAX + 1];
    snprintf (word, sizeof word, "%.*s", (int) strcspn (argument + 2, "="), argument + 2);
    usage_guess_t guess = {.word = word};
    for (; options->name; options++)
        usage_consider (&guess, options->name);

    if (guess.best)
        tool_print (stderr, "%s: unknown option --%s; did you mean --%s?\n", program, word, guess.best);
    else
        tool_print (stderr, "%s: unknown option --%s; see --help\n", program, word);
}

int usage_next_option (const char *program, int argc, char **argv, const char *letters,
                       const struct option *options)
{
    /* With a colon before the letters, getopt prints nothing, and returns ':' for a missing value.  A leading
     * '-' or '+' must stay in front of the colon. */
    char silent[64];
    int prefix_size = *letters == '-' || *letters == '+' ? 1 : 0;
    snprintf (silent, sizeof silent, "%.*s:%s", prefix_size, letters, letters + prefix_size);

    int before = optind;
    int option = getopt_long (argc, argv, silent, options, NULL);
    if (option != '?' && option != ':')
        return option;

    const char *argument = argv[optind - 1];
    bool is_long = optind > before && strncmp (argument, "--", 2) == 0;
    if (option == ':')
        tool_print (stderr, "%s: %s needs a value; see --help\n", program, argument);
    else if (!is_long)
        tool_print (stderr, "%s: unknown option -%c; see --help\n", program, optopt);
    else if (optopt)
        tool_print (stderr, "%s: %.*s takes no value\n", program, (int) strcspn (argument, "="), argument);
    else
        s_explain_unknown (program, argument, options);
    return '?';
}
