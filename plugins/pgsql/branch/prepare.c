/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prepare.c - marks and prepares a branch, or ends it without preparing it.
 *
 * In a failed transaction, or outside of one, PREPARE TRANSACTION and COMMIT
 * answer OK with the command tag ROLLBACK.  So they have succeeded only if the
 * marker's statement has, the tag is their own, and the session is idle.  A vote
 * is also no if the wait for a synchronous standby was given up.
 */
#include "pgsql/branch/branch.h"
#include "pgsql/recovery/recovery.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"

#define S_ENDED_BY_ITSELF                                                                                    \
    "a statement of the branch ended the branch or changed its role; what it has committed stays committed"

/* --- the marker ------------------------------------------------------------- */

void pg_send_has_written (txc_rm_conn_t *conn)
{
    const char *params[] = {conn->gid, conn->user};
    pg_send_own (conn, PG_HAS_WRITTEN, 2, params);
}

/* Sends the call of txcoord.mark_executed, which must precede PREPARE TRANSACTION or COMMIT.  Unless
 * one_phase is set, that function inserts the marker even if the branch has only read. */
static void s_send_marker (txc_rm_conn_t *conn, bool one_phase)
{
    enum { LOCK = 2, KEY, PROOF = KEY + PG_KEY_PARAMS, ONE_PHASE, READ_ONLY, PARAMS };
    char lock[PG_NUMBER_SIZE], proof[PG_NUMBER_SIZE];
    pg_key_text_t key;
    const char *params[PARAMS] = {
        conn->gid, conn->user, [LOCK] = pg_int8 (conn->lock, lock), [ONE_PHASE] = one_phase ? "t" : "f"};
    pg_key_params (&conn->key, &key, params + KEY);
    params[PROOF] = pg_int8 (shared_secret_marker (&conn->rm->secret, &conn->key), proof);
    params[READ_ONLY] = conn->refuses_writes ? "t" : "f";

    if (conn->is_reserved)
        pg_send_own (conn, PG_CONSTRAINTS, 0, NULL);
    if (conn->keeps_order)
        pg_send_own (conn, conn->is_reserved ? PG_MARK_RESERVED_SERIALIZABLE : PG_MARK_SERIALIZABLE, PARAMS,
                     params);
    else
        pg_send_own (conn, conn->is_reserved ? PG_MARK_RESERVED : PG_MARK, PARAMS - 1, params);
}

/* --- the vote ------------------------------------------------------------ */

void pg_send_prepare (txc_rm_conn_t *conn)
{
    char sql[PG_GID_SIZE + sizeof PG_SQL_PREPARE];
    snprintf (sql, sizeof sql, PG_SQL_PREPARE, conn->gid);
    s_send_marker (conn, false);
    pg_send_sql (conn, sql, 0, NULL);
    pg_send_clean (conn, false);
}

void pg_roll_back (txc_rm_conn_t *conn)
{
    pg_send_sql (conn, "ROLLBACK", 0, NULL);
    pg_send_clean (conn, false);
    pg_send_sync (conn);
    PQclear (pg_read (conn));
    pg_read_clean (conn);
    pg_read_sync (conn);
}

txc_rm_status_t pg_undo_prepared (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    /* This rollback must not wait for the synchronous standby, or it would hang as the PREPARE did. */
    char sql[PG_GID_SIZE + 32];
    snprintf (sql, sizeof sql, "ROLLBACK PREPARED '%s'", conn->gid);

    conn->reserved.must_undo = true;
    PQclear (pg_run (conn, "SET synchronous_commit = local"));
    PGresult *undone = conn->lost ? NULL : pg_run (conn, sql);
    bool ok = undone && pg_ok (undone);
    PQclear (undone);

    if (!conn->lost)
        PQclear (pg_run (conn, "RESET synchronous_commit"));

    /* If the branch is still prepared, the agent's next scan finds it. */
    return ok ? TXC_RM_OK : pg_fail_lost (conn, error);
}

/* Rolls back a branch that could not be prepared or committed: ROLLED_BACK, LOST. */
static txc_rm_status_t s_end_refused (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    conn->phase = PG_IDLE;
    pg_roll_back (conn);
    return conn->lost ? pg_fail_lost (conn, error) : TXC_RM_ROLLED_BACK;
}

