/* SPDX-License-Identifier: Apache-2.0 */
/*
 * system.h - clocks, random numbers and signals of a daemon.
 */
#ifndef OS_SYSTEM_H
#define OS_SYSTEM_H

#include <stdint.h>
#include <signal.h>

uint64_t clock_ms (void);      /* monotonic, and goes on while the machine is suspended */
uint64_t clock_us (void);      /* monotonic */
uint64_t clock_wall_ms (void); /* since 1970, UTC */

/* A daemon calls one of these two before any thread exists.  With one heap, memory_give_back reaches all free
 * memory, but the threads share a lock.  That suits a daemon whose loop does most of the work.  Threads that
 * work in parallel need their own heaps, and each of these heaps keeps a little free memory. */
void memory_use_one_heap (void);
void memory_use_thread_heaps (void);

/* Gives free memory back to the system, at most every few seconds: a burst of messages can leave much of it.
 * Called in each round of a daemon's loop, by one thread. */
void memory_give_back (uint64_t now_ms);

/* Opens /dev/null for each of the descriptors 0, 1 and 2 that is closed.  Otherwise the next file or socket
 * would get this number, and then the program's messages.  Call it before anything is opened. */
void standard_files_reserve (void);

/* Returns a random number from the kernel, which is never 0. */
uint64_t random64 (void);

/* Blocks SIGTERM, SIGINT and SIGHUP, and writes these three to *set.  Call it before any other thread exists,
 * so that all threads inherit the mask. */
void signals_block (sigset_t *set);

/* Ignores SIGPIPE, and calls signals_block.  Returns a descriptor that becomes readable when one of the three
 * signals arrives, or -1 with errno. */
int signals_open (void);

/* Returns the next signal that has arrived, or 0. */
int signals_next (int fd);

#endif
