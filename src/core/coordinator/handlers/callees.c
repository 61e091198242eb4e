/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/callees.h"

#include <string.h>

#include "base/check.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/deadlock.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/sessions.h"

static const rm_entry_t *s_offer (const leadership_t *self, const char *rm)
{
    const known_agent_t *agent = agents_of_rm (self->agents, rm);
    return agent ? agents_offer (agent, rm) : NULL;
}

/* Checks that a callee can have a branch in the offered database.  offer can be NULL. */
static int s_check_offer (const rm_entry_t *offer, errinfo_t *error)
{
    if (offer && (!offer->markers || offer->last_resource))
        return error_set (
            error, TXC_EMODE,
            "\"%s\" has no markers, or cannot prepare: only the service that begins a transaction can use it",
            offer->rm);

    if (!offer || (offer->secret.high | offer->secret.low) == 0)
        return error_set (error, TXC_ENOTREADY, "no agent serves the database now: see txctl status");
    return TXC_OK;
}

/* --- JOIN --------------------------------------------------------------------------------- */

/* True if nobody has asked for the transaction's end yet. */
static bool s_is_open (const leadership_t *self, const state_session_t *session, const gtrid_t *gtrid)
{
    if (!state_is_open (session, gtrid->n) || state_is_beyond (session, gtrid->n))
        return false;
    if (sessions_lease_state (self->sessions, session) != LEASE_RUNNING ||
        gtrid->n < sessions_low_water (self->sessions, session))
        return false;

    decision_t decision;
    return !gtx_table_find (self->table, gtrid) && !state_recall (self->state, gtrid, &decision);
}

static int s_check_ticket (const leadership_t *self, const msg_t *message, errinfo_t *error)
{
    const gtrid_t *gtrid = &message->gtrid;
    const state_session_t *session =
        state_is_foreign (self->state, gtrid) ? NULL : state_session (self->state, gtrid->session);
    if (!session || gtrid->mode != MODE_2PC || message->join.seal != proof_seal (session->nonce, gtrid))
        return error_set (
            error, TXC_EINVAL,
            "the ticket is not from a running program of this cluster: pass it on unchanged, and "
            "give all services the same coordinators");

    if (!s_is_open (self, session, gtrid))
        return error_set (error, TXC_ENOTA, "the call has come too late: its transaction is no longer open");
    return TXC_OK;
}

static void s_grant (const msg_t *message, const rm_entry_t *offer, msg_t *reply)
{
    proof_key_t secret = offer->secret;
    const gtrid_t *gtrid = &message->gtrid;
    proof_key_t session_key =
        proof_session_key (secret, rm_key (gtrid->cluster, message->rm), gtrid->session);
    reply->token = proof_callee_token (secret, gtrid, message->rm, message->join.part);
    branch_proof_t proof = proof_of_branch (session_key, gtrid->n, reply->token);
    reply->join_reply.proof = proof.marker;
    reply->join_reply.pad = proof.pad;
    if (message->join.may_have_siblings)
        reply->join_reply.pad = proof_callee_pad (session_key, gtrid->n, reply->token);
    reply->join_reply.voucher = proof_voucher (secret, gtrid, message->rm, reply->token);
}

void callees_join (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_JOIN);
    errinfo_t *error = update_alloc (self->context->update, sizeof *error);
    const rm_entry_t *offer = s_offer (self, message->rm);
    int code = s_check_ticket (self, message, error);
    if (code == TXC_OK && message->rm[0])
        code = s_check_offer (offer, error);

    msg_t *reply = update_message (self->context->update, MSG_JOIN_REPLY, message->route);
    reply->gtrid = message->gtrid;
    memcpy (reply->rm, message->rm, sizeof reply->rm);
    reply->join_reply.part = message->join.part;
    reply->join_reply.code = code;
    if (code != TXC_OK)
        reply->error = error;
    else if (offer)
        s_grant (message, offer, reply);

    /* Only the holder of a ticket learns why a branch was ended. */
    if (!message->rm[0] && code != TXC_EINVAL) {
        reply->token = message->token;
        reply->join_reply.waited_for_sibling = deadlock_was_sibling_victim (self->deadlock, message->token);
    }
}

/* --- vouchers ------------------------------------------------------------------------------- */

static int s_check_voucher (const leadership_t *self, const msg_t *message, const char *rm, uint64_t token,
                            uint64_t voucher)
{
    errinfo_t unused;
    const rm_entry_t *offer = s_offer (self, rm);
    int code = s_check_offer (offer, &unused);
    if (code == TXC_ENOTREADY && state_rm (self->state, rm))
        return TXC_ENOTREADY;
    if (code != TXC_OK)
        return TXC_EPERM;

    uint64_t right = proof_voucher (offer->secret, &message->gtrid, rm, token);

    /* A callee that has failed gives its caller only a rollback voucher.  So the caller can roll the branch
     * back, but cannot commit a part of a failed call. */
    if (message->type == MSG_ROLLBACK && voucher == proof_rollback_voucher (right))
        return TXC_OK;
    return voucher == right ? TXC_OK : TXC_EPERM;
}

static bool s_has (const vouched_t *vouched, const branch_ref_t *ref)
{
    for (uint32_t i = 0; i < vouched->n; i++)
        if (vouched->branches[i].token == ref->token && strcmp (vouched->branches[i].rm, ref->rm) == 0)
            return true;
    return false;
}

void callees_check (const leadership_t *self, const msg_t *message, vouched_t *vouched)
{
    ASSERT (message->type == MSG_COMMIT || message->type == MSG_ROLLBACK);
    bool is_commit = message->type == MSG_COMMIT;
    const branch_ref_t *refs = is_commit ? message->commit.branches : message->rollback.branches;
    uint32_t n = is_commit ? message->commit.n_branches : message->rollback.n_branches;
    vouched->code = TXC_OK;
    vouched->n = 0;

    for (uint32_t i = 0; i < n && i < BRANCHES_MAX; i++) {
        const branch_ref_t *ref = &refs[i];
        if (!ref->voucher || message->gtrid.mode != MODE_2PC) {
            vouched->branches[vouched->n++] = *ref;
            continue;
        }

        int code = s_check_voucher (self, message, ref->rm, ref->token, ref->voucher);
        if (code != TXC_OK) {
            vouched->code = code;
            continue;
        }
        if (s_has (vouched, ref)) /* No agent would acknowledge the second copy. */
            continue;

        /* This yes is no vote.  It only makes a rollback wait for the branch (gtx_is_awaited). */
        branch_ref_t *copy = &vouched->branches[vouched->n++];
        *copy = (branch_ref_t){.token = ref->token, .vote = VOTE_YES, .voucher = ref->voucher};
        memcpy (copy->rm, ref->rm, sizeof copy->rm);
    }
}

int callees_check_mixed_report (const leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_MIXED_REPORT);
    return s_check_voucher (self, message, message->rm, message->token, message->mixed_report.voucher);
}
