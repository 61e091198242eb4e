/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_status.h - the answers that describe this replica and the cluster.  status/status.h has their fields.
 */
#ifndef TXCOORD_COORD_STATUS_H
#define TXCOORD_COORD_STATUS_H

#include <jansson.h>

#include "txcoord/coord.h"

/* These two answer "status" and "agents".  The caller owns the answer. */
json_t *coord_status (const coord_t *self, const json_t *request);
json_t *coord_status_directory (const coord_t *self, const json_t *request);

/* Adds the fields "rms" and "awaited_rms" of the status to another answer. */
void coord_status_add_rms (const coord_t *self, json_t *answer);

#endif
