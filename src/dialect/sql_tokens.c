/* SPDX-License-Identifier: Apache-2.0 */
#include "dialect/sql_tokens.h"

#include <string.h>

/* --- pieces of text ------------------------------------------------------------------------------- */

static bool s_begins (const char *at, const char *end, const char *text)
{
    size_t size = strlen (text);
    return (size_t) (end - at) >= size && memcmp (at, text, size) == 0;
}

bool sql_at_executable (const char *at, const char *end)
{
    return s_begins (at, end, "/*!") || s_begins (at, end, "/*M!");
}

/* Each s_skip function returns the end of what begins at `at`.  Those for quotes and comments begin inside.
 */

static const char *s_skip_comments (sql_lexer_t *self, const char *at, const char *end)
{
    while (at < end && self->comments > 0) {
        bool opens = !self->is_mysql && s_begins (at, end, "/*"), closes = s_begins (at, end, "*/");
        self->comments = self->comments + opens - closes;
        at += opens || closes ? 2 : 1;
    }
    return at;
}

static const char *s_skip_quoted (sql_lexer_t *self, const char *at, const char *end)
{
    char quote = self->quote, escape = self->escapes ? '\\' : quote;
    while (at < end) {
        char c = *at++;
        if (c != quote && c != escape)
            continue;
        if (c == quote && (at == end || *at != quote)) {
            self->quote = '\0';
            break;
        }
        if (at < end)
            at++;
    }
    return at;
}

/* A tag has no dollar sign inside.  So each comparison stops at the next one, and the time is linear. */
static const char *s_skip_dollar_quoted (sql_lexer_t *self, const char *at, const char *end)
{
    for (; (at = memchr (at, '$', (size_t) (end - at))) != NULL; at++) {
        if ((size_t) (end - at) >= self->tag_size && strncmp (at, self->tag, self->tag_size) == 0) {
            self->quote = '\0';
            return at + self->tag_size;
        }
    }
    return end;
}

static const char *s_skip_word (const char *at, const char *end, bool with_dollars)
{
    while (at < end && (sql_is_letter (*at) || sql_is_digit (*at) || (with_dollars && *at == '$')))
        at++;
    return at;
}

/* In PostgreSQL, letters after a number belong to it, and so cannot begin E'...'.  So does the sign of an
 * exponent, which cannot begin a comment. */
static const char *s_skip_number (const char *at, const char *end)
{
    while (at < end && (sql_is_digit (*at) || *at == '.'))
        at++;
    if (s_begins (at, end, "e-") || s_begins (at, end, "E-"))
        return at + 2;
    return at < end && sql_is_letter (*at) ? s_skip_word (at, end, true) : at;
}

/* In MariaDB and MySQL, two dashes begin a comment only before a space or a control character. */
static bool s_at_line_comment (const sql_lexer_t *self, const char *at, const char *end)
{
    if (s_begins (at, end, "--"))
        return !self->is_mysql || at + 2 == end || (at[2] > '\0' && at[2] <= ' ');
    return self->is_mysql && *at == '#';
}

static const char *s_skip_line (const sql_lexer_t *self, const char *at, const char *end)
{
    while (at < end && *at != '\n' && (*at != '\r' || self->is_mysql))
        at++;
    return at;
}

const char *sql_skip_plain (const char *at, const char *end, char stop)
{
    static const bool is_special[256] = {['\''] = true, ['"'] = true, ['`'] = true, ['\\'] = true,
                                         ['#'] = true,  ['-'] = true, ['/'] = true, ['*'] = true};
    while (at < end && !is_special[(unsigned char) *at] && *at != stop)
        at++;
    return at;
}

/* Goes on in the open quote or comment.  Returns `type` if that ends. */
static int s_continue (sql_lexer_t *self, const char **at, const char *end, int type)
{
    if (self->comments > 0)
        *at = s_skip_comments (self, *at, end);
    else
        *at = self->quote == '$' ? s_skip_dollar_quoted (self, *at, end) : s_skip_quoted (self, *at, end);
    return self->quote || self->comments > 0 ? TOKEN_UNFINISHED : type;
}

