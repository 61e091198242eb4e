/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transactions.c - the table of the transactions that programs run over HTTP.
 *
 * One request at a time works on a transaction: it "holds" it.  The table's lock is
 * never held while a request waits for the cluster.
 *
 * txgate has no queue of its own: a transaction waits at the agent of the database that it needs.  The only
 * thing that can run short here is connections, and s_check_room keeps some for the ends of transactions.
 */
#include "config.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "base/check.h"
#include "base/id.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txgate/transaction.h"

enum {
    /* After this time without a request, a transaction is rolled back, and one that has ended is forgotten.
     */
    IDLE_MS = 10000,

    SWEEP_MS = 1000,
    WATCH_MS = 100, /* how often txgate looks for callers that have left, while any may be waiting */
    LEFT_MS = 1000, /* a caller whose connection has closed may repeat its first statement for this time */
    REPEATED_S = 5  /* how long a repeated request waits for the first one */
};

static struct {
    pthread_cond_t stop;
    pthread_t sweeper;
    bool stopping;
    bool has_orphans;
    hash_t by_gtrid;
    list_t by_use;
    list_t nested;  /* the transactions that have a parent here, until they are seen to have ended */
    list_t entries; /* of entry_t */
    unsigned max_entries;
    enum { ADMITS_ALL, ADMITS_NESTED, ADMITS_NONE } admits; /* changes when txgate stops */
    unsigned rolling_back; /* the number of threads that roll a silent transaction back */
} s = {.stop = PTHREAD_COND_INITIALIZER};

static _Atomic bool s_have_ended;

/* --- the table ---------------------------------------------------------------------------- */

static uint64_t s_hash (const char *gtrid)
{
    return digest64 (0, gtrid, strlen (gtrid));
}

static transaction_t *s_find (const char *gtrid)
{
    for (hash_node_t *node = hash_first (&s.by_gtrid, s_hash (gtrid)); node; node = hash_next (node))
        if (strcmp (CONTAINER (node, transaction_t, node)->gtrid, gtrid) == 0)
            return CONTAINER (node, transaction_t, node);
    return NULL;
}

/* The caller holds the table's lock.  NULL: the transaction is not known here, or is another client's. */
static transaction_t *s_find_own (const operation_t *operation)
{
    transaction_t *self = s_find (operation->gtrid);
    return self && self->principal == operation->caller->principal.id ? self : NULL;
}

static void s_touch (transaction_t *self)
{
    self->used_ms = clock_ms();
    list_remove (&self->link);
    list_append (&s.by_use, &self->link);
}

/* The caller holds the table's lock. */
static void s_wait (pthread_cond_t *condition, uint32_t limit_ms)
{
    uint64_t until_ms = clock_wall_ms() + limit_ms;
    struct timespec until = {.tv_sec = (time_t) (until_ms / 1000),
                             .tv_nsec = (long) (until_ms % 1000) * 1000000};
    pthread_cond_timedwait (condition, &transactions_lock, &until);
}

/* True if the caller has closed its connection. */
static bool s_has_left (int socket)
{
    return poll (&(struct pollfd){.fd = socket, .events = POLLRDHUP}, 1, 0) > 0;
}

/* True if this key has an open transaction with this id here.  The caller holds the table's lock. */
static bool s_is_open (const char *gtrid, uint64_t principal)
{
    const transaction_t *self = gtrid ? s_find (gtrid) : NULL;
    return self && self->tx && self->principal == principal;
}

/* True if an open transaction here waits for this work: its parent, or the caller of a part.  The caller
 * holds the table's lock. */
static bool s_is_awaited (const entry_t *entry)
{
    if (!entry->is_part)
        return s_is_open (entry->parent, entry->principal);

    LIST_EACH (&s.by_use, link) {
        const transaction_t *other = CONTAINER (link, transaction_t, link);
        if (other->tx && other->tx != entry->tx &&
            strcmp (txc_tx_gtrid (other->tx), txc_tx_gtrid (entry->tx)) == 0)
            return true;
    }
    return false;
}

/* Returns status 0 if a transaction may begin now.  A stopping txgate waits for its open transactions, and so
 * must admit those that are nested in them.  The caller holds the table's lock. */
