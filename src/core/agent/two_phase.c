/*
 * Two-phase commit with presumed abort, as far as an agent does it in its own
 * way: its votes, and cooperative termination.  A branch in doubt that hears
 * nothing of a coordinator asks the other participants, which its prepare named.
 *
 * (Bernstein, Hadzilacos, Goodman, "Concurrency Control and Recovery in Database
 * Systems", 7.4.)  Only what binds is an answer: an outcome that the coordinator
 * has told, or that the branch never voted and never will.  Whoever does not
 * know says nothing; "I do not know it" may be somebody who voted read-only, or
 * who committed and forgot.  What an operator did is no answer either.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

/* --- votes ------------------------------------------------------------------------------ */

/* What was committed at a copy of the data that another one has replaced may be lost with it. */
static bool s_is_same_copy (const agent_t *self, const proof_t *proof)
{
    return proof && (proof->copy == self->rms[proof->rm].copy || self->config.rms[proof->rm].last_resource);
}

bool agent_answers_by_hand (agent_t *self, const msg_t *prepare, uint8_t rm)
{
    ASSERT (prepare->type == MSG_PREPARE);
    const proof_t *proof = agent_proof (self, &prepare->gtrid, rm, prepare->token);
    if (!s_is_same_copy (self, proof) || proof->kind != JOURNAL_HEURISTIC || proof->heur != HEUR_COMMITTED)
        return false;
    agent_say (self, prepare, VOTE_YES, NULL);
    return true;
}

static bool s_answers (agent_t *self, const msg_t *prepare, uint8_t rm, branch_t *branch)
{
    if (branch)
        return false; /* asked as a last resource, it prepares: as good as its commit */
    if (prepare->prepare.last_resource) {
        /* whatever an earlier configuration let it do */
        agent_drop (self, prepare, "a last resource is asked for, and this is none");
        return true;
    }
    return agent_answers_by_hand (self, prepare, rm);
}

bool agent_take_participants (agent_t *self, branch_t *branch, const msg_t *prepare)
{
    ASSERT (prepare->type == MSG_PREPARE);
    (void) self;
    size_t size = prepare->prepare.n_branches * sizeof *prepare->prepare.branches;
    if (size == 0)
        return true;
    branch->participants = memcpy (mem_realloc (branch->participants, size), prepare->prepare.branches, size);
    branch->n_participants = prepare->prepare.n_branches;
    branch->ballot = prepare->epoch;
    return true;
}

msg_t *agent_two_phase_vote (agent_t *self, const branch_t *branch)
{
    switch (branch->state) {
    case BRANCH_PREPARED:
    case BRANCH_READ_ONLY:
        return agent_say_of (self, branch, (vote_t) branch->vote);
    case BRANCH_ROLLING_BACK:
    case BRANCH_ROLLED_BACK:
        return agent_say_of (self, branch,
                             branch->vote == VOTE_READ_ONLY ? VOTE_READ_ONLY
                             : branch->fate == FATE_NEVER   ? VOTE_NO
                                                            : VOTE_NO_NOT_FINAL);
    case BRANCH_COMMITTED:
        return branch->vote == VOTE_READ_ONLY ? agent_say_of (self, branch, VOTE_READ_ONLY) : NULL;
    case BRANCH_HEURISTIC: /* an operator was faster than its leader, who may yet say the same */
        if (branch->heur != HEUR_COMMITTED)
            return agent_say_of (self, branch, VOTE_NO_NOT_FINAL);
        if (branch->fate != FATE_NEVER &&
            s_is_same_copy (self, agent_proof (self, &branch->gtrid, branch->rm, branch->token)))
            return agent_say_of (self, branch, VOTE_YES);
        return NULL;
    default: /* it has no vote yet, or its outcome is known to whoever asks: a stale question */
        return NULL;
    }
}

static void s_vote (agent_t *self, branch_t *branch)
{
    agent_two_phase_vote (self, branch);
}

/* --- the one that is asked ------------------------------------------------------------- */

/* It runs here, has cast no vote, and now never will: PREPARE was not sent, and nobody else sends it.  (An
 * enlisted branch is prepared by its owner; a last resource is left to its coordinator.) */
static bool s_refuses (agent_t *self, branch_t *branch)
{
    if (branch->enlisted || branch->vote != VOTE_NONE || branch->origin != ORIGIN_BEGUN ||
        agent_protocol_of (self, branch)->commits)
        return false;
    if (branch->state == BRANCH_ACTIVE)
        agent_roll_back (self, branch);
    return branch->fate == FATE_NEVER &&
           (branch->state == BRANCH_ROLLING_BACK || branch->state == BRANCH_ROLLED_BACK);
}

