/*
 * Phase 2: outcomes, and what comes of them at the RM.
 *
 * A branch that the RM no longer lists was committed only if there is evidence
 * for it.  A connection error is never an outcome: phase 2 is tried for ever.
 */
#include <string.h>

#include "base/check.h"
#include "core/agent/member.h"

enum { RETRY_MAX_MS = 2000 };

uint64_t agent_backoff (uint64_t first_ms, uint32_t times, uint64_t max_ms)
{
    uint64_t wait = first_ms << (times < 16 ? times : 16);
    return wait < max_ms ? wait : max_ms;
}

/* --- trying --------------------------------------------------------------------- */

void agent_phase2_later (agent_t *self, branch_t *branch)
{
    branch->retry_ms = self->now_ms + agent_backoff (self->config.retry_ms, branch->retries++, RETRY_MAX_MS);
    agent_branch_timer (self, branch);
}

/* Gives out the next work item of a branch that is being ended, or looked for. */
void agent_phase2_try (agent_t *self, branch_t *branch)
{
    branch->retry_ms = NEVER_MS;
    agent_branch_timer (self, branch);
    if (branch->busy)
        return;
    if (!branch->enlisted ||
        branch->connection != CONNECTION_HELD) /* else of the copy that its session is at */
        branch->copy = self->rms[branch->rm].copy;
    if (branch->connection == CONNECTION_STRAY) {
        work_t *work = agent_branch_work (self, branch, WORK_FENCE_AND_LOOK);
        work->refuse = branch->state == BRANCH_LOOKING && agent_protocol_of (self, branch)->commits;
        /* Its application may have ended it, and use the session for others by now: only a branch that is
         * listed is a reason to end that. */
        bool decided_commit =
            branch->state == BRANCH_PROVING || branch->state == BRANCH_COMMITTING ||
            (branch->state == BRANCH_ROLLING_BACK && branch->enlisted && branch->told == VOTE_YES);
        bool may_be_over = decided_commit
                               ? branch->vote_copy && branch->vote != VOTE_READ_ONLY
                               : branch->origin == ORIGIN_FOUND && !self->config.rms[branch->rm].detaches;
        if (may_be_over && (branch->looked != LOOKED_ONCE || self->config.rms[branch->rm].detaches)) {
            branch->looked = LOOKED_ASKED;
            work->evidence[0] = '\0';
        }
        return;
    }
    if (branch->state == BRANCH_PROVING || branch->state == BRANCH_ONE_PHASE_LOST) {
        work_t *work = agent_branch_work (self, branch, WORK_EVIDENCE);
        work->position = self->rms[branch->rm].position;
        work->one_phase = branch->state == BRANCH_ONE_PHASE_LOST;
        return;
    }
    bool commit = branch->state == BRANCH_COMMITTING;
    ASSERT (commit || branch->state == BRANCH_ROLLING_BACK);
    work_t *work = agent_branch_work (self, branch, commit ? WORK_COMMIT : WORK_ROLLBACK);
    /* One whose owner is gone may be prepared in spite of everything. */
    work->read_only = branch->vote != VOTE_YES && !branch->enlisted;
}

/* --- outcomes come ------------------------------------------------------------------ */

/* Acknowledges the outcome, commit or rollback. */
static msg_t *s_done (agent_t *self, const msg_t *question, bool commit, heur_t heur, const errinfo_t *error)
{
    msg_t *reply = update_message (self->update, MSG_PHASE2_DONE, 0);
    reply->gtrid = question->gtrid;
    reply->token = question->token;
    reply->epoch = self->epoch;
    reply->phase2_done.heur = (uint8_t) heur;
    reply->phase2_done.outcome = commit ? VOTE_YES : VOTE_NO;
    memcpy (reply->rm, question->rm, sizeof reply->rm);
    reply->error = agent_lend_error (self, error);
    return reply;
}

/* An idle agent acknowledges at once: until the leader knows of a commit, the journal may be its only proof.
 */
static bool s_is_more_to_come (const agent_t *self)
{
    const branch_t *youngest =
        list_is_empty (&self->open) ? NULL : CONTAINER (self->open.prev, const branch_t, link);
    return youngest && youngest->busy && !youngest->enlisted;
}

