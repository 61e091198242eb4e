/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/client.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/batches.h"
#include "core/client/context.h"
#include "core/client/handlers/answers.h"
#include "core/client/handlers/calls.h"
#include "core/client/handlers/join.h"
#include "core/client/handlers/operations.h"
#include "core/client/protocols/commit.h"
#include "core/client/protocols/exec.h"
#include "core/client/protocols/kv.h"
#include "core/client/protocols/offers.h"
#include "core/client/protocols/queries.h"
#include "core/client/protocols/report.h"
#include "core/client/protocols/sharing.h"
#include "core/client/protocols/snapshot.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/links.h"
#include "core/client/tables/reservations.h"
#include "core/client/tables/session_cache.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"
#include "core/protocol/agent_lease.h"
#include "core/protocol/hlc.h"

#define CLIENT_MAGIC 0x7c05e551u

struct client {
    uint32_t magic;

    /* The highest timestamp that the client has received.  It adds no time of day, and only carries the order
     * of events from one daemon to the next. */
    uint64_t clock;
    client_context_t context;
    client_parts_t parts;
    batches_t *batches;
};

static void s_default (uint32_t *setting, uint32_t value)
{
    if (*setting == 0)
        *setting = value;
}

client_t *client_new (const client_config_t *config)
{
    ASSERT (config->nonce != 0);
    client_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    MAGIC_SET (self, CLIENT_MAGIC);
    self->context.config = *config;
    client_config_t *c = &self->context.config;
    s_default (&c->retry_ms, 200);
    s_default (&c->retry_max_ms, 5000);
    s_default (&c->timeout_ms, DEFAULT_TX_TIMEOUT_MS);
    s_default (&c->max_transactions, DEFAULT_TRANSACTIONS);
    s_default (&c->max_lag, 4096);

    self->context.random = config->seed ^ config->nonce;
    leader_init (&self->context.leader, (const char (*)[ENDPOINT_MAX + 1]) c->coordinators,
                 c->n_coordinators);

    client_parts_t *parts = &self->parts;
    parts->context = &self->context;
    parts->table = tx_table_new (parts->context);
    parts->directory = client_directory_new (parts->context);
    parts->links = client_links_new (parts->context, parts->directory, parts->table);
    parts->sessions = client_sessions_new (parts->context, parts->directory);
    parts->first_session = parts->sessions ? client_sessions_all (parts->sessions)[0] : NULL;
    parts->session_cache = session_cache_new();
    parts->reservations = reservations_new (parts->context, parts->table);
    parts->queries = queries_new (parts->context, parts->table);
    parts->kv = client_kv_new (parts->context, parts->first_session);
    self->batches = batches_new (parts);

    bool has_tables =
        parts->table && parts->directory && parts->links && parts->sessions && parts->reservations;
    if (!has_tables || !parts->session_cache || !parts->queries || !parts->kv || !self->batches)
        client_destroy (&self);
    return self;
}

void client_destroy (client_t **self_p)
{
    client_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    MAGIC_CHECK (self, CLIENT_MAGIC);

    if (self->parts.table) {
        TX_TABLE_EACH (self->parts.table, tx)
            client_snapshot_destroy (&tx->snapshot);
    }
    batches_destroy (&self->batches);
    client_kv_destroy (&self->parts.kv);
    queries_destroy (&self->parts.queries);
    reservations_destroy (&self->parts.reservations);
    session_cache_destroy (&self->parts.session_cache);
    client_sessions_destroy (&self->parts.sessions);
    client_links_destroy (&self->parts.links);
    client_directory_destroy (&self->parts.directory);
    tx_table_destroy (&self->parts.table);

    MAGIC_CLEAR (self, CLIENT_MAGIC);
    free (self);
}

/* --- events ------------------------------------------------------------------------- */

static void s_advance (client_parts_t *self, client_tx_t *tx)
{
    if (tx)
        client_commit_advance (self, tx);
}

static void s_not_leader (client_parts_t *self, const msg_t *message)
{
    uint64_t after_ms = context_redirect (self->context, message);
    if (after_ms == NEVER_MS)
        return;

    CLIENT_SESSIONS_EACH (self->sessions, session)
        session_hurry (session, after_ms);
    client_directory_hurry (self->directory, after_ms);
    client_commit_hurry (self, after_ms);
    queries_hurry (self->queries, after_ms);
    client_kv_hurry (self->kv, after_ms);
}

