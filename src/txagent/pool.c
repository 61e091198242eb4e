/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/pool.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/hash.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txagent/safety.h"
#include "txagent/waits.h"

#define POOL_MAGIC 0x706f6f6cu

enum {
    CANCEL_AGAIN_MS = 1000, /* a cancel is repeated, because the first one can arrive before the statement */
    CANCEL_LAST_MS = 100,   /* the same interval while the pool is destroyed */
    CANCEL_SOON_MS = 50,    /* most statements end within this time, and a cancel costs a new connection */
    FENCE_AFTER_MS = 200,   /* usually the branch's next item comes sooner, and ends the lost session */
    FENCE_AGAIN_MS = 2000,
    UNUSED_MS = 60000,       /* a connection that was not needed for this time is closed */
    UNUSED_SHARED_MS = 5000, /* the same in a server with several databases, where such connections add up */
    EXAMINING_MAX = 2        /* databases of one server */
};

/* The lost connection of a branch.  Its session may hold locks or still prepare the branch, so it must be
 * ended: by the branch's next item, or else by an ITEM_FENCE. */
typedef struct lost {
    list_t node;
    uint64_t branch;
    branch_id_t id;
    txc_rm_conn_t *conn; /* NULL while the ITEM_FENCE has it */
    uint64_t due_ms;     /* when to start the ITEM_FENCE */
    item_t *next;        /* an item of the core that waits until the ITEM_FENCE has ended */
} lost_t;

/* How far an operator's request for the waits has come. */
typedef enum describing {
    DESCRIBING_NONE,
    DESCRIBING_SCOUTS, /* it waits for the server's ITEM_SCOUT */
    DESCRIBING_RUNS    /* its ITEM_DESCRIBE is running */
} describing_t;

struct pool {
    uint32_t magic;
    worker_group_t group;
    uint32_t n_of_kind[WORKER_KINDS];
    /* The worker that was used last comes first.  Workers without a connection come last. */
    list_t idle[WORKER_KINDS];
    hash_t pinned;                  /* workers, by the number of their branch */
    list_t waiting[WORKER_KINDS];   /* items that need this kind of worker */
    list_t urgent[WORKER_KINDS];    /* the same for votes, and for items that end a branch */
    bool took_urgent[WORKER_KINDS]; /* the last item that has left these two queues was urgent */
    list_t finishing;               /* COMMIT and ROLLBACK that can use a branch worker or a service worker */
    list_t items;                   /* all that have not come back yet, by their node `owned` */
    list_t lost;                    /* lost_t */
    uint64_t next_ms;               /* not later than the earliest due_ms */

    /* For the pool's own items: the lock that the recovery worker holds, or 0, and the cluster of its last
     * scan. */
    uint64_t lock, cluster;
    uint64_t database; /* the identity in the last complete scan */

    described_t described;
    describing_t describing;
    uint64_t waits_asked_ms; /* when the server was last asked for waits, also for the core */
    examined_t examined;
    progress_t *progress;
    bool is_probing;       /* an ITEM_PROBE is waiting or running */
    uint64_t examining_ms; /* when the waiting or running ITEM_EXAMINE was asked for; 0: there is none */
    bool probe_waits, examination_waits; /* for those of other databases in the server */
    bool has_turn;                       /* one of the two is running */
};

/* Returns due_ms, and makes sure that pool_tick is due by then. */
static uint64_t s_schedule (pool_t *self, uint64_t due_ms)
{
    if (due_ms < self->next_ms)
        self->next_ms = due_ms;
    return due_ms;
}

static item_t *s_item_new (pool_t *self, item_purpose_t purpose, work_t *work)
{
    item_t *item = item_new (work);
    item->purpose = purpose;
    item->database = self->database;
    item->began_ms = clock_ms();
    list_append (&self->items, &item->owned);
    return item;
}

/* --- giving items to workers -------------------------------------------------------- */

/* Returns the worker to which the branch is pinned, or NULL. */
static worker_t *s_pinned (const pool_t *self, uint64_t branch)
{
    hash_node_t *node = hash_first (&self->pinned, branch);
    return node ? CONTAINER (node, worker_t, pin) : NULL;
}

/* Schedules the next look at a running item.  The server may have answered it long ago, and a silent proxy
 * may have lost the answer. */
static void s_look_later (pool_t *self, item_t *item, uint64_t now_ms)
{
    uint64_t look_ms = now_ms + WORKER_LOOK_MS;
    item->due_ms = s_schedule (self, earlier_ms (look_ms, item->deadline_ms));
}

static void s_schedule_cancel (void *arg)
{
    item_t *item = arg;
    if (item->canceled_ms != 0)
        return;

    pool_t *self = CONTAINER (item->worker->group, pool_t, group);
    item->canceled_ms = clock_ms();
    item->due_ms = s_schedule (self, item->canceled_ms + CANCEL_SOON_MS);
}

static void s_cancel_soon (item_t *item)
{
    fiber_call_back (s_schedule_cancel, item);
}

static void s_post (pool_t *self, worker_t *worker, item_t *item)
{
    item->cancel_soon = s_cancel_soon;
    if (item->work.op == WORK_EXEC && item->work.first) {
        ASSERT (item->work.branch != 0 && !s_pinned (self, item->work.branch));
        worker->branch = item->work.branch;
        worker->id = item->work.id;
        worker->reservation = item->work.reservation;
        hash_add (&self->pinned, &worker->pin, worker->branch);
    }
    s_look_later (self, item, clock_ms());
    worker_post (worker, item);
}