/* Tells the leader how a branch ended; a heuristic only where it is not what the leader said. */
void agent_acknowledge (agent_t *self, branch_t *branch, bool commit)
{
    msg_t question = {.gtrid = branch->gtrid, .token = branch->token};
    memcpy (question.rm, self->config.rms[branch->rm].name, sizeof question.rm);
    heur_t heur = HEUR_NONE;
    if (branch->state == BRANCH_HEURISTIC) {
        proof_t *proof = agent_proof (self, &branch->gtrid, branch->rm, branch->token);
        bool as_said = branch->heur == (commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK);
        if (commit && proof)
            agent_proof_told_commit (self, proof);
        heur = as_said ? HEUR_NONE : (heur_t) branch->heur;
    } else if (commit && branch->state == BRANCH_ROLLED_BACK && branch->vote != VOTE_READ_ONLY)
        heur = HEUR_ROLLED_BACK;
    else if (!commit && branch->state == BRANCH_COMMITTED && branch->vote != VOTE_READ_ONLY) {
        self->dropped++; /* the TM itself said commit: this answers a question from long ago */
        return;
    }
    msg_t *done = s_done (self, &question, commit, heur, heur ? branch->error : NULL);
    done->phase2_done.client_told = branch->client_told && !heur;
    done->may_wait = done->phase2_done.client_told && (branch->enlisted || s_is_more_to_come (self));
}

/* The journal must say "committing" before the RM hears of it: it is the only proof that an RM without memory
 * of ended branches leaves. */
void agent_commit (agent_t *self, branch_t *branch)
{
    INVARIANT (branch->state == BRANCH_PREPARED || branch->state == BRANCH_READ_ONLY);
    INVARIANT (branch->told == VOTE_YES || branch->by_operator);
    bool recorded = branch->vote_copy && branch->vote_copy == self->rms[branch->rm].copy;
    if (self->config.rms[branch->rm].journal_committing && branch->vote == VOTE_YES && !recorded)
        agent_proof_committing (self, branch);
    agent_branch_move (self, branch, BRANCH_COMMITTING);
    agent_phase2_try (self, branch);
}

/* Phase 2 for a branch that is not known here and that recovery did not find. */
static void s_phase2_unknown (agent_t *self, const msg_t *message, uint8_t rm, bool commit)
{
    proof_t *proof = agent_proof (self, &message->gtrid, rm, message->token);
    if (proof && proof->kind == JOURNAL_HEURISTIC) {
        bool as_said = proof->heur == (commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK);
        if (commit)
            agent_proof_told_commit (self, proof);
        s_done (self, message, commit, as_said ? HEUR_NONE : (heur_t) proof->heur, NULL);
        return;
    }
    if (!commit || message->phase2.read_only) { /* nothing is there to be ended */
        s_done (self, message, commit, HEUR_NONE, NULL);
        return;
    }
    const agent_protocol_t *protocol = agent_protocol (self, &message->gtrid, rm);
    if (protocol->is_over && protocol->is_over (self, message, rm)) {
        s_done (self, message, commit, HEUR_NONE, NULL);
        return;
    }
    agent_member_t *member = agent_member (self, &message->gtrid, rm, message->token);
    if (member) /* whom the others may ask when the group has forgotten it */
        agent_member_recorded (self, member, true);
    /* Its client was told before the leader, and the agent has forgotten the branch since. */
    if (agent_has_committed (self, &message->gtrid, rm, message->token)) {
        s_done (self, message, commit, HEUR_NONE, NULL);
        return;
    }
    branch_t *branch = agent_branch_add (self, &message->gtrid, rm, message->token);
    branch->origin = ORIGIN_ASKED;
    branch->fate = proof && proof->kind == JOURNAL_COMMITTING ? FATE_COMMIT_SENT : FATE_OPEN;
    branch->vote_copy = message->phase2.copy;
    memcpy (branch->evidence, message->phase2.evidence, sizeof branch->evidence);
    if (member &&
        member->evidence[0]) /* its vote's: the log learned it from members, who know their own only */
        memcpy (branch->evidence, member->evidence, sizeof branch->evidence);
    agent_commit_recall (self, branch);
    if (branch->vote_copy && self->config.rms[rm].journal_committing) {
        /* Its application may have prepared it since the last scan, and still hold it. */
        branch->connection = CONNECTION_STRAY;
        branch->vote = VOTE_YES;
        if (proof && proof->evidence[0])
            memcpy (branch->evidence, proof->evidence, sizeof branch->evidence);
        agent_branch_move (self, branch, BRANCH_PREPARED);
        agent_branch_move (self, branch, BRANCH_COMMITTING);
    } else
        agent_branch_move (self, branch, BRANCH_PROVING);
    if (agent_is_lost (self,
                       branch)) /* the RM may have given its transaction's number to another one since */
        agent_heuristic (self, branch, HEUR_ROLLED_BACK,
                         "it was committed, and a failover or a restored backup has lost it since");
    else
        agent_phase2_try (self, branch);
}

