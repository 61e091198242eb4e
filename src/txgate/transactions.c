/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transactions.c - the transactions that programs run over HTTP.
 *
 * Every request can be repeated: a transaction keeps its last answer.  By default a
 * transaction is `recorded`, so if this process dies, the coordinator
 * rolls back what was not committed, and tells any txgate which of the two happened.
 *
 * A refused request rolls its transaction back: s_is_fatal in api.c has the rule.
 *
 * One request at a time works on a transaction: it "holds" it.  The table's lock is
 * never held while a request waits for the cluster.
 *
 * txgate has no queue of its own: a transaction waits at the agent of the database that it needs.  The only
 * thing that can run short here is connections, and s_check_room keeps some for the ends of transactions.
 */
#include "config.h"

#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txgate/api.h"

enum {
    /* After this time without a request, a transaction is rolled back, and one that has ended is forgotten.
     */
    IDLE_MS = 10000,

    SWEEP_MS = 1000,
    WATCH_MS = 100, /* how often txgate looks for callers that have left, while any may be waiting */
    LEFT_MS = 1000, /* a caller whose connection has closed may repeat its first statement for this time */

    KEPT_MAX = 32 << 20, /* bytes of the results that are kept for repeated requests */
    REPEATED_S = 5,      /* how long a repeated request waits for the first one */
    PENDING_MS = 500,    /* how long the answer to a commit waits for services */
    COMMIT_MS = 5000,    /* how long it waits for the decision and the databases */
    OUTCOME_MS = 200,    /* how long the coordinator is asked for a state */
    TIMEOUT_MAX_S = 3600
};

#define BY_PROGRAM "the program has rolled the transaction back"

typedef struct transaction {
    hash_node_t node;
    list_t link;        /* in s.by_use, which is in the order of used_ms */
    uint64_t principal; /* principal_t.id of the key that has begun the transaction */
    uint64_t begun_ms;
    uint32_t timeout_ms;
    char gtrid[GTRID_MAX + 1]; /* for a part, its own id */
    bool is_part;              /* of a caller's transaction; its "commit" only prepares */
    uint64_t used_ms;
    uint64_t child_ms; /* when a transaction that is nested in this one was last seen open */

    unsigned n_requests; /* that are arriving, running or being answered */
    entry_t entry;       /* while the first statement runs */

    bool held, awaited; /* by a request; at most one more waits for it */
    pthread_cond_t released;

    /* The work that requests have asked for, whether it was done or not.  The table's lock protects it. */
    json_int_t expected_statements;
    json_t *expected_connections; /* an object with the names of the resource managers */

    gateway_client_t *client;
    txc_tx_t *tx; /* NULL: it has ended */

    /* The remaining fields belong to the request that holds the transaction. */
    binding_t binding;
    bool is_snapshot, committing;
    json_int_t statements; /* the number of the last statement */
    json_t *statement;     /* its request */
    json_t *result;        /* its answer; NULL: that was too large to keep */
    unsigned result_status;
    size_t result_size;
    json_t *rms;   /* by name: "connection" (the program's own), "database" or "service" */
    calls_t calls; /* of other services */
    int outcome;   /* TXC_PENDING until it has one */
    answer_t end;  /* once it has an outcome: the answer to its commit */
} transaction_t;

static _Atomic size_t s_kept; /* the sum of all result_size */

static struct {
    pthread_mutex_t lock;
    pthread_cond_t stop;
    pthread_t sweeper;
    bool stopping;
    hash_t by_gtrid;
    list_t by_use;
    list_t entries; /* of entry_t */
    unsigned max_entries;
    enum { ADMITS_ALL, ADMITS_NESTED, ADMITS_NONE } admits; /* changes when txgate stops */
    unsigned rolling_back; /* the number of threads that roll a silent transaction back */
} s = {.lock = PTHREAD_MUTEX_INITIALIZER, .stop = PTHREAD_COND_INITIALIZER};

/* --- the table ---------------------------------------------------------------------------- */

bool transaction_id_is_part (const char *id)
{
    if (strncmp (id, PART_PREFIX, strlen (PART_PREFIX)) != 0)
        return false;
    const char *digits = id + strlen (PART_PREFIX);
    return digits[0] && !digits[strspn (digits, "0123456789abcdef")];
}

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

static bool s_is_active (const transaction_t *self)
{
    return self->tx && !self->committing;
}

static void s_touch (transaction_t *self)
{
    self->used_ms = clock_ms();
    list_remove (&self->link);
    list_append (&s.by_use, &self->link);
}

/* The library's table also decides whether a rollback for a reason of txgate's own is worth another try. */
static retry_t s_retry_of (int code)
{
    return txc_error_is_retryable (&(txc_error_info_t){.code = code}) ? RETRY_TRANSACTION : RETRY_NO;
}

