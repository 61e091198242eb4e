/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result.c - txc_result_t: the rows that a statement has returned through an agent.
 *
 * wire/rows.h decodes them.  This file checks the application's arguments, and converts texts to numbers.
 */
#include "config.h"

#include <ctype.h>
#include <errno.h>
#include <locale.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txcoord.h>

#include "base/check.h"
#include "libtxcoord/statements.h"
#include "wire/rows.h"

enum { RESULT_MAGIC = 0x7c04e501 };

struct txc_result {
    unsigned magic;
    rows_t *rows;   /* NULL: the statement gave no result */
    uint64_t query; /* see result_query */
};

int results_new (const blob_t *body, int n, txc_result_t **results)
{
    rows_t **rows = calloc ((size_t) n, sizeof *rows);
    int rc = rows ? TXC_OK : TXC_ENOMEM;
    for (int i = 0; i < n; i++) {
        results[i] = calloc (1, sizeof **results);
        if (results[i])
            MAGIC_SET (results[i], RESULT_MAGIC);
        else
            rc = TXC_ENOMEM;
    }

    if (rc == TXC_OK && body)
        rc = rows_list_read (blob_data (body), blob_size (body), n, rows);
    for (int i = 0; i < n; i++) {
        if (rc == TXC_OK)
            results[i]->rows = rows[i];
        else
            txc_result_destroy (&results[i]);
    }

    free (rows);
    return rc;
}

/* Returns a handle that owns the rows.  NULL: there is no memory, and the rows are freed. */
static txc_result_t *s_result_new (rows_t *rows)
{
    txc_result_t *self = calloc (1, sizeof *self);
    if (!self) {
        rows_destroy (&rows);
        return NULL;
    }

    MAGIC_SET (self, RESULT_MAGIC);
    self->rows = rows;
    return self;
}

int results_read (const blob_t *body, int n, rows_heading_t *heading, txc_result_t **results)
{
    *heading = (rows_heading_t){.progress = PROGRESS_DONE};
    if (results)
        memset (results, 0, (size_t) n * sizeof *results);
    if (!body)
        return TXC_OK;
    if (!results)
        return rows_answer_read (blob_data (body), blob_size (body), n, heading, NULL);

    rows_t **rows = malloc ((size_t) n * sizeof *rows);
    if (!rows)
        return TXC_ENOMEM;

    int rc = rows_answer_read (blob_data (body), blob_size (body), n, heading, rows);
    for (int i = 0; i < n; i++)
        if (rows[i] && (results[i] = s_result_new (rows[i])) == NULL)
            rc = TXC_ENOMEM;
    for (int i = 0; i < n && rc != TXC_OK; i++)
        txc_result_destroy (&results[i]);

    free (rows);
    return rc;
}

uint64_t result_mark_as_piece (txc_result_t *self)
{
    static _Atomic uint64_t count;
    self->query = ++count;
    return self->query;
}

uint64_t result_query (const txc_result_t *self)
{
    MAGIC_CHECK (self, RESULT_MAGIC);
    return self->query;
}

int result_append (txc_result_t *self, txc_result_t **piece_p)
{
    int rc = rows_append (self->rows, (*piece_p)->rows);
    txc_result_destroy (piece_p);
    return rc;
}

void txc_result_destroy (txc_result_t **self_p)
{
    if (!self_p || !*self_p)
        return;
    txc_result_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CLEAR (self, RESULT_MAGIC);
    rows_destroy (&self->rows);
    free (self);
}

/* Returns the rows of a result, or NULL.  The accessors treat a NULL result as one without rows. */
static const rows_t *s_rows (const txc_result_t *self)
{
    if (!self)
        return NULL;
    MAGIC_CHECK (self, RESULT_MAGIC);
    return self->rows;
}

int txc_result_rows (const txc_result_t *self)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_count (rows) : 0;
}

int txc_result_columns (const txc_result_t *self)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_columns (rows) : 0;
}

int64_t txc_result_affected (const txc_result_t *self)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_affected (rows) : -1;
}

uint64_t txc_result_insert_id (const txc_result_t *self)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_insert_id (rows) : 0;
}

const char *txc_result_name (const txc_result_t *self, int column)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_name (rows, column) : "";
}

int txc_result_column (const txc_result_t *self, const char *name)
{
    for (int column = 0; name && column < txc_result_columns (self); column++)
        if (strcmp (txc_result_name (self, column), name) == 0)
            return column;
    return -1;
}

const char *txc_result_type (const txc_result_t *self, int column)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_type (rows, column) : "";
}