void agent_outcome (agent_t *self, branch_t *branch, bool commit)
{
    bool is_news = !commit && !branch_is_decided (branch);
    branch->told = commit ? VOTE_YES : VOTE_NO;
    branch->quarantined = false;
    if (branch->doubt == DOUBT_UNVOTED)
        branch->doubt = DOUBT_RECORDED;
    if (is_news)
        agent_owner_outcome (self, branch);
    switch (branch->state) {
    case BRANCH_PREPARED:
        if (commit)
            agent_commit (self, branch);
        else
            agent_roll_back (self, branch);
        break;
    case BRANCH_READ_ONLY:
        if (commit && branch->connection == CONNECTION_HELD)
            agent_commit (self, branch);
        else
            agent_roll_back (self, branch);
        break;
    case BRANCH_ACTIVE:
        if (!commit)
            agent_roll_back (self, branch);
        else if (agent_owner_voted (self, branch))
            agent_commit (self, branch);
        else
            self->dropped++; /* nobody commits what never voted */
        break;
    case BRANCH_PREPARING:
    case BRANCH_LOOKING:
        if (!commit)
            agent_branch_undo (branch);
        break;
    case BRANCH_UNPROVED:
        if (!commit && branch->by_operator) /* who had it committed: nobody will know more of that */
            agent_hazard (self, branch);
        break;
    default:
        if (branch_is_ended (branch))
            agent_acknowledge (self, branch, commit);
    }
}

void agent_phase2 (agent_t *self, const msg_t *message, bool commit)
{
    ASSERT (message->type == (commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK));
    int rm = agent_rm_index (self, message->rm);
    if (rm < 0 || !self->rms[rm].ready)
        return;
    branch_t *branch = agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    agent_member_t *member = agent_member (self, &message->gtrid, (uint8_t) rm, message->token);
    if (branch && message->phase2.tell_client && !branch->enlisted && !branch_is_ended (branch))
        branch->client_route = branch->owner_route;
    /* The branch was taken for rolled back, because it was absent and its owner was silent.  The Commit
     * record shows that it committed. */
    if (branch && commit && branch->enlisted && branch->state == BRANCH_ROLLED_BACK &&
        branch->told != VOTE_NO && message->phase2.copy) {
        agent_branch_remove (self, branch);
        branch = NULL;
    }
    if (!branch && member && member->read_only) {
        agent_member_decided (self, member, commit);
        s_done (self, message, commit, HEUR_NONE, NULL); /* it wrote nothing, and its session is gone */
        return;
    }
    if (branch && branch->doubt != DOUBT_PLAIN && !commit && !message->phase2.record_only &&
        !branch_is_ended (branch))
        agent_drop (
            self, message,
            "it may rest on presumption, and answer a question from before: the leader is asked again");
    else if (member && branch)
        agent_member_recorded (self, member, commit);
    else if (branch) {
        if (commit)
            branch->vote_copy = message->phase2.copy;
        /* An owner's vote names its session, which a scan of MariaDB does not. */
        bool lacks =
            branch->enlisted ? branch->state == BRANCH_ACTIVE : branch->vote_copy && !branch->evidence[0];
        if (lacks && message->phase2.evidence[0])
            memcpy (branch->evidence, message->phase2.evidence, sizeof branch->evidence);
        agent_outcome (self, branch, commit);
    } else
        s_phase2_unknown (self, message, (uint8_t) rm, commit);
}

/* --- what the RM answered ------------------------------------------------------------- */

void agent_heuristic (agent_t *self, branch_t *branch, heur_t heur, const char *why)
{
    ASSERT (heur != HEUR_NONE && !branch_is_ended (branch));
    errinfo_t error;
    error_set (&error, TXC_HAZARD, "%s", why);
    agent_branch_blame (branch, &error);
    branch->heur = (uint8_t) heur;
    self->heuristics++;
    bool commit = branch->state != BRANCH_ROLLING_BACK;
    bool tell = !branch->by_operator;
    agent_proof_heuristic (self, branch, heur, tell && commit);
    agent_branch_end (self, branch, BRANCH_HEURISTIC);
    if (tell)
        agent_acknowledge (self, branch, commit);
}

static void s_committed (agent_t *self, branch_t *branch)
{
    if (branch->by_operator) {
        agent_heuristic (self, branch, HEUR_COMMITTED, "committed by an operator");
        return;
    }
    if (branch->vote != VOTE_READ_ONLY)
        agent_commit_note (self, branch);
    agent_branch_end (self, branch, BRANCH_COMMITTED);
    agent_acknowledge (self, branch, true);
}

