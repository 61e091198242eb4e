/* SPDX-License-Identifier: Apache-2.0 */
#include "base/quote.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/utf8.h"

/* A character of the text, or one byte that is no part of a character. */
typedef struct character {
    const char *bytes;
    size_t size;
    uint32_t code; /* 0 for such a byte */
    bool is_printable;
} character_t;

enum { PIECE_SIZE = QUOTED_SIZE (4) }; /* for one character */

/* One way to write a text. */
typedef struct form {
    const char *opening, *closing;
    const char *doubled;                    /* these characters are written twice */
    bool (*escape) (character_t, char *to); /* writes up to PIECE_SIZE bytes; false: no escape is needed */
} form_t;

/* Besides the control characters, a line is broken or reordered by the separators and the bidirectional marks
 * of Unicode. */
static bool s_is_printable (uint32_t code)
{
    bool is_control = code < 0x20 || (code >= 0x7f && code < 0xa0);
    return !is_control && !(code >= 0x2028 && code <= 0x202e) && !(code >= 0x2066 && code <= 0x2069);
}

static character_t s_character (const char *text, size_t size)
{
    uint32_t code = 0;
    size_t n = utf8_read (text, size, &code);
    return (character_t){.bytes = text,
                         .size = n ? n : 1,
                         .code = n ? code : 0,
                         .is_printable = n > 0 && s_is_printable (code)};
}

/* --- escapes ------------------------------------------------------------------------------------- */

static bool s_escape_as_in_c (character_t character, char *to)
{
    static const char controls[] = "\n\r\t", letters[] = "nrt";
    if (character.is_printable)
        return false;

    const char *control = strchr (controls, character.bytes[0]);
    if (control)
        snprintf (to, PIECE_SIZE, "\\%c", letters[control - controls]);
    for (size_t i = 0; !control && i < character.size; i++)
        to += snprintf (to, sizeof "\\x00", "\\x%02x", (uint8_t) character.bytes[i]);
    return true;
}

/* Other bytes than ASCII stay, because the server converts them from the session's encoding. */
static bool s_escape_for_postgresql (character_t character, char *to)
{
    return (uint8_t) character.bytes[0] < 0x80 && s_escape_as_in_c (character, to);
}

/* JSON itself escapes the controls of ASCII below the space, so those that are left are its layout. */
static bool s_escape_for_json (character_t character, char *to)
{
    if (character.is_printable || character.code < ' ')
        return false;
    snprintf (to, PIECE_SIZE, "\\u%04x", (unsigned) character.code);
    return true;
}

/* A quote cannot stand inside quotes.  So it ends them, follows with a backslash, and begins new ones. */
static bool s_escape_for_shell (character_t character, char *to)
{
    if (character.bytes[0] != '\'')
        return false;
    copy_text (to, PIECE_SIZE, "'\\''");
    return true;
}

static bool s_escape_as_hex (character_t character, char *to)
{
    for (size_t i = 0; i < character.size; i++)
        to += snprintf (to, sizeof "00", "%02x", (uint8_t) character.bytes[i]);
    return true;
}

/* --- forms --------------------------------------------------------------------------------------- */

static bool s_is_plain_word (const char *text)
{
    return *text &&
           !text[strspn (text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._/:")];
}

/* True if the text means the same between single quotes in each mode of a server, and on a terminal. */
static bool s_is_plain_string (const char *text)
{
    for (size_t size = strlen (text); size > 0;) {
        character_t character = s_character (text, size);
        if (!character.is_printable || *text == '\\')
            return false;
        text += character.size;
        size -= character.size;
    }
    return true;
}

static form_t s_form (quote_target_t target, const char *text)
{
    static const form_t plain_string = {"'", "'", "'", NULL};
    switch (target) {
    case QUOTE_TERMINAL:
        return (form_t){"", "", "", s_escape_as_in_c};
    case QUOTE_JSON:
        return (form_t){"", "", "", s_escape_for_json};
    case QUOTE_SHELL:
        return s_is_plain_word (text) ? (form_t){"", "", "", NULL}
                                      : (form_t){"'", "'", "", s_escape_for_shell};
    case QUOTE_PG_NAME:
        return (form_t){"\"", "\"", "\"", NULL};
    case QUOTE_PG_STRING:
        return s_is_plain_string (text) ? plain_string : (form_t){"E'", "'", "'\\", s_escape_for_postgresql};
    case QUOTE_MY_NAME:
        return (form_t){"`", "`", "`", NULL};
    case QUOTE_MY_STRING:
        return s_is_plain_string (text) ? plain_string : (form_t){"_utf8mb4 X'", "'", "", s_escape_as_hex};
    }
    NEVER();
}

/* Writes one character in this form, and returns the size of the result. */
static size_t s_write_piece (const form_t *form, character_t character, char piece[PIECE_SIZE])
{
    if (form->escape && form->escape (character, piece))
        return strlen (piece);

    memcpy (piece, character.bytes, character.size);
    if (!strchr (form->doubled, piece[0]))
        return character.size;
    piece[1] = piece[0];
    return 2;
}

char *quote_write (quote_target_t target, const char *text, char *out, size_t size)
{
    ASSERT (size >= QUOTED_SIZE (0));
    form_t form = s_form (target, text);
    size_t used = strlen (form.opening), room = size - strlen (form.closing) - 1;
    memcpy (out, form.opening, used);

    for (size_t left = strlen (text); left > 0;) {
        char piece[PIECE_SIZE];
        character_t character = s_character (text, left);
        size_t piece_size = s_write_piece (&form, character, piece);
        if (piece_size > room - used)
            break;

        memcpy (out + used, piece, piece_size);
        used += piece_size;
        text += character.size;
        left -= character.size;
    }

    copy_text (out + used, size - used, form.closing);
    return out;
}

char *quote_new (quote_target_t target, const char *text)
{
    size_t size = QUOTED_SIZE (strlen (text) * (target == QUOTE_JSON ? 2 : 1));
    return quote_write (target, text, mem_alloc (size), size);
}
