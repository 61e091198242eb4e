/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settle.c - lets another process of the same client give a transaction up.
 *
 * The first outcome in the log still wins, so a commit that the owner has requested meanwhile either
 * counts or fails as a whole.  A plain query, such as txgate's GET, sends no fence, because it must not
 * end a running transaction.
 *
 * The owner's notice of its deciding branch can be lost, and a new leader has none.  So the query can name
 * this branch, too.  Without a name, the answer is "unknown".
 */
#include "core/coordinator/handlers/settle.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/sessions.h"
#include "core/coordinator/tables/unrecorded.h"

/* Rolls a transaction back that still waits for votes, as its time-out would. */
static void s_stop_voting (leadership_t *self, gtx_t *gtx, const char *why)
{
    if (gtx->state != GTX_PREPARING || !log_trust_may_abort (self->trust, gtx))
        return;

    errinfo_t error;
    error_set (&error, TXC_ECONN, "%s", why);
    gtx_set_reason (gtx, &error);
    protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
}

void settle_disconnected (leadership_t *self, connection_closed_fn *is_closed, void *net)
{
    buffer_t found = {};
    abandoned_check (self->abandoned, is_closed, net, &found);
    const uint64_t *sessions = (const void *) found.bytes;
    for (size_t i = 0; i < found.size / sizeof *sessions; i++)
        GTX_EACH_OF_SESSION (self->table, sessions[i], gtx)
            s_stop_voting (self, gtx, "the connection to the coordinator was closed before the decision");
    free (found.bytes);
}

/* --- requests of other processes ---------------------------------------------------------- */

/* Returns the transaction's session if the query may settle it, or else NULL.  A session is known by its
 * client's name, or by its key if it was opened on a connection that needs none. */
static const state_session_t *s_session_to_settle (const leadership_t *self, const msg_t *query)
{
    const state_session_t *session = state_session (self->state, query->gtrid.session);
    if (!query->outcome_query.settles || !session || state_is_foreign (self->state, &query->gtrid))
        return NULL;

    uint64_t name = query->sender ? query->sender : query->outcome_query.principal;
    uint64_t key = query->sender ? query->grant.key : query->outcome_query.key;
    bool is_owner = session->principal && (session->principal == name || session->principal == key);
    bool is_local = !name && !key;
    return (is_owner || is_local) && !state_is_beyond (session, query->gtrid.n) ? session : NULL;
}

static bool s_has_no_one_phase (const msg_t *query)
{
    return query->gtrid.recorded || query->outcome_query.multi_branch;
}

/* True if nobody has asked for the transaction's end yet, and an Abort can contradict no lost Commit. */
static bool s_may_abort (const leadership_t *self, const state_session_t *session, const msg_t *query)
{
    const gtrid_t *gtrid = &query->gtrid;
    if (presumed_abort_meaning (self, gtrid, (evidence_t){}) != ABSENCE_OPEN)
        return false;

    /* Below its owner's low-water mark, the transaction may have committed without a record. */
    if (!s_has_no_one_phase (query) && gtrid->n < sessions_low_water (self->sessions, session))
        return false;
    return log_trust (self->trust, gtrid) >= TRUST_ACCEPTED &&
           gtx_table_has_room_for (self->table, session->number);
}

/* The record bars a commit in two phases.  It proves a rollback only if none in one phase is possible. */
static void s_abort (leadership_t *self, const msg_t *query)
{
    gtx_t *gtx = gtx_new (&query->gtrid, 0, NULL, self->context->now_ms);
    gtx_table_add (self->table, gtx);
    gtx->multi_branch = s_has_no_one_phase (query);
    gtx->route = gtx->multi_branch ? query->route : 0;
    phase2_propose_abort (self, gtx);
}

void settle_request (leadership_t *self, const msg_t *query)
{
    ASSERT (query->type == MSG_OUTCOME_QUERY);
    const state_session_t *session = s_session_to_settle (self, query);
    const unrecorded_tx_t *known = unrecorded_find (self->unrecorded, &query->gtrid);
    decision_t decision;
    bool is_decided = state_recall (self->state, &query->gtrid, &decision);
    if (!session || (is_decided && decision.commit) || (known && known->code == TXC_OK))
        return;

    gtx_t *gtx = gtx_table_find (self->table, &query->gtrid);
    if (gtx)
        s_stop_voting (self, gtx, "its program has lost the process that began it, and has given it up");
    else if (!is_decided && s_may_abort (self, session, query))
        s_abort (self, query);

    abandoned_announce (self->abandoned, session->number);
    if (!s_has_no_one_phase (query))
        sessions_keep_markers (self->sessions, session);
}

