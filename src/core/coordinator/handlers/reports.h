/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reports.h - the reports that a branch has ended.
 */
#ifndef CORE_COORDINATOR_HANDLERS_REPORTS_H
#define CORE_COORDINATOR_HANDLERS_REPORTS_H

#include "core/coordinator/leadership.h"

/* Handles PHASE2_DONE. */
void reports_from_agent (leadership_t *self, const msg_t *message);

/* Handles ENLISTED_DONE: the library has ended an enlisted branch, or leaves it to the agent. */
void reports_from_library (leadership_t *self, const msg_t *message);

/* Handles MIXED_REPORT: records a mixed outcome or a hazard that only the library knows. */
void reports_mixed (leadership_t *self, const msg_t *message);

/* Answers the MIXED_REPORT that has waited for this Heuristic record, if there is one. */
void reports_heuristic_applied (leadership_t *self, const rec_t *record);

#endif
