/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/sessions.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/directory.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/key_holder.h"
#include "core/coordinator/tables/log_trust.h"

enum {
    /* A LowWater record is written when the mark has moved by this many transactions, or at a keepalive. */
    LOW_WATER_STEP = 1024,
    /* A peer that has used up its share of sessions is refused for this long, without counting them again. */
    GREEDY_MS = 1000,
    /* After the keepalive of an outdated library, its connection gets no new session for this long. */
    OUTDATED_MS = 600000,
    /* The leader looks for ended transactions when the mark has passed an eighth of the session's
       transactions. */
    PRUNE_PART = 8,
    MARKERS_KEPT_MS = 60000 /* see sessions_keep_markers */
};

/* A session that was proposed, but is not open yet. */
typedef struct opening {
    list_t link;
    uint64_t slot;
    uint64_t route, peer; /* the client that waits for it */
    uint64_t nonce;
} opening_t;

/* What the latest keepalive has said of the time-outs; see SessionKeepalive in txcoord.proto. */
typedef struct time_outs {
    uint64_t low, next;
    blob_t *in_time;
    uint32_t limit_ms;         /* of the client's key; 0: none */
    uint64_t awaited_until_ms; /* until then, the first keepalive can still come; 0: it has come */
} time_outs_t;

/* Each session of the applied state has a lease, also after its close. */
typedef struct lease {
    hash_node_t node;
    uint64_t session;
    session_lease_state_t state;
    uint64_t until_ms;
    uint64_t told_low;                /* the latest low-water mark that the client has sent */
    uint64_t pruned_low;              /* told_low at the last search for ended transactions */
    uint64_t n_after_pruning;         /* how many transactions remained after that search */
    uint64_t proposed_low;            /* of the last proposed LowWater record */
    uint64_t route, peer;             /* of the client (msg_t) */
    char client[CLIENT_NAME_MAX + 1]; /* the process, for operators */
    uint64_t markers_until_ms;        /* see sessions_keep_markers; 0: they end with the session */
    uint64_t outdated_until_ms;       /* see OUTDATED_MS */
    time_outs_t time_outs;
    key_holder_t holder;
} lease_t;

struct sessions {
    replica_context_t *context;
    const state_t *state;
    const log_trust_t *trust;
    gtx_table_t *table;
    directory_t *directory;
    const kv_server_t *kv_server;

    hash_t leases; /* by the number of the session */
    list_t openings;
    uint64_t lease_due_ms;      /* when leases are checked next */
    uint64_t greedy;            /* the last peer that was found to have used up its share of sessions */
    uint64_t greedy_until_ms;   /* until this time, `greedy` is refused without counting its sessions again */
    uint64_t outdated_until_ms; /* the latest one of all leases */
};

/* mix64 is a bijection, so equal hashes mean equal numbers. */
static lease_t *s_find (const sessions_t *self, uint64_t session)
{
    hash_node_t *node = hash_first (&self->leases, mix64 (session));
    return node ? CONTAINER (node, lease_t, node) : NULL;
}

static lease_t *s_lease (const sessions_t *self, const state_session_t *session)
{
    lease_t *lease = s_find (self, session->number);
    ASSERT (lease != NULL);
    return lease;
}

static lease_t *s_add_lease (sessions_t *self, const state_session_t *session)
{
    lease_t *lease = mem_calloc (1, sizeof *lease);
    lease->session = session->number;
    lease->told_low = lease->pruned_low = session->low;
    hash_add (&self->leases, &lease->node, mix64 (session->number));
    return lease;
}

static void s_free_lease (lease_t *lease)
{
    blob_destroy (&lease->time_outs.in_time);
    free (lease);
}

/* Frees the leases of the sessions that the state has forgotten.  This visits all leases, so it waits until
 * half of them can go. */
static void s_free_forgotten (sessions_t *self)
{
    if (self->leases.count < 2 * self->state->sessions.count)
        return;

    HASH_EACH (&self->leases, lease_t, lease) {
        if (state_session (self->state, lease->session))
            continue;
        hash_remove (&self->leases, &lease->node);
        s_free_lease (lease);
    }
}

