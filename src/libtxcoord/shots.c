/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/shots.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "libtxcoord/options.h"
#include "wire/statement.h"

_Static_assert((int) BATCH_STATEMENTS <= (int) STATEMENT_LIST_MAX &&
                   (int) BATCH_BYTES <= (int) STATEMENT_LIST_BYTES,
               "a batch fits into one EXEC");

/* The transaction of one shot, or of a batch.  The shots of a batch are grouped, and have the same resource
 * managers in the same order.  So their parts correspond. */
typedef struct run {
    list_t link;
    shots_t *all;
    int n;
    shot_t *shots[BATCH_CALLS]; /* the leader comes first */
    uint64_t tx;                /* the core's handle; 0: the batch has not begun */
    uint64_t deadline_ms;
    uint8_t databases;      /* see s_databases */
    int n_sent, n_answered; /* parts */
    client_call_t call;     /* begins or commits the transaction */
    client_call_t execs[];  /* one for each part */
} run_t;

void shots_init (shots_t *self, loop_t *loop, const txc_client_options_t *options)
{
    *self = (shots_t){.loop = loop,
                      .max_transactions =
                          options->max_transactions ? options->max_transactions : DEFAULT_TRANSACTIONS};
    batches_init (&self->batches);
    list_init (&self->runs);
}

/* --- shots ------------------------------------------------------------------------- */

static void s_drop_results (shot_t *shot)
{
    for (int i = 0; shot->results && i < shot->set.n; i++)
        txc_result_destroy (&shot->results[i]);
}

void shot_destroy (shot_t **self_p)
{
    shot_t *self = *self_p;
    *self_p = NULL;
    s_drop_results (self);
    statement_set_fini (&self->set);
    free (self->results);
    free (self);
}

static void s_pass_turn (shots_t *self, shot_t *leader)
{
    batch_call_t *next = batches_pass (&self->batches, &leader->batch, shell_now_ms());
    if (next)
        loop_wake (self->loop, CONTAINER (next, shot_t, batch)->caller->waiter);
}

/* Removes the shot from the queue, whether the shot has the turn or still waits. */
static void s_leave_queue (shots_t *self, shot_t *shot)
{
    if (shot->batch.state == BATCH_LEADS)
        s_pass_turn (self, shot);
    else if (shot->batch.lane)
        batches_leave (&self->batches, &shot->batch);
}

/* --- the end of a run ---------------------------------------------------------------- */

static void s_call (run_t *run, client_event_t event, client_call_t *call, void (*on_done) (void *))
{
    if (call)
        *call = (client_call_t){.on_done = on_done, .arg = run};
    shell_begin (&run->all->loop->shell, &event, call, event.op == OP_BEGIN ? &run->tx : NULL);
}

static void s_run_free (run_t *run)
{
    s_leave_queue (run->all, run->shots[0]);
    for (int part = 0; part < run->n_sent; part++)
        blob_destroy (&run->execs[part].body);
    for (int i = 0; i < run->n; i++)
        if (!run->shots[i]->caller)
            shot_destroy (&run->shots[i]);

    list_remove (&run->link);
    run->all->n_runs--;
    run->all->n_runs_of[run->databases]--;
    free (run);
}

/* Copies the result of a run to one of the shots in that run.  After a failed batch, the shot may be queued
 * to run alone instead. */
static void s_answer (const run_t *run, shot_t *shot)
{
    int code = run->call.code;
    txc_error_info_t error = {.native = run->call.error.native};
    if (batch_runs_again (run->n, code, shot->set.failed >= 0 ? &error : NULL)) {
        s_drop_results (shot);
        shot->set.failed = -1;
        shot->batch.is_alone = true;
        shot->state = SHOT_NEW;
        return;
    }

    shot->state = SHOT_DONE;
    shot->code = code;
    shot->error = run->call.error;

    if (!shot->options.batch || !run->tx)
        return;
    gtrid_t gtrid = client_gtrid (run->all->loop->shell.core, run->tx);
    gtrid_format (&gtrid, shot->gtrid);
    shot->unapplied = client_unapplied (run->all->loop->shell.core, run->tx);

    /* The text could be about the statement of another call. */
    if (run->n > 1 && code != TXC_OK && code != TXC_ROLLED_BACK)
        error_set (&shot->error, code, "%s; %d callers share the transaction %s", txc_strerror (code), run->n,
                   shot->gtrid);
}

