#include "core/agent/three_phase/member.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

void members_init (members_t *self, context_t *context)
{
    *self = (members_t){.context = context};
    hash_init (&self->table);
    list_init (&self->writing);
    heap_init (&self->timers);
}

static void s_free (members_t *self, agent_member_t *member)
{
    heap_set (&self->timers, &member->timer, NEVER_MS);
    hash_remove (&self->table, &member->node);
    list_remove (&member->link);
    self->n_refusals -= member->refused;
    free (member);
}

void members_fini (members_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->table, &cursor); node;
         node = hash_step (&self->table, &cursor))
        s_free (self, CONTAINER (node, agent_member_t, node));
    hash_fini (&self->table);
    heap_fini (&self->timers);
    peers_fini (&self->peers);
}

agent_member_t *members_next_of (const members_t *self, const gtrid_t *gtrid, const agent_member_t *after)
{
    hash_node_t *node = after ? hash_next (&after->node) : hash_first (&self->table, gtrid_hash (gtrid));
    while (node && !gtrid_equal (&CONTAINER (node, agent_member_t, node)->id.gtrid, gtrid))
        node = hash_next (node);
    return node ? CONTAINER (node, agent_member_t, node) : NULL;
}

agent_member_t *members_find (const members_t *self, const branch_id_t *id)
{
    agent_member_t *member = members_next_of (self, &id->gtrid, NULL);
    while (member && !branch_id_equal (&member->id, id))
        member = members_next_of (self, &id->gtrid, member);
    return member;
}

agent_member_t *members_add (members_t *self, const branch_id_t *id, const branch_ref_t *branches, uint32_t n)
{
    const char *rm = self->context->config.rms[id->rm].name;
    uint32_t place = 0;
    while (place < n && (branches[place].token != id->token || strcmp (branches[place].rm, rm) != 0))
        place++;
    if (place == n || n > BRANCHES_MAX)
        return NULL;

    agent_member_t *member = mem_calloc (1, sizeof *member + n * sizeof member->peers[0]);
    member->id = *id;
    member->place = place + 1;
    member->n_peers = n;
    for (uint32_t i = 0; i < n; i++) {
        member->peers[i].token = branches[i].token;
        member->peers[i].read_only = branches[i].read_only;
        memcpy (member->peers[i].rm, branches[i].rm, sizeof member->peers[i].rm);
        memcpy (member->peers[i].endpoint, branches[i].endpoint, sizeof member->peers[i].endpoint);
    }
    list_init (&member->link);
    hash_add (&self->table, &member->node, gtrid_hash (&id->gtrid));
    return member;
}

void members_forget (members_t *self, agent_member_t *member)
{
    context_journal (self->context, &(jrec_t){.kind = JOURNAL_MEMBER_END}, &member->id, false);
    s_free (self, member);
}

/* --- the journal's number ------------------------------------------------------------------------ */

bool members_would_know (const members_t *self, const branch_id_t *id)
{
    return self->birth != 0 && id->token >> 32 == self->birth;
}

/* A final state stays true even if the journal lacks other answers, so the decided members are kept. */
static void s_drop_undecided_strangers (members_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->table, &cursor); node;
         node = hash_step (&self->table, &cursor)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (!member->final && !members_would_know (self, &member->id))
            s_free (self, member);
    }
}

static uint64_t s_write_birth (members_t *self, bool forced)
{
    jrec_t record = {.kind = JOURNAL_BIRTH, .birth = {.number = self->birth, .answers = self->answers}};
    return context_journal (self->context, &record, NULL, forced);
}

void members_begin_anew (members_t *self)
{
    uint32_t before = self->birth;
    while (self->birth == 0 || self->birth == before)
        self->birth = (uint32_t) (context_draw (self->context) >> 32);
    s_drop_undecided_strangers (self);
    self->context->birth = 0;
    self->birth_slot = s_write_birth (self, true);
}

/* --- entries ------------------------------------------------------------------------------------- */

/* Writes the member's state to the journal.  A promise that is still being written counts as made. */
static uint64_t s_write (members_t *self, const agent_member_t *member, bool forced)
{
    const promise_t *promise = member->write.what == MEMBER_IDLE ? &member->promise : &member->write.promise;
    jrec_t record = {.kind = JOURNAL_MEMBER,
                     .member = {.answers = self->answers,
                                .epoch = member->epoch,
                                .elected = promise->elected,
                                .attempt = promise->attempt,
                                .vote = promise->kind,
                                .final = member->refused ? VOTE_NO : member->final,
                                .read_only = member->read_only,
                                .refused = member->refused,
                                .n_branches = member->n_peers}};
    memcpy (record.member.branches, member->peers, member->n_peers * sizeof member->peers[0]);
    return context_journal (self->context, &record, &member->id, forced);
}

