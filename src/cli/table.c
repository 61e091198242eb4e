/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/table.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/utf8.h"
#include "cli/output.h"
#include "cli/terminal.h"

enum { WRAPPED_MIN = 20 }; /* a narrower column of wrapped text is hard to read */

struct tool_table {
    size_t n_columns, n_cells, max_cells;
    char **cells;     /* NULL: SQL's NULL */
    bool *is_boolean; /* by column */
};

tool_table_t *tool_table_new (int n_columns)
{
    ASSERT (n_columns > 0);
    tool_table_t *self = mem_calloc (1, sizeof *self);
    self->n_columns = (size_t) n_columns;
    self->is_boolean = mem_calloc (self->n_columns, sizeof *self->is_boolean);
    return self;
}

void tool_table_destroy (tool_table_t **self_p)
{
    tool_table_t *self = *self_p;
    if (!self)
        return;

    for (size_t i = 0; i < self->n_cells; i++)
        free (self->cells[i]);
    free (self->cells);
    free (self->is_boolean);
    free (self);
    *self_p = NULL;
}

void tool_table_add (tool_table_t *self, const char *text)
{
    if (self->n_cells == self->max_cells) {
        self->max_cells = self->max_cells ? self->max_cells * 2 : 64;
        self->cells = mem_realloc (self->cells, self->max_cells * sizeof *self->cells);
    }
    self->cells[self->n_cells++] = text ? mem_strdup (text) : NULL;
}

void tool_table_addf (tool_table_t *self, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start (args, format);
    vsnprintf (text, sizeof text, format, args);
    va_end (args);
    tool_table_add (self, text);
}

void tool_table_set_boolean (tool_table_t *self, int column)
{
    self->is_boolean[column] = true;
}

/* --- aligned ------------------------------------------------------------------- */

static size_t s_max (size_t a, size_t b)
{
    return a > b ? a : b;
}

/* Prints so many bytes of text, or only measures them if out is NULL.  Returns their width on a terminal. */
static size_t s_put (const char *text, size_t size, FILE *out)
{
    size_t width = 0;
    for (size_t at = 0, n; at < size; at += n) {
        uint32_t code;
        char character[sizeof code + 1] = "", shown[QUOTED_SIZE (sizeof code)];
        n = s_max (1, utf8_read (text + at, size - at, &code));
        quote_write (QUOTE_TERMINAL, memcpy (character, text + at, n), shown, sizeof shown);

        if (strlen (shown) == n && n > 1) /* Outside a locale with UTF-8, the width is not known. */
            width += (size_t) abs (wcwidth ((wchar_t) code));
        else
            width += strlen (shown);
        if (out)
            fputs (shown, out);
    }
    return width;
}

static void s_pad (size_t width, char with, FILE *out)
{
    while (width-- > 0)
        putc (with, out);
}

/* True if every value of the column is a number: it is aligned to the right then. */
static bool s_is_numeric (const tool_table_t *self, size_t column)
{
    bool any = false;
    for (size_t i = self->n_columns + column; i < self->n_cells; i += self->n_columns) {
        const char *text = self->cells[i];
        if (!text)
            continue;
        if (!*text || strspn (text, "+-.0123456789eE") != strlen (text) || !strpbrk (text, "0123456789"))
            return false;
        any = true;
    }
    return any;
}

typedef struct s_column {
    size_t width;
    size_t least; /* the width to which it can be wrapped */
    bool right;
    const char *rest; /* the part of the present cell that is not printed yet */
} s_column_t;

static size_t s_longest_word (const char *text)
{
    size_t longest = 0;
    while (*text) {
        size_t size = strcspn (text, " ");
        longest = s_max (longest, s_put (text, size, NULL));
        text += size;
        if (*text == ' ')
            text++;
    }
    return longest;
}

/* Returns how many bytes of the text fit into the width.  A word is never cut, because the user may have to
 * copy it. */
static size_t s_fitting (const char *text, size_t width)
{
    size_t size = strcspn (text, " "), used = s_put (text, size, NULL);
    while (text[size]) {
        size_t more = 1 + strcspn (text + size + 1, " ");
        used += s_put (text + size, more, NULL);
        if (used > width)
            break;
        size += more;
    }
    return size;
}

