/* SPDX-License-Identifier: Apache-2.0 */
/* xa_switch.c - the agent's plugin for a vendor's XA switch. */
#include "config.h"

#include <ctype.h>
#include <dlfcn.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/id.h"
#include "base/mem.h"
#include "xa_rm.h"

#define RM_MAGIC 0x78610001u

enum { RECOVER_AT_ONCE = 64 };

static const char *const s_keys[] = {
    "switch",     /* the shared object */
    "symbol",     /* the name of its struct xa_switch_t */
    "open_info",  /* the argument of xa_open, in the vendor's format */
    "close_info", /* the argument of xa_close */
    NULL,
};

__attribute__ ((format (printf, 5, 6))) static txc_rm_status_t
s_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, int native, const char *format, ...)
{
    if (!error)
        return status;

    *error = (txc_rm_error_t){.code = code, .native = native};
    va_list args;
    va_start (args, format);
    cut_vformat (error->text, sizeof error->text, format, args);
    va_end (args);
    return status;
}

/* --- the resource manager ------------------------------------------------------------- */

static void s_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    *rm_p = NULL;
    MAGIC_CLEAR (rm, RM_MAGIC);
    if (rm->library)
        dlclose (rm->library);
    free (rm->name);
    free (rm);
}

static bool s_is_whole (const struct xa_switch_t *xa)
{
    return xa->xa_open_entry && xa->xa_close_entry && xa->xa_start_entry && xa->xa_end_entry &&
           xa->xa_rollback_entry && xa->xa_prepare_entry && xa->xa_commit_entry && xa->xa_recover_entry &&
           xa->xa_forget_entry;
}

static txc_rm_status_t s_load (txc_rm_t *rm, const char *path, const char *symbol, txc_rm_error_t *error)
{
    if (!path || !symbol)
        return s_fail (error, TXC_RM_ERROR, TXC_ECONFIG, 0,
                       "switch or symbol is missing: the shared object, and the name of its xa_switch_t");

    /* Symbols are bound lazily, because the switch may refer to ax_reg, which only the application has. */
    rm->library = dlopen (path, RTLD_LAZY | RTLD_LOCAL);
    if (!rm->library)
        return s_fail (error, TXC_RM_ERROR, TXC_ECONFIG, 0, "cannot load the switch: %.200s", dlerror());

    rm->xa = dlsym (rm->library, symbol);
    if (!rm->xa)
        return s_fail (error, TXC_RM_ERROR, TXC_ECONFIG, 0, "%.120s has no symbol '%.60s'", path, symbol);
    if (rm->xa->version != 0 || !s_is_whole (rm->xa))
        return s_fail (error, TXC_RM_ERROR, TXC_ECONFIG, 0,
                       "'%.60s' of %.120s is not a complete xa_switch_t of version 0", symbol, path);
    return TXC_RM_OK;
}

static bool s_copy_info (char info[MAXINFOSIZE], const char *value)
{
    return snprintf (info, MAXINFOSIZE, "%s", value ? value : "") < MAXINFOSIZE;
}

static txc_rm_status_t s_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                               txc_rm_error_t *error)
{
    static atomic_int last_rmid;
    txc_rm_t *rm = mem_calloc (1, sizeof *rm);
    MAGIC_SET (rm, RM_MAGIC);
    rm->name = mem_strdup (name);
    rm->rmid = atomic_fetch_add (&last_rmid, 1) + 1;

    txc_rm_status_t status = s_load (rm, config (arg, "switch"), config (arg, "symbol"), error);
    if (status == TXC_RM_OK && (!s_copy_info (rm->open_info, config (arg, "open_info")) ||
                                !s_copy_info (rm->close_info, config (arg, "close_info"))))
        status = s_fail (error, TXC_RM_ERROR, TXC_ECONFIG, 0,
                         "open_info and close_info are at most %d bytes long", MAXINFOSIZE - 1);

    if (status == TXC_RM_OK)
        *rm_p = rm;
    else
        s_close (&rm);
    return status;
}

/* --- connections -------------------------------------------------------------------------- */

static txc_rm_status_t s_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                                  txc_rm_error_t *error)
{
    (void) account; /* open_info names the only account */
    MAGIC_CHECK (rm, RM_MAGIC);
    *conn = xa_conn_new (rm);
    if (!*conn)
        return s_fail (error, TXC_RM_LOST, TXC_ERMFAIL, 0, "cannot create a thread");

    int rc = (*conn)->opened;
    if (rc == XA_OK)
        return TXC_RM_OK;
    xa_conn_destroy (conn);
    return s_fail (error, TXC_RM_LOST, TXC_ERMFAIL, rc, "xa_open of %s: %s (%d)", rm->xa->name,
                   xa_code_name (rc), rc);
}

