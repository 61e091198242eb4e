/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.h - the list of resource managers, with the agent and the lock of
 * each.
 *
 * A library takes the lock of its enlisted branches from the directory, and
 * waits while a resource manager is not up.  So the leader sends each change to
 * all sessions, without being asked (sessions_announce_directory).
 */
#ifndef CORE_COORDINATOR_TABLES_DIRECTORY_H
#define CORE_COORDINATOR_TABLES_DIRECTORY_H

#include "core/coordinator/tables/databases.h"

typedef struct directory directory_t;

directory_t *directory_new (const replica_context_t *context, const agents_t *agents,
                            const databases_t *databases);
void directory_destroy (directory_t **self_p);

uint64_t directory_version (const directory_t *self);

/* A version is a hybrid timestamp, so it also differs from those of earlier leaders. */
void directory_new_version (directory_t *self);

/* See replica_directory.  A follower has no directory_t, and passes NULL for databases. */
uint32_t directory_list (const state_t *state, const agents_t *agents, const databases_t *databases,
                         rm_entry_t *entries, uint32_t max);

/* Returns the entries for the messages of this step. */
const rm_entry_t *directory_entries (directory_t *self, uint32_t *count);

/* Sends the result of directory_entries to one client.  For each entry, it adds the key from which the
 * client's session makes the proofs of its markers (base/proof.h).  session 0: the client has none. */
void directory_send (directory_t *self, uint64_t route, uint64_t session, const rm_entry_t *entries,
                     uint32_t count);

/* Returns true if a resource manager has gone down or has come back since the last call. */
bool directory_review (directory_t *self);

/* Returns when directory_review is due. */
uint64_t directory_next_ms (const directory_t *self);

#endif
