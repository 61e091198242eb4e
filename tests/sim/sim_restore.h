/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_restore.h - all replicas return from backups that were made at one moment.
 *
 * This happens at most once in a seed.  The harness then reads the restored
 * disks like a new log, so that all invariants can still be checked.
 */
#ifndef SIM_SIM_RESTORE_H
#define SIM_SIM_RESTORE_H

#include "sim.h"

/* Restores an older log, if possible while one branch of a transaction has committed and another has not. */
void sim_restore_soon (sim_t *sim);

/* Makes a backup now, and restores it after this time. */
void sim_restore_later (sim_t *sim, uint64_t delay_us);

#endif
