/* SPDX-License-Identifier: Apache-2.0 */
/*
 * participants.c - reads and writes the rows of three-phase commits in txcoord.participant.
 *
 * A prepared branch keeps its marker locked, so these rows have a table of their own, which no branch locks.
 */
#include "pgsql/recovery/recovery.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "shared/directions.h"

enum { S_BEGIN_COMMANDS = 3 };

/* Begins a transaction.  The table's rows live only briefly, so the planner's statistics are always out of
 * date, and it would scan the whole table unless it is told not to. */
static void s_send_begin (txc_rm_conn_t *conn)
{
    pg_send_sql (conn, "BEGIN ISOLATION LEVEL READ COMMITTED", 0, NULL);
    pg_send_sql (conn, "SET LOCAL lock_timeout = 1000", 0, NULL);
    pg_send_sql (conn, "SET LOCAL enable_seqscan = off", 0, NULL);
}

/* Commits if status is OK, and otherwise rolls back.  Returns status unless that fails.  A cancel ends the
 * wait for a synchronous standby with only a warning, so after a warning the commit may exist only on the
 * primary. */
static txc_rm_status_t s_end (txc_rm_conn_t *conn, txc_rm_status_t status, txc_rm_error_t *error)
{
    conn->standby_wait_failed = false;
    status = pg_end_own (conn, status == TXC_RM_OK, status, error);
    if (status == TXC_RM_OK && conn->standby_wait_failed)
        return pg_fail (error, TXC_RM_RETRY, TXC_ERM, "the wait for the synchronous standby was cancelled");
    return status;
}

/* --- reading ---------------------------------------------------------------------------- */

enum {
    S_CLUSTER,
    S_SESSION,
    S_N,
    S_TOKEN,
    S_ELECTED,
    S_ATTEMPT,
    S_READERS,
    S_MODE,
    S_ATTEMPTED,
    S_OUTCOME,
    S_ROSTER
};

/* Reads the rows by writing them again.  A row can be visible before it is on disk and on the synchronous
 * standby.  The commit of this UPDATE waits for both, so no failover can take back what was reported. */
static const char s_rewrite[] =
    "UPDATE txcoord.participant SET elected = elected WHERE rm = $1"
    " RETURNING cluster, session, n, token, elected, attempt, readers, mode, attempted, outcome, roster";

static void s_report_row (const PGresult *rows, int i, txc_rm_participant_fn *found, void *arg)
{
    txc_rm_participant_t row = {.cluster = pg_get_int8 (rows, i, S_CLUSTER),
                                .session = pg_get_int8 (rows, i, S_SESSION),
                                .n = pg_get_int8 (rows, i, S_N),
                                .token = pg_get_int8 (rows, i, S_TOKEN),
                                .mode = PQgetvalue (rows, i, S_MODE)[0],
                                .state = {.elected = pg_get_int8 (rows, i, S_ELECTED),
                                          .attempt = pg_get_int8 (rows, i, S_ATTEMPT),
                                          .readers = (uint32_t) pg_get_int8 (rows, i, S_READERS)},
                                .roster = PQgetvalue (rows, i, S_ROSTER),
                                .roster_size = (size_t) PQgetlength (rows, i, S_ROSTER)};

    /* No agent writes any other words, so a row with one is not a participant. */
    if (direction_parse (PQgetvalue (rows, i, S_ATTEMPTED), &row.state.attempted) &&
        direction_parse (PQgetvalue (rows, i, S_OUTCOME), &row.state.outcome))
        found (arg, &row);
}

txc_rm_status_t pg_read_participants (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                      txc_rm_error_t *error)
{
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    const char *name = conn->rm->name;
    s_send_begin (conn);
    pg_send_sql (conn, "SELECT " PG_SQL_DURABLE, 0, NULL);
    pg_send_query (conn, "*iiiiiiinnnt", s_rewrite, 1, &name);
    pg_send_sync (conn);

    PGresult *rows = pg_read_all (conn, S_BEGIN_COMMANDS + 2);
    pg_read_sync (conn);
    status = s_end (conn, pg_ok (rows) ? TXC_RM_OK : pg_fail_own (error, TXC_RM_RETRY, rows), error);

    for (int i = 0; status == TXC_RM_OK && i < PQntuples (rows); i++)
        s_report_row (rows, i, found, arg);
    PQclear (rows);
    return status;
}

/* --- writing ---------------------------------------------------------------------------- */

#define S_KEY_IS "(rm, cluster, session, n, token) = ($1, $2, $3, $4, $5)"

enum { S_KEY_PARAMS = 5, S_PARAMS_MAX = 13 };