/* Fails the active transactions of the session with this number, which the leader has closed. */
static void s_fail_active (client_parts_t *self, uint64_t number)
{
    errinfo_t error;
    error_set (&error, TXC_ESESSION, "the coordinator closed the session: its lease lapsed");

    TX_TABLE_EACH (self->table, tx) {
        if (tx->joined || tx->gtrid.session != number || tx->state != CLIENT_TX_ACTIVE)
            continue;
        tx->overdue_ms = self->context->now_ms;
        client_tx_set_reason (tx, TXC_ESESSION, &error, NULL);
        exec_fail_all (self, tx, TXC_ESESSION, &error);
        client_commit_advance (self, tx);
    }
}

/* The leader has closed the session.  So its locks are lost, and its undecided transactions are rolled
 * back. */
static void s_lost (client_parts_t *self, session_t *session)
{
    /* If the application has asked for the close, s_close has ended the locks and the transactions. */
    if (session_state (session) != CLIENT_SESSION_CLOSING) {
        if (session == self->first_session)
            client_kv_end (self->kv);
        s_fail_active (self, session_number (session));
    }
    session_lost (session);
}

/* Sends the statements that have waited for this session's agent lease. */
static void s_agent_lease_began (client_parts_t *self, const session_t *session)
{
    TX_TABLE_EACH (self->table, tx) {
        if (tx->state != CLIENT_TX_ACTIVE || tx->gtrid.session != session_number (session))
            continue;
        for (uint32_t i = 0; i < tx->n_branches; i++)
            if (tx->branches[i].statement.seq)
                tx->branches[i].retry.due_ms = 0;
        client_commit_advance (self, tx);
    }
}

/* Any replica can send a list, and lists can overtake each other.  So a list counts for nothing until the
 * leader has confirmed it. */
static void s_agent_keys (client_parts_t *self, const msg_t *message)
{
    uint64_t digest = agent_keys_digest (message->body);
    if (digest == self->context->agent_keys)
        return;

    self->context->agent_keys = digest;
    self->context->agent_keys_ms = self->context->now_ms;
    CLIENT_SESSIONS_EACH (self->sessions, session)
        session_ask_for_agent_lease (session);
}

static void s_alive (client_parts_t *self, const msg_t *message)
{
    session_t *session = client_sessions_find (self->sessions, message->session_alive.session);
    if (!session)
        return;

    bool awaits_agent_lease = self->context->config.key && !session_has_agent_lease (session);
    int code = session_alive (session, message);
    if (awaits_agent_lease && session_has_agent_lease (session))
        s_agent_lease_began (self, session);

    if (code == TXC_ESESSION)
        s_lost (self, session);
    else if (code == TXC_OK && message->session_alive.probe)
        answers_probed (self, message);
}

static void s_close (client_parts_t *self, const client_event_t *event)
{
    TX_TABLE_EACH (self->table, tx) {
        if (tx->state != CLIENT_TX_ACTIVE)
            continue;
        client_tx_set_reason (tx, TXC_EPROTO, NULL, "the client was closed");
        client_commit_begin_rollback (self, tx);
    }
    reservations_end (self->reservations, NULL);

    CLIENT_SESSIONS_EACH (self->sessions, session)
        if (session != self->first_session)
            session_close (session, &(client_event_t){.op = OP_CLOSE});
    session_close (self->first_session, event);

    /* The locks end in this step, before the leader can pass them on. */
    if (session_state (self->first_session) == CLIENT_SESSION_CLOSING)
        client_kv_end (self->kv);
}

static void s_directory (client_parts_t *self, const msg_t *message)
{
    if (!client_directory_receive (self->directory, message))
        return;

    TX_TABLE_EACH (self->table, tx) {
        if (client_tx_is_over (tx))
            continue;
        for (uint32_t i = 0; i < tx->n_branches; i++)
            exec_directory_changed (self, tx, &tx->branches[i]);
        client_commit_advance (self, tx);
    }

    session_complete_open (self->first_session);
}

/* Sends the transaction's requests that wait for this link.  If the link's connection has changed, all
 * unanswered requests to its agent are due. */
static void s_resume (client_parts_t *self, client_tx_t *tx, uint64_t route, bool has_changed)
{
    bool is_due = false;
    for (uint32_t i = 0; !client_tx_is_over (tx) && i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        bool may_be_lost = has_changed && branch->route == route;
        if (!may_be_lost && branch->awaited_route != route)
            continue;
        branch->has_news = is_due = true;
        branch->retry.due_ms = 0;
    }
    if (is_due)
        client_commit_advance (self, tx);
}

