/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cluster.h - the whole cluster as operators see it, in JSON: txctl prints it,
 * txgate serves it.
 *
 * Each function asks the leader, and then the agents or replicas that the leader names.  It returns TXC_OK,
 * or the error of admin_ask if the coordinator gives no answer.  A silent agent is not an error, but is
 * listed in the answer.  Any thread may call these functions.
 */
#ifndef ADMIN_CLUSTER_H
#define ADMIN_CLUSTER_H

#include <jansson.h>

#include "core/protocol/message.h"

typedef struct cluster {
    const char *endpoints; /* of the coordinator's replicas, separated by commas */
    uint32_t timeout_ms;   /* for the coordinator's answer */
    uint32_t look_ms;      /* how long the agents may search their databases first; 0: no new search */
} cluster_t;

/* Returns how long one round of requests to agents or replicas may take: half of the time-out, unless that is
 * less than a second. */
uint32_t cluster_others_ms (const cluster_t *self);

/* Sleeps briefly before the agents are asked again.  Returns false if look_ms have passed since since_ms. */
bool cluster_wait (const cluster_t *self, uint64_t since_ms);

/* Sends a command, with a gtrid unless that is NULL.  The caller owns the answer.  NULL: see *error. */
json_t *cluster_ask (const cluster_t *self, const char *command, const char *gtrid, errinfo_t *error);

/* Returns a remark for a daemon that does not answer at this endpoint, if a missing key can be the cause, or
 * else "". */
const char *cluster_key_hint (const char *endpoint);

/* True if this program has no key, and a daemon at this endpoint may demand one. */
bool cluster_may_lack_key (const char *endpoint);

typedef enum cluster_which {
    CLUSTER_IN_DOUBT, /* branches that have voted, or are being ended, and wait */
    CLUSTER_OPEN,     /* those that have not voted */
    CLUSTER_EVERY
} cluster_which_t;

/* Adds these lists:
 *   "branches"   the agents' branches, each with the "command" that ends its transaction by hand
 *   "foreign"    the prepared branches of other clusters, or of names that nobody serves; with "command"
 *   "rejected"   the resource managers that show commits which the coordinator's log lacks
 *   "unserved"   the resource managers that could not be searched, or are not compared with the log yet
 *   "damage"     as in the leader's status
 *   "silent"     the agents that did not answer, except standby agents
 * gtrid selects the branches of one transaction; NULL selects all.  With CLUSTER_IN_DOUBT, a branch of this
 * cluster is left out if it has waited for less than older_ms, unless it waits for an operator. */
int cluster_add_branches (const cluster_t *self, cluster_which_t which, const char *gtrid, uint32_t older_ms,
                          json_t *answer, errinfo_t *error);

/* Asks the leader and all databases about one transaction.  The caller owns the report; NULL: see *error.
 *   "branches"      [{"rm", "token", "endpoint", "state", "is_stray"}].  No agent serves a stray branch.
 *                   The states are committed, prepared, open, preparing, read-only and ending.
 *   "transaction"   the leader's view, or null
 *   "is_running"    the leader still works on it
 *   "is_questioned" a database questions the log because of it
 *   "ending"        "commit" or "rollback": the one that keeps the branches together; "": not known
 *   "why"           the reason */
json_t *cluster_find_ending (const cluster_t *self, const char *gtrid, errinfo_t *error);

/* Adds "open": the transactions whose commit was not requested yet, oldest first, and "silent". */
int cluster_add_open (const cluster_t *self, json_t *answer, errinfo_t *error);

/* Adds to each element of the list, which has a "gtrid" or an empty one, the "client": its application's
 * process.  It is "" until the leader has received a keepalive of the session, which carries the name. */
int cluster_add_clients (const cluster_t *self, json_t *list, errinfo_t *error);

/* Adds "waits" (the waits for locks), "unable" (resource managers that cannot list waits), and "silent". */
int cluster_add_waits (const cluster_t *self, json_t *answer, errinfo_t *error);

/* Returns the element of "rms" with this name, or NULL. */
const json_t *cluster_find_rm (const json_t *answer, const char *rm);

/* Returns the time of the point to which this database was restored, by its agent's answer; "": there is no
 * such restore, or an operator has acknowledged it. */
const char *cluster_restored_point (const json_t *rm);

/* True if the element of "rms" has this rm_state. */
bool cluster_has_rm_state (const json_t *rm, rm_state_t rm_state);

#endif
