/* SPDX-License-Identifier: Apache-2.0 */
/* server.c - the requests of sessions, and changes on their way into the log. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/server_private.h"

enum {
    CHANGES_MAX = 1024,      /* changes of one session that are not applied yet */
    ALL_CHANGES_MAX = 16384, /* such changes of all sessions */
    /* If the store keeps ALL_RESULTS_MAX results, each session may keep only FEW_RESULTS. */
    ALL_RESULTS_MAX = 1000000,
    FEW_RESULTS = 16,
    SKEW_MAX = 250 /* permille; assumed if the clocks are not trusted at all */
};

typedef struct change {
    list_t link, peer_link;
    kv_change_t what;
    uint64_t route, sent_ms; /* from the latest copy of the request; route 0: no answer is sent */
    uint64_t slot;           /* 0: it waits for caches */
    bool reaps;              /* it deletes the ephemeral entries of lapsed sessions */
} change_t;

static void s_granted (void *arg, const acquisition_t *acquisition);

kv_server_t *kv_server_new (kv_t *kv, const kv_server_config_t *config, update_t *update, uint64_t now_ms)
{
    ASSERT (!kv->listener.arg);
    kv_server_t *self = mem_calloc (1, sizeof *self);
    self->kv = kv;
    self->config = *config;
    self->due_ms = NEVER_MS;

    hash_init (&self->peers);
    hash_init (&self->interests);
    hash_init (&self->kept);
    hash_init (&self->watches);
    hash_init (&self->watched);
    list_init (&self->waiting);
    list_init (&self->proposed);
    list_init (&self->untold);
    list_init (&self->by_age);
    list_init (&self->woken);

    kv->listener = (kv_listener_t){.arg = self, .granted = s_granted, .changed = kv_watches_changed};
    kv_server_begin (self, update, now_ms);
    kv_caches_init (self);
    return self;
}

void kv_server_begin (kv_server_t *self, update_t *update, uint64_t now_ms)
{
    self->update = update;
    self->now_ms = now_ms;
}

kv_server_counts_t kv_server_counts (const kv_server_t *self)
{
    return (kv_server_counts_t){self->watches.count, self->n_copies, self->n_waiting};
}

/* --- peers --------------------------------------------------------------------------- */

kv_peer_t *kv_peer (const kv_server_t *self, uint64_t session)
{
    hash_node_t *at = hash_first (&self->peers, mix64 (session));
    return at ? CONTAINER (at, kv_peer_t, node) : NULL;
}

kv_peer_t *kv_peer_get (kv_server_t *self, uint64_t session)
{
    kv_peer_t *peer = kv_peer (self, session);
    if (peer)
        return peer;

    peer = mem_calloc (1, sizeof *peer);
    peer->session = session;
    list_init (&peer->changes);
    list_init (&peer->watches);
    list_init (&peer->kept);
    list_init (&peer->invalid);
    list_init (&peer->untold_link);
    hash_add (&self->peers, &peer->node, mix64 (session));
    return peer;
}

static void s_peer_remove (kv_server_t *self, kv_peer_t *peer)
{
    kv_cache_forget (self, peer);
    kv_watches_forget (self, peer);
    while (list_take_first (&peer->changes))
        continue; /* the changes are still proposed, but no longer belong to the peer */
    hash_remove (&self->peers, &peer->node);
    free (peer);
}

/* --- answers -------------------------------------------------------------------------- */

msg_t *kv_reply (kv_server_t *self, uint64_t route, uint64_t session, uint64_t number, int code)
{
    ASSERT (route != 0);
    msg_t *reply = update_message (self->update, MSG_KV_REPLY, route);
    reply->epoch = self->config.epoch;
    reply->kv_reply.session = session;
    reply->kv_reply.number = number;
    reply->kv_reply.code = code;
    return reply;
}

/* The lease is no longer than the one in the log, because a later leader waits only that long.  It is
 * shortened by the clock skew, because the leader's clock may be fast and the library's slow. */
uint32_t kv_lease_ms (const kv_server_t *self, uint64_t session)
{
    uint64_t lease_ms = kv_session_info (self->kv, session).lease_ms;
    uint32_t skew = self->config.clock_skew < SKEW_MAX ? self->config.clock_skew : SKEW_MAX;
    lease_ms = lease_ms < self->config.lease_ms ? lease_ms : self->config.lease_ms;
    lease_ms = lease_ms * (1000 - skew) / (1000 + skew);
    return lease_ms > 2 ? (uint32_t) lease_ms - 2 : 0; /* both clocks count whole milliseconds */
}

/* Sends the result of a request.  If result is NULL, the request is in the queue of a lock.  sent_ms is the
 * client's time of a copy of the request that has renewed the session, or 0. */
