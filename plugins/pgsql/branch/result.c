/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result.c - passes a statement's result to the agent's sink, row by row.
 *
 * Rows are handed on as libpq reads them, so that a large result is never held
 * here.  When the sink takes no more, the statement is cancelled, and the rows
 * that are already on their way are read and dropped.
 */
#include "pgsql/branch/branch.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "shared/shape.h"

/* The types that have the same OID on every server (pg_type.dat), sorted by their OIDs.  A user's type is
 * named by its OID, because looking it up would cost a round trip. */
static const struct {
    Oid oid;
    const char *name;
} s_types[] = {
    {16, "bool"},        {17, "bytea"},         {18, "char"},
    {19, "name"},        {20, "int8"},          {21, "int2"},
    {23, "int4"},        {24, "regproc"},       {25, "text"},
    {26, "oid"},         {27, "tid"},           {28, "xid"},
    {29, "cid"},         {114, "json"},         {142, "xml"},
    {199, "_json"},      {600, "point"},        {601, "lseg"},
    {602, "path"},       {603, "box"},          {604, "polygon"},
    {628, "line"},       {650, "cidr"},         {700, "float4"},
    {701, "float8"},     {705, "unknown"},      {718, "circle"},
    {774, "macaddr8"},   {790, "money"},        {829, "macaddr"},
    {869, "inet"},       {1000, "_bool"},       {1001, "_bytea"},
    {1005, "_int2"},     {1007, "_int4"},       {1009, "_text"},
    {1014, "_bpchar"},   {1015, "_varchar"},    {1016, "_int8"},
    {1021, "_float4"},   {1022, "_float8"},     {1042, "bpchar"},
    {1043, "varchar"},   {1082, "date"},        {1083, "time"},
    {1114, "timestamp"}, {1115, "_timestamp"},  {1182, "_date"},
    {1183, "_time"},     {1184, "timestamptz"}, {1185, "_timestamptz"},
    {1186, "interval"},  {1187, "_interval"},   {1231, "_numeric"},
    {1266, "timetz"},    {1270, "_timetz"},     {1560, "bit"},
    {1562, "varbit"},    {1700, "numeric"},     {2205, "regclass"},
    {2206, "regtype"},   {2249, "record"},      {2278, "void"},
    {2950, "uuid"},      {2951, "_uuid"},       {3220, "pg_lsn"},
    {3614, "tsvector"},  {3615, "tsquery"},     {3802, "jsonb"},
    {3807, "_jsonb"},    {3904, "int4range"},   {3906, "numrange"},
    {3908, "tsrange"},   {3910, "tstzrange"},   {3912, "daterange"},
    {3926, "int8range"}, {5069, "xid8"},
};

Oid pg_array_type (const char *element, size_t size)
{
    for (size_t i = 0; i < sizeof s_types / sizeof s_types[0]; i++) {
        const char *name = s_types[i].name;
        if (name[0] == '_' && strlen (name + 1) == size && memcmp (name + 1, element, size) == 0)
            return s_types[i].oid;
    }
    return 0;
}

/* Returns the name of a type.  For an unknown type, returns the OID as digits in buffer. */
static const char *s_type_name (Oid oid, char buffer[16])
{
    size_t low = 0, high = sizeof s_types / sizeof s_types[0];
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (s_types[middle].oid == oid)
            return s_types[middle].name;
        if (s_types[middle].oid < oid)
            low = middle + 1;
        else
            high = middle;
    }

    snprintf (buffer, 16, "%u", oid);
    return buffer;
}

static int s_columns (const PGresult *result, const txc_rm_sink_t *sink)
{
    int n = PQnfields (result);
    const char **names = mem_calloc (2 * (size_t) n + 1, sizeof *names);
    const char **types = names + n;
    char (*buffers)[16] = mem_alloc ((size_t) n * sizeof *buffers + 1);

    for (int i = 0; i < n; i++) {
        names[i] = PQfname (result, i);
        types[i] = s_type_name (PQftype (result, i), buffers[i]);
    }

    int rc = sink->columns (sink->arg, n, names, types);
    free (names);
    free (buffers);
    return rc;
}

enum { S_BYTEA = 17 };

