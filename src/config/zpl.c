/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "config/zpl.h"

#include <ctype.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "os/input.h"

enum { PATH_SIZE_MAX = 255, DEPTH_MAX = 8, FILE_NAME_SHOWN = 80 };

int zpl_error (errinfo_t *error, int code, const char *file, unsigned line, const char *format, ...)
{
    char text[TEXT_MAX + 1], where[16] = "";
    va_list args;
    va_start (args, format);
    vsnprintf (text, sizeof text, format, args);
    va_end (args);

    if (line)
        snprintf (where, sizeof where, ":%u", line);
    size_t size = strlen (file);
    bool cut = size > FILE_NAME_SHOWN;
    return error_set (error, code, "%s%s%s: %s", cut ? "..." : "", cut ? file + size - FILE_NAME_SHOWN : file,
                      where, text);
}

/* --- the lines -------------------------------------------------------------- */

typedef struct s_reader {
    zpl_t *zpl;
    const char *file;
    errinfo_t *error;
    unsigned line;
    unsigned depth_max;        /* of the next line with a name */
    size_t parents[DEPTH_MAX]; /* the last item at each depth */
} s_reader_t;

static int s_wrong (const s_reader_t *self, const char *what)
{
    return zpl_error (self->error, TXC_ECONFIG, self->file, self->line, "%s", what);
}

static const char *s_skip_blanks (const char *text)
{
    return text + strspn (text, " \t");
}

/* True if the rest of a line has only blanks or a comment. */
static bool s_is_over (const char *text)
{
    text = s_skip_blanks (text);
    return *text == 0 || *text == '#';
}

/* True if a value without quotes has what other formats take for a comment.  A
 * list such as "a=1; b=2" has none. */
static bool s_has_foreign_comment (const char *value, size_t size)
{
    for (const char *at = value; at < value + size; at++) {
        bool follows_blank = at == value || isblank ((unsigned char) at[-1]);
        if (*at == ';' && (follows_blank || (isblank ((unsigned char) at[1]) && !s_is_over (at + 1) &&
                                             !memchr (at, '=', (size_t) (value + size - at)))))
            return true;
        if (follows_blank && at > value &&
            (!strncmp (at, "//", 2) || !strncmp (at, "/*", 2) || !strncmp (at, "-- ", 3)))
            return true;
    }
    return false;
}

/* Copies the value that follows '=' in a line, without its quotes or a comment. */
static int s_read_value (const s_reader_t *self, const char *value, char copy[ZPL_LINE_MAX + 1])
{
    if (s_is_over (value))
        return s_wrong (self, "there is no value after '='");
    if (*value == '"' || *value == '\'') {
        const char *end = strchr (value + 1, *value);
        if (!end)
            return s_wrong (self, "the closing quote is missing");
        if (!s_is_over (end + 1))
            return s_wrong (self, "there is text after the closing quote");
        snprintf (copy, ZPL_LINE_MAX + 1, "%.*s", (int) (end - value - 1), value + 1);
        return TXC_OK;
    }

    size_t size = strcspn (value, "#");
    if (value[size] == '#' && value[size - 1] != ' ' && value[size - 1] != '\t')
        return s_wrong (self,
                        "'#' begins a comment: put the value in quotes, or write a blank before the comment");
    if (strcspn (value, "\"'") < size)
        return s_wrong (self, "the value contains a quote: put the whole value in the other kind of quotes");
    if (s_has_foreign_comment (value, size))
        return s_wrong (self, "only '#' begins a comment: write that, or put the whole value in quotes");

    while (value[size - 1] == ' ' || value[size - 1] == '\t')
        size--;
    snprintf (copy, ZPL_LINE_MAX + 1, "%.*s", (int) size, value);
    return TXC_OK;
}

static int s_add_item (s_reader_t *self, unsigned depth, const char *name, size_t name_size, char *value)
{
    char path[PATH_SIZE_MAX + 1];
    zpl_item_t *parent = depth > 0 ? &self->zpl->items[self->parents[depth - 1]] : NULL;
    int size = snprintf (path, sizeof path, "%s%s%.*s", parent ? parent->path : "", parent ? "/" : "",
                         (int) name_size, name);
    if (parent)
        parent->children++;

    self->parents[depth] = self->zpl->n_items;
    self->depth_max = depth + 1;
    zpl_append (self->zpl, &(zpl_item_t){path, value, self->line, 0, value});
    return size > PATH_SIZE_MAX
               ? s_wrong (self, "with those of its sections, the name is longer than 255 bytes")
               : TXC_OK;
}

