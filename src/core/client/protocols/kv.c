/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/kv.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/tables/cache.h"
#include "core/client/tables/session.h"

enum {
    REQUEST_WAIT_MS = 30000, /* a change may wait for an election, and then for a lease */
    ALIKE_MAX = 32, /* among so many of the latest requests a watch looks for one that asks the same */
    AGAIN_MS = 1000 /* a request that waits at the leader is repeated so often */
};

/* The numbers of reads begin here.  They are apart from those of changes, which have a low-water mark. */
#define FIRST_READ (UINT64_C (1) << 62)

typedef enum request_state {
    REQUEST_CHANGING, /* A change has no answer yet. */
    REQUEST_READING,  /* A read or a watch has no answer yet. */
    REQUEST_QUEUED,   /* The leader has queued the request for a lock. */
    REQUEST_GRANTED,  /* The application has the lock. */
    REQUEST_LOST,     /* The lock has ended with the session. */
    REQUEST_AWAITING  /* A caller waits for the state of a lock to change, which needs no message. */
} request_state_t;

typedef struct request {
    hash_node_t node;
    list_t link; /* in client_kv.all */

    /* A change is in client_kv.unanswered, and an AWAITING request in client_kv.awaiting.  Watches that ask
     * the same form a ring. */
    list_t list_link;
    heap_node_t timer;
    uint8_t state; /* request_state_t */

    /* For a change, this is its kv_item_kind_t.  For a read, it says what is read.  For AWAITING, it is the
     * lock_state_t that the caller has seen. */
    uint8_t kind;
    bool keep;       /* the answer of this read is for the cache */
    bool tries_only; /* the caller does not wait for this lock */
    bool overdue;    /* the time-out has passed, but the request still waits for the leader's first answer */
    int refusal;     /* why the leader does not take the request yet */
    uint64_t number, session, cluster;
    uint64_t operation; /* the operation to complete; 0: no caller waits for the request */
    uint64_t caller;    /* identifies the waiting thread; 0: the request cannot be interrupted */
    uint64_t deadline_ms;
    uint64_t heard_ms; /* when a leader has last said that the request waits there; 0: never */
    retry_t retry;

    /* A watch has its position here, a lock its sequencer, and an AWAITING request the number of its lock. */
    uint64_t position;
    blob_t *items;
    char name[KV_NAME_MAX + 1];
} request_t;

struct client_kv {
    client_context_t *context;
    session_t *session;

    uint64_t numbers, reads; /* of the last change, and of the last read */
    hash_t requests;
    list_t all;
    list_t unanswered; /* changes, in the order of their numbers */
    list_t awaiting;   /* calls that wait for the state of a lock to change */
    heap_t timers;
    uint32_t n_locks;  /* of this session: held, or waited for */
    uint64_t until_ms; /* the end of the lease under which they are held */
    retry_t renewal;   /* of KV_RENEW */
    uint64_t named;    /* the last session that has asked for a lock or a cache */
    enum { CACHE_UNUSED, CACHE_ASKED, CACHE_ON } caching;
    client_cache_t cache;
};

static bool s_is_lock (const request_t *request)
{
    return request->state != REQUEST_READING && request->state != REQUEST_AWAITING &&
           kv_item_kind_is_lock (request->kind);
}

static bool s_is_watch (const request_t *request)
{
    return request->state == REQUEST_READING && request->kind == READ_WATCH;
}

static request_t *s_find (const client_kv_t *self, uint64_t number)
{
    hash_node_t *at = hash_first (&self->requests, mix64 (number));
    return at ? CONTAINER (at, request_t, node) : NULL;
}

static void s_remove (client_kv_t *self, request_t *request)
{
    if (s_is_watch (request) && request->retry.due_ms != NEVER_MS && !list_is_empty (&request->list_link)) {
        /* The next watch in the ring now sends the query that they share. */
        request_t *next = CONTAINER (request->list_link.next, request_t, list_link);
        next->retry.due_ms = 0;
        heap_set (&self->timers, &next->timer, 0);
    }

    if (s_is_lock (request) && request->state != REQUEST_LOST)
        self->n_locks--;
    hash_remove (&self->requests, &request->node);
    heap_set (&self->timers, &request->timer, NEVER_MS);
    list_remove (&request->link);
    list_remove (&request->list_link);
    blob_destroy (&request->items);
    free (request);
}