sessions_t *sessions_new (replica_context_t *context, const log_trust_t *trust, gtx_table_t *table,
                          directory_t *directory, const kv_server_t *kv_server)
{
    sessions_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->state = context->state;
    self->trust = trust;
    self->table = table;
    self->directory = directory;
    self->kv_server = kv_server;
    hash_init (&self->leases);
    list_init (&self->openings);
    self->lease_due_ms = NEVER_MS;

    HASH_EACH (&self->state->sessions, const state_session_t, session) {
        lease_t *lease = s_add_lease (self, session);
        if (session->closed)
            continue;

        /* The client may count on a longer lease that an earlier leader has given. */
        lease->until_ms = self->context->now_ms + kv_session_info (self->state->kv, session->number).lease_ms;
        lease->holder = key_holder_inherited (self->context);
        if (session->principal)
            lease->until_ms = later_ms (lease->until_ms, lease->holder.until_ms);
        sessions_renew (self, session);
        lease->time_outs.awaited_until_ms = lease->until_ms;
    }

    return self;
}

void sessions_destroy (sessions_t **self_p)
{
    sessions_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    HASH_EACH (&self->leases, lease_t, lease)
        s_free_lease (lease);

    hash_fini (&self->leases);
    LIST_EACH (&self->openings, link)
        free (CONTAINER (link, opening_t, link));
    free (self);
}

session_lease_state_t sessions_lease_state (const sessions_t *self, const state_session_t *session)
{
    return s_lease (self, session)->state;
}

uint64_t sessions_low_water (const sessions_t *self, const state_session_t *session)
{
    return s_lease (self, session)->told_low;
}

uint64_t sessions_next_ms (const sessions_t *self)
{
    return self->lease_due_ms;
}

static void s_send_opened (sessions_t *self, const state_session_t *session, uint64_t route)
{
    msg_t *reply = update_message (self->context->update, MSG_SESSION_OPENED, route);
    reply->session_opened.nonce = session->nonce;
    reply->session_opened.session = session->number;
    reply->session_opened.cluster = self->state->cluster;
    reply->session_opened.lease_ms = self->context->config.lease_ms;
    reply->epoch = self->context->epoch;
    reply->session_opened.code = session->closed ? TXC_ESESSION : TXC_OK;
    reply->session_opened.n_members = context_members (self->context, &reply->session_opened.members);
}

static void s_refuse (sessions_t *self, const msg_t *message, int code)
{
    self->context->refused++;
    msg_t *reply = update_message (self->context->update, MSG_SESSION_OPENED, message->route);
    reply->session_opened.nonce = message->session_open.nonce;
    reply->session_opened.code = code;
}

/* Returns the message, or NULL if the client has no route. */
static msg_t *s_send_alive (sessions_t *self, const state_session_t *session, uint64_t number, uint64_t route)
{
    if (!route)
        return NULL;

    msg_t *reply = update_message (self->context->update, MSG_SESSION_ALIVE, route);
    reply->epoch = self->context->epoch;
    reply->session_alive.session = number;
    reply->session_alive.cluster = self->state->cluster;
    reply->session_alive.lease_ms = self->context->config.lease_ms;
    reply->session_alive.code = session && !session->closed ? TXC_OK : TXC_ESESSION;
    reply->session_alive.low = session ? session->low : 0;
    reply->session_alive.agent_keys = self->context->agent_keys;
    reply->session_alive.directory = directory_version (self->directory);
    reply->session_alive.n_members = context_members (self->context, &reply->session_alive.members);
    return reply;
}

/* Checks the invariants of a session, after the low-water mark has moved or the close has progressed. */
static void s_check (const state_session_t *session, const lease_t *lease)
{
    INVARIANT (session->sure <= session->low && session->low <= lease->told_low);
    ASSERT (lease->pruned_low <= lease->told_low && lease->proposed_low <= lease->told_low);
}

void sessions_extend (sessions_t *self, const state_session_t *session)
{
    lease_t *lease = s_lease (self, session);
    uint64_t until_ms = self->context->now_ms + self->context->config.lease_ms;
    if (lease->until_ms < until_ms)
        lease->until_ms = until_ms;
}

