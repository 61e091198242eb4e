/* SPDX-License-Identifier: Apache-2.0 */
#include "base/id.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"

static const char s_prefix[] = "txc-";
static const char s_trace_prefix[] = "trace=";

/* This number is added to the mode's letter.  The letters 'r' and 'u' are reserved. */
enum { RECORDED = 3 };

bool gtrid_equal (const gtrid_t *a, const gtrid_t *b)
{
    return a->n == b->n && a->session == b->session && a->cluster == b->cluster && a->mode == b->mode;
}

bool gtrid_is_none (const gtrid_t *gtrid)
{
    return gtrid->cluster == 0 && gtrid->session == 0 && gtrid->n == 0;
}

uint64_t gtrid_hash (const gtrid_t *gtrid)
{
    return mix64 (gtrid->session * 0x9e3779b97f4a7c15u + gtrid->n);
}

static const struct {
    commit_mode_t mode;
    const char *name;
} s_modes[] = {{MODE_2PC, "2pc"}, {MODE_3PC, "3pc"}};

_Static_assert(sizeof s_modes / sizeof *s_modes == MODES, "each mode has a name");

const char *mode_name (unsigned mode)
{
    for (size_t i = 0; i < MODES; i++)
        if (s_modes[i].mode == mode)
            return s_modes[i].name;
    return "?";
}

unsigned mode_of_name (const char *name)
{
    for (size_t i = 0; i < MODES; i++)
        if (strcmp (s_modes[i].name, name) == 0)
            return s_modes[i].mode;
    return 0;
}

char gtrid_letter (const gtrid_t *gtrid)
{
    return (char) (gtrid->mode + (gtrid->recorded ? RECORDED : 0));
}

bool gtrid_set_letter (gtrid_t *gtrid, char letter)
{
    bool recorded = letter >= MODE_2PC + RECORDED;
    int mode = recorded ? letter - RECORDED : letter;
    if (mode != MODE_2PC && mode != MODE_3PC)
        return false;

    gtrid->recorded = recorded;
    gtrid->mode = (uint8_t) mode;
    return true;
}

enum { TOKEN_RANDOM_BITS = 61 };

uint64_t token_make (const gtrid_t *gtrid, uint64_t random)
{
    uint64_t letter = (uint64_t) (gtrid_letter (gtrid) - MODE_2PC);
    return letter << TOKEN_RANDOM_BITS | random >> (64 - TOKEN_RANDOM_BITS) | 1;
}

bool token_fits (const gtrid_t *gtrid, uint64_t token)
{
    return token >> TOKEN_RANDOM_BITS == token_make (gtrid, 0) >> TOKEN_RANDOM_BITS;
}

uint64_t rm_key (uint64_t cluster, const char *rm)
{
    return mix64 (digest64 (mix64 (cluster), rm, strlen (rm)));
}

/* Writes at least min_digits hexadecimal digits and the character `next`, and returns the end.  Ids are
 * printed for each step of each branch, and snprintf is too slow for that. */
static char *s_put_hex (char *at, uint64_t value, int min_digits, char next)
{
    int digits = min_digits;
    while (digits < 16 && value >> 4 * digits)
        digits++;
    while (digits-- > 0)
        *at++ = "0123456789abcdef"[value >> 4 * digits & 15];
    *at++ = next;
    return at;
}

char *gtrid_format (const gtrid_t *gtrid, char *text)
{
    _Static_assert(sizeof s_prefix - 1 + 3 * (16 + 1) <= GTRID_MAX, "the longest gtrid fits");
    memcpy (text, s_prefix, sizeof s_prefix - 1);
    char *at = s_put_hex (text + sizeof s_prefix - 1, gtrid->cluster, 16, '.');
    at = s_put_hex (at, gtrid->session, 1, '.');
    at = s_put_hex (at, gtrid->n, 1, gtrid_letter (gtrid));
    *at = '\0';
    return text;
}

/* Reads lower-case hexadecimal digits; advances *at.  Returns how many there were. */
static size_t s_hex (const char *text, size_t size, size_t *at, uint64_t *value)
{
    size_t begin = *at;
    *value = 0;
    while (*at < size && *at - begin < 17) {
        char c = text[*at];
        unsigned digit;
        if (c >= '0' && c <= '9')
            digit = (unsigned) (c - '0');
        else if (c >= 'a' && c <= 'f')
            digit = (unsigned) (c - 'a') + 10;
        else
            break;
        *value = *value << 4 | digit;
        (*at)++;
    }
    return *at - begin;
}

/* Reads a number in its only valid spelling: 1 to 16 digits, of which the first is not 0. */
static bool s_number (const char *text, size_t size, size_t *at, uint64_t *value)
{
    size_t begin = *at;
    size_t digits = s_hex (text, size, at, value);
    return digits >= 1 && digits <= 16 && text[begin] != '0';
}

