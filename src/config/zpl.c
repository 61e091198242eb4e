/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "config/zpl.h"

#include <czmq.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"

enum { FILE_SIZE_MAX = 1 << 20, LINE_SIZE_MAX = 1000, DEPTH_MAX = 8, FILE_NAME_SHOWN = 80 };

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

/* The check of the lines, before zconfig parses them. */
typedef struct s_lint {
    const char *file;
    errinfo_t *error;
    unsigned line;
    unsigned depth;        /* of the last line with a name */
    bool any;              /* there was one */
    unsigned *named_lines; /* the numbers of lines with a name */
    size_t n_named;
} s_lint_t;

static int s_wrong (const s_lint_t *self, const char *what)
{
    return zpl_error (self->error, TXC_ECONFIG, self->file, self->line, "%s", what);
}

static const char *s_skip_blanks (const char *text)
{
    return text + strspn (text, " \t\r");
}

/* True if the rest of a line has only blanks or a comment. */
static bool s_is_over (const char *text)
{
    text = s_skip_blanks (text);
    return *text == 0 || *text == '#';
}

static int s_check_value (const s_lint_t *self, const char *value)
{
    if (s_is_over (value))
        return s_wrong (self, "there is no value after '='");
    if (*value == '"' || *value == '\'') {
        const char *end = strchr (value + 1, *value);
        if (!end)
            return s_wrong (self, "the closing quote is missing");
        if (!s_is_over (end + 1))
            return s_wrong (self, "there is text after the closing quote");
        return TXC_OK;
    }

    size_t size = strcspn (value, "#");
    if (value[size] == '#' && value[size - 1] != ' ' && value[size - 1] != '\t')
        return s_wrong (self,
                        "'#' begins a comment: put the value in quotes, or write a blank before the comment");
    if (strcspn (value, "\"'") < size)
        return s_wrong (self, "the value contains a quote: put the whole value in the other kind of quotes");
    return TXC_OK;
}

