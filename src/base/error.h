/* SPDX-License-Identifier: Apache-2.0 */
/*
 * error.h - the code and the text of an error.
 */
#ifndef BASE_ERROR_H
#define BASE_ERROR_H

#include <stdint.h>

#include "base/bounds.h"
#include "base/txc_codes.h"

/* An error of a resource manager or a daemon, which is passed on to the application. */
typedef struct error {
    int code;           /* txc_code_t */
    int native;         /* the RM's own error number, 0 if it has none */
    uint32_t statement; /* the failed statement in the list of an EXEC, from 1; 0: none */
    char sqlstate[SQLSTATE_MAX + 1];
    char rm[RM_NAME_MAX + 1];
    char text[TEXT_MAX + 1];
    char constraint[CONSTRAINT_MAX + 1];
} errinfo_t;

/* An agent's branch has written to a table without transactions, or may have.  No rollback undoes that. */
#define SQLSTATE_LASTING_WRITE          "TXC11"
#define SQLSTATE_POSSIBLE_LASTING_WRITE "TXC12"

/* Sets code and text (printf's format); the other fields become empty.  self may be NULL.  Returns code. */
int error_set (errinfo_t *self, int code, const char *format, ...) __attribute__ ((format (printf, 3, 4)));

/* Sets TXC_ENOMEM, and returns it.  self may be NULL. */
int error_no_memory (errinfo_t *self);

/* True if the cause is txcoord or a server, and not the application's SQL, its locks or its time-out. */
bool error_is_outage (const errinfo_t *error);

#endif
