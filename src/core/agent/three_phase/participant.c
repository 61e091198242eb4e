/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/three_phase/participant.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"
#include "core/protocol/roster.h"

enum {
    BATCH_MAX = 256,    /* changes of one work item */
    LEAVING_MS = 1000,  /* a deletion waits at most this long to share a write with other changes */
    READ_LEAST_MS = 50, /* the pause after a failure, which doubles */
    READ_MOST_MS = 2000
};

void participants_init (participants_t *self, context_t *context)
{
    *self = (participants_t){.context = context};
    hash_init (&self->table);
    heap_init (&self->timers);
    for (uint32_t rm = 0; rm < context->config.n_rms; rm++) {
        row_store_t *store = &self->stores[rm];
        store->number = ++context->numbers;
        store->due_ms = NEVER_MS;
        list_init (&store->queued);
        list_init (&store->running);
    }
}

static void s_free (participants_t *self, agent_participant_t *participant)
{
    heap_set (&self->timers, &participant->timer, NEVER_MS);
    hash_remove (&self->table, &participant->node);

    list_remove (&participant->link);
    if (participant->row.refused || participant->write.what == PARTICIPANT_REFUSING)
        self->n_refusals--;
    msg_destroy (&participant->write.request);
    blob_destroy (&participant->roster);
    free (participant);
}

