/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/rows.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/txc_codes.h"
#include "base/mem.h"
#include "base/version.h"
#include "wire/arena.h"
#include "wire/frame.h"
#include "wire/values.h"
#include "wire/txcoord.pb-c.h"

#define BUILDER_MAGIC 0x7c0b0a25u
#define ROWS_MAGIC    0x7c040a55u

enum {
    OVERHEAD = 256,       /* bytes of a Result around its columns and values, tag included */
    COLUMN_OVERHEAD = 24, /* bytes of a Column around its texts */
    EMPTY_ROW = 6,        /* bytes that a row without columns counts for, to limit the number of such rows */
    VALUE_OVERHEAD = 6,   /* bytes around a value: the varint of its size, and its NUL */

    /* The memory for decoding a result is enough for the most columns, plus a multiple of the encoded size.
     */
    BUDGET_FIXED = 1 << 20,
    BUDGET_RATIO = 6
};

/* --- building ---------------------------------------------------------------- */

struct rows_builder {
    uint32_t magic;
    int error; /* the first one met; stays until finish */
    int n_columns;
    uint32_t empty_rows; /* without columns */
    size_t limit, used;  /* bytes; used is never less than the encoded size */
    size_t *total;       /* of `used` without OVERHEAD, over the builders that share the limit */
    size_t own_total;
    size_t used_by_columns; /* the part of `used` that stays when the rows are dropped */
    int64_t dropped_rows;
    bool (*after_row) (void *arg); /* may be NULL */
    void *after_row_arg;
    rows_pacer_t pacer; /* may be empty */
    bool has_columns;   /* the statement is a query, even if it returns no rows, or no columns */
    int64_t affected, matched;
    uint64_t insert_id;
    char tag[TAG_MAX + 1];
    values_buffer_t names;  /* name and type of each column, in turn */
    values_buffer_t values; /* row by row */
};

static void s_clear (rows_builder_t *self)
{
    self->error = TXC_OK;
    self->n_columns = 0;
    self->empty_rows = 0;
    self->dropped_rows = 0;
    self->has_columns = false;
    *self->total -= self->used - OVERHEAD;
    self->used = OVERHEAD;
    self->affected = self->matched = -1;
    self->insert_id = 0;
    self->tag[0] = '\0';
    values_fini (&self->names);
    values_fini (&self->values);
}

rows_builder_t *rows_builder_new (size_t limit)
{
    rows_builder_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, BUILDER_MAGIC);
    self->limit = limit < BODY_MAX ? limit : BODY_MAX;
    self->total = &self->own_total;
    self->used = OVERHEAD;
    s_clear (self);
    return self;
}

void rows_builder_share (rows_builder_t *self, size_t *total)
{
    MAGIC_CHECK (self, BUILDER_MAGIC);
    ASSERT (self->used == OVERHEAD);
    self->total = total;
}

void rows_builder_pace (rows_builder_t *self, rows_pacer_t pacer)
{
    MAGIC_CHECK (self, BUILDER_MAGIC);
    self->pacer = pacer;
}

void rows_builder_watch (rows_builder_t *self, bool (*after_row) (void *arg), void *arg)
{
    MAGIC_CHECK (self, BUILDER_MAGIC);
    self->after_row = after_row;
    self->after_row_arg = arg;
}

void rows_builder_drop_rows (rows_builder_t *self)
{
    MAGIC_CHECK (self, BUILDER_MAGIC);
    ASSERT (self->has_columns);
    self->dropped_rows = rows_builder_count (self);
    self->empty_rows = 0;
    values_fini (&self->values);
    *self->total -= self->used - self->used_by_columns;
    self->used = self->used_by_columns;
}

void rows_builder_destroy (rows_builder_t **self_p)
{
    rows_builder_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, BUILDER_MAGIC);
    MAGIC_CLEAR (self, BUILDER_MAGIC);
    s_clear (self);
    free (self);
}

/* Counts size bytes, and `overhead` bytes of encoding.  Returns false if they would exceed the limit. */
static bool s_spend (rows_builder_t *self, size_t size, size_t overhead)
{
    if (size > self->limit || OVERHEAD + *self->total + overhead > self->limit - size)
        return false;
    self->used += overhead + size;
    *self->total += overhead + size;
    return true;
}

/* Adds a value, unless the value and `overhead` bytes of encoding would exceed the limit. */
static int s_add (rows_builder_t *self, values_buffer_t *values, const char *data, size_t size,
                  size_t overhead)
{
    if (!data)
        size = 0;
    return s_spend (self, size, overhead) ? values_add (values, data, size) : TXC_ELIMIT;
}

