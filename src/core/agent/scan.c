/*
 * Recovery: looks through a resource manager for what it lists as prepared,
 * first when sessions of earlier incarnations are gone, then now and again.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

enum { RM_RETRY_MS = 200, RM_RETRY_MAX_MS = 5000, SCAN_PAUSE_MS = 200 };

void agent_scan (agent_t *self, uint8_t rm)
{
    agent_rm_state_t *state = &self->rms[rm];
    ASSERT (!state->busy);
    work_t *work = update_work (self->update, state->ready ? WORK_SCAN : WORK_RECOVER);
    work->rm = rm;
    work->scan = ++self->scans;
    work->position = state->position;
    state->scan_stamp = self->clock;
    state->scan_ms = self->now_ms;
    state->busy = true;
    state->due_ms = NEVER_MS;
}

void agent_scan_soon (agent_t *self, uint8_t rm)
{
    agent_rm_state_t *state = &self->rms[rm];
    if (state->up && !state->busy && state->due_ms > state->scan_ms + SCAN_PAUSE_MS)
        state->due_ms = state->scan_ms + SCAN_PAUSE_MS;
}

/* If an application's session may still hold the branch, the evidence names it.  A list can be older than the
 * commit: then the session serves another transaction by now. */
static const char *s_evidence (const agent_t *self, uint8_t rm, const found_t *found, const proof_t *proof)
{
    const char *registered = agent_was_committed (self, &found->gtrid, rm, found->token)
                                 ? NULL
                                 : agent_registration_evidence (self, &found->gtrid, rm, found->token);
    return proof && proof->evidence[0]                    ? proof->evidence
           : registered && !self->config.rms[rm].detaches ? registered
                                                          : found->evidence;
}

/* A prepared branch that this incarnation does not know: it voted yes in an earlier one (or its statement's
 * answer was lost with the agent).  Whatever it is, only the TM decides. */
static void s_found (agent_t *self, uint8_t rm, uint64_t scan, const found_t *found)
{
    if (found->gtrid.cluster != self->cluster || !self->cluster)
        return; /* never touched */
    branch_t *branch = agent_branch_find (self, &found->gtrid, rm, found->token);
    if (!branch && !self->rms[rm].is_new &&
        (branch = agent_branch_adopt (self, &found->gtrid, rm, found->token)))
        agent_proof_owner (self, branch);
    if (branch && !branch_is_ended (branch)) {
        branch->found_scan = scan;
        branch->unlisted = false;
        branch->prepared_copy = self->rms[rm].copy;
        /* An earlier list has named a position that this copy may never have had. */
        if (self->rms[rm].is_new && branch->origin != ORIGIN_BEGUN && !branch->enlisted && found->evidence[0])
            memcpy (branch->evidence, found->evidence, sizeof branch->evidence);
        agent_judge (self, branch);
        agent_owner_found (self, branch);
        return;
    }
    if (branch && branch->ended_scan >= scan)
        return;
    const proof_t *proof = agent_proof (self, &found->gtrid, rm, found->token);
    if (proof && proof->kind == JOURNAL_HEURISTIC && self->config.rms[rm].forgets)
        return; /* it waits to be forgotten */
    if (branch) /* it ended, and is listed again: the RM had not forced its rollback */
        agent_branch_remove (self, branch);
    if (proof && proof->kind == JOURNAL_HEURISTIC) { /* so that was not its end */
        agent_proof_void (self, &found->gtrid, rm, found->token);
        proof = NULL;
    }
    /* No session of this agent is left that could still commit it, and it is listed: what was begun before
     * did not come about.  An application's session may yet obey what it was asked for then. */
    bool may_commit = proof && proof->kind == JOURNAL_COMMITTING && proof->evidence[0];
    branch = agent_branch_add (self, &found->gtrid, rm, found->token);
    const char *evidence = s_evidence (self, rm, found, proof);
    branch->origin = self->rms[rm].is_new ? ORIGIN_FOUND_OLDER : ORIGIN_FOUND;
    branch->home = self->rms[rm].is_new ? 0 : branch->home;
    branch->prepared_copy = self->rms[rm].copy;
    /* A service may have gone back unnoticed to a state in which a confirmed try is open. */
    branch->doubt = self->rms[rm].is_new || self->config.rms[rm].service ? DOUBT_RECORDED : DOUBT_PLAIN;
    branch->fate = may_commit ? FATE_COMMIT_SENT : FATE_OPEN;
    branch->vote = VOTE_YES;
    branch->connection = CONNECTION_STRAY; /* a session of an earlier life may still hold it */
    branch->began_ms = self->now_ms > found->age_ms ? self->now_ms - found->age_ms : 0;
    branch->inquire_ms = self->now_ms;
    memcpy (branch->evidence, evidence, sizeof branch->evidence);
    agent_branch_move (self, branch, BRANCH_PREPARED);
    branch->since_ms = branch->began_ms;
    if (agent_was_committed (self, &found->gtrid, rm,
                             found->token)) { /* at another copy, or before this one went back */
        agent_outcome (self, branch, true);
        return;
    }
    if (agent_protocol_of (self, branch)->journals_votes)
        branch->doubt = DOUBT_UNJUDGED;
    agent_judge (self, branch);
}

