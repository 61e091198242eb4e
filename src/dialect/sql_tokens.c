/* SPDX-License-Identifier: Apache-2.0 */
#include "dialect/sql_tokens.h"

#include <string.h>

static bool s_is_digit (char c)
{
    return c >= '0' && c <= '9';
}

static bool s_is_letter (char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char) c >= 0x80;
}

/* Each s_skip function returns the end of the construct that begins at `at`, or NULL if it has no end. */

static const char *s_skip_comment (const char *at, bool nests)
{
    size_t depth = 0;
    while (*at) {
        if (at[0] == '/' && at[1] == '*' && (nests || depth == 0)) {
            depth++;
            at += 2;
        } else if (at[0] == '*' && at[1] == '/') {
            at += 2;
            if (--depth == 0)
                return at;
        } else
            at++;
    }
    return NULL;
}

/* In MySQL, two dashes begin a comment only before a space or a control character. */
static bool s_at_line_comment (const char *at, bool is_mysql)
{
    if (at[0] == '-' && at[1] == '-')
        return !is_mysql || (unsigned char) at[2] <= ' ';
    return is_mysql && at[0] == '#';
}

/* Comments count as space. */
static const char *s_skip_space (const char *at, bool is_mysql)
{
    while (at) {
        if (*at == ' ' || (*at >= '\t' && *at <= '\r'))
            at++;
        else if (s_at_line_comment (at, is_mysql))
            at += strcspn (at, "\n\r");
        else if (at[0] == '/' && at[1] == '*')
            at = s_skip_comment (at, !is_mysql);
        else
            break;
    }
    return at;
}

static const char *s_skip_quoted (const char *at, bool backslash_escapes)
{
    char quote = *at++;
    for (; *at; at++) {
        if (at[0] == quote && at[1] != quote)
            return at + 1;
        if (at[0] == quote || (backslash_escapes && at[0] == '\\' && at[1]))
            at++;
    }
    return NULL;
}

static const char *s_skip_word (const char *at, bool with_dollars)
{
    while (s_is_letter (*at) || s_is_digit (*at) || (with_dollars && *at == '$'))
        at++;
    return at;
}

/* A tag has no dollar sign inside.  So each comparison stops at the next one, and the time is linear. */
static const char *s_skip_dollar_quoted (const char *at)
{
    size_t tag = (size_t) (s_skip_word (at + 1, false) + 1 - at);
    for (const char *end = at + tag; (end = strchr (end, '$')) != NULL; end++)
        if (strncmp (end, at, tag) == 0)
            return end + tag;
    return NULL;
}

static sql_token_t s_token (int type, const char *text, const char *end)
{
    return end ? (sql_token_t){.type = type, .text = text, .size = (size_t) (end - text)}
               : (sql_token_t){.type = TOKEN_UNFINISHED, .text = ""};
}

static sql_token_t s_read (sql_token_t previous)
{
    const char *at = s_skip_space (previous.text + previous.size, previous.is_mysql);
    if (at == NULL || *at == '\0')
        return s_token (TOKEN_END, at, at);
    if (previous.is_mysql && strchr ("`'\"", *at))
        return s_token (*at == '\'' ? TOKEN_STRING : TOKEN_NAME, at,
                        s_skip_quoted (at, *at != '`' && !previous.has_plain_backslashes));
    if (*at == '"')
        return s_token (TOKEN_NAME, at, s_skip_quoted (at, false));
    if (*at == '\'' && previous.type == TOKEN_ESCAPED) /* a string can continue on the next line */
        return s_token (TOKEN_ESCAPED, at, s_skip_quoted (at, true));
    if (*at == '\'')
        return s_token (TOKEN_STRING, at, s_skip_quoted (at, previous.has_old_strings));
    if ((*at == 'E' || *at == 'e') && at[1] == '\'')
        return s_token (TOKEN_ESCAPED, at, s_skip_quoted (at + 1, true));
    if (s_is_letter (*at))
        return s_token (TOKEN_WORD, at, s_skip_word (at, true));
    if (s_is_digit (*at))
        return s_token (TOKEN_CONSTANT, at, s_skip_word (at, false));
    if (*at == '$' && s_is_digit (at[1]))
        return s_token (TOKEN_PARAM, at, s_skip_word (at + 1, false));
    if (*at == '$' && !previous.is_mysql && *s_skip_word (at + 1, false) == '$')
        return s_token (TOKEN_CONSTANT, at, s_skip_dollar_quoted (at));
    return s_token (*at, at, at + 1);
}

sql_token_t sql_next (sql_token_t previous)
{
    sql_token_t token = s_read (previous);
    token.is_mysql = previous.is_mysql;
    token.has_plain_backslashes = previous.has_plain_backslashes;
    token.has_old_strings = previous.has_old_strings;
    return token;
}

sql_token_t sql_first (const char *sql, bool is_mysql)
{
    sql_token_t token = sql_next ((sql_token_t){.text = sql, .is_mysql = is_mysql});
    while (token.type == ';')
        token = sql_next (token);
    return token;
}

/* strncasecmp follows the program's locale, in which I need not be the capital of i. */
static char s_capital (char c)
{
    return c >= 'a' && c <= 'z' ? (char) (c - 'a' + 'A') : c;
}

static bool s_is_same_word (const char *one, const char *other, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (s_capital (one[i]) != s_capital (other[i]))
            return false;
    return true;
}

bool sql_is (sql_token_t token, const char *words)
{
    while (token.type == TOKEN_WORD && *words) {
        size_t size = strcspn (words, " ");
        if (size == token.size && s_is_same_word (token.text, words, size))
            return true;
        words += size;
        if (*words == ' ')
            words++;
    }
    return false;
}

sql_token_t sql_unquoted (sql_token_t token)
{
    if (token.type != TOKEN_NAME && token.type != TOKEN_STRING)
        return token;
    return (sql_token_t){.type = TOKEN_WORD, .text = token.text + 1, .size = token.size - 2};
}
