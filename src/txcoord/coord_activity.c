/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_activity.c - records commits and rollbacks for the console.
 *
 * Every replica counts the records of the log, by the time in the record.  So the
 * counts outlive a leader, and a replica that catches up shows no false peak.  Only
 * the leader knows the latency of a commit, and the reason of a rollback.
 */
#include "config.h"

#include <string.h>

#include "os/system.h"
#include "txcoord/coord.h"

/* A Commit record can have conditions on the key-value store (`items`), and is applied as an Abort if one
 * fails.  The core shows that only after the record's step, so such a record is counted later. */
static void s_count_conditional (coord_t *self)
{
    coord_activity_t *own = &self->activity;
    gtx_view_t view;
    if (!own->conditional_ms)
        return;

    if (replica_find (self->replica, &own->conditional, &view) && view.decision == DECIDED_ROLLBACK)
        activity_rollback (own->recent, own->conditional_ms, &own->conditional, view.label, NULL);
    else
        activity_commit (own->recent, own->conditional_ms, true);
    own->conditional_ms = 0;
}

void coord_activity_applied (void *arg, uint64_t slot, const rec_t *record)
{
    coord_t *self = arg;
    coord_activity_t *own = &self->activity;
    (void) slot;
    s_count_conditional (self);
    if (record->type == REC_ABORT)
        activity_rollback (own->recent, record->time_ms, &record->gtrid,
                           replica_label (self->replica, &record->gtrid), NULL);
    else if (record->type == REC_COMMIT && record->n_items == 0)
        activity_commit (own->recent, record->time_ms, true);
    else if (record->type == REC_COMMIT) {
        own->conditional = record->gtrid;
        own->conditional_ms = record->time_ms;
    }
}

/* The answer to a query can concern a rollback of long ago, so it does not count. */
void coord_activity_sent (coord_t *self, const msg_t *message)
{
    if (message->type == MSG_OUTCOME && message->outcome.code == TXC_ROLLED_BACK && !message->outcome.query)
        activity_rollback (self->activity.recent, clock_wall_ms(), &message->gtrid,
                           replica_label (self->replica, &message->gtrid), message->error);
}

/* A replica that has just lost the leadership takes the notice, too, because the library does not repeat
 * it. */
void coord_activity_notice (coord_t *self, const msg_t *message)
{
    const char *label = message->rollback_notice.label;
    gtx_view_t view;
    if (!replica_is_of_sender (self->replica, &message->gtrid, message->sender)) {
        self->refused++;
        self->denied++;
    } else if (replica_find (self->replica, &message->gtrid, &view)) /* the record in the log counts it */
        activity_explain (self->activity.recent, &message->gtrid, label, message->error);
    else
        activity_rollback (self->activity.recent, clock_wall_ms(), &message->gtrid, label, message->error);
}

void coord_activity_round (coord_t *self, const replica_status_t *status)
{
    coord_activity_t *own = &self->activity;
    s_count_conditional (self);
    if (!status->leading)
        return;

    if (epoch_compare (own->epoch, status->epoch) != 0) { /* each leadership begins with an empty histogram */
        own->epoch = status->epoch;
        own->latency = (latency_t){0};
    }

    /* PHASE_ENDED would mislead: agents delay their acknowledgements, for which no application waits. */
    const latency_t *latency = replica_latency (self->replica, PHASE_DECIDED);
    if (memcmp (latency, &own->latency, sizeof *latency) == 0)
        return;
    activity_latency (own->recent, clock_wall_ms(), &own->latency, latency);
    own->latency = *latency;
}
