/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/dispatch.h"

#include "base/check.h"
#include "core/coordinator/handlers/callees.h"
#include "core/coordinator/context.h"
#include "core/coordinator/handlers/commit.h"
#include "core/coordinator/handlers/inquiry.h"
#include "core/coordinator/handlers/snapshot.h"
#include "core/coordinator/handlers/hello.h"
#include "core/coordinator/handlers/replicated.h"
#include "core/coordinator/handlers/reports.h"
#include "core/coordinator/handlers/rollback.h"
#include "core/coordinator/handlers/settle.h"
#include "core/coordinator/handlers/sweep.h"
#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/protocols/kv_records.h"
#include "core/coordinator/protocols/last.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/three_phase.h"
#include "core/coordinator/protocols/two_phase.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/deadlock.h"
#include "core/coordinator/tables/directory.h"
#include "core/coordinator/tables/sessions.h"

const leadership_hooks_t dispatch_hooks = {
    .two_phase = &protocol_2pc, .three_phase = &protocol_3pc, .propose_items = kv_records_propose};

void dispatch_start (leadership_t *self)
{
    hello_welcome_all (self);
    phase2_resume_all (self);
    last_resume_all (self);
    sessions_close_lapsed (self->sessions);
}

/* --- messages -------------------------------------------------------------------- */

/* A session that the log lacks gets no keys, because its number may be another client's. */
static void s_send_directory (leadership_t *self, const msg_t *request)
{
    uint32_t count;
    const rm_entry_t *entries = directory_entries (self->directory, &count);
    const state_session_t *session = state_session (self->state, request->directory.session);
    directory_send (self->directory, request->route, session ? session->number : 0, entries, count);
}

static void s_send_principal (leadership_t *self, const msg_t *query)
{
    const state_session_t *session = state_session (self->state, query->principal_query.session);
    if (!session)
        return;
    msg_t *reply = update_message (self->context->update, MSG_PRINCIPAL_REPLY, query->route);
    reply->principal_reply = (msg_principal_reply_t){
        .session = session->number, .cluster = self->state->cluster, .principal = session->principal};
}

static void s_kv_request (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_KV_CHANGE || message->type == MSG_KV_READ || message->type == MSG_KV_RENEW);
    const state_session_t *session = state_session (self->state, msg_kv_session (message));
    kv_session_t state = KV_SESSION_OPEN;
    if (!session || msg_kv_cluster (message) != self->state->cluster)
        state = KV_SESSION_UNKNOWN;
    else if (session->closed || kv_session_info (self->state->kv, session->number).lapsed)
        state = KV_SESSION_CLOSED;
    else if (sessions_lease_state (self->sessions, session) != LEASE_RUNNING)
        state = KV_SESSION_ENDING;
    else
        sessions_renew (self->sessions, session);
    kv_server_message (self->kv_server, message, state, self->context->space_low ? TXC_ENOSPACE : TXC_OK);
}

/* Returns the session of a request that only the process with that session sends, or else 0. */
static uint64_t s_session_of_sender (const msg_t *message)
{
    switch (message->type) {
    case MSG_DIRECTORY:
        return message->directory.session;
    case MSG_SESSION_KEEPALIVE:
        return message->session_keepalive.session;
    case MSG_COMMIT:
    case MSG_ROLLBACK:
    case MSG_OUTCOME_NOTICE:
        return message->gtrid.session;
    default:
        return 0;
    }
}

static void s_note_owner (leadership_t *self, const msg_t *message)
{
    uint64_t number = s_session_of_sender (message);
    const state_session_t *session = number ? state_session (self->state, number) : NULL;
    if (session && !session->closed)
        abandoned_heard (self->abandoned, session, route_is_relayed (message->route) ? 0 : message->route,
                         message->sender != 0);
}

