/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/enlist/enlist.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/version.h"
#include "libtxcoord/transaction.h"

enlisted_t *enlist_find (const txc_tx_t *tx, const char *rm)
{
    enlisted_t *one = rm ? tx->enlisted : NULL;
    while (one && strcmp (one->script.rm, rm) != 0)
        one = one->next;
    return one;
}

static bool s_is_held (const enlisted_t *one)
{
    return one && one->state != CONNECTION_RELEASED;
}

static void s_report (txc_tx_t *tx, const script_t *script)
{
    client_event_t event = {.op = OP_WORK_DONE, .rm = script->rm, .done = &script->done};
    errinfo_t kept = tx->error;
    tx_run (tx, &event, NULL);
    tx->error = kept;
}

static bool s_is_awaited (const enlisted_t *one)
{
    return one->state == CONNECTION_SENDING || one->state == CONNECTION_RECEIVING;
}

static void s_close_spare (enlisted_t *self)
{
    if (self->spare_socket >= 0)
        close (self->spare_socket);
    self->spare_socket = -1;
}

static void s_release (enlisted_t *self)
{
    s_close_spare (self);
    if (s_is_held (self) && self->driver.release)
        self->driver.release (self->arg);
    self->state = CONNECTION_RELEASED;
}

/* --- enlisting -------------------------------------------------------------------- */

int enlist_add (txc_tx_t *tx, const char *rm, const txc_connection_t *connection)
{
    if (!rm || !name_is_valid (rm))
        return tx_fail (tx, TXC_EINVAL,
                        "the name of a resource manager must be 1 to 31 characters of [a-z0-9_-]");
    if (s_is_held (enlist_find (tx, rm)))
        return tx_fail (
            tx, TXC_EPROTO,
            "a connection is already enlisted for this resource manager: run the statements on it");
    if (connection->dialect < TXC_DIALECT_POSTGRESQL || connection->dialect > TXC_DIALECT_JTA)
        return tx_fail (tx, TXC_EINVAL, "the connection must have a dialect of txc_dialect_t");
    if ((unsigned) connection->isolation > TXC_ISOLATION_SERIALIZABLE)
        return tx_fail (tx, TXC_EINVAL, "the connection's isolation is not one of txc_isolation_t");

    bool is_xa = connection->dialect != TXC_DIALECT_POSTGRESQL && connection->dialect != TXC_DIALECT_MARIADB;
    txc_isolation_t isolation = tx->options.isolation ? tx->options.isolation : connection->isolation;
    if (!is_xa && isolation != TXC_ISOLATION_DEFAULT && isolation < tx->least_isolation)
        isolation = tx->least_isolation;
    if (is_xa && isolation == TXC_ISOLATION_SERIALIZABLE)
        return tx_fail (tx, TXC_EMODE,
                        "a serializable transaction can use only PostgreSQL, MariaDB and MySQL, and no XA "
                        "resource: begin this one with a lower isolation level");

    enlisted_t *self = calloc (1, sizeof *self);
    if (!self)
        return error_no_memory (&tx->error);
    self->spare_socket = -1;
    script_t *script = &self->script;
    copy_text (script->rm, sizeof script->rm, rm);
    copy_text (script->gtrid, sizeof script->gtrid, tx->gtrid);
    script->connection = *connection;
    script->connection.isolation = isolation;
    script->least_isolation = is_xa ? TXC_ISOLATION_DEFAULT : tx->least_isolation;
    script->keeps_order = isolation == TXC_ISOLATION_SERIALIZABLE;
    script->is_read_only_root = tx->options.read_only && tx->role != TX_CALLEE;
    if (tx->options.read_only != 0)
        script->connection.read_only = true;
    script->is_reusable = true;
    script->is_callee = tx->role == TX_CALLEE;
    session_cache_recall (tx->engine->session_cache, script);
    self->next = tx->enlisted;
    tx->enlisted = self;
    return TXC_OK;
}

