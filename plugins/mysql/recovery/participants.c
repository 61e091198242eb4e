/* SPDX-License-Identifier: Apache-2.0 */
/*
 * participants.c - reads and writes the rows of three-phase commits in txcoord_participant.
 *
 * A prepared branch keeps its marker locked, so these rows have a table of their own, which no branch locks.
 * An account with privileges on the whole database can write there, too.  So each row has a proof of all its
 * values (proof.c).  A row with a wrong proof is neither reported nor changed.
 */
#include "config.h"

#include <stdlib.h>

#include "base/check.h"
#include "shared/directions.h"

#include "mysql/recovery/recovery.h"

/* Commits if status is OK, and otherwise rolls back.  Returns status unless that fails. */
static txc_rm_status_t s_end (txc_rm_conn_t *conn, txc_rm_status_t status, txc_rm_error_t *error)
{
    if (status == TXC_RM_OK)
        status = my_status (conn, my_run (conn, error, "COMMIT"), error);
    return my_end_own (conn, status);
}

/* --- reading ------------------------------------------------------------------------------ */

enum {
    S_CLUSTER,
    S_SESSION,
    S_N,
    S_TOKEN,
    S_ELECTED,
    S_ATTEMPT,
    S_READERS,
    S_PROOF,
    S_MODE,
    S_ATTEMPTED,
    S_OUTCOME,
    S_ROSTER
};

typedef struct s_reading {
    const txc_rm_t *rm;
    txc_rm_participant_fn *found;
    void *arg;
    uint64_t n_rows;
} s_reading_t;

static void s_report_row (void *arg, char **values, const unsigned long *sizes)
{
    s_reading_t *reading = arg;
    reading->n_rows++;

    uint64_t numbers[S_MODE];
    for (int i = 0; i < S_MODE; i++)
        numbers[i] = (uint64_t) strtoll (values[i], NULL, 10);

    txc_rm_participant_t row = {.cluster = numbers[S_CLUSTER],
                                .session = numbers[S_SESSION],
                                .n = numbers[S_N],
                                .token = numbers[S_TOKEN],
                                .mode = values[S_MODE][0],
                                .state = {.elected = numbers[S_ELECTED],
                                          .attempt = numbers[S_ATTEMPT],
                                          .readers = (uint32_t) numbers[S_READERS]},
                                .roster = values[S_ROSTER],
                                .roster_size = sizes[S_ROSTER]};

    if (!direction_parse (values[S_ATTEMPTED], &row.state.attempted) ||
        !direction_parse (values[S_OUTCOME], &row.state.outcome))
        return;
    if (numbers[S_PROOF] == my_participant_proof (reading->rm, &row, &row.state))
        reading->found (reading->arg, &row);
}

/* A row can be visible before it is on disk and on the synchronous replicas, and three-phase commit must not
 * act on such a row.  So the reader writes each row again, and its commit waits.  It increments the column
 * `readings`, because the server writes nothing for an UPDATE that changes no value. */
txc_rm_status_t my_read_participants (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                      txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_reading_t reading = {conn->rm, found, arg, 0};

    int rc = my_run (conn, error, "START TRANSACTION");
    if (rc == 0)
        rc = my_run (conn, error, "UPDATE txcoord_participant SET readings = readings + 1 WHERE rm = '%s'",
                     conn->rm->name);
    bool has_written = rc == 0 && mysql_affected_rows (conn->my) > 0;
    if (rc == 0)
        rc =
            my_queryf (conn, "*iiiiiiiinnnt", s_report_row, &reading, error,
                       "SELECT cluster, session, n, token, elected, attempt, readers, proof, mode, attempted,"
                       " outcome, roster FROM txcoord_participant WHERE rm = '%s'",
                       conn->rm->name);

    /* MariaDB 11.8 can skip an UPDATE that is killed, and report success. */
    txc_rm_status_t status = my_status (conn, rc, error);
    if (status == TXC_RM_OK && reading.n_rows > 0 && !has_written)
        status =
            my_fail (error, TXC_RM_RETRY, TXC_ERM, "the rows of the participants were not written again");
    return s_end (conn, status, error);
}

/* --- writing ------------------------------------------------------------------------------ */

