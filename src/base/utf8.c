/* SPDX-License-Identifier: Apache-2.0 */
#include "base/utf8.h"

enum { LONGEST = 4, SURROGATE_FIRST = 0xd800, SURROGATE_LAST = 0xdfff, CODE_MAX = 0x10ffff };

static bool s_is_continuation (char byte)
{
    return ((uint8_t) byte & 0xc0) == 0x80;
}

/* Returns the size of the character that begins with this byte, or 0 if none does. */
static size_t s_announced_size (char first)
{
    uint8_t byte = (uint8_t) first;
    if (byte < 0x80)
        return 1;
    if (byte < 0xc2 || byte > 0xf4)
        return 0;
    if (byte < 0xe0)
        return 2;
    return byte < 0xf0 ? 3 : 4;
}

size_t utf8_read (const char *text, size_t size, uint32_t *code)
{
    static const uint32_t first_bits[] = {0, 0x7f, 0x1f, 0x0f, 0x07}, least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t n = size > 0 ? s_announced_size (text[0]) : 0;
    if (n == 0 || n > size)
        return 0;

    *code = (uint8_t) text[0] & first_bits[n];
    for (size_t i = 1; i < n; i++) {
        if (!s_is_continuation (text[i]))
            return 0;
        *code = *code << 6 | ((uint8_t) text[i] & 0x3f);
    }

    bool is_surrogate = *code >= SURROGATE_FIRST && *code <= SURROGATE_LAST;
    return *code < least[n] || *code > CODE_MAX || is_surrogate ? 0 : n;
}

bool utf8_is_valid (const char *text, size_t size)
{
    uint32_t code;
    for (size_t at = 0, n; at < size; at += n)
        if ((n = utf8_read (text + at, size - at, &code)) == 0)
            return false;
    return true;
}

size_t utf8_whole_size (const char *text, size_t size)
{
    for (size_t tail = 1; tail < LONGEST && tail <= size; tail++)
        if (!s_is_continuation (text[size - tail]))
            return s_announced_size (text[size - tail]) > tail ? size - tail : size;
    return size;
}
