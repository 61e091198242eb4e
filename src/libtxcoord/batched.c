/*
 * batched.c - the threads of a batch.
 *
 * The leader's thread runs the batch as a new transaction, which no caller can
 * reach.  The other callers sleep meanwhile, and the leader writes their answers.
 * Another thread that ends a call's wait posts its semaphore exactly once: to
 * let it lead, or after its batch has ended.
 */
#include "config.h"

#include <errno.h>
#include <sched.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "libtxcoord/client.h"
#include "libtxcoord/oneshot.h"

enum { NO_OUTCOME = TXC_CODE_LAST_ };

typedef struct caller {
    batch_call_t call; /* under the engine's batches_lock */
    txc_tx_t *tx;
    shot_t *shot;
    sem_t wake;
    int outcome; /* NO_OUTCOME: it must still run */
} caller_t;

static batches_t *s_lock (const caller_t *self)
{
    int rc = pthread_mutex_lock (&self->tx->engine->batches_lock);
    ASSERT (rc == 0);
    return &self->tx->engine->batches;
}

static void s_unlock (const caller_t *self)
{
    int rc = pthread_mutex_unlock (&self->tx->engine->batches_lock);
    ASSERT (rc == 0);
}

/* --- waiting ------------------------------------------------------------------- */

/* Returns true if the semaphore was posted within this time. */
static bool s_sleep (caller_t *self, uint64_t ms)
{
    struct timespec until;
    clock_gettime (CLOCK_REALTIME, &until);
    until.tv_nsec += (long) (ms % 1000) * 1000000;
    until.tv_sec += (time_t) (ms / 1000) + until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    return sem_timedwait (&self->wake, &until) == 0;
}

/* Waits until the caller leads, has expired, or has the answer of another leader's batch. */
static void s_wait (caller_t *self)
{
    batch_call_t *call = &self->call;
    batches_t *batches = s_lock (self);
    batches_arrive (batches, call, runner_now_ms());
    while (call->state == BATCH_WAITS) {
        uint64_t now_ms = runner_now_ms(), until_ms = batches_review (batches, call, now_ms);
        if (call->state != BATCH_WAITS)
            break;
        s_unlock (self);
        if (s_sleep (self, until_ms - now_ms)) {
            /* The callers of the last batch have just been woken.  If they still wait for a processor, let
             * them go first, so that their next calls join this batch. */
            if (call->state == BATCH_LEADS && !call->is_alone)
                sched_yield();
            return;
        }
        s_lock (self);
        if (call->state != BATCH_WAITS) { /* the other thread's post is still to come */
            s_unlock (self);
            while (sem_wait (&self->wake) != 0)
                ASSERT (errno == EINTR);
            return;
        }
    }
    s_unlock (self);
}

void batched_wake (batch_call_t *call)
{
    sem_post (&CONTAINER (call, caller_t, call)->wake);
}

/* is_early: the batch has its locks, and is not committed yet. */
static void s_pass_turn (caller_t *self, bool is_early)
{
    batches_t *batches = s_lock (self);
    uint64_t now_ms = runner_now_ms();
    bool passes = !is_early || batch_may_overlap (&self->call, now_ms);
    batch_call_t *next = passes ? batches_pass (batches, &self->call, now_ms) : NULL;
    s_unlock (self);
    if (next)
        batched_wake (next);
}

/* --- running ------------------------------------------------------------------- */

/* Begins the transaction of a batch, which ends before the earliest deadline of its calls.  NULL: see
 * *error. */
static txc_tx_t *s_begin (int n, batch_call_t *const *batch, errinfo_t *error)
{
    uint64_t deadline_ms = UINT64_MAX, now_ms = runner_now_ms();
    for (int i = 0; i < n; i++)
        deadline_ms = batch[i]->deadline_ms < deadline_ms ? batch[i]->deadline_ms : deadline_ms;
    txc_tx_options_t options = *batch[0]->options;
    options.batch = 0;
    /* One call may wait for a lock until the batch's time-out.  The others then need time to run alone. */
    uint64_t left_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 1;
    options.timeout_ms = (uint32_t) (n > 1 ? (left_ms + 1) / 2 : left_ms);
    /* The calls of a failed batch often need the same rows. */
    options.ordered |= batch[0]->is_alone;
    return tx_start (CONTAINER (batch[0], caller_t, call)->tx->batched->client, &options, error);
}

