#include "config.h"

#include "libtxcoord/loop.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"

enum {
    POLL_FDS = 1 + 16 + AGENTS_MAX * 4, /* the eventfd, the coordinators, the agents */
    BATCH_MAX = 16,                     /* messages that may be left for an arriving thread to send */
    NAP_MS = 20                         /* how long the background thread leaves the polling to the callers */
};

/* --- waking ---------------------------------------------------------------- */

static void s_signal (int fd)
{
    uint64_t one = 1;
    ssize_t rc = write (fd, &one, sizeof one);
    ASSERT (rc == (ssize_t) sizeof one || errno == EAGAIN);
}

static void s_unsignal (int fd)
{
    uint64_t count;
    ssize_t rc = read (fd, &count, sizeof count);
    ASSERT (rc == (ssize_t) sizeof count || errno == EAGAIN);
}

static void s_end_poll (poller_t *poller)
{
    if (poller->polls)
        s_signal (poller->fd);
    poller->polls = false;
}

/* Announces that a call is done: signals the call's eventfd, wakes the waiting thread, or frees an orphaned
 * call. */
static void s_tell (loop_t *self, call_t *call)
{
    if (call->background) {
        ASSERT (self->background > 0);
        self->background--;
    }
    if (call->notify_fd >= 0)
        s_signal (call->notify_fd);
    switch (call->wait) {
    case CALL_SLEEPS:
        call->wait = CALL_RELEASED;
        list_remove (&call->node);
        list_append (&self->wakes, &call->node);
        break;
    case CALL_POLLS:
        s_end_poll (&self->call_poller);
        break;
    case CALL_IDLE:
        if (call->orphaned) {
            list_remove (&call->node);
            call_destroy (&call);
        }
        break;
    case CALL_PROMOTED: /* the call's thread was already woken */
        break;
    case CALL_RELEASED:
        NEVER();
    }
}

/* Interrupts the polling thread if the descriptors have changed or a timer is due earlier.  Wakes the
 * background thread if no thread polls and there is work for it. */
static void s_check_poller (loop_t *self)
{
    uint64_t next_ms = runner_next_ms (&self->runner);
    poller_t *poller = self->polling_call ? &self->call_poller : &self->background_poller;
    if (poller->polls && (poller->version != link_version (self->runner.link) || next_ms < poller->until))
        s_end_poll (poller);
    if (!self->polling_call && self->background_sleeps &&
        (self->background > 0 || next_ms < self->background_until)) {
        pthread_cond_signal (&self->background_wake);
        self->background_sleeps = false;
    }
}

static void s_enter (loop_t *self)
{
    int rc = pthread_mutex_lock (&self->lock);
    ASSERT (rc == 0);
}

/* Releases the lock, and then wakes the threads whose calls are done or that must take over the polling. */
static void s_leave (loop_t *self)
{
    list_t *node;
    while ((node = list_take_first (&self->runner.done)) != NULL)
        s_tell (self, CONTAINER (node, call_t, completed));
    /* If any thread sleeps, another one must poll for it. */
    ASSERT (self->polling_call || list_is_empty (&self->sleeping));
    s_check_poller (self);
    list_t wakes;
    list_init (&wakes);
    while ((node = list_take_first (&self->wakes)) != NULL)
        list_append (&wakes, node);
    int rc = pthread_mutex_unlock (&self->lock);
    ASSERT (rc == 0);
    /* After sem_post, the woken thread may free the call at once, so the call is taken off the list first. */
    while ((node = list_take_first (&wakes)) != NULL)
        sem_post (&CONTAINER (node, call_t, node)->wake);
}

/* --- polling --------------------------------------------------------------- */

/* Polls once.  The lock is released during the wait. */
static void s_poll (loop_t *self, poller_t *poller)
{
    struct pollfd fds[POLL_FDS];
    fds[0] = (struct pollfd){.fd = poller->fd, .events = POLLIN};
    int n = 1 + link_fds (self->runner.link, fds + 1, POLL_FDS - 1);
    uint64_t now_ms = runner_now_ms();
    poller->version = link_version (self->runner.link);
    poller->until = runner_next_ms (&self->runner);
    int timeout = -1;
    if (poller->until <= now_ms)
        timeout = 0;
    else if (poller->until - now_ms < INT32_MAX)
        timeout = (int) (poller->until - now_ms);
    poller->polls = true;
    s_leave (self);
    int rc = poll (fds, (nfds_t) n, timeout); /* the caller treats EINTR like any other wake-up */
    s_enter (self);
    poller->polls = false;
    if (rc < 0)
        return;
    link_polled (self->runner.link, fds + 1, n - 1);
    if (fds[0].revents)
        s_unsignal (poller->fd);
}

