/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/worker.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txagent/recovery.h"

#define WORKER_MAGIC 0x77726b72u

enum {
    IDLE_MS = 10000,  /* a connection that was idle for this time is pinged before it is used */
    BACKOFF_MS = 100, /* after the first failure to connect; it doubles with each further one */
    BACKOFF_DOUBLINGS = 6
};

/* --- what workers share --------------------------------------------------------- */

static uint32_t s_n_outages (const worker_group_t *group)
{
    return WORKER_KINDS + group->target->n_logins;
}

const char *worker_group_error (const worker_group_t *self)
{
    for (uint32_t i = 0; i < s_n_outages (self); i++)
        if (self->outages[i].text[0])
            return self->outages[i].text;
    return "";
}

/* Stores why there is no connection; "" ends the outage.  Returns true if the text has changed. */
static bool s_set_outage (outage_t *outage, const char *text)
{
    bool has_changed = strcmp (outage->text, text) != 0;
    uint32_t doublings = outage->failures < BACKOFF_DOUBLINGS ? outage->failures : BACKOFF_DOUBLINGS;
    if (text[0]) {
        outage->retry_ms = clock_ms() + ((uint64_t) BACKOFF_MS << doublings);
        outage->failures = doublings + 1;
    } else {
        outage->retry_ms = 0;
        outage->failures = 0;
    }
    copy_text (outage->text, sizeof outage->text, text);
    return has_changed;
}

/* After a failure to connect, new branches are refused at once for some time.  Then error tells why. */
static bool s_backs_off (const outage_t *outage, txc_rm_error_t *error)
{
    bool backs_off = clock_ms() < outage->retry_ms;
    if (backs_off) {
        error->code = TXC_ERMFAIL;
        copy_text (error->text, sizeof error->text, outage->text);
    }
    return backs_off;
}

/* --- calls of the plugin ------------------------------------------------------------ */

/* The arguments and the result of a call that may run on another thread.  That thread touches nothing
 * else. */
typedef struct plugin_call {
    enum { CONNECT, DISCONNECT, CANCEL, CUT_OFF, PING, EXAMINE, PERFORM } function;
    const target_t *target;
    txc_rm_conn_t *conn;
    item_t *item;
    txc_rm_account_t account;
    txc_rm_cut_t when;
    txc_rm_error_t *error;
    txc_rm_status_t status;
} plugin_call_t;

static void s_make_call (void *arg)
{
    plugin_call_t *call = arg;
    const target_t *target = call->target;
    const txc_rm_connection_t *connection_ops = target->plugin->connection;
    if (call->function == CONNECT)
        call->status = connection_ops->connect (target->rm, call->account, &call->conn, call->error);
    else if (call->function == DISCONNECT)
        connection_ops->disconnect (&call->conn);
    else if (call->function == CANCEL)
        connection_ops->cancel (call->conn);
    else if (call->function == CUT_OFF)
        connection_ops->cut_off (call->conn, call->when);
    else if (call->function == PING)
        call->status = connection_ops->ping (call->conn, call->item->work.lock, call->error);
    else if (call->function == EXAMINE)
        recovery_examine (target, call->conn, TXC_RM_SERVER, call->item);
    else
        perform (target, call->conn, call->item);
}

static bool s_runs_on_loop (const worker_t *self)
{
    return self->kind == WORKER_BRANCH && self->group->target->plugin->use_loop;
}

/* Makes a call on the worker's connection and for its item: on the loop if the plugin allows that. */
static txc_rm_status_t s_call (const worker_t *self, plugin_call_t call)
{
    call.target = self->group->target;
    call.conn = self->conn;
    call.item = self->item;
    if (s_runs_on_loop (self) && (call.function == PING || call.function == PERFORM))
        s_make_call (&call);
    else
        fiber_block (s_make_call, &call);
    return call.status;
}

