/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.h - when a stopping daemon lets new transactions wait.
 *
 * The daemon needs a moment without transactions, so it pauses the new ones.  But it does not
 * pause while an open transaction is old, because all would then wait for that one.
 */
#ifndef BASE_DRAIN_H
#define BASE_DRAIN_H

#include <stdint.h>

enum { DRAIN_SHORT_MS = 2000 }; /* An ordinary transaction ends within this time. */

typedef struct drain {
    uint64_t began_ms;
    uint64_t until_ms; /* Transactions that are still open then are rolled back. */
} drain_t;

/* oldest_ms: when the oldest open transaction began; UINT64_MAX: there is none. */
static inline bool drain_pauses (const drain_t *self, uint64_t oldest_ms, uint64_t now_ms)
{
    /* A pause just before the end makes sure that only long transactions are rolled back. */
    if (oldest_ms >= now_ms || now_ms + DRAIN_SHORT_MS >= self->until_ms)
        return true;

    /* The patience grows.  Otherwise transactions that all take a few seconds would never be waited for. */
    uint64_t age_ms = now_ms - oldest_ms;
    return age_ms < DRAIN_SHORT_MS || age_ms < (now_ms - self->began_ms) / 2;
}

#endif