client_kv_t *client_kv_new (client_context_t *context, session_t *session)
{
    client_kv_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->context = context;
    self->session = session;
    self->reads = FIRST_READ;
    self->renewal.due_ms = NEVER_MS;

    hash_init (&self->requests);
    heap_init (&self->timers);
    list_init (&self->all);
    list_init (&self->unanswered);
    list_init (&self->awaiting);
    client_cache_init (&self->cache);
    return self;
}

void client_kv_destroy (client_kv_t **self_p)
{
    client_kv_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    LIST_EACH (&self->all, link)
        s_remove (self, CONTAINER (link, request_t, link));
    ASSERT (self->n_locks == 0);

    hash_fini (&self->requests);
    heap_fini (&self->timers);
    client_cache_fini (&self->cache);
    free (self);
}

/* --- the lease --------------------------------------------------------------------------- */

lock_state_t client_kv_lock_state (const client_kv_t *self, uint64_t lock, uint64_t now_ms)
{
    const request_t *request = s_find (self, lock);
    if (!request || request->state != REQUEST_GRANTED)
        return LOCK_LOST;
    return now_ms < self->until_ms ? LOCK_HELD : LOCK_UNCERTAIN;
}

uint64_t client_kv_sequencer (const client_kv_t *self, uint64_t lock)
{
    const request_t *request = s_find (self, lock);
    return request ? request->position : 0;
}

static void s_set_timer (client_kv_t *self, request_t *request)
{
    heap_set (&self->timers, &request->timer, earlier_ms (request->retry.due_ms, request->deadline_ms));
}

/* Completes the call if the state is no longer the one that its caller has seen. */
static void s_look (client_kv_t *self, request_t *request)
{
    lock_state_t state = client_kv_lock_state (self, request->position, self->context->now_ms);
    if (state == request->kind && request->deadline_ms > self->context->now_ms) {
        request->retry.due_ms = state == LOCK_HELD ? self->until_ms : NEVER_MS;
        s_set_timer (self, request);
        return;
    }

    update_complete (self->context->update, request->operation, TXC_OK)->number = state;
    s_remove (self, request);
}

static void s_look_all (client_kv_t *self)
{
    LIST_EACH (&self->awaiting, link)
        s_look (self, CONTAINER (link, request_t, list_link));
}

/* The leader has renewed the session, for a message that left at sent_ms. */
static void s_leased (client_kv_t *self, uint64_t sent_ms, uint32_t lease_ms)
{
    if (!lease_ms || sent_ms > self->context->now_ms || sent_ms + lease_ms <= self->until_ms)
        return;

    self->until_ms = sent_ms + lease_ms;
    s_look_all (self);
}

static void s_renew (client_kv_t *self)
{
    self->renewal.due_ms = NEVER_MS;
    if (self->n_locks == 0 && self->caching != CACHE_ON)
        return;

    ASSERT (session_is_open (self->session));
    uint32_t tries = context_try_leader (self->context, &self->renewal);

    msg_t *message = update_message (self->context->update, MSG_KV_RENEW, ROUTE_LEADER);
    message->epoch = self->cache.epoch;
    message->kv_renew.session = session_number (self->session);
    message->kv_renew.cluster = session_cluster (self->session);
    message->kv_renew.sent_ms = self->context->now_ms;
    message->kv_renew.invalidated = self->cache.invalidated;

    uint64_t wait_ms = context_backoff (self->context, tries);
    uint64_t most_ms = session_lease_ms (self->session) / 10;
    self->renewal.due_ms = self->context->now_ms + earlier_ms (wait_ms, most_ms) + 1;
}

/* Takes the epoch of a leader's answer, and returns true if the cache now belongs to that epoch.  Sets
 * *is_new if the cache was emptied for a new leader, which waits until it hears of this. */
static bool s_epoch (client_kv_t *self, epoch_t epoch, bool *is_new)
{
    int order = epoch_compare (epoch, self->cache.epoch);
    if (order > 0)
        client_cache_reset (&self->cache, epoch);
    *is_new = order > 0 && self->caching != CACHE_UNUSED;
    return order >= 0;
}