/* Returns a new connection, or NULL with error set. */
static txc_rm_conn_t *s_dial (const worker_t *self, txc_rm_account_t account, txc_rm_error_t *error)
{
    plugin_call_t call = {
        .function = CONNECT, .target = self->group->target, .account = account, .error = error};
    fiber_block (s_make_call, &call);
    return call.status == TXC_RM_OK ? call.conn : NULL;
}

static void s_disconnect (const worker_t *self, txc_rm_conn_t *conn)
{
    if (conn)
        fiber_block (s_make_call,
                     &(plugin_call_t){.function = DISCONNECT, .target = self->group->target, .conn = conn});
}

/* --- connections ------------------------------------------------------------------- */

static const txc_rm_connection_t *s_connection_ops (const worker_t *self)
{
    return self->group->target->plugin->connection;
}

/* Withdraws the order to interrupt the worker, or waits until it was carried out.  A late cancel would hit
 * the next statement, or a closed connection. */
static void s_await_canceler (worker_t *self)
{
    while (self->is_interrupted)
        fiber_sleep();
    list_remove (&self->order);
}

bool worker_uses_budget (const worker_t *self)
{
    return self->kind != WORKER_RECOVERY && self->group->target->shares_connections;
}

/* Takes the connection away from the worker.  Returns NULL if there is none. */
static txc_rm_conn_t *s_take_connection (worker_t *self)
{
    s_await_canceler (self);
    txc_rm_conn_t *conn = self->conn;
    if (conn)
        self->group->connections--;
    if (conn && worker_uses_budget (self))
        self->group->server->n_connections--;
    self->conn = NULL;
    self->has_sent_large = false;
    self->lock = self->session = 0;
    return conn;
}

static void s_drop_connection (worker_t *self)
{
    s_disconnect (self, s_take_connection (self));
}

static txc_rm_account_t s_account (const worker_t *self)
{
    return self->kind == WORKER_BRANCH ? target_account (self->group->target, self->sender) : TXC_RM_RECOVERY;
}

static outage_t *s_outage (const worker_t *self)
{
    txc_rm_account_t account = s_account (self);
    if (account < TXC_RM_FIRST_KEY)
        return &self->group->outages[self->kind];
    return &self->group->outages[WORKER_KINDS + account - TXC_RM_FIRST_KEY];
}

worker_t *worker_longest_idle (const server_t *server)
{
    worker_t *longest = NULL;
    LIST_EACH (&server->groups, link) {
        LIST_EACH (&CONTAINER (link, worker_group_t, neighbours)->workers, node) {
            worker_t *worker = CONTAINER (node, worker_t, owned);
            bool is_idle = worker->conn && !list_is_empty (&worker->node) && worker_uses_budget (worker);
            if (is_idle && (!longest || worker->used_ms < longest->used_ms))
                longest = worker;
        }
    }
    return longest;
}

/* True if a service worker must leave its item to the recovery worker, because the server's budget is used
 * up.  Such an item is short, and not worth the connection of a neighbour. */
static bool s_finds_no_room (const worker_t *self)
{
    const server_t *server = self->group->server;
    if (self->kind != WORKER_SERVICE || !worker_uses_budget (self) || server->n_databases == 1 ||
        item_is_examination (self->item))
        return false;
    return server->n_connections >= server->max_connections;
}

/* Returns a new connection that counts for the server's budget, or NULL with error set. */
static txc_rm_conn_t *s_dial_within_budget (worker_t *self, txc_rm_error_t *error)
{
    server_t *server = self->group->server;
    worker_t *idle = server->n_connections >= server->max_connections ? worker_longest_idle (server) : NULL;

    /* Other workers run during the next two calls, and must already see the new count. */
    server->n_connections++;
    if (idle)
        s_disconnect (self, s_take_connection (idle));

    txc_rm_conn_t *conn = s_dial (self, s_account (self), error);
    if (!conn)
        server->n_connections--;
    return conn;
}

