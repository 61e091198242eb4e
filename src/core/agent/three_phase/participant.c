#include "core/agent/three_phase/participant.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

void participants_init (participants_t *self, context_t *context)
{
    *self = (participants_t){.context = context};
    hash_init (&self->table);
    list_init (&self->writing);
    heap_init (&self->timers);
}

static void s_free (participants_t *self, agent_participant_t *participant)
{
    heap_set (&self->timers, &participant->timer, NEVER_MS);
    hash_remove (&self->table, &participant->node);
    list_remove (&participant->link);
    self->n_refusals -= participant->refused;
    free (participant);
}

void participants_fini (participants_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->table, &cursor); node;
         node = hash_step (&self->table, &cursor))
        s_free (self, CONTAINER (node, agent_participant_t, node));
    hash_fini (&self->table);
    heap_fini (&self->timers);
    peers_fini (&self->peers);
}

agent_participant_t *participants_next_of (const participants_t *self, const gtrid_t *gtrid,
                                           const agent_participant_t *after)
{
    hash_node_t *node = after ? hash_next (&after->node) : hash_first (&self->table, gtrid_hash (gtrid));
    while (node && !gtrid_equal (&CONTAINER (node, agent_participant_t, node)->id.gtrid, gtrid))
        node = hash_next (node);
    return node ? CONTAINER (node, agent_participant_t, node) : NULL;
}

agent_participant_t *participants_find (const participants_t *self, const branch_id_t *id)
{
    agent_participant_t *participant = participants_next_of (self, &id->gtrid, NULL);
    while (participant && !branch_id_equal (&participant->id, id))
        participant = participants_next_of (self, &id->gtrid, participant);
    return participant;
}

agent_participant_t *participants_add (participants_t *self, const branch_id_t *id,
                                       const branch_ref_t *branches, uint32_t n)
{
    const char *rm = self->context->config.rms[id->rm].name;
    uint32_t place = 0;
    while (place < n && (branches[place].token != id->token || strcmp (branches[place].rm, rm) != 0))
        place++;
    if (place == n || n > BRANCHES_MAX)
        return NULL;

    agent_participant_t *participant = mem_calloc (1, sizeof *participant + n * sizeof participant->peers[0]);
    participant->id = *id;
    participant->place = place + 1;
    participant->n_peers = n;
    for (uint32_t i = 0; i < n; i++) {
        participant->peers[i].token = branches[i].token;
        participant->peers[i].read_only = branches[i].read_only;
        memcpy (participant->peers[i].rm, branches[i].rm, sizeof participant->peers[i].rm);
        memcpy (participant->peers[i].endpoint, branches[i].endpoint, sizeof participant->peers[i].endpoint);
    }
    list_init (&participant->link);
    hash_add (&self->table, &participant->node, gtrid_hash (&id->gtrid));
    return participant;
}

void participants_forget (participants_t *self, agent_participant_t *participant)
{
    context_journal (self->context, &(jrec_t){.kind = JOURNAL_PARTICIPANT_END}, &participant->id, false);
    s_free (self, participant);
}

/* --- the journal's number ------------------------------------------------------------------------ */

bool participants_would_know (const participants_t *self, const branch_id_t *id)
{
    return self->birth != 0 && id->token >> 32 == self->birth;
}

/* A final state stays true even if the journal lacks other answers, so the decided participants are kept. */
static void s_drop_undecided_strangers (participants_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->table, &cursor); node;
         node = hash_step (&self->table, &cursor)) {
        agent_participant_t *participant = CONTAINER (node, agent_participant_t, node);
        if (!participant->final && !participants_would_know (self, &participant->id))
            s_free (self, participant);
    }
}

static uint64_t s_write_birth (participants_t *self, bool forced)
{
    jrec_t record = {.kind = JOURNAL_BIRTH, .birth = {.number = self->birth, .answers = self->answers}};
    return context_journal (self->context, &record, NULL, forced);
}

void participants_begin_anew (participants_t *self)
{
    uint32_t before = self->birth;
    while (self->birth == 0 || self->birth == before)
        self->birth = (uint32_t) (context_draw (self->context) >> 32);
    s_drop_undecided_strangers (self);
    self->context->birth = 0;
    self->birth_slot = s_write_birth (self, true);
}

/* --- entries ------------------------------------------------------------------------------------- */

/* Writes the participant's state to the journal.  A promise that is still being written counts as made. */
static uint64_t s_write (participants_t *self, const agent_participant_t *participant, bool forced)
{
    const promise_t *promise =
        participant->write.what == PARTICIPANT_IDLE ? &participant->promise : &participant->write.promise;
    jrec_t record = {.kind = JOURNAL_PARTICIPANT,
                     .participant = {.answers = self->answers,
                                     .epoch = participant->epoch,
                                     .elected = promise->elected,
                                     .attempt = promise->attempt,
                                     .vote = promise->kind,
                                     .final = participant->refused ? VOTE_NO : participant->final,
                                     .read_only = participant->read_only,
                                     .refused = participant->refused,
                                     .n_branches = participant->n_peers}};
    memcpy (record.participant.branches, participant->peers,
            participant->n_peers * sizeof participant->peers[0]);
    return context_journal (self->context, &record, &participant->id, forced);
}

