/*
 * A branch as a member of a three-phase commit: its state, and its answers.
 *
 * E3PC: see common/quorum.h.  Nothing is said before the journal has it.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/member.h"

enum { REPORT_MS = 2000, REPORT_MAX_MS = 30000, ASKED_MAX = 5 };

agent_member_t *agent_member (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    hash_node_t *node = hash_first (&self->members, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (member->rm == rm && member->token == token && gtrid_equal (&member->gtrid, gtrid))
            return member;
    }
    return NULL;
}

static uint32_t s_place (const char *rm, uint64_t token, const branch_ref_t *peers, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (peers[i].token == token && strcmp (peers[i].rm, rm) == 0)
            return i + 1;
    return 0;
}

static agent_member_t *s_new (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token,
                              const branch_ref_t *peers, uint32_t n)
{
    agent_member_t *member = mem_calloc (1, sizeof *member + n * sizeof member->peers[0]);
    member->gtrid = *gtrid;
    member->rm = rm;
    member->token = token;
    member->place = s_place (self->config.rms[rm].name, token, peers, n);
    member->n_peers = n;
    for (uint32_t i = 0; i < n; i++) { /* what members need of each other, no more */
        member->peers[i].token = peers[i].token;
        memcpy (member->peers[i].rm, peers[i].rm, sizeof member->peers[i].rm);
        memcpy (member->peers[i].endpoint, peers[i].endpoint, sizeof member->peers[i].endpoint);
    }
    list_init (&member->link);
    hash_add (&self->members, &member->node, gtrid_hash (gtrid));
    return member;
}

void agent_member_free (agent_t *self, agent_member_t *member)
{
    heap_set (&self->member_timers, &member->timer, NEVER_MS);
    hash_remove (&self->members, &member->node);
    list_remove (&member->link);
    self->n_refusals -= member->refused;
    free (member);
}

agent_member_t *agent_member_add (agent_t *self, const msg_t *prepare, uint8_t rm)
{
    ASSERT (prepare->type == MSG_PREPARE);
    agent_member_t *member = agent_member (self, &prepare->gtrid, rm, prepare->token);
    if (member)
        return member;
    member = agent_member_named (self, prepare, prepare->prepare.branches, prepare->prepare.n_branches, rm);
    if (member)
        member->epoch = prepare->epoch;
    return member;
}

agent_member_t *agent_member_named (agent_t *self, const msg_t *message, const branch_ref_t *members,
                                    uint32_t n, uint8_t rm)
{
    if (!s_place (message->rm, message->token, members, n))
        return NULL;
    return s_new (self, &message->gtrid, rm, message->token, members, n);
}

/* --- the journal ----------------------------------------------------------------------- */

static void s_fill (const agent_t *self, const agent_member_t *member, jrec_t *record)
{
    memset (record, 0, sizeof *record);
    record->kind = JOURNAL_MEMBER;
    record->gtrid = member->gtrid;
    record->token = member->token;
    record->epoch = member->epoch;
    record->slot = self->said;
    record->number = member->elected;
    record->attempt = member->attempt;
    record->vote = member->final ? member->final : member->kind;
    record->flags = (member->final ? MEMBER_FINAL : 0u) | (member->read_only ? MEMBER_READ_ONLY : 0u) |
                    (member->abstains ? MEMBER_ABSTAINS : 0u) | (member->refused ? MEMBER_REFUSED : 0u);
    memcpy (record->rm, self->config.rms[member->rm].name, sizeof record->rm);
    memcpy (record->text, member->evidence, sizeof record->text);
    record->n_branches = member->n_peers;
    memcpy (record->branches, member->peers, member->n_peers * sizeof member->peers[0]);
}

/* As it will be once the entry that is on its way is durable. */
static void s_fill_next (const agent_t *self, const agent_member_t *member, jrec_t *record)
{
    s_fill (self, member, record);
    record->number = member->next_elected;
    record->attempt = member->next_attempt;
    if (member->final)
        return; /* it came meanwhile, and stands above everything */
    record->vote = member->refused ? VOTE_NO : member->next_kind;
    record->flags |= member->refused ? MEMBER_FINAL : 0u;
}

