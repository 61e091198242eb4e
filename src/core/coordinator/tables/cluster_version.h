/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cluster_version.h - keeps the version of the cluster (base/version.h) in the log.
 *
 * The version rises when every member and every agent has been heard with a higher one.  It is in the log so
 * that it stays while a daemon is down.  It falls when a daemon returns with an older release.
 */
#ifndef CORE_COORDINATOR_TABLES_CLUSTER_VERSION_H
#define CORE_COORDINATOR_TABLES_CLUSTER_VERSION_H

#include "core/coordinator/tables/agents.h"

/* Proposes a Format record if the daemons have another version than the log.  Only the leader may call. */
void cluster_version_review (replica_context_t *context, const agents_t *agents);

#endif
