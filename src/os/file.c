/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "os/file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"

static int s_write (const char *path, mode_t mode, const char *text)
{
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd < 0)
        return errno;
    int failure = dprintf (fd, "%s", text) < 0 || fsync (fd) != 0 ? errno : 0;
    close (fd);
    return failure;
}

/* A new name is durable only after an fsync of its directory. */
static int s_sync_parent (const char *path)
{
    char copy[PATH_MAX];
    copy_text (copy, sizeof copy, path);
    int fd = open (dirname (copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int failure = fsync (fd) != 0 ? errno : 0;
    close (fd);
    return failure;
}

int tool_file_create (const char *path, mode_t mode, const char *text)
{
    int failure = s_write (path, mode, text);
    return failure ? failure : s_sync_parent (path);
}

int tool_file_replace (const char *path, mode_t mode, const char *text)
{
    char draft[PATH_MAX];
    if (snprintf (draft, sizeof draft, "%s.new", path) >= (int) sizeof draft)
        return ENAMETOOLONG;

    unlink (draft); /* a crash may have left one */
    int failure = s_write (draft, mode, text);
    if (failure)
        return failure;
    return rename (draft, path) != 0 ? errno : s_sync_parent (path);
}