static void s_link (client_parts_t *self, const client_event_t *event)
{
    bool has_changed = client_links_report (self->links, event);
    TX_TABLE_EACH (self->table, tx) {
        if (!has_changed && client_links_state (self->links, event->route).is_full)
            return;
        if (event->route != ROUTE_LEADER)
            s_resume (self, tx, event->route, has_changed);
        else if (tx->state == CLIENT_TX_COMMITTING && tx->retry.tries == 0)
            client_commit_advance (self, tx);
    }
}

static void s_end_backlog (client_parts_t *self, uint64_t route, const char *rm)
{
    TX_TABLE_EACH (self->table, tx) {
        if (client_links_state (self->links, route).is_full || client_links_has_backlog (self->links, rm))
            return;
        s_resume (self, tx, route, false);
    }
}

/* True for the messages to a client that only a leader sends. */
static bool s_is_of_leader (msg_type_t type)
{
    return type != MSG_NOT_LEADER && msg_senders (type) == PROCESS_REPLICA &&
           (msg_receivers (type) & PROCESS_CLIENT);
}

/* Takes the leader's OUTCOME or DECISION of a transaction. */
static void s_outcome (client_parts_t *self, const msg_t *message)
{
    CLIENT_SESSIONS_EACH (self->sessions, session)
        session_note_low_water (session, message->gtrid.session, message->outcome.low);

    /* The votes of enlisted branches need the epoch of the present leader, which its directory has. */
    if (epoch_compare (message->epoch, client_directory_epoch (self->directory)) > 0)
        client_directory_request (self->directory);

    if (message->type == MSG_OUTCOME)
        answers_outcome (self, message);
    else
        answers_decision (self, message);
}

static int s_message (client_parts_t *self, const msg_t *message)
{
    if (s_is_of_leader (message->type))
        context_leader_heard (self->context);

    switch (message->type) {
    case MSG_NOT_LEADER:
        s_not_leader (self, message);
        return TXC_OK;
    case MSG_SESSION_OPENED:
        CLIENT_SESSIONS_EACH (self->sessions, session)
            if (session_opened (session, message) == TXC_ESESSION)
                s_lost (self, session);
        return TXC_OK;
    case MSG_SESSION_ALIVE:
        s_alive (self, message);
        return TXC_OK;
    case MSG_AGENT_KEYS:
        s_agent_keys (self, message);
        return TXC_OK;
    case MSG_DIRECTORY_REPLY:
        s_directory (self, message);
        return TXC_OK;
    case MSG_EXEC_REPLY:
        s_advance (self, exec_reply (self, message));
        if (client_links_heard (self->links, message->route, message->rm))
            s_end_backlog (self, message->route, message->rm);
        return TXC_OK;
    case MSG_OUTCOME:
    case MSG_DECISION:
        s_outcome (self, message);
        return TXC_OK;
    case MSG_SNAPSHOT_READY:
    case MSG_SNAPSHOT_CLOSED:
        s_advance (self, client_snapshot_reply (self, message));
        return TXC_OK;
    case MSG_JOIN_REPLY:
        join_reply (self, message);
        return TXC_OK;
    case MSG_KV_REPLY:
        client_kv_reply (self->kv, message);
        return TXC_OK;
    case MSG_KV_RENEWED:
        if (!client_kv_renewed (self->kv, message))
            s_lost (self, self->first_session);
        return TXC_OK;
    case MSG_BRANCH_ENDED:
        answers_branch_ended (self, message);
        return TXC_OK;
    default:
        return TXC_EPROTO;
    }
}

static int s_refused (client_parts_t *self, const client_event_t *event)
{
    int rc = TXC_ENOTA;
    TX_TABLE_EACH (self->table, tx) {
        if (!exec_refused (self, tx, event))
            continue;
        client_commit_advance (self, tx);
        rc = TXC_OK;
    }

    /* The shell closes the connection now, and must not open it again before the next request. */
    if (rc == TXC_OK)
        client_links_report (self->links, &(client_event_t){.route = event->route});
    return rc;
}

static void s_tick (client_parts_t *self)
{
    CLIENT_SESSIONS_EACH (self->sessions, session)
        session_tick (session);
    client_directory_tick (self->directory);

    for (client_tx_t *tx; (tx = tx_table_take_due (self->table)) != NULL;)
        s_advance (self, exec_expire (self, tx));

    reservations_tick (self->reservations);
    queries_tick (self->queries);
    client_kv_tick (self->kv);
}

