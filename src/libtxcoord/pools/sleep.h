/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sleep.h - waits for a condition variable until a time of shell_now_ms.
 */
#ifndef LIBTXCOORD_POOLS_SLEEP_H
#define LIBTXCOORD_POOLS_SLEEP_H

#include <pthread.h>
#include <time.h>

#include "base/heap.h"
#include "libtxcoord/shell.h"

/* until_ms can be NEVER_MS.  The call can return early. */
static inline void sleep_until (pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t until_ms)
{
    if (until_ms == NEVER_MS) {
        pthread_cond_wait (condition, mutex);
        return;
    }

    struct timespec end;
    clock_gettime (CLOCK_MONOTONIC, &end);
    int64_t nanoseconds = end.tv_nsec + (int64_t) shell_left_ms (until_ms) * 1'000'000;
    end.tv_sec += nanoseconds / 1'000'000'000;
    end.tv_nsec = nanoseconds % 1'000'000'000;
    pthread_cond_clockwait (condition, mutex, CLOCK_MONOTONIC, &end);
}

#endif