/* The caller holds the table's lock. */
static void s_wait (pthread_cond_t *condition, uint32_t limit_ms)
{
    uint64_t until_ms = clock_wall_ms() + limit_ms;
    struct timespec until = {.tv_sec = (time_t) (until_ms / 1000),
                             .tv_nsec = (long) (until_ms % 1000) * 1000000};
    pthread_cond_timedwait (condition, &s.lock, &until);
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

/* Holds the transaction for this request, and returns it.  With `cancel`, first interrupts the statement of
 * the request that holds it now.  NULL: *problem says why, or has status 0 if this txgate does not know the
 * transaction. */
static transaction_t *s_hold (const operation_t *operation, bool cancel, answer_t *problem)
{
    struct timespec until = {.tv_sec = time (NULL) + REPEATED_S};
    *problem = (answer_t){0};
    pthread_mutex_lock (&s.lock);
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
        while (self->held && pthread_cond_timedwait (&self->released, &s.lock, &until) == 0)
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
    pthread_mutex_unlock (&s.lock);
    return self;
}

static answer_t s_release (transaction_t *self, answer_t answer)
{
    pthread_mutex_lock (&s.lock);
    self->held = false;
    s_touch (self);
    pthread_cond_signal (&self->released);
    pthread_mutex_unlock (&s.lock);
    return answer;
}

/* Keeps a statement's request and its answer, in case that request is repeated. */
static void s_keep_result (transaction_t *self, json_t *request, answer_t answer, size_t size)
{
    json_decref (self->statement);
    self->statement = json_incref (request);

    json_decref (self->result);
    self->result_status = answer.status;
    s_kept -= self->result_size;
    bool fits = size < API_LARGE_RESULT || s_kept + size <= KEPT_MAX;
    self->result = fits ? json_incref (answer.body) : NULL;
    self->result_size = fits ? size : 0;
    s_kept += self->result_size;
}

/* Releases the library's transaction and the session.  A commit that is still running continues without
 * txgate. */
static void s_drop_tx (transaction_t *self)
{
    pthread_mutex_lock (&s.lock);
    txc_tx_t *tx = self->tx;
    self->tx = NULL;
    pthread_mutex_unlock (&s.lock);
    self->binding = (binding_t){0};
    txc_tx_destroy (&tx);
    client_give_back (&self->client);
    s_keep_result (self, NULL, (answer_t){0}, 0);
}

static void s_destroy (transaction_t *self)
{
    s_drop_tx (self);
    json_decref (self->expected_connections);
    json_decref (self->rms);
    json_decref (self->calls.by_name);
    json_decref (self->end.body);
    pthread_cond_destroy (&self->released);
    free (self);
}

/* --- answers -------------------------------------------------------------------------------- */

static answer_t s_kept_answer (const transaction_t *self)
{
    return (answer_t){self->end.status, json_deep_copy (self->end.body)};
}

static bool s_is_kind (const transaction_t *self, const char *rm, const char *kind)
{
    const char *found = json_string_value (json_object_get (self->rms, rm));
    return found && strcmp (found, kind) == 0;
}

/* Lists the program's connections that it must discard, or those that it can use again. */
static json_t *s_connections (const transaction_t *self, bool must_discard)
{
    json_t *list = json_array();
    for (void *at = json_object_iter (self->rms); at; at = json_object_iter_next (self->rms, at)) {
        const char *rm = json_object_iter_key (at);
        if (s_is_kind (self, rm, "connection") && txc_tx_must_discard (self->tx, rm) == must_discard)
            json_array_append_new (list, json_string (rm));
    }
    return list;
}

/* True if one of the program's connections has an open branch, or is lost. */
static bool s_has_open_or_lost_connection (const transaction_t *self)
{
    json_t *list = s_connections (self, true);
    bool has = json_array_size (list) > 0;
    json_decref (list);
    return has;
}

/* Hands out the present steps.  The success of the last ones would not tell the program that the databases of
 * its calls have committed, too, and would not give a part its receipt. */
static answer_t s_steps (const transaction_t *self)
{
    bool crosses_services = self->is_part || json_object_size (self->calls.by_name) > 0;
    return binding_answer (&self->binding, crosses_services && self->binding.task != BINDING_ENLIST);
}

/* A part that has ended has a receipt, whether it is prepared or rolled back. */
static void s_add_receipt (const transaction_t *self, answer_t answer)
{
    char *receipt;
    txc_tx_detach (self->tx, &receipt);
    if (receipt)
        json_object_set_new (answer.body, "receipt", json_string (receipt));
    free (receipt);
}

static answer_t s_keep_answer (transaction_t *self, int outcome, answer_t answer)
{
    ASSERT (self->outcome == TXC_PENDING && outcome != TXC_PENDING);
    self->outcome = outcome;
    self->end = answer;
    if (self->binding.rounds > 0)
        json_object_set_new (answer.body, "reusable", s_connections (self, false));
    if (self->is_part)
        s_add_receipt (self, answer);
    if (self->committing)
        json_object_set_new (answer.body, "timings", answer_timings (self->tx));
    s_drop_tx (self);
    return s_kept_answer (self);
}

/* Ends the transaction after the library's rollback, which has returned rc.  No commit was requested, and
 * none will be.  So the transaction is rolled back, even if that is not confirmed in time. */
static answer_t s_keep_rollback (transaction_t *self, int rc, answer_t problem)
{
    ASSERT (!self->committing);
    if (rc != TXC_MIXED && rc != TXC_HAZARD)
        return s_keep_answer (self, TXC_ROLLED_BACK, answer_with_state (problem, TXC_ROLLED_BACK));
    txc_error_info_t error = txc_tx_error (self->tx);
    json_decref (problem.body);
    return s_keep_answer (self, rc, answer_not_committed (rc, &error));
}

/* Rolls back without the program.  The agents end the sessions of the program's connections. */
static answer_t s_roll_back (transaction_t *self, answer_t problem)
{
    if (self->is_part) /* The receipt tells the caller the first reason. */
        txc_tx_set_rollback_only (self->tx, json_string_value (json_object_get (problem.body, "detail")));
    return s_keep_rollback (self, txc_tx_rollback (self->tx), problem);
}

static void s_give_up (transaction_t *self, int code, const char *why)
{
    json_decref (s_roll_back (self, api_problem (409, code, s_retry_of (code), "%s", why)).body);
}

/* Asks the coordinator.  TXC_UNKNOWN if it does not answer, or has no proof. */
static int s_outcome (const operation_t *operation, uint32_t wait_ms)
{
    if (transaction_id_is_part (operation->gtrid))
        return TXC_FORGOTTEN;

    answer_t problem = {0};
    gateway_client_t *client = client_take (operation->caller, FOR_OUTCOMES, &problem);
    int outcome = TXC_UNKNOWN;
    if (client && binding_is_two_phase (operation->done))
        outcome = txc_client_two_phase_outcome (client_library (client), operation->gtrid, wait_ms);
    else if (client)
        outcome = txc_client_outcome (client_library (client), operation->gtrid, wait_ms);

    client_give_back (&client);
    json_decref (problem.body);
    return outcome;
}

/* --- silence, start and stop ---------------------------------------------------------------- */

static void *s_roll_back_silent (void *arg)
{
    transaction_t *self = arg;
    s_give_up (self, TXC_ECONN, "the transaction had no request for 10 s");
    pthread_mutex_lock (&s.lock);
    self->held = false;
    s_touch (self);
    pthread_cond_signal (&self->released);
    s.rolling_back--;
    pthread_cond_signal (&s.stop);
    pthread_mutex_unlock (&s.lock);
    return NULL;
}

/* A rollback can wait for seconds, and must not delay that of others: so it gets a thread. */
static void s_start_rollback (transaction_t *self)
{
    static report_limit_t limit;
    pthread_t thread;
    if (pthread_create (&thread, NULL, s_roll_back_silent, self) != 0)
        return; /* at the next sweep */

    pthread_detach (thread);
    self->held = true;
    s.rolling_back++;
    report_limited (&limit, REPORT_INFO, NULL, "%s is rolled back: no request for %d s", self->gtrid,
                    IDLE_MS / 1000);
}

/* Rolls back or forgets the transactions that have had no request for idle_ms.  With 0, which is for the stop
 * of txgate, it destroys all of them. */
static void s_sweep (uint64_t idle_ms)
{
    list_t idle;
    list_init (&idle);
    pthread_mutex_lock (&s.lock);
    LIST_EACH (&s.by_use, link) {
        transaction_t *self = CONTAINER (link, transaction_t, link);
        if (clock_ms() - self->used_ms < idle_ms)
            break;
        if (self->held || self->awaited || self->n_requests > 0 || clock_ms() - self->child_ms < idle_ms)
            continue;
        if (idle_ms && s_is_active (self)) {
            s_start_rollback (self);
            continue;
        }
        hash_remove (&s.by_gtrid, &self->node);
        list_remove (link);
        list_append (&idle, link);
    }

    pthread_mutex_unlock (&s.lock);
    for (list_t *link; (link = list_take_first (&idle));)
        s_destroy (CONTAINER (link, transaction_t, link));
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
    LIST_EACH (&s.by_use, link) {
        const transaction_t *child = CONTAINER (link, transaction_t, link);
        if (child->tx)
            s_note_child (child->entry.parent, child->principal);
    }
}

static void *s_sweeper (void *unused)
{
    pthread_mutex_lock (&s.lock);
    while (!s.stopping) {
        s_wait (&s.stop, list_is_empty (&s.entries) ? SWEEP_MS : WATCH_MS);
        s_cancel_abandoned();
        s_note_children();
        pthread_mutex_unlock (&s.lock);
        s_sweep (IDLE_MS);
        clients_sweep();
        pthread_mutex_lock (&s.lock);
    }

    while (s.rolling_back > 0)
        pthread_cond_wait (&s.stop, &s.lock);
    pthread_mutex_unlock (&s.lock);
    return unused;
}

void transactions_start (const api_config_t *config)
{
    s.max_entries = config->max_connections / 2;
    hash_init (&s.by_gtrid);
    list_init (&s.by_use);
    list_init (&s.entries);

    int rc = pthread_create (&s.sweeper, NULL, s_sweeper, NULL);
    ASSERT (rc == 0);
}

bool transactions_drain (const drain_t *drain)
{
    uint64_t oldest_ms = UINT64_MAX;
    pthread_mutex_lock (&s.lock);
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
    pthread_mutex_unlock (&s.lock);
    return oldest_ms == UINT64_MAX;
}

void transactions_interrupt (void)
{
    pthread_mutex_lock (&s.lock);
    s.admits = ADMITS_NONE;
    LIST_EACH (&s.by_use, link) {
        const transaction_t *self = CONTAINER (link, transaction_t, link);
        if (self->tx)
            txc_tx_cancel (self->tx);
    }

    LIST_EACH (&s.entries, link) {
        txc_tx_cancel (CONTAINER (link, entry_t, link)->tx);
    }
    pthread_mutex_unlock (&s.lock);
}

void transactions_stop (void)
{
    pthread_mutex_lock (&s.lock);
    s.stopping = true;
    pthread_cond_signal (&s.stop);
    pthread_mutex_unlock (&s.lock);
    pthread_join (s.sweeper, NULL);
    s_sweep (0);
    hash_fini (&s.by_gtrid);
}

unsigned transactions_open (void)
{
    pthread_mutex_lock (&s.lock);
    unsigned open = 0;
    LIST_EACH (&s.by_use, link)
        if (CONTAINER (link, transaction_t, link)->tx)
            open++;
    LIST_EACH (&s.entries, link)
        if (!CONTAINER (link, entry_t, link)->is_repeatable) /* The others are in the table. */
            open++;
    pthread_mutex_unlock (&s.lock);
    return open;
}

answer_t transactions_enter (const caller_t *caller, entry_t *entry)
{
    pthread_mutex_lock (&s.lock);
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
    pthread_mutex_unlock (&s.lock);
    return problem;
}

void transactions_leave (entry_t *entry)
{
    pthread_mutex_lock (&s.lock);
    list_remove (&entry->link);
    pthread_mutex_unlock (&s.lock);
}

/* --- begin ---------------------------------------------------------------------------------- */

/* Returns the index of a word in a list that ends with NULL, or -1 if it is not there.  No word (NULL) gives
 * 0. */
static int s_choose (const char *word, const char *const *words)
{
    for (int i = 0; words[i]; i++)
        if (!word || strcmp (word, words[i]) == 0)
            return i;
    return -1;
}

answer_t transaction_options (const api_request_t *request, json_t *body, txc_tx_options_t *options)
{
    static const char *const levels[] = {"default", "read committed", "repeatable read", "serializable",
                                         NULL};
    static const char *const modes[] = {"2pc", "3pc", NULL};
    const char *level = NULL, *mode = NULL;
    json_int_t timeout = 60;
    json_error_t error;

    /* W3C Trace Context says to ignore a header that is not valid.  The body can name another trace.  A batch
     * ignores the header, too, because requests with different traces could never share a transaction. */
    if (request->traceparent && traceparent_is_valid (request->traceparent) && !options->batch)
        options->traceparent = request->traceparent;
    options->parent =
        ""; /* The thread of a connection serves transactions that know nothing of each other. */
    if (json_unpack_ex (body, &error, JSON_STRICT, "{s?I s?s s?s s?s s?s s?s s?b s?b}", "timeout", &timeout,
                        "isolation", &level, "mode", &mode, "name", &options->name, "traceparent",
                        &options->traceparent, "parent", &options->parent, "parallel", &options->parallel,
                        "independent_calls", &options->independent_calls))
        return api_invalid (&error);
    if (timeout < 1 || timeout > TIMEOUT_MAX_S)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "timeout must be 1 to %d seconds", TIMEOUT_MAX_S);
    if (s_choose (level, levels) < 0)
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "isolation must be \"read committed\", \"repeatable read\" or \"serializable\"");
    if (s_choose (mode, modes) < 0)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "mode must be \"2pc\" or \"3pc\"");

    options->timeout_ms = (uint32_t) timeout * 1000;
    options->isolation = (txc_isolation_t) s_choose (level, levels);
    options->mode = (txc_mode_t) s_choose (mode, modes);
    options->recorded = !options->batch; /* a batch has no id in advance, and cannot be recorded */
    return (answer_t){0};
}

