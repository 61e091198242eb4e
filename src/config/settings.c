/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "config/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "config/value.h"
#include "config/zpl.h"

enum { MAGIC = 0x636f6e66 };

/* The programs compare the lines of a section with each other, such as its endpoints. */
enum { CHILDREN_MAX = 2000 };

struct config {
    uint32_t magic;
    char *file;
    const config_key_t *keys;
    zpl_t zpl;
};

/* --- the table of keys -------------------------------------------------------- */

/* Returns the size of the first name of a path. */
static size_t s_name_size (const char *path)
{
    return strcspn (path, "/");
}

/* With `whole`, returns true if path matches all of pattern.  Otherwise returns true if path is a section
 * that contains pattern.  A '?' in pattern matches any one name. */
static bool s_matches (const char *pattern, const char *path, bool whole)
{
    for (;;) {
        size_t pattern_size = s_name_size (pattern), path_size = s_name_size (path);
        bool is_wildcard = pattern_size == 1 && *pattern == '?';
        bool is_equal = pattern_size == path_size && strncmp (pattern, path, path_size) == 0;
        if (!is_wildcard && !is_equal)
            return false;

        pattern += pattern_size;
        path += path_size;
        if (!*path)
            return whole ? !*pattern : *pattern == '/';
        if (!*pattern)
            return false;
        pattern++;
        path++;
    }
}

/* Returns the key for a path, or NULL.  A key that names the path is preferred to one that ends in '?'. */
static const config_key_t *s_find_key (const config_key_t *keys, const char *path)
{
    const config_key_t *found = NULL;
    for (const config_key_t *key = keys; key->path; key++)
        if (s_matches (key->path, path, true) && (!found || found->type == KEY_FREE))
            found = key;
    return found;
}

static bool s_is_section (const config_key_t *keys, const char *path)
{
    for (const config_key_t *key = keys; key->path; key++)
        if (s_matches (key->path, path, false))
            return true;
    return false;
}

/* The last name of a path. */
static const char *s_last_name (const char *path)
{
    const char *slash = strrchr (path, '/');
    return slash ? slash + 1 : path;
}

/* Returns the rest of the pattern below a section, or NULL if the pattern does not lie in this section.  The
 * section "" is the root. */
static const char *s_name_below (const char *pattern, const char *section)
{
    if (!*section)
        return pattern;
    if (!s_matches (pattern, section, false))
        return NULL;

    /* The pattern loses as many names as the section has. */
    for (const char *p = section; p; p = strchr (p + 1, '/'))
        pattern = strchr (pattern, '/') + 1;
    return pattern;
}

/* True if no earlier key of the table has the same name directly below this section. */
static bool s_is_first_of_name (const config_key_t *keys, const config_key_t *key, const char *section)
{
    const char *name = s_name_below (key->path, section);
    for (const config_key_t *other = keys; other < key; other++) {
        const char *earlier = s_name_below (other->path, section);
        if (earlier && s_name_size (earlier) == s_name_size (name) &&
            strncmp (earlier, name, s_name_size (name)) == 0)
            return false;
    }
    return true;
}

/* Writes the names that the table allows beside path: "cluster, name". */
static void s_list_allowed (const config_key_t *keys, const char *path, char *text, size_t size)
{
    size_t parent = (size_t) (s_last_name (path) - path), used = 0;
    char *section = mem_strdup (path);
    section[parent ? parent - 1 : 0] = 0;
    text[0] = 0;
    for (const config_key_t *key = keys; key->path; key++) {
        const char *name = s_name_below (key->path, section);
        if (!name || *name == '?' || !s_is_first_of_name (keys, key, section) ||
            used + s_name_size (name) + 3 > size)
            continue;
        used += (size_t) snprintf (text + used, size - used, "%s%.*s", used ? ", " : "",
                                   (int) s_name_size (name), name);
    }
    free (section);
}

/* --- checking ------------------------------------------------------------------ */

/* Returns the item that has this path for the index-th time in the file, or NULL. */
static const zpl_item_t *s_find (const zpl_t *zpl, const char *path, size_t index)
{
    return zpl_find (zpl, ZPL_BY_PATH, path, index);
}

static int s_unknown (const config_key_t *keys, const char *file, const zpl_item_t *item, errinfo_t *error)
{
    char allowed[VALUE_WHY_SIZE];
    s_list_allowed (keys, item->path, allowed, sizeof allowed);
    return zpl_error (error, TXC_ECONFIG, file, item->line, "%.80s: unknown key; allowed here: %s",
                      item->path, *allowed ? allowed : "no key");
}