/* Replaces the worker's connection, if it has one, only when the new one is open. */
static bool s_connect (worker_t *self, txc_rm_error_t *error)
{
    const txc_rm_sessions_t *sessions = self->group->target->plugin->sessions;
    txc_rm_conn_t *conn = worker_uses_budget (self) ? s_dial_within_budget (self, error)
                                                    : s_dial (self, s_account (self), error);
    if (!conn)
        return false;

    s_drop_connection (self);
    self->conn = conn;
    self->session = sessions ? sessions->session (self->conn) : 0;
    self->group->connections++;
    return true;
}

/* Checks that the connection works, and that it leads to the server on which the lock is held. */
static txc_rm_status_t s_ping (worker_t *self, txc_rm_error_t *error)
{
    uint32_t losses = self->group->losses;
    txc_rm_status_t status = s_call (self, (plugin_call_t){.function = PING, .error = error});
    if (status == TXC_RM_OK) {
        self->lock = self->item->work.lock;
        self->seen_losses = losses;
    }
    return status;
}

static bool s_is_usable (worker_t *self, uint64_t lock)
{
    txc_rm_error_t error = {0};
    if (!self->conn || !s_connection_ops (self)->is_alive (self->conn))
        return false;
    bool may_be_stale = self->group->losses != self->seen_losses || clock_ms() - self->used_ms > IDLE_MS;
    return (self->lock == lock && !may_be_stale) || s_ping (self, &error) == TXC_RM_OK;
}

static bool s_connect_and_ping (worker_t *self, uint64_t lock, txc_rm_error_t *error)
{
    if (!s_connect (self, error))
        return false;
    txc_rm_status_t status = s_ping (self, error);
    if (status == TXC_RM_OK)
        return true;

    s_drop_connection (self);

    /* The ping has not found the agent's lock, so the recovery worker must give it up (s_run_with_lock).  The
     * codes ECONFIG and ERM only say that the query has failed.  A client can cause that with a setting of
     * its account, which must not cost the agent its lock. */
    if (status == TXC_RM_ERROR && error->code != TXC_ECONFIG && error->code != TXC_ERM) {
        self->group->missed_lock = lock;
        *error = (txc_rm_error_t){
            .code = TXC_ERMFAIL,
            .text = "the agent's lock is not held on the server that new connections "
                    "reach: the database has restarted or moved, or another agent serves it"};
    }
    return false;
}

/* Gives a branch worker or a service worker a connection to the server on which the item's lock is held. */
static bool s_have_connection (worker_t *self, const work_t *work, txc_rm_error_t *error)
{
    worker_group_t *group = self->group;
    bool is_for_other_key = self->kind == WORKER_BRANCH && self->sender != work->sender;
    if (!is_for_other_key && s_is_usable (self, work->lock))
        return true;

    s_drop_connection (self);
    self->sender = work->sender;
    if (work->op == WORK_EXEC && s_outage (self)->lock == work->lock && s_backs_off (s_outage (self), error))
        return false;

    if (s_finds_no_room (self)) {
        *error =
            (txc_rm_error_t){.code = TXC_EOVERLOAD, .text = "the agent's budget of connections is used up"};
        return false;
    }

    bool is_connected = s_connect_and_ping (self, work->lock, error);
    if (!is_connected && error->code == TXC_EPERM)
        return false; /* The agent is meant to have no work account, so this is no outage. */

    if (!is_connected && work->lock != group->latest_lock)
        return false; /* The item is from before the last recovery, which has ended all outages. */

    s_outage (self)->lock = work->lock;
    const char *text = "";
    if (!is_connected)
        text = error->text[0] ? error->text : "cannot connect";
    if (s_set_outage (s_outage (self), text) && !is_connected)
        report_line (REPORT_ERROR, NULL, "resource manager %s: %s", group->target->name, text);
    if (!is_connected && error->code == TXC_EOVERLOAD)
        s_outage (self)->retry_ms = 0; /* The core lets new branches wait, and decides when to try again. */
    return is_connected;
}

