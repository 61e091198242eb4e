/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/enlist/enlist.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cut.h"
#include "base/mem.h"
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
    bool has_snapshot = isolation == TXC_ISOLATION_DEFAULT || isolation == TXC_ISOLATION_REPEATABLE_READ;
    if (tx->reads_with_locks && connection->dialect == TXC_DIALECT_MARIADB && has_snapshot)
        isolation = TXC_ISOLATION_SERIALIZABLE;
    if (is_xa && isolation == TXC_ISOLATION_SERIALIZABLE)
        return tx_fail (tx, TXC_EMODE,
                        "a serializable transaction can use only PostgreSQL, MariaDB and MySQL, and no XA "
                        "resource: begin this one with a lower isolation level");

    enlisted_t *self = calloc (1, sizeof *self);
    if (!self)
        return error_no_memory (&tx->error);
    self->spare_socket = -1;
    self->is_reusable = true;

    txc_connection_t wanted = *connection;
    wanted.isolation = isolation;
    wanted.read_only = connection->read_only || tx->options.read_only;
    script_t *script = &self->script;
    script_init (script, rm, &wanted);
    script->least_isolation = is_xa ? TXC_ISOLATION_DEFAULT : tx->least_isolation;
    script->is_read_only_root = tx->options.read_only && tx->role != TX_CALLEE;

    self->next = tx->enlisted;
    tx->enlisted = tx->enlisting = self;
    return TXC_OK;
}

void enlist_remove (txc_tx_t *tx, enlisted_t *one)
{
    enlisted_t **at = &tx->enlisted;
    while (*at != one)
        at = &(*at)->next;
    *at = one->next;
    free (one->foreseen);
    free (one);
}

void enlist_finish (txc_tx_t *tx, int code)
{
    enlisted_t *one = tx->enlisting;
    if (code != TXC_OK)
        s_release (one);
    else if (one->driver.begun)
        one->driver.begun (one->arg);
}

void enlist_note_reusable (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next)
        one->is_reusable = one->script.is_reusable;
}

/* --- steps --------------------------------------------------------------------------- */

static bool s_has_callbacks (const enlisted_t *one)
{
    return one->driver.dialect != 0;
}

/* Lists the connections whose step has no reply yet, the newest first.  Returns their number. */
static int s_list_due (txc_tx_t *tx, enlisted_t *due[BRANCHES_MAX])
{
    int n = 0;
    for (enlisted_t *one = tx->enlisted; one; one = one->next)
        if (one->script.turn == TURN_STEP)
            due[n++] = one;
    return n;
}

bool enlist_run_steps (txc_tx_t *tx)
{
    enlisted_t *due[BRANCHES_MAX];
    for (int i = s_list_due (tx, due); i-- > 0;) {
        /* A released connection runs nothing, so its step counts as lost. */
        if (!s_is_held (due[i]) || (s_has_callbacks (due[i]) && callbacks_advance (due[i])))
            due[i]->script.turn = TURN_REPLY;
    }

    for (const enlisted_t *one = tx->enlisted; one; one = one->next)
        if (one->script.turn == TURN_REPLY)
            return true;
    return false;
}

txc_step_t *enlist_hand_out_steps (txc_tx_t *tx)
{
    txc_step_t *steps = nullptr;
    enlisted_t *due[BRANCHES_MAX];
    for (int i = 0, n = s_list_due (tx, due); i < n; i++) {
        due[i]->script.turn = TURN_REPLY;
        due[i]->script.step.next = steps;
        steps = &due[i]->script.step;
    }
    return steps;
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
        one->script.turn = TURN_REPLY;
        one->state = CONNECTION_HELD;
    }
}

void enlist_suspend (txc_tx_t *tx)
{
    for (enlisted_t *one = tx->enlisted; one; one = one->next) {
        s_close_spare (one);
        if (!s_is_held (one) || one->is_reusable || !one->driver.socket)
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
        if (s_is_held (one) && s_has_callbacks (one) == has_callbacks)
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
    if (!s_is_held (enlist_find (tx->shared ? tx->shared : tx, rm))) {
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
            cut_copy (reason.text, sizeof reason.text, cause->text);
        if (pg_sql_failure (cause->sqlstate, cause->text) == PG_SQL_IS_TOO_LATE)
            cut_copy (reason.text, sizeof reason.text, PG_SQL_TOO_LATE_TEXT);
    }
    client_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &reason};
    return tx_run (tx, &event, NULL);
}

int txc_tx_must_discard (const txc_tx_t *tx, const char *rm)
{
    for (const enlisted_t *one = tx && rm ? tx->enlisted : NULL; one; one = one->next)
        if (strcmp (one->script.rm, rm) == 0 && !one->is_reusable)
            return 1;
    return 0;
}
