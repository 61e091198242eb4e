/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/statement.h"

#include <stdlib.h>
#include <string.h>

#include "base/txc_codes.h"
#include "wire/arena.h"
#include "wire/rows.h"
#include "wire/values.h"
#include "wire/txcoord.pb-c.h"

const body_codec_t statement_codec = {
    statement_list_join, statement_options_pack, piece_pack, rows_answer_read, rows_new, rows_append,
    rows_destroy};

/* --- packing ----------------------------------------------------------------- */

/* Returns NULL if there is no memory. */
static blob_t *s_encode (const Txcoord__Statements *list)
{
    blob_t *blob = blob_new (NULL, txcoord__statements__get_packed_size (list));
    if (blob)
        txcoord__statements__pack (list, blob_edit (blob));
    return blob;
}

blob_t *statement_options_pack (statement_options_t options)
{
    Txcoord__Statements list = TXCOORD__STATEMENTS__INIT;
    list.takes_pieces = options.takes_pieces;
    list.takes_failure = options.takes_failure;
    return s_encode (&list);
}

blob_t *piece_pack (piece_t piece)
{
    Txcoord__Piece wire = TXCOORD__PIECE__INIT;
    wire.kind = (Txcoord__PieceKind) piece.kind;
    wire.data = (ProtobufCBinaryData){.len = piece.size, .data = (uint8_t *) (uintptr_t) piece.data};
    wire.total = piece.total;

    Txcoord__Statements list = TXCOORD__STATEMENTS__INIT;
    list.piece = &wire;
    return s_encode (&list);
}

/* Encodes a list of one statement.  `types` has the type of each parameter, or is NULL if all are text. */
static int s_pack (const char *sql, size_t size, const values_buffer_t *params, uint8_t *types, int64_t rows,
                   blob_t **blob_p)
{
    Txcoord__Statement wire = TXCOORD__STATEMENT__INIT;
    Txcoord__Values values = values_wire (params);
    wire.sql.data = (uint8_t *) (uintptr_t) sql; /* only read: protobuf-c has no const */
    wire.sql.len = size;
    if (values.n_sizes)
        wire.params = &values;
    if (types)
        wire.types = (ProtobufCBinaryData){.len = params->n_sizes, .data = types};
    wire.expects_rows = rows >= 0;
    wire.rows = rows >= 0 ? (uint64_t) rows : 0;

    Txcoord__Statements list = TXCOORD__STATEMENTS__INIT;
    list.n_statements = 1;
    list.statements = (Txcoord__Statement *[]){&wire};
    if (txcoord__statements__get_packed_size (&list) > LARGE_STATEMENT_MAX)
        return TXC_ELIMIT;

    *blob_p = s_encode (&list);
    return *blob_p ? TXC_OK : TXC_ENOMEM;
}

/* Collects the types of the parameters in *types_p, which the caller frees.  It is NULL if all are text. */
static int s_types (uint32_t n_params, const value_t *params, uint8_t **types_p)
{
    bool typed = false;
    for (uint32_t i = 0; i < n_params; i++) {
        if (params[i].type > TXC_TYPE_LAST)
            return TXC_EINVAL;
        if (params[i].type != TXC_TEXT)
            typed = true;
    }

    *types_p = typed ? malloc (n_params) : NULL;
    for (uint32_t i = 0; i < n_params && *types_p; i++)
        (*types_p)[i] = (uint8_t) params[i].type;
    return typed && !*types_p ? TXC_ENOMEM : TXC_OK;
}

int statement_pack (const char *sql, size_t size, uint32_t n_params, const value_t *params, int64_t rows,
                    blob_t **blob_p)
{
    *blob_p = NULL;
    if (size == 0 || memchr (sql, '\0', size))
        return TXC_EINVAL;
    size_t left = LARGE_STATEMENT_MAX;
    if (n_params > PARAMS_MAX || size > left)
        return TXC_ELIMIT;

    left -= size;
    values_buffer_t buffer = {0};
    int rc = TXC_OK;
    for (uint32_t i = 0; i < n_params && rc == TXC_OK; i++) {
        if (params[i].data && params[i].size >= left)
            rc = TXC_ELIMIT;
        else
            rc = values_add (&buffer, params[i].data, params[i].size);
        if (params[i].data && rc == TXC_OK)
            left -= params[i].size + 1;
    }

    uint8_t *types = NULL;
    if (rc == TXC_OK)
        rc = s_types (n_params, params, &types);
    if (rc == TXC_OK)
        rc = s_pack (sql, size, &buffer, types, rows, blob_p);
    free (types);
    values_fini (&buffer);
    return rc;
}

