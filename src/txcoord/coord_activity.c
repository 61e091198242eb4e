/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_activity.c - records commits and rollbacks for the console.
 *
 * Every replica counts the records of the log, by the time in the record.  So the
 * counts outlive a leader, and a replica that catches up shows no false peak.  Only
 * the leader knows the latency of a commit.  The reason that a program reports for a
 * rollback is passed on to all replicas.
 */
#include "config.h"

#include <string.h>

#include "daemon/crash.h"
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

/* --- notices ----------------------------------------------------------------------------- */

/* A notice can arrive after its session has ended, which is no sign of an attack. */
static bool s_accepts (coord_t *self, const msg_t *notice)
{
    if (replica_is_of_sender (self->replica, &notice->gtrid, notice->sender))
        return true;

    self->refused++;
    if (replica_is_of_sender (self->replica, &notice->gtrid, 0))
        self->denied++;
    return false;
}

static void s_note_rollback (coord_t *self, const msg_t *notice)
{
    const char *label = notice->rollback_notice.label;
    gtx_view_t view;
    if (!replica_find (self->replica, &notice->gtrid, &view)) /* otherwise the record in the log counts it */
        activity_rollback (self->activity.recent, clock_wall_ms(), &notice->gtrid, label, NULL);
    activity_explain (self->activity.recent, &notice->gtrid, label, notice->error,
                      notice->type == MSG_ROLLBACK_COPY);
}

/* Lets the reason outlive this replica. */
static void s_pass_on (coord_t *self, const msg_t *notice)
{
    msg_t copy = {.type = MSG_ROLLBACK_COPY,
                  .gtrid = notice->gtrid,
                  .error = notice->error,
                  .rollback_notice = notice->rollback_notice};
    for (uint32_t i = 0; i < self->n_members; i++) {
        copy.route = self->members[i].id;
        if (copy.route == self->group.id)
            continue;
        crash_send (msg_name (copy.type));
        coord_peers_send (self, &copy);
    }
}

static size_t s_find_name (const coord_activity_t *own, const gtrid_t *gtrid)
{
    size_t i = 0;
    while (i < COORD_NAMES_MAX && !gtrid_equal (&own->names[i].gtrid, gtrid))
        i++;
    return i;
}

static void s_note_name (coord_activity_t *own, const msg_t *notice)
{
    size_t i = s_find_name (own, &notice->gtrid);
    if (i == COORD_NAMES_MAX)
        i = own->n_named++ % COORD_NAMES_MAX;
    own->names[i].gtrid = notice->gtrid;
    memcpy (own->names[i].label, notice->name_notice.label, sizeof own->names[i].label);
}

const char *coord_activity_name (const coord_t *self, const gtrid_t *gtrid)
{
    size_t i = s_find_name (&self->activity, gtrid);
    return i < COORD_NAMES_MAX ? self->activity.names[i].label : replica_label (self->replica, gtrid);
}

/* A follower takes the notices, too, because their senders would not learn of a refusal. */
bool coord_activity_notice (coord_t *self, const msg_t *message)
{
    switch (message->type) {
    case MSG_NAME_NOTICE:
        if (s_accepts (self, message))
            s_note_name (&self->activity, message);
        return true;
    case MSG_ROLLBACK_NOTICE:
        if (s_accepts (self, message)) {
            s_note_rollback (self, message);
            s_pass_on (self, message);
        }
        return true;
    case MSG_ROLLBACK_COPY:
        if (message->gtrid.cluster == self->cluster)
            s_note_rollback (self, message);
        return true;
    default:
        return false;
    }
}

/* --- latencies --------------------------------------------------------------------------- */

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
