/* SPDX-License-Identifier: Apache-2.0 */
/* sql_result.h - prints the results of statements, in the shell's format. */
#ifndef TXSQL_SQL_RESULT_H
#define TXSQL_SQL_RESULT_H

#include "txsql/sql_shell.h"

/* Prints the rows, or else what the statement has done. */
void sql_result_print (const sql_shell_t *self, const txc_result_t *result);

/* Prints what a statement without rows has done, unless the shell prints only rows. */
void sql_result_print_tag (const sql_shell_t *self, const char *tag);

#endif
