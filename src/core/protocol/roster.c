/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/roster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum { IDENTITY_DIGITS = 16 };

void roster_add (buffer_t *text, const roster_entry_t *entry)
{
    char bqual[BQUAL_MAX + 1], head[BQUAL_MAX + IDENTITY_DIGITS + 2];
    int size = snprintf (head, sizeof head, "%s %016" PRIx64, bqual_format (entry->rm, entry->token, bqual),
                         entry->database);

    buffer_add (text, head, (size_t) size);
    for (uint32_t i = 0; i < entry->n_endpoints; i++) {
        buffer_add (text, " ", 1);
        buffer_add (text, entry->endpoints[i], strlen (entry->endpoints[i]));
    }
    buffer_add (text, "\n", 1);
}

blob_t *roster_finish (buffer_t *text)
{
    blob_t *roster = blob_new (text->bytes, text->size);
    ASSERT (roster != NULL); /* as in mem_alloc */
    free (text->bytes);
    *text = (buffer_t){0};
    return roster;
}

/* Copies the word at *at, and moves *at beyond the character that follows it.  Returns that character, or 0
 * if the word is empty, too long, or the last thing in the roster. */
static uint8_t s_word (const blob_t *roster, size_t *at, char word[ENDPOINT_MAX + 1])
{
    const uint8_t *bytes = blob_data (roster);
    size_t start = *at, end = start;
    while (end < blob_size (roster) && bytes[end] > ' ' && bytes[end] <= '~')
        end++;
    if (end == start || end == blob_size (roster) || end - start > ENDPOINT_MAX)
        return 0;

    memcpy (word, bytes + start, end - start);
    word[end - start] = '\0';
    *at = end + 1;
    return bytes[end];
}

static bool s_parse_identity (const char *word, uint64_t *identity)
{
    static const char digits[] = "0123456789abcdef";
    *identity = 0;
    for (const char *at = word; *at; at++) {
        const char *digit = strchr (digits, *at);
        if (!digit)
            return false;
        *identity = *identity << 4 | (uint64_t) (digit - digits);
    }
    return strlen (word) == IDENTITY_DIGITS;
}

bool roster_next (const blob_t *roster, size_t *at, roster_entry_t *entry)
{
    char word[ENDPOINT_MAX + 1];
    if (s_word (roster, at, word) != ' ' || !bqual_parse (word, strlen (word), entry->rm, &entry->token))
        return false;

    uint8_t separator = s_word (roster, at, word);
    if (!separator || !s_parse_identity (word, &entry->database))
        return false;

    entry->n_endpoints = 0;
    while (separator == ' ' && entry->n_endpoints < ROSTER_AGENTS_MAX)
        separator = s_word (roster, at, entry->endpoints[entry->n_endpoints++]);
    return separator == '\n';
}

uint32_t roster_count (const blob_t *roster)
{
    uint32_t count = 0;
    roster_entry_t entry;
    for (size_t at = 0; at < blob_size (roster); count++)
        if (count == BRANCHES_MAX || !roster_next (roster, &at, &entry))
            return 0;
    return count;
}
