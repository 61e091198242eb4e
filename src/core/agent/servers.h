/* SPDX-License-Identifier: Apache-2.0 */
/*
 * servers.h - the rules for databases that are in the same server.  They are called neighbours.
 *
 * A server has a limited number of connections, and each new one costs it some work.  So the agent treats the
 * server as a unit:
 *
 *   - Neighbours take their permits from one budget (admission.h), unless they have limits of their own.
 *   - Only a few of them attach at a time.  If the server does not answer one, all wait with it.
 *   - A standby polls the lock of one neighbour at a time.  If that lock is free, its agent has probably
 * gone, so the standby tries all others at once.  The leader also tells it which databases have no agent.
 *   - The first attached database speaks for the server: only its scans read the server's budget.  The others
 * scan less often while they are idle.
 *   - If the server is full, that database lends its connection to a neighbour with prepared branches.  The
 *     sessions that fill the server may wait for just these branches.
 *
 * These functions keep no state but rm_facts_t.attach.
 */
#ifndef CORE_AGENT_SERVERS_H
#define CORE_AGENT_SERVERS_H

#include "core/agent/context.h"

bool servers_has_neighbour (const agent_config_t *config, uint8_t rm);

/* Returns the first database that takes its permits from the same budget as this one. */
uint8_t servers_budget_owner (const agent_config_t *config, uint8_t rm);

/* Notes why and when a detached database wants to attach. */
void servers_plan_attach (context_t *context, uint8_t rm, attach_reason_t reason, uint64_t due_ms);

/* Returns when the next database may attach, and sets *rm to it.  NEVER_MS: none waits, or none may. */
uint64_t servers_next_attach_ms (const context_t *context, uint8_t *rm);

void servers_attach_began (context_t *context, uint8_t rm);

/* is_served: another agent has the lock. */
void servers_attach_ended (context_t *context, uint8_t rm, bool is_served);

/* Takes the leader's notice that no agent holds the lock of this database. */
void servers_note_vacancy (context_t *context, uint8_t rm);

/* Sets the fields of a RECOVER or a SCAN that depend on the neighbours. */
void servers_complete_work (const context_t *context, work_t *work);

/* Adapts the limits of the permits after a scan. */
void servers_resize (context_t *context, const work_t *work, const scan_t *scan);

/* True if this scan has found prepared branches of a neighbour for which the server has no connection. */
bool servers_has_borrower (const context_t *context, uint8_t rm, const scan_t *scan);

#endif