bool gtrid_parse (const char *text, size_t size, gtrid_t *gtrid)
{
    size_t at = sizeof s_prefix - 1;
    memset (gtrid, 0, sizeof *gtrid);
    if (size > GTRID_MAX || size < at || memcmp (text, s_prefix, at) != 0)
        return false;

    if (s_hex (text, size, &at, &gtrid->cluster) != 16 || gtrid->cluster == 0)
        return false;
    if (at >= size || text[at++] != '.' || !s_number (text, size, &at, &gtrid->session))
        return false;
    if (at >= size || text[at++] != '.' || !s_number (text, size, &at, &gtrid->n))
        return false;
    if (at + 1 != size)
        return false;
    return gtrid_set_letter (gtrid, text[at]);
}

char *bqual_format (const char *rm, uint64_t token, char *text)
{
    size_t size = strlen (rm);
    ASSERT (size + 1 + 16 <= BQUAL_MAX);
    memcpy (text, rm, size);
    text[size] = '.';
    s_put_hex (text + size + 1, token, 16, '\0');
    return text;
}

bool bqual_parse (const char *text, size_t size, char *rm, uint64_t *token)
{
    if (size < 1 + 1 + 16 || size > RM_NAME_MAX + 1 + 16)
        return false;

    size_t name = size - 17, at = name + 1;
    if (text[name] != '.' || s_hex (text, size, &at, token) != 16 || *token == 0)
        return false;

    memcpy (rm, text, name);
    rm[name] = '\0';
    return name_is_valid (rm);
}

bool name_is_valid (const char *name)
{
    size_t size = strlen (name);
    return size >= 1 && size <= RM_NAME_MAX &&
           strspn (name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == size;
}

bool traceparent_is_valid (const char *text)
{
    static const char zeros[] = "00000000000000000000000000000000";
    for (int i = 0; i < TRACEPARENT_SIZE; i++) {
        bool must_be_dash = i == 2 || i == 35 || i == 52;
        bool is_digit = text[i] != '\0' && strchr ("0123456789abcdef", text[i]) != NULL;
        if (must_be_dash ? text[i] != '-' : !is_digit)
            return false;
    }
    if (text[TRACEPARENT_SIZE] != '\0' || strncmp (text, "00-", 3) != 0)
        return false;

    /* Neither the trace nor the parent may be zero. */
    return strncmp (text + 3, zeros, 32) != 0 && strncmp (text + 36, zeros, 16) != 0;
}

void label_format (const char *name, const char *traceparent, char label[LABEL_MAX + 1])
{
    if (!name)
        name = "";
    if (traceparent)
        snprintf (label, LABEL_MAX + 1, "%s%s%s%s", name, *name ? " " : "", s_trace_prefix, traceparent);
    else
        snprintf (label, LABEL_MAX + 1, "%s", name);
}

void label_traceparent (const char *label, char traceparent[TRACEPARENT_SIZE + 1])
{
    size_t size = label ? strlen (label) : 0, prefix_size = sizeof s_trace_prefix - 1;
    traceparent[0] = '\0';
    if (size < prefix_size + TRACEPARENT_SIZE)
        return;

    const char *text = label + size - TRACEPARENT_SIZE;
    if (memcmp (text - prefix_size, s_trace_prefix, prefix_size) == 0 && traceparent_is_valid (text))
        memcpy (traceparent, text, TRACEPARENT_SIZE + 1);
}

size_t label_name_size (const char *label)
{
    char traceparent[TRACEPARENT_SIZE + 1];
    label_traceparent (label, traceparent);
    if (!traceparent[0])
        return strlen (label);

    size_t size = strlen (label) - TRACEPARENT_SIZE - strlen (s_trace_prefix);
    return size > 0 ? size - 1 : 0; /* without the blank between the two */
}

int epoch_compare (epoch_t a, epoch_t b)
{
    if (a.round != b.round)
        return a.round < b.round ? -1 : 1;
    if (a.replica != b.replica)
        return a.replica < b.replica ? -1 : 1;
    return 0;
}

uint64_t mix64 (uint64_t x)
{
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

uint64_t random_next (uint64_t *state)
{
    ASSERT (state != NULL);
    *state += 0x9e3779b97f4a7c15u;
    return mix64 (*state);
}

uint64_t digest64 (uint64_t digest, const void *data, size_t size)
{
    const uint8_t *bytes = data;
    uint64_t hash = digest ^ 0xcbf29ce484222325u;
    for (; size >= sizeof hash; size -= sizeof hash, bytes += sizeof hash) {
        uint64_t word;
        memcpy (&word, bytes, sizeof word);
        hash = (hash ^ word) * 0x100000001b3u;
        hash ^= hash >> 32; /* multiplication never carries high bits into low ones, so mix them down */
    }

    for (size_t i = 0; i < size; i++)
        hash = (hash ^ bytes[i]) * 0x100000001b3u;
    return hash;
}
