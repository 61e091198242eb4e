/*
 * Which transactions wait for locks of which others.
 *
 * A statement that takes long may wait for a lock.  Then the resource manager is
 * asked who waits for whom, and the leader is told, as long as somebody waits.
 * The leader finds deadlocks across resource managers (coordinator/deadlock.c),
 * and has one statement of each ended here.
 */
#include <string.h>

#include "base/check.h"
#include "core/agent/private.h"

enum {
    PATIENCE_MS = 20, /* a statement that takes no longer waits for nothing */
    AGAIN_MS = 25,
    OWNER_MS = 100, /* the agent does not see the statements of enlisted branches, and looks at those that are
                       older */
    IDLE_MS = 1000, /* at most between two looks, while nobody waits */
    OWNER_IDLE_MS = 250,
    /* One part of the time is spent on asking: more of it while transactions wait for each other. */
    SHARE = 50,
    SHARE_OF_WAITS = 20,
    WAITS_MAX_MS = 200, /* however long that takes; while nobody waits, IDLE_MS */
    LOST_MS = 1000,     /* the resource manager did not answer */
    REFUSED_MS = 60000, /* the agent may not see it */
    REPLY_MIN_MS = 100, /* the victim of a deadlock is told within this time, */
    REPLY_MAX_MS = 300  /* and this one */
};

/* One that seldom shows anything new is asked when the others have been: then it need not be asked twice. */
static uint64_t s_patience_ms (const agent_t *self, uint8_t rm)
{
    return PATIENCE_MS + (self->config.rms[rm].waits_ms ? AGAIN_MS : 0);
}

/* Since when the branch may wait for a lock; NEVER_MS: it does not. */
static uint64_t s_since_ms (branch_t *branch)
{
    const agent_statement_t *statement = branch->busy ? agent_statement_running (branch) : NULL;
    if (statement)
        return statement->began_ms;
    return branch->enlisted && branch->state == BRANCH_ACTIVE && !branch->busy ? branch->began_ms + OWNER_MS
                                                                               : NEVER_MS;
}

void agent_lock_waits_expect (agent_t *self, branch_t *branch)
{
    agent_rm_state_t *state = &self->rms[branch->rm];
    if (!self->config.rms[branch->rm].tells_waits || state->waits_busy)
        return;
    uint64_t due_ms = s_since_ms (branch) + s_patience_ms (self, branch->rm);
    if (due_ms < state->waits_next_ms)
        due_ms = state->waits_next_ms;
    if (due_ms < state->waits_due_ms)
        state->waits_due_ms = due_ms;
}

void agent_lock_waits_ask (agent_t *self, uint8_t rm)
{
    agent_rm_state_t *state = &self->rms[rm];
    uint64_t oldest_ms = NEVER_MS;
    state->waits_owned = false;
    LIST_EACH (&self->open, link)
    {
        branch_t *branch = CONTAINER (link, branch_t, link);
        uint64_t since_ms = branch->rm == rm ? s_since_ms (branch) : NEVER_MS;
        if (since_ms < oldest_ms)
            oldest_ms = since_ms;
        state->waits_owned |= since_ms != NEVER_MS && branch->enlisted;
    }
    state->waits_due_ms = oldest_ms == NEVER_MS ? NEVER_MS : oldest_ms + s_patience_ms (self, rm);
    if (state->waits_due_ms > self->now_ms && !state->waits_told) {
        state->waits_idle_ms = 0;
        return;
    }
    state->waits_due_ms = NEVER_MS;
    state->waits_busy = true;
    state->waits_asked_ms = self->now_ms;
    update_work (self->update, WORK_LOCK_WAITS)->rm = rm;
}

static lock_party_t s_party (const branch_t *branch)
{
    return (lock_party_t){.gtrid = branch->gtrid, .token = branch->token, .statement = branch->count};
}

/* False: one of them has ended meanwhile. */
static bool s_describe (agent_t *self, const wait_pair_t *pair, lock_wait_t *wait)
{
    branch_t *waiter = agent_branch_numbered (self, pair->waiter);
    const branch_t *blocker = agent_branch_numbered (self, pair->blocker);
    if (!waiter || !blocker || s_since_ms (waiter) == NEVER_MS || branch_is_ended (blocker))
        return false;
    *wait = (lock_wait_t){s_party (waiter), s_party (blocker)};
    return true;
}

