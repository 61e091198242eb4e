/* SPDX-License-Identifier: Apache-2.0 */
/*
 * chain.c - builds a chain: one request to MariaDB with several statements, which the server runs until the
 * first one fails.  Each statement has its own answer.
 *
 * Pipelined requests would not do, because they do not stop at a failure.  Each later statement would still
 * wait for its locks, and XA PREPARE would prepare the branch.
 *
 * No byte of a client is copied into a chain.  Its SQL and its strings are written as hexadecimal digits,
 * and the server prepares each text as a single statement.  The other values are checked, and printed anew.
 *
 * The server reads a request completely before it answers, so a chain cannot fill the socket in both
 * directions.  For MySQL a chain has no statements of a client, because its EXECUTE takes values only
 * from user variables.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "mysql/branch/branch.h"

enum { S_CHAIN_MAX = 64 * 1024 }; /* bytes; far below any useful max_allowed_packet */

int my_allow_chains (txc_rm_conn_t *conn, bool allow, txc_rm_error_t *error)
{
    if (conn->allows_chains == allow)
        return 0;

    my_thread_begin();
    if (mysql_set_server_option (conn->my, allow ? MYSQL_OPTION_MULTI_STATEMENTS_ON
                                                 : MYSQL_OPTION_MULTI_STATEMENTS_OFF) != 0) {
        my_error (conn, "multi-statements", error);
        conn->lost = true; /* the server's setting is unknown now */
        return MY_LOST;
    }

    conn->allows_chains = allow;
    return 0;
}

/* True if the statement behaves in a chain as it does alone.  It must return no rows, because a chain sends
 * them as text, whose numbers can differ from those of a prepared statement.  A text without parameters must
 * have no question mark, which EXECUTE IMMEDIATE would take for a placeholder.  And it must not read
 * ROW_COUNT(), which the plugin's own PREPARE resets. */
static bool s_qualifies (const txc_rm_statement_t *statement)
{
    const char *sql = statement->sql;
    size_t size = statement->size;
    if (size >= S_CHAIN_MAX / 2 || my_sql_filter (sql, size).kind != MY_WRITES)
        return false;
    if (my_contains (sql, size, "RETURNING") || my_contains (sql, size, "ROW_COUNT"))
        return false;
    return statement->n_params > 0 || !memchr (sql, '?', size);
}

static bool s_print_values (buffer_t *values, const txc_rm_statement_t *statement)
{
    for (int i = 0; i < statement->n_params; i++) {
        const txc_rm_param_t *param = &statement->params[i];
        my_append_text (values, i == 0 ? " USING " : ",");
        if (param->size > S_CHAIN_MAX || values->size > S_CHAIN_MAX || !my_print_param (values, param))
            return false;
    }
    return true;
}

/* A text without parameters has its values in it, and is seldom repeated.  So the session does not keep it.
 * Returns true if a PREPARE was added. */
static bool s_add_execute (txc_rm_conn_t *conn, buffer_t *sql, const txc_rm_statement_t *statement)
{
    if (statement->n_params == 0) {
        my_append_text (sql, "EXECUTE IMMEDIATE ");
        my_append_hex (sql, statement->sql, statement->size);
        return false;
    }

    bool is_new;
    int name = my_cache_name (conn->cache, statement->sql, statement->size, &is_new);
    if (is_new) {
        my_append (sql, "PREPARE txcoord_%d FROM ", name);
        my_append_hex (sql, statement->sql, statement->size);
        my_append_text (sql, ";");
    }
    my_append (sql, "EXECUTE txcoord_%d", name);
    return is_new;
}

bool my_chain_add (txc_rm_conn_t *conn, my_chain_t *chain, const txc_rm_statement_t *statement)
{
    if (!conn->mariadb || chain->n == MY_CHAIN_MAX || !s_qualifies (statement))
        return false;

    buffer_t values = {0};
    bool fits = s_print_values (&values, statement) &&
                chain->sql.size + 2 * statement->size + values.size < S_CHAIN_MAX;
    if (fits) {
        /* An empty statement only appends the separator. */
        my_chain_add_own (chain, "");
        chain->prepares[chain->n++] = s_add_execute (conn, &chain->sql, statement);
        if (values.size > 0)
            my_append_text (&chain->sql, (const char *) values.bytes);
    }
    free (values.bytes);
    return fits;
}

void my_chain_add_own (my_chain_t *chain, const char *sql)
{
    if (chain->sql.size > 0)
        my_append_text (&chain->sql, ";");
    my_append_text (&chain->sql, sql);
}

int my_chain_send (txc_rm_conn_t *conn, const my_chain_t *chain, txc_rm_error_t *error)
{
    int rc = my_allow_chains (conn, true, error);
    return rc ? rc : my_send (conn, (const char *) chain->sql.bytes, chain->sql.size, error);
}

/* A KILL QUERY between two statements can end the chain without an error, although the last answer has
 * promised another one.  The session is then idle, and my_cut_off ends the wait. */
int my_chain_read (txc_rm_conn_t *conn, my_chain_t *chain, const char *context, txc_rm_error_t *error)
{
    int rc = chain->n_read++ == 0 ? mysql_read_query_result (conn->my) : mysql_next_result (conn->my);
    if (rc == 0 && mysql_field_count (conn->my) > 0) { /* the test of the agent's lock returns a row */
        MYSQL_RES *rows = mysql_store_result (conn->my);
        if (!rows)
            rc = 1;
        int row_rc = 0;
        if (rows && chain->row)
            row_rc = my_take_rows (conn, rows, chain->shape, chain->row, chain->arg, error);
        mysql_free_result (rows);
        if (row_rc != 0)
            return row_rc;
    }

    if (rc == 0)
        return 0;

    my_cache_forget_names (conn->cache); /* the server has skipped the rest, with any PREPARE in it */
    return my_error (conn, context, error);
}
