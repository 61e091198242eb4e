/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h - the event loop of the core, run by the threads that wait at it.
 *
 * Of the threads that wait for a call, one polls the sockets; the others sleep,
 * each on a semaphore of its own.  The polling thread completes the calls of
 * all.  When its own call is done, it wakes one of the others to poll.  (This is
 * the pattern of Schmidt et al., "Leader/Followers", 2000.)
 *
 * The background thread polls while no application thread does: it keeps
 * the session alive, repeats requests, and completes what nobody waits for.  A
 * thread that comes to wait takes the role from it; then the background thread sleeps
 * for at most NAP_MS, so that a busy application need not wake it.
 *
 * A transaction that must not block is armed instead of waiting.  When it can go
 * on, it enters the ready queue, which makes the client's descriptor readable.
 *
 * Functions take the loop's lock themselves, unless they say otherwise.  Semaphores are posted after the lock
 * was given back, so that no thread wakes up only to wait for the lock.
 */
#ifndef LIBTXCOORD_LOOP_H
#define LIBTXCOORD_LOOP_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "base/heap.h"
#include "libtxcoord/shell.h"

/* The state of a polling thread, which is either the thread of a call or the background thread. */
typedef struct poller {
    int fd;           /* an eventfd that ends its poll */
    bool polls;       /* the thread is in poll (2), and has not been woken through fd yet */
    uint64_t until;   /* when it returns by itself */
    unsigned version; /* of the descriptors that it polls */
} poller_t;

typedef enum waiter_state {
    WAITER_IDLE,
    WAITER_POLLS,    /* its thread polls the sockets for everybody */
    WAITER_SLEEPS,   /* its thread sleeps on `wake` */
    WAITER_PROMOTED, /* its thread was woken to poll */
    WAITER_ARMED,    /* the program's event loop waits for it */
    WAITER_READY     /* the waiter is in the ready queue */
} waiter_state_t;

/* A transaction, or a thread with a single call.  After each wait, its owner looks what has changed. */
typedef struct waiter {
    waiter_state_t state;
    bool is_woken; /* the present wait must end, or else the next one */
    list_t node;   /* on one of the loop's lists */
    heap_node_t timer;
    sem_t wake;
} waiter_t;

typedef enum cancel_state { CANCEL_POSSIBLE, CANCEL_REQUESTED, CANCEL_TOO_LATE } cancel_state_t;

/* Decides without a lock whether a transaction's cancellation or its commit has come first. */
typedef struct cancel {
    atomic_int state; /* cancel_state_t */
    uint64_t tx;      /* the core's handle */
    waiter_t *waiter;
    struct cancel *next;
} cancel_t;

typedef struct loop {
    pthread_mutex_t lock;
    int guest_state;           /* of the thread in loop_lock, for guest_leave */
    atomic_int arriving;       /* threads that are about to take the lock */
    cancel_t *_Atomic cancels; /* requests that the core has not seen yet */
    shell_t shell;
    heap_t timers; /* of waiters; has room for all attached ones */
    size_t n_attached;

    /* Threads that wait */
    list_t sleeping;   /* the longest waiting first */
    list_t wakes;      /* waiters whose threads are woken when the lock is given back */
    waiter_t *polling; /* POLLS or PROMOTED; NULL: the background thread polls, or nobody */
    poller_t call_poller, background_poller;

    /* The program's event loop */
    unsigned n_armed;
    list_t ready;
    int ready_fd; /* an eventfd that is readable while `ready` has a waiter */
    int epoll_fd; /* the client's descriptor: it has ready_fd, and the sockets of armed waiters */
    int n_sockets;

    /* The background thread */
    bool background_sleeps, stopping;
    bool is_beginning; /* the thread with the lock will wait next, so its timers need not wake this one */
    uint64_t background_until; /* how long it sleeps */
    pthread_cond_t background_wake;
    pthread_t background_thread;
} loop_t;

/* Takes core and link, whatever it returns, and starts the background thread.  TXC_EIO if the system has
 * no thread or descriptor left; TXC_ENOMEM. */
int loop_init (loop_t *self, client_t *core, link_t *link, errinfo_t *error);

/* Stops the background thread and frees everything.  No other thread may be inside. */
void loop_fini (loop_t *self);

/* Begins a call, and returns.  Unless call is NULL or done, loop_wait or loop_arm must follow.
 * event->operation and event->now_ms are filled in. */
void loop_begin (loop_t *self, client_event_t *event, client_call_t *call);

/* Initializes and begins a call, and waits until it is done.  *tx as in client_step. */
void loop_run (loop_t *self, client_event_t *event, client_call_t *call, uint64_t *tx);

/* Waits until the waiter is woken, or until this time, which can be NEVER_MS. */
void loop_wait (loop_t *self, waiter_t *waiter, uint64_t until_ms);

/* Lets loop_next_ready return the waiter when loop_wait would return, or when one of the n sockets has one of
 * its events.  loop_disarm must follow, with the same sockets. */
void loop_arm (loop_t *self, waiter_t *waiter, uint64_t until_ms, const struct pollfd *sockets, int n);
void loop_disarm (loop_t *self, waiter_t *waiter, const struct pollfd *sockets, int n);

/* Takes the first waiter from the ready queue.  NULL: it is empty. */
waiter_t *loop_next_ready (loop_t *self);

/* Cancels a transaction.  False: it is too late.  This function takes no lock, and is async-signal-safe.
 * It puts `cancel` on a list, which the next thread that takes the lock empties.  So take the lock before you
 * free `cancel`. */
bool loop_cancel (loop_t *self, cancel_t *cancel);

/* Calls poll (2), and takes no lock.  A signal ends the wait.  If the system refuses the call, this function
 * pauses, and reports all descriptors as ready. */
void loop_poll (struct pollfd *fds, int n, int timeout_ms);

/* Sends a ROLLBACK_NOTICE to the leader, past the core (notices.h).  Does not wait. */
void loop_send_notice (loop_t *self, const msg_t *notice);

const client_t *loop_lock (loop_t *self);

/* Announces the completed calls, sends the queued messages, and gives the lock back. */
void loop_unlock (loop_t *self);

/* --- These functions need the lock. --- */

/* Initializes a waiter.  False: there is no memory for its timer. */
bool loop_attach (loop_t *self, waiter_t *waiter);

/* Announces the completed calls, and then forgets a waiter that is not armed. */
void loop_detach (loop_t *self, waiter_t *waiter);

void loop_wake (loop_t *self, waiter_t *waiter);

/* Must precede OP_COMMIT.  Afterwards the core has seen the cancellation, or none is possible. */
void loop_forbid_cancel (loop_t *self, cancel_t *cancel);

#endif
