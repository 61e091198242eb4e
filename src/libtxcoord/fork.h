/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fork.h - what the library does about fork.
 *
 * A handler of pthread_atfork counts generations, so that whatever belongs to
 * the parent is recognised without a system call.
 */
#ifndef LIBTXCOORD_FORK_H
#define LIBTXCOORD_FORK_H

/* Installs the handlers, once.  Call it before the first object is made.  False: there was no memory. */
bool fork_init (void);

/* Returns 0 in the first process, and one more in each child. */
unsigned fork_generation (void);

/* This lock protects each client's pointer to its engine.  It is held across fork, so that a child never sees
 * it taken, or a pointer half changed.  No thread may hold it while it waits for anything. */
void fork_lock (void);
void fork_unlock (void);

/* Sleeps until fork_wake_all; gives the lock back meanwhile. */
void fork_wait (void);
void fork_wake_all (void);

/* Keeps a pointer to memory of the parent that this child can never free, for the sake of leak checkers. */
void fork_abandon (void *memory);

#endif