static int s_event (client_parts_t *self, const client_event_t *event, uint64_t *handle)
{
    switch (event->op) {
    case OP_OPEN:
        session_open (self->first_session, event);
        break;
    case OP_CLOSE:
        s_close (self, event);
        break;
    case OP_AWAIT_WINDOW:
        session_await_window (client_sessions_choose (self->sessions), event);
        break;
    case OP_BEGIN:
        *handle = operations_begin (self, event);
        break;
    case OP_EXEC:
        operations_exec (self, event);
        break;
    case OP_ENLIST:
        s_advance (self, exec_enlist (self, event));
        break;
    case OP_REPLIES:
        operations_replies (self, event);
        break;
    case OP_OFFER:
        s_advance (self, offers_begin (self, event));
        break;
    case OP_OFFER_END:
        s_advance (self, offers_end (self, event));
        break;
    case OP_KIND:
        offers_tell_kind (self, event);
        break;
    case OP_COMMIT:
    case OP_DETACH:
        operations_commit (self, event);
        break;
    case OP_STOP_WAITING:
        operations_stop_waiting (self, event);
        break;
    case OP_ROLLBACK:
        operations_rollback (self, event);
        break;
    case OP_CANCEL:
        operations_cancel (self, event);
        break;
    case OP_SET_ROLLBACK_ONLY:
        operations_set_rollback_only (self, event);
        break;
    case OP_OUTCOME:
        queries_begin (self->queries, event);
        break;
    case OP_SHARE_OUTCOME:
        sharing_begin (self, event);
        break;
    case OP_FORGET:
        operations_forget (self, event);
        break;
    case OP_EXPORT:
        calls_export (self, event);
        break;
    case OP_JOIN:
        *handle = join_attach (self, event);
        break;
    case OP_RECEIPT:
        join_receipt (self, event);
        break;
    case OP_REATTACH:
        calls_reattach (self, event);
        break;
    case OP_DROP:
        calls_drop (self, event);
        break;
    case OP_RESPONSE:
        calls_take_response (self, event);
        break;
    case OP_SAVEPOINT:
        calls_check_savepoint (self, event);
        break;
    case OP_FORBID_WRITES:
        join_forbid_writes (self, event);
        break;
    case OP_KV_CHANGE:
    case OP_ENTRY_GET:
    case OP_ENTRY_LIST:
    case OP_ENTRY_WATCH:
    case OP_LOCK_RELEASE:
    case OP_LOCK_AWAIT:
    case OP_INTERRUPT:
        client_kv_event (self->kv, event);
        break;
    case OP_TX_ITEM:
        operations_add_item (self, event);
        break;
    case OP_SNAPSHOT:
        s_advance (self, client_snapshot_request (self, event));
        break;
    case OP_RESERVE:
        operations_reserve (self, event);
        break;
    case OP_UNRESERVE:
        reservations_end (self->reservations, event->rm);
        context_complete (self->context, event->operation, TXC_OK, NULL);
        break;
    case OP_PAUSE_RESULTS:
        exec_pause_results (self, event->pauses);
        break;
    case OP_LINK:
        s_link (self, event);
        break;
    case OP_REFUSED:
        return s_refused (self, event);
    case OP_MESSAGE:
        return s_message (self, event->message);
    case OP_TICK:
        s_tick (self);
        break;
    default:
        return TXC_EINVAL;
    }
    return TXC_OK;
}

int client_step (client_t *self, const client_event_t *event, uint64_t *tx, update_t *update)
{
    MAGIC_CHECK (self, CLIENT_MAGIC);
    ASSERT (!self->context.update);
    uint64_t handle = 0;

    self->context.update = update;
    if (event->now_ms > self->context.now_ms)
        self->context.now_ms = event->now_ms;

    uint64_t seen = event->message ? event->message->clock : 0;
    self->clock = update->clock = hlc_next (hlc_seen (self->clock, seen, 0), 0);

    int rc = TXC_OK;
    if (!batches_take_event (self->batches, event, &handle))
        rc = s_event (&self->parts, event, &handle);
    batches_advance (self->batches);

    leader_mark_messages (&self->context.leader, update);
    if (tx)
        *tx = handle;
    self->context.update = NULL;
    return rc;
}

