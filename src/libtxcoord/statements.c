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
                          LARGE_STATEMENT_MAX, PARAMS_MAX);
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

/* Notes the resource manager of the i-th statement. */
static int s_note_rm (statement_set_t *self, int i, const char *rm, errinfo_t *error)
{
    int at = 0;
    while (at < self->n_rms && strcmp (self->rms[at], rm) != 0)
        at++;
    if (at == BRANCHES_MAX)
        return error_set (error, TXC_ELIMIT, "a transaction has at most %d branches", BRANCHES_MAX);

    self->all[i].rm = (uint8_t) at;
    if (at == self->n_rms) {
        copy_text (self->names[at], sizeof *self->names, rm);
        self->rms[self->n_rms++] = self->names[at];
    }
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

/* --- parts ------------------------------------------------------------------------ */

/* Returns the end of the longest part that begins with the statement `first`, in a list that is not grouped.
 */
static int s_end_of_part (const statement_set_t *self, int first)
{
    size_t size = blob_size (self->all[first].body);
    int end = first + 1;
    for (; end < self->n && end - first < STATEMENT_LIST_MAX; end++) {
        size += blob_size (self->all[end].body);
        if (self->all[end].rm != self->all[first].rm || size > STATEMENT_LIST_BYTES)
            break;
    }
    return end;
}

/* True if the statements of each resource manager fit into one message. */
static bool s_can_group (const statement_set_t *self)
{
    size_t sizes[BRANCHES_MAX] = {0};
    int counts[BRANCHES_MAX] = {0};
    for (int i = 0; i < self->n; i++) {
        int rm = self->all[i].rm;
        sizes[rm] += blob_size (self->all[i].body);
        if (++counts[rm] > STATEMENT_LIST_MAX || sizes[rm] > STATEMENT_LIST_BYTES)
            return false;
    }
    return true;
}

/* A body that is too large for a message is divided into pieces of this size.  The last one can be twice as
 * large, so that a body of a little more needs no further message. */
enum { UPLOAD_BYTES = STATEMENT_LIST_BYTES };

/* Adds a part like `whole` for each piece of the bytes.  Only the last of them has the results.  False: there
 * is no memory. */
static bool s_add_pieces (statement_set_t *self, statement_part_t whole, piece_t rest)
{
    for (; rest.size >= 2 * UPLOAD_BYTES; rest.size -= UPLOAD_BYTES) {
        piece_t piece = rest;
        piece.size = UPLOAD_BYTES;
        if (piece.kind == PIECE_LAST_DATA)
            piece.kind = PIECE_DATA;
        rest.data = (const char *) rest.data + UPLOAD_BYTES;

        blob_t *body = piece_pack (piece);
        if (!body)
            return false;
        self->parts[self->n_parts++] =
            (statement_part_t){.rm = whole.rm, .first = whole.first, .end = whole.first, .body = body};
    }

    whole.body = piece_pack (rest);
    self->parts[self->n_parts++] = whole;
    return whole.body != NULL;
}

/* Returns the body of a part with these statements and options.  `bodies` has room for one more.  NULL: there
 * is no memory. */
static blob_t *s_join (blob_t **bodies, int n, statement_options_t options)
{
    if (!options.takes_pieces && !options.takes_failure)
        return statement_list_join (n, bodies);

    bodies[n] = statement_options_pack (options);
    blob_t *joined = bodies[n] ? statement_list_join (n + 1, bodies) : NULL;
    blob_destroy (&bodies[n]);
    return joined;
}

/* False: there is no memory. */
static bool s_add_part (statement_set_t *self, int rm, int first, int end)
{
    statement_part_t part = {.rm = rm, .first = first, .end = end};
    blob_t *bodies[STATEMENT_LIST_MAX + 1];
    for (int i = first; i < end; i++) {
        if (self->all[i].rm != rm)
            continue;
        bodies[part.n++] = self->all[i].body;
        part.has_last_flag = self->all[i].is_last;
    }

    /* The core takes no request after a branch's last statement. */
    statement_options_t options = {0};
    if (!part.has_last_flag)
        options = self->options;
    blob_t *body = s_join (bodies, part.n, options);

    /* A large list must not be in memory twice. */
    for (int i = first; i < end; i++)
        if (self->all[i].rm == rm)
            blob_destroy (&self->all[i].body);

    size_t size = blob_size (body);
    if (size <= STATEMENT_MAX) {
        part.body = body;
        self->parts[self->n_parts++] = part;
        return body != NULL;
    }

    bool is_added = s_add_pieces (self, part, (piece_t){PIECE_STATEMENTS, blob_data (body), size, size});
    blob_destroy (&body);
    return is_added;
}

static void s_mark_last_parts (statement_set_t *self)
{
    bool has_later_part[BRANCHES_MAX] = {false};
    for (statement_part_t *part = self->parts + self->n_parts; part-- > self->parts;) {
        part->is_last_of_rm = !has_later_part[part->rm];
        has_later_part[part->rm] = true;
    }
}

/* False: there is no memory. */
static bool s_divide (statement_set_t *self)
{
    self->parts = malloc (((size_t) self->n + self->size / UPLOAD_BYTES) * sizeof *self->parts);
    if (!self->parts)
        return false;

    for (int rm = 0; self->is_grouped && rm < self->n_rms; rm++)
        if (!s_add_part (self, rm, 0, self->n))
            return false;

    for (int first = 0, end; !self->is_grouped && first < self->n; first = end) {
        end = s_end_of_part (self, first);
        if (!s_add_part (self, self->all[first].rm, first, end))
            return false;
    }

    s_mark_last_parts (self);
    return true;
}

int statement_set_init (statement_set_t *self, int n, const txc_statement_t *statements, size_t item_size,
                        statement_form_t form, errinfo_t *error)
{
    *self = (statement_set_t){.failed = -1};
    if (n < 1 || !statements)
        return error_set (error, TXC_EINVAL, "the list of statements is missing or empty");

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
    if (rc == TXC_OK)
        rc = s_check_last (self, error);
    if (rc != TXC_OK)
        return rc;

    /* If a list with several resource managers fails, one savepoint cannot undo it. */
    self->options = form.options;
    if (self->n_rms > 1)
        self->options.takes_failure = false;

    self->is_grouped = form.may_group && s_can_group (self);
    return s_divide (self) ? TXC_OK : error_no_memory (error);
}

int statement_set_init_piece (statement_set_t *self, const char *rm, piece_t piece, errinfo_t *error)
{
    *self = (statement_set_t){.failed = -1, .all = calloc (1, sizeof *self->all)};
    self->parts = malloc ((1 + piece.size / UPLOAD_BYTES) * sizeof *self->parts);
    if (!self->all || !self->parts)
        return error_no_memory (error);

    self->n = 1;
    s_note_rm (self, 0, rm, error);
    statement_part_t part = {.end = 1, .n = piece.kind == PIECE_DATA ? 0 : 1};
    return s_add_pieces (self, part, piece) ? TXC_OK : error_no_memory (error);
}

void statement_set_fini (statement_set_t *self)
{
    for (int i = 0; i < self->n; i++)
        blob_destroy (&self->all[i].body);
    for (int i = 0; i < self->n_parts; i++)
        blob_destroy (&self->parts[i].body);
    free (self->all);
    free (self->parts);
}

int statement_set_index (const statement_set_t *self, const statement_part_t *part, uint32_t number)
{
    for (int i = part->first; i < part->end && number > 0; i++)
        if (self->all[i].rm == part->rm && --number == 0)
            return i;
    return -1;
}

void statement_set_place (const statement_set_t *self, const statement_part_t *part,
                          txc_result_t *const *of_part, txc_result_t **of_list)
{
    for (int i = part->first; i < part->end; i++)
        if (self->all[i].rm == part->rm)
            of_list[i] = *of_part++;
}