bool client_kv_renewed (client_kv_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_KV_RENEWED);
    uint64_t sent_ms = message->kv_renewed.sent_ms;
    if (!session_is_open (self->session) || message->kv_renewed.session != session_number (self->session) ||
        sent_ms > self->context->now_ms)
        return true;

    if (message->kv_renewed.code != TXC_OK)
        return false;

    s_leased (self, sent_ms, message->kv_renewed.lease_ms);
    bool is_new;
    bool is_current = s_epoch (self, message->epoch, &is_new);
    bool acknowledges = is_current && client_cache_renewed (&self->cache, message);

    /* An acknowledgement that is lost is repeated, until the list of invalidations is empty.  Only the answer
     * to a KV_RENEW has sent_ms.  A body lists invalidations that are not acknowledged yet. */
    if (sent_ms && !(is_current && message->body)) {
        uint32_t lease_ms =
            message->kv_renewed.lease_ms ? message->kv_renewed.lease_ms : session_lease_ms (self->session);
        self->renewal.tries = 0;

        /* A new leader changes no entry until each cache has found it.  So a cache renews more often. */
        uint64_t pause_ms = lease_ms / 3;
        if (self->caching == CACHE_ON)
            pause_ms = earlier_ms (pause_ms, AGAIN_MS);
        self->renewal.due_ms = later_ms (sent_ms + pause_ms, self->context->now_ms + 1);
    }

    if (is_new || acknowledges) {
        self->renewal.tries = 0;
        s_renew (self);
    }
    return true;
}

/* --- sending ------------------------------------------------------------------------------ */

static void s_send_change (client_kv_t *self, const request_t *request)
{
    uint64_t low = CONTAINER (self->unanswered.next, request_t, list_link)->number;
    if (request->number - low >= KV_WINDOW)
        return;

    msg_t *message = update_message (self->context->update, MSG_KV_CHANGE, ROUTE_LEADER);
    message->kv_change.session = request->session;
    message->kv_change.cluster = request->cluster;
    message->kv_change.number = request->number;
    message->kv_change.low = low;
    message->kv_change.sent_ms = self->context->now_ms;
    message->body = blob_ref (request->items);
}

static void s_send_read (client_kv_t *self, const request_t *request, bool again)
{
    msg_t *message = update_message (self->context->update, MSG_KV_READ, ROUTE_LEADER);
    message->kv_read.session = request->session;
    message->kv_read.cluster = request->cluster;
    message->kv_read.number = request->number;
    message->kv_read.what = request->state == REQUEST_QUEUED ? READ_LOCK : request->kind;
    message->kv_read.after = s_is_watch (request) ? request->position : 0;
    message->kv_read.sent_ms = self->context->now_ms;
    message->kv_read.keep = request->keep;
    message->kv_read.again = again;
    memcpy (message->kv_read.name, request->name, sizeof request->name);
}

/* quiet: a watch that is not answered until something changes, so that it costs one message. */
static void s_send (client_kv_t *self, request_t *request, bool quiet)
{
    uint64_t wait =
        quiet ? AGAIN_MS
              : context_backoff (self->context, context_try_leader (self->context, &request->retry));

    if (request->state == REQUEST_CHANGING)
        s_send_change (self, request);
    else
        s_send_read (self, request, !quiet);

    request->retry.due_ms = self->context->now_ms + earlier_ms (wait, AGAIN_MS);
    s_set_timer (self, request);
}

static request_t *s_add (client_kv_t *self, request_state_t state, uint64_t operation, uint32_t wait_ms)
{
    request_t *request = mem_calloc (1, sizeof *request);
    request->state = (uint8_t) state;
    request->number = state == REQUEST_CHANGING ? ++self->numbers : ++self->reads;
    request->session = session_number (self->session);
    request->cluster = session_cluster (self->session);
    request->operation = operation;
    request->deadline_ms = wait_ms == UINT32_MAX ? NEVER_MS : self->context->now_ms + wait_ms;

    hash_add (&self->requests, &request->node, mix64 (request->number));
    list_append (&self->all, &request->link);
    list_init (&request->list_link);
    if (state != REQUEST_READING)
        list_append (state == REQUEST_CHANGING ? &self->unanswered : &self->awaiting, &request->list_link);
    return request;
}

/* Sends a change.  Takes `items`, which is the encoded item. */
static request_t *s_change (client_kv_t *self, const kv_item_t *item, blob_t *items, uint64_t operation,
                            uint32_t wait_ms)
{
    request_t *request = s_add (self, REQUEST_CHANGING, operation, wait_ms);
    request->items = items;
    request->kind = item->kind;
    memcpy (request->name, item->name, sizeof request->name);
    s_send (self, request, false);
    return request;
}

