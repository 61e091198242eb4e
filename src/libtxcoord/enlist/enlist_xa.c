/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/enlist/enlist_xa.h"

#include <dlfcn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { OUTSIDE_MAX = 64 };

/* Returns a number that no other thread of this process has, or ever had.  A pthread_t would not do, because
 * a new thread can get that of one that has ended. */
static uint64_t s_this_thread (void)
{
    static _Atomic uint64_t last;
    static _Thread_local uint64_t number;
    if (number == 0)
        number = ++last;
    return number;
}

/* --- resource managers that register by themselves --------------------------------- */

/* Branches of this thread whose work has not ended. */
static _Thread_local xa_branch_t *s_working;

static xa_branch_t *s_of_thread (int rmid)
{
    xa_branch_t *one = s_working;
    while (one && one->rmid != rmid)
        one = one->next;
    return one;
}

/* Adds the branch to the thread's list.  A branch that xa_start has begun counts as registered. */
static void s_keep (xa_branch_t *self, bool registered)
{
    self->registered = registered;
    self->next = s_working;
    s_working = self;
    self->listed = true;
}

static void s_forget (xa_branch_t *self)
{
    xa_branch_t **at = &s_working;
    while (self->listed && *at != self)
        at = &(*at)->next;
    if (self->listed)
        *at = self->next;
    self->listed = false;
}

/* The resource managers that have registered for work outside of transactions, and have not ended it. */
static _Thread_local struct {
    unsigned n;
    int rmids[OUTSIDE_MAX];
} s_outside;

static int *s_registered_outside (int rmid)
{
    for (unsigned i = 0; i < s_outside.n; i++)
        if (s_outside.rmids[i] == rmid)
            return &s_outside.rmids[i];
    return NULL;
}

static int s_register_outside (int rmid)
{
    if (s_registered_outside (rmid))
        return TMER_PROTO;
    if (s_outside.n == OUTSIDE_MAX)
        return TMER_TMERR;
    s_outside.rmids[s_outside.n++] = rmid;
    return TM_OK;
}

__attribute__ ((visibility ("default"))) int ax_reg (int rmid, XID *xid, long flags)
{
    if (!xid || flags != TMNOFLAGS)
        return TMER_INVAL;
    xa_branch_t *branch = s_of_thread (rmid);
    memset (xid, 0, sizeof *xid);
    xid->formatID = -1; /* none: the work is outside of any transaction */
    if (!branch)
        return s_register_outside (rmid);
    if (branch->registered)
        return TMER_PROTO;

    branch->registered = true;
    *xid = branch->xid;
    return TM_OK;
}

__attribute__ ((visibility ("default"))) int ax_unreg (int rmid, long flags)
{
    if (flags != TMNOFLAGS)
        return TMER_INVAL;
    int *outside = s_registered_outside (rmid);
    if (!outside)
        return TMER_PROTO; /* a registration for a branch ends with this branch */
    *outside = s_outside.rmids[--s_outside.n];
    return TM_OK;
}

/* --- calls ----------------------------------------------------------------------------- */

static void s_xid (const txc_step_t *step, XID *xid)
{
    size_t gtrid = strlen (step->gtrid), bqual = strlen (step->bqual);
    memset (xid, 0, sizeof *xid);
    xid->formatID = step->format_id;
    xid->gtrid_length = (long) gtrid;
    xid->bqual_length = (long) bqual;
    memcpy (xid->data, step->gtrid, gtrid);
    memcpy (xid->data + gtrid, step->bqual, bqual);
}

/* A resource manager with TMREGISTER gets no xa_start.  It calls ax_reg when the thread first uses it. */
static int s_await_registration (xa_branch_t *self, txc_sql_reply_t *reply)
{
    if (s_registered_outside (self->rmid)) {
        snprintf (reply->text, sizeof reply->text,
                  "resource manager %d has registered work outside of transactions (ax_reg), and has not "
                  "ended it (ax_unreg)",
                  self->rmid);
        return XAER_OUTSIDE;
    }
    if (s_of_thread (self->rmid)) {
        snprintf (reply->text, sizeof reply->text,
                  "this thread already works for another transaction at resource manager %d", self->rmid);
        return XAER_PROTO;
    }
    s_keep (self, false);
    return XA_OK;
}

