/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deadline.c - a short time limit on a connection whose read_timeout is long.
 *
 * Neither client library can change the time-out of an open connection.  So a second thread waits, and shuts
 * the socket down when the time is over.  The library's blocked call then fails.
 */
#include "config.h"

#include <sys/socket.h>
#include <time.h>

#include "base/check.h"

#include "mysql/connection/connection.h"

/* The limit is this much longer, because the query S_SERVER_START sleeps if the server has just started. */
enum { S_GRACE_S = 1 };

static void *s_watch (void *arg)
{
    my_deadline_t *self = arg;
    struct timespec until;
    clock_gettime (CLOCK_MONOTONIC, &until);
    until.tv_sec += (self->conn->rm->connect_timeout_ms + 999) / 1000 + S_GRACE_S;

    pthread_mutex_lock (&self->mutex);
    for (int rc = 0; !self->is_done && rc == 0;)
        rc = pthread_cond_timedwait (&self->changed, &self->mutex, &until);
    self->has_passed = !self->is_done;
    pthread_mutex_unlock (&self->mutex);

    if (self->has_passed)
        shutdown (self->conn->wire, SHUT_RDWR);
    return NULL;
}

bool my_deadline_begin (my_deadline_t *self, txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    *self = (my_deadline_t){.conn = conn, .mutex = PTHREAD_MUTEX_INITIALIZER};

    pthread_condattr_t attributes;
    pthread_condattr_init (&attributes);
    pthread_condattr_setclock (&attributes, CLOCK_MONOTONIC);
    int rc = pthread_cond_init (&self->changed, &attributes);
    pthread_condattr_destroy (&attributes);
    ASSERT (rc == 0);

    if (pthread_create (&self->thread, NULL, s_watch, self) == 0)
        return true;

    pthread_cond_destroy (&self->changed);
    conn->lost = true;
    my_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "cannot create a thread: raise the limit of processes");
    return false;
}

bool my_deadline_end (my_deadline_t *self, txc_rm_error_t *error)
{
    pthread_mutex_lock (&self->mutex);
    self->is_done = true;
    pthread_cond_signal (&self->changed);
    pthread_mutex_unlock (&self->mutex);

    int rc = pthread_join (self->thread, NULL);
    ASSERT (rc == 0);
    pthread_cond_destroy (&self->changed);

    if (!self->has_passed)
        return true;

    self->conn->lost = true;
    my_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "the server has not answered within connect_timeout");
    return false;
}