/* Sends a change of the library's own, which has no data and must not be left out. */
static void s_own_change (client_kv_t *self, const kv_item_t *item, uint64_t operation, uint32_t wait_ms)
{
    buffer_t items = {0};
    kv_items_add (&items, item->kind, item->name, item->number, NULL, 0);
    s_change (self, item, kv_items_finish (&items), operation, wait_ms);
}

/* Encodes a caller's item.  NULL: there is no memory. */
static blob_t *s_encode (const kv_item_t *item)
{
    blob_t *items = blob_new (NULL, kv_item_size (item->name, item->size));
    if (!items)
        return NULL;

    buffer_t room = {.bytes = blob_edit (items), .room = blob_size (items)};
    kv_items_add (&room, item->kind, item->name, item->number, item->data, item->size);
    return items;
}

/* Gives up a lock, or the request for it.  The unlock is repeated until the leader knows. */
static void s_unlock (client_kv_t *self, request_t *lock, uint64_t operation, uint32_t wait_ms)
{
    kv_item_t item = {.kind = KV_ITEM_UNLOCK, .number = lock->number};
    ASSERT (s_is_lock (lock) && lock->state != REQUEST_LOST &&
            lock->session == session_number (self->session));

    memcpy (item.name, lock->name, sizeof item.name);
    s_remove (self, lock);
    s_look_all (self);
    s_own_change (self, &item, operation, wait_ms);
}

/* --- operations ------------------------------------------------------------------------------ */

static uint32_t s_wait_ms (const client_kv_t *self)
{
    return self->context->config.request_ms ? self->context->config.request_ms : REQUEST_WAIT_MS;
}

static void s_fail (client_kv_t *self, uint64_t operation, int code, const char *text)
{
    errinfo_t error;
    error_set (&error, code, "%s", text);
    context_complete (self->context, operation, code, &error);
}

/* Others may wait for this process: a keepalive names it to operators. */
static void s_introduce (client_kv_t *self)
{
    if (self->named != session_number (self->session))
        session_renew_soon (self->session);
    self->named = session_number (self->session);
}

static void s_begin_change (client_kv_t *self, const client_event_t *event)
{
    const kv_item_t *item = event->item;
    bool locks = kv_item_kind_is_lock (item->kind);
    ASSERT (locks || kv_item_changes_entry (item));

    /* The number of a lock's item says whether the request waits in the queue, or only tries. */
    bool waits = locks && item->number;

    blob_t *items = s_encode (item);
    if (!items) {
        context_complete (self->context, event->operation, TXC_ENOMEM, NULL);
        return;
    }

    request_t *request =
        s_change (self, item, items, event->operation, waits ? event->timeout_ms : s_wait_ms (self));
    request->tries_only = locks && !waits;
    request->caller = locks ? event->caller : 0;

    if (!locks)
        return;

    self->n_locks++;
    s_introduce (self);
    if (self->renewal.due_ms == NEVER_MS)
        self->renewal.due_ms = self->context->now_ms + session_lease_ms (self->session) / 4;
}

/* Threads that watch the same prefix at the same position share one query.  False: there is none yet. */
static bool s_join (client_kv_t *self, request_t *watch)
{
    list_t *link = watch->link.prev;
    for (unsigned i = 0; i < ALIKE_MAX && link != &self->all; i++, link = link->prev) {
        request_t *other = CONTAINER (link, request_t, link);
        if (!s_is_watch (other) || other->position != watch->position ||
            strcmp (other->name, watch->name) != 0)
            continue;

        list_append (&other->list_link, &watch->list_link);
        watch->retry.due_ms = NEVER_MS;
        s_set_timer (self, watch);
        return true;
    }
    return false;
}

