/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fiber.c - the coroutines of the agent's workers.
 *
 * A branch has dozens of points that wait for its server.  Coroutines let the plugins keep their straight
 * code, which XA switches and MySQL's library need in its blocking form anyway.  MariaDB and MySQL run on
 * threads, because only the blocking calls are the same in their two client libraries.
 */
#include "config.h"

#include "txagent/fiber.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/list.h"
#include "base/mem.h"
#include "os/sanitizer.h" /* A sanitizer must be told of each change of the stack. */
#include "daemon/report.h"
#include "os/system.h"

enum {
    STACK = 1024 * 1024, /* of a fiber or a thread; only the pages that are touched take memory */
    GUARD = 64 * 1024,   /* an overflow of the stack ends here, also with the largest pages of arm64 */
    SLICE_US = 500,      /* a fiber that has run for this time yields */
    THREAD_AGAIN_MS = 100,
    POLL_MS = 60000
};

/* A fiber is on the list `ready` while it is READY, and on `waiting` while it is WAITING or BLOCKED. */
typedef enum state { READY, RUNNING, SLEEPING, WAITING, BLOCKED, ENDED } state_t;

typedef struct context {
    ucontext_t registers;
    const void *stack; /* the other fields are for the sanitizers */
    size_t stack_size;
    void *sanitizer;
} context_t;

struct scheduler {
    context_t context;
    list_t ready, waiting;
    int returned;    /* an eventfd, to which a thread writes when its call has returned */
    buffer_t polled; /* struct pollfd */
};

struct fiber {
    list_t node;
    state_t state;
    scheduler_t *scheduler;
    fiber_fn *run;
    void *arg;
    bool keeps_thread;
    context_t context;
    char *memory;      /* the guard, and the stack above it */
    uint64_t yield_us; /* RUNNING: the end of its slice */

    struct pollfd awaited; /* WAITING */
    uint64_t until_ms;

    /* BLOCKED: the thread makes the call after `ordered`, and then sets has_returned. */
    bool has_thread;
    pthread_t thread;
    sem_t ordered;
    fiber_fn *call; /* NULL: the thread must end */
    void *call_arg;
    atomic_bool has_returned;

    /* For fiber_call_back, the thread sets these and has_returned, and goes on after the next `ordered`. */
    fiber_fn *callback;
    void *callback_arg;
};

static _Thread_local fiber_t *s_running; /* NULL outside of a fiber */
static _Thread_local fiber_t *s_blocked; /* the fiber for which this thread makes calls, or NULL */

/* --- switches ----------------------------------------------------------------------------- */

/* This does not use swapcontext, because AddressSanitizer intercepts that and warns of false reports. */
static void s_switch (context_t *from, context_t *to, bool is_final)
{
    volatile bool is_back = false;
    int rc = getcontext (&from->registers);
    ASSERT (rc == 0);
    if (!is_back) {
        is_back = true;
        WITH_ASAN (
            __sanitizer_start_switch_fiber (is_final ? NULL : &from->sanitizer, to->stack, to->stack_size));
        WITH_TSAN (__tsan_switch_to_fiber (to->sanitizer, 0));
        setcontext (&to->registers);
    }
    ASSERT (!is_final);
    WITH_ASAN (__sanitizer_finish_switch_fiber (from->sanitizer, NULL, NULL));
}

static void s_suspend (fiber_t *self, state_t state, list_t *list)
{
    int saved_errno = errno;
    self->state = state;
    if (list)
        list_append (list, &self->node);
    s_switch (&self->context, &self->scheduler->context, state == ENDED);
    errno = saved_errno;
}

static void s_resume (scheduler_t *self, fiber_t *fiber)
{
    ASSERT (fiber->state == READY && !s_running);
    fiber->state = RUNNING;
    fiber->yield_us = clock_us() + SLICE_US;
    s_running = fiber;
    s_switch (&self->context, &fiber->context, false);
    s_running = NULL;
}

static void s_make_ready (fiber_t *self)
{
    list_remove (&self->node);
    list_append (&self->scheduler->ready, &self->node);
    self->state = READY;
}

/* --- waiting ------------------------------------------------------------------------------ */

void fiber_sleep (void)
{
    s_suspend (s_running, SLEEPING, NULL);
}

void fiber_wake (fiber_t *self)
{
    if (self->state == SLEEPING)
        s_make_ready (self);
}