void sessions_renew (sessions_t *self, const state_session_t *session)
{
    lease_t *lease = s_lease (self, session);
    INVARIANT (!session->closed &&
               lease->state == LEASE_RUNNING); /* A lease that has ended is never renewed. */
    sessions_extend (self, session);
    if (lease->until_ms < self->lease_due_ms)
        self->lease_due_ms = lease->until_ms;
}

/* Returns the peer that a session counts against: the key's principal, or without a key the sender's process
 * or address. */
static uint64_t s_peer (const msg_t *message)
{
    return message->sender ? message->sender : message->peer;
}

static uint32_t s_count_of (const sessions_t *self, uint64_t peer)
{
    uint32_t count = 0;
    LIST_EACH ((list_t *) &self->openings, link)
        if (CONTAINER (link, opening_t, link)->peer == peer)
            count++;

    HASH_EACH (&self->state->sessions, const state_session_t, session)
        if (!session->closed && s_lease (self, session)->peer == peer)
            count++;
    return count;
}

/* True if the peer may open another session.  A peer may have as many sessions as are still free for others.
 * Counting them is slow, so it happens only when half of all sessions are in use, and its result is kept for
 * GREEDY_MS.  `pending` is the number of sessions that are being opened. */
static bool s_has_room (sessions_t *self, uint64_t peer, uint32_t pending)
{
    uint32_t used = self->state->n_open + pending;
    uint32_t left = used < self->context->config.max_sessions ? self->context->config.max_sessions - used : 0;

    if (!peer || left == 0 || used < left)
        return left > 0;
    if (peer == self->greedy && self->context->now_ms < self->greedy_until_ms)
        return false;
    if (s_count_of (self, peer) < left)
        return true;

    self->greedy = peer;
    self->greedy_until_ms = self->context->now_ms + GREEDY_MS;
    return false;
}

bool sessions_is_of_other_principal (const sessions_t *self, const msg_t *message)
{
    uint64_t number;
    bool also_closed = false; /* results and three-phase commits outlast their session */
    const state_session_t *opened;
    switch (message->type) {
    case MSG_SESSION_OPEN: /* The session keys go to the connection that has sent this last. */
        opened = state_nonce (self->state, message->session_open.nonce);
        number = opened ? opened->number : 0;
        break;
    case MSG_DIRECTORY:
        number = message->directory.session;
        also_closed = true;
        break;
    case MSG_SESSION_KEEPALIVE:
        number = message->session_keepalive.session;
        break;
    case MSG_SESSION_CLOSE:
        number = message->session_close.session;
        break;
    case MSG_KV_CHANGE:
    case MSG_KV_READ:
    case MSG_KV_RENEW:
        number = msg_kv_session (message);
        also_closed = true;
        break;
    case MSG_MIXED_REPORT: /* A callee shows its voucher instead. */
        number = message->mixed_report.voucher ? 0 : message->gtrid.session;
        also_closed = true;
        break;
    case MSG_COMMIT:
    case MSG_ROLLBACK:
    case MSG_OUTCOME_NOTICE:
    case MSG_ENLISTED_DONE:
    case MSG_SNAPSHOT_OPEN:
    case MSG_SNAPSHOT_CLOSE:
        number = message->gtrid.session;
        also_closed = true;
        break;
    default:
        return false;
    }

    const state_session_t *session = state_session (self->state, number);
    if (!session || (session->closed && !also_closed))
        return false;
    return message->sender && session->principal != message->sender;
}

static bool s_has_outdated_library (const sessions_t *self, uint64_t route)
{
    if (self->context->now_ms >= self->outdated_until_ms)
        return false;

    HASH_EACH (&self->leases, const lease_t, lease)
        if (lease->route == route && self->context->now_ms < lease->outdated_until_ms)
            return true;
    return false;
}

