/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verification.c - compares a copy of a database with the leader's list, and keeps its hold.
 *
 * A commit that the copy has as a prepared branch causes no hold, because phase 2 or the sweep commits it.
 * If the copy lacks a branch that has voted yes and is undecided, new branches wait for the decision.
 *
 * The hold is a second row in the table of the cursor.  An operator consents with txctl accept-database,
 * or with txctl lost RM repaired.  The row then stores the cursor of that moment, and later verifications
 * leave out the commits up to it.  So a lost commit that cannot end needs consent only once.
 *
 * These losses are reported, but cause no hold: a branch that is rolled back by hand after the
 * verification, a missing branch whose transaction an operator resolves, and a commit that is only
 * "perhaps lost" because the log or the tables were replaced.
 */
#include "core/agent/database/verification.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

typedef enum state : uint8_t { DUE, UNSETTLED, ADMITTING, LACKING, ACCEPTED, DONE } state_t;

struct verification {
    context_t *context;
    rm_facts_t *facts;
    const agent_rm_t *config;
    state_t state;
    uint64_t began_ms;
    cursor_t hold;  /* see scan_t */
    bool may_split; /* see scan_t */
};

/* True if no loss holds this database: its markers cannot show one, or the operator has accepted all. */
static bool s_is_exempt (const verification_t *self)
{
    return !self->config->markers || self->may_split;
}

static bool s_is_held (const verification_t *self)
{
    return !s_is_exempt (self) && self->state != ACCEPTED && (self->hold.gap || self->state == LACKING);
}

/* Changes the state, and tells the other machines whether branches may begin. */
static void s_move (verification_t *self, state_t state)
{
    if (self->state == DONE)
        self->began_ms = self->context->now_ms;
    self->state = state;

    errinfo_t *objection = &self->facts->objection;
    const char *rm = self->config->name;
    if (s_is_held (self))
        error_set (objection, TXC_ECONFIG,
                   "this copy of the database lacks commits (txctl lost %s). To go on without them: "
                   "txctl accept-database %s %s",
                   rm, rm, self->context->config.name);
    else if (state == UNSETTLED)
        error_set (objection, TXC_ENOTREADY,
                   "this copy of the database lacks a branch whose transaction may still commit: see txctl "
                   "in-doubt");
    else
        *objection = (errinfo_t){.code = state == ADMITTING || state == DONE ? TXC_OK : TXC_ENOTREADY};
}

verification_t *verification_new (context_t *context, uint8_t rm)
{
    verification_t *self = mem_alloc (sizeof *self);
    *self = (verification_t){
        .context = context, .facts = &context->rms[rm], .config = &context->config.rms[rm], .state = DONE};
    return self;
}

void verification_destroy (verification_t **self_p)
{
    free (*self_p);
    *self_p = nullptr;
}

void verification_scanned (verification_t *self, const scan_t *scan, bool is_first)
{
    self->may_split = scan->may_split;
    if (is_first) {
        self->hold = scan->hold;
        self->began_ms = self->context->now_ms;
    }

    /* A failover can undo a commit of which an application was told, and leave its branch prepared.  So an
     * exempt database with prepared branches also waits for its sweep, which commits them. */
    if (!self->config->markers || (self->may_split && scan->n_prepared == 0))
        s_move (self, DONE);
    else
        s_move (self, is_first ? DUE : self->state);
}

void verification_repeat (verification_t *self)
{
    if (!s_is_exempt (self) && (self->state == DONE || self->state == ADMITTING))
        s_move (self, DUE);
}

verification_step_t verification_take_order (verification_t *self, const msg_t *order)
{
    if (self->state == DONE || s_is_exempt (self))
        return VERIFICATION_NO_STEP;
    if (order->sweep.is_accepted)
        s_move (self, ACCEPTED);
    if (self->state == ACCEPTED || self->hold.gap)
        return VERIFICATION_NO_STEP;

    /* A leader of 0.7 shows only the first gap, by the cursor. */
    bool has_new_gap = order->sweep.has_forgotten || (order->sweep.to.gap && !order->sweep.from.gap);
    if (has_new_gap || self->state == LACKING)
        return verification_checked (self, order, COPY_LACKS_COMMIT);
    return VERIFICATION_CHECK;
}

verification_step_t verification_checked (verification_t *self, const msg_t *order, copy_state_t copy)
{
    switch (copy) {
    case COPY_LACKS_COMMIT:
        s_move (self, LACKING);
        return VERIFICATION_HOLD;
    case COPY_LACKS_VOTE:
        s_move (self, UNSETTLED);
        break;
    case COPY_PREPARED_AGAIN:
        s_move (self, DUE);
        break;
    case COPY_COMPLETE:
        s_move (self, order->sweep.more ? DUE : ADMITTING);
        break;
    }
    return VERIFICATION_NO_STEP;
}

/* The lock keeps all writers out, because they cannot insert their markers.  So readers may go on. */
void verification_blocked (verification_t *self)
{
    if (self->state == DUE)
        s_move (self, ADMITTING);
}

bool verification_caught_up (verification_t *self)
{
    if (self->state == ACCEPTED)
        return true;
    if (self->state != UNSETTLED)
        s_move (self, DONE);
    return false;
}

void verification_plan_hold (const verification_t *self, const cursor_t *cursor, work_t *work)
{
    ASSERT (self->state == LACKING || self->state == ACCEPTED);
    work->from = self->hold;
    work->to = self->state == ACCEPTED ? *cursor : self->hold;
    work->to.gap = self->state == LACKING;
}

void verification_hold_written (verification_t *self, const cursor_t *hold)
{
    self->hold = *hold;
    s_move (self, hold->gap ? DUE : DONE);
}

void verification_accept (verification_t *self)
{
    ASSERT (self->state == DONE);
    if (s_is_held (self))
        s_move (self, ACCEPTED);
}

bool verification_is_done (const verification_t *self)
{
    return self->state == DONE;
}

uint64_t verification_urgent_since_ms (const verification_t *self)
{
    return self->state == DONE || self->state == ADMITTING ? NEVER_MS : self->began_ms;
}

void verification_describe (const verification_t *self, msg_sweep_request_t *request)
{
    if (s_is_exempt (self))
        return;
    request->verifies = self->state != DONE;
    request->is_verified = self->state == DONE;
    if (request->verifies)
        request->accepted = self->hold;
}
