/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bulk.c - notices if a procedure has hidden the loss of its branch.
 *
 * Without unique_checks and foreign_key_checks, MariaDB loads an empty table in bulk.  An error in that load
 * undoes the whole transaction, and leaves the branch active.  The plugin sees such an error, unless a
 * handler of a procedure takes it.  So before such a call it inserts a witness into a temporary table, and
 * looks for it afterwards.  That a procedure sets unique_checks by itself shows only when it has run, so its
 * first call fails with a retryable error.
 */
#include "config.h"

#include <string.h>

#include "mysql/branch/branch.h"

#define S_WITNESS "txcoord_witness"

static bool s_is_bulk_call (txc_rm_t *rm, uint64_t digest)
{
    for (int i = 0; i < MY_BULK_CALLS_MAX; i++)
        if (rm->bulk_calls[i] == digest)
            return true;
    return false;
}

bool my_needs_witness (const txc_rm_conn_t *conn, const txc_rm_statement_t *call)
{
    if (conn->refuses_writes)
        return false;
    return conn->may_load_in_bulk ||
           (conn->rm->n_bulk_calls > 0 && s_is_bulk_call (conn->rm, my_form_digest (call->sql, call->size)));
}

int my_insert_witness (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    static const char *const sqls[] = {"CREATE TEMPORARY TABLE IF NOT EXISTS " S_WITNESS
                                       " (n INT PRIMARY KEY) ENGINE = InnoDB",
                                       "REPLACE INTO " S_WITNESS " VALUES (1)"};
    int rcs[2];
    conn->has_witness = true;
    if (my_batch (conn, 2, sqls, rcs, error) != 0)
        return MY_LOST;
    return rcs[0] ? rcs[0] : rcs[1];
}

bool my_check_witness (txc_rm_conn_t *conn, const txc_rm_statement_t *call, bool was_inserted,
                       txc_rm_error_t *error)
{
    if (!was_inserted && (!conn->may_load_in_bulk || conn->refuses_writes))
        return true;
    if (!was_inserted) {
        conn->rm->bulk_calls[conn->rm->n_bulk_calls++ % MY_BULK_CALLS_MAX] =
            my_form_digest (call->sql, call->size);
        my_fail (
            error, TXC_RM_ERROR, TXC_EBRANCH,
            "the procedure sets unique_checks, so the agent must check that the server does not undo the "
            "branch, and does that from now on: run the transaction again");
        return false;
    }

    char count[8];
    if (my_value (conn, "SELECT COUNT(*) FROM " S_WITNESS " LIMIT 1", count, sizeof count, error) != 0)
        return false;
    if (strcmp (count, "1") == 0)
        return true;
    my_fail (error, TXC_RM_ERROR, TXC_EBRANCH, MY_SQL_UNDONE_TEXT);
    error->native = MY_UNDONE;
    return false;
}
