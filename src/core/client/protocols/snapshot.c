/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/duration.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/protocols/exec.h"
#include "core/client/protocols/queues.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

enum {
    WAIT_MS = 30000, /* how long the caller waits by default */
    REPEAT_MS = 250, /* never grows, because the leader drops a snapshot that is silent for a second */
    BACKOFF_STEP_MS = 25,
    BACKOFF_MAX_MS = 250
};

typedef enum snapshot_state {
    LISTING,
    RESERVING,
    OPENING,
    TAKING,
    CLOSING,
    BACKING_OFF,
    READING,
    FAILED,
    SNAPSHOT_STATES
} snapshot_state_t;

/* The answers of one branch's agent in the latest attempt. */
typedef struct reservation {
    epoch_t epoch;
    uint64_t era, lock;
    blob_t *position; /* NULL without FLAG_POSITIONS */
} reservation_t;

struct client_snapshot {
    snapshot_state_t state;
    uint32_t flags, pause_ms;
    uint64_t operation; /* the caller's SNAPSHOT; 0 in TAKING: the caller is taking its own snapshots */
    uint64_t began_ms, wait_ms; /* the first SNAPSHOT came at began_ms, and fails at wait_ms */
    uint32_t attempt;
    uint64_t number;                              /* of this attempt's SNAPSHOT_READY */
    reservation_t reservations[SNAPSHOT_RMS_MAX]; /* in the order of the transaction's branches */
};

static _Thread_local uint64_t s_reached[STATES_MAX][STATES_MAX];

const transitions_t *client_snapshot_transitions (void)
{
    static _Thread_local transitions_t table = {
        .machine = "snapshot",
        .n_states = SNAPSHOT_STATES,
        .names = {"listing", "reserving", "opening", "taking", "closing", "backing off", "reading", "failed"},
        .allowed =
            {
                [LISTING] = {[RESERVING] = true, [FAILED] = true},
                [RESERVING] = {[OPENING] = true, [BACKING_OFF] = true, [FAILED] = true},
                [OPENING] = {[TAKING] = true, [BACKING_OFF] = true, [FAILED] = true},
                [TAKING] = {[CLOSING] = true, [FAILED] = true},
                [CLOSING] = {[READING] = true, [BACKING_OFF] = true, [FAILED] = true},
                [BACKING_OFF] = {[RESERVING] = true, [FAILED] = true},
            },
    };
    table.reached = &s_reached;
    return &table;
}

static void s_move (client_tx_t *tx, snapshot_state_t to)
{
    INVARIANT (tx->state == CLIENT_TX_ACTIVE);
    INVARIANT (to == FAILED ? tx->rollback_only : !client_tx_is_busy (tx));
    transitions_check (client_snapshot_transitions(), tx->snapshot->state, to);
    tx->snapshot->state = to;
    tx->retry = (retry_t){0};
}

static bool s_is_trying (const client_tx_t *tx)
{
    return tx->snapshot && tx->snapshot->state != READING && tx->snapshot->state != FAILED;
}

bool client_snapshot_asks_leader (const client_tx_t *tx)
{
    return tx->snapshot && (tx->snapshot->state == OPENING || tx->snapshot->state == CLOSING);
}

bool client_snapshot_is_whole (const client_tx_t *tx)
{
    return tx->snapshot && tx->snapshot->state == READING;
}

void client_snapshot_destroy (client_snapshot_t **self_p)
{
    client_snapshot_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    for (uint32_t i = 0; i < SNAPSHOT_RMS_MAX; i++)
        blob_destroy (&self->reservations[i].position);
    free (self);
}

static void s_complete (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    context_complete (self->context, tx->snapshot->operation, code, error);
    tx->snapshot->operation = 0;
}

/* --- requests to the leader --------------------------------------------------------------- */

