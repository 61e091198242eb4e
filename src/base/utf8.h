/* SPDX-License-Identifier: Apache-2.0 */
/* utf8.h - the characters of a text in UTF-8, whatever the process's locale is.  Any thread may call these.
 */
#ifndef BASE_UTF8_H
#define BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* Reads the character at the beginning of `size` bytes into *code.  Returns its size in bytes, or 0 if no
 * valid character begins there. */
size_t utf8_read (const char *text, size_t size, uint32_t *code);

/* True if the bytes are valid UTF-8. */
bool utf8_is_valid (const char *text, size_t size);

/* Returns the size of these bytes without a last character that has been cut off. */
size_t utf8_whole_size (const char *text, size_t size);

#endif