static bool s_wait (int fd, short events, int timeout_ms)
{
    fiber_t *self = s_running;
    struct pollfd awaited = {.fd = fd, .events = events};
    if (!self) {
        while (poll (&awaited, 1, timeout_ms) < 0 && errno == EINTR)
            continue;
        return awaited.revents != 0;
    }

    self->awaited = awaited;
    self->until_ms = timeout_ms < 0 ? UINT64_MAX : clock_ms() + (uint64_t) timeout_ms + 1; /* rounded up */
    s_suspend (self, WAITING, &self->scheduler->waiting);
    return self->awaited.revents != 0;
}

static void s_yield (void)
{
    if (s_running && clock_us() >= s_running->yield_us)
        s_suspend (s_running, READY, &s_running->scheduler->ready);
}

/* --- calls that block ----------------------------------------------------------------------- */

static void s_await_order (fiber_t *self)
{
    while (sem_wait (&self->ordered) != 0)
        ASSERT (errno == EINTR);
}

static void s_return_to_fiber (fiber_t *self)
{
    atomic_store (&self->has_returned, true);
    eventfd_write (self->scheduler->returned, 1);
}

static void *s_thread (void *arg)
{
    fiber_t *self = arg;
    s_blocked = self;
    for (bool goes_on = true; goes_on;) {
        s_await_order (self);
        goes_on = self->call && self->keeps_thread;
        if (self->call)
            self->call (self->call_arg);
        s_return_to_fiber (self);
    }
    return NULL;
}

static bool s_start_thread (fiber_t *self)
{
    static report_limit_t limit;
    pthread_attr_t attributes;

    int rc = pthread_attr_init (&attributes);
    if (rc == 0)
        rc = pthread_attr_setstacksize (&attributes, STACK);
    ASSERT (rc == 0);

    self->has_thread = pthread_create (&self->thread, &attributes, s_thread, self) == 0;
    pthread_attr_destroy (&attributes);
    if (!self->has_thread)
        report_limited (&limit, REPORT_ERROR, NULL, "cannot create a thread: raise the limit of processes");
    return self->has_thread;
}

/* Suspends the fiber until its thread has ended the call, or calls back. */
static void s_let_thread_run (fiber_t *self)
{
    self->callback = NULL;
    self->until_ms = UINT64_MAX;
    atomic_store (&self->has_returned, false);
    sem_post (&self->ordered);
    s_suspend (self, BLOCKED, &self->scheduler->waiting);
}

void fiber_block (fiber_fn *call, void *arg)
{
    fiber_t *self = s_running;
    if (!self) {
        call (arg);
        return;
    }

    while (!self->has_thread && !s_start_thread (self))
        s_wait (-1, 0, THREAD_AGAIN_MS);

    self->call = call;
    self->call_arg = arg;
    for (s_let_thread_run (self); self->callback; s_let_thread_run (self))
        self->callback (self->callback_arg);

    self->has_thread = call && self->keeps_thread;
    if (!self->has_thread)
        pthread_join (self->thread, NULL);
}

void fiber_call_back (fiber_fn *call, void *arg)
{
    if (s_running) {
        call (arg);
        return;
    }

    fiber_t *self = s_blocked;
    ASSERT (self != NULL);
    self->callback = call;
    self->callback_arg = arg;
    s_return_to_fiber (self);
    s_await_order (self);
}

void fiber_end_thread (void)
{
    if (s_running->has_thread)
        fiber_block (NULL, NULL);
}

const txc_rm_loop_t fiber_waiting = {.wait = s_wait, .yield = s_yield, .block = fiber_block};

/* --- starting and ending a fiber --- */

static void s_begin (void)
{
    fiber_t *self = s_running;
    WITH_ASAN (__sanitizer_finish_switch_fiber (NULL, &self->scheduler->context.stack,
                                                &self->scheduler->context.stack_size));
    self->run (self->arg);
    fiber_end_thread();
    s_suspend (self, ENDED, NULL);
}

static void s_make_context (context_t *self, char *stack)
{
    int rc = getcontext (&self->registers);
    ASSERT (rc == 0);
    self->stack = self->registers.uc_stack.ss_sp = stack;
    self->stack_size = self->registers.uc_stack.ss_size = STACK;
    makecontext (&self->registers, s_begin, 0);
    WITH_TSAN (self->sanitizer = __tsan_create_fiber (0));
}

