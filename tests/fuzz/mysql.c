/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Feeds bytes of libFuzzer's to the SQL filter of the MariaDB plugin.  Build and run it with tests/fuzz/run.
 */
#include "config.h"

#include "mysql/connection/connection.h"
#include "sql_filter.h"

static bool s_is_refused (const char *sql, size_t size)
{
    my_verdict_t verdict = my_sql_filter (sql, size);
    ASSERT ((verdict.why != NULL) == (verdict.kind == MY_REFUSED));
    return verdict.kind == MY_REFUSED;
}
