/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txsql.c - the fuzzer of txsql's splitter.
 *
 * Each input is read as a script, and as a native file of both dialects.  One in 4,096 is also stretched by
 * repeating a part of it, so that it crosses the reader's buffers, and quadratic time ends in a time-out.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "txsql/sql_split.h"

enum { STRETCHED_SIZE = 1 << 20 };

static sql_syntax_t s_syntax (void *arg, const char *rm, uint64_t line)
{
    uint64_t choice = *(const uint64_t *) arg;
    (void) line;
    if (*rm == 'm')
        return (sql_syntax_t){SQL_MYSQL, choice & 1, 101100, choice & 6, choice & 4, false};
    return (sql_syntax_t){.dialect = *rm == 'p' ? SQL_POSTGRESQL : SQL_OTHER,
                          .single_escapes = choice & 2,
                          .marks_escapes = (choice & 3) == 3};
}

/* Each item must have used some of the input, and can add at most " E" to each of its strings. */
static void s_split (sql_input_t *input, size_t size, const char *rm, uint64_t choice)
{
    sql_split_t *split = sql_split_new (input, rm, s_syntax, &choice);
    uint64_t line = 0;
    for (size_t n = 0; !sql_input_failure (input); n++) {
        sql_item_t item = sql_split_next (split);
        if (item.kind == SQL_END)
            break;
        ASSERT (n < size && item.line >= line && item.line > 0 && strlen (item.text) == item.size);
        ASSERT (item.kind == SQL_UNREADABLE || item.size <= 2 * size);
        line = item.line;

        sql_line_t data;
        if (strncmp (item.text, "COPY", 4) == 0)
            while (sql_input_read (sql_split_lend_input (split), SQL_FOR_DATA, &data) &&
                   !sql_line_ends_data (&data))
                continue;
    }
    sql_split_destroy (&split);
    sql_input_destroy (&input);
}

static void s_stretch (const uint8_t *data, size_t size, const char *rm, uint64_t choice)
{
    size_t from = (choice >> 24) % size, length = 1 + (choice >> 40) % (size - from);
    char *text = mem_alloc (STRETCHED_SIZE);
    memcpy (text, data, from);
    for (size_t i = 0; i < STRETCHED_SIZE - size; i++)
        text[from + i] = (char) data[from + i % length];
    memcpy (text + STRETCHED_SIZE - (size - from), data + from, size - from);

    int fd = memfd_create ("input", 0);
    ssize_t written = pwrite (fd, text, STRETCHED_SIZE, 0);
    ASSERT (written == STRETCHED_SIZE);
    s_split (sql_input_of_file (fd), STRETCHED_SIZE, rm, choice);
    close (fd);
    free (text);
}

int LLVMFuzzerTestOneInput (const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
    static const char *const rms[] = {NULL, "p", "m"};
    uint64_t choice = digest64 (0, data, size);
    char *text = mem_calloc (size + 1, 1);
    memcpy (text, data, size);
    for (size_t i = 0; i < 3; i++)
        s_split (sql_input_of_text (text), size, rms[i], choice);
    if (size > 0 && size < STRETCHED_SIZE && (choice >> 8) % 4096 == 0)
        s_stretch (data, size, rms[(choice >> 20) % 3], choice);
    free (text);
    return 0;
}
