/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/session.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/transaction.h"
#include "core/protocol/agent_lease.h"

enum {
    OPEN_WAIT_MS = 5000,      /* how long the caller waits for the opening, by default */
    CLOSE_WAIT_MS = 2000,     /* the same for the close */
    DEFAULT_LEASE_MS = 10000, /* if the leader names no lease */
    CLOSE_TRIES = 5,
    WINDOW_POLL_MS = 20, /* how often the leader is asked for its low-water mark while callers wait */
    KEEPALIVES = 3,      /* in the time of one lease */
    DRIFT_PART = 10      /* the client gives up this part of an agent lease, because its clock may be slow */
};

/* A caller of OP_AWAIT_WINDOW. */
typedef struct waiter {
    list_t link;
    uint64_t operation, wait_ms;
} waiter_t;

struct session {
    client_context_t *context;
    client_directory_t *directory;

    client_session_state_t state;
    uint64_t nonce, number, cluster;
    uint32_t lease_ms;
    uint64_t agents_until_ms; /* the end of the agent lease */
    list_t transactions;      /* those that are not over, in the order of n */
    uint64_t next_n;          /* of the next transaction */
    uint64_t low_water;       /* the low-water mark that the leader has recorded */
    retry_t retry;            /* of SESSION_OPEN, SESSION_KEEPALIVE or SESSION_CLOSE */
    uint64_t probe;           /* the number that keepalives carry; it grows when a newer answer is needed */
    /* The callers that wait, and until when.  An operation is 0 if none waits. */
    struct {
        uint64_t operation, wait_ms;
    } opening, closing;
    list_t waiters;   /* at most one for each thread of the application */
    uint64_t poll_ms; /* when the waiters are looked at next */
};

session_t *session_new (client_context_t *context, client_directory_t *directory, uint64_t nonce)
{
    session_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->context = context;
    self->directory = directory;
    self->nonce = nonce;
    list_init (&self->transactions);
    list_init (&self->waiters);
    self->next_n = self->low_water = 1;
    self->retry.due_ms = NEVER_MS;
    return self;
}

void session_destroy (session_t **self_p)
{
    session_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    for (list_t *link; (link = list_take_first (&self->waiters)) != NULL;)
        free (CONTAINER (link, waiter_t, link));
    free (self);
}

client_session_state_t session_state (const session_t *self)
{
    return self->state;
}

bool session_is_open (const session_t *self)
{
    return self->state == CLIENT_SESSION_OPEN;
}

bool session_is_registered (const session_t *self)
{
    return self->state == CLIENT_SESSION_OPEN || self->state == CLIENT_SESSION_CLOSING;
}

uint64_t session_number (const session_t *self)
{
    return self->number;
}

uint64_t session_cluster (const session_t *self)
{
    return self->cluster;
}

uint32_t session_lease_ms (const session_t *self)
{
    return self->lease_ms;
}

uint64_t session_next_n (session_t *self)
{
    if (self->next_n < self->low_water + WINDOW)
        return self->next_n++;

    /* The next keepalive tells the leader the new low-water mark, so it is sent at once. */
    self->retry.due_ms = self->context->now_ms;
    return 0;
}

/* Notes the low-water mark that the leader has recorded.  It can be lower than the one that session_low_water
 * computes. */
void session_note_low_water (session_t *self, uint64_t number, uint64_t low)
{
    if (number == self->number && low > self->low_water)
        self->low_water = low;
}

uint64_t session_low_water (const session_t *self)
{
    LIST_EACH (&self->transactions, link) {
        const client_tx_t *tx = CONTAINER (link, client_tx_t, session_link);
        if (tx->decision == TXC_PENDING)
            return tx->gtrid.n;
    }
    return self->next_n;
}

void session_add (session_t *self, client_tx_t *tx)
{
    ASSERT (tx->gtrid.session == self->number && tx->gtrid.n + 1 == self->next_n);
    list_append (&self->transactions, &tx->session_link);
}

client_tx_t *session_oldest (const session_t *self)
{
    if (list_is_empty (&self->transactions))
        return NULL;
    return CONTAINER (self->transactions.next, client_tx_t, session_link);
}

uint64_t session_lag (const session_t *self)
{
    ASSERT (session_is_open (self));
    return self->next_n - session_low_water_for_agents (self);
}

uint64_t session_low_water_for_agents (const session_t *self)
{
    const client_tx_t *oldest = session_oldest (self);
    return oldest ? oldest->gtrid.n : self->next_n;
}

/* Tells the leader which transactions still have time.  An agent cannot know that of a prepared branch that
 * it has only found.  Without memory, the keepalive says nothing of this. */
