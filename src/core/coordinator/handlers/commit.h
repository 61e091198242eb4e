/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commit.h - the application's request to commit.
 */
#ifndef CORE_COORDINATOR_HANDLERS_COMMIT_H
#define CORE_COORDINATOR_HANDLERS_COMMIT_H

#include "core/coordinator/leadership.h"

/* Handles COMMIT: answers a repeated request, refuses one that cannot run, or begins phase 1 (votes.h). */
void commit_request (leadership_t *self, const msg_t *message);

#endif