static answer_t s_check_not_stopping (const entry_t *entry)
{
    if (s.admits == ADMITS_ALL || (s.admits == ADMITS_NESTED && s_is_awaited (entry)))
        return (answer_t){0};
    return api_problem (503, TXC_ENOTREADY, RETRY_REQUEST, "this txgate is stopping");
}

/* Returns status 0 if one more request may wait for its first work.  Each such request occupies a connection,
 * and may wait for a lock whose owner needs another connection to commit.  One key leaves a quarter of the
 * room to the other keys, and one database leaves half of it to the others.  The caller holds the table's
 * lock. */
static answer_t s_check_room (const entry_t *entry)
{
    unsigned n_all = 0, n_of_key = 0, n_of_database = 0;
    LIST_EACH (&s.entries, link) {
        const entry_t *other = CONTAINER (link, entry_t, link);
        n_all++;
        if (other->principal == entry->principal)
            n_of_key++;
        if (other->rm && entry->rm && strcmp (other->rm, entry->rm) == 0)
            n_of_database++;
    }

    bool has_room =
        n_all < s.max_entries && n_of_key < s.max_entries * 3 / 4 && n_of_database < s.max_entries / 2;
    /* A nested transaction gets some room beyond that, because its parent may be what the others wait for. */
    bool has_extra_room = n_all < s.max_entries * 5 / 4 && n_of_key < s.max_entries;
    if (has_room || (has_extra_room && s_is_awaited (entry)))
        return (answer_t){0};
    return api_problem (503, TXC_ENOTREADY, RETRY_REQUEST,
                        "this txgate has too few connections: %u requests already wait for databases, %u of "
                        "them from this key, and %u for this database",
                        n_all, n_of_key, n_of_database);
}

transaction_t *transactions_hold (const operation_t *operation, bool cancel, answer_t *problem)
{
    struct timespec until = {.tv_sec = time (NULL) + REPEATED_S};
    *problem = (answer_t){0};
    pthread_mutex_lock (&transactions_lock);
    transaction_t *self = s_find (operation->gtrid);
    if (self && self->principal != operation->caller->principal.id) {
        *problem = api_problem (403, TXC_EPERM, RETRY_NO, "another client has begun the transaction");
        self = NULL;
    }

    if (self)
        self->entry.socket = -1; /* The caller is back, so the sweeper stops watching its old connection. */
    if (self && self->held && cancel && self->tx)
        txc_tx_cancel (self->tx);

    if (self && self->held && !self->awaited) {
        self->awaited = true;
        while (self->held && pthread_cond_timedwait (&self->released, &transactions_lock, &until) == 0)
            continue;
        self->awaited = false;
    }

    if (self && self->held) {
        *problem = api_problem (504, TXC_PENDING, RETRY_REQUEST,
                                "an earlier request of the transaction is still running");
        self = NULL;
    }

    if (self)
        self->held = true;
    pthread_mutex_unlock (&transactions_lock);
    return self;
}

answer_t transactions_release (transaction_t *self, answer_t answer)
{
    pthread_mutex_lock (&transactions_lock);
    self->held = false;
    s_touch (self);
    pthread_cond_signal (&self->released);
    pthread_mutex_unlock (&transactions_lock);
    return answer;
}

void transactions_add (transaction_t *transaction, entry_t *entry)
{
    pthread_mutex_lock (&transactions_lock);
    hash_add (&s.by_gtrid, &transaction->node, s_hash (transaction->gtrid));
    s_touch (transaction);
    if (transaction->entry.parent[0])
        list_append (&s.nested, &transaction->nested_link);
    list_remove (&entry->link);
    pthread_mutex_unlock (&transactions_lock);
}

/* --- silence, start and stop ---------------------------------------------------------------- */

static void s_end_thread (transaction_t *self)
{
    pthread_mutex_lock (&transactions_lock);
    self->held = false;
    s_touch (self);
    pthread_cond_signal (&self->released);
    s.rolling_back--;
    pthread_cond_signal (&s.stop);
    pthread_mutex_unlock (&transactions_lock);
}

static void *s_roll_back_overdue (void *arg)
{
    transaction_time_out (arg);
    s_end_thread (arg);
    return NULL;
}