static void s_begin_read (client_kv_t *self, const client_event_t *event)
{
    const kv_item_t *item = event->item;
    bool keep = event->flags & FLAG_CACHED;
    bool watches = event->op == OP_ENTRY_WATCH;

    if (keep && client_cache_answer (&self->cache, item->name, self->context->now_ms, self->context->update,
                                     event->operation))
        return;

    if (keep && self->caching == CACHE_UNUSED) {
        self->caching = CACHE_ASKED;
        s_introduce (self);
        s_own_change (self, &(kv_item_t){.kind = KV_ITEM_CACHE, .name = "/"}, 0, UINT32_MAX);
    }

    /* A watch that cannot wait long is answered at once, so its caller learns whether there is a leader. */
    bool quiet = watches && event->timeout_ms > 2 * AGAIN_MS;

    request_t *request =
        s_add (self, REQUEST_READING, event->operation, watches ? event->timeout_ms : s_wait_ms (self));
    request->kind = event->op == OP_ENTRY_LIST ? READ_LIST : READ_ENTRY;
    if (watches)
        request->kind = READ_WATCH;
    request->keep = keep;
    request->caller = event->caller;
    request->position = item->number;
    memcpy (request->name, item->name, sizeof request->name);

    if (!quiet || !s_join (self, request))
        s_send (self, request, quiet);
}

static void s_release (client_kv_t *self, const client_event_t *event)
{
    request_t *lock = s_find (self, event->lock);
    ASSERT (lock && (lock->state == REQUEST_GRANTED || lock->state == REQUEST_LOST));
    if (lock->state == REQUEST_GRANTED) {
        s_unlock (self, lock, event->operation, s_wait_ms (self));
        return;
    }

    s_remove (self, lock);
    s_fail (self, event->operation, TXC_ELOST, "the lock was lost before: the session's lease has ended");
}

static void s_interrupt (client_kv_t *self, uint64_t caller)
{
    ASSERT (caller);
    LIST_EACH (&self->all, link) {
        request_t *request = CONTAINER (link, request_t, link);
        if (request->caller != caller || !request->operation)
            continue;

        s_fail (self, request->operation, TXC_ECANCELED, "the call was interrupted");
        if (s_is_lock (request))
            s_unlock (self, request, 0, UINT32_MAX); /* the leader may have granted it already */
        else
            s_remove (self, request);
        return; /* a thread makes one call at a time */
    }
}

void client_kv_event (client_kv_t *self, const client_event_t *event)
{
    if (event->op == OP_INTERRUPT) {
        s_interrupt (self, event->caller);
        context_complete (self->context, event->operation, TXC_OK, NULL);
    } else if (event->op == OP_LOCK_RELEASE) {
        s_release (self, event);
    } else if (event->op == OP_LOCK_AWAIT) {
        request_t *request = s_add (self, REQUEST_AWAITING, event->operation, event->timeout_ms);
        request->position = event->lock;
        request->kind = event->seen;
        request->caller = event->caller;
        s_look (self, request);
    } else if (!session_is_open (self->session))
        s_fail (self, event->operation, TXC_ESESSION, "no session is open");
    else if (event->op == OP_KV_CHANGE)
        s_begin_change (self, event);
    else
        s_begin_read (self, event);
}

/* --- answers ---------------------------------------------------------------------------------- */

/* Returns the explanation of the code with which the leader has refused the request. */
static const char *s_text (const request_t *request, int code)
{
    switch (code) {
    case TXC_ELIMIT:
        if (request->state == REQUEST_READING)
            return "the entries have more than 16 MiB: use a longer prefix";
        return KV_QUOTA_TEXT;
    case TXC_ELOCKED:
        return "another acquisition holds the lock, or waits for it";
    case TXC_ECONFLICT:
        return "the entry does not have the expected version";
    case TXC_EPERM:
        return "the keyring does not grant this name to this key (names=, read=)";
    case TXC_FORGOTTEN:
        return "the changes after this position are no longer known: begin again with position 0";
    case TXC_UNKNOWN:
        return "the coordinator no longer knows the session, so the change may have happened: read the entry";
    default:
        return txc_strerror (code);
    }
}

static void s_finish (client_kv_t *self, request_t *request, int code, const msg_t *reply)
{
    if (request->operation) {
        completion_t *completion = update_complete (self->context->update, request->operation, code);
        if (code != TXC_OK)
            error_set (&completion->error, code, "%s: %s", request->name, s_text (request, code));
        completion->number = reply ? reply->kv_reply.position : request->position;
        completion->body = reply ? blob_ref (reply->body) : NULL;
    }

    s_remove (self, request);
}

/* The leader has answered that the request is waiting there, so the request is repeated only after
 * AGAIN_MS. */