void sessions_open (sessions_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_OPEN);
    const state_session_t *session = state_nonce (self->state, message->session_open.nonce);

    if (!message->session_open.nonce) {
        s_refuse (self, message, TXC_EINVAL);
        return;
    }
    if (session) {
        s_lease (self, session)->route = message->route;
        s_send_opened (self, session, message->route);
        return;
    }

    if (s_has_outdated_library (self, message->route)) {
        s_refuse (self, message, TXC_EVERSION);
        return;
    }

    uint32_t pending = 0;
    LIST_EACH (&self->openings, link) {
        opening_t *opening = CONTAINER (link, opening_t, link);
        pending++;
        if (opening->nonce == message->session_open.nonce) {
            opening->route = message->route;
            return;
        }
    }

    if (self->context->space_low || self->context->draining ||
        !s_has_room (self, s_peer (message), pending)) {
        s_refuse (self, message, self->context->space_low ? TXC_ENOSPACE : TXC_EOVERLOAD);
        return;
    }

    rec_t *record = context_record (self->context, REC_SESSION_OPEN);
    record->session_open.nonce = message->session_open.nonce;
    record->session_open.principal = message->sender ? message->sender : message->session_open.key;

    opening_t *opening = mem_calloc (1, sizeof *opening);
    opening->slot = context_propose (self->context, record, true);
    opening->peer = s_peer (message);
    opening->nonce = message->session_open.nonce;
    opening->route = message->route;
    list_append (&self->openings, &opening->link);
}

static opening_t s_take_opening (sessions_t *self, uint64_t slot)
{
    opening_t found = {0};
    while (!list_is_empty (&self->openings)) {
        opening_t *opening = CONTAINER (self->openings.next, opening_t, link);
        if (opening->slot > slot)
            break;
        if (opening->slot == slot)
            found = *opening;
        list_remove (&opening->link);
        free (opening);
    }
    return found;
}

void sessions_open_applied (sessions_t *self, const state_session_t *session, uint64_t slot)
{
    opening_t opening = s_take_opening (self, slot);
    s_free_forgotten (self);
    lease_t *lease = s_add_lease (self, session);
    lease->route = opening.route;
    lease->peer = opening.peer;
    lease->holder = key_holder_opened (self->context);
    sessions_renew (self, session);
    lease->time_outs.awaited_until_ms = lease->until_ms;
    if (opening.route)
        s_send_opened (self, session, opening.route);
}

/* An overtaken keepalive does no harm: a transaction that has run out of time never gets more. */
static void s_take_time_outs (lease_t *lease, const msg_t *keepalive)
{
    blob_destroy (&lease->time_outs.in_time);
    lease->time_outs = (time_outs_t){.low = keepalive->session_keepalive.low,
                                     .next = keepalive->session_keepalive.next,
                                     .in_time = blob_ref (keepalive->body),
                                     .limit_ms = keepalive->grant.timeout_ms};
}

bool sessions_is_overdue (const sessions_t *self, const gtrid_t *gtrid, uint64_t age_ms)
{
    const lease_t *lease = s_find (self, gtrid->session);
    const time_outs_t *told = lease ? &lease->time_outs : &(time_outs_t){0};
    bool is_old = age_ms > self->context->config.timeout_ms;
    if (self->context->now_ms < told->awaited_until_ms)
        return false;
    if (told->next == 0)
        return is_old;
    if (is_old && told->limit_ms && age_ms > told->limit_ms)
        return true;
    if (gtrid->n >= told->next) /* It has begun after the keepalive. */
        return false;

    /* Below the low-water mark, the transaction is decided, and the log will say so by itself. */
    if (gtrid->n < told->low)
        return is_old;
    uint64_t i = gtrid->n - told->low;
    return i / 8 >= blob_size (told->in_time) || !(blob_data (told->in_time)[i / 8] >> i % 8 & 1);
}

void sessions_keepalive (sessions_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_KEEPALIVE);
    const state_session_t *session = state_session (self->state, message->session_keepalive.session);
    if (message->session_keepalive.cluster != self->state->cluster)
        session = NULL;

    bool grants_agent_lease = false;
    if (session && !session->closed) {
        lease_t *lease = s_lease (self, session);
        lease->route = message->route;
        lease->peer = s_peer (message);
        copy_text (lease->client, sizeof lease->client, message->session_keepalive.client);
        s_take_time_outs (lease, message);
        if (msg_is_outdated_keepalive (message)) {
            lease->outdated_until_ms = self->outdated_until_ms = self->context->now_ms + OUTDATED_MS;
            lease->until_ms = self->lease_due_ms = self->context->now_ms;
        } else if (lease->state == LEASE_RUNNING) {
            sessions_renew (self, session);
            grants_agent_lease = key_holder_keepalive (&lease->holder, self->context, message);
        }
        sessions_take_low_water (self, session, message->session_keepalive.low, true);
    }

    msg_t *reply = s_send_alive (self, session, message->session_keepalive.session, message->route);
    if (!reply)
        return;
    reply->session_alive.probe = message->session_keepalive.probe;
    reply->session_alive.sent_ms = grants_agent_lease ? message->session_keepalive.sent_ms : 0;
}

