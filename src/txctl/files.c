/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/files.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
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

bool files_begin (const char *directory, const char *command, const char *kept)
{
    DIR *list = mkdir (directory, 0700) == 0 || errno == EEXIST ? opendir (directory) : NULL;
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
        fprintf (stderr, "txctl: %s: %s\n", self->path, reason);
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

void files_make_directory (files_t *self, const char *below, const char *name)
{
    files_path (self, below, name);
    if (!self->failed && mkdir (self->path, 0700) != 0)
        files_fail (self, strerror (errno));
}

void files_create (files_t *self, const char *below, const char *name, mode_t mode, const char *text)
{
    files_path (self, below, name);
    int failure = self->failed ? 0 : tool_file_create (self->path, mode, text);
    if (failure)
        files_fail (self, strerror (failure));
}

void files_link (files_t *self, const char *below, const char *name, const char *target)
{
    files_path (self, below, name);
    if (!self->failed && symlink (target, self->path) != 0)
        files_fail (self, strerror (errno));
}

void files_replace (files_t *self, const char *below, const char *name, const char *text)
{
    files_path (self, below, name);
    int failure = self->failed ? 0 : tool_file_replace (self->path, 0644, text);
    if (failure)
        files_fail (self, strerror (failure));
}

char *files_read (files_t *self, const char *below, const char *name)
{
    text_t text;
    text_open (&text);
    FILE *in = fopen (files_path (self, below, name), "re");
    for (int byte; in && (byte = getc (in)) != EOF;)
        putc (byte, text.out);
    if (!in || ferror (in))
        files_fail (self, strerror (errno));
    if (in)
        fclose (in);
    text_close (&text);
    return text.bytes;
}