void member_write (members_t *self, agent_member_t *member, member_writing_t what, promise_t promise)
{
    INVARIANT (member->write.what == MEMBER_IDLE && !member->final);
    INVARIANT (promise.elected >= member->promise.elected);
    if (what == MEMBER_REFUSING) {
        member->refused = true;
        self->n_refusals++;
    }
    member->write = (member_write_t){.what = (uint8_t) what, .promise = promise, .answers = ++self->answers};
    member->write.slot = s_write (self, member, true);
    list_append (&self->writing, &member->link);
}

agent_member_t *members_take_durable (members_t *self, uint64_t slot, member_write_t *write)
{
    context_t *context = self->context;
    if (self->birth_slot != 0 && self->birth_slot <= slot) {
        self->birth_slot = 0;
        context->birth = self->birth;
    }
    if (list_is_empty (&self->writing))
        return NULL;
    agent_member_t *member = CONTAINER (self->writing.next, agent_member_t, link);
    if (member->write.slot > slot)
        return NULL;

    list_remove (&member->link);
    *write = member->write;
    member->promise = write->promise;
    member->write.what = MEMBER_IDLE;
    if (write->answers > context->answers)
        context->answers = write->answers;
    return member;
}

bool member_has_answered (const agent_member_t *member)
{
    return member->write.what != MEMBER_VOTING && member->write.what != MEMBER_REFUSING;
}

void member_set_final (members_t *self, agent_member_t *member, bool commit)
{
    INVARIANT (!member->final);
    INVARIANT (!commit || (member_has_answered (member) && !member->refused));
    member->final = commit ? VOTE_YES : VOTE_NO;
    member->quorum.phase = QUORUM_NONE;
    member->tries = 0;
    s_write (self, member, false);
}

static void s_replay_member (members_t *self, const branch_id_t *id, const jrec_t *record)
{
    agent_member_t *member = members_add (self, id, record->member.branches, record->member.n_branches);
    if (!member)
        return;
    member->epoch = record->member.epoch;
    member->read_only = record->member.read_only;
    member->refused = record->member.refused;
    member->final = record->member.final;
    member->promise = (promise_t){record->member.elected, record->member.attempt, record->member.vote};
    self->n_refusals += member->refused;
    heap_set (&self->timers, &member->timer, 0);
}

void members_replay (members_t *self, const branch_id_t *id, const jrec_t *record)
{
    context_t *context = self->context;
    uint64_t answers = record->kind == JOURNAL_BIRTH    ? record->birth.answers
                       : record->kind == JOURNAL_MEMBER ? record->member.answers
                                                        : 0;
    if (answers > self->answers)
        self->answers = context->answers = answers;
    if (record->kind == JOURNAL_BIRTH) {
        self->birth = context->birth = record->birth.number;
        s_drop_undecided_strangers (self);
        return;
    }
    agent_member_t *earlier = members_find (self, id);
    if (earlier)
        s_free (self, earlier);
    if (record->kind == JOURNAL_MEMBER)
        s_replay_member (self, id, record);
}

void members_checkpoint (members_t *self)
{
    if (self->birth)
        s_write_birth (self, false);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->table, &cursor); node;
         node = hash_step (&self->table, &cursor))
        s_write (self, CONTAINER (node, agent_member_t, node), false);
}

/* --- messages ------------------------------------------------------------------------------------ */

void member_end_branch (members_t *self, const agent_member_t *member)
{
    context_t *context = self->context;
    ASSERT (member->final != VOTE_NONE);
    msg_t order = {.type = member->final == VOTE_YES ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK};
    order.phase2.read_only = member->read_only;
    order.phase2.marked = !member->read_only && !member->refused;
    context_note (context, NOTE_REQUEST, &member->id, &order);
}

msg_t *member_message (members_t *self, const branch_id_t *id, msg_type_t type, uint64_t route)
{
    msg_t *message = context_message (self->context, type, route, id);
    message->member.journal = self->context->answers;
    if (route != ROUTE_LEADER)
        message->epoch = EPOCH_NONE;
    return message;
}

void member_learn_peers (agent_member_t *member, const msg_t *message)
{
    for (uint32_t i = 0; i < member->n_peers; i++)
        branch_ref_learn_read_only (&member->peers[i], message->member.branches, message->member.n_branches);
}

void member_list_peers (members_t *self, const agent_member_t *member, msg_t *message)
{
    size_t size = member->n_peers * sizeof member->peers[0];
    message->member.branches = memcpy (update_alloc (self->context->update, size), member->peers, size);
    message->member.n_branches = member->n_peers;
}