int rows_builder_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    s_clear (self);
    if (n < 0 || n > COLUMNS_MAX)
        return self->error = TXC_ELIMIT;

    self->n_columns = n;
    self->has_columns = true;
    for (int i = 0; i < n && self->error == TXC_OK; i++) {
        self->error = s_add (self, &self->names, names[i], strlen (names[i]), COLUMN_OVERHEAD);
        if (self->error == TXC_OK)
            self->error = s_add (self, &self->names, types[i], strlen (types[i]), COLUMN_OVERHEAD);
    }
    self->used_by_columns = self->used;
    return self->error;
}

int rows_builder_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    if (self->error)
        return self->error;
    if (n != self->n_columns)
        return self->error = TXC_EINVAL;

    size_t row_size = 1;
    for (int i = 0; i < n; i++)
        row_size += values[i] ? sizes[i] : 0;
    if (self->pacer.grow && !self->pacer.grow (self->pacer.arg, *self->total + row_size, row_size))
        return self->error = TXC_ECANCELED;

    if (n == 0) {
        if (!s_spend (self, 0, EMPTY_ROW))
            return self->error = TXC_ELIMIT;
        self->empty_rows++;
    }

    for (int i = 0; i < n && self->error == TXC_OK; i++)
        self->error = s_add (self, &self->values, values[i], sizes[i], VALUE_OVERHEAD);
    if (self->error == TXC_OK && self->after_row && !self->after_row (self->after_row_arg))
        self->error = TXC_ECANCELED;
    return self->error;
}

int rows_builder_expect (void *arg, int wait_ms)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    int rc = self->pacer.expect ? self->pacer.expect (self->pacer.arg, wait_ms) : TXC_OK;
    if (rc == TXC_ECANCELED)
        self->error = rc;
    return rc;
}

void rows_builder_stalled (void *arg, size_t size)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    if (self->pacer.grow && !self->pacer.grow (self->pacer.arg, *self->total + size, 0))
        self->error = TXC_ECANCELED;
}

void rows_builder_done (void *arg, int64_t affected, const char *tag)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    rows_builder_stalled (self, 0); /* An expected row may not have come. */
    self->affected = self->matched = affected;
    copy_text (self->tag, sizeof self->tag, tag);
}

void rows_builder_insert_id (void *arg, uint64_t id)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    self->insert_id = id;
}

void rows_builder_matched (void *arg, int64_t rows)
{
    rows_builder_t *self = arg;
    MAGIC_CHECK (self, BUILDER_MAGIC);
    self->matched = rows;
}

int64_t rows_builder_count (const rows_builder_t *self)
{
    MAGIC_CHECK (self, BUILDER_MAGIC);
    if (!self->has_columns)
        return self->matched;
    if (self->n_columns == 0)
        return self->dropped_rows + self->empty_rows;
    return self->dropped_rows + (int64_t) self->values.n_sizes / self->n_columns;
}

/* Returns the columns in the form of protobuf-c, or NULL.  The caller frees one allocation, which has the
 * pointers and then the structs.  The size of each name and type includes its NUL. */
static Txcoord__Column **s_columns (const rows_builder_t *self)
{
    size_t n = (size_t) self->n_columns;
    Txcoord__Column **columns = malloc (n * (sizeof *columns + sizeof **columns) + 1);
    if (!columns)
        return NULL;

    Txcoord__Column *column = (Txcoord__Column *) (void *) (columns + n);
    uint8_t *at = self->names.data;
    for (size_t i = 0; i < n; i++, column++) {
        txcoord__column__init (column);
        column->name.data = at;
        column->name.len = self->names.sizes[2 * i] - 1;
        at += self->names.sizes[2 * i];
        column->type.data = at;
        column->type.len = self->names.sizes[2 * i + 1] - 1;
        at += self->names.sizes[2 * i + 1];
        columns[i] = column;
    }
    return columns;
}

static int s_finish (rows_builder_t *self, blob_t **blob_p)
{
    if (self->error)
        return self->error;

    Txcoord__Column **columns = s_columns (self);
    if (!columns)
        return TXC_ENOMEM;

    Txcoord__Result wire = TXCOORD__RESULT__INIT;
    Txcoord__Values values = values_wire (&self->values);
    wire.version = VERSION_WRITES;
    wire.n_columns = (size_t) self->n_columns;
    wire.columns = columns;
    wire.affected = self->affected;
    wire.insert_id = self->insert_id;
    wire.tag.data = (uint8_t *) self->tag;
    wire.tag.len = strlen (self->tag);
    if (values.n_sizes)
        wire.values = &values;
    wire.rows = self->empty_rows;

    blob_t *blob = blob_new (NULL, txcoord__result__get_packed_size (&wire));
    if (blob)
        txcoord__result__pack (&wire, blob_edit (blob));
    free (columns);
    ASSERT (blob_size (blob) <= self->used);
    *blob_p = blob;
    return blob ? TXC_OK : TXC_ENOMEM;
}

