/* SPDX-License-Identifier: Apache-2.0 */
/*
 * branch.h - a branch on its own connection, from its start to its vote.
 *
 *     branch.c    start a branch, and execute its statements
 *     prepare.c   mark and prepare a branch, or end it without preparing
 *     snapshot.c  branches that only read, from a snapshot
 *     reserved.c  keeps a session from branch to branch
 *     result.c    passes a statement's result to the agent
 */
#ifndef PGSQL_BRANCH_H
#define PGSQL_BRANCH_H

#include "pgsql/connection/connection.h"

/* --- result.c ------------------------------------------------------- */

bool pg_is_bloated (const txc_rm_conn_t *conn);

/* Returns the type of an array whose elements have the type with this name; 0 if the name is not known. */
Oid pg_array_type (const char *element, size_t size);

typedef struct pg_streamed {
    bool started; /* the sink has got a part of the result */
    bool refused; /* the sink has refused further rows */
} pg_streamed_t;

/* Reads the result of the oldest command into the sink, and returns OK, ERROR or LOST.  If the command has
 * failed, *failed gets its result, which the caller clears.  Otherwise *failed is NULL. */
txc_rm_status_t pg_stream (txc_rm_conn_t *conn, const txc_rm_sink_t *sink, pg_streamed_t *streamed,
                           PGresult **failed, txc_rm_error_t *error);

/* Fails a statement whose sink has refused a row, and returns ERROR. */
txc_rm_status_t pg_fail_refused (txc_rm_error_t *error);

/* --- copy.c --------------------------------------------------------- */

/* Runs a COPY from or to the client, in a branch that has begun: OK, ERROR or LOST.  sink can be NULL. */
txc_rm_status_t pg_copy (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, const txc_rm_sink_t *sink,
                         txc_rm_error_t *error);

/* --- branch.c ------------------------------------------------------- */

txc_rm_status_t pg_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                          const txc_rm_branch_options_t *options, txc_rm_error_t *error);
txc_rm_status_t pg_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                            const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                            txc_rm_error_t *error);

/* Puts two commands into the pipeline: `begin` (a pg_own_t), and PG_OPEN. */
void pg_send_open (txc_rm_conn_t *conn, unsigned begin);

/* --- reserved.c ----------------------------------------------------- */

txc_rm_status_t pg_reserve (txc_rm_conn_t *conn, txc_rm_sequel_t sequel,
                            const txc_rm_branch_options_t *options, txc_rm_error_t *error);

/* Precedes each statement on a reserved connection, while the pipeline is empty. */
void pg_reserved_expect (txc_rm_conn_t *conn, const char *sql, const pg_verdict_t *verdict);

/* --- snapshot.c ----------------------------------------------------- */

txc_rm_status_t pg_snapshot (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_snapshot_t step,
                             const txc_rm_branch_options_t *options, const txc_rm_sink_t *sink,
                             txc_rm_error_t *error);

/* --- prepare.c ------------------------------------------------------ */

txc_rm_status_t pg_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);
txc_rm_status_t pg_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how,
                        txc_rm_error_t *error);

/* Puts PG_HAS_WRITTEN into the pipeline. */
void pg_send_has_written (txc_rm_conn_t *conn);

/* Puts the marker and PREPARE TRANSACTION into the pipeline. */
void pg_send_prepare (txc_rm_conn_t *conn);

/* Reads their results and the Sync after them: OK, ROLLED_BACK, LOST; or ERROR if an earlier command has
 * failed, and the branch waits for its rollback. */
txc_rm_status_t pg_read_vote (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Rolls back the branch that this connection has just prepared: OK, LOST. */
txc_rm_status_t pg_undo_prepared (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Rolls back the open transaction, if there is one. */
void pg_roll_back (txc_rm_conn_t *conn);

/* --- denial.c --- */

/* If the result says that this statement lacks a privilege, adds the GRANT to *error.  Both pointers may be
 * NULL. */
void pg_explain_denial (const txc_rm_conn_t *conn, const PGresult *result, const char *sql,
                        txc_rm_error_t *error);

#endif
