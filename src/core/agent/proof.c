/*
 * What the journal proves of branches.
 *
 * Entries that are written but not forced survive the end of the process, not
 * that of the machine: enough, since a machine that goes down takes the
 * agent's sessions with it, and the RM's own recovery lists what is prepared.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

enum {
    ASK_HEURISTIC_MS = 1000,   /* then the leader is told again */
    ASK_COMMITTING_MS = 30000, /* then the leader is asked whether End is on record */
    ASK_ONE_PHASE_MS = 600000, /* how long a client may come back for the outcome */
    ASK_OWNER_MS = 600000,     /* how long an earlier incarnation's branch may yet be prepared by its owner */
    ASK_MAX_MS = 600000
};

/* Not forced.  over: that its entries may go. */
static void s_write (agent_t *self, const proof_t *proof, bool over)
{
    jrec_t record = {.kind = over ? JOURNAL_FORGET : proof->kind,
                     .gtrid = proof->gtrid,
                     .token = proof->token,
                     .heur = proof->heur,
                     .vote = proof->told_commit ? VOTE_YES : VOTE_NONE,
                     .slot = self->high_slot,
                     .number = proof->copy};
    memcpy (record.text, proof->evidence, sizeof record.text);
    memcpy (record.rm, self->config.rms[proof->rm].name, sizeof record.rm);
    agent_journal (self, &record, false);
}

proof_t *agent_proof (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    hash_node_t *node = hash_first (&self->proofs, mix64 (token));
    for (; node; node = hash_next (node)) {
        proof_t *proof = CONTAINER (node, proof_t, node);
        if (proof->rm == rm && gtrid_equal (&proof->gtrid, gtrid))
            return proof;
    }
    return NULL;
}

static void s_set_timer (agent_t *self, proof_t *proof)
{
    uint64_t wait = proof->kind == JOURNAL_ONE_PHASE   ? ASK_ONE_PHASE_MS
                    : proof->kind == JOURNAL_OWNER     ? ASK_OWNER_MS
                    : proof->kind == JOURNAL_HEURISTIC ? ASK_HEURISTIC_MS
                                                       : ASK_COMMITTING_MS;
    heap_set (&self->proof_timers, &proof->timer, self->now_ms + wait);
}

proof_t *agent_proof_add (agent_t *self, journal_kind_t kind, const gtrid_t *gtrid, uint8_t rm,
                          uint64_t token)
{
    proof_t *proof = agent_proof (self, gtrid, rm, token);
    if (!proof) {
        proof = mem_calloc (1, sizeof *proof);
        proof->gtrid = *gtrid;
        proof->rm = rm;
        proof->token = token;
        list_init (&proof->left);
        hash_add (&self->proofs, &proof->node, mix64 (token));
    }
    list_remove (&proof->left);
    proof->kind = (uint8_t) kind;
    proof->heur = HEUR_NONE;
    proof->copy = self->rms[rm].copy;
    s_set_timer (self, proof);
    return proof;
}

static proof_t *s_add (agent_t *self, journal_kind_t kind, const branch_t *branch)
{
    return agent_proof_add (self, kind, &branch->gtrid, branch->rm, branch->token);
}

void agent_proof_one_phase (agent_t *self, const branch_t *branch)
{
    s_write (self, s_add (self, JOURNAL_ONE_PHASE, branch), false);
}

void agent_proof_again (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    const proof_t *proof = agent_proof (self, gtrid, rm, token);
    if (proof)
        s_write (self, proof, false);
}

void agent_proof_heuristic (agent_t *self, const branch_t *branch, heur_t heur, bool told_commit)
{
    ASSERT (heur != HEUR_NONE);
    proof_t *proof = s_add (self, JOURNAL_HEURISTIC, branch);
    proof->heur = (uint8_t) heur;
    proof->told_commit = told_commit;
    s_write (self, proof, false);
}

void agent_proof_void (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    proof_t *proof = agent_proof (self, gtrid, rm, token);
    if (agent_member (self, gtrid, rm, token)) /* which FORGET would take along */
        agent_proof_told_commit (self, proof);
    else
        agent_proof_forget (self, proof, true);
}

void agent_proof_told_commit (agent_t *self, proof_t *proof)
{
    if (proof->told_commit)
        return;
    proof->told_commit = true;
    s_write (self, proof, false);
}

void agent_proof_owner (agent_t *self, const branch_t *branch)
{
    ASSERT (branch->enlisted && branch->connection == CONNECTION_HELD);
    if (self->config.rms[branch->rm].detaches || !branch->evidence[0])
        return;
    if (agent_proof (self, &branch->gtrid, branch->rm, branch->token))
        return; /* it says that, or more: that the branch was being committed */
    proof_t *proof = s_add (self, JOURNAL_OWNER, branch);
    memcpy (proof->evidence, branch->evidence, sizeof proof->evidence);
    s_write (self, proof, false);
}

void agent_proof_owner_gone (agent_t *self, const branch_t *branch)
{
    proof_t *proof = agent_proof (self, &branch->gtrid, branch->rm, branch->token);
    if (proof && proof->kind == JOURNAL_OWNER)
        agent_proof_forget (self, proof, true);
}