static int s_start (xa_branch_t *self, txc_step_t *step)
{
    s_xid (step, &self->xid);
    if (self->registers)
        return s_await_registration (self, &step->reply);
    int rc = self->xa->xa_start_entry (&self->xid, self->rmid, step->flags);
    if (rc == XA_OK)
        s_keep (self, true);
    return rc;
}

static int s_call (xa_branch_t *self, txc_step_t *step)
{
    if (step->call == TXC_XA_START)
        return s_start (self, step);
    s_forget (self);
    if (!self->registered) /* the resource manager has no work, and does not know the branch */
        return step->call == TXC_XA_PREPARE ? XA_RDONLY : XA_OK;

    int (*const entries[]) (XID *, int, long) = {[TXC_XA_END] = self->xa->xa_end_entry,
                                                 [TXC_XA_PREPARE] = self->xa->xa_prepare_entry,
                                                 [TXC_XA_COMMIT] = self->xa->xa_commit_entry,
                                                 [TXC_XA_ROLLBACK] = self->xa->xa_rollback_entry,
                                                 [TXC_XA_FORGET] = self->xa->xa_forget_entry};
    return entries[step->call](&self->xid, self->rmid, step->flags);
}

void xa_branch_call (void *arg, txc_step_t *step)
{
    xa_branch_t *self = arg;
    txc_sql_reply_t *reply = &step->reply;
    if (self->thread != s_this_thread()) {
        reply->lost = 1;
        snprintf (reply->text, sizeof reply->text,
                  "XA binds work to a thread: only the thread that enlisted the resource manager can call "
                  "this function");
        return;
    }

    snprintf (reply->text, sizeof reply->text, "from the switch %.32s", self->xa->name);
    reply->native = s_call (self, step);
    reply->lost = 0;
}

void xa_branch_release (void *arg)
{
    xa_branch_t *self = arg;
    if (!self)
        return;
    bool own = self->thread == s_this_thread();
    if (own)
        s_forget (self);
    if (own || !self->listed) /* otherwise the resource manager can still call ax_reg for this branch */
        free (self);
}

/* --- the interface ----------------------------------------------------------------------- */

xa_branch_t *xa_branch_new (const struct xa_switch_t *xa, int rmid)
{
    xa_branch_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;
    self->xa = xa;
    self->rmid = rmid;
    self->thread = s_this_thread();
    self->registers = (xa->flags & TMREGISTER) != 0;
    return self;
}

const struct xa_switch_t *txc_xa_load (const char *file, const char *symbol, char *error, size_t size)
{
    void *library = file && symbol ? dlopen (file, RTLD_NOW | RTLD_LOCAL) : NULL;
    const struct xa_switch_t *xa = library ? dlsym (library, symbol) : NULL;
    const char *why = "";
    if (!file || !symbol)
        why = "the shared object or the name of its switch is missing";
    else if (!xa)
        why = dlerror();

    if (error && size)
        snprintf (error, size, "%s", why ? why : "");
    if (!xa && library)
        dlclose (library);
    return xa;
}

static bool s_is_whole (const struct xa_switch_t *xa)
{
    if (!xa || xa->version != 0)
        return false;
    bool can_work = xa->xa_start_entry && xa->xa_end_entry;
    bool can_commit = xa->xa_prepare_entry && xa->xa_commit_entry;
    bool can_clean_up = xa->xa_rollback_entry && xa->xa_forget_entry;
    return can_work && can_commit && can_clean_up;
}

int txc_tx_enlist_xa (txc_tx_t *tx, const char *rm, const struct xa_switch_t *xa, int rmid)
{
    static const txc_enlist_driver_t driver = {
        .dialect = TXC_DIALECT_XA, .call = xa_branch_call, .release = xa_branch_release};

    /* Without a driver, txc_tx_enlist_cb sets the error and makes the transaction roll back. */
    xa_branch_t *branch = s_is_whole (xa) ? xa_branch_new (xa, rmid) : NULL;
    return txc_tx_enlist_cb (tx, rm, branch ? &driver : NULL, branch);
}
