/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/shell.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/heap.h"
#include "base/mem.h"

/* A step of the core with at most so many messages and completions needs no memory for them. */
enum { STEP_ROOM = 64 };

uint64_t shell_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_BOOTTIME, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

uint32_t shell_left_ms (uint64_t until_ms)
{
    uint64_t now_ms = shell_now_ms();
    uint64_t left_ms = until_ms > now_ms ? until_ms - now_ms : 1;
    return left_ms < UINT32_MAX ? (uint32_t) left_ms : UINT32_MAX;
}

bool shell_init (shell_t *self, client_t *core, link_t *link)
{
    self->core = core;
    self->link = link;
    self->notices = NULL;
    self->unsent = 0;
    update_init (&self->update);
    list_init (&self->done);
    return update_reserve (&self->update, STEP_ROOM);
}

void shell_fini (shell_t *self)
{
    ASSERT (list_is_empty (&self->done));
    update_fini (&self->update);
    client_destroy (&self->core);
    link_destroy (&self->link);
    free (self->notices);
}

/* Returns why a peer refuses this process's key, or NULL. */
static const char *s_refusal (const shell_t *self)
{
    /* Without a session, no replica has served this process, so the refusal of any replica counts. */
    client_status_t status;
    client_status (self->core, &status);
    return link_refusal (self->link, status.open ? client_leader (self->core) : NULL);
}

/* Core sees only that a peer is silent.  The keys can be the reason, or this process's lack of resources. */
static void s_explain_silence (const shell_t *self, client_call_t *call)
{
    errinfo_t *error = &call->error;
    if (error->code != TXC_UNKNOWN && error->code != TXC_ETIMEDOUT && error->code != TXC_ECONN)
        return;

    const char *refusal = s_refusal (self);
    const char *last_error = refusal ? refusal : link_last_error (self->link);
    if (!*last_error)
        return;

    char text[2 * sizeof error->text + 2];
    snprintf (text, sizeof text, "%s; %s", last_error, error->text);
    cut_copy (error->text, sizeof error->text, text);

    if (refusal && error->code == TXC_ETIMEDOUT)
        error->code = TXC_EPERM;
    if (refusal && call->code == TXC_ETIMEDOUT)
        call->code = TXC_EPERM;
}

/* Copies the results of a completion into the call.  The operation's number in the core is the call's
 * address. */
static void s_complete (shell_t *self, completion_t *completion)
{
    client_call_t *call = (client_call_t *) (uintptr_t) completion->operation;
    ASSERT (!call->done);
    call->code = completion->code;
    call->error = completion->error;
    s_explain_silence (self, call);

    if (call->error.code == TXC_OK)
        call->error.code = call->code;

    call->number = completion->number;
    call->body = completion->body;
    completion->body = NULL;
    list_append (&self->done, &call->completed);
}

static void s_carry_out (shell_t *self)
{
    update_t *update = &self->update;
    for (uint32_t i = 0; i < update->n_messages; i++) {
        const msg_t *message = &update->messages[i];
        const char *endpoint = message->route == ROUTE_LEADER ? client_leader (self->core)
                                                              : client_endpoint (self->core, message->route);
        ASSERT (endpoint != NULL);
        if (self->notices && message->route == ROUTE_LEADER)
            notices_follow (self->notices, self->link, endpoint, shell_now_ms());
        link_send (self->link, endpoint, message);
        self->unsent++;
    }

    for (uint32_t i = 0; i < update->n_completions; i++)
        s_complete (self, &update->completions[i]);
    update_clear (update);
}

void shell_begin (shell_t *self, client_event_t *event, client_call_t *call, uint64_t *tx)
{
    event->now_ms = shell_now_ms();
    event->operation = (uint64_t) (uintptr_t) call;
    client_step (self->core, event, tx, &self->update);

    /* A request that waits for a connection sends nothing, but only a turn of the shell opens its link. */
    if (self->update.n_messages == 0 && link_must_connect (self->link, self->core, event->now_ms))
        self->unsent++;
    s_carry_out (self);
}

static void s_take_message (void *arg, const msg_t *message)
{
    shell_t *self = arg;
    client_event_t event = {.op = OP_MESSAGE, .now_ms = shell_now_ms(), .message = message};
    client_step (self->core, &event, NULL, &self->update);
    s_carry_out (self);
}

static bool s_take_refusal (void *arg, uint64_t agent, const char *why)
{
    shell_t *self = arg;
    errinfo_t error;
    error_set (&error, TXC_EPERM, "%s", why);
    client_event_t event = {.op = OP_REFUSED, .now_ms = shell_now_ms(), .route = agent, .error = &error};
    int rc = client_step (self->core, &event, NULL, &self->update);
    s_carry_out (self);
    return rc == TXC_OK;
}

static void s_take_change (void *arg, uint64_t agent, uint64_t connection, bool is_drained)
{
    shell_t *self = arg;
    client_event_t event = {.op = OP_LINK,
                            .now_ms = shell_now_ms(),
                            .route = agent,
                            .connection = connection,
                            .is_drained = is_drained};
    client_step (self->core, &event, NULL, &self->update);
    s_carry_out (self);
}

static void s_tick (shell_t *self)
{
    uint64_t now_ms = shell_now_ms();
    if (now_ms < client_next_ms (self->core))
        return;
    client_event_t event = {.op = OP_TICK, .now_ms = now_ms};
    client_step (self->core, &event, NULL, &self->update);
    s_carry_out (self);
    link_visit_refusals (self->link, s_take_refusal, self);
    link_close_others (self->link, self->core); /* every keepalive is a tick */
}

void shell_turn (shell_t *self)
{
    /* Receive after sending, because a send can clear the signal of a socket that has a message.  Receive
     * before the tick, so that no request is repeated whose answer has already arrived. */
    do {
        self->unsent = 0;
        link_flush (self->link, shell_now_ms());
        while (link_receive (self->link, s_take_message, self))
            continue;
        s_tick (self);
        link_visit_changes (self->link, self->core, s_take_change, self);
    } while (self->unsent > 0);
}

uint64_t shell_next_ms (const shell_t *self)
{
    return earlier_ms (client_next_ms (self->core), link_next_ms (self->link));
}
