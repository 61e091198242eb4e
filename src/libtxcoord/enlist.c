#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/transaction.h"

/* --- running scripts ------------------------------------------------------------ */

static void s_send (enlisted_t *self)
{
    if (self->driver.send)
        self->driver.send (self->arg, self->sql);
}

/* The reply of what was sent, and the next statement. */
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

static void s_run (enlisted_t *self, uint8_t op)
{
    script_begin (self, op, false);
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

static char *s_hex (char *to, const char *text)
{
    static const char digits[] = "0123456789abcdef";
    to = stpcpy (to, "X'");
    for (; *text; text++) {
        *to++ = digits[(unsigned char) *text >> 4];
        *to++ = digits[*text & 15];
    }
    return stpcpy (to, "'");
}

/* The branch's name, as PostgreSQL and as MariaDB spell it. */
static void s_name (enlisted_t *self, const char *gtrid, uint64_t token)
{
    char bqual[BQUAL_MAX + 1];
    bqual_format (self->rm, token, bqual);
    snprintf (self->gid, sizeof self->gid, "%s:%s", gtrid, bqual);
    char *end = s_hex (self->name, gtrid);
    *end++ = ',';
    end = s_hex (end, bqual);
    sprintf (end, ",%d", FORMAT_ID);
}

static int s_report (txc_tx_t *tx, enlisted_t *self)
{
    session_event_t event = {.op = OP_OWNED, .rm = self->rm, .done = &self->done};
    errinfo_t kept = tx->error;
    int rc = tx_run (tx, &event, NULL);
    tx->error = kept;
    return rc;
}

/* Tells the agent of the branch, unless the connection is registered there.  known: the agent has accepted
 * this connection before, and is not waited for. */
static int s_tell_agent (txc_tx_t *tx, enlisted_t *self, bool known)
{
    bool own = self->driver.dialect != TXC_DIALECT_POSTGRESQL || self->session.own;
    session_event_t event = {.op = OP_ENLIST,
                             .rm = self->rm,
                             .flags = (known ? FLAG_KNOWN : 0u) | (own ? FLAG_REGISTER : 0u),
                             .evidence = self->done.evidence,
                             .identity = self->session.identity};
    int rc = tx_run (tx, &event, NULL);
    if (rc != TXC_OK)
        return rc;
    const session_t *session = loop_lock (&tx->engine->loop);
    uint64_t token = session_token (session, tx->handle, self->rm);
    self->left_ms = session_left_ms (session, tx->handle);
    loop_unlock (&tx->engine->loop);
    s_name (self, tx->gtrid, token);
    return TXC_OK;
}

static int s_enlist (txc_tx_t *tx, enlisted_t *self)
{
    bool known = greeting_recall (self);
    if (!known) {
        s_run (self, SCRIPT_GREET);
        if (self->done.status != WORK_OK) {
            tx->error = self->done.error;
            return tx->error.code;
        }
    }
    int rc = s_tell_agent (tx, self, known);
    if (rc != TXC_OK) {
        if (self->begun)
            s_run (self, WORK_ROLLBACK);
        return rc;
    }
    if (!known)
        greeting_save (self);
    s_run (self, SCRIPT_BEGIN);
    if (self->done.status == WORK_OK)
        return TXC_OK;
    tx->error = self->done.error;
    /* The agent knows a branch that is not there: it is rolled back, and so is the transaction. */
    self->done.op = WORK_ROLLBACK;
    self->done.status = self->done.status == WORK_LOST ? WORK_LOST : WORK_OK;
    s_report (tx, self);
    return tx->error.code;
}

int txc_tx_enlist_cb (txc_tx_t *tx, const char *rm, const txc_enlist_driver_t *driver, void *arg)
{
    int rc = tx_enter (tx);
    if (rc == TXC_OK && (!rm || !name_is_valid (rm)))
        rc = tx_fail (tx, TXC_EINVAL,
                      "the name of a resource manager must be 1 to 31 characters of [a-z0-9_-]");
    if (rc == TXC_OK && s_find (tx, rm)) /* nothing is said on the connection, which may be that one's */
        rc = tx_fail (tx, TXC_EPROTO,
                      "a connection is already enlisted for this resource manager: run the statements on it");
    bool whole = driver && (driver->run || (driver->send && driver->receive)) &&
                 (driver->dialect == TXC_DIALECT_POSTGRESQL || driver->dialect == TXC_DIALECT_MARIADB);
    whole = whole || (driver && driver->dialect == TXC_DIALECT_CALLS && driver->call);
    if (rc == TXC_OK && !driver)
        rc = tx_fail (tx, TXC_EINVAL,
                      "the connection cannot be enlisted: it is missing, non-blocking, or in pipeline mode");
    if (rc == TXC_OK && !whole)
        rc = tx_fail (tx, TXC_EINVAL,
                      "the driver must have a dialect, and one of: run; send and receive; call");
    if (rc != TXC_OK) {
        if (driver && driver->release)
            driver->release (arg);
        return rc;
    }
    enlisted_t *self = mem_calloc (1, sizeof *self);
    copy_text (self->rm, sizeof self->rm, rm);
    self->driver = *driver;
    self->arg = arg;
    self->isolation = tx->isolation;
    rc = s_enlist (tx, self);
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
    if (!self)
        return tx_fail (tx, TXC_ENORM, "no connection is enlisted for that resource manager");
    self->failed = true;
    return TXC_OK;
}

/* --- what the session asks for ------------------------------------------------------- */

/* All of them go on at the same time: each has one statement at its server.  MariaDB's answers are read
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
