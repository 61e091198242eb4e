/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mixed_reports.h - the reports of mixed outcomes whose Heuristic records are proposed, and not applied yet.
 *
 * The table limits how many of these records wait for the disk.  A library repeats a report that finds no
 * room.
 */
#ifndef CORE_COORDINATOR_TABLES_MIXED_REPORTS_H
#define CORE_COORDINATOR_TABLES_MIXED_REPORTS_H

#include "base/id.h"

typedef struct mixed_reports mixed_reports_t;

mixed_reports_t *mixed_reports_new (void);
void mixed_reports_destroy (mixed_reports_t **self_p);

/* Notes the route for the answer.  False: the transaction's report is already here, or there is no room. */
bool mixed_reports_add (mixed_reports_t *self, const gtrid_t *gtrid, uint64_t route);

/* Removes the transaction's report.  Returns its route, or 0 if there is no such report. */
uint64_t mixed_reports_take (mixed_reports_t *self, const gtrid_t *gtrid);

#endif
