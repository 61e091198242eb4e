/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hlc.h - hybrid logical clocks: timestamps in causal order, close to the time
 * of day.
 *
 * After Kulkarni, Demirbas et al., "Logical Physical Clocks".  When a process
 * has received a message, everything that it does later has a higher timestamp
 * than everything that the sender did before, whatever their system clocks say.
 * So the records of a leader have higher timestamps than those of earlier
 * leaders.
 *
 * A timestamp has 48 bits of milliseconds since 1970 and a counter of 16 bits.
 * 0: none.  No decision depends on timestamps.  They only order what people
 * see.
 */
#ifndef CORE_PROTOCOL_HLC_H
#define CORE_PROTOCOL_HLC_H

#include <stdint.h>

/* Returns a timestamp above all that this process has given out or seen.  wall_ms: the time of day; 0:
 * unknown. */
uint64_t hlc_next (uint64_t clock, uint64_t wall_ms);

/* Returns the clock after a timestamp from outside was seen.  If that is more than an hour ahead of the time
 * of day, it is ignored, because it would spoil all clocks. */
uint64_t hlc_seen (uint64_t clock, uint64_t stamp, uint64_t wall_ms);

/* Returns the milliseconds of a timestamp. */
uint64_t hlc_ms (uint64_t stamp);

#endif