static void s_unlink (txc_tx_t *tx, const enlisted_t *one)
{
    enlisted_t **at = &tx->enlisted;
    while (*at != one)
        at = &(*at)->next;
    *at = one->next;
}

void enlist_remove (txc_tx_t *tx, enlisted_t *one)
{
    s_unlink (tx, one);
    free (one->foreseen);
    free (one);
}

void enlist_resume (txc_tx_t *tx, enlisted_t *one)
{
    s_unlink (tx, one);
    one->next = tx->enlisted;
    one->state = CONNECTION_HOSTED;
    tx->enlisted = one;
}

void enlist_abandon_offers (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        if (one->state != CONNECTION_OFFERED)
            continue;
        script_next (&one->script); /* A step without a reply counts as lost. */
        s_report (tx, &one->script);
        s_release (one);
    }
}

client_event_t enlist_event (const script_t *script, op_t op)
{
    bool is_postgresql = script->connection.dialect == TXC_DIALECT_POSTGRESQL;
    return (client_event_t){.op = (uint8_t) op,
                            .rm = script->rm,
                            .lock = script->lock,
                            .read_only = script->is_read_only_root ||
                                         (script->connection.read_only && !script->keeps_order),
                            .needs_validation = is_postgresql && script->keeps_order};
}

void enlist_start_begin (txc_tx_t *tx)
{
    script_t *script = &tx->enlisted->script;
    const client_t *core = loop_lock (&tx->engine->loop);
    client_enlistment_t facts = client_enlistment (core, tx->handle, script->rm);
    gtrid_t gtrid = client_gtrid (core, tx->handle);
    loop_unlock (&tx->engine->loop);

    script->key = (txc_rm_key_t){.rm = rm_key (gtrid.cluster, script->rm),
                                 .session = gtrid.session,
                                 .n = gtrid.n,
                                 .token = facts.token,
                                 .mode = gtrid_letter (&gtrid)};
    script->proof = facts.proof;
    script->lock = facts.lock;
    script->database = facts.database;
    script->markers = facts.markers;
    script->began_ms = shell_now_ms();
    script->left_ms = facts.left_ms;
    bqual_format (script->rm, facts.token, script->bqual);
    quote_write (QUOTE_MY_NAME, facts.schema, script->my.schema, sizeof script->my.schema);
    my_sql_xid (FORMAT_ID, script->gtrid, script->bqual, script->my.xid);
    script->my.is_mariadb = facts.is_mariadb;
    script->my.commits_alone = facts.commits_alone;
    script->my.has_checks = facts.schema_version >= SCHEMA_0_7;

    script_start (script, SCRIPT_BEGIN, false);
    tx->enlisted->state = CONNECTION_DUE;
}

int enlist_succeed (txc_tx_t *tx)
{
    if (tx->enlisted->driver.begun)
        tx->enlisted->driver.begun (tx->enlisted->arg);
    return TXC_OK;
}

int enlist_give_up (txc_tx_t *tx)
{
    script_t *script = &tx->enlisted->script;
    /* The agent has not come to this connection's server, which may be a former primary.  A pool would give
     * the connection to each further try. */
    bool has_waited_in_vain = tx->error.code == TXC_ERMFAIL || tx->error.code == TXC_ETIMEDOUT;
    if (script->done.error.code == TXC_ENOTREADY && has_waited_in_vain)
        script->is_reusable = false;

    /* A part of the work is missing, so the report leaves only a rollback.  If the core itself has refused
     * the branch, it ignores the report. */
    script->done.error = tx->error;
    s_report (tx, script);
    s_release (tx->enlisted);
    return tx->error.code;
}

/* --- the core's requests ---------------------------------------------------------- */

