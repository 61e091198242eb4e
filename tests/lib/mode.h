/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mode.h - the commit mode that a test program's argument names.
 */
#ifndef TESTS_LIB_MODE_H
#define TESTS_LIB_MODE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txcoord.h>

/* NULL is the default.  A name that is none ends the program. */
static inline txc_mode_t mode_named (const char *name)
{
    static const char *const names[] = {[TXC_MODE_2PC] = "2pc", [TXC_MODE_3PC] = "3pc"};
    if (!name)
        return TXC_MODE_2PC;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp (names[i], name) == 0)
            return (txc_mode_t) i;
    fprintf (stderr, "%s is no mode: 2pc, 3pc\n", name);
    exit (2);
}

#endif