static void s_list_in_time (const session_t *self, msg_t *keepalive)
{
    uint64_t low = keepalive->session_keepalive.low;
    size_t size = (self->next_n - low + 7) / 8;
    keepalive->body = size > 0 ? blob_new (NULL, size) : NULL;
    keepalive->session_keepalive.next = size > 0 && !keepalive->body ? low : self->next_n;
    if (!keepalive->body)
        return;

    uint8_t *bits = memset (blob_edit (keepalive->body), 0, size);
    LIST_EACH (&self->transactions, link) {
        const client_tx_t *tx = CONTAINER (link, client_tx_t, session_link);
        if (tx->gtrid.n >= low && tx->deadline_ms > self->context->now_ms)
            bits[(tx->gtrid.n - low) / 8] |= (uint8_t) (1u << (tx->gtrid.n - low) % 8);
    }
}

/* Returns the shortest lease that keepalives must renew.  A client without a key needs no agent lease. */
static uint32_t s_shortest_lease_ms (const session_t *self)
{
    return self->context->config.key ? agent_lease_ms (self->lease_ms) : self->lease_ms;
}

/* Sends SESSION_OPEN until the session is open, then KEEPALIVE, and CLOSE until it is closed. */
static void s_request (session_t *self)
{
    ASSERT (self->state != CLIENT_SESSION_IDLE);
    msg_type_t type = MSG_SESSION_KEEPALIVE;
    if (self->state == CLIENT_SESSION_OPENING)
        type = MSG_SESSION_OPEN;
    else if (self->state == CLIENT_SESSION_CLOSING)
        type = MSG_SESSION_CLOSE;

    uint32_t tries = context_try_leader (self->context, &self->retry);
    msg_t *message = update_message (self->context->update, type, 0);
    if (type == MSG_SESSION_OPEN)
        message->session_open = (msg_session_open_t){.nonce = self->nonce, .key = self->context->config.key};
    else if (type == MSG_SESSION_CLOSE) {
        message->session_close.session = self->number;
        message->session_close.cluster = self->cluster;
    } else {
        message->session_keepalive.session = self->number;
        message->session_keepalive.cluster = self->cluster;
        message->session_keepalive.low = session_low_water (self);
        message->session_keepalive.probe = self->probe;
        message->session_keepalive.agent_keys = self->context->agent_keys;
        message->session_keepalive.sent_ms = self->context->now_ms;
        memcpy (message->session_keepalive.client, self->context->config.client,
                sizeof message->session_keepalive.client);
        s_list_in_time (self, message);
    }

    uint64_t wait = context_backoff (self->context, tries);
    if (self->state == CLIENT_SESSION_OPEN)
        wait = earlier_ms (wait, s_shortest_lease_ms (self) / 4);
    self->retry.due_ms = self->context->now_ms + wait;
}

uint64_t session_probe (session_t *self)
{
    ASSERT (session_is_registered (self));

    self->probe++;
    if (self->state == CLIENT_SESSION_OPEN)
        s_request (self);
    return self->probe;
}

bool session_has_agent_lease (const session_t *self)
{
    return session_is_open (self) && self->context->now_ms < self->agents_until_ms;
}

void session_ask_for_agent_lease (session_t *self)
{
    self->agents_until_ms = 0;
    if (!session_is_open (self) || !self->context->config.key)
        return;

    self->retry.tries = 0;
    s_request (self);
}

/* The lease counts from the sending of the keepalive, because its answer can have waited for any time.  A
 * leader that names no list tells no such time.  It cannot revoke a key, so the latest keepalive will do. */
static void s_take_agent_lease (session_t *self, const msg_session_alive_t *alive)
{
    const client_context_t *context = self->context;
    uint64_t sent_ms = alive->agent_keys ? alive->sent_ms : self->retry.sent_ms;
    bool is_for_this_list = alive->agent_keys == context->agent_keys && sent_ms >= context->agent_keys_ms;
    if (sent_ms == 0 || sent_ms > context->now_ms || (alive->agent_keys && !is_for_this_list))
        return;

    uint32_t lease_ms = agent_lease_ms (self->lease_ms);
    self->agents_until_ms = later_ms (self->agents_until_ms, sent_ms + lease_ms - lease_ms / DRIFT_PART);
}

static void s_close_completed (session_t *self)
{
    self->state = CLIENT_SESSION_IDLE;
    self->retry.due_ms = NEVER_MS;
    context_complete (self->context, self->closing.operation, TXC_OK, NULL);
    self->closing.operation = 0;
}