/* Narrows the widest columns until the table fits into a terminal of the width `room`.  Returns false if it
 * cannot fit. */
static bool s_fit (s_column_t *columns, size_t n, size_t room)
{
    size_t total = 0;
    for (size_t i = 0; i < n; i++) {
        if (columns[i].width > room && columns[i].least <= room)
            columns[i].width = room;
        total += columns[i].width + strlen (" | ");
    }
    total--; /* the last column has no bar */

    for (; total > room; total--) {
        s_column_t *widest = NULL;
        for (size_t i = 0; i < n; i++)
            if (columns[i].width > s_max (columns[i].least, WRAPPED_MIN) &&
                (!widest || columns[i].width > widest->width))
                widest = &columns[i];
        if (!widest)
            return false;
        widest->width--;
    }
    return true;
}

/* Prints the next line of the row that the columns have.  Returns true if a cell has more lines. */
static bool s_print_line (s_column_t *columns, size_t n, bool is_header, FILE *out)
{
    bool has_more = false;
    for (s_column_t *column = columns; column < columns + n; column++) {
        bool right = column->right && !is_header, last = column == columns + n - 1;
        size_t size = s_fitting (column->rest, column->width);
        size_t pad = column->width - s_put (column->rest, size, NULL);

        s_pad (1 + (right ? pad : 0), ' ', out);
        fputs (is_header ? tool_colour (out, TOOL_BOLD) : "", out);
        s_put (column->rest, size, out);
        fputs (is_header ? tool_colour (out, TOOL_PLAIN) : "", out);
        s_pad (right || last ? 0 : pad, ' ', out);
        fputs (last ? "\n" : " |", out);

        column->rest += size;
        if (*column->rest == ' ')
            column->rest++;
        if (*column->rest != '\0')
            has_more = true;
    }
    return has_more;
}

static void s_print_rule (const s_column_t *columns, size_t n, FILE *out)
{
    for (size_t i = 0; i < n; i++) {
        s_pad (columns[i].width + 2, '-', out);
        putc (i + 1 < n ? '+' : '\n', out);
    }
}

static const char *s_cell (const tool_table_t *self, size_t index, const char *null)
{
    return self->cells[index] ? self->cells[index] : null;
}

/* Prints each value on a line of its own, behind its heading, and an empty line after each row. */
static void s_print_records (const tool_table_t *self, const char *null, FILE *out)
{
    size_t n = self->n_columns, width = 0;
    for (size_t i = 0; i < n; i++)
        width = s_max (width, s_put (s_cell (self, i, null), strlen (s_cell (self, i, null)), NULL));
    for (size_t i = n; i < self->n_cells; i++) {
        const char *heading = s_cell (self, i % n, null), *text = s_cell (self, i, null);
        fputs (tool_colour (out, TOOL_BOLD), out);
        s_pad (width - s_put (heading, strlen (heading), out), ' ', out);
        fprintf (out, "%s | ", tool_colour (out, TOOL_PLAIN));
        s_put (text, strlen (text), out);
        fputs (i % n == n - 1 ? "\n\n" : "\n", out);
    }
}

static void s_print_aligned (const tool_table_t *self, const char *null, FILE *out)
{
    size_t n = self->n_columns, room = tool_width (out);
    s_column_t *columns = mem_calloc (n, sizeof *columns);
    for (size_t i = 0; i < self->n_cells; i++) {
        const char *text = s_cell (self, i, null);
        columns[i % n].width = s_max (columns[i % n].width, s_put (text, strlen (text), NULL));
        columns[i % n].least = s_max (columns[i % n].least, room ? s_longest_word (text) : 0);
    }

    for (size_t i = 0; i < n; i++)
        columns[i].right = s_is_numeric (self, i);
    bool fits = !room || s_fit (columns, n, room);
    if (!fits)
        s_print_records (self, null, out);

    for (size_t row = 0; fits && row < self->n_cells / n; row++) {
        for (size_t i = 0; i < n; i++)
            columns[i].rest = s_cell (self, row * n + i, null);
        while (s_print_line (columns, n, row == 0, out)) {}
        if (row == 0)
            s_print_rule (columns, n, out);
    }
    free (columns);
}

