/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cut.h - fits a text for people, such as an error or a statement, into a buffer.
 *
 * A text that is too long is cut between two characters of UTF-8, and then ends with CUT_MARK.  Each size
 * counts the final NUL, and is at least sizeof CUT_MARK.  The functions are inline, because the libraries for
 * single drivers do not link this directory.  Any thread may call them.
 */
#ifndef BASE_CUT_H
#define BASE_CUT_H

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define CUT_MARK "..."

/* Ends the text in a full buffer with the mark. */
static inline void cut_mark (char *text, size_t size)
{
    size_t at = size - sizeof CUT_MARK;
    while (at > 0 && ((unsigned char) text[at] & 0xc0) == 0x80)
        at--;
    memcpy (text + at, CUT_MARK, sizeof CUT_MARK);
}

/* Copies a text; NULL is "".  Returns target. */
static inline char *cut_copy (char *target, size_t size, const char *text)
{
    size_t length = 0;
    for (; text && text[length] && length + 1 < size; length++)
        target[length] = text[length];
    target[length] = '\0';
    if (text && text[length])
        cut_mark (target, size);
    return target;
}

__attribute__ ((format (printf, 3, 0))) static inline void cut_vformat (char *target, size_t size,
                                                                        const char *format, va_list args)
{
    int length = vsnprintf (target, size, format, args);
    if (length > 0 && (size_t) length >= size)
        cut_mark (target, size);
}

__attribute__ ((format (printf, 3, 4))) static inline void cut_format (char *target, size_t size,
                                                                       const char *format, ...)
{
    va_list args;
    va_start (args, format);
    cut_vformat (target, size, format, args);
    va_end (args);
}

/* A copy of at most `bytes` bytes, valid until the end of the enclosing block.  It takes the place of
 * "%.100s" where more text must follow. */
#define CUT(text, bytes) cut_copy ((char[(bytes) + 1]){}, (bytes) + 1, text)

#endif
