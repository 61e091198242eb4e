/* Sessions.  The log records their opening and close.  Leases keep them alive, and are not in the log. */
#include "core/coordinator/private.h"

#include "base/check.h"
#include "base/mem.h"

enum {
    MARK_STEP = 1024, /* a Mark record is written after this number of transactions, or at a keepalive */
    GREEDY_MS = 1000,
    SWEEP_PART = 8 /* ended transactions are searched when the mark has passed this part of the session's
                      transactions */
};

static void s_say_opened (replica_t *self, const reg_session_t *session, uint64_t route)
{
    msg_t *reply = update_message (self->update, MSG_SESSION_OPENED, route);
    reply->session_opened.nonce = session->nonce;
    reply->session_opened.session = session->number;
    reply->session_opened.cluster = self->registry.cluster;
    reply->session_opened.lease_ms = self->config.lease_ms;
    reply->epoch = self->epoch;
    reply->session_opened.code = session->closed ? TXC_ESESSION : TXC_OK;
    reply->session_opened.n_members = replica_members (self, &reply->session_opened.members);
}

static void s_refuse (replica_t *self, const msg_t *message, int code)
{
    self->refused++;
    msg_t *reply = update_message (self->update, MSG_SESSION_OPENED, message->route);
    reply->session_opened.nonce = message->session_open.nonce;
    reply->session_opened.code = code;
}

/* Returns the message, or NULL if the client has no route. */
static msg_t *s_say_alive (replica_t *self, const reg_session_t *session, uint64_t number, uint64_t route)
{
    if (!route)
        return NULL;
    msg_t *reply = update_message (self->update, MSG_SESSION_ALIVE, route);
    reply->epoch = self->epoch;
    reply->session_alive.session = number;
    reply->session_alive.cluster = self->registry.cluster;
    reply->session_alive.lease_ms = self->config.lease_ms;
    reply->session_alive.code = session && !session->closed ? TXC_OK : TXC_ESESSION;
    reply->session_alive.low = session ? session->low : 0;
    reply->session_alive.directory = self->directory;
    reply->session_alive.n_members = replica_members (self, &reply->session_alive.members);
    return reply;
}

/* Checks the invariants of a session, after the mark has moved or the close has progressed. */
static void s_check (const reg_session_t *session)
{
    INVARIANT (session->sure <= session->low && session->low <= session->told_low);
    ASSERT (session->swept_low <= session->told_low && session->proposed_low <= session->told_low);
    ASSERT (session->closing || !session->close_waits);
}

void replica_session_extend (reg_session_t *session, uint64_t until_ms)
{
    if (session->lease_until_ms < until_ms)
        session->lease_until_ms = until_ms;
}

void replica_session_renew (replica_t *self, reg_session_t *session)
{
    INVARIANT (!session->closed && !session->closing); /* its lease is over, for good */
    replica_session_extend (session, self->now_ms + self->config.lease_ms);
    if (session->lease_until_ms < self->lease_due_ms)
        self->lease_due_ms = session->lease_until_ms;
}

/* Returns the peer that a session counts against: the owner of the key, or without a key the sender's process
 * or address. */
static uint64_t s_peer (const msg_t *message)
{
    return message->sender ? message->sender : message->peer;
}

static uint32_t s_count_of (const replica_t *self, uint64_t peer)
{
    uint32_t count = 0;
    LIST_EACH ((list_t *) &self->openings, link)
        count += CONTAINER (link, opening_t, link)->peer == peer;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        const reg_session_t *session = CONTAINER (node, reg_session_t, node);
        count += !session->closed && session->peer == peer;
    }
    return count;
}

/* A peer may have as many sessions as it leaves free for others.  They are counted only if that matters, and
 * not for each request of a peer that has its share. */
static bool s_has_room (replica_t *self, uint64_t peer, uint32_t pending)
{
    uint32_t used = self->registry.n_open + pending;
    uint32_t left = used < self->config.max_sessions ? self->config.max_sessions - used : 0;
    if (!peer || left == 0 || used < left)
        return left > 0;
    if (peer == self->greedy && self->now_ms < self->greedy_until_ms)
        return false;
    if (s_count_of (self, peer) < left)
        return true;
    self->greedy = peer;
    self->greedy_until_ms = self->now_ms + GREEDY_MS;
    return false;
}

bool replica_session_is_foreign (const replica_t *self, const msg_t *message)
{
    uint64_t number;
    bool also_closed = false; /* results and three-phase commits outlast their session */
    switch (message->type) {
    case MSG_SESSION_KEEPALIVE:
        number = message->session_keepalive.session;
        break;
    case MSG_SESSION_CLOSE:
        number = message->session_close.session;
        break;
    case MSG_NAMES_CHANGE:
    case MSG_NAMES_READ:
    case MSG_NAMES_RENEW:
        number = msg_names_session (message);
        also_closed = true;
        break;
    case MSG_COMMIT:
    case MSG_ROLLBACK:
    case MSG_OWNER_DONE:
    case MSG_CUT_OPEN:
    case MSG_CUT_CLOSE:
        number = message->gtrid.session;
        also_closed = true;
        break;
    default:
        return false;
    }
    const reg_session_t *session = registry_session (&self->registry, number);
    return message->sender && session && (also_closed || !session->closed) &&
           session->owner != message->sender;
}

