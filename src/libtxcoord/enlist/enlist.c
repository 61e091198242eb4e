#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/transaction.h"
#include "dialect/my_sql.h"

/* --- running scripts ------------------------------------------------------------ */

static void s_send (enlisted_t *self)
{
    if (self->driver.send)
        self->driver.send (self->arg, self->sql);
}

/* Reads the reply to the last statement, and sends the next one. */
static void s_receive (enlisted_t *self)
{
    txc_sql_reply_t reply = {.lost = 1}; /* a driver that says nothing has not succeeded */
    if (self->driver.send)
        self->driver.receive (self->arg, &reply);
    else
        self->driver.run (self->arg, self->sql, &reply);
    script_next (self, &reply);
    if (!self->over)
        s_send (self);
}

static void s_run_begin (enlisted_t *self)
{
    script_begin (self, SCRIPT_BEGIN, false);
    if (!self->over)
        s_send (self);
    while (!self->over)
        s_receive (self);
}

/* --- enlisting -------------------------------------------------------------------- */

static enlisted_t *s_find (const txc_tx_t *tx, const char *rm)
{
    enlisted_t *one = tx->enlisted;
    while (one && strcmp (one->rm, rm) != 0)
        one = one->next;
    return one;
}

static void s_free (enlisted_t *self)
{
    if (self->driver.release)
        self->driver.release (self->arg);
    free (self);
}

/* Takes the facts that the session has about a branch whose ENLIST has completed. */
static void s_describe (txc_tx_t *tx, enlisted_t *self)
{
    const session_t *session = loop_lock (&tx->engine->loop);
    session_enlistment_t facts = session_enlistment (session, tx->handle, self->rm);
    gtrid_t gtrid = session_gtrid (session, tx->handle);
    loop_unlock (&tx->engine->loop);
    self->key = (txc_rm_key_t){.rm = rm_key (gtrid.cluster, self->rm),
                               .session = gtrid.session,
                               .n = gtrid.n,
                               .token = facts.token,
                               .mode = gtrid_letter (&gtrid)};
    self->lock = facts.lock;
    self->database = facts.database;
    self->markers = facts.markers;
    self->left_ms = facts.left_ms;
    my_sql_quote_schema (facts.schema, self->my.schema);
    self->my.joins = facts.is_mariadb;
    char bqual[BQUAL_MAX + 1];
    bqual_format (self->rm, facts.token, bqual);
    snprintf (self->gid, sizeof self->gid, "%s:%s", tx->gtrid, bqual);
    my_sql_xid (FORMAT_ID, tx->gtrid, bqual, self->name);
}

static int s_report (txc_tx_t *tx, enlisted_t *self)
{
    session_event_t event = {.op = OP_WORK_DONE, .rm = self->rm, .done = &self->done};
    errinfo_t kept = tx->error;
    int rc = tx_run (tx, &event, NULL);
    tx->error = kept;
    return rc;
}

/* Begins the branch.  If the agent has taken a new lock since the last directory, waits for the next
 * directory, and tries again. */
static int s_begin (txc_tx_t *tx, enlisted_t *self)
{
    session_event_t event = {.op = OP_ENLIST, .rm = self->rm};
    int rc = tx_run (tx, &event, NULL);
    if (rc != TXC_OK)
        return rc;
    if (self->driver.dialect == TXC_DIALECT_POSTGRESQL)
        session_cache_recall (self);
    do {
        s_describe (tx, self);
        s_run_begin (self);
        if (self->done.status == WORK_OK)
            return TXC_OK;
        tx->error = self->done.error;
        event.lock = self->lock;
    } while (tx->error.code == TXC_ENOTREADY && tx_run (tx, &event, NULL) == TXC_OK);
    /* A part of the work is missing, so the transaction can only be rolled back.  If the session itself has
     * given the branch up, it ignores this report. */
    self->done.error = tx->error;
    s_report (tx, self);
    return tx->error.code;
}

