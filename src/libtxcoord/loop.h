/*
 * loop.h - the event loop of a session, run by the threads that wait at it.
 *
 * Of the threads that wait for a call, one polls the sockets; the others sleep,
 * each on a semaphore of its own.  The polling thread completes the calls of
 * all.  When its own call is done, it wakes one of the others to poll.  (This is
 * the pattern of Schmidt et al., "Leader/Followers", 2000.)
 *
 * The background thread polls while no application thread does: it keeps
 * the session alive, repeats requests, and completes what nobody waits for.  A
 * thread that comes to wait takes the role from it; then the background thread sleeps
 * until the session's next timer, so that a busy application wakes it a few
 * times a second at most.
 *
 * All functions take the loop's lock themselves.  Semaphores are posted after
 * it was given back, so that no thread wakes up only to wait for the lock.
 */
#ifndef LIBTXCOORD_LOOP_H
#define LIBTXCOORD_LOOP_H

#include <pthread.h>
#include <stdatomic.h>

#include "libtxcoord/runner.h"

/* The state of a polling thread, which is either the thread of a call or the background thread. */
typedef struct poller {
    int fd;           /* an eventfd that ends its poll */
    bool polls;       /* the thread is in poll (2), and has not been woken through fd yet */
    uint64_t until;   /* when it returns by itself */
    unsigned version; /* of the descriptors that it polls */
} poller_t;

typedef struct loop {
    pthread_mutex_t lock;
    atomic_int arriving; /* threads about to take the lock in order to send */
    runner_t runner;
    list_t sleeping;      /* calls with CALL_SLEEPS, the longest waiting first */
    list_t wakes;         /* calls whose threads are to be woken when the lock is given back */
    list_t orphans;       /* calls that nobody will wait for */
    call_t *polling_call; /* with CALL_POLLS or CALL_PROMOTED; NULL: the background thread polls, or nobody */
    poller_t call_poller, background_poller;
    unsigned background; /* calls under way whose completion no thread waits for */
    bool background_sleeps, stopping;
    uint64_t background_until; /* how long it sleeps */
    pthread_cond_t background_wake;
    pthread_t background_thread;
} loop_t;

/* Takes session and link, whatever it returns, and starts the background thread.  TXC_EIO if the system has
 * no thread or descriptor left. */
int loop_init (loop_t *self, session_t *session, link_t *link, errinfo_t *error);

/* Stops the background thread and frees everything.  No other thread may be inside. */
void loop_fini (loop_t *self);

/* Begins a call and returns; event->operation and event->now_ms are filled in.  *tx as in session_step.
 */
void loop_begin (loop_t *self, session_event_t *event, call_t *call, uint64_t *tx);

/* Begins a call and waits until it is done. */
void loop_run (loop_t *self, session_event_t *event, call_t *call, uint64_t *tx);

/* Begins n calls as the parts of `whole`, and waits until that is done.  The messages of the parts leave
 * together. If all parts succeed and whole->then is set, this operation follows without waking the calling
 * thread. */
void loop_run_all (loop_t *self, int n, session_event_t *events, call_t *parts, call_t *whole);

/* Waits until a call that was begun is done. */
void loop_wait (loop_t *self, call_t *call);

bool loop_is_done (loop_t *self, const call_t *call);

/* Lets fd, an eventfd that is not owned, become readable when the call is done. */
void loop_notify (loop_t *self, call_t *call, int fd);

/* Takes a call from call_new that nobody will wait for. */
void loop_orphan (loop_t *self, call_t **call_p);

/* Sends a message to the leader once, past the session.  Does not wait, and the message can be lost. */
void loop_tell_leader (loop_t *self, const msg_t *message);

/* To look at the session; the lock is held until loop_unlock. */
const session_t *loop_lock (loop_t *self);
void loop_unlock (loop_t *self);

#endif
