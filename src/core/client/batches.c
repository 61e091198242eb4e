/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/batches.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/handlers/operations.h"
#include "core/client/protocols/mixed.h"
#include "core/client/protocols/report.h"
#include "core/client/batching/list_queues.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/tx_table.h"

/* The handle of a caller has this bit.  So has the number of a batch's operation, beside its address. */
#define OF_BATCHES (UINT64_C (1) << 63)

typedef enum caller_state { CALLER_OPEN, CALLER_WAITS, CALLER_RUNS, CALLER_ENDED } caller_state_t;

typedef struct caller {
    hash_node_t node; /* by handle */
    caller_state_t state;
    batch_call_t call;
    struct seat *seat;  /* RUNS */
    uint64_t operation; /* WAITS, RUNS: its COMMIT */
    int code;           /* ENDED */
    errinfo_t error;    /* why it does not commit */
    client_report_t report;
} caller_t;

/* The place of a caller in a batch. */
typedef struct seat {
    caller_t *caller; /* NULL: its handle was released */
    int first, n;     /* its statements in the batch's set */
} seat_t;

typedef struct batch {
    list_t link;
    batch_options_t options;
    uint64_t deadline_ms;
    bool is_alone; /* it repeats one commit of a batch that was rolled back */
    lane_t lane;
    statement_set_t *set; /* the statements of all its callers */
    uint64_t tx;          /* 0: the transaction has not begun */
    op_t op;              /* the operation that it waits for */
    int n;
    seat_t seats[BATCH_CALLS];
} batch_t;

struct batches {
    client_parts_t *parts;
    uint64_t handles; /* the latest one, without OF_BATCHES */
    hash_t callers;
    list_queues_t queues;
    list_t running;
    txc_batch_counts_t counts;
};

batches_t *batches_new (client_parts_t *parts)
{
    batches_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->parts = parts;
    hash_init (&self->callers);
    list_queues_init (&self->queues);
    list_init (&self->running);
    return self;
}

static void s_free_batch (batch_t *batch)
{
    list_remove (&batch->link);
    statement_set_destroy (&batch->set);
    free (batch);
}

void batches_destroy (batches_t **self_p)
{
    batches_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    LIST_EACH (&self->running, link)
        s_free_batch (CONTAINER (link, batch_t, link));
    HASH_EACH (&self->callers, caller_t, each)
        free (each);

    hash_fini (&self->callers);
    list_queues_fini (&self->queues);
    free (self);
}

static uint64_t s_now_ms (const batches_t *self)
{
    return self->parts->context->now_ms;
}

/* --- the answer to a caller ------------------------------------------------------------- */

static void s_tell (batches_t *self, const caller_t *caller, uint64_t operation)
{
    const errinfo_t *error = caller->error.code != TXC_OK ? &caller->error : NULL;
    completion_t *completion = context_complete (self->parts->context, operation, caller->code, error);
    if (completion)
        completion->number = STAGE_ENDED;
}

static void s_end (batches_t *self, caller_t *caller, int code)
{
    list_queues_remove (&caller->call);
    caller->state = CALLER_ENDED;
    caller->code = code;
    caller->report.is_rollback_only = code == TXC_ROLLED_BACK;
    s_tell (self, caller, caller->operation);
}

/* --- a batch ---------------------------------------------------------------------------- */

static client_event_t s_event (batch_t *batch, op_t op)
{
    batch->op = op;
    return (client_event_t){.op = (uint8_t) op, .tx = batch->tx, .operation = OF_BATCHES | (uintptr_t) batch};
}

/* Returns the time until a moment, as an event's timeout_ms. */
static uint32_t s_left_ms (const batches_t *self, uint64_t until_ms)
{
    uint64_t left_ms = until_ms > s_now_ms (self) ? until_ms - s_now_ms (self) : 1;
    return left_ms < UINT32_MAX ? (uint32_t) left_ms : UINT32_MAX;
}

static void s_begin (batches_t *self, batch_t *batch)
{
    client_event_t event = s_event (batch, OP_BEGIN);
    event.gtrid = batch->options.parent;
    event.label = batch->options.label;
    event.read_only = batch->options.read_only;
    event.isolation = batch->options.isolation;
    event.mode = batch->options.mode;
    event.timeout_ms = s_left_ms (self, batch->deadline_ms);

    /* One caller may wait for a lock until the batch's time-out.  The others then need time to run alone. */
    if (batch->n > 1)
        event.timeout_ms -= event.timeout_ms / 2;
    batch->tx = operations_begin (self->parts, &event);
}

static void s_await_window (batches_t *self, batch_t *batch)
{
    client_event_t event = s_event (batch, OP_AWAIT_WINDOW);
    event.timeout_ms = s_left_ms (self, batch->deadline_ms);
    session_await_window (client_sessions_choose (self->parts->sessions), &event);
}

