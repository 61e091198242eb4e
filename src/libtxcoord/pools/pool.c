/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/pools/pool.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/fork.h"
#include "libtxcoord/pools/sleep.h"
#include "libtxcoord/transaction.h"
#include "os/guest.h"

struct txc_pool {
    char rm[RM_NAME_MAX + 1];
    uint32_t size;
    const txc_pool_driver_t *driver;
    void *arg;

    atomic_uint generation; /* of the process to which the rest belongs */
    pthread_mutex_t mutex;
    pthread_cond_t has_room;
    uint32_t n_lent; /* also those that are being opened */
    loan_t *idle;    /* the latest one first */
};

txc_pool_t *txc_pool_new (const char *rm, uint32_t size, const txc_pool_driver_t *driver, void *arg)
{
    errinfo_t error;
    txc_pool_t *self = nullptr;
    if (!rm || !name_is_valid (rm))
        error_set (&error, TXC_EINVAL,
                   "the name of a resource manager must be 1 to 31 characters of [a-z0-9_-]");
    else if (size == 0 || !driver)
        error_set (&error, TXC_EINVAL, "a pool needs a size above 0, and a function that connects");
    else if (!fork_init() || !(self = malloc (sizeof *self)))
        error_no_memory (&error);

    if (!self) {
        client_set_last_error (&error);
        if (driver)
            driver->release (arg);
        return nullptr;
    }
    *self = (txc_pool_t){.size = size,
                         .driver = driver,
                         .arg = arg,
                         .generation = fork_generation(),
                         .mutex = PTHREAD_MUTEX_INITIALIZER,
                         .has_room = PTHREAD_COND_INITIALIZER};
    copy_text (self->rm, sizeof self->rm, rm);
    return self;
}

/* A child must not close its parent's connections, because a driver says goodbye to the server.  And a thread
 * of the parent may have held the mutex. */
static void s_leave_parent (txc_pool_t *self)
{
    if (self->generation == fork_generation())
        return;
    fork_lock();
    if (self->generation != fork_generation()) {
        self->mutex = (pthread_mutex_t) PTHREAD_MUTEX_INITIALIZER;
        self->has_room = (pthread_cond_t) PTHREAD_COND_INITIALIZER;
        self->n_lent = 0;
        self->idle = nullptr;
        self->generation = fork_generation();
    }
    fork_unlock();
}

static void s_close (loan_t *loan)
{
    if (loan->pooled.socket >= 0)
        close (loan->pooled.socket);
    loan->driver->close (&loan->pooled);
    free (loan);
}

void txc_pool_destroy (txc_pool_t **self_p)
{
    if (!self_p || !*self_p)
        return;
    txc_pool_t *self = *self_p;
    *self_p = nullptr;

    int guest_state = guest_enter();
    s_leave_parent (self);
    for (loan_t *loan; (loan = self->idle) != nullptr; s_close (loan))
        self->idle = loan->next;
    self->driver->release (self->arg);
    free (self);
    guest_leave (guest_state);
}

bool pool_has_driver (const txc_pool_t *self, const txc_pool_driver_t *driver)
{
    return self && self->driver == driver;
}

/* --- lending ----------------------------------------------------------------------------- */

/* Takes a place among the lent connections, and an idle one if there is any.  False: the time is up. */
static bool s_reserve (txc_pool_t *self, uint64_t deadline_ms, loan_t **idle)
{
    pthread_mutex_lock (&self->mutex);
    while (self->n_lent == self->size && shell_now_ms() < deadline_ms)
        sleep_until (&self->has_room, &self->mutex, deadline_ms);

    bool has_room = self->n_lent < self->size;
    if (has_room) {
        self->n_lent++;
        if ((*idle = self->idle) != nullptr)
            self->idle = self->idle->next;
    }
    pthread_mutex_unlock (&self->mutex);
    return has_room;
}