static int s_check_item (const config_key_t *keys, const char *file, const zpl_t *zpl, const zpl_item_t *item,
                         errinfo_t *error)
{
    const config_key_t *key = s_find_key (keys, item->path);
    bool section = s_is_section (keys, item->path);
    const zpl_item_t *first = s_find (zpl, item->path, 0);
    if (!key && !section)
        return s_unknown (keys, file, item, error);

    if (item->children > CHILDREN_MAX)
        return zpl_error (error, TXC_ECONFIG, file, item->line, "%.80s: the section has more than %d entries",
                          item->path, CHILDREN_MAX);
    if (first != item && !(key && key->flags & KEY_REPEATABLE))
        return zpl_error (error, TXC_ECONFIG, file, item->line, "%.80s: repeated; it is already in line %u",
                          item->path, first->line);
    /* A path that the table has both as a key and as a section is a key if the line has a value. */
    if (section && !(key && key->type != KEY_FREE && *item->written)) {
        if (*item->written)
            return zpl_error (error, TXC_ECONFIG, file, item->line,
                              "%.80s: this is a section and cannot have a value", item->path);
        return TXC_OK;
    }
    if (item->children)
        return zpl_error (error, TXC_ECONFIG, file, item->line,
                          "%.80s: this is a key and cannot have lines below it", item->path);

    char why[VALUE_WHY_SIZE];
    const char *wrong = value_check (key, item->value, NULL, why);
    if (wrong)
        return zpl_error (error, TXC_ECONFIG, file, item->line, "%.80s = %.40s: %s", item->path,
                          item->written, wrong);
    return TXC_OK;
}

/* Checks the name of a section that takes the place of a '?'.  Such names become part of identifiers. */
static int s_check_name (const config_key_t *keys, const char *file, const zpl_item_t *item, errinfo_t *error)
{
    for (const config_key_t *key = keys; key->path; key++) {
        const char *wildcard = strstr (key->path, "?/");
        if (!wildcard)
            continue;

        size_t prefix_size = (size_t) (wildcard - key->path);
        if (strncmp (key->path, item->path, prefix_size) != 0)
            continue;

        const char *name = item->path + prefix_size;
        if (!strchr (name, '/') && !name_is_valid (name))
            return zpl_error (error, TXC_ECONFIG, file, item->line,
                              "%.80s: a name must have 1 to 31 characters of a-z, 0-9, '_' and '-'",
                              item->path);
    }
    return TXC_OK;
}

/* Checks that each required key is in the file, or in each section that its '?' stands for. */
static int s_check_required (const config_key_t *keys, const char *file, const zpl_t *zpl, errinfo_t *error)
{
    for (const config_key_t *key = keys; key->path; key++) {
        if (!(key->flags & KEY_REQUIRED))
            continue;
        if (!strchr (key->path, '?')) {
            if (!s_find (zpl, key->path, 0))
                return zpl_error (error, TXC_ECONFIG, file, 0, "%s is missing: %s", key->path,
                                  key->help ? key->help : "it has no default");
            continue;
        }

        size_t stem = (size_t) (strrchr (key->path, '/') - key->path); /* without the key's own name */
        char *pattern = mem_strdup (key->path);
        pattern[stem] = 0;
        for (size_t i = 0; i < zpl->n_items; i++) {
            const zpl_item_t *item = &zpl->items[i];
            char wanted[2048];
            if (!s_matches (pattern, item->path, true))
                continue;
            snprintf (wanted, sizeof wanted, "%s/%s", item->path, s_last_name (key->path));
            if (!s_find (zpl, wanted, 0)) {
                free (pattern);
                return zpl_error (error, TXC_ECONFIG, file, item->line, "%.80s is missing: %s", wanted,
                                  key->help ? key->help : "it has no default");
            }
        }
        free (pattern);
    }
    return TXC_OK;
}

static int s_check (const config_key_t *keys, const char *file, const zpl_t *zpl, errinfo_t *error)
{
    int rc = TXC_OK;
    for (size_t i = 0; i < zpl->n_items && !rc; i++) {
        rc = s_check_item (keys, file, zpl, &zpl->items[i], error);
        if (!rc)
            rc = s_check_name (keys, file, &zpl->items[i], error);
    }
    return rc ? rc : s_check_required (keys, file, zpl, error);
}

config_t *config_load (const char *file, const config_key_t *keys, errinfo_t *error)
{
    zpl_t zpl;
    if (zpl_read (&zpl, file, error))
        return NULL;
    if (s_check (keys, file, &zpl, error)) {
        zpl_fini (&zpl);
        return NULL;
    }

    config_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, MAGIC);
    self->file = mem_strdup (file);
    self->keys = keys;
    self->zpl = zpl;
    return self;
}

void config_destroy (config_t **self_p)
{
    config_t *self = *self_p;
    if (!self)
        return;

    MAGIC_CLEAR (self, MAGIC);
    zpl_fini (&self->zpl);
    free (self->file);
    free (self);
    *self_p = NULL;
}

/* --- values ---------------------------------------------------------------------- */

