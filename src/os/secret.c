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

const char *secret_read (const char *path, input_limit_t limit, char **text)
{
    int fd;
    *text = NULL;
    const char *why = secret_open (path, &fd);
    return why ? why : input_read_open (fd, limit, text);
}

/* Reads the first line, or with `skips` the second one. */
static const char *s_read_line (const char *path, bool skips, char line[SECRET_SIZE])
{
    char *text;
    line[0] = '\0';
    const char *why = secret_read (path, INPUT_64_KIB, &text);
    if (why)
        return why;

    const char *start = skips ? strchrnul (text, '\n') : text;
    if (skips && *start)
        start++;

    /* A secret that was cut would only show later, as a wrong password. */
    _Static_assert(SECRET_MAX == 16384, "the error has this number");
    size_t size = strcspn (start, "\n");
    if (size > SECRET_MAX)
        why = "its first line has more than 16384 bytes: use a shorter secret";
    else if (size == 0)
        why = "its first line is empty";
    else
        *(char *) mempcpy (line, start, size) = '\0';

    input_erase (text);
    return why;
}

const char *secret_read_line (const char *path, char line[SECRET_SIZE])
{
    return s_read_line (path, false, line);
}

const char *secret_hint (const char *path)
{
    char line[SECRET_SIZE];
    if (!path || secret_read_line (path, line))
        return "";

    bool has_blank = strchr (" \t", line[0]) || strchr (" \t", line[strlen (line) - 1]);
    explicit_bzero (line, sizeof line);
    return has_blank ? "the password in its file begins or ends with a blank; " : "";
}

/* The first line gets a second try, because the administrator can set it between the first two logins. */
bool secret_next_password (const char *path, unsigned n_refused, char line[SECRET_SIZE])
{
    if (n_refused == 1)
        return !s_read_line (path, true, line);
    return n_refused == 2 && !secret_read_line (path, line);
}