/* Until the resource manager may be asked again. */
static uint64_t s_pause_ms (const agent_t *self, const work_done_t *done, bool anybody_waits)
{
    const agent_rm_state_t *state = &self->rms[done->rm];
    uint64_t took_ms = self->now_ms - state->waits_asked_ms;
    uint64_t least_ms = self->config.rms[done->rm].waits_ms + AGAIN_MS;
    uint64_t pause_ms = took_ms * (anybody_waits ? SHARE_OF_WAITS : SHARE);
    uint64_t most_ms = anybody_waits ? WAITS_MAX_MS : IDLE_MS;
    if (pause_ms > most_ms)
        pause_ms = most_ms;
    if (done->status != WORK_OK)
        return done->status == WORK_UNKNOWN ? REFUSED_MS : LOST_MS;
    return pause_ms > least_ms ? pause_ms : least_ms;
}

/* A statement that is only slow is looked at less and less often; another one that begins is looked at soon.
 */
static void s_plan (agent_rm_state_t *state, uint64_t now_ms, uint64_t pause_ms, bool anybody_waits)
{
    uint64_t idle_ms = 2 * state->waits_idle_ms, most_ms = state->waits_owned ? OWNER_IDLE_MS : IDLE_MS;
    state->waits_idle_ms = anybody_waits || idle_ms < pause_ms ? pause_ms
                           : idle_ms < most_ms                 ? idle_ms
                                                               : most_ms;
    state->waits_next_ms = now_ms + pause_ms;
    state->waits_due_ms = now_ms + (state->waits_idle_ms > pause_ms ? state->waits_idle_ms : pause_ms);
}

void agent_lock_waits_done (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_LOCK_WAITS);
    agent_rm_state_t *state = &self->rms[done->rm];
    size_t n_pairs = done->status == WORK_OK ? blob_size (done->body) / sizeof (wait_pair_t) : 0;
    lock_wait_t *waits = update_alloc (self->update, (n_pairs + 1) * sizeof *waits);
    uint32_t n = 0;
    for (size_t i = 0; i < n_pairs && n < LOCK_WAITS_MAX; i++) {
        wait_pair_t pair;
        memcpy (&pair, blob_data (done->body) + i * sizeof pair, sizeof pair);
        n += s_describe (self, &pair, &waits[n]);
    }
    if (n > 0 || state->waits_told) {
        msg_t *message = update_message (self->update, MSG_LOCK_WAITS, ROUTE_LEADER);
        message->epoch = self->epoch;
        memcpy (message->rm, self->config.rms[done->rm].name, sizeof message->rm);
        message->lock_waits.n_waits = n;
        message->lock_waits.waits = waits;
    }
    state->waits_told = n > 0;
    state->waits_busy = false;
    s_plan (state, self->now_ms, s_pause_ms (self, done, n > 0), n > 0);
}

void agent_deadlock (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DEADLOCK);
    int rm = agent_rm_index (self, message->rm);
    branch_t *branch =
        rm < 0 ? NULL : agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    if (!branch || branch->count != message->deadlock.statement ||
        (s_since_ms (branch) == NEVER_MS && (branch->state != BRANCH_ACTIVE || branch->busy)))
        return; /* it goes on, or has voted */
    bool runs = branch->busy;
    char other[GTRID_MAX + 1];
    errinfo_t error;
    error_set (&error, TXC_ERM, "deadlock across databases with transaction %s: run the transaction again",
               gtrid_format (&message->deadlock.other, other));
    memcpy (error.sqlstate, "40P01", sizeof "40P01");
    agent_branch_blame (branch, &error);
    /* Run again at once, both transactions would meet again at the same locks. */
    if (runs)
        branch->reply_ms =
            self->now_ms + REPLY_MIN_MS + random_next (&self->random) % (REPLY_MAX_MS - REPLY_MIN_MS);
    bool prepares =
        branch->state == BRANCH_PREPARING; /* behind its last statement, which is the one that waits */
    agent_roll_back (self, branch);
    if (prepares)
        agent_branch_work (self, branch, WORK_CANCEL);
    if (branch->enlisted && message->deadlock.waits && branch->owner_op == WORK_ROLLBACK) {
        branch->owner_due_ms = self->now_ms; /* its application cannot answer: its session is ended */
        agent_branch_timer (self, branch);
    }
}
