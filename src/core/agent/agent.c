#include "core/agent/member.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define AGENT_MAGIC 0x7c0a6e27u

enum { SESSIONS_MAX = 16384 };

static uint32_t s_or (uint32_t value, uint32_t otherwise)
{
    return value ? value : otherwise;
}

agent_t *agent_new (const agent_config_t *config)
{
    ASSERT (config->incarnation != 0 && config->codec != NULL && config->n_rms <= RMS_MAX);
    agent_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, AGENT_MAGIC);
    self->config = *config;
    agent_config_t *c = &self->config;
    c->hello_ms = s_or (c->hello_ms, 1000);
    c->inquiry_ms = s_or (c->inquiry_ms, 2000);
    c->scan_ms = s_or (c->scan_ms, 10000);
    c->retry_ms = s_or (c->retry_ms, 50);
    c->timeout_ms = s_or (c->timeout_ms, 60000);
    c->owner_ms = s_or (c->owner_ms, 3000);
    c->terminate_ms = s_or (c->terminate_ms, 5000);
    c->max_queued = s_or (c->max_queued, 64);
    c->max_ended = s_or (c->max_ended, 100000);
    for (uint32_t i = 0; i < c->n_rms; i++)
        c->rms[i].max_branches = s_or (c->rms[i].max_branches, 100);
    self->random = config->seed ^ config->incarnation;
    hash_init (&self->branches);
    hash_init (&self->numbers_table);
    hash_init (&self->sessions);
    hash_init (&self->proofs);
    list_init (&self->left);
    hash_init (&self->registrations_table);
    list_init (&self->registrations);
    hash_init (&self->members);
    list_init (&self->writing);
    heap_init (&self->member_timers);
    list_init (&self->open);
    list_init (&self->ended);
    hash_init (&self->commits_table);
    heap_init (&self->timers);
    heap_init (&self->proof_timers);
    self->hello_due_ms = NEVER_MS;
    leader_init (&self->leader, (const char (*)[ENDPOINT_MAX + 1]) c->coordinators, c->n_coordinators);
    for (uint32_t i = 0; i < RMS_MAX; i++) {
        self->rms[i].due_ms = self->rms[i].waits_due_ms = NEVER_MS;
        list_init (&self->rms[i].committed);
    }
    return self;
}

static void s_branch_free (agent_t *self, branch_t *branch)
{
    heap_set (&self->timers, &branch->timer, NEVER_MS);
    LIST_EACH (&branch->statements, link)
    agent_statement_destroy (CONTAINER (link, agent_statement_t, link));
    free (branch->error);
    free (branch->obstacle);
    free (branch->participants);
    free (branch->label);
    free (branch);
}

void agent_destroy (agent_t **self_p)
{
    agent_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    MAGIC_CHECK (self, AGENT_MAGIC);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->branches, &cursor); node;
         node = hash_step (&self->branches, &cursor))
        s_branch_free (self, CONTAINER (node, branch_t, node));
    for (hash_node_t *node = hash_begin (&self->sessions, &cursor); node;
         node = hash_step (&self->sessions, &cursor))
        free (CONTAINER (node, agent_session_t, node));
    for (hash_node_t *node = hash_begin (&self->proofs, &cursor); node;
         node = hash_step (&self->proofs, &cursor))
        free (CONTAINER (node, proof_t, node));
    for (hash_node_t *node = hash_begin (&self->members, &cursor); node;
         node = hash_step (&self->members, &cursor))
        agent_member_free (self, CONTAINER (node, agent_member_t, node));
    agent_copies_fini (self);
    agent_registrations_fini (self);
    hash_fini (&self->members);
    heap_fini (&self->member_timers);
    free (self->peers);
    hash_fini (&self->branches);
    hash_fini (&self->numbers_table);
    hash_fini (&self->sessions);
    hash_fini (&self->proofs);
    heap_fini (&self->timers);
    heap_fini (&self->proof_timers);
    MAGIC_CLEAR (self, AGENT_MAGIC);
    free (self);
}

/* --- events ------------------------------------------------------------------------- */

/* How far the leader had applied the log. */
static uint64_t s_high_slot_of (const msg_t *message)
{
    switch (message->type) {
    case MSG_PREPARE:
        return message->prepare.high_slot;
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
        return message->phase2.high_slot;
    case MSG_INQUIRY_PENDING:
        return message->inquiry_pending.high_slot;
    case MSG_ENDED:
        return message->ended.high_slot;
    default:
        return 0;
    }
}