/* Moves a transaction from the entries into the table, so that a stop cannot overlook it. */
static answer_t s_add (transaction_t *self, entry_t *entry, const char *base)
{
    json_t *body = json_pack ("{ss so}", "id", self->gtrid, "url",
                              json_sprintf ("%s/v1/transactions/%s", base, self->gtrid));
    if (self->is_part)
        json_object_set_new (body, "gtrid", json_string (txc_tx_gtrid (self->tx)));
    if (self->is_part && txc_tx_isolation (self->tx) == TXC_ISOLATION_SERIALIZABLE)
        json_object_set_new (body, "isolation", json_string ("serializable"));

    pthread_mutex_lock (&s.lock);
    hash_add (&s.by_gtrid, &self->node, s_hash (self->gtrid));
    s_touch (self);
    list_remove (&entry->link);
    pthread_mutex_unlock (&s.lock);
    return (answer_t){201, body};
}

/* Begins a transaction.  `snapshot` lists the databases of a snapshot, and `ticket` makes the transaction a
 * part. Both are NULL for an ordinary transaction. */
static answer_t s_begin (const api_request_t *request, json_t *body, const json_t *snapshot,
                         const char *ticket, bool recorded)
{
    const caller_t *caller = request->caller;
    txc_tx_options_t options = {0};
    answer_t answer = transaction_options (request, body, &options);
    if (answer.status)
        return answer;

    entry_t entry = {.is_part = ticket != NULL};
    copy_text (entry.parent, sizeof entry.parent, options.parent);
    if (transaction_id_is_part (options.parent))
        options.parent = ""; /* Only this txgate knows that id. */
    options.recorded = recorded && !snapshot && !ticket;

    gateway_client_t *client = NULL;
    txc_tx_t *tx = entry.tx = client_begin (caller, ticket, &options, &client, &answer);
    if (!tx)
        return answer;

    transaction_t *self = mem_alloc (sizeof *self);
    *self = (transaction_t){.principal = caller->principal.id,
                            .begun_ms = clock_ms(),
                            .outcome = TXC_PENDING,
                            .client = client,
                            .tx = tx,
                            .is_snapshot = snapshot != NULL,
                            .timeout_ms = options.timeout_ms,
                            .expected_connections = json_object(),
                            .is_part = entry.is_part,
                            .rms = json_object(),
                            .calls = {.by_name = json_object()}};
    if (self->is_part)
        snprintf (self->gtrid, sizeof self->gtrid, PART_PREFIX "%016" PRIx64 "%016" PRIx64, random64(),
                  random64());
    else
        copy_text (self->gtrid, sizeof self->gtrid, txc_tx_gtrid (tx));
    pthread_cond_init (&self->released, NULL);
    list_init (&self->link);

    answer = transactions_enter (caller, &entry);
    self->entry = (entry_t){.tx = tx, .is_part = self->is_part, .is_repeatable = true};
    memcpy (self->entry.parent, entry.parent, sizeof entry.parent);

    if (!answer.status && snapshot) {
        answer = snapshot_take (caller, tx, snapshot);
        if (answer.status)
            transactions_leave (&entry);
    }
    if (!answer.status)
        return s_add (self, &entry, request->base);
    s_destroy (self);
    return answer;
}