static void *s_roll_back_silent (void *arg)
{
    transaction_t *self = arg;
    if (self->fate == PROGRAM_IS_LOST) {
        transaction_leave_to_agents (self);
        self->fate = PROGRAM_IS_CLEARED;
    } else
        transaction_give_up (self, TXC_ECONN, "the transaction had no request for 10 s");
    s_end_thread (self);
    return NULL;
}

/* A rollback can wait for seconds, and must not delay that of others: so it gets a thread, which holds the
 * transaction.  False: the system has no thread now.  The caller holds the table's lock. */
static bool s_start_thread (transaction_t *self, void *(*roll_back) (void *) )
{
    pthread_t thread;
    if (pthread_create (&thread, NULL, roll_back, self) != 0)
        return false;

    pthread_detach (thread);
    self->held = true;
    s.rolling_back++;
    return true;
}

static void s_start_rollback (transaction_t *self)
{
    static report_limit_t limit;
    if (!s_start_thread (self, s_roll_back_silent))
        return; /* at the next sweep */

    if (self->fate == PROGRAM_IS_LOST)
        report_limited (&limit, REPORT_INFO, NULL, "%s has lost its program", self->gtrid);
    else
        report_limited (&limit, REPORT_INFO, NULL, "%s is rolled back: no request for %d s", self->gtrid,
                        IDLE_MS / 1000);
}

bool transactions_keep_alive (const operation_t *operation)
{
    pthread_mutex_lock (&transactions_lock);
    transaction_t *self = s_find_own (operation);
    if (self)
        s_touch (self);

    /* The outcome no longer changes once `tx` is NULL.  The other facts belong to the holder. */
    bool lives = self != NULL;
    if (self && !self->tx)
        lives = self->outcome == TXC_OK || self->outcome == TXC_PENDING;
    else if (self && !self->held && !self->awaited && transaction_is_overdue (self))
        lives = !s_start_thread (self, s_roll_back_overdue);
    pthread_mutex_unlock (&transactions_lock);
    return lives;
}

void transactions_lose_program (uint64_t principal, uint64_t program)
{
    pthread_mutex_lock (&transactions_lock);
    LIST_EACH (&s.by_use, link) {
        transaction_t *self = CONTAINER (link, transaction_t, link);
        if (!self->tx || self->program != program || self->principal != principal ||
            self->fate != PROGRAM_LIVES)
            continue;
        self->fate = PROGRAM_IS_LOST;
        if (self->held) /* This interrupts a statement, and has no effect on a commit. */
            txc_tx_cancel (self->tx);
        s.has_orphans = true;
    }
    pthread_cond_signal (&s.stop);
    pthread_mutex_unlock (&transactions_lock);
}

/* The caller holds the table's lock. */
static void s_end_orphans (void)
{
    s.has_orphans = false;
    LIST_EACH (&s.by_use, link) {
        transaction_t *self = CONTAINER (link, transaction_t, link);
        if (self->fate != PROGRAM_IS_LOST || !self->tx)
            continue;
        if (!self->held && !self->awaited)
            s_start_rollback (self);
        s.has_orphans = true;
    }
}

/* Rolls back or forgets the transactions that have had no request for idle_ms.  With 0, which is for the stop
 * of txgate, it destroys all of them. */
static void s_sweep (uint64_t idle_ms)
{
    list_t idle;
    list_init (&idle);
    pthread_mutex_lock (&transactions_lock);
    LIST_EACH (&s.by_use, link) {
        transaction_t *self = CONTAINER (link, transaction_t, link);
        if (clock_ms() - self->used_ms < idle_ms)
            break;
        if (self->held || self->awaited || self->n_requests > 0 || clock_ms() - self->child_ms < idle_ms)
            continue;
        if (idle_ms && transaction_is_active (self)) {
            s_start_rollback (self);
            continue;
        }
        hash_remove (&s.by_gtrid, &self->node);
        list_remove (&self->nested_link);
        list_remove (link);
        list_append (&idle, link);
    }

    pthread_mutex_unlock (&transactions_lock);
    for (list_t *link; (link = list_take_first (&idle));)
        transaction_destroy (CONTAINER (link, transaction_t, link));
}

