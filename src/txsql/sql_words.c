/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_words.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/mem.h"

bool sql_take (sql_token_t *token, const char *words)
{
    bool is_taken = sql_is (*token, words);
    if (is_taken)
        *token = sql_next (*token);
    return is_taken;
}

/* Returns the last part of the qualified name that begins here. */
static sql_token_t s_last_part (sql_token_t token)
{
    while (sql_next (token).type == '.')
        token = sql_next (sql_next (token));
    return token;
}

bool sql_has_form (sql_token_t token, const char *form)
{
    char copy[SQL_NAME_SIZE], *rest = copy;
    copy_text (copy, sizeof copy, form);
    for (char *words; (words = strsep (&rest, " ")) != NULL;) {
        bool is_optional = strchr (words, '?') != NULL;
        for (char *at = words; (at = strpbrk (at, "|?")) != NULL;)
            *at = ' ';

        if (*words == '*' && (token.type == TOKEN_WORD || token.type == TOKEN_NAME))
            token = sql_next (s_last_part (token));
        else if (!sql_take (&token, words) && !is_optional)
            return false;
    }
    return token.type == TOKEN_END;
}

void sql_copy_exact (sql_token_t token, char name[SQL_NAME_SIZE])
{
    sql_token_t word = sql_unquoted (token);
    size_t size = 0;
    for (size_t i = 0; i < word.size && size < SQL_NAME_SIZE - 1; i++) {
        name[size++] = word.text[i];
        if (word.text != token.text && word.text[i] == *token.text) /* a doubled quote */
            i++;
    }
    name[size] = '\0';
}

void sql_copy_name (sql_token_t token, char name[SQL_NAME_SIZE])
{
    sql_copy_exact (token, name);
    for (char *at = name; *at; at++)
        if (*at >= 'A' && *at <= 'Z')
            *at |= 0x20;
}

bool sql_is_utf8 (const char *name)
{
    return sql_is ((sql_token_t){.type = TOKEN_WORD, .text = name, .size = strlen (name)},
                   "utf8 utf-8 utf_8 unicode utf8mb3 utf8mb4");
}

/* The functions of PostgreSQL itself need no attention. */
static bool s_is_routine (sql_token_t name)
{
    return (name.type == TOKEN_WORD || name.type == TOKEN_NAME) && strncasecmp (name.text, "pg_", 3) != 0 &&
           !sql_is (name, "select set_config") && sql_next (name).type == '(';
}

bool sql_is_call (sql_token_t first)
{
    if (!sql_is (first, "select"))
        return sql_is (first, "call do");

    bool has_routine = false;
    long depth = 0;
    for (sql_token_t token = first; token.type != TOKEN_END; token = sql_next (token)) {
        depth += (token.type == '(') - (token.type == ')');
        if (depth == 0 && sql_is (token, "from"))
            return s_is_routine (s_last_part (sql_next (token)));
        has_routine = has_routine || s_is_routine (token);
    }
    return has_routine;
}

bool sql_is_call_of_dump (sql_token_t first)
{
    return sql_is (first, "select") && sql_is (sql_next (first), "pg_catalog setval");
}

char *sql_format (const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *text;
    int size = vasprintf (&text, format, args);
    va_end (args);
    ASSERT (size >= 0);
    return text;
}

char *sql_body_of (sql_token_t token)
{
    while (token.type != TOKEN_END && token.type != TOKEN_STRING && *token.text != '$')
        token = sql_next (sql_is (token, "language") ? sql_next (token) : token);
    if (token.type != TOKEN_CONSTANT && token.type != TOKEN_STRING)
        return mem_strdup ("");

    size_t tag = token.type == TOKEN_STRING ? 1 : strcspn (token.text + 1, "$") + 2;
    char *body = sql_format ("%.*s", (int) (token.size - 2 * tag), token.text + tag), *to = body;
    for (const char *at = body; *at; at += 1 + (token.type == TOKEN_STRING && *at == '\''))
        *to++ = *at;
    *to = '\0';
    return body;
}

/* Reads the name, and returns the token after it. */
static sql_token_t s_read_name (sql_token_t token, char name[SQL_NAME_SIZE])
{
    char part[SQL_NAME_SIZE];
    sql_copy_name (token, name);
    while ((token = sql_next (token)).type == '.') {
        token = sql_next (token);
        sql_copy_name (token, part);
        char *longer = sql_format ("%s.%s", name, part);
        copy_text (name, SQL_NAME_SIZE, longer);
        free (longer);
    }
    return token;
}

/* Some settings have keywords in the place of their names. */
sql_set_t sql_read_set (sql_token_t first)
{
    static const struct {
        const char *keyword, *second, *name;
    } spellings[] = {{"time", "zone", "timezone"},
                     {"xml", "option", "xmloption"},
                     {"schema", "", "search_path"},
                     {"names", "", "client_encoding"},
                     {"authorization", "", "session_authorization"}};

    sql_set_t set = {0};
    sql_token_t token = sql_next (first);
    for (; sql_is (token, "session local") && sql_next (token).type != '.'; token = sql_next (token))
        set.is_local = set.is_local || sql_is (token, "local");

    token = s_read_name (token, set.name);
    for (size_t i = 0; i < sizeof spellings / sizeof *spellings; i++) {
        if (strcmp (set.name, spellings[i].keyword) == 0) {
            copy_text (set.name, sizeof set.name, spellings[i].name);
            sql_take (&token, spellings[i].second);
        }
    }

    if (token.type == '=' || sql_is (token, "to"))
        token = sql_next (token);
    sql_take (&token, "default");
    set.value = token;
    return set;
}