/* Behind a pooler, service workers commit all branches, and each commit waits for the disk and perhaps for a
 * standby. So for a commit, they can use the part of the server's budget that no branch is using. */
static uint32_t s_service_limit (const pool_t *self, const item_t *item)
{
    const target_t *target = self->group.target;
    const server_t *server = self->group.server;
    bool may_borrow = item->work.op == WORK_COMMIT && !item->work.own && target->shares_connections &&
                      server->n_connections < server->max_connections;
    if (!may_borrow || server->max_connections / 2 < target->service_connections)
        return target->service_connections;
    return server->max_connections / 2;
}

/* Returns a new worker of this kind for the item, or NULL if there must be no more. */
static worker_t *s_new_worker (pool_t *self, worker_kind_t kind, const item_t *item)
{
    const target_t *target = self->group.target;
    const uint32_t limits[WORKER_KINDS] = {[WORKER_RECOVERY] = 1,
                                           [WORKER_SERVICE] = s_service_limit (self, item),
                                           [WORKER_BRANCH] = target->branch_workers};
    if (self->n_of_kind[kind] >= limits[kind])
        return NULL;

    self->n_of_kind[kind]++;
    return worker_new (&self->group, kind);
}

static worker_t *s_take_idle (list_t *node)
{
    list_remove (node);
    return CONTAINER (node, worker_t, node);
}

/* Returns an idle or new worker that need not close another key's connection for this item, or NULL. */
static worker_t *s_fitting_worker (pool_t *self, worker_kind_t kind, const item_t *item)
{
    LIST_EACH (&self->idle[kind], node) {
        if (kind != WORKER_BRANCH || CONTAINER (node, worker_t, node)->sender == item->work.sender)
            return s_take_idle (node);
    }
    return s_new_worker (self, kind, item);
}

/* Lets a worker of any pool close its connection. */
static void s_let_disconnect (worker_t *worker)
{
    pool_t *pool = CONTAINER (worker->group, pool_t, group);
    list_remove (&worker->node);
    worker->reservation = 0;
    s_post (pool, worker, s_item_new (pool, ITEM_CLOSE, &(work_t){0}));
}

/* Counts the idle service workers that have a connection, or those that have none. */
static uint32_t s_count_idle_services (const pool_t *self, bool are_connected)
{
    uint32_t n = 0;
    LIST_EACH (&self->idle[WORKER_SERVICE], node) {
        if ((CONTAINER (node, worker_t, node)->conn != NULL) == are_connected)
            n++;
    }
    return n;
}

/* Returns when the connection of an idle worker expires.  A lone database keeps its usual number of service
 * connections, because it must be able to commit when the server takes no more connections. */
static uint64_t s_unused_ms (const worker_t *worker)
{
    if (worker->kind == WORKER_RECOVERY)
        return UINT64_MAX;
    if (worker->group->server->n_databases > 1)
        return worker->used_ms + UNUSED_SHARED_MS;

    const pool_t *pool = CONTAINER (worker->group, pool_t, group);
    bool is_kept = worker->kind == WORKER_SERVICE &&
                   s_count_idle_services (pool, true) <= pool->group.target->service_connections;
    return is_kept ? UINT64_MAX : worker->used_ms + UNUSED_MS;
}

/* Urgent items and others take turns, so that a stream of one kind cannot hold up the other kind. */
static list_t *s_take_waiting (pool_t *self, worker_kind_t kind)
{
    bool is_urgent_turn = !self->took_urgent[kind] || list_is_empty (&self->waiting[kind]);
    self->took_urgent[kind] = is_urgent_turn && !list_is_empty (&self->urgent[kind]);
    return list_take_first (self->took_urgent[kind] ? &self->urgent[kind] : &self->waiting[kind]);
}

/* Gives a free worker its next item.  Those of `finishing` come first, because they release locks. */
static void s_release (pool_t *self, worker_t *worker)
{
    const server_t *server = self->group.server;
    list_t *node = worker->kind == WORKER_RECOVERY ? NULL : list_take_first (&self->finishing);
    if (!node)
        node = s_take_waiting (self, worker->kind);

    if (node)
        s_post (self, worker, CONTAINER (node, item_t, node));
    else if (worker->conn && worker_uses_budget (worker) && server->n_connections > server->max_connections)
        s_let_disconnect (worker);
    else if (worker->conn) {
        list_append (self->idle[worker->kind].next, &worker->node); /* at the front */
        s_schedule (self, s_unused_ms (worker));
    } else
        list_append (&self->idle[worker->kind], &worker->node);
}

/* Runs the item on a fitting worker of this kind, or else on the one that has been idle longest.  If all are
 * busy, the item waits in the queue. */
static void s_run_on (pool_t *self, worker_kind_t kind, list_t *queue, item_t *item)
{
    /* Workers that were added for commits stay, but must not open connections for other work. */
    if (kind == WORKER_SERVICE &&
        self->n_of_kind[kind] - s_count_idle_services (self, false) >= s_service_limit (self, item) &&
        s_count_idle_services (self, true) == 0) {
        list_append (queue, &item->node);
        return;
    }

    worker_t *worker = s_fitting_worker (self, kind, item);
    if (!worker && !list_is_empty (&self->idle[kind]))
        worker = s_take_idle (self->idle[kind].prev);
    if (worker)
        s_post (self, worker, item);
    else
        list_append (queue, &item->node);
}

