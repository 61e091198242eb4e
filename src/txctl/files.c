/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/files.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/output.h"
#include "os/file.h"
#include "txctl/ctl.h"

FILE *text_open (text_t *self)
{
    self->out = open_memstream (&self->bytes, &self->size);
    ASSERT (self->out != NULL);
    return self->out;
}

const char *text_close (text_t *self)
{
    fclose (self->out);
    self->out = NULL;
    return self->bytes;
}

const char *text_keep (text_t *self, region_t *region)
{
    const char *copy = region_text (region, text_close (self));
    free (self->bytes);
    return copy;
}

const char *text_of_file (writer_t *file, int depth, region_t *region)
{
    char *text = writer_end (file, depth, nullptr);
    const char *copy = region_text (region, text);
    free (text);
    return copy;
}

bool files_begin (const char *directory, const char *command, const char *kept)
{
    bool exists = mkdir (directory, 0700) == 0 || errno == EEXIST;
    DIR *list = exists ? opendir (directory) : NULL;
    if (!list)
        return ctl_refuse ("%s: %s", directory, strerror (errno));

    bool is_used = false;
    for (const struct dirent *entry; !is_used && (entry = readdir (list)) != NULL;)
        is_used = strcmp (entry->d_name, ".") != 0 && strcmp (entry->d_name, "..") != 0 &&
                  strcmp (entry->d_name, kept) != 0;

    closedir (list);
    return !is_used || ctl_refuse ("%s is not empty, and %s overwrites nothing: name a new directory",
                                   directory, command);
}

void files_fail (files_t *self, const char *reason)
{
    if (!self->failed)
        tool_print (stderr, "txctl: %s: %s\n", self->path, reason);
    self->failed = true;
}

const char *files_path (files_t *self, const char *below, const char *name)
{
    bool is_top = strcmp (below, ".") == 0;
    if (snprintf (self->path, sizeof self->path, "%s/%s%s%s", self->directory, is_top ? "" : below,
                  is_top ? "" : "/", name) >= (int) sizeof self->path)
        files_fail (self, strerror (ENAMETOOLONG));
    return self->path;
}

void files_make_parents (files_t *self, const char *path)
{
    files_path (self, ".", path);
    char *slash = self->path + strlen (self->directory);
    while (!self->failed && (slash = strchr (slash + 1, '/')) != NULL) {
        *slash = '\0';
        if (mkdir (self->path, 0700) != 0 && errno != EEXIST)
            files_fail (self, strerror (errno));
        *slash = '/';
    }
}

void files_create (files_t *self, const char *below, const char *name, mode_t mode, const char *text)
{
    files_path (self, below, name);
    int failure = self->failed ? 0 : tool_file_create (self->path, mode, text);
    if (failure)
        files_fail (self, strerror (failure));
}

void files_remove (files_t *self, const char *path)
{
    files_path (self, ".", path);
    /* The path loses its last name in each round.  The loop ends at the first directory that is not empty, or
     * when only the top directory is left. */
    const char *top_end = self->path + strlen (self->directory);
    while (!self->failed && *top_end && remove (self->path) == 0)
        *strrchr (self->path, '/') = '\0';
}

void files_replace (files_t *self, const char *path, mode_t mode, const char *text)
{
    files_make_parents (self, path);
    char *old;
    input_read_verbatim (self->path, INPUT_16_MIB, &old); /* a file that cannot be read is replaced */
    bool is_same = old && strcmp (old, text) == 0;
    free (old);

    int failure = self->failed || is_same ? 0 : tool_file_replace (self->path, mode, text);
    if (failure)
        files_fail (self, strerror (failure));
}

char *files_read (files_t *self, const char *below, const char *name, input_limit_t limit)
{
    char *text;
    const char *why = input_read (files_path (self, below, name), limit, &text);
    if (text && !utf8_is_valid (text, strlen (text)))
        why = "it is not valid UTF-8";
    if (!why)
        return text;

    files_fail (self, why);
    free (text);
    return mem_strdup ("");
}