/* Reads a quote whose opening has `size` bytes. */
static int s_quote (sql_lexer_t *self, const char **at, const char *end, size_t size, bool escapes, int type)
{
    *at += size;
    self->quote = (*at)[-1];
    self->escapes = escapes;
    return s_continue (self, at, end, type);
}

static int s_lex_postgresql (sql_lexer_t *self, const char **at, const char *end)
{
    const char *start = *at;
    char c = *start, lower = c | 0x20;
    if (sql_is_letter (c)) {
        if (s_begins (start + 1, end, "'") && (lower == 'e' || lower == 'b' || lower == 'x'))
            return s_quote (self, at, end, 2, lower == 'e', lower == 'e' ? TOKEN_ESCAPED : TOKEN_CONSTANT);
        if (lower == 'u' && s_begins (start + 1, end, "&'"))
            return s_quote (self, at, end, 3, false, TOKEN_CONSTANT);
        *at = s_skip_word (start, end, true);
        return TOKEN_WORD;
    }
    if (sql_is_digit (c)) {
        *at = s_skip_number (start, end);
        return TOKEN_CONSTANT;
    }

    const char *name_end = c == '$' ? s_skip_word (start + 1, end, false) : start + 1;
    if (name_end > start + 1 && sql_is_digit (start[1])) {
        *at = s_skip_number (start + 1, end);
        return TOKEN_PARAM;
    }
    if (c == '$' && s_begins (name_end, end, "$")) {
        self->tag = start;
        self->tag_size = (size_t) (name_end + 1 - start);
        return s_quote (self, at, end, self->tag_size, false, TOKEN_CONSTANT);
    }
    return *(*at)++;
}

int sql_lex (sql_lexer_t *self, const char **at, const char *end)
{
    if (self->quote || self->comments > 0)
        return s_continue (self, at, end, self->quote ? TOKEN_STRING : TOKEN_COMMENT);

    char c = **at;
    if (sql_is_blank (c)) {
        while (*at < end && sql_is_blank (**at))
            ++*at;
        return TOKEN_SPACE;
    }
    if (c == '\'')
        return s_quote (self, at, end, 1, self->single_escapes, TOKEN_STRING);
    if (c == '"' || (c == '`' && (self->is_mysql || self->has_backticks)))
        return s_quote (self, at, end, 1, c == '"' && self->double_escapes, TOKEN_NAME);
    if (s_at_line_comment (self, *at, end)) {
        *at = s_skip_line (self, *at, end);
        return TOKEN_LINE_COMMENT;
    }
    if (s_begins (*at, end, "/*")) {
        *at += 2;
        self->comments = 1;
        return s_continue (self, at, end, TOKEN_COMMENT);
    }

    if (!self->is_mysql)
        return s_lex_postgresql (self, at, end);
    if (!sql_is_letter (c) && !sql_is_digit (c) && c != '$')
        return *(*at)++;
    *at = s_skip_word (*at, end, true);
    return sql_is_digit (c) ? TOKEN_CONSTANT : TOKEN_WORD;
}

/* --- the tokens of a statement ---------------------------------------------------------------------- */

sql_token_t sql_next (sql_token_t previous)
{
    /* In PostgreSQL, E'...' can continue with a string on the next line. */
    bool has_backslashes = previous.is_mysql && !previous.has_plain_backslashes;
    sql_lexer_t lexer = {.is_mysql = previous.is_mysql,
                         .single_escapes =
                             has_backslashes || previous.has_old_strings || previous.type == TOKEN_ESCAPED,
                         .double_escapes = has_backslashes};

    sql_token_t token = previous;
    const char *at = previous.text + previous.size;
    if (!token.end)
        token.end = at + strlen (at);
    do {
        token.text = at;
        token.type = at < token.end ? sql_lex (&lexer, &at, token.end) : TOKEN_END;
    } while (token.type >= TOKEN_SPACE);

    if (token.type == TOKEN_STRING && previous.type == TOKEN_ESCAPED)
        token.type = TOKEN_ESCAPED;
    if (token.type == TOKEN_UNFINISHED)
        token.text = at;
    token.size = (size_t) (at - token.text);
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
