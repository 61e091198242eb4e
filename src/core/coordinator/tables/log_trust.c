/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/log_trust.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/coordinator/context.h"

struct log_trust {
    replica_context_t *context;
    const state_t *state;
    const databases_t *databases;

    uint64_t witness_slot; /* of the latest Witness record that this leader has proposed */
    bool is_vouched;       /* a majority of witnesses has elected this leader */
};

log_trust_t *log_trust_new (replica_context_t *context, const databases_t *databases)
{
    log_trust_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    self->databases = databases;
    self->is_vouched = !context->log_is_suspect && paxos_is_vouched_for (context->paxos);
    return self;
}

void log_trust_destroy (log_trust_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

/* --- the evidence ------------------------------------------------------------------------ */

static check_t s_check (const log_trust_t *self, const state_rm_t *rm)
{
    return (check_t) databases_known (self->databases, rm)->check;
}

/* True if the witnesses of the election still count.  They do not once a peer has seen more than this log
 * has. */
static bool s_is_vouched (const log_trust_t *self)
{
    return self->is_vouched && !self->context->log_is_suspect;
}

static bool s_is_certain (const log_trust_t *self, const gtrid_t *gtrid)
{
    if (s_is_vouched (self))
        return true;
    const state_session_t *session = state_session (self->state, gtrid->session);
    return session && (session->slot > self->context->lead_slot || state_is_passed (session, gtrid->n));
}

trust_t log_trust_of_databases (const log_trust_t *self)
{
    static const trust_t levels[] = {[CHECK_RUNNING] = TRUST_UNCHECKED,
                                     [CHECK_BLOCKED] = TRUST_UNCHECKED,
                                     [CHECK_PASSED] = TRUST_ACCEPTED,
                                     [CHECK_FAILED_CURSOR] = TRUST_REJECTED,
                                     [CHECK_FAILED_MARKER] = TRUST_QUESTIONED};
    trust_t lowest = TRUST_ACCEPTED;
    bool has_any = false;

    for (uint32_t i = 0; i < self->state->n_rms; i++) {
        const state_rm_t *rm = &self->state->rms[i];
        if (!rm->agent[0])
            continue; /* An operator has removed this resource manager. */
        has_any = true;
        trust_t level = levels[s_check (self, rm)];
        if (level < lowest)
            lowest = level;
    }

    /* A log without any resource manager may be a copy from before the first registration. */
    return has_any ? lowest : TRUST_UNCHECKED;
}

/* --- the conclusions --------------------------------------------------------------------- */

trust_t log_trust (const log_trust_t *self, const gtrid_t *gtrid)
{
    trust_t level = s_is_certain (self, gtrid) ? TRUST_CERTAIN : log_trust_of_databases (self);
    return level > TRUST_LOST && state_is_lost (self->state, gtrid) ? TRUST_LOST : level;
}

bool log_trust_is_whole (const log_trust_t *self)
{
    return s_is_vouched (self) || log_trust_of_databases (self) == TRUST_ACCEPTED;
}

bool log_trust_may_abort (const log_trust_t *self, const gtx_t *gtx)
{
    if (log_trust (self, &gtx->gtrid) >= TRUST_ACCEPTED)
        return true;
    if (state_is_lost (self->state, &gtx->gtrid))
        return false;

    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (s_check (self, state_rm (self->state, gtx->branches[i].ref.rm)) != CHECK_PASSED)
            return false;
    return true;
}

const char *log_trust_awaited (const log_trust_t *self, uint32_t *i)
{
    while (!s_is_vouched (self) && *i < self->state->n_rms) {
        const state_rm_t *rm = &self->state->rms[(*i)++];
        if (rm->agent[0] && s_check (self, rm) != CHECK_PASSED)
            return rm->rm;
    }
    return NULL;
}

bool log_trust_awaits_only_blocked (const log_trust_t *self, const char *rm)
{
    if (databases_rm_state (self->databases, rm) != RM_STATE_BLOCKED)
        return false;
    uint32_t i = 0;
    for (const char *awaited; (awaited = log_trust_awaited (self, &i)) != NULL;)
        if (strcmp (awaited, rm) != 0)
            return false;
    return true;
}

uint64_t log_trust_lost_since_ms (const log_trust_t *self)
{
    uint64_t position = UINT64_MAX;
    for (uint32_t i = 0; i < self->state->n_rms; i++) {
        const database_check_t *database = databases_known (self->databases, &self->state->rms[i]);
        if (database_has_failed (database) && database->lacks_position < position)
            position = database->lacks_position;
    }
    return state_time_of_break (self->state, position);
}

/* --- witnesses --------------------------------------------------------------------------- */

/* Ends the suspicion, after all databases have accepted the log.  If there was one, the witnesses of the
 * election have been wrong, and must not count again. */
static void s_end_suspicion (log_trust_t *self)
{
    if (self->context->log_is_suspect)
        self->is_vouched = false;
    self->context->log_is_suspect = false;
}

void log_trust_name_witness (log_trust_t *self)
{
    replica_context_t *context = self->context;
    if (self->state->applied_slot < self->witness_slot)
        return;

    uint64_t run = 0;
    if (log_trust_is_whole (self)) {
        s_end_suspicion (self);
        run = paxos_next_witness (context->paxos);
    }

    bool must_dismiss = context->log_is_suspect && self->state->witnesses.runs[0] != 0;
    if (run == 0 && !must_dismiss)
        return;

    rec_t *record = context_record (context, REC_WITNESS);
    record->witness.nonce = run; /* 0 dismisses all witnesses. */
    self->witness_slot = context_propose (context, record, true);
}
