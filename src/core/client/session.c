#include "core/client/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define SESSION_MAGIC 0x7c05e551u

enum {
    CLOSE_TRIES = 5,
    DIRECTORY_FRESH_MS =
        500 /* for this time, the directory is not asked again about an agent that does not answer */
};

session_t *session_new (const session_config_t *config)
{
    ASSERT (config->nonce != 0);
    session_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, SESSION_MAGIC);
    self->config = *config;
    session_config_t *c = &self->config;
    c->retry_ms = c->retry_ms ? c->retry_ms : 200;
    c->retry_max_ms = c->retry_max_ms ? c->retry_max_ms : 5000;
    c->timeout_ms = c->timeout_ms ? c->timeout_ms : SESSION_TIMEOUT_MS;
    c->max_transactions = c->max_transactions ? c->max_transactions : 10000;
    self->random = config->seed ^ config->nonce;
    self->nonce = config->nonce;
    self->next_n = self->mark = 1;
    self->request_ms = self->directory_ms = NEVER_MS;
    hash_init (&self->by_handle);
    hash_init (&self->by_gtrid);
    list_init (&self->transactions);
    heap_init (&self->timers);
    list_init (&self->queries);
    client_names_init (&self->names);
    leader_init (&self->leader, (const char (*)[ENDPOINT_MAX + 1]) c->coordinators, c->n_coordinators);
    return self;
}

void session_destroy (session_t **self_p)
{
    session_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    MAGIC_CHECK (self, SESSION_MAGIC);
    LIST_EACH (&self->transactions, link)
        client_tx_remove (self, CONTAINER (link, client_tx_t, link));
    LIST_EACH (&self->queries, link)
        free (CONTAINER (link, query_t, link));
    ASSERT (self->by_handle.count == 0 && self->by_gtrid.count == 0 && self->timers.count == 0);
    client_names_fini (&self->names);
    hash_fini (&self->by_handle);
    hash_fini (&self->by_gtrid);
    heap_fini (&self->timers);
    free (self->entries);
    free (self->endpoints);
    MAGIC_CLEAR (self, SESSION_MAGIC);
    free (self);
}

uint64_t session_backoff (const session_t *self, uint32_t tries)
{
    uint64_t wait = (uint64_t) self->config.retry_ms << (tries < 16 ? tries : 16);
    return wait < self->config.retry_max_ms ? wait : self->config.retry_max_ms;
}

void session_complete (session_t *self, uint64_t operation, int code, const errinfo_t *error)
{
    if (!operation)
        return;
    completion_t *completion = update_complete (self->update, operation, code);
    if (error)
        completion->error = *error;
}

static uint64_t s_low (const session_t *self, bool passes_decided)
{
    for (const list_t *link = self->transactions.next; link != &self->transactions; link = link->next) {
        const client_tx_t *tx = CONTAINER (link, const client_tx_t, link);
        if (!tx->joined && tx->gtrid.session == self->number && !client_tx_is_over (tx) &&
            !(passes_decided && tx->decision != TXC_PENDING))
            return tx->gtrid.n;
    }
    return self->next_n;
}

uint64_t session_low (const session_t *self)
{
    return s_low (self, true);
}

uint64_t session_over_low (const session_t *self)
{
    return s_low (self, false);
}

/* --- the leader ------------------------------------------------------------------- */

const char *session_leader (const session_t *self)
{
    return leader_endpoint (&self->leader);
}

const char *session_coordinator_nth (const session_t *self, uint32_t i)
{
    return leader_nth (&self->leader, i);
}

void session_doubt (session_t *self)
{
    uint64_t patience = self->config.retry_ms;
    if (self->now_ms < self->leader_heard_ms + patience || self->now_ms < self->doubted_ms + patience)
        return;
    self->doubted_ms = self->now_ms;
    leader_next (&self->leader);
}