static void s_execute (batches_t *self, batch_t *batch)
{
    client_event_t event = s_event (batch, OP_EXEC);
    event.set = batch->set;
    operations_exec (self->parts, &event);
}

/* After a failed statement, the commit is a rollback.  A caller cannot ask again, so it waits for all of its
 * time. */
static void s_commit (batches_t *self, batch_t *batch)
{
    if (list_queues_may_overlap (&batch->lane, batch->is_alone, s_now_ms (self)))
        list_queues_free_lane (&batch->lane, s_now_ms (self));

    client_event_t event = s_event (batch, OP_COMMIT);
    event.flags = batch->options.flags;
    event.timeout_ms = s_left_ms (self, batch->deadline_ms + batch->options.grace_ms);
    operations_commit (self->parts, &event);
}

static void s_wait (batches_t *self, caller_t *caller);

static void s_repeat_alone (batches_t *self, caller_t *caller)
{
    self->counts.repeated++;
    caller->call.is_alone = true;
    s_wait (self, caller);
}

/* Gives one caller its share of the batch's answer, or lets it run again alone. */
static void s_answer (batches_t *self, batch_t *batch, const seat_t *seat, const completion_t *answer,
                      const client_report_t *report)
{
    caller_t *caller = seat->caller;
    int failed = report->failed_statement - seat->first;
    bool has_failed = failed >= 0 && failed < seat->n;

    /* Every outcome but a rollback leaves it possible that the batch has committed.  A lasting write whose
     * statement is not known can be that of any caller. */
    bool has_lasting_write =
        error_is_lasting_write (&answer->error) && (has_failed || report->failed_statement < 0);
    if (batch->n > 1 && answer->code == TXC_ROLLED_BACK && !has_lasting_write) {
        s_repeat_alone (self, caller);
        return;
    }

    /* After an agent's lasting write, all else is rolled back.  The statements before it have left nothing.
     */
    bool is_torn = (answer->code == TXC_MIXED || answer->code == TXC_HAZARD) &&
                   mixed_of_lasting_write (&answer->error) != TXC_OK;
    if (is_torn && failed >= seat->n) {
        s_repeat_alone (self, caller);
        return;
    }

    caller->call.set->batch = report->gtrid;
    caller->report = *report;
    caller->report.failed_statement = has_failed ? failed : -1;
    caller->error = answer->error;
    if (!batch->tx && answer->error.code == TXC_OK)
        caller->error.code = answer->code;
    int code = batch->tx ? answer->code : TXC_ROLLED_BACK;
    if (is_torn && !has_failed && batch->n > 1)
        code = TXC_HAZARD;

    /* The text could be about the statement of another caller. */
    char gtrid[GTRID_MAX + 1];
    if (batch->n > 1 && code != TXC_OK && code != TXC_ROLLED_BACK && !(is_torn && has_failed))
        error_set (&caller->error, code, "%s; %d callers share the transaction %s", txc_strerror (code),
                   batch->n, gtrid_format (&report->gtrid, gtrid));

    for (int i = 0; code == TXC_OK && i < seat->n; i++) {
        caller->call.set->results[i] = batch->set->results[seat->first + i];
        batch->set->results[seat->first + i] = NULL;
    }
    s_end (self, caller, code);
}

/* Returns the index of the statement that an agent's error names, or -1. */
static int s_statement_of (const statement_set_t *set, const errinfo_t *error)
{
    for (int i = 0; set->is_grouped && i < set->n_parts; i++)
        if (strcmp (set->rms[set->parts[i].rm], error->rm) == 0)
            return statement_set_index (set, &set->parts[i], error->statement);
    return -1;
}

static void s_finish (batches_t *self, batch_t *batch, const completion_t *answer)
{
    client_report_t report = report_facts (tx_table_by_handle (self->parts->table, batch->tx));
    if (report.failed_statement < 0 && error_is_lasting_write (&answer->error))
        report.failed_statement = s_statement_of (batch->set, &answer->error);
    for (int i = 0; i < batch->n; i++)
        if (batch->seats[i].caller)
            s_answer (self, batch, &batch->seats[i], answer, &report);

    if (!batch->is_alone)
        batch_count (&self->counts, (uint32_t) batch->n);
    if (batch->set->form.may_share && answer->code == TXC_OK)
        list_queues_expect (&self->queues, (uint32_t) batch->n, s_now_ms (self));
    list_queues_free_lane (&batch->lane, s_now_ms (self));
    operations_forget (self->parts, &(client_event_t){.op = OP_FORGET, .tx = batch->tx});
    s_free_batch (batch);
}

