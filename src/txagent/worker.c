#include "config.h"

#include "txagent/worker.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "daemon/system.h"
#include "txagent/survey.h"

#define WORKER_MAGIC 0x77726b72u

enum {
    IDLE_MS = 10000,  /* a connection that was idle for this time is pinged before it is used */
    BACKOFF_MS = 100, /* after the first failure to connect; it doubles with each further one */
    BACKOFF_DOUBLINGS = 6,
    STACK = 1024 * 1024
};

/* --- what workers share --------------------------------------------------------- */

static uint32_t s_n_outages (const worker_group_t *group)
{
    return WORKER_KINDS + group->target->n_logins;
}

void worker_group_init (worker_group_t *self, const target_t *target, done_queue_t *queue)
{
    self->target = target;
    self->queue = queue;
    atomic_init (&self->connections, 0);
    atomic_init (&self->losses, 0);
    atomic_init (&self->missed_lock, 0);
    int rc = pthread_mutex_init (&self->mutex, NULL);
    ASSERT (rc == 0);
    self->outages = mem_calloc (s_n_outages (self), sizeof *self->outages);
}

void worker_group_fini (worker_group_t *self)
{
    free (self->outages);
    pthread_mutex_destroy (&self->mutex);
}

void worker_group_error (worker_group_t *self, char text[TEXT_MAX + 1])
{
    text[0] = '\0';
    pthread_mutex_lock (&self->mutex);
    for (uint32_t i = 0; i < s_n_outages (self) && !text[0]; i++)
        copy_text (text, TEXT_MAX + 1, self->outages[i].text);
    pthread_mutex_unlock (&self->mutex);
}

/* Stores why there is no connection; "" ends the outage.  Returns true if the text has changed. */
static bool s_set_outage (worker_group_t *group, outage_t *outage, const char *text)
{
    pthread_mutex_lock (&group->mutex);
    bool has_changed = strcmp (outage->text, text) != 0;
    uint32_t doublings = outage->failures < BACKOFF_DOUBLINGS ? outage->failures : BACKOFF_DOUBLINGS;
    outage->retry_ms = text[0] ? clock_ms() + ((uint64_t) BACKOFF_MS << doublings) : 0;
    outage->failures = text[0] ? doublings + 1 : 0;
    copy_text (outage->text, sizeof outage->text, text);
    pthread_mutex_unlock (&group->mutex);
    return has_changed;
}

/* After a failure to connect, new branches are refused at once for some time.  Then error tells why. */
static bool s_backs_off (worker_group_t *group, const outage_t *outage, txc_rm_error_t *error)
{
    pthread_mutex_lock (&group->mutex);
    bool backs_off = clock_ms() < outage->retry_ms;
    if (backs_off) {
        error->code = TXC_ERMFAIL;
        copy_text (error->text, sizeof error->text, outage->text);
    }
    pthread_mutex_unlock (&group->mutex);
    return backs_off;
}

/* --- connections ------------------------------------------------------------------- */

static const txc_rm_connection_t *s_calls (const worker_t *self)
{
    return self->group->target->plugin->connection;
}

static void s_set_connection (worker_t *self, txc_rm_conn_t *conn)
{
    const txc_rm_sessions_t *sessions = self->group->target->plugin->sessions;
    pthread_mutex_lock (&self->mutex);
    self->conn = conn;
    pthread_mutex_unlock (&self->mutex);
    self->lock = 0;
    atomic_store (&self->session, conn && sessions ? sessions->session (conn) : 0);
    atomic_fetch_add (&self->group->connections, conn ? 1u : (uint32_t) -1);
}

/* Takes the connection away from the worker, so that no other thread cancels on it any more. */
static txc_rm_conn_t *s_take_connection (worker_t *self)
{
    txc_rm_conn_t *conn = self->conn;
    if (conn)
        s_set_connection (self, NULL);
    return conn;
}

static void s_drop_connection (worker_t *self)
{
    txc_rm_conn_t *conn = s_take_connection (self);
    if (conn)
        s_calls (self)->disconnect (&conn);
}

static txc_rm_account_t s_account (const worker_t *self)
{
    return self->kind == WORKER_BRANCH ? target_account (self->group->target, self->sender) : TXC_RM_RECOVERY;
}

static outage_t *s_outage (const worker_t *self)
{
    txc_rm_account_t account = s_account (self);
    return &self->group->outages[account < TXC_RM_FIRST_KEY ? self->kind
                                                            : WORKER_KINDS + account - TXC_RM_FIRST_KEY];
}

static bool s_connect (worker_t *self, txc_rm_error_t *error)
{
    txc_rm_conn_t *conn = NULL;
    if (s_calls (self)->connect (self->group->target->rm, s_account (self), &conn, error) != TXC_RM_OK)
        return false;
    s_set_connection (self, conn);
    return true;
}