answer_t transaction_begin (const api_request_t *request, json_t *body)
{
    const json_t *recorded = json_object_get (body, "recorded");
    if (recorded && !json_is_boolean (recorded))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "recorded must be true or false");

    json_t *ticket = json_object_get (body, "ticket"), *snapshot = json_object_get (body, "snapshot");
    if (ticket && !json_is_string (ticket))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "ticket must be the text of the header " TXC_TICKET_HEADER);
    if (ticket && snapshot)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "a called service cannot take a snapshot in its part");

    /* A one-shot transaction has the remaining options, too. */
    json_t *options = json_copy (body);
    json_object_del (options, "recorded");
    json_object_del (options, "snapshot");
    json_object_del (options, "ticket");
    answer_t answer =
        s_begin (request, options, snapshot, json_string_value (ticket), !json_is_false (recorded));
    json_decref (options);
    return answer;
}

/* --- work ------------------------------------------------------------------------------------ */

static answer_t s_commit_was_requested (void)
{
    return api_problem (409, TXC_EPROTO, RETRY_NO, "the commit of this transaction was already requested");
}

/* Holds a transaction that can still take work.  NULL: *answer says why not. */
static transaction_t *s_hold_active (const operation_t *operation, answer_t *answer)
{
    transaction_t *self = s_hold (operation, false, answer);
    if (self && !s_is_active (self))
        *answer = s_release (self, self->committing ? s_commit_was_requested() : s_kept_answer (self));
    else if (!self && !answer->status) {
        int outcome = s_outcome (operation, OUTCOME_MS);
        *answer = outcome == TXC_OK ? s_commit_was_requested() : answer_not_committed (outcome, NULL);
    }
    return answer->status ? NULL : self;
}

static void s_add_connection (transaction_t *self)
{
    json_object_set_new (self->rms, self->binding.rm, json_string ("connection"));
}

/* The replies to the last steps of an enlist can come with the program's next request.  If they are missing,
 * that enlist fails, and the library allows only a rollback. */
static void s_take_replies (transaction_t *self, const operation_t *operation)
{
    binding_take_replies (&self->binding, operation->done);
    if (self->binding.task == BINDING_ENLIST && binding_finish (&self->binding, self->tx) == TXC_OK)
        s_add_connection (self);
}

/* Answers a statement or an enlist that has failed; for an enlist, list is NULL.  If the program has open
 * branches, the transaction stays active, so that the program can roll them back in steps. */