/* The RM does not list a branch that is being committed. */
static void s_absent (agent_t *self, branch_t *branch)
{
    if (branch->vote == VOTE_READ_ONLY) { /* it never did, and there is nothing to prove */
        s_committed (self, branch);
        return;
    }
    agent_branch_move (self, branch, BRANCH_PROVING);
    agent_phase2_try (self, branch);
}

void agent_commit_done (agent_t *self, branch_t *branch, const work_done_t *done)
{
    ASSERT (branch->state == BRANCH_COMMITTING);
    switch (done->status) {
    case WORK_OK:
        s_committed (self, branch);
        break;
    case WORK_ABSENT:
        if (agent_owner_does (branch, WORK_COMMIT)) /* it was not there when its owner first committed it */
            branch->unlisted = true;
        s_absent (self, branch);
        break;
    case WORK_HEURISTIC:
        agent_heuristic (self, branch, (heur_t) done->heur,
                         "the resource manager ended the branch by itself");
        break;
    case WORK_LOST:
        if (branch->vote == VOTE_READ_ONLY &&
            !branch->enlisted) { /* its session is gone, and it wrote nothing */
            s_committed (self, branch);
            break;
        }
        /* The answer was lost, or the server was not reached.  Only a session of ours that is seen gone makes
         * "not listed" mean something. */
        branch->fate = FATE_COMMIT_SENT;
        branch->connection = CONNECTION_STRAY;
        agent_phase2_later (self, branch);
        break;
    case WORK_ERROR:             /* an owner gave up what was refused: only its session can be in the way */
        branch->unlisted = true; /* if it is absent later, that is not why */
        if (done->connection_lost)
            branch->connection = CONNECTION_STRAY;
        agent_phase2_later (self, branch);
        break;
    default:
        agent_phase2_later (self, branch);
    }
}

void agent_rollback_done (agent_t *self, branch_t *branch, const work_done_t *done)
{
    ASSERT (branch->state == BRANCH_ROLLING_BACK);
    /* An owner that is silent may still have its session, with locks even if it has only read. */
    bool went_with_session = branch->vote != VOTE_YES && !branch->enlisted;
    switch (done->status) {
    case WORK_LOST:
        if (!went_with_session) {
            branch->connection = CONNECTION_STRAY;
            agent_phase2_later (self, branch);
            return;
        }
        branch->connection = CONNECTION_NONE;
        break;
    case WORK_RETRY:
    case WORK_ERROR:
        if (done->connection_lost)
            branch->connection = CONNECTION_STRAY;
        agent_phase2_later (self, branch);
        return;
    case WORK_HEURISTIC:
        agent_heuristic (self, branch, (heur_t) done->heur,
                         "the resource manager ended the branch by itself");
        return;
    default:
        if (done->status != WORK_OK && done->status != WORK_ABSENT && done->status != WORK_ROLLED_BACK) {
            agent_phase2_later (self, branch);
            return;
        }
    }
    if (branch->by_operator && branch->enlisted && done->status == WORK_ABSENT) {
        agent_heuristic (
            self, branch, HEUR_HAZARD,
            "an operator asked for its rollback, but its application may have committed it before");
        return;
    }
    if (branch->by_operator) {
        agent_heuristic (self, branch, HEUR_ROLLED_BACK, "rolled back by an operator");
        return;
    }
    /* Nothing that ended by itself is acknowledged unasked: it may be a commit that is waited for. */
    bool tell = branch->vote == VOTE_YES || branch->vote == VOTE_READ_ONLY ||
                ((branch->fate == FATE_NEVER || branch->enlisted) && branch->told == VOTE_NO);
    agent_branch_end (self, branch, BRANCH_ROLLED_BACK);
    if (tell)
        agent_acknowledge (self, branch, false);
}