/* Checks that the connection works, and that it leads to the server on which the lock is held. */
static txc_rm_status_t s_ping (worker_t *self, uint64_t lock, txc_rm_error_t *error)
{
    uint32_t losses = atomic_load (&self->group->losses);
    txc_rm_status_t status = s_calls (self)->ping (self->conn, lock, error);
    if (status == TXC_RM_OK) {
        self->lock = lock;
        self->seen_losses = losses;
    }
    return status;
}

static bool s_is_usable (worker_t *self, uint64_t lock)
{
    txc_rm_error_t error = {0};
    if (!self->conn || !s_calls (self)->is_alive (self->conn))
        return false;
    bool is_doubtful =
        atomic_load (&self->group->losses) != self->seen_losses || clock_ms() - self->used_ms > IDLE_MS;
    return (self->lock == lock && !is_doubtful) || s_ping (self, lock, &error) == TXC_RM_OK;
}

static bool s_connect_and_ping (worker_t *self, uint64_t lock, txc_rm_error_t *error)
{
    if (!s_connect (self, error))
        return false;
    txc_rm_status_t status = s_ping (self, lock, error);
    if (status == TXC_RM_OK)
        return true;
    s_drop_connection (self);
    /* A client can make the query fail, with a setting of its account.  That must not cost the agent its
     * lock. */
    if (status == TXC_RM_ERROR && error->code != TXC_ECONFIG && error->code != TXC_ERM) {
        atomic_store (&self->group->missed_lock, lock);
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
    if (work->op == WORK_EXEC && s_backs_off (group, s_outage (self), error))
        return false;
    bool is_connected = s_connect_and_ping (self, work->lock, error);
    const char *text = is_connected ? "" : error->text[0] ? error->text : "cannot connect";
    if (s_set_outage (group, s_outage (self), text) && !is_connected)
        report_line (REPORT_ERROR, NULL, "resource manager %s: %s", group->target->name, text);
    return is_connected;
}

/* --- branch workers and service workers ----------------------------------------------------- */

static bool s_is_canceled (worker_t *self)
{
    pthread_mutex_lock (&self->mutex);
    bool canceled = self->canceled_ms != 0;
    pthread_mutex_unlock (&self->mutex);
    return canceled;
}

/* Gives the item the result LOST, for a reason of the agent's own. */
static void s_lose (const worker_t *self, item_t *item, const char *text)
{
    target_fail (self->group->target, item, WORK_LOST, TXC_ERMFAIL, text);
    item->done.connection_lost = true;
}

/* True if the session of a connection that was lost during this item may still change the item's branch. */
static bool s_needs_fence (const worker_t *self, const item_t *item)
{
    if (!s_calls (self)->fence || item->dead || item->work.branch == 0)
        return false;
    return item->pinned || item->work.op == WORK_COMMIT || item->work.op == WORK_ROLLBACK;
}

static void s_connection_lost (worker_t *self, item_t *item)
{
    static report_limit_t limit;
    worker_group_t *group = self->group;
    const gtrid_t *gtrid =
        item->work.id.gtrid.session ? &item->work.id.gtrid : NULL; /* else only a cluster */
    report_limited (&limit, REPORT_WARNING, gtrid, "resource manager %s: connection lost in %s: %s",
                    group->target->name,
                    item->purpose == ITEM_FENCE     ? "FENCE"
                    : item->purpose == ITEM_EXAMINE ? "EXAMINE"
                                                    : work_name (item->work.op),
                    item->done.error.text);
    atomic_fetch_add (&group->losses, 1);
    if (s_needs_fence (self, item))
        item->dead = s_take_connection (self);
    else
        s_drop_connection (self);
}

static void s_run (worker_t *self, item_t *item)
{
    const target_t *target = self->group->target;
    const work_t *work = &item->work;
    txc_rm_error_t error = {0};
    bool has_branch = item->pinned && !work->first;
    if (item->purpose == ITEM_CLOSE) {
        s_drop_connection (self);
        return;
    }
    if (!has_branch && work->lock == 0) {
        s_lose (self, item, "the agent does not hold its lock in this database");
        return;
    }
    if (!has_branch && !s_have_connection (self, work, &error)) {
        target_answer (target, item, TXC_RM_LOST, &error);
        item->unconnected = true;
        return;
    }
    ASSERT (self->conn != NULL);
    /* A connection with a branch cannot be pinged.  After a change of the lock, it may lead to an old
     * primary, so the agent may only end an open branch there. */
    if (self->lock != work->lock && work->op != WORK_END)
        s_lose (self, item, "the agent has lost its lock in the database since this branch began");
    else if (work->op == WORK_EXEC && s_is_canceled (self))
        target_fail (target, item, WORK_ERROR, TXC_ECANCELED, txc_strerror (TXC_ECANCELED));
    else
        perform (target, self->conn, item);
    self->used_ms = clock_ms();
    if (item->done.connection_lost)
        s_connection_lost (self, item);
}

/* --- the keeper ------------------------------------------------------------------------------ */

static void s_warn (void *arg, const char *text)
{
    const worker_t *self = arg;
    report_line (REPORT_WARNING, NULL, "resource manager %s: %s", self->group->target->name, text);
}

/* Closes the keeper's connection.  If the connection was lost, the server may not have noticed that, so its
 * session must be ended before the lock can be taken again. */
static void s_give_up_lock (worker_t *self)
{
    const txc_rm_connection_t *calls = s_calls (self);
    if (self->conn && !calls->is_alive (self->conn) && calls->fence && !self->keeper.lost)
        self->keeper.lost = s_take_connection (self);
    else
        s_drop_connection (self);
}

/* Returns false if the server refuses the work account.  Without this test, a wrong password would show only
 * in the first branch.  Other failures do not count, because recovery must go on without free connections. */
static bool s_test_work_account (worker_t *self, txc_rm_error_t *error)
{
    txc_rm_conn_t *conn = NULL;
    if (self->keeper.work_account_works)
        return true;
    if (s_calls (self)->connect (self->group->target->rm, TXC_RM_WORK, &conn, error) == TXC_RM_OK) {
        s_calls (self)->disconnect (&conn);
        self->keeper.work_account_works = true;
    } else if (error->code == TXC_ECONFIG)
        return false;
    *error = (txc_rm_error_t){0};
    return true;
}

static txc_rm_status_t s_take_lock (worker_t *self, uint64_t lock, txc_rm_error_t *error)
{
    const txc_rm_connection_t *calls = s_calls (self);
    s_give_up_lock (self);
    if (!s_test_work_account (self, error) || !s_connect (self, error))
        return TXC_RM_LOST;
    if (self->keeper.lost) {
        txc_rm_status_t status = calls->fence (self->conn, self->keeper.lost, error);
        if (status != TXC_RM_OK)
            return status;
        calls->disconnect (&self->keeper.lost);
    }
    return calls->check (self->conn, self->group->target->instance, lock, s_warn, self, error);
}

static void s_examine_server (worker_t *self, item_t *item)
{
    self->keeper.examine_ms = clock_ms() + WORKER_EXAMINE_MS;
    survey_examine (self->group->target, self->conn, TXC_RM_SERVER, item);
}

static void s_recover (worker_t *self, item_t *item)
{
    worker_group_t *group = self->group;
    txc_rm_error_t error = {0};
    txc_rm_status_t status = s_take_lock (self, item->work.lock, &error);
    if (status != TXC_RM_OK) {
        target_answer (group->target, item, status, &error);
        return;
    }
    self->lock = item->work.lock;
    s_examine_server (self, item);
    survey_examine (group->target, self->conn, TXC_RM_ACCOUNTS, item);
    for (uint32_t i = 0; i < s_n_outages (group); i++)
        s_set_outage (group, &group->outages[i], "");
    perform (group->target, self->conn, item);
}

/* The address of the database can move to another server while the old server lives on.  Then the keeper must
 * give up its lock, so that it connects to the new server. */
static bool s_is_left_behind (const worker_t *self)
{
    return atomic_load (&self->group->missed_lock) == self->lock;
}

bool worker_keeps_lock (const work_done_t *done)
{
    return done->op == WORK_SWEEP ? done->status != WORK_LOST : done->status == WORK_OK;
}

static void s_keep (worker_t *self, item_t *item)
{
    const work_t *work = &item->work;
    const work_done_t *done = &item->done;
    if (work->op == WORK_RELEASE) {
        s_give_up_lock (self);
        return;
    }
    if (work->op == WORK_RECOVER)
        s_recover (self, item);
    else if (!self->conn || self->lock != work->lock)
        s_lose (self, item, "the connection that held the agent's lock is closed");
    else if (s_is_left_behind (self))
        s_lose (self, item,
                "new connections reach another server than the one on which the agent holds its lock");
    else {
        perform (self->group->target, self->conn, item);
        /* If this loses the connection, the next item reports it. */
        if (work->op == WORK_SCAN && done->status == WORK_OK && clock_ms() >= self->keeper.examine_ms)
            s_examine_server (self, item);
    }

    bool keeps_lock = worker_keeps_lock (done);
    s_set_outage (self->group, s_outage (self), keeps_lock ? "" : done->error.text);
    if (keeps_lock)
        return;
    if (self->lock != 0 && done->connection_lost)
        atomic_fetch_add (&self->group->losses, 1);
    s_give_up_lock (self);
}

/* --- the thread -------------------------------------------------------------------------------- */

/* Waits for the next item.  Returns NULL if the worker must stop. */
static item_t *s_next (worker_t *self)
{
    while (sem_wait (&self->wake) != 0)
        ASSERT (errno == EINTR);
    pthread_mutex_lock (&self->mutex);
    item_t *item = self->item;
    pthread_mutex_unlock (&self->mutex);
    return item;
}

static void *s_thread (void *arg)
{
    worker_t *self = arg;
    for (item_t *item; (item = s_next (self)) != NULL;) {
        (self->kind == WORKER_KEEPER ? s_keep : s_run) (self, item);
        pthread_mutex_lock (&self->mutex);
        self->item = NULL; /* from here on, the item cannot be cancelled */
        self->canceled_ms = 0;
        pthread_mutex_unlock (&self->mutex);
        done_queue_hand_in (self->group->queue, item);
    }
    s_drop_connection (self);
    if (self->keeper.lost)
        s_calls (self)->disconnect (&self->keeper.lost);
    return NULL;
}

/* --- the loop's side ----------------------------------------------------------------------- */

worker_t *worker_new (worker_group_t *group, worker_kind_t kind)
{
    worker_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, WORKER_MAGIC);
    self->kind = kind;
    self->group = group;
    self->look_ms = UINT64_MAX;
    list_init (&self->node);
    int rc = pthread_mutex_init (&self->mutex, NULL);
    rc = rc ? rc : sem_init (&self->wake, 0, 0);
    ASSERT (rc == 0);
    pthread_attr_t attributes;
    rc = pthread_attr_init (&attributes);
    rc = rc ? rc : pthread_attr_setstacksize (&attributes, STACK);
    ASSERT (rc == 0);
    rc = pthread_create (&self->thread, &attributes, s_thread, self);
    pthread_attr_destroy (&attributes);
    if (rc == 0)
        return self;
    sem_destroy (&self->wake);
    pthread_mutex_destroy (&self->mutex);
    free (self);
    return NULL;
}