void participants_fini (participants_t *self)
{
    HASH_EACH (&self->table, agent_participant_t, each)
        s_free (self, each);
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

agent_participant_t *participants_add (participants_t *self, const branch_id_t *id, blob_t *roster)
{
    uint32_t n = roster_count (roster);
    agent_participant_t *participant = mem_calloc (1, sizeof *participant + n * sizeof participant->peers[0]);

    roster_entry_t entry;
    for (size_t at = 0; participant->n_peers < n && roster_next (roster, &at, &entry);) {
        branch_ref_t *peer = &participant->peers[participant->n_peers++];
        peer->token = entry.token;
        copy_text (peer->rm, sizeof peer->rm, entry.rm);
        if (entry.token == id->token && strcmp (entry.rm, self->context->config.rms[id->rm].name) == 0)
            participant->index = participant->n_peers;
    }

    if (participant->index == 0) {
        free (participant);
        return NULL;
    }

    participant->id = *id;
    participant->roster = blob_ref (roster);
    list_init (&participant->link);
    hash_add (&self->table, &participant->node, gtrid_hash (&id->gtrid));
    return participant;
}

bool participant_has_row (const agent_participant_t *participant)
{
    return participant->write.what != PARTICIPANT_JOINING && participant->write.what != PARTICIPANT_REFUSING;
}

bool participant_is_read_only (const agent_participant_t *participant)
{
    return participant->peers[participant->index - 1].read_only;
}

/* --- writing rows -------------------------------------------------------------------------------- */

void participant_write (participants_t *self, agent_participant_t *participant, participant_writing_t what,
                        row_state_t state, const msg_t *request)
{
    INVARIANT (participant->write.what == PARTICIPANT_IDLE && state.elected >= participant->row.elected);
    INVARIANT (!participant->row.outcome || what == PARTICIPANT_LEAVING);

    /* The row has one bit for each branch that has only read. */
    for (uint32_t i = 0; i < participant->n_peers; i++)
        if (participant->peers[i].read_only)
            state.readers |= UINT32_C (1) << i;
    participant->write = (participant_write_t){(uint8_t) what, state, request ? msg_copy (request) : NULL};
    if (what == PARTICIPANT_REFUSING)
        self->n_refusals++;

    row_store_t *store = &self->stores[participant->id.rm];
    uint64_t wait_ms = what == PARTICIPANT_LEAVING ? LEAVING_MS : 0;
    list_append (&store->queued, &participant->link);
    store->due_ms = earlier_ms (store->due_ms, self->context->now_ms + wait_ms);
}

static row_change_t s_change_of (const agent_participant_t *participant)
{
    if (!participant_has_row (participant))
        return ROW_INSERT;
    return participant->write.what == PARTICIPANT_LEAVING ? ROW_DELETE : ROW_UPDATE;
}

/* Moves the next changes from the queue into a batch, and returns their list. */
static blob_t *s_take_batch (row_store_t *store)
{
    buffer_t rows = {0};
    for (uint32_t n = 0; n < BATCH_MAX && !list_is_empty (&store->queued); n++) {
        list_t *link = list_take_first (&store->queued);
        const agent_participant_t *participant = CONTAINER (link, agent_participant_t, link);
        list_append (&store->running, link);
        participant_rows_add (&rows,
                              &(participant_row_t){.gtrid = participant->id.gtrid,
                                                   .token = participant->id.token,
                                                   .change = (uint8_t) s_change_of (participant),
                                                   .before = participant->row,
                                                   .state = participant->write.state,
                                                   .roster = (const char *) blob_data (participant->roster),
                                                   .roster_size = blob_size (participant->roster)});
    }
    return participant_rows_finish (&rows);
}

static void s_start_work (participants_t *self, uint8_t rm)
{
    context_t *context = self->context;
    row_store_t *store = &self->stores[rm];
    bool writes = context->rms[rm].has_rows;

    branch_id_t id = context_rm_id (context, rm);
    work_t *work = context_work (context, writes ? WORK_WRITE_ROWS : WORK_READ_ROWS, &id, store->number);
    work->body = writes ? s_take_batch (store) : NULL;

    store->is_busy = true;
    if (list_is_empty (&store->queued))
        store->due_ms = NEVER_MS;
}

/* Drops the copy of a database's rows, with all changes that are on their way. */
static void s_drop_rows (participants_t *self, uint8_t rm)
{
    self->context->rms[rm].has_rows = false;
    HASH_EACH (&self->table, agent_participant_t, participant) {
        if (participant->id.rm == rm)
            s_free (self, participant);
    }
}

void participants_advance (participants_t *self)
{
    const context_t *context = self->context;
    for (uint8_t rm = 0; rm < context->config.n_rms; rm++) {
        const rm_facts_t *facts = &context->rms[rm];
        row_store_t *store = &self->stores[rm];
        bool acts = context->config.rms[rm].markers && facts->attached && !facts->is_refused;
        uint64_t lock = acts ? facts->lock : 0;

        if (store->lock != lock) {
            s_drop_rows (self, rm);
            store->lock = lock;
            store->due_ms = acts ? context->now_ms : NEVER_MS;
            store->error.code = TXC_OK;
            store->refuses_writes = false;
        }

        if (!store->is_busy && store->due_ms <= context->now_ms)
            s_start_work (self, rm);
    }
}

uint64_t participants_next_ms (const participants_t *self)
{
    uint64_t next_ms = NEVER_MS;
    for (uint32_t rm = 0; rm < self->context->config.n_rms; rm++)
        if (!self->stores[rm].is_busy)
            next_ms = earlier_ms (next_ms, self->stores[rm].due_ms);
    return next_ms;
}

/* --- results of work ----------------------------------------------------------------------------- */

static bool s_is_valid (const participant_row_t *row)
{
    const row_state_t *state = &row->state;
    if (row->gtrid.mode != MODE_3PC || state->elected < NUMBER_FIRST || state->elected > NUMBER_MAX)
        return false;
    return state->attempt <= state->elected && (state->attempt == 0) == (state->kind == VOTE_NONE);
}

/* A row that no agent can have written is skipped.  It stays in the table, where its primary key makes every
 * later insert for this branch fail.  So the agent never votes or answers for this branch. */
static void s_load (participants_t *self, uint8_t rm, const participant_row_t *row)
{
    branch_id_t id = {row->gtrid, row->token, rm};
    if (!s_is_valid (row) || participants_find (self, &id))
        return;

    blob_t *roster = blob_new (row->roster, row->roster_size);
    ASSERT (roster != NULL); /* as in mem_alloc */
    agent_participant_t *participant = participants_add (self, &id, roster);
    blob_destroy (&roster);
    if (!participant)
        return;

    participant->row = row->state;
    participant->final = row->state.outcome;
    participant->deadline_ms = self->context->now_ms;
    for (uint32_t i = 0; i < participant->n_peers; i++)
        participant->peers[i].read_only = row->state.readers >> i & 1;

    if (row->state.refused)
        self->n_refusals++;
    heap_set (&self->timers, &participant->timer, self->context->now_ms);
}

static void s_written (participants_t *self, agent_participant_t *participant,
                       participant_written_fn *written)
{
    participant_write_t write = participant->write;
    if (write.what == PARTICIPANT_LEAVING) {
        s_free (self, participant);
        return;
    }

    participant->row = write.state;
    participant->write = (participant_write_t){.what = PARTICIPANT_IDLE};
    written (self, participant, &write);
    msg_destroy (&write.request);
}

/* Any of the changes may have been made.  A branch whose row may exist must not vote yes any more, so the
 * leader is told why at once. */
static void s_failed (participants_t *self, uint8_t rm, const errinfo_t *error)
{
    context_t *context = self->context;
    row_store_t *store = &self->stores[rm];
    if (store->error.code == TXC_OK)
        store->error_ms = context->now_ms;

    error_set (&store->error, TXC_EBRANCH, "cannot use the table of three-phase commits: %s",
               CUT (error->text, 200));

    LIST_EACH (&store->running, link) {
        const agent_participant_t *participant = CONTAINER (link, agent_participant_t, link);
        if (participant->write.what == PARTICIPANT_JOINING)
            context_vote (context, &participant->id, participant->write.request, VOTE_NO_NOT_FINAL,
                          &store->error);
    }

    s_drop_rows (self, rm);
    store->due_ms = context_again_ms (context, store->error_ms, READ_LEAST_MS, READ_MOST_MS);
}

void participants_work_done (participants_t *self, const work_done_t *done, participant_written_fn *written)
{
    uint8_t rm = done->id.rm;
    row_store_t *store = &self->stores[rm];
    ASSERT (store->is_busy);
    store->is_busy = false;

    if (done->lock != store->lock)
        return; /* The rows are read again under the present lock. */

    if (done->op == WORK_WRITE_ROWS)
        store->refuses_writes = done->status != WORK_OK && done->status != WORK_LOST;
    if (done->status != WORK_OK) {
        s_failed (self, rm, &done->error);
        return;
    }

    if (!store->refuses_writes)
        store->error.code = TXC_OK;

    if (done->op == WORK_WRITE_ROWS) {
        for (list_t *link; (link = list_take_first (&store->running)) != NULL;)
            s_written (self, CONTAINER (link, agent_participant_t, link), written);
        return;
    }

    participant_row_t row;
    for (size_t at = 0; participant_rows_next (done->body, &at, &row);)
        s_load (self, rm, &row);

    self->context->rms[rm].has_rows = true;
    store->due_ms = NEVER_MS;
}

/* --- the outcome --------------------------------------------------------------------------------- */

void participant_set_final (agent_participant_t *participant, bool commit)
{
    INVARIANT (!participant->final);
    participant->final = commit ? VOTE_YES : VOTE_NO;
    participant->quorum.phase = QUORUM_NONE;
    participant->tries = 0;
}

/* The outcome is stored before the branch ends.  So a standby agent can tell the leader why the database has
 * a marker of which the log knows nothing.  A refusal ends no prepared branch, because it may answer a late
 * query about a commit that has ended.  Such a query finds the row deleted already, and gets a new one that
 * says "aborted". */
void participant_conclude (participants_t *self, agent_participant_t *participant)
{
    ASSERT (participant->final != VOTE_NONE);
    if (participant->write.what != PARTICIPANT_IDLE || participant->row.refused)
        return;

    if (participant->row.outcome == VOTE_NONE) {
        row_state_t state = participant->row;
        state.outcome = participant->final;
        participant_write (self, participant, PARTICIPANT_DECIDING, state, NULL);
        return;
    }

    msg_t order = {.type = participant->final == VOTE_YES ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK};
    context_note (self->context, NOTE_OUTCOME, &participant->id, &order);
}

/* --- messages ------------------------------------------------------------------------------------ */

msg_t *participant_message (participants_t *self, const branch_id_t *id, msg_type_t type, uint64_t route)
{
    msg_t *message = context_message (self->context, type, route, id);
    message->participant.lock = self->stores[id->rm].lock;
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