/* --- for programs ------------------------------------------------------------------ */

static void s_print_csv_cell (const char *text, FILE *out)
{
    if (!text)
        return;
    if (*text && !strpbrk (text, ",\"\r\n")) {
        fputs (text, out);
        return;
    }

    putc ('"', out);
    for (; *text; text++) {
        if (*text == '"')
            putc ('"', out);
        putc (*text, out);
    }
    putc ('"', out);
}

static void s_print_tuple_cell (const char *text, FILE *out)
{
    static const char from[] = "\t\n\r\\", to[] = "tnr\\";
    if (!text || !strpbrk (text, from)) {
        fputs (text ? text : "\\N", out);
        return;
    }

    for (; *text; text++) {
        const char *found = strchr (from, *text);
        if (found)
            putc ('\\', out);
        putc (found ? to[found - from] : *text, out);
    }
}

static void s_print_plain (const tool_table_t *self, tool_format_t format, FILE *out)
{
    size_t n = self->n_columns;
    for (size_t i = format == TOOL_CSV ? 0 : n; i < self->n_cells; i++) {
        if (format == TOOL_CSV)
            s_print_csv_cell (self->cells[i], out);
        else
            s_print_tuple_cell (self->cells[i], out);

        if (i % n == n - 1)
            putc ('\n', out);
        else
            putc (format == TOOL_CSV ? ',' : '\t', out);
    }
}

/* The formats for programs leave most control characters as they are, which a terminal must not get. */
static void s_print_plain_at_terminal (const tool_table_t *self, tool_format_t format, FILE *out)
{
    char *text;
    size_t size;
    FILE *memory = open_memstream (&text, &size);
    ASSERT (memory != NULL);
    s_print_plain (self, format, memory);
    fclose (memory);
    tool_print_data (out, text, size);
    free (text);
}

/* Returns a key for each column.  Columns with the same name get a number, so that no value is lost. */
static json_t *s_json_keys (const tool_table_t *self)
{
    json_t *keys = json_array(), *taken = json_object();
    for (size_t i = 0; i < self->n_columns; i++) {
        json_t *name = json_string (self->cells[i]);
        const char *text = name ? json_string_value (name) : "column"; /* the name is not UTF-8 */
        json_t *key = json_string (text);
        for (int number = 2; json_object_get (taken, json_string_value (key)); number++) {
            json_decref (key);
            key = json_sprintf ("%s_%d", text, number);
        }
        json_object_set_new (taken, json_string_value (key), json_true());
        json_array_append_new (keys, key);
        json_decref (name);
    }
    json_decref (taken);
    return keys;
}

static json_t *s_json_value (const char *text, bool is_boolean)
{
    if (!text)
        return json_null();
    return is_boolean ? json_boolean (*text == 't' || *text == '1') : json_string (text);
}

static void s_print_json (const tool_table_t *self, FILE *out)
{
    size_t n = self->n_columns;
    json_t *keys = s_json_keys (self), *rows = json_array(), *row = NULL;
    for (size_t i = n; i < self->n_cells; i++) {
        const char *text = self->cells[i];
        if (i % n == 0)
            json_array_append_new (rows, row = json_object());
        json_t *value = s_json_value (text, self->is_boolean[i % n]);
        ASSERT (value != NULL);
        json_object_set_new (row, json_string_value (json_array_get (keys, i % n)), value);
    }

    tool_print_json (out, rows, JSON_COMPACT);
    putc ('\n', out);
    json_decref (rows);
    json_decref (keys);
}

void tool_table_print (const tool_table_t *self, tool_format_t format, const char *null, FILE *out)
{
    ASSERT (self->n_cells % self->n_columns == 0);
    if (format == TOOL_ALIGNED)
        s_print_aligned (self, null, out);
    else if (format == TOOL_JSON)
        s_print_json (self, out);
    else if (tool_is_terminal (out))
        s_print_plain_at_terminal (self, format, out);
    else
        s_print_plain (self, format, out);
}