/* Work whose caller has left would keep its turn at the agent, and then run for nobody.  The caller holds the
 * table's lock. */
static void s_cancel_abandoned (void)
{
    LIST_EACH (&s.entries, link) {
        entry_t *entry = CONTAINER (link, entry_t, link);
        if (entry->socket < 0)
            continue;

        if (entry->left_ms == 0 && s_has_left (entry->socket))
            entry->left_ms = clock_ms();
        if (entry->left_ms != 0 && clock_ms() >= entry->left_ms + (entry->is_repeatable ? LEFT_MS : 0))
            txc_tx_cancel (entry->tx);
    }
}

static void s_note_child (const char *parent, uint64_t principal)
{
    if (parent[0] && s_is_open (parent, principal))
        s_find (parent)->child_ms = clock_ms();
}

/* A transaction is not silent while it waits for a nested one.  The caller holds the table's lock. */
static void s_note_children (void)
{
    LIST_EACH (&s.entries, link) {
        const entry_t *entry = CONTAINER (link, entry_t, link);
        s_note_child (entry->parent, entry->principal);
    }
    LIST_EACH (&s.nested, link) {
        const transaction_t *child = CONTAINER (link, transaction_t, nested_link);
        if (child->tx)
            s_note_child (child->entry.parent, child->principal);
        else
            list_remove (link);
    }
}

static void *s_sweeper (void *unused)
{
    pthread_mutex_lock (&transactions_lock);
    while (!s.stopping) {
        s_wait (&s.stop, list_is_empty (&s.entries) && !s.has_orphans ? SWEEP_MS : WATCH_MS);
        if (s.has_orphans)
            s_end_orphans();
        s_cancel_abandoned();
        s_note_children();
        pthread_mutex_unlock (&transactions_lock);
        s_sweep (IDLE_MS);
        clients_sweep();
        pthread_mutex_lock (&transactions_lock);
    }

    while (s.rolling_back > 0)
        pthread_cond_wait (&s.stop, &transactions_lock);
    pthread_mutex_unlock (&transactions_lock);
    return unused;
}

void transactions_start (const api_config_t *config)
{
    s.max_entries = config->max_connections / 2;
    hash_init (&s.by_gtrid);
    list_init (&s.by_use);
    list_init (&s.nested);
    list_init (&s.entries);

    int rc = pthread_create (&s.sweeper, NULL, s_sweeper, NULL);
    ASSERT (rc == 0);
}

bool transactions_drain (const drain_t *drain)
{
    uint64_t oldest_ms = UINT64_MAX;
    pthread_mutex_lock (&transactions_lock);
    LIST_EACH (&s.by_use, link) {
        const transaction_t *self = CONTAINER (link, transaction_t, link);
        if (self->tx && self->begun_ms < oldest_ms)
            oldest_ms = self->begun_ms;
    }
    LIST_EACH (&s.entries, link) {
        if (CONTAINER (link, entry_t, link)->since_ms < oldest_ms)
            oldest_ms = CONTAINER (link, entry_t, link)->since_ms;
    }

    s.admits = drain_pauses (drain, oldest_ms, clock_ms()) ? ADMITS_NESTED : ADMITS_ALL;
    s_have_ended = oldest_ms == UINT64_MAX;
    pthread_mutex_unlock (&transactions_lock);
    return oldest_ms == UINT64_MAX;
}

bool transactions_have_ended (void)
{
    return s_have_ended;
}

void transactions_interrupt (void)
{
    pthread_mutex_lock (&transactions_lock);
    s.admits = ADMITS_NONE;
    s_have_ended = true;
    LIST_EACH (&s.by_use, link) {
        const transaction_t *self = CONTAINER (link, transaction_t, link);
        if (self->tx)
            txc_tx_cancel (self->tx);
    }

    LIST_EACH (&s.entries, link) {
        txc_tx_cancel (CONTAINER (link, entry_t, link)->tx);
    }
    pthread_mutex_unlock (&transactions_lock);
}

void transactions_stop (void)
{
    pthread_mutex_lock (&transactions_lock);
    s.stopping = true;
    pthread_cond_signal (&s.stop);
    pthread_mutex_unlock (&transactions_lock);
    pthread_join (s.sweeper, NULL);
    s_sweep (0);
    hash_fini (&s.by_gtrid);
}

