/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file_xa.h - a small resource manager with an XA switch, for tests: counters in a folder, which
 * application and agent share as they would a server.
 *
 * Each committed branch is a line in the file `committed`, and each prepared branch is a file of its own, so
 * that both survive kill -9. The work of an unprepared branch is only in its thread's memory. The argument of
 * xa_open names the folder.
 */
#ifndef LIB_FILE_XA_H
#define LIB_FILE_XA_H

#include <xa.h>

/* The resource manager's own interface: adds to a counter in the branch that this thread has at rmid.  0, or
 * -1: it has none. */
int file_xa_add (int rmid, long delta);

/* The sum of all that is committed in the folder. */
long file_xa_sum (const char *folder);

#endif
