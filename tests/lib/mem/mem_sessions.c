/* SPDX-License-Identifier: Apache-2.0 */
/* mem_sessions.c - the sessions of the in-memory resource manager, and their waits for locks. */
#include "config.h"

#include "mem.h"

#include <inttypes.h>

#include "base/check.h"

static bool s_enter (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    ASSERT (conn->account == TXC_RM_RECOVERY);
    return mem_enter (conn, error);
}

static uint64_t s_session (const txc_rm_conn_t *conn)
{
    return conn->session;
}

static txc_rm_status_t s_list_sessions (txc_rm_conn_t *conn, uint64_t key, txc_rm_session_fn *found,
                                        void *arg, txc_rm_error_t *error)
{
    if (!s_enter (conn, error))
        return TXC_RM_LOST;
    hash_t *branches = &conn->rm->branches;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (branches, &cursor); node; node = hash_step (branches, &cursor)) {
        const mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->enlisted && branch->session != 0 && branch->key.rm == key)
            found (arg, &(txc_rm_session_t){.session = branch->session,
                                            .key = branch->key,
                                            .prepared = branch->state == MEM_PREPARED});
    }
    return mem_leave (conn, TXC_RM_OK);
}

static void s_tell_wait (const txc_rm_conn_t *waiter, bool describe, txc_rm_wait_fn *found, void *arg)
{
    const mem_branch_t *holder = waiter->awaited->holder;
    txc_rm_found_t prepared = mem_branch_found (holder);
    txc_rm_wait_t wait = {.waiter = waiter->session,
                          .blocker = holder->session,
                          .prepared = holder->session ? NULL : &prepared,
                          .waits_ms = mem_now_ms() - waiter->waits_since_ms,
                          .waiter_is.text = describe ? waiter->awaited->key : NULL,
                          .blocker_is.text = describe ? holder->gtrid : NULL};
    found (arg, &wait);
}

static txc_rm_status_t s_lock_waits (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                                     txc_rm_error_t *error)
{
    if (!s_enter (conn, error))
        return TXC_RM_LOST;
    LIST_EACH (&conn->rm->connections, at) {
        const txc_rm_conn_t *waiter = CONTAINER (at, txc_rm_conn_t, node);
        if (waiter->awaited && waiter->awaited->holder)
            s_tell_wait (waiter, describe, found, arg);
    }
    return mem_leave (conn, TXC_RM_OK);
}

static txc_rm_status_t s_end_session (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool prepared,
                                      txc_rm_error_t *error)
{
    if (!s_enter (conn, error))
        return TXC_RM_LOST;
    const mem_branch_t *branch = mem_branch_find (conn->rm, xid);
    if (!branch || !branch->enlisted || branch->session == 0)
        return mem_leave (conn, TXC_RM_OK);
    if (branch->state == MEM_PREPARED && !prepared)
        return mem_leave (conn, TXC_RM_OK);
    snprintf (error->text, sizeof error->text, "session %" PRIu64, branch->session);
    mem_session_kill (conn->rm, branch->session);
    return mem_leave (conn, TXC_RM_OK);
}

const txc_rm_sessions_t mem_sessions = {.session = s_session,
                                        .list_sessions = s_list_sessions,
                                        .lock_waits = s_lock_waits,
                                        .end_session = s_end_session};
