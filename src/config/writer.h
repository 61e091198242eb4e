/* SPDX-License-Identifier: Apache-2.0 */
/*
 * writer.h - builds a configuration file as a tree of czmq's zconfig.  Only the tools link it, because czmq
 * must stay out of applications.
 *
 * A node belongs to its file, and a file to one thread.  Each function aborts if memory runs out.
 */
#ifndef CONFIG_WRITER_H
#define CONFIG_WRITER_H

typedef struct writer writer_t; /* a file, or one of its sections */

/* Begins a file.  heading: a comment for its first line, or NULL. */
writer_t *writer_new (const char *heading);

/* Returns the section with this name, and adds it if it is missing. */
writer_t *writer_section (writer_t *self, const char *name);

/* Adds the line "key = value", also if the section has this key.  The reader gets the value as it is here. */
void writer_value (writer_t *self, const char *key, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* Does the same for a path that is relative to the file's directory. */
void writer_path (writer_t *self, const char *key, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* Adds a line with this key for each item of a list with commas.  NULL is an empty list. */
void writer_each (writer_t *self, const char *key, const char *list);

/* Adds a line with a comment, or with "" an empty line. */
void writer_comment (writer_t *self, const char *text);

/* Adds the keys and sections of a text from writer_end, whatever its depth. */
void writer_lines (writer_t *self, const char *text);

/* Frees the file, and returns its text for the caller to free.  Each line is indented by `depth` more levels.
 * A value that no file can hold becomes "key =", which the reader refuses.  *is_whole tells whether there was
 * none; the argument can be NULL. */
char *writer_end (writer_t *self, int depth, bool *is_whole);

/* False if a value has a control character other than a tab, or both kinds of quotes.  No file can hold it
 * then. */
bool writer_can_hold (const char *value);

#endif
