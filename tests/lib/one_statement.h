/* SPDX-License-Identifier: Apache-2.0 */
/* one_statement.h - the argument of OP_EXEC, for tests in which the statement does not matter. */
#ifndef TESTS_LIB_ONE_STATEMENT_H
#define TESTS_LIB_ONE_STATEMENT_H

#include "core/client/tables/statement_set.h"
#include "wire/statement.h"

/* Returns a set with one statement for rm.  The caller destroys it after the operation has completed. */
static inline statement_set_t *one_statement_as (set_form_t form, const char *rm, bool is_last)
{
    form.codec = &statement_codec;
    statement_set_t *set = statement_set_new (form, 1);
    blob_t *body;
    statement_pack ("x", 1, 0, NULL, ANY_ROWS, &body);
    statement_set_add (set, rm, body, is_last, NULL);
    statement_set_divide (set);
    return set;
}

static inline statement_set_t *one_statement (const char *rm, bool is_last)
{
    return one_statement_as ((set_form_t){.kind = SET_LIST}, rm, is_last);
}

#endif
