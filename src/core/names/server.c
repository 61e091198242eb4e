/* Requests of sessions, and changes on their way into the log. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/names/server_private.h"

enum {
    CHANGES_MAX = 1024, /* of one session that are not applied yet */
    ALL_CHANGES_MAX = 16384,
    ALL_RESULTS_MAX = 1000000, /* from there on, a session may keep only a few: */
    FEW_RESULTS = 16,
    SKEW_MAX = 250 /* permille; assumed if the clocks are not trusted at all */
};

typedef struct change {
    list_t link, peer_link;
    names_change_t what;
    uint64_t route, sent_ms; /* from the latest copy of the request; route 0: no answer is sent */
    uint64_t slot;           /* 0: it waits for caches */
    bool reaps;
} change_t;

static void s_granted (void *arg, const acquisition_t *acquisition);

names_server_t *names_server_new (names_t *names, const names_server_config_t *config, update_t *update,
                                  uint64_t now_ms)
{
    ASSERT (!names->listener.arg);
    names_server_t *self = mem_calloc (1, sizeof *self);
    self->names = names;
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
    names->listener = (names_listener_t){.arg = self, .granted = s_granted, .changed = names_watches_changed};
    names_server_begin (self, update, now_ms);
    names_caches_init (self);
    return self;
}

void names_server_begin (names_server_t *self, update_t *update, uint64_t now_ms)
{
    self->update = update;
    self->now_ms = now_ms;
}

names_server_counts_t names_server_counts (const names_server_t *self)
{
    return (names_server_counts_t){self->watches.count, self->n_copies, self->n_waiting};
}

/* --- peers --------------------------------------------------------------------------- */

names_peer_t *names_peer (const names_server_t *self, uint64_t session)
{
    hash_node_t *at = hash_first (&self->peers, mix64 (session));
    return at ? CONTAINER (at, names_peer_t, node) : NULL;
}