/* --- branch workers and service workers ----------------------------------------------------- */

/* Gives the item the result LOST, for a reason of the agent's own. */
static void s_lose (const worker_t *self, item_t *item, const char *text)
{
    target_fail (self->group->target, item, TXC_RM_LOST, TXC_ERMFAIL, text);
}

/* True if the session of a connection that was lost during this item may still change the item's branch, or
 * keep rows of participants locked. */
static bool s_needs_fence (const worker_t *self, const item_t *item)
{
    if (!s_connection_ops (self)->fence || item->dead || item->work.branch == 0)
        return false;
    if (item->work.op == WORK_READ_ROWS || item->work.op == WORK_WRITE_ROWS)
        return true;
    return self->branch || item->work.op == WORK_COMMIT || item->work.op == WORK_ROLLBACK;
}

static const char *s_operation_name (const item_t *item)
{
    if (item->purpose == ITEM_FENCE)
        return "FENCE";
    return item->work.op == WORK_NONE ? "EXAMINE" : work_name (item->work.op);
}

static void s_connection_lost (worker_t *self, item_t *item)
{
    static report_limit_t limit;
    worker_group_t *group = self->group;

    /* An item that concerns no transaction has only a cluster in its gtrid. */
    const gtrid_t *gtrid = item->work.id.gtrid.session ? &item->work.id.gtrid : NULL;
    report_limited (&limit, REPORT_WARNING, gtrid, "resource manager %s: connection lost in %s: %s",
                    group->target->name, s_operation_name (item), item->done.error.text);

    group->losses++;
    if (s_needs_fence (self, item))
        item->dead = s_take_connection (self);
    else
        s_drop_connection (self);
}

/* The worker may have another item by now, if a statement has travelled in pieces. */
static void s_after_run (worker_t *self)
{
    self->used_ms = clock_ms();
    if (self->item->done.connection_lost && !self->item->is_postponed)
        s_connection_lost (self, self->item);
}

/* Runs an item on a branch worker or a service worker. */
static void s_run (worker_t *self, item_t *item)
{
    const target_t *target = self->group->target;
    const work_t *work = &item->work;
    txc_rm_error_t error = {0};
    bool is_branch_open = self->branch && !work->first;
    if (item->purpose == ITEM_CLOSE) {
        s_drop_connection (self);
        return;
    }
    if (!is_branch_open && work->lock == 0) {
        s_lose (self, item, "the agent does not hold its lock in this database");
        return;
    }

    bool follows = work->first && work->reservation && work->sequel != SEQUEL_FIRST;
    if (follows && !s_is_usable (self, work->lock)) {
        target_fail (target, item, TXC_RM_LOST, TXC_ELOST, RESERVATION_BROKEN);
        return;
    }
    if (!is_branch_open && !follows && !s_have_connection (self, work, &error)) {
        target_answer (target, item, TXC_RM_LOST, &error);
        item->unconnected = true;
        item->done.is_server_full = error.code == TXC_EOVERLOAD;
        item->done.is_database_full = error.is_database_full;
        return;
    }

    ASSERT (self->conn != NULL);

    /* A connection with a branch cannot be pinged.  After a change of the lock, it may lead to an old
     * primary, so the agent may only end an open branch there. */
    if (self->lock != work->lock && work->op != WORK_END)
        s_lose (self, item, "the agent has lost its lock in the database since this branch began");
    else if (work->op == WORK_EXEC && item->canceled_ms != 0)
        target_fail (target, item, TXC_RM_ERROR, TXC_ECANCELED, txc_strerror (TXC_ECANCELED));
    else
        s_call (self, (plugin_call_t){.function = PERFORM});
    s_after_run (self);
}

