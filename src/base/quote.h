/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quote.h - keeps a name or a value plain text for the program that reads it next.
 *
 * Each text that comes from a user, a database or a peer passes one of these functions before it becomes a
 * part of SQL, of a shell command, or of a line on a terminal.  Advice passes two: one for the statement or
 * command, and one for the terminal.  Any thread may call them.
 */
#ifndef BASE_QUOTE_H
#define BASE_QUOTE_H

#include <stddef.h>

typedef enum quote_target {
    /* A part of one line.  Control characters, marks that reorder a line, and bytes that are not UTF-8 become
     * \n, \r, \t or \xHH.  A text that has none of these stays as it is, so a second pass changes nothing. */
    QUOTE_TERMINAL,
    QUOTE_JSON,      /* JSON text, in whose strings these characters become \uHHHH, of 6 bytes */
    QUOTE_SHELL,     /* one word of a POSIX shell, with quotes only if it needs them */
    QUOTE_PG_NAME,   /* an identifier of PostgreSQL */
    QUOTE_PG_STRING, /* a constant that means the same with each value of standard_conforming_strings */
    QUOTE_MY_NAME,   /* an identifier of MariaDB and MySQL, or the user or the host of an account */
    QUOTE_MY_STRING /* a constant that means the same in each sql_mode; with a backslash, it is hexadecimal */
} quote_target_t;

/* The size of a buffer that holds each quoted text of so many bytes. */
#define QUOTED_SIZE(size) (4 * (size) + 16)

/* Writes the quoted text into `out`, and returns `out`.  `size` is at least QUOTED_SIZE (0).  A text that
 * does not fit is cut between characters, and still has its closing quote.  SQL must be sent in UTF-8. */
char *quote_write (quote_target_t target, const char *text, char *out, size_t size);

/* Returns the whole quoted text, which the caller frees.  Ends the process if there is no memory. */
char *quote_new (quote_target_t target, const char *text);

/* The quoted form of a name or a text of up to 255 bytes, valid until the end of the enclosing block.  For
 * example: printf ("txctl lock break %s\n", QUOTE (SHELL, name)). */
#define QUOTE(target, text) quote_write (QUOTE_##target, text, (char[QUOTED_SIZE (255)]){}, QUOTED_SIZE (255))

#endif
