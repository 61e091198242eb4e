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

/* The longest password or token, in bytes.  The tokens of login services have up to a few thousand. */
enum { SECRET_MAX = 16384, SECRET_SIZE = SECRET_MAX + 1 };

/* Opens a file that obeys the rule.  Returns NULL, or the reason of a failure; *fd is then -1. */
const char *secret_open (const char *path, int *fd);

/* Reads the first line of such a file, which must have 1 to SECRET_MAX bytes.  Returns NULL, or the reason of
 * a failure; line is then "".  The caller should erase the line after use. */
const char *secret_read_line (const char *path, char line[SECRET_SIZE]);

/* While a password is being changed, its file has the new one in the first line, and the old one in the
 * second.  After the server has refused n_refused logins, this function reads the password for the next one.
 * False: there is nothing more to try. */
bool secret_next_password (const char *path, unsigned n_refused, char line[SECRET_SIZE]);

#endif