static bool s_is_complete (const txc_enlist_driver_t *driver)
{
    switch (driver->dialect) {
    case TXC_DIALECT_POSTGRESQL:
    case TXC_DIALECT_MARIADB:
        return driver->run || (driver->send && driver->receive);
    case TXC_DIALECT_CALLS:
    case TXC_DIALECT_ELSEWHERE:
        return driver->call != NULL;
    }
    return false;
}

static int s_check_arguments (txc_tx_t *tx, const char *rm, const txc_enlist_driver_t *driver)
{
    if (!rm || !name_is_valid (rm))
        return tx_fail (tx, TXC_EINVAL,
                        "the name of a resource manager must be 1 to 31 characters of [a-z0-9_-]");
    if (s_find (tx, rm))
        return tx_fail (
            tx, TXC_EPROTO,
            "a connection is already enlisted for this resource manager: run the statements on it");
    if (!driver)
        return tx_fail (
            tx, TXC_EINVAL,
            "the connection cannot be enlisted: it is missing, non-blocking, or in pipeline mode");
    if (!s_is_complete (driver))
        return tx_fail (tx, TXC_EINVAL,
                        "the driver must have a dialect, and one of: run; send and receive; call");
    return TXC_OK;
}

int txc_tx_enlist_cb (txc_tx_t *tx, const char *rm, const txc_enlist_driver_t *driver, void *arg)
{
    int rc = tx_enter (tx);
    if (rc == TXC_OK && s_check_arguments (tx, rm, driver) != TXC_OK)
        rc = tx_refuse (tx);
    if (rc != TXC_OK) {
        if (driver && driver->release)
            driver->release (arg);
        return rc;
    }
    enlisted_t *self = mem_calloc (1, sizeof *self);
    copy_text (self->rm, sizeof self->rm, rm);
    self->driver = *driver;
    self->arg = arg;
    self->session_cache = tx->engine->session_cache;
    self->isolation = tx->isolation;
    rc = s_begin (tx, self);
    if (rc != TXC_OK) {
        s_free (self);
        return rc;
    }
    self->next = tx->enlisted;
    tx->enlisted = self;
    return TXC_OK;
}

int txc_tx_enlist_failed (txc_tx_t *tx, const char *rm)
{
    int rc = tx_enter (tx);
    if (rc != TXC_OK)
        return rc;
    enlisted_t *self = rm ? s_find (tx, rm) : NULL;
    if (!self) {
        tx_fail (tx, TXC_ENORM, "no connection is enlisted for that resource manager");
        return tx_refuse (tx);
    }
    self->failed = true;
    return TXC_OK;
}

/* --- the session's requests ---------------------------------------------------------- */

/* Runs the scripts at the same time, each with one statement at its server.  MariaDB's answers are read
 * first: its XA PREPARE follows XA END, and would otherwise wait for PostgreSQL's forced write. */
static void s_run_all (enlisted_t *const *all, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (!all[i]->over && all[i]->driver.dialect == TXC_DIALECT_MARIADB)
            s_receive (all[i]);
    for (bool any = true; any;) {
        any = false;
        for (uint32_t i = 0; i < n; i++) {
            if (all[i]->over)
                continue;
            s_receive (all[i]);
            any = true;
        }
    }
}

void enlist_work (txc_tx_t *tx)
{
    session_work_t work[BRANCHES_MAX];
    enlisted_t *all[BRANCHES_MAX];
    const session_t *session = loop_lock (&tx->engine->loop);
    uint32_t n = session_work (session, tx->handle, work);
    loop_unlock (&tx->engine->loop);
    for (uint32_t i = 0; i < n; i++) {
        all[i] = s_find (tx, work[i].rm);
        ASSERT (all[i] != NULL);
        all[i]->lock = work[i].lock;
        script_begin (all[i], work[i].op, work[i].prepared);
        if (!all[i]->over)
            s_send (all[i]);
    }
    s_run_all (all, n);
    for (uint32_t i = 0; i < n; i++)
        s_report (tx, all[i]);
}

void enlist_release (txc_tx_t *tx)
{
    while (tx->enlisted) {
        enlisted_t *self = tx->enlisted;
        tx->enlisted = self->next;
        s_free (self);
    }
}