static void s_answer (kv_server_t *self, uint64_t route, const kv_user_t *user, uint64_t number,
                      const kv_result_t *result, uint64_t sent_ms)
{
    msg_t *reply = kv_reply (self, route, user->session, number, result ? result->code : TXC_PENDING);
    if (reply->kv_reply.code == TXC_PENDING) {
        const acquisition_t *acquisition = kv_acquisition_of (user, number);
        if (!acquisition)
            reply->kv_reply.code = TXC_ELOST;
        else if (acquisition->sequencer)
            reply->kv_reply.code = TXC_OK;
        reply->kv_reply.position = acquisition ? acquisition->sequencer : 0;
    } else
        reply->kv_reply.position = result->version;

    reply->kv_reply.sent_ms = sent_ms;
    reply->kv_reply.lease_ms = sent_ms ? kv_lease_ms (self, user->session) : 0;
}

static void s_granted (void *arg, const acquisition_t *acquisition)
{
    kv_server_t *self = arg;
    const kv_peer_t *peer = kv_peer (self, acquisition->session);
    if (peer && peer->route) /* without a route, the library learns of the grant when it asks again */
        kv_reply (self, peer->route, peer->session, acquisition->number, TXC_OK)->kv_reply.position =
            acquisition->sequencer;
}

/* --- changes --------------------------------------------------------------------------- */

static void s_change_remove (kv_server_t *self, change_t *change)
{
    kv_peer_t *peer = list_is_empty (&change->peer_link) ? NULL : kv_peer (self, change->what.session);
    if (peer)
        peer->n_changes--;
    self->n_changes--;
    if (!change->slot)
        self->n_waiting--;
    if (change->reaps)
        self->reaping = false;

    list_remove (&change->link);
    list_remove (&change->peer_link);
    kv_caches_release (self, change->what.items);
    blob_destroy (&change->what.items);
    free (change);
}

static void s_try_to_propose (kv_server_t *self, change_t *change)
{
    ASSERT (!change->slot);
    uint64_t until_ms = kv_caches_used_until (self, change->what.items);
    if (until_ms) {
        self->due_ms = until_ms < self->due_ms ? until_ms : self->due_ms;
        return;
    }

    self->n_waiting--;
    list_remove (&change->link);
    list_append (&self->proposed, &change->link);
    change->slot = self->config.propose (self->config.arg, &change->what);
}

static void s_try_to_propose_all (kv_server_t *self)
{
    self->due_ms = NEVER_MS;
    LIST_EACH (&self->waiting, link)
        s_try_to_propose (self, CONTAINER (link, change_t, link));
}

static change_t *s_submit (kv_server_t *self, const kv_change_t *what)
{
    change_t *change = mem_calloc (1, sizeof *change);
    change->what = *what;
    blob_ref (what->items);

    list_init (&change->peer_link);
    list_append (&self->waiting, &change->link);
    self->n_changes++;
    self->n_waiting++;

    kv_caches_hold (self, what->items);
    s_try_to_propose (self, change);
    return change;
}

void kv_server_submit (kv_server_t *self, const kv_change_t *change)
{
    s_submit (self, change);
}

/* Deletes the ephemeral entries of sessions that have lapsed, as many as one record takes. */
static void s_reap (kv_server_t *self)
{
    if (self->reaping || list_is_empty (&self->kv->orphans))
        return;

    buffer_t items = {0};
    LIST_EACH (&self->kv->orphans, orphan) {
        const list_t *entries = &CONTAINER (orphan, kv_user_t, orphan_link)->ephemerals;
        for (const list_t *link = entries->next; link != entries; link = link->next) {
            const kv_entry_t *entry = CONTAINER (link, const kv_entry_t, link);
            if (items.size + kv_item_size (entry->name, 0) > KV_ITEMS_MAX)
                break;
            kv_items_add (&items, KV_ITEM_DELETE, entry->name, entry->version, NULL, 0);
        }
    }

    kv_change_t what = {.items = kv_items_finish (&items)};
    s_submit (self, &what)->reaps = true;
    self->reaping = true;
    blob_destroy (&what.items);
}

void kv_server_applied (kv_server_t *self, uint64_t slot)
{
    LIST_EACH (&self->proposed, link) {
        change_t *change = CONTAINER (link, change_t, link);
        if (change->slot > slot)
            break;
        const kv_user_t *user = change->route ? kv_user (self->kv, change->what.session) : NULL;
        const kv_result_t *result = user ? kv_result (user, change->what.number) : NULL;
        if (result)
            s_answer (self, change->route, user, result->number, result, change->sent_ms);
        s_change_remove (self, change);
    }

    kv_watches_answer (self);
    s_reap (self);
}