/* Stops polling, and wakes the thread that has slept longest to poll. */
static void s_hand_over (loop_t *self)
{
    self->polling_call = NULL;
    list_t *node = list_take_first (&self->sleeping);
    if (node) {
        self->polling_call = CONTAINER (node, call_t, node);
        self->polling_call->wait = CALL_PROMOTED;
        list_append (&self->wakes, node);
    }
}

/* Polls for all threads until this call is done.  The call is still polling_call afterwards. */
static void s_poll_until_done (loop_t *self, call_t *call)
{
    self->polling_call = call;
    call->wait = CALL_POLLS;
    s_end_poll (&self->background_poller);
    while (!call->done) {
        s_poll (self, &self->call_poller);
        runner_turn (&self->runner);
    }
    call->wait = CALL_IDLE;
}

/* Sleeps until the call is done or its thread is to poll.  The lock is given back; it is held again only if
 * the result is CALL_PROMOTED. */
static call_wait_t s_sleep (loop_t *self, call_t *call)
{
    call->wait = CALL_SLEEPS;
    list_append (&self->sleeping, &call->node);
    s_leave (self);
    while (sem_wait (&call->wake) != 0)
        ASSERT (errno == EINTR);
    if (call->wait == CALL_RELEASED)
        return CALL_RELEASED;
    s_enter (self);
    ASSERT (call->wait == CALL_PROMOTED);
    call->wait = CALL_IDLE;
    return CALL_PROMOTED;
}

/* Waits until the call is done.  The caller holds the lock, and this function releases it. */
static void s_wait (loop_t *self, call_t *call)
{
    while (!call->done) {
        /* A thread that was woken to poll and is not awake yet gives way to a thread that is. */
        if (!self->polling_call || self->polling_call == call || self->polling_call->wait == CALL_PROMOTED) {
            s_poll_until_done (self, call);
        } else if (s_sleep (self, call) == CALL_RELEASED) {
            call->wait = CALL_IDLE;
            return;
        }
    }
    if (self->polling_call == call)
        s_hand_over (self);
    s_leave (self);
}

/* --- calls ------------------------------------------------------------------- */

/* Takes the lock, and begins n calls.  When threads queue at the lock, the last of them sends for all. */
static void s_begin (loop_t *self, int n, session_event_t *events, call_t *calls, uint64_t *tx)
{
    atomic_fetch_add_explicit (&self->arriving, 1, memory_order_relaxed);
    s_enter (self);
    int others = atomic_fetch_sub_explicit (&self->arriving, 1, memory_order_relaxed) - 1;
    for (int i = 0; i < n; i++) {
        if (calls[i].background)
            self->background++;
        runner_begin (&self->runner, &events[i], &calls[i], tx);
    }
    if (others == 0 || self->runner.unsent >= BATCH_MAX)
        runner_turn (&self->runner);
}

void loop_begin (loop_t *self, session_event_t *event, call_t *call, uint64_t *tx)
{
    s_begin (self, 1, event, call, tx);
    s_leave (self);
}

void loop_run (loop_t *self, session_event_t *event, call_t *call, uint64_t *tx)
{
    s_begin (self, 1, event, call, tx);
    s_wait (self, call);
}

void loop_run_all (loop_t *self, int n, session_event_t *events, call_t *parts, call_t *whole)
{
    ASSERT (n > 0);
    whole->n_running = n;
    for (int i = 0; i < n; i++)
        parts[i].whole = whole;
    s_begin (self, n, events, parts, NULL);
    s_wait (self, whole);
}

void loop_wait (loop_t *self, call_t *call)
{
    s_enter (self);
    s_wait (self, call);
}

bool loop_is_done (loop_t *self, const call_t *call)
{
    s_enter (self);
    bool done = call->done;
    s_leave (self);
    return done;
}

void loop_notify (loop_t *self, call_t *call, int fd)
{
    s_enter (self);
    call->notify_fd = fd;
    if (call->done)
        s_signal (fd);
    s_leave (self);
}

void loop_orphan (loop_t *self, call_t **call_p)
{
    call_t *call = *call_p;
    *call_p = NULL;
    s_enter (self);
    call->notify_fd = -1;
    call->orphaned = true;
    if (call->done)
        call_destroy (&call);
    else
        list_append (&self->orphans, &call->node);
    s_leave (self);
}

