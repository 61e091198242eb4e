/* SPDX-License-Identifier: Apache-2.0 */
/* mem.h - allocation that never returns NULL.
 *
 * These functions are for small bookkeeping objects.  If the system has no memory left, they stop the process
 * with a message.  Objects whose size a peer controls (frames, statements, results) have a limit, and come
 * from malloc with a check of the result. */
#ifndef BASE_MEM_H
#define BASE_MEM_H

#include <stddef.h>

void *mem_alloc (size_t size);
void *mem_calloc (size_t count, size_t size); /* zeroed */
void *mem_realloc (void *memory, size_t size);
char *mem_strdup (const char *text);

/* Copies at most size - 1 bytes of text and ends them with NUL; NULL is "".  A cut falls between characters.
 */
void copy_text (char *target, size_t size, const char *text);

/* True if the list has this word between any of the separators.  The list may be NULL. */
bool words_have (const char *list, const char *separators, const char *word);

#endif
