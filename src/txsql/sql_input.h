/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_input.h - the lines of a file, a text or a terminal.
 *
 * A line ends with LF or CRLF.  If the first line ends with CR alone, that also ends the others.  A byte
 * order mark of UTF-8 is skipped.  An input belongs to one thread.
 */
#ifndef TXSQL_SQL_INPUT_H
#define TXSQL_SQL_INPUT_H

#include <stddef.h>
#include <stdint.h>

enum { SQL_INPUT_LIMIT = 16 << 20 }; /* bytes of a line, and of a statement, unless an agent takes more */

typedef struct sql_input sql_input_t;

/* What the next line is read for. */
typedef enum sql_purpose { SQL_FOR_START, SQL_FOR_REST, SQL_FOR_DATA } sql_purpose_t;

typedef struct sql_line {
    const char *text; /* valid until the next line is read */
    size_t size;      /* without the line's end */
    size_t end_size; /* of the bytes after these: 1 or 2, or 0 in a part, and in a last line without an end */
    uint64_t number; /* from 1 */
    bool is_sequel;  /* it continues the part before: a long line of data comes in parts */
} sql_line_t;

/* Returns a typed line without its end, which stays valid until the next call, or NULL if there is none. */
typedef const char *sql_ask_fn (void *arg, sql_purpose_t purpose);

/* Each returns an input, which the caller destroys.  The descriptor stays the caller's; the text is copied.
 */
sql_input_t *sql_input_of_file (int fd);
sql_input_t *sql_input_of_text (const char *text);
sql_input_t *sql_input_of_terminal (sql_ask_fn *ask, void *arg);
void sql_input_destroy (sql_input_t **self_p);

/* Lets a line and a statement have so many bytes, if that is more than they may have so far. */
void sql_input_raise_limit (sql_input_t *self, size_t limit);
size_t sql_input_limit (const sql_input_t *self);

/* Reads the next line.  False: the input has ended or failed.  A terminal can have more lines afterwards. */
bool sql_input_read (sql_input_t *self, sql_purpose_t purpose, sql_line_t *line);

/* Returns why the input cannot be read, or NULL. */
const char *sql_input_failure (const sql_input_t *self);

bool sql_input_is_terminal (const sql_input_t *self);

/* True if only blanks are left, and no more can come.  Does not wait. */
bool sql_input_is_exhausted (const sql_input_t *self);

/* From now on, the function is told how many bytes were read: before each read from the file, and ten times a
 * second while that waits.  If it returns false, the input fails. */
typedef bool sql_progress_fn (void *arg, uint64_t offset);
void sql_input_watch (sql_input_t *self, sql_progress_fn *progress, void *arg);

/* True for the line that ends the data of a COPY. */
bool sql_line_ends_data (const sql_line_t *line);

#endif
