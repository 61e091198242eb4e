/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/resources.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"

int resources_check_fds (int n, errinfo_t *error)
{
    ASSERT (n <= RESOURCES_MAX);
    int fds[RESOURCES_MAX], opened = 0, rc = TXC_OK;
    while (opened < n && (fds[opened] = eventfd (0, EFD_CLOEXEC)) >= 0)
        opened++;

    if (opened < n)
        rc = error_set (error, TXC_EIO,
                        "a client needs %d descriptors, and got only %d: %s; raise the limit (ulimit -n)", n,
                        opened, strerror (errno));

    while (opened > 0)
        close (fds[--opened]);
    return rc;
}

/* The threads wait for the mutex, so that all of them exist at the same time. */
static void *s_wait (void *mutex)
{
    pthread_mutex_lock (mutex);
    pthread_mutex_unlock (mutex);
    return NULL;
}

int resources_check_threads (int n, errinfo_t *error)
{
    ASSERT (n <= RESOURCES_MAX);
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_t threads[RESOURCES_MAX];
    int started = 0, cause = 0;

    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);

    pthread_mutex_lock (&mutex);
    while (started < n && (cause = pthread_create (&threads[started], NULL, s_wait, &mutex)) == 0)
        started++;
    pthread_mutex_unlock (&mutex);
    pthread_sigmask (SIG_SETMASK, &before, NULL);

    for (int i = 0; i < started; i++)
        pthread_join (threads[i], NULL);
    pthread_mutex_destroy (&mutex);
    if (started == n)
        return TXC_OK;
    return error_set (
        error, TXC_EIO,
        "a client needs %d threads, and got only %d: %s; raise the limit of processes or of memory", n,
        started, strerror (cause));
}
