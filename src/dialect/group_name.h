/* SPDX-License-Identifier: Apache-2.0 */
/* group_name.h - the default name of a database's group, which is the role whose members may enlist. */
#ifndef DIALECT_GROUP_NAME_H
#define DIALECT_GROUP_NAME_H

#include <stdio.h>
#include <string.h>

#define GROUP_PREFIX "txcoord_"

enum { GROUP_NAME_SIZE = 32 };

/* The name needs no quotes, and leaves room for a number in MySQL's 32 characters. */
static inline void group_default_name (char name[GROUP_NAME_SIZE], const char *database)
{
    snprintf (name, GROUP_NAME_SIZE, GROUP_PREFIX "%.20s", database);
    for (char *at = name; *at; at++) {
        if (*at >= 'A' && *at <= 'Z')
            *at = (char) (*at - 'A' + 'a');
        else if (!strchr ("abcdefghijklmnopqrstuvwxyz0123456789", *at))
            *at = '_';
    }
}

#endif