void replica_session_open (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_OPEN);
    reg_session_t *session = registry_nonce (&self->registry, message->session_open.nonce);
    if (!message->session_open.nonce) {
        s_refuse (self, message, TXC_EINVAL);
        return;
    }
    if (session) {
        session->route = message->route;
        s_say_opened (self, session, message->route);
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
    if (self->space_low || self->draining || !s_has_room (self, s_peer (message), pending)) {
        s_refuse (self, message, self->space_low ? TXC_ENOSPACE : TXC_EOVERLOAD);
        return;
    }
    rec_t *record = replica_record (self, REC_SESSION_OPEN);
    record->session_open.nonce = message->session_open.nonce;
    record->session_open.owner = message->sender;
    opening_t *opening = mem_calloc (1, sizeof *opening);
    opening->slot = replica_propose (self, record, true);
    opening->peer = s_peer (message);
    opening->nonce = message->session_open.nonce;
    opening->route = message->route;
    list_append (&self->openings, &opening->link);
}

void replica_session_opened (replica_t *self, reg_session_t *session, const opening_t *opening)
{
    session->route = opening->route;
    session->peer = opening->peer;
    replica_session_renew (self, session);
    if (opening->route)
        s_say_opened (self, session, opening->route);
}

void replica_session_keepalive (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_KEEPALIVE);
    reg_session_t *session = registry_session (&self->registry, message->session_keepalive.session);
    if (message->session_keepalive.cluster != self->registry.cluster)
        session = NULL;
    if (session && !session->closed) {
        session->route = message->route;
        session->peer = s_peer (message);
        copy_text (session->client, sizeof session->client, message->session_keepalive.client);
        if (!session->closing)
            replica_session_renew (self, session);
        replica_session_low (self, session, message->session_keepalive.low, true);
    }
    msg_t *reply = s_say_alive (self, session, message->session_keepalive.session, message->route);
    if (reply)
        reply->session_alive.probe = message->session_keepalive.probe;
}

const char *replica_client (const replica_t *self, uint64_t session)
{
    const reg_session_t *found = registry_session (&self->registry, session);
    return found ? found->client : "";
}

static void s_close (replica_t *self, reg_session_t *session)
{
    if (session->closing && !session->close_waits)
        return;
    bool is_new = !session->closing;
    session->closing = true;
    session->close_waits = replica_last_is_open (session);
    s_check (session);
    if (session->close_waits && is_new)
        replica_names_lapse (self, session);
    if (session->close_waits)
        return;
    rec_t *record = replica_record (self, REC_SESSION_CLOSE);
    record->session = session->number;
    replica_propose (self, record, true);
}

void replica_session_released (replica_t *self, reg_session_t *session)
{
    if (self->leading && session->close_waits)
        s_close (self, session);
}

void replica_session_close (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_CLOSE);
    reg_session_t *session = registry_session (&self->registry, message->session_close.session);
    if (!session || session->closed || message->session_close.cluster != self->registry.cluster) {
        s_say_alive (self, NULL, message->session_close.session, message->route);
        return;
    }
    session->route = message->route;
    s_close (self, session);
}

/* SessionClose is applied.  No later Commit of this session is valid, so every undecided transaction is
 * finally rolled back. */
void replica_session_closed (replica_t *self, reg_session_t *session)
{
    INVARIANT (session->closed);
    LIST_EACH (&session->transactions, link) {
        gtx_t *gtx = CONTAINER (link, gtx_t, link);
        if (protocol_of (&gtx->gtrid)->members_decide) {
            if (gtx->state == GTX_PREPARING)
                protocol_of (&gtx->gtrid)->give_up (self, gtx);
        } else if (gtx->state == GTX_PREPARING && !replica_may_abort (self, gtx)) {
            replica_unknown (self, gtx);
        } else if (gtx->state == GTX_PREPARING) {
            errinfo_t error;
            error_set (&error, TXC_ESESSION, "the session was closed before the transaction was decided");
            gtx_blame (gtx, &error);
            replica_rolled_back (self, gtx);
        } else if (gtx->state == GTX_TOLD) {
            replica_transaction_remove (self, gtx);
        }
    }
    s_say_alive (self, session, session->number, session->route);
}

