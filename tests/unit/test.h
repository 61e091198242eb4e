/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test.h - what every unit test includes first.
 *
 * Random inputs are drawn from a seed that is fixed, or given by
 * TXC_TEST_SEED, so that a failure repeats.
 */
#ifndef UNIT_TEST_H
#define UNIT_TEST_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/id.h"

static uint64_t test_seed;

static inline uint64_t test_random (void)
{
    if (test_seed == 0) {
        const char *seed = getenv ("TXC_TEST_SEED");
        test_seed = seed ? strtoull (seed, NULL, 0) : 0x7c0;
    }
    return random_next (&test_seed);
}

/* A number below bound. */
static inline uint32_t test_below (uint32_t bound)
{
    return (uint32_t) (test_random() % bound);
}

#endif