/* No session of an earlier life is left that could commit what is listed: it was not committed, even if
 * somebody ends it before the next scan, or before the next life. */
static void s_disprove (agent_t *self, const work_done_t *done)
{
    for (uint32_t i = 0; done->op == WORK_RECOVER && i < done->n_found; i++) {
        const found_t *found = &done->found[i];
        proof_t *proof = agent_proof (self, &found->gtrid, done->rm, found->token);
        if (!proof || proof->kind != JOURNAL_COMMITTING || proof->evidence[0])
            continue;
        proof->copy = COPY_NONE;
        agent_proof_again (self, &found->gtrid, done->rm, found->token);
    }
}

/* What was prepared when the scan began, and is not listed, was ended by hand, or an earlier state of the
 * data was put back: if its commit is sent now, and the answer is lost, absence does not prove that it was
 * carried out.  (An application commits its own branch before this agent hears of it.) */
static void s_note_unlisted (agent_t *self, uint8_t rm, uint64_t scan)
{
    LIST_EACH (&self->open, link)
    {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->rm == rm && branch->origin == ORIGIN_BEGUN && !branch->enlisted &&
            branch->state == BRANCH_PREPARED && branch->fate == FATE_OPEN && branch->found_scan != scan &&
            branch->since_ms < self->rms[rm].scan_ms)
            branch->unlisted = true;
    }
}

/* The server refuses the account, or has no such database (SQLSTATE classes 28 and 3D; 42000 of MariaDB). */
static bool s_is_locked_out (const errinfo_t *error)
{
    return strncmp (error->sqlstate, "28", 2) == 0 || strncmp (error->sqlstate, "3D", 2) == 0 ||
           (error->code == TXC_ERMFAIL && strcmp (error->sqlstate, "42000") == 0);
}

/* Operators, and those who wait for it, are told why it is not served. */
static void s_note_trouble (const agent_t *self, agent_rm_state_t *state, const work_done_t *done)
{
    bool failed = done->status != WORK_OK;
    if (!state->trouble[0])
        state->trouble_ms = self->now_ms;
    copy_text (state->trouble, sizeof state->trouble,
               !failed               ? ""
               : done->error.text[0] ? done->error.text
                                     : txc_strerror (TXC_ERMFAIL));
    state->locked_out = failed && s_is_locked_out (&done->error);
}

void agent_scan_done (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_SCAN || done->op == WORK_RECOVER);
    agent_rm_state_t *state = &self->rms[done->rm];
    state->busy = false;
    bool was_up = state->up && state->ready;
    s_note_trouble (self, state, done);
    if (done->status != WORK_OK) {
        uint64_t wait = (uint64_t) RM_RETRY_MS << (state->failures < 8 ? state->failures : 8);
        state->failures++;
        state->up = false;
        state->due_ms = self->now_ms + (wait < RM_RETRY_MAX_MS ? wait : RM_RETRY_MAX_MS);
    } else {
        agent_copy_scanned (self, done);
        state->failures = 0;
        state->powerless = done->powerless;
        s_disprove (self, done);
        if (agent_copy_verify (self, done->rm))
            return; /* what is listed counts when it is known whether this copy went back */
        state->up = true;
        for (uint32_t i = 0; i < done->n_found; i++)
            s_found (self, done->rm, done->scan, &done->found[i]);
        s_note_unlisted (self, done->rm, done->scan);
        agent_registrations_scanned (self, done->rm, done->scan);
        /* Before the cluster is known nothing that was listed could be told from foreign branches. */
        state->ready = state->ready || self->cluster != 0;
        state->due_ms = agent_copy_due (self, done->rm);
        agent_copy_settle (self, done->rm);
        if (!state->busy)
            state->looked_ms = state->scan_ms;
    }
    if (was_up != (state->up && state->ready))
        agent_hello (self);
}