static answer_t s_work_failed (transaction_t *self, const statements_t *list)
{
    txc_error_info_t error = txc_tx_error (self->tx);
    answer_t answer = answer_not_committed (TXC_ROLLED_BACK, &error);
    if (list)
        statements_blame (list, txc_tx_report (self->tx)->failed_statement, answer);
    if (!s_has_open_or_lost_connection (self))
        return s_roll_back (self, answer);
    json_object_set_new (answer.body, "state", json_string ("active"));
    return answer;
}

/* Answers a failed statement that the program can undo.  Unless it does so, the commit is a rollback. */
static answer_t s_failed_after_savepoint (transaction_t *self, const statements_t *list,
                                          const operation_t *operation)
{
    txc_error_info_t error = txc_tx_error (self->tx);
    answer_t answer = answer_not_committed (TXC_ROLLED_BACK, &error);
    statements_blame (list, txc_tx_report (self->tx)->failed_statement, answer);
    json_object_set_new (answer.body, "state", json_string ("active"));
    self->statements++;
    s_keep_result (self, operation->body, answer, 0);
    return answer;
}

static answer_t s_execute (transaction_t *self, const statements_t *list, const operation_t *operation)
{
    bool is_first_work = self->statements == 0 && self->binding.rounds == 0;
    self->entry.rm = list->n > 0 ? list->all[0].rm : NULL;
    answer_t refusal = is_first_work ? transactions_enter (operation->caller, &self->entry) : (answer_t){0};
    if (refusal.status)
        return refusal;

    int rc = txc_tx_exec_list (self->tx, list->n, list->all, list->results);
    if (is_first_work)
        transactions_leave (&self->entry);

    if (rc == TXC_ECANCELED && self->entry.left_ms != 0)
        return s_roll_back (
            self, api_problem (409, TXC_ECONN, s_retry_of (TXC_ECONN),
                               "the connection was closed while the first statement waited or ran"));
    if (rc == TXC_ERM && !txc_tx_is_rollback_only (self->tx))
        return s_failed_after_savepoint (self, list, operation);
    if (rc != TXC_OK)
        return s_work_failed (self, list);

    size_t size = statements_result_size (list);
    budget_claim (operation->caller->claim, client_library (self->client), size);
    answer_t answer = statements_answer (list);
    if (answer.status != 200)
        return s_roll_back (self, answer);

    self->statements++;
    s_keep_result (self, operation->body, answer, size);
    if (self->is_snapshot) /* the end of a snapshot waits for no database */
        return answer;

    for (int i = 0; i < list->n; i++)
        json_object_set_new (self->rms, list->all[i].rm,
                             json_string (statements_is_call (list, i) ? "service" : "database"));
    return answer;
}

/* Runs the statement if it has the next number, and repeats the answer if it has the last one. */
static answer_t s_execute_once (transaction_t *self, const operation_t *operation, const statements_t *list)
{
    char *end;
    json_int_t number = strtoll (operation->name, &end, 10);
    if (!*end && number == self->statements + 1) {
        s_take_replies (self, operation);
        return s_execute (self, list, operation);
    }

    bool is_repeated = !*end && number == self->statements && json_equal (self->statement, operation->body);
    if (is_repeated && self->result)
        return (answer_t){self->result_status, json_incref (self->result)};
    if (is_repeated)
        return s_roll_back (
            self, api_problem (409, TXC_EBRANCH, s_retry_of (TXC_EBRANCH),
                               "the statement's result was lost on its way, and was too large to keep"));

    return api_problem (
        422, TXC_EPROTO, RETRY_NO,
        "the next statement has the number %lld; only the last one can be repeated, with the same body",
        (long long) self->statements + 1);
}

answer_t transaction_execute (const operation_t *operation)
{
    statements_t list;
    answer_t answer = statements_read_body (&list, operation->caller, operation->body);
    transaction_t *self = answer.status ? NULL : s_hold_active (operation, &answer);
    if (self)
        answer = s_release (self, s_execute_once (self, operation, &list));
    statements_clear (&list);
    return answer;
}

static answer_t s_enlist (transaction_t *self, const operation_t *operation,
                          const txc_connection_t *connection)
{
    const char *rm = operation->name;
    if (self->is_snapshot)
        return api_problem (
            400, TXC_EINVAL, RETRY_NO,
            "over HTTP, a snapshot cannot use the program's own connections: send statements");
    if (s_is_kind (self, rm, "connection"))
        return (answer_t){200, json_object()};

    if (self->binding.task == BINDING_ENLIST && strcmp (self->binding.rm, rm) == 0)
        binding_take_replies (&self->binding, operation->done);
    else {
        s_take_replies (self, operation);
        if (txc_tx_enlist_start (self->tx, rm, connection) != TXC_OK)
            return s_work_failed (self, NULL);
        self->binding.task = BINDING_ENLIST;
        if (connection->read_only)
            self->binding.has_read_only = true;
        copy_text (self->binding.rm, sizeof self->binding.rm, rm);
    }

    int rc = binding_advance (&self->binding, self->tx);
    if (rc != TXC_OK)
        return rc == TXC_PENDING ? s_steps (self) : s_work_failed (self, NULL);
    s_add_connection (self);
    return (answer_t){200, json_object()};
}

answer_t transaction_enlist (const operation_t *operation)
{
    txc_connection_t connection;
    answer_t answer = binding_read_connection (operation->body, &connection);
    if (!answer.status)
        answer = caller_check_rm (operation->caller, operation->name);
    transaction_t *self = answer.status ? NULL : s_hold_active (operation, &answer);
    return self ? s_release (self, s_enlist (self, operation, &connection)) : answer;
}

static answer_t s_serve_call (const operation_t *operation,
                              answer_t (*serve) (calls_t *calls, txc_tx_t *tx, const operation_t *operation))
{
    answer_t answer = {0};
    transaction_t *self = s_hold_active (operation, &answer);
    if (!self)
        return answer;

    s_take_replies (self, operation);
    answer = serve (&self->calls, self->tx, operation);
    return s_release (self, answer.status ? answer : s_work_failed (self, NULL));
}

answer_t transaction_export (const operation_t *operation)
{
    return s_serve_call (operation, calls_export);
}

answer_t transaction_reattach (const operation_t *operation)
{
    return s_serve_call (operation, calls_reattach);
}