/* number: of SNAPSHOT_READY, or 0. */
static void s_send (client_parts_t *self, const client_tx_t *tx, msg_type_t type, uint64_t number)
{
    const client_snapshot_t *snapshot = tx->snapshot;
    branch_ref_t *refs = update_alloc (self->context->update, tx->n_branches * sizeof *refs);
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        refs[i] = (branch_ref_t){.lock = snapshot->reservations[i].lock};
        memcpy (refs[i].rm, tx->branches[i].ref.rm, sizeof refs[i].rm);
    }

    msg_t *message = update_message (self->context->update, type, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    message->epoch = snapshot->reservations[0].epoch;
    message->snapshot.era = snapshot->reservations[0].era;
    message->snapshot.attempt = snapshot->attempt;
    message->snapshot.pause_ms = snapshot->pause_ms;
    message->snapshot.number = number;
    message->snapshot.n_branches = tx->n_branches;
    message->snapshot.branches = refs;
}

static void s_ask_leader (client_parts_t *self, client_tx_t *tx)
{
    /* The leader need not answer the first SNAPSHOT_OPEN at once, but it answers each repeated one. */
    if (tx->retry.tries++ > 1)
        context_suspect_leader (self->context);
    tx->retry.due_ms = self->context->now_ms + REPEAT_MS;
    if (tx->snapshot->state == OPENING)
        s_send (self, tx, MSG_SNAPSHOT_OPEN, 0);
    else
        s_send (self, tx, MSG_SNAPSHOT_CLOSE, tx->snapshot->number);
}

/* --- failures ------------------------------------------------------------------------------- */

void client_snapshot_fail (client_parts_t *self, client_tx_t *tx)
{
    if (!s_is_trying (tx))
        return;

    /* Commits may be waiting for this snapshot.  If the message is lost, the pause ends at its limit. */
    if (client_snapshot_asks_leader (tx) || tx->snapshot->state == TAKING)
        s_send (self, tx, MSG_SNAPSHOT_CLOSE, 0);

    client_tx_set_reason (tx, TXC_EPROTO, NULL, "the transaction was ended before it had its snapshot");
    s_move (tx, FAILED);
    s_complete (self, tx, tx->error.code, &tx->error);
}

static void s_fail (client_parts_t *self, client_tx_t *tx, const errinfo_t *error)
{
    client_tx_set_reason (tx, error->code, error, NULL);
    queues_fail (self, tx, error->code, error);
    client_snapshot_fail (self, tx);
}

/* Sets the error to the most probable reason why there is no snapshot yet.  A request that was sent only a
 * moment ago explains less than the last refusal. */
static void s_explain (const client_tx_t *tx, errinfo_t *why)
{
    *why = tx->waits;

    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (!branch->statement.seq || branch->not_ready)
            continue;
        if (why->code == TXC_OK || !branch->route || branch->retry.tries > 1) {
            error_set (why, TXC_ETIMEDOUT, "the agent of \"%s\" has not answered: see \"txctl status\"",
                       branch->ref.rm);
            copy_text (why->rm, sizeof why->rm, branch->ref.rm);
            return;
        }
    }

    if (!tx->snapshot->operation)
        error_set (why, TXC_ETIMEDOUT, "the program was still taking its own snapshots");
    else if (why->code == TXC_OK || tx->retry.tries > 2)
        error_set (why, TXC_ETIMEDOUT, "the coordinator has not answered: see \"txctl status\"");
}

void client_snapshot_expire (client_parts_t *self, client_tx_t *tx)
{
    if (!s_is_trying (tx) || tx->snapshot->wait_ms > self->context->now_ms)
        return;

    const client_snapshot_t *snapshot = tx->snapshot;
    char waited[DURATION_SIZE];
    duration_format (snapshot->wait_ms - snapshot->began_ms, waited);
    errinfo_t why, error;
    s_explain (tx, &why);

    if (snapshot->attempt > 1)
        error_set (&error, TXC_ETIMEDOUT, "no snapshot within %s and %u attempts: %s", waited,
                   snapshot->attempt, why.text);
    else
        error_set (&error, TXC_ETIMEDOUT, "no snapshot within %s: %s", waited, why.text);
    copy_text (error.rm, sizeof error.rm, why.rm);
    s_fail (self, tx, &error);
}

