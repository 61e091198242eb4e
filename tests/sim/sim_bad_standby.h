/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_bad_standby.h - for how long the standbys of one database can pause its commits (--bad-standby).
 */
#ifndef SIM_SIM_BAD_STANDBY_H
#define SIM_SIM_BAD_STANDBY_H

#include "sim.h"

/* In a world without other faults, a standby of the first database stalls, lags or restarts, or its primary
 * is cut off and replaced.  Until such a failover, the seed counts as one without faults, so no call may
 * fail. Checks the length of the pauses, and what operators are told. */
void sim_bad_standby_run (sim_t *sim);

#endif