int rows_builder_finish (rows_builder_t *self, blob_t **blob_p)
{
    MAGIC_CHECK (self, BUILDER_MAGIC);
    *blob_p = NULL;
    int rc = s_finish (self, blob_p);
    s_clear (self);
    return rc;
}

static ProtobufCBinaryData s_bytes (const char *text)
{
    return (ProtobufCBinaryData){.len = strlen (text), .data = (uint8_t *) (uintptr_t) text}; /* only read */
}

/* The returned message borrows the texts. */
static Txcoord__Error s_wire_error (const errinfo_t *error)
{
    Txcoord__Error wire = TXCOORD__ERROR__INIT;
    wire.code = error->code;
    wire.native = error->native;
    wire.statement = error->statement;
    wire.sqlstate = s_bytes (error->sqlstate);
    wire.text = s_bytes (error->text);
    wire.constraint = s_bytes (error->constraint);
    return wire;
}

static int s_pack_list (const rows_heading_t *heading, blob_t *const *results, blob_t **blob_p)
{
    int n = heading->n;
    Txcoord__Error error = s_wire_error (&heading->error);
    Txcoord__Results wire = TXCOORD__RESULTS__INIT;
    wire.progress = (Txcoord__Progress) heading->progress;
    wire.first = (uint32_t) heading->first;
    if (heading->progress == PROGRESS_FAILED)
        wire.error = &error;
    wire.n_results = (size_t) n;
    wire.results = mem_calloc (wire.n_results, sizeof *wire.results);
    for (int i = 0; i < n; i++)
        wire.results[i] =
            (ProtobufCBinaryData){.len = blob_size (results[i]), .data = blob_edit (results[i])};

    size_t size = txcoord__results__get_packed_size (&wire);
    *blob_p = size <= BODY_MAX ? blob_new (NULL, size) : NULL;
    if (*blob_p)
        txcoord__results__pack (&wire, blob_edit (*blob_p));
    free (wire.results);

    if (size > BODY_MAX)
        return TXC_ELIMIT;
    return *blob_p ? TXC_OK : TXC_ENOMEM;
}

int rows_answer_finish (const rows_heading_t *heading, rows_builder_t *const *builders, blob_t **blob_p)
{
    *blob_p = NULL;
    int n = heading->n, rc = TXC_OK;
    blob_t **results = mem_calloc ((size_t) n, sizeof *results);
    for (int i = 0; i < n && rc == TXC_OK; i++) {
        rows_builder_t *builder = builders[heading->first + i];
        rc = s_finish (builder, &results[i]);
        if (heading->progress == PROGRESS_HAS_ROWS && i == n - 1)
            rows_builder_drop_rows (builder);
        else
            s_clear (builder);
    }

    if (rc == TXC_OK)
        rc = s_pack_list (heading, results, blob_p);
    for (int i = 0; i < n; i++)
        blob_destroy (&results[i]);
    free (results);
    return rc;
}

int rows_list_finish (int n, rows_builder_t *const *builders, blob_t **blob_p)
{
    return rows_answer_finish (&(rows_heading_t){.n = n}, builders, blob_p);
}

/* --- reading ------------------------------------------------------------------- */

struct txc_result {
    uint32_t magic;
    int n_rows, n_columns;
    int64_t affected;
    uint64_t insert_id;
    uint64_t number;
    const char *tag;
    const char **names;            /* name and type of each column, in turn */
    const Txcoord__Values *values; /* indexed */
    values_buffer_t joined;        /* the indexed values of all pieces, once rows_append was called */
    Txcoord__Values joined_view;
    arena_t arena;
    _Alignas(max_align_t) uint8_t first[2048];
};

/* Copies a text into the arena, and ends it with NUL.  Returns NULL if the text contains a NUL, or there is
 * no room. */
static const char *s_text (const ProtobufCBinaryData *bytes, arena_t *arena)
{
    if (bytes->len && memchr (bytes->data, '\0', bytes->len))
        return NULL;
    char *text = arena_alloc (arena, bytes->len + 1);
    if (!text)
        return NULL;

    if (bytes->len)
        memcpy (text, bytes->data, bytes->len);
    text[bytes->len] = '\0';
    return text;
}