/* Appends the key and the new state of a change, as the first values of a SELECT. */
static void s_append_values (buffer_t *sql, const txc_rm_t *rm, const txc_rm_participant_t *row)
{
    const txc_rm_participant_state_t *state = &row->state;
    my_append (sql, "SELECT %" PRId64 " c, %" PRId64 " s, %" PRId64 " i, %" PRId64 " t",
               (int64_t) row->cluster, (int64_t) row->session, (int64_t) row->n, (int64_t) row->token);
    my_append (sql, ", %" PRId64 " e, %" PRId64 " a, %" PRIu32 " r, '%s' d, '%s' o, %" PRId64 " p",
               (int64_t) state->elected, (int64_t) state->attempt, state->readers,
               direction_word (state->attempted), direction_word (state->outcome),
               (int64_t) my_participant_proof (rm, row, state));
}

/* Appends a query with one row for each change of this kind, and returns the number of rows. */
static uint32_t s_append_list (buffer_t *sql, const txc_rm_t *rm, txc_rm_change_kind_t kind, uint32_t n,
                               const txc_rm_change_t *changes)
{
    uint32_t count = 0;
    for (const txc_rm_change_t *change = changes; change < changes + n; change++) {
        if (change->kind != kind)
            continue;
        if (count++ > 0)
            my_append_text (sql, " UNION ALL ");
        s_append_values (sql, rm, &change->row);
        if (kind == TXC_RM_UPDATE)
            my_append (sql, ", %" PRId64 " former",
                       (int64_t) my_participant_proof (rm, &change->row, &change->before));
        if (kind == TXC_RM_INSERT) {
            my_append (sql, ", '%s', '%c', ", rm->name, change->row.mode);
            my_append_hex (sql, change->row.roster, change->row.roster_size);
        }
    }
    return count;
}

/* As in markers.c, only this join makes the server look each key up. */
#define S_JOIN                                                                                               \
    ") k STRAIGHT_JOIN txcoord_participant b FORCE INDEX (PRIMARY)"                                          \
    " ON (b.rm, b.cluster, b.session, b.n, b.token) = ('%s', k.c, k.s, k.i, k.t)"

/* Makes all changes of one kind with one statement.  An UPDATE compares the proof, which stands for the whole
 * former state. */
static txc_rm_status_t s_write (txc_rm_conn_t *conn, txc_rm_change_kind_t kind, uint32_t n,
                                const txc_rm_change_t *changes, txc_rm_error_t *error)
{
    static const char *const heads[] = {
        [TXC_RM_INSERT] =
            ("INSERT INTO txcoord_participant (cluster, session, n, token, elected, attempt, readers,"
             " attempted, outcome, proof, rm, mode, roster) "),
        [TXC_RM_UPDATE] = "UPDATE (",
        [TXC_RM_DELETE] = "DELETE b FROM ("};

    buffer_t sql = {0};
    my_append_text (&sql, heads[kind]);
    uint32_t count = s_append_list (&sql, conn->rm, kind, n, changes);
    if (count == 0) {
        free (sql.bytes);
        return TXC_RM_OK;
    }

    if (kind != TXC_RM_INSERT)
        my_append (&sql, S_JOIN, conn->rm->name);
    if (kind == TXC_RM_UPDATE)
        my_append_text (&sql, " SET b.elected = k.e, b.attempt = k.a, b.readers = k.r, b.attempted = k.d,"
                              " b.outcome = k.o, b.proof = k.p WHERE b.proof = k.former");

    int rc = my_run_built (conn, &sql, "the change of participants", error);
    if (rc == 0 && kind == TXC_RM_UPDATE && mysql_affected_rows (conn->my) != count)
        return my_fail (error, TXC_RM_RETRY, TXC_ERM, "another session has changed a row");
    return my_status (conn, rc, error);
}

txc_rm_status_t my_write_participants (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                       txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    txc_rm_status_t status = my_status (conn, my_run (conn, error, "START TRANSACTION"), error);
    for (txc_rm_change_kind_t kind = TXC_RM_INSERT; kind <= TXC_RM_DELETE && status == TXC_RM_OK; kind++)
        status = s_write (conn, kind, n, changes, error);
    if (status == TXC_RM_OK)
        /* An agent that has lost its lock must not change these rows, so the lock is tested just before the
         * commit. */
        status = my_test_lock (conn, conn->lock, error);
    return s_end (conn, status == TXC_RM_ERROR ? TXC_RM_RETRY : status, error);
}