static void s_waits (client_kv_t *self, request_t *request)
{
    request->heard_ms = self->context->now_ms + 1;
    if (request->overdue)
        request->deadline_ms = self->context->now_ms;

    request->retry.tries = 0;
    request->retry.due_ms = self->context->now_ms + AGAIN_MS;
    s_set_timer (self, request);
}

/* The caller is told that it has the lock only while the lease says so. */
static void s_lock_reply (client_kv_t *self, request_t *lock, const msg_t *reply)
{
    int code = reply->kv_reply.code;
    if (code != TXC_OK && code != TXC_PENDING) {
        s_finish (self, lock, code == TXC_ELOST || code == TXC_UNKNOWN ? TXC_ESESSION : code, NULL);
        return;
    }

    lock->state = REQUEST_QUEUED;
    list_remove (&lock->list_link);
    s_waits (self, lock);
    if (code == TXC_PENDING)
        return;

    /* The lock is granted, but the lease has run out, so the client asks again.  It does so at once after a
     * grant that the leader has sent unasked, because such a grant has no sent_ms, and renews no lease. */
    if (self->until_ms <= self->context->now_ms) {
        lock->retry.due_ms =
            self->context->now_ms + (reply->kv_reply.sent_ms ? self->context->config.retry_ms : 0);
        s_set_timer (self, lock);
        return;
    }

    lock->state = REQUEST_GRANTED;
    lock->position = reply->kv_reply.position;
    heap_set (&self->timers, &lock->timer, NEVER_MS);
    update_complete (self->context->update, lock->operation, TXC_OK)->number = lock->number;
    lock->operation = 0;
}

/* The answer holds for all watches of the ring. */
static void s_share (client_kv_t *self, request_t *watch, const msg_t *reply)
{
    LIST_EACH (&watch->list_link, link) {
        request_t *other = CONTAINER (link, request_t, list_link);
        if (reply->kv_reply.code != TXC_PENDING) {
            s_finish (self, other, reply->kv_reply.code, reply);
            continue;
        }

        other->heard_ms = self->context->now_ms + 1;
        if (other->position < reply->kv_reply.position)
            other->position = reply->kv_reply.position;
    }
}

static void s_take_reply (client_kv_t *self, request_t *request, const msg_t *message)
{
    int code = message->kv_reply.code;
    bool later = code == TXC_ENOTREADY || code == TXC_EOVERLOAD || code == TXC_ENOSPACE;

    if (s_is_watch (request) && !later)
        s_share (self, request, message);

    if (later) {
        request->refusal = code; /* another copy of the request may be taken */
        request->retry.tries = 0;
    } else if (s_is_lock (request)) {
        s_lock_reply (self, request, message);
    } else if (code == TXC_PENDING) {
        if (s_is_watch (request) && request->position < message->kv_reply.position)
            request->position = message->kv_reply.position;
        s_waits (self, request);
    } else if (request->state == REQUEST_CHANGING && request->kind == KV_ITEM_UNLOCK) {
        s_finish (self, request, code == TXC_OK ? TXC_OK : TXC_ELOST, NULL);
    } else {
        if (request->state == REQUEST_READING && request->keep)
            client_cache_fill (&self->cache, request->name, message);
        s_finish (self, request, code, message);
    }
}

void client_kv_reply (client_kv_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_KV_REPLY);
    bool renews = false;
    if (session_is_open (self->session) && message->kv_reply.session == session_number (self->session)) {
        s_leased (self, message->kv_reply.sent_ms, message->kv_reply.lease_ms);
        s_epoch (self, message->epoch, &renews);
    }

    request_t *request = s_find (self, message->kv_reply.number);
    if (request && request->session == message->kv_reply.session && request->state <= REQUEST_QUEUED) {
        if (request->state == REQUEST_CHANGING && request->kind == KV_ITEM_CACHE &&
            message->kv_reply.code == TXC_OK) {
            self->caching = CACHE_ON;
            renews = true;
        }
        s_take_reply (self, request, message);
    }

    if (renews)
        s_renew (self);
}

/* --- time, and the end of the session ------------------------------------------------------------ */