static void s_not_leader (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_NOT_LEADER);
    uint64_t after_ms = 0;
    const member_t *members = message->not_leader.members;
    uint32_t n_members = message->not_leader.n_members;
    if (message->not_leader.replica != 0 || !leader_knows_newer (&self->leader, members, n_members))
        leader_learn (&self->leader, members, n_members);
    self->refusal = message->not_leader.replica == 0 ? TXC_ENOTLEADER : TXC_OK;
    if (message->not_leader.replica == 0) { /* an election is running */
        after_ms = self->config.retry_ms / 4 + 1;
        session_doubt (self);
    } else if (!leader_is (&self->leader, message->not_leader.replica))
        return; /* this replica was already asked */
    else if (self->now_ms < self->redirected_ms + self->config.retry_ms)
        after_ms = self->config.retry_ms / 4 + 1; /* two replicas name each other */
    self->redirected_ms = self->now_ms;
    if (message->not_leader.replica != 0)
        self->doubted_ms = self->now_ms; /* the named replica is asked before any other */
    if (self->tries > 0 && self->request_ms > self->now_ms + after_ms)
        self->request_ms = self->now_ms + after_ms;
    if (self->directory_wanted && self->directory_ms > self->now_ms + after_ms)
        self->directory_ms = self->now_ms + after_ms;
    client_tx_hurry (self, after_ms);
    query_hurry (self, after_ms);
    client_names_hurry (self, after_ms);
}

/* --- the session ----------------------------------------------------------------- */

/* Sends SESSION_OPEN until the session is open, then KEEPALIVE, and CLOSE until it is closed. */
static void s_request (session_t *self)
{
    msg_type_t type = !self->open     ? MSG_SESSION_OPEN
                      : self->closing ? MSG_SESSION_CLOSE
                                      : MSG_SESSION_KEEPALIVE;
    if (self->tries > 0)
        session_doubt (self);
    msg_t *message = update_message (self->update, type, 0);
    if (type == MSG_SESSION_OPEN)
        message->session_open.nonce = self->nonce;
    else if (type == MSG_SESSION_CLOSE) {
        message->session_close.session = self->number;
        message->session_close.cluster = self->cluster;
    } else {
        message->session_keepalive.session = self->number;
        message->session_keepalive.cluster = self->cluster;
        message->session_keepalive.low = session_low (self);
        message->session_keepalive.probe = self->probe;
        memcpy (message->session_keepalive.client, self->config.client,
                sizeof message->session_keepalive.client);
    }
    uint64_t wait = session_backoff (self, self->tries++);
    if (self->open && !self->closing && wait > self->lease_ms / 4)
        wait = self->lease_ms / 4;
    self->request_ms = self->now_ms + wait;
}

uint64_t session_probe (session_t *self)
{
    ASSERT (self->open);
    self->probe++;
    if (!self->closing)
        s_request (self);
    return self->probe;
}

static void s_close_completed (session_t *self)
{
    self->open = self->closing = false;
    self->wanted = false;
    self->tries = 0;
    self->request_ms = NEVER_MS;
    session_complete (self, self->closing_op.operation, TXC_OK, NULL);
    self->closing_op.operation = 0;
}

/* The leader has closed the session.  Its undecided transactions are rolled back.  New transactions use a new
 * session. */
static void s_lost (session_t *self)
{
    if (self->closing) {
        s_close_completed (self);
        return;
    }
    uint64_t lost = self->number;
    client_names_end (self);
    self->open = false;
    self->number = 0;
    self->nonce = random_next (&self->random);
    self->next_n = self->mark = 1;
    self->tries = 0;
    errinfo_t error;
    error_set (&error, TXC_ESESSION, "the coordinator closed the session: its lease lapsed");
    LIST_EACH (&self->transactions, link) {
        client_tx_t *tx = CONTAINER (link, client_tx_t, link);
        if (tx->joined || tx->gtrid.session != lost || tx->state != CLIENT_TX_ACTIVE)
            continue;
        client_tx_blame (tx, TXC_ESESSION, &error, NULL);
        client_tx_statements_fail (self, tx, TXC_ESESSION, &error);
    }
    s_request (self);
}