/* Makes a call, and translates its return code. */
static txc_rm_status_t s_call (txc_rm_conn_t *conn, xa_call_t *call, txc_rm_error_t *error)
{
    if (!conn->alive)
        return s_fail (error, TXC_RM_LOST, TXC_ERMFAIL, XAER_RMFAIL,
                       "the resource manager has already failed");

    xa_conn_call (conn, call);
    int heuristic;
    txc_rm_status_t status = xa_code_meaning (call->function, call->rc, &heuristic);
    if (status == TXC_RM_OK)
        return status;

    if (call->rc == XAER_RMFAIL)
        conn->alive = false;

    int code = TXC_ERM;
    if (status == TXC_RM_LOST)
        code = TXC_ERMFAIL;
    else if (status == TXC_RM_ABSENT)
        code = TXC_ENOTA;
    return s_fail (error, status, code, heuristic ? heuristic : call->rc, "%s of %s: %s (%d)",
                   xa_function_name (call->function), conn->rm->xa->name, xa_code_name (call->rc), call->rc);
}

/* XA has no locks, so this only tests the connection. */
static txc_rm_status_t s_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error)
{
    (void) lock;
    XID room = {0};
    xa_call_t call = {
        .function = XA_FN_RECOVER, .found = &room, .n_found = 1, .flags = TMSTARTRSCAN | TMENDRSCAN};
    return s_call (conn, &call, error);
}

static void s_cancel (txc_rm_conn_t *conn)
{
    (void) conn; /* XA cannot cancel a call */
}

static bool s_is_alive (const txc_rm_conn_t *conn)
{
    return conn->alive;
}

static txc_rm_status_t s_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock,
                                txc_rm_warn_fn *warn, void *arg, txc_rm_error_t *error)
{
    (void) instance, (void) warn, (void) arg;
    return s_ping (conn, lock, error);
}

/* XA cannot tell one database from another, so the name of the switch must do.  open_info is left out,
 * because it changes with a password or a host. */
static txc_rm_status_t s_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    (void) error;
    const char *name = conn->rm->xa->name;
    *identity = (txc_rm_identity_t){.database = digest64 (0, name, strnlen (name, RMNAMESZ)) | 1,
                                    .ends_sessions = true};
    return TXC_RM_OK;
}

/* --- prepared branches ------------------------------------------------------------------------ */

static bool s_xid (const txc_rm_xid_t *from, XID *to)
{
    size_t gtrid = strlen (from->gtrid), bqual = strlen (from->bqual);
    if (gtrid == 0 || gtrid > MAXGTRIDSIZE || bqual == 0 || bqual > MAXBQUALSIZE)
        return false;

    memset (to, 0, sizeof *to);
    to->formatID = from->format_id;
    to->gtrid_length = (long) gtrid;
    to->bqual_length = (long) bqual;
    memcpy (to->data, from->gtrid, gtrid);
    memcpy (to->data + gtrid, from->bqual, bqual);
    return true;
}

static txc_rm_status_t s_call_for (txc_rm_conn_t *conn, xa_function_t function, const txc_rm_xid_t *xid,
                                   txc_rm_error_t *error)
{
    xa_call_t call = {.function = function};
    if (!s_xid (xid, &call.xid))
        return s_fail (error, TXC_RM_ABSENT, TXC_EINVAL, 0, "not a valid branch id");
    return s_call (conn, &call, error);
}

static txc_rm_status_t s_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                 txc_rm_error_t *error)
{
    return s_call_for (conn, commit ? XA_FN_COMMIT : XA_FN_ROLLBACK, xid, error);
}

static txc_rm_status_t s_forget (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    return s_call_for (conn, XA_FN_FORGET, xid, error);
}

/* Converts an XID of a scan.  Returns false if it is not printable, because then txcoord has not made it. */
static bool s_found (const XID *xid, txc_rm_found_t *found)
{
    long size = xid->gtrid_length + xid->bqual_length;
    if (xid->formatID < 0 || xid->formatID > INT32_MAX)
        return false;
    if (xid->gtrid_length < 1 || xid->gtrid_length > MAXGTRIDSIZE)
        return false;
    if (xid->bqual_length < 1 || xid->bqual_length > MAXBQUALSIZE)
        return false;

    for (long i = 0; i < size; i++)
        if (!isprint ((unsigned char) xid->data[i]))
            return false;

    memset (found, 0, sizeof *found);
    found->format_id = (int32_t) xid->formatID;
    memcpy (found->gtrid, xid->data, (size_t) xid->gtrid_length);
    memcpy (found->bqual, xid->data + xid->gtrid_length, (size_t) xid->bqual_length);
    return true;
}

