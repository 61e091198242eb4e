/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The roll call: a replica that has started recovers from the other members what its disk may have lost.
 *
 * A replica cannot tell whether its disk is an older copy.  But each ballot that it has promised was first
 * promised by its candidate, and each value that was chosen with its vote is also at another member.  So
 * before it votes, the replica takes over the highest promise and all values of every other member.
 *
 * A member that stays silent while a majority answers is down, and the replica goes on without it.  The
 * member is still asked, because it may remember more than this replica has (progress.c).
 *
 * The question is a pre-vote without a ballot.
 */
#include "core/paxos/private.h"

#include "base/check.h"

/* A member is down after this silence, or after two election time-outs if they are longer. */
enum { SILENCE_MS = 2000 };

bool paxos_is_calling_roll (const paxos_t *self)
{
    return self->roll_call.is_running;
}

bool paxos_may_vote (const paxos_t *self)
{
    return self->voter && !self->roll_call.is_running;
}

void paxos_roll_call_begin (paxos_t *self)
{
    self->roll_call.is_running = true;
    self->roll_call.due_ms = self->now_ms;
}

static bool s_is_member (const paxos_t *self, const paxos_peer_t *peer)
{
    return self->voters & paxos_bit (self, peer);
}

/* --- the end ------------------------------------------------------------------------------- */

/* True if this replica has everything that the member had when it first answered. */
static bool s_has_recovered (const paxos_t *self, const paxos_answer_t *answer)
{
    if (!answer->next)
        return false;
    return self->chosen >= answer->last || (answer->next > answer->last && self->chosen >= answer->chosen);
}

static bool s_is_down (const paxos_t *self, const paxos_answer_t *answer)
{
    uint64_t silent_ms = (uint64_t) answer->missed * self->config.heartbeat_ms;
    return silent_ms > SILENCE_MS && silent_ms > 2 * (uint64_t) self->config.election_ms;
}

void paxos_roll_call_review (paxos_t *self)
{
    if (!self->roll_call.is_running || !self->voter)
        return;

    uint32_t recovered = paxos_bit (self, &self->peers[PAXOS_SELF]);
    for (const paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++) {
        if (s_has_recovered (self, &peer->answer))
            recovered |= paxos_bit (self, peer);
        else if (s_is_member (self, peer) && !s_is_down (self, &peer->answer))
            return;
    }
    if (!paxos_is_quorum (self, recovered))
        return;

    self->roll_call.is_running = false;
    self->attempts = 0; /* The promises of the roll call were no elections. */
    if (self->election_due_ms == NEVER_MS)
        paxos_election_reset (self);
}

/* --- asking -------------------------------------------------------------------------------- */

/* Silence counts only while a majority answers.  Otherwise this replica may be the one that is cut off. */
static void s_count_silence (paxos_t *self)
{
    uint32_t heard = self->roll_call.heard | paxos_bit (self, &self->peers[PAXOS_SELF]);
    if (!paxos_is_quorum (self, heard))
        return;

    self->roll_call.heard = 0;
    for (paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++)
        if (s_is_member (self, peer) && !(heard & paxos_bit (self, peer)))
            peer->answer.missed++;
}

static void s_ask (paxos_t *self, const paxos_peer_t *peer)
{
    msg_t *question = paxos_send (self, peer, MSG_PAXOS_PREVOTE);
    question->paxos.prevote.from = peer->answer.next > self->chosen ? peer->answer.next : self->chosen + 1;
    question->paxos.prevote.run = self->run;
}

void paxos_roll_call_tick (paxos_t *self)
{
    if (self->roll_call.due_ms > self->now_ms)
        return;

    bool is_running = self->roll_call.is_running;
    self->roll_call.due_ms = is_running ? self->now_ms + self->config.heartbeat_ms : NEVER_MS;
    if (!self->voter)
        return; /* An older copy can be from before this replica was added, so the roll call stays open. */

    if (is_running)
        s_count_silence (self);
    for (const paxos_peer_t *peer = &self->peers[1]; peer < self->peers + self->n_peers; peer++) {
        if (!s_is_member (self, peer) || (!is_running && peer->answer.next))
            continue;
        s_ask (self, peer);
        if (!is_running)
            self->roll_call.due_ms = self->now_ms + self->config.election_ms;
    }
}

/* --- answering ----------------------------------------------------------------------------- */