static int s_read_line (s_reader_t *self, const char *text)
{
    if (strlen (text) > ZPL_LINE_MAX)
        return s_wrong (self, "the line is longer than 1000 bytes");
    for (const char *p = text; *p; p++)
        if ((unsigned char) *p < ' ' && *p != '\t')
            return s_wrong (self, "the line contains a control character");
    if (*s_skip_blanks (text) == 0)
        return TXC_OK;

    size_t blanks = strspn (text, " ");
    if (text[blanks] == '\t')
        return s_wrong (self, "indent with blanks, not with tabs");
    if (blanks % ZPL_INDENT)
        return s_wrong (self, "indent by 4 blanks for each level");
    if (text[blanks] == '#')
        return TXC_OK;

    unsigned depth = (unsigned) blanks / ZPL_INDENT;
    if (depth > self->depth_max || depth >= DEPTH_MAX)
        return s_wrong (self, "the line is indented too far");

    const char *name = text + blanks;
    size_t size = strspn (name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
    if (size == 0)
        return s_wrong (self,
                        "a line must be 'section' or 'key = value'; a name has letters, digits, '_' and '-'");

    const char *rest = s_skip_blanks (name + size);
    if (!s_is_over (rest) && *rest != '=')
        return s_wrong (self,
                        "a line must be 'section' or 'key = value'; a name has letters, digits, '_' and '-'");

    char value[ZPL_LINE_MAX + 1] = "";
    int rc = *rest == '=' ? s_read_value (self, s_skip_blanks (rest + 1), value) : TXC_OK;
    return rc ? rc : s_add_item (self, depth, name, size, value);
}

/* --- the items -------------------------------------------------------------- */

void zpl_append (zpl_t *self, const zpl_item_t *item)
{
    /* The array doubles whenever its length is a power of two. */
    if ((self->n_items & (self->n_items - 1)) == 0)
        self->items =
            mem_realloc (self->items, (self->n_items ? 2 * self->n_items : 1) * sizeof *self->items);
    self->items[self->n_items++] = (zpl_item_t){mem_strdup (item->path), mem_strdup (item->value), item->line,
                                                item->children, mem_strdup (item->written)};
}

/* Compares the first own_size bytes of the item's path with the first `size` bytes of `key`. */
static int s_compare_key (const zpl_item_t *item, size_t own_size, const char *key, size_t size)
{
    if (own_size != size)
        return own_size < size ? -1 : 1;
    return memcmp (item->path, key, size);
}

/* The key of an item is this many bytes of its path. */
static size_t s_key_size (const zpl_item_t *item, zpl_order_t order)
{
    if (order == ZPL_BY_PATH)
        return strlen (item->path);
    const char *slash = strrchr (item->path, '/');
    return slash ? (size_t) (slash - item->path) : 0;
}

static int s_compare_items (const void *left, const void *right, void *arg)
{
    const zpl_item_t *one = *(const zpl_item_t *const *) left, *other = *(const zpl_item_t *const *) right;
    zpl_order_t order = *(const zpl_order_t *) arg;
    int sign = s_compare_key (one, s_key_size (one, order), other->path, s_key_size (other, order));
    return sign ? sign : (one > other) - (one < other);
}

void zpl_sort (zpl_t *self)
{
    for (zpl_order_t order = 0; order < ZPL_ORDERS; order++) {
        const zpl_item_t **sorted = self->sorted[order] = mem_calloc (self->n_items + 1, sizeof *sorted);
        for (size_t i = 0; i < self->n_items; i++)
            sorted[i] = &self->items[i];
        qsort_r (sorted, self->n_items, sizeof *sorted, s_compare_items, &order);
    }
}

const zpl_item_t *zpl_find (const zpl_t *self, zpl_order_t order, const char *key, size_t index)
{
    /* bsearch would find any item with this key, and not the first one. */
    const zpl_item_t **sorted = self->sorted[order];
    size_t size = strlen (key), first = 0;
    for (size_t end = self->n_items; first < end;) {
        size_t middle = first + (end - first) / 2;
        if (s_compare_key (sorted[middle], s_key_size (sorted[middle], order), key, size) < 0)
            first = middle + 1;
        else
            end = middle;
    }

    const zpl_item_t *item = index < self->n_items - first ? sorted[first + index] : NULL;
    return item && s_compare_key (item, s_key_size (item, order), key, size) == 0 ? item : NULL;
}

/* --- variables -------------------------------------------------------------- */

/* Returns the length of the name in the "${NAME}" that text begins with, or 0 if it is malformed. */
static size_t s_variable_size (const char *text)
{
    size_t size = strspn (text + 2, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_");
    return text[2 + size] == '}' ? size : 0;
}

/* Returns NULL if the variable is not set.  A set-user-ID program must not take settings from its caller. */
static const char *s_variable (const char *name, const char *file, char directory[PATH_MAX])
{
    if (strcmp (name, "CONFIG_DIR") != 0)
        return secure_getenv (name);
    char *copy = mem_strdup (file);
    const char *found = realpath (dirname (copy), directory);
    free (copy);
    return found;
}

static bool s_has_control_character (const char *text)
{
    for (; *text; text++)
        if ((unsigned char) *text < ' ' && *text != '\t')
            return true;
    return false;
}

/* Returns what is wrong with the text of a variable, or NULL.  Scripts and containers pass a forgotten
 * variable as empty, and "${STATE}/log" would then be "/log". */
static const char *s_variable_fault (const char *text)
{
    if (!text)
        return "is not set";
    if (!*text)
        return "is empty";
    return s_has_control_character (text) ? "contains a control character" : NULL;
}

/* Writes the value of an item, with its variables replaced.  The text of a variable is not searched again. */
static int s_write_expanded (FILE *out, const zpl_item_t *item, const char *file, errinfo_t *error)
{
    for (const char *at = item->written; *at; at++) {
        if (strncmp (at, "$${", 3) == 0) {
            fputc (*at++, out);
            continue;
        }
        if (strncmp (at, "${", 2) != 0) {
            fputc (*at, out);
            continue;
        }

        char name[ZPL_LINE_MAX + 1], directory[PATH_MAX];
        size_t size = s_variable_size (at);
        if (size == 0)
            return zpl_error (
                error, TXC_ECONFIG, file, item->line,
                "%.60s: write ${NAME} for a variable of the environment, or $${ for a literal ${",
                item->path);
        copy_text (name, size + 1, at + 2);
        const char *text = s_variable (name, file, directory);

        const char *fault = s_variable_fault (text);
        if (fault)
            return zpl_error (error, TXC_ECONFIG, file, item->line,
                              "%.50s: the environment variable %.40s %s", item->path, name, fault);
        fputs (text, out);
        at += size + 2;
    }
    return TXC_OK;
}

static int s_expand (zpl_item_t *item, const char *file, errinfo_t *error)
{
    if (!strchr (item->written, '$'))
        return TXC_OK;

    size_t size;
    free (item->value);
    FILE *out = open_memstream (&item->value, &size);
    ASSERT (out != NULL);
    int rc = s_write_expanded (out, item, file, error);
    fclose (out);
    if (rc == TXC_OK && size > ZPL_LINE_MAX)
        return zpl_error (error, TXC_ECONFIG, file, item->line,
                          "%.60s: with its variables, the value is longer than 1000 bytes", item->path);
    return rc;
}

/* --- the file --------------------------------------------------------------- */

int zpl_read (zpl_t *self, const char *file, errinfo_t *error)
{
    memset (self, 0, sizeof *self);
    errinfo_t ignored;
    if (!error)
        error = &ignored;

    char *text;
    const char *why = input_read (file, INPUT_1_MIB, &text);
    if (why)
        return zpl_error (error, errno ? TXC_EIO : TXC_ECONFIG, file, 0, "%s", why);

    int rc = TXC_OK;
    s_reader_t reader = {.zpl = self, .file = file, .error = error};
    for (char *rest = text, *line; rc == TXC_OK && (line = strsep (&rest, "\n")) != NULL;) {
        reader.line++;
        rc = s_read_line (&reader, line);
    }
    free (text);

    for (size_t i = 0; rc == TXC_OK && i < self->n_items; i++)
        rc = s_expand (&self->items[i], file, error);
    if (rc == TXC_OK)
        zpl_sort (self);
    else
        zpl_fini (self);
    return rc;
}

void zpl_fini (zpl_t *self)
{
    for (size_t i = 0; i < self->n_items; i++) {
        free (self->items[i].path);
        free (self->items[i].value);
        free (self->items[i].written);
    }
    free (self->items);
    for (int i = 0; i < ZPL_ORDERS; i++)
        free (self->sorted[i]);
    memset (self, 0, sizeof *self);
}