answer_t transaction_take_response (const operation_t *operation)
{
    return s_serve_call (operation, calls_take_response);
}

answer_t transaction_check_savepoints (const operation_t *operation)
{
    return s_serve_call (operation, calls_check_savepoints);
}

answer_t transaction_drop (const operation_t *operation)
{
    return s_serve_call (operation, calls_drop);
}

/* --- work that was not done --------------------------------------------------------------------- */

/* The caller holds the table's lock.  NULL: the transaction is not known here, or is another client's. */
static transaction_t *s_find_own (const operation_t *operation)
{
    transaction_t *self = s_find (operation->gtrid);
    return self && self->principal == operation->caller->principal.id ? self : NULL;
}

bool transaction_request_begins (const operation_t *operation)
{
    pthread_mutex_lock (&s.lock);
    transaction_t *self = s_find_own (operation);
    if (self)
        self->n_requests++;
    pthread_mutex_unlock (&s.lock);
    return self != NULL;
}

void transaction_request_ends (const char *gtrid)
{
    pthread_mutex_lock (&s.lock);
    transaction_t *self = s_find (gtrid);
    ASSERT (self && self->n_requests > 0); /* s_sweep spares a transaction that has a request */
    self->n_requests--;
    s_touch (self);
    pthread_mutex_unlock (&s.lock);
}

void transaction_expect_statement (const operation_t *operation)
{
    json_int_t number = strtoll (operation->name, NULL, 10);
    pthread_mutex_lock (&s.lock);
    transaction_t *self = s_find_own (operation);
    if (self && number > self->expected_statements)
        self->expected_statements = number;
    pthread_mutex_unlock (&s.lock);
}

void transaction_expect_connection (const operation_t *operation)
{
    if (!name_is_valid (operation->name))
        return;
    pthread_mutex_lock (&s.lock);
    transaction_t *self = s_find_own (operation);

    /* At most BRANCHES_MAX connections can be added, so one more name is enough to stop the commit. */
    if (self && json_object_size (self->expected_connections) <= BRANCHES_MAX)
        json_object_set_new (self->expected_connections, operation->name, json_null());
    pthread_mutex_unlock (&s.lock);
}

/* Returns the problem if a request has asked for work that was not done, or else status 0. */
static answer_t s_check_expected (const transaction_t *self)
{
    answer_t problem = {0};
    pthread_mutex_lock (&s.lock);
    json_t *connections = self->expected_connections;
    if (self->expected_statements > self->statements)
        problem = api_problem (409, TXC_ECOUNT, s_retry_of (TXC_ECOUNT),
                               "statement %lld was sent, but has not run: repeat a request until it succeeds",
                               (long long) self->expected_statements);

    for (void *at = json_object_iter (connections); at && !problem.status;
         at = json_object_iter_next (connections, at))
        if (!s_is_kind (self, json_object_iter_key (at), "connection"))
            problem = api_problem (409, TXC_ECOUNT, s_retry_of (TXC_ECOUNT),
                                   "the connection to %s was asked for, but has not been added: repeat a "
                                   "request until it succeeds",
                                   json_object_iter_key (at));
    pthread_mutex_unlock (&s.lock);
    return problem;
}

void transaction_refuse (const operation_t *operation, answer_t *refusal)
{
    /* If another request holds the transaction, s_hold cancels the transaction.  So no later commit succeeds,
     * even if s_hold gives up waiting. */
    answer_t problem;
    transaction_t *self = s_hold (operation, true, &problem);
    json_decref (problem.body);
    if (!self)
        return;

    if (s_is_active (self)) {
        const char *why = json_string_value (json_object_get (refusal->body, "detail"));
        answer_t later =
            api_problem (409, TXC_ROLLED_BACK, RETRY_NO, "an earlier request was refused with status %u: %s",
                         refusal->status, why);
        json_decref (s_roll_back (self, later).body);
    }

    if (self->is_part && self->outcome == TXC_OK)
        json_object_set_new (refusal->body, "state", json_string ("prepared"));
    else if (self->outcome != TXC_PENDING)
        answer_with_state (*refusal, self->outcome);
    s_release (self, *refusal);
}

/* --- ends -------------------------------------------------------------------------------------- */

json_t *answer_pending (txc_tx_t *tx)
{
    json_t *pending = json_array();
    for (const char *const *rm = txc_tx_report (tx)->unapplied; *rm; rm++)
        json_array_append_new (pending, json_string (*rm));
    return pending;
}

json_t *answer_timings (txc_tx_t *tx)
{
    const txc_timings_t *timings = txc_tx_timings (tx);
    if (!timings->has_phases)
        return json_pack ("{sI}", "waiting_ms", (json_int_t) timings->waiting_ms);

    return json_pack ("{sI sI sI sI ss*}", "waiting_ms", (json_int_t) timings->waiting_ms, "prepare_ms",
                      (json_int_t) timings->prepare_ms, "decision_ms", (json_int_t) timings->decision_ms,
                      "commit_ms", (json_int_t) timings->commit_ms, "slowest_rm",
                      timings->slowest_rm[0] ? timings->slowest_rm : NULL);
}

static answer_t s_committed (const transaction_t *self)
{
    return (answer_t){200, json_pack ("{ss so}", "state", "committed", "pending", answer_pending (self->tx))};
}

/* True if the commit is decided, and only services have not applied it.  Its answer waits for no service. */
static bool s_awaits_only_services (const transaction_t *self)
{
    const char *const *unapplied = txc_tx_report (self->tx)->unapplied;
    for (const char *const *rm = unapplied; *rm; rm++)
        if (!s_is_kind (self, *rm, "service"))
            return false;
    return unapplied[0] != NULL;
}

static int s_continue_commit (transaction_t *self, bool waits)
{
    if (self->binding.task != BINDING_COMMIT) {
        txc_tx_set_commit_return (self->tx, waits ? TXC_ONLY_COMPLETED : TXC_DECISION_LOGGED);
        int rc = txc_tx_commit_start (self->tx, PENDING_MS);
        if (rc != TXC_OK)
            return rc;
        self->binding.task = BINDING_COMMIT;
    }
    return binding_advance (&self->binding, self->tx);
}

/* Commits, and waits until the databases show the change.  Returns the outcome, TXC_UNKNOWN, or TXC_PENDING
 * if the program must run steps. */