static void s_opened (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_OPENED);
    if (message->session_opened.nonce != self->nonce || self->open || !self->wanted)
        return;
    if (message->session_opened.code == TXC_ESESSION) {
        s_lost (self);
        return;
    }
    self->refusal = message->session_opened.code;
    if (message->session_opened.code != TXC_OK || !message->session_opened.session ||
        !message->session_opened.cluster)
        return; /* refused for now, and repeated later */
    leader_learn (&self->leader, message->session_opened.members, message->session_opened.n_members);
    self->open = true;
    self->number = message->session_opened.session;
    self->cluster = message->session_opened.cluster;
    self->lease_ms = message->session_opened.lease_ms ? message->session_opened.lease_ms : 10000;
    self->next_n = self->mark = 1;
    self->tries = 0;
    self->request_ms = self->now_ms + self->lease_ms / 3;
    session_want_directory (self);
    if (self->directory_known) {
        session_complete (self, self->opening.operation, TXC_OK, NULL);
        self->opening.operation = 0;
    }
}

static void s_alive (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_SESSION_ALIVE);
    if (!self->open || message->session_alive.session != self->number ||
        message->session_alive.cluster != self->cluster)
        return;
    if (message->session_alive.code == TXC_ESESSION) {
        s_lost (self);
        return;
    }
    leader_learn (&self->leader, message->session_alive.members, message->session_alive.n_members);
    if (message->session_alive.lease_ms) /* this leader may have a shorter one than the last */
        self->lease_ms = message->session_alive.lease_ms;
    if (message->session_alive.low > self->mark)
        self->mark = message->session_alive.low;
    if (message->session_alive.code == TXC_OK && message->session_alive.probe)
        client_tx_probed (self, message);
    if (self->closing)
        return;
    if (message->session_alive.directory != self->directory)
        session_want_directory (self);
    self->tries = 0;
    self->request_ms = self->now_ms + self->lease_ms / 3;
}

static void s_open (session_t *self, const session_event_t *event)
{
    if (self->open && self->directory_known) {
        session_complete (self, event->operation, TXC_OK, NULL);
        return;
    }
    if (self->opening.operation) { /* one at a time, because all threads of the library share the session */
        session_complete (self, event->operation, TXC_EPROTO, NULL);
        return;
    }
    self->opening.operation = event->operation;
    self->opening.wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : 5000);
    if (self->wanted)
        return;
    self->wanted = true;
    self->tries = 0;
    s_request (self);
}

static void s_close (session_t *self, const session_event_t *event)
{
    LIST_EACH (&self->transactions, link) {
        client_tx_t *tx = CONTAINER (link, client_tx_t, link);
        if (tx->state == CLIENT_TX_ACTIVE)
            client_tx_begin_rollback (self, tx);
    }
    self->closing_op.operation = event->operation;
    self->closing_op.wait_ms = self->now_ms + (event->timeout_ms ? event->timeout_ms : 2000);
    self->wanted = false;
    if (!self->open) {
        s_close_completed (self);
        return;
    }
    self->closing = true;
    client_names_end (self); /* before the leader can pass the locks on */
    self->tries = 0;
    s_request (self);
}

/* --- the directory ------------------------------------------------------------------ */

void session_want_directory (session_t *self)
{
    if (self->directory_wanted)
        return;
    self->directory_wanted = true;
    self->directory_ms = self->now_ms + self->config.retry_ms;
    update_message (self->update, MSG_DIRECTORY, 0);
}

void session_doubt_agent (session_t *self)
{
    if (self->now_ms >= self->directory_heard_ms + DIRECTORY_FRESH_MS)
        session_want_directory (self);
}

const rm_entry_t *session_entry (const session_t *self, const char *rm)
{
    for (uint32_t i = 0; i < self->n_entries; i++)
        if (strcmp (self->entries[i].rm, rm) == 0)
            return &self->entries[i];
    return NULL;
}