/* The names of types that the plugins give: PostgreSQL's in small letters, MariaDB's and MySQL's in
 * capitals. */
static const struct {
    const char *names; /* each between two spaces */
    txc_type_t type;
} s_kinds[] = {
    {" int2 int4 int8 oid TINYINT SMALLINT MEDIUMINT INT BIGINT YEAR ", TXC_INTEGER},
    {" numeric DECIMAL ", TXC_DECIMAL},
    {" float4 float8 FLOAT DOUBLE ", TXC_DOUBLE},
    {" bool ", TXC_BOOLEAN},
    {" bytea BINARY VARBINARY BLOB BIT GEOMETRY ", TXC_BYTES},
    {" date DATE ", TXC_DATE},
    {" time timetz TIME ", TXC_TIME},
    {" timestamp timestamptz DATETIME TIMESTAMP ", TXC_DATETIME},
    {" json jsonb JSON ", TXC_JSON},
};

txc_type_t txc_result_kind (const txc_result_t *self, int column)
{
    const char *type = txc_result_type (self, column);
    char name[32];
    snprintf (name, sizeof name, " %.*s ", (int) strcspn (type, " "), type); /* "BIGINT UNSIGNED" */
    for (size_t i = 0; i < sizeof s_kinds / sizeof *s_kinds; i++)
        if (strstr (s_kinds[i].names, name))
            return s_kinds[i].type;
    return TXC_TEXT;
}

const char *txc_result_value (const txc_result_t *self, int row, int column, size_t *size)
{
    const rows_t *rows = s_rows (self);
    if (!rows && size)
        *size = 0;
    return rows ? rows_value (rows, row, column, size) : NULL;
}

const char *txc_result_values (const txc_result_t *self, const uint32_t **ends)
{
    const rows_t *rows = s_rows (self);
    *ends = NULL;
    return rows ? rows_values (rows, ends) : NULL;
}

int txc_result_is_null (const txc_result_t *self, int row, int column)
{
    return txc_result_value (self, row, column, NULL) == NULL;
}

const char *txc_result_tag (const txc_result_t *self)
{
    const rows_t *rows = s_rows (self);
    return rows ? rows_tag (rows) : "";
}

/* --- typed values ------------------------------------------------------------------ */

/* Finds a value for a conversion.  Returns as txc_result_int. */
static int s_text (const txc_result_t *self, int row, int column, const char **text)
{
    bool has_row = row >= 0 && row < txc_result_rows (self);
    if (!has_row || column < 0 || column >= txc_result_columns (self))
        return TXC_EINVAL;

    *text = txc_result_value (self, row, column, NULL);
    if (!*text)
        return TXC_ENULL;

    /* The bytes of a BIT column could look like digits. */
    bool is_text = txc_result_kind (self, column) != TXC_BYTES;
    return is_text && isgraph ((unsigned char) **text) ? TXC_OK : TXC_ETYPE;
}

int txc_result_int (const txc_result_t *self, int row, int column, int64_t *value)
{
    if (!value)
        return TXC_EINVAL;
    *value = 0;

    const char *text;
    int rc = s_text (self, row, column, &text);
    if (rc != TXC_OK)
        return rc;

    char *end;
    errno = 0;
    long long number = strtoll (text, &end, 10);
    if (*end || errno == ERANGE)
        return TXC_ETYPE;
    *value = number;
    return TXC_OK;
}

int txc_result_double (const txc_result_t *self, int row, int column, double *value)
{
    if (!value)
        return TXC_EINVAL;
    *value = 0;

    const char *text;
    int rc = s_text (self, row, column, &text);
    if (rc != TXC_OK)
        return rc;

    locale_t plain = newlocale (LC_NUMERIC_MASK, "C", (locale_t) 0);
    if (!plain)
        return TXC_ENOMEM;

    char *end;
    errno = 0;
    double number = strtod_l (text, &end, plain);
    bool overflows = errno == ERANGE && isinf (number);
    freelocale (plain);
    if (*end || overflows)
        return TXC_ETYPE;
    *value = number;
    return TXC_OK;
}

int txc_result_bool (const txc_result_t *self, int row, int column, int *value)
{
    if (!value)
        return TXC_EINVAL;
    *value = 0;

    const char *text;
    int rc = s_text (self, row, column, &text);
    if (rc != TXC_OK)
        return rc;

    if (text[1] || !strchr ("tf10", text[0]))
        return TXC_ETYPE;
    *value = text[0] == 't' || text[0] == '1';
    return TXC_OK;
}