void loop_tell_leader (loop_t *self, const msg_t *message)
{
    ASSERT (message->route == ROUTE_LEADER);
    s_enter (self);
    link_send (self->runner.link, session_leader (self->runner.session), message);
    runner_turn (&self->runner);
    s_leave (self);
}

const session_t *loop_lock (loop_t *self)
{
    s_enter (self);
    return self->runner.session;
}

void loop_unlock (loop_t *self)
{
    s_leave (self);
}

/* --- the background thread ---------------------------------------------------------------- */

static void s_background_poll (loop_t *self)
{
    runner_turn (&self->runner);
    while (!self->polling_call && !self->stopping) {
        s_poll (self, &self->background_poller);
        if (!self->polling_call)
            runner_turn (&self->runner);
    }
}

/* The background thread sleeps while an application's thread polls, and is not woken when that thread stops.
 * A busy application makes its next call very soon, and waking the background thread in between would cost
 * more than a call. */
static void s_background_sleep (loop_t *self)
{
    ASSERT (list_is_empty (&self->runner.done) && list_is_empty (&self->wakes));
    uint64_t next_ms = runner_next_ms (&self->runner), now_ms = runner_now_ms();
    self->background_until = next_ms < now_ms + NAP_MS ? next_ms : now_ms + NAP_MS;
    self->background_sleeps = true;
    struct timespec until; /* a condition variable cannot use the session's CLOCK_BOOTTIME */
    clock_gettime (CLOCK_MONOTONIC, &until);
    until.tv_nsec += self->background_until > now_ms ? (long) (self->background_until - now_ms) * 1000000 : 0;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_cond_timedwait (&self->background_wake, &self->lock, &until);
    self->background_sleeps = false;
}

static void *s_background (void *arg)
{
    loop_t *self = arg;
    s_enter (self);
    while (!self->stopping) {
        if (self->polling_call)
            s_background_sleep (self);
        else
            s_background_poll (self);
    }
    s_leave (self);
    return NULL;
}

/* The background thread takes no signal: handlers run on the application's threads. */
static int s_background_start (loop_t *self)
{
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    int rc = pthread_create (&self->background_thread, NULL, s_background, self);
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return rc;
}

static void s_background_stop (loop_t *self)
{
    s_enter (self);
    self->stopping = true;
    s_end_poll (&self->background_poller);
    pthread_cond_signal (&self->background_wake);
    s_leave (self);
    pthread_join (self->background_thread, NULL);
}

/* --- life ------------------------------------------------------------------------ */

static void s_free (loop_t *self)
{
    runner_fini (&self->runner);
    if (self->call_poller.fd >= 0)
        close (self->call_poller.fd);
    if (self->background_poller.fd >= 0)
        close (self->background_poller.fd);
    pthread_cond_destroy (&self->background_wake);
    pthread_mutex_destroy (&self->lock);
}

int loop_init (loop_t *self, session_t *session, link_t *link, errinfo_t *error)
{
    memset (self, 0, sizeof *self);
    pthread_condattr_t monotonic;
    int rc = pthread_condattr_init (&monotonic);
    ASSERT (rc == 0);
    rc = pthread_condattr_setclock (&monotonic, CLOCK_MONOTONIC);
    ASSERT (rc == 0);
    rc = pthread_cond_init (&self->background_wake, &monotonic);
    ASSERT (rc == 0);
    pthread_condattr_destroy (&monotonic);
    rc = pthread_mutex_init (&self->lock, NULL);
    ASSERT (rc == 0);
    list_init (&self->sleeping);
    list_init (&self->wakes);
    list_init (&self->orphans);
    runner_init (&self->runner, session, link);
    self->call_poller.fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    self->background_poller.fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (self->call_poller.fd < 0 || self->background_poller.fd < 0) {
        error_set (error, TXC_EIO, "cannot make an eventfd: %s", strerror (errno));
        s_free (self);
        return TXC_EIO;
    }
    rc = s_background_start (self);
    if (rc != 0) {
        error_set (error, TXC_EIO, "cannot start a thread: %s", strerror (rc));
        s_free (self);
        return TXC_EIO;
    }
    return TXC_OK;
}

void loop_fini (loop_t *self)
{
    s_background_stop (self);
    ASSERT (!self->polling_call && list_is_empty (&self->sleeping));
    list_t *node;
    while ((node = list_take_first (&self->orphans)) != NULL) {
        call_t *call = CONTAINER (node, call_t, node);
        call_destroy (&call);
    }
    s_free (self);
}