static bool s_is_same (const XID *a, const XID *b)
{
    return a->formatID == b->formatID && a->gtrid_length == b->gtrid_length &&
           a->bqual_length == b->bqual_length && memcmp (a->data, b->data, sizeof a->data) == 0;
}

/* Returns what is wrong with the switch's answer, or NULL.  These faults would make the scan endless, or
 * crash the agent. */
static const char *s_scan_fault (const xa_call_t *call, const XID *first)
{
    if (call->rc > call->n_found)
        return "it returned more branches than requested";
    if (call->rc > 0 && call->flags == TMNOFLAGS && s_is_same (&call->found[0], first))
        return "it begins again with each call, so the agent cannot see all branches";
    return NULL;
}

static txc_rm_status_t s_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                        txc_rm_error_t *error)
{
    XID room[RECOVER_AT_ONCE], first = {0};
    xa_call_t call = {
        .function = XA_FN_RECOVER, .found = room, .n_found = RECOVER_AT_ONCE, .flags = TMSTARTRSCAN};
    do {
        memset (room, 0, sizeof room);
        txc_rm_status_t status = s_call (conn, &call, error);
        if (status != TXC_RM_OK)
            return status;

        const char *fault = s_scan_fault (&call, &first);
        if (fault)
            return s_fail (error, TXC_RM_RETRY, TXC_ERM, call.rc, "xa_recover of %s is faulty: %s",
                           conn->rm->xa->name, fault);

        if (call.flags == TMSTARTRSCAN)
            first = room[0];
        txc_rm_found_t one;
        for (int i = 0; i < call.rc; i++)
            if (s_found (&room[i], &one))
                found (arg, &one);
        call.flags = TMNOFLAGS;
    } while (call.rc == RECOVER_AT_ONCE); /* a shorter answer is the last one */

    call.n_found = 0;
    call.flags = TMENDRSCAN;
    s_call (conn, &call, NULL); /* ends the scan; the list is complete even if this fails */
    return TXC_RM_OK;
}

/* --- open branches, which only an application can have ------------------------------------------- */

static txc_rm_status_t s_no_work (txc_rm_error_t *error)
{
    return s_fail (
        error, TXC_RM_ERROR, TXC_EREFUSED, 0,
        "an agent cannot run statements at an XA resource manager: enlist it with txc_tx_enlist_xa");
}

static txc_rm_status_t s_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                                const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    (void) conn;
    (void) xid;
    (void) options;
    return s_no_work (error);
}

static txc_rm_status_t s_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                                  const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                                  txc_rm_error_t *error)
{
    (void) conn, (void) n, (void) statements, (void) sinks, (void) prepare_status;
    *n_done = 0;
    return s_no_work (error);
}

static txc_rm_status_t s_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    (void) conn, (void) xid;
    s_no_work (error);
    return TXC_RM_ROLLED_BACK; /* no branch has begun */
}

static txc_rm_status_t s_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how,
                              txc_rm_error_t *error)
{
    return how == TXC_RM_END_ONE_PHASE ? s_prepare (conn, xid, error) : TXC_RM_OK;
}

/* XA names no sessions, so there is no `fence`.  A later scan finds a prepare that has arrived late. */
static const txc_rm_connection_t s_connection = {.open = s_open,
                                                 .close = s_close,
                                                 .connect = s_connect,
                                                 .disconnect = xa_conn_destroy,
                                                 .is_alive = s_is_alive,
                                                 .ping = s_ping,
                                                 .cancel = s_cancel,
                                                 .check = s_check,
                                                 .identify = s_identify};

static const txc_rm_branch_t s_branch = {
    .start = s_start, .execute = s_execute, .prepare = s_prepare, .end = s_end};

static const txc_rm_recovery_t s_recovery = {
    .list_prepared = s_list_prepared, .finish = s_finish, .forget = s_forget};

static const txc_rm_switch_t s_switch = {.abi = TXC_RM_ABI,
                                         .name = "xa",
                                         .keys = s_keys,
                                         .detaches = true,
                                         .connection = &s_connection,
                                         .branch = &s_branch,
                                         .recovery = &s_recovery};

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    return &s_switch;
}