int paxos_on_roll_call (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_PREVOTE);
    const msg_paxos_prevote_t *question = &message->paxos.prevote;
    if (!question->run || !question->from)
        return update_refuse (self->update, message, TXC_EPROTO, "a roll call without a run, or a slot");

    /* The sender fetches the chosen values in the ordinary way. */
    uint64_t first = question->from > self->chosen ? question->from : self->chosen + 1, high;
    blob_t *body = paxos_pack (self, first, self->last, true, &high);
    paxos_progress_t earlier = paxos_progress_before (from, question->run);

    msg_t *answer = paxos_send (self, from, MSG_PAXOS_PREVOTED);
    answer->paxos.prevoted = (msg_paxos_prevoted_t){.promised = self->promised,
                                                    .run = question->run,
                                                    .from = first,
                                                    .to = high,
                                                    .last = self->last,
                                                    .your_round = earlier.round,
                                                    .your_slot = earlier.slot};
    answer->body = body;
    return TXC_OK;
}

/* --- taking an answer ---------------------------------------------------------------------- */

/* Stores a value that another member has accepted, under the same ballot.  Later promises report the value.
 * It is not acknowledged, because its ballot can be below this replica's promise. */
static void s_copy (paxos_t *self, const paxos_value_t *value)
{
    if (value->chosen) {
        paxos_learn (self, value->slot, value->kind, value->bytes, value->size);
        return;
    }

    bool is_open = value->slot > self->chosen && value->slot <= self->chosen + PAXOS_WINDOW;
    if (!is_open || !value->ballot.round || epoch_compare (value->ballot, self->promised) > 0)
        return;
    const paxos_slot_t *own = paxos_slot (self, value->slot);
    if (own && (own->chosen || epoch_compare (own->ballot, value->ballot) >= 0))
        return;

    paxos_store (self, value->slot, value->ballot, value->kind, value->bytes, value->size, true);
    paxos_mark_if_chosen (self, value->slot);
}

/* Returns false if this replica cannot make the promise yet.  Before its start it may have granted a lease to
 * an earlier leader. */
static bool s_take_promise (paxos_t *self, epoch_t promised)
{
    if (epoch_compare (promised, self->promised) <= 0)
        return true;
    if (self->granted_until_ms > self->now_ms || promised.round >= ROUND_MAX)
        return false;

    paxos_promise (self, promised);
    return true;
}

static void s_take_values (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    const msg_paxos_prevoted_t *part = &message->paxos.prevoted;
    uint64_t chosen = message->paxos.chosen_slot, last = part->last > chosen ? part->last : chosen;
    paxos_answer_t *answer = &from->answer;

    /* After its own restart, the member can know fewer values as chosen.  They must then be copied. */
    if (chosen < answer->chosen)
        *answer = (paxos_answer_t){0};
    if (answer->next > answer->last)
        return;

    bool leaves_gap = part->from > answer->next && part->from > chosen + 1 && part->from > self->chosen + 1;
    bool is_far_ahead = chosen > self->chosen && part->to > self->chosen + PAXOS_WINDOW;
    if (leaves_gap || is_far_ahead)
        return;

    paxos_value_t value;
    size_t at = 0;
    while (message->body && paxos_value_next (message->body, &at, &value))
        s_copy (self, &value);
    paxos_advance (self);

    uint64_t next = (part->to > chosen ? part->to : chosen) + 1;
    if (!answer->next || last < answer->last)
        answer->last = last;
    if (next > answer->next)
        answer->next = next;
    answer->chosen = chosen;
}

int paxos_on_roll_answer (paxos_t *self, paxos_peer_t *from, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_PREVOTED);
    const msg_paxos_prevoted_t *fields = &message->paxos.prevoted;
    if (fields->run != self->run)
        return update_refuse (self->update, message, TXC_ESTALE, "an answer for an earlier run");
    if (!self->voter || !s_is_member (self, from))
        return update_refuse (self->update, message, TXC_ESTALE, "its sender or receiver is no member");
    if (!paxos_can_decode_values (self, message->body))
        return update_refuse (self->update, message, TXC_EPROTO, "values that cannot be read");

    if (fields->your_round > self->at_start.round || fields->your_slot > self->at_start.slot) {
        paxos_give_up_disk (self);
        return TXC_OK;
    }
    if (!self->roll_call.is_running) {
        from->answer.next = self->chosen + 1;
        return TXC_OK;
    }

    self->roll_call.heard |= paxos_bit (self, from);
    from->answer.missed = 0;
    paxos_note_peer_ahead (self, from, message->paxos.chosen_slot);
    if (s_take_promise (self, fields->promised))
        s_take_values (self, from, message);
    return TXC_OK;
}
