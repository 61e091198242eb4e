/*
 * statement.h - statements on their way to a resource manager.
 *
 * The body of an EXEC message: SQL and its parameters, encoded as `Statement`
 * of txcoord.proto.  wire/rows.h has the encoding of the result.
 */
#ifndef WIRE_STATEMENT_H
#define WIRE_STATEMENT_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/bounds.h"
#include "base/txc_types.h"

enum { PARAMS_MAX = 65535 };

/* A value as text, with a NUL behind its size bytes when it was unpacked; data NULL is SQL's NULL. */
typedef struct value {
    const char *data;
    size_t size;
    txc_type_t type; /* of a parameter */
} value_t;

/* Encodes a statement; *blob_p becomes the caller's.  sql need not end with NUL.  TXC_OK; TXC_EINVAL: no SQL,
 * or a NUL within it; TXC_ELIMIT: more than STATEMENT_MAX bytes or PARAMS_MAX parameters; TXC_ENOMEM.
 */
int statement_pack (const char *sql, size_t size, uint32_t n_params, const value_t *params, blob_t **blob_p);

/* A decoded statement.  statement_destroy also frees the SQL and the parameters. */
typedef struct statement {
    const char *sql; /* ends with NUL, holds none */
    size_t size;     /* without that NUL */
    uint32_t n_params;
    const value_t *params;
} statement_t;

/* Decodes and checks; *self_p becomes the caller's, and is NULL after an error.  TXC_OK; TXC_ECORRUPT;
 * TXC_ELIMIT; TXC_ENOMEM. */
int statement_unpack (const void *bytes, size_t size, statement_t **self_p);
void statement_destroy (statement_t **self_p);

#endif