/* The message may be the first that names a branch on a registered connection. */
static void s_adopt_branch (agent_t *self, const msg_t *message)
{
    int rm = agent_rm_index (self, message->rm);
    branch_t *branch =
        rm < 0 ? NULL : agent_branch_adopt (self, &message->gtrid, (uint8_t) rm, message->token);
    bool is_over = message->type == MSG_OWNER_WORD && message->owner_word.work != WORK_PREPARE &&
                   message->owner_word.status == WORK_OK;
    if (branch && !is_over)
        agent_proof_owner (self, branch);
}

static void s_from_leader (agent_t *self, const msg_t *message)
{
    if (!agent_obeys (self, message))
        return;
    agent_saw (self, s_high_slot_of (message));
    switch (message->type) {
    case MSG_PREPARE:
        s_adopt_branch (self, message);
        agent_prepare (self, message);
        break;
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
        s_adopt_branch (self, message);
        agent_phase2 (self, message, message->type == MSG_PHASE2_COMMIT);
        break;
    case MSG_INQUIRY_PENDING:
        agent_pending (self, message);
        break;
    default:
        agent_ended (self, message);
    }
}

/* From another participant of the transaction, or from the group as one of them. */
static int s_from_other (agent_t *self, const msg_t *message)
{
    const agent_protocol_t *protocol = agent_protocol_in (message->gtrid.mode);
    return protocol->from_other ? protocol->from_other (self, message) : TXC_EPROTO;
}

/* A session belongs to the client that spoke first in it, as long as it has branches here. */
static bool s_is_foreign (agent_t *self, const msg_t *message)
{
    if (message->type != MSG_EXEC && message->type != MSG_BRANCH_ROLLBACK &&
        message->type != MSG_BRANCH_COMMIT && message->type != MSG_OWNER_WORD)
        return false;
    agent_session_t *session = agent_session_of (self, message->gtrid.session);
    if (!session->spoken || list_is_empty (&session->branches)) {
        session->spoken = true;
        session->sender = message->sender;
    }
    return message->sender && message->sender != session->sender;
}

static int s_message (agent_t *self, const msg_t *message)
{
    if (s_is_foreign (self, message)) {
        agent_drop (self, message, "the session belongs to another client");
        if (message->type == MSG_EXEC)
            agent_exec_foreign (self, message);
        return TXC_EPERM;
    }
    switch (message->type) {
    case MSG_EXEC:
        agent_exec (self, message);
        return TXC_OK;
    case MSG_BRANCH_ROLLBACK:
        s_adopt_branch (self, message);
        agent_branch_rollback (self, message);
        return TXC_OK;
    case MSG_OWNER_WORD:
        if (message->owner_word.unregisters) {
            agent_connection_unregister (self, message);
            return TXC_OK;
        }
        s_adopt_branch (self, message);
        agent_owner_word (self, message);
        return TXC_OK;
    case MSG_BRANCH_COMMIT:
        s_adopt_branch (self, message);
        agent_branch_commit (self, message);
        return TXC_OK;
    case MSG_DEADLOCK:
        agent_deadlock (self, message);
        return TXC_OK;
    case MSG_AGENT_WELCOME:
        agent_welcome (self, message);
        return TXC_OK;
    case MSG_NOT_LEADER:
        agent_not_leader (self, message);
        return TXC_OK;
    case MSG_PREPARE:
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
    case MSG_INQUIRY_PENDING:
    case MSG_ENDED:
        s_from_leader (self, message);
        return TXC_OK;
    case MSG_TERMINATE:
    case MSG_MEMBER_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        return s_from_other (self, message);
    default:
        agent_drop (self, message, "agents do not take it");
        return TXC_EPROTO;
    }
}

/* --- results of work ---------------------------------------------------------------- */

/* Operators are told why its end takes long. */
static void s_note_obstacle (branch_t *branch, const work_done_t *done)
{
    free (branch->obstacle);
    branch->obstacle = NULL;
    bool failed = done->status == WORK_RETRY || done->status == WORK_ERROR || done->status == WORK_LOST;
    if (!failed || done->op == WORK_EXEC)
        return;
    branch->obstacle = mem_alloc (sizeof *branch->obstacle);
    *branch->obstacle = done->error;
}