/* Returns the text of a key, its fallback, or NULL. */
static const char *s_text (const config_t *self, const char *path, const config_key_t **key_p)
{
    MAGIC_CHECK (self, MAGIC);
    const config_key_t *key = s_find_key (self->keys, path);
    ASSERT (key);
    *key_p = key;
    const zpl_item_t *item = s_find (&self->zpl, path, 0);
    return item ? item->value : key->fallback;
}

const char *config_string (const config_t *self, const char *path)
{
    const config_key_t *key;
    return s_text (self, path, &key);
}

int64_t config_int (const config_t *self, const char *path)
{
    const config_key_t *key;
    const char *text = s_text (self, path, &key);
    int64_t number = 0;
    char why[VALUE_WHY_SIZE];
    const char *wrong = text ? value_check (key, text, &number, why) : NULL;
    ASSERT (!wrong); /* the file was checked, and a fallback has to be a valid value */
    return number;
}

bool config_bool (const config_t *self, const char *path)
{
    return config_int (self, path) != 0;
}

const char *config_nth (const config_t *self, const char *path, size_t index)
{
    const config_key_t *key;
    const char *first = s_text (self, path, &key);
    if (index == 0)
        return first;
    const zpl_item_t *item = s_find (&self->zpl, path, index);
    return item ? item->value : NULL;
}

const char *config_child (const config_t *self, const char *section, size_t index)
{
    MAGIC_CHECK (self, MAGIC);
    const zpl_item_t *item = zpl_find (&self->zpl, ZPL_BY_SECTION, section, index);
    return item ? s_last_name (item->path) : NULL;
}

bool config_is_section (const config_t *self, const char *path)
{
    MAGIC_CHECK (self, MAGIC);
    const zpl_item_t *item = s_find (&self->zpl, path, 0);
    return s_is_section (self->keys, path) && !(item && *item->written);
}

unsigned config_line (const config_t *self, const char *path)
{
    MAGIC_CHECK (self, MAGIC);
    const zpl_item_t *item = s_find (&self->zpl, path, 0);
    return item ? item->line : 0;
}

/* --- reading it again -------------------------------------------------------------- */

static bool s_has_same_values (const zpl_t *a, const zpl_t *b, const char *path)
{
    for (size_t i = 0;; i++) {
        const zpl_item_t *x = s_find (a, path, i), *y = s_find (b, path, i);
        if (!x || !y)
            return x == y;
        if (strcmp (x->value, y->value) != 0)
            return false;
    }
}

/* True if a reload may change this key.  A key in a new section takes effect only after a restart. */
static bool s_is_reloadable (const config_t *self, const char *path)
{
    const config_key_t *key = s_find_key (self->keys, path);
    if (!key || !(key->flags & KEY_RELOADABLE))
        return false;
    if (!strchr (key->path, '?'))
        return true;

    char *section = mem_strdup (path);
    *strrchr (section, '/') = 0;
    bool known = s_find (&self->zpl, section, 0) != NULL;
    free (section);
    return known;
}

/* Calls `changed` once for each key of `from` whose values differ in `other`.  With only_missing, it does so
 * only for the keys that `other` lacks. */
static void s_tell (const config_t *self, const zpl_t *from, const zpl_t *other, bool only_missing,
                    void (*changed) (void *arg, const char *path, bool applied), void *arg)
{
    for (size_t i = 0; i < from->n_items; i++) {
        const zpl_item_t *item = &from->items[i];
        if (s_is_section (self->keys, item->path) || s_find (from, item->path, 0) != item)
            continue;
        if (only_missing ? s_find (other, item->path, 0) != NULL
                         : s_has_same_values (from, other, item->path))
            continue;
        changed (arg, item->path, s_is_reloadable (self, item->path));
    }
}

int config_reload (config_t *self, void (*changed) (void *arg, const char *path, bool applied), void *arg,
                   errinfo_t *error)
{
    MAGIC_CHECK (self, MAGIC);
    zpl_t fresh, merged = {0};
    int rc = zpl_read (&fresh, self->file, error);
    if (rc)
        return rc;

    rc = s_check (self->keys, self->file, &fresh, error);
    if (rc) {
        zpl_fini (&fresh);
        return rc;
    }

    s_tell (self, &fresh, &self->zpl, false, changed, arg);
    s_tell (self, &self->zpl, &fresh, true, changed, arg);

    /* The new settings are the old values of the keys that need a restart, and the new values of the others.
     */
    for (size_t i = 0; i < self->zpl.n_items; i++)
        if (!s_is_reloadable (self, self->zpl.items[i].path))
            zpl_append (&merged, &self->zpl.items[i]);

    for (size_t i = 0; i < fresh.n_items; i++)
        if (s_is_reloadable (self, fresh.items[i].path))
            zpl_append (&merged, &fresh.items[i]);
    zpl_fini (&fresh);
    zpl_fini (&self->zpl);
    self->zpl = merged;
    zpl_sort (&self->zpl);
    return TXC_OK;
}