static void s_start_script (enlisted_t *one, uint8_t op, bool prepared)
{
    /* Only the driver knows how the application has ended a branch, and the next statement would overwrite
     * that. */
    bool may_have_ended =
        one->script.connection.dialect == TXC_DIALECT_POSTGRESQL && one->script.op == SCRIPT_BEGIN;
    script_start (&one->script, op, prepared);
    one->state = CONNECTION_DUE;
    if (!may_have_ended || !one->driver.last_error)
        return;
    txc_sql_reply_t error = {0};
    one->driver.last_error (one->arg, &error);
    script_pg_take_last_error (&one->script, &error);
}

void enlist_start_work (txc_tx_t *tx)
{
    client_work_t work[BRANCHES_MAX];
    uint32_t n = client_work (loop_lock (&tx->engine->loop), tx->handle, work);
    loop_unlock (&tx->engine->loop);
    for (uint32_t i = 0; i < n; i++) {
        enlisted_t *one = enlist_find (tx, work[i].rm);
        ASSERT (one != NULL);
        if (one->state == CONNECTION_VOTED) { /* Also a rollback must first learn whether it is prepared. */
            script_start (&one->script, WORK_PREPARE, false);
            one->script.step.reply = one->reply;
            one->state = CONNECTION_HOSTED;
            continue;
        }

        ASSERT (one->state == CONNECTION_IDLE);
        one->script.lock = work[i].lock;
        s_start_script (one, work[i].op, work[i].prepared);
    }
}

bool enlist_start_cleanup (txc_tx_t *tx)
{
    bool has_started = false;
    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        /* script.op is the last script that has run.  A branch stays open after its beginning, and after it
         * has voted read-only. */
        bool is_open = one->script.op == SCRIPT_BEGIN || one->script.done.status == WORK_READ_ONLY;
        bool needs_cleanup = is_open || one->script.must_restore_role;
        if (!s_is_held (one) || !needs_cleanup)
            continue;
        script_start (&one->script, is_open ? WORK_ROLLBACK : SCRIPT_RESTORE, false);
        one->state = CONNECTION_DUE;
        has_started = true;
    }
    return has_started;
}

static void s_read_reply (enlisted_t *one)
{
    one->script.now_ms = shell_now_ms();
    script_next (&one->script);
    one->state = CONNECTION_DUE;
}

static bool s_has_step (const enlisted_t *one)
{
    return s_is_awaited (one) || (one->state == CONNECTION_DUE && !one->script.over);
}

/* Lists the connections of one kind that have a step.  Returns their number. */
static int s_list_due (txc_tx_t *tx, bool has_callbacks, enlisted_t *due[BRANCHES_MAX])
{
    int n = 0;
    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        bool uses_callbacks = one->driver.dialect != 0; /* otherwise the binding fetches its steps */
        if (!s_has_step (one) || uses_callbacks != has_callbacks)
            continue;
        memmove (due + 1, due, (size_t) n++ * sizeof *due); /* the oldest connection comes first */
        due[0] = one;
    }
    return n;
}

/* Runs the steps of connections with callbacks, until each script is over or waits for its socket. */
static void s_run_callbacks (txc_tx_t *tx)
{
    enlisted_t *due[BRANCHES_MAX];
    int n = s_list_due (tx, true, due);
    while (n > 0) {
        int n_next = 0;
        for (int i = 0; i < n; i++) {
            if (!callbacks_advance (due[i]))
                continue;
            s_read_reply (due[i]);
            if (s_has_step (due[i]))
                due[n_next++] = due[i];
        }
        n = n_next;
    }
}

/* True if the transaction is committed when the present steps have succeeded. */
static bool s_is_last_of_commit (const txc_tx_t *tx)
{
    if (tx->has_statements || tx->role != TX_ALONE)
        return false;
    for (const enlisted_t *one = tx->enlisted; one; one = one->next) {
        const script_t *script = &one->script;
        if (script->op != WORK_COMMIT && script->op != WORK_COMMIT_ONE_PHASE)
            return false;
        bool is_at_end = script->over ? script->done.status == WORK_OK : script->step.is_last;
        if (!is_at_end)
            return false;
    }
    return true;
}

