/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_alone.h - the members of one three-phase commit among themselves.
 */
#ifndef SIM_SIM_ALONE_H
#define SIM_SIM_ALONE_H

#include <stddef.h>
#include <stdint.h>

/* Runs the fixed schedule "partition" or "leader-dies". Returns 0 if all members end in the same way, 1 with
 * the violation in `text` if they do not, and -1 for an unknown name. */
int sim_alone_schedule (const char *name, bool trace, char *text, size_t size);

/* One seed: agents that have all voted, whose group is gone for good in the middle of its PreCommits.  True:
 * no invariant was broken; else text says which. */
bool sim_alone_run (uint64_t seed, bool trace, char *text, size_t size);

#endif