static bool s_is_finish (const work_t *work)
{
    return work->op == WORK_COMMIT || work->op == WORK_ROLLBACK;
}

/* A vote is urgent because its transaction can time out, and the end of a branch because it releases
 * locks. */
static list_t *s_queue_for (pool_t *self, worker_kind_t kind, const item_t *item)
{
    bool ends_branch = s_is_finish (&item->work) || item->work.op == WORK_END_SESSION;
    return item->work.for_vote || ends_branch ? &self->urgent[kind] : &self->waiting[kind];
}

/* True for the operations that are possible only on the connection on which the branch is open. */
static bool s_needs_open_branch (const work_t *work)
{
    return work->op == WORK_EXEC || work->op == WORK_PREPARE || work->op == WORK_COMMIT_ONE_PHASE ||
           work->op == WORK_END;
}

/* True if the item is a quick query for which the recovery worker can save a new connection.  With many
 * databases, these connections would cost the server more than the branches do. */
static bool s_suits_recovery_worker (const pool_t *self, const item_t *item)
{
    bool only_lists =
        item->work.op == WORK_REPLICATION && self->group.target->plugin->recovery->list_standbys;
    bool is_quick = (item->work.op == WORK_LOCK_WAITS || only_lists) && !item->dead;
    if (!is_quick || self->group.server->n_databases == 1 || list_is_empty (&self->idle[WORKER_RECOVERY]))
        return false;

    const list_t *services = &self->idle[WORKER_SERVICE];
    return list_is_empty (services) || !CONTAINER (services->next, worker_t, node)->conn;
}

/* Runs an item that has no pinned worker.  Only the recovery account can end the session of a dead
 * connection. */
static void s_run_unpinned (pool_t *self, item_t *item)
{
    if (s_needs_open_branch (&item->work)) {
        if (item->work.op != WORK_END) /* the loss has ended the branch */
            target_fail (self->group.target, item, TXC_RM_LOST, TXC_ERMFAIL,
                         "the connection of this branch was lost");
        item->done.connection_lost = true;
        list_append (&self->group.finished, &item->back);
        return;
    }
    if (s_suits_recovery_worker (self, item)) {
        s_run_on (self, WORKER_RECOVERY, &self->waiting[WORKER_RECOVERY], item);
        return;
    }
    if (!s_is_finish (&item->work) || !item->work.own || item->dead) {
        s_run_on (self, WORKER_SERVICE, s_queue_for (self, WORKER_SERVICE, item), item);
        return;
    }

    worker_t *worker = s_fitting_worker (self, WORKER_BRANCH, item);
    if (worker)
        s_post (self, worker, item);
    else
        s_run_on (self, WORKER_SERVICE, &self->finishing, item);
}

/* --- items ----------------------------------------------------------------------------- */

static lost_t *s_find_lost (const pool_t *self, uint64_t branch)
{
    LIST_EACH (&self->lost, node) {
        if (CONTAINER (node, lost_t, node)->branch == branch)
            return CONTAINER (node, lost_t, node);
    }
    return NULL;
}

static void s_forget_lost (lost_t *lost)
{
    list_remove (&lost->node);
    free (lost);
}

/* Runs an item that first ends the session of its branch's lost connection, and frees `lost`. */
static void s_run_after_loss (pool_t *self, lost_t *lost, item_t *item)
{
    item->dead = lost->conn;
    s_forget_lost (lost);
    s_run_unpinned (self, item);
}

static void s_fence (pool_t *self, lost_t *lost)
{
    work_t work = {.id = lost->id, .branch = lost->branch, .lock = self->lock};
    item_t *item = s_item_new (self, ITEM_FENCE, &work);
    item->dead = lost->conn;
    lost->conn = NULL;
    lost->due_ms = UINT64_MAX;
    s_run_unpinned (self, item);
}

static bool s_is_bloated (const pool_t *self, const worker_t *worker)
{
    const txc_rm_connection_t *connection_ops = self->group.target->plugin->connection;
    if (worker->has_sent_large)
        return true;
    return worker->conn && connection_ops->is_bloated && connection_ops->is_bloated (worker->conn);
}

/* A connection that still has a prepared branch is closed, so that other connections can finish this
 * branch. */
static void s_unpin (pool_t *self, worker_t *worker, bool is_lost)
{
    ASSERT (!worker->item);
    hash_remove (&self->pinned, &worker->pin);
    worker->branch = 0;
    bool must_close = worker->reservation ? is_lost : s_is_bloated (self, worker);
    if (worker->holds_prepared || must_close)
        s_let_disconnect (worker);
    else if (worker->reservation) /* Its buffers stay, and must not hold back the large rows of others. */
        reader_end (worker->reader, 0, false);
    else
        s_release (self, worker);
}

static worker_t *s_reserved (const pool_t *self, uint64_t reservation)
{
    LIST_EACH (&self->group.workers, node) {
        if (CONTAINER (node, worker_t, owned)->reservation == reservation)
            return CONTAINER (node, worker_t, owned);
    }
    return NULL;
}