/* --- attempts --------------------------------------------------------------------------------- */

static void s_queue_step (client_tx_t *tx, snapshot_step_t step)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        client_tx_start (tx, &tx->branches[i], (client_statement_t){.snapshot = (uint8_t) step});
}

static void s_reserve (client_tx_t *tx)
{
    s_move (tx, RESERVING);
    tx->snapshot->attempt++;
    s_queue_step (tx, SNAPSHOT_RESERVE);
}

/* The second attempt follows at once. */
static void s_back_off (client_parts_t *self, client_tx_t *tx)
{
    s_move (tx, BACKING_OFF);

    uint64_t most_ms = (uint64_t) (tx->snapshot->attempt - 1) * BACKOFF_STEP_MS;
    if (most_ms > BACKOFF_MAX_MS)
        most_ms = BACKOFF_MAX_MS;
    tx->retry.due_ms = self->context->now_ms + random_next (&self->context->random) % (most_ms + 1);
}

/* SNAPSHOT_OPEN names one epoch and one era, so all agents must have answered with the same ones. */
static void s_reserved (client_parts_t *self, client_tx_t *tx)
{
    const reservation_t *reservations = tx->snapshot->reservations;
    for (uint32_t i = 1; i < tx->n_branches; i++) {
        if (epoch_compare (reservations[i].epoch, reservations[0].epoch) == 0 &&
            reservations[i].era == reservations[0].era)
            continue;

        error_set (&tx->waits, TXC_ESTALE,
                   "the agent of \"%s\" or of \"%s\" has not heard the leader lately: see \"txctl status\"",
                   tx->branches[0].ref.rm, tx->branches[i].ref.rm);
        s_back_off (self, tx);
        return;
    }
    s_move (tx, OPENING);
}

static void s_take (client_parts_t *self, client_tx_t *tx, uint64_t number)
{
    client_snapshot_t *snapshot = tx->snapshot;
    s_move (tx, TAKING);
    snapshot->number = number;
    s_queue_step (tx, snapshot->flags & FLAG_POSITIONS ? SNAPSHOT_TAKE_POSITION : SNAPSHOT_TAKE);
    if (snapshot->flags & FLAG_DURING)
        s_complete (self, tx, CLIENT_COMMITS_PAUSE, NULL);
}

void client_snapshot_answered (client_tx_t *tx, const client_branch_t *branch, const msg_t *message)
{
    ASSERT (message->type == MSG_EXEC_REPLY && message->exec_reply.code == TXC_OK);
    reservation_t *reservation = &tx->snapshot->reservations[branch - tx->branches];
    blob_destroy (&reservation->position);

    if (tx->snapshot->state == RESERVING) {
        reservation->epoch = message->epoch;
        reservation->era = message->exec_reply.era;
        reservation->lock = message->exec_reply.lock;
    } else if (tx->snapshot->flags & FLAG_POSITIONS && message->exec_reply.has_result)
        reservation->position = blob_ref (message->body);
}

client_tx_t *client_snapshot_reply (client_parts_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SNAPSHOT_READY || message->type == MSG_SNAPSHOT_CLOSED);
    client_tx_t *tx = tx_table_by_gtrid (self->table, &message->gtrid);
    snapshot_state_t asked_in = message->type == MSG_SNAPSHOT_READY ? OPENING : CLOSING;

    if (!tx || !tx->snapshot || tx->snapshot->state != asked_in)
        return NULL;
    if (message->snapshot_reply.attempt != tx->snapshot->attempt)
        return NULL; /* a late "whole" of an earlier attempt says nothing about the snapshots of this one */

    int code = message->snapshot_reply.code;
    if (code != TXC_OK)
        error_set (&tx->waits, code, "%s", message->error ? message->error->text : txc_strerror (code));

    if (code == TXC_OK && asked_in == OPENING)
        s_take (self, tx, message->snapshot_reply.number);
    else if (code == TXC_OK) {
        s_move (tx, READING);
        tx->waits.code = TXC_OK;
        s_complete (self, tx, TXC_OK, NULL);
    } else if (code == TXC_PENDING)
        tx->retry.tries = 1; /* the leader lives */
    else if (code == TXC_ESTALE || code == TXC_EOVERLOAD)
        s_back_off (self, tx);
    else
        s_fail (self, tx, &tx->waits);
    return tx;
}