/* Tells why the server has refused a command for a reason that is not the marker's. */
static void s_explain_other (PGresult *result, txc_rm_error_t *error)
{
    if (pg_ok (result)) {
        pg_fail (error, TXC_RM_ROLLED_BACK, TXC_EBRANCH,
                 "PostgreSQL rolled the branch back (command tag \"%s\")", PQcmdStatus (result));
        return;
    }
    pg_fail_result (error, TXC_RM_ROLLED_BACK, TXC_EBRANCH, result);

    const char *function = PQresultErrorField (result, PG_DIAG_SOURCE_FUNCTION), *advice = NULL;
    if (error && function && strcmp (function, "PrepareTransaction") == 0 && pg_has_state (result, "0A000"))
        snprintf (error->text, sizeof error->text,
                  "%s: only a transaction with one database, and without a guard, commits without PREPARE",
                  CUT (PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY), 100));
    if (!error || !function || strcmp (function, "MarkAsPreparing") != 0)
        return;

    if (pg_has_state (result, "55000"))
        advice = "max_prepared_transactions is 0: set it to at least the agent's connections, and restart "
                 "PostgreSQL";
    else if (pg_has_state (result, "53200"))
        advice = "too many prepared transactions: raise max_prepared_transactions, and restart PostgreSQL";
    if (advice)
        cut_format (error->text, sizeof error->text, "%s (%s)", advice,
                    CUT (PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY), 100));
}

/* Rolls the branch back after this result, and tells why.  The errors that are made with pg_fail below have
 * no SQLSTATE on purpose: the library then counts them as retryable. */
static txc_rm_status_t s_refuse (txc_rm_conn_t *conn, PGresult *result, txc_rm_error_t *error)
{
    pg_note_stale (conn, result);
    txc_rm_status_t status = s_end_refused (conn, error);
    if (status != TXC_RM_ROLLED_BACK)
        return status;

    switch (pg_failure (result)) {
    case PG_SQL_IS_NOT_BRANCH:
        return pg_fail (error, status, TXC_EBRANCH, S_ENDED_BY_ITSELF);
    case PG_SQL_IS_NOT_SERVED:
        return pg_fail (error, status, TXC_EBRANCH, "%s", PG_SQL_NOT_SERVED_TEXT);
    case PG_SQL_IS_REFUSED:
        return pg_fail (error, status, TXC_EBRANCH, "%s", PG_SQL_REFUSED_TEXT);
    case PG_SQL_IS_NOT_SET_UP:
        return pg_fail_own (error, status, result);
    default:
        s_explain_other (result, error);
        return status;
    }
}

static bool s_has_ended (const txc_rm_conn_t *conn, PGresult *result, const char *tag)
{
    return pg_ok (result) && strcmp (PQcmdStatus (result), tag) == 0 &&
           PQtransactionStatus (conn->pg) == PQTRANS_IDLE;
}

/* Judges the result of PREPARE TRANSACTION or COMMIT, after reading up to the Sync: OK, ROLLED_BACK, LOST;
 * ERROR if a command before the marker has failed. */
static txc_rm_status_t s_read_end (txc_rm_conn_t *conn, const char *tag, txc_rm_error_t *error)
{
    PGresult *marked = pg_read_all (conn, conn->is_reserved ? 2 : 1), *ended = pg_read (conn);
    pg_read_clean (conn);

    PGresult *result = pg_ok (marked) ? ended : marked;
    if (pg_ok (marked))
        conn->writes = pg_is_true (marked, 0);

    txc_rm_status_t status = TXC_RM_OK;
    if (!pg_read_sync (conn))
        status = pg_fail_lost (conn, error);
    else if (PQresultStatus (result) == PGRES_PIPELINE_ABORTED)
        status = TXC_RM_ERROR;
    else if (s_has_ended (conn, result, tag))
        conn->phase = PG_IDLE;
    else
        status = s_refuse (conn, result, error);

    PQclear (marked);
    PQclear (ended);
    return status;
}

/* Returns OK if the branch that this connection has just prepared may vote yes; ERROR; LOST. */
static txc_rm_status_t s_check_prepared (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->standby_wait_failed)
        return pg_fail (
            error, TXC_RM_ERROR, TXC_EBRANCH,
            "the synchronous standby did not confirm the branch, which a failover could lose: the "
            "branch is rolled back");
    return conn->keeps_order ? pg_validate_gid (conn, conn->gid, conn->writes, error) : TXC_RM_OK;
}

txc_rm_status_t pg_read_vote (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_status_t vote = s_read_end (conn, "PREPARE TRANSACTION", error);
    if (vote != TXC_RM_OK)
        return vote;

    vote = s_check_prepared (conn, error);
    if (vote != TXC_RM_ERROR)
        return vote;
    return pg_undo_prepared (conn, error) == TXC_RM_OK ? TXC_RM_ROLLED_BACK : TXC_RM_LOST;
}