void session_open (session_t *self, const client_event_t *event)
{
    if (session_is_registered (self) && client_directory_is_known (self->directory)) {
        context_complete (self->context, event->operation, TXC_OK, NULL);
        return;
    }

    /* Only one caller can wait, because all threads of the library share the session. */
    if (self->opening.operation) {
        context_complete (self->context, event->operation, TXC_EPROTO, NULL);
        return;
    }

    self->opening.operation = event->operation;
    self->opening.wait_ms = self->context->now_ms + (event->timeout_ms ? event->timeout_ms : OPEN_WAIT_MS);

    if (self->state != CLIENT_SESSION_IDLE)
        return;
    self->state = CLIENT_SESSION_OPENING;
    self->retry.tries = 0;
    s_request (self);
}

void session_complete_open (session_t *self)
{
    if (!session_is_registered (self) || !client_directory_is_known (self->directory))
        return;
    context_complete (self->context, self->opening.operation, TXC_OK, NULL);
    self->opening.operation = 0;
}

void session_close (session_t *self, const client_event_t *event)
{
    self->closing.operation = event->operation;
    self->closing.wait_ms = self->context->now_ms + (event->timeout_ms ? event->timeout_ms : CLOSE_WAIT_MS);

    if (!session_is_registered (self)) {
        s_close_completed (self);
        return;
    }

    self->state = CLIENT_SESSION_CLOSING;
    self->retry.tries = 0;
    s_request (self);
}

void session_lost (session_t *self)
{
    if (self->state == CLIENT_SESSION_CLOSING) {
        s_close_completed (self);
        return;
    }

    self->state = CLIENT_SESSION_OPENING;
    self->number = 0;
    self->nonce = context_secret_number (self->context);
    self->next_n = self->low_water = 1;
    self->retry.tries = 0;
    s_request (self);
}

int session_opened (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_OPENED);
    const msg_session_opened_t *opened = &message->session_opened;

    if (self->state != CLIENT_SESSION_OPENING || opened->nonce != self->nonce)
        return TXC_ESTALE;
    if (opened->code == TXC_ESESSION)
        return TXC_ESESSION;

    self->context->refusal = opened->code;
    if (opened->code != TXC_OK || !opened->session || !opened->cluster)
        return opened->code; /* The request is repeated later. */

    leader_learn (&self->context->leader, opened->members, opened->n_members);
    self->state = CLIENT_SESSION_OPEN;
    while (list_take_first (&self->transactions)) /* They belong to the session before. */
        continue;

    self->number = opened->session;
    self->cluster = opened->cluster;
    self->lease_ms = opened->lease_ms ? opened->lease_ms : DEFAULT_LEASE_MS;
    self->next_n = self->low_water = 1;
    self->retry = (retry_t){.due_ms = self->context->now_ms + self->lease_ms / KEEPALIVES};

    client_directory_request_keys (self->directory, self->number);
    session_ask_for_agent_lease (self);
    session_complete_open (self);
    return TXC_OK;
}

int session_alive (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_ALIVE);
    const msg_session_alive_t *alive = &message->session_alive;

    if (!session_is_registered (self) || alive->session != self->number || alive->cluster != self->cluster)
        return TXC_ESTALE;
    if (alive->code == TXC_ESESSION)
        return TXC_ESESSION;

    leader_learn (&self->context->leader, alive->members, alive->n_members);
    if (alive->lease_ms) /* This leader may have a shorter lease than the last one. */
        self->lease_ms = alive->lease_ms;
    session_note_low_water (self, alive->session, alive->low);

    if (self->state == CLIENT_SESSION_CLOSING)
        return alive->code;

    /* The list of the agents' keys comes with the directory. */
    const client_context_t *context = self->context;
    bool has_other_keys =
        context->config.key && alive->agent_keys && alive->agent_keys != context->agent_keys;
    if (has_other_keys || alive->directory != client_directory_version (self->directory))
        client_directory_request (self->directory);
    s_take_agent_lease (self, alive);

    /* An answer that has waited long leaves little of the agent lease, or nothing. */
    uint64_t pause_ms = s_shortest_lease_ms (self) / KEEPALIVES;
    if (context->config.key && !has_other_keys && self->agents_until_ms < context->now_ms + 2 * pause_ms)
        pause_ms = earlier_ms (pause_ms, context->config.retry_ms);
    self->retry = (retry_t){.due_ms = context->now_ms + pause_ms};
    return alive->code;
}

static int s_why_not_open (const session_t *self, errinfo_t *error)
{
    if (self->context->refusal == TXC_OK)
        return error_set (error, TXC_ETIMEDOUT, "no coordinator answered in time");
    if (self->context->refusal == TXC_ENOTLEADER)
        return error_set (error, TXC_ENOTLEADER,
                          "the replicas of the coordinator that answer have no leader; do most of them "
                          "run, and reach each other?");
    return error_set (error, self->context->refusal, "the coordinator opens no session: %s",
                      txc_strerror (self->context->refusal));
}