static void s_send_lapsed (kv_server_t *self, uint64_t route, uint64_t session)
{
    msg_t *message = update_message (self->update, MSG_KV_RENEWED, route);
    message->epoch = self->config.epoch;
    message->kv_renewed.session = session;
    message->kv_renewed.code = TXC_ESESSION;
}

void kv_server_forget (kv_server_t *self, uint64_t session)
{
    kv_peer_t *peer = kv_peer (self, session);
    if (!peer)
        return;

    if (peer->route) /* so that its library knows at once */
        s_send_lapsed (self, peer->route, session);
    s_peer_remove (self, peer);
    s_try_to_propose_all (self);
}

bool kv_server_knows (const kv_server_t *self, uint64_t session)
{
    return kv_peer (self, session) || kv_user (self->kv, session);
}

uint32_t kv_server_waits (const kv_server_t *self, cache_wait_t *waits, uint32_t max)
{
    uint32_t n = 0;
    for (const list_t *link = self->waiting.next; link != &self->waiting && n < max; link = link->next) {
        const change_t *change = CONTAINER (link, const change_t, link);
        waits[n].gtrid = change->what.gtrid;
        if (kv_caches_explain (self, change->what.items, &waits[n]))
            n++;
    }
    return n;
}

void kv_server_tick (kv_server_t *self)
{
    if (self->due_ms <= self->now_ms)
        s_try_to_propose_all (self);
}

uint64_t kv_server_next_ms (const kv_server_t *self)
{
    return self->due_ms;
}

/* --- requests --------------------------------------------------------------------------- */

static change_t *s_pending (const kv_peer_t *peer, uint64_t number)
{
    for (list_t *link = peer ? peer->changes.next : NULL; link && link != &peer->changes; link = link->next)
        if (CONTAINER (link, change_t, peer_link)->what.number == number)
            return CONTAINER (link, change_t, peer_link);
    return NULL;
}

static bool s_is_overloaded (const kv_server_t *self, const kv_peer_t *peer, const kv_user_t *user,
                             const msg_t *message)
{
    /* The session keeps many results already, and this request would free none, because it does not raise the
     * session's mark. */
    bool hoards = user && user->n_results > FEW_RESULTS && message->kv_change.low <= user->low;
    bool has_its_share =
        peer->n_changes == CHANGES_MAX || (self->n_changes >= ALL_CHANGES_MAX && peer->n_changes > 0);
    bool is_beyond_window = message->kv_change.number - message->kv_change.low >= KV_WINDOW;
    return has_its_share || is_beyond_window || (hoards && self->kv->n_results >= ALL_RESULTS_MAX);
}

/* Returns the code with which a new request is refused, or TXC_OK.  Such a refusal is not in the log, so
 * another copy of the request may still succeed.  The client therefore takes only TXC_EINVAL and TXC_EPERM as
 * final, which every copy gets. */
static int s_check_new_change (const kv_server_t *self, const kv_peer_t *peer, const kv_user_t *user,
                               const msg_t *message, int refusal)
{
    const msg_kv_change_t *request = &message->kv_change;
    kv_item_t item;
    if (!kv_items_fit_request (kv_items_of (message->body), &item))
        return TXC_EINVAL;
    if (request->low > request->number || request->number == UINT64_MAX)
        return TXC_EINVAL;

    /* A session may release its locks even after its key has lost the right to them. */
    bool releases_own_lock = item.kind == KV_ITEM_UNLOCK && user && user->n_acquisitions > 0;
    if (message->denied && !releases_own_lock)
        return TXC_EPERM;

    bool frees_space = item.kind == KV_ITEM_UNLOCK || item.kind == KV_ITEM_DELETE;
    if (refusal != TXC_OK && !frees_space)
        return refusal;
    return s_is_overloaded (self, peer, user, message) ? TXC_EOVERLOAD : TXC_OK;
}

/* Handles a request of an open session that has no result yet. */
static void s_start_change (kv_server_t *self, kv_peer_t *peer, const kv_user_t *user, const msg_t *message,
                            int refusal)
{
    const msg_kv_change_t *request = &message->kv_change;
    change_t *change = s_pending (peer, request->number);
    if (change) {
        /* The request is a repetition.  This answer tells the client that it still talks to the leader. */
        kv_reply (self, message->route, request->session, request->number, TXC_ENOTREADY);
    } else {
        int code = s_check_new_change (self, peer, user, message, refusal);
        if (code != TXC_OK) {
            kv_reply (self, message->route, request->session, request->number, code);
            return;
        }

        kv_change_t what = {request->session, request->number, request->low, .quota = message->grant.quota,
                            .items = message->body};
        change = s_submit (self, &what);
        list_append (&peer->changes, &change->peer_link);
        peer->n_changes++;
    }

    change->route = message->route;
    change->sent_ms = request->sent_ms;
}

