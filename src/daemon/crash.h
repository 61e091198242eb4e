/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crash.h - named points at which a test can kill or stop the daemon.
 *
 * A point's name is WHERE.WHAT, such as "append.before.COMMIT" or "send.after.VOTE".
 * --crash-at NAME[:COUNT] ends the process with SIGKILL when it passes this point for
 * the COUNT-th time, and --stop-at stops it with SIGSTOP.  With both options, the
 * process stops first, and visits of the other point count only after it has gone on.
 *
 * If TXC_CRASH_HITS in the environment names a file, the name of each point is appended
 * to that file at its first visit.  Without any of these, a point costs one test of a flag.
 *
 * Thread-safe.
 */
#ifndef DAEMON_CRASH_H
#define DAEMON_CRASH_H

#include "core/protocol/message.h"

/* All points with one WHERE; whats ends with NULL.  A list of sets ends with where NULL.  Both are static. */
typedef struct crash_set {
    const char *where;
    const char *const *whats;
} crash_set_t;

/* Arms what the command line and the environment ask for; kill_at and stop_at ("NAME" or "NAME:COUNT") may be
 * NULL. TXC_ECONFIG with error set if there is no such point.  To be called once, before there are
 * threads. */
int crash_init (const crash_set_t *sets, const char *kill_at, const char *stop_at, errinfo_t *error);

/* Prints every name, one a line, to stdout. */
void crash_list (const crash_set_t *sets);

extern bool crash_armed;
void crash_hit (const char *where, const char *what);
void crash_hit_send (const char *type);
void crash_hit_sent (void);

static inline void crash_point (const char *where, const char *what)
{
    if (__builtin_expect (crash_armed, 0))
        crash_hit (where, what);
}

/* The point "send.before.TYPE"; to be called before a message is handed to the network.  type is static. */
static inline void crash_send (const char *type)
{
    if (__builtin_expect (crash_armed, 0))
        crash_hit_send (type);
}

/* Passes the point "send.after.TYPE" for each type that this thread has sent since the last call.  Call it
 * after the flush.  Before the process is killed or stopped there, ZeroMQ's thread gets 100 ms to send the
 * bytes. */
static inline void crash_sent (void)
{
    if (__builtin_expect (crash_armed, 0))
        crash_hit_sent();
}

#endif