/* The branch's old session was ended, and the RM looked through: on the way to a vote, or to an outcome. */
static void s_looked (agent_t *self, branch_t *branch, const work_done_t *done)
{
    if (done->status == WORK_OK || done->status == WORK_ABSENT)
        branch->connection = CONNECTION_NONE;
    if (branch->state == BRANCH_LOOKING)
        agent_look_done (self, branch, done);
    else
        agent_fenced (self, branch, done);
}

void agent_branch_done (agent_t *self, branch_t *branch, work_done_t *done)
{
    ASSERT (branch != NULL && branch->busy && !branch_is_ended (branch));
    branch->busy = false;
    if (done->connection_lost && branch->connection == CONNECTION_HELD)
        branch->connection = CONNECTION_NONE;
    s_note_obstacle (branch, done);
    switch (done->op) {
    case WORK_EXEC:
        agent_exec_done (self, branch, done);
        break;
    case WORK_PREPARE:
        agent_prepare_done (self, branch, done->status, done);
        break;
    case WORK_COMMIT:
        agent_commit_done (self, branch, done);
        break;
    case WORK_COMMIT_ONE_PHASE:
        agent_one_phase_done (self, branch, done);
        break;
    case WORK_ROLLBACK:
        agent_rollback_done (self, branch, done);
        break;
    case WORK_FENCE_AND_LOOK:
        s_looked (self, branch, done);
        break;
    case WORK_EVIDENCE:
        if (branch->state == BRANCH_ONE_PHASE_LOST)
            agent_one_phase_proved (self, branch, done);
        else
            agent_evidence_done (self, branch, done);
        break;
    default:
        NEVER();
    }
}

static void s_work_done (agent_t *self, work_done_t *done)
{
    switch (done->op) {
    case WORK_RECOVER:
    case WORK_SCAN:
        agent_scan_done (self, done);
        break;
    case WORK_COMPARE:
        agent_copy_compared (self, done);
        break;
    case WORK_VERIFY:
        agent_copy_verified (self, done);
        break;
    case WORK_LOCK_WAITS:
        agent_lock_waits_done (self, done);
        break;
    case WORK_FORGET: /* what came of it shows in the next scan */
        break;
    case WORK_END_OWNER:
        agent_proof_owner_ended (self, done);
        break;
    case WORK_END_STALLED:
        agent_end_stalled_done (self, done);
        break;
    default:
        agent_branch_done (self, agent_branch_numbered (self, done->branch), done);
    }
    blob_destroy (&done->body);
}

/* --- time ------------------------------------------------------------------------------ */

static void s_branch_due (agent_t *self, branch_t *branch)
{
    if (branch->reply_ms && branch->reply_ms <= self->now_ms) {
        branch->reply_ms = 0;
        agent_statements_answer (self, branch);
        agent_branch_timer (self, branch);
        return;
    }
    ASSERT (!branch_is_ended (branch));
    if (branch->owner_op != WORK_NONE &&
        (branch->owner_ask_ms <= self->now_ms || branch->owner_due_ms <= self->now_ms))
        agent_owner_due (self, branch);
    else if (branch->state == BRANCH_ACTIVE && branch->deadline_ms <= self->now_ms) {
        branch->deadline_ms = NEVER_MS;
        agent_give_up (self, branch, TXC_ETIMEDOUT,
                       "the transaction's time-out passed before it was committed");
    } else if (branch->state == BRANCH_ACTIVE && branch->inquire_ms <= self->now_ms) {
        /* An Abort may be on record, an operator's or one whose leader died: its session is open still. */
        branch->inquire_ms = self->now_ms + ACTIVE_INQUIRY_MS;
        agent_branch_timer (self, branch);
        agent_ask_leader (self, branch);
    } else if (branch->retry_ms <= self->now_ms)
        agent_phase2_try (self, branch);
    else if (branch->inquire_ms <= self->now_ms)
        agent_inquire (self, branch);
    else
        agent_branch_timer (self, branch);
}

/* Sessions without branches go when there are many: what they protect against, a first statement delivered
 * twice, is caught by the branch's token as well. */
static void s_sweep_sessions (agent_t *self)
{
    if (self->sessions.count <= SESSIONS_MAX)
        return;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->sessions, &cursor); node;
         node = hash_step (&self->sessions, &cursor)) {
        agent_session_t *session = CONTAINER (node, agent_session_t, node);
        if (!list_is_empty (&session->branches))
            continue;
        hash_remove (&self->sessions, &session->node);
        free (session);
    }
}

