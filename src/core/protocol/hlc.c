/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/hlc.h"

enum { COUNTER_BITS = 16, AHEAD_MS = 3600 * 1000 };

uint64_t hlc_next (uint64_t clock, uint64_t wall_ms)
{
    uint64_t wall = wall_ms << COUNTER_BITS;
    return wall > clock ? wall : clock + 1;
}

uint64_t hlc_seen (uint64_t clock, uint64_t stamp, uint64_t wall_ms)
{
    if (wall_ms && hlc_ms (stamp) > wall_ms + AHEAD_MS)
        return clock;

    /* A timestamp in the upper half of the range is ignored too, so that no clock can ever wrap around. */
    bool is_newer = stamp > clock && stamp <= UINT64_MAX / 2;
    return is_newer ? stamp : clock;
}

uint64_t hlc_ms (uint64_t stamp)
{
    return stamp >> COUNTER_BITS;
}
