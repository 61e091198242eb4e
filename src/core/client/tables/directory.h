/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.h - the client's copy of the leader's directory, and the routes to the agents.
 *
 * A pointer to an entry is valid until the next directory arrives.
 */
#ifndef CORE_CLIENT_TABLES_DIRECTORY_H
#define CORE_CLIENT_TABLES_DIRECTORY_H

#include "core/client/context.h"

typedef struct client_directory client_directory_t;

client_directory_t *client_directory_new (client_context_t *context);
void client_directory_destroy (client_directory_t **self_p);

/* Asks for the directory with the keys of this session. */
void client_directory_request_keys (client_directory_t *self, uint64_t session);

/* Finds a session's key for an entry.  False: the latest directory lacks it. */
bool client_directory_key (const client_directory_t *self, const rm_entry_t *entry, uint64_t session,
                           proof_key_t *key);

/* Asks the leader for the directory until it arrives. */
void client_directory_request (client_directory_t *self);

/* An agent does not answer and may be gone: asks for a new directory, but not too often. */
void client_directory_suspect_agent (client_directory_t *self);

/* Returns the entry of this resource manager, or NULL. */
const rm_entry_t *client_directory_entry (const client_directory_t *self, const char *rm);

/* Returns when the leader has last heard the agent of an entry that is up, by this client's clock. */
uint64_t client_directory_heard_ms (const client_directory_t *self, const rm_entry_t *entry);

/* Sets the error for a resource manager that the directory lacks.  Returns TXC_ENORM. */
int client_directory_unknown_rm (const char *rm, errinfo_t *error);

/* Sets the error for an entry whose code is TXC_EDOWN, and returns this code. */
int client_directory_down (const rm_entry_t *entry, errinfo_t *error);

/* Returns the route to an agent.  0: the endpoint is empty, because the leader has not heard this agent; or
 * there is no room. */
uint64_t client_directory_route (client_directory_t *self, const char *endpoint);

/* Returns the endpoint of a route, or NULL. */
const char *client_directory_endpoint (const client_directory_t *self, uint64_t route);

/* Stores a DIRECTORY_REPLY.  Returns false if the reply is outdated, or if memory has run out. */
bool client_directory_receive (client_directory_t *self, const msg_t *message);

/* True if any directory has arrived. */
bool client_directory_is_known (const client_directory_t *self);

/* True while a request has no answer. */
bool client_directory_is_requested (const client_directory_t *self);

uint64_t client_directory_version (const client_directory_t *self);

/* Returns the epoch of the leader that has sent the directory. */
epoch_t client_directory_epoch (const client_directory_t *self);

/* Returns the entries of the latest directory, without those that only earlier ones had. */
const rm_entry_t *client_directory_listed (const client_directory_t *self, uint32_t *count);

/* Repeats an unanswered request at the latest after this time. */
void client_directory_hurry (client_directory_t *self, uint64_t after_ms);

void client_directory_tick (client_directory_t *self);

uint64_t client_directory_next_ms (const client_directory_t *self);

#endif
