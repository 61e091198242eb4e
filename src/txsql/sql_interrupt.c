#include "config.h"

#include "txsql/sql_interrupt.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>

static struct {
    bool is_open;
    struct sigaction before;
    pthread_t thread;
    sem_t wake;
    atomic_bool is_pending, is_closing;
    pthread_mutex_t mutex; /* for the following members */
    txc_tx_t *tx;          /* NULL: no statement runs */
    bool is_canceled;
} s_interrupt = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static void s_on_signal (int number)
{
    (void) number;
    int saved = errno;
    s_interrupt.is_pending = true;
    sem_post (&s_interrupt.wake);
    errno = saved;
}

/* The caller holds the mutex. */
static void s_cancel_if_pending (void)
{
    if (s_interrupt.is_pending && s_interrupt.tx && !s_interrupt.is_canceled)
        s_interrupt.is_canceled = txc_tx_cancel (s_interrupt.tx) == TXC_OK;
}

static void *s_serve (void *unused)
{
    while (!s_interrupt.is_closing) {
        sem_wait (&s_interrupt.wake);
        pthread_mutex_lock (&s_interrupt.mutex);
        s_cancel_if_pending();
        pthread_mutex_unlock (&s_interrupt.mutex);
    }
    return unused;
}

void sql_interrupt_open (void)
{
    sigset_t all, before; /* at the prompt, the signal must interrupt the main thread's read */
    sem_init (&s_interrupt.wake, 0, 0);
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    s_interrupt.is_open = pthread_create (&s_interrupt.thread, NULL, s_serve, NULL) == 0;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    struct sigaction action = {.sa_handler = s_on_signal, .sa_flags = SA_RESTART};
    sigemptyset (&action.sa_mask);
    if (s_interrupt.is_open)
        sigaction (SIGINT, &action, &s_interrupt.before);
}

void sql_interrupt_close (void)
{
    if (s_interrupt.is_open) {
        sigaction (SIGINT, &s_interrupt.before, NULL);
        s_interrupt.is_closing = true;
        sem_post (&s_interrupt.wake);
        pthread_join (s_interrupt.thread, NULL);
    }
    sem_destroy (&s_interrupt.wake);
}

bool sql_interrupt_is_pending (void)
{
    return s_interrupt.is_pending;
}

void sql_interrupt_forget (void)
{
    s_interrupt.is_pending = false;
}

void sql_interrupt_watch (txc_tx_t *tx)
{
    pthread_mutex_lock (&s_interrupt.mutex);
    s_interrupt.tx = tx;
    s_interrupt.is_canceled = false;
    s_cancel_if_pending();
    pthread_mutex_unlock (&s_interrupt.mutex);
}

bool sql_interrupt_unwatch (void)
{
    pthread_mutex_lock (&s_interrupt.mutex);
    s_cancel_if_pending(); /* the thread may not have run yet */
    s_interrupt.tx = NULL;
    bool is_canceled = s_interrupt.is_canceled;
    pthread_mutex_unlock (&s_interrupt.mutex);
    return is_canceled;
}