/* --- choosing the resource managers --------------------------------------------------------- */

static int s_add_rm (client_tx_t *tx, const char *rm, errinfo_t *error)
{
    if (client_tx_branch (tx, rm))
        return TXC_OK;
    if (tx->n_branches < SNAPSHOT_RMS_MAX)
        return client_tx_branch_add (tx, rm) ? TXC_OK : error_no_memory (error);
    return error_set (error, TXC_ELIMIT, "a snapshot has at most %d databases: name fewer", SNAPSHOT_RMS_MAX);
}

static int s_add_named (client_tx_t *tx, const char *names, errinfo_t *error)
{
    for (const char *at = names;; at++) {
        char rm[RM_NAME_MAX + 1] = "";
        size_t size = strcspn (at, ",");
        if (size <= RM_NAME_MAX)
            memcpy (rm, at, size);

        if (!name_is_valid (rm))
            return error_set (error, TXC_EINVAL,
                              "the names of a snapshot's databases must be 1 to 31 characters of "
                              "[a-z0-9_-], with a comma and no space between them");

        int code = s_add_rm (tx, rm, error);
        at += size;
        if (code != TXC_OK || !*at)
            return code;
    }
}

/* Returns TXC_PENDING while the leader has not heard the agent of a registered resource manager.  A backup
 * without it could be incomplete. */
static int s_add_all (const client_parts_t *self, client_tx_t *tx, errinfo_t *error)
{
    uint32_t count;
    const rm_entry_t *entries = client_directory_listed (self->directory, &count);
    for (uint32_t i = 0; i < count; i++) {
        const char *rm = entries[i].rm;
        if (entries[i].endpoint[0])
            continue;
        error_set (error, TXC_PENDING,
                   "the agent of \"%s\" has not registered: start it, or name the snapshot's databases", rm);
        copy_text (error->rm, sizeof error->rm, rm);
        return TXC_PENDING;
    }

    for (uint32_t i = 0; i < count; i++)
        if (!entries[i].no_snapshots && s_add_rm (tx, entries[i].rm, error) != TXC_OK)
            return error->code;

    if (tx->n_branches == 0)
        return error_set (error, TXC_ENORM,
                          "no agent serves a database that has snapshots: see \"txctl status\"");
    return TXC_OK;
}

static void s_list (client_parts_t *self, client_tx_t *tx)
{
    errinfo_t error;
    int code = tx->n_branches > 0 ? TXC_OK : s_add_all (self, tx, &error);
    if (code == TXC_OK) {
        tx->waits.code = TXC_OK;
        s_reserve (tx);
    } else if (code == TXC_PENDING) {
        tx->waits = error;
        tx->retry.due_ms = self->context->now_ms + REPEAT_MS;
        client_directory_suspect_agent (self->directory);
    } else
        s_fail (self, tx, &error);
}

/* --- events ----------------------------------------------------------------------------------- */

uint64_t client_snapshot_send_due (client_parts_t *self, client_tx_t *tx)
{
    client_snapshot_t *snapshot = tx->snapshot;
    if (!s_is_trying (tx))
        return NEVER_MS;

    if (snapshot->state == LISTING)
        s_list (self, tx);
    if (snapshot->state == RESERVING && !client_tx_is_busy (tx))
        s_reserved (self, tx);
    if (snapshot->state == BACKING_OFF && tx->retry.due_ms <= self->context->now_ms)
        s_reserve (tx);

    /* With FLAG_DURING, the caller takes snapshots on its own connections now.  It has finished when its
     * second OP_SNAPSHOT waits. */
    if (snapshot->state == TAKING && !client_tx_is_busy (tx) && snapshot->operation)
        s_move (tx, CLOSING);
    if (client_snapshot_asks_leader (tx) && tx->retry.due_ms <= self->context->now_ms)
        s_ask_leader (self, tx);

    if (snapshot->state == FAILED)
        return NEVER_MS;
    if (!tx->retry.due_ms)
        return snapshot->wait_ms;
    return earlier_ms (tx->retry.due_ms, snapshot->wait_ms);
}