static int s_read_columns (rows_t *self, const Txcoord__Result *wire)
{
    if (wire->n_columns > COLUMNS_MAX)
        return TXC_ELIMIT;
    self->names = arena_alloc (&self->arena, 2 * wire->n_columns * sizeof *self->names);
    if (!self->names)
        return arena_why (&self->arena);

    for (size_t i = 0; i < wire->n_columns; i++) {
        self->names[2 * i] = s_text (&wire->columns[i]->name, &self->arena);
        self->names[2 * i + 1] = s_text (&wire->columns[i]->type, &self->arena);
        if (!self->names[2 * i] || !self->names[2 * i + 1])
            return arena_why (&self->arena);
    }
    self->n_columns = (int) wire->n_columns;
    return TXC_OK;
}

static int s_read_values (rows_t *self, const Txcoord__Result *wire)
{
    size_t count = wire->values ? wire->values->n_sizes : 0;

    /* Only a result without columns states its number of rows. */
    if (wire->rows) {
        if (count > 0 || self->n_columns > 0 || wire->rows > BODY_MAX / EMPTY_ROW)
            return TXC_ECORRUPT;
        self->n_rows = (int) wire->rows;
        return TXC_OK;
    }

    if (count == 0)
        return wire->values && wire->values->data.len ? TXC_ECORRUPT : TXC_OK;
    if (self->n_columns == 0 || count % (size_t) self->n_columns || !values_index (wire->values))
        return TXC_ECORRUPT;

    self->values = wire->values;
    self->n_rows = (int) (count / (size_t) self->n_columns);
    return TXC_OK;
}

static int s_read (rows_t *self, const void *bytes, size_t size)
{
    const Txcoord__Result *wire = txcoord__result__unpack (&self->arena.allocator, size, bytes);
    if (!wire)
        return arena_why (&self->arena);
    if (!VERSION_IS_READ (wire->version))
        return TXC_EVERSION;
    if (wire->tag.len > TAG_MAX)
        return TXC_ELIMIT;

    self->affected = wire->affected;
    self->insert_id = wire->insert_id;
    self->tag = s_text (&wire->tag, &self->arena);
    if (!self->tag)
        return arena_why (&self->arena);

    int rc = s_read_columns (self, wire);
    return rc ? rc : s_read_values (self, wire);
}

rows_t *rows_new (void)
{
    rows_t *self = malloc (sizeof *self);
    if (!self)
        return NULL;

    memset (self, 0, offsetof (rows_t, first));
    MAGIC_SET (self, ROWS_MAGIC);
    self->affected = -1;
    self->tag = "";
    arena_init (&self->arena, self->first, sizeof self->first);
    return self;
}

int rows_read (const void *bytes, size_t size, rows_t **self_p)
{
    *self_p = NULL;
    if (size > BODY_MAX)
        return TXC_ELIMIT;
    rows_t *self = rows_new();
    if (!self)
        return TXC_ENOMEM;

    arena_reset (&self->arena, BUDGET_FIXED + BUDGET_RATIO * size);

    int rc = s_read (self, bytes, size);
    *self_p = self;
    if (rc)
        rows_destroy (self_p);
    return rc;
}

void rows_destroy (rows_t **self_p)
{
    rows_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, ROWS_MAGIC);
    MAGIC_CLEAR (self, ROWS_MAGIC);
    arena_fini (&self->arena);
    values_fini (&self->joined);
    free (self);
}

static void s_copy_bytes (char *text, size_t room, ProtobufCBinaryData bytes)
{
    size_t size = bytes.len < room ? bytes.len : room - 1;
    if (size > 0)
        memcpy (text, bytes.data, size);
    text[size] = '\0';
}

/* Checks that the answer fits n statements.  TXC_OK or TXC_ECORRUPT. */
static int s_read_heading (const Txcoord__Results *wire, int n, rows_heading_t *heading)
{
    rows_progress_t progress = (rows_progress_t) wire->progress;
    size_t end = (size_t) wire->first + wire->n_results;
    if (progress > PROGRESS_FAILED || end > (size_t) n)
        return TXC_ECORRUPT;
    if (progress == PROGRESS_DONE && end < (size_t) n)
        return TXC_ECORRUPT;
    if (progress == PROGRESS_FAILED && (!wire->error || wire->error->code >= 0))
        return TXC_ECORRUPT;

    *heading = (rows_heading_t){.progress = progress, .first = (int) wire->first, .n = (int) wire->n_results};
    if (progress != PROGRESS_FAILED)
        return TXC_OK;

    errinfo_t *error = &heading->error;
    *error = (errinfo_t){
        .code = wire->error->code, .native = wire->error->native, .statement = wire->error->statement};
    s_copy_bytes (error->sqlstate, sizeof error->sqlstate, wire->error->sqlstate);
    s_copy_bytes (error->text, sizeof error->text, wire->error->text);
    s_copy_bytes (error->constraint, sizeof error->constraint, wire->error->constraint);
    return TXC_OK;
}

