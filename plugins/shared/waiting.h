/*
 * waiting.h - how the plugins for PostgreSQL and MariaDB wait.
 *
 * The agent runs branches as coroutines of its loop (txc_rm_loop_t).  A branch
 * must therefore wait only through these functions, and hold no mutex when it
 * calls them.  On an ordinary thread, and in a program without a loop, they
 * simply block.
 */
#ifndef SHARED_WAITING_H
#define SHARED_WAITING_H

#include <poll.h>

#include <txcoord/txc_rm.h>

/* Implements txc_rm_switch_t.use_loop. */
void waiting_use_loop (const txc_rm_loop_t *loop);

/* Reads the monotonic clock, for the limits of waits. */
uint64_t waiting_now_ms (void);

/* These are the functions of txc_rm_loop_t. */
bool waiting_for (int fd, short events, int timeout_ms);
void waiting_yield (void);
void waiting_block (void (*call) (void *arg), void *arg);

/* Implements txc_rm_switch_t.clear_thread: empties OpenSSL's queue of errors.  Each thread has one queue, and
 * OpenSSL would take an old entry as the failure of the next connection that has to wait. */
void waiting_clear_thread (void);

/* True if OpenSSL holds received bytes of this SSL object, which poll(2) does not show.  ssl may be NULL. */
bool waiting_has_bytes (const void *ssl);

#endif
