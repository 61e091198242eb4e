/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "mem.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

uint64_t mem_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

txc_rm_status_t mem_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *sqlstate,
                          const char *format, ...)
{
    if (error) {
        error->code = code;
        error->native = 0;
        copy_text (error->sqlstate, sizeof error->sqlstate, sqlstate);
        va_list arguments;
        va_start (arguments, format);
        vsnprintf (error->text, sizeof error->text, format, arguments);
        va_end (arguments);
    }
    return status;
}

/* --- rows ------------------------------------------------------------------ */

mem_row_t *mem_row (txc_rm_t *rm, const char *key)
{
    uint64_t hash = mix64 (digest64 (0, key, strlen (key)));
    for (hash_node_t *node = hash_first (&rm->rows, hash); node; node = hash_next (node)) {
        mem_row_t *row = CONTAINER (node, mem_row_t, node);
        if (strcmp (row->key, key) == 0)
            return row;
    }
    mem_row_t *row = mem_calloc (1, sizeof *row);
    row->key = mem_strdup (key);
    hash_add (&rm->rows, &row->node, hash);
    return row;
}

/* --- branches --------------------------------------------------------------- */

static uint64_t s_xid_hash (const txc_rm_xid_t *xid)
{
    uint64_t digest = digest64 ((uint64_t) xid->format_id, xid->gtrid, strlen (xid->gtrid));
    return mix64 (digest64 (digest, xid->bqual, strlen (xid->bqual)));
}

mem_branch_t *mem_branch_new (txc_rm_t *rm, const txc_rm_xid_t *xid)
{
    mem_branch_t *branch = mem_calloc (1, sizeof *branch);
    branch->format_id = xid->format_id;
    copy_text (branch->gtrid, sizeof branch->gtrid, xid->gtrid);
    copy_text (branch->bqual, sizeof branch->bqual, xid->bqual);
    branch->key = xid->key;
    branch->serial = ++rm->last_serial;
    hash_add (&rm->branches, &branch->node, s_xid_hash (xid));
    return branch;
}

mem_branch_t *mem_branch_find (txc_rm_t *rm, const txc_rm_xid_t *xid)
{
    hash_node_t *node = hash_first (&rm->branches, s_xid_hash (xid));
    for (; node; node = hash_next (node)) {
        mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->format_id == xid->format_id && strcmp (branch->gtrid, xid->gtrid) == 0 &&
            strcmp (branch->bqual, xid->bqual) == 0)
            return branch;
    }
    return NULL;
}

void mem_branch_write (mem_branch_t *branch, mem_row_t *row, const char *value)
{
    ASSERT (row->holder == branch);
    for (uint32_t i = 0; i < branch->n_writes; i++)
        if (branch->writes[i].row == row) {
            free (branch->writes[i].value);
            branch->writes[i].value = mem_strdup (value);
            return;
        }
    branch->writes = mem_realloc (branch->writes, (branch->n_writes + 1) * sizeof *branch->writes);
    branch->writes[branch->n_writes++] = (mem_write_t){row, mem_strdup (value)};
}

void mem_branch_take_snapshot (txc_rm_t *rm, mem_branch_t *branch)
{
    ASSERT (branch->only_reads && !branch->has_snapshot);
    branch->has_snapshot = true;
    branch->snapshot = mem_calloc (rm->rows.count + 1, sizeof *branch->snapshot);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->rows, &cursor); node; node = hash_step (&rm->rows, &cursor)) {
        mem_row_t *row = CONTAINER (node, mem_row_t, node);
        if (row->value)
            branch->snapshot[branch->n_snapshot++] = (mem_write_t){row, mem_strdup (row->value)};
    }
}

const char *mem_branch_read (const mem_branch_t *branch, const mem_row_t *row)
{
    for (uint32_t i = 0; i < branch->n_snapshot; i++)
        if (branch->snapshot[i].row == row)
            return branch->snapshot[i].value;
    if (branch->has_snapshot)
        return NULL;
    for (uint32_t i = 0; i < branch->n_writes; i++)
        if (branch->writes[i].row == row)
            return branch->writes[i].value;
    return row->value;
}

