/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_input.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/mem.h"

enum { CHUNK_SIZE = 64 << 10, PART_SIZE = 256 << 10, PATIENCE_MS = 100 };

struct sql_input {
    int fd; /* -1: nothing more can be read from a file */
    sql_ask_fn *ask;
    sql_progress_fn *progress;
    void *arg;       /* of either function */
    buffer_t unread; /* from `start` on; a NUL byte follows */
    size_t start;
    const char *line_ends; /* the bytes that end a line */
    uint64_t lines, offset;
    size_t limit;
    bool is_in_line; /* the last part that was read has not ended its line */
    const char *failure;
    char too_long[96];
};

static void s_add (sql_input_t *self, const char *bytes, size_t size)
{
    if (self->start > 0) {
        self->unread.size -= self->start;
        memmove (self->unread.bytes, self->unread.bytes + self->start, self->unread.size);
        self->start = 0;
    }
    buffer_add (&self->unread, bytes, size);
    buffer_add (&self->unread, "", 1);
    self->unread.size--;
}

static sql_input_t *s_new (int fd, const char *text)
{
    sql_input_t *self = mem_alloc (sizeof *self);
    *self = (sql_input_t){.fd = fd, .line_ends = "\r\n", .limit = SQL_INPUT_LIMIT};
    s_add (self, text, strlen (text));
    return self;
}

sql_input_t *sql_input_of_file (int fd)
{
    return s_new (fd, "");
}

sql_input_t *sql_input_of_text (const char *text)
{
    return s_new (-1, text);
}

sql_input_t *sql_input_of_terminal (sql_ask_fn *ask, void *arg)
{
    sql_input_t *self = s_new (-1, "");
    self->ask = ask;
    self->arg = arg;
    return self;
}

void sql_input_destroy (sql_input_t **self_p)
{
    if (!*self_p)
        return;
    free ((*self_p)->unread.bytes);
    free (*self_p);
    *self_p = NULL;
}

void sql_input_raise_limit (sql_input_t *self, size_t limit)
{
    if (limit > self->limit)
        self->limit = limit;
}

size_t sql_input_limit (const sql_input_t *self)
{
    return self->limit;
}

static bool s_is_readable (const sql_input_t *self, int timeout_ms)
{
    return poll (&(struct pollfd){.fd = self->fd, .events = POLLIN}, 1, timeout_ms) > 0;
}

/* Adds more bytes to the unread ones.  False: there are none. */
static bool s_fill (sql_input_t *self, sql_purpose_t purpose)
{
    const char *typed = self->ask ? self->ask (self->arg, purpose) : NULL;
    if (typed) {
        s_add (self, typed, strlen (typed));
        s_add (self, "\n", 1);
        return true;
    }
    if (self->fd < 0)
        return false;

    for (bool waits = self->progress != NULL; waits; waits = !s_is_readable (self, PATIENCE_MS)) {
        if (!self->progress (self->arg, self->offset)) {
            self->failure = "the load is canceled";
            return false;
        }
    }

    char chunk[CHUNK_SIZE];
    ssize_t size = TEMP_FAILURE_RETRY (read (self->fd, chunk, sizeof chunk));
    if (size < 0)
        self->failure = strerror (errno);
    if (size > 0)
        s_add (self, chunk, (size_t) size);
    else
        self->fd = -1;
    return size > 0;
}

/* Reads until the next line or part of data is whole, and returns the offset of the first byte that can end
 * it. */
static size_t s_find_end (sql_input_t *self, sql_purpose_t purpose)
{
    for (size_t size = 0;;) {
        const char *text = (const char *) self->unread.bytes + self->start;
        size_t unread = self->unread.size - self->start;
        size += strcspn (text + size, self->line_ends);
        if (size < unread && text[size] == '\0')
            self->failure = "it has a NUL byte; it must be text in UTF-8, and not compressed";
        if (size > self->limit && purpose != SQL_FOR_DATA) {
            snprintf (self->too_long, sizeof self->too_long,
                      "the line has more than %zu bytes: divide it, or raise statement_size", self->limit);
            self->failure = self->too_long;
        }

        bool is_whole = size < unread && (text[size] == '\n' || size + 1 < unread); /* LF may follow a CR */
        bool is_part = purpose == SQL_FOR_DATA && size == unread && size >= PART_SIZE;
        if (self->failure || is_whole || is_part || !s_fill (self, purpose))
            return size;
    }
}

bool sql_input_read (sql_input_t *self, sql_purpose_t purpose, sql_line_t *line)
{
    static const char mark[] = "\xEF\xBB\xBF";
    size_t size = self->failure ? 0 : s_find_end (self, purpose);
    const char *text = (const char *) self->unread.bytes + self->start;
    if (self->failure || !*text)
        return false;

    bool is_sequel = self->is_in_line;
    if (size > 0 && text[size] == '\n' && text[size - 1] == '\r')
        size--;
    size_t end_size = text[size] == '\r' && text[size + 1] == '\n' ? 2 : text[size] != '\0';
    if (self->lines == (uint64_t) is_sequel && end_size > 0 && text[size + end_size - 1] == '\n')
        self->line_ends = "\n";
    self->start += size + end_size;
    self->offset += size + end_size;

    size_t skipped = self->lines == 0 && strncmp (text, mark, strlen (mark)) == 0 ? strlen (mark) : 0;
    self->lines += !is_sequel;
    self->is_in_line = end_size == 0;
    *line = (sql_line_t){text + skipped, size - skipped, end_size, self->lines, is_sequel};
    return true;
}

const char *sql_input_failure (const sql_input_t *self)
{
    return self->failure;
}

bool sql_input_is_terminal (const sql_input_t *self)
{
    return self->ask != NULL;
}

bool sql_input_is_exhausted (const sql_input_t *self)
{
    const char *rest = (const char *) self->unread.bytes + self->start;
    if (self->ask || rest[strspn (rest, " \t\r\n")])
        return false;

    int size;
    return self->fd < 0 || (s_is_readable (self, 0) && ioctl (self->fd, FIONREAD, &size) == 0 && size == 0);
}

void sql_input_watch (sql_input_t *self, sql_progress_fn *progress, void *arg)
{
    self->progress = progress;
    self->arg = arg;
}

bool sql_line_ends_data (const sql_line_t *line)
{
    return !line->is_sequel && line->size == 2 && memcmp (line->text, "\\.", 2) == 0;
}
