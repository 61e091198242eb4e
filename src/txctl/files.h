/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.h - writes the directory of a cluster or of a dump, for txctl init, replace and dump.
 *
 * The first failure is printed.  Later calls then do nothing, so a caller checks only once, at the end.
 */
#ifndef TXCTL_FILES_H
#define TXCTL_FILES_H

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

#define FILES_OPERATOR "operator"

enum { FILES_REPLICA_PORT = 7400, FILES_AGENT_PORT = 7410 };

typedef struct files {
    const char *directory;
    bool failed;
    char path[PATH_MAX];
} files_t;

/* A text that grows.  Write to `out` between text_open and text_close, then free `bytes`. */
typedef struct text {
    FILE *out;
    char *bytes;
    size_t size;
} text_t;

FILE *text_open (text_t *self);
const char *text_close (text_t *self);

/* Makes the directory that this command of txctl will write, or checks that it has no entry but `kept`.
 * False: stderr has the reason. */
bool files_begin (const char *directory, const char *command, const char *kept);

/* Returns the path of a name in a subdirectory ("." for none).  The path is valid until the next call. */
const char *files_path (files_t *self, const char *below, const char *name);

/* Prints the last path with a reason, unless an earlier call has failed. */
void files_fail (files_t *self, const char *reason);

/* Makes a new directory that only its owner can enter. */
void files_make_directory (files_t *self, const char *below, const char *name);

/* Writes a new file.  It is a failure if the file exists. */
void files_create (files_t *self, const char *below, const char *name, mode_t mode, const char *text);

/* Makes a new symbolic link. */
void files_link (files_t *self, const char *below, const char *name, const char *target);

/* Replaces a file that has no secrets.  A reader sees the old text or the new one. */
void files_replace (files_t *self, const char *below, const char *name, const char *text);

/* Returns the text of a file, which the caller frees; "" after a failure. */
char *files_read (files_t *self, const char *below, const char *name);

#endif