void agent_member_write (agent_t *self, agent_member_t *member, member_writing_t what, uint64_t elected,
                         uint64_t attempt, uint8_t kind)
{
    INVARIANT (member->writing == MEMBER_IDLE && !member->final && !member->abstains);
    INVARIANT (elected >= member->elected);
    member->writing = (uint8_t) what;
    member->next_elected = elected;
    member->next_attempt = attempt;
    member->next_kind = kind;
    if (what == MEMBER_REFUSING) {
        member->refused = true;
        self->n_refusals++;
    }
    member->said = ++self->said;
    jrec_t record;
    s_fill_next (self, member, &record);
    member->slot = agent_journal (self, &record, true);
    list_append (&self->writing, &member->link);
}

void agent_member_journaled (agent_t *self, agent_member_t *member)
{
    INVARIANT (member->writing != MEMBER_IDLE && member->said > self->kept);
    list_remove (&member->link);
    self->kept = member->said;
    member_writing_t what = (member_writing_t) member->writing;
    bool own = member->own;
    member->writing = MEMBER_IDLE;
    member->own = false;
    member->elected = member->next_elected;
    member->attempt = member->next_attempt;
    member->kind = member->next_kind;
    if (member->final || member->abstains) /* it came meanwhile */
        return;
    if (member->quorum.phase != QUORUM_NONE && member->elected > member->quorum.number && !own) {
        member->quorum.phase = QUORUM_NONE; /* another one was elected here: it goes first */
        agent_terminate_later (self, member);
    }
    branch_t *branch = agent_branch_find (self, &member->gtrid, member->rm, member->token);
    switch (what) {
    case MEMBER_VOTING:
        member->voted = true;
        if (branch && branch->asked)
            agent_vote (self, branch);
        break;
    case MEMBER_GRANTING:
        if (own)
            agent_terminate_granted (self, member);
        else {
            msg_t *reply = agent_member_message (self, member, MSG_MEMBER_STATE, member->route);
            reply->member.number = reply->member.elected = member->elected;
            reply->member.attempt = member->attempt;
            reply->member.vote = member->kind;
        }
        break;
    case MEMBER_ATTEMPTING:
        if (own)
            agent_terminate_attempted (self, member);
        else {
            msg_t *reply = agent_member_message (self, member, MSG_PRE_DECIDED, member->route);
            reply->member.number = reply->member.elected = member->elected;
            reply->member.vote = member->kind;
        }
        break;
    case MEMBER_REFUSING:
        member->voted = true;
        agent_member_refused (self, member);
        break;
    case MEMBER_IDLE:
        NEVER();
    }
}

int agent_member_replay (agent_t *self, const jrec_t *record)
{
    int rm = agent_rm_index (self, record->rm);
    if (rm < 0)
        return TXC_OK;
    agent_member_t *member = agent_member (self, &record->gtrid, (uint8_t) rm, record->token);
    if (!member)
        member =
            s_new (self, &record->gtrid, (uint8_t) rm, record->token, record->branches, record->n_branches);
    self->said = self->kept = record->slot > self->said ? record->slot : self->said;
    member->voted = true;
    heap_set (&self->member_timers, &member->timer, REPORT_MS);
    member->epoch = record->epoch;
    member->elected = member->highest = record->number;
    member->attempt = record->attempt;
    memcpy (member->evidence, record->text, sizeof member->evidence);
    member->read_only = record->flags & MEMBER_READ_ONLY;
    member->abstains = record->flags & MEMBER_ABSTAINS;
    if (record->flags & MEMBER_REFUSED && !member->refused) {
        member->refused = true;
        self->n_refusals++;
    }
    if (record->flags & MEMBER_FINAL) {
        member->final = record->vote;
        member->kind = record->attempt ? record->vote : VOTE_NONE;
    } else
        member->kind = record->vote;
    return TXC_OK;
}