static void s_run_until_answered (worker_t *self)
{
    for (s_run (self, self->item); self->item->is_postponed; s_run (self, self->item)) {
        item_t *item = self->item;
        item->is_postponed = false;

        /* The item has had the time-out of the earlier statement.  Nothing may cancel a commit or a rollback.
         */
        if (item->work.timeout_ms == 0) {
            s_await_canceler (self);
            item->deadline_ms = UINT64_MAX;
            item->canceled_ms = 0;
        }
    }
}

/* --- statements in pieces ---------------------------------------------------------------------------- */

typedef struct suspension {
    worker_t *worker;
    item_t *next;
} suspension_t;

static void s_suspend (void *arg)
{
    suspension_t *suspension = arg;
    worker_t *self = suspension->worker;
    s_await_canceler (self);
    if (self->group->stop)
        return;

    list_append (&self->group->finished, &self->item->back);
    self->suspended_until_ms = self->item->deadline_ms;
    self->item = NULL;
    self->is_suspended = true;
    while (!self->item)
        fiber_sleep();

    self->is_suspended = false;
    suspension->next = self->item;
}

static item_t *s_answer_and_await (item_t *item)
{
    suspension_t suspension = {.worker = item->worker};
    fiber_call_back (s_suspend, &suspension);
    return suspension.next;
}

/* --- the recovery worker ------------------------------------------------------------------------------ */

/* Closes the recovery worker's connection.  If the connection was lost, the server may not have noticed that,
 * so its session must be ended before the lock can be taken again. */
static void s_give_up_lock (worker_t *self)
{
    const txc_rm_connection_t *connection_ops = s_connection_ops (self);
    if (self->conn && !connection_ops->is_alive (self->conn) && connection_ops->fence &&
        !self->recovery_worker.lost)
        self->recovery_worker.lost = s_take_connection (self);
    else
        s_drop_connection (self);
}

/* Returns false if the server refuses the work account.  Without this test, a wrong password would show only
 * in the first branch.  Other failures do not count, because recovery must go on without free connections. */
static bool s_test_work_account (worker_t *self, txc_rm_error_t *error)
{
    if (self->recovery_worker.work_account_works)
        return true;
    txc_rm_conn_t *conn = s_dial (self, TXC_RM_WORK, error);
    if (!conn && error->code == TXC_ECONFIG)
        return false;

    self->recovery_worker.work_account_works = conn != NULL;
    s_disconnect (self, conn);
    *error = (txc_rm_error_t){0};
    return true;
}

/* Each attempt makes a new connection, because the database's address may have moved.  But if the server is
 * full, a standby goes on with the connection that it has. */
static bool s_connect_for_lock (worker_t *self, txc_rm_error_t *error)
{
    if (self->lock != 0)
        s_give_up_lock (self);
    return s_connect (self, error) || (self->conn && error->code == TXC_EOVERLOAD);
}

/* If the examination loses the connection, the next item reports it. */
static void s_examine_after_scan (worker_t *self, item_t *scan)
{
    lookout_t *lookout = &self->recovery_worker.lookout;
    uint64_t began_ms = clock_ms();
    if (!lookout_begin (lookout, self->group->server, scan, began_ms))
        return;
    s_call (self, (plugin_call_t){.function = EXAMINE});
    lookout_note (lookout, self->group->server, scan, began_ms, clock_ms());
}

static void s_recover (worker_t *self, item_t *item)
{
    worker_group_t *group = self->group;
    txc_rm_error_t error = {0};
    if (!s_connect_for_lock (self, &error) || !s_test_work_account (self, &error)) {
        target_answer (group->target, item, TXC_RM_LOST, &error);
        return;
    }

    /* The former connection's session may still hold the lock, so perform ends it first.  If that fails, the
     * worker takes the connection back for its next try. */
    item->dead = self->recovery_worker.lost;
    s_call (self, (plugin_call_t){.function = PERFORM});
    self->recovery_worker.lost = item->dead;
    item->dead = NULL;
    if (item->done.status != WORK_OK)
        return;

    self->lock = group->latest_lock = item->work.lock;
    uint64_t now_ms = clock_ms();
    lookout_note (&self->recovery_worker.lookout, group->server, item, now_ms, now_ms);
    for (uint32_t i = 0; i < s_n_outages (group); i++)
        s_set_outage (&group->outages[i], "");
}