/* Replaces the text of a bytea by its bytes, which take less room.  False: there is no memory for that. */
static bool s_unescape (char *value, size_t *size)
{
    unsigned char *bytes = PQunescapeBytea ((const unsigned char *) value, size);
    if (!bytes)
        return false;

    memcpy (value, bytes, *size);
    value[*size] = '\0';
    PQfreemem (bytes);
    return true;
}

/* values and sizes have room for one row. */
static int s_row (const PGresult *result, int row, const char **values, size_t *sizes,
                  const txc_rm_sink_t *sink)
{
    int n = PQnfields (result);
    for (int i = 0; i < n; i++) {
        char *value = PQgetisnull (result, row, i) ? NULL : PQgetvalue (result, row, i);
        values[i] = value;
        sizes[i] = (size_t) PQgetlength (result, row, i);
        if (value && PQftype (result, i) == S_BYTEA && !s_unescape (value, &sizes[i]))
            return -1;
    }
    return sink->row (sink->arg, n, values, sizes);
}

static int s_rows (const PGresult *result, const txc_rm_sink_t *sink)
{
    size_t room = (size_t) PQnfields (result) + 1;
    size_t *sizes = mem_alloc (room * sizeof *sizes);
    const char **values = mem_alloc (room * sizeof *values);
    int rc = 0;
    for (int row = 0; row < PQntuples (result) && rc == 0; row++)
        rc = s_row (result, row, values, sizes, sink);

    free (values);
    free (sizes);
    return rc;
}

/* Returns how many rows the statement has changed, or -1 if its command tag counts no changes. */
static int64_t s_affected (PGresult *result)
{
    static const char *const changing[] = {"INSERT", "UPDATE", "DELETE", "MERGE", "COPY"};
    const char *tag = PQcmdStatus (result), *count = PQcmdTuples (result);
    for (size_t i = 0; i < sizeof changing / sizeof changing[0]; i++)
        if (strncmp (tag, changing[i], strlen (changing[i])) == 0 && count[0])
            return strtoll (count, NULL, 10);
    return -1;
}

/* Hands one of the statement's results on. */
static void s_hand_on (txc_rm_conn_t *conn, PGresult *result, const txc_rm_sink_t *sink, bool *has_columns,
                       pg_streamed_t *streamed)
{
    ExecStatusType status = PQresultStatus (result);
    bool rows = status == PGRES_SINGLE_TUPLE || status == PGRES_TUPLES_OK;
    int rc = 0;
    streamed->started = true;

    if (rows && !*has_columns) {
        *has_columns = true;
        rc = s_columns (result, sink);
    }
    if (rows && rc == 0)
        rc = s_rows (result, sink);

    if (rc != 0) {
        streamed->refused = true;
        pg_cancel (conn);
    } else if (status != PGRES_SINGLE_TUPLE)
        sink->done (sink->arg, s_affected (result), PQcmdStatus (result));
}

txc_rm_status_t pg_fail_refused (txc_rm_error_t *error)
{
    return pg_fail (error, TXC_RM_ERROR, TXC_ELIMIT, SINK_REFUSED_TEXT);
}

txc_rm_status_t pg_stream (txc_rm_conn_t *conn, const txc_rm_sink_t *sink, pg_streamed_t *streamed,
                           PGresult **failed, txc_rm_error_t *error)
{
    bool has_columns = false;
    *failed = pg_read_parse (conn);
    if (*failed == NULL && !conn->lost) {
        pg_read_done (conn);
        PQsetSingleRowMode (conn->pg);
        PGresult *result;
        while (!conn->lost && (result = pg_next_row (conn, streamed->refused ? NULL : sink)) != NULL) {
            ExecStatusType status = PQresultStatus (result);
            bool good = status == PGRES_SINGLE_TUPLE || pg_ok (result);
            if (good && !streamed->refused && sink)
                s_hand_on (conn, result, sink, &has_columns, streamed);

            if (good) {
                PQclear (result);
                continue;
            }

            pg_is_lost (conn, result);
            PQclear (*failed);
            *failed = result;
        }
        if (PQstatus (conn->pg) != CONNECTION_OK)
            conn->lost = true;
    }

    if (conn->lost)
        return pg_fail_lost (conn, error);
    if (streamed->refused)
        return pg_fail_refused (error);
    if (*failed)
        return pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, *failed);
    return TXC_RM_OK;
}

bool pg_is_bloated (const txc_rm_conn_t *conn)
{
    return conn->is_bloated;
}
