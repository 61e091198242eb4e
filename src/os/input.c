/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "os/input.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const struct {
    size_t size;
    const char *refusal;
} s_limits[] = {[INPUT_64_KIB] = {64 << 10, "it is larger than 64 KiB"},
                [INPUT_1_MIB] = {1 << 20, "it is larger than 1 MiB"},
                [INPUT_4_MIB] = {4 << 20, "it is larger than 4 MiB"},
                [INPUT_16_MIB] = {16 << 20, "it is larger than 16 MiB"}};

static const char *s_refuse (const char *why)
{
    errno = 0;
    return why;
}

/* Without O_NONBLOCK, a named pipe would wait for a writer. */
static int s_open (const char *path)
{
    return open (path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
}

/* Reads at most one byte beyond the limit, and closes fd. */
static const char *s_read (int fd, input_limit_t limit, char **text)
{
    *text = NULL;
    if (fd < 0)
        return strerror (errno);

    size_t size_max = s_limits[limit].size;
    char *bytes = malloc (size_max + 1);
    FILE *file = bytes ? fdopen (fd, "r") : NULL;
    if (!file) {
        free (bytes);
        close (fd);
        return strerror (errno = ENOMEM);
    }

    /* A buffer of the stream would keep a copy of a secret. */
    setvbuf (file, NULL, _IONBF, 0);
    size_t size = fread (bytes, 1, size_max + 1, file);
    int failure = ferror (file) ? errno : 0;
    fclose (file);

    const char *why = NULL;
    if (failure)
        why = strerror (failure);
    else if (size > size_max)
        why = s_limits[limit].refusal;
    else if (memchr (bytes, '\0', size))
        why = "it has a zero byte (NUL), as a text in UTF-16 has: save it as UTF-8";

    if (why) {
        explicit_bzero (bytes, size);
        free (bytes);
        errno = failure;
        return why;
    }
    bytes[size] = '\0';
    *text = bytes;
    return NULL;
}

size_t input_mark_size (const char *text)
{
    static const char mark[] = "\xEF\xBB\xBF";
    return strncmp (text, mark, strlen (mark)) == 0 ? strlen (mark) : 0;
}

static void s_normalize (char *text)
{
    char *to = text;
    const char *from = text + input_mark_size (text);
    for (; *from; from++) {
        if (*from != '\r')
            *to++ = *from;
        else if (from[1] != '\n')
            *to++ = '\n';
    }

    /* input_erase would not find the bytes behind the new end. */
    explicit_bzero (to, (size_t) (from - to));
}

const char *input_read_open (int fd, input_limit_t limit, char **text)
{
    const char *why = s_read (fd, limit, text);
    if (*text)
        s_normalize (*text);
    return why;
}

const char *input_read (const char *path, input_limit_t limit, char **text)
{
    struct stat status;
    int fd = s_open (path);
    if (fd >= 0 && fstat (fd, &status) == 0 && !S_ISREG (status.st_mode)) {
        close (fd);
        *text = NULL;
        return s_refuse ("it is not a regular file");
    }
    return input_read_open (fd, limit, text);
}

const char *input_read_verbatim (const char *path, input_limit_t limit, char **text)
{
    return s_read (s_open (path), limit, text);
}

const char *input_read_for_library (const char *path, input_limit_t limit, char **text)
{
    const char *why = input_read_verbatim (path, limit, text);
    if (!*text || strchr (*text, '\n') || !strchr (*text, '\r'))
        return why;

    input_erase (*text);
    *text = NULL;
    return s_refuse ("its lines end with CR alone: save it with LF or CRLF");
}

const char *input_check_pem (const char *path)
{
    /* A pipe would be empty for the library after this check. */
    struct stat status;
    if (!path || stat (path, &status) != 0 || S_ISFIFO (status.st_mode))
        return NULL;

    char *text;
    const char *why = input_read_for_library (path, INPUT_4_MIB, &text);
    bool is_unreadable = why && errno != 0;
    input_erase (text);
    return is_unreadable ? NULL : why;
}

void input_erase (char *text)
{
    if (text)
        explicit_bzero (text, strlen (text));
    free (text);
}