void agent_proof_end_owner (agent_t *self, const proof_t *proof)
{
    ASSERT (proof->kind == JOURNAL_OWNER);
    if (!self->rms[proof->rm].ready || agent_branch_find (self, &proof->gtrid, proof->rm, proof->token))
        return;
    work_t *work = update_work (self->update, WORK_END_OWNER);
    work->rm = proof->rm;
    work->gtrid = proof->gtrid;
    work->token = work->scan = proof->token;
    memcpy (work->evidence, proof->evidence, sizeof work->evidence);
}

/* Otherwise the next answer to a heartbeat leads here again. */
void agent_proof_owner_ended (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_END_OWNER);
    LIST_EACH (&self->left, link)
    {
        proof_t *proof = CONTAINER (link, proof_t, left);
        if (done->status == WORK_OK && proof->token == done->scan && proof->rm == done->rm)
            agent_proof_forget (self, proof, true);
    }
}

void agent_proof_committing (agent_t *self, const branch_t *branch)
{
    ASSERT (branch->state == BRANCH_PREPARED && branch->vote == VOTE_YES);
    proof_t *proof = s_add (self, JOURNAL_COMMITTING, branch);
    if (branch->enlisted)
        memcpy (proof->evidence, branch->evidence, sizeof proof->evidence);
    if (branch->unlisted || branch->prepared_copy != proof->copy) /* this copy may never have had it */
        proof->copy = COPY_NONE;
    s_write (self, proof, false);
}

void agent_proof_veto (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token, const char *evidence)
{
    if (!self->config.rms[rm].journal_committing || gtrid->mode == MODE_3PC) /* which has no owners */
        return;
    proof_t *proof = agent_proof_add (self, JOURNAL_COMMITTING, gtrid, rm, token);
    proof->copy = COPY_NONE;
    if (evidence[0])
        copy_text (proof->evidence, sizeof proof->evidence, evidence);
    s_write (self, proof, false);
}

void agent_proof_forget (agent_t *self, proof_t *proof, bool write)
{
    if (write)
        s_write (self, proof, true);
    heap_set (&self->proof_timers, &proof->timer, NEVER_MS);
    list_remove (&proof->left);
    hash_remove (&self->proofs, &proof->node);
    free (proof);
}

/* The proof is old: may it go?  A branch that has not ended keeps its proof without asking. */
void agent_proof_ask (agent_t *self, proof_t *proof)
{
    const branch_t *branch = agent_branch_find (self, &proof->gtrid, proof->rm, proof->token);
    uint64_t first_ms = proof->kind == JOURNAL_HEURISTIC ? ASK_HEURISTIC_MS : ASK_COMMITTING_MS;
    heap_set (&self->proof_timers, &proof->timer,
              self->now_ms + agent_backoff (first_ms, proof->inquiries++, ASK_MAX_MS));
    if ((branch && !branch_is_ended (branch)) || !self->registered)
        return;
    /* An earlier incarnation's, and no scan has found it prepared.  It may be open until its application has
     * the transaction's outcome, or is gone. */
    if (proof->kind == JOURNAL_OWNER && self->rms[proof->rm].ready) {
        if (proof->gtrid.n < agent_session_of (self, proof->gtrid.session)->floor)
            agent_proof_forget (self, proof, true);
        return;
    }
    msg_t *message = update_message (self->update, MSG_INQUIRY, 0);
    message->gtrid = proof->gtrid;
    message->token = proof->token;
    message->epoch = self->epoch;
    message->inquiry.finished = true;
    if (proof->kind == JOURNAL_HEURISTIC && !proof->told_commit) /* the TM may not have heard of it */
        message->inquiry.heur = proof->heur;
    memcpy (message->rm, self->config.rms[proof->rm].name, sizeof message->rm);
}

/* --- replay and checkpoint ----------------------------------------------------------- */

void agent_proof_replay (agent_t *self, const jrec_t *record)
{
    int rm = agent_rm_index (self, record->rm);
    if (rm < 0)
        return; /* of an RM that is no longer configured */
    agent_saw (self, record->slot);
    proof_t *proof = agent_proof (self, &record->gtrid, (uint8_t) rm, record->token);
    if (record->kind == JOURNAL_FORGET) {
        if (proof)
            agent_proof_forget (self, proof, false);
        agent_member_forget (self, &record->gtrid, (uint8_t) rm, record->token, false);
        return;
    }
    proof =
        agent_proof_add (self, (journal_kind_t) record->kind, &record->gtrid, (uint8_t) rm, record->token);
    proof->heur = record->heur;
    proof->copy = record->number;
    proof->told_commit = record->kind == JOURNAL_HEURISTIC && record->vote == VOTE_YES;
    if (record->kind == JOURNAL_COMMITTING || record->kind == JOURNAL_OWNER)
        memcpy (proof->evidence, record->text, sizeof proof->evidence);
    if (record->kind == JOURNAL_OWNER)
        list_append (&self->left, &proof->left);
}

void agent_proofs_start (agent_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->proofs, &cursor); node;
         node = hash_step (&self->proofs, &cursor))
        s_set_timer (self, CONTAINER (node, proof_t, node));
}

void agent_proofs_checkpoint (agent_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->proofs, &cursor); node;
         node = hash_step (&self->proofs, &cursor))
        s_write (self, CONTAINER (node, proof_t, node), false);
}