void agent_fenced (agent_t *self, branch_t *branch, const work_done_t *done)
{
    if (done->status != WORK_OK && done->status != WORK_ABSENT) {
        agent_phase2_later (self, branch);
        return;
    }
    bool listed = done->status == WORK_OK, only_looked = branch->looked == LOOKED_ASKED;
    if (only_looked)
        branch->looked = LOOKED_ONCE;
    if (listed && only_looked && !self->config.rms[branch->rm].detaches)
        branch->connection = CONNECTION_STRAY; /* its session may hold it, and is ended now */
    proof_t *proof = listed ? agent_proof (self, &branch->gtrid, branch->rm, branch->token) : NULL;
    if (proof && branch->enlisted && !branch->evidence[0] && proof->evidence[0]) {
        /* Its owner is done with it, but has only given it up. */
        memcpy (branch->evidence, proof->evidence, sizeof branch->evidence);
        branch->connection = CONNECTION_STRAY;
    }
    bool is_free = listed && branch->connection != CONNECTION_STRAY; /* only this agent can commit it now */
    if (is_free && branch->state == BRANCH_COMMITTING && proof && proof->kind == JOURNAL_COMMITTING &&
        proof->copy == COPY_NONE) {
        proof->copy = self->rms[branch->rm].copy;
        agent_proof_again (self, &branch->gtrid, branch->rm, branch->token);
    }
    branch->unlisted = branch->unlisted && !listed;
    if (listed)
        branch->prepared_copy = self->rms[branch->rm].copy;
    /* The session that may have committed it is gone, and it is listed: what was tried did not come about. */
    if (is_free && !only_looked && branch->fate == FATE_COMMIT_SENT &&
        (branch->evidence[0] || !branch->enlisted))
        branch->fate = FATE_OPEN;
    bool in_doubt = listed && branch->enlisted && branch->vote == VOTE_NONE && !branch_is_decided (branch);
    if (in_doubt) {
        if (done->evidence[0])
            memcpy (branch->evidence, done->evidence, sizeof branch->evidence);
        agent_owner_in_doubt (self, branch);
    } else if (listed || branch->state == BRANCH_PROVING || branch->state == BRANCH_ONE_PHASE_LOST)
        agent_phase2_try (self, branch);
    else if (branch->state == BRANCH_COMMITTING)
        s_absent (self, branch);
    else {
        work_done_t absent = {.status = WORK_ABSENT};
        agent_rollback_done (self, branch, &absent);
    }
}

/* Where the RM keeps no memory of it: a branch that is absent was committed if its commit had begun at this
 * copy of the data, as the journal says, and no earlier state was put back since.  The library of an enlisted
 * branch commits it as soon as it is told the decision: there the Commit that carries its vote says so. */
static bool s_is_committed_by_absence (const agent_t *self, const branch_t *branch, const work_done_t *done)
{
    const proof_t *proof = agent_proof (self, &branch->gtrid, branch->rm, branch->token);
    uint64_t here = self->rms[branch->rm].copy;
    bool recorded = branch->vote_copy && branch->vote_copy == here;
    bool journaled = branch->fate == FATE_COMMIT_SENT && proof && proof->copy == here;
    bool unlisted = branch->unlisted || (proof && proof->copy == COPY_NONE);
    return self->config.rms[branch->rm].journal_committing && !unlisted && (recorded || journaled) &&
           !done->went_back;
}

/* Its data has nothing of it: lost with an earlier copy, or ended by somebody else. */
static void s_disproved (agent_t *self, branch_t *branch, const work_done_t *done)
{
    bool why = done->error.code == TXC_HAZARD;
    agent_lost_branch (self, branch, false);
    agent_heuristic (self, branch, HEUR_ROLLED_BACK,
                     why ? done->error.text
                         : "decided commit, but the resource manager says that it rolled the branch back");
}

/* Nobody has tried to commit the branch, and the server may have started twice since it began.  If an earlier
 * state was restored at the first start, it has given the branch's id to another transaction, and cannot tell
 * any more.  After a restore that the agent has noticed, no scan need have seen the second start yet. */
static bool s_is_others_commit (const agent_t *self, const branch_t *branch)
{
    const agent_rm_state_t *rm = &self->rms[branch->rm];
    return branch->origin == ORIGIN_BEGUN && !branch->enlisted && branch->fate == FATE_OPEN &&
           (rm->connections - branch->connections >= 2 || rm->returns != branch->returns);
}

void agent_evidence_done (agent_t *self, branch_t *branch, const work_done_t *done)
{
    ASSERT (branch->state == BRANCH_PROVING);
    switch (done->status == WORK_OK && s_is_others_commit (self, branch) ? WORK_UNKNOWN : done->status) {
    case WORK_OK:
        s_committed (self, branch);
        break;
    case WORK_ROLLED_BACK:
        s_disproved (self, branch, done);
        break;
    case WORK_UNKNOWN:
        if (s_is_committed_by_absence (self, branch, done))
            s_committed (self, branch);
        else { /* or the question was an old one, about a branch that ended, was acknowledged and forgotten */
            agent_branch_move (self, branch, BRANCH_UNPROVED);
            agent_inquire (self, branch);
        }
        break;
    case WORK_RETRY: /* it is listed: another copy of the data has it prepared again */
        branch->vote = VOTE_YES;
        agent_branch_move (self, branch, BRANCH_COMMITTING);
        agent_phase2_later (self, branch);
        break;
    default:
        agent_phase2_later (self, branch);
    }
}
