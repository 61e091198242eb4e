/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The threads at one session, over a session and a link of the test's own: every
 * call comes back once, whoever receives its answer.
 *
 * The link is as mean as ZeroMQ's descriptors: sending takes the signal of what
 * has arrived away.
 */
#include "config.h"

#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/loop.h"

enum { QUEUE_MAX = 1024, THREADS = 16, CALLS = 300 };

/* --- a link to a peer that answers from a thread of its own ------------------------ */

typedef struct queue {
    uint64_t tokens[QUEUE_MAX];
    int n;
} queue_t;

struct link {
    queue_t unsent; /* under the loop's lock */
    pthread_mutex_t lock;
    pthread_cond_t arrived;
    queue_t there, back;
    int fd;
    bool stop, silent;
    bool alert;  /* as a socket of ZeroMQ's: there may be something that fd does not tell */
    bool sudden; /* answers arrive while a request is being sent, and that takes their signal away */
    pthread_t peer;
};

static void s_move (queue_t *from, queue_t *to)
{
    ASSERT (from->n + to->n <= QUEUE_MAX);
    memcpy (to->tokens + to->n, from->tokens, (size_t) from->n * sizeof *from->tokens);
    to->n += from->n;
    from->n = 0;
}

static void *s_peer (void *arg)
{
    link_t *self = arg;
    pthread_mutex_lock (&self->lock);
    while (!self->stop) {
        if (self->there.n > 0 && !self->silent) {
            s_move (&self->there, &self->back);
            uint64_t one = 1;
            ASSERT (write (self->fd, &one, sizeof one) == sizeof one);
        }
        pthread_cond_wait (&self->arrived, &self->lock);
    }
    pthread_mutex_unlock (&self->lock);
    return NULL;
}

static link_t *s_link_new (void)
{
    link_t *self = mem_calloc (1, sizeof *self);
    pthread_mutex_init (&self->lock, NULL);
    pthread_cond_init (&self->arrived, NULL);
    self->fd = eventfd (0, EFD_NONBLOCK);
    /* The peer stands for another process, so this process's signals must not reach it. */
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_BLOCK, &all, &before);
    pthread_create (&self->peer, NULL, s_peer, self);
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return self;
}

static void s_link_set_silent (link_t *self, bool silent)
{
    pthread_mutex_lock (&self->lock);
    self->silent = silent;
    pthread_cond_signal (&self->arrived);
    pthread_mutex_unlock (&self->lock);
}

void link_destroy (link_t **self_p)
{
    link_t *self = *self_p;
    *self_p = NULL;
    pthread_mutex_lock (&self->lock);
    self->stop = true;
    pthread_cond_signal (&self->arrived);
    pthread_mutex_unlock (&self->lock);
    pthread_join (self->peer, NULL);
    pthread_cond_destroy (&self->arrived);
    pthread_mutex_destroy (&self->lock);
    close (self->fd);
    free (self);
}

void link_send (link_t *self, const char *endpoint, const msg_t *message)
{
    (void) endpoint;
    ASSERT (self->unsent.n < QUEUE_MAX);
    self->unsent.tokens[self->unsent.n++] = message->token;
}

void link_visit_refusals (link_t *self, link_refusal_fn *visit, void *arg)
{
    (void) self, (void) visit, (void) arg;
}

void link_visit_changes (link_t *self, const client_t *core, link_change_fn *visit, void *arg)
{
    (void) self, (void) core, (void) visit, (void) arg;
}

bool link_must_connect (const link_t *self, const client_t *core, uint64_t now_ms)
{
    (void) self, (void) core, (void) now_ms;
    return false;
}

void link_close_others (link_t *self, const client_t *session)
{
    (void) self, (void) session;
}

static void s_take_signal_away (link_t *self)
{
    uint64_t count;
    ssize_t size = read (self->fd, &count, sizeof count);
    (void) size; /* there may be no signal */
}

uint64_t link_next_ms (const link_t *self)
{
    (void) self;
    return UINT64_MAX;
}

void link_flush (link_t *self, uint64_t now_ms)
{
    (void) now_ms;
    if (self->unsent.n == 0)
        return;
    pthread_mutex_lock (&self->lock);
    s_take_signal_away (self);
    self->alert = true;
    s_move (&self->unsent, &self->there);
    if (self->sudden)
        s_move (&self->there, &self->back);
    pthread_cond_signal (&self->arrived);
    pthread_mutex_unlock (&self->lock);
}

bool link_receive (link_t *self, link_visit_fn *visit, void *arg)
{
    queue_t got = {.n = 0};
    if (!self->alert)
        return false;
    self->alert = false;
    pthread_mutex_lock (&self->lock);
    s_take_signal_away (self);
    s_move (&self->back, &got);
    pthread_mutex_unlock (&self->lock);
    for (int i = 0; i < got.n; i++) {
        msg_t message = {.type = MSG_EXEC_REPLY, .token = got.tokens[i]};
        visit (arg, &message);
    }
    return got.n > 0;
}