/* Asks whether the branch has written: OK (it has), READ_ONLY, ROLLED_BACK, LOST. */
static txc_rm_status_t s_ask (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    pg_send_has_written (conn);
    pg_send_sync (conn);
    PGresult *asked = pg_read (conn);

    txc_rm_status_t status;
    if (!pg_read_sync (conn))
        status = pg_fail_lost (conn, error);
    else if (!pg_ok (asked))
        status = s_refuse (conn, asked, error);
    else
        status = pg_is_true (asked, 0) ? TXC_RM_OK : TXC_RM_READ_ONLY;

    PQclear (asked);
    return status;
}

/* Returns OK if the branch can go on to its end.  Otherwise the branch is rolled back or lost. */
static txc_rm_status_t s_precheck (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    if (conn->phase == PG_IDLE)
        return pg_fail (error, TXC_RM_LOST, TXC_EPROTO, "the connection has no branch");

    PGTransactionStatusType now = PQtransactionStatus (conn->pg);
    if (conn->phase == PG_BEGIN_PENDING || (now == PQTRANS_INTRANS && !conn->doomed))
        return TXC_RM_OK;

    pg_fail (error, TXC_RM_ROLLED_BACK, TXC_EBRANCH, "%s",
             now == PQTRANS_IDLE ? S_ENDED_BY_ITSELF
                                 : "a statement of the branch had failed: the branch is rolled back");
    return s_end_refused (conn, error);
}

/* Marks and commits the branch, in one phase or as the last resource.  If the wait for a synchronous standby
 * is given up, the branch has committed on this server only.  That counts as a lost answer: the agent reads
 * the marker after pg_fence, which waits for the standby. */
static txc_rm_status_t s_commit (txc_rm_conn_t *conn, bool one_phase, txc_rm_error_t *error)
{
    s_send_marker (conn, one_phase);
    pg_send_sql (conn, "COMMIT", 0, NULL);
    pg_send_clean (conn, true);
    pg_send_sync (conn);

    txc_rm_status_t status = s_read_end (conn, "COMMIT", error);
    if (status == TXC_RM_OK && conn->standby_wait_failed) {
        conn->lost = true;
        status = pg_fail (error, TXC_RM_LOST, TXC_ERMFAIL,
                          "the synchronous standby did not confirm the commit, which a failover could lose");
    }

    conn->unconfirmed = status == TXC_RM_LOST;
    return status;
}

txc_rm_status_t pg_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    (void) xid; /* the connection has it from `start` */
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    txc_rm_status_t status = s_precheck (conn, error);
    if (status != TXC_RM_OK)
        return status;

    if (conn->phase == PG_BEGIN_PENDING)
        return TXC_RM_READ_ONLY;
    if (!conn->writes && !conn->keeps_order)
        status = s_ask (conn, error);
    if (status != TXC_RM_OK)
        return status;

    if (conn->rm->last_resource)
        return s_commit (conn, false, error);

    pg_send_prepare (conn);
    pg_send_sync (conn);
    return pg_read_vote (conn, error);
}

/* --- ends without PREPARE ------------------------------------------------ */

static txc_rm_status_t s_commit_one_phase (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_status_t status = s_precheck (conn, error);
    if (status != TXC_RM_OK)
        return status;

    if (conn->keeps_order) {
        pg_fail (error, TXC_RM_ROLLED_BACK, TXC_EPROTO, "a serializable branch cannot commit in one phase");
        return s_end_refused (conn, error);
    }

    if (conn->phase == PG_ACTIVE)
        return s_commit (conn, true, error);
    conn->phase = PG_IDLE;
    return TXC_RM_OK;
}

static void s_commit_read_only (txc_rm_conn_t *conn)
{
    if (conn->is_reserved) { /* A rollback would undo settings on which the client relies. */
        PGresult *result = pg_run (conn, "COMMIT");
        if (!s_has_ended (conn, result, "COMMIT"))
            conn->lost = true;
        PQclear (result);
        return;
    }

    pg_send_sql (conn, "COMMIT", 0, NULL);
    pg_send_own (conn, PG_RESET, 0, NULL);
    pg_send_clean (conn, true);
    pg_send_sync (conn);
    PQclear (pg_read_all (conn, 2));
    pg_read_clean (conn);
    pg_read_sync (conn);
}

txc_rm_status_t pg_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how, txc_rm_error_t *error)
{
    (void) xid;
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (how == TXC_RM_END_ONE_PHASE)
        return s_commit_one_phase (conn, error);

    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);

    if (conn->phase == PG_ACTIVE && how == TXC_RM_END_READ_ONLY)
        s_commit_read_only (conn);
    else if (conn->phase == PG_ACTIVE)
        pg_roll_back (conn);

    conn->phase = PG_IDLE;
    if (conn->lost || PQtransactionStatus (conn->pg) != PQTRANS_IDLE)
        return pg_fail_lost (conn, error);
    return TXC_RM_OK;
}
