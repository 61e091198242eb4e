/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_status.h - the answers that describe this replica and the cluster.  status/status.h has their fields.
 */
#ifndef TXCOORD_COORD_STATUS_H
#define TXCOORD_COORD_STATUS_H

#include <jansson.h>

#include "status/answers.h"
#include "txcoord/coord.h"

/* These two answer "status" and "agents".  The caller owns the answer. */
json_t *coord_status (const coord_t *self, const json_t *request);
json_t *coord_status_directory (const coord_t *self, const json_t *request);

/* Fills in the fields that this answer has in common with the status. */
void coord_status_add_rms (const coord_t *self, answer_in_doubt_t *answer, region_t *region);

#endif
