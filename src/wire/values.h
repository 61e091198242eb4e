/* SPDX-License-Identifier: Apache-2.0 */
/*
 * values.h - lists of SQL values, in the form of the message `Values` of txcoord.proto.
 *
 * The parameters of statements (statement.c) and the rows of results (rows.c) both use this form.  `data` has
 * all values in a row, each followed by a NUL.  `sizes` has the size of each, with its NUL, or 0 for SQL's
 * NULL.
 */
#ifndef WIRE_VALUES_H
#define WIRE_VALUES_H

#include <stddef.h>
#include <stdint.h>

#include "wire/statement.h"
#include "wire/txcoord.pb-c.h"

/* Values that are being collected; zeroed to begin with. */
typedef struct values_buffer {
    uint32_t *sizes;
    size_t n_sizes, max_sizes;
    uint8_t *data;
    size_t size, capacity;
} values_buffer_t;

/* Adds a value (data NULL: SQL's NULL).  TXC_OK, TXC_ENOMEM; TXC_ELIMIT: it would take 2^32 bytes. */
int values_add (values_buffer_t *self, const char *data, size_t size);
void values_fini (values_buffer_t *self);

/* The collected values as a protobuf-c structure that borrows them. */
Txcoord__Values values_wire (const values_buffer_t *self);

/* Checks decoded values and makes them ready for values_at.  False: sizes and data do not agree. */
bool values_index (Txcoord__Values *wire);

/* Adds indexed values to a buffer that has only such values, so that values_at can read all of them.  TXC_OK,
 * TXC_ENOMEM; TXC_ELIMIT: they would take 2^32 bytes. */
int values_append_indexed (values_buffer_t *self, const Txcoord__Values *wire);

/* Value i of indexed ones; borrows from wire. */
value_t values_at (const Txcoord__Values *wire, size_t i);

#endif