static void s_finish (void *arg)
{
    run_t *run = arg;
    for (int i = 0; i < run->n; i++) {
        s_answer (run, run->shots[i]);
        if (run->shots[i]->caller)
            loop_wake (run->all->loop, run->shots[i]->caller->waiter);
    }

    if (run->shots[0]->may_share && run->call.code == TXC_OK)
        batches_expect (&run->all->batches, (uint32_t) run->n, shell_now_ms());
    if (run->shots[0]->options.batch)
        s_call (run, (client_event_t){.op = OP_FORGET, .tx = run->tx}, NULL, NULL);
    s_run_free (run);
}

/* --- the statements and the commit of a run -------------------------------------------- */

/* The core keeps the first reason, so an error that another one has caused never replaces that one. */
static void s_set_rollback_only (run_t *run, const errinfo_t *reason)
{
    s_call (run, (client_event_t){.op = OP_SET_ROLLBACK_ONLY, .tx = run->tx, .error = reason}, NULL, NULL);
}

/* Hands the results of one part to the shots. */
static int s_take_results (run_t *run, int part)
{
    int count = 0;
    for (int i = 0; i < run->n; i++)
        count += run->shots[i]->set.parts[part].n;

    if (count == 0) /* The part has only had a piece of a statement. */
        return TXC_OK;

    txc_result_t **results = malloc ((size_t) count * sizeof *results);
    txc_result_t **next = results;
    int rc = results ? results_new (run->execs[part].body, count, results) : TXC_ENOMEM;
    for (int i = 0; i < run->n && rc == TXC_OK; i++) {
        shot_t *shot = run->shots[i];
        statement_set_place (&shot->set, &shot->set.parts[part], next, shot->results);
        next += shot->set.parts[part].n;
    }
    free (results);
    return rc;
}

/* Notes which statement of which shot the error of this part names. */
static void s_blame (run_t *run, int part)
{
    /* The failure of one resource manager also fails the parts of the others. */
    const errinfo_t *error = &run->execs[part].error;
    const statement_set_t *leader = &run->shots[0]->set;
    if (strcmp (error->rm, leader->rms[leader->parts[part].rm]) != 0)
        return;

    uint32_t number = error->statement;
    for (int i = 0; i < run->n; i++) {
        statement_set_t *set = &run->shots[i]->set;
        if (number <= (uint32_t) set->parts[part].n) {
            set->failed = statement_set_index (set, &set->parts[part], number);
            return;
        }
        number -= (uint32_t) set->parts[part].n;
    }
}

static void s_end_part (run_t *run, int part)
{
    client_call_t *exec = &run->execs[part];
    if (exec->code == TXC_OK) {
        exec->code = s_take_results (run, part);
        if (exec->code != TXC_OK)
            error_set (&exec->error, exec->code, "the statements ran, but their results cannot be read: %s",
                       txc_strerror (exec->code));
    } else
        s_blame (run, part);

    if (exec->code != TXC_OK)
        s_set_rollback_only (run, &exec->error);
}

/* If the wait has ended after the decision, a second request gets the answer "committed" at once. */
static void s_on_commit (void *arg)
{
    run_t *run = arg;
    txc_tx_options_t options = run->shots[0]->options;
    const client_t *core = run->all->loop->shell.core;
    if (run->call.code == TXC_UNKNOWN && options_settle_for_decision (&options, core, run->tx))
        s_call (run, options_commit_event (&options, run->tx, 0), &run->call, s_finish);
    else
        s_finish (run);
}

/* Reads the results first, because the transaction must roll back if that fails. */
static void s_commit (run_t *run)
{
    shot_t *leader = run->shots[0];
    for (int part = 0; part < run->n_sent; part++)
        s_end_part (run, part);

    if (batch_may_overlap (&leader->batch, shell_now_ms()))
        s_pass_turn (run->all, leader);
    if (leader->caller)
        loop_forbid_cancel (run->all->loop, leader->caller);

    /* Only a transaction of its own can wait again, so a batch ignores a shorter limit. */
    uint64_t limit_ms =
        leader->options.batch ? run->deadline_ms + leader->options.grace_ms : leader->limit_ms;
    s_call (run, options_commit_event (&leader->options, run->tx, limit_ms), &run->call, s_on_commit);
}

