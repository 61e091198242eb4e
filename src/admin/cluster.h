/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cluster.h - the whole cluster as operators see it.  txctl prints these reports, and txgate serves them as
 * JSON.
 *
 * Each report comes from the leader, and from the agents that the leader names.  A silent agent is not an
 * error, but is listed in the report.  If the coordinator gives no answer, or an agent's answer lacks a
 * field, a function returns NULL with an *error of admin_ask.  All results belong to the cluster's region.
 *
 * Any thread may call these functions, with a region of its own.
 */
#ifndef ADMIN_CLUSTER_H
#define ADMIN_CLUSTER_H

#include "admin/admin.h"
#include "base/buffer.h"

typedef struct cluster {
    const char *endpoints; /* of the coordinator's replicas, separated by commas */
    uint32_t timeout_ms;   /* for the coordinator's answer */
    uint32_t look_ms;      /* how long the agents may search their databases first; 0: no new search */
    region_t *region;
    const admin_viewer_t *viewer; /* whose rights decide about the values in reports; NULL: this process */
    /* Unless NULL, a list of cluster_endpoint_t: the agents that have not answered, and are not asked again.
     * Its owner frees it.  A report of many parts would otherwise wait for a dead agent in each part. */
    buffer_t *silent;
} cluster_t;

typedef struct cluster_endpoint {
    char text[ENDPOINT_MAX + 1];
} cluster_endpoint_t;

/* Adds an agent to `silent`, and tells whether one is there. */
void cluster_note_silence (const cluster_t *self, const char *endpoint);
bool cluster_is_silent (const cluster_t *self, const char *endpoint);

/* Returns how long one round of requests to agents or replicas may take: half of the time-out, unless that is
 * less than a second. */
uint32_t cluster_others_ms (const cluster_t *self);

/* Sleeps briefly before the agents are asked again.  Returns false if look_ms have passed since since_ms. */
bool cluster_wait (const cluster_t *self, uint64_t since_ms);

/* Sends a command to the leader as admin_ask does, with a gtrid unless that is NULL. */
void *cluster_ask (const cluster_t *self, const char *command, const char *gtrid, fields_t fields,
                   errinfo_t *error);

/* Returns the leader's list of agents and resource managers. */
const status_directory_t *cluster_ask_directory (const cluster_t *self, errinfo_t *error);

/* Returns the resource manager with this name, or NULL. */
const status_rm_t *cluster_find_rm (const status_directory_t *directory, const char *rm);

/* Sends the request to all agents of the directory, as admin_ask_all does.  An answer that lacks a field is
 * an error, because a report would otherwise show that agent as silent, or as having nothing. */
const admin_reply_t *cluster_ask_agents (const cluster_t *self, const status_directory_t *directory,
                                         json_t *request, fields_t fields, errinfo_t *error);

/* Returns the process of each of these transactions, in the same order.  A name is "" for an empty gtrid, and
 * until the leader has received a keepalive of the session, which carries the name. */
const char **cluster_name_clients (const cluster_t *self, field_texts_t gtrids, errinfo_t *error);

/* Returns the names of these open transactions, in the same order.  A name is "" unless the leader knows it
 * (core/client/protocols/naming.h). */
const char **cluster_name_transactions (const cluster_t *self, field_texts_t gtrids, errinfo_t *error);

/* Returns a remark for a daemon that does not answer at this endpoint, if a missing key can be the cause, or
 * else "". */
const char *cluster_key_hint (const char *endpoint);

/* True if this program has no key, and a daemon at this endpoint may demand one. */
bool cluster_may_lack_key (const char *endpoint);

/* --- branches ------------------------------------------------------------------------------------ */

/* Each of these macros is the table of one struct, such as cluster_branch_t, and of its JSON
 * (status/fields.h). */
#define CLUSTER_BRANCH(X)                                                                                    \
    X (BASE, branch, answer_branch)                                                                          \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, )                                                                                     \
    X (TEXT_IF_ANY, command, ) /* that ends the branch's transaction by hand */
FIELDS_DECLARE (cluster_branch, CLUSTER_BRANCH);

/* A stray is a prepared branch that no agent of this cluster will end: it belongs to another cluster, or to a
 * name that nobody serves. */
#define CLUSTER_STRAY(X)                                                                                     \
    X (BASE, stray, answer_stray)                                                                            \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, )                                                                                     \
    X (TEXT, command, )
FIELDS_DECLARE (cluster_stray, CLUSTER_STRAY);

#define CLUSTER_UNSERVED(X)                                                                                  \
    X (BASE, database, answer_unserved)                                                                      \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, )
FIELDS_DECLARE (cluster_unserved, CLUSTER_UNSERVED);

#define CLUSTER_BRANCHES(X)                                                                                  \
    X (LIST, branches, cluster_branch)                                                                       \
    X (LIST, foreign, cluster_stray)     /* of other clusters, or of names that no agent serves */           \
    X (LIST, rejected, status_rm)        /* databases that show commits which the log lacks */               \
    X (LIST, unserved, cluster_unserved) /* not searched, or not compared with the log yet */                \
    X (LIST, silent, status_known_agent) /* the agents that did not answer, except standby agents */         \
    X (LIST, damage, status_damage)
FIELDS_DECLARE (cluster_branches, CLUSTER_BRANCHES);

