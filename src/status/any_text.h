/* SPDX-License-Identifier: Apache-2.0 */
/*
 * any_text.h - texts of databases and applications in the answers to operators.
 */
#ifndef STATUS_ANY_TEXT_H
#define STATUS_ANY_TEXT_H

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/utf8.h"

/* JSON allows only UTF-8, but a database's text can have any encoding, or be cut within a character.  Such a
 * last character is dropped, and each other invalid byte becomes "?". */
static inline json_t *any_text (const char *text)
{
    json_t *string = json_string (text);
    if (string)
        return string;

    char *copy = mem_strdup (text ? text : "");
    size_t size = utf8_whole_size (copy, strlen (copy));
    for (size_t at = 0, n; at < size; at += n ? n : 1)
        if ((n = utf8_read (copy + at, size - at, &(uint32_t){})) == 0)
            copy[at] = '?';
    string = json_stringn (copy, size);
    free (copy);
    return string;
}

#endif