/* On a full server, the recovery worker also runs the items of service workers.  Their failure does not make
 * it give up the lock, unless its connection was lost. */
static void s_after_service (worker_t *self, item_t *item)
{
    if (!self->conn || s_connection_ops (self)->is_alive (self->conn))
        return;
    if (s_needs_fence (self, item))
        s_connection_lost (self, item);
    else
        s_give_up_lock (self);
}

/* Runs an item on the recovery worker, and gives the lock up if the result puts it in question. */
static void s_run_with_lock (worker_t *self, item_t *item)
{
    const work_t *work = &item->work;
    const work_done_t *done = &item->done;
    if (work->op == WORK_RELEASE || item->purpose == ITEM_CLOSE) {
        s_give_up_lock (self);
        return;
    }

    /* The address of the database can move to another server while the old server lives on.  Then the
     * recovery worker must give up its lock, so that it connects to the new server. */
    bool has_server_moved = self->group->missed_lock == self->lock;
    if (work->op == WORK_RECOVER)
        s_recover (self, item);
    else if (!self->conn || self->lock != work->lock)
        s_lose (self, item, "the connection that held the agent's lock is closed");
    else if (has_server_moved)
        s_lose (self, item,
                "new connections reach another server than the one on which the agent holds its lock");
    else {
        s_call (self, (plugin_call_t){.function = PERFORM});
        if (work->op == WORK_SCAN && done->status == WORK_OK)
            s_examine_after_scan (self, item);
    }

    if (!item_is_for_recovery_worker (item)) {
        s_after_service (self, item);
        return;
    }

    bool keeps_lock = work_is_of_sweep (work->op) ? done->status != WORK_LOST : done->status == WORK_OK;
    s_set_outage (s_outage (self), keeps_lock ? "" : done->error.text);
    bool stands_by = work->op == WORK_RECOVER && done->error.code == TXC_ELOCKED && !done->connection_lost;
    if (keeps_lock || stands_by)
        return;

    if (self->lock != 0 && done->connection_lost)
        self->group->losses++;
    s_give_up_lock (self);
}

/* --- cancelers --------------------------------------------------------------------------------- */

static void s_interrupt (worker_t *worker)
{
    uint64_t canceled_ms = worker->item->canceled_ms;
    bool is_canceled = canceled_ms != 0, can_cut_off = s_connection_ops (worker)->cut_off != NULL;

    /* The recovery worker's own items can be repeated, so they are also cut off if the server cannot be
     * asked. */
    txc_rm_cut_t when =
        item_is_for_recovery_worker (worker->item) ? TXC_RM_CUT_UNLESS_WORKING : TXC_RM_CUT_IF_LOST;

    worker->is_interrupted = true;
    if (is_canceled && can_cut_off && clock_ms() >= canceled_ms + WORKER_OBEY_MS)
        s_call (worker, (plugin_call_t){.function = CUT_OFF, .when = TXC_RM_CUT_ALWAYS});
    else if (is_canceled)
        s_call (worker, (plugin_call_t){.function = CANCEL});
    else if (can_cut_off)
        s_call (worker, (plugin_call_t){.function = CUT_OFF, .when = when});
    worker->is_interrupted = false;
    fiber_wake (worker->fiber);
}

static void s_canceler (void *arg)
{
    canceler_t *self = arg;
    for (list_t *order; (order = list_take_first (&self->orders)) != NULL;)
        s_interrupt (CONTAINER (order, worker_t, order));
}

/* Frees a fiber if it has ended.  Returns true if there is none any more. */
static bool s_reap (fiber_t **fiber_p)
{
    if (*fiber_p && fiber_has_ended (*fiber_p))
        fiber_destroy (fiber_p);
    return *fiber_p == NULL;
}

