/* SPDX-License-Identifier: Apache-2.0 */
/*
 * copy.h - the work that verifies a copy of a database (core/agent/database/verification.h).
 *
 * The plugin stores the hold as the cursor of a name that no resource manager can have.
 */
#ifndef TXAGENT_COPY_H
#define TXAGENT_COPY_H

#include "txagent/target.h"

/* Carries out WORK_VERIFY. */
txc_rm_status_t copy_verify (job_t *job);

/* Fills in scan_t.hold. */
txc_rm_status_t copy_read_hold (job_t *job);

/* Carries out WORK_HOLD. */
txc_rm_status_t copy_write_hold (job_t *job);

#endif
