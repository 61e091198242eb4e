/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "config/writer.h"

#include <czmq.h>

#include "base/check.h"
#include "config/zpl.h"

/* A node's value is the text between the quotes of its line, or NULL for a section.  A comment is a node
 * whose name is the whole line, because zconfig's own comments cannot end a section. */
static zconfig_t *s_node (writer_t *self)
{
    return (zconfig_t *) self;
}

static zconfig_t *s_add (zconfig_t *parent, const char *name, const char *value)
{
    zconfig_t *node = zconfig_new (name, parent);
    if (value)
        zconfig_set_value (node, "%s", value);
    return node;
}

writer_t *writer_new (const char *heading)
{
    writer_t *self = (writer_t *) zconfig_new ("", nullptr);
    if (heading)
        writer_comment (self, heading);
    return self;
}

writer_t *writer_section (writer_t *self, const char *name)
{
    zconfig_t *found = zconfig_locate (s_node (self), name);
    return (writer_t *) (found ? found : s_add (s_node (self), name, nullptr));
}

/* The reader would take "${" for the beginning of a variable. */
[[gnu::format (printf, 4, 0)]] static void s_add_value (writer_t *self, const char *key, const char *before,
                                                        const char *format, va_list args)
{
    char *value = zsys_vprintf (format, args), *escaped;
    size_t size;
    FILE *out = open_memstream (&escaped, &size);
    ASSERT (value && out);

    fputs (before, out);
    for (const char *at = value; *at; at++)
        fprintf (out, "%s%c", strncmp (at, "${", 2) == 0 ? "$" : "", *at);
    fclose (out);
    s_add (s_node (self), key, escaped);
    free (escaped);
    free (value);
}

void writer_value (writer_t *self, const char *key, const char *format, ...)
{
    va_list args;
    va_start (args);
    s_add_value (self, key, "", format, args);
    va_end (args);
}

void writer_path (writer_t *self, const char *key, const char *format, ...)
{
    va_list args;
    va_start (args);
    s_add_value (self, key, "${CONFIG_DIR}/", format, args);
    va_end (args);
}

void writer_each (writer_t *self, const char *key, const char *list)
{
    for (size_t size; list && *list; list += size + (list[size] == ',')) {
        size = strcspn (list, ",");
        if (size > 0)
            writer_value (self, key, "%.*s", (int) size, list);
    }
}

void writer_comment (writer_t *self, const char *text)
{
    char *line = zsys_sprintf ("%s%s", *text ? "# " : "", text);
    s_add (s_node (self), line, nullptr);
    free (line);
}

static void s_copy_children (zconfig_t *to, zconfig_t *from)
{
    for (zconfig_t *child = zconfig_child (from); child; child = zconfig_next (child)) {
        const char *value = zconfig_value (child);
        s_copy_children (s_add (to, zconfig_name (child), *value ? value : nullptr), child);
    }
}

static bool s_lacks_value (const char *text)
{
    for (const char *equals = text; (equals = strchr (equals, '=')) != nullptr;
         equals = strchrnul (equals, '\n'))
        if (equals[1] == '\n')
            return true;
    return false;
}

void writer_lines (writer_t *self, const char *text)
{
    char *whole;
    size_t size;
    int depth = (int) strspn (text, " ") / ZPL_INDENT;
    FILE *out = open_memstream (&whole, &size);
    ASSERT (out);
    for (int i = 0; i < depth; i++)
        fprintf (out, "%*sabove\n", ZPL_INDENT * i, "");
    fputs (text, out);
    fclose (out);

    /* czmq has no error for a value that is missing, and the reader must refuse a damaged text. */
    zconfig_t *read = s_lacks_value (whole) ? nullptr : zconfig_str_load (whole);
    if (read)
        s_copy_children (s_node (self), zconfig_at_depth (read, depth));
    else
        s_add (s_node (self), "unreadable_settings", "\n");
    zconfig_destroy (&read);
    free (whole);
}

bool writer_can_hold (const char *value)
{
    for (const char *at = value; *at; at++)
        if ((unsigned char) *at < ' ' && *at != '\t')
            return false;
    return !strchr (value, '"') || !strchr (value, '\'');
}

/* A list such as "a, b" needs no quotes. */
static const char *s_quote (const char *value)
{
    if (strchr (value, '"'))
        return "'";
    bool is_bare = *value && *value != ';' && !strpbrk (value, "#'\t");
    for (const char *at = value; is_bare && (at = strchr (at, ' ')) != nullptr; at++)
        is_bare = at > value && at[-1] == ',' && isalnum ((unsigned char) at[1]);
    return is_bare ? "" : "\"";
}

typedef struct printer {
    FILE *out;
    int depth;
    bool is_whole;
} printer_t;

/* zconfig_save would put each value in double quotes, also one that has such a quote. */
static int s_print (zconfig_t *node, void *arg, int level)
{
    printer_t *self = arg;
    const char *name = zconfig_name (node), *value = zconfig_value (node);
    if (level == 0)
        return 0;

    int size = fprintf (self->out, "%*s%s%s", *name ? ZPL_INDENT * (self->depth + level - 1) : 0, "", name,
                        value ? " =" : "");
    if (value) {
        const char *quote = s_quote (value);
        if (writer_can_hold (value) &&
            (size_t) size + 1 + strlen (value) + 2 * strlen (quote) <= ZPL_LINE_MAX)
            fprintf (self->out, " %s%s%s", quote, value, quote);
        else
            self->is_whole = false;
    }
    fputc ('\n', self->out);
    return 0;
}

char *writer_end (writer_t *self, int depth, bool *is_whole)
{
    char *text;
    size_t size;
    printer_t printer = {open_memstream (&text, &size), depth, true};
    ASSERT (printer.out);

    zconfig_t *root = s_node (self);
    zconfig_execute (root, s_print, &printer);
    zconfig_destroy (&root);
    fclose (printer.out);
    if (is_whole)
        *is_whole = printer.is_whole;
    return text;
}