static int s_await_commit (transaction_t *self, bool waits)
{
    for (uint64_t until_ms = clock_ms() + COMMIT_MS; clock_ms() < until_ms;) {
        int rc = s_continue_commit (self, waits);
        if (rc != TXC_UNKNOWN || txc_tx_has_ended (self->tx))
            return rc;
        if (s_awaits_only_services (self))
            return TXC_OK;
    }

    /* The time is up, so a known decision is enough. */
    return txc_tx_report (self->tx)->unapplied[0] ? s_continue_commit (self, false) : TXC_UNKNOWN;
}

/* Prepares a part.  Returns as s_await_commit does. */
static int s_continue_detach (transaction_t *self)
{
    if (self->binding.task != BINDING_COMMIT) {
        int rc = txc_tx_detach_start (self->tx);
        if (rc != TXC_OK)
            return rc;
        self->binding.task = BINDING_COMMIT;
    }
    return binding_advance (&self->binding, self->tx);
}

static answer_t s_commit (transaction_t *self, bool waits)
{
    self->committing = true;
    int rc = self->is_part ? s_continue_detach (self) : s_await_commit (self, waits);
    if (rc == TXC_PENDING) {
        answer_t steps = s_steps (self);
        /* After the last steps, the program need not ask again. */
        if (json_is_true (json_object_get (steps.body, "last")))
            json_object_set_new (steps.body, "timings", answer_timings (self->tx));
        return steps;
    }
    if (rc == TXC_OK && self->is_part)
        return s_keep_answer (self, TXC_OK, (answer_t){200, json_pack ("{ss}", "state", "prepared")});
    if (rc == TXC_OK)
        return s_keep_answer (self, TXC_OK, s_committed (self));
    if (rc == TXC_ROLLED_BACK && self->binding.is_abandoned) /* the sender of DELETE wants no other try */
        return s_keep_answer (self, rc, answer_with_state (api_problem (409, rc, RETRY_NO, BY_PROGRAM), rc));

    txc_error_info_t error = txc_tx_error (self->tx);
    answer_t answer = answer_not_committed (rc, &error);
    if (answer.status != 504)
        return s_keep_answer (self, rc, answer);

    if (txc_tx_has_ended (self->tx))
        s_drop_tx (self); /* only the coordinator can tell more */
    return answer;
}

/* Commits unless some work is missing.  `statements` is how many the program has counted, or negative if it
 * does not say. */
static answer_t s_commit_checked (transaction_t *self, json_int_t statements, bool waits)
{
    if (self->committing)
        return s_commit (self, waits);
    if (self->binding.task == BINDING_ROLLBACK)
        return s_roll_back (self, api_problem (409, TXC_ROLLED_BACK, RETRY_NO, BY_PROGRAM));

    answer_t problem = s_check_expected (self);
    if (problem.status)
        return s_roll_back (self, problem);
    if (statements >= 0 && statements != self->statements)
        return s_roll_back (self, api_problem (409, TXC_ECOUNT, s_retry_of (TXC_ECOUNT),
                                               "%lld statements have run, but the commit names %lld",
                                               (long long) self->statements, (long long) statements));
    return s_commit (self, waits);
}

/* Returns the outcome of a transaction that is no longer active.  A branch that was pending may have ended
 * differently since. */
static int s_outcome_now (const transaction_t *self, const operation_t *operation)
{
    bool is_final =
        self->outcome != TXC_PENDING && json_array_size (json_object_get (self->end.body, "pending")) == 0;
    int told = is_final ? self->outcome : s_outcome (operation, OUTCOME_MS);
    return told == TXC_PENDING || told == TXC_UNKNOWN ? self->outcome : told;
}

/* The members of a request to commit. */
typedef struct commit {
    json_int_t statements;
    int waits, unless_written;
    response_t response;
} commit_t;

static answer_t s_serve_commit (const operation_t *operation, const commit_t *commit)
{
    answer_t answer;
    transaction_t *self = s_hold (operation, false, &answer);
    if (self && self->outcome != TXC_PENDING) {
        int now = s_outcome_now (self, operation);
        return s_release (self,
                          now == self->outcome ? s_kept_answer (self) : answer_not_committed (now, NULL));
    }
    if (self && self->tx) {
        s_take_replies (self, operation);
        bool is_first = s_is_active (self) && self->binding.task == BINDING_IDLE;
        if (is_first && commit->unless_written)
            txc_tx_forbid_writes (self->tx, "it has written, and then answered that it has found nothing");
        if (is_first && commit->response.method)
            response_announce (&commit->response, self->tx);
        return s_release (self, s_commit_checked (self, commit->statements, commit->waits));
    }

    if (self)
        s_release (self, answer);
    else if (answer.status)
        return answer;

    /* This txgate has no transaction of the library any more, or never had it.  Only the coordinator can
     * tell. */
    int outcome = s_outcome (operation, COMMIT_MS);
    if (outcome != TXC_OK)
        return answer_not_committed (outcome, NULL);
    return (answer_t){200, json_pack ("{ss s[]}", "state", "committed", "pending")};
}

answer_t transaction_commit (const operation_t *operation)
{
    commit_t commit = {.statements = -1, .waits = true};
    json_t *response = NULL;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{s?I s?b s?b s?o}", "statements",
                        &commit.statements, "wait", &commit.waits, "unless_written", &commit.unless_written,
                        "response", &response))
        return api_invalid (&error);
    if (commit.unless_written && !transaction_id_is_part (operation->gtrid))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "unless_written is for the part of a called service");

    answer_t problem = response_read (response, transaction_id_is_part (operation->gtrid), &commit.response);
    return problem.status ? problem
                          : response_add_status (&commit.response, s_serve_commit (operation, &commit));
}

answer_t transaction_roll_back (const operation_t *operation)
{
    answer_t problem;
    transaction_t *self = s_hold (operation, true, &problem);
    if (problem.status)
        return problem;

    if (self && s_is_active (self))
        s_give_up (self, TXC_ROLLED_BACK, BY_PROGRAM);
    else if (self)
        self->binding.is_abandoned = true;

    int outcome = self ? self->outcome : s_outcome (operation, COMMIT_MS);
    answer_t answer = {.status = 204};
    if (outcome == TXC_OK || (self && outcome == TXC_PENDING))
        answer = s_commit_was_requested();
    else if (outcome != TXC_ROLLED_BACK)
        answer = answer_not_committed (outcome, NULL);
    return self ? s_release (self, answer) : answer;
}

