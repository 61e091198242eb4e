/* SPDX-License-Identifier: Apache-2.0 */
/*
 * context.h - the time, the settings, the applied state and the log, which every part of a replica may use.
 *
 * replica.c writes the fields.  The other parts only read them, count their refusals, and set log_is_suspect
 * and version_slot.
 */
#ifndef CORE_COORDINATOR_CONTEXT_H
#define CORE_COORDINATOR_CONTEXT_H

#include "core/coordinator/settings.h"
#include "core/coordinator/state/state.h"
#include "core/paxos/paxos.h"

typedef struct replica_context {
    replica_config_t config;
    const state_t *state;
    paxos_t *paxos;
    update_t *update; /* of the current step; NULL between steps, and during the replay */
    uint64_t now_ms, wall_ms;
    bool draining, space_low;
    uint64_t agent_keys; /* the digest of the agents' lines in this replica's keyring; 0: it has no keyring */
    epoch_t epoch;       /* of the latest election that this replica has won */
    uint64_t lead_slot;  /* of the barrier of its latest leadership */
    uint64_t lead_ms;    /* when this barrier was applied */
    uint64_t version_slot; /* of the latest change of the cluster's version that this leader has proposed */
    /* An agent or a database has seen more than this log has.  Witnesses then prove nothing, because their
     * memory may have been restored, too.  This lasts until all databases have accepted the log. */
    bool log_is_suspect;
    uint64_t dropped; /* counts the messages that were refused without an answer */
    uint64_t refused; /* counts the requests that were answered with a refusal */
    rec_t scratch;    /* the record that is being built */
} replica_context_t;

/* Returns a record of this type to fill in, before context_propose.  Only the fields before `branches` are
 * cleared.  The next call overwrites the record. */
rec_t *context_record (replica_context_t *self, rec_type_t type);

/* Proposes the record from context_record, and returns the slot.  The record takes effect only when it is
 * applied.  For `forced`, see paxos_propose. */
uint64_t context_propose (replica_context_t *self, const rec_t *record, bool forced);

/* Drops a message without an answer, and reports why. */
void context_reject (replica_context_t *self, const msg_t *message, const char *why);

/* Answers an application with a code.  Returns the message, to which more can be added, or NULL if nobody
 * waits (no route). */
msg_t *context_answer (replica_context_t *self, uint64_t route, const gtrid_t *gtrid, int code,
                       const errinfo_t *error);

/* Copies the members of the group for an answer, so that the receiver finds the other replicas if this one
 * fails.  Returns their number: 0 in a group of one, whose endpoint the receiver already knows. */
uint32_t context_members (replica_context_t *self, const member_t **copy_p);

/* Starts an election above `epoch`, which the message has shown and this log does not have.  This can destroy
 * the leadership, so the caller must return at once. */
void context_campaign_above (replica_context_t *self, const msg_t *message, epoch_t epoch);

enum { ROUTE_RELAYED_BIT = 61 }; /* relay.c keeps the follower and its own route below this bit */

/* On the leader: true if the route leads through a follower. */
static inline bool route_is_relayed (uint64_t route)
{
    return route >> ROUTE_RELAYED_BIT == 1;
}

#endif
