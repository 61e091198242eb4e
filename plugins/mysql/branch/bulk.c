/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bulk.c - notices if the server has undone a branch without an error.
 *
 * Without unique_checks and foreign_key_checks, MariaDB loads an empty table in bulk.  An error during that
 * load undoes the whole transaction, and leaves the branch active.  IGNORE, or a handler in a procedure, a
 * function or a trigger, hides this error.  So a branch that turns unique_checks off gets a witness: a row in
 * a temporary table, which must still be there at the vote.  The row has the branch's token, because a
 * reserved connection keeps both the table and the setting for its next branch.
 *
 * A routine can set unique_checks by itself.  The server reports that only when the statement has run, so the
 * branch fails with a retryable error.  From then on, the witness is inserted before such a statement.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "mysql/branch/branch.h"

#define S_WITNESS "txcoord_witness"

enum { S_SQL_SIZE = 128 };

static bool s_can_lose_writes (const txc_rm_conn_t *conn)
{
    return conn->mariadb && conn->phase != MY_SNAPSHOT && !conn->refuses_writes;
}

static bool s_is_known_form (txc_rm_t *rm, uint64_t digest)
{
    for (int i = 0; i < MY_BULK_FORMS_MAX; i++)
        if (rm->bulk_forms[i] == digest)
            return true;
    return false;
}

static bool s_fail (txc_rm_conn_t *conn)
{
    conn->failed = true;
    conn->can_undo_failure = false;
    return false;
}

/* --- the witness --------------------------------------------------------------------------------- */

static bool s_insert_witness (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char insert[S_SQL_SIZE];
    snprintf (insert, sizeof insert, "REPLACE INTO " S_WITNESS " VALUES (1, %" PRIu64 ")", conn->key.token);
    const char *sqls[] = {"CREATE TEMPORARY TABLE IF NOT EXISTS " S_WITNESS
                          " (n INT PRIMARY KEY, token BIGINT UNSIGNED) ENGINE = InnoDB",
                          insert};
    int rcs[2];
    conn->dirt = MY_DIRTY;
    if (my_batch (conn, 2, sqls, rcs, error) != 0 || rcs[0] != 0 || rcs[1] != 0)
        return s_fail (conn);

    /* These answers can bring the report about an earlier query, for which the witness comes too late. */
    if (conn->bulk == MY_BULK_NONE)
        conn->bulk = MY_BULK_WITNESSED;
    return true;
}

static bool s_find_witness (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char sql[S_SQL_SIZE], count[8];
    snprintf (sql, sizeof sql, "SELECT COUNT(*) FROM " S_WITNESS " WHERE token = %" PRIu64 " LIMIT 1",
              conn->key.token);
    if (my_value (conn, sql, count, sizeof count, error) != 0)
        return s_fail (conn);
    if (strcmp (count, "1") == 0)
        return true;

    my_fail (error, TXC_RM_ERROR, TXC_EBRANCH, MY_SQL_UNDONE_TEXT);
    error->native = MY_UNDONE;
    return s_fail (conn);
}

/* --- statements ---------------------------------------------------------------------------------- */

bool my_needs_witness (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement)
{
    if (conn->bulk == MY_BULK_WITNESSED || !s_can_lose_writes (conn))
        return false;
    return conn->skips_unique_checks ||
           (conn->rm->n_bulk_forms > 0 &&
            s_is_known_form (conn->rm, my_form_digest (statement->sql, statement->size)));
}

bool my_bulk_before (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, const my_verdict_t *verdict,
                     txc_rm_error_t *error)
{
    if (conn->bulk == MY_BULK_WITNESSED) /* A rollback to a savepoint may remove the witness, too. */
        return verdict->savepoint != MY_ROLLS_BACK_TO_SAVEPOINT || s_find_witness (conn, error);
    if (conn->bulk == MY_BULK_UNWITNESSED && conn->phase == MY_ACTIVE)
        return my_check_report (conn, nullptr, error);
    if (my_needs_witness (conn, statement))
        return s_insert_witness (conn, error) && my_check_report (conn, statement, error);

    /* The report about an earlier query must not be taken for that of the setting. */
    if (!verdict->is_plain_setting || !conn->awaits_report || !s_can_lose_writes (conn))
        return true;
    return my_ask_report (conn, error) == 0 ? my_check_report (conn, nullptr, error) : s_fail (conn);
}

/* The statement has run no routine, so it is early enough for the witness.  MariaDB 11.8 also reports
 * unique_checks after a change of similar variables. */
static bool s_follow_setting (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char is_on[8];
    conn->bulk = MY_BULK_NONE;
    if (my_value (conn, "SELECT @@unique_checks + 0 LIMIT 1", is_on, sizeof is_on, error) != 0)
        return s_fail (conn);
    return strcmp (is_on, "1") == 0 || s_insert_witness (conn, error);
}

bool my_bulk_after (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, const my_verdict_t *verdict,
                    txc_rm_error_t *error)
{
    if (conn->bulk == MY_BULK_WITNESSED && verdict->savepoint == MY_ROLLS_BACK_TO_SAVEPOINT)
        return s_insert_witness (conn, error);
    if (conn->bulk == MY_BULK_UNWITNESSED && verdict->is_plain_setting && s_can_lose_writes (conn))
        return s_follow_setting (conn, error);
    return my_check_report (conn, statement, error);
}

bool my_check_report (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, txc_rm_error_t *error)
{
    if (!s_can_lose_writes (conn))
        return true;
    if (conn->bulk != MY_BULK_UNWITNESSED) {
        if (!conn->awaits_report)
            conn->first_unreported = 0;
        else if (conn->first_unreported == 0 && statement)
            conn->first_unreported = my_form_digest (statement->sql, statement->size);
        return true;
    }

    /* The cause is this statement, or a query before it.  The statement is blamed first. */
    uint64_t digest = statement ? my_form_digest (statement->sql, statement->size) : 0;
    if (conn->first_unreported != 0 && (!statement || s_is_known_form (conn->rm, digest)))
        digest = conn->first_unreported;
    conn->rm->bulk_forms[conn->rm->n_bulk_forms++ % MY_BULK_FORMS_MAX] = digest;

    my_fail (error, TXC_RM_ERROR, TXC_EBRANCH,
             "a statement or its routine sets unique_checks, so the agent must check that the server does "
             "not undo the branch, and does that from now on: run the transaction again");
    return s_fail (conn);
}

bool my_check_whole (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->bulk == MY_BULK_WITNESSED)
        return s_find_witness (conn, error);
    return my_check_report (conn, nullptr, error);
}
