/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicated.h - moves the transactions on whose votes have waited at a replication barrier
 * (tables/barriers.h).
 */
#ifndef CORE_COORDINATOR_HANDLERS_REPLICATED_H
#define CORE_COORDINATOR_HANDLERS_REPLICATED_H

#include "core/coordinator/leadership.h"

/* Takes an agent's REPLICATION_REPLY. */
void replicated_reply (leadership_t *self, const msg_t *reply);

/* Sends the queries that are due, and asks again for the votes whose database has another lock by now. */
void replicated_tick (leadership_t *self);

#endif
