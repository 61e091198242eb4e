/* The state of the group as a member of three-phase commits, as recorded in the log. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/common/quorum.h"
#include "core/coordinator/state/internal.h"

static state_member_t *s_find (const state_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->members, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        state_member_t *member = CONTAINER (node, state_member_t, node);
        if (gtrid_equal (&member->gtrid, gtrid))
            return member;
    }
    return NULL;
}

state_member_t state_member (const state_t *self, const gtrid_t *gtrid)
{
    const state_member_t *member = s_find (self, gtrid);
    return member ? *member : (state_member_t){.gtrid = *gtrid, .elected = NUMBER_FIRST};
}

bool state_is_member (const state_t *self, const gtrid_t *gtrid)
{
    return s_find (self, gtrid) != NULL;
}

bool state_member_apply (state_t *self, const rec_t *record)
{
    state_member_t *member = s_find (self, &record->gtrid);
    uint64_t elected = member ? member->elected : NUMBER_FIRST;
    bool elects = record->type == REC_ELECTED;
    bool right = elects ? record->member.number > elected : record->member.number == elected;
    if (!right || (!elects && record->member.vote != VOTE_YES && record->member.vote != VOTE_NO))
        return false;
    if (!member) {
        member = mem_calloc (1, sizeof *member);
        member->gtrid = record->gtrid;
        member->elected = NUMBER_FIRST;
        hash_add (&self->members, &member->node, gtrid_hash (&record->gtrid));
    }
    if (elects)
        member->elected = record->member.number;
    else {
        member->attempt = record->member.number;
        member->kind = record->member.vote;
        free (member->read_only);
        member->n_read_only = record->n_branches;
        member->read_only = mem_calloc (record->n_branches, sizeof *member->read_only);
        memcpy (member->read_only, record->branches, record->n_branches * sizeof *member->read_only);
    }
    INVARIANT (member->attempt <= member->elected);
    return true;
}

static void s_free (state_member_t *member)
{
    free (member->read_only);
    free (member);
}

void state_member_remove (state_t *self, const gtrid_t *gtrid)
{
    state_member_t *member = s_find (self, gtrid);
    if (!member)
        return;
    hash_remove (&self->members, &member->node);
    s_free (member);
}

void state_members_remove (state_t *self, uint64_t session)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->members, &cursor); node;
         node = hash_step (&self->members, &cursor)) {
        state_member_t *member = CONTAINER (node, state_member_t, node);
        if (member->gtrid.session != session)
            continue;
        hash_remove (&self->members, node);
        s_free (member);
    }
}

void state_members_fini (state_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->members, &cursor); node;
         node = hash_step (&self->members, &cursor))
        s_free (CONTAINER (node, state_member_t, node));
    hash_fini (&self->members);
}

bool state_member_record (const state_member_t *self, int i, rec_t *record)
{
    bool attempted = self->attempt != 0;
    memset (record, 0, sizeof *record);
    record->gtrid = self->gtrid;
    record->type = i == 1 ? REC_PRE_DECIDED : REC_ELECTED;
    record->member.number = i < 2 ? self->attempt : self->elected;
    record->member.vote = i == 1 ? self->kind : VOTE_NONE;
    record->n_branches = i == 1 ? self->n_read_only : 0;
    for (uint32_t place = 0; place < record->n_branches; place++)
        record->branches[place] = self->read_only[place];
    return i == 0 ? self->attempt > NUMBER_FIRST : i == 1 ? attempted : self->elected > self->attempt;
}