typedef enum cluster_which {
    CLUSTER_IN_DOUBT, /* branches that have voted, or are being ended, and wait */
    CLUSTER_OPEN,     /* branches that have not voted */
    CLUSTER_EVERY
} cluster_which_t;

/* Lists the branches of the transaction `gtrid`, or of all transactions for NULL.  With CLUSTER_IN_DOUBT, a
 * branch of this cluster is left out if it has waited for less than older_ms, unless it waits for an
 * operator. */
cluster_branches_t *cluster_list_branches (const cluster_t *self, cluster_which_t which, const char *gtrid,
                                           uint32_t older_ms, errinfo_t *error);

/* --- open transactions --------------------------------------------------------------------------- */

/* A transaction whose commit was not requested yet. */
#define CLUSTER_OPEN_TRANSACTION(X)                                                                          \
    X (TEXT, gtrid, )                                                                                        \
    X (TEXT, client, )                                                                                       \
    X (COUNT, age_ms, )                                                                                      \
    X (COUNT, statements, )                                                                                  \
    X (TEXT, waits, ) /* what each branch waits for */                                                       \
    X (LIST, branches, cluster_branch)                                                                       \
    X (TEXT_IF_ANY, label, )
FIELDS_DECLARE (cluster_open_transaction, CLUSTER_OPEN_TRANSACTION);

#define CLUSTER_OPEN(X)                                                                                      \
    X (LIST, open, cluster_open_transaction) /* the oldest first */                                          \
    X (LIST, silent, status_known_agent)
FIELDS_DECLARE (cluster_open, CLUSTER_OPEN);

cluster_open_t *cluster_list_open (const cluster_t *self, errinfo_t *error);

/* --- waits for locks and connections ------------------------------------------------------------- */

#define CLUSTER_LOCK_WAIT(X)                                                                                 \
    X (BASE, wait, answer_lock_wait)                                                                         \
    X (TEXT_IF_ANY, remedy, )  /* if a session outside of txcoord is known to block */                       \
    X (TEXT_IF_ANY, command, ) /* the SQL that ends this session */                                          \
    X (TEXT, client, )                                                                                       \
    X (TEXT, blocker_client, )                                                                               \
    X (TEXT, label, ) /* the application's name for the waiting transaction, or "" */                        \
    X (TEXT, blocker_label, )                                                                                \
    X (TEXT, waiter_session, ) /* the database's number for the session, or "" */                            \
    X (TEXT, blocker_session, )                                                                              \
    X (TEXT, waiter_detail, ) /* the description after that number */                                        \
    X (TEXT, blocker_detail, )
FIELDS_DECLARE (cluster_lock_wait, CLUSTER_LOCK_WAIT);

#define CLUSTER_QUEUED(X)                                                                                    \
    X (BASE, queued, answer_queued)                                                                          \
    X (TEXT, client, )
FIELDS_DECLARE (cluster_queued, CLUSTER_QUEUED);

/* The fields are as in answer_queue_t. */
#define CLUSTER_QUEUE(X)                                                                                     \
    X (TEXT, rm, )                                                                                           \
    X (COUNT, permits, , "places")                                                                           \
    X (COUNT, waiting, )                                                                                     \
    X (LIST, oldest, cluster_queued)
FIELDS_DECLARE (cluster_queue, CLUSTER_QUEUE);

#define CLUSTER_WAITS(X)                                                                                     \
    X (LIST, waits, cluster_lock_wait)                                                                       \
    X (LIST, queues, cluster_queue)                                                                          \
    X (LIST, unable, answer_rm_error)                                                                        \
    X (LIST, silent, status_known_agent)
FIELDS_DECLARE (cluster_waits, CLUSTER_WAITS);

cluster_waits_t *cluster_list_waits (const cluster_t *self, errinfo_t *error);

/* --- how to end one transaction ------------------------------------------------------------------ */

typedef enum cluster_branch_state {
    FOUND_OPEN,
    FOUND_PREPARING,
    FOUND_READ_ONLY,
    FOUND_PREPARED,
    FOUND_ENDING,
    FOUND_COMMITTED
} cluster_branch_state_t;

extern const char *const cluster_branch_state_names[];

/* A branch that an agent or a marker shows. */
#define CLUSTER_FOUND(X)                                                                                     \
    X (TEXT, rm, )                                                                                           \
    X (HEX, token, )                                                                                         \
    X (CHOICE, state, cluster_branch_state)                                                                  \
    X (TEXT, endpoint, ) /* of the agent */                                                                  \
    X (FLAG, is_stray, ) /* no agent serves the branch */
FIELDS_DECLARE (cluster_found, CLUSTER_FOUND);

#define CLUSTER_ENDING(X)                                                                                    \
    X (BASE, leader, answer_decision)                                                                        \
    X (LIST, branches, cluster_found)                                                                        \
    X (FLAG, is_questioned, )        /* a database questions the log because of this transaction */          \
    X (CHOICE, ending, gtx_decision) /* keeps the branches together; DECIDED_NOTHING: none is known */       \
    X (TEXT, why, )
FIELDS_DECLARE (cluster_ending, CLUSTER_ENDING);

/* Asks the leader and all databases about one transaction. */
cluster_ending_t *cluster_find_ending (const cluster_t *self, const char *gtrid, errinfo_t *error);

/* True if the leader has chosen this agent to serve one of these resource managers. */
bool cluster_agent_serves (status_rm_list_t rms, const char *agent);

#endif
