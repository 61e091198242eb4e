/* SPDX-License-Identifier: Apache-2.0 */
/* begin.c - begins a transaction, and destroys its handle. */
#include "config.h"

#include "libtxcoord/transaction.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/options.h"
#include "libtxcoord/pools/pool.h"
#include "os/guest.h"

/* The latest transaction that this thread has begun, and has not destroyed.  It may have ended meanwhile. */
static _Thread_local char s_innermost[GTRID_MAX + 1];

static _Thread_local txc_tx_t *s_in_turn;

void tx_note_turn (txc_tx_t *handle)
{
    s_in_turn = handle;
}

/* The caller has the loop's lock. */
static void s_forget (loop_t *loop, uint64_t handle)
{
    shell_begin (&loop->shell, &(client_event_t){.op = OP_FORGET, .tx = handle}, NULL, NULL);
}

txc_tx_t *tx_new (engine_t *engine, uint64_t handle, const txc_tx_options_t *options, errinfo_t *error)
{
    txc_tx_t *self = calloc (1, sizeof *self);
    gtrid_t gtrid = client_gtrid (loop_lock (&engine->loop), handle);

    if (!self || !loop_attach (&engine->loop, &self->waiter)) {
        s_forget (&engine->loop, handle);
        loop_unlock (&engine->loop);
        engine_unref (&engine);
        free (self);
        error_no_memory (error);
        return NULL;
    }
    loop_unlock (&engine->loop);

    MAGIC_SET (self, TX_MAGIC);
    self->engine = engine;
    self->handle = handle;
    copy_text (self->label, sizeof self->label, options->name);
    self->options = *options;
    self->options.name = self->label;
    copy_text (self->parent, sizeof self->parent, options->parent);
    self->options.parent = self->parent;
    self->deadline_ms = shell_now_ms() + options->timeout_ms;
    self->cancel = (cancel_t){
        .state = options->batch ? CANCEL_TOO_LATE : CANCEL_POSSIBLE, .tx = handle, .waiter = &self->waiter};
    self->outcome = TXC_PENDING;

    if (!gtrid_is_none (&gtrid))
        gtrid_format (&gtrid, self->gtrid);
    return self;
}

/* Begins a transaction in the core.  Returns a reference to its engine, or NULL. */
static engine_t *s_begin (txc_client_t *client, const txc_tx_options_t *options, engine_answer_t *answer,
                          errinfo_t *error)
{
    client_event_t event = options_begin_event (options);
    engine_t *engine;

    /* The error is retryable, and a lost session opens again by itself.  So this call need not wait. */
    if (options->nonblocking) {
        engine = client_acquire (client, error);
        if (engine && engine_run (engine, &event, answer, error) != TXC_OK)
            engine_unref (&engine);
        return engine;
    }

    int rc = client_run (client, &event, answer, &engine, error);

    /* The session is still opening, or has too many transactions above its low-water mark.  This waits until
     * a begin can succeed. */
    client_event_t wait = {.op = OP_AWAIT_WINDOW, .timeout_ms = options->timeout_ms};
    while (rc == TXC_ENOTREADY && client_run (client, &wait, NULL, NULL, error) == TXC_OK)
        rc = client_run (client, &event, answer, &engine, error);
    return engine;
}

static int s_check (const txc_tx_options_t *options, errinfo_t *error)
{
    if (options->batch && options->recorded)
        return error_set (error, TXC_EINVAL,
                          "recorded and batch exclude each other, because a batch has no id before it runs");
    if (!s_in_turn || engine_is_inherited (s_in_turn->engine))
        return TXC_OK;

    tx_withdraw (s_in_turn, "a transaction could wait for the locks of this thread's batch");
    *error = s_in_turn->error;
    return error->code;
}

txc_tx_t *txc_tx_begin_sized (txc_client_t *client, const txc_tx_options_t *given, size_t size)
{
    errinfo_t error;
    txc_tx_options_t options;
    txc_tx_t *self = NULL;
    if (!client)
        error_set (&error, TXC_EINVAL, "the client is missing");
    else if (options_read (&options, given, size, &error) == TXC_OK && s_check (&options, &error) == TXC_OK) {
        char label[LABEL_MAX + 1];
        label_format (options.name, options.traceparent, label);
        options.name = label;
        options.traceparent = NULL;

        /* One thread runs many non-blocking transactions side by side, so these are not nested in each other.
         */
        bool follows_thread = !options.parent && !options.nonblocking;
        if (follows_thread)
            options.parent = s_innermost;

        engine_answer_t answer = {0};
        engine_t *engine = s_begin (client, &options, &answer, &error);
        self = engine ? tx_new (engine, answer.tx, &options, &error) : NULL;
        if (self && self->gtrid[0] && follows_thread)
            memcpy (s_innermost, self->gtrid, sizeof s_innermost);
    }

    if (!self)
        client_set_last_error (&error);
    return self;
}

/* Only this thread can end the branches on the application's connections.  Left open, they would become a
 * part of the next transaction there. */
void tx_give_connections_back (txc_tx_t *self)
{
    if (!enlist_has_callbacks (self))
        return;

    if (!self->options.nonblocking) {
        if (self->pending == OP_COMMIT)
            (void) !txc_tx_commit (self); /* The program has given up the outcome. */
        else if (self->pending == OP_DETACH)
            tx_operate (self, OP_DETACH);
        txc_tx_rollback (self);
    }

    if (!tx_is_at (self, STAGE_SUSPENDED))
        enlist_suspend (self);
    enlist_abandon (self);
    enlist_release (self);
}

static void s_leave_core (txc_tx_t *self)
{
    loop_t *loop = &self->engine->loop;
    tx_disarm (self);
    tx_give_connections_back (self);
    tx_report_abandonment (self);

    loop_lock (loop);
    self->pending = OP_NONE; /* No commit follows the statements that OP_FORGET interrupts. */
    s_forget (loop, self->handle);
    loop_detach (loop, &self->waiter);
    loop_unlock (loop);

    statement_set_destroy (&self->list);
    statement_set_destroy (&self->at_commit);
}

void txc_tx_destroy (txc_tx_t **self_p)
{
    if (!self_p || !*self_p)
        return;
    txc_tx_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CHECK (self, TX_MAGIC);

    int guest_state = guest_enter();
    if (self->gtrid[0] && strcmp (s_innermost, self->gtrid) == 0)
        memcpy (s_innermost, self->parent, sizeof s_innermost);

    for (tx_copy_t *copy; (copy = self->copies) != NULL; free (copy)) {
        self->copies = copy->next;
        free (copy->data.bytes);
    }

    /* In a forked child, the running calls belong to the parent, as the engine does. */
    if (!engine_is_inherited (self->engine))
        s_leave_core (self);

    loans_review (self->loans, self);
    MAGIC_CLEAR (self, TX_MAGIC);
    enlist_destroy (self);
    loans_return (&self->loans);
    engine_unref (&self->engine);
    tx_snapshot_destroy (&self->snapshot);
    free (self->for_caller);
    free (self);
    guest_leave (guest_state);
}