static void s_change (kv_server_t *self, kv_peer_t *peer, const msg_t *message, kv_session_t session,
                      int refusal)
{
    uint64_t number = message->kv_change.number, session_number = message->kv_change.session;
    uint64_t sent_ms = session == KV_SESSION_OPEN ? message->kv_change.sent_ms : 0;
    const kv_user_t *user = kv_user (self->kv, session_number);
    const kv_result_t *result = user ? kv_result (user, number) : NULL;

    /* This message goes first, so that the client tries again in a new session. */
    if (session == KV_SESSION_CLOSED)
        s_send_lapsed (self, message->route, session_number);

    if (result)
        s_answer (self, message->route, user, number, result, sent_ms);
    else if (user && number < user->low)
        update_refuse (self->update, message, TXC_OK, "the request is late");
    else if (session == KV_SESSION_CLOSED || session == KV_SESSION_UNKNOWN)
        kv_reply (self, message->route, session_number, number,
                  session == KV_SESSION_CLOSED ? TXC_ESESSION : TXC_UNKNOWN);
    else if (session == KV_SESSION_ENDING)
        update_refuse (self->update, message, TXC_OK,
                       "the session is being closed: the application asks again");
    else
        s_start_change (self, peer, user, message, refusal);
}

static void s_get (kv_server_t *self, kv_peer_t *peer, const msg_t *message)
{
    const char *name = message->kv_read.name;
    const kv_entry_t *entry = kv_entry (self->kv, name);
    bool exists = entry && !entry->deleted;
    bool keep = message->kv_read.keep && kv_cache_keep (self, peer, name);

    msg_t *reply =
        kv_reply (self, peer->route, peer->session, message->kv_read.number, exists ? TXC_OK : TXC_ENOENTRY);
    buffer_t items = {0};
    if (exists)
        kv_entry_add_item (entry, &items);
    reply->body = kv_items_finish (&items);
    reply->kv_reply.position = self->kv->position;
    reply->kv_reply.keep = keep;
    reply->kv_reply.invalidated = peer->invalidated;
}

static void s_read (kv_server_t *self, kv_peer_t *peer, const msg_t *message)
{
    uint64_t number = message->kv_read.number;
    const kv_user_t *user = kv_user (self->kv, peer->session);

    if (message->kv_read.what == READ_LOCK && user)
        s_answer (self, peer->route, user, number, NULL, message->kv_read.sent_ms);
    else if (message->kv_read.what == READ_LOCK || !kv_name_is_valid (message->kv_read.name))
        kv_reply (self, peer->route, peer->session, number, TXC_EINVAL);
    else if (message->denied)
        kv_reply (self, peer->route, peer->session, number, TXC_EPERM);
    else if (message->kv_read.what == READ_ENTRY)
        s_get (self, peer, message);
    else if (message->kv_read.what == READ_LIST)
        kv_list (self, message);
    else
        kv_watch (self, peer, message);
}

void kv_server_message (kv_server_t *self, const msg_t *message, kv_session_t session, int refusal)
{
    ASSERT (message->type == MSG_KV_CHANGE || message->type == MSG_KV_READ || message->type == MSG_KV_RENEW);
    uint64_t session_number = msg_kv_session (message);
    kv_peer_t *peer = session == KV_SESSION_OPEN ? kv_peer_get (self, session_number) : NULL;
    if (peer)
        peer->route = message->route;

    if (message->type == MSG_KV_CHANGE) {
        s_change (self, peer, message, session, refusal);
    } else if (!peer) {
        s_send_lapsed (self, message->route, session_number);
    } else if (message->type == MSG_KV_READ) {
        s_read (self, peer, message);
    } else {
        uint64_t n_awaited_before = self->n_copies + self->n_unheard;
        kv_cache_renew (self, peer, message);
        if (self->n_copies + self->n_unheard < n_awaited_before)
            s_try_to_propose_all (self);
    }
}

void kv_server_destroy (kv_server_t **self_p)
{
    kv_server_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    LIST_EACH (&self->waiting, link)
        s_change_remove (self, CONTAINER (link, change_t, link));
    LIST_EACH (&self->proposed, link)
        s_change_remove (self, CONTAINER (link, change_t, link));
    HASH_EACH (&self->peers, kv_peer_t, peer)
        s_peer_remove (self, peer);

    ASSERT (self->interests.count == 0 && self->n_copies == 0 && self->watches.count == 0);
    hash_fini (&self->peers);
    hash_fini (&self->interests);
    hash_fini (&self->kept);
    hash_fini (&self->watches);
    hash_fini (&self->watched);
    self->kv->listener = (kv_listener_t){0};
    free (self);
}
