/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/context.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

bool context_serves (const context_t *self, uint8_t rm)
{
    const rm_facts_t *facts = &self->rms[rm];
    return rm_state_serves (facts->rm_state);
}

const permit_t *context_oldest_permit (const context_t *self)
{
    const permit_t *oldest = NULL;
    for (uint8_t rm = 0; rm < self->config.n_rms; rm++) {
        const permit_t *permit =
            context_serves (self, rm) ? admission_oldest (self->admission[rm], rm) : NULL;
        if (permit && (!oldest || permit->granted_ms < oldest->granted_ms))
            oldest = permit;
    }
    return oldest;
}

basis_t context_basis (const context_t *self, uint8_t rm)
{
    return (basis_t){.epoch = self->epoch, .era = self->rms[rm].era, .lock = self->rms[rm].lock};
}

bool context_find_rm (const context_t *self, const char *name, uint8_t *rm)
{
    for (*rm = 0; *rm < self->config.n_rms; (*rm)++)
        if (strcmp (self->config.rms[*rm].name, name) == 0)
            return true;
    return false;
}

uint64_t context_draw (context_t *self)
{
    uint64_t number;
    do
        number = self->config.random ? self->config.random() : random_next (&self->random);
    while (number == 0);
    return number;
}

uint64_t context_again_ms (const context_t *self, uint64_t since_ms, uint64_t least_ms, uint64_t most_ms)
{
    return self->now_ms + later_ms (least_ms, earlier_ms (self->now_ms - since_ms, most_ms));
}

/* --- messages and work --------------------------------------------------------------------------- */

void context_drop (context_t *self, const msg_t *message, const char *why)
{
    self->dropped++;
    update_refuse (self->update, message, TXC_OK, why);
}

static void s_address (const context_t *self, msg_t *message, const branch_id_t *id)
{
    message->epoch = self->epoch;
    message->gtrid = id->gtrid;
    message->token = id->token;
    memcpy (message->rm, self->config.rms[id->rm].name, sizeof message->rm);
}

msg_t *context_message (context_t *self, msg_type_t type, uint64_t route, const branch_id_t *id)
{
    msg_t *message = update_message (self->update, type, route);
    s_address (self, message, id);
    return message;
}

const errinfo_t *context_error (context_t *self, const errinfo_t *error)
{
    if (!error || error->code == TXC_OK)
        return NULL;
    errinfo_t *copy = update_alloc (self->update, sizeof *copy);
    *copy = *error;
    return copy;
}

work_t *context_work (context_t *self, work_op_t op, const branch_id_t *id, uint64_t number)
{
    work_t *work = update_work (self->update, op);
    work->id = *id;
    work->branch = number;
    work->lock = self->rms[id->rm].lock;
    work->awaits_replicas = self->rms[id->rm].awaits_replicas;
    return work;
}

branch_id_t context_rm_id (const context_t *self, uint8_t rm)
{
    return (branch_id_t){.gtrid.cluster = self->cluster, .rm = rm};
}

msg_t *context_tell_client (context_t *self, uint64_t route, const branch_id_t *id, int code,
                            const errinfo_t *error)
{
    msg_t *message = context_message (self, route == ROUTE_LEADER ? MSG_FENCED : MSG_BRANCH_ENDED, route, id);
    message->branch_ended.code = code;
    message->error = context_error (self, error);
    return message;
}

msg_t *context_tell_committed (context_t *self, uint64_t route, const branch_id_t *id,
                               const msg_phase2_t *order, uint64_t ordered_ms)
{
    msg_t *message = context_tell_client (self, route, id, TXC_OK, NULL);
    message->branch_ended.has_times = order->has_times;
    message->branch_ended.prepare_ms = order->prepare_ms;
    message->branch_ended.last_voter = order->last_voter;
    message->branch_ended.commit_ms = (uint32_t) (self->now_ms - ordered_ms);
    return message;
}

msg_t *context_acknowledge (context_t *self, const branch_id_t *id, bool commit, uint64_t lock)
{
    msg_t *message = context_message (self, MSG_PHASE2_DONE, ROUTE_LEADER, id);
    message->phase2_done.outcome = commit ? VOTE_YES : VOTE_NO;
    message->phase2_done.lock = lock;
    return message;
}

/* --- notes --------------------------------------------------------------------------------------- */

note_t *context_note (context_t *self, note_kind_t kind, const branch_id_t *id, const msg_t *request)
{
    note_t *note = mem_calloc (1, sizeof *note);
    note->kind = (uint8_t) kind;
    note->id = *id;
    note->request = request ? msg_copy (request) : NULL;
    list_append (&self->notes, &note->link);
    return note;
}

branch_vote_t *context_vote (context_t *self, const branch_id_t *id, const msg_t *prepare, vote_t vote,
                             const errinfo_t *error)
{
    ASSERT (prepare->type == MSG_PREPARE && vote != VOTE_NONE);
    branch_vote_t *cast = &context_note (self, NOTE_VOTE, id, prepare)->cast;
    cast->vote = (uint8_t) vote;
    cast->lock = self->rms[id->rm].lock;
    if (error) {
        cast->error = *error;
        memcpy (cast->error.rm, self->config.rms[id->rm].name, sizeof cast->error.rm);
    }
    return cast;
}

msg_t *context_inquire (context_t *self, const branch_id_t *id)
{
    msg_t inquiry = {.type = MSG_INQUIRY};
    return context_note (self, NOTE_INQUIRY, id, &inquiry)->request;
}

/* --- sessions of applications -------------------------------------------------------------------- */

void context_name_session (const context_t *self, buffer_t *sessions, const gtrid_t *gtrid)
{
    if (gtrid->cluster == self->cluster)
        buffer_add (sessions, &gtrid->session, sizeof gtrid->session);
}

static int s_compare (const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *) left, b = *(const uint64_t *) right;
    return (a > b) - (a < b);
}

bool closed_sessions_have (const closed_sessions_t *self, const gtrid_t *gtrid)
{
    if (gtrid->cluster != self->cluster)
        return false;
    return bsearch (&gtrid->session, self->numbers, self->count, sizeof *self->numbers, s_compare) != NULL;
}

size_t session_numbers_sort (uint64_t *numbers, size_t count)
{
    if (count == 0)
        return 0;

    qsort (numbers, count, sizeof *numbers, s_compare);
    size_t kept = 1;
    for (size_t i = 1; i < count; i++)
        if (numbers[i] != numbers[kept - 1])
            numbers[kept++] = numbers[i];
    return kept;
}