/* Frees the place, and keeps the connection unless it is NULL. */
static void s_unreserve (txc_pool_t *self, loan_t *loan)
{
    pthread_mutex_lock (&self->mutex);
    self->n_lent--;
    if (loan) {
        loan->next = self->idle;
        self->idle = loan;
    }
    pthread_mutex_unlock (&self->mutex);
    pthread_cond_signal (&self->has_room);
}

/* An idle connection is readable if its session has ended. */
static bool s_is_alive (const loan_t *loan)
{
    return poll (&(struct pollfd){.fd = loan->pooled.socket, .events = POLLIN}, 1, 0) == 0;
}

static loan_t *s_open (txc_pool_t *self, errinfo_t *error)
{
    loan_t *loan = malloc (sizeof *loan);
    if (!loan) {
        error_no_memory (error);
        return nullptr;
    }

    *loan = (loan_t){.pool = self, .driver = self->driver, .generation = fork_generation()};
    memcpy (loan->rm, self->rm, sizeof loan->rm);
    char why[sizeof error->text] = "";
    if (!self->driver->open (self->arg, &loan->pooled, why, sizeof why)) {
        error_set (error, TXC_ERMFAIL, "the pool cannot connect: %s", why);
        free (loan);
        return nullptr;
    }

    loan->pooled.socket = fcntl (loan->pooled.socket, F_DUPFD_CLOEXEC, 0);
    if (loan->pooled.socket >= 0)
        return loan;
    error_set (error, TXC_ELIMIT, "the pool cannot keep a connection: %s", strerror (errno));
    s_close (loan);
    return nullptr;
}

static loan_t *s_take (txc_pool_t *self, uint64_t deadline_ms, errinfo_t *error)
{
    loan_t *loan = nullptr;
    s_leave_parent (self);
    if (!s_reserve (self, deadline_ms, &loan)) {
        error_set (error, TXC_ETIMEDOUT,
                   "the time-out has passed while all %u connections of the pool were in use", self->size);
        return nullptr;
    }
    if (loan && s_is_alive (loan))
        return loan;

    if (loan)
        s_close (loan);
    if (!(loan = s_open (self, error)))
        s_unreserve (self, nullptr);
    return loan;
}

loan_t *pool_lend (txc_pool_t *self, txc_tx_t *tx)
{
    loan_t *loan = s_take (self, tx->deadline_ms, &tx->error);
    if (!loan) {
        memcpy (tx->error.rm, self->rm, sizeof tx->error.rm);
        tx_set_rollback_only (tx);
        return nullptr;
    }

    loan->next = nullptr;
    loan->is_in_turn = false;
    if (self->driver->enlist (tx, self->rm, loan->pooled.connection) == TXC_OK)
        return loan;

    /* The transaction has let the connection go.  It may be in any state, or lead to the wrong server. */
    loan->must_close = true;
    loans_return (&loan);
    return nullptr;
}

/* --- loans ------------------------------------------------------------------------------- */

loan_t *loans_find (loan_t *list, const txc_pool_t *pool)
{
    while (list && list->pool != pool)
        list = list->next;
    return list;
}

void loans_review (loan_t *list, const txc_tx_t *tx)
{
    for (loan_t *loan = list; loan; loan = loan->next)
        if (txc_tx_must_discard (tx, loan->rm))
            loan->must_close = true;
}

void loans_return (loan_t **list)
{
    for (loan_t *loan; (loan = *list) != nullptr;) {
        *list = loan->next;
        txc_pool_t *pool = loan->pool;
        if (loan->generation != fork_generation())
            fork_abandon (loan);
        else if (loan->must_close) {
            s_close (loan);
            s_unreserve (pool, nullptr);
        } else
            s_unreserve (pool, loan);
    }
}

void loan_cut (loan_t *self)
{
    self->must_close = true;
    shutdown (self->pooled.socket, SHUT_RDWR);
}

void loan_interrupt (const loan_t *self)
{
    self->driver->interrupt (self->pool->arg, &self->pooled);
}
