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

#include "wire/rows.h"

void txc_result_destroy (txc_result_t **self_p)
{
    if (self_p)
        rows_destroy (self_p);
}

/* The accessors treat a NULL result as one without rows. */

int txc_result_rows (const txc_result_t *self)
{
    return self ? rows_count (self) : 0;
}

int txc_result_columns (const txc_result_t *self)
{
    return self ? rows_columns (self) : 0;
}

int64_t txc_result_affected (const txc_result_t *self)
{
    return self ? rows_affected (self) : -1;
}

uint64_t txc_result_insert_id (const txc_result_t *self)
{
    return self ? rows_insert_id (self) : 0;
}

const char *txc_result_name (const txc_result_t *self, int column)
{
    return self ? rows_name (self, column) : "";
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
    return self ? rows_type (self, column) : "";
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
    if (!self && size)
        *size = 0;
    return self ? rows_value (self, row, column, size) : NULL;
}

const char *txc_result_values (const txc_result_t *self, const uint32_t **ends)
{
    *ends = NULL;
    return self ? rows_values (self, ends) : NULL;
}

int txc_result_strings (const txc_result_t *self, const char **strings)
{
    bool are_whole = true;
    int rows = txc_result_rows (self), columns = txc_result_columns (self);
    for (int row = 0; row < rows; row++)
        for (int column = 0; column < columns; column++) {
            size_t size;
            const char *value = rows_value (self, row, column, &size);
            are_whole = are_whole && (!value || strlen (value) == size);
            *strings++ = value;
        }
    return are_whole;
}

int txc_result_is_null (const txc_result_t *self, int row, int column)
{
    return txc_result_value (self, row, column, NULL) == NULL;
}

const char *txc_result_tag (const txc_result_t *self)
{
    return self ? rows_tag (self) : "";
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
