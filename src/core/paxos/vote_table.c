#include "core/paxos/vote_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/paxos/values.h"

void votes_init (votes_t *self)
{
    memset (self, 0, sizeof *self);
    hash_init (&self->by_gtrid);
    hash_init (&self->by_number);
    list_init (&self->list);
}

void votes_clear (votes_t *self)
{
    LIST_EACH (&self->list, link)
        votes_remove (self, CONTAINER (link, held_vote_t, link));
}

void votes_fini (votes_t *self)
{
    votes_clear (self);
    ASSERT (self->bytes == 0 && self->by_gtrid.count == 0 && self->by_number.count == 0);
    hash_fini (&self->by_gtrid);
    hash_fini (&self->by_number);
}

held_vote_t *votes_find (const votes_t *self, const gtrid_t *gtrid, const char *rm)
{
    hash_node_t *node = hash_first (&self->by_gtrid, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        held_vote_t *vote = CONTAINER (node, held_vote_t, node);
        if (gtrid_equal (&vote->gtrid, gtrid) && strcmp (vote->rm, rm) == 0)
            return vote;
    }
    return NULL;
}

held_vote_t *votes_numbered (const votes_t *self, uint64_t number)
{
    hash_node_t *node = hash_first (&self->by_number, mix64 (number));
    return node ? CONTAINER (node, held_vote_t, number_node) : NULL;
}

int vote_place (const rec_t *record)
{
    for (uint32_t i = 0; i < record->n_branches; i++)
        if (record->branches[i].token == record->token && strcmp (record->branches[i].rm, record->rm) == 0)
            return (int) i;
    return -1;
}

held_vote_t *votes_put (votes_t *self, const rec_t *record, epoch_t ballot, uint64_t number,
                        const uint8_t *bytes, uint32_t size)
{
    int place = vote_place (record);
    ASSERT (place >= 0 && size > 0);
    held_vote_t *old = votes_find (self, &record->gtrid, record->rm);
    if (old && epoch_compare (old->ballot, ballot) >= 0)
        return NULL;
    if (old)
        votes_remove (self, old);
    ASSERT (!number || !votes_numbered (self, number));
    held_vote_t *vote = mem_calloc (1, sizeof *vote);
    vote->gtrid = record->gtrid;
    copy_text (vote->rm, sizeof vote->rm, record->rm);
    vote->token = record->token;
    vote->vote = record->branches[place].vote;
    vote->ballot = ballot;
    vote->number = number;
    vote->size = size;
    vote->bytes = memcpy (mem_alloc (size), bytes, size);
    hash_add (&self->by_gtrid, &vote->node, gtrid_hash (&vote->gtrid));
    if (number)
        hash_add (&self->by_number, &vote->number_node, mix64 (number));
    list_append (&self->list, &vote->link);
    self->bytes += PAXOS_VALUE_HEADER + (size_t) size;
    return vote;
}

void votes_remove (votes_t *self, held_vote_t *vote)
{
    hash_remove (&self->by_gtrid, &vote->node);
    if (vote->number)
        hash_remove (&self->by_number, &vote->number_node);
    list_remove (&vote->link);
    self->bytes -= PAXOS_VALUE_HEADER + (size_t) vote->size;
    free (vote->bytes);
    free (vote);
}

uint32_t votes_close (votes_t *self, const gtrid_t *gtrid)
{
    uint32_t count = 0;
    hash_node_t *node = hash_first (&self->by_gtrid, gtrid_hash (gtrid));
    while (node) {
        held_vote_t *vote = CONTAINER (node, held_vote_t, node);
        node = hash_next (node);
        if (!gtrid_equal (&vote->gtrid, gtrid))
            continue;
        votes_remove (self, vote);
        count++;
    }
    return count;
}

bool votes_is_full (const votes_t *self, size_t size)
{
    return self->bytes + PAXOS_VALUE_HEADER + size > VOTES_BYTES;
}
