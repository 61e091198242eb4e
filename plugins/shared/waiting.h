/* SPDX-License-Identifier: Apache-2.0 */
/*
 * waiting.h - how the plugins for PostgreSQL and MariaDB wait.
 *
 * The agent runs the branches of a plugin with use_loop as coroutines of its loop (txc_rm_loop_t).  Such a
 * branch must wait only through these functions, and hold no mutex when it calls them.  On an ordinary
 * thread, and in a plugin without use_loop, these functions simply block.
 */
#ifndef SHARED_WAITING_H
#define SHARED_WAITING_H

#include <poll.h>

#include <txcoord/txc_rm.h>

enum { WAITING_FENCE_MS = 5000 }; /* how long a plugin waits until a session that it has ended is gone */

/* Implements txc_rm_switch_t.use_loop. */
void waiting_use_loop (const txc_rm_loop_t *loop);

/* Reads the monotonic clock, for the limits of waits. */
uint64_t waiting_now_ms (void);

/* These are the functions of txc_rm_loop_t. */
bool waiting_for (int fd, short events, int timeout_ms);
void waiting_yield (void);
void waiting_block (void (*call) (void *arg), void *arg);

/* Releases the plugin's second descriptor of a socket that the client library has closed, so that the server
 * notices. cut_off may be using the descriptor, so it is not closed, but redirected to /dev/null.  fd may be
 * -1. */
void waiting_release (int fd);

#endif