/* Accepts the first OP_SNAPSHOT if the transaction can become a snapshot.  Also accepts the second one, by
 * which a caller with FLAG_DURING says that it has taken its own snapshots. */
static int s_check_request (const client_parts_t *self, const client_tx_t *tx, errinfo_t *error)
{
    if (tx->rollback_only && tx->error.code < 0) {
        *error = tx->error;
        return error->code;
    }
    if (tx->rollback_only || tx->state != CLIENT_TX_ACTIVE)
        return error_set (error, TXC_EPROTO, "the transaction is over, or being ended");
    if (tx->snapshot && tx->snapshot->state == TAKING && !tx->snapshot->operation)
        return TXC_OK;
    if (tx->exported || tx->joined)
        return error_set (error, TXC_EPROTO, "a transaction of several processes cannot become a snapshot");
    if (tx->snapshot || tx->n_branches > 0 || tx->items.size > 0)
        return error_set (error, TXC_EPROTO,
                          "a snapshot must be the first work of its transaction: begin a new one");
    if (tx->gtrid.mode != MODE_2PC || tx->gtrid.recorded)
        return error_set (error, TXC_EINVAL,
                          "a snapshot commits nothing: begin it without the options mode and recorded");
    if (tx->deadline_ms <= self->context->now_ms)
        return error_set (error, TXC_ETIMEDOUT, "the transaction's time-out passed");
    return TXC_OK;
}

static int s_begin (client_parts_t *self, client_tx_t *tx, const client_event_t *event, errinfo_t *error)
{
    client_snapshot_t *snapshot = tx->snapshot = mem_calloc (1, sizeof *snapshot);
    snapshot->flags = event->flags;
    snapshot->pause_ms = event->pause_ms;
    snapshot->began_ms = self->context->now_ms;
    snapshot->wait_ms = self->context->now_ms + (event->timeout_ms ? event->timeout_ms : WAIT_MS);
    if (snapshot->wait_ms > tx->deadline_ms)
        snapshot->wait_ms = tx->deadline_ms;
    return event->rm ? s_add_named (tx, event->rm, error) : TXC_OK;
}

client_tx_t *client_snapshot_request (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_SNAPSHOT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (!tx) {
        context_complete (self->context, event->operation, TXC_EPROTO, NULL);
        return NULL;
    }

    errinfo_t error;
    int code = s_check_request (self, tx, &error);
    if (code == TXC_OK && !tx->snapshot)
        code = s_begin (self, tx, event, &error);

    if (code == TXC_OK)
        tx->snapshot->operation = event->operation;
    else {
        /* A caller that overlooks the error must not read without a snapshot. */
        if (tx->state == CLIENT_TX_ACTIVE)
            s_fail (self, tx, &error);
        context_complete (self->context, event->operation, code, &error);
    }
    return tx;
}

/* --- queries ---------------------------------------------------------------------------------- */

static const reservation_t *s_reservation (client_tx_t *tx, const char *rm)
{
    const client_branch_t *branch = tx && tx->snapshot ? client_tx_branch (tx, rm) : NULL;
    return branch ? &tx->snapshot->reservations[branch - tx->branches] : NULL;
}

uint64_t client_snapshot_lock (client_tx_t *tx, const char *rm)
{
    const reservation_t *reservation = s_reservation (tx, rm);
    return reservation ? reservation->lock : 0;
}

blob_t *client_snapshot_position (client_tx_t *tx, const char *rm)
{
    const reservation_t *reservation = s_reservation (tx, rm);
    return reservation && client_snapshot_is_whole (tx) ? reservation->position : NULL;
}
