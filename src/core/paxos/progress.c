/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replicas remember how far each other's disks have come, so that they notice one that has gone back.
 *
 * A replica's promise and its last slot only rise, and its votes and heartbeats name those that are durable.
 * A replica that starts with less than an earlier run has named is an older copy, and gives up its disk.
 *
 * The memory ends with the process.  So a group whose replicas are all restored together has no objections.
 */
#include "core/paxos/private.h"

/* Returns the progress that the message names.  Its run is 0 if there is none. */
static paxos_progress_t s_named (const msg_t *message)
{
    const msg_paxos_t *fields = &message->paxos;
    switch (message->type) {
    case MSG_PAXOS_PROMISE:
        return (paxos_progress_t){fields->disk, fields->promise.run, message->epoch.round, 0};
    case MSG_PAXOS_HEARTBEAT:
    case MSG_PAXOS_GRANT:
        return (paxos_progress_t){fields->disk, fields->heartbeat.run, message->epoch.round,
                                  fields->heartbeat.stored_slot};
    case MSG_PAXOS_ACCEPTED: /* A slot that is already chosen is acknowledged before the promise is durable.
                              */
        return (paxos_progress_t){fields->disk, fields->accepted.run, 0, fields->accepted.stored_slot};
    default:
        return (paxos_progress_t){0};
    }
}

static void s_raise (paxos_progress_t *progress, const paxos_progress_t *to)
{
    if (to->round > progress->round)
        progress->round = to->round;
    if (to->slot > progress->slot)
        progress->slot = to->slot;
}

void paxos_note_progress (paxos_peer_t *from, const msg_t *message)
{
    paxos_progress_t named = s_named (message), *latest = &from->progress[0], *other = &from->progress[1];
    if (!named.run)
        return;

    /* A late message of an earlier run can follow one of the present run, so two runs are kept apart. */
    if (named.run != latest->run) {
        paxos_progress_t known = named.run == other->run ? *other : named;
        *other = *latest;
        *latest = known;
    }
    s_raise (latest, &named);
}

paxos_progress_t paxos_progress_before (const paxos_peer_t *peer, uint64_t run)
{
    paxos_progress_t earlier = {0};
    for (const paxos_progress_t *known = peer->progress; known < peer->progress + PAXOS_RUNS_KEPT; known++)
        if (known->run != run && known->disk == peer->disk)
            s_raise (&earlier, known);
    return earlier;
}

bool paxos_has_missed_growth (const paxos_t *self, const msg_t *message)
{
    bool was_always_alone = paxos_is_alone (self) && self->members_slot <= self->at_start.slot;
    return was_always_alone && message->type == MSG_PAXOS_HEARTBEAT &&
           message->paxos.chosen_slot > self->at_start.slot;
}
