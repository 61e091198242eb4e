/* SPDX-License-Identifier: Apache-2.0 */
#include "txsql/sql_split.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

struct sql_split {
    char *text; /* the input that has not been returned yet; each line ends with '\n' */
    size_t size, capacity;
    size_t searched; /* the search for the end of the first statement continues at this offset */
    bool finished;
};

sql_split_t *sql_split_new (void)
{
    sql_split_t *self = mem_calloc (1, sizeof *self);
    self->text = mem_strdup ("");
    self->capacity = 1;
    return self;
}

void sql_split_destroy (sql_split_t **self_p)
{
    if (!*self_p)
        return;
    free ((*self_p)->text);
    free (*self_p);
    *self_p = NULL;
}

void sql_split_feed (sql_split_t *self, const char *line)
{
    size_t length = strlen (line);
    if (self->size + length + 2 > self->capacity) {
        self->capacity = (self->size + length + 2) * 2;
        self->text = mem_realloc (self->text, self->capacity);
    }
    memcpy (self->text + self->size, line, length);
    memcpy (self->text + self->size + length, "\n", 2);
    self->size += length + 1;
}

void sql_split_finish (sql_split_t *self)
{
    self->finished = true;
}

/* --- scanning ------------------------------------------------------------------------ */

/* Each s_skip_ function takes the text behind the opening of a quote or a comment.  It returns the text
 * behind the end, or NULL if the end has not been fed yet. */

static const char *s_skip_quoted (const char *text, char quote)
{
    const char *end = strchr (text, quote);
    return end ? end + 1 : NULL;
}

static const char *s_skip_comment (const char *text)
{
    int depth = 1;
    while (*text) {
        if (text[0] == '/' && text[1] == '*') {
            depth++;
            text += 2;
        } else if (text[0] == '*' && text[1] == '/') {
            text += 2;
            if (--depth == 0)
                return text;
        } else {
            text++;
        }
    }
    return NULL;
}

static bool s_is_word (char c)
{
    return isalnum ((unsigned char) c) || c == '_' || (unsigned char) c >= 128;
}

/* The text begins with '$'.  If that opens a dollar quote, the whole quote is skipped, and otherwise only the
 * '$'. */
static const char *s_skip_dollar (const char *text)
{
    size_t tag = 1;
    while (s_is_word (text[tag]))
        tag++;
    if (text[tag] != '$' || isdigit ((unsigned char) text[1]))
        return text + 1;

    tag++;
    for (const char *end = text + tag; (end = strchr (end, '$')) != NULL; end++)
        if (strncmp (end, text, tag) == 0)
            return end + tag;
    return NULL;
}

/* Returns the semicolon that ends the statement at `start`, or NULL if it has not been fed yet.  The search
 * does not begin again with each line, because a statement can have many thousands of lines. */
static const char *s_find_end (sql_split_t *self, size_t start)
{
    const char *text = self->text + (self->searched > start ? self->searched : start);
    char before = ' ';
    while (text && *text && *text != ';') {
        char c = *text;
        self->searched = (size_t) (text - self->text);
        if (c == '\'' || c == '"' || c == '`')
            text = s_skip_quoted (text + 1, c);
        else if (c == '-' && text[1] == '-')
            text = s_skip_quoted (text + 2, '\n');
        else if (c == '/' && text[1] == '*')
            text = s_skip_comment (text + 2);
        else if (c == '$' && !s_is_word (before))
            text = s_skip_dollar (text);
        else
            text++;
        before = c;
    }
    return text && *text == ';' ? text : NULL;
}

/* --- taking -------------------------------------------------------------------------- */

static size_t s_blank (const char *text)
{
    return strspn (text, " \t\r\n");
}

/* Returns the offset of the next command or statement, behind blanks, stray semicolons and comments. */
static size_t s_start (const char *text)
{
    const char *at = text;
    for (;;) {
        at += s_blank (at);
        const char *behind = at;
        if (*at == ';')
            behind = at + 1;
        else if (at[0] == '-' && at[1] == '-')
            behind = s_skip_quoted (at + 2, '\n');
        else if (at[0] == '/' && at[1] == '*')
            behind = s_skip_comment (at + 2);
        if (!behind || behind == at)
            return (size_t) (at - text);
        at = behind;
    }
}

/* Copies what lies between start and end, without blanks at its end, and drops everything up to `next`. */
static char *s_take (sql_split_t *self, size_t start, size_t end, size_t next)
{
    while (end > start && isspace ((unsigned char) self->text[end - 1]))
        end--;
    char *taken = mem_alloc (end - start + 1);
    copy_text (taken, end - start + 1, self->text + start);
    memmove (self->text, self->text + next, self->size - next + 1);
    self->size -= next;
    self->searched = 0;
    return taken;
}

char *sql_split_next (sql_split_t *self)
{
    size_t start = s_start (self->text);
    const char *text = self->text + start;
    if (!*text)
        return NULL;
    if (*text == '\\') {
        size_t end = start + strcspn (text, "\n");
        return s_take (self, start, end, end);
    }

    const char *semicolon = s_find_end (self, start);
    if (semicolon) {
        size_t end = (size_t) (semicolon - self->text);
        return s_take (self, start, end, end + 1);
    }
    return self->finished ? s_take (self, start, self->size, self->size) : NULL;
}

bool sql_split_is_open (const sql_split_t *self)
{
    return self->text[s_start (self->text)] != '\0';
}

void sql_split_reset (sql_split_t *self)
{
    self->size = self->searched = 0;
    self->text[0] = '\0';
}