void mem_branch_end (txc_rm_t *rm, mem_branch_t **branch_p, bool commit)
{
    mem_branch_t *branch = *branch_p;
    *branch_p = NULL;
    for (uint32_t i = 0; i < branch->n_writes; i++) {
        mem_write_t *write = &branch->writes[i];
        ASSERT (write->row->holder == branch);
        write->row->holder = NULL;
        if (commit) {
            free (write->row->value);
            write->row->value = write->value;
        } else
            free (write->value);
    }
    if (rm->waiters)
        pthread_cond_broadcast (&rm->changed);
    if (branch->marker && commit)
        branch->marker->holder = NULL;
    else if (branch->marker)
        mem_marker_put (rm, &branch->marker->key, MEM_MARK_NONE);
    hash_remove (&rm->branches, &branch->node);
    for (uint32_t i = 0; i < branch->n_snapshot; i++)
        free (branch->snapshot[i].value);
    free (branch->snapshot);
    free (branch->writes);
    free (branch);
}

void mem_store_settle (txc_rm_t *rm)
{
    uint64_t now = mem_now_ms();
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->branches, &cursor); node;
         node = hash_step (&rm->branches, &cursor)) {
        mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->state == MEM_PREPARING && branch->since_ms <= now && mem_file_prepared (rm, branch)) {
            branch->state = MEM_PREPARED;
            branch->session = 0;
        }
    }
}

txc_rm_found_t mem_branch_found (const mem_branch_t *branch)
{
    txc_rm_found_t found = {.format_id = branch->format_id, .age_ms = mem_now_ms() - branch->since_ms};
    copy_text (found.gtrid, sizeof found.gtrid, branch->gtrid);
    copy_text (found.bqual, sizeof found.bqual, branch->bqual);
    return found;
}

/* --- sessions ---------------------------------------------------------------- */

void mem_session_end (txc_rm_conn_t *conn)
{
    if (!conn->alive)
        return;
    conn->alive = false;
    if (conn->branch)
        mem_branch_end (conn->rm, &conn->branch, false);
    hash_cursor_t cursor;
    hash_t *branches = &conn->rm->branches;
    for (hash_node_t *node = hash_begin (branches, &cursor); node; node = hash_step (branches, &cursor)) {
        mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->state == MEM_PREPARED && branch->session == conn->session)
            branch->session = 0;
    }
    if (conn->rm->checker == conn) {
        conn->rm->checker = NULL;
        conn->rm->lock = 0;
    }
    pthread_cond_broadcast (&conn->rm->changed);
}

void mem_session_kill (txc_rm_t *rm, uint64_t session)
{
    LIST_EACH (&rm->connections, at) {
        txc_rm_conn_t *conn = CONTAINER (at, txc_rm_conn_t, node);
        if (conn->session == session)
            mem_session_end (conn);
    }
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->branches, &cursor); node;
         node = hash_step (&rm->branches, &cursor)) {
        mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->state == MEM_PREPARING && branch->session == session)
            mem_branch_end (rm, &branch, false);
    }
}

bool mem_enter (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    pthread_mutex_lock (&conn->rm->mutex);
    mem_store_settle (conn->rm);
    conn->canceled = false; /* a cancel between two calls has no effect */
    if (conn->alive)
        return true;
    pthread_mutex_unlock (&conn->rm->mutex);
    mem_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "08006", "the connection was lost");
    return false;
}

txc_rm_status_t mem_leave (txc_rm_conn_t *conn, txc_rm_status_t status)
{
    pthread_mutex_unlock (&conn->rm->mutex);
    return status;
}

txc_rm_status_t mem_wait (txc_rm_conn_t *conn, uint64_t deadline_ms, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    struct timespec until = {.tv_sec = (time_t) (deadline_ms / 1000),
                             .tv_nsec = (long) (deadline_ms % 1000) * 1000000};
    if (conn->alive && !conn->canceled) {
        rm->waiters++;
        int rc = pthread_cond_timedwait (&rm->changed, &rm->mutex, &until);
        ASSERT (rc == 0 || rc == ETIMEDOUT);
        rm->waiters--;
    }
    if (!conn->alive)
        return mem_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "08006", "the session was ended");
    if (conn->canceled)
        return mem_fail (error, TXC_RM_ERROR, TXC_ERM, "57014", "canceling statement due to user request");
    return TXC_RM_OK;
}