names_peer_t *names_peer_get (names_server_t *self, uint64_t session)
{
    names_peer_t *peer = names_peer (self, session);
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

static void s_peer_remove (names_server_t *self, names_peer_t *peer)
{
    names_cache_forget (self, peer);
    names_watches_forget (self, peer);
    while (list_take_first (&peer->changes))
        continue; /* the changes are still proposed, but no longer belong to the peer */
    hash_remove (&self->peers, &peer->node);
    free (peer);
}

/* --- answers -------------------------------------------------------------------------- */

msg_t *names_reply (names_server_t *self, uint64_t route, uint64_t session, uint64_t number, int code)
{
    ASSERT (route != 0);
    msg_t *reply = update_message (self->update, MSG_NAMES_REPLY, route);
    reply->epoch = self->config.epoch;
    reply->names_reply.session = session;
    reply->names_reply.number = number;
    reply->names_reply.code = code;
    return reply;
}

/* The lease is no longer than the one in the log, because a later leader waits only that long.  It is
 * shortened by the clock skew, because the leader's clock may be fast and the library's slow. */
uint32_t names_lease_ms (const names_server_t *self, uint64_t session)
{
    uint64_t lease_ms = names_standing (self->names, session).lease_ms;
    uint32_t skew = self->config.clock_skew < SKEW_MAX ? self->config.clock_skew : SKEW_MAX;
    lease_ms = lease_ms < self->config.lease_ms ? lease_ms : self->config.lease_ms;
    lease_ms = lease_ms * (1000 - skew) / (1000 + skew);
    return lease_ms > 2 ? (uint32_t) lease_ms - 2 : 0; /* both clocks count whole milliseconds */
}

/* Tells what has come of a request.  result NULL: it has joined a queue.  sent_ms: of a copy of the request
 * that has renewed the session; 0: none has. */
static void s_answer (names_server_t *self, uint64_t route, const names_user_t *user, uint64_t number,
                      const names_result_t *result, uint64_t sent_ms)
{
    msg_t *reply = names_reply (self, route, user->session, number, result ? result->code : TXC_PENDING);
    if (reply->names_reply.code == TXC_PENDING) {
        const acquisition_t *acquisition = names_acquisition_of (user, number);
        reply->names_reply.code = !acquisition ? TXC_ELOST : acquisition->sequencer ? TXC_OK : TXC_PENDING;
        reply->names_reply.position = acquisition ? acquisition->sequencer : 0;
    } else
        reply->names_reply.position = result->version;
    reply->names_reply.sent_ms = sent_ms;
    reply->names_reply.lease_ms = sent_ms ? names_lease_ms (self, user->session) : 0;
}

static void s_granted (void *arg, const acquisition_t *acquisition)
{
    names_server_t *self = arg;
    const names_peer_t *peer = names_peer (self, acquisition->session);
    if (peer && peer->route) /* without a route, the library learns of the grant when it asks again */
        names_reply (self, peer->route, peer->session, acquisition->number, TXC_OK)->names_reply.position =
            acquisition->sequencer;
}

/* --- changes --------------------------------------------------------------------------- */

static void s_change_remove (names_server_t *self, change_t *change)
{
    names_peer_t *peer = list_is_empty (&change->peer_link) ? NULL : names_peer (self, change->what.session);
    if (peer)
        peer->n_changes--;
    self->n_changes--;
    self->n_waiting -= !change->slot;
    self->reaping &= !change->reaps;
    list_remove (&change->link);
    list_remove (&change->peer_link);
    names_caches_release (self, change->what.items);
    blob_destroy (&change->what.items);
    free (change);
}

static void s_try (names_server_t *self, change_t *change)
{
    ASSERT (!change->slot);
    uint64_t until_ms = names_caches_used_until (self, change->what.items);
    if (until_ms) {
        self->due_ms = until_ms < self->due_ms ? until_ms : self->due_ms;
        return;
    }
    self->n_waiting--;
    list_remove (&change->link);
    list_append (&self->proposed, &change->link);
    change->slot = self->config.propose (self->config.arg, &change->what);
}

static void s_try_all (names_server_t *self)
{
    self->due_ms = NEVER_MS;
    LIST_EACH (&self->waiting, link)
        s_try (self, CONTAINER (link, change_t, link));
}

static change_t *s_submit (names_server_t *self, const names_change_t *what)
{
    change_t *change = mem_calloc (1, sizeof *change);
    change->what = *what;
    blob_ref (what->items);
    list_init (&change->peer_link);
    list_append (&self->waiting, &change->link);
    self->n_changes++;
    self->n_waiting++;
    names_caches_hold (self, what->items);
    s_try (self, change);
    return change;
}

void names_server_submit (names_server_t *self, const names_change_t *change)
{
    s_submit (self, change);
}

/* Deletes the ephemeral nodes of sessions that have lapsed, as many as one record takes. */
static void s_reap (names_server_t *self)
{
    if (self->reaping || list_is_empty (&self->names->orphans))
        return;
    buffer_t items = {0};
    LIST_EACH (&self->names->orphans, orphan) {
        const list_t *nodes = &CONTAINER (orphan, names_user_t, orphan_link)->ephemerals;
        for (const list_t *link = nodes->next; link != nodes; link = link->next) {
            const names_node_t *node = CONTAINER (link, const names_node_t, link);
            if (items.size + name_item_size (node->name, 0) > NAME_ITEMS_MAX)
                break;
            name_items_add (&items, NAME_DELETE, node->name, node->version, NULL, 0);
        }
    }
    names_change_t what = {.items = name_items_finish (&items)};
    self->reaping = s_submit (self, &what)->reaps = true;
    blob_destroy (&what.items);
}

void names_server_applied (names_server_t *self, uint64_t slot)
{
    LIST_EACH (&self->proposed, link) {
        change_t *change = CONTAINER (link, change_t, link);
        if (change->slot > slot)
            break;
        const names_user_t *user = change->route ? names_user (self->names, change->what.session) : NULL;
        const names_result_t *result = user ? names_result (user, change->what.number) : NULL;
        if (result)
            s_answer (self, change->route, user, result->number, result, change->sent_ms);
        s_change_remove (self, change);
    }
    names_watches_answer (self);
    s_reap (self);
}

static void s_say_lapsed (names_server_t *self, uint64_t route, uint64_t session)
{
    msg_t *message = update_message (self->update, MSG_NAMES_RENEWED, route);
    message->epoch = self->config.epoch;
    message->names_renewed.session = session;
    message->names_renewed.code = TXC_ESESSION;
}

void names_server_forget (names_server_t *self, uint64_t session)
{
    names_peer_t *peer = names_peer (self, session);
    if (!peer)
        return;
    if (peer->route) /* so that its library knows at once */
        s_say_lapsed (self, peer->route, session);
    s_peer_remove (self, peer);
    s_try_all (self);
}

bool names_server_knows (const names_server_t *self, uint64_t session)
{
    return names_peer (self, session) || names_user (self->names, session);
}

uint32_t names_server_waits (const names_server_t *self, cache_wait_t *waits, uint32_t max)
{
    uint32_t n = 0;
    for (const list_t *link = self->waiting.next; link != &self->waiting && n < max; link = link->next) {
        const change_t *change = CONTAINER (link, const change_t, link);
        waits[n].gtrid = change->what.gtrid;
        n += names_caches_explain (self, change->what.items, &waits[n]);
    }
    return n;
}

void names_server_tick (names_server_t *self)
{
    if (self->due_ms <= self->now_ms)
        s_try_all (self);
}

uint64_t names_server_next_ms (const names_server_t *self)
{
    return self->due_ms;
}

/* --- requests --------------------------------------------------------------------------- */

static change_t *s_pending (const names_peer_t *peer, uint64_t number)
{
    for (list_t *link = peer ? peer->changes.next : NULL; link && link != &peer->changes; link = link->next)
        if (CONTAINER (link, change_t, peer_link)->what.number == number)
            return CONTAINER (link, change_t, peer_link);
    return NULL;
}

static bool s_is_overloaded (const names_server_t *self, const names_peer_t *peer, const names_user_t *user,
                             const msg_t *message)
{
    bool hoards = user && user->n_results > FEW_RESULTS && message->names_change.low <= user->low;
    return peer->n_changes == CHANGES_MAX || (self->n_changes >= ALL_CHANGES_MAX && peer->n_changes > 0) ||
           message->names_change.number - message->names_change.low >= NAMES_WINDOW ||
           (hoards && self->names->n_results >= ALL_RESULTS_MAX);
}

/* A refusal that is not in the log says nothing of other copies of the request.  So the library takes only
 * those as final that every copy gets: TXC_EINVAL and TXC_EPERM. */
static void s_change (names_server_t *self, names_peer_t *peer, const msg_t *message, names_session_t session,
                      int refusal)
{
    uint64_t number = message->names_change.number, of = message->names_change.session;
    uint64_t sent_ms = session == NAMES_SESSION_OPEN ? message->names_change.sent_ms : 0;
    const names_user_t *user = names_user (self->names, of);
    const names_result_t *result = user ? names_result (user, number) : NULL;
    change_t *change = s_pending (peer, number);
    name_item_t item;
    if (session == NAMES_SESSION_CLOSED) /* first, so that its caller tries again in a new session */
        s_say_lapsed (self, message->route, of);
    if (result)
        s_answer (self, message->route, user, number, result, sent_ms);
    else if (user && number < user->low)
        update_refuse (self->update, message, TXC_OK, "the request is late");
    else if (session == NAMES_SESSION_CLOSED || session == NAMES_SESSION_UNKNOWN)
        names_reply (self, message->route, of, number,
                     session == NAMES_SESSION_CLOSED ? TXC_ESESSION : TXC_UNKNOWN);
    else if (session == NAMES_SESSION_ENDING)
        update_refuse (self->update, message, TXC_OK,
                       "the session is being closed: the application asks again");
    else if (!change && (!name_items_fit_request (name_items_of (message->body), &item) ||
                         message->names_change.low > number || number == UINT64_MAX))
        names_reply (self, message->route, of, number, TXC_EINVAL);
    else if (!change && message->denied && !(item.kind == NAME_UNLOCK && user && user->n_acquisitions))
        names_reply (self, message->route, of, number, TXC_EPERM);
    else if (!change && refusal != TXC_OK && item.kind != NAME_UNLOCK && item.kind != NAME_DELETE)
        names_reply (self, message->route, of, number, refusal); /* its library goes on asking */
    else if (!change && s_is_overloaded (self, peer, user, message))
        names_reply (self, message->route, of, number, TXC_EOVERLOAD);
    else {
        if (change) /* so that its library knows that this is still the leader */
            names_reply (self, message->route, of, number, TXC_ENOTREADY);
        else {
            names_change_t what = {of, number, message->names_change.low, .quota = message->grant.quota,
                                   .items = message->body};
            change = s_submit (self, &what);
            list_append (&peer->changes, &change->peer_link);
            peer->n_changes++;
        }
        change->route = message->route;
        change->sent_ms = sent_ms;
    }
}

static void s_get (names_server_t *self, names_peer_t *peer, const msg_t *message)
{
    const char *name = message->names_read.name;
    const names_node_t *node = names_node (self->names, name);
    bool exists = node && !node->deleted;
    bool keep = message->names_read.keep && names_cache_keep (self, peer, name);
    msg_t *reply = names_reply (self, peer->route, peer->session, message->names_read.number,
                                exists ? TXC_OK : TXC_ENONODE);
    buffer_t items = {0};
    if (exists)
        names_node_add_item (node, &items);
    reply->body = name_items_finish (&items);
    reply->names_reply.position = self->names->position;
    reply->names_reply.keep = keep;
    reply->names_reply.invalidated = peer->invalidated;
}

static void s_read (names_server_t *self, names_peer_t *peer, const msg_t *message)
{
    uint64_t number = message->names_read.number;
    const names_user_t *user = names_user (self->names, peer->session);
    if (message->names_read.what == READ_LOCK && user)
        s_answer (self, peer->route, user, number, NULL, message->names_read.sent_ms);
    else if (message->names_read.what == READ_LOCK || !node_name_is_valid (message->names_read.name))
        names_reply (self, peer->route, peer->session, number, TXC_EINVAL);
    else if (message->denied)
        names_reply (self, peer->route, peer->session, number, TXC_EPERM);
    else if (message->names_read.what == READ_NODE)
        s_get (self, peer, message);
    else if (message->names_read.what == READ_LIST)
        names_list (self, message);
    else
        names_watch (self, peer, message);
}

void names_server_message (names_server_t *self, const msg_t *message, names_session_t session, int refusal)
{
    ASSERT (message->type == MSG_NAMES_CHANGE || message->type == MSG_NAMES_READ ||
            message->type == MSG_NAMES_RENEW);
    uint64_t of = msg_names_session (message);
    names_peer_t *peer = session == NAMES_SESSION_OPEN ? names_peer_get (self, of) : NULL;
    if (peer)
        peer->route = message->route;
    if (message->type == MSG_NAMES_CHANGE) {
        s_change (self, peer, message, session, refusal);
    } else if (!peer) {
        s_say_lapsed (self, message->route, of);
    } else if (message->type == MSG_NAMES_READ) {
        s_read (self, peer, message);
    } else {
        uint64_t obstacles = self->n_copies + self->n_unheard;
        names_cache_renew (self, peer, message);
        if (self->n_copies + self->n_unheard < obstacles)
            s_try_all (self);
    }
}

void names_server_destroy (names_server_t **self_p)
{
    names_server_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    LIST_EACH (&self->waiting, link)
        s_change_remove (self, CONTAINER (link, change_t, link));
    LIST_EACH (&self->proposed, link)
        s_change_remove (self, CONTAINER (link, change_t, link));
    hash_cursor_t cursor;
    for (hash_node_t *at = hash_begin (&self->peers, &cursor); at; at = hash_step (&self->peers, &cursor))
        s_peer_remove (self, CONTAINER (at, names_peer_t, node));
    ASSERT (self->interests.count == 0 && self->n_copies == 0 && self->watches.count == 0);
    hash_fini (&self->peers);
    hash_fini (&self->interests);
    hash_fini (&self->kept);
    hash_fini (&self->watches);
    hash_fini (&self->watched);
    self->names->listener = (names_listener_t){0};
    free (self);
}