/* Cancels an item.  A statement that still waits for a connection is answered here. */
static void s_cancel (pool_t *self, item_t *item, uint64_t now_ms)
{
    if (item->canceled_ms == 0)
        item->canceled_ms = now_ms;
    if (item->worker) {
        reader_cancel (item->reader);
        worker_interrupt (item->worker);
        item->due_ms = s_schedule (self, now_ms + CANCEL_AGAIN_MS);
        return;
    }

    item->due_ms = UINT64_MAX;
    list_remove (&item->node);
    target_fail (self->group.target, item, TXC_RM_ERROR, TXC_ECANCELED,
                 "no database connection became free in time");
    list_append (&self->group.finished, &item->back);
}

/* Returns the branch's EXEC or PREPARE that runs, or its EXEC or SETTLE that waits for a worker, or NULL. */
static item_t *s_find_cancelable (const pool_t *self, uint64_t branch)
{
    const worker_t *worker = s_pinned (self, branch);
    item_t *item = worker ? worker->item : NULL;
    if (item)
        return item->work.op == WORK_EXEC || item->work.op == WORK_PREPARE ? item : NULL;

    for (int kind = 0; kind < WORKER_KINDS; kind++) {
        LIST_EACH (&self->waiting[kind], node) {
            item = CONTAINER (node, item_t, node);
            bool is_cancelable = item->work.op == WORK_EXEC || (item->work.op == WORK_SETTLE && !item->dead);
            if (item->work.branch == branch && is_cancelable)
                return item;
        }
    }
    return NULL;
}

/* Runs an item on the connection of its branch.  worker is NULL for the first item, which pins one. */
static void s_run_pinned (pool_t *self, worker_t *worker, item_t *item)
{
    if (item->work.timeout_ms)
        item->deadline_ms = item->due_ms = s_schedule (self, clock_ms() + item->work.timeout_ms);
    else if (worker && worker->is_suspended) {
        /* The worker must first end its statement.  For a rollback it cancels that once by itself. */
        bool is_rollback = item->work.op == WORK_END;
        item->deadline_ms = is_rollback ? clock_ms() + CANCEL_AGAIN_MS : worker->suspended_until_ms;
    }

    if (worker)
        s_post (self, worker, item);
    else
        s_run_on (self, WORKER_BRANCH, &self->waiting[WORKER_BRANCH], item);
}

/* Runs the first item of a branch. */
static void s_run_first (pool_t *self, item_t *item)
{
    bool follows = item->work.reservation && item->work.sequel != SEQUEL_FIRST;
    worker_t *worker = follows ? s_reserved (self, item->work.reservation) : NULL;
    if (worker || !follows) {
        s_run_pinned (self, worker, item);
        return;
    }

    target_fail (self->group.target, item, TXC_RM_LOST, TXC_ELOST, RESERVATION_BROKEN);
    list_append (&self->group.finished, &item->back);
}

void pool_submit (pool_t *self, work_t *work)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    worker_t *worker = s_pinned (self, work->branch);
    if (work->op == WORK_UNPIN) {
        if (worker)
            s_unpin (self, worker, false);
        return;
    }
    if (work->op == WORK_UNRESERVE) {
        worker = s_reserved (self, work->reservation);
        if (worker)
            s_let_disconnect (worker);
        return;
    }
    if (work->op == WORK_CANCEL) {
        item_t *victim = s_find_cancelable (self, work->branch);
        if (victim)
            s_cancel (self, victim, clock_ms());
        return;
    }

    item_t *item = s_item_new (self, ITEM_CORE, work);
    lost_t *lost = s_needs_open_branch (work) ? NULL : s_find_lost (self, work->branch);
    if (item_is_for_recovery_worker (item))
        s_run_on (self, WORKER_RECOVERY, &self->waiting[WORKER_RECOVERY], item);
    else if (work->op == WORK_EXEC && work->first)
        s_run_first (self, item);
    else if (worker && (s_needs_open_branch (work) || s_is_finish (work)))
        s_run_pinned (self, worker, item);
    else if (!lost)
        s_run_unpinned (self, item);
    else if (lost->conn)
        s_run_after_loss (self, lost, item);
    else {
        ASSERT (!lost->next); /* the core requests one item at a time */
        lost->next = item;
    }
}

void pool_finish_foreign (pool_t *self, const listed_t *branch, bool commit, uint64_t route)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    work_t work = {.op = commit ? WORK_COMMIT : WORK_ROLLBACK,
                   .id = {.gtrid = branch->found.gtrid, .token = branch->found.token},
                   .lock = self->lock};
    item_t *item = s_item_new (self, ITEM_FOREIGN, &work);
    copy_text (item->foreign_rm, sizeof item->foreign_rm, branch->rm);
    item->route = route;
    s_run_unpinned (self, item);
}

void pool_list_markers (pool_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t route)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    item_t *item =
        s_item_new (self, ITEM_MARKERS, &(work_t){.id = {.gtrid = *gtrid, .rm = rm}, .lock = self->lock});
    item->route = route;
    s_run_unpinned (self, item);
}

/* --- waits for locks ------------------------------------------------------------------------- */

uint64_t pool_session_of (const pool_t *self, uint64_t branch)
{
    const worker_t *worker = s_pinned (self, branch);
    return worker ? worker->session : 0;
}

/* Writes the branch of a session into each of the item's waits that has this session.  Returns true if the
 * session is a waiter. */
static bool s_name_session (item_t *item, uint64_t session, const branch_id_t *id)
{
    bool is_waiter = false;
    seen_wait_t *waits = ARRAY_OF (seen_wait_t, item->waits);
    for (uint32_t i = 0; session && i < ARRAY_COUNT (seen_wait_t, item->waits); i++) {
        if (waits[i].waiter.session == session) {
            waits[i].waiter.id = *id;
            is_waiter = true;
        }
        if (waits[i].blocker.session == session)
            waits[i].blocker.id = *id;
    }
    return is_waiter;
}