int rows_answer_read (const void *bytes, size_t size, int n, rows_heading_t *heading, rows_t **rows)
{
    if (rows)
        memset (rows, 0, (size_t) n * sizeof *rows);
    if (size > BODY_MAX)
        return TXC_ELIMIT;

    _Alignas(max_align_t) uint8_t first[2048];
    arena_t arena;
    arena_init (&arena, first, sizeof first);
    arena_reset (&arena, arena_budget (size));
    const Txcoord__Results *wire = txcoord__results__unpack (&arena.allocator, size, bytes);

    int rc = wire ? s_read_heading (wire, n, heading) : arena_why (&arena);
    for (size_t i = 0; rows && wire && rc == TXC_OK && i < wire->n_results; i++)
        rc = rows_read (wire->results[i].data, wire->results[i].len, &rows[wire->first + i]);

    for (int i = 0; rows && i < n && rc != TXC_OK; i++)
        rows_destroy (&rows[i]);
    arena_fini (&arena);
    return rc;
}

int rows_list_read (const void *bytes, size_t size, int n, rows_t **rows)
{
    rows_heading_t heading;
    int rc = rows_answer_read (bytes, size, n, &heading, rows);
    if (rc != TXC_OK || (heading.progress == PROGRESS_DONE && heading.first == 0))
        return rc;

    for (int i = 0; i < n; i++)
        rows_destroy (&rows[i]);
    return TXC_ECORRUPT;
}

int rows_append (rows_t *self, const rows_t *piece)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    if (piece->n_columns != self->n_columns)
        return TXC_ECORRUPT;
    if (piece->n_rows > INT_MAX - self->n_rows)
        return TXC_ELIMIT;

    /* The first piece lies in the arena, where it cannot grow. */
    int rc = TXC_OK;
    if (self->values && self->values != &self->joined_view)
        rc = values_append_indexed (&self->joined, self->values);
    if (rc == TXC_OK && piece->values)
        rc = values_append_indexed (&self->joined, piece->values);
    if (rc != TXC_OK)
        return rc;

    self->joined_view = values_wire (&self->joined);
    self->values = self->joined.n_sizes > 0 ? &self->joined_view : NULL;
    self->n_rows += piece->n_rows;

    /* Only the last piece has the counts and the tag. */
    self->affected = piece->affected;
    self->insert_id = piece->insert_id;
    if (!*piece->tag)
        return TXC_OK;
    ProtobufCBinaryData tag = s_bytes (piece->tag);
    self->tag = s_text (&tag, &self->arena);
    return self->tag ? TXC_OK : arena_why (&self->arena);
}

void rows_set_number (rows_t *self, uint64_t number)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    self->number = number;
}

uint64_t rows_number (const rows_t *self)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return self->number;
}

int rows_count (const rows_t *self)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return self->n_rows;
}

int rows_columns (const rows_t *self)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return self->n_columns;
}

int64_t rows_affected (const rows_t *self)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return self->affected;
}

uint64_t rows_insert_id (const rows_t *self)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return self->insert_id;
}

const char *rows_tag (const rows_t *self)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return self->tag;
}

const char *rows_name (const rows_t *self, int column)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return column >= 0 && column < self->n_columns ? self->names[2 * column] : "";
}

const char *rows_type (const rows_t *self, int column)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    return column >= 0 && column < self->n_columns ? self->names[2 * column + 1] : "";
}

const char *rows_value (const rows_t *self, int row, int column, size_t *size)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    value_t value = {0};
    if (row >= 0 && row < self->n_rows && column >= 0 && column < self->n_columns)
        value = values_at (self->values, (size_t) row * (size_t) self->n_columns + (size_t) column);
    if (size)
        *size = value.size;
    return value.data;
}

const char *rows_values (const rows_t *self, const uint32_t **ends)
{
    MAGIC_CHECK (self, ROWS_MAGIC);
    *ends = self->values ? self->values->sizes : NULL; /* values_index has turned the sizes into ends */
    return self->values ? (const char *) self->values->data.data : NULL;
}