unsigned transactions_open (void)
{
    pthread_mutex_lock (&transactions_lock);
    unsigned open = 0;
    LIST_EACH (&s.by_use, link)
        if (CONTAINER (link, transaction_t, link)->tx)
            open++;
    LIST_EACH (&s.entries, link)
        if (!CONTAINER (link, entry_t, link)->is_repeatable) /* The others are in the table. */
            open++;
    pthread_mutex_unlock (&transactions_lock);
    return open;
}

answer_t transactions_enter (const caller_t *caller, entry_t *entry)
{
    pthread_mutex_lock (&transactions_lock);
    entry->principal = caller->principal.id;
    entry->socket = caller->socket;
    entry->since_ms = clock_ms();
    entry->left_ms = 0;

    /* Only an older transaction can be the parent.  Otherwise two could keep each other alive. */
    if (!s_is_open (entry->parent, entry->principal))
        entry->parent[0] = '\0';

    /* A repeatable entry belongs to a transaction that has begun already, and for which a stop waits. */
    answer_t problem = {0};
    if (!entry->is_repeatable)
        problem = s_check_not_stopping (entry);
    if (!problem.status)
        problem = s_check_room (entry);
    if (!problem.status)
        list_append (&s.entries, &entry->link);
    pthread_mutex_unlock (&transactions_lock);
    return problem;
}

void transactions_leave (entry_t *entry)
{
    pthread_mutex_lock (&transactions_lock);
    list_remove (&entry->link);
    pthread_mutex_unlock (&transactions_lock);
}

/* --- work that was not done --------------------------------------------------------------------- */

bool transaction_request_begins (const operation_t *operation)
{
    pthread_mutex_lock (&transactions_lock);
    transaction_t *self = s_find_own (operation);
    if (self)
        self->n_requests++;
    pthread_mutex_unlock (&transactions_lock);
    return self != NULL;
}

void transaction_request_ends (const char *gtrid)
{
    pthread_mutex_lock (&transactions_lock);
    transaction_t *self = s_find (gtrid);
    ASSERT (self && self->n_requests > 0); /* s_sweep spares a transaction that has a request */
    self->n_requests--;
    s_touch (self);
    pthread_mutex_unlock (&transactions_lock);
}

void transaction_expect_statement (const operation_t *operation)
{
    json_int_t number = strtoll (operation->name, NULL, 10);
    pthread_mutex_lock (&transactions_lock);
    transaction_t *self = s_find_own (operation);
    if (self && number > self->expected_statements)
        self->expected_statements = number;
    pthread_mutex_unlock (&transactions_lock);
}

void transaction_expect_connection (const operation_t *operation)
{
    if (!name_is_valid (operation->name))
        return;
    pthread_mutex_lock (&transactions_lock);
    transaction_t *self = s_find_own (operation);

    /* At most BRANCHES_MAX connections can be added, so one more name is enough to stop the commit. */
    if (self && json_object_size (self->expected_connections) <= BRANCHES_MAX)
        json_object_set_new (self->expected_connections, operation->name, json_null());
    pthread_mutex_unlock (&transactions_lock);
}

answer_t transactions_check_expected (const transaction_t *self)
{
    answer_t problem = {0};
    pthread_mutex_lock (&transactions_lock);
    json_t *connections = self->expected_connections;
    if (self->expected_statements > self->statements)
        problem = api_problem (409, TXC_ECOUNT, retry_of (TXC_ECOUNT),
                               "statement %lld was sent, but has not run: repeat a request until it succeeds",
                               (long long) self->expected_statements);

    for (void *at = json_object_iter (connections); at && !problem.status;
         at = json_object_iter_next (connections, at))
        if (!transaction_uses_as (self, json_object_iter_key (at), "connection"))
            problem = api_problem (409, TXC_ECOUNT, retry_of (TXC_ECOUNT),
                                   "the connection to %s was asked for, but has not been added: repeat a "
                                   "request until it succeeds",
                                   json_object_iter_key (at));
    pthread_mutex_unlock (&transactions_lock);
    return problem;
}