fiber_t *fiber_new (scheduler_t *scheduler, fiber_fn *run, void *arg, bool keeps_thread)
{
    char *memory = mmap (NULL, GUARD + STACK, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    int rc = memory == MAP_FAILED ? -1 : mprotect (memory + GUARD, STACK, PROT_READ | PROT_WRITE);
    ASSERT (rc == 0); /* like mem_alloc, this ends a process that has no memory left */

    fiber_t *self = mem_alloc (sizeof *self);
    *self = (fiber_t){
        .scheduler = scheduler, .run = run, .arg = arg, .keeps_thread = keeps_thread, .memory = memory};
    rc = sem_init (&self->ordered, 0, 0);
    ASSERT (rc == 0);
    s_make_context (&self->context, memory + GUARD);

    list_init (&self->node);
    s_make_ready (self);
    return self;
}

bool fiber_has_ended (const fiber_t *self)
{
    return self->state == ENDED;
}

void fiber_destroy (fiber_t **self_p)
{
    fiber_t *self = *self_p;
    *self_p = NULL;
    ASSERT (self->state == ENDED);
    WITH_ASAN (__asan_unpoison_memory_region (self->context.stack, STACK));
    WITH_TSAN (__tsan_destroy_fiber (self->context.sanitizer));
    munmap (self->memory, GUARD + STACK);
    sem_destroy (&self->ordered);
    free (self);
}

/* --- the loop ------------------------------------------------------------------------------- */

scheduler_t *scheduler_new (void)
{
    int returned = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (returned < 0)
        return NULL;

    scheduler_t *self = mem_calloc (1, sizeof *self);
    self->returned = returned;
    list_init (&self->ready);
    list_init (&self->waiting);
    WITH_TSAN (self->context.sanitizer = __tsan_get_current_fiber());
    return self;
}

void scheduler_destroy (scheduler_t **self_p)
{
    scheduler_t *self = *self_p;
    *self_p = NULL;
    ASSERT (list_is_empty (&self->ready) && list_is_empty (&self->waiting));
    close (self->returned);
    free (self->polled.bytes);
    free (self);
}

void scheduler_run (scheduler_t *self)
{
    list_t turn;
    list_init (&turn);
    list_take (&turn, &self->ready);
    for (list_t *node; (node = list_take_first (&turn)) != NULL;)
        s_resume (self, CONTAINER (node, fiber_t, node));
}

/* Adds the descriptors of the waiting fibers to self->polled.  Returns the time-out for poll(2). */
static int s_add_awaited (scheduler_t *self, uint64_t until_ms)
{
    LIST_EACH (&self->waiting, node) {
        const fiber_t *fiber = CONTAINER (node, fiber_t, node);
        if (fiber->state == WAITING)
            buffer_add (&self->polled, &fiber->awaited, sizeof fiber->awaited);
        if (fiber->until_ms < until_ms)
            until_ms = fiber->until_ms;
    }

    uint64_t now_ms = clock_ms();
    if (!list_is_empty (&self->ready) || until_ms <= now_ms)
        return 0;
    return until_ms - now_ms < POLL_MS ? (int) (until_ms - now_ms) : POLL_MS;
}

/* Makes the fibers ready whose waits are over.  polled_ms is the time before the poll, so a wait expires only
 * if a poll after its deadline has found nothing.  With a later time, a process that was suspended right
 * after the poll would overlook the answers that came meanwhile. */
static void s_end_waits (scheduler_t *self, const struct pollfd *awaited, uint64_t polled_ms)
{
    LIST_EACH (&self->waiting, node) {
        fiber_t *fiber = CONTAINER (node, fiber_t, node);
        bool is_over;
        if (fiber->state == WAITING) {
            fiber->awaited = *awaited++;
            is_over = fiber->awaited.revents || fiber->until_ms <= polled_ms;
        } else
            is_over = atomic_load (&fiber->has_returned);

        if (is_over)
            s_make_ready (fiber);
    }
}

void scheduler_poll (scheduler_t *self, struct pollfd *fds, size_t n, uint64_t until_ms)
{
    self->polled.size = 0;
    buffer_add (&self->polled, &(struct pollfd){.fd = self->returned, .events = POLLIN}, sizeof *fds);
    for (size_t i = 0; i < n; i++)
        buffer_add (&self->polled, &(struct pollfd){.fd = fds[i].fd, .events = fds[i].events}, sizeof *fds);

    int timeout_ms = s_add_awaited (self, until_ms);
    struct pollfd *polled = (struct pollfd *) (void *) self->polled.bytes;
    uint64_t polled_ms = clock_ms();
    if (poll (polled, self->polled.size / sizeof *polled, timeout_ms) < 0)
        polled_ms = 0;
    if (polled[0].revents)
        eventfd_read (self->returned, &(eventfd_t){0}); /* first, so that a later return wakes the loop */
    for (size_t i = 0; i < n; i++)
        fds[i].revents = polled[1 + i].revents;
    s_end_waits (self, polled + 1 + n, polled_ms);
}
