/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leadership.h - everything that only a leader has.
 *
 * A leadership begins when the replica has applied the barrier of its own epoch, and is destroyed when the
 * replica is deposed.  The next leader knows only what is in the log, and asks for the rest.
 *
 * The struct only points to the tables, and never changes.  The files in protocols/ and handlers/ have no
 * state of their own.  They change the transactions (gtx_t), and call the functions of the tables.
 */
#ifndef CORE_COORDINATOR_LEADERSHIP_H
#define CORE_COORDINATOR_LEADERSHIP_H

#include "core/coordinator/context.h"
#include "core/kv/server.h"

typedef struct leadership {
    /* These belong to the replica, and outlive the leadership. */
    replica_context_t *context;
    const state_t *state;
    struct agents *agents;
    struct snapshots *snapshots;
    const struct protocol *two_phase, *three_phase;

    /* The leadership owns these. */
    struct databases *databases;
    struct log_trust *trust;
    struct barriers *barriers;
    struct gtx_table *table;
    struct directory *directory;
    kv_server_t *kv_server;
    struct sessions *sessions;
    struct deadlock *deadlock;
    struct read_index *read_index;
    struct mixed_reports *mixed_reports;
    struct abandoned *abandoned;
    struct unrecorded *unrecorded;
} leadership_t;

/* Lower layers call these functions of higher layers.  They get them as pointers, so that no include forms a
 * cycle. */
typedef struct leadership_hooks {
    const struct protocol *two_phase, *three_phase;
    uint64_t (*propose_items) (void *leadership, const kv_change_t *change);
} leadership_hooks_t;

leadership_t *leadership_new (replica_context_t *context, struct agents *agents, struct snapshots *snapshots,
                              const leadership_hooks_t *hooks);
void leadership_destroy (leadership_t **self_p);

#endif