static void s_ask_for_waits (pool_t *self, item_purpose_t purpose)
{
    work_t work = {.op = WORK_LOCK_WAITS, .id.gtrid.cluster = self->cluster, .lock = self->lock};
    s_run_unpinned (self, s_item_new (self, purpose, &work));
}

static void s_describe (pool_t *self)
{
    self->describing = DESCRIBING_RUNS;
    s_ask_for_waits (self, ITEM_DESCRIBE);
}

/* The list without texts covers the whole server.  If it is empty, it answers for all databases.  Otherwise,
 * also after a failure, each database describes its own waits. */
static void s_scout_finished (server_t *server, const item_t *item)
{
    bool nobody_waits = item->done.status == WORK_OK && item->waits.size == 0;
    server->is_scouting = false;
    LIST_EACH (&server->groups, link) {
        pool_t *pool = CONTAINER (CONTAINER (link, worker_group_t, neighbours), pool_t, group);
        if (pool->describing != DESCRIBING_SCOUTS)
            continue;
        if (!nobody_waits) {
            s_describe (pool);
            continue;
        }

        pool->describing = DESCRIBING_NONE;
        pool->described.seen_ms = clock_ms();
        pool->described.waits.size = pool->described.texts.size = 0;
        pool->described.error[0] = '\0';
    }
}

static void s_waits_finished (pool_t *self, item_t *item)
{
    self->waits_asked_ms = clock_ms();
    const enlisted_session_t *enlisted = ARRAY_OF (enlisted_session_t, item->sessions);
    for (uint32_t i = 0; i < ARRAY_COUNT (enlisted_session_t, item->sessions); i++)
        s_name_session (item, enlisted[i].session, &enlisted[i].id);

    LIST_EACH (&self->group.workers, node) {
        const worker_t *worker = CONTAINER (node, worker_t, owned);
        bool is_waiter = worker->branch && s_name_session (item, worker->session, &worker->id);
        if (is_waiter && worker->item)
            worker->item->lock_wait_ms = self->waits_asked_ms;
    }

    if (item->purpose == ITEM_CORE) {
        if (item->done.status == WORK_OK)
            item->done.body = waits_between_branches (ARRAY_OF (seen_wait_t, item->waits),
                                                      ARRAY_COUNT (seen_wait_t, item->waits));
        return;
    }

    if (item->purpose == ITEM_SCOUT) {
        s_scout_finished (self->group.server, item);
        return;
    }

    self->describing = DESCRIBING_NONE;
    self->described.seen_ms = self->waits_asked_ms;
    array_move (&self->described.waits, &item->waits);
    array_move (&self->described.texts, &item->texts);
    copy_text (self->described.error, sizeof self->described.error, item->done.error.text);
}

void pool_describe_waits (pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    const txc_rm_sessions_t *sessions = self->group.target->plugin->sessions;
    if (self->describing != DESCRIBING_NONE || !sessions)
        return;
    if (clock_ms() - self->waits_asked_ms <= sessions->lock_waits_ms)
        return; /* the server would repeat its last answer */

    /* A database without its lock may lead to another server, or have an error to report. */
    server_t *server = self->group.server;
    if (server->n_databases == 1 || self->lock == 0) {
        s_describe (self);
        return;
    }

    self->describing = DESCRIBING_SCOUTS;
    if (server->is_scouting)
        return;
    server->is_scouting = true;
    s_ask_for_waits (self, ITEM_SCOUT);
}

const described_t *pool_waits (const pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    return &self->described;
}

/* --- findings -------------------------------------------------------------------------------- */

/* Starts the waiting probes and examinations of a server's databases, but only a few at a time, because each
 * opens several connections. */
static void s_start_examinations (server_t *server)
{
    LIST_EACH (&server->groups, link) {
        pool_t *pool = CONTAINER (CONTAINER (link, worker_group_t, neighbours), pool_t, group);
        bool has_room = !pool->has_turn && server->n_examining < EXAMINING_MAX;
        if (has_room && (pool->probe_waits || pool->examination_waits)) {
            item_purpose_t purpose = pool->probe_waits ? ITEM_PROBE : ITEM_EXAMINE;
            if (purpose == ITEM_PROBE)
                pool->probe_waits = false;
            else
                pool->examination_waits = false;

            pool->has_turn = true;
            server->n_examining++;
            s_run_unpinned (pool, s_item_new (pool, purpose, &(work_t){.lock = pool->lock}));
        }
    }
}

void pool_examine (pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    if (self->examining_ms)
        return;
    self->examining_ms = clock_ms();
    self->examination_waits = true;
    s_start_examinations (self->group.server);
}

/* A setup may have completed the schema since, or may have been running during the last examination. */
static bool s_has_incomplete_schema (const pool_t *self)
{
    const buffer_t *findings = &self->examined.findings[TXC_RM_ACCOUNTS];
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *findings); i++) {
        const finding_t *one = &ARRAY_OF (finding_t, *findings)[i];
        if (one->result == TXC_RM_FAILURE && strcmp (one->check, "schema") == 0)
            return true;
    }
    return false;
}

