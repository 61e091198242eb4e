/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/loop.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "os/guest.h"

enum {
    POLL_FDS = 1 + 16 + AGENTS_MAX * 4, /* the eventfd, the coordinators, the agents */
    UNSENT_MAX = 16,                    /* messages that may be left for an arriving thread to send */
    REFUSED_MS = 2, /* how often sockets are tried while the system refuses to wait for them */
    NAP_MS = 20     /* how long the background thread leaves the polling to the callers */
};

_Static_assert(ATOMIC_INT_LOCK_FREE == 2 && ATOMIC_POINTER_LOCK_FREE == 2, "for signal handlers");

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

void loop_wake (loop_t *self, waiter_t *waiter)
{
    heap_set (&self->timers, &waiter->timer, NEVER_MS);
    waiter->is_woken = true;
    switch (waiter->state) {
    case WAITER_SLEEPS: /* its thread returns without taking the lock again */
        waiter->is_woken = false;
        waiter->state = WAITER_IDLE;
        list_remove (&waiter->node);
        list_append (&self->wakes, &waiter->node);
        break;
    case WAITER_POLLS:
        s_end_poll (&self->call_poller);
        break;
    case WAITER_ARMED:
        self->n_armed--;
        waiter->state = WAITER_READY;
        if (list_is_empty (&self->ready))
            s_signal (self->ready_fd);
        list_append (&self->ready, &waiter->node);
        break;
    default:
        break;
    }
}

/* Announces the calls that the core has completed.  Their callbacks can begin and complete more. */
static void s_announce (loop_t *self)
{
    for (list_t *node; (node = list_take_first (&self->shell.done)) != NULL;) {
        client_call_t *call = CONTAINER (node, client_call_t, completed);
        waiter_t *waiter = call->waiter;
        call->done = true; /* the waiter's owner may free the call from now on */
        if (waiter)
            loop_wake (self, waiter);
        else
            call->on_done (call->arg);
    }
}

/* --- cancellation ----------------------------------------------------------- */

bool loop_cancel (loop_t *self, cancel_t *cancel)
{
    int state = CANCEL_POSSIBLE;
    if (!atomic_compare_exchange_strong (&cancel->state, &state, CANCEL_REQUESTED))
        return state == CANCEL_REQUESTED;

    cancel->next = self->cancels;
    while (!atomic_compare_exchange_weak (&self->cancels, &cancel->next, cancel))
        continue;

    s_signal (self->call_poller.fd);
    s_signal (self->background_poller.fd);
    return true;
}

static void s_cancel (loop_t *self, const cancel_t *cancel)
{
    shell_begin (&self->shell, &(client_event_t){.op = OP_CANCEL, .tx = cancel->tx}, NULL, NULL);
    loop_wake (self, cancel->waiter);
}

static void s_take_cancels (loop_t *self)
{
    if (!self->cancels)
        return;
    for (const cancel_t *cancel = atomic_exchange (&self->cancels, NULL); cancel; cancel = cancel->next)
        s_cancel (self, cancel);
}

void loop_forbid_cancel (loop_t *self, cancel_t *cancel)
{
    int state = CANCEL_POSSIBLE;
    atomic_compare_exchange_strong (&cancel->state, &state, CANCEL_TOO_LATE);
    if (state == CANCEL_REQUESTED) /* the request may not be on the list yet */
        s_cancel (self, cancel);
}

/* --- the lock ---------------------------------------------------------------- */

/* Does all work that is due now. */
static void s_turn (loop_t *self)
{
    s_take_cancels (self);
    do {
        shell_turn (&self->shell);
        s_announce (self);
    } while (self->shell.unsent > 0);

    for (heap_node_t *timer; (timer = heap_pop (&self->timers, shell_now_ms())) != NULL;)
        loop_wake (self, CONTAINER (timer, waiter_t, timer));
}

/* Finishes the work of the thread that has the lock.  When threads queue at the lock, the last of them sends
 * for all. */
static void s_finish_locked_work (loop_t *self)
{
    s_announce (self);
    unsigned unsent = self->shell.unsent;
    if (unsent >= UNSENT_MAX || (unsent > 0 && self->arriving == 0))
        s_turn (self);
}

static uint64_t s_next_ms (const loop_t *self)
{
    return earlier_ms (shell_next_ms (&self->shell), heap_next_ms (&self->timers));
}

