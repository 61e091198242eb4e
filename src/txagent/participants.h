/* SPDX-License-Identifier: Apache-2.0 */
/*
 * participants.h - the operations on the rows of three-phase commits.  target.h says what they return.
 */
#ifndef TXAGENT_PARTICIPANTS_H
#define TXAGENT_PARTICIPANTS_H

#include "txagent/target.h"

txc_rm_status_t participants_read (job_t *job);
txc_rm_status_t participants_write (job_t *job);

#endif