typedef struct s_params {
    int n;
    const char *values[S_PARAMS_MAX];
    char numbers[S_PARAMS_MAX][PG_NUMBER_SIZE];
} s_params_t;

static void s_add_text (s_params_t *params, const char *text)
{
    params->values[params->n++] = text;
}

static void s_add_number (s_params_t *params, uint64_t number)
{
    s_add_text (params, pg_int8 (number, params->numbers[params->n]));
}

static void s_send_insert (txc_rm_conn_t *conn, const txc_rm_participant_t *row, s_params_t *params)
{
    char mode[] = {row->mode, '\0'};
    char *roster = memcpy (mem_calloc (row->roster_size + 1, 1), row->roster, row->roster_size);
    s_add_text (params, mode);
    s_add_text (params, roster);
    pg_send_sql (
        conn,
        "INSERT INTO txcoord.participant"
        " (rm, cluster, session, n, token, elected, attempt, readers, attempted, outcome, mode, roster)"
        " VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) ON CONFLICT DO NOTHING",
        params->n, params->values);
    free (roster);
}

static void s_send_update (txc_rm_conn_t *conn, const txc_rm_participant_state_t *before, s_params_t *params)
{
    s_add_number (params, before->elected);
    s_add_number (params, before->attempt);
    s_add_text (params, direction_word (before->outcome));
    pg_send_sql (conn,
                 "UPDATE txcoord.participant"
                 " SET (elected, attempt, readers, attempted, outcome) = ($6, $7, $8, $9, $10)"
                 " WHERE " S_KEY_IS " AND (elected, attempt, outcome) = ($11, $12, $13)",
                 params->n, params->values);
}

static void s_send_change (txc_rm_conn_t *conn, const txc_rm_change_t *change)
{
    const txc_rm_participant_t *row = &change->row;
    const uint64_t numbers[] = {row->cluster,       row->session,      row->n, row->token, row->state.elected,
                                row->state.attempt, row->state.readers};

    s_params_t params = {.n = 0};
    s_add_text (&params, conn->rm->name);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        s_add_number (&params, numbers[i]);
    s_add_text (&params, direction_word (row->state.attempted));
    s_add_text (&params, direction_word (row->state.outcome));

    if (change->kind == TXC_RM_INSERT)
        s_send_insert (conn, row, &params);
    else if (change->kind == TXC_RM_UPDATE)
        s_send_update (conn, &change->before, &params);
    else
        pg_send_sql (conn, "DELETE FROM txcoord.participant WHERE " S_KEY_IS, S_KEY_PARAMS, params.values);
}

/* Takes the result of one command, and keeps the first failure in *status.  objection: why a command that has
 * succeeded counts as failed, or NULL. */
static void s_take (PGresult *result, const char *objection, txc_rm_status_t *status, txc_rm_error_t *error)
{
    if (*status == TXC_RM_OK && !pg_ok (result))
        *status = pg_fail_own (error, TXC_RM_RETRY, result);
    else if (*status == TXC_RM_OK && objection)
        *status = pg_fail (error, TXC_RM_RETRY, TXC_ERM, "%s", objection);
    PQclear (result);
}

txc_rm_status_t pg_write_participants (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                       txc_rm_error_t *error)
{
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    char number[PG_NUMBER_SIZE];
    const char *lock = pg_int8 (conn->lock, number);
    s_send_begin (conn);
    for (uint32_t i = 0; i < n; i++)
        s_send_change (conn, &changes[i]);
    pg_send_query (conn, "1b", "SELECT " PG_SQL_IS_SERVED ("$1") ", " PG_SQL_DURABLE, 1, &lock);
    pg_send_sync (conn);

    s_take (pg_read_all (conn, S_BEGIN_COMMANDS), NULL, &status, error);
    for (uint32_t i = 0; i < n; i++) {
        PGresult *result = pg_read (conn);
        bool is_made =
            changes[i].kind == TXC_RM_DELETE || (result && strcmp (PQcmdTuples (result), "1") == 0);
        s_take (result, is_made ? NULL : "another session has changed a row", &status, error);
    }

    PGresult *served = pg_read (conn);

    /* The changes may commit only while the agent still holds its advisory lock, or else another agent may
     * already act on these rows.  PG_SQL_IS_SERVED tests that, but cannot see a lock of its own session. */
    bool has_lock = conn->holds_lock || pg_is_true (served, 0);
    s_take (served, has_lock ? NULL : "the agent has lost its lock", &status, error);
    pg_read_sync (conn);
    return s_end (conn, status, error);
}