void agent_members_checkpoint (agent_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->members, &cursor); node;
         node = hash_step (&self->members, &cursor)) {
        const agent_member_t *member = CONTAINER (node, agent_member_t, node);
        jrec_t record;
        s_fill (self, member, &record);
        if (member->writing) /* its entry is cut away, and counts as soon as this one is durable */
            s_fill_next (self, member, &record);
        if (member->voted || member->writing)
            agent_journal (self, &record, false);
    }
}

void agent_member_forget (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token, bool write)
{
    agent_member_t *member = agent_member (self, gtrid, rm, token);
    if (!member)
        return;
    if (write && (member->voted || member->writing)) {
        jrec_t record;
        s_fill (self, member, &record);
        record.kind = JOURNAL_FORGET;
        record.slot = 0;
        record.n_branches = 0;
        agent_journal (self, &record, false);
        agent_proof_again (self, gtrid, rm, token); /* which the entry takes along */
    }
    agent_member_free (self, member);
}

void agent_members_abstain (agent_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->members, &cursor); node;
         node = hash_step (&self->members, &cursor)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (member->final || !member->voted)
            continue;
        member->abstains = true;
        member->quorum.phase = QUORUM_NONE;
        jrec_t record;
        s_fill (self, member, &record);
        agent_journal (self, &record, true);
    }
}

/* --- messages ------------------------------------------------------------------------------ */

msg_t *agent_member_message (agent_t *self, const agent_member_t *member, msg_type_t type, uint64_t route)
{
    msg_t *message = update_message (self->update, type, route);
    message->gtrid = member->gtrid;
    message->token = member->token;
    memcpy (message->rm, self->config.rms[member->rm].name, sizeof message->rm);
    if (type == MSG_VOTE)
        message->vote.journal = self->kept;
    else if (type != MSG_INQUIRY)
        message->member.journal = self->kept;
    if (route == ROUTE_LEADER)
        message->epoch = self->epoch;
    return message;
}

/* The members and the message borrow the same list. */
void agent_member_list (agent_t *self, const agent_member_t *member, msg_t *message)
{
    branch_ref_t *copy = update_alloc (self->update, member->n_peers * sizeof *copy);
    memcpy (copy, member->peers, member->n_peers * sizeof *copy);
    message->member.branches = copy;
    message->member.n_branches = member->n_peers;
}

/* --- the vote -------------------------------------------------------------------------------- */

void agent_member_vote (agent_t *self, agent_member_t *member, const branch_t *branch)
{
    ASSERT (branch->vote == VOTE_YES || branch->vote == VOTE_READ_ONLY);
    if (member->voted || member->writing)
        return;
    member->read_only = branch->vote == VOTE_READ_ONLY;
    memcpy (member->evidence, branch->evidence, sizeof member->evidence);
    agent_member_write (self, member, MEMBER_VOTING, NUMBER_FIRST, 0, VOTE_NONE);
}

branch_doubt_t agent_member_found (agent_t *self, const branch_t *branch)
{
    agent_member_t *member = agent_member (self, &branch->gtrid, branch->rm, branch->token);
    bool older = branch->origin == ORIGIN_FOUND_OLDER;
    ASSERT (branch->state == BRANCH_PREPARED && branch->origin >= ORIGIN_FOUND);
    if (member) {
        if (member->final)
            heap_set (&self->member_timers, &member->timer, self->now_ms);
        return member->abstains || older ? DOUBT_RECORDED : DOUBT_PLAIN;
    }
    if (agent_token_is_own (self, branch->token) && !older)
        return DOUBT_UNVOTED; /* the journal would have its yes-vote */
    /* An earlier journal may have held what it said: it says nothing any more.  And that journal would have
     * known whether this is another copy of the data, which lost a commit: only what is on record ends it. */
    member = s_new (self, &branch->gtrid, branch->rm, branch->token, NULL, 0);
    member->voted = member->abstains = true;
    jrec_t record;
    s_fill (self, member, &record);
    agent_journal (self, &record, true);
    return DOUBT_RECORDED;
}

/* --- the outcome ------------------------------------------------------------------------------ */

