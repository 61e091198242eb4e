/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pace.h - slows a load program down, for runs that last hours.
 *
 * The environment variable BANK_PAUSE_MS is the mean pause between two transactions of one thread. Without
 * it, the program runs as fast as it can.
 */
#ifndef TESTS_LIB_PACE_H
#define TESTS_LIB_PACE_H

#include <stdlib.h>
#include <time.h>

/* Returns the mean pause in microseconds, or 0. */
static inline long pace_mean_us (void)
{
    const char *text = getenv ("BANK_PAUSE_MS");
    return text ? atol (text) * 1000 : 0;
}

/* Sleeps for a random time, so that the threads do not keep step. */
static inline void pace_pause (void)
{
    long mean = pace_mean_us();
    if (mean == 0)
        return;
    long us = random() % (2 * mean);
    nanosleep (&(struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000}, NULL);
}

#endif
