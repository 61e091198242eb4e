/* SPDX-License-Identifier: Apache-2.0 */
/*
 * values.h - keeps the values of a database from those who may not read it.
 *
 * The text of an error can quote whole rows, and a routine or a service can write anything into it.  So such
 * a text is never filtered.  It is replaced by a description from the error's codes.
 */
#ifndef STATUS_VALUES_H
#define STATUS_VALUES_H

#include "base/error.h"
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

/* Describes an error without any value, for a log or for a key that may not read its database.  The result is
 * `text`, or the error's own text if only txcoord can have written that. */
const char *error_without_values (const errinfo_t *error, char text[TEXT_MAX + 1]);

#endif
