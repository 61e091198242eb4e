/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_old_disk.h - one replica of a group returns from an older image of its disk.
 *
 * This is a single failure, so no check is waived for it.  The other members can be behind, cut off, stopped
 * or restarted.  But they can be reached again within a second of the replica's start, and until it has
 * recovered.  A longer absence would be a second failure.
 */
#ifndef SIM_SIM_OLD_DISK_H
#define SIM_SIM_OLD_DISK_H

#include "sim.h"

/* Takes an image of one replica's disk now, and puts it back later. */
void sim_old_disk_begin (sim_t *sim);

#endif
