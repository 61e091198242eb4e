/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.h - writes the directory of a cluster or of a dump, for txctl apply and dump.
 *
 * The first failure is printed.  Later calls then do nothing, so a caller checks only once, at the end.
 */
#ifndef TXCTL_FILES_H
#define TXCTL_FILES_H

#include <limits.h>
#include <stdio.h>
#include <sys/types.h>

#include "config/writer.h"
#include "status/region.h"

#include "os/input.h"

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

/* Closes and frees the text, and returns a copy that belongs to the region. */
const char *text_keep (text_t *self, region_t *region);

/* Does the same for a configuration file, as writer_end does. */
const char *text_of_file (writer_t *file, int depth, region_t *region);

/* Makes the directory that this command of txctl will write, or checks that it has no entry but `kept`.
 * False: stderr has the reason. */
bool files_begin (const char *directory, const char *command, const char *kept);

/* Returns the path of a name in a subdirectory ("." for none).  The path is valid until the next call. */
const char *files_path (files_t *self, const char *below, const char *name);

/* Prints the last path with a reason, unless an earlier call has failed. */
void files_fail (files_t *self, const char *reason);

/* Makes the missing directories above this relative path.  Only their owner can enter them. */
void files_make_parents (files_t *self, const char *path);

/* Writes a new file.  It is a failure if the file exists. */
void files_create (files_t *self, const char *below, const char *name, mode_t mode, const char *text);

/* Creates or replaces a file, with its directories.  A reader sees the old text or the new one.  A file that
 * has this text already is not touched. */
void files_replace (files_t *self, const char *path, mode_t mode, const char *text);

/* Removes a file, and the directories above it that become empty. */
void files_remove (files_t *self, const char *path);

/* Returns the text of a file, which the caller frees; "" after a failure. */
char *files_read (files_t *self, const char *below, const char *name, input_limit_t limit);

#endif