static txc_step_t *s_link_steps (const txc_tx_t *tx, enlisted_t *const *due, int n)
{
    /* is_last promises the binding that the operation succeeds if these steps do.  A script knows that for a
     * beginning, but in a commit only the core knows whether more work follows. */
    bool may_be_last = due[0]->script.op == SCRIPT_BEGIN || s_is_last_of_commit (tx);
    for (int i = 0; i < n; i++) {
        due[i]->state = CONNECTION_HOSTED;
        if (!may_be_last)
            due[i]->script.step.is_last = false;
        due[i]->script.step.next = i + 1 < n ? &due[i + 1]->script.step : NULL;
    }
    return &due[0]->script.step;
}

/* An agent first finds the session of a branch, and then kills it.  If the application rolls back between the
 * two, the kill hits the next user of the connection.  So a connection is not reused after a late rollback,
 * or after a callee's late prepare. */
static bool s_may_be_killed (txc_tx_t *tx, const script_t *script)
{
    txc_dialect_t dialect = script->connection.dialect;
    bool has_session = dialect == TXC_DIALECT_POSTGRESQL || dialect == TXC_DIALECT_MARIADB;
    bool leaves_branch = script->op == WORK_ROLLBACK || (script->is_callee && script->op == WORK_PREPARE);
    if (!has_session || !leaves_branch)
        return false;
    bool is_overdue = client_is_overdue (loop_lock (&tx->engine->loop), tx->handle, script->now_ms);
    loop_unlock (&tx->engine->loop);
    return is_overdue;
}

txc_step_t *enlist_advance (txc_tx_t *tx)
{
    enlisted_t *due[BRANCHES_MAX];
    for (enlisted_t *one = tx->enlisted; one; one = one->next)
        if (one->state == CONNECTION_HOSTED)
            s_read_reply (one);
    s_run_callbacks (tx);
    if (enlist_awaited_rm (tx))
        return NULL;
    int n = s_list_due (tx, false, due);
    if (n > 0)
        return s_link_steps (tx, due, n);

    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        if (one->state != CONNECTION_DUE)
            continue;
        one->state = CONNECTION_IDLE;
        if (s_may_be_killed (tx, &one->script))
            one->script.is_reusable = false;
        session_cache_save (tx->engine->session_cache, &one->script);
        if (one->script.op != SCRIPT_BEGIN && one->script.op != SCRIPT_RESTORE)
            s_report (tx, &one->script);
    }
    return NULL;
}

const char *enlist_probable_writer (const txc_tx_t *tx)
{
    const enlisted_t *writer = NULL;
    for (const enlisted_t *one = tx->enlisted; one; one = one->next) {
        if (script_probably_reads (&one->script))
            continue;
        if (writer)
            return NULL;
        writer = one;
    }

    /* If all are readers, one of them commits in one phase, which saves the request to the leader. */
    if (!writer)
        writer = tx->enlisted;
    return writer ? writer->script.rm : NULL;
}

/* --- sockets ------------------------------------------------------------------------- */

const char *enlist_awaited_rm (const txc_tx_t *tx)
{
    for (const enlisted_t *one = tx->enlisted; one; one = one->next)
        if (s_is_awaited (one))
            return one->script.rm;
    return NULL;
}

int enlist_awaited_sockets (const txc_tx_t *tx, struct pollfd sockets[BRANCHES_MAX])
{
    int n = 0;
    for (const enlisted_t *one = tx->enlisted; one; one = one->next)
        if (s_is_awaited (one))
            sockets[n++] = one->awaited;
    return n;
}

void enlist_give_up_awaited (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        if (!s_is_awaited (one))
            continue;
        shutdown (one->awaited.fd, SHUT_RDWR);
        callbacks_advance (one); /* the driver notices the loss, and can tell the application of it */
        one->script.step.reply = (txc_sql_reply_t){.lost = 1, .text = "it did not answer in time"};
        s_read_reply (one);
    }
}

