/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "os/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *s_refusal (int fd)
{
    struct stat status;
    if (fd < 0 || fstat (fd, &status) != 0)
        return strerror (errno);
    if (!S_ISREG (status.st_mode))
        return "it is not a regular file";
    if (status.st_mode & (S_IROTH | S_IWOTH))
        return "every user can read or change it: run chmod o-rw, or mount it with mode 0440";
    return status.st_size == 0 ? "it is empty" : NULL;
}

const char *secret_open (const char *path, int *fd)
{
    /* Without O_NONBLOCK, a named pipe would wait for a writer. */
    *fd = open (path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    const char *why = s_refusal (*fd);
    if (why && *fd >= 0) {
        close (*fd);
        *fd = -1;
    }
    return why;
}

const char *secret_read_line (const char *path, char *line, size_t size)
{
    int fd;
    line[0] = '\0';
    const char *why = secret_open (path, &fd);
    if (why)
        return why;
    ssize_t got = read (fd, line, size - 1);
    why = got < 0 ? strerror (errno) : NULL;
    close (fd);
    line[got > 0 ? got : 0] = '\0';
    line[strcspn (line, "\r\n")] = '\0';
    return why || line[0] ? why : "its first line is empty";
}