static bool s_keeps_markers (const sessions_t *self, const state_session_t *session)
{
    return !session->closed || self->context->now_ms < s_lease (self, session)->markers_until_ms;
}

void sessions_keep_markers (sessions_t *self, const state_session_t *session)
{
    if (s_keeps_markers (self, session))
        s_lease (self, session)->markers_until_ms = self->context->now_ms + MARKERS_KEPT_MS;
}

uint64_t sessions_markers_kept_from (const sessions_t *self, uint64_t number)
{
    const state_session_t *session = state_session (self->state, number);
    return session && s_keeps_markers (self, session) ? session->low : UINT64_MAX;
}

void sessions_each_key_holder (const sessions_t *self, key_holder_visit_fn *visit, void *arg)
{
    HASH_EACH (&self->state->sessions, const state_session_t, session) {
        const lease_t *lease = s_lease (self, session);
        bool is_behind = key_holder_is_behind (&lease->holder, self->context, !session->closed);
        if (session->principal && self->context->agent_keys && is_behind)
            visit (arg, &(key_holder_view_t){.session = session->number, .client = lease->client});
    }
}

const char *sessions_client (const sessions_t *self, uint64_t session)
{
    const lease_t *found = s_find (self, session);
    return found ? found->client : "";
}

/* True while a last resource of this session may have committed without a recorded outcome.  The session
 * cannot be closed before. */
static bool s_awaits_last (const sessions_t *self, const state_session_t *session)
{
    GTX_EACH_OF_SESSION (self->table, session->number, gtx) {
        if (gtx->state == GTX_INTENT_LOGGING || gtx->state == GTX_LAST_ASKED)
            return true;
    }
    return false;
}

/* Releases the locks of a session whose close must wait. */
static void s_release_locks (sessions_t *self, const state_session_t *session)
{
    if (!kv_server_knows (self->kv_server, session->number))
        return;

    rec_t *record = context_record (self->context, REC_LAPSE);
    record->session = session->number;
    context_propose (self->context, record, true);
}

static void s_close (sessions_t *self, const state_session_t *session)
{
    lease_t *lease = s_lease (self, session);
    session_lease_state_t before = lease->state;
    if (before == LEASE_CLOSE_PROPOSED)
        return;

    s_check (session, lease);
    if (s_awaits_last (self, session)) {
        lease->state = LEASE_AWAITS_LAST;
        if (before == LEASE_RUNNING)
            s_release_locks (self, session);
        return;
    }

    lease->state = LEASE_CLOSE_PROPOSED;
    rec_t *record = context_record (self->context, REC_SESSION_CLOSE);
    record->session = session->number;
    context_propose (self->context, record, true);
}

void sessions_resume_close (sessions_t *self, const state_session_t *session)
{
    if (s_lease (self, session)->state == LEASE_AWAITS_LAST)
        s_close (self, session);
}

void sessions_close (sessions_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_CLOSE);
    const state_session_t *session = state_session (self->state, message->session_close.session);
    if (!session || session->closed || message->session_close.cluster != self->state->cluster) {
        s_send_alive (self, NULL, message->session_close.session, message->route);
        return;
    }

    /* A client that closes its session sends no more statements, and has told its outcomes. */
    s_lease (self, session)->markers_until_ms = 0;
    s_lease (self, session)->holder = (key_holder_t){0};
    s_lease (self, session)->route = message->route;
    s_close (self, session);
}

void sessions_tell_closed (sessions_t *self, const state_session_t *session)
{
    INVARIANT (session->closed);
    blob_destroy (&s_lease (self, session)->time_outs.in_time);
    s_send_alive (self, session, session->number, s_lease (self, session)->route);
}

static void s_expire (sessions_t *self, const state_session_t *session)
{
    const char *lock = kv_lock_of (self->state->kv, session->number);
    if (lock && self->context->config.lock_lost)
        self->context->config.lock_lost (lock, session->number, s_lease (self, session)->client);
    if (s_lease (self, session)->markers_until_ms)
        sessions_keep_markers (self, session);
    s_close (self, session);
}