/* --- commits in one phase ----------------------------------------------------------------- */

/* True if the log has no Commit of the transaction, and none can follow. */
static bool s_is_barred (const leadership_t *self, const gtrid_t *gtrid)
{
    decision_t decision;
    if (state_recall (self->state, gtrid, &decision))
        return !decision.commit;
    return gtrid->mode == MODE_2PC && presumed_abort_meaning (self, gtrid, (evidence_t){}) == ABSENCE_ABORTED;
}

static void s_take_branch (unrecorded_tx_t *known, const msg_t *message)
{
    if (known->token || !message->rm[0])
        return;
    memcpy (known->rm, message->rm, sizeof known->rm);
    known->token = message->token;
}

/* Asks the agent of the deciding branch, once for each query.  False: nobody can be asked. */
static bool s_fence (leadership_t *self, const msg_t *query)
{
    if (!s_session_to_settle (self, query) || !s_is_barred (self, &query->gtrid))
        return false;

    unrecorded_tx_t *known = unrecorded_get (self->unrecorded, &query->gtrid);
    s_take_branch (known, query);
    if (!known->token || known->code != TXC_PENDING || !state_rm (self->state, known->rm))
        return false;

    known->route = query->route;
    const known_agent_t *agent = databases_server_of (self->databases, known->rm);
    if (!agent || !agent->route)
        return true;

    msg_t *fence = update_message (self->context->update, MSG_FENCE, agent->route);
    fence->epoch = self->context->epoch;
    fence->gtrid = known->gtrid;
    fence->token = known->token;
    memcpy (fence->rm, known->rm, sizeof fence->rm);
    return true;
}

int settle_answer (leadership_t *self, const msg_t *query, int code)
{
    if ((code != TXC_PENDING && code != TXC_UNKNOWN) || gtx_table_find (self->table, &query->gtrid))
        return code;

    unrecorded_tx_t *known = unrecorded_find (self->unrecorded, &query->gtrid);
    if (known && known->code != TXC_PENDING && known->code != TXC_UNKNOWN)
        return known->code;
    if (known && code == TXC_PENDING)
        known->route = query->route;
    return code == TXC_UNKNOWN && s_fence (self, query) ? TXC_ENOTREADY : code;
}

/* A running transaction, and one with a mixed outcome, are answered by the next query. */
static void s_conclude (leadership_t *self, unrecorded_tx_t *known, int code)
{
    decision_t decision;
    bool is_contradicted =
        state_recall (self->state, &known->gtrid, &decision) && decision.code != TXC_ROLLED_BACK;
    known->code = code;
    if (!is_contradicted && !gtx_table_find (self->table, &known->gtrid))
        replies_answer (self, known->route, &known->gtrid, code, NULL);
    known->route = 0;
}

void settle_notice (leadership_t *self, const msg_t *notice)
{
    ASSERT (notice->type == MSG_OUTCOME_NOTICE);
    const state_session_t *session = state_session (self->state, notice->gtrid.session);
    if (!session || state_is_foreign (self->state, &notice->gtrid))
        return;

    sessions_keep_markers (self->sessions, session);
    unrecorded_tx_t *known = unrecorded_get (self->unrecorded, &notice->gtrid);
    s_take_branch (known, notice);

    int code = notice->outcome_notice.code;
    if (code == TXC_OK || code == TXC_ROLLED_BACK)
        s_conclude (self, known, code);
}

void settle_fenced (leadership_t *self, const msg_t *answer)
{
    ASSERT (answer->type == MSG_FENCED);
    unrecorded_tx_t *known = unrecorded_find (self->unrecorded, &answer->gtrid);
    bool is_asked = known && known->token == answer->token && strcmp (known->rm, answer->rm) == 0;
    if (!is_asked || known->code != TXC_PENDING || !s_is_barred (self, &answer->gtrid) ||
        epoch_compare (answer->epoch, self->context->epoch) != 0)
        return;

    /* A missing marker proves nothing if a sweep may have deleted it. */
    int code = answer->branch_ended.code;
    uint64_t kept_from = sessions_markers_kept_from (self->sessions, answer->gtrid.session);
    if (answer->branch_ended.unmarked && answer->gtrid.n < kept_from)
        code = TXC_UNKNOWN;
    if (code == TXC_OK || code == TXC_ROLLED_BACK || code == TXC_HAZARD || code == TXC_UNKNOWN)
        s_conclude (self, known, code);
}
