/* SPDX-License-Identifier: Apache-2.0 */
/*
 * redaction.h - describes an error to those who may not read the values of its database.
 *
 * The text of an error can quote whole rows, and a routine or a service can write anything into it.  So such
 * a text is never filtered.  It is replaced by a description from the error's codes.
 */
#ifndef BASE_REDACTION_H
#define BASE_REDACTION_H

#include "base/error.h"

/* The result is `text`, or the error's own text if only txcoord can have written that. */
const char *error_without_values (const errinfo_t *error, char text[TEXT_MAX + 1]);

#endif
