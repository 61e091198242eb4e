/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry.h - the repetition of a request that has no answer yet.
 */
#ifndef CORE_PROTOCOL_RETRY_H
#define CORE_PROTOCOL_RETRY_H

#include <stdint.h>

/* All 0: the request was not sent yet, and is due at once. */
typedef struct retry {
    uint32_t tries;   /* how often the request was sent */
    uint64_t due_ms;  /* when it is sent again */
    uint64_t sent_ms; /* when a client last sent it to the leader */
} retry_t;

/* Returns the pause after so many tries.  It begins with first_ms, and doubles up to max_ms. */
static inline uint64_t retry_backoff_ms (uint32_t tries, uint32_t first_ms, uint32_t max_ms)
{
    uint64_t pause_ms = (uint64_t) first_ms << (tries < 16 ? tries : 16);
    return pause_ms < max_ms ? pause_ms : max_ms;
}

#endif
