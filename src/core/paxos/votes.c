/*
 * The acceptor of Paxos Commit.  Each vote of a resource manager is a separate
 * instance of Paxos.
 *
 *   - The ballot of a vote is (epoch, 0): the epoch of the prepare request that
 *     it answers.  It is accepted if the promise is not higher.  The promise of
 *     the log is valid for all instances, also for those that are not known
 *     here.
 *   - When a vote is on disk, the leader with this ballot is told.
 *   - A promise contains all votes that the replica holds.
 *   - A vote is removed only when an applied record decides, closes or forgets
 *     its transaction.  Installing a snapshot adds no votes, and removes only
 *     those that it decides.
 *
 * A vote does not raise the promise.  This is not necessary: once a majority
 * has promised this ballot, nothing more can be chosen under a lower one.
 */
#include "core/paxos/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* --- telling ------------------------------------------------------------------------- */

static void s_fill (msg_t *message, const held_vote_t *vote, const rec_t *record)
{
    message->gtrid = vote->gtrid;
    message->epoch = vote->ballot;
    message->token = vote->token;
    message->paxos.voted.vote = vote->vote;
    memcpy (message->rm, vote->rm, sizeof message->rm);
    message->paxos.voted.marked = record->branches[vote_place (record)].marked;
}

/* The vote is durable here: tells the leader with its ballot. */
static void s_tell (paxos_t *self, const held_vote_t *vote)
{
    INVARIANT (vote->number <= self->durable);
    bool decoded = self->config.codec->decode (vote->bytes, vote->size, &self->scratch);
    ASSERT (decoded);
    if (vote->ballot.replica == self->config.id) {
        msg_t message = {.type = MSG_PAXOS_VOTED};
        s_fill (&message, vote, &self->scratch);
        self->hooks.voted (self->hooks.arg, paxos_bit (self, self->peers), &message);
        return;
    }
    const paxos_peer_t *leader = paxos_peer (self, vote->ballot.replica);
    if (leader)
        s_fill (paxos_send (self, leader, MSG_PAXOS_VOTED), vote, &self->scratch);
}

void paxos_vote_durable (paxos_t *self, uint64_t number)
{
    const held_vote_t *vote = votes_numbered (&self->votes, number);
    if (vote)
        s_tell (self, vote);
}

int paxos_on_voted (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_VOTED);
    self->hooks.voted (self->hooks.arg, paxos_bit (self, from), message);
    return TXC_OK;
}

/* --- taking -------------------------------------------------------------------------- */

/* Fills in the record of a vote: all participants, and the vote of this one. */
static void s_record (rec_t *record, const msg_t *message)
{
    memset (record, 0, sizeof *record);
    record->type = REC_VOTE;
    record->gtrid = message->gtrid;
    record->epoch = message->epoch;
    record->token = message->token;
    memcpy (record->rm, message->rm, sizeof record->rm);
    record->n_branches = message->vote.n_branches;
    for (uint32_t i = 0; i < message->vote.n_branches; i++) {
        const branch_ref_t *from = &message->vote.branches[i];
        branch_ref_t *to = &record->branches[i];
        copy_text (to->rm, sizeof to->rm, from->rm);
        to->token = from->token;
        to->count = from->count;
    }
    int place = vote_place (record);
    ASSERT (place >= 0);
    record->branches[place].vote = message->vote.vote;
    record->branches[place].marked = message->vote.marked;
}

static void s_take (paxos_t *self, const msg_t *message)
{
    uint8_t bytes[RECORD_MAX];
    s_record (&self->scratch, message);
    /* higher than the timestamp of the message that caused the vote */
    self->scratch.clock = self->update->clock;
    uint32_t size = (uint32_t) self->config.codec->encode (&self->scratch, bytes);
    entry_t *entry = paxos_log (self, ENTRY_VOTED, true, REC_VOTE, bytes, size);
    entry->epoch = message->epoch;
    const held_vote_t *vote =
        votes_put (&self->votes, &self->scratch, message->epoch, entry->number, bytes, size);
    ASSERT (vote != NULL);
    INVARIANT (self->voter && epoch_compare (vote->ballot, self->promised) >= 0);
    paxos_expect (self,
                  &(paxos_pending_t){.number = entry->number, .ballot = vote->ballot, .form = ENTRY_VOTED});
}

