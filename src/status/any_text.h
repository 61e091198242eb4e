/* SPDX-License-Identifier: Apache-2.0 */
/*
 * any_text.h - texts of databases and applications in the answers to operators.
 */
#ifndef STATUS_ANY_TEXT_H
#define STATUS_ANY_TEXT_H

#include <jansson.h>
#include <stdlib.h>

#include "base/mem.h"

/* JSON allows only UTF-8, but a database's text can have any encoding, or be cut within a character. */
static inline json_t *any_text (const char *text)
{
    json_t *string = json_string (text);
    if (string)
        return string;

    char *copy = mem_strdup (text ? text : "");
    for (char *c = copy; *c; c++)
        if ((unsigned char) *c >= 0x80)
            *c = '?';
    string = json_string (copy);
    free (copy);
    return string;
}

#endif
