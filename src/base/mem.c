/* SPDX-License-Identifier: Apache-2.0 */
#include "base/mem.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"

[[noreturn]] static void s_out_of_memory (size_t size)
{
    fprintf (stderr, "txcoord: out of memory (%zu bytes) in a step that cannot be undone\n", size);
    abort();
}

void *mem_alloc (size_t size)
{
    void *memory = malloc (size ? size : 1);
    if (!memory)
        s_out_of_memory (size);
    return memory;
}

void *mem_calloc (size_t count, size_t size)
{
    void *memory = calloc (count ? count : 1, size ? size : 1);
    if (!memory)
        s_out_of_memory (size && count > SIZE_MAX / size ? SIZE_MAX : count * size);
    return memory;
}

void *mem_realloc (void *memory, size_t size)
{
    void *grown = realloc (memory, size ? size : 1);
    if (!grown)
        s_out_of_memory (size);
    return grown;
}

char *mem_strdup (const char *text)
{
    size_t size = strlen (text) + 1;
    return memcpy (mem_alloc (size), text, size);
}

void copy_text (char *target, size_t size, const char *text)
{
    size_t length = 0;
    if (text)
        while (length + 1 < size && text[length])
            length++;
    if (text && ((unsigned char) text[length] & 0xc0) == 0x80)
        length = utf8_whole_size (text, length);
    if (length)
        memcpy (target, text, length);
    target[length] = '\0';
}

bool words_have (const char *list, const char *separators, const char *word)
{
    for (size_t size; list && *list; list += size + strspn (list + size, separators)) {
        size = strcspn (list, separators);
        if (size == strlen (word) && strncmp (list, word, size) == 0)
            return true;
    }
    return false;
}