/* True if another try may avoid the program's error `cause`, which is all zero if there was none.  An error
 * without a code of a server may come from the program itself, so it counts only if a connection was lost. */
static bool s_is_temporary (const txc_sql_reply_t *cause, bool has_lost_connection)
{
    txc_error_info_t error = {
        .code = TXC_ERM, .native = cause->native, .sqlstate = cause->sqlstate, .text = cause->text};
    return cause->lost ? has_lost_connection : txc_error_is_retryable (&error);
}

static retry_t s_retry_after (const transaction_t *self, const txc_sql_reply_t *cause)
{
    /* SQLSTATE 25006 is a write in a read-only transaction.  It is a sign of a failover, and so retryable,
     * unless the program itself has declared a connection read-only. */
    if (self->binding.has_read_only && strcmp (cause->sqlstate, "25006") == 0)
        return RETRY_NO;
    txc_error_info_t earlier = txc_tx_error (self->tx);
    if (earlier.code == TXC_ETIMEDOUT || earlier.code == TXC_EDOWN)
        return RETRY_NO;
    if (txc_error_is_retryable (&earlier) || s_is_temporary (cause, s_has_open_or_lost_connection (self)))
        return RETRY_TRANSACTION;
    return RETRY_NO;
}

/* Lets the receipt of a part tell the program's error, and whether another try of the caller can help. */
static void s_tell_caller (transaction_t *self, const txc_sql_reply_t *cause)
{
    txc_error_info_t error = {
        .code = TXC_ERM, .native = cause->native, .sqlstate = cause->sqlstate, .text = cause->text};

    /* The program does not say which of its databases has failed, so the error names the first one. */
    const char *rm = json_object_iter_key (json_object_iter (self->rms));
    if (rm && s_is_temporary (cause, false))
        txc_tx_enlist_failed (self->tx, rm, &error);
    else
        txc_tx_set_rollback_only (self->tx, cause->text);
}

/* Returns false if the program must run steps first. */
static bool s_continue_rollback (transaction_t *self, const txc_sql_reply_t *cause)
{
    if (self->binding.task != BINDING_ROLLBACK) {
        if (cause->text[0] && self->is_part)
            s_tell_caller (self, cause);
        else if (cause->text[0] && !cause->lost) /* the console shows the errors of databases */
            txc_tx_set_rollback_only (self->tx, cause->text);
        txc_tx_rollback_start (self->tx);
        self->binding.task = BINDING_ROLLBACK;
    }

    int rc = binding_advance (&self->binding, self->tx);
    if (rc == TXC_PENDING)
        return false;

    answer_t problem = api_problem (409, TXC_ROLLED_BACK, s_retry_after (self, cause), BY_PROGRAM);
    json_decref (s_keep_rollback (self, rc, problem).body);
    return true;
}

/* Turns the answer that a commit would get into that of a rollback. */
static answer_t s_rollback_answer (int outcome, answer_t end)
{
    answer_t answer;
    if (outcome == TXC_OK)
        answer = s_commit_was_requested();
    else if (outcome == TXC_ROLLED_BACK)
        answer = (answer_t){200, json_pack ("{ss sO sO* sO*}", "state", "rolled_back", "retry",
                                            json_object_get (end.body, "retry"), "reusable",
                                            json_object_get (end.body, "reusable"), "receipt",
                                            json_object_get (end.body, "receipt"))};
    else
        return end;
    json_decref (end.body);
    return answer;
}

static answer_t s_serve_rollback (const operation_t *operation, const txc_sql_reply_t *cause)
{
    answer_t problem;
    transaction_t *self = s_hold (operation, false, &problem);
    if (problem.status)
        return problem;

    if (!self) {
        int outcome = s_outcome (operation, COMMIT_MS);
        answer_t end = answer_not_committed (outcome, NULL);

        /* The agents have ended the program's sessions, so its connections count as lost. */
        if (outcome == TXC_ROLLED_BACK && !s_is_temporary (cause, true))
            json_object_set_new (end.body, "retry", json_string ("no"));
        return s_rollback_answer (outcome, end);
    }

    if (s_is_active (self)) {
        s_take_replies (self, operation);
        if (!s_continue_rollback (self, cause))
            return s_release (self, s_steps (self));
    }

    if (self->outcome == TXC_PENDING)
        return s_release (self, s_commit_was_requested());
    return s_release (self, s_rollback_answer (self->outcome, s_kept_answer (self)));
}

answer_t transaction_roll_back_in_steps (const operation_t *operation)
{
    json_t *cause_json = NULL, *response_json = NULL;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{s?o s?o}", "cause", &cause_json, "response",
                        &response_json))
        return api_invalid (&error);

    txc_sql_reply_t cause = {0};
    response_t response;
    answer_t problem = response_read (response_json, transaction_id_is_part (operation->gtrid), &response);
    if (!problem.status && cause_json)
        problem = binding_read_reply (cause_json, &cause);
    return problem.status ? problem : response_add_status (&response, s_serve_rollback (operation, &cause));
}

static answer_t s_state (const char *name)
{
    return (answer_t){200, json_pack ("{ss}", "state", name)};
}

answer_t transaction_state (const operation_t *operation)
{
    answer_t problem;
    transaction_t *self = s_hold (operation, false, &problem);
    if (!self)
        return problem.status ? problem : s_state (api_state_name (s_outcome (operation, OUTCOME_MS)));

    /* With connections of the program, the library watches the time-out.  Only the steps of a rollback can
     * then show whether the program has committed a part by itself. */
    bool is_late = clock_ms() - self->begun_ms >= self->timeout_ms;
    if (is_late && s_is_active (self) && self->binding.rounds == 0)
        s_give_up (self, TXC_ETIMEDOUT, "the transaction's time-out has passed");

    if (self->is_part && self->outcome == TXC_OK)
        return s_release (self, s_state ("prepared"));

    const char *state = s_is_active (self) ? "active" : api_state_name (s_outcome_now (self, operation));
    return s_release (self, s_state (state));
}
