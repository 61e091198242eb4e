/* SPDX-License-Identifier: Apache-2.0 */
/*
 * program.h - finds files relative to the running program.
 */
#ifndef OS_PROGRAM_H
#define OS_PROGRAM_H

/* Returns the absolute path of a file, given its path from the directory of the running program, or NULL if
 * there is no such file.  The caller frees the path. */
char *program_neighbour (const char *relative);

/* Returns the path of another program of txcoord, in a release, an installation or a build tree, or NULL.
 * PATH is not searched, because it could lead to another version.  The caller frees the path. */
char *program_find (const char *name);

#endif
