/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_filter.h - the fuzzer of an SQL filter.  The file that includes it defines s_is_refused.
 *
 * A fuzzer alone rarely builds a deep or long statement.  So one input in 2,048 is also stretched to the
 * largest size, by repeating a part of it.  Recursion then overflows the stack, and quadratic time ends in a
 * time-out.
 */
#ifndef FUZZ_SQL_FILTER_H
#define FUZZ_SQL_FILTER_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/bounds.h"
#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

static bool s_is_refused (const char *sql, size_t size);

/* The text has no spare byte at its end, so that the sanitizer sees each read after it. */
static void s_stretch (const char *sql, size_t size, size_t from, size_t length)
{
    char *text = mem_alloc (STATEMENT_MAX);
    size_t rest = size - from;
    memcpy (text, sql, from);
    for (size_t i = 0; i < STATEMENT_MAX - size; i++)
        text[from + i] = sql[from + i % length];
    memcpy (text + STATEMENT_MAX - rest, sql + from, rest);
    s_is_refused (text, STATEMENT_MAX);
    free (text);
}

int LLVMFuzzerTestOneInput (const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
    static const char commit[] = "COMMIT ";
    const char *sql = (const char *) data;
    s_is_refused (sql, size);

    char *ending = mem_alloc (strlen (commit) + size);
    memcpy (mempcpy (ending, commit, strlen (commit)), sql, size);
    ASSERT (s_is_refused (ending, strlen (commit) + size));
    free (ending);

    uint64_t choice = digest64 (0, sql, size);
    if (size > 0 && choice % 2048 == 0) {
        size_t from = (choice >> 11) % size;
        s_stretch (sql, size, from, 1 + (choice >> 32) % (size - from));
    }
    return 0;
}

#endif
