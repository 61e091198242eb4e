/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_faults.h - which faults a seed has, and those that come at a time of their own.
 */
#ifndef SIM_SIM_FAULTS_H
#define SIM_SIM_FAULTS_H

#include "sim.h"

/* Draws the seed's subset of faults with their rates. */
void sim_faults_draw (sim_t *sim);

/* Puts the faults that are not drawn at chances on the time line, up to until_us. */
void sim_faults_plan (sim_t *sim, uint64_t until_us);

/* Stops an application for longer than its lease. */
void sim_faults_lapse (sim_t *sim, sim_proc_t *client);

/* No faults from now on: everything is up, connected and has space. */
void sim_faults_heal (sim_t *sim);

/* Starts again what is down, and what went down by an earlier fault (before healing: after a while). */
void sim_faults_watch (sim_t *sim);

/* No message of this agent reaches a replica for this time. */
void sim_faults_silence (sim_t *sim, const sim_proc_t *agent, uint64_t duration_us);

/* Cuts the link between two processes, in both directions, for this time. */
void sim_faults_cut (sim_t *sim, const sim_proc_t *a, const sim_proc_t *b, uint64_t duration_us);

#endif
