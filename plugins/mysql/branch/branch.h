/* SPDX-License-Identifier: Apache-2.0 */
/*
 * branch.h - a branch on its own connection, from its start to its vote.
 *
 *     branch.c    start and execute
 *     bulk.c      notices if the server has undone a branch without an error
 *     chain.c     several statements in one request, which stops at the first error
 *     engines.c   finds writes to tables without transactions
 *     result.c    a statement's result into the agent's sink
 *     snapshot.c  branches that only read, from a snapshot
 *     prepare.c   prepares a branch, or ends it without preparing
 */
#ifndef MYSQL_BRANCH_H
#define MYSQL_BRANCH_H

#include "mysql/connection/connection.h"

/* --- result.c ----------------------------------------------------------- */

bool my_is_bloated (const txc_rm_conn_t *conn);

typedef struct my_outcome {
    int rc;       /* 0, the server's error number, MY_LOST */
    bool refused; /* by the sink, or more than one set of rows: error is filled */
    bool rows;    /* the statement returned a set of rows; `returned` counts them */
    int64_t returned;
    int64_t changed;    /* rows that were changed, as far as the server told */
    int64_t matched;    /* rows that an UPDATE has found, changed or not; otherwise the same as changed */
    uint64_t insert_id; /* the first value that was generated for an AUTO_INCREMENT column, or 0 */
} my_outcome_t;

/* Drops the result. */
extern const txc_rm_sink_t my_no_sink;

/* Reads the answer to the statement that was sent as text, and passes its rows to the sink. */
my_outcome_t my_result_text (txc_rm_conn_t *conn, const my_verdict_t *verdict, const txc_rm_sink_t *sink,
                             txc_rm_error_t *error);
/* Runs a prepared statement with the parameters of `statement`, and reads its answer into the sink. */
my_outcome_t my_result_prepared (txc_rm_conn_t *conn, MYSQL_STMT *stmt, const my_verdict_t *verdict,
                                 const txc_rm_statement_t *statement, const txc_rm_sink_t *sink,
                                 txc_rm_error_t *error);
/* Gives the sink the answer that my_chain_read has just read for this statement. */
my_outcome_t my_result_chained (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                const txc_rm_sink_t *sink);

/* --- chain.c ------------------------------------------------------------- */

enum { MY_CHAIN_MAX = 256 }; /* statements of the client */

/* Begin with a zeroed struct, and free sql.bytes at the end. */
typedef struct my_chain {
    buffer_t sql;
    int n;                       /* statements of the client */
    bool prepares[MY_CHAIN_MAX]; /* the answer to a PREPARE comes before the statement's own */
    int n_read;                  /* answers */
    my_row_fn *row;              /* gets the rows of the answers, with arg; NULL: they are dropped */
    void *arg;
    const char *shape; /* of these answers */
} my_chain_t;

/* Tells the server whether a request may have several statements, if that is a change.  Returns 0 or
 * MY_LOST. */
int my_allow_chains (txc_rm_conn_t *conn, bool allow, txc_rm_error_t *error);
/* Adds a statement of the client.  False: the statement must run alone, or the chain is full.  A chain
 * with such a statement must be sent and read, because the cache counts on its PREPARE. */
bool my_chain_add (txc_rm_conn_t *conn, my_chain_t *chain, const txc_rm_statement_t *statement);
/* Adds a statement of the plugin. */
void my_chain_add_own (my_chain_t *chain, const char *sql);
/* Returns 0 or MY_LOST. */
int my_chain_send (txc_rm_conn_t *conn, const my_chain_t *chain, txc_rm_error_t *error);
/* Reads the next answer: 0, an error number, or MY_LOST.  An error is the last answer. */
int my_chain_read (txc_rm_conn_t *conn, my_chain_t *chain, const char *context, txc_rm_error_t *error);

/* --- bulk.c --------------------------------------------------------------- */

/* True if the branch must be active before my_bulk_before, and the statement must not be in a chain. */
bool my_needs_witness (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement);

/* The other functions return false, with error, if they have failed the branch. */

/* These two surround a statement that runs alone.  The second one follows only its success. */
[[nodiscard]] bool my_bulk_before (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                   const my_verdict_t *verdict, txc_rm_error_t *error);
[[nodiscard]] bool my_bulk_after (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                  const my_verdict_t *verdict, txc_rm_error_t *error);
/* Fails a branch that has set unique_checks without a witness.  statement: the latest one, or nullptr. */
bool my_check_report (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, txc_rm_error_t *error);
/* Precedes the vote, and fails a branch that the server may have undone. */
[[nodiscard]] bool my_check_whole (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- engines.c ------------------------------------------------------------ */

/* Brings conn->engines and conn->bulk up to date, and leaves the reports on.  Returns 0 or MY_LOST. */
int my_ask_report (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* True if my_vet must run before this statement.  It then fills target. */
bool my_needs_vetting (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement, my_target_t *target);
/* Refuses a target whose change would write to a table without transactions.  The branch must be active. */
my_outcome_t my_vet (txc_rm_conn_t *conn, const my_target_t *target, txc_rm_error_t *error);
/* Follows a statement that has returned rows.  Returns 0 or MY_LOST. */
int my_note_query (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, txc_rm_error_t *error);
/* Follows a statement that has failed with this error, which it can replace by a graver or a truer one. */
void my_note_failure (txc_rm_conn_t *conn, my_kind_t kind, txc_rm_error_t *error);
/* Returns false after my_fail_lasting, unless the branch is known to have written to no such table. */
bool my_check_engines (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Does the same before a rollback, also for the queries that my_note_query has not asked about. */
bool my_check_queries (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Fails the branch with the error that makes its transaction mixed, or a hazard. */
void my_fail_lasting (txc_rm_conn_t *conn, bool is_proven, txc_rm_error_t *error);

/* --- branch.c ------------------------------------------------------------ */

txc_rm_status_t my_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                          const txc_rm_branch_options_t *options, txc_rm_error_t *error);
txc_rm_status_t my_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                            const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                            txc_rm_error_t *error);

/* --- snapshot.c ----------------------------------------------------------- */

txc_rm_status_t my_snapshot (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_snapshot_t step,
                             const txc_rm_branch_options_t *options, const txc_rm_sink_t *sink,
                             txc_rm_error_t *error);

/* --- prepare.c ------------------------------------------------------------ */

/* Fills steps with the statements that mark the branch and prepare it. */
void my_prepare_steps (const txc_rm_conn_t *conn, my_steps_t *steps);
/* Returns the vote after these steps.  rc: 0, the number of their first error, or MY_LOST. */
txc_rm_status_t my_vote (txc_rm_conn_t *conn, int rc, txc_rm_error_t *error);
txc_rm_status_t my_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);
txc_rm_status_t my_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how,
                        txc_rm_error_t *error);

/* --- denial.c --- */

/* If the error says that this statement lacks a privilege, adds the GRANT to it. */
void my_explain_denial (const txc_rm_conn_t *conn, const char *sql, txc_rm_error_t *error);

#endif
