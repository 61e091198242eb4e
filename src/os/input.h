/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.h - reads the text files that users write.
 *
 * A text is UTF-8, and no other encoding is guessed.  It may begin with a byte order mark, and its lines may
 * end with LF, CRLF or CR.  A NUL byte is refused, and so is a file beyond its limit.
 *
 * The functions return NULL, or a static text with the reason of a failure.  errno is then that of the system
 * call, or 0 if the file's kind or content is the reason.  Any thread may call them.
 */
#ifndef OS_INPUT_H
#define OS_INPUT_H

#include <stddef.h>

/* doc/guide/limits.md states these sizes. */
typedef enum input_limit {
    INPUT_64_KIB, /* passwords, tokens and txcoord's own keys */
    INPUT_1_MIB,  /* settings */
    INPUT_4_MIB,  /* keyrings, certificates and their keys */
    INPUT_16_MIB  /* JSON */
} input_limit_t;

/* Reads a regular file into *text, which has no byte order mark, and only LF as the end of a line.  The
 * caller frees it.  After a failure it is NULL. */
const char *input_read (const char *path, input_limit_t limit, char **text);

/* The same for an open file of any kind, such as a pipe.  It closes fd, which may be the -1 of a failed open.
 */
const char *input_read_open (int fd, input_limit_t limit, char **text);

/* Like input_read, but for a file of any kind, whose text stays exactly as it is. */
const char *input_read_verbatim (const char *path, input_limit_t limit, char **text);

/* Like input_read_verbatim, for a file that a library will parse.  Those libraries do not take CR alone for
 * the end of a line, so such a file is refused. */
const char *input_read_for_library (const char *path, input_limit_t limit, char **text);

/* Checks the file of a certificate or its key before a library for TLS reads it, which would know no limit.
 * `path` may be NULL.  A file that cannot be opened passes, because the library reports that. */
const char *input_check_pem (const char *path);

/* Returns the size of the byte order mark with which a text begins, or 0. */
size_t input_mark_size (const char *text);

/* Erases a text that may be secret, and frees it.  It may be NULL. */
void input_erase (char *text);

#endif