static void s_continue (batches_t *self, batch_t *batch, const completion_t *answer)
{
    bool may_begin_later = answer->code == TXC_ENOTREADY || answer->code == TXC_ESESSION;
    if (batch->op == OP_BEGIN && answer->code == TXC_OK)
        s_execute (self, batch);
    else if (batch->op == OP_BEGIN && may_begin_later)
        s_await_window (self, batch);
    else if (batch->op == OP_AWAIT_WINDOW && answer->code == TXC_OK)
        s_begin (self, batch);
    else if (batch->op == OP_EXEC)
        s_commit (self, batch);
    else
        s_finish (self, batch, answer);
}

/* Seats the callers, and merges their statements.  False: there is no memory for that. */
static bool s_seat (batch_t *batch, batch_call_t *const *calls)
{
    statement_set_t *sets[BATCH_CALLS];
    for (int i = 0, first = 0; i < batch->n; first += sets[i++]->n) {
        caller_t *caller = CONTAINER (calls[i], caller_t, call);
        sets[i] = calls[i]->set;
        batch->seats[i] = (seat_t){caller, first, sets[i]->n};
        batch->deadline_ms = earlier_ms (batch->deadline_ms, calls[i]->deadline_ms);
        caller->seat = &batch->seats[i];
        caller->state = CALLER_RUNS;
    }

    /* The callers of a failed batch run again at about the same time, and often need the same rows.  So they
     * visit the databases one by one, which avoids a deadlock. */
    batch->set = statement_set_merge (batch->n, sets);
    if (batch->set && batch->is_alone)
        batch->set->form.is_parallel = false;
    return batch->set != NULL;
}

static void s_refuse (batches_t *self, caller_t *caller, int code, const char *why)
{
    error_set (&caller->error, code, "%s", why);
    s_end (self, caller, TXC_ROLLED_BACK);
}

/* Starts the batch of this caller, and of those that wait with it. */
static void s_launch (batches_t *self, caller_t *first)
{
    if (first->call.deadline_ms <= s_now_ms (self)) {
        s_refuse (self, first, TXC_ETIMEDOUT,
                  "the transaction's time-out passed while it waited for a batch, or in one");
        return;
    }
    batch_t *batch = malloc (sizeof *batch);
    if (!batch) {
        s_refuse (self, first, TXC_ENOMEM, txc_strerror (TXC_ENOMEM));
        return;
    }

    *batch =
        (batch_t){.options = first->call.options, .deadline_ms = NEVER_MS, .is_alone = first->call.is_alone};
    list_append (&self->running, &batch->link);
    batch_call_t *calls[BATCH_CALLS] = {&first->call};
    batch->n =
        first->call.queue ? list_queues_gather (&first->call, &batch->lane, s_now_ms (self), calls) : 1;
    if (s_seat (batch, calls)) {
        s_begin (self, batch);
        return;
    }

    for (int i = 0; i < batch->n; i++)
        s_refuse (self, batch->seats[i].caller, TXC_ENOMEM, txc_strerror (TXC_ENOMEM));
    list_queues_free_lane (&batch->lane, s_now_ms (self));
    s_free_batch (batch);
}

/* A caller that can share no batch needs no lane. */
static void s_wait (batches_t *self, caller_t *caller)
{
    const statement_set_t *set = caller->call.set;
    caller->state = CALLER_WAITS;
    if (!set->form.may_share || !set->is_grouped ||
        !list_queues_add (&self->queues, &caller->call, s_now_ms (self)))
        s_launch (self, caller);
}

void batches_advance (batches_t *self)
{
    /* Each continuation can append completions.  Those of the program stay, in their order. */
    update_t *update = self->parts->context->update;
    uint32_t n_seen = 0, n_kept = 0;
    for (;;) {
        if (n_seen == update->n_completions) {
            batch_call_t *due = list_queues_due (&self->queues, s_now_ms (self));
            if (!due)
                break;
            s_launch (self, CONTAINER (due, caller_t, call));
        } else if (update->completions[n_seen].operation & OF_BATCHES) {
            completion_t answer = update->completions[n_seen++];
            s_continue (self, (batch_t *) (uintptr_t) (answer.operation & ~OF_BATCHES), &answer);
        } else if (n_kept++ < n_seen++)
            update->completions[n_kept - 1] = update->completions[n_seen - 1];
    }
    update->n_completions = n_kept;
}

uint64_t batches_next_ms (const batches_t *self)
{
    return list_queues_next_ms (&self->queues);
}

txc_batch_counts_t batches_counts (const batches_t *self)
{
    return self->counts;
}

/* --- the operations of a caller ---------------------------------------------------------- */