int paxos_vote (paxos_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_VOTE);
    if (!self->started || !self->voter)
        return update_refuse (self->update, message, TXC_ENOTREADY, "this replica has no vote");
    if (epoch_compare (message->epoch, self->promised) < 0)
        return update_refuse (self->update, message, TXC_ESTALE, "the ballot is below the promise");
    const held_vote_t *held = votes_find (&self->votes, &message->gtrid, message->rm);
    if (held) {
        int order = epoch_compare (message->epoch, held->ballot);
        if (order < 0 || held->token != message->token || held->vote != message->vote.vote)
            return update_refuse (self->update, message, TXC_ESTALE, "another vote of the branch is held");
        if (order == 0) {
            if (held->number <= self->durable)
                s_tell (self, held);
            return TXC_OK;
        }
    } else if (paxos_votes_are_full (self))
        return update_refuse (self->update, message, TXC_EOVERLOAD, "too many votes are held");
    s_take (self, message);
    return TXC_OK;
}

bool paxos_votes_are_full (const paxos_t *self)
{
    return votes_is_full (&self->votes, RECORD_MAX);
}

uint32_t paxos_votes_count (const paxos_t *self)
{
    return (uint32_t) self->votes.by_gtrid.count;
}

bool paxos_vote_held (const paxos_t *self, const gtrid_t *gtrid, const char *rm, epoch_t *ballot)
{
    const held_vote_t *vote = votes_find (&self->votes, gtrid, rm);
    if (vote)
        *ballot = vote->ballot;
    return vote != NULL;
}

/* --- closing ------------------------------------------------------------------------- */

void paxos_votes_close (paxos_t *self, const gtrid_t *gtrid)
{
    votes_close (&self->votes, gtrid);
}

void paxos_votes_sweep (paxos_t *self, bool (*is_closed) (void *arg, const gtrid_t *gtrid), void *arg)
{
    LIST_EACH (&self->votes.list, link) {
        held_vote_t *vote = CONTAINER (link, held_vote_t, link);
        if (is_closed (arg, &vote->gtrid))
            votes_remove (&self->votes, vote);
    }
}

/* --- as bytes ------------------------------------------------------------------------ */

/* In a list of values, a vote is recognized by its kind, and its slot has no meaning. */
uint8_t *paxos_votes_pack (const paxos_t *self, uint8_t *bytes)
{
    LIST_EACH ((list_t *) &self->votes.list, link) {
        const held_vote_t *vote = CONTAINER (link, held_vote_t, link);
        bytes = paxos_value_pack (&(paxos_value_t){.slot = 1,
                                                   .ballot = vote->ballot,
                                                   .kind = REC_VOTE,
                                                   .size = vote->size,
                                                   .bytes = vote->bytes},
                                  bytes);
    }
    return bytes;
}

blob_t *paxos_votes_append (const paxos_t *self, blob_t *body)
{
    size_t size = blob_size (body);
    if (self->votes.bytes == 0)
        return body;
    blob_t *both = blob_new (NULL, size + self->votes.bytes);
    ASSERT (both != NULL);
    uint8_t *bytes = blob_edit (both);
    if (size)
        memcpy (bytes, blob_data (body), size);
    bytes = paxos_votes_pack (self, bytes + size);
    ASSERT (bytes == blob_data (both) + blob_size (both));
    blob_destroy (&body);
    return both;
}

/* Stores a packed vote, or the log entry of one.  False: it is not valid. */
static bool s_keep (paxos_t *self, votes_t *votes, epoch_t ballot, const uint8_t *bytes, uint32_t size)
{
    const rec_t *record = &self->scratch;
    if (!self->config.codec->decode (bytes, size, &self->scratch) || record->type != REC_VOTE ||
        vote_place (record) < 0)
        return false;
    votes_put (votes, record, ballot, 0, bytes, size);
    return true;
}

int paxos_vote_replay (paxos_t *self, epoch_t ballot, const uint8_t *bytes, uint32_t size)
{
    return s_keep (self, &self->votes, ballot, bytes, size) ? TXC_OK : TXC_ECORRUPT;
}

/* --- what phase 1 found ------------------------------------------------------------------ */

void paxos_vote_found (paxos_t *self, const paxos_value_t *value)
{
    if (self->found_votes.bytes <= (size_t) VOTES_BYTES * REPLICAS_MAX)
        s_keep (self, &self->found_votes, value->ballot, value->bytes, value->size);
}

static void s_visit (paxos_t *self, const votes_t *votes, paxos_vote_visit_t *visit)
{
    rec_t *record = mem_alloc (sizeof *record);
    LIST_EACH ((list_t *) &votes->list, link) {
        const held_vote_t *vote = CONTAINER (link, held_vote_t, link);
        bool decoded = self->config.codec->decode (vote->bytes, vote->size, record);
        ASSERT (decoded);
        visit (self->hooks.arg, record);
    }
    free (record);
}

void paxos_votes_found (paxos_t *self, paxos_vote_visit_t *visit)
{
    s_visit (self, &self->votes, visit);
    s_visit (self, &self->found_votes, visit);
    votes_clear (&self->found_votes);
}
