/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "os/program.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

char *program_neighbour (const char *relative)
{
    char self[PATH_MAX] = "", path[2 * PATH_MAX];
    if (readlink ("/proc/self/exe", self, sizeof self - 1) < 0)
        return NULL;
    snprintf (path, sizeof path, "%s/%s", dirname (self), relative);
    return realpath (path, NULL);
}

char *program_find (const char *name)
{
    char own_directory[NAME_MAX], relative[2 * NAME_MAX];
    snprintf (own_directory, sizeof own_directory, "../%s", name); /* a build tree has one for each program */
    const char *const directories[] = {".", "../sbin", "../bin", own_directory};
    char *path = NULL;
    for (size_t i = 0; !path && i < sizeof directories / sizeof *directories; i++) {
        snprintf (relative, sizeof relative, "%s/%s", directories[i], name);
        path = program_neighbour (relative);
    }
    return path;
}
