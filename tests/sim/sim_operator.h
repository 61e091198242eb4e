/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_operator.h - the operator: a person with txctl.
 *
 * As a fault, the operator ends transactions and branches at random.  As a
 * helper, the operator does only what the product asks for, and each such
 * action needs a reason and is counted as a waiver (sim_waiver.h).
 */
#ifndef SIM_SIM_OPERATOR_H
#define SIM_SIM_OPERATOR_H

#include "sim.h"

/* Carries out one of the faults SIM_FAULT_OPERATOR_*. */
void sim_operator_meddle (sim_t *sim, sim_fault_t fault);

/* From now on the operator looks at the cluster every few seconds. */
void sim_operator_watch (sim_t *sim);

/* Runs `txctl repaired` for this resource manager. */
void sim_operator_repair (sim_t *sim, const sim_rm_t *rm);

#endif
