/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fiber.h - coroutines on the agent's thread, and the scheduler that runs them.
 *
 * A fiber runs until it sleeps, waits or blocks.  So fibers need no mutex for
 * the data that they share with each other and with the rest of the agent.
 * Only the scheduler's thread calls these functions, unless a comment says otherwise.
 */
#ifndef TXAGENT_FIBER_H
#define TXAGENT_FIBER_H

#include <poll.h>

#include <txcoord/txc_rm.h>

typedef struct scheduler scheduler_t;
typedef struct fiber fiber_t;
typedef void (fiber_fn) (void *arg);

/* Returns NULL if the system gives no file descriptor. */
scheduler_t *scheduler_new (void);
void scheduler_destroy (scheduler_t **self_p);

/* Waits until a fiber can run, one of the caller's n descriptors is ready, or until_ms (clock_ms) has come.
 * Sets the revents of these descriptors. */
void scheduler_poll (scheduler_t *self, struct pollfd *fds, size_t n, uint64_t until_ms);

/* Runs each fiber that can run now, once. */
void scheduler_run (scheduler_t *self);

/* Returns a fiber that will call run (arg).  keeps_thread: all its calls of fiber_block share one thread,
 * which ends with the fiber. */
fiber_t *fiber_new (scheduler_t *scheduler, fiber_fn *run, void *arg, bool keeps_thread);

/* True if the fiber's function has returned.  Only then can the fiber be destroyed. */
bool fiber_has_ended (const fiber_t *self);
void fiber_destroy (fiber_t **self_p);

/* Suspends the running fiber until fiber_wake, which does nothing to a fiber that does not sleep. */
void fiber_sleep (void);
void fiber_wake (fiber_t *self);

/* Calls a function on another thread, and suspends the running fiber until that function returns.  Outside of
 * a fiber, on any thread, this is a plain call. */
void fiber_block (fiber_fn *call, void *arg);

/* Calls a function on the fiber to which the caller belongs, and waits until it returns.  The caller is that
 * fiber, or a function that it has given to fiber_block.  The function may sleep, but must not block. */
void fiber_call_back (fiber_fn *call, void *arg);

/* Ends the thread that the running fiber keeps, if there is one, and suspends the fiber meanwhile. */
void fiber_end_thread (void);

/* The functions with which plugins wait.  Any thread. */
extern const txc_rm_loop_t fiber_waiting;

#endif