bool pool_probe (pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    if (self->is_probing || !progress_begin_probe (self->progress, clock_ms()))
        return self->is_probing;
    self->is_probing = self->probe_waits = true;
    s_start_examinations (self->group.server);
    if (s_has_incomplete_schema (self))
        pool_examine (self);
    return true;
}

progress_verdict_t pool_progress (const pool_t *self, uint64_t queued_ms)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    return progress_judge (self->progress, &self->items, queued_ms, clock_ms());
}

const examined_t *pool_findings (const pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    return &self->examined;
}

static bool s_has_finding (const buffer_t *list, const finding_t *finding)
{
    const finding_t *others = ARRAY_OF (finding_t, *list);
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *list); i++)
        if (others[i].result == finding->result && strcmp (others[i].text, finding->text) == 0)
            return true;
    return false;
}

/* True if a database of this server has the finding already.  Then the log has it, too. */
static bool s_is_known (const server_t *server, int scope, const finding_t *finding)
{
    LIST_EACH (&server->groups, link) {
        const pool_t *pool = CONTAINER (CONTAINER (link, worker_group_t, neighbours), pool_t, group);
        if (s_has_finding (&pool->examined.findings[scope], finding))
            return true;
    }
    return false;
}

/* Replaces the known findings of a scope, and logs those that are new.  watch.c logs a refusal. */
static void s_take_findings (pool_t *self, int scope, buffer_t *fresh)
{
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *fresh); i++) {
        const finding_t *one = &ARRAY_OF (finding_t, *fresh)[i];
        if (one->result != TXC_RM_FINE && one->result != TXC_RM_UNSAFE &&
            !s_is_known (self->group.server, scope, one))
            report_line (one->result == TXC_RM_NOTE ? REPORT_DEBUG : REPORT_WARNING, NULL,
                         "resource manager %s: %s: %s%s%s", self->group.target->name, one->text,
                         one->consequence, one->remedy[0] ? "; " : "", one->remedy);
    }
    array_move (&self->examined.findings[scope], fresh);
}

static void s_keep_unsafe (pool_t *self, const buffer_t *fresh)
{
    self->examined.unsafe.size = 0;
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *fresh); i++) {
        const finding_t *one = &ARRAY_OF (finding_t, *fresh)[i];
        if (safety_can_refuse (one))
            buffer_add (&self->examined.unsafe, one, sizeof *one);
    }
}

static void s_note_examination (pool_t *self, item_t *item)
{
    if (item_is_for_recovery_worker (item) && item->findings[TXC_RM_SERVER].size > 0)
        s_keep_unsafe (self, &item->findings[TXC_RM_SERVER]);
    for (int scope = 0; scope < SCOPES; scope++)
        if (item->findings[scope].size > 0)
            s_take_findings (self, scope, &item->findings[scope]);
    if (item->purpose == ITEM_PROBE)
        self->is_probing = false;
    if (item->purpose != ITEM_EXAMINE)
        return;

    self->examined.began_ms = self->examining_ms;
    self->examining_ms = 0;
    const char *error = item->done.error.text;
    copy_text (self->examined.error, sizeof self->examined.error,
               !*error && item->done.connection_lost ? "the connection was lost" : error);
}

/* --- items that came back ------------------------------------------------------------------ */

/* True if a prepared branch belongs to the connection on which this item has run. */
static bool s_leaves_prepared (const target_t *target, const item_t *item)
{
    const work_done_t *done = &item->done;
    if (target->plugin->detaches || target->last_resource)
        return false;
    if (s_is_finish (&item->work))
        return done->status == WORK_RETRY || done->status == WORK_HELD || done->status == WORK_ERROR;
    if (item->work.op == WORK_EXEC)
        return item->work.last && done->status == WORK_OK && done->prepare_status == WORK_OK;
    return item->work.op == WORK_PREPARE && done->status == WORK_OK;
}

/* Takes the item's dead connection, if it has one, and runs the item that has waited for an ITEM_FENCE. */
static void s_take_dead (pool_t *self, item_t *item)
{
    lost_t *lost = item->purpose == ITEM_FENCE ? s_find_lost (self, item->work.branch) : NULL;
    uint64_t due_ms = clock_ms() + (lost ? FENCE_AGAIN_MS : FENCE_AFTER_MS);
    if (!lost) {
        lost = mem_alloc (sizeof *lost);
        *lost = (lost_t){.branch = item->work.branch, .id = item->work.id};
        list_append (&self->lost, &lost->node);
    }

    lost->conn = item->dead;
    item->dead = NULL;
    if (lost->next)
        s_run_after_loss (self, lost, lost->next);
    else if (lost->conn)
        lost->due_ms = s_schedule (self, due_ms);
    else
        s_forget_lost (lost);
}

/* Releases the worker of a finished item.  A pinned worker is released only by UNPIN or a lost connection. */
static void s_take_worker (pool_t *self, worker_t *worker, item_t *item)
{
    worker_reap (worker);
    if (item->has_large_statement && worker->conn)
        worker->has_sent_large = true;
    reader_end (worker->reader, blob_size (item->done.body), s_is_bloated (self, worker));
    if (worker->branch) {
        worker->holds_prepared = !item->done.connection_lost && s_leaves_prepared (self->group.target, item);
        if (item->done.connection_lost)
            s_unpin (self, worker, true);
        return;
    }

    /* This item has run on another worker than the branch's own, whose connection is still intact. */
    if (s_pinned (self, item->work.branch))
        item->done.connection_lost = false; /* the item has used another connection than its branch */
    s_release (self, worker);
}

