/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fork.h - what the library does about fork.
 *
 * A handler of pthread_atfork counts generations, so that whatever belongs to
 * the parent is recognised without a system call.
 */
#ifndef LIBTXCOORD_FORK_H
#define LIBTXCOORD_FORK_H

#include <stdbool.h>

/* Installs the handlers, once; before the first object is made.  False: there was no memory for them. */
bool fork_init (void);

/* 0 in the first process, one more in each child. */
unsigned fork_generation (void);

/* The lock of every client's choice of its engine.  It is held across fork, so that a child never sees it
 * taken, nor a choice half made.  Never held while waiting for anything. */
void fork_lock (void);
void fork_unlock (void);

/* Sleeps until fork_wake_all; gives the lock back meanwhile. */
void fork_wait (void);
void fork_wake_all (void);

/* Takes note of memory of the parent's that this child can never free: it stays reachable for leak checkers.
 */
void fork_abandon (void *memory);

#endif