/* Its branch is gone and how it ended is not on record here: asks, until it may be forgotten. */
static void s_ask (agent_t *self, agent_member_t *member)
{
    heap_set (&self->member_timers, &member->timer, self->now_ms + REPORT_MS);
    if (member->abstains || !self->registered || !self->rms[member->rm].ready)
        return;
    if (member->tries++ >= ASKED_MAX) {
        agent_terminate (self, member);
        return;
    }
    msg_t *message = agent_member_message (self, member, MSG_INQUIRY, ROUTE_LEADER);
    message->inquiry.finished = true;
}

void agent_member_timer (agent_t *self, agent_member_t *member)
{
    if (!agent_knows_members (self)) {
        heap_set (&self->member_timers, &member->timer, self->now_ms + REPORT_MS);
        return;
    }
    const branch_t *held = agent_branch_find (self, &member->gtrid, member->rm, member->token);
    if (!member->final && member->quorum.phase == QUORUM_NONE && member->voted &&
        (!held || branch_is_ended (held))) {
        s_ask (self, member);
        return;
    }
    if (!member->final) {
        agent_terminate_timer (self, member);
        return;
    }
    uint64_t wait = (uint64_t) REPORT_MS << (member->tries < 4 ? member->tries : 4);
    member->tries++;
    heap_set (&self->member_timers, &member->timer,
              self->now_ms + (wait < REPORT_MAX_MS ? wait : REPORT_MAX_MS));
    if (!self->rms[member->rm].ready)
        return;
    /* Until End, or an Abort, is on record: the log learns what members decided. */
    if (self->registered) {
        msg_t *report = agent_member_message (self, member, MSG_DECIDED, ROUTE_LEADER);
        report->member.vote = member->final;
        agent_member_list (self, member, report);
    }
    branch_t *branch = agent_branch_find (self, &member->gtrid, member->rm, member->token);
    if (branch && (branch->state == BRANCH_PREPARED || branch->state == BRANCH_READ_ONLY))
        agent_outcome (self, branch, member->final == VOTE_YES); /* found again after a restart */
}

void agent_members_report_soon (agent_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->members, &cursor); node;
         node = hash_step (&self->members, &cursor)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (!member->final || member->tries == 0)
            continue;
        member->tries = 0;
        heap_set (&self->member_timers, &member->timer, self->now_ms + REPORT_MS);
    }
}

void agent_member_decided (agent_t *self, agent_member_t *member, bool commit)
{
    if (commit && !member->voted) {
        self->dropped++; /* a branch that has not voted cannot be committed */
        return;
    }
    uint8_t final = commit ? VOTE_YES : VOTE_NO;
    branch_t *branch = agent_branch_find (self, &member->gtrid, member->rm, member->token);
    if (!member->final) {
        member->final = final;
        member->quorum.phase = QUORUM_NONE;
        member->tries = 0;
        jrec_t record;
        s_fill (self, member, &record);
        if (member->voted)
            agent_journal (self, &record, false);
        heap_set (&self->member_timers, &member->timer, self->now_ms + 1);
    } else if (member->final != final) {
        self->dropped++; /* nobody who keeps the rule says so */
        return;
    }
    if (branch)
        agent_outcome (self, branch, commit);
}

void agent_member_recorded (agent_t *self, agent_member_t *member, bool commit)
{
    bool known = member->final != VOTE_NONE;
    gtrid_t gtrid = member->gtrid;
    uint64_t token = member->token;
    uint8_t rm = member->rm;
    agent_member_decided (self, member, commit);
    member = agent_member (self, &gtrid, rm, token); /* it may be gone with its branch */
    if (member && !known)
        heap_set (&self->member_timers, &member->timer, self->now_ms + REPORT_MS);
}

/* Its branch has ended.  What it had not said need not be remembered. */
void agent_member_branch_ended (agent_t *self, const branch_t *branch)
{
    agent_member_t *member = agent_member (self, &branch->gtrid, branch->rm, branch->token);
    if (!member)
        return;
    if (member->abstains || (!member->voted && !member->writing))
        agent_member_forget (self, &branch->gtrid, branch->rm, branch->token, true);
    else if (!member->final && member->quorum.phase == QUORUM_NONE)
        heap_set (&self->member_timers, &member->timer, self->now_ms + REPORT_MS);
}