static void s_tick (agent_t *self)
{
    agent_peers_tick (self);
    for (heap_node_t *node; (node = heap_pop (&self->timers, self->now_ms)) != NULL;)
        s_branch_due (self, CONTAINER (node, branch_t, timer));
    for (heap_node_t *node; (node = heap_pop (&self->proof_timers, self->now_ms)) != NULL;)
        agent_proof_ask (self, CONTAINER (node, proof_t, timer));
    for (heap_node_t *node; (node = heap_pop (&self->member_timers, self->now_ms)) != NULL;)
        agent_member_timer (self, CONTAINER (node, agent_member_t, timer));
    for (uint32_t i = 0; i < self->config.n_rms; i++) {
        if (self->rms[i].due_ms <= self->now_ms)
            agent_scan (self, (uint8_t) i);
        if (self->rms[i].waits_due_ms <= self->now_ms)
            agent_lock_waits_ask (self, (uint8_t) i);
    }
    if (self->hello_due_ms <= self->now_ms)
        agent_hello (self);
    s_sweep_sessions (self);
}

static void s_start (agent_t *self)
{
    self->started_ms = self->now_ms;
    agent_proofs_start (self);
    agent_registrations_start (self);
    for (uint32_t i = 0; i < self->config.n_rms; i++)
        agent_scan (self, (uint8_t) i);
    agent_hello (self);
}

void agent_drop (agent_t *self, const msg_t *message, const char *why)
{
    self->dropped++;
    update_refuse (self->update, message, TXC_OK, why);
}

/* What holds between two steps. */
static void s_check (const agent_t *self)
{
    INVARIANT (!self->registered || (!self->latched && !self->epoch_slot && self->cluster));
    INVARIANT (self->kept <= self->said);
    INVARIANT (self->noted_slot <= self->high_slot);
    ASSERT (self->n_ended <= self->config.max_ended);
    ASSERT (list_is_empty (&self->writing) || self->said > self->kept);
}

int agent_step (agent_t *self, const agent_event_t *event, update_t *update)
{
    MAGIC_CHECK (self, AGENT_MAGIC);
    int rc = TXC_OK;
    self->update = update;
    self->steps++;
    if (event->now_ms > self->now_ms)
        self->now_ms = event->now_ms;
    uint64_t seen = event->message ? event->message->clock : 0;
    self->clock = update->clock = hlc_next (hlc_seen (self->clock, seen, 0), 0);
    switch (event->type) {
    case AGENT_START:
        s_start (self);
        break;
    case AGENT_MESSAGE:
        self->from = event->from;
        rc = s_message (self, event->message);
        self->from = NULL;
        break;
    case AGENT_WORK_DONE:
        s_work_done (self, event->done);
        break;
    case AGENT_JOURNALED:
        agent_journaled (self, event->slot);
        break;
    case AGENT_TICK:
        s_tick (self);
        break;
    case AGENT_OPERATOR:
        agent_operator (self, event);
        break;
    case AGENT_LOOK:
        for (uint32_t i = 0; i < self->config.n_rms; i++)
            if (!self->rms[i].busy)
                self->rms[i].due_ms = self->now_ms;
        break;
    case AGENT_REPAIRED:
        agent_lost_repaired (self, event->rm);
        break;
    case AGENT_ACCEPT_LOG:
        agent_accept_log (self);
        break;
    case AGENT_DRAIN:
        self->draining = true;
        agent_hello (self);
        break;
    default:
        rc = TXC_EINVAL;
    }
    self->update = NULL;
    s_check (self);
    return rc;
}

uint64_t agent_next_ms (const agent_t *self)
{
    uint64_t next = heap_next_ms (&self->timers);
    uint64_t proofs = heap_next_ms (&self->proof_timers);
    if (proofs < next)
        next = proofs;
    if (self->hello_due_ms < next)
        next = self->hello_due_ms;
    uint64_t members = heap_next_ms (&self->member_timers);
    if (members < next)
        next = members;
    for (uint32_t i = 0; i < self->config.n_rms; i++) {
        if (self->rms[i].due_ms < next)
            next = self->rms[i].due_ms;
        if (self->rms[i].waits_due_ms < next)
            next = self->rms[i].waits_due_ms;
    }
    return next;
}
