/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.c - messages, the end of the program, and texts that live until then.
 */
#include "config.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"
#include "txcoord-dev/dev.h"
#include "base/buffer.h"

#define S_PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"

/* The buffer keeps the texts reachable, so that a leak checker reports only real leaks. */
static buffer_t s_texts;

static dev_cleanup_fn *s_cleanup;

/* A message can have several lines of advice, also from a plugin.  So its newlines stay, and a caller passes
 * a text that must stay in one line through text_for_terminal. */
__attribute__ ((format (printf, 1, 0))) static void s_say (const char *format, va_list args)
{
    char *text;
    int size = vasprintf (&text, format, args);
    ASSERT (size >= 0);

    fflush (stdout);
    fputs ("txcoord dev: ", stderr);
    for (char *rest = text, *line; (line = strsep (&rest, "\n"));) {
        size_t indent = strspn (line, "\t"); /* libpq begins its hints with a tab */
        char *shown = quote_new (QUOTE_TERMINAL, line + indent);
        fprintf (stderr, "%.*s%s\n", (int) indent, line, shown);
        free (shown);
    }
    free (text);
}

void dev_say (const char *format, ...)
{
    va_list args;
    va_start (args, format);
    s_say (format, args);
    va_end (args);
}

void dev_set_cleanup (dev_cleanup_fn *cleanup)
{
    s_cleanup = cleanup;
}

void dev_exit (int status)
{
    exit (s_cleanup (status));
}

void dev_fail (int status, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    s_say (format, args);
    va_end (args);
    dev_exit (status);
}

char *text_keep (char *text)
{
    buffer_add (&s_texts, &text, sizeof text);
    return text;
}

char *text_of (const char *format, ...)
{
    char *text;
    va_list args;
    va_start (args, format);
    int size = vasprintf (&text, format, args);
    va_end (args);
    ASSERT (size >= 0);
    return text_keep (text);
}

const char *text_for_url (const char *text)
{
    char *encoded = text_keep (mem_alloc (strlen ("%FF") * strlen (text) + 1));
    char *at = encoded;
    for (; *text; text++) {
        if (strchr (S_PLAIN, *text))
            *at++ = *text;
        else
            at += sprintf (at, "%%%02X", (unsigned char) *text);
    }
    *at = '\0';
    return encoded;
}

const char *text_for_shell (const char *text)
{
    return text_keep (quote_new (QUOTE_SHELL, text));
}

const char *text_for_terminal (const char *text)
{
    return text_keep (quote_new (QUOTE_TERMINAL, text));
}

/* Bytes that are not ASCII get no escape, because Python would take it for a character. */
const char *text_for_python (const char *text)
{
    char *string = text_keep (mem_alloc (strlen ("\\xFF") * strlen (text) + sizeof "\"\""));
    char *at = stpcpy (string, "\"");
    for (; *text; text++) {
        unsigned char byte = (unsigned char) *text;
        if (byte < ' ' || byte == 0x7f || byte == '"' || byte == '\\')
            at += sprintf (at, "\\x%02x", byte);
        else
            *at++ = *text;
    }
    strcpy (at, "\"");
    return string;
}