static void s_expire (session_t *self)
{
    if (self->opening.operation && self->opening.wait_ms <= self->context->now_ms) {
        errinfo_t error;
        int code = s_why_not_open (self, &error);
        context_complete (self->context, self->opening.operation, code, &error);
        self->opening.operation = 0;
    }

    if (self->closing.operation && self->closing.wait_ms <= self->context->now_ms) {
        context_complete (self->context, self->closing.operation, TXC_ETIMEDOUT, NULL);
        self->closing.operation = 0;
    }
}

void session_renew_soon (session_t *self)
{
    if (self->retry.tries == 0)
        self->retry.due_ms = self->context->now_ms;
}

void session_hurry (session_t *self, uint64_t after_ms)
{
    bool is_unanswered = self->state != CLIENT_SESSION_IDLE && self->retry.tries > 0;
    if (is_unanswered && self->retry.due_ms > self->context->now_ms + after_ms)
        self->retry.due_ms = self->context->now_ms + after_ms;
}

/* Returns TXC_OK if the caller should try BEGIN again, TXC_PENDING if it must wait, or an error. */
static int s_check_window (const session_t *self, const waiter_t *waiter, errinfo_t *error)
{
    if (self->state == CLIENT_SESSION_OPENING && self->context->now_ms < waiter->wait_ms)
        return TXC_PENDING;
    if (!session_is_open (self))
        return error_set (error, TXC_ESESSION, "no session is open");

    if (self->next_n < self->low_water + WINDOW)
        return TXC_OK;

    /* An undecided transaction of this client fills the window.  The call fails at once, because its own
     * thread may be the one that has to end that transaction. */
    if (self->next_n >= session_low_water (self) + WINDOW)
        return error_set (error, TXC_EOVERLOAD,
                          "%d transactions have begun since the oldest open one of this client, and it gets "
                          "no further session: end that one",
                          WINDOW);

    if (waiter->wait_ms <= self->context->now_ms)
        return error_set (
            error, TXC_EOVERLOAD,
            "the coordinator has not confirmed the end of this client's last %d transactions in time",
            WINDOW);
    return TXC_PENDING;
}

/* The leader answers a keepalive before it has recorded the new low-water mark, so it must be asked again. */
static void s_poll_window (session_t *self)
{
    LIST_EACH (&self->waiters, link) {
        waiter_t *waiter = CONTAINER (link, waiter_t, link);
        errinfo_t error;
        int code = s_check_window (self, waiter, &error);
        if (code == TXC_PENDING)
            continue;

        context_complete (self->context, waiter->operation, code, code == TXC_OK ? NULL : &error);
        list_remove (link);
        free (waiter);
    }

    self->poll_ms = self->context->now_ms + WINDOW_POLL_MS;
    if (!list_is_empty (&self->waiters))
        session_renew_soon (self);
}

void session_await_window (session_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_AWAIT_WINDOW);
    waiter_t *waiter = calloc (1, sizeof *waiter);
    if (!waiter) {
        context_complete (self->context, event->operation, TXC_ENOMEM, NULL);
        return;
    }

    waiter->operation = event->operation;
    waiter->wait_ms =
        self->context->now_ms + (event->timeout_ms ? event->timeout_ms : self->context->config.timeout_ms);
    list_append (&self->waiters, &waiter->link);
    s_poll_window (self);
}

void session_tick (session_t *self)
{
    if (self->poll_ms <= self->context->now_ms)
        s_poll_window (self);
    s_expire (self);

    if (self->retry.due_ms > self->context->now_ms)
        return;
    if (self->state == CLIENT_SESSION_CLOSING && self->retry.tries > CLOSE_TRIES)
        s_close_completed (self); /* The leader closes the session when its lease ends. */
    else
        s_request (self);
}

uint64_t session_next_ms (const session_t *self)
{
    uint64_t next = self->retry.due_ms;
    INVARIANT ((self->state == CLIENT_SESSION_IDLE) == (next == NEVER_MS)); /* each request is repeated */

    if (self->opening.operation && self->opening.wait_ms < next)
        next = self->opening.wait_ms;
    if (self->closing.operation && self->closing.wait_ms < next)
        next = self->closing.wait_ms;
    if (!list_is_empty (&self->waiters) && self->poll_ms < next)
        next = self->poll_ms;
    return next;
}

uint64_t session_seal (const session_t *self, const gtrid_t *gtrid)
{
    return proof_seal (self->nonce, gtrid);
}
