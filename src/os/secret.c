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

/* Reads up to SECRET_SIZE bytes, and ends them after the first line.  Returns NULL, or the reason of a
 * failure. */
static const char *s_read_line (int fd, char line[SECRET_SIZE])
{
    size_t n_read = 0, size = 0;
    ssize_t got;
    while ((got = read (fd, line + n_read, SECRET_SIZE - n_read)) > 0)
        n_read += (size_t) got;

    if (got < 0)
        return strerror (errno);
    while (size < n_read && line[size] != '\r' && line[size] != '\n')
        size++;

    /* A secret that was cut would only show later, as a wrong password. */
    _Static_assert(SECRET_MAX == 16384, "the error has this number");
    if (size > SECRET_MAX)
        return "its first line has more than 16384 bytes: use a shorter secret";
    if (memchr (line, '\0', size))
        return "its first line has a zero byte: save it as UTF-8 text";
    line[size] = '\0';
    return size == 0 ? "its first line is empty" : NULL;
}

const char *secret_read_line (const char *path, char line[SECRET_SIZE])
{
    int fd;
    const char *why = secret_open (path, &fd);
    if (!why) {
        why = s_read_line (fd, line);
        close (fd);
    }

    if (why)
        explicit_bzero (line, SECRET_SIZE);
    return why;
}

static bool s_read_second_line (const char *path, char line[SECRET_SIZE])
{
    int fd;
    if (secret_open (path, &fd))
        return false;
    ssize_t size = read (fd, line, SECRET_SIZE);
    const char *end = size > 0 ? memchr (line, '\n', (size_t) size) : NULL;
    bool exists = end && lseek (fd, end + 1 - line, SEEK_SET) > 0 && !s_read_line (fd, line);
    close (fd);
    return exists;
}

/* The first line gets a second try, because the administrator can set it between the first two logins. */
bool secret_next_password (const char *path, unsigned n_refused, char line[SECRET_SIZE])
{
    if (n_refused == 1)
        return s_read_second_line (path, line);
    return n_refused == 2 && !secret_read_line (path, line);
}
