/* SPDX-License-Identifier: Apache-2.0 */
/* The state of the group as a participant of three-phase commits, as recorded in the log. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/protocol/quorum.h"
#include "core/coordinator/state/internal.h"

static state_participant_t *s_find (const state_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->participants, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        state_participant_t *participant = CONTAINER (node, state_participant_t, node);
        if (gtrid_equal (&participant->gtrid, gtrid))
            return participant;
    }
    return NULL;
}

state_participant_t state_participant (const state_t *self, const gtrid_t *gtrid)
{
    const state_participant_t *participant = s_find (self, gtrid);
    return participant ? *participant : (state_participant_t){.gtrid = *gtrid, .elected = NUMBER_FIRST};
}

bool state_is_participant (const state_t *self, const gtrid_t *gtrid)
{
    return s_find (self, gtrid) != NULL;
}

bool state_participant_apply (state_t *self, const rec_t *record)
{
    state_participant_t *participant = s_find (self, &record->gtrid);
    uint64_t elected = participant ? participant->elected : NUMBER_FIRST;
    bool elects = record->type == REC_ELECTED;

    /* The number is a ballot, as in Paxos.  Elected is a promise, and needs a higher one.  PreDecided is an
     * acceptance, and needs exactly the promised one. */
    bool is_allowed = elects ? record->participant.number > elected : record->participant.number == elected;
    if (!is_allowed ||
        (!elects && record->participant.vote != VOTE_YES && record->participant.vote != VOTE_NO))
        return false;

    if (!participant) {
        participant = mem_calloc (1, sizeof *participant);
        participant->gtrid = record->gtrid;
        participant->elected = NUMBER_FIRST;
        hash_add (&self->participants, &participant->node, gtrid_hash (&record->gtrid));
    }

    if (elects)
        participant->elected = record->participant.number;
    else {
        participant->attempt = record->participant.number;
        participant->kind = record->participant.vote;

        /* A PreDecided record lists only the branches that have voted read-only. */
        free (participant->read_only);
        participant->n_read_only = record->n_branches;
        participant->read_only = mem_calloc (record->n_branches, sizeof *participant->read_only);
        memcpy (participant->read_only, record->branches,
                record->n_branches * sizeof *participant->read_only);
    }
    INVARIANT (participant->attempt <= participant->elected);
    return true;
}

static void s_free (state_participant_t *participant)
{
    free (participant->read_only);
    free (participant);
}

void state_participant_remove (state_t *self, const gtrid_t *gtrid)
{
    state_participant_t *participant = s_find (self, gtrid);
    if (!participant)
        return;
    hash_remove (&self->participants, &participant->node);
    s_free (participant);
}

void state_participants_remove (state_t *self, uint64_t session)
{
    HASH_EACH (&self->participants, state_participant_t, participant) {
        if (participant->gtrid.session != session)
            continue;
        hash_remove (&self->participants, &participant->node);
        s_free (participant);
    }
}

void state_participants_fini (state_t *self)
{
    HASH_EACH (&self->participants, state_participant_t, participant)
        s_free (participant);
    hash_fini (&self->participants);
}

bool state_participant_record (const state_participant_t *self, int i, rec_t *record)
{
    memset (record, 0, sizeof *record);
    record->gtrid = self->gtrid;

    /* Up to three records restore the state: the promise for the last attempt (i is 0), that attempt (1), and
     * a later promise (2).  The result tells whether this one is needed.  NUMBER_FIRST is promised without a
     * record. */
    if (i == 0) {
        record->type = REC_ELECTED;
        record->participant.number = self->attempt;
        return self->attempt > NUMBER_FIRST;
    }
    if (i == 1) {
        record->type = REC_PRE_DECIDED;
        record->participant.number = self->attempt;
        record->participant.vote = self->kind;
        record->n_branches = self->n_read_only;
        for (uint32_t index = 0; index < record->n_branches; index++)
            record->branches[index] = self->read_only[index];
        return self->attempt != 0;
    }
    record->type = REC_ELECTED;
    record->participant.number = self->elected;
    return self->elected > self->attempt;
}