static void s_on_exec (void *arg);

/* With this digest, an agent keeps connections for other shots while those with a slow database pile up. */
static uint8_t s_databases (const statement_set_t *set)
{
    uint64_t digest = 0; /* a sum, because the order does not matter */
    for (int rm = 0; rm < set->n_rms; rm++)
        digest += digest64 (0, set->rms[rm], strlen (set->rms[rm]));
    return (uint8_t) mix64 (digest);
}

/* Sends the next part.  False: there is no memory for it. */
static bool s_send_next (run_t *run)
{
    const statement_set_t *set = &run->shots[0]->set;
    const statement_part_t *part = &set->parts[run->n_sent];
    blob_t *bodies[BATCH_CALLS];
    for (int i = 0; i < run->n; i++)
        bodies[i] = run->shots[i]->set.parts[run->n_sent].body;

    blob_t *body = statement_list_join (run->n, bodies);
    if (!body) {
        s_set_rollback_only (run, &(errinfo_t){.code = TXC_ENOMEM});
        return false;
    }

    /* The only branch is not prepared, so that it can commit in one phase. */
    bool prepares = part->is_last_of_rm && (set->n_rms > 1 || part->has_last_flag);
    client_event_t event = {.op = OP_EXEC,
                            .tx = run->tx,
                            .rm = set->rms[part->rm],
                            .flags = prepares ? FLAG_LAST : 0,
                            .databases = run->databases,
                            .body = body};
    s_call (run, event, &run->execs[run->n_sent++], s_on_exec);
    blob_destroy (&body);
    return true;
}

/* Sends more statements, or commits.  After a failed statement, the commit is a rollback. */
static void s_execute (run_t *run)
{
    const shot_t *leader = run->shots[0];

    /* The calls of a failed batch run again at about the same time, and often need the same rows.  So they
     * visit the databases one by one, which avoids a deadlock. */
    bool is_parallel = leader->options.parallel && leader->set.is_grouped && !leader->batch.is_alone;
    bool has_failed = run->n_sent > 0 && run->execs[run->n_sent - 1].code != TXC_OK;
    while (!has_failed && run->n_sent < leader->set.n_parts && s_send_next (run))
        if (!is_parallel)
            break;
    if (run->n_answered == run->n_sent)
        s_commit (run);
}

static void s_on_exec (void *arg)
{
    run_t *run = arg;
    if (++run->n_answered < run->n_sent)
        return;

    const shot_t *leader = run->shots[0];
    if (leader->caller || leader->options.batch)
        s_execute (run);
    else
        s_run_free (run); /* the caller has destroyed the transaction */
}

/* --- the beginning of a run ------------------------------------------------------------ */

static void s_begin_batch (void *arg);

static void s_on_begin (void *arg)
{
    run_t *run = arg;
    client_event_t wait = {.op = OP_AWAIT_WINDOW, .timeout_ms = shell_left_ms (run->deadline_ms)};
    if (run->call.code == TXC_OK)
        s_execute (run);
    else if (run->call.code == TXC_ENOTREADY || run->call.code == TXC_ESESSION)
        s_call (run, wait, &run->call, s_begin_batch);
    else
        s_finish (run);
}

static void s_begin_batch (void *arg)
{
    run_t *run = arg;
    if (run->call.code != TXC_OK) { /* the wait for an open session has failed */
        s_finish (run);
        return;
    }

    client_event_t event = options_begin_event (&run->shots[0]->options);
    event.timeout_ms = shell_left_ms (run->deadline_ms);

    /* One call may wait for a lock until the batch's time-out.  The others then need time to run alone. */
    if (run->n > 1)
        event.timeout_ms -= event.timeout_ms / 2;
    s_call (run, event, &run->call, s_on_begin);
}