void enlist_suspend (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        s_close_spare (one);
        if (!s_is_held (one) || one->script.is_reusable || !one->driver.socket)
            continue;
        int socket = one->driver.socket (one->arg);
        one->spare_socket = fcntl (socket, F_DUPFD_CLOEXEC, 0);
        if (one->spare_socket < 0) /* this is the last moment at which the socket is known to be valid */
            shutdown (socket, SHUT_RDWR);
    }
}

void enlist_abandon (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next)
        if (one->spare_socket >= 0)
            shutdown (one->spare_socket, SHUT_RDWR);
}

/* --- the end ------------------------------------------------------------------------- */

static bool s_holds_any (const txc_tx_t *tx, bool has_callbacks)
{
    for (const enlisted_t *one = tx->enlisted; one; one = one->next)
        if (s_is_held (one) && (one->driver.dialect != 0) == has_callbacks)
            return true;
    return false;
}

bool enlist_has_callbacks (const txc_tx_t *tx)
{
    return s_holds_any (tx, true);
}

bool enlist_needs_binding (const txc_tx_t *tx)
{
    return s_holds_any (tx, false);
}

void enlist_release (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next)
        s_release (one);
}

void enlist_destroy (txc_tx_t *tx)
{
    enlist_release (tx);
    while (tx->enlisted)
        enlist_remove (tx, tx->enlisted);
}

/* --- the application's calls --------------------------------------------------------- */

int txc_tx_enlist_refuse (txc_tx_t *tx, int code, const char *text)
{
    int rc = tx_enter (tx);
    if (rc != TXC_OK)
        return rc;
    tx_fail (tx, code < 0 ? code : TXC_EINVAL, text ? text : "the driver has refused the connection");
    return tx_set_rollback_only (tx);
}

int txc_tx_enlist_wrote (txc_tx_t *tx, const char *rm)
{
    int rc = tx_enter (tx);
    enlisted_t *one = rc == TXC_OK ? enlist_find (tx, rm) : NULL;
    if (s_is_held (one) && !one->script.connection.read_only) /* There the count finds a forbidden write. */
        one->script.my.changes = 0;
    return rc;
}

int txc_tx_enlist_failed (txc_tx_t *tx, const char *rm, const txc_error_info_t *cause)
{
    int rc = tx_enter (tx);
    if (rc != TXC_OK)
        return rc;
    if (!s_is_held (enlist_find (tx, rm))) {
        tx_fail (tx, TXC_ENORM, "no connection is enlisted for that resource manager");
        return tx_set_rollback_only (tx);
    }

    errinfo_t reason;
    error_set (&reason, TXC_ERM, "the application said that a statement of the enlisted branch had failed");
    copy_text (reason.rm, sizeof reason.rm, rm);

    /* libpq's error for a lost session has no SQLSTATE, so only the connection can tell that another try
     * helps. */
    bool has_database_error = cause && (cause->native || (cause->sqlstate && *cause->sqlstate));
    if (!has_database_error)
        tx_adopt_errors (tx, false);
    if (cause) {
        reason.native = cause->native;
        copy_text (reason.sqlstate, sizeof reason.sqlstate, cause->sqlstate);
        if (cause->text)
            copy_text (reason.text, sizeof reason.text, cause->text);
        if (pg_sql_failure (cause->sqlstate, cause->text) == PG_SQL_IS_TOO_LATE)
            copy_text (reason.text, sizeof reason.text, PG_SQL_TOO_LATE_TEXT);
    }
    client_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &reason};
    return tx_run (tx, &event, NULL);
}

int txc_tx_must_discard (const txc_tx_t *tx, const char *rm)
{
    for (const enlisted_t *one = tx && rm ? tx->enlisted : NULL; one; one = one->next)
        if (strcmp (one->script.rm, rm) == 0 && !one->script.is_reusable)
            return 1;
    return 0;
}
