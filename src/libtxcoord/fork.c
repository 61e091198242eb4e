/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/fork.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/check.h"

typedef struct s_abandoned {
    struct s_abandoned *next;
    void *memory;
} s_abandoned_t;

static pthread_once_t s_once = PTHREAD_ONCE_INIT;
static pthread_mutex_t s_mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t s_chosen = PTHREAD_COND_INITIALIZER;
static bool s_is_installed;
static atomic_uint s_generation;
static s_abandoned_t *s_abandoned; /* under s_mutex */

void fork_lock (void)
{
    int rc = pthread_mutex_lock (&s_mutex);
    ASSERT (rc == 0);
}

void fork_unlock (void)
{
    int rc = pthread_mutex_unlock (&s_mutex);
    ASSERT (rc == 0);
}

void fork_wait (void)
{
    pthread_cond_wait (&s_chosen, &s_mutex);
}

void fork_wake_all (void)
{
    pthread_cond_broadcast (&s_chosen);
}

/* The threads that waited on the condition variable do not exist in the child, so the variable is initialized
 * again. */
static void s_in_child (void)
{
    atomic_fetch_add_explicit (&s_generation, 1, memory_order_relaxed);
    s_chosen = (pthread_cond_t) PTHREAD_COND_INITIALIZER;
    fork_unlock();
}

static void s_install (void)
{
    s_is_installed = pthread_atfork (fork_lock, fork_unlock, s_in_child) == 0;
}

bool fork_init (void)
{
    pthread_once (&s_once, s_install);
    return s_is_installed;
}

unsigned fork_generation (void)
{
    return atomic_load_explicit (&s_generation, memory_order_relaxed);
}

void fork_abandon (void *memory)
{
    s_abandoned_t *entry = malloc (sizeof *entry);
    if (!entry)
        return;

    entry->memory = memory;
    fork_lock();
    entry->next = s_abandoned;
    s_abandoned = entry;
    fork_unlock();
}