uint64_t client_next_ms (const client_t *self)
{
    uint64_t next = tx_table_next_ms (self->parts.table);
    CLIENT_SESSIONS_EACH (self->parts.sessions, session)
        next = earlier_ms (next, session_next_ms (session));
    next = earlier_ms (next, client_directory_next_ms (self->parts.directory));
    next = earlier_ms (next, reservations_next_ms (self->parts.reservations));
    next = earlier_ms (next, batches_next_ms (self->batches));
    next = earlier_ms (next, queries_next_ms (self->parts.queries));
    return earlier_ms (next, client_kv_next_ms (self->parts.kv));
}

/* --- queries ---------------------------------------------------------------------- */

const char *client_leader (const client_t *self)
{
    return leader_endpoint (&self->context.leader);
}

const char *client_coordinator_nth (const client_t *self, uint32_t i)
{
    return leader_nth (&self->context.leader, i);
}

void client_status (const client_t *self, client_status_t *status)
{
    *status = (client_status_t){.session = session_number (self->parts.first_session),
                                .cluster = session_cluster (self->parts.first_session),
                                .open = session_is_registered (self->parts.first_session)};
}

gtrid_t client_gtrid (const client_t *self, uint64_t handle)
{
    const client_tx_t *tx = tx_table_by_handle (self->parts.table, handle);
    return tx ? tx->gtrid : (gtrid_t){0};
}

client_report_t client_report (const client_t *self, uint64_t handle)
{
    const client_report_t *of_caller = batches_report (self->batches, handle);
    return of_caller ? *of_caller : report_facts (tx_table_by_handle (self->parts.table, handle));
}

uint64_t client_statement_size (const client_t *self, const char *rm)
{
    uint32_t count = 1;
    const rm_entry_t *entries = rm ? client_directory_entry (self->parts.directory, rm)
                                   : client_directory_listed (self->parts.directory, &count);
    uint64_t largest = 0;
    for (uint32_t i = 0; entries && i < count; i++)
        if (entries[i].statement_size > largest)
            largest = entries[i].statement_size;
    return largest;
}

bool client_has_reserved (const client_t *self, const char *rm)
{
    return reservations_have (self->parts.reservations, rm);
}

uint64_t client_token (const client_t *self, uint64_t handle, const char *rm)
{
    client_tx_t *tx = tx_table_by_handle (self->parts.table, handle);
    const client_branch_t *branch = tx ? client_tx_branch (tx, rm) : NULL;
    return branch ? branch->ref.token : 0;
}

branch_ref_t client_deciding_branch (const client_t *self, uint64_t handle)
{
    const client_tx_t *tx = tx_table_by_handle (self->parts.table, handle);
    const client_branch_t *branch = tx ? sharing_deciding_branch (tx) : NULL;
    return branch ? branch->ref : (branch_ref_t){};
}

const char *client_tx_snapshot_rm (const client_t *self, uint64_t handle, uint32_t i)
{
    const client_tx_t *tx = tx_table_by_handle (self->parts.table, handle);
    return tx && tx->snapshot && i < tx->n_branches ? tx->branches[i].ref.rm : NULL;
}

timings_t client_timings (const client_t *self, uint64_t handle, uint64_t now_ms)
{
    return client_tx_timings (tx_table_by_handle (self->parts.table, handle), now_ms);
}

uint64_t client_tx_snapshot_lock (const client_t *self, uint64_t handle, const char *rm)
{
    return client_snapshot_lock (tx_table_by_handle (self->parts.table, handle), rm);
}

blob_t *client_tx_snapshot_position (const client_t *self, uint64_t handle, const char *rm)
{
    return client_snapshot_position (tx_table_by_handle (self->parts.table, handle), rm);
}

const char *client_endpoint (const client_t *self, uint64_t route)
{
    if (route_is_replica (route))
        return leader_endpoint_of (&self->context.leader, (uint32_t) route);
    return client_directory_endpoint (self->parts.directory, route);
}

client_link_t client_link (const client_t *self, uint64_t route)
{
    return client_links_state (self->parts.links, route);
}

lock_state_t client_lock_state (const client_t *self, uint64_t lock, uint64_t now_ms)
{
    return client_kv_lock_state (self->parts.kv, lock, now_ms);
}

uint64_t client_sequencer (const client_t *self, uint64_t lock)
{
    return client_kv_sequencer (self->parts.kv, lock);
}

txc_batch_counts_t client_batch_counts (const client_t *self)
{
    return batches_counts (self->batches);
}
