/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/output.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

char *tool_shell_word (const char *text)
{
    if (*text && !text[strspn (text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._/:")])
        return mem_strdup (text);

    /* A quote cannot stand inside quotes.  So it ends them, follows with a backslash, and begins new ones. */
    char *word = mem_alloc (strlen ("'\\''") * strlen (text) + sizeof "''");
    char *at = stpcpy (word, "'");
    for (; *text; text++) {
        if (*text == '\'')
            at = stpcpy (at, "'\\''");
        else
            *at++ = *text;
    }
    strcpy (at, "'");
    return word;
}

bool tool_output_end (const char *program)
{
    bool before = ferror (stdout);
    errno = 0;
    if (fflush (stdout) == 0 && !before)
        return true;
    fprintf (stderr, "%s: cannot write the output%s%s\n", program, errno ? ": " : "",
             errno ? strerror (errno) : "");
    return false;
}