void worker_post (worker_t *self, item_t *item)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    ASSERT (!self->stop);
    item->worker = self;
    pthread_mutex_lock (&self->mutex);
    ASSERT (self->item == NULL);
    self->item = item;
    self->posted_ms = clock_ms();
    pthread_mutex_unlock (&self->mutex);
    sem_post (&self->wake); /* outside the mutex, which the worker takes first */
}

void worker_cancel (worker_t *self, uint64_t branch)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    pthread_mutex_lock (&self->mutex);
    if (self->item && self->item->work.branch == branch) {
        uint64_t now_ms = clock_ms();
        if (self->canceled_ms == 0)
            self->canceled_ms = now_ms;
        bool is_ignored = now_ms - self->canceled_ms >= WORKER_OBEY_MS;
        if (self->conn && is_ignored && s_calls (self)->cut_off)
            s_calls (self)->cut_off (self->conn, TXC_RM_CUT_ALWAYS);
        else if (self->conn)
            s_calls (self)->cancel (self->conn);
    }
    pthread_mutex_unlock (&self->mutex);
}

void worker_cut_off (worker_t *self, uint64_t branch)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    pthread_mutex_lock (&self->mutex);
    bool lasts =
        self->item && self->item->work.branch == branch && clock_ms() - self->posted_ms >= WORKER_LOOK_MS;
    /* The keeper's items can be repeated, so they are also cut off if the server cannot be asked. */
    txc_rm_cut_t when = self->kind == WORKER_KEEPER ? TXC_RM_CUT_UNLESS_WORKING : TXC_RM_CUT_IF_LOST;
    if (lasts && self->conn && s_calls (self)->cut_off)
        s_calls (self)->cut_off (self->conn, when);
    pthread_mutex_unlock (&self->mutex);
}

void worker_stop (worker_t *self)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    self->stop = true;
    sem_post (&self->wake);
}

bool worker_join (worker_t *self, uint32_t timeout_ms)
{
    MAGIC_CHECK (self, WORKER_MAGIC);
    struct timespec until;
    clock_gettime (CLOCK_REALTIME, &until);
    until.tv_sec += timeout_ms / 1000;
    until.tv_nsec += (long) (timeout_ms % 1000) * 1000000;
    if (until.tv_nsec >= 1000000000) {
        until.tv_sec++;
        until.tv_nsec -= 1000000000;
    }
    if (!self->joined)
        self->joined = pthread_timedjoin_np (self->thread, NULL, &until) == 0;
    return self->joined;
}

void worker_destroy (worker_t **self_p)
{
    worker_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CHECK (self, WORKER_MAGIC);
    ASSERT (self->joined);
    sem_destroy (&self->wake);
    pthread_mutex_destroy (&self->mutex);
    MAGIC_CLEAR (self, WORKER_MAGIC);
    free (self);
}