int session_unknown_rm (const char *rm, errinfo_t *error)
{
    error_set (error, TXC_ENORM,
               "no agent serves a resource manager \"%s\": check the name, and that its agent runs; \"txctl "
               "status\" lists what is served",
               rm);
    copy_text (error->rm, sizeof error->rm, rm);
    return TXC_ENORM;
}

uint64_t session_route (session_t *self, const char *endpoint)
{
    if (!endpoint[0])
        return 0;
    for (uint32_t i = 0; i < self->n_endpoints; i++)
        if (strcmp (self->endpoints[i], endpoint) == 0)
            return i + 1;
    if (self->n_endpoints == AGENTS_MAX * 4)
        return 0;
    self->endpoints = mem_realloc (self->endpoints, (self->n_endpoints + 1) * sizeof *self->endpoints);
    copy_text (self->endpoints[self->n_endpoints], sizeof *self->endpoints, endpoint);
    return ++self->n_endpoints;
}

const char *session_endpoint (const session_t *self, uint64_t route)
{
    return route >= 1 && route <= self->n_endpoints ? self->endpoints[route - 1] : NULL;
}

/* Keeps the entries of resource managers without an agent, because a new leader does not know every agent
 * yet. */
static void s_take_entries (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DIRECTORY_REPLY);
    rm_entry_t *entries =
        mem_alloc ((message->directory_reply.n_entries + self->n_entries + 1) * sizeof *entries);
    uint32_t n = message->directory_reply.n_entries;
    if (n)
        memcpy (entries, message->directory_reply.entries, n * sizeof *entries);
    for (uint32_t i = 0; i < self->n_entries && n < AGENTS_MAX * RMS_MAX; i++) {
        bool named = false;
        for (uint32_t k = 0; k < message->directory_reply.n_entries && !named; k++)
            named = strcmp (entries[k].rm, self->entries[i].rm) == 0;
        if (named)
            continue;
        entries[n] = self->entries[i];
        entries[n].up = false;
        entries[n++].code = TXC_ENOTREADY;
    }
    free (self->entries);
    self->entries = entries;
    self->n_entries = n;
    self->n_listed = message->directory_reply.n_entries;
}

/* Directories can overtake each other.  An answer that was asked for may have a lower epoch, because the log
 * can be restored or installed anew. */
static bool s_is_outdated (const session_t *self, const msg_t *message)
{
    int order = epoch_compare (message->epoch, self->epoch);
    if (self->directory_wanted)
        return order == 0 && message->directory_reply.version < self->directory;
    return order < 0 || (order == 0 && message->directory_reply.version <= self->directory);
}

static void s_directory (session_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DIRECTORY_REPLY);
    if (s_is_outdated (self, message))
        return;
    self->epoch = message->epoch;
    self->directory_wanted = false;
    self->directory_known = true;
    self->directory_ms = NEVER_MS;
    self->directory_heard_ms = self->now_ms;
    self->directory = message->directory_reply.version;
    s_take_entries (self, message);
    client_tx_directory (self);
    if (self->open) {
        session_complete (self, self->opening.operation, TXC_OK, NULL);
        self->opening.operation = 0;
    }
}

/* --- events ------------------------------------------------------------------------- */

