/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_types.h - the plain types that several public headers share.
 */
#ifndef BASE_TXC_TYPES_H
#define BASE_TXC_TYPES_H

#include <stdint.h>

/* The type of a value that is passed as text.  For TXC_TEXT, PostgreSQL infers the type from the statement,
 * and MariaDB and MySQL compute with floating-point numbers. */
typedef enum txc_type {
    TXC_TEXT = 0,
    TXC_INTEGER,  /* for example -12 */
    TXC_DECIMAL,  /* for example 12.50; exact */
    TXC_DOUBLE,   /* for example 6.02e23 */
    TXC_BOOLEAN,  /* 0 or 1, or f or t, as in PostgreSQL's results */
    TXC_BYTES,    /* not text, but the bytes themselves */
    TXC_DATE,     /* for example 2026-12-31 */
    TXC_TIME,     /* for example 23:59:59.999999; in MariaDB also a duration, from -838 to 838 hours */
    TXC_DATETIME, /* for example 2026-12-31 23:59:59.999999, optionally with an offset from UTC: +01:00 */
    TXC_JSON,     /* for example {"a": 1} */
    TXC_ARRAY,    /* only for PostgreSQL: the type of the elements, a space, and the array: int4 {1,2} */
    TXC_TYPE_LAST = TXC_ARRAY
} txc_type_t;

/* Shows whether batches form.  calls divided by batches is their mean size. */
typedef struct txc_batch_counts {
    uint64_t batches;  /* the transactions of calls with the option batch, also those with one call */
    uint64_t calls;    /* the calls that have run in them */
    uint64_t largest;  /* the most calls in one batch */
    uint64_t repeated; /* the calls that have run in a batch with others, and then had to run again alone */
} txc_batch_counts_t;

#endif
