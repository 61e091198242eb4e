/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_dialects.h"

#include <string.h>

#include "txsql/sql_words.h"

sql_status_t sql_dialect_use (sql_shell_t *shell, const sql_database_t *database, const char *name)
{
    if (strcmp (name, database->name) == 0)
        return SQL_OK;
    return sql_shell_fail (
        shell, database->rm,
        "the agent works only in the database %s, and not in %s: use the resource manager of "
        "that database, or remove this line",
        database->name, name);
}

sql_status_t sql_dialect_encode (sql_shell_t *shell, const sql_database_t *database, const char *name)
{
    if (sql_is_utf8 (name))
        return SQL_OK;
    return sql_shell_fail (
        shell, database->rm, "an agent takes only UTF-8, and not %s: make a dump with %s", name,
        database->syntax.dialect == SQL_MYSQL ? "--default-character-set=utf8mb4" : "--encoding=UTF8");
}

sql_status_t sql_dialect_refuse_default (sql_shell_t *shell, const sql_database_t *database, const char *name)
{
    return sql_shell_fail (shell, database->rm,
                           "%s would have no effect, because a load is one transaction: remove this line",
                           name);
}

sql_status_t sql_dialect_need_transaction (sql_shell_t *shell, const sql_database_t *database,
                                           const char *what)
{
    if (!shell->is_alone)
        return SQL_OK;
    return sql_shell_fail (shell, database->rm, "%s lasts only for a transaction: run it after \\begin",
                           what);
}