static void s_asked (agent_t *self, const msg_t *message)
{
    int rm = agent_rm_index (self, message->rm);
    if (rm < 0 || self->latched || !self->rms[rm].ready)
        return;
    branch_t *branch = agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    bool knows = branch && branch->told && branch->vote == VOTE_YES && !branch->by_operator &&
                 branch->state != BRANCH_HEURISTIC;
    uint8_t answer = knows ? branch->told : VOTE_NONE;
    if (!answer && branch && s_refuses (self, branch))
        answer = VOTE_NO;
    if (!answer)
        return;
    msg_t *reply = update_message (self->update, MSG_MEMBER_STATE, message->route);
    reply->gtrid = message->gtrid;
    reply->token = message->token;
    reply->member.final = true;
    reply->member.vote = answer;
    memcpy (reply->rm, message->rm, sizeof reply->rm);
}

/* --- the one that asks -------------------------------------------------------------------- */

/* It has heard nothing of a coordinator for a while. */
static bool s_is_alone (const agent_t *self, const branch_t *branch)
{
    uint64_t heard_ms = self->welcomed_ms > branch->began_ms ? self->welcomed_ms : branch->began_ms;
    return self->now_ms >= heard_ms + self->config.terminate_ms;
}

/* Participants other than itself whose agents are known. */
static uint32_t s_count_peers (const agent_t *self, const branch_t *branch)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < branch->n_participants; i++) {
        const branch_ref_t *peer = &branch->participants[i];
        n += peer->endpoint[0] &&
             (peer->token != branch->token || strcmp (peer->rm, self->config.rms[branch->rm].name) != 0);
    }
    return n;
}

const char *agent_in_doubt_waits (const agent_t *self, const branch_t *branch)
{
    if (self->latched)
        return "an operator: its agent refuses the coordinator's log";
    if (branch->quarantined)
        return "an operator";
    if (branch->state != BRANCH_PREPARED || !s_is_alone (self, branch))
        return "the coordinator";
    if (agent_protocol_of (self, branch)->ask_others && branch->doubt == DOUBT_PLAIN &&
        s_count_peers (self, branch) > 0)
        return "the coordinator, which is silent, or a participant that knows the outcome";
    return "the coordinator, which is silent; it knows nobody else to ask";
}

void agent_ask_peers (agent_t *self, branch_t *branch)
{
    if (branch->state != BRANCH_PREPARED || self->latched || branch->doubt != DOUBT_PLAIN || branch->busy ||
        !s_is_alone (self, branch))
        return;
    for (uint32_t i = 0; i < branch->n_participants; i++) {
        const branch_ref_t *peer = &branch->participants[i];
        bool itself =
            peer->token == branch->token && strcmp (peer->rm, self->config.rms[branch->rm].name) == 0;
        uint64_t route = itself ? 0 : agent_peer_route (self, peer->endpoint);
        if (!route)
            continue;
        msg_t *message = update_message (self->update, MSG_TERMINATE, route);
        message->gtrid = branch->gtrid;
        message->token = peer->token;
        memcpy (message->rm, peer->rm, sizeof message->rm);
        self->terminations++;
    }
}

uint64_t agent_told_by_peers (const agent_t *self)
{
    return self->told_by_peers;
}

static bool s_is_participant (const branch_t *branch, const msg_t *message)
{
    for (uint32_t i = 0; i < branch->n_participants; i++)
        if (branch->participants[i].token == message->token &&
            strcmp (branch->participants[i].rm, message->rm) == 0)
            return true;
    return false;
}

static void s_answered (agent_t *self, const msg_t *message)
{
    bool answers =
        message->member.final && (message->member.vote == VOTE_YES || message->member.vote == VOTE_NO);
    for (uint32_t rm = 0; rm < self->config.n_rms && answers && !self->latched; rm++) {
        branch_t *branch = agent_branch_begun (self, &message->gtrid, (uint8_t) rm);
        if (!branch || branch->state != BRANCH_PREPARED || branch->doubt != DOUBT_PLAIN ||
            !s_is_participant (branch, message))
            continue;
        self->told_by_peers++;
        agent_outcome (self, branch, message->member.vote == VOTE_YES);
    }
}

static int s_from_other (agent_t *self, const msg_t *message)
{
    if (message->epoch.round) /* a leader has other words for it */
        return TXC_EPROTO;
    if (message->type == MSG_TERMINATE)
        s_asked (self, message);
    else if (message->type == MSG_MEMBER_STATE)
        s_answered (self, message);
    else
        return TXC_EPROTO;
    return TXC_OK;
}

const agent_protocol_t agent_two_phase = {
    .early_votes = true,
    .token = agent_random_token,
    .answers = s_answers,
    .take_participants = agent_take_participants,
    .vote = s_vote,
    .ask_others = agent_ask_peers,
    .from_other = s_from_other,
};
