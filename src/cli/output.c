/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/output.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/quote.h"
#include "cli/terminal.h"

static void s_print_quoted (FILE *out, quote_target_t target, const char *text, size_t size)
{
    char *part = strndup (text, size);
    ASSERT (part != NULL);
    char *escaped = quote_new (target, part);
    fputs (escaped, out);
    free (escaped);
    free (part);
}

/* Returns the size of the output that the format makes before `end`. */
static size_t s_size_before (const char *format, const char *end, va_list args)
{
    char *beginning = strndup (format, (size_t) (end - format));
    ASSERT (beginning != NULL);

    va_list copy;
    va_copy (copy, args);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* The compiler has checked the whole format. */
    int size = vsnprintf (NULL, 0, beginning, copy);
#pragma GCC diagnostic pop
    va_end (copy);
    free (beginning);
    return (size_t) size;
}

void tool_vprint (FILE *out, const char *format, va_list args)
{
    char *text;
    va_list copy;
    va_copy (copy, args);
    int size = vasprintf (&text, format, copy);
    va_end (copy);
    ASSERT (size >= 0);

    size_t done = 0;
    for (const char *end = format; (end = strchr (end, '\n')) != NULL; end++) {
        size_t line_end = s_size_before (format, end, args);
        s_print_quoted (out, QUOTE_TERMINAL, text + done, line_end - done);
        putc ('\n', out);
        done = line_end + 1;
    }
    s_print_quoted (out, QUOTE_TERMINAL, text + done, (size_t) size - done);
    free (text);
}

void tool_print (FILE *out, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    tool_vprint (out, format, args);
    va_end (args);
}

void tool_print_data (FILE *out, const char *data, size_t size)
{
    if (!tool_is_terminal (out)) {
        fwrite (data, 1, size, out);
        return;
    }

    size_t done = 0;
    for (size_t i = 0; i < size; i++) {
        if (data[i] != '\n' && data[i] != '\t' && data[i] != '\0')
            continue;
        s_print_quoted (out, QUOTE_TERMINAL, data + done, i - done);
        if (data[i])
            putc (data[i], out);
        else
            fputs ("\\x00", out);
        done = i + 1;
    }
    s_print_quoted (out, QUOTE_TERMINAL, data + done, size - done);
}

/* Jansson never ends a piece inside a character. */
static int s_print_json_piece (const char *piece, size_t size, void *out)
{
    s_print_quoted (out, QUOTE_JSON, piece, size);
    return 0;
}

void tool_print_json (FILE *out, const json_t *json, size_t flags)
{
    json_dump_callback (json, s_print_json_piece, out, flags);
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