void pool_set_permits (pool_t *self, uint32_t permits)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    server_t *server = self->group.server;
    if (!self->group.target->shares_connections)
        return;

    /* Busy workers close their connections later, if there are still too many. */
    uint32_t before = server->max_connections;
    server->max_connections = permits + self->group.target->service_connections;
    for (uint32_t n = server->n_connections; server->max_connections < before && n > server->max_connections;
         n--) {
        worker_t *idle = worker_longest_idle (server);
        if (idle)
            s_let_disconnect (idle);
    }
}

/* Makes room in the server after an attempt to take the lock. */
static void s_after_recover (pool_t *self, const item_t *item)
{
    /* The lock is worth more than an idle connection of a neighbour. */
    server_t *server = self->group.server;
    worker_t *idle = item->done.error.code == TXC_EOVERLOAD ? worker_longest_idle (server) : NULL;
    if (idle)
        s_let_disconnect (idle);
    if (item->done.error.code != TXC_ELOCKED)
        return;

    /* A standby keeps one connection to the server, so that it can take over when the server is full. */
    LIST_EACH (&server->groups, link) {
        pool_t *other = CONTAINER (CONTAINER (link, worker_group_t, neighbours), pool_t, group);
        if (other == self || list_is_empty (&other->idle[WORKER_RECOVERY]))
            continue;

        worker_t *worker = CONTAINER (other->idle[WORKER_RECOVERY].next, worker_t, node);
        if (worker->conn && worker->lock == 0)
            s_let_disconnect (worker);
    }
}

static void s_close_idle (pool_t *self, uint64_t spared_sender)
{
    LIST_EACH (&self->idle[WORKER_BRANCH], node) {
        worker_t *worker = CONTAINER (node, worker_t, node);
        if (worker->conn && worker->sender != spared_sender)
            s_let_disconnect (worker);
    }

    worker_t *idle = worker_longest_idle (self->group.server);
    if (idle && idle->group != &self->group)
        s_let_disconnect (idle);
}

/* Takes an item back from its worker.  Returns false if the item concerns only the pool. */
static bool s_take_back (pool_t *self, item_t *item)
{
    list_remove (&item->owned);
    worker_t *worker = item->worker;
    bool was_canceled_by_timeout = item->canceled_ms >= item->deadline_ms;
    if (was_canceled_by_timeout && item->done.status == WORK_ERROR)
        item->done.error.code = TXC_ETIMEDOUT;

    /* The pool keeps what the item has learnt about the database. */
    if (item->work.op == WORK_LOCK_WAITS)
        s_waits_finished (self, item);
    progress_note (self->progress, item, clock_ms());
    s_note_examination (self, item);
    if (worker && worker->kind == WORKER_RECOVERY)
        self->lock = worker->lock;
    if (item_is_for_recovery_worker (item))
        self->cluster = item->work.id.gtrid.cluster;
    if (item->done.scan.database)
        self->database = item->done.scan.database;
    if (item->work.op == WORK_RECOVER)
        s_after_recover (self, item);

    if (worker)
        s_take_worker (self, worker, item);
    if (item->dead || item->purpose == ITEM_FENCE)
        s_take_dead (self, item);
    if (item_is_examination (item)) {
        self->has_turn = false;
        self->group.server->n_examining--;
        s_start_examinations (self->group.server);
    }

    if (item->done
            .is_server_full) /* Idle connections of other keys or databases may be what fills the server. */
        s_close_idle (self, item->work.sender);

    /* A commit or rollback whose branch worker could not connect goes to a service worker.  The server may
     * have no room for another work connection, because all of them wait for this very commit. */
    if (item->unconnected && worker->kind == WORKER_BRANCH && s_is_finish (&item->work)) {
        item->work.own = false;
        pool_submit (self, &item->work);
        return false;
    }
    return item->purpose == ITEM_CORE || item->purpose == ITEM_FOREIGN || item->purpose == ITEM_MARKERS;
}

/* Passes an item for which the server had no room to the recovery worker.  Returns false for any other item.
 * After other failures to connect, the database may have failed over, and that worker's old connection could
 * give the answer of a former primary. */
static bool s_pass_to_recovery_worker (pool_t *self, item_t *item)
{
    if (!item->done.is_server_full || item->worker->kind != WORKER_SERVICE)
        return false;
    if (item_is_examination (item))
        return false; /* These need further connections anyway. */
    s_take_worker (self, item->worker, item);
    item_rewind (item);
    s_run_on (self, WORKER_RECOVERY, s_queue_for (self, WORKER_RECOVERY, item), item);
    return true;
}

item_t *pool_take_finished (pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    for (list_t *node; (node = list_take_first (&self->group.finished)) != NULL;) {
        item_t *item = CONTAINER (node, item_t, back);
        if (s_pass_to_recovery_worker (self, item))
            continue;
        if (s_take_back (self, item))
            return item;
        item_destroy (&item);
    }
    return NULL;
}

/* --- time ------------------------------------------------------------------------------------ */

uint64_t pool_next_ms (const pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    return self->next_ms;
}

/* Every outage lets branches pile up and fill the pool, and the database should get these sessions back.  A
 * worker whose connection a neighbour has closed still has a fiber, which this also ends. */