void sessions_tick (sessions_t *self)
{
    uint64_t next = NEVER_MS;
    HASH_EACH (&self->state->sessions, const state_session_t, session) {
        const lease_t *lease = s_lease (self, session);
        if (session->closed || lease->state != LEASE_RUNNING)
            continue;
        if (lease->until_ms <= self->context->now_ms)
            s_expire (self, session);
        else if (lease->until_ms < next)
            next = lease->until_ms;
    }
    self->lease_due_ms = next;
}

void sessions_close_lapsed (sessions_t *self)
{
    HASH_EACH (&self->state->sessions, const state_session_t, session)
        if (!session->closed && kv_session_info (self->state->kv, session->number).lapsed)
            s_close (self, session);
}

void sessions_announce_members (sessions_t *self)
{
    HASH_EACH (&self->state->sessions, const state_session_t, session) {
        const lease_t *lease = s_lease (self, session);
        if (session->closed || lease->state != LEASE_RUNNING || !lease->route)
            continue;
        sessions_renew (self, session);
        s_send_alive (self, session, session->number, lease->route);
    }
}

void sessions_announce_directory (sessions_t *self)
{
    uint32_t count;
    const rm_entry_t *entries = directory_entries (self->directory, &count);
    directory_new_version (self->directory);
    HASH_EACH (&self->state->sessions, const state_session_t, session) {
        const lease_t *lease = s_lease (self, session);
        if (!session->closed && lease->route)
            directory_send (self->directory, lease->route, session->number, entries, count);
    }
}

/* True if only this leader's memory has the outcome.  The client was answered, but others may still ask
 * before the Abort record or the low-water mark is applied. */
static bool s_is_only_here (const sessions_t *self, const state_session_t *session, const gtx_t *gtx)
{
    decision_t decision;
    return gtx->answer != TXC_OK && gtx->gtrid.n >= session->low &&
           !state_recall (self->state, &gtx->gtrid, &decision);
}

/* Forgets the transactions below the low-water mark whose outcome the client knows.  This looks at all
 * transactions of the session, so it does not happen at every commit. */
static void s_forget_ended (sessions_t *self, const state_session_t *session)
{
    lease_t *lease = s_lease (self, session);
    lease->pruned_low = lease->told_low;
    lease->n_after_pruning = 0;
    GTX_EACH_OF_SESSION (self->table, session->number, gtx) {
        if (gtx->state == GTX_TOLD && gtx->gtrid.n < lease->told_low && !s_is_only_here (self, session, gtx))
            gtx_table_remove (self->table, gtx);
        else
            lease->n_after_pruning++;
    }
}

void sessions_take_low_water (sessions_t *self, const state_session_t *session, uint64_t low, bool eager)
{
    lease_t *lease = s_lease (self, session);
    if (low > session->low + 2 * (uint64_t) WINDOW)
        return; /* no valid client can send such a low-water mark */

    if (low > lease->told_low)
        lease->told_low = low;
    uint64_t passed = lease->told_low - lease->pruned_low;
    if (!eager && (passed == 0 || passed < lease->n_after_pruning / PRUNE_PART))
        return;

    s_forget_ended (self, session);
    if (lease->told_low < session->low + (eager ? 1 : LOW_WATER_STEP))
        return;

    low = state_clamp_low (session, lease->told_low);
    GTX_EACH_OF_SESSION (self->table, session->number, gtx) {
        if (!gtx_is_decided (gtx) && gtx->gtrid.n < low)
            low = gtx->gtrid.n;
    }
    if (low <= session->low || low <= lease->proposed_low)
        return;

    lease->proposed_low = low;
    s_check (session, lease);

    rec_t *record = context_record (self->context, REC_LOW_WATER);
    record->session = session->number;
    record->low_water.low = low;

    /* A database may still show a commit below the mark that the log has lost, if an earlier leader has
     * opened the session, and the log is not known to be whole yet. */
    record->low_water.unsure = session->slot < self->context->lead_slot && !log_trust_is_whole (self->trust);
    context_propose (self->context, record, false);
}