static int s_message (session_t *self, const msg_t *message)
{
    if (message->type == MSG_SESSION_OPENED || message->type == MSG_SESSION_ALIVE ||
        message->type == MSG_DIRECTORY_REPLY || message->type == MSG_OUTCOME ||
        message->type == MSG_DECISION || message->type == MSG_NAMES_REPLY ||
        message->type == MSG_NAMES_RENEWED || message->type == MSG_CUT_READY ||
        message->type == MSG_CUT_CLOSED) {
        self->leader_heard_ms = self->now_ms;
        self->refusal = TXC_OK;
    }
    switch (message->type) {
    case MSG_NOT_LEADER:
        s_not_leader (self, message);
        return TXC_OK;
    case MSG_SESSION_OPENED:
        s_opened (self, message);
        return TXC_OK;
    case MSG_SESSION_ALIVE:
        s_alive (self, message);
        return TXC_OK;
    case MSG_DIRECTORY_REPLY:
        s_directory (self, message);
        return TXC_OK;
    case MSG_EXEC_REPLY:
        client_tx_exec_reply (self, message);
        return TXC_OK;
    case MSG_OUTCOME:
    case MSG_DECISION:
        if (message->gtrid.session == self->number && message->outcome.low > self->mark)
            self->mark = message->outcome.low;
        if (epoch_compare (message->epoch, self->epoch) > 0)
            session_want_directory (self); /* the votes of enlisted branches need this leader's epoch */
        (message->type == MSG_OUTCOME ? client_tx_outcome : client_tx_decision) (self, message);
        return TXC_OK;
    case MSG_CUT_READY:
    case MSG_CUT_CLOSED:
        client_snapshot_reply (self, message);
        return TXC_OK;
    case MSG_NAMES_REPLY:
        client_names_reply (self, message);
        return TXC_OK;
    case MSG_NAMES_RENEWED:
        if (!client_names_renewed (self, message))
            s_lost (self);
        return TXC_OK;
    case MSG_BRANCH_ENDED:
        client_tx_branch_ended (self, message);
        return TXC_OK;
    default:
        return TXC_EPROTO;
    }
}

static int s_why_not_open (const session_t *self, errinfo_t *error)
{
    if (self->refusal == TXC_OK)
        return error_set (error, TXC_ETIMEDOUT, "no coordinator answered in time");
    if (self->refusal == TXC_ENOTLEADER)
        return error_set (error, TXC_ENOTLEADER,
                          "the replicas of the coordinator that answer have no leader; do most of them "
                          "run, and reach each other?");
    return error_set (error, self->refusal, "the coordinator opens no session: %s",
                      txc_strerror (self->refusal));
}

static void s_expire (session_t *self)
{
    if (self->opening.operation && self->opening.wait_ms <= self->now_ms) {
        errinfo_t error;
        int code = s_why_not_open (self, &error);
        session_complete (self, self->opening.operation, code, &error);
        self->opening.operation = 0;
    }
    if (self->closing_op.operation && self->closing_op.wait_ms <= self->now_ms) {
        session_complete (self, self->closing_op.operation, TXC_ETIMEDOUT, NULL);
        self->closing_op.operation = 0;
    }
}

static void s_tick (session_t *self)
{
    s_expire (self);
    if (self->request_ms <= self->now_ms) {
        if (self->closing && self->tries > CLOSE_TRIES)
            s_close_completed (self); /* the session closes anyway when its lease ends */
        else
            s_request (self);
    }
    if (self->directory_ms <= self->now_ms) {
        self->directory_wanted = false;
        session_doubt (self);
        session_want_directory (self);
    }
    for (heap_node_t *node; (node = heap_pop (&self->timers, self->now_ms)) != NULL;)
        client_tx_timer (self, CONTAINER (node, client_tx_t, timer));
    query_tick (self);
    client_names_tick (self);
}

/* Checks what must hold between two steps. */
static void s_check (const session_t *self)
{
    ASSERT (!self->open || (self->number && self->cluster));
    ASSERT (self->open || !self->closing);
    /* A request without an answer is always repeated. */
    ASSERT (!self->wanted || self->request_ms != NEVER_MS);
    ASSERT (self->directory_wanted == (self->directory_ms != NEVER_MS));
    ASSERT (self->by_handle.count == self->by_gtrid.count);
}

