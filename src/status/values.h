/* SPDX-License-Identifier: Apache-2.0 */
/*
 * values.h - tells who may read the values of a database.  The others get errors from base/redaction.h.
 */
#ifndef STATUS_VALUES_H
#define STATUS_VALUES_H

#include "status/region.h"

/* The databases whose values an answer may have.  Each list has names with commas between them, and NULL
 * stands for all databases.  A database must be in both lists. */
typedef struct readable {
    const char *granted; /* to the key that asks */
    const char *wanted;  /* txgate narrows its own rights to those of the console's user */
} readable_t;

/* The key of a request that has the list `wanted`. */
#define READABLE_KEY "values_of"

/* granted is the `rm=` of the request's key, or NULL for a peer that needs no key.  The result borrows from
 * both arguments. */
readable_t readable_of (const char *granted, const struct json_t *request);

/* True if values of this database may be shown.  With "" for an unknown database, that needs all rights. */
bool readable_has (readable_t self, const char *rm);

#endif