static int s_check_line (s_lint_t *self, const char *text)
{
    if (strlen (text) > LINE_SIZE_MAX)
        return s_wrong (self, "the line is longer than 1000 bytes");
    for (const char *p = text; *p; p++)
        if ((unsigned char) *p < ' ' && *p != '\t' && !(*p == '\r' && p[1] == 0))
            return s_wrong (self, "the line contains a control character");
    if (*s_skip_blanks (text) == 0)
        return TXC_OK;

    size_t blanks = strspn (text, " ");
    if (text[blanks] == '\t')
        return s_wrong (self, "indent with blanks, not with tabs");
    if (blanks % 4)
        return s_wrong (self, "indent by 4 blanks for each level");
    if (text[blanks] == '#')
        return TXC_OK;

    unsigned depth = (unsigned) blanks / 4;
    if (depth > (self->any ? self->depth + 1 : 0) || depth >= DEPTH_MAX)
        return s_wrong (self, "the line is indented too far");

    const char *name = text + blanks;
    size_t size = strspn (name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
    if (size == 0)
        return s_wrong (self,
                        "a line must be 'section' or 'key = value'; a name has letters, digits, '_' and '-'");

    self->depth = depth;
    self->any = true;
    self->named_lines = mem_realloc (self->named_lines, (self->n_named + 1) * sizeof *self->named_lines);
    self->named_lines[self->n_named++] = self->line;

    const char *rest = s_skip_blanks (name + size);
    if (s_is_over (rest))
        return TXC_OK;
    if (*rest != '=')
        return s_wrong (self,
                        "a line must be 'section' or 'key = value'; a name has letters, digits, '_' and '-'");
    return s_check_value (self, s_skip_blanks (rest + 1));
}

static int s_check_text (s_lint_t *self, char *text)
{
    int rc = TXC_OK;
    for (char *line = text; line && !rc;) {
        char *end = strchr (line, '\n');
        if (end)
            *end = 0;
        self->line++;
        rc = s_check_line (self, line);
        if (end)
            *end++ = '\n';
        line = end;
    }
    return rc;
}

/* --- the tree --------------------------------------------------------------- */

/* The walk through zconfig's tree.  It visits the nodes in the order of their lines. */
typedef struct s_walk {
    zpl_t *zpl;
    const s_lint_t *lint;
    size_t parents[DEPTH_MAX + 1]; /* the last item at each depth */
    bool failed;
} s_walk_t;

static int s_visit (zconfig_t *node, void *arg, int level)
{
    s_walk_t *walk = arg;
    if (level == 0)
        return 0; /* the root */

    zpl_t *zpl = walk->zpl;
    size_t index = zpl->n_items;
    if (level > DEPTH_MAX || index >= walk->lint->n_named) {
        walk->failed = true;
        return -1;
    }

    const char *parent = "";
    if (level > 1) {
        zpl->items[walk->parents[level - 1]].children++;
        parent = zpl->items[walk->parents[level - 1]].path;
    }

    char path[DEPTH_MAX * (LINE_SIZE_MAX + 1) + 1];
    snprintf (path, sizeof path, "%s%s%s", parent, level > 1 ? "/" : "", zconfig_name (node));
    char *value = zconfig_value (node);
    zpl_append (zpl, &(zpl_item_t){path, value, walk->lint->named_lines[index], 0, value});
    walk->parents[level] = index;
    return 0;
}

static int s_build (zpl_t *self, const s_lint_t *lint, const char *text)
{
    zconfig_t *root = zconfig_str_load (text);
    s_walk_t walk = {.zpl = self, .lint = lint, .failed = !root};
    if (root)
        zconfig_execute (root, s_visit, &walk);
    zconfig_destroy (&root);
    if (walk.failed || self->n_items != lint->n_named)
        return zpl_error (lint->error, TXC_ECONFIG, lint->file, 0, "the file is not valid ZPL");
    return TXC_OK;
}

void zpl_append (zpl_t *self, const zpl_item_t *item)
{
    self->items = mem_realloc (self->items, (self->n_items + 1) * sizeof *self->items);
    self->items[self->n_items++] = (zpl_item_t){mem_strdup (item->path), mem_strdup (item->value), item->line,
                                                item->children, mem_strdup (item->written)};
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

        char name[LINE_SIZE_MAX + 1], directory[PATH_MAX];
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
    size_t size;
    free (item->value);
    FILE *out = open_memstream (&item->value, &size);
    ASSERT (out != NULL);
    int rc = s_write_expanded (out, item, file, error);
    fclose (out);
    if (rc == TXC_OK && size > LINE_SIZE_MAX)
        return zpl_error (error, TXC_ECONFIG, file, item->line,
                          "%.60s: with its variables, the value is longer than 1000 bytes", item->path);
    return rc;
}

/* --- the file --------------------------------------------------------------- */

/* Returns the file's text, which the caller frees; or NULL with an error. */
static char *s_load (const char *file, errinfo_t *error)
{
    struct stat status;
    int fd = open (file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0 || fstat (fd, &status) != 0) {
        zpl_error (error, TXC_EIO, file, 0, "%s", strerror (errno));
        if (fd >= 0)
            close (fd);
        return NULL;
    }

    char *text = NULL;
    if (!S_ISREG (status.st_mode) || status.st_size > FILE_SIZE_MAX) {
        zpl_error (error, TXC_ECONFIG, file, 0, "not a regular file of at most 1 MiB");
    } else {
        text = mem_alloc (FILE_SIZE_MAX + 1);
        size_t size = 0;
        ssize_t part = 0;
        while (size < FILE_SIZE_MAX && (part = read (fd, text + size, FILE_SIZE_MAX - size)) > 0)
            size += (size_t) part;
        text[size] = 0;
        if (part < 0)
            zpl_error (error, TXC_EIO, file, 0, "%s", strerror (errno));
        else if (strlen (text) != size)
            zpl_error (error, TXC_ECONFIG, file, 0, "not a text file: it contains a NUL byte");

        if (part < 0 || strlen (text) != size) {
            free (text);
            text = NULL;
        }
    }
    close (fd);
    return text;
}

int zpl_read (zpl_t *self, const char *file, errinfo_t *error)
{
    memset (self, 0, sizeof *self);
    errinfo_t ignored;
    if (!error)
        error = &ignored;
    char *text = s_load (file, error);
    if (!text)
        return error->code;

    s_lint_t lint = {.file = file, .error = error};
    int rc = s_check_text (&lint, text);
    if (rc == TXC_OK)
        rc = s_build (self, &lint, text);
    for (size_t i = 0; rc == TXC_OK && i < self->n_items; i++)
        rc = s_expand (&self->items[i], file, error);

    if (rc)
        zpl_fini (self);
    free (lint.named_lines);
    free (text);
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
    memset (self, 0, sizeof *self);
}