static void s_close_unused (pool_t *self, worker_kind_t kind, uint64_t now_ms)
{
    LIST_EACH (&self->idle[kind], node) {
        worker_t *worker = CONTAINER (node, worker_t, node);
        worker_reap (worker);
        if (!worker->fiber)
            continue;

        if (s_unused_ms (worker) > now_ms)
            s_schedule (self, s_unused_ms (worker));
        else
            s_let_disconnect (worker);
    }
}

void pool_tick (pool_t *self, uint64_t now_ms)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    if (now_ms < self->next_ms)
        return;

    self->next_ms = UINT64_MAX;
    LIST_EACH (&self->items, node) {
        item_t *item = CONTAINER (node, item_t, owned);
        if (item->due_ms > now_ms)
            s_schedule (self, item->due_ms);
        else if (item->canceled_ms != 0 || item->deadline_ms <= now_ms)
            s_cancel (self, item, now_ms);
        else {
            if (!reader_is_paused (item->reader)) /* Otherwise an idle server does not mean a lost answer. */
                worker_interrupt (item->worker);
            s_look_later (self, item, now_ms);
        }
    }

    LIST_EACH (&self->lost, node) {
        lost_t *lost = CONTAINER (node, lost_t, node);
        if (lost->due_ms > now_ms)
            s_schedule (self, lost->due_ms);
        else
            s_fence (self, lost);
    }
    s_close_unused (self, WORKER_BRANCH, now_ms);
    s_close_unused (self, WORKER_SERVICE, now_ms);
}

/* --- creation and destruction --- */

pool_t *pool_new (const target_t *target, server_t *server, scheduler_t *scheduler, budget_t *budget)
{
    ASSERT (target->branch_workers > 0 && target->service_connections > 0);
    pool_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, POOL_MAGIC);
    if (target->plugin->use_loop)
        target->plugin->use_loop (&fiber_waiting);
    worker_group_init (&self->group, target, server, scheduler, budget);
    for (int kind = 0; kind < WORKER_KINDS; kind++) {
        list_init (&self->idle[kind]);
        list_init (&self->waiting[kind]);
        list_init (&self->urgent[kind]);
    }

    if (target->shares_connections)
        server->max_connections = target->connections + target->service_connections;
    self->progress =
        progress_new (target->plugin->connection->examine != NULL, target->n_neighbours, &server->probes);

    list_init (&self->finishing);
    list_init (&self->items);
    list_init (&self->lost);
    hash_init (&self->pinned);
    self->next_ms = UINT64_MAX;
    if (!target->plugin->sessions)
        strcpy (self->described.error, "this kind of resource manager cannot tell");
    return self;
}

static void s_discard_items_and_lost (pool_t *self)
{
    const txc_rm_connection_t *connection_ops = self->group.target->plugin->connection;
    LIST_EACH (&self->items, node) {
        item_t *item = CONTAINER (node, item_t, owned);
        if (item->dead)
            connection_ops->disconnect (&item->dead);
        item_destroy (&item);
    }

    LIST_EACH (&self->lost, node) {
        lost_t *lost = CONTAINER (node, lost_t, node);
        if (lost->conn)
            connection_ops->disconnect (&lost->conn);
        s_forget_lost (lost);
    }
}

/* Returns true if all workers have ended in time. */
static bool s_stop_workers (pool_t *self, uint64_t deadline_ms)
{
    /* A suspended worker ends its statement only for another item. */
    LIST_EACH (&self->group.workers, node) {
        worker_t *worker = CONTAINER (node, worker_t, owned);
        if (worker->is_suspended && !worker->item)
            s_let_disconnect (worker);
    }

    for (uint64_t cancel_ms = 0; !worker_group_stop (&self->group); scheduler_run (self->group.scheduler)) {
        uint64_t now_ms = clock_ms();
        if (now_ms >= deadline_ms)
            return false;
        if (now_ms >= cancel_ms) {
            cancel_ms = now_ms + CANCEL_LAST_MS;
            LIST_EACH (&self->group.workers, node) {
                const worker_t *worker = CONTAINER (node, worker_t, owned);
                if (worker->item && (worker->branch || worker->kind == WORKER_RECOVERY))
                    s_cancel (self, worker->item, now_ms);
            }
        }
        scheduler_poll (self->group.scheduler, NULL, 0, cancel_ms);
    }
    return true;
}

bool pool_destroy (pool_t **self_p, uint32_t timeout_ms)
{
    pool_t *self = *self_p;
    MAGIC_CHECK (self, POOL_MAGIC);
    if (!s_stop_workers (self, clock_ms() + timeout_ms))
        return false;

    *self_p = NULL;
    s_discard_items_and_lost (self);
    hash_fini (&self->pinned);
    progress_destroy (&self->progress);
    free (self->described.waits.bytes);
    free (self->described.texts.bytes);
    free (self->examined.unsafe.bytes);
    for (int scope = 0; scope < SCOPES; scope++)
        free (self->examined.findings[scope].bytes);

    worker_group_fini (&self->group);
    MAGIC_CLEAR (self, POOL_MAGIC);
    free (self);
    return true;
}

bool pool_is_busy (const pool_t *self)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    return !list_is_empty (&self->items);
}

void pool_status (pool_t *self, pool_status_t *status)
{
    MAGIC_CHECK (self, POOL_MAGIC);
    *status = (pool_status_t){.connections = self->group.connections,
                              .pinned = (uint32_t) self->pinned.count,
                              .lost = self->group.losses};
    copy_text (status->last_error, sizeof status->last_error, worker_group_error (&self->group));
}
