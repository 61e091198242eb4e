/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recovery.h - the work items that ask a resource manager about its branches,
 * markers and sessions, and the sweep.
 *
 * Each function carries out one operation of core/protocol/work.h on a connection
 * with the recovery account.  job_t says where its results go.
 */
#ifndef TXAGENT_RECOVERY_H
#define TXAGENT_RECOVERY_H

#include "txagent/target.h"

txc_rm_status_t recovery_settle (job_t *job);

/* Also fills in item->foreign and item->sessions. */
txc_rm_status_t recovery_scan (job_t *job);

/* Reads all markers that the database has for the cluster of the item's gtrid. */
txc_rm_status_t recovery_list_markers (job_t *job);

txc_rm_status_t recovery_sweep (job_t *job);

/* Fills in done.standbys, or waits for the replicas of a server that cannot list them. */
txc_rm_status_t recovery_replication (job_t *job);

/* Fills in item->waits and item->sessions, and for ITEM_DESCRIBE item->texts.  The waits name only prepared
 * branches.  The pool adds the branches of sessions, and makes done.body. */
txc_rm_status_t recovery_lock_waits (job_t *job);

/* The check of the last finding, if the examination has failed. */
#define RECOVERY_INCOMPLETE "examination"

/* Fills in item->findings[scope], unless the connection is lost.  Only a probe gets a failure in
 * item->done. */
void recovery_examine (const target_t *target, txc_rm_conn_t *conn, txc_rm_scope_t scope, item_t *item);

#endif
