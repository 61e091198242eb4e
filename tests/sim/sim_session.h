/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_session.h - an application's session in a database, which runs the steps of the product's scripts.
 *
 * Each kind of server has a model: a table of the statements that it knows, with a function for each.  The
 * functions answer with the codes and rows of the real server.  Any other statement is a violation.
 *
 * Each branch has a session of its own, in sim_branch_t.session.
 */
#ifndef SIM_SIM_SESSION_H
#define SIM_SIM_SESSION_H

#include <txcoord/txc_steps.h>

#include "sim_rm.h"

/* A statement that is running. */
typedef struct sim_query {
    sim_t *sim;
    const sim_request_t *request;
    sim_branch_t *branch;
    sim_session_t *session;
    const char *sql;
    txc_sql_reply_t *reply;
} sim_query_t;

typedef struct sim_rule {
    const char *sql;                  /* A star at the end stands for any text. */
    void (*run) (sim_query_t *query); /* NULL: the statement changes nothing that the model has */
} sim_rule_t;

/* Returns the dialect of a connection.  A resource manager without markers is an XA switch. */
txc_dialect_t sim_session_dialect (const sim_rm_t *rm);

/* Returns the body of a request with this step.  A call of XA becomes a statement, such as "xa_start". */
blob_t *sim_session_pack (const txc_step_t *step);

/* Runs the step in the request's body until a statement fails, and fills in request->reply. */
uint8_t sim_session_run (sim_t *sim, sim_request_t *request);

/* True if the session is as it was before its branch, so that a pool can give it to another program. */
bool sim_session_is_clean (const sim_branch_t *branch);

/* --- the models: each runs one statement */

void sim_session_pg (sim_query_t *query);
void sim_session_my (sim_query_t *query);
void sim_session_xa (sim_query_t *query);

/* The program sends its own COMMIT.  Returns the error that its driver sees, if any. */
txc_sql_reply_t sim_session_pg_commit_by_program (sim_t *sim, sim_branch_t *branch, bool closes_cursors);

/* InnoDB undoes the branch's work and its marker, and leaves the branch active. */
void sim_session_my_undo (sim_t *sim, sim_branch_t *branch);

/* --- for the models */

/* Runs the first rule that matches.  The table ends with a rule without a text. */
void sim_query_dispatch (sim_query_t *query, const sim_rule_t *rules);

void sim_query_fail (sim_query_t *query, int native, const char *sqlstate, const char *text);

/* Returns one row, whose values are separated by "|". */
[[gnu::format (printf, 2, 3)]] void sim_query_row (sim_query_t *query, const char *format, ...);

/* Returns the text from the start of the i-th argument of the statement's call, without an opening quote. */
const char *sim_query_argument (const sim_query_t *query, int i);
uint64_t sim_query_number (const sim_query_t *query, int i);

/* It is a violation unless the four arguments from `first` on are the key of the branch's marker. */
void sim_query_check_key (const sim_query_t *query, int first);

/* It is a violation unless the i-th argument is the proof of that marker. */
void sim_query_check_proof (const sim_query_t *query, int i);

/* It is a violation unless the statement has this name of the branch. */
void sim_query_check_name (const sim_query_t *query, const char *name);

/* True if the branch has begun, and has neither ended nor been prepared. */
bool sim_query_is_active (const sim_query_t *query);

/* Commits or rolls back a prepared branch.  Returns WORK_OK, WORK_ABSENT or WORK_RETRY. */
uint8_t sim_query_finish (const sim_query_t *query, bool commit);

#endif
