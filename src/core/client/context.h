/* SPDX-License-Identifier: Apache-2.0 */
/*
 * context.h - the time, the settings and the search for the leader, which every part of the client may use.
 *
 * client.c sets the time and the update of each step.
 */
#ifndef CORE_CLIENT_CONTEXT_H
#define CORE_CLIENT_CONTEXT_H

#include "base/heap.h"
#include "core/client/events.h"
#include "core/protocol/leader.h"
#include "core/protocol/retry.h"

typedef struct client_context {
    client_config_t config;
    update_t *update; /* of the current step; NULL between steps */
    uint64_t now_ms;
    uint64_t random; /* the state for random_next */
    leader_t leader;
    uint64_t leader_heard_ms; /* when a leader was last heard */
    uint64_t suspected_ms;    /* when another replica was last tried */
    uint64_t probed_ms;       /* when the leader was last sent a probe */
    uint64_t redirected_ms;   /* when a replica last named another one as the leader */
    /* Why there is no session yet.  TXC_OK: nobody has answered.  TXC_ENOTLEADER: the replicas have no
     * leader.  Any other code is the leader's refusal. */
    int refusal;
    uint64_t agent_keys;    /* the digest of the list of agents' keys that the shell uses; 0: none has come */
    uint64_t agent_keys_ms; /* since when it uses this list */
    bool pauses_results;    /* see OP_PAUSE_RESULTS */
} client_context_t;

/* Returns the time until the next repetition. */
uint64_t context_backoff (const client_context_t *self, uint32_t tries);

/* The same for a request to the leader on which a caller waits. */
uint64_t context_leader_backoff (const client_context_t *self, uint32_t tries);

/* Ends a caller's operation with this code.  error may be NULL.  Returns the completion, or NULL for the
 * operation 0. */
completion_t *context_complete (client_context_t *self, uint64_t operation, int code, const errinfo_t *error);

/* Counts a try of a request to the leader, which the caller sends now.  A repetition may turn to another
 * replica.  Returns the number of tries by which the next pause is chosen. */
uint32_t context_try_leader (client_context_t *self, retry_t *retry);

/* Tries another replica, unless the leader was heard a moment ago.  This is for requests whose pauses never
 * grow.  All others use context_try_leader. */
void context_suspect_leader (client_context_t *self);

/* Notes that a leader has answered. */
void context_leader_heard (client_context_t *self);

/* Takes NOT_LEADER.  Returns after how many milliseconds all requests to the leader should be repeated, or
 * NEVER_MS if the message has nothing new. */
uint64_t context_redirect (client_context_t *self, const msg_t *message);

/* Returns a random number that is not 0, and that nobody can predict from earlier ones. */
uint64_t context_secret_number (client_context_t *self);

#endif
