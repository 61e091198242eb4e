/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Feeds the bytes of libFuzzer to the SQL filter of the PostgreSQL plugin.  tests/fuzz/run builds and runs
 * it.
 */
#include "config.h"

#include "pgsql/connection/connection.h"
#include "sql_filter.h"

static bool s_is_refused (const char *sql, size_t size)
{
    char *text = mem_calloc (size + 1, 1);
    memcpy (text, sql, size);
    pg_verdict_t verdict = pg_judge (text, size);
    ASSERT (verdict.params >= 0 && verdict.params <= PG_PARAMS_MAX);
    free (text);
    return verdict.refused != NULL;
}
