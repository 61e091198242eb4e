#include "config.h"

#include "txctl/files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"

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
    if (self->failed)
        return;
    int fd = open (self->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd < 0 || dprintf (fd, "%s", text) < 0 || fsync (fd) != 0)
        files_fail (self, strerror (errno));
    if (fd >= 0)
        close (fd);
}

void files_link (files_t *self, const char *below, const char *name, const char *target)
{
    files_path (self, below, name);
    if (!self->failed && symlink (target, self->path) != 0)
        files_fail (self, strerror (errno));
}

void files_replace (files_t *self, const char *below, const char *name, const char *text)
{
    char draft[PATH_MAX];
    copy_text (draft, sizeof draft, files_path (self, below, ".draft"));
    unlink (draft);
    files_create (self, below, ".draft", 0644, text);
    files_path (self, below, name);
    if (!self->failed && rename (draft, self->path) != 0)
        files_fail (self, strerror (errno));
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