void replica_sessions_lost (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        reg_session_t *session = CONTAINER (node, reg_session_t, node);
        if (!session->closed)
            continue;
        if (self->names_server)
            names_server_forget (self->names_server, session->number);
        LIST_EACH (&session->transactions, link) {
            gtx_t *gtx = CONTAINER (link, gtx_t, link);
            if (gtx->state != GTX_PREPARING)
                continue;
            /* Members end the transaction by themselves, and its client's next request is told "unknown". */
            if (protocol_of (&gtx->gtrid)->members_decide)
                replica_transaction_forget (self, gtx);
            else
                replica_unknown (self, gtx);
        }
        s_say_alive (self, session, session->number, session->route);
    }
}

static void s_expire (replica_t *self, reg_session_t *session)
{
    const char *lock = names_lock_of (self->registry.names, session->number);
    if (lock && self->config.lock_lost)
        self->config.lock_lost (lock, session->number, session->client);
    s_close (self, session);
}

void replica_session_leases (replica_t *self)
{
    INVARIANT (self->leading); /* only the leader receives the messages that renew leases */
    uint64_t next = NEVER_MS;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        reg_session_t *session = CONTAINER (node, reg_session_t, node);
        if (session->closed || session->closing)
            continue;
        if (session->lease_until_ms <= self->now_ms)
            s_expire (self, session);
        else if (session->lease_until_ms < next)
            next = session->lease_until_ms;
    }
    self->lease_due_ms = next;
}

void replica_session_renew_all (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        reg_session_t *session = CONTAINER (node, reg_session_t, node);
        if (session->closed)
            continue;
        /* Its library may count on a longer lease of an earlier leader. */
        session->lease_until_ms =
            self->now_ms + names_standing (self->registry.names, session->number).lease_ms;
        replica_session_renew (self, session);
    }
}

void replica_session_close_lapsed (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        reg_session_t *session = CONTAINER (node, reg_session_t, node);
        if (!session->closed && names_standing (self->registry.names, session->number).lapsed)
            s_close (self, session);
    }
}

void replica_session_tell_all (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        reg_session_t *session = CONTAINER (node, reg_session_t, node);
        if (session->closed || session->closing || !session->route)
            continue;
        replica_session_renew (self, session);
        s_say_alive (self, session, session->number, session->route);
    }
}

void replica_session_reset_all (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.sessions, &cursor); node;
         node = hash_step (&self->registry.sessions, &cursor)) {
        reg_session_t *session = CONTAINER (node, reg_session_t, node);
        session->closing = session->close_waits = false;
        session->told_low = session->swept_low = session->low;
        session->proposed_low = 0;
        session->route = session->peer = session->swept_left = 0;
        session->client[0] = '\0';
    }
}

/* True if only this leader's memory has the outcome.  The client was answered, but others may still ask
 * before the Abort record or the mark is applied. */
static bool s_is_only_here (const replica_t *self, const reg_session_t *session, const gtx_t *gtx)
{
    decision_t decision;
    return gtx->answer != TXC_OK && gtx->gtrid.n >= session->low &&
           !registry_recall (&self->registry, &gtx->gtrid, &decision);
}

/* Forgets the transactions below the mark whose outcome the client knows.  This looks at all transactions of
 * the session, so it does not happen at every commit. */
static void s_sweep (replica_t *self, reg_session_t *session)
{
    session->swept_low = session->told_low;
    session->swept_left = 0;
    LIST_EACH (&session->transactions, link) {
        gtx_t *gtx = CONTAINER (link, gtx_t, link);
        if (gtx->state == GTX_TOLD && gtx->gtrid.n < session->told_low &&
            !s_is_only_here (self, session, gtx))
            replica_transaction_remove (self, gtx);
        else
            session->swept_left++;
    }
}

void replica_session_low (replica_t *self, reg_session_t *session, uint64_t low, bool eager)
{
    if (low > session->low + 2 * (uint64_t) WINDOW)
        return; /* no valid client can send such a mark */
    if (low > session->told_low)
        session->told_low = low;
    uint64_t passed = session->told_low - session->swept_low;
    if (!eager && (passed == 0 || passed < session->swept_left / SWEEP_PART))
        return;
    s_sweep (self, session);
    if (session->told_low < session->low + (eager ? 1 : MARK_STEP))
        return;
    low = registry_clamp_low (session, session->told_low);
    LIST_EACH (&session->transactions, link) {
        const gtx_t *gtx = CONTAINER (link, gtx_t, link);
        if (!gtx_is_decided (gtx) && gtx->gtrid.n < low)
            low = gtx->gtrid.n;
    }
    if (low <= session->low || low <= session->proposed_low)
        return;
    session->proposed_low = low;
    s_check (session);
    rec_t *record = replica_record (self, REC_MARK);
    record->session = session->number;
    record->mark.low = low;
    record->mark.unsure = session->slot < self->lead_slot && !replica_is_accepted (self);
    replica_propose (self, record, false);
}