/* Gives a call the outcome of its batch of n calls, or marks the call to run alone. */
static void s_answer (caller_t *self, int n, const txc_tx_t *shared, int outcome)
{
    txc_error_info_t error = txc_tx_error (shared);
    if (batch_runs_again (n, outcome, self->shot->failed_statement >= 0 ? &error : NULL)) {
        self->shot->failed_statement = -1;
        self->call.is_alone = true;
        return;
    }
    self->outcome = outcome;
    memcpy (self->tx->gtrid, shared->gtrid, sizeof shared->gtrid);
    self->tx->error = shared->error;
    /* The text could be about the statement of another call. */
    if (n > 1 && outcome != TXC_OK && outcome != TXC_ROLLED_BACK)
        error_set (&self->tx->error, outcome, "%s; %d callers share the transaction %s",
                   txc_strerror (outcome), n, shared->gtrid);
}

/* Runs a batch, and sets the answers of its calls. */
static void s_run (int n, batch_call_t *const *batch)
{
    caller_t *callers[BATCH_CALLS];
    shot_t *shots[BATCH_CALLS];
    errinfo_t error;
    txc_tx_t *shared = s_begin (n, batch, &error);
    for (int i = 0; i < n; i++) {
        callers[i] = CONTAINER (batch[i], caller_t, call);
        shots[i] = callers[i]->shot;
        if (!shared) {
            callers[i]->tx->error = error;
            callers[i]->outcome = error.code;
        }
    }
    if (!shared)
        return;
    int outcome = shots_execute (shared, n, shots);
    s_pass_turn (CONTAINER (batch[0], caller_t, call), true);
    if (outcome == TXC_OK)
        outcome = shots_commit (shared, n, shots);
    for (int i = 0; i < n; i++)
        s_answer (callers[i], n, shared, outcome);
    txc_tx_destroy (&shared);
}

static void s_expire (caller_t *self)
{
    tx_fail (self->tx, TXC_ETIMEDOUT,
             "the transaction's time-out passed while it waited for a batch, or in one");
    self->outcome = TXC_ROLLED_BACK;
}

static void s_lead (caller_t *self)
{
    batch_call_t *batch[BATCH_CALLS];
    batches_t *batches = s_lock (self);
    uint64_t now_ms = runner_now_ms();
    int n = batches_gather (batches, &self->call, now_ms, batch);
    s_unlock (self);
    if (self->call.deadline_ms > now_ms)
        s_run (n, batch);
    else
        s_expire (self);
    for (int i = 1; i < n; i++)
        batched_wake (batch[i]);
    s_pass_turn (self, false);
}

int batched_run (txc_tx_t *tx, shot_t *shot, bool may_share)
{
    caller_t self = {.call = {.options = &tx->batched->options,
                              .n_rms = shot->n_rms,
                              .rms = shot->rms,
                              .n_statements = shot->n,
                              .size = shot->size,
                              .deadline_ms = tx->batched->deadline_ms},
                     .tx = tx,
                     .shot = shot,
                     .outcome = NO_OUTCOME};
    if (!may_share) {
        s_run (1, (batch_call_t *[]){&self.call});
        return self.outcome;
    }
    int rc = sem_init (&self.wake, 0, 0);
    ASSERT (rc == 0);
    for (int round = 0; self.outcome == NO_OUTCOME; round++) {
        ASSERT (round < 2); /* in a batch, and alone */
        s_wait (&self);
        if (self.call.state == BATCH_LEADS)
            s_lead (&self);
        else if (self.call.state == BATCH_EXPIRED)
            s_expire (&self);
    }
    sem_destroy (&self.wake);
    return self.outcome;
}
