/* SPDX-License-Identifier: Apache-2.0 */
/*
 * target.h - a resource manager as its pool and its workers see it, and the
 * translation between the plugin's values and those of the core.
 */
#ifndef TXAGENT_TARGET_H
#define TXAGENT_TARGET_H

#include "txagent/item.h"

/* The values of msg_t.sender that one key name can have. */
typedef struct senders {
    uint64_t of_client, of_operator;
} senders_t;

/* Nothing in here changes while the agent runs, so any thread can read it. */
typedef struct target {
    const txc_rm_switch_t *plugin;
    txc_rm_t *rm;
    char name[RM_NAME_MAX + 1];
    char instance[AGENT_NAME_MAX + 1]; /* the agent's name */
    bool last_resource;
    bool keeps_cluster;           /* agent/cluster = first */
    uint32_t n_logins;            /* the key names that have their own accounts */
    txc_rm_login_t *logins;       /* owns its texts */
    senders_t *senders;           /* for each login */
    uint32_t connections;         /* for branches */
    bool shares_connections;      /* the server's budget counts in place of `connections` (server.h) */
    uint32_t branch_workers;      /* their limit, which is above what the core's permits need */
    uint32_t service_connections; /* with the recovery account, without the one that holds the lock */
    uint32_t n_neighbours;        /* the other databases of this agent in the same server */
    uint32_t lock_timeout_ms;     /* of a branch */
    size_t result_size;           /* the limit in bytes */
    size_t statement_size;        /* the limit in bytes */
} target_t;

/* Returns the account with which the branches of this key (msg_t.sender) run. */
txc_rm_account_t target_account (const target_t *self, uint64_t sender);

/* The XID of a branch, with room for its texts. */
typedef struct names {
    char gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1];
    char traceparent[sizeof ((work_t *) NULL)->traceparent];
    txc_rm_xid_t xid;
} names_t;

/* Fills in names for the item's branch, and returns its XID. */
const txc_rm_xid_t *target_xid (const target_t *self, const item_t *item, names_t *names);

/* An item while the plugin performs it.  An operation on a job returns TXC_RM_OK, or the status that the item
 * gets together with `error`.  The operation itself stores all other results in item->done. */
typedef struct job {
    const target_t *target;
    txc_rm_conn_t *conn;
    item_t *item;            /* changes while a statement travels in pieces */
    const txc_rm_xid_t *xid; /* of the item's branch, if it has one */
    txc_rm_error_t error;
} job_t;

/* Returns the options with which the job's item begins a branch. */
txc_rm_branch_options_t job_branch_options (const job_t *self);

/* Returns the plugin's answer to a prepare.  It has three known results, and any other one counts as a lost
 * connection. */
txc_rm_status_t prepare_answer (txc_rm_status_t status);

/* Sets an error of the agent's own, and returns status. */
txc_rm_status_t job_fail (job_t *self, txc_rm_status_t status, int code, const char *text);

/* With work.awaits_replicas, makes sure that a failover keeps all that the job has seen: OK, RETRY, LOST. */
txc_rm_status_t job_await_replicas (job_t *self);

/* Reads a branch that the plugin lists.  Returns false if txcoord has not made this branch. */
bool target_parse (const txc_rm_found_t *branch, listed_t *listed);

cursor_t target_cursor_from_plugin (const txc_rm_cursor_t *cursor);
txc_rm_cursor_t target_cursor_to_plugin (const cursor_t *cursor);

/* Stores the plugin's answer in item->done.  The error is stored only if the status is no success.
 * TXC_RM_LOST also sets done.connection_lost. */
void target_answer (const target_t *self, item_t *item, txc_rm_status_t status, const txc_rm_error_t *error);

/* Like target_answer, for an error of the agent's own. */
void target_fail (const target_t *self, item_t *item, txc_rm_status_t status, int code, const char *text);

#endif
