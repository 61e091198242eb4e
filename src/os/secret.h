/* SPDX-License-Identifier: Apache-2.0 */
/*
 * secret.h - reads files with passwords, tokens and secret keys, by one rule.
 *
 * Such a file is a regular file, or a symbolic link to one, and is not empty.
 * Only its owner and its group may be able to read or change it.  The
 * administrator chooses both: a mounted secret belongs to root, and to a
 * group of the process.
 */
#ifndef OS_SECRET_H
#define OS_SECRET_H

#include "os/input.h"

/* The longest password or token, in bytes.  The tokens of login services have up to a few thousand. */
enum { SECRET_MAX = 16384, SECRET_SIZE = SECRET_MAX + 1 };

/* Opens a file that obeys the rule.  Returns NULL, or the reason of a failure; *fd is then -1. */
const char *secret_open (const char *path, int *fd);

/* Reads all of such a file, as input_read does.  The caller passes *text to input_erase. */
const char *secret_read (const char *path, input_limit_t limit, char **text);

/* Reads the first line of such a file, which must have 1 to SECRET_MAX bytes.  Returns NULL, or the reason of
 * a failure; line is then "".  The caller should erase the line after use. */
const char *secret_read_line (const char *path, char line[SECRET_SIZE]);

/* Blanks belong to a password, but an editor does not show them.  Returns the words with which the error of a
 * refused login should begin, or "".  `path` may be NULL. */
const char *secret_hint (const char *path);

/* While a password is being changed, its file has the new one in the first line, and the old one in the
 * second.  After the server has refused n_refused logins, this function reads the password for the next one.
 * False: there is nothing more to try. */
bool secret_next_password (const char *path, unsigned n_refused, char line[SECRET_SIZE]);

#endif