void participant_write (participants_t *self, agent_participant_t *participant, participant_writing_t what,
                        promise_t promise)
{
    INVARIANT (participant->write.what == PARTICIPANT_IDLE && !participant->final);
    INVARIANT (promise.elected >= participant->promise.elected);
    if (what == PARTICIPANT_REFUSING) {
        participant->refused = true;
        self->n_refusals++;
    }
    participant->write =
        (participant_write_t){.what = (uint8_t) what, .promise = promise, .answers = ++self->answers};
    participant->write.slot = s_write (self, participant, true);
    list_append (&self->writing, &participant->link);
}

agent_participant_t *participants_take_durable (participants_t *self, uint64_t slot,
                                                participant_write_t *write)
{
    context_t *context = self->context;
    if (self->birth_slot != 0 && self->birth_slot <= slot) {
        self->birth_slot = 0;
        context->birth = self->birth;
    }
    if (list_is_empty (&self->writing))
        return NULL;
    agent_participant_t *participant = CONTAINER (self->writing.next, agent_participant_t, link);
    if (participant->write.slot > slot)
        return NULL;

    list_remove (&participant->link);
    *write = participant->write;
    participant->promise = write->promise;
    participant->write.what = PARTICIPANT_IDLE;
    if (write->answers > context->answers)
        context->answers = write->answers;
    return participant;
}

bool participant_has_answered (const agent_participant_t *participant)
{
    return participant->write.what != PARTICIPANT_VOTING && participant->write.what != PARTICIPANT_REFUSING;
}

void participant_set_final (participants_t *self, agent_participant_t *participant, bool commit)
{
    INVARIANT (!participant->final);
    INVARIANT (!commit || (participant_has_answered (participant) && !participant->refused));
    participant->final = commit ? VOTE_YES : VOTE_NO;
    participant->quorum.phase = QUORUM_NONE;
    participant->tries = 0;
    s_write (self, participant, false);
}

static void s_replay_participant (participants_t *self, const branch_id_t *id, const jrec_t *record)
{
    agent_participant_t *participant =
        participants_add (self, id, record->participant.branches, record->participant.n_branches);
    if (!participant)
        return;
    participant->epoch = record->participant.epoch;
    participant->read_only = record->participant.read_only;
    participant->refused = record->participant.refused;
    participant->final = record->participant.final;
    participant->promise =
        (promise_t){record->participant.elected, record->participant.attempt, record->participant.vote};
    self->n_refusals += participant->refused;
    heap_set (&self->timers, &participant->timer, 0);
}

void participants_replay (participants_t *self, const branch_id_t *id, const jrec_t *record)
{
    context_t *context = self->context;
    uint64_t answers = record->kind == JOURNAL_BIRTH         ? record->birth.answers
                       : record->kind == JOURNAL_PARTICIPANT ? record->participant.answers
                                                             : 0;
    if (answers > self->answers)
        self->answers = context->answers = answers;
    if (record->kind == JOURNAL_BIRTH) {
        self->birth = context->birth = record->birth.number;
        s_drop_undecided_strangers (self);
        return;
    }
    agent_participant_t *earlier = participants_find (self, id);
    if (earlier)
        s_free (self, earlier);
    if (record->kind == JOURNAL_PARTICIPANT)
        s_replay_participant (self, id, record);
}

void participants_checkpoint (participants_t *self)
{
    if (self->birth)
        s_write_birth (self, false);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->table, &cursor); node;
         node = hash_step (&self->table, &cursor))
        s_write (self, CONTAINER (node, agent_participant_t, node), false);
}

/* --- messages ------------------------------------------------------------------------------------ */

void participant_end_branch (participants_t *self, const agent_participant_t *participant)
{
    context_t *context = self->context;
    ASSERT (participant->final != VOTE_NONE);
    msg_t order = {.type = participant->final == VOTE_YES ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK};
    order.phase2.read_only = participant->read_only;
    order.phase2.marked = !participant->read_only && !participant->refused;
    context_note (context, NOTE_REQUEST, &participant->id, &order);
}

msg_t *participant_message (participants_t *self, const branch_id_t *id, msg_type_t type, uint64_t route)
{
    msg_t *message = context_message (self->context, type, route, id);
    message->participant.journal = self->context->answers;
    if (route != ROUTE_LEADER)
        message->epoch = EPOCH_NONE;
    return message;
}

void participant_learn_peers (agent_participant_t *participant, const msg_t *message)
{
    for (uint32_t i = 0; i < participant->n_peers; i++)
        branch_ref_learn_read_only (&participant->peers[i], message->participant.branches,
                                    message->participant.n_branches);
}

void participant_list_peers (participants_t *self, const agent_participant_t *participant, msg_t *message)
{
    size_t size = participant->n_peers * sizeof participant->peers[0];
    message->participant.branches =
        memcpy (update_alloc (self->context->update, size), participant->peers, size);
    message->participant.n_branches = participant->n_peers;
}
