/* SPDX-License-Identifier: Apache-2.0 */
/* count_fsyncs.c - for LD_PRELOAD: each fsync only appends the first letter of the program's name to the file
 * that TXC_FSYNCS names. */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static int s_count (void)
{
    const char *path = getenv ("TXC_FSYNCS");
    int file = path ? open (path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (file < 0 || write (file, program_invocation_short_name, 1) != 1)
        abort();
    return close (file);
}

__attribute__ ((visibility ("default"))) int fsync (int fd)
{
    (void) fd;
    return s_count();
}

__attribute__ ((visibility ("default"))) int fdatasync (int fd)
{
    (void) fd;
    return s_count();
}