int link_fds (const link_t *self, struct pollfd *fds, int max)
{
    ASSERT (max > 0);
    fds[0] = (struct pollfd){.fd = self->fd, .events = POLLIN};
    return 1;
}

void link_polled (link_t *self, const struct pollfd *fds, int n)
{
    ASSERT (n == 1);
    self->alert |= fds[0].revents != 0;
}

const char *link_refusal (const link_t *self, const char *leader)
{
    (void) self, (void) leader;
    return NULL;
}

const char *link_last_error (const link_t *self)
{
    (void) self;
    return "";
}

unsigned link_version (const link_t *self)
{
    (void) self;
    return 1;
}

/* --- a session that asks the peer once for every call --------------------------------- */

struct client {
    uint64_t tick_ms, next_ms;
    uint64_t timed; /* a call that the next tick completes */
    int ticks;
};

void client_destroy (client_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

int client_step (client_t *self, const client_event_t *event, uint64_t *tx, update_t *update)
{
    (void) tx;
    switch (event->op) {
    case OP_EXEC:
        update_message (update, MSG_EXEC, 0)->token = event->operation;
        break;
    case OP_BEGIN:
        update_complete (update, event->operation, TXC_OK);
        break;
    case OP_MESSAGE:
        update_complete (update, event->message->token, TXC_OK);
        break;
    case OP_COMMIT: /* a timer, earlier than any other */
        self->timed = event->operation;
        self->next_ms = event->now_ms + 2;
        break;
    case OP_TICK:
        self->ticks++;
        self->next_ms = self->tick_ms ? event->now_ms + self->tick_ms : UINT64_MAX;
        if (self->timed)
            update_complete (update, self->timed, TXC_OK);
        self->timed = 0;
        break;
    default:
        NEVER();
    }
    return TXC_OK;
}

uint64_t client_next_ms (const client_t *self)
{
    return self->next_ms;
}

const char *client_endpoint (const client_t *self, uint64_t route)
{
    (void) self, (void) route;
    return NULL;
}

void client_status (const client_t *self, client_status_t *status)
{
    (void) self;
    *status = (client_status_t){0};
}

const char *client_leader (const client_t *self)
{
    (void) self;
    return "";
}

/* --- tests -------------------------------------------------------------------------------- */

static loop_t s_loop;
static link_t *s_link;
static client_t *s_session;

static void s_start (uint64_t tick_ms)
{
    s_link = s_link_new();
    s_session = mem_calloc (1, sizeof *s_session);
    s_session->tick_ms = tick_ms;
    s_session->next_ms = tick_ms ? shell_now_ms() + tick_ms : UINT64_MAX;
    errinfo_t error;
    assert_int_equal (loop_init (&s_loop, s_session, s_link, &error), TXC_OK);
}

static void s_stop (void)
{
    loop_fini (&s_loop);
}

static int s_run (op_t op)
{
    client_call_t call;
    client_event_t event = {.op = (uint8_t) op};
    loop_run (&s_loop, &event, &call, NULL);
    int rc = call.done ? call.code : TXC_PENDING;
    return rc;
}

/* Runs a call for which no thread waits.  beside: another call takes the polling from the keeper meanwhile.
 */
static void s_run_armed (op_t op, bool beside)
{
    waiter_t waiter;
    loop_lock (&s_loop);
    assert_true (loop_attach (&s_loop, &waiter));
    loop_unlock (&s_loop);
    client_call_t call = {.waiter = &waiter};
    loop_begin (&s_loop, &(client_event_t){.op = (uint8_t) op}, &call);
    loop_arm (&s_loop, &waiter, NEVER_MS, NULL, 0);
    if (beside)
        assert_int_equal (s_run (OP_EXEC), TXC_OK);
    struct pollfd item = {.fd = s_loop.epoll_fd, .events = POLLIN};
    assert_int_equal (poll (&item, 1, 60000), 1);
    assert_ptr_equal (loop_next_ready (&s_loop), &waiter);
    assert_true (call.done);
    assert_int_equal (poll (&item, 1, 0), 0);
    loop_lock (&s_loop);
    loop_detach (&s_loop, &waiter);
    loop_unlock (&s_loop);
}

static void test_one_thread (void **state)
{
    (void) state;
    s_start (0);
    assert_int_equal (s_run (OP_BEGIN), TXC_OK); /* no message at all */
    for (int i = 0; i < 200; i++)
        assert_int_equal (s_run (OP_EXEC), TXC_OK);
    s_stop();
}

static void *s_many (void *arg)
{
    int *done = arg;
    for (int i = 0; i < CALLS; i++)
        if (s_run (i % 3 ? OP_EXEC : OP_BEGIN) == TXC_OK)
            ++*done;
    return NULL;
}

/* Without a timer nothing but answers, and the other threads, wakes the one that polls. */
static void s_check_many_threads (uint64_t tick_ms)
{
    pthread_t threads[THREADS];
    int done[THREADS] = {0};
    s_start (tick_ms);
    for (int i = 0; i < THREADS; i++)
        pthread_create (&threads[i], NULL, s_many, &done[i]);
    for (int i = 0; i < THREADS; i++) {
        pthread_join (threads[i], NULL);
        assert_int_equal (done[i], CALLS);
    }
    assert_null (s_loop.polling);
    assert_int_equal (s_loop.n_armed, 0);
    s_stop();
}

static void test_many_threads (void **state)
{
    (void) state;
    for (int i = 0; i < 5; i++)
        s_check_many_threads (i == 0 ? 5 : 0);
}

/* Sending on a socket can consume the signal that an answer has arrived. The sending thread must therefore
 * check for answers itself. */
static void test_signal_taken_away (void **state)
{
    (void) state;
    s_start (0);
    s_link->sudden = true;
    for (int i = 0; i < 10; i++)
        assert_int_equal (s_run (OP_EXEC), TXC_OK);
    s_stop();
}

static void *s_one (void *arg)
{
    *(int *) arg = s_run (OP_EXEC);
    return NULL;
}

/* A timer that comes up while a call's thread, or the keeper, is in a poll without end. */
static void test_earlier_timer (void **state)
{
    (void) state;
    s_start (0);
    assert_int_equal (s_run (OP_COMMIT), TXC_OK);
    s_link_set_silent (s_link, true);
    pthread_t thread;
    int rc = TXC_PENDING;
    pthread_create (&thread, NULL, s_one, &rc);
    for (bool polls = false; !polls;) {
        loop_lock (&s_loop);
        polls = s_loop.polling && s_loop.call_poller.polls;
        loop_unlock (&s_loop);
    }
    assert_int_equal (s_run (OP_COMMIT), TXC_OK); /* its thread sleeps */
    s_link_set_silent (s_link, false);
    pthread_join (thread, NULL);
    assert_int_equal (rc, TXC_OK);
    s_run_armed (OP_COMMIT, false); /* no call's thread polls: the keeper has to look */
    s_stop();
}

/* Nobody waits: the keeper completes the call and says so. */
static void test_background (void **state)
{
    (void) state;
    s_start (0);
    for (int i = 0; i < 50; i++)
        s_run_armed (OP_EXEC, i % 2);
    s_stop();
}

static int s_ticks (void)
{
    const client_t *session = loop_lock (&s_loop);
    int ticks = session->ticks;
    loop_unlock (&s_loop);
    return ticks;
}

/* Timers run while nobody is inside, and while everybody waits for an answer that does not come. */
static void test_timers (void **state)
{
    (void) state;
    s_start (2);
    while (s_ticks() < 5)
        poll (NULL, 0, 1);
    s_link_set_silent (s_link, true);
    pthread_t thread;
    int done = 0;
    pthread_create (&thread, NULL, s_many, &done);
    for (int before = s_ticks(); s_ticks() < before + 5;)
        poll (NULL, 0, 1);
    s_link_set_silent (s_link, false);
    pthread_join (thread, NULL);
    assert_int_equal (done, CALLS);
    s_stop();
}

/* The keeper leaves signals to the application's threads. */
static volatile sig_atomic_t s_handled;
static pthread_t s_handled_by;

static void s_handler (int number)
{
    (void) number;
    s_handled = 1;
    s_handled_by = pthread_self();
}

static void test_signals (void **state)
{
    (void) state;
    s_start (2);
    struct sigaction action = {.sa_handler = s_handler}, before;
    sigaction (SIGUSR1, &action, &before);
    /* While this thread blocks the signal, the kernel gives it to any other thread that does not. */
    sigset_t usr1;
    sigemptyset (&usr1);
    sigaddset (&usr1, SIGUSR1);
    pthread_sigmask (SIG_BLOCK, &usr1, NULL);
    kill (getpid(), SIGUSR1);
    for (int ticks = s_ticks(); s_ticks() < ticks + 5;)
        poll (NULL, 0, 1);
    assert_false (s_handled);
    pthread_sigmask (SIG_UNBLOCK, &usr1, NULL);
    while (!s_handled)
        poll (NULL, 0, 1);
    assert_true (pthread_equal (s_handled_by, pthread_self()));
    sigaction (SIGUSR1, &before, NULL);
    s_stop();
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_one_thread),    cmocka_unit_test (test_many_threads),
        cmocka_unit_test (test_background),    cmocka_unit_test (test_signal_taken_away),
        cmocka_unit_test (test_earlier_timer), cmocka_unit_test (test_timers),
        cmocka_unit_test (test_signals),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
