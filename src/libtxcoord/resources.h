/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resources.h - tries whether the system grants descriptors and threads.
 *
 * libzmq aborts if it lacks these when it starts.  So the library first acquires and releases as many itself.
 * Another thread can still take them in between.
 */
#ifndef LIBTXCOORD_RESOURCES_H
#define LIBTXCOORD_RESOURCES_H

#include "base/error.h"

enum { RESOURCES_MAX = 16 };

/* Each returns TXC_OK if the process can have n more, or else TXC_EIO.  error can be NULL. */
int resources_check_fds (int n, errinfo_t *error);
int resources_check_threads (int n, errinfo_t *error);

#endif