/* Protocol Buffers reads two messages in a row as one, whose repeated field has the elements of both. */
blob_t *statement_list_join (int n, blob_t *const *lists)
{
    if (n == 1)
        return blob_ref (lists[0]);

    size_t size = 0;
    for (int i = 0; i < n; i++)
        size += blob_size (lists[i]);

    blob_t *joined = blob_new (NULL, size);
    size_t at = 0;
    for (int i = 0; i < n && joined; i++) {
        memcpy (blob_edit (joined) + at, blob_data (lists[i]), blob_size (lists[i]));
        at += blob_size (lists[i]);
    }
    return joined;
}

/* --- unpacking ----------------------------------------------------------------- */

/* The caller sees only the first member, which points into the memory behind it. */
typedef struct unpacked {
    statement_list_t public;
    arena_t arena;
    _Alignas(max_align_t) uint8_t first[2048];
} unpacked_t;

static int s_read_statement (arena_t *arena, const Txcoord__Statement *wire, statement_t *statement)
{
    size_t length = wire->sql.len;
    if (length == 0 || memchr (wire->sql.data, '\0', length) || wire->rows > INT64_MAX)
        return TXC_ECORRUPT;
    char *sql = arena_alloc (arena, length + 1);
    if (!sql)
        return arena_why (arena);
    memcpy (sql, wire->sql.data, length);
    sql[length] = '\0';

    size_t n_params = wire->params ? wire->params->n_sizes : 0;
    if (n_params > PARAMS_MAX)
        return TXC_ELIMIT;
    if (wire->params && !values_index (wire->params))
        return TXC_ECORRUPT;

    if (wire->types.len != 0 && wire->types.len != n_params)
        return TXC_ECORRUPT;

    value_t *params = arena_alloc (arena, n_params * sizeof *params);
    if (!params)
        return arena_why (arena);

    for (size_t i = 0; i < n_params; i++) {
        params[i] = values_at (wire->params, i);
        params[i].type = wire->types.len ? wire->types.data[i] : TXC_TEXT;
        if (params[i].type > TXC_TYPE_LAST)
            return TXC_ECORRUPT;
    }

    *statement = (statement_t){.sql = sql,
                               .size = length,
                               .n_params = (uint32_t) n_params,
                               .params = params,
                               .rows = wire->expects_rows ? (int64_t) wire->rows : ANY_ROWS};
    return TXC_OK;
}

static int s_read_piece (const Txcoord__Statements *list, statement_list_t *public)
{
    const Txcoord__Piece *wire = list->piece;
    piece_kind_t kind = (piece_kind_t) wire->kind;
    if (list->n_statements > 0 || kind < PIECE_STATEMENTS || kind > PIECE_LAST_DATA)
        return TXC_ECORRUPT;

    *public = (statement_list_t){.piece = {kind, wire->data.data, wire->data.len, wire->total}};
    return TXC_OK;
}

static int s_unpack (unpacked_t *self, const void *bytes, size_t size)
{
    arena_t *arena = &self->arena;
    const Txcoord__Statements *wire = txcoord__statements__unpack (&arena->allocator, size, bytes);
    if (!wire)
        return arena_why (arena);
    if (wire->piece)
        return s_read_piece (wire, &self->public);
    if (wire->n_statements == 0)
        return TXC_ECORRUPT;
    if (wire->n_statements > STATEMENT_LIST_MAX)
        return TXC_ELIMIT;

    statement_t *statements = arena_alloc (arena, wire->n_statements * sizeof *statements);
    if (!statements)
        return arena_why (arena);

    self->public = (statement_list_t){.n = (int) wire->n_statements,
                                      .statements = statements,
                                      .options = {wire->takes_pieces, wire->takes_failure}};
    int rc = TXC_OK;
    for (size_t i = 0; i < wire->n_statements && rc == TXC_OK; i++)
        rc = s_read_statement (arena, wire->statements[i], &statements[i]);
    return rc;
}

int statement_list_unpack (const void *bytes, size_t size, statement_list_t **self_p)
{
    *self_p = NULL;
    if (size > LARGE_STATEMENT_MAX)
        return TXC_ELIMIT;
    unpacked_t *self = malloc (sizeof *self);
    if (!self)
        return TXC_ENOMEM;

    arena_init (&self->arena, self->first, sizeof self->first);
    arena_reset (&self->arena, arena_budget (size));
    int rc = s_unpack (self, bytes, size);
    *self_p = &self->public;
    if (rc)
        statement_list_destroy (self_p);
    return rc;
}

void statement_list_destroy (statement_list_t **self_p)
{
    unpacked_t *self = (unpacked_t *) *self_p;
    *self_p = NULL;
    if (!self)
        return;
    arena_fini (&self->arena);
    free (self);
}