/* Interrupts the polling thread if the descriptors have changed or a timer is due earlier.  Wakes the
 * background thread if no thread polls and there is work for it. */
static void s_check_poller (loop_t *self)
{
    uint64_t next_ms = s_next_ms (self);
    poller_t *poller = self->polling ? &self->call_poller : &self->background_poller;
    if (poller->polls && (poller->version != link_version (self->shell.link) || next_ms < poller->until))
        s_end_poll (poller);

    bool has_work = self->n_armed > 0 || (next_ms < self->background_until && !self->is_beginning);
    self->is_beginning = false;
    if (!self->polling && self->background_sleeps && has_work) {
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
    ASSERT (list_is_empty (&self->shell.done));

    /* If any thread sleeps, another one must poll for it. */
    ASSERT (self->polling || list_is_empty (&self->sleeping));

    s_check_poller (self);
    list_t wakes;
    list_take (&wakes, &self->wakes);

    int rc = pthread_mutex_unlock (&self->lock);
    ASSERT (rc == 0);

    /* After sem_post, the woken thread may free the waiter at once, so it is taken off the list first. */
    for (list_t *node; (node = list_take_first (&wakes)) != NULL;)
        sem_post (&CONTAINER (node, waiter_t, node)->wake);
}

const client_t *loop_lock (loop_t *self)
{
    int guest_state = guest_enter();
    self->arriving++;
    s_enter (self);
    self->arriving--;
    self->guest_state = guest_state;
    s_take_cancels (self);
    return self->shell.core;
}

void loop_unlock (loop_t *self)
{
    int guest_state = self->guest_state;
    s_finish_locked_work (self);
    s_leave (self);
    guest_leave (guest_state);
}

/* --- polling --------------------------------------------------------------- */

void loop_poll (struct pollfd *fds, int n, int timeout_ms)
{
    if (poll (fds, (nfds_t) n, timeout_ms) >= 0 || errno == EINTR)
        return;

    nanosleep (&(struct timespec){.tv_nsec = REFUSED_MS * 1000000}, NULL);
    for (int i = 0; i < n; i++)
        fds[i].revents = fds[i].events;
}

/* Polls once.  The lock is released during the wait. */
static void s_poll (loop_t *self, poller_t *poller)
{
    struct pollfd fds[POLL_FDS];
    fds[0] = (struct pollfd){.fd = poller->fd, .events = POLLIN};
    int n = 1 + link_fds (self->shell.link, fds + 1, POLL_FDS - 1);

    uint64_t now_ms = shell_now_ms();
    poller->version = link_version (self->shell.link);
    poller->until = s_next_ms (self);
    int timeout = -1;
    if (poller->until <= now_ms)
        timeout = 0;
    else if (poller->until - now_ms < INT32_MAX)
        timeout = (int) (poller->until - now_ms);

    poller->polls = true;
    s_leave (self);
    loop_poll (fds, n, timeout);
    s_enter (self);

    poller->polls = false;
    link_polled (self->shell.link, fds + 1, n - 1);
    if (fds[0].revents)
        s_unsignal (poller->fd);
}

/* Stops polling, and wakes the thread that has slept longest to poll. */
static void s_hand_over (loop_t *self)
{
    self->polling = NULL;
    list_t *node = list_take_first (&self->sleeping);
    if (node) {
        self->polling = CONTAINER (node, waiter_t, node);
        self->polling->state = WAITER_PROMOTED;
        list_append (&self->wakes, node);
    }
}

/* Polls for all threads until this waiter is woken.  It is still self->polling afterwards. */
static void s_poll_until_woken (loop_t *self, waiter_t *waiter)
{
    self->polling = waiter;
    waiter->state = WAITER_POLLS;
    s_end_poll (&self->background_poller);
    while (!waiter->is_woken) {
        s_poll (self, &self->call_poller);
        s_turn (self);
    }
}

/* Gives the lock back, and sleeps.  True: the thread must poll, and has the lock again.  False: the waiter
 * was woken. */
static bool s_sleep (loop_t *self, waiter_t *waiter)
{
    waiter->state = WAITER_SLEEPS;
    list_append (&self->sleeping, &waiter->node);
    s_leave (self);

    while (sem_wait (&waiter->wake) != 0)
        ASSERT (errno == EINTR);
    if (waiter->state != WAITER_PROMOTED)
        return false;
    s_enter (self);
    return true;
}

/* Waits until the waiter is woken.  The caller has called loop_lock, and this function releases the lock. */
static void s_wait (loop_t *self, waiter_t *waiter)
{
    int guest_state = self->guest_state;
    s_finish_locked_work (self);

    while (!waiter->is_woken) {
        /* A thread that was woken to poll and is not awake yet gives way to a thread that is. */
        if (!self->polling || self->polling->state == WAITER_PROMOTED) {
            s_poll_until_woken (self, waiter);
        } else if (!s_sleep (self, waiter)) {
            guest_leave (guest_state);
            return;
        }
    }

    waiter->is_woken = false;
    waiter->state = WAITER_IDLE;
    heap_set (&self->timers, &waiter->timer, NEVER_MS);

    if (self->polling == waiter)
        s_hand_over (self);
    s_leave (self);
    guest_leave (guest_state);
}

/* --- waiters and calls --------------------------------------------------------- */

static void s_waiter_init (waiter_t *waiter)
{
    *waiter = (waiter_t){.state = WAITER_IDLE};
    int rc = sem_init (&waiter->wake, 0, 0);
    ASSERT (rc == 0);
}

bool loop_attach (loop_t *self, waiter_t *waiter)
{
    if (!heap_reserve (&self->timers, self->n_attached + 1))
        return false;
    self->n_attached++;
    s_waiter_init (waiter);
    return true;
}

void loop_detach (loop_t *self, waiter_t *waiter)
{
    ASSERT (waiter->state == WAITER_IDLE);
    s_announce (self);
    self->n_attached--;
    sem_destroy (&waiter->wake);
}

void loop_begin (loop_t *self, client_event_t *event, client_call_t *call)
{
    loop_lock (self);
    shell_begin (&self->shell, event, call, NULL);
    self->is_beginning = call != NULL;
    loop_unlock (self);
}

void loop_run (loop_t *self, client_event_t *event, client_call_t *call, uint64_t *tx)
{
    waiter_t waiter;
    s_waiter_init (&waiter);
    *call = (client_call_t){.waiter = &waiter};

    loop_lock (self);
    shell_begin (&self->shell, event, call, tx);
    s_wait (self, &waiter);

    call->waiter = NULL;
    sem_destroy (&waiter.wake);
}

void loop_wait (loop_t *self, waiter_t *waiter, uint64_t until_ms)
{
    loop_lock (self);
    heap_set (&self->timers, &waiter->timer, until_ms);
    s_wait (self, waiter);
}

void loop_send_notice (loop_t *self, const msg_t *notice)
{
    const char *leader = client_leader (loop_lock (self));
    notices_send (&self->shell.notices, self->shell.link, leader, notice, shell_now_ms());
    self->shell.unsent++;
    loop_unlock (self);
}

/* --- the program's event loop --------------------------------------------------- */

void loop_arm (loop_t *self, waiter_t *waiter, uint64_t until_ms, const struct pollfd *sockets, int n)
{
    loop_lock (self);
    ASSERT (waiter->state == WAITER_IDLE);

    for (int i = 0; i < n; i++) {
        struct epoll_event event = {.events = EPOLLONESHOT, .data.ptr = waiter};
        if (sockets[i].events & POLLIN)
            event.events |= EPOLLIN;
        if (sockets[i].events & POLLOUT)
            event.events |= EPOLLOUT;
        if (epoll_ctl (self->epoll_fd, EPOLL_CTL_ADD, sockets[i].fd, &event) != 0)
            until_ms = shell_now_ms() + REFUSED_MS;
    }

    self->n_sockets += n;
    self->n_armed++;
    waiter->state = WAITER_ARMED;
    heap_set (&self->timers, &waiter->timer, until_ms);

    if (waiter->is_woken)
        loop_wake (self, waiter);
    loop_unlock (self);
}

static void s_leave_queue (loop_t *self, waiter_t *waiter)
{
    waiter->state = WAITER_IDLE;
    list_remove (&waiter->node);
    if (list_is_empty (&self->ready))
        s_unsignal (self->ready_fd);
}

void loop_disarm (loop_t *self, waiter_t *waiter, const struct pollfd *sockets, int n)
{
    loop_lock (self);
    for (int i = 0; i < n; i++)
        epoll_ctl (self->epoll_fd, EPOLL_CTL_DEL, sockets[i].fd, NULL);
    self->n_sockets -= n;

    if (waiter->state == WAITER_ARMED)
        self->n_armed--;
    else if (waiter->state == WAITER_READY)
        s_leave_queue (self, waiter);
    waiter->state = WAITER_IDLE;
    waiter->is_woken = false;
    heap_set (&self->timers, &waiter->timer, NEVER_MS);
    loop_unlock (self);
}

waiter_t *loop_next_ready (loop_t *self)
{
    struct epoll_event events[BRANCHES_MAX];
    loop_lock (self);
    int n = self->n_sockets > 0 ? epoll_wait (self->epoll_fd, events, BRANCHES_MAX, 0) : 0;

    for (int i = 0; i < n; i++)
        if (events[i].data.ptr)
            loop_wake (self, events[i].data.ptr);

    waiter_t *waiter = list_is_empty (&self->ready) ? NULL : CONTAINER (self->ready.next, waiter_t, node);
    if (waiter)
        s_leave_queue (self, waiter);
    loop_unlock (self);
    return waiter;
}

/* --- the background thread ---------------------------------------------------------------- */

static void s_background_poll (loop_t *self)
{
    s_turn (self);
    while (!self->polling && !self->stopping) {
        s_poll (self, &self->background_poller);
        if (!self->polling)
            s_turn (self);
    }
}

/* The background thread sleeps while an application's thread polls, and is not woken when that thread stops.
 * A busy application makes its next call very soon, and waking the background thread in between would cost
 * more than a call. */
static void s_background_sleep (loop_t *self)
{
    ASSERT (list_is_empty (&self->shell.done) && list_is_empty (&self->wakes));
    uint64_t now_ms = shell_now_ms();
    self->background_until = earlier_ms (s_next_ms (self), now_ms + NAP_MS);

    self->background_sleeps = true;
    struct timespec until; /* a condition variable cannot use the core's CLOCK_BOOTTIME */
    clock_gettime (CLOCK_MONOTONIC, &until);
    if (self->background_until > now_ms)
        until.tv_nsec += (long) (self->background_until - now_ms) * 1000000;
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
        if (self->polling)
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

/* --- creation and destruction -------------------------------------------------- */

static void s_free (loop_t *self)
{
    shell_fini (&self->shell);
    heap_fini (&self->timers);
    const int fds[] = {self->call_poller.fd, self->background_poller.fd, self->ready_fd, self->epoll_fd};
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        if (fds[i] >= 0)
            close (fds[i]);
    pthread_cond_destroy (&self->background_wake);
    pthread_mutex_destroy (&self->lock);
}

/* False: errno says why. */
static bool s_open_fds (loop_t *self)
{
    int *const eventfds[] = {&self->call_poller.fd, &self->background_poller.fd, &self->ready_fd};
    for (size_t i = 0; i < sizeof eventfds / sizeof *eventfds; i++)
        if ((*eventfds[i] = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0)
            return false;
    self->epoll_fd = epoll_create1 (EPOLL_CLOEXEC);
    struct epoll_event event = {.events = EPOLLIN};
    return self->epoll_fd >= 0 && epoll_ctl (self->epoll_fd, EPOLL_CTL_ADD, self->ready_fd, &event) == 0;
}

int loop_init (loop_t *self, client_t *core, link_t *link, errinfo_t *error)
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
    list_init (&self->ready);
    heap_init (&self->timers);
    self->call_poller.fd = self->background_poller.fd = self->ready_fd = self->epoll_fd = -1;

    if (!shell_init (&self->shell, core, link))
        error_no_memory (error);
    else if (!s_open_fds (self))
        error_set (error, TXC_EIO, "cannot open a descriptor: %s", strerror (errno));
    else if ((rc = s_background_start (self)) != 0)
        error_set (error, TXC_EIO, "cannot start a thread: %s", strerror (rc));
    else
        return TXC_OK;

    s_free (self);
    return error->code;
}

void loop_fini (loop_t *self)
{
    s_background_stop (self);
    ASSERT (!self->polling && list_is_empty (&self->sleeping));
    s_free (self);
}
