/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/statements.h"

#include <stdlib.h>
#include <string.h>

#include "base/id.h"
#include "base/mem.h"
#include "base/sized.h"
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
                          STATEMENT_MAX, PARAMS_MAX);
    if (rc == TXC_EINVAL)
        return error_set (error, rc,
                          "the statement is empty, or a parameter's type is not one of txc_type_t");
    return error_no_memory (error);
}

static int s_encode (const txc_statement_t *statement, blob_t **body, errinfo_t *error)
{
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

    value_t few[FEW_PARAMS] = {0};
    value_t *values = s_values (n_params, params, few);
    if (!values)
        return s_pack_failed (error, TXC_ENOMEM);

    int64_t rows = statement->rows == TXC_ANY_ROWS ? ANY_ROWS : statement->rows - TXC_ROWS (0);
    int rc = statement_pack (sql, strlen (sql), (uint32_t) n_params, values, rows, body);
    if (values != few)
        free (values);
    return rc == TXC_OK ? TXC_OK : s_pack_failed (error, rc);
}

/* --- lists ------------------------------------------------------------------------ */

/* Notes the resource manager of the i-th statement, and keeps the list of resource managers sorted. */
static int s_note_rm (statement_set_t *self, int i, const char *rm, errinfo_t *error)
{
    int at = 0;
    while (at < self->n_rms && strcmp (self->rms[at], rm) < 0)
        at++;
    self->all[i].rm = (uint8_t) at;
    if (at < self->n_rms && strcmp (self->rms[at], rm) == 0)
        return TXC_OK;
    if (self->n_rms == BRANCHES_MAX)
        return error_set (error, TXC_ELIMIT, "a transaction has at most %d branches", BRANCHES_MAX);

    memmove (&self->rms[at + 1], &self->rms[at], (size_t) (self->n_rms - at) * sizeof *self->rms);
    copy_text (self->names[self->n_rms], sizeof *self->names, rm);
    self->rms[at] = self->names[self->n_rms++];
    for (int earlier = 0; earlier < i; earlier++)
        if (self->all[earlier].rm >= at)
            self->all[earlier].rm++;
    return TXC_OK;
}

static int s_add (statement_set_t *self, int i, const txc_statement_t *statement, errinfo_t *error)
{
    encoded_statement_t *one = &self->all[i];
    one->is_last = statement->flags & TXC_LAST_STATEMENT;
    int rc = s_encode (statement, &one->body, error);
    if (rc != TXC_OK)
        return rc;

    self->size += blob_size (one->body);
    if (self->size > STATEMENT_MAX)
        return error_set (error, TXC_ELIMIT,
                          "the statements with their parameters are larger than %d bytes together",
                          STATEMENT_MAX);
    return s_note_rm (self, i, statement->rm, error);
}

static int s_check_last (statement_set_t *self, errinfo_t *error)
{
    bool has_ended[BRANCHES_MAX] = {false};
    for (int i = 0; i < self->n; i++) {
        const encoded_statement_t *one = &self->all[i];
        if (has_ended[one->rm]) {
            self->failed = i;
            return error_set (error, TXC_EINVAL,
                              "an earlier statement of the list is marked as the last one for \"%s\"",
                              self->rms[one->rm]);
        }
        has_ended[one->rm] = one->is_last;
    }
    return TXC_OK;
}

int statement_set_init (statement_set_t *self, int n, const txc_statement_t *statements, size_t item_size,
                        errinfo_t *error)
{
    *self = (statement_set_t){.failed = -1};
    if (n < 1 || !statements)
        return error_set (error, TXC_EINVAL, "the list of statements is missing or empty");
    if (n > STATEMENT_LIST_MAX)
        return error_set (error, TXC_ELIMIT, "a list has at most %d statements", STATEMENT_LIST_MAX);

    self->all = calloc ((size_t) n, sizeof *self->all);
    if (!self->all)
        return error_no_memory (error);

    self->n = n;
    int rc = TXC_OK;
    for (int i = 0; i < n && rc == TXC_OK; i++) {
        txc_statement_t statement;
        rc = sized_copy (&statement, sizeof statement, (const char *) statements + (size_t) i * item_size,
                         item_size, error);
        if (rc == TXC_OK)
            rc = s_add (self, i, &statement, error);
        if (rc != TXC_OK)
            self->failed = i;
    }
    return rc == TXC_OK ? s_check_last (self, error) : rc;
}

void statement_set_fini (statement_set_t *self)
{
    for (int i = 0; i < self->n; i++)
        blob_destroy (&self->all[i].body);
    free (self->all);
}

statement_group_t statement_set_group (const statement_set_t *self, int rm, int first, int end)
{
    statement_group_t group = {0};
    blob_t *bodies[STATEMENT_LIST_MAX];
    for (int i = first; i < end; i++) {
        if (self->all[i].rm != rm)
            continue;
        bodies[group.n++] = self->all[i].body;
        group.has_last = self->all[i].is_last;
    }

    if (group.n > 0)
        group.body = statement_list_join (group.n, bodies);
    return group;
}