void worker_interrupt (worker_t *self)
{
    canceler_t *canceler =
        self->kind == WORKER_RECOVERY ? &self->group->recovery_worker_canceler : &self->group->canceler;
    if (!self->item || !self->conn || self->is_interrupted || !list_is_empty (&self->order))
        return;

    list_append (&canceler->orders, &self->order);
    if (s_reap (&canceler->fiber))
        canceler->fiber = fiber_new (self->group->scheduler, s_canceler, canceler, false);
}

/* --- creation and destruction --- */

static void s_worker (void *arg)
{
    worker_t *self = arg;
    while (self->item || !self->group->stop) {
        if (!self->item) {
            fiber_sleep();
            continue;
        }

        if (self->kind == WORKER_RECOVERY)
            s_run_with_lock (self, self->item);
        else
            s_run_until_answered (self);
        s_await_canceler (self);

        /* A stack keeps every page that was ever used, so the fiber and its thread end with the connection.
         * The thread ends first.  The worker still has its item then, and so gets no other one meanwhile. */
        bool ends = self->kind != WORKER_RECOVERY && !self->conn;
        if (ends)
            fiber_end_thread();
        list_append (&self->group->finished, &self->item->back);
        self->item = NULL;
        if (ends)
            return;
    }
    s_drop_connection (self);
    s_disconnect (self, self->recovery_worker.lost);
}

worker_t *worker_new (worker_group_t *group, worker_kind_t kind)
{
    worker_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, WORKER_MAGIC);
    self->kind = kind;
    self->group = group;
    self->reader = reader_new (group->budget);
    list_append (&group->workers, &self->owned);
    list_init (&self->node);
    list_init (&self->order);
    return self;
}

void worker_post (worker_t *self, item_t *item)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    ASSERT (!self->group->stop && !self->item);
    item->worker = self;
    item->reader = self->reader;
    item->answer_and_await = s_answer_and_await;
    reader_begin (self->reader, &item->work);
    self->item = item;
    if (!s_reap (&self->fiber)) {
        fiber_wake (self->fiber);
        return;
    }

    /* MySQL's client library has state for each thread, and XA ties a connection to its thread. */
    bool keeps_thread = !s_runs_on_loop (self);
    self->fiber = fiber_new (self->group->scheduler, s_worker, self, keeps_thread);
}

void worker_reap (worker_t *self)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    s_reap (&self->fiber);
}

void worker_group_init (worker_group_t *self, const target_t *target, server_t *server,
                        scheduler_t *scheduler, budget_t *budget)
{
    *self = (worker_group_t){.target = target, .scheduler = scheduler, .budget = budget, .server = server};
    list_append (&server->groups, &self->neighbours);
    server->n_databases++;

    list_init (&self->finished);
    self->outages = mem_calloc (s_n_outages (self), sizeof *self->outages);
    list_init (&self->workers);
    list_init (&self->canceler.orders);
    list_init (&self->recovery_worker_canceler.orders);
}

bool worker_group_stop (worker_group_t *self)
{
    bool have_ended = s_reap (&self->canceler.fiber) && s_reap (&self->recovery_worker_canceler.fiber);
    self->stop = true;
    LIST_EACH (&self->workers, node) {
        worker_t *worker = CONTAINER (node, worker_t, owned);
        if (s_reap (&worker->fiber))
            continue;
        have_ended = false;
        if (!worker->item)
            fiber_wake (worker->fiber);
    }
    return have_ended;
}

void worker_group_fini (worker_group_t *self)
{
    LIST_EACH (&self->workers, node) {
        worker_t *worker = CONTAINER (node, worker_t, owned);
        MAGIC_CLEAR (worker, WORKER_MAGIC);
        ASSERT (!worker->fiber);
        reader_destroy (&worker->reader);
        free (worker);
    }
    list_remove (&self->neighbours);
    free (self->outages);
}
