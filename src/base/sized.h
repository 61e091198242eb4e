/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sized.h - reads a public struct of a program that was built with another version of the headers.
 *
 * Such a struct grows only at its end, and 0 is the default of each new field.  The rules are those of
 * Linux's copy_struct_from_user.
 */
#ifndef BASE_SIZED_H
#define BASE_SIZED_H

#include <string.h>

#include "base/error.h"

/* Copies the fields that both versions have, and sets the others to 0.  from can be NULL.  Returns TXC_OK, or
 * TXC_EVERSION if the program has set a field that this version lacks. */
static inline int sized_copy (void *to, size_t to_size, const void *from, size_t from_size, errinfo_t *error)
{
    memset (to, 0, to_size);
    if (!from)
        return TXC_OK;

    for (size_t i = to_size; i < from_size; i++)
        if (((const char *) from)[i] != 0)
            return error_set (
                error, TXC_EVERSION,
                "the program sets a field that this version of libtxcoord lacks: upgrade the library");

    memcpy (to, from, from_size < to_size ? from_size : to_size);
    return TXC_OK;
}

#endif