int session_step (session_t *self, const session_event_t *event, uint64_t *tx, update_t *update)
{
    MAGIC_CHECK (self, SESSION_MAGIC);
    ASSERT (!self->update);
    int rc = TXC_OK;
    uint64_t handle = 0;
    self->update = update;
    if (event->now_ms > self->now_ms)
        self->now_ms = event->now_ms;
    uint64_t seen = event->message ? event->message->clock : 0;
    self->clock = update->clock = hlc_next (hlc_seen (self->clock, seen, 0), 0);
    switch (event->op) {
    case OP_OPEN:
        s_open (self, event);
        break;
    case OP_CLOSE:
        s_close (self, event);
        break;
    case OP_BEGIN:
        handle = client_tx_begin (self, event);
        break;
    case OP_EXEC:
        client_tx_exec (self, event);
        break;
    case OP_ENLIST:
        client_tx_enlist (self, event);
        break;
    case OP_OWNED:
        client_tx_owned (self, event);
        break;
    case OP_COMMIT:
        client_tx_commit (self, event);
        break;
    case OP_ROLLBACK:
        client_tx_rollback (self, event);
        break;
    case OP_CANCEL:
        client_tx_cancel (self, event);
        break;
    case OP_SET_ROLLBACK_ONLY:
        client_tx_set_rollback_only (self, event);
        break;
    case OP_OUTCOME:
        query_begin (self, event);
        break;
    case OP_FORGET:
        client_tx_forget (self, event);
        break;
    case OP_EXPORT:
        client_tx_export (self, event);
        break;
    case OP_JOIN:
        handle = client_tx_join (self, event);
        break;
    case OP_DETACH:
        client_tx_detach (self, event);
        break;
    case OP_REATTACH:
        client_tx_reattach (self, event);
        break;
    case OP_NAMES_CHANGE:
    case OP_NODE_GET:
    case OP_NODE_LIST:
    case OP_NODE_WATCH:
    case OP_LOCK_RELEASE:
    case OP_LOCK_AWAIT:
    case OP_INTERRUPT:
        client_names_event (self, event);
        break;
    case OP_TX_ITEM:
        client_tx_add_item (self, event);
        break;
    case OP_SNAPSHOT:
        client_snapshot_request (self, event);
        break;
    case OP_MESSAGE:
        rc = s_message (self, event->message);
        break;
    case OP_TICK:
        s_tick (self);
        break;
    default:
        rc = TXC_EINVAL;
    }
    if (tx)
        *tx = handle;
    s_check (self);
    self->update = NULL;
    return rc;
}

static uint64_t s_min (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

uint64_t session_next_ms (const session_t *self)
{
    uint64_t next = heap_next_ms (&self->timers);
    next = s_min (next, self->request_ms);
    next = s_min (next, self->directory_ms);
    next = s_min (next, query_next (self));
    next = s_min (next, client_names_next_ms (&self->names));
    if (self->opening.operation)
        next = s_min (next, self->opening.wait_ms);
    if (self->closing_op.operation)
        next = s_min (next, self->closing_op.wait_ms);
    return next;
}

void session_status (const session_t *self, session_status_t *status)
{
    *status = (session_status_t){.session = self->number, .cluster = self->cluster, .open = self->open};
}

gtrid_t session_gtrid (const session_t *self, uint64_t handle)
{
    const client_tx_t *tx = client_tx_by_handle (self, handle);
    return tx ? tx->gtrid : (gtrid_t){0};
}

bool session_rollback_only (const session_t *self, uint64_t handle)
{
    const client_tx_t *tx = client_tx_by_handle (self, handle);
    return tx &&
           (tx->rollback_only || tx->state == CLIENT_TX_ROLLED_BACK || tx->state == CLIENT_TX_ROLLING_BACK);
}

int session_progress (const session_t *self, uint64_t handle, const char *rm)
{
    client_tx_t *tx = client_tx_by_handle (self, handle);
    const client_branch_t *branch = tx ? client_tx_branch (tx, rm) : NULL;
    if (!branch || (tx->code != TXC_OK && (tx->code != TXC_PENDING || tx->decision != TXC_OK)))
        return TXC_UNKNOWN;
    if (branch->phase == BRANCH_ENDED || branch->owner.state == OWNER_COMMITTED)
        return TXC_OK;
    return tx->code == TXC_OK && !tx->decision_logged ? TXC_OK : TXC_PENDING;
}

int session_outcome (const session_t *self, uint64_t handle)
{
    const client_tx_t *tx = client_tx_by_handle (self, handle);
    return tx ? tx->code : TXC_PENDING;
}
