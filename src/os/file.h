/* SPDX-License-Identifier: Apache-2.0 */
/* file.h - writes small text files durably.  Both functions return 0, or the errno of a failure. */
#ifndef OS_FILE_H
#define OS_FILE_H

#include <sys/types.h>

/* Writes a new file.  It is a failure if the name exists, also as a symbolic link. */
int tool_file_create (const char *path, mode_t mode, const char *text);

/* Replaces or creates a file.  A reader sees the old text or the new one, also after a crash. */
int tool_file_replace (const char *path, mode_t mode, const char *text);

#endif