void client_kv_end (client_kv_t *self)
{
    LIST_EACH (&self->all, link) {
        request_t *request = CONTAINER (link, request_t, link);
        bool changes_entry = request->state == REQUEST_CHANGING && request->kind <= KV_ITEM_DELETE;
        if (request->state == REQUEST_GRANTED) {
            request->state = REQUEST_LOST;
            self->n_locks--;
        } else if (request->state == REQUEST_CHANGING && request->kind == KV_ITEM_UNLOCK)
            s_finish (self, request,
                      session_state (self->session) == CLIENT_SESSION_CLOSING ? TXC_OK : TXC_ELOST, NULL);
        else if (request->state <= REQUEST_QUEUED && !changes_entry)
            s_finish (self, request, TXC_ESESSION, NULL);
    }

    ASSERT (self->n_locks == 0);
    s_look_all (self);

    self->until_ms = self->renewal.tries = 0;
    self->renewal.due_ms = NEVER_MS;
    self->caching = CACHE_UNUSED;
    client_cache_reset (&self->cache, (epoch_t){0});
}

/* True if a leader is known to have the request.  For a watch, only a recent answer counts, because its
 * process may have been paused. */
static bool s_is_heard (const client_kv_t *self, const request_t *request)
{
    if (!request->heard_ms)
        return false;
    return !s_is_watch (request) || self->context->now_ms < request->heard_ms + 3 * AGAIN_MS;
}

static void s_give_up (client_kv_t *self, request_t *request)
{
    uint64_t operation = request->operation;
    const char *why = "no leader has answered in time";
    if (request->refusal == TXC_ENOTREADY)
        why = "the change waits for a cache, or for the log";
    else if (request->refusal != TXC_OK)
        why = txc_strerror (request->refusal);
    errinfo_t error;

    if (s_is_watch (request) && s_is_heard (self, request)) {
        s_finish (self, request, TXC_OK, NULL);
    } else if (s_is_lock (request)) {
        bool busy = request->state == REQUEST_QUEUED && !request->tries_only;
        error_set (&error, busy ? TXC_ELOCKED : TXC_ETIMEDOUT, "%s: %s", request->name,
                   busy ? "the lock was not free in time" : why);
        context_complete (self->context, operation, error.code, &error);
        s_unlock (self, request, 0, UINT32_MAX);
    } else if (request->state == REQUEST_CHANGING && request->kind == KV_ITEM_UNLOCK) {
        s_fail (self, operation, TXC_ETIMEDOUT,
                "no leader has answered in time: the library goes on releasing the lock");
        request->operation = 0;
        request->deadline_ms = NEVER_MS;
        s_set_timer (self, request);
    } else {
        bool changes = request->state == REQUEST_CHANGING;
        error_set (&error, changes ? TXC_UNKNOWN : TXC_ETIMEDOUT, "%s: %s%s", request->name, why,
                   changes ? "; the change may have happened, or may yet happen" : "");
        context_complete (self->context, operation, error.code, &error);
        s_remove (self, request);
    }
}

void client_kv_tick (client_kv_t *self)
{
    for (heap_node_t *node; (node = heap_pop (&self->timers, self->context->now_ms)) != NULL;) {
        request_t *request = CONTAINER (node, request_t, timer);
        bool waits = s_is_watch (request) || (s_is_lock (request) && !request->tries_only);

        if (request->state == REQUEST_AWAITING)
            s_look (self, request);
        else if (request->deadline_ms > self->context->now_ms)
            s_send (self, request, false);
        else if (!s_is_heard (self, request) && !request->overdue && waits) {
            /* The caller's time-out limits the wait for a change or a lock, but not for the first answer. */
            request->overdue = true;
            request->deadline_ms = self->context->now_ms + s_wait_ms (self);
            s_send (self, request, false);
        } else
            s_give_up (self, request);
    }

    if (self->renewal.due_ms <= self->context->now_ms)
        s_renew (self);
}

void client_kv_hurry (client_kv_t *self, uint64_t after_ms)
{
    uint64_t due_ms = self->context->now_ms + after_ms;
    LIST_EACH (&self->all, link) {
        request_t *request = CONTAINER (link, request_t, link);
        if (request->state > REQUEST_QUEUED || request->retry.due_ms <= due_ms ||
            request->retry.due_ms == NEVER_MS)
            continue;

        request->retry.due_ms = due_ms;
        s_set_timer (self, request);
    }

    if (self->renewal.due_ms != NEVER_MS && self->renewal.due_ms > due_ms)
        self->renewal.due_ms = due_ms;
}

uint64_t client_kv_next_ms (const client_kv_t *self)
{
    return earlier_ms (heap_next_ms (&self->timers), self->renewal.due_ms);
}