int dispatch_message (leadership_t *self, const msg_t *message)
{
    if (sessions_is_of_other_principal (self->sessions, message)) {
        context_reject (self->context, message, "the session belongs to another client");
        return TXC_EPERM;
    }

    s_note_owner (self, message);
    switch (message->type) {
    case MSG_SESSION_OPEN:
        sessions_open (self->sessions, message);
        return TXC_OK;
    case MSG_SESSION_KEEPALIVE:
        sessions_keepalive (self->sessions, message);
        return TXC_OK;
    case MSG_SESSION_CLOSE:
        sessions_close (self->sessions, message);
        return TXC_OK;
    case MSG_DIRECTORY:
        s_send_directory (self, message);
        return TXC_OK;
    case MSG_PRINCIPAL_QUERY:
        s_send_principal (self, message);
        return TXC_OK;
    case MSG_COMMIT:
        commit_request (self, message);
        return TXC_OK;
    case MSG_ROLLBACK:
        rollback_request (self, message);
        return TXC_OK;
    case MSG_JOIN:
        callees_join (self, message);
        return TXC_OK;
    case MSG_OUTCOME_QUERY:
        settle_request (self, message);
        inquiry_from_client (self, message);
        return TXC_OK;
    case MSG_OUTCOME_NOTICE:
        settle_notice (self, message);
        return TXC_OK;
    case MSG_FENCED:
        settle_fenced (self, message);
        return TXC_OK;
    case MSG_KV_CHANGE:
    case MSG_KV_READ:
    case MSG_KV_RENEW:
        s_kv_request (self, message);
        return TXC_OK;
    case MSG_SNAPSHOT_OPEN:
    case MSG_SNAPSHOT_CLOSE:
        snapshot_request (self, message);
        return TXC_OK;
    case MSG_AGENT_HELLO:
        hello_receive (self, message);
        return TXC_OK;
    case MSG_VOTE:
        votes_receive (self, message);
        return TXC_OK;
    case MSG_REPLICATION_REPLY:
        replicated_reply (self, message);
        return TXC_OK;
    case MSG_PHASE2_DONE:
        reports_from_agent (self, message);
        return TXC_OK;
    case MSG_ENLISTED_DONE:
        reports_from_library (self, message);
        return TXC_OK;
    case MSG_MIXED_REPORT:
        reports_mixed (self, message);
        return TXC_OK;
    case MSG_SWEEP_REQUEST:
        sweep_request (self, message);
        return TXC_OK;
    case MSG_INQUIRY:
        inquiry_from_agent (self, message);
        return TXC_OK;
    case MSG_LOCK_WAITS:
        deadlock_report (self->deadlock, message);
        return TXC_OK;
    case MSG_TERMINATE:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        three_phase_receive (self, message);
        return TXC_OK;
    default:
        context_reject (self->context, message, "coordinators do not take it");
        return TXC_EPROTO;
    }
}

/* --- records --------------------------------------------------------------------- */

/* Cleans up after a Loss record, which has closed the sessions of earlier leaderships. */
static void s_loss_applied (leadership_t *self)
{
    HASH_EACH (&self->state->sessions, const state_session_t, session) {
        if (!session->closed)
            continue;
        kv_server_forget (self->kv_server, session->number);
        votes_session_lost (self, session);
        sessions_tell_closed (self->sessions, session);
    }
    databases_loss_applied (self->databases);
    sessions_announce_directory (self->sessions);
}

static void s_applied (leadership_t *self, uint64_t slot, const rec_t *record, bool valid,
                       const state_session_t *session, const outcome_t *outcome)
{
    /* A record of an older epoch is void and proves nothing, not even that its session is closed.  This
     * leader decides its running transactions by its own records. */
    if (epoch_compare (record->epoch, self->state->barrier) < 0)
        return;

    switch (record->type) {
    case REC_SESSION_OPEN:
        if (valid)
            sessions_open_applied (self->sessions, session, slot);
        break;
    case REC_SESSION_CLOSE:
        if (valid) {
            votes_session_closed (self, session);
            sessions_tell_closed (self->sessions, session);
        }
        break;
    case REC_LOSS:
        if (valid)
            s_loss_applied (self);
        break;
    case REC_AGENT:
        if (valid) {
            databases_agent_applied (self->databases, record);
            sessions_announce_directory (self->sessions);
        }
        break;
    case REC_COMMIT:
    case REC_ABORT:
        phase2_outcome_applied (self, record, outcome);
        if (session)
            sessions_resume_close (self->sessions, session);
        break;
    case REC_INTENT:
        last_intent_applied (self, record, valid);
        if (session)
            sessions_resume_close (self->sessions, session);
        break;
    case REC_END:
        phase2_end_applied (self, &record->gtrid);
        break;
    case REC_ELECTED:
    case REC_PRE_DECIDED:
        three_phase_record_applied (self, record, valid);
        break;
    case REC_HEURISTIC:
        phase2_heuristic_applied (self, record);
        reports_heuristic_applied (self, record);
        break;
    default:
        break;
    }
}

void dispatch_record (leadership_t *self, uint64_t slot, const rec_t *record, bool valid,
                      const state_session_t *session, const outcome_t *outcome)
{
    s_applied (self, slot, record, valid, session, outcome);
    if (valid && (record->type == REC_SESSION_CLOSE || record->type == REC_LAPSE))
        kv_server_forget (self->kv_server, record->session);
    kv_server_applied (self->kv_server, slot); /* watches are answered after the messages of a commit */
}
