/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/statements.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/id.h"
#include "base/mem.h"
#include "base/sized.h"
#include "libtxcoord/savepoints.h"
#include "wire/statement.h"

enum { FEW_PARAMS = 16 };

/* Returns the parameters in the form of the wire: in `few` if they fit there, and otherwise from calloc.
 * NULL: there is no memory. */
static value_t *s_values (int n_params, const txc_param_t *params, value_t *few)
{
    value_t *values = n_params > FEW_PARAMS ? calloc ((size_t) n_params, sizeof *values) : few;
    if (!values)
        return NULL;

    for (int i = 0; i < n_params; i++) {
        const txc_param_t *param = &params[i];
        bool is_text = param->type != TXC_BYTES;
        const char *value = !param->value && param->number[0] ? param->number : param->value;
        values[i].data = value;
        values[i].size = value && param->size == 0 && is_text ? strlen (value) : param->size;
        values[i].type = param->type;
    }
    return values;
}

static int s_pack_failed (errinfo_t *error, int rc)
{
    if (rc == TXC_ELIMIT)
        return error_set (error, rc,
                          "the statement was not sent: with its parameters it is larger than %d bytes, or it "
                          "has more than %d parameters",
                          LARGE_STATEMENT_MAX, PARAMS_MAX);
    if (rc == TXC_EINVAL)
        return error_set (error, rc,
                          "the statement is empty, or a parameter's type is not one of txc_type_t");
    return error_no_memory (error);
}

/* Refuses a statement that its agent would refuse for its size, before anything is copied.  One that fits
 * into a message is left to the agent. */
static int s_check_size (txc_tx_t *tx, const txc_statement_t *statement, const value_t *values)
{
    uint64_t size = strlen (statement->sql);
    for (int i = 0; i < statement->n_params && size <= LARGE_STATEMENT_MAX; i++)
        size += values[i].data ? values[i].size : 0;
    if (size <= STATEMENT_MAX)
        return TXC_OK;

    uint64_t limit = client_statement_size (loop_lock (&tx->engine->loop), statement->rm);
    loop_unlock (&tx->engine->loop);
    if (size > LARGE_STATEMENT_MAX)
        return s_pack_failed (&tx->error, TXC_ELIMIT);
    if (limit == 0 || size <= limit)
        return TXC_OK;

    error_set (&tx->error, TXC_ELIMIT,
               "the statement was not sent: with its parameters it is larger than the agent's statement_size "
               "of %" PRIu64 " bytes",
               limit);
    copy_text (tx->error.rm, sizeof tx->error.rm, statement->rm);
    return TXC_ELIMIT;
}

static int s_encode (txc_tx_t *tx, const txc_statement_t *statement, blob_t **body)
{
    errinfo_t *error = &tx->error;
    const char *sql = statement->sql;
    int n_params = statement->n_params;
    const txc_param_t *params = statement->params;
    if (!statement->rm || !name_is_valid (statement->rm))
        return error_set (error, TXC_EINVAL,
                          "the name of a resource manager must be 1 to 31 characters of [a-z0-9_-]");
    if (statement->rows != TXC_ANY_ROWS && statement->rows < TXC_ROWS (0))
        return error_set (error, TXC_EINVAL,
                          "write .rows = TXC_ROWS (n), where n is at least 0, or leave the field out");
    if (statement->flags & ~(uint64_t) TXC_LAST_STATEMENT)
        return error_set (error, TXC_EINVAL, "the flags of a statement must be 0 or TXC_LAST_STATEMENT");
    if (!sql || n_params < 0 || (n_params > 0 && !params))
        return error_set (error, TXC_EINVAL, "the statement or its list of parameters is missing");
    if (n_params > PARAMS_MAX)
        return s_pack_failed (error, TXC_ELIMIT);
    if (savepoints_check (tx, statement->rm, sql) != TXC_OK)
        return error->code;

    value_t few[FEW_PARAMS] = {0};
    value_t *values = s_values (n_params, params, few);
    if (!values)
        return s_pack_failed (error, TXC_ENOMEM);

    int64_t rows = statement->rows == TXC_ANY_ROWS ? ANY_ROWS : statement->rows - TXC_ROWS (0);
    int rc = s_check_size (tx, statement, values);
    if (rc == TXC_OK &&
        (rc = statement_pack (sql, strlen (sql), (uint32_t) n_params, values, rows, body)) != TXC_OK)
        s_pack_failed (error, rc);
    if (values != few)
        free (values);
    return rc;
}

/* --- lists ------------------------------------------------------------------------ */

bool statements_may_share (const char *sql)
{
    static const char *const verbs[] = {"UPDATE", "INSERT", "SELECT", "DELETE", "WITH", "MERGE", "REPLACE"};
    sql += strspn (sql, " \t\r\n(");
    size_t size = strcspn (sql, " \t\r\n");
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++)
        if (size == strlen (verbs[i]) && strncasecmp (sql, verbs[i], size) == 0)
            return sql[size] && !strcasestr (sql, "set_config");
    return false;
}

set_form_t statements_form (const txc_tx_t *tx, set_kind_t kind, bool wants_results)
{
    /* The number is unique in the process, so the rows of another transaction never continue a query. */
    static _Atomic uint64_t pieces;
    return (set_form_t){.codec = &statement_codec,
                        .kind = kind,
                        .wants_results = wants_results,
                        .may_group = tx->options.parallel || tx->options.batch,
                        .is_parallel = tx->options.parallel,
                        .may_share = tx->options.batch,
                        .piece = kind == SET_QUERY || kind == SET_FETCH ? ++pieces : 0};
}

static int s_add (txc_tx_t *tx, statement_set_t *set, const void *given, size_t size)
{
    txc_statement_t statement;
    blob_t *body = NULL;
    int rc = sized_copy (&statement, sizeof statement, given, size, &tx->error);
    if (rc == TXC_OK)
        rc = s_encode (tx, &statement, &body);
    if (rc != TXC_OK)
        return rc;

    set->form.may_share = set->form.may_share && statements_may_share (statement.sql);
    return statement_set_add (set, statement.rm, body, statement.flags & TXC_LAST_STATEMENT, &tx->error);
}

static int s_fill (txc_tx_t *tx, statement_set_t *set, int n, const char *statements, size_t item_size)
{
    for (int i = 0; i < n; i++) {
        if (s_add (tx, set, statements + (size_t) i * item_size, item_size) != TXC_OK) {
            tx->error.statement = (uint32_t) i + 1;
            return tx->error.code;
        }
    }
    return statement_set_divide (set) ? TXC_OK : error_no_memory (&tx->error);
}

statement_set_t *statements_copy (txc_tx_t *tx, set_form_t form, int n, const txc_statement_t *statements,
                                  size_t item_size)
{
    if (n < 1 || !statements) {
        tx_fail (tx, TXC_EINVAL, "the list of statements is missing or empty");
        return NULL;
    }

    statement_set_t *set = statement_set_new (form, n);
    if (!set)
        error_no_memory (&tx->error);
    else if (s_fill (tx, set, n, (const char *) statements, item_size) != TXC_OK)
        statement_set_destroy (&set);
    return set;
}