/* Starts the run of a shot, and of the shots that wait for the same batch. */
static int s_launch (shots_t *self, shot_t *leader)
{
    /* Shots that pile up at a stopped database must leave some of the client's transactions to the others. */
    uint8_t databases = s_databases (&leader->set);

    /* Transactions with the same databases count a quarter more.  So they take at most four fifths of the
     * limit, and leave room for others. */
    if (self->n_runs + self->n_runs_of[databases] / 4 >= self->max_transactions)
        return error_set (&leader->error, TXC_ELIMIT,
                          "%u commits with statements already wait for these databases: raise "
                          "max_transactions, or begin fewer",
                          self->n_runs_of[databases]);

    run_t *run = calloc (1, sizeof *run + (size_t) leader->set.n_parts * sizeof *run->execs);
    if (!run)
        return error_no_memory (&leader->error);

    batch_call_t *batch[BATCH_CALLS];
    run->all = self;
    run->n = batches_gather (&self->batches, &leader->batch, shell_now_ms(), batch);
    run->tx = leader->caller->tx;
    run->deadline_ms = leader->deadline_ms;
    for (int i = 0; i < run->n; i++) {
        shot_t *shot = run->shots[i] = CONTAINER (batch[i], shot_t, batch);
        shot->state = SHOT_RUNS;
        if (shot->deadline_ms < run->deadline_ms)
            run->deadline_ms = shot->deadline_ms;
    }

    list_append (&self->runs, &run->link);
    run->databases = databases;
    self->n_runs++;
    self->n_runs_of[databases]++;

    if (leader->options.batch)
        s_begin_batch (run);
    else
        s_execute (run);
    return TXC_OK;
}

/* --- waiting ------------------------------------------------------------------------ */

static void s_arrive (shots_t *self, shot_t *shot, uint64_t now_ms)
{
    shot->batch = (batch_call_t){.options = &shot->options,
                                 .n_rms = shot->set.n_rms,
                                 .rms = shot->set.rms,
                                 .n_statements = shot->set.n,
                                 .size = shot->set.size,
                                 .deadline_ms = shot->deadline_ms,
                                 .is_alone = shot->batch.is_alone,
                                 .state = BATCH_LEADS};
    if (shot->may_share)
        batches_arrive (&self->batches, &shot->batch, now_ms);

    shot->state = SHOT_AWAITS_BATCH;
    if (shot->batch.state != BATCH_WAITS)
        return;

    shot_t *leader = CONTAINER (batch_leader (&shot->batch), shot_t, batch);
    if (leader->state == SHOT_AWAITS_BATCH && !batches_linger_ms (&self->batches, &leader->batch, now_ms))
        loop_wake (self->loop, leader->caller->waiter);
}

static int s_await_batch (shots_t *self, shot_t *shot, uint64_t now_ms, uint64_t *until_ms)
{
    if (shot->batch.state == BATCH_WAITS)
        *until_ms = batches_review (&self->batches, &shot->batch, now_ms);
    if (shot->batch.state == BATCH_WAITS)
        return TXC_OK;

    if (shot->options.batch && now_ms >= shot->deadline_ms)
        return error_set (&shot->error, TXC_ETIMEDOUT,
                          "the transaction's time-out passed while it waited for a batch, or in one");

    *until_ms = batches_linger_ms (&self->batches, &shot->batch, now_ms);
    return *until_ms ? TXC_OK : s_launch (self, shot);
}

uint64_t shots_advance (shots_t *self, shot_t *shot)
{
    uint64_t now_ms = shell_now_ms(), until_ms = NEVER_MS;
    int rc = TXC_OK;
    if (shot->state == SHOT_NEW)
        s_arrive (self, shot, now_ms);
    if (shot->state == SHOT_AWAITS_BATCH)
        rc = s_await_batch (self, shot, now_ms, &until_ms);

    if (rc != TXC_OK) {
        s_leave_queue (self, shot);
        shot->state = SHOT_DONE;
        shot->code = SHOT_NOT_RUN;
    }
    return shot->state == SHOT_RUNS ? NEVER_MS : until_ms;
}

void shots_release (shots_t *self, shot_t *shot)
{
    shot->caller = NULL;
    if (shot->state == SHOT_RUNS)
        return;
    s_leave_queue (self, shot);
    shot_destroy (&shot);
}

void shots_fini (shots_t *self)
{
    LIST_EACH (&self->runs, link)
        s_run_free (CONTAINER (link, run_t, link));
}
