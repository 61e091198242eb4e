/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_prompt.h - lines from a terminal, with editing, history and completion of commands.
 */
#ifndef TXSQL_SQL_PROMPT_H
#define TXSQL_SQL_PROMPT_H

typedef struct sql_prompt sql_prompt_t;

/* The history is kept in ~/.txsql_history. */
sql_prompt_t *sql_prompt_new (void);
void sql_prompt_destroy (sql_prompt_t **self_p);

/* The next line, without its line break; valid until the next call.  NULL at the end of input, or
 * (*interrupted) because of SIGINT.  In data, a tab is a character, and the line stays out of the history. */
const char *sql_prompt_read (sql_prompt_t *self, const char *prompt, bool is_data, bool *interrupted);

#endif