static caller_t *s_find (const batches_t *self, uint64_t handle)
{
    hash_node_t *node = handle & OF_BATCHES ? hash_first (&self->callers, mix64 (handle)) : NULL;
    return node ? CONTAINER (node, caller_t, node) : NULL;
}

static uint64_t s_add_caller (batches_t *self, const client_event_t *event)
{
    caller_t *caller = calloc (1, sizeof *caller);
    context_complete (self->parts->context, event->operation, caller ? TXC_OK : TXC_ENOMEM, NULL);
    if (!caller)
        return 0;

    batch_options_t *options = &caller->call.options;
    *options = (batch_options_t){.timeout_ms = event->timeout_ms,
                                 .grace_ms = event->grace_ms,
                                 .isolation = event->isolation,
                                 .mode = event->mode,
                                 .read_only = event->read_only};
    copy_text (options->label, sizeof options->label, event->label);

    /* A parent that is no longer open must not keep the caller out of other threads' batches. */
    const client_tx_t *parent = tx_table_by_gtrid (self->parts->table, &event->gtrid);
    if (parent && parent->state == CLIENT_TX_ACTIVE)
        options->parent = event->gtrid;

    caller->call.deadline_ms = s_now_ms (self) + event->timeout_ms;
    caller->report.failed_statement = -1;
    uint64_t handle = OF_BATCHES | ++self->handles;
    hash_add (&self->callers, &caller->node, mix64 (handle));
    return handle;
}

/* A batch that has begun goes on without the caller, and may commit its statements. */
static void s_forget (batches_t *self, caller_t *caller)
{
    if (caller->state == CALLER_RUNS)
        caller->seat->caller = NULL;
    if (caller->state == CALLER_WAITS || caller->state == CALLER_RUNS)
        context_complete (self->parts->context, caller->operation, TXC_UNKNOWN, NULL);

    list_queues_remove (&caller->call);
    hash_remove (&self->callers, &caller->node);
    free (caller);
}

static void s_set_reason (caller_t *caller, const errinfo_t *error)
{
    if (caller->report.is_rollback_only)
        return;
    caller->report.is_rollback_only = true;
    caller->report.failed_statement = (int) error->statement - 1;
    caller->error = *error;
}

static void s_request_end (batches_t *self, caller_t *caller, const client_event_t *event)
{
    caller->operation = event->operation;
    caller->call.options.flags = event->flags;
    if (event->op == OP_ROLLBACK || caller->report.is_rollback_only)
        s_end (self, caller, TXC_ROLLED_BACK);
    else if (caller->call.set)
        s_wait (self, caller);
    else /* Without statements, there is no transaction. */
        s_end (self, caller, TXC_OK);
}

/* Handles an operation of an open caller that does not end it. */
static int s_take_work (caller_t *caller, const client_event_t *event, errinfo_t *error)
{
    if (event->op == OP_EXEC && event->set->form.kind == SET_AT_COMMIT) {
        ASSERT (event->set->results);
        caller->call.set = event->set;
        return TXC_OK;
    }
    if (event->op == OP_SET_ROLLBACK_ONLY) {
        s_set_reason (caller, event->error);
        return TXC_OK;
    }

    caller->report.has_refused_work = true;

    /* The refused work may be a guard.  A program that overlooks the refusal must not commit without it. */
    error_set (
        error, TXC_EPROTO,
        "a transaction with the option batch takes only txc_tx_exec_at_commit, or connections from pools");
    s_set_reason (caller, error);
    return TXC_EPROTO;
}

bool batches_take_event (batches_t *self, const client_event_t *event, uint64_t *handle)
{
    if (event->op == OP_BEGIN && event->flags & FLAG_BATCH) {
        *handle = s_add_caller (self, event);
        return true;
    }
    caller_t *caller = s_find (self, event->tx);
    if (!caller)
        return false;

    bool is_end = event->op == OP_COMMIT || event->op == OP_ROLLBACK;
    if (is_end && caller->state == CALLER_OPEN) {
        s_request_end (self, caller, event);
        return true;
    }
    if (is_end && caller->state == CALLER_ENDED) {
        s_tell (self, caller, event->operation);
        return true;
    }

    errinfo_t error;
    int code = TXC_OK;
    if (event->op == OP_FORGET)
        s_forget (self, caller);
    else if (caller->state == CALLER_OPEN)
        code = s_take_work (caller, event, &error);
    else
        code = error_set (&error, TXC_EPROTO, "the transaction is over, or being ended");
    context_complete (self->parts->context, event->operation, code, code == TXC_OK ? NULL : &error);
    return true;
}

const client_report_t *batches_report (const batches_t *self, uint64_t handle)
{
    const caller_t *caller = s_find (self, handle);
    return caller ? &caller->report : NULL;
}
