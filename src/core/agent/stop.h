/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stop.h - the planned stop of an agent, which hands its databases over to a standby
 * or to its own next start.
 *
 *   SERVING    Nobody has asked the agent to stop.
 *   DRAINING   The agent waits for a moment without branches.  To bring that moment
 *              about, it pauses: new transactions wait in its queues (base/drain.h).
 *   CLOSING    The time is up.  The open branches are rolled back, and none begins.
 *   LEAVING    For each database without branches, the heartbeats say that the agent
 *              has left.  Clients then send their waiting statements to the next agent.
 *              The agent keeps its lock until they have heard, because a commit on an
 *              enlisted connection rolls back if no agent has the lock.
 *   STOPPED    The last heartbeat has given the lock up.  The process can exit.
 *
 * The machine sets stop_state and paused_ms in the context.
 * agent.c acts on each new state.
 */
#ifndef CORE_AGENT_STOP_H
#define CORE_AGENT_STOP_H

#include "core/agent/context.h"

typedef struct stop stop_t;

stop_t *stop_new (context_t *context);
void stop_destroy (stop_t **self_p);

/* Begins the stop.  Open branches have limit_ms to end. */
void stop_begin (stop_t *self, uint32_t limit_ms);

/* Takes the next state if it is due, and then returns true.  has_open_branches does not count the branches
 * that wait for a connection.  has_leader: a leader answers, so prepared branches can end. */
bool stop_advance (stop_t *self, bool has_open_branches, bool has_leader);

uint64_t stop_next_ms (const stop_t *self);

#endif
